"""An answer that fits on the terminal: what matters less is left out first, and the command that shows all is named."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace

from rich.cells import cell_len
from rich.console import Console
from rich.text import Text

from fleetrecover.diagnosis.finding import Finding, Severity
from fleetrecover.language import told
from fleetrecover.util.text import counted

BESIDES = 3
"""Rows of the screen that are not the answer's: who is asked, before it; a question or the next prompt, after it."""
_NOUNS = {Severity.ERROR: "error", Severity.WARNING: "warning", Severity.INFO: "note"}


@dataclass(frozen=True)
class Cut:
    """What is left out for want of room. `findings`: so many, from the last and least on."""

    columns: bool = False
    findings: int = 0
    steps: bool = False
    reasons: bool = False
    nodes: bool = False


WHOLE = Cut()


def fitting(out: Console, show: Callable[[Console, Cut], None], cuts: Iterator[Cut]) -> None:
    """Print the first form that the screen has room for, else the shortest; for a file or a pipe, all."""
    cut = WHOLE
    if out.is_terminal:
        room = out.height - BESIDES
        while _rows(out, lambda to, cut=cut: show(to, cut)) > room:  # type: ignore[misc]
            shorter = next(cuts, None)
            if shorter is None:
                break
            cut = shorter
    show(out, cut)


def _rows(out: Console, show: Callable[[Console], None]) -> int:
    """How many rows of the screen it takes."""
    with out.capture() as captured:
        show(out)
    # a command may be longer than a line: the terminal breaks it
    return sum(max(-(-cell_len(line) // out.width), 1) for line in _bare(captured.get()).splitlines())


def _bare(text: str) -> str:
    return Text.from_ansi(text).plain


def of_findings(findings: Sequence[Finding], cut: Cut, least: Severity = Severity.WARNING) -> Iterator[Cut]:
    """Ever fewer of them, from the last on: all notes, and with `least` WARNING all warnings; errors stay."""
    order = (Severity.INFO, Severity.WARNING, Severity.ERROR)
    gone = sum(order.index(finding.severity) <= order.index(least) for finding in findings)
    for count in range(1, gone + 1):
        yield replace(cut, findings=count)


def left_out(findings: Sequence[Finding]) -> str:
    """How many of which kind.

    >>> left_out([Finding(Severity.INFO, None, "a", "b"), Finding(Severity.WARNING, None, "a", "b")])
    '1 warning, 1 note'
    """
    kinds = Counter(finding.severity for finding in findings)
    return told(", ".join(counted(kinds[kind], noun) for kind, noun in _NOUNS.items() if kinds[kind]))
