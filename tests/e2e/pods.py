"""The scenarios that static pods go through on each container runtime."""

from pathlib import Path

import yaml

from fleetrecover.inventory.loader import load_fleet
from fleetrecover.lab import Lab
from fleetrecover.lab.kinds import host_kind_of
from fleetrecover.lab.system import wait_until
from fleetrecover.runtime import runtime_of
from fleetrecover.shell.paths import RunPaths
from tests.e2e.builders import manifests, node_of
from tests.e2e.outages import assert_whole, lose_two_at_rest
from tests.e2e.tool import Tool, tree_hash
from tests.harness.shapes import restart_without_apiserver
from tests.runtime import contract

DATA = "/var/lib/etcd"


def afresh(lab: Lab, state: Path) -> tuple[Lab, Tool]:
    """A healthy cluster on hosts on which no run has kept anything, and the program, which knows of none."""
    if any(host.path(f"{DATA}.fleetrecover").exists() for host in lab.hosts):
        lab.reset_etcd()
    return lab, Tool(lab.inventory, state / "state")


def lose_two(lab: Lab) -> tuple[dict[str, str], str]:
    """Killed at once under load, two disks lost; nothing starts by itself, as where the disks were changed with care.

    A kubelet that runs would start etcd on the empty directories: see the next test.
    """
    acknowledged, leader, _ = lose_two_at_rest(lab, "systemctl disable kubelet 2>/dev/null")
    for spec in lab.state.hosts:  # the lab's unit counts as started before the engine answers
        wait_until(lambda spec=spec: lab.exec(spec.name, host_kind_of(spec).asked).returncode == 0, "the engine", 120)
    return acknowledged, leader


def check_runtime_contract(three: tuple[Lab, Tool]) -> None:
    lab, _ = three
    fleet = load_fleet(lab.inventory)
    rt = runtime_of(fleet, fleet.hosts[0])
    assert rt.name == "static-pod"
    contract.lives(node_of(lab, lab.hosts[0].name, rt), RunPaths(f"{DATA}.fleetrecover", contract.RUN), DATA)


def recover_two_lost_disks_and_undo(three: tuple[Lab, Tool], method: str, version: str) -> None:
    """By kubelets that have never reached their apiserver: whole, nothing lost, no manifest changed; whole again after a power
    cut; and taken back.
    """
    lab, tool = three
    if lab.version != version:
        lab.reset_etcd(version)
    for host in lab.hosts:
        restart_without_apiserver(lab, host.name)
    before = manifests(lab)
    acknowledged, leader = lose_two(lab)
    tree = tree_hash(lab, leader, f"{DATA}/member")
    done = tool.recover(lab.name, "--method", method).document
    assert (done["outcome"], done["method"], done["survivor"]["name"]) == ("recovered", method, leader)
    assert manifests(lab) == before
    for host in lab.hosts:
        assert lab.client().verify(acknowledged, host.name).missing == ()
        lab.shell(host.name, "systemctl enable kubelet 2>/dev/null")
    lab.kill_all_at_once(power=True)
    lab.power_on(*(host.name for host in lab.hosts))
    lab.wait_healthy(timeout=240)  # without an API server, kubelet 1.20.3 needs 50 s to start a pod
    for host in lab.hosts:
        assert lab.client().verify(acknowledged, host.name).missing == ()
    undone = tool.run("undo", done["run"], "--yes", lab.name)
    assert undone.code == 0, undone.err
    assert tree_hash(lab, leader, f"{DATA}/member") == tree


def repair_lost_disk(three: tuple[Lab, Tool]) -> None:
    """The others have quorum; their etcds are not touched."""
    lab, tool = three
    before = manifests(lab)
    acknowledged = lab.client().fill("/before/", 200)
    lab.shell("etcd3", "systemctl stop kubelet")  # it would start the member on the empty disk, which cannot come up
    lab.wipe("etcd3")
    done = tool.recover(lab.name).document
    assert done["outcome"] in ("recovered", "healthy")
    assert manifests(lab) == before
    assert_whole(lab, tool, acknowledged)


def repair_host_without_manifest(three: tuple[Lab, Tool]) -> None:
    """A new machine under the old address: made after another's, joined, and handed over to its kubelet."""
    lab, tool = three
    acknowledged = lab.client().fill("/before/", 200)
    lab.remove_etcd("etcd3")
    lab.wipe("etcd3")
    assert tool.recover(lab.name).document["outcome"] == "recovered"
    made, address = manifests(lab)["etcd3"], lab.host("etcd3").address
    assert "--name=node3" in made and f"--listen-peer-urls=https://{address}:2380" in made
    assert "--initial-cluster-state=existing" in made and "--force-new-cluster" not in made
    for host in lab.hosts:
        assert lab.client().verify(acknowledged, host.name).missing == ()


def recover_beside_second_etcd(three: tuple[Lab, Tool]) -> None:
    """Its container is also called etcd, in kube-system."""
    lab, tool = three
    path, pid = "/etc/kubernetes/manifests/etcd-events.yaml", ["pgrep", "-f", "name=[e]vents"]
    pod = yaml.safe_load(lab.shell("etcd1", "cat /etc/kubernetes/manifests/etcd.yaml"))
    pod["metadata"]["name"] = "etcd-events"
    [container] = pod["spec"]["containers"]
    urls = [f"--{flag}-client-urls=http://127.0.0.1:2479" for flag in ("listen", "advertise")]
    flags = ["--name=events", "--data-dir=/events", "--listen-peer-urls=http://127.0.0.1:2480", *urls]
    container["command"] = [container["command"][0], *flags]
    lab.write("etcd1", path, yaml.safe_dump(pod).encode())
    wait_until(lambda: lab.exec("etcd1", pid).returncode == 0, "the second etcd")
    written = lab.client().fill("/before/", 20)
    assert tool.run("diagnose").code == 0
    before = lab.exec("etcd1", pid).stdout
    for name in ("etcd2", "etcd3"):
        lab.shell(name, "systemctl stop kubelet")
        lab.wipe(name)
    assert tool.recover(lab.name).document["outcome"] == "recovered"
    assert lab.exec("etcd1", pid).stdout == before
    assert_whole(lab, tool, written)
    lab.shell("etcd1", f"rm {path}")
