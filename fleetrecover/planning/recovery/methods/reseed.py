"""Recover by reseed: give every reachable member the survivor's data under its own member id.

The order is: fence every node, back up its data, stage and read back the new data while a copy is verified in
isolation, adopt the new data (the survivor first), start every member, and wait for a leader.

The survivor's data shows where an interrupted run has to resume:
- If the survivor has not adopted its new data, no member has started. Staged data (`work/`) is reused only if it is
  exactly what this plan would stage, and the verification is repeated.
- If it has, the data was complete and verified. Every host that still has `work/` adopts it, and all are started.
  Nothing is staged again, because a member that has started may have voted or acknowledged entries.

Every instance stays fenced until all have adopted their data, so nothing starts by itself after a power cut.
"""

import re
from collections.abc import Sequence
from dataclasses import replace

from fleetrecover.cluster.distributions import server_directory_with_foreign_ca
from fleetrecover.cluster.instances import (
    container_with_proper_name,
    describe_instance,
    instance_noun_for,
    own_container,
)
from fleetrecover.cluster.members import ClusterMember, members_of_configuration, quorum
from fleetrecover.cluster.symptoms import NOSPACE
from fleetrecover.cluster.versions import etcd_version_of
from fleetrecover.errors import Refused
from fleetrecover.etcd.log import Position
from fleetrecover.etcd.seed import CAMPAIGNS, Seed
from fleetrecover.facts import Definition, NodeFacts, Proof, Role
from fleetrecover.language import Ours, _
from fleetrecover.model import Fleet
from fleetrecover.planning.context import PlanContext
from fleetrecover.planning.fencing import (
    existing_isolated_containers,
    fence_stage,
    isolated_container_names,
    plan_leftover_removal,
)
from fleetrecover.planning.instances import (
    fleet_restart_policy,
    plan_start_own_instance,
    require_instance,
    require_rewritable_definition,
    start_original_step,
    temporary_instance_name,
)
from fleetrecover.planning.left_out import plan_left_out_backups
from fleetrecover.planning.ownership import choose_data_owner
from fleetrecover.planning.plan import LeftOutReason, Plan
from fleetrecover.planning.recovery.election import build_election_candidate, build_sole_voter_candidate
from fleetrecover.planning.recovery.join import ensure_image_and_files_steps, why_cannot_be_added
from fleetrecover.planning.recovery.methods.reseed_invariants import check_reseed_invariants
from fleetrecover.planning.recovery.methods.reseed_preflight import (
    Refusal,
    ReseedSpec,
    SeedTarget,
    derive_reseed_definition,
    join_refusal_reasons,
    max_seed_bytes,
    reseed_spec_for_usable_hosts,
)
from fleetrecover.planning.recovery.methods.routes import find_direct_copy_route
from fleetrecover.planning.recovery.methods.salvage import rebuild_damaged_data_stage
from fleetrecover.planning.run_record import plan_backup
from fleetrecover.shell.bump import BUMPED
from fleetrecover.steps import (
    AwaitQuorum,
    BootSeed,
    BumpBooted,
    BumpSeed,
    EnsureImage,
    InstallSeed,
    IsolatedCopy,
    ProveSeed,
    SeedData,
    Stage,
    StageName,
    StartNew,
    Step,
    build_stage,
)

FIRST, REST = "adopt-first", "adopt"
"""The stages that adopt new data: on the survivor, and on the others."""
BUILTIN_NETWORKS = frozenset({"", "host", "none", "bridge", "default"})
"""Networks that exist on every host. A container on another network starts only while that network exists."""


def cannot_reseed_error(refusals: Sequence[Refusal]) -> Refused:
    """Return the error for a cluster that cannot be reseeded."""
    return Refused.with_nothing_changed(
        _("cannot reseed: {reasons}", reasons=join_refusal_reasons(refusals)),
        hint=_("reset the survivor and have the others rejoin: --method reset"),
    )


def refusals(ctx: PlanContext) -> list[Refused]:
    """Return why the cluster cannot be reseeded."""
    found = []
    if ctx.options.work_dir is not None:
        found.append(
            Refused.with_nothing_changed(
                _("--work-dir only applies to a reset, because a reseed stages new data next to the old on every node"),
                hint=_("drop either --work-dir or --method reseed"),
            )
        )
    # Once the survivor has adopted its data, members may have voted: the reseed has to be finished.
    if not ctx.has_installed_data(ctx.survivor_node):
        reseed = reseed_spec_for_usable_hosts(ctx)
        if not isinstance(reseed, ReseedSpec):
            found.append(cannot_reseed_error(reseed))
    return found


def stages(ctx: PlanContext) -> tuple[list[Stage | None], list[str]]:
    """Return the remaining stages, and the hosts that join as new members once there is quorum."""
    if ctx.has_installed_data(ctx.survivor_node):
        return resume_reseed_stages(ctx)
    reseed = reseed_spec_for_usable_hosts(ctx)
    if not isinstance(reseed, ReseedSpec):
        raise cannot_reseed_error(reseed)
    _note_survivor_data_risks(ctx)
    bumping, ended = None, reseed.log.last.term
    if ctx.revision_bump and len(reseed.heirs) > 1:
        bumping, reseed = _bump_revision_stage(ctx, reseed)
    begin, wait = _split_targets_by_start_order(ctx, reseed)
    nodes, hosts = [ctx.survey.node(target.host) for target in begin], [target.host for target in begin]
    seeding = [_seed_and_verify_steps(ctx, target, reseed, ended) for target in begin]
    first = [
        _install_target_data_steps(ctx, target, reseed) for target in begin if target.host == ctx.survivor_node.name
    ]
    rest = [
        _install_target_data_steps(ctx, target, reseed) for target in begin if target.host != ctx.survivor_node.name
    ]
    # Later joiners and left-out hosts back up their data now too. Left in place, it would look like data that the cluster lacks.
    later = _select_later_joiners(ctx, reseed.hosts)
    keeping = [_back_up_data_steps(ctx, ctx.survey.node(name)) for name in (*reseed.hosts, *later)]
    keeping += plan_left_out_backups(ctx).values()
    planned = [
        fence_stage(ctx, ()),
        _prepare_images_stage(ctx, reseed.hosts),
        build_stage("keep", _("Back up data directories"), keeping, reseed.hosts),
        rebuild_damaged_data_stage(ctx),
        bumping,
        build_stage("seed", _("Copy and test {survivor}'s data", survivor=ctx.survivor_node.name), seeding, hosts),
        build_stage(
            FIRST,
            _("Install data on {survivor}", survivor=ctx.survivor_node.name),
            first,
            [ctx.survivor_node.name],
        ),
        build_stage(REST, _("Install data on the other members"), rest, hosts),
        *_start_members_stages(ctx, nodes, reseed.term, adopted=(), removed=reseed.removed),
        _reseed_remaining_stage(ctx, wait, reseed),
    ]
    return planned, later


def check(plan: Plan, fleet: Fleet) -> None:
    """Check the order of the steps. Raises FleetRecoverError, which means a bug in this module."""
    check_reseed_invariants(fleet, plan.stages)


def _split_targets_by_start_order(
    ctx: PlanContext, reseed: ReseedSpec
) -> tuple[Sequence[SeedTarget], Sequence[SeedTarget]]:
    """Split the targets into those that start first and those that follow.

    With --writable-first, only a quorum starts first.
    """
    if not ctx.options.writable_first:
        return reseed.heirs, ()
    order = sorted(
        reseed.heirs, key=lambda target: (target.host != ctx.survivor_node.name, target.member.id not in reseed.voters)
    )
    begin = order[: quorum(len(reseed.voters))]
    return [target for target in reseed.heirs if target in begin], [
        target for target in reseed.heirs if target not in begin
    ]


def _reseed_remaining_stage(ctx: PlanContext, targets: Sequence[SeedTarget], reseed: ReseedSpec) -> Stage | None:
    """Seed and start the remaining members, independently of each other, while a quorum is available.

    This is safe because their data is put in place only when complete, and they have not voted in the new term. It comes
    through the workstation, because the running members keep connecting to their peer ports.
    """
    lanes = [
        [
            replace(_seed_data_step(ctx, target, reseed), route=None),
            *_install_target_data_steps(ctx, target, reseed),
            _start_member_step(ctx, ctx.survey.node(target.host), "health"),
        ]
        for target in targets
    ]
    return build_stage(StageName.FOLLOW, _("Reseed and start the remaining members"), lanes)


def _note_survivor_data_risks(ctx: PlanContext) -> None:
    """Warn about problems in the survivor's data that every member will inherit."""
    db, version = ctx.survivor_node.db, etcd_version_of(ctx.survey, ctx.survivor_node)
    if re.match(r"3\.5\.[012](?!\d)", version):
        ctx.notes.append(
            _(
                "etcd {version} can lose database writes in a crash. `{diagnose_trial}` compares the members' hashes, "
                "and --survivor selects another member. Upgrade etcd afterwards",
                version=version,
            )
        )
    for alarm in (each for each in (db.alarms if db is not None else ()) if each.kind != NOSPACE):
        ctx.notes.append(
            _(
                "the alarm {kind} is active in {survivor}'s data, and will be active on every member",
                kind=alarm.kind,
                survivor=ctx.survivor_node.name,
            )
        )


def resume_reseed_stages(ctx: PlanContext) -> tuple[list[Stage | None], list[str]]:
    """Resume after the survivor has adopted its new data. Every other member has adopted its own, or has it staged."""
    run_dir, log = ctx.run_dir(ctx.survivor_node), ctx.survivor_node.log
    if run_dir is None or run_dir.proof is None or log is None:
        raise Refused(_("{survivor}: cannot read the data that the run installed", survivor=ctx.survivor_node.name))
    ready: list[NodeFacts] = []
    adopted: list[str] = []
    adopting: list[list[Step]] = []
    for member in members_of_configuration(ctx.survey, log.configuration_at_end):
        node = ctx.survey.node(member.host) if member.host is not None else None
        if node is None or not node.is_accessible or ctx.is_dead(node):
            continue
        if _has_staged_data(ctx, node):
            adopt = _install_staged_data_step(ctx, node.name, member, run_dir.proof.term, run_dir.proof.index)
            adopting.append([*_back_up_data_steps(ctx, node), adopt])
        elif has_seeded_data(ctx, node, member, run_dir.proof):
            adopted.append(node.name)
        else:
            continue
        ready.append(node)
    hosts = [node.name for node in ready]
    planned = [
        fence_stage(ctx, adopted),
        build_stage(REST, _("Install data on the other members"), adopting, hosts),
        *_start_members_stages(ctx, ready, log.hard_state.term, adopted),
    ]
    return planned, _select_later_joiners(ctx, hosts)


def _has_staged_data(ctx: PlanContext, node: NodeFacts) -> bool:
    """Return whether the node's new data is still staged, so that the data in place is not the new data."""
    run_dir = ctx.run_dir(node)
    return run_dir is not None and run_dir.work


def has_seeded_data(ctx: PlanContext, node: NodeFacts, member: ClusterMember, proof: Proof) -> bool:
    """Return whether the data in place is what this run seeded for that member."""
    log = node.log
    return node.has_member_data and log is not None and log.node_id == member.id and log.hard_state.term >= proof.term


def _prepare_images_stage(ctx: PlanContext, hosts: Sequence[str]) -> Stage | None:
    """Bring the image to the hosts without a definition or an image, and check their files, while a reset is still possible."""
    bare = [node for node in map(ctx.survey.node, hosts) if own_container(ctx.survey, node) is None]
    hint = _(
        "copy them there, or recover the other members first: `{command}`",
        command=Ours(("recover", "--method", "reset")),
    )
    lanes = [
        ensure_image_and_files_steps(ctx, node, ctx.survivor_node, _derived_definition(ctx, node)[0], hint)
        for node in bare
    ]
    for node in map(ctx.survey.node, hosts):
        own = own_container(ctx.survey, node)
        if own is not None and node.lacks_image and own.image == require_instance(ctx, ctx.survivor_node).image:
            lanes.append(
                [EnsureImage(*ctx.step_location(node), image=own.image, image_id="", source=ctx.survivor_node.name)]
            )
    names = [lane[0].node for lane in lanes]
    return build_stage(StageName.PREPARE, _("Prepare {names}", names=", ".join(names)), lanes, names)


def _derived_definition(ctx: PlanContext, node: NodeFacts) -> tuple[Definition, tuple[str, ...]]:
    """Return a definition for a node that has none, and the values that were replaced in the survivor's."""
    return derive_reseed_definition(
        ctx.survey,
        node,
        ctx.survivor_node,
        require_rewritable_definition(ctx, ctx.survivor_node, require_instance(ctx, ctx.survivor_node)),
    )


def _back_up_data_steps(ctx: PlanContext, node: NodeFacts) -> list[Step]:
    """Return the step that moves the node's current data to the run directory, if it has data."""
    if not node.has_member_data:
        return []
    return [plan_backup(ctx, node)]


def _seed_data_step(ctx: PlanContext, target: SeedTarget, reseed: ReseedSpec) -> SeedData:
    """Stage a host's new data. A missing data directory is created like the survivor's."""
    node, data = ctx.survey.node(target.host), ctx.survivor_node.data
    absent = node.data is None or not node.data.exists
    own = own_container(ctx.survey, node) or own_container(ctx.survey, ctx.survivor_node)
    return SeedData(
        *ctx.step_location(node),
        source=ctx.survivor_node.name,
        kept=ctx.run_paths(ctx.survivor_node),
        seed=reseed.seed_for(target),
        end=reseed.log.last,
        voters=reseed.voters,
        need=max_seed_bytes(ctx.survivor_node),
        owner=choose_data_owner(own.spec if own else None, node, [ctx.survivor_node]),
        mode=data.mode if data is not None and absent else "",
        label=data.label if data is not None and absent else "",
        isolated_containers=()
        if node is ctx.survivor_node
        else existing_isolated_containers(ctx, node),  # the survivor's isolated copy may be running
        part=reseed.part,
        route=find_direct_copy_route(ctx, node),
    )


def _seed_and_verify_steps(ctx: PlanContext, target: SeedTarget, reseed: ReseedSpec, last_term: int) -> list[Step]:
    """Stage a host's new data. The survivor also boots a copy in isolation, which is ready by the time staging ends.

    If the survivor is the only target, the staged data itself is booted. A sole member whose .snap file lists others
    waits a full election timeout, so it writes a new snapshot in isolation and starts from that. `last_term` is the last
    term of the survivor's own log.
    """
    made = _seed_data_step(ctx, target, reseed)
    if target.host != ctx.survivor_node.name:
        return [made]
    itself = len(reseed.heirs) == 1
    boot, db = _boot_isolated_step(ctx, reseed, itself=itself), ctx.survivor_node.db
    where, revision = ctx.step_location(ctx.survivor_node), db.revision if db is not None else 0
    if (pair := ctx.survivor_node.pair) is not None:
        revision = max(revision, pair.revision)
    ask = ProveSeed(
        *where,
        container=boot.container,
        member_id=reseed.log.node_id,
        min_revision=revision,
        term=reseed.term,
        index=reseed.last_index,
        itself=itself,
        ended=last_term,
        bump=ctx.revision_bump,
        last=reseed.log.last.index,
    )
    if not itself:
        return [boot, made, ask]
    return [
        made,
        boot,
        *(
            [BumpBooted(*where, spec=boot.spec, container=boot.container, bump=ctx.revision_bump)]
            if ctx.revision_bump
            else []
        ),
        ask,
    ]


def _boot_isolated_step(ctx: PlanContext, reseed: ReseedSpec, *, itself: bool) -> BootSeed:
    """Return the step that boots the survivor's data as a single member."""
    survivor, copy = ctx.survivor_node, _build_isolated_copy(ctx, "booted", reseed.single_member_seed, snapshots=itself)
    return BootSeed(
        *ctx.step_location(survivor),
        spec=copy.spec,
        container=copy.container,
        kept=ctx.run_paths(survivor),
        seed=copy.seed,
        end=reseed.log.last,
        need=max_seed_bytes(survivor),
        isolated_containers=isolated_container_names(ctx, survivor),
        itself=itself,
        part=reseed.part,
    )


def _build_isolated_copy(ctx: PlanContext, part: str, seed: Seed, *, snapshots: bool, suffix: str = "") -> IsolatedCopy:
    """Return a copy under the survivor's definition, without a network. With `snapshots`, it writes a .snap file at once."""
    survivor = ctx.survivor_node
    name = ctx.run_paths(survivor).isolated_container_name(ctx.instance_name(survivor) + suffix)
    spec = ctx.runtime(survivor).isolated(
        require_rewritable_definition(ctx, survivor, require_instance(ctx, survivor)),
        name=name,
        data=ctx.run_paths(survivor).path_of(part),
        wal=None,
        run=ctx.run,
        force=False,
        extra={"snapshot-count": "1"} if snapshots else {},
    )
    return IsolatedCopy(part, seed, spec, name)


def _bump_revision_stage(ctx: PlanContext, reseed: ReseedSpec) -> tuple[Stage | None, ReseedSpec]:
    """Return the stage that raises the revision on a copy of the source, and the reseed from that copy."""
    survivor = ctx.survivor_node
    padded = replace(Seed.from_log(reseed.log, reseed.log.node_id, reseed.term), padding=2, cut=True)
    bump = BumpSeed(
        *ctx.step_location(survivor),
        applied=_build_isolated_copy(ctx, "booted", padded, snapshots=True),
        reference=_build_isolated_copy(ctx, "partial", reseed.single_member_seed, snapshots=False, suffix="-reference"),
        kept=ctx.run_paths(survivor),
        end=reseed.log.last,
        need=max_seed_bytes(survivor),
        bump=ctx.revision_bump,
        part=reseed.part,
        isolated_containers=existing_isolated_containers(ctx, survivor),
    )
    log = replace(reseed.log, last=Position(padded.term, padded.new_last_index))
    bumped = replace(reseed, part=BUMPED, log=log, term=reseed.term + CAMPAIGNS)
    return build_stage(
        "bump", _("Raise the revision on a copy on {survivor}", survivor=survivor.name), [[bump]], [survivor.name]
    ), bumped


def _install_target_data_steps(ctx: PlanContext, target: SeedTarget, reseed: ReseedSpec) -> list[Step]:
    """Put a target's staged data in place."""
    return [
        _install_staged_data_step(ctx, target.host, target.member, reseed.term, reseed.seed_for(target).new_last_index)
    ]


def _install_staged_data_step(ctx: PlanContext, host: str, member: ClusterMember, term: int, index: int) -> Step:
    """Return the step that checks a host's staged data and puts it in place."""
    node = ctx.survey.node(host)
    cluster = ctx.survivor_node.log.cluster_id if ctx.survivor_node.log is not None else 0
    return InstallSeed(
        *ctx.step_location(node),
        member_id=member.id,
        cluster_id=cluster,
        term=term,
        index=index,
        isolated_containers=isolated_container_names(ctx, node),
        foreign_server=server_directory_with_foreign_ca(ctx.survey, node, ctx.survivor_node),
    )


def _start_members_stages(
    ctx: PlanContext,
    nodes: Sequence[NodeFacts],
    term: int,
    adopted: Sequence[str],
    removed: Sequence[ClusterMember] = (),
) -> list[Stage | None]:
    """Start every member and wait for a leader. Hosts in `adopted` may be running already."""
    hosts = [node.name for node in nodes]
    lanes = [
        _start_unless_running_steps(ctx, node) if node.name in adopted else [_start_member_step(ctx, node)]
        for node in nodes
    ]
    called = (
        build_election_candidate(ctx.survey, ctx.survivor_node, term, hosts, removed={each.id for each in removed})
        if len(hosts) > 1
        else build_sole_voter_candidate(ctx.survey, ctx.survivor_node)
    )
    wait = AwaitQuorum(*ctx.step_location(ctx.survivor_node), nodes=tuple(hosts), else_reset=False, candidate=called)
    return [
        build_stage(StageName.START, _("Start etcd"), lanes, hosts),
        build_stage(StageName.QUORUM, _("Wait for a leader"), [[wait]], hosts),
    ]


def _start_unless_running_steps(ctx: PlanContext, node: NodeFacts) -> list[Step]:
    """Start a node whose new data is already in place, unless it runs."""
    if own_container(ctx.survey, node) is not None:
        return plan_start_own_instance(ctx, node, waits_for="nothing")
    current = container_with_proper_name(ctx.survey, node)
    runs = current is not None and current.created_by_run == ctx.run and current.state == "running"
    return [*plan_leftover_removal(ctx, node), *([] if runs else [_start_new_instance_step(ctx, node)])]


def _start_new_instance_step(ctx: PlanContext, node: NodeFacts, waits_for: str = "nothing") -> Step:
    """Create and start an instance for a node that has none. It becomes the node's own when the run is closed."""
    name = ctx.instance_name(node)
    spec, replaced = _derived_definition(ctx, node)
    marked = ctx.runtime(node).plain(spec, name=name, run=ctx.run, role=Role.MEMBER)
    reason = _("the node has no etcd {noun} of its own", noun=instance_noun_for(ctx.survey, node))
    return StartNew(
        *ctx.step_location(node),
        spec=marked,
        name=name,
        restart_policy=fleet_restart_policy(ctx),
        reason=reason,
        replacements=replaced,
        waits_for=waits_for,
    )


def _start_member_step(ctx: PlanContext, node: NodeFacts, waits_for: str = "nothing") -> Step:
    """Start the node's own instance unchanged, or a new one if it has none."""
    if own_container(ctx.survey, node) is None:
        return _start_new_instance_step(ctx, node, waits_for)
    own = require_instance(ctx, node)
    if own.network not in BUILTIN_NETWORKS:
        ctx.notes.append(
            _(
                "{node}'s {instance} starts on its network {network}",
                node=node.name,
                instance=describe_instance(ctx.survey, node, own),
                network=own.network,
            )
        )
    return start_original_step(ctx, node, own, temporary_instance_name(ctx, node), waits_for)


def _select_later_joiners(ctx: PlanContext, hosts: Sequence[str]) -> list[str]:
    """Return the hosts outside `hosts` that can join later, and record why the rest are left out."""
    later = []
    for node in ctx.survey.nodes:
        if node.name in hosts or ctx.leave_out_if_absent(node):
            continue
        if why := why_cannot_be_added(ctx, node, ctx.survivor_node):
            ctx.leave_out(node, LeftOutReason.CANNOT_JOIN, why)
        else:
            later.append(node.name)
    return later
