"""The README's pictures: what a terminal shows of a real run, whose saved survey and journal lie here.

`python -m tests.pictures` draws them anew from these two, so that they say what the program says today; `--lab` (as root) makes a
new run to draw them from.
"""

from __future__ import annotations

import fcntl
import io
import os
import pty
import re
import shutil
import struct
import subprocess
import sys
import tempfile
import termios
from contextlib import suppress
from dataclasses import dataclass
from html import escape, unescape
from pathlib import Path

from rich.cells import cell_len
from rich.console import Console
from rich.terminal_theme import MONOKAI
from rich.text import Text

HERE = Path(__file__).parent
ROOT = HERE.parents[1]
DRAWN = ROOT / "docs" / "pictures"
SURVEY = HERE / "survey.json"
WIDTH = 100
OWN = ("NO_COLOR", "FORCE_COLOR", "CI", "COLUMNS", "LINES", "TTY_COMPATIBLE")
"""Variables by which the machine that draws would show in a picture."""
LANGUAGES = {"": "en", ".zh": "zh"}
"""By the ending of a picture's name."""
TEXT = re.compile(r'(<text class="[^"]+-r\d+" x=")([\d.]+)(" y="[\d.]+" textLength=")([\d.]+)("[^>]*>)([^<]*)</text>')
WIDE = re.compile(r"[\u2e80-\u9fff\uff00-\uffef]+|[^\u2e80-\u9fff\uff00-\uffef]+")
"""Runs of characters that take two cells each, and of others."""
FORMAT = """<svg class="rich-terminal" viewBox="0 0 {width} {height}" xmlns="http://www.w3.org/2000/svg">
<style>
.{unique_id}-matrix {{ font-family: ui-monospace, Menlo, Consolas, "DejaVu Sans Mono", monospace; font-size: {char_height}px;
  line-height: {line_height}px; font-variant-east-asian: full-width; }}
.{unique_id}-title {{ font-family: sans-serif; font-size: 18px; }}
{styles}
</style>
<defs>
<clipPath id="{unique_id}-clip-terminal"><rect x="0" y="0" width="{terminal_width}" height="{terminal_height}" /></clipPath>
{lines}
</defs>
{chrome}
<g transform="translate({terminal_x}, {terminal_y})" clip-path="url(#{unique_id}-clip-terminal)">
{backgrounds}
<g class="{unique_id}-matrix">
{matrix}
</g>
</g>
</svg>
"""
"""Rich's own, without the fonts that it loads from elsewhere."""


@dataclass(frozen=True)
class Picture:
    """`typed` is what stands above it; `words` are what shows the same from what lies here."""

    typed: str
    words: tuple[str, ...]


def run_id() -> str:
    """The run whose journal lies here."""
    [journal] = HERE.glob("r*.jsonl")
    return journal.stem


def pictures() -> dict[str, Picture]:
    """By their names."""
    return {
        "diagnose": Picture("fleetrecover diagnose", ("diagnose", "--from", str(SURVEY))),
        "report": Picture(f"fleetrecover report {run_id()[-4:]}", ("report", run_id())),
    }


def shown(words: tuple[str, ...], language: str) -> str:
    """What the program prints on a terminal of that width, with its colours."""
    with tempfile.TemporaryDirectory() as state:
        cluster = Path(state, "prod")
        cluster.mkdir()
        shutil.copy(HERE / f"{run_id()}.jsonl", cluster)
        clean = {name: value for name, value in os.environ.items() if name not in OWN}
        environment = {
            **clean,
            "TERM": "xterm-256color",
            "PAGER": "cat",
            "FLEETRECOVER_STATE": state,
            "PYTHONPATH": str(ROOT),
        }
        argv = [sys.executable, "-m", "fleetrecover", "--lang", language, *words]
        ours, terminal = pty.openpty()
        fcntl.ioctl(terminal, termios.TIOCSWINSZ, struct.pack("HHHH", 50, WIDTH, 0, 0))
        running = subprocess.Popen(
            argv, env=environment, cwd=state, stdin=subprocess.DEVNULL, stdout=terminal, stderr=subprocess.DEVNULL
        )
        os.close(terminal)
        seen = b""
        with suppress(OSError):  # the other side is closed, as Linux tells it
            while piece := os.read(ours, 65536):
                seen += piece
        os.close(ours)
        running.wait()
    return seen.decode().replace("\r\n", "\n")


def drawn(name: str, ending: str) -> str:
    """The picture as SVG."""
    picture = pictures()[name]
    text = Text.from_ansi(shown(picture.words, LANGUAGES[ending]).strip("\n"))
    console = Console(width=WIDTH, record=True, file=io.StringIO(), force_terminal=True, color_system="truecolor")
    console.print(text, soft_wrap=True)
    unique = f"{name}{ending.replace('.', '-')}"
    svg = console.export_svg(title=f"$ {picture.typed}", theme=MONOKAI, code_format=FORMAT, unique_id=unique)
    return TEXT.sub(in_cells, svg)


def in_cells(found: re.Match[str]) -> str:
    """A piece of a line as several, so that each begins in its own cell whatever font has the Chinese ones."""
    before, x, between, length, after, content = found.groups()
    text = unescape(content)
    cell, at, parts = float(length) / max(1, len(text)), float(x), []  # as Rich counts them
    for run in WIDE.findall(text):
        wide = cell * cell_len(run)
        parts.append(f"{before}{at:.1f}{between}{wide:.1f}{after}{escape(run).replace(chr(160), '&#160;')}</text>")
        at += wide
    return "".join(parts)


def draw_all() -> None:
    """Write every picture."""
    DRAWN.mkdir(exist_ok=True)
    for name in pictures():
        for ending in LANGUAGES:
            (DRAWN / f"{name}{ending}.svg").write_text(drawn(name, ending), encoding="utf-8")


def new_run() -> None:
    """Lose two members of three under load, look, recover; keep the survey and the journal."""
    from fleetrecover.lab import Lab
    from fleetrecover.lab.drill import leader_of

    with tempfile.TemporaryDirectory(dir="/var/lib") as place:
        os.environ |= {"FLEETRECOVER_LAB_DIR": place, "FLEETRECOVER_STATE": f"{place}/state"}
        lab = Lab.up("prod")
        try:
            leader = leader_of(lab)
            lab.client().fill("/registry/", 2000)
            for host in lab.hosts:
                if host.name != leader:
                    lab.remove_etcd(host.name)
                    lab.wipe(host.name)
            program = [sys.executable, "-m", "fleetrecover", "--inventory", str(lab.inventory)]
            subprocess.run([*program, "survey", "--save", str(SURVEY)], check=True, stdout=subprocess.DEVNULL)
            subprocess.run([*program, "recover", "--yes", "prod"], check=True)
            for old in HERE.glob("r*.jsonl"):
                old.unlink()
            for journal in Path(place, "state").rglob("r*.jsonl"):
                shutil.copy(journal, HERE)
        finally:
            lab.down()
