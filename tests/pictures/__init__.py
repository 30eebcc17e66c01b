"""The screens of the guide and the README's pictures of them, recorded from real runs on the lab.

`python -m tests.pictures --lab` (as root) records them again; without `--lab` it only redraws the pictures.
`tests/e2e/test_pages.py` fails when the program no longer prints what was recorded.
"""

import io
import os
import re
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from html import escape, unescape
from pathlib import Path

from rich.cells import cell_len
from rich.console import Console
from rich.terminal_theme import MONOKAI
from rich.text import Text

from fleetrecover.lab import Lab
from fleetrecover.lab.drill import EXAMPLE
from tests.e2e.tool import Tool
from tests.pictures.outage import COLUMNS, COMMANDS, record, record_machines_off

SCREENS = Path(__file__).parent / "screens"
DRAWN = Path(__file__).parents[2] / "docs" / "pictures"
PICTURES = ("machines-off",)
LANGUAGES = {"": "en", ".zh": "zh"}
"""By the ending of a file's name."""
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


def screen(name: str) -> Text:
    """Return a recorded screen, such as `recover.zh`."""
    return Text.from_ansi((SCREENS / f"{name}.term").read_text(encoding="utf-8").strip("\n"))


def drawn(name: str, ending: str) -> str:
    """The picture as SVG."""
    console = Console(width=COLUMNS, record=True, file=io.StringIO(), force_terminal=True, color_system="truecolor")
    console.print(screen(name + ending), soft_wrap=True)
    unique, title = f"{name}{ending.replace('.', '-')}", f"$ fleetrecover {COMMANDS[name]}"
    return TEXT.sub(in_cells, console.export_svg(title=title, theme=MONOKAI, code_format=FORMAT, unique_id=unique))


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
    for name in PICTURES:
        for ending in LANGUAGES:
            (DRAWN / f"{name}{ending}.svg").write_text(drawn(name, ending), encoding="utf-8")


@contextmanager
def new_lab() -> Iterator[tuple[Lab, Path]]:
    """A lab of three hosts, and an empty directory for the workstation."""
    with tempfile.TemporaryDirectory(dir="/var/lib") as labs, tempfile.TemporaryDirectory() as home:
        os.environ["FLEETRECOVER_LAB_DIR"] = labs
        lab = Lab.up("prod")
        try:
            yield lab, Path(home)
        finally:
            lab.down()


def record_all() -> None:
    """Play the outages once in each language, and store their screens and the example survey."""
    for ending, language in LANGUAGES.items():
        with new_lab() as (lab, home):
            screens = record(lab, Tool(lab.inventory, home), language, EXAMPLE if language == "en" else None)
        with new_lab() as (lab, home):
            screens |= record_machines_off(lab, home, language)
        for name, text in screens.items():
            (SCREENS / f"{name}{ending}.term").write_text(text, encoding="utf-8")
