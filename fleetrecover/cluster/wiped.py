"""Decide whether an available cluster has started again from nothing, and which data is from before that.

Such a cluster is rarely at revision 1, because Kubernetes fills it with its defaults at once.
"""

from __future__ import annotations

from collections.abc import Iterable

from fleetrecover.cluster.lineage import list_restore_records
from fleetrecover.cluster.members import peer_endpoint
from fleetrecover.cluster.runs import last_recovery_run_dir
from fleetrecover.etcd.membership import Member
from fleetrecover.facts import NodeFacts, Survey


def may_have_started_empty(node: NodeFacts) -> bool:
    """Return whether a healthy member may have started on an empty directory, and not from a restore or a bump.

    Each revision takes a log entry, so more revisions than entries were inherited. A restore also starts the log with a
    snapshot, at the index of its last member.
    """
    if node.status_if_healthy is None or node.status_if_healthy.revision > node.status_if_healthy.commit:
        return False
    return node.log is None or not 0 < node.log.snapshot.index <= len(node.log.configuration.voters)


def is_database_ahead_of_cluster(node: NodeFacts, revision: int, members: Iterable[Member]) -> bool:
    """Return whether a database with this revision and these members is ahead of a healthy member's cluster."""
    live = node.members or ()
    ids = {each.id for each in live}
    endpoints = {peer_endpoint(url) for each in live for url in each.peer_urls}
    # A directory that etcdutl restored without flags lists only its default URL, and was still meant for this host.
    endpoints.add(peer_endpoint("http://localhost:2380"))
    ours = any(each.id in ids or endpoints.intersection(map(peer_endpoint, each.peer_urls)) for each in members)
    return ours and node.status_if_healthy is not None and revision > node.status_if_healthy.revision


def is_cluster_result_of_run(survey: Survey) -> bool:
    """Return whether the available cluster is the result of one of our runs, which has shown what it gave up."""
    clusters = {status.cluster_id for status in survey.healthy_statuses}
    if any(each.cluster in clusters for each in list_restore_records(survey)):
        return True
    last, revision = (
        last_recovery_run_dir(survey),
        max((status.revision for status in survey.healthy_statuses), default=0),
    )
    return last is not None and last.proof is not None and revision >= last.proof.served_revision
