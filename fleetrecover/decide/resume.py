"""PURE: the judgement where a run has moved data and quorum is not back: its survivor stays, or why it cannot."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from fleetrecover.decide.away import away_finding
from fleetrecover.decide.chosen import beside_a_reset
from fleetrecover.decide.finding import Finding, Severity, ranked
from fleetrecover.decide.in_place import adopted
from fleetrecover.decide.membership import Seat
from fleetrecover.decide.regrown import regrown, replaced, undone_and_lost, without_survivor
from fleetrecover.decide.richer import beyond_pinned
from fleetrecover.decide.startable import blocked_by_files
from fleetrecover.decide.survivor import Candidate, Choice, ProofKind, choose_survivor
from fleetrecover.decide.words import Diagnosis, OpenRun, Remedy, Verdict, Wish, blocked
from fleetrecover.facts import RESEED, Survey


def resume(
    survey: Survey,
    wish: Wish,
    known: tuple[Seat, ...],
    candidates: Sequence[Candidate],
    found: list[Finding],
    run: OpenRun,
) -> Diagnosis:
    """Quorum is not back yet, but a run has moved data: its survivor stays."""
    problem = _pin_problem(survey, wish, run)
    if problem:
        advice = without_survivor(survey, wish.dead, run)
        if all(node.name != run.survivor for node in survey.nodes):
            advice = f"if one of these hosts was called {run.survivor}, call it so in hosts.toml again; else {advice}"
        cause = Finding(Severity.ERROR, run.survivor, "pinned-survivor", problem, advice)
        return blocked(cause, known, None, found, run)
    labels = {seat.id: seat.label for seat in known}
    choice = beside_a_reset(survey, choose_survivor(candidates, labels, run.survivor))
    if adopted(survey.node(run.survivor), run.run):
        # the log in place is that of the reset copy, a cluster of its own: it proves nothing of what was before
        choice = _pinned_choice(run)
    richer = beyond_pinned(survey, wish, run)
    if richer is not None:
        return blocked(richer, known, choice if isinstance(choice, Choice) else None, found, run)
    stuck = blocked_by_files(survey, [run.survivor], known, _pinned_choice(run), found, run)
    if stuck is not None:
        return stuck
    grown = regrown(survey, wish.dead, run.run, run.survivor)
    if grown is not None and not grown.enough:
        return _blocked_by_voters(survey, grown.away, known, choice if isinstance(choice, Choice) else None, found, run)
    why = f"run {run.run} is under way; its survivor is {run.survivor}"
    return Diagnosis(
        Verdict.QUORUM_LOST,
        Remedy.RESET,
        known,
        ranked(found),
        choice=choice if isinstance(choice, Choice) else _pinned_choice(run),
        open_run=run,
        why=why,
    )


def _pin_problem(survey: Survey, wish: Wish, run: OpenRun) -> str:
    """Why a run cannot go on from the survivor that it has chosen; empty where it can."""
    if all(node.name != run.survivor for node in survey.nodes):
        return f"run {run.run} has chosen {run.survivor}, which is not in this inventory"
    if not survey.node(run.survivor).accessible:
        return f"run {run.run} has chosen {run.survivor}, and data was moved, but {run.survivor} cannot be reached"
    if wish.survivor not in (None, run.survivor):
        return f"run {run.run} has chosen {run.survivor} and data was moved; it cannot change to {wish.survivor} now"
    if undone_and_lost(survey, run):
        return f"run {run.run} is undone on {run.survivor}, which has lost its data since, and is open on others"
    if replaced(survey, run):
        return f"run {run.run} has chosen {run.survivor}, and data was moved, but nothing is left there of its data"
    if run.survivor in wish.dead:
        return f"run {run.run} has chosen {run.survivor} and data was moved; it cannot be --dead now"
    return ""


def _blocked_by_voters(
    survey: Survey,
    away: Sequence[Seat],
    known: tuple[Seat, ...],
    choice: Choice | None,
    found: list[Finding],
    run: OpenRun,
) -> Diagnosis:
    """Voters that were added since the reset are away: the survivor has no quorum without them."""
    # a host at hand may have the name of one, and is not the one that is away
    labels = [seat.label if survey.at_hand(seat.label) is None else seat.by_id for seat in away]
    names = ", ".join(labels)
    so = f"{run.survivor} was reset and {names} added as a voter since: without {names} there is no quorum"
    if run.method == RESEED:
        so = f"{names} has the data of {run.survivor}, and votes: without {names} there is no quorum"
    cause = away_finding(survey, labels, away, so)
    kept = f"{cause.advice}; what was written since the {run.method} is kept"
    return blocked(replace(cause, node=None, advice=kept), known, choice, found, run)


def _pinned_choice(run: OpenRun) -> Choice:
    return Choice(
        survivor=run.survivor,
        why=f"chosen by run {run.run}, which has already moved data",
        proof=ProofKind.BEST,
        logs_needed=0,
        logs_read=0,
        voters=0,
        missing=(),
        ranking=(run.survivor,),
    )
