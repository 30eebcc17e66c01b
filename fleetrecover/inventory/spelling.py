"""Detect misspelled inventory keys, which would otherwise be silently ignored."""

from __future__ import annotations

import difflib
from collections.abc import Iterable, Sequence

from fleetrecover.language import _

NEAR, VERY_NEAR = 0.7, 0.8
"""difflib similarity thresholds: for suggestions on every unknown key, and for reporting only likely typos."""


def nearest(word: str, meant: Iterable[str], *, least: float = NEAR) -> str | None:
    """The word of `meant` that was probably meant; capitals, hyphens and underscores do not matter.

    >>> nearest("adress", ["user", "address"]), nearest("SSH-Key-Path", ["ssh_key_path"]), nearest("rack", ["user"])
    ('address', 'ssh_key_path', None)
    """
    plain: dict[str, str] = {}
    for each in meant:
        plain.setdefault(_plain(each), each)
    found = difflib.get_close_matches(_plain(word), plain, n=1, cutoff=least)
    return plain[found[0]] if found else None


def unknown_words(words: Iterable[str], known: Sequence[str], what: str) -> list[str]:
    """Return a note for each unknown key, with a suggestion. `what` completes "KEY is …"."""
    return [passed_over(word, known, what) for word in words if word not in known]


def near_words(words: Iterable[str], matters: Sequence[str], known: Sequence[str], what: str) -> list[str]:
    """Report only likely typos of the keys in `matters`, for files whose other keys belong to other tools."""
    odd = [word for word in words if word not in known and word not in matters]
    return [passed_over(word, matters, what) for word in odd if _very_near(word, matters)]


def passed_over(word: str, meant: Iterable[str], what: str) -> str:
    """Return the note that a key was ignored, with a suggestion if there is one."""
    near = nearest(word, meant)
    return _("`{word}` is {subject} and was ignored", word=word, subject=what) + (
        _(". Did you mean `{suggestion}`?", suggestion=near) if near is not None else ""
    )


def _very_near(word: str, matters: Sequence[str]) -> bool:
    """Return whether the word is similar overall and, if it shares a prefix such as `ansible_`, also after it."""
    near = nearest(word, matters, least=VERY_NEAR)
    if near is None:
        return False
    (head, _, rest), (wanted, _, other) = word.partition("_"), near.partition("_")
    return head != wanted or nearest(rest, [other]) is not None


def _plain(word: str) -> str:
    return word.lower().replace("-", "").replace("_", "")
