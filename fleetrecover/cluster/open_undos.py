"""Decide from the hosts whether an interrupted undo has begun, which means that it has stopped a member or moved data.

The file `undoing` shows only that the operator has confirmed it. An undo that got no further is idle, and binds nobody:
the cluster has served on, and finishing that undo would discard every write since.
"""

from __future__ import annotations

from dataclasses import replace

from fleetrecover.cluster.run_data import has_data_for_undo_to_move
from fleetrecover.cluster.runs import Run, list_runs
from fleetrecover.facts import NodeFacts, RunDir, Survey, mark_permanent_containers


def resolve_open_undos(survey: Survey) -> Survey:
    """Return the survey in which an idle undo is only an `idle_undo`, and any other has opened its run again."""
    marked = [run for run in list_runs(survey) if run.hosts_with_open_undo]
    if not marked:
        return survey
    # A host that cannot be read may be the one on which the undo has begun.
    idle = {run.id for run in marked if not list_unread_hosts(survey) and not has_undo_changed_hosts(survey, run)}

    def resolve(run_dir: RunDir) -> RunDir:
        if not run_dir.undoing:
            return run_dir
        if run_dir.run in idle:
            return replace(run_dir, undoing=False, undo_raises=None, idle_undo=True)
        return replace(run_dir, finished=False)

    nodes = []
    for node in survey.nodes:
        run_dirs = tuple(map(resolve, node.run_dirs))
        nodes.append(replace(node, run_dirs=run_dirs, containers=mark_permanent_containers(node.containers, run_dirs)))
    return replace(survey, nodes=tuple(nodes))


def list_unread_hosts(survey: Survey) -> list[str]:
    """Return the hosts whose instances or run directories could not be read."""
    return [node.name for node in survey.nodes if not node.is_accessible or node.data is None or node.data.absent]


def list_idle_undos(survey: Survey) -> list[Run]:
    """Return the runs whose undo was interrupted before it began."""
    return [run for run in list_runs(survey) if any(run_dir.idle_undo for __, run_dir in run.dirs)]


def has_undo_changed_hosts(survey: Survey, run: Run) -> bool:
    """Return whether the hosts that were read show that the run's undo may have stopped a member or moved data."""
    if run.is_undone_anywhere or any(each.undoes == run.id for each in list_runs(survey)):
        return True
    if any(run_dir.withdrawn or run_dir.parted for __, run_dir in run.dirs):
        return True
    # The undo writes its file on a host before it does anything else there.
    with_data = [(node, run_dir) for node, run_dir in run.dirs if run_dir.undoing and node.has_member_data]
    installed = [(node, run_dir) for node, run_dir in with_data if has_data_for_undo_to_move(node, run_dir)]
    if installed:
        # No data is moved before every member is stopped, so the run has left the other hosts as they are.
        return any(_is_member_fenced(node, run_dir) for node, run_dir in installed)
    # Data that was put back onto an empty disk looks like data that the run never moved.
    return bool(with_data)


def _is_member_fenced(node: NodeFacts, run_dir: RunDir) -> bool:
    """Return whether the undo has begun to stop the member. One that is merely down may have failed by itself."""
    if any((container.run or "") > run_dir.run for container in node.containers):
        return False  # a later run has fenced it, and could not remove the undo's file from a read-only disk
    current = [each for each in node.containers if each.name_before_backup is None and not each.is_isolated]
    if not current:
        # An undo removes only an instance that the run or a unit has created. It renames any other.
        is_held = any(unit.held_by == run_dir.run for unit in node.starters)
        return bool(node.containers) or not run_dir.names or is_held
    # A fence begins by disabling the restart policy.
    for container in current:
        had_policy = run_dir.policies.get(container.id, "no") != "no"
        is_own_and_stopped = container.created_by_run == run_dir.run and not container.is_running
        if container.restart_policy == "no" and (had_policy or is_own_and_stopped):
            return True
    # Another instance under its own name, such as a stopped `etcd-old`, must not hide the fenced one.
    was_renamed = any(each.run == run_dir.run and each.name_before_backup for each in node.containers)
    return was_renamed and not any(each.runs_or_autostarts for each in current)
