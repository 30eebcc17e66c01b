"""A snapshot with data that a run gave up outlives its maker's retention, and hosts do not prune each other's files."""

from __future__ import annotations

import shlex

import pytest

from tests.fakes.backups import HOUR, TOP, BackedUpCluster, stamp


@pytest.fixture
def cluster(tmp_path, monkeypatch, capsys):
    return BackedUpCluster(tmp_path, monkeypatch, capsys)


def take(cluster, form="%Y-%m-%dT%H:%M:%SZ_etcd", host="etcd1"):
    """Return the name, the revision and the time of a new snapshot."""
    cluster.now += HOUR
    cluster.write()
    cluster.store(host, stamp(cluster.now, form))
    return stamp(cluster.now, form), cluster.revision, cluster.now


def test_only_the_snapshot_ahead_is_kept_named_and_listed_until_it_is_deleted(cluster):
    take(cluster)
    _, *restored = take(cluster)
    ahead, revision, _ = take(cluster)
    assert ahead in cluster.restore(*restored)
    assert cluster.kept_files() == {ahead}
    cluster.path_of("etcd1", ahead).unlink()
    assert cluster.latest_revision() == revision
    take(cluster)
    assert cluster.type("prune --keep 1 --yes prod")[0] == 0
    kept = f"rke/fleetrecover/kept/{ahead}"
    assert f"stays until you delete {TOP}/{kept}" in cluster.type("list --no-loss")[1]
    (cluster.directory / "etcd1" / kept).unlink()
    assert ahead not in cluster.type("list --no-loss")[1]


def test_a_restore_of_the_latest_keeps_and_says_nothing(cluster):
    take(cluster)
    assert cluster.restore(*take(cluster)[1:]) == ""
    assert not cluster.kept_files()


def test_a_name_that_a_job_uses_again_is_kept_under_another(cluster):
    _, *restored = take(cluster)
    take(cluster, "nightly.db")
    cluster.restore(*restored)
    [kept] = cluster.kept_files()
    assert kept.endswith("-nightly.db")
    assert cluster.restore(*restored) == "", "it is named by the run that gave it up"


def test_without_a_link_the_ending_says_when_the_file_goes_and_how_to_copy_it(cluster, monkeypatch):
    run_script = cluster.run_script
    no_link = "ln() { echo 'Invalid cross-device link' >&2; return 1; }\n"
    monkeypatch.setattr(cluster, "run_script", lambda host, script, sent=b"": run_script(host, no_link + script, sent))
    _, *restored = take(cluster)
    ahead, _, taken = take(cluster)
    ending = cluster.restore(*restored)
    assert f"RKE deletes {ahead} after {stamp(taken + 72 * HOUR, '%Y-%m-%d %H:%M')} UTC" in ending
    assert not cluster.kept_files()
    typed = run_script("etcd1", shlex.split(ending.split("`")[1])[-1])
    assert typed.returncode == 0
    assert cluster.kept_files() == {ahead}


@pytest.mark.parametrize("shared", ["rke/snapshots", "rke"])
def test_a_schedule_is_refused_where_hosts_share_its_files(cluster, shared):
    own = cluster.directory / "etcd2" / shared
    own.rename(own.with_name("aside"))
    own.symlink_to(cluster.directory / "etcd1" / shared)
    code, said = cluster.type("schedule")
    assert (code, "etcd1 and etcd2 share the directory" in said) == (20, True)
    assert not [path for path in (cluster.directory / "etcd1/rke").rglob("*") if path.is_file()]


@pytest.mark.parametrize(
    ("form", "code", "left"), [("%Y-%m-%dT%H:%M:%SZ_etcd", 20, 3), ("rke_etcd_snapshot_%Y-%m-%dT%H:%M:%SZ.zip", 0, 1)]
)
def test_on_a_share_only_a_series_with_one_file_for_all_hosts_is_pruned(cluster, form, code, left):
    cluster.path_of("etcd2", "").rmdir()
    cluster.path_of("etcd2", "").symlink_to(cluster.path_of("etcd1", ""))
    for _ in range(3):
        take(cluster, form)
    assert (cluster.type("prune --keep 1 --yes prod")[0], len(cluster.files())) == (code, left)
