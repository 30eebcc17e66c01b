"""The entry point. It greets a waiting terminal before the slow imports, then runs the command line."""

import atexit
import gc
import os
import sys

from fleetrecover.language import detect_language
from fleetrecover.util.streams import use_locale_encoding, write_stderr_unbuffered
lazy from fleetrecover.cli.root import main as program

GARBAGE = 500_000
"""The garbage collector's first threshold. Most objects come from imports and never die, so scanning them wastes time."""


def tune_garbage_collector() -> None:
    """Tune the garbage collector for a short-lived program: collect rarely, and not at exit."""
    gc.set_threshold(GARBAGE, 50, 50)
    atexit.register(gc.freeze)


GREETINGS = ("fleetrecover is starting ...\r", "fleetrecover 正在启动 ...\r")


def print_startup_line(words: list[str]) -> bool:
    """Print a start-up line on a terminal, which the next output clears. Return whether it was printed.

    It is skipped wherever plain lines are promised: without a capable terminal, or with `--no-color`, `--json` or a
    log.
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
    write_stderr_unbuffered(GREETINGS[detect_language(words, os.environ) == "zh"])
    return True


def main() -> None:
    use_locale_encoding(detect_language(sys.argv[1:], os.environ))
    greeted = print_startup_line(sys.argv[1:])
    tune_garbage_collector()
    program(greeted=greeted)
