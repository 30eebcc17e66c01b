"""Check that the confirmed plan still holds once every etcd is stopped and its log is final."""

from __future__ import annotations

from collections.abc import Collection

from fleetrecover.cluster.members import quorum
from fleetrecover.diagnosis.suggestions import recover_from
from fleetrecover.errors import StoppedPartWay
from fleetrecover.facts import Survey
from fleetrecover.language import _, joined
from fleetrecover.planning.plan import Plan
from fleetrecover.steps import OpenRun, StopNeighbours
from fleetrecover.survivor.choice import Choice, ProofKind


def check_agreement(agreed: Plan, choice: Choice | None, fresh: Plan | None, judged: Choice | None) -> Plan:
    """Return the fresh plan if it has the confirmed survivor and method, no weaker proof, and nothing left to fence.

    `agreed` and `choice` were confirmed; `fresh` and `judged` come from a survey of the stopped nodes, whose logs are
    final. Raises StoppedPartWay otherwise: etcd is stopped, but no data has been moved.
    """
    undo = _("`fleetrecover undo` to start etcd again")
    if fresh is None or fresh.survivor != agreed.survivor:
        other = (fresh.survivor if fresh else None) or "nobody"
        raise StoppedPartWay(
            _(
                "the survivor changed after etcd was stopped: the WALs now point to {other}, not {survivor}. etcd is "
                "stopped, and no data was moved",
                other=other,
                survivor=agreed.survivor,
            ),
            hint=_("run the same command again to review and confirm the new plan, or {undo}", undo=undo),
        )
    if fresh.method is not None and agreed.method is not None and fresh.method.name != agreed.method.name:
        raise StoppedPartWay(
            _(
                "the method changed from {agreed} to {method} after etcd was stopped; no data was moved",
                agreed=agreed.method.name,
                method=fresh.method.name,
            ),
            hint=_("run the same command again to review and confirm the new plan, or {undo}", undo=undo),
        )
    was_proven = choice is not None and choice.proof is ProofKind.COMPLETE
    if was_proven and judged is not None and judged.proof is not ProofKind.COMPLETE:
        raise StoppedPartWay(
            _(
                "after etcd was stopped, {survivor} is no longer proven to have every acknowledged write: {reason}; "
                "no data was moved",
                survivor=agreed.survivor,
                reason=_why_not(judged),
            ),
            hint=_("run the same command again to review and confirm the possible data loss, or {undo}", undo=undo),
        )
    again = fresh.stage("fence")
    # The final WALs may change what the run records, and a dependent that still runs has no data. Neither is an etcd.
    stopping = (
        {step.node for step in again.steps if not isinstance(step, OpenRun | StopNeighbours)}
        if again is not None
        else set()
    )
    if stopping:
        nodes = ", ".join(sorted(stopping))
        raise StoppedPartWay(
            _("something else restarted etcd on {nodes} after it was stopped; no data was moved", nodes=nodes),
            hint=_("stop whatever starts etcd (Rancher, RKE, a kubelet, cron), then run the same command again"),
        )
    return fresh


def check_caught_up(survey: Survey, survivor: str, given_up: Collection[str]) -> None:
    """Raise StoppedPartWay if the survivor's side, which served until the fence, may have committed writes without it."""
    logs = {node.name: node.log for node in survey.nodes if node.log is not None and node.name not in given_up}
    own = logs[survivor]
    ahead = [name for name, log in logs.items() if log.last > own.last]
    if len(ahead) >= quorum(len(own.configuration_at_end.voters)):
        best = max(ahead, key=lambda name: logs[name].last)
        raise StoppedPartWay(
            _(
                "{survivor} lacks the last writes of {others}. etcd is stopped, and no data was moved",
                survivor=survivor,
                others=", ".join(ahead),
            ),
            hint=f"`{recover_from(best)}`",
        )


def _why_not(choice: Choice) -> str:
    """Return why a choice is not proven: too few logs, or the doubts that they raise."""
    if choice.logs_read < choice.logs_needed or not choice.doubts:
        return _(
            "{logs_read} of the {logs_needed} required WALs can be used as evidence",
            logs_read=choice.logs_read,
            logs_needed=choice.logs_needed,
        )
    return joined("; ", choice.doubts)
