"""Tables and line breaks for a script whose characters are two columns wide and whose words have no spaces."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from rich.cells import cell_len

from fleetrecover.language import spoken, told

NAMES = frozenset({"NODE", "node", "host", "name", "run", "cluster", "snapshot", "file"})
"""The titles of the columns that hold names, which are never translated."""

CLOSING = "，。；：）、！？”』」》…"
"""Characters that must not start a line."""
OPENING = "（“『「《"
"""Characters that must not end a line."""
PIECE = re.compile(rf"[{OPENING}]*(?:`[^`]*`|[^\s\u2e80-\u9fff\uff00-\uffef“”…]+|[^\s])[{CLOSING}]*")
"""A unit that is not broken: a command, a Latin word or one character, with its punctuation."""


def tabled(columns: Sequence[Any], rows: Sequence[Any]) -> tuple[Sequence[Any], Sequence[Any]]:
    """Translate a table's columns and rows. Their types are in report/tables.py, which this layer cannot import."""
    if spoken() is None:
        return columns, rows
    named = {at for at, column in enumerate(columns) if column.title in NAMES}
    translated = [
        replace(
            row,
            cells=tuple(cell if at in named else told(cell) for at, cell in enumerate(row.cells)),
            note=told(row.note),
        )
        for row in rows
    ]
    return [replace(column, title=told(column.title)) for column in columns], translated


def wide(text: str) -> bool:
    """Return whether a text has double-width characters."""
    return not text.isascii() and re.search(r"[\u2e80-\u9fff\uff00-\uffef]", text) is not None


def wide_lines(text: str, width: int, first: str, then: str) -> list[str]:
    """Wrap a text between characters into lines of at most `width` columns. A command is not broken if it fits on a line."""
    lines: list[str] = []
    line, begun = first, False
    end = 0
    for found in PIECE.finditer(text):
        between = text[end : found.start()]
        end = found.end()
        pieces = [found[0]]
        if cell_len(found[0]) > width - cell_len(then):
            # A command that is too long for any line continues after a backslash, so that it can still be pasted.
            pieces = re.findall(r"\S+\s*", found[0])
        for at, piece in enumerate(pieces):
            gap = between if not at else ""
            more = 2 if at < len(pieces) - 1 else 0
            if begun and cell_len(line + gap + piece.rstrip()) + more > width:
                lines.append(line.rstrip() + (" \\" if at else ""))
                line, gap = then, ""
            line += gap + piece
            begun = True
    return [*lines, line.rstrip() if begun else line]
