"""Listen on a joiner's peer port for a moment, so that the members can test their way to it before it is added."""

from __future__ import annotations

from fleetrecover import limits
from fleetrecover.commands.base import Probe
from fleetrecover.model import Command


def listen(port: int, connections: int) -> Probe[bool]:
    """Accept that many connections, and answer nothing. The value says that it listened until its time was up.

    It is false without openssl, and if the port is taken.
    """
    script = (
        "command -v openssl >/dev/null && command -v timeout >/dev/null || exit 0\n"
        f"timeout {limits.PEER_LISTEN} openssl s_server -nocert -quiet -naccept {connections} -accept {port} "
        "</dev/null >/dev/null 2>&1\n"
        'echo "$?"\n'
    )
    command = Command("peer-listen", script, timeout=limits.PEER_LISTEN + limits.PEEK)
    return Probe(command, lambda result: result.text.strip() == "124")
