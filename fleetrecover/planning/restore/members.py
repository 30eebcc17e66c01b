"""The membership of a restored cluster: its hosts, their definitions, and what is recorded about it."""

from collections.abc import Mapping, Sequence
from typing import Any

from fleetrecover.cluster.distributions import missing_token_advice
from fleetrecover.cluster.instances import derive_member_definition, instance_noun_for, own_container
from fleetrecover.cluster.members import quorum
from fleetrecover.cluster.obstacles import trusts_other_ca
from fleetrecover.cluster.placement import closed_ports_between
from fleetrecover.cluster.run_data import has_run_changed_member
from fleetrecover.cluster.symptoms import CORRUPT, DEFAULT_QUOTA, raised_alarm_kinds
from fleetrecover.diagnosis.rules.hosts import first_host_obstacle_finding
from fleetrecover.errors import Refused, Unsupported
from fleetrecover.etcd.membership import compute_cluster_id, compute_member_id
from fleetrecover.facts import Definition, NodeFacts, Restored, Survey
from fleetrecover.language import Ours, _, format_text
from fleetrecover.planning.context import PlanContext
from fleetrecover.planning.instances import require_reproducible_definition
from fleetrecover.planning.plan import LeftOutReason
from fleetrecover.planning.restore.inputs import RestoreInputs, RestoreJob, is_from_other_cluster
from fleetrecover.planning.restore.new_hosts import Made
from fleetrecover.planning.revision import choose_bump_with_notes, note_unused_bump_option
from fleetrecover.planning.space import SPACE_MARGIN
from fleetrecover.runtime import runtime_of, with_flags


def select_restore_targets(ctx: PlanContext, job: RestoreJob) -> list[NodeFacts]:
    """Return the hosts to restore on, and record why the others are left out. Raises Refused if none remains."""
    found, begun = [], {str(host) for host in (job.note or {}).get("hosts", [])}
    for node in ctx.survey.nodes:
        if begun and node.name not in begun:
            ctx.leave_out(
                node,
                LeftOutReason.RESTORE_UNDER_WAY,
                _("the restore began without it: `{plain_recover}` adds it afterwards"),
            )
        elif not ctx.leave_out_if_absent(node):
            found.append(node)
    found = _leave_out_unready_hosts(ctx, job, found)
    if not found and begun:
        raise Refused(
            _(
                "run {run} is restoring on {begun}, and none of them is reachable",
                run=ctx.run,
                begun=", ".join(sorted(begun)),
            ),
            hint=_("if you renamed these hosts, restore their previous names in hosts.toml"),
        )
    if not found:
        raise Refused(_("there is no node left to restore on"))
    return found


def _leave_out_unready_hosts(ctx: PlanContext, job: RestoreJob, nodes: Sequence[NodeFacts]) -> list[NodeFacts]:
    """Leave out the hosts that have an obstacle. Raises Refused if that would cost every host, or one that serves now."""
    # Hosts with different CAs, or with closed ports between them, cannot form one cluster.
    sound = [node for node in nodes if first_host_obstacle_finding(ctx.survey, node) is None]
    peer = max(sound, key=lambda node: _host_preference_key(ctx, node, sound), default=None)
    refusals = {}
    for node in nodes:
        try:
            _require_ready_for_restore(ctx, job, node, peer)
        except Refused as error:
            # The staged data of a resumed restore already lists this member.
            if node.is_healthy or job.note is not None:
                raise
            refusals[node.name] = error
    if refusals and len(refusals) == len(nodes):
        raise next(iter(refusals.values()))
    for name, refusal in refusals.items():
        ctx.leave_out(ctx.survey.node(name), LeftOutReason.CANNOT_JOIN, refusal.ending.problem)
    return [node for node in nodes if node.name not in refusals]


def _host_preference_key(ctx: PlanContext, node: NodeFacts, nodes: Sequence[NodeFacts]) -> tuple[bool, bool, int]:
    """Rank a host that serves first, then one with the old data, then the one that fits the most others."""
    fitting = [
        each for each in nodes if not trusts_other_ca(node, each) and not closed_ports_between(ctx.survey, each, node)
    ]
    return node.is_healthy, node.has_member_data, len(fitting)


def _require_ready_for_restore(ctx: PlanContext, job: RestoreJob, node: NodeFacts, peer: NodeFacts | None) -> None:
    """Raise Refused or Unsupported unless the snapshot can be restored and started on the node."""
    state = job.restore_state_of(node)
    if state.is_installed:
        return
    if token_advice := missing_token_advice(ctx.survey, node, is_refounded=node.name in job.refounded):
        raise Refused.with_nothing_changed(token_advice)
    if state.is_staged:
        return
    if (found := first_host_obstacle_finding(ctx.survey, node, peer)) is not None:
        raise Refused.with_nothing_changed(found.message, hint=found.next_steps)
    if why := job.inputs.without_tool.get(node.name):
        raise Refused.with_nothing_changed(why)
    definition, __ = member_definition(ctx, job, node)
    if own_container(ctx.survey, node) is None and (within := ctx.runtime(node).within(definition)):
        why = _("{program} has to be installed there first", program=within)
        raise Refused.with_nothing_changed(format_text("{}: {}", node.name, why))
    _require_space(ctx, job, node)


def _require_space(ctx: PlanContext, job: RestoreJob, node: NodeFacts) -> None:
    """Raise Refused if the restored data does not fit, or the old data cannot be moved."""
    need = 2 * job.inputs.chosen.size + 2 * SPACE_MARGIN
    data = node.data
    if data is not None and data.wal_mount and data.has_member and not job.restore_state_of(node).is_installed:
        raise Refused(
            _("{node}: its WAL directory {wal} is a mount point, so it cannot be moved", node=node.name, wal=data.wal),
            hint=_("stop etcd, move the WAL into a subdirectory of the mount point and set --wal-dir to it"),
        )
    if data is not None and data.wal and not data.wal_shared and data.wal_free < SPACE_MARGIN:
        raise Refused(
            _(
                "{node}: the restore needs {space_margin:,.0f} MB in {wal}, only {wal_free:,.0f} MB are free",
                node=node.name,
                space_margin=SPACE_MARGIN / 1e6,
                wal=data.wal,
                wal_free=data.wal_free / 1e6,
            ),
            hint=_(
                "free {space_margin:,.0f} MB on the filesystem of {wal}",
                space_margin=(SPACE_MARGIN - data.wal_free) / 1e6,
                wal=data.wal,
            ),
        )
    free = data.free + _count_staged_bytes(ctx, job, node) if data else None
    if free is not None and free < need:
        raise Refused(
            _(
                "{node}: the restore needs {need:,.0f} MB next to its data, only {free:,.0f} MB are free",
                node=node.name,
                need=need / 1e6,
                free=free / 1e6,
            ),
            hint=_(
                "free {space_margin:,.0f} MB on the filesystem of {wal}",
                space_margin=(need - free) / 1e6,
                wal=ctx.data_dir(node),
            ),
        )


def _count_staged_bytes(ctx: PlanContext, job: RestoreJob, node: NodeFacts) -> int:
    """Return the size of the snapshot and its copies that this run will reuse or replace on the node.

    A directory with a backup does not count, because the backup stays. So does an earlier run's copy of another snapshot.
    """
    kept = 0 if job.inputs.inherits_snapshot else int(job.inputs.withdrawn_note.get("size") or 0)
    staged = sum(
        run_dir.bytes - run_dir.wal_bytes
        for run_dir in node.run_dirs
        if (run_dir.run == ctx.run or run_dir.is_withdrawn) and not has_run_changed_member(node, run_dir)
    )
    return max(0, staged - kept)


def member_definition(ctx: PlanContext, job: RestoreJob, node: NodeFacts) -> tuple[Definition, tuple[str, ...]]:
    """Return the node's own definition, or another's adapted to it, and the values that were replaced."""
    own = own_container(ctx.survey, node)
    if own is not None:
        return require_reproducible_definition(ctx, node, own), ()
    if node.name in job.inputs.definitions:
        return _raise_quota_to_fit(ctx, node, job.inputs.definitions[node.name], job.inputs.chosen.size)
    return derive_member_definition(ctx.survey, ctx.members, node, *_find_definition_to_copy(ctx, job))


def _definition_quota_bytes(ctx: PlanContext, node: NodeFacts, definition: Definition) -> int:
    """Return the quota in bytes. A negative one is switched off."""
    return ctx.runtime(node).config(definition).quota_backend_bytes or DEFAULT_QUOTA


def _raise_quota_to_fit(ctx: PlanContext, node: NodeFacts, definition: Made, size: int) -> Made:
    """Raise the quota of a new definition that the snapshot would exceed, as the standard container's default can be."""
    if not 0 < _definition_quota_bytes(ctx, node, definition[0]) <= size:
        return definition
    quota = str((2 * size >> 30) + 1 << 30)
    note = _("--quota-backend-bytes is set to {quota}, so that the snapshot fits", quota=quota)
    return with_flags(definition[0], {"quota-backend-bytes": quota}), (*definition[1], note)


def _find_definition_to_copy(ctx: PlanContext, job: RestoreJob) -> tuple[Definition, str]:
    """Return the definition to copy for nodes without one, and its host's name. Raises Refused if none is known."""
    for node in ctx.survey.nodes:
        own = own_container(ctx.survey, node)
        if own is not None and own.spec is not None:
            return require_reproducible_definition(ctx, node, own), node.hostname
    if job.inputs.like is not None:
        return job.inputs.like, job.inputs.like_hostname
    typed = runtime_of(ctx.survey.fleet).manual_commands.definition()
    raise Refused(
        _(
            "no node has an etcd {noun}, so its command is not known; nothing was changed",
            noun=instance_noun_for(ctx.survey),
        ),
        hint=_("pass {commands} as --like FILE (every run saves it as containers.json)", commands=typed),
    )


def nodes_stopped_not_restored(ctx: PlanContext, targets: Sequence[NodeFacts]) -> list[NodeFacts]:
    """Return the reachable nodes that are not restored. They are stopped, so `undo` has to know about them."""
    names = {node.name for node in targets}
    return [node for node in ctx.reachable_nodes if node.name not in names]


def restored_initial_cluster(
    ctx: PlanContext, job: RestoreJob, targets: Sequence[NodeFacts]
) -> tuple[tuple[str, tuple[str, ...]], ...]:
    """Return the name and peer URLs of every member. A resumed restore keeps the list that it began with."""
    if job.note is not None and isinstance(job.note.get("cluster"), list):
        listed = tuple((str(name), tuple(str(url) for url in urls)) for name, urls in job.note["cluster"])
        hosts = [str(host) for host in job.note.get("hosts", [])]
        here = [node.name for node in targets]
        # The staged data already lists all members, so fewer than a quorum of them could never elect a leader.
        if len(here) < quorum(len(hosts)):
            raise Refused(
                _(
                    "run {run} began restoring on {hosts}, but would now restore on {here}",
                    run=ctx.run,
                    hosts=", ".join(hosts),
                    here=", ".join(here),
                ),
                hint=_("`{undo}`, then restore again", undo=Ours(("undo", ctx.run))),
            )
        return listed
    found: dict[str, tuple[str, ...]] = {}
    for node in targets:
        config = ctx.runtime(node).config(member_definition(ctx, job, node)[0])
        # No other member could reach it at etcd's default.
        if not config.advertise_peer_urls or (len(targets) > 1 and "initial-advertise-peer-urls" not in config.given):
            raise Unsupported(
                _("{node}: its etcd command lacks --name or --initial-advertise-peer-urls", node=node.name)
            )
        if config.name in found:
            raise Refused(
                _("{node}: another node uses the same member name, {config}", node=node.name, config=config.name)
            )
        found[config.name] = config.advertise_peer_urls
    return tuple(found.items())


def build_restore_record(
    ctx: PlanContext,
    job: RestoreJob,
    cluster: tuple[tuple[str, tuple[str, ...]], ...],
    bump: int,
    targets: Sequence[NodeFacts],
) -> Mapping[str, Any]:
    """Return the record of a new restore that is stored on every target."""
    chosen = job.inputs.chosen
    return {
        "snapshot": chosen.name,
        **({"file": chosen.file} if chosen.file else {}),
        "identity": chosen.identity,
        "sha256": chosen.sha256,
        "size": chosen.size,
        "revision": chosen.revision,
        "token": job.token,
        "bump": bump,
        "available": bool(ctx.survey.healthy_nodes),
        "agreed": do_all_members_agree(ctx.survey, job.inputs),
        "hashes": list_member_hashes(ctx.survey),
        **({"patched": True} if _needs_bump_by_patch(job, targets) else {}),
        **({"refounded": list(job.refounded)} if job.refounded else {}),
        "cluster": [[name, list(urls)] for name, urls in cluster],
        "hosts": [node.name for node in targets],
    }


def list_member_hashes(survey: Survey) -> list[list[int]]:
    """Return the id, the hash and the compact revision of each serving member whose hash is known."""
    found = survey.hashes.found if survey.hashes is not None else {}
    return [
        [node.status.member_id, *hashed]
        for node in survey.healthy_nodes
        if node.status is not None and (hashed := found.get(node.name)) is not None
    ]


def do_all_members_agree(survey: Survey, inputs: RestoreInputs) -> bool:
    """Return whether every member serves the same content. Only then may an undo rebuild all of them from one.

    A cluster that is behind the snapshot has lost data, which a raised revision would hide from `diagnose` and from retention.
    test_after_a_restore_and_its_undo_a_broken_cluster_is_as_it_was
    """
    serving = {node.name for node in survey.healthy_nodes}
    if not serving or serving != {member.host for member in inputs.members}:
        return False
    if any(status.revision < inputs.chosen.revision for status in survey.healthy_statuses):
        return False
    return len(serving) == 1 or (survey.hashes is not None and survey.hashes.are_equal is True)


def build_restored_cluster_record(job: RestoreJob, note: Mapping[str, Any]) -> Restored:
    """Describe the restored cluster for the run manifest, so that a returning host's old data can be recognised."""
    chosen = job.inputs.chosen
    members = [compute_member_id(urls, str(note["token"])) for _, urls in note["cluster"]]
    return Restored(
        revision=chosen.revision,
        index=chosen.index,
        voters=tuple(sorted(member.id for member in chosen.members if not member.learner)),
        raised=int(note["bump"]),
        cluster=compute_cluster_id(members),
        members=tuple(sorted(members)),
        old_hashes=tuple(map(tuple, note.get("hashes", []))),
    )


def choose_restore_bump(ctx: PlanContext, job: RestoreJob) -> int:
    """Return how far the revision is raised. A resumed restore keeps what it has recorded."""
    if job.note is not None:
        return int(job.note.get("bump") or 0)
    return choose_bump_with_notes(ctx, job.inputs.chosen.revision)


def _needs_bump_by_patch(job: RestoreJob, targets: Sequence[NodeFacts]) -> bool:
    """Return whether the bump has to be a patch of the database, because etcd's `--bump-revision` cannot do it.

    That option exists from 3.4.27 and 3.5.10. It counts from the last stored key, which is too low in a snapshot that is
    compacted up to its revision, as one taken right after a bump is.
    """
    chosen = job.inputs.chosen
    return chosen.compact_revision >= chosen.revision or not all(job.inputs.tools[n.name].bumps for n in targets)


def add_operator_notes(
    ctx: PlanContext, job: RestoreJob, targets: Sequence[NodeFacts], bump: int, members: set[str]
) -> None:
    """Add the notes that the operator should read before confirming the restore."""
    note_unused_bump_option(ctx, bump)
    if bump:
        ctx.notes.append(_("the revision is raised by {bump:,}, so that clients reload their data", bump=bump))
    else:
        ctx.notes.append(
            _(
                "this restore was started without a revision bump: it restarts the containers in [kubernetes] restart on "
                "these hosts; restart every other client that watches, too"
            )
        )
    gone = [member.label for member in ctx.members if member.host not in {node.name for node in targets}]
    if gone and not job.note:
        ctx.notes.append(_("{removed} will no longer be a member", removed=", ".join(gone)))
    if CORRUPT in raised_alarm_kinds(ctx.survey.nodes):
        ctx.notes.append(_("if the snapshot has the alarm CORRUPT too, it is disarmed once the members' hashes match"))
    were = {member.name for member in job.inputs.chosen.members}
    # A member that joined after the cluster was founded may have no name in the database, so the names prove nothing.
    if were and "" not in were and were != members:
        ctx.notes.append(
            _("when the snapshot was taken, the members were {previous}", previous=", ".join(sorted(were)))
        )
    if is_from_other_cluster(ctx.survey, job.inputs):
        ctx.notes.append(_("the snapshot is from ANOTHER CLUSTER, and replaces this cluster's data"))
    quotas = {node.name: _definition_quota_bytes(ctx, node, member_definition(ctx, job, node)[0]) for node in targets}
    if full := [name for name, quota in quotas.items() if 0 < quota <= job.inputs.chosen.size]:
        ctx.notes.append(
            _(
                "the snapshot ({size:,.0f} MB) exceeds etcd's quota on {hosts}, so etcd will REJECT WRITES (NOSPACE) until "
                "it is compacted and defragmented, or --quota-backend-bytes is raised",
                size=job.inputs.chosen.size / 1e6,
                hosts=", ".join(full),
            )
        )
    if job.inputs.chosen.unchecked:
        ctx.notes.append(
            _(
                "this copy of a database has no checksum. Every page is intact, but damage inside a value cannot be "
                "detected, and writes that were only in the WAL are missing"
            )
        )
    if job.inputs.chosen.auth:
        ctx.notes.append(
            _("authentication is enabled in this snapshot: users, roles and passwords are restored as they were then")
        )
