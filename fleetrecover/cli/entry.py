"""The entry point. It greets a waiting terminal before the slow imports, then runs the command line."""

from __future__ import annotations

import atexit
import gc
import os
import sys

from fleetrecover import of_locale

GARBAGE = 500_000
"""So many new objects are looked through for garbage at a time: what is imported stays, and looking costs time."""


def collect_seldom() -> None:
    """Look for garbage as befits a short program: seldom, and not once more at its end."""
    gc.set_threshold(GARBAGE, 50, 50)
    atexit.register(gc.freeze)


GREETINGS = ("fleetrecover begins ...\r", "fleetrecover 正在启动 ...\r")


def greet(words: list[str]) -> bool:
    """Say at a terminal that we have begun, on a line that the first word after it clears; whether it was said.

    Plain lines are promised to whom has no such terminal, or asks for no colours, JSON or a log.
    """
    plain = {word.partition("=")[0] for word in words} & {"--json", "--no-color", "--log", "--events", "--help", "-h"}
    dumb = os.environ.get("TERM", "dumb") in ("dumb", "unknown")
    plain |= {"--version", "-V"} & set(words)
    if (
        not words
        or "lab" in words
        or plain
        or dumb
        or os.environ.get("CI")
        or os.environ.get("NO_COLOR")
        or not os.isatty(2)
    ):
        return False
    said = words[words.index("--lang") + 1 :][:1] if "--lang" in words else [of_locale(os.environ)]
    os.write(2, GREETINGS[said == ["zh"]].encode())
    return True


def main() -> None:
    """Run the program."""
    greeted = greet(sys.argv[1:])
    collect_seldom()
    from fleetrecover.cli.root import main as program

    program(greeted=greeted)
