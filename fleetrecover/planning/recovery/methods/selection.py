"""Choose the recovery method: that of a run in progress, the one requested, or the best that is safe."""

from collections.abc import Sequence
from dataclasses import replace

from fleetrecover.cluster.instances import own_container
from fleetrecover.cluster.members import quorum
from fleetrecover.cluster.options import AUTO, RecoverOptions
from fleetrecover.cluster.runs import ActiveRun
from fleetrecover.cluster.symptoms import NOSPACE, raised_alarm_kinds
from fleetrecover.errors import Refused
from fleetrecover.facts import RESEED, RESET
from fleetrecover.language import Ours, _
from fleetrecover.planning.context import PlanContext
from fleetrecover.planning.plan import Method
from fleetrecover.planning.recovery.methods.estimates import BULK, SMALL, TimeEstimates
from fleetrecover.planning.recovery.methods.reseed_preflight import (
    Refusal,
    ReseedSpec,
    build_reseed_spec,
    join_refusal_reasons,
    reseed_spec_for_usable_hosts,
    wal_bytes_used,
)
from fleetrecover.planning.recovery.methods.routes import database_and_wal_bytes, find_direct_copy_route
from fleetrecover.planning.recovery.methods.salvage import choose_salvage_method

BASE_TRAFFIC = 2_000_000
"""Bytes of scripts and database pages that any recovery sends or reads."""


def choose_method(ctx: PlanContext, *, survivor_is_fixed: bool) -> Method:
    """Return the method for recovering from `ctx.survivor`. Adds a note if the size of the data affects the choice."""
    survivor = ctx.survivor_node
    reseed = build_reseed_spec(ctx.survey, ctx.options, survivor.name, ctx.revision_bump)
    own = own_container(ctx.survey, survivor)
    embedded_in = ctx.runtime(survivor).within(own.spec) if own is not None and own.spec is not None else ""
    # Otherwise a host that cannot be reseeded calls for a reset, which adds or leaves out each host by itself.
    if embedded_in or survivor.damage or survivor.pair is not None or ctx.options.method == RESEED:
        reseed = reseed_spec_for_usable_hosts(ctx)
    heirs = reseed.hosts if isinstance(reseed, ReseedSpec) else (survivor.name,)
    can_reseed = isinstance(reseed, ReseedSpec)
    routes = sum(find_direct_copy_route(ctx, ctx.survey.node(name)) is not None for name in heirs)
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
        method = choose_salvage_method(ctx, reseed)
    else:
        method = choose_reseed_or_reset(ctx.options, ctx.open_run, reseed, estimates, embedded_in)
        free = ctx.options.method == AUTO and not (survivor_is_fixed or embedded_in or ctx.options.writable_first)
        if free and ctx.revision_bump and NOSPACE in raised_alarm_kinds([survivor]):
            method = Method(
                RESET, _("under the alarm NOSPACE, the history must be freed before the revision is raised")
            )
        if estimates.is_too_large_to_reseed and not (survivor_is_fixed or embedded_in or estimates.is_lone):
            ctx.notes.append(estimates.describe_slow_reseed())
    relays = method.name == RESEED and estimates.relayed_bytes > 0
    if relays and database_and_wal_bytes(survivor) >= BULK and not ctx.has_installed_data(survivor):
        ctx.notes.append(_describe_relayed_traffic(estimates, bumps=bool(ctx.revision_bump)))
    return method


def _describe_relayed_traffic(estimates: TimeEstimates, *, bumps: bool) -> str:
    """Describe how much data a reseed relays through the workstation."""
    if bumps:
        estimates = replace(estimates, log=0)  # the bumped source needs none of the old WAL
    megabytes = (BASE_TRAFFIC + estimates.relayed_bytes) / 1e6
    return _("{megabytes:,.0f} MB, before compression, will pass through this machine", megabytes=megabytes)


def choose_reseed_or_reset(
    options: RecoverOptions,
    run: ActiveRun | None,
    reseed: ReseedSpec | Sequence[Refusal],
    estimates: TimeEstimates = SMALL,
    distribution: str = "",
) -> Method:
    """Return the method for a cluster without quorum. `run` is the run that the plan resumes, if any.

    `estimates` has the time estimates. `distribution` names the distribution that embeds etcd (`Runtime.within`), if any. Raises
    Refused if the requested method differs from that of a run that has moved data, or if no method applies.
    """
    # Each method can resume only from its own intermediate states.
    if run is not None and run.has_moved_data:
        if options.method not in (AUTO, run.method):
            raise Refused.with_nothing_changed(
                _(
                    "cannot switch to {requested}: run {run} uses {run_method} and has already moved data",
                    requested=options.method,
                    run=run.run,
                    run_method=run.method,
                ),
                hint=_(
                    "`{plain_recover}` resumes the run; or `{undo}`, then start again", undo=Ours(("undo", run.run))
                ),
            )
        return Method(run.method, _("run {run} uses it", run=run.run))
    if distribution and options.method != RESEED:
        return _choose_distribution_method(distribution, options, reseed)
    if options.method != AUTO:
        return Method(options.method, _("requested with --method"))
    if run is not None and run.method == RESEED and isinstance(reseed, ReseedSpec):
        return Method(RESEED, _("run {run} started with it", run=run.run))
    if options.work_dir is not None:
        return Method(RESET, _("--work-dir requires it"))
    if not isinstance(reseed, ReseedSpec):
        return Method(RESET, _("the runbook's method; cannot reseed: {reasons}", reasons=join_refusal_reasons(reseed)))
    if options.writable_first:
        return Method(RESEED, _("a quorum starts first, as requested with --writable-first"))
    if estimates.is_too_large_to_reseed and estimates.is_lone:
        return Method(RESET, _("only the survivor remains, so one copy of its data is enough"))
    if estimates.is_too_large_to_reseed:
        return Method(RESET, _("the survivor accepts writes first, and the others join while it serves"))
    return Method(RESEED, _("all members start together and keep their ids; for the runbook's method: --method reset"))


def _choose_distribution_method(
    distribution: str, options: RecoverOptions, reseed: ReseedSpec | Sequence[Refusal]
) -> Method:
    """Choose for k3s and RKE2. Their servers cannot be added from outside, so only a reseed works."""
    if options.method != AUTO or options.work_dir is not None:
        raise Refused.with_nothing_changed(
            _(
                "a reset cannot add members to {distribution}, whose servers manage their own membership",
                distribution=distribution,
            ),
            hint=_("drop --method and --work-dir to reseed each server under its own member id"),
        )
    if not isinstance(reseed, ReseedSpec):
        raise Refused.with_nothing_changed(
            _(
                "cannot reseed {distribution}'s servers, and no other method supports them: {reasons}",
                distribution=distribution,
                reasons=join_refusal_reasons(reseed),
            ),
            hint=_("remove each of these obstacles and run the same command again, or see `{snapshot_list}`"),
        )
    return Method(
        RESEED,
        _(
            "{distribution}'s servers manage their own membership, so each gets a copy of the data",
            distribution=distribution,
        ),
    )
