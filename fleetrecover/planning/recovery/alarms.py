"""Plan what follows from an alarm: freeing space under NOSPACE, and warning the clients of a CORRUPT member."""

from collections.abc import Collection, Iterable, Sequence

from fleetrecover.cluster.distributions import lacks_etcd_binaries
from fleetrecover.cluster.obstacles import SPACE_MARGIN
from fleetrecover.cluster.options import Remedy
from fleetrecover.cluster.runs import run_paths_and_data_dir
from fleetrecover.cluster.symptoms import (
    CORRUPT,
    NOSPACE,
    list_hosts_over_quota,
    member_quota_bytes,
    nospace_alarm_of,
    raised_alarm_kinds,
)
from fleetrecover.diagnosis.quorum_held import would_clear_nospace_alarm
from fleetrecover.diagnosis.rules.distributions import require_etcd_binaries
from fleetrecover.errors import Refused
from fleetrecover.facts import NodeFacts, Survey
from fleetrecover.language import _
from fleetrecover.planning.context import PlanContext
from fleetrecover.planning.run_record import plan_open_run
from fleetrecover.steps import Defragment, FreeSpace, OpenRun, Stage, Step, build_stage

SPACE = "space"
"""The name of the stage that frees space."""


def with_free_space_stage(ctx: PlanContext, stages: list[Stage | None], joins: Sequence[str]) -> list[Stage | None]:
    """Append the stage that clears the alarm NOSPACE, or else defragments the members that are about to raise it.

    It takes one member at a time, since a defragmenting member does not serve.
    """
    if not _clears_nospace(ctx):
        over = [] if ctx.rebuilds_cluster else list_hosts_over_quota(ctx.survey)
        if (defragment := defragment_stage(ctx.survey, over, ctx.run)) is None:
            return stages
        lane = [*_open_run_steps(ctx, stages, map(ctx.survey.node, over)), *defragment.steps]
        return [*stages, build_stage(defragment.name, defragment.title, [lane])]
    ctx.notes.append(_("to clear the alarm NOSPACE, the history is compacted away; every key keeps its current value"))
    if ctx.remedy is Remedy.START or (ctx.reseeds_cluster and joins):
        return stages  # the repair that follows does it
    nodes = [node for node in ctx.reachable_nodes if node.name not in ctx.left_out and not ctx.is_dead(node)]
    _require_can_defragment(ctx.survey, nodes)
    if behind := [member.host for member in ctx.members if member.host in ctx.left_out.keys() - ctx.options.dead]:
        ctx.notes.append(
            _(
                "{hosts} may raise the alarm again when it replays that history. `recover` then clears it",
                hosts=", ".join(filter(None, behind)),
            )
        )
    lane = _open_run_steps(ctx, stages, nodes)
    lane += [
        FreeSpace(*ctx.step_location(node), quota=member_quota_bytes(ctx.survey, node), last=node is nodes[-1])
        for node in nodes
    ]
    return [*stages, build_stage(SPACE, _("Compact, defragment and disarm NOSPACE"), [lane])]


def _open_run_steps(ctx: PlanContext, stages: Sequence[Stage | None], nodes: Iterable[NodeFacts]) -> list[Step]:
    """Record the run on those of the nodes where these stages do not."""
    opened = {step.node for part in stages if part for step in part.steps if isinstance(step, OpenRun)}
    return [step for node in nodes if node.name not in opened for step in plan_open_run(ctx, node, ctx.survivor)]


def _clears_nospace(ctx: PlanContext) -> bool:
    if ctx.survey.healthy_nodes:
        return would_clear_nospace_alarm(ctx.survey)
    raised = raised_alarm_kinds([ctx.survivor_node] if ctx.rebuilds_cluster else ctx.reachable_nodes)
    return NOSPACE in raised and CORRUPT not in raised


def announce_defragmentation(ctx: PlanContext, joins: Collection[str]) -> tuple[str, ...]:
    """Return the hosts whose members will replay what they have missed, and note that they may be defragmented."""
    if ctx.remedy not in (Remedy.START, Remedy.REPAIR) or _clears_nospace(ctx):
        return ()
    latest = max((node.log.last.index for node in ctx.reachable_nodes if node.log is not None), default=0)
    hosts = []
    for node in ctx.reachable_nodes:
        if node.name in ctx.left_out or ctx.is_dead(node):
            continue
        is_behind = bool(ctx.survey.healthy_nodes) or node.log is None or node.log.last.index < latest
        if node.name in joins or (is_behind and not node.is_healthy):
            hosts.append(node.name)
    if hosts:
        note = _("a database that outgrows its quota on {hosts} is defragmented", hosts=", ".join(hosts))
        ctx.notes.append(_("{note}, or else compacted", note=note) if ctx.remedy is Remedy.START else note)
    return tuple(hosts)


def defragment_stage(survey: Survey, hosts: Collection[str], run: str) -> Stage | None:
    """Return the stage for those of the hosts that are over their quota or have raised NOSPACE; None if there is none."""
    over = list_hosts_over_quota(survey)
    raised = {alarm for node in survey.healthy_nodes for alarm in node.alarms or ()}
    # A large write raises the alarm while the file is still below the quota.
    full = [node for node in survey.healthy_nodes if node.name in over or nospace_alarm_of(node) in raised]
    nodes = [node for node in full if node.name in hosts]
    alarms = tuple(map(nospace_alarm_of, nodes))
    # Under CORRUPT, a member's file is evidence. Another member's NOSPACE takes a compaction, which needs its own plan.
    if not nodes or not raised.issubset(alarms):
        return None
    lane = [
        Defragment(
            node.name,
            *run_paths_and_data_dir(node, run),
            quota=member_quota_bytes(survey, node),
            disarms=alarms if node is nodes[-1] else (),
        )
        for node in nodes
    ]
    return build_stage("defragment", _("Defragment {hosts}", hosts=", ".join(node.name for node in nodes)), [lane])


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


def stale_clients_warning(survey: Survey) -> str:
    """Return the warning for the clients of members that have served other content than is kept, or ""."""
    differing = [node.name for node in survey.healthy_nodes if node.damage and survey.same_content]
    if not differing:
        return ""
    return _(
        "Restart the clients of {members}, such as kube-apiserver: they may have cached the content that is replaced.",
        members=", ".join(differing),
    )
