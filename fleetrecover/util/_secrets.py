"""The passwords that this process has met, and their removal from the documents that it writes.

Whatever reads a password calls `remember`. The journal, the log, the trace, a saved plan and a saved survey pass through
`without_secrets`. That is the second line of defence: a command is masked before it is shown, and holds none of ours.
"""

from __future__ import annotations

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

_known: set[str] = set()
_pattern: list[re.Pattern[str]] = []  # empty until a password is known
_lock = Lock()


def remember(*secrets: str | None) -> None:
    """Have these passwords removed from everything that is written from now on. Thread-safe."""
    usable = [each for each in secrets if each and len(each) >= _SHORTEST and each.lower() not in _ORDINARY]
    spellings = {spelling for secret in usable for spelling in _spellings(secret)}
    with _lock:
        if spellings <= _known:
            return
        _known.update(spellings)
        _pattern[:] = [re.compile("|".join(map(_expression, sorted(_known, key=len, reverse=True))))]


def forget() -> None:
    """Forget all passwords."""
    with _lock:
        _known.clear()
        _pattern.clear()


def _spellings(secret: str) -> set[str]:
    """Return a password as it is, and as a shell script, JSON, Python and a URL quote it."""
    in_shell = secret.replace("'", "'\"'\"'"), secret.replace("'", "'\\''")
    return {secret, *in_shell, json.dumps(secret)[1:-1], repr(secret)[1:-1], quote(secret, "", errors="replace")}


def _expression(secret: str) -> str:
    escaped = re.escape(secret)
    return escaped if len(secret) >= _DISTINCT else rf"(?<![A-Za-z0-9]){escaped}(?![A-Za-z0-9])"


def without_secrets(document: Any) -> Any:
    """Return a JSON document with stars for every known password in its values. A text without one is the same object."""
    with _lock:
        pattern = _pattern[0] if _pattern else None
    return document if pattern is None else _masked(document, pattern)


def _masked(value: Any, pattern: re.Pattern[str]) -> Any:
    if isinstance(value, Mapping):
        return {key: _masked(each, pattern) for key, each in value.items()}
    if isinstance(value, list | tuple):
        return [_masked(each, pattern) for each in value]
    if value is None or isinstance(value, int | float):
        return value
    text, count = pattern.subn("***", str(value))
    return text if count else value
