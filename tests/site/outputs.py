"""Copies real output from tests/golden/texts into the guides: `python -m tests.site.outputs`.

A page asks for it with a comment that names the golden file, followed by a console block that starts with the command.
"""

import re
from pathlib import Path

ROOT = Path(__file__).parents[2]
GOLDEN = ROOT / "tests" / "golden" / "texts"
BLOCK = re.compile(r"(<!-- output: (\S+) -->\n```console\n\$ (.+)\n)(?s:.*?)```")
COLOUR = re.compile(r"␛\[[\d;]*m")


def output(name, command):
    """What a golden file has for a command, without colours. A `.term` file gives its 80-column screen."""
    text = (GOLDEN / name).read_text(encoding="utf-8")
    found = re.search(
        rf"^\$ {re.escape(command)}(?: +# 80 columns)?\n(.*?)^\[exit code", text, re.MULTILINE | re.DOTALL
    )
    if found is None:
        raise LookupError(f"tests/golden/texts/{name} has no output of `{command}`")
    return COLOUR.sub("", found[1])


def refreshed(text):
    """A page with the current output in each block."""
    return BLOCK.sub(lambda block: f"{block[1]}{output(block[2], block[3])}```", text)


def guides():
    """The pages that show output."""
    return [page for page in sorted((ROOT / "docs").glob("*.md")) if BLOCK.search(page.read_text(encoding="utf-8"))]


if __name__ == "__main__":
    for guide in guides():
        guide.write_text(refreshed(guide.read_text(encoding="utf-8")), encoding="utf-8")
