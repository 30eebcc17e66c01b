"""Advice as it is shown: the command for each failed check, and the operator's `--inventory` in every advised command."""

import re
from collections.abc import Mapping
from pathlib import Path
from shlex import quote

from fleetrecover.language import _
from fleetrecover.language.layout import IN_BACKQUOTES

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

_ON_A_CLUSTER = "check|clean|diagnose|history|hosts|plan|recover|run-config|snapshot|step|survey|undelete|undo|verify"
# A space and one shell word. Inside quotes, a backquote or semicolon does not end the command.
_ARGUMENT = r"""(?: (?:'[^']*'|"[^"]*"|[^\s`'";；])++)"""
_BETWEEN_BACKQUOTES = rf"(?<=`)(?:fleetrecover (?:{_ON_A_CLUSTER})|fab [a-z][a-z-]*){_ARGUMENT}*(?=`)"
# As in "make a new plan: fleetrecover plan", with English or Chinese punctuation.
_BARE_IN_A_HINT = rf"(?:^|(?<=: )|(?<=：))fleetrecover (?:{_ON_A_CLUSTER}){_ARGUMENT}*(?=$|[;；])"
_COMMAND = re.compile(f"{_BETWEEN_BACKQUOTES}|{_BARE_IN_A_HINT}")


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


def add_inventory_option(text: str, inventory: Path | str | None) -> str:
    """Add `--inventory` to each command in a translated text that reads an inventory and names none.

    Without it, a pasted command would read the default inventory, which may be that of another cluster. The option is
    added where a message is shown, so that journals and JSON documents do not depend on the path.
    """
    if not inventory:
        return text

    def add_option(found: re.Match[str]) -> str:
        command = found[0]
        if {"--inventory", "--help"} & set(command.split()):
            return command
        return f"{command} --inventory {quote(str(inventory))}"

    return _COMMAND.sub(add_option, text)


def quote_bare_commands(text: str) -> str:
    """Put backquotes around the commands of a translated hint that have none.

    >>> quote_bare_commands("make a new plan: fleetrecover plan")
    'make a new plan: `fleetrecover plan`'
    """
    return re.sub(f"{IN_BACKQUOTES}|({_BARE_IN_A_HINT})", lambda found: f"`{found[1]}`" if found[1] else found[0], text)
