"""Check that the confirmed plan still holds once every etcd is stopped and its log is final."""

from collections.abc import Collection
from itertools import takewhile

from fleetrecover.cluster.histories import History
from fleetrecover.cluster.members import quorum
from fleetrecover.cluster.replica import loss_of_replacing
from fleetrecover.errors import StoppedPartWay
from fleetrecover.facts import Survey
from fleetrecover.language import Ours, _, format_commands, join_text
from fleetrecover.planning.plan import Plan
from fleetrecover.steps import BackUpData, OpenRun, Stage, StageName, StopDependents, build_stage
from fleetrecover.survivor.choice import Choice, ProofKind


def require_plan_still_holds(
    confirmed_plan: Plan, choice: Choice | None, new_plan: Plan | None, new_choice: Choice | None
) -> Plan:
    """Return the fresh plan if it has the confirmed survivor and method, no weaker proof, and nothing left to fence.

    `confirmed_plan` and `choice` were confirmed; `new_plan` and `new_choice` come from a survey of the stopped nodes,
    whose logs are final. Raises StoppedPartWay otherwise: etcd is stopped, but no data has been moved.
    """
    undo = _("`{undo}` to start etcd again", undo=Ours(("undo",)))
    if new_plan is None or new_plan.survivor != confirmed_plan.survivor:
        other = (new_plan.survivor if new_plan else None) or "nobody"
        raise StoppedPartWay(
            _(
                "the survivor changed after etcd was stopped: the WALs now point to {other}, not {survivor}. etcd is "
                "stopped, and no data was moved",
                other=other,
                survivor=confirmed_plan.survivor,
            ),
            hint=_("run the same command again to review and confirm the new plan, or {undo}", undo=undo),
        )
    if (
        new_plan.method is not None
        and confirmed_plan.method is not None
        and new_plan.method.name != confirmed_plan.method.name
    ):
        raise StoppedPartWay(
            _(
                "the method changed from {agreed} to {method} after etcd was stopped; no data was moved",
                agreed=confirmed_plan.method.name,
                method=new_plan.method.name,
            ),
            hint=_("run the same command again to review and confirm the new plan, or {undo}", undo=undo),
        )
    was_proven = choice is not None and choice.proof is ProofKind.COMPLETE
    if was_proven and new_choice is not None and new_choice.proof is not ProofKind.COMPLETE:
        raise StoppedPartWay(
            _(
                "after etcd was stopped, {survivor} is no longer proven to have every acknowledged write: {reason}; "
                "no data was moved",
                survivor=confirmed_plan.survivor,
                reason=_describe_why_unproven(new_choice),
            ),
            hint=_("run the same command again to review and confirm the possible data loss, or {undo}", undo=undo),
        )
    again = new_plan.find_stage(StageName.FENCE)
    # The final WALs may change what the run records, and a dependent that still runs has no data. Neither is an etcd.
    stopping = (
        {step.node for step in again.steps if not isinstance(step, OpenRun | StopDependents)}
        if again is not None
        else set()
    )
    if stopping:
        nodes = ", ".join(sorted(stopping))
        raise StoppedPartWay(
            _("something else restarted etcd on {nodes} after it was stopped; no data was moved", nodes=nodes),
            hint=_("stop whatever starts etcd (Rancher, RKE, a kubelet, cron), then run the same command again"),
        )
    return new_plan


def require_side_still_empty(confirmed: Survey, fenced: Survey, given_up: Collection[str]) -> None:
    """Raise StoppedPartWay if a side that is given up as empty took a write between the last survey and its fence."""
    shown = loss_of_replacing(map(confirmed.node, given_up))
    final = loss_of_replacing(map(fenced.node, given_up))
    if shown.is_none and not final.is_none:
        raise StoppedPartWay(
            _(
                "a client wrote to {hosts} after the plan was confirmed ({side}). No data was moved",
                hosts=", ".join(final.hosts),
                side=History(tuple(map(fenced.node, final.hosts))).describe(positions=False),
            ),
            hint=_("`{diagnose}` shows both sides, and the command that keeps each"),
        )


def split_stage_before_backup(stage: Stage, hosts: Collection[str]) -> tuple[Stage | None, Stage | None]:
    """Return the steps of these hosts that come before the backup of their data, and the rest of the stage."""
    before, rest = [], []
    for lane in stage.lanes:
        count = len(list(takewhile(lambda step: step.node in hosts and not isinstance(step, BackUpData), lane)))
        before.append(lane[:count])
        rest.append(lane[count:])
    return (
        build_stage(stage.name, _("Stop the side that is given up"), before, tuple(hosts)),
        build_stage(stage.name, stage.title, rest, tuple(stage.essential)),
    )


def require_survivor_caught_up(survey: Survey, survivor: str, given_up: Collection[str]) -> None:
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
            hint=format_commands(Ours(("recover", "--survivor", best))),
        )


def _describe_why_unproven(choice: Choice) -> str:
    """Return why a choice is not proven: too few logs, or the doubts that they raise."""
    if choice.logs_read < choice.logs_needed or not choice.doubts:
        return _(
            "{logs_read} of the {logs_needed} required WALs can be used as evidence",
            logs_read=choice.logs_read,
            logs_needed=choice.logs_needed,
        )
    return join_text("; ", choice.doubts)
