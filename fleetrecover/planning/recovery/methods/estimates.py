"""Estimate whether a reset or a reseed accepts writes sooner.

The figures assume an ordinary disk and 1 Gbit/s between the hosts. They only rank the methods and are never shown: the real times
depend on disks and processors that nothing has measured.
"""

from dataclasses import KW_ONLY, dataclass

from fleetrecover.language import _, format_text
from fleetrecover.shell.bump import WITH_VALUES

NETWORK = 110_000_000
"""Bytes per second between two hosts. After a reset, etcd sends one copy at a time."""
BULK = 16_000_000
"""From this many bytes on, it matters which way the data travels."""
DISK = 300_000_000
"""Bytes per second for the copy on the survivor's disk, which both methods make."""
REPLAY = 20_000
"""WAL entries that etcd replays in a second. A reseed replays them once more than a reset."""
RESEED_SECONDS = 4.0
"""Fixed seconds of a reseed."""
RESET_SECONDS = 4.0
"""Fixed seconds until a reset survivor accepts writes."""
JOIN_SECONDS = 4.0
"""Fixed seconds for each member that joins."""
JOIN_STALL = 2.0
"""Seconds for which writes may stall while members join."""


@dataclass(frozen=True)
class Link:
    """The workstation's link to the survivor, in bytes per second, and the hosts that can exchange data only through it."""

    speed: float = NETWORK
    without_openssl: frozenset[str] = frozenset()


@dataclass(frozen=True)
class TimeEstimate:
    """Seconds from the first change until writes are accepted, and until every member is healthy."""

    writable: float
    whole: float


@dataclass(frozen=True)
class TimeEstimates:
    """Estimates for a database of `size` bytes with a WAL of `log` bytes, on `hosts` members.

    A reseed copies both to every member: to `direct` of them from host to host, and to the others through the workstation, at
    `link` bytes per second. After a reset, etcd sends only the database.
    """

    size: int
    hosts: int
    log: int = 0
    direct: int = 0
    link: float = NETWORK
    entries: int = 0  # since the last snapshot
    _: KW_ONLY
    is_lone: bool = False  # a reseed would have no host but the survivor

    @property
    def _total_bytes(self) -> int:
        return self.size + self.log

    @property
    def relayed_bytes(self) -> int:
        """The bytes that a reseed sends through the workstation."""
        return (self.hosts - 1 - self.direct) * self._total_bytes

    def _seconds_to_seed(self, copies: int) -> float:
        """Return the seconds until the survivor and that many other members have the data."""
        direct = min(copies, self.direct)
        sending = direct / NETWORK + (copies - direct) / min(self.link, NETWORK)
        return RESEED_SECONDS + self.entries / REPLAY + self._total_bytes * (1 / DISK + sending)

    @property
    def reset_estimate(self) -> TimeEstimate:
        """The survivor starts alone, and the others join one at a time."""
        begun, others = RESET_SECONDS + self._total_bytes / DISK, self.hosts - 1
        return TimeEstimate(begun, begun + others * JOIN_SECONDS + others * self.size / NETWORK)

    @property
    def reseed_estimate(self) -> TimeEstimate:
        """Every member gets the data, then all start."""
        whole = self._seconds_to_seed(self.hosts - 1)
        return TimeEstimate(whole, whole)

    @property
    def is_too_large_to_reseed(self) -> bool:
        """Whether a reseed would prolong the outage by more than the stalls that the joins after a reset cause.

        A lone survivor has no joins. A reset boots a large database once, where a reseed hashes it and boots it twice.
        """
        if self.is_lone:
            return self.size > WITH_VALUES or self.entries > REPLAY
        return self.reseed_estimate.writable - self.reset_estimate.writable > JOIN_STALL

    def describe_slow_reseed(self) -> str:
        """Return what makes a reseed slow, as a note for the operator."""
        note = _(
            "with {total:,.0f} MB of database and WAL, a reset accepts writes sooner than a reseed",
            total=self._total_bytes / 1e6,
        )
        if self.relayed_bytes and self.link < NETWORK:
            return format_text("{} ({})", note, format_link_speed(self.link))
        return note


def format_link_speed(speed: float) -> str:
    """Format bytes per second as a link speed, which the estimates take to be at most 1 Gbit/s.

    >>> format_link_speed(NETWORK), format_link_speed(2_400_000)
    ('1 Gbit/s', '19 Mbit/s')
    """
    return "1 Gbit/s" if speed >= NETWORK else f"{speed * 8 / 1e6:.0f} Mbit/s"


SMALL = TimeEstimates(0, 1)
"""The estimates to use if the size of the data is unknown or irrelevant."""
