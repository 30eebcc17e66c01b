"""Repair a cluster that has quorum: remove dead members, start those that have their data, and replace the rest."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass, field

from fleetrecover.cluster.declared_dead import disconnected_members_outside_inventory
from fleetrecover.cluster.distributions import (
    join_url_of,
    k3s_or_rke2_server_of,
    needs_kubeadm_join,
    server_directory_with_foreign_ca,
)
from fleetrecover.cluster.histories import hosts_discarded_for_survivor, is_data_given_up, is_empty_but_diverged
from fleetrecover.cluster.instances import (
    container_with_proper_name,
    find_current_instance,
    find_renamed_instance,
    original_restart_policy,
    own_container,
    replacement_restart_policy,
)
from fleetrecover.cluster.leaders import reported_leader_ids
from fleetrecover.cluster.members import (
    ClusterMember,
    is_learner_with_leader,
    member_id_of,
    quorum,
    voting_members,
)
from fleetrecover.cluster.obstacles import cannot_run_etcd
from fleetrecover.cluster.options import Remedy
from fleetrecover.cluster.placement import (
    closed_ports_between,
    find_displaced_members,
    find_misplaced_members,
    is_loopback,
    plan_peer_url_changes,
)
from fleetrecover.cluster.replica import Replica, find_rebootstrapped_hosts, uninstalled_snapshot_index
from fleetrecover.cluster.supervisors import units_starting_etcd
from fleetrecover.cluster.versions import oldest_running_version
from fleetrecover.diagnosis.rules.damage import has_corrupt_alarm
from fleetrecover.diagnosis.rules.prerequisites import peer_trust_findings
from fleetrecover.diagnosis.rules.reachability import host_may_hold_member_advice
from fleetrecover.diagnosis.rules.versions import FIRST, FIXES_MEMBERSHIP
from fleetrecover.errors import Refused
from fleetrecover.etcd.membership import hex_id
from fleetrecover.etcd.output import FORGOTTEN
from fleetrecover.facts import (
    AWAITS_QUORUM,
    Container,
    NodeFacts,
    Role,
)
from fleetrecover.language import _, join_text, ngettext
from fleetrecover.planning.context import PlanContext
from fleetrecover.planning.fencing import plan_fence, plan_leftover_removal
from fleetrecover.planning.instances import plan_start_own_instance, temporary_instance_name
from fleetrecover.planning.plan import LeftOutReason
from fleetrecover.planning.recovery.join import (
    join_stage,
    plan_joiner_preparation,
    plan_learner_container_switch,
    switch_to_own_instances_stage,
    update_peer_urls_step,
    why_cannot_be_added,
)
from fleetrecover.planning.run_record import plan_backup, plan_close_stale_runs, plan_open_run
from fleetrecover.steps import (
    BackUpServerFiles,
    DisarmAlarm,
    GiveNameBack,
    Promote,
    Rejoin,
    RemoveLeftover,
    RemoveMember,
    RestorePolicy,
    Stage,
    StageName,
    Step,
    build_stage,
)
from fleetrecover.steps.containers import RestartHung

_NO_ANSWER = ("deadline exceeded", "timed out")
"""Parts of etcdctl's errors for an endpoint that does not answer."""


def repair_stages(ctx: PlanContext) -> tuple[list[Stage | None], list[str]]:
    """Return the stages of a repair, and the hosts that join as new members.

    All removals come before any addition: etcd accepts a new member only while all voters are connected.
    """
    contact = _choose_contact_member(ctx)
    work = _Work(_remove_lost_members_steps(ctx, contact))
    taking_part = _plan_host_repairs(ctx, contact, work)
    naming = [_restore_instance_name_steps(ctx, node) for node in ctx.survey.nodes]
    _postpone_additions(ctx, work)
    moving = _plan_peer_url_updates(ctx, contact, work)
    prepare = build_stage(
        StageName.PREPARE, _("Prepare {names}", names=", ".join(work.preparing)), list(work.preparing.values())
    )
    additions = _add_members_stages(ctx, contact, work)
    joins = [node.name for node, __ in work.growing]
    planned = [
        # Names come first, because later steps reach each etcd through its instance name.
        build_stage("names", _("Restore container names"), naming, [contact.name]),
        *_order_removal_stages(ctx, prepare, contact, work),
        _disarm_corrupt_alarm_stage(ctx, contact, work),
        build_stage("place", _("Update peer URLs"), [moving], [contact.name]),
        *work.starting,
        *additions,
        _switch_instances_stage(ctx, contact, taking_part, joins),
    ]
    steps = _steps_of(planned)
    ctx.names_only = bool(steps) and all(isinstance(step, GiveNameBack) for step in steps)
    changed = {step.node for step in steps}
    if joins:
        changed.add(contact.name)
    return [_open_run_stage(ctx, changed), *planned], joins


def list_lost_members(ctx: PlanContext) -> list[tuple[ClusterMember, str]]:
    """Return the members that can never return, and why. Each would count against the quorum, and block every addition."""
    dead = [member for member in ctx.members if member.is_named_in(ctx.options.dead)]
    displaced = find_displaced_members(ctx.survey, ctx.members, ctx.options.dead)
    return [
        *((member, _describe_why_dead(ctx, member)) for member in dead),
        *((member, _("another member runs at its peer URL")) for member in displaced),
    ]


def _remove_lost_members_steps(ctx: PlanContext, contact: NodeFacts) -> list[RemoveMember]:
    return [
        remove_dead_member_step(ctx, member, contact)
        if member.is_named_in(ctx.options.dead)
        else _remove_member_step(ctx, member, contact, why)
        for member, why in list_lost_members(ctx)
    ]


def _plan_host_repairs(ctx: PlanContext, contact: NodeFacts, work: _Work) -> list[tuple[NodeFacts, bool]]:
    """Add each host's steps to `work`. Return the hosts that take part, and whether each joins as a new member."""
    members = {member.host: member for member in ctx.members if member.host}
    taking_part = []
    for node in ctx.survey.nodes:
        is_joining = _plan_host_repair(ctx, node, members.get(node.name), contact, work)
        if node.is_accessible and not ctx.is_dead(node) and node.name not in ctx.left_out:
            taking_part.append((node, is_joining))
    return taking_part


def _add_members_stages(ctx: PlanContext, contact: NodeFacts, work: _Work) -> list[Stage | None]:
    """Add one member at a time, so that the quorum never depends on two members that have not started."""
    removed = {step.member_id for step in work.removing}
    voters = sum(member.id not in removed and _is_member_healthy(ctx, member) for member in voting_members(ctx.members))
    # Learners are promoted before any member is added.
    voters += sum(isinstance(step, Promote) for step in _steps_of(work.starting))
    stages = []
    for node, member in work.growing:
        stages.append(
            _rejoin_k3s_server_stage(ctx, node, contact) or join_stage(ctx, node, contact, member, voters=voters)
        )
        voters += 1
    return stages


def _switch_instances_stage(
    ctx: PlanContext, contact: NodeFacts, taking_part: Sequence[tuple[NodeFacts, bool]], joins: Sequence[str]
) -> Stage | None:
    """Switch to the hosts' own instances. A host whose addition was postponed has no member, and must not start."""
    hosts = []
    for node, is_joining in taking_part:
        if node.name not in ctx.left_out:
            hosts.append((node, is_joining and node.name in joins))
    return switch_to_own_instances_stage(ctx, hosts, contact)


def _open_run_stage(ctx: PlanContext, changed_hosts: Collection[str]) -> Stage | None:
    """Record the run on every host that it changes, so that it can be resumed from the hosts alone."""
    nodes = [node for node in ctx.reachable_nodes if node.name in changed_hosts]
    lanes = [[*plan_close_stale_runs(ctx, node), *plan_open_run(ctx, node, ctx.survivor)] for node in nodes]
    return build_stage(
        StageName.OPEN, _("Record run state"), lanes, essential=[node.name for node in ctx.reachable_nodes]
    )


def _steps_of(stages: Sequence[Stage | None]) -> list[Step]:
    return [step for part in stages if part is not None for step in part.steps]


def _restore_instance_name_steps(ctx: PlanContext, node: NodeFacts) -> list[Step]:
    """Give a renamed instance its name back. One with --force-new-cluster is rebuilt instead."""
    current = find_renamed_instance(ctx.survey, node)
    if current is None or current.forced:
        return []
    return [
        GiveNameBack(*ctx.step_location(node), container_id=current.id, was=current.name, name=ctx.instance_name(node))
    ]


def _choose_contact_member(ctx: PlanContext) -> NodeFacts:
    """Return the member that receives membership changes: the leader if it is known.

    Joiners are modelled on its own instance, which a host lacks while the run that created one for it is open.
    """
    healthy = [node for node in ctx.survey.healthy_nodes if not node.damage]
    healthy = [node for node in healthy if own_container(ctx.survey, node) is not None] or healthy
    return next((node for node in healthy if node.status and node.status.is_leader), healthy[0])


def remove_dead_member_step(ctx: PlanContext, member: ClusterMember, contact: NodeFacts) -> RemoveMember:
    """Return the removal of a member that was declared dead. Raises Refused if it is healthy."""
    if member.host is not None and ctx.survey.node(member.host).is_healthy:
        raise Refused(
            _("{member} was declared dead, but its etcd is responding and healthy", member=member.label),
            hint=_("leave out --dead {dead_option}", dead_option=_dead_option_value(ctx, member)),
        )
    return _remove_member_step(ctx, member, contact, _describe_why_dead(ctx, member))


def _describe_why_dead(ctx: PlanContext, member: ClusterMember) -> str:
    return _("it has failed") if member.host in ctx.options.failed else _("declared dead")


def _dead_option_value(ctx: PlanContext, member: ClusterMember) -> str:
    """Return the --dead argument that named this member."""
    return next(
        (word for word, to in sorted(ctx.options.spelt) if to in (member.host, hex_id(member.id))), member.label
    )


def _remove_member_step(ctx: PlanContext, member: ClusterMember, contact: NodeFacts, why: str) -> RemoveMember:
    """Return the removal of a member. Raises Refused for the leader, which is alive whatever was declared."""
    # The members that remain beside a damaged leader elect another one.
    if member.id in reported_leader_ids(ctx.survey) and not (
        member.host is not None and ctx.survey.node(member.host).damage
    ):
        wait = _(
            "run the same command again in a moment, because a leader that just stopped is still reported for a "
            "while. If the error persists, make the leader's host reachable"
        )
        hidden = [node for node in ctx.survey.nodes if not node.is_accessible and node.name != member.host]
        raise Refused(
            _(
                "cannot remove {member} ({reason}): member {member_id} is the leader of the live cluster",
                member=member.label,
                reason=why,
                member_id=hex_id(member.id),
            ),
            hint=join_text(
                "; ", [wait, *(host_may_hold_member_advice(ctx.survey, node, [member.id_label]) for node in hidden)]
            ),
        )
    return RemoveMember(
        *ctx.step_location(contact), leader=contact.name, member_id=member.id, member_name=member.label, why=why
    )


def _order_removal_stages(
    ctx: PlanContext, prepare: Stage | None, contact: NodeFacts, work: _Work
) -> list[Stage | None]:
    """Order the removals and the stage that stops their members. Raises Refused if they would cost the quorum."""
    if not (ctx.survey.content_hashes and ctx.survey.same_content):
        return [prepare, *(_removal_stage(step, contact) for step in work.removing)]
    # The members that differ from --survivor may be a quorum, so each keeps voting until it is removed.
    voters, gone = voting_members(ctx.members), {step.member_id for step in work.removing}
    healthy = {member.id for member in voters if _is_member_healthy(ctx, member)}
    away = [member.label for member in voters if member.id not in healthy | gone]
    if away and healthy & gone:
        raise Refused.with_nothing_changed(
            _(
                "the content of {unreachable} cannot be compared with that of the survivor",
                unreachable=", ".join(away),
            ),
            hint=_("start etcd there, or declare the host --dead, and run the same command again"),
        )
    ordered = sorted(work.removing, key=lambda step: step.member_id in healthy)
    return [*(_removal_stage(step, contact) for step in ordered), prepare]


def _removal_stage(step: RemoveMember, contact: NodeFacts) -> Stage | None:
    return build_stage(
        f"remove-{step.member_name}",
        _("Remove {member_name}: {reason}", member_name=step.member_name, reason=step.why),
        [[step]],
        essential=[contact.name],
    )


def _disarm_corrupt_alarm_stage(ctx: PlanContext, contact: NodeFacts, work: _Work) -> Stage | None:
    """Disarm the alarm CORRUPT if every member that remains was shown to have the same content."""
    gone = {step.member_id for step in work.removing}
    remaining = {member.host for member in ctx.members if member.id not in gone and member.name}
    if not has_corrupt_alarm(ctx.survey) or not ctx.survey.same_content or not remaining <= ctx.survey.same_content:
        return None
    return build_stage(
        "disarm", _("Disarm the alarm CORRUPT"), [[DisarmAlarm(*ctx.step_location(contact))]], [contact.name]
    )


def _plan_peer_url_updates(ctx: PlanContext, contact: NodeFacts, work: _Work) -> list[Step]:
    """Return the peer URL changes that are needed once the removals are done."""
    run = ctx.open_run
    sole = (run.survivor,) if run is not None and run.kind == Remedy.RESET else ()
    gone = {step.member_id for step in work.removing}
    members = [member for member in ctx.members if member.id not in gone]
    misplaced = find_misplaced_members(ctx.survey, members, sole)
    made, blocked = plan_peer_url_changes(misplaced, members)
    for one in misplaced:
        if one.wanted and is_loopback(one.named):  # correcting this URL in silence would hide the other clusters
            ctx.notes.append(
                _(
                    "{node} has the peer URL {urls}, which a restore by etcdctl or etcdutl without options leaves. Other "
                    "hosts that were restored that way are separate clusters. Add them to hosts.toml before you continue",
                    node=one.host,
                    urls=", ".join(one.member.peer_urls),
                )
            )
    for one, other in blocked:
        ctx.notes.append(
            _(
                "{member} cannot get its host's peer URL {url} while {other_member} uses it",
                member=one.member.label,
                url=", ".join(one.wanted),
                other_member=other.label_with_noun,
            )
        )
    if made and FIRST <= oldest_running_version(ctx.survey) < FIXES_MEMBERSHIP:
        ctx.notes.append(
            _(
                "this etcd may keep the old peer URL in its database, and the cluster then counts as degraded. "
                "That is harmless until an upgrade to 3.6"
            )
        )
    return [
        update_peer_urls_step(ctx, contact, change.member, change.peer_urls, detour=change.detour) for change in made
    ]


def _postpone_additions(ctx: PlanContext, work: _Work) -> None:
    """Leave new members out while a remaining voter is disconnected, because etcd would refuse to add them."""
    gone = {step.member_id for step in work.removing}
    # Disks get swapped, so an unreachable host may run a member that no known host has.
    silent = {None} if any(not node.is_accessible and not ctx.is_dead(node) for node in ctx.survey.nodes) else set()
    outside = disconnected_members_outside_inventory(ctx.survey)
    away = []
    for voter in voting_members(ctx.members):
        is_disconnected = voter.host in {*ctx.left_out, *silent} or (voter.host is None and voter.id in outside)
        if is_disconnected and voter.id not in gone and not _is_member_healthy(ctx, voter):
            away.append(voter)
    if not away:
        return
    # A replacement often has the name of the member that it replaces, so only the address tells them apart.
    names = join_text(", ", (outside[each.id].address if each.id in outside else each.label for each in away))
    for node, member in list(work.growing):
        if member is not None:
            continue
        ctx.leave_out(
            node,
            LeftOutReason.VOTER_DISCONNECTED,
            ngettext(
                "etcd refuses new members while {names} is disconnected: when it is back or declared --dead, run the "
                "same command again",
                "etcd refuses new members while {names} are disconnected: when each is back or declared --dead, run "
                "the same command again",
                len(away),
                names=names,
            ),
        )
        work.growing.remove((node, member))
        work.preparing.pop(node.name, None)
        work.removing[:] = [step for step in work.removing if work.host_by_removed_id.get(step.member_id) != node.name]


def _is_member_healthy(ctx: PlanContext, member: ClusterMember) -> bool:
    """Return whether the member answers a linearizable read."""
    return member.host is not None and ctx.survey.node(member.host).is_healthy


def _plan_host_repair(
    ctx: PlanContext, node: NodeFacts, member: ClusterMember | None, contact: NodeFacts, work: _Work
) -> bool:
    """Add to `work` what one host needs: nothing, a start or a replacement. Return whether it joins."""
    own = own_container(ctx.survey, node)
    if ctx.leave_out_if_absent(node):
        return False
    server = k3s_or_rke2_server_of(ctx.survey, node)
    if (
        server is not None
        and server.joining
        and member is not None
        and member_id_of(node) == member.id
        and not node.damage
    ):
        work.growing.insert(work.count_already_added(), (node, member))  # its join was interrupted
        return True
    if member is not None and node.is_healthy and not node.damage:
        work.starting += _plan_healthy_host(ctx, node, member, contact, own)
        return False
    if member is not None and _is_learner_in_own_instance(ctx, node, member):
        work.starting.append(promotion_stage(ctx, node, member, contact))
        return False
    reason = _("it is not a member") if member is None else reason_against_restart(ctx, node, member, contact)
    if reason is not None:
        return _plan_replacement(ctx, node, member, contact, work, reason)
    if _is_interrupted_joiner(ctx, node):
        work.growing.insert(work.count_already_added(), (node, member))
        return True
    assert member is not None and own is not None
    work.starting.append(_restart_stage(ctx, node, member, contact, own))
    return False


def reason_against_restart(ctx: PlanContext, node: NodeFacts, member: ClusterMember, contact: NodeFacts) -> str | None:
    """Return the first reason why a member must be replaced, or None if it may start on its data.

    The data must be its own and complete. Otherwise it could vote without entries that it has acknowledged.
    """
    survey, own, is_joining = ctx.survey, own_container(ctx.survey, node), _is_interrupted_joiner(ctx, node)
    if node.damage:
        return _("its {damage}", damage=node.damage)
    if node.name in find_rebootstrapped_hosts(survey):
        return _("it bootstrapped a new, empty cluster")
    if uninstalled_snapshot_index(node) and not is_joining:  # the join step completes the files of a joiner
        return _("it stopped while it installed the leader's database")
    if Replica.from_node(node).has_lost_wal_entries:
        return _("its WAL ends before its database's applied index")
    if member_id_of(node) != member.id:
        return _("its data is gone") if node.log is None else _("its data belongs to another member")
    if not node.has_member_data:
        return _("its data is gone") if node.log is None else _("its data was moved to a backup")
    if is_empty_but_diverged(survey, node):
        return _("it has applied entries that the cluster does not have")
    if node.name in hosts_discarded_for_survivor(survey, ctx.options.survivor):
        return _("its data belongs to another cluster")
    if cannot_run_etcd(node) or any(peer_trust_findings(survey, node, contact)):
        return _("its etcd cannot run with its present files")
    if closed_ports_between(survey, node, contact):
        return _("it is cut off from {peer}", peer=contact.name)
    if is_joining:
        return None
    if own is None:
        return _("its container or unit is missing")
    if has_panicked_on_lost_entries(node) or node.name in ctx.options.forgetful:
        return _("its WAL lacks entries that it has acknowledged")
    if _crashed_during_run(ctx, node, own):
        return _("its etcd fails to run with its data")
    return None


def has_panicked_on_lost_entries(node: NodeFacts) -> bool:
    """Return whether etcd has panicked because the leader remembers more of its log than it has. Every start would."""
    return FORGOTTEN in node.last_error


def _is_interrupted_joiner(ctx: PlanContext, node: NodeFacts) -> bool:
    """Return whether this run has started the node's etcd as a joiner, and was interrupted."""
    current = container_with_proper_name(ctx.survey, node)
    return current is not None and current.role is Role.JOINING and current.created_by_run == ctx.run


def _restart_stage(
    ctx: PlanContext, node: NodeFacts, member: ClusterMember, contact: NodeFacts, own: Container
) -> Stage | None:
    """Start a member on its data, and promote it if it is a learner."""
    # Fencing frees the name for the instance that is rebuilt without --force-new-cluster, and stops one that has to
    # read its CA again.
    lane = [*plan_fence(ctx, node)] if own.forced or node.runs_with_old_ca else []
    title = _("Start etcd on {node}", node=node.name)
    if not lane and _may_restart_hung(ctx, node, member, own):
        lane.append(RestartHung(*ctx.step_location(node), name=ctx.instance_name(node)))
        title = _("Restart etcd on {node}, which runs but does not answer", node=node.name)
    elif not lane and not member.learner and own.state == "running":
        title = _("Wait for etcd on {node}, which already runs", node=node.name)
    if member.learner:  # it fails the health check until it is promoted
        lane += plan_start_own_instance(ctx, node, waits_for="nothing", restart=True)
        lane.append(
            Promote(
                *ctx.step_location(node), leader=contact.name, peer_urls=member.peer_urls, waits=ctx.instance_name(node)
            )
        )
    else:
        lane += plan_start_own_instance(ctx, node, waits_for="health", restart=False)
    return build_stage(f"start-{node.name}", title, [lane])


def _may_restart_hung(ctx: PlanContext, node: NodeFacts, member: ClusterMember, own: Container) -> bool:
    """Return whether a member runs without answering, and the others have a quorum without it.

    A container that a unit starts is stopped with that unit anyway.
    """
    problem = node.status_problem
    if (
        own.state != "running"
        or own is not find_current_instance(ctx.survey, node)
        or problem is None
        or units_starting_etcd(ctx.survey, node)
    ):
        return False
    # Any other failure, such as a missing etcdctl or a wrong password, says nothing about etcd.
    is_silent = problem.kind == AWAITS_QUORUM or any(text in problem.message for text in _NO_ANSWER)
    return is_silent and why_needed_for_quorum(ctx, node, member) is None


def _back_up_k3s_server_steps(ctx: PlanContext, node: NodeFacts, contact: NodeFacts) -> list[Step]:
    """Back up a k3s or RKE2 server's data, and the certificates of any cluster that it has founded."""
    steps: list[Step] = []
    # One that runs on an empty disk may write data until it is stopped.
    if node.has_member_data or node.active_containers:
        steps.append(plan_backup(ctx, node))
    if foreign := server_directory_with_foreign_ca(ctx.survey, node, contact):
        steps.append(BackUpServerFiles(*ctx.step_location(node), server=foreign))
    return steps


def _rejoin_k3s_server_stage(ctx: PlanContext, node: NodeFacts, contact: NodeFacts) -> Stage | None:
    """Return the stage in which a k3s or RKE2 server joins; None for any other host."""
    own, theirs = own_container(ctx.survey, node), own_container(ctx.survey, contact)
    if own is None or own.server is None or theirs is None or theirs.server is None:
        return None
    ctx.switched_over.add(node.name)
    step = Rejoin(
        *ctx.step_location(node),
        leader=contact.name,
        leader_directory=theirs.server.directory,
        url=join_url_of(ctx.survey, contact),
        config=own.server.config,
        service_id=own.id,
        name=ctx.instance_name(node),
        restart_policy=original_restart_policy(node, own),
        peer_urls=own.peer_urls,
    )
    return build_stage(f"join-{node.name}", _("Add {node} to the cluster", node=node.name), [[step]])


def _crashed_during_run(ctx: PlanContext, node: NodeFacts, own: Container) -> bool:
    """Return whether etcd has exited with an error since this run began, which means it cannot run on its data."""
    run_dir = ctx.run_dir(node)
    began = run_dir is not None and run_dir.containers and not run_dir.is_closed and not run_dir.original
    return bool(began) and own.state in ("exited", "dead", "restarting") and own.exit_code != 0


def _is_learner_in_own_instance(ctx: PlanContext, node: NodeFacts, member: ClusterMember) -> bool:
    """Return whether a learner runs in its own instance and has a leader.

    It fails health checks only because it is a learner.
    """
    current = container_with_proper_name(ctx.survey, node)
    return is_learner_with_leader(node, member) and current is not None and current.role is None


def why_needed_for_quorum(ctx: PlanContext, node: NodeFacts, member: ClusterMember | None) -> str | None:
    """Return why the member must not be stopped for replacement, or None if quorum certainly does not depend on it."""
    voters = voting_members(ctx.members)
    healthy = sum(1 for each in voters if _is_member_healthy(ctx, each))
    if (
        member is None
        or member.learner
        or not member.name
        or not node.running_containers
        or healthy >= quorum(len(voters))
    ):
        return None
    if is_data_given_up(node):
        return None  # its log has diverged, so it accepts no write of this cluster
    return _(
        "quorum may depend on this running voter, because only {healthy} of {count} voters are healthy: when the "
        "others respond, run the same command again",
        healthy=healthy,
        count=len(voters),
    )


def promotion_stage(ctx: PlanContext, node: NodeFacts, member: ClusterMember, contact: NodeFacts) -> Stage | None:
    """Promote a running learner, after giving it back its own instance and restart policy."""
    own, where = own_container(ctx.survey, node), ctx.step_location(node)
    lane: list[Step] = []
    first = plan_learner_container_switch(ctx, node, joins=False)
    if first is not None:
        lane.append(first)
    elif (
        own is not None
        and own is find_current_instance(ctx.survey, node)
        and own.restart_policy != original_restart_policy(node, own)
    ):
        lane.append(
            RestorePolicy(*where, name=ctx.instance_name(node), restart_policy=original_restart_policy(node, own))
        )
    lane.append(
        Promote(
            *where,
            leader=contact.name,
            peer_urls=member.peer_urls,
            waits=ctx.instance_name(node) if first is not None else "",
        )
    )
    return build_stage(f"promote-{node.name}", _("Promote {node} to voter", node=node.name), [lane])


def _plan_healthy_host(
    ctx: PlanContext, node: NodeFacts, member: ClusterMember, contact: NodeFacts, own: Container | None
) -> list[Stage | None]:
    """Return what a healthy member may still need: promotion, a rebuild, its restart policy or the removal of
    leftovers.
    """
    if member.learner:
        return [promotion_stage(ctx, node, member, contact)]
    current = find_current_instance(ctx.survey, node)
    forced = current is not None and current.role is None and current.forced
    if forced and own is not None:
        lane = [*plan_fence(ctx, node), *plan_start_own_instance(ctx, node)]
        return [build_stage(f"unforce-{node.name}", _("Remove --force-new-cluster on {node}", node=node.name), [lane])]
    if own is not None and current is not None and (current is own or current.role is Role.MEMBER):
        policy = replacement_restart_policy(node, own)
        if current.restart_policy != policy:
            given = RestorePolicy(*ctx.step_location(node), name=ctx.instance_name(node), restart_policy=policy)
            return [
                build_stage(f"policy-{node.name}", _("Restore the restart policy on {node}", node=node.name), [[given]])
            ]
    left = plan_leftover_removal(ctx, node)
    if left:
        lane = plan_start_own_instance(ctx, node) if own is not None else left
        return [build_stage(f"own-{node.name}", _("Remove leftover containers on {node}", node=node.name), [lane])]
    return []


def _plan_replacement(
    ctx: PlanContext, node: NodeFacts, member: ClusterMember | None, contact: NodeFacts, work: _Work, reason: str
) -> bool:
    """Remove a host's member and add the host as a new one. Return False if it has to be left out instead."""
    if why := why_cannot_be_added(ctx, node, contact):
        ctx.leave_out(node, LeftOutReason.CANNOT_JOIN, why)
        # kubeadm adds no member beside one that is down. A member without a name may be one that it is adding now.
        if member is not None and member.name and needs_kubeadm_join(ctx.survey, node):
            work.removing.append(_remove_member_step(ctx, member, contact, reason))
        return False
    if why := why_needed_for_quorum(ctx, node, member):
        ctx.leave_out(node, LeftOutReason.NEEDED_FOR_QUORUM, why)
        return False
    ours = temporary_instance_name(ctx, node)  # a joiner of this run whose data is unusable
    failed = [RemoveLeftover(*ctx.step_location(node), name=ours, made_by=ctx.run)] if ours is not None else []
    prepare = (
        plan_joiner_preparation if k3s_or_rke2_server_of(ctx.survey, contact) is None else _back_up_k3s_server_steps
    )
    lane = [*plan_leftover_removal(ctx, node), *failed, *plan_fence(ctx, node), *prepare(ctx, node, contact)]
    work.preparing[node.name] = lane
    # A member that was added but never started is reused, unless its peer URL is another host's: that could start the
    # same member twice.
    if member is not None and not member.name and not find_misplaced_members(ctx.survey, [member]):
        work.growing.insert(work.count_already_added(), (node, member))
        return True
    if member is not None:
        work.removing.append(_remove_member_step(ctx, member, contact, reason))
        work.host_by_removed_id[member.id] = node.name
    work.growing.append((node, None))
    return True


@dataclass
class _Work:
    """The parts of a repair.

    `host_by_removed_id` maps a removed member to its host; `growing` lists members that were already added first.
    """

    removing: list[RemoveMember]
    preparing: dict[str, list[Step]] = field(default_factory=dict)
    starting: list[Stage | None] = field(default_factory=list)
    growing: list[tuple[NodeFacts, ClusterMember | None]] = field(default_factory=list)
    host_by_removed_id: dict[int, str] = field(default_factory=dict)

    def count_already_added(self) -> int:
        """Return how many members were already added. They must finish joining before another is added."""
        return sum(1 for _, member in self.growing if member is not None)
