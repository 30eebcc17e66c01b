"""Reads of a node's condition: its last writes, its certificates, and the peers that it can reach."""

import base64
import binascii
import math
import re
from collections.abc import Sequence
from dataclasses import dataclass
from ipaddress import IPv6Address

from fleetrecover import limits
from fleetrecover.facts import LastWrite, PeerPort
from fleetrecover.model import Command, Result, Script
from fleetrecover.shell.base import Probe
from fleetrecover.shell.probes import WalFile, list_member_files_script
from fleetrecover.shell.syntax import join, load_node_script, sh, sh_lines
from fleetrecover.util.parsing import clamp_timestamp, parse_bounded_int

MAX_CERTIFICATE = 65536


def read_last_write_times(member_dir: str, wal: str = "") -> Probe[tuple[LastWrite, ...]]:
    """Read the modification times of the files in a `member` directory. `wal` is its separate WAL directory, if any."""
    segments = t"{wal}/*.wal" if wal else t"wal/*.wal"
    script = sh(
        t"cd {member_dir} 2>/dev/null || exit 0\n"
        t"for f in {segments} snap/*.snap snap/db; do\n"
        t'  if [ -f "$f" ]; then stat -c "%Y ${{f##*/}}" "$f"; fi\n'
        t"done\n"
    )

    def parse(result: Result) -> tuple[LastWrite, ...]:
        rows = (line.partition(" ") for line in result.text.splitlines())
        return tuple(
            LastWrite(name, int(clamp_timestamp(float(when))))
            for when, found, name in rows
            if found and when.isdecimal()
        )

    return Probe(Command("signs", script, timeout=limits.PEEK), parse)


def list_backup_files(member_dir: str, wal_link: str = "") -> Probe[tuple[WalFile, ...] | None]:
    """List the files of a backed-up `member` directory, or None if it does not exist.

    `wal_link` is the link to its separate WAL directory, if any.
    """
    script = sh(
        t"[ -d {member_dir} ] || [ -d {wal_link}/ ] || {{ echo absent; exit 0; }}\n"
        t"if [ -d {member_dir} ]; then cd {member_dir} || exit 1; else cd {wal_link}/ || exit 1; fi\n"
        t"if [ -n {wal_link} ] && [ -L {wal_link} ]; then\n"
        t"{list_member_files_script(wal_link)}"
        t"else\n"
        t"{list_member_files_script('')}"
        t"fi\n"
    )

    def parse(result: Result) -> tuple[WalFile, ...] | None:
        rows = [line.partition(" ") for line in result.text.splitlines()]
        if rows and rows[0] == ("absent", "", ""):
            return None
        return tuple(WalFile(path, parse_bounded_int(size)) for size, found, path in rows if found and size.isdigit())

    return Probe(Command("kept-files", script, timeout=limits.PEEK), parse)


def read_wal_creation_time(member_dir: str, wal: str = "") -> Probe[float | None]:
    """Read the creation time of the WAL directory, in epoch seconds by the node's clock, or None if unknown.

    A move preserves it, a copy does not.
    """
    script = sh(t"stat -c %W {wal or member_dir + '/wal'} 2>/dev/null\n")

    def parse(result: Result) -> float | None:
        output = result.text.strip()
        return clamp_timestamp(float(output)) if output.isdigit() and output != "0" else None

    return Probe(Command("made", script, timeout=limits.PEEK, ok_codes=(0, 1)), parse)


@dataclass(frozen=True)
class CertificateFiles:
    """A certificate, its key and its CA on the host; `key` and `ca` may be empty."""

    cert: str
    key: str
    ca: str


@dataclass(frozen=True)
class CertificateBytes:
    """The contents of CertificateFiles. `key_digest` is the SHA-256 of the public key (DER), or None if unknown.

    `states` has one of `FILE_STATES` each for the certificate, key and CA. The private key never leaves the node.
    """

    files: CertificateFiles
    cert: bytes
    ca: bytes
    key_digest: str | None
    states: tuple[str, str, str] = ("", "", "")


FILE_STATES = ("", "there", "missing", "empty", "directory", "foreign", "dangling", "hidden")
"""A file is: not configured, present, missing, empty, a directory, without PEM of the expected kind, a dangling link,
or unreadable.
"""

_STATE = Script(r"""state() {
  if [ -z "$1" ]; then echo
  elif [ -d "$1" ]; then echo directory
  elif [ -s "$1" ]; then
    if [ ! -r "$1" ]; then echo hidden
    else
      grep -q -e "-----BEGIN .*$2-----" -- "$1" 2>/dev/null
      case $? in 0) echo there ;; 1) echo foreign ;; *) echo hidden ;; esac
    fi
  elif [ -e "$1" ]; then echo empty
  elif [ -L "$1" ]; then echo dangling
  else case $(LC_ALL=C ls -d -- "$1" 2>&1) in *"No such file"*) echo missing ;; *) echo hidden ;; esac
  fi
}
""")


def _digest_public_key(path: str) -> Script:
    return (
        sh(
            t"k=$(openssl pkey -in {path} -pubout -outform DER 2>/dev/null | sha256sum 2>/dev/null)\n"
            t"k=${{k%% *}}\n"
            t"case $k in e3b0c442*|'') k= ;; esac\n"
        )  # the digest of empty input: the key could not be read
    )


def read_certificate_files(wanted: Sequence[CertificateFiles]) -> Probe[tuple[CertificateBytes, ...]]:
    """Read the certificates, a digest of each key's public half, and the state of each file."""
    lines = [_STATE] if wanted else []
    for files in wanted:
        lines.append(sh(sh(t"k=\n") + _digest_public_key(files.key) if files.key else t"k=\n"))
        cert, ca = (
            sh(t"$(head -c {MAX_CERTIFICATE} {p} 2>/dev/null | base64 | tr -d '\\n')" if p else t"")
            for p in (files.cert, files.ca)
        )
        lines.append(sh(t'echo "cert={cert}"\necho "ca={ca}"\necho "key=$k"\n'))
        kinds = ((files.cert, "CERTIFICATE"), (files.key, "PRIVATE KEY"), (files.ca, "CERTIFICATE"))
        lines += [sh(t'echo "state=$(state {path} {kind})"\n') for path, kind in kinds]

    def parse(result: Result) -> tuple[CertificateBytes, ...]:
        values = [line.partition("=")[2] for line in result.text.splitlines()]
        found = []
        for number, files in enumerate(wanted):
            part = values[6 * number : 6 * number + 6]
            if len(part) == 6:
                cert, key, ca = (state if state in FILE_STATES else "" for state in part[3:])
                content = _decode_base64_or_empty(part[0]), _decode_base64_or_empty(part[1]), part[2] or None
                found.append(CertificateBytes(files, *content, states=(cert, key, ca)))
        return tuple(found)

    return Probe(Command("certificates", sh(sh(*lines, sep="") or t"true\n"), timeout=limits.PEEK), parse)


def _decode_base64_or_empty(text: str) -> bytes:
    try:
        return base64.b64decode(text, validate=True)
    except binascii.Error:
        return b""


def probe_tcp_ports(
    targets: Sequence[tuple[str, str, int]], *, seconds: float = limits.PORT, no_route: str = "refused"
) -> Probe[tuple[PeerPort, ...]]:
    """Test TCP connections from the node to each (name, address, port): open, refused, silent or unknown.

    This uses bash's /dev/tcp, or else nc, and sends nothing. All run in parallel, because in a partition each times
    out, after `seconds`. `no_route` is the answer for an address that no machine on its network has.
    """
    timed = t"timeout {seconds}"
    no_network = "refused" if no_route == "refused" else "unknown"  # the node itself has no route
    lines = [
        sh(
            t"try() {{\n"
            t"  if command -v bash >/dev/null && command -v timeout >/dev/null; then\n"
            t'    said=$({timed} bash -c \'exec 3<>"/dev/tcp/$0/$1"\' "$1" "$2" 2>&1)\n'
            t'    case $?:$said in 0:*) echo "$3 open" ;; 124:*) echo "$3 silent" ;;\n'
            t'      *refused*) echo "$3 refused" ;; *"No route"*) echo "$3 {no_route}" ;;\n'
            t'      *"Host is unreachable"*) echo "$3 {no_route}" ;; *unreachable*) echo "$3 {no_network}" ;;\n'
            t'      *) echo "$3 unknown" ;; esac\n'
            t"  elif command -v nc >/dev/null; then\n"
            t'    if nc -z -w {math.ceil(seconds)} "$1" "$2" >/dev/null 2>&1; then echo "$3 open"; else echo "$3 unknown"; fi\n'
            t'  else echo "$3 unknown"; fi\n'
            t"}}\n"
        )
    ]
    lines += sh_lines(
        t"(\n",
        *(t"try {address} {port} {n} &\n" for n, (_, address, port) in enumerate(targets)),
        t"wait\n)\n",
    )

    def parse(result: Result) -> tuple[PeerPort, ...]:
        answers = dict(line.partition(" ")[::2] for line in result.text.splitlines())
        return tuple(
            PeerPort(name, address, port, answer)
            for number, (name, address, port) in enumerate(targets)
            if (answer := answers.get(str(number))) in ("open", "refused", "silent", "unknown")
        )

    return Probe(Command("peer-ports", sh(*lines, sep=""), timeout=limits.PORTS + seconds), parse)


def read_local_addresses() -> Probe[frozenset[str]]:
    """Read the host's IPv4 addresses. There are none if they cannot be read, or if a program may bind others too."""
    script = Script(
        '[ "$(cat /proc/sys/net/ipv4/ip_nonlocal_bind 2>/dev/null)" != 1 ] || exit 0\n'
        # A local route for a whole network lets a program bind every address in it.
        "awk '/ host LOCAL/ { if (/32 host/) found = found address ORS; else if (address !~ /^127[.]/) any = 1 }\n"
        '/[|]--/ { address = $2 } END { if (!any) printf "%s", found }\' /proc/net/fib_trie 2>/dev/null || true\n'
    )
    return Probe(Command("local-addresses", script, timeout=limits.PEEK), lambda result: frozenset(result.text.split()))


@dataclass(frozen=True)
class HostAddresses:
    """The addresses of a host's interfaces, and those after which RKE has named an etcd certificate there."""

    interfaces: frozenset[str]
    certified: frozenset[str]


def read_host_addresses() -> Probe[HostAddresses]:
    """Read which addresses a host's etcd may have had. What cannot be read is left out, so absence proves nothing."""
    script = Script(
        "awk '/32 host LOCAL/ { print \"ipv4\", address } /[|]--/ { address = $2 }' /proc/net/fib_trie\n"
        "awk '{ print \"ipv6\", $1 }' /proc/net/if_inet6\n"
        "for f in /etc/kubernetes/ssl/kube-etcd-*-key.pem /opt/rke/etc/kubernetes/ssl/kube-etcd-*-key.pem; do\n"
        '  f=${f##*/kube-etcd-}; echo "certificate ${f%-key.pem}"\n'
        "done\n"
    )

    def parse(result: Result) -> HostAddresses:
        interfaces = set(re.findall(r"(?m)^ipv4 ([\d.]+)$", result.text))
        for digits in re.findall(r"(?m)^ipv6 ([0-9a-f]{32})$", result.text):
            interfaces.add(str(IPv6Address(int(digits, 16))))
        named = re.findall(r"(?m)^certificate (\d+-\d+-\d+-\d+)$", result.text)
        return HostAddresses(frozenset(interfaces), frozenset(name.replace("-", ".") for name in named))

    return Probe(Command("host-addresses", script, timeout=limits.PEEK), parse)


def find_other_databases(data: str, mounts: Sequence[str]) -> Probe[tuple[WalFile, ...]]:
    """Find etcd databases in and beside the data directory `data`, and in `mounts`.

    Those of runs are skipped. So are those that an etcd has locked: a database in use was not left behind.
    Network mounts are not searched, unless the data is on them.
    """
    script = sh(
        t"{load_node_script('local-paths.sh')}d={data.rstrip('/')}\n"
        t'find_remote_mounts "$(readlink -f "$d")"\n'
        t'for o in "$d" "$d"?* "${{d%/*}}"/*etcd* {join(mounts)}; do\n'
        t'  resolve "$o" || continue\n'
        t'  for inner in "$o" "$o"/*; do for f in "$inner"/snap/db "$inner"/member/snap/db; do\n'
        t"    case $f in *.fleetrecover/*|*[!A-Za-z0-9._:+/-]*) continue ;; esac\n"
        t'    resolve "$f" && [ -f "$f" ] && [ -r "$f" ] || continue\n'
        t'    if command -v flock >/dev/null; then flock -n -s 0 <"$f" || continue\n'
        t'    elif grep -qs ":$(stat -L -c %i "$f") " /proc/locks; then continue; fi\n'
        t'    stat -L -c "%s %n" "$f"\n'
        t"  done; done\n"
        t"done\n"
    )

    def parse(result: Result) -> tuple[WalFile, ...]:
        rows = (line.partition(" ") for line in dict.fromkeys(result.text.splitlines()))
        return tuple(WalFile(path, parse_bounded_int(size)) for size, found, path in rows if found and size.isdecimal())

    return Probe(Command("other-databases", script, timeout=limits.PEEK), parse)
