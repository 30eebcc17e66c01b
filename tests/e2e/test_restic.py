"""The manual's backup with restic, and the way back, typed as they are printed."""

import os
import re
import shlex
import shutil
import subprocess
from pathlib import Path

import pytest

from fleetrecover.lab.packages import cache_directory
from tests.e2e.conftest import Fleet
from tests.e2e.snapshots import DIRECTORY, content, destroy
from tests.machine import unavailable

pytestmark = [pytest.mark.lab, pytest.mark.slow]

MANUAL = Path(__file__).parents[2] / "docs/snapshots.md"


@pytest.fixture
def restic_directory() -> Path:
    """Debian's restic is older than `--stdin-from-command`, so this is conda-forge's."""
    prefix = cache_directory() / "restic"
    if not (prefix / "bin/restic").exists():
        if shutil.which("micromamba") is None:
            unavailable("micromamba, which installs restic, is missing")
        subprocess.run(["micromamba", "create", "-qy", "-p", str(prefix), "-c", "conda-forge", "restic"], check=True)
    return prefix / "bin"


def test_restic_stores_only_whole_snapshots_and_one_comes_back(fleet: Fleet, restic_directory: Path, tmp_path: Path):
    lab, tool = fleet(3)
    program = tmp_path / "fleetrecover"
    program.write_text(f'#!/bin/sh\nexec {shlex.join(tool.argv())} "$@"\n')
    program.chmod(0o700)
    environment = tool.environment | {
        "PATH": os.pathsep.join([str(tmp_path), str(restic_directory), os.environ["PATH"]]),
        "RESTIC_REPOSITORY": str(tmp_path / "repository"),
        "RESTIC_CACHE_DIR": str(tmp_path / "cache"),
        "RESTIC_PASSWORD": "test",
    }

    def type_line(line: str, code: int = 0) -> str:
        done = subprocess.run(
            line, shell=True, env=environment, cwd=tmp_path, capture_output=True, text=True, check=False
        )
        assert done.returncode == code, done.stderr
        return done.stdout

    [backup], [dump, restore] = (
        block.splitlines() for block in re.findall(r"```sh\n([^`]*restic [^`]*)```", MANUAL.read_text(encoding="utf-8"))
    )
    type_line("restic init")
    lab.client().fill("/k/", 100, 20)
    keys = content(lab, "etcd1")
    writer = lab.client().writer(prefix="/load/", threads=2)
    writer.start()
    writer.wait_for(20)
    type_line(backup)
    writer.stop()
    assert [lab.shell(host.name, f"ls -A {DIRECTORY} 2>/dev/null || true") for host in lab.hosts] == [""] * 3

    destroy(lab, *(host.name for host in lab.hosts))
    type_line(backup, code=1)
    assert len(type_line("restic list snapshots").split()) == 1
    type_line(dump)
    type_line(f"{restore} --yes {lab.name}")
    assert keys.items() <= content(lab, "etcd2").items()
