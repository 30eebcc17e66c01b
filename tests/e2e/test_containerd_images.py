"""etcd's image on containerd as real hosts have it: under the name that CRI gave it, without its layers, and on version 2."""

import os
from contextlib import ExitStack

import pytest

from fleetrecover.lab import Lab
from fleetrecover.lab.kinds import host_kind_of
from fleetrecover.lab.packages import KUBERNETES_VERSIONS, fetch_kubernetes_programs
from fleetrecover.lab.pods import MANIFEST, StaticPod, kubeadm_etcd_image_name, upgrade_to_containerd_2
from fleetrecover.lab.system import wait_until
from tests.e2e.builders import manifests
from tests.e2e.conftest import ELECTION
from tests.e2e.outages import assert_whole
from tests.e2e.snapshots import restored, saved
from tests.e2e.tool import Tool
from tests.terminal import commands_in

pytestmark = [pytest.mark.lab, pytest.mark.slow, pytest.mark.timeout(1800)]

VERSION = "3.5.16"
IMAGE = kubeadm_etcd_image_name(VERSION)
CTR = "ctr --namespace k8s.io"

STALLING_CTR = """#!/bin/bash
set -o pipefail
[[ " $* " = *" export "*" - "* ]] || exec /usr/bin/ctr.real "$@"
/usr/bin/ctr.real "$@" | python3 -c '
import os, sys, time
left = {size}
while chunk := os.read(0, 32768):
    sys.stdout.buffer.write(chunk)
    left -= len(chunk)
    if left < 300_000:
        time.sleep(1)'
"""
"""Reads the end of an export slowly, as a slow link does."""


@pytest.fixture
def two_pods(tmp_path):
    """`two_pods()`: a cluster of two static pods, the program, and the keys that were written."""
    with ExitStack() as stack:

        def make():
            lab = Lab.up(f"images-{os.getpid()}", nodes=2, etcd=VERSION, runtime="static-pod", election=ELECTION)
            stack.callback(lab.down)
            return lab, Tool(lab.inventory, tmp_path / "state"), lab.client().fill("/before/", 50)

        yield make


def lose_data_and_images(lab, host):
    lab.shell(host, f"systemctl stop kubelet; {StaticPod.emptied} rm -rf /var/lib/etcd/member")
    lab.shell(host, f"{CTR} images rm --sync $({CTR} images ls -q | grep -v pause)")


def rename_image(lab, host, written, stored):
    """Restart etcd from a manifest that says `written`. containerd has the image only as `stored`, and nothing is pulled."""

    def etcd_pid():
        return lab.exec(host, ["pgrep", "-x", "etcd"]).stdout

    before = etcd_pid()
    lab.shell(host, f"{CTR} images tag {IMAGE} {stored}; {CTR} images rm {IMAGE}")
    edit = f"s,image: .*,image: {written},; s/IfNotPresent/Never/"
    lab.shell(host, f"sed '{edit}' {MANIFEST} >/etc/kubernetes/new; mv /etc/kubernetes/new {MANIFEST}")
    wait_until(lambda: etcd_pid() not in (b"", before), f"{host}'s new etcd", timeout=400)


def test_an_image_with_a_short_name_and_a_digest_is_copied_and_run(two_pods, monkeypatch):
    """The kubelet is a real one, because the mock takes a name literally."""
    monkeypatch.setenv("FLEETRECOVER_LAB_KUBELET", str(fetch_kubernetes_programs(KUBERNETES_VERSIONS[0]) / "kubelet"))
    lab, tool, keys = two_pods()
    digest = lab.shell("etcd1", f"{CTR} images ls name=={IMAGE} | awk 'NR == 2 {{ print $3 }}'").strip()
    for host in lab.hosts:
        rename_image(lab, host.name, f"lab/etcd:{VERSION}@{digest}", f"docker.io/lab/etcd@{digest}")
    lab.wait_healthy()
    before = manifests(lab)
    saved(tool, "one")
    lose_data_and_images(lab, "etcd2")
    assert tool.recover(lab.name).code == 0
    restored(tool, lab, "one", "--replace-living")
    assert manifests(lab) == before
    assert_whole(lab, tool, keys)


def test_an_image_is_copied_whole_from_containerd_2(two_pods):
    lab, tool, keys = two_pods()
    for host in lab.hosts:
        upgrade_to_containerd_2(lab, host.name)
    size = int(lab.shell("etcd1", f"{CTR} images export --local - {IMAGE} | wc -c"))
    lab.shell("etcd1", "cp /usr/bin/ctr /usr/bin/ctr.real")
    lab.write("etcd1", "/usr/bin/ctr", STALLING_CTR.format(size=size).encode(), "755")
    lose_data_and_images(lab, "etcd2")
    assert tool.recover(lab.name).code == 0
    assert_whole(lab, tool, keys)


def test_a_host_is_left_out_if_its_image_cannot_be_copied(two_pods):
    """The survivor's layers are gone, as with `discard_unpacked_layers`. The lab has no crictl, so it imports the image."""
    lab, tool, keys = two_pods()
    lab.shell("etcd1", f"{CTR} content rm $({CTR} content ls | awk '$2 ~ /MB$/ {{ print $1 }}')")
    lose_data_and_images(lab, "etcd2")
    ran = tool.run("recover", "--yes", lab.name)
    assert ran.code == 10, ran.err
    lab.client().put("/alone", "served", host="etcd1")
    [pull] = [line for line in commands_in(ran.out) if f"crictl pull {IMAGE}" in line]
    spec = lab.state.hosts[1]
    assert spec.address in pull
    host_kind_of(spec).import_image(lab, spec, VERSION)
    assert tool.recover(lab.name).code == 0
    assert_whole(lab, tool, keys | {"/alone": "served"})
