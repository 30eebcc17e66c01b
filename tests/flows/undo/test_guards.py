"""The guards of an undo that no scenario reaches by itself: its second survey, several runs, and the wait for a leader."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from fleetrecover import limits
from fleetrecover.errors import CheckFailed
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
    env = flow.UndoEnvironment(None, None, None, None, sleep, lambda: time.now)
    report = flow._await_cluster(
        env, plan_on("etcd1", was_available=was_available), flow.UndoReport("r1", "undone", ())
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
