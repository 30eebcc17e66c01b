"""Snapshot files, as `etcdctl snapshot save` writes them: a bbolt database and the SHA-256 of all of it.

Format (etcdutl/snapshot/v3_snapshot.go and client/v3/snapshot, v3.5.16): the size of a database is a multiple of 512,
so a size that leaves 32 means that the last 32 bytes are the checksum. A copied `member/snap/db` has none.
`snapshot status` does not verify the checksum, `snapshot restore` does.
"""

import hashlib
from collections.abc import Callable
from dataclasses import KW_ONLY, dataclass, field
from typing import IO

from fleetrecover.errors import FormatError
from fleetrecover.etcd import bbolt
from fleetrecover.etcd.bbolt import DbFacts
from fleetrecover.etcd.crc import crc32c
from fleetrecover.etcd.pages import Ranges, read_meta
from fleetrecover.language import _

TRAILER = 32
_CHUNK = 1 << 20


@dataclass(frozen=True)
class Checksum:
    """A snapshot's checksum. `present` means that the file has one, and `sound` that it has one that matches."""

    present: bool
    sound: bool
    sha256: str
    _: KW_ONLY
    file_sha256: str = field(default="", compare=False)  # of the database with its checksum


@dataclass(frozen=True)
class Status:
    """What `etcdctl snapshot status` prints, from the same walk over the whole file.

    `hash` is the CRC-32C over every bucket's name, keys and values; `total_keys` counts the keys of all buckets (from
    3.6 on etcdutl counts the names that live instead, for which it holds all of them in memory);
    `total_size` is in bytes, without the checksum; `revision` is the last in the key bucket, 0 when it is empty.
    """

    hash: int
    revision: int
    total_keys: int
    total_size: int


@dataclass(frozen=True)
class SnapshotFacts:
    """A snapshot file: its size in bytes, its checksum and the database in it; `status` when it was asked for."""

    size: int
    checksum: Checksum
    db: DbFacts
    status: Status | None = None


def has_checksum_trailer(size: int) -> bool:
    """Whether a file of this size, bytes, ends with a checksum."""
    return size % 512 == TRAILER


def file_range_reader(file: IO[bytes]) -> Callable[[Ranges], list[bytes]]:
    """Adapt a seekable file for `bbolt.read_db_facts`."""

    def read(ranges: Ranges) -> list[bytes]:
        parts: list[bytes] = []
        for offset, size in ranges:
            file.seek(offset)
            parts.append(file.read(size))
        return parts

    return read


def verify_snapshot_checksum(file: IO[bytes], progress: Callable[[int], None] | None = None) -> Checksum:
    """Hash a seekable file from its beginning and compare with its checksum; `progress` receives each chunk's size.

    Without a checksum, `sha256` is that of the whole file.
    """
    size = file.seek(0, 2)
    present = has_checksum_trailer(size)
    left = size - TRAILER if present else size
    file.seek(0)
    digest = hashlib.sha256()
    while left > 0:
        chunk = file.read(min(left, _CHUNK))
        if not chunk:
            break
        digest.update(chunk)
        left -= len(chunk)
        if progress is not None:
            progress(len(chunk))
    trailer = file.read(TRAILER) if present else b""
    expected = digest.digest()
    digest.update(trailer)
    return Checksum(present, trailer == expected, expected.hex(), file_sha256=digest.hexdigest())


def append_snapshot_checksum(file: IO[bytes]) -> None:
    """Turn a database, open for reading and writing, into a snapshot by writing a checksum after its last page."""
    file.truncate(file.seek(0, 2) // 512 * 512)
    file.seek(0)
    checksum: bytes = hashlib.file_digest(file, "sha256").digest()  # type: ignore[call-overload]
    file.seek(0, 2)
    file.write(checksum)


def compute_snapshot_status(file: IO[bytes], *, source: str = "snapshot") -> Status:
    """Walk the whole file and compute what `etcdctl snapshot status` prints. Raises FormatError."""
    read = file_range_reader(file)
    meta = read_meta(read, source)
    checksum = revision = total = 0
    for bucket, pairs in bbolt.walk_buckets(read, source):
        checksum = crc32c(bucket, checksum)
        for key, value in pairs:
            checksum = crc32c(value, crc32c(key, checksum))
            total += 1
            if bucket == b"key":
                if len(key) < 17:
                    raise FormatError(_("a key is not a revision"), source=source)
                revision = int.from_bytes(key[:8], "big")
    return Status(checksum, revision, total, meta.high_water * meta.page_size)


def read_snapshot(file: IO[bytes], *, source: str = "snapshot", full: bool = False) -> SnapshotFacts:
    """Read a snapshot file or a bare database. With `full`, every page is read too, for `status`.

    Raises FormatError when it is no etcd database. A checksum that is missing or wrong is a fact, not an error.
    """
    size = file.seek(0, 2)
    body = size - TRAILER if has_checksum_trailer(size) else size
    db = bbolt.read_db_facts(file_range_reader(file), source=source, size=body, attempts=1)
    return SnapshotFacts(
        size, verify_snapshot_checksum(file), db, compute_snapshot_status(file, source=source) if full else None
    )
