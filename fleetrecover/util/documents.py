"""Parse TOML, YAML and JSON within the limits of `bounds` on nesting, values and alias expansion."""

import json
import re
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any
lazy import tomllib

lazy import yaml

from fleetrecover import bounds
from fleetrecover.language import _


class OverLimit(ValueError):
    """A document exceeds a limit. The message names the limit; the caller adds the file."""


_LONG_KEY = (
    rf"""(?<![\w-])(?:(?:[\w-]++|"(?:[^"\\\n]|\\.){{0,256}}+"|'[^'\n]*+')[ \t]*+\.[ \t]*+){{{bounds.FILE_DEPTH}}}"""
)


def parse_toml(text: str) -> dict[str, Any]:
    """Return the document. Raises ValueError: OverLimit, or TOMLDecodeError."""
    # tomllib needs quadratic time and memory for the parts of a dotted key
    if text.count(".") >= bounds.FILE_DEPTH and re.search(_LONG_KEY, text):
        raise _too_deep_error(bounds.FILE_DEPTH)
    try:
        found = tomllib.loads(text)
    except RecursionError:
        raise _too_deep_error(bounds.FILE_DEPTH) from None
    _check_depth(found, bounds.FILE_DEPTH)
    return found


def parse_json(
    data: str | bytes, *, values: int = bounds.FILE_JSON_VALUES, depth: int = bounds.FILE_DEPTH, **options: Any
) -> Any:
    """Return the document. Raises ValueError: OverLimit, or JSONDecodeError.

    `values` limits the opening brackets and commas, and `depth` the nesting. `options` are those of `json.loads`.
    """
    if isinstance(data, str):
        containers, commas = data.count("[") + data.count("{"), data.count(",")
    else:
        containers, commas = data.count(b"[") + data.count(b"{"), data.count(b",")
    if containers + commas > values:
        raise OverLimit(_("it has more than the limit of {values:,} values", values=values))
    try:
        found = json.loads(data, **options)
    except RecursionError:
        raise _too_deep_error(depth) from None
    if containers > depth:
        _check_depth(found, depth)
    return found


def _check_depth(document: Any, depth: int) -> None:
    level = [document]
    for __ in range(depth + 1):
        level = [each for each in level if isinstance(each, dict | list)]
        if not level:
            return
        level = [child for each in level for child in (each.values() if isinstance(each, dict) else each)]
    raise _too_deep_error(depth)


def _too_deep_error(depth: int) -> OverLimit:
    return OverLimit(_("it is nested too deeply (the limit is {file_depth} levels)", file_depth=depth))


def parse_yaml(text: str, loader: Any = None) -> Any:
    """Return the document, built by `loader`, a SafeLoader. Raises OverLimit, ValueError and YAMLError."""
    check_yaml_limits(text)
    return yaml.load(text, loader or yaml.SafeLoader)


def check_yaml_limits(text: str) -> None:
    """Measure a document as it would be with its aliases expanded, without building it. Raises OverLimit and YAMLError."""
    try:
        _enforce_yaml_limits(yaml.parse(text, getattr(yaml, "CSafeLoader", yaml.SafeLoader)))
    except yaml.YAMLError, UnicodeError:
        # libyaml is much faster, but the parser that builds the document decides what is valid
        _enforce_yaml_limits(yaml.parse(text, yaml.SafeLoader))


@dataclass
class _Open:
    """A list or mapping that has not ended yet: the count of values before it, and the deepest level reached in it."""

    anchor: str | None
    before: int
    deepest: int


def _enforce_yaml_limits(events: Iterable[Any]) -> None:
    values, stack = 0, [_Open(None, 0, 0)]
    anchors: dict[str | None, tuple[int, int]] = {}  # values and levels
    for event in events:
        levels = 0
        if isinstance(event, yaml.CollectionStartEvent):
            anchors[event.anchor] = (0, bounds.FILE_DEPTH + 1)  # an alias to it from inside never ends
            stack.append(_Open(event.anchor, values, 0))
            values += 1
        elif isinstance(event, yaml.CollectionEndEvent):
            ended = stack.pop()
            levels = ended.deepest - len(stack) + 1
            anchors[ended.anchor] = (values - ended.before, levels)
        elif isinstance(event, yaml.ScalarEvent):
            anchors[event.anchor] = (1 + len(event.value) // 64, 0)
            values += anchors[event.anchor][0]
        elif isinstance(event, yaml.AliasEvent):
            more, levels = anchors.get(event.anchor, (0, 0))
            values += more
        stack[-1].deepest = max(stack[-1].deepest, len(stack) - 1 + levels)
        if stack[-1].deepest > bounds.FILE_DEPTH:
            error = _too_deep_error(bounds.FILE_DEPTH)
            raise OverLimit(_("line {number}: {error}", number=event.start_mark.line + 1, error=error))
        if values > bounds.FILE_YAML_VALUES:
            raise OverLimit(
                _(
                    "line {line}: with its aliases expanded it has more than the limit of {file_yaml_values:,} values",
                    line=event.start_mark.line + 1,
                    file_yaml_values=bounds.FILE_YAML_VALUES,
                )
            )
