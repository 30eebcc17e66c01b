"""Keep the hosts that a plan leaves out from coming back as a second cluster, and advise how to bring them back.

A fence does not last: an installer creates etcd's container again wherever it finds none. So their data is moved to the
backup. Enough of them can still found an empty cluster, and a dead host keeps its data, so the operator is warned too.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence

from fleetrecover.cluster.members import quorum, voting_members
from fleetrecover.diagnosis.rules.disks import data_move_findings
from fleetrecover.diagnosis.suggestions import RECOVER, Rerun
from fleetrecover.language import _, ngettext
from fleetrecover.language.message import join_paragraphs, join_steps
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


def responding_hosts_advice(hosts: Sequence[str], absent_hosts: Sequence[str]) -> list[str]:
    """Return the step for hosts that are up but are not members, if there are any. Starting them cannot help."""
    if not hosts:
        return []
    diagnose = Rerun(("diagnose", "-v"), tuple(absent_hosts))
    return [_("follow the → that `{diagnose}` shows for {hosts}", diagnose=diagnose, hosts=", ".join(hosts))]


def return_hosts_advice(
    absent_hosts: Sequence[str],
    *,
    second_cluster: Sequence[str],
    installer: str,
    first_steps: Sequence[str] = (),
    recover: Rerun = RECOVER,
    lossless_hosts: Collection[str] = (),
) -> str:
    """Return the steps that bring the `absent_hosts` back, after the `first_steps`. All commands share this advice.

    `second_cluster` are the hosts that could form a quorum of their own. `installer` is advice on using the installer.
    The cluster is known to have every write of the `lossless_hosts`.
    """
    steps = [*first_steps, *_describe_host_return_steps(absent_hosts, recover, one_by_one=bool(second_cluster))]
    disk_advice = ""
    if any(name not in lossless_hosts for name in absent_hosts):
        disk_advice = ngettext(
            "Keep its disk if you can: it may hold lost writes.",
            "Keep their disks if you can: they may hold lost writes.",
            len(absent_hosts),
        )
    if second_cluster and len(absent_hosts) > 1:
        warning = _("Do not start {hosts} together: they can form a second cluster.", hosts=", ".join(second_cluster))
    else:
        warning = _("{sentence}.", sentence=second_cluster_warning(second_cluster)) if second_cluster else ""
    todo = _("{sentence}.", sentence=steps[0]) if len(steps) == 1 else join_steps(steps)
    return join_paragraphs([warning, todo, disk_advice, installer])


def _describe_host_return_steps(hosts: Sequence[str], recover: Rerun, *, one_by_one: bool) -> list[str]:
    """Return the steps for absent hosts. One that returns alone is added before it can meet the others."""
    steps, rest = [], list(hosts)
    while one_by_one and len(rest) > 1:
        host = rest.pop(0)
        without_rest = Rerun(recover.arguments, tuple(rest))
        steps.append(_("start only {host}, then run `{recover}`", host=host, recover=without_rest))
    if rest:
        steps.append(_("start {hosts}, then run `{recover}`", hosts=", ".join(rest), recover=recover))
    return steps
