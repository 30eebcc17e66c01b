"""`latest` is this cluster's newest intact snapshot, in any time zone, a shared bucket or a crowded directory."""

import gzip
import itertools
import os
from dataclasses import replace
from datetime import UTC, datetime

import pytest

from fleetrecover.errors import InputError, Refused
from fleetrecover.model import Result
from fleetrecover.shell.base import TIMED_OUT
from fleetrecover.snapshots.finder import SnapshotFinder
from fleetrecover.snapshots.findings import snapshot_finding
from fleetrecover.snapshots.listing import list_snapshots, list_snapshots_at_path
from fleetrecover.snapshots.newest import RIVALS
from fleetrecover.snapshots.transfer import ignore_progress
from fleetrecover.survey.cache import ReadCache
from tests.fakes import surveys
from tests.fakes.bucket import SETTINGS, MemoryBucket
from tests.fakes.local import LocalTransport, Quiet
from tests.snapshots.files import leased_at, snapshot_at

NOW = datetime(2026, 3, 1, tzinfo=UTC)
THEIRS = snapshot_at(99, "https://10.9.9.9:2380", member_id=77)


@pytest.fixture
def survey(tmp_path):
    """One host that has lost its etcd and its data, and whose snapshots are in `tmp_path/node`."""
    (tmp_path / "node").mkdir()
    seen = surveys.survey(surveys.node(1, containers=()))
    return replace(seen, fleet=replace(seen.fleet, etcd=replace(seen.fleet.etcd, snapshots=str(tmp_path / "node"))))


def fetch_revision(survey, directory, wanted="latest"):
    finder = SnapshotFinder(
        replace(survey.fleet, s3=SETTINGS), LocalTransport(), Quiet(), ignore_progress, None, survey
    )
    return finder.find_and_fetch(wanted, directory)[1].content.revision


@pytest.mark.parametrize("later", [THEIRS, snapshot_at(30)[:-1] + b"!"], ids=["another cluster's", "damaged"])
@pytest.mark.parametrize(("on_node", "expected"), [(5, 10), (15, 15)])
def test_latest_skips_later_objects_that_are_not_ours_and_intact(
    survey, tmp_path, monkeypatch, later, on_node, expected
):
    bucket = MemoryBucket(monkeypatch)
    bucket.add("ours", snapshot_at(10), at=100)
    for number in range(5):
        bucket.add(f"later-{number}", later, at=200 + number)
    (tmp_path / "node/mine").write_bytes(snapshot_at(on_node))
    os.utime(tmp_path / "node/mine", (on_node * 10,) * 2)
    assert fetch_revision(survey, tmp_path) == expected


@pytest.mark.parametrize(("has_leases", "downloads"), [(True, 6), (False, 9)])
def test_in_a_large_bucket_the_leases_end_the_search_and_without_them_it_asks(
    survey, tmp_path, monkeypatch, has_leases, downloads
):
    bucket = MemoryBucket(monkeypatch)
    for at in range(10, 30):
        bucket.add(f"etcd-{at}.db", leased_at(at, at * 100 - 5) if has_leases else snapshot_at(at), at=at * 100)
    if has_leases:
        assert fetch_revision(survey, tmp_path) == 29
    else:
        with pytest.raises(Refused, match=r"etcd-29.db .* s3://backups/etcd-20.db, which was not read"):
            fetch_revision(survey, tmp_path)
    assert len(set(bucket.downloads)) == downloads


def test_an_upload_of_a_file_on_the_nodes_is_not_downloaded(survey, tmp_path, monkeypatch):
    bucket, name = MemoryBucket(monkeypatch), "2026-02-28T19:00:00Z_etcd"
    bucket.add(name, snapshot_at(10), at=NOW.timestamp())
    (tmp_path / "node" / name).write_bytes(snapshot_at(10))
    assert (fetch_revision(survey, tmp_path), bucket.downloads) == (10, [])


def save_hourly(directory, *contents):
    """Write the snapshots under RKE's names, the oldest first."""
    names = [f"2026-02-28T{hour:02}:00:00Z_etcd" for hour in range(len(contents))]
    for name, content in zip(names, contents, strict=True):
        (directory / name).write_bytes(content)
    return names


@pytest.mark.parametrize(
    ("contents", "verified"),
    [
        pytest.param(list(map(snapshot_at, range(10, 18))), [17], id="one history"),
        pytest.param(list(map(snapshot_at, (10, 11, 12, 2, 3))), [3, 12], id="a wipe"),
        pytest.param([snapshot_at(10), snapshot_at(11), THEIRS], [99, 11], id="another cluster's is the newest"),
        pytest.param([snapshot_at(10), snapshot_at(11), snapshot_at(12)[:-1] + b"!"], [11], id="a damaged one"),
    ],
)
def test_the_search_for_the_latest_verifies_only_files_that_may_be_it(survey, tmp_path, contents, verified):
    save_hourly(tmp_path / "node", *contents)
    rows = list_snapshots(survey.fleet, LocalTransport(), newest=RIVALS, seeks_latest=True).rows
    assert [row.revision for row in rows if row.is_intact] == verified
    assert len(rows) == min(len(contents), RIVALS)


def test_the_upload_of_a_file_that_was_only_peeked_at_is_not_downloaded(survey, tmp_path, monkeypatch):
    bucket, contents = MemoryBucket(monkeypatch), [snapshot_at(10), snapshot_at(11)]
    for name, content in zip(save_hourly(tmp_path / "node", *contents), contents, strict=True):
        bucket.add(name, content, at=NOW.timestamp())
    assert fetch_revision(survey, tmp_path) == 11
    assert not bucket.downloads


def test_an_object_that_cannot_be_downloaded_is_no_rival_of_a_later_snapshot(survey, tmp_path, monkeypatch):
    bucket = MemoryBucket(monkeypatch)
    bucket.add("archived", leased_at(10, 90), at=100)
    bucket.add("newer", leased_at(20, 190), at=200)
    bucket.denied.add("archived")
    assert fetch_revision(survey, tmp_path) == 20


def test_a_snapshot_called_latest_is_restored_by_that_name(survey, tmp_path):
    (tmp_path / "node/latest.gz").write_bytes(gzip.compress(snapshot_at(5)))
    (tmp_path / "node/newer").write_bytes(snapshot_at(9))
    assert fetch_revision(survey, tmp_path) == 5


def test_another_clusters_object_is_fetched_only_by_name(survey, tmp_path, monkeypatch):
    MemoryBucket(monkeypatch).add("theirs", THEIRS, at=100)
    with pytest.raises(InputError, match="this cluster's ids"):
        fetch_revision(survey, tmp_path)
    assert fetch_revision(survey, tmp_path, "theirs") == 99


def test_latest_does_not_pass_over_an_object_that_cannot_be_downloaded(survey, tmp_path, monkeypatch):
    bucket = MemoryBucket(monkeypatch)
    bucket.add("older", snapshot_at(10), at=100)
    bucket.add("newer", snapshot_at(20), at=200)
    bucket.denied.add("newer")
    with pytest.raises(Refused, match="access is denied"):
        fetch_revision(survey, tmp_path)


@pytest.mark.parametrize(("limit", "listed", "cut"), [(3, ["b b", "c", "a"], ()), (2, ["b b", "c"], ("etcd1",))])
def test_a_cut_listing_says_so_and_has_the_newest_files(survey, tmp_path, monkeypatch, limit, listed, cut):
    monkeypatch.setattr("fleetrecover.shell.snapshots.MAX_FILES", limit)
    for at, name in enumerate(["a", "c", "b b"], 2):
        (tmp_path / "node" / name).write_bytes(snapshot_at(at))
        os.utime(tmp_path / "node" / name, (at, at))
    found = list_snapshots(survey.fleet, LocalTransport())
    assert ([row.names[0] for row in found.rows], found.cut) == (listed, cut)
    [oldest] = list_snapshots_at_path(survey.fleet, LocalTransport(), f"etcd1:{tmp_path}/node/a").rows
    assert oldest.first_copy.revision == 2


def test_a_file_from_the_future_does_not_hide_the_newest_one(survey, tmp_path):
    for name, at in (("wrong", 4_000_000_000), ("right", 1000)):
        (tmp_path / "node" / name).write_bytes(snapshot_at(at))
        os.utime(tmp_path / "node" / name, (at, at))
    assert list_snapshots(survey.fleet, LocalTransport(), newest=1).youngest_intact.names == ("right",)


class Stalling(LocalTransport):
    """Lets the listings time out for which `stalls(host, command)` holds, and records their timeouts."""

    def __init__(self, stalls):
        super().__init__()
        self.stalls, self.waited = stalls, []

    def run(self, host, command, sent):
        if command.name == "snapshot-listing" and self.stalls(host, command):
            self.waited.append(command.timeout)
            return Result(command, TIMED_OUT, b"", b"")
        return super().run(host, command, sent)


def test_a_dead_mount_is_waited_for_once_and_briefly_if_a_wal_is_readable(survey):
    transport, cache = Stalling(lambda *_: True), ReadCache()
    for _ in range(2):
        found = list_snapshots(survey.fleet, transport, newest=2, above=10, cache=cache)
    assert (
        f"etcd1: listing {survey.fleet.etcd.snapshots} timed out" in snapshot_finding(found, log_readable=True).message
    )
    assert len(transport.waited) == 1
    list_snapshots(survey.fleet, transport, newest=2, cache=cache)  # without a WAL, the snapshots are needed
    assert transport.waited[1] > transport.waited[0]


def test_a_restore_does_not_pass_over_a_file_that_was_listed_but_cannot_be_opened(survey, tmp_path):
    (tmp_path / "node/newer").write_bytes(snapshot_at(10))
    listings = itertools.count()
    second_listing = Stalling(lambda *_: next(listings) > 0)
    finder = SnapshotFinder(survey.fleet, second_listing, Quiet(), ignore_progress, None, survey)
    with pytest.raises(Refused, match="a host could not be listed"):
        finder.find_and_fetch("latest", tmp_path)
    transport = Stalling(lambda _, command: "only=newer" in command.script)
    with pytest.raises(Refused, match="newer@etcd1 could not be read"):
        replace(finder, transport=transport).find_and_fetch("newer", tmp_path)
