"""An undo that has stopped no member and moved no data binds nobody. Any other can only be finished."""

from dataclasses import replace

import pytest

from fleetrecover.cluster.options import Remedy
from fleetrecover.flows.undo import flow as undo_flow
from tests.worlds import oracle
from tests.worlds.builders import new_machine, off, on, product, serving, wiped  # noqa: F401
from tests.worlds.harness import Command, type_in
from tests.worlds.undone import (
    RECOVER,
    RESTORE,
    UNDO_ANYWAY,
    assert_every_screen_names_the_undo,
    cancel_undo,
    has_raised,
    interrupt_undo,
    open_undos,
    restored_cluster,
    restored_from,
    with_member_that_cannot_start,
)
from tests.worlds.world import World


def recovered() -> World:
    world = serving(3, writes=5)
    wiped(world, "n2", "n3")
    assert type_in(world, RECOVER).code == 0
    return world


def restored() -> World:
    return restored_cluster()[0]


def restored_with_units() -> World:
    return restored_from("units")[1]


def assert_serves(world: World, writes: set[int]) -> None:
    assert [writes <= host.disk.writes for host in oracle.serving(world)] == [True] * 3
    assert all(host.has_api_server and not (host.unit and host.unit.held_by) for host in world.hosts)
    assert not open_undos(world)


def write(world: World) -> set[int]:
    before = set(world.acknowledged)
    world.client_writes(5)
    return world.acknowledged - before


@pytest.mark.parametrize("prepare", [recovered, restored, restored_with_units])
@pytest.mark.parametrize("lost", [(), ("n1",), ("n3",), ("n2", "n3")])
def test_recover_cancels_an_idle_undo_and_keeps_the_writes_since(prepare, lost) -> None:
    world = prepare()
    cancel_undo(world)
    writes = write(world)
    wiped(world, *lost)
    world.settle()
    answer = type_in(world, RECOVER)
    assert answer.code == 0, answer.message
    assert_serves(world, writes)


def test_diagnose_names_an_idle_undo_and_recover_stops_no_member_for_it() -> None:
    world = restored_with_units()
    run = cancel_undo(world)
    first = world.hosts[0]
    first.unit = replace(first.unit, held_by=run, was_active=True)  # as an undo of 0.11.0 has left it
    [diagnosis] = type_in(world, Command("diagnose")).diagnoses
    assert diagnosis.remedy is Remedy.FINISH and "undo-idle" in {each.code for each in diagnosis.findings}
    stops = world.stops
    assert (type_in(world, RECOVER).code, world.stops) == (0, stops)


@pytest.mark.parametrize("prepare", [restored, restored_with_units])
def test_a_cluster_is_degraded_until_recover_has_started_what_an_idle_undo_stopped(prepare) -> None:
    world = prepare()
    cancel_undo(world)
    assert [type_in(world, Command(verb)).code for verb in ("diagnose", "verify", "recover")] == [10, 10, 0]
    assert [type_in(world, Command(verb)).code for verb in ("diagnose", "verify")] == [0, 0]


def test_a_new_machine_joins_after_an_idle_undo() -> None:
    world = recovered()
    cancel_undo(world)
    writes = write(world)
    new_machine(world, "n1")
    world.host("n1").has_api_server = True  # its installer has started one
    assert type_in(world, RECOVER).code == 0
    assert_serves(world, writes)


@pytest.mark.parametrize("prepare", [restored, restored_with_units])
def test_a_restore_cancels_an_idle_undo(prepare) -> None:
    world = prepare()
    cancel_undo(world)
    assert type_in(world, RESTORE).code == 0
    assert_serves(world, set())


def test_clean_cancels_an_idle_undo_before_it_deletes_the_record_of_what_was_stopped() -> None:
    world = recovered()
    run = cancel_undo(world)
    answer = type_in(world, Command("clean", run=run))
    assert answer.code == 0, answer.message
    assert_serves(world, set())


def test_a_recovery_that_lacks_only_its_last_mark_is_finished_after_an_idle_undo() -> None:
    world = recovered()
    for host in world.hosts:
        host.kept[world.last_run].finished = False
    cancel_undo(world)
    writes = write(world)
    assert type_in(world, RECOVER).code == 0
    assert_serves(world, writes)


def has_disabled_a_policy(world: World) -> bool:
    return any(each.restart_policy == "no" for host in world.hosts for each in host.containers)


@pytest.mark.parametrize("prepare", [recovered, restored])
@pytest.mark.parametrize("when", [has_disabled_a_policy, lambda now: len(oracle.serving(now)) < 3])
def test_an_undo_that_has_begun_its_first_fence_binds_although_a_quorum_serves(prepare, when) -> None:
    world = prepare()
    run = interrupt_undo(world, when)
    assert oracle.serving(world)
    assert_every_screen_names_the_undo(world, run)


def test_old_data_that_was_put_back_onto_empty_disks_binds() -> None:
    """Nothing is withdrawn there, and no member had to be stopped."""
    world = restored()
    wiped(world, "n1", "n2", "n3")
    run = interrupt_undo(world, lambda now: now.host("n1").disk, replace(UNDO_ANYWAY, whatever=True))
    assert_every_screen_names_the_undo(world, run)


def test_an_idle_undo_binds_only_while_a_host_cannot_be_read() -> None:
    world = recovered()
    cancel_undo(world)
    writes = write(world)
    off(world, "n3")
    answer = type_in(world, RECOVER)
    assert answer.code == 20 and "n3, which cannot be read" in answer.message
    on(world, "n3")
    assert type_in(world, RECOVER).code == 0
    assert_serves(world, writes)


@pytest.mark.parametrize("prepare", [recovered, restored])
@pytest.mark.parametrize("dead", [("n3",), ("n2", "n3")])
def test_hosts_that_are_declared_dead_keep_no_idle_undo_open(prepare, dead) -> None:
    world = prepare()
    cancel_undo(world)
    writes = write(world)
    off(world, *dead)
    assert f"`fleetrecover recover --dead {' --dead '.join(dead)}`" in type_in(world, RECOVER).refusal.hint
    answer = type_in(world, Command("recover", frozenset(dead)))
    assert answer.code == 10, answer.message
    assert writes <= world.host("n1").disk.writes and world.host("n1").has_api_server


def test_a_dead_host_that_returns_fenced_does_not_revive_the_undo() -> None:
    world = recovered()
    interrupt_undo(world, lambda now: len(oracle.serving(now)) < 3)
    [fenced] = (host.name for host in world.hosts if not host.process)
    off(world, fenced)
    assert type_in(world, Command("recover", frozenset({fenced}))).code == 10
    writes = write(world)
    on(world, fenced)
    world.host(fenced).has_api_server = True
    answer = type_in(world, RECOVER)
    assert answer.code == 0, answer.message
    assert_serves(world, writes)


def test_a_fenced_survivor_keeps_the_undo_open_beside_dead_hosts() -> None:
    world = recovered()
    interrupt_undo(world, lambda now: not any(host.process for host in now.hosts))
    off(world, "n2", "n3")
    answer = type_in(world, Command("recover", frozenset({"n2", "n3"})))
    assert answer.code == 20 and "only partly restored" in answer.message


@pytest.mark.parametrize("when", [open_undos, lambda now: len(oracle.serving(now)) < 3])
def test_a_resumed_undo_still_warns_of_the_quorum(monkeypatch, when) -> None:
    world, shown = recovered(), []
    run = interrupt_undo(world, when)
    monkeypatch.setattr(undo_flow._Undo, "confirm", lambda _, seen: shown.append(seen.plan.quorum_warning))
    assert type_in(world, Command("undo", run=run)).code == 0
    assert "will lose quorum" in shown[0]


def test_an_idle_undo_is_planned_anew_and_does_not_raise_without_a_member_that_has_failed_since() -> None:
    world = restored()
    run = cancel_undo(world)
    with_member_that_cannot_start(world)
    assert type_in(world, Command("undo", run=run)).code == 20
    assert (type_in(world, Command("undo", run=run, keep_revision=True)).code, has_raised(world)) == (0, False)
