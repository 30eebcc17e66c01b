"""Released names that the finding types have replaced."""

from __future__ import annotations

import re
from dataclasses import replace

from fleetrecover.diagnosis.finding import Finding

AUTO_REMOVE, AUTH, OTHER_NAME, HALF_UNDONE = "auto-remove", "auth-enabled", "other-name", "undo-open"
DOWNGRADE, IMAGE, FLAG, JOINER = "downgrade-enabled", "image-version", "unknown-flag", "joiner-version"
UNSUPPORTED = "unsupported-version"

_COMMAND = re.compile(
    r"`fleetrecover (?:recover(?: --survivor [^` ]+)?|snapshot restore(?: --replace-living)? [^` ]+)(?=`)"
)


def said_again(finding: Finding, words: str) -> Finding:
    """Append options to the commands in a finding's advice, which may be plain text. See `suggestions.with_dead`."""
    return replace(finding, advice=_COMMAND.sub(lambda command: command[0] + words, finding.advice))
