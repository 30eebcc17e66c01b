"""Translate the help of commands, and wrap it correctly for wide characters."""

import re
from collections.abc import Sequence
from functools import cache
from typing import Any

import typer
from rich.cells import cell_len

from fleetrecover.language import N_, _, code_to_message, current_translator, format_text, join_text, translate
from fleetrecover.language.layout import wrap_wide_text

# Typer does not export Click's class.
CONTEXT: Any = typer.Context.__mro__[1]
NO_REWRAP = "\b"
"""Click's marker for a paragraph that must not be rewrapped."""
MOST = 30
"""The width of the option column. A longer option has its help on the next line."""
PARSER_TEXTS = (
    N_("Arguments"),
    N_("Options"),
    N_("Commands"),
    N_("Examples:"),
    N_("Show this message and exit."),
    N_("required"),
)
"""The texts that the parser writes as plain strings, listed here for the catalogue."""


def build_option_help_message(text: str) -> str:
    """Return the help of an option as a message, with the notes in brackets that the parser appends to it."""
    body, *notes = re.split(r"\s*\[([^\[\]]+)\]$", " ".join(text.split()))
    if not notes:
        return body
    parts = [
        _("default: {value}", value=note.removeprefix("default: "))
        if note.startswith("default: ")
        else code_to_message(note)
        for note in notes[0].split("; ")
    ]
    return (
        format_text("{} [{}]", code_to_message(body), join_text("; ", parts))
        if body
        else format_text("[{}]", join_text("; ", parts))
    )


@cache
def install_help_formatter() -> None:
    """Make the parser write its help in the current language."""
    base: Any = CONTEXT.formatter_class

    class Formatter(base):  # type: ignore[misc]
        """Writes English as Click does. In another language it translates, and measures terminal cells."""

        def write_usage(self, prog: str, args: str = "", prefix: str | None = None) -> None:
            super().write_usage(prog, args, prefix if current_translator() is None else translate(_("Usage: ")))

        def write_heading(self, heading: str) -> None:
            super().write_heading(translate(heading))

        def write_text(self, text: str) -> None:
            if current_translator() is None:
                super().write_text(text)
                return
            indent = " " * self.current_indent
            parts = []
            for part in text.split("\n\n"):
                if part.lstrip("\n").startswith(NO_REWRAP):
                    lines = part.strip("\n").split("\n")[1:]
                    parts.append("\n".join(indent + translate(line) for line in lines))
                else:
                    parts.append(
                        "\n".join(wrap_wide_text(translate(" ".join(part.split())), self.width, indent, indent))
                    )
            self.write("\n\n".join(parts) + "\n")

        def write_dl(self, rows: Sequence[tuple[str, str]], col_max: int = MOST, col_spacing: int = 2) -> None:
            if current_translator() is None:
                super().write_dl(rows, col_max, col_spacing)
                return
            rows = list(rows)
            column = (
                min(max((cell_len(first) for first, __ in rows), default=0), col_max)
                + col_spacing
                + self.current_indent
            )
            for first, second in rows:
                head = " " * self.current_indent + first
                if cell_len(head) > column - col_spacing:
                    self.write(head + "\n")
                    head = ""
                lines = wrap_wide_text(
                    translate(build_option_help_message(second)),
                    self.width,
                    head + " " * (column - cell_len(head)),
                    " " * column,
                )
                self.write("\n".join(line.rstrip() for line in lines) + "\n")

    CONTEXT.formatter_class = Formatter
