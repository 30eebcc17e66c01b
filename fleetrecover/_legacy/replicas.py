"""Released functions that `Replica`, `compare` and `Run` have replaced."""

from __future__ import annotations

from collections.abc import Iterable

from fleetrecover.cluster.lineage import ForkPoint, Position, compare_across_restores
from fleetrecover.cluster.replica import By, Order, Replica, compare_replicas, have_diverged
from fleetrecover.cluster.runs import run_by_id
from fleetrecover.etcd.log import Log
from fleetrecover.etcd.requests import Request
from fleetrecover.facts import KeptData, NodeFacts, Survey


def is_ahead(node: NodeFacts, chief: NodeFacts) -> bool:
    """Return whether a node's database has data that the survivor's log cannot have."""
    return compare_replicas(Replica.from_node_disk(node), Replica.from_node(chief), by=By.DATABASE).is_ahead


def in_the_log_alone(best: NodeFacts, chief: NodeFacts) -> bool:
    """Return whether a node's log is longer than the survivor's, but its database has applied none of the extra entries."""
    one, other = Replica.from_node(best), Replica.from_node(chief)
    return (
        compare_replicas(one, other, by=By.APPLIED).is_same_or_behind
        and compare_replicas(one, other, by=By.LOG_END).is_ahead
    )


def cluster_of(node: NodeFacts) -> int | None:
    """Return `Replica.cluster_id`."""
    return Replica.from_node(node).cluster_id


def revision_of(node: NodeFacts) -> int | None:
    """Return `Replica.revision`."""
    return Replica.from_node(node).revision


def is_empty(node: NodeFacts) -> bool:
    """Return `Replica.is_empty`."""
    return Replica.from_node(node).is_empty


def surely_empty(node: NodeFacts) -> bool:
    """Return `Replica.is_empty_and_idle`."""
    return Replica.from_node(node).is_empty_and_idle


def contradict(one: Log, other: Log) -> bool:
    """Return whether two logs cannot belong to one history."""
    return compare_replicas(Replica(log=one), Replica(log=other), by=By.LOG_FORK).has_diverged


def diverged(one: NodeFacts, other: NodeFacts) -> bool:
    """Return `have_diverged` by all evidence."""
    return have_diverged(one, other)


def revisions_fall(one: NodeFacts, other: NodeFacts) -> bool:
    """Return `have_diverged` by the order of revisions."""
    return have_diverged(one, other, By.REVISION_ORDER)


def committed_index(node: NodeFacts) -> int:
    """Return `Replica.known_commit` of a node that has a log."""
    return Replica.from_node(node).known_commit or 0


def unlogged(node: NodeFacts) -> int:
    """Return `Replica.unlogged_revisions`."""
    return Replica.from_node(node).unlogged_revisions


def behind_its_database(node: NodeFacts) -> bool:
    """Return `Replica.lost_wal_entries`."""
    return Replica.from_node(node).has_lost_wal_entries


def is_reset(survey: Survey, run: str) -> bool:
    """Return `Run.planned_reset`."""
    return run_by_id(survey, run).was_reset_planned


def beyond_served(survey: Survey, data: KeptData) -> Position | None:
    """Return the lead that `compare_across_restores` finds, in revisions and entries; None if it is unknown."""
    found = compare_across_restores(survey, data)
    return None if found.order is Order.UNKNOWN else (found.revisions, found.entries)


def only_names(survey: Survey, run: str) -> bool:
    """Return `Run.names_only`."""
    return run_by_id(survey, run).only_restores_names


def has_served_since_recovery(node: NodeFacts, lost: Iterable[Request], fork: ForkPoint) -> bool:
    """Return whether a member's log has grown since a recovery began, or that time is unknown.

    Only a leader appends to a log. A member that is started again then logs a request, and Kubernetes renews its Leases.
    """
    if fork.began is None:
        return True
    began = fork.began + (node.clock_offset or 0.0)
    renewed = node.log.renewed if node.log is not None else None
    return (renewed or 0.0) > began or any(request.is_proposed_after(began) for request in lost)
