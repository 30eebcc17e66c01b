"""One version of a key, as a database stores it."""

from __future__ import annotations

from dataclasses import dataclass, field

from fleetrecover.etcd import protobuf
from fleetrecover.etcd.protobuf import BYTES, VARINT


@dataclass(frozen=True)
class KeyVersion:
    """One row of the bucket `key`. `value` is None for a deletion."""

    key: bytes
    revision: int
    value: bytes | None = field(repr=False)
    created: int = 0
    version: int = 0
    lease: int = 0


Element = tuple[int, bytes, bytes]
"""Flags, key and value of a leaf's element."""


def parse_key_version(row: Element) -> KeyVersion:
    """Parse mvccpb.KeyValue {1 key, 2 create revision, 3 mod revision, 4 version, 5 value, 6 lease}."""
    _, revision, value = row
    found = protobuf.parse_message(value, {1: BYTES, 2: VARINT, 4: VARINT, 5: BYTES, 6: VARINT}, source="db")
    content = protobuf.bytes_in_field(found, 5) if len(revision) == 17 else None
    main = int.from_bytes(revision[:8], "big")
    return KeyVersion(
        protobuf.bytes_in_field(found, 1), main, content, *(protobuf.number_in_field(found, each) for each in (2, 4, 6))
    )
