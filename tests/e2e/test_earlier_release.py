"""A run that the last release began, and that was killed while it installed the data, is resumed or undone."""

import json
import subprocess

import pytest

from tests.e2e.faults import killed
from tests.e2e.outages import assert_whole
from tests.e2e.scenes import lose_two
from tests.e2e.snapshots import saved
from tests.e2e.tool import tree_hash
from tests.harness import fault_matrix as matrix
from tests.harness.faulty import Point

pytestmark = [pytest.mark.lab, pytest.mark.slow]

RELEASE, VERSION = "5494d1e1", "0.11.0"
RESTORE = ("snapshot", "restore", "before", "--replace-living")


@pytest.fixture
def begin(tmp_path, monkeypatch):
    """Return a function that runs a command of the release, and kills it after one of its commands on a node."""
    archive = ["git", "-C", matrix.ROOT, "archive", RELEASE, "fleetrecover", "tests"]
    released = subprocess.run(archive, capture_output=True, check=False)
    if released.returncode:
        pytest.skip(f"this checkout lacks the commit of {VERSION}")
    subprocess.run(["tar", "-x", "-C", tmp_path], input=released.stdout, check=True)

    def run(lab, point, *words):
        with monkeypatch.context() as patch:
            patch.setattr(matrix, "ROOT", tmp_path)
            killed(lab, point, *words)
        manifest = lab.shell("etcd1", "cat /var/lib/etcd.fleetrecover/*/run.json")
        assert json.loads(manifest)["tool"] == f"fleetrecover {VERSION}"

    return run


def test_a_recovery_is_resumed(fleet, begin):
    lab, tool = fleet(3)
    written = lose_two(lab)
    begin(lab, Point("AdoptSeed", "etcd1", "adopt"), "recover")
    tool.recover(lab.name)
    assert_whole(lab, tool, written)


def test_a_recovery_is_undone(fleet, begin):
    lab, tool = fleet(3)
    lose_two(lab)
    lab.shell("etcd1", "docker stop etcd")
    before = tree_hash(lab, "etcd1", "/var/lib/etcd/member")
    begin(lab, Point("AdoptSeed", "etcd1", "adopt"), "recover")
    undone = tool.run("undo", "--last", "--yes", lab.name)
    assert undone.code == 0, undone.err
    assert tree_hash(lab, "etcd1", "/var/lib/etcd/member") == before


@pytest.mark.parametrize("words", [RESTORE, ("undo", "--last")], ids=["resumed", "undone"])
def test_a_restore_is_resumed_or_undone(fleet, begin, words):
    lab, tool = fleet(3)
    written = lab.client().fill("/before/", 50)
    saved(tool, "before")
    later = lab.client().fill("/later/", 20)
    begin(lab, Point("AdoptRestored", "etcd1", "adopt-restored"), *RESTORE)
    ended = tool.run(*words, "--yes", lab.name)
    assert ended.code == 0, ended.err
    assert_whole(lab, tool, written)
    assert lab.client().count("/later/") == (0 if words == RESTORE else len(later))
