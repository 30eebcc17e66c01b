"""The bucket as a snapshot store, against a real S3 server on loopback."""

import base64
import hashlib
import os
import sys
import tracemalloc
from dataclasses import replace
from datetime import UTC, datetime

import pytest

from fleetrecover.errors import InputError, Refused
from fleetrecover.model import Fleet, Host
from fleetrecover.snapshots.bucket import PART, BucketStore, build_upload_metadata, fetch_snapshot_from_s3
from fleetrecover.snapshots.catalogue import select_snapshot
from fleetrecover.snapshots.copies import SnapshotState
from fleetrecover.snapshots.findings import snapshot_finding
from fleetrecover.snapshots.listing import bucket_listing_error, list_snapshots
from fleetrecover.snapshots.prune import select_expired_uploads
from fleetrecover.snapshots.store import StoreError, fetch_first_readable_copy
from fleetrecover.snapshots.transfer import extract_and_inspect_db, ignore_progress, sha256_of
from tests.fakes.local import LocalTransport
from tests.fakes.surveys import node, survey
from tests.snapshots.files import rke_zip, snapshot
from tests.snapshots.s3 import cutting, serving

pytestmark = pytest.mark.long


@pytest.fixture
def server(tmp_path, monkeypatch):
    with serving(tmp_path, monkeypatch) as running:
        yield running


def fleet_of(settings):
    return Fleet("prod", (), s3=settings)


def upload(server, tmp_path, day, cluster="prod", cluster_id=None):
    """Upload a snapshot as `snapshot save` does. Its revision grows with the day."""
    name = f"rke_etcd_snapshot_2020-01-{day:02}T00:00:00Z"
    path = tmp_path / f"{name}.zip"
    path.write_bytes(rke_zip(name, snapshot(day)))
    metadata = build_upload_metadata(cluster, extract_and_inspect_db(path, path.name, tmp_path / "db"), cluster_id)
    return BucketStore(server.settings, metadata=metadata).put(path, sha256_of(path))


def random_file(tmp_path, size):
    path = tmp_path / "big.zip"
    path.write_bytes(os.urandom(size))
    return path


def test_an_object_is_downloaded_again_only_if_it_was_replaced(server, tmp_path):
    def listed():
        moved = []
        [row] = list_snapshots(
            fleet_of(server.settings), LocalTransport(), progress=lambda *seen: moved.append(seen)
        ).rows
        return row.state, bool(moved)

    path = tmp_path / upload(server, tmp_path, 1).rpartition("/")[2]
    assert [listed(), listed()] == [(SnapshotState.WHOLE, True), (SnapshotState.WHOLE, False)]
    path.write_bytes(bytes(path.stat().st_size))
    store = BucketStore(server.settings)
    store.remove(store.files())
    store.put(path, sha256_of(path))
    assert listed() == (SnapshotState.UNREADABLE, True)


def test_an_upload_is_listed_and_restorable_by_name_and_by_url(server, tmp_path):
    url, fleet = upload(server, tmp_path, 1), fleet_of(server.settings)
    assert url == "s3://backups/prod/rke_etcd_snapshot_2020-01-01T00:00:00Z.zip"
    [row] = list_snapshots(fleet, LocalTransport()).rows
    assert (row.state, row.places) == (SnapshotState.WHOLE, ("s3://backups",))
    unread = select_snapshot(
        list_snapshots(fleet, LocalTransport(), downloads=0), "rke_etcd_snapshot_2020-01-01T00:00:00Z"
    )
    by_name = fetch_first_readable_copy(
        unread, {}, LocalTransport(), tmp_path, ignore_progress, BucketStore(server.settings)
    )
    assert by_name.path.read_bytes() == snapshot(1)
    assert fetch_snapshot_from_s3(fleet, LocalTransport(), url, tmp_path).attachments.rke_state == b"secrets"


def test_a_url_needs_no_table_in_the_inventory(server, tmp_path):
    """The endpoint then comes from AWS_ENDPOINT_URL, which the fixture points at its server."""
    (server.folder / "bare").write_bytes(snapshot())
    (server.folder / ".bare.members.json").write_bytes(b"{}")
    assert (
        fetch_snapshot_from_s3(fleet_of(None), LocalTransport(), "s3://backups/prod/bare", tmp_path).attachments.members
        == b"{}"
    )


def test_more_than_one_page_is_listed_and_only_the_latest_are_downloaded(server):
    for number in range(1005):
        (server.folder / f"etcd-snapshot-n1-{1_600_000_000 + number}").write_bytes(
            snapshot() if number > 1000 else b"x"
        )
    (server.folder / ".metadata").mkdir()
    (server.folder / ".metadata" / "of-k3s").write_text("{}")
    states = [file.state for file in BucketStore(server.settings).files()]
    assert states == [SnapshotState.WHOLE] * 3 + [SnapshotState.NOT_READ] * 1002


@pytest.mark.slow
def test_a_large_file_moves_in_parts_with_progress_and_bounded_memory(server, tmp_path):
    path, seen = random_file(tmp_path, 5 * PART + 1), []
    store = BucketStore(server.settings, lambda _, done, whole: seen.append((done, whole)))
    store.files()  # loads boto3's service model
    digest = sha256_of(path)
    tracemalloc.start()
    store.put(path, digest)
    peak = tracemalloc.get_traced_memory()[1]
    tracemalloc.stop()
    assert sha256_of(server.folder / "big.zip") == digest
    assert peak < 4 * PART
    assert len(seen) > 10 and seen[-1] == (5 * PART + 1,) * 2


def test_an_object_is_never_replaced(server, tmp_path):
    (server.folder / "big.zip").write_bytes(b"theirs")
    with pytest.raises(StoreError, match="already exists"):
        BucketStore(server.settings).put(random_file(tmp_path, 10), "")
    assert (server.folder / "big.zip").read_bytes() == b"theirs"


def test_an_upload_that_reads_back_wrong_is_deleted(server, tmp_path):
    with pytest.raises(StoreError, match="did not read back"):
        BucketStore(server.settings).put(random_file(tmp_path, 10), hashlib.sha256(b"other").hexdigest())
    assert BucketStore(server.settings).files() == []


@pytest.mark.slow
@pytest.mark.parametrize("size", [PART // 4, 2 * PART])
def test_a_cut_upload_leaves_no_object(server, tmp_path, size):
    path = random_file(tmp_path, size)
    with cutting(server.port, PART // 8, times=99) as endpoint, pytest.raises(StoreError, match=r"big\.zip: "):
        BucketStore(replace(server.settings, endpoint=endpoint)).put(path, sha256_of(path))
    assert BucketStore(server.settings, downloads=0).files() == []


@pytest.mark.slow
def test_a_cut_download_is_resumed_and_leaves_no_file_if_it_keeps_failing(server, tmp_path):
    path, target = random_file(server.folder, PART), tmp_path / "fetched"
    [file] = BucketStore(server.settings, downloads=0).files()
    with cutting(server.port, PART // 8, times=2) as endpoint:
        BucketStore(replace(server.settings, endpoint=endpoint)).fetch(file, target)
    assert sha256_of(target) == sha256_of(path)
    with cutting(server.port, PART // 8, times=99) as endpoint, pytest.raises(StoreError, match="broke off after"):
        BucketStore(replace(server.settings, endpoint=endpoint)).fetch(file, target)
    assert not target.exists()
    with cutting(server.port, PART // 8, times=99) as endpoint:
        [listed] = BucketStore(replace(server.settings, endpoint=endpoint)).files()
    assert listed.state == SnapshotState.NOT_READ
    assert "broke off" in listed.reason


@pytest.mark.parametrize(
    ("variable", "cause"),
    [("AWS_SECRET_ACCESS_KEY", "the secret key is wrong"), ("AWS_ACCESS_KEY_ID", "does not know the access key")],
)
def test_a_wrong_key_is_named_but_not_shown(server, monkeypatch, variable, cause):
    monkeypatch.setenv(variable, "mistyped")
    problem = bucket_listing_error(list_snapshots(fleet_of(server.settings), LocalTransport()))
    assert cause in problem and variable in problem
    assert "mistyped" not in problem and server.secret not in problem


@pytest.mark.parametrize(
    ("url", "cause"),
    [
        ("s3://other/x.zip", "the bucket does not exist"),
        ("s3://backups/x.zip", "no such object"),
        ("s3://backups", "does not name an object"),
    ],
)
def test_a_wrong_url_is_refused_and_leaves_no_file(server, tmp_path, url, cause):
    with pytest.raises(InputError, match=cause):
        fetch_snapshot_from_s3(fleet_of(server.settings), LocalTransport(), url, tmp_path)
    assert not (tmp_path / "fetched").exists()


def test_credentials_come_from_the_file_and_from_no_other_provider(server, tmp_path, monkeypatch):
    monkeypatch.delenv("AWS_ACCESS_KEY_ID")
    monkeypatch.delenv("AWS_SECRET_ACCESS_KEY")
    (tmp_path / "config").write_text(f"[default]\ncredential_process = touch {tmp_path}/asked\n")
    with pytest.raises(StoreError, match="no S3 credentials"):
        BucketStore(server.settings).files()
    assert not (tmp_path / "asked").exists()
    (tmp_path / "credentials").write_text(
        f"[ops]\naws_access_key_id = tester\naws_secret_access_key = {server.secret}\n"
    )
    monkeypatch.setenv("AWS_PROFILE", "ops")
    assert BucketStore(server.settings).files() == []


def test_the_servers_certificate_is_checked(tmp_path, monkeypatch):
    with serving(tmp_path, monkeypatch, tls=True) as server:
        assert BucketStore(server.settings).files() == []
        with pytest.raises(StoreError, match="CERTIFICATE_VERIFY_FAILED") as caught:
            BucketStore(replace(server.settings, ca_file=None)).files()
        assert "ca_file" in caught.value.hint
        with pytest.raises(StoreError, match="no such file"):
            BucketStore(replace(server.settings, ca_file=tmp_path / "none.pem")).files()


def test_without_boto3_the_extra_is_named(server, monkeypatch):
    monkeypatch.setitem(sys.modules, "botocore", None)
    with pytest.raises(StoreError, match="not installed") as caught:
        BucketStore(server.settings).files()
    assert "[s3]" in caught.value.hint


def test_prune_removes_only_our_own_uploads_for_this_cluster(server, tmp_path):
    ours = [upload(server, tmp_path, day) for day in (3, 4, 5)]
    upload(server, tmp_path, 2, cluster="staging")
    (server.folder / "2020-01-01T00:00:00Z_etcd.zip").write_bytes(rke_zip("2020-01-01T00:00:00Z_etcd", snapshot()))
    store, now = BucketStore(server.settings), datetime.now(UTC)
    assert select_expired_uploads(store, "prod", 1, 0, now, revision=1).rows == (), "they are ahead of the cluster"
    pruning = select_expired_uploads(store, "prod", 1, 0, now, revision=10**6)
    assert [row.first_copy.path for row in pruning.rows] == [ours[1], ours[0]]
    store.remove([row.first_copy for row in pruning.rows])
    assert sorted(file.time.day for file in store.files()) == [1, 2, 5]


def test_prune_removes_nothing_if_the_latest_upload_is_damaged(server, tmp_path):
    latest = [upload(server, tmp_path, day) for day in (1, 2)][-1]
    (server.folder / latest.rpartition("/")[2]).write_bytes(b"rot")
    with pytest.raises(Refused, match="the latest upload"):
        select_expired_uploads(BucketStore(server.settings), "prod", 1, 0, datetime.now(UTC), revision=10**6)


@pytest.mark.slow
def test_prune_tells_clusters_of_one_name_apart_and_keeps_uploads_without_an_id(server, tmp_path):
    urls = [upload(server, tmp_path, day, cluster_id=of) for day, of in enumerate((None, 8, 7, 8, 7), start=1)]
    pruning = select_expired_uploads(BucketStore(server.settings), "prod", 1, 0, datetime.now(UTC), 10**6, 7)
    assert [row.first_copy.path for row in pruning.rows] == [urls[2]]


@pytest.mark.slow
def test_another_clusters_uploads_are_not_advised_and_do_not_hide_this_clusters(server, tmp_path):
    """The test snapshots have one member, at http://1:2380."""
    here = survey(node(1))
    fleet, at_1 = fleet_of(server.settings), survey(replace(node(1), host=Host("etcd1", "1")))
    ours = upload(server, tmp_path, 1)
    listed = list_snapshots(fleet, LocalTransport(), survey=here, newest=2)
    assert (listed.youngest_intact, [row.is_from_other_cluster for row in listed.rows]) == (None, [True])
    assert "snapshot restore" not in snapshot_finding(listed, log_readable=False).advice
    for day in range(2, 7):
        theirs = tmp_path / f"rke_etcd_snapshot_2020-01-{day:02}T00:00:00Z.zip"
        theirs.write_bytes(b"never downloaded")
        BucketStore(server.settings, metadata={"fleetrecover-peers": "https://2:2380"}).put(theirs, sha256_of(theirs))
    assert list_snapshots(fleet, LocalTransport(), survey=at_1, newest=2).youngest_intact.first_copy.path == ours


@pytest.mark.slow
@pytest.mark.parametrize("size", [1000, 2 * PART])
def test_every_upload_has_the_checksum_that_object_lock_requires(server, tmp_path, size):
    path, store, sent = random_file(tmp_path, size), BucketStore(server.settings), []
    store._client.meta.events.register("before-send.s3", lambda request, **_: sent.append(request))
    store.put(path, sha256_of(path))
    data = path.read_bytes()
    assert [base64.b64decode(request.headers["Content-MD5"]) for request in sent if request.method == "PUT"] == [
        hashlib.md5(data[at : at + PART]).digest() for at in range(0, size, PART)
    ]
    assert store.put(path, sha256_of(path)).endswith("big.zip"), "the same bytes again finish a save"
