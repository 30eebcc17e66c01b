"""A refused undo of a restore offers only a backup that a majority agrees with, and that no other is ahead of."""

import re

import pytest

from fleetrecover.diagnosis.suggestions import Rerun
from fleetrecover.facts import KeptData, RunDir, RunManifest
from fleetrecover.planning.undo.safety import build_lower_revision_refusal
from tests.fakes.surveys import node, survey

EQUAL = {"revision": 50, "applied": 60, "written": 60, "cluster_id": 9, "voters": frozenset({1, 2, 3})}
BEHIND = {"revision": 40, "applied": 50, "written": 50}
UNREADABLE = {"revision": None, "applied": None, "written": None, "cluster_id": None, "problem": "damaged"}


def host_with_backup(number, changes):
    if changes is None:
        return node(number)
    backup = KeptData("/k/r1/original", member_id=number, **EQUAL | changes)
    manifest = RunManifest("r1", "prod", "", "", "restore")
    return node(number, run_dirs=(RunDir("r1", "/k/r1", manifest, original=True, finished=True, kept=(backup,)),))


@pytest.mark.parametrize(
    ("backups", "offered"),
    [
        pytest.param(({}, {}, None), ["etcd1"], id="one is gone"),
        pytest.param((UNREADABLE, {}, {}), ["etcd2"], id="one is unreadable"),
        pytest.param((BEHIND, {}, {}), ["etcd2"], id="one was stopped"),
        pytest.param(({"revision": 10}, {}, {}), ["etcd2"], id="one has skipped writes"),
        pytest.param(({}, None, None), [], id="only one is left"),
        pytest.param((BEHIND, {}, None), ["etcd2"], id="one is gone, and one was stopped"),
        pytest.param(({"revision": 45}, BEHIND, None), [], id="the latest has skipped writes"),
        pytest.param(({}, {"revision": 10}, None), [], id="the two that are left differ"),
        pytest.param((BEHIND, BEHIND, {}), ["etcd3"], id="the majority is behind"),
        pytest.param(({}, {}, {"revision": 55}), [], id="one has repeated writes"),
        pytest.param(({}, {}, {"written": 61}), [], id="a WAL has another write"),
        pytest.param(({}, {"cluster_id": 7}, None), [], id="another cluster has that revision"),
    ],
)
def test_only_a_backup_with_a_majority_and_every_write_is_offered(backups, offered):
    seen = survey(*(host_with_backup(number, changes) for number, changes in enumerate(backups, 1)))
    hint = build_lower_revision_refusal(seen, "r1", Rerun(("undo", "r1", "--keep-revision"))).hint
    assert re.findall(r"--replace-living (\w+):/k/r1/original/member/snap/db", hint) == offered
