"""Convert the YAML of etcd's `--config-file` to the equivalent flags.

With that file etcd ignores every other flag and variable. The keys are the flags' names, but for the sections of TLS and of
sockets (etcd `embed/config.go`; `etcd.conf.yml.sample`), and durations are nanoseconds there.
"""

import re
from collections.abc import Mapping
from typing import Any

from fleetrecover.errors import Unsupported
from fleetrecover.language import _
from fleetrecover.util.documents import parse_yaml

SECTIONS = {"client-transport-security": "", "peer-transport-security": "peer-", "socket-options": "socket-"}
PEER_ONLY = {"allowed-cn": "peer-cert-allowed-cn", "allowed-hostname": "peer-cert-allowed-hostname"}
MOST_BYTES = 1 << 20
_DURATION = re.compile(r"(?<!^heartbeat)(?<!^election)-(time|interval|timeout|duration)$")
"""Matches the names of durations. The two settings in milliseconds are plain numbers in both forms."""


def parse_config_file_flags(text: str, path: str) -> dict[str, str]:
    """The settings by the flag's name. Raises Unsupported that names the file and what is wrong with it."""
    if len(text) > MOST_BYTES:
        raise Unsupported(
            _("--config-file={path}: it has more than {most_bytes} MB", path=path, most_bytes=MOST_BYTES >> 20)
        )
    import yaml  # noqa: PLC0415 - it takes longer to load than most of ours, and hardly any etcd has such a file

    try:
        found = parse_yaml(text)
    except (yaml.YAMLError, ValueError, RecursionError) as error:
        mark = getattr(error, "problem_mark", None)
        place = _(", line {line}", line=mark.line + 1) if mark is not None else ""
        raise Unsupported(
            _(
                "--config-file={path}{place}: it is not YAML: {problem}",
                path=path,
                place=place,
                problem=getattr(error, "problem", error),
            )
        ) from error
    if found is None:
        return {}
    if not isinstance(found, Mapping):
        raise Unsupported(_("--config-file={path}: the top level is not a mapping", path=path))
    flags: dict[str, str] = {}
    for key, value in found.items():
        if key in SECTIONS:
            flags |= _section_to_flags(str(key), value, path)
        elif (value_text := _format_flag_value(value)) is not None:
            flags[str(key)] = f"{value_text}ns" if isinstance(value, int) and _DURATION.search(str(key)) else value_text
    return flags


def _section_to_flags(name: str, table: Any, path: str) -> dict[str, str]:
    if table is None:
        return {}
    if not isinstance(table, Mapping):
        raise Unsupported(_("--config-file={path}: {name} is not a mapping", path=path, name=name))
    prefix = SECTIONS[name]
    return {
        PEER_ONLY.get(str(key), f"{prefix}{key}") if prefix else str(key): value_text
        for key, value in table.items()
        if (value_text := _format_flag_value(value)) is not None
    }


def _format_flag_value(value: Any) -> str | None:
    """A value as a flag has it; None for one that is not given."""
    if value is None or value == "":
        return None
    if isinstance(value, bool):
        return "true" if value else "false"
    if isinstance(value, list):
        return ",".join(str(each) for each in value)
    return str(value)
