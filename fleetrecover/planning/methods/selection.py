"""Choose the recovery method: that of a run in progress, the one requested, or the best that is safe."""

from __future__ import annotations

from collections.abc import Sequence

from fleetrecover.cluster.instances import own_container
from fleetrecover.cluster.options import AUTO, RecoverOptions
from fleetrecover.cluster.runs import ActiveRun
from fleetrecover.errors import Refused
from fleetrecover.facts import RESEED, RESET
from fleetrecover.planning.context import PlanContext
from fleetrecover.planning.methods.estimates import SMALL, TimeEstimates
from fleetrecover.planning.methods.reseed_preflight import (
    Refusal,
    ReseedSpec,
    join_reasons,
    specify_reseed,
    wal_bytes_used,
)
from fleetrecover.planning.methods.salvage import salvage_method
from fleetrecover.planning.plan import Method


def choose_method(ctx: PlanContext, *, survivor_is_fixed: bool) -> Method:
    """Return the method for recovering from `ctx.survivor`. Notes the time estimates if they may affect the choice."""
    survivor = ctx.survivor_node
    reseed = specify_reseed(ctx.survey, ctx.options, survivor.name, ctx.bump)
    if survivor.damage:
        return salvage_method(ctx, reseed)
    estimates = TimeEstimates(
        size=survivor.db.size if survivor.db is not None else 0,
        hosts=len(reseed.heirs) if isinstance(reseed, ReseedSpec) else 1,
        log=wal_bytes_used(survivor.log) if survivor.log else 0,
    )
    own = own_container(ctx.survey, survivor)
    embedded_in = ctx.runtime(survivor).within(own.spec) if own is not None and own.spec is not None else ""
    method = method_of(ctx.options, ctx.open_run, reseed, estimates, embedded_in)
    if estimates.large and not survivor_is_fixed:
        ctx.notes.append(estimates.told())
    return method


def method_of(
    wish: RecoverOptions,
    run: ActiveRun | None,
    reseeding: ReseedSpec | Sequence[Refusal],
    ways: TimeEstimates = SMALL,
    within: str = "",
) -> Method:
    """Return the method for a cluster without quorum. `run` is the run that the plan resumes, if any.

    `ways` has the time estimates. `within` names the distribution that embeds etcd (`Runtime.within`), if any. Raises
    Refused if the requested method differs from that of a run that has moved data, or if no method applies.
    """
    # Each method can resume only from its own intermediate states.
    if run is not None and run.pinned:
        if wish.method not in (AUTO, run.method):
            raise Refused(
                f"cannot switch to {wish.method}: run {run.run} uses {run.method} and has already moved data; "
                "nothing was changed",
                hint=f"`fleetrecover recover` resumes the run; or `fleetrecover undo {run.run}`, then start again",
            )
        return Method(run.method, f"run {run.run} uses it")
    if within and wish.method != RESEED:
        return _for_distribution(within, wish, reseeding)
    if wish.method != AUTO:
        return Method(wish.method, "requested with --method")
    if run is not None and run.method == RESEED and isinstance(reseeding, ReseedSpec):
        return Method(RESEED, f"run {run.run} started with it")
    if wish.work_dir is not None:
        return Method(RESET, "--work-dir requires it")
    if not isinstance(reseeding, ReseedSpec):
        return Method(RESET, f"the runbook's method; cannot reseed: {join_reasons(reseeding)}")
    if wish.writable_first:
        return Method(RESEED, "a quorum starts first, as requested with --writable-first")
    if ways.large:
        return Method(
            RESET,
            "with this much data a reset accepts writes sooner, and etcd replicates the data to the joining members",
        )
    return Method(RESEED, "members keep their ids and none has to rejoin; for the runbook's method: --method reset")


def _for_distribution(within: str, options: RecoverOptions, reseeding: ReseedSpec | Sequence[Refusal]) -> Method:
    """Choose for k3s and RKE2. Their servers cannot be added from outside, so only a reseed works."""
    if options.method != AUTO or options.work_dir is not None:
        raise Refused(
            f"a reset cannot add members to {within}, whose servers manage their own membership; nothing was changed",
            hint="drop --method and --work-dir to reseed each server under its own member id",
        )
    if not isinstance(reseeding, ReseedSpec):
        raise Refused(
            f"cannot reseed {within}'s servers, and no other method supports them: {join_reasons(reseeding)}; "
            "nothing was changed",
            hint=(
                f"fix that, then run the same command again; or use {within}'s own reset, which preserves less: "
                f"`{within} server --cluster-reset`"
            ),
        )
    return Method(RESEED, f"{within}'s servers manage their own membership, so each gets a copy of the data")
