"""Take the commands out of a paragraph, so that each follows a whole clause and has a line of its own.

This works on translated text, so the patterns know the punctuation and the conjunctions of both languages.
"""

import re
from collections.abc import Callable, Iterator
from typing import NamedTuple

from fleetrecover.language import _, translate
from fleetrecover.language.layout import IN_BACKQUOTES, has_wide_chars

_LONG = re.compile(r"[a-z][^ ]*(?: [^ ]+){3,}")
_SHORT = re.compile(r"(?:fleetrecover|fab|rke|kubectl) .+|(?:ssh|systemctl) \S+ .+")
_NEEDS_AN_ARGUMENT = re.compile(
    r"fleetrecover (?:snapshot restore|undo|clean|inspect|run-config|plan -o)(?: --inventory .*)?"
)
_END_OF_CLAUSE = re.compile(
    r"[;.](?: |$)|,? (?=(?:and|or|then) $)|, (?=(?:and|or|then) )|, ?$"  # the next command may follow at the end
    r"|[；。]|，(?=然后|再|或|并|$)|(?=[和或、] ?$)|$"
)
_GAP = " ,;.，；。、"


class Fragment(NamedTuple):
    """Prose that may be wrapped, or a command that must not be."""

    text: str
    is_command: bool = False


def is_long_command(text: str) -> bool:
    """Return whether a text in backquotes is a command to paste. A shorter one is typed from memory."""
    return _LONG.fullmatch(text) is not None and _NEEDS_AN_ARGUMENT.fullmatch(text) is None


def is_whole_command(text: str) -> bool:
    """Return whether a text in backquotes can be typed as it stands, and is not only the name of a command or a setting."""
    return is_long_command(text) or (_SHORT.fullmatch(text) is not None and _NEEDS_AN_ARGUMENT.fullmatch(text) is None)


def split_off_commands(paragraph: str, is_command: Callable[[str], bool]) -> Iterator[Fragment]:
    """Yield the clauses of a paragraph, each followed by its command. "This command" stands for one inside its clause.

    >>> for fragment in split_off_commands("`fab fence` stops etcd; then run `fab reset`.", is_whole_command):
    ...     print(fragment.text)
    this command stops etcd:
    fab fence
    then run:
    fab reset
    """
    commands = [found for found in re.finditer(IN_BACKQUOTES, paragraph) if is_command(found[0][1:-1])]
    starts = [*(found.start() for found in commands), len(paragraph)]
    before = paragraph[: starts[0]]
    for found, end in zip(commands, starts[1:], strict=True):
        tail, rest = _END_OF_CLAUSE.split(paragraph[found.end() : end], maxsplit=1)
        if clause := _build_clause(before, tail):
            yield Fragment(clause)
        yield Fragment(found[0][1:-1], is_command=True)
        before = rest.lstrip(_GAP)
    if before or not commands:
        yield Fragment(before)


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
