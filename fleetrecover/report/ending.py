"""Print the end of a command: its cause, the facts, and the next steps."""

from collections.abc import Callable, Sequence
from itertools import zip_longest

from rich.console import Console

from fleetrecover.diagnosis.finding import Finding
from fleetrecover.diagnosis.merging import describe_finding
from fleetrecover.endings.triage import Ending
from fleetrecover.language import _, code_to_message, format_text, join_text, pluralize
from fleetrecover.next_steps import Advice
from fleetrecover.report.fit import format_severity_counts, print_to_fit_screen
from fleetrecover.report.tables import print_instructions, print_wrapped

Details = Callable[[Console], None]


def print_ending(out: Console, ending: Ending, *, style: str = "", details: Details | None = None) -> None:
    """Print an ending. `details` prints the command's own facts, such as its table.

    On a small terminal the warnings give way. The cause, the errors and the next steps never do.
    """

    def show(to: Console, cut: int) -> None:
        if ending.cause:
            print_wrapped(to, ending.cause, then="  ", style=style)
        if details is not None:
            details(to)
        shown = len(ending.warnings) - cut
        hidden = [*ending.warnings[shown:], *ending.notes]
        print_findings(to, [*ending.findings, *ending.warnings[:shown]], hidden, len(ending.symptoms))
        for fact in ending.advice.facts:
            print_wrapped(to, fact, then="  ")
        print_next_steps(to, ending.advice)

    print_to_fit_screen(out, show, ending.warnings)


def print_next_steps(out: Console, advice: Advice) -> None:
    """Print `Next`, without the facts. Several steps are numbered."""
    steps = advice.step_texts
    numbers = [f"  {number}. " for number in range(1, len(steps) + 1)] if len(steps) > 1 else ["  "] * len(steps)
    lines = [
        *(("  ", warning) for warning in advice.warnings),
        *zip(numbers, steps, strict=True),
        *(("  ", step.text) for step in advice.later),
    ]
    if not lines:
        return
    out.print()
    print_instructions(out, lines.pop(0)[1] if lines[0][0].isspace() else "", first=_("Next: "), then="  ")
    for first, text in lines:
        print_instructions(out, text, first=first, then=" " * len(first))


def print_findings(out: Console, shown: Sequence[Finding], hidden: Sequence[Finding] = (), symptoms: int = 0) -> None:
    """Print findings, and count the `hidden` ones and the `symptoms`. Neighbours with the same advice share it."""
    for finding, after in zip_longest(shown, shown[1:]):
        print_finding(out, finding, advise=after is None or after.advice != finding.advice)
    counts = [pluralize(symptoms, "symptom")] if symptoms else []
    counts += [format_severity_counts(hidden)] if hidden else []
    if counts:
        left_out = join_text(", ", counts)
        print_wrapped(out, _("{left_out} hidden; diagnose -v shows them.", left_out=left_out), then="  ")


def print_finding(out: Console, finding: Finding, *, advise: bool = True) -> None:
    """Print one finding, followed by its advice if `advise` is set."""
    severity = format_text("  {:7} ", code_to_message(finding.severity.value))
    print_wrapped(out, describe_finding(finding), first=severity, then=" " * 10)
    if finding.advice and advise:
        print_wrapped(out, finding.advice, first="          → ", then=" " * 12)
