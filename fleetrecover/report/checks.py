"""The output of `check`, as text and as JSON."""

from collections.abc import Sequence
from dataclasses import asdict
from itertools import zip_longest
from typing import Any

from rich.console import Console

from fleetrecover.checks.table import Checked, CheckReport
from fleetrecover.checks.trial import SnapshotTrial
from fleetrecover.diagnosis.finding import Severity
from fleetrecover.diagnosis.merging import merge_similar_findings
from fleetrecover.diagnosis.suggestions import suggests_recover
from fleetrecover.flows.check import ClusterRow
from fleetrecover.language import _, code_to_message, format_text, join_text, pad_text, pluralize
from fleetrecover.next_steps import NO_ADVICE, Advice
from fleetrecover.records.documents import finding_document
from fleetrecover.report.ending import print_next_steps
from fleetrecover.report.fit import Cut, print_to_fit_screen
from fleetrecover.report.outcomes import MARKS
from fleetrecover.report.tables import Column, Row, print_table, print_wrapped

_MARK = {
    Severity.ERROR: (_("error"), "red"),
    Severity.WARNING: (_("warning"), "yellow"),
    Severity.INFO: (_("note"), ""),
}


def print_check_report(out: Console, report: CheckReport, *, verbose: bool = False) -> None:
    """Print the summary, one line per check with its findings below, and the next steps. Failed checks come first.

    On a short screen, passed checks share a line or are only counted. `verbose` prevents that, and gives each finding its advice.
    """
    advice = report.next_steps
    seen = any(node.reachable for node in report.observed.survey.nodes)

    def show(to: Console, cut: Cut) -> None:
        together = cut.nodes or not seen
        print_wrapped(to, summarize_check_report(report), style="" if report.ok else "bold")
        for each in sorted(report.checked, key=lambda each: not each.has_problems):
            if each.findings or not together:
                _print_check_result(to, each, NO_ADVICE if verbose else advice)
        quiet = [each for each in report.checked if not each.findings]
        if quiet and not seen:
            titles = join_text(", ", (each.check.title for each in quiet))
            print_wrapped(to, _("Unknown, because no host was reachable: {titles}", titles=titles), then=" " * 4)
        for status in (_("unknown"), _("ok")) if seen and together else ():
            if same := [each.check.title for each in quiet if each.status == status]:
                is_counted = cut.reasons and status == "ok"
                titles = pluralize(len(same), "other check") if is_counted else join_text(", ", same)
                print_wrapped(to, titles, first=format_text("{:4} ", code_to_message(status)), then=" " * 5)
        if report.without is not None:
            print_wrapped(to, report.without.answer_text, style="" if report.without.allowed else "bold red")
        print_next_steps(to, advice)

    print_to_fit_screen(out, show, iter(()) if verbose else iter((Cut(nodes=True), Cut(nodes=True, reasons=True))))


def _print_check_result(out: Console, result: Checked, told: Advice) -> None:
    """Print a check with its findings. One keeps its own advice unless `Next` has `told` it, or has `recover` in its place."""
    unseen = (
        _(" (not checked on {unseen})", unseen=", ".join(result.unseen))
        if result.status == "unknown" and not result.blind
        else ""
    )
    print_wrapped(
        out,
        format_text("{}{}", result.check.title, unseen),
        first=pad_text(_("slow") if result.is_slow and result.status == "ok" else MARKS[result.status], 4) + " ",
        then=" " * 5,
        style="bold" if result.has_problems else "",
    )
    findings = merge_similar_findings(result.findings)
    for found, after in zip_longest(findings, findings[1:]):
        mark, style = _MARK[found.severity]
        print_wrapped(out, found.message, first=format_text("  {:7} ", mark), then=" " * 10, style=style)
        is_shared = after is not None and after.advice == found.advice
        is_told = told and (
            suggests_recover(found.advice) or all(step.sentence in told.text for step in found.next_steps.steps)
        )
        if not is_told and found.advice and found.severity is not Severity.INFO and not is_shared:
            print_wrapped(out, found.advice, first=" " * 10 + "→ ", then=" " * 12)


def summarize_check_report(report: CheckReport) -> str:
    """Return the result in one line."""
    failed = sum(1 for each in report.checked if not each.ok)
    if not failed:
        return _("Cluster is {verdict}. No check failed.", verdict=code_to_message(report.verdict.value))
    return _(
        "Cluster is {verdict}. {failed} of {count} checks failed.",
        verdict=report.observed.conclusion.diagnosis.verdict_word,
        failed=failed,
        count=len(report.checked),
    )


def check_document(report: CheckReport) -> dict[str, Any]:
    asked = report.without
    return {
        "schema": 1,
        "cluster": report.observed.survey.fleet.cluster,
        "verdict": report.verdict.value,
        "ok": report.ok,
        "exit_code": report.exit_code,
        "checks": [
            {
                "name": each.check.name,
                "title": each.check.title,
                "ok": each.ok,
                "status": each.status,
                "unseen": list(each.unseen),
                "findings": [finding_document(found) for found in each.findings],
            }
            for each in report.checked
        ],
        "without": None
        if asked is None
        else asdict(asked)
        | {"recoverable": asked.is_recoverable, "provable": asked.is_provably_complete, "why": asked.answer_text},
        "trial": None if report.trial is None else _trial_document(report.trial),
    }


def _trial_document(trial: SnapshotTrial) -> dict[str, Any]:
    return {name: getattr(trial, name) for name in ("ok", "snapshot", "node", "revision", "keys", "seconds", "error")}


def print_cluster_table(out: Console, rows: Sequence[ClusterRow]) -> None:
    """Print one row per cluster, and the number that passed."""
    columns = (
        Column(_("cluster")),
        Column(_("verdict")),
        Column(_("errors"), 1),
        Column(_("warnings"), 1),
        Column(_("first"), 2),
    )
    table = [
        Row(
            (row.cluster, row.verdict or _("not checked"), str(row.errors), str(row.warnings), row.error or row.first),
            {1: "red"} if row.exit_code else {},
        )
        for row in rows
    ]
    print_table(out, columns, table)
    well = sum(row.exit_code == 0 for row in rows)
    print_wrapped(out, _("{healthy} of {clusters} passed", healthy=well, clusters=pluralize(len(rows), "cluster")))


def clusters_document(rows: Sequence[ClusterRow]) -> dict[str, Any]:
    return {"schema": 1, "clusters": [asdict(row) for row in rows]}
