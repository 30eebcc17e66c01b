"""Messages: English strings that remember their template and fields, so that they can be translated where they are shown.

`_`, `ngettext` and `N_` mark a template for the catalogue, as in gettext. Templates have the syntax of `str.format`.
An f-string or `str.join` turns a message into plain English: combine messages with `+`, `join_text` or `format_text`.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import lru_cache
from string import Formatter
from typing import Any, NamedTuple, Self

lazy from fleetrecover.language.commands import COMMON_COMMANDS


class Message(str):
    """English text with the template and the fields that it was rendered from.

    >>> Message("{host} is {size:,} MB behind", host="etcd2", size=1200)
    'etcd2 is 1,200 MB behind'
    """

    template: str
    """The message id. For a message with a plural, this is the singular."""
    fields: Mapping[str, object]
    number: int | None = None
    """The number that selects the plural form, or None if the message has no plural."""
    plural: str = ""
    removed_prefix: str = ""
    removed_suffix: str = ""

    def __new__(cls, template: str, /, **fields: object) -> Self:
        """Render the template. Fields that it does not name are dropped. Raises KeyError if one is missing."""
        fields = COMMON_COMMANDS | fields
        return cls.from_rendered(
            template.format_map(fields), template, {name: fields[name] for name in field_names(template)}
        )

    @classmethod
    def from_rendered(
        cls, text: str, template: str, fields: Mapping[str, object], more: Mapping[str, Any] | None = None
    ) -> Self:
        """Return a message whose English text is already rendered. `more` sets the other attributes."""
        self = str.__new__(cls, text)
        vars(self).update(more or {}, template=template, fields=fields)
        return self

    def __reduce__(self) -> tuple[Any, ...]:
        """Let `copy` and `pickle` keep the fields."""
        return self.from_rendered, (str.__str__(self), self.template, self.fields, vars(self))

    def __deepcopy__(self, memo: object) -> Self:
        """Return the message itself, because it is immutable."""
        return self

    def __str__(self) -> str:
        """Return the message itself, so that `str(error)` can still be translated."""
        return self

    def __add__(self, other: str) -> str:
        """Append text and keep the fields of both."""
        return join_text("", (self, other)) if other else self

    def __radd__(self, other: str) -> str:
        """Prepend text and keep the fields of both."""
        return join_text("", (other, self)) if other else self

    def removeprefix(self, prefix: str, /) -> Self:
        """Remove a prefix that is the same in every language, such as `etcd1: `, and keep the fields."""
        if not prefix or not self.startswith(prefix):
            return self
        more = vars(self) | {"removed_prefix": self.removed_prefix + prefix}
        return self.from_rendered(self[len(prefix) :], self.template, self.fields, more)

    def removesuffix(self, suffix: str, /) -> Self:
        """Remove a message from the end, and keep the fields. Its translation is removed from the translation."""
        if not suffix or not self.endswith(suffix):
            return self
        more = vars(self) | {"removed_suffix": suffix + self.removed_suffix}
        return self.from_rendered(self[: -len(suffix)], self.template, self.fields, more)


class Translated(str):
    """Text that is already in the operator's language."""

    __slots__ = ()


def _(template: str, /, **fields: object) -> str:
    """Return a message, and mark its template for the catalogue."""
    return Message(template, **fields)


def ngettext(singular: str, plural: str, number: int, /, **fields: object) -> str:
    """Return a message whose wording depends on a number, and mark both templates for the catalogue.

    >>> ngettext("{hosts} is down", "{hosts} are down", 2, hosts="n1, n2")
    'n1, n2 are down'
    """
    fields = COMMON_COMMANDS | fields
    text = (singular if number == 1 else plural).format_map(fields)
    named = {name: fields[name] for name in (*field_names(singular), *field_names(plural))}
    return Message.from_rendered(text, singular, named, {"number": number, "plural": plural})


def pluralize(number: int, noun: str, plural: str = "") -> str:
    """Return a number with its noun in the singular or plural. A noun that is written out is added to the catalogue.

    >>> pluralize(1, "entry"), pluralize(2, "entry"), pluralize(1234, "key")
    ('1 entry', '2 entries', '1,234 keys')
    """
    many = plural or (noun[:-1] + "ies" if noun.endswith("y") and noun[-2:-1] not in "aeiou" else noun + "s")
    singular_template, plural_template = (f"{{count:,}} {each}" for each in (noun, many))
    return ngettext(singular_template, plural_template, number, count=number)


def N_(template: str) -> str:  # noqa: N802 - gettext's name for it
    """Mark a template for the catalogue, where its fields are only given later."""
    return template


class PluralTemplate(str):
    """The singular of a template, which also has its plural."""

    plural: str


def NN_(singular: str, plural: str) -> PluralTemplate:  # noqa: N802 - gettext's name for it
    """Mark a singular and a plural template for the catalogue, where the fields are only given later."""
    template = PluralTemplate(singular)
    template.plural = plural
    return template


def code_to_message(code: object) -> str:
    """Return a stored code, such as a verdict, as a message. `terms.py` lists the codes that have a translation."""
    return code if isinstance(code, Message) else Message(str(code).replace("{", "{{").replace("}", "}}"))


def format_text(layout: str, /, *parts: object) -> str:
    """Put messages into a layout that has no words of its own, like `str.format`.

    >>> format_text("{}: {}", "etcd1", _("no leader"))
    'etcd1: no leader'
    """
    return Message.from_rendered(layout.format(*parts), layout, {str(index): part for index, part in enumerate(parts)})


def pad_text(text: str, width: int) -> str:
    """Pad a message to a number of terminal columns, in whichever language it is shown."""
    return format_text(f"{{:{width or ''}}}", text)


def join_text(separator: str, parts: Iterable[str]) -> str:
    pieces = [piece for part in parts for piece in (separator, part)][1:] if separator else list(parts)
    return format_text("{}" * len(pieces), *pieces)


def format_commands(*commands: object, separator: str = ", ") -> str:
    """Return the commands as a message, each in backquotes."""
    return join_text(separator, (format_text("`{}`", command) for command in commands))


class _LineBreak(str):
    """A separator that stands for `shown` on a terminal."""

    shown: str


def _make_line_break(separator: str, shown: str) -> str:
    found = _LineBreak(separator)
    found.shown = shown
    return found


def format_bullet_list(items: Sequence[str], then: str) -> str:
    r"""Join items and the text after them with semicolons. On a terminal, each gets a line of its own.

    >>> text = format_bullet_list(["n1: revision 7", "n2: revision 1"], "ahead: n1")
    >>> text, expand_line_breaks(text)
    ('n1: revision 7; n2: revision 1; ahead: n1', '\n- n1: revision 7\n- n2: revision 1\nahead: n1')
    """
    rows = [piece for at, item in enumerate(items) for piece in (_make_line_break("; " if at else "", "\n- "), item)]
    return join_text("", [*rows, _make_line_break("; ", "\n"), then])


def format_numbered_steps(title: str, steps: Sequence[str]) -> str:
    r"""Join steps that are taken in order. On a terminal, each gets a line of its own.

    >>> text = format_numbered_steps("To do:", ["stop it", "start it"])
    >>> text, expand_line_breaks(text)
    ('To do: (1) stop it; (2) start it.', 'To do:\n1. stop it\n2. start it')
    """
    pieces = [title]
    for number, step in enumerate(steps, 1):
        separator = "; " if number > 1 else " " if title else ""
        pieces += [_make_line_break(f"{separator}({number}) ", f"\n{number}. "), step]
    return join_text("", [*pieces, _make_line_break(".", "")])


def join_clauses(clauses: Iterable[str]) -> str:
    """Join clauses with semicolons. On a screen, each begins a line."""
    return join_text(_make_line_break("; ", "\n"), clauses)


def join_paragraphs(texts: Iterable[str], *, separator: str = " ") -> str:
    """Join the texts that are not empty. On a terminal, each begins a line."""
    return join_text(_make_line_break(separator, "\n"), filter(None, texts))


def expand_line_breaks(text: str) -> str:
    """Return a message as a terminal shows it: see `format_bullet_list`."""
    return map_fields(text, lambda value: value.shown if isinstance(value, _LineBreak) else value)


class Placeholder(NamedTuple):
    """A replacement field of a template, such as `{size:,}` or `{name!r}`."""

    name: str
    spec: str
    conversion: str | None

    def render(self, value: object) -> str:
        """Format a value as `str.format` does."""
        return format(Formatter().convert_field(value, self.conversion), self.spec)


@lru_cache(maxsize=4096)
def parse_template(template: str) -> tuple[str | Placeholder, ...]:
    """Split a template into its text and its placeholders. A placeholder without a name is named by its position."""
    parts: list[str | Placeholder] = []
    position = 0
    for text, name, spec, conversion in Formatter().parse(template):
        if text:
            parts.append(text)
        if name is not None:
            parts.append(Placeholder(name or str(position), spec or "", conversion))
            position += 1
    return tuple(parts)


def field_names(template: str) -> list[str]:
    return [part.name for part in parse_template(template) if isinstance(part, Placeholder)]


def iter_field_values(text: object) -> Iterator[object]:
    """Yield the value of every field of a message and of the messages nested in it."""
    for value in text.fields.values() if isinstance(text, Message) else ():
        yield value
        yield from iter_field_values(value)


def map_fields(text: str, change: Callable[[object], object]) -> str:
    """Render a message again with `change` applied to every field, at any depth. Plain text is returned unchanged."""
    if not isinstance(text, Message):
        return text
    fields = {
        name: map_fields(value, change) if isinstance(value, Message) else change(value)
        for name, value in text.fields.items()
    }
    if all(fields[name] is value for name, value in text.fields.items()):
        return text  # the fields of a stored message are rendered already, and do not fit their formats
    parts = parse_template(text.template if text.number in (None, 1) else text.plural)
    english = "".join(part if isinstance(part, str) else part.render(fields[part.name]) for part in parts)
    english = english.removeprefix(text.removed_prefix).removesuffix(text.removed_suffix)
    return Message.from_rendered(english, text.template, fields, vars(text))
