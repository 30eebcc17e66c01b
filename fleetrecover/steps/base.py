"""The base classes of steps, and the stages that group them.

A step defines its display name, its `fab` tasks, its time limit, its description and its exact commands. Its fields are
exactly what it needs to run, so that a plan can be saved, printed and compared.
"""

from collections.abc import Collection, Sequence
from dataclasses import KW_ONLY, dataclass
from enum import StrEnum
from typing import ClassVar

from fleetrecover.facts import Definition
from fleetrecover.language import _, join_text
from fleetrecover.runtime import Runtime
from fleetrecover.shell import actions
from fleetrecover.shell.base import Action
from fleetrecover.shell.paths import RunPaths


@dataclass(frozen=True)
class Launch:
    """In an outline, the start of an instance that was derived from `source`, or else from the host's own definition."""

    definition: Definition
    source: Definition | None = None


@dataclass(frozen=True)
class Explained:
    """The description of a step: what it does, its commands, the checks before and after, and how it is undone.

    `seconds` is the sum of its commands' timeouts, or 0 if unknown. Values that are known only at run time (a joiner's
    initial cluster, a member id) are shown in angle brackets. `outline` has the commands that an operator would type.
    """

    title: str
    commands: tuple[str, ...]
    before: str
    after: str
    undo: str
    seconds: float = 0.0
    _: KW_ONLY
    outline: tuple[str | Launch, ...] = ()


@dataclass(frozen=True)
class Step:
    """One operation on one node. `paths` are the run's paths there, and `data` is the real path of the data directory."""

    code: ClassVar[str] = "Step"
    """The step's name in journals, plans and `--json`. It is the name of the class, unless the class sets it."""
    words: ClassVar[str] = ""
    """The name shown to the operator."""
    tasks: ClassVar[tuple[str, ...]] = ()
    """The `fab` tasks that run this step; empty if only a full command does."""
    timeout: ClassVar[float] = 0.0
    """Seconds that the step may wait, in addition to its commands' timeouts."""
    moves: ClassVar[bool] = False
    """Whether the step transfers data, and so has no time limit while the transfer makes progress."""

    node: str
    paths: RunPaths
    data: str

    def __init_subclass__(cls) -> None:
        cls.code = vars(cls).get("code", cls.__name__)

    def explain(self, rt: Runtime) -> Explained:
        """Return the step's description and exact commands. `rt` is the runtime of its node."""
        raise NotImplementedError(f"{type(self).__name__} has no description")

    def longest_wait(self) -> float:
        """Return the seconds that this step may wait, in addition to its commands' timeouts."""
        return self.timeout


@dataclass(frozen=True)
class ActionStep(Step):
    """A step that only sends commands. The commands in the plan are the ones that are sent, in the same order."""

    passing: ClassVar[bool] = False
    """Whether an action can fail transiently, such as a restart policy update while the container is exiting."""
    alone: ClassVar[bool] = False
    """Whether the step's handler also queries or waits, so that it cannot be batched with other steps."""

    def actions(self, rt: Runtime) -> tuple[Action, ...]:
        """Return the actions in order. Each checks the node's state first, so it is safe to repeat."""
        raise NotImplementedError(f"{type(self).__name__} defines no actions")

    def describe_result(self) -> str:
        """Return the detail that the progress line shows when the step is done."""
        return self.node

    def explain_actions(
        self, title: str, before: str = "", after: str = "", *, rt: Runtime, undo: str | None = None
    ) -> Explained:
        """Return the description of this step's actions, with the given title and checks."""
        return build_explanation(title, self.actions(rt), before, after, undo)


class OwnAffair:
    """Marks a repeatable step that only concerns its own node.

    A survey cannot see whether the step was done, so every plan includes it again. It must precede the later steps of
    its node, but not those of any other node.
    """


class StageName(StrEnum):
    """The stages that a flow or a screen looks for. Journals and JSON documents store these values."""

    CANCEL_UNDO = "cancel-undo"  # precedes every fence, which would otherwise look like that of the undo
    OPEN = "open"
    PROVE = "prove"
    PREPARE = "prepare"
    HOLD = "hold"
    RECORD = "record"  # records the containers once their units are blocked
    FENCE = "fence"
    RESET = "reset"
    SWITCH = "switch"
    START = "start"
    QUORUM = "quorum"
    FOLLOW = "follow"  # reseeds the members that follow once a quorum is available
    SETTLE = "settle"
    RELEASE = "units"
    RAISE = "raise"  # stands for the recovery in the plan of an undo
    REPAIR = "repair"  # stands for the repair that is planned once there is a quorum
    DEPENDENTS = "neighbours"


@dataclass(frozen=True)
class Stage:
    """A group of lanes. Lanes run in parallel, and the steps of a lane run in order.

    A failure on a node in `essential` ends the plan after this stage. A failure on another node is reported, and the
    plan continues.
    """

    name: str
    title: str
    lanes: tuple[tuple[Step, ...], ...]
    essential: frozenset[str] = frozenset()

    @property
    def steps(self) -> tuple[Step, ...]:
        return tuple(step for lane in self.lanes for step in lane)

    def without_nodes(self, failed: Collection[str]) -> Stage | None:
        """Return the stage without the steps on failed nodes; None if no step is left."""
        lanes = [[step for step in lane if step.node not in failed] for lane in self.lanes]
        return build_stage(self.name, self.title, lanes, tuple(self.essential))


def build_stage(name: str, title: str, lanes: Sequence[Sequence[Step]], essential: Sequence[str] = ()) -> Stage | None:
    """Return a stage of the non-empty lanes; None if all are empty."""
    filled = tuple(tuple(lane) for lane in lanes if lane)
    return Stage(name, title, filled, frozenset(essential)) if filled else None


def build_explanation(
    title: str, sent_actions: Sequence[Action], before: str, after: str, undo: str | None = None
) -> Explained:
    """Return the description of a step that sends these actions. `undo` defaults to the actions' own undo texts."""
    commands = tuple(action.command.display_text for action in sent_actions)
    seconds = sum(action.command.timeout for action in sent_actions)
    how = join_text("; ", (action.undo for action in sent_actions if action.undo)) if undo is None else undo
    return Explained(title, commands, before, after, how, seconds, outline=outline_commands(*sent_actions))


def outline_commands(*sent_actions: Action) -> tuple[str, ...]:
    """Return the commands that an operator would type for these actions."""
    commands: list[str] = []
    for action in sent_actions:
        commands += [action.command.display_text] if action.outline is None else action.outline
    return tuple(commands)


def derived_definition_note(replacements: Sequence[str]) -> tuple[str, ...]:
    """Return the outline's line for a definition that was derived from another member's, if it was."""
    return (_("# another member's flags, with this host's name and address"),) if replacements else ()


def reunite_wal_actions(step: Step, rt: Runtime) -> tuple[Action, ...]:
    """Return the action that reunites a separate WAL directory with its data, due before etcd starts or a run closes."""
    return (actions.restore_separated_wal(rt.in_use_guard, step.paths, step.data),) if step.paths.wal else ()
