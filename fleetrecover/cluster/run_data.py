"""What a run has done to a node's member, and where its data is: in the data directory, or in the run's backup."""

from fleetrecover.cluster.options import Remedy
from fleetrecover.facts import RESTORE, NodeFacts, Role, RunDir


def is_reset_copy_installed(node: NodeFacts, run: str) -> bool:
    """Return whether the survivor's data directory holds the copy that the run has reset and verified."""
    run_dir = node.run_dir(run)
    # The proof alone is not enough: an undo by an older release restores the original, with its dead members, and
    # leaves the proof behind.
    if run_dir is None or run_dir.proof is None or not run_dir.original or not node.has_member_data:
        return False
    log = node.log
    return not run_dir.has_pending_copy and (
        log is None or (log.node_id, log.cluster_id) == (run_dir.proof.member_id, run_dir.proof.cluster_id)
    )


def should_read_from_backup(node: NodeFacts, run_dir: RunDir) -> bool:
    """Return whether a node's evidence is the open run's `original/` backup instead of its data directory.

    On the survivor that holds until the verified copy is in place, whatever else was put there meanwhile. On any other
    node it holds until the node has new data. A restore has no survivor.
    """
    if run_dir.manifest is None or not run_dir.original or run_dir.is_closed:
        return False
    in_place = node.has_member_data
    if run_dir.manifest.is_on_survivor(node.name) and run_dir.manifest.kind != RESTORE:
        return not (in_place and run_dir.proof and not run_dir.has_pending_copy)
    return not in_place


def find_backup_to_read(node: NodeFacts) -> RunDir | None:
    """Return the directory of the latest open run whose backup is the node's evidence; None if the data is in place."""
    return max(
        (run_dir for run_dir in node.run_dirs if should_read_from_backup(node, run_dir)),
        key=lambda run_dir: run_dir.run,
        default=None,
    )


def was_read_from_backup(node: NodeFacts) -> bool:
    """Return whether the node's log and database were read from an open run's backup, not from what its etcd runs on."""
    return find_backup_to_read(node) is not None


def find_run_using_node_data(node: NodeFacts) -> RunDir | None:
    """Return the directory of an unfinished run that holds the node's data or recovers from it.

    Moving such data away by hand does not help, because the run would bring it back.
    """
    in_place = node.has_member_data
    return next(
        (
            run_dir
            for run_dir in node.run_dirs
            if run_dir.manifest is not None
            and (run_dir.stale or not run_dir.is_closed)
            and (
                (run_dir.original and not in_place)
                or (has_fixed_survivor(run_dir) and run_dir.manifest.survivor == node.name)
            )
        ),
        None,
    )


def has_fixed_survivor(run_dir: RunDir) -> bool:
    """Return whether a reset has moved data in this directory, which fixes the run's survivor."""
    resets = run_dir.manifest is not None and run_dir.manifest.kind == Remedy.RESET
    return resets and run_dir.has_moved_data


def has_data_for_undo_to_move(node: NodeFacts, run_dir: RunDir) -> bool:
    """Return whether an undo still has data to move on the node."""
    has_member = node.has_member_data
    return run_dir.original or run_dir.parted or run_dir.server_files or (run_dir.no_data and has_member)


def has_run_changed_member(node: NodeFacts, run_dir: RunDir) -> bool:
    """Return whether the run has begun to stop the node's member, or has moved its data.

    A member that is merely down does not count, because it may have failed by itself since the run began.
    """
    if run_dir.has_moved_data or run_dir.discarded or run_dir.withdrawn or has_data_for_undo_to_move(node, run_dir):
        return True
    # An undo restores the name and the restart policy first, so only this mark shows that a start is still due.
    if run_dir.undoing:
        return True
    for container in node.containers:
        is_renamed_or_created = container.run == run_dir.run and container.created_for_role is not Role.ISOLATED
        # A fence begins by disabling the restart policy.
        lost_policy = container.restart_policy == "no" and run_dir.policies.get(container.id, "no") != "no"
        was_stopped = run_dir.began_stopping and container.id in run_dir.ran and not container.is_running
        if is_renamed_or_created or lost_policy or was_stopped:
            return True
    return any(unit.held_by == run_dir.run and unit.was_active and not unit.active for unit in node.starters)
