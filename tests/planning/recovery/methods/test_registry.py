"""A recovery method is one module and one row of the registry."""

from types import SimpleNamespace

import pytest

from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.errors import Refused
from fleetrecover.planning.recovery.methods.registry import REGISTRY
from fleetrecover.planning.recovery.planner import make_plan
from fleetrecover.steps import BackUpData, build_stage
from tests.fakes.nodes import FakeFleet


def plan(survey, **options):
    options = RecoverOptions(**options)
    return make_plan(survey, diagnose(survey, options), options, run="r1", started="")


def register(monkeypatch, refusals=()):
    """Register a method that backs up the survivor's data. Return the list of plans that it has checked."""
    checked = []
    method = SimpleNamespace(
        refusals=lambda _: refusals,
        stages=lambda ctx: (
            [build_stage("salvage", "Salvage", [[BackUpData(*ctx.step_location(ctx.survivor_node))]])],
            [],
        ),
        check=lambda made, _: checked.append(made),
    )
    monkeypatch.setitem(REGISTRY, "salvage", method)
    return checked


def test_a_registered_method_plans_and_checks_the_recovery(monkeypatch):
    checked = register(monkeypatch)
    made = plan(FakeFleet.broken(3, wiped=2).survey(), method="salvage")
    assert made.method.name == "salvage"
    assert [(type(step), step.node) for step in made.steps] == [(BackUpData, "n1")]
    assert checked == [made]


def test_the_first_refusal_of_a_method_is_raised(monkeypatch):
    register(monkeypatch, [Refused("first"), Refused("second")])
    with pytest.raises(Refused, match="first"):
        plan(FakeFleet.broken(3, wiped=2).survey(), method="salvage")
