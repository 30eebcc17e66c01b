"""`restore latest`, the advice of `recover` and `snapshot list` agree on the latest snapshot, or all show the doubt."""

import os
import re
import shlex

import pytest

from fleetrecover.cli.subcommands.snapshot import ask_which_is_latest
from fleetrecover.errors import NotConfirmed, Refused
from fleetrecover.flows.restore.observe import RestoreOptions
from fleetrecover.snapshots.finder import SnapshotFinder
from fleetrecover.snapshots.listing import list_snapshots
from fleetrecover.snapshots.transfer import ignore_progress
from tests.fakes.backups import HOUR, BackedUpCluster, stamp
from tests.fakes.bucket import SETTINGS, MemoryBucket
from tests.fakes.local import Quiet
from tests.snapshots.files import leased_at, snapshot_at, snapshot_of, uncompacted

pytestmark = pytest.mark.long

NOW = 1_800_000_000


def leased(revision, hours_ago):
    return leased_at(revision, NOW - hours_ago * HOUR)


def rke(hours_ago):
    return stamp(NOW - hours_ago * HOUR) + "_etcd"


def nights(count):
    return [(f"n{age:02}.db", age, leased(100 - age, age)) for age in range(1, count + 1)]


# Each file is a name, the hours since it was written, and its content. A pair of revisions is a question.
# `snapshot_at` is an etcd without Leases that compacts.
DIRECTORIES = {
    "a fixed date": ([("k8s-20240115-Thu.db", 25, leased(10, 25)), ("k8s-20240115-Fri.db", 1, leased(20, 1))], 20),
    "a monthly name": ([("before-upgrade.db", 73, leased(10, 73)), ("month-20261201.db", 1, leased(20, 1))], 20),
    "west of UTC": ([(rke(4), 4, leased(10, 4)), ("etcd-20270115-020000.db", 1, leased(20, 1))], 20),
    "its twin, a rebuild": ([(rke(4), 4, leased(10, 4)), ("etcd-20270115-020000.db", 1, leased(20, 6))], (20, 10)),
    "seven old files were fetched": (
        [("today.db", 9, leased(90, 9)), *((f"old{n}.db", n, leased(50 - n, 100 + n)) for n in range(1, 8))],
        90,
    ),
    "Kubernetes was down for both": ([("a.db", 1, leased(10, 20)), ("b.db", 2, leased(20, 20))], 20),
    "wiped": ([("a.db", 13, leased(90, 13)), (rke(1), 1, snapshot_of({}))], (90, 1)),
    "rebuilt five snapshots ago": ([("old.db", 50, leased(900, 50)), *nights(5)], (900, 99)),
    "rebuilt six snapshots ago": ([("old.db", 50, leased(900, 50)), *nights(6)], 99),
    "a wrong clock named the earlier": ([(rke(1), 1, uncompacted(20)), (rke(0), 2, uncompacted(10))], 20),
    "exact names, copied back": ([(rke(13), 1, snapshot_at(10)), (rke(3), 2, snapshot_at(20))], 20),
    "exact names, rebuilt": ([(rke(13), 13, snapshot_at(20)), (rke(3), 3, snapshot_at(10))], (20, 10)),
    "plain, copied back": ([("b.db", 1, uncompacted(10)), ("a.db", 2, uncompacted(20))], 20),
    "plain, seven old files were fetched": (
        [("today.db", 9, uncompacted(90)), *((f"old{n}.db", n, uncompacted(50 - n)) for n in range(1, 8))],
        90,
    ),
    "plain, another history": ([("a.db", 2, uncompacted(10, b"other")), ("b.db", 1, uncompacted(20))], (20, 10)),
    "plain, another write at one revision": ([("a", 2, uncompacted(9, b"other")), ("b", 1, uncompacted(9))], (9, 9)),
    "compacting": ([("etcd-01.db", 25, snapshot_at(10)), ("etcd-02.db", 1, snapshot_at(20))], 20),
    "compacting, weekdays": ([("Thu.db", 25, snapshot_at(10)), ("Fri.db", 1, snapshot_at(20))], 20),
    "compacting, one file time": ([("etcd-01.db", 1, snapshot_at(10)), ("etcd-02.db", 1, snapshot_at(20))], 20),
    "compacting, an older file": ([("etcd-01.db", 1, snapshot_at(10)), ("etcd-02.db", 2, snapshot_at(20))], (20, 10)),
    "compacting, an earlier name": ([("etcd-02.db", 2, snapshot_at(10)), ("etcd-01.db", 1, snapshot_at(20))], (20, 10)),
    "compacting, a dated file was fetched": (
        [(rke(2), 2, snapshot_at(10)), ("before-rebuild-20250101.db", 1, snapshot_at(20))],
        (20, 10),
    ),
    "compacting, a dated file of today": ([(rke(2), 2, snapshot_at(10)), ("x-20270115.db", 1, snapshot_at(20))], 20),
    "compacting, a fixed date": (
        [("k8s-20240115-Thu.db", 25, snapshot_at(10)), ("k8s-20240115-Fri.db", 1, snapshot_at(20))],
        20,
    ),
    "compacted before the write": (
        [("a.db", 2, snapshot_at(10)), ("b.db", 1, snapshot_of({20: (b"key", b"")}, compacted=9))],
        (20, 10),
    ),
}


@pytest.fixture
def cluster(tmp_path, monkeypatch, capsys):
    return BackedUpCluster(tmp_path, monkeypatch, capsys)


def lay_out(cluster, files):
    for name, hours, data in files:
        cluster.store("etcd1", name, data)
        os.utime(cluster.path_of("etcd1", name), (NOW - hours * HOUR,) * 2)


def restore(cluster, wanted, **more):
    survey = cluster.survey()
    finder = SnapshotFinder(survey.fleet, cluster, Quiet(), ignore_progress, survey=survey, **more)
    return finder.find_and_fetch(wanted, cluster.directory)[1].content.revision


def type_each(cluster, advice):
    return tuple(restore(cluster, shlex.split(line)[-1]) for line in re.findall("`([^`]*)`", advice))


@pytest.mark.parametrize("place", ["node", "bucket"])
@pytest.mark.parametrize("case", DIRECTORIES)
def test_every_command_finds_the_same_latest_or_the_same_doubt(cluster, monkeypatch, case, place):
    files, expected = DIRECTORIES[case]
    if place == "node":
        lay_out(cluster, files)
    else:
        bucket, cluster.s3 = MemoryBucket(monkeypatch), SETTINGS
        for name, hours, data in files:
            bucket.add(name, data, at=NOW - hours * HOUR)
    is_doubtful = isinstance(expected, tuple)
    assert type_each(cluster, cluster.advice().advice) == (expected if is_doubtful else (expected,))
    if is_doubtful:
        with pytest.raises(Refused, match=r"unknown which .*revision \d+, .* UTC, \d+ key.* UTC, \d+ key") as refusal:
            restore(cluster, "latest")
        assert type_each(cluster, refusal.value.hint) == expected
    else:
        assert restore(cluster, "latest") == expected
    survey = cluster.survey()
    rows = list_snapshots(survey.fleet, cluster, downloads=len(files), seeks_latest=True).rows
    assert [row.revision for row in rows if row.newest] == ([] if is_doubtful else [expected])
    if place == "node":
        code, listed = cluster.type("list --no-loss")
        assert code == 0
        assert ("unknown which" in listed) == is_doubtful
        assert ("(newest)" in listed) == (not is_doubtful)
        assert cluster.check() == []


def test_a_time_in_the_future_does_not_put_a_snapshot_after_its_rival(cluster):
    lay_out(cluster, [("old.db", 50, leased(900, -9000)), *nights(2)])
    with pytest.raises(Refused, match="unknown which") as refusal:
        restore(cluster, "latest")
    assert type_each(cluster, refusal.value.hint) == (900, 99)


@pytest.fixture
def ask(cluster, monkeypatch):
    """Return a function that restores `latest` after a wipe, with these answers on the terminal."""
    lay_out(cluster, DIRECTORIES["wiped"][0])

    def restore_with(*answers, yes=None):
        monkeypatch.setattr("sys.stdin.isatty", lambda: bool(answers))
        typed = iter(answers)
        monkeypatch.setattr("fleetrecover.cli.questions._prompt_for_line", lambda _: next(typed))
        options = RestoreOptions("latest", dead=frozenset({"etcd3"}), replace_living=True)
        return restore(cluster, "latest", choose=lambda latest: ask_which_is_latest(latest, options, yes))

    return restore_with


def test_on_a_terminal_the_operator_chooses(ask, capsys):
    assert (ask("1"), ask("yes", "2")) == (90, 1)
    assert "snapshot restore a.db@etcd1 --replace-living --dead etcd3" in " ".join(capsys.readouterr().err.split())
    with pytest.raises(NotConfirmed):
        ask("")


@pytest.mark.parametrize(("answers", "yes"), [((), None), (("1",), "prod")], ids=["no terminal", "--yes"])
def test_a_script_is_refused_and_gets_both_commands(ask, answers, yes):
    with pytest.raises(Refused) as refusal:
        ask(*answers, yes=yes)
    assert refusal.value.hint.count("--replace-living --dead etcd3`") == 2
