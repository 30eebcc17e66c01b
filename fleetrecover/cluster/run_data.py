"""Where a node's data is during a run: in its data directory, or in the run's backup."""

from __future__ import annotations

from fleetrecover.cluster.options import Remedy
from fleetrecover.facts import RESTORE, NodeFacts, RunDir


def adopted(node: NodeFacts, run: str) -> bool:
    """Return whether the survivor's data directory holds the copy that the run has reset and verified."""
    run_dir = node.keep(run)
    # The proof alone is not enough: an undo by an older release restores the original, with its dead members, and
    # leaves the proof behind.
    if run_dir is None or run_dir.proof is None or not run_dir.original or not node.has_member:
        return False
    log = node.log
    return not run_dir.copying and (
        log is None or (log.node_id, log.cluster_id) == (run_dir.proof.member_id, run_dir.proof.cluster_id)
    )


def backup_is_evidence(node: NodeFacts, keep: RunDir) -> bool:
    """Return whether a node's evidence is the open run's `original/` backup instead of its data directory.

    On the survivor that holds until the verified copy is in place, whatever else was put there meanwhile. On any other
    node it holds until the node has new data. A restore has no survivor.
    """
    if keep.pin is None or not keep.original or keep.closed:
        return False
    in_place = node.has_member
    if keep.pin.chose(node.name) and keep.pin.kind != RESTORE:
        return not (in_place and keep.proof and not keep.copying)
    return not in_place


def evidence_backup(node: NodeFacts) -> RunDir | None:
    """Return the directory of the latest open run whose backup is the node's evidence; None if the data is in place."""
    return max(
        (run_dir for run_dir in node.keeps if backup_is_evidence(node, run_dir)),
        key=lambda run_dir: run_dir.run,
        default=None,
    )


def read_from_backup(node: NodeFacts) -> bool:
    """Return whether the node's log and database were read from an open run's backup, not from what its etcd runs on."""
    return evidence_backup(node) is not None


def run_using_data(node: NodeFacts) -> RunDir | None:
    """Return the directory of an unfinished run that holds the node's data or recovers from it.

    Moving such data away by hand does not help, because the run would bring it back.
    """
    in_place = node.has_member
    return next(
        (
            run_dir
            for run_dir in node.keeps
            if run_dir.pin is not None
            and (run_dir.stale or not run_dir.closed)
            and ((run_dir.original and not in_place) or (pins_survivor(run_dir) and run_dir.pin.survivor == node.name))
        ),
        None,
    )


def pins_survivor(keep: RunDir) -> bool:
    """Return whether a reset has moved data in this directory, which fixes the run's survivor."""
    resets = keep.pin is not None and keep.pin.kind == Remedy.RESET
    return resets and keep.moved


def moves(node: NodeFacts, keep: RunDir) -> bool:
    """Return whether an undo still has data to move on the node."""
    has_member = node.has_member
    return keep.original or keep.parted or (keep.no_data and has_member)
