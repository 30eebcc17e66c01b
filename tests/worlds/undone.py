"""Broken and restored clusters, for the scenarios of `undo`."""

from collections.abc import Callable, Sequence
from dataclasses import replace

from fleetrecover.util.run_names import LAST
from tests.worlds import hosts, oracle
from tests.worlds.builders import serving, stopped, wiped
from tests.worlds.harness import Clock, Command, type_in
from tests.worlds.hints import product_commands
from tests.worlds.world import Hazard, World

RESTORE, RECOVER, UNDO = Command("restore"), Command("recover"), Command("undo", run=LAST)
UNDO_ANYWAY = replace(UNDO, keep_revision=True)


def busy_cluster(size: int, late: str) -> World:
    """A cluster that has taken writes since its snapshot."""
    Clock.count = 0
    world = serving(size, writes=5)
    world.snapshot = world.hosts[0].disk
    world.client_writes(3)
    world.is_busy, world.late_host = True, late
    return world


def with_damaged_member(world: World) -> None:
    host = world.host("n2")
    world.stop(host, host.containers[0].id)
    host.disk = replace(host.disk, sound=False)
    world.settle()


def with_restore(world: World) -> None:
    answer = type_in(world, RESTORE)
    assert answer.code == 0, answer.message


def revision_of(world: World) -> int:
    return min(host.disk.revision for host in oracle.serving(world))


def with_outlier(name: str) -> Callable[[World], None]:
    def skip_a_write(world: World) -> None:
        host = world.host(name)
        host.disk = replace(host.disk, skipped=frozenset({max(host.disk.writes)}))

    return skip_a_write


def with_member_that_cannot_start(world: World) -> None:
    host = world.hosts[-1]
    host.is_broken = True
    world.crash(host)
    world.settle()


def with_stopped_member(world: World) -> None:
    host = world.host("n2")
    host.change(host.containers[0].id, restart_policy="no")
    world.stop(host, host.containers[0].id)
    world.settle()


def with_empty_cluster(world: World) -> None:
    """Every member has lost its data, and has bootstrapped again. The snapshot is ahead of that cluster."""
    world.is_busy, world.late_host = False, ""
    wiped(world, *(host.name for host in world.hosts))
    for host in world.hosts:
        world.start(host, host.containers[0].id)
    world.settle()
    assert len(oracle.serving(world)) == len(world.hosts)


def with_refilled_cluster(world: World) -> None:
    """As Kubernetes does, clients have written to the empty cluster at once."""
    with_empty_cluster(world)
    world.client_writes(2)


def with_units(world: World) -> None:
    for host in world.hosts:
        host.change(host.containers[0].id, restart_policy="no")
        host.unit = hosts.Unit()


def with_two_disks_lost(world: World) -> None:
    wiped(world, *(host.name for host in world.hosts[1:]))


FAULTS: dict[str, Sequence[Callable[[World], None]]] = {
    "healthy": (),
    "first differs": (with_outlier("n1"),),
    "last differs": (with_outlier("n3"),),
    "cannot start": (with_member_that_cannot_start,),
    "one stopped": (with_stopped_member,),
    "damaged": (with_damaged_member,),
    "empty": (with_empty_cluster,),
    "refilled": (with_refilled_cluster,),
    "units": (with_units,),
    "units, one differs": (with_outlier("n2"), with_units),
    "units, empty": (with_refilled_cluster, with_units),
    "units, cannot start": (with_units, with_member_that_cannot_start),
    "all stopped": (stopped,),
    "two disks lost": (with_two_disks_lost,),
}


def broken_cluster(fault: str, size: int = 3) -> World:
    world = busy_cluster(size, "n1")
    for prepare in FAULTS[fault]:
        prepare(world)
    return world


def open_undos(world: World) -> set[str]:
    return {run for host in world.hosts for run, each in host.kept.items() if each.undoing and not each.undone}


def assert_every_screen_names_the_undo(world: World, run: str) -> Command:
    """Return the command that `diagnose` advises."""
    picture = world.picture()
    for verb in ("verify", "recover", "restore", "diagnose"):
        answer = type_in(world.copy() if verb == "diagnose" else world, Command(verb))
        advised = [text for text, _, code in answer.hints if code in ("error", "next", "undo-open")]
        commands = {(word, *arguments) for text in advised for word, arguments in product_commands(text)}
        assert answer.code and commands == {("undo", run)}, f"{verb}: {answer.code} {answer.hints}"
    assert [each[3:] for each in world.picture()] == [each[3:] for each in picture]
    return Command("undo", run=run)


def restored_from(fault: str) -> tuple[World, World]:
    """Return a broken cluster, and that cluster after a restore."""
    start = broken_cluster(fault)
    world = start.copy()
    with_restore(world)
    return start, world


def restored_cluster() -> tuple[World, frozenset[int], int]:
    """Return a cluster after a restore, the writes that it had before, and the revision that its clients have seen since."""
    world = busy_cluster(3, "n1")
    old = frozenset(world.acknowledged)
    with_restore(world)
    return world, old, revision_of(world)


def has_raised(world: World) -> bool:
    """Return whether a recovery of an undo is in effect."""
    return any(
        each.manifest.undoes and not each.undone for host in world.hosts for each in host.kept.values() if each.manifest
    )


def interrupt_undo(world: World, when, command: Command = UNDO) -> str:
    run, world.hazard = world.last_run, Hazard(1, "interrupt", when=when)
    assert type_in(world, command).code == 130
    return run


def cancel_undo(world: World) -> str:
    """Press Ctrl-C once the undo has done all that comes before its first stop."""
    return interrupt_undo(world, lambda now: not now.hosts[0].has_api_server, UNDO_ANYWAY)
