"""The output of `check --all`, as text and as JSON."""

from collections.abc import Sequence
from dataclasses import asdict
from typing import Any

from rich.console import Console

from fleetrecover.checks.cluster_row import ClusterRow, worst_exit_code
from fleetrecover.language import Ours, _, code_to_message, pluralize
from fleetrecover.next_steps import NO_ADVICE, Advice, as_advice, then_again
from fleetrecover.report.ending import print_next_steps
from fleetrecover.report.overview import format_database_size
from fleetrecover.report.tables import Column, Row, print_table, print_wrapped

_COLUMNS = (
    Column(_("cluster")),
    Column(_("verdict")),
    Column(_("members"), 1),
    Column("etcd", 2),
    Column(_("database"), 1),
    Column(_("snapshot"), 1),
    Column(_("certs"), 1),
)


def print_cluster_table(out: Console, rows: Sequence[ClusterRow]) -> None:
    """Print how many clusters passed, a row for each with its first problem below, and the next step."""
    passed = sum(row.exit_code == 0 for row in rows)
    answer = _("{healthy} of {clusters} passed", healthy=passed, clusters=pluralize(len(rows), "cluster"))
    print_wrapped(out, answer, style="bold")
    table = [Row(_build_cells(row), {1: "red"} if row.exit_code else {}, _describe_problem(row)) for row in rows]
    print_table(out, _COLUMNS, table)
    print_next_steps(out, advise_on_clusters(rows))


def _build_cells(row: ClusterRow) -> tuple[str, ...]:
    return (
        row.cluster,
        code_to_message(row.verdict) if row.verdict else _("not checked"),
        f"{row.healthy_members}/{row.members}" if row.members else "-",
        ",".join(row.versions) or "-",
        format_database_size(row.database_bytes, row.quota_bytes),
        _format_age(row.snapshot_age_seconds),
        "-" if row.certificate_days is None else _("{days} d", days=row.certificate_days),
    )


def _format_age(seconds: int | None) -> str:
    if seconds is None:
        return "-"
    if seconds < 3600:
        return _("{minutes:,.0f} min", minutes=seconds // 60)
    return _("{hours} h", hours=seconds // 3600) if seconds < 3 * 86400 else _("{days} d", days=seconds // 86400)


def _describe_problem(row: ClusterRow) -> str:
    more = row.errors + row.warnings - 1
    return _("{problem} (and {count} more)", problem=row.first, count=more) if more > 0 else row.error or row.first


def advise_on_clusters(rows: Sequence[ClusterRow]) -> Advice:
    """Return the step for the cluster that decides the exit code."""
    code = worst_exit_code(rows)
    if not code:
        return NO_ADVICE
    worst = next(row for row in rows if row.exit_code == code)
    if not worst.verdict:
        return as_advice(then_again(_("fix the error of {inventory}", inventory=worst.inventory)))
    check = Ours(("check",), inventory=worst.inventory)
    return as_advice(_("see what to do about {cluster}: `{check}`", cluster=worst.cluster, check=check))


def clusters_document(rows: Sequence[ClusterRow]) -> dict[str, Any]:
    return {"schema": 1, "clusters": [asdict(row) | {"versions": list(row.versions)} for row in rows]}
