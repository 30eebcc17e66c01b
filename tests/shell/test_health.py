"""What `etcdctl endpoint health` says, as recorded from real etcd."""

import subprocess
from pathlib import Path

import pytest

from fleetrecover.model import Result
from fleetrecover.runtime.containers import Containers
from fleetrecover.shell.etcdctl import Etcdctl

ALARM = (
    b"http://127.0.0.1:56491 is unhealthy: failed to commit proposal: Active Alarm(s): NOSPACE\n"
    b"Error: unhealthy cluster\n"
)
LOST = b"http://127.0.0.1:2379 is unhealthy: failed to commit proposal: context deadline exceeded\nError: unhealthy cluster\n"
GOOD = b"http://127.0.0.1:54081 is healthy: successfully committed proposal: took = 1.397502ms\n"


@pytest.mark.parametrize(
    ("code", "stdout", "stderr", "healthy"),
    [
        pytest.param(0, GOOD, b"", True, id="3.4"),
        pytest.param(0, b"", GOOD, True, id="3.5"),
        pytest.param(1, b"", LOST, False, id="no quorum"),
        pytest.param(1, b"", ALARM, True, id="3.5 with an alarm: the read succeeded, quorum stands"),
    ],
)
def test_the_health_probe_reports_whether_there_is_quorum(
    code: int, stdout: bytes, stderr: bytes, healthy: bool
) -> None:
    probe = Etcdctl(Containers(), "etcd", "https://127.0.0.1:2379").query_health()
    assert probe.parse(Result(probe.command, code, stdout, stderr)) is healthy


@pytest.mark.parametrize(
    ("read", "healthy"), [("exit 0", True), ("echo 'permission denied' >&2; exit 1", True), ("exit 1", False)]
)
def test_health_on_etcd_3_6_0_falls_back_to_a_read(tmp_path: Path, read: str, healthy: bool) -> None:
    """Its `endpoint health` takes our variables for options that were given twice."""
    docker = tmp_path / "docker"
    fatal = '{"level":"fatal","msg":"conflicting environment variable is shadowed by corresponding command-line flag"}'
    docker.write_text(
        f"#!/bin/sh\ncase $* in inspect*) exit 1 ;; *'get health'*) {read} ;; *) echo '{fatal}' >&2; exit 1 ;; esac\n"
    )
    docker.chmod(0o755)
    probe = Etcdctl(Containers(), "etcd", "https://127.0.0.1:2379").query_health()
    environment = {"PATH": f"{tmp_path}:/usr/bin:/bin"}
    done = subprocess.run(["sh", "-c", probe.command.script], env=environment, capture_output=True, check=False)
    assert probe.parse(Result(probe.command, done.returncode, done.stdout, done.stderr)) is healthy
