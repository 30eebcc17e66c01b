"""Wall-clock time from the content. etcd stores no time, but Kubernetes renews a Lease every few seconds.

A Lease is stored as `k8s\\0` and a runtime.Unknown {2 raw}: Lease {2 spec}, LeaseSpec {4 renew time}, Timestamp {1 seconds, 2
nanoseconds} (k8s.io/api/coordination/v1/generated.proto). The time is the renewing client's, taken before it sent the write.
"""

from __future__ import annotations

from array import array
from bisect import bisect_left, bisect_right
from collections.abc import Iterable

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


class RevisionClock:
    """Dates revisions by the Lease renewals among them, given as (revision, Unix seconds) in the order of revisions.

    Only renewals that advance the time count, so a node with a fast clock makes `before` choose an earlier revision, never a
    later one. Times after `latest` are ignored.
    """

    def __init__(self, renewals: Iterable[tuple[int, float]], latest: float) -> None:
        self._revisions, self._times = array("q"), array("d")
        for revision, moment in renewals:
            if moment <= latest and (not self._times or moment > self._times[-1]):
                self._revisions.append(revision)
                self._times.append(moment)

    def __bool__(self) -> bool:
        return bool(self._times)

    def time_of(self, revision: int) -> float | None:
        """Return the time of the last renewal up to a revision, which was written then or a few seconds later."""
        count = bisect_right(self._revisions, revision)
        return self._times[count - 1] if count else None

    def before(self, moment: float) -> int | None:
        """Return the last revision that is known to be before a time. Those up to the next renewal may be after it."""
        count = bisect_left(self._times, moment)
        return self._revisions[count - 1] if count else None
