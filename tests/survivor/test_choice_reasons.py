"""The reasons and numbers that the choice of a survivor reports."""

from dataclasses import replace

import pytest

from fleetrecover.cluster.logs import has_extra_uncommitted_writes, lacks_entry
from fleetrecover.etcd.log import Log
from fleetrecover.etcd.membership import ConfChange, VoterChange
from fleetrecover.survivor.candidates import Candidate
from fleetrecover.survivor.choice import Choice, NoChoice, ProofKind, choose_survivor
from fleetrecover.survivor.electorates import (
    _last_shared_committed_index,
    _lowest_covered_index,
    combine_commit_knowledge,
    possible_voter_sets,
    voters_before_last_change,
)
from tests.fakes.logs import FIVE, candidate, log

FOUR = (1, 2, 3, 4)


def chosen(*logs: Log | Candidate, override: str | None = None) -> Choice:
    found = [each if isinstance(each, Candidate) else candidate(each) for each in logs]
    choice = choose_survivor(found, {}, override)
    assert isinstance(choice, Choice), choice
    return choice


def aside(*logs: Log | Candidate) -> dict[str, str]:
    return {found.host: found.code for found in chosen(*logs).aside}


def told(*logs: Log | Candidate) -> str:
    return " | ".join(found.reason for found in chosen(*logs).aside)


# --- why a WAL is not evidence ---


def test_a_wal_that_lost_data_is_reported_with_its_note_or_a_default_reason() -> None:
    """This reason takes precedence over being a copy of another member's WAL."""
    one, two = (log(n, [(2, 20)]) for n in (1, 2))
    lost = replace(candidate(log(3, [(2, 18)])), usable=False, honest=False)
    assert told(one, two, lost) == "etcd3's WAL has lost data"
    assert told(one, two, replace(lost, note="page 3 is gone")) == "page 3 is gone"
    assert aside(one, two, replace(lost, host="copy", log=log(1, [(2, 18)]))) == {"copy": "wal-lost-data"}


def test_a_bootstrap_only_wal_beside_a_reseeded_one_is_reported_as_newborn() -> None:
    reseeded = log(1, [(1, 3), (2, 17), (1_000_000_002, 2)])
    assert aside(reseeded, log(2, [(1, 3)])) == {"etcd2": "newborn"}


def test_a_single_rolled_back_member_is_reported_in_the_singular() -> None:
    """With two voters, both must have every committed entry."""
    both = (1, 2)
    words = told(log(1, [(2, 20)], voters=both), log(2, [(2, 9)], voters=both))
    assert words.startswith("etcd2 does not have entry 20, which etcd1 has committed. A quorum had it on disk")
    assert "lost data that it acknowledged (a disk rolled back, or wiped under its old id)" in words


def test_a_terms_electorate_includes_the_voters_before_the_preceding_change() -> None:
    """Five voters may have elected the leader, so two members may not know its term."""
    left, joined = VoterChange(8, 5, joined=False), VoterChange(12, 6, joined=True)
    led = log(1, [(2, 10), (5, 2)], commit=9, voters=FOUR, voters_at_end=(*FOUR, 6), changes=[left, joined])
    ignorant = [log(n, [(2, 10)], term=2, commit=9, voters=FOUR) for n in (2, 3)]
    assert aside(led, *ignorant) == {}


def test_a_membership_change_after_a_term_began_does_not_prove_its_electorate() -> None:
    joined = VoterChange(12, 5, joined=True)
    led = log(1, [(5, 3)], first=11, snapshot=(5, 10), commit=13, voters=(*FOUR, 5), changes=[joined])
    ignorant = [log(n, [(2, 1)], term=2, first=9, snapshot=(2, 8), voters=FOUR) for n in (2, 3)]
    assert {aside(led, *ignorant)[host] for host in ("etcd2", "etcd3")} == {"unproven"}


def test_a_terms_electorate_is_read_from_the_wal_that_reaches_back_furthest() -> None:
    whole = log(1, [(2, 10), (5, 1)], commit=10, learners=(4,))
    sent = log(4, [(5, 1)], first=11, snapshot=(2, 10), commit=10, learners=(4,))
    ignorant = [log(n, [(2, 10)], term=2, learners=(4,)) for n in (2, 3)]
    assert aside(whole, sent, *ignorant) == {"etcd4": "learner-log", "etcd2": "rolled-back", "etcd3": "rolled-back"}


def test_a_disk_from_before_a_reseed_is_reported_as_such() -> None:
    reseeded = log(1, [(2, 20), (1_000_000_002, 2)])
    assert "etcd2's disk is from before the cluster was reseeded" in told(reseeded, log(2, [(2, 20)]))
    assert "from before the cluster was reseeded" not in told(log(1, [(2, 20), (1_000_000_001, 2)]), log(2, [(2, 20)]))


def test_wals_linked_by_the_snapshots_of_a_third_wal_are_not_disqualified() -> None:
    led = log(1, [(5, 6000)], snapshot=(4, 5000), first=5001, voters=FIVE)
    between = log(3, [(3, 300), (4, 4000)], snapshot=(3, 700), first=701, voters=FIVE)
    assert aside(led, between, log(2, [(1, 3), (3, 697)], voters=FIVE)) == {}


def test_wals_that_overlap_in_a_single_entry_are_not_disqualified() -> None:
    led = log(1, [(2, 1), (5, 6000)], snapshot=(4, 5000), first=12)
    assert aside(led, log(2, [(1, 3), (2, 9)])) == {}


# --- members that were removed ---


def removed(number: int) -> Log:
    return log(number, [(1, 3), (2, 9)])


def test_removed_members_whose_entries_the_survivor_has_do_not_prevent_the_proof() -> None:
    led = [log(n, [(1, 3), (2, 9), (5, 6000)], voters=(1, 12), removed=(2, 3)) for n in (1, 12)]
    assert chosen(*led, removed(2), removed(3)).proof is ProofKind.COMPLETE


def test_wiped_voters_are_not_reported_as_removed() -> None:
    led = log(1, [(5, 6000)], snapshot=(4, 5000), first=5001)
    assert not any(
        "removed from the cluster, with a WAL" in doubt for doubt in chosen(led, removed(2), removed(3)).doubts
    )


# --- what clients wrote beyond another log ---


def ending(above: dict[str, int]) -> Log:
    """Return a WAL committed up to 13. The entries above are of a new term if one of them is a leader's empty entry."""
    count = sum(above.values())
    return replace(
        log(3, [(3, 13), (4, count)] if "empty" in above else [(3, 13 + count)], commit=13), above_commit=above
    )


@pytest.mark.parametrize(
    ("above", "end", "beyond"),
    [
        pytest.param({"put": 1}, 13, True, id="a write"),
        pytest.param({"empty": 2}, 13, False, id="two leaders' first entries"),
        pytest.param({"empty": 1, "put": 2}, 13, True, id="writes behind a leader's first entry"),
        pytest.param({"empty": 1, "put": 1}, 14, True, id="the last one only"),
    ],
)
def test_only_client_writes_beyond_another_wal_count_as_extra_writes(
    above: dict[str, int], end: int, beyond: bool
) -> None:
    other = log(2, [(3, 13), *([(4, end - 13)] if end > 13 else [])], commit=13)
    assert has_extra_uncommitted_writes(ending(above), other) is beyond


def test_a_membership_change_and_a_leaders_empty_entry_are_not_extra_writes() -> None:
    """A write that is in both WALs is not an extra write."""
    other = log(2, [(3, 14)], commit=13)
    for count, beyond in ((2, False), (3, True)):
        longer = log(3, [(3, 14), (4, count)], commit=13, above=[ConfChange(14 + count, 4, "remove", 9)])
        assert (
            has_extra_uncommitted_writes(
                replace(longer, above_commit={"put": count - 1, "empty": 1, "conf-change": 1}), other
            )
            is beyond
        )


# --- a survivor named with --survivor ---


def test_an_override_that_lacks_only_uncommitted_entries_is_accepted_and_reports_them() -> None:
    best, other = log(1, [(2, 20)], commit=10), log(2, [(2, 12)], commit=10)
    found = chosen(best, other, override="etcd2")
    assert (found.survivor, found.overridden, found.beyond) == ("etcd2", True, ())
    assert found.loses.startswith("etcd1 has 8 log entries that etcd2 does not have (index 13 to 20)")


def test_the_loss_of_an_override_starts_where_the_wals_differ() -> None:
    best, other = log(1, [(2, 10), (4, 10)], commit=10), log(2, [(2, 10), (3, 5)], commit=10)
    found = chosen(best, other, override="etcd2")
    assert found.loses.startswith("etcd1 has 10 log entries that etcd2 does not have (index 11 to 20)")


def test_an_override_to_an_equally_long_wal_loses_nothing() -> None:
    assert chosen(log(1, [(2, 20)], commit=18), log(2, [(2, 20)], commit=17), override="etcd2").loses == ""


def test_an_override_to_a_member_that_is_not_a_voter_in_its_own_wal_is_refused() -> None:
    leaving = log(3, [(2, 20)], commit=19, voters_at_end=(1, 2))
    choice = choose_survivor([candidate(log(n, [(2, 20)])) for n in (1, 2)] + [candidate(leaving)], {}, "etcd3")
    assert isinstance(choice, NoChoice)
    assert choice.reason == "etcd3 is not a voter according to its own WAL, so a reset would leave no voter"


def test_an_override_to_a_rolled_back_and_removed_member_is_refused_as_a_non_voter() -> None:
    leaving = log(3, [(2, 9)], commit=8, voters_at_end=(1, 2))
    logs = [log(1, [(2, 20)]), log(2, [(2, 9)]), leaving]
    assert aside(*logs) == {"etcd2": "rolled-back", "etcd3": "rolled-back"}
    choice = choose_survivor([candidate(each) for each in logs], {}, "etcd3")
    assert isinstance(choice, NoChoice)
    assert "not a voter according to its own WAL" in choice.reason


# --- the reason for a choice, and its doubts ---


def test_the_reason_for_the_choice_lists_where_every_wal_ends() -> None:
    logs = [log(1, [(2, 20)], commit=18), log(2, [(2, 19)], commit=18), log(3, [(2, 18)], commit=18)]
    assert chosen(logs[0]).why == "its WAL ends at term 2, index 20 (commit 18); it is the only readable WAL"
    assert chosen(*logs).why == (
        "its WAL ends at term 2, index 20 (commit 18); etcd2 at term 2, index 19, etcd3 at term 2, index 18"
    )


def test_an_empty_survivor_is_reported_as_bootstrap_only_or_as_without_client_writes() -> None:
    newborn, opened = chosen(log(1, [(1, 3)])), chosen(log(1, [(1, 3), (2, 1)], writes=0))
    assert any("holds only the initial membership" in each for each in newborn.doubts)
    assert any("holds no client writes" in each for each in opened.doubts)


def test_a_committed_entry_beyond_the_survivors_wal_is_reported_as_a_doubt() -> None:
    shorter, ahead = log(1, [(2, 12)], commit=10), log(9, [(2, 20)], commit=12, removed=(9,))
    assert not any("has committed entry" in each for each in chosen(shorter, ahead).doubts)
    more = replace(ahead, hard_state=replace(ahead.hard_state, commit=13))
    assert "etcd9 has committed entry 13, but etcd1's WAL ends at 12" in chosen(shorter, more).doubts


def test_a_committed_entry_that_differs_in_the_survivors_wal_is_reported_as_a_doubt() -> None:
    learner = log(4, [(2, 11), (3, 1)], commit=12, learners=(4,))
    best = log(1, [(2, 12)], term=3, commit=10, learners=(4,))
    told = "etcd4 has committed entry 12, but etcd1's WAL has a different entry there"
    assert told in chosen(best, learner).doubts


def test_a_wal_that_mixes_two_histories_is_a_doubt_and_prevents_the_proof() -> None:
    grafted = replace(log(2, [(2, 20)]), grafted=7)
    assert any(each.startswith("etcd2's WAL mixes two histories") for each in chosen(log(1, [(2, 20)]), grafted).doubts)
    enough = log(1, [(2, 20)]), log(3, [(2, 20)])
    assert (chosen(*enough).proof, chosen(*enough, grafted).proof) == (ProofKind.COMPLETE, ProofKind.BEST)


def test_the_electorate_with_the_most_missing_wals_is_reported() -> None:
    """With two members being added, enough WALs of the five voters are readable, but not of the earlier three."""
    above = [ConfChange(19, 2, "add", 4), ConfChange(20, 2, "add", 5)]
    logs = [log(n, [(2, 20)], commit=18, above=above, voters_at_end=(1, 2, 3, 4, 5)) for n in (1, 4, 5)]
    found = chosen(*logs)
    assert (found.voters, found.logs_needed, found.logs_read, found.missing) == (3, 2, 1, ("member 2", "member 3"))


def test_a_removed_member_whose_wal_ends_with_the_survivors_is_not_a_doubt() -> None:
    stays = log(1, [(2, 20)], commit=18)
    leaves = log(3, [(2, 20)], commit=19, voters_at_end=(1, 2))
    assert not any("no voter" in each for each in chosen(stays, leaves, log(2, [(2, 20)], commit=18)).doubts)


def test_entries_that_a_quorum_can_have_held_are_counted_up_to_where_the_logs_differ() -> None:
    best = log(1, [(2, 10), (4, 10)], commit=5)
    found = chosen(best, *(log(n, [(2, 10), (3, 5)], commit=5, term=4) for n in (2, 3)))
    assert (found.uncertain, found.unacknowledged) == (5, 10)


# --- electorates ---


def test_an_entry_behind_the_reference_wals_snapshot_is_not_reported_as_lacking() -> None:
    top = log(1, [(5, 10)], first=101, snapshot=(5, 100))
    assert not lacks_entry(log(2, [(2, 200)]), top, 50)


def test_the_voters_before_a_snapshot_are_an_electorate_when_known() -> None:
    known = log(1, [(5, 10)], first=101, snapshot=(5, 100), voters_before=FOUR)
    assert frozenset(FOUR) in possible_voter_sets(known)
    assert voters_before_last_change(known, 110) == (frozenset(FOUR),)
    assert frozenset(FOUR) in possible_voter_sets(replace(known, voter_changes=(VoterChange(105, 3, joined=True),)))
    assert voters_before_last_change(replace(known, voters_before=None), 110) == ()
    assert voters_before_last_change(replace(known, voter_changes=(VoterChange(105, 3, joined=True),)), 110) == (
        frozenset({1, 2}),
    )


def test_a_wal_without_known_voters_gives_no_electorate() -> None:
    assert possible_voter_sets(log(1, [(2, 9)], voters=())) == ()
    assert combine_commit_knowledge([log(1, [(2, 9)], voters=())]).electorates == ()


def test_two_wals_agree_up_to_their_last_common_committed_entry() -> None:
    top = log(1, [(2, 30)], commit=20)
    assert _last_shared_committed_index(log(2, [(2, 30)], commit=5), top) == 20
    assert _last_shared_committed_index(log(2, [(2, 12)], commit=5), top) == 12
    assert _last_shared_committed_index(log(2, [(2, 10), (3, 9)], commit=5), top) == 10
    assert (
        _last_shared_committed_index(
            log(2, [(2, 11), (3, 2)], commit=5), log(1, [(2, 10)], first=11, snapshot=(1, 9), commit=20)
        )
        == 11
    )


def changed(number: int, runs: tuple[int, int], changes: list[VoterChange], **more: int) -> Log:
    return log(number, [runs], changes=changes, **more)  # type: ignore[arg-type]


def test_only_the_last_committed_change_adds_an_earlier_electorate() -> None:
    """A WAL that ends at the previous change adds no electorate."""
    nine, ten = VoterChange(9, 8, joined=False), VoterChange(10, 7, joined=False)
    found = combine_commit_knowledge([changed(1, (2, 30), [nine, ten]), changed(2, (2, 9), [nine])])
    assert set(found.electorates) == {frozenset({1, 2, 3}), frozenset({1, 2, 3, 7})}
    assert found.unknown == ""


@pytest.mark.parametrize(("snapshot", "known"), [(10, True), (11, False)])
def test_a_gap_of_one_unread_entry_makes_the_earlier_voters_unknown(snapshot: int, known: bool) -> None:
    early = changed(2, (2, 10), [VoterChange(10, 7, joined=False)])
    late = log(1, [(2, 30)], first=snapshot + 1, snapshot=(2, snapshot))
    found = combine_commit_knowledge([late, early])
    assert (found.unknown == "") is known
    assert (frozenset({1, 2, 3, 7}) in found.electorates) is known
    if not known:
        assert "shows the voters before the snapshot at 11" in found.unknown


def test_unknown_voters_are_reported_from_the_first_entry_read_behind_the_snapshot() -> None:
    assert (
        "shows the voters before entry 4001"
        in combine_commit_knowledge([log(1, [(2, 2000)], first=4001, snapshot=(2, 5000), commit=6000)]).unknown
    )


def test_known_entries_reach_back_only_through_contiguous_spans() -> None:
    assert _lowest_covered_index([(21, 20)], 20) == 21
    assert _lowest_covered_index([(11, 20), (1, 10)], 20) == 1
    assert _lowest_covered_index([(12, 20), (1, 10)], 20) == 12
