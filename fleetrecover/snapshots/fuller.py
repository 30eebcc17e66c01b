"""Find the snapshots that are ahead of a cluster which may have been wiped."""

from __future__ import annotations

from dataclasses import replace

from fleetrecover import bounds
from fleetrecover.cluster.runs import find_open_run
from fleetrecover.cluster.wiped import is_fuller, may_be_wiped, was_chosen
from fleetrecover.commands.snapshots import listing
from fleetrecover.errors import FleetRecoverError
from fleetrecover.facts import KeptData, NodeFacts, Survey
from fleetrecover.model import Host, Transport
from fleetrecover.remote import look_at
from fleetrecover.runtime import runtime_of
from fleetrecover.snapshots.catalogue import SnapshotRow
from fleetrecover.snapshots.store import ContentCache, HostStore, is_snapshot_name, obtain
from fleetrecover.snapshots.transfer import silent
from fleetrecover.survey.reader import NodeReader, ReadCache
from fleetrecover.survey.status import running_container
from fleetrecover.util.signals import scratch

_YOUNG = 10_000
"""Up to this many log entries the latest snapshot is opened too: it may have been copied to the host after the loss."""


def with_fuller_snapshots(survey: Survey, transport: Transport, memory: ReadCache) -> Survey:
    """Add to `other_data` each host's last snapshot from before the cluster's WAL was created, if it is ahead."""
    live = survey.healthy
    if not live or not all(map(may_be_wiped, live)) or was_chosen(survey) or find_open_run(survey) is not None:
        return survey
    began = min((node.made - (node.clock_offset or 0.0) for node in live if node.made is not None), default=None)
    contents = ContentCache()

    def one(host: Host) -> NodeFacts:
        node = survey.node(host.name)
        try:
            return replace(
                node, other_data=(*node.other_data, *_ahead(survey, transport, memory, contents, node, began))
            )
        except FleetRecoverError:
            return node  # `check` and `snapshot list` report snapshots that cannot be read

    found = look_at([node.host for node in live], one, timeout=bounds.SNAPSHOTS)
    fresh = {name: node for name, node in found.items() if isinstance(node, NodeFacts) and node.other_data}
    return replace(survey, nodes=tuple(fresh.get(node.name, node) for node in survey.nodes)) if fresh else survey


def _revision(survey: Survey, transport: Transport, node: NodeFacts) -> int:
    """Read the revision again: a snapshot that was taken during the survey is ahead of the status that it read."""
    running = running_container(survey.fleet, node)
    assert running is not None
    return (
        NodeReader(node.host, transport).read(runtime_of(survey.fleet, node.host).ctl(running).status()).header.revision
    )


def _ahead(
    survey: Survey,
    transport: Transport,
    memory: ReadCache,
    contents: ContentCache,
    node: NodeFacts,
    began: float | None,
) -> list[KeptData]:
    assert node.serves is not None
    directory, offset = survey.fleet.etcd.snapshots, node.clock_offset or 0.0
    listed = NodeReader(node.host, transport, memory.by_the_way(node.name)).read(listing(directory))
    files = sorted((file for file in listed.files if is_snapshot_name(file.name)), key=lambda file: file.mtime)
    earlier = [file.name for file in files if began is None or file.mtime <= began + offset]
    latest = [file.name for file in files] if node.serves.commit < _YOUNG else []
    found = []
    for name in dict.fromkeys([*earlier[-1:], *latest[-1:]]):
        for copy in HostStore(node.host, transport, directory, contents=contents, only=name).files():
            if (copy.revision or 0) > node.serves.revision and (copy.revision or 0) > _revision(
                survey, transport, node
            ):
                with scratch() as local:
                    db = obtain(SnapshotRow((copy,)), {node.name: node.host}, transport, local, silent).content
                if is_fuller(node, db.revision, db.members):
                    found.append(KeptData(copy.path, revision=db.revision))
    return found
