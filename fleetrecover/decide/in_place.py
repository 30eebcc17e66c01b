"""PURE: whether what lies in a node's data directory is what a run has made, or still the evidence."""

from __future__ import annotations

from fleetrecover.facts import RESET, RESTORE, Keep, NodeFacts, Survey


def adopted(node: NodeFacts, run: str) -> bool:
    """Whether the copy that the run has reset and proven is in the survivor's place already.

    The copy is there only while the original lies kept: when undo has put that back, what is in place is the original,
    with the dead in it, though a version before this one left the proof beside it. And it is the member of which the
    proof is.
    """
    keep = node.keep(run)
    if keep is None or keep.proof is None or not keep.original or not node.has_member:
        return False
    log = node.log
    return not keep.copying and (
        log is None or (log.node_id, log.cluster_id) == (keep.proof.member_id, keep.proof.cluster_id)
    )


def evidence_moved(node: NodeFacts, keep: Keep) -> bool:
    """Whether an open run's original/ is the evidence, and not what lies in place.

    On the survivor it is until the proven copy has been adopted, whatever somebody else may have put in place meanwhile;
    on a joiner until it has new data. A restore has chosen a snapshot and no survivor: all its hosts are as joiners.
    """
    if keep.pin is None or not keep.original or keep.closed:
        return False
    in_place = node.has_member
    if keep.pin.chose(node.name) and keep.pin.kind != RESTORE:
        return not (in_place and keep.proof and not keep.copying)
    return not in_place


def moved_by(node: NodeFacts) -> Keep | None:
    """What the open run keeps that has moved a node's evidence, the youngest if several have; None where it lies in place."""
    return max((keep for keep in node.keeps if evidence_moved(node, keep)), key=lambda keep: keep.run, default=None)


def can_undo(survey: Survey, run: str) -> bool:
    """Whether a hint may offer `undo` for an open run: it is refused for a repair while the cluster has a quorum."""
    kept = [(keep, keep.pin) for node in survey.nodes if (keep := node.keep(run)) is not None and keep.pin]
    repairs = any(pin.kind not in (RESET, RESTORE) and not pin.names_only for _, pin in kept)
    resets = any(pin.kind == RESET and keep.moved for keep, pin in kept)
    return not survey.healthy or not repairs or resets
