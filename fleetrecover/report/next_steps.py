"""`Next` for a script: the key `next_steps` of the JSON document that ends a command. It has the commands of the screen."""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

from fleetrecover.language import Suggestion
from fleetrecover.next_steps import Advice, NextStep
from fleetrecover.report.commands import hold_commands, split_off_commands


def next_steps_document(advice: Advice, inventory: Path | None = None) -> list[dict[str, Any]]:
    """Return one entry for each command of the advice, and one for each step that has none."""
    entries: list[dict[str, Any]] = []
    for step in (*map(NextStep, advice.warnings), *advice.steps, *advice.later):
        entries += _build_entries(step, inventory)
        if step.then:
            entries += _build_entries(NextStep("then run " + step.then), inventory)
    return entries


def _build_entries(step: NextStep, inventory: Path | None) -> Iterator[dict[str, Any]]:
    has_named_side = False
    for at, (text, printed) in enumerate(_list_commands_with_words(step.sentence, inventory)):
        command = printed or step.unprinted
        argv = command.argv if command is not None else None
        names_side = argv is not None and "--survivor" in argv
        is_alternative = (step.is_alternative and at == 0) or (has_named_side and names_side)
        has_named_side |= names_side
        # The words of a sentence say when its later commands are right.
        is_conditional = at > 0 or is_alternative
        needs_decision = command is not None and (is_conditional or (command.needs_decision and not step.is_routine))
        yield {
            "text": text,
            "argv": argv,
            "hosts": list(step.hosts),
            "alternative": is_alternative,
            "needs_decision": needs_decision,
        }


def _list_commands_with_words(sentence: str, inventory: Path | None) -> Iterator[tuple[str, Suggestion | None]]:
    """Yield each command that a screen gives a line of its own, with the words before it, and then the remaining words."""
    text, commands = hold_commands(sentence, inventory)
    words: list[str] = []
    for paragraph in filter(None, text.split("\n")):
        for clause, command in split_off_commands(paragraph, commands):
            words += [clause.strip()] if clause else []
            if command is not None:
                yield " ".join([*words, f"`{command}`"]), command
                words = []
    if words:
        yield " ".join(words), None
