"""The reasons and numbers that the choice of a survivor reports."""

from __future__ import annotations

from dataclasses import replace

import pytest

from fleetrecover.cluster.logs import has_extra_writes, lacks_entry
from fleetrecover.etcd.log import Log
from fleetrecover.etcd.membership import ConfChange, VoterChange
from fleetrecover.survivor.candidates import Candidate
from fleetrecover.survivor.choice import Choice, NoChoice, ProofKind, choose_survivor
from fleetrecover.survivor.electorates import _agreed, _reach, before_last_change, combined_commit, electorates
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


# --- who is no evidence, and why ---


def test_a_log_that_has_lost_data_says_so_in_its_own_words_or_in_ours() -> None:
    """Also where it is a copy of another one's."""
    one, two = (log(n, [(2, 20)]) for n in (1, 2))
    lost = replace(candidate(log(3, [(2, 18)])), usable=False, honest=False)
    assert told(one, two, lost) == "etcd3's WAL has lost data"
    assert told(one, two, replace(lost, note="page 3 is gone")) == "page 3 is gone"
    assert aside(one, two, replace(lost, host="copy", log=log(1, [(2, 18)]))) == {"copy": "wal-lost-data"}


def test_a_newborn_beside_a_reseeded_one_is_called_a_newborn() -> None:
    reseeded = log(1, [(1, 3), (2, 17), (1_000_000_002, 2)])
    assert aside(reseeded, log(2, [(1, 3)])) == {"etcd2": "newborn"}


def test_one_that_forgot_what_the_other_one_knows_is_told_in_the_singular() -> None:
    """Of two voters none can lack anything that is decided."""
    both = (1, 2)
    words = told(log(1, [(2, 20)], voters=both), log(2, [(2, 9)], voters=both))
    assert words.startswith("etcd2 does not have entry 20, which etcd1 has committed. A quorum had it on disk")
    assert "lost data that it acknowledged (a disk rolled back, or wiped under its old id)" in words


def test_who_voted_when_a_term_began_is_asked_of_what_came_before_it() -> None:
    """Five, then four, then a leader, then a change: two of five may not have known of the term."""
    left, joined = VoterChange(8, 5, joined=False), VoterChange(12, 6, joined=True)
    led = log(1, [(2, 10), (5, 2)], commit=9, voters=FOUR, voters_at_end=(*FOUR, 6), changes=[left, joined])
    ignorant = [log(n, [(2, 10)], term=2, commit=9, voters=FOUR) for n in (2, 3)]
    assert aside(led, *ignorant) == {}


def test_a_change_behind_the_beginning_of_a_term_tells_nothing_of_who_elected_it() -> None:
    joined = VoterChange(12, 5, joined=True)
    led = log(1, [(5, 3)], first=11, snapshot=(5, 10), commit=13, voters=(*FOUR, 5), changes=[joined])
    ignorant = [log(n, [(2, 1)], term=2, first=9, snapshot=(2, 8), voters=FOUR) for n in (2, 3)]
    assert {aside(led, *ignorant)[host] for host in ("etcd2", "etcd3")} == {"unproven"}


def test_of_those_who_know_of_a_term_the_one_that_reaches_back_furthest_is_asked() -> None:
    whole = log(1, [(2, 10), (5, 1)], commit=10, learners=(4,))
    sent = log(4, [(5, 1)], first=11, snapshot=(2, 10), commit=10, learners=(4,))
    ignorant = [log(n, [(2, 10)], term=2, learners=(4,)) for n in (2, 3)]
    assert aside(whole, sent, *ignorant) == {"etcd4": "learner-log", "etcd2": "rolled-back", "etcd3": "rolled-back"}


def test_a_disk_from_before_a_reseed_is_told_so() -> None:
    reseeded = log(1, [(2, 20), (1_000_000_002, 2)])
    assert "etcd2's disk is from before the cluster was reseeded" in told(reseeded, log(2, [(2, 20)]))
    assert "from before the cluster was reseeded" not in told(log(1, [(2, 20), (1_000_000_001, 2)]), log(2, [(2, 20)]))


def test_logs_meet_by_way_of_one_that_begins_and_ends_with_a_snapshot() -> None:
    led = log(1, [(5, 6000)], snapshot=(4, 5000), first=5001, voters=FIVE)
    between = log(3, [(3, 300), (4, 4000)], snapshot=(3, 700), first=701, voters=FIVE)
    assert aside(led, between, log(2, [(1, 3), (3, 697)], voters=FIVE)) == {}


def test_two_logs_meet_in_a_single_entry() -> None:
    led = log(1, [(2, 1), (5, 6000)], snapshot=(4, 5000), first=12)
    assert aside(led, log(2, [(1, 3), (2, 9)])) == {}


# --- members that were removed ---


def removed(number: int) -> Log:
    return log(number, [(1, 3), (2, 9)])


def test_removed_members_whose_logs_the_chosen_one_has_have_nothing_of_their_own() -> None:
    led = [log(n, [(1, 3), (2, 9), (5, 6000)], voters=(1, 12), removed=(2, 3)) for n in (1, 12)]
    assert chosen(*led, removed(2), removed(3)).proof is ProofKind.COMPLETE


def test_voters_that_were_emptied_are_not_called_removed() -> None:
    led = log(1, [(5, 6000)], snapshot=(4, 5000), first=5001)
    assert not any(
        "removed from the cluster, with a WAL" in doubt for doubt in chosen(led, removed(2), removed(3)).doubts
    )


# --- what clients wrote beyond another log ---


def ending(above: dict[str, int]) -> Log:
    """What lies above 13, the commit, is of another term if it has a leader's first entry."""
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
def test_writes_beyond(above: dict[str, int], end: int, beyond: bool) -> None:
    other = log(2, [(3, 13), *([(4, end - 13)] if end > 13 else [])], commit=13)
    assert has_extra_writes(ending(above), other) is beyond


def test_a_change_and_a_leaders_first_entry_are_no_writes_though_there_are_some_before() -> None:
    """One write is in both logs; beyond are an empty entry and a removal, or these and a write."""
    other = log(2, [(3, 14)], commit=13)
    for count, beyond in ((2, False), (3, True)):
        longer = log(3, [(3, 14), (4, count)], commit=13, above=[ConfChange(14 + count, 4, "remove", 9)])
        assert (
            has_extra_writes(replace(longer, above_commit={"put": count - 1, "empty": 1, "conf-change": 1}), other)
            is beyond
        )


# --- the one that is named ---


def test_who_is_named_and_has_less_that_nobody_knows_to_be_decided_overrides_the_choice() -> None:
    best, other = log(1, [(2, 20)], commit=10), log(2, [(2, 12)], commit=10)
    found = chosen(best, other, override="etcd2")
    assert (found.survivor, found.overridden, found.beyond) == ("etcd2", True, ())
    assert found.loses.startswith("etcd1 has 8 log entries that etcd2 does not have (index 13 to 20)")


def test_what_is_lost_begins_where_the_logs_differ() -> None:
    best, other = log(1, [(2, 10), (4, 10)], commit=10), log(2, [(2, 10), (3, 5)], commit=10)
    found = chosen(best, other, override="etcd2")
    assert found.loses.startswith("etcd1 has 10 log entries that etcd2 does not have (index 11 to 20)")


def test_who_is_named_and_has_as_much_loses_nothing() -> None:
    assert chosen(log(1, [(2, 20)], commit=18), log(2, [(2, 20)], commit=17), override="etcd2").loses == ""


def test_who_is_no_voter_of_its_own_log_cannot_be_named() -> None:
    leaving = log(3, [(2, 20)], commit=19, voters_at_end=(1, 2))
    choice = choose_survivor([candidate(log(n, [(2, 20)])) for n in (1, 2)] + [candidate(leaving)], {}, "etcd3")
    assert isinstance(choice, NoChoice)
    assert choice.reason == "etcd3 is not a voter according to its own WAL, so a reset would leave no voter"


def test_a_disk_that_may_have_forgotten_and_has_left_is_told_that_it_has_left() -> None:
    leaving = log(3, [(2, 9)], commit=8, voters_at_end=(1, 2))
    logs = [log(1, [(2, 20)]), log(2, [(2, 9)]), leaving]
    assert aside(*logs) == {"etcd2": "rolled-back", "etcd3": "rolled-back"}
    choice = choose_survivor([candidate(each) for each in logs], {}, "etcd3")
    assert isinstance(choice, NoChoice)
    assert "not a voter according to its own WAL" in choice.reason


# --- why, and what weakens it ---


def test_why_one_survives_names_all_others_with_their_ends() -> None:
    logs = [log(1, [(2, 20)], commit=18), log(2, [(2, 19)], commit=18), log(3, [(2, 18)], commit=18)]
    assert chosen(logs[0]).why == "its WAL ends at term 2, index 20 (commit 18); it is the only readable WAL"
    assert chosen(*logs).why == (
        "its WAL ends at term 2, index 20 (commit 18); etcd2 at term 2, index 19, etcd3 at term 2, index 18"
    )


def test_an_empty_survivor_is_doubted_in_the_words_for_what_it_lacks() -> None:
    newborn, opened = chosen(log(1, [(1, 3)])), chosen(log(1, [(1, 3), (2, 1)], writes=0))
    assert any("holds only the initial membership" in each for each in newborn.doubts)
    assert any("holds no client writes" in each for each in opened.doubts)


def test_what_is_decided_and_not_there_is_said_to_be_missing_or_another() -> None:
    shorter, ahead = log(1, [(2, 12)], commit=10), log(9, [(2, 20)], commit=12, removed=(9,))
    assert not any("has committed entry" in each for each in chosen(shorter, ahead).doubts)
    more = replace(ahead, hard_state=replace(ahead.hard_state, commit=13))
    assert "etcd9 has committed entry 13, but etcd1's WAL ends at 12" in chosen(shorter, more).doubts


def test_what_is_decided_and_another_one_there_is_said_so() -> None:
    learner = log(4, [(2, 11), (3, 1)], commit=12, learners=(4,))
    best = log(1, [(2, 12)], term=3, commit=10, learners=(4,))
    told = "etcd4 has committed entry 12, but etcd1's WAL has a different entry there"
    assert told in chosen(best, learner).doubts


def test_a_log_of_two_histories_is_a_doubt() -> None:
    grafted = replace(log(2, [(2, 20)]), grafted=7)
    assert any(each.startswith("etcd2's WAL mixes two histories") for each in chosen(log(1, [(2, 20)]), grafted).doubts)
    enough = log(1, [(2, 20)]), log(3, [(2, 20)])
    assert (chosen(*enough).proof, chosen(*enough, grafted).proof) == (ProofKind.COMPLETE, ProofKind.BEST)


def test_the_electorate_that_lacks_most_is_told_of() -> None:
    """Two were being added: of five enough can be read, of the three before not."""
    above = [ConfChange(19, 2, "add", 4), ConfChange(20, 2, "add", 5)]
    logs = [log(n, [(2, 20)], commit=18, above=above, voters_at_end=(1, 2, 3, 4, 5)) for n in (1, 4, 5)]
    found = chosen(*logs)
    assert (found.voters, found.logs_needed, found.logs_read, found.missing) == (3, 2, 1, ("member 2", "member 3"))


def test_who_has_left_and_ends_where_the_survivor_does_is_no_doubt() -> None:
    stays = log(1, [(2, 20)], commit=18)
    leaves = log(3, [(2, 20)], commit=19, voters_at_end=(1, 2))
    assert not any("no voter" in each for each in chosen(stays, leaves, log(2, [(2, 20)], commit=18)).doubts)


def test_entries_that_a_quorum_can_have_held_are_counted_up_to_where_the_logs_differ() -> None:
    best = log(1, [(2, 10), (4, 10)], commit=5)
    found = chosen(best, *(log(n, [(2, 10), (3, 5)], commit=5, term=4) for n in (2, 3)))
    assert (found.uncertain, found.unacknowledged) == (5, 10)


# --- electorates ---


def test_an_entry_that_nobody_has_read_is_not_lacking() -> None:
    top = log(1, [(5, 10)], first=101, snapshot=(5, 100))
    assert not lacks_entry(log(2, [(2, 200)]), top, 50)


def test_who_voted_before_a_snapshot_counts_where_it_is_known() -> None:
    known = log(1, [(5, 10)], first=101, snapshot=(5, 100), voters_before=FOUR)
    assert frozenset(FOUR) in electorates(known)
    assert before_last_change(known, 110) == (frozenset(FOUR),)
    assert frozenset(FOUR) in electorates(replace(known, voter_changes=(VoterChange(105, 3, joined=True),)))
    assert before_last_change(replace(known, voters_before=None), 110) == ()
    assert before_last_change(replace(known, voter_changes=(VoterChange(105, 3, joined=True),)), 110) == (
        frozenset({1, 2}),
    )


def test_one_whose_voters_nobody_knows_is_no_electorate() -> None:
    assert electorates(log(1, [(2, 9)], voters=())) == ()
    assert combined_commit([log(1, [(2, 9)], voters=())]).electorates == ()


def test_what_two_logs_agree_on_ends_with_what_is_decided() -> None:
    """Where only the last decided entry is common, too."""
    top = log(1, [(2, 30)], commit=20)
    assert _agreed(log(2, [(2, 30)], commit=5), top) == 20
    assert _agreed(log(2, [(2, 12)], commit=5), top) == 12
    assert _agreed(log(2, [(2, 10), (3, 9)], commit=5), top) == 10
    assert _agreed(log(2, [(2, 11), (3, 2)], commit=5), log(1, [(2, 10)], first=11, snapshot=(1, 9), commit=20)) == 11


def changed(number: int, runs: tuple[int, int], changes: list[VoterChange], **more: int) -> Log:
    return log(number, [runs], changes=changes, **more)  # type: ignore[arg-type]


def test_only_the_last_decided_change_tells_who_voted_before() -> None:
    """Whoever only has the one before it adds nothing."""
    nine, ten = VoterChange(9, 8, joined=False), VoterChange(10, 7, joined=False)
    found = combined_commit([changed(1, (2, 30), [nine, ten]), changed(2, (2, 9), [nine])])
    assert set(found.electorates) == {frozenset({1, 2, 3}), frozenset({1, 2, 3, 7})}
    assert found.unknown == ""


@pytest.mark.parametrize(("snapshot", "known"), [(10, True), (11, False)])
def test_one_entry_that_nobody_has_read_may_have_been_a_change(snapshot: int, known: bool) -> None:
    early = changed(2, (2, 10), [VoterChange(10, 7, joined=False)])
    late = log(1, [(2, 30)], first=snapshot + 1, snapshot=(2, snapshot))
    found = combined_commit([late, early])
    assert (found.unknown == "") is known
    assert (frozenset({1, 2, 3, 7}) in found.electorates) is known
    if not known:
        assert "shows the voters before the snapshot at 11" in found.unknown


def test_what_was_read_behind_a_snapshot_is_told_by_its_entry() -> None:
    assert (
        "shows the voters before entry 4001"
        in combined_commit([log(1, [(2, 2000)], first=4001, snapshot=(2, 5000), commit=6000)]).unknown
    )


def test_nothing_is_known_of_what_only_a_snapshot_tells() -> None:
    assert _reach([(21, 20)], 20) == 21
    assert _reach([(11, 20), (1, 10)], 20) == 1
    assert _reach([(12, 20), (1, 10)], 20) == 12
