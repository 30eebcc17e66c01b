"""What a person reads, in the person's language; JSON, the journal and logs stay English.

No message is marked where it is made. Each is translated where it goes out, as a finished text: `told` finds the template that it
was made of. English costs nothing: no catalogue is read, and every function here gives back what it got.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING

from fleetrecover import of_locale
from fleetrecover._compat import keep_old_names

if TYPE_CHECKING:
    from fleetrecover.language.reader import Translator

LANGUAGES = ("en", "zh")


class Translated(str):
    """Text that is in the reader's language already."""

    __slots__ = ()


class _Spoken:
    reader: Translator | None = None


def of_words(words: Sequence[str], environment: Mapping[str, str]) -> str:
    """The language of a command line: what `--lang` says, else the locale's. What is none of ours is left to the parser.

    >>> of_words(["--lang", "zh", "diagnose"], {}), of_words(["--lang=en"], {"LANG": "zh_CN"})
    ('zh', 'en')
    """
    for word, after in zip(words, [*words[1:], ""], strict=False):
        if word == "--":
            break
        if word == "--lang" or word.startswith("--lang="):
            return after if word == "--lang" else word.partition("=")[2]
    return of_locale(environment)


def speak(language: str) -> None:
    """From now on tell people in that language: help, messages, reports."""
    if language != "zh":
        _Spoken.reader = None
        return
    from fleetrecover.language.reader import chinese  # noqa: PLC0415 - English loads no catalogue

    _Spoken.reader = chinese()


def spoken() -> Translator | None:
    """What translates; None in English."""
    return _Spoken.reader


def told(text: str) -> str:
    """A finished text in the reader's language. What no template is known for stays English."""
    reader = _Spoken.reader
    return text if reader is None or isinstance(text, Translated) else reader.told(text)


keep_old_names(__name__)
