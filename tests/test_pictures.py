"""The README's pictures are those of the recorded screens, and the screens fit a terminal of 80 x 24."""

import re
from pathlib import Path
from xml.etree import ElementTree

import pytest
from rich.cells import cell_len

from tests.pictures import DRAWN, LANGUAGES, PICTURES, drawn, screen
from tests.pictures.outage import COLUMNS, ROWS


@pytest.mark.parametrize("ending", LANGUAGES)
@pytest.mark.parametrize("name", PICTURES)
def test_a_picture_shows_its_screen(name: str, ending: str) -> None:
    now = drawn(name, ending)
    assert (DRAWN / f"{name}{ending}.svg").read_text(encoding="utf-8") == now, "redraw it: python -m tests.pictures"
    text = "".join(ElementTree.fromstring(now).itertext())
    assert "node1" in text
    assert "http://" not in text
    assert "https://" not in text


@pytest.mark.parametrize("ending", LANGUAGES)
@pytest.mark.parametrize("name", ["diagnose", "recover"])
def test_a_screen_fits_from_its_headline_to_the_next_shell_prompt(name: str, ending: str) -> None:
    _querying, *lines = screen(name + ending).plain.splitlines()
    assert len(lines) < ROWS
    assert max(map(cell_len, lines)) <= COLUMNS


@pytest.mark.parametrize("ending", LANGUAGES)
def test_with_two_machines_off_each_question_fits_with_what_it_asks_about(ending: str) -> None:
    lines = screen("machines-off" + ending).plain.splitlines()
    dead, confirmed = (at for at, line in enumerate(lines, 1) if re.search(r"[:：] ?(node2 node3|etcd-\w+)$", line))
    assert max(dead, confirmed - dead) <= ROWS
    assert max(map(cell_len, lines)) <= COLUMNS


def test_the_readmes_show_the_pictures() -> None:
    for ending in LANGUAGES:
        text = (Path(__file__).parents[1] / f"README{ending}.md").read_text(encoding="utf-8")
        assert re.findall(r"!\[[^\]]+\]\(docs/pictures/([^)]+)\.svg\)", text) == [name + ending for name in PICTURES]
