"""Ctrl-C in each command that changes a serving cluster, and then what the screen offers, while clients write.

`tests/worlds/test_backing_out.py` tries every stage on mock hosts. This is a sample on real ones.
"""

import json
import shlex
import signal
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

import pytest

from fleetrecover.lab import systemd
from fleetrecover.lab.system import wait_until
from tests.e2e.advice import quoted
from tests.e2e.conditions import etcd_exits
from tests.e2e.outages import miss_a_write
from tests.e2e.proxy import proxied
from tests.e2e.snapshots import content, destroy, restored, saved
from tests.e2e.tool import inventory
from tests.e2e.work import Work
from tests.harness.shapes import MAKES, manage, unmanage

pytestmark = [pytest.mark.lab, pytest.mark.slow]
RESTORE = ("snapshot", "restore", "nightly", "--replace-living")
STARTED = "docker inspect -f '{{.State.StartedAt}} {{.State.Status}} {{.HostConfig.RestartPolicy.Name}}' etcd"


@pytest.fixture
def busy(fleet, tmp_path):
    """A cluster with a snapshot and clients. etcd3 answers the workstation later than the others."""
    lab, tool = fleet(3, "3.5.16")
    work = Work(lab)
    work.acknowledged |= lab.client().fill("/work/old/", 50)
    saved(tool, "nightly")
    with work, proxied((lab.host("etcd3").address, 22), delay=0.1) as [late]:
        work.wait_for_writes()
        yield lab, replace(tool, inventory=inventory(lab, tmp_path, {}, {"etcd3": late})), work


def interrupt(lab, tool, words, at):
    """Press Ctrl-C once the event log has a step or a note that contains `at`. Return what the command printed."""
    log = tool.state.with_name("events")
    log.write_text("")
    process = tool.start(*words, "--yes", lab.name, "--log", str(log))

    def has_come():
        events = [json.loads(line) for line in log.read_text().splitlines(keepends=True) if line.endswith("\n")]
        return process.poll() is not None or any(at in each.get("step", each.get("text", "")) for each in events)

    wait_until(has_come, at, 300, 0.02)
    process.send_signal(signal.SIGINT)
    __, said = process.communicate(timeout=300)
    assert process.returncode == 130, said
    return said


def type_offered(lab, tool, said, command):
    """Type the command that the interruption has offered."""
    [line] = [
        each for each in quoted(said.rpartition("fleetrecover: ")[2]) if each.startswith(f"fleetrecover {command}")
    ]
    ran = tool.run(*shlex.split(line)[1:], "--yes", lab.name)
    assert ran.code == 0, ran.err
    return ran


def instances(lab):
    return [lab.shell(host.name, STARTED) for host in lab.hosts]


def snapshot_copies(lab):
    return [path for host in lab.hosts for path in host.path("/var/lib/etcd.fleetrecover").glob("r*/snapshot.db")]


def test_the_undo_of_a_restore_that_stopped_no_member_stops_none(busy):
    lab, tool, work = busy
    before = instances(lab)
    said = interrupt(lab, tool, RESTORE, "TrialBoot")
    undone = type_offered(lab, tool, said, "undo")
    assert "No member was stopped" in undone.out and undone.out.endswith("The cluster is available.\n")
    assert instances(lab) == before
    assert snapshot_copies(lab), "the run's copy may be the last one"
    work.assert_healthy(tool)


@pytest.mark.parametrize("step", ["Fence", "KeepData"])
def test_the_undo_of_a_restore_that_has_stopped_members_loses_no_write(busy, step):
    lab, tool, work = busy
    said = interrupt(lab, tool, RESTORE, step)
    assert type_offered(lab, tool, said, "undo").out.endswith("The cluster is available.\n")
    work.assert_healthy(tool)


def test_another_snapshot_is_restored_after_a_restore_that_stopped_no_member(busy):
    lab, tool, work = busy
    interrupt(lab, tool, RESTORE, "TrialBoot")
    with work.losing_writes():
        saved(tool, "later")
        assert restored(tool, lab, "later", "--replace-living")["outcome"] == "restored"
    work.assert_healthy(tool)
    assert not [
        name for host in lab.hosts for name in lab.shell(host.name, "docker ps -a").split() if "quarantine" in name
    ]


@pytest.mark.parametrize("step", ["PutDataBack", "AdoptSeed"])
def test_an_interrupted_undo_is_finished_by_the_command_that_every_screen_offers(busy, step):
    """The watcher, which has seen the restored cluster's revisions, must go on seeing writes."""
    lab, tool, work = busy
    old = dict(work.acknowledged)
    with work.losing_writes():
        restored(tool, lab, "nightly", "--replace-living")
        said = interrupt(lab, tool, ("undo", "--last"), step)
        [offered] = [each for each in quoted(said) if each.startswith("fleetrecover undo r")]
        for words in (("diagnose",), ("verify",), ("recover", "--yes", lab.name), (*RESTORE, "--yes", lab.name)):
            ran = tool.run(*words)
            assert ran.code != 0 and offered in " ".join((ran.out + ran.err).split()), ran
        assert type_offered(lab, tool, said, "undo").out.endswith("The cluster is available.\n")
    assert lab.client().verify(old, "etcd1").is_intact
    work.assert_healthy(tool)
    assert tool.run("undo", "--last", "--yes", lab.name, "--json").document["outcome"] == "nothing"


@pytest.mark.parametrize(("words", "step"), [(("recover",), "AddMember"), (("step", "fence"), "Fence")])
def test_an_interrupted_repair_offers_no_undo_and_is_finished_by_recover(busy, words, step):
    lab, tool, work = busy
    lab.shell("etcd2", "docker stop -t 2 etcd && rm -r /var/lib/etcd/member")
    said = interrupt(lab, tool, words, step)
    assert "undo" not in said.rpartition("fleetrecover: ")[2]
    work.wait_for_writes()
    type_offered(lab, tool, said, "recover")
    work.assert_healthy(tool)


def test_an_interrupted_undelete_is_finished_by_the_same_command(busy):
    lab, tool, work = busy
    work.postpone_compaction()
    client = lab.client()
    keys = {f"/app/{number}": str(number % 10) * 600_000 for number in range(16)}  # a transaction for each
    revision = max(client.put(key, value) for key, value in keys.items())
    client.delete("/app/")
    words, before = ("undelete", "--prefix", "/app/", "--at", str(revision)), instances(lab)
    process = tool.start(*words, "--yes", lab.name)
    wait_until(lambda: client.count("/app/") or process.poll() is not None, "the first keys", 300, 0.02)
    process.send_signal(signal.SIGINT)
    __, said = process.communicate(timeout=300)
    assert process.returncode == 130 and "run the same command again" in " ".join(said.split()), said
    again = tool.run(*words, "--yes", lab.name)
    assert again.code == 0, again.err
    assert client.verify(keys, "etcd1").is_intact and instances(lab) == before
    work.assert_healthy(tool)


# --- from a broken cluster ---


def verdict(tool):
    """Return the exit codes and the findings, without the notes about a run's files."""
    ran = tool.run("diagnose", "--json")
    codes = {each["code"] for each in ran.document["findings"]} - {"restore-idle", "kept-data"}
    return ran.code, tool.run("verify").code, codes


def undo_and_plan_the_next_restore(lab, tool, *options):
    undone = tool.run("undo", "--last", *options, "--yes", lab.name)
    assert undone.code == 0, undone.err
    assert not {"run-open", "restore-open", "undo-open"} & verdict(tool)[2]
    planned = tool.run(*RESTORE, "--dry-run")
    assert planned.code == 0, planned.err
    return undone


def test_members_that_differ_each_get_their_own_content_back(fleet):
    lab, tool = fleet(3, "3.5.16")
    lab.client().fill("/old/", 20)
    saved(tool, "nightly")
    miss_a_write(lab, "etcd3")
    before = [content(lab, host.name) for host in lab.hosts]
    assert before[0] != before[2]
    restored(tool, lab, "nightly", "--replace-living")
    assert "restart the kubelet" in " ".join(undo_and_plan_the_next_restore(lab, tool, "--keep-revision").out.split())
    lab.wait_healthy()
    assert [content(lab, host.name) for host in lab.hosts] == before


def test_an_undo_does_not_need_a_member_that_could_not_start_before(fleet):
    lab, tool = fleet(3, "3.5.16")
    written = lab.client().fill("/old/", 20)
    saved(tool, "nightly")
    written |= lab.client().fill("/new/", 20)
    lab.shell("etcd3", "docker stop etcd")
    with etcd_exits(lab, "etcd3"):
        lab.wait_healthy(["etcd1", "etcd2"])
        assert tool.run(*RESTORE, "--yes", lab.name).code == 10
        undo_and_plan_the_next_restore(lab, tool, "--keep-revision")
    assert lab.client().verify(written, "etcd1").is_intact


def test_an_empty_cluster_stays_degraded_after_a_restore_that_is_given_up_or_undone(fleet):
    lab, tool = fleet(3, "3.5.16")
    lab.client().fill("/old/", 50)
    saved(tool, "nightly")
    destroy(lab)
    with ThreadPoolExecutor() as pool:  # a member that starts late finds itself bootstrapped already
        list(pool.map(lambda host: lab.shell(host.name, "docker start etcd"), lab.hosts))
    lab.wait_healthy()
    before = verdict(tool)
    assert before[:2] == (10, 10)
    said = interrupt(lab, tool, RESTORE, "TrialBoot")
    assert verdict(tool) == before
    type_offered(lab, tool, said, "undo")
    assert snapshot_copies(lab)
    restored(tool, lab, "nightly", "--replace-living")
    undo_and_plan_the_next_restore(lab, tool, "--keep-revision")
    assert verdict(tool)[:2] == before[:2]


@pytest.mark.skipif(not systemd.PROGRAM.exists(), reason="systemd is not installed on this machine")
def test_a_restore_that_is_given_up_lets_units_restart_and_is_resumed_with_their_new_containers(fleet):
    lab, tool = fleet(3, "3.5.16")
    try:
        manage(lab, MAKES)
        written = lab.client().fill("/old/", 20)
        saved(tool, "nightly")
        written |= lab.client().fill("/new/", 20)
        before = verdict(tool)
        interrupt(lab, tool, RESTORE, "TrialBoot")
        assert verdict(tool) == before
        lab.shell("etcd2", "systemctl restart etcd.service")
        lab.wait_healthy()
        restored(tool, lab, "nightly", "--replace-living")
        undo_and_plan_the_next_restore(lab, tool, "--keep-revision")
        for host in lab.hosts:
            assert lab.client().verify(written, host.name).is_intact
            assert lab.shell(host.name, "systemctl is-active etcd.service").strip() == "active"
    finally:
        unmanage(lab)


def test_undelete_names_the_backup_with_a_revision_that_an_undo_has_compacted(fleet):
    lab, tool = fleet(1, "3.5.16")
    client = lab.client()
    client.fill("/old/", 5)
    saved(tool, "nightly")
    restored(tool, lab, "nightly", "--replace-living")  # no WAL reaches back to the snapshot any more
    keys = {f"/shop/{number}": "in stock" for number in range(5)}
    revision = max(client.put(key, value) for key, value in keys.items())
    client.delete("/shop/")
    restored(tool, lab, "nightly", "--replace-living")
    undone = tool.run("undo", "--last", "--yes", lab.name)
    assert undone.code == 0 and "compacts etcd's history" in " ".join(undone.err.split()), undone.err
    refused = tool.run("undelete", "--prefix", "/shop/", "--at", str(revision), "--yes", lab.name)
    assert refused.code == 20, refused.err
    type_offered(lab, tool, refused.err, "undelete")
    assert client.verify(keys, "etcd1").is_intact
