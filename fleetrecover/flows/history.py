"""Open a cluster's history on this machine: a snapshot, with a member's committed WAL replayed on it.

The members are only read. A replay counts only if it arrives at that member's own keys, each at the same revision. Where no
snapshot pairs with the WAL, the history is what the running cluster has not compacted.
"""

import errno
import io
import sqlite3
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, closing, contextmanager
from dataclasses import KW_ONLY, dataclass, field, replace
from datetime import datetime
from functools import cached_property
from pathlib import Path
from typing import IO

from fleetrecover import limits
from fleetrecover.apply.distributions import upload_missing_binaries
from fleetrecover.apply.events import Events
from fleetrecover.cluster.runs import list_runs
from fleetrecover.diagnosis.advice import refuse_missing_permissions
from fleetrecover.errors import FormatError, InputError, Refused
from fleetrecover.etcd import snapshot
from fleetrecover.etcd.clock import (
    LEASES,
    Renewal,
    RevisionClock,
    drop_fast_clock_renewals,
    find_worst_clock_skew,
    parse_lease_renewal,
)
from fleetrecover.etcd.history import KeyHistory
from fleetrecover.etcd.pages import Ranges
from fleetrecover.facts import NodeFacts, Survey
from fleetrecover.history.deletions import Deletion, list_deletions
from fleetrecover.history.replay import Bump, replay_wal, require_wal_covers_index
from fleetrecover.history.rewind import write_database, write_snapshot_at_revision
from fleetrecover.history.terminating import list_terminating_objects
from fleetrecover.history.undelete.lost_writes import LostWrites
from fleetrecover.language import Ours, _, format_text, join_text
from fleetrecover.model import Transport
from fleetrecover.snapshots.archive import strip_archive_suffix
from fleetrecover.snapshots.bucket import BucketStore
from fleetrecover.snapshots.copies import AHEAD, SnapshotRow
from fleetrecover.snapshots.listing import hosts_by_name
from fleetrecover.snapshots.reach import list_snapshots_unopened
from fleetrecover.snapshots.save import choose_source_member, take_and_download_snapshot
from fleetrecover.snapshots.store import fetch_first_readable_copy
from fleetrecover.snapshots.transfer import Obtained, Progress, extract_and_inspect_db, sha256_of
from fleetrecover.snapshots.wal_copy import WalCopier, WalCopy
from fleetrecover.survey.live import RunningMember
from fleetrecover.util.moments import Moment, format_time_with_zone
from fleetrecover.util.run_names import short_run_id
from fleetrecover.util.signals import scratch_directory
from fleetrecover.util.text import parse_version_numbers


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
    _: KW_ONLY
    taken: Mapping[str, datetime] = field(default_factory=dict)
    lost: LostWrites | None = None

    @cached_property
    def _lease_renewals(self) -> list[Renewal]:
        renewals = []
        for write in self.keys.iter_writes(LEASES):
            if renewal := parse_lease_renewal(write.key, self.keys.read_value(write), write.revision):
                renewals.append(renewal)
        return renewals

    @cached_property
    def clock(self) -> RevisionClock:
        """The times of the revisions; empty without Kubernetes."""
        times = ((each.revision, each.time) for each in drop_fast_clock_renewals(self._lease_renewals))
        return RevisionClock(times, time.time() + AHEAD.total_seconds())

    @cached_property
    def deletions(self) -> list[Deletion]:
        """The rows of `history`, newest first."""
        return list_deletions(self.keys, self.clock)

    @property
    def clock_warning(self) -> str:
        """A message if the nodes' clocks disagree, else empty."""
        found = find_worst_clock_skew(self._lease_renewals)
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
    def source_description(self) -> str:
        """Where the history comes from, for a person."""
        if self.lost is not None:
            return _(
                "the writes in {backup} that run {run} lacks", backup=self.snapshot, run=short_run_id(self.lost.run)
            )
        wal = _("the WAL of {member}", member=self.member)
        if self.replayed and self.snapshot:
            return _("snapshot {name} and {wal}", name=self.snapshot, wal=wal)
        if self.replayed:
            return wal
        if self.snapshot:
            return _("snapshot {name}", name=self.snapshot)
        return _("the revisions that {member} has not compacted", member=self.member)

    def format_revision_with_time(self, revision: int) -> str:
        """Return a revision with its approximate time, if that is known."""
        moment = self.clock.time_of_revision(revision)
        if moment is None:
            return _("revision {revision}", revision=revision)
        when = format_time_with_zone(datetime.fromtimestamp(moment).astimezone())
        return _("revision {revision} (about {time})", revision=revision, time=when)

    @property
    def range_description(self) -> str:
        """The moments that can be reached."""
        return _(
            "{first} to {last}",
            first=self.format_revision_with_time(self.keys.first),
            last=self.format_revision_with_time(self.keys.last),
        )

    def revision_at(self, moment: Moment, hint: str, *, versions: Sequence[int] = ()) -> int:
        """Return the revision that a moment means. Raises Refused with `hint` if it is before the history.

        The time that `history` prints for a deletion, or for one of these `versions` of an object, means that row.
        """
        revision = self.first_revision_since(moment)
        if moment.time is not None:
            revision = self._find_row_revision_at(moment.time, versions) or revision
        if self.keys.first <= revision <= self.keys.last:
            return revision
        asked = format_time_with_zone(moment.time) if moment.time else _("revision {revision}", revision=revision)
        problem = _("{moment} cannot be reached", moment=asked)
        raise self.build_out_of_range_error(problem, hint if revision < self.keys.first else None)

    def _find_row_revision_at(self, when: datetime, versions: Sequence[int]) -> int | None:
        """Return the revision of the row that is printed with this time. Raises Refused if there are several."""
        reachable = [row for row in self.deletions if row.undelete]
        single = [row.revision_before for row in reachable if not row.series]
        recurring = [row.revision_before for row in reachable if row.series]
        unfinished = [row.before for row in list_terminating_objects(self.keys) if row.before >= self.keys.first]
        for revisions in (single, versions, unfinished, recurring):
            found = sorted(
                {each for each in revisions if self.clock.whole_second_for_revision(each) == when.timestamp()}
            )
            if len(found) > 1:
                raise Refused.with_nothing_changed(
                    _("several rows of `history` have the time {time}", time=format_time_with_zone(when)),
                    hint=_("give --at one of their revisions: {revisions}", revisions=", ".join(map(str, found))),
                )
            if found:
                return found[0]
        return None

    def first_revision_since(self, moment: Moment) -> int:
        """Return the first revision that may be at or after a moment. Raises Refused for a time if there is no clock."""
        if moment.time is None:
            return moment.revision
        if not self.clock:
            raise Refused(
                _("the history has no times, because it has no readable Kubernetes Lease; nothing was changed"),
                hint=_("give a revision from {first} to {last}", first=self.keys.first, last=self.keys.last),
            )
        return self.clock.last_revision_before(moment.time.timestamp()) or 0

    def build_out_of_range_error(self, problem: str, hint: str | None) -> Refused:
        """Return the error for something that the history lacks. It says which moments can be reached."""
        parts = [
            problem,
            _("the history has {reach}, from {source}", reach=self.range_description, source=self.source_description),
        ]
        if self.failure:
            parts.append(self.failure)
        elif self.unpaired:
            parts.append(_describe_snapshot_wal_mismatch(*list(self.unpaired.items())[-1]))
        return Refused(join_text("; ", (*parts, _("nothing was changed"))), hint=hint)


def _describe_snapshot_wal_mismatch(name: str, reason: str) -> str:
    return _("{name} does not pair with the WAL: {reason}", name=name, reason=reason)


def _error_reason(error: InputError | Refused) -> str:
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

    def open_longest_history(self, at: Moment | None = None) -> OpenHistory:
        """Return the history that reaches furthest back, or just the live one if that has `at`. Raises Refused."""
        refuse_missing_permissions(self.survey.nodes, write=False)
        if at is not None and at.revision and self._is_uncompacted(at.revision):
            live = self._open_live_history()
            if live.keys.first <= at.revision:  # else a compaction came in between
                return live
        with scratch_directory() as directory:
            return self._replay_on_oldest_base(self._copy_wal(directory))

    def open_longest_or_live_history(self, at: Moment | None) -> OpenHistory:
        """Return the history that reaches furthest back, or without a readable WAL the live one if that has `at`."""
        try:
            return self.open_longest_history()
        except Refused as error:
            if at is None or not at.revision or not self._is_uncompacted(at.revision):
                raise
            self.events.note(error.ending.problem)
        return self._open_live_history()

    def open_snapshot_only(self, file: Obtained) -> OpenHistory:
        """Return the revisions that a snapshot has itself."""
        with file.path.open("rb") as opened:
            return OpenHistory(self.load_key_history(opened, file.name), strip_archive_suffix(file.name))

    def rebuild_snapshot_at_moment(self, file: Obtained, moment: Moment) -> tuple[Obtained, OpenHistory]:
        """Replace a fetched snapshot with the database of a moment in its history. Raises Refused."""
        if 0 < moment.revision <= file.content.revision:
            found = self.open_snapshot_only(file)
        else:
            found = self._extend_snapshot_with_wal(file)
        hint = _("`{history}` shows which snapshot reaches furthest back")
        revision = found.revision_at(moment, hint)
        if moment.time is not None:
            # Without the WAL, every later time would silently mean the snapshot's last revision.
            if found.unpaired and moment.time.timestamp() > (found.clock.time_of_revision(found.keys.last) or 0):
                raise found.build_out_of_range_error(
                    _("{moment} cannot be reached", moment=format_time_with_zone(moment.time)), hint
                )
            if found.clock_warning:
                self.events.note(found.clock_warning)
        # The restored database would have the snapshot's users, and so let in someone who had been locked out.
        changed = found.keys.users_changed
        if changed is not None and changed <= revision:
            raise Refused(
                _(
                    "etcd's users or roles were changed at {moment}, and that is not replayed; nothing was changed",
                    moment=found.format_revision_with_time(changed),
                ),
                hint=_("name a later snapshot or an earlier moment, or use `{undelete}`", undelete=Ours(("undelete",))),
            )
        written = self.directory / "moment"
        with written.open("w+b") as sink:
            write_snapshot_at_revision(found.keys, revision, sink)
        content = extract_and_inspect_db(written, file.name, file.path)
        return replace(file, size=content.size, sha256=sha256_of(file.path), content=content, holders=()), found

    def _copy_wal(self, directory: Path) -> WalCopy:
        return WalCopier(self.survey, self.transport, self.events, self.progress, directory).copy_best_wal()

    def _extend_snapshot_with_wal(self, file: Obtained) -> OpenHistory:
        """Return a snapshot with the WAL replayed on it, or else alone and with the reason."""
        try:
            with scratch_directory() as directory:
                copy = self._copy_wal(directory)
                return self._replay_and_verify(self.open_snapshot_only(file).keys, file.name, copy)
        except (InputError, Refused) as error:
            unpaired = {strip_archive_suffix(file.name): _error_reason(error)}
        return replace(self.open_snapshot_only(file), unpaired=unpaired)

    def _replay_on_oldest_base(self, copy: WalCopy) -> OpenHistory:
        """Replay the WAL on an empty database, or else on the oldest snapshot that fits. Fall back to the live history."""
        failure = ""
        if copy.first_index == 1 and not copy.wal.log.restore_index:
            try:
                return self._replay_and_verify(self._load_empty_history(), "", copy)
            except FormatError as error:
                if not isinstance(error, _OutOfReach):
                    failure = error.reason
        stored = list_snapshots_unopened(self.survey, self.transport)
        names = [strip_archive_suffix(row.names[0]) for row in stored]
        taken = {name: row.time for name, row in zip(names, stored, strict=True)}
        unpaired: dict[str, str] = dict.fromkeys(names, _("the WAL does not reach back to it"))
        # File times only save downloads. They can be wrong, so the newest snapshot that looks too old is tried last.
        too_old = [row for row in stored if row.first_copy.mtime < copy.created]
        for row in (*stored[len(too_old) :], *too_old[-1:]):
            name = strip_archive_suffix(row.names[0])
            try:
                found = self._fetch_snapshot_and_replay(row, copy)
            except (InputError, Refused) as error:
                unpaired[name] = _error_reason(error)
                if not isinstance(error, _OutOfReach):
                    failure = _describe_snapshot_wal_mismatch(name, unpaired[name])
                continue
            earlier = {each: unpaired[each] for each in names[: names.index(name)]}
            return replace(found, unpaired=earlier, failure=failure, taken=taken)
        return replace(self._open_live_history(), unpaired=unpaired, failure=failure, taken=taken)

    def _build_progress_reporter(self, text: str) -> Callable[[float], None]:
        """Return a function that takes the finished share of some local work, and reports it now and then."""
        due = time.monotonic() + limits.TELL_AFTER

        def report_share(share: float) -> None:
            nonlocal due
            if time.monotonic() >= due:
                due = time.monotonic() + limits.TELL_AGAIN
                self.events.note(format_text("{}: {:.0%}", text, min(share, 1)))

        return report_share

    def load_key_history(self, file: IO[bytes], name: str) -> KeyHistory:
        """Return the revisions of a database. Raises FormatError."""
        size = file.seek(0, io.SEEK_END)
        read = snapshot.file_range_reader(file)
        count = self._build_progress_reporter(_("reading the keys"))
        done = 0

        def read_and_report_progress(ranges: Ranges) -> list[bytes]:
            nonlocal done
            done += sum(length for __, length in ranges)
            count(done / size)
            return read(ranges)

        return KeyHistory(self.index, self.rows, read_and_report_progress, name)

    def _load_empty_history(self) -> KeyHistory:
        file = io.BytesIO()
        write_database(file, {b"key": (), b"meta": ()})
        return self.load_key_history(file, "")

    def _fetch_snapshot_and_replay(self, row: SnapshotRow, copy: WalCopy) -> OpenHistory:
        fleet = self.survey.fleet
        self.events.note(_("reading snapshot {name}", name=strip_archive_suffix(row.names[0])))
        bucket = BucketStore(fleet.s3, self.progress, self.transport) if fleet.s3 else None
        with scratch_directory() as directory:
            fetched = fetch_first_readable_copy(
                row, hosts_by_name(fleet.hosts), self.transport, directory, self.progress, bucket
            )
            try:
                # This is checked first, because loading the snapshot takes long.
                require_wal_covers_index(copy.wal, fetched.content.index, copy.last_committed_index)
            except FormatError as error:
                raise _OutOfReach(error.reason) from error
            history = self.open_snapshot_only(fetched).keys
        return self._replay_and_verify(history, fetched.name, copy)

    def _is_uncompacted(self, revision: int) -> bool:
        if not self.survey.healthy_nodes:
            return False
        return RunningMember(self.survey, self.transport, self.survey.healthy_nodes[0]).has_revision(revision)

    def _take_snapshot(self, node: NodeFacts, directory: Path) -> Path:
        upload_missing_binaries(self.survey, self.transport, self.events, [node])
        take_and_download_snapshot(
            self.survey.fleet, self.transport, node, f"history-{directory.name}", directory / "db", self.progress
        )
        return directory / "db"

    def _open_live_history(self) -> OpenHistory:
        node = choose_source_member(self.survey)
        self.events.note(_("reading the revisions that {node} has not compacted", node=node.name))
        with scratch_directory() as directory, self._take_snapshot(node, directory).open("rb") as file:
            return OpenHistory(self.load_key_history(file, node.name), member=node.name)

    def _replay_and_verify(self, history: KeyHistory, name: str, copy: WalCopy) -> OpenHistory:
        """Replay the WAL, and compare the result with the member's keys. Raises FormatError if they differ."""
        reached = self._replay_wal(history, copy)
        differs = _(
            "the replay does not arrive at the data of {node}. A restore, a revision bump or a write that "
            "etcd denied lies between them",
            node=copy.node.name,
        )
        if not history.base.revision <= copy.keys.revision <= reached:
            raise _OutOfReach(differs)
        if (
            reached != copy.keys.revision
            or not copy.keys.matches_history(history)
            or not self._do_values_match_member(history, copy)
        ):
            raise FormatError(differs)
        return OpenHistory(history, strip_archive_suffix(name), copy.node.name, replayed=True)

    def _replay_wal(self, history: KeyHistory, copy: WalCopy) -> int:
        """Replay the WAL. Return the revision at the point where the member's keys were read."""
        start = history.base.consistent_index
        count = self._build_progress_reporter(_("replaying the WAL"))
        reached = history.last

        def on_entry_applied(index: int) -> None:
            nonlocal reached
            count((index - start) / (copy.last_committed_index - start))
            if index <= copy.keys.commit:
                reached = history.last

        # A running member's later writes could not be checked. A stopped one's are needed: only its WAL has them.
        until = copy.keys.revision if copy.node.is_healthy else None
        replay_wal(
            history,
            copy.wal,
            copy.last_committed_index,
            on_entry_applied,
            until=until,
            version=parse_version_numbers(copy.keys.version, 2),
            bumps=_list_bumps_of_undos(self.survey),
        )
        return reached

    def _do_values_match_member(self, history: KeyHistory, copy: WalCopy) -> bool:
        """Compare the values too, if they are on this machine or if etcd may have denied a write.

        A denied creation and then a permitted one leave the right revision with the wrong value.
        """
        had_auth = history.base.auth_enabled or history.users_changed is not None
        if copy.keys.database is None and not had_auth:
            return True
        with scratch_directory() as directory:
            database = copy.keys.database or self._take_snapshot(copy.node, directory)
            with database.open("rb") as file:
                return history.matches_database(snapshot.file_range_reader(file))


def _list_bumps_of_undos(survey: Survey) -> list[Bump]:
    """Return the bumps that undos have made. They kept every write, so the history goes on across them."""
    bumps = set[Bump]()
    for run in list_runs(survey):
        if run.undoes and not run.is_undone_anywhere:
            proofs = [run_dir.reset_proof for __, run_dir in run.dirs if run_dir.reset_proof]
            bumps.update(Bump(proof.last, proof.revision, proof.bump) for proof in proofs)
    return sorted(bumps)


@contextmanager
def open_history_reader(
    survey: Survey, transport: Transport, events: Events, progress: Progress
) -> Iterator[HistoryReader]:
    """Yield a reader whose files are removed however the block ends. Raises Refused if they do not fit on this machine."""
    with scratch_directory() as directory, ExitStack() as opened:
        index = opened.enter_context(closing(sqlite3.connect(directory / "index")))
        rows = opened.enter_context((directory / "rows").open("w+b"))
        try:
            yield HistoryReader(
                survey=survey,
                transport=transport,
                events=events,
                progress=progress,
                directory=directory,
                index=index,
                rows=rows,
            )
        except (OSError, sqlite3.OperationalError) as error:
            if getattr(error, "errno", 0) != errno.ENOSPC and getattr(error, "sqlite_errorname", "") != "SQLITE_FULL":
                raise
            raise Refused(
                _("the history does not fit on this machine ({directory})", directory=directory.parent),
                hint=_("set TMPDIR to a directory with more free space"),
            ) from error
