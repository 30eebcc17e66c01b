"""The keys of a database that have a lease. A recovered or restored etcd starts each lease again with its full TTL.

Formats: the bucket `lease` has leasepb.Lease {1 id, 2 TTL}, and the bucket `key` mvccpb.KeyValue {1 key, 5 value, 6 lease}.
`commands/scripts/leased-keys.pl` does the same on a host.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from fleetrecover.etcd import bbolt, protobuf
from fleetrecover.etcd.pages import ReadPages, run_read_plan
from fleetrecover.etcd.requests import Request

_REGISTRY = b"/registry/"
_KUBERNETES_VALUES = (b"k8s\0", b"k8s:enc:")
"""How the API server's values begin, whatever its --etcd-prefix. It leases only events and its own address."""


@dataclass(frozen=True)
class LeasedKeys:
    """Leased keys that are not Kubernetes' own, and their longest TTL in seconds, which is 0 if unknown.

    `problem` says why there may be more.
    """

    keys: frozenset[bytes] = frozenset()
    ttl: int = 0
    problem: str = ""


def read_leased_keys(read: ReadPages, source: str) -> LeasedKeys:
    """Read a database's leased keys. Raises FormatError."""
    ttls = {}
    for row in run_read_plan(bbolt.plan_buckets_read(b"lease"), read)[b"lease"].values():
        lease = _parse_row_fields(row, source)
        ttls[protobuf.number_in_field(lease, 1)] = protobuf.number_in_field(lease, 2)
    if not ttls:
        return LeasedKeys()
    leased: dict[bytes, int] = {}
    for bucket, rows in bbolt.walk_buckets(read, source):
        for __, row in rows if bucket == b"key" else ():
            write = _parse_row_fields(row, source)
            key, ttl = protobuf.bytes_in_field(write, 1), ttls.get(protobuf.number_in_field(write, 6))
            if (
                ttl is None
                or key.startswith(_REGISTRY)
                or protobuf.bytes_in_field(write, 5).startswith(_KUBERNETES_VALUES)
            ):
                leased.pop(key, None)  # the rows are in the order of their revisions, and a deletion has no lease
            else:
                leased[key] = ttl
    return LeasedKeys(frozenset(leased), max(leased.values(), default=0))


def add_leased_keys_from_wal(found: LeasedKeys, requests: Iterable[Request]) -> LeasedKeys:
    """Add the keys that WAL entries may put with a lease. Whether their comparisons hold is not known."""
    puts = (each.key for request in requests for each in request.operations if each.lease)
    more = {key for key in puts if key is not None and not key.startswith(_REGISTRY)} - found.keys
    return LeasedKeys(found.keys | more, 0 if more else found.ttl, found.problem)


def _parse_row_fields(row: bytes, source: str) -> dict[int, protobuf.Field]:
    return {field.number: field for field in protobuf.iter_fields(row, source=source)}
