"""Plan what follows from an alarm: freeing space under NOSPACE, and warning the clients of a CORRUPT member."""

from collections.abc import Sequence

from fleetrecover.cluster.distributions import lacks_etcd_binaries
from fleetrecover.cluster.instances import own_container
from fleetrecover.cluster.obstacles import SPACE_MARGIN
from fleetrecover.cluster.options import Remedy
from fleetrecover.cluster.symptoms import CORRUPT, DEFAULT_QUOTA, NOSPACE, raised_alarm_kinds
from fleetrecover.diagnosis.quorum_held import would_clear_nospace_alarm
from fleetrecover.diagnosis.rules.distributions import require_etcd_binaries
from fleetrecover.errors import Refused
from fleetrecover.facts import NodeFacts, Survey
from fleetrecover.language import _
from fleetrecover.planning.context import PlanContext
from fleetrecover.planning.run_record import plan_open_run
from fleetrecover.steps import FreeSpace, OpenRun, Stage, Step, build_stage

SPACE = "space"
"""The name of the stage that frees space."""


def with_free_space_stage(ctx: PlanContext, stages: list[Stage | None], joins: Sequence[str]) -> list[Stage | None]:
    """Append the stage that clears the alarm NOSPACE, one member at a time, since a defragmenting member does not serve."""
    sources = ctx.survey.healthy_nodes or ([ctx.survivor_node] if ctx.rebuilds_cluster else ctx.reachable_nodes)
    raised = raised_alarm_kinds(sources)
    if not (
        would_clear_nospace_alarm(ctx.survey)
        if ctx.survey.healthy_nodes
        else NOSPACE in raised and CORRUPT not in raised
    ):
        return stages
    ctx.notes.append(_("to clear the alarm NOSPACE, the history is compacted away; every key keeps its current value"))
    if ctx.remedy is Remedy.START or (ctx.reseeds_cluster and joins):
        return stages  # the repair that follows does it
    nodes = [node for node in ctx.reachable_nodes if node.name not in ctx.left_out and not ctx.is_dead(node)]
    _require_can_defragment(ctx.survey, nodes)
    opened = {step.node for part in stages if part for step in part.steps if isinstance(step, OpenRun)}
    lane: list[Step] = [
        step for node in nodes if node.name not in opened for step in plan_open_run(ctx, node, ctx.survivor)
    ]
    lane += [
        FreeSpace(*ctx.step_location(node), quota=_member_quota_bytes(ctx, node), last=node is nodes[-1])
        for node in nodes
    ]
    return [*stages, build_stage(SPACE, _("Compact, defragment and disarm NOSPACE"), [lane])]


def _require_can_defragment(survey: Survey, nodes: Sequence[NodeFacts]) -> None:
    """Raise Refused if a node cannot defragment. How much room it needs is known only after the compaction."""
    if any(lacks_etcd_binaries(survey, node) for node in nodes):
        require_etcd_binaries(survey)
    for node in nodes:
        if node.is_healthy and node.data is not None and node.data.free < SPACE_MARGIN:
            raise Refused.with_nothing_changed(
                _(
                    "{node} cannot defragment its database: only {free:,.0f} MB are free in {path}",
                    node=node.name,
                    free=node.data.free / 1e6,
                    path=node.data.path,
                ),
                hint=_("free some space there, then run `{plain_recover}`"),
            )


def _member_quota_bytes(ctx: PlanContext, node: NodeFacts) -> int:
    """Return a member's quota in bytes, which is negative if it has none. A host without an instance gets another's."""
    configs = (own.config for each in (node, *ctx.survey.nodes) if (own := own_container(ctx.survey, each)))
    return next((config.quota_backend_bytes for config in configs if config is not None), 0) or DEFAULT_QUOTA


def stale_clients_warning(survey: Survey) -> str:
    """Return the warning for the clients of members that have served other content than is kept, or ""."""
    differing = [node.name for node in survey.healthy_nodes if node.damage and survey.same_content]
    if not differing:
        return ""
    return _(
        "Restart the clients of {members}, such as kube-apiserver: they may have cached the content that is replaced.",
        members=", ".join(differing),
    )
