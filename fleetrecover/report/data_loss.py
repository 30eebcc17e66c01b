"""Say what a recovery may lose. These lines are never left out of a screen."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import UTC, datetime

from fleetrecover.cluster.options import Remedy
from fleetrecover.diagnosis.result import Diagnosis
from fleetrecover.facts import NodeFacts, Survey
from fleetrecover.survivor.choice import CONDITION, Choice, ProofKind
from fleetrecover.survivor.loss import LossWindow, loss_window
from fleetrecover.util.text import counted


def data_loss(survey: Survey, diagnosis: Diagnosis) -> list[str]:
    """Return the result first, then one sentence for each fact behind it."""
    choice = diagnosis.choice
    if survey.content_hashes and (replaced := [node for node in survey.healthy if node.damage]):
        return ["yes (you chose the survivor)", *_other_content(survey, replaced)]
    if diagnosis.remedy is not Remedy.RESET or choice is None:
        return ["none"]
    chosen = [f"--survivor {choice.survivor} discards {choice.loses}."] if choice.loses else []
    if choice.proof is ProofKind.COMPLETE and not chosen:
        return [f"none (provably complete, {CONDITION})"]
    result = "yes (you chose the survivor)" if chosen else "possible (best available, not proven complete)"
    window = loss_window(choice, survey, diagnosis.seats)
    doubts = [f"Reason: {doubt}." for doubt in choice.doubts if not doubt.endswith(choice.damage)]
    return [result, *chosen, *_damage(choice), *(_window(window, choice) if window else doubts)]


def _other_content(survey: Survey, replaced: Sequence[NodeFacts]) -> list[str]:
    lines = [f"Content that is only on {', '.join(node.name for node in replaced)} is discarded."]
    highest = max(said.revision for said in survey.serving)
    kept = max(node.status.revision for node in survey.healthy if node.status and not node.damage)
    if kept < highest:
        lines.append(f"The revision goes down from {highest} to {kept}. Restart etcd's clients afterwards.")
    return lines


def _damage(choice: Choice) -> list[str]:
    return [f"On {choice.survivor}, {loss}." for loss in choice.damage]


def _window(window: LossWindow, choice: Choice) -> list[str]:
    names, survivor = ", ".join(window.members), choice.survivor
    lines = [_duration(window, names, survivor), f"Any writes committed without {survivor} are lost."]
    if window.failed_elections:
        elections = counted(window.failed_elections, "failed election")
        lines.append(f"{survivor} logged {elections} after its last write, so the window may be longer.")
    return [*lines, "If a missing disk still exists, reattach it before you recover."]


def _duration(window: LossWindow, names: str, survivor: str) -> str:
    if window.last_write is None:
        return f"It is not known how long {names} ran without {survivor}."
    time = datetime.fromtimestamp(window.last_write, UTC).strftime("%Y-%m-%d %H:%M:%S UTC")
    if window.seconds is None:
        return f"It is not known how long {names} ran after the last write of {survivor} ({time})."
    if window.seconds <= 0:
        return f"{names} stopped no later than the last write of {survivor} ({time})."
    return f"{names} ran for up to {max(1, round(window.seconds)):,} s after the last write of {survivor} ({time})."


def after_recovery(choice: Choice | None) -> Sequence[str]:
    """Return the reminder for the end of a recovery that may have lost writes."""
    if choice is None or (choice.proof is ProofKind.COMPLETE and not choice.loses):
        return ()
    return (
        *_damage(choice),
        f"Writes that never reached {choice.survivor} are missing, if there were any.",
    )
