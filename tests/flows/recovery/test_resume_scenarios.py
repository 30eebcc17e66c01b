"""An interrupted run is finished safely after hosts have lost data or an empty cluster has started beside it."""

from collections.abc import Callable
from dataclasses import replace

import pytest

from fleetrecover.facts import Survey
from tests.worlds.builders import (
    new_machine,
    off,
    on,
    product,  # noqa: F401 - pytest finds the fixture by its name
    say,
    serving,
    stopped,
    wiped,
)
from tests.worlds.harness import Command, type_in
from tests.worlds.outage_series import on_disks
from tests.worlds.scenarios import begun_beside_the_run, disturbed, hint, interrupted
from tests.worlds.world import World


def in_place_on(name: str) -> Callable[[World, str], bool]:
    """Whether a reseed has put that host's new data in place, and nobody serves."""
    return lambda made, run: (
        made.host(name).disk is not None and "original" in made.host(name).kept[run].parts and made.leader() is None
    )


@pytest.mark.slow
@pytest.mark.parametrize(("size", "lost"), [(2, ("n2",)), (3, ("n2", "n3")), (5, ("n3", "n4", "n5"))])
def test_recover_does_not_wait_for_reseeded_voters_that_lost_their_data(size: int, lost: tuple[str, ...]) -> None:
    """The survivor's new data lists them as voters, but their machines were replaced before they started."""
    made = serving(size, 10)
    wiped(made, *lost)
    made, _ = disturbed(made, "burn", lost[0], in_place_on("n1"))
    new_machine(made, *lost)
    codes = [say(made, "recover").code for _ in range(3)]
    assert codes[-1] in (0, 10), codes


def test_a_member_outside_the_inventory_does_not_keep_a_repair_open(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    made = serving(3, 10)
    wiped(made, "n1")
    whole = World.survey

    def without(seen: World, logs: bool = True) -> Survey:
        found = whole(seen, logs)
        return replace(found, fleet=made.fleet, nodes=tuple(node for node in found.nodes if node.name != "n3"))

    made.fleet = replace(made.fleet, hosts=made.fleet.hosts[:2])
    monkeypatch.setattr(World, "survey", without)
    assert say(made, "recover").code in (10, 22)
    again, looked = say(made, "recover"), say(made, "diagnose")
    assert (again.code, looked.code) == (10, 10), f"{again.message} -> {hint(again)}"


def test_a_run_is_not_closed_when_an_empty_cluster_was_bootstrapped_beside_it() -> None:
    """The run's backup is the only copy of the data, even once the new cluster has a higher revision."""
    made, run = begun_beside_the_run(writes=40)
    before = on_disks(made)
    looked, again = say(made, "diagnose"), say(made, "recover")
    closed = made.host("n1").kept[run].finished
    cleaned = say(made, "clean", run=run)
    lost = len(before - on_disks(made))
    told = f"diagnose {looked.code}, recover {again.code}, clean {cleaned.code}: {lost} writes are on no disk any more"
    assert looked.code != 0 and not closed and not lost, told


def test_an_empty_cluster_beside_an_open_runs_backup_is_not_healthy() -> None:
    """`undo` restores the data once the new containers are removed."""
    made, run = begun_beside_the_run(writes=0)
    possible = made.copy()
    stopped(possible)
    for host in possible.hosts:
        host.containers = [each for each in host.containers if each.name != "etcd"]  # docker rm etcd
    assert (say(possible, "undo", run=run).code, say(possible, "recover").code) == (0, 0)
    assert possible.leader() is not None
    looked = say(made, "diagnose")
    codes = [say(made, "recover").code for _ in range(3)]
    assert looked.code != 0, f"diagnose {looked.code}, {looked.message}; recover {codes}"


def test_a_reseed_continues_from_a_seeded_member_when_its_survivor_loses_its_data() -> None:
    """Only n2 has the 30 writes since the reseed, and an undo would discard them."""
    made = serving(3)
    wiped(made, "n2", "n3")
    made, run = interrupted(
        made,
        kind="interrupt",
        name="n3",
        where=lambda then, run: then.leader() is not None and not then.host("n1").kept[run].finished,
    )
    off(made, "n3")
    made.settle()
    made.client_writes(30)
    on(made, "n3")
    wiped(made, "n1", "n3")
    best = made.host("n2").disk
    assert best is not None
    answer, typed = say(made, "recover"), []
    if answer.code not in (0, 10):
        for whatever in (False, True):
            undone = type_in(made, Command("undo", run=run, whatever=whatever))
            typed.append(f"{undone.command}: {undone.code}")
        typed.append(f"recover: {say(made, 'recover').code}")
    leader = made.leader()
    assert leader is not None and leader.disk is not None
    lost = len(best.writes - leader.disk.writes)
    assert not lost, f"{answer.message} -> {answer.hints[0][0]}; {typed}: {lost} acknowledged writes serve no more"
