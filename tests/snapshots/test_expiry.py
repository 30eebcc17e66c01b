"""`prune` keeps what any of four orders keeps, and the last snapshot from before a wipe."""

from dataclasses import replace
from datetime import UTC, datetime

import pytest

from fleetrecover.etcd.recent_writes import RecentWrites
from fleetrecover.snapshots.catalogue import make_catalogue
from fleetrecover.snapshots.copies import SnapshotCopy, SnapshotState
from fleetrecover.snapshots.prune import select_expired_snapshots
from tests.fakes.backups import DAY, BackedUpCluster, stamp
from tests.fakes.bucket import SETTINGS, MemoryBucket
from tests.snapshots.files import snapshot_at, uncompacted


def at(text):
    return datetime.fromisoformat(f"2027-01-{text}").replace(tzinfo=UTC)


def file(name, written, revision=1, **more):
    return SnapshotCopy(
        "etcd1", f"/s/{name}", name, 1, at(written).timestamp(), SnapshotState.WHOLE, None, name, 1, revision, **more
    )


def expired(files, count, days=0):
    pruning = select_expired_snapshots(make_catalogue(files), count, days * 86400, at("20T00:00"))
    return sorted(row.names[0] for row in (*pruning.rows, *pruning.by_hand))


def leased(name, written, revision, renewed):
    return file(name, written, revision, recent=RecentWrites(renewed=at(renewed).timestamp()))


def test_the_latest_by_time_by_file_and_by_revision_all_stay():
    files = [
        leased("etcd-1.db", "12T00:00", 2, "18T00:00"),
        leased("etcd-2.db", "19T00:00", 3, "11T00:00"),
        leased("etcd-3.db", "10T00:00", 9, "10T00:00"),
        leased("etcd-4.db", "09T00:00", 8, "09T00:00"),
        leased("etcd-5.db", "08T00:00", 1, "08T00:00"),
    ]
    assert expired(files, 1) == ["etcd-4.db", "etcd-5.db"]
    assert expired(files, 2) == ["etcd-5.db"]
    assert expired(files, 1, days=11) == ["etcd-5.db"]


def test_without_leases_the_last_name_stays_though_it_was_copied_first_and_has_a_lower_revision():
    files = [file("etcd-03.db", "10T00:00", 5), file("etcd-02.db", "11T00:00", 4), file("etcd-01.db", "12T00:00", 9)]
    assert expired(files, 1) == ["etcd-02.db"]


def test_names_are_one_series_only_if_they_differ_in_nothing_but_digits():
    nightly = [file(f"nightly-202701{day}.db", f"{day}T02:00", revision=day) for day in (17, 18, 19)]
    others = [file(name, "02T02:00") for name in ("monthly-202701.db", "nightly-2027011.db", "before-upgrade.db")]
    assert expired([*nightly, *others], 2) == ["nightly-20270117.db"]


def test_a_local_time_west_of_utc_does_not_age_a_snapshot():
    files = [file(f"etcd-20270119{hour - 8:02}00.db", f"19T{hour:02}:00", revision=hour) for hour in (10, 13, 16, 19)]
    assert expired(files, 1, days=0.5) == [files[0].name]


def test_a_kept_snapshot_without_a_mark_stays_and_does_not_displace_the_latest_data():
    kept = file("etcd-20270101-0200.db", "01T02:00", revision=900, is_kept=True)
    misdated, latest = file("etcd-20270102-0200.db", "02T02:00", revision=7), file("etcd-20270103-0200.db", "03T02:00")
    assert expired([kept, misdated, latest], 1) == []
    assert select_expired_snapshots(make_catalogue([kept, latest]), 1, 0, at("20T00:00"), revision=1000).ahead == ()


def test_a_snapshot_stays_if_any_of_its_copies_is_kept():
    original = file("etcd-20270101-0200.db", "01T02:00")
    latest = file("etcd-20270103-0200.db", "03T02:00", revision=7)
    assert expired([original, replace(original, is_kept=True), latest], 1) == []


def test_without_an_age_a_snapshot_from_the_future_expires_by_the_count_alone():
    future, latest = file("etcd-20270125-0200.db", "25T02:00"), file("etcd-20270119-0200.db", "19T02:00", revision=7)
    assert expired([future, latest], 1) == [future.name]


def test_a_host_that_has_missed_rounds_keeps_no_older_ones_for_that():
    rounds = [file(f"etcd-202701{day}-0200.db", f"{day}T02:00", revision=day) for day in (11, 12, 13)]
    behind = replace(rounds[0], node="etcd2")
    assert expired([behind, *rounds], 1) == [each.name for each in rounds[:2]]
    late_host = [replace(each, node="etcd2") for each in rounds] + [rounds[0], rounds[1]]
    assert expired(late_host, 1) == [each.name for each in rounds[:2]]


def test_hosts_keep_their_own_latest_only_if_each_has_a_name_that_the_other_lacks():
    first, second, third = (file(f"etcd-202701{day}-0200.db", f"{day}T02:00", revision=day) for day in (11, 12, 13))
    on_etcd2 = [replace(each, node="etcd2") for each in (first, second, third)]
    assert expired([*on_etcd2, second], 1) == expired([first, second, third, on_etcd2[1]], 1) != []
    assert len(expired([first, second, third, on_etcd2[1]], 1)) == 2
    renamed = replace(on_etcd2[1], name="etcd-20270112-0201.db")
    assert expired([first, second, third, renamed], 1) == [first.name]


@pytest.fixture
def cluster(tmp_path, monkeypatch, capsys):
    return BackedUpCluster(tmp_path, monkeypatch, capsys, hosts=1)


def save_and_prune(cluster, data):
    cluster.now += DAY
    name = stamp(cluster.now, "rke_etcd_snapshot_%Y-%m-%dT%H:%M:%SZ")
    cluster.store("etcd1", name, data)
    assert cluster.type("prune --keep 1 --yes prod")[0] == 0
    return name


@pytest.mark.parametrize(
    ("following", "stays"),
    [
        pytest.param(uncompacted(30, b"wiped"), True, id="another write at its revision"),
        pytest.param(snapshot_at(10), True, id="a lower revision"),
        pytest.param(uncompacted(30), False, id="the same history"),
        pytest.param(uncompacted(19), False, id="a follower that lags"),
        pytest.param(snapshot_at(30), False, id="its write is only compacted"),
    ],
)
def test_the_last_snapshot_from_before_a_wipe_outlives_the_one_that_shows_the_wipe(cluster, following, stays):
    save_and_prune(cluster, uncompacted(15))
    before = save_and_prune(cluster, uncompacted(20))
    save_and_prune(cluster, following)
    save_and_prune(cluster, snapshot_at(40))
    last = save_and_prune(cluster, snapshot_at(50))
    assert cluster.files() == ({before, last} if stays else {last})


def test_a_snapshot_stays_while_the_next_one_cannot_be_compared_with_it(cluster, monkeypatch):
    before = save_and_prune(cluster, uncompacted(20))
    with monkeypatch.context() as patch:
        patch.setattr("fleetrecover.snapshots.wipes.look_up_writes", lambda _store, row, _others: row)
        save_and_prune(cluster, uncompacted(30))
    assert before in cluster.files()
    last = save_and_prune(cluster, uncompacted(40))
    assert cluster.files() == {last}


@pytest.mark.parametrize(("history", "stays"), [(b"wiped", True), (b"first", False)])
def test_the_last_upload_from_before_a_wipe_stays(cluster, monkeypatch, history, stays):
    bucket, cluster.s3 = MemoryBucket(monkeypatch), SETTINGS
    names = []
    for revision, data in ((20, uncompacted(20)), (30, uncompacted(30, history)), (40, snapshot_at(40))):
        cluster.now += DAY
        names.append(stamp(cluster.now, "rke_etcd_snapshot_%Y-%m-%dT%H:%M:%SZ.zip"))
        facts = {"cluster": "prod", "cluster-id": "9", "revision": str(revision), "sha256": data[-32:].hex()}
        bucket.add(names[-1], data, at=cluster.now, metadata={f"fleetrecover-{key}": facts[key] for key in facts})
        assert cluster.type("prune --keep 1 --yes prod")[0] == 0
    assert list(bucket.objects) == [names[0]] * stays + [names[2]]
