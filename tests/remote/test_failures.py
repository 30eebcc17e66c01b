"""The words for what goes wrong between us and a server; what needs a real one is in test_connection and test_like_ssh."""

import errno
from dataclasses import dataclass, field
from pathlib import Path
from types import SimpleNamespace

import paramiko
import pytest

from fleetrecover.errors import HostKeyProblem, InputError
from fleetrecover.model import Command, Fleet, Host
from fleetrecover.remote import SshTransport, failures
from fleetrecover.remote.config.resolve import Query, find_ssh_client
from fleetrecover.remote.config.settings import Target, TargetResolver
from fleetrecover.remote.connection import KnownKeysOnly
from fleetrecover.remote.failures import ShownKey
from fleetrecover.remote.known_hosts import HostKey, Trust, fingerprint
from fleetrecover.remote.openssh_errors import parse_ssh_error
from fleetrecover.remote.sockets import LookupTimeout

SHOWN = ShownKey("ssh-ed25519", fingerprint(b"shown"))


def target(**values: object) -> Target:
    defaults: dict[str, object] = {
        "label": "etcd1",
        "address": "10.0.0.1",
        "port": 2222,
        "user": "root",
        "known_as": "10.0.0.1",
        "known_hosts": (Path("/kh"),),
        "asked": Query("node-1"),
    }
    return Target(**{**defaults, **values})  # type: ignore[arg-type]


def key(kind: str, blob: bytes = b"other", line: int = 3) -> HostKey:
    return HostKey(kind, blob, f"/kh, line {line}")


@dataclass
class Server:
    remote_version: str = "SSH-2.0-OpenSSH_9.2p1"
    server_extensions: dict[str, bytes] = field(default_factory=dict)
    offered: dict[str, list[str]] = field(default_factory=dict)


# --- host keys: changed, of another kind, or unknown


def test_a_different_host_key_of_the_same_type_is_reported_as_changed() -> None:
    error = failures.untrusted_host_key_error(target(), SHOWN, Trust(keys=(key("ssh-ed25519"), key("ssh-rsa"))))
    assert "has changed" in error.message
    assert "man-in-the-middle" in str(error.hint)
    assert "`ssh-keygen -R '[10.0.0.1]:2222' -f /kh`" in str(error.hint)


@pytest.mark.parametrize("kind", ["ssh-rsa", "ecdsa-sha2-nistp256", "sk-ssh-ed25519@openssh.com"])
def test_a_host_key_of_another_type_is_not_reported_as_changed(kind: str) -> None:
    """It proves nothing: neither that it is the host, nor that somebody is in the middle; and no line is to be removed."""
    error = failures.untrusted_host_key_error(target(), SHOWN, Trust(keys=(key(kind),)))
    assert "only keys of another type" in error.message
    assert f"{kind} (/kh, line 3)" in error.message
    assert "cannot be verified" in error.message
    for word in ("has changed", "man-in-the-middle"):
        assert word not in error.message + str(error.hint)
    assert "ssh-keygen -R" not in str(error.hint)
    assert "ssh-keyscan -t ed25519 -p 2222 10.0.0.1 >>/kh" in str(error.hint)
    assert SHOWN.fingerprint in str(error.hint)


def test_the_hint_for_an_ecdsa_host_names_its_key_file() -> None:
    error = failures.untrusted_host_key_error(
        target(), ShownKey("ecdsa-sha2-nistp256", "SHA256:x"), Trust(keys=(key("ssh-rsa"),))
    )
    assert "ssh_host_ecdsa_key.pub" in str(error.hint)


def test_a_sha1_only_rsa_host_key_suggests_the_openssh_client() -> None:
    """OpenSSH 6.6 to 7.1: the known key is right, and the library cannot check it."""
    trust = Trust(keys=(key("ssh-rsa"),))
    error = failures.untrusted_host_key_error(target(), SHOWN, trust, ["ssh-rsa", "ssh-ed25519"])
    assert "SHA-1 only, as OpenSSH before 7.2 does" in error.message
    assert 'client = "openssh"' in str(error.hint)
    assert "`HostKeyAlgorithms +ssh-rsa` under `Host node-1`" in str(error.hint)
    newer = failures.untrusted_host_key_error(target(), SHOWN, trust, ["rsa-sha2-512", "ssh-rsa", "ssh-ed25519"])
    assert "SHA-1" not in newer.message


def test_revocation_takes_precedence_over_other_host_key_errors() -> None:
    blob = b"shown"
    trust = Trust(keys=(HostKey("ssh-ed25519", blob, "/kh, line 1"),), revoked=(key("ssh-ed25519", blob, 9),))
    assert "is revoked (/kh, line 9)" in failures.untrusted_host_key_error(target(), SHOWN, trust).message


def test_an_unknown_host_key_is_reported_with_its_fingerprint() -> None:
    error = failures.untrusted_host_key_error(target(), SHOWN, Trust())
    assert f"its host key ssh-ed25519 {SHOWN.fingerprint} is not in /kh" in error.message


# --- old servers, by name


@pytest.mark.parametrize(
    ("version", "algorithms", "only_sha1"),
    [
        ("SSH-2.0-OpenSSH_6.6.1p1 Ubuntu-2ubuntu2", b"", "OpenSSH_6.6.1p1 Ubuntu-2ubuntu2"),
        ("SSH-2.0-OpenSSH_5.3", b"", "OpenSSH_5.3"),
        ("SSH-2.0-OpenSSH_7.1", b"", "OpenSSH_7.1"),
        ("SSH-2.0-OpenSSH_7.2p2", b"", ""),
        ("SSH-2.0-OpenSSH_7.4", b"rsa-sha2-256,rsa-sha2-512", ""),
        ("SSH-2.0-OpenSSH_10.0", b"", ""),
        ("SSH-2.0-dropbear_2016.74", b"", ""),
        ("SSH-2.0-dropbear_2016.74", b"ssh-rsa,ssh-ed25519", "dropbear_2016.74"),
    ],
)
def test_servers_that_accept_only_sha1_rsa_signatures_are_detected(
    version: str, algorithms: bytes, only_sha1: str
) -> None:
    extensions = {"server-sig-algs": algorithms} if algorithms else {}
    assert failures.describe_sha1_only_server(Server(version, extensions)) == only_sha1


def test_an_rsa_login_key_at_an_old_server_is_named() -> None:
    error = failures.login_failed_error(
        target(), ["/k"], "no key was accepted", rsa_refused=True, only_sha1="OpenSSH_6.6"
    )
    assert "OpenSSH_6.6 accepts RSA keys only with SHA-1 signatures, which Paramiko does not support" in error.message
    assert "`PubkeyAcceptedAlgorithms +ssh-rsa`" in str(error.hint)
    maybe = failures.login_failed_error(target(), ["/k"], "no key was accepted", rsa_refused=True)
    assert "SHA-1" not in maybe.message
    assert "older than OpenSSH 7.2" in str(maybe.hint)
    assert "SHA-1" not in str(failures.login_failed_error(target(), ["/k"]).hint)


def test_login_keys_that_could_not_be_offered_are_listed() -> None:
    error = failures.login_failed_error(target(), [], passed_over=["/k: there is no such file"])
    assert "Tried no keys; not offered: /k: there is no such file" in error.message


@pytest.mark.parametrize(
    ("said", "part", "offer", "line"),
    [
        ("no acceptable kex algorithm", "kex_algo_list", ["diffie-hellman-group14-sha1"], "KexAlgorithms"),
        ("no acceptable host key", "server_key_algo_list", ["ssh-rsa", "ssh-dss"], "HostKeyAlgorithms"),
        ("no acceptable ciphers", "client_encrypt_algo_list", ["arcfour"], "Ciphers"),
        ("no acceptable macs", "client_mac_algo_list", ["umac-64@openssh.com"], "MACs"),
    ],
)
def test_incompatible_algorithms_are_named(said: str, part: str, offer: list[str], line: str) -> None:
    server = Server("SSH-2.0-OpenSSH_6.6.1", offered={part: [*offer, "kex-strict-s-v00@openssh.com"]})
    error = failures.no_common_algorithm_error(target(), Exception(f"Incompatible ssh peer ({said})"), server)
    assert error.message.endswith(f"It offers {', '.join(offer)}")
    assert "OpenSSH_6.6.1 offers" in error.message
    assert f"`{line} +{','.join(offer)}`" in str(error.hint)
    assert 'client = "openssh"' in str(error.hint)


def test_a_server_banner_cannot_inject_terminal_escapes() -> None:
    server = Server("SSH-2.0-\x1b[31mOpenSSH" + "x" * 500, offered={"kex_algo_list": ["a"]})
    message = failures.no_common_algorithm_error(target(), Exception("no acceptable kex"), server).message
    assert "\x1b" not in message
    assert len(message) < 300


# --- what only ssh(1) itself can do


@pytest.mark.parametrize("words", ["BindInterface eth1", "ProxyUseFdpass yes"])
def test_an_option_that_paramiko_lacks_is_refused_by_name(words: str) -> None:
    with pytest.raises(InputError, match=words) as caught:
        failures.refuse_openssh_only_settings(target(beyond_us=(words,)))
    assert 'client = "openssh"' in str(caught.value.hint)


def test_a_failed_login_with_a_pkcs11_provider_suggests_ssh_add() -> None:
    failures.refuse_openssh_only_settings(target(beyond_us=("PKCS11Provider /lib/p.so",)))
    error = failures.login_failed_error(target(beyond_us=("PKCS11Provider /lib/p.so",)), [])
    assert "`ssh-add -s /lib/p.so`" in str(error.hint)


def test_a_failed_proxy_command_is_reported_with_its_output() -> None:
    error = failures.unreachable_error(target(proxy_command="nc h 1"), EOFError(), 5, "line one\nno route")
    assert "ProxyCommand failed to connect: no route" in error.message
    assert "`fleetrecover hosts`" in str(error.hint)
    assert "nc h 1" not in f"{error.message} {error.hint}", "a ProxyCommand may have a password in it"


# --- and where they are raised


class _Client:
    """What Paramiko hands to a policy."""

    def get_transport(self) -> Server:
        return Server(offered={"server_key_algo_list": ["ssh-ed25519"]})


@pytest.mark.parametrize("known", ["nothing", "the key", "another key", "the key, revoked"])
def test_only_a_key_that_is_known_is_accepted(known: str) -> None:
    shown = paramiko.ECDSAKey.generate()
    right = HostKey(shown.get_name(), shown.asbytes(), "/kh, line 1")
    trust = {
        "nothing": Trust(),
        "the key": Trust(keys=(right,)),
        "another key": Trust(keys=(key(shown.get_name()),)),
        "the key, revoked": Trust(keys=(right,), revoked=(right,)),
    }[known]
    policy = KnownKeysOnly(target(), trust)
    if known == "the key":
        policy.missing_host_key(_Client(), "h", shown)
        return
    with pytest.raises(HostKeyProblem):
        policy.missing_host_key(_Client(), "h", shown)


@pytest.mark.skipif(not find_ssh_client(), reason="needs the ssh client")
@pytest.mark.parametrize("line", ["BindInterface lo", "ProxyUseFdpass yes"])
def test_an_unsupported_option_is_refused_before_connecting(tmp_path: Path, line: str) -> None:
    (tmp_path / "config").write_text(f"Host gate\n  {line}\n")
    for gateway in (None, "gate"):
        fleet = Fleet("t", (Host("etcd1", "127.0.0.1" if gateway else "gate", gateway=gateway),))
        settings = TargetResolver(fleet, config=str(tmp_path / "config"))
        with SshTransport(fleet, settings=settings) as carrier, pytest.raises(InputError, match=line):
            carrier.batch(fleet.hosts[0], [Command("c", "true")])


def test_an_alias_is_looked_up_without_a_port() -> None:
    assert target(alias="me", known_as="me").known_hosts_port == 22
    assert target().known_hosts_port == 2222


def test_a_dns_timeout_is_not_reported_as_a_connection_timeout() -> None:
    lookup = failures.unreachable_error(target(), LookupTimeout("the DNS lookup of node-1 timed out after 10 s"), 10)
    connection = failures.unreachable_error(target(), TimeoutError("resolved, but silent"), 10)
    assert lookup.message == "etcd1: the DNS lookup of node-1 timed out after 10 s"
    assert connection.message == "etcd1: port 2222 timed out after 10 s"


@pytest.mark.parametrize("user", [None, "root"])
def test_a_refused_password_says_how_to_name_a_user_if_none_was_named(user):
    credentials = SimpleNamespace(was_refused=lambda account: True)
    hint = failures.no_password_error(target(asked=Query("node-1", user)), credentials).hint
    assert hint.startswith("the inventory names no user") is (user is None) and "faillock" in hint


def report_by_ssh(stderr: str):
    return lambda host: parse_ssh_error(host, stderr.format(address=host.address), 10)


FAILURES = {
    "key": lambda host: failures.login_failed_error(host, ["/k"]),
    "password": lambda host: failures.no_password_error(host, SimpleNamespace(was_refused=lambda account: True)),
    "port": lambda host: failures.unreachable_error(host, OSError(errno.ECONNREFUSED, "refused"), 10),
    "timeout": lambda host: failures.unreachable_error(host, TimeoutError(), 10),
    "handshake": lambda host: failures.unreachable_error(host, EOFError(), 10),
    "no-banner": lambda host: failures.no_banner_error(host, 10),
    "slow-login": failures.login_timeout_error,
    "slow-session": lambda host: failures.session_timeout_error(host, 120),
    "no-session": lambda host: failures.session_refused_error(host, "open failed"),
    "ssh-key": report_by_ssh("root@{address}: Permission denied (publickey)."),
    "ssh-many-keys": report_by_ssh(
        "Received disconnect from {address} port 2222:2: Too many authentication failures\n"
        "Disconnected from {address} port 2222"
    ),
    "ssh-port": report_by_ssh("ssh: connect to host {address} port 2222: Connection refused"),
    "ssh-timeout": report_by_ssh("ssh: connect to host {address} port 2222: Connection timed out"),
    "ssh-closed": report_by_ssh("Connection closed by {address} port 2222"),
}


@pytest.mark.parametrize("name", FAILURES)
def test_hosts_that_fail_in_the_same_way_have_the_same_reason(name: str) -> None:
    """Only equal reasons share a line on the screen."""
    first, second = FAILURES[name](target()), FAILURES[name](target(label="etcd2", address="10.0.0.2"))
    assert first.reason == second.reason


def test_a_refusal_by_a_jump_host_keeps_its_address() -> None:
    assert "root@10.0.0.10: " in parse_ssh_error(target(), "root@10.0.0.10: Permission denied (publickey).", 10).reason
