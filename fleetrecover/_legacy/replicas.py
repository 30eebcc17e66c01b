"""Released functions that `Replica`, `compare` and `Run` have replaced."""

from __future__ import annotations

from fleetrecover.cluster.lineage import Position, compare_across_restores
from fleetrecover.cluster.replica import By, Order, Replica, compare, have_diverged
from fleetrecover.cluster.runs import run_of
from fleetrecover.etcd.log import Log
from fleetrecover.facts import KeptData, NodeFacts, Survey


def is_ahead(node: NodeFacts, chief: NodeFacts) -> bool:
    """Return whether a node's database has data that the survivor's log cannot have."""
    return compare(Replica.on_disk(node), Replica.of(chief), by=By.DATABASE).ahead


def in_the_log_alone(best: NodeFacts, chief: NodeFacts) -> bool:
    """Return whether a node's log is longer than the survivor's, but its database has applied none of the extra entries."""
    one, other = Replica.of(best), Replica.of(chief)
    return compare(one, other, by=By.APPLIED).contained and compare(one, other, by=By.LOG_END).ahead


def cluster_of(node: NodeFacts) -> int | None:
    """Return `Replica.cluster_id`."""
    return Replica.of(node).cluster_id


def revision_of(node: NodeFacts) -> int | None:
    """Return `Replica.revision`."""
    return Replica.of(node).revision


def is_empty(node: NodeFacts) -> bool:
    """Return `Replica.is_empty`."""
    return Replica.of(node).is_empty


def surely_empty(node: NodeFacts) -> bool:
    """Return `Replica.is_empty_and_idle`."""
    return Replica.of(node).is_empty_and_idle


def contradict(one: Log, other: Log) -> bool:
    """Return whether two logs cannot belong to one history."""
    return compare(Replica(log=one), Replica(log=other), by=By.LOG_FORK).diverged


def diverged(one: NodeFacts, other: NodeFacts) -> bool:
    """Return `have_diverged` by all evidence."""
    return have_diverged(one, other)


def revisions_fall(one: NodeFacts, other: NodeFacts) -> bool:
    """Return `have_diverged` by the order of revisions."""
    return have_diverged(one, other, By.REVISION_ORDER)


def committed_index(node: NodeFacts) -> int:
    """Return `Replica.known_commit` of a node that has a log."""
    return Replica.of(node).known_commit or 0


def unlogged(node: NodeFacts) -> int:
    """Return `Replica.unlogged_revisions`."""
    return Replica.of(node).unlogged_revisions


def behind_its_database(node: NodeFacts) -> bool:
    """Return `Replica.lost_wal_entries`."""
    return Replica.of(node).lost_wal_entries


def is_reset(survey: Survey, run: str) -> bool:
    """Return `Run.planned_reset`."""
    return run_of(survey, run).planned_reset


def beyond_served(survey: Survey, data: KeptData) -> Position | None:
    """Return the lead that `compare_across_restores` finds, in revisions and entries; None if it is unknown."""
    found = compare_across_restores(survey, data)
    return None if found.order is Order.UNKNOWN else (found.revisions, found.entries)


def only_names(survey: Survey, run: str) -> bool:
    """Return `Run.names_only`."""
    return run_of(survey, run).names_only
