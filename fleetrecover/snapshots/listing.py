"""List the snapshots on every node and in a local directory, with their contents and integrity."""

from __future__ import annotations

import os
import posixpath
import threading
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta
from pathlib import Path

from fleetrecover import bounds
from fleetrecover.cluster.lineage import revision_bump
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.commands import snapshots as commands
from fleetrecover.commands.probes import ranges
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.errors import FleetRecoverError, FormatError, InputError, RemoteError
from fleetrecover.etcd import bbolt, snapshot
from fleetrecover.facts import Survey
from fleetrecover.model import Fleet, Host, Transport
from fleetrecover.remote import look_at
from fleetrecover.snapshots import archive
from fleetrecover.snapshots.archive import ArchiveKind, base_name
from fleetrecover.snapshots.catalogue import (
    NOT_SNAPSHOTS,
    Catalogue,
    LatestData,
    SnapshotCopy,
    SnapshotState,
    make_catalogue,
)
from fleetrecover.snapshots.permissions import may_not_read
from fleetrecover.snapshots.transfer import Content, Progress, fetch, look_inside, silent, with_content
from fleetrecover.survey.reader import NodeReader, ReadCache
from fleetrecover.util.parsing import moment
from fleetrecover.util.signals import scratch

COUNTED = 64 << 20
"""Bare files up to this many bytes are fetched so that their keys can be counted. Of larger files, only a few pages are."""
OLD_PART = ".part"


def list_snapshots(
    fleet: Fleet,
    transport: Transport,
    local: Path | None = None,
    *,
    survey: Survey | None = None,
    progress: Progress = silent,
    newest: int | None = None,
    memory: ReadCache | None = None,
) -> Catalogue:
    """List the snapshots of all nodes in parallel. A node that fails is recorded in the catalogue's `problems`.

    With `survey`, each row says what a restore would lose; `memory` is that survey's cache. With `newest`, only that
    many of each node's latest files are inspected.
    """
    lister = _Lister(fleet, transport, progress, newest, memory or ReadCache())
    found = look_at(fleet.hosts, lister.node, timeout=bounds.SNAPSHOTS)
    files: list[SnapshotCopy] = []
    problems: list[tuple[str, str]] = []
    for name, value in found.items():
        if isinstance(value, RemoteError):
            problems.append((name, value.reason))
        elif isinstance(value, str):
            problems.append((name, value))
        else:
            files += value
    if local is not None:
        files += list_local(local)
    # With `newest` and no snapshots, there is nothing to compare the latest data with.
    best = best_of(survey, transport) if survey is not None and (files or newest is None) else None
    return make_catalogue(files, best, problems, time_there(survey) if survey is not None else None)


def time_there(survey: Survey) -> datetime:
    """Return the current time by the clock that is furthest ahead, because the local one may be behind the nodes'."""
    return datetime.now(UTC) + timedelta(seconds=max([0.0, *(node.clock_offset or 0.0 for node in survey.nodes)]))


def list_local(directory: Path) -> list[SnapshotCopy]:
    """Return the snapshots in a local directory, including unreadable ones. Raises InputError."""
    if not directory.is_dir():
        raise InputError(f"--local {directory}: there is no such directory")
    found = []
    for path in sorted(directory.iterdir()):
        if path.name.startswith(".") or path.name in NOT_SNAPSHOTS or not path.is_file():
            continue
        status = path.stat()
        file = SnapshotCopy(None, str(path), path.name, status.st_size, status.st_mtime, SnapshotState.UNREADABLE)
        with scratch() as directory_of_ours:
            try:
                file = with_content(file, look_inside(path, path.name, directory_of_ours / "db"))
            except (FormatError, OSError) as error:
                file = replace(file, reason=error.reason if isinstance(error, FormatError) else str(error))
        found.append(file)
    return found


@dataclass
class _Lister:
    """Lists the snapshots of nodes. `_seen` caches contents by file hash, so a file on several nodes is fetched once."""

    fleet: Fleet
    transport: Transport
    progress: Progress
    newest: int | None
    memory: ReadCache
    _seen: dict[tuple[str, int], Content | FormatError] = field(default_factory=dict)
    _lock: threading.Lock = field(default_factory=threading.Lock)
    _busy: dict[tuple[str, int], threading.Lock] = field(default_factory=dict)

    def node(self, host: Host) -> list[SnapshotCopy] | str:
        """Return all snapshots of one node, or the reason why its directory cannot be read."""
        reader = NodeReader(host, self.transport, self.memory.by_the_way(host.name))
        try:
            directory = reader.read(commands.listing(self.fleet.etcd.snapshots))
        except FormatError as error:
            return error.message
        if why := may_not_read(directory):
            return f"{host.name}: {why}"
        if not directory.exists:
            return []
        wanted = [file for file in directory.files if file.name not in NOT_SNAPSHOTS]
        if self.newest is not None:
            wanted = sorted(wanted, key=lambda file: file.mtime, reverse=True)[: self.newest]
        return [self.file(reader, file) for file in wanted]

    def file(self, reader: NodeReader, file: commands.SnapshotFile) -> SnapshotCopy:
        """Inspect one file. It is hashed on the node and fetched if compressed or small; otherwise a few pages are read."""
        row = SnapshotCopy(reader.host.name, file.path, file.name, file.size, file.mtime, SnapshotState.UNREADABLE)
        if not file.readable:
            return replace(row, reason="it may not be read by the login user")
        if file.name.endswith(OLD_PART):
            return replace(row, reason="left over from a save that did not come to its end")
        try:
            kind = archive.recognise(file.head, file.size, file.name)
            row = replace(row, kind=kind)
            if kind.packed or file.size <= COUNTED:
                return with_content(row, self.content(reader, file))
            return self.from_pages(reader, file, row, kind)
        except FormatError as error:
            return replace(row, reason=error.reason)

    def content(self, reader: NodeReader, file: commands.SnapshotFile) -> Content:
        """Return a file's contents, fetching it unless an identical file was fetched from another node."""
        digest = reader.read(commands.digest(file.path, file.size, checksum=False))
        key = (digest.body, file.size)
        with self._lock:
            busy = self._busy.setdefault(key, threading.Lock())
        with busy:
            if key not in self._seen:
                self._seen[key] = self.fetched(reader, file, digest.body)
        content = self._seen[key]
        if isinstance(content, FormatError):
            raise content
        return content

    def fetched(self, reader: NodeReader, file: commands.SnapshotFile, sha256: str) -> Content | FormatError:
        with scratch() as directory:
            try:
                fetch(reader.host, self.transport, file.path, file.size, sha256, directory / "file", self.progress)
                return look_inside(directory / "file", file.name, directory / "db")
            except FormatError as error:
                return error

    def from_pages(
        self, reader: NodeReader, file: commands.SnapshotFile, row: SnapshotCopy, kind: ArchiveKind
    ) -> SnapshotCopy:
        """Inspect a large bare snapshot: verify its checksum on the node, and read its facts from a few pages."""
        digest = reader.read(commands.digest(file.path, file.size))
        trailing = snapshot.has_trailer(file.size)
        state = SnapshotState.WHOLE if digest.sound else SnapshotState.DAMAGED if trailing else SnapshotState.UNCHECKED
        body = file.size - snapshot.TRAILER if trailing else file.size
        db = bbolt.read_facts(
            lambda wanted: reader.read(ranges(file.path, wanted)), source=file.name, size=body, attempts=1
        )
        reasons = {
            SnapshotState.DAMAGED: "its SHA-256 does not match: the file was cut or changed after it was written",
            SnapshotState.UNCHECKED: "it has no checksum: a copied database, or a snapshot that was cut",
        }
        content = Content(
            kind,
            state,
            digest.body,
            file.size,
            db.revision,
            db.compact_revision,
            None,
            db.cluster_version,
            db.auth_enabled,
            reasons.get(state, ""),
        )
        return with_content(row, content)


def best_of(survey: Survey, transport: Transport) -> LatestData | None:
    """Return the revision and last write time of the live cluster, or else of the survivor that would be chosen."""
    living = [(said.revision, node.name) for node in survey.nodes if (said := node.serves) is not None]
    if living:
        revision, name = max(living)
        return LatestData(name, revision, datetime.now(UTC), revision_bump(survey))
    try:
        choice = diagnose(survey, RecoverOptions()).choice
    except FleetRecoverError:
        choice = None
    with_db = [node for node in survey.nodes if node.db is not None]
    chosen = (
        survey.node(choice.survivor)
        if choice is not None
        else max(with_db, key=lambda n: n.db.revision if n.db else 0, default=None)
    )
    if chosen is None:
        return None
    known = chosen.status or chosen.db
    written = None
    if chosen.log_path:
        try:
            seconds = NodeReader(chosen.host, transport).read(
                commands.last_written(chosen.log_path, chosen.log_wal or "")
            )
        except (FormatError, RemoteError):
            seconds = None
        written = datetime.fromtimestamp(moment(seconds), UTC) if seconds else None
    return LatestData(chosen.name, known.revision if known else None, written)


def readable_log(survey: Survey) -> bool:
    """Return whether any node's log could be read."""
    return any(node.log is not None for node in survey.nodes)


def local_file(wanted: str) -> Path | None:
    """Return the local file that `wanted` names; None if there is none, in which case it names a snapshot on the nodes."""
    path = Path(os.path.expanduser(wanted))  # noqa: PTH111  # raises nothing for a home of nobody
    return path if path.is_file() else None


def named_by_path(catalogue: Catalogue, wanted: str, directory: str) -> str:
    """Convert a path on the nodes, or `NODE:PATH`, to a snapshot name. A name is returned as is. Raises InputError.

    `directory` is the inventory's snapshot directory, which on a node may be a link to another path.
    """
    if "/" not in wanted:
        return wanted
    node, colon, path = wanted.partition(":/")
    node, path = (node, "/" + path) if colon and "/" not in node else ("", wanted)
    here = [f for row in catalogue.rows for f in row.files if f.node is not None and node in ("", f.node)]
    match = posixpath.basename(posixpath.normpath(path))
    if not any(_same_path(path, file, directory) for file in here):
        raise InputError(
            f"{wanted}: there is no such file here, and no node has it in {directory}",
            hint="`fleetrecover snapshot list` shows what is on the nodes; its name alone, without the path, will do",
        )
    return f"{match}@{node}" if node else match


def _same_path(path: str, file: SnapshotCopy, directory: str) -> bool:
    wanted = posixpath.normpath(path)
    folders = {posixpath.normpath(directory), posixpath.normpath(posixpath.dirname(file.path))}
    return posixpath.dirname(wanted) in folders and posixpath.basename(wanted) in (file.name, base_name(file.name))


def hosts_by_name(hosts: Sequence[Host]) -> dict[str, Host]:
    """Return the hosts by name."""
    return {host.name: host for host in hosts}
