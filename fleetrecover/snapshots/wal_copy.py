"""Copy a member's WAL to this machine, together with the keys at which a replay of it must arrive. Read only."""

import posixpath
import sqlite3
from collections.abc import Iterable, Sequence
from contextlib import closing, suppress
from dataclasses import dataclass
from itertools import islice
from pathlib import Path

from fleetrecover import bounds
from fleetrecover.apply.events import Events
from fleetrecover.errors import FormatError, Refused, RemoteError
from fleetrecover.etcd import bbolt, snapshot, wal
from fleetrecover.etcd.history import KeyHistory
from fleetrecover.etcd.salvage import LogFiles, UnbrokenLog, read_unbroken_log
from fleetrecover.facts import NodeFacts, Survey
from fleetrecover.language import Rerun, _, format_text, join_text
from fleetrecover.model import Transport
from fleetrecover.shell import probes
from fleetrecover.shell.history import read_file_times
from fleetrecover.snapshots.reach import query_member_files
from fleetrecover.snapshots.transfer import Progress, download_from_node
from fleetrecover.survey.live import RunningMember
from fleetrecover.survey.reader import NodeReader, read_remote_db

_RETRIES = 2
_GROWTH = 16 * bounds.MIB
"""Bytes by which a file may have grown since it was listed."""


@dataclass(frozen=True)
class MemberKeys:
    """A member's keys at `revision`, in the SQLite file `listing`. The entries up to `commit` include that revision.

    `database` is the copy of a stopped member's file, and None for a member that was queried.
    """

    revision: int
    commit: int
    version: str
    listing: Path
    database: Path | None = None

    def matches_history(self, history: KeyHistory) -> bool:
        """Return whether the history has the same keys at that revision, each from the same write."""
        with closing(sqlite3.connect(self.listing)) as index:
            keys = index.execute("SELECT key, revision FROM keys WHERE revision IS NOT NULL ORDER BY key")
            return history.has_exactly_keys(keys, self.revision)


@dataclass(frozen=True)
class WalCopy:
    """A member's WAL, and the keys that it had just before. `created` dates the first segment, in Unix seconds."""

    node: NodeFacts
    wal: UnbrokenLog
    keys: MemberKeys
    created: float

    @property
    def first_index(self) -> int:
        """The first entry."""
        return self.wal.log.entries.first

    @property
    def last_committed_index(self) -> int:
        """The last entry that is known to be committed. etcd does not flush a change of the commit index alone."""
        return max(self.wal.log.commit, self.keys.commit)


@dataclass(frozen=True)
class WalCopier:
    """Copies WALs into a private `directory`."""

    survey: Survey
    transport: Transport
    events: Events
    progress: Progress
    directory: Path

    def copy_best_wal(self) -> WalCopy:
        """Copy the WAL that reaches furthest back, or the most advanced one if the cluster is down. Raises Refused."""
        failures: list[str] = []
        best: WalCopy | None = None
        for rank, node in self._rank_members(failures):
            # A member that joined from a leader's snapshot has fewer entries than its first segment's name says.
            # Only then can the next member be better.
            if best is not None and (not self.survey.healthy_nodes or best.first_index <= max(rank, 1)):
                break
            try:
                copy = self._copy_wal_and_keys(node)
            except (FormatError, RemoteError) as error:
                failures.append(format_text("{}: {}", node.name, error.reason))
                continue
            if best is None or copy.first_index < best.first_index:
                best = copy
        if best is None:
            reasons = join_text("; ", failures) or _("no member has data")
            raise Refused(
                _("no member's WAL can be read: {reasons}; nothing was changed", reasons=reasons),
                hint=_("`{diagnose}` shows why", diagnose=Rerun(("diagnose",))),
            )
        return best

    def copy_stopped_member(self, node: NodeFacts, files: Sequence[probes.WalFile]) -> tuple[Path, UnbrokenLog]:
        """Copy the database and the WAL among the files of a member that does not run. Raises FormatError, RemoteError."""
        database = _require_db_among_files(files, node)
        if database.size > bounds.COMPARED_DATABASE:
            reason = _("it is larger than {compared_database} GiB", compared_database=bounds.COMPARED_DATABASE >> 30)
            raise FormatError(reason, source=f"{node.name}:{database.path}")
        copy = self.directory / "db"
        download_from_node(
            host=node.host,
            transport=self.transport,
            path=database.path,
            size=database.size + _GROWTH,
            sha256="",
            target=copy,
            progress=self.progress,
        )
        return copy, read_unbroken_log(self._download_segments(node, _find_wal_segments(files), self.directory))

    def _rank_members(self, failures: list[str]) -> list[tuple[int, NodeFacts]]:
        ranked = []
        for node in self.survey.healthy_nodes or self.survey.nodes:
            if not node.has_member_data:
                continue
            try:
                ranked.append((self._query_wal_rank(node), node))
            except (FormatError, RemoteError) as error:
                failures.append(format_text("{}: {}", node.name, error.reason))
        return sorted(ranked, key=lambda pair: pair[0])

    def _query_wal_rank(self, node: NodeFacts) -> int:
        """Return a number that is lower for a better WAL."""
        if node.is_healthy:
            return wal.oldest_segment_index(
                posixpath.basename(each.path) for each in query_member_files(node, self.transport)
            )
        if node.status is not None:
            return -node.status.commit
        return -read_remote_db(NodeReader(node.host, self.transport), self._locate_database_file(node)).consistent_index

    def _locate_database_file(self, node: NodeFacts) -> probes.WalFile:
        return _require_db_among_files(query_member_files(node, self.transport), node)

    def _copy_wal_and_keys(self, node: NodeFacts) -> WalCopy:
        folder = self.directory / str(self.survey.nodes.index(node))
        folder.mkdir()
        keys = self._list_member_keys(node, folder)  # first, so that the WAL has every write behind them
        segments = _find_wal_segments(query_member_files(node, self.transport))
        self.events.note(_("copying the WAL of {node}", node=node.name))
        created, __ = NodeReader(node.host, self.transport).read(read_file_times(segments[0].path))
        log = read_unbroken_log(self._download_segments(node, segments, folder))
        if log.log.entries.last < keys.commit:
            raise FormatError(_("the WAL lacks entry {index}", index=log.log.entries.last + 1))
        return WalCopy(node, log, keys, created)

    def _download_segments(self, node: NodeFacts, segments: list[probes.WalFile], folder: Path) -> LogFiles:
        sizes: dict[str, int] = {}
        *closed, last = segments
        for file in closed:  # oldest first, in the order in which etcd purges them
            copy = folder / posixpath.basename(file.path)
            most = min(file.size + _GROWTH, bounds.SEGMENT)
            try:
                download_from_node(
                    host=node.host,
                    transport=self.transport,
                    path=file.path,
                    size=most,
                    sha256="",
                    target=copy,
                    progress=self.progress,
                )
                sizes[copy.name] = copy.stat().st_size
            except FormatError:
                if file in query_member_files(node, self.transport):
                    raise
                sizes.clear()  # it has been purged, so the WAL now begins after it
        # This read leaves out the zeros that the last segment is preallocated with.
        copy = folder / posixpath.basename(last.path)
        sizes[copy.name] = copy.write_bytes(NodeReader(node.host, self.transport).read(probes.read_wal_file(last.path)))

        def read(name: str) -> bytes:
            return (folder / name).read_bytes()

        return LogFiles(sizes, {}, read, lambda name, offset, size: read(name)[offset : offset + size])

    def _list_member_keys(self, node: NodeFacts, folder: Path) -> MemberKeys:
        # Without quorum a member applies nothing, so its file is at rest. It could not log a client in either.
        read = self._query_keys_from_etcd if node.is_healthy else self._read_keys_from_database
        for __ in range(_RETRIES):
            with suppress(FormatError, RemoteError):  # a compaction can overtake the listing, or a crash loop the copy
                return read(node, folder)
        return read(node, folder)

    def _query_keys_from_etcd(self, node: NodeFacts, folder: Path) -> MemberKeys:
        member = RunningMember(self.survey, self.transport, node)
        revision, keys = member.list_key_revisions()
        listing = _write_key_listing(folder, keys)
        # The status is read afterwards, so that its commit index covers that revision.
        status = member.reader.read(member.ctl.query_status())
        return MemberKeys(revision, status.raft_index, status.version, listing)

    def _read_keys_from_database(self, node: NodeFacts, folder: Path) -> MemberKeys:
        file = self._locate_database_file(node)
        copy = folder / "db"
        download_from_node(
            host=node.host,
            transport=self.transport,
            path=file.path,
            size=file.size + _GROWTH,
            sha256="",
            target=copy,
            progress=self.progress,
        )
        with copy.open("rb") as opened:
            read = snapshot.file_range_reader(opened)
            db = bbolt.read_db_facts(read, attempts=1)
            listing = _write_key_listing(folder, bbolt.iter_key_revisions(read))
        return MemberKeys(db.revision, db.consistent_index, db.cluster_version, listing, copy)


def _require_db_among_files(files: Iterable[probes.WalFile], node: NodeFacts) -> probes.WalFile:
    for file in files:
        if file.path.endswith("/snap/db"):
            return file
    raise FormatError(_("database is missing"), source=node.name)


def _find_wal_segments(files: Iterable[probes.WalFile]) -> list[probes.WalFile]:
    segments = [each for each in files if wal.parse_segment_name(posixpath.basename(each.path))]
    if not segments:
        raise FormatError(_("no WAL there"))
    return sorted(segments, key=lambda each: each.path)[-bounds.LOG_SEGMENTS :]


def _write_key_listing(folder: Path, keys: Iterable[tuple[bytes, int | None]]) -> Path:
    """Store each key with its last revision, which is None for a deleted key. Raises FormatError."""
    path = folder / "keys"
    path.unlink(missing_ok=True)
    pending = iter(keys)
    with closing(sqlite3.connect(path)) as index:
        index.executescript("PRAGMA journal_mode = OFF; PRAGMA synchronous = OFF")
        index.execute("CREATE TABLE keys (key BLOB PRIMARY KEY, revision INTEGER) WITHOUT ROWID")
        index.executemany("INSERT OR REPLACE INTO keys VALUES (?, ?)", islice(pending, bounds.COMPARED_KEYS))
        index.commit()
    if next(pending, None) is not None:
        raise FormatError(_("it has more than {compared_keys:,} keys", compared_keys=bounds.COMPARED_KEYS))
    return path
