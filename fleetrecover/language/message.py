"""A string that remembers the template and the fields it was rendered from."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Mapping

FIELD = re.compile(r"(?<![{$])\{([a-z_][a-z_0-9]*)(?::([^{}]*))?\}")
"""A named field in a template: `{node}`, `{size:,.0f}` with a format, or `{one:is|are}` with two wordings."""


class Message(str):
    """English text that can be translated by its template, and whose fields can be inspected without parsing it.

    A field with two wordings takes a bool: true selects the first. Fields that the template does not name are dropped.

    >>> Message("{hosts} {one:is|are} {size:,} MB behind", hosts="etcd2", one=True, size=1200)
    'etcd2 is 1,200 MB behind'

    `+` and `joined` keep the fields. An f-string or `str.join` returns plain text without them.
    """

    template: str
    fields: Mapping[str, object]

    def __new__(cls, template: str, /, **fields: object) -> Message:
        """Render the template. Raises KeyError if it names a field that was not given."""
        self = super().__new__(cls, FIELD.sub(lambda field: _render(field, fields), template))
        self.template = template
        self.fields = {name: fields[name] for name, _ in FIELD.findall(template)}
        return self

    def __getnewargs_ex__(self) -> tuple[tuple[str], Mapping[str, object]]:
        """Let `copy` and `pickle` render it again."""
        return (self.template,), self.fields

    def __add__(self, other: str) -> str:
        """Append text and keep the fields of both."""
        return joined("", (self, other)) if other else self

    def __radd__(self, other: str) -> str:
        """Prepend text and keep the fields of both."""
        return joined("", (other, self)) if other else self

    def rendered_fields(self) -> list[str]:
        """Return the text of each field, in the order of the template."""
        return [_render(field, self.fields) for field in FIELD.finditer(self.template)]


def _render(field: re.Match[str], fields: Mapping[str, object]) -> str:
    value, spec = fields[field[1]], field[2] or ""
    if "|" in spec:
        return spec.split("|")[0 if value else 1]
    return value if isinstance(value, str) and not spec else format(value, spec)


def joined(separator: str, parts: Iterable[str]) -> Message:
    """Join texts like `str.join`, and keep their fields."""
    fields = {f"part{index}": part for index, part in enumerate(parts)}
    return Message(separator.join(f"{{{name}}}" for name in fields), **fields)


def field_values(text: object) -> Iterator[object]:
    """Yield the value of every field of a message and of the messages nested in it."""
    for value in text.fields.values() if isinstance(text, Message) else ():
        yield value
        yield from field_values(value)


def map_fields(text: str, change: Callable[[object], object]) -> str:
    """Render a message again with `change` applied to every field, at any depth. Plain text is returned as it is."""
    if not isinstance(text, Message):
        return text
    fields = {
        name: map_fields(value, change) if isinstance(value, Message) else change(value)
        for name, value in text.fields.items()
    }
    return Message(text.template, **fields)
