"""Steps that maintain a run's record on a node."""

from dataclasses import KW_ONLY, asdict, dataclass, replace
from typing import ClassVar

from fleetrecover.facts import Proof, RunManifest
from fleetrecover.language import _
from fleetrecover.runtime import Runtime
from fleetrecover.shell import actions, restore, seed, units
from fleetrecover.shell.base import Action
from fleetrecover.shell.bump import BUMPED
from fleetrecover.shell.paths import RunPaths
from fleetrecover.steps.base import ActionStep, Explained, Step, build_explanation, reunite_wal_actions


@dataclass(frozen=True)
class OpenRun(ActionStep):
    """Create the run's directory, record the survivor, and save the state of the containers."""

    words: ClassVar[str] = _("record run state")
    tasks: ClassVar[tuple[str, ...]] = ("fence",)

    manifest: RunManifest
    containers: tuple[str, ...]
    _: KW_ONLY
    records_containers: bool = True  # False while a unit may still recreate them

    def actions(self, rt: Runtime) -> tuple[Action, ...]:
        opening = actions.create_run_dir(self.paths, asdict(replace(self.manifest, host=self.node)))
        if not self.records_containers:
            return (opening,)
        return opening, rt.record(self.paths, self.containers, self.data)

    def explain(self, rt: Runtime) -> Explained:
        title = _("record run state and the current containers")
        return replace(self.explain_actions(title, after=_("the record can be read back"), rt=rt), outline=())

    def describe_result(self) -> str:
        return self.paths.root


def _closing_actions(step: Step, rt: Runtime) -> tuple[Action, ...]:
    """Return what is due before a run is closed."""
    return (*reunite_wal_actions(step, rt), *_settle_dependents_actions(rt))


def _settle_dependents_actions(rt: Runtime) -> tuple[Action, ...]:
    """Start what systemd has stopped along with a service. A unit that starts a container does so at its release."""
    return (units.settle_dependent_units(),) if rt.name == "systemd" else ()


@dataclass(frozen=True)
class FinishRun(ActionStep):
    """Mark the run as finished on the node. `proof` is the proof of its reset, if it had one."""

    words: ClassVar[str] = _("mark the run as finished")

    proof: Proof | None = None

    def actions(self, rt: Runtime) -> tuple[Action, ...]:
        proof = asdict(self.proof) if self.proof is not None else None
        staged = (seed.remove_temporary_copy(self.paths, BUMPED),) if self.proof is not None and self.proof.bump else ()
        return (*_closing_actions(self, rt), *staged, actions.mark_run_state(self.paths, "finished", proof))

    def explain(self, rt: Runtime) -> Explained:
        return self.explain_actions(_("mark the run as finished"), _("the final verification passed"), rt=rt)

    def describe_result(self) -> str:
        return self.paths.run


@dataclass(frozen=True)
class CloseEarlier(ActionStep):
    """Mark an earlier run that has no work left as finished on the node, and take over its stopped containers."""

    words: ClassVar[str] = _("close an earlier run")
    tasks: ClassVar[tuple[str, ...]] = ("fence",)

    earlier: RunPaths

    def actions(self, rt: Runtime) -> tuple[Action, ...]:
        return (
            *reunite_wal_actions(self, rt),
            actions.inherit_stopped_dependents(self.paths, self.earlier),
            actions.mark_run_state(self.earlier, "finished"),
        )

    def explain(self, rt: Runtime) -> Explained:
        title = _("mark the earlier run {run} as finished", run=self.earlier.run)
        return self.explain_actions(title, _("that run has no work left"), rt=rt)

    def describe_result(self) -> str:
        return self.earlier.run


@dataclass(frozen=True)
class BeginStop(ActionStep):
    """Record on the node that the run begins to stop members, which pauses the schedule's retention there.

    `StopDependents` writes the same file, so only a node without dependents needs this step.
    """

    words: ClassVar[str] = _("record the start of the stop")

    def actions(self, rt: Runtime) -> tuple[Action, ...]:
        return (restore.create_stopped_list(self.paths),)

    def explain(self, rt: Runtime) -> Explained:
        return self.explain_actions(self.words, rt=rt)

    def describe_result(self) -> str:
        return self.paths.run


@dataclass(frozen=True)
class WithdrawEarlier(ActionStep):
    """Undo an earlier restore that has stopped no member, and take over its stopped containers.

    With `takes_snapshot`, its copy of the snapshot becomes this run's. Otherwise the copy stays until `clean`.
    """

    words: ClassVar[str] = _("remove an earlier restore's files")
    tasks: ClassVar[tuple[str, ...]] = ("fence",)

    earlier: RunPaths
    takes_snapshot: bool = False

    def actions(self, rt: Runtime) -> tuple[Action, ...]:
        moved = (restore.inherit_snapshot(self.paths, self.earlier),) if self.takes_snapshot else ()
        return (
            actions.inherit_stopped_dependents(self.paths, self.earlier),
            restore.remove_staged_parts(self.earlier),
            *moved,
            actions.mark_run_state(self.earlier, "undone"),
        )

    def explain(self, rt: Runtime) -> Explained:
        title = _("remove the files of the earlier run {run}, and mark it as undone", run=self.earlier.run)
        return self.explain_actions(title, _("that run has stopped no member"), rt=rt)

    def describe_result(self) -> str:
        return self.earlier.run


@dataclass(frozen=True)
class RemoveStaged(ActionStep):
    """Remove what a restore has made from its snapshot. `with_snapshot` also removes the run's copy of the snapshot."""

    words: ClassVar[str] = _("remove the run's files")

    with_snapshot: bool = False

    def actions(self, rt: Runtime) -> tuple[Action, ...]:
        return (restore.remove_staged_parts(self.paths, with_snapshot=self.with_snapshot),)

    def explain(self, rt: Runtime) -> Explained:
        return self.explain_actions(self.words, _("the run has stopped no member"), rt=rt)

    def describe_result(self) -> str:
        return self.paths.root


@dataclass(frozen=True)
class BeginUndo(ActionStep):
    """Record the undo on the node before anything is changed there.

    `raises`: its plan raises the revision. `holds` and `held_index` are as in `RunDir`.
    """

    words: ClassVar[str] = _("record the start of the undo")

    raises: bool = False
    _: KW_ONLY
    holds: bool = False
    held_index: int | None = None

    def actions(self, rt: Runtime) -> tuple[Action, ...]:
        if self.holds:
            return (actions.mark_undo_open(self.paths, "hold", self.held_index),)
        return (actions.mark_undo_open(self.paths, "raise" if self.raises else "keep"),)

    def explain(self, rt: Runtime) -> Explained:
        return self.explain_actions(self.words, rt=rt)

    def describe_result(self) -> str:
        return self.paths.run


@dataclass(frozen=True)
class CancelUndo(Step):
    """Take back the idle undo of the run `earlier`: start those `dependents` that it has stopped, and unblock the `units`."""

    words: ClassVar[str] = _("cancel the interrupted undo")
    tasks: ClassVar[tuple[str, ...]] = ("fence",)

    earlier: RunPaths
    dependents: tuple[str, ...]
    units: tuple[str, ...]

    def closing_actions(self, rt: Runtime) -> tuple[Action, ...]:
        """Return what follows the start of the dependents. The mark goes last, so that an interrupted step is planned again."""
        releases = (rt.release_unit(self.earlier, unit, "", remakes=False) for unit in self.units)
        return (*releases, *_settle_dependents_actions(rt), actions.remove_undo_mark(self.earlier))

    def explain(self, rt: Runtime) -> Explained:
        title = _("cancel the undo of run {run}, and start the dependents that it has stopped", run=self.earlier.run)
        starts = [rt.start_dependents(self.dependents)] if self.dependents else []
        return build_explanation(title, [*starts, *self.closing_actions(rt)], _("that undo has stopped no member"), "")


@dataclass(frozen=True)
class MarkUndone(ActionStep):
    """Mark the run as undone on the node."""

    words: ClassVar[str] = _("mark the run as undone")

    def actions(self, rt: Runtime) -> tuple[Action, ...]:
        return (*_closing_actions(self, rt), actions.mark_run_state(self.paths, "undone"))

    def explain(self, rt: Runtime) -> Explained:
        return self.explain_actions(_("mark the run as undone"), rt=rt)

    def describe_result(self) -> str:
        return self.paths.run


@dataclass(frozen=True)
class RemoveRun(ActionStep):
    """Remove the run's directory. `frees` is in bytes."""

    words: ClassVar[str] = _("delete the run's backups")

    frees: int

    def actions(self, rt: Runtime) -> tuple[Action, ...]:
        return (actions.remove_run(self.paths),)

    def explain(self, rt: Runtime) -> Explained:
        title = _("remove {root} ({frees:,.1f} MB)", root=self.paths.root, frees=self.frees / 1e6)
        return self.explain_actions(title, _("the cluster is healthy"), _("it is removed"), rt=rt)

    def describe_result(self) -> str:
        return f"{self.frees / 1e6:,.1f} MB"
