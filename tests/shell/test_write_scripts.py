"""Each look before an act, on this machine's shells with stand-ins for docker: drop the look, and one of these fails."""

from dataclasses import replace
from pathlib import Path

import pytest

from fleetrecover.etcd.log import Append, HardState
from fleetrecover.model import Command
from fleetrecover.runtime.containers import Containers
from fleetrecover.shell import actions, containers
from fleetrecover.shell.base import Action
from fleetrecover.shell.codes import DIFFERS, MISWRITTEN, NAME_TAKEN, NOT_BLANK, OCCUPIED, STILL_RUNNING
from fleetrecover.shell.paths import RunPaths
from fleetrecover.shell.restore import read_restore_progress
from fleetrecover.shell.syntax import join
from fleetrecover.steps import ROLLING, CloseEarlier
from tests.shell.shells import EACH_SHELL, program, run

pytestmark = pytest.mark.parametrize("shell", EACH_SHELL)
RECORD = b"\x01\x02\xff\x00\x07"


@pytest.fixture
def data(tmp_path: Path) -> Path:
    """A data directory with a log in it."""
    wal = tmp_path / "etcd" / "member" / "wal"
    wal.mkdir(parents=True)
    (wal / "0.wal").write_bytes(b"log" + bytes(61))
    return tmp_path / "etcd"


@pytest.fixture
def paths(data: Path) -> RunPaths:
    found = RunPaths(f"{data}.fleetrecover", "r1")
    Path(found.root).mkdir(parents=True)
    return found


def docker(tmp_path: Path, body: str) -> Path:
    """A stand-in that writes down its arguments and does `body`; `$*` is what it was told."""
    return program(tmp_path / "bin", "docker", f'printf "%s\\n" "$*" >> {tmp_path}/told\n{body}')


def told(tmp_path: Path) -> list[str]:
    return (tmp_path / "told").read_text().splitlines() if (tmp_path / "told").exists() else []


def code(shell: list[str], action: Action, tools: Path | None = None) -> int:
    return run(shell, action.command, tools).returncode


# --- a container that runs on the data ------------------------------------------------------------------------------------


def container(
    tmp_path: Path, source: str, *, writes: str = "true", what: str = "/usr/local/bin/etcd --x img /etcd"
) -> Path:
    said = f"echo 'is={what}'; echo '{writes} {source}'"
    return docker(tmp_path, f"case $1 in ps) echo abc ;; inspect) {said} ;; esac")


@pytest.mark.parametrize("where", ["etcd", ".", "etcd/member", "link", "link/member", "etcd/", "/"])
def test_data_is_not_moved_from_under_a_running_etcd(
    shell: list[str], tmp_path: Path, data: Path, paths: RunPaths, where: str
) -> None:
    """Its bind is the directory, one above it, one below it, or leads there by a symbolic link."""
    (tmp_path / "link").symlink_to(data)
    source = "/" if where == "/" else f"{tmp_path}/{where}"
    tools = container(tmp_path, source)
    assert (
        code(shell, actions.move_data_to_backup(Containers("docker").in_use_guard, paths, str(data)), tools)
        == STILL_RUNNING
    )
    assert (data / "member").is_dir()


@pytest.mark.parametrize(
    ("where", "writes", "what"),
    [
        ("other", "true", "/etcd img /etcd"),
        ("etcd-two", "true", "/etcd img /etcd"),
        (".", "false", "/etcd img /etcd"),
        (".", "true", "/hyperkube kubelet img /kubelet"),
        ("..", "true", '"/bin/sh" ["--node=etcd1"] etcd-tools:1'),
    ],
)
def test_unrelated_containers_do_not_block_the_move(
    shell: list[str], tmp_path: Path, data: Path, paths: RunPaths, where: str, writes: str, what: str
) -> None:
    """Beside it; the whole host read-only; an agent with the whole host, which is no etcd."""
    tools = container(tmp_path, f"{tmp_path}/{where}", writes=writes, what=what)
    assert code(shell, actions.move_data_to_backup(Containers("docker").in_use_guard, paths, str(data)), tools) == 0
    assert not (data / "member").exists()


def test_a_running_etcd_is_detected_through_a_symlinked_data_directory(
    shell: list[str], tmp_path: Path, data: Path, paths: RunPaths
) -> None:
    (tmp_path / "link").symlink_to(data)
    tools = container(tmp_path, str(data))
    assert (
        code(shell, actions.move_data_to_backup(Containers("docker").in_use_guard, paths, f"{tmp_path}/link"), tools)
        == STILL_RUNNING
    )


def test_a_container_that_cannot_be_inspected_blocks_the_move(
    shell: list[str], tmp_path: Path, data: Path, paths: RunPaths
) -> None:
    """One that has ended meanwhile does not; and an engine that does not answer is no "nothing runs"."""
    move = actions.move_data_to_backup(Containers("docker").in_use_guard, paths, str(data))
    assert code(shell, move, docker(tmp_path, "[ $1 = ps ] && echo abc")) == STILL_RUNNING
    assert code(shell, move, docker(tmp_path, "exit 1")) not in (0, STILL_RUNNING)
    assert (data / "member").is_dir()
    once = f"[ $1 = ps ] && [ ! -e {tmp_path}/once ] && : > {tmp_path}/once && echo abc; [ $1 = ps ]"
    assert code(shell, move, docker(tmp_path, once)) == 0


# --- copies and moves -----------------------------------------------------------------------------------------------------


def test_a_copy_that_differs_from_its_source_fails(
    shell: list[str], tmp_path: Path, data: Path, paths: RunPaths
) -> None:
    if shell[0] == "busybox":
        pytest.skip("its sh has a cp of its own")
    assert code(shell, actions.move_data_to_backup(Containers("true").in_use_guard, paths, str(data))) == 0
    tools = program(tmp_path / "bin", "cp", 'for last; do :; done; /bin/cp "$@" && echo x >> "$last/wal/0.wal"')
    assert code(shell, actions.make_working_copy(paths, str(data), need=1), tools) == DIFFERS
    assert code(shell, actions.make_working_copy(paths, str(data), need=1)) == 0


@pytest.mark.parametrize("damaged", ["snap", "wal/0.wal"])
@pytest.mark.parametrize(("fault", "expected"), [("echo x >> $file", DIFFERS), ("exit 1", 1)])
def test_a_copy_fails_with_either_of_its_halves(
    shell: list[str], tmp_path: Path, data: Path, paths: RunPaths, damaged: str, fault: str, expected: int
) -> None:
    if shell[0] == "busybox":
        pytest.skip("its sh has a cp of its own")
    (data / "member" / "snap").mkdir()
    (data / "member" / "snap" / "db").write_bytes(b"keys")
    assert code(shell, actions.move_data_to_backup(Containers("true").in_use_guard, paths, str(data))) == 0
    script = (
        f'for last; do :; done; /bin/cp "$@"; file=$(find "$last" -type f); case $last in */{damaged}) {fault};; esac'
    )
    copy = actions.make_working_copy(paths, str(data), need=1, first_segment=f"{1:016x}-{0:016x}.wal")
    assert code(shell, copy, program(tmp_path / "bin", "cp", script)) == expected
    assert code(shell, copy) == 0


def test_a_move_never_overwrites_existing_data(shell: list[str], data: Path, paths: RunPaths) -> None:
    """An original is kept already, and there is data again: neither is touched."""
    (Path(paths.path_of("original")) / "member").mkdir(parents=True)
    assert code(shell, actions.move_data_to_backup(Containers("true").in_use_guard, paths, str(data))) == OCCUPIED
    reset = Path(paths.path_of("reset")) / "member"
    reset.mkdir(parents=True)
    assert code(shell, actions.install_verified_copy(paths, str(data))) == OCCUPIED
    assert reset.is_dir()
    assert (data / "member" / "wal").is_dir()
    (data / "member").rename(data / "away")
    (reset.parent / ".isolated.pem").touch()  # left by the isolated boot of a cluster with authentication
    assert code(shell, actions.install_verified_copy(paths, str(data))) == 0
    assert not reset.parent.exists()
    assert code(shell, actions.install_verified_copy(paths, str(data))) == 0, "and it can be given again"


def test_a_run_subdirectory_is_not_renamed_over_another(shell: list[str], paths: RunPaths) -> None:
    for name in ("work", "booted"):
        Path(paths.path_of(name)).mkdir()
    assert code(shell, actions.rename_run_subdir(paths, "work", "booted")) == OCCUPIED
    assert Path(paths.path_of("work")).is_dir()


# --- the raised commit ----------------------------------------------------------------------------------------------------


def appending() -> Append:
    return Append("0.wal", 3, RECORD, cut=False, hard_state=HardState(1, 1, 1))


def wal(paths: RunPaths, content: bytes) -> Path:
    path = Path(paths.path_of("partial")) / "member" / "wal" / "0.wal"
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(content)
    return path


def test_a_wal_record_is_written_into_blank_space_and_read_back(shell: list[str], paths: RunPaths) -> None:
    path = wal(paths, b"log" + bytes(20))
    raised = actions.append_to_wal(paths, appending())
    for _ in range(2):
        assert code(shell, raised) == 0
        assert path.read_bytes() == b"log" + RECORD + bytes(15)


def test_a_record_is_not_written_over_another(shell: list[str], paths: RunPaths) -> None:
    path = wal(paths, b"log" + b"\0\0more" + bytes(14))
    before = path.read_bytes()
    assert code(shell, actions.append_to_wal(paths, appending())) == NOT_BLANK
    assert path.read_bytes() == before


def test_a_wal_append_fails_if_it_does_not_read_back(shell: list[str], tmp_path: Path, paths: RunPaths) -> None:
    """As on a disk that takes writes and forgets them."""
    if shell[0] == "busybox":
        pytest.skip("its sh has a dd of its own")
    wal(paths, b"log" + bytes(20))
    tools = program(tmp_path / "bin", "dd", "cat >/dev/null")
    raised = actions.append_to_wal(paths, appending())
    assert code(shell, raised, tools) == MISWRITTEN


# --- containers -----------------------------------------------------------------------------------------------------------

ID = "ab" * 32
"""As an engine gives them: no process of this machine has it."""


@pytest.mark.parametrize(
    ("restarts", "status", "stops"), [(0, "running", 1), (0, "exited", 0), (2, "exited", 1), (0, "created", 1)]
)
def test_a_fenced_container_has_no_restart_policy_before_it_is_stopped(
    shell: list[str], tmp_path: Path, restarts: int, status: str, stops: int
) -> None:
    """Else the engine starts it again, at the next boot at the latest. One that has ended for good needs no stop."""
    tools = docker(tmp_path, f"[ $1 = inspect ] && echo {restarts} {status} /etcd; true")
    assert code(shell, containers.fence_container("docker", ID, "etcd", "etcd.kept"), tools) == 0
    assert [line.split(" -f ")[0] for line in told(tmp_path)] == [
        f"update --restart=no {ID}",
        "inspect",  # how often the engine has started it again, whether it runs, and its name
        *[f"stop -t 30 {ID}"] * stops,
        f"rename {ID} etcd.kept",
    ]


def test_a_container_without_the_runs_label_is_not_removed(shell: list[str], tmp_path: Path) -> None:
    """It has the name, and not the label of this run."""
    remove = containers.remove_container("docker", "etcd", "fleetrecover.run", "r1")
    other = docker(tmp_path, 'case "$*" in *Labels*) echo abc always r2 ;; esac')
    assert code(shell, remove, other) == NAME_TAKEN
    assert not any(line.startswith(("stop", "rm", "update")) for line in told(tmp_path))
    for policy, done in (
        ("always", ["update --restart=no abc", "stop -t 30 abc", "rm abc"]),
        ("no", ["stop -t 30 abc", "rm abc"]),
        ("", ["stop -t 30 abc", "rm abc"]),  # podman's word for none
    ):
        (tmp_path / "told").unlink()
        ours = docker(tmp_path, f'case "$*" in *Labels*) echo "abc {policy} r1" ;; esac')
        assert code(shell, remove, ours) == 0
        assert [line for line in told(tmp_path) if not line.startswith("inspect")] == done


def test_a_container_is_not_restored_if_its_name_is_taken(shell: list[str], tmp_path: Path) -> None:
    tools = docker(tmp_path, 'case "$*" in *.Id*) echo abc /x false false; echo other /etcd false false ;; esac')
    for action in (
        containers.restore_container("docker", "abc", "etcd", "always", start=True),
        containers.start_original_container("docker", "abc", "etcd", "always"),
        containers.restore_container_name("docker", "abc", "etcd-old", "etcd"),
    ):
        assert code(shell, action, tools) == NAME_TAKEN
    assert not any(line.startswith(("rename", "update", "start")) for line in told(tmp_path))


def test_restoring_a_container_name_renames_once_and_does_nothing_else(shell: list[str], tmp_path: Path) -> None:
    back = containers.restore_container_name("docker", "abc", "etcd-old", "etcd")
    for now, done in (("etcd-old", ["rename abc etcd"]), ("etcd", [])):
        (tmp_path / "told").unlink(missing_ok=True)
        tools = docker(tmp_path, f'case "$*" in *.Name*) echo abc /{now} false false ;; esac')
        assert code(shell, back, tools) == 0
        assert [line for line in told(tmp_path) if not line.startswith("inspect")] == done


def test_renaming_a_missing_container_returns_dockers_error(shell: list[str], tmp_path: Path) -> None:
    """Unless another one has its name by now."""
    back = containers.restore_container_name("docker", "abc", "etcd-old", "etcd")
    assert code(shell, back, docker(tmp_path, "[ $1 != rename ] || exit 7")) == 7
    assert code(shell, back, docker(tmp_path, "echo other /etcd false false")) == NAME_TAKEN


def test_etcdctl_falls_back_to_docker_exec_if_the_container_has_no_pid(shell: list[str], tmp_path: Path) -> None:
    tools = docker(tmp_path, "[ $1 != inspect ] || echo 0")
    for name in ("etcd", "f" * 64):
        script = containers.exec_via_nsenter(
            "docker", name, [("A", "b")], ["etcdctl", "x"], join(["docker", "exec", name, "etcdctl", "x"])
        )
        assert run(shell, Command("ask", script), tools).returncode == 0
        assert told(tmp_path)[-1] == f"exec {name} etcdctl x"


def test_a_restored_container_is_started_only_on_request(shell: list[str], tmp_path: Path) -> None:
    tools = docker(tmp_path, 'case "$*" in *.Name*) echo abc /etcd false false ;; esac')
    for start in (False, True):
        assert code(shell, containers.restore_container("docker", "abc", "etcd", "no", start=start), tools) == 0
        assert ("start abc" in told(tmp_path)) is start


def test_a_paused_container_is_unpaused_before_it_is_started(shell: list[str], tmp_path: Path) -> None:
    """`docker start` refuses one that is paused."""
    start = containers.start_original_container("docker", "abc", "etcd", "always")
    for paused in ("true", "false"):
        (tmp_path / "told").unlink(missing_ok=True)
        tools = docker(tmp_path, f'case "$*" in *.Name*) echo abc /etcd {paused} false ;; esac')
        assert code(shell, start, tools) == 0
        acts = [line for line in told(tmp_path) if not line.startswith("inspect")]
        assert acts == ["update --restart=always abc", *["unpause abc"] * (paused == "true"), "start abc"]


def test_a_running_backup_container_is_not_removed(shell: list[str], tmp_path: Path) -> None:
    kept = containers.remove_backup_container("docker", "abc", "etcd.kept")
    runs = docker(tmp_path, 'case "$*" in *-f*) echo "/etcd.kept true" ;; esac')
    assert code(shell, kept, runs) == STILL_RUNNING
    assert not any(line.startswith("rm") for line in told(tmp_path))


# --- what undo and a new beginning leave ----------------------------------------------------------------------------------


def test_undo_withdraws_the_proof_together_with_the_reset_copy(shell: list[str], data: Path, paths: RunPaths) -> None:
    """When the original lies in place again nothing says that it is the reset copy; wherever that was interrupted."""
    (Path(paths.path_of("original")) / "member").mkdir(parents=True)
    Path(paths.proof_file).write_text("{}")
    for _ in range(2):
        assert code(shell, actions.restore_original_data(Containers("true").in_use_guard, paths, str(data))) == 0
        assert not Path(paths.proof_file).exists()
        assert Path(paths.proof_file + ".undone").exists()
        assert (Path(paths.path_of("withdrawn")) / "member" / "wal").is_dir()


def test_reopening_an_undone_run_records_the_state_again(shell: list[str], paths: RunPaths) -> None:
    """What was before it is recorded again; of one that was not undone the record stays."""
    names = ("containers.json", "proof.json", "no-data", "finished", "undoing", "undone")
    for name in names:
        Path(paths.path_of(name)).write_text("old")
    assert code(shell, actions.create_run_dir(paths, {"run": "r1"})) == 0
    assert sorted(path.name for path in Path(paths.root).iterdir()) == [
        "containers.json.undone",
        "proof.json.undone",
        "run.json",
    ]
    Path(paths.containers_file).write_text("new")
    assert code(shell, actions.create_run_dir(paths, {"run": "r1"})) == 0
    assert Path(paths.containers_file).read_text() == "new"


def test_finishing_a_run_clears_its_undoing_marker(shell: list[str], paths: RunPaths) -> None:
    assert code(shell, actions.mark_undo_open(paths, "keep")) == 0
    assert code(shell, actions.mark_run_state(paths, "finished")) == 0
    assert not Path(paths.path_of("undoing")).exists()
    assert Path(paths.path_of("finished")).exists()


@pytest.mark.parametrize("stopped", [(ROLLING,), ()], ids=["stopped", "left-running"])
def test_a_run_that_closes_an_earlier_one_has_to_start_what_that_one_stopped(
    shell: list[str], data: Path, paths: RunPaths, stopped: tuple[str, ...]
) -> None:
    later = replace(paths, run="r2")
    Path(paths.path_of("stopped")).write_text("".join(f"{name}\n" for name in stopped))
    closing = CloseEarlier("n1", later, str(data), paths).actions(Containers("docker"))
    for action in (*closing, *closing):  # a step is repeated if its answer is lost
        assert code(shell, action) == 0
    assert Path(paths.path_of("finished")).exists()
    assert Path(later.root).exists() == bool(stopped)

    assert code(shell, actions.create_run_dir(later, {"run": "r2"})) == 0
    assert run(shell, read_restore_progress(later).command).stdout.decode().split() == [f"stopped={n}" for n in stopped]
