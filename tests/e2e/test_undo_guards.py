"""An undo that is cancelled or refused leaves a serving cluster with its writes, and `clean` then reports no false loss."""

import re
import shlex

import pytest

from fleetrecover.lab import systemd
from fleetrecover.shell.paths import RunPaths
from fleetrecover.shell.units import block_unit_start
from tests.e2e.advice import quoted
from tests.e2e.conditions import etcd_exits
from tests.e2e.faults import killed
from tests.e2e.outages import miss_a_write
from tests.e2e.snapshots import content, destroy, restored, saved
from tests.harness.faulty import Point
from tests.harness.shapes import MAKES, manage, unmanage

pytestmark = [pytest.mark.lab, pytest.mark.slow]
MARKS = "etcd.fleetrecover/*/undoing"


def restore_older_snapshot(lab, tool, fault=lambda: None):
    """Return the writes that the cluster had before."""
    written = lab.client().fill("/old/", 20)
    saved(tool, "nightly")
    written |= lab.client().fill("/new/", 20)
    fault()
    restored(tool, lab, "nightly", "--replace-living")
    return written


def type_offered(lab, tool, refusal, word):
    assert refusal.code == 20, refusal.err
    [line] = [each for each in quoted(refusal.err) if word in each]
    ran = tool.run(*shlex.split(line)[1:], "--yes", lab.name)
    assert ran.code == 0, ran.err
    return ran


def undo_marks(lab):
    return [path for host in lab.hosts for path in host.path("/var/lib").glob(MARKS)]


def test_recover_starts_the_api_server_that_an_idle_undo_has_stopped_and_repairs_a_member(fleet):
    lab, tool = fleet(3, "3.5.16")
    run = "docker run -d --init --pull=never --name=kube-apiserver --network=none --entrypoint=/bin/sleep"
    lab.shell("etcd1", f"{run} rancher/rke-tools:lab 9999")
    try:
        restore_older_snapshot(lab, tool)
        # As Ctrl-C leaves it, with the empty mark of 0.11.0. A real interruption races with the other hosts' fences.
        lab.shell("etcd1", "docker stop -t 0 kube-apiserver")
        for host in lab.hosts:
            lab.shell(host.name, "cd /var/lib/etcd.fleetrecover/r* && : >undoing")
        written = lab.client().fill("/since/", 20)
        destroy(lab, "etcd3")
        lab.wait_healthy(["etcd1", "etcd2"])
        assert tool.recover(lab.name).document["outcome"] == "recovered"
        assert lab.client().verify(written, "etcd3").is_intact and not undo_marks(lab)
        assert lab.shell("etcd1", "docker inspect -f '{{.State.Running}}' kube-apiserver").strip() == "true"
    finally:
        lab.shell("etcd1", "docker rm -f kube-apiserver")


@pytest.mark.skipif(not systemd.PROGRAM.exists(), reason="systemd is not installed on this machine")
def test_recover_unblocks_the_unit_that_an_idle_undo_has_blocked_and_restarts_nothing(fleet):
    lab, tool = fleet(1, "3.5.16")
    try:
        manage(lab, MAKES)
        restore_older_snapshot(lab, tool)
        # As 0.11.0 leaves a leader that waits for its turn. On a single host it sends the block and the stop together.
        [run_dir] = lab.host("etcd1").path("/var/lib/etcd.fleetrecover").glob("r2*")
        (run_dir / "undoing").touch()
        block = block_unit_start(RunPaths("/var/lib/etcd.fleetrecover", run_dir.name), "etcd.service")
        lab.shell("etcd1", block.command.script)
        written, process = lab.client().fill("/since/", 20), lab.shell("etcd1", "docker inspect -f {{.State.Pid}} etcd")
        diagnosed = tool.run("diagnose")
        assert "will cancel the interrupted undo" in " ".join(diagnosed.out.split()), diagnosed.out
        cancelled = tool.run("recover", "--yes", lab.name)
        print(diagnosed.out, cancelled.err, cancelled.out)
        assert cancelled.code == 0 and not undo_marks(lab), cancelled.err
        assert lab.shell("etcd1", "docker inspect -f {{.State.Pid}} etcd") == process
        lab.shell("etcd1", "systemctl restart etcd.service")
        lab.wait_healthy()
        assert lab.client().verify(written, "etcd1").is_intact
    finally:
        unmanage(lab)


@pytest.mark.parametrize("runtime", ["systemd", "static-pod"])
@pytest.mark.parametrize("code", ["undo-idle", "undo-open"])
def test_only_the_stop_of_a_service_or_pod_makes_an_undo_binding(fleet, runtime, code):
    lab, tool = fleet(1, "3.5.16", runtime=runtime)
    restore_older_snapshot(lab, tool)
    if code == "undo-idle":  # on a single host, the marker and the fence are sent together
        lab.shell("etcd1", "cd /var/lib/etcd.fleetrecover/r2*/ && echo raise >undoing")
    else:
        killed(lab, Point("Fence", "etcd1", "fence"), "undo", "--last")
    codes = {each["code"] for each in tool.run("diagnose", "--json").document["findings"]}
    assert codes & {"undo-idle", "undo-open"} == {code}
    ran = tool.run(*(("recover",) if code == "undo-idle" else ("undo", "--last")), "--yes", lab.name)
    assert ran.code == 0, ran.err


def test_a_refused_undo_offers_the_backup_of_the_majority_and_its_restore_raises_the_revision(fleet):
    lab, tool = fleet(3, "3.5.16")
    before = {}

    def let_first_member_differ():
        miss_a_write(lab, "etcd1")
        before.update(content(lab, "etcd2"))

    restore_older_snapshot(lab, tool, let_first_member_differ)
    seen = lab.client().revision()
    refusal = tool.run("undo", "--last", "--yes", lab.name)
    print(refusal.err)
    assert "--keep-revision" in refusal.err and not undo_marks(lab)
    type_offered(lab, tool, refusal, "snapshot restore")
    assert lab.client().revision() > seen
    assert [content(lab, host.name) for host in lab.hosts] == [before] * 3


def test_the_undo_of_a_restore_names_a_user_that_was_added_since(fleet):
    lab, tool = fleet(1, "3.5.16")
    restore_older_snapshot(lab, tool)
    assert "Data loss: none" in " ".join(tool.run("undo", "--last", "--dry-run").out.split())
    lab.shell("etcd1", "docker exec etcd etcdctl user add reader --no-password")
    assert "users and roles) are lost" in " ".join(tool.run("undo", "--last", "--dry-run").out.split())


def test_clean_needs_no_option_for_an_undone_restore_after_members_were_replaced(fleet):
    lab, tool = fleet(3, "3.5.16")
    restore_older_snapshot(lab, tool)
    assert tool.run("undo", "--last", "--yes", lab.name).code == 0
    destroy(lab, "etcd3")
    lab.wait_healthy(["etcd1", "etcd2"])
    assert tool.recover(lab.name).document["outcome"] == "recovered"
    cleaned = tool.run("clean", "--finished", "--yes", lab.name)
    assert cleaned.code == 0 and "is part of the undo" in " ".join(cleaned.err.split()), cleaned.err


def test_clean_takes_no_undone_bump_for_writes(fleet):
    """The backups of the undone run cannot be compared with the cluster, so their loss is unknown and has no number."""
    lab, tool = fleet(3, "3.5.16")
    lab.client().fill("/old/", 20)
    lab.shell("etcd1", "sleep 1; docker kill etcd")
    destroy(lab, "etcd2", "etcd3")
    with etcd_exits(lab, "etcd2", "etcd3"):
        assert tool.run("recover", "--method", "reseed", "--yes", lab.name).code == 10
    assert tool.run("undo", "--last", "--yes", lab.name).code == 0
    assert tool.recover(lab.name, "--keep-revision").document["outcome"] == "recovered"
    refused = tool.run("clean", "--finished", "--yes", lab.name)
    assert refused.code == 20 and re.findall(r"--accept-loss (\S+)", refused.err) == ["unknown"], refused.err
    cleaned = tool.run("clean", "--finished", "--accept-loss", "unknown", "--yes", lab.name)
    assert cleaned.code == 0, cleaned.err
