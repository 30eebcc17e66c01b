"""The versions of keys that a database stores in its bucket `key`."""

from collections.abc import Iterator
from dataclasses import dataclass, field

from fleetrecover.errors import FormatError
from fleetrecover.etcd import protobuf
from fleetrecover.etcd.bbolt import iter_key_revisions, walk_buckets
from fleetrecover.etcd.pages import ReadPages, count_key_rows, plan_key_rows_read, run_read_plan
from fleetrecover.etcd.protobuf import BYTES, VARINT

Element = tuple[int, bytes, bytes]
"""Flags, key and value of a leaf's element."""


@dataclass(frozen=True)
class KeyVersion:
    """One row of the bucket `key`. `value` is None for a deletion."""

    key: bytes
    revision: int
    value: bytes | None = field(repr=False)
    created: int = 0
    version: int = 0
    lease: int = 0


@dataclass(frozen=True)
class Write:
    """One stored version of a key. `value` is None for its deletion."""

    key: bytes
    revision: int
    value: bytes | None


def parse_key_version(row: Element) -> KeyVersion:
    """Parse mvccpb.KeyValue {1 key, 2 create revision, 3 mod revision, 4 version, 5 value, 6 lease}."""
    _, revision, value = row
    found = protobuf.parse_message(value, {1: BYTES, 2: VARINT, 4: VARINT, 5: BYTES, 6: VARINT}, source="db")
    content = protobuf.bytes_in_field(found, 5) if len(revision) == 17 else None
    main = int.from_bytes(revision[:8], "big")
    return KeyVersion(
        protobuf.bytes_in_field(found, 1), main, content, *(protobuf.number_in_field(found, each) for each in (2, 4, 6))
    )


def parse_write_row(position: bytes, row: bytes, source: str) -> Write:
    """Parse a row of the bucket `key`, which is mvccpb.KeyValue {1 key, 5 value, …}."""
    found = {field.number: field for field in protobuf.iter_fields(row, source=source)}
    value = None if len(position) == 18 else protobuf.bytes_in_field(found, 5)
    return Write(protobuf.bytes_in_field(found, 1), int.from_bytes(position[:8], "big"), value)


def iter_writes_newest_first(read: ReadPages, source: str) -> Iterator[list[Write]]:
    """Yield all stored writes, the latest first, a few pages at a time. Raises FormatError."""
    last = b"\xff"
    while rows := run_read_plan(plan_key_rows_read(source, b"", last), read):
        yield [parse_write_row(position, row, source) for position, row in reversed(rows)]
        earliest = int.from_bytes(rows[0][0][:17], "big")
        last = (earliest - 1).to_bytes(17, "big")


def count_existing_keys(read: ReadPages, source: str) -> int | None:
    """Count the keys that exist at the latest revision. The bucket also has their older versions, and deleted keys.

    A damaged record gives None, since only etcd can tell whether it still loads. A damaged page raises FormatError.
    """
    existing: set[int] = set()
    try:
        for key, revision in iter_key_revisions(read, source):
            if revision is None:
                existing.discard(hash(key))
            elif key:  # `etcdutl --bump-revision` adds a row without one
                existing.add(hash(key))
    except FormatError:
        count_key_rows(read, source)  # reads the pages, but not their records
        return None
    return len(existing)


@dataclass(frozen=True)
class ContentHash:
    """Hashes of the keys at a revision, and of the writes before it. They are comparable only within this process."""

    keys: int
    history: int


def hash_key(key: bytes, value: bytes, version: int, revision: int) -> int:
    """Return one key's part of `ContentHash.keys`, which is the sum of these."""
    return hash((key, value, version, revision))


def hash_content(read: ReadPages, revision: int, compacted: int) -> ContentHash:
    """Hash a database at `revision`, with the history above the revision `compacted`. Raises FormatError."""
    newest: dict[int, int] = {}
    history = 0
    for name, rows in walk_buckets(read):
        for position, row in rows if name == b"key" else ():
            write = parse_key_version((0, position, row))
            if write.revision > revision:
                break
            if not write.key:  # `etcdutl --bump-revision` adds such a row
                continue
            if write.value is None:
                newest.pop(hash(write.key), None)
            else:
                newest[hash(write.key)] = hash_key(write.key, write.value, write.version, write.revision)
            if write.revision > compacted:
                history += hash((position, row))
    return ContentHash(sum(newest.values()), history)
