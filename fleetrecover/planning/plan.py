"""The plan of a recovery, as a value."""

from collections.abc import Mapping
from dataclasses import KW_ONLY, dataclass, field
from enum import Enum, StrEnum, auto

from fleetrecover.cluster.options import Remedy
from fleetrecover.etcd.leases import LeasedKeys
from fleetrecover.kubernetes.losses import Losses
from fleetrecover.steps import Stage, Step


class LeftOutReason(Enum):
    """Why a plan does not make a host a member."""

    DECLARED_DEAD = auto()
    UNREACHABLE = auto()
    CANNOT_JOIN = auto()  # it has an obstacle that only the operator can remove
    NEEDED_FOR_QUORUM = auto()  # stopping it for replacement might cost quorum
    VOTER_DISCONNECTED = auto()  # etcd refuses new members until another voter is back
    NOT_INSTALLED = auto()  # it has neither an instance nor the files for one
    RESTORE_UNDER_WAY = auto()  # the restore began without it


@dataclass(frozen=True)
class Method:
    """The name of a recovery method, and why it was chosen."""

    name: str
    why: str


class RevisionAction(StrEnum):
    """What a recovery does about the revision. The values appear in JSON output."""

    NONE = "unchanged"  # the survivor is provably complete
    RAISE = "raised"
    KEEP = "kept"  # writes may be missing, but --keep-revision was given
    RESTART = "clients-restarted"  # writes may be missing, and the resumed run has already prepared data without a bump


@dataclass(frozen=True)
class RevisionChange:
    """The action, and by how much the revision is raised."""

    action: RevisionAction
    bump: int = 0
    _: KW_ONLY
    requested: bool = False  # the operator chose the amount


@dataclass(frozen=True)
class Plan:
    """Everything that `recover` would do: `stages` in order, then `closing` once verification has passed.

    `joins` are the hosts that become new members. `method` is set if the remedy is a reset. `left_out` has a message
    for each host that does not become a member, and `left_out_reasons` the same as a value. `undoable` is false after a
    repair or a start, where `undo` is refused.
    """

    run: str
    cluster: str
    remedy: Remedy
    survivor: str | None
    stages: tuple[Stage, ...]
    closing: Stage | None
    notes: tuple[str, ...] = ()
    joins: tuple[str, ...] = ()
    left_out: Mapping[str, str] = field(default_factory=dict)
    resumed: bool = False
    dead: tuple[str, ...] = ()
    method: Method | None = None
    undoable: bool = True
    left_out_reasons: Mapping[str, LeftOutReason] = field(default_factory=dict)
    lost_objects: Losses | None = None  # set for the prompt only
    revision: RevisionChange | None = None  # None unless the run rebuilds the cluster from a survivor
    _: KW_ONLY
    leased: LeasedKeys | None = None  # set for the prompt only
    given_up: tuple[str, ...] = ()  # the hosts of the sides that `--survivor` gives up
    exact: bool = False  # set for the prompt only: the run never deviates from it
    # Set for the prompt only: the command goes on to `undelete`.
    runs_undelete: bool = False
    second_cluster: tuple[str, ...] = ()  # those left outside, if they could form a quorum
    # It runs as soon as etcd serves, and only where a component waits. That changes by itself, so it is none of the `steps`.
    control_plane: Stage | None = None
    # It stands for the repair that follows `stages`, and has only a title. Its steps are planned once there is a quorum.
    later_repair: Stage | None = None
    # What `stages` do to the old members without a step of its own: a rebuild leaves them out of the new member list.
    dropped_members: str = ""
    # These members replay what they have missed. If a file then exceeds its quota, the run defragments it.
    catching_up: tuple[str, ...] = ()

    @property
    def shown_stages(self) -> tuple[Stage, ...]:
        """Every stage that the run may apply."""
        return (*self.stages, *filter(None, [self.control_plane, self.later_repair, self.closing]))

    @property
    def postponed_hosts(self) -> dict[str, str]:
        """The part of `left_out` that should still become members: every host that is neither declared dead nor bare."""
        final = (LeftOutReason.DECLARED_DEAD, LeftOutReason.NOT_INSTALLED)
        dead = {name for name, reason in self.left_out_reasons.items() if reason in final}
        return {name: message for name, message in self.left_out.items() if name not in dead}

    @property
    def hosts_unable_to_join(self) -> tuple[str, ...]:
        """The hosts that are left out until the operator has removed an obstacle there."""
        reasons = (LeftOutReason.CANNOT_JOIN, LeftOutReason.NOT_INSTALLED)
        return tuple(name for name, reason in self.left_out_reasons.items() if reason in reasons)

    @property
    def steps(self) -> tuple[Step, ...]:
        """All steps except the closing ones."""
        return tuple(step for part in self.stages for step in part.steps)

    @property
    def is_empty(self) -> bool:
        """Whether there is nothing to do."""
        return not self.steps and self.closing is None

    def find_stage(self, name: str) -> Stage | None:
        return next((part for part in self.stages if part.name == name), None)
