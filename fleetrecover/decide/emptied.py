"""PURE: a cluster that serves less than it had: its disks were emptied and etcd has begun anew, while everything looks whole."""

from __future__ import annotations

from collections.abc import Sequence

from fleetrecover.decide.finding import Finding, Severity
from fleetrecover.decide.sides import never_written, revision_of
from fleetrecover.decide.words import Remedy
from fleetrecover.facts import Keep, NodeFacts, Survey

EMPTY = "nothing-written"
LESS = "less-than-before"


def emptied(survey: Survey, live: Sequence[NodeFacts]) -> Finding | None:
    """That what serves is empty, or has fewer revisions than the last run has left there; None where neither is seen.

    A revision never falls, but where data is lost or an older snapshot is restored.
    """
    revision = max(revision_of(node) or 0 for node in live)
    last, names = _last_run(survey), ", ".join(node.name for node in live)
    verb = "serves" if len(live) == 1 else "serve"
    restore = "`fleetrecover snapshot list` shows what can be restored"
    if last is not None and last.proof is not None and revision < last.proof.revision:
        message = (
            f"{names} {verb} revision {revision:,}, and run {last.run} ended with revision {last.proof.revision:,}: data was "
            "lost since, or an older snapshot was restored by hand"
        )
        return Finding(Severity.WARNING, None, LESS, message, f"{restore}; clean no run before")
    if all(never_written(node) for node in live):
        message = f"the cluster that {names} {verb} is empty: nothing was ever written to it"
        return Finding(Severity.INFO, None, EMPTY, message, f"if it is not new: {restore}")
    return None


def _last_run(survey: Survey) -> Keep | None:
    """The youngest reset or restore that was finished and not taken back, as the node says that has its proof."""
    keeps = [keep for node in survey.nodes for keep in node.keeps if keep.pin and keep.pin.kind != Remedy.REPAIR]
    over = [keep for keep in keeps if keep.finished and not keep.undone]
    return max(over, key=lambda keep: (keep.run, keep.proof is not None), default=None)
