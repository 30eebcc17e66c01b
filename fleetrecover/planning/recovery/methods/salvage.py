"""Plan a recovery from a damaged survivor: its pair is assembled on its host, and the reseed reads that copy."""

from collections.abc import Sequence

from fleetrecover.cluster.options import AUTO
from fleetrecover.errors import Refused
from fleetrecover.etcd.pair import BaseKind
from fleetrecover.facts import RESEED
from fleetrecover.language import Ours, _
from fleetrecover.planning.context import PlanContext
from fleetrecover.planning.plan import Method
from fleetrecover.planning.recovery.methods.reseed_preflight import (
    Refusal,
    ReseedSpec,
    join_refusal_reasons,
    max_seed_bytes,
)
from fleetrecover.steps import AssemblePair, Stage, build_stage


def choose_salvage_method(ctx: PlanContext, reseed: ReseedSpec | Sequence[Refusal]) -> Method:
    """Return the method for a damaged survivor. Raises Refused unless its pair can be reseeded: a reset copies the damage."""
    survivor, run = ctx.survivor_node, ctx.open_run
    damaged = _("{node}'s {damage}", node=survivor.name, damage=survivor.damage or _("database is unverified"))
    has_moved_data = run is not None and run.has_moved_data
    undo = _("`{undo}`, then `{plain_recover}`", undo=Ours(("undo",)))
    if survivor.pair is None:
        raise Refused.with_nothing_changed(
            damaged,
            hint=_("repeat the run's --base or --accept-damage; otherwise {undo}", undo=undo),
        )
    if run is not None and has_moved_data and run.method != RESEED:
        raise Refused.with_nothing_changed(
            _("{damaged}, and run {run} would reset it as it is", damaged=damaged, run=run.run),
            hint=undo,
        )
    if ctx.options.method not in (AUTO, RESEED) or ctx.options.work_dir is not None:
        raise Refused.with_nothing_changed(
            _("{damaged}, and only a reseed can rebuild it", damaged=damaged),
            hint=_("run `{plain_recover}` without --method and --work-dir"),
        )
    if not isinstance(reseed, ReseedSpec):
        raise Refused.with_nothing_changed(
            _(
                "{damaged}, and the reseed that would rebuild it is not possible: {reasons}",
                damaged=damaged,
                reasons=join_refusal_reasons(reseed),
            ),
            hint=_("remove each of these obstacles and run the same command again, or see `{snapshot_list}`"),
        )
    return Method(
        RESEED,
        _(
            "{survivor}'s data is rebuilt from {base} and its WAL",
            survivor=survivor.name,
            base=survivor.pair.base.label,
        ),
    )


def rebuild_damaged_data_stage(ctx: PlanContext) -> Stage | None:
    """Return the stage that assembles the survivor's pair, after every member's data is backed up; None without a pair."""
    survivor = ctx.survivor_node
    if survivor.pair is None:
        return None
    base = survivor.pair.base
    holder = ctx.survey.node(base.host) if base.kind is BaseKind.MEMBER else survivor
    step = AssemblePair(
        *ctx.step_location(survivor),
        pair=survivor.pair,
        source=ctx.run_paths(holder).path_of("original"),
        need=max_seed_bytes(survivor),
    )
    title = _("Rebuild {survivor}'s damaged data", survivor=survivor.name)
    return build_stage("salvage", title, [[step]], [survivor.name])
