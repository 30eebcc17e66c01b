"""Translate what the operator reads. JSON, the journal and logs stay in English.

`_` and `ngettext` return English text that remembers its template and fields. `translate` translates it where it is shown.
In English no catalogue is loaded, and `translate` returns its argument.
"""

from collections.abc import Mapping, Sequence

from fleetrecover.language.message import (
    N_,
    NN_,
    Translated,
    _,
    code_to_message,
    format_commands,
    format_text,
    join_text,
    ngettext,
    pad_text,
    pluralize,
)
lazy from fleetrecover.language.commands import RECOVER, FabTask, Local, Ours, Rerun, Suggestion, Typed
lazy from fleetrecover.language.translator import Translator, load_chinese_translator

__all__ = [
    "LANGUAGES",
    "NN_",
    "N_",
    "RECOVER",
    "FabTask",
    "Local",
    "Ours",
    "Rerun",
    "Suggestion",
    "Translated",
    "Typed",
    "_",
    "code_to_message",
    "current_translator",
    "detect_language",
    "format_commands",
    "format_text",
    "join_text",
    "ngettext",
    "pad_text",
    "pluralize",
    "set_language",
    "translate",
]

LANGUAGES = ("en", "zh")
_LOCALE_VARIABLES = ("LANGUAGE", "LC_ALL", "LC_MESSAGES", "LANG")
"""In gettext's order. The first one that is set selects the language."""


class _Current:
    translator: Translator | None = None


def detect_language(argv: Sequence[str], environment: Mapping[str, str]) -> str:
    """Return the language of a command line: that of `--lang`, else the locale's. The parser rejects unknown ones later.

    >>> detect_language(["--lang", "zh", "diagnose"], {}), detect_language(["--lang=en"], {"LANG": "zh_CN"})
    ('zh', 'en')
    >>> detect_language([], {"LANG": "zh_CN.UTF-8"}), detect_language([], {"LANG": "zh_CN.UTF-8", "LC_ALL": "C"})
    ('zh', 'en')
    """
    for word, after in zip(argv, [*argv[1:], ""], strict=False):
        if word == "--":
            break
        if word == "--lang" or word.startswith("--lang="):
            return after if word == "--lang" else word.partition("=")[2]
    locale = next((environment[name] for name in _LOCALE_VARIABLES if environment.get(name)), "")
    return "zh" if locale.startswith("zh") else "en"


def set_language(language: str) -> None:
    """Set the language of help, messages and reports."""
    if language != "zh":
        _Current.translator = None
        return
    _Current.translator = load_chinese_translator()


def current_translator() -> Translator | None:
    """Return the current translator, or None for English."""
    return _Current.translator


def translate(text: str) -> str:
    """Translate a text into the current language. Text without a catalogue entry stays in English."""
    translator = _Current.translator
    return text if translator is None else translator.translate(text)
