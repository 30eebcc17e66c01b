"""A run that the last release began, and that was killed while it installed the data, is resumed or undone."""

import json

import pytest

from tests.e2e.faults import killed_in_release
from tests.e2e.outages import assert_whole
from tests.e2e.scenes import lose_two
from tests.e2e.snapshots import saved
from tests.e2e.tool import tree_hash
from tests.harness.faulty import Point

pytestmark = [pytest.mark.lab, pytest.mark.slow]

RESTORE = ("snapshot", "restore", "before", "--replace-living")


def begin(lab, point, *words):
    killed_in_release(lab, point, *words)
    manifest = lab.shell("etcd1", "cat /var/lib/etcd.fleetrecover/*/run.json")
    assert json.loads(manifest)["tool"] == "fleetrecover 0.12.0"


def test_a_recovery_is_resumed(fleet):
    lab, tool = fleet(3)
    written = lose_two(lab)
    begin(lab, Point("AdoptSeed", "etcd1", "adopt"), "recover")
    tool.recover(lab.name)
    assert_whole(lab, tool, written)


def test_a_recovery_is_undone(fleet):
    lab, tool = fleet(3)
    lose_two(lab)
    lab.shell("etcd1", "docker stop etcd")
    before = tree_hash(lab, "etcd1", "/var/lib/etcd/member")
    begin(lab, Point("AdoptSeed", "etcd1", "adopt"), "recover")
    undone = tool.run("undo", "--last", "--yes", lab.name)
    assert undone.code == 0, undone.err
    assert tree_hash(lab, "etcd1", "/var/lib/etcd/member") == before


@pytest.mark.parametrize("words", [RESTORE, ("undo", "--last")], ids=["resumed", "undone"])
def test_a_restore_is_resumed_or_undone(fleet, words):
    lab, tool = fleet(3)
    written = lab.client().fill("/before/", 50)
    saved(tool, "before")
    later = lab.client().fill("/later/", 20)
    begin(lab, Point("AdoptRestored", "etcd1", "adopt-restored"), *RESTORE)
    ended = tool.run(*words, "--yes", lab.name)
    assert ended.code == 0, ended.err
    assert_whole(lab, tool, written)
    assert lab.client().count("/later/") == (0 if words == RESTORE else len(later))
