"""Convert the YAML of etcd's `--config-file` to the equivalent flags, and choose those that a test copy needs.

With that file etcd ignores every other flag and variable. The keys are the flags' names, but for the sections of TLS and of
sockets (etcd `embed/config.go`; `etcd.conf.yml.sample`), and durations are nanoseconds there.
"""

import re
from collections.abc import Mapping
from typing import Any

lazy import yaml

from fleetrecover.errors import Unsupported
from fleetrecover.language import _
from fleetrecover.util.documents import parse_yaml
from fleetrecover.util.text import parse_version_numbers

SECTIONS = {"client-transport-security": "", "peer-transport-security": "peer-", "socket-options": "socket-"}
PEER_ONLY = {"allowed-cn": "peer-cert-allowed-cn", "allowed-hostname": "peer-cert-allowed-hostname"}
MOST_BYTES = 1 << 20
_DURATION = re.compile(r"(?<!^heartbeat)(?<!^election)-(time|interval|timeout|duration)$")
"""Matches the names of durations. The two settings in milliseconds are plain numbers in both forms."""

_NEEDED_BY_COPY = (
    "name",  # the member's identity
    "data-dir",  # this and the next are then pointed at the copy
    "wal-dir",
    "quota-backend-bytes",  # under a smaller quota, replaying the log raises a NOSPACE alarm
    "max-request-bytes",  # this and the next: the copy accepts the requests that the member does
    "max-txn-ops",
    "max-wals",  # the copy may become the member's data, and must not purge WAL files that the member keeps
)
"""The settings that a test copy needs, and that every etcd from 3.3 to 3.7 has as flags."""
_CHECKPOINTS = ("experimental-enable-lease-checkpoint", "experimental-enable-lease-checkpoint-persist")
"""Together they make etcd store a lease's remaining time when it applies a checkpoint. From 3.6 on it always does."""
_MEMBERSHIP_AND_V2 = (
    "max-learners",  # etcd neither starts with more learners nor applies an entry that adds one
    "v2-deprecation",  # decides whether etcd starts on data that has v2 keys
)
_NEEDED_BY_COPY_IN: Mapping[tuple[int, ...], tuple[str, ...]] = {
    (3, 4): (
        *_CHECKPOINTS,
        "bcrypt-cost",  # 3.4 hashes a password when it applies the entry
        "next-cluster-version-compatible",  # lets it start on the data of 3.5
    ),
    (3, 5): _CHECKPOINTS,
    (3, 6): _MEMBERSHIP_AND_V2,
    (3, 7): _MEMBERSHIP_AND_V2,
}
"""The further settings that a test copy needs, by the minor version of the etcd that boots it."""


def list_settings_needed_by_copy(version: str) -> tuple[str, ...]:
    """Return the settings of a file that a test copy gets. `version` is that of the etcd that boots it, or "" if unknown."""
    return _NEEDED_BY_COPY + _NEEDED_BY_COPY_IN.get(parse_version_numbers(version, 2), ())


def parse_config_file_flags(text: str, path: str) -> dict[str, str]:
    """The settings by the flag's name. Raises Unsupported that names the file and what is wrong with it."""
    if len(text) > MOST_BYTES:
        raise Unsupported(
            _("--config-file={path}: it has more than {most_bytes} MB", path=path, most_bytes=MOST_BYTES >> 20)
        )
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
