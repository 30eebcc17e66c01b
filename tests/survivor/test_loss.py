"""The loss window and the write rate that are reported when too few WALs are readable."""

from dataclasses import replace
from typing import Any

import pytest

from fleetrecover.cluster.members import ClusterMember
from fleetrecover.facts import LastWrite, NodeFacts, RunDir, RunManifest
from fleetrecover.survivor.choice import Choice, ProofKind
from fleetrecover.survivor.loss import (
    LossWindow,
    entries_per_second,
    find_last_seen_alive,
    find_loss_window,
    last_entry_time,
    possible_loss_sentences,
)
from fleetrecover.util.timestamps import parse_iso_timestamp
from tests.fakes.logs import log
from tests.fakes.surveys import container, node, survey
from tests.survivor.builders import NOON

WAL, NEXT = "0000000000000000-0000000000000000.wal", "0000000000000001-0000000000000065.wal"
SIGNS = (LastWrite(WAL, NOON - 300), LastWrite(NEXT, NOON - 100), LastWrite("db", NOON - 100))
"""Entry 101 was reached five minutes ago, and the last one 200 s later."""


def chief(*signs: LastWrite, **more: Any) -> NodeFacts:
    found = replace(log(1, [(2, 500)], term=more.pop("term", None)), renewed=more.pop("renewed", NOON - 102.5))
    return node(1, found, signs=signs, containers=(), **more)


def ended(number: int, moment: str) -> NodeFacts:
    return node(number, containers=(container("exited", finished_at=moment),))


def gone(number: int) -> NodeFacts:
    return node(number, reachable=False, containers=())


def told(survivor: NodeFacts, *missing: NodeFacts, voters: int = 3, proof: ProofKind = ProofKind.BEST) -> list[str]:
    names = tuple(each.name for each in missing)
    choice = Choice("etcd1", "", proof, 2, 1, voters, names, ("etcd1",))
    members = [ClusterMember(number, name, (), False, name) for number, name in enumerate(names, 2)]
    return list(possible_loss_sentences(choice, survey(survivor, *missing), members))


def test_no_loss_is_reported_with_a_complete_proof_or_without_missing_members() -> None:
    assert told(chief(*SIGNS, term=9), gone(2), proof=ProofKind.COMPLETE) == []
    assert told(chief(*SIGNS, term=9)) == []


AFTER, BEFORE = "2026-01-02T11:58:50.9Z", "2026-01-02T11:58:10Z"
RESTARTED = (LastWrite(NEXT, NOON), LastWrite("db", NOON))
BETWEEN = "Writes between 2026-01-02 11:58:17 and 11:58:51 UTC may be lost."


@pytest.mark.parametrize(
    ("survivor", "missing", "says"),
    [
        (chief(*SIGNS), (ended(2, BEFORE), ended(3, AFTER)), BETWEEN),
        (chief(*RESTARTED, term=9), (ended(2, AFTER),), BETWEEN),
        (chief(*RESTARTED, renewed=NOON - 42.5, clock_offset=60.0), (ended(2, AFTER),), BETWEEN),
        (chief(LastWrite("db", NOON - 103), renewed=NOON + 900), (ended(2, AFTER),), BETWEEN),
        (chief(*SIGNS), (ended(2, "2026-01-03T00:00:00Z"),), "11:58:17 and 2026-01-03 00:00:01 UTC"),
        (chief(*SIGNS), (ended(2, AFTER), gone(3)), "Writes after 2026-01-02 11:58:17 UTC may be lost."),
        (chief(*SIGNS), (ended(2, BEFORE),), "Writes after 2026-01-02 11:58:17 UTC may be lost."),
        (
            chief(*SIGNS, renewed=None),
            (ended(2, AFTER),),
            "The time of any lost writes is unknown.",
        ),
    ],
    ids=[
        "plain",
        "restarted",
        "host's clock ahead",
        "client's clock ahead",
        "midnight",
        "no end",
        "early end",
        "no Lease",
    ],
)
def test_the_window_runs_from_the_last_lease_until_the_last_missing_member_stopped(
    survivor: NodeFacts, missing: tuple[NodeFacts, ...], says: str
) -> None:
    assert says in told(survivor, *missing)[0]


def test_failed_elections_explain_an_unknown_start() -> None:
    assert "logged 5 failed elections" in told(chief(term=7, renewed=None), gone(2))[1]
    assert told(chief(term=7), gone(2))[1:] == []


def test_the_evidence_for_the_end_of_the_window_is_named() -> None:
    evidence = "etcd3 was seen last, 2026-01-02 11:58:50 UTC (its container exited)"
    assert evidence in told(chief(*SIGNS), ended(2, BEFORE), ended(3, AFTER))
    assert evidence not in told(chief(*SIGNS), gone(2), ended(3, AFTER))


@pytest.mark.parametrize(
    ("missing", "voters", "who"),
    [
        ((2,), 3, ""),
        ((2, 3), 3, "writes that etcd2 and etcd3 committed"),
        ((2, 3), 5, ""),
        ((2, 3, 4), 5, "writes that 3 of etcd2, etcd3, etcd4 committed"),
        ((2, 3, 4), 3, "writes that 2 of etcd2, etcd3, etcd4 committed"),
        ((2,), 1, "writes that 1 of etcd2 committed"),
    ],
)
def test_writes_at_risk_are_reported_only_if_the_missing_members_form_a_quorum(
    missing: tuple[int, ...], voters: int, who: str
) -> None:
    found = [
        each for each in told(chief(), *map(gone, missing), voters=voters) if "committed without the readable" in each
    ]
    assert len(found) == bool(who)
    assert all(who in each for each in found)


@pytest.mark.parametrize(
    ("signs", "rate"),
    [
        (SIGNS, 399 / 200),
        ((*SIGNS, LastWrite("0000000000000002-000000000000012c.snap", NOON - 110)), 399 / 200),
        ((*SIGNS[1:], LastWrite("0000000000000002-000000000000012c.snap", NOON - 110)), 200 / 10),
        ((*SIGNS[1:], LastWrite("0000000000000002-000000000000012c.snap", NOON - 109)), None),
        ((*SIGNS[1:], LastWrite("0000000000000002-00000000000001f4.snap", NOON - 200)), None),
        ((*SIGNS[1:], LastWrite("0000000000000002-00000000000001f3.snap", NOON - 200)), 1 / 100),
        ((*SIGNS, LastWrite("0000000000000000-0000000000000064.snap", NOON - 200)), 399 / 200),
        ((*SIGNS[1:], LastWrite("000000000000012c.snap.db", NOON - 200), LastWrite("tmp.snap", NOON - 200)), None),
        ((LastWrite("0000000000000002-000000000000012c.snap", NOON - 200),), None),
        ((), None),
    ],
    ids=[
        "segments",
        "the oldest of both",
        "a snapshot, ten seconds",
        "less than ten seconds",
        "nothing since",
        "one entry since",
        "a snapshot that is named before a segment",
        "a database that was received",
        "no end",
        "no signs",
    ],
)
def test_the_write_rate_is_estimated_from_wal_and_snapshot_file_names(
    signs: tuple[LastWrite, ...], rate: float | None
) -> None:
    for offset in (None, 3600.0):
        assert entries_per_second(chief(*signs, clock_offset=offset)) == rate
    assert entries_per_second(node(1, signs=signs)) is None


def test_the_last_entry_is_dated_by_the_older_of_the_wal_and_the_database() -> None:
    """Elections write to the WAL and compactions to the database, both without a new entry."""
    both = LastWrite(NEXT, NOON - 5), LastWrite("db", NOON - 100)
    assert last_entry_time(chief(*both)) == NOON - 100
    assert last_entry_time(chief(both[0])) == NOON - 5
    assert last_entry_time(chief(*both, clock_offset=7.0)) == NOON - 107
    assert last_entry_time(chief(LastWrite("lock", NOON))) is None


def test_a_running_container_is_last_seen_now_unless_its_disk_is_empty() -> None:
    runs = node(2, signs=(LastWrite(WAL, NOON - 9), LastWrite("db", NOON - 9)))
    assert find_last_seen_alive(survey(runs), runs) == (NOON, "its container is running")
    emptied = node(2, signs=(LastWrite("db", NOON - 9),))
    assert find_last_seen_alive(survey(emptied), emptied) is None
    unread = node(2, signs=(LastWrite("db", NOON - 9),), data=None)
    assert find_last_seen_alive(survey(unread), unread) == (NOON, "its container is running")
    assert emptied.data is not None
    closed = replace(emptied, data=replace(emptied.data, forbidden="/var/lib/etcd/member"))
    assert find_last_seen_alive(survey(closed), closed) == (NOON, "its container is running")


def test_last_seen_is_the_later_of_file_write_and_container_exit_by_the_bastions_clock() -> None:
    stopped = container("exited", finished_at="2026-01-02T11:59:50Z")
    for behind, what in ((9, "its file db was written"), (11, "its container exited")):
        for offset in (0.0, 5.0):
            seen = node(2, signs=(LastWrite("db", NOON - behind),), containers=(stopped,), clock_offset=offset)
            assert find_last_seen_alive(survey(seen), seen) == (NOON - min(behind, 10) - offset, what)


def test_the_zero_timestamp_of_a_container_that_never_exited_is_parsed_as_none() -> None:
    assert parse_iso_timestamp("0001-01-01T00:00:00Z") is None
    assert parse_iso_timestamp("2026-01-02T12:00:00.5+00:00") == NOON


@pytest.mark.parametrize(
    ("recorded", "window"),
    [
        ({"bump": 10**9, "loss_start": 100, "loss_end": 130}, LossWindow((), 100, 30)),
        ({"bump": 0}, None),
        ({}, LossWindow((), None, None)),
    ],
    ids=["best available", "provably complete", "an earlier release"],
)
def test_a_run_that_has_moved_data_keeps_its_recorded_loss_window(
    recorded: dict[str, Any], window: LossWindow | None
) -> None:
    manifest = RunManifest("r1", "prod", "etcd1", "", "reset", **recorded)
    seen = survey(chief(*RESTARTED, run_dirs=(RunDir("r1", "/r1", manifest, original=True),)))
    assert find_loss_window(None, seen, ()) == window
