"""Every plan is checked for the order of its steps before it is shown."""

from dataclasses import replace

import pytest

from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.errors import FleetRecoverError, Refused
from fleetrecover.planning.guards import check_plan_invariants
from fleetrecover.planning.plan import Plan
from fleetrecover.planning.recovery import planner as module
from fleetrecover.planning.recovery.planner import make_plan
from fleetrecover.steps import AddMember, CopyData, Join, OpenRun, ResetInIsolation, Stage, StartOriginal, Step
from tests.diagnosis.builders import unreachable_node
from tests.fakes.nodes import FakeFleet
from tests.fakes.surveys import node, survey
from tests.planning.builders import plan_for_survey

FLEET = FakeFleet.broken(3, wiped=2)
PLAN = plan_for_survey(FLEET.survey())


def one(kind: type[Step], node: str | None = None) -> Step:
    return next(step for step in PLAN.steps if isinstance(step, kind) and node in (None, step.node))


def of(*steps: Step, remedy: Remedy = Remedy.RESET, resumed: bool = False) -> Plan:
    """The same plan with these steps alone, one after another."""
    stages = tuple(Stage(f"s{number}", "", ((step,),)) for number, step in enumerate(steps))
    return replace(PLAN, stages=stages, remedy=remedy, resumed=resumed)


def test_a_reset_with_its_steps_out_of_order_is_rejected() -> None:
    fleet, start, add, join = FLEET.survey().fleet, one(StartOriginal, "n1"), one(AddMember), one(Join)
    check_plan_invariants(fleet, PLAN)
    check_plan_invariants(fleet, of(start, add, join))
    with pytest.raises(FleetRecoverError, match=f"{add.node} would be added before the survivor was started"):
        check_plan_invariants(fleet, of(add, start))
    check_plan_invariants(fleet, of(add))  # the survivor was started before the interruption
    with pytest.raises(FleetRecoverError, match=f"{join.node} would join without having been added"):
        check_plan_invariants(fleet, of(start, join))
    with pytest.raises(FleetRecoverError, match="data would be copied before it was backed up"):
        check_plan_invariants(fleet, of(one(CopyData)))
    for harmless in (of(add, start, remedy=Remedy.REPAIR), of(join, resumed=True)):
        check_plan_invariants(fleet, harmless)


def test_a_join_with_force_new_cluster_is_rejected() -> None:
    quarantine, join = one(ResetInIsolation), one(Join)
    assert isinstance(quarantine, ResetInIsolation) and isinstance(join, Join)
    with pytest.raises((FleetRecoverError, Refused)):
        check_plan_invariants(
            FLEET.survey().fleet, of(one(StartOriginal, "n1"), one(AddMember), replace(join, spec=quarantine.spec))
        )


def test_every_plan_is_checked(monkeypatch: pytest.MonkeyPatch) -> None:
    checked: list[object] = []
    monkeypatch.setattr(module, "check_plan_invariants", lambda _, plan: checked.append(plan))
    assert checked == [] and plan_for_survey(FLEET.survey()) in checked


def test_a_plan_is_empty_only_without_steps_and_without_a_run_to_close() -> None:
    bare = replace(PLAN, stages=())
    assert [replace(each, closing=closing).is_empty for each in (PLAN, bare) for closing in (None, PLAN.closing)] == [
        False,
        False,
        True,
        False,
    ]


def test_a_blocked_diagnosis_refuses_to_plan_with_its_reason() -> None:
    there = survey(node(1), unreachable_node(2), unreachable_node(3))
    found = diagnose(there, RecoverOptions())
    with pytest.raises(Refused) as told:
        make_plan(there, found, RecoverOptions(), run="r1", started="2026-01-01T00:00:00Z")
    assert told.value.message == found.why


def test_only_the_survivors_start_must_come_before_an_add() -> None:
    check_plan_invariants(FLEET.survey().fleet, of(one(AddMember), one(StartOriginal, "n2")))
    check_plan_invariants(FLEET.survey().fleet, of(one(OpenRun, "n1"), one(AddMember)))


def test_a_resumed_plan_may_copy_data_that_was_backed_up_earlier() -> None:
    check_plan_invariants(FLEET.survey().fleet, of(one(CopyData), resumed=True))
