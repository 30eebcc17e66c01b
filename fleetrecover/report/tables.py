"""Tables and prose that fit the terminal without splitting a word. A column that does not fit is dropped or moved
below.

On a terminal, prose is wrapped between words with a hanging indent. In a file or pipe, lines are not wrapped.
"""

import re
import sys
import textwrap
from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path

from rich.cells import cell_len
from rich.console import Console
from rich.markup import escape

from fleetrecover.language import Suggestion, Translated, format_text, join_text, pad_text, translate
from fleetrecover.language.layout import IN_BACKQUOTES, has_wide_chars, translate_table, wrap_wide_text
from fleetrecover.language.message import map_fields
from fleetrecover.report.commands import hold_commands, split_off_commands
from fleetrecover.report.terminal import SafeConsole
from fleetrecover.util.text import escape_control_chars

GAP = "  "
INDENT = "    "
HELD = "\x00"
"""A placeholder for a non-breaking space. Displayed text never contains this character."""

_COMMAND_LABEL = 17
_LIST_MARKER = re.compile(r"- |\d+\. | +")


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
    shown = [Row(tuple(escape_control_chars(cell) for cell in row.cells), row.style, row.note) for row in rows]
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
    if out.is_terminal:
        lines = wrap_for_terminal(text, out.width, first, then, _inventory_of(out))
    else:
        text = map_fields(
            text, lambda each: each.with_inventory(_inventory_of(out)) if isinstance(each, Suggestion) else each
        )
        lines = [escape_control_chars(first + translate(text))]
    _print_lines(out, lines, style, sign)


def print_instructions(out: Console, text: str, *, first: str, then: str) -> None:
    """Print advice with each command on a line of its own. A file or pipe gets the same lines, with the prose unwrapped."""
    held, commands = hold_commands(text, _inventory_of(out))
    # A list without a title begins with a line break of its own.
    translated = translate(held).replace("\n\n", "\n")
    width = out.width if out.is_terminal else sys.maxsize
    _print_lines(out, _lay_out(translated, commands, width, translate(first), then))


def print_labelled_command(out: Console, label: str, command: Suggestion) -> None:
    """Print a command beside its label, unwrapped."""
    line = translate(pad_text(label, _COMMAND_LABEL)) + str(command.with_inventory(_inventory_of(out)))
    _print_lines(out, [escape_control_chars(line)])


def _inventory_of(out: Console) -> Path | None:
    return out.inventory if isinstance(out, SafeConsole) else None


def _print_lines(out: Console, lines: Sequence[str], style: str = "", sign: tuple[str, str] | None = None) -> None:
    for at, line in enumerate(lines):
        # Rich's escape doubles a trailing backslash in case a tag follows, which would change a command.
        shown = f"[{style}]{escape(line)}[/]" if style else escape(f"{line} ")[:-1]
        if sign is not None and not at:
            shown = shown.replace(translate(sign[0]), f"[{sign[1]}]{translate(sign[0])}[/]", 1)
        out.print(Translated(shown), soft_wrap=True)


def wrap_for_terminal(text: str, width: int, first: str, then: str, inventory: Path | None = None) -> list[str]:
    """Return the lines of a message on a terminal. Each item of a list, and each command to paste, begins a line."""
    held, commands = hold_commands(text, inventory, only_long=True)
    return _lay_out(translate(held), commands, width, first, then)


def _lay_out(text: str, commands: Sequence[Suggestion], width: int, first: str, then: str) -> list[str]:
    """Return the lines of a text. A command is never wrapped, and loses its backquotes, which a shell would evaluate."""
    lines: list[str] = []
    for paragraph in escape_control_chars(text).split("\n"):
        marker = _LIST_MARKER.match(paragraph)
        hanging = then + " " * marker.end() if marker else then
        for at, (clause, command) in enumerate(split_off_commands(paragraph, commands)):
            if clause or command is None:
                indent = hanging if at else then
                lines += wrap_words(clause, width, indent if lines else first, hanging)
            if not lines and first.strip():
                lines.append(first.rstrip())
            if command is not None:
                lines.append(hanging + GAP + escape_control_chars(str(command)))
    return [line.rstrip() for line in lines]


def wrap_words(text: str, width: int, first: str, then: str) -> list[str]:
    """Wrap text between words to at most `width` columns. A longer word gets a line of its own, as does text in backquotes."""
    if has_wide_chars(text):
        return wrap_wide_text(text, max(width, 20), first, then)
    lines = textwrap.wrap(
        re.sub(IN_BACKQUOTES, lambda found: found[0].replace(" ", HELD), text),
        max(width, 20),
        initial_indent=first,
        subsequent_indent=then,
        break_long_words=False,
        break_on_hyphens=False,
    )
    return [line.replace(HELD, " ") for line in lines] or [first]
