"""Parse the output of a container runtime's `inspect`, and a run's `containers.json`, which has the same shape."""

from collections.abc import Mapping
from typing import Any

from fleetrecover.errors import FormatError
from fleetrecover.language import _
from fleetrecover.util.parsing import load_json


def parse_inspect_output(text: str, source: str) -> tuple[Mapping[str, Any], ...]:
    """Parse `inspect` documents of containers or images and check their field types. Raises FormatError."""
    value = load_json(text, source)
    if not isinstance(value, list) or not all(isinstance(each, dict) for each in value):
        raise FormatError(_("not a JSON list of objects"), source=source)
    for each in value:
        _check_shape(each, source)
    return tuple(value)


_SHAPE: Mapping[str, type] = {
    **dict.fromkeys(("Id", "Name", "Image", "Created"), str),
    **dict.fromkeys(("State", "Config", "HostConfig", "NetworkSettings"), dict),
    "Mounts": list,
}


def _check_shape(document: Mapping[str, Any], source: str) -> None:
    for key, kind in _SHAPE.items():
        if document.get(key) is not None and not isinstance(document[key], kind):
            raise FormatError(
                _("{key} is not what `inspect` gives: {document!r}", key=key, document=str(document[key])[:80]),
                source=source,
            )
    if not isinstance((document.get("Config") or {}).get("Labels") or {}, dict):
        raise FormatError(_("Labels is not what `inspect` gives"), source=source)


def restart_policy_from_inspect(inspect: Mapping[str, Any]) -> str:
    """The restart policy of an inspect document, as `docker update --restart` takes it."""
    policy = (inspect.get("HostConfig") or {}).get("RestartPolicy") or {}
    name, count = str(policy.get("Name") or "no"), int(policy.get("MaximumRetryCount") or 0)
    return f"{name}:{count}" if name == "on-failure" and count else name


def is_up(state: Mapping[str, Any]) -> bool:
    """Return whether a container with that `State` is running, paused or about to restart."""
    return str(state.get("Status", "")) in ("running", "restarting", "paused")
