"""What an SSH server sends before the login."""

from __future__ import annotations

import re

from fleetrecover.errors import Unreachable
from fleetrecover.language import _
from fleetrecover.remote.config.settings import Target

_NOT_NOW = "Not allowed at this time"


def sshd_penalty_error(target: Target, greeting: str) -> Unreachable | None:
    """Return the error for an sshd that refuses this address for now, as OpenSSH 9.8 and later do; else None."""
    if _NOT_NOW not in greeting:
        return None
    return Unreachable(
        target.label,
        _('{address} turns this address away for now. It says: "{banner}"', address=target.address, banner=_NOT_NOW),
        hint=_(
            "sshd does that after failed logins (PerSourcePenalties, by default for up to 10 minutes), and when it has "
            "too many new connections (MaxStartups). Wait, then run the same command again"
        ),
    )


def parse_pre_version_banner(log: str) -> str:
    """Return what a server has sent in place of its version, from ssh's log; empty if it went on to send that."""
    return "" if "Remote protocol version" in log else "\n".join(re.findall(r"banner line \d+: (.*)", log))
