"""Where the program begins: `--version` and `--help` are answered without anything that works being imported.

Whoever waits at a terminal is told at once that we have begun. The parser of the command line alone takes longer to import
than five empty pythons. So the help stands beside this module as it was printed last (`python -m fleetrecover.cli.entry` writes it
anew, a test compares): it is shown where the terminal is wide enough for it, else made afresh.
"""

from __future__ import annotations

import atexit
import gc
import os
import sys

from fleetrecover import __version__, escape_unencodable, of_locale

PAGES = {"en": "help.txt", "zh": "help.zh.txt"}
"""The kept help, by language."""
WIDTH = 80
"""Columns that the kept help has; a wider terminal is shown the same."""


def quick(words: list[str]) -> str | None:
    """What is to be printed for this command line, where that can be told without the parser; else None."""
    if words in (["-V"], ["--version"]):
        return f"fleetrecover {__version__}\n"
    if words in (["-h"], ["--help"]) and columns() >= WIDTH:
        return page(of_locale(os.environ))
    return None


GARBAGE = 500_000
"""So many new objects are looked through for garbage at a time: what is imported stays, and looking costs time."""
RUNS = (["runs"], ["runs", "--json"], ["--json", "runs"])
"""What programs ask often, answered without the parser, too."""


def collect_seldom() -> None:
    """Look for garbage as befits a short program: seldom, and not once more at its end."""
    gc.set_threshold(GARBAGE, 50, 50)
    atexit.register(gc.freeze)


def runs(words: list[str]) -> bool:
    """Print the past runs; False, and nothing is printed, where a journal cannot be read: the program itself tells why."""
    from fleetrecover.errors import FleetRecoverError
    from fleetrecover.records.journal import past_runs, runs_document
    from fleetrecover.util.text import dumps

    try:
        found = list(past_runs())
    except (FleetRecoverError, OSError):
        return False
    if "--json" in words:
        sys.stdout.write(dumps(runs_document(found), indent=2) + "\n")
        return True
    from fleetrecover.language import speak
    from fleetrecover.report.runs import print_runs
    from fleetrecover.report.terminal import SafeConsole

    speak(of_locale(os.environ))
    print_runs(SafeConsole.on(stderr=False), found)
    return True


def path(language: str) -> str:
    """Where a kept help lies."""
    return os.path.join(os.path.dirname(__file__), PAGES[language])  # noqa: PTH118, PTH120 - pathlib costs half a python


def columns() -> int:
    """How wide the terminal is: $COLUMNS, else what it says; WIDTH where there is none."""
    told = os.environ.get("COLUMNS", "")
    if told.isascii() and told.isdigit() and int(told) > 0:
        return int(told)
    try:
        return os.get_terminal_size(1).columns or WIDTH
    except OSError:
        return WIDTH


def page(language: str = "en") -> str | None:
    """The help as it was printed last; None where the file is not there, as in an archive."""
    try:
        with open(path(language), encoding="utf-8") as file:  # noqa: PTH123
            return file.read()
    except OSError:
        return None


GREETINGS = ("fleetrecover begins ...\r", "fleetrecover 正在启动 ...\r")


def greet(words: list[str]) -> bool:
    """Say at a terminal that we have begun, on a line that the first word after it clears; whether it was said.

    Plain lines are promised to whom has no such terminal, or asks for no colours, JSON or a log.
    """
    plain = {word.partition("=")[0] for word in words} & {"--json", "--no-color", "--log", "--events", "--help", "-h"}
    dumb = os.environ.get("TERM", "dumb") in ("dumb", "unknown")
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
    """Run as a program."""
    escape_unencodable()
    if sys.argv[1:] in RUNS and runs(sys.argv[1:]):
        return
    told = quick(sys.argv[1:])
    if told is None:
        greeted = greet(sys.argv[1:])
        collect_seldom()
        from fleetrecover.cli.root import main as program

        program(greeted=greeted)
        return
    sys.stdout.write(told)


def made(language: str = "en") -> str:
    """The help as the parser prints it at WIDTH columns."""
    import contextlib
    import io

    from fleetrecover.cli.root import run

    before = os.environ.get("COLUMNS")
    os.environ["COLUMNS"] = str(WIDTH)
    try:
        with contextlib.redirect_stdout(io.StringIO()) as out:
            run(["--lang", language, "--help"])
    finally:
        os.environ.pop("COLUMNS") if before is None else os.environ.update(COLUMNS=before)
    return out.getvalue()


if __name__ == "__main__":
    for each in PAGES:
        with open(path(each), "w", encoding="utf-8") as target:  # noqa: PTH123
            target.write(made(each))
