"""PURE: who is chosen of the members at hand, what that proves, and what is said of the logs that are set aside."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace

from fleetrecover.decide.candidates import LOG_LOST
from fleetrecover.decide.finding import Finding, Severity
from fleetrecover.decide.loss import may_miss
from fleetrecover.decide.membership import Seat
from fleetrecover.decide.reseed import version_of
from fleetrecover.decide.richer import restored
from fleetrecover.decide.survivor import Aside, Candidate, Choice, NoChoice, ProofKind, choose_survivor
from fleetrecover.decide.unread import made_anew
from fleetrecover.decide.words import Remedy, Wish
from fleetrecover.facts import NodeFacts, Survey


def choose(
    survey: Survey, wish: Wish, candidates: Sequence[Candidate], known: Sequence[Seat], anew: Mapping[str, str]
) -> Choice | NoChoice:
    """The survivor that the logs name, or the operator does, with what may be missing; `anew` are hosts that were begun anew."""
    choice = choose_survivor(candidates, {seat.id: seat.label for seat in known}, wish.survivor)
    out = tuple(Aside(host, "newborn", reason) for host, reason in anew.items())
    choice = replace(choice, aside=(*choice.aside, *out))
    if isinstance(choice, NoChoice):
        return choice
    return replace(choice, may_miss=may_miss(choice, survey, known))


def beside_a_reset(survey: Survey, choice: Choice | NoChoice) -> Choice | NoChoice:
    """The choice; where a run has reset another host it proves nothing: what was written there since is in no log of before."""
    if isinstance(choice, NoChoice):
        return choice
    chosen = survey.node(choice.survivor)
    given_up = next((k.run for k in chosen.open_keeps() if k.original and k.pin and k.pin.kind == Remedy.REPAIR), None)
    if given_up is not None and not chosen.has_member:
        text = f"run {given_up}, which had set {chosen.name}'s data aside, did so by a quorum that stood without it"
        return replace(choice, proof=ProofKind.BEST, may_miss=(*choice.may_miss, text))
    resets = _resets_before(survey, choice.survivor)
    if not resets or resets[-1][1] == choice.survivor or _came_in_after(survey.node(choice.survivor), *resets[-1]):
        return choice
    run, survivor = resets[-1]
    text = f"what was written since run {run} has reset {survivor}'s data: it is not in the log of {choice.survivor}"
    return replace(choice, proof=ProofKind.BEST, may_miss=(*choice.may_miss, text))


def _resets_before(survey: Survey, chosen: str) -> list[tuple[str, str]]:
    """The resets that may have served, as (run, survivor), the oldest first; not the one that is under way for who is chosen.

    One is taken back only where its survivor shows that: an undo without it knows nothing of what was written there.
    """
    kept = [(node, keep, keep.pin) for node in survey.nodes for keep in node.keeps if keep.pin is not None]
    back = {pin.run for node, keep, pin in kept if keep.undone and pin.survivor == node.name}
    return sorted(
        {
            (pin.run, pin.survivor)
            for _, keep, pin in kept
            if pin.kind == Remedy.RESET
            and not (keep.undone and pin.run in back)
            and (keep.closed or pin.survivor != chosen)
        }
    )


def _came_in_after(node: NodeFacts, run: str, survivor: str) -> bool:
    """Whether a host's data is of the cluster that the reset has made: by that run, another of its kind, or a later repair."""
    pins = [(keep, keep.pin) for keep in node.keeps if keep.pin is not None and (keep.original or keep.no_data)]
    return node.has_member and any(
        (pin.kind == Remedy.RESET and pin.survivor == survivor) or (pin.kind == Remedy.REPAIR and keep.run > run)
        for keep, pin in pins
    )


_NO_EVIDENCE = "it is not counted as evidence"


_NOT_STARTED = f"{_NO_EVIDENCE}, nor started with the others"


_KEPT_ASIDE = "its data is kept aside when the node joins again"


_ASIDE = {
    LOG_LOST: ("it is not used", ""),
    "no-database": (
        "it is not used",
        "keep its disk: what its log holds is nowhere else, if no other member has it",
    ),
    "rolled-back": (_NO_EVIDENCE, "find out whether the disk was restored from a backup or an image"),
    "unproven": (_NOT_STARTED, ""),
    "grafted": (f"{_NOT_STARTED}: no etcd that applies it has what the others have", ""),
    "same-member": (_NO_EVIDENCE, "see which of the two hosts the member belongs to"),
    "newborn": (f"{_NOT_STARTED}; {_KEPT_ASIDE}", ""),
    "learner-log": (_NO_EVIDENCE, ""),
    "removed-member": (_KEPT_ASIDE, ""),
    "older-membership": (_KEPT_ASIDE, ""),
}
"""What a log that is set aside comes to, and what there is to do about it."""


_ASIDE_PLAIN = ("learner-log", "removed-member", "older-membership")


def choice_findings(survey: Survey, choice: Choice | NoChoice) -> list[Finding]:
    """What the choice found out about single logs, and what may be missing."""
    found = [_aside_finding(survey, aside) for aside in choice.aside]
    if isinstance(choice, Choice):
        advice = (
            "if the disk of a member whose log is missing still exists, bring it back before you recover; if not, go on"
        )
        found += [Finding(Severity.WARNING, None, "may-be-missing", text, advice) for text in choice.may_miss]
        found += _may_have_skipped(survey, choice.survivor)
    return found


SKIPPING = ("3.5.0", "3.5.1", "3.5.2")
"""Killed under load, these may have saved a consistent index without its write (etcd issue 13766; read, not tried)."""


def _may_have_skipped(survey: Survey, survivor: str) -> list[Finding]:
    """The proof is of logs. What the survivor's database has left out of its own, every member lacks afterwards, alike."""
    version = version_of(survey, survey.node(survivor))
    if version not in SKIPPING:
        return []
    message = (
        f"{survivor} has etcd {version}, whose database may lack a write of its log after a crash; no check sees that"
    )
    advice = "go on, keep what the run sets aside, and then upgrade to the latest 3.5"
    return [Finding(Severity.WARNING, survivor, "may-have-skipped", message, advice)]


def _aside_finding(survey: Survey, aside: Aside) -> Finding:
    severity = Severity.WARNING if aside.code not in _ASIDE_PLAIN else Severity.INFO
    what, advice = _ASIDE.get(aside.code, ("", ""))
    if aside.code == "no-database":
        advice = made_anew(survey, survey.node(aside.host)) or advice
    if aside.code == LOG_LOST:
        advice = f"should nothing else be left: {restored(survey, survey.node(aside.host))}"
    return Finding(severity, aside.host, aside.code, f"{aside.reason}; {what}" if what else aside.reason, advice)
