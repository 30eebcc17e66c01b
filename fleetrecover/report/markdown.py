"""Render a run as Markdown for a ticket: the summary, the diagnosis, the steps, the checks and the backups."""

import re
from collections.abc import Iterator, Sequence

from fleetrecover.report import losses, sessions
from fleetrecover.report.headline import build_headline
from fleetrecover.report.outcomes import format_check_counts, format_check_status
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
    yield from ("", escape_markdown(build_headline(story)), "")
    yield from _render_list(build_run_summary(story))
    for number, session in enumerate(story.sessions, 1):
        yield from _render_session(session, number, len(story.sessions))
    lying = list_remaining_backups(story)
    if lying:
        yield from ("", "## Backups", "")
        yield from _render_table(("node", "what"), lying)


def _render_session(session: Session, number: int, total: int) -> Iterator[str]:
    which = f" ({number} of {total})" if total > 1 else ""
    command = escape_markdown(sessions.format_session_command(session))
    yield from ("", f"## {command}{which}: {escape_markdown(session.outcome_text)}", "")
    yield from _render_list(sessions.build_session_rows(session))
    if session.diagnosis:
        yield from _render_diagnosis(session)
    if session.losses:
        yield from ("", f"### {escape_markdown(losses.format_losses_heading(session.losses))}", "")
        yield from _render_list(losses.loss_summary_rows(session.losses))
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
        yield from ("", "### What was done", "")
        yield from _render_table(("node", "step", "seconds", "result"), rows)
    if session.checks:
        counts = format_check_counts([format_check_status(check) for check in session.checks])
        yield from ("", "### The final check", "", counts, "")
        yield from _render_table(sessions.CHECK_COLUMNS, sessions.build_check_rows(session))


def _render_diagnosis(session: Session) -> Iterator[str]:
    diagnosis = session.diagnosis
    yield from ("", "### State before the first change", "", escape_markdown(sessions.describe_verdict(diagnosis)))
    if survivor := sessions.build_survivor_rows(session):
        yield from ("", *_render_list(survivor))
    yield from ("", *_render_table(sessions.NODE_COLUMNS, sessions.build_node_rows(diagnosis)))
    if findings := sessions.build_finding_rows(diagnosis):
        yield from ("", *_render_table(sessions.FINDING_COLUMNS, findings))


def _render_list(rows: Sequence[tuple[str, str]]) -> Iterator[str]:
    for title, text in rows:
        if text:
            yield f"- **{escape_markdown(title)}**: {escape_markdown(text)}"


def _render_table(names: Sequence[str], rows: Sequence[Sequence[str]]) -> Iterator[str]:
    yield f"| {' | '.join(names)} |"
    yield f"|{'---|' * len(names)}"
    for row in rows:
        yield f"| {' | '.join(escape_markdown(cell) for cell in row)} |"
