"""A data disk that should come at boot and is absent is unknown, even if etcd has run on the files below its mount point."""

from dataclasses import replace

import pytest

from fleetrecover import steps as s
from fleetrecover.cluster.obstacles import can_ignore_absent_mount
from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.result import Verdict
from fleetrecover.endings.conclusion import diagnose_and_verify
from fleetrecover.endings.next import decide_next_steps
from fleetrecover.facts import AbsentDisk, RunDir, RunManifest
from fleetrecover.flows.recovery.observe import reconcile_with_earlier_runs
from fleetrecover.planning.plan import RevisionAction
from fleetrecover.shell.paths import runs_root_for_absent_disk
from fleetrecover.survivor.choice import ProofKind
from tests.fakes.nodes import make_log
from tests.planning.builders import (
    healthy_survey,
    plan_for_survey,
    stopped_survey,
    with_container,
    with_data_dir,
    with_log,
    with_node,
)

DATA = "/var/lib/etcd"
DISK = AbsentDisk(DATA, "/etc/fstab", written=60)
ALL = ("n1", "n2", "n3")


def bypassed(survey, *names, **disk):
    for name in names:
        survey = with_data_dir(
            survey, name, absent=replace(DISK, bypassed=True, **disk), backup_root=runs_root_for_absent_disk(DATA)
        )
    return survey


@pytest.mark.parametrize("names", [ALL, ALL[1:]])
def test_stopped_members_below_an_absent_mount_are_not_started(names):
    found = diagnose(bypassed(stopped_survey(3, 0), *names), RecoverOptions())
    assert (found.verdict, found.cause.code) == (Verdict.UNDETERMINED, "unmounted")
    assert ", ".join(names) in found.cause.message
    assert found.choice.proof is ProofKind.BEST
    for way in (f"mount {DATA}", "remove the mount from /etc/fstab", "recover --survivor n1"):
        assert way in found.cause.advice


def test_a_quorum_with_its_disks_is_started_without_the_host_that_lacks_one():
    survey = with_node(stopped_survey(3, 0), "n2", log=make_log(2, 3, 19))
    plan = plan_for_survey(bypassed(survey, "n3"))
    assert (plan.remedy, plan.hosts_unable_to_join) == (Remedy.START, ("n3",))
    assert "n3" not in {step.node for step in plan.steps}


def test_a_running_cluster_is_degraded_and_is_stopped_before_the_mount():
    found = diagnose(bypassed(healthy_survey(3), *ALL, attached=False), RecoverOptions())
    [finding] = [each for each in found.findings if each.code == "unmounted"]
    assert (found.verdict, found.remedy) == (Verdict.DEGRADED, Remedy.NONE)
    assert "device is missing on n1, n2, n3" in finding.message
    assert "at revision 30, last written at" in finding.message
    assert finding.advice.partition(f"mount {DATA}")[0].count("docker stop") == 3


def test_a_crash_looping_etcd_is_stopped_before_the_mount():
    survey = with_container(bypassed(stopped_survey(3, 0), *ALL), "n2", state="restarting")
    assert diagnose(survey, RecoverOptions()).cause.advice.partition(f"mount {DATA}")[0].count("docker stop") == 1


def test_a_survivor_gives_the_disks_up_and_is_only_the_best_available():
    survey, options = reconcile_with_earlier_runs(bypassed(stopped_survey(3, 0), *ALL), RecoverOptions(survivor="n1"))
    found, plan = diagnose(survey, options), plan_for_survey(survey, options)
    assert (found.choice.proof, plan.revision.action, plan.left_out) == (ProofKind.BEST, RevisionAction.RAISE, {})
    assert {step.paths.backup_root for step in plan.steps if isinstance(step, s.OpenRun)} == {f"{DATA}.fleetrecover"}
    assert [each.advice for each in found.findings if each.code == "disk-given-up"] == [
        f"remove {DATA} from /etc/fstab on n1, n2, n3 before the next boot, and do not mount it"
    ]


def test_the_line_of_a_disk_that_was_given_up_is_left_to_do():
    seen = with_data_dir(healthy_survey(3), "n2", unused_mount=DISK)
    found = diagnose_and_verify(seen, RecoverOptions())
    assert found.exit_code == 10
    assert f"remove {DATA} from /etc/fstab on n2" in decide_next_steps(seen, found.diagnosis).text


def test_the_mount_comes_before_a_choice_of_sides():
    survey = with_log(with_log(stopped_survey(3, 0), "n2", cluster_id=7), "n3", cluster_id=7)
    assert diagnose(survey, RecoverOptions()).cause.code == "two-clusters"
    cause = diagnose(bypassed(survey, "n2", "n3"), RecoverOptions()).cause
    assert cause.code == "unmounted"
    assert cause.advice.index(f"mount {DATA}") < cause.advice.index("--survivor")


@pytest.mark.parametrize(
    ("at_boot", "written", "kind", "is_free"),
    [
        pytest.param(True, 60, None, False, id="etcd-ran-below-it"),
        pytest.param(True, 60, "repair", False, id="a-run-has-only-fenced-the-host"),
        pytest.param(True, None, "reset", True, id="a-run-has-given-it-up"),
        pytest.param(False, 60, None, True, id="noauto"),
        pytest.param(False, 59, None, False, id="noauto-and-etcd-last-ran-on-other-files"),
    ],
)
def test_which_absent_mounts_block_a_host(at_boot, written, kind, is_free):
    survey = with_data_dir(stopped_survey(3, 0), "n1", absent=replace(DISK, at_boot=at_boot, written=written))
    runs = (RunDir("r1", f"{DATA}.fleetrecover/r1", RunManifest("r1", "fake", "n2", "", kind)),) if kind else ()
    node = with_node(survey, "n1", run_dirs=runs).node("n1")
    assert can_ignore_absent_mount(node, replace(node.containers[0], started_at="1970-01-01T00:01:00Z")) is is_free


@pytest.mark.parametrize(("attached", "is_free"), [(True, False), (None, False), (False, True)])
def test_an_empty_directory_below_a_noauto_line_is_unknown_if_the_device_may_be_there(attached, is_free):
    disk = replace(DISK, at_boot=False, written=None, attached=attached)
    node = with_data_dir(stopped_survey(3, 0), "n1", absent=disk).node("n1")
    assert can_ignore_absent_mount(node, node.containers[0]) is is_free


def test_a_mount_over_a_running_etcd_degrades_a_cluster_and_blocks_its_recovery():
    serving = diagnose(with_data_dir(healthy_survey(3), "n1", hiding_mount=DATA), RecoverOptions())
    assert (serving.verdict, serving.remedy) == (Verdict.DEGRADED, Remedy.NONE)
    for options in (RecoverOptions(), RecoverOptions(survivor="n1")):
        down = diagnose(with_data_dir(stopped_survey(3, 2), "n1", hiding_mount=DATA), options)
        assert (down.remedy, down.cause.code) == (Remedy.BLOCKED, "hidden-by-mount")


def test_empty_hosts_with_a_noauto_line_are_reseeded_with_a_warning_that_has_the_mount():
    survey = stopped_survey(3, 2)
    for name in ALL[1:]:
        survey = with_data_dir(survey, name, unused_mount=replace(DISK, at_boot=False, written=None))
    found = diagnose(survey, RecoverOptions())
    assert (found.remedy, plan_for_survey(survey).left_out) == (Remedy.RESET, {})
    assert [f"mount {DATA}" in each.advice for each in found.findings if each.code == "unused-mount"] == [True]


@pytest.mark.parametrize(("name", "proof"), [("n1", ProofKind.COMPLETE), ("n2", ProofKind.BEST)])
def test_a_wal_that_is_behind_below_a_noauto_line_proves_nothing(name, proof):
    survey = with_data_dir(stopped_survey(3, 1), name, unused_mount=replace(DISK, at_boot=False))
    assert diagnose(survey, RecoverOptions()).choice.proof is proof
