"""SshTransport and OpenSshTransport against a real sshd. What needs none (a port where nobody speaks SSH) is not `lab`."""

import io
import logging
import os
import shutil
import signal
import socket
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from pathlib import Path

import paramiko
import pytest

from fleetrecover import bounds
from fleetrecover.errors import (
    FleetRecoverError,
    HostKeyProblem,
    LoginFailed,
    OutcomeUnknown,
    RemoteError,
    SudoFailed,
    SudoHangs,
    Unreachable,
)
from fleetrecover.model import Command, Fleet, Host, SshSettings
from fleetrecover.remote import SshTransport, fan_out
from fleetrecover.remote.carrier import Carrier
from fleetrecover.remote.config.resolve import find_ssh_client
from fleetrecover.remote.config.settings import TargetResolver
from fleetrecover.remote.openssh import OpenSshTransport
from fleetrecover.remote.reach import NotReady, _NoGreeting
from fleetrecover.survey.collect import take_survey
from tests.remote.builders import running
from tests.remote.sshd import NO_SHELL_USER, PLAIN_USER, SUDO_USER, Sshd, free_port, make_key, public

lab = pytest.mark.lab
HELLO = Command("hello", "echo hello")
NOBODY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIJ/yG6lfaxSS1TtIBJ5vY4RYUXPzTLUBdHG9hPlEVUSb"


_KIND = "paramiko"

PARAMIKO_ONLY = {
    "test_known_hosts_is_read_once_for_all_hosts": "ssh(1) reads its files itself",
    "test_paramiko_refuses_a_host_known_only_by_a_certificate_authority": "ssh(1) can check certificates of hosts",
    "test_an_unreadable_known_hosts_file_is_reported": "ssh(1) takes it for a file without keys: see test_openssh",
    "test_an_unusable_private_key_is_named": "ssh(1) says no more than that it was not let in",
    "test_a_key_with_a_passphrase_comes_from_the_agent": "its second half wants another agent than the configuration's",
    "test_the_default_identities_are_tried_when_no_key_is_configured": "ssh(1) knows no other home than root's",
    "test_a_silent_host_does_not_block_the_others": "see test_openssh",
    "test_a_frozen_server_is_detected_by_keepalive_before_the_command_times_out": "ServerAliveInterval: see test_openssh",
    "test_a_heartbeat_during_a_short_batch_opens_no_second_connection": "ssh(1) has all its sessions in one login",
    "test_paramikos_global_settings_are_unchanged": "of Paramiko's own",
    "test_a_reset_that_a_write_meets_first_is_an_unknown_outcome": "Paramiko's socket",
    "test_nothing_secret_is_logged": "Paramiko's log",
}


@pytest.fixture(
    params=["paramiko", *(pytest.param(each, marks=pytest.mark.slow) for each in ("begun", "openssh"))], autouse=True
)
def kind(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> None:
    """Each test is for both ways of carrying commands: they are the same to whoever uses them.

    So is a connection that was `begun` before anything was asked.
    """
    if request.param == "openssh":
        if not find_ssh_client():
            pytest.skip("needs the ssh client")
        name = request.node.originalname
        if name in PARAMIKO_ONLY:
            pytest.skip(PARAMIKO_ONLY[name])
    monkeypatch.setattr("tests.remote.test_connection._KIND", request.param)


@contextmanager
def transport(fleet: Fleet, config: str = "none", **options: object) -> Iterator[Carrier]:
    """A transport that reads nobody's ~/.ssh/config."""
    settings = TargetResolver(fleet, config=config)
    carrier: Carrier
    if _KIND == "openssh":
        carrier = OpenSshTransport(fleet, settings=settings, **options)  # type: ignore[arg-type]
    else:
        carrier = SshTransport(fleet, settings=settings, bulk_client="", **options)  # type: ignore[arg-type]
    if isinstance(carrier, SshTransport) and _KIND == "begun":
        carrier.connect_in_background(fleet.hosts)
    try:
        yield carrier
    finally:
        carrier.close()


def ask(fleet: Fleet, *commands: Command) -> list[str]:
    with transport(fleet) as carrier:
        return [result.text for result in carrier.batch(fleet.hosts[0], commands or [HELLO])]


def refusal(fleet: Fleet, kind: type[RemoteError]) -> RemoteError:
    """Return the error that the first host gives; it has to be of that kind, name the host, and say what to do."""
    with transport(fleet) as carrier, pytest.raises(RemoteError) as caught:
        carrier.batch(fleet.hosts[0], [HELLO])
    assert type(caught.value) is kind, caught.value.message
    assert caught.value.host == fleet.hosts[0].name
    assert caught.value.hint
    return caught.value


@lab
def test_a_batch_returns_each_commands_exit_code_and_output(sshd: Sshd) -> None:
    fleet = sshd.fleet()
    with transport(fleet) as carrier:
        results = carrier.batch(
            fleet.hosts[0], [HELLO, Command("fails", "echo oops >&2; exit 3"), Command("id", "id -u")]
        )
        assert [(r.exit_code, r.text, r.error_text) for r in results] == [
            (0, "hello\n", ""),
            (3, "", "oops"),
            (0, "0\n", ""),
        ]
        assert [r.ok for r in results] == [True, False, True]
        assert carrier.batch(fleet.hosts[0], []) == []


@lab
def test_one_connection_serves_many_batches(sshd: Sshd) -> None:
    fleet = sshd.fleet()
    with transport(fleet) as carrier:
        ports = [carrier.batch(fleet.hosts[0], [Command("c", "echo $SSH_CONNECTION")])[0].text for _ in range(3)]
    assert len(set(ports)) == 1


@lab
def test_one_shell_serves_many_batches(sshd: Sshd) -> None:
    """So a slow login is waited for once, and a batch is one round trip; what reads its input has a shell of its own."""
    fleet = sshd.fleet()
    parent = Command("parent", "read -r _ _ _ parent _ </proc/$$/stat; echo $parent")
    with transport(fleet) as carrier:
        first, second = carrier.batch(fleet.hosts[0], [parent, parent])
        [third] = carrier.batch(fleet.hosts[0], [parent])
        assert first.text == second.text == third.text
        sent = carrier.upload(fleet.hosts[0], Command("put", "head -c 3", timeout=5), io.BytesIO(b"abc\necho oops\n"))
        assert sent.text == "abc"
        assert carrier.batch(fleet.hosts[0], [parent])[0].text == first.text
        os.kill(int(first.text), signal.SIGKILL)
        while Path(f"/proc/{first.text.strip()}").exists():
            pass
        assert carrier.batch(fleet.hosts[0], [parent])[0].text != first.text, "one that has ended is started anew"


@lab
def test_large_binary_output_arrives_intact(sshd: Sshd, tmp_path: Path) -> None:
    payload = os.urandom(1 << 20) * 64
    (tmp_path / "segment.wal").write_bytes(payload)
    fleet = sshd.fleet()
    with transport(fleet) as carrier:
        wal, after = carrier.batch(
            fleet.hosts[0], [Command("wal", f"cat {tmp_path}/segment.wal", timeout=120, most=bounds.GIB), HELLO]
        )
    assert wal.stdout == payload
    assert after.text == "hello\n"


@pytest.mark.slow
@lab
def test_a_script_larger_than_the_ssh_window_runs(sshd: Sshd) -> None:
    """More than the server's window holds: sending and receiving go on together."""
    assert ask(sshd.fleet(), Command("long", f": {'x' * 5_000_000}\necho {'y' * 1000}"))[0] == "y" * 1000 + "\n"


# --- host keys


@lab
@pytest.mark.parametrize("form", ["bracketed", "bare", "hashed", "wildcard", "second of two", "another kind first"])
def test_a_known_key_is_accepted(sshd: Sshd, tmp_path: Path, form: str) -> None:
    right = sshd.known_line()
    known = {
        "bracketed": right,
        "bare": sshd.known_line("127.0.0.1"),
        "hashed": right,
        "wildcard": sshd.known_line("[127.0.0.*]:*"),
        "second of two": f"[127.0.0.1]:{sshd.port} {NOBODY}\n{right}",
        "another kind first": f"[127.0.0.1]:{sshd.port} {public(make_key(tmp_path / 'e', kind='ecdsa'))}\n{right}",
    }[form]
    fleet = sshd.fleet(known=known)
    if form == "hashed":
        subprocess.run(["ssh-keygen", "-q", "-H", "-f", str(fleet.ssh.known_hosts)], check=True, capture_output=True)
    assert ask(fleet) == ["hello\n"]


@lab
def test_the_host_key_type_in_known_hosts_is_negotiated(make_sshd: Callable[..., Sshd], tmp_path: Path) -> None:
    """The server has two keys, and only the one that it would not offer first is known."""
    rsa = make_key(tmp_path / "rsa", kind="rsa")
    server = make_sshd(f"HostKey {rsa}")
    assert ask(server.fleet(known=f"[127.0.0.1]:{server.port} {public(rsa)}\n")) == ["hello\n"]
    assert ask(server.fleet()) == ["hello\n"]


@lab
def test_an_unknown_host_key_is_refused_with_its_fingerprint(sshd: Sshd) -> None:
    error = refusal(sshd.fleet(known=""), HostKeyProblem)
    assert "SHA256:" in error.message
    assert "is not in" in error.message
    assert f"'{sshd.known_line().strip()}' >>" in str(error.hint)


@lab
def test_a_changed_host_key_is_refused_with_both_fingerprints(sshd: Sshd) -> None:
    error = refusal(sshd.fleet(known=f"[127.0.0.1]:{sshd.port} {NOBODY}\n"), HostKeyProblem)
    assert "has changed" in error.message
    assert error.message.count("SHA256:") == 2
    assert f"ssh-keygen -R '[127.0.0.1]:{sshd.port}'" in str(error.hint)


@lab
def test_a_revoked_host_key_is_refused(sshd: Sshd) -> None:
    error = refusal(sshd.fleet(known=f"{sshd.known_line()}@revoked * {public(sshd.host_key)}\n"), HostKeyProblem)
    assert "is revoked" in error.message
    assert "line 2" in error.message


@lab
def test_paramiko_refuses_a_host_known_only_by_a_certificate_authority(sshd: Sshd) -> None:
    error = refusal(sshd.fleet(known=f"@cert-authority * {public(sshd.host_key)}\n"), HostKeyProblem)
    assert "Paramiko cannot verify host certificates" in error.message


@lab
def test_nothing_is_ever_added_to_known_hosts(sshd: Sshd) -> None:
    fleet = sshd.fleet(known="")
    refusal(fleet, HostKeyProblem)
    assert fleet.ssh.known_hosts is not None and fleet.ssh.known_hosts.read_text() == ""


@lab
def test_an_unreadable_known_hosts_file_is_reported(sshd: Sshd, tmp_path: Path) -> None:
    assert "cannot be read" in refusal(sshd.fleet(known_hosts=tmp_path), HostKeyProblem).message


@lab
def test_known_hosts_is_read_once_for_all_hosts(sshd: Sshd, monkeypatch: pytest.MonkeyPatch) -> None:
    fleet = sshd.fleet(names=("a", "b", "c"))
    reads: list[Path] = []
    original = Path.read_bytes

    def counting(path: Path) -> bytes:
        reads.append(path)
        return original(path)

    monkeypatch.setattr(Path, "read_bytes", counting)
    monkeypatch.setattr("fleetrecover.remote.known_hosts.read_bytes", lambda path, _limit: counting(path))
    with transport(fleet) as carrier:
        fan_out(fleet.hosts, lambda host: carrier.batch(host, [HELLO]))
    assert reads.count(fleet.ssh.known_hosts) == 1  # type: ignore[arg-type]
    assert reads.count(sshd.login_key) == 1


# --- logging in


@lab
def test_a_rejected_user_is_named_in_the_login_error(sshd: Sshd) -> None:
    error = refusal(sshd.fleet(user="nobody-of-that-name"), LoginFailed)
    assert "nobody-of-that-name" in error.message
    assert str(sshd.login_key) in error.message


@lab
def test_a_rejected_key_is_named_in_the_login_error(sshd: Sshd, tmp_path: Path) -> None:
    key = make_key(tmp_path / "other")
    assert str(key) in refusal(sshd.fleet(key=key), LoginFailed).message


@lab
@pytest.mark.parametrize("what", ["missing", "passphrase", "garbage"])
def test_an_unusable_private_key_is_named(
    sshd: Sshd, tmp_path: Path, what: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delenv("SSH_AUTH_SOCK", raising=False)
    key = tmp_path / "key"
    if what == "passphrase":
        make_key(key, passphrase="secret")
    elif what == "garbage":
        key.write_text("this is no key")
    error = refusal(sshd.fleet(key=key), LoginFailed)
    assert f"the private key {key} cannot be used" in error.message


@lab
def test_a_key_with_a_passphrase_comes_from_the_agent(
    make_sshd: Callable[..., Sshd], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    server = make_sshd()
    key = make_key(tmp_path / "key")
    server.authorize(key)
    with agent(tmp_path, key, monkeypatch):
        subprocess.run(["ssh-keygen", "-q", "-p", "-P", "", "-N", "secret", "-f", str(key)], check=True)
        assert ask(server.fleet(key=key)) == ["hello\n"]
        # With no key configured the agent's keys are tried, as ssh does.
        assert ask(server.fleet(key=None)) == ["hello\n"]


@contextmanager
def agent(tmp_path: Path, key: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    path = tmp_path / "agent"
    with subprocess.Popen(["ssh-agent", "-D", "-a", str(path)], stdout=subprocess.DEVNULL) as process:
        monkeypatch.setenv("SSH_AUTH_SOCK", str(path))
        monkeypatch.setenv("HOME", str(tmp_path))
        while not path.exists():
            assert process.poll() is None
        subprocess.run(["ssh-add", "-q", str(key)], check=True)
        try:
            yield
        finally:
            process.terminate()


@lab
def test_the_default_identities_are_tried_when_no_key_is_configured(
    sshd: Sshd, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("fleetrecover.remote.config.tokens.find_home_directory", lambda: tmp_path)  # as ssh: not $HOME
    monkeypatch.delenv("SSH_AUTH_SOCK", raising=False)
    (tmp_path / ".ssh").mkdir()
    assert "no keys (none found)" in refusal(sshd.fleet(key=None), LoginFailed).message
    shutil.copy(sshd.login_key, tmp_path / ".ssh" / "id_ed25519")
    assert ask(sshd.fleet(key=None)) == ["hello\n"]


@lab
def test_the_login_error_says_that_the_server_requires_a_password(make_sshd: Callable[..., Sshd]) -> None:
    server = make_sshd("AuthenticationMethods password", "PasswordAuthentication yes", "PermitRootLogin yes")
    assert "password" in refusal(server.fleet(), LoginFailed).message


@lab
def test_a_user_without_a_shell_is_a_login_error(sshd: Sshd) -> None:
    assert "`sh` did not start" in refusal(sshd.fleet(user=NO_SHELL_USER), LoginFailed).message


@lab
def test_a_refused_sudo_suggests_the_sudoers_rule(sshd: Sshd) -> None:
    error = refusal(sshd.fleet(user=PLAIN_USER, sudo=True), SudoFailed)
    assert PLAIN_USER in error.message
    assert "type sudo's password on a terminal" in str(error.hint)


@lab
def test_with_sudo_commands_run_as_root(sshd: Sshd) -> None:
    for sudo, wanted in ((True, "root"), (False, SUDO_USER)):
        fleet = sshd.fleet(user=SUDO_USER, sudo=sudo)
        assert ask(fleet, Command("id", "id -un"), Command("slow", "sleep 4721", timeout=1))[0] == f"{wanted}\n"
        assert running("sleep 4721") == []


@lab
def test_a_locked_key_of_ssh_config_is_answered_with_ssh_add(sshd: Sshd, tmp_path: Path, monkeypatch) -> None:
    key = make_key(tmp_path / "key", passphrase="secret")
    (tmp_path / "config").write_text(f"IdentityFile {key}\nIdentityAgent none\n")
    fleet = sshd.fleet(key=None)
    with transport(fleet, str(tmp_path / "config")) as carrier, pytest.raises(LoginFailed) as caught:
        carrier.batch(fleet.hosts[0], [HELLO])
    assert f"`ssh-add {key}`" in caught.value.hint
    assert "none found" not in caught.value.message


def test_a_bug_in_the_transport_is_not_blamed_on_the_node(monkeypatch) -> None:
    monkeypatch.setattr("fleetrecover.remote.login_shell.LoginShells.choose_shell", lambda *_: socket.NO_SUCH_OPTION)
    fleet = nowhere(free_port())
    with transport(fleet) as carrier, pytest.raises(FleetRecoverError, match="internal error") as caught:
        take_survey(fleet, carrier)
    assert caught.value.code == 1


# --- unreachable


def nowhere(port: int, address: str = "127.0.0.1", timeout: float = 1.0) -> Fleet:
    ssh = SshSettings(user="root", port=port, known_hosts=Path("/nonexistent"), connect_timeout=timeout)
    return Fleet("test", (Host("etcd1", address),), ssh=ssh)


def test_a_closed_port_is_reported_as_connection_refused() -> None:
    assert "connection refused" in refusal(nowhere(free_port()), Unreachable).message


def test_a_uid_without_a_name_can_connect(monkeypatch) -> None:
    for variable in ("LOGNAME", "USER", "LNAME", "USERNAME"):
        monkeypatch.setenv(variable, "")
    monkeypatch.setattr("pwd.getpwuid", {}.__getitem__)
    assert "connection refused" in refusal(nowhere(free_port()), Unreachable).message


def test_an_unresolvable_name_is_reported_as_unreachable() -> None:
    error = refusal(nowhere(22, "no-such-host.invalid", timeout=30), Unreachable)
    assert "no-such-host.invalid" in error.message


@pytest.mark.sampled(first=0)
@pytest.mark.parametrize("greeting", [b"", b"SSH-2.0-Silent\r\n", b"SSH-2.0-"])
def test_a_server_that_accepts_but_sends_nothing_is_reported(greeting: bytes, request: pytest.FixtureRequest) -> None:
    # ssh reports only a whole line.
    is_heard = greeting.endswith(b"\n") if "openssh" in request.node.name else bool(greeting)
    # Loopback counts as a tunnel, where only a whole greeting is certain to be the host's own.
    heard_as = NotReady if greeting.endswith(b"\n") else _NoGreeting
    with socket.create_server(("127.0.0.1", 0)) as server:

        def accept() -> None:
            with socket_from(server) as sock:
                sock.sendall(greeting)
                sock.settimeout(60)
                while sock.recv(4096):
                    pass

        threading.Thread(target=accept, daemon=True).start()
        error = refusal(nowhere(server.getsockname()[1]), heard_as if is_heard else Unreachable)
    expected = "answered, but the login timed out" if is_heard else "accepted the connection, but sent nothing"
    assert expected in error.message


@contextmanager
def socket_from(server: socket.socket) -> Iterator[socket.socket]:
    sock, _ = server.accept()
    with sock, suppress(OSError):
        yield sock


@pytest.mark.parametrize("greeting", [b"", b"HTTP/1.1 400 Bad Request\r\n\r\n"])
def test_a_server_that_hangs_up_is_unreachable(greeting: bytes) -> None:
    with socket.create_server(("127.0.0.1", 0)) as server:

        def accept() -> None:
            with socket_from(server) as sock:
                sock.sendall(greeting)

        threading.Thread(target=accept, daemon=True).start()
        refusal(nowhere(server.getsockname()[1], timeout=5), _NoGreeting if greeting else Unreachable)


@lab
def test_a_silent_host_does_not_block_the_others(sshd: Sshd) -> None:
    fleet = sshd.fleet(names=("a", "b", "c"), connect_timeout=2.0)
    with socket.create_server(("127.0.0.1", 0)) as server:
        hosts = [*fleet.hosts, Host("silent", "127.0.0.1", port=server.getsockname()[1])]
        with transport(fleet) as carrier:
            outcome = fan_out(hosts, lambda host: carrier.batch(host, [HELLO])[0].text)
    assert isinstance(outcome.pop("silent"), Unreachable)
    assert outcome == dict.fromkeys("abc", "hello\n")


# --- what happens in the middle


@lab
def test_a_connection_cut_during_a_command_is_an_unknown_outcome(
    make_sshd: Callable[..., Sshd], tmp_path: Path
) -> None:
    server = make_sshd()
    fleet = server.fleet()
    begun = tmp_path / "begun"
    commands = [
        HELLO,
        Command("slow", f"touch {begun}; secret=hunter2; sleep 4722", shown="sleep ***", timeout=2),
        Command("never", f"touch {tmp_path}/after"),
    ]

    def cut() -> None:
        while not begun.exists():
            pass
        server.cut()

    with transport(fleet) as carrier:
        thread = threading.Thread(target=cut)
        thread.start()
        with pytest.raises(OutcomeUnknown) as caught:
            carrier.batch(fleet.hosts[0], commands)
        thread.join()
        assert "while slow was running" in caught.value.message
        assert "hunter2" not in caught.value.message + str(caught.value.hint)
        assert carrier.batch(fleet.hosts[0], [HELLO])[0].text == "hello\n"
    # The alarm on the node goes on without us, and what comes after a lost separator is not begun.
    while running("sleep 4722"):
        pass
    assert not (tmp_path / "after").exists()


@lab
@pytest.mark.parametrize("by_the_way", [True, False])
def test_a_long_batch_holds_up_no_other(sshd: Sshd, tmp_path: Path, by_the_way: bool) -> None:
    """A sign of life must go through while a copy takes an hour; it is given a connection of its own."""
    fleet = sshd.fleet()
    end = tmp_path / "end"
    with transport(fleet) as carrier:
        begun = tmp_path / "begun"
        long = Command("long", f"touch {begun}; until [ -e {end} ]; do sleep 0.05; done", timeout=60)
        sign = Command("end", f"echo hello; touch {end}", by_the_way=by_the_way)
        thread = threading.Thread(target=carrier.batch, args=(fleet.hosts[0], [long]))
        thread.start()
        while not begun.exists():
            pass
        assert carrier.batch(fleet.hosts[0], [sign])[0].text == "hello\n"
        thread.join(30)
        assert not thread.is_alive()


@lab
@pytest.mark.parametrize("first_by_the_way", [True, False])
def test_a_heartbeat_during_a_short_batch_opens_no_second_connection(
    sshd: Sshd, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, first_by_the_way: bool
) -> None:
    """A sign of life that met another batch was given a connection of its own, or the other one was."""
    monkeypatch.setattr("fleetrecover.limits.BY_THE_WAY", 60.0)
    fleet, begun = sshd.fleet(), tmp_path / "begun"
    first = Command("first", f"touch {begun}; sleep 0.5; echo $SSH_CONNECTION", by_the_way=first_by_the_way)
    second = Command("second", "echo $SSH_CONNECTION", by_the_way=not first_by_the_way)
    with transport(fleet) as carrier, ThreadPoolExecutor(1) as pool:
        asked = pool.submit(carrier.batch, fleet.hosts[0], [first])
        while not begun.exists() and not asked.done():
            pass
        assert carrier.batch(fleet.hosts[0], [second])[0].text == asked.result()[0].text


@lab
def test_a_waiting_batch_takes_the_next_free_connection(sshd: Sshd, tmp_path: Path) -> None:
    """Of four hosts that were to get the survivor's data two had waited for its quarantine, which had the first connection."""
    fleet = sshd.fleet()
    begun, end = tmp_path / "begun", tmp_path / "end"
    long = Command("long", f"touch {begun}; until [ -e {end} ]; do sleep 0.05; done", timeout=60)
    with transport(fleet) as carrier, ThreadPoolExecutor(7) as pool:
        first = pool.submit(carrier.batch, fleet.hosts[0], [long])
        while not begun.exists() and not first.done():
            pass
        list(pool.map(lambda _: carrier.batch(fleet.hosts[0], [Command("short", "sleep 0.2")]), range(6)))
        end.touch()
        assert first.result()[0].ok


@lab
def test_a_frozen_server_is_detected_by_keepalive_before_the_command_times_out(
    make_sshd: Callable[..., Sshd], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Its kernel goes on acknowledging, so TCP notices nothing; the same with a gateway that hangs."""
    monkeypatch.setattr("fleetrecover.limits.KEEPALIVE", 0.5)
    monkeypatch.setattr("fleetrecover.limits.NO_SIGN", 3.0)
    server = make_sshd()
    fleet = server.fleet()
    begun = tmp_path / "begun"

    def freeze() -> None:
        while not begun.exists():
            pass
        for pid in server.sessions():
            os.kill(pid, signal.SIGSTOP)

    with transport(fleet) as carrier:
        quiet = Command("quiet", "sleep 5", timeout=60)
        assert carrier.batch(fleet.hosts[0], [quiet])[0].ok, "a server that lives may be silent for as long as it likes"
        thread = threading.Thread(target=freeze)
        thread.start()
        with pytest.raises(OutcomeUnknown) as caught:
            carrier.batch(fleet.hosts[0], [Command("long", f"touch {begun}; sleep 30", timeout=600)])
        thread.join()
        assert "no keepalive for 3 s while long" in caught.value.message
        assert carrier.batch(fleet.hosts[0], [HELLO])[0].text == "hello\n"


def cut_off(server: Sshd) -> None:
    """Cut its connections, and wait until they are: what is sent at that very moment has an unknown outcome."""
    server.cut()
    while server.sessions():
        pass


@lab
@pytest.mark.parametrize("while_reading", [False, True])
def test_a_reset_that_a_write_meets_first_is_an_unknown_outcome(sshd, monkeypatch, while_reading):
    """Paramiko's thread has not seen the reset yet. Reading writes too, to widen the window."""
    failing = paramiko.common.cMSG_CHANNEL_WINDOW_ADJUST if while_reading else paramiko.common.cMSG_CHANNEL_DATA
    send = paramiko.Packetizer.send_message

    def reset(packetizer, message):
        if message.asbytes().startswith(failing):
            raise EOFError
        send(packetizer, message)

    fleet = sshd.fleet()
    with transport(fleet) as carrier:
        carrier.batch(fleet.hosts[0], [HELLO])
        with monkeypatch.context() as patch, pytest.raises(OutcomeUnknown):
            patch.setattr(paramiko.Packetizer, "send_message", reset)
            carrier.batch(fleet.hosts[0], [Command("long", "head -c 7000000 /dev/zero; sleep 20")])
        assert carrier.batch(fleet.hosts[0], [HELLO])[0].ok


@lab
def test_a_connection_lost_between_batches_is_reopened(make_sshd: Callable[..., Sshd]) -> None:
    server = make_sshd()
    fleet = server.fleet()
    with transport(fleet) as carrier:
        for _ in range(3):
            assert carrier.batch(fleet.hosts[0], [HELLO])[0].text == "hello\n"
            cut_off(server)


@lab
def test_a_server_that_stops_between_batches_becomes_unreachable(make_sshd: Callable[..., Sshd]) -> None:
    server = make_sshd()
    fleet = server.fleet()
    with transport(fleet) as carrier:
        carrier.batch(fleet.hosts[0], [HELLO])
        server.stop()
        with pytest.raises((Unreachable, OutcomeUnknown)):  # it may be sent before the reset of the connection arrives
            carrier.batch(fleet.hosts[0], [HELLO])
        with pytest.raises(Unreachable):
            carrier.batch(fleet.hosts[0], [HELLO])


@lab
def test_closing_ends_a_batch_that_is_under_way(sshd: Sshd) -> None:
    fleet = sshd.fleet()
    caught: list[BaseException] = []
    with transport(fleet) as carrier:
        carrier.batch(fleet.hosts[0], [HELLO])

        def work() -> None:
            try:
                carrier.batch(fleet.hosts[0], [Command("slow", "sleep 4723", timeout=2)])
            except RemoteError as error:
                caught.append(error)

        thread = threading.Thread(target=work)
        thread.start()
        while not running("sleep 4723"):
            pass
        carrier.close()
        thread.join(30)
        carrier.close()
    assert [type(error) for error in caught] == [OutcomeUnknown]
    while running("sleep 4723"):  # the node's own alarm ends it
        pass


@lab
def test_a_timeout_kills_the_command_and_the_batch_continues(sshd: Sshd) -> None:
    fleet = sshd.fleet()
    with transport(fleet) as carrier:
        slow, after = carrier.batch(
            fleet.hosts[0], [Command("slow", "echo begun; sleep 4724 & sleep 4724; echo never", timeout=1), HELLO]
        )
    assert (slow.exit_code, slow.text, slow.ok) == (124, "begun\n", False)
    assert after.text == "hello\n"
    assert running("sleep 4724") == []


@lab
def test_secrets_are_on_no_command_line(sshd: Sshd, tmp_path: Path) -> None:
    fleet = sshd.fleet()
    seen: list[str] = []
    go, begun = tmp_path / "go", tmp_path / "begun"
    word = "hunter2-over-ssh"

    def look() -> None:
        while not begun.exists():
            seen.extend(running(word))
        seen.extend(running(word))
        go.touch()

    wait = f"touch {begun}; while [ ! -e {go} ]; do sleep 0.05; done"
    thread = threading.Thread(target=look)
    thread.start()
    with transport(fleet) as carrier:
        command = Command("secret", f"p={word}; {wait}; cat; echo $p")
        assert carrier.upload(fleet.hosts[0], command, io.BytesIO(b"data-")).text == f"data-{word}\n"
    thread.join()
    assert seen == []


@lab
def test_a_hanging_sudo_is_reported_with_a_command_to_test_it(
    make_sshd: Callable[..., Sshd], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """It is said that sudo is waited for, and how to look at it."""
    monkeypatch.setattr("fleetrecover.limits.SILENCE", 1.0)
    tools = tmp_path / "bin"
    tools.mkdir()
    (tools / "sudo").write_text("#!/bin/sh\nexec sleep 30\n")
    (tools / "sudo").chmod(0o755)
    server = make_sshd(f"SetEnv PATH={tools}:/usr/bin:/bin")
    error = refusal(server.fleet(sudo=True, connect_timeout=1.0), SudoHangs)
    assert "for `sudo -n sh` to start for root" in error.message
    assert "time sudo true" in str(error.hint)


@lab
def test_batches_work_with_max_sessions_1(make_sshd: Callable[..., Sshd]) -> None:
    server = make_sshd("MaxSessions 1")
    fleet = server.fleet()
    with transport(fleet) as carrier:
        for _ in range(20):
            assert carrier.batch(fleet.hosts[0], [HELLO])[0].text == "hello\n"
        # Threads that want the same host take turns.
        outcome: list[str] = []
        threads = [
            threading.Thread(target=lambda: outcome.append(carrier.batch(fleet.hosts[0], [HELLO])[0].text))
            for _ in range(5)
        ]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
    assert outcome == ["hello\n"] * 5


@lab
def test_a_server_that_refuses_sessions_is_retried_and_then_unreachable(make_sshd: Callable[..., Sshd]) -> None:
    slept: list[float] = []
    fleet = make_sshd("MaxSessions 0").fleet()
    with (
        transport(fleet, sleep=slept.append) as carrier,
        pytest.raises(Unreachable, match="refused to start a command"),
    ):
        carrier.batch(fleet.hosts[0], [HELLO])
    assert slept == sorted(slept) and slept


@lab
@pytest.mark.parametrize("sudo", [False, True])
def test_a_forced_command_is_not_mistaken_for_a_shell(make_sshd: Callable[..., Sshd], sudo: bool) -> None:
    """It must not be taken for a shell that ran something."""
    fleet = make_sshd("ForceCommand echo no shell for you").fleet(sudo=sudo)
    error = refusal(fleet, SudoFailed if sudo else LoginFailed)
    assert "no shell for you" in error.message


# --- streams


@lab
def test_uploads_and_downloads_arrive_intact_with_progress(sshd: Sshd, tmp_path: Path) -> None:
    payload = os.urandom(3_000_001)
    fleet = sshd.fleet()
    sent: list[int] = []
    got: list[int] = []
    sink = io.BytesIO()
    with transport(fleet) as carrier:
        put = Command("put", f"cat >{tmp_path}/file && wc -c <{tmp_path}/file")
        assert carrier.upload(fleet.hosts[0], put, io.BytesIO(payload), sent.append).text.strip() == "3000001"
        result = carrier.download(fleet.hosts[0], Command("get", f"cat {tmp_path}/file; exit 7"), sink, got.append)
    assert (tmp_path / "file").read_bytes() == payload == sink.getvalue()
    assert (result.exit_code, result.stdout) == (7, b"")
    for progress in (sent, got):
        assert progress == sorted(progress)
        assert progress[-1] == len(payload)


@lab
def test_an_unread_upload_returns_the_commands_error(sshd: Sshd) -> None:
    fleet = sshd.fleet()
    with transport(fleet) as carrier:
        result = carrier.upload(
            fleet.hosts[0], Command("put", "echo disk full >&2; exit 1"), io.BytesIO(bytes(9_000_000))
        )
        assert (result.exit_code, result.error_text) == (1, "disk full")
        assert carrier.batch(fleet.hosts[0], [HELLO])[0].ok


@lab
def test_a_source_that_fails_drops_the_connection(sshd: Sshd) -> None:
    class Broken(io.RawIOBase):
        def read(self, size: int = -1) -> bytes:
            raise OSError("the disk here is broken")

    fleet = sshd.fleet()
    with transport(fleet) as carrier:
        with pytest.raises(OSError, match="the disk here is broken"):
            carrier.upload(fleet.hosts[0], Command("put", "cat"), Broken())  # type: ignore[arg-type]
        assert carrier.batch(fleet.hosts[0], [HELLO])[0].ok


# --- gateways


@lab
@pytest.mark.parametrize("per_host", [False, True])
def test_commands_run_through_a_gateway(make_sshd: Callable[..., Sshd], per_host: bool) -> None:
    gateway, node = make_sshd(), make_sshd()
    # The gateway has a login of its own; both keys are good for it.
    gateway.authorize(node.login_key)
    spec = f"root@127.0.0.1:{gateway.port}"
    fleet = node.fleet(known=node.known_line() + gateway.known_line(), gateway=None if per_host else spec)
    host = Host("etcd1", "127.0.0.1", gateway=spec if per_host else None)
    with transport(fleet) as carrier:
        assert carrier.batch(host, [Command("c", "echo ${SSH_CONNECTION##* }")])[0].text == f"{node.port}\n"
        assert len(gateway.sessions()) == 1
        # When the gateway dies, both connections are made anew.
        cut_off(gateway)
        assert carrier.batch(host, [HELLO])[0].text == "hello\n"


@lab
def test_hosts_share_the_connection_to_the_gateway(make_sshd: Callable[..., Sshd]) -> None:
    gateway, node = make_sshd(), make_sshd()
    gateway.authorize(node.login_key)
    names = ("a", "b", "c", "d")
    spec = f"root@127.0.0.1:{gateway.port}"
    fleet = node.fleet(known=node.known_line() + gateway.known_line(), gateway=spec, names=names)
    with transport(fleet) as carrier:
        outcome = fan_out(fleet.hosts, lambda host: carrier.batch(host, [HELLO])[0].text)
        assert outcome == dict.fromkeys(names, "hello\n")
        assert len(gateway.sessions()) == 1
        assert len(node.sessions()) == len(names)


@lab
@pytest.mark.parametrize("bad", ["gateway", "node"])
def test_the_gateways_host_key_is_checked_as_strictly(make_sshd: Callable[..., Sshd], bad: str) -> None:
    gateway, node = make_sshd(), make_sshd()
    gateway.authorize(node.login_key)
    known = node.known_line() if bad == "gateway" else gateway.known_line()
    fleet = node.fleet(known=known, gateway=f"root@127.0.0.1:{gateway.port}")
    error = refusal(fleet, HostKeyProblem)
    assert ("its gateway 127.0.0.1: " in error.message) is (bad == "gateway")


@lab
def test_a_gateway_that_is_down_or_forbids_forwarding_is_named(make_sshd: Callable[..., Sshd]) -> None:
    gateway, node = make_sshd("AllowTcpForwarding no"), make_sshd()
    gateway.authorize(node.login_key)
    known = node.known_line() + gateway.known_line()
    forbidden = refusal(node.fleet(known=known, gateway=f"root@127.0.0.1:{gateway.port}"), Unreachable)
    assert "the gateway could not reach 127.0.0.1" in forbidden.message
    down = refusal(node.fleet(known=known, gateway=f"root@127.0.0.1:{free_port()}"), Unreachable)
    assert "its gateway 127.0.0.1: " in down.message


@lab
def test_a_silent_host_behind_a_gateway_is_unreachable(make_sshd: Callable[..., Sshd]) -> None:
    gateway = make_sshd()
    with socket.create_server(("127.0.0.1", 0)) as server:
        fleet = gateway.fleet(
            port=server.getsockname()[1],
            gateway=f"root@127.0.0.1:{gateway.port}",
            connect_timeout=2.0,
        )
        refusal(fleet, Unreachable)


# --- manners


@pytest.mark.slow
@lab
def test_our_standard_input_is_not_read(sshd: Sshd) -> None:
    fleet = sshd.fleet()
    code = (
        "import sys\n"
        "from pathlib import Path\n"
        "from fleetrecover.model import *\n"
        "from fleetrecover.remote import SshTransport\n"
        f"ssh = SshSettings(user='root', port={sshd.port}, key=Path({str(sshd.login_key)!r}),"
        f" known_hosts=Path({str(fleet.ssh.known_hosts)!r}))\n"
        "fleet = Fleet('t', (Host('a', '127.0.0.1'),), ssh=ssh)\n"
        "with SshTransport(fleet) as t:\n"
        "    print(t.batch(fleet.hosts[0], [Command('c', 'cat; echo ran')])[0].text, end='')\n"
        "print(sys.stdin.read(), end='')\n"
    )
    result = subprocess.run(
        [sys.executable, "-c", code], input="for the caller\n", capture_output=True, text=True, timeout=60, check=True
    )
    assert result.stdout == "ran\nfor the caller\n"
    assert result.stderr == ""


@lab
def test_paramikos_global_settings_are_unchanged(sshd: Sshd) -> None:
    before = (paramiko.packet.Packetizer.REKEY_BYTES, paramiko.Transport._preferred_ciphers)
    fleet = sshd.fleet()
    with transport(fleet) as carrier:
        carrier.batch(fleet.hosts[0], [HELLO])
    assert (paramiko.packet.Packetizer.REKEY_BYTES, paramiko.Transport._preferred_ciphers) == before


@lab
def test_nothing_secret_is_logged(sshd: Sshd, caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level(logging.DEBUG)
    fleet = sshd.fleet()
    with transport(fleet) as carrier:
        carrier.batch(fleet.hosts[0], [Command("c", ": hunter2-in-the-log")])
    assert caplog.records
    assert "hunter2-in-the-log" not in caplog.text
    assert sshd.login_key.read_text().splitlines()[1] not in caplog.text
