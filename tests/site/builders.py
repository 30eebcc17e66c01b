"""The commands and playbooks that the manual's pages show."""

import re
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).parents[2]
ARGUMENTS = r"fleetrecover ((?:[^`\n;|#<>&]|<(?=\w))*)"
INLINE = re.compile(rf"(?:`|\$ |then ){ARGUMENTS}")
PROMPTED = re.compile(rf"^\$ {ARGUMENTS}", re.MULTILINE)
TYPED = re.compile(rf"^(?:.* root )?{ARGUMENTS}", re.MULTILINE)
WRITTEN = [*sorted(ROOT.glob("README*.md")), *sorted((ROOT / "docs").glob("*.md")), ROOT / "benchmarks/README.md"]
TEXT = re.compile(r"^```.*?^```", re.MULTILINE | re.DOTALL)


def commands(text: str) -> Iterator[str]:
    """The arguments of each fleetrecover command in a page. Commands inside quoted output are left out."""
    for found in INLINE.finditer(TEXT.sub("", text)):
        yield found[1].strip()
    for block in TEXT.findall(text):
        for found in (PROMPTED if block.startswith("```console") else TYPED).finditer(block):
            yield found[1].strip()


def playbook(page: str) -> str:
    [block] = re.findall(r"```yaml\n(.*?)```", (ROOT / "docs" / page).read_text(encoding="utf-8"), re.DOTALL)
    return block
