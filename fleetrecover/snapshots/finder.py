"""Fetch the snapshot that an argument names: a local file, an object in S3, a path on the nodes, a name or a hash."""

import posixpath
import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import KW_ONLY, dataclass, replace
from pathlib import Path
from typing import Any

from fleetrecover import bounds
from fleetrecover.apply.events import Events
from fleetrecover.errors import FormatError, InputError, Refused
from fleetrecover.facts import Survey
from fleetrecover.language import _
from fleetrecover.model import Fleet, Host, Transport
from fleetrecover.remote import probe_hosts
from fleetrecover.shell.snapshots import hash_snapshot_file
from fleetrecover.snapshots.advice import without_unreachable_hosts
from fleetrecover.snapshots.bucket import DOWNLOADS, BucketStore, fetch_snapshot_from_s3
from fleetrecover.snapshots.catalogue import (
    Catalogue,
    describe_listing_problems,
    list_files_called,
    make_catalogue,
    select_snapshot,
)
from fleetrecover.snapshots.copies import S3, SnapshotCopy, SnapshotRow, SnapshotState
from fleetrecover.snapshots.findings import advise_either_restore, describe_unknown_order
from fleetrecover.snapshots.latest import Latest, find_latest
from fleetrecover.snapshots.listing import (
    bucket_listing_error,
    furthest_ahead_clock_time,
    hosts_by_name,
    list_snapshots,
    list_snapshots_at_path,
    resolve_local_file,
    snapshot_name_from_path,
)
from fleetrecover.snapshots.names import series_of_name
from fleetrecover.snapshots.newest import RIVALS
from fleetrecover.snapshots.store import fetch_first_readable_copy, unpack_local_snapshot
from fleetrecover.snapshots.transfer import Obtained, Progress
from fleetrecover.survey.cache import ReadCache
from fleetrecover.survey.reader import NodeReader

LATEST = "latest"


def refuse_unknown_order(latest: Latest) -> SnapshotRow:
    """Raise Refused, with both snapshots and the command for each."""
    raise Refused.with_nothing_changed(describe_unknown_order(latest), hint=advise_either_restore(latest))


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
    cache: ReadCache | None = None
    choose: Callable[[Latest], SnapshotRow] = refuse_unknown_order  # between two that may be the latest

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
        if noted and _has_identity(found, noted):
            row = select_snapshot(found, noted)
        elif listed == LATEST and not list_files_called(found, LATEST):
            self._require_hosts_listed(found, wanted)
            row = self._select_latest()
        else:
            self._require_hosts_listed(found, wanted)
            if (best := self._fetch_best_if_intact(found, listed, directory)) is not None:
                return name, best
            found = self._open_candidates(found, listed)
            row = select_snapshot(found, listed)
            self._name_damaged_better_copies(found, listed, row)
        bucket = BucketStore(fleet.s3, progress, transport) if fleet.s3 else None
        return name, fetch_first_readable_copy(row, hosts_by_name(fleet.hosts), transport, directory, progress, bucket)

    def _select_latest(self) -> SnapshotRow:
        """Return the latest snapshot, or the one that `choose` selects. Raises InputError, Refused."""
        fleet = self.fleet if self.survey is None else without_unreachable_hosts(self.fleet, self.survey)
        found = list_snapshots(
            fleet,
            self.transport,
            self.local,
            survey=self.survey,
            progress=self.progress,
            newest=RIVALS,
            cache=self.cache,
            losses=False,
            seeks_latest=True,
        )
        self._require_hosts_listed(found, LATEST)
        latest = find_latest(found.rows)
        if latest is None:
            raise _no_intact_snapshot_error(found)
        row = self.choose(latest) if latest.rivals else latest.row
        series = series_of_name(row.names[0])
        later = [other for other in found.rows if other.time > row.time]
        self._name_damaged(
            each for each in later if each.first_copy.is_snapshot or series_of_name(each.names[0]) == series
        )
        return row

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
        unopened = set(_unopened_node_files(found))
        for name in dict.fromkeys(file.name for file in list_files_called(found, wanted) if file in unopened):
            found = self._open_files(found, name, assumes_intact=assumes_intact)
        return found

    def _name_damaged_better_copies(self, found: Catalogue, wanted: str, chosen: SnapshotRow) -> None:
        """Report the damaged files of that name that might have been chosen otherwise."""
        called = set(list_files_called(found, wanted))
        copies = [row for row in found.rows if not called.isdisjoint(row.files)]
        self._name_damaged(row for row in copies if not row.revision or row.revision > chosen.revision)

    def _name_damaged(self, rows: Iterable[SnapshotRow]) -> None:
        for row in rows:
            if row.state in (SnapshotState.DAMAGED, SnapshotState.UNREADABLE) and not row.is_from_other_cluster:
                self.events.note(
                    _(
                        "skipped {name} on {places}, which may have newer data but is damaged: {reason}",
                        name=row.names[0],
                        places=", ".join(row.places),
                        reason=row.first_copy.reason,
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
        if len(opened & intact) != 1 or assumed.youngest_intact is None:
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


def _no_intact_snapshot_error(found: Catalogue) -> InputError | Refused:
    for row in found.rows:
        if row.state is SnapshotState.NOT_READ and row.first_copy.reason:
            return Refused.with_nothing_changed(row.first_copy.reason)
    if any(row.is_from_other_cluster for row in found.rows):
        return InputError(
            _("no intact snapshot has a member with this cluster's ids or addresses"),
            hint=_("to restore onto new hosts, give a name from `{snapshot_list}`"),
        )
    return InputError(
        _("there is no snapshot called {name}", name=LATEST), hint=_("`{snapshot_list}` shows the available snapshots")
    )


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
            "`{snapshot_list}`, and give it as NAME@NODE"
        ),
    )
