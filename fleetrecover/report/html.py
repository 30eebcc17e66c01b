"""Render a run as one self-contained HTML file for a post-mortem, without scripts or external resources.

The page is built as a tree and serialized by the standard library, so text from nodes is always escaped.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any
from xml.etree.ElementTree import Element, SubElement, tostring

from fleetrecover.language import _, code_to_message, format_text, join_text, pluralize
from fleetrecover.language.pages import translate_page
from fleetrecover.report import losses
from fleetrecover.report.outcomes import format_check_status, format_outcome
from fleetrecover.report.summary import build_run_summary, join_sentences, list_remaining_backups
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
    lead = SubElement(body, "p", {"class": "lead"})
    lead.text = "Outcome: "
    style = "bad" if story.outcome not in GOOD else "doubt" if story.member_shortfall_text else "ok"
    SubElement(lead, "span", {"class": style}).text = format_outcome(story.outcome) + story.member_shortfall_text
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
    _add_name_value_table(body, [(title, text) for title, text in build_run_summary(story) if title != "outcome"])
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
    title = f"fleetrecover {session.command}" if session.command else _("Incomplete session")
    SubElement(body, "h2").text = title + (
        _(" (session {number} of {total})", number=number, total=total) if total > 1 else ""
    )
    _add_name_value_table(
        body,
        [
            (_("started"), session.begun),
            (_("ended"), session.ended or session.outcome_text),
            (_("outcome"), format_outcome(session.outcome or "")),
            (_("declared dead"), ", ".join(session.dead)),
            (_("survivor"), session.survivor or ""),
            (_("error"), session.error or ""),
            *_build_result_rows(session.report),
        ],
    )
    if session.diagnosis:
        _add_diagnosis(body, session.diagnosis)
    if session.losses:
        SubElement(body, "h3").text = losses.format_losses_heading(session.losses)
        _add_name_value_table(body, losses.loss_summary_rows(session.losses))
        if objects := losses.lost_object_rows(session.losses):
            _add_table(body, losses.COLUMNS, objects)
    if session.report.get("checks"):
        SubElement(body, "h3").text = _("The final check")
        rows = [(format_check_status(c), c.get("name"), c.get("detail")) for c in session.report["checks"]]
        _add_table(body, ("", _("check"), _("result")), rows)
    if session.acts:
        SubElement(body, "h3").text = _("What was done")
        _add_steps_table(body, session.acts)


def _build_result_rows(report: Mapping[str, Any]) -> list[tuple[str, str]]:
    if not report:
        return []
    named = {
        "revision_before": _("revision before"),
        "revision_after": _("revision after"),
        "seconds_to_writable": _("seconds until writable"),
        "seconds_to_whole": _("seconds until complete"),
        "hash_equal": _("equal hash on all members"),
    }
    if len(report.get("members") or ()) == 1:  # there was nothing to compare
        del named["hash_equal"]
    words = {True: _("yes"), False: _("no")}
    rows = [(title, report[key]) for key, title in named.items() if report.get(key) is not None]
    rows = [(title, words[value] if isinstance(value, bool) else str(value)) for title, value in rows]
    return rows + [(_("left out: {name}", name=name), str(why)) for name, why in (report.get("left_out") or {}).items()]


def _add_diagnosis(body: Element, diagnosis: Mapping[str, Any]) -> None:
    SubElement(body, "h3").text = _("State before the first change")
    SubElement(body, "p").text = format_text("{}: {}", code_to_message(diagnosis.get("verdict")), diagnosis.get("why"))
    choice = diagnosis.get("survivor")
    if choice:
        _add_name_value_table(
            body,
            [
                (_("survivor"), choice.get("name")),
                (_("why"), choice.get("why")),
                (_("proof"), choice.get("proof")),
                (
                    _("WALs read"),
                    _(
                        "{logs_read} of {logs_needed} needed",
                        logs_read=choice.get("logs_read"),
                        logs_needed=choice.get("logs_needed"),
                    ),
                ),
                (_("WALs missing"), ", ".join(choice.get("missing") or ())),
                (_("may be missing"), join_sentences(choice.get("may_miss") or ())),
                (_("reasons"), join_text("; ", choice.get("doubts") or ())),
                (_("what this choice loses"), choice.get("loses") or ""),
            ],
        )
    _add_table(
        body,
        (_("node"), _("reached"), _("container"), "etcd", _("WAL: term, index (commit)"), "revision"),
        [_build_node_cells(node) for node in diagnosis.get("nodes") or ()],
    )
    findings = diagnosis.get("findings") or ()
    if findings:
        rows = [(f.get("severity"), f.get("node") or "", f.get("message"), f.get("advice") or "") for f in findings]
        _add_table(body, ("", _("node"), _("finding"), _("what to do")), rows)


def _build_node_cells(node: Mapping[str, Any]) -> tuple[str, ...]:
    container, etcd, log = node.get("container") or {}, node.get("etcd") or {}, node.get("log") or {}
    is_seen = bool(node.get("reachable")) and not node.get("error")
    no_container = _("none") if is_seen else _("unknown")
    return (
        str(node.get("name")),
        _("yes") if node.get("reachable") else _("no: {error}", error=node.get("error")),
        f"{container.get('name')}: {container.get('state')}" if container else no_container,
        _format_etcd_cell(etcd, container, is_seen=is_seen),
        f"{log.get('term')}, {log.get('index')} ({log.get('commit')})" if log else str(node.get("log_error") or ""),
        str(node.get("revision") if node.get("revision") is not None else ""),
    )


def _format_etcd_cell(etcd: Mapping[str, Any], container: Mapping[str, Any], *, is_seen: bool) -> str:
    if etcd.get("version") and etcd.get("healthy"):
        return _("{etcd}, healthy", etcd=etcd["version"])
    if etcd.get("version"):
        return _("{version}, no leader", version=etcd["version"])
    if not is_seen:
        return _("unknown")
    return _("not responding") if container.get("state") == "running" else _("not running")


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
