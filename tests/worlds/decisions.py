"""Summarise the decisions in generated scenarios: the findings, the survivor, the steps and the outcome.

The summaries are stored in `decided.txt`, which `python -m tests.golden --write` regenerates. Its diff shows the effect of
a change to the rules. The wording of messages does not affect it.
"""

import hashlib
import json
import re
from collections.abc import Iterator, Sequence
from itertools import groupby
from pathlib import Path
from typing import Any

from fleetrecover import __version__
from fleetrecover.diagnosis.result import Diagnosis
from fleetrecover.diagnosis.verification import Verification
from fleetrecover.planning.plan import Plan
from fleetrecover.steps import Stage
from tests.worlds.harness import Answer, Clock, Command, exchanged, type_in
from tests.worlds.operator import night_of
from tests.worlds.outages import draw

KEPT = Path(__file__).with_name("decided.txt")
WORLDS = 100
HEAD = "== "


def kept() -> dict[str, str]:
    """What is kept, by world."""
    _, *worlds = KEPT.read_text().split(f"\n{HEAD}")
    return {text.partition("\n")[0]: f"{HEAD}{text}" for text in worlds}


def decided(seed: str) -> str:
    """A whole night in that world; of each recovery whether it could be taken back then; and the end looked at and cleared."""
    Clock.count = 0
    lines = [f"{HEAD}{seed}"]
    with exchanged():
        night = night_of(draw(f"decided {seed}"), lambda *_: None)
        lines += night.drawn.story
        for step, after in zip(night.steps, [*(each.before for each in night.steps[1:]), night.world], strict=True):
            lines += _answer(step.answer) if step.answer is not None else [f"# {step.move.name[:90]}"]
            if step.answer is not None and step.answer.command.verb == "recover" and not step.answer.diagnoses:
                refused = type_in(step.before.copy(), Command("diagnose", step.answer.command.dead))
                lines += [line for each in refused.diagnoses for line in _diagnosis(each)]
            run = next((plan.run for plan in reversed(step.answer.plans) if plan), None) if step.answer else None
            if run is not None:
                lines += _answer(type_in(after.copy(), Command("undo", run=run)))
        lines.append(f"end: {night.end}")
        lines += _answer(type_in(night.world.copy(), Command("verify")))
        for run in sorted({run for host in night.world.hosts for run in host.kept}):
            lines += _answer(type_in(night.world, Command("clean", run=run)))
    return "\n".join(lines) + "\n"


def all_of_them() -> str:
    """The text of the file."""
    return f"What `tests/worlds/decisions.py` tells of {WORLDS} worlds.\n\n" + "\n".join(
        map(decided, map(str, range(WORLDS)))
    )


def _answer(answer: Answer) -> Iterator[str]:
    yield f"$ {answer.command} → {answer.code}"
    for number, diagnosis in enumerate(answer.diagnoses):
        yield from _diagnosis(diagnosis)
        plan = answer.plans[number] if number < len(answer.plans) else None
        if plan is not None:
            yield from _plan(plan)
    if answer.verification is not None:
        yield _format_verification(answer.verification)
    if answer.command.verb in ("undo", "clean"):
        yield f"  {re.sub(r'[^ ]*r2[0-9]{7}T[^ ]*', 'RUN', answer.message)[:160]}"


def _diagnosis(found: Diagnosis) -> Iterator[str]:
    yield f"  {found.verdict.value}, {found.remedy.value}"
    choice = found.choice
    if choice is not None:
        numbers = f"{choice.logs_read} of {choice.logs_needed} logs, {choice.voters} voters"
        above = f"{choice.uncertain} uncertain, {choice.unacknowledged} not acknowledged"
        more = {
            "missing": choice.missing,
            "ranked": choice.ranking,
            "beyond": choice.beyond,
            "aside": [each.host for each in choice.aside],
            "doubts": [str(len(choice.doubts))] if choice.doubts else (),
        }
        told = "".join(f"; {name} {' '.join(map(str, some))}" for name, some in more.items() if some)
        yield f"  {choice.survivor}, {choice.proof.value}: {numbers}, {above}{told}"
    said = sorted({f"{finding.code}{f'@{finding.node}' if finding.node else ''}" for finding in found.findings})
    if said:
        yield f"  {' '.join(said)}"


def _plan(plan: Plan) -> Iterator[str]:
    for stage in (*plan.stages, *([plan.closing] if plan.closing else [])):
        of = [(step.code, step.node) for step in stage.steps]
        steps = [f"{name} {' '.join(node for _, node in some)}" for name, some in groupby(of, key=lambda each: each[0])]
        yield f"  {stage.name}: {', '.join(steps)}"
    if plan.left_out:
        yield f"  left out: {' '.join(sorted(plan.left_out))}"
    yield f"  values: {values(plan.stages)}"


def values(stages: Sequence[Stage]) -> str:
    """Hash the steps' arguments (names, URLs, policies, definitions), without fleetrecover's version."""
    text = json.dumps(stages, sort_keys=True, default=_plain).replace(f"fleetrecover {__version__}", "fleetrecover")
    return hashlib.sha256(text.encode()).hexdigest()[:8]


def _plain(value: Any) -> Any:
    """What JSON knows, of a value that it does not know."""
    if isinstance(value, bytes):
        return value.hex()
    return sorted(value) if isinstance(value, frozenset) else vars(value)


def _format_verification(judged: Verification) -> str:
    bad = [check.name for check in judged.checks if not check.ok]
    return f"  revision {judged.revision}; {'not ok: ' + ', '.join(bad) if bad else 'all ok'}"
