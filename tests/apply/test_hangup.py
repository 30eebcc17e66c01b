"""A run outlives its terminal from its first stop or block onwards."""

from unittest.mock import Mock

import pytest

from fleetrecover import steps as s
from fleetrecover.apply import driver
from tests.fakes.restore import broken


@pytest.fixture
def outlives(monkeypatch):
    """`outlives(fleet, step)`: whether a stage with that step, planned from the fleet as it is, makes the run go on."""
    calls = []
    monkeypatch.setattr(driver, "outlive_terminal", lambda: calls.append(True))
    monkeypatch.setattr(driver, "run_lane", lambda *_: None)

    def run(fleet, step):
        calls.clear()
        stage = s.build_stage("stage", "Stage", [[step]])
        driver.Driver(fleet.survey(), None, "token", Mock(), Mock()).run_stage(stage)
        return bool(calls)

    return run


def test_a_restore_outlives_its_terminal_from_the_fence_on_even_if_it_is_resumed(outlives):
    fleet = broken(1, 0, 0, 0)
    steps = fleet.plan(()).steps
    first_stop = next(at for at, step in enumerate(steps) if isinstance(step, s.StopDependents | s.Fence))
    started = next(at for at, step in enumerate(steps) if isinstance(step, s.StartOriginal))
    seen = []
    for step in steps[: started + 1]:
        seen.append(outlives(fleet, step))
        fleet.do([step])
    assert seen == [at >= first_stop for at in range(started + 1)]
