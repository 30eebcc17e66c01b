"""Only the data that a host had before a run is saved as `original`, because `undo` puts that back."""

from dataclasses import replace

import pytest

from fleetrecover.facts import RunDir
from fleetrecover.planning.recovery.join import plan_joiner_preparation
from fleetrecover.planning.run_record import plan_backup
from fleetrecover.steps import BackUpData
from tests.fakes.nodes import FakeFleet
from tests.fakes.recovery import RUN
from tests.planning.builders import plan_context


def with_record(**marks):
    """Return the context of a run whose directories have these marks. Every host has data now, and n1 is the survivor."""
    seen = FakeFleet.broken(3).survey()
    nodes = tuple(replace(node, run_dirs=(RunDir(RUN, "/k", None, **marks),)) for node in seen.nodes)
    return replace(plan_context(seen), survey=replace(seen, nodes=nodes), survivor="n1")


@pytest.mark.parametrize(
    ("marks", "is_original"),
    [({}, True), ({"no_data": True}, False), ({"original": True}, False), ({"no_data": True, "undone": True}, True)],
)
def test_a_joiners_data_from_a_failed_join_is_discarded(marks, is_original):
    ctx = with_record(**marks)
    steps = plan_joiner_preparation(ctx, ctx.survey.node("n2"), ctx.survey.node("n1"))
    [part] = [step.part for step in steps if isinstance(step, BackUpData)]
    assert part.partition("-")[0] == ("original" if is_original else "discarded")


def test_the_survivors_data_is_the_original_even_if_it_has_appeared_since_the_run_began():
    ctx = with_record(no_data=True)
    assert plan_backup(ctx, ctx.survey.node("n1")).part == "original"
