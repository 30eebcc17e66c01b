"""PURE: the words of a judgement: the verdict, the remedy, the operator's wish, the run under way, and all of it together."""

from __future__ import annotations

from dataclasses import dataclass, field
from enum import StrEnum

from fleetrecover.cluster.members import ClusterMember, quorum, voting
from fleetrecover.cluster.options import Remedy
from fleetrecover.cluster.runs import ActiveRun
from fleetrecover.diagnosis.finding import Finding, forbidding, ranked
from fleetrecover.survivor.choice import Choice


class Verdict(StrEnum):
    """The values appear in JSON output."""

    HEALTHY = "healthy"
    DEGRADED = "degraded"
    QUORUM_LOST = "quorum-lost"
    UNDETERMINED = "undetermined"

    @property
    def exit_code(self) -> int:
        """The exit code of `diagnose`."""
        return {"healthy": 0, "degraded": 10, "quorum-lost": 11, "undetermined": 12}[self.value]


@dataclass(frozen=True)
class Diagnosis:
    """The judgement. `seats` are the cluster's members as far as known, `choice` the survivor where one is needed."""

    verdict: Verdict
    remedy: Remedy
    seats: tuple[ClusterMember, ...]
    findings: tuple[Finding, ...]
    choice: Choice | None = None
    open_run: ActiveRun | None = None
    why: str = ""
    startable: tuple[str, ...] = ()
    cause: Finding | None = None  # of a verdict that blocks: the finding that says so
    options: str = field(default="", compare=False)  # what the operator has said, as it is typed again: " --dead etcd3"
    method: str = field(default="", compare=False)  # the method that `recover` will use, once its plan has been made

    @property
    def voters(self) -> tuple[ClusterMember, ...]:
        """The members that vote."""
        return tuple(voting(self.seats))

    @property
    def quorum(self) -> int:
        """How many voters make a quorum."""
        return quorum(len(self.voters)) if self.voters else 0

    @property
    def refusal(self) -> Finding | None:
        """What forbids the remedy, though the judgement stands: nothing is begun before that is mended."""
        return forbidding(self.remedy, self.findings)


def blocked(
    cause: Finding, known: tuple[ClusterMember, ...], choice: Choice | None, found: list[Finding], run: ActiveRun | None
) -> Diagnosis:
    """Nothing can be done safely, and this is why."""
    return Diagnosis(
        Verdict.UNDETERMINED,
        Remedy.BLOCKED,
        known,
        ranked([*found, cause]),
        choice=choice,
        open_run=run,
        why=cause.message,
        cause=cause,
    )
