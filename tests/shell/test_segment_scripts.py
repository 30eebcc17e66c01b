"""A WAL segment comes whole, without the zeros at its end: whatever the filesystem says of it, and with what tools there are."""

import os
import random
from pathlib import Path

import pytest

from fleetrecover import bounds
from fleetrecover.model import Result
from fleetrecover.shell.probes import read_wal_file
from tests.shell.shells import EACH_SHELL, program, run

MIB = bounds.MIB
SIZE = 8 * MIB
TEXT = b"a record of text, which packs well; " * 4000
NOISE = random.Random(7).randbytes(150_000)
WRITTEN = {
    "nothing": {},
    "a little": {0: TEXT[:500]},
    "what packs": {0: TEXT},
    "what does not": {0: NOISE},
    "beyond the first MiB": {0: TEXT, MIB + 70_000: NOISE},
    "after a hole": {0: TEXT, 5 * MIB + 3: b"x"},
    "to the last byte": {0: TEXT, SIZE - 1: b"x"},
    "zeros that were written": {0: TEXT, 2 * MIB: bytes(MIB)},
}


def preallocated(path: Path, pieces: dict[int, bytes]) -> bytes:
    """A file as etcd makes its segments; not flushed, so that the filesystem still counts its pieces as never written."""
    with path.open("wb") as file:
        os.posix_fallocate(file.fileno(), 0, SIZE)
        for offset, piece in pieces.items():
            file.seek(offset)
            file.write(piece)
    return path.read_bytes()


@pytest.mark.sampled(first=0)
@pytest.mark.parametrize("shell", EACH_SHELL)
@pytest.mark.parametrize("tool", ["filefrag", "none", "odd words"])
@pytest.mark.parametrize("kind", WRITTEN)
def test_a_segment_is_transferred_with_all_its_written_bytes(
    tmp_path: Path, kind: str, tool: str, shell: list[str]
) -> None:
    segment = tmp_path / "a segment (2 blocks of 1 bytes)"
    content = preallocated(segment, WRITTEN[kind]).rstrip(b"\0")
    stands_in = {
        "none": "exit 127",
        "odd words": 'echo "File size of x is 9 (1 block of 4096 bytes)"; echo "x: 1 extent"',
    }
    path = program(tmp_path / "bin", "filefrag", stands_in[tool]) if tool in stands_in else None
    probe = read_wal_file(str(segment))
    done = run(shell, probe.command, path)
    assert done.returncode == 0, done.stderr
    assert len(done.stdout) < len(content) + MIB + 100
    found = probe.parse(Result(probe.command, 0, done.stdout, done.stderr))
    assert found.rstrip(b"\0") == content
    assert len(found) >= min(len(content) + bounds.ZEROS, SIZE)
