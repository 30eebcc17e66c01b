"""`recover` holds the systemd units, repeats the survey, and releases the units if the plan has changed."""

import contextlib
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from fleetrecover import steps as s
from fleetrecover.apply import start, undo as apply_undo
from fleetrecover.apply.driver import Driver
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.errors import CommandFailed, FleetRecoverError, StoppedPartWay
from fleetrecover.facts import Survey
from fleetrecover.flows import session
from fleetrecover.flows.recovery import flow, observe, run as recover_run, single_step
from fleetrecover.records.journal import Journal
from fleetrecover.shell.paths import RunPaths
from tests.fakes import surveys
from tests.fakes.drivers import recovery_driver, undo_driver
from tests.fakes.nodes import FakeFleet, Unit
from tests.fakes.silent import Silent
from tests.fakes.transport import FakeTransport, failed
from tests.flows.builders import Scenario, recovered_survey, scenario

__all__ = ["scenario"]


def managed(held_by: str = "") -> Survey:
    fleet = FakeFleet.broken(3, wiped=2)
    for node in fleet.nodes:
        node.unit = Unit(held_by=held_by, was_active=bool(held_by))
    return fleet.survey()


class ByRun(Scenario):
    """The surveys, in which a unit that is held is so by whatever run has begun."""

    run = ""

    def take(self, *_: object, **__: object) -> Survey:
        seen = super().take()
        nodes = [
            replace(n, starters=tuple(replace(u, held_by=u.held_by and self.run) for u in n.starters))
            for n in seen.nodes
        ]
        return replace(seen, nodes=tuple(nodes))


@pytest.fixture
def units(scenario: Callable[..., Scenario], monkeypatch: pytest.MonkeyPatch) -> Callable[..., Scenario]:
    def make(*seen: Survey) -> Scenario:
        made = scenario(*seen)
        made.__class__ = ByRun
        monkeypatch.setattr(recover_run, "take_survey", made.take)
        monkeypatch.setattr(observe, "take_survey", made.take)
        monkeypatch.setattr(observe, "generate_run_id", lambda *_: "r-now")
        ByRun.run = "r-now"
        return made

    return make


HELD = [f"HoldUnit on n{n}" for n in (1, 2, 3)]
LET_GO = [f"ReleaseUnit on n{n}" for n in (1, 2, 3)]


def test_after_holding_the_units_recover_repeats_the_survey_and_proceeds(units: Callable[..., Scenario]) -> None:
    seen = units(managed(), managed(), managed("any"))
    with contextlib.suppress(FleetRecoverError, AttributeError):
        flow.recover(seen.env(), RecoverOptions())
    assert seen.done[:6] == [*HELD, "OpenRun on n1", "StopUnit on n1", "Fence on n1"]


@pytest.mark.parametrize("then", ["held by none", "another survivor", "nothing to do"])
def test_a_changed_survey_after_the_hold_stops_the_run_and_releases_the_units(
    units: Callable[..., Scenario], then: str
) -> None:
    other = managed("any")
    if then == "held by none":
        other = managed()
    elif then == "another survivor":
        first, second, third = other.nodes
        swapped = FakeFleet.broken(3, wiped=2)
        swapped.swap_data("n1", "n2")
        moved = swapped.survey().nodes
        other = replace(
            other,
            nodes=(replace(moved[0], starters=first.starters), replace(moved[1], starters=second.starters), third),
        )
    else:
        fleet = FakeFleet.broken(1)
        for node in fleet.nodes:
            node.unit = None
        other = recovered_survey()
    seen = units(managed(), managed(), other)
    with pytest.raises(StoppedPartWay) as raised:
        flow.recover(seen.env(), RecoverOptions())
    assert seen.done == [*HELD, *LET_GO]
    assert "moved" in raised.value.message or "nothing was lost" in raised.value.message


def test_a_failed_hold_releases_the_units_on_every_host(
    units: Callable[..., Scenario], monkeypatch: pytest.MonkeyPatch
) -> None:
    seen = units(managed())
    real: Any = session.Driver

    def failing(*words: object, **more: object) -> object:
        made = real(*words, **more)
        took = made.run_stage

        def stage(part: s.Stage) -> object:
            took(part)
            raise StoppedPartWay("n2: systemd has not loaded the drop-in")

        made.run_stage = stage
        return made

    monkeypatch.setattr(session, "Driver", failing)
    with pytest.raises(StoppedPartWay, match="has not loaded the drop-in"):
        flow.recover(seen.env(), RecoverOptions())
    assert seen.done == [*HELD, *LET_GO]


def test_a_fab_task_only_holds_the_units_and_fences_on_the_next_call(units: Callable[..., Scenario]) -> None:
    seen = units(managed())
    single_step.run_task_steps(seen.env(), RecoverOptions(), "fence")
    assert seen.done == HELD
    again = units(managed("any"))
    single_step.run_task_steps(again.env(), RecoverOptions(), "fence", "n1")
    assert again.done == ["OpenRun on n1", "StopUnit on n1", "Fence on n1"]


# --- what a step does ---

BASE = ("etcd1", RunPaths("/d.fleetrecover", "r1"), "/d")
RELEASE = s.ReleaseUnit(*BASE, "etcd.service", "etcd", starts=True, remakes=True, waits=True)


@pytest.fixture
def waited(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """The members whose health is waited for."""
    members: list[str] = []
    monkeypatch.setattr(start, "wait_healthy", lambda _, node, container: members.append(f"{node} {container}"))
    return members


def make_driver(kind: Callable[..., Driver], tmp_path: Path, answers: dict[str, object]) -> Driver:
    transport = FakeTransport({"etcd1": answers})
    journal, events = Journal(tmp_path / "r1.jsonl", "r1"), Silent()
    return kind(surveys.survey(surveys.node(1)), transport, "t", journal, events, lambda _: None)


def test_releasing_a_unit_waits_for_its_member_to_be_healthy(tmp_path: Path, waited: list[str]) -> None:
    made = make_driver(recovery_driver, tmp_path, {"release-unit": "started\n", "hold-unit": b"", "stop-unit": b""})
    assert made.call_step_handler(s.HoldUnit(*BASE, "etcd.service")) == "etcd.service"
    targets = (s.FenceTarget("c" * 64, "etcd", "etcd.kept"),)
    assert made.call_step_handler(s.StopUnit(*BASE, "etcd.service", "etcd", targets)) == "etcd.service, etcd.kept"
    assert made.call_step_handler(RELEASE) == "etcd.service, started"
    assert waited == ["etcd1 etcd"]
    assert made.call_step_handler(replace(RELEASE, waits=False)) == "etcd.service, started"
    assert waited == ["etcd1 etcd"]


def test_undo_does_not_wait_for_the_health_of_a_released_unit(
    tmp_path: Path, waited: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    made = make_driver(undo_driver, tmp_path, {"release-unit": "started\n"})
    given: list[str] = []
    monkeypatch.setattr(apply_undo, "await_first_member_start", lambda _, node, name: given.append(f"{node} {name}"))
    assert made.call_step_handler(RELEASE) == "etcd.service, started"
    assert (waited, given) == ([], ["etcd1 etcd"])


def test_a_drop_in_that_systemd_did_not_load_is_reported_as_such(tmp_path: Path) -> None:
    made = make_driver(recovery_driver, tmp_path, {"hold-unit": failed(76), "still-held": b""})
    with pytest.raises(CommandFailed, match="systemd has not loaded the drop-in for that unit"):
        made.call_step_handler(s.HoldUnit(*BASE, "etcd.service"))
