"""A pair: a database and a WAL that were chosen separately, and how a data directory is assembled from them.

Any intact database of a cluster's history, with an unbroken WAL from its consistent index on, gives every write. etcd does the
replay. `salvage.py` finds the pair; these values describe it.
"""

from dataclasses import KW_ONLY, dataclass
from enum import StrEnum

from fleetrecover.etcd.integrity import PagePatch
from fleetrecover.language import _


class BaseKind(StrEnum):
    """Where the database of a pair comes from, in the order of preference."""

    OWN = "own"
    MEMBER = "member"
    SNAPSHOT = "snapshot"
    EMPTY = "empty"
    PREVIOUS = "previous-transaction"
    SCANNED = "scanned-root"
    DAMAGED = "damaged"


@dataclass(frozen=True)
class Base:
    """The database of a pair: the first `size` bytes of a file, which have the hash `sha256`, with `patches` applied.

    `host` is empty for a file on the workstation. `path` is set for a snapshot, which is unpacked first; a member's database is
    read wherever that member's data is at the time, from the file `path` in `snap/` if that is set.
    `doubt` says why the database may lack acknowledged writes.
    """

    kind: BaseKind
    host: str = ""
    path: str = ""
    size: int = 0
    sha256: str = ""
    patches: tuple[PagePatch, ...] = ()
    doubt: str = ""

    @property
    def label(self) -> str:
        """The database, for a person."""
        return {
            BaseKind.OWN: _("the database that a leader sent it") if self.path else _("its own database"),
            BaseKind.MEMBER: _("the database of {location}", location=self.host),
            BaseKind.SNAPSHOT: _(
                "the snapshot {host}{path}", host=self.host + ":" if self.host else "", path=self.path
            ),
            BaseKind.EMPTY: _("an empty database"),
            BaseKind.PREVIOUS: _("the previous transaction of its database"),
            BaseKind.SCANNED: _("the newest intact tree in its database"),
            BaseKind.DAMAGED: _("the readable part of its database"),
        }[self.kind]


@dataclass(frozen=True)
class DataPair:
    """A base and the files of one member's WAL.

    The last of `segments` is kept up to `end` bytes, and `appended` (hexadecimal) follows. `snap` names the `.snap` file, which
    is the member's own unless `made_snap` (hexadecimal) has its content. `doubt` says why the WAL may lack acknowledged
    entries. `revision` is one that the member is known to have reached, so the replay must reach it too.
    """

    base: Base
    segments: tuple[str, ...]
    end: int
    appended: str = ""
    snap: str = ""
    made_snap: str = ""
    doubt: str = ""
    revision: int = 0
    lossy: bool = False
    """Whether data is known to be missing. Such a pair is used only with `--accept-damage`."""
    _: KW_ONLY
    loses_v2: bool = False
    """Whether clients wrote to the v2 store, and `made_snap` takes the place of the files that held it."""

    @property
    def data_loss_risks(self) -> tuple[str, ...]:
        """Every reason why acknowledged writes may be missing."""
        return tuple(each for each in (self.base.doubt, self.doubt) if each)
