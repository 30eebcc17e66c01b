"""The scripts for real, on every sh there is: what they find, what they refuse, and what the retention removes."""

import hashlib
import os
import shutil
import subprocess
from dataclasses import replace
from pathlib import Path

import pytest

from fleetrecover.model import Command, Result
from fleetrecover.runtime.containers import Containers
from fleetrecover.shell import snapshots as commands
from fleetrecover.shell.codes import DIFFERS, OCCUPIED
from fleetrecover.shell.etcdctl import Etcdctl
from fleetrecover.shell.paths import RunPaths
from fleetrecover.shell.restore import ON_HOST, install_restored_data, read_restore_progress
from fleetrecover.shell.schedule import (
    LOOP,
    PREFIX,
    Schedule,
    SchedulePaths,
    build_schedule_script,
    install_schedule,
    read_schedule_status,
)
from tests.shell import shells
from tests.shell.builders import WHOLE, Node
from tests.shell.shells import EACH_SHELL
from tests.snapshots.files import rke_zip


@pytest.fixture(params=EACH_SHELL)
def shell(request: pytest.FixtureRequest) -> list[str]:
    """Each shell in turn."""
    found: list[str] = request.param
    return found


def run(shell: list[str], command: Command, sent: bytes | None = None, path: Path | None = None) -> Result:
    """Run a command's script; with `sent`, that comes on its standard input, with `path` it finds no other programs."""
    argv, given = (shell, command.script.encode()) if sent is None else ([*shell, "-c", command.script], sent)
    environment = dict(os.environ) | ({"PATH": str(path)} if path else {})
    done = subprocess.run(argv, capture_output=True, check=False, timeout=60, env=environment, input=given)
    return Result(command, done.returncode, done.stdout, done.stderr)


def test_a_symlinked_snapshot_directory_with_unusual_file_names_is_listed(shell: list[str], tmp_path: Path) -> None:
    """rancher#25410 and windows#119: the directory is a symbolic link, names hold colons; and worse."""
    real = tmp_path / "real place"
    real.mkdir()
    names = ["2020-01-01T00:00:00Z_etcd.zip", "with space", "new\nline", "$(touch x)", "'\"", "-n"]
    for name in names:
        (real / name).write_bytes(WHOLE)
    (real / "sub").mkdir()
    (real / "dangling").symlink_to("nowhere")
    (tmp_path / "link").symlink_to(real)
    probe = commands.list_snapshot_dir(str(tmp_path / "link"))
    found = probe.parse(run(shell, probe.command))
    assert (found.real, found.symlink, found.exists) == (str(real), True, True)
    assert sorted(file.name for file in found.files) == sorted(names)
    assert all(file.size == len(WHOLE) and file.head == WHOLE[:128] for file in found.files)
    nothing = commands.list_snapshot_dir(str(tmp_path / "nothing" / "there"))
    assert not nothing.parse(run(shell, nothing.command)).exists


def test_a_listing_without_heads_has_the_same_files(shell: list[str], tmp_path: Path) -> None:
    for name in ("plain", "with space", "new\nforbidden=x\n", "81a4 1 1 .", "*", "-n", "\udcff", "records=\n"):
        (tmp_path / name).write_bytes(WHOLE)
    (tmp_path / "sub").mkdir()
    (tmp_path / "dangling").symlink_to("nowhere")
    (tmp_path / "link").symlink_to("plain")
    full, cheap = (commands.list_snapshot_dir(str(tmp_path), heads=heads) for heads in (True, False))
    expected = [replace(file, head=b"") for file in full.parse(run(shell, full.command)).files]
    found = cheap.parse(run(shell, cheap.command))
    assert (list(found.files), found.forbidden, len(expected)) == (expected, "", 9)


def test_a_listing_without_heads_starts_no_program_for_each_file(tmp_path: Path) -> None:
    snapshots, programs, calls = tmp_path / "snapshots", tmp_path / "bin", tmp_path / "calls"
    snapshots.mkdir()
    programs.mkdir()
    for name in ("stat", "head", "od", "tr"):  # `sh -x` cannot count them: it mixes the traces of a pipeline
        (programs / name).write_text(f'#!/bin/sh\necho {name} >>{calls}\nexec {shutil.which(name)} "$@"\n')
        (programs / name).chmod(0o755)

    def count_programs(files: int) -> int:
        for number in range(files):
            (snapshots / str(number)).touch()
        calls.write_text("")
        command = commands.glance_at_snapshot_dir(str(snapshots)).command
        assert run(["env", f"PATH={programs}:{os.environ['PATH']}", "sh"], command).ok
        return len(calls.read_text().splitlines())

    assert 0 < count_programs(2) == count_programs(50)


@pytest.mark.parametrize(
    ("failure", "folder"),
    [("stat() { return 1; }", "."), ("ls() { echo 'ls: x: Stale file handle' >&2; return 2; }", "mount")],
)
def test_a_directory_that_cannot_be_read_is_not_empty(
    shell: list[str], tmp_path: Path, failure: str, folder: str
) -> None:
    (tmp_path / "file").touch()
    command = commands.glance_at_snapshot_dir(str(tmp_path / folder)).command
    assert run(shell, command).ok
    assert not run(shell, replace(command, script=f"{failure}\n{command.script}")).ok


@pytest.mark.parametrize("openssl", [True, False])
def test_the_checksum_is_checked_on_the_node(shell: list[str], tmp_path: Path, openssl: bool) -> None:
    path = None
    if not openssl:
        path = tmp_path / "bin"
        path.mkdir()
        for tool in ("stat", "head", "tail", "od", "tr", "cut", "sha256sum", shell[0]):
            (path / tool).symlink_to(shutil.which(tool) or tool)
    whole, flipped, raw = tmp_path / "who le", tmp_path / "flipped", tmp_path / "raw"
    whole.write_bytes(WHOLE)
    flipped.write_bytes(WHOLE[:99] + bytes([WHOLE[99] ^ 1]) + WHOLE[100:])
    raw.write_bytes(WHOLE[:-32])
    probes = [commands.hash_snapshot_file(str(file), file.stat().st_size) for file in (whole, flipped, raw)]
    found = [probe.parse(run(shell, probe.command, path=path)) for probe in probes]
    assert [digest.has_valid_checksum for digest in found] == [True, False, False]
    assert found[0].body == hashlib.sha256(WHOLE[:-32]).hexdigest() == found[2].body
    assert found[2].trailer == ""
    grown = commands.hash_snapshot_file(str(whole), 5)
    assert run(shell, grown.command).exit_code == 1


def test_a_received_snapshot_is_stored_completely_or_not_at_all(shell: list[str], tmp_path: Path) -> None:
    target = tmp_path / "new dir" / "snap:shot.zip"
    data = rke_zip("x", WHOLE)
    digest = hashlib.sha256(data).hexdigest()
    action = commands.receive_snapshot(str(target), len(data), digest)
    assert run(shell, action.command, data[:-1]).exit_code == DIFFERS
    assert run(shell, action.command, data[:-1] + b"x").exit_code == DIFFERS
    assert list(target.parent.iterdir()) == []
    assert run(shell, action.command, data).ok
    assert target.read_bytes() == data
    assert target.stat().st_mode & 0o777 == 0o600
    assert run(shell, action.command, data).ok, "the same again is no harm"
    other = commands.receive_snapshot(str(target), 3, hashlib.sha256(b"abc").hexdigest())
    assert run(shell, other.command, b"abc").exit_code == commands.EXISTS
    assert target.read_bytes() == data


def test_the_save_timeout_grows_with_the_database_size() -> None:
    """etcdctl's own limit is 5 s where it is only asked something: 1 GB takes longer to save on a busy machine."""
    ctl = Etcdctl(Containers(), "etcd", "https://127.0.0.1:2379")
    inside = commands.save_snapshot_via_data_dir(ctl, "/data/x", "/var/lib/etcd/x", "/snapshots/x", need=10**9)
    outside = commands.save_snapshot_via_cp("docker", ctl, "/tmp/x", "/snapshots/x", need=10**9)
    for action in (inside, outside):
        assert "--command-timeout=1060s" in action.command.script
        assert action.command.timeout > 1060


def test_restored_data_is_installed_once_and_never_over_existing_data(shell: list[str], tmp_path: Path) -> None:
    data = tmp_path / "etcd"
    data.mkdir()
    paths = RunPaths(str(tmp_path / "etcd.fleetrecover"), "r1")
    source = Path(paths.path_of("restored")) / "member"
    source.mkdir(parents=True)
    (source / "x").write_text("new")
    (data / "member").mkdir()
    adopt = install_restored_data(paths, str(data)).command
    assert run(shell, adopt).exit_code == OCCUPIED
    (data / "member").rmdir()
    assert run(shell, adopt).ok
    assert (data / "member" / "x").read_text() == "new"
    assert run(shell, adopt).ok, "done already"
    probe = read_restore_progress(paths)
    assert probe.parse(run(shell, probe.command)).is_installed


# --- the schedule's own script ---


def test_the_schedule_saves_verifies_and_prunes_only_its_own_snapshots(shell: list[str], tmp_path: Path) -> None:
    node = Node(tmp_path, shell, keep=3)
    first = node.old(1, 2, 3, 4, 5)
    others = {
        "2019-01-01T00:00:00Z_etcd.zip",
        "c-abcde-rl-x",
        "fleetrecover-r_mine",
        f"{PREFIX}2020-01-01T00:00:00Z.bak",
    }
    for name in others:
        (node.snapshots / name).write_bytes(b"x")
    assert node.run() == 0
    assert others < node.names
    ours = node.names - others
    assert len(ours) == 3
    assert set(first[:2]) < ours
    [new] = ours - set(first)
    assert (node.snapshots / new).read_bytes() == WHOLE
    assert (node.snapshots / new).stat().st_mode & 0o777 == 0o600
    probe = read_schedule_status(node.paths)
    status = probe.parse(run(shell, probe.command))
    assert (status.outcome, status.name, status.every, status.keep, status.failures) == ("saved", new, 1, 3, 0)


@pytest.mark.sampled(first=1)
@pytest.mark.parametrize("trouble", ["unhealthy", "unsavable", "damaged", "cut", "empty"])
def test_the_schedule_prunes_nothing_while_saves_fail(shell: list[str], tmp_path: Path, trouble: str) -> None:
    """rancher#36492: good snapshots were pruned after the outage."""
    node = Node(tmp_path, shell, keep=1)
    kept = set(node.old(1, 2, 3, 4))
    if trouble in ("unhealthy", "unsavable"):
        (tmp_path / trouble).touch()
    data = {"damaged": WHOLE[:50] + b"!" + WHOLE[51:], "cut": WHOLE[:-9], "empty": b""}.get(trouble, WHOLE)
    (tmp_path / "snapshot").write_bytes(data)
    for count in (1, 2):
        assert node.run() == 1
        assert node.names == kept
        probe = read_schedule_status(node.paths)
        status = probe.parse(run(shell, probe.command))
        assert (status.outcome, status.failures) == ("failed", count)
    assert not list(node.data.glob(".fleet*")), "nothing is left in etcd's directory"
    (tmp_path / trouble).unlink(missing_ok=True)
    (tmp_path / "snapshot").write_bytes(WHOLE)
    assert node.run() == 0
    assert len(node.names) == 1, "now it goes on"


@pytest.mark.sampled(first=0)
def test_pruning_by_age_never_removes_the_newest_snapshot(shell: list[str], tmp_path: Path) -> None:
    node = Node(tmp_path, shell, keep=9, keep_for=1)
    old = node.old(1, 2, 3)
    for days, name in enumerate(old):
        os.utime(node.snapshots / name, (1000 - days, 1000 - days))
    assert node.run() == 0
    last = newest(node)
    assert node.names == {last, old[0]}
    os.utime(node.snapshots / last, (0, 0))
    (tmp_path / "unhealthy").touch()
    assert node.run() == 1
    assert node.names == {last, old[0]}


@pytest.mark.sampled(first=0)
def test_the_schedule_keeps_its_snapshots_from_before_a_wipe(shell: list[str], tmp_path: Path) -> None:
    """Its disks were emptied, and etcd serves anew: each good new snapshot would push out one of what there was."""
    node = Node(tmp_path, shell, keep=2)
    (tmp_path / "revision").write_text("50000")
    assert (node.run(), node.run()) == (0, 0)
    before = node.names
    (tmp_path / "revision").write_text("3")
    assert [node.run() for _ in range(3)] == [0, 0, 0]
    assert before < node.names
    probe = read_schedule_status(node.paths)
    status = probe.parse(run(shell, probe.command))
    assert (status.outcome, status.revision, set(status.held)) == ("saved", 3, before)
    (tmp_path / "revision").write_text("50001")
    assert node.run() == 0
    assert before < node.names, "new writes do not bring that data back"
    assert len(node.names) == 4


@pytest.mark.sampled(first=0)
@pytest.mark.parametrize(("root", "end"), [(".fleetrecover", "finished"), ("/.fleetrecover", "undone")])
@pytest.mark.parametrize("trace", ["original", "stopped", "no-data", "discarded-1"])
def test_the_schedule_deletes_nothing_once_an_open_run_has_changed_the_host(shell, tmp_path, root, end, trace) -> None:
    """The quorum is back before the recovery has marked the snapshots that are ahead of the survivor."""
    node = Node(tmp_path, shell, keep=1)
    old = node.old(2)
    for name in ("r1-abandoned", "r2"):
        run_dir = Path(f"{node.data}{root}/{name}")
        run_dir.mkdir(parents=True)
        (run_dir / "run.json").touch()
        (run_dir / trace).touch()
    assert node.run() == 0 and set(old) < node.names
    (run_dir / end).touch()
    assert node.run() == 0 and len(node.names) == 1


def test_a_run_that_has_stopped_nothing_does_not_pause_the_schedule(tmp_path) -> None:
    node = Node(tmp_path, ["sh"], keep=1)
    node.old(2)
    run_dir = Path(f"{node.data}.fleetrecover/r1")
    run_dir.mkdir(parents=True)
    for name in ("run.json", "restore.json", "snapshot.db"):
        (run_dir / name).touch()
    assert node.run() == 0 and len(node.names) == 1


@pytest.mark.sampled(first=0)
def test_the_schedule_works_if_the_revision_cannot_be_read(shell: list[str], tmp_path: Path) -> None:
    """Who has users and roles asks who we are: a snapshot can be taken all the same, and such a cluster was not emptied."""
    node = Node(tmp_path, shell, keep=2)
    assert node.run() == 0
    (tmp_path / "guarded").touch()
    assert [node.run() for _ in range(3)] == [0, 0, 0]
    assert len(node.names) == 2


def test_the_schedule_saves_only_when_a_snapshot_is_due(shell: list[str], tmp_path: Path) -> None:
    node = Node(tmp_path, shell, keep=9)
    text = Path(node.paths.script).read_text().replace(" every=1 ", " every=3600 ")
    Path(node.paths.script).write_text(text)
    assert node.run("due") == 0
    assert len(node.names) == 1
    assert node.run("due") == 0
    assert len(node.names) == 1


@pytest.mark.parametrize(
    ("failures", "age", "is_due"), [(1, 60, True), (500, 300, True), (500, 0, False), (0, 600, False)]
)
def test_a_failed_snapshot_is_due_again_within_minutes(shell, tmp_path, failures, age, is_due):
    node = Node(tmp_path, shell, keep=9)
    script = Path(node.paths.script)
    script.write_text(script.read_text().replace(" every=1 ", " every=43200 ").replace("$(date +%s)", "1000"))
    Path(node.paths.home, "state").write_text(f"last={1000 - age}\nfailures={failures}\n")
    assert node.run("due") == 0
    assert bool(node.names) is is_due


# --- the schedule, whatever the clock did ---


def named(node: Node, *times: str) -> list[str]:
    """Whole snapshots of ours with these times in their names, in the order in which they were written."""
    names = [f"{PREFIX}{time}" for time in times]
    for name in names:
        (node.snapshots / name).write_bytes(WHOLE)
    return names


def newest(node: Node) -> str:
    """The name that the schedule's state gives."""
    lines = Path(node.paths.state_file).read_text().splitlines()
    return dict(line.partition("=")[::2] for line in lines)["name"]


@pytest.mark.sampled(first=0)
@pytest.mark.parametrize("keep", [1, 2, 6])
def test_snapshots_named_with_a_future_time_are_pruned_first(shell: list[str], tmp_path: Path, keep: int) -> None:
    """Names of a time that is yet to come are the oldest: else each new one would be removed as it is written."""
    node = Node(tmp_path, shell, keep=keep)
    ahead = named(node, *(f"2099-01-0{day}T00:00:00Z" for day in range(1, 7)))
    first = node.old(1)
    written = []
    for _ in range(3):
        assert node.run() == 0
        written.append(newest(node))
        assert written[-1] in node.names
        assert len(node.names) == keep
    assert len(set(written)) == 3, "no two have the same name"
    assert set(written[-keep:]) <= node.names
    if keep == 6:
        assert node.names == {*written, *first, *ahead[-2:]}, "the ones with the latest names of those that are left"


def test_a_snapshot_with_a_future_mtime_counts_as_old(shell: list[str], tmp_path: Path) -> None:
    node = Node(tmp_path, shell, keep=2)
    good, strange = node.old(2)[0], node.old(1)[0]
    os.utime(node.snapshots / strange, (4_000_000_000, 4_000_000_000))
    assert node.run() == 0
    assert node.names == {good, newest(node)}


@pytest.mark.sampled(first=0)
def test_the_latest_snapshot_survives_a_clock_set_back(shell: list[str], tmp_path: Path) -> None:
    """What was written last is kept, though every name that is there is younger."""
    node = Node(tmp_path, shell, keep=2)
    clock = tmp_path / "clock"
    date = f"""date() {{
  case "$*" in *+%s) echo 86400; return ;; esac
  echo x >> {clock}; echo "1970-01-02T00:00:0$(wc -l < {clock} | tr -d ' ')Z"
}}
"""
    script = Path(node.paths.script)
    script.write_text(script.read_text().replace("umask 077\n", "umask 077\n" + date, 1))
    node.old(1, 2, 3)
    for _ in range(3):
        assert node.run() == 0
        assert newest(node) in node.names
        assert newest(node).startswith(f"{PREFIX}1970")
        assert len(node.names) == 2


def test_a_stopped_clock_never_overwrites_a_snapshot(shell: list[str], tmp_path: Path) -> None:
    """An older snapshot is never written over."""
    node = Node(tmp_path, shell, keep=2)
    script = Path(node.paths.script)
    still = "date() { case $* in *+%s) echo 86400 ;; *) echo 1970-01-02T00:00:00Z ;; esac; }\nsleep() { :; }\n"
    script.write_text(script.read_text().replace("umask 077\n", "umask 077\n" + still, 1))
    assert node.run() == 0
    [only] = node.names
    (node.snapshots / only).write_bytes(b"the older one")
    assert node.run() == 1
    assert (node.snapshots / only).read_bytes() == b"the older one"


@pytest.mark.slow
def test_a_clock_jump_ages_no_snapshot(shell: list[str], tmp_path: Path) -> None:
    """The clock is suddenly years ahead: by their age all would go at once."""
    node = Node(tmp_path, shell, keep=9, keep_for=3600)
    kept = node.old(1, 2, 3)
    for name in kept:
        os.utime(node.snapshots / name, (1_600_000_000, 1_600_000_000))
    Path(node.paths.state_file).write_text("last=1600000100\noutcome=saved\n")
    assert node.run() == 0
    assert set(kept) < node.names
    (node.snapshots / newest(node)).touch()
    assert node.run() == 0
    assert set(kept) < node.names


@pytest.mark.parametrize("mark", ["@ENVIRONMENT@", "@TICK@", "@CLI@", "@PREFIX@", "\\1", "\\g<0>", "@DIR@@HOME@"])
def test_values_that_resemble_template_placeholders_are_not_expanded(
    shell: list[str], tmp_path: Path, mark: str
) -> None:
    """Values come from the node's containers: none of them may become part of the script."""
    touched = tmp_path / "touched"
    cli = f"doc ker/{mark}"
    ctl = Etcdctl(Containers(cli), "etcd", f"http://x y;touch {touched};", ("/c' a", mark, "$(touch x)"))
    evil = f"/d b/{mark}/.fleetrecover-scheduled"
    paths = SchedulePaths(f"{tmp_path}/{mark}/snap shots")
    text = build_schedule_script(cli, ctl, f"et cd {mark}", evil, evil, paths, Schedule(3600, 6))
    asked = 'printf "%s|" "$cli" "$container" "$dir" "$home" "$inside" "$onhost" "$prefix"; exit 0\n'
    head = text.split("state=$home/state")[0] + asked
    done = subprocess.run([*shell, "-c", head], capture_output=True, text=True, check=True, timeout=60)
    wanted = [cli, f"et cd {mark}", paths.snapshots, paths.home, evil, evil, PREFIX]
    assert done.stdout.split("|")[:-1] == wanted
    subprocess.run([*shell, "-s", "due"], input=text, text=True, capture_output=True, check=False, timeout=60)
    assert not touched.exists()


def test_a_snapshot_directory_named_like_a_placeholder_is_listed(shell: list[str], tmp_path: Path) -> None:
    (tmp_path / "@MAX@").mkdir()
    (tmp_path / "@MAX@" / "x").write_bytes(WHOLE)
    probe = commands.list_snapshot_dir(str(tmp_path / "@MAX@"))
    assert [file.name for file in probe.parse(run(shell, probe.command)).files] == ["x"]


@pytest.mark.parametrize(
    ("tls", "told"), [((), ""), (("/ca", "/c", "/k"), "ETCDCTL_CACERT=/ca ETCDCTL_CERT=/c ETCDCTL_KEY=/k ")]
)
def test_the_hosts_etcdctl_gets_no_empty_variables(tls: tuple[str, ...], told: str) -> None:
    ctl = Etcdctl(Containers(), "etcd", "n1:2379", tls)
    text = build_schedule_script(ON_HOST, ctl, "etcd", "/x", "/x", SchedulePaths("/s"), Schedule(60, 1))
    assert f"env ETCDCTL_ENDPOINTS=n1:2379 ETCDCTL_API=3 {told}etcdctl" in text.replace("'", "")


@pytest.mark.parametrize(("every", "pause"), [(1, 1), (30, 30), (3600, 60)])
def test_the_loop_wakes_at_the_interval_and_at_least_every_minute(every: int, pause: int) -> None:
    ctl = Etcdctl(Containers(), "etcd", "n1:2379")
    text = build_schedule_script("docker", ctl, "etcd", "/x", "/x", SchedulePaths("/s"), Schedule(every, 1))
    assert f" tick={pause}\n" in text


def test_without_systemd_or_cron_a_loop_is_started_and_its_pid_recorded(tmp_path: Path) -> None:
    paths, started = SchedulePaths(str(tmp_path / "snapshots")), tmp_path / "started"
    install = install_schedule(paths, f'echo "$$ $1" >{started}\n', LOOP, 60).command
    script = install.script.replace("/etc/", f"{tmp_path}/etc/") + "wait\n"
    assert shells.run(["sh"], Command("x", script), shells.program(tmp_path / "bin", "sync", "true")).returncode == 0
    assert started.read_text().split() == [Path(paths.pid_file).read_text().partition("-")[0], "loop"]
