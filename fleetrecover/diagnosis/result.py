"""The result of a diagnosis."""

from dataclasses import KW_ONLY, dataclass, field
from enum import StrEnum

from fleetrecover.cluster.members import ClusterMember, quorum, voting_members
from fleetrecover.cluster.options import Remedy
from fleetrecover.cluster.replica import DataLoss
from fleetrecover.cluster.runs import ActiveRun
from fleetrecover.diagnosis.finding import (
    Finding,
    Severity,
    find_error_forbidding_remedy,
    finding_type_of,
    sort_by_severity,
)
from fleetrecover.facts import Definition, Survey
from fleetrecover.language import RECOVER, Rerun, _, code_to_message
from fleetrecover.survivor.choice import Choice
from fleetrecover.survivor.loss import LossWindow, find_loss_window

NOT_CHECKED = "member-not-checked"
"""The code of the finding for a member whose host responds, but does not let us survey it."""
RETURNED = "returned-member"
"""The code of the finding for a host that has come back with the data of a removed member."""
SNAPSHOT_INSTEAD = "snapshot-instead"
"""The code of the finding that names the snapshot to restore if no WAL is readable."""


class Verdict(StrEnum):
    """The values appear in JSON output."""

    HEALTHY = "healthy"
    DEGRADED = "degraded"
    QUORUM_LOST = "quorum-lost"
    UNDETERMINED = "undetermined"

    @property
    def exit_code(self) -> int:
        return {"healthy": 0, "degraded": 10, "quorum-lost": 11, "undetermined": 12}[self.value]


@dataclass(frozen=True)
class Diagnosis:
    """The verdict, the remedy and the findings. `members` are the known members; `choice` is the survivor, if one is needed."""

    verdict: Verdict
    remedy: Remedy
    members: tuple[ClusterMember, ...]
    findings: tuple[Finding, ...]
    choice: Choice | None = None
    open_run: ActiveRun | None = None
    why: str = ""
    startable: tuple[str, ...] = ()
    cause: Finding | None = None  # the finding that blocks the recovery
    command: Rerun = field(default=RECOVER, compare=False)  # `recover`, with the options that this diagnosis rests on
    method: str = field(default="", compare=False)  # the method that `recover` will use, once its plan has been made
    _: KW_ONLY
    given_up: tuple[str, ...] = ()  # the hosts of the sides that `--survivor` gives up
    definition: Definition | None = None  # for the survivor, if no host has an instance
    can_undelete: bool = False  # the cause is lost writes that `undelete` brings back
    lost_writes: DataLoss | None = None  # those of the returned members in the cause

    @property
    def voters(self) -> tuple[ClusterMember, ...]:
        return tuple(voting_members(self.members))

    @property
    def quorum(self) -> int:
        """How many voters make a quorum."""
        return quorum(len(self.voters)) if self.voters else 0

    @property
    def unchecked_hosts(self) -> tuple[str, ...]:
        """The hosts that could not be checked, if that is the only reason for the verdict `degraded`."""
        faults = [
            each for each in self.findings if each.severity is not Severity.INFO and finding_type_of(each.code).degrades
        ]
        if self.verdict is not Verdict.DEGRADED or any(each.code != NOT_CHECKED for each in faults):
            return ()
        return tuple(each.node for each in faults if each.node is not None)

    @property
    def verdict_word(self) -> str:
        """The verdict on a screen. A failed login gives the exit code of `degraded`, but says nothing against the cluster."""
        return _("available") if self.unchecked_hosts else code_to_message(self.verdict.value)

    @property
    def forbidding_finding(self) -> Finding | None:
        """The finding that forbids the remedy, without changing the verdict."""
        return find_error_forbidding_remedy(self.remedy, self.findings)

    def loss_window(self, survey: Survey) -> LossWindow | None:
        """Return when the writes were made that the remedy, or the run that it finishes, may lose; None if it loses none."""
        return find_loss_window(
            self.choice if self.remedy in (Remedy.RESET, Remedy.BLOCKED) else None, survey, self.members
        )


def build_blocked_diagnosis(
    cause: Finding, known: tuple[ClusterMember, ...], choice: Choice | None, found: list[Finding], run: ActiveRun | None
) -> Diagnosis:
    """Return the diagnosis that no remedy is safe, because of `cause`."""
    return Diagnosis(
        Verdict.UNDETERMINED,
        Remedy.BLOCKED,
        known,
        sort_by_severity([*found, cause]),
        choice=choice,
        open_run=run,
        why=cause.message,
        cause=cause,
    )
