"""Every command finds the same newest snapshot, and says what it could not see or had to skip."""

import os
import shlex

import pytest

from fleetrecover.errors import Refused
from fleetrecover.flows import salvage
from fleetrecover.snapshots.finder import SnapshotFinder
from fleetrecover.snapshots.listing import list_snapshots
from fleetrecover.snapshots.transfer import ignore_progress
from fleetrecover.survey.cache import ReadCache
from tests.fakes.backups import DAY, HOUR, BackedUpCluster, stamp
from tests.fakes.local import Quiet
from tests.fakes.makers import certificates_tar
from tests.snapshots.files import leased_at, rke_zip, snapshot_at, uncompacted


@pytest.fixture
def cluster(tmp_path, monkeypatch, capsys):
    return BackedUpCluster(tmp_path, monkeypatch, capsys)


def store(cluster, hours_ago, data, form="etcd-%Y%m%dT%H%M%SZ.db", host="etcd1"):
    moment = cluster.now - hours_ago * HOUR
    path = cluster.path_of(host, stamp(moment, form))
    path.write_bytes(data)
    os.utime(path, (moment, moment))
    return path.name


def damaged(revision):
    return snapshot_at(revision)[:-1] + b"!"


def fetch(cluster, wanted):
    """Return the revision that a restore takes, and its notes."""
    survey, events, notes = cluster.survey(), Quiet(), []
    events.note = notes.append
    finder = SnapshotFinder(survey.fleet, cluster, events, ignore_progress, survey=survey)
    return finder.find_and_fetch(wanted, cluster.directory)[1].content.revision, notes


@pytest.mark.parametrize(
    "spoil", [damaged, lambda _: b"", lambda at: rke_zip("a", snapshot_at(at))[:200]], ids=["flipped", "empty", "cut"]
)
def test_damaged_latest_snapshots_are_reported_and_do_not_hide_an_intact_one(cluster, spoil):
    intact = store(cluster, 4, snapshot_at(10))
    *_, latest = (store(cluster, hours, spoil(30 - hours)) for hours in (3, 2, 1))
    assert intact in cluster.advice().message
    assert [latest in finding.message for finding in cluster.check()] == [True]
    revision, notes = fetch(cluster, "latest")
    assert (revision, len(notes)) == (10, 3)
    assert latest in notes[0]


@pytest.mark.parametrize(
    ("other", "is_named"),
    [(damaged(20), True), (damaged(5), False), (snapshot_at(5), False)],
    ids=["more", "less", "intact"],
)
def test_a_damaged_copy_is_named_if_it_has_more_data(cluster, other, is_named):
    name = store(cluster, 1, snapshot_at(10))
    store(cluster, 1, other, host="etcd2")
    revision, notes = fetch(cluster, name)
    assert (revision, [f"{name} on etcd2" in note for note in notes]) == (10, [True] * is_named)


WEEK = [f"k8s-20240115-{day}.db" for day in ("Tue", "Wed", "Thu", "Fri")]


def test_a_second_date_in_the_names_hides_the_latest_from_no_command(cluster):
    for revision, age in enumerate((49, 25, 1), 1):
        store(cluster, age, snapshot_at(revision), "k8s-20240115-etcd-%Y%m%d%H%M%S.db")
    assert fetch(cluster, "latest") == (3, [])
    assert fetch(cluster, shlex.split(cluster.advice().advice.split("`")[1])[-1])[0] == 3


def test_among_names_of_one_date_latest_passes_over_damaged_and_foreign_snapshots(cluster):
    store(cluster, 50, snapshot_at(10), "etcd-20260101-d.db")
    store(cluster, 27, snapshot_at(20), "etcd-20260101-c.db")
    store(cluster, 14, snapshot_at(99, "https://10.9.9.9:2380", member_id=77), "etcd-20260101-b.db")
    store(cluster, 1, damaged(30), "etcd-20260101-a.db")
    assert fetch(cluster, "latest")[0] == 20


@pytest.mark.parametrize(
    ("name_age", "file_age", "lease_age", "codes"),
    [
        pytest.param(28, 20, None, [], id="a local time west of UTC"),
        pytest.param(18, 26, None, ["snapshot-old"], id="a local time east of UTC"),
        pytest.param(9000, 1, None, [], id="a fixed date"),
        pytest.param(1, 1, 720, ["snapshot-old"], id="old data under a new name"),
        pytest.param(1, 1, 25.1, ["snapshot-old"], id="just too old"),
        pytest.param(30, 30, 24.9, [], id="the storage's clock is behind"),
        pytest.param(-5, -5, 1, [], id="the storage's clock is ahead"),
    ],
)
def test_check_goes_by_the_leases_and_else_by_the_file(cluster, name_age, file_age, lease_age, codes):
    data = snapshot_at(10) if lease_age is None else leased_at(10, cluster.now - lease_age * HOUR)
    store(cluster, file_age, data, stamp(cluster.now - name_age * HOUR, "etcd-%Y%m%d%H%M.db"))
    assert [finding.code for finding in cluster.check()] == codes


def test_check_opens_one_file_unless_that_is_a_copy_of_an_old_snapshot(cluster, monkeypatch):
    for age in (49, 25, 1):
        store(cluster, age, leased_at(100 - age, cluster.now - age * HOUR - 30))
    sent, run = [], cluster.run
    monkeypatch.setattr(
        cluster, "run", lambda host, command, data: sent.append(command.name) or run(host, command, data)
    )
    assert (cluster.check(), sent.count("snapshot-facts")) == ([], 1)
    store(cluster, 0.5, leased_at(900, cluster.now - 40 * DAY), "fetched.db")
    assert (cluster.check(), sent.count("snapshot-facts")) == ([], 2)


@pytest.mark.parametrize(
    "name", ["etcd-99991231-235959.db", "9999-12-31T23:59:59-05:00_etcd", "0001-01-01T00:00:00+08:00_etcd"]
)
def test_a_name_at_the_end_of_the_calendar_does_not_hide_the_other_snapshots(cluster, name):
    store(cluster, 30, uncompacted(10), name)
    store(cluster, 1, uncompacted(20), "nightly.db")
    assert cluster.check() == []
    assert cluster.latest_revision() == 20


@pytest.mark.parametrize("host", ["etcd1", "etcd2"])
def test_check_is_not_satisfied_by_a_new_copy_of_an_earlier_snapshot(cluster, host):
    store(cluster, 72, snapshot_at(20))
    store(
        cluster, 1, leased_at(10, cluster.now - 40 * DAY), stamp(cluster.now - 40 * DAY, "etcd-%Y%m%dT%H%M%SZ.db"), host
    )
    assert [finding.code for finding in cluster.check()] == ["snapshot-old"]


@pytest.mark.parametrize("copied", [0.5, 1], ids=["later", "at the job's time of day"])
def test_check_is_not_satisfied_by_a_copy_among_the_files_of_a_job_that_has_stopped(cluster, copied):
    for age, revision, name in zip((121, 97, 73, copied), (400, 450, 500, 10), WEEK, strict=True):
        store(cluster, age, leased_at(revision, cluster.now - (573 - revision) * HOUR), name)
    assert [finding.code for finding in cluster.check()] == ["snapshot-old"]


def test_a_new_copy_of_an_earlier_snapshot_does_not_hide_that_the_latest_is_damaged(cluster):
    store(cluster, 2, damaged(20), "etcd-%Y%m%d-%H%M%S.db")
    store(cluster, 0.5, leased_at(10, cluster.now - 8 * HOUR), stamp(cluster.now - 8 * HOUR, "etcd-%Y%m%d-%H%M%S.db"))
    assert [finding.code for finding in cluster.check()] == ["snapshot-unproven"]


def test_check_dates_a_new_copy_of_rkes_snapshot_by_its_name(cluster):
    store(cluster, 1, snapshot_at(10), stamp(cluster.now - 3 * DAY) + "_etcd")
    assert [finding.code for finding in cluster.check()] == ["snapshot-old"]


def test_a_host_that_was_not_listed_stops_a_restore_unless_the_host_or_path_is_given(cluster):
    name = store(cluster, 1, snapshot_at(10))
    cluster.unlistable = {"etcd2"}
    for wanted in ("latest", name, f"{name}@etcd2", "etcd2:/backups/x"):
        with pytest.raises(Refused, match=r"etcd2: listing .* timed out"):
            fetch(cluster, wanted)
    advice = cluster.advice()
    assert "etcd2: listing" in advice.message
    advised = shlex.split(advice.advice.split("`")[1])[-1]
    for wanted in (advised, f"{cluster.survey().fleet.etcd.snapshots}/{name}"):
        assert fetch(cluster, wanted)[0] == 10


def test_the_salvage_tries_todays_snapshot_before_those_from_the_future_and_skips_other_files(cluster):
    today = store(cluster, 2, snapshot_at(10))
    for number in range(1, 5):
        store(cluster, -number * 300 * DAY // HOUR, snapshot_at(number))
        store(cluster, 1, b"a checksum", f"{number}.sha256")
    store(cluster, 1, certificates_tar(), "certificates.tar.gz")
    rejected = []
    bases = salvage._fetch_newest_snapshots(cluster.survey(), cluster, ReadCache(), lambda *why: rejected.append(why))
    assert (next(bases).path.endswith(today), rejected) == (True, [])


def test_a_directory_full_of_archives_costs_a_recovery_from_a_wal_only_two_downloads(cluster, monkeypatch):
    ahead = store(cluster, 9, snapshot_at(20))
    for hours in range(1, 6):
        store(cluster, hours, certificates_tar() + bytes(hours), "logs-%Y%m%dT%H%M%SZ.tar.gz")
    sent, run = [], cluster.run
    monkeypatch.setattr(
        cluster, "run", lambda host, command, data: sent.append(command.name) or run(host, command, data)
    )
    survey = cluster.survey()
    found = list_snapshots(survey.fleet, cluster, survey=survey, newest=2, above=10, losses=False)
    assert ([row.names[0] for row in found.rows], sent.count("snapshot-fetch")) == ([ahead], 2)
