"""podman 5, on hosts that are a Debian 13 of their own: the first version that can be recovered."""

from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from fleetrecover.lab import Lab, podman, rke, systemd
from fleetrecover.lab.system import find_tool
from fleetrecover.runtime.containers import Containers
from tests.e2e.builders import PATHS, node_of
from tests.e2e.conftest import Fleet
from tests.e2e.outages import assert_whole, lose_two_at_rest, power_cut, write_and_kill
from tests.e2e.tool import tree_hash
from tests.runtime import contract

pytestmark = [
    pytest.mark.lab,
    pytest.mark.slow,  # that Debian is made first, from the machine's mirror
    pytest.mark.timeout(1800),
    pytest.mark.skipif(not systemd.PROGRAM.exists(), reason="systemd is not installed on this machine"),
    pytest.mark.skipif(
        not podman.root_directory().is_dir() and find_tool("debootstrap") is None, reason="debootstrap is not installed"
    ),
]
DATA = "/var/lib/etcd/member"


QUADLET = "/etc/containers/systemd/etcd.container"


@contextmanager
def quadlets(lab: Lab) -> Iterator[None]:
    """Every host's container as a quadlet of the same options: its unit makes it, and it is gone when it stops."""
    for spec in lab.state.hosts:
        words = rke.build_etcd_run_argv(spec, lab.state.hosts, lab.version)[2:]
        at = next(number for number, word in enumerate(words) if not word.startswith("--"))
        given = [word[2:].partition("=")[::2] for word in words[:at]]
        lines = [f"{name.capitalize()}={value}" for name, value in given if name == "volume"]
        lines += [f"Environment={value}" for name, value in given if name == "env"]
        image = f"Image=localhost/{words[at]}"
        text = ["[Container]", "ContainerName=etcd", "Network=host", image, *lines, f"Exec={' '.join(words[at + 1 :])}"]
        lab.write(spec.name, QUADLET, "\n".join([*text, "[Service]", "Restart=always", ""]).encode())
        lab.shell(spec.name, "podman rm --force etcd; systemctl daemon-reload; systemctl start --no-block etcd.service")
    lab.wait_healthy()
    try:
        yield
    finally:
        for host in lab.hosts:
            lab.shell(host.name, f"rm {QUADLET}; systemctl stop etcd.service; systemctl daemon-reload")


def definitions(lab: Lab) -> dict[str, str]:
    """Each host's container as it was made, and its restart policy."""
    asked = "podman inspect etcd --format '{{.Id}} {{.HostConfig.RestartPolicy}}'"
    return {host.name: lab.shell(host.name, asked) for host in lab.hosts}


@pytest.mark.parametrize("method", ["reseed", "reset"])
def test_two_lost_disks_of_three_are_recovered_and_undone(fleet: Fleet, method: str) -> None:
    """Whole with the containers of before, nothing lost, whole again after a power cut, and taken back byte for byte."""
    lab, tool = fleet(3, "3.5.30", runtime="podman")
    before = definitions(lab)
    still, lively = (f"podman update --restart={policy} etcd" for policy in ("no", "always"))
    acknowledged, leader, _ = lose_two_at_rest(lab, still, lively)
    kept = tree_hash(lab, leader, DATA)
    done = tool.recover(lab.name, "--method", method).document
    assert (done["outcome"], done["survivor"]["name"]) == ("recovered", leader)
    assert definitions(lab) == before
    assert_whole(lab, tool, acknowledged)
    power_cut(lab)
    assert_whole(lab, tool, acknowledged)
    undone = tool.run("undo", done["run"], "--yes", lab.name)
    assert undone.code == 0, undone.err
    assert kept == tree_hash(lab, leader, DATA)


def test_quadlet_containers_are_recovered_and_returned_to_their_units(fleet: Fleet) -> None:
    """Where a unit makes the container there is one like it meanwhile; in the end it is the unit's again."""
    lab, tool = fleet(3, "3.5.30", runtime="podman")
    with quadlets(lab):
        assert tool.run("diagnose").code == 0
        acknowledged, leader, others = write_and_kill(lab)
        for name in others:
            lab.wipe(name)
        lab.shell(leader, "systemctl start --no-block etcd.service")
        done = tool.recover(lab.name).document
        assert (done["outcome"], done["survivor"]["name"]) == ("recovered", leader)
        assert_whole(lab, tool, acknowledged)
        assert lab.shell(leader, "systemctl is-active etcd; podman ps --all --format {{.Names}}").split() == [
            "active",
            "etcd",
        ]
        undone = tool.run("undo", done["run"], "--keep-revision", "--yes", lab.name)
        assert undone.code == 0, undone.err
        assert lab.shell(leader, "systemctl is-active etcd; podman ps --all --format {{.Names}}").split() == [
            "active",
            "etcd",
        ]


def test_a_missing_container_is_rebuilt_from_another_hosts(fleet: Fleet) -> None:
    """Ours gets its environment by a pipe, and is understood at every later look all the same."""
    lab, tool = fleet(3, "3.5.30", runtime="podman")
    lab.shell("etcd3", "podman rm --force --time=0 etcd")
    lab.wipe("etcd3")
    assert tool.recover(lab.name).document["outcome"] == "recovered"
    said = tool.run("diagnose")
    assert said.code == 0, said.out
    assert "no etcd container" not in said.out, said.out


def test_podman_meets_the_runtime_contract(fleet: Fleet) -> None:
    lab, _ = fleet(3, "3.5.30", runtime="podman")
    contract.lives(node_of(lab, "etcd1", Containers("podman")), PATHS, "/var/lib/etcd")
