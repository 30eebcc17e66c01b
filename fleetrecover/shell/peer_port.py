"""Test a member's ports: listen on a joiner's before it is added, and ask who answers on those of an unseen member."""

import re
from dataclasses import dataclass

from fleetrecover import limits
from fleetrecover.model import Command, Result
from fleetrecover.shell.base import Probe
from fleetrecover.shell.evidence import CertificateFiles
from fleetrecover.shell.syntax import join, sh

_TIMED_OUT = ("124", "143")
"""The exit codes of `timeout` in coreutils and in BusyBox."""


def listen_on_port(port: int, connections: int) -> Probe[bool]:
    """Accept that many connections, and answer nothing. The value says that it listened until its time was up.

    It is false without openssl, and if the port is taken.
    """
    server = t"timeout {limits.PEER_LISTEN} openssl s_server -nocert -quiet -naccept {connections} -accept {port}"
    script = sh(
        t"command -v openssl >/dev/null && command -v timeout >/dev/null || exit 0\n"
        t"{server} </dev/null >/dev/null 2>&1\n"
        t"code=$?\n"
        # OpenSSL 1.1.1 fails on a kernel without IPv6, and 1.0.2 does not know -4.
        t'[ "$code" != 1 ] || {{ {server} -4 </dev/null >/dev/null 2>&1; code=$?; }}\n'
        t'echo "$code"\n'
    )
    command = Command("peer-listen", script, timeout=limits.PEER_LISTEN + limits.PEEK)
    return Probe(command, lambda result: result.text.strip() in _TIMED_OUT)


_CLUSTER_ID = re.compile(r"^X-Etcd-Cluster-ID: *([0-9a-f]{1,16})\b", re.MULTILINE | re.IGNORECASE)
_CERTIFICATE = re.compile(r"-----BEGIN CERTIFICATE-----[^-]*-----END CERTIFICATE-----")
_MOST_BYTES = 30_000


@dataclass(frozen=True)
class PortReply:
    """What a port has answered. `certificates` are in PEM.

    `is_other_program` means that it was asked in each way that etcd could use, and did not speak TLS or name etcd.
    """

    cluster_id: int | None
    certificates: bytes
    is_other_program: bool


def query_port(address: str, port: int, path: str, files: CertificateFiles, *, needs_tls: bool) -> Probe[PortReply]:
    """Request `path` over TLS, and over plain HTTP if no certificate comes. `needs_tls` says that the members use TLS.

    A peer port names its cluster in a header of `/members`, also without a quorum. A client port names etcd in `/version`.
    OpenSSL does not verify the certificate, because it rejects some that etcd accepts.
    """
    endpoint = f"[{address}]:{port}" if ":" in address else f"{address}:{port}"
    login = ["-cert", files.cert, "-key", files.key] if files.cert else []
    tls = join(["openssl", "s_client", "-ign_eof", "-showcerts", "-connect", endpoint, *login])
    plain = t"bash -c 'exec 3<>\"/dev/tcp/$0/$1\" && echo CONNECTED && cat >&3 && cat <&3' {address} {port}"
    script = sh(
        t"request() {{\n"
        t'  printf \'GET %s HTTP/1.0\\r\\n\\r\\n\' {path} | {{ timeout {limits.PORT} "$@" 2>&1; echo " exit $?"; }} |\n'
        t"    head -c {_MOST_BYTES} | tr -d '\\000'\n"
        t"}}\n"
        t"reply=$(! command -v openssl >/dev/null || request {tls})\n"
        t"printf '%s\\0' \"$reply\"\n"
        t"case $reply in *'BEGIN CERTIFICATE'*) ;; *) ! command -v bash >/dev/null || request {plain} ;; esac\n"
    )

    def parse(result: Result) -> PortReply:
        over_tls, __, over_http = result.text.partition("\0")
        id_match = _CLUSTER_ID.search(result.text.replace("\0", "\n"))
        certificates = "\n".join(_CERTIFICATE.findall(over_tls)).encode()
        was_asked = _has_connected(over_http) and (_has_connected(over_tls) or not needs_tls)
        may_be_etcd = bool(certificates) or "alert" in over_tls or "etcd" in over_http.lower()
        return PortReply(int(id_match[1], 16) if id_match else None, certificates, was_asked and not may_be_etcd)

    return Probe(Command("peer-cluster", script, timeout=limits.PORTS + 2 * limits.PORT), parse)


def _has_connected(output: str) -> bool:
    """OpenSSL loses its buffered output if it is ended while it waits for the server."""
    return "CONNECTED" in output or output.rstrip().endswith(tuple(f" exit {code}" for code in _TIMED_OUT))
