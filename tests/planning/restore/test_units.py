"""During a restore, systemd units are held before etcd is stopped, and released at the end or by undo."""

from dataclasses import replace

import pytest

from fleetrecover import steps as s
from fleetrecover.errors import Refused
from fleetrecover.planning.restore import planner as r
from fleetrecover.planning.restore.inputs import RestorePlan
from fleetrecover.planning.units import TOUCHING
from fleetrecover.steps import StageName
from tests.planning.builders import (
    RECREATING_UNIT,
    UNHOLDABLE,
    UNIT_KINDS,
    plan_restore,
    restore_fleet_with_units,
    with_supervisor,
)

CASES = [(1, 0, 0), (3, 1, 0), (3, 2, 1), (3, 0, 2)]


def everything(plan: RestorePlan) -> list[s.Step]:
    return [*plan.steps, *(plan.closing.steps if plan.closing else ())]


def kinds(plan: RestorePlan, node: str) -> list[type[s.Step]]:
    return [type(step) for step in plan.steps if step.node == node]


@pytest.mark.sampled(first=2)
@pytest.mark.parametrize("kind", UNIT_KINDS)
@pytest.mark.parametrize(("nodes", "wiped", "without"), CASES)
def test_a_restore_interrupted_after_any_effect_is_resumed_or_undone_with_its_units(
    kind: str, nodes: int, wiped: int, without: int
) -> None:
    unit = UNIT_KINDS[kind]
    fleet = restore_fleet_with_units(unit, nodes, wiped, without)
    before = [node.data for node in fleet.nodes]
    tried = 0
    for step in everything(fleet.plan(())):
        for effect in fleet.effects(step):
            effect()
            resumed = fleet.copy()
            if all(keep.finished for node in resumed.nodes for keep in node.run_dirs.values()):
                continue
            tried += 1
            resumed.do(everything(resumed.plan(())))
            for node in resumed.nodes:
                assert node.serving and node.data is not None, step.code
                assert node.data.last.index == nodes + 3, step.code
                assert node.unit is not None
                assert (node.unit.active, node.unit.held_by) == (unit.active, ""), step.code
            for again in (fleet.copy(), resumed):
                if not all(node.run_dirs for node in again.nodes):
                    continue
                again.do(again.undo())
                for node, data in zip(again.nodes, before, strict=True):
                    assert node.data == data, step.code
                    assert node.unit is not None
                    back = (node.unit.active, node.unit.held_by) == (unit.active, "")
                    # who had no data, or has forgotten some, would begin another cluster
                    kept = node.name != "n1" and not node.unit.active and bool(node.unit.held_by)
                    # one that only starts a container had none to start
                    idle = node.number <= without and not unit.remakes and not node.unit.active
                    assert back or kept or idle, step.code
    assert tried > 10


def test_units_are_held_after_the_preparation_and_released_one_at_a_time_before_kubernetes_starts() -> None:
    plan = restore_fleet_with_units(RECREATING_UNIT).plan(())
    assert [part.name for part in plan.stages] == [
        *(
            "open",
            "prove",
            "prepare",
            StageName.HOLD,
            "record",
            "fence",
            "switch",
            "start",
            "quorum",
            StageName.RELEASE,
            "kubernetes",
        )
    ]
    release = plan.find_stage(StageName.RELEASE)
    assert release is not None and len(release.lanes) == 1
    for node in ("n1", "n2", "n3"):
        steps = kinds(plan, node)
        own = [step for step in plan.steps if step.node == node]
        [recorded] = [at for at, step in enumerate(own) if isinstance(step, s.OpenRun) and step.records_containers]
        assert steps.index(s.HoldUnit) < recorded < steps.index(s.StopUnit), (
            "the containers are stable, and still there"
        )
        assert steps[next(n for n, kind in enumerate(steps) if kind in TOUCHING) - 1] is s.StopUnit


def test_a_released_unit_is_not_held_again_on_resume() -> None:
    """The run was interrupted between two releases, and the first member serves the restored data."""
    fleet = restore_fleet_with_units(RECREATING_UNIT)
    steps = everything(fleet.plan(()))
    first = next(n for n, step in enumerate(steps) if isinstance(step, s.ReleaseUnit))
    fleet.do(steps[: first + 1])
    rest = fleet.plan(())
    assert not any(step.node == steps[first].node for step in rest.steps if isinstance(step, s.HoldUnit | s.StopUnit))
    assert sum(isinstance(step, s.ReleaseUnit) for step in rest.steps) == 2


@pytest.mark.parametrize("case", UNHOLDABLE)
def test_a_unit_that_cannot_be_held_refuses_the_restore(case: str) -> None:
    fleet = restore_fleet_with_units(RECREATING_UNIT)
    survey = with_supervisor(fleet.survey(), 1, **UNHOLDABLE[case])
    with pytest.raises(Refused, match=r"n2: container etcd is started by the unit etcd\.service"):
        plan_restore(survey, states=fleet.states)


def test_the_unit_of_a_member_declared_dead_is_stopped_and_never_released() -> None:
    """It would serve the old data beside the new cluster."""
    fleet = restore_fleet_with_units(RECREATING_UNIT, wiped=0)
    plan = fleet.plan(("n3",))
    assert s.StopUnit in kinds(plan, "n3") and s.HoldUnit in kinds(plan, "n3")
    assert s.ReleaseUnit not in kinds(plan, "n3")
    assert any("systemctl disable --now etcd.service" in note for note in plan.notes)
    fleet.do(everything(plan))
    third = fleet.node("n3")
    assert third.unit is not None
    assert (third.serving, third.unit.active, third.unit.held_by) == (None, False, "r1")


def test_a_container_recreated_by_its_unit_does_not_change_the_fingerprint() -> None:
    fleet = restore_fleet_with_units(RECREATING_UNIT)
    survey, plan = fleet.survey(), fleet.plan(())
    first = fleet.nodes[0]
    assert first.container is not None
    first.container = replace(first.container, id="anew")
    assert r.fingerprint_restore_plan(fleet.survey(), fleet.plan(())) == r.fingerprint_restore_plan(survey, plan)
    first.unit = None
    assert r.fingerprint_restore_plan(fleet.survey(), fleet.plan(())) != r.fingerprint_restore_plan(survey, plan)
