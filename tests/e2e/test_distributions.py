"""k3s and RKE2, whose etcd is their own, as stand-ins around a real one (`fleetrecover/lab/rancher.py`)."""

from __future__ import annotations

from pathlib import Path

import pytest

from fleetrecover.lab import Lab, systemd
from fleetrecover.lab.layout import UNITS
from fleetrecover.lab.rancher import TOKEN
from tests.e2e.conftest import Fleet
from tests.e2e.outages import assert_whole, lose_two_at_rest, power_cut
from tests.e2e.tool import tree_hash

pytestmark = [
    pytest.mark.lab,
    pytest.mark.timeout(1800),
    pytest.mark.skipif(not systemd.PROGRAM.exists(), reason="systemd is not installed on this machine"),
]


def data(own: str) -> str:
    """Where its etcd's data lie on the lab."""
    return f"/var/lib/etcd/{own}/server/db/etcd/member"


def definitions(lab: Lab, own: str) -> dict[str, str]:
    """Its unit byte for byte, and all of ours that lies beside it."""
    script = f"""
sha256sum /etc/systemd/system/{UNITS[own]}.service
find /etc/systemd/system /run/systemd/system -name '*fleetrecover*' | sort
find /var/lib/fleetrecover -mindepth 2 2>/dev/null | sort
systemctl is-enabled {UNITS[own]}
"""
    return {host.name: lab.shell(host.name, script) for host in lab.hosts}


def lose_two(lab: Lab, own: str, *, start: bool) -> tuple[dict[str, str], str, list[str]]:
    """All lose power under load, and two their disks; with `start` the services run then, and wait for each other."""
    then = f"systemctl start --no-block {UNITS[own]}" if start else "true"
    enable = f"systemctl enable {UNITS[own]} 2>/dev/null; {then}"
    return lose_two_at_rest(lab, f"systemctl disable {UNITS[own]} 2>/dev/null", enable)


@pytest.mark.slow
@pytest.mark.parametrize(("own", "start"), [("k3s", False), ("rke2", True)])
def test_two_disks_of_three_are_lost(fleet: Fleet, own: str, start: bool) -> None:
    """Whole by its own service, nothing lost, whole again after a power cut, and taken back, byte for byte where none ran."""
    lab, tool = fleet(3, "3.5.30", runtime=own)
    before = definitions(lab, own)
    acknowledged, leader, _ = lose_two(lab, own, start=start)
    kept = tree_hash(lab, leader, data(own))
    done = tool.recover(lab.name, "--method", "reseed").document
    assert (done["outcome"], done["survivor"]["name"]) == ("recovered", leader)
    assert definitions(lab, own) == before
    assert_whole(lab, tool, acknowledged)
    power_cut(lab)
    assert_whole(lab, tool, acknowledged)
    undone = tool.run("undo", done["run"], "--yes", lab.name)
    assert undone.code == 0, undone.err
    assert start or kept == tree_hash(lab, leader, data(own))


@pytest.mark.slow
def test_a_first_server_that_has_bootstrapped_a_new_cluster(fleet: Fleet, tmp_path: Path) -> None:
    """Its data directory is named in a drop-in only. It has another cluster's certificates, and at first no configured token."""
    lab, tool = fleet(3, "3.5.30", runtime="k3s")
    server, config = "/var/lib/etcd/k3s/server", "/etc/rancher/k3s/config.yaml"
    acknowledged, leader, (first, _) = lose_two(lab, "k3s", start=False)
    for host in lab.hosts:
        lab.write(host.name, f"{config}.d/50-rancher.yaml", b'{"data-dir": "/var/lib/etcd/k3s"}')
        lab.shell(
            host.name, "sed -i 's/--data-dir.*/--debug/' /etc/systemd/system/k3s.service; systemctl daemon-reload"
        )
    lab.shell(leader, f"touch {server}/db/etcd/tombstone")
    files = [f"{server}/{name}" for name in ("tls/etcd/server-ca.crt", "cred/passwd", "token")]
    for path in files:
        lab.write(first, path, b"foreign\n")
    lab.shell(first, f"mv {config} {config}.off")
    refused = tool.run("recover", "--yes", lab.name)
    assert (refused.code, "token" in refused.err) == (20, True), refused.err
    lab.shell(first, f"mv {config}.off {config}")
    assert tool.run("survey", "--save", str(tmp_path / "survey.json")).code != 2
    done = tool.recover(lab.name).document
    assert done["outcome"] == "recovered"
    assert_whole(lab, tool, acknowledged)
    assert tool.run("undo", done["run"], "--yes", lab.name).code == 0
    assert lab.shell(first, f"cat {' '.join(files)}").split() == ["foreign"] * 3
    written = [path for path in tmp_path.rglob("*") if path.is_file()]
    assert tmp_path / "survey.json" in written
    assert [path for path in written if TOKEN.encode() in path.read_bytes()] == []


@pytest.mark.slow
def test_an_etcd_that_its_service_has_left_running(fleet: Fleet) -> None:
    """`systemctl stop rke2-server` ends no etcd: it is seen to run, and is ended gently before its data are moved."""
    lab, tool = fleet(3, "3.5.30", runtime="rke2")
    for host in lab.hosts:
        lab.shell(host.name, "systemctl stop rke2-server")
    assert tool.run("diagnose").code == 0, "all three serve on"
    for name in ("etcd2", "etcd3"):
        lab.shell(name, "pkill -KILL -x etcd")
        lab.wipe(name)
    said = tool.run("diagnose")
    assert said.code == 11, said.out
    assert tool.recover(lab.name, "--method", "reseed").document["outcome"] == "recovered"
