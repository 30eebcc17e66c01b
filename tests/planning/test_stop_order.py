"""How long a member gets to stop, and when one that hangs is restarted."""

from dataclasses import replace

import pytest

from fleetrecover import limits, steps as s
from fleetrecover.facts import AWAITS_QUORUM, Problem, Server
from fleetrecover.planning.stop_order import choose_stop_grace_seconds
from fleetrecover.steps.containers import RestartHung
from tests.planning.builders import (
    database_at,
    healthy_survey,
    plan_for_survey,
    plan_restore,
    stopped_survey,
    with_node,
)

SHORT, FULL = limits.SHORT_GRACE, limits.STOP_GRACE


def member(version="3.4.23", *, has_leader=True):
    node = healthy_survey().node("n1")
    return replace(node, status=replace(node.status, version=version, leader_id=int(has_leader)))


@pytest.mark.parametrize(
    ("version", "has_leader", "keeps_serving", "grace"),
    [
        ("3.2.24", False, False, SHORT),
        ("3.2.24", False, True, SHORT),
        ("3.2.24", True, True, FULL),
        ("3.2.24", True, False, SHORT),
        ("3.5.0", True, False, FULL),
        ("3.5.5", True, False, FULL),
        ("3.5.5", False, False, SHORT),
        ("3.5.6", True, False, SHORT),
    ],
)
def test_only_a_member_that_serves_nobody_gets_the_short_grace(version, has_leader, keeps_serving, grace):
    node = member(version, has_leader=has_leader)
    assert choose_stop_grace_seconds(node, node.containers[0], stays_available=keeps_serving) == grace


@pytest.mark.parametrize(("stored", "grace"), [("3.5.0", FULL), ("", FULL), ("3.4.0", SHORT)])
def test_a_member_that_does_not_answer_may_be_an_early_35_that_defragments(stored, grace):
    node = member()
    node = replace(node, status=None, db=replace(database_at(9), cluster_version=stored))
    assert choose_stop_grace_seconds(node, node.containers[0], stays_available=False) == grace


def test_a_whole_server_and_an_etcd_without_fsync_keep_the_full_grace():
    node = member(has_leader=False)
    [own] = node.containers
    no_fsync = replace(own, config=replace(own.config, unsafe_no_fsync=True))
    for instance in (no_fsync, replace(own, config=None), replace(own, server=Server("k3s", "/s", "", "disk"))):
        assert choose_stop_grace_seconds(node, instance, stays_available=False) == FULL


def graces(plan):
    return {target.grace for step in plan.steps if isinstance(step, s.Fence) for target in step.targets}


def test_a_recovery_and_a_restore_fence_with_the_short_grace():
    lost = with_node(stopped_survey(3, 2), "n1", status=replace(member(has_leader=False).status, healthy=False))
    assert SHORT in graces(plan_for_survey(lost))
    assert graces(plan_restore(healthy_survey(), replace_living=True)) == {SHORT}


@pytest.mark.parametrize(
    ("silent", "problem", "restarts"),
    [
        (["n3"], Problem(AWAITS_QUORUM, ""), True),
        (["n3"], Problem("command", "context deadline exceeded"), True),
        (["n3"], Problem("command", "etcdctl: not found"), False),
        (["n2", "n3"], Problem(AWAITS_QUORUM, ""), False),
    ],
)
def test_a_silent_member_is_restarted_only_if_the_others_have_a_quorum(silent, problem, restarts):
    survey = healthy_survey()
    for name in silent:
        survey = with_node(survey, name, status=None, members=None, status_problem=problem)
    assert any(isinstance(step, RestartHung) for step in plan_for_survey(survey).steps) is restarts
