"""How many members a journaled run has ended with."""

from __future__ import annotations

from typing import Any


def member_count(report: Any) -> tuple[int, int] | None:
    """Return (voters that were not left out, expected members), or None if the report has no member list.

    A host that was left out can still be a voter:

    >>> member_count({"members": ["a", "b", "c"], "missing": [], "left_out": {"c": "its key is empty"}})
    (2, 3)
    >>> member_count({"members": ["a", "b"], "missing": ["c"], "left_out": {"c": "declared dead"}})
    (2, 3)
    """
    if not isinstance(report, dict) or not isinstance(report.get("members"), list):
        return None
    voters = _names(report["members"])
    absent = _names(report.get("missing")) | _names(report.get("left_out"))
    return len(voters - absent), len(voters | absent)


def _names(listed: Any) -> set[str]:
    return set(map(str, listed)) if isinstance(listed, list | dict) else set()
