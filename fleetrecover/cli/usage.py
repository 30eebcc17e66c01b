"""The parser's most common errors as messages, so that they can be translated. Its other errors stay in English."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from fleetrecover.language import _


def usage_message(error: Any) -> str:
    """Return the text of one of Click's usage errors. The wording is Click's, which differs between its versions."""
    text: str = error.format_message()
    for message in _messages_for(error):
        if text.startswith(message):
            return message + text.removeprefix(message)
    return text


def _messages_for(error: Any) -> Iterator[str]:
    """Yield the messages that the error's text may start with, the longest first."""
    if option := getattr(error, "option_name", None):
        unknown = _("No such option: {option}", option=option)
        if similar := getattr(error, "possibilities", None):
            yield unknown + _(" (Possible options: {options})", options=", ".join(sorted(similar)))
        yield unknown
        yield _("Option {option!r} requires an argument.", option=option)
    if (parameter := getattr(error, "param", None)) is not None:
        name = parameter.get_error_hint(error.ctx)
        yield _("Missing argument {name}.", name=name)
        yield _("Missing option {name}.", name=name)
        yield _("Invalid value for {name}: {reason}", name=name, reason=error.message)


def unknown_command(name: str, commands: list[str]) -> str:
    """Return the message for a command that does not exist, with the commands that have a similar name."""
    from difflib import get_close_matches

    message = _("No such command {name!r}.", name=name)
    if similar := get_close_matches(name, commands):
        message += _(" Did you mean {commands}?", commands=", ".join(map(repr, similar)))
    return message
