"""Tables and line breaks for a script whose characters are two columns wide and whose words have no spaces."""

import re
from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from rich.cells import cell_len

from fleetrecover.language import current_translator, translate

NAMES = frozenset({"NODE", "node", "host", "name", "run", "cluster", "snapshot", "file"})
"""The titles of the columns that hold names, which are never translated."""

CLOSING = "，。；：）、！？”』」》…"
"""Characters that must not start a line."""
OPENING = "（“『「《"
"""Characters that must not end a line."""
IN_BACKQUOTES = r"""(?<![A-Za-z0-9_-])`(?:(?<=[ =<"])'[^'\n]*'|"'"|[^`])++`(?![A-Za-z0-9])"""
"""Code in a message. A backquote inside a shell's single quotes, or in the middle of a name, is the user's own text."""
PIECE = re.compile(rf"[{OPENING}]*(?:{IN_BACKQUOTES}|[^\s\u2e80-\u9fff\uff00-\uffef“”…]+|[^\s])[{CLOSING}]*")
"""A unit that is not broken: a command, a Latin word or one character, with its punctuation."""


def translate_table(columns: Sequence[Any], rows: Sequence[Any]) -> tuple[Sequence[Any], Sequence[Any]]:
    """Translate a table's columns and cells. Their types are in report/tables.py, which this layer cannot import."""
    if current_translator() is None:
        return columns, rows
    named = {at for at, column in enumerate(columns) if column.title in NAMES}
    translated = [
        replace(row, cells=tuple(cell if at in named else translate(cell) for at, cell in enumerate(row.cells)))
        for row in rows
    ]
    return [replace(column, title=translate(column.title)) for column in columns], translated


def has_wide_chars(text: str) -> bool:
    """Return whether a text has double-width characters."""
    return not text.isascii() and re.search(r"[\u2e80-\u9fff\uff00-\uffef]", text) is not None


def wrap_wide_text(text: str, width: int, first_indent: str, next_indent: str) -> list[str]:
    """Wrap a text between characters into lines of at most `width` columns. A command is never broken."""
    lines: list[str] = []
    line, begun = first_indent, False
    end = 0
    for found in PIECE.finditer(text):
        between = text[end : found.start()]
        end = found.end()
        if begun and cell_len(line + between + found[0]) > width:
            lines.append(line.rstrip())
            line, between = next_indent, ""
        line += between + found[0]
        begun = True
    return [*lines, line.rstrip() if begun else line]
