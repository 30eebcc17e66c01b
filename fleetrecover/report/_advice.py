"""Repeat the operator's `--inventory` in the commands that a message advises.

Without it, a pasted command would read the default inventory, which may be that of another cluster. The option is added
where a message is shown, so that journals and JSON documents do not depend on the path.
"""

from __future__ import annotations

import re
from pathlib import Path
from shlex import quote

_ON_A_CLUSTER = "check|clean|diagnose|history|hosts|plan|recover|run-config|snapshot|step|survey|undelete|undo|verify"
# A space and one shell word. Inside quotes, a backquote or semicolon does not end the command.
_ARGUMENT = r"""(?: (?:'[^']*'|"[^"]*"|[^\s`'";；])++)"""
_IN_BACKQUOTES = rf"(?<=`)(?:fleetrecover (?:{_ON_A_CLUSTER})|fab [a-z][a-z-]*){_ARGUMENT}*(?=`)"
# As in "make a new plan: fleetrecover plan", with English or Chinese punctuation.
_BARE_IN_A_HINT = rf"(?:^|(?<=: )|(?<=：))fleetrecover (?:{_ON_A_CLUSTER}){_ARGUMENT}*(?=$|[;；])"
_COMMAND = re.compile(f"{_IN_BACKQUOTES}|{_BARE_IN_A_HINT}")


def add_inventory_option(text: str, inventory: Path | str | None) -> str:
    """Add `--inventory` to each command in a translated text that reads an inventory and names none."""
    if not inventory:
        return text

    def add_option(found: re.Match[str]) -> str:
        command = found[0]
        if {"--inventory", "--help"} & set(command.split()):
            return command
        return f"{command} --inventory {quote(str(inventory))}"

    return _COMMAND.sub(add_option, text)
