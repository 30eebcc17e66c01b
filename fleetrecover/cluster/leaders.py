"""What the members report about their leader."""

from __future__ import annotations

from fleetrecover.cluster.members import members_of_list
from fleetrecover.cluster.replica import Replica
from fleetrecover.facts import NodeFacts, Survey

DEFAULT_ELECTION = 5.0
"""Seconds. RKE's election timeout, used if no container sets one."""
LONGEST_ELECTION = 50.0
"""Seconds; etcd allows no more."""


def followers(survey: Survey) -> tuple[NodeFacts, ...]:
    """Return the members that report a leader although no linearizable read succeeds. Such a cluster is never fenced.

    With CheckQuorum, a leader without a quorum steps down after one election timeout, and followers forget it after at
    most two. A member that keeps reporting a leader therefore proves that one is alive, whatever else is wrong.
    """
    if survey.healthy:
        return ()
    led = (node for node in survey.nodes if node.status is not None and node.status.leader_id != 0)
    return tuple(node for node in led if not leads_without_wal(node))


def leads_without_wal(node: NodeFacts) -> bool:
    """Return whether etcd has elected itself on a new WAL beside its old database. It then applies no write, so it is down."""
    replica, status = Replica.of(node), node.status
    restarted = (
        node.log is not None and node.log.from_the_beginning and replica.lost_wal_entries and replica.skips_writes
    )
    return restarted and status is not None and status.leader_id == status.member_id


def leading(survey: Survey) -> frozenset[int]:
    """Return the ids that healthy members report as their leader. These are alive, even if declared dead."""
    return frozenset(status.leader_id for status in survey.serving) - {0}


def leader_just_stopped(survey: Survey) -> bool:
    """Return whether healthy members still report a leader whose etcd has stopped, as they do until the next election."""
    stopped = {
        node.log.node_id for node in survey.nodes if node.log is not None and node.accessible and not node.living
    }
    return bool(leading(survey) & (stopped | _silent_without_wal(survey)))


def _silent_without_wal(survey: Survey) -> set[int]:
    """Return the ids of the members whose host has neither a readable WAL nor an etcd that responds."""
    hosts = {node.name for node in survey.nodes if node.accessible and node.log is None and node.status is None}
    listed = next((node.members for node in survey.nodes if node.healthy and node.members), ())
    return {member.id for member in members_of_list(survey, listed) if member.host in hosts}


def election_timeout(survey: Survey) -> float:
    """Return the longest election timeout among the running members, in seconds."""
    found = [
        container.config.election / 1000
        for node in survey.nodes
        for container in node.containers
        if container.config is not None and container.state == "running"
    ]
    return min(max(found, default=DEFAULT_ELECTION), LONGEST_ELECTION)
