"""What the members report about their leader."""

from fleetrecover.cluster.members import members_of_live_list
from fleetrecover.cluster.replica import Replica
from fleetrecover.facts import NodeFacts, Survey

DEFAULT_ELECTION = 5.0
"""Seconds. RKE's election timeout, used if no container sets one."""
LONGEST_ELECTION = 50.0
"""Seconds; etcd allows no more."""


def unhealthy_nodes_with_leader(survey: Survey) -> tuple[NodeFacts, ...]:
    """Return the members that report a leader although no linearizable read succeeds. Such a cluster is never fenced.

    With CheckQuorum, a leader without a quorum steps down after one election timeout, and followers forget it after at
    most two. A member that keeps reporting a leader therefore proves that one is alive, whatever else is wrong.
    """
    if survey.healthy_nodes:
        return ()
    led = (node for node in survey.nodes if node.status is not None and node.status.leader_id != 0)
    return tuple(node for node in led if not is_leader_on_restarted_wal(node))


def is_leader_on_restarted_wal(node: NodeFacts) -> bool:
    """Return whether etcd has elected itself on a new WAL beside its old database. It then applies no write, so it is down."""
    replica, status = Replica.from_node(node), node.status
    restarted = (
        node.log is not None
        and node.log.has_full_history
        and replica.has_lost_wal_entries
        and replica.is_skipping_writes
    )
    return restarted and status is not None and status.leader_id == status.member_id


def reported_leader_ids(survey: Survey) -> frozenset[int]:
    """Return the ids that healthy members report as their leader. These are alive, even if declared dead."""
    return frozenset(status.leader_id for status in survey.healthy_statuses) - {0}


def is_reported_leader_stopped(survey: Survey) -> bool:
    """Return whether healthy members still report a leader whose etcd has stopped, as they do until the next election."""
    stopped = {
        node.log.node_id
        for node in survey.nodes
        if node.log is not None and node.is_accessible and not node.active_containers
    }
    return bool(reported_leader_ids(survey) & (stopped | _silent_member_ids_without_wal(survey)))


def _silent_member_ids_without_wal(survey: Survey) -> set[int]:
    """Return the ids of the members whose host has neither a readable WAL nor an etcd that responds."""
    hosts = {node.name for node in survey.nodes if node.is_accessible and node.log is None and node.status is None}
    listed = next((node.members for node in survey.nodes if node.is_healthy and node.members), ())
    return {member.id for member in members_of_live_list(survey, listed) if member.host in hosts}


def longest_election_timeout(survey: Survey) -> float:
    """Return the longest election timeout among the running members, in seconds."""
    found = [
        container.config.election / 1000
        for node in survey.nodes
        for container in node.containers
        if container.config is not None and container.state == "running"
    ]
    return min(max(found, default=DEFAULT_ELECTION), LONGEST_ELECTION)
