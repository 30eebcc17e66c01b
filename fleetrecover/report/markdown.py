"""Render a run as Markdown for a ticket: the summary, the steps, the checks and the backups."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence

from fleetrecover.report import losses
from fleetrecover.report.outcomes import format_check_status
from fleetrecover.report.summary import build_run_summary, list_remaining_backups
from fleetrecover.report.timeline import Session, Timeline
from fleetrecover.steps.labels import step_display_name
from fleetrecover.util.text import escape_control_chars

_MARKS = re.compile(r"([\\`*_{}\[\]<>#|~!])")


def render_markdown(story: Timeline) -> str:
    return escape_control_chars("\n".join(_render_report_lines(story)) + "\n")


def escape_markdown(text: str) -> str:
    r"""Escape Markdown's special characters, and put the text on one line.

    >>> escape_markdown("a|b\n<c>")
    'a\\|b \\<c\\>'
    """
    return _MARKS.sub(r"\\\1", " ".join(text.split()))


def _render_report_lines(story: Timeline) -> Iterator[str]:
    yield f"# Cluster {escape_markdown(story.cluster)}, run {escape_markdown(story.run)}"
    yield ""
    for title, text in build_run_summary(story):
        yield f"- **{title}**: {escape_markdown(text)}"
    for number, session in enumerate(story.sessions, 1):
        yield from _render_session(session, number, len(story.sessions))
    lying = list_remaining_backups(story)
    if lying:
        yield from ("", "## Backups", "")
        yield from _render_table(("node", "what"), lying)


def _render_session(session: Session, number: int, total: int) -> Iterator[str]:
    which = f" ({number} of {total})" if total > 1 else ""
    yield from (
        "",
        f"## fleetrecover {escape_markdown(session.command)}{which}: {escape_markdown(session.outcome_text)}",
        "",
    )
    yield f"begun {escape_markdown(session.begun)}" + (
        f", ended {escape_markdown(session.ended)}" if session.ended else ""
    )
    if session.error:
        yield from ("", f"**{escape_markdown(session.error)}**")
    if session.losses:
        yield from ("", f"### {escape_markdown(losses.format_losses_heading(session.losses))}", "")
        yield from (
            f"- **{title}**: {escape_markdown(text)}" for title, text in losses.loss_summary_rows(session.losses)
        )
        if objects := losses.lost_object_rows(session.losses):
            yield from ("", *_render_table(losses.COLUMNS, objects))
    if session.acts:
        rows = [
            (
                act.node,
                step_display_name(act.step),
                "" if act.own_seconds is None else f"{act.own_seconds:.1f}",
                act.result_text,
            )
            for act in session.acts
        ]
        yield ""
        yield from _render_table(("node", "step", "seconds", "result"), rows)
    checks = session.report.get("checks") or ()
    if checks:
        yield ""
        rows_of = [(format_check_status(c), str(c.get("name")), str(c.get("detail"))) for c in checks]
        yield from _render_table(("", "check", "result"), rows_of)


def _render_table(names: Sequence[str], rows: Sequence[Sequence[str]]) -> Iterator[str]:
    yield f"| {' | '.join(names)} |"
    yield f"|{'---|' * len(names)}"
    for row in rows:
        yield f"| {' | '.join(escape_markdown(cell) for cell in row)} |"
