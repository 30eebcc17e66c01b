"""Released printers whose output is now part of the summary above the prompt."""

from __future__ import annotations

from rich.console import Console

from fleetrecover.diagnosis.result import Diagnosis
from fleetrecover.facts import Survey
from fleetrecover.planning.plan import Plan
from fleetrecover.report.confirmation import build_consequence_rows, print_summary
from fleetrecover.report.console import print_stages


def print_last_word(out: Console, survey: Survey, diagnosis: Diagnosis, plan: Plan) -> None:
    """Print the summary above the prompt."""
    print_summary(out, survey, diagnosis, plan)


def last_word(survey: Survey, diagnosis: Diagnosis, plan: Plan) -> tuple[tuple[str, str], ...]:
    """Return the summary's labelled lines, each as one text."""
    return tuple((label, " ".join(lines)) for label, lines in build_consequence_rows(survey, diagnosis, plan))


def print_outline(out: Console, plan: Plan, *, steps: bool = True) -> None:
    """Print one line for each stage of a plan."""
    print_stages(out, [*plan.stages, *([plan.closing] if plan.closing else [])], steps=steps)
