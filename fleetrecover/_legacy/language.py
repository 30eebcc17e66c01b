"""Released names of the translation code that the package no longer uses."""

from __future__ import annotations

import ast
from collections.abc import Iterator
from dataclasses import dataclass
from importlib.resources import files
from pathlib import Path

from fleetrecover.language import translate

LEAST = 8
HERE = Path(__file__).parents[1] / "language"
KEYWORDS = ("msgctxt", "msgid", "msgstr")


@dataclass(frozen=True)
class Translation:
    """A text and its translation."""

    text: str
    translation: str
    context: str = ""


def read(text: str) -> Iterator[Translation]:
    r"""Yield every entry except the header.

    >>> list(read('msgid ""\nmsgstr "x"\n\nmsgctxt "word"\nmsgid "no"\nmsgstr "无"\n'))
    [Translation(text='no', translation='无', context='word')]
    """
    found: dict[str, str] = {}
    word = ""
    for line in [*text.splitlines(), ""]:
        if line.startswith("#"):
            continue
        if not line.strip():
            if found.get("msgid"):
                yield Translation(found["msgid"], found.get("msgstr", ""), found.get("msgctxt", ""))
            found = {}
            continue
        first, _, rest = line.partition(" ")
        if first.startswith(KEYWORDS):
            word = first.removesuffix("[0]")
        else:
            rest = line
        found[word] = found.get(word, "") + str(ast.literal_eval(rest))


def catalogue(language: str) -> Iterator[Translation]:
    """Yield the entries of a language's catalogue."""
    return read(files("fleetrecover.language").joinpath(f"{language}.po").read_text(encoding="utf-8"))


def labelled(text: str, width: int) -> str:
    """Translate a text. A padded label now keeps its own width: see `language.padded`."""
    return translate(text)
