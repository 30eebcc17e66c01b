"""Take the commands out of a paragraph, so that each follows a whole clause and has a line of its own.

The commands are fields of the message. Only the end of a clause is found by the punctuation of both languages.
"""

import os
import re
from collections.abc import Iterator, Sequence
from itertools import batched
from pathlib import Path

from fleetrecover.language import Suggestion, _, translate
from fleetrecover.language.layout import has_wide_chars
from fleetrecover.language.message import expand_line_breaks, map_fields

_HELD = os.urandom(8).hex()
"""Surrounds the number that holds a command's place during the translation. No text from a node can imitate it."""
_PLACE = re.compile(f"`?{_HELD}([0-9]+){_HELD}`?")
_END_OF_CLAUSE = re.compile(
    r"[;.](?: |$)|,? (?=(?:and|or|then) $)|, (?=(?:and|or|then) )|, ?$"  # the next command may follow at the end
    r"|[；。]|，(?=然后|再|或|并|$)|(?=[和或、] ?$)|$"
)
_GAP = " ,;.，；。、"


def hold_commands(text: str, inventory: Path | None, *, only_long: bool = False) -> tuple[str, list[Suggestion]]:
    """Return a message with a place in it for each command that gets a line of its own, and those commands."""
    commands: list[Suggestion] = []

    def hold(value: object) -> object:
        if not isinstance(value, Suggestion):
            return value
        command = value.with_inventory(inventory)
        if not (command.is_long if only_long else command.is_whole):
            return command
        commands.append(command)
        return f"{_HELD}{len(commands) - 1}{_HELD}"

    return map_fields(expand_line_breaks(text), hold), commands


def split_off_commands(paragraph: str, commands: Sequence[Suggestion]) -> Iterator[tuple[str, Suggestion | None]]:
    """Yield the clauses of a held paragraph, each with its command. "This command" stands for one inside its clause.

    >>> text, commands = hold_commands(_("`{verify}` checks it; then run `{runs}`."), None)
    >>> [(clause, str(command)) for clause, command in split_off_commands(text, commands)]
    [('this command checks it:', 'fleetrecover verify'), ('then run:', 'fleetrecover runs')]
    """
    before, *pieces = _PLACE.split(paragraph)
    for number, after in batched(pieces, 2, strict=True):
        tail, rest = _END_OF_CLAUSE.split(after, maxsplit=1)
        yield _build_clause(before, tail), commands[int(number)]
        before = rest.lstrip(_GAP)
    if before or not pieces:
        yield before, None


def _build_clause(before: str, tail: str) -> str:
    """Return the words around a command, ending with a colon; empty if there are none."""
    if tail.strip().startswith(("(", "（", ")", "）")) and before:  # a remark in brackets needs no subject
        clause = before.rstrip(" :：") + tail
    elif tail.strip():
        this = translate(_("this command"))
        if has_wide_chars(this):
            clause = before.rstrip() + this + tail.lstrip()
        else:
            clause = before + (this.capitalize() if before.endswith(". ") else this) + tail
    else:
        clause = before
    clause = clause.rstrip(" :：,，")
    return clause and clause + ("：" if has_wide_chars(clause) else ":")
