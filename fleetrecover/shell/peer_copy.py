"""Copy data from one host to another without passing through the workstation.

Hosts rarely have SSH access to each other, but they do reach each other's peer port, and trust each other's peer certificates.
While etcd is stopped, `openssl` can use both. Each side verifies the other as etcd would, and the receiver only receives.
"""

import ipaddress
from collections.abc import Sequence
from dataclasses import KW_ONLY, dataclass

from fleetrecover import limits
from fleetrecover.language import _
from fleetrecover.model import Command, Script
from fleetrecover.shell import seed
from fleetrecover.shell.base import Action, Probe
from fleetrecover.shell.codes import DIFFERS
from fleetrecover.shell.evidence import CertificateFiles
from fleetrecover.shell.paths import RunPaths
from fleetrecover.shell.syntax import quote, sh, sh_lines

_PAUSE = sh(t"sleep 0.1 2>/dev/null || sleep 1")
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


def _format_openssl_tls_flags(files: CertificateFiles) -> Script:
    # Like etcd, -partial_chain trusts any certificate in the CA file, even an intermediate one.
    trust = t"-CAfile {files.ca} -partial_chain -verify_return_error"
    return sh(t"-quiet -cert {files.cert} -key {files.key} {trust}")


def probe_openssl() -> Probe[bool]:
    """Check whether the node has an openssl with the options that are used here (1.0.2 and later)."""
    # The help of 1.0.2 omits -naccept.
    script = sh(
        t"{{ openssl version; openssl s_server -help; }} 2>&1 </dev/null | grep -e -naccept -e '^OpenSSL 1.0.2' || :\n"
    )
    return Probe(Command("has-openssl", script, timeout=limits.PEEK), lambda result: bool(result.stdout))


def receive_from_peer(paths: RunPaths, part: str, size: int, route: PeerRoute) -> Action:
    """Accept one connection and store its `size` bytes as `seed.receive_bundle` does. Give up when no more bytes arrive."""
    bundle = seed.bundle_path(paths, part)
    file, idle, errors = (quote(bundle + suffix) for suffix in ("", ".stdin", ".errors"))
    # On RKE, each kubelet has a certificate from the same CA, but none that names an etcd host.
    only_sender = t" {_format_verify_host_flag(route.origin)}" if route.origin else t""
    tls = _format_openssl_tls_flags(route.receiver)
    listen = sh(t'openssl s_server {tls} -Verify 9{only_sender} -naccept 1 -accept "$at"{route.port}')
    is_local = t"grep -qsx -e {quote(f'.*-- {route.host}')} /proc/net/fib_trie"
    lines = sh_lines(
        # It listens on the peer address alone, unless that is behind NAT, or OpenSSL 1.0.2 takes only a port.
        t"at=; if {is_local} && ! openssl version | grep -q '^OpenSSL 1.0'; then at={route.host + ':'}; fi",
        # s_server closes the connection at the end of its input, so it gets a pipe that stays open.
        t"rm -f {idle}; mkfifo {idle}; : > {file}",
        t"{listen} 0<>{idle} >> {file} 2> {errors} & server=$!",
        t"size=0 silent=0",
        t'while [ "$size" -lt {size} ] && [ "$silent" -lt {_PAUSES} ] && kill -0 "$server" 2>/dev/null; do',
        t"  {_PAUSE}",
        t'  before=$size size=$(stat -c %s {file}); [ "$size" = "$before" ] && silent=$((silent + 1)) || silent=0',
        t"done",
        t'kill "$server" 2>/dev/null || :; wait "$server" 2>/dev/null || :',
        t"size=$(stat -c %s {file}) said=$(grep -i error {errors} | tail -n 1); rm -f {idle} {errors}",
        t'[ "$size" = {size} ] || {{ echo "received $size of {size} bytes${{said:+: $said}}" >&2; exit {DIFFERS}; }}',
    )
    action = Action.from_lines(
        "peer-receive",
        *lines,
        timeout=limits.disk_io_timeout(size),
        undo=_("only the copy is changed"),
        shown=f"{listen} > {file}".replace('"$at"', f"{route.host}:"),
        ends_alone=True,
    )
    return action.with_progress_path(bundle, size)


def send_to_peer(source: str, ranges: Sequence[seed.Range], route: PeerRoute) -> Probe[str]:
    """Send ranges of the data at `source` once the receiver listens. The value is openssl's last error, if any."""
    address = f"[{route.host}]:{route.port}" if ":" in route.host else f"{route.host}:{route.port}"
    tls = _format_openssl_tls_flags(route.sender)
    connect = sh(t"openssl s_client {tls} {_format_verify_host_flag(route.host)} -connect {address}")
    content = seed.send_ranges(source, ranges)
    script = sh(
        t"tries=0",
        t"while said=$( ({content.script}) 2>/dev/null | {connect} 2>&1 >/dev/null); [ $tries -lt {_PAUSES} ]; do",
        t'  case $said in *"onnection refused"*) ;; *) break ;; esac',
        t"  tries=$((tries + 1)); {_PAUSE}",
        t"done",
        t"printf '%s\\n' \"$said\" | grep -i error | head -n 1",
        t"",
    )
    command = Command("peer-send", script, timeout=content.timeout, shown=f"{{ {content.display_text}\n}} | {connect}")
    return Probe(command, lambda result: result.text.strip()[:200])


def _format_verify_host_flag(host: str) -> Script:
    try:
        return sh(t"-verify_ip {str(ipaddress.ip_address(host))}")
    except ValueError:
        return sh(t"-verify_hostname {host}")
