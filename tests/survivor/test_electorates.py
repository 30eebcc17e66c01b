"""The voter sets that may have acknowledged a write, and the highest commit index, over all readable WALs."""

from collections.abc import Sequence

import pytest

from fleetrecover.cluster.logs import lacks_entry
from fleetrecover.etcd.log import Log
from fleetrecover.etcd.membership import ConfChange, VoterChange
from fleetrecover.etcd.wal import read_log
from fleetrecover.survivor import electorates as module
from fleetrecover.survivor.candidates import Candidate
from fleetrecover.survivor.choice import Choice, ProofKind, choose_survivor
from fleetrecover.survivor.electorates import (
    Committed,
    combine_commit_knowledge,
    possible_voter_sets,
    voters_before_last_change,
)
from tests.etcd.writers import WalWriter, add, cluster, conf_change, snap
from tests.fakes.logs import candidate, log

MEMBERS = tuple((number, f"n{number}", False) for number in (1, 2, 3, 4))


def sets(*members: Sequence[int]) -> set[frozenset[int]]:
    return {frozenset(each) for each in members}


def chosen(*logs: Log) -> Choice:
    choice = choose_survivor([Candidate(f"etcd{each.node_id}", each) for each in logs], {})
    assert isinstance(choice, Choice), choice
    return choice


# --- one log ---


def two_changes(commit: int) -> Log:
    """etcd4 is added at 5, etcd3 removed at 6."""
    writer = cluster(3).entries(2, 4, 4).change(2, 5, add(4)).change(2, 6, conf_change(1, 3))
    return read_log(writer.state(2, 1, commit).done())


@pytest.mark.parametrize(
    ("commit", "expected"),
    [
        (4, sets((1, 2, 3), (1, 2, 3, 4), (1, 2, 4))),
        (5, sets((1, 2, 3, 4), (1, 2, 3), (1, 2, 4))),
        (6, sets((1, 2, 4), (1, 2, 3, 4))),
    ],
)
def test_the_electorates_are_the_voters_before_the_last_committed_change_and_after_each_later_one(
    commit: int, expected: set[frozenset[int]]
) -> None:
    assert set(possible_voter_sets(two_changes(commit))) == expected


def test_the_bootstrap_entries_form_a_single_electorate() -> None:
    assert possible_voter_sets(read_log(cluster(3).entries(2, 4, 9).state(2, 1, 9).done())) == (frozenset({1, 2, 3}),)


def test_membership_changes_behind_the_snapshot_are_read_from_retained_entries() -> None:
    writer = cluster(3).entries(2, 4, 4).change(2, 5, add(4)).entries(2, 6, 9).state(2, 1, 9).snapshot(2, 7)
    found = read_log(writer.done(), [snap(2, 7, MEMBERS)])
    assert found.first_index_of_voter_history == 1
    assert set(possible_voter_sets(found)) == sets((1, 2, 3, 4), (1, 2, 3))


def test_an_uncertain_removal_adds_an_electorate_beside_that_of_the_previous_change() -> None:
    changes = [VoterChange(5, 4, joined=True), VoterChange(8, 9, joined=False, certain=False)]
    found = log(1, [(2, 20)], voters=(1, 2, 3, 4), changes=changes)
    assert set(voters_before_last_change(found, 20)) == sets((1, 2, 3, 4, 9), (1, 2, 3))
    assert set(voters_before_last_change(found, 7)) == sets((1, 2, 3))
    assert voters_before_last_change(found, 20, 8) == ()


def test_uncertain_changes_are_followed_up_to_a_limit() -> None:
    many = [VoterChange(n, 1000 + n, joined=False, certain=False) for n in range(1, 500)]
    assert len(voters_before_last_change(log(1, [(2, 600)], changes=many), 600)) == module.MAX_CHANGES


def test_too_many_uncommitted_membership_changes_prevent_the_proof() -> None:
    above = [ConfChange(n, 2, "update", 3) for n in range(10, 10 + module.MAX_CHANGES + 1)]
    many = log(1, [(2, 200)], commit=9, above=above)
    assert "more than 100 uncommitted membership changes" in combine_commit_knowledge([many]).unknown
    assert combine_commit_knowledge([log(1, [(2, 200)], commit=9, above=above[:-1])]).unknown == ""
    assert chosen(many, log(2, [(2, 150)])).proof is ProofKind.BEST


# --- several WALs ---


def added(snapshot: bool = True) -> tuple[Log, Log]:
    """Return the WALs of etcd1, where adding etcd4 at 5000 is uncommitted, and of etcd4, with a snapshot at 5000."""
    one = WalWriter(node_id=1).open()
    if snapshot:
        one.snapshot(2, 4000)
    one.entries(2, 4001, 4999).change(2, 5000, add(4)).state(2, 1, 4999)
    four = WalWriter(node_id=4).open().snapshot(2, 5000).state(2, 0, 5000)
    return read_log(one.done(), [snap(2, 4000, MEMBERS[:3])]), read_log(four.done(), [snap(2, 5000, MEMBERS)])


def test_a_change_hidden_by_one_wals_snapshot_is_read_from_another_wal() -> None:
    one, four = added()
    assert (four.first_index_of_voter_history, one.first_index_of_voter_history) == (5001, 4001)
    found = combine_commit_knowledge([one, four])
    assert (found.index, found.by, found.unknown) == (5000, four, "")
    assert set(found.electorates) == sets((1, 2, 3, 4), (1, 2, 3))
    for order in ((one, four), (four, one)):
        assert (chosen(*order).proof, chosen(*order).logs_needed) == (ProofKind.BEST, 2)


def test_unknown_voters_before_a_snapshot_make_the_choice_best_available_with_a_reason() -> None:
    _, four = added()
    two = log(2, [(2, 3)], first=4998, snapshot=(2, 4997), voters=(1, 2, 3))
    assert "shows the voters before the snapshot at 5000" in combine_commit_knowledge([four]).unknown
    others = [log(n, [], snapshot=(2, 5000), voters=(1, 2, 3, 4)) for n in (1, 2, 3)]
    choice = chosen(four, *others)
    assert (choice.proof, choice.logs_read, choice.missing) == (ProofKind.BEST, 4, ())
    assert any("no readable WAL shows the voters before" in doubt for doubt in choice.doubts)
    assert choice.unacknowledged == 0
    # an entry right before the snapshot tells of three entries, which are not enough
    assert "shows the voters before" in combine_commit_knowledge([four, two]).unknown


@pytest.mark.parametrize(("entries", "known"), [(module.MAX_UNAPPLIED - 1, False), (module.MAX_UNAPPLIED, True)])
def test_changes_older_than_the_unapplied_entry_limit_need_not_be_known(entries: int, known: bool) -> None:
    logs = [log(n, [(2, entries)], first=9001, snapshot=(2, 9000)) for n in (1, 2)]
    assert (chosen(*logs).proof is ProofKind.COMPLETE) is known
    assert (combine_commit_knowledge(logs).unknown == "") is known


def test_a_wal_that_starts_at_entry_1_shows_every_electorate() -> None:
    assert combine_commit_knowledge([log(1, [(2, 20)])]).unknown == ""
    assert combine_commit_knowledge([log(1, [(2, 20)], snapshot=(2, 18))]).unknown == ""
    assert combine_commit_knowledge([log(1, [(2, 19)], snapshot=(2, 18), first=2)]).unknown != ""


def test_a_certain_membership_change_shows_every_later_electorate() -> None:
    change = VoterChange(15, 3, joined=True)
    known = log(1, [(2, 20)], first=15, snapshot=(2, 18), changes=[change])
    assert set(combine_commit_knowledge([known]).electorates) == sets((1, 2, 3), (1, 2))
    assert combine_commit_knowledge([known]).unknown == ""
    doubtful = log(1, [(2, 20)], first=15, snapshot=(2, 18), changes=[VoterChange(15, 3, joined=True, certain=False)])
    assert combine_commit_knowledge([doubtful]).unknown != ""


def test_a_gap_between_two_wals_makes_the_electorate_unknown() -> None:
    """A membership change may be in the gap."""
    one = log(1, [(2, 10)], first=31, snapshot=(2, 30))
    assert combine_commit_knowledge([one, log(2, [(2, 30)])]).unknown == ""
    assert combine_commit_knowledge([one, log(2, [(2, 29)])]).unknown != ""


def test_uncommitted_entries_of_another_term_do_not_show_the_electorate() -> None:
    """Entries 31 to 40 of etcd2 are not the ones that were committed."""
    one = log(1, [(3, 10)], first=41, snapshot=(3, 40), voters=(1, 2, 3))
    other = log(2, [(2, 40)], commit=30, term=3, changes=[VoterChange(35, 3, joined=True)], voters=(1, 2))
    assert combine_commit_knowledge([one, other]).unknown != ""
    assert set(combine_commit_knowledge([one, other]).electorates) == sets((1, 2, 3))


def test_uncommitted_entries_that_another_wal_has_committed_show_the_electorate() -> None:
    change = VoterChange(35, 4, joined=True)
    top = log(1, [(2, 10)], first=41, snapshot=(2, 40), voters=(1, 2, 3, 4))
    behind = log(2, [(2, 40), (3, 2)], commit=30, changes=[change])
    found = combine_commit_knowledge([top, behind])
    assert set(found.electorates) == sets((1, 2, 3, 4), (1, 2, 3))
    overlapping = log(1, [(2, 12)], first=39, snapshot=(2, 30), voters=(1, 2, 3, 4), changes=())
    short = log(2, [(2, 38), (2, 2), (4, 9)], commit=30, changes=[change])
    assert set(combine_commit_knowledge([overlapping, short]).electorates) == sets((1, 2, 3, 4), (1, 2, 3))


# --- committed entries ---


@pytest.mark.parametrize("role", ["removed", "learner", "stranger"])
def test_a_survivor_that_lacks_an_entry_committed_in_any_wal_is_only_best_available(role: str) -> None:
    """The commit index of etcd4 counts, although its WAL is not evidence."""
    learners = (4,) if role == "learner" else ()
    voters = [
        log(n, [(2, 11)], commit=10, learners=learners, removed=(4,) if role == "removed" else ()) for n in (1, 2)
    ]
    knows = log(4, [(2, 14)], commit=14, learners=learners, removed=(4,) if role == "removed" else ())
    assert chosen(*voters).proof is ProofKind.COMPLETE
    choice = chosen(*voters, knows)
    assert (choice.survivor, choice.proof) == ("etcd1", ProofKind.BEST)
    assert "etcd4 has committed entry 14, but etcd1's WAL ends at 11" in choice.doubts
    less = log(4, [(2, 14)], commit=11, learners=learners, removed=(4,) if role == "removed" else ())
    assert chosen(*voters, less).proof is (ProofKind.BEST if role == "stranger" else ProofKind.COMPLETE)


def test_a_survivor_with_a_different_entry_at_a_committed_index_is_only_best_available() -> None:
    voters = [log(n, [(2, 10), (3, 9)], commit=10, term=9) for n in (1, 2)]
    learner = log(4, [(2, 14)], commit=14, learners=(4,), term=9)
    choice = chosen(*voters, learner)
    assert choice.proof is ProofKind.BEST
    assert "etcd4 has committed entry 14, but etcd1's WAL has a different entry there" in choice.doubts


def test_the_member_with_the_committed_entries_beats_wiped_members_in_a_later_term() -> None:
    """etcd2 and etcd3 were wiped and then elected a leader. etcd1 has the data."""
    full = log(1, [(1, 3), (2, 900)], commit=900, term=13)
    empty = [log(n, [(1, 3), (5, 2)], commit=3) for n in (2, 3)]
    found = choose_survivor([candidate(full), *(candidate(each) for each in empty)], {})
    assert isinstance(found, Choice)
    assert (found.survivor, found.proof) == ("etcd1", ProofKind.BEST)
    assert {aside.host for aside in found.aside} == {"etcd2", "etcd3"}


def test_an_override_that_lacks_another_voters_committed_entry_is_only_best_available() -> None:
    """Enough WALs are readable, but etcd2 has committed entry 14 and etcd1 has a different entry there."""
    logs = [log(1, [(2, 10), (3, 9)], commit=10, term=9), log(2, [(2, 14)], commit=14, term=9)]
    found = choose_survivor([candidate(each) for each in logs], {}, "etcd1")
    assert isinstance(found, Choice)
    assert (found.survivor, found.logs_read, found.logs_needed, found.aside) == ("etcd1", 2, 2, ())
    assert found.proof is ProofKind.BEST


def test_with_an_unknown_electorate_no_entry_is_certainly_unacknowledged() -> None:
    """Among the known voters, only etcd1 holds its last 18 entries."""
    logs = [log(n, [(2, end)], first=9001, snapshot=(2, 9000), commit=9000) for n, end in ((1, 20), (2, 2), (3, 2))]
    assert (chosen(*logs).proof, chosen(*logs).uncertain, chosen(*logs).unacknowledged) == (ProofKind.BEST, 20, 0)


def test_a_wal_lacks_an_entry_if_it_ends_earlier_or_has_another_term_there() -> None:
    top = log(1, [(2, 10), (3, 10)])
    assert not lacks_entry(log(2, [(2, 10), (3, 5)]), top, 15)
    assert lacks_entry(log(2, [(2, 10), (3, 4)]), top, 15)
    assert lacks_entry(log(2, [(2, 20)]), top, 15)
    assert not lacks_entry(log(2, [(3, 5)], first=17, snapshot=(3, 16)), top, 15)
    assert Committed(top, 15, ()).is_held_by(top)
