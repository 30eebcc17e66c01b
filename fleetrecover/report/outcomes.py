"""The display text for a run's outcome, shared by all reports. The journal stores the outcome as a short code."""

import re
from collections.abc import Mapping, Sequence
from typing import Any

from fleetrecover.language import _, code_to_message

MARKS = {"ok": _("ok"), "failed": _("FAIL"), "unknown": _("unknown")}
"""The mark in front of a check, by its status."""
_WORDS = {
    "step done": _("one step done, unfinished"),
    "stopped": _("stopped part-way"),
    "undo-stopped": _("undo stopped part-way"),
    "continuation": _("part of the previous run"),
    "partial": _("partial, unfinished"),
    "check-failed": _("done, check failed"),
}


def format_outcome(outcome: str) -> str:
    """Return the display text of an outcome.

    >>> format_outcome("partial"), format_outcome("recovered")
    ('partial, unfinished', 'recovered')
    """
    return _WORDS.get(outcome) or code_to_message(outcome)


def format_member_shortfall(members: int, missing: int) -> str:
    """Return the suffix for the outcome of a run that ended with fewer members than the inventory has hosts.

    >>> format_member_shortfall(1, 2), format_member_shortfall(3, 0)
    (' (1 of 3 members)', '')
    """
    return _(" ({members} of {total} members)", members=members, total=members + missing) if missing else ""


def format_check_counts(statuses: Sequence[str]) -> str:
    """Return how many checks passed, in the same words for the screen and the reports.

    >>> format_check_counts(["ok", "unknown", "failed"])
    '1 of 3 checks passed, 1 unknown'
    """
    counts = _("{passed} of {total} checks passed", passed=statuses.count("ok"), total=len(statuses))
    unknown = statuses.count("unknown")
    return counts + _(", {count} unknown", count=unknown) if unknown else counts


def format_check_status(check: Mapping[str, Any]) -> str:
    """Return the mark of a check in a journal. Older journals have no `status`, so their detail text decides.

    >>> format_check_status({"ok": True, "detail": "none raised; not known: etcd3 was not reached"})
    'unknown'
    """
    if "status" in check:
        return MARKS.get(str(check["status"]), _("unknown"))
    if not check.get("ok"):
        return MARKS["failed"]
    return _("unknown") if re.search("not known: |not looked at: ", str(check.get("detail"))) else _("ok")
