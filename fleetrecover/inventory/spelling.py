"""Detect misspelled inventory keys, which would otherwise be silently ignored."""

import difflib
from collections.abc import Iterable, Sequence

from fleetrecover.language import _

NEAR, VERY_NEAR = 0.7, 0.8
"""difflib similarity thresholds: for suggestions on every unknown key, and for reporting only likely typos."""


def find_closest_word(word: str, candidates: Iterable[str], *, least: float = NEAR) -> str | None:
    """The word of `candidates` that was probably meant; capitals, hyphens and underscores do not matter.

    >>> find_closest_word("adress", ["user", "address"])
    'address'
    >>> find_closest_word("SSH-Key-Path", ["ssh_key_path"])
    'ssh_key_path'
    >>> find_closest_word("rack", ["user"]) is None
    True
    """
    plain: dict[str, str] = {}
    for each in candidates:
        plain.setdefault(_normalize_key(each), each)
    found = difflib.get_close_matches(_normalize_key(word), plain, n=1, cutoff=least)
    return plain[found[0]] if found else None


def unknown_key_notes(words: Iterable[str], known: Sequence[str], what: str) -> list[str]:
    """Return a note for each unknown key, with a suggestion. `what` completes "KEY is …"."""
    return [ignored_key_note(word, known, what) for word in words if word not in known]


def likely_typo_notes(words: Iterable[str], relevant_keys: Sequence[str], known: Sequence[str], what: str) -> list[str]:
    """Report only likely typos of the keys in `relevant_keys`, for files whose other keys belong to other tools."""
    odd = [word for word in words if word not in known and word not in relevant_keys]
    return [ignored_key_note(word, relevant_keys, what) for word in odd if _is_likely_typo(word, relevant_keys)]


def ignored_key_note(word: str, candidates: Iterable[str], what: str) -> str:
    """Return the note that a key was ignored, with a suggestion if there is one."""
    near = find_closest_word(word, candidates)
    return _("`{word}` is {subject} and was ignored", word=word, subject=what) + (
        _(". Did you mean `{suggestion}`?", suggestion=near) if near is not None else ""
    )


def _is_likely_typo(word: str, relevant_keys: Sequence[str]) -> bool:
    """Return whether the word is similar overall and, if it shares a prefix such as `ansible_`, also after it."""
    near = find_closest_word(word, relevant_keys, least=VERY_NEAR)
    if near is None:
        return False
    (head, _, rest), (wanted, _, other) = word.partition("_"), near.partition("_")
    return head != wanted or find_closest_word(rest, [other]) is not None


def _normalize_key(word: str) -> str:
    return word.lower().replace("-", "").replace("_", "")
