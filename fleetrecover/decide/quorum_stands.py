"""PURE: the judgement where a quorum serves: whether it is all that there is, and what each member and host lacks."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from fleetrecover.decide.alarms import alarm_advice
from fleetrecover.decide.away import missed, outside
from fleetrecover.decide.by_hand import to_stop
from fleetrecover.decide.dead import check_wish
from fleetrecover.decide.emptied import emptied
from fleetrecover.decide.finding import Finding, Severity, ranked
from fleetrecover.decide.in_place import can_undo
from fleetrecover.decide.leaders import other_quorum
from fleetrecover.decide.membership import Seat, following, seats_of_list
from fleetrecover.decide.open_run import restore_open, run_finding
from fleetrecover.decide.placement import displaced, misplaced, misplaced_finding
from fleetrecover.decide.renamed import in_place, renamed
from fleetrecover.decide.returned import old_quorum, returned_members, split
from fleetrecover.decide.seen import given_up
from fleetrecover.decide.sides import beyond, beyond_finding
from fleetrecover.decide.unlogged import applies_nothing, unlogged_finding
from fleetrecover.decide.words import Diagnosis, OpenRun, Remedy, Verdict, Wish, blocked
from fleetrecover.etcd.membership import hex_id
from fleetrecover.facts import NodeFacts, Survey


def with_quorum(
    survey: Survey, wish: Wish, live: Sequence[NodeFacts], found: list[Finding], run: OpenRun | None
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
    ill = list(_membership_findings(survey, live, known, wish))
    ill += [finding for finding in found if finding.severity is not Severity.INFO and finding.code not in _COSMETIC]
    ill += _returned_findings(survey, wish, known)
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


def _healthy(known: Sequence[Seat]) -> str:
    return (
        f"all {len(known)} members are voters, healthy and agree" if len(known) != 1 else "its only member is healthy"
    )


def _named_in_vain(survey: Survey, wish: Wish) -> Finding | None:
    """That the operator has named a survivor who cannot be one; said though nobody has to survive yet.

    A repair that stops the only one that serves, and is interrupted then, would refuse the same command when it is given again.
    """
    if wish.survivor is None or survey.node(wish.survivor).log is not None:
        return None
    message = f"{wish.survivor} has no sound log, so it cannot survive"
    advice = "leave --survivor out: quorum stands, and nobody has to be chosen"
    return Finding(Severity.ERROR, wish.survivor, "no-survivor", message, advice)


def _forced(survey: Survey, known: Sequence[Seat]) -> bool:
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


def live_seats(survey: Survey, live: Sequence[NodeFacts]) -> tuple[Seat, ...]:
    """The seats by the member list of a healthy member; empty where none could be had."""
    listed = next((node.members for node in live if node.members is not None), None)
    return seats_of_list(survey, listed or ())


def _membership_findings(survey: Survey, live: Sequence[NodeFacts], known: Sequence[Seat], wish: Wish) -> list[Finding]:
    found: list[Finding] = []
    healthy = {node.name for node in live}
    seated = {seat.host for seat in known}
    nowhere = displaced(survey, known, wish.dead)
    for seat in known:
        away = missed(survey, seat, wish.dead)
        if seat in nowhere:
            found.append(_displaced_finding(seat))
        elif away is not None:
            found.append(away)
        elif seat.host is None:
            found.append(_warn(None, "member-gone", f"{seat.called} is no host of the inventory"))
        elif not seat.name:
            found.append(
                _warn(seat.host, "member-unstarted", f"{seat.label} was added as a member but has not started")
            )
        elif seat.host not in healthy and not following(survey.node(seat.host), seat):
            found.append(_warn(seat.host, "member-unhealthy", f"{seat.called} is not healthy"))
        elif seat.learner:
            found.append(_warn(seat.host, "learner", f"{seat.label} is still a learner"))
    found += [misplaced_finding(survey, one) for one in misplaced(survey, known)]
    for node in survey.nodes if known else ():
        if node.name in seated or node.name in wish.dead:
            continue
        what = f"{node.name} is not a member of the cluster"
        found.append(_warn(node.name, "host-not-member", what) if node.accessible else outside(survey, node))
    return found + _alarm_findings(survey, known)


def _displaced_finding(seat: Seat) -> Finding:
    urls = ", ".join(seat.peer_urls)
    message = f"{seat.called} runs nowhere: another one serves at its peer URL {urls}, and no host has its data"
    return Finding(Severity.WARNING, None, "member-gone", message, "`fleetrecover recover` removes it")


def _returned_findings(survey: Survey, wish: Wish, known: Sequence[Seat]) -> list[Finding]:
    """Members that were left behind and are there again with their old data."""
    if not known:
        return []
    back = returned_members(survey, frozenset(seat.id for seat in known), wish.dead)
    able = old_quorum(back)
    found = []
    for one in back:
        message = f"{one.node} has come back with the data of member {one.member_id:x}, which this cluster has removed"
        if one.node in able:
            message += f"; {', '.join(able)} could form the OLD quorum, and serve what was true before the recovery"
        severity = Severity.ERROR if one.node in able else Severity.WARNING
        advice = "`fleetrecover recover` fences it, keeps its data aside, and brings it in as a new member"
        found.append(Finding(severity, one.node, "returned-member", message, advice))
    return found


def _split_brain(
    survey: Survey, sides: Sequence[Sequence[str]], known: tuple[Seat, ...], found: list[Finding], run: OpenRun | None
) -> Diagnosis:
    told = " against ".join(", ".join(side) for side in sides)
    message = f"SPLIT BRAIN: healthy members disagree on who the members are ({told}); clients of both sides are served"
    lines = "; or ".join(
        " and ".join(f"`{to_stop(survey, survey.node(host), for_good=True)}`" for host in side) for side in sides
    )
    advice = f"stop etcd on the side that was to be gone, then look again: {lines}"
    return blocked(Finding(Severity.ERROR, None, "split-brain", message, advice), known, None, found, run)


def _alarm_findings(survey: Survey, known: Sequence[Seat]) -> list[Finding]:
    """One for each kind of alarm: every member tells of those of all."""
    asked = next((node for node in survey.nodes if node.alarms), None)
    if asked is None:
        return []
    names = {hex_id(seat.id): seat.label for seat in known}
    whose: dict[str, list[str]] = {}
    for alarm in sorted({alarm for node in survey.nodes for alarm in node.alarms or ()}):
        kind, _, member = alarm.partition(" ")
        whose.setdefault(kind, []).append(names.get(member, member))
    return [
        Finding(
            Severity.WARNING,
            asked.name,
            "alarm",
            f"alarm {kind} of {', '.join(of)}",
            alarm_advice(survey, asked, [kind]),
        )
        for kind, of in whose.items()
    ]


def _warn(node: str | None, code: str, message: str) -> Finding:
    advice = {
        "member-gone": "`fleetrecover recover` removes it, since it is declared dead",
    }.get(code, "`fleetrecover recover` mends it without any reset")
    return Finding(Severity.WARNING, node, code, message, advice)
