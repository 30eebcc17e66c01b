"""Wall-clock time from the content. etcd stores no time, but Kubernetes renews a Lease every few seconds.

A Lease is stored as `k8s\\0` and a runtime.Unknown (k8s.io/api/coordination/v1/generated.proto). The time is the renewing
client's, taken before it sent the write, so each node's clock is only one opinion.
"""

import re
import sys
from array import array
from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Iterator, Sequence
from itertools import islice, pairwise
from typing import NamedTuple

from fleetrecover.errors import FormatError
from fleetrecover.etcd import protobuf
from fleetrecover.etcd.protobuf import BYTES, VARINT

LEASES = b"/registry/leases/"
_MAGIC = b"k8s\0"
_YEAR_10000 = 253_402_300_800
_RAW, _SPEC = 2, 2
_HOLDER, _RENEW_TIME = 1, 4
_SECONDS, _NANOSECONDS = 1, 2
_HOST_LABEL = re.compile(rb"\x16kubernetes\.io/hostname\x12([\x01-\x7f])")
"""The label by which an API server's Lease names its host, up to the length of that name."""

_NEARBY = 64
"""Renewals among which other nodes are looked for. A control plane makes about a dozen between two of a kubelet."""
_VOTERS = 6
_IN_FLIGHT = 2.0
"""Seconds by which renewals may overtake each other on their way to etcd."""
_NOTABLE = 30.0
"""The difference between two clocks, in seconds, from which it is reported."""
_LAST_RENEWALS = 4


class Renewal(NamedTuple):
    """One write of a Lease. `time` is in Unix seconds by the clock of `writer`, which is a node's name if that is known."""

    time: float
    writer: str
    revision: int = 0


def parse_lease_renewal(key: bytes, value: bytes, revision: int = 0) -> Renewal | None:
    """Parse a Lease; None for any other key, and for a value that is encrypted."""
    if not key.startswith(LEASES) or not value.startswith(_MAGIC):
        return None
    part = value[len(_MAGIC) :]
    try:
        for number in (_RAW, _SPEC):
            part = protobuf.bytes_in_field(protobuf.parse_message(part, {number: BYTES}), number)
        spec = protobuf.parse_message(part, {_HOLDER: BYTES, _RENEW_TIME: BYTES})
        stamp = protobuf.parse_message(
            protobuf.bytes_in_field(spec, _RENEW_TIME), {_SECONDS: VARINT, _NANOSECONDS: VARINT}
        )
    except FormatError:
        return None
    moment = protobuf.number_in_field(stamp, _SECONDS) + protobuf.number_in_field(stamp, _NANOSECONDS) / 1e9
    if not 0 < moment < _YEAR_10000:
        return None
    # A control plane node holds several Leases, as NODE or NODE_UUID. Its clock must have only one vote.
    writer = protobuf.bytes_in_field(spec, _HOLDER).partition(b"_")[0] or key.rpartition(b"/")[2]
    if label := _HOST_LABEL.search(value):
        writer = value[label.end() : label.end() + ord(label[1])]
    return Renewal(moment, sys.intern(writer[:253].decode("utf-8", "replace")), revision)


def drop_fast_clock_renewals(renewals: Sequence[Renewal]) -> Iterator[Renewal]:
    """Yield the renewals in their order, except those after which most nodes still wrote an earlier time."""
    is_fast: dict[str, bool] = {}
    for position, renewal in enumerate(renewals):
        next_times: dict[str, float] = {}
        for later in renewals[position : position + _NEARBY]:
            next_times.setdefault(later.writer, later.time)
            if len(next_times) > _VOTERS:
                break
        # Two clocks make no majority. The last verdict then stands, as it does at the end of the history.
        if len(next_times) > 2:
            median = sorted(next_times.values())[len(next_times) // 2]
            is_fast[renewal.writer] = renewal.time > median + _IN_FLIGHT
        if not is_fast.get(renewal.writer):
            yield renewal


def find_worst_clock_skew(renewals: Iterable[Renewal]) -> tuple[Renewal, Renewal] | None:
    """Return the successive renewals of two nodes between which the time falls most; None if the clocks agree."""
    worst, most = None, _NOTABLE
    for ahead, behind in pairwise(renewals):
        if ahead.time - behind.time > most and ahead.writer != behind.writer:
            worst, most = (ahead, behind), ahead.time - behind.time
    return worst


def safe_last_renewal_time(newest_first: Iterable[Renewal]) -> float | None:
    """Return a time that had passed at the last renewal, even if one node's clock is fast."""
    nearby = list(islice(newest_first, _NEARBY))
    witnesses = nearby[:_LAST_RENEWALS]
    # All of those can be from one control plane node.
    witnesses += [each for each in nearby if each.writer != nearby[0].writer][:1]
    return min((each.time for each in witnesses), default=None)


class RevisionClock:
    """Dates revisions by the Lease renewals among them, given as (revision, Unix seconds) in the order of revisions.

    Only renewals that advance the time count, so a slow clock has no effect. A fast one that `drop_fast_clock_renewals` could not
    outvote makes `last_revision_before` choose an earlier revision, never a later one. Times after `latest` are ignored.
    """

    def __init__(self, renewals: Iterable[tuple[int, float]], latest: float) -> None:
        self._revisions, self._times = array("q"), array("d")
        for revision, moment in renewals:
            if moment <= latest and (not self._times or moment > self._times[-1]):
                self._revisions.append(revision)
                self._times.append(moment)

    def __bool__(self) -> bool:
        return bool(self._times)

    def time_of_revision(self, revision: int) -> float | None:
        """Return the time of the last renewal up to a revision, which was written then or a few seconds later."""
        count = bisect_right(self._revisions, revision)
        return self._times[count - 1] if count else None

    def last_revision_before(self, moment: float) -> int | None:
        """Return the last revision that is known to be before a time. Those up to the next renewal may be after it."""
        count = bisect_left(self._times, moment)
        return self._revisions[count - 1] if count else None

    def whole_second_for_revision(self, revision: int) -> int | None:
        """Return a whole second close to a revision that `last_revision_before` never turns into a later revision."""
        moment = self.time_of_revision(revision)
        if moment is None:
            return None
        following = int(moment) + 1
        return following if (self.last_revision_before(following) or 0) <= revision else int(moment)
