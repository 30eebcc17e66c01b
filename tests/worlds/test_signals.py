"""Ctrl-C leaves no serving member with a blocked unit, and the run can still be resumed or undone."""

import itertools
import signal
from dataclasses import replace

import pytest

from tests.worlds import oracle
from tests.worlds.builders import product, wiped  # noqa: F401
from tests.worlds.harness import Command, type_in
from tests.worlds.test_backing_out import RECOVER, RESTORE, UNDO_ANYWAY, broken_cluster, with_restore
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


def test_a_second_ctrl_c_exits_without_touching_a_unit() -> None:
    world = broken_cluster("units")
    world.hazard = Hazard(1, "interrupt", when=blocked_and_serving)
    assert type_in(world, RESTORE).code == 130
    assert not any(host.unit.active for host in world.hosts)
