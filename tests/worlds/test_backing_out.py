"""Each command that changes a serving cluster is interrupted after every effect, while clients write.

The operator then types what the screen offers: the undo, or the same command again. One host answers later than the others.
"""

from __future__ import annotations

import itertools
import re
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace

import pytest

from fleetrecover.cluster.options import Remedy
from fleetrecover.util.run_names import LAST
from tests.worlds import hosts, oracle
from tests.worlds.builders import off, on, product, serving, wiped  # noqa: F401
from tests.worlds.disks import ADD, Disk, Entry
from tests.worlds.harness import Answer, Clock, Command, type_in
from tests.worlds.world import Hazard, World

RESTORE, RECOVER, UNDO = Command("restore"), Command("recover"), Command("undo", run=LAST)
TASKS = tuple(Command("step", task=task) for task in ("fence", "keep-data", "member-add", "join", "start", "promote"))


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
    assert type_in(world, RESTORE).code == 0


def as_it_is(_world: World) -> None:
    """A restore needs no fault."""


JOBS: dict[str, tuple[Callable[[World], None], Sequence[Command]]] = {
    "restore": (as_it_is, (RESTORE,)),
    "repair": (with_damaged_member, (RECOVER,)),
    "single steps": (with_damaged_member, TASKS),
    "undo": (with_restore, (UNDO,)),
}


def interruptions(start: World, commands: Sequence[Command]) -> Iterator[tuple[World, Command]]:
    """Yield the world after each effect of each command, with the command that was interrupted there."""
    start = start.copy()
    for command in commands:
        for count in itertools.count(1):
            world = start.copy()
            world.hazard = Hazard(count, "interrupt")
            answer = type_in(world, command)
            world.hazard = None
            if answer.code != 130:
                assert answer.code == 0, f"{command}: {answer.message}"
                start = world
                break
            yield world, replace(command, run=world.last_run) if command.verb == "undo" else command


def revision_of(world: World) -> int:
    return min(host.disk.revision for host in oracle.serving(world))


def judge(before: World, world: World, command: Command) -> Answer:
    """Type the command, and check the rules that hold for either way out."""
    answer = type_in(world, command)
    world.settle()
    story = f"{command}: {answer.code} {answer.message}; {world.log}"
    is_task_done = command.verb == "step" and answer.code == 20  # it was interrupted after its last effect
    assert answer.code == 0 or is_task_done, story
    assert len(oracle.serving(world)) >= len(oracle.serving(before)), story
    assert all(host.has_api_server for host in world.hosts), story
    if command.verb == "undo" and not answer.message.startswith("nothing"):
        assert answer.is_available, story
        assert revision_of(world) >= revision_of(before), story
    return answer


@pytest.mark.long
@pytest.mark.parametrize(
    ("job", "size", "late"),
    [
        pytest.param(job, size, late, marks=() if late == "n1" and job != "undo" else pytest.mark.slow)
        for job in JOBS
        for size, late in ((3, "n1"), (3, "n3"), (5, "n4"))
    ],
)
def test_a_cluster_that_served_before_a_command_serves_after_either_way_out(job: str, size: int, late: str) -> None:
    prepare, commands = JOBS[job]
    start = busy_cluster(size, late)
    prepare(start)
    cuts = list(interruptions(start, commands))
    assert len(cuts) >= 10
    for interrupted, command in cuts:
        judge(start, interrupted.copy(), command)
        if not interrupted.offers_undo:
            continue
        world = interrupted.copy()
        judge(start, world, Command("undo", run=world.last_run))
        if interrupted.stops == start.stops:
            assert world.stops == start.stops, world.log
        if not any(host.kept[world.last_run].parts for host in interrupted.hosts if world.last_run in host.kept):
            assert all(world.acknowledged <= host.disk.writes for host in world.hosts), world.log


def given_up_restore(late: str = "n1") -> World:
    """A busy cluster whose restore was interrupted while the snapshot was tested."""
    world = busy_cluster(3, late)
    world.hazard = Hazard(1, "interrupt", when=lambda now: any(len(host.containers) > 1 for host in now.hosts))
    assert type_in(world, RESTORE).code == 130
    return world


@pytest.mark.parametrize("late", ["n1", "n2", "n3"])
def test_the_undo_of_a_restore_that_stopped_nothing_only_removes_its_files(late: str) -> None:
    world = given_up_restore(late)
    assert type_in(world, UNDO).code == 0
    assert world.stops == 0 and len(oracle.serving(world)) == 3
    assert all(len(host.containers) == 1 and not host.kept[world.last_run].files for host in world.hosts)


def test_the_undo_of_a_restore_that_stopped_one_member_starts_it_and_stops_no_other() -> None:
    world = busy_cluster(3, "n3")
    world.hazard = Hazard(1, "interrupt", when=lambda now: now.stops > 0)
    assert type_in(world, RESTORE).code == 130
    assert type_in(world, UNDO).code == 0
    assert world.stops == 1 and len(oracle.serving(world)) == 3


def test_an_undo_that_cannot_bring_a_serving_cluster_back_ends_with_22() -> None:
    world = busy_cluster(3, "n1")
    world.hazard = Hazard(1, "interrupt", when=lambda now: now.stops == 3)
    assert type_in(world, RESTORE).code == 130
    world.host("n2").is_broken = world.host("n3").is_broken = True
    answer = type_in(world, UNDO)
    assert (answer.code, oracle.serving(world)) == (22, []) and "has no quorum" in answer.message


def test_a_restore_that_stopped_nothing_does_not_block_a_later_recovery() -> None:
    world = given_up_restore()
    run = world.last_run
    answer = type_in(world, Command("diagnose"))
    assert any(code == "restore-idle" and f"undo {run}" in text for text, _, code in answer.hints)
    wiped(world, "n2", "n3")
    assert type_in(world, RECOVER).code == 0
    assert all(world.acknowledged <= host.disk.writes and host.kept[run].undone for host in world.hosts)


def test_a_restore_that_stopped_only_the_api_server_still_blocks_a_recovery() -> None:
    """Only that restore or its undo starts the API server again."""
    world = busy_cluster(3, "n1")
    world.hazard = Hazard(1, "interrupt", when=lambda now: not now.host("n1").has_api_server)
    assert type_in(world, RESTORE).code == 130
    assert type_in(world, RECOVER).code != 0
    assert type_in(world, UNDO).code == 0
    assert world.stops == 0 and world.host("n1").has_api_server


def test_a_name_that_now_means_another_snapshot_is_refused_until_the_advised_undo() -> None:
    world = given_up_restore()
    run, world.snapshot = world.last_run, world.host("n1").disk
    answer = type_in(world, RESTORE)
    assert answer.code == 20 and "now means" in answer.message and f"`fleetrecover undo {run}`" in answer.hints[0][0]
    assert [type_in(world, each).code for each in (Command("undo", run=run), RESTORE)] == [0, 0]
    assert all(world.snapshot.writes <= host.disk.writes for host in world.hosts)


def test_a_restore_after_a_disaster_records_the_hosts_as_they_are_then() -> None:
    """With the first run's record, its undo would leave the restored data on hosts that had none."""
    world = given_up_restore()
    run = world.last_run
    wiped(world, "n1", "n2", "n3")
    assert type_in(world, RESTORE).code == 0
    assert world.last_run != run and all(host.kept[run].undone and len(host.containers) == 1 for host in world.hosts)
    assert type_in(world, UNDO).code == 0
    assert [host.disk for host in world.hosts] == [None] * 3


def with_empty_side() -> World:
    """n1 has lost its data, and serves as an empty cluster of its own."""
    world = serving(3, writes=5)
    wiped(world, "n1")
    host = world.host("n1")
    host.disk = Disk(0xE1, 0x90, (Entry(1, ADD, 0x90, host.number),), term=1, commit=1, applied=1)
    world.start(host, host.containers[0].id)
    world.settle()
    return world


@pytest.mark.parametrize(("writes", "code"), [(False, 0), (True, 21)])
def test_a_repair_reads_an_empty_side_again_once_it_has_stopped_it(writes: bool, code: int) -> None:
    world = with_empty_side()
    world.is_busy = writes
    answer = type_in(world, Command("recover", survivor="n2"))
    assert (answer.plans[0].remedy, answer.code) == (Remedy.REPAIR, code), answer.message
    assert len(oracle.serving(world)) == 3
    if writes:
        assert "a client wrote to n1" in answer.message and world.host("n1").disk.cluster == 0xE1


@pytest.mark.parametrize(("writes", "code"), [(False, 0), (True, 21)])
def test_a_rebuild_reads_an_empty_side_again_once_it_has_stopped_it(writes: bool, code: int) -> None:
    world = with_empty_side()
    wiped(world, "n3")
    world.is_busy = writes
    answer = type_in(world, Command("recover", survivor="n2"))
    assert (answer.plans[0].remedy, answer.code) == (Remedy.RESET, code), answer.message
    if writes:
        assert "a client wrote to n1" in answer.message and world.host("n1").disk.cluster == 0xE1


def restored_cluster() -> tuple[World, frozenset[int], int]:
    """Return a cluster after a restore, the writes that it had before, and the revision that its clients have seen since."""
    world = busy_cluster(3, "n1")
    old = frozenset(world.acknowledged)
    with_restore(world)
    return world, old, revision_of(world)


def test_the_undo_of_a_restore_raises_the_revision_on_a_copy() -> None:
    world, old, seen = restored_cluster()
    backups = [host.kept[world.last_run].parts["original"] for host in world.hosts]
    answer = type_in(world, UNDO)
    assert (answer.code, answer.lowered_revision) == (0, False), answer.message
    assert revision_of(world) > seen and all(old <= host.disk.writes for host in world.hosts)
    assert [host.kept[max(host.kept)].parts["original"] for host in world.hosts] == backups
    assert type_in(world, Command("verify")).code == 0
    assert type_in(world, Command("undo", run=max(world.hosts[0].kept))).message == "nothing"


def test_without_space_for_a_copy_the_undo_starts_the_old_data_and_says_so(monkeypatch) -> None:
    world, old, seen = restored_cluster()
    monkeypatch.setattr(hosts, "FREE", 10**6)
    answer = type_in(world, UNDO)
    assert (answer.code, answer.lowered_revision) == (0, True) and "could not be raised" in answer.message
    assert revision_of(world) < seen and [old <= host.disk.writes for host in oracle.serving(world)] == [True] * 3


def test_with_a_host_away_the_last_lines_of_the_undo_say_what_to_restart() -> None:
    world, old, _ = restored_cluster()
    off(world, "n3")
    answer = type_in(world, UNDO)
    assert answer.code == 21 and [old <= host.disk.writes for host in oracle.serving(world)] == [True] * 2
    assert re.search(r"kube-apiserver.*kubelet on every node[^:]*$", answer.refusal.hint, re.DOTALL)


@pytest.mark.slow
@pytest.mark.parametrize(("kind", "name"), [("fail", "n1"), ("power", "n1"), ("power", "n3")])
def test_a_host_that_fails_at_any_point_of_the_undo_costs_no_write_and_blinds_no_client_in_silence(kind, name) -> None:
    start, old, seen = restored_cluster()
    run = start.last_run
    for count in itertools.count(1):
        world = start.copy()
        world.hazard = Hazard(count, kind, name)
        answers = [type_in(world, UNDO)]
        if world.hazard is not None:
            break
        on(world, name)
        if answers[0].code:
            answers.append(type_in(world, Command("undo", run=run)))
        story = f"{count}: {[(each.code, each.message) for each in answers]}"
        assert answers[-1].code == 0, story
        assert [old <= host.disk.writes for host in oracle.serving(world)] == [True] * 3, story
        assert all(host.has_api_server for host in world.hosts), story
        was_told = any(each.lowered_revision or "kubelet" in str(each.hints) for each in answers)
        assert revision_of(world) > seen or was_told, story
    assert count > 30


def test_an_earlier_restore_is_undone_after_an_undo_that_raised_the_revision() -> None:
    world, old, _ = restored_cluster()
    with_restore(world)
    assert type_in(world, UNDO).code == 0
    seen = revision_of(world)
    answer = type_in(world, UNDO)
    assert (answer.code, answer.lowered_revision) == (0, False), answer.message
    assert revision_of(world) > seen and [old <= host.disk.writes for host in oracle.serving(world)] == [True] * 3


def test_the_undo_of_a_recovery_raises_the_revision_if_a_returned_member_would_give_it_a_quorum() -> None:
    world = serving(3, writes=5)
    off(world, "n2", "n3")
    assert type_in(world, Command("recover", frozenset({"n2", "n3"}))).code == 10
    seen, alone = revision_of(world), world.copy()
    assert type_in(alone, UNDO).code == 21 and not oracle.serving(alone)
    on(world, "n2", "n3")
    answer = type_in(world, UNDO)
    assert answer.code == 0 and (revision_of(world) > seen or answer.lowered_revision), answer.message
