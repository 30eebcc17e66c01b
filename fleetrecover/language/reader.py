"""Translate a text by the catalogue.

A `Message` is looked up by its template. Any other text is matched against all templates: it may consist of several,
and contain others in its placeholders. The reading that leaves the fewest letters untranslated wins. A translation that
loses a number or a command of the original is never used.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import cache, lru_cache

from rich.cells import cell_len

from fleetrecover._compat import keep_old_names
from fleetrecover.language.catalogue import Translation, catalogue
from fleetrecover.language.template import (
    ANY,
    FIELD,
    KEPT,
    MARKUP,
    NUMBER,
    PLACE,
    WORD,
    Place,
    Template,
    core,
    lookup_key,
    numbered,
    parse,
    unfit,
)

LONGEST = 4000
"""The longest text that is translated, in characters. Anything longer is output from a node."""
SURE = 8
"""The number of letters that a template needs before a placeholder at its edge may hold several sentences."""
PARTS = 60
"""The most separators that a text may have. Matching time grows quadratically with them."""
TRIED = 12
"""The most templates that are tried for one text, the most specific first."""

SEPARATOR = re.compile(r"\n+| {2,}|; |\. (?=\S)|: |, | \((?=\S)|\) | → |→ | … ")
HAN = re.compile(r"[\u3400-\u9fff]")
LATIN_AFTER_HAN = re.compile(r"[\u3400-\u9fff][A-Za-z0-9_`+$/-]")
HAN_AFTER_LATIN = re.compile(r"[A-Za-z0-9_`][\u3400-\u9fff]")
HAN_AND_BLANK = re.compile(r"[\u3400-\u9fff] ")
WIDE = re.compile(r"[\u2e80-\u9fff\uff00-\uffef]")
PHRASE = re.compile(r"(?<![\w/.\-])[A-Za-z][a-z']+ [a-z][a-z']+\b")
"""Two words of English."""
PLAIN = re.compile(r"(?<![\w/.\-=@$])[A-Za-z][a-z']+(?![\w/\-=@]|\.\w)")
"""A word that is not part of a name, a path or an address."""
NAMES = re.compile(r"(?:[^\s,]+(?:, [^\s,]+)*(?:,? (?:and|or) [^\s,]+)?|/\S+ \D.*)?")
COUNT = re.compile(r"[\d,]+ [a-z ]+")
JOINT = re.compile(r"; |: |\. ")
"""The punctuation between two sentences."""
END = re.compile(r"[；：。]|; |: |\. ")
"""The same in both languages."""
EDGE = re.compile(r"^[,;:.]|[,;:]$")
SOME = re.compile(r"((?:[\w.:/-]*\d[\w.:/-]*, )*[\w.:/-]*\d[\w.:/-]*) (and|or) ([\w.:/-]*\d[\w.:/-]*)")
"""A list of numbers or names, such as "n1, n2 and n3"."""
NAMED = re.compile(r"((?:\S*[/.\d-]\S*, )*\S*[/.\d-]\S*(?<![:;,.])) (\D.*)", re.DOTALL)
"""A name or a path, followed by a statement about it."""
CODE = re.compile(r"`[^`]*`")
RECOVER = "`fleetrecover recover`"
DIGITS = re.compile(r"\d+")
CHINESE = {
    "; ": "；",
    ". ": "。",
    ": ": "：",
    ", ": "，",
    " (": "（",
    ") ": "）",
    ".": "。",
    ":": "：",
    ";": "；",
    ")": "）",
    "(": "（",
    ",": "，",
}
"""The Chinese form of the punctuation next to a translated text."""

LETTER, COMMA = 10, 1
"""The cost of an untranslated letter, and of splitting a text at a comma."""
Reading = tuple[int, str]
"""A cost and a translated text."""


def _as_typed(entry: Translation) -> Translation:
    """Add a placeholder after `fleetrecover recover`, for the `--dead` options that advice repeats."""
    place = 1 + max((int(each[1]) for each in PLACE.finditer(entry.text)), default=-1)
    if entry.text.count(RECOVER) != 1 or entry.translation.count(RECOVER) != 1:
        return entry
    more = f"{RECOVER[:-1]}{{{place}}}`"
    return Translation(entry.text.replace(RECOVER, more), entry.translation.replace(RECOVER, more), entry.context)


class SentenceMatcher:
    """Translates texts into one language. It is thread-safe."""

    def __init__(self, entries: Iterable[Translation]) -> None:
        self._words: dict[str, str] = {}
        self._phrases: dict[str, str] = {}
        self._templates: list[tuple[Template, str]] = []
        self._exact: dict[str, str] = {}
        self._by_key: dict[str, tuple[Template, str]] = {}
        for source in entries:
            entry = Translation(*numbered(source.text, source.translation), source.context)
            if not entry.translation or unfit(entry.text, entry.translation):
                continue
            if FIELD.search(source.text):
                self._by_key[lookup_key(source.text)] = parse(entry.text), entry.translation
            entry = _as_typed(entry)
            if entry.context:
                self._words[entry.text] = entry.translation
                if entry.context == "anywhere":
                    self._phrases[entry.text] = entry.translation
            elif PLACE.search(entry.text):
                self._templates.append((parse(entry.text), entry.translation))
            else:
                self._exact["".join(map(str, parse(entry.text).parts))] = "".join(
                    map(str, parse(entry.translation).parts)
                )
        self._by_word = self._indexed()
        self._best = lru_cache(maxsize=20_000)(self._read)

    def _indexed(self) -> Mapping[str, list[int]]:
        """Index each template by its rarest word. A template without words is never matched."""
        often: dict[str, int] = defaultdict(int)
        for template, _ in self._templates:
            for word in set(template.words):
                often[word] += 1
        found: dict[str, list[int]] = defaultdict(list)
        for at, (template, _) in enumerate(self._templates):
            if template.words:
                found[min(template.words, key=lambda word: (often[word], -len(word)))].append(at)
                continue
            for word in {
                WORD.findall(each)[0] for place in template.places for each in place.words if WORD.search(each)
            }:
                found[word].append(at)
        return found

    def told(self, text: str) -> str:
        """Translate a text. Leading and trailing spaces are adjusted so that columns stay aligned."""
        if len(text) > LONGEST or not WORD.search(text) or len(SEPARATOR.findall(text)) > PARTS:
            return text
        said = "\n".join(self._line(line) for line in text.split("\n"))
        said = _paired(said)
        return said if _same_facts(text, said) else text

    def marked(self, text: str) -> str:
        """Translate a text with Rich markup. Dim text is a command and stays as it is."""
        parts = MARKUP.split(text)
        dim = False
        for at, part in enumerate(parts):
            if at % 2:
                dim = part == "[dim]" or (dim and part != "[/]")
            elif not dim and part.strip():
                said = self.told(part.replace("\\[", "["))
                parts[at] = said.replace("[", "\\[") if "\\[" in part else said
        return "".join(parts)

    def labelled(self, text: str, width: int) -> str:
        """Translate a text that starts with a label of `width` columns, padding included."""
        label = self.told(text[:width].rstrip())
        return label + " " * max(1, width - cell_len(label)) + self.told(text[width:])

    def word(self, text: str) -> str:
        """Translate a title or a table cell."""
        return self._words.get(text) or self.told(text)

    def _line(self, line: str) -> str:
        bare = line.strip(" ")
        before, after = line[: len(line) - len(line.lstrip(" "))], line[len(line.rstrip(" ")) :]
        said = self._words.get(bare.rstrip(":"), "")
        said = said + ("：" if bare.endswith(":") else "") if said else self._best(bare)[1]
        pad = (
            after
            if len(after) < 2 and not before
            else " " * max(len(after) and 1, len(line.rstrip()) - len(before) - cell_len(said) + len(after))
        )
        return before + said + pad if after else before + said

    def _read(self, text: str) -> Reading:
        """Return the cheapest reading of a text."""
        best = self._whole(text)
        if not best[0]:
            return best
        for found in _separators(text):
            left = self._whole(text[: found.start()])
            if left[0] >= best[0]:
                continue
            right = self._best(text[found.end() :])
            cost = left[0] + right[0] + (COMMA if found[0] == ", " else 0)
            if cost < best[0]:
                best = cost, left[1] + _joint(found[0], left[1], right[1]) + right[1]
        return best

    def _whole(self, text: str) -> Reading:
        """Read a text as one template, or leave it as it is if none matches."""
        inner = core(text)
        if not inner:
            return 0, text
        at = text.index(inner)
        before, after = text[:at], text[at + len(inner) :]
        raw = _letters(inner), inner
        said = self._exact.get(inner)
        if said is None:
            said = self._phrases.get(inner)
        found = (0, said) if said is not None else min([raw, *self._matches(inner)], key=lambda reading: reading[0])
        if found == raw:
            found = self._kept(inner)
        if found[1] != inner:
            before, after = _chinese(before), _chinese(after)
        return found[0], before + found[1] + after

    def _kept(self, text: str) -> Reading:
        """Keep names and paths, but translate a statement that follows one."""
        if COUNT.fullmatch(text):
            return min([(_letters(text), text), *self._matches(text)], key=lambda reading: reading[0])
        if some := SOME.fullmatch(text):
            return 0, f"{some[1]} {'和' if some[2] == 'and' else '或'} {some[3]}"
        if (named := NAMED.fullmatch(text)) and (said := self._whole(named[2]))[1] != named[2]:
            return said[0], f"{named[1]} {said[1]}"
        return _letters(text), text

    def _matches(self, text: str) -> Iterator[Reading]:
        candidates = {at for word in set(WORD.findall(text)) for at in self._by_word.get(word, ())}
        tried = 0
        for at in sorted(candidates, key=lambda at: (self._templates[at][0].rank, at)):
            template, translation = self._templates[at]
            if all(part in text for part in template.constants) and (found := template.pattern.fullmatch(text)):
                said = self._said(template, translation, found.groups(), text)
                if said is not None:
                    yield said
                tried += 1
                if tried == TRIED:
                    return

    def _field(self, value: str) -> Reading:
        return self._best(value)

    def _said(self, template: Template, translation: str, values: Sequence[str], text: str) -> Reading | None:
        """Fill a translation with the values that the template has in `text`. Return None if they do not fit."""
        held: dict[int, tuple[Place, str]] = {}
        cost = 0
        for place, value in zip(template.places, values, strict=True):
            if place.words or place.kind == NUMBER or place.number in template.in_code:
                held[place.number] = place, value
                continue
            if value == text:
                return None  # translating the value would recurse for ever
            within = place.number in template.embedded
            if not _fits(template, place, parse(translation), value):
                return None
            left, said = self._kept(value) if place.kind == KEPT else self._field(value)
            if within and PHRASE.search(END.split(CODE.sub("", said))[0]):
                return None  # a sentence in two languages is harder to read than the English one
            cost += left
            held[place.number] = Place(place.number, ANY), said
        parts = []
        for part in parse(translation).parts:
            if isinstance(part, str):
                parts.append(part)
                continue
            place, value = held[part.number]
            if place.words:
                value = part.words[place.words.index(value)] if part.words else self._best(value)[1]
            parts.append(value)
        return cost, _spaced(parts)


def _separators(text: str) -> Iterator[re.Match[str]]:
    """Yield the places where a text may be split. A command is never split."""
    codes = [found.span() for found in CODE.finditer(text)]
    for found in SEPARATOR.finditer(text):
        if not any(start < found.start() < end for start, end in codes):
            yield found


def _fits(template: Template, place: Place, translation: Template, value: str) -> bool:
    """Return whether a value is plausible for a placeholder.

    A name must look like a name. Several sentences fit only where the template and its translation both begin or end
    with the placeholder.
    """
    within = place.number in template.embedded
    if within and EDGE.search(value):
        return False
    if place.kind == KEPT and within and not (NAMES.fullmatch(value) or COUNT.fullmatch(value)):
        return False
    if not JOINT.search(CODE.sub("", value)):
        return True
    if place.kind == KEPT:
        return False
    for end in (0, -1):
        if template.parts[end] is place:
            there = translation.parts[end]
            return isinstance(there, Place) and there.number == place.number and (not within or template.letters > SURE)
    return not within


def _spaced(parts: Iterable[str]) -> str:
    """Join parts with a space between Chinese and Latin characters, and none between two Chinese characters."""
    said, before = "", ""
    for part in parts:
        if said and part:
            if LATIN_AFTER_HAN.match(said[-1] + part[0]) or HAN_AFTER_LATIN.match(said[-1] + part[0]):
                said += " "
            elif HAN.match(part) and len(before) > 1 and HAN_AND_BLANK.match(said[-2:]):
                said = said[:-1]
        blank = bool(said) and HAN.match(said[-1]) and part[:1] == " " and HAN.match(part[1:])
        said, before = said + (part[1:] if blank else part), part
    return said


def _paired(text: str) -> str:
    """Make each closing bracket as wide as its opening bracket."""
    if "（" not in text and "）" not in text:
        return text
    found, opened = list(text), []
    for at, char in enumerate(text):
        if char in "(（":
            opened.append(at)
        elif char in ")）" and opened:
            first = opened.pop()
            if "（" in (found[first], "（" if char == "）" else ""):
                found[first], found[at] = "（", "）"
    return "".join(found).replace(" （", "（").replace("） ", "）").replace("）: ", "）：")


def _joint(mark: str, left: str, right: str) -> str:
    """Return the punctuation to put between two translated texts."""
    if mark == ", ":
        return "，" if WIDE.search(left) and WIDE.search(right) else mark
    return CHINESE.get(mark, mark) if WIDE.search(left + right) else mark


def _chinese(mark: str) -> str:
    return CHINESE.get(mark, CHINESE.get(mark.strip(), mark) if len(mark.strip()) == 1 else mark)


def _letters(text: str) -> int:
    """Return the cost of leaving a text untranslated. Names, paths and commands cost nothing."""
    return LETTER * sum(len(word) for word in PLAIN.findall(CODE.sub("", text)))


def _same_facts(text: str, said: str) -> bool:
    """Return whether a translation has all numbers of the text, and all its commands in the same order."""
    return sorted(DIGITS.findall(text)) == sorted(DIGITS.findall(said)) and CODE.findall(text) == CODE.findall(said)


@cache
def sentences() -> SentenceMatcher:
    """Return the translator for Chinese."""
    return SentenceMatcher(catalogue("sentences"))


keep_old_names(__name__)
