"""A snapshot is dated by the name that a person's job gives it, but that date alone neither chooses nor deletes it."""

from dataclasses import replace
from datetime import UTC, datetime

import pytest

from fleetrecover.snapshots.catalogue import (
    SnapshotCopy,
    SnapshotState,
    date_by_name,
    has_time_of_day,
    make_catalogue,
    parse_time_in_name,
    select_snapshot,
)
from fleetrecover.snapshots.prune import select_expired_snapshots


def at(text):
    return datetime.fromisoformat(f"2027-01-{text}").replace(tzinfo=UTC)


def file(name, written, revision=1, **more):
    return SnapshotCopy(
        "etcd1", f"/s/{name}", name, 1, at(written).timestamp(), SnapshotState.WHOLE, None, name, 1, revision, **more
    )


@pytest.mark.parametrize(
    ("name", "moment"),
    [
        ("etcd-snapshot-20270104.db", "04T00:00"),
        ("backup2027-01-04.db", "04T00:00"),
        ("etcd_20270104153007.db", "04T15:30:07"),
        ("etcd_202701041530.db", "04T15:30"),
        ("etcd-20270104-1530.db", "04T15:30"),
        ("etcd-2027-01-04_15-30.db", "04T15:30"),
        ("2027-01-04T15:30+02:00.db", "04T13:30"),
        ("20270104-10.20.0.5.db", "04T00:00"),
        ("20270104-2379.db", "04T00:00"),
        ("20260101-etcd-20270104-153007.db", "04T15:30:07"),
        *((name, None) for name in ("04-01-2027.db", "01042027.db", "20122026.db", "2027-0104.db", "20271304.db")),
        *((name, None) for name in ("etcd-3.5.16.db", "ip-10-0-20-11.db", "backup-2027010415.db", "120270104.db")),
    ],
)
def test_a_name_is_read_only_if_the_year_comes_first(name, moment):
    assert parse_time_in_name(name) == (moment and at(moment))
    assert has_time_of_day(name) == (moment not in (None, "04T00:00"))


@pytest.mark.parametrize(
    ("name", "written", "taken"),
    [
        ("20270104.db", "04T23:10", "04T23:10"),
        ("20270104.db", "03T20:00", "03T20:00"),  # east of UTC
        ("20270104.db", "05T00:00", "04T23:59:59"),  # west of UTC
        ("20270104.db", "05T11:59", "04T23:59:59"),
        ("20270104.db", "05T12:00", "04T00:00"),  # a copy
        ("20270104-1530.db", "04T15:30:40", "04T15:30:40"),
        ("20270104-1530.db", "04T15:31", "04T15:30"),
        ("20270104T1530Z.db", "04T15:30:40", "04T15:30:40"),
        ("20270104T1530Z.db", "04T15:29", "04T15:30"),
    ],
)
def test_the_time_of_the_file_counts_within_the_period_of_its_name(name, written, taken):
    assert date_by_name(name, at(written).timestamp()) == at(taken)


@pytest.mark.parametrize(
    ("name", "is_exact"),
    [
        ("2027-01-{}T02:00:00Z_etcd.zip", True),
        ("rke_etcd_snapshot_2027-01-{}T02:00:00+01:00.zip", True),
        ("c-f8r2m-ml-x7k2p_2027-01-{}T02-00-00Z.zip", True),
        ("fleetrecover-r_2027-01-{}T02:00:00Z", True),
        ("etcd-snapshot-cp1-17990000{}.zip", True),
        ("nightly_2027-01-{}T02:00:00Z.zip", False),
        ("2027-01-{}T02:00:00_etcd.zip", False),
        ("ticket-17990000{}", False),
    ],
)
def test_every_name_outranks_a_later_copy_but_only_an_exact_one_lets_it_expire(name, is_exact):
    earlier, later = file(name.format(11), "19T00:00", revision=9), file(name.format(12), "12T02:00", revision=5)
    catalogue = make_catalogue([earlier, later], now=at("20T00:00"))
    assert select_snapshot(catalogue, "latest") is catalogue.newest_intact
    assert catalogue.newest_intact.first_copy == later
    assert expired([earlier, later, file(name.format(13), "13T02:00", revision=10)], 1) == [
        each.name for each in (earlier, later) if is_exact or each is later
    ]


def test_the_revision_does_not_decide_between_names_without_a_time():
    files = [file("before-rebuild.db", "12T02:00", revision=900), file("current.db", "12T02:00")]
    assert select_snapshot(make_catalogue(files), "latest").first_copy == files[1]


def test_a_higher_revision_does_not_count_unless_a_witness_calls_it_the_newest():
    """After a restore without a raise, the snapshots from before it have the highest revisions."""
    given_up, latest = file("etcd-20270111.db", "11T02:00", revision=900), file("etcd-20270112.db", "12T02:00")
    assert select_snapshot(make_catalogue([given_up, latest]), "latest").first_copy == latest


@pytest.mark.parametrize("today", ["fleetrecover-m_2027-01-19T02:00:00Z.zip", "etcd-20270119.db", "snapshot.db"])
@pytest.mark.parametrize("copied", [(), ("19T11:00", "19T10:00"), ("19T00:00", "18T12:00")])
def test_an_old_date_counts_however_often_such_files_were_copied_back(today, copied):
    """A snapshot from before a rebuild has a higher revision too, and its copy has today's time."""
    old = [file(f"{number}-20270101.db", written, 900 - number) for number, written in enumerate(("19T12:00", *copied))]
    current = file(today, "19T02:00", revision=5)
    assert select_snapshot(make_catalogue([*old, current], now=at("20T00:00")), "latest").first_copy == current


@pytest.mark.parametrize(("taken", "is_latest"), [("18T13:59", False), ("18T14:00", True)])
def test_a_name_without_a_zone_may_be_twelve_hours_behind(taken, is_latest):
    west = file(f"etcd-{at(taken):%Y%m%d-%H%M%S}.db", "19T12:00", revision=900)
    catalogue = make_catalogue([west, file("2027-01-19T02:00:00Z_etcd.zip", "19T02:00")], now=at("20T00:00"))
    assert (select_snapshot(catalogue, "latest").first_copy == west) is is_latest


@pytest.mark.parametrize("form", ["etcd-202701{:02}.db", "etcd-{:02}.db"])
def test_files_that_were_copied_back_at_once_are_ordered_by_name(form):
    rows = make_catalogue([file(form.format(day), "20T00:00") for day in (1, 3, 2)]).rows
    assert [row.names[0] for row in rows] == [form.format(day) for day in (3, 2, 1)]


def expired(files, count, days=0):
    pruning = select_expired_snapshots(make_catalogue(files), count, days * 86400, at("20T00:00"))
    return sorted(row.names[0] for row in (*pruning.rows, *pruning.by_hand))


def test_retention_keeps_the_latest_by_date_and_by_the_time_of_the_file():
    """A job may overwrite a file whose date is that of an upgrade."""
    daily = [file(f"etcd-202701{day}.db", f"{day}T02:00", revision=day) for day in range(11, 16)]
    overwritten = file("etcd-20270101.db", "14T12:00", revision=14)
    assert expired([*daily, overwritten], 2) == [each.name for each in daily[:3]]
    assert expired([*daily, overwritten], 1) == [overwritten.name, *(each.name for each in daily[:4])]
    assert expired([*daily, overwritten], 1, days=6) == [each.name for each in daily[:3]]


def test_a_copy_expires_only_once_its_file_is_old_too():
    files = [file(f"etcd-202701{day}-0200.db", f"18T0{20 - day}:00", revision=day) for day in (11, 12, 13)]
    assert expired(files, 1, days=6) == []
    assert expired(files, 1, days=1) == [files[1].name]


def test_a_local_time_west_of_utc_does_not_age_a_snapshot():
    files = [file(f"etcd-20270119{hour - 8:02}00.db", f"19T{hour:02}:00", revision=hour) for hour in (10, 13, 16, 19)]
    assert expired(files, 1, days=0.5) == [files[0].name]


def test_a_counter_that_looks_like_a_time_of_day_does_not_expire_the_newest():
    files = [file(f"k8s-20240115-00{count}.db", f"{count - 45}T02:00", revision=count) for count in range(57, 63)]
    assert expired(files, 2) == ["k8s-20240115-0057.db", "k8s-20240115-0060.db"]


def test_a_kept_snapshot_without_a_mark_stays_and_does_not_displace_the_latest_data():
    kept = file("etcd-20270101-0200.db", "01T02:00", revision=900, is_kept=True)
    misdated, latest = file("etcd-20270102-0200.db", "02T02:00", revision=7), file("etcd-20270103-0200.db", "03T02:00")
    assert expired([kept, misdated, latest], 1) == []
    assert select_expired_snapshots(make_catalogue([kept, latest]), 1, 0, at("20T00:00"), revision=1000).ahead == ()


def copies(*files):
    """Return the files as copies of one snapshot."""
    return [replace(each, identity=files[0].identity) for each in files]


def test_a_snapshot_stays_if_any_of_its_copies_is_kept():
    original = file("etcd-20270101-0200.db", "01T02:00")
    latest = file("etcd-20270103-0200.db", "03T02:00", revision=7)
    assert expired([original, replace(original, is_kept=True), latest], 1) == []


def test_a_snapshot_with_a_date_among_its_names_expires_by_its_oldest_file():
    latest = file("etcd-20270119.db", "19T02:00", revision=7)
    old = copies(file("etcd-20270101.db", "01T02:00"), file("copy.db", "19T01:00"))
    new = copies(file("etcd-20270102.db", "18T02:00"), file("other.db", "18T03:00"))
    other_latest = file("latest.db", "19T03:00", revision=8)
    assert expired([*old, *new, latest, other_latest], 1, days=6) == ["etcd-20270101.db"]


def test_without_an_age_a_snapshot_from_the_future_expires_by_the_count_alone():
    future, latest = file("etcd-20270125-0200.db", "25T02:00"), file("etcd-20270119-0200.db", "19T02:00", revision=7)
    assert expired([future, latest], 1) == [future.name]


def test_names_that_differ_only_in_a_number_that_is_no_date_count_with_all_other_names():
    files = [
        file("backup-1.db", "11T02:00"),
        file("backup-2.db", "12T02:00"),
        file("latest.db", "13T02:00", revision=7),
    ]
    assert expired(files, 1) == ["backup-1.db", "backup-2.db"]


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


def test_snapshots_without_a_date_do_not_displace_the_one_of_an_upgrade():
    nightly = [file(f"nightly-{day}.db", f"{day}T02:00", revision=day) for day in (17, 18, 19)]
    assert expired([file("upgrade-20270104.db", "04T12:00"), *nightly], 2) == ["nightly-17.db"]
