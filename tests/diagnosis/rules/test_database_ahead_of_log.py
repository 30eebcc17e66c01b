"""A database with revisions that its WAL lacks: no member may be added from that WAL."""

import re
from dataclasses import replace

import pytest

from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.cluster.replica import Replica
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.result import Diagnosis, Verdict
from fleetrecover.diagnosis.rules.replicas import restarted_wal_finding, writes_missing_from_wal_finding
from fleetrecover.etcd.log import Log
from fleetrecover.facts import NodeFacts
from tests.fakes.logs import log
from tests.fakes.surveys import container, database, members, node, status, survey

CUT = log(1, [(2, 14), (3, 3)], voters=(1,), removed=(2, 3), writes=9)
STOPPED = {"containers": (container("exited"),)}


def serving(revision: int, found: Log = CUT) -> NodeFacts:
    said = replace(status(1, healthy=True, leader=1, commit=found.last.index), revision=revision)
    return node(1, found, status=said, members=members(1))


def judged(first: NodeFacts) -> Diagnosis:
    return diagnose(survey(first, node(2, containers=()), node(3, containers=())), RecoverOptions())


def test_revisions_beyond_the_wals_writes_are_unlogged() -> None:
    assert [Replica.from_node(serving(revision)).unlogged_revisions for revision in (9, 10, 11, 15)] == [0, 0, 1, 5]


def test_a_member_that_committed_more_since_its_wal_was_read_has_no_unlogged_revisions() -> None:
    """A new member may receive the whole log between the two probes."""
    there = serving(1000)
    assert there.status is not None
    assert Replica.from_node(there).unlogged_revisions > 0
    assert (
        Replica.from_node(replace(there, status=replace(there.status, commit=CUT.last.index + 1))).unlogged_revisions
        == 0
    )


def test_unlogged_revisions_are_read_from_the_database_only_if_it_is_stable() -> None:
    assert Replica.from_node(node(1, CUT, db=database(12), **STOPPED)).unlogged_revisions == 2
    assert Replica.from_node(node(1, CUT, db=database(12, stable=False))).unlogged_revisions == 0
    assert Replica.from_node(node(1, CUT)).unlogged_revisions == 0
    assert Replica.from_node(replace(serving(10), db=database(12))).unlogged_revisions == 0, (
        "what its etcd says was asked before the log was read"
    )


@pytest.mark.parametrize(
    "unknown",
    [
        log(1, [(2, 14)], voters=(1,), writes=9, snapshot=(2, 5)),
        log(1, [(2, 14)], voters=(1,), writes=9, first=6, snapshot=(2, 5)),
        log(1, [(2, 14)], voters=(1,), writes=9, first=6),
        log(1, [], voters=(1,), writes=0),
        replace(CUT, writes=None),
    ],
)
def test_a_wal_that_is_not_read_from_entry_1_shows_no_unlogged_revisions(unknown: Log) -> None:
    assert Replica.from_node(serving(99, unknown)).unlogged_revisions == 0
    assert Replica.from_node(serving(99, log(1, [(2, 13)], first=2, voters=(1,), writes=9))).unlogged_revisions == 0, (
        "its first entry was not read"
    )


def test_unlogged_revisions_block_a_repair() -> None:
    told = judged(serving(12))
    assert (told.verdict, told.remedy) == (Verdict.UNDETERMINED, Remedy.BLOCKED)
    assert told.cause is not None
    assert (told.cause.code, told.cause.node) == ("unlogged", "etcd1")
    assert "etcd1's database has 2 revisions missing from its WAL" in told.cause.message
    assert (
        "snapshot save everything-20260102-120000 --from etcd1`, "
        "then `fleetrecover snapshot restore everything-20260102-120000 --replace-living`" in told.cause.advice
    )
    assert judged(serving(10)).remedy is Remedy.REPAIR


def test_unlogged_revisions_block_a_reset() -> None:
    def found(revision: int) -> Diagnosis:
        first = node(1, log(1, [(2, 14)], writes=9), db=database(revision, applied=14), **STOPPED)
        return judged(first)

    told = found(12)
    assert (told.verdict, told.remedy) == (Verdict.QUORUM_LOST, Remedy.BLOCKED)
    assert told.cause is not None
    assert told.cause.advice.startswith("start etcd1's etcd, then `fleetrecover snapshot save")
    assert "--replace-living" not in told.cause.advice
    assert found(10).remedy is Remedy.RESET


def test_unlogged_revisions_leave_a_complete_cluster_healthy() -> None:
    assert writes_missing_from_wal_finding(survey(), [serving(10)]) is None
    alone = diagnose(survey(serving(12)), RecoverOptions())
    assert alone.verdict is Verdict.HEALTHY


def test_a_wal_that_ends_before_the_applied_index_has_lost_entries() -> None:
    """A running etcd is exempt, because its database is read after its WAL."""
    end = CUT.last.index
    assert Replica.from_node(node(1, CUT, db=database(9, applied=end + 1))).has_lost_wal_entries
    assert not Replica.from_node(node(1, CUT, db=database(9, applied=end))).has_lost_wal_entries
    assert not Replica.from_node(node(1, CUT, db=database(9, applied=end + 1, stable=False))).has_lost_wal_entries
    assert not Replica.from_node(replace(serving(9), db=database(9, applied=end + 1))).has_lost_wal_entries
    assert (
        not Replica.from_node(node(1, CUT)).has_lost_wal_entries
        and not Replica.from_node(node(1, db=database(9, applied=99))).has_lost_wal_entries
    )


def test_a_healthy_member_with_an_old_database_and_a_new_wal_is_reported() -> None:
    end = CUT.last.index

    def told(applied: int, *, commit: int = end, revision: int = 9) -> bool:
        there = serving(9)
        assert there.status is not None
        said = replace(there.status, commit=commit)
        found = restarted_wal_finding(
            survey(), [node(2), replace(there, status=said, db=database(revision, applied=applied))]
        )
        if found is not None:
            assert (found.code, found.node) == ("log-begun-anew", "etcd1")
            assert "--replace-living" in found.advice
        return found is not None

    assert told(end + 1)
    assert not told(end)
    assert not told(end + 1, commit=end + 1), "its log was read a moment before"
    assert told(end + 1, commit=end - 5), "what it said was asked a moment before"
    assert not told(end + 1, revision=10), "it takes writes"


def test_the_advice_to_save_a_snapshot_never_repeats_a_name() -> None:
    first = survey(serving(12))
    second = replace(first, taken_at="2026-01-02T12:00:01.000Z")
    advised = [writes_missing_from_wal_finding(each, each.nodes).advice for each in (first, second)]
    names = [re.findall(r"snapshot (?:save|restore) (\S+)", advice) for advice in advised]
    assert [len(set(each)) for each in names] == [1, 1] and names[0] != names[1]
