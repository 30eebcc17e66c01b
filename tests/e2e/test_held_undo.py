"""The disks turn up after a recovery. Its undo holds the members, and the printed `recover` raises their revision."""

import re
import shlex

import pytest

from fleetrecover.lab import systemd
from fleetrecover.lab.pods import MANIFEST
from fleetrecover.lab.system import wait_until
from tests.e2e.outages import assert_whole
from tests.harness.shapes import MAKES, manage, unmanage
from tests.terminal import commands_in

pytestmark = [pytest.mark.lab, pytest.mark.slow]

MEMBER, FOUND = "/var/lib/etcd/member", "/var/lib/found-disk"
OTHERS = ("etcd2", "etcd3")
STOP = {
    "docker": "docker stop -t 1 etcd",
    "unit": "systemctl stop etcd",
    "systemd": "systemctl stop etcd",
    "static-pod": "systemctl stop kubelet; pkill -KILL -x etcd; while pgrep -x etcd; do sleep 0.1; done",
}


def type_next(lab, tool, ran, word):
    [line] = (each for each in commands_in(ran.out + ran.error) if word in each)
    return tool.run(*shlex.split(line)[1:], "--yes", lab.name)


def recover_undo_and_find_disks(lab, tool, runtime):
    """Return the writes, the revision that clients have seen, and the undo."""
    lab.client().put("/price", "original")
    written = {"/price": "original"} | {f"/later/{number}": "x" for number in range(20)}
    for key in list(written)[1:]:
        lab.client().put(key, "x")
    for host in lab.hosts:
        database = host.path(f"{MEMBER}/snap/db")
        wait_until(lambda database=database: b"/later/19" in database.read_bytes(), "etcd's commit")
    for name in OTHERS:
        lab.shell(name, f"{STOP[runtime]}; rm -rf {FOUND}; mv {MEMBER} {FOUND}")
    tool.recover(lab.name)
    seen = lab.client().revision()
    undone = tool.run("undo", "--last", "--yes", lab.name)
    assert undone.code == 0, undone.err
    assert not any(lab.exec(host.name, ["pgrep", "-x", "etcd"]).returncode == 0 for host in lab.hosts)
    for name in OTHERS:
        lab.shell(name, f"mv {FOUND} {MEMBER}")
    return written, seen, undone


@pytest.mark.parametrize("runtime", STOP)
def test_the_printed_recover_starts_held_members_above_the_served_revision(fleet, request, runtime):
    if runtime != "docker" and not systemd.PROGRAM.exists():
        pytest.skip("systemd is not installed on this machine")
    lab, tool = fleet(3, "3.5.16", runtime="docker" if runtime == "unit" else runtime)
    if runtime == "unit":
        request.addfinalizer(lambda: unmanage(lab))
        manage(lab, MAKES)
    written, seen, undone = recover_undo_and_find_disks(lab, tool, runtime)
    recovered = type_next(lab, tool, undone, "fleetrecover recover")
    assert recovered.code == 0, recovered.err
    assert lab.client().revision() > seen
    assert_whole(lab, tool, written)
    if runtime == "docker":
        policy = "docker inspect -f '{{.HostConfig.RestartPolicy.Name}}' etcd"
        assert [lab.shell(host.name, policy).strip() for host in lab.hosts] == ["always"] * 3
    elif runtime != "static-pod":
        assert lab.shell("etcd1", "systemctl is-active etcd").strip() == "active"


def test_members_that_differ_are_refused_and_the_printed_start_keeps_the_majoritys_content(fleet):
    """The WAL would show the altered value as damage, so it must end up before a Raft snapshot."""
    lab, tool = fleet(3, "3.5.16", runtime="static-pod")
    for host in lab.hosts:
        edit = f"sed -i 's/--snapshot-count=.*/--snapshot-count=5/; /initial-corrupt-check/d' {MANIFEST}"
        lab.shell(host.name, f"{STOP['static-pod']}; {edit}; systemctl start kubelet")
    lab.wait_healthy()
    __, seen, undone = recover_undo_and_find_disks(lab, tool, "static-pod")
    with lab.host("etcd1").path(f"{MEMBER}/snap/db").open("r+b") as file:
        for found in re.finditer(b"original", file.read()):
            file.seek(found.start())
            file.write(b"tampered")
    refused = type_next(lab, tool, undone, "fleetrecover recover")
    assert refused.code == 20, refused.err
    started = type_next(lab, tool, refused, "--keep-revision")
    assert started.code == 0, started.err
    assert lab.client().revision() < seen
    assert [lab.client().get("/price", host.name) for host in lab.hosts] == ["original"] * 3
