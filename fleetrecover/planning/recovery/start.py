"""Plan the start of members that still have their data, and of the control plane that depends on them."""

from dataclasses import replace

from fleetrecover.cluster.distributions import k3s_or_rke2_server_of
from fleetrecover.cluster.options import Remedy
from fleetrecover.cluster.placement import can_elect_leader
from fleetrecover.cluster.supervisors import clients_to_restart
from fleetrecover.cluster.symptoms import raised_alarm_kinds
from fleetrecover.diagnosis.advice import is_rke
from fleetrecover.diagnosis.rules.hosts import first_host_obstacle_finding
from fleetrecover.diagnosis.suggestions import OnHost, recover_command_with_survivor
from fleetrecover.errors import Refused
from fleetrecover.facts import NodeFacts
from fleetrecover.language import _, ngettext
from fleetrecover.planning.context import PlanContext
from fleetrecover.planning.fencing import plan_fence
from fleetrecover.planning.instances import plan_start_own_instance
from fleetrecover.planning.plan import LeftOutReason
from fleetrecover.planning.recovery.election import build_election_candidate, find_most_up_to_date_node
from fleetrecover.planning.run_record import plan_open_run
from fleetrecover.runtime import manual_commands_of
from fleetrecover.shell.kubernetes import COMPONENTS
from fleetrecover.steps import (
    AwaitApiServer,
    AwaitQuorum,
    OpenRun,
    Stage,
    StageName,
    StartDelayed,
    StartDependents,
    Step,
    StopDependents,
    build_stage,
)

RESTART = "restart-"
"""Precedes the host in the name of a stage that restarts its control plane."""


def start_intact_members_stages(
    ctx: PlanContext, names: tuple[str, ...], *, latest: str | None = None
) -> list[Stage | None]:
    """Start the members in `names`, which have all their data and form a quorum, and let Raft elect a leader.

    Raises Refused if they all run already, and the plan would only wait. `latest` is the host with the latest WAL.
    """
    lanes: list[list[Step]] = []
    for name in names:
        node = ctx.survey.node(name)
        lane = plan_open_run(ctx, node, None)
        if node.runs_with_old_ca:
            lane += plan_fence(ctx, node)
        lane += plan_start_own_instance(ctx, node, waits_for="nothing", restart=node.runs_with_old_ca)
        lanes.append(lane)
    starting = [lane for lane in lanes if not all(isinstance(step, OpenRun) for step in lane)]
    first = find_most_up_to_date_node(ctx.survey, names)
    term = first.log.hard_state.term if first.log is not None else 0
    votes = build_election_candidate(ctx.survey, first, term, names)
    # A reset does not help members that already ran without electing a leader: the cause is between them.
    ran = can_elect_leader(
        ctx.survey, ctx.members, [name for name in names if ctx.survey.node(name).running_containers]
    )
    wait = AwaitQuorum(
        *ctx.step_location(first), nodes=names, else_reset=not ran and ctx.options.survivor is None, candidate=votes
    )
    others = [n for n in ctx.survey.nodes if n.name not in names and n.is_accessible and not ctx.is_dead(n)]
    # A running member that has lost acknowledged entries could elect a leader that lacks them, so it is stopped first.
    running = [node for node in others if node.active_containers]
    if not (starting or running or any(ctx.survey.node(name).supplied_files for name in names)):
        raise _nothing_to_start_error(ctx, names, ctx.survey.node(latest) if latest else first)
    for node in others:
        if (found := first_host_obstacle_finding(ctx.survey, node, first)) is not None and k3s_or_rke2_server_of(
            ctx.survey, node
        ) is None:
            ctx.leave_out(node, LeftOutReason.CANNOT_JOIN, found.message)
    stopping, called = (
        [[*plan_open_run(ctx, node, None), *plan_fence(ctx, node)] for node in running],
        [n.name for n in running],
    )
    return [
        build_stage(
            "still",
            ngettext(
                "Stop {instances} (it could vote without data)",
                "Stop {instances} (they could vote without data)",
                len(called),
                instances=", ".join(called),
            ),
            stopping,
            called,
        ),
        build_stage(StageName.START, _("Start the members that have data"), lanes, essential=names),
        build_stage(StageName.QUORUM, _("Wait for a leader"), [[wait]], essential=names),
    ]


def _nothing_to_start_error(ctx: PlanContext, names: tuple[str, ...], best: NodeFacts) -> Refused:
    """Return the refusal of a start that would change nothing. `best` has the longest log."""
    logs = OnHost(ctx.survey.fleet, best.host, manual_commands_of(ctx.survey.fleet, best).logs(ctx.instance_name(best)))
    return Refused.with_nothing_changed(
        _("etcd already runs on {hosts} with intact data, but has elected no leader", hosts=", ".join(names)),
        hint=_(
            "if etcd has only just started, run the same command again in a minute. Otherwise look for the cause with "
            "`{logs}`, or rebuild the cluster from {survivor}: `{rebuild}`",
            logs=logs,
            survivor=best.name,
            rebuild=replace(recover_command_with_survivor(best.name), dead=tuple(sorted(ctx.options.dead))),
        ),
    )


def with_dependent_restart_stages(ctx: PlanContext, stages: list[Stage | None]) -> list[Stage | None]:
    """Append the restart of the dependents that hold old certificates: one host at a time, so that the others serve."""
    opened = {step.node for part in stages if part for step in part.steps if isinstance(step, OpenRun)}
    restarts = []
    for node in ctx.reachable_nodes:
        names = node.outdated_dependents
        if not names or node.name in ctx.left_out:
            continue
        where = ctx.step_location(node)
        lane = [] if node.name in opened else plan_open_run(ctx, node, ctx.survivor)
        lane += [StopDependents(*where, names=names), StartDependents(*where, names=names), AwaitApiServer(*where)]
        title = _("Restart the control plane on {node}", node=node.name)
        restarts.append(build_stage(RESTART + node.name, title, [lane], essential=[node.name]))
    return [*stages, *restarts]


def plan_control_plane_start(ctx: PlanContext) -> Stage | None:
    """Return the stage that ends the control plane's restart delay, and name it in the plan's notes."""
    if ctx.options.undoes:  # the undo restarts the control plane afterwards
        return None
    serving = ctx.survey.healthy_nodes
    # A resumed run may have ended the outage just before it was interrupted.
    ends_outage = ctx.remedy in (Remedy.RESET, Remedy.START) or ctx.open_run is not None or raised_alarm_kinds(serving)
    steps = []
    for node in ctx.reachable_nodes:
        if not node.api_server or node.name in ctx.left_out or k3s_or_rke2_server_of(ctx.survey, node) is not None:
            continue
        if node.has_plain_api_server:  # neither a kubelet nor Docker delays it
            continue
        # kubeadm's API server uses only its own host's member, so the repair of that member ends an outage there.
        if node.is_healthy and not ends_outage:
            continue
        # With expired certificates the components exit again, and the kubelet might not come back from its restart.
        if node.kubeadm_certificates:
            continue
        if names := tuple(name for name in clients_to_restart(ctx.survey.fleet, node) if name in COMPONENTS):
            steps.append(StartDelayed(*ctx.step_location(node), names=names))
    hosts = ", ".join(step.node for step in steps)
    if steps and is_rke(ctx.survey):
        ctx.notes.append(
            _("a control plane container on {hosts} that waits in a restart delay is restarted", hosts=hosts)
        )
    elif steps:
        ctx.notes.append(
            _("if the control plane on {hosts} waits in a restart delay, the kubelet is restarted", hosts=hosts)
        )
    return build_stage("control-plane", _("End the control plane's restart delay"), [[step] for step in steps])
