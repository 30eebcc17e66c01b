"""After a signal a run is open or has ended normally. No serving member keeps a blocked unit."""

import itertools
import signal
from dataclasses import replace
from unittest import mock

import pytest

from fleetrecover.cli.interrupt import handle_ctrl_c
from fleetrecover.report.waits import Waits
from fleetrecover.util.signals import HEEDED, install_signal_handlers
from tests.worlds import oracle
from tests.worlds.builders import off, product, stopped, wiped  # noqa: F401
from tests.worlds.harness import Answer, Command, type_in
from tests.worlds.step_effects import Hands
from tests.worlds.undone import RECOVER, RESTORE, UNDO, UNDO_ANYWAY, broken_cluster, with_restore
from tests.worlds.world import Hazard, World


def with_restore_under_stopped_units(world: World) -> None:
    """An active unit starts etcd itself in an undo, at its release."""
    for host in world.hosts:
        host.unit = replace(host.unit, active=False)
    with_restore(world)


JOBS = {
    "restore": (lambda _: None, RESTORE),
    "undo": (with_restore_under_stopped_units, UNDO_ANYWAY),
    "reset": (lambda world: wiped(world, "n2", "n3"), RECOVER),
    "repair": (lambda world: wiped(world, "n3"), RECOVER),
}


@pytest.fixture(autouse=True)
def _ctrl_c_raises():
    """A process that was started in the background inherits an ignored SIGINT."""
    before = signal.signal(signal.SIGINT, signal.default_int_handler)
    yield
    signal.signal(signal.SIGINT, before)


def blocked_and_serving(world: World) -> list[str]:
    return [host.name for host in oracle.serving(world) if host.unit.held_by]


def runs_under_blocked_unit(world: World) -> bool:
    is_fencing = any(each.undoing and "original" in each.parts for host in world.hosts for each in host.kept.values())
    return not is_fencing and any(host.process and host.unit.held_by and not host.unit.active for host in world.hosts)


@pytest.mark.parametrize("job", [pytest.param(job, marks=() if job == "restore" else pytest.mark.slow) for job in JOBS])
def test_ctrl_c_after_a_start_unblocks_the_serving_members_and_leaves_both_ways_out(job: str) -> None:
    prepare, command = JOBS[job]
    start = broken_cluster("units")
    prepare(start)
    for count in itertools.count(1):
        world = start.copy()
        world.hazard = Hazard(count, "signal", when=runs_under_blocked_unit)
        answer = type_in(world, command)
        if world.hazard is not None:
            break
        world.settle()
        assert (answer.code, blocked_and_serving(world)) == (130, []), world.log
        if job in ("restore", "reset"):
            undone = type_in(world.copy(), replace(UNDO_ANYWAY, whatever=True))
            assert undone.code == 0, f"{undone.message} {world.log}"
        resumed = type_in(world, command)
        assert resumed.code == 0, f"{resumed.message} {world.log}"
        assert [(host.unit.active, host.unit.held_by) for host in oracle.serving(world)] == [(job != "undo", "")] * 3
        assert type_in(world, Command("verify")).code == 0
    assert count > 1


def test_ctrl_c_before_a_start_stops_at_once_and_starts_no_unit() -> None:
    world = broken_cluster("units")
    world.hazard = Hazard(1, "signal", when=lambda now: now.stops)
    assert (type_in(world, RESTORE).code, world.stops) == (130, 1)
    assert [host.unit.active for host in world.hosts if host.unit.held_by] == [False]


def test_a_stage_that_a_second_ctrl_c_has_ended_still_unblocks_the_serving_members() -> None:
    world = broken_cluster("units")
    world.hazard = Hazard(1, "interrupt", when=blocked_and_serving)
    assert type_in(world, RESTORE).code == 130
    assert oracle.serving(world)
    assert blocked_and_serving(world) == []


ENDINGS = {
    "restore": (lambda _: None, RESTORE),
    "reseed": (lambda world: wiped(world, "n2", "n3"), RECOVER),
    "reset": (lambda world: wiped(world, "n2", "n3"), Command("recover", method="reset")),
    "repair": (lambda world: wiped(world, "n3"), RECOVER),
    "start": (stopped, RECOVER),
    "undo": (lambda world: (with_restore(world), with_restore(world)), UNDO),
}


def type_under_handlers(world: World, command: Command) -> Answer:
    """Type a command with the signal handlers of the command line."""
    before = {number: signal.signal(number, signal.SIG_DFL) for number in HEEDED}
    try:
        install_signal_handlers()
        with handle_ctrl_c(Waits(print)):
            return type_in(world, command)
    finally:
        for number, handler in before.items():
            signal.signal(number, handler)


def runs_of(world: World) -> tuple[set[str], set[str]]:
    """Return the operator's runs that are closed on a host, and those that are undone."""
    records = [(run, each) for host in world.hosts for run, each in host.kept.items() if each.manifest]
    closed = {run for run, each in records if each.finished and not each.manifest.undoes}
    return closed, {run for run, each in records if each.undone}


@pytest.mark.long
@pytest.mark.parametrize("kind", ["signal", pytest.param("term", marks=pytest.mark.slow)])
@pytest.mark.parametrize("job", [pytest.param(job, marks=pytest.mark.slow if job == "undo" else ()) for job in ENDINGS])
def test_a_signal_after_any_effect_leaves_the_run_open_or_lets_it_end(job: str, kind: str) -> None:
    prepare, command = ENDINGS[job]
    start = broken_cluster("healthy")
    prepare(start)
    undisturbed = start.copy()
    assert type_in(undisturbed, command).code == 0
    expected, codes = list(map(len, runs_of(undisturbed))), set()
    for count in itertools.count(1):
        world = start.copy()
        world.hazard = Hazard(count, kind)
        answer = type_under_handlers(world, command)
        if world.hazard is not None:
            break
        codes.add(answer.code)
        if answer.code == 130:
            assert runs_of(world) == runs_of(start), world.log
            answer = type_in(world, command)
        assert answer.code == 0, f"{answer.message} {world.log}"
        assert len(runs_of(world)[0]) == expected[0], world.log
        assert len(runs_of(world)[1]) == expected[1] or job == "restore", world.log  # it may withdraw an idle one
    assert codes == {0, 130}


def test_a_restore_is_closed_before_it_waits_for_kubernetes(monkeypatch) -> None:
    world = broken_cluster("healthy")
    monkeypatch.setattr(
        "fleetrecover.flows.restore.run.await_and_check_kubernetes", mock.Mock(side_effect=KeyboardInterrupt)
    )
    type_in(world, RESTORE)
    assert runs_of(world)[0] == {world.last_run}


@pytest.mark.parametrize(("lost", "is_refused"), [(("n2", "n3"), True), (("n3",), False)])
def test_a_resumed_restore_starts_no_quorum_of_hosts_that_have_lost_its_data(lost, is_refused) -> None:
    world = broken_cluster("healthy")
    world.hazard = Hazard(1, "interrupt", when=lambda now: now.stops and len(oracle.serving(now)) == 3)
    assert type_in(world, RESTORE).code == 130
    wiped(world, *lost)
    answer = type_in(world, RESTORE)
    assert (answer.code == 20 and "is gone from" in answer.message) is is_refused, answer.message
    assert world.snapshot.writes <= world.host("n1").disk.writes


def test_a_restore_whose_last_answers_are_lost_does_not_advise_its_repetition() -> None:
    world = broken_cluster("healthy")
    is_closed = lambda now: any(each.finished for each in now.hosts[0].kept.values())  # noqa: E731
    world.hazard = Hazard(1, "fail", "n1", when=is_closed)
    original = Hands.disturb

    def lose_links(driver: Hands) -> None:
        if is_closed(world):
            off(world, "n1", "n2", "n3")
        original(driver)

    with mock.patch.object(Hands, "disturb", lose_links):
        answer = type_in(world, RESTORE)
    assert answer.code == 21
    assert "same command" not in answer.next_steps.text
    assert "`fleetrecover diagnose`" in answer.next_steps.text
