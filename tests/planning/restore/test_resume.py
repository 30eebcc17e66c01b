"""A restore that is interrupted after any effect can be finished by the same command, or undone."""

import copy
from dataclasses import replace

import pytest

from fleetrecover.planning.undo.planner import make_undo_plan
from tests.fakes.restore import RUN, broken
from tests.fakes.undo import picture


@pytest.mark.sampled(first=2)
@pytest.mark.parametrize("wal", [False, True], ids=["", "wal apart"])
@pytest.mark.parametrize(
    ("nodes", "wiped", "dead", "without"), [(1, 0, 0, 0), (3, 1, 0, 0), (3, 0, 1, 1), (3, 2, 0, 1)]
)
def test_a_restore_interrupted_after_any_effect_can_be_resumed_or_undone(
    nodes: int, wiped: int, dead: int, without: int, wal: bool
) -> None:
    fleet = broken(nodes, wiped, dead, without, wal=wal)
    gone = tuple(node.name for node in fleet.nodes if not node.accessible)
    before, beside = picture(fleet), copy.deepcopy(fleet.running)
    plan = fleet.plan(gone)
    steps = [*plan.steps, *(plan.closing.steps if plan.closing else ())]
    for step in steps:
        for effect in fleet.effects(step):
            effect()
            if not all(node.run_dirs for node in fleet.nodes if node.accessible):
                continue
            taken_back = fleet.copy()
            taken_back.do(taken_back.undo())
            assert picture(taken_back) == before, step.code
            assert taken_back.running == beside, step.code
            resumed = fleet.copy()
            if not all(keep.finished for node in resumed.nodes for keep in node.run_dirs.values()):
                rest = resumed.plan(gone)
                assert rest.token == plan.token
                resumed.do([*rest.steps, *(rest.closing.steps if rest.closing else ())])
            serving = [node for node in resumed.nodes if node.accessible]
            assert all(node.serving and resumed._healthy(node) for node in serving), step.code
            assert all(node.data is not None and node.data.last.index == nodes + 3 for node in serving)
            assert resumed.running == beside, step.code
            resumed.do(resumed.undo())
            assert picture(resumed) == before, step.code
            assert resumed.running == beside


@pytest.mark.parametrize(("wiped", "loses_quorum"), [(0, False), (2, True)])
def test_the_undo_of_a_restore_warns_about_the_revision_and_about_losing_quorum_again(
    wiped: int, loses_quorum: bool
) -> None:
    fleet = broken(3, wiped, 0, 0)
    plan = fleet.plan(())
    fleet.do([*plan.steps, *plan.closing.steps])
    states = {
        name: replace(state, note={**state.note, "available": not loses_quorum}) for name, state in fleet.states.items()
    }
    said = " ".join(make_undo_plan(fleet.survey(), RUN, states).warnings)
    assert "the revision goes back down" in said and "may have had no quorum" not in said
    assert ("will lose quorum again" in said) is loses_quorum
