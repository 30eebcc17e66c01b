"""The console for all human-readable output. It keeps text from nodes from controlling the terminal."""

import os
import shlex
import signal
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any, Self

from rich.console import Console
from rich.markup import escape
from rich.text import Text

from fleetrecover.language import Translated, translate
from fleetrecover.language.message import Message
from fleetrecover.util.text import escape_control_chars

PLAIN_WIDTH = 160
"""The width of output to a file or pipe."""


class SafeConsole(Console):
    """A Rich console that applies markup but escapes control characters."""

    inventory: Path | None = None
    """The `--inventory` that was typed, which advised commands repeat."""

    @classmethod
    def for_stream(cls, *, stderr: bool, colours: bool = True) -> Self:
        """Return a console on stdout or stderr. It is unstyled without `colours`, or if $NO_COLOR is not empty."""
        stream = sys.stderr if stderr else sys.stdout
        plain = not colours or bool(os.environ.get("NO_COLOR"))
        return cls(
            stderr=stderr,
            color_system=None if plain else "auto",
            highlight=False,
            emoji=False,  # `:100:` may be a part of an address or a name
            width=None if stream.isatty() else PLAIN_WIDTH,
        )

    def __exit__(self, exc_type: Any, exc_value: Any, traceback: Any) -> None:
        """Write the buffered output. If Ctrl-C interrupts that, drop it: Rich would write it again with the next line."""
        try:
            super().__exit__(exc_type, exc_value, traceback)
        except KeyboardInterrupt:
            with self.capture():  # the end of a capture empties the buffer
                raise

    def render_str(self, text: str, **how: Any) -> Text:
        """Render a string in the current language, with control characters shown as their codes."""
        return super().render_str(escape_control_chars(translate(text)), **how)


def translate_and_escape(text: str) -> str:
    """Translate a message, and escape it for use inside Rich markup. A plain word, which may be a name, is only escaped."""
    return Translated(escape(translate(text) if isinstance(text, Message) or " " in text else text))


def print_with_pager(out: Console, show: Callable[[Console], None]) -> None:
    """Print through $PAGER or less if the output is longer than the terminal; otherwise, or to a pipe, print directly."""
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
    # As in git: exit if everything fits, keep colours, and leave the text on the screen.
    environment = {"LESS": "FRX", "LV": "-c"} | os.environ
    before = signal.signal(signal.SIGINT, signal.SIG_IGN)  # the pager handles Ctrl-C
    try:
        subprocess.run(words, input=text, text=True, env=environment, check=False)
    except OSError:  # the pager is not installed
        out.file.write(text)
    finally:
        signal.signal(signal.SIGINT, before)
