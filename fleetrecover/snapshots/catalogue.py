"""Group snapshot files into one row for each distinct content, with its locations and what restoring it would lose."""

import difflib
import re
from collections.abc import Callable, Iterable, Sequence
from dataclasses import KW_ONLY, dataclass
from datetime import UTC, datetime, timedelta, timezone
from enum import Enum, StrEnum, auto
from functools import lru_cache

from fleetrecover.checks.snapshots import NO_SNAPSHOT, SNAPSHOTS_UNREADABLE
from fleetrecover.cluster.bumps import count_revisions_since
from fleetrecover.diagnosis.finding import Finding, FindingType, Severity
from fleetrecover.diagnosis.result import SNAPSHOT_INSTEAD
from fleetrecover.diagnosis.suggestions import Rerun, render_advice
from fleetrecover.errors import InputError, Refused
from fleetrecover.etcd.membership import Member
from fleetrecover.language import N_, _, format_text, join_text
from fleetrecover.shell.schedule import PREFIX
from fleetrecover.shell.snapshots import CLOCK_SKEW, MAX_FILES
from fleetrecover.snapshots.archive import ArchiveKind, strip_archive_suffix

LOCAL = "(here)"
S3 = "s3://"
NOT_SNAPSHOTS = ("pki.bundle.tar.gz",)
"""Other files that RKE keeps in the snapshot directory."""
K3S_PREFIX = "etcd-snapshot-"
"""The start of the names of the snapshots that k3s and RKE2 take on their schedule."""

_TIME = re.compile(
    r"(?<!\d)(?P<year>\d{4})-?(?P<month>\d\d)-?(?P<day>\d\d)[T_ -]"
    r"(?P<hour>\d\d)[:_.-]?(?P<minute>\d\d)[:_.-]?(?P<second>\d\d)(?:\.\d{1,9}(?=Z|[+-]\d\d))?"
    r"(?P<zone>Z|[+-]\d\d[:_.-]?\d\d)?"
)
_SHORT_TIME = re.compile(
    r"(?<!\d)(?P<year>20\d\d)(?P<dash>-?)(?P<month>\d\d)(?P=dash)(?P<day>\d\d)"
    r"(?:[T_ -]?(?P<hour>[01]\d|2[0-3])[:_.-]?(?P<minute>[0-5]\d)(?P<second>[0-5]\d)?(?![:_.]\d)(?P<zone>Z|\+\d\d:?\d\d)?)?"
    r"(?!\d)"
)
"""What `_TIME` leaves: a date, perhaps with hours and minutes, or 14 digits. The year comes first, so the order is certain."""
_UNIX = re.compile(r"-(1\d{9})(\.zip)?$")
"""The Unix time at the end of a K3s or RKE2 snapshot's name."""
_RANCHER_WORD = re.compile(r"^(c-[a-z0-9]+-[rm])[ls]?-[a-z0-9]+")
"""Rancher's names begin with the cluster's ID, `r` for recurring or `m` for manual, the storage, and a random word."""
_RFC_3339 = r"\d{4}-\d\d-\d\dT\d\d[:_.-]\d\d[:_.-]\d\d(?:\.\d+)?(?:Z|[+-]\d\d[:_.-]?\d\d)"
_EXACT_NAME = re.compile(
    rf"{_RFC_3339}_etcd"  # RKE's timer
    rf"|(?:rke_etcd_snapshot_|{PREFIX}|c-[a-z0-9]+-[rm][ls]?-[a-z0-9]+_){_RFC_3339}"  # RKE, our schedule, Rancher
    r"|[^-]+-.+-1\d{9}"  # k3s and RKE2: a prefix, the node, and the Unix time
)
"""The names whose time is known to be the snapshot's. In any other name, a date may be a cluster's or a local one."""
_LATEST = "latest"
_DAY = timedelta(days=1)
_FURTHEST_WEST = timedelta(hours=12)
"""How far a local time can be behind UTC."""
_SAVING = timedelta(minutes=10)
"""How long a job may take from naming a snapshot to the last write of its file."""
AHEAD = timedelta(seconds=CLOCK_SKEW)
"""The clock skew that is tolerated between the nodes and the workstation."""
_END_OF_TIME = datetime.max.replace(tzinfo=UTC) - AHEAD


class AgeOrder(Enum):
    """The two witnesses of a snapshot's age. Neither is proof: a name's date may be fixed, and a file may be a copy."""

    BY_NAME = auto()
    BY_FILE = auto()


class SnapshotState(StrEnum):
    """Whether a snapshot file can be restored."""

    WHOLE = "whole"
    UNCHECKED = _("no checksum")  # a copy of a database, which may lag behind its WAL
    DAMAGED = "damaged"
    UNREADABLE = "unreadable"
    NOT_READ = _("not checked")  # an object in a bucket that was not downloaded


@dataclass(frozen=True)
class SnapshotCopy:
    """One file. `node` is None for the local directory, `mtime` is in seconds since the epoch, and `size` in bytes.

    `identity` is the SHA-256 of the database without its checksum, or "" if it could not be read. `foreign` means that
    its `members` are another cluster's.
    """

    node: str | None
    path: str
    name: str
    size: int
    mtime: float
    state: SnapshotState
    kind: ArchiveKind | None = None
    identity: str = ""
    db_size: int = 0
    revision: int | None = None
    compact_revision: int | None = None
    keys: int | None = None
    cluster_version: str = ""
    auth: bool = False
    reason: str = ""
    notes: tuple[str, ...] = ()
    members: tuple[Member, ...] = ()
    foreign: bool = False
    index: int = 0  # the last entry that it has applied
    _: KW_ONLY
    is_snapshot: bool = True  # False if it was opened, and shows no sign of a database
    is_kept: bool = False  # it is a link or copy that a run has made, see kept.py

    @property
    def location(self) -> str:
        """The node's name, the bucket's URL, or LOCAL."""
        return self.node or (S3 + self.path.split("/")[2] if self.is_in_bucket else LOCAL)

    @property
    def is_in_bucket(self) -> bool:
        """Whether it is an object in S3. Its `path` is then its URL."""
        return self.path.startswith(S3)

    @property
    def time(self) -> datetime:
        """The time that its name gives, else the file's modification time."""
        return date_by_name(self.name, self.mtime) or datetime.fromtimestamp(self.mtime, UTC)

    def time_in(self, order: AgeOrder) -> datetime:
        """Return its time by one witness. Both give the time in an exact name, and the file's for a name without a date."""
        if order is AgeOrder.BY_NAME or _has_exact_time(self.name):
            return self.time
        return datetime.fromtimestamp(self.mtime, UTC)


@dataclass(frozen=True)
class RestoreLoss:
    """What a restore would lose compared with the best survivor. A value is None if either side is unknown."""

    revisions: int | None
    minutes: float | None


@dataclass(frozen=True)
class SnapshotRow:
    """One distinct content, and all its copies."""

    files: tuple[SnapshotCopy, ...]
    newest: bool = False
    loss: RestoreLoss | None = None

    @property
    def first_copy(self) -> SnapshotCopy:
        """The copy that represents the row."""
        return self.files[0]

    @property
    def names(self) -> tuple[str, ...]:
        """The distinct names of its copies."""
        return tuple(dict.fromkeys(file.name for file in self.files))

    @property
    def places(self) -> tuple[str, ...]:
        """The distinct nodes that have a copy."""
        return tuple(dict.fromkeys(file.location for file in self.files))

    @property
    def time(self) -> datetime:
        """The earliest time of any copy, since a copy is newer than its original."""
        return self.time_in(AgeOrder.BY_NAME)

    def time_in(self, order: AgeOrder) -> datetime:
        """Return the earliest time of any copy by one witness."""
        return min(file.time_in(order) for file in self.files)

    @property
    def state(self) -> SnapshotState:
        """Whether it can be restored."""
        return self.first_copy.state

    @property
    def is_from_other_cluster(self) -> bool:
        """Whether it is another cluster's. Such a snapshot is listed, but never counted, advised or pruned."""
        return self.first_copy.foreign


@dataclass(frozen=True)
class LatestData:
    """The revision and last write time of the best survivor or the available cluster; None where unknown.

    `raised` is the amount by which a restore has bumped its revision. A stopped member's WAL has the entries after
    the first index of `unapplied`, up to the second, which its database lacks.
    """

    node: str
    revision: int | None
    written: datetime | None
    raised: int = 0
    _: KW_ONLY
    unapplied: tuple[int, int] = (0, 0)
    index: int = 0  # the log index at `revision`


@dataclass(frozen=True)
class Catalogue:
    """All rows, newest first by name. `problems` are the nodes that could not be listed, each with the reason."""

    rows: tuple[SnapshotRow, ...]
    best: LatestData | None
    problems: tuple[tuple[str, str], ...] = ()
    _: KW_ONLY
    cut: tuple[str, ...] = ()  # the nodes of which only the newest files are listed

    @property
    def newest_intact(self) -> SnapshotRow | None:
        """The newest row whose checksum is OK."""
        return next((row for row in self.rows if row.newest), None)


@dataclass(frozen=True)
class _NamedTime:
    """The period that a name gives: a day, a minute, or with a `span` of 0 a moment."""

    start: datetime
    span: timedelta = timedelta()
    has_zone: bool = True  # otherwise it may be a local time, and `start` takes it for UTC


@lru_cache(maxsize=4 * MAX_FILES)  # every comparison of two snapshots asks for it
def _read_name(name: str) -> _NamedTime | None:
    if seconds := _UNIX.search(name):  # first, because the node's name before it may end in a date
        return _NamedTime(datetime.fromtimestamp(int(seconds[1]), UTC))
    match = _TIME.search(name) or _SHORT_TIME.search(name)
    if match is None:
        return None
    day = "-".join(match.group("year", "month", "day"))
    clock = ":".join(part or "00" for part in match.group("hour", "minute", "second"))
    zone = match["zone"] or "Z"
    digits = re.sub(r"\D", "", zone) or "0000"
    offset = timedelta(hours=int(digits[:2]), minutes=int(digits[2:]))
    try:
        moment = datetime.fromisoformat(f"{day}T{clock}")
        start = moment.replace(tzinfo=timezone(-offset if zone[0] == "-" else offset)).astimezone(UTC)
    except ValueError, OverflowError:
        return None
    span = timedelta()
    if not match["second"]:
        span = timedelta(minutes=1) if match["minute"] else _DAY
    return _NamedTime(start, span, has_zone=bool(match["zone"]))


def parse_time_in_name(name: str) -> datetime | None:
    """The time in a snapshot's name, in UTC; None if there is none. Colons may have become `_`, `.` or `-`.

    >>> parse_time_in_name("rke_etcd_snapshot_2019-04-05T10:11:12+02:00").isoformat()
    '2019-04-05T08:11:12+00:00'
    >>> parse_time_in_name("etcd-20190405.db").isoformat()
    '2019-04-05T00:00:00+00:00'
    """
    named = _read_name(name)
    return named.start if named else None


def has_time_of_day(name: str) -> bool:
    """Return whether a name has hours and minutes. Any other may be used again, and its date need not be the snapshot's."""
    named = _read_name(name)
    return named is not None and named.span < _DAY


def date_by_name(name: str, mtime: float) -> datetime | None:
    """Return when a snapshot was taken, if its name has a time. `mtime` is its file's Unix time, or 0 if unknown.

    The file's time counts if it is within the day or minute that the name gives. A time without a zone may be local. East of
    UTC it would be in the future, so the file's time limits it.

    >>> date_by_name("nightly-19700102-080000", 86400).isoformat()
    '1970-01-02T00:00:00+00:00'
    """
    named = _read_name(name)
    if named is None or not mtime:
        return parse_time_in_name(name)
    written, end = datetime.fromtimestamp(mtime, UTC), named.start + named.span
    if written < end and (written >= named.start or not named.has_zone):
        return written
    # West of UTC that day lasts longer. The result stays before the next day, because the file may also be a later copy.
    if named.span == _DAY and written < end + _FURTHEST_WEST:
        return end - timedelta(seconds=1)
    return named.start


def date_in_host_zone(file: SnapshotCopy, utc_offset: float) -> datetime:
    """Return when a node's snapshot was taken. West of UTC, a local time in its name looks older than it is.

    The host's zone does not show that the name is local, because a job may use UTC. The file's time must confirm it,
    which it can do only for a time of day.
    """
    named = _read_name(file.name)
    if named is None or named.has_zone or named.span == _DAY or utc_offset >= 0:
        return file.time
    delay = datetime.fromtimestamp(file.mtime + utc_offset, UTC) - named.start
    if -AHEAD <= delay <= named.span + _SAVING:
        return named.start - timedelta(seconds=utc_offset)
    return file.time


def _has_time_without_zone(name: str) -> bool:
    """Return whether the time in a name may be a local one."""
    named = _read_name(name)
    return named is not None and not named.has_zone


@lru_cache(maxsize=4 * MAX_FILES)
def _has_exact_time(name: str) -> bool:
    return _EXACT_NAME.fullmatch(strip_archive_suffix(name)) is not None


def series_of_name(name: str) -> str:
    """Return what the names of one job's snapshots have in common.

    >>> series_of_name("c-f8r2m-rl-x7k2p_2026-01-01T00:00:00Z.zip"), series_of_name("etcd-20260101-120000.db.sha256")
    ('c-f8r2m-r_*', 'etcd-*.db.sha256')
    >>> series_of_name("etcd-snapshot-cp1-1800003600"), series_of_name("backup-7.db")
    ('etcd-snapshot-cp1-*', 'backup-*.db')
    """
    bare = _RANCHER_WORD.sub(r"\1", strip_archive_suffix(name))
    if _UNIX.search(bare):
        return _UNIX.sub("-*", bare)
    return _TIME.sub("*", bare) if _TIME.search(bare) else re.sub(r"\d+", "*", bare)


def is_series_of_one_cluster(name: str) -> bool:
    """Return whether a name has Rancher's ID of its cluster, or the name of a k3s or RKE2 node."""
    return bool(_RANCHER_WORD.match(name) or (name.startswith(K3S_PREFIX) and _UNIX.search(name)))


def latest_possible_time(file: SnapshotCopy) -> datetime:
    """Return the latest moment at which a snapshot can have been taken. A time without a zone may be west of UTC."""
    named = _read_name(file.name)
    if named is None or named.has_zone:
        return file.time
    written, leeway = datetime.fromtimestamp(file.mtime, UTC), named.span + _FURTHEST_WEST
    return written if written - named.start <= leeway else named.start + leeway


def _is_newer_despite_name(row: SnapshotRow, other: SnapshotRow) -> bool:
    """Return whether `row` only looks older than `other`, because its name has a local time west of UTC."""
    file = row.first_copy
    if not _has_time_without_zone(file.name) or row.time > other.time:
        return False
    at_the_latest = min(latest_possible_time(file), row.time + _FURTHEST_WEST)
    # A copy of an old snapshot has a late file too, so the revision decides.
    return at_the_latest >= other.time and (file.revision or 0) > (other.first_copy.revision or 0)


def _find_newest_intact(rows: Sequence[SnapshotRow]) -> SnapshotRow | None:
    """Return this cluster's newest intact snapshot. The rows are sorted by time, latest first."""
    intact = [row for row in rows if row.state is SnapshotState.WHOLE and not row.is_from_other_cluster]
    if not intact:
        return None
    newer = [row for row in intact if _is_newer_despite_name(row, intact[0])]
    return max(newer, key=lambda row: row.first_copy.revision or 0, default=intact[0])


def describe_cut_listing(nodes: Sequence[str]) -> str:
    """Return the note for the nodes in `Catalogue.cut`."""
    return _(
        "{hosts}: only the newest {count:,} files of the snapshot directory are listed",
        hosts=", ".join(nodes),
        count=MAX_FILES,
    )


def age_sort_key(
    now: datetime, order: AgeOrder = AgeOrder.BY_NAME
) -> Callable[[SnapshotRow], tuple[bool, datetime, datetime, str]]:
    """Return the sort key for oldest first, and then by name. A time in the future is a wrong clock's, and sorts as oldest."""
    return lambda row: (row.time_in(order) <= now + AHEAD, row.time_in(order), row.time, row.first_copy.name)


def make_catalogue(
    files: Iterable[SnapshotCopy],
    best: LatestData | None = None,
    problems: Sequence[tuple[str, str]] = (),
    now: datetime | None = None,
) -> Catalogue:
    """Group files by content, sort by time and work out each row's loss. Without `now`, future times are accepted."""
    groups: dict[object, list[SnapshotCopy]] = {}
    for number, file in enumerate(files):
        key = (file.identity, file.state) if file.identity else number
        groups.setdefault(key, []).append(file)
    age = age_sort_key(now or _END_OF_TIME)
    rows = sorted((SnapshotRow(tuple(group)) for group in groups.values()), key=age, reverse=True)
    newest = _find_newest_intact(rows)
    done = tuple(SnapshotRow(row.files, row is newest, estimate_restore_loss(row, best)) for row in rows)
    return Catalogue(done, best, tuple(problems))


def estimate_restore_loss(row: SnapshotRow, best: LatestData | None) -> RestoreLoss | None:
    """Return what restoring a row would lose compared with the best survivor. It is negative if the snapshot is ahead."""
    if best is None or row.is_from_other_cluster or row.state not in (SnapshotState.WHOLE, SnapshotState.UNCHECKED):
        return None
    revision = row.first_copy.revision
    revisions = None if revision is None or best.revision is None else best.revision - revision
    if revision is not None and revisions is not None and revision < best.raised <= revisions:
        revisions -= best.raised  # the snapshot predates the restore that bumped the revision
    minutes = None if best.written is None else round((best.written - row.time).total_seconds() / 60, 1)
    if revision is None or revisions is None:
        return RestoreLoss(None, minutes)
    return RestoreLoss(
        count_revisions_since(revision, revision + revisions, best.index - row.first_copy.index), minutes
    )


def select_snapshot(catalogue: Catalogue, wanted: str) -> SnapshotRow:
    """Return the row for a name. Raises InputError for none or several, and Refused if it is damaged.

    RKE takes a snapshot on every node, with one name and different contents. The name alone selects the one with the
    most data, which `SnapshotRow.first_copy` shows. `NAME@NODE` selects that node's. `latest` is the newest snapshot of this
    cluster, unless one has that name.
    """
    name, at, node = wanted.rpartition("@")
    if not at or node not in {place for row in catalogue.rows for place in row.places}:
        name, node = wanted, ""
    matching = [
        row
        for row in catalogue.rows
        if any(
            name in (file.name, strip_archive_suffix(file.name)) and (not node or file.location == node)
            for file in row.files
        )
        or (len(name) >= 8 and row.first_copy.identity.startswith(name))
    ]
    if not matching and wanted == _LATEST:
        candidates = (SnapshotState.WHOLE, SnapshotState.NOT_READ)
        newest = next(
            (row for row in catalogue.rows if row.state in candidates and not row.is_from_other_cluster), None
        )
        if newest is not None and newest.state is SnapshotState.WHOLE:
            newest = _find_newest_intact(catalogue.rows)
        matching = [row for row in catalogue.rows if newest is not None and row.names[0] == newest.names[0]]
    if not matching:
        raise InputError(
            _("there is no snapshot called {name}", name=wanted), hint=_suggest_similar_names(catalogue, name)
        )
    usable = (SnapshotState.WHOLE, SnapshotState.NOT_READ, SnapshotState.UNCHECKED)  # the last two are checked later
    whole = next((rows for state in usable if (rows := [row for row in matching if row.state is state])), None)
    if not whole:
        row = matching[0]
        raise Refused(
            _(
                "{name} is {state}: {reason}; nothing was changed",
                name=wanted,
                state=row.state.value,
                reason=row.first_copy.reason or row.first_copy.location,
            ),
            hint=_("`fleetrecover snapshot list` shows which snapshots are intact"),
        )
    return max(whole, key=lambda row: (not row.is_from_other_cluster, row.first_copy.revision or 0, row.time))


def _suggest_similar_names(catalogue: Catalogue, name: str) -> str:
    if catalogue.cut:
        return _("{cut}. Give an older file as NODE:PATH", cut=describe_cut_listing(catalogue.cut))
    known = list(dict.fromkeys(known for row in catalogue.rows for known in row.names))
    near = difflib.get_close_matches(name, [*known, *(strip_archive_suffix(each) for each in known)], n=3)
    if near:
        return _("did you mean {suggestion}?", suggestion=join_text(_(" or "), dict.fromkeys(near)))
    return _("`fleetrecover snapshot list` shows the available snapshots")


def _describe_snapshot_row(row: SnapshotRow) -> str:
    return _(
        "{names} on {places}, revision {revision}, taken {time:%Y-%m-%d %H:%M:%S} UTC",
        names=row.names[0],
        places=", ".join(row.places),
        revision=row.first_copy.revision,
        time=row.time,
    )


NOTHING_TO_RESTORE = NO_SNAPSHOT.with_wording(
    N_("no WAL is readable, and there is no intact snapshot either"), "", severity=Severity.ERROR
)

_ONLY_FOREIGN = NOTHING_TO_RESTORE.with_wording(
    N_("no WAL is readable, and no intact snapshot has a member with this cluster's ids or addresses"),
    N_("`fleetrecover snapshot list` shows the snapshots of other members"),
)

RESTORE_INSTEAD = FindingType(
    SNAPSHOT_INSTEAD, Severity.WARNING, N_("no WAL is readable; the best intact snapshot is {snapshot}"), "{restore}"
)

RESTORE_LATEST = RESTORE_INSTEAD.with_wording(
    N_(
        "no WAL is readable. The latest intact snapshot is {latest}. The one with the highest revision is {snapshot}, "
        "so older data may have been restored after it"
    ),
    N_("to restore the latest, run `{restore}`"),
)

_RESTORE_EITHER = RESTORE_INSTEAD.with_wording(
    N_(
        "no WAL is readable. The latest intact snapshots have the same date in their names, so their order is unknown. "
        "The last by name is {latest}. The one with the highest revision is {snapshot}"
    ),
    N_(
        "if the cluster was not rebuilt or restored after {name} was taken, that snapshot is the later one, so use its "
        "name in the command. To restore the last by name, run `{restore}`"
    ),
)

_RESTORE_COPY = RESTORE_INSTEAD.with_wording(
    N_("no WAL is readable; the latest backup is a copy of a database without a checksum: {snapshot}"),
    N_("to check every page and restore it, run `{restore}`"),
)

SNAPSHOT_AHEAD = FindingType(
    "snapshot-ahead",
    Severity.WARNING,
    N_("a snapshot is {lead} revisions ahead of the best survivor {host} (revision {revision}): {snapshot}"),
    N_("{restore}, if that history is the right one"),
)

_DATABASE_IS_NEWER = RESTORE_INSTEAD.with_wording(
    N_(
        "no WAL is readable, but the database of {host} (revision {revision}) is newer than the best snapshot: {snapshot}"
    ),
    "",
)


_MAY_BE_AHEAD = SNAPSHOTS_UNREADABLE.with_wording(
    N_("it is unknown whether a snapshot has newer data than the survivor: {problem}"), ""
)


_RESTORE_BEST_SEEN = RESTORE_INSTEAD.with_wording(
    N_(
        "no WAL is readable, and a newer snapshot may have been missed ({problem}). The latest intact one seen is {snapshot}"
    ),
    N_("to restore it all the same, run `{restore}`"),
)


def describe_listing_problems(problems: Sequence[tuple[str, str]]) -> str:
    """Return the `Catalogue.problems` as one text that names each place."""
    return join_text(
        "; ", (why if why.startswith(place) else format_text("{}: {}", place, why) for place, why in problems)
    )


def snapshot_finding(catalogue: Catalogue, *, log_readable: bool) -> Finding | None:
    """Return a finding if no WAL is readable, or if a snapshot is or may be ahead of the best survivor.

    The finding gives the numbers and the command that restores it.
    """
    finding = _judge_listed_snapshots(catalogue, log_readable=log_readable)
    if not catalogue.problems:
        return finding
    problem, newest = describe_listing_problems(catalogue.problems), catalogue.newest_intact
    if log_readable:
        return finding or _MAY_BE_AHEAD.build_finding(None, problem=problem)
    if finding is not None and finding.code == NO_SNAPSHOT.code:
        return SNAPSHOTS_UNREADABLE.build_finding(None, problem=problem, advice="")
    if newest is None or _newer_database_finding(newest, catalogue.best) is not None:
        return finding
    # A restore refuses a bare name while a host is not listed.
    file = newest.first_copy
    command = Rerun(("snapshot", "restore", f"{file.name}@{file.node}" if file.node else file.path))
    return _RESTORE_BEST_SEEN.build_finding(
        None, problem=problem, snapshot=_describe_snapshot_row(newest), restore=command
    )


def _is_order_unknown(row: SnapshotRow, other: SnapshotRow) -> bool:
    """Return whether two different names have the same date, and their files were not written in order on that date."""
    name, other_name = row.names[0], other.names[0]
    named = parse_time_in_name(name)
    has_same_date = named is not None and named == parse_time_in_name(other_name)
    return has_same_date and name != other_name and row.time == other.time


def _judge_listed_snapshots(catalogue: Catalogue, *, log_readable: bool) -> Finding | None:
    own = [row for row in catalogue.rows if not row.is_from_other_cluster]
    whole = [row for row in own if row.state is SnapshotState.WHOLE and row.first_copy.revision is not None]
    if not whole:
        copy = next((row for row in own if row.state is SnapshotState.UNCHECKED), None)
        if copy is not None and not log_readable:
            if (newer := _newer_database_finding(copy, catalogue.best)) is not None:
                return newer
            return _RESTORE_COPY.build_finding(
                None, snapshot=_describe_snapshot_row(copy), restore=Rerun(("snapshot", "restore", copy.names[0]))
            )
        nothing = NOTHING_TO_RESTORE if len(own) == len(catalogue.rows) else _ONLY_FOREIGN
        return None if log_readable else nothing.build_finding(None)
    row = max(whole, key=lambda each: (each.first_copy.revision or 0, each.time))
    restore = render_advice("to restore it, run `{restore}`", restore=Rerun(("snapshot", "restore", row.names[0])))
    if not log_readable:
        if (newer := _newer_database_finding(row, catalogue.best)) is not None:
            return newer
        latest = whole[0]  # the rows are sorted newest first
        if latest.first_copy.revision == row.first_copy.revision:
            return RESTORE_INSTEAD.build_finding(None, snapshot=_describe_snapshot_row(row), restore=restore)
        wording = _RESTORE_EITHER if _is_order_unknown(row, latest) else RESTORE_LATEST
        return wording.build_finding(
            None,
            latest=_describe_snapshot_row(latest),
            snapshot=_describe_snapshot_row(row),
            name=row.names[0],
            restore=Rerun(("snapshot", "restore", latest.names[0])),
        )
    lost, best = row.loss.revisions if row.loss else None, catalogue.best
    if best is not None and best.unapplied[0] < row.first_copy.index <= best.unapplied[1]:
        return None  # etcd replays that disk's WAL to the snapshot and beyond
    # Across a bump, `lost` is a guess, and the data that the snapshot has was given up on purpose.
    if lost is not None and best is not None and lost < 0 < (row.first_copy.revision or 0) - (best.revision or 0):
        return SNAPSHOT_AHEAD.build_finding(
            None,
            lead=-lost,
            host=best.node,
            revision=best.revision,
            snapshot=_describe_snapshot_row(row),
            restore=restore,
        )
    return None


def _newer_database_finding(row: SnapshotRow, best: LatestData | None) -> Finding | None:
    """Return a finding without a restore command if a readable database is newer. The diagnosis says how to restore that."""
    if best is None or (best.revision or 0) <= (row.first_copy.revision or 0):
        return None
    return _DATABASE_IS_NEWER.build_finding(
        None, host=best.node, revision=best.revision, snapshot=_describe_snapshot_row(row)
    )
