"""PURE: one thing that a person should know, and how findings are ranked."""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import dataclass, replace
from enum import StrEnum


class Severity(StrEnum):
    """How bad a finding is."""

    ERROR = "error"
    WARNING = "warning"
    INFO = "info"


@dataclass(frozen=True)
class Finding:
    """One thing that a person should know; `advice` says what to do.

    `waits`: nothing is ours to do about it before somebody has brought a host back, or has declared it dead.
    """

    severity: Severity
    node: str | None
    code: str
    message: str
    advice: str = ""
    waits: bool = False


def ranked(findings: Iterable[Finding]) -> tuple[Finding, ...]:
    """Worst first; equal ones in the order in which they were found; each once."""
    order = {Severity.ERROR: 0, Severity.WARNING: 1, Severity.INFO: 2}
    return tuple(sorted(dict.fromkeys(findings), key=lambda finding: order[finding.severity]))


def said_again(finding: Finding, words: str) -> Finding:
    """The finding, with these words in its `recover` and `snapshot restore`: who types them is not asked for them again."""
    return (
        replace(finding, advice=_TYPED_AGAIN.sub(lambda command: command[0] + words, finding.advice))
        if words
        else finding
    )


_TYPED_AGAIN = re.compile(
    r"`fleetrecover (?:recover(?: --survivor [^` ]+)?|snapshot restore(?: --replace-living)? [^` ]+)(?=`)"
)

AUTO_REMOVE, AUTH, OTHER_NAME, HALF_UNDONE = "auto-remove", "auth-enabled", "other-name", "undo-open"

DOWNGRADE, IMAGE, FLAG, JOINER = "downgrade-enabled", "image-version", "unknown-flag", "joiner-version"
UNSUPPORTED = "unsupported-version"

_FORBIDS = {
    AUTO_REMOVE: ("reset", "repair"),
    AUTH: ("reset", "repair"),
    OTHER_NAME: ("reset", "repair", "start", "finish"),
    DOWNGRADE: ("reset", "repair", "start"),
    IMAGE: ("reset", "repair", "start"),
    FLAG: ("reset", "repair", "start"),
    JOINER: ("reset",),
    UNSUPPORTED: ("reset", "repair"),
}
"""For each code the remedies that it forbids."""


def forbidding(remedy: str, findings: Iterable[Finding]) -> Finding | None:
    """The first of the findings that forbids this remedy; None where none does."""
    errors = (found for found in findings if found.severity is Severity.ERROR)
    return next((found for found in errors if remedy in _FORBIDS.get(found.code, ())), None)
