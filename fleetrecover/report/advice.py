"""The advice that is shown for each failed check."""

from __future__ import annotations

from collections.abc import Mapping

LOOK = "`fleetrecover diagnose` says what to do"

_BY_CHECK: Mapping[str, str] = {
    "members": "`fleetrecover recover` adds the missing members; `fleetrecover diagnose` shows details",
    "healthy": "`fleetrecover diagnose` shows the cause; `fleetrecover recover` repairs what it can",
    "same content": "`fleetrecover verify` once more",
    "revision": "stop writing to the cluster; `fleetrecover diagnose` shows which side has more data",
    "no force flag": "`fleetrecover recover` removes the flag",
    "restart policies": "`fleetrecover recover` restores them",
    "no second container": "`fleetrecover recover` removes the leftover container",
    "no returned member": "`fleetrecover recover` fences it and adds it as a new member",
}


def advice_for(check: str) -> str:
    """Return the advice for the check of that name.

    >>> advice_for("no force flag")
    '`fleetrecover recover` removes the flag'
    """
    return _BY_CHECK.get(check, LOOK)


def without_recover(check: str) -> str:
    """Return the advice for a check when `recover` would do nothing or would refuse.

    >>> without_recover("members")
    '`fleetrecover diagnose` says what to do'
    """
    advice = advice_for(check)
    return LOOK if "`fleetrecover recover`" in advice else advice
