"""Translate what the operator reads. JSON, the journal and logs stay in English.

Text is translated when it is printed, by `told`. A `Message` is looked up by its template, and any other text is
matched against the catalogue. In English no catalogue is loaded, and every function returns its
argument.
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
    """Text that is already in the operator's language."""

    __slots__ = ()


class _Current:
    reader: Translator | None = None


def of_words(words: Sequence[str], environment: Mapping[str, str]) -> str:
    """Return the language of a command line: that of `--lang`, else the locale's. The parser rejects unknown ones later.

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
    """Set the language of help, messages and reports."""
    if language != "zh":
        _Current.reader = None
        return
    from fleetrecover.language.reader import chinese  # noqa: PLC0415 - English loads no catalogue

    _Current.reader = chinese()


def spoken() -> Translator | None:
    """Return the current translator, or None for English."""
    return _Current.reader


def told(text: str) -> str:
    """Translate a text into the current language. Text without a catalogue entry stays in English."""
    reader = _Current.reader
    return text if reader is None or isinstance(text, Translated) else reader.told(text)


keep_old_names(__name__)
