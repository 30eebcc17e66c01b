"""An Ansible inventory in its INI form, as ansible-core 2.19's plugins/inventory/ini.py reads it."""

import ast
import re
import shlex
import warnings
from dataclasses import dataclass, field
from typing import Any

from fleetrecover import bounds
from fleetrecover.inventory.ansible.groups import Groups, expand_host_pattern
from fleetrecover.language import _

_SECTION = re.compile(r"\[([^:\]\s]+)(?::(\w+))?\]\s*(?:#.*)?")
_GROUP_NAME = re.compile(r"([^\s:\]]+)\s*(?:#.*)?")


@dataclass
class _Reading:
    into: Groups
    section: str = "ungrouped"
    kind: str = "hosts"
    line: int = 0
    declared: set[str] = field(default_factory=lambda: {"all", "ungrouped"})
    wanted: dict[str, tuple[int, str]] = field(default_factory=dict)  # a group that is only mentioned: where, and how


def parse_ini_inventory(text: str, into: Groups) -> None:
    """Add what the text says. Raises ValueError that names the line and what is wrong with it."""
    reading = _Reading(into)
    for number, raw in enumerate(text.splitlines(), 1):
        line = raw.strip()
        reading.line = number
        if not line or line[0] in "#;":
            continue
        try:
            _parse_ini_line(reading, line)
        except ValueError as error:
            raise ValueError(_("line {number}: {error}", number=number, error=error)) from error
    for name, (number, how) in reading.wanted.items():
        if name not in reading.declared:
            raise ValueError(
                _(
                    "line {number}: [{section}] refers to the undefined group {name}. Add a line [{name}]",
                    number=number,
                    section=how,
                    name=name,
                )
            )


def _parse_ini_line(reading: _Reading, line: str) -> None:
    header = _SECTION.fullmatch(line)
    if header is not None:
        _start_section(reading, header[1], header[2] or "hosts", f"{header[1]}:{header[2]}")
    elif line.startswith("[") and line.endswith("]"):
        raise ValueError(
            _("{line} is not a section header: write [group], [group:vars] or [group:children]", line=line)
        )
    elif reading.kind == "children":
        name = _GROUP_NAME.fullmatch(line)
        if name is None:
            raise ValueError(_("{line} is not the name of a group", line=line))
        reading.into.get_or_create_group(reading.section).children.setdefault(name[1])
        reading.wanted.setdefault(name[1], (reading.line, f"{reading.section}:children"))
    elif reading.kind == "vars":
        key, found, value = line.partition("=")
        if not found:
            raise ValueError(_("{line}: expected key=value", line=line))
        reading.into.get_or_create_group(reading.section).variables[key.strip()] = parse_ini_value(value.strip())
    else:
        _parse_host_line(reading, line)


def _start_section(reading: _Reading, name: str, kind: str, written: str) -> None:
    if kind not in ("hosts", "children", "vars"):
        raise ValueError(
            _("[{written}] is of an unknown kind: write [group], [group:vars] or [group:children]", written=written)
        )
    reading.section, reading.kind = name, kind
    reading.into.get_or_create_group(name)
    if kind == "vars":
        reading.wanted.setdefault(name, (reading.line, written))
    else:
        reading.declared.add(name)


def _parse_host_line(reading: _Reading, line: str) -> None:
    if len(line) > bounds.INI_HOST_LINE:
        raise ValueError(_("a host's line may have at most {limit:,} characters", limit=bounds.INI_HOST_LINE))
    words = shlex.split(line, comments=True)
    if not words:
        return
    hosts, port = expand_host_pattern(words[0])
    variables: dict[str, Any] = {}
    for word in words[1:]:
        key, found, value = word.partition("=")
        if not found:
            raise ValueError(_("{word}: expected key=value after the host name", word=word))
        variables[key] = parse_ini_value(value)
    for host in hosts:
        reading.into.add_host(reading.section, host, port, variables)


def parse_ini_value(text: str) -> Any:
    """A value: what Python's literals say (so a number ends before a comment), else the text as it is.

    >>> parse_ini_value("2222 # moved"), parse_ini_value("yes"), parse_ini_value('"a b"')
    (2222, 'yes', 'a b')
    """
    try:
        with warnings.catch_warnings():
            warnings.simplefilter("ignore", SyntaxWarning)
            return ast.literal_eval(text)
    except ValueError, SyntaxError, MemoryError, RecursionError:
        return text
