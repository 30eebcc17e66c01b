"""Catalogue entries as templates: constant text and placeholders.

`{0}` is any text, `{1:#}` a number, `{2:=}` a name, path or command that is never translated, and `{3:was|were}` one of
several words. A translation has the same placeholders in any order. It may omit a choice of words, or give its own:
`{3:是|为}`. The template of a `Message` has names instead of numbers: `{node:=}`.
"""

from __future__ import annotations

import re
from collections import defaultdict
from dataclasses import dataclass
from functools import cache, cached_property

FIELD = re.compile(r"(?<![{$])\{([a-z_][a-z_0-9]*)(?::([^{}]*))?\}")
PLACE = re.compile(r"\{(\d+)(?::([^{}]*))?\}")
WORD = re.compile(r"[A-Za-z]+")
ANY, NUMBER, KEPT = "", "#", "="
MARKUP = re.compile(r"(?<!\\)(\[(?:bold|dim|red|green|yellow|magenta| )+\]|\[/\])")
"""The Rich markup that we use. The text on each side of a tag is translated separately."""


@dataclass(frozen=True)
class Place:
    """A placeholder. `words` lists its alternatives if it is a choice; otherwise `kind` is ANY, NUMBER or KEPT."""

    number: int
    kind: str = ANY
    words: tuple[str, ...] = ()

    @property
    def pattern(self) -> str:
        """The regular expression for its value."""
        if self.words:
            return "(" + "|".join(re.escape(word) for word in sorted(self.words, key=len, reverse=True)) + ")"
        return r"([-+]?\d[\d.,]*)" if self.kind == NUMBER else "(.*?)"

    def within(self, *, code: bool) -> str:
        """Return `pattern`, restricted so that a value inside a command cannot contain the closing backquote."""
        return "([^`]*?)" if code and self.pattern == "(.*?)" else self.pattern


@dataclass(frozen=True, eq=False)
class Template:
    """A parsed template. `parts` are its constant texts and placeholders, in order."""

    text: str
    parts: tuple[str | Place, ...]

    @cached_property
    def pattern(self) -> re.Pattern[str]:
        """The regular expression for the whole template, with one group for each of `places`."""
        return re.compile(
            "".join(
                re.escape(part) if isinstance(part, str) else part.within(code=part.number in self.in_code)
                for part in self.parts
            ),
            re.DOTALL,
        )

    @property
    def places(self) -> tuple[Place, ...]:
        """The placeholders, in order."""
        return tuple(part for part in self.parts if isinstance(part, Place))

    @cached_property
    def in_code(self) -> frozenset[int]:
        """The numbers of the placeholders between backquotes."""
        found, quotes = set(), 0
        for part in self.parts:
            if isinstance(part, str):
                quotes += part.count("`")
            elif quotes % 2:
                found.add(part.number)
        return frozenset(found)

    @cached_property
    def embedded(self) -> frozenset[int]:
        """The numbers of the placeholders that are part of a sentence, as opposed to a clause of their own."""
        found = set()
        for at, part in enumerate(self.parts):
            if isinstance(part, Place):
                before = self.parts[at - 1] if at else ""
                after = self.parts[at + 1] if at + 1 < len(self.parts) else ""
                apart = not isinstance(before, Place) and not re.search(r"[^:;.,(\s]\s*$", before)
                apart = apart and not isinstance(after, Place) and not re.match(r"\s*[^:;.,)\s]", after)
                if not apart:
                    found.add(part.number)
        return frozenset(found)

    @cached_property
    def constants(self) -> tuple[str, ...]:
        """Its constant parts."""
        return tuple(part for part in self.parts if isinstance(part, str))

    @cached_property
    def letters(self) -> int:
        """The number of constant letters. The more there are, the more reliable a match is."""
        return sum(len(word) for part in self.constants for word in WORD.findall(part))

    @cached_property
    def rank(self) -> tuple[int, int]:
        """The sort key that puts the most specific template first."""
        return -self.letters, -sum(map(len, self.constants))

    @cached_property
    def words(self) -> tuple[str, ...]:
        """The whole words that occur in every rendering."""
        found = []
        for at, part in enumerate(self.parts):
            if isinstance(part, str):
                first, last = at == 0, at == len(self.parts) - 1
                for word in WORD.finditer(part):
                    if (word.start() or first) and (word.end() < len(part) or last):
                        found.append(word[0])
        return tuple(found)


@cache
def parse(text: str) -> Template:
    """Read a template.

    >>> parse("{0:#} {1:log|logs}").pattern.fullmatch("3 logs").groups()
    ('3', 'logs')
    """
    parts: list[str | Place] = []
    end = 0
    for found in PLACE.finditer(text):
        if found.start() > end:
            parts.append(_plain(text[end : found.start()]))
        what = found[2] or ""
        words = tuple(what.split("|")) if "|" in what else ()
        parts.append(Place(int(found[1]), ANY if words else what, words))
        end = found.end()
    if end < len(text):
        parts.append(_plain(text[end:]))
    return Template(text, tuple(parts))


def unfit(text: str, translation: str) -> str:
    """Return why a translation does not fit a template, or "" if it fits.

    >>> unfit("{0} has {1:a log|logs}", "{0} 有日志"), unfit("{0} has {1}", "有 {1}")
    ('', 'it lacks {0}')
    """
    there, said = ({place.number: place for place in parse(each).places} for each in (text, translation))
    if unknown := said.keys() - there.keys():
        return f"it has {{{min(unknown)}}}, which the text has not"
    if lost := [number for number, place in there.items() if number not in said and not place.words]:
        return f"it lacks {{{lost[0]}}}"
    wrong = [number for number, place in said.items() if place.words and len(place.words) != len(there[number].words)]
    return f"{{{wrong[0]}}} has not as many words as in the text" if wrong else ""


JOINTS = " \n\t.,;:→·…"
"""Characters that join a text to its neighbours."""


def core(text: str) -> str:
    """Strip joining characters and unbalanced brackets from both ends of a text.

    >>> core(" ({0} of {1} members);"), core("it ends at {0} (commit {1}).")
    ('{0} of {1} members', 'it ends at {0} (commit {1})')
    """
    text = text.strip(JOINTS)
    while text:
        more = text.count("(") - text.count(")")
        whole = text[0] == "(" and text[-1] == ")" and text.find(")") == len(text) - 1
        if text[0] == "(" and (more > 0 or whole):
            text = text[1:].strip(JOINTS)
        elif (text[-1] == ")" and more < 0) or (text[-1] == "(" and more > 0):
            text = text[:-1].strip(JOINTS)
        else:
            break
    return text


def written(text: str) -> str:
    """Escape constant text for a template by doubling its braces."""
    return text.replace("{", "{{").replace("}", "}}")


def numbered(text: str, translation: str = "") -> tuple[str, str]:
    """Replace the field names of a catalogue entry with numbers. Each occurrence of a name gets its own number.

    >>> numbered("{node:=} runs {name}: stop {name}", "停止 {name}：{node} 运行 {name}")
    ('{0:=} runs {1}: stop {2}', '停止 {1}：{0} 运行 {2}')
    """
    names = [name for name, _ in FIELD.findall(text)]

    def renumber(template: str) -> str:
        seen: dict[str, int] = defaultdict(int)

        def number(field: re.Match[str]) -> str:
            # A name that the text lacks gets a number that it lacks, which `unfit` reports.
            numbers = [at for at, name in enumerate(names) if name == field[1]] or [len(names)]
            seen[field[1]] += 1
            return field[0].replace(field[1], str(numbers[min(seen[field[1]], len(numbers)) - 1]), 1)

        return FIELD.sub(number, template)

    return (renumber(text), renumber(translation)) if names else (text, translation)


def lookup_key(template: str) -> str:
    """Return a template without the formats of its named fields, which differ between the source and the catalogue.

    >>> lookup_key("{node:=} has {size:,.0f} MB")
    '{node} has {size} MB'
    """
    return FIELD.sub(r"{\1}", template)


def _plain(text: str) -> str:
    return text.replace("{{", "{").replace("}}", "}")
