"""A closed terminal leaves no member stopped, and no signal leaves a serving member unable to restart."""

import json
import os
import pty
import signal
import subprocess

import pytest

from fleetrecover.lab import systemd
from fleetrecover.lab.system import wait_until
from fleetrecover.shell.units import blocking_drop_in_path
from tests.e2e.builders import STARTS
from tests.e2e.outages import assert_whole
from tests.e2e.snapshots import restored, saved
from tests.e2e.tool import STARTED, query_leader
from tests.harness.shapes import MAKES, manage, unmanage

pytestmark = [pytest.mark.lab, pytest.mark.slow]

PAUSE_AT_RELOAD = """#!/bin/sh
if [ "$1" = daemon-reload ]; then
  : >/run/reloading
  until [ -e /run/go-on ]; do sleep 0.1; done
fi
exec sh /run/systemctl "$@"
"""


def test_a_restore_goes_on_to_its_end_when_the_terminal_closes_at_the_fence(fleet, tmp_path):
    lab, tool = fleet(3)
    written = lab.client().fill("/before/", 50)
    saved(tool, "one")
    ours, theirs = pty.openpty()
    events, events_out = os.pipe()
    words = ["--events", str(events_out), "snapshot", "restore", "one", "--replace-living", "--yes", lab.name]
    argv = ["env", "--default-signal=HUP", "setsid", "--ctty", *tool.argv(*words)]
    process = subprocess.Popen(
        argv, env=tool.environment, stdin=theirs, stdout=theirs, stderr=theirs, pass_fds=[events_out]
    )
    STARTED.append(process)
    os.close(theirs)
    os.close(events_out)
    with os.fdopen(events) as lines:
        assert any(json.loads(line).get("step") == "Fence" for line in lines)
        os.close(ours)
        assert json.loads(list(lines)[-1])["exit_code"] == 0
    assert process.wait() == 0
    assert all(lab.client().verify(written, host.name).is_intact for host in lab.hosts)
    assert tool.run("verify").code == 0


@pytest.mark.skipif(not systemd.PROGRAM.exists(), reason="systemd is not installed on this machine")
def test_a_restore_that_is_killed_while_it_blocks_units_leaves_no_serving_member_blocked(fleet, request):
    """The followers' nodes finish their stop alone. The leader's turn has not come, so its unit can still restart."""
    lab, tool = fleet(3, "3.5.30")
    request.addfinalizer(lambda: unmanage(lab))
    manage(lab, MAKES)
    saved(tool, "one")
    later = lab.client().fill("/later/", 50)
    leader = query_leader(lab)
    followers = [host.name for host in lab.hosts if host.name != leader]
    for name in followers:
        lab.shell(name, "mv /usr/local/bin/systemctl /run/systemctl")
        lab.write(name, "/usr/local/bin/systemctl", PAUSE_AT_RELOAD.encode(), "755")

    def holds(hosts, check):
        return all(lab.exec(name, ["sh", "-c", check]).returncode == 0 for name in hosts)

    running = tool.start("snapshot", "restore", "one", "--replace-living", "--yes", lab.name)
    wait_until(lambda: holds(followers, "test -e /run/reloading"), "the drop-ins", timeout=240)
    running.kill()
    running.communicate()
    for name in followers:
        lab.shell(name, "touch /run/go-on")
    wait_until(lambda: holds(followers, "! systemctl is-active etcd.service"), "the followers' units to stop")
    assert holds([leader], f"test ! -e {blocking_drop_in_path('etcd.service')} && systemctl restart etcd.service")
    wait_until(lambda: holds([leader], "docker exec etcd etcdctl version"), "the leader's new container")

    run = restored(tool, lab, "one", "--replace-living")["run"]
    assert lab.client().count("/later/") == 0
    undone = tool.run("undo", run, "--keep-revision", "--yes", lab.name, "--json")
    assert undone.code == 0, undone.err
    lab.wait_healthy()
    assert lab.client().verify(later, leader).is_intact
    assert holds([leader, *followers], f"test ! -e {blocking_drop_in_path('etcd.service')}")


def send_signal_at(tool, number, step, *words):
    """Send the signal when the command begins its first step of that kind, and return its exit code."""
    events, events_out = os.pipe()
    argv = ["env", "--default-signal", *tool.argv("--events", str(events_out), *words)]
    process = subprocess.Popen(argv, env=tool.environment, stdin=subprocess.DEVNULL, pass_fds=[events_out])
    STARTED.append(process)
    os.close(events_out)
    with os.fdopen(events) as lines:
        assert any(json.loads(line).get("step") == step for line in lines)
        process.send_signal(number)
        lines.read()
    return process.wait()


def assert_units_supervise(lab, hosts):
    lab.wait_healthy(hosts)
    for name in hosts:
        lab.shell(name, f"test ! -e {blocking_drop_in_path('etcd.service')} && systemctl is-active etcd.service")


@pytest.mark.timeout(1800)
@pytest.mark.skipif(not systemd.PROGRAM.exists(), reason="systemd is not installed on this machine")
def test_a_signal_at_the_start_of_etcd_unblocks_the_units_in_a_restore_and_in_its_undo(fleet, request):
    lab, tool = fleet(3, "3.5.30")
    request.addfinalizer(lambda: unmanage(lab))
    manage(lab, MAKES)
    hosts = [host.name for host in lab.hosts]
    saved(tool, "one")
    later = lab.client().fill("/later/", 50)
    restore = ("snapshot", "restore", "one", "--replace-living", "--yes", lab.name)
    assert send_signal_at(tool, signal.SIGTERM, "StartOriginal", *restore) == 143
    assert_units_supervise(lab, hosts)
    run = restored(tool, lab, "one", "--replace-living")["run"]
    assert lab.client().count("/later/") == 0

    undo = ("undo", run, "--keep-revision", "--yes", lab.name)
    assert send_signal_at(tool, signal.SIGINT, "ReleaseUnit", *undo) == 130
    resumed = tool.run(*undo)
    assert resumed.code == 0, resumed.err
    assert_units_supervise(lab, hosts)
    assert all(lab.client().verify(later, name).is_intact for name in hosts)


@pytest.mark.timeout(1800)
@pytest.mark.skipif(not systemd.PROGRAM.exists(), reason="systemd is not installed on this machine")
def test_ctrl_c_at_the_first_join_of_a_reset_unblocks_only_the_members_that_serve(fleet, request):
    lab, tool = fleet(3, "3.5.30")
    request.addfinalizer(lambda: unmanage(lab))
    manage(lab, MAKES)
    written, survivor = lab.client().fill("/before/", 50), query_leader(lab)
    first, last = (host.name for host in lab.hosts if host.name != survivor)
    for name in (first, last):
        lab.wipe(name)
    assert send_signal_at(tool, signal.SIGINT, "Join", "recover", "--method", "reset", "--yes", lab.name) == 130
    assert_units_supervise(lab, [survivor, first])
    assert lab.exec(last, ["test", "-e", blocking_drop_in_path("etcd.service")]).returncode == 0
    assert tool.recover(lab.name).document["outcome"] == "recovered"
    assert_units_supervise(lab, [survivor, first, last])
    assert_whole(lab, tool, written)


@pytest.mark.timeout(1800)
@pytest.mark.skipif(not systemd.PROGRAM.exists(), reason="systemd is not installed on this machine")
@pytest.mark.parametrize("unit", [MAKES, STARTS], ids=["makes", "starts"])
def test_a_repair_is_resumed_after_ctrl_c_has_given_a_voters_temporary_container_to_its_unit(fleet, request, unit):
    """On this version a member joins as a voter, and gets its own container back only in a later stage."""
    lab, tool = fleet(3, "3.5.16")
    request.addfinalizer(lambda: unmanage(lab))
    manage(lab, unit)
    written, hosts = lab.client().fill("/before/", 50), [host.name for host in lab.hosts]
    lab.wipe("etcd3")
    lab.wait_healthy(hosts[:2])
    assert send_signal_at(tool, signal.SIGINT, "Join", "recover", "--yes", lab.name) == 130
    assert_units_supervise(lab, hosts)
    resumed = tool.recover(lab.name)
    assert resumed.document["outcome"] == "recovered" and "✗" not in resumed.err, resumed.err
    assert_units_supervise(lab, hosts)
    assert_whole(lab, tool, written)
