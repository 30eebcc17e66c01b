"""The scripts that set owners, run by sh on real files."""

import os
import pwd
import shutil
import subprocess

import pytest

from fleetrecover.shell import ownership
from fleetrecover.shell.paths import RunPaths
from fleetrecover.shell.restore import install_restored_data
from tests.shell import shells

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="only root can give files away")


@pytest.fixture
def data(tmp_path):
    root = tmp_path / "new data"
    for name in ("member/snap/db", "member/wal/0.wal"):
        (root / name).parent.mkdir(parents=True)
        (root / name).touch()
    (tmp_path / "bin").mkdir()
    return root


def run(data, lines):
    environment = {"PATH": f"{data.parent / 'bin'}:{os.environ['PATH']}"}
    return subprocess.run(
        ["sh", "-euc", "\n".join(lines)], env=environment, capture_output=True, text=True, check=False
    )


def owners(root):
    return {(path.stat().st_uid, path.stat().st_gid) for path in (root, *root.rglob("*"))}


@pytest.mark.parametrize("tools", ["coreutils", "busybox"])
def test_new_data_and_its_directory_get_the_owner(data, tools):
    if tools == "busybox":
        program = shutil.which("busybox") or pytest.skip("busybox is not installed")
        for name in ("chown", "chmod", "stat"):
            (data.parent / "bin" / name).symlink_to(program)
    home, copy = data.parent / "etcd", data.parent / "copy"
    home.mkdir(mode=0o750)
    copy.mkdir(mode=0o700)
    lines = [
        *ownership.chown_data_dir(str(data), "52034:52035"),
        ownership.chown_data_dir_like_member(str(data / "member"), str(home)),
        *ownership.copy_owner_and_mode(str(home), str(copy)),
    ]
    assert run(data, lines).returncode == 0
    assert owners(data) == owners(home) == owners(copy) == {(52034, 52035)}
    assert copy.stat().st_mode == home.stat().st_mode


def test_a_name_is_resolved_on_the_host(data):
    user = pwd.getpwnam("daemon")
    assert run(data, ownership.chown_data_dir(str(data), "daemon")).returncode == 0
    assert owners(data) == {(user.pw_uid, user.pw_gid)}


def test_an_unknown_name_gives_the_owner_of_the_previous_data(data):
    os.chown(data.parent / "bin", 7, 8)
    assert run(data, ownership.chown_data_dir(str(data), "no-such-user", str(data.parent / "bin"))).returncode == 0
    assert owners(data) == {(7, 8)}


@pytest.mark.parametrize("exit_code", [0, 1])
def test_a_chown_that_changes_nothing_fails_the_script(data, exit_code):
    chown = data.parent / "bin" / "chown"
    chown.write_text(f"#!/bin/sh\nexit {exit_code}\n")
    chown.chmod(0o755)
    done = run(data, ownership.chown_data_dir(str(data), "52034:52034"))
    assert (done.returncode, done.stderr) == (1, f"cannot change the owner to 52034:52034: {data}\n")
    assert run(data, ownership.chown_data_dir(str(data), "0:0")).returncode == 0


@pytest.mark.parametrize(
    ("before", "label", "labelled"),
    [
        (
            "etcd keep/r1/original/member",
            "",
            ["chcon -R --reference=/keep/r1/original/member /keep/r1/restored/member"],
        ),
        ("etcd", "", ["chcon -R --reference=/etcd /keep/r1/restored/member"]),
        ("keep", "a:b:c", ["chcon a:b:c /etcd", "chcon -R --reference=/etcd /keep/r1/restored/member"]),
        ("keep", "", ["restorecon /etcd", "chcon -R --reference=/etcd /keep/r1/restored/member"]),
    ],
)
def test_restored_data_is_labelled_for_selinux_before_it_moves_in(tmp_path, before, label, labelled):
    for directory in (*before.split(), "keep/r1/restored/member/snap"):
        (tmp_path / directory).mkdir(parents=True)
    for name in ("chcon", "restorecon"):
        tools = shells.program(tmp_path / "bin", name, f'echo {name} "$@"')
    action = install_restored_data(RunPaths(str(tmp_path / "keep"), "r1"), str(tmp_path / "etcd"), label)
    done = shells.run(["sh"], action.command, tools)
    assert done.stdout.decode().replace(str(tmp_path), "").splitlines() == labelled
    assert (tmp_path / "etcd/member/snap").is_dir()
