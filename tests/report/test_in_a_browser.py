"""The post-mortem as a person sees it: in a real browser, light and dark, on a desk, on a phone and on paper."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from fleetrecover.report import html
from fleetrecover.report.timeline import build_timeline
from tests.report.browser import Browser, browser
from tests.report.builders import KILLED, NASTY, RESUMED, WHOLE

pytestmark = pytest.mark.long

RUNS = {"whole": WHOLE, "resumed": [*KILLED, *RESUMED]}

WIDER = """
const width = document.documentElement.clientWidth;
const hidden = node => node.closest('.scroll, details:not([open])') || getComputedStyle(node).position === 'absolute';
return [document.documentElement.scrollWidth > width ? 'page' : null,
  ...[...document.body.querySelectorAll('*')].filter(node => !hidden(node) && node.getBoundingClientRect().right > width + 1)
    .map(node => node.tagName + ': ' + node.textContent.slice(0, 60))].filter(Boolean);
"""
"""What is wider than the window; what scrolls in a frame of its own, by finger and by keyboard, is not."""

CONTRAST = """
const light = text => { const [r, g, b] = text.match(/[\\d.]+/g).map(Number).map(v => v / 255)
  .map(v => v <= 0.04045 ? v / 12.92 : ((v + 0.055) / 1.055) ** 2.4); return 0.2126 * r + 0.7152 * g + 0.0722 * b; };
const paper = light(getComputedStyle(document.body).backgroundColor);
const ratio = text => { const ink = light(text); return (Math.max(ink, paper) + 0.05) / (Math.min(ink, paper) + 0.05); };
return [...document.body.querySelectorAll('p, td, th, h1, h2, h3, summary, span, text')]
  .map(node => [ratio(node.tagName === 'text' ? getComputedStyle(node).fill : getComputedStyle(node).color), node.textContent])
  .filter(found => found[0] < 4.5);
"""
"""Text whose contrast is less than what WCAG 2 asks for (AA)."""

BROKEN = """
const found = [], walk = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT), range = document.createRange();
while (walk.nextNode()) for (const word of walk.currentNode.data.matchAll(/\\S+/g)) {
  range.setStart(walk.currentNode, word.index); range.setEnd(walk.currentNode, word.index + word[0].length);
  if (word[0].length < 16 && new Set([...range.getClientRects()].map(box => Math.round(box.top))).size > 1) found.push(word[0]);
}
return found;
"""
"""Words that are broken, though they are no longer than a word is."""


@pytest.fixture(scope="module")
def window() -> Iterator[Browser]:
    with browser() as found:
        yield found


@pytest.mark.parametrize("run", RUNS)
def test_the_html_report_renders_without_overflow_in_a_browser(window: Browser, run: str, tmp_path: Path) -> None:
    events = [*RUNS[run]]
    story = build_timeline("r20260101T000000Z-0001", "prod", events)
    page = tmp_path / "report.html"
    page.write_text(html.render_html(story))
    steps = sum(event["event"] == "intent" for event in events)
    for width in (390, 1280):
        for dark in (False, True):
            window.open(page, width, dark=dark)
            assert window.run(WIDER) == [], width
            assert window.run(CONTRAST) == [], dark
            assert window.run(BROKEN) == [], width
            assert window.run("return document.querySelectorAll('svg.timeline rect').length") == steps
    window.open(page, 700, paper=True)
    assert window.run(WIDER) == []
    closed = "return [...document.querySelectorAll('details pre')].filter(node => !node.getBoundingClientRect().height).length"
    assert window.run(closed) == 0, "on paper nobody can open what is closed"
    assert window.said("browser") == []
    assert {address for address in window.requests() if not address.startswith("data:")} == {page.as_uri()}


def test_html_from_a_node_is_inert_in_a_browser(window: Browser, tmp_path: Path) -> None:
    page = tmp_path / "nasty.html"
    events = [*KILLED, *RESUMED]
    events = [event | {"detail": NASTY, "error": NASTY} if event["event"] == "result" else event for event in events]
    page.write_text(html.render_html(build_timeline("r1", "<b>prod</b>", events)))
    window.open(page, 390)
    assert window.run("return document.querySelectorAll('script, img, iframe, b, link').length") == 0
    assert window.run(WIDER) == []
    assert window.said("browser") == []
