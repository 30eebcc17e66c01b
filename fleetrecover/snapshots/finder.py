"""Fetch the snapshot that an argument names: a local file, an object in S3, a path on the nodes, a name or a hash."""

import posixpath
import re
from collections.abc import Mapping, Sequence
from dataclasses import KW_ONLY, dataclass, replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from fleetrecover import bounds
from fleetrecover.apply.events import Events
from fleetrecover.errors import FormatError, Refused
from fleetrecover.facts import Survey
from fleetrecover.language import _
from fleetrecover.model import Fleet, Host, Transport
from fleetrecover.remote import probe_hosts
from fleetrecover.shell.snapshots import hash_snapshot_file
from fleetrecover.snapshots.archive import strip_archive_suffix
from fleetrecover.snapshots.bucket import DOWNLOADS, BucketStore, fetch_snapshot_from_s3
from fleetrecover.snapshots.catalogue import (
    S3,
    Catalogue,
    SnapshotCopy,
    SnapshotRow,
    SnapshotState,
    describe_listing_problems,
    make_catalogue,
    parse_time_in_name,
    select_snapshot,
    series_of_name,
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
from fleetrecover.snapshots.newest import open_newest_snapshots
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
    _: KW_ONLY
    cache: ReadCache | None = None  # that survey's, which may have listed the nodes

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
            self._require_hosts_listed(found, "")  # the path may be on such a host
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
        noted = str(note["identity"]) if note is not None and note.get("snapshot") == name else None
        if not _has_identity(found, noted):
            self._require_hosts_listed(found, wanted)
        if (best := self._fetch_best_if_intact(found, listed, directory)) is not None:
            return name, best
        found = self._open_candidates(found, listed)
        row = select_snapshot(found, noted if noted and _has_identity(found, noted) else listed)
        self._name_damaged_better_copies(found, listed, row)
        bucket = BucketStore(fleet.s3, progress, transport) if fleet.s3 else None
        if bucket is not None and self.survey is not None and is_unread_latest(row, listed):
            latest = fetch_latest_of_cluster(found, self.survey, bucket, directory, self.events)
            if isinstance(latest, Obtained):
                return name, latest
            row = latest
        return name, fetch_first_readable_copy(row, hosts_by_name(fleet.hosts), transport, directory, progress, bucket)

    def _require_hosts_listed(self, found: Catalogue, wanted: str) -> None:
        """Raise Refused if a reachable host was not listed, unless `wanted` leaves no choice: it may have the best copy."""
        reachable = {node.name for node in self.survey.nodes if node.reachable} if self.survey is not None else set()
        unlisted = [(place, why) for place, why in found.problems if place in reachable]
        if not unlisted:
            return
        places = {place for row in found.rows for place in row.places}
        is_exact = "/" in wanted or ("@" in wanted and wanted.rpartition("@")[2] in places)
        is_hash = len(wanted) >= 8 and any(row.first_copy.identity.startswith(wanted) for row in found.rows)
        if not (is_exact or is_hash):
            raise _unlisted_hosts_error(unlisted)

    def _open_candidates(self, found: Catalogue, wanted: str, *, assumes_intact: bool = False) -> Catalogue:
        """Inspect the nodes' files that `select_snapshot` could choose, and return the catalogue with their contents."""
        names = {wanted, wanted.rpartition("@")[0]}
        for name in dict.fromkeys(file.name for file in _unopened_node_files(found)):
            if name in names or strip_archive_suffix(name) in names:
                found = self._open_files(found, name, assumes_intact=assumes_intact)
        if wanted != "latest":
            return found

        def open_file(file: SnapshotCopy) -> SnapshotCopy:
            nonlocal found
            if file in _unopened_node_files(found):
                found = self._open_files(found, file.name, assumes_intact=assumes_intact)
            same = (
                each for row in found.rows for each in row.files if (each.node, each.path) == (file.node, file.path)
            )
            return next(same, file)

        files = [file for row in found.rows for file in row.files if not file.is_in_bucket]
        now = furthest_ahead_clock_time(self.survey) if self.survey is not None else datetime.now(UTC)
        list(open_newest_snapshots(files, now, open_file, usable=(SnapshotState.WHOLE,)))
        while not assumes_intact and (original := _next_possible_original(found)) is not None:
            open_file(original)
        return found

    def _name_damaged_better_copies(self, found: Catalogue, wanted: str, chosen: SnapshotRow) -> None:
        """Report the damaged files that might have been chosen otherwise, since they may have more data."""
        series, revision = series_of_name(chosen.names[0]), chosen.first_copy.revision or 0
        for row in found.rows:
            file = row.first_copy
            if row.state not in (SnapshotState.DAMAGED, SnapshotState.UNREADABLE) or row.is_from_other_cluster:
                continue
            is_later = wanted == "latest" and row.time > chosen.time
            if is_later:
                is_better = file.is_snapshot or series_of_name(file.name) == series
            else:
                is_copy = "@" not in wanted and strip_archive_suffix(file.name) in map(
                    strip_archive_suffix, chosen.names
                )
                is_better = is_copy and (file.revision is None or file.revision > revision)
            if is_better:
                self.events.note(
                    _(
                        "skipped {name} on {places}, which may have newer data but is damaged: {reason}",
                        name=file.name,
                        places=", ".join(row.places),
                        reason=file.reason,
                    )
                )

    def _fetch_best_if_intact(self, found: Catalogue, wanted: str, directory: Path) -> Obtained | None:
        """Fetch the file that is selected if all of its name are intact. None if the nodes have to verify them first.

        The download is verified anyway. If it is intact, damage in the other files cannot change the choice.
        """
        if self.local is not None:  # only its hash shows that a file is a copy of an older, local one
            return None
        assumed = self._open_candidates(found, wanted, assumes_intact=True)
        opened = {file.name for file in _unopened_node_files(found)} - {
            file.name for file in _unopened_node_files(assumed)
        }
        # Files of different names may be copies of each other, which also only their hashes show.
        intact = {row.names[0] for row in assumed.rows if row.state is SnapshotState.WHOLE}
        if len(opened & intact) != 1 or assumed.newest_intact is None:
            return None
        if wanted == "latest" and _next_possible_original(assumed) is not None:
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
        self._name_damaged_better_copies(assumed, wanted, row)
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
            cache=self.cache,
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


def _next_possible_original(found: Catalogue) -> SnapshotCopy | None:
    """Return the newest unopened file, if the latest snapshot may be or is a copy of an older one, whose time then counts."""
    newest, file = found.newest_intact, next(iter(_unopened_node_files(found)), None)
    if newest is None or file is None:
        return None
    return file if file.time >= newest.time or not any(map(parse_time_in_name, newest.names)) else None


def _has_identity(found: Catalogue, identity: str | None) -> bool:
    return bool(identity) and any(row.first_copy.identity == identity for row in found.rows)


def _unlisted_hosts_error(problems: Sequence[tuple[str, str]]) -> Refused:
    return Refused.with_nothing_changed(
        _(
            "cannot tell which snapshot is the best, because a host could not be listed ({problem})",
            problem=describe_listing_problems(problems),
        ),
        hint=_(
            "fix that, and run the same command again. To do without that host's snapshots, choose one from "
            "`fleetrecover snapshot list`, and give it as NAME@NODE"
        ),
    )
