"""The scripts that install a certificate, find etcdctl, and move a run's record to a disk that is back."""

import subprocess

import pytest

from fleetrecover.model import Command
from fleetrecover.shell import actions
from fleetrecover.shell.codes import DIFFERS
from fleetrecover.shell.paths import RunPaths
from fleetrecover.shell.syntax import load_node_script
from tests.shell import shells

KEY = b"-----BEGIN KEY-----\nsecret\n-----END KEY-----\n"


def install(shell, path, content):
    script = actions.install_file(str(path), "").command.script
    return subprocess.run([*shell, "-c", f"umask 077; {script}"], input=content, check=False).returncode


@pytest.mark.parametrize("shell", shells.EACH_SHELL)
def test_a_missing_key_is_installed_for_its_owner_alone_and_never_replaced(shell, tmp_path):
    key = tmp_path / "the ssl/key.pem"
    assert install(shell, key, KEY) == 0
    assert install(shell, key, KEY.replace(b"secret", b"other")) == 0
    assert (key.read_bytes(), key.stat().st_mode & 0o777, key.parent.stat().st_mode & 0o777) == (KEY, 0o600, 0o755)
    assert list(key.parent.iterdir()) == [key]


@pytest.mark.parametrize("shell", shells.EACH_SHELL)
def test_a_key_that_arrives_in_part_leaves_no_file(shell, tmp_path):
    assert install(shell, tmp_path / "key.pem", KEY[:25]) == DIFFERS
    assert list(tmp_path.iterdir()) == []


@pytest.mark.parametrize("shell", shells.EACH_SHELL)
@pytest.mark.parametrize(
    "start", ["path={home}/etcd ; argv[]={home}/etcd", "path=/bin/sh ; argv[]=/bin/sh -c {home}/etcd"]
)
def test_etcdctl_is_found_beside_the_program_of_a_stopped_unit(shell, start, tmp_path):
    home = shells.program(tmp_path / "kube", "etcdctl", "echo beside")
    tools = shells.program(
        tmp_path / "bin", "systemctl", f"echo MainPID=0; echo 'ExecStart={{ {start.format(home=home)} --name=a }}'"
    )
    command = Command("find", load_node_script("service-etcdctl.sh") + "find_etcdctl etcd && etcdctl\n")
    if shells.run(shell, Command("has", "PATH=$PATH:/usr/local/bin:/opt/bin; command -v etcdctl")).returncode == 0:
        pytest.skip("this machine has an etcdctl of its own")
    assert shells.run(shell, command, tools).stdout == b"beside\n"
    (home / "etcdctl").unlink()
    assert shells.run(shell, command, tools).returncode == 1


@pytest.mark.parametrize("shell", shells.EACH_SHELL)
@pytest.mark.parametrize("holds_unit", [False, True])
def test_a_record_moves_to_the_disk_without_its_claim_that_there_was_no_data(shell, holds_unit, tmp_path):
    record, kept = tmp_path / "spare/r1", ["fenced", "run.json"] if holds_unit else ["run.json"]
    record.mkdir(parents=True)
    (tmp_path / "disk").mkdir()
    for name in ("no-data", *kept):
        (record / name).touch()
    action = actions.move_run_dir_to_data_disk(RunPaths(str(tmp_path / "disk"), "r2"), str(record))
    assert shells.run(shell, action.command).returncode == 0
    assert sorted(each.name for each in (tmp_path / "disk/r1").iterdir()) == kept
    assert ((record / "fenced").exists(), record.parent.exists()) == (holds_unit, holds_unit)
