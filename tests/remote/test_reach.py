"""A host that has answered anything is alive, and a slow one is waited for: against real sshd and PAM, with both clients."""

import subprocess
from contextlib import closing
from dataclasses import replace

import pytest

from fleetrecover import limits
from fleetrecover.cluster.declared_dead import ssh_responds
from fleetrecover.model import Command, Fleet, Host, SshSettings
from fleetrecover.remote import failures, open_transport
from fleetrecover.remote.config.resolve import find_ssh_client
from fleetrecover.remote.config.settings import TargetResolver
from fleetrecover.remote.reach import Reach, proves_host_is_up
from fleetrecover.survey.collect import take_survey
from tests.remote.sshd import PAM, make_key

both_clients = pytest.mark.parametrize("client", ["paramiko", "openssh"])


def slow_sshd(make_sshd, seconds):
    rule = f"session optional pam_exec.so type=open_session /bin/sleep {seconds}\n"
    return make_sshd("UsePAM yes", password="unused", mounts={"/etc/pam.d/sshd": PAM + rule})


def surveyed(fleet):
    with closing(open_transport(fleet, fleet.hosts)) as transport:
        return take_survey(fleet, transport).nodes[0]


@pytest.mark.lab
@pytest.mark.slow
@both_clients
def test_a_session_that_outlasts_the_connection_timeout_is_awaited_and_reported(make_sshd, client):
    fleet, reports = slow_sshd(make_sshd, 11).fleet(client=client, connect_timeout=5), []
    with closing(open_transport(fleet, fleet.hosts, None, lambda *report: reports.append(report))) as transport:
        assert transport.batch(fleet.hosts[0], [Command("true", "true")])[0].ok
    assert reports[0] == ("etcd1", "no answer yet: connecting", 5)
    assert ("etcd1", "logged in, waiting for the session", 60) in reports
    assert reports[-1] == ("etcd1", "", 0)


@pytest.mark.lab
@both_clients
def test_a_host_whose_session_never_opens_is_alive(make_sshd, monkeypatch, client):
    monkeypatch.setattr(limits, "SESSION", 1.0)
    node = surveyed(slow_sshd(make_sshd, 60).fleet(client=client))
    assert (node.reachable, ssh_responds(node)) == (False, True)
    assert "accepted the login of root, but opened no session" in node.problem.message
    assert "connect_timeout" in node.problem.hint


@pytest.mark.lab
@both_clients
@pytest.mark.parametrize("setting", ["MaxSessions 0", "KexAlgorithms diffie-hellman-group1-sha1"])
def test_a_server_that_cannot_be_used_is_alive(make_sshd, client, setting):
    node = surveyed(make_sshd(setting).fleet(client=client))
    assert (node.reachable, ssh_responds(node)) == (False, True)


def test_an_answer_of_the_port_shows_life_unless_it_may_be_a_tunnels():
    host = Host("etcd1", "10.0.0.1")
    direct = TargetResolver(Fleet("prod", (host,)), config="none", client="").resolve_target(host)
    assert [proves_host_is_up(direct, reach) for reach in Reach] == [False, True, True, True, True]
    for tunnel in (replace(direct, address="127.0.0.1"), replace(direct, proxy_command="nc %h %p")):
        assert [proves_host_is_up(tunnel, reach) for reach in Reach] == [False, False, True, True, True]


@pytest.mark.skipif(not find_ssh_client(), reason="needs the ssh client")
@pytest.mark.parametrize(
    ("inventory", "config", "expected"),
    [
        ({}, "1m", (60, 60, 6)),
        ({}, "2", (5, 10, 1)),
        ({}, "6", (6, 10, 1)),
        ({"connect_timeout": 20}, "60", (20, 20, 2)),
    ],
)
def test_connect_timeout_comes_from_the_inventory_or_else_the_ssh_configuration(tmp_path, inventory, config, expected):
    (tmp_path / "config").write_text(f"ConnectTimeout {config}\n")
    fleet = Fleet("prod", (Host("etcd1", "10.0.0.1"),), SshSettings(**inventory))
    target = TargetResolver(fleet, config=str(tmp_path / "config")).resolve_target(fleet.hosts[0])
    assert (target.connect_timeout, target.login_timeout, target.timeout_factor) == expected


@pytest.mark.lab
@both_clients
def test_connect_timeout_lengthens_the_limit_of_a_command_on_the_node(sshd, client):
    fleet, slow = sshd.fleet(client=client, connect_timeout=600), Command("slow", "sleep 2.5", timeout=1)
    with closing(open_transport(fleet)) as transport:
        [result] = transport.batch(fleet.hosts[0], [slow])
    assert (result.command, result.exit_code) == (slow, 0)


@pytest.mark.lab
def test_an_rsa_certificate_that_an_old_server_refuses_leads_to_the_other_client(sshd, tmp_path, monkeypatch):
    monkeypatch.setattr(failures, "is_openssh_before", lambda _, release: release > (7, 4))
    key, authority = make_key(tmp_path / "key", kind="rsa"), make_key(tmp_path / "authority")
    subprocess.run(["ssh-keygen", "-q", "-s", authority, "-I", "test", "-n", "root", f"{key}.pub"], check=True)
    problem = surveyed(sshd.fleet(key=key)).problem
    assert "RSA certificate to OpenSSH before 7.8" in problem.message
    assert 'client = "openssh"' in problem.hint
