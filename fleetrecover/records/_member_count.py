"""How many members a journaled run has ended with."""

from __future__ import annotations

from typing import Any


def count_actual_and_expected(report: Any) -> tuple[int, int] | None:
    """Return (voters that were not left out, expected members), or None if the report has no member list.

    A host that was left out can still be a voter:

    >>> count_actual_and_expected({"members": ["a", "b", "c"], "missing": [], "left_out": {"c": "its key is empty"}})
    (2, 3)
    >>> count_actual_and_expected({"members": ["a", "b"], "missing": ["c"], "left_out": {"c": "declared dead"}})
    (2, 3)
    """
    if not isinstance(report, dict) or not isinstance(report.get("members"), list):
        return None
    voters = _to_name_set(report["members"])
    absent = _to_name_set(report.get("missing")) | _to_name_set(report.get("left_out"))
    return len(voters - absent), len(voters | absent)


def _to_name_set(listed: Any) -> set[str]:
    return set(map(str, listed)) if isinstance(listed, list | dict) else set()
