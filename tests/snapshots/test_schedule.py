"""`snapshot schedule` reads what is installed, marks keep lost data, and `check` judges each place: both sides of each guard."""

import os
import shlex
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest

from fleetrecover.facts import DataDir, Proof, Restored, RunDir, RunManifest
from fleetrecover.flows.last_checks import query_missing_schedules
from fleetrecover.planning.restore.inputs import ChosenSnapshot
from fleetrecover.shell.schedule import BUMP_STEP, CRON, SchedulePaths, install_schedule, remove_schedule
from fleetrecover.snapshots.marks import mark_snapshots_ahead_of_recovery, mark_snapshots_ahead_of_restore
from fleetrecover.snapshots.schedule import find_run_pausing_retention, query_schedule_statuses
from tests.fakes import surveys
from tests.fakes.backups import DAY, HOUR, TOP, BackedUpCluster, stamp
from tests.fakes.bucket import SETTINGS, MemoryBucket
from tests.fakes.local import Quiet
from tests.shell.shells import EACH_SHELL
from tests.snapshots.files import snapshot_at

pytestmark = pytest.mark.long

RELEASED = Path(__file__).with_name("schedule-0.8.0.sh").read_text()
"""The script that 0.8.0 writes for `--every 1h --keep 8 --for 1d`."""
RUN = "r20260101T000000Z-abcd"


@pytest.fixture
def cluster(tmp_path, monkeypatch, capsys):
    return BackedUpCluster(tmp_path, monkeypatch, capsys, hosts=1)


@pytest.fixture
def pair(tmp_path, monkeypatch, capsys):
    return BackedUpCluster(tmp_path, monkeypatch, capsys, hosts=2)


def succeed(cluster, line):
    code, said = cluster.type(line)
    assert code == 0, said
    return said


def installed(cluster):
    return query_schedule_statuses(cluster.survey().fleet, cluster)[-1].installed


def options_of(cluster):
    settings = installed(cluster).settings
    return settings.every, settings.count_limit, settings.keep_for


def install_script(cluster, script):
    fleet = cluster.survey().fleet
    action = install_schedule(SchedulePaths(fleet.etcd.snapshots), script, CRON, HOUR)
    assert cluster.run(fleet.hosts[0], action.command, b"").ok


def store_rolling(cluster, host="etcd1"):
    cluster.tick(HOUR)
    name = f"{stamp(cluster.now)}_etcd"
    cluster.store(host, name)
    return name


# --- installing ---


@pytest.mark.parametrize(
    ("first", "second", "expected", "shown"),
    [
        ("", "", (12 * HOUR, 6, 0), "stay --every 12h --keep 6"),
        ("--every 1h --keep 100 --for 9d", "", (HOUR, 100, 9 * DAY), "stay --every 1h --keep 100 --for 9d"),
        ("--every 1h --keep 100", "--keep 2", (HOUR, 2, 0), "from --every 1h --keep 100 to --every 1h --keep 2"),
        ("", "--for 30d", (12 * HOUR, None, 30 * DAY), "to --every 12h --for 30d"),
        ("--keep 6", "--for 30d", (12 * HOUR, 6, 30 * DAY), "to --every 12h --keep 6 --for 30d"),
    ],
)
def test_an_omitted_option_keeps_its_value_and_the_change_is_shown(cluster, first, second, expected, shown):
    succeed(cluster, f"schedule {first}")
    assert shown in succeed(cluster, f"schedule {second}")
    assert options_of(cluster) == expected
    assert len(cluster.files()) == 2


def test_an_interval_above_the_installed_age_limit_is_refused(cluster):
    succeed(cluster, "schedule --for 1d")
    assert cluster.type("schedule --every 2d")[0] == 3


def test_schedule_fails_without_a_snapshot_but_stays_installed(cluster):
    cluster.fault = "context deadline exceeded"
    code, said = cluster.type("schedule")
    assert code == 21 and "no quorum" in said
    cluster.fault = ""
    cluster.tick(60)
    assert len(cluster.files()) == 1


def test_a_login_that_etcd_denies_does_not_replace_the_schedule(cluster):
    succeed(cluster, "schedule --keep 9")
    cluster.fault = "etcdserver: permission denied"
    assert cluster.type("schedule --keep 3")[0] == 20
    assert installed(cluster).keep == 9


@pytest.mark.parametrize("directory", ["rke/snapshots", "other/snapshots"])
def test_another_clusters_schedule_is_neither_changed_nor_reported_as_ours(cluster, directory):
    succeed(cluster, "schedule --keep 9")
    cluster.instance, cluster.snapshots = "events", directory
    assert [cluster.type(line)[0] for line in ("schedule", "unschedule")] == [20, 20]
    assert installed(cluster) is None
    assert "saves another etcd" in succeed(cluster, "status")
    mark_snapshots_ahead_of_restore(cluster.survey(), cluster, Quiet(), ChosenSnapshot("", "", "", 0, 2))
    cluster.instance, cluster.snapshots = "etcd", "rke/snapshots"
    assert "keep 9" in succeed(cluster, "status")


def test_our_schedule_moves_to_a_new_directory_with_its_options(cluster):
    cluster.snapshots = "it's 100%/snap; shots"
    succeed(cluster, "schedule --keep 9")
    cluster.snapshots = "rke/snapshots"
    assert cluster.type("status")[0] == 10
    succeed(cluster, "schedule")
    assert "keep 9" in succeed(cluster, "status")
    assert len(list(cluster.directory.rglob("snapshot.sh"))) == 1


def test_a_schedule_that_cannot_be_read_is_unknown_and_stops_every_change(cluster):
    succeed(cluster, "schedule")
    (cluster.directory / "etcd1/rke/fleetrecover/ahead").mkdir()
    lines = ("status", "schedule", "unschedule", "prune --keep 1 --yes prod")
    assert [cluster.type(line)[0] for line in lines] == [12, 20, 21, 20]
    assert [each.code for each in cluster.check()] == ["snapshot-late"]


def test_unschedule_waits_for_a_snapshot_that_is_being_taken(cluster):
    paths = SchedulePaths(cluster.survey().fleet.etcd.snapshots)
    running = f"""mkdir -p {paths.home}/lock; echo "$$-$(cut -d' ' -f22 /proc/$$/stat)" >{paths.home}/lock/pid
sleep() {{ echo waited; rm -r {paths.home}/lock; }}
"""
    command = remove_schedule(paths).command
    result = cluster.run(cluster.survey().fleet.hosts[0], replace(command, script=running + command.script), b"")
    assert (result.ok, result.text) == (True, "waited\n")


def test_a_replaced_host_is_reported_and_gets_the_others_options(pair):
    env = SimpleNamespace(fleet=pair.survey().fleet, transport=pair)
    assert query_missing_schedules(env, pair.survey()) == ""
    succeed(pair, "schedule --every 1h --keep 100")
    pair.replace_host("etcd2")
    assert [each.node for each in pair.check()] == ["etcd2"]
    succeed(pair, query_missing_schedules(env, pair.survey()).split("`")[1].removeprefix("fleetrecover snapshot"))
    assert options_of(pair) == (HOUR, 100, 0)
    assert (pair.check(), query_missing_schedules(env, pair.survey())) == ([], "")


def test_a_schedule_of_0_8_0_keeps_running_and_is_taken_over_with_its_options_and_snapshots(cluster):
    install_script(cluster, RELEASED)
    cluster.tick(HOUR, times=8)
    before = cluster.files()
    assert "an earlier release" in succeed(cluster, "status")
    assert cluster.check() == []
    succeed(cluster, "schedule")
    assert options_of(cluster) == (HOUR, 8, DAY)
    assert before < cluster.files()
    assert "an earlier release" not in succeed(cluster, "status")
    cluster.tick(HOUR)
    assert cluster.files() & before == set(sorted(before)[2:])


def test_snapshots_for_which_0_8_0_has_paused_stay_after_the_takeover(cluster):
    install_script(cluster, RELEASED.replace("keep=8", "keep=1"))
    cluster.tick(HOUR)
    before = cluster.files()
    cluster.set_revision(2)
    cluster.tick(HOUR)
    succeed(cluster, "schedule")
    cluster.tick(HOUR)
    assert before < cluster.files()


def test_a_restore_advises_updating_a_script_that_ignores_its_marks(cluster):
    install_script(cluster, RELEASED)
    cluster.tick(HOUR)
    env = SimpleNamespace(fleet=cluster.survey().fleet, transport=cluster)
    assert query_missing_schedules(env, cluster.survey()) == ""
    cluster.restore(5, 0)
    assert "`fleetrecover snapshot schedule`" in query_missing_schedules(env, cluster.survey())
    assert "pruning is paused" not in cluster.type("status")[1]
    assert "pruning is paused" in succeed(cluster, "schedule")


def test_the_options_of_a_script_of_0_1_0_are_read(cluster):
    install_script(
        cluster, f"cli=docker; container=etcd; every=60; keep=9; for=600\ndir={TOP}/rke/snapshots; onhost=/x\n"
    )
    assert options_of(cluster) == (60, 9, 600)


# --- retention ---


@pytest.mark.parametrize(("limits", "count"), [("--keep 2 --for 9h", 2), ("--keep 9 --for 2h", 3), ("--for 6h", 7)])
def test_the_lower_typed_limit_applies_and_an_outage_ages_nothing(cluster, limits, count):
    succeed(cluster, f"schedule --every 1h {limits}")
    cluster.tick(HOUR, times=count - 1)
    cluster.fault = "context deadline exceeded"
    cluster.tick(30 * DAY)
    cluster.fault = ""
    cluster.tick(60)
    assert len(cluster.files()) == count


def test_prune_applies_its_default_to_no_installed_schedule(cluster):
    succeed(cluster, "schedule --every 1h --keep 100")
    cluster.tick(HOUR, times=6)
    succeed(cluster, "prune --yes prod")
    assert len(cluster.files()) == 7
    succeed(cluster, "prune --keep 6 --yes prod")
    assert len(cluster.files()) == 6


def test_a_clock_that_is_ahead_ages_no_snapshot_for_prune(cluster):
    names = {store_rolling(cluster) for _ in range(2)}
    cluster.skew["etcd1"] = 400 * DAY
    succeed(cluster, "prune --keep 1 --for 1d --yes prod")
    assert cluster.files() == names


@pytest.mark.sampled(first=1)
@pytest.mark.parametrize("shell", EACH_SHELL)
def test_a_restore_keeps_exactly_the_snapshots_ahead_of_it_until_they_are_deleted(cluster, shell):
    cluster.shell = shell
    succeed(cluster, "schedule --every 1h --keep 2")
    restored, behind = (cluster.revision, cluster.now - 1), cluster.files()
    rolling = store_rolling(cluster)
    ahead = cluster.files() - behind
    cluster.restore(*restored)
    succeed(cluster, "schedule")
    store_rolling(cluster)
    assert not behind & cluster.files()
    assert rolling in succeed(cluster, "prune --keep 1 --yes prod")
    assert ahead < cluster.files()
    succeed(cluster, "schedule --every 1h --keep 2")
    cluster.tick(HOUR, times=2)
    assert ahead < cluster.files()
    unmarked = cluster.files() - ahead
    code, said = cluster.type("status")
    assert code == 10 and cluster.run_script("etcd1", shlex.split(said.split("`")[1])[-1]).returncode == 0
    assert cluster.files() == unmarked | {rolling}
    assert len(list(cluster.path_of("etcd1", "").glob(".*"))) == 2, "the members' definitions go with their snapshot"
    assert (cluster.type("status")[0], cluster.check()) == (0, [])


def test_no_deletion_is_advised_while_the_schedule_fails(cluster):
    succeed(cluster, "schedule --every 1h")
    cluster.restore(5, 0)
    cluster.fault = "context deadline exceeded"
    cluster.tick(HOUR)
    assert installed(cluster).held and "rm -f" not in cluster.type("status")[1]


@pytest.fixture
def replace_data(cluster, monkeypatch):
    """Schedule one snapshot, and return a function that sets the inode and birth time of etcd's directory."""
    run_script, identity = cluster.run_script, cluster.directory / "identity"
    stat = f'stat() {{ case $* in *%W*) cat {identity} ;; *) command stat "$@" ;; esac; }}\n'
    monkeypatch.setattr(cluster, "run_script", lambda host, text, sent=b"": run_script(host, stat + text, sent))
    (cluster.directory / "etcd1/data/etcd/member/snap").mkdir(parents=True)
    cluster.more_facts = {"data": DataDir(f"{TOP}/data/etcd", f"{TOP}/data/etcd", True, True, f"{TOP}/runs")}
    identity.write_text("7 100\n")
    cluster.term = 5
    succeed(cluster, "schedule --every 1h --keep 1")
    return lambda text: identity.write_text(f"{text}\n")


@pytest.mark.parametrize(
    ("identity", "member_id", "term", "is_wipe"),
    [
        pytest.param("7 200", 1, 5, True, id="inode used again"),
        pytest.param("8 ?", 1, 6, True, id="no birth time"),
        pytest.param("7 0", 1, 2, True, id="only the term shows it"),
        pytest.param("7 0", 1, 5, False, id="stat was exchanged"),
        pytest.param("8 100", 1, 6, False, id="mounted again"),
        pytest.param("8 200", 2, 5, False, id="replaced member"),
    ],
)
def test_a_wipe_is_seen_although_new_writes_have_passed_the_old_revision(
    cluster, replace_data, identity, member_id, term, is_wipe
):
    before = cluster.files()
    replace_data(identity)
    cluster.member_id, cluster.term = member_id, term
    cluster.tick(HOUR, times=2)
    assert (before < cluster.files()) == is_wipe
    assert len(cluster.files()) == 1 + is_wipe


@pytest.mark.parametrize(
    ("has_installed", "is_wiped_later", "is_wipe"), [(True, False, False), (True, True, True), (False, False, True)]
)
def test_only_the_data_that_a_run_has_installed_is_no_wipe(
    cluster, replace_data, has_installed, is_wiped_later, is_wipe
):
    before = cluster.files()
    replace_data("8 200")
    cluster.run_dirs = (RunDir(RUN, "/none", None, original=has_installed),)
    mark_snapshots_ahead_of_recovery(cluster.survey(), cluster, Quiet(), RUN)
    if is_wiped_later:
        replace_data("8 300")
    cluster.tick(HOUR)
    assert (before < cluster.files()) is is_wipe


def test_a_snapshot_during_an_open_run_does_not_take_its_data_for_a_wipe(cluster, replace_data):
    run_dir = cluster.directory / "etcd1/data/etcd.fleetrecover" / RUN
    (run_dir / "original").mkdir(parents=True)
    (run_dir / "run.json").touch()
    replace_data("8 200")
    cluster.tick(HOUR)
    assert (len(cluster.files()), installed(cluster).held) == (2, ())


def test_a_host_that_a_restore_has_not_reached_keeps_its_snapshots(cluster):
    succeed(cluster, "schedule --every 1h --keep 1")
    before = cluster.files()
    cluster.restore(5, 0, marks=False)
    cluster.tick(HOUR)
    assert before < cluster.files()


@pytest.mark.parametrize("lost", [0, 1])
def test_a_recovery_keeps_a_snapshot_only_if_the_survivor_was_behind_it(cluster, lost):
    succeed(cluster, "schedule --every 1h --keep 1")
    before = cluster.files()
    proof = Proof(cluster.revision - lost, 0, 0, 1, cluster.cluster_id, "3.4.23", bump=BUMP_STEP)
    cluster.run_dirs = (RunDir(RUN, "/none", None, proof=proof),)
    cluster.set_revision(proof.served_revision)
    mark_snapshots_ahead_of_recovery(cluster.survey(), cluster, Quiet(), RUN)
    cluster.tick(HOUR)
    assert len(before & cluster.files()) == lost


@pytest.mark.parametrize("lost", [0, 1])
def test_prune_honours_the_record_of_a_restore_that_left_no_marks(cluster, lost):
    name = store_rolling(cluster)
    manifest = SimpleNamespace(restored=Restored(cluster.revision - lost, 0, (), BUMP_STEP, 9, ()))
    cluster.run_dirs = (RunDir(RUN, "/none", manifest, finished=True),)
    cluster.set_revision(cluster.revision + BUMP_STEP)
    store_rolling(cluster)
    succeed(cluster, "prune --keep 1 --yes prod")
    assert (name in cluster.files()) == bool(lost)


def test_prune_remembers_a_wipe_after_new_writes_have_caught_up(cluster):
    name = store_rolling(cluster)
    for revision in (2, 500_000):
        cluster.set_revision(revision)
        latest = store_rolling(cluster)
        succeed(cluster, "prune --keep 1 --yes prod")
    assert cluster.files() == {name, latest}


# --- check ---


@pytest.mark.parametrize(
    ("node_age", "upload_age", "codes"),
    [
        (1, 1, []),
        (None, 1, []),
        (1, 26, ["snapshot-old"]),
        (26, 1, ["snapshot-old"]),
        (1, None, ["no-snapshot"]),
        (-48, 1, ["snapshot-old"]),
    ],
)
def test_the_nodes_and_the_bucket_each_need_a_recent_snapshot(cluster, monkeypatch, node_age, upload_age, codes):
    bucket, cluster.s3 = MemoryBucket(monkeypatch), SETTINGS
    if node_age is not None:
        cluster.store("etcd1", f"{stamp(cluster.now - node_age * HOUR)}_etcd")
    if upload_age is not None:
        bucket.add("upload", snapshot_at(5), at=cluster.now - upload_age * HOUR)
    assert [each.code for each in cluster.check()] == codes


def test_rkes_snapshots_pass_until_they_stop_on_one_member(pair):
    for host in pair.hosts:
        store_rolling(pair, host)
    assert pair.check() == []
    pair.tick(2 * DAY)
    store_rolling(pair)
    assert [(each.code, each.node) for each in pair.check()] == [("snapshot-old", "etcd2")]


@pytest.mark.parametrize(
    ("state", "started", "recorded", "warns"),
    [
        pytest.param("exited", 500, "etcd-rolling-snapshots", True, id="left stopped"),
        pytest.param("running", 1500, "etcd-rolling-snapshots", False, id="started again"),
        pytest.param("exited", 1500, "etcd-rolling-snapshots", False, id="stopped by the operator afterwards"),
        pytest.param("exited", 500, "kube-apiserver", False, id="stopped by the operator before"),
    ],
)
def test_check_warns_of_rkes_container_only_if_a_run_left_it_stopped(
    cluster, tmp_path, state, started, recorded, warns
):
    store_rolling(cluster)
    (tmp_path / "stopped").write_text(f"{recorded}\n")
    os.utime(tmp_path / "stopped", (1000, 1000))
    cluster.run_dirs = (RunDir(RUN, str(tmp_path), None),)
    cluster.rolling = f"/etcd-rolling-snapshots id {state} always {stamp(started)} 0"
    assert [each.code for each in cluster.check()] == ["rolling-snapshots-stopped"] * warns


@pytest.mark.parametrize(
    ("parts", "version", "is_paused"),
    [
        ({}, 3, False),
        ({}, 2, True),
        ({"original": True}, 1, False),
        ({"original": True}, 3, True),
        ({"began_stopping": True}, 3, True),
        ({"original": True, "finished": True}, 3, False),
    ],
)
def test_the_status_names_the_run_for_which_the_script_pauses_retention(parts, version, is_paused):
    run_dir = RunDir("r1", "/k", RunManifest("r1", "prod", "etcd1", "2026-01-01T00:00:00Z", "restore"), **parts)
    status = SimpleNamespace(version=version)
    assert find_run_pausing_retention(surveys.node(1, run_dirs=(run_dir,)), status) == ("r1" if is_paused else "")
