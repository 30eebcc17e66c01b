"""Reads a gettext catalogue (`.po`): ids, translations and contexts; no plurals, since templates need none."""

from __future__ import annotations

import ast
from collections.abc import Iterator
from dataclasses import dataclass
from importlib.resources import files
from pathlib import Path

from fleetrecover._compat import keep_old_names

HERE = Path(__file__).parent
KEYWORDS = ("msgctxt", "msgid", "msgstr")


@dataclass(frozen=True)
class Translation:
    """One text and its translation. `context` is empty, or `word` for what is no sentence."""

    text: str
    translation: str
    context: str = ""


def read(text: str) -> Iterator[Translation]:
    r"""Every entry but the head's.

    >>> list(read('msgid ""\nmsgstr "x"\n\nmsgctxt "word"\nmsgid "no"\nmsgstr "无"\n'))
    [Entry(text='no', translation='无', context='word')]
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
        if first in KEYWORDS:
            word = first
        else:
            rest = line
        found[word] = found.get(word, "") + str(ast.literal_eval(rest))


def catalogue(language: str) -> Iterator[Translation]:
    """The entries of a language's catalogue."""
    return read(files(__package__).joinpath(f"{language}.po").read_text(encoding="utf-8"))  # also out of an archive


keep_old_names(__name__)
