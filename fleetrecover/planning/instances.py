"""Find a node's own etcd instance and its definition, and start it."""

from collections.abc import Sequence
from dataclasses import replace

from fleetrecover.cluster.instances import (
    build_planned_instance,
    choose_template_node,
    container_with_proper_name,
    derive_instance_from_peer,
    describe_instance,
    instance_noun_for,
    original_restart_policy,
    own_container,
    replacement_restart_policy,
)
from fleetrecover.cluster.obstacles import is_ignored_by_kubelet, unresolved_exit_error
from fleetrecover.cluster.options import Remedy
from fleetrecover.diagnosis.advice import can_build_instance, format_ssh_lines, missing_instance_advice
from fleetrecover.diagnosis.result import Diagnosis
from fleetrecover.errors import Refused, Unsupported
from fleetrecover.etcd.membership import hex_id
from fleetrecover.facts import Container, Definition, NodeFacts, Role, Survey
from fleetrecover.language import Ours, _, format_commands, format_text
from fleetrecover.planning.context import PlanContext
from fleetrecover.planning.fencing import plan_leftover_removal
from fleetrecover.runtime import manual, runtime_of, uses_systemd_unit
from fleetrecover.shell.election import ElectionCandidate
from fleetrecover.shell.paths import RunPaths
from fleetrecover.steps import (
    EnsureImage,
    Join,
    OpenRun,
    Preserve,
    RestorePolicy,
    Stage,
    StageName,
    StartNew,
    StartOriginal,
    StartRebuilt,
    Step,
    build_stage,
)


def fleet_restart_policy(ctx: PlanContext) -> str:
    """Return the restart policy that the other etcd instances had before the run, or "always" if none had one."""
    for node in ctx.survey.nodes:
        own = own_container(ctx.survey, node)
        if own is not None and original_restart_policy(node, own) not in ("no", ""):
            return original_restart_policy(node, own)
    return "always"


def temporary_instance_name(ctx: PlanContext, node: NodeFacts) -> str | None:
    """Return the instance name if a container created by this run currently holds it."""
    current = container_with_proper_name(ctx.survey, node)
    return (
        ctx.instance_name(node)
        if current is not None and current.role is not None and current.created_by_run == ctx.run
        else None
    )


def require_instance(ctx: PlanContext, node: NodeFacts) -> Container:
    """Return the node's own etcd instance. Raises Refused if it has none."""
    own = own_container(ctx.survey, node)
    if own is None:
        raise Refused(
            _(
                "{node} has no etcd {noun}, so its command is not known",
                node=node.name,
                noun=instance_noun_for(ctx.survey, node),
            ),
            hint=missing_instance_advice(ctx.survey, node),
        )
    return own


def survivor_without_instance(survey: Survey, diagnosis: Diagnosis) -> NodeFacts | None:
    """Return the survivor if the recovery has to create its instance first."""
    if diagnosis.remedy is not Remedy.RESET or diagnosis.choice is None:
        return None
    node = survey.node(diagnosis.choice.survivor)
    return node if own_container(survey, node) is None and can_build_instance(survey, node) else None


def with_survivor_instance(survey: Survey, diagnosis: Diagnosis, run: str) -> Survey:
    """Return the survey with the instance that `with_create_instance_steps` gives a survivor without one, as if fenced."""
    node = survivor_without_instance(survey, diagnosis)
    if node is None:
        return survey
    given = diagnosis.definition
    future = (
        build_planned_instance(survey, node, given) if given is not None else derive_instance_from_peer(survey, node)
    )
    if future is None or future.spec is None:
        return survey
    # With the state `existing`, it can never bootstrap a cluster if its disk is wiped later.
    mine = {member.id: member.name for member in diagnosis.members if member.host == node.name}
    names = {
        member.id: future.etcd_name if member.id in mine else member.name or hex_id(member.id)
        for member in diagnosis.members
    }
    cluster = {names[member.id]: ",".join(member.peer_urls) for member in diagnosis.members}
    spec = runtime_of(survey.fleet, node.host).joiner(future.spec, name=future.name, initial_cluster=cluster)
    fenced = replace(future, spec=spec, name=RunPaths.from_data_dir(node.data, run).backup_container_name(future.name))
    nodes = (replace(node, containers=(*node.containers, fenced)) if each is node else each for each in survey.nodes)
    return replace(survey, nodes=tuple(nodes))


def with_create_instance_steps(ctx: PlanContext, stages: list[Stage | None]) -> list[Stage | None]:
    """Create the survivor's instance in the fence stage. The rest is planned again afterwards, with its real id."""
    own = own_container(ctx.survey, ctx.survivor_node) if ctx.rebuilds_cluster else None
    if own is None or own.id or own.spec is None:
        return stages
    node, where = ctx.survivor_node, ctx.step_location(ctx.survivor_node)
    model = choose_template_node(ctx.survey, node)
    create: list[Step] = (
        [EnsureImage(*where, image=own.image, image_id=own.image_id, source=model.name)] if model is not None else []
    )
    create.append(Preserve(*where, spec=own.spec, name=own.original_name, keep_as=own.name, new=True))

    def drop_empty_container_ids(step: Step) -> Step:
        return replace(step, containers=tuple(filter(None, step.containers))) if isinstance(step, OpenRun) else step

    fence = next((part for part in stages if part is not None and part.name == StageName.FENCE), None)
    steps = [
        drop_empty_container_ids(step) for step in (fence.steps if fence is not None else ()) if step.node == node.name
    ]
    others = [lane for lane in (fence.lanes if fence is not None else ()) if lane[0].node != node.name]
    first = build_stage(
        StageName.FENCE,
        _("Stop and fence etcd"),
        [*others, [*steps, *create]],
        [each.name for each in ctx.reachable_nodes],
    )
    ctx.notes.append(_("{node} has no etcd container; one is created from {image}", node=node.name, image=own.image))
    return [first, *(part for part in stages if part is not fence)]


def note_incomplete_copies(ctx: PlanContext, stages: Sequence[Stage | None]) -> None:
    """Name each host that gets a copy of another's container without a setting that cannot be reproduced."""
    for step in (step for part in stages if part is not None for step in part.steps):
        if not isinstance(step, StartNew | Join | Preserve) or not (unknown := step.spec.unknown):
            continue
        own = own_container(ctx.survey, ctx.survey.node(step.node))
        if own is None or not own.id:
            ctx.notes.append(
                _("the new container on {node} lacks a setting: {unknown}", node=step.node, unknown=unknown)
            )


def require_rewritable_definition(ctx: PlanContext, node: NodeFacts, own: Container) -> Definition:
    """Return a definition that a recovery can rewrite and start. Raises Unsupported or Refused otherwise."""
    named = describe_instance(ctx.survey, node, own)
    if own.spec is not None and (own.config is None or own.config.opaque):
        raise Unsupported(
            format_text("{}: {}: {}", node.name, named, own.spec_problem),
            hint=_(
                "only a {noun} whose command is etcd and its flags can be rewritten: create one by hand",
                noun=instance_noun_for(ctx.survey, node),
            ),
        )
    definition = require_reproducible_definition(ctx, node, own)
    if node.data is not None and node.data.wal and own.config is not None and not own.config.separate_wal_dir:
        # The survey takes the WAL directory from the open run if the definition has none. etcd would start without its
        # WAL.
        raise Refused(
            _(
                "{node}: the unfinished run moved a separate WAL directory, but {instance} no longer has --wal-dir",
                node=node.name,
                instance=named,
            ),
            hint=_(
                "add the previous --wal-dir to its command, or roll the run back: `{undo}`",
                undo=Ours(("undo", "--last")),
            ),
        )
    return definition


def require_reproducible_definition(ctx: PlanContext, node: NodeFacts, own: Container) -> Definition:
    """Return an instance's definition. Raises Unsupported if it cannot be reproduced."""
    named = describe_instance(ctx.survey, node, own)
    # Only an instance with --force-new-cluster is re-created. A temporary one can do without a setting that we do not know.
    if own.spec is None or own.config is None or (own.forced and own.spec.unknown):
        raise Unsupported(
            _(
                "{node}: {instance} has a setting that cannot be reproduced: {spec_problem}",
                node=node.name,
                instance=named,
                spec_problem=own.spec_problem,
            ),
            hint=_("re-create it by hand without --force-new-cluster, then run the same command again")
            if own.forced
            else None,
        )
    if own.config.opaque:
        raise Unsupported(format_text("{}: {}: {}", node.name, named, own.spec_problem))
    return own.spec


def note_why_etcd_is_down(ctx: PlanContext, stages: Sequence[Stage | None]) -> None:
    """Note why etcd is down on the hosts where the plan only starts it, and what would keep it down after a reboot."""
    if ctx.rebuilds_cluster or ctx.open_run is not None:  # an open run may have stopped it itself
        return
    steps = [step for stage in stages if stage is not None for step in stage.steps]
    joining = {step.node for step in steps if isinstance(step, Join)}
    down: dict[str, list[str]] = {}
    disabled: dict[str, list[NodeFacts]] = {}
    for name in dict.fromkeys(step.node for step in steps if isinstance(step, StartOriginal)):
        node = ctx.survey.node(name)
        own = own_container(ctx.survey, node)
        if own is None or node.running_containers or name in joining:
            continue
        down.setdefault(_describe_why_down(ctx.survey, node, own), []).append(name)
        if node.launcher is not None and node.launcher.is_disabled:
            disabled.setdefault(node.launcher.unit, []).append(node)
        elif uses_systemd_unit(ctx.survey.fleet, node.host) and own.restart_policy == "no":
            disabled.setdefault(own.name, []).append(node)
    for why, names in down.items():
        ctx.notes.append(_("etcd is down on {hosts}: {reason}", hosts=", ".join(names), reason=why))
    for unit, nodes in disabled.items():
        lines = format_ssh_lines(ctx.survey.fleet, [(node.host, manual.enable_unit(unit)) for node in nodes])
        ctx.notes.append(
            _(
                "the unit {unit} is disabled on {hosts}, so etcd will be down again after a reboot. To enable it: {commands}",
                unit=unit,
                hosts=", ".join(node.name for node in nodes),
                commands=format_commands(*lines),
            )
        )


def _describe_why_down(survey: Survey, node: NodeFacts, own: Container) -> str:
    instance = describe_instance(survey, node, own)
    if node.launcher is not None and node.launcher.state == "stopped":
        return _("the kubelet is not running")
    if is_ignored_by_kubelet(node):
        return _("the kubelet runs, but has not started it")
    if error := unresolved_exit_error(node):
        return _("{instance} has exited: {error}", instance=instance, error=error)
    if own.exit_code:
        return _("{instance} has exited with code {code}", instance=instance, code=own.exit_code)
    if own.state == "paused":
        return _("{instance} is paused", instance=instance)
    return _("{instance} is not running", instance=instance)


def plan_start_own_instance(
    ctx: PlanContext,
    node: NodeFacts,
    *,
    waits_for: str = "health",
    restart: bool = False,
    candidate: ElectionCandidate | None = None,
) -> list[Step]:
    """Start the node's own instance unless it already runs as it should. One with --force-new-cluster is rebuilt
    without the flag.

    `restart` restarts a running instance as well. `candidate` triggers an election as soon as the member has started.
    """
    own = require_instance(ctx, node)
    policy = replacement_restart_policy(node, own)
    paths, data = ctx.run_paths(node), ctx.data_dir(node)
    current = container_with_proper_name(ctx.survey, node)
    left = plan_leftover_removal(ctx, node)
    if own.forced:
        definition = require_rewritable_definition(ctx, node, own)
        plain = ctx.runtime(node).plain(definition, name=ctx.instance_name(node), run=ctx.run, role=Role.MEMBER)
        runs = current is not None and current.role is Role.MEMBER and current.is_running
        if runs and (node.is_healthy or waits_for == "nothing"):
            return []
        reason = _(
            "{instance} has --force-new-cluster, so its next start would remove every other member", instance=own.name
        )
        start = StartRebuilt(
            node.name, paths, data, spec=plain, name=ctx.instance_name(node), restart_policy=policy, reason=reason
        )
        made = current is not None and current.role is Role.MEMBER and current.restart_policy != policy
        wrong_policy = [RestorePolicy(node.name, paths, data, name=ctx.instance_name(node), restart_policy=policy)]
        return [*left, start, *(wrong_policy if made else [])]  # an existing rebuilt instance keeps its old policy
    # A crash-looping instance may wait a minute for its next attempt, so it is restarted. A paused one is resumed.
    steady = own.state == "running"
    standing = own.name == ctx.instance_name(node) and own.restart_policy == policy and steady
    if standing and not restart and (node.is_healthy or waits_for == "nothing"):
        return left
    return [*left, start_original_step(ctx, node, own, temporary_instance_name(ctx, node), waits_for, candidate)]


def start_original_step(
    ctx: PlanContext,
    node: NodeFacts,
    own: Container,
    replaces: str | None,
    waits_for: str,
    candidate: ElectionCandidate | None = None,
) -> StartOriginal:
    """Start the node's own instance under its proper name, with the restart policy that it had before the run."""
    return StartOriginal(
        *ctx.step_location(node),
        container_id=own.id,
        name=ctx.instance_name(node),
        restart_policy=original_restart_policy(node, own),
        replaces=replaces,
        waits_for=waits_for,
        candidate=candidate,
    )
