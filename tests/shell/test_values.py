"""Small values that scripts are made of: where a run keeps its things, whether a neighbour has stayed."""

from dataclasses import replace

import pytest

from fleetrecover.facts import DataDir
from fleetrecover.shell import pods
from fleetrecover.shell.paths import RunPaths
from fleetrecover.shell.restore import Dependent

NOW = Dependent("apiserver", "id", "running", "always", "2026-01-02", 0)


@pytest.mark.parametrize(
    ("now", "before", "stayed"),
    [
        (NOW, None, True),
        (NOW, NOW, True),
        (NOW, replace(NOW, started="2026-01-01"), False),
        (replace(NOW, state="restarting"), None, False),
        (replace(NOW, state="exited"), NOW, False),
    ],
)
def test_a_dependent_that_restarted_has_not_stayed_up(now: Dependent, before: Dependent | None, stayed: bool) -> None:
    assert now.has_stayed_up_since(before) is stayed


@pytest.mark.parametrize(
    ("state", "runs"),
    [("running", True), ("restarting", True), ("paused", True), ("exited", False), ("created", False)],
)
def test_a_dependent_about_to_restart_counts_as_running(state: str, runs: bool) -> None:
    assert replace(NOW, state=state).is_running is runs


def test_a_node_without_data_gets_the_default_run_directory() -> None:
    """Also where it is not known which directory is etcd's."""
    assert RunPaths.from_data_dir(None, "r1").root == "/var/lib/etcd.fleetrecover/r1"
    there = DataDir("/d", "/srv/d", True, True, "/srv/d.fleetrecover", wal="/fast/wal")
    assert RunPaths.from_data_dir(there, "r1") == RunPaths("/srv/d.fleetrecover", "r1", "/fast/wal")


def test_a_manifest_file_name_keeps_a_known_extension() -> None:
    names = ("etcd", "etcd.yml", "etcd.json", "etcd.manifest", "etcd.yaml.bak", "my.etcd")
    assert [pods.manifest_file_name(name) for name in names] == ["etcd.yaml", *names[1:5], "my.etcd.yaml"]
