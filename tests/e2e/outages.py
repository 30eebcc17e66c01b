"""Break a lab cluster in the usual ways, and check that it is healthy afterwards."""

import json
import re
import struct
from functools import partial
from urllib.request import urlopen

from fleetrecover.cluster.members import quorum
from fleetrecover.lab import Lab
from fleetrecover.lab.system import wait_until
from tests.e2e.tool import Tool, query_leader, restart_policy


def write_and_kill(
    lab: Lab, count: int = 600, *, leader: str | None = None, power: bool = True
) -> tuple[dict[str, str], str, list[str]]:
    """Write until `count` writes are acknowledged, then kill every host at once, under load; without `power` every etcd alone.

    Returns the acknowledged, who led (`leader`, where that is known), and the others. The leader's log holds every acknowledged
    write; a follower's may lack any number of them, so the tests keep the leader's disk where they ask for all.
    """
    leader = leader or query_leader(lab)
    writer = lab.client().writer(prefix="/load/", threads=8)
    writer.start()
    writer.wait_for(count)
    lab.kill_all_at_once(power=power)
    acknowledged = writer.stop()
    assert len(acknowledged) >= count
    if power:
        lab.power_on(*(host.name for host in lab.hosts))
    return acknowledged, leader, [host.name for host in lab.hosts if host.name != leader]


def tells_members(lab: Lab, name: str) -> bool:
    """Whether a host's etcd tells other members who they are, which it does without a quorum, too."""
    try:
        with urlopen(f"https://{lab.host(name).address}:2380/members", timeout=2, context=lab.tls.context()) as answer:
            return bool(json.load(answer))
    except OSError:
        return False


def lose_most(lab: Lab) -> tuple[dict[str, str], str, list[str]]:
    """Killed all at once under load, the leader's disk and a minority's left, and nothing starts by itself that nobody asked for.

    An emptied member that starts by itself is a new voter under its old id: two of them are an empty cluster.
    """
    restart_policy(lab, "no")
    acknowledged, leader, others = write_and_kill(lab)
    restart_policy(lab, "always")
    lost = others[: quorum(len(lab.hosts))]
    for name in lost:
        lab.wipe(name)
    return acknowledged, leader, lost


def lose_disks(lab: Lab) -> tuple[dict[str, str], str, list[str]]:
    """The same, and all are started, those with data first: beside them an emptied one says that it is known already, and ends.

    Wiped while all are starting, the members may be a quorum for a moment, and heal one of those disks by themselves.
    """
    acknowledged, leader, lost = lose_most(lab)
    for name in (host.name for host in lab.hosts if host.name not in lost):
        lab.shell(name, "docker start etcd")
        wait_until(partial(tells_members, lab, name), f"{name}'s etcd to tell who its members are")
    for name in lost:
        lab.shell(name, "docker start etcd")
    for name in lost:  # etcd creates this after `docker start` returns, and a test would take that for our change
        wait_until(lab.host(name).path("/var/lib/etcd/member").exists, f"{name}'s etcd to try to start")
    return acknowledged, leader, lost


def lose_two_at_rest(lab: Lab, still: str, lively: str = "true") -> tuple[dict[str, str], str, list[str]]:
    """As `write_and_kill`, and all but the leader lose their disks; no etcd starts before it is asked to.

    `still` keeps a host's etcd from starting by itself, `lively` gives that back. Emptied members that start by themselves would
    be a quorum that has forgotten.
    """
    for host in lab.hosts:
        lab.shell(host.name, still)
    acknowledged, leader, others = write_and_kill(lab)
    for name in others:
        lab.wipe(name)
    for host in lab.hosts:
        lab.shell(host.name, lively)
    return acknowledged, leader, others


def power_cut(lab: Lab) -> None:
    """Of all hosts, which come back and serve."""
    names = [host.name for host in lab.hosts]
    lab.power_off(*names)
    lab.power_on(*names)
    lab.wait_healthy()


def assert_whole(lab: Lab, tool: Tool, acknowledged: dict[str, str]) -> None:
    """Every member has every acknowledged write, takes new ones, and the tool's own check agrees."""
    client = lab.client()
    for host in lab.hosts:
        assert client.verify(acknowledged, host.name).missing == ()
        assert client.verify(acknowledged, host.name).wrong == ()
    client.put("/after", "recovery")
    assert {client.get("/after", host.name) for host in lab.hosts} == {"recovery"}
    checked = tool.run("verify", "--json")
    assert checked.code == 0, checked.out
    assert checked.document["hash_equal"] is True


def request(lab, host, path, body):
    link = lab.client().connect(host)
    try:
        return link.request("POST", f"/v3/{path}", body)
    finally:
        link.close()


def miss_a_write(lab, *hosts):
    """Make members take an entry for applied, as after a crash of etcd 3.5.0 to 3.5.2."""
    for host in hosts:
        lab.shell(host, "docker stop etcd")
    others = [host.name for host in lab.hosts if host.name not in hosts]
    lab.wait_healthy(others)
    lab.client().put("/missed", "write", host=others[0])
    index = int(request(lab, others[0], "maintenance/status", {})["raftIndex"])
    for host in hosts:
        with lab.host(host).path("/var/lib/etcd/member/snap/db").open("r+b") as file:
            for found in re.finditer(b"consistent_index", file.read()):
                file.seek(found.end())
                file.write(struct.pack(">Q", index))
        lab.shell(host, "docker start etcd")
    lab.wait_healthy()
