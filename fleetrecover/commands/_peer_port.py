"""Listen on a joiner's peer port for a moment, so that the members can test their way to it before it is added."""

from __future__ import annotations

import re
from collections.abc import Collection

from fleetrecover import limits
from fleetrecover.commands.base import Probe
from fleetrecover.commands.evidence import CertificateFiles
from fleetrecover.commands.shell import join, quote
from fleetrecover.model import Command, Result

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


_FOREIGN_CA = re.compile(r"^verify error:num=(?:7|18|19|20|21):", re.MULTILINE)
"""OpenSSL's errors for a certificate that the given CA has not issued (x509_vfy.h). An expired one has another number."""
_CLUSTER_ID = re.compile(r"^X-Etcd-Cluster-ID: *([0-9a-f]{1,16})\b", re.MULTILINE | re.IGNORECASE)


def is_other_cluster(address: str, port: int, files: CertificateFiles, ours: Collection[int]) -> Probe[bool]:
    """Read whether a peer port is shown to belong to none of the clusters `ours`. If it cannot be asked, it is not.

    etcd names its cluster in a header of `/members`, also without a quorum. `files` are empty for plain HTTP.
    """
    connect = f"bash -c 'exec 3<>\"/dev/tcp/$0/$1\"; cat >&3; cat <&3' {quote(address)} {port}"
    if files.cert:
        endpoint = f"[{address}]:{port}" if ":" in address else f"{address}:{port}"
        trust = ["-CAfile", files.ca, "-verify_return_error"] if files.ca else []
        connect = join(
            ["openssl", "s_client", "-quiet", "-connect", endpoint, "-cert", files.cert, "-key", files.key, *trust]
        )
    script = f"printf 'GET /members HTTP/1.0\\r\\n\\r\\n' | timeout {limits.PORT} {connect} 2>&1 | head -c 4000\n"

    def parse(result: Result) -> bool:
        named = _CLUSTER_ID.search(result.text)
        return int(named[1], 16) not in ours if named else _FOREIGN_CA.search(result.text) is not None

    return Probe(Command("peer-cluster", script, timeout=limits.PORTS + limits.PORT), parse)
