"""Convert the stderr of a failed ssh(1) into errors that name the host, the cause and the next command."""

import re

from fleetrecover.errors import HostKeyProblem, LoginFailed, RemoteError, Unreachable
from fleetrecover.language import Local, _, join_text
from fleetrecover.remote import failures
from fleetrecover.remote.config.settings import Target
from fleetrecover.remote.reach import Reach

_NO_MATCH = re.compile(r"no matching (?P<what>[a-z ]+?) found\. Their offer: (?P<offer>\S+)", re.IGNORECASE)
_CAUSES = {
    "host key": re.compile(
        r"Host key verification failed|HOST IDENTIFICATION HAS CHANGED|host key is known for|REVOKED HOST KEY",
        re.IGNORECASE,
    ),
    "no match": _NO_MATCH,
    "login": re.compile(
        r"Permission denied|Too many authentication failures|No more authentication methods", re.IGNORECASE
    ),
    "silent": re.compile(r"timed out during banner exchange", re.IGNORECASE),
    "forward": re.compile(r"forward.*(prohibited|failed)|open failed: ", re.IGNORECASE),
}
_SHOWN = re.compile(r"Server host key: (\S+) (SHA256:[A-Za-z0-9+/]{43})")
_OPTIONS = {
    "host key type": "HostKeyAlgorithms",
    "key exchange method": "KexAlgorithms",
    "cipher": "Ciphers",
    "mac": "MACs",
}
_NOISE = re.compile(r"@{20,}|Pseudo-terminal|Connection closed by UNKNOWN|^\*\* |mux_client|ControlSocket")
_SESSION = re.compile(r"Session open refused|session request failed", re.IGNORECASE)


def is_refused_session(stderr: str) -> bool:
    """Whether the connection is up but the server refused a session (MaxSessions)."""
    return _SESSION.search(stderr) is not None


def parse_connection_stage(log: str) -> Reach:
    """Return how far a connection got before the login, from ssh's log at the level DEBUG1."""
    if re.search(r"Remote protocol version|exchange_identification: banner line", log):
        return Reach.SERVER
    if re.search(r"debug1: Connection established|Connection refused", log):
        return Reach.PORT
    return Reach.NOTHING


def strip_debug_lines(log: str) -> str:
    """Return what ssh would have printed at its usual level."""
    return re.sub(r"(?m)^debug\d: [^\r]*\r\n", "", log)


def redact_commands(log: str) -> str:
    """Return ssh's log without the commands of its configuration, which may have a password in them."""
    return re.sub(r"(Executing [a-z ]*command:).*", r"\1 ***", log)


def parse_server_banner(log: str) -> str:
    """Return the server's messages in ssh's stderr. ssh ends its own lines with a carriage return."""
    __, __, during_login = log.partition("SSH2_MSG_SERVICE_ACCEPT received")
    return "\n".join(line for line in strip_debug_lines(during_login).split("\n") if not line.endswith("\r"))


def offers_password(stderr: str) -> bool:
    """Whether the server has refused the login, and lists a method that may take a password."""
    return re.search(r"Permission denied \([\w,-]*(password|keyboard-interactive)", stderr) is not None


def has_too_many_auth_failures(stderr: str) -> bool:
    """Whether the server has hung up after too many attempts."""
    return "Too many authentication failures" in stderr


def parse_ssh_error(target: Target, stderr: str, timeout: float) -> RemoteError:
    """Convert ssh's stderr to an error of the right type."""
    stderr = _remove_own_address(target, stderr)
    lines = [line.strip() for line in stderr.splitlines() if line.strip() and not _NOISE.search(line)]
    shown = join_text("; ", lines[-4:]) or _("no error output")
    cause = _classify_ssh_failure(stderr)
    if cause == "host key":
        return _host_key_error(target, shown)
    if cause == "no match":
        return _algorithm_mismatch_error(target, [*_NO_MATCH.finditer(stderr)][-1])
    if cause == "login":
        return _login_refused_error(target, shown)
    if cause == "silent":
        return failures.no_banner_error(target, timeout)
    if cause == "forward":
        return failures.gateway_error(target, shown)
    reason = _describe_network_failure(stderr, timeout) or _("ssh reports: {output}", output=shown)
    return Unreachable(
        target.label,
        _("port {port}: {reason}", port=target.port, reason=reason),
        hint=failures.connect_timeout_advice(target) if "timed out" in stderr else failures.try_ssh_advice(target),
    )


def _remove_own_address(target: Target, stderr: str) -> str:
    """Return ssh's words without the host's address, so that they match those of other hosts. A jump host's stays."""
    stderr = stderr.replace(f"{target.user}@{target.address}: ", "")
    return re.sub(rf" (from|by|to host) {re.escape(target.address)} port \d+(:\d+)?", "", stderr)


def _classify_ssh_failure(stderr: str) -> str:
    """Return the cause from the last line that names one. A server's banner comes earlier."""
    for line in reversed(stderr.splitlines()[-40:]):
        for cause, sign in _CAUSES.items():
            if sign.search(line):
                return cause
    return ""


def _login_refused_error(target: Target, shown: str) -> LoginFailed:
    keys = ", ".join(str(path) for path in target.keys) or _("ssh's default keys")
    hint = _(
        "`{ssh}` shows more. For a server older than OpenSSH 7.2, use an ed25519 key or add `PubkeyAcceptedAlgorithms "
        "+ssh-rsa` to ~/.ssh/config",
        ssh=Local(f"ssh -v {failures.format_ssh_arguments(target)}"),
    )
    return LoginFailed(
        target.label,
        _(
            "sshd refused the login of {user} with {keys}; ssh reports: {output}",
            user=target.user,
            keys=keys,
            output=shown,
        ),
        hint=failures.prepend_ssh_add_advice(target, hint),
    )


def _describe_network_failure(stderr: str, timeout: float) -> str:
    known = {
        "Connection refused": _("connection refused (sshd is not listening)"),
        "No route to host": _("no route to host"),
        "Network is unreachable": _("network is unreachable"),
        "timed out": _("timed out after {timeout:g} s", timeout=timeout),
    }
    return next((words for sign, words in known.items() if sign in stderr), "")


def parse_server_host_key(stderr: str) -> failures.ShownKey | None:
    """Return the host key that `ssh -v` says it was shown."""
    found = _SHOWN.search(stderr)
    return failures.ShownKey(found[1], found[2]) if found is not None else None


def _host_key_error(target: Target, shown: str) -> HostKeyProblem:
    """Return a host key error that quotes ssh, for when the server's key is unknown."""
    files = str(target.known_hosts[0]) if target.known_hosts else "known_hosts"
    return HostKeyProblem(
        target.label,
        _("host key verification against {files} failed; ssh reports: {output}", files=files, output=shown),
        hint=_(
            "compare the key's fingerprint with the one on the node's console: `{ssh}`",
            ssh=Local(f"ssh -v {failures.format_ssh_arguments(target)}"),
        ),
    )


def _algorithm_mismatch_error(target: Target, found: re.Match[str]) -> Unreachable:
    option = next((name for word, name in _OPTIONS.items() if word in found["what"].lower()), "KexAlgorithms")
    host = target.asked.host if target.asked is not None else target.address
    return Unreachable(
        target.label,
        _(
            "sshd and ssh have no {subject} in common. The server offers {offer}",
            subject=found["what"],
            offer=found["offer"],
        ),
        hint=_(
            "add `{option} +{offer}` under `Host {host}` in ~/.ssh/config",
            option=option,
            offer=found["offer"],
            host=host,
        ),
    )
