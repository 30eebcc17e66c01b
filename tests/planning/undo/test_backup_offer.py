"""A refused undo of a restore offers only a backup that a majority agrees with, and that no other is ahead of."""

import re

import pytest

from fleetrecover.facts import KeptData, Restored, RunDir, RunManifest
from fleetrecover.language import Rerun
from fleetrecover.planning.undo.safety import build_lower_revision_refusal
from tests.fakes.surveys import node, survey

EQUAL = {"revision": 50, "applied": 60, "written": 60, "cluster_id": 9, "voters": frozenset({1, 2, 3})}
BEHIND = {"revision": 40, "applied": 50, "written": 50}
UNREADABLE = {"revision": None, "applied": None, "written": None, "cluster_id": None, "problem": "damaged"}


def host_with_backup(number, changes, hashes=()):
    if changes is None:
        return node(number)
    backup = KeptData("/k/r1/original", member_id=number, **EQUAL | changes)
    manifest = RunManifest("r1", "prod", "", "", "restore", restored=Restored(1, 1, (), 0, 8, (), hashes))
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
        pytest.param(({"applied": 61}, {}, {"written": 61}), ["etcd1"], id="one has applied that write"),
        pytest.param(({}, {}, {"written": 61}), ["etcd1"], id="a WAL has another write"),
        pytest.param(({}, {"cluster_id": 7}, None), [], id="another cluster has that revision"),
    ],
)
def test_only_a_backup_with_a_majority_and_the_highest_revision_is_named(backups, offered):
    assert named_backups(advice_for(backups)) == offered


def advice_for(backups, hashes=()):
    seen = survey(*(host_with_backup(number, changes, hashes) for number, changes in enumerate(backups, 1)))
    return build_lower_revision_refusal(seen, "r1", Rerun(("undo", "r1", "--keep-revision"))).ending.advice


def named_backups(advice, *, as_alternatives=False):
    text = " ".join(step.text for step in advice.steps if step.is_alternative is as_alternatives)
    return re.findall(r"--replace-living (\w+):/k/r1/original/member/snap/db", text)


@pytest.mark.parametrize(("last", "is_mentioned"), [({}, False), ({"written": 61}, True)])
def test_entries_that_the_named_backup_has_not_applied_are_mentioned(last, is_mentioned):
    assert ("has not applied" in advice_for(({}, {}, last)).text) is is_mentioned


def test_a_leader_that_has_logged_more_than_it_applied_is_in_step_with_a_follower():
    assert named_backups(advice_for((BEHIND, {"written": 63}, None))) == ["etcd2"]


def test_without_a_majority_each_readable_backup_is_listed_with_its_revision():
    advice = advice_for((UNREADABLE, {"revision": 10}, {}))
    assert named_backups(advice, as_alternatives=True) == ["etcd3", "etcd2"]
    assert "etcd2 has revision 10" in advice.text


@pytest.mark.parametrize(
    ("digests", "first", "named"),
    [
        pytest.param(((5, 0), (5, 0), (5, 0)), {}, ["etcd1"], id="equal"),
        pytest.param(((4, 0), (5, 0), (5, 0)), {}, ["etcd2"], id="the first differed"),
        pytest.param(((4, 0), (5, 0), (5, 0)), {"revision": 55}, ["etcd2"], id="it is also ahead"),
        pytest.param(((4, 0), (5, 0), (6, 0)), {}, [], id="all differed"),
        pytest.param(((4, 0), (5, 0)), {}, [], id="the third is unknown"),
        pytest.param(((4, 9), (5, 0), (5, 0)), {}, ["etcd1"], id="another compaction shows no difference"),
    ],
)
def test_if_the_contents_differed_only_a_hash_of_a_majority_counts(digests, first, named):
    hashes = tuple((number, *each) for number, each in enumerate(digests, 1))
    assert named_backups(advice_for((first, {}, {}), hashes)) == named
