"""Copies the recorded screens into the pages: `python -m tests.site.outputs`.

A page asks for a screen with a comment that names it, followed by a console block that starts with the command.
"""

import re
from pathlib import Path

from tests.pictures import screen

ROOT = Path(__file__).parents[2]
BLOCK = re.compile(r"(<!-- output: (\S+) -->\n```console\n\$ .+\n)(?s:.*?)```")


def refreshed(text):
    """A page with the current output in each block."""
    return BLOCK.sub(lambda block: f"{block[1]}{screen(block[2]).plain}\n```", text)


def guides():
    """The pages that show output."""
    pages = {page: page.read_text(encoding="utf-8") for page in sorted((ROOT / "docs").glob("*.md"))}
    return [page for page, text in pages.items() if BLOCK.search(text)]


if __name__ == "__main__":
    for guide in guides():
        guide.write_text(refreshed(guide.read_text(encoding="utf-8")), encoding="utf-8")
