"""The writes that a database's key bucket holds."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass

from fleetrecover.errors import FormatError
from fleetrecover.etcd import protobuf
from fleetrecover.etcd._pages import (
    ReadPages,
    count_key_rows,
    drive,
    rows_plan,
)
from fleetrecover.etcd.bbolt import key_revisions


def count_existing_keys(read: ReadPages, source: str) -> int | None:
    """Count the keys that exist at the latest revision. The bucket also has their older versions, and deleted keys.

    A damaged record gives None, since only etcd can tell whether it still loads. A damaged page raises FormatError.
    """
    existing: set[int] = set()
    try:
        for key, revision in key_revisions(read, source):
            if revision is None:
                existing.discard(hash(key))
            else:
                existing.add(hash(key))
    except FormatError:
        count_key_rows(read, source)  # reads the pages, but not their records
        return None
    return len(existing)


@dataclass(frozen=True)
class Write:
    """One stored version of a key. `value` is None for its deletion."""

    key: bytes
    revision: int
    value: bytes | None


def latest_writes(read: ReadPages, source: str) -> Iterator[list[Write]]:
    """Yield all stored writes, the latest first, a few pages at a time. Raises FormatError."""
    last = b"\xff"
    while rows := drive(rows_plan(source, b"", last), read):
        yield [write_of(position, row, source) for position, row in reversed(rows)]
        earliest = int.from_bytes(rows[0][0][:17], "big")
        last = (earliest - 1).to_bytes(17, "big")


def write_of(position: bytes, row: bytes, source: str) -> Write:
    """Parse a row of the bucket `key`, which is mvccpb.KeyValue {1 key, 5 value, …}."""
    found = {field.number: field for field in protobuf.fields(row, source=source)}
    value = None if len(position) == 18 else protobuf.content(found, 5)
    return Write(protobuf.content(found, 1), int.from_bytes(position[:8], "big"), value)
