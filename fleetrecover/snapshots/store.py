"""The places that hold snapshots, behind one interface: a node's directory, a local directory, and (`bucket`) S3."""

import operator
import posixpath
import shutil
import threading
from collections.abc import Callable, Hashable, Iterator, Sequence
from contextlib import AbstractContextManager, nullcontext, suppress
from dataclasses import KW_ONLY, dataclass, field, replace
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from typing import Protocol

from fleetrecover import bounds, limits
from fleetrecover.errors import CommandFailed, FormatError, InputError, Refused, RemoteError
from fleetrecover.etcd.bbolt import DbFacts
from fleetrecover.language import _, format_text, join_text
from fleetrecover.model import Host, ReportingTransport, Transport
from fleetrecover.shell import snapshots as commands
from fleetrecover.shell.base import TIMED_OUT
from fleetrecover.shell.probes import read_file_head
from fleetrecover.shell.schedule import sidecar_path
from fleetrecover.snapshots import archive
from fleetrecover.snapshots.archive import ArchiveKind, Attachments
from fleetrecover.snapshots.copies import SnapshotCopy, SnapshotRow, SnapshotState
from fleetrecover.snapshots.inspection import (
    inspect_bare_snapshot,
    inspect_node_snapshot,
    peek_at_database,
)
from fleetrecover.snapshots.newest import open_newest_snapshots, sort_newest_first
from fleetrecover.snapshots.node_file import file_edge_probes
from fleetrecover.snapshots.permissions import describe_read_denial
from fleetrecover.snapshots.transfer import (
    Content,
    Obtained,
    Progress,
    download_from_node,
    extract_and_hash_db,
    extract_and_inspect_db,
    ignore_progress,
    require_restorable,
    upload_to_node,
    with_content,
)
from fleetrecover.snapshots.verified import ReadContent, VerifiedSnapshots
from fleetrecover.survey.cache import ReadCache
from fleetrecover.survey.reader import NodeReader
from fleetrecover.util.files import is_directory, is_file, read_bytes
from fleetrecover.util.parsing import clamp_timestamp
from fleetrecover.util.signals import scratch_directory

COUNTED = 64 << 20
"""The keys of a bare file are counted up to this many bytes. A node without perl has to send the file for that."""
_NOT_SNAPSHOTS = ("pki.bundle.tar.gz",)
"""Other files that RKE keeps in the snapshot directory."""
OLD_PART = ".part"
_HEADS = 64
"""Of how many files the start is read in one round trip, which shows that most other files are no snapshots."""
_COUNT_STEPS = 20
"""How often the count of a listing advances. Without a terminal, only a step that takes a few seconds gets a line."""


class StoreError(InputError):
    """A place that holds snapshots could not be listed, read or written."""

    @property
    def summary(self) -> str:
        """The message and the hint in one line, for a report that continues after the error."""
        return format_text("{}; {}", self.message, self.hint) if self.hint else self.message


class SnapshotStore(Protocol):
    """A place that holds snapshots. Every method raises a FleetRecoverError if it fails."""

    def files(self, newest: int | None = None) -> list[SnapshotCopy]:
        """Return the snapshots, including unreadable ones. With `newest`, stop at that many undamaged ones."""
        ...

    def fetch(self, file: SnapshotCopy, target: Path) -> Path:
        """Return a local path with the file's bytes: `target` if they had to be copied."""
        ...

    def sidecar(self, file: SnapshotCopy) -> bytes:
        """Return the members' definitions that are stored next to a bare snapshot, or nothing."""
        ...

    def put(self, source: Path, sha256: str) -> str:
        """Store a local file under its name and return its path there. A failure leaves no partial snapshot."""
        ...

    def remove(self, files: Sequence[SnapshotCopy]) -> None: ...


def is_snapshot_name(name: str) -> bool:
    """Return whether a file with this name belongs in a list of snapshots."""
    return not name.startswith(".") and name not in _NOT_SNAPSHOTS


def fetch_and_unpack_copy(store: SnapshotStore, file: SnapshotCopy, directory: Path) -> Obtained:
    """Fetch one file and unpack it into `directory`, ready for a restore. Raises FormatError, StoreError, Refused."""
    obtained = fetch_and_extract(store, file, directory)
    if file.identity and obtained.content.identity != file.identity:
        raise FormatError(_("it changed after it was listed"), source=file.path)
    try:
        attached = obtained.attachments or Attachments(store.sidecar(file))
    except InputError as error:
        attached = Attachments(problem=error.message)
    return require_restorable(replace(obtained, attachments=attached))


def fetch_and_extract(store: SnapshotStore, file: SnapshotCopy, directory: Path) -> Obtained:
    """Fetch one file and extract its database into `directory`, intact or not. Raises FormatError, StoreError, Refused."""
    fetched, plain = directory / "fetched", directory / "snapshot.db"
    path = store.fetch(file, fetched)
    content, sha256 = extract_and_hash_db(path, file.name, plain, count_keys=file.keys is None)
    with path.open("rb") as opened:
        attached = archive.read_zip_attachments(opened)
        located = archive.locate_database(opened, file.path)
    fetched.unlink(missing_ok=True)
    obtained = Obtained(
        path=plain,
        name=file.name,
        size=content.size,
        sha256=sha256,
        content=content if file.keys is None else replace(content, keys=file.keys),
        source=file.location,
        attachments=attached,
        modified=file.mtime,
        original=file,
    )
    if file.node is None or located is None or content.kind is ArchiveKind.TAR:
        return obtained
    return replace(obtained, packed=located[0], holders=(file.node,))


def unpack_local_snapshot(path: Path, directory: Path) -> Obtained:
    """Prepare a local snapshot for a restore. Raises InputError, FormatError, Refused."""
    if not is_file(path):
        raise InputError(_("{path}: there is no such file", path=path))
    return fetch_and_unpack_copy(LocalStore(path.parent), _stat_local_snapshot(path), directory)


def fetch_first_readable_copy(
    row: SnapshotRow,
    hosts: dict[str, Host],
    transport: Transport,
    directory: Path,
    progress: Progress,
    bucket: SnapshotStore | None = None,
) -> Obtained:
    """Fetch a row's snapshot from the first place where it is unchanged. Raises Refused with every place's reason."""
    reasons = []
    for file in row.files:
        store = store_of(file, hosts, transport, progress, bucket)
        try:
            return _with_all_holders(fetch_and_unpack_copy(store, file, directory), file, row)
        except (FormatError, StoreError) as error:
            reasons.append(format_text("{}: {}", file.location, error.message))
    raise Refused(
        _(
            "{path} could not be read: {reason}; nothing was changed",
            path=row.names[0],
            reason=join_text("; ", reasons),
        )
    )


def store_of(
    file: SnapshotCopy, hosts: dict[str, Host], transport: Transport, progress: Progress, bucket: SnapshotStore | None
) -> SnapshotStore:
    """Return the place that has a listed file."""
    if file.node is not None:
        return HostStore(hosts[file.node], transport, posixpath.dirname(file.path), progress)
    return bucket if bucket is not None and file.is_in_bucket else LocalStore(Path(file.path).parent)


def look_up_writes(store: SnapshotStore, row: SnapshotRow, others: Sequence[SnapshotRow]) -> SnapshotRow:
    """Read a snapshot again, for what it has in the place of the others' last writes. That also counts its keys.

    If it cannot be read, or has changed, the row is returned as it is, and the answers stay unknown.
    """
    file = row.first_copy
    positions = sorted({last.position for other in others if (last := other.first_copy.recent.last)})
    try:
        if isinstance(store, HostStore):
            listed = commands.SnapshotFile(file.path, file.name, file.size, file.mtime, b"", readable=True)
            content = inspect_node_snapshot(
                NodeReader(store.host, store.transport), listed, "", store.progress, positions
            )
        else:
            content = _fetch_and_read(store, file, positions)
    except InputError, Refused, RemoteError, OSError:
        return row
    if isinstance(content, FormatError) or file.identity not in ("", content.identity):
        return row
    recent = replace(content.recent, asked=tuple(dict.fromkeys((*file.recent.asked, *content.recent.asked))))
    return replace(row, files=(replace(with_content(file, content), recent=recent, notes=file.notes), *row.files[1:]))


def _with_all_holders(obtained: Obtained, fetched: SnapshotCopy, row: SnapshotRow) -> Obtained:
    """Add the other nodes that have the file which was fetched, as all do after `snapshot save`."""
    if not obtained.holders or not fetched.identity:
        return obtained
    same = [file for file in row.files if (file.path, file.size) == (fetched.path, fetched.size)]
    others = [file.node for file in same if file.node and file is not fetched]
    return replace(obtained, holders=(*obtained.holders, *others))


# --- a local directory ---


@dataclass(frozen=True)
class LocalStore:
    """A directory on the workstation."""

    directory: Path

    def files(self, newest: int | None = None) -> list[SnapshotCopy]:
        paths = [path for path in sorted(self.directory.iterdir()) if is_snapshot_name(path.name) and is_file(path)]
        files, inspect = list(map(_stat_local_snapshot, paths)), partial(fetch_and_inspect, self)
        if newest is None:
            return list(map(inspect, files))
        return list(open_newest_snapshots(files, datetime.now(UTC), inspect, newest))

    def fetch(self, file: SnapshotCopy, target: Path) -> Path:
        return Path(file.path)

    def sidecar(self, file: SnapshotCopy) -> bytes:
        path = Path(sidecar_path(file.path))
        try:
            return read_bytes(path, bounds.JSON) if path.is_file() else b""
        except OSError as error:
            raise StoreError(f"{path}: {error.strerror}") from error

    def put(self, source: Path, sha256: str) -> str:
        target, part = self.directory / source.name, self.directory / f".{source.name}.part"
        try:
            part.touch(0o600)
            shutil.copyfile(source, part)
            part.replace(target)
        finally:
            part.unlink(missing_ok=True)
        return str(target)

    def remove(self, files: Sequence[SnapshotCopy]) -> None:
        for file in files:
            Path(file.path).unlink(missing_ok=True)
            Path(sidecar_path(file.path)).unlink(missing_ok=True)


def list_local_snapshots(directory: Path) -> list[SnapshotCopy]:
    """Return the snapshots in a local directory, including unreadable ones. Raises InputError."""
    if not is_directory(directory):
        raise InputError(_("--local {directory}: there is no such directory", directory=directory))
    return LocalStore(directory).files()


def _stat_local_snapshot(path: Path) -> SnapshotCopy:
    status = path.stat()
    return SnapshotCopy(None, str(path), path.name, status.st_size, status.st_mtime, SnapshotState.UNREADABLE)


def fetch_and_inspect(
    store: SnapshotStore, file: SnapshotCopy, remember: Callable[[ReadContent], Content | FormatError] = operator.call
) -> SnapshotCopy:
    """Fetch a file and add its contents to the row, or the reason why it is no readable snapshot.

    `remember` gets the function that fetches the file, and may return what that has found before.
    """
    try:
        content = remember(partial(_fetch_and_read, store, file))
    except StoreError as error:
        return replace(file, state=SnapshotState.NOT_READ, reason=error.message)
    except OSError as error:
        return replace(file, state=SnapshotState.UNREADABLE, reason=str(error))
    if isinstance(content, FormatError):
        is_snapshot = not isinstance(content, archive.NoDatabase)
        return replace(file, state=SnapshotState.UNREADABLE, reason=content.reason, is_snapshot=is_snapshot)
    return with_content(file, content)


def _fetch_and_read(store: SnapshotStore, file: SnapshotCopy, positions: Sequence[str] = ()) -> Content | FormatError:
    with scratch_directory() as directory:
        try:
            path = store.fetch(file, directory / "file")
            return extract_and_inspect_db(path, file.name, directory / "db", positions=positions)
        except FormatError as error:
            return error


# --- a node's directory ---


@dataclass
class ContentCache:
    """Caches contents by file hash and path, so that a file on several nodes is opened once. Thread-safe."""

    _seen: dict[tuple[str, str], Content | FormatError] = field(default_factory=dict)
    _lock: threading.Lock = field(default_factory=threading.Lock)
    _busy: dict[tuple[str, str], threading.Lock] = field(default_factory=dict)

    def get_or_read(self, key: tuple[str, str], read: ReadContent) -> Content | FormatError:
        """Return the cached value, calling `read` only the first time."""
        with self._lock:
            busy = self._busy.setdefault(key, threading.Lock())
        with busy:
            if key not in self._seen:
                self._seen[key] = read()
        return self._seen[key]


_OPENED = ContentCache()
"""The files that this process has opened, damaged ones too, so that the parts of one command open none twice."""


@dataclass(frozen=True)
class HostStore:
    """A directory on one node. With `only`, it has just the file of that name."""

    host: Host
    transport: Transport
    directory: str
    progress: Progress = ignore_progress
    cache: ReadCache = field(default_factory=ReadCache)
    verified: VerifiedSnapshots = field(default_factory=VerifiedSnapshots)
    only: str = ""
    inspects: bool = True
    _: KW_ONLY
    cut: set[str] = field(default_factory=set)  # gets the host's name if its listing is cut
    above: int | None = None  # a file up to this revision is left unchecked
    assumes_intact: bool = False  # the caller verifies the file that it chooses
    seeks_latest: bool = False  # see `is_worth_reading`
    now: datetime | None = None  # by the clock that is furthest ahead, if that is known

    @property
    def _place(self) -> str:
        return f"{self.host.name}:{self.directory}"

    def files(self, newest: int | None = None) -> list[SnapshotCopy]:
        directory = self.read_directory()
        if newest is not None:
            return list(self.open_newest(directory, newest))
        reader, files = NodeReader(self.host, self.transport), list(directory.files)
        found: list[SnapshotCopy] = []
        step = max(1, len(files) // _COUNT_STEPS)
        for start in range(0, len(files), step):
            with self._show_count(start, files, step):
                if self.inspects:
                    self._read_heads(reader, files[start : start + _HEADS])
                found += [self._inspect_file(reader, file) for file in files[start : start + step]]
        return found

    def open_newest(self, directory: commands.SnapshotDirectory, count: int) -> Iterator[SnapshotCopy]:
        """Inspect the directory's files as `open_newest_snapshots` does, while the caller asks for more."""
        reader = NodeReader(self.host, self.transport)
        now = max(self.now or datetime.now(UTC), datetime.fromtimestamp(clamp_timestamp(directory.clock), UTC))
        originals = {(file.size, file.mtime) for file in directory.files if not file.is_kept}
        distinct = [file for file in directory.files if not (file.is_kept and (file.size, file.mtime) in originals)]
        by_path = {file.path: file for file in distinct}
        ranked = sort_newest_first(map(self._unopened_row, distinct), now)
        if self.above is not None:
            ranked = ranked[: count + _HEADS]  # a directory full of other files must not delay a recovery from a WAL
        places = {row.path: place for place, row in enumerate(ranked)}
        useless: list[SnapshotCopy] = []
        if self.above is not None:
            self._prefetch_for_peeks(reader, [by_path[row.path] for row in ranked[:count]])

        def open_file(row: SnapshotCopy) -> SnapshotCopy:
            file = by_path[row.path]
            if useless or not self.inspects:
                following = ranked[places[row.path] :][: _HEADS if useless else count]
                self._read_heads(reader, [by_path[each.path] for each in following])
            # An archive that the node cannot read is downloaded, and a recovery from a WAL has time for only a few.
            is_in_hurry = self.above is not None and sum(each.kind is not None for each in useless) >= count
            if is_in_hurry and self._peek(reader, file) is None:
                return replace(row, is_snapshot=False)
            opened = self._inspect_file(reader, file)
            if opened.state in (SnapshotState.UNREADABLE, SnapshotState.DAMAGED):
                useless.append(opened)
            return opened

        def peek(row: SnapshotCopy) -> SnapshotCopy | None:
            is_known = self.verified.find(self._place, row.path) is not None  # its checksum costs less than a peek
            db = None if is_known else self._peek(reader, by_path[row.path])
            return None if db is None else replace(row, revision=db.revision, members=db.members)

        return open_newest_snapshots(ranked, now, open_file, count, seeks_latest=self.seeks_latest, peek=peek)

    def _prefetch_for_peeks(self, reader: NodeReader, files: Sequence[commands.SnapshotFile]) -> None:
        unseen = [file for file in files if self._cache_key(file) not in self.cache.peeked]
        unknown = [file for file in unseen if self.verified.find(self._place, file.path) is None]
        reader.prefetch([probe for file in unknown for probe in file_edge_probes(file.path, file.size).values()])

    def _show_count(self, done: int, files: Sequence[commands.SnapshotFile], step: int) -> AbstractContextManager[None]:
        if not isinstance(self.transport, ReportingTransport) or not self.inspects or self.only:
            return nullcontext()
        text = _("verifying snapshots: {done:,} of {total:,} done", done=done, total=len(files))
        size = sum(file.size for file in files[done : done + step])
        return self.transport.pausing([self.host.name], text, limits.download_timeout(size))

    def _read_heads(self, reader: NodeReader, files: Sequence[commands.SnapshotFile]) -> None:
        """Unless the start of the first file is known, read that of all in one round trip."""
        if files[0].head or self._cache_key(files[0]) in self.cache.heads:
            return
        with suppress(FormatError):  # each file then reports its own failure
            heads = reader.read(commands.read_file_heads([file.path for file in files]))
            for file, head in zip(files, heads, strict=True):
                if head is not None:
                    self.cache.heads[self._cache_key(file)] = head

    def _cache_key(self, file: commands.SnapshotFile) -> Hashable:
        return self.host.name, file.path, file.size, file.mtime

    def _unopened_row(self, file: commands.SnapshotFile) -> SnapshotCopy:
        place = (self.host.name, file.path, file.name, file.size, file.mtime)
        return SnapshotCopy(*place, SnapshotState.NOT_READ, is_kept=file.is_kept)

    def read_directory(self) -> commands.SnapshotDirectory:
        """List the directory without opening its files. Raises StoreError, RemoteError."""
        try:
            directory = self._list_in_time()
        except FormatError as error:
            raise StoreError(error.message) from error
        if why := describe_read_denial(directory):
            raise StoreError(format_text("{}: {}", self.host.name, why))
        if directory.is_cut:
            self.cut.add(self.host.name)
        elif not self.only:
            self.verified.forget_missing(self._place, {file.path for file in directory.files})
        files = [file for file in directory.files if is_snapshot_name(file.name) and self.only in ("", file.name)]
        return replace(directory, files=tuple(files))

    def _list_in_time(self) -> commands.SnapshotDirectory:
        """A dead mount never answers. It is waited for once, and only briefly if the cluster has data without it."""
        if self.above is None:
            probe = commands.list_snapshot_dir(self.directory, self.only, heads=bool(self.only), with_kept=True)
        else:
            probe = commands.glance_at_snapshot_dir(self.directory)
        key = (self.host.name, self.directory)
        if self.cache.stalled.get(key, 0) < probe.command.timeout:
            reader = NodeReader(self.host, self.transport)
            [result] = reader.run_batch([probe])
            if result.exit_code != TIMED_OUT:
                return reader.parse(probe, result)
            self.cache.stalled[key] = probe.command.timeout
        raise StoreError(
            _(
                "{node}: listing {directory} timed out; its mount may be dead",
                node=self.host.name,
                directory=self.directory,
            )
        )

    def fetch(self, file: SnapshotCopy, target: Path) -> Path:
        download_from_node(
            host=self.host,
            transport=self.transport,
            path=file.path,
            size=file.size,
            sha256="",
            target=target,
            progress=self.progress,
        )
        return target

    def sidecar(self, file: SnapshotCopy) -> bytes:
        reader, path = NodeReader(self.host, self.transport), sidecar_path(file.path)
        return reader.read(read_file_head(path, bounds.JSON)) if reader.read(commands.read_file_size(path)) else b""

    def put(self, source: Path, sha256: str) -> str:
        path, size = posixpath.join(self.directory, source.name), source.stat().st_size
        upload_to_node(self.host, self.transport, commands.receive_snapshot(path, size, sha256), source, self.progress)
        if (
            NodeReader(self.host, self.transport).read(commands.hash_snapshot_file(path, size, checksum=False)).body
            != sha256
        ):
            raise StoreError(_("it did not read back as it was written"))
        return path

    def remove(self, files: Sequence[SnapshotCopy]) -> None:
        paths = [path for file in files for path in (file.path, sidecar_path(file.path))]
        [result] = self.transport.batch(self.host, [commands.prune_files(paths).command])
        if not result.ok:
            raise CommandFailed(self.host.name, result.error_text[-300:], exit_code=result.exit_code)

    def inspect_file(self, file: commands.SnapshotFile) -> SnapshotCopy:
        """Inspect one file of `read_directory`."""
        return self._inspect_file(NodeReader(self.host, self.transport), file)

    def _inspect_file(self, reader: NodeReader, file: commands.SnapshotFile) -> SnapshotCopy:
        """Inspect one file on its node. Every command learns a snapshot's contents this way."""
        row = replace(self._unopened_row(file), state=SnapshotState.UNREADABLE)
        if not file.readable:
            return replace(row, reason=_("the login user may not read it"))
        if file.name.endswith(OLD_PART):
            return replace(row, reason=_("left over from an interrupted save"), is_snapshot=False)
        try:
            head = file.head or self.cache.heads.get(self._cache_key(file))
            if head is not None:
                row = replace(row, kind=archive.identify_archive_kind(head, file.size, file.name))
            if not self.inspects:
                return replace(row, state=SnapshotState.NOT_READ)
            if (content := self._recall_archive(reader, file)) is not None:
                return with_content(row, content)
            may_stay_unverified = self.above is not None or self.assumes_intact
            if may_stay_unverified and (db := self._peek(reader, file)) is not None:
                peeked = replace(row, revision=db.revision, members=db.members)
                if self.assumes_intact:
                    return replace(peeked, state=SnapshotState.WHOLE)
                # It is either damaged or not ahead. A recovery need not wait to learn which.
                if self.above is not None and db.revision <= self.above:
                    return replace(peeked, state=SnapshotState.NOT_READ)
            if head is None:
                head = reader.read(read_file_head(file.path, archive.HEAD))
            kind = archive.identify_archive_kind(head, file.size, file.name)
            row = replace(row, kind=kind)
            if kind.needs_extraction or file.size <= COUNTED:
                return with_content(row, self._read_content_cached(reader, file))
            return with_content(row, inspect_bare_snapshot(reader, file, kind))
        except FormatError as error:
            return replace(row, reason=error.reason, is_snapshot=not isinstance(error, archive.NoDatabase))

    def _recall_archive(self, reader: NodeReader, file: commands.SnapshotFile) -> Content | None:
        """Return the contents of an archive that was verified and has not changed. Its checksum costs less than a peek."""
        known = self.verified.find(self._place, file.path)
        if known is None or not known.content.kind.needs_extraction:
            return None
        sha256 = reader.read(commands.hash_snapshot_file(file.path, file.size, checksum=False)).body
        return known.content if sha256 == known.version else None

    def _peek(self, reader: NodeReader, file: commands.SnapshotFile) -> DbFacts | None:
        """Return a file's facts without verifying it; None if they are unknown."""
        key = self._cache_key(file)
        if key not in self.cache.peeked:
            self.cache.peeked[key] = peek_at_database(reader, file)
        return self.cache.peeked[key]

    def _read_content_cached(self, reader: NodeReader, file: commands.SnapshotFile) -> Content:
        """Return a file's contents, opening it unless an identical file was opened before. Raises FormatError."""
        hashing = commands.hash_snapshot_file(file.path, file.size, checksum=False)
        reader.prefetch([hashing, *file_edge_probes(file.path, file.size).values()])
        sha256 = reader.read(hashing).body
        inspect = partial(inspect_node_snapshot, reader, file, sha256, self.progress)
        open_once = partial(_OPENED.get_or_read, (sha256, file.path), inspect)  # the notes depend on the name
        content = self.verified.get_or_read(self._place, file.path, sha256, open_once)
        if isinstance(content, FormatError):
            raise content
        return content
