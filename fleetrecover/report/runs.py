"""Print the list of past runs. This is a separate module so that `runs` need not import diagnosis and planning."""

from collections.abc import Sequence

from rich.console import Console

from fleetrecover.language import _
from fleetrecover.report.outcomes import format_outcome
from fleetrecover.report.tables import Column, Row, print_table
lazy from fleetrecover.records.journal import PastRun

_RUN_COLUMNS = (
    Column(_("run")),
    Column(_("command"), 1),
    Column(_("method"), 2),
    Column(_("outcome"), 1),
    Column(_("survivor"), 3),
    Column(_("backups"), 4, droppable=True),
    Column(_("started (UTC)"), 5, droppable=True),  # the id has it too
)


def print_runs(out: Console, runs: Sequence[PastRun]) -> None:
    """Print past runs with their full ids."""
    rows = [
        Row(
            (
                r.run,
                r.command,
                r.method or "",
                format_run_outcome(r),
                r.survivor or "",
                _("deleted") if r.cleaned else "",
                format_journal_time(r.started),
                r.cluster,
                format_journal_time(r.ended or ""),
            )
        )
        for r in runs
    ]
    cluster = Column(_("cluster"), 6, droppable=len({run.cluster for run in runs}) == 1)
    print_table(out, (*_RUN_COLUMNS, cluster, Column(_("ended (UTC)"), 7, droppable=True)), rows)
    if not rows:
        out.print(_("This workstation has no runs."))


def format_journal_time(at: str) -> str:
    """Format a journal timestamp to the second.

    >>> format_journal_time("2026-01-02T12:00:00.123Z")
    '2026-01-02 12:00:00'
    """
    return at[:19].replace("T", " ")


def format_run_outcome(run: PastRun) -> str:
    if run.result is None:
        return _("unfinished")
    of = (
        _(" ({members} of {total})", members=run.members[0], total=run.members[1])
        if run.members and run.members[0] < run.members[1]
        else ""
    )
    return format_outcome(run.result) + of
