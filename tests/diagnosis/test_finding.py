"""The order in which findings are told."""

from __future__ import annotations

from fleetrecover.diagnosis.finding import Finding, Severity, ranked


def test_the_worst_comes_first_and_each_once() -> None:
    error, warning, info = (Finding(each, None, "c", "m") for each in (Severity.ERROR, Severity.WARNING, Severity.INFO))
    assert ranked([info, warning, error, info]) == (error, warning, info)
