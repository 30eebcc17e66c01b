"""kubeadm on Docker, on real hosts: systemd, dockerd, the kubelet 1.20.3 with its dockershim, and etcd are real."""

import json
import os
import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from fleetrecover.lab import Lab, control_plane, workload
from fleetrecover.lab.api_client import Watcher
from fleetrecover.lab.pods import MANIFEST, kubeadm_etcd_image_name
from fleetrecover.lab.system import wait_until
from fleetrecover.runtime.static_pod import PodManualCommands, StaticPods
from tests.e2e.advice import finding, type_lines
from tests.e2e.builders import manifests, node_of
from tests.e2e.conftest import ELECTION
from tests.e2e.newcomer import Newcomer
from tests.e2e.outages import assert_whole
from tests.e2e.pods import (
    afresh,
    check_runtime_contract,
    recover_beside_second_etcd,
    recover_two_lost_disks_and_undo,
    repair_lost_disk,
)
from tests.e2e.snapshots import content, restored, saved
from tests.e2e.tool import Tool
from tests.e2e.witness import Witness

pytestmark = [pytest.mark.slow, pytest.mark.lab, pytest.mark.timeout(1800)]

RUNTIME, VERSION = "static-pod-docker", "3.4.23"


@pytest.fixture(scope="module")
def docker_lab() -> Iterator[Lab]:
    lab = Lab.up(f"shim-{os.getpid()}", nodes=3, etcd=VERSION, runtime=RUNTIME, election=ELECTION)
    yield lab
    lab.down()


@pytest.fixture
def three(docker_lab: Lab, tmp_path: Path) -> Iterator[tuple[Lab, Tool]]:
    """A healthy cluster. Afterwards the kubelet's containers must have its names, and no restart policy."""
    yield afresh(docker_lab, tmp_path)
    for host in docker_lab.hosts:
        shown = "for id in $(docker ps -aq -f label=io.kubernetes.pod.uid); do docker inspect -f '{{json .}}' $id; done"
        for line in docker_lab.shell(host.name, f"{shown}; true").split("\n"):
            if line.strip():
                found = json.loads(line)
                assert re.fullmatch(r"/k8s_.*_kube-system_[0-9a-f]{32}_\d+", found["Name"])
                assert found["HostConfig"]["RestartPolicy"]["Name"] in ("", "no")


def test_the_kubelet_cannot_change_the_kernel_settings_of_this_machine(docker_lab):
    as_the_kubelet = "nsenter --mount --target $(pgrep -ox kubelet)"
    for name, wanted in [("kernel/panic_on_oops", "1"), ("kernel/panic", "10"), ("vm/overcommit_memory", "1")]:
        path = f"/proc/sys/{name}"
        assert docker_lab.shell("etcd1", f"{as_the_kubelet} cat {path}").strip() == wanted
        assert docker_lab.shell("etcd1", f"{as_the_kubelet} stat --file-system --format=%T {path}").strip() != "proc"


def test_static_pods_on_docker_meet_the_runtime_contract(three):
    check_runtime_contract(three)


@pytest.mark.parametrize("method", ["reseed", "reset"])
def test_two_lost_disks_are_recovered_and_undone(three, method):
    recover_two_lost_disks_and_undo(three, method, VERSION)


def test_a_repair_leaves_the_operators_own_container_called_etcd_alone(three):
    """The joining member runs for a while under the manifest's name, which is etcd too."""
    lab, _ = three
    theirs = lab.shell("etcd3", f"docker create --name=etcd {kubeadm_etcd_image_name(VERSION)} etcdctl version")
    repair_lost_disk(three)
    assert lab.shell("etcd3", "docker ps -aq --no-trunc --filter name=^/etcd$") == theirs
    assert lab.shell("etcd3", "docker ps -aq --filter name=fleetrecover") == ""


def test_a_host_without_a_manifest_or_image_gets_both(three):
    lab, tool = three
    acknowledged = lab.client().fill("/before/", 200)
    lab.remove_etcd("etcd3")
    lab.wipe("etcd3")
    lab.shell("etcd3", f"docker rm -f $(docker ps -aq); docker rmi --force {kubeadm_etcd_image_name(VERSION)}")
    assert tool.recover(lab.name).document["outcome"] == "recovered"
    assert_whole(lab, tool, acknowledged)


def test_a_second_static_etcd_keeps_running(three):
    recover_beside_second_etcd(three)


def test_stopped_members_are_started_from_init_on(three, tmp_path):
    """First with the engine down, which a host's containerd must not be blamed for."""
    lab, tool = three
    operator, acknowledged = Newcomer(lab, tmp_path), lab.client().fill("/before/", 50)
    assert operator.begin().code == 0
    assert 'runtime = "static-pod"' in (tmp_path / "hosts.toml").read_text()
    (tmp_path / "hosts.toml").unlink()
    for host in lab.hosts:
        lab.shell(host.name, "systemctl stop kubelet; docker stop $(docker ps -q)")
    lab.shell("etcd2", "systemctl stop docker")
    screen = operator.begin()
    assert "docker" in screen.headline and "containerd" not in screen.text and "ctr" not in screen.text
    operator.type(screen.commands[0])
    wait_until(
        lambda: lab.exec("etcd2", ["docker", "version"]).returncode == 0, "dockerd"
    )  # the lab's unit does not wait
    assert ": start the members" in tool.recover(lab.name).err
    assert_whole(lab, tool, acknowledged)


def test_an_inventory_for_plain_containers_is_corrected_and_changes_nothing(three, tmp_path):
    lab, tool = three
    inventory = tmp_path / "docker.toml"
    inventory.write_text(lab.inventory.read_text().replace('"static-pod"', '"docker"'))
    wrong = Tool(inventory, tool.state)
    for command in ("diagnose", "check", "verify"):
        ran = wrong.run(command, "-v")
        assert not re.search("docker (update|rename)", ran.out + ran.err), ran.out
    assert 'runtime = "static-pod"' in finding(wrong, "unsupported-setup")["advice"]
    for name in ("etcd2", "etcd3"):
        lab.shell(name, "systemctl stop kubelet; docker rm -f $(docker ps -aq)")
    refused = wrong.run("recover", "--yes", lab.name)
    assert refused.code != 0 and 'runtime = "static-pod"' in refused.out + refused.err
    assert lab.shell("etcd2", "docker ps -aq") == ""
    assert tool.recover(lab.name).document["outcome"] == "recovered"


def test_a_changed_kubelet_refuses_a_restore_until_it_is_restarted_as_printed(three):
    lab, tool = three
    saved(tool, "nightly")
    lab.shell("etcd2", "touch $(systemctl show --property FragmentPath --value kubelet)")
    restore = ("snapshot", "restore", "nightly", "--replace-living", "--yes", lab.name)
    with Witness(lab) as witness:
        refused = witness.run(tool, *restore)
        assert refused.code == 20 and "etcd2: stopping etcd takes a restart" in refused.error, refused.err
        type_lines(refused.err)
        witness.wait_for_writes()
    done = tool.run(*restore, timeout=900)
    assert done.code == 0, done.err


def test_a_crash_is_quoted_from_dockers_log_and_the_printed_commands_work(three, request):
    lab, tool = three
    request.addfinalizer(lab.reset_etcd)
    manifest = lab.shell("etcd3", f"cat {MANIFEST}")
    lab.write("etcd3", "/root/m", manifest.replace("/server.crt", "/gone.crt").encode())
    lab.shell("etcd3", f"mv /root/m {MANIFEST}")
    wait_until(lambda: "gone.crt: no such file" in tool.run("diagnose", "-v").out, "etcd's error", 120, 2)
    own = node_of(lab, "etcd1", StaticPods()).one("etcd")
    manual_commands = PodManualCommands(on_docker=True)
    assert "gone.crt" in lab.shell("etcd3", f"{manual_commands.logs('etcd')} 2>&1")
    assert "k8s_etcd_etcd-node3" in lab.shell("etcd3", manual_commands.list())
    assert "node3" in lab.shell("etcd1", StaticPods().manual_commands.etcdctl(own, "member list"))


def test_a_scheduled_snapshot_is_restored(three):
    lab, tool = three
    lab.client().fill("/k/", 50)
    kept = content(lab, "etcd1")
    assert tool.run("snapshot", "schedule", "--every", "1h").code == 0

    def scheduled() -> str:
        return tool.run("snapshot", "status", "--json").document["nodes"][0]["name"]

    wait_until(scheduled, "a scheduled snapshot", 120, 2)
    name = scheduled()
    assert tool.run("snapshot", "unschedule").code == 0
    lab.client().put("/k/later", "1")
    restored(tool, lab, name, "--replace-living")
    assert content(lab, "etcd1") == kept


def test_a_restore_below_kubeadms_control_plane_and_its_undo(fleet):
    """kubeadm 1.20.3 has written the manifests, and the API server is restarted through Docker."""
    lab, tool = fleet(1, VERSION, runtime=RUNTIME, kubernetes_version="1.20.3")
    workload.deploy_workload(lab, "before")
    saved(tool, "nightly")
    workload.deploy_workload(lab, "later")
    before, server = manifests(lab), lab.shell("etcd1", "pgrep -x kube-apiserver")
    with Watcher(control_plane.create_api_client(lab.state)) as watcher:
        done = restored(tool, lab, "nightly", "--replace-living")
        assert workload.verify_kubernetes(lab, watcher).ok
    assert lab.shell("etcd1", "pgrep -x kube-apiserver") != server
    assert workload.list_objects_in_etcd(lab, "deployments") == {"before", "after"}
    undone = tool.run("undo", done["run"], "--yes", lab.name)
    assert undone.code == 0, undone.err
    lab.wait_healthy()
    workload.deploy_workload(lab, "again")
    assert workload.list_objects_in_etcd(lab, "deployments") == {"before", "later", "again"}
    assert manifests(lab) == before
