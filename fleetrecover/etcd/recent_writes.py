"""What the last writes of a database say about its age and its history.

`snapshot-facts.pl` reads the same facts on a node, and tests/snapshots/test_inspection.py compares the two readers.
"""

import zlib
from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from fleetrecover.errors import FormatError
from fleetrecover.etcd.bbolt import DbFacts
from fleetrecover.etcd.clock import LEASES, parse_lease_renewal
from fleetrecover.etcd.pages import MAX_NODE, ReadPages, plan_key_rows_read, run_read_plan
from fleetrecover.etcd.stored_keys import parse_write_row

LEAVES = 256
"""The last leaf pages in which Leases are looked for. An earlier Lease says little about the end of the history."""
RENEWALS = 4
"""The earliest of this many last renewals counts, because a node's clock may be fast."""

Row = tuple[bytes, bytes]
"""A row of the bucket `key`: its revision as etcd stores it, and its mvccpb.KeyValue."""


@dataclass(frozen=True)
class WriteChecksum:
    """The CRC-32 of the write at a `position`, or None if there is none. That is its 17-byte revision, in hexadecimal."""

    position: str
    checksum: int | None

    @property
    def revision(self) -> int:
        return int(self.position[:16], 16)


@dataclass(frozen=True, kw_only=True)
class RecentWrites:
    """The end of a database's history."""

    renewed: float | None = None  # when Kubernetes last renewed its Leases, in Unix seconds
    last: WriteChecksum | None = None  # None if it stores no write
    compacted: int = -1  # writes up to this revision may be gone, also by a compaction that is under way
    asked: tuple[WriteChecksum, ...] = ()  # what it has at the positions of other snapshots' last writes


def build_recent_writes(
    db: DbFacts, last: WriteChecksum | None, leases: Iterable[Row], asked: Iterable[WriteChecksum]
) -> RecentWrites:
    """Return the facts, given the last rows of Leases, latest first. Raises FormatError."""
    compacted = max(db.compact_revision, db.scheduled_compact_revision)
    writes = [parse_write_row(position, row, "db") for position, row in leases]
    renewals = list(filter(None, (parse_lease_renewal(each.key, each.value or b"", each.revision) for each in writes)))
    # A compaction leaves the last renewal of every Lease, also that of a node which died long ago.
    current = [each for each in renewals if each.revision >= compacted] or renewals[:1]
    renewed = min((each.time for each in current), default=None)
    return RecentWrites(renewed=renewed, last=last, compacted=compacted, asked=tuple(asked))


def read_recent_writes(
    read: ReadPages, db: DbFacts, positions: Sequence[str] = (), *, max_bytes: int = MAX_NODE
) -> RecentWrites:
    """Read the end of a database's history, and the writes at `positions`. Raises FormatError for a damaged page.

    `max_bytes` limits the large values that the search for Leases reads.
    """
    # Over SSH each page counts, and a few usually have enough Leases.
    rows = run_read_plan(plan_key_rows_read("db", b"", b"\xff", RENEWALS), read)
    last = _checksum_of(rows[-1]) if rows else None
    if sum(map(_is_lease, rows)) < RENEWALS:
        rows = max(rows, run_read_plan(plan_key_rows_read("db", b"", b"\xff", LEAVES, max_bytes), read), key=len)
    leases = [row for row in reversed(rows) if _is_lease(row)][:RENEWALS]
    return build_recent_writes(db, last, leases, [_read_write_at(read, position) for position in positions])


def _is_lease(row: Row) -> bool:
    if LEASES not in row[1]:
        return False
    try:
        write = parse_write_row(*row, "db")
    except FormatError:  # only etcd can tell whether a damaged record still loads
        return False
    return write.key.startswith(LEASES) and write.value is not None


def _checksum_of(row: Row) -> WriteChecksum:
    position, value = row
    return WriteChecksum(position[:17].hex(), zlib.crc32(position + value))


def _read_write_at(read: ReadPages, position: str) -> WriteChecksum:
    key = bytes.fromhex(position)
    rows = run_read_plan(plan_key_rows_read("db", key, key + b"t"), read)  # a deletion's key ends with `t`
    return _checksum_of(rows[0]) if rows else WriteChecksum(position, None)
