"""Which host keys are trusted, and the one question about those that known_hosts does not list.

Only a host without any known key can be added. A changed or revoked key stays a refusal.
"""

import base64
import hmac
import logging
import os
import shlex
import threading
from collections.abc import Callable, Sequence
from pathlib import Path

from fleetrecover.errors import HostKeyProblem, InputError
from fleetrecover.language import Local, _, format_text, join_text
from fleetrecover.model import Host
from fleetrecover.remote import failures
from fleetrecover.remote.config.settings import Once, Target, TargetResolver
from fleetrecover.remote.credentials import Credentials
from fleetrecover.remote.fanout import fan_out
from fleetrecover.remote.known_hosts import HostKey, KnownHosts, Trust, format_known_hosts_name

_LOG = logging.getLogger(__name__)

_Shown = tuple[Target, HostKey]


class HostKeys:
    """The known_hosts files of all targets, each read once, and the keys that the operator accepts. Thread-safe.

    `scan` returns the key that a server shows, without logging in, or None. It may raise RemoteError.
    """

    def __init__(
        self, settings: TargetResolver, credentials: Credentials, scan: Callable[[Target], HostKey | None]
    ) -> None:
        self._settings = settings
        self._credentials = credentials
        self._scan = scan
        self._files: Once[tuple[Path, ...], KnownHosts] = Once()
        self._scanned: Once[Target, HostKey | None] = Once()
        self._asking = threading.Lock()
        self._accepted: dict[str, HostKey] = {}
        self._rejected: set[str] = set()

    def find_host_keys(self, target: Target) -> Trust:
        """Return what is known about a target's key. Raises HostKeyProblem if a known_hosts file cannot be read."""
        try:
            known = self._files.get_or_compute(target.known_hosts, lambda: KnownHosts.load(target.known_hosts))
        except OSError as error:
            raise failures.unreadable_known_hosts_error(target, error) from error
        trust = known.find_host_keys(target.known_as, target.known_hosts_port)
        accepted = self._accepted.get(_known_hosts_name(target))
        return trust if accepted is None or trust.keys else Trust((accepted,), trust.revoked, trust.authorities)

    def format_accepted_key_line(self, target: Target) -> str:
        """Return the line of known_hosts for the key that the operator has accepted for a target, or ""."""
        key = self._accepted.get(_known_hosts_name(target))
        return _format_known_hosts_line(target, key) if key is not None else ""

    def confirm_unknown_key(self, target: Target, error: HostKeyProblem) -> None:
        """Return if the operator accepts the key that `error` is about, together with all other unknown ones.

        Otherwise raise HostKeyProblem. For an unknown key, its hint is the command that records them all.
        """
        if _known_hosts_name(target) not in self._accepted and self.find_host_keys(target).keys:
            raise error
        with self._asking:
            if _known_hosts_name(target) in self._accepted:
                return
            unknown = self._list_targets_without_key(target)
        # Not under the lock: a scan may wait for a jump host whose own key is being confirmed.
        shown = self._scan_host_keys(unknown)
        key = next((key for each, key in shown if _known_hosts_name(each) == _known_hosts_name(target)), None)
        if key is None:
            raise error
        with self._asking:
            if (
                _known_hosts_name(target) not in self._rejected
                and _known_hosts_name(target) not in self._accepted
                and not target.batch_mode
            ):
                self._prompt_to_accept_keys(
                    [pair for pair in shown if _known_hosts_name(pair[0]) not in {*self._accepted, *self._rejected}]
                )
        if _known_hosts_name(target) not in self._accepted:
            # The message has the fingerprint of the very key that the command records.
            about = failures.untrusted_host_key_error(
                target, failures.ShownKey(key.kind, key.fingerprint), self.find_host_keys(target)
            )
            raise HostKeyProblem(target.label, about.reason, hint=_record_keys_advice(shown)) from error

    def _list_targets_without_key(self, first: Target) -> list[Target]:
        """Return the first server without a known key on the way to each host, in the order of the inventory."""
        found: dict[str, Target] = {}
        for host in self._settings.fleet.hosts:
            try:
                target = self._settings.resolve_target(host)
            except InputError as error:  # its own connection reports that
                _LOG.debug("%s: its host key is not collected: %s", host.name, error)
                continue
            hop = next((each for each in (*target.gateways, target) if not self.find_host_keys(each).keys), None)
            if hop is not None and not self.find_host_keys(hop).authorities:
                found.setdefault(_known_hosts_name(hop), hop)
        found.setdefault(_known_hosts_name(first), first)
        return list(found.values())

    def _scan_host_keys(self, targets: Sequence[Target]) -> list[_Shown]:
        """Scan the targets at once. One that is down or shows a revoked key is left out."""
        by_name = {_known_hosts_name(target): target for target in targets}

        def scan(host: Host) -> HostKey | None:
            target = by_name[host.name]
            return self._scanned.get_or_compute(target, lambda: self._scan(target))

        keys = fan_out([Host(name, target.address) for name, target in by_name.items()], scan)
        return [
            (by_name[name], key)
            for name, key in keys.items()
            if isinstance(key, HostKey) and self.find_host_keys(by_name[name]).find_revocation(key.blob) is None
        ]

    def _prompt_to_accept_keys(self, shown: Sequence[_Shown]) -> None:
        prompt = self._credentials.prompt
        if prompt is None:
            return
        answer = prompt(_format_host_key_prompt(shown), True).strip()
        while answer and answer.lower() not in ("yes", "no"):
            answer = prompt(_("Please type yes or no: "), True).strip()
        for target, key in shown:
            if answer.lower() == "yes":
                self._accepted[_known_hosts_name(target)] = key
                _append_to_known_hosts(target, key)
            else:
                self._rejected.add(_known_hosts_name(target))


def _known_hosts_name(target: Target) -> str:
    return format_known_hosts_name(target.known_as, target.known_hosts_port)


def _format_host_key_prompt(shown: Sequence[_Shown]) -> str:
    rows = [
        format_text("  {} {}\n    {}", _known_hosts_name(target), key.kind, key.fingerprint) for target, key in shown
    ]
    head = _("The authenticity of these hosts cannot be established. Their keys are:")
    return join_text("\n", [head, *rows, _("Are you sure you want to continue connecting (yes/no)? ")])


def _format_known_hosts_line(target: Target, key: HostKey, *, hashed: bool = False) -> str:
    name = _known_hosts_name(target)
    if hashed:
        salt = os.urandom(20)
        parts = (salt, hmac.digest(salt, name.encode(), "sha1"))
        name = "|1|" + "|".join(base64.b64encode(part).decode() for part in parts)
    return f"{name} {key.kind} {base64.b64encode(key.blob).decode()}"


def _known_hosts_file_of(target: Target) -> Path | None:
    """Return the file in which a target's key is recorded; None if the configuration keeps none."""
    return target.known_hosts[0] if target.known_hosts and target.known_hosts[0] != Path(os.devnull) else None


def _lacks_last_newline(path: Path) -> bool:
    if not path.is_file() or not path.stat().st_size:
        return False
    with path.open("rb") as file:
        file.seek(-1, os.SEEK_END)
        return file.read() != b"\n"


def _append_to_known_hosts(target: Target, key: HostKey) -> None:
    """Append a key to known_hosts. If that fails, the key is trusted for this command only, as in ssh."""
    path = _known_hosts_file_of(target)
    if path is None:
        return
    try:
        path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        before = "\n" if _lacks_last_newline(path) else ""
        with path.open("a") as file:
            file.write(f"{before}{_format_known_hosts_line(target, key, hashed=target.hash_known_hosts)}\n")
    except OSError as error:
        _LOG.warning(_("cannot add the key of %s to %s: %s"), _known_hosts_name(target), path, error.strerror)


def _record_keys_advice(shown: Sequence[_Shown]) -> str:
    """Return the hint with one command that records exactly the keys whose fingerprints were shown."""
    lines: dict[Path, list[str]] = {}
    for target, key in shown:
        if (path := _known_hosts_file_of(target)) is not None:
            lines.setdefault(path, [""] if _lacks_last_newline(path) else []).append(
                _format_known_hosts_line(target, key)
            )
    if not lines:
        return _("run the command on a terminal, or set known_hosts under [ssh] in hosts.toml to a file for host keys")
    commands = []
    for path, added in lines.items():
        if not path.parent.exists():
            commands.append(f"mkdir -p -m 700 {shlex.quote(str(path.parent))}")
        commands.append(f"printf '%s\\n' {shlex.join(added)} >>{shlex.quote(str(path))}")
    return _(
        "compare the fingerprints with the nodes' own, then record the keys: `{command}`",
        command=Local(" && ".join(commands)),
    )
