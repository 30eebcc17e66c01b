"""`--trace FILE`, and the support archive of one."""

import json
import os
import tarfile

import pytest

from fleetrecover.cli import root
from fleetrecover.errors import Unreachable
from tests import forked
from tests.fakes.transport import FakeTransport
from tests.remote.sshd import PASSWORD_USER, Sshd
from tests.survey.builders import INSPECT, sound

SECRET = "hunter2-planted"
INVENTORY = """cluster = "acme"
hosts = [{name = "berlin", address = "10.20.30.1"}, {name = "bonn", address = "bonn.corp.test"}]
"""


@pytest.fixture
def trace(tmp_path, monkeypatch):
    """The trace of a `diagnose` in which one host has a secret in its container, and the other is off."""
    answers = sound(1) | {
        "machine": "hostname=rack7.corp.test\n",
        "containers": INSPECT.replace('"Labels"', f'"Env": ["A={SECRET}"], "Labels"'),
    }
    transport = FakeTransport({"berlin": answers, "bonn": Unreachable("bonn", "no route to host")})
    monkeypatch.setattr("fleetrecover.remote.open_transport", lambda *_: transport)
    monkeypatch.chdir(tmp_path)
    (tmp_path / "hosts.toml").write_text(INVENTORY)
    path = tmp_path / "trace.jsonl"
    path.touch(0o644)
    root.run_command_line(["diagnose", "--inventory", "hosts.toml", "--trace", str(path)])
    return path


def test_a_trace_has_each_request_and_the_output_of_safe_probes_alone(trace):
    events = [json.loads(line) for line in trace.read_text().splitlines()]
    found = {(event["event"], event.get("host"), event.get("command")): event for event in events}
    assert "docker" in found["ask", "berlin", "containers"]["script"]
    assert found["answer", "berlin", "machine"]["stdout"] == "hostname=rack7.corp.test\n"
    assert found["answer", "berlin", "containers"]["stdout_bytes"] > len(INSPECT)
    assert found["failure", "bonn", None]["error"] == "bonn: no route to host"
    assert SECRET not in trace.read_text()
    assert trace.stat().st_mode & 0o777 == 0o600


def test_support_packs_a_trace_without_a_run_and_without_names(trace):
    before = trace.read_text()
    assert root.run_command_line(["support", "--trace", str(trace)]) == 0
    with tarfile.open("fleetrecover-trace.tar.gz") as archive:
        packed = archive.extractfile("fleetrecover-trace/trace.jsonl").read().decode()
    assert [name for name in ("acme", "berlin", "bonn", "corp.test", "rack7", "10.20.30") if name in packed] == []
    assert packed.count("\n") == before.count("\n")
    assert trace.read_text() == before


def test_support_refuses_to_pack_nothing_or_another_file(tmp_path):
    (tmp_path / "other").write_text('{"password": "x"}\n')
    assert root.run_command_line(["support"]) == 2
    assert [root.run_command_line(["support", "--trace", str(tmp_path / name)]) for name in ("other", "missing")] == [
        3,
        3,
    ]


@pytest.mark.lab
@pytest.mark.parametrize("client", ["paramiko", "openssh"])
def test_the_clients_log_is_traced_without_the_password(tmp_path, client):
    server = Sshd(tmp_path / "sshd", ("PasswordAuthentication yes",), password=SECRET).start()
    (tmp_path / "known").write_text(server.known_line())
    (tmp_path / "hosts.toml").write_text(
        f'cluster = "t"\nhosts = [{{name = "etcd1", address = "127.0.0.1", port = {server.port}}}]\n'
        f'ssh = {{user = "{PASSWORD_USER}", sudo = true, client = "{client}", known_hosts = "{tmp_path}/known"}}\n'
        f'etcd = {{cli = "false", snapshots = "{tmp_path}/snapshots"}}\n'
    )
    try:
        environment = os.environ | {"FLEETRECOVER_SSH_PASSWORD": SECRET}
        forked.run(["run-config", "etcd1", "--container", "etcd", "--trace", "trace"], environment, tmp_path, 300)
    finally:
        server.stop()
    text = (tmp_path / "trace").read_text()
    events = [json.loads(line) for line in text.splitlines()]
    assert any(event.get("server") == "etcd1" and "password" in event["text"] for event in events)
    assert any(event["event"] == "answer" for event in events)
    assert SECRET not in text
