"""Open a cluster's history on this machine: a snapshot, with a member's committed WAL replayed on it.

The members are only read. A replay counts only if it arrives at that member's own keys, each at the same revision. Where no
snapshot pairs with the WAL, the history is what the running cluster has not compacted.
"""

from __future__ import annotations

import errno
import io
import sqlite3
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass, field, replace
from datetime import datetime
from functools import cached_property
from pathlib import Path
from typing import IO

from fleetrecover import limits
from fleetrecover.apply.distributions import provide_binaries
from fleetrecover.apply.events import Events
from fleetrecover.cluster.deletions import Deletion, deletions
from fleetrecover.diagnosis.advice import refuse_without_rights
from fleetrecover.diagnosis.terminating import terminating
from fleetrecover.errors import FormatError, InputError, Refused
from fleetrecover.etcd import snapshot
from fleetrecover.etcd.bbolt import Ranges
from fleetrecover.etcd.clock import LEASES, Renewal, RevisionClock, disagreement, read_renewal, without_fast_clocks
from fleetrecover.etcd.history import KeyHistory
from fleetrecover.etcd.replay import check_reach, replay
from fleetrecover.etcd.rewind import write_database, write_snapshot
from fleetrecover.facts import NodeFacts, Survey
from fleetrecover.language import _, formatted, joined
from fleetrecover.model import Transport
from fleetrecover.planning._lost_writes import LostWrites
from fleetrecover.snapshots.archive import base_name
from fleetrecover.snapshots.bucket import BucketStore
from fleetrecover.snapshots.catalogue import AHEAD, SnapshotRow
from fleetrecover.snapshots.listing import hosts_by_name
from fleetrecover.snapshots.reach import snapshots_by_name
from fleetrecover.snapshots.save import source_of, take
from fleetrecover.snapshots.store import obtain
from fleetrecover.snapshots.transfer import Obtained, Progress, look_inside, sha256_of
from fleetrecover.snapshots.wal_copy import WalCopier, WalCopy
from fleetrecover.survey.live import RunningMember
from fleetrecover.util.moments import Moment, zoned
from fleetrecover.util.run_names import short_id
from fleetrecover.util.signals import scratch
from fleetrecover.util.text import version_numbers


class _OutOfReach(FormatError):
    """A snapshot is from before the WAL, a restore or a revision bump. That limits the history, and is no fault."""


@dataclass(frozen=True)
class OpenHistory:
    """A history and its origin. `snapshot` is empty if none was needed, and `member` if no WAL or live database was.

    `unpaired` has the reason against each snapshot that would have reached further back, oldest first. `failure` says why
    a part that should be within reach could not be read. `taken` has the times of the snapshots. `lost` is set if
    `snapshot` names the backup of a member that missed a recovery.
    """

    keys: KeyHistory
    snapshot: str = ""
    member: str = ""
    replayed: bool = False
    unpaired: Mapping[str, str] = field(default_factory=dict)
    failure: str = ""
    taken: Mapping[str, datetime] = field(default_factory=dict, kw_only=True)
    lost: LostWrites | None = field(default=None, kw_only=True)

    @cached_property
    def _renewals(self) -> list[Renewal]:
        renewals = []
        for write in self.keys.writes(LEASES):
            if renewal := read_renewal(write.key, self.keys.value(write), write.revision):
                renewals.append(renewal)
        return renewals

    @cached_property
    def clock(self) -> RevisionClock:
        """The times of the revisions; empty without Kubernetes."""
        times = ((each.revision, each.time) for each in without_fast_clocks(self._renewals))
        return RevisionClock(times, time.time() + AHEAD.total_seconds())

    @cached_property
    def deletions(self) -> list[Deletion]:
        """The rows of `history`, newest first."""
        return deletions(self.keys, self.clock)

    @property
    def clock_warning(self) -> str:
        """A message if the nodes' clocks disagree, else empty."""
        found = disagreement(self._renewals)
        if found is None:
            return ""
        ahead, behind = found
        return _(
            "the clock of {ahead} was about {seconds:,.0f} s ahead of {behind}. Times follow the majority of the "
            "nodes, or without one the faster clock",
            ahead=ahead.writer,
            behind=behind.writer,
            seconds=ahead.time - behind.time,
        )

    @property
    def source(self) -> str:
        """Where the history comes from, for a person."""
        if self.lost is not None:
            return _("the writes in {backup} that run {run} lacks", backup=self.snapshot, run=short_id(self.lost.run))
        wal = _("the WAL of {member}", member=self.member)
        if self.replayed and self.snapshot:
            return _("snapshot {name} and {wal}", name=self.snapshot, wal=wal)
        if self.replayed:
            return wal
        if self.snapshot:
            return _("snapshot {name}", name=self.snapshot)
        return _("the revisions that {member} has not compacted", member=self.member)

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

    def revision_at(self, moment: Moment, hint: str, *, versions: Sequence[int] = ()) -> int:
        """Return the revision that a moment means. Raises Refused with `hint` if it is before the history.

        The time that `history` prints for a deletion, or for one of these `versions` of an object, means that row.
        """
        revision = self.since(moment)
        if moment.time is not None:
            revision = self._row_at(moment.time, versions) or revision
        if self.keys.first <= revision <= self.keys.last:
            return revision
        asked = zoned(moment.time) if moment.time else _("revision {revision}", revision=revision)
        problem = _("{moment} cannot be reached", moment=asked)
        raise self.refusal(problem, hint if revision < self.keys.first else None)

    def _row_at(self, when: datetime, versions: Sequence[int]) -> int | None:
        """Return the revision of the row that is printed with this time. Raises Refused if there are several."""
        reachable = [row for row in self.deletions if row.undelete]
        single = [row.before for row in reachable if not row.series]
        recurring = [row.before for row in reachable if row.series]
        unfinished = [row.before for row in terminating(self.keys) if row.before >= self.keys.first]
        for revisions in (single, versions, unfinished, recurring):
            found = sorted({each for each in revisions if self.clock.second_for(each) == when.timestamp()})
            if len(found) > 1:
                raise Refused.unchanged(
                    _("several rows of `history` have the time {time}", time=zoned(when)),
                    hint=_("give --at one of their revisions: {revisions}", revisions=", ".join(map(str, found))),
                )
            if found:
                return found[0]
        return None

    def since(self, moment: Moment) -> int:
        """Return the first revision that may be at or after a moment. Raises Refused for a time if there is no clock."""
        if moment.time is None:
            return moment.revision
        if not self.clock:
            raise Refused(
                _("the history has no times, because it has no readable Kubernetes Lease; nothing was changed"),
                hint=_("give a revision from {first} to {last}", first=self.keys.first, last=self.keys.last),
            )
        return self.clock.before(moment.time.timestamp()) or 0

    def refusal(self, problem: str, hint: str | None) -> Refused:
        """Return the error for something that the history lacks. It says which moments can be reached."""
        parts = [problem, _("the history has {reach}, from {source}", reach=self.reach, source=self.source)]
        if self.failure:
            parts.append(self.failure)
        elif self.unpaired:
            parts.append(_does_not_pair(*list(self.unpaired.items())[-1]))
        return Refused(joined("; ", (*parts, _("nothing was changed"))), hint=hint)


def _does_not_pair(name: str, reason: str) -> str:
    return _("{name} does not pair with the WAL: {reason}", name=name, reason=reason)


def _reason(error: InputError | Refused) -> str:
    return error.reason if isinstance(error, FormatError) else error.message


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
            live = self._live()
            if live.keys.first <= at.revision:  # else a compaction came in between
                return live
        with scratch() as directory:
            return self._from_oldest_base(self._copy_wal(directory))

    def complete(self, at: Moment | None) -> OpenHistory:
        """Return the history that reaches furthest back, or without a readable WAL the live one if that has `at`."""
        try:
            return self.widest()
        except Refused as error:
            if at is None or not at.revision or not self._is_uncompacted(at.revision):
                raise
            self.events.note(error.problem)
        return self._live()

    def alone(self, file: Obtained) -> OpenHistory:
        """Return the revisions that a snapshot has itself."""
        with file.path.open("rb") as opened:
            return OpenHistory(self.load(opened, file.name), base_name(file.name))

    def rewind(self, file: Obtained, moment: Moment) -> tuple[Obtained, OpenHistory]:
        """Replace a fetched snapshot with the database of a moment in its history. Raises Refused."""
        if 0 < moment.revision <= file.content.revision:
            found = self.alone(file)
        else:
            found = self._extended(file)
        hint = _("`fleetrecover history` shows which snapshot reaches furthest back")
        revision = found.revision_at(moment, hint)
        if moment.time is not None:
            # Without the WAL, every later time would silently mean the snapshot's last revision.
            if found.unpaired and moment.time.timestamp() > (found.clock.time_of(found.keys.last) or 0):
                raise found.refusal(_("{moment} cannot be reached", moment=zoned(moment.time)), hint)
            if found.clock_warning:
                self.events.note(found.clock_warning)
        # The restored database would have the snapshot's users, and so let in someone who had been locked out.
        changed = found.keys.users_changed
        if changed is not None and changed <= revision:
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

    def _copy_wal(self, directory: Path) -> WalCopy:
        return WalCopier(self.survey, self.transport, self.events, self.progress, directory).best()

    def _extended(self, file: Obtained) -> OpenHistory:
        """Return a snapshot with the WAL replayed on it, or else alone and with the reason."""
        try:
            with scratch() as directory:
                copy = self._copy_wal(directory)
                return self._replayed(self.alone(file).keys, file.name, copy)
        except (InputError, Refused) as error:
            unpaired = {base_name(file.name): _reason(error)}
        return replace(self.alone(file), unpaired=unpaired)

    def _from_oldest_base(self, copy: WalCopy) -> OpenHistory:
        """Replay the WAL on an empty database, or else on the oldest snapshot that fits. Fall back to the live history."""
        failure = ""
        if copy.first == 1 and not copy.wal.log.restored_at:
            try:
                return self._replayed(self._empty(), "", copy)
            except FormatError as error:
                if not isinstance(error, _OutOfReach):
                    failure = error.reason
        stored = snapshots_by_name(self.survey, self.transport)
        names = [base_name(row.names[0]) for row in stored]
        taken = {name: row.time for name, row in zip(names, stored, strict=True)}
        unpaired: dict[str, str] = dict.fromkeys(names, _("the WAL does not reach back to it"))
        # File times only save downloads. They can be wrong, so the newest snapshot that looks too old is tried last.
        too_old = [row for row in stored if row.first.mtime < copy.created]
        for row in (*stored[len(too_old) :], *too_old[-1:]):
            name = base_name(row.names[0])
            try:
                found = self._paired(row, copy)
            except (InputError, Refused) as error:
                unpaired[name] = _reason(error)
                if not isinstance(error, _OutOfReach):
                    failure = _does_not_pair(name, unpaired[name])
                continue
            earlier = {each: unpaired[each] for each in names[: names.index(name)]}
            return replace(found, unpaired=earlier, failure=failure, taken=taken)
        return replace(self._live(), unpaired=unpaired, failure=failure, taken=taken)

    def _counter(self, text: str) -> Callable[[float], None]:
        """Return a function that takes the finished share of some local work, and reports it now and then."""
        due = time.monotonic() + limits.TELL_AFTER

        def count(share: float) -> None:
            nonlocal due
            if time.monotonic() >= due:
                due = time.monotonic() + limits.TELL_AGAIN
                self.events.note(formatted("{}: {:.0%}", text, min(share, 1)))

        return count

    def load(self, file: IO[bytes], name: str) -> KeyHistory:
        """Return the revisions of a database. Raises FormatError."""
        size = file.seek(0, io.SEEK_END)
        read = snapshot.reader(file)
        count = self._counter(_("reading the keys"))
        done = 0

        def counted(ranges: Ranges) -> list[bytes]:
            nonlocal done
            done += sum(length for __, length in ranges)
            count(done / size)
            return read(ranges)

        return KeyHistory(self.index, self.rows, counted, name)

    def _empty(self) -> KeyHistory:
        file = io.BytesIO()
        write_database(file, {b"key": (), b"meta": ()})
        return self.load(file, "")

    def _paired(self, row: SnapshotRow, copy: WalCopy) -> OpenHistory:
        fleet = self.survey.fleet
        self.events.note(_("reading snapshot {name}", name=base_name(row.names[0])))
        bucket = BucketStore(fleet.s3, self.progress, self.transport) if fleet.s3 else None
        with scratch() as directory:
            fetched = obtain(row, hosts_by_name(fleet.hosts), self.transport, directory, self.progress, bucket)
            try:
                check_reach(copy.wal, fetched.content.index, copy.end)  # before the long work of loading it
            except FormatError as error:
                raise _OutOfReach(error.reason) from error
            history = self.alone(fetched).keys
        return self._replayed(history, fetched.name, copy)

    def _is_uncompacted(self, revision: int) -> bool:
        if not self.survey.healthy:
            return False
        return RunningMember(self.survey, self.transport, self.survey.healthy[0]).has_revision(revision)

    def _take_snapshot(self, node: NodeFacts, directory: Path) -> Path:
        provide_binaries(self.survey, self.transport, self.events, [node])
        take(self.survey.fleet, self.transport, node, f"history-{directory.name}", directory / "db", self.progress)
        return directory / "db"

    def _live(self) -> OpenHistory:
        node = source_of(self.survey)
        self.events.note(_("reading the revisions that {node} has not compacted", node=node.name))
        with scratch() as directory, self._take_snapshot(node, directory).open("rb") as file:
            return OpenHistory(self.load(file, node.name), member=node.name)

    def _replayed(self, history: KeyHistory, name: str, copy: WalCopy) -> OpenHistory:
        """Replay the WAL, and compare the result with the member's keys. Raises FormatError if they differ."""
        reached = self._replay(history, copy)
        differs = _(
            "the replay does not arrive at the data of {node}. A restore, a revision bump or a write that "
            "etcd denied lies between them",
            node=copy.node.name,
        )
        if not history.base.revision <= copy.keys.revision <= reached:
            raise _OutOfReach(differs)
        if reached != copy.keys.revision or not copy.keys.match(history) or not self._values_match(history, copy):
            raise FormatError(differs)
        return OpenHistory(history, base_name(name), copy.node.name, replayed=True)

    def _replay(self, history: KeyHistory, copy: WalCopy) -> int:
        """Replay the WAL. Return the revision at the point where the member's keys were read."""
        start = history.base.consistent_index
        count = self._counter(_("replaying the WAL"))
        reached = history.last

        def applied(index: int) -> None:
            nonlocal reached
            count((index - start) / (copy.end - start))
            if index <= copy.keys.commit:
                reached = history.last

        # A running member's later writes could not be checked. A stopped one's are needed: only its WAL has them.
        until = copy.keys.revision if copy.node.healthy else None
        replay(history, copy.wal, copy.end, applied, until=until, version=version_numbers(copy.keys.version, 2))
        return reached

    def _values_match(self, history: KeyHistory, copy: WalCopy) -> bool:
        """Compare the values too, if they are on this machine or if etcd may have denied a write.

        A denied creation and then a permitted one leave the right revision with the wrong value.
        """
        had_auth = history.base.auth_enabled or history.users_changed is not None
        if copy.keys.database is None and not had_auth:
            return True
        with scratch() as directory:
            database = copy.keys.database or self._take_snapshot(copy.node, directory)
            with database.open("rb") as file:
                return history.has_rows_of(snapshot.reader(file))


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
