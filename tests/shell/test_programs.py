"""etcd's programs on a host: whether they are there, and what is sent to another one."""

import io
import tarfile
from pathlib import Path

import pytest

from fleetrecover.shell import programs
from tests.shell.shells import program, run


@pytest.mark.parametrize(
    ("name", "there"), [("etcd:v3.5.30", True), ("etcd:v3.5.3", False), ("etcd", True), ("other", False)]
)
def test_a_program_counts_as_present_only_in_the_requested_version(tmp_path: Path, name: str, there: bool) -> None:
    program(tmp_path, "etcd", "echo 'etcd Version: 3.5.30'")
    reference = f"{tmp_path}/{name}"
    assert run(["sh"], programs.probe_etcd_binary(reference).command).stdout.decode().strip() == (
        reference if there else ""
    )


def test_etcd_is_archived_with_the_tools_in_its_directory(tmp_path: Path) -> None:
    for name in ("etcd", "etcdctl", "kubectl"):
        program(tmp_path, name, "true")
    sent = run(["sh"], programs.export_etcd_binaries(f"{tmp_path}/etcd:v3.5.30")).stdout
    with tarfile.open(fileobj=io.BytesIO(sent)) as archive:
        assert archive.getnames() == ["etcd", "etcdctl"]
