"""A plan that is longer than the terminal goes through the pager; one that fits, or is piped, does not."""

import pytest

from tests.report.screens import seen

PROGRAM = """
from fleetrecover.report.terminal import SafeConsole, print_with_pager
def show(out):
    for number in range({lines}):
        out.print(f"[bold]line {{number}}[/]")
print_with_pager(SafeConsole.for_stream(stderr=False), show)
print("after")
"""
MARKED = "sed 's/line/paged/'"


@pytest.mark.sampled(first=0)
@pytest.mark.parametrize(("lines", "word"), [(10, "line"), (23, "line"), (24, "paged"), (200, "paged")])
def test_only_output_taller_than_the_screen_is_paged(lines: int, word: str) -> None:
    told = seen(PROGRAM.format(lines=lines), environment={"PAGER": MARKED})
    assert told.screens[-1].splitlines() == [*(f"{word} {number}" for number in range(lines)), "after"]


@pytest.mark.sampled(first=0)
@pytest.mark.parametrize("pager", ["no-such-program", "", "true"])
def test_a_missing_or_exiting_pager_causes_no_error(pager: str) -> None:
    told = seen(PROGRAM.format(lines=100), environment={"PAGER": pager})
    assert told.code == 0
    assert told.screens[-1].endswith("after")
    assert ("line 99" in told.screens[-1]) == (pager != "true")
