"""Surveys, member directories and a scripted `recover` for the tests of flows."""

import contextlib
import subprocess
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from fleetrecover import steps as s
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.docker.argv import parse_docker_run_argv
from fleetrecover.errors import FleetRecoverError
from fleetrecover.facts import Certificate, Survey
from fleetrecover.flows import leave_out, session
from fleetrecover.flows.recovery import observe, run as recover_run
from fleetrecover.flows.recovery.observe import RecoverEnvironment
from fleetrecover.model import Command, Fleet, Host, Result, SshSettings
from fleetrecover.records.results import StepResult
from tests.etcd.writers import WalWriter, conf_change, etcd_db, put
from tests.fakes.nodes import CLUSTER, FakeFleet
from tests.fakes.recovery import finish
from tests.fakes.silent import Silent
from tests.fakes.transport import FakeTransport
from tests.worlds import harness
from tests.worlds.builders import serving
from tests.worlds.step_effects import Hands

PRIVATE_NAMES = (
    "prod",
    "berlin-7",
    "muenchen-2",
    "etcd-rz1.corp.test",
    "10.20.30.",
    "deploy",
    "/home/deploy",
    "registry.corp.test",
)


def survey_with_private_names() -> Survey:
    """Return a cluster without quorum whose survey contains a password and each of PRIVATE_NAMES."""
    spec = parse_docker_run_argv(
        [
            *("docker", "run", "-d", "--name=etcd", "--env=DB_PASSWORD=hunter22", "--env=ETCD_NAME=berlin-7"),
            *("--network=host", "--volume=/var/lib/etcd:/var/lib/rancher/etcd/"),
            *("registry.corp.test/etcd:v3.4.23", "/usr/local/bin/etcd", "--data-dir=/var/lib/rancher/etcd/"),
            *("--name=berlin-7", "--initial-advertise-peer-urls=https://10.20.30.1:2380"),
            *("--advertise-client-urls=https://10.20.30.1:2379", "--initial-cluster=berlin-7=https://10.20.30.1:2380"),
        ]
    )
    found = FakeFleet.broken(3, wiped=2).survey()
    ssh = SshSettings(
        user="deploy", key=Path("/home/deploy/key"), known_hosts=Path("/home/deploy/known"), gateway="g@10.20.30.9"
    )
    hosts = (
        Host("berlin-7", "10.20.30.1", user="deploy"),
        Host("muenchen-2", "10.20.30.2"),
        Host("n3", "etcd-rz1.corp.test"),
    )
    seen = []
    for host, each in zip(hosts, found.nodes, strict=True):
        own = replace(each.containers[0], spec=spec, image=spec.image, error="hunter22 is no flag")
        cert = Certificate("/c.pem", "CN=berlin-7, O=corp", "", "", False, (host.address,), True, True)
        seen.append(replace(each, host=host, hostname=host.name, containers=(own,), certificates=(cert,)))
    return Survey(Fleet("prod", hosts, ssh, source=Path("/home/deploy/hosts.toml")), tuple(seen), found.taken_at)


RUN = "r20260101T000000Z-abcd"


class LocalShell:
    """A transport to this machine: every command is run here, by sh."""

    def batch(self, host: Host, commands: Sequence[Command]) -> list[Result]:
        return [self.run(command) for command in commands]

    def run(self, command: Command) -> Result:
        done = subprocess.run(["sh"], input=command.script.encode(), capture_output=True, check=False)
        return Result(command, done.returncode, done.stdout, done.stderr)


def wal_with_puts(voters: Sequence[int], entries: int, more: Sequence[bytes] = ()) -> WalWriter:
    writer = WalWriter(node_id=1, cluster_id=CLUSTER).open()
    for number in voters:
        member = {"peerURLs": [f"https://10.0.0.{number}:2380"], "name": f"etcd-n{number}"}
        writer.change(1, number, conf_change(0, number, member))
    for count in range(entries):
        writer.entry(2, len(voters) + 1 + count, put(f"k{count}"))
    last = len(voters) + entries
    for change in more:
        last += 1
        writer.change(3, last, change)
    writer.state(3, 1, last)
    return writer


def write_member_dir(member: Path, writer: WalWriter) -> None:
    for part in ("wal", "snap"):
        (member / part).mkdir(parents=True)
    for name, content in writer.segments:
        (member / "wal" / name).write_bytes(bytes(content))
    (member / "snap" / "db").write_bytes(etcd_db())


ORIGINAL_WAL = wal_with_puts((1, 2, 3), 10)


@dataclass
class Scenario:
    """Returns the surveys in order, repeating the last one, and records the steps and the waits."""

    surveys: list[Survey]
    done: list[str] = field(default_factory=list)
    waits: list[float] = field(default_factory=list)
    looks: int = 0
    fails: FleetRecoverError | None = None
    then: Callable[[], None] = lambda: None
    hold: Any = None
    looks_before_changes: int = 0

    def take(self, *_: object, **__: object) -> Survey:
        self.looks += 1
        return self.surveys.pop(0) if len(self.surveys) > 1 else self.surveys[0]

    def run_step(self, step: s.Step) -> StepResult:
        self.looks_before_changes = self.looks_before_changes or self.looks
        self.done.append(f"{step.code} on {step.node}")
        return StepResult(step.code, step.node, 0.0, "", self.fails)

    def env(self, confirm: Callable[..., None] = lambda *_: None) -> RecoverEnvironment:
        fleet = self.surveys[0].fleet
        return RecoverEnvironment(fleet, FakeTransport({}), Silent(), confirm, sleep=self.waits.append)  # type: ignore[arg-type]


@pytest.fixture
def scenario(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Iterator[Callable[..., Scenario]]:
    """`scenario(survey, …)`: the flow sees these surveys and gets its lock, and its steps are only recorded."""

    def make(*surveys: Survey) -> Scenario:
        made = Scenario(list(surveys))
        monkeypatch.setattr(recover_run, "take_survey", made.take)
        monkeypatch.setattr(observe, "take_survey", made.take)
        monkeypatch.setattr(leave_out, "take_survey", made.take)
        monkeypatch.setattr(observe, "collect_snapshot_advice", lambda _, __, diagnosis: diagnosis)
        hold = SimpleNamespace(token="t", is_uncontended=True)
        monkeypatch.setattr(session, "lock_nodes", lambda *_: contextlib.nullcontext(hold))
        made.hold = hold
        driver: Any = lambda *_, **__: SimpleNamespace(  # noqa: E731
            reconnect_policy=None,
            run_step=made.run_step,
            run_stage=lambda stage: [made.run_step(each) for each in stage.steps] and {},
        )
        monkeypatch.setattr(session, "Driver", driver)
        monkeypatch.setenv("FLEETRECOVER_STATE", str(tmp_path))
        return made

    yield make


def recovered_survey() -> Survey:
    fleet = FakeFleet.broken(3, wiped=2)
    finish(fleet, RecoverOptions())
    return fleet.survey()


PANIC = "tocommit(9) is out of range [lastIndex(0)]. Was the raft log corrupted, truncated, or lost?"


def env(world):
    return harness.build_environment(world, harness.Answer(harness.Command("recover"), 0))


def fail_once(monkeypatch, kind, failure):
    """Make the first step of that kind raise `failure(step)`."""
    do, pending = Hands.call_step_handler, [kind]

    def failing(hands, step):
        if type(step) in pending:
            pending.clear()
            raise failure(step)
        return do(hands, step)

    monkeypatch.setattr(Hands, "call_step_handler", failing)


def with_stopped_member():
    world = serving(3, 5)
    world.stop(world.host("n3"), world.host("n3").containers[0].id)
    world.settle()
    return world
