"""The advice for each failed check."""

from collections.abc import Mapping

from fleetrecover.language import _

DIAGNOSE_ADVICE = _("`{diagnose}` says what to do")

_BY_RECOVER: Mapping[str, str] = {
    "members": _("`{plain_recover}` adds the missing members; `{diagnose}` shows details"),
    "healthy": _("`{diagnose}` shows the cause; `{plain_recover}` repairs what it can"),
    "no force flag": _("`{plain_recover}` removes the flag"),
    "restart policies": _("`{plain_recover}` restores them"),
    "no second container": _("`{plain_recover}` removes the leftover container"),
    "no returned member": _("`{plain_recover}` fences it and adds it as a new member"),
}
_BY_CHECK: Mapping[str, str] = {
    **_BY_RECOVER,
    "same content": _("run `{verify}` again"),
    "revision": _("stop writing to the cluster; `{diagnose}` shows which side has more data"),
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
