"""The console that everything for a person goes through: what came from a node cannot act on the terminal."""

from __future__ import annotations

import os
import shlex
import signal
import subprocess
import sys
from collections.abc import Callable
from typing import Any, Self

from rich.console import Console
from rich.text import Text

from fleetrecover.language import Translated, spoken
from fleetrecover.util.text import visible

PLAIN_WIDTH = 160
"""Columns where no terminal says how many there are: lines for a file or a pipe."""


class SafeConsole(Console):
    """Rich's console; of a string that is printed, only our own markup has an effect."""

    @classmethod
    def on(cls, *, stderr: bool, colours: bool = True) -> Self:
        """One of our own streams. Without `colours`, or with $NO_COLOR set to anything, nothing is coloured or bold."""
        stream = sys.stderr if stderr else sys.stdout
        plain = not colours or bool(os.environ.get("NO_COLOR"))
        return cls(
            stderr=stderr,
            color_system=None if plain else "auto",
            highlight=False,
            width=None if stream.isatty() else PLAIN_WIDTH,
        )

    def render_str(self, text: str, **how: Any) -> Text:
        """Render a string in the reader's language, all control characters in it shown as their codes."""
        reader = spoken()
        if reader is not None and not isinstance(text, Translated):
            text = reader.told(text) if how.get("markup") is False else reader.marked(text)
        return super().render_str(visible(text), **how)


def paged(out: Console, show: Callable[[Console], None]) -> None:
    """Print what is longer than the terminal through $PAGER, or less; anything else, and for a pipe, as it is."""
    if not out.is_terminal or not sys.stdin.isatty():
        show(out)
        return
    with out.capture() as captured:
        show(out)
    text = captured.get()
    words = shlex.split(os.environ.get("PAGER", "less"))
    if (text.count("\n") < out.height and len(text) < out.height * out.width) or not words:
        out.file.write(text)
        return
    # as git does: it leaves by itself where all fits, keeps colours, and leaves the text standing
    environment = {"LESS": "FRX", "LV": "-c"} | os.environ
    before = signal.signal(signal.SIGINT, signal.SIG_IGN)  # Ctrl-C is the pager's
    try:
        subprocess.run(words, input=text, text=True, env=environment, check=False)
    except OSError:  # there is no such program
        out.file.write(text)
    finally:
        signal.signal(signal.SIGINT, before)
