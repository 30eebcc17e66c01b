"""The display text for a run's outcome, shared by all reports. The journal stores the outcome as a short code."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any

from fleetrecover.language import _, term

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


def outcome_name(outcome: str) -> str:
    """Return the display text of an outcome.

    >>> outcome_name("partial"), outcome_name("recovered")
    ('partial, unfinished', 'recovered')
    """
    return _WORDS.get(outcome) or term(outcome)


def shortfall(members: int, missing: int) -> str:
    """Return the suffix for the outcome of a run that ended with fewer members than the inventory has hosts.

    >>> shortfall(1, 2), shortfall(3, 0)
    (' (1 of 3 members)', '')
    """
    return _(" ({members} of {total} members)", members=members, total=members + missing) if missing else ""


def check_mark(check: Mapping[str, Any]) -> str:
    """Return the mark of a check in a journal. Older journals have no `status`, so their detail text decides.

    >>> check_mark({"ok": True, "detail": "none raised; not known: etcd3 was not reached"})
    'unknown'
    """
    if "status" in check:
        return MARKS.get(str(check["status"]), _("unknown"))
    if not check.get("ok"):
        return MARKS["failed"]
    return _("unknown") if re.search("not known: |not looked at: ", str(check.get("detail"))) else _("ok")
