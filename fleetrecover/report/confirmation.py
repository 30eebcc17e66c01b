"""The summary just above the confirmation prompt, one line each: verdict, survivor, data loss and downtime."""

from __future__ import annotations

from collections.abc import Sequence

from fleetrecover.cluster.options import Remedy
from fleetrecover.diagnosis.result import Diagnosis
from fleetrecover.facts import Survey
from fleetrecover.planning.plan import Plan
from fleetrecover.planning.restore_inputs import RestorePlan
from fleetrecover.steps import Fence, StopNeighbours, StopUnit
from fleetrecover.survivor.choice import Choice, ProofKind
from fleetrecover.util.text import counted

NAMED = 3
"""The maximum number of names listed. For more, only the count is shown."""


def last_word(survey: Survey, diagnosis: Diagnosis, plan: Plan) -> tuple[tuple[str, str], ...]:
    """Return a recovery's summary as (title, text) pairs. With short names, each fits in 80 columns."""
    resets = diagnosis.remedy is Remedy.RESET and diagnosis.choice is not None
    return (
        ("Verdict", _verdict(survey, diagnosis)),
        (
            "Survivor",
            _survivor(diagnosis.choice) if resets and diagnosis.choice else "none is needed: nothing is reset",
        ),
        ("May be lost", _lost(diagnosis.choice) if resets and diagnosis.choice else "nothing"),
        ("Stops serving", _stops(survey, plan)),
    )


def restore_word(survey: Survey, plan: RestorePlan) -> tuple[tuple[str, str], ...]:
    """Return a restore's summary: what is restored, the data loss and the downtime."""
    chosen = plan.chosen
    known = [node.status.revision for node in survey.nodes if node.status is not None]
    known += [node.db.revision for node in survey.nodes if node.db is not None]
    # In a resumed restore, some nodes may already have the restored data, so their revisions prove nothing.
    behind = 0 if plan.resumed else max(known, default=0) - chosen.revision
    lost = f"what was written after revision {chosen.revision}"
    return (
        (
            "Restored",
            f"{chosen.name} from {chosen.source}, revision {chosen.revision}, on {_names(plan.targets, 'host')}",
        ),
        ("May be lost", lost + (f": {counted(behind, 'revision')} at least" if behind > 0 else "")),
        ("Stops serving", _stops(survey, plan)),
    )


def _verdict(survey: Survey, diagnosis: Diagnosis) -> str:
    serving = sum(node.healthy for node in survey.nodes)
    one = 1 in (serving, len(survey.nodes))
    return (
        f"{diagnosis.verdict.value}: {serving} of {counted(len(survey.nodes), 'host')} {'serves' if one else 'serve'}"
    )


def _survivor(choice: Choice) -> str:
    how = "provably complete" if choice.proof is ProofKind.COMPLETE else "best available, not proven complete"
    return f"{choice.survivor}, {'your own choice' if choice.overridden else how}"


def _lost(choice: Choice) -> str:
    if choice.loses:
        return f"by your own choice: {choice.loses}"
    if choice.proof is ProofKind.COMPLETE:
        return "nothing that was acknowledged"
    if choice.missing:
        return f"what only {_names(choice.missing, 'member')} held, if anything"
    return "what no log that was read tells of"


def _stops(survey: Survey, plan: Plan | RestorePlan) -> str:
    steps = [step for part in plan.stages for step in part.steps]
    fenced = {step.node for step in steps if isinstance(step, Fence | StopUnit)}
    serving = [node.name for node in survey.healthy if node.name in fenced]
    besides = sorted({name for step in steps if isinstance(step, StopNeighbours) for name in step.names})
    told = [f"etcd on {_names(serving, 'host')}, for a while"] if serving else []
    told += [f"{_names(besides, 'container')} beside etcd, for a while"] if besides else []
    if told:
        return "; ".join(told)
    return "nothing that serves now" if survey.healthy else "nothing: nothing serves now"


def _names(names: Sequence[str], noun: str) -> str:
    return ", ".join(names) if len(names) <= NAMED else counted(len(names), noun)
