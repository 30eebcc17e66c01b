"""Conditions that make an outage as harsh as a real one: who led, a client that waits, and a host that fails."""

import json
from collections.abc import Collection, Iterator
from contextlib import closing, contextmanager

from fleetrecover.lab import Lab
from fleetrecover.lab.drill import query_leader
from fleetrecover.lab.system import wait_until
from tests.e2e.witness import Gateway, span

_TAKE_PORT = """perl -MIO::Socket::INET -e '
select undef, undef, undef, 0.02 until $s = IO::Socket::INET->new(LocalPort => 2379, Listen => 128, ReuseAddr => 1);
close $c while $c = $s->accept' </dev/null >/dev/null 2>&1 & echo $!"""
_ELECTIONS = 30
"""Each host of three wins at least one election in two, so this many fail once in a billion tries."""


def give_lead(lab: Lab, hosts: Collection[str]) -> bool:
    """Make the member on one of these hosts the leader.

    etcd 3.2 cannot be asked to, so it holds elections until one is. Return whether that was needed.
    """
    has_forced_elections = False
    for _ in range(_ELECTIONS):
        leader = query_leader(lab)
        if leader in hosts:
            return has_forced_elections
        if lab.version.startswith("3.2"):
            has_forced_elections = True
            lab.cut(leader)
            wait_until(lambda: _leader_id(lab, leader) == 0, f"{leader} to step down", 120)  # noqa: B023 - called here
            others = [host.name for host in lab.hosts if host.name != leader]
            if len(others) > 1:
                lab.wait_healthy(others)
            lab.reconnect(leader)
        else:
            moved = lab.etcdctl(leader, "move-leader", f"{_status(lab, min(hosts))['header']['member_id']:x}")
            assert moved.returncode == 0, moved.stderr
        lab.wait_healthy()
    raise AssertionError(f"none of {hosts} has won an election")


def _status(lab: Lab, host: str) -> dict:
    return json.loads(lab.etcdctl(host, "endpoint", "status", "-w", "json").stdout)[0]["Status"]


def _leader_id(lab: Lab, host: str) -> int:
    return _status(lab, host).get("leader", 0)


@contextmanager
def watching(lab: Lab, host: str) -> Iterator[None]:
    """Keep a watch open on a member, as an API server does. etcd's shutdown waits for it."""
    with closing(Gateway(lab, host, "", 120)) as gateway:
        gateway.open_stream("watch", create_request=span("/"))
        yield


@contextmanager
def etcd_exits(lab: Lab, *hosts: str) -> Iterator[None]:
    """Have another server take the client port as soon as it is free, so that etcd exits at each start."""
    takers = {host: lab.shell(host, _TAKE_PORT).strip() for host in hosts}
    try:
        yield
    finally:
        for host, pid in takers.items():
            lab.shell(host, f"kill {pid}")
