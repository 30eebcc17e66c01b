"""`check --trial` chooses a follower with room, removes only what is dead, and reports every outcome."""

import subprocess
from datetime import UTC, datetime
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from fleetrecover.checks.trial import SnapshotTrial
from fleetrecover.facts import ROLE_LABEL, RUN_LABEL, Role, RunDir
from fleetrecover.flows import snapshot_trial
from fleetrecover.flows.session import Environment
from fleetrecover.runtime.identity import Belongs, ClusterIdentity, belongs_to_cluster
from fleetrecover.shell import pods, trial as commands
from fleetrecover.shell.base import LOST_HOLD, Action
from fleetrecover.shell.codes import NOT_OURS
from fleetrecover.snapshots.latest import Latest
from tests.diagnosis.builders import healthy_survey, with_node_facts
from tests.fakes.surveys import container
from tests.fakes.transport import FakeTransport, failed

FILE: Any = SimpleNamespace(
    name="nightly",
    path=Path("nightly"),
    size=1000,
    sha256="0" * 64,
    packed=None,
    holders=(),
    content=SimpleNamespace(revision=7, auth=False),
)
DISK = 10**10
NEEDED = 2 * FILE.size + 128 * 2**20 + DISK * 15 // 100
OTHER = "trial-check-0123"


class Cluster:
    """A healthy cluster whose hosts have just enough room, and on which the restore of the snapshot fails."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        self.survey = healthy_survey()
        [self.leader] = [node.name for node in self.survey.nodes if node.status.is_leader]
        self.followers = [node.name for node in self.survey.nodes if node.name != self.leader]
        answers = {
            "*": "",
            "disk-bytes": f"{NEEDED} {DISK} 1",
            "restore-tool": "tool=etcdutl\nversion=3.5.16",
            "restore-trial": failed(1, "invalid database"),
        }
        self.transport = FakeTransport({node.name: dict(answers) for node in self.survey.nodes})
        monkeypatch.setattr(snapshot_trial, "take_survey", lambda *_: self.survey)
        monkeypatch.setattr(snapshot_trial, "_fetch_latest_snapshot", lambda *_: FILE)
        monkeypatch.setattr(snapshot_trial, "send_snapshot", lambda *_, **__: "")

    def run_trial(self) -> SnapshotTrial:
        events: Any = SimpleNamespace(note=lambda _: None)
        env = Environment(self.survey.fleet, self.transport, events, sleep=lambda _: None)
        return snapshot_trial.try_latest_snapshot(env)

    def add_run_dir(self, host: str, run: str) -> None:
        run_dir = RunDir(run, f"/var/lib/etcd.fleetrecover/{run}", None)
        self.survey = with_node_facts(self.survey, host, run_dirs=(run_dir,))

    def has_removed(self, run: str) -> bool:
        return any(each.name == "trial-remove-dir" and run in each.command.script for each in self.transport.asked)


@pytest.fixture
def cluster(monkeypatch: pytest.MonkeyPatch) -> Cluster:
    return Cluster(monkeypatch)


def test_a_trial_that_fails_on_a_follower_reports_why_and_is_removed(cluster: Cluster) -> None:
    trial = cluster.run_trial()
    assert (trial.ok, trial.node, trial.keys) == (False, cluster.followers[0], None)
    assert "invalid database" in trial.error
    assert cluster.transport.names(trial.node)[-1] == "trial-remove-dir"
    assert "take-hold" not in cluster.transport.names()


def test_the_leader_is_used_only_if_each_follower_is_one_byte_short(cluster: Cluster) -> None:
    for host in cluster.followers:
        cluster.transport.script(host, "disk-bytes", f"{NEEDED - 1} {DISK} 1")
    assert cluster.run_trial().node == cluster.leader


def test_nothing_is_written_if_no_host_has_room(cluster: Cluster) -> None:
    for host in (*cluster.followers, cluster.leader):
        cluster.transport.script(host, "disk-bytes", f"{NEEDED - 1} {DISK} 1")
    trial = cluster.run_trial()
    assert (trial.ok, trial.node) == (False, None)
    assert set(cluster.transport.names()) == {"disk-bytes"}


def test_no_trial_starts_while_a_node_is_locked(cluster: Cluster) -> None:
    cluster.survey = with_node_facts(cluster.survey, cluster.leader, hold=SimpleNamespace())
    assert "another run" in cluster.run_trial().error
    assert cluster.transport.names() == []


@pytest.mark.parametrize(
    ("beats", "is_alive"), [(["1", "2"], True), (["", "1"], True), (["1", "1"], False), (["", ""], False)]
)
def test_another_trial_is_removed_only_if_its_heartbeat_has_stopped(
    cluster: Cluster, beats: list[str], is_alive: bool
) -> None:
    first, second = cluster.followers
    cluster.add_run_dir(first, OTHER)
    cluster.transport.script(first, "trial-heartbeat", beats)
    assert cluster.run_trial().node == (second if is_alive else first)
    assert cluster.has_removed(OTHER) is not is_alive


def test_a_trial_of_diagnose_is_left_alone(cluster: Cluster) -> None:
    cluster.add_run_dir(cluster.followers[0], "trial-0123")
    assert cluster.run_trial().node == cluster.followers[0]
    assert not cluster.has_removed("trial-0123")


def test_the_youngest_intact_snapshot_is_tried_if_the_order_is_unknown(monkeypatch: pytest.MonkeyPatch) -> None:
    highest, younger, unread = (
        SimpleNamespace(time=datetime(2020, 1, day, tzinfo=UTC), is_intact=day < 3) for day in (1, 2, 3)
    )
    latest = Latest(highest, (unread, younger))
    monkeypatch.setattr(snapshot_trial.SnapshotFinder, "find_and_fetch", lambda self, *_: ("", self.choose(latest)))
    driver: Any = SimpleNamespace(survey=healthy_survey(), transport=None, events=None)
    assert snapshot_trial._fetch_latest_snapshot(driver, Path()) is younger


def run_script(script: str) -> int:
    return subprocess.run(["sh", "-c", script], check=False).returncode


def test_a_trial_writes_only_in_its_own_directory_and_not_after_its_removal(tmp_path: Path) -> None:
    paths = commands.TrialPaths(str(tmp_path / "runs"), OTHER)
    listing = Action.from_lines("list", t"ls {paths.backup_root} > {str(tmp_path / 'seen')}")
    guarded = listing.guard_with_lock(paths.lock_dir, "token").script
    assert run_script(commands.create_trial_dir(paths, "token").command.script) == 0
    assert run_script(guarded) == 0
    assert (tmp_path / "seen").read_text().split() == [OTHER]
    assert run_script(commands.remove_trial_dir(paths).command.script) == 0
    assert run_script(guarded) == LOST_HOLD
    assert not (tmp_path / "runs").exists()


def test_a_trial_does_not_follow_a_link_in_place_of_the_runs_directory(tmp_path: Path) -> None:
    (tmp_path / "runs").symlink_to(tmp_path)
    paths = commands.TrialPaths(str(tmp_path / "runs"), OTHER)
    assert run_script(commands.create_trial_dir(paths, "token").command.script) == NOT_OURS


def test_a_trial_beside_a_static_pod_does_not_stop_the_container_of_a_restore() -> None:
    def script_of(run: str) -> str:
        return pods.run_image_program_once("etcd:v3.5", ["etcdutl"], (f"/runs/{run}", "/inside"))

    assert "fleetrecover-restore" in script_of("r1")
    assert "fleetrecover-restore" not in script_of(OTHER)


@pytest.mark.parametrize(("run", "belongs"), [(OTHER, Belongs.NO), ("r1", Belongs.YES)])
def test_a_survey_does_not_count_the_container_of_a_trial(run: str, belongs: Belongs) -> None:
    labels = {RUN_LABEL: run, ROLE_LABEL: Role.ISOLATED.value}
    isolated = container(name=f"etcd-quarantine-{run}", labels=labels, network="none")
    assert belongs_to_cluster(isolated, ClusterIdentity(runs=frozenset({run}))) is belongs
