"""No plan starts a member that already runs."""

import pytest

from fleetrecover import steps as s
from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.errors import Refused
from fleetrecover.facts import AWAITS_QUORUM, Launcher, Problem
from tests.fakes.nodes import FakeFleet, make_log
from tests.planning.builders import (
    NO_STATUS,
    degraded_fleet,
    healthy_survey,
    plan_for_survey,
    stopped_survey,
    with_container,
    with_node,
)


def running(survey, *hosts):
    for host in hosts:
        survey = with_node(
            with_container(survey, host, state="running"), host, status_problem=Problem(AWAITS_QUORUM, "")
        )
    return survey


def test_a_start_that_would_change_nothing_is_refused_with_a_rebuild_that_is_not():
    survey, dead = running(stopped_survey(3, wiped=0, dead=1), "n1", "n2"), frozenset({"n3"})
    with pytest.raises(Refused, match="already runs on n1, n2") as refused:
        plan_for_survey(survey, RecoverOptions(dead))
    assert "`fleetrecover recover --survivor n1 --dead n3`" in refused.value.hint
    assert plan_for_survey(survey, RecoverOptions(dead, "n1")).remedy is Remedy.RESET


def test_only_the_stopped_member_is_started():
    fleet = FakeFleet.broken(3)
    for node in fleet.nodes:
        node.data = make_log(node.number, 3, 9)
    plan = plan_for_survey(running(fleet.survey(), "n1", "n2"))
    assert [step.node for step in plan.steps if isinstance(step, s.StartOriginal)] == ["n3"]


def test_a_member_that_runs_without_data_is_still_stopped():
    plan = plan_for_survey(running(stopped_survey(3, wiped=1), "n1", "n2", "n3"))
    assert (plan.remedy, {step.node for step in plan.steps if isinstance(step, s.Fence)}) == (Remedy.START, {"n3"})


@pytest.mark.parametrize(("state", "title"), [("running", "Wait for etcd on n3"), ("exited", "Start etcd on n3")])
def test_a_repair_says_that_it_only_waits_for_a_member_that_runs(state, title):
    plan = plan_for_survey(with_container(with_node(healthy_survey(3), "n3", **NO_STATUS), "n3", state=state))
    assert plan.find_stage("start-n3").title.startswith(title)


@pytest.mark.parametrize(
    ("container", "facts", "why"),
    [
        ({}, {}, "container etcd is not running"),
        ({"exit_code": 137}, {}, "container etcd has exited with code 137"),
        ({"exit_code": 1}, {"last_error": "too many open files"}, "container etcd has exited: too many open files"),
        ({}, {"launcher": Launcher("kubelet", "stopped")}, "the kubelet is not running"),
    ],
)
def test_a_plan_that_only_starts_etcd_says_why_it_is_down(container, facts, why):
    survey = with_node(with_container(healthy_survey(), "n3", state="exited", **container), "n3", **NO_STATUS, **facts)
    assert plan_for_survey(survey).notes[0] == f"etcd is down on n3: {why}"


def test_a_plan_that_starts_a_disabled_kubelet_says_how_to_enable_it():
    launcher = Launcher("kubelet", "stopped", is_disabled=True)
    survey = with_node(with_container(healthy_survey(), "n3", state="exited"), "n3", **NO_STATUS, launcher=launcher)
    assert "kubelet is disabled on n3" in plan_for_survey(survey).notes[1]
    assert "systemctl enable kubelet" in plan_for_survey(survey).notes[1]


def test_a_plan_that_replaces_the_data_does_not_say_why_etcd_is_down():
    for survey in (stopped_survey(3, 2), degraded_fleet(3, 1).survey()):
        assert not any("etcd is down" in note for note in plan_for_survey(survey).notes)
