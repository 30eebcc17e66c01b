"""The scripts of the hold, on this machine's sh: whatever a power cut leaves of one, the next run gets past it."""

import subprocess
from pathlib import Path

import pytest

from fleetrecover.facts import Lease
from fleetrecover.model import Command
from fleetrecover.runtime.containers import Containers
from fleetrecover.shell import actions, probes
from fleetrecover.shell.base import LOST_HOLD, Action
from fleetrecover.shell.paths import RunPaths

HOLDER = {"token": "mine", "run": "r1", "who": "ann", "host": "bastion 1", "pid": 7, "born": "9", "since": "now"}


def sh(command: Command | Action) -> int:
    script = command.script if isinstance(command, Command) else command.command.script
    return subprocess.run(["sh"], input=script.encode(), check=False).returncode


def seen(data: Path) -> Lease | None:
    script = probes.list_data_dir(str(data)).command.script
    said = subprocess.run(["sh"], input=script.encode(), capture_output=True, check=True).stdout.decode()
    return probes.parse_data_listing(str(data), said).hold


@pytest.fixture
def data(tmp_path: Path) -> Path:
    path = tmp_path / "etcd"
    path.mkdir()
    return path


def paths(data: Path) -> RunPaths:
    return RunPaths(f"{data}.fleetrecover", "r1")


def test_the_lock_is_exclusive_and_reentrant(data: Path) -> None:
    """And whoever has it may take it twice."""
    assert sh(actions.acquire_lock(paths(data), HOLDER, "mine")) == 0
    assert sh(actions.acquire_lock(paths(data), HOLDER, "mine")) == 0
    assert sh(actions.acquire_lock(paths(data), HOLDER | {"token": "other"}, "other")) == actions.HELD
    hold = seen(data)
    assert hold is not None
    assert (hold.token, hold.who, hold.since) == ("mine", "ann", "now")


def test_an_empty_lock_left_by_a_power_cut_can_be_listed_and_broken(data: Path) -> None:
    """The directory was made, nothing had been written into it: it would block every run for ever."""
    Path(paths(data).lock_dir).mkdir(parents=True)
    assert sh(actions.acquire_lock(paths(data), HOLDER, "mine")) == actions.HELD
    hold = seen(data)
    assert hold is not None
    assert hold.token == ""
    assert sh(actions.break_lock(paths(data), hold.token)) == 0
    assert sh(actions.acquire_lock(paths(data), HOLDER, "mine")) == 0


def test_breaking_a_stale_lock_spares_a_new_holders_lock(data: Path) -> None:
    """Somebody else may have taken it meanwhile."""
    assert sh(actions.acquire_lock(paths(data), HOLDER, "mine")) == 0
    assert sh(actions.break_lock(paths(data), "dead")) == actions.HELD
    assert sh(actions.release_lock(paths(data), "dead")) == 0
    assert seen(data) is not None


def test_a_run_that_lost_the_lock_writes_nothing(data: Path) -> None:
    """The guard is in each write."""
    assert sh(actions.acquire_lock(paths(data), HOLDER, "mine")) == 0
    mark = actions.mark_run_state(paths(data), "finished")
    Path(paths(data).root).mkdir()
    assert sh(mark.guard_with_lock(paths(data).lock_dir, "theirs")) == LOST_HOLD
    assert not Path(paths(data).path_of("finished")).exists()
    assert sh(mark.guard_with_lock(paths(data).lock_dir, "mine")) == 0
    assert Path(paths(data).path_of("finished")).exists()


def test_undo_restores_the_data_from_every_intermediate_state(data: Path) -> None:
    """Moved or not, joined or not, half done: what was is back, what the run made lies withdrawn."""
    for before in ("original", "nothing"):
        for now in ("new", "empty"):
            where = data.parent / f"{before}-{now}" / "etcd"
            where.mkdir(parents=True)
            p = paths(where)
            Path(p.root).mkdir(parents=True)
            if now == "new":
                (where / "member").mkdir()
                (where / "member" / "f").write_text("new")
            if before == "original":
                (Path(p.path_of("original")) / "member").mkdir(parents=True)
                (Path(p.path_of("original")) / "member" / "f").write_text("old")
            else:
                Path(p.no_data_marker).touch()
            for _ in range(2):
                assert sh(actions.restore_original_data(Containers("true").in_use_guard, p, str(where))) == 0
            kept = Path(p.path_of("withdrawn")) / "member" / "f"
            assert kept.exists() == (now == "new")
            if before == "original":
                assert (where / "member" / "f").read_text() == "old"
            else:
                assert not (where / "member").exists()


def test_data_that_the_run_never_moved_stays(data: Path) -> None:
    """No original and no mark that there was none: it was not touched."""
    Path(paths(data).root).mkdir(parents=True)
    (data / "member").mkdir()
    assert sh(actions.restore_original_data(Containers("true").in_use_guard, paths(data), str(data))) == 0
    assert (data / "member").is_dir()


def with_tool(tmp_path: Path, tool: str, body: str, action: Action) -> subprocess.CompletedProcess[bytes]:
    """Run an action where one tool is another one."""
    fake = tmp_path / "bin" / tool
    fake.parent.mkdir(exist_ok=True)
    fake.write_text(f"#!/bin/sh\n{body}\n")
    fake.chmod(0o755)
    script = f"PATH={fake.parent}:$PATH\n{action.command.script}"
    return subprocess.run(["sh"], input=script.encode(), check=False, capture_output=True)


def test_a_full_disk_is_not_mistaken_for_another_runs_lock(data: Path, tmp_path: Path) -> None:
    Path(paths(data).backup_root).mkdir()
    full = 'case " $* " in *" -p "*) exec /bin/mkdir "$@" ;; esac; echo "mkdir: x: No space left on device" >&2; exit 1'
    done = with_tool(tmp_path, "mkdir", full, actions.acquire_lock(paths(data), HOLDER, "mine"))
    assert done.returncode == 1
    assert b"No space left" in done.stderr


def test_a_file_is_flushed_without_a_global_sync(data: Path, tmp_path: Path) -> None:
    """A `sync` of all filesystems waits for whatever else the host is writing, and for ever where a network's disk is gone."""
    action = actions.acquire_lock(paths(data), HOLDER, "mine")
    assert with_tool(tmp_path, "sync", "[ $# != 0 ]", action).returncode == 0


def test_a_failed_lock_write_leaves_nothing_behind(data: Path, tmp_path: Path) -> None:
    action = actions.acquire_lock(paths(data), HOLDER, "mine")
    assert with_tool(tmp_path, "mv", "exit 1", action).returncode not in (0, actions.HELD)
    assert not Path(paths(data).lock_dir).exists()
    assert sh(action) == 0
    assert Path(paths(data).lock_token_file).read_text() == "mine"
