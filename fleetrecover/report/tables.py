"""Tables and prose that fit the terminal without splitting a word. A column that does not fit is dropped or moved
below.

On a terminal, prose is wrapped between words with a hanging indent. In a file or pipe, lines are not wrapped.
"""

from __future__ import annotations

import re
import textwrap
from collections.abc import Sequence
from dataclasses import dataclass, field

from rich.cells import cell_len
from rich.console import Console
from rich.markup import escape

from fleetrecover.language import Translated, formatted, joined, told
from fleetrecover.language.layout import tabled, wide, wide_lines
from fleetrecover.language.message import with_line_breaks
from fleetrecover.report._advice import with_inventory
from fleetrecover.report.terminal import SafeConsole
from fleetrecover.util.text import visible

GAP = "  "
INDENT = "    "
HELD = "\x00"
"""A placeholder for a non-breaking space. Displayed text never contains this character."""


@dataclass(frozen=True)
class Column:
    """A table column. If space is short, the highest `rank` moves below the row first, or is omitted if `droppable`."""

    title: str
    rank: int = 0
    droppable: bool = False


@dataclass(frozen=True)
class Row:
    """A table row. `style` maps a cell's index to a Rich style, and `note` is printed below the row."""

    cells: tuple[str, ...]
    style: dict[int, str] = field(default_factory=dict)
    note: str = ""


def print_table(out: Console, columns: Sequence[Column], rows: Sequence[Row]) -> None:
    """Print the table within the console's width."""
    columns, rows = tabled(columns, rows)
    shown = [Row(tuple(visible(cell) for cell in row.cells), row.style, visible(row.note)) for row in rows]
    first, below = arrange(columns, shown, out.width)
    widths = {at: _width(columns, shown, at) for at in first}
    if shown:
        title = escape(_line([columns[at].title for at in first], widths, first))
        out.print(Translated(formatted("[bold]{}[/]", title)), soft_wrap=True)
    for row in shown:
        out.print(Translated(_marked(row, widths, first)), soft_wrap=True)
        more = joined("; ", (formatted("{} {}", columns[at].title, row.cells[at]) for at in below if row.cells[at]))
        for text in (more, row.note):
            if text:
                prose(out, text, first=INDENT, then=INDENT)


def arrange(columns: Sequence[Column], rows: Sequence[Row], width: int) -> tuple[list[int], list[int]]:
    """Return the indexes of the columns in the row, and of those below it. The first column always stays in the row.

    A column that is empty in every row is omitted.
    """
    first = [at for at in range(len(columns)) if at == 0 or any(row.cells[at] for row in rows)]
    below: list[int] = []
    while len(first) > 1 and _total([_width(columns, rows, at) for at in first]) > width:
        gone = max(first[1:], key=lambda at: (columns[at].rank, at))
        first.remove(gone)
        if not columns[gone].droppable:
            below.append(gone)
    return first, sorted(below)


def _width(columns: Sequence[Column], rows: Sequence[Row], at: int) -> int:
    return max([cell_len(columns[at].title), *(cell_len(row.cells[at]) for row in rows)])


def _total(widths: Sequence[int]) -> int:
    return sum(widths) + len(GAP) * (len(widths) - 1)


def _line(cells: Sequence[str], widths: dict[int, int], first: Sequence[int]) -> str:
    padded = [cell + " " * (widths[at] - cell_len(cell)) for at, cell in zip(first, cells, strict=True)]
    return GAP.join(padded).rstrip()


def _marked(row: Row, widths: dict[int, int], first: Sequence[int]) -> str:
    parts = []
    for at in first:
        cell = row.cells[at]
        space = " " * (widths[at] - cell_len(cell)) if at != first[-1] else ""
        style = row.style.get(at)
        parts.append((f"[{style}]{escape(cell)}[/]" if style else escape(cell)) + space)
    return GAP.join(parts).rstrip()


def prose(
    out: Console,
    text: str,
    *,
    first: str = "",
    then: str = INDENT,
    style: str = "",
    sign: tuple[str, str] | None = None,
) -> None:
    """Print wrapped text. `first` prefixes its first line, and `then` each continuation line.

    `sign` is a substring of `first` and the style for that substring alone.
    """
    first = told(first)
    text = told(with_line_breaks(text) if out.is_terminal else text)
    if isinstance(out, SafeConsole):
        text = with_inventory(text, out.inventory)
    lines = terminal_lines(Translated(text), out.width, first, then) if out.is_terminal else [visible(first + text)]
    for at, line in enumerate(lines):
        # Rich's escape doubles a trailing backslash in case a tag follows, which would change a continued command.
        shown = f"[{style}]{escape(line)}[/]" if style else escape(f"{line} ")[:-1]
        if sign is not None and not at:
            shown = shown.replace(told(sign[0]), f"[{sign[1]}]{told(sign[0])}[/]", 1)
        out.print(Translated(shown), soft_wrap=True)


_LIST_MARKER = re.compile(r"- |\d+\. ")
_TO_PASTE = re.compile(r"`([a-z][^` ]*(?: [^` ]+){3,})`[.,;。，；]? *")
"""Matches a command of four words or more, and the punctuation after it. A shorter one is typed from memory."""


def terminal_lines(text: str, width: int, first: str, then: str) -> list[str]:
    """Return the lines of a message on a terminal. Each item of a list, and each command to paste, begins a line.

    Such a command loses its backquotes, which a shell would take for a command substitution.
    """
    lines: list[str] = []
    for paragraph in visible(told(with_line_breaks(text))).split("\n"):
        marker = _LIST_MARKER.match(paragraph)
        hanging = then + " " * marker.end() if marker else then
        for at, piece in enumerate(_TO_PASTE.split(paragraph)):
            if at % 2:
                lines += _command_lines(piece, width, hanging + GAP if lines else first, hanging + GAP)
            elif piece or not paragraph:
                indent = hanging if at else then
                lines += wrapped(piece.rstrip(), width, indent if lines else first, hanging)
    return lines


def _command_lines(command: str, width: int, first: str, then: str) -> list[str]:
    opening, *rest = _held(command, max(width, 20) - max(cell_len(first), len(then))).replace(HELD, " ").split("\n")
    return [first + opening, *(then + line for line in rest)]


def wrapped(text: str, width: int, first: str, then: str) -> list[str]:
    """Wrap text between words to at most `width` columns. A longer word gets a line of its own.

    Text in backquotes is meant to be pasted, so it stays on one line if it fits and otherwise continues with
    backslashes.
    """
    if wide(text):
        return wide_lines(text, max(width, 20), first, then)
    room = max(width, 20) - len(then)
    held = re.sub(r"`[^`]*`", lambda found: _held(found[0], room), text)
    lines: list[str] = []
    for part in held.split("\n"):
        lines += textwrap.wrap(
            part,
            max(width, 20),
            initial_indent=then if lines else first,
            subsequent_indent=then,
            break_long_words=False,
            break_on_hyphens=False,
        )
    return [line.replace(HELD, " ") for line in lines] or [first]


_WORD = re.compile(r"""(?:'[^']*'|"[^"]*"|[^ ])+""")
"""Matches a shell word. A quoted string is one word."""
_FOR_A_HOST = re.compile(r"(?:'[^']*'|[^ ])+")
"""Matches a word of an `ssh` command line, whose double-quoted remote command may also be continued with a backslash."""


def _held(command: str, room: int) -> str:
    r"""Keep a command on one line, or continue it with shell backslashes if it does not fit."""
    lines, line = [], ""
    words = _FOR_A_HOST if command.lstrip("`").startswith("ssh ") else _WORD
    for word in (found.replace(" ", HELD) for found in words.findall(command)):
        if line and len(line) + len(word) + 3 > room and len(command) >= room:
            lines.append(line + HELD + "\\")
            line = word
        else:
            line = f"{line}{HELD}{word}" if line else word
    return "\n".join([*lines, line])
