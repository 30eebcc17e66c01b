"""Add hosts as members: prepare, add, start, promote, and switch to their own instances."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from fleetrecover.cluster.distributions import server_of
from fleetrecover.cluster.instances import derived, named_container, original_restart_policy, own_container
from fleetrecover.cluster.members import ClusterMember, own_id
from fleetrecover.cluster.obstacles import not_supplied
from fleetrecover.cluster.placement import port_against_join
from fleetrecover.cluster.replica import uninstalled_snapshot
from fleetrecover.cluster.versions import OLDEST, image_version, survivor_version, version_of
from fleetrecover.diagnosis.rules.hosts import obstacle
from fleetrecover.diagnosis.rules.prerequisites import trust_findings
from fleetrecover.errors import Refused, Unsupported
from fleetrecover.facts import Definition, NodeFacts, Role, Survey
from fleetrecover.language import _, formatted
from fleetrecover.planning.context import PlanContext
from fleetrecover.planning.data_layout import spans_filesystems, wal_is_mount_point
from fleetrecover.planning.instances import (
    fleet_restart_policy,
    require_definition,
    require_instance,
    temporary_instance,
)
from fleetrecover.planning.ownership import data_owner
from fleetrecover.planning.plan import LeftOutReason
from fleetrecover.planning.run_record import discard_name
from fleetrecover.planning.space import lacks_space
from fleetrecover.runtime import kind_of
from fleetrecover.steps import (
    AddMember,
    CheckFiles,
    EnsureImage,
    Join,
    KeepData,
    Promote,
    Reopen,
    RestorePolicy,
    Stage,
    StartOriginal,
    Step,
    UpdateMember,
    stage,
)
from fleetrecover.util.text import version_numbers

LEARNERS_SINCE = (3, 4)
"""The first version with learners."""
PROMOTION_SINCE = (3, 4, 4)
"""The first version that promotes a learner beside a single voter (etcd-io/etcd#11633)."""
FORGETS_PROMOTIONS = ((3, 5, 0), (3, 5, 20))
"""From the first of these versions until the second, a promoted member stays a learner in the database (etcd-io/etcd#19557)."""


def update_peer_urls(
    ctx: PlanContext, contact: NodeFacts, member: ClusterMember, urls: tuple[str, ...], *, detour: bool
) -> UpdateMember:
    """Return the step that changes a member's peer URLs through `contact`, a member with quorum."""
    paths, data = ctx.paths(contact), ctx.data_dir(contact)
    return UpdateMember(contact.name, paths, data, contact.name, member.id, member.label, urls, detour)


def cannot_join(ctx: PlanContext, node: NodeFacts, contact: NodeFacts) -> str | None:
    """Return why the node cannot become a new member, or None."""
    own = own_container(ctx.survey, node)
    if own is not None and own.spec is not None and (itself := ctx.runtime(node).joins_itself(own.spec)):
        return itself
    if (found := obstacle(ctx.survey, node, contact)) is not None:
        return found.message
    if why := _why_kept_out(ctx, node, contact):
        return why
    # The contact may serve alone with such a certificate, but no other member could connect to it.
    if len(ctx.survey.healthy) == 1 and (found := next(trust_findings(ctx.survey, contact), None)) is not None:
        return found.message
    try:
        member_identity(ctx, node, joiner_definition(ctx, node, contact)[0])
    except Unsupported as error:
        return formatted("{}: {}", error.problem, error.hint) if error.hint else error.problem
    return spans_filesystems(ctx, node) or wal_is_mount_point(ctx, node, contact) or lacks_space(ctx, node, contact)


def cannot_add(ctx: PlanContext, node: NodeFacts, contact: NodeFacts) -> str | None:
    """Return why the node cannot be added to a running cluster, or None. k3s and RKE2 servers add themselves."""
    theirs = server_of(ctx.survey, contact)
    if theirs is None:
        return cannot_join(ctx, node, contact)
    if server_of(ctx.survey, node) is None:
        return _("{program} has to be installed there first", program=theirs.program)
    # It fetches its certificates when it joins, so none is missing.
    found = obstacle(ctx.survey, replace(node, certificates=()))
    if found is not None:
        return found.message
    return _why_kept_out(ctx, node, contact) or spans_filesystems(ctx, node) or lacks_space(ctx, node, contact)


def _why_kept_out(ctx: PlanContext, node: NodeFacts, contact: NodeFacts) -> str | None:
    """Return the closed port that keeps the node from joining, or why the confirmed plan has left it out; else None."""
    if why := dict(ctx.options.confirmed_left_out).get(node.name):
        return why
    port = port_against_join(ctx.survey, node, contact)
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
        if why := cannot_join(ctx, node, ctx.survey.node(survivor)):
            ctx.leave_out(node, LeftOutReason.CANNOT_JOIN, why)
        else:
            found.append(node)
    return found


def prepare_joiner(ctx: PlanContext, node: NodeFacts, contact: NodeFacts, *, keeps_data: bool = False) -> list[Step]:
    """Back up a joiner's old data and check its image and files. With `keeps_data`, the data stays in place."""
    paths, data = ctx.paths(node), ctx.data_dir(node)
    run_dir = ctx.run_dir(node)
    steps: list[Step] = []
    has_data = node.has_member
    # An etcd that crash-loops on an empty disk may bootstrap a new cluster at any moment, so expect data there too.
    crash_looping = not has_data and any(c.running for c in node.theirs)
    if (has_data or crash_looping) and not keeps_data:
        part = discard_name(ctx, node) if crash_looping or (run_dir is not None and run_dir.original) else "original"
        steps.append(KeepData(node.name, paths, data, part=part))
    return [*steps, *ensure_requirements(ctx, node, contact, joiner_definition(ctx, node, contact)[0])]


def ensure_requirements(
    ctx: PlanContext, node: NodeFacts, contact: NodeFacts, spec: Definition, hint: str = ""
) -> list[Step]:
    """Bring the image that a definition needs to the node, and check its files. `hint` is shown if one is missing."""
    paths, data = ctx.paths(node), ctx.data_dir(node)
    image_id = image_id_of(ctx.survey, contact) if spec.image == require_instance(ctx, contact).image else ""
    steps: list[Step] = [EnsureImage(node.name, paths, data, spec.image, image_id, contact.name)]
    files = not_supplied(sorted(set(ctx.runtime(node).files(spec)) - created_paths(ctx, node)), node.supplied_files)
    if files:
        steps.append(CheckFiles(node.name, paths, data, files, hint))
    return steps


def created_paths(ctx: PlanContext, node: NodeFacts) -> set[str]:
    """Return the mount sources that need not exist yet: the data directory and a separate WAL directory."""
    data, paths = ctx.data_dir(node), ctx.paths(node)
    return {data, node.data.path if node.data else data, paths.wal}


def joiner_definition(ctx: PlanContext, node: NodeFacts, contact: NodeFacts) -> tuple[Definition, tuple[str, ...]]:
    """Return the joiner's own definition, or the contact's adapted to it, and the values that were replaced."""
    own = own_container(ctx.survey, node)
    if own is not None:
        return require_definition(ctx, node, own), ()
    return derived(
        ctx.survey,
        ctx.members,
        node,
        require_definition(ctx, contact, require_instance(ctx, contact)),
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
    version = version_numbers(reported_version, 2) or survivor_version(contact)
    if version < OLDEST and own is not None:
        version = image_version(own) or version
    if not version:
        raise Refused(
            _(
                "{contact}: cannot read the etcd version from its database or image, so cannot tell how to add members",
                contact=contact.name,
            )
        )
    running = [reported_version, *(version_of(ctx.survey, node) for node in ctx.survey.nodes)]
    forgets = any(FORGETS_PROMOTIONS[0] <= version_numbers(each) < FORGETS_PROMOTIONS[1] for each in running)
    if forgets and voters > 1 and not ctx.options.always_learners:
        return False
    return version >= LEARNERS_SINCE and not any(
        LEARNERS_SINCE <= version_numbers(each) < PROMOTION_SINCE for each in running
    )


def join_stage(
    ctx: PlanContext, node: NodeFacts, contact: NodeFacts, member: ClusterMember | None = None, *, voters: int = 1
) -> Stage | None:
    """Add a member to `voters` healthy voters, and start it. If `member` was added already, only the rest is planned."""
    spec, replaced = joiner_definition(ctx, node, contact)
    name, urls = member_identity(ctx, node, spec)
    learner = joins_as_learner(ctx, contact, voters if member is None else 1)
    paths, data = ctx.paths(node), ctx.data_dir(node)
    shaped = ctx.runtime(node).plain(spec, name=ctx.instance_name(node), run=ctx.run, role=Role.JOINING)
    owner, mode = data_owner(spec, node, [contact]), contact.data.mode if contact.data else ""
    label = contact.data.label if contact.data else ""
    if node.data is not None and node.data.exists:
        mode = node.data.mode
    steps: list[Step] = []
    if member is None:
        steps.append(AddMember(node.name, paths, data, contact.name, name, urls, learner))
    current = named_container(ctx.survey, node)
    joined = member is not None and bool(member.name) and current is not None and current.state == "running"
    if not joined:
        resumes = member is not None and own_id(node) == member.id
        steps.append(
            Join(
                node.name,
                paths,
                data,
                contact.name,
                shaped,
                ctx.instance_name(node),
                name,
                urls,
                owner,
                mode,
                replaced,
                label,
                received=uninstalled_snapshot(node) if resumes else 0,
            )
        )
    if learner if member is None else member.learner:
        own = hand_over_learner(ctx, node, joins=not joined)
        steps += [own] if own is not None else []
        ours = current is not None and current.role is Role.JOINING
        waits = ctx.instance_name(node) if own is not None or (joined and not ours) else ""
        steps.append(Promote(node.name, paths, data, contact.name, urls, waits))
    # A voter counts towards quorum as soon as it is added, so its failure stops the run. A learner's does not.
    essential = [] if learner else [node.name]
    return stage(f"join-{node.name}", _("Add {node} to the cluster", node=node.name), [steps], essential=essential)


def hand_over_learner(ctx: PlanContext, node: NodeFacts, *, joins: bool) -> Step | None:
    """Replace the temporary container with the node's own while the member is a learner, when quorum does not depend on
    it.

    A learner that received a snapshot opens its client port only after 15 s or a restart. Until then the next member
    could not be promoted.
    """
    own, current = own_container(ctx.survey, node), named_container(ctx.survey, node)
    ours = current is not None and current.role is Role.JOINING
    # An instance with --force-new-cluster never takes over: it would drop every other member.
    is_rebuilt = own is None or own.forced
    # A rebuilt container or unit keeps its process when it gets its restart policy. A kubelet has to start a new one.
    if not (joins or ours) or (is_rebuilt and kind_of(ctx.survey.fleet, node.host) != "static-pod"):
        return None
    ctx.handed_over.add(node.name)
    if own is None or own.forced:
        return RestorePolicy(*ctx.where(node), ctx.instance_name(node), fleet_restart_policy(ctx))
    replaces = ctx.instance_name(node) if joins else temporary_instance(ctx, node)
    policy = original_restart_policy(node, own)
    where = ctx.where(node)
    return StartOriginal(*where, own.id, ctx.instance_name(node), policy, replaces=replaces, waits_for="nothing")


def member_identity(ctx: PlanContext, node: NodeFacts, spec: Definition) -> tuple[str, tuple[str, ...]]:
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


def hand_over_stage(ctx: PlanContext, joined: Sequence[tuple[NodeFacts, bool]], contact: NodeFacts) -> Stage | None:
    """Replace the remaining temporary containers with the nodes' own instances, one node at a time."""
    steps: list[Step] = []
    for node, joins in joined:
        own = own_container(ctx.survey, node)
        paths, data = ctx.paths(node), ctx.data_dir(node)
        current = named_container(ctx.survey, node)
        ours = current is not None and current.role is Role.JOINING and current.made_by == ctx.run
        if node.name in ctx.handed_over or (not joins and not ours):
            continue
        if own is not None and not own.forced:
            policy = original_restart_policy(node, own)
            replaces = ctx.instance_name(node) if joins else temporary_instance(ctx, node)
            steps.append(
                StartOriginal(node.name, paths, data, own.id, ctx.instance_name(node), policy, replaces=replaces)
            )
        else:
            policy = fleet_restart_policy(ctx)
            if joins or (current is not None and current.restart_policy != policy):
                spec = current.spec if ours and current is not None else None
                spec = spec or joiner_definition(ctx, node, contact)[0]
                steps.append(Reopen(node.name, paths, data, spec, ctx.instance_name(node)))
                steps.append(RestorePolicy(node.name, paths, data, ctx.instance_name(node), policy))
    has_originals = any(isinstance(step, StartOriginal) for step in steps)
    title = _("Switch back to the original containers") if has_originals else _("Make the new members permanent")
    return stage("settle", title, [steps])


def image_id_of(survey: Survey, chief: NodeFacts) -> str:
    """Return the id of the image that a node's own instance uses."""
    own = own_container(survey, chief)
    return own.image_id if own else ""
