"""Fetch the snapshot that an argument names: a local file, an object in S3, a path on the nodes, a name or a hash."""

from __future__ import annotations

import posixpath
import re
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from fleetrecover import bounds
from fleetrecover.apply.events import Events
from fleetrecover.commands.snapshots import hash_snapshot_file
from fleetrecover.errors import FormatError, Refused
from fleetrecover.facts import Survey
from fleetrecover.language import _
from fleetrecover.model import Fleet, Host, Transport
from fleetrecover.remote import probe_hosts
from fleetrecover.snapshots.archive import strip_archive_suffix
from fleetrecover.snapshots.bucket import DOWNLOADS, BucketStore, fetch_snapshot_from_s3
from fleetrecover.snapshots.catalogue import (
    S3,
    Catalogue,
    SnapshotCopy,
    SnapshotState,
    make_catalogue,
    parse_time_in_name,
    select_snapshot,
)
from fleetrecover.snapshots.latest import fetch_latest_of_cluster, is_unread_latest
from fleetrecover.snapshots.listing import (
    bucket_listing_error,
    furthest_ahead_clock_time,
    hosts_by_name,
    list_snapshots,
    list_snapshots_at_path,
    resolve_local_file,
    snapshot_name_from_path,
)
from fleetrecover.snapshots.store import fetch_first_readable_copy, unpack_local_snapshot
from fleetrecover.snapshots.transfer import Obtained, Progress
from fleetrecover.survey.cache import ReadCache
from fleetrecover.survey.reader import NodeReader


@dataclass(frozen=True)
class SnapshotFinder:
    """Searches the nodes, the bucket and the directory `local`. With `survey`, a name prefers that cluster's snapshot."""

    fleet: Fleet
    transport: Transport
    events: Events
    progress: Progress
    local: Path | None = None
    survey: Survey | None = None
    cache: ReadCache | None = field(default=None, kw_only=True)  # that survey's, which may have listed the nodes

    def find_and_fetch(
        self, wanted: str, directory: Path, note: Mapping[str, Any] | None = None
    ) -> tuple[str, Obtained]:
        """Return the name under which a run records the snapshot, and its file. `note` is the record of an open restore."""
        fleet, transport, progress = self.fleet, self.transport, self.progress
        if (path := resolve_local_file(wanted)) is not None:
            return str(path), unpack_local_snapshot(path, directory)
        if wanted.startswith(S3):
            return wanted, fetch_snapshot_from_s3(fleet, transport, wanted, directory, progress)
        name, found = wanted, list_snapshots_at_path(fleet, transport, wanted, progress)
        listed = posixpath.basename(posixpath.normpath(name))
        if not found.rows:
            by_hash = re.fullmatch("[0-9a-f]{8,64}", name)  # only a download tells an object's hash
            found = list_snapshots(
                fleet,
                transport,
                self.local,
                progress=progress,
                downloads=DOWNLOADS if by_hash else 0,
                survey=self.survey,
                cache=self.cache,
                losses=False,
                inspects=bool(by_hash) or note is not None,  # an open restore names its snapshot by the hash too
            )
            name = listed = snapshot_name_from_path(found, name, fleet.etcd.snapshots)
        if problem := bucket_listing_error(found):
            self.events.note(_("the bucket is not searched: {problem}", problem=problem))
        if (best := self._fetch_best_if_intact(found, listed, directory)) is not None:
            return name, best
        while due := _next_name_to_open(found, listed):
            found = self._open_files(found, due)
        noted = str(note["identity"]) if note is not None and note.get("snapshot") == name else None
        row = select_snapshot(
            found, noted if noted and any(row.first_copy.identity == noted for row in found.rows) else listed
        )
        bucket = BucketStore(fleet.s3, progress, transport) if fleet.s3 else None
        if bucket is not None and self.survey is not None and is_unread_latest(row, listed):
            latest = fetch_latest_of_cluster(found, self.survey, bucket, directory, self.events)
            if isinstance(latest, Obtained):
                return name, latest
            row = latest
        return name, fetch_first_readable_copy(row, hosts_by_name(fleet.hosts), transport, directory, progress, bucket)

    def _fetch_best_if_intact(self, found: Catalogue, wanted: str, directory: Path) -> Obtained | None:
        """Fetch the file that is selected if all of its name are intact. None if the nodes have to verify them first.

        The download is verified anyway. If it is intact, damage in the other files cannot change the choice.
        """
        name = _next_name_to_open(found, wanted)
        if not name or self.local is not None:  # only its hash shows that a file is a copy of an older, local one
            return None
        assumed = self._open_files(found, name, assumes_intact=True)
        if assumed.newest_intact is None or _next_name_to_open(assumed, wanted):
            return None
        row, hosts = select_snapshot(assumed, wanted), hosts_by_name(self.fleet.hosts)
        if row.first_copy.node is None or row.first_copy.identity:
            return None
        try:
            fetched = fetch_first_readable_copy(row, hosts, self.transport, directory, self.progress)
        except Refused:
            return None
        if (fetched.content.state, fetched.content.revision) != (SnapshotState.WHOLE, row.first_copy.revision):
            return None
        return replace(fetched, holders=self._find_holders(row.first_copy, assumed))

    def _find_holders(self, fetched: SnapshotCopy, found: Catalogue) -> tuple[str, ...]:
        """Return the node of a file, and then the others that have the same file, as all do after `snapshot save`."""
        alike = [
            file for row in found.rows for file in row.files if (file.path, file.size) == (fetched.path, fetched.size)
        ]
        if len(alike) == 1:
            return (fetched.location,)

        def hash_file(host: Host) -> str | FormatError:
            try:
                return (
                    NodeReader(host, self.transport)
                    .read(hash_snapshot_file(fetched.path, fetched.size, checksum=False))
                    .body
                )
            except FormatError as error:
                return error

        hashes = probe_hosts([self.fleet.host(file.location) for file in alike], hash_file, timeout=bounds.SNAPSHOTS)
        own = hashes.pop(fetched.location)
        return (fetched.location, *(node for node, other in hashes.items() if other == own))

    def _open_files(self, found: Catalogue, name: str, *, assumes_intact: bool = False) -> Catalogue:
        """Inspect the nodes' files of that name, and return the catalogue with their contents."""
        due = [file for file in _unopened_node_files(found) if file.name == name]
        nodes = {file.node for file in due}
        holders = replace(self.fleet, hosts=tuple(host for host in self.fleet.hosts if host.name in nodes), s3=None)
        opened = list_snapshots(
            holders,
            self.transport,
            progress=self.progress,
            survey=self.survey,
            only=name,
            losses=False,
            assumes_intact=assumes_intact,
        )
        # Going on without that node could silently select an older snapshot.
        for node, reason in opened.problems:
            raise Refused(
                _("{path} could not be read: {reason}; nothing was changed", path=f"{name}@{node}", reason=reason),
                hint=_("run the same command again"),
            )
        files = [file for row in (*opened.rows, *found.rows) for file in row.files if file not in due]
        now = furthest_ahead_clock_time(self.survey) if self.survey is not None else None
        return replace(found, rows=make_catalogue(files, now=now).rows)


def _unopened_node_files(found: Catalogue) -> list[SnapshotCopy]:
    return [file for row in found.rows for file in row.files if file.node and file.state is SnapshotState.NOT_READ]


def _next_name_to_open(found: Catalogue, wanted: str) -> str:
    """Return the name of the newest unopened file that `select_snapshot` could choose; empty if there is none."""
    names = {wanted, wanted.rpartition("@")[0]}
    for file in _unopened_node_files(found):
        is_named = file.name in names or strip_archive_suffix(file.name) in names
        if is_named or (wanted == "latest" and _can_change_latest(file, found)):
            return file.name
    return ""


def _can_change_latest(file: SnapshotCopy, found: Catalogue) -> bool:
    newest = found.newest_intact
    # A file without a time in its name may be today's copy of any old snapshot, whose time then counts.
    if newest is None or not any(map(parse_time_in_name, newest.names)):
        return True
    return file.name in newest.names or max(file.time.timestamp(), file.mtime) >= newest.time.timestamp()
