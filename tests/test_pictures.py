"""The README's pictures say what the program says now, of the real run whose survey and journal are kept beside them."""

from __future__ import annotations

import re
from xml.etree import ElementTree

import pytest

from tests.pictures import DRAWN, LANGUAGES, ROOT, drawn, pictures, run_id


@pytest.mark.sampled(first=0)
@pytest.mark.parametrize("ending", LANGUAGES)
@pytest.mark.parametrize("name", pictures())
def test_a_picture_is_what_a_terminal_shows_today(name: str, ending: str) -> None:
    now = drawn(name, ending)
    assert (DRAWN / f"{name}{ending}.svg").read_text(encoding="utf-8") == now, "draw it anew: python -m tests.pictures"
    text = "".join(ElementTree.fromstring(now).itertext())
    assert ("etcd1" in text, "http://" in text, "https://" in text) == (True, False, False)


def test_the_readmes_show_them_all_and_the_run_that_they_are_of() -> None:
    for ending in LANGUAGES:
        text = (ROOT / f"README{ending}.md").read_text(encoding="utf-8")
        shown = re.findall(r"!\[[^\]]+\]\(docs/pictures/([^)]+)\.svg\)", text)
        assert shown == [f"{name}{ending}" for name in pictures()]
        assert f"fleetrecover report {run_id()[-4:]}" in text
