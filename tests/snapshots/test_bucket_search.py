"""Other clusters' uploads in the same folder neither hide ours nor count as ours, and cost few downloads."""

import pytest

from tests.fakes.backups import HOUR, BackedUpCluster, stamp
from tests.fakes.bucket import SETTINGS, MemoryBucket
from tests.snapshots.files import snapshot_at

OURS, THEIRS = snapshot_at(10), snapshot_at(99, "https://10.9.9.9:2380", member_id=77)
RKE = "%Y-%m-%dT%H:%M:%SZ_etcd"


@pytest.fixture
def cluster(tmp_path, monkeypatch, capsys):
    made = BackedUpCluster(tmp_path, monkeypatch, capsys)
    made.s3, made.bucket = SETTINGS, MemoryBucket(monkeypatch)
    return made


def rancher(cluster_id):
    return f"c-{cluster_id}-rs-b4k7x_%Y-%m-%dT%H:%M:%SZ"


def upload(cluster, form, data, seconds_ago):
    name = stamp(cluster.now - seconds_ago, form)
    cluster.bucket.add(name, data, at=cluster.now - seconds_ago)
    return name


def upload_others(cluster, forms, each=3):
    for place, form in enumerate(forms * each):
        upload(cluster, form, THEIRS, 60 + place)


def test_without_files_on_the_nodes_one_download_settles_a_series(cluster):
    ours = upload(cluster, rancher("ours"), OURS, 3 * HOUR)
    upload_others(cluster, [*map(rancher, "abc"), "etcd-snapshot-node-%s", "theirs-%Y%m%d-%H%M%S"])
    assert ours in cluster.advice().message
    assert len(cluster.bucket.downloads) == 6


@pytest.mark.parametrize(("form", "others"), [(RKE, [RKE] * 12), (rancher("ours"), list(map(rancher, range(12))))])
def test_the_names_on_the_nodes_lead_to_ours_and_a_second_check_downloads_nothing(cluster, form, others):
    cluster.store("etcd1", upload(cluster, form, OURS, 3 * HOUR), OURS)
    upload_others(cluster, others)
    assert not cluster.check()
    assert 0 < len(cluster.bucket.downloads) < 10
    cluster.bucket.downloads.clear()
    assert not cluster.check()
    assert not cluster.bucket.downloads


def test_an_object_that_was_replaced_is_verified_again(cluster):
    upload(cluster, "nightly", OURS, HOUR)
    assert not cluster.check()
    upload(cluster, "nightly", OURS[:-1] + b"!", 60)
    assert [finding.code for finding in cluster.check()] == ["no-snapshot"]


def test_a_search_that_was_cut_short_says_so(cluster):
    upload(cluster, rancher("ours"), OURS, 3 * HOUR)
    upload_others(cluster, list(map(rancher, range(12))), each=1)
    assert "cut short" in cluster.advice().message
    assert ["cut short" in finding.message for finding in cluster.check()] == [True]


def test_another_clusters_upload_under_our_names_does_not_pass_the_check(cluster):
    cluster.store("etcd1", upload(cluster, RKE, THEIRS, HOUR), OURS)
    assert [finding.code for finding in cluster.check()] == ["no-snapshot"]
