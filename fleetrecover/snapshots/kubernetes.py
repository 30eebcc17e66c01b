"""What a snapshot's values say about Kubernetes: when it was last alive, and which keys encrypt its objects."""

import re
from collections import Counter, deque
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from fleetrecover.etcd import bbolt, protobuf, snapshot
from fleetrecover.etcd.clock import LEASES, Renewal, drop_fast_clock_renewals, parse_lease_renewal

_ENCRYPTED = re.compile(rb"k8s:enc:(aescbc|aesgcm|secretbox|kms):v[12]:([ -9;-~]{1,253}):")
"""The start of an encrypted value (k8s.io/apiserver, pkg/server/options/encryptionconfig/config.go)."""
_RENEWALS = 10_000
"""Enough of the last Lease renewals to have two of every node."""


@dataclass(frozen=True)
class KubernetesContent:
    """`renewed` is the last Lease renewal in Unix seconds. `encrypted` counts the live objects by `PROVIDER:KEY-NAME`."""

    renewed: float | None
    encrypted: Mapping[str, int]


def parse_encryption_key_name(value: bytes) -> str:
    """Return the `PROVIDER:KEY-NAME` that encrypts a value; empty if it is not encrypted."""
    match = _ENCRYPTED.match(value)
    return f"{match[1].decode()}:{match[2].decode()}" if match else ""


def read_kubernetes_content(path: Path) -> KubernetesContent:
    """Read every stored value of a database. Raises FormatError."""
    renewals: deque[Renewal] = deque(maxlen=_RENEWALS)
    encrypted: dict[bytes, str] = {}
    with path.open("rb") as file:
        for name, rows in bbolt.walk_buckets(snapshot.file_range_reader(file), path.name):
            for __, row in rows if name == b"key" else ():
                if not encrypted and b"k8s:enc:" not in row and LEASES not in row:
                    continue
                found = protobuf.parse_message(row, {1: protobuf.BYTES, 5: protobuf.BYTES}, source=path.name)
                key, value = protobuf.bytes_in_field(found, 1), protobuf.bytes_in_field(found, 5)
                if renewal := parse_lease_renewal(key, value):
                    renewals.append(renewal)
                if used := parse_encryption_key_name(value):
                    encrypted[key] = used
                else:  # The rows are in order of revision, so this one replaces or deletes the object.
                    encrypted.pop(key, None)
    times = [each.time for each in drop_fast_clock_renewals(list(renewals))]
    return KubernetesContent(times[-1] if times else None, Counter(encrypted.values()))
