"""Steps that record a run on the nodes, so that it can be resumed or undone."""

from collections.abc import Iterable
from dataclasses import replace

from fleetrecover.cluster.host_names import inventory_fingerprint
from fleetrecover.cluster.instances import container_with_proper_name, find_leftover_containers, original_restart_policy
from fleetrecover.cluster.options import Remedy
from fleetrecover.cluster.removed_members import has_logged_removal
from fleetrecover.cluster.runs import list_runs, run_by_id
from fleetrecover.facts import RESET, NodeFacts, Proof, RunManifest, Survey
from fleetrecover.planning.context import PlanContext
from fleetrecover.planning.plan import RevisionAction
from fleetrecover.steps import (
    BackUpData,
    CloseEarlier,
    OpenRun,
    RestorePolicy,
    Stage,
    Step,
    WithdrawEarlier,
)


def needs_run_closed(ctx: PlanContext, node: NodeFacts, stages: Iterable[Stage | None]) -> bool:
    """Return whether the run is open on the node, or will be opened there by these stages."""
    run_dir = ctx.run_dir(node)
    if run_dir is not None:
        return not run_dir.finished
    return any(isinstance(step, OpenRun) and step.node == node.name for s in stages if s for step in s.steps)


def build_recovery_manifest(ctx: PlanContext, survivor: str | None) -> RunManifest:
    """Return the manifest that records this recovery on the nodes."""
    # A run that has moved no data has no survivor yet, and takes the kind of the current remedy.
    was_reset = ctx.open_run is not None and ctx.open_run.has_moved_data and ctx.open_run.kind == Remedy.RESET
    kind = Remedy.RESET if ctx.remedy is Remedy.RESET or was_reset else Remedy.REPAIR
    decided = ctx.revision is not None and ctx.revision.action in (RevisionAction.RAISE, RevisionAction.NONE)
    start, end = ctx.loss_window.bounds if ctx.loss_window is not None and kind is Remedy.RESET else (None, None)
    return replace(
        build_base_manifest(ctx, kind.value, survivor or ""),
        meant=tuple(sorted(ctx.options.meant)),
        names_only=ctx.names_only,
        unverified=kind is Remedy.RESET and any(n.name == survivor and n.database_doubt for n in ctx.survey.nodes),
        removed=tuple(node.name for node in ctx.survey.nodes if kind is Remedy.RESET and has_logged_removal(node)),
        method=ctx.method.name if ctx.method else ctx.open_run.method if ctx.open_run else RESET,
        bump=ctx.revision_bump if decided else None,
        loss_start=start,
        loss_end=end,
        undoes=ctx.options.undoes or run_by_id(ctx.survey, ctx.run).undoes,
        was_available=ctx.was_available or any(each.was_available for each in run_by_id(ctx.survey, ctx.run).manifests),
        missed=_recoveries_missed_by_a_host(ctx.survey) if kind is Remedy.REPAIR else (),
    )


def _recoveries_missed_by_a_host(survey: Survey) -> tuple[tuple[str, Proof], ...]:
    """Return the recoveries that some host has missed. Its backup is compared through them, also once they are cleaned."""
    missed = {}
    for run in list_runs(survey):
        proofs = [run_dir.reset_proof for __, run_dir in run.dirs if run_dir.finished and run_dir.reset_proof]
        if proofs and proofs[0].last and len(proofs) < len(survey.nodes) and not run.is_undone_anywhere:
            missed[run.id] = proofs[0]
    return tuple(missed.items())


def build_base_manifest(ctx: PlanContext, kind: str, survivor: str) -> RunManifest:
    """Return the part of the run manifest that recoveries and restores share."""
    return RunManifest(
        run=ctx.run,
        cluster=ctx.survey.fleet.cluster,
        survivor=survivor,
        started=ctx.started,
        kind=kind,
        dead=tuple(sorted(ctx.options.dead)),
        tool=ctx.tool,
        naming=inventory_fingerprint(ctx.survey.fleet),
    )


def plan_open_run(ctx: PlanContext, node: NodeFacts, survivor: str | None) -> list[Step]:
    """Return the step that records the run on a node, unless the record there is up to date."""
    run_dir, manifest = ctx.run_dir(node), build_recovery_manifest(ctx, survivor)
    if run_dir is not None and run_dir.manifest is not None:
        manifest = replace(manifest, meant=tuple(sorted({*run_dir.manifest.meant, *manifest.meant})))
        manifest = replace(manifest, unverified=manifest.unverified or run_dir.manifest.unverified)
    # Leftovers of earlier runs are removed for good. They are recorded so that `undo` can report them.
    left = {found.id for found in find_leftover_containers(node, ctx.run, resets=ctx.rebuilds_cluster)}
    theirs = tuple(c.id for c in node.containers if c.role is None or c.id in left)
    if run_dir is not None and run_dir.containers and run_dir.manifest is not None and not run_dir.undone:
        same = (run_dir.manifest.survivor, run_dir.manifest.kind, run_dir.manifest.method) == (
            manifest.survivor,
            manifest.kind,
            manifest.method,
        )
        # `undo` and a resumed run read these from the manifest, so it is rewritten when they change.
        grown = (run_dir.manifest.names_only and not manifest.names_only) or not {*manifest.meant} <= {
            *run_dir.manifest.meant
        }
        # A resumed run takes its bump from the record, so a survivor that is no longer provably complete must change that.
        same = same and (manifest.bump or 0) <= (run_dir.manifest.bump or 0)
        same = same and manifest.loss_start == run_dir.manifest.loss_start
        same = same and manifest.unverified <= run_dir.manifest.unverified
        if not grown and (same or ctx.remedy is not Remedy.RESET):
            return []
    return [OpenRun(*ctx.step_location(node), manifest=manifest, containers=theirs)]


def plan_close_stale_runs(ctx: PlanContext, node: NodeFacts) -> list[Step]:
    """Close earlier runs that have no work left.

    A closed run's record is no longer consulted, so any restart policy that it removed is restored first.
    """
    paths, data = ctx.run_paths(node), ctx.data_dir(node)
    stale = [replace(paths, run=run_dir.run) for run_dir in node.run_dirs if run_dir.stale and not run_dir.undone]
    current = container_with_proper_name(ctx.survey, node)
    wrong_policy = (
        current is not None
        and current.role is None
        and current.restart_policy != original_restart_policy(node, current)
    )
    steps: list[Step] = []
    if stale and current is not None and wrong_policy:
        steps.append(
            RestorePolicy(
                node.name,
                paths,
                data,
                name=ctx.instance_name(node),
                restart_policy=original_restart_policy(node, current),
            )
        )
    steps += [CloseEarlier(node.name, paths, data, earlier=earlier) for earlier in stale]
    return [*steps, *plan_withdraw_idle_restores(ctx, node)]


def plan_withdraw_idle_restores(ctx: PlanContext, node: NodeFacts, *, takes_snapshot: bool = False) -> list[Step]:
    """Undo the earlier restores that have stopped no member."""
    paths, data = ctx.run_paths(node), ctx.data_dir(node)
    return [
        WithdrawEarlier(node.name, paths, data, earlier=replace(paths, run=run_dir.run), takes_snapshot=takes_snapshot)
        for run_dir in node.run_dirs
        if run_dir.is_withdrawn
    ]


def plan_backup(ctx: PlanContext, node: NodeFacts) -> BackUpData:
    """Return the step that moves the node's present data into the run directory.

    `undo` puts `original` back, so data that has appeared since the run began must not take that name. The survivor's
    does all the same, because its copy is made from there.
    """
    run_dir = ctx.run_dir(node)
    # A run that was undone on the node starts over, and records the node again.
    had_none = run_dir is not None and run_dir.no_data and not run_dir.undone and node.name != ctx.survivor
    is_later = had_none or (run_dir is not None and run_dir.original)
    part = "original" if node.has_member_data and not is_later else unused_discard_dir_name(ctx, node)
    return BackUpData(*ctx.step_location(node), part=part)


def unused_discard_dir_name(ctx: PlanContext, node: NodeFacts) -> str:
    """Return an unused name in the run directory for the data of a failed join."""
    own = f"{node.log.node_id:x}" if node.log is not None else "unread"
    run_dir = ctx.run_dir(node)
    taken = set(run_dir.discarded) if run_dir else set()
    part, count = f"discarded-{own}", 1
    while part in taken:
        count += 1
        part = f"discarded-{own}-{count}"
    return part
