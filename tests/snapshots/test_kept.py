"""A snapshot with data that a run gave up outlives its maker's retention, and hosts do not prune each other's files."""

import shlex
from dataclasses import replace
from unittest import mock

import pytest

from fleetrecover.facts import DataDir, KeptData, Proof, RunDir
from fleetrecover.planning.restore.inputs import ChosenSnapshot
from fleetrecover.planning.space import JOIN_MARGIN
from fleetrecover.shell.schedule import PREFIX
from fleetrecover.snapshots.kept import keep_marked_snapshots
from fleetrecover.snapshots.marks import (
    mark_snapshots_ahead_of_recovery,
    mark_snapshots_ahead_of_restore,
    release_marks_of_undone_restore,
)
from fleetrecover.snapshots.prune import plan_pruning
from fleetrecover.snapshots.store import HostStore, StoreError
from fleetrecover.snapshots.transfer import ignore_progress
from fleetrecover.survey.cache import ReadCache
from tests.fakes.backups import DAY, HOUR, TOP, BackedUpCluster, stamp
from tests.fakes.local import Quiet
from tests.shell.shells import EACH_SHELL
from tests.snapshots.files import snapshot_at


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
    kept = f"rke/fleetrecover/kept/{ahead}"
    assert f"stays until you delete {TOP}/{kept}" in cluster.type("list --no-loss")[1]
    (cluster.directory / "etcd1" / kept).unlink()
    assert ahead not in cluster.type("list --no-loss")[1]


def test_a_restore_of_the_latest_keeps_and_says_nothing(cluster):
    take(cluster)
    assert cluster.restore(*take(cluster)[1:]) == ""
    assert not cluster.kept_files()


def kept_path(cluster):
    [name] = cluster.kept_files()
    return cluster.directory / "etcd1/rke/fleetrecover/kept" / name


@pytest.mark.parametrize("form", ["nightly.db", "etcd-%Y%m%d.db"])
def test_a_name_that_a_job_uses_again_is_copied_and_outlives_an_overwrite(cluster, form):
    _, *restored = take(cluster)
    name, revision, _ = take(cluster, form)
    cluster.restore(*restored)
    assert kept_path(cluster).name.endswith(f"-{name}")
    assert cluster.restore(*restored) == "", "it is named by the run that gave it up"
    cluster.store("etcd1", name)
    assert kept_path(cluster).read_bytes() == snapshot_at(revision)


def test_a_name_with_a_time_is_linked_and_takes_no_space(cluster):
    _, *restored = take(cluster)
    name, *_ = take(cluster, "etcd-%Y%m%d-%H%M.db")
    cluster.restore(*restored)
    assert kept_path(cluster).samefile(cluster.path_of("etcd1", name))


def test_a_past_date_in_a_name_may_be_a_fixed_one_so_the_file_outlives_an_overwrite(cluster):
    _, *restored = take(cluster)
    name, revision, _ = take(cluster, "k8s-%Y%m%d-Fri.db")
    cluster.now += 3 * DAY
    assert "stays in" in cluster.restore(*restored)
    cluster.store("etcd1", name)
    assert kept_path(cluster).read_bytes() == snapshot_at(revision)


def limit_disk(
    cluster, monkeypatch, free, *, size=10 << 20, etcd="another disk", holds="/var/lib/*", has_kubernetes=True
):
    """Leave `free` KiB of `size` beside the snapshots, on a disk that also `holds` other directories. Copies take from that."""
    cluster.more_facts = {"data": DataDir("/etcd", "/etcd", True, True, "/runs")}
    if has_kubernetes:
        (cluster.directory / "etcd1/etc/kubernetes").mkdir(parents=True, exist_ok=True)
    of_etcd = {"this disk": f"{size} $left", "this pool": f"{2 * size} $left", "another disk": f"{2 * size} {size}"}
    stat = f"""stat() {{
  [ "$1" = -f ] || {{ command stat "$@"; return; }}
  left=$(({free} - $(cat {TOP}/rke/fleetrecover/kept/[!l]* 2>/dev/null | wc -c) / 1024))
  case $3 in
    '%a %S') echo $left 1024; return ;;
    '%b * %S') echo '{size} * 1024'; return ;;
  esac
  shift 3
  for each; do
    case $each in
      /etcd) echo {of_etcd[etcd]} ;;
      */kept|{holds}) echo {size} $left ;;
      *) echo {size} {size} ;;
    esac
  done
}}
"""
    run_script = cluster.run_script
    monkeypatch.setattr(cluster, "run_script", lambda host, text, sent=b"": run_script(host, stat + text, sent))


@pytest.mark.parametrize(("spare", "is_copied"), [(0, True), (-2, False)])
@pytest.mark.parametrize("etcd", ["this disk", "this pool", "another disk"])
def test_a_copy_leaves_etcds_margin_free_on_etcds_disk_and_its_own_size_elsewhere(
    cluster, monkeypatch, spare, etcd, is_copied
):
    _, *restored = take(cluster)
    _, revision, _ = take(cluster, "nightly.db")
    size = len(snapshot_at(revision)) // 1024
    reserve = size if etcd == "another disk" else JOIN_MARGIN // 1024
    limit_disk(cluster, monkeypatch, size + 1024 + reserve + spare, etcd=etcd)
    ending = cluster.restore(*restored)
    assert ("stays in" in ending, "not from an overwrite" in ending) == (is_copied, not is_copied)
    assert ("stays until you delete" in cluster.type("list --no-loss")[1]) is is_copied
    assert kept_path(cluster).samefile(cluster.path_of("etcd1", "nightly.db")) is not is_copied


@pytest.mark.parametrize("shell", EACH_SHELL)
@pytest.mark.sampled(first=1)
@pytest.mark.parametrize(
    ("percent", "copied"),
    [
        (17.5, ["Mon", "Sun"]),
        (16.5, ["Mon"]),
        (15.5, ["Mon", "Sun", "Sat"]),  # the first copy may cross a threshold
        (11.5, ["Mon"]),
        (5.5, ["Mon", "Sun", "Sat"]),
    ],
)
def test_further_copies_cross_no_eviction_threshold(cluster, monkeypatch, shell, percent, copied):
    cluster.shell = shell
    _, *restored = take(cluster)
    days = ["Sat", "Sun", "Mon"]
    for day in days:
        take(cluster, f"{day}.db", value=bytes(1 << 20))
    limit_disk(cluster, monkeypatch, int(percent * 1024), size=100 * 1024)
    promised, _, exposed = cluster.restore(*restored).partition("until you delete it")
    assert {day for day in days if f"{day}.db" in promised} == set(copied)
    assert {day for day in days if f"{day}.db" in exposed} == set(days) - set(copied)
    assert {day for day in days if cluster.path_of("etcd1", f"{day}.db").stat().st_nlink == 1} == set(copied)


def test_the_highest_revision_may_cross_a_threshold_behind_a_newer_file(cluster, monkeypatch):
    _, *restored = take(cluster)
    for day in ("Sun", "Mon"):
        take(cluster, f"{day}.db", value=bytes(1 << 20))
    cluster.now += DAY
    cluster.store("etcd1", "Sun.db", cluster.path_of("etcd1", "Sun.db").read_bytes())
    limit_disk(cluster, monkeypatch, int(16.5 * 1024), size=100 * 1024)
    assert "hard link" not in cluster.restore(*restored)
    assert cluster.path_of("etcd1", "Mon.db").stat().st_nlink == 1


def test_a_later_run_copies_what_an_earlier_one_could_only_link(cluster, monkeypatch):
    _, *restored = take(cluster)
    _, revision, _ = take(cluster, "nightly.db")
    with monkeypatch.context() as patch:
        limit_disk(cluster, patch, 0)
        assert "hard link" in cluster.restore(*restored)
    assert "stays in" in cluster.restore(*restored)
    cluster.store("etcd1", "nightly.db")
    [copy] = (cluster.directory / "etcd1/rke/fleetrecover/kept").glob("kept-*")
    assert copy.read_bytes() == snapshot_at(revision)


@pytest.mark.parametrize("form", ["%Y-%m-%dT%H:%M:%SZ_etcd", "hour-%H.db"])
def test_each_snapshot_is_kept_before_the_next_is_read(cluster, monkeypatch, form):
    _, *restored = take(cluster)
    take(cluster, form)
    newest, *_ = take(cluster, form)
    open_newest = HostStore.open_newest

    def fail_after_one(*arguments):
        yield next(open_newest(*arguments))
        raise StoreError("the connection was lost")

    monkeypatch.setattr(
        "fleetrecover.snapshots.kept.HostStore", type("Cut", (HostStore,), {"open_newest": fail_after_one})
    )
    assert "could not be read" in cluster.restore(*restored)
    assert kept_path(cluster).name.endswith(newest)


def test_a_file_that_does_not_fit_takes_no_room_from_the_next(cluster, monkeypatch):
    _, *restored = take(cluster)
    take(cluster, "Sun.db", value=bytes(1 << 20))
    take(cluster, "Mon.db", value=bytes(4 << 20))
    limit_disk(cluster, monkeypatch, 4 * 1024, size=25 * 1024)
    promised, _, exposed = cluster.restore(*restored).partition("until you delete it")
    assert "Sun.db" in promised and "Mon.db" in exposed


@pytest.mark.parametrize(
    ("percent", "holds", "has_kubernetes", "is_copied"),
    [
        (16.5, "/var/lib/containerd/*", True, False),
        (16.5, "/var/lib/docker", True, True),  # an empty directory that a move has left
        (16.5, "/var/lib/containerd/*", False, True),
        (16.5, "/var/lib/kubelet", True, True),
        (11.5, "/var/lib/kubelet", True, False),
        (11.5, "/backups", True, True),
    ],
)
def test_a_threshold_applies_only_where_a_kubelet_has_it(
    cluster, monkeypatch, percent, holds, has_kubernetes, is_copied
):
    _, *restored = take(cluster)
    for day in ("Sun", "Mon"):
        take(cluster, f"{day}.db", value=bytes(1 << 20))
    limit_disk(cluster, monkeypatch, int(percent * 1024), size=100 * 1024, holds=holds, has_kubernetes=has_kubernetes)
    cluster.restore(*restored)
    assert (cluster.path_of("etcd1", "Sun.db").stat().st_nlink == 1) is is_copied


def break_links(cluster, monkeypatch):
    run_script, fault = cluster.run_script, 'ln() { echo "Invalid cross-device link" >&2; return 1; }\n'
    monkeypatch.setattr(cluster, "run_script", lambda host, text, sent=b"": run_script(host, fault + text, sent))


@pytest.mark.parametrize(("percent", "is_copied"), [(17.5, True), (15.5, False), (9, False)])
def test_a_copy_in_place_of_a_failed_link_leaves_15_percent_free(cluster, monkeypatch, percent, is_copied):
    _, *restored = take(cluster)
    take(cluster, value=bytes(1 << 20))
    limit_disk(cluster, monkeypatch, int(percent * 1024), size=100 * 1024)
    break_links(cluster, monkeypatch)
    assert ("could not be kept" not in cluster.restore(*restored)) is is_copied
    assert bool(cluster.kept_files()) is is_copied


def test_a_name_that_may_be_overwritten_is_copied_before_one_whose_link_has_failed(cluster, monkeypatch):
    _, *restored = take(cluster)
    take(cluster, "nightly.db", value=bytes(1 << 20))
    take(cluster, value=bytes(1 << 20))
    limit_disk(cluster, monkeypatch, int(16.5 * 1024), size=100 * 1024)
    break_links(cluster, monkeypatch)
    cluster.restore(*restored)
    assert kept_path(cluster).name.endswith("nightly.db")


def test_no_copy_replaces_a_kept_file(cluster):
    _, *restored = take(cluster)
    name, revision, _ = take(cluster, "etcd-%Y%m%d-%H%M.db")
    cluster.restore(*restored)
    cluster.path_of("etcd1", name).unlink()
    _, *restored = take(cluster)
    cluster.now += HOUR
    cluster.write()
    cluster.store("etcd1", name)
    assert "could not be kept" in cluster.restore(*restored)
    assert (cluster.directory / "etcd1/rke/fleetrecover/kept" / name).read_bytes() == snapshot_at(revision)


def test_a_link_that_its_job_has_overwritten_does_not_count_as_keeping_the_new_data(cluster, monkeypatch):
    _, *restored = take(cluster)
    take(cluster, "nightly.db")
    with monkeypatch.context() as patch:
        limit_disk(cluster, patch, 0)
        assert "hard link" in cluster.restore(*restored)
    _, *restored = take(cluster)
    _, revision, _ = take(cluster, "nightly.db")
    assert "stays in" in cluster.restore(*restored)
    cluster.store("etcd1", "nightly.db")
    [copy] = (cluster.directory / "etcd1/rke/fleetrecover/kept").glob("kept-*")
    assert copy.read_bytes() == snapshot_at(revision)


def test_a_copy_that_fails_leaves_only_a_link(cluster, monkeypatch):
    run_script, fault = cluster.run_script, 'cp() { : > "$3"; echo "No space left on device" >&2; return 1; }\n'
    monkeypatch.setattr(cluster, "run_script", lambda host, text, sent=b"": run_script(host, fault + text, sent))
    _, *restored = take(cluster)
    take(cluster, "nightly.db")
    assert "No space left on device" in cluster.restore(*restored)
    assert kept_path(cluster).samefile(cluster.path_of("etcd1", "nightly.db"))


def test_a_link_of_0_11_0_is_not_promised_once_its_job_has_overwritten_it(cluster):
    _, _, taken = take(cluster, "nightly.db")
    link = cluster.directory / "etcd1/rke/fleetrecover/kept" / stamp(taken, "kept-%Y%m%dT%H%M%SZ-nightly.db")
    link.parent.mkdir(parents=True)
    link.hardlink_to(cluster.path_of("etcd1", "nightly.db"))
    take(cluster, "nightly.db")
    listed = cluster.type("list --no-loss")[1]
    assert "whenever its job overwrites it" in listed and "stays until" not in listed


def restore_and_undo(cluster, run, restored, old_revision, events=None):
    """Restore as the run `run`, and do what its undo does to the marks. The old data is at `old_revision`."""
    cluster.more_facts = {"data": DataDir(f"{TOP}/data/etcd", f"{TOP}/data/etcd", True, True, f"{TOP}/runs")}
    for host in cluster.hosts:
        (cluster.directory / host / "runs" / run).mkdir(parents=True)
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


def test_a_file_that_cannot_be_linked_is_copied(cluster, monkeypatch):
    with_failing(cluster, monkeypatch, "ln")
    _, *restored = take(cluster)
    ahead, revision, _ = take(cluster)
    assert "stays in" in cluster.restore(*restored)
    assert (kept_path(cluster).name, kept_path(cluster).read_bytes()) == (ahead, snapshot_at(revision))


def test_without_a_link_or_a_copy_the_ending_says_when_the_file_goes_and_how_to_copy_it(cluster, monkeypatch):
    run_script = cluster.run_script
    with_failing(cluster, monkeypatch, "ln")
    limit_disk(cluster, monkeypatch, 0)
    _, *restored = take(cluster)
    ahead, _, taken = take(cluster)
    ending = cluster.restore(*restored)
    assert f"RKE deletes {ahead} after {stamp(taken + 72 * HOUR, '%Y-%m-%d %H:%M')} UTC" in ending
    assert not cluster.kept_files()
    typed = run_script("etcd1", shlex.split(ending.split("`")[1])[-1])
    assert typed.returncode == 0
    assert cluster.kept_files() == {ahead}


@pytest.mark.parametrize("shared", ["rke/snapshots", "rke"])
def test_a_schedule_is_refused_where_hosts_share_its_files(cluster, shared):
    own = cluster.directory / "etcd2" / shared
    own.rename(own.with_name("aside"))
    own.symlink_to(cluster.directory / "etcd1" / shared)
    code, said = cluster.type("schedule")
    assert (code, "etcd1 and etcd2 share the directory" in said) == (20, True)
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
    ("form", "copies", "is_found"), [("copy-{}.db", 2, True), ("copy-{}.db", 3, False), ("{}-%Y%m%d-%H%M", 1, False)]
)
def test_the_search_for_snapshots_ahead_passes_over_two_new_copies_of_an_old_one(cluster, form, copies, is_found):
    """A file with a time in its name is no copy, so all files before it are older."""
    _, *restored = take(cluster)
    take(cluster)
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
    assert keep_marked_snapshots(replace(seen, nodes=(broken,)), transport, ReadCache()).text == ""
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


def test_a_rancher_snapshot_that_cannot_be_kept_is_named_with_its_expiry(cluster, monkeypatch):
    _, *restored = take(cluster)
    take(cluster, "c-abcde-rl-x7k2p_%Y-%m-%dT%H:%M:%SZ")
    with_failing(cluster, monkeypatch, "ln")
    with_failing(cluster, monkeypatch, "cp")
    assert "Rancher deletes c-abcde-rl-x7k2p_" in cluster.restore(*restored)


def test_a_counter_that_looks_like_a_time_of_day_does_not_end_the_search(cluster):
    _, *restored = take(cluster, "k8s-20240115-0059.db")
    ahead, *_ = take(cluster, "k8s-20240115-0060.db")
    assert ahead in cluster.restore(*restored)
