"""Steps for a systemd unit that starts etcd."""

from dataclasses import dataclass
from typing import ClassVar

from fleetrecover import limits
from fleetrecover.language import _
from fleetrecover.runtime import Runtime, with_grace
from fleetrecover.shell import units
from fleetrecover.shell.base import Action
from fleetrecover.steps.base import ActionStep, Explained, Step, build_explanation
from fleetrecover.steps.containers import FenceTarget


@dataclass(frozen=True)
class HoldUnit(ActionStep):
    """Add a drop-in that keeps a systemd unit from starting etcd. This does not stop the unit."""

    words: ClassVar[str] = _("block the unit")
    tasks: ClassVar[tuple[str, ...]] = ("fence",)

    unit: str

    def actions(self, rt: Runtime) -> tuple[Action, ...]:
        return (units.block_unit_start(self.paths, self.unit),)

    def explain(self, rt: Runtime) -> Explained:
        title = _("block the unit {unit}, so that nothing can start it", unit=self.unit)
        return self.explain_actions(title, after=_("systemd has loaded the drop-in"), rt=rt)

    def describe_result(self) -> str:
        return self.unit


@dataclass(frozen=True)
class StopUnit(ActionStep):
    """Stop a blocked unit and its processes, after renaming its containers (called `name`) as backups.

    With `blocks`, the unit is not blocked yet, and this step blocks it first.
    """

    words: ClassVar[str] = _("stop the unit and its container")
    tasks: ClassVar[tuple[str, ...]] = ("fence",)

    unit: str
    name: str
    targets: tuple[FenceTarget, ...]
    blocks: bool = False

    def actions(self, rt: Runtime) -> tuple[Action, ...]:
        targets = [(target.id, target.keep_as, target.paused) for target in self.targets]
        grace = max((target.grace for target in self.targets), default=limits.STOP_GRACE)
        stop = with_grace(rt, grace).stop_unit(self.paths, self.unit, self.name, targets)
        return (units.block_and_stop_unit(self.paths, self.unit, stop) if self.blocks else stop,)

    def explain(self, rt: Runtime) -> Explained:
        title = _("stop the unit {unit} and its container {name}", unit=self.unit, name=self.name)
        if self.blocks:
            title = _("block the unit {unit}, and stop it and its container {name}", unit=self.unit, name=self.name)
        return self.explain_actions(
            title,
            "" if self.blocks else _("the unit is blocked"),
            _("the unit is stopped, and no container is named {name}", name=self.name),
            rt=rt,
        )

    def describe_result(self) -> str:
        return ", ".join([self.unit, *(target.keep_as for target in self.targets)])


@dataclass(frozen=True)
class ReleaseUnit(Step):
    """Unblock a unit, and start it if `starts`, which means that it was active before it was blocked.

    `remakes`: the unit recreates its container (`name`) when it starts. `waits`: wait until a linearizable read
    succeeds.
    """

    words: ClassVar[str] = _("unblock the unit")
    tasks: ClassVar[tuple[str, ...]] = ("start",)

    unit: str
    name: str
    starts: bool
    remakes: bool
    waits: bool = True

    def unblock_action(self, rt: Runtime) -> Action:
        return rt.release_unit(self.paths, self.unit, self.name, remakes=self.remakes)

    def explain(self, rt: Runtime) -> Explained:
        how = _("start it") if self.starts else _("leave it stopped, as it was")
        if self.starts and self.remakes:
            how += _(", which recreates {name} with the unit's own command on the current data", name=self.name)
        after = _("a linearizable read succeeds") if self.waits else ""
        return build_explanation(
            _("unblock the unit {unit}: {action}", unit=self.unit, action=how), [self.unblock_action(rt)], "", after
        )

    def longest_wait(self) -> float:
        return limits.HEALTHY if self.waits else 0.0
