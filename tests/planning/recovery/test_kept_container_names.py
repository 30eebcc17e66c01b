"""The names that fenced containers are given."""

import pytest

from fleetrecover.planning.units import build_fence_targets
from fleetrecover.shell.paths import RunPaths
from tests.fakes.surveys import container, node

PATHS = RunPaths.from_data_dir(None, "r2")


@pytest.mark.parametrize(
    ("names", "kept"),
    [
        (["etcd"], ["etcd.fleetrecover-r2"]),
        (["etcd.fleetrecover-r1"], ["etcd.fleetrecover-r1"]),
        (["etcd", "etcd.fleetrecover-r2"], ["etcd.fleetrecover-r2-", "etcd.fleetrecover-r2"]),
        (["etcd", "etcd"], ["etcd.fleetrecover-r2", "etcd.fleetrecover-r2-"]),
    ],
)
def test_a_fenced_container_keeps_its_backup_name_and_names_are_unique(names: list[str], kept: list[str]) -> None:
    there = tuple(container(id=str(number), name=name) for number, name in enumerate(names))
    assert [target.keep_as for target in build_fence_targets(PATHS, node(1, containers=there), there)] == kept


@pytest.mark.parametrize(("state", "paused"), [("paused", True), ("running", False), ("exited", False)])
def test_a_fence_target_records_whether_its_container_is_paused(state: str, paused: bool) -> None:
    there = (container(state),)
    assert [target.paused for target in build_fence_targets(PATHS, node(1, containers=there), there)] == [paused]
