"""The undo of a restore neither stops a serving cluster for good, nor lowers its revision unasked."""

import re
from dataclasses import replace

import pytest

from fleetrecover.flows.undo import flow as undo_flow
from tests.worlds import oracle
from tests.worlds.builders import off, on, product, serving  # noqa: F401
from tests.worlds.harness import Answer, Command, build_environment, type_in
from tests.worlds.undone import (
    RESTORE,
    UNDO,
    UNDO_ANYWAY,
    cancel_undo,
    has_raised,
    interrupt_undo,
    open_undos,
    restored_cluster,
    restored_from,
    with_member_that_cannot_start,
    with_restore,
)
from tests.worlds.world import Hazard, World


def refused(world: World, command: Command) -> Answer:
    stops, undos = world.stops, open_undos(world)
    answer = type_in(world, command)
    assert (answer.code, world.stops, open_undos(world)) == (20, stops, undos), answer.message
    return answer


def offered_backups(answer: Answer) -> list[str]:
    return re.findall(r"snapshot restore --replace-living (\w+):", answer.refusal.hint)


def delete_run_dir(world: World, name: str) -> None:
    world.host(name).kept.clear()


def delete_backup(world: World, name: str) -> None:
    del world.host(name).kept[world.last_run].parts["original"]


@pytest.mark.parametrize("delete", [delete_run_dir, delete_backup])
@pytest.mark.parametrize("was_cancelled", [False, True])
def test_a_serving_member_without_its_backup_refuses_the_undo_whatever_the_options(delete, was_cancelled) -> None:
    world, _, _ = restored_cluster()
    if was_cancelled:
        cancel_undo(world)
    delete(world, "n3")
    answer = refused(world, replace(UNDO_ANYWAY, whatever=True))
    assert "n3 serves the restored data" in answer.message and "--keep-revision" not in answer.refusal.hint
    assert len(offered_backups(answer)) == 1


def test_a_host_that_had_no_data_needs_no_backup() -> None:
    _, world = restored_from("two disks lost")
    assert type_in(world, UNDO).code == 0


def test_a_host_that_the_restore_left_out_does_not_refuse_the_undo() -> None:
    _, world = restored_from("cannot start")
    assert type_in(world, UNDO_ANYWAY).code == 0 and len(oracle.serving(world)) == 2


def test_an_undo_that_has_begun_is_not_refused_for_a_missing_backup() -> None:
    world, _, _ = restored_cluster()
    run = interrupt_undo(world, lambda now: len(oracle.serving(now)) < 3)
    delete_backup(world, oracle.serving(world)[0].name)
    assert type_in(world, Command("undo", run=run)).code != 20


@pytest.mark.parametrize("fault", ["one stopped", "first differs", "refilled"])
def test_an_undo_that_would_lower_the_revision_needs_the_option(fault: str) -> None:
    _, world = restored_from(fault)
    answer = refused(world, UNDO)
    assert f"`fleetrecover undo {world.last_run} --keep-revision`" in answer.refusal.hint
    answer = type_in(world, UNDO_ANYWAY)
    assert (answer.code, answer.lowered_revision, has_raised(world)) == (0, True, False)


@pytest.mark.parametrize(("fault", "outlier"), [("first differs", "n1"), ("last differs", "n3")])
def test_after_members_have_differed_the_majority_is_offered_and_started_first(fault: str, outlier: str) -> None:
    _, world = restored_from(fault)
    [offered] = offered_backups(refused(world, UNDO))
    assert offered != outlier
    world.hazard = Hazard(1, "interrupt", when=lambda now: is_running_old_data(now, outlier))
    assert type_in(world, UNDO_ANYWAY).code == 130
    assert all(is_running_old_data(world, host.name) for host in world.hosts)


def is_running_old_data(world: World, name: str) -> bool:
    host = world.host(name)
    return host.process is not None and "withdrawn" in host.kept[world.last_run].parts


def test_last_means_the_newest_run_even_if_that_is_undone() -> None:
    world, _, _ = restored_cluster()
    first = world.last_run
    with_restore(world)
    assert type_in(world, UNDO).code == 0
    stops = world.stops
    report = undo_flow.undo_run(build_environment(world, Answer(UNDO, 0)), UNDO.run)
    assert (report.outcome, report.previous_run, world.stops) == ("nothing", first, stops)


def test_last_finishes_an_undo_that_lacks_a_host() -> None:
    world, _, _ = restored_cluster()
    with_restore(world)
    second = world.last_run
    off(world, "n3")
    assert type_in(world, UNDO_ANYWAY).code == 21
    on(world, "n3")
    assert type_in(world, UNDO).code == 0
    assert {run for host in world.hosts for run, each in host.kept.items() if each.undone} == {second}
    assert world.host("n3").kept[second].undone


def test_the_option_does_not_prevent_a_raise() -> None:
    world, _, _ = restored_cluster()
    assert type_in(world, UNDO_ANYWAY).code == 0 and has_raised(world)


def test_no_option_is_needed_if_no_quorum_follows() -> None:
    _, world = restored_from("all stopped")
    assert type_in(world, UNDO).code == 0 and not oracle.serving(world)


def test_the_option_is_needed_also_if_the_restored_cluster_is_down_by_now() -> None:
    _, world = restored_from("one stopped")
    for host in world.hosts:
        world.stop(host, host.containers[0].id)
    world.settle()
    refused(world, UNDO)
    assert type_in(world, UNDO_ANYWAY).code == 0


def test_an_undo_that_began_without_a_raise_is_resumed_without_one_and_without_the_option() -> None:
    world, _, _ = restored_cluster()
    with_member_that_cannot_start(world)
    run = interrupt_undo(world, lambda now: not oracle.serving(now), UNDO_ANYWAY)
    assert (type_in(world, Command("undo", run=run)).code, has_raised(world)) == (0, False)
    assert type_in(world, RESTORE).code == 0


def test_an_undo_that_was_interrupted_in_a_later_runs_part_still_raises() -> None:
    world, _, _ = restored_cluster()
    first = world.last_run
    with_restore(world)
    assert type_in(world, UNDO).code == 0
    interrupt_undo(world, lambda now: not oracle.serving(now), Command("undo", run=first))
    answer = type_in(world, Command("undo", run=first))
    assert (answer.code, answer.lowered_revision) == (0, False), answer.message


@pytest.mark.parametrize("writes", [0, 1])
def test_the_plan_names_changes_without_a_revision_only_if_clients_have_written(monkeypatch, writes: int) -> None:
    world, shown = serving(3), []
    world.snapshot = world.hosts[0].disk
    with_restore(world)
    world.client_writes(writes)
    monkeypatch.setattr(undo_flow._Undo, "confirm", lambda _, seen: shown.extend(seen.plan.lost_writes))
    assert type_in(world, UNDO).code == 0
    assert any("users and roles" in line for line in shown) is bool(writes)
