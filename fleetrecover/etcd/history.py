"""The history: every version of every key from some revision on, without the compactions.

It begins as the bucket `key` of a database, and `replay.py` extends it with a WAL. A row of that bucket is
mvccpb.KeyValue {1 key, 2 create revision, 3 mod revision, 4 version, 5 value, 6 lease}, and a deletion has only the key. The
rows are kept in a file and indexed in SQLite, so memory does not grow with them.
"""

import hashlib
import sqlite3
from collections.abc import Iterable, Iterator, Mapping
from itertools import islice, zip_longest
from typing import IO, NamedTuple

from fleetrecover.etcd import bbolt, protobuf
from fleetrecover.etcd.bbolt import DbFacts
from fleetrecover.etcd.pages import ReadPages
from fleetrecover.etcd.protobuf import MASK64, encode_bytes_field, encode_number_field

_SCHEMA = """
    PRAGMA journal_mode = OFF; PRAGMA synchronous = OFF; PRAGMA cache_size = -16000;
    DROP TABLE IF EXISTS writes;
    CREATE TABLE writes (key BLOB, revision, sub, created, version, lease, offset, size);
    CREATE INDEX by_key ON writes (key, revision, sub);
    CREATE INDEX by_lease ON writes (lease) WHERE lease != 0;
    CREATE INDEX deletions ON writes (revision, sub) WHERE version = 0;
"""
_NEWEST = "ORDER BY revision DESC, sub DESC"
_COMPARED_ROWS = 100_000
FROM_KEY = b"\0"
"""The end of a range that has no end."""


class KeyWrite(NamedTuple):
    """One version of a key, or its deletion. `sub` counts within a revision. `offset` and `size` locate its row."""

    key: bytes
    revision: int
    sub: int
    created: int
    version: int
    lease: int
    offset: int
    size: int

    @property
    def is_deletion(self) -> bool:
        return not self.version

    @property
    def row_key(self) -> bytes:
        """Its key in the bucket `key`."""
        return encode_revision_key(self.revision, self.sub) + (b"t" if self.is_deletion else b"")


def encode_revision_key(revision: int, sub: int = 0) -> bytes:
    """Encode a revision as etcd's database does."""
    return revision.to_bytes(8, "big") + b"_" + sub.to_bytes(8, "big")


def encode_key_value_row(key: bytes, created: int, revision: int, version: int, value: bytes, lease: int) -> bytes:
    """Encode one version of a key as etcd's database does."""
    row = (
        encode_bytes_field(1, key)
        + encode_number_field(2, created)
        + encode_number_field(3, revision)
        + encode_number_field(4, version)
    )
    if value:
        row += encode_bytes_field(5, value)
    if lease:
        row += encode_number_field(6, lease & MASK64)
    return row


def prefix_range_end(prefix: bytes) -> bytes:
    r"""Return the end of the range of keys with this prefix.

    >>> prefix_range_end(b"/a/"), prefix_range_end(b"a\xff"), prefix_range_end(b"")
    (b'/a0', b'b', b'\x00')
    """
    head = prefix.rstrip(b"\xff")
    return head[:-1] + bytes([head[-1] + 1]) if head else FROM_KEY


def to_signed_int64(number: int) -> int:
    """Read an unsigned 64-bit number as int64, which is the type of etcd's revisions and lease ids."""
    return number - (1 << 64) if number >> 63 else number


class KeyHistory:
    """The keys at every revision from `first` to `last`. It overwrites `index` and `rows`. Raises FormatError.

    `base` has the facts of the database that it began with, and `buckets` all its buckets but `key`. `leases` maps each
    lease id to its TTL in seconds, and to the revisions that were current when it was granted and revoked.
    """

    def __init__(self, index: sqlite3.Connection, rows: IO[bytes], read: ReadPages, source: str) -> None:
        self._index, self._rows, self._end, self._sub = index, rows, 0, 0
        self.base: DbFacts = bbolt.read_db_facts(read, source=source, attempts=1)
        self.first = max(1, self.base.compact_revision, self.base.scheduled_compact_revision)
        self.last = max(self.base.revision, self.first)
        self.buckets: dict[bytes, dict[bytes, bytes]] = {}
        self.leases: dict[int, tuple[int, int, int | None]] = {}
        self.users_changed: int | None = None  # the revision at the first change of users, roles or authentication
        index.executescript(_SCHEMA)
        rows.truncate(0)
        for name, pairs in bbolt.walk_buckets(read, source):
            if name != b"key":
                self.buckets[name] = dict(pairs)
                continue
            for position, row in pairs:
                found = {each.number: each for each in protobuf.iter_fields(row, source=source)}
                created, version, lease = (
                    to_signed_int64(protobuf.number_in_field(found, which)) for which in (2, 4, 6)
                )
                revision, sub = (to_signed_int64(int.from_bytes(position[at : at + 8], "big")) for at in (0, 9))
                self._append_write(protobuf.bytes_in_field(found, 1), revision, sub, created, version, lease, row)
        for row in self.buckets.get(b"lease", {}).values():
            found = {each.number: each for each in protobuf.iter_fields(row, source=source)}
            self.leases[to_signed_int64(protobuf.number_in_field(found, 1))] = (
                protobuf.number_in_field(found, 2),
                0,
                None,
            )

    # --- writing: each transaction is any number of puts and deletions, then `commit` ---

    def put(self, key: bytes, value: bytes, lease: int) -> None:
        """Write a key in the next revision."""
        before, revision = self.get(key), self.last + 1
        created, version = (before.created, before.version + 1) if before else (revision, 1)
        row = encode_key_value_row(key, created, revision, version, value, lease)
        self._append_write(key, revision, self._sub, created, version, lease, row)
        self._sub += 1

    def delete(self, key: bytes) -> None:
        """Delete an existing key in the next revision."""
        self._append_write(key, self.last + 1, self._sub, created=0, version=0, lease=0, row=encode_bytes_field(1, key))
        self._sub += 1

    def commit(self) -> None:
        """End a transaction. One that wrote nothing makes no revision."""
        self.last, self._sub = self.last + bool(self._sub), 0

    def _append_write(
        self, key: bytes, revision: int, sub: int, created: int, version: int, lease: int, row: bytes
    ) -> None:
        values = (key, revision, sub, created, version, lease, self._end, len(row))
        self._index.execute("INSERT INTO writes VALUES (?, ?, ?, ?, ?, ?, ?, ?)", values)
        if self._rows.tell() != self._end:
            self._rows.seek(self._end)
        self._end += self._rows.write(row)

    # --- reading: `at` is a revision; without it, what is written so far ---

    def get(self, key: bytes, at: int | None = None) -> KeyWrite | None:
        """Return the version of a key that exists at a revision."""
        found = next(
            self._select_writes(f"key = ? AND revision <= ? {_NEWEST} LIMIT 1", key, self._revision_or_latest(at)), None
        )
        return None if found is None or found.is_deletion else found

    def keys_in_range(self, start: bytes, end: bytes, at: int | None = None) -> Iterator[KeyWrite]:
        """Yield the keys of a range that exist at a revision, in order. Without `end`, the range is one key."""
        limit = () if end == FROM_KEY else (end or start + b"\0",)
        query = f"""SELECT key, revision, sub, created, version, lease, offset, size, max(rowid) FROM writes
            WHERE revision <= ? AND key >= ? {"AND key < ?" if limit else ""} GROUP BY key ORDER BY key"""
        rows = self._index.execute(query, (self._revision_or_latest(at), start, *limit))
        return (KeyWrite(*row[:-1]) for row in rows if row[4])

    def keys_with_prefix(self, prefix: bytes, at: int | None = None) -> Iterator[KeyWrite]:
        """Yield the keys with a prefix that exist at a revision, in order."""
        return self.keys_in_range(prefix, prefix_range_end(prefix), at)

    def keys_with_lease(self, lease: int) -> list[bytes]:
        """Return the keys that have this lease now, in order."""
        rows = self._index.execute("SELECT DISTINCT key FROM writes WHERE lease != 0 AND lease = ?", (lease,))
        return sorted(key for (key,) in rows.fetchall() if (now := self.get(key)) and now.lease == lease)

    def iter_key_versions(self, key: bytes, at: int | None = None) -> Iterator[KeyWrite]:
        """Yield the writes to a key up to a revision, newest first."""
        return self._select_writes(f"key = ? AND revision <= ? {_NEWEST}", key, self._revision_or_latest(at))

    def iter_writes(self, prefix: bytes = b"", first: int = 0, last: int | None = None) -> Iterator[KeyWrite]:
        """Yield the writes to keys with a prefix between two revisions, oldest first."""
        where = "substr(key, 1, ?) = ? AND revision BETWEEN ? AND ? ORDER BY rowid"
        return self._select_writes(where, len(prefix), prefix, first, self._revision_or_latest(last))

    def keys_ever_written(self, prefix: bytes) -> Iterator[bytes]:
        """Yield each key under a non-empty prefix that was written at any revision, in order."""
        rows = self._index.execute(
            "SELECT DISTINCT key FROM writes WHERE key >= ? AND key < ?", (prefix, prefix_range_end(prefix))
        )
        return (key for (key,) in rows)

    def next_deletion(self, write: KeyWrite) -> KeyWrite | None:
        """Return the first deletion of a key after this version of it."""
        where = "key = ? AND revision > ? AND version = 0 ORDER BY revision LIMIT 1"
        return next(self._select_writes(where, write.key, write.revision), None)

    def value_at(self, key: bytes, at: int | None = None) -> bytes:
        """Return a key's value at a revision; empty if it is absent."""
        found = self.get(key, at)
        return self.read_value(found) if found else b""

    def iter_deletions(self) -> Iterator[KeyWrite]:
        """Yield the deletions of keys whose last version is in the history, newest first."""
        return self._select_writes(f"version = 0 AND revision > ? {_NEWEST}", self.first)

    def read_row(self, write: KeyWrite) -> bytes:
        self._rows.seek(write.offset)
        return self._rows.read(write.size)

    def read_value(self, write: KeyWrite) -> bytes:
        return next((each.data for each in protobuf.iter_fields(self.read_row(write)) if each.number == 5), b"")

    def has_exactly_keys(self, keys: Iterable[tuple[bytes, int]], at: int) -> bool:
        """Return whether exactly these keys exist at a revision. They are given in order, each with its mod_revision."""
        ours = ((write.key, write.revision) for write in self.keys_with_prefix(b"", at))
        return all(one == other for one, other in zip_longest(ours, keys))

    def matches_database(self, read: ReadPages) -> bool:
        """Return whether every write of another database, up to `last`, has the same value here. Raises FormatError."""
        for name, rows in bbolt.walk_buckets(read):
            while name == b"key":
                some = islice(rows, _COMPARED_ROWS)
                digests = {position[:17]: hashlib.sha256(position + row).digest() for position, row in some}
                if not digests:
                    break
                if self.first_differing_revision(digests) is not None:
                    return False
        return True

    def first_differing_revision(self, digests: Mapping[bytes, bytes]) -> int | None:
        """Return the first revision at which another database differs, or None.

        `digests` is the result of `bbolt.plan_write_digests_read` for that database.
        """
        shared = {key: value for key, value in digests.items() if key < encode_revision_key(self.last + 1)}
        if not shared:
            return None
        low, high = (int.from_bytes(key[:8], "big") for key in (min(shared), max(shared)))
        for write in self.iter_writes(first=low, last=high):
            theirs = shared.pop(write.row_key[:17], None)
            if theirs is not None and theirs != hashlib.sha256(write.row_key + self.read_row(write)).digest():
                return write.revision
        # The other database can still have rows that were compacted before our base was taken.
        return min((found for key in shared if (found := int.from_bytes(key[:8], "big")) > self.first), default=None)

    def _revision_or_latest(self, at: int | None) -> int:
        return self.last + 1 if at is None else at

    def _select_writes(self, where: str, *values: object) -> Iterator[KeyWrite]:
        return map(KeyWrite._make, self._index.execute(f"SELECT * FROM writes WHERE {where}", values))
