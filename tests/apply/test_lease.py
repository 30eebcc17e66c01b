"""Holding nodes: a living holder is left alone, a dead one is not waited for, and what it had begun is."""

import json
import os
from collections.abc import Mapping
from dataclasses import asdict, replace
from types import SimpleNamespace

import pytest

from fleetrecover import limits
from fleetrecover.apply import lease as h
from fleetrecover.errors import Held, Refused, StoppedPartWay
from fleetrecover.facts import Lease, NodeFacts
from fleetrecover.flows import session
from fleetrecover.shell import actions
from fleetrecover.shell.base import BUSY
from fleetrecover.shell.codes import NOT_OURS
from fleetrecover.shell.paths import RunPaths
from tests.fakes import surveys
from tests.fakes.transport import FakeTransport, failed

PATHS = RunPaths("/var/lib/etcd.fleetrecover", "r1")
LISTING = "real=/var/lib/etcd\nexists=1\nmember=1\nfree=9\nsize=1\n"


def holder(**more: object) -> Lease:
    mine = h.build_lock_holder("r9")
    found = Lease(mine.token, "r9", "ann", mine.host, mine.pid, mine.born, "now", "1")
    return replace(found, **more)  # type: ignore[arg-type]


def listing(hold: Lease, beat: str) -> str:
    told = {key: value for key, value in asdict(hold).items() if key != "beat"}
    return f"{LISTING}root=/var/lib/etcd.fleetrecover\nhold={json.dumps(told)}\nbeat={beat}\n"


def held(answers: Mapping[str, object], **more: object) -> tuple[list[str], list[str], list[float]]:
    """Hold one node that answers so; what was asked, what was noted, and what was slept."""
    defaults = {"take-hold": 0, "still-held": 0, "release-hold": 0, "beat": 0, "break-hold": 0}
    transport = FakeTransport({"etcd1": defaults | dict(answers)})
    notes: list[str] = []
    slept: list[float] = []
    node: NodeFacts = surveys.node(1)
    with h.NodeLease(
        transport,
        [node],
        lambda _: PATHS,
        h.build_lock_holder("r1"),
        sleep=slept.append,
        note=notes.append,
    ):
        pass
    return [asked.name for asked in transport.asked], notes, slept


@pytest.mark.parametrize(
    ("seen", "answers", "at_once"),
    [
        (None, {}, True),
        (holder(born="1"), {}, False),
        (None, {"take-hold": [actions.HELD, 0], "data-listing": listing(holder(born="1"), "1")}, False),
        (None, {"still-held": [failed(BUSY, "busy: copy, at most 3000 s more\n"), 0]}, False),
    ],
    ids=["alone", "one was seen", "one was met", "something of one still ran"],
)
def test_a_lock_is_not_marked_as_taken_at_once_if_another_run_was_in_the_way(
    seen: Lease | None, answers: dict[str, object], at_once: bool
) -> None:
    defaults = {"take-hold": 0, "still-held": 0, "release-hold": 0, "break-hold": 0}
    node = replace(surveys.node(1), hold=seen)
    transport = FakeTransport({"etcd1": defaults | answers})
    with h.NodeLease(transport, [node], lambda _: PATHS, h.build_lock_holder("r1"), sleep=lambda _: None) as taken:
        assert taken.is_uncontended is at_once


def test_a_local_lock_holder_is_dead_only_if_its_process_is_gone() -> None:
    assert not h.has_local_holder_exited(holder())
    assert h.has_local_holder_exited(holder(born="1"))
    assert h.has_local_holder_exited(holder(pid=4194399))
    assert not h.has_local_holder_exited(holder(born=""))


def test_a_lock_holder_on_another_machine_is_never_assumed_dead() -> None:
    """A process number says nothing about another machine, nor about this one before its last boot."""
    assert not h.has_local_holder_exited(holder(host="elsewhere 0", pid=4194399))
    name = h.read_local_host_and_boot_id().split(" ")[0]
    assert not h.has_local_holder_exited(holder(host=f"{name} 00000000-0000-0000-0000-000000000000", born="1"))


def test_a_lock_with_a_live_heartbeat_is_not_broken() -> None:
    """Its counter moves: the second run gets 23, and touches nothing."""
    other = holder(host="elsewhere 0")
    seen = [listing(other, "1"), listing(other, "1"), listing(other, "2")]
    with pytest.raises(Held, match="ann on elsewhere"):
        held({"take-hold": actions.HELD, "data-listing": seen, "break-hold": AssertionError("it was broken")})


def test_a_lock_without_a_heartbeat_is_broken_after_a_wait() -> None:
    other = holder(host="elsewhere 0")
    asked, notes, slept = held({"take-hold": [actions.HELD, 0], "data-listing": listing(other, "1")})
    assert asked.count("break-hold") == 1
    assert sum(slept) >= limits.WATCH
    assert any("locked by run r9 of ann" in note for note in notes)


def test_a_half_removed_stale_lock_does_not_count_as_a_heartbeat() -> None:
    """Nodes are taken from a dead holder at the same time: one look can find the record still there and the counter gone."""
    other = holder(host="elsewhere 0")
    seen = [listing(other, "7"), listing(other, "7"), listing(other, ""), *[listing(other, "7")] * 9]
    asked, _, _ = held({"take-hold": [actions.HELD, 0], "data-listing": seen})
    assert asked.count("break-hold") == 1


def test_the_lock_of_a_dead_local_process_is_broken_without_waiting() -> None:
    dead = holder(born="1")
    asked, _, slept = held({"take-hold": [actions.HELD, 0], "data-listing": listing(dead, "1")})
    assert asked.count("break-hold") == 1
    assert slept == []


def test_locking_waits_for_a_script_of_an_earlier_run() -> None:
    """As long as it may take, and it is said what is waited for."""
    busy = failed(BUSY, "busy: copy, at most 3000 s more\n")
    asked, notes, slept = held({"still-held": [busy] * 40 + [0]})
    assert asked.count("still-held") == 41
    assert len(slept) == 40
    assert any("copy" in note and "3000 s" in note for note in notes)
    assert 5 < len(notes) < 20


def test_locking_fails_if_an_earlier_script_outlasts_its_timeout() -> None:
    """At its limit the node ends it by itself; one that is there still is told, and the hold is let go."""
    busy = failed(BUSY, "busy: copy, at most 30 s more\n")
    with pytest.raises(Held, match=r"copy.*is still running after 30 s; nothing was changed"):
        held({"still-held": busy})


def test_a_failure_to_lock_names_its_cause() -> None:
    full = failed(2, "mkdir: cannot create directory '/var/lib/etcd.fleetrecover': No space left on device\n")
    with pytest.raises(Refused, match="no space is left on the filesystem of /var/lib") as told:
        held({"take-hold": full})
    assert "the filesystem of /var/lib on etcd1" in (told.value.hint or "")
    with pytest.raises(Refused, match="symbolic link"):
        held({"take-hold": NOT_OURS})
    with pytest.raises(StoppedPartWay, match="cannot lock the node: Read-only"):
        held({"take-hold": failed(2, "Read-only file system")})


def test_the_start_time_is_read_for_a_live_process_and_empty_for_a_missing_one() -> None:
    assert h.read_process_start_time(os.getpid()).isdigit()
    assert h.read_process_start_time(4194399) == ""


@pytest.mark.parametrize(("beats", "said"), [(("1", "1", "2"), Held), (("1",), Refused)])
def test_a_refusal_during_another_active_run_names_that_run(beats: tuple[str, ...], said: type[Exception]) -> None:
    """A run that lives may have moved everybody's data just now: it is named, and not a log that cannot be read."""
    other = holder(host="elsewhere 0")
    transport = FakeTransport({"etcd1": {"data-listing": [listing(other, beat) for beat in beats]}})
    survey = surveys.survey(replace(surveys.node(1), hold=other))
    means = SimpleNamespace(transport=transport, sleep=lambda _: None, events=SimpleNamespace(note=lambda _: None))
    with pytest.raises(said), session.raise_held_if_run_is_active(means, survey):
        raise Refused("no member's WAL is readable")
    assert {asked.name for asked in transport.asked} == {"data-listing"}, "nothing is changed"


def test_a_stale_lock_on_many_nodes_costs_one_wait() -> None:
    there = {"data-listing": listing(holder(host="elsewhere 0"), "1").encode()}
    slept: list[float] = []
    nodes, transport = [surveys.node(1), surveys.node(2)], FakeTransport({"etcd1": there, "etcd2": there})
    h.NodeLease(
        transport, nodes, lambda _: PATHS, h.build_lock_holder("r1"), sleep=slept.append
    ).refuse_if_another_run_is_live()
    assert sum(slept) == limits.WATCH


def test_a_runs_own_lock_is_not_taken_for_another_run() -> None:
    """The second look is taken while we hold the nodes."""
    transport = FakeTransport({"etcd1": {"data-listing": listing(holder(), "1").encode()}})
    h.NodeLease(
        transport, [surveys.node(1)], lambda _: PATHS, h.build_lock_holder("r1")
    ).refuse_if_another_run_is_live()
