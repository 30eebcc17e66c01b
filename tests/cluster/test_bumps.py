"""The size of a revision bump, and revisions compared across one."""

import shutil
from contextlib import closing
from dataclasses import replace

import pytest

from fleetrecover.cluster.bumps import (
    BUMP,
    calculate_revision_bump,
    count_skipped_revisions,
    revision_without_missed_bumps,
    subtract_guessed_bumps,
)
from fleetrecover.cluster.histories import History, best_history
from fleetrecover.facts import Proof, Restored, RunDir, RunManifest, Survey
from fleetrecover.records.journal import Journal, read_highest_journaled_revision
from tests.compat.stored import STORED
from tests.fakes.logs import log
from tests.fakes.surveys import database, node, survey

MANIFEST = RunManifest("r1", "prod", "etcd1", "", "reset")
PROOF = Proof(269, 1, BUMP + 269, member_id=1, cluster_id=9, version="3.4.23", bump=BUMP)


def with_run(**more) -> Survey:
    return survey(node(1, db=database(269), run_dirs=(replace(RunDir("r1", "/k/r1", MANIFEST), **more),)))


@pytest.mark.parametrize(("seen", "bump"), [(269, 1), (604, 1), (BUMP + 300, 2), (BUMP + 100, 2), (2 * BUMP + 300, 3)])
def test_a_bump_exceeds_the_highest_revision_on_any_disk(seen: int, bump: int) -> None:
    assert calculate_revision_bump(survey(node(1, db=database(269)), node(2, db=database(seen))), 269) == bump * BUMP


def test_the_bump_of_an_undone_run_counts_but_that_of_an_interrupted_run_does_not() -> None:
    restore = replace(MANIFEST, restored=Restored(269, 0, (), BUMP, 8, ()))
    assert calculate_revision_bump(with_run(undone=True, taken_back=PROOF), 269) == 2 * BUMP
    assert calculate_revision_bump(with_run(undone=True, manifest=restore), 269) == 2 * BUMP
    assert calculate_revision_bump(with_run(proof=PROOF), 269) == BUMP


def test_a_bump_is_subtracted_only_when_comparing_with_data_from_before_it() -> None:
    bumped, now = with_run(finished=True, proof=PROOF).nodes, BUMP + 300
    assert revision_without_missed_bumps(bumped, 9, now, 604) == 300
    assert revision_without_missed_bumps(bumped, 9, now, BUMP + 280) == now
    assert revision_without_missed_bumps(bumped, 8, now, 604) == now
    assert revision_without_missed_bumps(with_run(undone=True, noted=PROOF).nodes, 9, now, 604) == now


def test_writes_after_a_bump_count_even_against_data_with_the_lost_revisions() -> None:
    bumped, now = with_run(finished=True, proof=PROOF).nodes, BUMP + 300
    assert [now - low - count_skipped_revisions(bumped, 9, low, now) for low in (200, 604, BUMP + 280)] == [100, 31, 20]


def test_a_member_that_returns_with_the_lost_writes_is_ahead_of_the_bumped_cluster() -> None:
    wal = log(1, [(4, 30)])
    run_dir = RunDir("r1", "/k/r1", MANIFEST, finished=True, noted=replace(PROOF, cluster_id=wal.cluster_id))
    bumped = History((node(1, wal, db=database(BUMP + 300), run_dirs=(run_dir,)),))
    more, less = (History((node(2, log(2, [(4, 30)]), db=database(revision)),)) for revision in (604, 280))
    assert (best_history([bumped, more]), best_history([bumped, less])) == (more, bumped)


def test_a_later_bump_is_higher_even_if_no_disk_records_the_first() -> None:
    first = 604 + calculate_revision_bump(survey(node(1, db=database(604))), 604, "r20270301T100000Z-aaaa")
    second = 269 + calculate_revision_bump(survey(node(1)), 269, "r20270301T100140Z-bbbb")
    assert first + 1_000_000 < second < 10**14
    assert subtract_guessed_bumps(first - 269) == 604 - 269


@pytest.mark.parametrize("revision", [269, 0], ids=["known", "unreadable"])
def test_a_bump_follows_the_clock_unless_the_clock_is_behind(revision: int) -> None:
    first = 604 + calculate_revision_bump(survey(node(1)), 604, "r20270301T100000Z-aaaa")
    seen, data = survey(node(1, db=database(first))), revision or first
    assert 0 < data + calculate_revision_bump(seen, revision, "r20270301T100100Z-bbbb") - first < BUMP
    assert data + calculate_revision_bump(seen, revision, "r20260101T000000Z-bbbb") > first + BUMP // 2


def test_the_revision_keeps_to_fourteen_digits_for_thirty_years() -> None:
    assert 269 + calculate_revision_bump(survey(node(1)), 269, "r20560101T000000Z-aaaa") < 10**14


def test_a_bump_in_the_same_second_exceeds_the_journaled_revision() -> None:
    run, empty = "r20270301T100000Z-aaaa", survey(node(1))
    first = 604 + calculate_revision_bump(empty, 604, run)
    second = 269 + calculate_revision_bump(empty, 269, run, journaled=first)
    assert first + 1_000_000 < second < 269 + calculate_revision_bump(empty, 269, "r20270301T100500Z-aaaa")


def test_a_fifteen_digit_revision_on_a_node_or_in_a_snapshot_or_journal_is_not_lowered() -> None:
    raised, run, empty = 626_752_030_000_001, "r20270301T100000Z-aaaa", survey(node(1))
    unrecorded = raised + 30 * 86_400 * 10_000_000  # by the same version, a month later
    assert 269 + calculate_revision_bump(survey(node(1, db=database(raised))), 269, run) > unrecorded
    assert raised + calculate_revision_bump(empty, raised, run) > unrecorded
    assert 269 + calculate_revision_bump(empty, 269, run, journaled=raised) > unrecorded


def test_the_journals_of_a_release_show_its_bump_until_the_operator_lowers_it(tmp_path, monkeypatch) -> None:
    monkeypatch.setenv("FLEETRECOVER_STATE", str(shutil.copytree(STORED / "38834798/state", tmp_path / "state")))
    (tmp_path / "state/compat/r0.jsonl").write_text("damaged\n\n\n")
    assert (read_highest_journaled_revision("compat"), read_highest_journaled_revision("other")) == (
        626_752_360_000_001,
        0,
    )
    with closing(Journal.open("compat", "r20270301T100000Z-aaaa")) as journal:
        journal.write("begin", revision=5, bump=1000)
        assert read_highest_journaled_revision("compat") == 626_752_360_000_001
        journal.write("end", outcome="restored", revision_after=1005)
    assert read_highest_journaled_revision("compat") == 1005
