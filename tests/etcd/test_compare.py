"""Two logs of one history, or of two: what each of them knows is held against the other, with a common index or without."""

import time
from dataclasses import replace

import pytest

from fleetrecover.etcd.log import Log, Position, compare_logs
from fleetrecover.etcd.membership import VoterChange
from tests.fakes.logs import log


def fork(one: Log, other: Log) -> int | None:
    """Where they contradict each other; the same whichever is asked first."""
    found, back = compare_logs(one, other).fork, compare_logs(other, one).fork
    assert (found is None) == (back is None)
    return found.index if found else None


# --- what a log knows ---


@pytest.mark.parametrize(
    ("snapshot", "first", "whole"),
    [
        ((0, 0), 1, True),
        ((2, 3), 4, True),
        ((2, 4), 5, False),
        ((2, 3), 5, False),
        ((0, 0), 2, False),
        ((2, 5), 1, False),
    ],
)
def test_a_wal_that_reaches_back_to_the_bootstrap_counts_as_complete(
    snapshot: tuple[int, int], first: int, whole: bool
) -> None:
    assert log(1, [(2, 9)], snapshot=snapshot, first=first).has_full_history is whole


@pytest.mark.parametrize(
    ("runs", "snapshot", "first", "known"),
    [
        ([(3, 9)], (0, 0), 1, (3, 1)),
        ([(3, 9)], (0, 0), 5, (3, 5)),
        ([(3, 9)], (2, 20), 21, (2, 20)),
        ([(3, 9)], (2, 20), 20, (3, 20)),
        ([(3, 9)], (2, 20), 15, (3, 15)),
        ([], (2, 20), 21, (2, 20)),
        ([], (2, 20), 15, (2, 20)),
    ],
)
def test_the_first_known_position_comes_from_the_snapshot_or_first_entry(
    runs: list[tuple[int, int]], snapshot: tuple[int, int], first: int, known: tuple[int, int]
) -> None:
    assert log(1, runs, snapshot=snapshot, first=first).first_known_position == Position(*known)


@pytest.mark.parametrize(
    ("count", "snapshot", "first", "known"),
    [(9, (0, 0), 1, 1), (9, (0, 0), 5, 1), (9, (2, 20), 21, 21), (9, (2, 20), 15, 15), (0, (2, 20), 1, 21)],
)
def test_a_wal_reports_the_index_from_which_voter_changes_are_known(
    count: int, snapshot: tuple[int, int], first: int, known: int
) -> None:
    runs = [(2, count)] if count else []
    assert log(1, runs, snapshot=snapshot, first=first).first_index_of_voter_history == known


# --- decided entries ---


@pytest.mark.parametrize(("commit", "forked"), [(9, None), (10, 10), (11, 10)])
def test_a_difference_at_the_commit_index_itself_is_a_fork(commit: int, forked: int | None) -> None:
    """Both logs differ from entry 10 on; one knows it to be decided, the other up to `commit`."""
    assert fork(log(1, [(2, 9), (3, 5)], commit=14, term=4), log(2, [(2, 9), (4, 5)], commit=commit)) == forked


@pytest.mark.parametrize(("commit", "forked"), [(19, None), (20, 20), (21, 20)])
def test_a_snapshot_conflicts_only_with_committed_entries(commit: int, forked: int | None) -> None:
    """The other's entry 20 is of an older term: a leader without quorum wrote it, unless it was decided."""
    received = log(1, [], snapshot=(3, 20), commit=20, term=3)
    assert fork(received, log(2, [(2, 25)], commit=commit, term=3)) == forked


def test_a_single_differing_entry_shows_divergence() -> None:
    assert fork(log(1, [(2, 1)]), log(2, [(2, 1)], salt=1)) == 1
    assert compare_logs(log(1, [(2, 1)], commit=0), log(2, [(3, 1)], commit=0)).differ_from == 1


# --- log matching ---


def test_equal_terms_after_different_ones_are_a_fork() -> None:
    """Somebody has reset etcd1 by hand at 9; it and the others were in term 3 at the same time."""
    reset = log(1, [(2, 9), (2, 2), (3, 9)], commit=9)
    assert fork(reset, log(2, [(2, 9), (3, 9)], commit=9)) == 12
    assert fork(log(1, [(2, 9), (3, 4)], commit=9), log(2, [(2, 9), (4, 9)], commit=9)) is None
    # what is decided on both is told first
    assert fork(log(1, [(2, 11), (3, 9)]), log(2, [(2, 9), (3, 11)])) == 10


def test_divergence_is_reported_at_the_first_differing_index() -> None:
    found = compare_logs(log(1, [(2, 5), (4, 5)], commit=0, term=9), log(2, [(3, 10)], commit=0, term=9))
    assert (found.first, found.last, found.differ_from, found.fork) == (1, 0, 1, None)


# --- no common index ---


def test_a_lower_committed_term_at_a_higher_index_is_a_fork() -> None:
    """(term 5, index 6000) is decided on one, (term 2, index 9000) on the other."""
    one = log(1, [(5, 10)], first=5991, snapshot=(5, 5990), term=9)
    assert fork(one, log(2, [(2, 10)], first=8991, snapshot=(2, 8990), term=9)) == 6000
    assert fork(one, log(2, [(5, 10)], first=8991, snapshot=(5, 8990), term=9)) is None
    assert fork(one, log(2, [], snapshot=(4, 9000), term=9)) == 6000


def test_uncommitted_entries_of_any_term_are_no_fork() -> None:
    one = log(1, [(5, 10)], first=5991, snapshot=(4, 5990), commit=5990, term=9)
    assert fork(one, log(2, [(4, 10)], first=8991, snapshot=(4, 8990), term=9)) is None
    # the same place: nothing is above the other
    assert fork(log(1, [], snapshot=(5, 6000), term=9), log(2, [(2, 1)], first=6000, commit=0, term=9)) is None


def test_a_later_leader_lacking_committed_entries_is_a_fork() -> None:
    knows = log(1, [(2, 20)], commit=20, term=4)
    assert fork(knows, log(2, [(2, 9), (5, 5)], commit=9)) == 20
    assert fork(knows, log(2, [(2, 9), (3, 20), (5, 5)], commit=9)) == 20
    assert fork(knows, log(2, [(2, 20), (5, 5)], commit=9)) is None
    assert fork(knows, log(2, [(2, 9), (4, 5)], commit=9)) is None  # of term 4: before or after it was decided
    assert fork(log(1, [(2, 20)], commit=0, term=4), log(2, [(2, 9), (5, 5)], commit=9)) is None
    # its log has been cut: of what term the decided entry was nobody can tell, but it is not the leader's first
    cut = log(1, [(2, 5)], commit=20, term=4)
    assert fork(cut, log(2, [(2, 19), (5, 5)], commit=9)) == 20
    assert fork(cut, log(2, [(2, 25), (5, 5)], commit=9)) is None
    assert fork(cut, log(2, [(1, 9)], first=21, commit=29, term=4)) is None


# --- members that were removed ---


def alone(**more: object) -> Log:
    """etcd1 was reset by hand at 10000, has served alone since, and has a snapshot at 25000."""
    values: dict[str, object] = {"voters": (1,), "removed": (2, 3), "removed_at": {2: 25000, 3: 25000}}
    return log(1, [(4, 100)], first=25001, snapshot=(4, 25000), **(values | more))  # type: ignore[arg-type]


def test_a_removed_member_that_is_a_voter_later_shows_a_fork() -> None:
    assert fork(alone(), log(2, [(7, 100)], first=40001, snapshot=(7, 40000))) == 25000
    assert fork(alone(), log(2, [], snapshot=(4, 25000))) == 25000
    assert fork(alone(), log(2, [(4, 100)], first=24801, snapshot=(4, 24800))) is None
    later = log(1, [(4, 100)], first=30001, snapshot=(4, 30000), voters=(1,), removed=(2,), removed_at={2: 25000})
    assert [fork(later, log(2, [], snapshot=(4, at), voters=(1, 2))) for at in (24999, 25000)] == [None, 25000]


def test_a_removal_at_an_unknown_index_is_bounded_by_the_commit_index() -> None:
    one = alone(removed_at={})
    assert fork(one, log(2, [(4, 99)], first=25001, snapshot=(4, 25000), commit=25099)) is None
    assert fork(one, log(2, [(7, 99)], first=25101, snapshot=(7, 25100))) == 25100


def test_an_uncommitted_copy_of_a_removal_is_no_fork_but_a_missing_one_is() -> None:
    """etcd2 holds what etcd1 knows to be decided, and yet votes there: its history never removed it."""
    one = log(1, [(2, 20)], voters=(1,), removed=(2, 3), removed_at={2: 15, 3: 16})
    for entries, found in ((14, None), (15, 15), (20, 15), (30, 15)):
        assert fork(one, log(2, [(2, entries)], commit=9)) == found
    removal = [VoterChange(15, 2, joined=False), VoterChange(16, 3, joined=False)]
    assert fork(one, log(2, [(2, 20)], commit=9, changes=removal)) is None
    sent = log(1, [], snapshot=(2, 20), voters=(1,), removed=(2, 3), removed_at={2: 20, 3: 18}, term=3)
    assert fork(sent, log(2, [(2, 19), (3, 1)], commit=9)) is None


# --- time ---


def test_comparing_wals_with_a_term_per_entry_takes_linear_time() -> None:
    def seconds(count: int) -> float:
        logs = [log(n, [(term, 1) for term in range(2, count)]) for n in (1, 2)]
        begun = time.process_time()
        assert compare_logs(*logs).fork is None
        return time.process_time() - begun

    small = max(seconds(2000), 0.001)
    assert seconds(16000) < 40 * small


# --- who was ever a member ---


def test_a_member_unknown_to_the_more_advanced_wal_shows_a_fork() -> None:
    """A learner of a cluster that was begun anew by its only voter: no entry of the two has a place in common."""
    anew = log(1, [(1, 1), (2, 21)], voters=(1,), learners=(5,))
    behind = log(2, [], snapshot=(2, 19), first=20, voters=(1,), learners=(2, 3), commit=19)
    found = compare_logs(anew, behind).fork
    assert found is not None
    assert found.index == 19
    assert "one WAL has member 2, 3," in found.reason
    assert fork(behind, anew) == 19
    left = log(1, [(1, 1), (2, 21)], voters=(1,), removed=(2, 3), removed_at={2: 20, 3: 21})
    assert fork(left, behind) is None


def test_a_member_unknown_to_a_less_advanced_wal_is_no_fork() -> None:
    behind = log(2, [], snapshot=(2, 19), first=20, voters=(1,), learners=(2, 3), commit=19)
    assert fork(log(1, [(1, 1), (2, 17)], voters=(1,)), behind) is None
    assert fork(log(1, [(1, 1), (2, 18)], voters=(1,)), behind) == 19
    further = log(1, [(1, 1), (2, 21)], voters=(1,))
    assert fork(further, behind) == 19
    assert fork(replace(further, complete=False), behind) is None
    assert fork(further, replace(behind, complete=False)) is None
    gone = log(2, [], snapshot=(2, 19), first=20, voters=(1,), removed=(7,), commit=19)
    assert fork(further, gone) == 19
