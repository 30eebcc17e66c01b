"""Say what a recovery may lose. These lines are never left out of a screen."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import UTC, datetime

from fleetrecover.cluster.options import Remedy
from fleetrecover.diagnosis.result import Diagnosis
from fleetrecover.diagnosis.rules.replicas import POSSIBLE_LOSS
from fleetrecover.facts import NodeFacts, Survey
from fleetrecover.language import _, counted, joined
from fleetrecover.survivor.choice import CONDITION, Choice, ProofKind
from fleetrecover.survivor.loss import LossWindow, loss_window


def rests_on_survivor(diagnosis: Diagnosis) -> bool:
    """Return whether the cluster would be rebuilt from one member's data: now, or once the recovery is not blocked."""
    return diagnosis.remedy is Remedy.RESET or any(finding.code == POSSIBLE_LOSS.code for finding in diagnosis.findings)


def data_loss(survey: Survey, diagnosis: Diagnosis) -> list[str]:
    """Return the result first, then one sentence for each fact behind it."""
    choice = diagnosis.choice
    if survey.content_hashes and (replaced := [node for node in survey.healthy if node.damage]):
        return [_("yes (you chose the survivor)"), *_other_content(survey, replaced)]
    if choice is None or not rests_on_survivor(diagnosis):
        return [_("none")]
    chosen = (
        [_("--survivor {survivor} discards {loses}.", survivor=choice.survivor, loses=choice.loses)]
        if choice.loses
        else []
    )
    if choice.proof is ProofKind.COMPLETE and not chosen:
        return [_("none (provably complete, {condition})", condition=CONDITION)]
    result = _("yes (you chose the survivor)") if chosen else _("possible (best available, not proven complete)")
    window = loss_window(choice, survey, diagnosis.seats)
    doubts = [_("Reason: {doubt}.", doubt=doubt) for doubt in choice.doubts if not doubt.endswith(choice.damage)]
    return [result, *chosen, *_damage(choice), *(_window(window, choice) if window else doubts)]


def _other_content(survey: Survey, replaced: Sequence[NodeFacts]) -> list[str]:
    lines = [_("Content that is only on {nodes} is discarded.", nodes=", ".join(node.name for node in replaced))]
    highest = max(said.revision for said in survey.serving)
    kept = max(node.status.revision for node in survey.healthy if node.status and not node.damage)
    if kept < highest:
        lines.append(
            _(
                "The revision goes down from {highest} to {kept}. Restart etcd's clients afterwards.",
                highest=highest,
                kept=kept,
            )
        )
    return lines


def _damage(choice: Choice) -> list[str]:
    return [_("On {survivor}, {loss}.", survivor=choice.survivor, loss=loss) for loss in choice.damage]


def _window(window: LossWindow, choice: Choice) -> list[str]:
    names, survivor = joined(", ", window.members), choice.survivor
    lines = [
        _duration(window, names, survivor),
        _("Any writes committed without {survivor} are lost.", survivor=survivor),
    ]
    if window.failed_elections:
        elections = counted(window.failed_elections, "failed election")
        lines.append(
            _(
                "The window may be longer: {survivor} logged {elections}.",
                survivor=survivor,
                elections=elections,
            )
        )
    return [*lines, _("If a missing disk still exists, reattach it before you recover.")]


def _duration(window: LossWindow, names: str, survivor: str) -> str:
    if window.last_write is None:
        return _("It is not known how long {names} ran without {survivor}.", names=names, survivor=survivor)
    time = datetime.fromtimestamp(window.last_write, UTC).strftime("%Y-%m-%d %H:%M:%S UTC")
    if window.seconds is None:
        return _(
            "{names} ran for an unknown time after {survivor}'s last write ({time}).",
            names=names,
            survivor=survivor,
            time=time,
        )
    if window.seconds <= 0:
        return _(
            "{names} stopped no later than {survivor}'s last write ({time}).",
            names=names,
            survivor=survivor,
            time=time,
        )
    return _(
        "{names} ran for up to {seconds:,} s after {survivor}'s last write ({time}).",
        names=names,
        seconds=max(1, round(window.seconds)),
        survivor=survivor,
        time=time,
    )


def after_recovery(choice: Choice | None) -> Sequence[str]:
    """Return the reminder for the end of a recovery that may have lost writes."""
    if choice is None or (choice.proof is ProofKind.COMPLETE and not choice.loses):
        return ()
    return (
        *_damage(choice),
        _("Any writes that never reached {survivor} are lost.", survivor=choice.survivor),
    )
