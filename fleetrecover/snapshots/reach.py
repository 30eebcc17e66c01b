"""Tell from file names and times how far back the history reaches, without copying a WAL or opening an old snapshot."""

import posixpath
from collections.abc import Sequence
from dataclasses import dataclass, replace

from fleetrecover.checks.base import HistoryReach
from fleetrecover.errors import FormatError, RemoteError
from fleetrecover.etcd import wal
from fleetrecover.facts import NodeFacts, Survey
from fleetrecover.model import Transport
from fleetrecover.remote import probe_hosts
from fleetrecover.shell import probes
from fleetrecover.shell.history import read_file_times
from fleetrecover.snapshots.archive import strip_archive_suffix
from fleetrecover.snapshots.catalogue import Catalogue
from fleetrecover.snapshots.copies import SnapshotCopy, SnapshotRow
from fleetrecover.snapshots.listing import list_snapshots
from fleetrecover.survey.reader import NodeReader


def query_member_files(node: NodeFacts, transport: Transport) -> tuple[probes.WalFile, ...]:
    """Query a node for its member's files: its WAL segments in order, its `.snap` files and its database."""
    assert node.data is not None
    listing = probes.list_member_files(posixpath.join(node.data.real, "member"), node.data.wal)
    return NodeReader(node.host, transport).read(listing)


def list_snapshots_unopened(survey: Survey, transport: Transport) -> list[SnapshotRow]:
    """List the snapshots on the nodes and in the bucket without opening them, oldest first."""
    there = replace(survey.fleet, hosts=tuple(each.host for each in survey.nodes if each.reachable))
    copies: dict[str, list[SnapshotCopy]] = {}
    for row in list_snapshots(there, transport, downloads=0, inspects=False).rows:
        copies.setdefault(strip_archive_suffix(row.first_copy.name), []).append(row.first_copy)
    rows = (SnapshotRow(tuple(sorted(each, key=lambda file: file.mtime))) for each in copies.values())
    return sorted(rows, key=lambda row: row.first_copy.mtime)


@dataclass(frozen=True)
class _Segment:
    """A member's WAL segment, and the index of its first entry."""

    node: NodeFacts
    path: str
    first: int


def _query_oldest_segment(node: NodeFacts, transport: Transport) -> _Segment:
    """Return the segment with which a member's WAL begins. Raises FormatError or RemoteError."""
    paths = [file.path for file in query_member_files(node, transport)]
    first = wal.oldest_segment_index(map(posixpath.basename, paths))
    return _Segment(node, paths[0], first)


def _find_start_of_longest_wal(members: Sequence[NodeFacts], transport: Transport) -> _Segment | None:
    """Return the oldest segment of all members; None if one member's WAL cannot be listed."""
    by_name = {node.name: node for node in members}
    found = probe_hosts(
        [node.host for node in members], lambda host: _query_oldest_segment(by_name[host.name], transport)
    )
    segments = [each for each in found.values() if isinstance(each, _Segment)]
    if len(segments) < len(members):
        return None
    return min(segments, key=lambda segment: segment.first)


def probe_history_reach(survey: Survey, transport: Transport, latest: Catalogue) -> HistoryReach | None:
    """Return the reach of the longest WAL, given the latest snapshots. None without quorum, a snapshot or a readable WAL."""
    newest, members = latest.youngest_intact, [node for node in survey.healthy_nodes if node.has_member_data]
    if newest is None or not newest.first_copy.index or not members:
        return None
    start = _find_start_of_longest_wal(members, transport)
    if start is None:
        return None
    try:
        created, closed = NodeReader(start.node.host, transport).read(read_file_times(start.path))
    except FormatError, RemoteError:
        return None
    since = closed if start.first else created or closed  # a segment that follows another is created in advance
    status, snapshot = start.node.status_if_healthy, newest.first_copy
    assert status is not None
    # Each entry makes at most one revision. The snapshot may be newer than the survey.
    older = snapshot.revision is not None and snapshot.revision < status.revision
    is_new = older and status.revision - (snapshot.revision or 0) > status.commit - snapshot.index
    if is_new or snapshot.index < start.first - 1:
        return HistoryReach("", 0, since, is_new)
    # After a recovery, only the latest snapshot is known to be of the new history.
    recovered = any(each.run_dirs for each in survey.nodes)
    rows = [] if recovered else list_snapshots_unopened(survey, transport)
    oldest = next((row for row in rows if since <= row.time.timestamp() < newest.time.timestamp()), newest)
    return HistoryReach(strip_archive_suffix(oldest.names[0]), oldest.time.timestamp(), since)
