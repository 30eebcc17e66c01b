"""A host that fails during a run is left out, and the rest serve: on real hosts, judged by the witness."""

from __future__ import annotations

import signal
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from fleetrecover.lab import Lab
from tests.e2e.conftest import Fleet
from tests.e2e.snapshots import saved
from tests.e2e.test_networks import until
from tests.e2e.tool import Ran, Tool
from tests.e2e.witness import Witness

pytestmark = [pytest.mark.lab, pytest.mark.slow]

OLD, NEW = "3.2.21", "3.5.16"
TAKE_PORT = """perl -MIO::Socket::INET -e '
select undef, undef, undef, 0.02 until $s = IO::Socket::INET->new(LocalPort => 2379, Listen => 1, ReuseAddr => 1); sleep 900
' </dev/null >/dev/null 2>&1 & echo $!"""
FIREWALL = "INPUT ! -i lo -p tcp --dport 2380 -j REJECT"


@contextmanager
def etcd_exits(lab: Lab, *hosts: str) -> Iterator[None]:
    """Have another program take the client port as soon as it is free, so that etcd exits at each start."""
    takers = {host: lab.shell(host, TAKE_PORT).strip() for host in hosts}
    try:
        yield
    finally:
        for host, pid in takers.items():
            lab.shell(host, f"kill {pid}")


def lose_disks(lab: Lab, witness: Witness, *hosts: str) -> None:
    """The hosts' etcd is stopped, and its data is gone."""
    for host in hosts:
        lab.shell(host, "systemctl stop etcd 2>/dev/null; docker stop -t 1 etcd 2>/dev/null; true")
    witness.loses_disks(*hosts)
    for host in hosts:
        lab.shell(host, "rm -rf /var/lib/etcd/member")


def assert_left_out(witness: Witness, ran: Ran, failed: tuple[str, ...], cause: str, keys: set[str]) -> None:
    """The others take writes and have the keys, and the ending quotes the error of each failed host."""
    assert ran.code == 10
    ending = " ".join(ran.out.split()).partition("Left out:")[2]
    assert all(f"{host}:" in ending for host in failed) and ending.count(cause) >= len(failed), ending
    members = witness.members()
    assert members.keys() == set(witness.hosts) - set(failed)
    assert all(keys - witness.given_up <= has for has in members.values())


def assert_all_come_back(lab: Lab, tool: Tool, witness: Witness) -> None:
    """With the cause removed, the advised command adds the hosts again."""
    assert witness.run(tool, "recover", "--yes", lab.name).code == 0
    assert witness.members().keys() == set(witness.hosts)


@pytest.mark.parametrize("etcd", [OLD, NEW])
@pytest.mark.parametrize("kind", ["reseed", "reset", "repair", "restore"])
def test_the_rest_serve_without_a_host_whose_etcd_exits_at_once(fleet: Fleet, kind: str, etcd: str) -> None:
    lab, tool = fleet(3, etcd)
    with Witness(lab) as witness:
        witness.wait_for_members("etcd1")
        keys = witness.acknowledged
        if kind == "restore":
            saved(tool, "past")
            words = ["snapshot", "restore", "past", "--replace-living"]
        elif kind == "repair":
            lose_disks(lab, witness, "etcd2")
            words = ["recover"]
        else:
            lose_disks(lab, witness, "etcd2", "etcd3")
            words = ["recover", "--method", kind]
        with etcd_exits(lab, "etcd2"):
            ran = witness.run(tool, *words, "--yes", lab.name)
            keys = keys if kind == "restore" else witness.acknowledged
            assert_left_out(witness, ran, ("etcd2",), "address already in use", keys)
        assert_all_come_back(lab, tool, witness)


@pytest.mark.parametrize(
    ("kind", "runtime"), [("reseed", "docker"), ("restore", "docker"), ("reset", "docker-systemd")]
)
def test_the_survivor_serves_alone_if_all_others_fail(fleet: Fleet, kind: str, runtime: str) -> None:
    lab, tool = fleet(3, OLD, runtime=runtime)
    with Witness(lab) as witness:
        witness.wait_for_members("etcd1")
        keys = witness.acknowledged
        if kind == "restore":
            saved(tool, "past")
            words = ["snapshot", "restore", "past", "--replace-living"]
        else:
            lose_disks(lab, witness, "etcd2", "etcd3")
            words = ["recover", "--method", kind]
        with etcd_exits(lab, "etcd2", "etcd3"):
            ran = witness.run(tool, *words, "--yes", lab.name)
            keys = keys if kind == "restore" else witness.acknowledged
            assert_left_out(witness, ran, ("etcd2", "etcd3"), "address already in use", keys)
        assert_all_come_back(lab, tool, witness)


def test_a_host_whose_peer_port_is_rejected_is_not_added(fleet: Fleet) -> None:
    """This firewall answers like a port on which nothing listens."""
    lab, tool = fleet(3, OLD)
    with Witness(lab) as witness:
        lose_disks(lab, witness, "etcd2", "etcd3")
        lab.shell("etcd2", f"iptables -I {FIREWALL}")
        try:
            ran = witness.run(tool, "recover", "--method", "reset", "--yes", lab.name)
        finally:
            lab.shell("etcd2", f"iptables -D {FIREWALL}")
        assert_left_out(witness, ran, ("etcd2",), "cannot connect to its peer port", witness.acknowledged)
        assert "restored the quorum after the failure" not in ran.out, "it was never lost"


def test_the_survivor_is_not_started_if_a_dead_host_has_come_back(fleet: Fleet) -> None:
    lab, tool = fleet(3)
    lab.flush()
    lab.power_off("etcd2", "etcd3")
    running = tool.start("recover", "--dead", "etcd2,etcd3", "--yes", lab.name)
    until(tool, "intent", step="KeepData")
    running.send_signal(signal.SIGSTOP)
    lab.power_on("etcd2")
    running.send_signal(signal.SIGCONT)
    said = " ".join(running.communicate(timeout=600)[1].split())
    assert running.returncode == 21, said
    assert "etcd2: it was declared dead, but responds now" in said and "leave --dead etcd2 out" in said
    assert "etcd" not in lab.shell("etcd1", "docker ps --format '{{.Names}}'").split()
    assert tool.recover(lab.name, "--dead", "etcd3").document["missing"] == ["etcd3"]
