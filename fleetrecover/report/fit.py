"""Shorten output to fit the terminal, dropping the least important parts first."""

from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace

from rich.cells import cell_len
from rich.console import Console
from rich.text import Text

from fleetrecover.diagnosis.finding import Finding, Severity
from fleetrecover.language import join_text, pluralize, translate

BESIDES = 3
"""Screen rows reserved for the "asking" line before the output and the prompt after it."""
_NOUNS = {Severity.ERROR: "error", Severity.WARNING: "warning", Severity.INFO: "note"}


@dataclass(frozen=True)
class Cut:
    """The parts to omit for lack of space. `findings` counts from the last, least severe one."""

    columns: bool = False
    findings: int = 0
    steps: bool = False
    reasons: bool = False
    nodes: bool = False


WHOLE = Cut()


def print_to_fit_screen(out: Console, show: Callable[[Console, Cut], None], cuts: Iterator[Cut]) -> None:
    """Print the first form that fits the screen, or else the shortest. A file or pipe gets the full form."""
    cut = WHOLE
    if out.is_terminal:
        room = out.height - BESIDES
        while _count_screen_rows(out, lambda to, cut=cut: show(to, cut)) > room:  # type: ignore[misc]
            shorter = next(cuts, None)
            if shorter is None:
                break
            cut = shorter
    show(out, cut)


def _count_screen_rows(out: Console, show: Callable[[Console], None]) -> int:
    """Return the number of screen rows that the output takes."""
    with out.capture() as captured:
        show(out)
    # A command can be longer than a line, and the terminal wraps it.
    lines = Text.from_ansi(captured.get()).plain.splitlines()
    return sum(max(-(-cell_len(line) // out.width), 1) for line in lines)


def list_finding_cuts(findings: Sequence[Finding], cut: Cut, least: Severity = Severity.WARNING) -> Iterator[Cut]:
    """Yield cuts that omit one more finding each, starting from the last, up to and including the severity `least`."""
    order = (Severity.INFO, Severity.WARNING, Severity.ERROR)
    gone = sum(order.index(finding.severity) <= order.index(least) for finding in findings)
    for count in range(1, gone + 1):
        yield replace(cut, findings=count)


def format_severity_counts(findings: Sequence[Finding]) -> str:
    """Count the findings by severity, as text.

    >>> format_severity_counts([Finding(Severity.INFO, None, "a", "b"), Finding(Severity.WARNING, None, "a", "b")])
    '1 warning, 1 note'
    """
    kinds = Counter(finding.severity for finding in findings)
    return translate(join_text(", ", (pluralize(kinds[kind], noun) for kind, noun in _NOUNS.items() if kinds[kind])))
