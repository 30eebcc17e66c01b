"""PURE: by which method a cluster without quorum is brought back: the operator's word, the run's that is under way, or ours."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from fleetrecover.cluster.members import quorum
from fleetrecover.cluster.options import AUTO, RecoverOptions
from fleetrecover.cluster.runs import ActiveRun
from fleetrecover.errors import Refused
from fleetrecover.facts import RESEED, RESET
from fleetrecover.planning.methods.reseed_preflight import Refusal, ReseedSpec, told
from fleetrecover.planning.plan import Method

METHODS = (AUTO, RESEED, RESET)
"""What can be typed."""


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


def method_of(
    wish: RecoverOptions,
    run: ActiveRun | None,
    reseeding: ReseedSpec | Sequence[Refusal],
    ways: TimeEstimates = SMALL,
    within: str = "",
) -> Method:
    """The method of a plan that resets or reseeds. `run` is the one under way, if this plan goes on with it.

    `ways` is how long each takes; `within` the program of which the etcds are parts (`Runtime.within`), if any.

    Once data was moved the method never changes. Raises Refused where another one is typed then, and where none will do.
    """
    if run is not None and run.pinned:
        if wish.method not in (AUTO, run.method):
            raise Refused(
                f"run {run.run} goes by {run.method} and has moved data; it cannot change to {wish.method} now; nothing was "
                "changed",
                hint=f"`fleetrecover recover` goes on with it; or `fleetrecover undo {run.run}`, and begin again",
            )
        return Method(run.method, f"run {run.run} goes by it")
    if within and wish.method != RESEED:
        return _within(within, wish, reseeding)
    if wish.method != AUTO:
        return Method(wish.method, "asked for with --method")
    if run is not None and run.method == RESEED and isinstance(reseeding, ReseedSpec):
        return Method(RESEED, f"run {run.run} has begun with it")
    if wish.work_dir is not None:
        return Method(RESET, "--work-dir is its own")
    if not isinstance(reseeding, ReseedSpec):
        return Method(RESET, f"the way of the runbook; it cannot be reseeded: {told(reseeding)}")
    if wish.writable_first:
        return Method(RESEED, "a quorum starts first, as asked for with --writable-first")
    if ways.large:
        return Method(RESET, "with so much data it takes writes sooner, and etcd itself brings it to those who join")
    return Method(RESEED, "every member stays who it is, and nobody has to join; the runbook's way: --method reset")


def _within(within: str, wish: RecoverOptions, reseeding: ReseedSpec | Sequence[Refusal]) -> Method:
    """Servers that join by themselves alone would leave one that was reset without them, and it would wait for their votes."""
    if wish.method != AUTO or wish.work_dir is not None:
        raise Refused(
            f"{within}'s servers join by themselves alone, so a reset could bring none in; nothing was changed",
            hint="without --method and --work-dir each is given the data under its own member id",
        )
    if not isinstance(reseeding, ReseedSpec):
        raise Refused(
            f"{within}'s servers cannot be reseeded, and nothing else can be done for them here: {told(reseeding)}; nothing was "
            "changed",
            hint=f"mend that, then run the same command again; or go {within}'s own way, which keeps less: `{within} server "
            "--cluster-reset`",
        )
    return Method(RESEED, f"{within}'s servers join by themselves alone, so each is given the data")


# About how long each way back takes, by the size of the data and by how many get it: to choose, and to tell.
#
# For a network of 1 Gbit/s and a disk as most have; the seconds beside the data are those of docs/testing.md.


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
