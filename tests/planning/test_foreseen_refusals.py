"""What a script would refuse after the fence is an obstacle of its host before the question."""

from dataclasses import replace

import pytest

from fleetrecover import steps as s
from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.errors import Refused
from fleetrecover.facts import DataUser, Problem
from fleetrecover.planning.guards import foreseen_refusal_finding
from fleetrecover.planning.recovery.planner import make_plan
from fleetrecover.planning.undo.planner import make_undo_plan
from fleetrecover.shell.data_users import GUARD_FAILS
from fleetrecover.shell.paths import RunPaths
from tests.fakes.recovery import RUN, finish
from tests.fakes.undo import UndoFleet
from tests.planning.builders import (
    healthy_survey,
    plan_restore,
    recorded_run,
    stopped_survey,
    with_data_dir,
    with_node,
)

SIDECAR = DataUser(id="ab12", name="backup", path="/data", is_container=True, is_etcd=False)
SECOND_ETCD = replace(SIDECAR, name="rescue", is_etcd=True)
FAILED_GUARD = (Problem(GUARD_FAILS, "exit code 1: unknown container state"),)


def plan(survey, **options):
    wish = RecoverOptions(**options)
    return make_plan(survey, diagnose(survey, wish), wish, run="r1", started="2026-01-01T00:00:00Z")


def test_a_user_of_the_only_data_blocks_the_recovery_and_gets_its_stop_line():
    survey = with_node(stopped_survey(3, wiped=2), "n1", data_users=(SIDECAR,))
    cause = diagnose(survey, RecoverOptions()).cause
    assert "n1: container backup uses etcd's data through its mount /data" in cause.message
    assert "docker stop -t 30 backup" in cause.advice


@pytest.mark.parametrize("is_etcd", [False, True])
def test_only_a_process_that_is_an_etcd_may_be_killed(is_etcd):
    process = DataUser(id="77", name="etcd" if is_etcd else "tar", path="/data", is_container=False, is_etcd=is_etcd)
    advice = diagnose(with_node(stopped_survey(3, wiped=2), "n1", data_users=(process,)), RecoverOptions()).cause.advice
    assert "kill 77" in advice
    assert ("kill -9 77" in advice) == is_etcd


def test_a_user_of_an_empty_directory_is_no_obstacle():
    survey = with_node(stopped_survey(3, wiped=2), "n3", data_users=(SIDECAR,))
    assert plan(survey).steps == plan(stopped_survey(3, wiped=2)).steps


def test_a_start_moves_no_data_and_is_stopped_only_by_a_second_etcd():
    stopped = stopped_survey(3, wiped=1)
    assert plan(with_node(stopped, "n1", data_users=(SIDECAR,))).remedy is Remedy.START
    with pytest.raises(Refused, match="container rescue"):
        plan(with_node(stopped, "n1", data_users=(SECOND_ETCD,)))


def test_another_host_whose_data_is_in_use_is_left_out_and_its_data_is_not_moved():
    made = plan(with_node(stopped_survey(3, wiped=0), "n2", data_users=(SIDECAR,)), survivor="n1")
    on_host = [step for step in made.steps if step.node == "n2"]
    assert any(isinstance(step, s.Fence) for step in on_host)
    assert not any(isinstance(step, s.BackUpData | s.InstallSeed | s.Join) for step in on_host)
    assert "container backup" in str(made.left_out)


def test_a_failing_guard_stops_its_survivor_and_leaves_another_host_out_but_does_not_stop_a_start():
    cause = diagnose(with_node(stopped_survey(3, wiped=2), "n1", unknown=FAILED_GUARD), RecoverOptions()).cause
    assert "cannot be moved: exit code 1: unknown container state" in cause.message
    with pytest.raises(Refused, match="unknown container state"):
        plan(with_node(stopped_survey(3, wiped=2), "n1", unknown=FAILED_GUARD))
    seen = with_node(stopped_survey(3, wiped=0), "n2", unknown=FAILED_GUARD)
    assert list(plan(seen, survivor="n1").left_out) == list(plan_restore(seen, replace_living=True).left_out) == ["n2"]
    startable = stopped_survey(3, wiped=1)
    assert plan(startable).remedy is Remedy.START
    assert plan(with_node(startable, "n2", unknown=FAILED_GUARD)).steps == plan(startable).steps


@pytest.mark.parametrize(
    ("change", "message"),
    [
        (lambda seen: with_node(seen, "n2", data_users=(SIDECAR,)), "container backup"),
        (lambda seen: with_node(seen, "n2", unknown=FAILED_GUARD), "unknown container state"),
        (lambda seen: with_node(seen, "n2", taken_name="etcd"), "has the name that the member needs"),
        (lambda seen: with_data_dir(seen, "n2", inner=("member is a mount point",)), "member is a mount point"),
        (
            lambda seen: with_data_dir(seen, "n2", foreign_wal_root="/w.fleetrecover", who="root (uid 0)"),
            "/w.fleetrecover is a symbolic link or belongs to another user",
        ),
    ],
    ids=["user", "guard", "name", "mount", "WAL backup"],
)
def test_a_restore_leaves_a_serving_cluster_alone_if_a_step_would_refuse(change, message):
    survey = healthy_survey()
    assert plan_restore(survey, replace_living=True).stages
    with pytest.raises(Refused, match=f"{message}.*nothing was changed"):
        plan_restore(change(survey), replace_living=True)


@pytest.mark.parametrize(
    ("free_there", "free_here", "short"),
    [(101, 101, None), (100, 101, "/work/r1/original"), (101, 100, "/var/lib/etcd")],
)
def test_an_undo_from_a_work_directory_needs_space_on_both_filesystems(free_there, free_here, short):
    """100 MiB are in place, and the original has 200 MiB."""
    run_dir = replace(
        recorded_run("r1", finished=True, original=True),
        elsewhere="/work/r1/original",
        elsewhere_free=free_there << 20,
        elsewhere_original=200 << 20,
    )
    survey = with_data_dir(
        with_node(healthy_survey(), "n1", run_dirs=(run_dir,)), "n1", size=100 << 20, free=free_here << 20
    )
    found = foreseen_refusal_finding(survey, [s.PutDataBack("n1", RunPaths("/b", "r1"), "/var/lib/etcd")])
    assert found is None if short is None else f"to {short}, where only" in found.message


def test_an_undo_refuses_before_it_stops_the_cluster_if_the_data_is_in_use():
    fleet = UndoFleet.broken(3, wiped=2)
    finish(fleet, RecoverOptions())
    assert make_undo_plan(fleet.survey(), RUN).stages
    with pytest.raises(Refused, match=r"container backup.*nothing was changed"):
        make_undo_plan(with_node(fleet.survey(), "n1", data_users=(SIDECAR,)), RUN)


def test_a_changed_kubelet_keeps_only_its_own_member_from_being_stopped():
    change = "/var/lib/kubelet/config.yaml has changed since its start"
    survey = with_node(healthy_survey(), "n2", kubelet_change=change)
    with pytest.raises(Refused, match=f"n2: .*{change}; nothing was changed") as refusal:
        plan_restore(survey, replace_living=True)
    assert "systemctl restart kubelet" in refusal.value.hint and "may fail" in refusal.value.hint
    fences = [step for step in plan_restore(healthy_survey(), replace_living=True).steps if isinstance(step, s.Fence)]
    assert [step.node for step in fences if foreseen_refusal_finding(survey, [step])] == ["n2"]
