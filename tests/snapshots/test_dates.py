"""A snapshot is dated by the name that a person's job gives it, and a date alone never makes retention delete a new file."""

from __future__ import annotations

from dataclasses import replace
from datetime import UTC, datetime

import pytest

from fleetrecover.snapshots.catalogue import (
    SnapshotCopy,
    SnapshotState,
    date_by_name,
    has_time_of_day,
    latest_possible_time,
    make_catalogue,
    parse_time_in_name,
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


def test_a_copy_with_only_a_date_can_be_from_the_end_of_that_day_west_of_utc():
    assert latest_possible_time(file("20270104.db", "20T00:00")) == at("05T12:00")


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


def test_a_name_with_a_time_of_day_expires_by_that_time_although_its_file_is_new():
    files = [file(f"etcd-202701{day}-0200.db", f"19T0{20 - day}:00", revision=day) for day in (11, 12, 13)]
    assert expired(files, 1, days=6) == [each.name for each in files[:2]]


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
