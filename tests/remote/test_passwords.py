"""Passwords, passphrases, sudo and unknown host keys against real sshd, PAM and sudo, with both clients."""

import io
import os
import re
import socket
import socketserver
import subprocess
import threading
import time
from contextlib import contextmanager
from dataclasses import replace
from types import SimpleNamespace

import pytest

from fleetrecover.errors import HostKeyProblem, LoginFailed, OutcomeUnknown, RemoteError, SudoFailed
from fleetrecover.model import Command, Fleet, Host, SshSettings
from fleetrecover.remote import READ_POLICY, SshTransport, fan_out, open_transport
from fleetrecover.remote.bulk import SMALL
from fleetrecover.remote.config.settings import TargetResolver
from fleetrecover.remote.conversation import sudo_failed_error
from fleetrecover.remote.credentials import Credentials
from fleetrecover.remote.openssh import OpenSshTransport
from fleetrecover.remote.reach import NotReady
from tests.remote.sshd import PAM, PASSWORD_USER, SUDO_USER, make_key, public, shadow

pytestmark = pytest.mark.lab

RIGHT, OTHER, WRONG = "right 'p$w\\ ü", "other-password", "wrong-password"
WHO = Command("who", "id -un")
HANG_UP = Command(
    "hang-up", "p=$$; until grep -q ^sshd /proc/$p/comm; do read -r _ _ _ p _ </proc/$p/stat; done; kill -9 $p; sleep 5"
)
"""Ends the sshd process that serves this connection."""
METHODS = {
    "password": ("PasswordAuthentication yes",),
    "interactive": ("UsePAM yes", "KbdInteractiveAuthentication yes"),
}
NOT_INTERACTIVE = "KbdInteractiveAuthentication no"
BY_PASSWORD = (*METHODS["password"], "PubkeyAuthentication no")


class Operator:
    """Types the answers in turn. A question beyond them gets none."""

    def __init__(self, *answers, before=lambda: None):
        self.answers, self.questions, self.before = list(answers), [], before

    def __call__(self, question, echo):
        self.questions.append(question)
        self.before()
        return self.answers.pop(0) if self.answers else ""


@pytest.fixture(
    params=[SshTransport, pytest.param(OpenSshTransport, marks=pytest.mark.slow)], ids=["paramiko", "openssh"]
)
def connect(request, tmp_path, monkeypatch):
    """`connect(servers, operator)`: the hosts and a transport of a workstation without keys or an agent."""
    monkeypatch.delenv("SSH_AUTH_SOCK", raising=False)

    @contextmanager
    def opened(servers, operator=None, *, environment=(), config="", known=None, **ssh):
        known_hosts = tmp_path / "ssh" / "known_hosts"
        if known != []:
            known_hosts.parent.mkdir(exist_ok=True)
            known_hosts.write_text("".join(server.known_line() for server in known or servers))
        (tmp_path / "config").write_text(f"{config}\nHost *\nIdentityFile none\nKexAlgorithms -sntrup761*\n")
        hosts = tuple(Host(f"etcd{n}", "127.0.0.1", port=server.port) for n, server in enumerate(servers, 1))
        fleet = Fleet("t", hosts, SshSettings(**{"user": PASSWORD_USER, "known_hosts": known_hosts, **ssh}))
        credentials = Credentials(operator)
        credentials.take_from_environment(dict(environment))
        settings = TargetResolver(fleet, config=str(tmp_path / "config"))
        with request.param(fleet, settings=settings, credentials=credentials) as transport:
            yield hosts, transport

    return opened


def users(hosts, transport):
    """Who runs a command on each host, or the error."""
    return list(fan_out(hosts, lambda host: transport.batch(host, [WHO])[0].text.strip()).values())


def failures(*servers):
    """How many passwords the servers have refused."""
    logs = "".join((server.directory / "log").read_text() for server in servers)
    return len(re.findall(r"Failed (password|keyboard-interactive/pam)", logs))


# --- login passwords


@pytest.mark.parametrize("method", METHODS)
def test_one_password_serves_all_hosts_and_a_reconnect(connect, make_sshd, method):
    servers = [make_sshd(*METHODS[method], password=RIGHT) for _ in range(3)]
    operator = Operator(RIGHT)
    with connect(servers, operator) as (hosts, transport):
        assert users(hosts, transport) == [PASSWORD_USER] * 3
        with pytest.raises(OutcomeUnknown):
            transport.batch(hosts[0], [HANG_UP])
        assert READ_POLICY.run(lambda: transport.batch(hosts[0], [WHO]))[0].text.strip() == PASSWORD_USER
    assert (servers[0].directory / "log").read_text().count("Accepted ") == 2
    assert len(operator.questions) == 1
    assert failures(*servers) == 0


@pytest.mark.parametrize("method", METHODS)
def test_a_mistyped_password_reaches_one_host_once(connect, make_sshd, method):
    servers = [make_sshd(*METHODS[method], password=RIGHT) for _ in range(3)]
    operator = Operator(WRONG, RIGHT)
    with connect(servers, operator) as (hosts, transport):
        assert users(hosts, transport) == [PASSWORD_USER] * 3
    assert "Permission denied" in operator.questions[1]
    assert (len(operator.questions), failures(*servers)) == (2, 1)


def test_only_the_host_with_another_password_is_asked_for_again(connect, make_sshd):
    servers = [make_sshd(*BY_PASSWORD, password=each) for each in (RIGHT, OTHER, RIGHT)]
    operator = Operator(RIGHT, OTHER)
    with connect(servers, operator) as (hosts, transport):
        assert [users([host], transport) for host in hosts] == [[PASSWORD_USER]] * 3
    assert [f":{servers[n].port}: " in question for n, question in enumerate(operator.questions)] == [True, True]
    assert [failures(server) for server in servers] == [0, 1, 0]


def test_a_scripts_wrong_password_stays_below_the_usual_lockout(connect, make_sshd):
    servers = [make_sshd(*BY_PASSWORD, password=RIGHT) for _ in range(3)]
    with connect(servers, environment={"FLEETRECOVER_SSH_PASSWORD": WRONG}) as (hosts, transport):
        errors = users(hosts, transport) + users(hosts, transport)
    assert all(isinstance(error, LoginFailed) and WRONG not in f"{error}{error.hint}" for error in errors)
    assert sorted(failures(server) for server in servers) == [0, 1, 1]
    assert sum("was not tried" in error.message for error in errors) == 2


def test_without_a_terminal_the_error_names_the_ways_to_give_a_password(connect, make_sshd):
    server = make_sshd(*METHODS["password"], password=RIGHT)
    with connect([server]) as (hosts, transport):
        [error] = users(hosts, transport)
    assert "may take a password, but none was given" in error.message
    assert all(way in error.hint for way in ("terminal", "$FLEETRECOVER_SSH_PASSWORD", "ssh-copy-id"))
    assert failures(server) == 0


def test_a_key_that_is_not_on_this_workstation_gives_way_to_the_password(connect, make_sshd, tmp_path):
    server = make_sshd(*METHODS["password"], password=RIGHT)
    with connect([server], Operator(RIGHT), key=tmp_path / "elsewhere") as (hosts, transport):
        assert users(hosts, transport) == [PASSWORD_USER]
    with connect([server], key=tmp_path / "elsewhere") as (hosts, transport):
        [error] = users(hosts, transport)
    assert "$FLEETRECOVER_SSH_PASSWORD" in error.hint
    assert failures(server) == 0


def test_a_server_that_turns_the_address_away_is_quoted(connect):
    """OpenSSH 9.8 and later send this line in place of their version, and hang up."""

    class Barring(socketserver.BaseRequestHandler):
        def handle(self):
            self.request.sendall(b"Not allowed at this time\r\n")
            self.request.shutdown(socket.SHUT_WR)
            self.request.recv(4096)

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Barring) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        with connect([SimpleNamespace(port=server.server_address[1])], known=[]) as (hosts, transport):
            [error] = users(hosts, transport)
        server.shutdown()
    assert '"Not allowed at this time"' in error.message
    assert "PerSourcePenalties" in error.hint and "Wait" in error.hint


def test_the_refusal_of_sudo_rs_names_a_locked_account_and_not_sudoers():
    error = sudo_failed_error("etcd1", "pat", "sudo-rs: maximum 3 incorrect authentication attempts")
    assert "may be locked" in error.hint and "sudoers" not in error.hint


def test_an_empty_answer_skips_all_hosts_and_sends_nothing(connect, make_sshd):
    servers, operator = [make_sshd(*BY_PASSWORD, password=RIGHT) for _ in range(2)], Operator()
    with connect(servers, operator) as (hosts, transport):
        assert [type(error) for error in users(hosts, transport)] == [LoginFailed] * 2
    assert (len(operator.questions), failures(*servers)) == (1, 0)


def test_batch_mode_and_a_server_without_passwords_get_no_question(connect, make_sshd):
    operator = Operator(RIGHT)
    for server, config in ((make_sshd(*BY_PASSWORD, password=RIGHT), "BatchMode yes"), (make_sshd(), "")):
        with connect([server], operator, config=config) as (hosts, transport):
            assert isinstance(users(hosts, transport)[0], LoginFailed)
    assert operator.questions == []


@pytest.mark.slow
@pytest.mark.parametrize("method", METHODS)
def test_slow_typing_outlasts_our_timeout_and_the_servers_grace_time(connect, make_sshd, method):
    server = make_sshd(*METHODS[method], "LoginGraceTime 5", password=RIGHT)
    operator = Operator(RIGHT, before=lambda: time.sleep(10))
    with connect([server], operator, connect_timeout=4.0) as (hosts, transport):
        assert users(hosts, transport) == [PASSWORD_USER]
    assert len(operator.questions) == 1


def test_a_server_that_hangs_up_on_our_keys_is_still_offered_the_password(connect, make_sshd, tmp_path):
    server = make_sshd(*METHODS["password"], "MaxAuthTries 2", password=RIGHT)
    config = "".join(f"IdentityFile {make_key(tmp_path / f'key{n}')}\n" for n in range(3))
    with connect([server], Operator(RIGHT), config=config) as (hosts, transport):
        assert users(hosts, transport) == [PASSWORD_USER]


@pytest.mark.parametrize("order", ["publickey,password", "password,publickey"])
def test_a_server_that_requires_a_key_and_a_password_gets_both(connect, make_sshd, order):
    server = make_sshd(*METHODS["password"], f"AuthenticationMethods {order}", password=RIGHT)
    with connect([server], Operator(RIGHT), key=server.login_key) as (hosts, transport):
        assert users(hosts, transport) == [PASSWORD_USER]


@pytest.mark.parametrize("method", METHODS)
def test_an_expired_password_is_not_changed(connect, make_sshd, method):
    expired = {"/etc/shadow": shadow({PASSWORD_USER: RIGHT}, changed=0)}
    server = make_sshd("UsePAM yes", *METHODS[method], NOT_INTERACTIVE, password=RIGHT, mounts=expired)
    operator = Operator(RIGHT, RIGHT, RIGHT)
    with connect([server], operator, sudo=True) as (hosts, transport):
        [error] = users(hosts, transport)
    assert isinstance(error, LoginFailed)
    assert re.match(r"the password of \S+ has expired", error.reason)
    assert len(operator.questions) == 1


@pytest.mark.parametrize("method", [*METHODS, "key"])
def test_a_booting_host_is_quoted_and_later_takes_the_same_password(connect, make_sshd, tmp_path, method):
    nologin = tmp_path / "nologin"
    nologin.write_text("System is booting up.\n")
    mounts = {"/etc/pam.d/sshd": f"account required pam_nologin.so file={nologin}\n{PAM}"}
    server = make_sshd("UsePAM yes", *METHODS.get(method, ()), NOT_INTERACTIVE, password=RIGHT, mounts=mounts)
    operator, key = Operator(RIGHT), server.login_key if method == "key" else None
    with connect([server], operator, key=key) as (hosts, transport):
        [error] = users(hosts, transport)
        assert isinstance(error, NotReady), error
        assert 'The server says: "System is booting up."' in error.message
        nologin.unlink()
        assert users(hosts, transport) == [PASSWORD_USER]
    assert len(operator.questions) == int(key is None)


def test_commands_that_run_at_once_share_one_login(connect, make_sshd):
    server = make_sshd(*BY_PASSWORD, password=RIGHT)
    fifo = server.open_directory / "fifo"
    os.mkfifo(fifo)
    fifo.chmod(0o666)
    with connect([server], Operator(RIGHT)) as ([host], transport):
        users([host], transport)
        __, read = transport.relay(host, Command("write", f"echo met >{fifo}"), host, Command("read", f"cat {fifo} -"))
    assert read.text == "met\n"
    assert (server.directory / "log").read_text().count("Accepted ") == 1


# --- jump hosts


@pytest.mark.parametrize("way", ["gateway", "ProxyCommand"])
@pytest.mark.parametrize("jump_password", [RIGHT, OTHER])
def test_a_jump_host_is_given_its_own_password(connect, make_sshd, tmp_path, way, jump_password):
    jump = make_sshd(*BY_PASSWORD, password=jump_password)
    servers = [make_sshd(*BY_PASSWORD, password=RIGHT) for _ in range(2)]
    (tmp_path / "jump").write_text(jump.known_line("localhost"))
    options = f"-F /dev/null -o UserKnownHostsFile={tmp_path}/jump -p {jump.port} -l {PASSWORD_USER}"
    route = {"config": f"ProxyCommand ssh {options} -W %h:%p localhost"}
    if way == "gateway":
        route = {"gateway": f"{PASSWORD_USER}@127.0.0.1:{jump.port}"}
    operator = Operator(jump_password, RIGHT)
    with connect(servers, operator, known=[jump, *servers], **route) as (hosts, transport):
        assert users(hosts, transport) == [PASSWORD_USER] * 2
    assert len(operator.questions) == 2
    assert failures(jump, *servers) == 0


def test_a_script_gives_the_jump_hosts_password_apart(connect, make_sshd, tmp_path):
    jump, server = make_sshd(*BY_PASSWORD, password=OTHER), make_sshd(*BY_PASSWORD, password=RIGHT)
    (tmp_path / "password").write_text(RIGHT + "\n")
    environment = {"FLEETRECOVER_SSH_PASSWORD_FILE": str(tmp_path / "password"), "FLEETRECOVER_GATEWAY_PASSWORD": OTHER}
    gateway = f"{PASSWORD_USER}@127.0.0.1:{jump.port}"
    with connect([server], environment=environment, known=[jump, server], gateway=gateway) as (hosts, transport):
        assert users(hosts, transport) == [PASSWORD_USER]
    assert failures(jump, server) == 0


@pytest.mark.parametrize("way", ["gateway", "ProxyCommand"])
def test_the_nodes_password_is_not_sent_to_a_jump_host(connect, make_sshd, tmp_path, way):
    jump, server = make_sshd(*BY_PASSWORD, password=OTHER), make_sshd(*BY_PASSWORD, password=RIGHT)
    (tmp_path / "jump").write_text(jump.known_line("localhost"))
    options = f"-F /dev/null -o UserKnownHostsFile={tmp_path}/jump -p {jump.port} -l {PASSWORD_USER}"
    route = {"config": f"ProxyCommand ssh {options} -W %h:%p localhost"}
    if way == "gateway":
        route = {"gateway": f"{PASSWORD_USER}@127.0.0.1:{jump.port}"}
    environment = {"FLEETRECOVER_SSH_PASSWORD": RIGHT}
    with connect([server], environment=environment, known=[jump, server], **route) as (hosts, transport):
        [error] = users(hosts, transport)
    assert "FLEETRECOVER_GATEWAY_PASSWORD" in error.hint
    assert failures(jump) == 0


def test_a_node_that_is_the_jump_host_gets_the_nodes_password(connect, make_sshd):
    servers = [make_sshd(*BY_PASSWORD, password=RIGHT) for _ in range(2)]
    gateway = f"{PASSWORD_USER}@127.0.0.1:{servers[0].port}"
    with connect(servers, environment={"FLEETRECOVER_SSH_PASSWORD": RIGHT}, gateway=gateway) as (hosts, transport):
        assert users(hosts, transport) == [PASSWORD_USER] * 2
    assert failures(*servers) == 0


@pytest.mark.parametrize("client", ["paramiko", "openssh"])
@pytest.mark.parametrize("login", [OTHER, ""], ids=["beside the other nodes'", "alone"])
def test_a_given_jump_hosts_password_also_goes_to_a_node_that_is_the_jump_host(make_sshd, tmp_path, client, login):
    servers = [make_sshd(*BY_PASSWORD, password=password) for password in (RIGHT, OTHER)]
    (tmp_path / "known_hosts").write_text("".join(server.known_line() for server in servers))
    hosts = tuple(Host(f"etcd{n}", "127.0.0.1", port=server.port) for n, server in enumerate(servers, 1))
    gateway = f"{PASSWORD_USER}@127.0.0.1:{servers[0].port}"
    ssh = SshSettings(user=PASSWORD_USER, known_hosts=tmp_path / "known_hosts", gateway=gateway, client=client)
    credentials = Credentials()
    credentials.take_from_environment({"FLEETRECOVER_GATEWAY_PASSWORD": RIGHT, "FLEETRECOVER_SSH_PASSWORD": login})
    with open_transport(Fleet("t", hosts, ssh), hosts[1:], credentials=credentials) as transport:
        [behind] = users(hosts[1:], transport)
    assert behind == PASSWORD_USER if login else "FLEETRECOVER_SSH_PASSWORD" in behind.hint
    assert failures(*servers) == 0


# --- passphrases


def test_a_passphrase_is_asked_for_once_and_again_if_it_is_wrong(connect, make_sshd, tmp_path):
    servers, key = [make_sshd() for _ in range(2)], make_key(tmp_path / "key", passphrase=RIGHT)
    for server in servers:
        server.authorize(key)
    operator = Operator(WRONG, RIGHT)
    with connect(servers, operator, user="root", key=key) as (hosts, transport):
        assert users(hosts, transport) == ["root"] * 2
    assert [f"passphrase for key {key}" in question for question in operator.questions] == [True, True]


@pytest.mark.parametrize("kind", ["rsa", "ecdsa"])
def test_a_script_gives_a_passphrase_in_the_environment(connect, make_sshd, tmp_path, kind):
    server, key = make_sshd(), make_key(tmp_path / "key", passphrase=RIGHT, kind=kind)
    server.authorize(key)
    environment = {"FLEETRECOVER_KEY_PASSPHRASE": RIGHT}
    with connect([server], environment=environment, user="root", config=f"IdentityFile {key}") as (hosts, transport):
        assert users(hosts, transport) == ["root"]


def test_no_passphrase_is_asked_for_a_key_that_the_server_would_refuse(connect, make_sshd, tmp_path):
    server, operator = make_sshd(*METHODS["password"], password=RIGHT), Operator(RIGHT)
    key = make_key(tmp_path / "key", passphrase=OTHER)
    with connect([server], operator, config=f"IdentityFile {key}") as (hosts, transport):
        assert users(hosts, transport) == [PASSWORD_USER]
    assert ["password" in question for question in operator.questions] == [True]


# --- sudo


def counting_sudo(server_directory):
    """PAM for sudo that notes each refused password. Returns the mounts, and a function that counts them."""
    log = server_directory / "refused"
    rules = (
        "auth [success=2 auth_err=ignore default=die] pam_unix.so nodelay\n"
        f"auth optional pam_exec.so quiet seteuid log={log} /bin/echo refused\n"
        "auth requisite pam_deny.so\nauth required pam_permit.so\n"
    )
    return {
        "/etc/pam.d/sudo": rules + PAM.partition("\n")[2]
    }, lambda: log.read_text().count("refused") if log.exists() else 0


def test_sudo_gets_the_login_password_also_for_large_transfers(connect, make_sshd):
    servers, operator = [make_sshd(*BY_PASSWORD, password=RIGHT) for _ in range(2)], Operator(RIGHT)
    data = os.urandom(SMALL + 1)
    with connect(servers, operator, sudo=True) as (hosts, transport):
        counted = transport.upload(hosts[0], Command("count", "id -un; wc -c"), io.BytesIO(data))
        assert counted.text.split() == ["root", str(len(data))]
        read = Command("read", f"head -c {len(data)} /dev/zero", most=2 * SMALL)
        assert transport.relay(hosts[0], read, hosts[1], Command("count", "wc -c"))[1].text.split() == [str(len(data))]
    assert (len(operator.questions), failures(*servers)) == (1, 0)


def test_after_a_login_by_key_sudos_password_is_asked_for_once(connect, make_sshd, tmp_path):
    key = make_key(tmp_path / "key")
    servers = [
        make_sshd(password=RIGHT, sudoers=f"Defaults timestamp_timeout=0\n{PASSWORD_USER} ALL=(root) ALL")
        for _ in range(2)
    ]
    for server in servers:
        server.authorize(key)
    operator, sink = Operator(WRONG, RIGHT), io.BytesIO()
    with connect(servers, operator, sudo=True, key=key) as (hosts, transport):
        assert users(hosts, transport) == ["root"] * 2
        transport.download(hosts[0], Command("read", f"head -c {SMALL + 1} /dev/zero", most=2 * SMALL), sink)
    assert len(sink.getvalue()) == SMALL + 1
    assert ["[sudo] password" in question for question in operator.questions] == [True, True]


@pytest.mark.parametrize("tries", [1, 3])
def test_a_wrong_sudo_password_is_not_followed_by_lines_of_the_script(connect, make_sshd, tmp_path, tries):
    mounts, refused = counting_sudo(tmp_path)
    server = make_sshd(
        password=RIGHT, mounts=mounts, sudoers=f"Defaults passwd_tries={tries}\n{PASSWORD_USER} ALL=(root) ALL"
    )
    environment = {"FLEETRECOVER_SUDO_PASSWORD": WRONG}
    with connect([server], environment=environment, sudo=True, key=server.login_key) as (hosts, transport):
        errors = users(hosts, transport) + users(hosts, transport)
    assert all(isinstance(error, SudoFailed) and "refused the password" in error.message for error in errors)
    assert refused() == 1


@pytest.fixture
def locking_sudo(make_sshd, tmp_path):
    """A server whose sudo locks the account at the third failure and, like 1.9.9, counts `sudo -n`; and its count."""
    faillock = f"pam_faillock.so deny=3 nodelay dir={tmp_path}"
    rules = f"auth requisite {faillock} preauth\nauth sufficient pam_unix.so nodelay\nauth [default=die] {faillock} authfail\n"
    mounts = {"/etc/pam.d/sudo": rules + PAM.partition("\n")[2]}
    sudoers = f"Defaults noninteractive_auth, timestamp_timeout=0\n{PASSWORD_USER} ALL=(root) ALL"
    tally, record_size = tmp_path / PASSWORD_USER, 64
    tally.touch()
    return make_sshd(password=RIGHT, mounts=mounts, sudoers=sudoers), lambda: tally.stat().st_size // record_size


def test_two_typos_cost_two_failures_and_the_right_password_gets_in(connect, locking_sudo):
    (server, counted), counts = locking_sudo, []
    operator = Operator(WRONG, OTHER, RIGHT, before=lambda: counts.append(counted()))
    with connect([server], operator, sudo=True, key=server.login_key) as (hosts, transport):
        assert users(hosts, transport) == ["root"]
    assert counts == [0, 1, 2]


def test_a_prompt_of_sudo_that_gets_no_password_costs_no_failure(connect, locking_sudo):
    server, counted = locking_sudo
    with connect([server], Operator(), sudo=True, key=server.login_key) as (hosts, transport):
        [error] = users(hosts, transport)
    assert "none was given" in error.message
    assert counted() == 0


def test_without_any_password_sudo_is_tried_once(connect, locking_sudo):
    server, counted = locking_sudo
    with connect([server], sudo=True, key=server.login_key) as (hosts, transport):
        errors = users(hosts, transport) + users(hosts, transport)
    assert {error.hint for error in errors} == {
        "type sudo's password on a terminal, or set $FLEETRECOVER_SUDO_PASSWORD"
    }
    assert counted() == 1


def test_a_locked_account_is_named_as_a_cause(connect, locking_sudo):
    server, _ = locking_sudo
    for operator in (Operator(WRONG, OTHER, "third"), Operator(RIGHT)):
        with connect([server], operator, sudo=True, key=server.login_key) as (hosts, transport):
            [error] = users(hosts, transport)
        assert "may be locked" in error.hint


def test_a_sudo_without_a_password_gets_none(connect, make_sshd):
    server, operator = make_sshd(), Operator()
    with connect([server], operator, user=SUDO_USER, sudo=True, key=server.login_key) as (hosts, transport):
        assert users(hosts, transport) == ["root"]
    assert operator.questions == []


def test_a_user_without_sudo_is_shown_the_sudoers_rule(connect, make_sshd):
    server, operator = make_sshd(*BY_PASSWORD, password=RIGHT, sudoers=""), Operator(RIGHT)
    with connect([server], operator, sudo=True) as (hosts, transport):
        [error] = users(hosts, transport)
    assert "sudoers" in error.message
    assert f"`{PASSWORD_USER} ALL=(root) ALL`" in error.hint
    assert len(operator.questions) == 1


# --- host keys


def fingerprint_of(server):
    return subprocess.run(
        ["ssh-keygen", "-lf", server.host_key], capture_output=True, text=True, check=True
    ).stdout.split()[1]


@pytest.mark.parametrize("hashed", ["yes", "no"])
def test_unknown_host_keys_get_one_question_before_any_password(connect, make_sshd, tmp_path, hashed):
    servers, operator = [make_sshd(*BY_PASSWORD, password=RIGHT) for _ in range(3)], Operator("y", "yes", RIGHT)
    with connect(servers, operator, known=[], config=f"HashKnownHosts {hashed}") as (hosts, transport):
        assert users(hosts, transport) == [PASSWORD_USER] * 3
    assert all(fingerprint_of(server) in operator.questions[0] for server in servers)
    assert len(operator.questions) == 3
    known = tmp_path / "ssh/known_hosts"
    assert ("127.0.0.1" in known.read_text()) == (hashed == "no")
    assert known.parent.stat().st_mode & 0o777 == 0o700
    for server in servers:
        found = subprocess.run(
            ["ssh-keygen", "-F", f"[127.0.0.1]:{server.port}", "-f", known], capture_output=True, text=True, check=True
        )
        assert public(server.host_key) in found.stdout


def test_a_rejected_or_changed_host_key_gets_no_password(connect, make_sshd, tmp_path):
    unknown, changed = (make_sshd(*BY_PASSWORD, password=RIGHT) for _ in range(2))
    impostor, operator = replace(unknown, port=changed.port), Operator("no")
    environment = {"FLEETRECOVER_SSH_PASSWORD": RIGHT}
    with connect([unknown, changed], operator, environment=environment, known=[impostor]) as (hosts, transport):
        errors = users(hosts, transport) + users(hosts, transport)
    assert [type(error) for error in errors] == [HostKeyProblem] * 4
    assert "has changed" in errors[1].message
    [question] = operator.questions
    assert fingerprint_of(changed) not in question
    assert (tmp_path / "ssh/known_hosts").read_text() == impostor.known_line()
    assert not any("password" in (server.directory / "log").read_text() for server in (unknown, changed))


def test_hosts_behind_an_unknown_jump_host_are_asked_about_after_it(connect, make_sshd):
    jump, *servers = (make_sshd(*BY_PASSWORD, password=RIGHT) for _ in range(3))
    operator, gateway = Operator("yes", RIGHT, "yes", RIGHT), f"{PASSWORD_USER}@127.0.0.1:{jump.port}"
    with connect(servers, operator, known=[], gateway=gateway) as (hosts, transport):
        assert users(hosts, transport) == [PASSWORD_USER] * 2
    assert [question.count("SHA256:") for question in operator.questions] == [1, 0, 2, 0]


def test_an_accepted_key_counts_where_known_hosts_keeps_nothing(connect, make_sshd):
    server = make_sshd(*BY_PASSWORD, password=RIGHT)
    config = "UserKnownHostsFile /dev/null\nStrictHostKeyChecking no"
    with connect([server], Operator("yes", RIGHT), known_hosts=None, config=config) as (hosts, transport):
        assert users(hosts, transport) == [PASSWORD_USER]


def test_without_a_terminal_one_printed_command_records_all_keys(connect, make_sshd):
    servers = [make_sshd(*BY_PASSWORD, password=RIGHT) for _ in range(3)]
    servers[2].stop()
    environment = {"FLEETRECOVER_SSH_PASSWORD": RIGHT}
    with connect(servers, environment=environment, known=[]) as (hosts, transport):
        errors = users(hosts, transport)
    assert all(fingerprint_of(servers[n]) in errors[n].message for n in (0, 1))
    assert errors[0].hint == errors[1].hint
    [command] = re.findall("`(.*?)`", errors[0].hint)
    subprocess.run(["sh", "-c", command], check=True)
    with connect(servers, environment=environment, known=[]) as (hosts, transport):
        *served, down = users(hosts, transport)
    assert (served, isinstance(down, RemoteError)) == ([PASSWORD_USER] * 2, True)
