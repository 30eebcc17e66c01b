"""The stages of a restore."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace
from typing import Any

from fleetrecover.cluster.distributions import server_directory
from fleetrecover.cluster.instances import (
    container_with_proper_name,
    instance_noun_for,
    original_restart_policy,
    own_container,
)
from fleetrecover.cluster.obstacles import exclude_supplied_paths
from fleetrecover.cluster.supervisors import units_starting_etcd
from fleetrecover.cluster.symptoms import CORRUPT, raised_alarm_kinds
from fleetrecover.facts import RESTORE, Definition, NodeFacts, Role
from fleetrecover.language import Typed, _
from fleetrecover.planning.certificates import with_certificates_stage
from fleetrecover.planning.context import PlanContext
from fleetrecover.planning.instances import fleet_restart_policy, note_incomplete_copies, start_original_step
from fleetrecover.planning.kubelets import with_api_servers_to_end
from fleetrecover.planning.left_out import note_second_cluster_risk, plan_left_out_backups
from fleetrecover.planning.ownership import choose_data_owner
from fleetrecover.planning.plan import LeftOutReason
from fleetrecover.planning.recovery.election import build_restored_candidate
from fleetrecover.planning.recovery.methods.estimates import BULK
from fleetrecover.planning.recovery.methods.routes import find_peer_route
from fleetrecover.planning.restore.inputs import ChosenSnapshot, RestoreJob, RestorePlan, has_restore_moved_data
from fleetrecover.planning.restore.members import (
    add_operator_notes,
    build_restore_record,
    build_restored_cluster_record,
    choose_restore_bump,
    member_definition,
    nodes_stopped_not_restored,
    restored_initial_cluster,
    select_restore_targets,
)
from fleetrecover.planning.run_record import build_base_manifest, plan_backup, plan_withdraw_idle_restores
from fleetrecover.planning.stop_order import stop_leader_last_stages
from fleetrecover.planning.undo.cancel import plan_cancel_idle_undos
from fleetrecover.planning.units import build_fence_targets, unit_planner_for
from fleetrecover.runtime import manual
from fleetrecover.shell.packed import PackedDatabase
from fleetrecover.shell.restore import RestoredIdentity
from fleetrecover.steps import (
    AwaitQuorum,
    BackUpServerFiles,
    BeginStop,
    CheckFiles,
    EnsureImage,
    Fence,
    FinishRun,
    InstallRestored,
    NoteRestore,
    OpenRun,
    RemoveLeftover,
    RestoreAndBump,
    RestoreData,
    SendSnapshot,
    Stage,
    StageName,
    StartDependents,
    StartNew,
    Step,
    StopDependents,
    TrialBoot,
    build_stage,
)
from fleetrecover.steps.snapshots import SnapshotSource


def build_restore_plan(ctx: PlanContext, job: RestoreJob, *, resumed: bool) -> RestorePlan:
    targets = select_restore_targets(ctx, job)
    cluster = restored_initial_cluster(ctx, job, targets)
    members = {name for name, __ in cluster}
    specs = {node.name: member_definition(ctx, job, node) for node in targets}
    bump = choose_restore_bump(ctx, job)
    trial_node = min(
        targets, key=lambda node: (_what_trial_lacks(ctx, job, node), job.restore_state_of(node).is_staged)
    )
    stages = _build_restore_stages(ctx, job, targets, specs=specs, cluster=cluster, bump=bump, trial_node=trial_node)
    closing = build_stage(
        "finish",
        _("Mark the run as finished"),
        [[FinishRun(*ctx.step_location(n))] for n in [*targets, *nodes_stopped_not_restored(ctx, targets)]],
    )
    add_operator_notes(ctx, job, targets, bump, members)
    note_incomplete_copies(ctx, stages)
    second_cluster = note_second_cluster_risk(ctx, rebuilds=True)
    return RestorePlan(
        run=ctx.run,
        cluster=ctx.survey.fleet.cluster,
        chosen=job.inputs.chosen,
        token=job.token,
        bump=bump,
        targets=tuple(node.name for node in targets),
        prover=trial_node.name,
        stages=tuple(with_api_servers_to_end(ctx.survey, stages)),
        closing=closing,
        left_out=dict(ctx.left_out),
        notes=tuple(ctx.notes),
        resumed=resumed,
        dropped=tuple(member.label for member in ctx.members if member.host is None),
        hosts_unable_to_join=tuple(
            name for name, why in ctx.left_out_reasons.items() if why is LeftOutReason.CANNOT_JOIN
        ),
        second_cluster=second_cluster,
        disarms_alarm=CORRUPT in raised_alarm_kinds(ctx.survey.nodes),
        dead=tuple(name for name in ctx.left_out if name in ctx.options.dead),
    )


def _what_trial_lacks(ctx: PlanContext, job: RestoreJob, node: NodeFacts) -> tuple[bool, bool, bool]:
    """Return whether a node lacks the image, an etcd of its own, and the snapshot."""
    inputs = job.inputs
    return node.name in inputs.givers, own_container(ctx.survey, node) is None, node.name not in inputs.chosen.holders


def _build_restore_stages(
    ctx: PlanContext,
    job: RestoreJob,
    targets: Sequence[NodeFacts],
    specs: Mapping[str, tuple[Definition, tuple[str, ...]]],
    cluster: tuple[tuple[str, tuple[str, ...]], ...],
    bump: int,
    trial_node: NodeFacts,
) -> list[Stage | None]:
    """Return every stage but the closing one; None for one that is done.

    `specs` has each host's `member_definition`.
    """
    note = job.note or build_restore_record(ctx, job, cluster, bump, targets)
    patched = bool(note.get("patched"))
    ready = all(job.restore_state_of(n).is_installed or job.restore_state_of(n).is_staged for n in targets)
    hosts = [node.name for node in targets]
    # The other hosts stage their data during the trial, so only its record shows that it has passed.
    is_tested = any(state.trial is not None for state in job.inputs.states.values())
    tested_on = None if (ready and is_tested) or has_restore_moved_data(job.inputs) else trial_node
    early = [] if tested_on is None else _nodes_restored_during_trial(job, targets, trial_node)

    def stage_data(node: NodeFacts, source: NodeFacts | None) -> list[Step]:
        return _stage_restored_data_steps(
            ctx, job, node, specs[node.name][0], cluster, bump, patched=patched, tested_on=source
        )

    beside_trial = [stage_data(node, None) for node in early]
    switching = [_swap_in_restored_data_steps(ctx, job, node) for node in targets]
    switching += plan_left_out_backups(ctx).values()
    nodes = [*targets, *nodes_stopped_not_restored(ctx, targets)]
    preparing: list[Stage | None] = [
        plan_cancel_idle_undos(ctx.survey, ctx.run),
        build_stage(
            StageName.OPEN,
            _("Record run state"),
            [_open_run_steps(ctx, job, node, note, hosts) for node in nodes],
            hosts,
        ),
        None
        if tested_on is None
        else _trial_boot_stage(ctx, job, trial_node, specs[trial_node.name][0], bump if patched else 0, beside_trial),
        build_stage(
            StageName.PREPARE,
            _("Restore the snapshot on {node}", node=trial_node.name)
            if early
            else _("Restore the snapshot next to the old data"),
            [stage_data(node, tested_on) for node in targets if node not in early],
            hosts,
        ),
    ]
    stages: list[Stage | None] = [
        build_stage(
            StageName.RECORD, _("Record the containers"), [_record_steps(ctx, job, node, note) for node in nodes]
        ),
        *stop_leader_last_stages(
            ctx.survey,
            build_stage(StageName.FENCE, _("Stop etcd and its dependents"), _fence_lanes(ctx, job, targets), hosts),
        ),
        build_stage(StageName.SWITCH, _("Back up old data and install new data"), switching, hosts),
        build_stage(
            StageName.START, _("Start etcd"), [_start_restored_etcd_steps(ctx, job, n, *specs[n.name]) for n in targets]
        ),
    ]
    if any(part is not None for part in (preparing[-1], *stages)) or not any(node.is_healthy for node in targets):
        peer_urls = [urls for __, urls in cluster]
        candidate = build_restored_candidate(ctx.survey, trial_node, peer_urls, job.token, job.inputs.chosen.size)
        wait = AwaitQuorum(*ctx.step_location(trial_node), nodes=tuple(hosts), else_reset=False, candidate=candidate)
        stages.append(build_stage(StageName.QUORUM, _("Wait for a leader"), [[wait]], [trial_node.name]))
    stages = _with_systemd_unit_stages(ctx, with_certificates_stage(ctx, stages, specs[trial_node.name][0]), targets)
    again = [_start_dependents_steps(ctx, job, node) for node in ctx.reachable_nodes]
    # The units are blocked only after the preparation, because a restore that is given up there must leave etcd able to restart.
    return [*preparing, *stages, build_stage("kubernetes", _("Start etcd's dependents"), again)]


def _with_systemd_unit_stages(
    ctx: PlanContext, stages: Sequence[Stage | None], targets: Sequence[NodeFacts]
) -> list[Stage | None]:
    """Add the stages for systemd units. Units on a node that is only stopped stay held."""
    units = unit_planner_for(ctx)
    spared = frozenset(node.name for node in targets if node.is_healthy)
    kept = frozenset(node.name for node in nodes_stopped_not_restored(ctx, targets))
    for node in nodes_stopped_not_restored(ctx, targets):
        for step in units.plan_block(node) if ctx.is_dead(node) else ():
            ctx.notes.append(
                _(
                    "the unit {unit} on {node}, which is declared dead, stays blocked: run `{disable}` "
                    "there before you clean this run",
                    unit=step.unit,
                    disable=Typed(manual.disable_unit(step.unit)),
                    node=node.name,
                )
            )
    return units.add_unit_steps(stages, spared=spared, alone=frozenset(), release=True, kept=kept)


def _open_run_steps(
    ctx: PlanContext, job: RestoreJob, node: NodeFacts, note: Mapping[str, Any], targets: Collection[str]
) -> list[Step]:
    """Record the run on a node and the restore note on a target, unless they are there, and undo an earlier idle restore."""
    run_dir, steps = node.run_dir(ctx.run), list[Step]()
    has_units = bool(units_starting_etcd(ctx.survey, node))
    lacks_note = node.name in targets and job.restore_state_of(node).note is None
    if lacks_note or run_dir is None or run_dir.manifest is None or not (run_dir.containers or has_units):
        steps.append(replace(_open_run_step(ctx, job, node, note), records_containers=not has_units))
    if lacks_note:
        steps.append(NoteRestore(*ctx.step_location(node), note=note))
    # This comes last: until the earlier run is marked as undone, a repeated command still finds its snapshot.
    return [*steps, *_withdraw_earlier_steps(ctx, job, node)]


def _record_steps(ctx: PlanContext, job: RestoreJob, node: NodeFacts, note: Mapping[str, Any]) -> list[Step]:
    """Record the containers of a node with units. A unit can recreate its container until it is blocked."""
    run_dir = node.run_dir(ctx.run)
    if not units_starting_etcd(ctx.survey, node) or (run_dir is not None and run_dir.containers):
        return []
    return [_open_run_step(ctx, job, node, note)]


def _withdraw_earlier_steps(ctx: PlanContext, job: RestoreJob, node: NodeFacts) -> list[Step]:
    """Remove the isolated container and the files of an earlier restore that has stopped no member."""
    withdrawn = {run_dir.run for run_dir in node.run_dirs if run_dir.is_withdrawn}
    steps: list[Step] = [
        RemoveLeftover(*ctx.step_location(node), name=each.name, made_by=each.created_by_run)
        for each in node.containers
        if each.created_by_run is not None and each.created_by_run in withdrawn
    ]
    return [*steps, *plan_withdraw_idle_restores(ctx, node, takes_snapshot=job.inputs.inherits_snapshot)]


def _open_run_step(ctx: PlanContext, job: RestoreJob, node: NodeFacts, note: Mapping[str, Any]) -> OpenRun:
    manifest = replace(
        build_base_manifest(ctx, RESTORE, str(note["hosts"][0])), restored=build_restored_cluster_record(job, note)
    )
    theirs = tuple(c.id for c in node.own_containers)
    return OpenRun(*ctx.step_location(node), manifest=manifest, containers=theirs)


def _send_snapshot_step(
    ctx: PlanContext, job: RestoreJob, node: NodeFacts, tested_on: NodeFacts | None
) -> SendSnapshot:
    """Return the step that puts the snapshot on a node. By then, the node `tested_on` has it unpacked."""
    chosen = job.inputs.chosen
    origin = _choose_snapshot_source(ctx, chosen, node, tested_on)
    return SendSnapshot(
        *ctx.step_location(node), name=chosen.name, size=chosen.size, sha256=chosen.sha256, origin=origin
    )


def _choose_snapshot_source(
    ctx: PlanContext, chosen: ChosenSnapshot, node: NodeFacts, tested_on: NodeFacts | None
) -> SnapshotSource | None:
    """Return the file on the nodes from which a node gets the snapshot; None if the workstation uploads it."""
    files = dict.fromkeys(chosen.holders, chosen.packed) if chosen.packed is not None else {}
    if node.name in files:
        return SnapshotSource(node=node.name, packed=files[node.name])
    # Nothing is stopped yet. A running etcd holds its own peer port, and would take the one connection that another accepts.
    if chosen.size < BULK or any(each.active_containers for each in ctx.survey.nodes):
        return None
    if tested_on is not None:
        unpacked = PackedDatabase(path=ctx.run_paths(tested_on).path_of("snapshot.db"), length=chosen.size)
        files.setdefault(tested_on.name, unpacked)
    for name, packed in files.items():
        if route := find_peer_route(ctx.survey, ctx.survey.node(name), node):
            return SnapshotSource(node=name, packed=packed, route=route)
    return None


def _nodes_restored_during_trial(
    job: RestoreJob, targets: Sequence[NodeFacts], tested_on: NodeFacts
) -> list[NodeFacts]:
    """Return the nodes that restore the snapshot while it is tested. A large file from the workstation goes to one node first.

    The node of the trial follows it, so that it needs no room for both copies.
    """
    chosen = job.inputs.chosen
    if chosen.size >= BULK and tested_on.name not in chosen.holders:
        return []
    return [node for node in targets if node is not tested_on]


def _trial_boot_stage(
    ctx: PlanContext, job: RestoreJob, node: NodeFacts, spec: Definition, patch: int, others: Sequence[list[Step]]
) -> Stage | None:
    """Restore the snapshot on one node and boot it in isolation, beside the lanes of the `others`.

    `patch` is the bump to try on it, if it needs a patch.
    """
    chosen = job.inputs.chosen
    arch = ctx.runtime(node).config(spec).given.get("unsupported-arch")
    environment = (f"ETCD_UNSUPPORTED_ARCH={arch}",) if arch else ()
    container = ctx.run_paths(node).isolated_container_name(ctx.instance_name(node))
    trial = TrialBoot(
        *ctx.step_location(node),
        image=spec.image,
        tool=job.inputs.tools[node.name],
        container=container,
        size=chosen.size,
        revision=chosen.revision,
        environment=environment,
        bump=patch,
    )
    if any(others):
        title = _("Restore the snapshot, and test it on {node}", node=node.name)
    else:
        title = _("Test the snapshot on {node}", node=node.name)
    lanes = [[_send_snapshot_step(ctx, job, node, None), trial], *others]
    return build_stage(StageName.PROVE, title, lanes, [step.node for lane in lanes for step in lane])


def _stage_restored_data_steps(
    ctx: PlanContext,
    job: RestoreJob,
    node: NodeFacts,
    spec: Definition,
    cluster: tuple[tuple[str, tuple[str, ...]], ...],
    bump: int,
    *,
    patched: bool,
    tested_on: NodeFacts | None,
) -> list[Step]:
    """Restore the snapshot beside the node's data, unless that is done. The trial on `tested_on` has run by then."""
    state = job.restore_state_of(node)
    if state.is_installed or (state.is_staged and node is not tested_on):
        return []
    config = ctx.runtime(node).config(spec)
    identity = RestoredIdentity(config.name, config.advertise_peer_urls, cluster, job.token)
    steps: list[Step] = []
    if own_container(ctx.survey, node) is None:
        named = sorted(set(ctx.runtime(node).files(spec)) - {ctx.data_dir(node), ctx.run_paths(node).wal})
        if files := exclude_supplied_paths(named, node.supplied_files):
            steps.append(CheckFiles(*ctx.step_location(node), files=files))
    owner = choose_data_owner(spec, node, ctx.survey.nodes)
    image_source = job.inputs.givers.get(node.name)
    if image_source is not None:
        steps.append(
            EnsureImage(*ctx.step_location(node), image=spec.image, image_id=image_source[1], source=image_source[0])
        )
    if node is not tested_on:
        steps.append(_send_snapshot_step(ctx, job, node, tested_on))
    tool, size = job.inputs.tools[node.name], job.inputs.chosen.size
    restore = RestoreAndBump if patched else RestoreData
    return [
        *steps,
        restore(
            *ctx.step_location(node), image=spec.image, tool=tool, identity=identity, size=size, bump=bump, owner=owner
        ),
    ]


def _fence_lanes(ctx: PlanContext, job: RestoreJob, targets: Sequence[NodeFacts]) -> list[list[Step]]:
    """Fence every reachable node, even one declared dead: its etcd must not keep serving the old data."""
    names = {node.name for node in targets}
    return [_fence_for_restore_steps(ctx, job, node, target=node.name in names) for node in ctx.reachable_nodes]


def _fence_for_restore_steps(ctx: PlanContext, job: RestoreJob, node: NodeFacts, *, target: bool) -> list[Step]:
    """Stop the node's etcd and the containers that depend on it.

    Unlike a recovery, this includes instances that an earlier run created.
    """
    if target and job.restore_state_of(node).is_installed:
        return []
    steps: list[Step] = []
    names = job.inputs.dependents.get(node.name, ())
    if names:
        steps.append(StopDependents(*ctx.step_location(node), names=names))
    stopping = [
        container
        for container in node.containers
        if container.role is not Role.ISOLATED
        and (container.runs_or_autostarts or container.name == ctx.instance_name(node))
    ]
    run_dir = node.run_dir(ctx.run)
    # Only a serving member takes snapshots.
    if not names and node.is_healthy and not (run_dir is not None and run_dir.began_stopping):
        steps.append(BeginStop(*ctx.step_location(node)))
    if stopping:
        steps.append(
            Fence(
                *ctx.step_location(node),
                targets=build_fence_targets(ctx.run_paths(node), node, stopping, stays_available=False),
            )
        )
    return steps


def _swap_in_restored_data_steps(ctx: PlanContext, job: RestoreJob, node: NodeFacts) -> list[Step]:
    """Back up the old data and put the restored data in place."""
    state = job.restore_state_of(node)
    if state.is_installed:
        return []
    steps: list[Step] = []
    if node.has_member_data:
        steps.append(plan_backup(ctx, node))
    if node.name in job.refounded:
        steps.append(BackUpServerFiles(*ctx.step_location(node), server=server_directory(ctx.survey, node)))
        ctx.notes.append(
            _(
                "{node} has founded another cluster, so its server/tls, cred and token are backed up and replaced. The "
                "token in its settings must be that of the snapshot's cluster",
                node=node.name,
            )
        )
    label = next((each.data.label for each in ctx.survey.nodes if each.has_member_data and each.data is not None), "")
    return [*steps, InstallRestored(*ctx.step_location(node), label=label)]


def _start_restored_etcd_steps(
    ctx: PlanContext, job: RestoreJob, node: NodeFacts, spec: Definition, replaced: tuple[str, ...]
) -> list[Step]:
    """Start the node's own instance, or a new one if it has none or its own has --force-new-cluster."""
    own = own_container(ctx.survey, node)
    current = container_with_proper_name(ctx.survey, node)
    adopted = job.restore_state_of(node).is_installed
    if own is not None and not own.forced:
        policy = original_restart_policy(node, own)
        if adopted and own.name == ctx.instance_name(node) and own.is_running and own.restart_policy == policy:
            return []
        replaces = ctx.instance_name(node) if current is not None and current.role is Role.MEMBER else None
        return [start_original_step(ctx, node, own, replaces, waits_for="nothing")]
    if adopted and current is not None and current.role is Role.MEMBER and current.is_running:
        return []
    plain = ctx.runtime(node).plain(spec, name=ctx.instance_name(node), run=ctx.run, role=Role.MEMBER)
    reason = (
        _("{instance} has --force-new-cluster", instance=own.name)
        if own
        else _("the node has no etcd {noun} of its own", noun=instance_noun_for(ctx.survey, node))
    )
    return [
        StartNew(
            *ctx.step_location(node),
            spec=plain,
            name=ctx.instance_name(node),
            restart_policy=fleet_restart_policy(ctx),
            reason=reason,
            replacements=replaced,
        )
    ]


def _start_dependents_steps(ctx: PlanContext, job: RestoreJob, node: NodeFacts) -> list[Step]:
    """Start the containers that depend on etcd again."""
    if node.name in ctx.options.dead:
        return []
    names = job.inputs.dependents.get(node.name, ())
    return [StartDependents(*ctx.step_location(node), names=names)] if names else []
