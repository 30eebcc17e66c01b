"""Which kubelets a run restarts, and which API servers it kills. The kubelet is the mock, and an API server only sleeps."""

import json
import os

import pytest
import yaml

from fleetrecover.lab import Lab
from fleetrecover.lab.system import wait_until
from fleetrecover.runtime import manual
from fleetrecover.shell.pod_scripts import MANIFESTS
from tests.e2e.advice import type_lines, types, with_sudo_password
from tests.e2e.conftest import ELECTION
from tests.e2e.snapshots import saved
from tests.e2e.tool import Tool

pytestmark = [pytest.mark.lab, pytest.mark.slow, pytest.mark.timeout(1800)]

KUBELET_PID = "systemctl show --value -p MainPID kubelet"
SLOW_CTR = b"""#!/bin/sh
case "$*" in *' run '*container.name=etcd*) sleep 8 ;; esac
exec ctr.real "$@"
"""
CONNECTS = """import socket
server = socket.create_server(("127.0.0.1", 443))
client = socket.create_connection(("127.0.0.1", 443))
"""


@pytest.fixture
def kubeadm(tmp_path):
    """A lab of its own, because these tests change the kubelet and its programs."""
    labs = []

    def make(nodes):
        labs.append(Lab.up(f"kr-{os.getpid()}", nodes=nodes, etcd="3.5.16", runtime="static-pod", election=ELECTION))
        lab, tool = with_sudo_password(labs[0], Tool(labs[0].inventory, tmp_path / "state"))
        for host in lab.hosts:
            add_api_server(lab, host.name)
        saved(tool, "past")
        return lab, tool

    yield make
    for lab in labs:
        lab.down()


def add_api_server(lab, host):
    image = yaml.safe_load(lab.shell(host, f"cat {MANIFESTS}/etcd.yaml"))["spec"]["containers"][0]["image"]
    paths = {"opt": "/opt", "lib": "/lib"}
    container = {
        "name": "kube-apiserver",
        "image": image,
        "command": ["/opt/kube-apiserver", "9999"],
        "volumeMounts": [{"name": name, "mountPath": path} for name, path in paths.items()],
    }
    volumes = [{"name": name, "hostPath": {"path": path}} for name, path in paths.items()]
    pod = {
        "metadata": {"name": "kube-apiserver", "namespace": "kube-system"},
        "spec": {"hostNetwork": True, "containers": [container], "volumes": volumes},
    }
    lab.shell(host, "cp /bin/sleep /opt/kube-apiserver")
    lab.write(host, f"{MANIFESTS}/kube-apiserver.yaml", yaml.safe_dump(pod).encode())
    wait_until(lambda: api_servers(lab, host), "the API server")


def api_servers(lab, host):
    return set(lab.exec(host, ["pgrep", "-x", "kube-apiserver"]).stdout.split())


def slow_down_etcd(lab, host):
    ctr = lab.shell(host, 'ctr=$(command -v ctr); mv "$ctr" "$ctr.real"; echo "$ctr"').strip()
    lab.write(host, ctr, SLOW_CTR, "755")


def connect_kubelet(lab, host):
    """Make the mock hold a connection to port 443, which is the API server's if no kubeconfig names another."""
    path = "/usr/local/lib/lab-kubelet/kubelet.py"
    lab.write(host, path, lab.shell(host, f"cat {path}").replace("if __name__", CONNECTS + "if __name__").encode())
    lab.shell(host, "systemctl restart kubelet")


def break_next_kubelet(lab, host):
    """Nothing that fleetrecover compares has changed: the mock's program is Python."""
    lab.write(host, "/usr/local/lib/lab-kubelet/kubelet.py", b"raise SystemExit('Error: bad checkpoint')\n")


def restore(lab, tool):
    ran = tool.run("snapshot", "restore", "past", "--replace-living", "--yes", lab.name, timeout=900)
    print(ran.err, ran.out)
    return ran


@types(manual.restart_unit)
def test_a_slow_kubelet_is_restarted_only_while_it_is_unchanged_and_another_api_server_is_never_killed(kubeadm):
    lab, tool = kubeadm(1)
    own = api_servers(lab, "etcd1")
    lab.shell("etcd1", "systemd-run /opt/kube-apiserver 9999")
    wait_until(lambda: len(api_servers(lab, "etcd1")) == 2, "the other API server")
    other = api_servers(lab, "etcd1") - own
    slow_down_etcd(lab, "etcd1")
    kubelet = lab.shell("etcd1", KUBELET_PID)
    lab.write("etcd1", "/etc/systemd/system/kubelet.service.d/new.conf", b"[Service]\nEnvironment=A=1\n")

    ran = restore(lab, tool)
    assert ran.code == 0 and "new.conf has changed since its start" in " ".join(ran.out.split())
    assert lab.shell("etcd1", KUBELET_PID) == kubelet
    assert api_servers(lab, "etcd1") & (own | other) == other
    type_lines(ran.out)
    assert lab.shell("etcd1", KUBELET_PID) != kubelet

    kubelet = lab.shell("etcd1", KUBELET_PID)
    ran = restore(lab, tool)
    assert ran.code == 0 and "was not restarted" not in ran.out + ran.err
    assert lab.shell("etcd1", KUBELET_PID) != kubelet
    assert other < api_servers(lab, "etcd1")


def test_a_kubelet_that_runs_and_starts_nothing_is_named_as_the_cause(fleet):
    lab, tool = fleet(1, "3.5.16", runtime="static-pod")
    lab.shell("etcd1", f"kill -STOP $({KUBELET_PID}); pkill -KILL -x etcd")
    ran = tool.run("recover", "--yes", lab.name, timeout=900)
    print(ran.err, ran.out)
    said = " ".join(ran.err.split())
    assert ran.code == 0 and "the kubelet runs, but has not started it" in said
    assert "the kubelet started etcd only after it was restarted" in said


def test_a_run_loses_at_most_one_kubelet_and_names_it(kubeadm):
    lab, tool = kubeadm(3)
    before = {host.name: lab.shell(host.name, KUBELET_PID) for host in lab.hosts}
    for host in before:
        slow_down_etcd(lab, host)
        break_next_kubelet(lab, host)
    ran = restore(lab, tool)
    [lost] = [host for host, pid in before.items() if lab.shell(host, KUBELET_PID) != pid]
    assert ran.code != 0 and "bad checkpoint" in " ".join(ran.out.split())
    lab.wait_healthy([host for host in before if host != lost])


def test_a_lost_kubelet_is_the_cause_of_a_restore_without_quorum(kubeadm):
    lab, tool = kubeadm(1)
    slow_down_etcd(lab, "etcd1")
    break_next_kubelet(lab, "etcd1")
    ran = restore(lab, tool)
    screen = " ".join((ran.err + ran.out).split())
    assert ran.code == 21 and "etcd keeps exiting" not in screen and "systemctl start kubelet" in screen


@pytest.mark.parametrize("state", ["waits", "has changed", "has no connection"])
def test_a_rebuild_restarts_only_an_unchanged_kubelet_that_will_wait_before_it_starts_etcd(kubeadm, tmp_path, state):
    lab, tool = kubeadm(3)
    lab.client().fill("/k/", 50)
    if state != "has no connection":
        connect_kubelet(lab, "etcd1")
    if state == "has changed":
        wait_until(lambda: int(lab.shell("etcd1", f"ps -o etimes= -p $({KUBELET_PID})")) > 2, "the kubelet to age")
        lab.write("etcd1", "/etc/systemd/system/kubelet.service.d/new.conf", b"[Service]\nEnvironment=A=1\n")
    for host in ("etcd2", "etcd3"):
        lab.shell(host, "systemctl stop kubelet")
        lab.wipe(host)
    wait_until(lambda: "quorum-lost" in tool.run("diagnose").out, "the survivor to lose its leader")
    kubelet = lab.shell("etcd1", KUBELET_PID)

    ran = tool.run("recover", "--yes", lab.name, timeout=900)
    print(ran.err, ran.out)
    assert ran.code == 0 and lab.client().count("/k/") == 50 and "earlier fleetrecover command" not in ran.err
    assert (lab.shell("etcd1", KUBELET_PID) != kubelet) is (state == "waits")
    entries = map(json.loads, max((tmp_path / "state").rglob("r*.jsonl")).read_text().splitlines())
    names = [entry["name"] for entry in entries if entry["event"] in ("stage", "command")]
    assert names[: names.index("start")].count("restart-kubelet") == (1 if state == "waits" else 0)
