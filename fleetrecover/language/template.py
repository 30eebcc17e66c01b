"""PURE: a message as a template: what is always the same, and places for what is not.

`{0}` is any text, `{1:#}` a number, `{2:=}` a name, path or command that no translation touches, and `{3:was|were}` one of some
words. A translation holds the same places in any order; one of some words may be left out, or say its own: `{3:是|为}`.
"""

from __future__ import annotations

import re
from dataclasses import dataclass
from functools import cache, cached_property

PLACE = re.compile(r"\{(\d+)(?::([^{}]*))?\}")
WORD = re.compile(r"[A-Za-z]+")
ANY, NUMBER, KEPT = "", "#", "="
MARKUP = re.compile(r"(?<!\\)(\[(?:bold|dim|red|green|yellow|magenta| )+\]|\[/\])")
"""Rich's, as it is used here: what stands on its two sides are texts of their own."""


@dataclass(frozen=True)
class Place:
    """Where something else stands in each message. `words` are those of which one does; else `kind` is one of the three."""

    number: int
    kind: str = ANY
    words: tuple[str, ...] = ()

    @property
    def pattern(self) -> str:
        """What may stand there."""
        if self.words:
            return "(" + "|".join(re.escape(word) for word in sorted(self.words, key=len, reverse=True)) + ")"
        return r"([-+]?\d[\d.,]*)" if self.kind == NUMBER else "(.*?)"

    def within(self, *, code: bool) -> str:
        """The same where it may stand in a command, which ends with it."""
        return "([^`]*?)" if code and self.pattern == "(.*?)" else self.pattern


@dataclass(frozen=True, eq=False)
class Template:
    """`parts` are constant texts and places, by turns."""

    text: str
    parts: tuple[str | Place, ...]

    @cached_property
    def pattern(self) -> re.Pattern[str]:
        """It as an expression with a group for each place, in the order of `places`."""
        return re.compile(
            "".join(
                re.escape(part) if isinstance(part, str) else part.within(code=part.number in self.in_code)
                for part in self.parts
            ),
            re.DOTALL,
        )

    @property
    def places(self) -> tuple[Place, ...]:
        """Its places, in the order in which they stand."""
        return tuple(part for part in self.parts if isinstance(part, Place))

    @cached_property
    def in_code(self) -> frozenset[int]:
        """The places that stand within a command: between backquotes."""
        found, quotes = set(), 0
        for part in self.parts:
            if isinstance(part, str):
                quotes += part.count("`")
            elif quotes % 2:
                found.add(part.number)
        return frozenset(found)

    @cached_property
    def embedded(self) -> frozenset[int]:
        """The places that are part of a sentence, and no text of their own: a blank or a letter joins them to it."""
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
        """How many letters of it are always the same: the more, the surer it is."""
        return sum(len(word) for part in self.constants for word in WORD.findall(part))

    @cached_property
    def rank(self) -> tuple[int, int]:
        """The lower, the surer it is: first by letters, then by all that is always the same."""
        return -self.letters, -sum(map(len, self.constants))

    @cached_property
    def words(self) -> tuple[str, ...]:
        """The words that stand whole in every message made of it."""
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
    """Why a translation cannot stand for a template; empty where it can.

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
"""What may stand before or after a text where it is put together with others."""


def core(text: str) -> str:
    """A text without what joins it to others, and without a bracket that has lost its other half.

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
    """Constant text as it stands in a template: its braces doubled."""
    return text.replace("{", "{{").replace("}", "}}")


def _plain(text: str) -> str:
    return text.replace("{{", "{").replace("}}", "}")
