"""etcd's initial corruption check stops the member that starts later, whichever is right. The majority's content is kept."""

import re

import pytest

from fleetrecover.lab.pods import MANIFEST
from fleetrecover.lab.system import wait_until
from tests.e2e.advice import advice_for, run_first
from tests.e2e.outages import assert_whole

pytestmark = [pytest.mark.lab, pytest.mark.slow]

LOGS = "/var/log/pods/*etcd*/*/*.log"
FAILED, PASSED = "found data inconsistency with peers", "initial corruption checking passed"


def stop(lab, *hosts):
    for host in hosts:
        lab.shell(host, "systemctl stop kubelet; pkill -KILL -x etcd; while pgrep -x etcd; do sleep 0.1; done")


def start(lab, host, until):
    lab.shell(host, f"rm -f {LOGS}; systemctl start kubelet")
    wait_until(lambda: lab.exec(host, ["sh", "-c", f"grep -qs '{until}' {LOGS}"]).returncode == 0, until, 120)


@pytest.fixture
def altered(fleet):
    """Three stopped members with equal logs. One value differs on etcd1. Before 3.6, the check needs a `.snap` file."""
    lab, tool = fleet(3, "3.5.16", runtime="static-pod")
    hosts = [host.name for host in lab.hosts]
    stop(lab, *hosts)
    for host in hosts:
        lab.shell(host, f"sed -i 's/--snapshot-count=.*/--snapshot-count=5/' {MANIFEST}; systemctl start kubelet")
    lab.wait_healthy()
    written = {"/price": "original"} | {f"/later/{number}": "x" for number in range(20)}
    for key, value in written.items():
        lab.client().put(key, value)
    for host in lab.hosts:
        database = host.path("/var/lib/etcd/member/snap/db")
        wait_until(lambda database=database: b"/later/19" in database.read_bytes(), "etcd's commit")
    stop(lab, *hosts)
    with lab.host("etcd1").path("/var/lib/etcd/member/snap/db").open("r+b") as file:
        for found in re.finditer(b"original", file.read()):
            file.seek(found.start())
            file.write(b"tampered")
    return lab, tool, written


def test_the_sound_majority_is_started_and_the_member_that_started_first_is_replaced(altered):
    lab, tool, written = altered
    start(lab, "etcd1", PASSED)
    for host in ("etcd2", "etcd3"):
        start(lab, host, FAILED)
        stop(lab, host)
    assert "--survivor etcd1 loses data" in " ".join(tool.run("plan", "--survivor", "etcd1").out.split())
    done = tool.run("recover", "--yes", lab.name)
    said = " ".join((done.out + done.err).split())
    assert done.code == 0 and "etcd1's content differs from that of etcd2, etcd3" in said, said
    assert_whole(lab, tool, written)


def test_a_faulty_member_that_starts_last_is_replaced_in_one_run(altered):
    lab, tool, written = altered
    for host in ("etcd2", "etcd3"):
        start(lab, host, PASSED)
    lab.wait_healthy(["etcd2", "etcd3"])
    start(lab, "etcd1", FAILED)
    stop(lab, "etcd1")
    done = tool.run("recover", "--yes", lab.name)
    assert done.code == 0 and "contents differ" in done.out + done.err, done.err
    assert_whole(lab, tool, written)


def test_a_faulty_member_that_serves_is_outvoted_by_the_one_that_cannot_start(altered):
    """Members that start at the same moment cannot ask each other. Here etcd2 does not ask."""
    lab, tool, written = altered
    start(lab, "etcd1", PASSED)
    lab.shell("etcd2", f"sed -i /initial-corrupt-check/d {MANIFEST}; systemctl start kubelet")
    lab.wait_healthy(["etcd1", "etcd2"])
    start(lab, "etcd3", FAILED)
    stop(lab, "etcd3")
    lab.shell("etcd1", "systemctl stop kubelet")  # etcd runs on. The mock would restart it at the moment of the fence
    done = run_first(tool, advice_for(tool, "contents-differ"), "--yes", lab.name)
    assert done.code == 0, done.err
    assert_whole(lab, tool, written)
