"""Render a run as one self-contained HTML file for a post-mortem, without scripts or external resources.

The page is built as a tree and serialized by the standard library, so text from nodes is always escaped.
"""

from collections.abc import Sequence
from typing import Any
from xml.etree.ElementTree import Element, SubElement, tostring

from fleetrecover.language import _, pluralize
from fleetrecover.language.pages import translate_page
from fleetrecover.report import losses, sessions
from fleetrecover.report.headline import build_headline
from fleetrecover.report.outcomes import format_check_counts, format_check_status
from fleetrecover.report.summary import build_run_summary, list_remaining_backups
from fleetrecover.report.svg import draw_members_before_after, draw_timeline
from fleetrecover.report.timeline import Session, StepRecord, Timeline
from fleetrecover.steps.labels import step_display_name
from fleetrecover.util.text import escape_control_chars

STYLE = """
:root { color-scheme: light dark; --ink: #1c2024; --paper: #ffffff; --soft: #545b64; --rule: #dde1e6; --good: #1a7f37;
  --bad: #b42318; --doubt: #7a5600; --bar: #2f6fb5; --bar2: #9cc0e6; }
@media (prefers-color-scheme: dark) { :root { --ink: #e6e8eb; --paper: #16181c; --soft: #a9b0ba; --rule: #3a4048;
  --good: #57c278; --bad: #ff8a7a; --doubt: #e0b74a; --bar: #6aa9ee; --bar2: #2b4b70; } }
* { box-sizing: border-box; }
body { font: 15px/1.45 system-ui, sans-serif; margin: 2rem auto; max-width: 76rem; padding: 0 1rem; color: var(--ink);
  background: var(--paper); overflow-wrap: break-word; }
h1 { font-size: 1.5rem; } h2 { font-size: 1.15rem; margin-top: 2rem; } h3 { font-size: 1rem; }
table { border-collapse: collapse; width: 100%; margin: .5rem 0 1rem; }
th, td { text-align: left; vertical-align: top; padding: .3rem .6rem; border-bottom: 1px solid var(--rule); }
.long { overflow-wrap: anywhere; } th { font-weight: 600; color: var(--soft); }
tbody th, table > tr > th { white-space: nowrap; width: 11rem; } td { min-width: 3.5rem; } .time { white-space: nowrap; }
code, pre { font: 13px/1.4 ui-monospace, monospace; } pre { white-space: pre-wrap; overflow-wrap: anywhere; margin: .2rem 0; }
.ok { color: var(--good); } .bad { color: var(--bad); font-weight: 600; } .doubt { color: var(--doubt); }
.lead { font-size: 1.05rem; } details { margin: .2rem 0; } summary { cursor: pointer; color: var(--soft); }
:focus-visible { outline: 2px solid var(--bar); outline-offset: 2px; }
.scroll { overflow-x: auto; max-width: 100%; margin: .5rem 0; } svg { display: block; font: 14px system-ui, sans-serif; }
svg text { fill: var(--ink); } svg .name { font-weight: 600; } .grid { stroke: var(--rule); }
.stage { stroke: var(--soft); stroke-width: 5; stroke-linecap: round; }
.session { stroke: var(--soft); stroke-dasharray: 4 3; } .bar { stroke: var(--paper); stroke-width: 1; }
.done { fill: var(--bar); } .wait { fill: url(#hatch); } .failed { fill: var(--bad); }
.hatch-ground { fill: var(--bar2); } .hatch-line { fill: var(--bar); }
.few { max-width: 100%; height: auto; }
.member { fill: none; stroke-width: 2; } .well { stroke: var(--good); } .ill { stroke: var(--bad); stroke-dasharray: 5 3; }
@media (max-width: 600px) {
  thead { position: absolute; left: -9999px; } tr { display: block; border-bottom: 1px solid var(--rule); padding: .3rem 0; }
  td, tbody th, table > tr > th { display: block; border: 0; padding: .1rem 0; width: auto; } }
@media print { details > * { display: block; } details::details-content { content-visibility: visible; }
  .scroll { overflow: visible; } .members { max-width: 100%; height: auto; } }
"""

_LONGEST_WORD = 24
GOOD = ("recovered", "healthy", "undone", "cleaned", "restored", "tried", _("step done"))


def render_html(story: Timeline) -> str:
    page = Element("html", lang="en")
    head = SubElement(page, "head")
    SubElement(head, "meta", charset="utf-8")
    SubElement(head, "meta", name="viewport", content="width=device-width, initial-scale=1")
    SubElement(head, "title").text = _("{cluster}: run {run}", cluster=story.cluster, run=story.run)
    SubElement(head, "style").text = STYLE
    body = SubElement(page, "body")
    SubElement(body, "h1").text = _("Cluster {cluster}, run {run}", cluster=story.cluster, run=story.run)
    style = "bad" if story.result not in GOOD else "doubt" if story.member_shortfall_text else "ok"
    SubElement(body, "p", {"class": f"lead {style}"}).text = build_headline(story)
    _add_summary(body, story)
    for number, session in enumerate(story.sessions, 1):
        _add_session(body, session, number, len(story.sessions))
    for cell in page.iter("td"):  # only a cell with a path or an id may become narrower than its words
        if any(len(word) > _LONGEST_WORD for text in cell.itertext() for word in text.split()):
            cell.set("class", f"{cell.get('class', '')} long".strip())
    return (
        "<!doctype html>\n"
        + escape_control_chars(tostring(translate_page(page), encoding="unicode", method="html"))
        + "\n"
    )


def _add_summary(body: Element, story: Timeline) -> None:
    """Add the summary, the diagrams and the list of backups."""
    _add_name_value_table(body, build_run_summary(story))
    draw_members_before_after(body, story)
    if any(session.acts for session in story.sessions):
        SubElement(body, "h2").text = _("Timeline")
        key = SubElement(body, "p")
        key.text = _(
            "A lane for each node, a bar for each step: hatched where it waits, red where it failed or has no result."
        )
        if len(story.sessions) > 1:
            key.text += _(" A dashed line begins each further session; the pauses between them are cut.")
        draw_timeline(body, story)
    lying = list_remaining_backups(story)
    if lying:
        SubElement(body, "h2").text = _("Backups")
        _add_table(body, (_("node"), _("what")), lying)


def _add_session(body: Element, session: Session, number: int, total: int) -> None:
    SubElement(body, "h2").text = sessions.format_session_command(session) + (
        _(" (session {number} of {total})", number=number, total=total) if total > 1 else ""
    )
    _add_name_value_table(body, sessions.build_session_rows(session))
    if session.diagnosis:
        _add_diagnosis(body, session)
    if session.losses:
        SubElement(body, "h3").text = losses.format_losses_heading(session.losses)
        _add_name_value_table(body, losses.loss_summary_rows(session.losses))
        if objects := losses.lost_object_rows(session.losses):
            _add_table(body, losses.COLUMNS, objects)
    if session.checks:
        SubElement(body, "h3").text = _("The final check")
        SubElement(body, "p").text = format_check_counts([format_check_status(check) for check in session.checks])
        _add_table(body, sessions.CHECK_COLUMNS, sessions.build_check_rows(session))
    if session.acts:
        SubElement(body, "h3").text = _("What was done")
        _add_steps_table(body, session.acts)


def _add_diagnosis(body: Element, session: Session) -> None:
    SubElement(body, "h3").text = _("State before the first change")
    SubElement(body, "p").text = sessions.describe_verdict(session.diagnosis)
    if survivor := sessions.build_survivor_rows(session):
        _add_name_value_table(body, survivor)
    _add_table(body, sessions.NODE_COLUMNS, sessions.build_node_rows(session.diagnosis))
    if findings := sessions.build_finding_rows(session.diagnosis):
        _add_table(body, sessions.FINDING_COLUMNS, findings)


def _add_steps_table(body: Element, acts: Sequence[StepRecord]) -> None:
    table = _add_empty_table(body, (_("started"), _("stage"), _("node"), _("step"), _("seconds"), _("result")))
    stage = None
    for act in acts:
        row = SubElement(table, "tr")
        SubElement(row, "td", {"class": "time"}).text = act.at
        for cell in (act.stage if act.stage != stage else "", act.node, step_display_name(act.step)):
            SubElement(row, "td").text = cell
        stage = act.stage
        SubElement(row, "td").text = "" if act.own_seconds is None else f"{act.own_seconds:.1f}"
        result_cell = SubElement(row, "td", {"class": "ok" if act.has_result and act.error is None else "bad"})
        result_cell.text = act.result_text
        for doubt in act.doubts:
            SubElement(result_cell, "div", {"class": "doubt"}).text = _(
                "result was temporarily unknown: {doubt}", doubt=doubt
            )
        if act.commands:
            more = SubElement(result_cell, "details")
            SubElement(more, "summary").text = pluralize(len(act.commands), "command")
            for command in act.commands:
                SubElement(more, "pre").text = command


def _add_name_value_table(body: Element, rows: Sequence[tuple[str, Any]]) -> None:
    table = SubElement(body, "table")
    for name, value in rows:
        if value in ("", None):
            continue
        row = SubElement(table, "tr")
        SubElement(row, "th", scope="row").text = name
        SubElement(row, "td").text = str(value)


def _add_empty_table(body: Element, names: Sequence[str]) -> Element:
    table = SubElement(body, "table")
    row = SubElement(SubElement(table, "thead"), "tr")
    for name in names:
        SubElement(row, "th", scope="col").text = name
    return SubElement(table, "tbody")


def _add_table(body: Element, names: Sequence[str], rows: Sequence[Sequence[Any]]) -> None:
    table = _add_empty_table(body, names)
    for cells in rows:
        row = SubElement(table, "tr")
        for cell in cells:
            style = {"ok": "ok", "FAIL": "bad", "error": "bad", "warning": "doubt", "unknown": "doubt"}.get(str(cell))
            SubElement(row, "td", {"class": style} if style else {}).text = "" if cell is None else str(cell)
