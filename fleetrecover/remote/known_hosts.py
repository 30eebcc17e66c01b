"""The known_hosts file, read once for all connections, and matched as OpenSSH does (sshd(8), SSH_KNOWN_HOSTS FORMAT).

    etcd1,10.0.0.11 ssh-ed25519 AAAA…            names; `*` and `?` are wildcards, `!name` is "but not"
    [10.0.0.11]:2222 ssh-ed25519 AAAA…           a port that is not 22
    |1|SALT|HASH ssh-ed25519 AAAA…               a hashed name
    @revoked * ssh-ed25519 AAAA…                 this key is never accepted
    @cert-authority *.example.com ssh-rsa AAAA…  Paramiko cannot check hosts' certificates: reported if no key matches

An unparsable line is skipped, as in OpenSSH, so its key is unknown.
"""

import base64
import binascii
import hashlib
import hmac
import re
from collections.abc import Iterable
from dataclasses import dataclass, field
from functools import cache
from pathlib import Path

from fleetrecover import bounds
from fleetrecover.language import _
from fleetrecover.util.files import read_bytes

_MARKERS = ("@revoked", "@cert-authority")
_WILD = re.compile(r"[*?!]")


@dataclass(frozen=True)
class HostKey:
    """One line: the key `blob` (SSH wire format), its `kind` (ssh-ed25519), and its file and line number."""

    kind: str
    blob: bytes
    place: str

    @property
    def fingerprint(self) -> str:
        """As ssh-keygen -l shows it: SHA256:…."""
        return fingerprint(self.blob)


@dataclass(frozen=True)
class Trust:
    """What known_hosts says about one host."""

    keys: tuple[HostKey, ...] = ()
    revoked: tuple[HostKey, ...] = ()
    authorities: tuple[HostKey, ...] = ()

    def accepts(self, blob: bytes) -> bool:
        """Return whether this key is known for the host, and not revoked."""
        return any(key.blob == blob for key in self.keys) and self.find_revocation(blob) is None

    def find_revocation(self, blob: bytes) -> HostKey | None:
        """Return the line that revokes this key, if there is one."""
        return next((key for key in self.revoked if key.blob == blob), None)

    def find_revoked_fingerprint(self, key_fingerprint: str) -> HostKey | None:
        """Return the line that revokes the key of this fingerprint, if there is one."""
        return next((key for key in self.revoked if key.fingerprint == key_fingerprint), None)

    @property
    def key_types(self) -> tuple[str, ...]:
        """The kinds of keys that are known, each once, in the file's order: what is asked for first."""
        return tuple(dict.fromkeys(key.kind for key in self.keys))


@dataclass(frozen=True)
class _Line:
    marker: str
    patterns: tuple[str, ...]
    key: HostKey

    def matches(self, name: str) -> bool:
        found = False
        for pattern in self.patterns:
            negated = pattern.startswith("!")
            if _matches_host_pattern(pattern[1:] if negated else pattern, name):
                if negated:
                    return False
                found = True
        return found


@dataclass
class KnownHosts:
    """The lines of one or more known_hosts files.

    Lines with only plain names are indexed by name. Lines with a wildcard, a hash or a marker are scanned for each host.
    """

    _by_name: dict[str, list[_Line]] = field(default_factory=dict)
    _others: list[_Line] = field(default_factory=list)

    @classmethod
    def load(cls, paths: Iterable[Path]) -> KnownHosts:
        """Read the files that exist. OSError if one exists and cannot be read."""
        known = cls()
        for path in paths:
            try:
                text = read_bytes(path, bounds.KNOWN_HOSTS_FILE).decode("utf-8", "replace")
            except FileNotFoundError, NotADirectoryError:
                continue
            known.add_lines(text, str(path))
        return known

    def add_lines(self, text: str, source: str) -> None:
        """Parse the text of one file, and add its lines."""
        for number, raw in enumerate(text.split("\n"), 1):
            line = _parse_known_hosts_line(raw, _("{source}, line {number}", source=source, number=number))
            if line is None:
                continue
            if line.marker or any(_WILD.search(p) or p.startswith("|") for p in line.patterns):
                self._others.append(line)
            else:
                for pattern in line.patterns:
                    self._by_name.setdefault(pattern.lower(), []).append(line)

    def find_host_keys(self, host: str, port: int) -> Trust:
        """Return what is known about a host.

        As OpenSSH does: a port that is not 22 is looked up as `[host]:port`, and if that name is not known at all, the
        bare name is good enough.
        """
        host = host.lower()
        if port == 22:
            return self._find_by_name(host)
        special = self._find_by_name(f"[{host}]:{port}")
        plain = self._find_by_name(host, marked_only=bool(special.keys))
        revoked = special.revoked + plain.revoked
        if special.keys:
            return Trust(special.keys, revoked, special.authorities)
        return Trust(plain.keys, revoked, special.authorities + plain.authorities)

    def _find_by_name(self, name: str, *, marked_only: bool = False) -> Trust:
        others = [line for line in self._others if (line.marker or not marked_only) and line.matches(name)]
        lines = self._by_name.get(name, []) + others

        def keys_with_marker(marker: str) -> tuple[HostKey, ...]:
            return tuple(line.key for line in lines if line.marker == marker)

        return Trust(keys_with_marker(""), keys_with_marker("@revoked"), keys_with_marker("@cert-authority"))


def format_known_hosts_name(host: str, port: int) -> str:
    """Return the name under which a host is listed in known_hosts."""
    return host.lower() if port == 22 else f"[{host.lower()}]:{port}"


def fingerprint(blob: bytes) -> str:
    """Return a key's fingerprint as OpenSSH shows it.

    >>> fingerprint(b"")
    'SHA256:47DEQpj8HBSa+/TImW+5JCeuQeRkm5NMpJWZG3hSuFU'
    """
    return "SHA256:" + base64.b64encode(hashlib.sha256(blob).digest()).decode().rstrip("=")


def _parse_known_hosts_line(raw: str, place: str) -> _Line | None:
    # Blanks and tabs alone, as ssh: what else Unicode has for blanks and line ends is part of a name or a comment.
    fields = [field for field in re.split("[ \t]+", raw.strip(" \t\r")) if field]
    if not fields or fields[0].startswith("#"):
        return None
    marker = fields.pop(0) if fields[0].startswith("@") else ""
    if len(fields) < 3 or marker not in ("", *_MARKERS):
        return None
    names, kind, encoded = fields[:3]
    try:
        blob = base64.b64decode(encoded, validate=True)
    except binascii.Error, ValueError:
        return None
    # The blob begins with the kind, as a string with a 4-byte length; a line that contradicts itself proves nothing.
    if blob[4 : 4 + int.from_bytes(blob[:4], "big")] != kind.encode():
        return None
    return _Line(marker, tuple(names.split(",")), HostKey(kind, blob, place))


def _matches_host_pattern(pattern: str, name: str) -> bool:
    if pattern.startswith("|1|"):
        return _matches_hashed_name(pattern, name)
    if not _WILD.search(pattern):
        return pattern.lower() == name
    glob = "".join({"*": ".*", "?": "."}.get(letter, re.escape(letter)) for letter in pattern.lower())
    return re.fullmatch(glob, name) is not None


def _matches_hashed_name(pattern: str, name: str) -> bool:
    salted, wanted = _parse_hashed_name(pattern)
    # not hmac.digest: that lets other threads run, and waits for its turn again, for each line and host
    mac = salted.copy()
    mac.update(name.encode())
    return mac.digest() == wanted


@cache
def _parse_hashed_name(pattern: str) -> tuple[hmac.HMAC, bytes]:
    """The salted hash and the digest of a hashed name, which each host is compared with; no digest where it is none."""
    try:
        salt, digest = map(base64.b64decode, pattern.split("|")[2:])
    except ValueError, binascii.Error:
        salt = digest = b""
    return hmac.new(salt, digestmod="sha1"), digest
