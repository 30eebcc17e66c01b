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

from fleetrecover.language import Translated, format_text, join_text, translate
from fleetrecover.language.layout import has_wide_chars, translate_table, wrap_wide_text
from fleetrecover.language.message import expand_line_breaks
from fleetrecover.report.advice import add_inventory_option
from fleetrecover.report.terminal import SafeConsole
from fleetrecover.util.text import escape_control_chars

GAP = "  "
INDENT = "    "
HELD = "\x00"
"""A placeholder for a non-breaking space. Displayed text never contains this character."""

_LIST_MARKER = re.compile(r"- |\d+\. ")
_TO_PASTE = re.compile(r"`([a-z][^` ]*(?: [^` ]+){3,})`[.,;。，；]? *")
"""Matches a command of four words or more, and the punctuation after it. A shorter one is typed from memory."""
_WORD = re.compile(r"""(?:'[^']*'|"[^"]*"|[^ ])+""")
"""Matches a shell word. A quoted string is one word."""
_FOR_A_HOST = re.compile(r"(?:'[^']*'|[^ ])+")
"""Matches a word of an `ssh` command line, whose double-quoted remote command may also be continued with a backslash."""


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
    columns, rows = translate_table(columns, rows)
    shown = [
        Row(tuple(escape_control_chars(cell) for cell in row.cells), row.style, escape_control_chars(row.note))
        for row in rows
    ]
    first, below = choose_columns_to_fit(columns, shown, out.width)
    widths = {at: _measure_column_width(columns, shown, at) for at in first}
    if shown:
        title = escape(_format_padded_cells([columns[at].title for at in first], widths, first))
        out.print(Translated(format_text("[bold]{}[/]", title)), soft_wrap=True)
    for row in shown:
        out.print(Translated(_format_styled_row(row, widths, first)), soft_wrap=True)
        more = join_text(
            "; ", (format_text("{} {}", columns[at].title, row.cells[at]) for at in below if row.cells[at])
        )
        for text in (more, row.note):
            if text:
                print_wrapped(out, text, first=INDENT, then=INDENT)


def choose_columns_to_fit(columns: Sequence[Column], rows: Sequence[Row], width: int) -> tuple[list[int], list[int]]:
    """Return the indexes of the columns in the row, and of those below it. The first column always stays in the row.

    A column that is empty in every row is omitted.
    """
    first = [at for at in range(len(columns)) if at == 0 or any(row.cells[at] for row in rows)]
    below: list[int] = []
    while len(first) > 1 and _sum_column_widths([_measure_column_width(columns, rows, at) for at in first]) > width:
        gone = max(first[1:], key=lambda at: (columns[at].rank, at))
        first.remove(gone)
        if not columns[gone].droppable:
            below.append(gone)
    return first, sorted(below)


def _measure_column_width(columns: Sequence[Column], rows: Sequence[Row], at: int) -> int:
    return max([cell_len(columns[at].title), *(cell_len(row.cells[at]) for row in rows)])


def _sum_column_widths(widths: Sequence[int]) -> int:
    return sum(widths) + len(GAP) * (len(widths) - 1)


def _format_padded_cells(cells: Sequence[str], widths: dict[int, int], first: Sequence[int]) -> str:
    padded = [cell + " " * (widths[at] - cell_len(cell)) for at, cell in zip(first, cells, strict=True)]
    return GAP.join(padded).rstrip()


def _format_styled_row(row: Row, widths: dict[int, int], first: Sequence[int]) -> str:
    parts = []
    for at in first:
        cell = row.cells[at]
        space = " " * (widths[at] - cell_len(cell)) if at != first[-1] else ""
        style = row.style.get(at)
        parts.append((f"[{style}]{escape(cell)}[/]" if style else escape(cell)) + space)
    return GAP.join(parts).rstrip()


def print_wrapped(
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
    first = translate(first)
    text = translate(expand_line_breaks(text) if out.is_terminal else text)
    if isinstance(out, SafeConsole):
        text = add_inventory_option(text, out.inventory)
    lines = (
        wrap_for_terminal(Translated(text), out.width, first, then)
        if out.is_terminal
        else [escape_control_chars(first + text)]
    )
    for at, line in enumerate(lines):
        # Rich's escape doubles a trailing backslash in case a tag follows, which would change a continued command.
        shown = f"[{style}]{escape(line)}[/]" if style else escape(f"{line} ")[:-1]
        if sign is not None and not at:
            shown = shown.replace(translate(sign[0]), f"[{sign[1]}]{translate(sign[0])}[/]", 1)
        out.print(Translated(shown), soft_wrap=True)


def wrap_for_terminal(text: str, width: int, first: str, then: str) -> list[str]:
    """Return the lines of a message on a terminal. Each item of a list, and each command to paste, begins a line.

    Such a command loses its backquotes, which a shell would take for a command substitution.
    """
    lines: list[str] = []
    for paragraph in escape_control_chars(translate(expand_line_breaks(text))).split("\n"):
        marker = _LIST_MARKER.match(paragraph)
        hanging = then + " " * marker.end() if marker else then
        for at, piece in enumerate(_TO_PASTE.split(paragraph)):
            if at % 2:
                lines += _wrap_command(piece, width, hanging + GAP if lines else first, hanging + GAP)
            elif piece or not paragraph:
                indent = hanging if at else then
                lines += wrap_words(piece.rstrip(), width, indent if lines else first, hanging)
    return lines


def _wrap_command(command: str, width: int, first: str, then: str) -> list[str]:
    opening, *rest = (
        _break_with_backslashes(command, max(width, 20) - max(cell_len(first), len(then)))
        .replace(HELD, " ")
        .split("\n")
    )
    return [first + opening, *(then + line for line in rest)]


def wrap_words(text: str, width: int, first: str, then: str) -> list[str]:
    """Wrap text between words to at most `width` columns. A longer word gets a line of its own.

    Text in backquotes is meant to be pasted, so it stays on one line if it fits and otherwise continues with
    backslashes.
    """
    if has_wide_chars(text):
        return wrap_wide_text(text, max(width, 20), first, then)
    room = max(width, 20) - len(then)
    held = re.sub(r"`[^`]*`", lambda found: _break_with_backslashes(found[0], room), text)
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


def _break_with_backslashes(command: str, room: int) -> str:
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
