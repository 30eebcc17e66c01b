"""The advice that is shown for each failed check."""

from __future__ import annotations

from collections.abc import Mapping

LOOK = "`fleetrecover diagnose` says what to do"

_BY_CHECK: Mapping[str, str] = {
    "members": "`fleetrecover recover` brings in who is missing; `fleetrecover diagnose` says more",
    "healthy": "`fleetrecover diagnose` says why; `fleetrecover recover` mends what can be mended",
    "same content": "`fleetrecover verify` once more",
    "revision": "write nothing more to the cluster; `fleetrecover diagnose` says which side knows more",
    "no force flag": "`fleetrecover recover` takes it away",
    "restart policies": "`fleetrecover recover` gives them back",
    "no second container": "`fleetrecover recover` removes what a reset has left",
    "no returned member": "`fleetrecover recover` fences it, and brings it in as a new member",
}


def advice_for(check: str) -> str:
    """Return the advice for the check of that name.

    >>> advice_for("no force flag")
    '`fleetrecover recover` takes it away'
    """
    return _BY_CHECK.get(check, LOOK)


def without_recover(check: str) -> str:
    """Return the advice for a check when `recover` would do nothing or would refuse.

    >>> without_recover("members")
    '`fleetrecover diagnose` says what to do'
    """
    advice = advice_for(check)
    return LOOK if "`fleetrecover recover`" in advice else advice
