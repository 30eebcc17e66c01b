"""Wall-clock time from the content. etcd stores no time, but Kubernetes renews a Lease every few seconds.

A Lease is stored as `k8s\\0` and a runtime.Unknown {2 raw}: Lease {2 spec}, LeaseSpec {4 renew time}, Timestamp {1 seconds, 2
nanoseconds} (k8s.io/api/coordination/v1/generated.proto). The time is the renewing client's, taken before it sent the write.
"""

from __future__ import annotations

from fleetrecover.errors import FormatError
from fleetrecover.etcd import protobuf
from fleetrecover.etcd.protobuf import BYTES, VARINT

LEASES = b"/registry/leases/"
_MAGIC = b"k8s\0"
_YEAR_10000 = 253_402_300_800


def renew_time(key: bytes, value: bytes) -> float | None:
    """Return the `renewTime` of a Lease in Unix seconds; None for any other key, and for a value that is encrypted."""
    if not key.startswith(LEASES) or not value.startswith(_MAGIC):
        return None
    part = value[len(_MAGIC) :]
    try:
        for number in (2, 2, 4):
            part = protobuf.content(protobuf.message(part, {number: BYTES}), number)
        stamp = protobuf.message(part, {1: VARINT, 2: VARINT})
    except FormatError:
        return None
    moment = protobuf.number(stamp, 1) + protobuf.number(stamp, 2) / 1e9
    return moment if 0 < moment < _YEAR_10000 else None
