"""Free space is read right whatever the filesystem's size, and a check that cannot read it fails."""

import shutil
import subprocess
from pathlib import Path

import pytest

from fleetrecover.model import Command
from fleetrecover.runtime.containers import Containers
from fleetrecover.shell import actions, probes, snapshots
from fleetrecover.shell.codes import NO_SPACE
from fleetrecover.shell.etcdctl import Etcdctl
from fleetrecover.shell.paths import RunPaths
from fleetrecover.shell.space import check_free_kib, kib_with_margin, read_free_kib
from fleetrecover.shell.syntax import sh
from fleetrecover.shell.trial import copy_for_trial
from tests.shell.shells import program, run

SH = ["sh"]


def statfs(tmp_path: Path, line: str) -> Path:
    """A `stat` that prints this line for a filesystem's free blocks and their size."""
    return program(
        tmp_path / "bin", "stat", f'[ "$1 $3" != "-f %a %S" ] || exec echo "{line}"\nexec {shutil.which("stat")} "$@"'
    )


@pytest.mark.parametrize(
    ("line", "kib"),
    [("150000 4096", 600000), ("3 512", 1), ("0 4096", 0), ("-50000 4096", 0), ("25000000000 4096", 100_000_000_000)],
)
def test_free_space_is_parsed_with_every_awk(tmp_path: Path, line: str, kib: int) -> None:
    said = run(SH, Command("x", read_free_kib("/d")), statfs(tmp_path, line))
    assert int(said.stdout) == kib
    if not shutil.which("busybox"):
        pytest.skip("busybox is not installed")
    busybox = program(tmp_path / "bin", "awk", 'exec busybox awk "$@"')
    assert int(run(SH, Command("x", read_free_kib("/d")), busybox).stdout) == kib


@pytest.mark.parametrize("line", ["", "stat: /d: Stale file handle", "? ?"])
def test_the_space_check_fails_if_the_answer_is_unreadable(tmp_path: Path, line: str) -> None:
    script = "\n".join(["set -eu", *check_free_kib("/d", 1, sh(t"exit 69")), "exit 0", ""])
    assert run(SH, Command("x", script), statfs(tmp_path, line)).returncode == 69


def test_the_space_check_passes_at_exactly_the_required_size(tmp_path: Path) -> None:
    for need, code in ((600000, 0), (600001, 69)):
        script = "\n".join(["set -eu", *check_free_kib("/d", need, sh(t"exit 69")), "exit 0", ""])
        assert run(SH, Command("x", script), statfs(tmp_path, "150000 4096")).returncode == code


def test_required_space_includes_a_margin_of_one_mebibyte() -> None:
    assert kib_with_margin(5 << 10) == 5 + 1024


@pytest.mark.parametrize(("free", "code"), [(1_957_220, NO_SPACE), (1_957_221, 0)])
def test_a_snapshot_is_saved_where_it_fits_twice(tmp_path: Path, free: int, code: int) -> None:
    """1 GB: for a moment it is there twice, and 4 MiB are left beside it."""
    tools = statfs(tmp_path, f"{free} 1024")
    program(tools, "docker", 'for last; do :; done\n[ "$1" != cp ] || : >"$last"')
    work = tmp_path / "snapshots" / "x"
    ctl = Etcdctl(Containers(), "etcd", "https://127.0.0.1:2379")
    done = run(SH, snapshots.save_snapshot_via_cp("docker", ctl, "/tmp/x", str(work), need=10**9).command, tools)
    assert (done.returncode, work.exists()) == (code, code == 0)
    assert (b"1957221 KiB needed" in done.stderr) is (code != 0)


def test_every_script_reads_free_space_without_df(tmp_path: Path) -> None:
    """The listings tell it, and the writes refuse. `df` may wait for another mount."""
    tools = statfs(tmp_path, "10 1024")
    program(tools, "df", "exit 1")
    data = tmp_path / "etcd"
    paths = RunPaths(f"{data}.fleetrecover", "r1")
    (data / "member").mkdir(parents=True)
    (Path(paths.path_of("original")) / "member").mkdir(parents=True)
    Path(paths.backup_root, "r2").mkdir()
    for probe in (
        probes.list_data_dir(str(data)),
        probes.probe_work_dir(str(tmp_path)),
        snapshots.list_snapshot_dir(str(tmp_path / "none")),
    ):
        done = run(SH, probe.command, tools)
        assert b"free=10\n" in done.stdout, probe.command.name
    member = str(data / "member")
    for action in (
        actions.make_working_copy(paths, str(data), need=1),
        actions.back_up_to_work_dir(
            Containers("true").in_use_guard,
            RunPaths(paths.backup_root, "r2"),
            str(data),
            work_dir=str(tmp_path),
            need=1,
        ),
        copy_for_trial(RunPaths(paths.backup_root, "trial-1"), member, str(data), need=1),
        snapshots.receive_snapshot(str(tmp_path / "snap"), 1, "0" * 64),
    ):
        done = run(SH, action.command, tools)
        assert done.returncode == NO_SPACE, (action.command.name, done.stderr)
        assert b"10 KiB free" in done.stderr


def test_only_one_module_reads_free_space() -> None:
    """One function knows how its line is read."""
    root = Path(actions.__file__).parent
    found = subprocess.run(["grep", "-l", "%a %S", "-r", str(root), "--include=*.py"], capture_output=True, check=True)
    assert [Path(name).name for name in found.stdout.decode().split()] == ["space.py"]
