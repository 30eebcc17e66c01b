"""Regression tests for series of outages. Each asserts its state, and the invariants of `outage_series.py`.

If a change to the product moves a seed away from its state, write the scenario out like those in the last section.
"""

import random

import pytest

from fleetrecover.facts import RESEED
from fleetrecover.model import Fleet
from tests.worlds import manual_changes, outage_series
from tests.worlds.builders import new_machine, off, on, product, serving, wiped  # noqa: F401 - an autouse fixture
from tests.worlds.harness import Clock, Command, stopping_at_failures, undoing_with_keep_revision
from tests.worlds.manual_changes import live_with_people
from tests.worlds.regressions import available, fault, fenced, has_part, open_run


@pytest.fixture(autouse=True)
def renaming():
    with manual_changes.renaming():
        yield


def before(verb, life):
    """Check a life. Return the world before each command of that kind, and the command's answer."""
    assert life.failures == []
    return [(world, answer) for world, answer in life.typed if answer.command.verb == verb]


def records(world, run):
    return [host.kept[run] for host in world.hosts if run in host.kept]


def only_in(world, part):
    """Return the acknowledged writes that are only in the runs' directories of that name."""
    disks = [
        (where.endswith(f"/{part}"), disk) for host in world.hosts if not host.gone for where, disk in host.disks()
    ]
    there, elsewhere = ({w for inside, disk in disks if inside is side for w in disk.writes} for side in (True, False))
    return (there - elsewhere) & world.acknowledged


# --- seeds ---


def test_an_isolated_copy_remains_after_the_members_regained_quorum_by_themselves():
    assert any(
        available(world) and (kept := open_run(host)) and "booted" in kept.parts
        for world, _ in before("recover", outage_series.live(21080))
        for host in world.hosts
    )


def test_a_new_machine_bootstraps_under_the_name_of_a_reseeds_survivor():
    assert any(
        (kept := open_run(one))
        and (kept.manifest.survivor, kept.manifest.method) == ("n2", RESEED)
        and not two.kept
        and two.disk
        for world, _ in before("recover", outage_series.live(30555))
        for one, two in [world.hosts]
    )


@stopping_at_failures()
def test_a_host_loses_its_data_while_a_run_is_open():
    assert any(
        (kept := open_run(host)) and kept.recorded and not (kept.no_data or kept.parts or host.disk)
        for world, _ in before("recover", outage_series.live(31323))
        for host in world.hosts
    )


def test_clean_keeps_a_booted_copy_that_is_the_last_of_its_data():
    assert any(only_in(world, "booted") for world, _ in before("clean", outage_series.live(95001260)))


def test_an_undo_rolls_back_every_available_member():
    assert any(
        answer.code in (0, 21) and all(answer.command.run in world.hosts[n - 1].kept for n in available(world))
        for world, answer in before("undo", outage_series.live(2252))
        if available(world)
    )


def test_a_member_returns_after_two_resets_with_more_than_the_first_one_kept():
    world, _ = before("recover", live_with_people(5000392))[-1]
    resets = [
        kept.parts["original"]
        for _, kept in sorted((pair for host in world.hosts for pair in host.kept.items()), key=lambda pair: pair[0])
        if kept.finished and not kept.undone and kept.manifest.is_on_survivor("")
    ]
    returned = world.hosts[3]
    assert len(resets) == 2 and returned.accessible and not returned.kept
    assert (returned.disk.writes & world.acknowledged) - resets[0].writes


@undoing_with_keep_revision()
def test_two_bastions_with_different_host_names_record_the_same_run():
    assert any(
        len({kept.manifest.naming for kept in records(world, answer.command.run)}) == 2
        for world, answer in before("undo", live_with_people(5000018))
    )


@stopping_at_failures()
def test_a_container_is_recreated_after_an_open_run_recorded_it():
    assert any(
        (kept := open_run(host)) and kept.names and (own := host.named("etcd")) and own.id not in kept.names
        for world, _ in before("recover", live_with_people(5020175))
        for host in world.hosts
    )


def test_a_renamed_survivors_backup_is_found_beside_a_newly_bootstrapped_cluster():
    world, _ = before("recover", live_with_people(6001920))[-1]
    backup = open_run(world.hosts[1])
    assert backup.manifest.is_on_survivor("") and backup.manifest.survivor not in [
        host.name for host in world.fleet.hosts
    ]
    assert available(world) == {1, 2} and not backup.parts["original"].writes & world.hosts[1].disk.writes


def test_a_run_records_a_container_that_another_run_has_fenced():
    assert any(
        name != "etcd" and kept.policies[container] == "no"
        for world, _ in before("recover", live_with_people(6000688))
        for host in world.hosts
        for kept in host.kept.values()
        for container, name in kept.names.items()
    )


@undoing_with_keep_revision()
def test_an_undo_follows_a_planned_reset_that_moved_no_data_and_replaced_a_member():
    world, answer = before("undo", live_with_people(5021930))[-1]
    run = records(world, answer.command.run)
    assert any(kept.manifest.kind == "reset" for kept in run) and not any(kept.parts for kept in run)
    assert world.hosts[2].disk.member != world.hosts[2].kept[min(world.hosts[2].kept)].parts["withdrawn"].member


def test_an_undo_of_a_repair_follows_two_reseeds_with_a_manual_restore_between_them():
    life = live_with_people(46102955)
    host = life.world.hosts[1]
    first, second = (kept for _, kept in sorted(host.kept.items()) if kept.manifest.survivor and not kept.undone)
    [restored] = [n for n, line in enumerate(life.story) if "is restored by hand" in line]
    recovered = [n for n, line in enumerate(life.story) if line.startswith("$ recover") and "recovered" in line]
    assert first.manifest.method == second.manifest.method == RESEED and recovered[0] < restored < recovered[-2]
    repairs = {run for each in life.world.hosts for run, kept in each.kept.items() if kept.manifest.kind == "repair"}
    assert repairs & {answer.command.run for _, answer in before("undo", life)}


# --- written out ---


def healthy(size):
    """Return a life that starts with a healthy cluster, and its world."""
    Clock.count = 0
    life = manual_changes.Life(serving(size), random.Random(0))
    return life, life.world


def burn(world, name):
    world.host(name).gone = True
    off(world, name)


def clean_all(life):
    """Take writes, then clean every run, the latest first."""
    life.world.client_writes(12)
    for run in sorted({run for host in life.world.hosts for run in host.kept}, reverse=True):
        life.type_in(Command("clean", run=run))
    assert life.failures == []


def test_an_earlier_runs_backup_survives_when_a_later_run_is_cleaned_first():
    life, world = healthy(3)
    wiped(world, "n2", "n3")
    first = life.recover().plans[-1].run
    world.client_writes(3)
    life.type_in(Command("undo", run=first))
    assert life.recover().plans[-1].run > first and only_in(world, "withdrawn")
    clean_all(life)


def test_data_that_an_undo_withdrew_survives_clean_after_its_survivor_is_destroyed():
    life, world = healthy(3)
    off(world, "n3")
    wiped(world, "n2")
    plan = life.recover(fault("interrupt", when=available)).plans[-1]
    world.client_writes(3)
    life.type_in(Command("undo", run=plan.run, whatever=True))
    on(world, "n3")
    life.recover()
    burn(world, "n1")
    life.recover()
    new_machine(world, "n1")
    assert life.recover().code == 0 and plan.survivor == "n1" and only_in(world, "withdrawn")
    clean_all(life)


def test_an_open_runs_survivor_is_in_no_inventory_while_the_cluster_is_available():
    life, world = healthy(3)
    wiped(world, "n2", "n3")
    life.recover(fault("interrupt", when=available))
    burn(world, "n1")
    new_machine(world, "n1")
    manual_changes.NAMES.update({number: f"a{number}" for number in (1, 2, 3)})
    world.fleet = Fleet("world", tuple(map(manual_changes.called, (1, 2, 3))))
    manual_changes.remade(world, world.hosts[2])
    assert open_run(world.hosts[1]).manifest.survivor == "n1" and available(world)
    life.close()
    assert (life.end, life.failures) == ("well", [])


def test_members_that_an_undo_left_without_a_restart_policy_get_one_again():
    life, world = healthy(6)
    wiped(world, "n2", "n3", "n4", "n5", "n6")
    off(world, "n2", "n3")
    on(world, "n2", "n3")  # they run without data, so the undo must not start them
    run = life.recover().plans[-1].run
    life.type_in(Command("undo", run=run))
    assert [host.named("etcd").restart_policy for host in world.hosts[1:3]] == ["no", "no"]
    life.close()
    assert (life.end, life.failures) == ("well", [])


def test_clean_keeps_a_staged_copy_with_a_write_that_the_recovered_cluster_lacks():
    life, world = healthy(3)
    off(world, "n2")
    world.client_writes(1)
    wiped(world, "n1")
    life.recover(fault("burn", "n3", when=has_part("work", "n1")))
    manual_changes.remade(world, world.host("n1"))
    new_machine(world, "n3")
    on(world, "n2")
    assert life.recover().code == 0 and len(only_in(world, "work")) == 1
    clean_all(life)


def test_a_run_whose_survivor_was_destroyed_is_finished_once_a_quorum_is_available():
    life, world = healthy(5)
    wiped(world, "n2", "n5")
    off(world, "n1", "n3")
    life.recover(fault("burn", "n4", when=has_part("work", "n2")))
    for name in ("n2", "n5"):
        manual_changes.remade(world, world.host(name))
    on(world, "n1", "n3")
    new_machine(world, "n4")
    assert open_run(world.host("n2")).manifest.survivor == "n4" and available(world)
    life.close()
    assert (life.end, life.failures) == ("well", [])


def test_an_undo_is_repeated_after_another_run_added_the_host_that_it_missed():
    life, world = healthy(3)
    wiped(world, "n2", "n3")
    run = life.recover(fault("power", "n2", when=fenced("n2"))).plans[-1].run
    life.type_in(Command("undo", run=run, whatever=True))
    life.recover()
    world.client_writes(3)
    on(world, "n2")
    life.recover()
    assert available(world) == {1, 2, 3} and max(world.host("n2").kept) > run
    assert not world.host("n2").kept[run].undone
    life.type_in(Command("undo", run=run))
    clean_all(life)
