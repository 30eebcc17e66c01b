"""Decide whether an undo has to raise the revision.

Clients that watch keys resume at the last revision that they saw. If the cluster comes back below it, they miss every
write until it has caught up, and get no error. The undo of a restore therefore hands the old data to a recovery of its own,
which raises the revision on a copy, and keeps the old data as its backup. That recovery rebuilds all members from one, so
the restore must have recorded that they agreed.

Any other undo of a run that has served at a higher revision is refused if the old members would have a quorum. If they
would not, it holds them: they stay stopped, and the next `recover` raises the revision. With `--keep-revision` it starts
the old data, and says which clients to restart.
"""

from collections.abc import Iterable, Sequence
from dataclasses import replace

from fleetrecover.cluster.bumps import highest_served_revision
from fleetrecover.cluster.lineage import highest_original_revision
from fleetrecover.cluster.members import quorum
from fleetrecover.cluster.run_data import has_data_for_undo_to_move
from fleetrecover.cluster.runs import Run, RunState, list_runs, run_by_id
from fleetrecover.cluster.supervisors import units_starting_etcd
from fleetrecover.facts import RESET, RESTORE, NodeFacts, RunDir, Survey
from fleetrecover.planning.undo.start_order import StartOrder
from fleetrecover.steps import BeginUndo, Stage, Step


def find_raising_run(survey: Survey, run: str) -> Run | None:
    """Return the recovery that raises the revision for the undo of `run`, unless it has been rolled back anywhere."""
    for each in list_runs(survey):
        if each.undoes == run and not each.is_undone_anywhere and not each.hosts_with_open_undo:
            return each
    return None


def list_raising_runs_to_undo(survey: Survey, run: str) -> list[str]:
    """Return the recoveries of undos that must be rolled back before `run`: those of later runs, and its own if that failed."""
    own = find_raising_run(survey, run)
    return [each.id for each in list_runs(survey) if each.undoes and each.id > run and each is not own]


def would_serve_after_undo(
    survey: Survey, run: str, nodes_to_undo: Sequence[NodeFacts], start_order: StartOrder, *, was_available: bool | None
) -> bool:
    """Return whether a quorum would serve the old data. `was_available` is what a restore has recorded."""
    started = [
        node for node in nodes_to_undo if _ran_before(survey, node, run) and node.name not in start_order.not_these
    ]
    returned = [node for node in _list_members_outside_run(survey, run) if node.active_containers]
    undone = run_by_id(survey, run)
    if undone.kind != RESTORE:
        was_available = any(manifest.was_available for manifest in undone.manifests)
    # Members that had no quorum before the run get none by themselves.
    may_have_quorum = bool(returned) or was_available is not False
    return may_have_quorum and len(started) + len(returned) >= quorum(start_order.voters or len(survey.nodes))


def could_others_form_quorum(survey: Survey, run: str, start_order: StartOrder) -> bool:
    """Return whether the voters that an undo cannot hold are a quorum: absent ones, and those outside the run."""
    voters = start_order.voters or len(survey.nodes)
    absent = sum(not node.is_accessible for node in survey.nodes) + max(0, voters - len(survey.nodes))
    return absent + len(_list_members_outside_run(survey, run)) >= quorum(voters)


def _list_members_outside_run(survey: Survey, run: str) -> list[NodeFacts]:
    return [node for node in survey.nodes if node.is_accessible and node.run_dir(run) is None and node.has_member_data]


def _ran_before(survey: Survey, node: NodeFacts, run: str) -> bool:
    run_dir = node.run_dir(run)
    by_unit = any(unit.was_active_before_run for unit, __ in units_starting_etcd(survey, node).values())
    return by_unit or (run_dir is not None and bool(run_dir.ran))


def has_run_served(survey: Survey, run: str, written_since: int | None) -> bool:
    """Return whether clients are known to have been served from the data of a restore or a rebuild."""
    found = run_by_id(survey, run)
    if found.kind not in (RESET, RESTORE):
        return False
    is_serving = any(node.is_healthy and has_data_for_undo_to_move(node, run_dir) for node, run_dir in found.dirs)
    return is_serving or bool(written_since) or any(each.finished or each.reopened for __, each in found.dirs)


def is_old_data_below_served_revision(survey: Survey, run: str) -> bool:
    """Return whether every readable backup of the run is below a revision that clients may have seen."""
    return highest_original_revision(survey, run) < highest_served_revision(survey)


def has_undo_begun_to_hold(survey: Survey, runs: Iterable[str]) -> bool:
    """Return whether an undo of these runs has chosen to leave the members stopped."""
    return any(run_dir.undo_holds for run in runs for __, run_dir in run_by_id(survey, run).dirs)


def reopen_held_undo(survey: Survey, run: str) -> Survey:
    """Return the survey in which a held undo has put the data back, and has yet to start the members as they are."""

    def reopen(node: NodeFacts, run_dir: RunDir) -> RunDir:
        # A disk that was put back since is not the run's, and the undo would move it away.
        has_new_disk = run_dir.no_data and node.has_member_data
        if run_dir.run != run or not (run_dir.undone and run_dir.undo_holds) or has_new_disk:
            return run_dir
        return replace(run_dir, undone=False, undoing=True, undo_holds=False)

    nodes = (replace(node, run_dirs=tuple(reopen(node, each) for each in node.run_dirs)) for node in survey.nodes)
    return replace(survey, nodes=tuple(nodes))


def may_plan_raise(survey: Survey, run: str, later_runs: Sequence[str]) -> bool:
    """Return whether the undo may raise the revision. `later_runs` are undone with it.

    One that has begun keeps its first choice, because members that it has stopped look like members that have failed.
    """
    run_dirs = [run_dir for each in (run, *later_runs) for __, run_dir in run_by_id(survey, each).dirs]
    recorded = [run_dir.undo_raises for run_dir in run_dirs if run_dir.undoing and run_dir.undo_raises is not None]
    # The hosts disagree only if the raise was given up, and one of them missed that.
    return all(recorded) if recorded else not has_member_failed_since(survey, run)


def with_raise_recorded(stages: Iterable[Stage]) -> tuple[Stage, ...]:
    """Return the stages of an undo so that they record on the hosts that it will raise the revision."""

    def record(lane: Sequence[Step]) -> tuple[Step, ...]:
        return tuple(replace(step, raises=True) if isinstance(step, BeginUndo) else step for step in lane)

    return tuple(replace(stage, lanes=tuple(map(record, stage.lanes))) for stage in stages)


def has_member_failed_since(survey: Survey, run: str) -> bool:
    """Return whether a finished run has a member that does not serve. A raise could not finish without that member."""
    finished = run_by_id(survey, run)
    if finished.state is not RunState.FINISHED:
        return False
    return not all(node.is_healthy for node, __ in finished.dirs)


def can_raise_revision(survey: Survey, run: str) -> bool:
    """Return whether a recovery may follow the undo's first stages. Whether its copies fit shows only in its own plan."""
    # A member that is not fenced could form a quorum with the old revision.
    if not all(node.is_accessible for node in survey.nodes):
        return False
    # The raise is a reseed, which refuses a container that a unit starts.
    if any(units_starting_etcd(survey, node) for node in survey.nodes):
        return False
    undone = run_by_id(survey, run)
    was_tried = undone.is_undone_anywhere or any(each.undoes == run for each in list_runs(survey))
    # An earlier attempt has started the old data already, and raising it now would take a second outage.
    has_started = any(
        run_dir.undoing and node.running_containers and not has_data_for_undo_to_move(node, run_dir)
        for node, run_dir in undone.dirs
    )
    return not was_tried and not has_started
