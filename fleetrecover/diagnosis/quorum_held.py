"""Diagnose a cluster that has a quorum: whether it has the newest data, and which members need repair."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from shlex import quote

from fleetrecover.cluster.alarms import CORRUPT, NOSPACE, alarms_of
from fleetrecover.cluster.histories import ahead_of_cluster, by_cluster, discarded_by_run, without_data_of
from fleetrecover.cluster.instances import in_place, renamed
from fleetrecover.cluster.members import ClusterMember, live_seats
from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.cluster.returned import split_brain
from fleetrecover.cluster.runs import ActiveRun, can_undo
from fleetrecover.diagnosis.data_advice import conflict_advice
from fleetrecover.diagnosis.finding import Finding, FindingType, Severity, ranked, type_of
from fleetrecover.diagnosis.result import Diagnosis, Verdict, blocked
from fleetrecover.diagnosis.rules._names import name_findings
from fleetrecover.diagnosis.rules.damage import undecided_content
from fleetrecover.diagnosis.rules.histories import ahead_of_cluster_finding, between, wiped_cluster_finding
from fleetrecover.diagnosis.rules.members import SPLIT_BRAIN, membership_findings, other_quorum, returned_findings
from fleetrecover.diagnosis.rules.reachability import (
    NO_SURVIVOR,
    unaccounted_finding,
    unreachable_survivor_finding,
    validate_options,
)
from fleetrecover.diagnosis.rules.replicas import restarted_wal_finding, unlogged_finding
from fleetrecover.diagnosis.rules.runs import BACKUPS_REMAIN, restore_open, run_finding
from fleetrecover.diagnosis.suggestions import recover_from
from fleetrecover.facts import NodeFacts, Survey
from fleetrecover.language import N_, _, joined
from fleetrecover.survivor.accounting import unaccounted
from fleetrecover.survivor.choice import Choice, ProofKind

NO_MEMBER_LIST = FindingType(
    "no-member-list", Severity.ERROR, N_("no healthy member returned a member list"), N_("check again in a minute")
)


def with_quorum(
    survey: Survey, wish: RecoverOptions, live: Sequence[NodeFacts], found: list[Finding], run: ActiveRun | None
) -> Diagnosis:
    """Diagnose an available cluster. `live` are the healthy nodes, `found` the findings so far, and `run` the open run."""
    known = live_seats(survey, live)
    validate_options(survey, wish, known)
    # A repair would wipe a node that may belong to a second live cluster.
    beside = other_quorum(survey, known)
    if beside is not None:
        return blocked(beside, known, None, found, run)
    sides = split_brain(survey)
    # A repair would replace a disk that has more than the cluster. In a split brain there is no one cluster to compare with.
    better = ahead_of_cluster(survey, discarded_by_run(survey, run)) if not sides else ()
    if better:
        return blocked(ahead_of_cluster_finding(survey, better, wish.survivor), known, None, found, run)
    less = wiped_cluster_finding(survey, live)
    if less is not None:
        # Do not advise deleting backups that may hold the missing data.
        found = [less, *(finding for finding in found if finding.code != BACKUPS_REMAIN.code)]
    degrading = list(membership_findings(survey, live, known, wish))
    degrading += [each for each in found if each.severity is not Severity.INFO and type_of(each.code).degrades]
    degrading += returned_findings(survey, wish, known)
    found += [*degrading, *name_findings(known)]
    if sides:
        return _split_brain(survey, sides, known, found, run)
    stuck = restarted_wal_finding(live)
    if stuck is not None:
        return blocked(stuck, known, None, found, run)
    restoring = restore_open(run, known, found)
    if restoring is not None:
        return replace(restoring, verdict=Verdict.DEGRADED)
    if not known:
        return blocked(NO_MEMBER_LIST.on(None), known, None, found, run)
    # Only the operator can tell whose content is right, and a new member would get that of whichever member leads.
    undecided = undecided_content(survey)
    if undecided is not None:
        return replace(blocked(undecided, known, None, found, run), verdict=Verdict.DEGRADED)
    return _with_remedy(survey, wish, known, degrading, found, run)


def _with_remedy(
    survey: Survey,
    options: RecoverOptions,
    known: tuple[ClusterMember, ...],
    degrading: list[Finding],
    found: list[Finding],
    run: ActiveRun | None,
) -> Diagnosis:
    """Choose the remedy for one available cluster. `degrading` are those of the findings that make it degraded."""
    whole = not any(type_of(finding.code).needs_repair and not finding.waits for finding in degrading)
    # A new member gets the WAL, so it would never get writes that are only in a database.
    lacking = None if whole else unlogged_finding(survey.healthy)
    if lacking is not None:
        return blocked(lacking, known, None, found, run)
    whole = whole and not frees_space(survey)
    whole = whole and not any(node.donor for node in survey.nodes)
    whole = whole and not _forced(survey, known) and not any(renamed(survey, node) for node in survey.nodes)
    if run is not None:
        found.append(run_finding(run, undoable=can_undo(survey, run.run)))
    if not degrading:
        remedy = Remedy.FINISH if run else Remedy.NONE
        return Diagnosis(Verdict.HEALTHY, remedy, known, ranked(found), open_run=run, why=_healthy(known))
    remedy = Remedy.REPAIR if not whole else Remedy.FINISH if run else Remedy.NONE
    vain = _unusable_survivor(survey, options) if remedy is Remedy.REPAIR else None
    if vain is not None:
        return replace(blocked(vain, known, None, found, run), verdict=Verdict.DEGRADED)
    why = _(
        "the cluster has quorum, but {message}",
        message=joined("; ", (finding.message for finding in ranked(degrading)[:3])),
    )
    return Diagnosis(Verdict.DEGRADED, remedy, known, ranked(found), open_run=run, why=why)


def rebuilt_for_clients(survey: Survey, wish: RecoverOptions, repair: Diagnosis) -> Diagnosis:
    """Turn a repair that gives up a serving side into a rebuild from `--survivor`, which raises the revision above both.

    etcd cannot raise the revision while it runs. The logs are compared after the fence, when they have stopped growing.
    """
    assert wish.survivor is not None
    away = unaccounted(without_data_of(survey, repair.given_up), wish, repair.seats)
    if away:  # a voter that is not stopped could go on with the old cluster
        command = f"recover --survivor {quote(wish.survivor)}"
        cause = unaccounted_finding(survey, away, repair.seats, dead=wish.dead, command=command)
        return blocked(cause, repair.seats, None, list(repair.findings), repair.open_run)
    kept = [node.name for node in survey.healthy if node.name not in repair.given_up and not node.damage]
    # --survivor names the side. A member of it that is down lacks the writes since then.
    if wish.survivor not in kept:
        cause = _SURVIVOR_NOT_SERVING.on(wish.survivor, choose=recover_from(kept[0]))
        return blocked(cause, repair.seats, None, list(repair.findings), repair.open_run)
    choice = Choice(
        survivor=wish.survivor,
        why=_("named with --survivor"),
        proof=ProofKind.BEST,
        logs_needed=repair.quorum,
        logs_read=len(kept),
        voters=len(repair.voters),
        missing=(),
        ranking=(wish.survivor,),
        overridden=True,
    )
    return replace(repair, remedy=Remedy.RESET, choice=choice)


_SURVIVOR_NOT_SERVING = NO_SURVIVOR.variant(
    N_("{node} is not healthy, and may lack the latest writes of its side"), N_("name a healthy member: `{choose}`")
)


def frees_space(survey: Survey) -> bool:
    """Return whether `recover` would clear the alarm NOSPACE of an available cluster. Under CORRUPT etcd cannot compact."""
    raised = alarms_of(survey.healthy)
    return NOSPACE in raised and (CORRUPT not in raised or bool(survey.same_content))


def _healthy(known: Sequence[ClusterMember]) -> str:
    return (
        _("all {count} members are healthy voters and agree", count=len(known))
        if len(known) != 1
        else _("its only member is healthy")
    )


SURVIVOR_WITHOUT_WAL = NO_SURVIVOR.variant(
    N_("{node} has no intact WAL, so it cannot be the survivor"),
    N_("leave --survivor out: the cluster has quorum and needs no survivor"),
)


def _unusable_survivor(survey: Survey, options: RecoverOptions) -> Finding | None:
    """Return a finding if `--survivor` names a host without a readable WAL, although no survivor is needed yet.

    A repair that is interrupted after it has stopped the only healthy member would refuse to resume with the same options.
    """
    if options.survivor is None or survey.node(options.survivor).log is not None:
        return None
    refusal, named = SURVIVOR_WITHOUT_WAL.on(options.survivor), survey.node(options.survivor)
    return refusal if named.accessible else unreachable_survivor_finding(survey, named, refusal.advice)


def _forced(survey: Survey, known: Sequence[ClusterMember]) -> bool:
    """Return whether a member runs in a container with --force-new-cluster, which a repair recreates without the flag."""
    own = [in_place(survey, survey.node(member.host)) for member in known if member.host is not None]
    return any(each is not None and each.forced and each.role is None and each.running for each in own)


def _split_brain(
    survey: Survey,
    sides: Sequence[Sequence[str]],
    known: tuple[ClusterMember, ...],
    found: list[Finding],
    run: ActiveRun | None,
) -> Diagnosis:
    apart = by_cluster(survey, sides)
    side_names = joined(_(" against "), (side.names for side in apart))
    cause = SPLIT_BRAIN.on(None, sides=side_names, advice=conflict_advice(survey, apart))
    return blocked(between(cause, apart), known, None, found, run)
