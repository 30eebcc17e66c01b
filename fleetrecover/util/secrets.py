"""The passwords that this process has met, and their removal from the documents that it writes.

Whatever reads a password calls `register_secrets`. The journal, the log, the trace, a saved plan and a saved survey pass through
`redact_secrets`. That is the second line of defence: a command is masked before it is shown, and holds none of ours.
"""

import json
import re
from collections.abc import Mapping
from threading import Lock
from typing import Any
from urllib.parse import quote

_SHORTEST = 4
_DISTINCT = 8
"""A shorter password is removed only as a whole word, because it may be a part of any name or number."""
_ORDINARY = frozenset({"etcd", "root", "docker", "podman", "true", "false", "none", "password", "secret"})
"""Words of our own documents. Masking them everywhere would ruin the document, and show that they are the password."""
_WORD = re.compile(r"[A-Za-z][a-z]{0,11}[0-9]{0,2}")
"""A password that may also be a part of a path, an image or a label. Stars there would spell it out."""
_ALONE = r"(?:(?<=\s-p)|(?<![A-Za-z0-9/])(?<![A-Za-z0-9][._-])){}(?![A-Za-z0-9/]|[._-][A-Za-z0-9])"
_NAMES = frozenset({"name", "hostname", "image"})
"""The keys whose text cannot hold a password."""

_known: set[str] = set()
_public: set[str] = set()
_pattern: list[re.Pattern[str]] = []  # empty until a password is known
_lock = Lock()


def register_secrets(*secrets: str | None) -> None:
    """Have these passwords removed from everything that is written from now on. Thread-safe."""
    usable = [each for each in secrets if each and len(each) >= _SHORTEST and each.lower() not in _ORDINARY]
    spellings = {spelling for secret in usable for spelling in _quoted_variants(secret)}
    with _lock:
        if spellings <= _known:
            return
        _known.update(spellings)
        _compile_secret_pattern()


def exempt_from_masking(*names: str | None) -> None:
    """Never mask these names, which every document has. A password that is one of them would show by its stars."""
    with _lock:
        _public.update(filter(None, names))
        _compile_secret_pattern()


def _compile_secret_pattern() -> None:
    secrets = sorted(_known - _public, key=len, reverse=True)
    _pattern[:] = [re.compile("|".join(map(_secret_regex, secrets)))] if secrets else []


def clear_secrets() -> None:
    with _lock:
        _known.clear()
        _public.clear()
        _pattern.clear()


def _quoted_variants(secret: str) -> set[str]:
    """Return a password as it is, and as a shell script, JSON, Python and a URL quote it."""
    in_shell = secret.replace("'", "'\"'\"'"), secret.replace("'", "'\\''")
    return {secret, *in_shell, json.dumps(secret)[1:-1], repr(secret)[1:-1], quote(secret, "", errors="replace")}


def _secret_regex(secret: str) -> str:
    escaped = re.escape(secret)
    if _WORD.fullmatch(secret):
        return _ALONE.format(escaped)
    return escaped if len(secret) >= _DISTINCT else rf"(?<![A-Za-z0-9]){escaped}(?![A-Za-z0-9])"


def redact_secrets(document: Any) -> Any:
    """Return a JSON document with stars for every known password in its values. A text without one is the same object."""
    with _lock:
        pattern = _pattern[0] if _pattern else None
    return document if pattern is None else _mask_matches(document, pattern)


def _mask_matches(value: Any, pattern: re.Pattern[str]) -> Any:
    if isinstance(value, Mapping):
        return {
            key: each if _is_harmless_name_field(key, each) else _mask_matches(each, pattern)
            for key, each in value.items()
        }
    if isinstance(value, list | tuple):
        return [_mask_matches(each, pattern) for each in value]
    if value is None or isinstance(value, int | float):
        return value
    text, count = pattern.subn("***", str(value))
    return text if count else value


def _is_harmless_name_field(key: object, value: object) -> bool:
    return key in _NAMES and isinstance(value, str) and _WORD.fullmatch(value) is not None
