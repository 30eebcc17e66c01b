"""Replica and its comparison: each kind of evidence, and the cases in which two of them give different answers."""

from dataclasses import replace

import pytest

from fleetrecover.cluster.replica import By, Order, Replica, compare_replicas
from tests.fakes.logs import log
from tests.fakes.surveys import container, database, node, status

DOWN = (container("exited"),)
POSITION = By.COMMIT | By.REVISION


def stopped(number=1, *, last=10, commit=None, writes=5, term=2, **more):
    wal = log(number, [(1, 3), (term, last - 3)], commit=commit, writes=writes)
    return Replica.from_node(node(number, wal, containers=DOWN, **more))


@pytest.mark.parametrize(
    ("index", "revision", "order"),
    [(10, 5, Order.SAME), (9, 5, Order.BEHIND), (11, 5, Order.AHEAD), (9, 6, Order.AHEAD), (10, None, Order.UNKNOWN)],
)
def test_a_replica_is_ahead_if_its_commit_index_or_revision_is_higher(index, revision, order):
    found = compare_replicas(
        Replica.from_position(index=index, revision=revision), Replica.from_position(index=10, revision=5), by=POSITION
    )
    assert found.order is order
    assert found.is_same_or_behind is (order in (Order.SAME, Order.BEHIND))


def test_one_known_position_proves_a_lead():
    found = compare_replicas(
        Replica.from_position(revision=9), Replica.from_position(index=10, revision=5), by=POSITION
    )
    assert (found.order, found.revisions, found.entries) == (Order.AHEAD, 4, 0)


@pytest.mark.parametrize("by", [*By, By.HISTORY])
def test_unreadable_replicas_are_never_the_same(by):
    assert compare_replicas(Replica(), Replica(), by=by).order is Order.UNKNOWN


def test_a_lead_within_the_slack_is_ignored():
    leads = [
        compare_replicas(
            Replica.from_position(index=n), Replica.from_position(index=10), by=By.COMMIT, slack=5
        ).is_ahead
        for n in (15, 16)
    ]
    assert leads == [False, True]


def test_each_position_is_compared_with_the_end_of_the_other_log():
    one, other = stopped(last=12, commit=8, db=database(6, applied=11)), stopped(2)
    leads = [compare_replicas(one, other, by=by).entries for by in (By.COMMIT, By.KNOWN_COMMIT, By.APPLIED, By.LOG_END)]
    assert leads == [0, 1, 1, 2]


def test_a_database_is_ahead_of_a_longer_log_that_has_no_write():
    one, elections_only = stopped(db=database(6, applied=10)), stopped(2, last=50, writes=0)
    assert compare_replicas(one, elections_only, by=By.DATABASE).is_ahead
    assert compare_replicas(one, elections_only, by=By.APPLIED).is_same_or_behind


def test_applied_entries_show_a_divergence_that_the_logs_alone_do_not():
    one = stopped(commit=3, db=database(6, applied=10))
    other = stopped(2, commit=3, term=3, db=database(6, applied=10))
    assert not compare_replicas(one, other, by=By.LOG_FORK).has_diverged
    assert compare_replicas(one, other, by=By.COMMITTED_ENTRIES).has_diverged


def test_falling_revisions_show_a_divergence_only_between_stopped_members():
    one, other = stopped(db=database(6, applied=8)), stopped(2, db=database(4, applied=10))
    assert compare_replicas(one, other, by=By.HISTORY).has_diverged
    assert not compare_replicas(one, other, by=By.LOG_FORK).has_diverged
    assert not compare_replicas(replace(one, live=True), other, by=By.HISTORY).has_diverged


def test_the_disk_may_be_behind_what_etcd_reports():
    facts = node(1, db=database(4), status=replace(status(1), revision=9))
    assert (Replica.from_node_disk(facts).revision, Replica.from_node(facts).revision) == (4, 9)


@pytest.mark.parametrize(
    ("stable", "healthy", "expected"),
    [(False, False, (True, False, False)), (True, True, (True, True, False)), (True, False, (True, True, True))],
)
def test_a_database_past_its_wal_has_lost_entries_only_if_stable_and_unhealthy(stable, healthy, expected):
    found = stopped(db=database(6, applied=12, stable=stable), status=status(1, healthy=healthy))
    assert (found.has_applied_past_log, found.is_db_ahead_of_log, found.has_lost_wal_entries) == expected


def test_a_write_between_the_probes_is_not_a_member_that_skips_writes():
    reported = replace(status(1, healthy=True, commit=10), revision=6)
    assert stopped(db=database(6, applied=12), status=reported).is_skipping_writes
    assert not stopped(db=database(7, applied=12), status=reported).is_skipping_writes
    assert not stopped(db=database(6, applied=12, stable=False), status=reported).is_skipping_writes


def test_a_write_that_is_only_in_the_log_makes_a_replica_not_empty():
    found = stopped(db=database(1))
    assert not found.has_revisions and not found.is_empty


def test_an_empty_replica_with_a_leader_may_have_a_write_in_flight():
    found = stopped(writes=0, status=replace(status(1, leader=2), revision=1))
    assert found.is_empty and not found.is_empty_and_idle
    assert stopped(writes=0).is_empty_and_idle
