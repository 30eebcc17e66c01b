"""Plan the cancellation of an undo that has not begun. It is the first stage of every other run."""

from fleetrecover.cluster.interrupted import list_idle_undos
from fleetrecover.cluster.obstacles import cannot_write_run_files
from fleetrecover.cluster.runs import Run, run_paths
from fleetrecover.cluster.supervisors import dependent_names_of
from fleetrecover.facts import RESTORE, NodeFacts, Survey
from fleetrecover.language import _
from fleetrecover.runtime import runtime_name_of
from fleetrecover.shell.paths import DEFAULT_DATA
from fleetrecover.steps import ROLLING, CancelUndo, Stage, StageName, build_stage


def plan_cancel_idle_undos(survey: Survey, run: str) -> Stage | None:
    """Return the stage with which `run` cancels the idle undos; None if there are none."""
    lanes: dict[str, list[CancelUndo]] = {}
    for earlier in list_idle_undos(survey):
        for node, run_dir in earlier.dirs:
            if not run_dir.idle_undo or cannot_write_run_files(node):
                continue
            step = CancelUndo(
                node.name,
                run_paths(node, run),
                node.data.real if node.data else DEFAULT_DATA,
                earlier=run_paths(node, earlier.id),
                dependents=_dependents_to_start(survey, node, earlier),
                units=_units_to_unblock(node, earlier),
            )
            lanes.setdefault(node.name, []).append(step)
    return build_stage(StageName.CANCEL_UNDO, _("Cancel the interrupted undo"), list(lanes.values()))


def _dependents_to_start(survey: Survey, node: NodeFacts, earlier: Run) -> tuple[str, ...]:
    """Return the dependents that the undo may have stopped, without those that an unfinished run starts at its end."""
    # Static pods are only recorded, and keep running. Their start would restart the kubelet.
    if runtime_name_of(survey.fleet, node.host) == "static-pod":
        return ()
    names = dependent_names_of(survey.fleet, node)
    if earlier.is_over:
        return names
    return () if earlier.kind == RESTORE else tuple(name for name in names if name != ROLLING)


def _units_to_unblock(node: NodeFacts, earlier: Run) -> tuple[str, ...]:
    """Return the units that the undo has blocked, if the member serves. An unfinished run needs its own until its end.

    The unit of a member that has failed would start etcd on whatever its disk holds now. It is unblocked after the repair.
    """
    if not earlier.is_over or not node.is_healthy:
        return ()
    return tuple(unit.name for unit in node.starters if unit.held_by == earlier.id)
