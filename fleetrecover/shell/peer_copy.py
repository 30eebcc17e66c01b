"""Copy data from one host to another without passing through the workstation.

Hosts rarely have SSH access to each other, but they do reach each other's peer port, and trust each other's peer certificates.
While etcd is stopped, `openssl` can use both. Each side verifies the other as etcd would, and the receiver only receives.
"""

import ipaddress
from collections.abc import Sequence
from dataclasses import KW_ONLY, dataclass

from fleetrecover import limits
from fleetrecover.language import _
from fleetrecover.model import Command
from fleetrecover.shell import seed
from fleetrecover.shell.base import Action, Probe
from fleetrecover.shell.codes import DIFFERS
from fleetrecover.shell.evidence import CertificateFiles
from fleetrecover.shell.paths import RunPaths
from fleetrecover.shell.syntax import quote

_PAUSE = "sleep 0.1 2>/dev/null || sleep 1"
_PAUSES = int(limits.PEER_SILENCE * 10)


@dataclass(frozen=True)
class PeerRoute:
    """The receiver's peer address, and the peer TLS files on each host. `origin` is the sender's peer address, if known."""

    host: str
    port: int
    sender: CertificateFiles
    receiver: CertificateFiles
    _: KW_ONLY
    origin: str = ""


def _format_openssl_tls_flags(files: CertificateFiles) -> str:
    # Like etcd, -partial_chain trusts any certificate in the CA file, even an intermediate one.
    trust = f"-CAfile {quote(files.ca)} -partial_chain -verify_return_error"
    return f"-quiet -cert {quote(files.cert)} -key {quote(files.key)} {trust}"


def probe_openssl() -> Probe[bool]:
    """Check whether the node has an openssl with the options that are used here (1.0.2 and later)."""
    # The help of 1.0.2 omits -naccept.
    script = (
        "{ openssl version; openssl s_server -help; } 2>&1 </dev/null | grep -e -naccept -e '^OpenSSL 1.0.2' || :\n"
    )
    return Probe(Command("has-openssl", script, timeout=limits.PEEK), lambda result: bool(result.stdout))


def receive_from_peer(paths: RunPaths, part: str, size: int, route: PeerRoute) -> Action:
    """Accept one connection and store its `size` bytes as `seed.receive_bundle` does. Give up when no more bytes arrive."""
    bundle = seed.bundle_path(paths, part)
    file, idle, errors = (quote(bundle + suffix) for suffix in ("", ".stdin", ".errors"))
    # On RKE, each kubelet has a certificate from the same CA, but none that names an etcd host.
    only_sender = f" {_format_verify_host_flag(route.origin)}" if route.origin else ""
    tls = _format_openssl_tls_flags(route.receiver)
    listen = f'openssl s_server {tls} -Verify 9{only_sender} -naccept 1 -accept "$at"{route.port}'
    is_local = f"grep -qsx -e {quote(f'.*-- {route.host}')} /proc/net/fib_trie"
    lines = [
        # It listens on the peer address alone, unless that is behind NAT, or OpenSSL 1.0.2 takes only a port.
        f"at=; if {is_local} && ! openssl version | grep -q '^OpenSSL 1.0'; then at={quote(route.host + ':')}; fi",
        # s_server closes the connection at the end of its input, so it gets a pipe that stays open.
        f"rm -f {idle}; mkfifo {idle}; : > {file}",
        f"{listen} 0<>{idle} >> {file} 2> {errors} & server=$!",
        "size=0 silent=0",
        f'while [ "$size" -lt {size} ] && [ "$silent" -lt {_PAUSES} ] && kill -0 "$server" 2>/dev/null; do',
        f"  {_PAUSE}",
        f'  before=$size size=$(stat -c %s {file}); [ "$size" = "$before" ] && silent=$((silent + 1)) || silent=0',
        "done",
        'kill "$server" 2>/dev/null || :; wait "$server" 2>/dev/null || :',
        f"size=$(stat -c %s {file}) said=$(grep -i error {errors} | tail -n 1); rm -f {idle} {errors}",
        f'[ "$size" = {size} ] || {{ echo "received $size of {size} bytes${{said:+: $said}}" >&2; exit {DIFFERS}; }}',
    ]
    action = Action.from_lines(
        "peer-receive",
        lines,
        timeout=limits.disk_io_timeout(size),
        undo=_("only the copy is changed"),
        shown=f"{listen} > {file}".replace('"$at"', f"{route.host}:"),
        ends_alone=True,
    )
    return action.with_progress_path(bundle, size)


def send_to_peer(source: str, ranges: Sequence[seed.Range], route: PeerRoute) -> Probe[str]:
    """Send ranges of the data at `source` once the receiver listens. The value is openssl's last error, if any."""
    address = quote(f"[{route.host}]:{route.port}" if ":" in route.host else f"{route.host}:{route.port}")
    tls = _format_openssl_tls_flags(route.sender)
    connect = f"openssl s_client {tls} {_format_verify_host_flag(route.host)} -connect {address}"
    content = seed.send_ranges(source, ranges)
    script = "\n".join(
        [
            "tries=0",
            f"while said=$( ({content.script}) 2>/dev/null | {connect} 2>&1 >/dev/null); [ $tries -lt {_PAUSES} ]; do",
            '  case $said in *"onnection refused"*) ;; *) break ;; esac',
            f"  tries=$((tries + 1)); {_PAUSE}",
            "done",
            "printf '%s\\n' \"$said\" | grep -i error | head -n 1",
            "",
        ]
    )
    command = Command("peer-send", script, timeout=content.timeout, shown=f"{{ {content.display_text}\n}} | {connect}")
    return Probe(command, lambda result: result.text.strip()[:200])


def _format_verify_host_flag(host: str) -> str:
    try:
        return f"-verify_ip {ipaddress.ip_address(host)}"
    except ValueError:
        return f"-verify_hostname {quote(host)}"
