"""A restore that fails before the fence releases its units, and one that fails later keeps them held."""

import signal
from typing import Any
from unittest import mock

import pytest

from fleetrecover import steps as s
from fleetrecover.errors import CommandFailed, StoppedPartWay
from fleetrecover.flows.leave_out import LeftOut
from fleetrecover.flows.restore.run import RestoreRun
from fleetrecover.planning.restore.inputs import RestorePlan
from fleetrecover.steps import StageName
from fleetrecover.util.signals import Terminated
from tests.planning.builders import RECREATING_UNIT, plan_restore, restore_fleet_with_units, stopped_survey


class Recorder:
    """An applier that writes down what it is given; the stage called `fails` does."""

    def __init__(self, fails: str = "") -> None:
        self.fails, self.survey = fails, None
        self.stages: list[str] = []
        self.let_go: list[str] = []

    def run_stage(self, stage: s.Stage) -> dict[str, Any]:
        self.stages.append(stage.name)
        if stage.name == self.fails:
            raise StoppedPartWay("n2: no")
        return {}

    def run_step(self, step: s.Step) -> None:
        assert isinstance(step, s.ReleaseUnit) and not step.starts
        self.let_go.append(step.node)


class Looker:
    def __init__(self, plan: RestorePlan) -> None:
        self.plan = plan

    def survey_and_plan(self, run: str, token: str) -> tuple[Any, RestorePlan]:
        assert (run, token) == (self.plan.run, self.plan.token)
        return "seen", self.plan


def working(then: RestorePlan) -> Any:
    return RestoreRun(env=None, planner=Looker(then), handle=None)  # type: ignore[arg-type]


def held_and_then() -> tuple[RestorePlan, s.Stage, RestorePlan]:
    """The plan, what it holds, and the plan once that is held."""
    fleet = restore_fleet_with_units(RECREATING_UNIT)
    plan = fleet.plan(())
    held = plan.find_stage(StageName.HOLD)
    assert held is not None
    fleet.do(held.steps)
    return plan, held, fleet.plan(())


def test_after_holding_the_units_a_restore_repeats_the_survey_and_proceeds() -> None:
    plan, held, then = held_and_then()
    applier: Any = Recorder()
    assert working(then).block_units_and_replan(applier, held, plan) == ("seen", then)
    assert then.find_stage(StageName.HOLD) is None
    assert (applier.stages, applier.let_go) == ([StageName.HOLD], [])


@pytest.mark.parametrize("why", ["the hold fails", "held by none", "other targets"])
def test_a_failed_hold_or_a_changed_plan_stops_the_restore_and_releases_the_units(why: str) -> None:
    plan, held, then = held_and_then()
    if why == "held by none":
        then = plan
    elif why == "other targets":
        then = restore_fleet_with_units(RECREATING_UNIT, wiped=0).plan(("n3",))
    applier: Any = Recorder(StageName.HOLD if why == "the hold fails" else "")
    with pytest.raises(StoppedPartWay):
        working(then).block_units_and_replan(applier, held, plan)
    assert applier.let_go == ["n1", "n2", "n3"]


@pytest.mark.parametrize(
    ("fails", "let_go"), [("open", True), ("prove", True), ("prepare", True), ("fence", False), ("start", False)]
)
def test_only_a_failure_before_the_fence_releases_the_units(fails: str, let_go: bool, monkeypatch) -> None:
    monkeypatch.setattr(RestoreRun, "_mark_snapshots_ahead", lambda *_: None)
    _, held, then = held_and_then()
    applier: Any = Recorder(fails)
    with pytest.raises(StoppedPartWay):
        working(then).run_stages(applier, then, held)
    assert applier.let_go == (["n1", "n2", "n3"] if let_go else [])
    again: Any = Recorder(fails)
    with pytest.raises(StoppedPartWay):
        working(then).run_stages(again, then, None)
    assert again.let_go == [], "of an earlier command's hold nothing is known here"


def test_sigterm_before_the_fence_releases_the_units() -> None:
    def terminate(*_: object) -> None:
        raise Terminated(signal.SIGTERM)

    plan, held, then = held_and_then()
    surveying, recording = Recorder(), Recorder()
    run = working(then)
    run.planner.survey_and_plan = recording.run_stage = terminate
    with pytest.raises(Terminated):
        run.block_units_and_replan(surveying, held, plan)
    with pytest.raises(Terminated):
        run.run_stages(recording, then, held)
    assert surveying.let_go == recording.let_go == ["n1", "n2", "n3"]


def test_the_unit_of_a_member_that_stops_serving_during_the_preparation_is_held_and_released_too() -> None:
    plan, _, _ = held_and_then()
    applier: Any = Recorder("record")
    run = working(plan)
    assert run.block_units_and_replan(applier, None, plan) == ("seen", plan)
    with pytest.raises(StoppedPartWay):
        run.run_stages(applier, plan, None)
    assert (applier.stages[-2], applier.let_go) == (StageName.HOLD, ["n1", "n2", "n3"])


def test_snapshots_are_marked_once_the_old_cluster_is_stopped(monkeypatch) -> None:
    monkeypatch.setattr(RestoreRun, "_mark_snapshots_ahead", lambda _, driver, __: driver.stages.append("mark"))
    _, held, then = held_and_then()
    applier: Any = Recorder()
    working(then).run_stages(applier, then, held)
    assert applier.stages.index("fence") < applier.stages.index("mark") < applier.stages.index("switch")


def test_a_snapshot_that_fails_on_every_host_ends_with_the_trials_advice() -> None:
    plan = plan_restore(stopped_survey())
    failures = {
        "n2": CommandFailed("n2", "bad page", exit_code=1),
        "n1": CommandFailed("n1", "bad page", exit_code=1, hint="restore another one"),
    }
    driver = mock.Mock(**{"run_stage.side_effect": StoppedPartWay("n2: bad page").record_failures(failures)})
    with pytest.raises(StoppedPartWay, match="n1: bad page") as stopped:
        working(plan)._run_stage(driver, plan, plan.find_stage("prove"))
    assert "restore another one" in stopped.value.hint


@pytest.mark.parametrize(("failed", "left_out"), [("n1", []), ("n2", ["n2"])])
def test_during_the_trial_only_another_host_can_be_left_out(failed, left_out, monkeypatch) -> None:
    survey, added = stopped_survey(), []
    plan = plan_restore(survey)
    assert plan.prover == "n1"
    monkeypatch.setattr(LeftOut, "survey_all_hosts", lambda _: survey)
    monkeypatch.setattr(LeftOut, "add_failed_hosts", lambda _, __, hosts, run: added.extend(hosts))
    failures = {failed: CommandFailed(failed, "no space", exit_code=1)}
    goes_on = working(plan)._try_leave_out_failed_hosts(survey, plan, plan.find_stage("prove"), failures)
    assert (goes_on, added) == (bool(left_out), left_out)
