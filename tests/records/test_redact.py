"""What a container or an engine says of itself may hold the secrets that it was given; they go no further."""

from pathlib import Path

import pytest

from fleetrecover import steps as s
from fleetrecover.apply.driver import Driver
from fleetrecover.apply.instances import describe_instance_and_log
from fleetrecover.docker.spec import ContainerSpec
from fleetrecover.errors import CommandFailed
from fleetrecover.model import Command
from fleetrecover.records.journal import Journal
from fleetrecover.shell.base import Action
from fleetrecover.shell.paths import RunPaths
from tests.fakes import surveys
from tests.fakes.drivers import recovery_driver
from tests.fakes.silent import Silent
from tests.fakes.transport import FakeTransport, failed

SECRET = "hunter2-planted"


def make(tmp_path: Path) -> Driver:
    spec = ContainerSpec("img", env=(f"ETCD_ROOT_SECRET={SECRET}", f"DSN=postgres://u:{SECRET}@h", "ETCD_NAME=n1"))
    node = surveys.node(1, containers=(surveys.container(spec=spec),))
    said = f"unrecognized environment variable ETCD_ROOT_SECRET={SECRET}"
    transport = FakeTransport(
        {
            "etcd1": {
                "container-state": b'[{"State": {"Status": "exited"}}]',
                "container-logs": said.encode(),
                "start": failed(1, said),
            }
        }
    )
    journal = Journal(tmp_path / "state" / "prod" / "r1.jsonl", "r1")
    return recovery_driver(surveys.survey(node), transport, "t", journal, Silent(), lambda _: None)  # type: ignore[arg-type]


def test_secrets_in_a_container_log_are_masked(tmp_path: Path) -> None:
    """etcd logs every variable that begins with ETCD_ and that it does not know, with its value."""
    told = describe_instance_and_log(make(tmp_path), "etcd1", "etcd")
    assert "unrecognized environment variable ETCD_ROOT_SECRET=***" in told
    assert SECRET not in told


def test_secrets_in_a_docker_error_are_masked(tmp_path: Path) -> None:
    applier = make(tmp_path)
    step = s.FinishRun("etcd1", RunPaths("/d.fleetrecover", "r1"), "/d")
    with pytest.raises(CommandFailed) as caught:
        applier.run_action(step, Action(Command("start", "true")))
    assert SECRET not in caught.value.message + caught.value.stderr
    assert "***" in caught.value.message
    assert SECRET not in applier.journal.path.read_text()


def test_the_journal_and_its_directories_are_private(tmp_path: Path) -> None:
    path = make(tmp_path).journal.path
    assert [p.stat().st_mode & 0o777 for p in (path, path.parent, path.parent.parent)] == [0o600, 0o700, 0o700]
