"""The scripts that look at, keep, copy and put back a data directory, on this machine's sh: odd places, hostile names."""

import os
import shutil
import subprocess
from pathlib import Path

import pytest

from fleetrecover.errors import FormatError
from fleetrecover.model import Command, Result
from fleetrecover.runtime.containers import Containers
from fleetrecover.shell import actions, containers, probes
from fleetrecover.shell.base import Action
from fleetrecover.shell.codes import NO_REFLINK, NO_SPACE, NOT_OURS
from fleetrecover.shell.paths import RunPaths
from fleetrecover.shell.probes import DataListing

NASTY = "$(touch pwned)`touch pwned`;touch pwned;'\"\n\x1b[31m& |"


def sh(command: Command | Action, path: str = "", cwd: Path | None = None) -> int:
    script = command.script if isinstance(command, Command) else command.command.script
    environment = os.environ | ({"PATH": f"{path}:{os.environ['PATH']}"} if path else {})
    return subprocess.run(["sh"], input=script.encode(), check=False, env=environment, cwd=cwd).returncode


def seen(data: Path, cwd: Path | None = None) -> DataListing:
    script = probes.list_data_dir(str(data)).command.script
    said = subprocess.run(["sh"], input=script.encode(), capture_output=True, check=True, cwd=cwd).stdout.decode()
    return probes.parse_data_listing(str(data), said)


def make_data(root: Path) -> Path:
    data = root / "etcd"
    for name in ("wal", "snap"):
        (data / "member" / name).mkdir(parents=True)
        (data / "member" / name / "0.wal").write_text(f"what lies in {name}")
    return data


def content(directory: Path) -> dict[str, str]:
    return {str(p.relative_to(directory)): p.read_text() for p in sorted(directory.rglob("*")) if p.is_file()}


@pytest.fixture
def data(tmp_path: Path) -> Path:
    return make_data(tmp_path)


@pytest.fixture
def paths(data: Path) -> RunPaths:
    found = RunPaths(f"{data}.fleetrecover", "r1")
    Path(found.root).mkdir(parents=True, mode=0o700)
    return found


def keep(data: Path, paths: RunPaths, work: Path, need: int = 4096) -> Action:
    return actions.back_up_to_work_dir(Containers("true").in_use_guard, paths, str(data), work_dir=str(work), need=need)


# --- --work-dir --------------------------------------------------------------------------------------------------------


@pytest.mark.long
def test_a_backup_in_the_work_dir_is_restored_by_a_repeatable_undo(data: Path, paths: RunPaths, tmp_path: Path) -> None:
    """The one elsewhere is the original, what stood in place the working copy; undo brings it back, and can be repeated."""
    before, work = content(data / "member"), tmp_path / "spare"
    work.mkdir()
    for _ in range(2):
        assert sh(keep(data, paths, work)) == 0
    assert not (data / "member").exists()
    assert content(work / "r1" / "original" / "member") == before == content(Path(paths.path_of("partial")) / "member")
    assert (work / "r1").stat().st_mode & 0o777 == 0o700
    [kept] = seen(data).run_dirs
    assert kept.original and kept.partial and kept.elsewhere == str(work / "r1" / "original")
    Path(paths.path_of("partial")).rename(paths.path_of("reset"))
    (Path(paths.path_of("reset")) / "member" / "new").write_text("written by the reset")
    assert sh(actions.install_verified_copy(paths, str(data))) == 0
    for _ in range(2):
        assert sh(actions.restore_original_data(Containers("true").in_use_guard, paths, str(data))) == 0
    assert content(data / "member") == before
    assert "new" in content(work / "r1" / "withdrawn" / "member")
    [kept] = seen(data).run_dirs
    assert not kept.original
    assert kept.elsewhere_bytes > 0
    assert sh(actions.remove_run(paths)) == 0
    assert list(work.iterdir()) == []


def test_undo_of_a_work_dir_run_before_installation_removes_only_the_runs_copies(
    data: Path, paths: RunPaths, tmp_path: Path
) -> None:
    """Copies of ours are removed to make room; nothing else is."""
    before, work = content(data / "member"), tmp_path / "spare"
    work.mkdir()
    assert sh(keep(data, paths, work)) == 0
    (Path(paths.path_of("partial")) / "member" / "wal" / "0.wal").write_text("its commit was raised")
    assert sh(actions.restore_original_data(Containers("true").in_use_guard, paths, str(data))) == 0
    assert content(data / "member") == before
    assert not Path(paths.path_of("partial")).exists()


def test_an_interrupted_copy_to_the_work_dir_does_not_count_as_a_backup(
    data: Path, paths: RunPaths, tmp_path: Path
) -> None:
    """Until it is whole and compared it is no original; one that is not equal any more is kept, and made anew."""
    before, work = content(data / "member"), tmp_path / "spare"
    (work / "r1" / "original.new" / "member").mkdir(parents=True)
    Path(paths.path_of("original")).symlink_to(work / "r1" / "original")
    [kept] = seen(data).run_dirs
    assert not kept.original and kept.elsewhere == str(work / "r1" / "original")
    assert sh(actions.restore_original_data(Containers("true").in_use_guard, paths, str(data))) == 0
    assert content(data / "member") == before
    Path(paths.path_of("original-elsewhere")).unlink(missing_ok=True)
    shutil.copytree(data / "member", work / "r1" / "original" / "member")
    (work / "r1" / "original" / "member" / "wal" / "0.wal").write_text("older")
    if not Path(paths.path_of("original")).is_symlink():
        Path(paths.path_of("original")).symlink_to(work / "r1" / "original")
    assert sh(keep(data, paths, work)) == 0
    assert content(work / "r1" / "original" / "member") == before
    assert (work / "r1" / "superseded" / "member" / "wal" / "0.wal").read_text() == "older"


def test_a_full_work_dir_changes_nothing(data: Path, paths: RunPaths, tmp_path: Path) -> None:
    """It is looked at on the node, too."""
    before = content(data)
    assert sh(keep(data, paths, tmp_path / "spare", need=1 << 60)) == NO_SPACE
    assert content(data) == before
    assert sh(actions.make_working_copy(paths, str(data), need=1 << 60)) == NO_SPACE


def test_clean_does_not_follow_a_foreign_symlink(data: Path, paths: RunPaths, tmp_path: Path) -> None:
    """Only one that bears the run's name."""
    precious = tmp_path / "precious" / "original"
    precious.mkdir(parents=True)
    Path(paths.path_of("original")).symlink_to(precious)
    assert seen(data).run_dirs[0].elsewhere is None
    assert sh(actions.remove_run(paths)) == 0
    assert precious.is_dir()


def test_a_missing_or_world_writable_work_dir_is_reported(tmp_path: Path) -> None:
    """Not there, or open to everybody: said before anything is changed."""
    for mode, problem in ((0o700, None), (0o777, "everybody may write there")):
        tmp_path.chmod(mode)
        probe = probes.probe_work_dir(str(tmp_path))
        said = subprocess.run(["sh"], input=probe.command.script.encode(), capture_output=True, check=True)
        found = probe.parse(_result(probe.command, said.stdout))
        assert found.problem == problem
        assert found.free > 0
    probe = probes.probe_work_dir(str(tmp_path / "none"))
    said = subprocess.run(["sh"], input=probe.command.script.encode(), capture_output=True, check=True)
    assert probe.parse(_result(probe.command, said.stdout)).problem == "there is no such directory"


# --- as it is in the field ---------------------------------------------------------------------------------------------


def test_the_reflink_probe_leaves_no_files(paths: RunPaths) -> None:
    """Either way nothing stays."""
    assert sh(actions.probe_reflink(paths)) in (0, NO_REFLINK)
    assert list(Path(paths.root).iterdir()) == []


def test_a_symlink_inside_the_data_directory_is_reported(data: Path, tmp_path: Path) -> None:
    """A copy of a symbolic link is no copy of what it leads to."""
    assert seen(data).data.inner == ()
    (data / "member" / "wal").rename(tmp_path / "fast-disk")
    (data / "member" / "wal").symlink_to(tmp_path / "fast-disk")
    assert seen(data).data.inner == ("member/wal is a symbolic link",)


def test_backups_of_a_symlinked_data_directory_go_beside_its_target(data: Path, tmp_path: Path) -> None:
    """What runs keep lies beside the real one."""
    link = tmp_path / "link"
    link.symlink_to(data)
    found = seen(link).data
    assert (found.real, found.symlink, found.backup_root) == (str(data), True, f"{data}.fleetrecover")


def test_the_copy_gets_the_selinux_label_of_the_data(data: Path, paths: RunPaths, tmp_path: Path) -> None:
    """SELinux: without it a container that was not started with :z may not enter the copy."""
    tools = tmp_path / "tools"
    tools.mkdir()
    (tools / "chcon").write_text(f'#!/bin/sh\necho "$@" >> {tmp_path}/chcon.log\n')
    (tools / "chcon").chmod(0o755)
    assert sh(actions.move_data_to_backup(Containers("true").in_use_guard, paths, str(data))) == 0
    assert sh(actions.make_working_copy(paths, str(data), need=4096), str(tools)) == 0
    made = tmp_path / "var" / "etcd"
    label = "system_u:object_r:container_file_t:s0"
    assert sh(actions.ensure_data_dir(str(made), None, "700", label), str(tools)) == 0
    assert (tmp_path / "chcon.log").read_text().splitlines() == [
        f"--reference={data} {paths.path_of('partial')}",
        f"{label} {made}",
    ]
    listing = f"real=/d\nlabel={label}\n"
    assert probes.parse_data_listing("/d", listing).data.label == label
    assert probes.parse_data_listing("/d", "real=/d\nlabel=?\n").data.label == ""


def test_the_copy_omits_wal_segments_that_etcd_does_not_need(data: Path, paths: RunPaths) -> None:
    names = [f"{number:016x}-{100 * number:016x}.wal" for number in (9, 10, 11)]
    for name in names:
        (data / "member" / "wal" / name).write_text(name)
    (data / "member" / "wal").chmod(0o750)
    files = {path.relative_to(data): path.read_bytes() for path in data.rglob("*") if path.is_file()}
    (data / "member" / "wal" / "1.tmp").write_bytes(bytes(64))
    assert sh(actions.move_data_to_backup(Containers("true").in_use_guard, paths, str(data))) == 0
    assert sh(actions.make_working_copy(paths, str(data), need=4096, first_segment=names[1])) == 0
    copy = Path(paths.path_of("partial"))
    del files[Path("member/wal", names[0])]
    assert {path.relative_to(copy): path.read_bytes() for path in copy.rglob("*") if path.is_file()} == files
    assert (copy / "member" / "wal").stat().st_mode & 0o777 == 0o750
    assert Path(paths.path_of("original"), "member/wal", names[0]).exists()


def test_the_copy_has_the_owner_of_the_data(data: Path, paths: RunPaths) -> None:
    """etcd may run as somebody else."""
    if os.geteuid() == 0:
        for path in (data, *data.rglob("*")):
            os.chown(path, 1717, 1718)
    data.chmod(0o750)
    assert sh(actions.move_data_to_backup(Containers("true").in_use_guard, paths, str(data))) == 0
    assert sh(actions.make_working_copy(paths, str(data), need=4096)) == 0
    for path in (Path(paths.path_of("partial")), Path(paths.path_of("partial")) / "member" / "wal" / "0.wal"):
        assert (path.stat().st_uid, path.stat().st_gid) == (data.stat().st_uid, data.stat().st_gid)
    assert Path(paths.path_of("partial")).stat().st_mode & 0o777 == 0o750
    assert Path(paths.path_of("original")).stat().st_mode & 0o777 == 0o700


# --- hostile names -----------------------------------------------------------------------------------------------------


def test_file_names_cannot_inject_lines_into_the_listing(data: Path, tmp_path: Path) -> None:
    """A file name may hold a line feed, and what looks like our own lines after it; and nothing of it is run."""
    cwd = tmp_path / "cwd"
    cwd.mkdir()
    forged = 'x\nkeep=r9\npin={"run":"r9"}\nreal=y\nmember=1\nroot=z\nhold={}'
    for name in (forged, NASTY):
        (data / name).touch()
        (data / "member" / "wal" / f"{name}.wal").touch()
    root = Path(f"{data}.fleetrecover")
    for name in (NASTY, "r2\nkeep=r3", "..r", "-rf"):
        (root / name).mkdir(parents=True)
    before = content(tmp_path)
    found = seen(data, cwd)
    assert found.data.real == str(data)
    assert found.run_dirs == ()
    assert found.hold is None
    assert len(found.files) == 3
    assert all("\n" not in name for name in (*found.data.others, *(f.path for f in found.files)))
    assert list(cwd.iterdir()) == []
    assert content(tmp_path) == before


def test_a_path_with_a_line_feed_is_refused(tmp_path: Path) -> None:
    """Of the link's target only the first line would be seen."""
    data = make_data(tmp_path / "a\nb")
    script = probes.list_data_dir(str(data)).command.script
    assert subprocess.run(["sh"], input=script.encode(), capture_output=True, check=False).returncode != 0


def test_paths_with_shell_syntax_are_never_executed(tmp_path: Path) -> None:
    """Every script that takes a path, on a path that would do harm if it were not quoted everywhere."""
    cwd = tmp_path / "cwd"
    cwd.mkdir()
    data = make_data(tmp_path / NASTY.replace("\n", ""))
    found = seen(data, cwd)
    assert found.data.real == str(data) and found.data.has_member
    paths = RunPaths(found.data.backup_root, "r1")
    Path(paths.root).mkdir(parents=True)
    work = tmp_path / f"work {NASTY}"
    work.mkdir()
    nasty = [
        actions.acquire_lock(paths, {"token": NASTY, "run": NASTY}, NASTY),
        actions.make_working_copy(paths, str(data), need=1 << 60),
        actions.back_up_to_work_dir(Containers("true").in_use_guard, paths, str(data), work_dir=str(work), need=4096),
        actions.rename_run_subdir(paths, "partial", "work"),
        actions.rename_run_subdir(paths, "work", "reset"),
        actions.install_verified_copy(paths, str(data)),
        actions.restore_original_data(Containers("true").in_use_guard, paths, str(data)),
        containers.remove_container("true", NASTY, "fleetrecover.run", NASTY),
        containers.fence_container("true", NASTY, NASTY, NASTY),
        containers.start_original_container("true", NASTY, NASTY, NASTY),
        containers.restore_container_name("true", NASTY, NASTY, NASTY),
        containers.create_container_from_argv(NASTY, ["true", NASTY], [f"A={NASTY}".replace("\n", "")], ["true"]),
        actions.ensure_data_dir(str(data), None, None, NASTY),
        actions.remove_run(paths),
        actions.release_lock(paths, NASTY),
    ]
    for action in nasty:
        sh(action, cwd=cwd)
        assert list(cwd.iterdir()) == [], action.command.name
    assert content(data / "member") != {}


def test_a_backup_directory_created_by_another_user_is_refused(data: Path, tmp_path: Path) -> None:
    """Who owns the data directory could lead us, as root, to change any other."""
    victim = tmp_path / "victim"
    victim.mkdir(mode=0o755)
    root = Path(f"{data}.fleetrecover")
    root.symlink_to(victim)
    (victim / "r1").mkdir()
    paths = RunPaths(str(root), "r1")
    assert sh(actions.acquire_lock(paths, {}, "token")) == NOT_OURS
    assert seen(data).run_dirs == ()
    assert [entry.name for entry in victim.iterdir()] == ["r1"]
    root.unlink()
    if os.geteuid() == 0:
        (root / "r1").mkdir(parents=True)
        os.chown(root, 1717, 1717)
        assert sh(actions.acquire_lock(paths, {}, "token")) == NOT_OURS
        assert seen(data).run_dirs == ()


def test_an_invalid_real_path_is_a_format_error() -> None:
    with pytest.raises(FormatError):
        probes.parse_data_listing("/d", "real=d\n")


def _result(command: Command, stdout: bytes) -> Result:
    return Result(command, 0, stdout, b"")
