"""A snapshot with data that a run gave up outlives its maker's retention, and hosts do not prune each other's files."""

import io
import os
import re
from dataclasses import replace
from functools import partial
from unittest import mock

import pytest

from fleetrecover.facts import DataDir, KeptData, Proof, RunDir
from fleetrecover.planning.restore.inputs import ChosenSnapshot
from fleetrecover.shell.kept import HIDDEN_FOLDER
from fleetrecover.shell.schedule import PREFIX, LostRevisions
from fleetrecover.snapshots.archive import write_snapshot_zip
from fleetrecover.snapshots.finder import SnapshotFinder
from fleetrecover.snapshots.kept import GivenUp, describe_coming_moves, keep_marked_snapshots, move_kept_snapshots_back
from fleetrecover.snapshots.marks import (
    mark_snapshots_ahead_of_recovery,
    mark_snapshots_ahead_of_restore,
    release_marks_of_undone_restore,
)
from fleetrecover.snapshots.prune import plan_pruning
from fleetrecover.snapshots.transfer import ignore_progress
from fleetrecover.survey.cache import ReadCache
from tests.fakes.backups import DAY, HOUR, TOP, BackedUpCluster, stamp
from tests.fakes.local import Quiet
from tests.shell.shells import EACH_SHELL
from tests.snapshots.files import leased_at, rke_zip, snapshot_at, uncompacted

pytestmark = pytest.mark.long


@pytest.fixture
def cluster(tmp_path, monkeypatch, capsys):
    return BackedUpCluster(tmp_path, monkeypatch, capsys)


def take(cluster, form="%Y-%m-%dT%H:%M:%SZ_etcd", host="etcd1", value=b""):
    """Return the name, the revision and the time of a new snapshot."""
    cluster.now += HOUR
    cluster.write()
    cluster.store(host, stamp(cluster.now, form), snapshot_at(cluster.revision, value=value))
    return stamp(cluster.now, form), cluster.revision, cluster.now


def test_only_the_snapshot_ahead_is_kept_named_and_listed_until_it_is_deleted(cluster):
    take(cluster)
    _, *restored = take(cluster)
    ahead, revision, _ = take(cluster)
    assert ahead in cluster.restore(*restored)
    assert cluster.kept_files() == {ahead}
    cluster.path_of("etcd1", ahead).unlink()
    assert cluster.latest_revision() == revision
    take(cluster)
    assert cluster.type("prune --keep 1 --yes prod")[0] == 0
    kept = f"rke/fleetrecover/kept/revision-{revision}-{ahead}"
    assert f"stays until you delete {TOP}/{kept}" in cluster.type("list --no-loss")[1]
    (cluster.directory / "etcd1" / kept).unlink()
    assert ahead not in cluster.type("list --no-loss")[1]


def test_a_restore_of_the_latest_keeps_and_says_nothing(cluster):
    take(cluster)
    assert cluster.restore(*take(cluster)[1:]) == ""
    assert not cluster.kept_files()


def kept_path(cluster):
    [path] = (cluster.directory / "etcd1/rke/fleetrecover/kept").iterdir()
    return path


def fetch(cluster, wanted):
    survey = cluster.survey()
    finder = SnapshotFinder(survey.fleet, cluster, Quiet(), ignore_progress, survey=survey)
    return finder.find_and_fetch(wanted, cluster.directory)[1].content.revision


def undo(cluster, run="r0", old_revision=10**6):
    backup = KeptData(f"{TOP}/runs/{run}/original", revision=old_revision)
    cluster.run_dirs, events = (RunDir(run, f"{TOP}/runs/{run}", None, original=True, kept=(backup,)),), mock.Mock()
    move_kept_snapshots_back(cluster.survey(), cluster, events, run)
    return [call.args[0] for call in events.note.call_args_list]


def planned_moves(cluster, revision):
    return "".join(describe_coming_moves(cluster.survey(), cluster, ReadCache(), GivenUp([LostRevisions(revision)])))


@pytest.mark.parametrize("shell", EACH_SHELL)
@pytest.mark.sampled(first=1)
def test_a_name_that_a_job_may_use_again_moves_as_planned_and_an_undo_moves_it_back(cluster, shell):
    cluster.shell = shell
    _, *restored = take(cluster)
    name, revision, _ = take(cluster, "it's %Y%m%d-%H%M.db")
    inode = cluster.path_of("etcd1", name).stat().st_ino
    assert name in planned_moves(cluster, restored[0]) and planned_moves(cluster, revision) == ""
    assert "stays in" in cluster.restore(*restored)
    assert (kept_path(cluster).name, kept_path(cluster).stat().st_ino) == (f"revision-{revision}-{name}", inode)
    assert name not in cluster.files() and fetch(cluster, name) == fetch(cluster, f"{name}@etcd1") == revision
    assert undo(cluster) == undo(cluster) == []
    assert (cluster.path_of("etcd1", name).stat().st_ino, cluster.kept_files()) == (inode, set())


@pytest.mark.parametrize(("lacking", "stays"), [(0, False), (1, True)])
def test_an_undo_leaves_a_snapshot_in_kept_if_the_old_data_lacks_its_writes(cluster, lacking, stays):
    _, *restored = take(cluster)
    name, revision, _ = take(cluster, "nightly.db")
    cluster.restore(*restored)
    assert undo(cluster, old_revision=revision - lacking) == []
    assert (name not in cluster.files()) == stays
    assert bool(cluster.kept_files()) == stays


def test_a_file_on_another_host_does_not_take_the_name_of_a_moved_one(cluster):
    _, *restored = take(cluster, "nightly.db", "etcd2")
    _, revision, _ = take(cluster, "nightly.db")
    cluster.restore(*restored)
    assert fetch(cluster, "nightly.db") == revision
    cluster.now += DAY
    cluster.store("etcd2", "nightly.db", snapshot_at(revision - 1))  # an old snapshot, copied without its time
    assert fetch(cluster, "nightly.db") == revision


def test_a_new_file_takes_the_name_and_neither_an_undo_nor_a_later_run_touches_it(cluster):
    _, *restored = take(cluster)
    _, revision, _ = take(cluster, "nightly.db")
    cluster.restore(*restored)
    _, *current = take(cluster, "nightly.db")
    assert (fetch(cluster, "nightly.db"), fetch(cluster, kept_path(cluster).name)) == (current[0], revision)
    assert (undo(cluster), cluster.restore(*current, run="r1")) == ([], "")
    assert cluster.path_of("etcd1", "nightly.db").read_bytes() == snapshot_at(current[0])
    assert kept_path(cluster).read_bytes() == snapshot_at(revision)


def test_a_move_back_that_fails_is_reported(cluster, monkeypatch):
    _, *restored = take(cluster)
    take(cluster, "nightly.db")
    cluster.restore(*restored)
    with_failing(cluster, monkeypatch, "mv")
    assert ["Read-only" in note for note in undo(cluster)] == [True] and cluster.kept_files() == {"nightly.db"}


def test_two_files_of_one_name_and_revision_are_both_kept(cluster):
    _, *restored = take(cluster)
    for value in (b"first", b"second"):
        cluster.now += HOUR
        cluster.store("etcd1", "nightly.db", snapshot_at(restored[0] + 5, value=value))
        cluster.restore(*restored)
    assert len({path.read_bytes() for path in cluster.directory.glob("etcd1/rke/fleetrecover/kept/*")}) == 2


def zip_of_save(entry, revision):
    sink, data = io.BytesIO(), snapshot_at(revision)
    write_snapshot_zip(io.BytesIO(data), sink, entry, len(data), comment=b'{"kind":"fleetrecover-members"}')
    return sink.getvalue()


@pytest.mark.parametrize(
    ("name", "pack", "is_linked"),
    [
        ("2027-01-15T12:00:00Z_etcd", snapshot_at, True),
        ("before.zip", partial(zip_of_save, "before"), True),
        ("nightly.zip", partial(zip_of_save, "before"), False),
        ("nightly.zip", lambda revision: rke_zip("before", snapshot_at(revision)), False),
    ],
    ids=["RKE's timer", "snapshot save", "a job's copy of that", "a job's copy of RKE's"],
)
def test_only_a_name_that_is_written_once_stays_in_place(cluster, name, pack, is_linked):
    _, *restored = take(cluster)
    cluster.store("etcd1", name, pack(restored[0] + 1))
    assert bool(planned_moves(cluster, restored[0])) is not is_linked
    assert name in cluster.restore(*restored)
    assert (name in cluster.files()) == is_linked
    assert kept_path(cluster).stat().st_nlink == 1 + is_linked
    assert cluster.restore(*restored) == "", "it is named by the run that gave it up"


@pytest.mark.parametrize(("target", "is_linked"), [("2027-01-15T12:00:00Z_etcd", True), ("monday.db", False)])
def test_a_symbolic_links_target_is_judged_by_its_own_name(cluster, target, is_linked):
    _, *restored = take(cluster)
    take(cluster, target)
    cluster.path_of("etcd1", "current").symlink_to(target)
    cluster.restore(*restored)
    assert cluster.kept_files() == {target}
    assert (target in cluster.files()) == is_linked
    assert not kept_path(cluster).is_symlink()


def limit_disk(cluster, monkeypatch, percent, *, mib=100, is_other=True, holds="/*"):
    """Give `kept` a file system of that size, of which that much is free before any copy. It `holds` other directories."""
    cluster.more_facts = {"data": DataDir("/etcd", "/etcd", True, True, f"{TOP}/runs")}
    size = mib * 1024
    fakes = f"""stat() {{
  [ "$1" = -f ] || {{ command stat "$@"; return; }}
  left=$(({int(percent * size / 100)} - $(cat {TOP}/rke/fleetrecover/kept/* 2>/dev/null | wc -c) / 1024))
  case $3 in
    '%a %S') echo $left 1024; return ;;
    '%b * %S') echo '{size} * 1024'; return ;;
  esac
  shift 3
  for each; do
    case $each in */kept|{holds}) echo {size} $left ;; *) echo {2 * size} {size} ;; esac
  done
}}
"""
    if is_other:
        fakes += """ln() { case $2 in */kept/*) echo "Invalid cross-device link" >&2; return 1 ;; esac; command ln "$@"; }\n"""
    run_script = cluster.run_script
    monkeypatch.setattr(cluster, "run_script", lambda host, text, sent=b"": run_script(host, fakes + text, sent))


def move_outside(cluster, name, target="elsewhere.db"):
    """Leave a symbolic link in the snapshot directory, and return its target."""
    outside = cluster.path_of("etcd1", name).rename(cluster.directory / "etcd1" / target)
    cluster.path_of("etcd1", name).symlink_to(outside)
    return outside


@pytest.mark.parametrize(("percent", "is_copied"), [(17.5, True), (16.5, False)])
def test_a_target_on_another_file_system_is_only_copied(cluster, monkeypatch, percent, is_copied):
    _, *restored = take(cluster)
    take(cluster, "nightly.db", value=bytes(1 << 20))
    outside = move_outside(cluster, "nightly.db")
    limit_disk(cluster, monkeypatch, percent)
    assert bool(re.search(r"could not be kept \(.*KiB free", cluster.restore(*restored))) is not is_copied
    assert (outside.stat().st_nlink, cluster.kept_files()) == (1, {"nightly.db"} if is_copied else set())


@pytest.mark.parametrize("shell", EACH_SHELL)
@pytest.mark.sampled(first=1)
@pytest.mark.parametrize(
    ("percent", "holds", "has_kubelet", "copied"),
    [
        (12.5, "/var/lib/*", True, "10 11"),
        (11.5, "/var/lib/*", True, "11"),
        (10.5, "/var/lib/*", True, "10 11"),  # the highest revision may cross a threshold
        (9.5, "/var/lib/*", True, "10 11"),
        (16.5, "/var/lib/containerd/*", True, "11"),
        (16.5, "/var/lib/kubelet", True, "10 11"),
        (11.5, "/backups", True, "10 11"),
        (11.5, "/var/lib/*", False, "10 11"),
        (2.5, "/backups", True, ""),
        (13, "/etcd", True, ""),
    ],
)
def test_a_jobs_daily_files_leave_a_mount_of_their_own_while_etcd_and_the_pods_have_room(
    cluster, monkeypatch, shell, percent, holds, has_kubelet, copied
):
    cluster.shell = shell
    _, *restored = take(cluster)
    names = {day: take(cluster, f"etcd-2027-01-{day}.db", value=bytes(1 << 20))[0] for day in ("10", "11")}
    if has_kubelet:
        (cluster.directory / "etcd1/etc/kubernetes").mkdir(parents=True)
    limit_disk(cluster, monkeypatch, percent, holds=holds)
    assert "could not" not in cluster.restore(*restored)
    assert cluster.kept_files() == {names[day] for day in copied.split()}


@pytest.mark.parametrize("form", ["etcd-%Y%m%d-%H%M.db", "etcd-%F_%H:%M:%S.db", "etcd-1800000000"])
def test_a_name_with_a_time_of_day_is_not_copied_onto_a_nearly_full_disk(cluster, monkeypatch, form):
    _, *restored = take(cluster)
    take(cluster, form)
    limit_disk(cluster, monkeypatch, 14, holds="/var/lib/*")
    assert HIDDEN_FOLDER in cluster.restore(*restored) and not cluster.kept_files()


@pytest.mark.parametrize("name", ["etcd-20270109-10.20.0.5.db", "etcd-2027-01-09-12345.db", "acct-201234561230.db"])
def test_other_digits_after_a_date_are_no_time_of_day(cluster, monkeypatch, name):
    _, *restored = take(cluster)
    take(cluster, name)
    limit_disk(cluster, monkeypatch, 14, holds="/var/lib/*")
    assert HIDDEN_FOLDER not in cluster.restore(*restored) and cluster.kept_files() == {name}


def test_a_jobs_file_gets_the_room_before_one_that_a_link_in_the_hidden_folder_keeps(cluster, monkeypatch):
    _, *restored = take(cluster)
    take(cluster, "nightly.db", value=bytes(2 << 20))
    take(cluster, value=bytes(2 << 20))
    (cluster.directory / "etcd1/etc/kubernetes").mkdir(parents=True)
    limit_disk(cluster, monkeypatch, 18.5, holds="/var/lib/*")
    assert HIDDEN_FOLDER in cluster.restore(*restored) and cluster.kept_files() == {"nightly.db"}


@pytest.mark.parametrize(
    ("form", "percent", "way"),
    [("etcd-%F.db", 14, "copy"), ("etcd-%F.db", 0.5, "shared link"), ("etcd-%F-%H%M.db", 50, "link")],
)
def test_a_target_outside_the_directory_outlives_its_deletion(cluster, monkeypatch, form, percent, way):
    _, *restored = take(cluster)
    name, revision, _ = take(cluster, form)
    outside = move_outside(cluster, name)
    limit_disk(cluster, monkeypatch, percent, is_other=False, holds="/var/lib/*")
    ending = cluster.restore(*restored)
    assert "stays in" in ending and outside.stat().st_nlink == (1 if way == "copy" else 2)
    assert ("only a hard link" in ending) == (way == "shared link")
    assert ("changes whenever its job overwrites it" in cluster.type("list --no-loss")[1]) == (way == "shared link")
    outside.unlink()
    assert kept_path(cluster).read_bytes() == snapshot_at(revision) and fetch(cluster, name) == revision


@pytest.mark.parametrize(("prefix", "is_shared"), [("linked", True), ("kept", False)])
def test_the_list_names_a_link_that_an_earlier_release_has_kept(cluster, prefix, is_shared):
    name, *_ = take(cluster, "nightly.db")
    kept = cluster.directory / "etcd1/rke/fleetrecover/kept"
    kept.mkdir(parents=True)
    (kept / stamp(cluster.now, f"{prefix}-%Y%m%dT%H%M%SZ-{name}")).hardlink_to(cluster.path_of("etcd1", name))
    listed = cluster.type("list --no-loss")[1]
    assert ("its job overwrites it" in listed) is is_shared
    assert ("stays until you delete" in listed) is not is_shared


@pytest.mark.parametrize("plain", ["a.db", "nightly.db"])
def test_an_outside_target_is_copied_if_one_of_its_links_has_no_time_of_day(cluster, plain):
    _, *restored = take(cluster)
    timed, *_ = take(cluster, "etcd-%F-%H%M.db")
    outside = move_outside(cluster, timed)
    cluster.path_of("etcd1", plain).symlink_to(outside)
    assert "stays in" in cluster.restore(*restored)
    assert (cluster.kept_files(), outside.stat().st_nlink) == ({plain}, 1)


def test_a_jobs_copy_of_a_saved_zip_outside_the_directory_is_copied(cluster):
    _, *restored = take(cluster)
    cluster.store("etcd1", "nightly.zip", zip_of_save("nightly", restored[0] + 1))
    move_outside(cluster, "nightly.zip", "nightly.zip")
    assert "stays in" in cluster.restore(*restored) and kept_path(cluster).stat().st_nlink == 1


def test_a_saved_zip_that_a_job_has_overwritten_is_kept_again(cluster):
    _, *restored = take(cluster)
    cluster.store("etcd1", "before.zip", zip_of_save("before", restored[0] + 1))
    cluster.restore(*restored)
    cluster.now += HOUR
    cluster.store("etcd1", "before.zip", zip_of_save("other", restored[0] + 2))
    assert kept_path(cluster).stat().st_nlink == 2
    assert "stays in" in cluster.restore(*restored, run="r1") and "before.zip" not in cluster.files()


def test_a_file_with_only_a_link_is_copied_by_the_next_run_that_has_room(cluster, monkeypatch):
    _, *restored = take(cluster)
    _, revision, _ = take(cluster, "nightly.db")
    outside = move_outside(cluster, "nightly.db")
    with monkeypatch.context() as patch:
        limit_disk(cluster, patch, 0.5, is_other=False)
        assert all("only a hard link" in cluster.restore(*restored, run=run) for run in ("r0", "r1"))
    ending = cluster.restore(*restored, run="r2")
    assert "stays in" in ending and "only a hard link" not in ending
    assert cluster.restore(*restored, run="r3") == ""
    outside.write_bytes(b"the next save")
    [copy] = cluster.directory.glob("etcd1/rke/fleetrecover/kept/revision-*")
    assert copy.read_bytes() == snapshot_at(revision)


def test_a_link_that_its_job_has_overwritten_does_not_count_as_kept(cluster, monkeypatch):
    _, *restored = take(cluster)
    take(cluster, "nightly.db")
    outside = move_outside(cluster, "nightly.db")
    with monkeypatch.context() as patch:
        limit_disk(cluster, patch, 0.5, is_other=False)
        assert "only a hard link" in cluster.restore(*restored)
    _, *restored = take(cluster)
    _, revision, _ = take(cluster, "nightly.db")
    assert outside.stat().st_nlink == 2 and "stays in" in cluster.restore(*restored, run="r1")
    outside.write_bytes(b"the next save")
    kept = cluster.directory / f"etcd1/rke/fleetrecover/kept/revision-{revision}-nightly.db"
    assert kept.read_bytes() == snapshot_at(revision)


def test_another_file_system_gets_the_highest_revisions_and_the_rest_is_hidden(cluster, monkeypatch):
    _, *restored = take(cluster)
    exact, *_ = take(cluster, value=bytes(1 << 20))
    _, sunday, _ = take(cluster, "Sun.db", value=bytes(1 << 20))
    _, _, taken = take(cluster, "Mon.db", value=bytes(1 << 20))
    os.utime(cluster.path_of("etcd1", "Sun.db"), (taken + 1,) * 2)
    limit_disk(cluster, monkeypatch, 17.5)
    ending = cluster.restore(*restored)
    assert "could not" not in ending and ending.count("also deletes in that folder") == 1
    assert cluster.kept_files() == {"Mon.db"} and {"Mon.db", exact} < cluster.files()
    hidden = {path.name.split("-", 2)[2]: path for path in cluster.path_of("etcd1", HIDDEN_FOLDER).iterdir()}
    assert {name: path.stat().st_nlink for name, path in hidden.items()} == {"Sun.db": 1, exact: 2}
    assert hidden["Sun.db"].name in cluster.type("list --no-loss")[1] and fetch(cluster, "Sun.db") == sunday
    assert undo(cluster) == [] and "Sun.db" in cluster.files()


@pytest.mark.parametrize(("percent", "stays"), [(16, True), (14, False)])
def test_a_zip_that_rke_can_restore_is_copied_if_there_is_room_and_else_moved(cluster, monkeypatch, percent, stays):
    _, *restored = take(cluster)
    saved = rke_zip("nightly", snapshot_at(restored[0] + 1))
    cluster.store("etcd1", "nightly.zip", saved)
    limit_disk(cluster, monkeypatch, percent, mib=10_000, is_other=False)
    assert "nightly.zip" in planned_moves(cluster, restored[0])
    assert "stays in" in cluster.restore(*restored)
    assert ("nightly.zip" in cluster.files()) == stays
    assert cluster.restore(*restored) == "", "it is kept once"
    cluster.path_of("etcd1", "nightly.zip").write_bytes(b"the next save")
    assert kept_path(cluster).read_bytes() == saved


@pytest.mark.parametrize(("other", "is_kept"), [('"$path"', True), ("/dev/null", False)], ids=["the same", "another"])
def test_a_file_that_a_host_on_the_same_share_has_just_copied_stays_in_place(cluster, monkeypatch, other, is_kept):
    _, *restored = take(cluster)
    cluster.store("etcd1", "nightly.zip", rke_zip("nightly", snapshot_at(restored[0] + 1)))
    copy = f'path={TOP}/rke/snapshots/nightly.zip; cp {other} "$2/revision-{restored[0] + 1}-nightly.zip"'
    run_script = cluster.run_script
    fault = f'mkdir() {{ command mkdir "$@"; case $2 in */kept) {copy} ;; esac; }}\n'
    monkeypatch.setattr(cluster, "run_script", lambda host, text, sent=b"": run_script(host, fault + text, sent))
    assert (HIDDEN_FOLDER not in cluster.restore(*restored)) == is_kept
    assert ("nightly.zip" in cluster.files()) == is_kept


def test_a_copy_that_fails_leaves_no_part(cluster, monkeypatch):
    limit_disk(cluster, monkeypatch, 50)
    run_script, fault = cluster.run_script, 'cp() { : > "$3"; echo "No space left on device" >&2; return 1; }\n'
    monkeypatch.setattr(cluster, "run_script", lambda host, text, sent=b"": run_script(host, fault + text, sent))
    _, *restored = take(cluster)
    take(cluster, "nightly.db")
    assert HIDDEN_FOLDER in cluster.restore(*restored)
    assert not list((cluster.directory / "etcd1/rke/fleetrecover/kept").iterdir())


@pytest.mark.parametrize(
    ("later_file", "moves"),
    [
        pytest.param(lambda now: leased_at(10, now - DAY), False, id="earlier Leases"),
        pytest.param(lambda now: leased_at(10, now), True, id="later Leases"),
        pytest.param(lambda _: uncompacted(10), False, id="a write that is restored"),
        pytest.param(lambda _: uncompacted(10, b"wiped"), True, id="another history"),
    ],
)
def test_a_later_file_with_a_lower_revision_moves_unless_it_is_shown_to_be_a_copy(cluster, later_file, moves):
    (cluster.directory / "restored").write_bytes(uncompacted(20))
    given_up = GivenUp([LostRevisions(0, 20, since=cluster.now)], cluster.directory / "restored")
    cluster.now += HOUR
    cluster.store("etcd1", "fetched.db", later_file(cluster.now))
    assert bool(describe_coming_moves(cluster.survey(), cluster, ReadCache(), given_up)) is moves


@pytest.mark.parametrize(("history", "moves"), [((), False), ((b"wiped",), True)], ids=["restored", "another history"])
def test_the_last_write_decides_if_the_restored_snapshot_has_no_time(cluster, history, moves):
    """A resumed restore reads its own copy, which has neither the name nor the time of the file."""
    (cluster.directory / "restored").write_bytes(uncompacted(20))
    cluster.store("etcd1", "night-2.db", uncompacted(10, *history))
    given_up = GivenUp([LostRevisions(0, 20, since=0)], cluster.directory / "restored")
    assert bool(describe_coming_moves(cluster.survey(), cluster, ReadCache(), given_up)) is moves


def restore_and_undo(cluster, run, restored, old_revision, events=None):
    """Restore as the run `run`, and do what its undo does to the marks. The old data is at `old_revision`."""
    cluster.restore(*restored, run=run)
    parts = {"original": old_revision, "withdrawn": cluster.revision}
    backups = tuple(KeptData(f"{TOP}/runs/{run}/{part}", revision=revision) for part, revision in parts.items())
    run_dir = RunDir(run, f"{TOP}/runs/{run}", None, original=True, kept=backups)
    first, second = cluster.survey().nodes
    unreadable = replace(run_dir, kept=(replace(backups[0], revision=None),))
    seen = replace(
        cluster.survey(), nodes=(replace(first, run_dirs=(run_dir,)), replace(second, run_dirs=(unreadable,)))
    )
    for _ in range(2):  # an undo can be repeated
        release_marks_of_undone_restore(seen, cluster, events or Quiet(), run)


def named_as_ahead(cluster):
    take(cluster)
    pruning = plan_pruning(cluster.survey().fleet, cluster, 1, 0, ignore_progress)
    return {row.names[0] for row in pruning.ahead}


def test_after_an_undo_only_a_snapshot_ahead_of_the_old_data_stays_marked(cluster):
    _, *restored = take(cluster)
    _, back, _ = take(cluster)
    ahead, *_ = take(cluster)
    restore_and_undo(cluster, "r1", restored, back)
    assert named_as_ahead(cluster) == {ahead}
    assert len(cluster.kept_files()) == 2 and "gave up" not in cluster.type("list --no-loss")[1]


def test_an_undo_leaves_the_marks_of_an_earlier_restore_of_the_same_snapshot(cluster):
    _, *restored = take(cluster)
    ahead, *_ = take(cluster)
    cluster.restore(*restored)
    take(cluster)
    restore_and_undo(cluster, "r2", restored, cluster.revision)
    assert named_as_ahead(cluster) == {ahead}


def test_a_file_that_can_be_neither_linked_nor_copied_stays_in_place_and_is_named(cluster, monkeypatch):
    with_failing(cluster, monkeypatch, "ln")
    with_failing(cluster, monkeypatch, "cp")
    _, *restored = take(cluster)
    ahead, *_ = take(cluster)
    assert f"{ahead}. That data could not be kept" in cluster.restore(*restored)
    assert ahead in cluster.files() and not cluster.kept_files()


@pytest.mark.parametrize("shared", ["rke/snapshots", "rke"])
def test_a_schedule_is_refused_where_hosts_share_its_files(cluster, shared):
    own = cluster.directory / "etcd2" / shared
    own.rename(own.with_name("aside"))
    own.symlink_to(cluster.directory / "etcd1" / shared)
    code, said = cluster.type("schedule")
    assert code == 20
    assert "etcd1 and etcd2 share the directory" in said
    assert not [path for path in (cluster.directory / "etcd1/rke").rglob("*") if path.is_file()]


@pytest.mark.parametrize(
    ("form", "code", "left"), [("%Y-%m-%dT%H:%M:%SZ_etcd", 20, 3), ("rke_etcd_snapshot_%Y-%m-%dT%H:%M:%SZ.zip", 0, 1)]
)
def test_on_a_share_only_a_series_with_one_file_for_all_hosts_is_pruned(cluster, form, code, left):
    cluster.path_of("etcd2", "").rmdir()
    cluster.path_of("etcd2", "").symlink_to(cluster.path_of("etcd1", ""))
    for _ in range(3):
        take(cluster, form)
    assert (cluster.type("prune --keep 1 --yes prod")[0], len(cluster.files())) == (code, left)


def with_failing(cluster, monkeypatch, program):
    run_script, fault = cluster.run_script, f"{program}() {{ echo 'Read-only file system' >&2; return 1; }}\n"
    monkeypatch.setattr(cluster, "run_script", lambda host, text, sent=b"": run_script(host, fault + text, sent))


def test_marks_that_cannot_be_written_or_released_are_reported(cluster, monkeypatch):
    _, revision, taken = take(cluster)
    _, back, _ = take(cluster)
    events = mock.Mock()
    with_failing(cluster, monkeypatch, "mv")
    restore_and_undo(cluster, "r1", (revision, taken), back, events)
    assert "etcd1: its snapshots stay marked" in events.note.call_args_list[0].args[0]
    with_failing(cluster, monkeypatch, "mkdir")
    mark_snapshots_ahead_of_restore(cluster.survey(), cluster, events, ChosenSnapshot("", "", "", 0, revision))
    assert "could not be marked" in events.note.call_args.args[0] and "Read-only" in events.note.call_args.args[0]


def test_a_recovery_keeps_another_makers_snapshot_that_is_ahead_of_its_survivor(cluster):
    _, survivors, _ = take(cluster, f"{PREFIX}%Y-%m-%dT%H:%M:%SZ")
    ahead, *_ = take(cluster)
    proof = Proof(survivors, 1, -1, 1, cluster.cluster_id, "3.5.16", bump=10**9)
    cluster.run_dirs = (RunDir("r1", "/k/r1", None, proof=proof),)
    assert ahead in mark_snapshots_ahead_of_recovery(cluster.survey(), cluster, Quiet(), "r1").text
    assert cluster.kept_files() == {ahead}


def test_a_host_whose_snapshots_cannot_be_read_is_named(cluster):
    _, *restored = take(cluster)
    take(cluster)
    cluster.unlistable = {"etcd1"}
    cluster.run_script("etcd1", f"mkdir -p {TOP}/rke/fleetrecover; echo '1 2 nightly' > {TOP}/rke/fleetrecover/ahead")
    assert "The snapshots on etcd1 could not be read" in cluster.restore(*restored, marks=False)


def test_another_clusters_snapshot_and_one_without_a_mark_are_not_kept(cluster):
    _, *restored = take(cluster)
    cluster.now += HOUR
    cluster.store("etcd1", stamp(cluster.now), snapshot_at(10**6, "https://10.9.9.9:2380", member_id=77))
    assert cluster.restore(*restored) == ""
    take(cluster)
    assert cluster.restore(*restored, marks=False) == "" and not cluster.kept_files()


@pytest.mark.parametrize(
    ("form", "copies", "is_found"), [("z{}.db", 2, True), ("z{}.db", 3, False), ("a{}.db", 9, True)]
)
def test_the_search_for_snapshots_ahead_ends_after_three_others_by_time_and_by_name(cluster, form, copies, is_found):
    _, *restored = take(cluster)
    take(cluster, "nightly.db")
    for number in range(copies):
        cluster.now += HOUR
        cluster.store("etcd1", stamp(cluster.now, form.format(number)), snapshot_at(restored[0]))
    cluster.restore(*restored)
    assert bool(cluster.kept_files()) is is_found


def test_a_host_that_cannot_be_used_is_left_out_of_marking_and_keeping(cluster):
    """Its login works, so a restore still marks its files. Only a host that takes part has a directory of the run."""
    run_dir = RunDir("r1", "/k/r1", None, proof=Proof(1, 1, -1, 1, cluster.cluster_id, "3.5.16", bump=10**9))
    first, second = cluster.survey().nodes
    broken = replace(first, run_dirs=(run_dir,), cli_version=None, data=None)
    seen, transport, events = replace(cluster.survey(), nodes=(broken, second)), mock.Mock(), mock.Mock()
    assert not broken.is_accessible
    release_marks_of_undone_restore(seen, transport, events, "r1")
    assert keep_marked_snapshots(replace(seen, nodes=(broken,)), transport, ReadCache(), "r1", GivenUp([])).text == ""
    assert transport.mock_calls == events.mock_calls == []
    ahead, *_ = take(cluster)
    mark_snapshots_ahead_of_restore(seen, cluster, events, ChosenSnapshot("", "", "", 0, 1), run="r1")
    assert events.mock_calls == [] and named_as_ahead(cluster) == {ahead}


def test_a_damaged_file_among_the_marked_does_not_end_the_search(cluster):
    _, *restored = take(cluster)
    ahead, *_ = take(cluster)
    cluster.now += HOUR
    cluster.store("etcd1", stamp(cluster.now), b"no database")
    assert "could not" not in cluster.restore(*restored) and cluster.kept_files() == {ahead}


def test_a_counter_that_looks_like_a_time_of_day_does_not_end_the_search(cluster):
    _, *restored = take(cluster, "k8s-20240115-0059.db")
    ahead, *_ = take(cluster, "k8s-20240115-0060.db")
    assert ahead in cluster.restore(*restored)
