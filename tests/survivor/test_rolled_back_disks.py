"""Wiped or rolled-back disks: when a WAL is proven to have lost entries, and when that is only suspected."""

from dataclasses import replace

import pytest

from fleetrecover.cluster.logs import is_bootstrap_only
from fleetrecover.etcd.log import Log
from fleetrecover.etcd.membership import VoterChange
from fleetrecover.etcd.wal import read_log
from fleetrecover.survivor.candidates import Candidate, _would_break_every_quorum
from fleetrecover.survivor.choice import Choice, NoChoice, ProofKind, choose_survivor
from tests.etcd.writers import WalWriter, cluster, snap
from tests.fakes.logs import FIVE, candidate, log


def chosen(*logs: Log | Candidate) -> Choice:
    found = [each if isinstance(each, Candidate) else candidate(each) for each in logs]
    choice = choose_survivor(found, {})
    assert isinstance(choice, Choice), choice
    return choice


def aside(*logs: Log | Candidate) -> dict[str, str]:
    return {found.host: found.code for found in chosen(*logs).aside}


# --- wiped and bootstrapped again ---


@pytest.mark.parametrize("state", ["new", "existing"])
def test_a_wiped_and_bootstrapped_disk_is_not_evidence(state: str) -> None:
    one = read_log(cluster(3, node_id=1).entry(2, 4, b"").entries(2, 5, 900).state(2, 1, 899).done())
    writer = cluster(3, node_id=2) if state == "new" else WalWriter(node_id=2).open().state(2, 0, 0)
    choice = chosen(one, read_log(writer.done()))
    assert (choice.survivor, choice.proof, choice.logs_read) == ("etcd1", ProofKind.BEST, 1)
    assert [(found.host, found.code) for found in choice.aside] == [("etcd2", "newborn")]
    word = "only the initial membership" if state == "new" else "no entry"
    assert word in choice.aside[0].reason


def hashed(found: Log) -> Log:
    """With the content that the other logs of these tests have."""
    return replace(found, entries=log(2, [(1, 3)]).entries)


def test_a_member_restored_from_a_snapshot_file_under_its_old_id_is_not_evidence() -> None:
    writer = cluster(3, node_id=2).snapshot(1, 3)
    restored = read_log(writer.done(), [snap(1, 3)])
    assert is_bootstrap_only(restored)
    assert aside(log(1, [(1, 3), (2, 20)], salt=0), hashed(restored)) == {"etcd2": "newborn"}


def test_an_early_wal_that_overlaps_no_later_wal_is_unproven() -> None:
    """Wiped members that have served for a while hold more than the bootstrap entries."""
    led, anew = log(1, [(5, 900)], snapshot=(4, 5000), first=5001), log(2, [(1, 3), (2, 9)])
    choice = chosen(led, anew)
    assert (choice.survivor, choice.proof) == ("etcd1", ProofKind.BEST)
    assert {found.host: found.code for found in choice.aside} == {"etcd2": "unproven"}
    assert "to entry 12, and ends before etcd1's begins" in choice.aside[0].reason


def test_an_early_wal_linked_to_the_survivor_by_another_wal_is_evidence() -> None:
    led = log(1, [(5, 900)], snapshot=(4, 5000), first=5001, voters=FIVE)
    early = log(2, [(1, 3), (2, 9)], voters=FIVE)
    assert aside(led, early, log(3, [(1, 3), (2, 900), (4, 4097)], voters=FIVE)) == {}, (
        "by a snapshot at its last entry"
    )
    shorter = log(3, [(1, 3), (2, 900), (4, 4096)], voters=FIVE)
    assert aside(led, early, shorter) == {"etcd2": "unproven", "etcd3": "unproven"}
    late = log(2, [(4, 9)], snapshot=(3, 700), first=701, voters=FIVE)
    assert aside(led, late) == {}, "it was there when the cluster was old"


def test_divergence_is_detected_although_snapshots_leave_no_common_index() -> None:
    """etcd1 was reset by hand and served alone, while etcd2 and etcd3 kept their quorum. Both sides acknowledged writes."""
    alone = log(1, [(4, 100)], snapshot=(4, 25000), first=25001, voters=(1,), removed=(2, 3))
    other = log(2, [(7, 100)], snapshot=(7, 40000), first=40001)
    choice = choose_survivor([candidate(alone), candidate(other)], {})
    assert isinstance(choice, NoChoice)
    assert choice.contradiction


def test_removed_members_that_may_have_committed_on_their_own_prevent_the_proof() -> None:
    """Two of the first three members form a quorum, and neither WAL holds their removal."""
    led = [log(n, [(5, 6000)], snapshot=(4, 5000), first=5001, voters=(1, 12), removed=(2, 3, 4)) for n in (1, 12)]
    both = chosen(*led, *(log(n, [(1, 3), (2, 9)]) for n in (2, 3)))
    assert (both.survivor, both.proof) == ("etcd1", ProofKind.BEST)
    assert any(
        doubt.startswith("etcd2, etcd3: removed from the cluster, with a WAL that ends") for doubt in both.doubts
    )
    one = log(2, [(1, 3), (2, 9)])
    assert chosen(*led, one).proof is ProofKind.BEST, "who decided with it may have been filled by a snapshot since"
    assert chosen(*led, one, log(3, [(1, 3), (2, 10)], voters=(1, 3, 4), removed=(2,))).proof is ProofKind.BEST


@pytest.mark.parametrize(
    "others",
    [
        pytest.param([log(n, [(1, 3), (2, 9)], writes=0) for n in (2, 3)], id="they have no write"),
        pytest.param(
            [log(n, [(3, 9)], snapshot=(3, 700), first=701) for n in (2, 3)], id="they were there when it was old"
        ),
    ],
)
def test_removed_members_without_writes_of_their_own_do_not_prevent_the_proof(others: list[Log]) -> None:
    led = [log(n, [(5, 6000)], snapshot=(4, 5000), first=5001, voters=(1, 12), removed=(2, 3, 4)) for n in (1, 12)]
    assert chosen(*led, *others).proof is ProofKind.COMPLETE


def test_uncommitted_entries_or_a_learners_wal_reveal_a_wiped_member() -> None:
    assert aside(log(1, [(1, 3), (2, 20)], commit=3), log(2, [(1, 3)])) == {"etcd2": "newborn"}
    learner = log(4, [(1, 3), (2, 9)], commit=4, learners=(4,))
    assert aside(learner, log(2, [(1, 3)]), log(3, [(1, 3)])) == {
        "etcd4": "learner-log",
        "etcd2": "newborn",
        "etcd3": "newborn",
    }


def test_only_bootstrap_entries_in_every_wal_prove_nothing_and_disqualify_no_member() -> None:
    choice = chosen(*(log(n, [(1, 3)]) for n in (1, 2, 3)))
    assert (choice.proof, choice.aside) == (ProofKind.BEST, ())
    assert any("is new, or was wiped" in doubt for doubt in choice.doubts)
    assert chosen(*(log(n, [(1, 4)]) for n in (1, 2, 3))).proof is ProofKind.COMPLETE


# --- a vote ---


def test_a_removed_members_vote_also_proves_a_rollback() -> None:
    removed = log(4, [(2, 20)], term=7, vote=2, removed=(4,))
    one, two = (log(n, [(2, 20)], removed=(4,)) for n in (1, 2))
    assert aside(one, two, removed)["etcd2"] == "rolled-back"
    equal = replace(removed, hard_state=replace(removed.hard_state, term=2))
    assert "etcd2" not in aside(one, two, equal)


def test_a_members_vote_for_itself_proves_no_rollback() -> None:
    assert aside(log(1, [(2, 20)], term=5, vote=1), log(2, [(2, 20)])) == {}
    copy = Candidate("copy", log(1, [(2, 19)], term=7, vote=1))
    assert aside(log(1, [(2, 20)]), log(2, [(2, 20)]), copy) == {"copy": "same-member"}


# --- a committed entry ---


def emptied(member: int) -> Log:
    return read_log(cluster(3, node_id=member).entry(2, 4, b"").entries(2, 5, 20).state(2, 2, 20).done())


def behind_a_snapshot(began: int, *, first: int = 4001, snapshot: int = 5000) -> Log:
    """Entries from 4001 to 6000, and a snapshot between; the present term began at `began`."""
    runs = [(4, began - first)] if began > first else []
    runs.append((5, 6001 - max(began, first)))
    return log(1, runs, first=first, snapshot=(5 if began <= snapshot else 4, snapshot), commit=6000)


@pytest.mark.parametrize("began", [100, 4500, 5500])
def test_members_that_lack_a_committed_entry_are_unproven_if_a_snapshot_hides_the_voters(began: int) -> None:
    """The voters may have changed before the snapshot."""
    choice = chosen(behind_a_snapshot(began), emptied(2), emptied(3))
    assert (choice.survivor, choice.proof, choice.logs_read) == ("etcd1", ProofKind.BEST, 1)
    assert {found.host: found.code for found in choice.aside} == {"etcd2": "unproven", "etcd3": "unproven"}
    assert "which the WALs do not show" in choice.aside[0].reason


def test_members_that_lack_a_committed_entry_are_rolled_back_if_the_voters_are_known() -> None:
    known = log(1, [(2, 6000)], snapshot=(2, 5000), commit=6000)
    assert aside(known, log(2, [(2, 20)]), log(3, [(2, 20)])) == {"etcd2": "rolled-back", "etcd3": "rolled-back"}
    change = VoterChange(5990, 3, joined=True)
    changed = log(1, [(2, 20)], first=5981, snapshot=(2, 5985), commit=6000, changes=[change])
    assert aside(changed, log(2, [(2, 20)]), log(3, [(2, 20)])) == {"etcd2": "rolled-back", "etcd3": "rolled-back"}


def test_a_minority_that_lacks_a_committed_entry_is_not_disqualified() -> None:
    logs = [log(n, [(2, end)], voters=FIVE, commit=end) for n, end in ((1, 20), (2, 20), (3, 20), (4, 12), (5, 9))]
    assert aside(*logs) == {}
    assert set(aside(*logs[:2], log(3, [(2, 19)], voters=FIVE), *logs[3:])) == {"etcd3", "etcd4", "etcd5"}


def test_the_rollback_reason_names_the_member_that_committed_the_entry() -> None:
    """The learner has committed the entry, while the longest WAL holds it uncommitted."""
    best = log(1, [(2, 20), (3, 1)], commit=5, learners=(4,))
    learner = log(4, [(2, 20)], learners=(4,))
    accused = chosen(best, learner, *(log(n, [(2, 9)], term=3, learners=(4,)) for n in (2, 3))).aside
    assert {found.host: found.code for found in accused} == {
        "etcd4": "learner-log",
        "etcd2": "rolled-back",
        "etcd3": "rolled-back",
    }
    assert "entry 20, which etcd4 has committed" in accused[1].reason


# --- a leader ---


def test_a_majority_that_does_not_know_a_leaders_term_is_rolled_back() -> None:
    led = log(1, [(2, 10), (5, 1)], commit=10)
    ignorant = [log(n, [(2, 10)], term=2) for n in (2, 3)]
    assert aside(led, *ignorant) == {"etcd2": "rolled-back", "etcd3": "rolled-back"}
    assert aside(led, ignorant[0], log(3, [(2, 10)], term=5)) == {}
    assert aside(led, ignorant[0], log(3, [(2, 10), (5, 1)], commit=10, term=2)) == {}, (
        "it lost the term, not the entry"
    )
    sent = log(4, [], snapshot=(5, 11), learners=(4,))
    assert aside(led, sent, *ignorant) == {"etcd4": "learner-log", "etcd2": "rolled-back", "etcd3": "rolled-back"}


def test_a_term_is_checked_against_the_voters_at_its_beginning() -> None:
    """Two of four voters must not miss the term, even if a fifth joined during it."""
    four, joined = (1, 2, 3, 4), VoterChange(12, 5, joined=True)
    led = log(1, [(2, 10), (5, 2)], commit=12, voters=(*four, 5), changes=[joined])
    ignorant = [log(n, [(2, 10)], term=2, voters=four) for n in (2, 3)]
    assert aside(led, *ignorant) == {"etcd2": "rolled-back", "etcd3": "rolled-back"}


def test_members_that_miss_a_term_whose_beginning_is_behind_a_snapshot_are_only_unproven() -> None:
    led = log(1, [(5, 3)], first=11, snapshot=(5, 10), commit=10)
    ignorant = [log(n, [(2, 1)], term=2, first=9, snapshot=(2, 8)) for n in (2, 3)]
    assert aside(led, *ignorant) == {"etcd2": "unproven", "etcd3": "unproven"}


@pytest.mark.parametrize(("hidden", "code"), [(5000, "unproven"), (5001, "rolled-back")])
def test_a_rollback_is_proven_once_the_snapshot_is_beyond_the_unapplied_entry_limit(hidden: int, code: str) -> None:
    """A leader accepts at most 5,000 entries beyond a membership change that it has not applied."""
    led = log(1, [(4, hidden), (5, 3)], first=11, snapshot=(2, 10), commit=10)
    ignorant = [log(n, [(2, 2)], term=2, first=9, snapshot=(2, 8)) for n in (2, 3)]
    assert aside(led, *ignorant) == {"etcd2": code, "etcd3": code}


def test_members_added_after_an_election_are_not_rolled_back_for_missing_its_term() -> None:
    """etcd1 and etcd2 elected etcd1 in term 5. The other members were added later and are partitioned."""
    changes = [VoterChange(12 + n, n, joined=True) for n in (3, 4, 5)]
    led = log(1, [(2, 10), (5, 20)], commit=30, voters=FIVE, changes=changes)
    late = [log(n, [(2, 4)], term=2, voters=(1, 2)) for n in (3, 4, 5)]
    assert "rolled-back" not in aside(led, log(2, [(2, 10), (5, 20)], voters=FIVE, changes=changes), *late[:2]).values()
    earlier = log(1, [(2, 10), (5, 2)], commit=10, changes=[VoterChange(8, 3, joined=True)])
    assert aside(earlier, *(log(n, [(2, 9)], commit=7, term=2) for n in (2, 3))) == {
        "etcd2": "rolled-back",
        "etcd3": "rolled-back",
    }


def test_an_empty_electorate_disqualifies_no_member() -> None:
    group = [candidate(log(2, [(2, 9)]))]
    assert not _would_break_every_quorum(group, ())
    assert not _would_break_every_quorum(group, (frozenset(),))
    assert not _would_break_every_quorum([], (frozenset({2}),))
    assert _would_break_every_quorum(group, (frozenset({2}), frozenset()))


@pytest.mark.parametrize(("before", "after", "accused"), [(3, 4, True), (4, 5, False), (5, 4, False)])
def test_the_voters_before_or_after_a_change_may_have_elected_the_next_leader(
    before: int, after: int, accused: bool
) -> None:
    """Five voters can elect a leader without two of them, but three or four cannot."""
    change, voters = VoterChange(12, max(before, after), joined=after > before), FIVE[:before]
    led = log(
        1,
        [(2, 2), (5, 1)],
        first=11,
        snapshot=(2, 10),
        commit=11,
        voters=voters,
        voters_at_end=FIVE[:after],
        changes=[change],
    )
    ignorant = [log(n, [(2, 2)], first=11, snapshot=(2, 10), commit=11, voters=voters) for n in (2, 3)]
    assert aside(led, *ignorant) == ({"etcd2": "rolled-back", "etcd3": "rolled-back"} if accused else {})


def test_one_entry_behind_the_snapshot_makes_a_rollback_unproven() -> None:
    led = log(1, [(2, 9), (5, 1)], first=2, snapshot=(1, 1), commit=10)
    ignorant = [log(n, [(2, 9)], first=2, snapshot=(1, 1)) for n in (2, 3)]
    assert aside(led, *ignorant) == {"etcd2": "unproven", "etcd3": "unproven"}
