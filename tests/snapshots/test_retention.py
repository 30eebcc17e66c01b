"""The last good snapshots are kept and offered, even after a wrong clock or an emptied cluster."""

from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest

from fleetrecover.snapshots import prune
from fleetrecover.snapshots.catalogue import make_catalogue
from fleetrecover.snapshots.findings import snapshot_finding
from fleetrecover.snapshots.prune import select_expired_snapshots
from tests.fakes import surveys
from tests.fakes.local import LocalTransport
from tests.snapshots.builders import HOURS, START, file, scheduled


def test_prune_keeps_the_last_snapshots_from_before_the_cluster_was_wiped(monkeypatch: pytest.MonkeyPatch) -> None:
    """Scheduled snapshots of a rebootstrapped, empty cluster must not displace the last ones that hold data."""
    said = replace(surveys.status(1, healthy=True, leader=1), revision=3)
    seen = surveys.survey(surveys.node(1, status=said, members=surveys.members(1)))
    good = [replace(file("etcd1", scheduled(hour * HOURS)), revision=50_000 + hour) for hour in range(6)]
    empty = [replace(file("etcd1", scheduled(hour * HOURS)), revision=3) for hour in range(6, 12)]
    monkeypatch.setattr(prune, "take_survey", lambda *_, **__: seen)
    monkeypatch.setattr(prune, "require_snapshot_dir_access", lambda *_: None)
    monkeypatch.setattr(prune, "list_snapshots", lambda *_, **__: make_catalogue([*good, *empty]))
    monkeypatch.setattr("fleetrecover.snapshots.schedule.query_schedule_statuses", lambda *_: [])
    assert datetime.now(UTC) - START > timedelta(hours=12)
    gone = prune.plan_pruning(seen.fleet, LocalTransport(), 6, 0, lambda *_: None).rows
    assert not [row.first_copy.revision for row in gone if (row.first_copy.revision or 0) > 3]


def test_prune_treats_future_dated_snapshots_as_the_oldest() -> None:
    """Snapshots that are dated in the future count as the oldest."""
    ahead = [replace(file("etcd1", scheduled((hour + 8760) * HOURS)), revision=100 + hour) for hour in range(6)]
    since = [replace(file("etcd1", scheduled(hour * HOURS)), revision=100 + hour) for hour in range(6, 18)]
    found = make_catalogue([*ahead, *since])
    gone = select_expired_snapshots(found, 6, 0, START + timedelta(hours=18), HOURS).rows
    assert max(row.first_copy.revision or 0 for row in gone) < 117, "the last snapshot that was taken goes"


def test_the_latest_snapshot_is_also_named_if_an_older_one_has_a_higher_revision() -> None:
    """After a restore without a revision bump, the latest snapshot can have a lower revision than an older one."""
    files = [
        replace(file("etcd1", scheduled(0)), revision=50_000),
        replace(file("etcd1", scheduled(48 * HOURS)), revision=48_000),
    ]
    told = snapshot_finding(make_catalogue(files), log_readable=False)
    assert told is not None
    assert files[1].name in f"{told.message} {told.advice}"


def test_prune_keeps_the_last_snapshots_though_this_machines_clock_is_late(monkeypatch: pytest.MonkeyPatch) -> None:
    """Snapshot times are compared with the nodes' clocks, so a slow local clock does not put the latest ones in the future."""
    late, now = 2 * HOURS, datetime.now(UTC)
    said = replace(surveys.status(1, healthy=True, leader=1), revision=1000)
    seen = surveys.survey(
        surveys.node(1, status=said, members=surveys.members(1), clock_offset=float(late))  # ahead of us by that
    )
    youngest = int((now - START + timedelta(seconds=late)).total_seconds()) - 60
    files = [replace(file("etcd1", scheduled(youngest - hour * HOURS)), revision=100 - hour) for hour in range(12)]
    monkeypatch.setattr(prune, "take_survey", lambda *_, **__: seen)
    monkeypatch.setattr(prune, "require_snapshot_dir_access", lambda *_: None)
    monkeypatch.setattr(prune, "list_snapshots", lambda *_, **__: make_catalogue(files, now=now))
    monkeypatch.setattr("fleetrecover.snapshots.schedule.query_schedule_statuses", lambda *_: [])
    gone = prune.plan_pruning(seen.fleet, LocalTransport(), 6, 0, lambda *_: None).rows
    assert 100 not in [row.first_copy.revision for row in gone], "the last snapshot that was taken goes"
