"""`Next` for a script: the key `next_steps` of the JSON document that ends a command. It has the commands of the screen."""

import re
import shlex
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

from fleetrecover.language.message import expand_line_breaks
from fleetrecover.next_steps import Advice, NextStep
from fleetrecover.report.advice import add_inventory_option, quote_bare_commands
from fleetrecover.report.commands import is_whole_command, split_off_commands

_READ_ONLY = frozenset({"check", "diagnose", "history", "hosts", "plan", "report", "runs", "survey", "verify"})
_READ_ONLY_OF_SNAPSHOTS = frozenset({"list", "status"})
_VOUCHING = frozenset({"--dead", "--survivor", "--accept-damage", "--keep-revision", "--patroni-primary", "--yes"})
"""The options with which the operator vouches for something that the program cannot see."""
_LITERAL = re.compile(r"""'[^']*'|"[^"$`\\]*\"""")
"""What a shell takes as it is."""


def next_steps_document(advice: Advice, inventory: Path | None = None) -> list[dict[str, Any]]:
    """Return one entry for each command of the advice, and one for each step that has none."""
    entries = []
    for step in (*map(NextStep, advice.warnings), *advice.steps, *advice.later):
        has_named_side = False
        for at, (text, argv) in enumerate(_split_by_commands(step.sentence, inventory)):
            names_side = argv is not None and "--survivor" in argv
            is_alternative = (step.is_alternative and at == 0) or (has_named_side and names_side)
            # The words of a sentence say when its later commands are right.
            is_open = argv is not None and (at > 0 or is_alternative or not (step.is_routine or _is_routine(argv)))
            entries.append(_build_entry(text, argv, step.hosts, is_alternative=is_alternative, needs_decision=is_open))
            has_named_side |= names_side
        if step.then:
            [(text, argv)] = _split_by_commands(f"then run {step.then}", inventory)
            entries.append(_build_entry(text, argv, (), needs_decision=argv is not None and not _is_routine(argv)))
    return entries


def _build_entry(
    text: str, argv: list[str] | None, hosts: Sequence[str], *, is_alternative: bool = False, needs_decision: bool
) -> dict[str, Any]:
    return {
        "text": text,
        "argv": argv,
        "hosts": list(hosts),
        "alternative": is_alternative,
        "needs_decision": needs_decision,
    }


def _split_by_commands(sentence: str, inventory: Path | None) -> Iterator[tuple[str, list[str] | None]]:
    """Yield each command that a screen gives a line of its own, with the words before it, and then the remaining words."""
    text = quote_bare_commands(add_inventory_option(expand_line_breaks(sentence), inventory))
    words: list[str] = []
    for paragraph in filter(None, text.split("\n")):
        for fragment in split_off_commands(paragraph, is_whole_command):
            if fragment.is_command:
                yield " ".join([*words, f"`{fragment.text}`"]), split_command(fragment.text)
                words = []
            else:
                words.append(fragment.text.strip())
    if words:
        yield " ".join(words), None


def split_command(line: str) -> list[str]:
    """Return a command line as arguments. One that needs a shell is given to `sh`.

    >>> split_command('ssh n1 "mv a b && ls"'), split_command("cat a | wc")
    (['ssh', 'n1', 'mv a b && ls'], ['sh', '-c', 'cat a | wc'])
    """
    needs_shell = set(_LITERAL.sub("", line)) & set("|&;<>()$*?~`'\"")
    return ["sh", "-c", line] if needs_shell else shlex.split(line)


def _is_routine(argv: Sequence[str]) -> bool:
    """Return whether a command of ours is right without any decision. `recover` still shows its plan, and asks."""
    program, command, word, *__ = [*argv, "", ""]
    is_known = command in (*_READ_ONLY, "recover") or (command == "snapshot" and word in _READ_ONLY_OF_SNAPSHOTS)
    return program == "fleetrecover" and is_known and _VOUCHING.isdisjoint(argv)
