"""The guards of an undo that no scenario reaches by itself: its second survey, several runs, and the wait for a leader."""

from contextlib import nullcontext
from dataclasses import replace
from types import SimpleNamespace

import pytest

from fleetrecover import limits
from fleetrecover.errors import CheckFailed, Refused
from fleetrecover.facts import ROLE_LABEL, RUN_LABEL, Role, RunDir
from fleetrecover.flows.undo import flow
from fleetrecover.planning.undo import planner
from fleetrecover.planning.undo.planner import UndoPlan
from fleetrecover.steps import MarkUndone, build_stage
from tests.fakes.surveys import container, node, status, survey


def plan_on(*hosts, run="r1", **more):
    stage = build_stage("undone", "", [[MarkUndone(host, None, "/d")] for host in hosts])
    return replace(UndoPlan(run, "prod", "etcd1", (stage,), True, 0, {}, ()), **more)


@pytest.mark.parametrize(
    "fresh",
    [
        plan_on("etcd1"),
        plan_on("etcd1", "etcd2", held_back={("etcd2", "etcd"): "empty"}),
        plan_on("etcd1", "etcd2", written_since=None),
        plan_on("etcd1", "etcd2", written_since=flow.SLACK + 1),
        plan_on("etcd1", "etcd2", changes_members=False),
        plan_on("etcd1", "etcd2", raises_revision=True),
    ],
)
def test_an_undo_that_would_now_do_or_lose_more_is_not_the_confirmed_one(fresh):
    agreed = plan_on("etcd1", "etcd2")
    assert flow._is_same_undo_plan(agreed, replace(agreed, written_since=flow.SLACK))
    assert not flow._is_same_undo_plan(agreed, fresh)


@pytest.mark.parametrize(
    ("before", "last", "lowers"),
    [
        ({}, {}, False),
        ({"lowers_revision": True}, {}, True),
        ({}, {"lowers_revision": True}, True),
        ({"lowers_revision": True}, {"raises_revision": True}, False),
    ],
)
def test_two_undos_lower_the_revision_if_either_does_unless_the_last_raises_it(before, last, lowers):
    stays = {("etcd3", "etcd"): "empty"}
    chained = planner._chain_undo_plans(plan_on("etcd3", run="r2", held_back=stays, **before), plan_on("etcd1", **last))
    assert (chained.lowers_revision, chained.held_back) == (lowers, {} if "raises_revision" in last else stays)
    assert any("compacts etcd's history" in note for note in chained.notes) is ("raises_revision" in last)


@pytest.mark.parametrize(("before", "last"), [(True, False), (False, True), (False, False)])
def test_two_undos_change_members_if_either_does(before, last):
    plans = plan_on("etcd1", changes_members=before), plan_on("etcd1", changes_members=last)
    assert planner._chain_undo_plans(*plans).changes_members is (before or last)


def await_leader(monkeypatch, *, running, was_available, elected_at=float("inf")):
    """Return whether the undo reports an available cluster, and for how many seconds it waited."""
    time = SimpleNamespace(now=0.0)

    def take_survey(*_, **__):
        time.now += limits.POLL  # a survey takes time too
        states = ["running"] * running + ["exited"] * (3 - running)
        healthy = time.now >= elected_at
        return survey(
            *(
                node(n, containers=(container(state),), status=status(n, healthy=healthy))
                for n, state in enumerate(states, 1)
            )
        )

    def sleep(seconds):
        time.now += seconds

    monkeypatch.setattr(flow, "take_survey", take_survey)
    monkeypatch.setattr(flow, "await_and_check_kubernetes", lambda *_: None)
    env = flow.UndoEnvironment(None, None, None, None, sleep=sleep, clock=lambda: time.now)
    report = flow._await_cluster(
        env,
        plan_on("etcd1", was_available=was_available),
        flow.UndoReport("r1", "undone", ()),
        flow.RunHandle(None, "t"),
    )
    return report.is_available, time.now


def test_an_undo_does_not_wait_for_a_leader_that_too_few_members_cannot_elect(monkeypatch):
    assert await_leader(monkeypatch, running=1, was_available=False) == (False, limits.POLL)


def test_an_undo_waits_for_an_election_but_not_for_ever(monkeypatch):
    is_available, waited = await_leader(monkeypatch, running=2, was_available=False)
    assert is_available is False and limits.UNDO_ELECTION < waited <= limits.UNDO_ELECTION + 2 * limits.POLL
    assert await_leader(monkeypatch, running=2, was_available=False, elected_at=2 * limits.POLL) == (
        True,
        3 * limits.POLL,
    )


def test_a_cluster_that_was_available_gets_longer_and_must_come_back(monkeypatch):
    assert await_leader(monkeypatch, running=1, was_available=True, elected_at=limits.HEALTHY - 3 * limits.POLL)[0]
    with pytest.raises(CheckFailed, match="has no quorum"):
        await_leader(monkeypatch, running=3, was_available=True)


def test_later_runs_are_undone_latest_first_unless_they_are_undone_already(monkeypatch):
    run_dirs = tuple(RunDir(run, f"/k/{run}", None, undone=run == "r3") for run in ("r1", "r2", "r3", "r4"))
    monkeypatch.setattr(flow, "list_continuation_runs", lambda *_: ["r2", "r3", "r4"])
    assert flow._list_later_runs(survey(node(1, run_dirs=run_dirs)), "r1") == ["r4", "r2"]


@pytest.mark.parametrize(
    ("only", "changes_members", "fails"),
    [(None, True, True), (["etcd1"], True, True), (["etcd2"], True, False), (None, False, False)],
)
def test_an_undo_checks_the_members_that_it_has_changed(monkeypatch, only, changes_members, fails):
    left = container(id="made", name="made", labels={RUN_LABEL: "r1", ROLE_LABEL: Role.MEMBER.value})
    seen = survey(node(1, containers=(left,), run_dirs=(RunDir("r1", "/k/r1", None),)), node(2))
    monkeypatch.setattr(flow, "take_survey", lambda *_, **__: seen)
    plan, env = plan_on("etcd1", changes_members=changes_members), flow.UndoEnvironment(None, None, None, None)
    with pytest.raises(CheckFailed, match="still exists") if fails else nullcontext():
        assert flow._verify_undo_and_report(env, plan, SimpleNamespace(outcomes=()), {}, only=only).outcome == "undone"


def test_a_raise_agrees_to_no_question():
    with pytest.raises(Refused, match="replaces no member"):
        flow._refuse_prompt("etcd1")
