"""Which keys encrypt the Kubernetes objects in a snapshot."""

import re
from collections import Counter
from pathlib import Path

from fleetrecover.etcd import bbolt, protobuf, snapshot

_ENCRYPTED = re.compile(rb"k8s:enc:(aescbc|aesgcm|secretbox|kms):v[12]:([ -9;-~]{1,253}):")
"""The start of an encrypted value (k8s.io/apiserver, pkg/server/options/encryptionconfig/config.go)."""


def parse_encryption_key_name(value: bytes) -> str:
    """Return the `PROVIDER:KEY-NAME` that encrypts a value; empty if it is not encrypted."""
    match = _ENCRYPTED.match(value)
    return f"{match[1].decode()}:{match[2].decode()}" if match else ""


def count_encrypted_objects(path: Path) -> Counter[str]:
    """Count a database's live objects by the `PROVIDER:KEY-NAME` that encrypts them. Raises FormatError."""
    encrypted: dict[bytes, str] = {}
    with path.open("rb") as file:
        for name, rows in bbolt.walk_buckets(snapshot.file_range_reader(file), path.name):
            for __, row in rows if name == b"key" else ():
                if not encrypted and b"k8s:enc:" not in row:
                    continue
                found = protobuf.parse_message(row, {1: protobuf.BYTES, 5: protobuf.BYTES}, source=path.name)
                key, value = protobuf.bytes_in_field(found, 1), protobuf.bytes_in_field(found, 5)
                if used := parse_encryption_key_name(value):
                    encrypted[key] = used
                else:  # The rows are in order of revision, so this one replaces or deletes the object.
                    encrypted.pop(key, None)
    return Counter(encrypted.values())
