"""`latest` is this cluster's newest intact snapshot, in any time zone, a shared bucket or a crowded directory."""

import os
from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest

from fleetrecover.errors import InputError, Refused
from fleetrecover.model import Result
from fleetrecover.shell.base import TIMED_OUT
from fleetrecover.snapshots.catalogue import make_catalogue, select_snapshot, snapshot_finding
from fleetrecover.snapshots.finder import SnapshotFinder
from fleetrecover.snapshots.listing import list_snapshots, list_snapshots_at_path
from fleetrecover.snapshots.transfer import ignore_progress
from fleetrecover.survey.cache import ReadCache
from tests.fakes import surveys
from tests.fakes.bucket import SETTINGS, MemoryBucket
from tests.fakes.local import LocalTransport, Quiet
from tests.snapshots.files import snapshot_at
from tests.snapshots.test_prune import file

NOW = datetime(2026, 3, 1, tzinfo=UTC)
THEIRS = snapshot_at(99, "https://10.9.9.9:2380", member_id=77)


@pytest.mark.parametrize(
    ("hours_in_name", "zone", "revision", "is_latest"),
    [
        pytest.param(8, "", 20, True, id="east"),
        pytest.param(-8, "", 20, True, id="west"),
        pytest.param(-8, "", 5, False, id="copied today"),
        pytest.param(-48, "", 20, False, id="from before a rebuild"),
    ],
)
def test_a_file_just_written_is_the_latest_if_a_time_zone_and_its_revision_allow_it(
    hours_in_name, zone, revision, is_latest
):
    name = f"nightly-{NOW + timedelta(hours=hours_in_name):%Y%m%d-%H%M%S}{zone}"
    written = replace(file("etcd1", name), mtime=NOW.timestamp(), revision=revision)
    an_hour_ago = replace(file("etcd1", "2026-02-28T23:00:00Z_etcd"), revision=10)
    latest = select_snapshot(make_catalogue([an_hour_ago, written], now=NOW), "latest")
    assert (latest.first_copy == written) is is_latest


# Each file is a name, the hours since it was written, and a revision.
COPIED_BACK = {
    "from before a rebuild": ([("etcd-20260125-020000.db", 0, 9000), ("etcd-20260228-020000.db", 22, 500)], 500),
    "of another job": ([("upgrade-20260125.db", 0, 9000), ("2026-02-28T19:00:00Z_etcd", 5, 500)], 500),
    "from the night before": ([("etcd-20260227-020000.db", 0, 9000), ("etcd-20260228-020000.db", 22, 500)], 500),
    "beside a newer one west of UTC": (
        [("2026-02-28T19:00:00Z_etcd", 5, 100), ("etcd-20260228-140000.db", 2, 200), ("etcd-20260210-140000.db", 0, 9)],
        200,
    ),
    "no copy: another time zone": ([("etcd-20260228-190000.db", 5, 100), ("etcd-20260228-140000.db", 2, 200)], 200),
    "all of a job with a fixed date": (
        [("k8s-20240115-Fri.db", 0.2, 200), ("k8s-20240115-Thu.db", 0.1, 100), ("k8s-20240115-Wed.db", 0, 50)],
        200,
    ),
    "all of one day": ([("etcd-20260220-0010.db", 0, 100), ("etcd-20260220-later.db", 0.1, 200)], 200),
    "no copy: a wrong clock": ([("etcd-20260228-140000.db", 1, 200), ("etcd-20990101-000000.db", -640_000, 100)], 200),
}


@pytest.mark.parametrize("case", COPIED_BACK)
def test_a_later_date_in_the_same_name_shows_that_a_recent_file_is_an_old_copy(survey, tmp_path, case):
    files, expected = COPIED_BACK[case]
    for name, hours, revision in files:
        (tmp_path / "node" / name).write_bytes(snapshot_at(revision))
        os.utime(tmp_path / "node" / name, (NOW.timestamp() - hours * 3600,) * 2)
    assert fetch_revision(survey, tmp_path) == expected
    assert list_snapshots(survey.fleet, LocalTransport(), newest=1).newest_intact.first_copy.revision == expected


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
@pytest.mark.parametrize(("node_time", "expected"), [(50, 10), (150, 20)])
def test_latest_skips_later_objects_that_are_not_ours_and_intact(
    survey, tmp_path, monkeypatch, later, node_time, expected
):
    bucket = MemoryBucket(monkeypatch)
    bucket.add("ours", snapshot_at(10), at=100)
    for number in range(5):
        bucket.add(f"later-{number}", later, at=200 + number)
    (tmp_path / "node/mine").write_bytes(snapshot_at(20))
    os.utime(tmp_path / "node/mine", (node_time, node_time))
    assert fetch_revision(survey, tmp_path) == expected


def test_in_a_bucket_a_later_upload_does_not_overrule_the_names(survey, tmp_path, monkeypatch):
    bucket = MemoryBucket(monkeypatch)
    bucket.add("etcd-20260103-080000.db", snapshot_at(500), at=NOW.timestamp() - 1)
    bucket.add("etcd-20260103-020000.db", snapshot_at(9000), at=NOW.timestamp())
    assert fetch_revision(survey, tmp_path) == 500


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
    assert list_snapshots(survey.fleet, LocalTransport(), newest=1).newest_intact.names == ("right",)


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


def test_latest_does_not_pass_over_a_file_that_was_listed_but_cannot_be_opened(survey, tmp_path):
    for at, name in enumerate(["older", "newer"], 10):
        (tmp_path / "node" / name).write_bytes(snapshot_at(at))
        os.utime(tmp_path / "node" / name, (at, at))
    transport = Stalling(lambda _, command: "only=newer" in command.script)
    finder = SnapshotFinder(survey.fleet, transport, Quiet(), ignore_progress, None, survey)
    with pytest.raises(Refused, match="newer@etcd1 could not be read"):
        finder.find_and_fetch("latest", tmp_path)
