"""Recover by reset: fence every node, run --force-new-cluster on a copy of the survivor's data, and add the others.

Invariants:
- --force-new-cluster is set only on a container without a network and without a restart policy;
- a node's data is backed up before anything is written in its place, and the working copy is made from the backup. With
  --work-dir, the backup is a verified copy and the data in place becomes the working copy;
- members are added one at a time, after the survivor has started;
- every node is either fenced or declared dead.
"""

import posixpath
from collections.abc import Mapping
from dataclasses import replace
from functools import partial

from fleetrecover.cluster.interrupted import post_reset_membership
from fleetrecover.cluster.members import ClusterMember, members_of_configuration
from fleetrecover.cluster.placement import find_misplaced_members, plan_peer_url_changes
from fleetrecover.cluster.symptoms import NOSPACE, raised_alarm_kinds
from fleetrecover.cluster.versions import can_hash_at_compact_revision, etcd_version_of
from fleetrecover.errors import FleetRecoverError, Refused
from fleetrecover.etcd.log import Log
from fleetrecover.etcd.wal import build_commit_advance_record
from fleetrecover.facts import Definition, NodeFacts, RunDir
from fleetrecover.language import _, join_text
from fleetrecover.model import Fleet
from fleetrecover.planning.context import PlanContext
from fleetrecover.planning.data_layout import require_movable_data
from fleetrecover.planning.fencing import (
    fence_stage,
    isolated_container_names,
    plan_fence,
)
from fleetrecover.planning.instances import plan_start_own_instance, require_instance, require_rewritable_definition
from fleetrecover.planning.left_out import plan_left_out_backups
from fleetrecover.planning.plan import Plan
from fleetrecover.planning.recovery import election
from fleetrecover.planning.recovery.join import (
    join_stage,
    plan_joiner_preparation,
    select_joiners,
    switch_to_own_instances_stage,
    update_peer_urls_step,
)
from fleetrecover.planning.recovery.methods.reseed_preflight import HIGHEST_TERM, choose_new_term
from fleetrecover.planning.run_record import plan_backup
from fleetrecover.planning.space import (
    needs_work_dir_backup,
    plan_reflink_probe,
    size_working_copy,
    work_dir_backup_step,
)
from fleetrecover.runtime import runtime_of
from fleetrecover.shell.bump import WITH_VALUES
from fleetrecover.shell.paths import RunPaths
from fleetrecover.steps import (
    AddMember,
    BackUpData,
    CopyData,
    InstallCopy,
    Join,
    KeepElsewhere,
    RaiseCommit,
    ResetInIsolation,
    Stage,
    StageName,
    StartOriginal,
    StartRebuilt,
    Step,
    build_stage,
)

_LONG_REPLAY = 1000  # entries


def refusals(ctx: PlanContext) -> list[Refused]:
    """Return why the cluster cannot be reset. Only the survivor matters: a host that cannot join is left out."""
    survivor = ctx.survivor_node
    if ctx.has_installed_data(survivor):
        return []
    try:
        if plan_fence(ctx, survivor):
            plan_reflink_probe(ctx, survivor)
        reset_steps(ctx, survivor, ctx.run_dir(survivor), ctx.run_paths(survivor), ctx.data_dir(survivor))
    except Refused as refused:
        return [refused]
    return []


def stages(ctx: PlanContext) -> tuple[list[Stage | None], list[str]]:
    """Return the remaining stages, and the hosts that join as new members."""
    survivor = ctx.survivor_node
    name = survivor.name
    fence = fence_stage(ctx, [name] if ctx.has_installed_data(survivor) else [], partial(plan_reflink_probe, ctx))
    _note_new_addresses(ctx)
    pending = _voters_added_since_reset(ctx, survivor)
    joiners = sorted(select_joiners(ctx, name), key=lambda node: node.name not in pending)
    reset_lanes = [_reset_and_start_steps(ctx, survivor, alone=not pending)]
    reset_lanes += [
        plan_joiner_preparation(ctx, node, survivor, retains_data=holds_voter_data(ctx, node, pending))
        for node in joiners
    ]
    # A voter that has joined since the reset holds the new cluster's data, and the survivor needs it for its quorum.
    reset_lanes += [lane for host, lane in plan_left_out_backups(ctx).items() if host not in pending]
    planned: list[Stage | None] = [
        fence,
        build_stage(
            StageName.RESET, _("Reset a copy on {name}, prepare the rest", name=name), reset_lanes, essential=[name]
        ),
        None if pending else update_survivor_url_stage(ctx, survivor),
    ]
    planned += [
        join_stage(ctx, node, survivor, pending.get(node.name), voters=1 + joined)
        for joined, node in enumerate(joiners)
    ]
    planned.append(switch_to_own_instances_stage(ctx, [(node, True) for node in joiners], survivor))
    return planned, [node.name for node in joiners]


def check(plan: Plan, fleet: Fleet) -> None:
    """Check the order of the steps. Raises FleetRecoverError, which means a bug in this module.

    A resumed plan may lack steps that an earlier attempt has completed.
    """
    backed_up: set[str] = set()
    added: str | None = None
    starts = [s for s in plan.steps if isinstance(s, StartOriginal | StartRebuilt) and s.node == plan.survivor]
    started = not starts
    for step in plan.steps:
        if isinstance(step, ResetInIsolation):
            runtime_of(fleet, step.node).check_isolation(step.spec)
        started = started or step in starts
        if isinstance(step, BackUpData):
            backed_up.add(step.node)
        if isinstance(step, CopyData) and not plan.resumed and step.node not in backed_up:
            raise FleetRecoverError(
                _("invariant broken: {node}'s data would be copied before it was backed up", node=step.node)
            )
        if isinstance(step, AddMember):
            if not started:
                raise FleetRecoverError(
                    _("invariant broken: {node} would be added before the survivor was started", node=step.node)
                )
            added = step.node
        if isinstance(step, Join) and added != step.node and not plan.resumed:
            raise FleetRecoverError(_("invariant broken: {node} would join without having been added", node=step.node))


def _note_new_addresses(ctx: PlanContext) -> None:
    """Name the members that the rebuilt cluster will know by other peer URLs."""
    moved = [each for each in find_misplaced_members(ctx.survey, ctx.members) if each.wanted]
    if not moved:
        return
    details = (
        _(
            "{node} at {new}, not {old}",
            node=each.host,
            new=", ".join(each.wanted),
            old=", ".join(each.member.peer_urls),
        )
        for each in moved
    )
    ctx.notes.append(
        _(
            "the member list has old peer addresses, and gets those that etcd advertises: {details}",
            details=join_text("; ", details),
        )
    )


def update_survivor_url_stage(ctx: PlanContext, survivor: NodeFacts) -> Stage | None:
    """Give the survivor its host's peer URL while it is the only member, before a joiner learns a wrong one."""
    if survivor.log is None:
        return None
    known = members_of_configuration(ctx.survey, survivor.log.configuration_at_end)
    alone = [member for member in known if member.id == survivor.log.node_id]
    wrong = find_misplaced_members(ctx.survey, alone, sole_member_hosts=(survivor.name,))
    made, __ = plan_peer_url_changes(wrong, alone)
    steps = [update_peer_urls_step(ctx, survivor, change.member, change.peer_urls, detour=False) for change in made]
    return build_stage(
        "place", _("Update the peer URL of {survivor}", survivor=survivor.name), [steps], essential=[survivor.name]
    )


def _voters_added_since_reset(ctx: PlanContext, survivor: NodeFacts) -> Mapping[str, ClusterMember]:
    """Return the voters added since the reset that the survivor now needs for quorum, by host.

    After a power cut the survivor waits for them; before etcd 3.4 even for one that never started. The diagnosis has
    checked that enough of them are reachable.
    """
    grown = post_reset_membership(ctx.survey, ctx.options.dead, ctx.run, survivor.name)
    return grown.at_hand if grown is not None else {}


def holds_voter_data(ctx: PlanContext, node: NodeFacts, pending: Mapping[str, ClusterMember]) -> bool:
    """Return whether the node has the data of a pending voter. That data is started, not discarded."""
    member = pending.get(node.name)
    return member is not None and node.has_member_data and node.log is not None and node.log.node_id == member.id


def _reset_and_start_steps(ctx: PlanContext, node: NodeFacts, *, alone: bool = True) -> list[Step]:
    """Reset and start the survivor. Unless it is `alone`, it cannot become healthy before another voter starts."""
    run_dir, paths, data = ctx.run_dir(node), ctx.run_paths(node), ctx.data_dir(node)
    steps: list[Step] = []
    if not ctx.has_installed_data(node):
        steps += reset_steps(ctx, node, run_dir, paths, data)
    if not alone:
        return steps + plan_start_own_instance(ctx, node, waits_for="nothing")
    return steps + plan_start_own_instance(ctx, node, candidate=election.build_sole_voter_candidate(ctx.survey, node))


def reset_steps(ctx: PlanContext, node: NodeFacts, run_dir: RunDir | None, paths: RunPaths, data: str) -> list[Step]:
    """Return the remaining steps until the verified copy is in place on the survivor. Raises Refused or Unsupported."""
    own = require_instance(ctx, node)
    spec = require_rewritable_definition(ctx, node, own)
    if node.log is None:
        raise Refused(_("{node}: cannot reset, because its WAL is unreadable", node=node.name))
    has_member = node.has_member_data
    kept = run_dir is not None and run_dir.original
    steps: list[Step] = []
    require_movable_data(ctx, node)
    if needs_work_dir_backup(ctx, node, run_dir):
        steps.append(work_dir_backup_step(ctx, node, run_dir, paths, data))
    elif not kept:
        steps.append(BackUpData(node.name, paths, data))
    elif has_member:
        steps.append(plan_backup(ctx, node))
    proven = run_dir is not None and run_dir.reset and run_dir.proof is not None
    if not proven:
        isolated = _isolated_reset_step(ctx, node, node.log, spec, paths, data)
        # A copy that was booted but not verified may be half reset, so it is made again from the backup.
        if not (run_dir is not None and run_dir.work and not run_dir.booted):
            if not any(isinstance(step, KeepElsewhere) for step in steps):
                need, reflink = size_working_copy(ctx, node)
                first = "" if paths.wal else node.log.segments[0]  # a separate WAL directory is copied whole
                steps.append(
                    CopyData(
                        node.name,
                        paths,
                        data,
                        need=need,
                        reflink=reflink,
                        isolated_containers=isolated_container_names(ctx, node),
                        first_segment=first,
                    )
                )
            last, term = node.log.last, isolated.term
            steps.append(
                RaiseCommit(
                    node.name,
                    paths,
                    data,
                    append=build_commit_advance_record(node.log, term),
                    term=last.term,
                    last=last.index,
                )
            )
        else:  # the term that an earlier attempt gave the copy is not known
            isolated = replace(isolated, term=0)
        steps.append(isolated)
    # An interruption right after the verification leaves the isolated container behind.
    steps.append(InstallCopy(node.name, paths, data, isolated_containers=isolated_container_names(ctx, node)))
    return steps


def _choose_reset_term(ctx: PlanContext) -> int:
    """Return the term in which the reset cluster begins, or 0 if there is no room to raise it.

    The lost members may have held elections, and a client such as Patroni rejects a lower term than it has seen.
    """
    term = choose_new_term(ctx.survey)
    return term if term <= HIGHEST_TERM else 0


def _isolated_reset_step(
    ctx: PlanContext, node: NodeFacts, log: Log, spec: Definition, paths: RunPaths, data: str
) -> ResetInIsolation:
    """Return the step that runs --force-new-cluster on the copy in an isolated container."""
    name = paths.isolated_container_name(ctx.instance_name(node))
    shaped = ctx.runtime(node).isolated(
        spec,
        name=name,
        data=paths.path_of("booted"),
        wal=posixpath.join(paths.path_of("booted"), "member", "wal") if paths.wal else None,
        run=ctx.run,
        extra={"snapshot-count": str(_choose_snapshot_count(log))},
    )
    revision = node.db.revision if node.db is not None else 0
    large = node.db is not None and node.db.size > WITH_VALUES  # a second boot and two listings would take seconds
    lists_keys = not can_hash_at_compact_revision(etcd_version_of(ctx.survey, node))
    # The final verification may lack the permission to list every key.
    comparable = not (lists_keys and node.db is not None and node.db.auth_enabled)
    return ResetInIsolation(
        node.name,
        paths,
        data,
        spec=shaped,
        container=name,
        member_id=log.node_id,
        min_revision=revision,
        ended=log.last.term,
        bump=ctx.revision_bump,
        shrinks=NOSPACE in raised_alarm_kinds([node]),
        boots_once=bool(ctx.revision_bump) and large and comparable,
        lists_keys=lists_keys,
        last=log.last.index,
        term=_choose_reset_term(ctx),
    )


def _choose_snapshot_count(log: Log) -> int:
    """Return the --snapshot-count at which the isolated etcd writes a `.snap` file once it is past the end of the log.

    The next start then replays nothing, and campaigns at once, because that file lists only one member. A count of 1
    does that too, but flushes a snapshot for each megabyte of a long log.
    """
    starts = [record.index for record in log.snapshot_records if record.index <= log.last.index]
    replayed = log.last.index - log.snapshot.index
    if replayed < _LONG_REPLAY or max(starts, default=0) > log.snapshot.index:  # etcd may start from a later snapshot
        return 1
    return replayed
