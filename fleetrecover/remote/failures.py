"""Convert Paramiko and socket exceptions into errors that name the host, the cause and the next command.

A reason leaves the host's address to the hint, so that hosts which fail in the same way share one line on the screen.
"""

import errno
import os
import re
import shlex
import socket
from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

lazy from paramiko import ChannelException

from fleetrecover.errors import (
    CommandFailed,
    HostKeyProblem,
    InputError,
    LoginFailed,
    RemoteError,
    SudoFailed,
    Unreachable,
)
from fleetrecover.language import Local, Ours, Typed, _, format_text, join_text
from fleetrecover.language.commands import inline_if_short
from fleetrecover.model import WAIT_LONGER, Result
from fleetrecover.next_steps import CommandForHost
from fleetrecover.remote.config.settings import DEFAULT_PORT, Target
from fleetrecover.remote.credentials import Credentials, SecretKind, is_boot_message
from fleetrecover.remote.known_hosts import Trust, format_known_hosts_name
from fleetrecover.remote.sockets import LookupTimeout
from fleetrecover.shell.base import TIMED_OUT
from fleetrecover.util.text import escape_control_chars

_UNREACHABLE = {
    errno.ECONNREFUSED: _("connection refused (sshd is not listening)"),
    errno.EHOSTUNREACH: _("no route to host"),
    errno.ENETUNREACH: _("network is unreachable"),
    errno.ECONNRESET: _("connection closed during the SSH handshake"),
    errno.EPIPE: _("connection closed during the SSH handshake"),
    errno.ETIMEDOUT: _("timed out"),
}

_WITHHELD = _("the password was not tried, because it was refused elsewhere and the account could get locked")

_EXPIRED = re.compile(
    r"password (has |is )?expired|password change required|required to change your password", re.IGNORECASE
)
_QUOTED = 300
"""Characters from the end of a banner. PAM's reason follows any legal notice."""

_SHA1 = {
    "kex_algo_list": (_("key exchange"), "KexAlgorithms", re.compile("sha1")),
    "server_key_algo_list": (_("host keys"), "HostKeyAlgorithms", re.compile("ssh-rsa$|ssh-dss$")),
    "client_encrypt_algo_list": ("encryption", "Ciphers", re.compile(".")),
    "client_mac_algo_list": (_("integrity (MACs)"), "MACs", re.compile(".")),
}
_INCOMPATIBLE = {"kex": "kex_algo_list", "host key": "server_key_algo_list", "ciphers": "client_encrypt_algo_list"}


def unreachable_error(target: Target, error: BaseException, timeout: float, proxy_output: str = "") -> Unreachable:
    """Return the error for a failed connection. `proxy_output` is the ProxyCommand's stderr."""
    where = _("port {port}", port=target.port)
    if target.proxy_command is not None:
        return _proxy_command_error(target, where, proxy_output)
    if isinstance(error, socket.gaierror):
        return Unreachable(
            target.label,
            _(
                "cannot resolve the host name {address!r} ({reason})",
                address=target.address,
                reason=error.strerror or error,
            ),
            hint=_(
                "try `getent hosts {address}`, or use an IP address in hosts.toml", address=shlex.quote(target.address)
            ),
        )
    if isinstance(error, TimeoutError):
        reason = (
            str(error)
            if isinstance(error, LookupTimeout)
            else _("{location} timed out after {timeout:g} s", location=where, timeout=timeout)
        )
        return Unreachable(target.label, reason, hint=connect_timeout_advice(target))
    if isinstance(error, OSError) and error.errno in _UNREACHABLE:
        return Unreachable(
            target.label, format_text("{}: {}", where, _UNREACHABLE[error.errno]), hint=try_ssh_advice(target)
        )
    if isinstance(error, ChannelException):
        return gateway_error(target, error.args[-1])
    proxy_output = str(error) or type(error).__name__
    return Unreachable(
        target.label,
        _("{location}: SSH handshake failed: {details}", location=where, details=proxy_output),
        hint=try_ssh_advice(target),
    )


def gateway_error(target: Target, output: str) -> Unreachable:
    """Return the error for a gateway that cannot forward the connection."""
    address, port = target.address, target.port
    return Unreachable(
        target.label,
        _("the gateway could not reach {address} port {port}: {output}", address=address, port=port, output=output),
        hint=_(
            "log in to the gateway and try `{nc}`. The gateway may forbid TCP forwarding",
            nc=Typed(f"nc -vz {address} {port}"),
        ),
    )


def _proxy_command_error(target: Target, where: str, proxy_output: str) -> Unreachable:
    shown = f": {proxy_output.splitlines()[-1]}" if proxy_output else ""
    return Unreachable(
        target.label,
        _("{location}: ProxyCommand failed to connect{shown}", location=where, shown=shown),
        # The command may have a password in it, and a hint is stored in the journal.
        hint=_("{command}. `{hosts}` shows its ProxyCommand", command=try_ssh_advice(target), hosts=Ours(("hosts",))),
    )


def no_session_error(target: Target, error: BaseException, timeout: float) -> Unreachable:
    """Return the error for a successful login in which no command could be started."""
    if isinstance(error, ChannelException):
        return session_refused_error(target, str(error.args[-1]))
    return unreachable_error(target, error, timeout)


def session_timeout_error(target: Target, after: float) -> Unreachable:
    """Return the error for a server that accepts the login, and then opens no session in time."""
    reason = _(
        "sshd accepted the login of {user}, but opened no session in {after:.0f} s. Nothing was run",
        user=target.user,
        after=after,
    )
    return Unreachable(target.label, reason, hint=connect_timeout_advice(target))


def login_timeout_error(target: Target) -> Unreachable:
    """Return the error for a server that has answered, and then does not finish the login in time."""
    reason = _("sshd answered, but the login timed out")
    return Unreachable(target.label, reason, hint=connect_timeout_advice(target))


def with_banner(error: RemoteError, banner: str) -> RemoteError:
    """Return the error of a failed login with the server's own words. A host that is booting is worth another try."""
    if not banner.strip():
        return error
    if is_boot_message(banner):
        reason = _("the host is rebooting, and admits no login yet")
        error = Unreachable(error.host, reason, hint=_("wait until it has booted, then run the same command again"))
    quoted = escape_control_chars(" ".join(banner.split())[-_QUOTED:])
    reason = _('{reason}. The server says: "{banner}"', reason=error.reason, banner=quoted)
    return type(error)(error.host, reason, hint=error.hint)


def is_password_expired(output: str) -> bool:
    """Return whether sshd, PAM or sudo says that the password has to be changed."""
    return _EXPIRED.search(output) is not None


def expired_password_error(host: str, user: str, output: str) -> RemoteError:
    """Return the error for a session or a sudo that demands a new password."""
    reason = _("the password of {account} has expired", account=user)
    hint = _("log in with ssh and change it, then run the same command again")
    return with_banner(LoginFailed(host, reason, hint=hint), output)


def locked_account_advice(user: str) -> str:
    """Return the hint for a refused password. PAM refuses the right one in the same way while the account is locked."""
    return _(
        "if the password is right, the account may be locked after failed logins. Wait, or run `{faillock}` as root on "
        "the node",
        faillock=Typed(f"faillock --user {shlex.quote(user)} --reset"),
    )


def session_refused_error(target: Target, why: str) -> Unreachable:
    """Return the error for a server that accepts the login but refuses a session."""
    return Unreachable(
        target.label,
        _("sshd accepted the login of {user} but refused to start a command: {reason}", user=target.user, reason=why),
        hint=_("check MaxSessions and ForceCommand in the node's sshd_config, and its memory and process limits"),
    )


def no_banner_error(target: Target, timeout: float, proxy_output: str = "") -> Unreachable:
    """Return the error for a port that accepts TCP but sends no SSH banner."""
    if target.proxy_command is not None:
        return unreachable_error(target, TimeoutError(), timeout, proxy_output)
    return Unreachable(
        target.label,
        _("port {port} accepted the connection, but sent nothing for {timeout:g} s", port=target.port, timeout=timeout),
        hint=_(
            "{command}. The node may be overloaded, or its disk may be hung", command=connect_timeout_advice(target)
        ),
    )


def no_common_algorithm_error(target: Target, error: Exception, server: Any) -> Unreachable:
    """Return the error for an old server that offers only algorithms which Paramiko has dropped."""
    error_text = str(error)
    part = next((key for word, key in _INCOMPATIBLE.items() if word in error_text), "client_mac_algo_list")
    what, option, old = _SHA1[part]
    offered = [name for name in server.offered.get(part, []) if not name.startswith(("ext-info-", "kex-strict-"))]
    name = _describe_server_software(server)
    wanted = [each for each in offered if old.search(each)] or offered
    return Unreachable(
        target.label,
        _(
            "{name} offers no algorithm for {subject} that Paramiko supports. It offers {offered}",
            name=name,
            subject=what,
            offered=", ".join(offered) or _("nothing"),
        ),
        hint=old_server_advice(target, f"{option} +{','.join(wanted)}"),
    )


def describe_sha1_only_server(server: Any) -> str:
    """Return the server's software name if it accepts RSA keys only with SHA-1 signatures, else "".

    OpenSSH accepts SHA-2 since 7.2, and since then lists its algorithms in server-sig-algs.
    """
    takes = bytes(server.server_extensions.get("server-sig-algs", b"")).decode("ascii", "replace")
    old = is_openssh_before(server, (7, 2))
    return _describe_server_software(server) if ("rsa-sha2" not in takes if takes else old) else ""


def is_openssh_before(server: Any, release: tuple[int, int]) -> bool:
    """Return whether the server says that it is an OpenSSH older than this."""
    version = re.search(r"OpenSSH_(\d+)\.(\d+)", str(server.remote_version or ""))
    return version is not None and (int(version[1]), int(version[2])) < release


def rsa_certificate_error(target: Target, refusal: RemoteError) -> LoginFailed:
    """Return the error for an RSA user certificate that the server knows only under its SHA-1 name (paramiko#2017)."""
    reason = _("{refusal}. Paramiko cannot offer an RSA certificate to OpenSSH before 7.8", refusal=refusal.reason)
    way = old_server_advice(target, "PubkeyAcceptedKeyTypes +ssh-rsa-cert-v01@openssh.com")
    return LoginFailed(target.label, reason, hint=_("use an ed25519 or ecdsa key; or {old_server}", old_server=way))


def _describe_server_software(server: Any) -> str:
    """Return what a server says it is: `OpenSSH_6.6.1p1 Ubuntu-2ubuntu2`."""
    found = str(server.remote_version or "").removeprefix("SSH-2.0-").removeprefix("SSH-1.99-")
    return "".join(letter for letter in found[:60] if letter.isprintable()) or _("the server")


def old_server_advice(target: Target, line: str) -> str:
    """Return the hint for a server that only ssh(1) supports."""
    return _(
        'set client = "openssh" under [ssh] in hosts.toml, and add `{line}` under `Host {host}` in ~/.ssh/config',
        line=line,
        host=target.asked.host if target.asked else target.address,
    )


def refuse_openssh_only_settings(target: Target) -> None:
    """Raise InputError where the ssh configuration asks for a way to connect that only ssh(1) itself has."""
    needed = [each for each in target.beyond_us if each.startswith(("BindInterface", "ProxyUseFdpass"))]
    if needed:
        raise InputError(
            _(
                "{target}: the ssh configuration uses {needed}, which only the OpenSSH client supports",
                target=target.label,
                needed=", ".join(needed),
            ),
            hint=_('set client = "openssh" under [ssh] in hosts.toml'),
        )


@dataclass(frozen=True)
class ShownKey:
    """The host key that a server has shown: its kind (ssh-ed25519) and fingerprint (SHA256:…)."""

    kind: str
    fingerprint: str

    def __str__(self) -> str:
        return f"{self.kind} {self.fingerprint}"


def untrusted_host_key_error(
    target: Target, key: ShownKey, trust: Trust, offered: Sequence[str] = ()
) -> HostKeyProblem:
    """Return the error for a host key that is revoked, changed, of another type or unknown.

    `offered` are the algorithms that the server has host keys for.
    """
    files = _first_known_hosts_file(target)
    name = format_known_hosts_name(target.known_as, target.known_hosts_port)
    revoked = trust.find_revoked_fingerprint(key.fingerprint)
    if revoked:
        return HostKeyProblem(
            target.label,
            _("its host key {key} is revoked ({place})", key=key, place=revoked.place),
            hint=_(
                "the key may be compromised. Do not log in to {address} until you know why it was revoked",
                address=target.address,
            ),
        )
    if trust.keys and key.kind not in trust.key_types:
        return _other_key_type_error(target, key, trust, offered)
    if trust.keys:
        known = join_text(", ", (format_text("{} {} ({})", k.kind, k.fingerprint, k.place) for k in trust.keys))
        return HostKeyProblem(
            target.label,
            _("its host key has changed: the server sent {key}, but the known key is {known}", key=key, known=known),
            hint=_(
                "unless the node was reinstalled, suspect a man-in-the-middle attack. Compare the new fingerprint on "
                "its console (`ssh-keygen -lf /etc/ssh/ssh_host_ed25519_key.pub`), and only then remove the old one: "
                "`{command}`",
                command=CommandForHost(f"ssh-keygen -R {shlex.quote(name)} -f {_quote_path_for_shell(files)}"),
            ),
        )
    return _unlisted_host_key_error(target, key, trust)


def _unlisted_host_key_error(target: Target, key: ShownKey, trust: Trust) -> HostKeyProblem:
    files = _first_known_hosts_file(target)
    route = format_ssh_arguments(replace(target, own_known_hosts=False))
    authority = ""
    if trust.authorities:
        authority = _(
            ". {place} trusts a certificate authority for this host, but Paramiko cannot verify host certificates. "
            'Add the host\'s own key, or set client = "openssh" under [ssh]',
            place=trust.authorities[0].place,
        )
    return HostKeyProblem(
        target.label,
        _("its host key {key} is not in {files}{authority}", key=key, files=files, authority=authority),
        hint=_(
            "log in once and compare the fingerprint with the one on the node's console: `{ssh}`, or collect it with "
            "`{scan}` over a network that you trust",
            ssh=Local(f"ssh -o UserKnownHostsFile={_quote_path_for_ssh_option(files)} {route}"),
            scan=Local(f"ssh-keyscan -p {target.port} {target.address}"),
        ),
    )


def _other_key_type_error(target: Target, key: ShownKey, trust: Trust, offered: Sequence[str]) -> HostKeyProblem:
    """Return the error for a host key of another type than the known one, which proves nothing either way."""
    known = ", ".join(f"{k.kind} ({k.place})" for k in trust.keys)
    kind = key.kind.removeprefix("ssh-").split("-")[0]
    path = _quote_path_for_shell(_first_known_hosts_file(target))
    compare = _(
        "compare {fingerprint} with `ssh-keygen -lf /etc/ssh/ssh_host_{kind}_key.pub` on its console, and add that "
        "key: `{scan}`",
        fingerprint=key.fingerprint,
        kind=kind,
        scan=Local(f"ssh-keyscan -t {kind} -p {target.port} {target.address} >>{path}"),
    )
    if "ssh-rsa" in trust.key_types and "ssh-rsa" in offered and not any("rsa-sha2" in each for each in offered):
        return HostKeyProblem(
            target.label,
            _(
                "its host key {key} is unknown. The known ssh-rsa key ({place}) cannot be verified: the server signs "
                "with SHA-1 only, as OpenSSH before 7.2 does, and Paramiko rejects SHA-1",
                key=key,
                place=trust.keys[0].place,
            ),
            hint=_(
                "{compare}; or {old_server}",
                compare=compare,
                old_server=old_server_advice(target, "HostKeyAlgorithms +ssh-rsa"),
            ),
        )
    return HostKeyProblem(
        target.label,
        _(
            "its host key {key} cannot be verified: known_hosts has only keys of another type, {known}",
            key=key,
            known=known,
        ),
        hint=compare,
    )


def _quote_path_for_shell(path: str) -> str:
    """A path as one word of a suggested command; a leading `~/` is left for the shell to expand."""
    return f"~/{shlex.quote(path[2:])}" if path.startswith("~/") else shlex.quote(path)


def _quote_path_for_ssh_option(path: str) -> str:
    """A path as the value of ssh's `-o`, which splits it at blanks unless it has quotes of its own."""
    return shlex.quote(f'"{path}"') if " " in path else _quote_path_for_shell(path)


def _first_known_hosts_file(target: Target) -> str:
    return str(target.known_hosts[0]) if target.known_hosts else "known_hosts"


def unreadable_known_hosts_error(target: Target, error: OSError) -> HostKeyProblem:
    return HostKeyProblem(
        target.label,
        _(
            "its host key cannot be checked: {filename} cannot be read: {reason}",
            filename=error.filename,
            reason=error.strerror,
        ),
        hint=_("check known_hosts under [ssh] in hosts.toml"),
    )


def login_failed_error(
    target: Target,
    tried: list[str],
    why: str = "",
    *,
    passed_over: Sequence[str] = (),
    rsa_refused: bool = False,
    only_sha1: str = "",
) -> LoginFailed:
    """Return the error for a failed login, with the user, the refused keys and those that could not be offered.

    `only_sha1` names a server that takes RSA keys with SHA-1 signatures alone; `rsa_refused`: it may be one of them.
    """
    keys = ", ".join(tried)
    if not tried:
        keys = _("no keys") if passed_over else _("no keys (none found)")
    not_offered = _("; not offered: {passed_over}", passed_over=", ".join(passed_over)) if passed_over else ""
    hint = _(
        "`{ssh}` shows more. The user and key are set under [ssh] in hosts.toml",
        ssh=Local(f"ssh -v {format_ssh_arguments(target)}"),
    )
    if passed_over:
        hint = prepend_ssh_add_advice(target, hint)
    beyond = [each for each in target.beyond_us if each.startswith("PKCS11Provider")]
    if only_sha1:
        why = _(
            "{only_sha1} accepts RSA keys only with SHA-1 signatures, which Paramiko does not support",
            only_sha1=only_sha1,
        )
        hint = _(
            "use an ed25519 or ecdsa key; or {old_server}",
            old_server=old_server_advice(target, "PubkeyAcceptedAlgorithms +ssh-rsa"),
        )
    elif rsa_refused:
        hint += _(
            ". A server older than OpenSSH 7.2 accepts RSA keys only with SHA-1 signatures, which Paramiko does not "
            "support. Use an ed25519 or ecdsa key; or {old_server}",
            old_server=old_server_advice(target, "PubkeyAcceptedAlgorithms +ssh-rsa"),
        )
    elif beyond:
        hint = _(
            '{beyond} needs the OpenSSH client. Set client = "openssh", or load its keys with `ssh-add -s {provider}`. {hint}',
            provider=shlex.quote(beyond[0].partition(" ")[2]),
            beyond=beyond[0],
            hint=hint,
        )
    return LoginFailed(
        target.label,
        _(
            "sshd refused the login of {user}. Tried {keys}{reason}{not_offered}",
            user=target.user,
            keys=keys,
            reason=format_text(" ({})", why) if why else "",
            not_offered=not_offered,
        ),
        hint=hint,
    )


def no_password_error(
    target: Target, credentials: Credentials, refusal: RemoteError | None = None, *, expired: bool = False
) -> LoginFailed:
    """Return the error for a server that offers a password login, and got no password that it accepts.

    `refusal` says what became of the keys.
    """
    account = target.account
    if expired:
        return LoginFailed(
            target.label,
            _("the password of {account} has expired", account=str(account)),
            hint=_(
                "change it with `{ssh}`, then run the same command again",
                ssh=inline_if_short(Local(f"ssh {format_ssh_arguments(target)}")),
            ),
        )
    if credentials.was_refused(account):
        reason = _("sshd refused the password of {user}", user=target.user)
        hint = _("check the password, and that sshd lets {user} log in with one", user=target.user)
        hint = join_text("; ", [hint, locked_account_advice(target.user)])
        return LoginFailed(target.label, reason, hint=_prepend_user_advice(target, hint))
    if credentials.is_withheld(account):
        return LoginFailed(target.label, _WITHHELD, hint=_("check ${variable}", variable=account.kind.value))
    if credentials.has_accepted(account) and credentials.prompt is not None:
        reason = _("sshd did not complete the login of {user}", user=target.user)
        return LoginFailed(target.label, reason, hint=try_ssh_advice(target))
    if credentials.is_given(account.kind) and credentials.prompt is None:
        reason = _("sshd asks for more than a password")
        return LoginFailed(target.label, reason, hint=_("run the command on a terminal, and answer its questions"))
    reason = _("sshd asks for the password of {user}, and none was given", user=target.user)
    if refusal is not None:
        reason = _("{refusal}. It may take a password, but none was given", refusal=refusal.reason)
    hint = _(
        "type the password on a terminal, set ${variable}, or install a key with ssh-copy-id",
        variable=account.kind.value,
    )
    return LoginFailed(target.label, reason, hint=prepend_ssh_add_advice(target, hint))


def _prepend_user_advice(target: Target, hint: str) -> str:
    """Begin a hint with how to name a user, if the inventory names none for this host."""
    if target.is_gateway or target.asked is None or target.asked.user is not None:
        return hint
    return _(
        "the inventory names no user, so ssh's default, {user}, was tried. To use another, set `user` under [ssh] in "
        "hosts.toml or ansible_user in Ansible's inventory, or give the host as USER@HOST. Otherwise {hint}",
        user=target.user,
        hint=hint,
    )


def no_proxy_password_error(target: Target) -> LoginFailed:
    """Return the error for a ProxyCommand whose jump host got no password that it accepts."""
    return LoginFailed(
        target.label,
        _("the login of its ProxyCommand failed for lack of the right password"),
        hint=_("type the password on a terminal, or set ${variable}", variable=SecretKind.GATEWAY.value),
    )


def no_sudo_password_error(target: Target, credentials: Credentials) -> SudoFailed:
    """Return the error for a sudo that asks for a password, and got none that it accepts."""
    error = sudo_needs_password_error(target.label, target.user)
    if credentials.was_refused(target.sudo_account):
        reason = _("sudo refused the password of {user}", user=target.user)
        return SudoFailed(
            target.label, reason, hint=format_text("{}; {}", error.hint, locked_account_advice(target.user))
        )
    if credentials.is_withheld(target.sudo_account):
        return SudoFailed(target.label, _WITHHELD, hint=error.hint)
    return error


def sudo_needs_password_error(host: str, user: str) -> SudoFailed:
    """Return the error for a sudo that asks for a password when there is none."""
    return SudoFailed(
        host,
        _("sudo needs a password for {user}, and none was given", user=user),
        hint=_("type sudo's password on a terminal, or set ${variable}", variable=SecretKind.SUDO.value),
    )


def prepend_ssh_add_advice(target: Target, hint: str) -> str:
    """Put the command that unlocks a key before a hint, if one of the target's keys has a passphrase."""
    for path in target.keys:
        if _has_passphrase(path):
            return _(
                "give the key's passphrase on a terminal or in ${variable}, or run `ssh-add {key}`. {hint}",
                variable=SecretKind.PASSPHRASE.value,
                key=_quote_path_for_shell(str(path)),
                hint=hint,
            )
    return hint


def _has_passphrase(path: Path) -> bool:
    try:
        text = path.read_bytes()
    except OSError:
        return False
    if b"BEGIN OPENSSH PRIVATE KEY" in text:
        return b"b3BlbnNzaC1rZXktdjEAAAAABG5vbm" not in text  # base64 of the format's name and the cipher "none"
    return b"ENCRYPTED" in text


def unusable_key_error(target: Target, path: Path, why: str) -> LoginFailed:
    if os.path.lexists(path):
        other_way = _(
            "Give a key's passphrase on a terminal or in ${variable}, or run `ssh-add {path}`",
            variable=SecretKind.PASSPHRASE.value,
            path=_quote_path_for_shell(str(path)),
        )
    else:
        other_way = _("For a password login, use a terminal or set ${variable}", variable=target.account.kind.value)
    return LoginFailed(
        target.label,
        _("the private key {path} cannot be used: {reason}", path=path, reason=why),
        hint=_("check key in hosts.toml, under this host or under [ssh]. {other_way}", other_way=other_way),
    )


def command_failed_error(host: str, result: Result, why: str = "") -> CommandFailed:
    """Return the error for a command that gave an exit code which it does not accept, or failed otherwise."""
    reason = why or result.error_text or _("no error output")
    return CommandFailed(
        host,
        _(
            "{command} failed with exit code {exit_code}: {details}",
            command=result.command.name,
            exit_code=result.exit_code,
            details=reason,
        ),
        exit_code=result.exit_code,
        stderr=result.error_text,
        hint=WAIT_LONGER if result.exit_code == TIMED_OUT else None,
    )


def try_ssh_advice(target: Target) -> str:
    """Return a hint with the ssh command that reproduces the failure."""
    return _("try `{ssh}`", ssh=Local(f"ssh {format_ssh_arguments(target)} true"))


def connect_timeout_advice(target: Target) -> str:
    """Return the hint for a connection that timed out. `init` has no inventory, and needs the second way."""
    return _(
        "{command}; {advice}, or ConnectTimeout in ~/.ssh/config", command=try_ssh_advice(target), advice=WAIT_LONGER
    )


def format_ssh_arguments(target: Target) -> str:
    """Return the words after `ssh` that lead to a target."""
    via = target.gateway
    jump = f"-J {shlex.quote(f'{via.user}@{via.address}:{via.port}')} " if via else ""
    port = f"-p {target.port} " if target.port != DEFAULT_PORT else ""
    key = f"-i {_quote_path_for_shell(str(target.keys[0]))} " if target.must_load else ""
    known = (
        f"-o UserKnownHostsFile={_quote_path_for_ssh_option(_first_known_hosts_file(target))} "
        if target.own_known_hosts
        else ""
    )
    return f"{key}{known}{jump}{port}{shlex.quote(f'{target.user}@{target.address}')}"
