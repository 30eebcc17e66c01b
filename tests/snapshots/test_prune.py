"""What is superfluous: points in time, never the newest, and what somebody named only if that is said."""

import os
import random
from collections.abc import Iterator
from dataclasses import replace
from datetime import timedelta
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from fleetrecover.cli.context import settings
from fleetrecover.cli.subcommands import snapshot
from fleetrecover.cluster.bumps import BUMP
from fleetrecover.errors import Refused
from fleetrecover.shell.schedule import LostRevisions, ScheduleStatus
from fleetrecover.snapshots import prune as flow
from fleetrecover.snapshots.catalogue import Catalogue, LatestData, estimate_restore_loss, make_catalogue
from fleetrecover.snapshots.copies import SnapshotCopy, SnapshotState
from fleetrecover.snapshots.marks import Marks
from fleetrecover.snapshots.prune import Pruning, group_by_point_in_time, has_generated_name, select_expired_snapshots
from fleetrecover.snapshots.schedule import ScheduleRow
from tests.fakes.surveys import node, status, survey
from tests.odd import SEED
from tests.snapshots.builders import HOURS, START, file, scheduled

NOW = START + timedelta(days=400)


def fleet_of(period: int, times: int, offsets: dict[str, float]) -> Catalogue:
    """What the schedule of each node has left: each at its own second."""
    return make_catalogue(file(n, scheduled(k * period + off)) for k in range(times) for n, off in offsets.items())


@pytest.mark.parametrize("offsets", [(0, 1, 2), (0, 17, 59), (5, 5, 5), (0, 1800, 3500)])
@pytest.mark.parametrize("keep", [1, 2, 6])
def test_keep_counts_points_in_time_not_files_of_the_schedule(offsets: tuple[int, ...], keep: int) -> None:
    """`--keep 6` kept two points in time of three nodes: each node names its own second."""
    made = fleet_of(HOURS, 10, {f"etcd{n}": float(offset) for n, offset in enumerate(offsets, 1)})
    found = select_expired_snapshots(made, keep, 0, NOW, HOURS)
    contents = {row.first_copy.identity for row in found.kept}
    assert len(contents) == 3 * keep
    for name in ("etcd1", "etcd2", "etcd3"):
        mine = sorted(row.time for row in found.kept if name in row.places)
        assert mine == sorted(row.time for row in made.rows if name in row.places)[-keep:]


@pytest.mark.slow
def test_random_fleets_keep_the_newest_of_each_node() -> None:
    rng = random.Random(f"{SEED} prune")
    for _ in range(300):
        period = rng.choice((60, 600, HOURS, 12 * HOURS))
        offsets = {f"etcd{n}": rng.uniform(0, period) for n in range(1, rng.randint(1, 7) + 1)}
        times, keep = rng.randint(1, 8), rng.randint(1, 8)
        made = fleet_of(period, times, offsets)
        found = select_expired_snapshots(made, keep, 0, NOW, period)
        assert len(found.rows) + len(found.kept) == len(made.rows)
        assert made.youngest_intact in found.kept
        for point in group_by_point_in_time(made.rows, period, lambda row: (row.time,)):
            places = [place for row in point for place in row.places]
            assert len(places) == len(set(places)), "one of each node"


def test_snapshots_ahead_of_the_live_cluster_are_not_pruned() -> None:
    """All disks were emptied, and the schedule has gone on since: these are what is left of it."""
    files = [replace(file("etcd1", scheduled(k * HOURS)), revision=9 if k < 3 else 2) for k in range(8)]
    found = select_expired_snapshots(make_catalogue(files), 2, 0, NOW, HOURS, 4)
    assert [row.first_copy.revision for row in found.ahead] == [9, 9, 9]
    assert set(found.ahead) < set(found.kept)
    assert len(found.rows) == 3
    assert select_expired_snapshots(make_catalogue(files), 2, 0, NOW, HOURS, 9).ahead == ()


def test_two_snapshots_of_one_node_are_always_two_points_in_time() -> None:
    made = make_catalogue([file("etcd1", scheduled(0)), file("etcd1", scheduled(1)), file("etcd2", scheduled(1))])
    assert [len(point) for point in group_by_point_in_time(made.rows, HOURS, lambda row: (row.time,))] == [2, 1]


def test_one_name_on_several_nodes_is_one_point() -> None:
    name = "2026-01-01T00:00:00Z_etcd.zip"
    other = "2026-01-02T00:00:00Z_etcd.zip"
    made = make_catalogue([file(place, each) for place in ("etcd1", "etcd2") for each in (name, other)])
    assert [len(point) for point in group_by_point_in_time(made.rows, HOURS, lambda row: (row.time,))] == [2, 2]
    assert {row.names[0] for row in select_expired_snapshots(made, 1, 0, NOW).rows} == {name}


def test_differently_named_foreign_snapshots_are_not_grouped_by_time() -> None:
    made = make_catalogue([file("etcd1", "a_2026-01-01T00:00:00Z"), file("etcd2", "b_2026-01-01T00:00:01Z")])
    assert len(group_by_point_in_time(made.rows, HOURS, lambda row: (row.time,))) == 2


@pytest.mark.parametrize("keep", [0, -1, 1])
def test_the_newest_snapshot_is_never_pruned(keep: int) -> None:
    made = fleet_of(HOURS, 3, {"etcd1": 0.0})
    found = select_expired_snapshots(made, keep, 0, NOW, HOURS)
    assert made.youngest_intact in found.kept
    assert len(found.kept) == 1


def test_the_newest_intact_snapshot_stays_if_a_damaged_one_is_newer() -> None:
    made = make_catalogue([file("etcd1", scheduled(0)), file("etcd1", scheduled(HOURS), state=SnapshotState.DAMAGED)])
    found = select_expired_snapshots(made, 1, 0, NOW, HOURS)
    assert not found.rows
    assert [row.state for row in found.kept] == [SnapshotState.WHOLE], "damaged ones are left alone"


@pytest.mark.parametrize(
    ("name", "program"),
    [
        (scheduled(0), True),
        ("2022-11-16T03:42:54Z_etcd", True),
        ("2022-11-16T03:42:54Z_etcd.zip", True),
        ("rke_etcd_snapshot_2019-04-05T10:11:12+02:00.zip", True),
        ("c-abcde-rl-xyz12_2020-03-01T04:00:00Z.zip", True),
        ("before-upgrade.zip", False),
        ("16.12.2019_backup", False),
        ("before 2022-11-16T03:42:54Z_etcd", False),
        ("c-abcde-ml-xyz12_2020-03-01T04:00:00Z.zip", False),
    ],
)
def test_automatic_snapshot_names_are_recognised(name: str, program: bool) -> None:
    [row] = make_catalogue([file("etcd1", name)]).rows
    assert has_generated_name(row) is program


def test_manually_named_snapshots_are_pruned_only_on_request() -> None:
    named = [file("etcd1", f"before-upgrade_202{year}-01-01T00:00:00Z") for year in (0, 1)]
    files = [*named, *(file("etcd1", scheduled(n)) for n in range(3))]
    found = select_expired_snapshots(make_catalogue(files), 1, 0, NOW, HOURS)
    assert [row.names[0] for row in found.by_hand] == ["before-upgrade_2020-01-01T00:00:00Z"]
    assert len(found.rows) == 2
    assert len(found.kept) == 2
    assert len(found.delete_manually_named_too().rows) == 3
    assert not found.delete_manually_named_too().by_hand
    assert len(found.retain_manually_named().kept) == 3
    assert not found.retain_manually_named().by_hand
    copied = [file("etcd1", scheduled(n), f"content {n}") for n in range(2)]
    copies = [file("etcd2", f"mine-{n}", f"content {n}") for n in range(2)]
    [row] = select_expired_snapshots(make_catalogue([*copied, *copies]), 1, 0, NOW, HOURS).by_hand
    assert row.names == (scheduled(0), "mine-0"), "a scheduled one of which somebody has a copy, too"


# --- what it rests on ---


def looked(monkeypatch: pytest.MonkeyPatch, *nodes: Any, problems: tuple[tuple[str, str], ...] = ()) -> Pruning:
    """Plan over these nodes, each with two scheduled snapshots an hour apart, at seconds of their own."""
    seen = survey(*nodes)
    files = [file(each.name, scheduled(k * HOURS + n)) for k in (0, 1) for n, each in enumerate(nodes)]
    made = make_catalogue(files, problems=problems)
    rows = [ScheduleRow("etcd1", ScheduleStatus(True, "cron", HOURS, 6, 0, None, "", "", None, "", 0, 0))]
    monkeypatch.setattr(flow, "take_survey", lambda *_, **__: seen)
    monkeypatch.setattr(flow, "list_snapshots", lambda *_, **__: made)
    monkeypatch.setattr("fleetrecover.snapshots.schedule.query_schedule_statuses", lambda *_: rows)
    return flow.plan_pruning(seen.fleet, None, 1, 0, lambda *_: None)  # type: ignore[arg-type]


def test_prune_uses_the_schedule_interval_of_the_nodes(monkeypatch: pytest.MonkeyPatch) -> None:
    nodes = [node(n, status=status(n, healthy=True, leader=1)) for n in (1, 2, 3)]
    found = looked(monkeypatch, *nodes)
    assert (len(found.rows), len(found.kept)) == (3, 3)


def test_prune_is_refused_without_quorum_or_a_complete_listing(monkeypatch: pytest.MonkeyPatch) -> None:
    healthy = node(1, status=status(1, healthy=True, leader=1))
    with pytest.raises(Refused, match="no quorum"):
        looked(monkeypatch, node(1), node(2))
    with pytest.raises(Refused, match="etcd2 cannot be inspected"):
        looked(monkeypatch, healthy, node(2, reachable=False))
    with pytest.raises(Refused, match=r"cannot tell which snapshots are newest.*odd answer"):
        looked(monkeypatch, healthy, node(2), problems=(("etcd2", "odd answer"),))


# --- through the command line ---


@pytest.fixture
def prune(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> Iterator[Any]:
    """Runs the command on two superfluous ones, one of them named by hand; gives what was removed, and what was said."""
    files = [
        file("etcd1", "mine_2020-01-01T00:00:00Z"),
        file("etcd1", "mine_2021-01-01T00:00:00Z"),
        file("etcd1", scheduled(0)),
        file("etcd1", scheduled(9)),
    ]
    plan = select_expired_snapshots(make_catalogue(files), 1, 0, NOW, 5)
    removed: list[Pruning] = []

    class Reached:
        def __enter__(self) -> Any:
            return SimpleNamespace(cluster="prod", hosts=()), None

        def __exit__(self, *_: object) -> None:
            return None

    monkeypatch.setattr(snapshot, "open_fleet", Reached)
    monkeypatch.setattr(flow, "plan_pruning", lambda *_: plan)
    monkeypatch.setattr(flow, "delete_pruned_snapshots", lambda _fleet, _transport, pruning: removed.append(pruning))
    monkeypatch.setattr(settings, "json", False)

    def run(*answers: str, terminal: bool = True, **options: Any) -> tuple[list[str], str, str]:
        removed.clear()
        settings._consoles.clear()
        given = iter(answers)
        monkeypatch.setattr("builtins.input", lambda: next(given))
        monkeypatch.setattr("sys.stdin", SimpleNamespace(isatty=lambda: terminal, fileno=null.fileno))
        snapshot.prune(**{"keep": 1, "keep_for": None, "by_hand": False, "yes": None, **options})
        out, err = capsys.readouterr()
        assert next(given, None) is None, "it did not ask as often as that"
        return [name for plan in removed for row in plan.rows for name in row.names], out, err

    with Path(os.devnull).open("rb") as null:  # it is waited for before the answer is read
        yield run


MINE, OURS = "mine_2020-01-01T00:00:00Z", scheduled(0)


def test_manually_named_snapshots_get_a_separate_prompt(prune: Any) -> None:
    assert prune("prod", "prod")[0] == [OURS, MINE]
    names, out, err = prune("prod", "no")
    assert names == [OURS], "the other answer was no"
    assert err.count(OURS) == 1
    assert OURS not in out
    assert "removed: 1 snapshot, 1 file; 3 snapshots kept" in out


def test_yes_spares_manually_named_snapshots_without_the_by_hand_option(prune: Any) -> None:
    names, out, err = prune(yes="prod", terminal=False)
    assert names == [OURS]
    assert "--by-hand" in err
    assert "removed: 1 snapshot" in out
    names, out, err = prune(yes="prod", terminal=False, by_hand=True)
    assert names == [OURS, MINE]
    assert err.count(MINE) == 1
    assert "removed: 2 snapshots, 2 files; 2 snapshots kept" in out


def test_a_revision_bump_does_not_hide_that_a_marked_snapshot_is_ahead() -> None:
    files = [replace(file("etcd1", scheduled(k * HOURS)), revision=9 if k < 3 else 2) for k in range(8)]
    marks = Marks({each.name: [LostRevisions(2)] for each in files})
    found = select_expired_snapshots(make_catalogue(files), 2, 0, NOW, HOURS, BUMP + 4, marks=marks)
    assert [row.first_copy.revision for row in found.ahead] == [9, 9, 9]


def test_a_revision_bump_is_no_loss_even_after_its_record_was_cleaned() -> None:
    [row] = make_catalogue([replace(file("etcd1", scheduled(0)), revision=200)]).rows
    assert estimate_restore_loss(row, LatestData("etcd1", BUMP + 348, None)).revisions == 148


@pytest.mark.parametrize("form", ["{}_etcd.zip", "c-abcde-rl-abcde_{}", "rke_etcd_snapshot_{}.zip", "nightly-{}"])
def test_a_frequent_series_displaces_no_other(form: str) -> None:
    daily = [form.format(f"2025-12-0{day}T00:00:00Z") for day in (1, 2, 3)]
    files = [file("etcd1", name) for name in (*daily, *map(scheduled, range(3)))]
    found = select_expired_snapshots(make_catalogue(files), 2, 0, NOW).delete_manually_named_too()
    assert {row.names[0] for row in found.rows} == {daily[0], scheduled(0)}


def test_the_snapshot_with_the_latest_data_stays_although_a_slow_clock_has_named_it() -> None:
    files = [replace(file("etcd1", scheduled(at)), revision=revision) for at, revision in ((0, 9), (1, 2), (2, 3))]
    assert [row.first_copy.revision for row in select_expired_snapshots(make_catalogue(files), 1, 0, NOW).rows] == [2]


def rolling(node: str, seconds: float) -> SnapshotCopy:
    return file(node, f"{START + timedelta(seconds=seconds):%Y-%m-%dT%H:%M:%SZ}_etcd.zip")


@pytest.mark.parametrize(
    "offsets", [(34, 42, 51), (0, 0, 5 * HOURS), (0, 9, -900 * HOURS)], ids=["round", "reboot", "stopped"]
)
def test_each_host_keeps_its_latest_of_a_series_whose_names_differ_by_host(offsets: tuple[int, ...]) -> None:
    files = {
        f"etcd{n}": [rolling(f"etcd{n}", k * 12 * HOURS + offset) for k in range(4)] for n, offset in enumerate(offsets)
    }
    found = select_expired_snapshots(make_catalogue(file for own in files.values() for file in own), 2, 0, NOW)
    assert {row.first_copy for row in found.rows} == {file for own in files.values() for file in own[:2]}


@pytest.mark.parametrize(
    ("hours_since", "is_running", "is_spared"), [(20, False, True), (30, False, False), (30, True, True)]
)
def test_a_series_is_left_to_its_maker_while_that_still_runs(
    hours_since: int, is_running: bool, is_spared: bool
) -> None:
    made = make_catalogue(rolling("etcd1", -k * 12 * HOURS) for k in range(8))
    spared = flow._select_pruned_by_maker(made, START + timedelta(hours=hours_since), is_rke_running=is_running)
    found = select_expired_snapshots(made, 6, 0, NOW, spared=spared)
    assert (len(found.left_to_maker), len(found.rows)) == ((2, 0) if is_spared else (0, 2))


def test_only_a_caller_without_marks_has_a_bump_guessed() -> None:
    revisions = enumerate([9, 2, 2])
    made = make_catalogue(replace(file("etcd1", scheduled(k * HOURS)), revision=each) for k, each in revisions)
    assert len(select_expired_snapshots(made, 2, 0, NOW, revision=BUMP + 4).ahead) == 1
    assert not select_expired_snapshots(made, 2, 0, NOW, revision=BUMP + 4, marks=Marks()).ahead
