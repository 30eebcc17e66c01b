"""The output of `check`, as text and as JSON."""

from collections.abc import Sequence
from dataclasses import asdict
from itertools import zip_longest
from typing import Any

from rich.console import Console

from fleetrecover.checks.table import Checked, CheckReport
from fleetrecover.checks.trial import SnapshotTrial
from fleetrecover.diagnosis.finding import Finding, Severity
from fleetrecover.diagnosis.merging import merge_similar_findings
from fleetrecover.diagnosis.suggestions import suggests_recover
from fleetrecover.endings.next import is_note
from fleetrecover.language import _, code_to_message, format_text, pad_text, pluralize
from fleetrecover.next_steps import NO_ADVICE, Advice
from fleetrecover.records.documents import finding_document
from fleetrecover.report.ending import print_next_steps
from fleetrecover.report.fit import format_severity_counts
from fleetrecover.report.outcomes import MARKS
from fleetrecover.report.tables import print_wrapped

_MARK = {
    Severity.ERROR: (_("error"), "red"),
    Severity.WARNING: (_("warning"), "yellow"),
    Severity.INFO: (_("note"), ""),
}


def print_check_report(out: Console, report: CheckReport, *, verbose: bool = False) -> None:
    """Print the answer, the checks that did not pass with their findings, and the next steps.

    `verbose` adds the other checks and the notes, and gives each finding its advice.
    """
    if report.without is not None:
        print_wrapped(
            out, report.without.answer_text, then="  ", style="bold" if report.without.allowed else "bold red"
        )
    print_wrapped(out, summarize_check_report(report), style="" if report.ok else "bold")
    checked, advice = sorted(report.checked, key=lambda each: not each.has_problems), report.next_steps
    if verbose:
        for each in checked:
            _print_check_result(out, each, each.findings, NO_ADVICE)
    else:
        _print_notable_checks(out, checked, advice)
    print_next_steps(out, advice)


def _print_notable_checks(out: Console, checked: Sequence[Checked], told: Advice) -> None:
    """Print the checks that have something to say. Those that could not look at the same hosts share a line."""
    unknown: dict[tuple[str, ...], list[str]] = {}
    hidden: list[Finding] = []
    for each in checked:
        is_answer = each.is_slow or each.check.name == "trial"  # its note is the result
        shown = tuple(found for found in each.findings if is_answer or not is_note(found))
        hidden += [found for found in each.findings if found not in shown]
        if shown or each.has_problems:
            _print_check_result(out, each, shown, told)
        elif each.status == "unknown":
            unknown.setdefault(each.unseen, []).append(each.check.title)
    for hosts, titles in unknown.items():
        title = titles[0] if len(titles) == 1 else pluralize(len(titles), "check")
        print_wrapped(out, title + _describe_unseen(hosts), first=MARKS["unknown"] + " ", then=" " * 5)
    if hidden:
        print_wrapped(out, _("{left_out} hidden; check -v shows them.", left_out=format_severity_counts(hidden)))


def _describe_unseen(hosts: Sequence[str]) -> str:
    return _(" (not checked on {unseen})", unseen=", ".join(hosts))


def _print_check_result(out: Console, result: Checked, shown: Sequence[Finding], told: Advice) -> None:
    """Print a check with its findings. One keeps its own advice unless `Next` has `told` it, or has `recover` in its place."""
    unseen = _describe_unseen(result.unseen) if result.status == "unknown" else ""
    print_wrapped(
        out,
        format_text("{}{}", result.check.title, unseen),
        first=pad_text(_("slow") if result.is_slow and result.status == "ok" else MARKS[result.status], 4) + " ",
        then=" " * 5,
        style="bold" if result.has_problems else "",
    )
    findings = merge_similar_findings(shown)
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
