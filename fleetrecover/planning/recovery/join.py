"""Add hosts as members: prepare, add, start, promote, and switch to their own instances."""

from collections.abc import Sequence
from dataclasses import replace

from fleetrecover.cluster.distributions import k3s_or_rke2_server_of
from fleetrecover.cluster.instances import container_with_proper_name, derive_member_definition, own_container
from fleetrecover.cluster.members import ClusterMember, member_id_of
from fleetrecover.cluster.obstacles import exclude_supplied_paths
from fleetrecover.cluster.placement import find_port_blocking_join
from fleetrecover.cluster.replica import uninstalled_snapshot_index
from fleetrecover.cluster.versions import OLDEST, data_version_of_node, etcd_version_of, image_version
from fleetrecover.diagnosis.rules.hosts import first_host_obstacle_finding
from fleetrecover.diagnosis.rules.prerequisites import peer_trust_findings
from fleetrecover.errors import Refused, Unsupported
from fleetrecover.etcd.membership import FORGETS_PROMOTIONS, LEARNERS_SINCE, PROMOTION_SINCE
from fleetrecover.facts import Definition, NodeFacts, Role, Survey
from fleetrecover.language import _, format_text
from fleetrecover.planning.context import PlanContext
from fleetrecover.planning.data_layout import why_data_is_unmovable, why_wal_cannot_be_created
from fleetrecover.planning.instances import (
    fleet_restart_policy,
    require_instance,
    require_rewritable_definition,
    start_original_step,
    temporary_instance_name,
)
from fleetrecover.planning.ownership import choose_data_owner
from fleetrecover.planning.plan import LeftOutReason
from fleetrecover.planning.run_record import plan_backup
from fleetrecover.planning.space import why_no_space_to_join
from fleetrecover.runtime import runtime_name_of
from fleetrecover.steps import (
    AddMember,
    CheckFiles,
    EnsureImage,
    Join,
    Promote,
    Reopen,
    RestorePolicy,
    Stage,
    StageName,
    StartOriginal,
    Step,
    UpdateMember,
    build_stage,
)
from fleetrecover.util.text import parse_version_numbers


def update_peer_urls_step(
    ctx: PlanContext, contact: NodeFacts, member: ClusterMember, urls: tuple[str, ...], *, detour: bool
) -> UpdateMember:
    """Return the step that changes a member's peer URLs through `contact`, a member with quorum."""
    paths, data = ctx.run_paths(contact), ctx.data_dir(contact)
    return UpdateMember(
        contact.name,
        paths,
        data,
        leader=contact.name,
        member_id=member.id,
        member_name=member.label,
        peer_urls=urls,
        detour=detour,
    )


def why_cannot_join(ctx: PlanContext, node: NodeFacts, contact: NodeFacts) -> str | None:
    """Return why the node cannot become a new member, or None."""
    own = own_container(ctx.survey, node)
    if own is not None and own.spec is not None and (itself := ctx.runtime(node).joins_itself(own.spec)):
        return itself
    if (found := first_host_obstacle_finding(ctx.survey, node, contact)) is not None:
        return found.message
    if why := _why_kept_out(ctx, node, contact):
        return why
    # The contact may serve alone with such a certificate, but no other member could connect to it.
    if (
        len(ctx.survey.healthy_nodes) == 1
        and (found := next(peer_trust_findings(ctx.survey, contact), None)) is not None
    ):
        return found.message
    try:
        member_name_and_peer_urls(ctx, node, joiner_definition(ctx, node, contact)[0])
    except Unsupported as error:
        return format_text("{}: {}", error.ending.problem, error.hint) if error.hint else error.ending.problem
    return (
        why_data_is_unmovable(ctx, node)
        or why_wal_cannot_be_created(ctx, node, contact)
        or why_no_space_to_join(ctx, node, contact)
    )


def why_cannot_be_added(ctx: PlanContext, node: NodeFacts, contact: NodeFacts) -> str | None:
    """Return why the node cannot be added to a running cluster, or None. k3s and RKE2 servers add themselves."""
    theirs = k3s_or_rke2_server_of(ctx.survey, contact)
    if theirs is None:
        return why_cannot_join(ctx, node, contact)
    if k3s_or_rke2_server_of(ctx.survey, node) is None:
        return _("{program} has to be installed there first", program=theirs.program)
    # It fetches its certificates when it joins, so none is missing.
    found = first_host_obstacle_finding(ctx.survey, replace(node, certificates=()))
    if found is not None:
        return found.message
    return (
        _why_kept_out(ctx, node, contact)
        or why_data_is_unmovable(ctx, node)
        or why_no_space_to_join(ctx, node, contact)
    )


def _why_kept_out(ctx: PlanContext, node: NodeFacts, contact: NodeFacts) -> str | None:
    """Return the closed port that keeps the node from joining, or why the confirmed plan has left it out; else None."""
    if why := dict(ctx.options.confirmed_left_out).get(node.name):
        return why
    port = find_port_blocking_join(ctx.survey, node, contact)
    if port is None:
        return None
    return _(
        "{source} cannot connect to {address}:{port}, which a firewall probably blocks",
        source=contact.name if port.name == node.name else node.name,
        address=port.address,
        port=port.port,
    )


def select_joiners(ctx: PlanContext, survivor: str) -> list[NodeFacts]:
    """Return the hosts that will join the survivor, and record why the others are left out."""
    found = []
    for node in ctx.survey.nodes:
        if node.name == survivor:
            continue
        if ctx.leave_out_if_absent(node):
            continue
        if why := why_cannot_join(ctx, node, ctx.survey.node(survivor)):
            ctx.leave_out(node, LeftOutReason.CANNOT_JOIN, why)
        else:
            found.append(node)
    return found


def plan_joiner_preparation(
    ctx: PlanContext, node: NodeFacts, contact: NodeFacts, *, retains_data: bool = False
) -> list[Step]:
    """Back up a joiner's old data and check its image and files. With `retains_data`, the data stays in place."""
    steps: list[Step] = []
    has_data = node.has_member_data
    # An etcd that crash-loops on an empty disk may bootstrap a new cluster at any moment, so expect data there too.
    crash_looping = not has_data and any(c.is_running for c in node.own_containers)
    if (has_data or crash_looping) and not retains_data:
        steps.append(plan_backup(ctx, node))
    return [*steps, *ensure_image_and_files_steps(ctx, node, contact, joiner_definition(ctx, node, contact)[0])]


def ensure_image_and_files_steps(
    ctx: PlanContext, node: NodeFacts, contact: NodeFacts, spec: Definition, hint: str = ""
) -> list[Step]:
    """Bring the image that a definition needs to the node, and check its files. `hint` is shown if one is missing."""
    paths, data = ctx.run_paths(node), ctx.data_dir(node)
    image_id = image_id_of(ctx.survey, contact) if spec.image == require_instance(ctx, contact).image else ""
    steps: list[Step] = [EnsureImage(node.name, paths, data, image=spec.image, image_id=image_id, source=contact.name)]
    files = exclude_supplied_paths(
        sorted(set(ctx.runtime(node).files(spec)) - paths_created_on_start(ctx, node)), node.supplied_files
    )
    if files:
        steps.append(CheckFiles(node.name, paths, data, files=files, hint=hint))
    return steps


def paths_created_on_start(ctx: PlanContext, node: NodeFacts) -> set[str]:
    """Return the mount sources that need not exist yet: the data directory and a separate WAL directory."""
    data, paths = ctx.data_dir(node), ctx.run_paths(node)
    return {data, node.data.path if node.data else data, paths.wal}


def joiner_definition(ctx: PlanContext, node: NodeFacts, contact: NodeFacts) -> tuple[Definition, tuple[str, ...]]:
    """Return the joiner's own definition, or the contact's adapted to it, and the values that were replaced."""
    own = own_container(ctx.survey, node)
    if own is not None:
        return require_rewritable_definition(ctx, node, own), ()
    return derive_member_definition(
        ctx.survey,
        ctx.members,
        node,
        require_rewritable_definition(ctx, contact, require_instance(ctx, contact)),
        contact.hostname,
    )


def joins_as_learner(ctx: PlanContext, contact: NodeFacts, voters: int = 1) -> bool:
    """Return whether a member joins `voters` healthy voters as a learner, which is the rule from etcd 3.4 on.

    It does not if a host runs 3.4.0 to 3.4.3, which may fail to promote. Nor does it if a host FORGETS_PROMOTIONS, provided that
    the voters keep quorum on their own. A sole voter would lose it for half a minute.

    A new cluster reports version 3.0 for its first seconds; the image's version is used then.
    """
    run_dir, own = ctx.run_dir(contact), own_container(ctx.survey, contact)
    reported_version = contact.status.version if contact.status else ""
    if not reported_version and run_dir is not None and run_dir.proof is not None:
        reported_version = run_dir.proof.version
    version = parse_version_numbers(reported_version, 2) or data_version_of_node(contact)
    if version < OLDEST and own is not None:
        version = image_version(own) or version
    if not version:
        raise Refused(
            _(
                "{contact}: cannot read the etcd version from its database or image, so cannot tell how to add members",
                contact=contact.name,
            )
        )
    running = [reported_version, *(etcd_version_of(ctx.survey, node) for node in ctx.survey.nodes)]
    forgets = any(FORGETS_PROMOTIONS[0] <= parse_version_numbers(each) < FORGETS_PROMOTIONS[1] for each in running)
    if forgets and voters > 1 and not ctx.options.always_learners:
        return False
    return version >= LEARNERS_SINCE and not any(
        LEARNERS_SINCE <= parse_version_numbers(each) < PROMOTION_SINCE for each in running
    )


def join_stage(
    ctx: PlanContext, node: NodeFacts, contact: NodeFacts, member: ClusterMember | None = None, *, voters: int = 1
) -> Stage | None:
    """Add a member to `voters` healthy voters, and start it. If `member` was added already, only the rest is planned."""
    spec, replaced = joiner_definition(ctx, node, contact)
    name, urls = member_name_and_peer_urls(ctx, node, spec)
    learner = joins_as_learner(ctx, contact, voters if member is None else 1)
    paths, data = ctx.run_paths(node), ctx.data_dir(node)
    shaped = ctx.runtime(node).plain(spec, name=ctx.instance_name(node), run=ctx.run, role=Role.JOINING)
    owner, mode = choose_data_owner(spec, node, [contact]), contact.data.mode if contact.data else ""
    label = contact.data.label if contact.data else ""
    if node.data is not None and node.data.exists:
        mode = node.data.mode
    steps: list[Step] = []
    if member is None:
        steps.append(
            AddMember(node.name, paths, data, leader=contact.name, member_name=name, peer_urls=urls, learner=learner)
        )
    current = container_with_proper_name(ctx.survey, node)
    joined = member is not None and bool(member.name) and current is not None and current.state == "running"
    if not joined:
        resumes = member is not None and member_id_of(node) == member.id
        steps.append(
            Join(
                node.name,
                paths,
                data,
                leader=contact.name,
                spec=shaped,
                name=ctx.instance_name(node),
                member_name=name,
                peer_urls=urls,
                owner=owner,
                mode=mode,
                replacements=replaced,
                label=label,
                received=uninstalled_snapshot_index(node) if resumes else 0,
            )
        )
    if learner if member is None else member.learner:
        own = plan_learner_container_switch(ctx, node, joins=not joined)
        steps += [own] if own is not None else []
        ours = current is not None and current.role is Role.JOINING
        waits = ctx.instance_name(node) if own is not None or (joined and not ours) else ""
        steps.append(Promote(node.name, paths, data, leader=contact.name, peer_urls=urls, waits=waits))
    # A voter counts towards quorum as soon as it is added, so its failure stops the run. A learner's does not.
    essential = [] if learner else [node.name]
    return build_stage(
        f"join-{node.name}", _("Add {node} to the cluster", node=node.name), [steps], essential=essential
    )


def plan_learner_container_switch(ctx: PlanContext, node: NodeFacts, *, joins: bool) -> Step | None:
    """Replace the temporary container with the node's own while the member is a learner, when quorum does not depend on
    it.

    A learner that received a snapshot opens its client port only after 15 s or a restart. Until then the next member
    could not be promoted.
    """
    own, current = own_container(ctx.survey, node), container_with_proper_name(ctx.survey, node)
    ours = current is not None and current.role is Role.JOINING
    # An instance with --force-new-cluster never takes over: it would drop every other member.
    is_rebuilt = own is None or own.forced
    # A rebuilt container or unit keeps its process when it gets its restart policy. A kubelet has to start a new one.
    if not (joins or ours) or (is_rebuilt and runtime_name_of(ctx.survey.fleet, node.host) != "static-pod"):
        return None
    ctx.switched_over.add(node.name)
    if own is None or own.forced:
        return RestorePolicy(
            *ctx.step_location(node), name=ctx.instance_name(node), restart_policy=fleet_restart_policy(ctx)
        )
    replaces = ctx.instance_name(node) if joins else temporary_instance_name(ctx, node)
    return start_original_step(ctx, node, own, replaces, waits_for="nothing")


def member_name_and_peer_urls(ctx: PlanContext, node: NodeFacts, spec: Definition) -> tuple[str, tuple[str, ...]]:
    """Return the member name and peer URLs of a definition. Raises Unsupported if it has none."""
    config = ctx.runtime(node).config(spec)
    if not config.given.get("initial-advertise-peer-urls"):  # no other member could reach it at etcd's default
        raise Unsupported(
            _(
                "{node}: cannot add the member, because its etcd command lacks --name or --initial-advertise-peer-urls",
                node=node.name,
            )
        )
    return config.name, config.advertise_peer_urls


def switch_to_own_instances_stage(
    ctx: PlanContext, hosts: Sequence[tuple[NodeFacts, bool]], contact: NodeFacts
) -> Stage | None:
    """Replace the remaining temporary containers with the nodes' own instances, one node at a time."""
    steps: list[Step] = []
    for node, joins in hosts:
        own = own_container(ctx.survey, node)
        paths, data = ctx.run_paths(node), ctx.data_dir(node)
        current = container_with_proper_name(ctx.survey, node)
        ours = current is not None and current.role is Role.JOINING and current.created_by_run == ctx.run
        if node.name in ctx.switched_over or (not joins and not ours):
            continue
        if own is not None and not own.forced:
            replaces = ctx.instance_name(node) if joins else temporary_instance_name(ctx, node)
            steps.append(start_original_step(ctx, node, own, replaces, waits_for="health"))
        else:
            policy = fleet_restart_policy(ctx)
            if joins or (current is not None and current.restart_policy != policy):
                spec = current.spec if ours and current is not None else None
                spec = spec or joiner_definition(ctx, node, contact)[0]
                steps.append(Reopen(node.name, paths, data, spec=spec, name=ctx.instance_name(node)))
                steps.append(RestorePolicy(node.name, paths, data, name=ctx.instance_name(node), restart_policy=policy))
    has_originals = any(isinstance(step, StartOriginal) for step in steps)
    title = _("Start etcd with its original settings") if has_originals else _("Make the new members permanent")
    return build_stage(StageName.SETTLE, title, [steps])


def image_id_of(survey: Survey, node: NodeFacts) -> str:
    """Return the id of the image that a node's own instance uses."""
    own = own_container(survey, node)
    return own.image_id if own else ""
