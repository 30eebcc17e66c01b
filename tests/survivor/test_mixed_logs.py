"""A WAL mixes two histories ("grafted") if a term in it begins without the leader's empty entry."""

import pytest

from fleetrecover.etcd.log import Log
from fleetrecover.etcd.wal import read_log
from fleetrecover.survivor.choice import Choice, ProofKind, choose_survivor
from tests.etcd.writers import WalWriter, cluster, conf_change, put, snap
from tests.fakes.logs import candidate


def begun(member: int = 1) -> WalWriter:
    """Three first members, and a leader's term with one write."""
    return cluster(3, node_id=member).entry(2, 4).entry(2, 5, put("a"))


def sound(member: int) -> Log:
    return read_log(begun(member).entry(5, 6).entry(5, 7, put("b")).entry(5, 8, put("c")).state(5, 1, 5).done())


def grafted(member: int) -> Log:
    """The leader of term 5 began at entry 6, which this disk has from another history."""
    return read_log(
        begun(member).entry(2, 6, put("x")).entry(5, 7, put("b")).entry(5, 8, put("c")).state(5, 1, 5).done()
    )


def test_a_term_that_begins_with_a_client_write_marks_the_wal_as_mixed() -> None:
    assert (sound(1).grafted, grafted(2).grafted) == (0, 7)


def test_a_term_that_begins_with_a_forced_membership_change_is_not_mixed() -> None:
    assert (
        read_log(begun().change(5, 6, conf_change(1, 2)).change(5, 7, conf_change(1, 3)).state(5, 1, 7).done()).grafted
        == 0
    )


@pytest.mark.parametrize(("term", "data", "found"), [(5, b"", 0), (5, put("b"), 6), (2, put("b"), 0)])
def test_the_first_entry_of_a_wal_is_checked_only_if_it_directly_follows_the_snapshot(
    term: int, data: bytes, found: int
) -> None:
    def behind(place: int) -> Log:
        writer = WalWriter(node_id=1).open().snapshot(2, place).entry(term, 6, data).state(term, 1, 6)
        return read_log(writer.done(), [snap(2, place)])

    assert behind(5).grafted == found
    old = WalWriter(node_id=1).open(6).entry(5, 6, put("b")).snapshot(5, 6).state(5, 1, 6)
    assert read_log(old.done(), [snap(5, 6)]).grafted == 0


def test_overwritten_entries_do_not_mark_the_wal_as_mixed() -> None:
    writer = begun().entry(2, 6, put("x")).entry(5, 7, put("b")).entry(6, 6).entry(6, 7, put("c")).state(6, 1, 7)
    assert read_log(writer.done()).grafted == 0


def test_a_mixed_wal_is_not_evidence_and_is_the_survivor_only_as_a_last_resort() -> None:
    whole = WalWriter(node_id=1).open().snapshot(5, 6).entry(5, 7, put("b")).entry(5, 8, put("c")).state(5, 1, 6)
    compacted = read_log(whole.done(), [snap(5, 6)])
    choice = choose_survivor([candidate(grafted(2)), candidate(compacted)], {})
    assert isinstance(choice, Choice)
    assert (choice.survivor, choice.logs_read, choice.proof) == ("etcd1", 1, ProofKind.BEST)
    assert [(each.host, each.code) for each in choice.aside] == [("etcd2", "grafted")]
    assert "entry 7 starts a term" in choice.aside[0].reason
    alone = choose_survivor([candidate(grafted(2))], {})
    assert isinstance(alone, Choice)
    assert (alone.survivor, alone.proof) == ("etcd2", ProofKind.BEST)


def test_a_mixed_wal_does_not_prove_that_other_members_were_rolled_back() -> None:
    """Its leader counted entries that this member lacks, and so committed without a real quorum."""
    witness = read_log(begun(2).entry(2, 6, put("x")).entry(5, 7, put("b")).entry(5, 8, put("c")).state(5, 1, 8).done())
    others = [read_log(begun(member).state(5, 1, 5).done()) for member in (1, 3)]
    choice = choose_survivor([candidate(each) for each in (witness, *others)], {})
    assert isinstance(choice, Choice)
    told = {each.host: each.code for each in choice.aside}
    assert told == {"etcd2": "grafted", "etcd1": "unproven", "etcd3": "unproven"}
