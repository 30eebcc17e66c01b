"""Find the snapshots that are ahead of a cluster which may have been wiped."""

import math
from dataclasses import replace
from functools import partial

from fleetrecover import bounds
from fleetrecover.cluster.histories import (
    is_cluster_result_of_run,
    is_database_ahead_of_cluster,
    may_have_started_empty,
)
from fleetrecover.cluster.runs import find_open_run
from fleetrecover.errors import FleetRecoverError
from fleetrecover.facts import KeptData, NodeFacts, Survey
from fleetrecover.model import Host, Transport
from fleetrecover.remote import probe_hosts
from fleetrecover.runtime import runtime_of
from fleetrecover.snapshots.copies import SnapshotState
from fleetrecover.snapshots.store import HostStore
from fleetrecover.snapshots.verified import VerifiedSnapshots
from fleetrecover.survey.cache import ReadCache
from fleetrecover.survey.reader import NodeReader
from fleetrecover.survey.status import find_running_etcd

_YOUNG = 10_000
"""Up to this many log entries the latest snapshot is opened too: it may have been copied to the host after the loss."""


def probe_snapshots_ahead(survey: Survey, transport: Transport, cache: ReadCache) -> Survey:
    """Add to `other_data` each host's last snapshot from before the cluster's WAL was created, if it is ahead."""
    live = survey.healthy_nodes
    if (
        not live
        or not all(map(may_have_started_empty, live))
        or is_cluster_result_of_run(survey)
        or find_open_run(survey) is not None
    ):
        return survey
    wal_created_at = min(
        (node.made - (node.clock_offset or 0.0) for node in live if node.made is not None), default=None
    )

    def probe_host(verified: VerifiedSnapshots, host: Host) -> NodeFacts:
        node = survey.node(host.name)
        try:
            return replace(
                node,
                other_data=(
                    *node.other_data,
                    *_find_snapshots_ahead(survey, transport, cache, verified, node, wal_created_at),
                ),
            )
        except FleetRecoverError:
            return node  # `check` and `snapshot list` report snapshots that cannot be read

    with VerifiedSnapshots.of_cluster(survey.fleet.cluster) as verified:
        found = probe_hosts([node.host for node in live], partial(probe_host, verified), timeout=bounds.SNAPSHOTS)
    fresh = {name: node for name, node in found.items() if isinstance(node, NodeFacts) and node.other_data}
    return replace(survey, nodes=tuple(fresh.get(node.name, node) for node in survey.nodes)) if fresh else survey


def _query_member_revision(survey: Survey, transport: Transport, node: NodeFacts) -> int:
    """Read the revision again: a snapshot that was taken during the survey is ahead of the status that it read."""
    running = find_running_etcd(survey.fleet, node)
    assert running is not None
    return (
        NodeReader(node.host, transport)
        .read(runtime_of(survey.fleet, node.host).etcdctl(running).query_status())
        .header.revision
    )


def _find_snapshots_ahead(
    survey: Survey,
    transport: Transport,
    cache: ReadCache,
    verified: VerifiedSnapshots,
    node: NodeFacts,
    wal_created_at: float | None,
) -> list[KeptData]:
    assert node.status_if_healthy is not None
    store = HostStore(node.host, transport, survey.fleet.etcd.snapshots, cache=cache, verified=verified)
    listed = store.read_directory()
    created = math.inf if wal_created_at is None else wal_created_at + (node.clock_offset or 0.0)
    earlier = replace(listed, files=tuple(file for file in listed.files if file.mtime <= created))
    copies = {copy.path: copy for copy in store.open_newest(earlier, 1)}
    if node.status_if_healthy.commit < _YOUNG and earlier != listed:
        copies |= {copy.path: copy for copy in store.open_newest(listed, 1)}
    found = []
    for copy in copies.values():
        revision = copy.revision or 0
        if copy.state is SnapshotState.DAMAGED or revision <= node.status_if_healthy.revision:
            continue
        is_still_ahead = revision > _query_member_revision(survey, transport, node)
        if is_still_ahead and is_database_ahead_of_cluster(node, revision, copy.members):
            found.append(KeptData(copy.path, revision=revision))
    return found
