"""The advice that is shown for each failed check."""

from __future__ import annotations

from collections.abc import Mapping

from fleetrecover.language import _

DIAGNOSE_ADVICE = _("`fleetrecover diagnose` says what to do")

_BY_RECOVER: Mapping[str, str] = {
    "members": _("`fleetrecover recover` adds the missing members; `fleetrecover diagnose` shows details"),
    "healthy": _("`fleetrecover diagnose` shows the cause; `fleetrecover recover` repairs what it can"),
    "no force flag": _("`fleetrecover recover` removes the flag"),
    "restart policies": _("`fleetrecover recover` restores them"),
    "no second container": _("`fleetrecover recover` removes the leftover container"),
    "no returned member": _("`fleetrecover recover` fences it and adds it as a new member"),
}
_BY_CHECK: Mapping[str, str] = {
    **_BY_RECOVER,
    "same content": _("run `fleetrecover verify` again"),
    "revision": _("stop writing to the cluster; `fleetrecover diagnose` shows which side has more data"),
}


def failed_check_advice(check: str) -> str:
    """Return the advice for the check of that name.

    >>> failed_check_advice("no force flag")
    '`fleetrecover recover` removes the flag'
    """
    return _BY_CHECK.get(check, DIAGNOSE_ADVICE)


def advice_without_recover(check: str) -> str:
    """Return the advice for a check when `recover` would do nothing or would refuse.

    >>> advice_without_recover("members")
    '`fleetrecover diagnose` says what to do'
    """
    return DIAGNOSE_ADVICE if check in _BY_RECOVER else failed_check_advice(check)
