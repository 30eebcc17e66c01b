"""Without `ssh -G`, OpenSSH's defaults apply, and a configuration is refused because nothing can read it."""

import os
from dataclasses import replace

import pytest

from fleetrecover.errors import InputError
from fleetrecover.model import Fleet, Host
from fleetrecover.remote.config import resolve, tokens
from fleetrecover.remote.config.settings import TargetResolver

HOST = Host("etcd1", "10.0.0.1")


@pytest.fixture(params=["no ssh", "ssh 6.6"])
def client(request, tmp_path):
    if request.param == "no ssh":
        return ""
    old = tmp_path / "ssh"
    old.write_text("#!/bin/sh\necho \"ssh: illegal option -- 'G'\" >&2\nexit 255\n")
    old.chmod(0o755)
    return str(old)


@pytest.fixture
def home(tmp_path, monkeypatch):
    """Stand in for the user's home and for /etc/ssh."""
    monkeypatch.delenv("FLEETRECOVER_SSH_CONFIG")
    monkeypatch.setattr(tokens, "find_home_directory", lambda: tmp_path)
    monkeypatch.setattr(resolve, "SYSTEM_CONFIG", tmp_path / "ssh_config")
    (tmp_path / ".ssh").mkdir()
    return tmp_path


def resolve_host(host, client, **settings):
    return TargetResolver(Fleet("prod", (host,)), client=client, **settings).resolve_target(host)


@pytest.mark.skipif(not resolve.find_ssh_client(), reason="needs the ssh client: it is the judge")
@pytest.mark.parametrize(
    "host",
    [
        HOST,
        Host("etcd1", "ETCD1.Example.net", user="core", port=2222),
        Host("etcd1", "fd00::7", gateway="none"),
        Host("etcd1", "10.0.0.1", gateway="ops@one:2200,[fd00::1]"),
    ],
)
def test_the_defaults_are_those_of_ssh(host):
    def summarize(target):
        """ssh prints known_hosts in the real home, which the tests hide."""
        return [
            (replace(each, known_hosts=(), gateway=None), [path.name for path in each.known_hosts])
            for each in (*target.gateways, target)
        ]

    expected = resolve_host(host, resolve.find_ssh_client(), config=os.devnull)
    assert summarize(resolve_host(host, "", config=os.devnull)) == summarize(expected)


@pytest.mark.parametrize("text", [None, "", "\r\n  # Host old\n\t\n"], ids=["no file", "empty", "comments"])
def test_without_settings_the_default_key_and_known_hosts_are_used(home, client, text):
    if text is not None:
        (home / ".ssh/config").write_text(text)
    (home / ".ssh/id_ed25519").touch()
    target = resolve_host(HOST, client)
    assert (target.address, target.port, target.user) == ("10.0.0.1", 22, tokens.find_login_name())
    assert target.keys == (home / ".ssh/id_ed25519",)
    assert target.known_hosts[0] == home / ".ssh/known_hosts"


@pytest.mark.parametrize("name", [".ssh/config", "ssh_config", "named"])
def test_a_configuration_is_refused_until_the_operator_switches_it_off(home, client, monkeypatch, name):
    (home / name).write_text("# the bastion\nProxyJump bastion\n")
    if name == "named":
        monkeypatch.setenv("FLEETRECOVER_SSH_CONFIG", str(home / name))
    with pytest.raises(InputError) as caught:
        resolve_host(HOST, client)
    assert caught.value.message.startswith(str(home / name))
    assert "openssh-client" in caught.value.hint
    monkeypatch.setenv(*caught.value.hint.split("`")[1].removeprefix("export ").split("="))
    assert resolve_host(HOST, client).gateway is None
