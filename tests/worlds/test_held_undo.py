"""An undo that leaves no quorum holds the old members, and the next `recover` starts them above the served revision."""

import itertools
from dataclasses import replace

import pytest

from fleetrecover.cluster.options import Remedy
from fleetrecover.facts import ContentComparison
from fleetrecover.planning.plan import RevisionAction
from tests.worlds import hosts, oracle
from tests.worlds.builders import off, on, product, serving, stopped, wiped  # noqa: F401
from tests.worlds.harness import Command, type_in
from tests.worlds.undone import (
    RECOVER,
    RESTORE,
    UNDO,
    UNDO_ANYWAY,
    broken_cluster,
    restored_from,
    revision_of,
    with_units,
)
from tests.worlds.world import Hazard, World

START_ANYWAY = replace(RECOVER, keep_revision=True)


def recovered(*, units: bool = False):
    """Return a cluster that was recovered without two disks, and those disks."""
    world = serving(3, writes=5)
    if units:
        with_units(world)
    disks = {name: world.host(name).disk for name in ("n2", "n3")}
    wiped(world, *disks)
    assert type_in(world, RECOVER).code == 0
    return world, disks


def held_with_disks_back(*, units: bool = False) -> tuple[World, int]:
    world, disks = recovered(units=units)
    seen = revision_of(world)
    answer = type_in(world, UNDO)
    assert (answer.code, answer.lowered_revision) == (0, False), answer.message
    assert "`fleetrecover recover`" in answer.next_steps.steps[0].text
    for name, disk in disks.items():
        world.host(name).disk = disk
    return world, seen


def reboot(world: World) -> None:
    names = [host.name for host in world.hosts]
    off(world, *names)
    on(world, *names)


@pytest.mark.parametrize("units", [False, True])
def test_no_boot_starts_held_members_and_recover_raises_them_and_restores_their_policies(units: bool) -> None:
    world, seen = held_with_disks_back(units=units)
    reboot(world)
    assert not any(host.process for host in world.hosts)
    answer = type_in(world, RECOVER)
    assert answer.code == 0, answer.message
    assert revision_of(world) > seen
    if units:
        assert [(host.unit.active, host.unit.held_by) for host in world.hosts] == [(True, "")] * 3
    else:
        reboot(world)
    assert len(oracle.serving(world)) == 3


def test_an_interrupted_undo_keeps_holding_and_an_interrupted_recover_keeps_raising() -> None:
    start, disks = recovered()
    seen = revision_of(start)
    for first, second in itertools.product(range(4, 30, 5), (1, 5, 12)):
        world = start.copy()
        world.hazard = Hazard(first, "interrupt")
        type_in(world, UNDO)
        world.hazard = None
        assert type_in(world, UNDO).code == 0
        for name, disk in disks.items():
            world.host(name).disk = disk
        world.hazard = Hazard(second, "interrupt")
        assert type_in(world, RECOVER).code == 130
        assert type_in(world, RECOVER).code == 0
        assert revision_of(world) > seen, world.log


def test_the_undo_of_a_restore_of_stopped_members_holds_them_too() -> None:
    _, world = restored_from("all stopped")
    seen = revision_of(world)
    assert [type_in(world, each).code for each in (UNDO, RECOVER)] == [0, 0]
    assert revision_of(world) > seen


def assert_plain_start(world: World, command: Command = RECOVER):
    answer = type_in(world, command)
    assert (answer.code, answer.plans[0].remedy) == (0, Remedy.START), answer.message
    return answer


def test_keep_revision_starts_held_members_and_says_what_to_restart() -> None:
    world, seen = held_with_disks_back()
    assert assert_plain_start(world, START_ANYWAY).plans[0].revision.action is RevisionAction.KEEP
    assert revision_of(world) < seen
    stopped(world)
    assert_plain_start(world)


def test_the_offered_undo_starts_held_members_beside_an_unreachable_host() -> None:
    world = serving(3, writes=5)
    off(world, "n2", "n3")
    assert type_in(world, Command("recover", frozenset({"n2", "n3"}))).code == 10
    run = world.last_run
    assert f"`fleetrecover undo {run} --keep-revision`" in type_in(world, UNDO).next_steps.text
    on(world, "n2")
    answer = type_in(world, Command("undo", run=run, keep_revision=True))
    assert "restart every kube-apiserver" in answer.next_steps.text
    assert [host.name for host in oracle.serving(world)] == ["n1", "n2"]


def test_an_undo_that_releases_held_members_is_resumed_wherever_it_was_interrupted() -> None:
    start = serving(3, writes=5)
    off(start, "n2", "n3")
    assert type_in(start, Command("recover", frozenset({"n2", "n3"}))).code == 10
    release = Command("undo", run=start.last_run, keep_revision=True)
    type_in(start, UNDO)
    on(start, "n2")
    for moment in itertools.count(1):
        world = start.copy()
        world.hazard = Hazard(moment, "interrupt")
        if type_in(world, release).code != 130:
            break
        world.hazard = None
        type_in(world, release)
        assert [host.name for host in oracle.serving(world)] == ["n1", "n2"], moment
    assert moment > 3


def test_an_undo_that_releases_held_members_moves_no_disk_that_was_put_back() -> None:
    world, _ = held_with_disks_back()
    disks = [host.disk for host in world.hosts[1:]]
    answer = type_in(world, UNDO_ANYWAY)
    assert (answer.code, answer.lowered_revision) == (0, True), answer.message
    assert [host.disk for host in world.hosts[1:]] == disks
    assert world.host("n1").containers[0].restart_policy == "always"


def test_a_quorum_that_was_started_by_hand_ends_the_hold() -> None:
    world, _ = held_with_disks_back()
    for host in world.hosts:
        world.start(host, host.containers[0].id)
    world.settle()
    stopped(world)
    assert_plain_start(world)


def test_a_start_after_an_undo_with_keep_revision_and_writes_is_plain() -> None:
    _, world = restored_from("one stopped")
    assert type_in(world, UNDO_ANYWAY).code == 0
    world.client_writes(3)
    stopped(world)
    assert_plain_start(world)


def test_a_start_after_the_undo_of_a_restore_that_never_served_is_plain() -> None:
    world = broken_cluster("all stopped")
    world.hazard = Hazard(1, "interrupt", when=lambda now: "original" in now.hosts[0].kept[now.last_run].parts)
    assert [type_in(world, each).code for each in (RESTORE, UNDO)] == [130, 0]
    assert_plain_start(world)


def test_a_raise_that_does_not_fit_is_refused_and_offers_the_start(monkeypatch) -> None:
    world, _ = held_with_disks_back()
    monkeypatch.setattr(hosts, "FREE", 10**6)
    answer = type_in(world, RECOVER)
    assert answer.code == 20
    assert "`fleetrecover recover --keep-revision`" in answer.refusal.hint


def test_members_that_differ_are_not_raised_from_one_of_them(monkeypatch) -> None:
    world, _ = held_with_disks_back()
    found = (ContentComparison(("n1", "n2"), 6, is_equal=False), ContentComparison(("n2", "n3"), 6, is_equal=True))

    def compare(survey, _transport, _cache, options):
        return survey if options.keep_revision else replace(survey, comparisons=found)

    monkeypatch.setattr("fleetrecover.flows.salvage.compare_contents_if_in_doubt", compare)
    answer = type_in(world, RECOVER)
    assert answer.code == 20, answer.message
    assert answer.refusal.hint.count("`fleetrecover recover --keep-revision`") == 1
    assert_plain_start(world, START_ANYWAY)


@pytest.mark.parametrize(("size", "dead", "is_told"), [(3, ("n2", "n3"), True), (5, ("n4", "n5"), False)])
def test_the_ending_says_if_the_absent_hosts_are_a_quorum(size: int, dead, is_told: bool) -> None:
    world = serving(size, writes=5)
    off(world, *dead)
    if size == 5:
        wiped(world, "n3")
    assert type_in(world, Command("recover", frozenset(dead))).code == 10
    answer = type_in(world, UNDO)
    assert answer.code == 21
    assert not any(host.process for host in world.hosts)
    assert "`fleetrecover recover`" in answer.next_steps.text
    assert ("can form a quorum by themselves" in answer.next_steps.text) is is_told


def test_the_undo_of_a_rebuild_of_a_cluster_that_served_is_refused_and_not_held() -> None:
    world = serving(3, writes=5)
    wiped(world, "n2", "n3")
    assert type_in(world, RECOVER).code == 0
    for host in world.hosts:
        record = host.kept[world.last_run]
        record.manifest = replace(record.manifest, was_available=True)
        record.parts["original"], record.no_data = world.host("n1").kept[world.last_run].parts["original"], False
        record.ran = frozenset(record.names)
    answer = type_in(world, UNDO)
    assert answer.code == 20
    assert "--keep-revision" in answer.refusal.hint
