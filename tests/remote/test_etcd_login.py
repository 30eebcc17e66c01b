"""etcd's password: its sources, and its way to etcdctl in each runtime."""

import io
import json
from dataclasses import replace

import pytest

from fleetrecover.errors import InputError
from fleetrecover.inventory.loader import load_fleet
from fleetrecover.model import EtcdSettings, Fleet, Host
from fleetrecover.remote.etcd_login import LoginTransport, read_password
from fleetrecover.runtime import KINDS, runtime_of
from fleetrecover.shell.etcdctl import Etcdctl
from tests.fakes.local import LocalTransport

HOST = Host("n1", "127.0.0.1")
PASSWORD = "it's $ecret: \\ `x`"
STATUS = json.dumps(
    [{"Endpoint": "e", "Status": {"header": {"member_id": 1}, "version": "3.6.0", "leader": 1}}], separators=",:"
)


@pytest.fixture(autouse=True)
def no_login(monkeypatch):
    monkeypatch.delenv("ETCDCTL_USER", raising=False)
    monkeypatch.delenv("ETCDCTL_PASSWORD", raising=False)


def settings(tmp_path, table=""):
    (tmp_path / "password").write_text("from-file\n")
    path = tmp_path / "hosts.toml"
    path.write_text(f'cluster = "c"\n[etcd]\n{table.format(tmp_path)}\n[[hosts]]\nname = "a"\naddress = "127.0.0.1"\n')
    return load_fleet(path).etcd


@pytest.mark.parametrize(
    ("environment", "table", "login"),
    [
        ({"ETCDCTL_USER": "root:a:b"}, "", ("root", "a:b")),
        ({"ETCDCTL_USER": "ops", "ETCDCTL_PASSWORD": "a"}, "", ("ops", "a")),
        ({"ETCDCTL_PASSWORD": "a"}, 'user = "ops"', ("ops", "a")),
        ({}, 'password_file = "{}/password"', ("root", "from-file")),
        ({"ETCDCTL_USER": "root:a"}, 'user = "ops"\npassword_file = "{}/password"', ("ops", "from-file")),
    ],
)
def test_the_etcd_login_is_read_from_each_supported_source(tmp_path, monkeypatch, environment, table, login):
    for name, value in environment.items():
        monkeypatch.setenv(name, value)
    etcd = settings(tmp_path, table)
    assert (etcd.user, read_password(etcd)) == login


def test_the_etcd_password_is_prompted_for_on_a_terminal(monkeypatch):
    monkeypatch.setattr("sys.stdin.isatty", lambda: True)
    monkeypatch.setattr("getpass.getpass", lambda prompt: "typed" if "user root" in prompt else "")
    assert read_password(EtcdSettings(user="root")) == "typed"


@pytest.mark.parametrize(
    ("table", "reason"),
    [
        ('user = "ops"', "ops has no password"),
        ('password_file = "{}/none"', "none"),
        ('user = "root:hunter2"', "contains a colon"),
    ],
)
def test_an_incomplete_login_is_an_error_that_shows_no_password(tmp_path, monkeypatch, table, reason):
    monkeypatch.setenv("ETCDCTL_USER", "other:hunter2")
    with pytest.raises(InputError, match=reason) as caught:
        read_password(settings(tmp_path, table))
    assert "hunter2" not in caught.value.message


def ctl_of(runtime):
    fleet = Fleet("c", (HOST,), etcd=EtcdSettings(runtime=runtime, user="root"))
    return Etcdctl(runtime_of(fleet, HOST), "etcd", "http://127.0.0.1:2379")


def with_docker(tmp_path, script):
    """A transport whose `docker` records its arguments and the login in its environment, then runs `script`."""
    (tmp_path / "docker").write_text(
        f'#!/bin/sh\n[ "$1" = exec ] || exit 1\necho "$*" >>{tmp_path}/argv\n'
        f'printf "%s\\n" "$ETCDCTL_USER" >>{tmp_path}/logins\n{script}\n'
    )
    (tmp_path / "docker").chmod(0o755)
    return LoginTransport(LocalTransport(path=f"{tmp_path}:/usr/bin:/bin"), "root", PASSWORD)


@pytest.mark.parametrize("runtime", KINDS)
def test_the_etcd_login_is_passed_in_the_environment_and_not_as_an_argument(runtime):
    line = ctl_of(runtime).format_command_line(["member", "list"], wrapper=("timeout", "5"))
    assert line.startswith('ETCDCTL_USER="$_etcd_login" timeout 5 ')
    assert line.count("ETCDCTL_USER=") == 1
    assert "_etcd_login" not in replace(ctl_of(runtime), anonymous=True).format_command_line(["member", "list"])


def test_the_password_arrives_in_the_environment_and_is_in_no_result(tmp_path):
    command = ctl_of("docker").list_members().command
    [result] = with_docker(tmp_path, 'printf "bad variable %s" "$ETCDCTL_USER" >&2').batch(HOST, [command])
    assert (tmp_path / "logins").read_text() == f"root:{PASSWORD}\n"
    assert "-e ETCDCTL_USER -e" in (tmp_path / "argv").read_text()
    assert (result.command, result.error_text) == (command, "bad variable ***")
    assert "ecret" not in (tmp_path / "argv").read_text() + repr(result)


@pytest.mark.parametrize(
    ("first", "logins", "code"),
    [
        (f"echo '{STATUS}'; exit", [""], 0),
        ("echo []; echo 'etcdserver: user name is empty' >&2; exit 1", ["", f"root:{PASSWORD}"], 0),
        ("echo []; echo 'etcdserver: user name not found' >&2; exit 1", ["", f"root:{PASSWORD}"], 0),
        ("echo 'connection refused' >&2; exit 1", ["", ""], 1),
    ],
)
def test_the_status_logs_in_only_if_etcd_demands_it(tmp_path, first, logins, code):
    """A login needs quorum, and the status matters most when there is none."""
    transport = with_docker(tmp_path, f"if [ -z \"$ETCDCTL_USER\" ]; then {first}; fi\necho '{STATUS}'")
    [result] = transport.batch(HOST, [replace(ctl_of("docker"), endpoint="http://127.0.0.1:1").query_status().command])
    assert ((tmp_path / "logins").read_text().splitlines(), result.exit_code) == (logins, code)
    assert result.text.strip() == ("" if code else STATUS)


def test_a_rejected_password_is_an_input_error(tmp_path):
    transport = with_docker(
        tmp_path, "echo 'etcdserver: authentication failed, invalid user ID or password' >&2; exit 1"
    )
    with pytest.raises(InputError, match="n1: etcd rejected the password of user root"):
        transport.batch(HOST, [ctl_of("docker").query_health().command])


@pytest.mark.parametrize("kind", ["upload", "download", "relay"])
def test_a_request_with_a_stream_gets_the_login_too(tmp_path, kind):
    transport, command = with_docker(tmp_path, ""), ctl_of("docker").list_members().command
    streams = (HOST, command) if kind == "relay" else (io.BytesIO(),)
    results = getattr(transport, kind)(HOST, command, *streams)
    assert set((tmp_path / "logins").read_text().splitlines()) == {f"root:{PASSWORD}"}
    assert "ecret" not in repr(results)
