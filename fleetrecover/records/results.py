"""The results of a step and of a whole run."""

from collections.abc import Mapping
from dataclasses import KW_ONLY, dataclass, field

from fleetrecover.cluster.options import Remedy
from fleetrecover.diagnosis.verification import Verification
from fleetrecover.endings.conclusion import Excluded
from fleetrecover.endings.run_advice import CLEAN_FINISHED
from fleetrecover.errors import AGAIN, FleetRecoverError
from fleetrecover.kubernetes.losses import Losses
from fleetrecover.language import Ours
from fleetrecover.next_steps import NO_ADVICE, Advice
from fleetrecover.planning.plan import RevisionChange
from fleetrecover.survivor.choice import Choice
from fleetrecover.survivor.loss import LossWindow


@dataclass(frozen=True)
class StepResult:
    """The result of one step. `detail` is a short description, `error` is set on failure, and `seconds` is wall time."""

    step: str
    node: str
    seconds: float
    detail: str = ""
    error: FleetRecoverError | None = None

    @property
    def ok(self) -> bool:
        return self.error is None


@dataclass(frozen=True)
class RunResult:
    """What a recovery and a restore both report. Seconds count from the confirmation; None if that point was not reached."""

    run: str
    outcome: str
    _: KW_ONLY
    seconds_to_writable: float | None = None
    seconds_to_whole: float | None = None
    outcomes: tuple[StepResult, ...] = ()
    failures: Mapping[str, FleetRecoverError] = field(default_factory=dict)
    guard: str = ""  # why it did not continue without the hosts in `failures`
    losses: Losses | None = None
    next_steps: Advice = NO_ADVICE  # what is left to do
    cleaning: Ours | None = CLEAN_FINISHED  # how to delete the backups; None if not yet possible

    @property
    def next(self) -> str:
        """The text of `next_steps`."""
        return self.next_steps.text


@dataclass(frozen=True)
class RecoveryReport(RunResult):
    """The result of a recovery.

    - `missing`: those of the inventory's `hosts` that are not members at the end.
    - `exit_code`: the exit code if the recovery ended without an error.
    - `method`: how quorum was restored, if it was permanently lost.
    - `excluded`: why each other host was not chosen or is left out.
    - `again`: the hint to show if the recovery stopped part-way, and nothing has better advice.
    - `revision`: what was done about the revision, if the cluster was rebuilt from a survivor.
    """

    remedy: Remedy
    survivor: Choice | None
    revision_before: int | None
    revision_after: int
    verification: Verification | None
    _: KW_ONLY
    left_out: Mapping[str, str] = field(default_factory=dict)
    missing: tuple[str, ...] = ()
    hosts: int = 0
    exit_code: int = 0
    method: str | None = None
    excluded: tuple[Excluded, ...] = ()
    again: str = AGAIN
    revision: RevisionChange | None = None
    loss_window: LossWindow | None = None
    cause_remains: bool = False  # `next_steps` name a cause that will stop etcd again
    kubernetes_fault: str = ""  # an API server that is down, if etcd itself is healthy
    dead: tuple[str, ...] = ()  # the hosts that were declared dead
    outside: tuple[str, ...] = ()  # the voters that have no host in the inventory
    unreachable: tuple[str, ...] = ()  # the other hosts in `left_out` that did not respond
    has_backups: bool = False  # a node has one, of this run or of an earlier one
    unhealthy: tuple[str, ...] = ()  # hosts not seen healthy at the end, voters or not
    after_undelete: Advice = NO_ADVICE  # what is left of `next_steps` once its `undelete` has run

    @property
    def leaves_backups(self) -> bool:
        """Whether the nodes have a backup of a container or of data."""
        return self.has_backups or any(outcome.ok and outcome.step in _BACKUP_STEPS for outcome in self.outcomes)


_BACKUP_STEPS = frozenset({"Fence", "KeepData", "KeepElsewhere", "AdoptRestored"})
"""The steps that leave a backup."""
