"""Every command finds the same newest snapshot, and says what it could not see or had to skip."""

import os
import re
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
from tests.snapshots.files import rke_zip, snapshot_at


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
    assert (revision, len(notes), latest in notes[0]) == (10, 3, True)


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


def test_the_advice_among_names_of_one_date_offers_the_highest_revision_too(cluster):
    for revision, (age, name) in enumerate(zip((73, 49, 25, 1), WEEK, strict=True), 1):
        store(cluster, age, snapshot_at(revision), name)
    advice = cluster.advice()
    assert "their order is unknown" in advice.message
    offered = re.search(r"after (\S+) was taken", advice.advice)[1]
    assert fetch(cluster, offered) == fetch(cluster, "latest") == (4, [])


def test_the_advice_shows_both_hosts_files_of_one_name(cluster):
    store(cluster, 1, snapshot_at(500), "nightly.db")
    store(cluster, 40 * 24, snapshot_at(9000), "nightly.db", host="etcd2")
    message = cluster.advice().message
    assert "The latest intact snapshot is nightly.db on etcd1" in message and "nightly.db on etcd2" in message


@pytest.mark.parametrize(
    ("ages", "is_unknown"), [((4, 2), True), ((14, 12), False)], ids=["the next morning", "on that day"]
)
def test_the_order_of_one_days_snapshots_is_known_if_they_were_written_on_that_day(cluster, ages, is_unknown):
    store(cluster, ages[0], snapshot_at(9000), "etcd-20270114-a.db")
    store(cluster, ages[1], snapshot_at(500), "etcd-20270114-b.db")
    assert ("their order is unknown" in cluster.advice().message) is is_unknown


def test_the_advice_speaks_of_no_date_in_names_that_have_none(cluster):
    store(cluster, 1, snapshot_at(9000), "before.db")
    store(cluster, 1, snapshot_at(500), "rebuilt.db")
    assert "The latest intact snapshot is rebuilt.db" in cluster.advice().message


def test_a_copy_under_a_name_without_a_date_is_as_old_as_its_original(cluster):
    store(cluster, 800, snapshot_at(9000))
    store(cluster, 6, snapshot_at(500))
    store(cluster, 0.1, snapshot_at(9000), "restore.db")
    assert fetch(cluster, "latest") == (500, [])


@pytest.mark.parametrize(
    ("earlier", "later", "written"),
    [
        pytest.param("etcd-20260101-020000.db", "etcd-20260101-080000.db", 7, id="six hours apart"),
        pytest.param("etcd-20260101-020000.db", "etcd-20260101-080000.db", 0.1, id="copied back"),
        pytest.param("k8s-20240115-a17.db", "k8s-20240115-a18.db", 0.1, id="numbered, and copied back"),
        pytest.param("etcd-20260101-before-rebuild.db", "etcd-20260101-rebuilt.db", 0.1, id="one day, and copied back"),
    ],
)
def test_recover_advises_the_later_snapshot_and_names_the_one_from_before_a_rebuild(cluster, earlier, later, written):
    store(cluster, written, snapshot_at(9000), earlier)
    store(cluster, 1, snapshot_at(500), later)
    advice = cluster.advice()
    assert earlier in advice.message
    assert fetch(cluster, shlex.split(advice.advice.split("`")[1])[-1])[0] == 500


@pytest.mark.parametrize("copied", [0.5, 0.98], ids=["later", "at the job's time of day"])
def test_a_snapshot_that_was_copied_back_among_a_jobs_files_is_not_advised(cluster, copied):
    for age, revision, day in ((49, 400, "Sat"), (25, 450, "Sun"), (1, 500, "Tue"), (copied, 9000, "Fri")):
        store(cluster, age, snapshot_at(revision), f"k8s-20240115-{day}.db")
    assert fetch(cluster, shlex.split(cluster.advice().advice.split("`")[1])[-1])[0] == 500


def test_among_names_of_one_date_latest_passes_over_damaged_and_foreign_snapshots(cluster):
    store(cluster, 50, snapshot_at(10), "etcd-20260101-d.db")
    store(cluster, 27, snapshot_at(20), "etcd-20260101-c.db")
    store(cluster, 14, snapshot_at(99, "https://10.9.9.9:2380", member_id=77), "etcd-20260101-b.db")
    store(cluster, 1, damaged(30), "etcd-20260101-a.db")
    assert fetch(cluster, "latest")[0] == 20


@pytest.mark.parametrize(
    ("zone", "file_age", "name_age", "codes"),
    [
        pytest.param(-8, 20, 28, [], id="west of UTC"),
        pytest.param(-8, 1, 34, ["snapshot-old"], id="a copy west of UTC"),
        pytest.param(-8, 19.9, 28, [], id="saved within ten minutes"),
        pytest.param(-8, 19.8, 28, ["snapshot-old"], id="copied after twelve minutes"),
        pytest.param(-8, 1, 31, ["snapshot-old"], id="a copy of a name in UTC"),
        pytest.param(-8, -0.5, 0.2, [], id="a name in UTC, and the storage's clock is ahead"),
        pytest.param(0, 20, 28, ["snapshot-old"], id="a copy in UTC"),
        pytest.param(8, 20, 12, [], id="east of UTC"),
        pytest.param(8, 26, 18, ["snapshot-old"], id="old east of UTC"),
        pytest.param(-8, -1, 8.2, [], id="the storage's clock is ahead"),
    ],
)
def test_check_reads_a_time_without_a_zone_in_the_hosts(cluster, zone, file_age, name_age, codes):
    cluster.more_facts = {"utc_offset": zone * HOUR}
    store(cluster, file_age, snapshot_at(10), stamp(cluster.now - name_age * HOUR, "etcd-%Y%m%d%H%M.db"))
    assert [finding.code for finding in cluster.check()] == codes


def test_check_calls_gos_zero_time_old_east_of_utc(cluster):
    cluster.more_facts = {"utc_offset": 8 * HOUR}
    store(cluster, 30, snapshot_at(10), "etcd-00010101-000000.db")
    assert [finding.code for finding in cluster.check()] == ["snapshot-old"]


@pytest.mark.parametrize(
    "name", ["etcd-99991231-235959.db", "9999-12-31T23:59:59-05:00_etcd", "0001-01-01T00:00:00+08:00_etcd"]
)
def test_a_name_at_the_end_of_the_calendar_does_not_hide_the_other_snapshots(cluster, name):
    store(cluster, 30, snapshot_at(10), name)
    store(cluster, 1, snapshot_at(20), "nightly.db")
    assert cluster.check() == []
    assert cluster.latest_revision() == 20


def test_check_takes_no_copy_west_of_utc_for_a_local_date(cluster):
    cluster.more_facts = {"utc_offset": -8 * HOUR}
    cluster.now -= 2 * HOUR
    store(cluster, 23, snapshot_at(10), "etcd-20270113.db")
    assert [finding.code for finding in cluster.check()] == ["snapshot-old"]


@pytest.mark.parametrize("host", ["etcd1", "etcd2"])
def test_check_is_not_satisfied_by_a_new_copy_of_an_earlier_snapshot(cluster, host):
    store(cluster, 72, snapshot_at(20))
    store(cluster, 1, snapshot_at(10), stamp(cluster.now - 40 * DAY, "etcd-%Y%m%dT%H%M%SZ.db"), host)
    assert [finding.code for finding in cluster.check()] == ["snapshot-old"]


@pytest.mark.parametrize("copied", [0.5, 1], ids=["later", "at the job's time of day"])
def test_check_is_not_satisfied_by_a_copy_among_the_files_of_a_job_that_has_stopped(cluster, copied):
    for age, revision, name in zip((121, 97, 73, copied), (400, 450, 500, 10), WEEK, strict=True):
        store(cluster, age, snapshot_at(revision), name)
    assert [finding.code for finding in cluster.check()] == ["snapshot-old"]


def test_a_new_copy_of_an_earlier_snapshot_does_not_hide_that_the_latest_is_damaged(cluster):
    store(cluster, 2, damaged(20), "etcd-%Y%m%d-%H%M%S.db")
    store(cluster, 0.5, snapshot_at(10), stamp(cluster.now - 8 * HOUR, "etcd-%Y%m%d-%H%M%S.db"))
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
