"""PURE: the judgement where a quorum serves: whether it is all that there is, and what each member and host lacks."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from fleetrecover.cluster.histories import beyond, given_up
from fleetrecover.cluster.instances import in_place, renamed
from fleetrecover.cluster.members import ClusterMember, live_seats, split
from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.cluster.runs import ActiveRun, can_undo
from fleetrecover.diagnosis.advice import to_stop
from fleetrecover.diagnosis.finding import Finding, Severity, ranked
from fleetrecover.diagnosis.result import Diagnosis, Verdict, blocked
from fleetrecover.diagnosis.rules.histories import beyond_finding, emptied
from fleetrecover.diagnosis.rules.members import membership_findings, other_quorum, returned_findings
from fleetrecover.diagnosis.rules.reachability import check_wish
from fleetrecover.diagnosis.rules.replicas import applies_nothing, unlogged_finding
from fleetrecover.diagnosis.rules.runs import restore_open, run_finding
from fleetrecover.facts import NodeFacts, Survey


def with_quorum(
    survey: Survey, wish: RecoverOptions, live: Sequence[NodeFacts], found: list[Finding], run: ActiveRun | None
) -> Diagnosis:
    """The judgement; `live` are the healthy nodes, `found` is what was found before, and `run` the one that is open."""
    known = live_seats(survey, live)
    check_wish(survey, wish, known)
    beside = other_quorum(survey, known)
    if beside is not None:
        return blocked(beside, known, None, found, run)
    sides = split(survey)
    better = beyond(survey, given_up(survey, run)) if not sides else ()  # which of them is it beyond?
    if better:
        return blocked(beyond_finding(survey, better, wish.survivor), known, None, found, run)
    less = emptied(survey, live)
    if less is not None:
        found = [less, *(finding for finding in found if finding.code != "kept-data")]  # which advises to clean
    ill = list(membership_findings(survey, live, known, wish))
    ill += [finding for finding in found if finding.severity is not Severity.INFO and finding.code not in _COSMETIC]
    ill += returned_findings(survey, wish, known)
    found += ill
    if sides:
        return _split_brain(survey, sides, known, found, run)
    stuck = applies_nothing(live)
    if stuck is not None:
        return blocked(stuck, known, None, found, run)
    restoring = restore_open(run, known, found)
    if restoring is not None:
        return replace(restoring, verdict=Verdict.DEGRADED)
    if not known:
        return blocked(_UNLISTED, known, None, found, run)
    whole = not any(finding.code in _MEMBERSHIP and not finding.waits for finding in ill)
    lacking = None if whole else unlogged_finding(live)
    if lacking is not None:
        return blocked(lacking, known, None, found, run)
    whole = whole and not _forced(survey, known) and not any(renamed(survey, node) for node in survey.nodes)
    if run is not None:
        found.append(run_finding(run, undoable=can_undo(survey, run.run)))
    if not ill:
        remedy = Remedy.FINISH if run else Remedy.NONE
        return Diagnosis(Verdict.HEALTHY, remedy, known, ranked(found), open_run=run, why=_healthy(known))
    remedy = Remedy.REPAIR if not whole else Remedy.FINISH if run else Remedy.NONE
    vain = _named_in_vain(survey, wish) if remedy is Remedy.REPAIR else None
    if vain is not None:
        return replace(blocked(vain, known, None, found, run), verdict=Verdict.DEGRADED)
    why = "quorum stands, but " + "; ".join(finding.message for finding in ranked(ill)[:3])
    return Diagnosis(Verdict.DEGRADED, remedy, known, ranked(found), open_run=run, why=why)


def _healthy(known: Sequence[ClusterMember]) -> str:
    return (
        f"all {len(known)} members are voters, healthy and agree" if len(known) != 1 else "its only member is healthy"
    )


def _named_in_vain(survey: Survey, wish: RecoverOptions) -> Finding | None:
    """That the operator has named a survivor who cannot be one; said though nobody has to survive yet.

    A repair that stops the only one that serves, and is interrupted then, would refuse the same command when it is given again.
    """
    if wish.survivor is None or survey.node(wish.survivor).log is not None:
        return None
    message = f"{wish.survivor} has no sound log, so it cannot survive"
    advice = "leave --survivor out: quorum stands, and nobody has to be chosen"
    return Finding(Severity.ERROR, wish.survivor, "no-survivor", message, advice)


def _forced(survey: Survey, known: Sequence[ClusterMember]) -> bool:
    """Whether a healthy member runs in a container that carries --force-new-cluster: it is rebuilt without."""
    own = [in_place(survey, survey.node(seat.host)) for seat in known if seat.host is not None]
    return any(each is not None and each.forced and each.role is None and each.running for each in own)


_UNLISTED = Finding(
    Severity.ERROR, None, "no-member-list", "no healthy member gives a member list", "look again in a minute"
)


_MEMBERSHIP = frozenset(
    {
        *("host-not-member", "member-unstarted", "member-unhealthy", "learner", "member-gone"),
        *("wrong-host", "leftover-container"),
    }
)


_COSMETIC = frozenset(
    {
        *("unreachable", "login", "host-key", "sudo", "no-engine", "no-container", "kept-data", "log-unsound"),
        *("clock", "certificate-expires", "certificate-unread", "certificate-names", "space", "peer-port"),
        *("no-restart-policy", "other-name"),
    }
)
"""What does not make a cluster degraded by itself."""


def _split_brain(
    survey: Survey,
    sides: Sequence[Sequence[str]],
    known: tuple[ClusterMember, ...],
    found: list[Finding],
    run: ActiveRun | None,
) -> Diagnosis:
    told = " against ".join(", ".join(side) for side in sides)
    message = f"SPLIT BRAIN: healthy members disagree on who the members are ({told}); clients of both sides are served"
    lines = "; or ".join(
        " and ".join(f"`{to_stop(survey, survey.node(host), for_good=True)}`" for host in side) for side in sides
    )
    advice = f"stop etcd on the side that was to be gone, then look again: {lines}"
    return blocked(Finding(Severity.ERROR, None, "split-brain", message, advice), known, None, found, run)
