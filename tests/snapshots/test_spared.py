"""Without `--keep`, `prune` leaves a series to its maker, and it never counts the files of a share as each host's own."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from fleetrecover.errors import Refused
from fleetrecover.snapshots import prune, schedule
from fleetrecover.snapshots.transfer import ignore_progress
from tests.fakes.backups import DAY, HOUR, BackedUpCluster, stamp

RKE, RANCHER, CRON = "%Y-%m-%dT%H:%M:%SZ_etcd", "c-abcde-rl-x7k2p_%Y-%m-%dT%H:%M:%SZ", "etcd-snapshot-%Y%m%d-%H%M%S"
K3S, MANUAL = "etcd-snapshot-cp1-{now}", "c-abcde-ml-x7k2p_%Y-%m-%dT%H:%M:%SZ"


@pytest.fixture
def cluster(tmp_path, monkeypatch, capsys):
    return BackedUpCluster(tmp_path, monkeypatch, capsys)


def take(cluster, form, gaps):
    for gap in gaps:
        cluster.now += gap
        cluster.write()
        cluster.store("etcd1", stamp(cluster.now, form.format(now=cluster.now)))


def planned(cluster, keep=None):
    return prune.plan_pruning(cluster.survey().fleet, cluster, keep, 0, ignore_progress)


@pytest.mark.parametrize(
    ("form", "gap", "idle", "rolling", "is_spared"),
    [
        (K3S, HOUR, DAY, (), True),
        (CRON, HOUR, HOUR, (), False),
        (MANUAL, HOUR, HOUR, (), False),
        (RANCHER, 7 * DAY, 13 * DAY, (), True),
        (RANCHER, 7 * DAY, 15 * DAY, (True,), False),
        (RKE, HOUR, 9 * DAY, (False, True), True),
        (RKE, HOUR, 9 * DAY, (False,), False),
    ],
)
def test_a_series_is_spared_while_its_maker_still_takes_snapshots(
    cluster, monkeypatch, form, gap, idle, rolling, is_spared
):
    """`rolling` says whether RKE's container for snapshots runs, for each host that has one."""
    take(cluster, form, [gap] * 6 + [9])
    cluster.now += idle
    rows = list(schedule.query_schedule_statuses(cluster.survey().fleet, cluster, cluster.survey()))
    for number, is_running in enumerate(rolling):
        rows[number] = replace(rows[number], rolling=SimpleNamespace(is_running=is_running))
    monkeypatch.setattr(schedule, "query_schedule_statuses", lambda *_: rows)
    pruning = planned(cluster)
    assert (len(pruning.left_to_maker), len(pruning.rows + pruning.by_hand)) == ((1, 0) if is_spared else (0, 1))


def test_a_snapshot_that_is_ahead_is_not_also_left_to_its_maker(cluster):
    take(cluster, RKE, [HOUR] * 7)
    cluster.set_revision(2)
    pruning = planned(cluster)
    assert (len(pruning.ahead), pruning.left_to_maker) == (1, ())


@pytest.mark.parametrize("form", [f"{RKE}.zip", f"{K3S}.zip", f"{CRON[14:]}.db"])
def test_one_series_of_each_host_on_a_share_stops_the_pruning_of_all(cluster, form):
    cluster.path_of("etcd2", "").rmdir()
    cluster.path_of("etcd2", "").symlink_to(cluster.path_of("etcd1", ""))
    take(cluster, "rke_etcd_snapshot_%Y-%m-%dT%H:%M:%SZ.zip", [HOUR] * 2)
    take(cluster, form, [HOUR] * 2)
    with pytest.raises(Refused, match="share the directory"):
        planned(cluster, keep=1)
