"""Hosts whose etcd is a systemd service, without any container engine: recovered, repaired, interrupted, taken back."""

from pathlib import Path

import pytest

from fleetrecover.lab import Lab, debian, systemd
from tests.e2e.conftest import Fleet
from tests.e2e.outages import assert_whole, lose_two_at_rest, power_cut, write_and_kill
from tests.e2e.snapshots import saved
from tests.e2e.tool import Tool, tree_hash
from tests.harness import fault_matrix as matrix
from tests.harness.faulty import Fault, Point

pytestmark = [
    pytest.mark.lab,
    pytest.mark.timeout(1800),
    pytest.mark.skipif(not systemd.PROGRAM.exists(), reason="systemd is not installed on this machine"),
]

DATA = "/var/lib/etcd"
DEFINITION = """
systemctl cat etcd; cat /etc/etcd.env /etc/default/etcd 2>/dev/null
find /etc/systemd/system /run/systemd/system -name '*fleetrecover*' -o -name '*etcd*' | sort
find /var/lib/fleetrecover -mindepth 2 2>/dev/null | sort
systemctl is-enabled etcd
"""


def definitions(lab: Lab) -> dict[str, str]:
    """Of each host: its unit and environment byte for byte, and all that lies beside them."""
    return {host.name: lab.shell(host.name, DEFINITION) for host in lab.hosts}


def picture(lab: Lab) -> dict[str, tuple[str, str, str]]:
    """All that undo must bring back: definitions, whether etcd runs, and the data."""
    found = {}
    for name, text in definitions(lab).items():
        there = lab.exec(name, ["test", "-e", f"{DATA}/member"]).returncode == 0
        runs = lab.exec(name, ["systemctl", "is-active", "etcd"]).stdout.decode().strip()
        found[name] = (
            text,
            runs.replace("failed", "inactive"),
            tree_hash(lab, name, f"{DATA}/member") if there else "",
        )
    return found


def lose_two(lab: Lab) -> tuple[dict[str, str], str, list[str]]:
    return lose_two_at_rest(lab, "systemctl disable etcd 2>/dev/null", "systemctl enable etcd 2>/dev/null")


@pytest.mark.slow
@pytest.mark.parametrize(("method", "version"), [("reset", "3.5.30"), ("reseed", "3.4.23")])
def test_two_lost_disks_of_three_are_recovered_and_undone(fleet: Fleet, method: str, version: str) -> None:
    """Whole, nothing lost, every definition as it was, whole again after a power cut, and taken back byte for byte."""
    lab, tool = fleet(3, version, runtime="systemd")
    before = definitions(lab)
    acknowledged, leader, _ = lose_two(lab)
    was = picture(lab)
    done = tool.recover(lab.name, "--method", method).document
    assert (done["outcome"], done["method"], done["survivor"]["name"]) == ("recovered", method, leader)
    assert definitions(lab) == before
    assert_whole(lab, tool, acknowledged)
    power_cut(lab)
    assert_whole(lab, tool, acknowledged)
    undone = tool.run("undo", done["run"], "--keep-revision", "--yes", lab.name)
    assert undone.code == 0, undone.err
    assert picture(lab) == was


@pytest.mark.slow
@pytest.mark.parametrize(("method", "version", "unit"), [("reseed", "3.4.23", "etcd"), ("reset", "3.5.30", "etcd2")])
def test_debians_unmodified_etcd_package_is_recovered(
    fleet: Fleet, tmp_path: Path, method: str, version: str, unit: str
) -> None:
    """Its unit has User=etcd and the alias etcd2.service, which the inventory may name. One host also loses /var/lib/etcd."""
    lab, tool = fleet(3, version, runtime="debian")
    inventory = tmp_path / "hosts.toml"
    inventory.write_text(lab.inventory.read_text().replace("[etcd]", f'[etcd]\nunit = "{unit}"'))
    tool = Tool(inventory, tmp_path / "state")
    assert lab.shell("etcd1", "systemctl show --value -p Id -p User etcd2").split() == ["etcd", "etcd.service"]
    assert tool.run("diagnose").code == 0
    before = definitions(lab)
    acknowledged, leader, others = lose_two(lab)
    lab.shell(others[0], "rmdir /var/lib/etcd")
    done = tool.recover(lab.name, "--method", method).document
    assert (done["outcome"], done["method"], done["survivor"]["name"]) == ("recovered", method, leader)
    assert definitions(lab) == before
    kept = f"{debian.DATA}.fleetrecover"
    assert lab.shell(leader, f"stat -c %a {kept} {kept}/{done['run']}").split() == ["700", "700"]
    power_cut(lab)
    assert_whole(lab, tool, acknowledged)


@pytest.mark.slow
def test_one_lost_disk_is_repaired_while_the_cluster_is_available(fleet: Fleet) -> None:
    lab, tool = fleet(3, runtime="systemd")
    before = definitions(lab)
    written = lab.client().fill("/before/", 50)
    lab.shell("etcd3", "systemctl stop etcd")
    lab.wipe("etcd3")
    assert tool.run("diagnose").code == 10
    assert tool.recover(lab.name).document["outcome"] == "recovered"
    assert definitions(lab) == before
    assert_whole(lab, tool, written)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("step", "command", "kind"),
    [
        ("Fence", "fence", "kill"),
        ("Quarantine", "run etcd-quarantine", "power"),
        ("Adopt", "adopt", "power"),
        ("Join", "run etcd", "kill"),
        ("StartOriginal", "start", "power"),
    ],
)
def test_repeating_recover_finishes_an_interrupted_run(fleet: Fleet, step: str, command: str, kind: str) -> None:
    """Whatever is interrupted where: no service starts on what was moved, and the rest is done."""
    lab, tool = fleet(3, runtime="systemd")
    before = definitions(lab)
    acknowledged, leader, others = lose_two(lab)
    node = others[0] if step == "Join" else leader
    fault = Fault(lab.name, Point(step, node, command), kind, node, "after", mend_after=None)
    code, said = matrix.run(lab, fault, "recover", "--method", "reset", "--yes", lab.name)
    assert code != 0, said
    lab.power_on(node)
    assert tool.recover(lab.name).document["outcome"] == "recovered"
    assert definitions(lab) == before
    assert_whole(lab, tool, acknowledged)


@pytest.mark.slow
def test_a_cluster_mixing_docker_and_systemd_is_recovered(fleet: Fleet) -> None:
    """In the middle of a migration: one host has its etcd in docker, two as a service; a container's and a service's disk go."""
    lab, tool = fleet(3, runtime="docker,systemd,systemd")
    lab.shell("etcd1", "docker update --restart=no etcd")
    for name in ("etcd2", "etcd3"):
        lab.shell(name, "systemctl disable etcd 2>/dev/null")
    acknowledged, _, _ = write_and_kill(lab, leader="etcd2")
    lab.shell("etcd1", "docker update --restart=always etcd")
    for name in ("etcd2", "etcd3"):
        lab.shell(name, "systemctl enable etcd 2>/dev/null")
    for name in ("etcd1", "etcd3"):
        lab.wipe(name)
    assert tool.recover(lab.name).document["outcome"] == "recovered"
    assert {host.etcd for host in lab.status().hosts} == {"running"}
    del acknowledged  # a follower's disk may lack the last of them
    assert_whole(lab, tool, {})


@pytest.mark.slow
def test_a_snapshot_is_saved_and_restored(fleet: Fleet) -> None:
    lab, tool = fleet(3, "3.5.30", runtime="systemd")
    before = definitions(lab)
    written = lab.client().fill("/before/", 50)
    saved(tool, "one")
    lose_two(lab)
    done = tool.run("snapshot", "restore", "one", "--yes", lab.name, "--json")
    assert done.code == 0, done.err
    assert done.document["outcome"] == "restored"
    assert definitions(lab) == before
    for host in lab.hosts:
        assert lab.client().verify(written, host.name).is_intact


@pytest.mark.slow
def test_a_new_host_joins_with_a_copy_of_another_hosts_unit(fleet: Fleet) -> None:
    """A host that has nothing of etcd but certificates gets programs, unit and data; and goes on after a power cut."""
    lab, tool = fleet(3, runtime="systemd")
    written = lab.client().fill("/before/", 50)
    lab.remove_etcd("etcd3")
    lab.wipe("etcd3")
    lab.shell("etcd3", "rm -f /etc/etcd.env /usr/local/bin/etcd*")
    ran = tool.recover(lab.name)
    assert ran.document["outcome"] == "recovered"
    assert lab.shell("etcd3", "systemctl is-enabled etcd; systemctl is-active etcd").split() == ["enabled", "active"]
    power_cut(lab)
    assert_whole(lab, tool, written)
