"""Each command that changes a serving cluster is interrupted after every effect, while clients write.

The operator then types what the screen offers: the undo, or the same command again. One host answers later than the others.
A restore and its undo also begin from broken clusters, and there the operator asks `diagnose` what to do.
"""

import itertools
import re
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace

import pytest

from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.flows.recovery.flow import recover
from fleetrecover.flows.undo import flow as undo_flow
from fleetrecover.util.run_names import LAST
from tests.worlds import hosts, oracle
from tests.worlds.builders import off, on, product, serving, stopped, wiped  # noqa: F401
from tests.worlds.disks import ADD, Disk, Entry
from tests.worlds.harness import Answer, Command, build_environment, survey_of, type_in
from tests.worlds.undone import (
    FAULTS,
    RECOVER,
    RESTORE,
    UNDO,
    UNDO_ANYWAY,
    assert_every_screen_names_the_undo,
    broken_cluster,
    busy_cluster,
    has_raised,
    open_undos,
    restored_cluster,
    restored_from,
    revision_of,
    with_damaged_member,
    with_member_that_cannot_start,
    with_outlier,
    with_restore,
)
from tests.worlds.world import Hazard, World

TASKS = tuple(Command("step", task=task) for task in ("fence", "keep-data", "member-add", "join", "start", "promote"))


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


def screens(world: World) -> dict[str, object]:
    """Return what the commands say of the cluster, without the note about an idle restore."""
    said: dict[str, object] = {
        verb: type_in(world.copy(), Command(verb)).code for verb in ("diagnose", "verify", "recover")
    }
    [diagnosis] = type_in(world.copy(), Command("diagnose")).diagnoses
    said["findings"] = sorted((each.code, each.node) for each in diagnosis.findings if each.code != "restore-idle")
    return said


def has_stopped_nothing(start: World, world: World) -> bool:
    """Return whether the run has not reached the stage that stops etcd and the API servers."""
    has_fenced = any(each.name_before_backup for host in world.hosts for each in host.containers)
    has_moved_data = any(each.parts for host in world.hosts for each in host.kept.values())
    has_api_servers = all(host.has_api_server for host in world.hosts)
    return world.stops == start.stops and has_api_servers and not has_fenced and not has_moved_data


def contents(world: World, writes: frozenset[int]) -> list[frozenset[int] | None]:
    """Return which of these writes each member's database has, or has in its log and will apply."""
    return [host.disk and (host.disk.writes - host.disk.skipped) & writes for host in world.hosts]


def snapshot_copies(world: World) -> set[tuple[str, str]]:
    return {(host.name, run) for host in world.hosts for run, each in host.kept.items() if "snapshot.db" in each.files}


def assert_backed_out(start: World, interrupted: World, undo: Command) -> None:
    """Type the undo, and check that the cluster is as it was before the restore."""
    world, writes = interrupted.copy(), frozenset(start.acknowledged)
    answer = type_in(world, replace(undo, keep_revision=True))
    world.settle()
    story = f"{answer.code} {answer.message}; {world.log}"
    assert answer.code == 0, story
    assert contents(world, writes) == contents(start, writes), story
    assert {host.name for host in oracle.serving(world)} >= {host.name for host in oracle.serving(start)}, story
    assert snapshot_copies(world) >= snapshot_copies(interrupted), story
    [diagnosis] = (diagnosed := type_in(world, Command("diagnose"))).diagnoses
    assert diagnosis.open_run is None and not open_undos(world), story
    assert diagnosed.code == type_in(start.copy(), Command("diagnose")).code, story
    assert type_in(world, RESTORE).code == 0, story


@pytest.mark.parametrize("fault", FAULTS)
def test_after_a_restore_and_its_undo_a_broken_cluster_is_as_it_was(fault: str) -> None:
    assert_backed_out(*restored_from(fault), UNDO)


@pytest.mark.parametrize("fault", ["refilled", "units"])
def test_a_restore_that_was_given_up_in_its_trial_changes_no_finding_and_blocks_no_unit(fault: str) -> None:
    start, world = broken_cluster(fault), given_up_restore(fault=fault)
    assert not any(host.unit and host.unit.held_by for host in world.hosts)
    assert screens(world) == screens(start)
    assert_backed_out(start, world, UNDO)


@pytest.mark.slow
@pytest.mark.parametrize(("fault", "size"), [*((fault, 3) for fault in FAULTS), ("last differs", 5), ("units", 5)])
def test_a_restore_of_a_broken_cluster_can_be_backed_out_of_after_every_effect(fault: str, size: int) -> None:
    start = broken_cluster(fault, size)
    before, idle = screens(start), 0
    for world, _ in interruptions(start, (RESTORE,)):
        if has_stopped_nothing(start, world):
            idle += 1
            assert not any(host.unit and host.unit.held_by for host in world.hosts), world.log
            assert screens(world) == before, world.log
        elif not any(host.kept[run].finished for host in world.hosts for run in host.kept):
            assert type_in(world.copy(), Command("diagnose")).code != 0, world.log
            assert type_in(world.copy(), RESTORE).code == 0, world.log
        assert_backed_out(start, world, replace(UNDO, whatever=True))
    assert idle >= 10


@pytest.mark.slow
@pytest.mark.parametrize("fault", FAULTS)
def test_an_undo_on_a_broken_cluster_is_finished_as_diagnose_says_after_every_effect(fault: str) -> None:
    start, restored = restored_from(fault)
    cuts = [world for world, _ in interruptions(restored, (UNDO_ANYWAY,)) if open_undos(world)]
    assert len(cuts) >= 10
    for world in cuts:
        run = min(world.hosts[0].kept)
        if any(each.idle_undo for node in survey_of(None, world.copy()).nodes for each in node.run_dirs):
            assert world.stops == restored.stops, world.log
        else:
            assert_every_screen_names_the_undo(world, run)
        assert_backed_out(start, world, Command("undo", run=run))


def given_up_restore(late: str = "n1", fault: str = "healthy") -> World:
    """A busy cluster whose restore was interrupted while the snapshot was tested."""
    world = broken_cluster(fault)
    world.late_host = world.late_host and late
    world.hazard = Hazard(1, "interrupt", when=lambda now: any(len(host.containers) > 1 for host in now.hosts))
    assert type_in(world, RESTORE).code == 130
    return world


@pytest.mark.parametrize("late", ["n1", "n2", "n3"])
def test_the_undo_of_a_restore_that_stopped_nothing_stops_nothing_and_keeps_its_snapshot(late: str) -> None:
    world = given_up_restore(late)
    assert type_in(world, UNDO).code == 0
    assert world.stops == 0 and len(oracle.serving(world)) == 3
    assert all(len(host.containers) == 1 for host in world.hosts)
    assert snapshot_copies(world) == {("n1", world.last_run)}


def test_the_undo_of_a_restore_that_has_only_staged_its_data_removes_that_and_reports_no_change() -> None:
    world = busy_cluster(3, "n1")
    world.hazard = Hazard(1, "interrupt", when=lambda now: any(each.restored for each in now.hosts[0].kept.values()))
    assert type_in(world, RESTORE).code == 130
    report = undo_flow.undo_run(build_environment(world, Answer(UNDO, 0)), LAST)
    assert (report.changed_members, report.written_since, report.lowered_revision) == (False, 0, False)
    assert world.hosts[0].kept[world.last_run].restored is None


def test_the_undo_of_a_restore_that_stopped_one_member_starts_it_and_stops_no_other() -> None:
    world = busy_cluster(3, "n3")
    world.hazard = Hazard(1, "interrupt", when=lambda now: now.stops > 0)
    assert type_in(world, RESTORE).code == 130
    answer = type_in(world, UNDO)
    assert (answer.code, answer.lowered_revision) == (0, False)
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
    answer = type_in(world, UNDO_ANYWAY)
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
    first = world.last_run
    with_restore(world)
    assert type_in(world, UNDO).code == 0
    seen = revision_of(world)
    answer = type_in(world, Command("undo", run=first))
    assert (answer.code, answer.lowered_revision) == (0, False), answer.message
    assert revision_of(world) > seen and [old <= host.disk.writes for host in oracle.serving(world)] == [True] * 3


def test_the_undo_of_a_recovery_says_what_to_restart_if_a_returned_member_gives_it_a_quorum() -> None:
    world = serving(3, writes=5)
    off(world, "n2", "n3")
    assert type_in(world, Command("recover", frozenset({"n2", "n3"}))).code == 10
    seen, alone = revision_of(world), world.copy()
    assert type_in(alone, UNDO).code == 21 and not oracle.serving(alone)
    on(world, "n2", "n3")
    assert type_in(world, UNDO).code == 20
    answer = type_in(world, UNDO_ANYWAY)
    assert (answer.code, answer.lowered_revision) == (0, True), answer.message
    assert revision_of(world) < seen and len(world.hosts[0].kept) == 1


# --- when an undo raises the revision, and when it does not ---


def assert_undone_without_raise(world: World, run: str = LAST, *, keep_revision: bool = False) -> Answer:
    answer = type_in(world, Command("undo", run=run, keep_revision=keep_revision))
    assert (answer.code, answer.lowered_revision, has_raised(world)) == (0, True, False), answer.message
    return answer


def is_raising(world: World) -> bool:
    return has_raised(world) and not any(host.process for host in world.hosts)


def is_serving_raised_data(world: World) -> bool:
    return has_raised(world) and bool(oracle.serving(world))


def interrupted_undo(when: Callable[[World], object]) -> tuple[World, str]:
    """Return a cluster whose undo of a restore was interrupted at the first effect that leaves such a state."""
    world, _, _ = restored_cluster()
    run, world.hazard = world.last_run, Hazard(1, "interrupt", when=when)
    assert type_in(world, UNDO).code == 130
    return world, run


@pytest.mark.parametrize("size", [1, 3])
def test_the_undo_of_a_restore_of_members_that_agreed_raises_the_revision(size: int) -> None:
    world = busy_cluster(size, "n1")
    with_restore(world)
    assert type_in(world, UNDO).code == 0 and has_raised(world)


def test_a_snapshot_of_the_latest_revision_does_not_prevent_the_raise() -> None:
    world = serving(3)
    world.snapshot = world.hosts[0].disk
    with_restore(world)
    assert type_in(world, UNDO).code == 0 and has_raised(world)


def test_the_undo_of_a_restore_by_an_earlier_release_starts_the_old_data() -> None:
    world, _, _ = restored_cluster()
    for host in world.hosts:
        record = host.kept[world.last_run]
        record.note = {key: value for key, value in record.note.items() if key != "agreed"}
    assert_undone_without_raise(world, keep_revision=True)


def test_members_whose_hashes_are_unknown_do_not_count_as_agreeing(monkeypatch) -> None:
    monkeypatch.setattr("fleetrecover.flows.restore.observe.collect_member_hashes", lambda *_: None)
    assert_undone_without_raise(restored_cluster()[0], keep_revision=True)


def test_a_member_that_cannot_start_since_the_restore_prevents_the_raise() -> None:
    world, _, _ = restored_cluster()
    with_member_that_cannot_start(world)
    assert_undone_without_raise(world, keep_revision=True)
    assert not open_undos(world) and type_in(world, RESTORE).code == 0


def test_an_idle_restore_is_not_resumed_with_its_record_if_the_members_have_come_to_differ() -> None:
    world = given_up_restore()
    with_outlier("n1")(world)
    with_restore(world)
    assert_undone_without_raise(world, keep_revision=True)


def test_an_undo_refuses_if_a_member_fails_during_its_prompt(monkeypatch) -> None:
    """The operator has agreed to a raise, and would not know that clients must be restarted."""
    world, _, _ = restored_cluster()
    monkeypatch.setattr(undo_flow._Undo, "confirm", lambda *_: with_member_that_cannot_start(world))
    answer = type_in(world, UNDO_ANYWAY)
    assert (answer.code, open_undos(world)) == (20, set()) and "changed while" in answer.message


def test_an_undo_that_is_resumed_before_its_raise_still_raises() -> None:
    world, run = interrupted_undo(lambda now: not any(host.process for host in now.hosts))
    assert type_in(world, Command("undo", run=run)).code == 0 and has_raised(world)


def test_an_undo_that_is_resumed_without_a_host_does_not_begin_a_raise() -> None:
    world, run = interrupted_undo(lambda now: not any(host.process for host in now.hosts))
    off(world, "n3")
    answer = type_in(world, Command("undo", run=run))
    assert (answer.code, len(oracle.serving(world))) == (21, 2) and "could not be raised" not in answer.message
    assert [len(host.kept) for host in world.hosts] == [1] * 3


@pytest.mark.parametrize("is_finished_on_others", [False, True])
def test_an_undo_that_has_started_the_old_data_does_not_stop_it_again_for_a_raise(is_finished_on_others: bool) -> None:
    world, _, _ = restored_cluster()
    run = world.last_run
    off(world, "n3")
    if not is_finished_on_others:
        world.hazard = Hazard(1, "interrupt", when=lambda now: now.stops > 4 and oracle.serving(now))
    assert type_in(world, UNDO_ANYWAY).code == (21 if is_finished_on_others else 130)
    on(world, "n3")
    stops = world.stops
    answer = assert_undone_without_raise(world, run)
    assert world.stops <= stops + 1 and "could not be raised" not in answer.message


def test_a_raise_that_fails_before_it_serves_is_rolled_back_and_the_old_data_starts() -> None:
    world, old, _ = restored_cluster()
    world.hazard = Hazard(8, "fail", "n1", when=is_raising)
    assert "could not be raised" in assert_undone_without_raise(world).message
    assert [old <= host.disk.writes for host in oracle.serving(world)] == [True] * 3


def test_a_raise_that_fails_after_clients_have_written_is_not_rolled_back() -> None:
    world, _, _ = restored_cluster()
    run, before = world.last_run, set(world.acknowledged)
    world.host("n3").is_broken = True
    answer = type_in(world, UNDO)
    assert (answer.code, has_raised(world)) == (21, True), answer.message
    assert "still to do" in answer.message and "reachable" not in answer.refusal.hint
    assert all(host.has_api_server for host in world.hosts)
    latest = max(world.acknowledged - before)
    world.host("n3").is_broken = False
    world.settle()
    assert type_in(world, assert_every_screen_names_the_undo(world, run)).code == 0
    assert [latest in host.disk.writes for host in oracle.serving(world)] == [True] * 3


def stuck_undo(*broken: str, lost: Sequence[str] = ()) -> tuple[World, str]:
    """Five members whose undo has failed after its raise. Afterwards, the hosts `lost` lose their data."""
    world = busy_cluster(5, "n1")
    with_restore(world)
    run = world.last_run
    for name in broken:
        world.host(name).is_broken = True
    assert type_in(world, UNDO).code == 21
    wiped(world, *lost)
    world.settle()
    return world, run


def test_recover_replaces_a_member_that_an_open_undo_cannot_replace() -> None:
    """etcd adds no member while the voter n5 is down, and an undo removes no voter."""
    world, run = stuck_undo("n5", lost=["n4"])
    acknowledged = max(world.acknowledged)
    assert type_in(world, RECOVER).code == 10
    assert [acknowledged in host.disk.writes for host in oracle.serving(world)] == [True] * 4
    assert type_in(world, assert_every_screen_names_the_undo(world, run)).code == 0
    assert not open_undos(world) and len(oracle.serving(world)) == 4


@pytest.mark.parametrize(("broken", "lost"), [(["n4", "n5"], []), (["n5"], ["n5"]), (["n5"], ["n3", "n4"])])
def test_an_open_undo_keeps_every_other_state_of_its_raise(broken: list[str], lost: list[str]) -> None:
    assert_every_screen_names_the_undo(*stuck_undo(*broken, lost=lost))


def test_a_raise_that_has_no_quorum_starts_no_api_server() -> None:
    world, _, _ = restored_cluster()
    world.host("n2").is_broken = world.host("n3").is_broken = True
    assert type_in(world, UNDO).code == 21
    assert has_raised(world) and not any(host.has_api_server for host in world.hosts)


def test_an_undo_whose_own_stages_fail_begins_no_raise() -> None:
    world, _, _ = restored_cluster()
    world.hazard = Hazard(1, "fail", "n2", when=lambda now: now.host("n2").disk is None)
    assert "n2: it did not work this once" in assert_undone_without_raise(world).message


def test_a_raise_cannot_be_undone_once_its_restore_is_cleaned() -> None:
    world, _, _ = restored_cluster()
    run = world.last_run
    assert type_in(world, UNDO).code == 0
    for host in world.hosts:
        del host.kept[run]
    answer = type_in(world, Command("undo", run=max(world.hosts[0].kept)))
    assert answer.code == 20 and "is part of the undo" in answer.message


@pytest.mark.parametrize("is_idle", [False, True])
def test_only_the_undo_of_a_restore_that_replaced_the_data_releases_marks(monkeypatch, is_idle: bool) -> None:
    world, released = given_up_restore() if is_idle else restored_cluster()[0], []
    run = world.last_run
    monkeypatch.setattr(undo_flow, "release_marks_of_undone_restore", lambda *given: released.append(given[-1]))
    assert type_in(world, UNDO).code == 0
    assert released == ([] if is_idle else [run])


def test_an_earlier_undo_that_finds_it_cannot_raise_after_all_says_what_to_restart(monkeypatch) -> None:
    world, _, _ = restored_cluster()
    first = world.last_run
    with_restore(world)
    assert type_in(world, UNDO).code == 0
    monkeypatch.setattr("fleetrecover.planning.undo.planner.can_raise_revision", lambda *_: has_raised(world))
    assert_undone_without_raise(world, first)


@pytest.mark.parametrize("when", [lambda now: len(oracle.serving(now)) < 3, is_raising, is_serving_raised_data])
def test_while_an_undo_is_open_every_screen_names_it(when) -> None:
    world, run = interrupted_undo(when)
    assert type_in(world, assert_every_screen_names_the_undo(world, run)).code == 0


def test_a_raise_that_an_earlier_release_left_open_is_finished() -> None:
    world, run = interrupted_undo(is_raising)
    for host in world.hosts:
        host.kept[run].note = {key: value for key, value in host.kept[run].note.items() if key != "agreed"}
    assert type_in(world, Command("undo", run=run)).code == 0
    assert has_raised(world) and len(oracle.serving(world)) == 3 and not open_undos(world)


def test_a_host_that_is_gone_during_the_raise_is_removed_as_the_undo_advises() -> None:
    world, run = interrupted_undo(is_serving_raised_data)
    off(world, "n3")
    answer = type_in(world, Command("undo", run=run))
    assert answer.code == 21 and "recover --dead n3" in answer.refusal.hint
    recovered = type_in(world, Command("recover", frozenset({"n3"})))
    assert recovered.code == 10, recovered.message
    assert type_in(world, Command("undo", run=run)).code == 21
    assert not any(host.kept[run].undoing and not host.kept[run].undone for host in world.hosts[:2])
    assert [host.has_api_server for host in oracle.serving(world)] == [True] * 2


@pytest.mark.parametrize("names", [("n3",), ("n2", "n3")])
@pytest.mark.parametrize("when", [is_raising, is_serving_raised_data])
def test_an_open_undo_can_be_finished_after_disks_are_lost(when, names) -> None:
    world, run = interrupted_undo(when)
    wiped(world, *names)
    answer = type_in(world, assert_every_screen_names_the_undo(world, run))
    assert not open_undos(world), f"{answer.code} {answer.message} {answer.hints}"
    assert type_in(world, RECOVER).code == 0


def test_a_restore_that_was_killed_with_a_unit_blocked_is_open_until_its_undo() -> None:
    """Version 0.10.0 blocked the units before the trial, and left them so after Ctrl-C."""
    world = given_up_restore(fault="units")
    world.host("n2").unit = hosts.Unit(held_by=world.last_run, was_active=True)
    answer = type_in(world, Command("diagnose"))
    assert answer.code == 10 and answer.diagnoses[0].cause.code == "restore-open"
    assert type_in(world, UNDO).code == 0
    assert (world.stops, world.host("n2").unit.held_by) == (0, "")


@pytest.mark.parametrize("count", [1, 4])
def test_after_ctrl_c_in_the_fence_exactly_the_stopped_members_units_are_blocked(count: int) -> None:
    world = broken_cluster("units")
    world.hazard = Hazard(count, "interrupt", when=lambda now: now.hosts[0].unit.held_by)
    assert type_in(world, RESTORE).code == 130
    assert world.stops > 0
    assert [bool(host.unit.held_by) for host in world.hosts] == [host.process is None for host in world.hosts]


def test_a_host_that_cannot_stage_the_snapshot_is_left_out_and_its_unit_is_stopped_too() -> None:
    world = broken_cluster("units")
    wiped(world, "n1", "n2")
    world.hazard = Hazard(1, "fail", "n3", when=lambda now: any(each.restored for each in now.hosts[2].kept.values()))
    answer = type_in(world, RESTORE)
    assert answer.code == 0, answer.message
    assert [host.name for host in oracle.serving(world)] == ["n1", "n2"] and world.host("n3").process is None


@pytest.mark.parametrize(("writes", "lowers"), [(0, False), (1, True)])
def test_without_a_bump_an_undo_lowers_the_revision_only_by_the_writes_since_the_run(writes: int, lowers: bool) -> None:
    world = serving(3, writes=5)
    off(world, "n2", "n3")
    options = RecoverOptions(frozenset({"n2", "n3"}), keep_revision=True)
    recover(build_environment(world, Answer(RECOVER, 0)), options)
    world.client_writes(writes)
    on(world, "n2", "n3")
    answer = type_in(world, UNDO_ANYWAY if lowers else UNDO)
    assert (answer.code, answer.lowered_revision) == (0, lowers), answer.message


@pytest.mark.parametrize("change", ["host away", "member stopped", "container recreated", "disk wiped", ""])
def test_an_idle_restore_is_resumed_only_if_its_record_still_fits_the_hosts(change: str) -> None:
    world = given_up_restore(fault="first differs")  # so that none of these changes whether the members agree
    run, host = world.last_run, world.host("n3")
    if change == "host away":
        for record in (each.kept[run] for each in world.hosts):
            record.note = {**record.note, "hosts": ["n1", "n2"]}
    elif change == "member stopped":
        world.stop(host, host.containers[0].id)
    elif change == "container recreated":
        host.kept[run].names = {}
    elif change == "disk wiped":
        host.disk = host.process = None
    world.settle()
    with_restore(world)
    assert (world.last_run == run) is (not change)


def test_a_restore_that_has_blocked_a_unit_is_not_replaced_by_that_of_another_snapshot() -> None:
    """Only that run or its undo unblocks the unit."""
    world = given_up_restore(fault="units")
    run, world.snapshot = world.last_run, world.host("n1").disk
    world.host("n2").unit = hosts.Unit(held_by=run, was_active=True)
    assert "is already restoring another snapshot" in type_in(world, RESTORE).message


def test_an_undo_that_units_keep_from_raising_the_revision_is_refused_before_it_begins() -> None:
    _, world = restored_from("units")
    stops, refusal = world.stops, type_in(world, UNDO)
    assert (refusal.code, world.stops, open_undos(world)) == (20, stops, set())
    assert any("--keep-revision" in text for text, *_ in refusal.hints)
    answer = type_in(world, UNDO_ANYWAY)
    assert (answer.code, answer.lowered_revision) == (0, True)


def test_an_undo_whose_backups_are_gone_from_a_majority_begins_no_raise() -> None:
    world, _, _ = restored_cluster()
    for host in world.hosts[1:]:
        del host.kept[world.last_run].parts["original"]
        host.kept[world.last_run].no_data = True
    type_in(world, UNDO)
    assert [len(host.kept) for host in world.hosts] == [1] * 3


@pytest.mark.parametrize("is_other_unread", [False, True])
def test_an_undo_that_a_repair_prevents_offers_the_backup_of_the_only_survivor(is_other_unread: bool) -> None:
    _, world = restored_from("two disks lost")
    run = world.last_run
    wiped(world, "n3")
    world.settle()
    assert type_in(world, RECOVER).code == 0
    if is_other_unread:
        off(world, "n2")
    answer = type_in(world, Command("undo", run=run))
    assert answer.code == 20 and "--replace-living n1:" in answer.refusal.hint
    assert answer.next_steps.steps[-1].is_alternative is is_other_unread, answer.refusal.hint
