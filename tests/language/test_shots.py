"""On a terminal: kept as text at three widths, and no line wider than the terminal."""

import re

import pytest
from rich.cells import cell_len

from tests.golden.builders import same
from tests.golden.terminals import ESCAPES
from tests.language.shots import KEPT, NAMES, shot


@pytest.mark.sampled(first=0)
@pytest.mark.parametrize("name", NAMES)
def test_chinese_terminal_output_matches_its_golden_text_and_fits(name: str) -> None:
    """When a message has changed: `python -m tests.language --write` (it needs its translation, too)."""
    now = shot(name)
    for part in re.split(r"(?m)^\$ ", now)[1:]:
        head, _, text = part.partition("\n")
        width = int(re.findall(r"(\d+) columns", head)[0])
        lines = ESCAPES.sub("", text.replace("␛", "\x1b")).splitlines()
        # what is answered at a prompt is not seen, so the next line stands behind it; a command is not broken, to be pasted
        said = [line for line in lines if re.search(r"[\u3400-\u9fff]", line) and "输入集群名称" not in line]
        assert not [line for line in said if cell_len(line) > width]
    same((KEPT / f"{name}.term").read_text(encoding="utf-8"), now, f"{name}, by python -m tests.language --write")
