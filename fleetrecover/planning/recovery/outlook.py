"""Name what a recovery may do beyond the steps of its plan, so that the operator has seen it before the question.

A start or a reseed only brings the quorum back. The repair that follows is planned from a new survey, and is foreseen
here by the repair's own rules. Nothing here changes a step, so a saved plan keeps its fingerprint.
"""

from collections.abc import Collection, Iterator, Sequence

from fleetrecover.cluster.distributions import needs_kubeadm_join
from fleetrecover.cluster.members import ClusterMember
from fleetrecover.cluster.options import Remedy
from fleetrecover.cluster.supervisors import units_starting_etcd
from fleetrecover.facts import NodeFacts
from fleetrecover.language import _, join_text, ngettext
from fleetrecover.planning.context import PlanContext
from fleetrecover.planning.recovery.election import find_most_up_to_date_node
from fleetrecover.planning.recovery.repair import list_lost_members, reason_against_restart
from fleetrecover.steps import HoldUnit, Stage, StageName, Step


def describe_dropped_members(ctx: PlanContext, joins: Collection[str]) -> str:
    """Name the members that a rebuilt cluster no longer has. The hosts in `joins` get new ones."""
    if not ctx.rebuilds_cluster:
        return ""
    removed = [member.label for member in ctx.members if member.host is None or member.host in ctx.left_out]
    replaced = [member.label for member in ctx.members if member.host in joins]
    changes = []
    if removed:
        changes.append(
            ngettext("remove member {names}", "remove members {names}", len(removed), names=", ".join(removed))
        )
    if replaced:
        changes.append(
            ngettext("replace member {names}", "replace members {names}", len(replaced), names=", ".join(replaced))
        )
    return join_text("; ", changes)


def foresee_repair(
    ctx: PlanContext, started: Sequence[str], joins: Sequence[str], steps: Sequence[Step]
) -> Stage | None:
    """Return the stage that stands for the repair after a plan's `steps`; None if nothing is known to remain for it."""
    if ctx.remedy is Remedy.START:
        changes = [*_foresee_member_changes(ctx, started), *_foresee_releases(ctx, steps)]
    elif ctx.reseeds_cluster:
        changes = [_("add {node} as a new member", node=name) for name in joins]
        learners = [member for member in ctx.members if member.learner and member.host not in (None, *joins)]
        changes += [
            _("promote {node} to voter", node=member.label) for member in learners if member.host not in ctx.left_out
        ]
    else:
        return None
    if ctx.remedy is Remedy.START or joins:
        outdated = [node for node in ctx.reachable_nodes if node.outdated_dependents and node.name not in ctx.left_out]
        changes += [_("restart the control plane on {node}", node=node.name) for node in outdated]
    if not changes:
        return None
    return Stage(StageName.REPAIR, _("Once there is a quorum, {changes}", changes=join_text("; ", changes)), ())


def _foresee_member_changes(ctx: PlanContext, started: Sequence[str]) -> Iterator[str]:
    """Yield what the repair after a start does to each member that has not been started."""
    lost = dict(list_lost_members(ctx))
    for member, why in lost.items():
        yield _describe_removal(member, why)
    members = {member.host: member for member in ctx.members if member not in lost}
    contact = find_most_up_to_date_node(ctx.survey, started)
    for node in ctx.survey.nodes:
        if node.name not in started and node.is_accessible and not ctx.is_dead(node):
            yield from _foresee_host_repair(ctx, node, members.get(node.name), contact)


def _foresee_host_repair(
    ctx: PlanContext, node: NodeFacts, member: ClusterMember | None, contact: NodeFacts
) -> Iterator[str]:
    if member is None:
        if node.name not in ctx.left_out:
            yield _("add {node} as a new member", node=node.name)
        return
    why = reason_against_restart(ctx, node, member, contact)
    if why is None and node.name not in ctx.left_out:
        yield _("start {node}, or replace its member if it does not run with its data", node=node.name)
    elif why is not None and needs_kubeadm_join(ctx.survey, node):
        yield _describe_removal(member, why)
    elif why is not None and node.name not in ctx.left_out:
        yield _("replace member {member} ({reason})", member=member.label, reason=why)


def _foresee_releases(ctx: PlanContext, steps: Sequence[Step]) -> Iterator[str]:
    """A start leaves the units blocked, because the repair may have to stop their members."""
    units = [unit for node in ctx.reachable_nodes for unit, __ in units_starting_etcd(ctx.survey, node).values()]
    if any(unit.held_by for unit in units) or any(isinstance(step, HoldUnit) for step in steps):
        yield _("unblock the units")


def _describe_removal(member: ClusterMember, why: str) -> str:
    return _("remove member {member} ({reason})", member=member.label, reason=why)
