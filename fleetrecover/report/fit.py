"""Shorten output to fit the terminal, dropping the least important parts first."""

from collections import Counter
from collections.abc import Callable, Sequence

from rich.cells import cell_len
from rich.console import Console
from rich.text import Text

from fleetrecover.diagnosis.finding import Finding, Severity
from fleetrecover.language import join_text, pluralize, translate

BESIDES = 3
"""Screen rows reserved for the "asking" line before the output and the prompt after it."""
_NOUNS = {Severity.ERROR: "error", Severity.WARNING: "warning", Severity.INFO: "note"}


def print_to_fit_screen(out: Console, show: Callable[[Console, int], None], findings: Sequence[Finding]) -> None:
    """Call `show` with the number of last `findings` that it has to hide to fit the screen.

    An error is never hidden, and a file or pipe gets every finding.
    """
    hidden, most = 0, sum(finding.severity is not Severity.ERROR for finding in findings)
    while out.is_terminal and hidden < most and _count_screen_rows(out, show, hidden) > out.height - BESIDES:
        hidden += 1
    show(out, hidden)


def _count_screen_rows(out: Console, show: Callable[[Console, int], None], hidden: int) -> int:
    """Return the number of screen rows that the output takes."""
    with out.capture() as captured:
        show(out, hidden)
    # A command can be longer than a line, and the terminal wraps it.
    lines = Text.from_ansi(captured.get()).plain.splitlines()
    return sum(max(-(-cell_len(line) // out.width), 1) for line in lines)


def format_severity_counts(findings: Sequence[Finding]) -> str:
    """Count the findings by severity, as text.

    >>> format_severity_counts([Finding(Severity.INFO, None, "a", "b"), Finding(Severity.WARNING, None, "a", "b")])
    '1 warning, 1 note'
    """
    kinds = Counter(finding.severity for finding in findings)
    return translate(join_text(", ", (pluralize(kinds[kind], noun) for kind, noun in _NOUNS.items() if kinds[kind])))
