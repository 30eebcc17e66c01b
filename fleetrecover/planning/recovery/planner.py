"""Turn a diagnosis into the ordered steps that remain.

A plan is always built from what the nodes show, never from a saved position, so an interrupted run yields only the
missing steps. Each recovery method documents and checks its own invariants.
"""

from dataclasses import replace

from fleetrecover.cluster.bumps import find_run_awaiting_raise
from fleetrecover.cluster.certificates import list_tls_file_faults
from fleetrecover.cluster.declared_dead import resolve_dead_arguments
from fleetrecover.cluster.histories import hide_data_of_hosts
from fleetrecover.cluster.interrupted import mark_run_superseded
from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.finding import Finding
from fleetrecover.diagnosis.result import Diagnosis
from fleetrecover.diagnosis.rules.distributions import require_etcd_binaries
from fleetrecover.diagnosis.rules.hosts import survivor_obstacle_finding
from fleetrecover.diagnosis.rules.instances import WRAPPED, wrapper_script_findings
from fleetrecover.errors import Refused, Unsupported
from fleetrecover.facts import Definition, NodeFacts, Survey, WorkDir
from fleetrecover.language import _, format_text
from fleetrecover.planning.certificates import with_certificates_stage
from fleetrecover.planning.context import PlanContext
from fleetrecover.planning.fencing import plan_resume_rolling_snapshots
from fleetrecover.planning.guards import blocking_finding, check_plan_invariants
from fleetrecover.planning.instances import (
    note_incomplete_copies,
    note_why_etcd_is_down,
    with_create_instance_steps,
    with_survivor_instance,
)
from fleetrecover.planning.kubelets import api_server_end_notes, with_api_servers_to_end
from fleetrecover.planning.left_out import note_second_cluster_risk
from fleetrecover.planning.plan import LeftOutReason, Plan, RevisionAction, RevisionChange
from fleetrecover.planning.recovery.alarms import announce_defragmentation, stale_clients_warning, with_free_space_stage
from fleetrecover.planning.recovery.join import joiner_definition
from fleetrecover.planning.recovery.methods.estimates import Link
from fleetrecover.planning.recovery.methods.registry import REGISTRY
from fleetrecover.planning.recovery.methods.selection import choose_method
from fleetrecover.planning.recovery.outlook import describe_dropped_members, foresee_repair
from fleetrecover.planning.recovery.repair import repair_stages
from fleetrecover.planning.recovery.start import (
    plan_control_plane_start,
    start_intact_members_stages,
    with_dependent_restart_stages,
)
from fleetrecover.planning.revision import decide_revision_change, note_unused_bump_option, plan_client_restarts
from fleetrecover.planning.run_record import build_recovery_manifest, needs_run_closed
from fleetrecover.planning.undo.cancel import plan_cancel_idle_undos
from fleetrecover.planning.units import unit_planner_for
from fleetrecover.runtime import FENCES_FROM, runtime_of
from fleetrecover.steps import FinishRun, Stage, build_stage
from fleetrecover.survivor.choice import ProofKind


def make_plan(
    survey: Survey,
    diagnosis: Diagnosis,
    options: RecoverOptions,
    *,
    run: str,
    started: str,
    tool: str = "",
    work: WorkDir | None = None,
    link: Link | None = None,
) -> Plan:
    """Return the checked plan. `run` and `started` (ISO 8601) are used unless the nodes show an open run.

    `work` is --work-dir as found on the survivor's host, and `link` the network if it was measured. Raises Refused if
    nothing safe can be done, and Unsupported if an instance cannot be reproduced.
    """
    if diagnosis.remedy is Remedy.BLOCKED:
        raise Refused(diagnosis.why)
    full_survey, survey = survey, hide_data_of_hosts(survey, diagnosis.given_up)
    kept_side_serves = bool(survey.healthy_nodes)
    if diagnosis.remedy is Remedy.RESET and kept_side_serves:
        require_etcd_binaries(survey)  # beside a quorum, the diagnosis only warns of their lack
        survey = replace(survey, nodes=tuple(map(_simulate_fenced_node, survey.nodes)))
    options = resolve_dead_arguments(survey, options)
    for node in survey.nodes:
        rt = runtime_of(survey.fleet, node.host)
        # An etcd that cannot be fenced could restart on the data while it is being moved.
        why = rt.cannot_fence(node.cli_version) if node.cli_version is not None else ""
        if why:
            raise Unsupported.with_nothing_changed(
                _("{node}: {reason}", node=node.name, reason=why),
                hint=_("use one of these: {fences_from}", fences_from=FENCES_FROM),
            )
    known = diagnosis.open_run
    if known is not None and diagnosis.remedy is Remedy.RESET and known.kind == Remedy.REPAIR and known.run != run:
        # A repair and a reset are undone differently, so they must not share a run id.
        survey, diagnosis, known = mark_run_superseded(survey, known.run), replace(diagnosis, open_run=None), None
    if known is not None:
        run, started = known.run, known.started
    survey = with_survivor_instance(survey, diagnosis, run)
    ctx = PlanContext.from_diagnosis(
        survey, diagnosis, options, run=run, started=started, tool=tool, work_dir=work, link=link
    )
    if diagnosis.remedy is Remedy.RESET:  # it stops every member
        ctx.was_available = known is None and bool(full_survey.healthy_nodes)
        if ctx.was_available and diagnosis.given_up and kept_side_serves:
            ctx.notes.append(
                _(
                    "every member is stopped only to raise the revision for the clients of {hosts}. To avoid that, add "
                    "--keep-revision, and restart those clients afterwards",
                    hosts=", ".join(diagnosis.given_up),
                )
            )
        for node in ctx.reachable_nodes:
            for script in wrapper_script_findings(survey, node):
                raise _blocked_plan_error(survey, diagnosis, script)
    plan = build_plan(ctx, diagnosis, full_survey if diagnosis.given_up else None)
    check_plan_invariants(survey.fleet, plan)
    blocker = blocking_finding(survey, plan.steps)
    if blocker is not None:
        raise _blocked_plan_error(survey, diagnosis, blocker)
    return plan


def _simulate_fenced_node(node: NodeFacts) -> NodeFacts:
    """Return a serving member as the stages after the fence will find it. They are planned again from its final files."""
    if node.status_if_healthy is None:
        return node
    db = node.db
    if db is not None and node.log is not None:  # it has applied more entries since its WAL was read
        db = replace(db, consistent_index=min(db.consistent_index, node.log.last.index))
    return replace(node, status=replace(node.status_if_healthy, healthy=False), db=db)


def _blocked_plan_error(survey: Survey, diagnosis: Diagnosis, blocker: Finding) -> Refused:
    """Return the error for a finding that forbids the plan. A start script is no fault, so the cluster's comes first."""
    problem = blocker.message
    if blocker.code == WRAPPED and blocker.node is not None:
        node, fault = survey.node(blocker.node), diagnosis.why
        if node.damage:
            fault = _("{node}'s {damage}", node=node.name, damage=node.damage)
        elif diagnosis.remedy is Remedy.START and not node.active_containers and not node.last_error:
            fault = _("etcd is stopped on {node}", node=node.name)
        problem = format_text("{}. {}", fault, problem)
    return Refused.with_nothing_changed(problem, hint=blocker.next_steps)


def derive_definition_from_node(survey: Survey, node: NodeFacts, model: NodeFacts) -> Definition:
    """Return a definition for a host without etcd, adapted from `model`'s. Raises Unsupported if that cannot be
    reproduced.
    """
    options = RecoverOptions()
    ctx = PlanContext.from_diagnosis(survey, diagnose(survey, options), options, run="", started="", tool="")
    return joiner_definition(ctx, node, model)[0]


def build_plan(ctx: PlanContext, diagnosis: Diagnosis, full_survey: Survey | None = None) -> Plan:
    """Assemble the plan for the diagnosed remedy. `make_plan` also checks it.

    `full_survey` still has the sides that are given up, because the new revision has to be above theirs too.
    """
    stages, joins = _remedy_stages(ctx, diagnosis, full_survey)
    note_unused_bump_option(ctx, ctx.revision_bump)
    second_cluster = note_second_cluster_risk(ctx, rebuilds=ctx.rebuilds_cluster)
    closing = control_plane = None
    if ctx.remedy is not Remedy.NONE:
        stages = with_certificates_stage(ctx, with_create_instance_steps(ctx, stages))
        stages = with_free_space_stage(ctx, _with_systemd_unit_stages(ctx, stages), joins)
        # An API server needs its member, so it is left to the repair that follows a start or a reseed with joins.
        if ctx.remedy is not Remedy.START and not (ctx.reseeds_cluster and joins):
            stages = with_dependent_restart_stages(ctx, stages)
        note_incomplete_copies(ctx, stages)
        note_why_etcd_is_down(ctx, stages)
        ctx.notes.extend(filter(None, [stale_clients_warning(ctx.survey)]))
        control_plane = plan_control_plane_start(ctx)
        opened = [node for node in ctx.reachable_nodes if needs_run_closed(ctx, node, stages)]
        lanes = [
            [
                *plan_client_restarts(ctx, node),
                *plan_resume_rolling_snapshots(ctx, node),
                FinishRun(*ctx.step_location(node)),
            ]
            for node in opened
        ]
        closing = build_stage("finish", _("Mark the run as finished"), lanes)
        stages = [plan_cancel_idle_undos(ctx.survey, ctx.run), *stages]
    catching_up = announce_defragmentation(ctx, joins)
    planned = with_api_servers_to_end(ctx.survey, stages)
    ctx.notes.extend(api_server_end_notes(planned))
    steps = [step for stage in planned for step in stage.steps]
    return Plan(
        run=ctx.run,
        cluster=ctx.survey.fleet.cluster,
        remedy=ctx.remedy,
        survivor=ctx.survivor,
        stages=tuple(planned),
        closing=closing,
        notes=tuple(ctx.notes),
        joins=tuple(joins),
        left_out=dict(ctx.left_out),
        resumed=ctx.open_run is not None,
        dead=tuple(sorted(ctx.options.dead)),
        method=ctx.method,
        undoable=build_recovery_manifest(ctx, ctx.survivor).kind == Remedy.RESET or ctx.names_only,
        left_out_reasons={name: _left_out_reason(ctx, name) for name in ctx.left_out_reasons},
        revision=ctx.revision,
        given_up=diagnosis.given_up,
        second_cluster=second_cluster,
        control_plane=control_plane,
        later_repair=foresee_repair(ctx, diagnosis.startable, joins, steps),
        catching_up=catching_up,
        dropped_members=describe_dropped_members(ctx, joins),
    )


def _left_out_reason(ctx: PlanContext, host: str) -> LeftOutReason:
    """Return why a host is left out. The run does not stay open for one on which etcd is not installed."""
    node, reason = ctx.survey.node(host), ctx.left_out_reasons[host]
    bare = reason is LeftOutReason.CANNOT_JOIN and not node.containers and list_tls_file_faults(node)
    return LeftOutReason.NOT_INSTALLED if bare else reason


def _remedy_stages(
    ctx: PlanContext, diagnosis: Diagnosis, full_survey: Survey | None
) -> tuple[list[Stage | None], list[str]]:
    """Return the stages of the remedy and the hosts that join. Sets `ctx.survivor`, `ctx.revision` and `ctx.method`."""
    run = ctx.open_run
    if ctx.remedy is Remedy.RESET and diagnosis.choice is not None:
        # Once a run has moved data its survivor is fixed: the logs in place are no longer those that were compared.
        fixed = run is not None and run.has_moved_data and run.kind == Remedy.RESET
        ctx.survivor = run.survivor if run is not None and fixed else diagnosis.choice.survivor
        if not ctx.has_installed_data(ctx.survivor_node) and (
            found := survivor_obstacle_finding(ctx.survey, ctx.survivor_node)
        ):
            raise Refused.with_nothing_changed(found.message, hint=found.next_steps)
        choice = replace(diagnosis.choice, proof=ProofKind.COMPLETE) if ctx.options.is_lossless else diagnosis.choice
        ctx.revision = decide_revision_change(replace(ctx, survey=full_survey or ctx.survey), choice)
        ctx.method = choose_method(ctx, survivor_is_fixed=fixed)
        method = REGISTRY[ctx.method.name]
        if refusals := method.refusals(ctx):
            raise refusals[0]
        return method.stages(ctx)
    ctx.revision = decide_revision_change(ctx, None)
    may_lower_revision = diagnosis.given_up or (ctx.remedy is Remedy.START and find_run_awaiting_raise(ctx.survey))
    if ctx.revision is None and may_lower_revision and ctx.options.keep_revision:
        ctx.revision = RevisionChange(RevisionAction.KEEP)
    if ctx.remedy is Remedy.START:
        latest = diagnosis.choice.survivor if diagnosis.choice is not None else None
        return start_intact_members_stages(ctx, diagnosis.startable, latest=latest), []
    if ctx.remedy in (Remedy.REPAIR, Remedy.FINISH):
        # A repair has no survivor, and a run made with another inventory may name a host that is not in this one.
        if run is not None and any(node.name == run.survivor for node in ctx.survey.nodes):
            ctx.survivor = run.survivor
        return repair_stages(ctx)
    return [], []


def _with_systemd_unit_stages(ctx: PlanContext, stages: list[Stage | None]) -> list[Stage | None]:
    """Add the stages for systemd units. After a start they stay held, because a repair may follow."""
    spared = frozenset(node.name for node in ctx.survey.healthy_nodes) | ctx.options.dead
    release = ctx.remedy is not Remedy.START
    # The unit of a host that was fenced and left out would start its etcd again, outside the cluster.
    fenced = [node for node in ctx.reachable_nodes if ctx.rebuilds_cluster or not node.active_containers]
    kept = frozenset(node.name for node in fenced if ctx.left_out_reasons.get(node.name) is LeftOutReason.CANNOT_JOIN)
    return unit_planner_for(ctx).add_unit_steps(
        stages, spared=spared, alone=frozenset(ctx.left_out), release=release, kept=kept
    )
