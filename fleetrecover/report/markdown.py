"""Render a run as Markdown for a ticket: the summary, the steps, the checks and the backups."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence

from fleetrecover.report import losses
from fleetrecover.report.outcomes import check_mark
from fleetrecover.report.summary import kept, summary
from fleetrecover.report.timeline import Session, Timeline
from fleetrecover.steps.labels import name_of
from fleetrecover.util.text import visible

_MARKS = re.compile(r"([\\`*_{}\[\]<>#|~!])")


def render(story: Timeline) -> str:
    """Return the Markdown document."""
    return visible("\n".join(_lines(story)) + "\n")


def plain(text: str) -> str:
    r"""Escape Markdown's special characters, and put the text on one line.

    >>> plain("a|b\n<c>")
    'a\\|b \\<c\\>'
    """
    return _MARKS.sub(r"\\\1", " ".join(text.split()))


def _lines(story: Timeline) -> Iterator[str]:
    yield f"# Cluster {plain(story.cluster)}, run {plain(story.run)}"
    yield ""
    for title, text in summary(story):
        yield f"- **{title}**: {plain(text)}"
    for number, session in enumerate(story.sessions, 1):
        yield from _session(session, number, len(story.sessions))
    lying = kept(story)
    if lying:
        yield from ("", "## Backups", "")
        yield from _table(("node", "what"), lying)


def _session(session: Session, number: int, of: int) -> Iterator[str]:
    which = f" ({number} of {of})" if of > 1 else ""
    yield from ("", f"## fleetrecover {plain(session.command)}{which}: {plain(session.told)}", "")
    yield f"begun {plain(session.begun)}" + (f", ended {plain(session.ended)}" if session.ended else "")
    if session.error:
        yield from ("", f"**{plain(session.error)}**")
    if session.losses:
        yield from ("", f"### {plain(losses.heading(session.losses))}", "")
        yield from (f"- **{title}**: {plain(text)}" for title, text in losses.summary_rows(session.losses))
        if objects := losses.object_rows(session.losses):
            yield from ("", *_table(losses.COLUMNS, objects))
    if session.acts:
        rows = [
            (act.node, name_of(act.step), "" if act.own_seconds is None else f"{act.own_seconds:.1f}", act.result)
            for act in session.acts
        ]
        yield ""
        yield from _table(("node", "step", "seconds", "result"), rows)
    checks = session.report.get("checks") or ()
    if checks:
        yield ""
        rows_of = [(check_mark(c), str(c.get("name")), str(c.get("detail"))) for c in checks]
        yield from _table(("", "check", "result"), rows_of)


def _table(names: Sequence[str], rows: Sequence[Sequence[str]]) -> Iterator[str]:
    yield f"| {' | '.join(names)} |"
    yield f"|{'---|' * len(names)}"
    for row in rows:
        yield f"| {' | '.join(plain(cell) for cell in row)} |"
