"""Estimate how long a reset and a reseed take.

The figures assume a 1 Gbit/s network and an ordinary disk. The fixed times come from docs/performance.md.
"""

from __future__ import annotations

from dataclasses import dataclass

from fleetrecover.cluster.members import quorum

NETWORK = 110_000_000
"""Bytes a second between two machines. A reseed sends all copies through this one; after a reset etcd sends one at a time."""
DISK = 300_000_000
"""Bytes a second of a copy on one disk: the survivor's, which both ways make."""
RESEEDED = 4.0
"""Seconds of a reseed beside the data."""
RESET_SECONDS = 4.0
"""Seconds until a survivor that was reset takes writes …"""
JOINED = 4.0
"""… and of each one that joins it then."""


@dataclass(frozen=True)
class TimeEstimate:
    """Seconds from the first change until writes are taken, and until every host serves."""

    writable: float
    whole: float


@dataclass(frozen=True)
class TimeEstimates:
    """The ways back for a database of so many bytes that so many hosts are to have; `log` is what lies beside it, bytes.

    A reseed gives everybody both; after a reset etcd sends who joins the database alone.
    """

    size: int
    hosts: int
    log: int = 0

    @property
    def _all(self) -> int:
        return self.size + self.log

    @property
    def reset(self) -> TimeEstimate:
        """The survivor alone, and the others join it, one after the other."""
        begun, others = RESET_SECONDS + self._all / DISK, self.hosts - 1
        return TimeEstimate(begun, begun + others * JOINED + others * self.size / NETWORK)

    @property
    def reseed(self) -> TimeEstimate:
        """All get the data, and start."""
        whole = RESEEDED + self._all / DISK + (self.hosts - 1) * self._all / NETWORK
        return TimeEstimate(whole, whole)

    @property
    def quorum_first(self) -> TimeEstimate:
        """A reseed whose quorum starts before the others have the data."""
        begun = RESEEDED + self._all / DISK + (quorum(self.hosts) - 1) * self._all / NETWORK
        return TimeEstimate(begun, self.reseed.whole)

    @property
    def large(self) -> bool:
        """Whether a reseed makes writes wait for longer than it saves until all is whole."""
        later, saved = self.reseed.writable - self.reset.writable, self.reset.whole - self.reseed.whole
        return later > saved

    def told(self) -> str:
        """All of them, for the operator."""
        reset, reseed = self.reset, self.reseed
        return (
            f"{self._all / 1e6:,.0f} MB, at 1 Gbit/s: a reset takes writes after about {reset.writable:.0f} s and is whole after "
            f"{reset.whole:.0f} s; --method reseed does both after {reseed.whole:.0f} s, and with --writable-first takes writes "
            f"after {self.quorum_first.writable:.0f} s"
        )


SMALL = TimeEstimates(0, 1)
"""Where the size of the data is not known, or does not matter."""
