"""Listen on a joiner's peer port for a moment, so that the members can test their way to it before it is added."""

from __future__ import annotations

from fleetrecover import limits
from fleetrecover.commands.base import Probe
from fleetrecover.model import Command

_TIMED_OUT = ("124", "143")
"""The exit codes of `timeout` in coreutils and in BusyBox."""


def listen(port: int, connections: int) -> Probe[bool]:
    """Accept that many connections, and answer nothing. The value says that it listened until its time was up.

    It is false without openssl, and if the port is taken.
    """
    server = f"timeout {limits.PEER_LISTEN} openssl s_server -nocert -quiet -naccept {connections} -accept {port}"
    script = (
        "command -v openssl >/dev/null && command -v timeout >/dev/null || exit 0\n"
        f"{server} </dev/null >/dev/null 2>&1\n"
        "code=$?\n"
        # OpenSSL 1.1.1 fails on a kernel without IPv6, and 1.0.2 does not know -4.
        f'[ "$code" != 1 ] || {{ {server} -4 </dev/null >/dev/null 2>&1; code=$?; }}\n'
        'echo "$code"\n'
    )
    command = Command("peer-listen", script, timeout=limits.PEER_LISTEN + limits.PEEK)
    return Probe(command, lambda result: result.text.strip() in _TIMED_OUT)
