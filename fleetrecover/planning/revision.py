"""Decide what a recovery does about the revision.

A client resumes its watch at the last revision that it saw. If the recovered cluster is behind that, etcd takes it for a future
revision and sends neither events nor an error. So the revision is raised whenever acknowledged writes may be missing.
"""

from fleetrecover.cluster.bumps import (
    MAX_LUA_REVISION,
    calculate_revision_bump,
    find_run_awaiting_raise,
    highest_served_revision,
)
from fleetrecover.cluster.options import Remedy
from fleetrecover.cluster.supervisors import clients_to_restart
from fleetrecover.facts import NodeFacts, RunDir
from fleetrecover.language import _
from fleetrecover.planning.context import PlanContext
from fleetrecover.planning.plan import RevisionAction, RevisionChange
from fleetrecover.shell.schedule import BUMP_STEP
from fleetrecover.steps import StartDependents, Step, StopDependents
from fleetrecover.survivor.choice import Choice, ProofKind


def decide_revision_change(ctx: PlanContext, choice: Choice | None) -> RevisionChange | None:
    """Return what the run does about the revision of `ctx.survivor`'s data; None if it rebuilds no cluster from that."""
    run_dir = _run_dir_with_moved_data(ctx)
    if run_dir is None and not ctx.rebuilds_cluster:
        return None
    recorded = run_dir.manifest.bump if run_dir is not None and run_dir.manifest is not None else None
    proof = run_dir.reset_proof if run_dir is not None else None
    # From here on the data is not made again, so the bump is whatever it has.
    final = not ctx.rebuilds_cluster or ctx.has_installed_data(ctx.survivor_node) or _is_reset_and_proven(run_dir)
    made = proof.bump if proof is not None else recorded
    if final and made:
        return RevisionChange(RevisionAction.RAISE, made)
    # Once data has been moved, the logs in place no longer show what was proven when the run began.
    complete = recorded == 0 if recorded is not None else is_provably_complete(choice)
    complete = complete and find_run_awaiting_raise(ctx.survey) is None
    requested = bool(ctx.options.bump) and recorded is None and not final
    if complete and not requested and not ctx.options.confirmed_bump:
        return RevisionChange(RevisionAction.NONE)
    if ctx.options.keep_revision:
        return RevisionChange(RevisionAction.KEEP)
    if final:
        return RevisionChange(RevisionAction.RESTART)
    if recorded:
        return RevisionChange(RevisionAction.RAISE, recorded)
    db = ctx.survivor_node.db
    bump = choose_bump_with_notes(ctx, db.revision if db is not None else 0)
    if choice is not None and choice.outdated and not ctx.options.bump:
        # Another workstation's recovery may have removed these members within the same step of the clock.
        bump += BUMP_STEP
    return RevisionChange(RevisionAction.RAISE, max(bump, ctx.options.confirmed_bump), requested=requested)


def choose_bump_with_notes(ctx: PlanContext, revision: int) -> int:
    """Return by how much a new run raises data at `revision`. Adds a note if clients will have trouble with the result."""
    options = ctx.options
    # A plan that an earlier release saved has a bump without the clock. It keeps that, unless a later run has used it.
    without_clock = calculate_revision_bump(ctx.survey, revision, journaled=options.journaled_revision)
    if options.bump:
        bump = options.bump
    elif options.saved_bump == without_clock:
        bump = without_clock
    else:
        bump = calculate_revision_bump(ctx.survey, revision, ctx.run, journaled=options.journaled_revision)
    served = highest_served_revision(ctx.survey, options.journaled_revision)
    if options.bump and revision + bump <= served:
        ctx.notes.append(
            _(
                "clients have seen revision {revision:,}, and --bump-revision does not pass it. Restart every client that "
                "watches, or it will miss writes without an error",
                revision=served,
            )
        )
    if revision + bump > MAX_LUA_REVISION:
        ctx.notes.append(
            _("the revision will have more than 14 digits, so clients in Lua, such as APISIX, miss writes")
        )
    return bump


def note_unused_bump_option(ctx: PlanContext, bump: int) -> None:
    """Add a note if `bump`, the plan's, differs from the amount of --bump-revision."""
    if ctx.options.bump not in (0, bump):
        ctx.notes.append(_("--bump-revision has no effect: it applies only to a new run that rebuilds the cluster"))


def plan_client_restarts(ctx: PlanContext, node: NodeFacts) -> list[Step]:
    """Return the steps that restart `[kubernetes] restart` on a node, if it is too late for a bump that was needed."""
    names = clients_to_restart(ctx.survey.fleet, node)
    if ctx.revision is None or ctx.revision.action is not RevisionAction.RESTART or not names:
        return []
    return [
        StopDependents(*ctx.step_location(node), names=names),
        StartDependents(*ctx.step_location(node), names=names),
    ]


def _run_dir_with_moved_data(ctx: PlanContext) -> RunDir | None:
    """Return the directory of the resumed run, if that has moved data: the survivor's, or else any other."""
    run = ctx.open_run
    if run is None or not run.has_moved_data or run.kind != Remedy.RESET:
        return None
    nodes = sorted(ctx.survey.nodes, key=lambda node: node.name != run.survivor)
    return next((run_dir for run_dir in map(ctx.run_dir, nodes) if run_dir is not None and not run_dir.undone), None)


def _is_reset_and_proven(run_dir: RunDir | None) -> bool:
    return run_dir is not None and run_dir.reset and run_dir.proof is not None


def is_provably_complete(choice: Choice | None) -> bool:
    """Return whether the survivor is shown to have every write, and gives up none on another disk."""
    return choice is not None and choice.proof is ProofKind.COMPLETE and not choice.loses
