"""A snapshot's file, and the row of all files with the same content."""

from dataclasses import KW_ONLY, dataclass, field
from datetime import UTC, datetime, timedelta
from enum import StrEnum

from fleetrecover.etcd.membership import Member
from fleetrecover.etcd.recent_writes import RecentWrites
from fleetrecover.language import _
from fleetrecover.shell.snapshots import CLOCK_SKEW
from fleetrecover.snapshots.archive import ArchiveKind
from fleetrecover.snapshots.names import parse_exact_time, strip_kept_prefix

LOCAL = "(here)"
S3 = "s3://"
AHEAD = timedelta(seconds=CLOCK_SKEW)
"""The clock skew that is tolerated between the nodes and the workstation."""


class SnapshotState(StrEnum):
    """Whether a snapshot file can be restored."""

    WHOLE = "whole"
    UNCHECKED = _("no checksum")  # a copy of a database, which may lag behind its WAL
    DAMAGED = "damaged"
    UNREADABLE = "unreadable"
    NOT_READ = _("not checked")  # a file that was not verified, or an object that was not downloaded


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
    is_kept: bool = False  # a run has linked, moved or copied it, see kept.py
    recent: RecentWrites = field(default_factory=RecentWrites)

    @property
    def location(self) -> str:
        """The node's name, the bucket's URL, or LOCAL."""
        return self.node or (S3 + self.path.split("/")[2] if self.is_in_bucket else LOCAL)

    @property
    def is_in_bucket(self) -> bool:
        """Whether it is an object in S3. Its `path` is then its URL."""
        return self.path.startswith(S3)

    @property
    def is_peeked(self) -> bool:
        """Whether its revision and members were read, but it was not verified."""
        return self.state is SnapshotState.NOT_READ and self.revision is not None

    @property
    def original_name(self) -> str:
        """The name that its maker gave it."""
        return strip_kept_prefix(self.name) if self.is_kept else self.name

    @property
    def argument(self) -> str:
        """What selects this file in `snapshot restore`."""
        return f"{self.name}@{self.node}" if self.node else self.path

    @property
    def listed_time(self) -> datetime:
        """The time in an exact name, else the file's. It needs no reading, and no content is newer than it."""
        named = parse_exact_time(self.original_name)
        written = datetime.fromtimestamp(self.mtime, UTC)
        if named is not None and self.is_in_bucket:  # the server's clock limits what a wrong one has put into the name
            return min(named, written)
        return named or written

    @property
    def taken(self) -> datetime | None:
        """The snapshot's time: that of its last Leases, else that in an exact name. None if it has neither."""
        if self.recent.renewed is not None:
            return datetime.fromtimestamp(self.recent.renewed, UTC)
        return self.listed_time if parse_exact_time(self.original_name) else None

    @property
    def time(self) -> datetime:
        """The time from which its age counts. A snapshot without a time has the age of its file."""
        return self.taken or self.listed_time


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
    is_from_future: bool = False  # so its time is a wrong clock's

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
    def revision(self) -> int:
        """Its revision, or 0 if it is unknown."""
        return self.first_copy.revision or 0

    @property
    def taken(self) -> datetime | None:
        """The snapshot's time, if any copy shows it."""
        return min(filter(None, (file.taken for file in self.files)), default=None)

    @property
    def written(self) -> datetime:
        """The time of its earliest file, since a copy is newer than its original."""
        return datetime.fromtimestamp(min(file.mtime for file in self.files), UTC)

    @property
    def time(self) -> datetime:
        """The time from which its age counts."""
        return self.taken or self.written

    @property
    def state(self) -> SnapshotState:
        """Whether it can be restored."""
        return self.first_copy.state

    @property
    def is_from_other_cluster(self) -> bool:
        """Whether it is another cluster's. Such a snapshot is listed, but never counted, advised or pruned."""
        return self.first_copy.foreign

    @property
    def is_intact(self) -> bool:
        """Whether it is this cluster's, and its checksum is OK."""
        return self.state is SnapshotState.WHOLE and not self.is_from_other_cluster
