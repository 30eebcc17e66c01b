"""A reseed can be undone after any step, and an interrupted undo can be finished or recovered from."""

import pytest

from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.facts import RESEED
from fleetrecover.planning.undo import planner as u
from tests.fakes.nodes import FakeFleet
from tests.fakes.recovery import RUN, assert_whole, finish
from tests.fakes.undo import UndoFleet, picture, put_back
from tests.planning.builders import after_each_step, after_each_undo_effect, assert_recovers_or_undoes

CASES = [(2, 1, 0), (3, 0, 2), (3, 2, 0), (3, 1, 1), (5, 2, 1)]


def broken(nodes: int, wiped: int, dead: int) -> tuple[UndoFleet, RecoverOptions]:
    fleet = UndoFleet(FakeFleet.broken(nodes, wiped, dead).nodes, databases=True)
    gone = frozenset(node.name for node in fleet.nodes if not node.accessible)
    return fleet, RecoverOptions(dead=gone, method=RESEED)


@pytest.mark.sampled(first=1)
@pytest.mark.parametrize(
    ("nodes", "wiped", "dead"), [pytest.param(*c, marks=[pytest.mark.slow] if c[0] > 3 else []) for c in CASES]
)
def test_a_reseed_stopped_after_any_step_is_undone_and_can_be_recovered_by_either_method(
    nodes: int, wiped: int, dead: int
) -> None:
    fleet, wish = broken(nodes, wiped, dead)
    before, tried = picture(fleet), 0
    for stopped in after_each_step(fleet, wish):
        tried += 1
        put_back(stopped)
        assert picture(stopped) == before
        assert u.make_undo_plan(stopped.survey(), RUN).stages == ()
        for method in (RESEED, "reset"):
            anew = stopped.copy()
            word = RecoverOptions(wish.dead, method=method)
            assert_whole(anew, finish(anew, word)[0], word)
    assert tried > 8


@pytest.mark.sampled(first=0)
@pytest.mark.parametrize(
    ("nodes", "wiped", "dead"), [pytest.param(*c, marks=[pytest.mark.slow] if c[0] > 3 else []) for c in CASES]
)
def test_after_any_interrupted_undo_recover_finishes_or_asks_for_the_undo(nodes: int, wiped: int, dead: int) -> None:
    """In either case, running the undo again restores the original state."""
    fleet, wish = broken(nodes, wiped, dead)
    before, tried, refused = picture(fleet), 0, 0
    for stopped in after_each_step(fleet, wish):
        for half in after_each_undo_effect(stopped):
            tried += 1
            refused += assert_recovers_or_undoes(half, wish, before)
    assert tried > 50
    assert refused > 0
