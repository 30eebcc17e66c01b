"""What a person sees: a program on a real pseudo-terminal, and a terminal's own reading of what it wrote."""

import fcntl
import os
import pty
import struct
import subprocess
import sys
import termios
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

import pyte

ROOT = Path(__file__).parents[2]
MARK = "\x1b]0;mark\x07"
"""Sets the window's title, of which nothing is seen: here the screen is looked at."""
BEGINNING = f"""
import sys, threading
from fleetrecover import limits
limits.REDRAW = 3600  # drawn when we say so, never by the clock
from fleetrecover.shell.paths import RunPaths
from fleetrecover.report.live import LiveView, show_live_view
from fleetrecover.report.waits import Waits
from fleetrecover.steps import AwaitQuorum, Fence, FenceTarget, build_stage
PATHS = RunPaths("/keep", "r1")
class Clock:
    now = 0.0
    def __call__(self): return self.now
clock = Clock()
waits = Waits(lambda text: print(text, file=sys.stderr), clock)
def look():
    if waits.view is not None: waits.view.draw()
    sys.__stderr__.write({MARK!r}); sys.__stderr__.flush()
"""


@dataclass(frozen=True)
class Seen:
    """The screen at each mark and at the end, all that had scrolled out above it first; and the exit code."""

    screens: tuple[str, ...]
    code: int


def seen(
    program: str,
    columns: int = 80,
    rows: int = 24,
    answer: tuple[str, str] = ("", ""),
    environment: Mapping[str, str] | None = None,
) -> Seen:
    """Run a program that looks where it says `look()`. `answer`: to which question what is typed."""
    master, slave = pty.openpty()
    fcntl.ioctl(slave, termios.TIOCSWINSZ, struct.pack("HHHH", rows, columns, 0, 0))
    bare = {k: v for k, v in os.environ.items() if k not in ("CI", "NO_COLOR", "COLUMNS", "LINES", "FORCE_COLOR")}
    bare |= {"TERM": "xterm-256color", "PYTHONPATH": str(ROOT)} | dict(environment or {})
    words = [sys.executable, "-c", BEGINNING + program]
    child = subprocess.Popen(words, stdin=slave, stdout=slave, stderr=slave, env=bare, start_new_session=True)
    os.close(slave)
    data, (question, typed) = b"", answer
    while piece := _read(master):
        data += piece
        if typed and question.encode() in data:
            os.write(master, f"{typed}\n".encode())
            typed = ""
    os.close(master)
    screen = pyte.HistoryScreen(columns, rows, history=10_000, ratio=1)
    stream = pyte.ByteStream(screen)
    screens = []
    for part in data.split(MARK.encode()):
        stream.feed(part)
        above = ["".join(line[x].data for x in range(columns)) for line in screen.history.top]
        screens.append("\n".join(line.rstrip() for line in [*above, *screen.display]).rstrip())
    return Seen(tuple(screens), child.wait())


def _read(terminal: int) -> bytes:
    try:
        return os.read(terminal, 65536)
    except OSError:  # the other side is closed, as Linux tells it
        return b""
