"""The choice of the survivor, the proof that it is complete, and the WALs that do not count as evidence."""

from collections.abc import Sequence
from dataclasses import replace

import pytest

from fleetrecover.etcd.membership import ConfChange, Member, VoterChange
from fleetrecover.survivor.candidates import Candidate
from fleetrecover.survivor.choice import Choice, NoChoice, ProofKind, choose_survivor, count_unacknowledged_entries
from fleetrecover.survivor.electorates import possible_voter_sets
from tests.fakes.logs import FIVE, candidate, log
from tests.fakes.nodes import make_log

NAMES = {number: f"etcd{number}" for number in range(1, 9)}


def chosen(candidates: Sequence[Candidate], override: str | None = None) -> Choice:
    choice = choose_survivor(candidates, NAMES, override)
    assert isinstance(choice, Choice), choice
    return choice


def refused(candidates: Sequence[Candidate], override: str | None = None) -> NoChoice:
    choice = choose_survivor(candidates, NAMES, override)
    assert isinstance(choice, NoChoice), choice
    return choice


# --- the rule ---


def test_the_wal_with_the_highest_last_term_then_index_is_the_survivor() -> None:
    long_and_old = candidate(log(1, [(1, 3), (2, 110)], commit=60))
    short_and_new = candidate(log(2, [(1, 3), (2, 60), (3, 3)], commit=64))
    choice = chosen([long_and_old, short_and_new])
    assert choice.survivor == "etcd2"
    assert choice.proof is ProofKind.COMPLETE
    assert (choice.logs_needed, choice.logs_read, choice.voters) == (2, 2, 3)
    assert choice.missing == ("etcd3",)


def test_a_tie_goes_to_the_higher_commit_index_then_to_the_first_host() -> None:
    logs = [candidate(log(n, [(1, 9)], commit=commit)) for n, commit in ((1, 7), (2, 8), (3, 8))]
    assert chosen(logs).survivor == "etcd2"


@pytest.mark.parametrize(
    ("entries", "flaws", "survivor"),
    [
        (9, {}, "etcd2"),
        (8, {}, "etcd1"),
        (9, {"unverified": True}, "etcd1"),
        (9, {"salvaged": True}, "etcd1"),
        (9, {"usable": False}, "etcd1"),
    ],
)
def test_a_confirmed_survivor_wins_only_against_a_higher_commit_index(entries, flaws, survivor) -> None:
    confirmed = candidate(log(2, [(1, entries)], commit=7), confirmed=True, **flaws)
    choice = chosen([candidate(log(1, [(1, 9)], commit=9)), confirmed])
    assert (choice.survivor, choice.overridden, choice.loses) == (survivor, False, "")


@pytest.mark.parametrize(("voters", "needed"), [(1, 1), (2, 1), (3, 2), (4, 2), (5, 3)])
def test_the_required_number_of_wals_proves_completeness_and_one_fewer_does_not(voters: int, needed: int) -> None:
    everyone = tuple(range(1, voters + 1))
    logs = [candidate(log(number, [(1, 9)], voters=everyone)) for number in everyone]
    assert chosen(logs[:needed]).proof is ProofKind.COMPLETE
    if needed > 1:
        fewer = chosen(logs[: needed - 1])
        assert fewer.proof is ProofKind.BEST
        assert len(fewer.missing) == voters - needed + 1


def test_without_a_readable_wal_there_is_no_survivor() -> None:
    assert refused([]).reason == "no member's WAL is readable"
    assert not refused([]).contradiction


# --- an override ---


def test_an_override_reports_the_entries_that_it_loses() -> None:
    best, other = candidate(log(1, [(1, 20)], commit=15)), candidate(log(2, [(1, 10)], commit=9))
    choice = chosen([best, other], "etcd2")
    assert (choice.survivor, choice.overridden, choice.proof) == ("etcd2", True, ProofKind.BEST)
    assert "10 log entries" in choice.loses and "5 of them are known to be acknowledged" in choice.loses


def test_an_override_that_loses_nothing_acknowledged_is_still_proven() -> None:
    """Entries on only two of five members never reached a quorum."""
    logs = [candidate(log(n, [(1, end)], commit=10, voters=FIVE)) for n, end in enumerate((20, 20, 12, 12, 12), 1)]
    choice = chosen(logs, "etcd3")
    assert choice.proof is ProofKind.COMPLETE
    assert "none of them was acknowledged" in choice.loses


def test_an_override_to_a_host_without_a_wal_is_refused() -> None:
    assert "no intact WAL" in refused([candidate(log(1, [(1, 5)]))], "etcd2").reason


# --- WALs that are not evidence ---


def test_a_log_that_has_lost_data_is_neither_chosen_nor_counted() -> None:
    """A WAL that ends before its database's applied index holds less than the member acknowledged."""
    lost = Candidate("etcd1", log(1, [(1, 30)]), usable=False, note="etcd1's WAL has lost data")
    choice = chosen([lost, candidate(log(2, [(1, 9)]))])
    assert choice.survivor == "etcd2"
    assert choice.proof is ProofKind.BEST
    assert [(found.host, found.code) for found in choice.aside] == [("etcd1", "wal-lost-data")]
    assert "cannot be the survivor" in refused([lost, candidate(log(2, [(1, 9)]))], "etcd1").reason


def test_a_log_without_fsync_may_be_chosen_but_proves_nothing() -> None:
    logs = [Candidate("etcd1", log(1, [(1, 30)]), honest=False, note="no fsync"), candidate(log(2, [(1, 9)]))]
    choice = chosen(logs)
    assert (choice.survivor, choice.proof, choice.logs_read) == ("etcd1", ProofKind.BEST, 1)
    assert choice.doubts == ("no fsync",)


def test_a_learner_is_neither_evidence_nor_the_survivor() -> None:
    learner = candidate(log(4, [(1, 12)], learners=(4,)))
    voter = candidate(log(1, [(1, 9)], learners=(4,)))
    choice = chosen([learner, voter])
    assert (choice.survivor, choice.proof) == ("etcd1", ProofKind.BEST)
    assert choice.aside[0].code == "learner-log"
    assert refused([learner]).aside[0].code == "learner-log"


def test_a_learner_added_above_the_commit_index_is_treated_as_a_learner() -> None:
    learner = candidate(log(4, [(1, 12)], commit=9, learners_at_end=(4,)))
    assert chosen([learner, candidate(log(1, [(1, 9)]))]).aside[0].code == "learner-log"


def test_a_copy_of_another_disk_does_not_count_twice() -> None:
    older = Candidate("etcd2", log(1, [(2, 12)]))
    choice = chosen([candidate(log(1, [(2, 20)])), older])
    assert [(found.host, found.code) for found in choice.aside] == [("etcd2", "same-member")]
    assert (choice.survivor, choice.proof, choice.logs_read) == ("etcd1", ProofKind.BEST, 1)


def test_the_wal_of_a_removed_member_is_not_evidence() -> None:
    """A member is judged by the latest WAL, even if its own WAL ends before its removal."""
    old = candidate(log(3, [(1, 9)]))
    new = candidate(log(1, [(1, 30)], voters=(1, 2, 4), removed=(3,)))
    choice = chosen([old, new])
    assert (choice.survivor, choice.proof, choice.missing) == ("etcd1", ProofKind.BEST, ("etcd2", "etcd4"))
    assert [(found.host, found.code) for found in choice.aside] == [("etcd3", "removed-member")]


def test_the_membership_comes_from_the_longest_wal_even_if_its_member_was_removed() -> None:
    """etcd3's log holds its own removal. etcd2's does not, and must not be judged by the membership that it knows."""
    removal = ConfChange(10, 2, "remove", 3)
    removed = candidate(
        log(3, [(1, 9), (2, 2)], commit=9, above=[removal], voters_at_end=(1, 2), voters_before=(1, 2, 3))
    )
    behind = candidate(log(2, [(1, 8)]))
    choice = chosen([removed, behind])
    assert choice.survivor == "etcd2"
    assert choice.proof is ProofKind.BEST
    assert any("etcd3's WAL continues" in doubt for doubt in choice.doubts)


def test_a_member_of_an_older_membership_does_not_count() -> None:
    stranger = candidate(log(7, [(1, 9)], voters=(7, 8)))
    choice = chosen([stranger, candidate(replace(log(1, [(1, 30)]), complete=False))])
    assert choice.aside[0].code == "older-membership"
    assert choice.logs_read == 1


# --- forks ---


def test_different_entries_at_the_same_term_and_index_are_refused_as_diverged() -> None:
    choice = refused([candidate(log(1, [(1, 9)])), candidate(log(2, [(1, 9)], salt=1))])
    assert choice.contradiction and "have diverged" in choice.reason


def test_divergence_after_a_reset_is_detected_although_the_reset_removed_the_other_members() -> None:
    """etcd1 was reset and served alone, while etcd2 and etcd3 elected a leader and served too."""
    alone = candidate(log(1, [(1, 9), (2, 30)], voters=(1,), removed=(2, 3)))
    other = candidate(log(2, [(1, 9), (3, 12)]))
    assert refused([alone, other]).contradiction


def test_conflicting_uncommitted_entries_are_not_divergence() -> None:
    assert chosen([candidate(log(1, [(1, 9), (2, 5)], commit=9)), candidate(log(2, [(1, 9), (3, 2)], commit=11))])


# --- disks that were rolled back ---


def test_a_member_that_got_a_vote_in_a_term_it_does_not_know_is_rolled_back() -> None:
    voter, other = candidate(log(1, [(1, 20), (5, 3)], term=5, vote=2)), candidate(log(2, [(1, 20)], term=1))
    choice = chosen([voter, other])
    assert choice.aside[0].host == "etcd2" and choice.aside[0].code == "rolled-back"
    assert (choice.proof, choice.logs_read) == (ProofKind.BEST, 1)


def test_a_majority_that_lacks_a_committed_entry_is_disqualified() -> None:
    logs = [candidate(log(1, [(2, 20)], commit=20)), candidate(log(2, [(2, 12)])), candidate(log(3, [(2, 15)]))]
    choice = chosen(logs)
    assert {found.host for found in choice.aside} == {"etcd2", "etcd3"}
    assert choice.proof is ProofKind.BEST


def test_one_lagging_member_of_three_is_not_disqualified() -> None:
    logs = [candidate(log(1, [(2, 20)], commit=20)), candidate(log(2, [(2, 12)])), candidate(log(3, [(2, 20)]))]
    assert chosen(logs).aside == ()


def test_a_member_added_later_is_not_rolled_back_for_lacking_a_committed_entry() -> None:
    """Two of four members lack entry 20, but the three voters before the change could commit it without one."""
    four = (1, 2, 3, 4)
    logs = [
        candidate(log(1, [(2, 20)], commit=20, voters=four, changes=[VoterChange(20, 4, joined=True)])),
        candidate(log(2, [(2, 12)], changes=())),
        candidate(log(3, [(2, 20)], commit=20, voters=four, changes=[VoterChange(20, 4, joined=True)])),
        candidate(log(4, [(2, 15)])),
    ]
    assert chosen(logs).aside == ()
    assert {found.host for found in chosen([logs[0], logs[1], logs[3]]).aside} == set()


def test_members_are_disqualified_when_no_electorate_could_have_committed_without_them() -> None:
    """Entry 20 added etcd3, so either etcd1 and etcd2 or two of the three members committed it."""
    logs = [
        candidate(log(1, [(2, 20)], commit=20, changes=[VoterChange(20, 3, joined=True)])),
        candidate(log(2, [(2, 12)], voters=(1, 2))),
        candidate(log(3, [(2, 15)], voters=(1, 2))),
    ]
    assert {found.host for found in chosen(logs).aside} == {"etcd2", "etcd3"}


# --- a log that was reset by hand ---

EXPELLED = tuple(VoterChange(8 + gone, gone, joined=False, forced=True) for gone in (2, 3))
"""What --force-new-cluster writes on member 1 of three: the others are removed, at 10 and 11, and nobody has voted on it."""


def test_a_wal_reset_with_force_new_cluster_is_only_best_available() -> None:
    """A reset cuts the WAL at its commit index, so it may drop an entry that a removed voter acknowledged."""
    forced = log(1, [(2, 9), (3, 4)], commit=13, voters=(1,), removed=(2, 3), changes=EXPELLED)
    choice = chosen([candidate(forced), candidate(log(2, [(2, 6)]))])
    assert (choice.survivor, choice.proof) == ("etcd1", ProofKind.BEST)
    assert "was reset" in choice.doubts[0] and "removed 2 voters" in choice.doubts[0]


@pytest.mark.parametrize(("vote", "proof"), [(0, ProofKind.COMPLETE), (3, ProofKind.COMPLETE), (9, ProofKind.BEST)])
def test_a_vote_for_a_member_missing_from_the_survivors_wal_prevents_the_proof(vote: int, proof: ProofKind) -> None:
    second = log(2, [(2, 9)])
    second = replace(second, hard_state=replace(second.hard_state, vote=vote))
    choice = chosen([candidate(log(1, [(2, 10)])), candidate(second)])
    assert choice.proof is proof
    assert ("etcd2's WAL refers to a member that is not in etcd1's WAL" in choice.doubts) == (vote == 9)


def test_an_ordinary_member_removal_does_not_prevent_the_proof() -> None:
    asked = tuple(replace(change, forced=False) for change in EXPELLED)
    left = log(1, [(2, 13)], commit=13, voters=(1,), removed=(2, 3), voters_before=(1, 3), changes=asked)
    assert chosen([candidate(left), candidate(log(3, [(2, 10)]))]).proof is ProofKind.COMPLETE


def test_a_cluster_that_has_regrown_since_a_reset_is_provably_complete() -> None:
    joined = tuple(VoterChange(20 + new, new, joined=True) for new in (4, 5))
    grown = [
        log(number, [(2, 9), (3, 40)], commit=49, voters=(1, 4, 5), removed=(2, 3), changes=(*EXPELLED, *joined))
        for number in (1, 4)
    ]
    assert chosen([candidate(each) for each in grown]).proof is ProofKind.COMPLETE


# --- the membership while it changes ---


def test_the_voters_before_a_recent_membership_change_are_also_an_electorate() -> None:
    """A leader that has not applied the removal of etcd3 can still commit with etcd3, so one WAL is too few."""
    found = log(1, [(2, 20)], voters=(1, 2), removed=(3,), voters_before=(1, 2, 3))
    assert set(possible_voter_sets(found)) == {frozenset({1, 2}), frozenset({1, 2, 3})}
    choice = chosen([candidate(found)])
    assert choice.proof is ProofKind.BEST
    assert any("hold a membership change" in doubt for doubt in choice.doubts)
    assert chosen([candidate(found), candidate(log(2, [(2, 18)]))]).proof is ProofKind.COMPLETE


def test_each_uncommitted_membership_change_adds_an_electorate() -> None:
    above = [ConfChange(21, 2, "add", 4, Member(4)), ConfChange(22, 2, "remove", 1)]
    found = log(1, [(2, 22)], commit=20, above=above, voters_at_end=(2, 3, 4))
    assert set(possible_voter_sets(found)) == {frozenset({1, 2, 3}), frozenset({1, 2, 3, 4}), frozenset({2, 3, 4})}


def test_a_rejected_change_or_a_new_learner_adds_no_electorate() -> None:
    above = [ConfChange(21, 2, "add", 8, Member(8), "Peer URLs exist"), ConfChange(22, 2, "add-learner", 4, Member(4))]
    assert possible_voter_sets(log(1, [(2, 22)], commit=20, above=above)) == (frozenset({1, 2, 3}),)


# --- entries above the commit ---


def certain(logs: Sequence[Candidate]) -> int:
    return count_unacknowledged_entries(logs[0], logs, possible_voter_sets(logs[0].log))


def test_entries_that_no_quorum_can_have_held_are_unacknowledged() -> None:
    one, two, three = (candidate(log(n, [(2, end)], commit=10)) for n, end in ((1, 20), (2, 14), (3, 12)))
    assert certain([one]) == 0
    assert certain([one, two]) == 0
    assert certain([one, two, three]) == 6
    choice = chosen([one, two, three])
    assert (choice.uncertain, choice.unacknowledged) == (4, 6)


def test_entries_of_another_term_do_not_count_as_held() -> None:
    logs = [
        candidate(log(1, [(2, 10), (4, 5)], commit=10)),
        candidate(log(2, [(2, 10), (3, 9)], commit=10)),
        candidate(log(3, [(2, 10)], commit=10)),
    ]
    assert certain(logs) == 5


def test_a_member_without_fsync_may_have_held_entries_missing_from_its_wal() -> None:
    one, two = candidate(log(1, [(2, 20)], commit=10)), candidate(log(2, [(2, 12)], commit=10))
    silent = Candidate("etcd3", log(3, [(2, 12)], commit=10), honest=False)
    assert certain([one, two, silent]) == 0
    lazy = Candidate("etcd1", one.log, honest=False)
    assert certain([lazy, two, candidate(log(3, [(2, 11)], commit=10))]) == 8, "no quorum without its own disk"


def test_entries_that_a_peer_has_committed_are_not_counted_as_unacknowledged() -> None:
    logs = [candidate(log(n, [(2, end)], commit=c)) for n, end, c in ((1, 20, 10), (2, 20, 19), (3, 12, 12))]
    assert certain([logs[0], logs[2]]) == 0
    assert certain(logs) == 0


def test_a_tail_of_300_000_uncommitted_entries_is_counted() -> None:
    one, two, three = (candidate(log(n, [(2, end)], commit=1)) for n, end in ((1, 300_000), (2, 2), (3, 2)))
    assert certain([one, two, three]) == 299_998


def test_entries_committed_in_a_wal_that_is_not_evidence_are_not_counted_as_unacknowledged() -> None:
    """The commit index of a learner or of a member without fsync is valid, although its WAL proves nothing."""
    logs = [candidate(log(n, [(2, end)], commit=10)) for n, end in ((1, 20), (2, 12), (3, 12))]
    possible = possible_voter_sets(logs[0].log)
    assert count_unacknowledged_entries(logs[0], logs, possible) == 8
    learner = candidate(log(4, [(2, 18)], commit=17, learners=(4,)))
    assert count_unacknowledged_entries(logs[0], logs, possible, [*logs, learner]) == 3
    lazy = Candidate("etcd5", log(5, [(2, 18)], commit=17, voters=(1, 2, 3, 5)), honest=False)
    assert count_unacknowledged_entries(logs[0], [*logs, lazy], possible) == 3


def test_an_override_reports_only_committed_entries_as_known_to_be_acknowledged() -> None:
    best, other = candidate(log(1, [(2, 20)], commit=8)), candidate(log(2, [(2, 10)], commit=9))
    assert "10 log entries" in chosen([best, other], "etcd2").loses
    assert "0 of them are known to be acknowledged" in chosen([best, other], "etcd2").loses


# --- edge cases ---


def test_an_override_may_choose_a_wiped_member_and_reports_the_loss() -> None:
    emptied = candidate(log(1, [(1, 3)], writes=0))
    others = [candidate(log(2, [(1, 3), (2, 9)])), emptied]
    choice = chosen(others, override="etcd1")
    assert (choice.survivor, choice.overridden) == ("etcd1", True)
    assert "9 log entries" in choice.loses
    assert not chosen(others).overridden
    assert not chosen(others, override="etcd2").overridden
    assert "has no intact WAL" in refused(others, override="etcd7").reason


def test_a_reset_wal_is_provably_complete_only_once_the_cluster_has_regrown_to_three_voters() -> None:
    gone = (VoterChange(10, 2, joined=False, forced=True), VoterChange(11, 3, joined=False, forced=True))
    for voters, proof in (((1,), ProofKind.BEST), ((1, 4), ProofKind.BEST), ((1, 4, 5), ProofKind.COMPLETE)):
        logs = [log(n, [(1, 3), (2, 20)], voters=voters, removed=(2, 3), changes=gone) for n in voters]
        assert chosen([candidate(each) for each in logs]).proof is proof, voters


@pytest.mark.parametrize(
    ("history", "voters", "proof"),
    [
        ((-2, 3, -3, 4), (1, 4), ProofKind.COMPLETE),
        ((-2, 3, -3), (1,), ProofKind.BEST),
        ((-2, -3, 4, -4, 5), (1, 5), ProofKind.BEST),
        ((-2, -3, 4, 5, -4, -5, 6, 7), (1, 6, 7), ProofKind.COMPLETE),
    ],
)
def test_an_earlier_reset_stops_counting_once_its_cluster_has_regrown(history, voters, proof) -> None:
    """In `history`, a negative id is removed by force and a positive one joins."""
    changes = [VoterChange(10 + at, abs(n), joined=n > 0, forced=n < 0) for at, n in enumerate(history)]
    removed = [-n for n in history if n < 0]
    logs = [log(n, [(1, 3), (2, 20)], voters=voters, removed=removed, changes=changes) for n in voters]
    assert chosen([candidate(each) for each in logs]).proof is proof


def test_a_longer_wal_is_reported_as_a_doubt_only_if_its_member_is_not_a_voter() -> None:
    further, near = candidate(log(1, [(1, 3), (2, 20)], commit=5)), candidate(log(2, [(1, 3), (2, 9)], commit=5))
    assert not any("no voter" in doubt for doubt in chosen([further, near], override="etcd2").doubts)
    leaving = candidate(log(1, [(1, 3), (2, 20)], commit=5, voters_at_end=(2, 3)))
    assert any("shows that it is not a voter" in doubt for doubt in chosen([leaving, near]).doubts)


def test_a_refused_override_gives_the_reason_of_the_named_member() -> None:
    best = log(1, [(2, 20)], learners=(4,), removed=(5,))
    others = [log(n, [(2, end)], learners=(4,), removed=(5,)) for n, end in ((5, 19), (4, 18))]
    found = choose_survivor([candidate(each) for each in (best, *others)], {}, "etcd4")
    assert isinstance(found, NoChoice) and found.reason.startswith("etcd4 cannot be the survivor: etcd4 is a learner")
    nobody = choose_survivor([candidate(others[1])], {})
    assert isinstance(nobody, NoChoice) and "etcd4 is a learner, so it never counted" in nobody.reason


def test_the_wal_of_a_non_voter_does_not_change_the_unacknowledged_count() -> None:
    """Entry 10 is on two of three voters, so a non-voter's shorter WAL is irrelevant."""
    logs = [
        log(1, [(2, 20)], commit=2),
        log(2, [(2, 10)], commit=2),
        log(3, [(2, 8)], commit=2),
        log(9, [(2, 3)], commit=2),
    ]
    assert (
        count_unacknowledged_entries(candidate(logs[0]), [candidate(each) for each in logs], (frozenset({1, 2, 3}),))
        == 10
    )


@pytest.mark.parametrize(
    ("writes", "revision", "blank"), [(0, 1, True), (0, 2, False), (1, 1, False), (0, None, False)]
)
def test_a_wal_behind_a_snapshot_is_blank_only_without_writes_and_at_revision_1(
    writes: int, revision: int | None, blank: bool
) -> None:
    found = log(1, [(2, 5)], first=101, snapshot=(2, 100), writes=writes)
    assert candidate(found, revision=revision).has_no_client_writes is blank


@pytest.mark.parametrize(("honest", "usable"), [(True, True), (True, False), (False, True)])
def test_a_candidate_is_evidence_if_it_is_honest_and_usable(honest: bool, usable: bool) -> None:
    assert Candidate("n1", make_log(1, 3, 5), honest=honest, usable=usable).counts_as_evidence is (honest and usable)
