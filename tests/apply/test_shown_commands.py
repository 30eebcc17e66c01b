"""What is shown of a step is what is sent: every kind that is nothing but actions, driven over a node that says yes."""

from collections.abc import Sequence
from pathlib import Path
from typing import Any

import pytest

from fleetrecover import steps as s
from fleetrecover.docker.spec import ContainerSpec
from fleetrecover.facts import RunManifest
from fleetrecover.model import Command, Host, Result
from fleetrecover.records.journal import Journal
from fleetrecover.runtime import runtime_of
from fleetrecover.shell.paths import RunPaths
from fleetrecover.shell.restore import RestoredIdentity, RestoreTool
from fleetrecover.steps.labels import list_step_classes
from tests.fakes import surveys
from tests.fakes.drivers import recovery_driver, undo_driver
from tests.fakes.silent import Silent

BASE = ("etcd1", RunPaths("/d.fleetrecover", "r1", "/fast/etcd"), "/d")
TARGET = s.FenceTarget("c" * 64, "etcd", "etcd.kept")
URL = "https://10.0.0.1:2380"
DEEDS: tuple[s.ActionStep, ...] = (
    s.OpenRun(*BASE, RunManifest("r1", "c", "etcd1", "", "reset"), ("c" * 64,)),
    s.FinishRun(*BASE),
    s.CloseEarlier(*BASE, RunPaths("/d.fleetrecover", "r0")),
    s.BeginStop(*BASE),
    s.WithdrawEarlier(*BASE, RunPaths("/d.fleetrecover", "r0"), takes_snapshot=True),
    s.RemoveStaged(*BASE, with_snapshot=True),
    s.BeginUndo(*BASE),
    s.MarkUndone(*BASE),
    s.RemoveRun(*BASE, 1),
    s.Fence(*BASE, (TARGET, TARGET)),
    s.Preserve(*BASE, ContainerSpec("etcd:v3.4"), "etcd", "etcd.kept"),
    s.GiveNameBack(*BASE, "c" * 64, "other", "etcd"),
    s.RestorePolicy(*BASE, "etcd", "always"),
    s.RemoveLeftover(*BASE, "etcd", "r0"),
    s.RemoveOurs(*BASE, ("a", "b")),
    s.PutContainerBack(*BASE, "c" * 64, "etcd", "always", True),
    s.RemoveKept(*BASE, (("c" * 64, "etcd.kept"),)),
    s.HoldUnit(*BASE, "etcd.service"),
    s.StopUnit(*BASE, "etcd.service", "etcd", (TARGET,)),
    s.BackUpData(*BASE),
    s.ProbeReflink(*BASE),
    s.KeepElsewhere(*BASE, "/w", 1, ("etcd-q",)),
    s.CopyData(*BASE, 1, False, ("etcd-q", "etcd-old-q")),
    s.InstallCopy(*BASE, ("etcd-q",)),
    s.PutDataBack(*BASE),
    s.StopDependents(*BASE, ("kube-apiserver",)),
    s.NoteRestore(*BASE, {"token": "t"}),
    s.RestoreData(
        *BASE,
        "etcd:3.5",
        RestoreTool("etcdutl", True),
        RestoredIdentity("n", (URL,), (("n", (URL,)),), "t"),
        1,
        0,
        "0:0",
    ),
    s.InstallRestored(*BASE),
    s.BackUpServerFiles(*BASE, "/var/lib/rancher/k3s/server"),
)


class Yes:
    """A node to which everything succeeds; what it was sent is in `sent`."""

    def __init__(self) -> None:
        self.sent: list[str] = []

    def batch(self, _host: Host, commands: Sequence[Command]) -> list[Result]:
        self.sent += [command.display_text for command in commands]
        return [Result(command, 0, b"", b"") for command in commands]


def test_every_action_step_type_is_covered() -> None:
    """A Rejoin waits for its server between its actions, and is run on the lab."""
    assert {s.Rejoin, *map(type, DEEDS)} == {kind for kind in list_step_classes() if issubclass(kind, s.ActionStep)}


@pytest.mark.parametrize("step", DEEDS, ids=lambda step: step.code)
@pytest.mark.parametrize("applier", [recovery_driver, undo_driver], ids=lambda kind: str(kind.__name__))
def test_a_step_sends_exactly_the_commands_that_it_shows(applier: Any, step: s.ActionStep, tmp_path: Path) -> None:
    node = Yes()
    journal = Journal(tmp_path / "r1.jsonl", "r1")
    survey = surveys.survey(surveys.node(1))
    done = applier(survey, node, "t", journal, Silent(), lambda _: None).call_step_handler(step)
    journal.close()
    assert node.sent and node.sent == list(step.explain(runtime_of(survey.fleet)).commands)
    assert done == step.describe_result()
