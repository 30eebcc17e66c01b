"""Translate what the operator reads. JSON, the journal and logs stay in English.

`_` and `ngettext` return English text that remembers its template and fields. `told` translates it where it is shown.
In English no catalogue is loaded, and `told` returns its argument.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING

from fleetrecover import of_locale
from fleetrecover.language.message import N_, NN_, Translated, _, counted, formatted, joined, ngettext, padded, term

if TYPE_CHECKING:
    from fleetrecover.language.translator import Translator

__all__ = [
    "LANGUAGES",
    "NN_",
    "N_",
    "Translated",
    "_",
    "counted",
    "formatted",
    "joined",
    "ngettext",
    "of_words",
    "padded",
    "speak",
    "spoken",
    "term",
    "told",
]

LANGUAGES = ("en", "zh")


class _Current:
    translator: Translator | None = None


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
        _Current.translator = None
        return
    from fleetrecover.language.translator import chinese  # noqa: PLC0415 - English loads no catalogue

    _Current.translator = chinese()


def spoken() -> Translator | None:
    """Return the current translator, or None for English."""
    return _Current.translator


def told(text: str) -> str:
    """Translate a text into the current language. Text without a catalogue entry stays in English."""
    translator = _Current.translator
    return text if translator is None else translator.told(text)
