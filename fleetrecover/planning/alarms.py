"""Plan what follows from an alarm: freeing space under NOSPACE, and warning the clients of a CORRUPT member."""

from __future__ import annotations

from collections.abc import Sequence

from fleetrecover.cluster.alarms import CORRUPT, DEFAULT_QUOTA, NOSPACE, alarms_of
from fleetrecover.cluster.distributions import lacks_binaries
from fleetrecover.cluster.instances import own_container
from fleetrecover.cluster.obstacles import SPACE_MARGIN
from fleetrecover.cluster.options import Remedy
from fleetrecover.diagnosis.quorum_held import frees_space
from fleetrecover.diagnosis.rules.distributions import require_binaries
from fleetrecover.errors import Refused
from fleetrecover.facts import RESEED, NodeFacts, Survey
from fleetrecover.language import _
from fleetrecover.planning.context import PlanContext
from fleetrecover.planning.run_record import open_run
from fleetrecover.steps import FreeSpace, OpenRun, Stage, Step, stage

SPACE = "space"
"""The name of the stage that frees space."""


def with_space_freed(ctx: PlanContext, stages: list[Stage | None], joins: Sequence[str]) -> list[Stage | None]:
    """Append the stage that clears the alarm NOSPACE, one member at a time, since a defragmenting member does not serve."""
    sources = ctx.survey.healthy or ([ctx.survivor_node] if ctx.resets else ctx.reachable)
    raised = alarms_of(sources)
    if not (frees_space(ctx.survey) if ctx.survey.healthy else NOSPACE in raised and CORRUPT not in raised):
        return stages
    ctx.notes.append(_("to clear the alarm NOSPACE, the history is compacted away; every key keeps its current value"))
    if ctx.remedy is Remedy.START or (ctx.method is not None and ctx.method.name == RESEED and joins):
        return stages  # the repair that follows does it
    nodes = [node for node in ctx.reachable if node.name not in ctx.left_out and not ctx.is_dead(node)]
    _check_can_defragment(ctx.survey, nodes)
    opened = {step.node for part in stages if part for step in part.steps if isinstance(step, OpenRun)}
    lane: list[Step] = [step for node in nodes if node.name not in opened for step in open_run(ctx, node, ctx.survivor)]
    lane += [FreeSpace(*ctx.where(node), _quota(ctx, node), node is nodes[-1]) for node in nodes]
    return [*stages, stage(SPACE, _("Compact, defragment and disarm NOSPACE"), [lane])]


def _check_can_defragment(survey: Survey, nodes: Sequence[NodeFacts]) -> None:
    """Raise Refused if a node cannot defragment. How much room it needs is known only after the compaction."""
    if any(lacks_binaries(survey, node) for node in nodes):
        require_binaries(survey)
    for node in nodes:
        if node.healthy and node.data is not None and node.data.free < SPACE_MARGIN:
            raise Refused.unchanged(
                _(
                    "{node} cannot defragment its database: only {free:,.0f} MB are free in {path}",
                    node=node.name,
                    free=node.data.free / 1e6,
                    path=node.data.path,
                ),
                hint=_("free some space there, then run `fleetrecover recover`"),
            )


def _quota(ctx: PlanContext, node: NodeFacts) -> int:
    """Return a member's quota in bytes, which is negative if it has none. A host without an instance gets another's."""
    configs = (own.config for each in (node, *ctx.survey.nodes) if (own := own_container(ctx.survey, each)))
    return next((config.quota_backend_bytes for config in configs if config is not None), 0) or DEFAULT_QUOTA


def stale_clients_warning(survey: Survey) -> str:
    """Return the warning for the clients of members that have served other content than is kept, or ""."""
    differing = [node.name for node in survey.healthy if node.damage and survey.same_content]
    if not differing:
        return ""
    return _(
        "Restart the clients of {members}, such as kube-apiserver: they may have cached the content that is replaced.",
        members=", ".join(differing),
    )
