"""Read a gettext catalogue (`.po`): IDs, translations and contexts. Templates need no plural forms."""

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
    """A text and its translation. `context` is empty for a sentence, and `word` or `anywhere` for a single term."""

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
        if first in KEYWORDS:
            word = first
        else:
            rest = line
        found[word] = found.get(word, "") + str(ast.literal_eval(rest))


def catalogue(language: str) -> Iterator[Translation]:
    """Yield the entries of a language's catalogue."""
    return read(files(__package__).joinpath(f"{language}.po").read_text(encoding="utf-8"))  # works in a zipapp too


keep_old_names(__name__)
