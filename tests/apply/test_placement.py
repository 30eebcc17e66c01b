"""A node gets the bytes that were checked, by the shortest way that works, or it gets no file."""

import hashlib
import io
import re
from dataclasses import replace
from pathlib import Path

import pytest

from fleetrecover import steps as s
from fleetrecover.apply.restore import send_snapshot
from fleetrecover.errors import CommandFailed
from fleetrecover.shell.paths import RunPaths
from fleetrecover.snapshots.archive import locate_database
from fleetrecover.snapshots.transfer import ignore_progress
from fleetrecover.steps.snapshots import SnapshotSource
from tests.fakes.drivers import LocalDriver
from tests.fakes.local import LocalTransport
from tests.fakes.surveys import node, survey
from tests.shell.shells import EACH_SHELL
from tests.snapshots.files import rke_zip, snapshot

CONTENT = snapshot(20) + bytes(2 << 20)
ZIPPED = rke_zip("a", CONTENT)


@pytest.fixture
def step(tmp_path):
    (tmp_path / "checked").write_bytes(CONTENT)
    (tmp_path / "it's a.zip").write_bytes(ZIPPED)
    packed, _ = locate_database(io.BytesIO(ZIPPED), str(tmp_path / "it's a.zip"))
    origin, sha256 = SnapshotSource(node="etcd1", packed=packed), hashlib.sha256(CONTENT).hexdigest()
    return s.SendSnapshot("etcd1", RunPaths(str(tmp_path), "run"), "", "a", len(CONTENT), sha256, origin=origin)


def send(step, transport):
    """Return how many bytes were uploaded."""
    file = Path(step.paths.backup_root) / "checked"
    send_snapshot(LocalDriver(survey(node(1)), transport), step, file=file, progress=ignore_progress)
    assert Path(step.placement.path).read_bytes() == CONTENT
    return len(transport.given.get("etcd1", b""))


@pytest.mark.parametrize("shell", EACH_SHELL)
def test_a_node_unpacks_its_own_zip(step, shell):
    assert send(step, LocalTransport(shell)) == 0


@pytest.mark.parametrize(
    "other", [None, rke_zip("a", CONTENT[:99] + b"x" + CONTENT[100:])], ids=["deleted", "replaced"]
)
def test_a_file_that_changed_after_the_check_is_uploaded_compressed(step, other):
    file = Path(step.origin.packed.path)
    file.write_bytes(other) if other else file.unlink()
    assert 0 < send(step, LocalTransport()) < len(CONTENT) / 10


def test_a_node_without_gzip_gets_the_plain_file(step):
    class WithoutGzip(LocalTransport):
        def run(self, host, command, sent):
            return super().run(host, replace(command, script=command.script.replace("gzip ", "no-gzip ")), sent)

    assert send(step, WithoutGzip()) == len(CONTENT)


def test_bytes_with_another_hash_are_not_kept(step):
    with pytest.raises(CommandFailed):
        send(replace(step, sha256="0" * 64), LocalTransport())
    assert not list(Path(step.paths.root).iterdir())


@pytest.mark.parametrize("shell", EACH_SHELL)
def test_a_file_that_has_grown_cannot_fill_the_disk(step, shell):
    action = replace(step.placement, size=1000).unpack_action(step.origin.packed)
    [result] = LocalTransport(shell).batch(node(1).host, [action.command])
    # Outside its POSIX mode, bash counts the limit in blocks of 1,024 bytes.
    assert re.search("received (1024|2048) of 1000 bytes", result.error_text)
    assert not list(Path(step.paths.root).iterdir())
