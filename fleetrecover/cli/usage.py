"""The parser's most common errors as messages that can be translated, and hints for the habits of other tools."""

from collections.abc import Iterator
from typing import Any
lazy from difflib import get_close_matches

from fleetrecover.language import Ours, _

_USUAL_COMMANDS = {
    "restore": ("recover", "snapshot restore"),
    "status": ("diagnose",),
    "health": ("diagnose",),
    "backup": ("snapshot save",),
    "save": ("snapshot save",),
    "create": ("save", "up"),
    "rollback": ("undo",),
    "ls": ("list", "snapshot list", "runs"),
    "list": ("snapshot list", "runs"),
}
_USUAL_OPTIONS = {"-i": "--inventory FILE", "-y": "--yes CLUSTER", "-o": "--json", "--output": "--json"}
"""What other tools call our commands and options."""


def format_usage_error(error: Any) -> str:
    """Return the text of one of Click's usage errors. The wording is Click's."""
    text: str = error.format_message()
    for message in _candidate_usage_messages(error):
        if text.startswith(message):
            return message + text.removeprefix(message)
    return text


def _candidate_usage_messages(error: Any) -> Iterator[str]:
    """Yield the messages that the error's text may start with, the longest first."""
    if option := getattr(error, "option_name", None):
        unknown = _("No such option: {option}", option=option)
        if similar := getattr(error, "possibilities", None):
            yield unknown + _(" (Possible options: {options})", options=", ".join(sorted(similar)))
        yield unknown
        yield _("Option {option!r} requires an argument.", option=option)
    if (parameter := getattr(error, "param", None)) is not None:
        name = parameter.get_error_hint()
        yield _("Missing argument {name}.", name=name)
        yield _("Missing option {name}.", name=name)
        yield _("Invalid value for {name}: {reason}", name=name, reason=error.message)


def usage_hint(error: Any) -> str:
    """Return the hint for one of Click's usage errors: the option that was probably meant, or the command's own help."""
    option = getattr(error, "option_name", None) or ""
    if option == "--yes" and type(error).__name__ == "BadOptionUsage":
        return _("give the cluster's name, which is `cluster` in the inventory: `--yes CLUSTER`")
    if option in _USUAL_OPTIONS:
        return _("did you mean `{option}`?", option=_USUAL_OPTIONS[option])
    subcommand = error.ctx.command_path.split()[1:] if error.ctx is not None else []
    return _("see `{help}`", help=Ours((*subcommand, "--help")))


def describe_unknown_command(name: str, commands: list[str]) -> str:
    """Return the message for a command that does not exist, with the commands that were probably meant."""
    message = _("No such command {name!r}.", name=name)
    usual = [command for command in _USUAL_COMMANDS.get(name, ()) if command.split()[0] in commands]
    if similar := usual or get_close_matches(name, commands):
        message += _(" Did you mean {commands}?", commands=", ".join(map(repr, similar)))
    return message
