"""The post-mortem's pictures, summary and ticket: as many bars as steps, nothing loaded, readable in light and dark."""

import re
from html.parser import HTMLParser
from typing import Any

import pytest

from fleetrecover.report import html, markdown
from fleetrecover.report.summary import build_run_summary, list_members_before_after, list_remaining_backups
from fleetrecover.report.svg import GAP, lay_out_step_bars
from fleetrecover.report.timeline import Timeline, build_timeline
from fleetrecover.steps.labels import step_display_name
from tests.report.builders import CHOICE, KILLED, LOST, NASTY, RESUMED, WHOLE, at, begin, step


class Page(HTMLParser):
    def __init__(self, text: str) -> None:
        super().__init__()
        self.tags: list[tuple[str, dict[str, str | None]]] = []
        self.open: list[str] = []
        self.feed(text)

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        self.tags.append((tag, dict(attrs)))

    def named(self, tag: str) -> list[dict[str, str | None]]:
        return [found for name, found in self.tags if name == tag]


def bars(page: Page) -> list[str]:
    return [str(rect["class"]) for rect in page.named("rect")]


@pytest.mark.parametrize("events", [WHOLE, [*KILLED, *RESUMED], KILLED[1:], [begin()], []])
def test_the_timeline_has_one_bar_per_step_and_loads_nothing_external(events: list[dict[str, Any]]) -> None:
    story = build_timeline("r1", "prod", events)
    text = html.render_html(story)
    page = Page(text)
    assert len(bars(page)) == sum(len(session.acts) for session in story.sessions)
    assert not re.search(r"https?:|@import|url\((?!#hatch\))", text)
    assert not {tag for tag, _ in page.tags} & {"script", "link", "img", "iframe", "object"}


def test_waiting_failed_and_interrupted_steps_are_marked() -> None:
    assert bars(Page(html.render_html(build_timeline("r1", "prod", WHOLE)))).count("bar wait") == 1
    killed = html.render_html(build_timeline("r1", "prod", [*KILLED, *RESUMED]))
    assert bars(Page(killed)) == ["bar done", "bar failed", "bar failed"]
    assert "no result: the run was interrupted here" in killed


def test_bars_match_their_steps_times_and_stay_inside_the_picture() -> None:
    story = build_timeline("r1", "prod", WHOLE)
    found, _, length = lay_out_step_bars(story)
    assert [(bar.act.node, bar.start, bar.end) for bar in found] == [
        ("etcd1", 0, 2),
        ("etcd2", 0, 4),
        ("etcd1", 4, 4.5),
        ("etcd1", 5, 15),
    ]
    assert length == 15
    for rect in Page(html.render_html(story)).named("rect"):
        left, width = (float(str(rect[name]).removesuffix("%")) for name in ("x", "width"))
        assert left >= 0 and width > 0 and left + width <= 100.01


@pytest.mark.parametrize(
    ("seconds", "ticks"),
    [
        (2.0, ["0.0 s", "0.5 s", "1.0 s", "1.5 s", "2.0 s"]),
        (14.0, ["0 s", "5 s", "10 s"]),
        (3600.0, ["0 s", "600 s", "1,200 s", "1,800 s", "2,400 s", "3,000 s", "3,600 s"]),
    ],
)
def test_the_time_axis_has_round_ticks(seconds: float, ticks: list[str]) -> None:
    text = html.render_html(build_timeline("r1", "prod", [begin(), *step(0, "Fence", "etcd1", seconds)]))
    assert re.findall(r'text-anchor="\w+">([^<]*)<', text) == ticks


def test_separate_fab_tasks_share_one_timeline_with_shortened_pauses() -> None:
    tasks = []
    for hour, name in enumerate(("fence", "keep-data", "reset")):
        for found in [
            at(0, "begin", command=f"fab {name}"),
            *step(1, "Fence", "etcd1", 2.0),
            at(4, "end", outcome="step done"),
        ]:
            tasks.append(found | {"at": found["at"].replace("T00", f"T{hour:02}")})
    story = build_timeline("r1", "prod", tasks)
    _, begins, length = lay_out_step_bars(story)
    assert (begins, length) == ([0, 2 + GAP, 4 + 2 * GAP], 6 + 2 * GAP)
    page = Page(html.render_html(story))
    assert [svg["class"] for svg in page.named("svg")] == ["timeline"]


def test_every_picture_has_a_label_and_keyboard_access() -> None:
    page = Page(html.render_html(build_timeline("r1", "prod", WHOLE)))
    pictures = page.named("svg")
    assert [str(svg["class"]).split()[0] for svg in pictures] == ["members", "members", "timeline"]
    assert all(svg["role"] == "img" and svg["aria-label"] for svg in pictures)
    assert "etcd3: unreachable" in str(pictures[0]["aria-label"])
    regions = [div for div in page.named("div") if div.get("class") == "scroll"]
    assert len(regions) == 2, "the run in time is as wide as the page"
    assert all(div["tabindex"] == "0" and div["aria-label"] for div in regions)
    assert page.named("html")[0]["lang"] == "en"


def colours(block: str) -> dict[str, str]:
    return dict(re.findall(r"--(\w+): (#[0-9a-f]{6})", block))


def luminance(colour: str) -> float:
    """As WCAG 2.1 defines it."""
    parts = [int(colour[at : at + 2], 16) / 255 for at in (1, 3, 5)]
    red, green, blue = (part / 12.92 if part <= 0.03928 else ((part + 0.055) / 1.055) ** 2.4 for part in parts)
    return 0.2126 * red + 0.7152 * green + 0.0722 * blue


@pytest.mark.parametrize("scheme", [0, 1])
def test_text_is_readable_in_light_and_dark(scheme: int) -> None:
    found = colours(re.findall(r":root \{(.*?)\}", html.STYLE, re.S)[scheme])
    for name, least in {"ink": 7, "soft": 4.5, "good": 4.5, "bad": 4.5, "doubt": 4.5, "bar": 3}.items():
        light, dark = sorted((luminance(found[name]), luminance(found["paper"])), reverse=True)
        assert (light + 0.05) / (dark + 0.05) >= least, name


# --- the summary and the ticket ---


def told(events: list[dict[str, Any]]) -> dict[str, str]:
    return dict(build_run_summary(build_timeline("r1", "prod", events)))


def test_the_summary_gives_survivor_data_loss_and_revision() -> None:
    found = told(WHOLE)
    assert found["survivor"] == "etcd1: its log is the longest"
    assert found["what may be lost"].startswith("nothing: provably complete")
    assert "read or not, ignores fsync, is an older copy, was refilled after a wipe" in found["what may be lost"]
    assert "writable again at 2026-01-01 00:00:20 UTC, 20 s later" in found["downtime"]
    assert (found["revision"], found["content"]) == ("61, before 61", "the same on all members, by its hash")


def test_an_unproven_recovery_is_not_summarised_as_lossless() -> None:
    doubtful = CHOICE | {
        "proof": "best-available",
        "missing": ["etcd2"],
        "may_miss": ["The window is unknown.", "etcd2 may have had more writes"],
    }
    found = told([begin(diagnosis=LOST | {"survivor": doubtful})])
    assert (
        "not proven complete: writes that only etcd2 held. The window is unknown. etcd2 may have had more writes."
        in found["what may be lost"]
    )
    assert "does not show it writable" in found["downtime"]
    overridden = CHOICE | {"loses": "entries 5 to 9"}
    assert "entries 5 to 9" in told([begin(diagnosis=LOST | {"survivor": overridden})])["what may be lost"]


def test_a_repair_is_summarised_without_data_loss_or_downtime() -> None:
    found = told([begin(diagnosis=LOST | {"verdict": "degraded", "remedy": "repair"})])
    assert found["what may be lost"] == "nothing: no data was reset"
    assert "downtime" not in found


def test_member_states_are_shown_before_and_after_the_run() -> None:
    before, after = list_members_before_after(build_timeline("r1", "prod", WHOLE))
    assert [state for _, state, _ in before] == ["no leader", "no data", "unreachable"]
    assert [(name, well) for name, _, well in after] == [("etcd1", True), ("etcd2", True), ("etcd3", False)]


def test_each_stage_is_named_in_the_picture() -> None:
    assert ">Fence every node</text>" in html.render_html(build_timeline("r1", "prod", WHOLE))


def test_a_container_that_was_started_again_is_no_backup() -> None:
    events = [*WHOLE[:-1], *step(20, "Fence", "etcd3", 1.0, detail="etcd.old, etcd-fix.old")]
    for node in ("etcd1", "etcd3"):
        events += step(22, "StartOriginal", node, 1.0, detail="etcd, restart policy always")
    assert list_remaining_backups(build_timeline("r1", "prod", events)) == [
        ("etcd2", "etcd.old"),
        ("etcd3", "etcd-fix.old"),
        ("etcd1", "/var/lib/etcd.fleetrecover/r1/original"),
    ]


def test_backups_are_listed_until_they_are_cleaned() -> None:
    story = build_timeline("r1", "prod", WHOLE)
    assert ("etcd1", "/var/lib/etcd.fleetrecover/r1/original") in list_remaining_backups(story)
    cleaned = [*WHOLE, at(40, "begin", command="clean"), at(41, "end", outcome="cleaned")]
    assert list_remaining_backups(build_timeline("r1", "prod", cleaned)) == []


def test_the_markdown_report_lists_each_step_and_escapes_markup() -> None:
    nasty: Timeline = build_timeline(
        NASTY, NASTY, [*WHOLE[:-1], *step(20, "Join", "etcd2", 1.0, error=f"a|b\n# {NASTY}")]
    )
    text = markdown.render_markdown(nasty)
    rows = [line for line in text.partition("### What was done")[2].splitlines() if line.startswith("| etcd")]
    assert len(rows) == 5 + len(list_remaining_backups(nasty))
    assert f"| etcd1 | {step_display_name('AwaitQuorum')} | 10.0 | done |" in rows
    assert all(len(re.findall(r"(?<!\\)\|", row)) in (3, 5) for row in rows)
    assert not re.search(r"(?<!\\)<", text)
