"""Open a cluster's history on this machine: a snapshot, with a member's committed WAL replayed on it.

The members' files are only read. A replay counts only if it arrives at the revision and the last writes of that member's own
database. Where no snapshot pairs with the WAL, the history is what the running cluster has not compacted.
"""

from __future__ import annotations

import errno
import io
import posixpath
import sqlite3
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, closing, contextmanager, suppress
from dataclasses import dataclass, field, replace
from datetime import datetime
from functools import cached_property, partial
from pathlib import Path
from typing import IO, TypeVar

from fleetrecover import bounds, limits
from fleetrecover.apply.events import Events
from fleetrecover.commands import history as commands
from fleetrecover.commands import probes
from fleetrecover.diagnosis.advice import refuse_without_rights
from fleetrecover.diagnosis.suggestions import Rerun
from fleetrecover.errors import FormatError, InputError, Refused, RemoteError
from fleetrecover.etcd import snapshot, wal
from fleetrecover.etcd.bbolt import DbFacts, Ranges
from fleetrecover.etcd.clock import LEASES, RevisionClock, renew_time
from fleetrecover.etcd.history import KeyHistory
from fleetrecover.etcd.replay import check_reach, replay
from fleetrecover.etcd.rewind import write_database, write_snapshot
from fleetrecover.etcd.salvage import LogFiles, UnbrokenLog, unbroken_log
from fleetrecover.facts import NodeFacts, Survey
from fleetrecover.language import _, formatted, joined
from fleetrecover.model import Transport
from fleetrecover.snapshots.archive import base_name
from fleetrecover.snapshots.bucket import BucketStore
from fleetrecover.snapshots.catalogue import AHEAD, SnapshotRow
from fleetrecover.snapshots.listing import hosts_by_name
from fleetrecover.snapshots.reach import snapshots_by_name, wal_files
from fleetrecover.snapshots.save import source_of, take
from fleetrecover.snapshots.store import obtain
from fleetrecover.snapshots.transfer import Obtained, Progress, fetch, look_inside, sha256_of
from fleetrecover.survey.reader import NodeReader, read_last_writes, read_remote_db
from fleetrecover.util.moments import Moment, zoned
from fleetrecover.util.signals import scratch

_ATTEMPTS = 3
_T = TypeVar("_T")


@dataclass(frozen=True)
class OpenHistory:
    """A history and its origin. `snapshot` is empty if none was needed, and `member` if no WAL or live database was.

    `unpaired` has the reason against each snapshot that would have reached further back, oldest first.
    """

    keys: KeyHistory
    snapshot: str = ""
    member: str = ""
    replayed: bool = False
    unpaired: Mapping[str, str] = field(default_factory=dict)

    @cached_property
    def clock(self) -> RevisionClock:
        """The times of the revisions; empty without Kubernetes."""
        leases = (each for each in self.keys.writes(LEASES) if not each.deleted)
        renewals = ((each.revision, renew_time(each.key, self.keys.value(each))) for each in leases)
        return RevisionClock(((at, when) for at, when in renewals if when), time.time() + AHEAD.total_seconds())

    @property
    def source(self) -> str:
        """Where the history comes from, for a person."""
        if not self.replayed:
            live = _("the revisions that {member} has not compacted", member=self.member)
            return _("snapshot {name}", name=self.snapshot) if self.snapshot else live
        whole = _("the WAL of {member}", member=self.member)
        return _("snapshot {name} and {wal}", name=self.snapshot, wal=whole) if self.snapshot else whole

    def dated(self, revision: int) -> str:
        """Return a revision with its approximate time, if that is known."""
        moment = self.clock.time_of(revision)
        if moment is None:
            return _("revision {revision}", revision=revision)
        when = zoned(datetime.fromtimestamp(moment).astimezone())
        return _("revision {revision} (about {time})", revision=revision, time=when)

    @property
    def reach(self) -> str:
        """The moments that can be reached."""
        return _("{first} to {last}", first=self.dated(self.keys.first), last=self.dated(self.keys.last))

    def revision_at(self, moment: Moment, hint: str) -> int:
        """Return the revision that a moment means. Raises Refused with `hint` if it is before the history."""
        if moment.time is not None and not self.clock:
            raise Refused(
                _("the history has no times, because it has no readable Kubernetes Lease; nothing was changed"),
                hint=_("give a revision from {first} to {last}", first=self.keys.first, last=self.keys.last),
            )
        revision = (self.clock.before(moment.time.timestamp()) or 0) if moment.time else moment.revision
        if not self.keys.first <= revision <= self.keys.last:
            asked = zoned(moment.time) if moment.time else _("revision {revision}", revision=revision)
            problem = _("{moment} cannot be reached", moment=asked)
            raise self.refusal(problem, hint if revision < self.keys.first else None)
        return revision

    def since(self, moment: Moment) -> int:
        """Return the first revision that may be at or after a moment. Raises Refused for a time if there is no clock."""
        if moment.time is None or not self.clock:
            return moment.revision or self.revision_at(moment, "")
        return self.clock.before(moment.time.timestamp()) or 0

    def refusal(self, problem: str, hint: str | None) -> Refused:
        """Return the error for something that the history lacks. It says which moments can be reached."""
        reach = _("the history has {reach}, from {source}", reach=self.reach, source=self.source)
        reasons = [_("{name} does not pair with the WAL: {reason}", name=n, reason=r) for n, r in self.unpaired.items()]
        return Refused(joined("; ", (problem, reach, *reasons[-1:], _("nothing was changed"))), hint=hint)


@dataclass(frozen=True)
class _SecuredWal:
    """A local copy of a member's WAL, and what its database held just before. `created` dates the first segment."""

    node: str
    wal: UnbrokenLog
    db: DbFacts
    last_writes: Mapping[bytes, bytes]
    created: float

    @property
    def end(self) -> int:
        """The last entry that is known to be committed. etcd does not flush a change of the commit index alone."""
        return max(self.wal.log.commit, self.db.consistent_index)


@dataclass(frozen=True)
class HistoryReader:
    """Opens histories in a private `directory`. Only the one that was opened last can be read."""

    survey: Survey
    transport: Transport
    events: Events
    progress: Progress
    directory: Path
    index: sqlite3.Connection
    rows: IO[bytes]

    def widest(self, at: Moment | None = None) -> OpenHistory:
        """Return the history that reaches furthest back, or just the live one if that has `at`. Raises Refused."""
        refuse_without_rights(self.survey.nodes, write=False)
        if at is not None and at.revision and self._is_uncompacted(at.revision):
            return self._live({})
        unpaired: dict[str, str] = {}
        with scratch() as directory:
            secured = self._secure(directory)
            log = secured.wal.log
            if log.entries.first == 1 and not log.restored_at:
                write_database(empty := io.BytesIO(), {b"key": (), b"meta": ()})
                if found := self._try(lambda: self._replayed(self._load(empty, ""), "", secured), "", {}):
                    return found
            stored = snapshots_by_name(self.survey, self.transport)
            older = [row for row in stored if row.first.mtime < secured.created]
            unpaired = {base_name(row.names[0]): _("the WAL does not reach back to it") for row in older}
            for row in (*stored[len(older) :], *older[-1:]):
                name = base_name(row.names[0])
                if found := self._try(partial(self._paired, row, secured), name, unpaired):
                    before = (base_name(each.names[0]) for each in stored[: stored.index(row)])
                    return replace(found, unpaired={each: unpaired[each] for each in before})
        return self._live(unpaired)

    def alone(self, file: Obtained) -> OpenHistory:
        """Return the revisions that a snapshot has itself."""
        with file.path.open("rb") as opened:
            return OpenHistory(self._load(opened, file.name), base_name(file.name))

    def rewind(self, file: Obtained, moment: Moment) -> tuple[Obtained, OpenHistory]:
        """Replace a fetched snapshot with the database of a moment in its history. Raises Refused."""
        unpaired: dict[str, str] = {}
        with scratch() as directory:
            secured = None
            if not 0 < moment.revision <= file.content.revision:
                secured = self._try(lambda: self._secure(directory), base_name(file.name), unpaired)
            found = self.alone(file)
            if secured is not None:
                longer = self._try(lambda: self._replayed(found.keys, file.name, secured), found.snapshot, unpaired)
                found = longer or self.alone(file)
        found = replace(found, unpaired=unpaired)
        hint = _("`fleetrecover history` shows which snapshot reaches furthest back")
        revision = found.revision_at(moment, hint)
        if unpaired and moment.time and moment.time.timestamp() > (found.clock.time_of(found.keys.last) or 0):
            raise found.refusal(_("{moment} cannot be reached", moment=zoned(moment.time)), hint)
        if (changed := found.keys.users_changed) is not None and changed <= revision:
            raise Refused(
                _(
                    "etcd's users or roles were changed at {moment}, and that is not replayed; nothing was changed",
                    moment=found.dated(changed),
                ),
                hint=_("name a later snapshot or an earlier moment, or use `fleetrecover undelete`"),
            )
        written = self.directory / "moment"
        with written.open("w+b") as sink:
            write_snapshot(found.keys, revision, sink)
        content = look_inside(written, file.name, file.path)
        return replace(file, size=content.size, sha256=sha256_of(file.path), content=content), found

    def _try(self, work: Callable[[], _T], name: str, reasons: dict[str, str]) -> _T | None:
        try:
            return work()
        except (InputError, Refused, RemoteError) as error:
            reasons[name] = error.reason if isinstance(error, FormatError) else error.message
            return None

    def _counter(self, text: str) -> Callable[[float], None]:
        """Return a function that takes the finished share of some local work, and reports it now and then."""
        due = time.monotonic() + limits.TELL_AFTER

        def count(share: float) -> None:
            nonlocal due
            if time.monotonic() >= due:
                due = time.monotonic() + limits.TELL_AGAIN
                self.events.note(formatted("{}: {:.0%}", text, min(share, 1)))

        return count

    def _load(self, file: IO[bytes], name: str) -> KeyHistory:
        size, done, read, count = file.seek(0, 2), 0, snapshot.reader(file), self._counter(_("reading the keys"))

        def counted(ranges: Ranges) -> list[bytes]:
            nonlocal done
            done += sum(length for __, length in ranges)
            count(done / size)
            return read(ranges)

        return KeyHistory(self.index, self.rows, counted, name)

    def _paired(self, row: SnapshotRow, secured: _SecuredWal) -> OpenHistory:
        fleet = self.survey.fleet
        self.events.note(_("reading snapshot {name}", name=base_name(row.names[0])))
        bucket = BucketStore(fleet.s3, self.progress, self.transport) if fleet.s3 else None
        with scratch() as directory:
            fetched = obtain(row, hosts_by_name(fleet.hosts), self.transport, directory, self.progress, bucket)
            check_reach(secured.wal, fetched.content.index, secured.end)
            history = self.alone(fetched).keys
        return self._replayed(history, fetched.name, secured)

    def _database(self, node: NodeFacts) -> tuple[DbFacts, dict[bytes, bytes]]:
        """Read a member's database in place: its facts, and digests of its last writes. Raises FormatError."""
        reader = NodeReader(node.host, self.transport)
        for __ in range(_ATTEMPTS):
            file = next((each for each in wal_files(node, self.transport) if each.path.endswith("/snap/db")), None)
            if file is None:
                raise FormatError(_("database is missing"), source=node.name)
            with suppress(FormatError):  # etcd may have reused a page meanwhile
                return read_remote_db(reader, file), read_last_writes(reader, file.path)
        raise FormatError(_("its database cannot be read"), source=node.name)

    def _is_uncompacted(self, revision: int) -> bool:
        node = next((each for each in self.survey.healthy if each.has_member), None)
        db = self._try(lambda: self._database(node)[0], "", {}) if node is not None else None
        return db is not None and revision > max(db.compact_revision, db.scheduled_compact_revision)

    def _live(self, unpaired: Mapping[str, str]) -> OpenHistory:
        node, copy = source_of(self.survey), self.directory / "live"
        self.events.note(_("reading the revisions that {node} has not compacted", node=node.name))
        take(self.survey.fleet, self.transport, node, f"history-{self.directory.name}", copy, self.progress)
        with copy.open("rb") as file:
            history = self._load(file, node.name)
        copy.unlink()
        return OpenHistory(history, member=node.name, unpaired=unpaired)

    def _secure(self, directory: Path) -> _SecuredWal:
        """Copy the WAL that reaches furthest back, or the most advanced one if the cluster is down. Raises Refused."""
        reasons: dict[str, str] = {}
        ranks: dict[str, int] = {}
        for node in (each for each in self.survey.healthy or self.survey.nodes if each.has_member):
            if (rank := self._try(partial(self._rank, node), node.name, reasons)) is not None:
                ranks[node.name] = rank
        best: _SecuredWal | None = None
        for name in sorted(ranks, key=ranks.__getitem__):
            # A member that joined from a leader's snapshot has fewer entries than its first segment's name says.
            if best is not None and (not self.survey.healthy or best.wal.log.entries.first <= max(ranks[name], 1)):
                break
            found = self._try(partial(self._copy, self.survey.node(name), directory), name, reasons)
            best = min(filter(None, (best, found)), key=lambda each: each.wal.log.entries.first, default=None)
        if best is None:
            told = joined("; ", (formatted("{}: {}", *each) for each in reasons.items())) or _("no member has data")
            raise Refused(
                _("no member's WAL can be read: {reasons}; nothing was changed", reasons=told),
                hint=_("`{diagnose}` shows why", diagnose=Rerun(("diagnose",))),
            )
        return best

    def _rank(self, node: NodeFacts) -> int:
        if not self.survey.healthy:
            return -self._database(node)[0].consistent_index
        return wal.first_index(posixpath.basename(each.path) for each in wal_files(node, self.transport))

    def _copy(self, node: NodeFacts, directory: Path) -> _SecuredWal:
        db, last_writes = self._database(node)  # first, so that the WAL has everything that the database has applied
        segments = [each for each in wal_files(node, self.transport) if wal.parse_name(posixpath.basename(each.path))]
        segments = sorted(segments, key=lambda each: each.path)[-bounds.LOG_SEGMENTS :]
        self.events.note(_("copying the WAL of {node}", node=node.name))
        reader = NodeReader(node.host, self.transport)
        created = reader.read(commands.file_times(segments[0].path))[0] if segments else 0
        (folder := directory / str(self.survey.nodes.index(node))).mkdir()
        sizes: dict[str, int] = {}
        for file in segments:  # oldest first, in the order in which etcd purges them
            copy, most = folder / posixpath.basename(file.path), min(file.size + 16 * bounds.MIB, bounds.SEGMENT)
            try:
                if file is segments[-1]:  # without the zeros that it is preallocated with
                    copy.write_bytes(reader.read(probes.wal_file(file.path)))
                else:
                    fetch(node.host, self.transport, file.path, most, "", copy, self.progress)
                sizes[copy.name] = copy.stat().st_size
            except FormatError:
                sizes.clear()  # it has been purged, so the WAL now begins after it

        def read(name: str) -> bytes:
            return (folder / name).read_bytes()

        files = LogFiles(sizes, {}, read, lambda name, offset, size: read(name)[offset : offset + size])
        return _SecuredWal(node.name, unbroken_log(files), db, last_writes, created)

    def _replayed(self, history: KeyHistory, name: str, secured: _SecuredWal) -> OpenHistory:
        """Replay the WAL, and compare the result with the member's database. Raises FormatError if they differ."""
        db, start = secured.db, history.base.consistent_index
        end, reached = secured.end, {start: history.last}

        count = self._counter(_("replaying the WAL"))

        def applied(index: int) -> None:
            count((index - start) / (end - start))
            if index == db.consistent_index:
                reached[index] = history.last

        replay(history, secured.wal, end, applied)
        if reached.get(db.consistent_index) != db.revision or history.first_difference(secured.last_writes):
            raise FormatError(
                _(
                    "the replay does not arrive at the data of {node}. A restore, a revision bump or a write that "
                    "etcd denied lies between them",
                    node=secured.node,
                )
            )
        return OpenHistory(history, base_name(name), secured.node, replayed=True)


@contextmanager
def history_reader(survey: Survey, transport: Transport, events: Events, progress: Progress) -> Iterator[HistoryReader]:
    """Yield a reader whose files are removed however the block ends. Raises Refused if they do not fit on this machine."""
    with scratch() as directory, ExitStack() as opened:
        index = opened.enter_context(closing(sqlite3.connect(directory / "index")))
        rows = opened.enter_context((directory / "rows").open("w+b"))
        try:
            yield HistoryReader(survey, transport, events, progress, directory, index, rows)
        except (OSError, sqlite3.OperationalError) as error:
            if getattr(error, "errno", 0) != errno.ENOSPC and getattr(error, "sqlite_errorname", "") != "SQLITE_FULL":
                raise
            raise Refused(
                _("the history does not fit on this machine ({directory})", directory=directory.parent),
                hint=_("set TMPDIR to a directory with more free space"),
            ) from error
