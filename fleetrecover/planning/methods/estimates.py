"""Estimate how long a reset and a reseed take.

The figures assume a 1 Gbit/s network and an ordinary disk. The fixed times come from docs/performance.md.
"""

from __future__ import annotations

from dataclasses import dataclass

from fleetrecover.cluster.members import quorum

NETWORK = 110_000_000
"""Bytes per second between two hosts. A reseed sends every copy through the bastion; after a reset etcd sends one at a
time.
"""
DISK = 300_000_000
"""Bytes per second for the copy on the survivor's disk, which both methods make."""
RESEED_SECONDS = 4.0
"""Fixed seconds of a reseed."""
RESET_SECONDS = 4.0
"""Fixed seconds until a reset survivor accepts writes."""
JOIN_SECONDS = 4.0
"""Fixed seconds for each member that joins."""


@dataclass(frozen=True)
class TimeEstimate:
    """Seconds from the first change until writes are accepted, and until every member is healthy."""

    writable: float
    whole: float


@dataclass(frozen=True)
class TimeEstimates:
    """Estimates for a database of `size` bytes with a WAL of `log` bytes, on `hosts` members.

    A reseed copies both to every member. After a reset, etcd sends only the database.
    """

    size: int
    hosts: int
    log: int = 0

    @property
    def _all(self) -> int:
        return self.size + self.log

    @property
    def reset(self) -> TimeEstimate:
        """The survivor starts alone, and the others join one at a time."""
        begun, others = RESET_SECONDS + self._all / DISK, self.hosts - 1
        return TimeEstimate(begun, begun + others * JOIN_SECONDS + others * self.size / NETWORK)

    @property
    def reseed(self) -> TimeEstimate:
        """Every member gets the data, then all start."""
        whole = RESEED_SECONDS + self._all / DISK + (self.hosts - 1) * self._all / NETWORK
        return TimeEstimate(whole, whole)

    @property
    def quorum_first(self) -> TimeEstimate:
        """A reseed whose quorum starts before the others have the data."""
        begun = RESEED_SECONDS + self._all / DISK + (quorum(self.hosts) - 1) * self._all / NETWORK
        return TimeEstimate(begun, self.reseed.whole)

    @property
    def large(self) -> bool:
        """Whether a reseed delays the first write by more than it saves until every member is healthy."""
        later, saved = self.reseed.writable - self.reset.writable, self.reset.whole - self.reseed.whole
        return later > saved

    def told(self) -> str:
        """Return the estimates as a note for the operator."""
        reset, reseed = self.reset, self.reseed
        return (
            f"{self._all / 1e6:,.0f} MB at 1 Gbit/s: a reset accepts writes after about {reset.writable:.0f} s "
            f"and has all members after {reset.whole:.0f} s. --method reseed needs {reseed.whole:.0f} s for "
            f"both, or accepts writes after {self.quorum_first.writable:.0f} s with --writable-first"
        )


SMALL = TimeEstimates(0, 1)
"""The estimates to use if the size of the data is unknown or irrelevant."""
