"""The keys of a database that have a lease. A recovered or restored etcd starts each lease again with its full TTL.

Formats: the bucket `lease` has leasepb.Lease {1 id, 2 TTL}, and the bucket `key` mvccpb.KeyValue {1 key, 5 value, 6 lease}.
`shell/scripts/leased-keys.pl` does the same on a host.
"""

import re
from collections.abc import Iterable
from dataclasses import dataclass, replace

from fleetrecover.etcd import bbolt, protobuf
from fleetrecover.etcd.crc import crc32c
from fleetrecover.etcd.pages import ReadPages, run_read_plan
from fleetrecover.etcd.requests import Request

_REGISTRY = b"/registry/"
_KUBERNETES_VALUES = (b"k8s\0", b"k8s:enc:")
"""How the API server's values begin, whatever its --etcd-prefix. It leases only events and its own address."""
_MEMBER_KEY = re.compile(rb"(?P<scope>.*)/members/(?P<name>[^/]+)", re.DOTALL)
_LEADER = b"/leader"
_REVISION_SIZE = 17
"""The bytes of a put's row key. That of a deletion has one more."""


@dataclass(frozen=True, order=True)
class PatroniPrimary:
    """A leased key that ends in /leader, and its value, which has a key of its own under members/ beside it."""

    key: bytes
    name: bytes


@dataclass(frozen=True)
class LeasedKeys:
    """Leased keys that are not Kubernetes' own, and their longest TTL in seconds, which is 0 if unknown.

    `problem` says why there may be more. `primaries` are those that Patroni would promote again. `still_leading` are
    kept apart from them, because the serving cluster has the same leader.
    """

    keys: frozenset[bytes] = frozenset()
    ttl: int = 0
    problem: str = ""
    primaries: frozenset[PatroniPrimary] = frozenset()
    still_leading: frozenset[PatroniPrimary] = frozenset()


def read_leased_keys(read: ReadPages, source: str) -> LeasedKeys:
    """Read a database's leased keys. Raises FormatError."""
    ttls = {}
    for row in run_read_plan(bbolt.plan_buckets_read(b"lease"), read)[b"lease"].values():
        lease = _parse_row_fields(row, source)
        ttls[protobuf.number_in_field(lease, 1)] = protobuf.number_in_field(lease, 2)
    if not ttls:
        return LeasedKeys()
    leased: dict[bytes, int] = {}
    leaders: dict[bytes, bytes] = {}
    members: set[bytes] = set()
    for bucket, rows in bbolt.walk_buckets(read, source):
        for revision, row in rows if bucket == b"key" else ():
            write = _parse_row_fields(row, source)
            key, ttl = protobuf.bytes_in_field(write, 1), ttls.get(protobuf.number_in_field(write, 6))
            value = protobuf.bytes_in_field(write, 5)
            if key.endswith(_LEADER):
                leaders[key] = value
            if len(revision) > _REVISION_SIZE:
                members.discard(key)
            elif b"/members/" in key:
                members.add(key)
            if ttl is None or key.startswith(_REGISTRY) or value.startswith(_KUBERNETES_VALUES):
                leased.pop(key, None)  # the rows are in the order of their revisions, and a deletion has no lease
            else:
                leased[key] = ttl
    primaries = frozenset(
        PatroniPrimary(key, name)
        for key, name in leaders.items()
        if name and key in leased and key.removesuffix(_LEADER) + b"/members/" + name in members
    )
    return LeasedKeys(frozenset(leased), max(leased.values(), default=0), primaries=primaries)


def add_leased_keys_from_wal(found: LeasedKeys, requests: Iterable[Request]) -> LeasedKeys:
    """Add the keys that WAL entries may put with a lease. Whether their comparisons hold is not known."""
    puts = {(each.key, each.digest) for request in requests for each in request.operations if each.lease}
    keys = found.keys | {key for key, __ in puts if key is not None and not key.startswith(_REGISTRY)}
    primaries = set(found.primaries)
    # A request keeps only the checksum of its value, so the name comes from the member's key, which Patroni leases too.
    for member in filter(None, map(_MEMBER_KEY.fullmatch, keys)):
        candidate = PatroniPrimary(member["scope"] + _LEADER, member["name"])
        if (candidate.key, crc32c(candidate.name)) in puts:
            primaries.add(candidate)
    return replace(found, keys=keys, ttl=found.ttl if keys == found.keys else 0, primaries=frozenset(primaries))


def _parse_row_fields(row: bytes, source: str) -> dict[int, protobuf.Field]:
    return {field.number: field for field in protobuf.iter_fields(row, source=source)}
