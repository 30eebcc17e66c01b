"""Released printers whose output is now part of the summary above the prompt, or of an ending."""

from __future__ import annotations

from collections.abc import Sequence

from rich.console import Console

from fleetrecover.cluster.options import Remedy
from fleetrecover.diagnosis.result import Diagnosis
from fleetrecover.facts import Survey
from fleetrecover.language import format_text
from fleetrecover.planning.conclusion import Conclusion, Diagnosed
from fleetrecover.planning.ending import CLEAN_FINISHED
from fleetrecover.planning.plan import Plan
from fleetrecover.planning.triage import end_with_advice, end_with_diagnosis
from fleetrecover.report.confirmation import build_consequence_rows, print_summary
from fleetrecover.report.console import print_run_commands, print_stages, print_verification_checks
from fleetrecover.report.ending import print_ending, print_findings
from fleetrecover.report.overview import print_labelled
from fleetrecover.report.tables import print_wrapped


def print_last_word(out: Console, survey: Survey, diagnosis: Diagnosis, plan: Plan) -> None:
    """Print the summary above the prompt."""
    print_summary(out, survey, diagnosis, plan)


def last_word(survey: Survey, diagnosis: Diagnosis, plan: Plan) -> tuple[tuple[str, str], ...]:
    """Return the summary's labelled lines, each as one text."""
    return tuple((label, " ".join(lines)) for label, lines in build_consequence_rows(survey, diagnosis, plan))


def print_outline(out: Console, plan: Plan, *, steps: bool = True) -> None:
    """Print one line for each stage of a plan."""
    print_stages(out, [*plan.stages, *([plan.closing] if plan.closing else [])], steps=steps)


def print_labelled_rows(out: Console, words: Sequence[tuple[str, str]]) -> None:
    """Print labelled lines above a confirmation prompt."""
    for label, text in words:
        print_labelled(out, label, [text], style="bold")


def print_findings_above_ending(out: Console, diagnosed: Diagnosed, message: str, hint: str) -> None:
    """Print the errors and warnings beside the cause."""
    ending = end_with_diagnosis(diagnosed.survey, diagnosed.diagnosis)
    print_findings(out, [*ending.findings, *ending.warnings])


def print_next_step(out: Console, diagnosis: Diagnosis, text: str) -> None:
    """Print `text`, which says what to type next."""
    print_wrapped(out, text, then="  ")


def print_verify_result(out: Console, conclusion: Conclusion, *, verbose: bool = False) -> None:
    """Print the checks of `verify`, its verdict and what to type next."""
    diagnosis = conclusion.diagnosis
    recovers = diagnosis.remedy not in (Remedy.NONE, Remedy.BLOCKED)
    print_verification_checks(out, conclusion.verification, recovers=recovers)
    print_wrapped(out, format_text("{}: {}", diagnosis.verdict_word, diagnosis.why))
    print_wrapped(out, conclusion.next, then="  ")


def print_follow_up(
    out: Console, run: str, *, backups: bool, complete: bool = True, remaining: str = "", cleaning: str = CLEAN_FINISHED
) -> None:
    """Print the commands for after a run: its report, the `cleaning` of its `backups`, and the `remaining` work."""
    print_run_commands(out, run, cleaning if backups and complete else "")
    print_ending(out, end_with_advice("", remaining))


def find_overlong_reason(out: Console, survey: Survey, diagnosis: Diagnosis) -> str:
    """Return the part of the reason that `print_verdict` leaves out, which is none."""
    return ""
