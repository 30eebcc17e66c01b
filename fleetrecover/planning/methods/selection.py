"""Choose the recovery method: that of a run in progress, the one requested, or the best that is safe."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from fleetrecover.cluster.alarms import NOSPACE, alarms_of
from fleetrecover.cluster.instances import own_container
from fleetrecover.cluster.members import quorum
from fleetrecover.cluster.options import AUTO, RecoverOptions
from fleetrecover.cluster.runs import ActiveRun
from fleetrecover.errors import Refused
from fleetrecover.facts import RESEED, RESET
from fleetrecover.language import _
from fleetrecover.planning.context import PlanContext
from fleetrecover.planning.methods.estimates import BULK, SMALL, TimeEstimates
from fleetrecover.planning.methods.reseed_preflight import (
    Refusal,
    ReseedSpec,
    join_reasons,
    reseed_of,
    specify_reseed,
    wal_bytes_used,
)
from fleetrecover.planning.methods.routes import data_size, peer_route
from fleetrecover.planning.methods.salvage import salvage_method
from fleetrecover.planning.plan import Method

BASE_TRAFFIC = 2_000_000
"""Bytes of scripts and database pages that any recovery sends or reads."""


def choose_method(ctx: PlanContext, *, survivor_is_fixed: bool) -> Method:
    """Return the method for recovering from `ctx.survivor`. Adds a note if the size of the data affects the choice."""
    survivor = ctx.survivor_node
    reseed = specify_reseed(ctx.survey, ctx.options, survivor.name, ctx.bump)
    own = own_container(ctx.survey, survivor)
    embedded_in = ctx.runtime(survivor).within(own.spec) if own is not None and own.spec is not None else ""
    # Otherwise a host that cannot be reseeded calls for a reset, which adds or leaves out each host by itself.
    if embedded_in or survivor.damage or survivor.pair is not None or ctx.options.method == RESEED:
        reseed = reseed_of(ctx)
    heirs = reseed.hosts if isinstance(reseed, ReseedSpec) else (survivor.name,)
    can_reseed = isinstance(reseed, ReseedSpec)
    routes = sum(peer_route(ctx, ctx.survey.node(name)) is not None for name in heirs)
    estimates = TimeEstimates(
        size=survivor.db.size if survivor.db is not None else 0,
        hosts=len(heirs),
        log=wal_bytes_used(survivor.log) if survivor.log else 0,
        direct=min(routes, quorum(len(heirs)) - 1) if ctx.options.writable_first else routes,
        link=ctx.link.speed,
        entries=survivor.log.last.index - survivor.log.snapshot.index if survivor.log and can_reseed else 0,
        is_lone=can_reseed and len(heirs) == 1,
    )
    if survivor.damage or survivor.pair is not None:
        method = salvage_method(ctx, reseed)
    else:
        method = method_of(ctx.options, ctx.open_run, reseed, estimates, embedded_in)
        free = ctx.options.method == AUTO and not (survivor_is_fixed or embedded_in or ctx.options.writable_first)
        if free and ctx.bump and NOSPACE in alarms_of([survivor]):
            method = Method(
                RESET, _("under the alarm NOSPACE, the history must be freed before the revision is raised")
            )
        if estimates.large and not (survivor_is_fixed or embedded_in or estimates.is_lone):
            ctx.notes.append(estimates.told())
    relays = method.name == RESEED and estimates.relayed > 0
    if relays and data_size(survivor) >= BULK and not ctx.is_adopted(survivor):
        ctx.notes.append(_traffic(estimates, bumps=bool(ctx.bump)))
    return method


def _traffic(estimates: TimeEstimates, *, bumps: bool) -> str:
    """Describe how much data a reseed relays through the workstation."""
    if bumps:
        estimates = replace(estimates, log=0)  # the bumped source needs none of the old WAL
    megabytes = (BASE_TRAFFIC + estimates.relayed) / 1e6
    return _("{megabytes:,.0f} MB, before compression, will pass through this machine", megabytes=megabytes)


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
            raise Refused.unchanged(
                _(
                    "cannot switch to {requested}: run {run} uses {run_method} and has already moved data",
                    requested=wish.method,
                    run=run.run,
                    run_method=run.method,
                ),
                hint=_(
                    "`fleetrecover recover` resumes the run; or `fleetrecover undo {run}`, then start again",
                    run=run.run,
                ),
            )
        return Method(run.method, _("run {run} uses it", run=run.run))
    if within and wish.method != RESEED:
        return _for_distribution(within, wish, reseeding)
    if wish.method != AUTO:
        return Method(wish.method, _("requested with --method"))
    if run is not None and run.method == RESEED and isinstance(reseeding, ReseedSpec):
        return Method(RESEED, _("run {run} started with it", run=run.run))
    if wish.work_dir is not None:
        return Method(RESET, _("--work-dir requires it"))
    if not isinstance(reseeding, ReseedSpec):
        return Method(RESET, _("the runbook's method; cannot reseed: {reasons}", reasons=join_reasons(reseeding)))
    if wish.writable_first:
        return Method(RESEED, _("a quorum starts first, as requested with --writable-first"))
    if ways.large and ways.is_lone:
        return Method(RESET, _("only the survivor remains, so one copy of its data is enough"))
    if ways.large:
        return Method(RESET, _("the survivor accepts writes first, and the others join while it serves"))
    return Method(RESEED, _("all members start together and keep their ids; for the runbook's method: --method reset"))


def _for_distribution(within: str, options: RecoverOptions, reseeding: ReseedSpec | Sequence[Refusal]) -> Method:
    """Choose for k3s and RKE2. Their servers cannot be added from outside, so only a reseed works."""
    if options.method != AUTO or options.work_dir is not None:
        raise Refused.unchanged(
            _(
                "a reset cannot add members to {distribution}, whose servers manage their own membership",
                distribution=within,
            ),
            hint=_("drop --method and --work-dir to reseed each server under its own member id"),
        )
    if not isinstance(reseeding, ReseedSpec):
        raise Refused.unchanged(
            _(
                "cannot reseed {distribution}'s servers, and no other method supports them: {reasons}",
                distribution=within,
                reasons=join_reasons(reseeding),
            ),
            hint=_(
                "remove each of these obstacles and run the same command again, or see `fleetrecover snapshot list`"
            ),
        )
    return Method(
        RESEED,
        _("{distribution}'s servers manage their own membership, so each gets a copy of the data", distribution=within),
    )
