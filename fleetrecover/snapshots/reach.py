"""Tell from file names and times how far back the history reaches, without copying a WAL or opening an old snapshot."""

from __future__ import annotations

import posixpath
from collections.abc import Sequence
from dataclasses import dataclass, replace

from fleetrecover.checks.base import HistoryReach
from fleetrecover.commands import probes
from fleetrecover.commands.history import file_times
from fleetrecover.errors import FormatError, RemoteError
from fleetrecover.etcd import wal
from fleetrecover.facts import NodeFacts, Survey
from fleetrecover.model import Transport
from fleetrecover.remote import look_at
from fleetrecover.snapshots.archive import base_name
from fleetrecover.snapshots.catalogue import Catalogue, SnapshotCopy, SnapshotRow
from fleetrecover.snapshots.listing import list_snapshots
from fleetrecover.survey.reader import NodeReader


def wal_files(node: NodeFacts, transport: Transport) -> tuple[probes.WalFile, ...]:
    """Query a node for its member's files: its WAL segments in order, its `.snap` files and its database."""
    assert node.data is not None
    listing = probes.member_files(posixpath.join(node.data.real, "member"), node.data.wal)
    return NodeReader(node.host, transport).read(listing)


def snapshots_by_name(survey: Survey, transport: Transport) -> list[SnapshotRow]:
    """List the snapshots on the nodes and in the bucket without opening them, oldest first."""
    there = replace(survey.fleet, hosts=tuple(each.host for each in survey.nodes if each.reachable))
    copies: dict[str, list[SnapshotCopy]] = {}
    for row in list_snapshots(there, transport, downloads=0, inspects=False).rows:
        copies.setdefault(base_name(row.first.name), []).append(row.first)
    rows = (SnapshotRow(tuple(sorted(each, key=lambda file: file.mtime))) for each in copies.values())
    return sorted(rows, key=lambda row: row.first.mtime)


@dataclass(frozen=True)
class _Segment:
    """A member's WAL segment, and the index of its first entry."""

    node: NodeFacts
    path: str
    first: int


def _oldest_segment(node: NodeFacts, transport: Transport) -> _Segment:
    """Return the segment with which a member's WAL begins. Raises FormatError or RemoteError."""
    paths = [file.path for file in wal_files(node, transport)]
    first = wal.first_index(map(posixpath.basename, paths))
    return _Segment(node, paths[0], first)


def _start_of_longest_wal(members: Sequence[NodeFacts], transport: Transport) -> _Segment | None:
    """Return the oldest segment of all members; None if one member's WAL cannot be listed."""
    by_name = {node.name: node for node in members}
    found = look_at([node.host for node in members], lambda host: _oldest_segment(by_name[host.name], transport))
    segments = [each for each in found.values() if isinstance(each, _Segment)]
    if len(segments) < len(members):
        return None
    return min(segments, key=lambda segment: segment.first)


def history_reach(survey: Survey, transport: Transport, latest: Catalogue) -> HistoryReach | None:
    """Return the reach of the longest WAL, given the latest snapshots. None without quorum, a snapshot or a readable WAL."""
    newest, members = latest.newest, [node for node in survey.healthy if node.has_member]
    if newest is None or not newest.first.index or not members:
        return None
    start = _start_of_longest_wal(members, transport)
    if start is None:
        return None
    try:
        created, closed = NodeReader(start.node.host, transport).read(file_times(start.path))
    except (FormatError, RemoteError):
        return None
    since = closed if start.first else created or closed  # a segment that follows another is created in advance
    status, snapshot = start.node.serves, newest.first
    assert status is not None
    # Each entry makes at most one revision. The snapshot may be newer than the survey.
    older = snapshot.revision is not None and snapshot.revision < status.revision
    is_new = older and status.revision - (snapshot.revision or 0) > status.commit - snapshot.index
    if is_new or snapshot.index < start.first - 1:
        return HistoryReach("", 0, since, is_new)
    # After a recovery, only the latest snapshot is known to be of the new history.
    recovered = any(each.keeps for each in survey.nodes)
    rows = [] if recovered else snapshots_by_name(survey, transport)
    oldest = next((row for row in rows if since <= row.time.timestamp() < newest.time.timestamp()), newest)
    return HistoryReach(base_name(oldest.names[0]), oldest.time.timestamp(), since)
