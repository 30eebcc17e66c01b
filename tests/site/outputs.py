"""Copies the recorded screens and the codes of the findings into the pages: `python -m tests.site.outputs`.

A page asks for a screen with a comment that names it, followed by a console block that starts with the command.
"""

import re
import textwrap
from pathlib import Path

from scripts.pages import findings
from tests.pictures import screen

ROOT = Path(__file__).parents[2]
BLOCK = re.compile(r"(<!-- output: (\S+) -->\n```console\n\$ .+\n)(?s:.*?)```")
CODES = re.compile(r"(<!-- finding codes -->\n)(?:.+\n)+")


def finding_codes():
    return textwrap.fill(", ".join(f"`{code}`" for code in findings()), 140, break_on_hyphens=False)


def refreshed(text):
    """A page with the current output in each block."""
    text = CODES.sub(lambda block: f"{block[1]}{finding_codes()}\n", text)
    return BLOCK.sub(lambda block: f"{block[1]}{screen(block[2]).plain}\n```", text)


def guides():
    """The pages that show output."""
    pages = {page: page.read_text(encoding="utf-8") for page in sorted((ROOT / "docs").glob("*.md"))}
    return [page for page, text in pages.items() if BLOCK.search(text) or CODES.search(text)]


if __name__ == "__main__":
    for guide in guides():
        guide.write_text(refreshed(guide.read_text(encoding="utf-8")), encoding="utf-8")
