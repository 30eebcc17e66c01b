"""Convert frozen dataclasses to and from JSON, guided only by their type hints. The data cannot name a class to load.

The supported types are strings, numbers, booleans, None, paths, datetimes, enums, tuples, sets, mappings, dataclasses
and arrays of 32-bit integers. In a union of dataclasses, the `TAG` in the data selects one; one of them may have no
tag. Every error gives the location, such as `survey.nodes[2].log.tail`. The number of values is limited as well as the
size, because a short text can hold many.
"""

import base64
import binascii
import sys
import types
import typing
from array import array
from collections.abc import Callable, Mapping
from dataclasses import MISSING, Field, dataclass, fields, is_dataclass
from datetime import datetime
from enum import Enum
from functools import cache, partial
from pathlib import Path
from typing import Any

from fleetrecover.errors import InputError
from fleetrecover.language import _

DEPTH = 32
VALUES = 2_000_000
"""The maximum number of values decoded. A survey of 200 nodes has about 100,000."""
_PLAIN = (str, int, float, bool)
TYPE = "type"
"""The JSON key that holds a dataclass's TAG."""


class Malformed(InputError):
    """The data does not match its type. The message starts with the location."""


def stored_as(key: str) -> Mapping[str, str]:
    """Return the metadata of a dataclass field whose key in files differs from its name."""
    return {"key": key}


def stored_key(field: Field[Any]) -> str:
    """Return the key under which files have this field."""
    return str(field.metadata.get("key", field.name))


def encode_json_value(value: Any) -> Any:
    """Convert a value to JSON data. Dataclasses become objects, without the fields that equal their default."""
    if value is None or isinstance(value, bool | int | float):
        return value
    if isinstance(value, Enum):
        return value.value
    if isinstance(value, str):
        return value
    if isinstance(value, Path | datetime):
        return str(value) if isinstance(value, Path) else value.isoformat()
    if isinstance(value, array):
        packed = array("I", value)
        return base64.b64encode(_to_little_endian(packed).tobytes()).decode()
    if isinstance(value, Mapping):
        return {str(key): encode_json_value(each) for key, each in value.items()}
    if isinstance(value, tuple | list):
        return [encode_json_value(each) for each in value]
    if isinstance(value, set | frozenset):
        return [encode_json_value(each) for each in sorted(value)]
    if is_dataclass(value):
        tag = _class_tag(type(value))
        return ({TYPE: tag} if tag else {}) | {
            stored_key(f): encode_json_value(each) for f, each in _non_default_fields(value)
        }
    raise TypeError(f"{type(value).__name__} cannot be saved")


def _class_tag(kind: Any) -> str:
    return str(getattr(kind, "TAG", ""))


def _non_default_fields(value: Any) -> list[tuple[Field[Any], Any]]:
    kind: Any = type(value)
    known = field_type_hints(kind)
    pairs = [(f, getattr(value, f.name)) for f in fields(value) if f.name in known]
    return [(f, each) for f, each in pairs if not _is_default(f, each)]


def _is_default(field: Field[Any], value: Any) -> bool:
    if field.default is not MISSING:
        return bool(value == field.default) and type(value) is type(field.default)
    return field.default_factory is not MISSING and bool(value == field.default_factory())


@dataclass
class _Reading:
    left: int

    def count_value(self, place: str) -> None:
        self.left -= 1
        if self.left < 0:
            raise Malformed(_("{place}: more than the limit of {values:,} values", place=place, values=VALUES))


def decode_json_value(data: Any, hint: Any, place: str) -> Any:
    """Convert JSON data to a value of the type `hint`. Raises Malformed."""
    return _decode_value(data, hint, place, _Reading(VALUES))


def _decode_value(data: Any, hint: Any, place: str, state: _Reading) -> Any:
    state.count_value(place)
    if place.count(".") + place.count("[") > DEPTH:
        raise Malformed(_("{place}: nested too deeply", place=place))
    origin, parts = typing.get_origin(hint), typing.get_args(hint)
    if origin in (types.UnionType, typing.Union):
        return _decode_union(data, parts, place, state)
    if hint in _PLAIN:
        return _decode_scalar(data, hint, place)
    if isinstance(hint, type) and issubclass(hint, Enum):
        return _convert_or_raise(lambda: hint(data), data, hint.__name__, place)
    if hint is Path:
        return Path(_decode_scalar(data, str, place))
    if hint is datetime:
        return _convert_or_raise(
            lambda: datetime.fromisoformat(_decode_scalar(data, str, place)), data, "a moment", place
        )
    if is_dataclass(hint):
        return _decode_dataclass(data, hint, place, state)
    if origin is tuple:
        return _decode_tuple(data, parts, place, state)
    if origin is frozenset:
        return frozenset(
            _decode_value(each, parts[0], f"{place}[{n}]", state) for n, each in enumerate(_require_list(data, place))
        )
    if origin in (Mapping, dict):
        return _decode_mapping(data, parts, place, state)
    if origin is array:
        return _decode_uint32_array(data, place)
    raise TypeError(f"{place}: {hint} cannot be read")


def _decode_union(data: Any, parts: tuple[Any, ...], place: str, state: _Reading) -> Any:
    if data is None:
        if type(None) in parts:
            return None
        raise Malformed(_("{place}: the value is null", place=place))
    hints = [part for part in parts if part is not type(None)]
    if len(hints) == 1:
        return _decode_value(data, hints[0], place, state)
    tag = _require_object(data, place).get(TYPE, "")
    hint = next((each for each in hints if _class_tag(each) == tag), None)
    if hint is None:
        raise Malformed(_("{place}.{type}: {tag!r} is not known", place=place, type=TYPE, tag=str(tag)[:40]))
    return _decode_value(data, hint, place, state)


def _decode_scalar(data: Any, hint: type, place: str) -> Any:
    if hint is float and isinstance(data, int) and not isinstance(data, bool):
        return float(data)
    # in Python True is an int
    if not isinstance(data, hint) or (isinstance(data, bool) and hint is not bool):
        raise Malformed(
            _(
                "{place}: expected {kind}, found {found}",
                place=place,
                kind=hint.__name__,
                found=_describe_json_value(data),
            )
        )
    return data


def _convert_or_raise(work: Callable[[], Any], data: Any, wanted: str, place: str) -> Any:
    try:
        return work()
    except ValueError as error:
        raise Malformed(
            _("{place}: {data!r} is not a valid {wanted}", place=place, data=str(data)[:40], wanted=wanted)
        ) from error


def _decode_dataclass(data: Any, kind: Any, place: str, state: _Reading) -> Any:
    table, known = _require_object(data, place), field_type_hints(kind)
    if _class_tag(kind) and table.get(TYPE) == _class_tag(kind):
        table = {key: each for key, each in table.items() if key != TYPE}
    names = {stored_key(f): f.name for f in fields(kind) if f.name in known}
    for key in table:
        if key not in names:
            raise Malformed(_("{place}: {key!r} is not a known key", place=place, key=key[:40]))
    values = {names[key]: _decode_value(table[key], known[names[key]], f"{place}.{key}", state) for key in table}
    missing = [stored_key(f) for f in fields(kind) if f.name not in values and _is_required_field(f)]
    if missing:
        raise Malformed(_("{place}: {missing} is missing", place=place, missing=missing[0]))
    return kind(**values)


@cache
def field_type_hints(kind: Any) -> Mapping[str, Any]:
    """Return the types of a dataclass's fields. Fields that hold `Any`, such as raw node output, are never saved."""
    hints = typing.get_type_hints(kind)
    return {f.name: hints[f.name] for f in fields(kind) if f.init and Any not in typing.get_args(hints[f.name])}


def _is_required_field(field: Field[Any]) -> bool:
    return field.init and field.default is MISSING and field.default_factory is MISSING


def _decode_tuple(data: Any, parts: tuple[Any, ...], place: str, state: _Reading) -> tuple[Any, ...]:
    found = _require_list(data, place)
    if len(parts) == 2 and parts[1] is Ellipsis:
        return tuple(_decode_value(each, parts[0], f"{place}[{n}]", state) for n, each in enumerate(found))
    if len(found) != len(parts):
        raise Malformed(
            _(
                "{place}: expected {parts_count} values, found {found_count}",
                place=place,
                parts_count=len(parts),
                found_count=len(found),
            )
        )
    return tuple(
        _decode_value(each, part, f"{place}[{n}]", state)
        for n, (each, part) in enumerate(zip(found, parts, strict=True))
    )


def _decode_mapping(data: Any, parts: tuple[Any, ...], place: str, state: _Reading) -> dict[Any, Any]:
    made: dict[Any, Any] = {}
    for key, each in _require_object(data, place).items():
        here = f"{place}.{key[:40]}"
        made[_convert_or_raise(partial(int, key), key, "whole number", here) if parts[0] is int else key] = (
            _decode_value(each, parts[1], here, state)
        )
    return made


def _decode_uint32_array(data: Any, place: str) -> array[int]:
    try:
        packed = base64.b64decode(_decode_scalar(data, str, place), validate=True)
    except binascii.Error as error:
        raise Malformed(f"{place}: not base64") from error
    if len(packed) % 4:
        raise Malformed(_("{place}: {count} bytes, not a multiple of 4", place=place, count=len(packed)))
    made = array("I")
    made.frombytes(packed)
    return _to_little_endian(made)


def _to_little_endian(numbers: array[int]) -> array[int]:
    """Convert between native and little-endian byte order."""
    if sys.byteorder == "big":
        numbers = array("I", numbers)
        numbers.byteswap()
    return numbers


def _require_list(data: Any, place: str) -> list[Any]:
    if not isinstance(data, list):
        raise Malformed(_("{place}: expected a list, found {found}", place=place, found=_describe_json_value(data)))
    return data


def _require_object(data: Any, place: str) -> dict[str, Any]:
    if not isinstance(data, dict):
        raise Malformed(_("{place}: expected an object, found {found}", place=place, found=_describe_json_value(data)))
    return data


def _describe_json_value(data: Any) -> str:
    return "null" if data is None else f"{type(data).__name__} {str(data)[:40]!r}"
