"""Keep the hosts that a plan leaves out from coming back as a second cluster, and advise how to bring them back.

A fence does not last: an installer creates etcd's container again wherever it finds none. So their data is moved to the
backup. Enough of them can still found an empty cluster, and a dead host keeps its data, so the operator is warned too.
"""

from collections.abc import Collection, Sequence
from dataclasses import replace

from fleetrecover.cluster.members import quorum, voting_members
from fleetrecover.diagnosis.rules.disks import data_move_findings
from fleetrecover.diagnosis.suggestions import then_recover
from fleetrecover.language import RECOVER, Rerun, _, ngettext
from fleetrecover.next_steps import Advice, NextStep, as_advice
from fleetrecover.planning.context import PlanContext
from fleetrecover.planning.data_layout import why_data_is_unmovable
from fleetrecover.planning.run_record import plan_backup
from fleetrecover.steps import Step


def plan_left_out_backups(ctx: PlanContext) -> dict[str, list[Step]]:
    """Return the lane that backs up the data of each host that is left out, where it can be moved. It follows the fence."""
    lanes: dict[str, list[Step]] = {}
    for node in ctx.reachable_nodes:
        if node.name not in ctx.left_out or not node.has_member_data:
            continue
        if node.data is None or node.data.absent is not None or why_data_is_unmovable(ctx, node):
            continue
        if any(data_move_findings(ctx.survey, node)):
            continue
        lanes[node.name] = [plan_backup(ctx, node)]
    return lanes


def note_second_cluster_risk(ctx: PlanContext, *, rebuilds: bool) -> tuple[str, ...]:
    """Return the hosts and members that stay outside the cluster if they could form a quorum, and add the plan's warning.

    A plan that `rebuilds` the cluster drops every member that takes no part. Any other drops only the dead.
    """
    voters = voting_members(ctx.members)
    if rebuilds:
        dropped = [member for member in voters if member.host is None or member.host in ctx.left_out]
    else:
        dropped = [member for member in voters if member.is_named_in(ctx.options.dead)]
    remaining = {member.host for member in voters if member not in dropped}
    hosts = [node.name for node in ctx.survey.nodes if node.name in ctx.left_out and node.name not in remaining]
    # With their data they need a quorum of the old members. Without it, they need one of the hosts that the installer lists.
    if len(dropped) < quorum(len(voters)) and len(hosts) < quorum(len(ctx.survey.nodes)):
        return ()
    outside = (*hosts, *(member.label for member in dropped if member.host is None))
    ctx.notes.append(second_cluster_note(outside))
    return outside


def second_cluster_note(names: Sequence[str]) -> str:
    """Return the warning about a second cluster as a note for the plan."""
    return _("{warning}. Bring them back only as the last screen says", warning=second_cluster_warning(names))


def second_cluster_warning(names: Sequence[str]) -> str:
    """Return the warning about hosts that are not members, and are enough for a quorum of their own."""
    return _("{hosts} can form a second cluster if a boot or an installer starts etcd there", hosts=", ".join(names))


def return_hosts_advice(
    absent_hosts: Sequence[str],
    *,
    second_cluster: Sequence[str],
    recover: Rerun = RECOVER,
    lossless_hosts: Collection[str] = (),
) -> Advice:
    """Return the advice that brings the `absent_hosts` back. One that returns alone is added before it can meet the others.

    `second_cluster` are the hosts that could form a quorum of their own. The cluster is known to have every write of the
    `lossless_hosts`.
    """
    steps, rest = [], list(absent_hosts)
    while second_cluster and len(rest) > 1:
        host = rest.pop(0)
        start = then_recover(_("start only {host}", host=host), Rerun(recover.arguments, tuple(rest)))
        steps.append(replace(start, hosts=(host,)))
    if rest:
        steps.append(replace(then_recover(_("start {hosts}", hosts=", ".join(rest)), recover), hosts=tuple(rest)))
    advice = as_advice(*steps)
    if any(name not in lossless_hosts for name in absent_hosts):
        keep = ngettext(
            "Keep its disk if you can: it may hold lost writes.",
            "Keep their disks if you can: they may hold lost writes.",
            len(absent_hosts),
        )
        advice += Advice(later=(NextStep(keep, hosts=tuple(absent_hosts)),))
    if not second_cluster:
        return advice
    warning = _("{sentence}.", sentence=second_cluster_warning(second_cluster))
    if len(absent_hosts) > 1:
        warning = _("Do not start {hosts} together: they can form a second cluster.", hosts=", ".join(second_cluster))
    return replace(advice, warnings=(warning,))
