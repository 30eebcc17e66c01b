"""Backups as people have them: copies of a database without a checksum, in any container and under any name."""

import bz2
import gzip
import io
import lzma
import tarfile
from collections.abc import Callable
from pathlib import Path

import pytest

from fleetrecover.errors import FormatError, Refused
from fleetrecover.snapshots.catalogue import make_catalogue, select_snapshot
from fleetrecover.snapshots.copies import SnapshotState
from fleetrecover.snapshots.findings import snapshot_finding
from fleetrecover.snapshots.listing import list_snapshots_at_path
from fleetrecover.snapshots.store import list_local_snapshots, unpack_local_snapshot
from fleetrecover.snapshots.transfer import Obtained, sha256_of
from tests.etcd.writers import etcd_db
from tests.fakes.local import LocalTransport
from tests.fakes.surveys import node, survey
from tests.snapshots.files import database_of, snapshot, zip_of

COPY = etcd_db(400)


def tar_of(mode: str, *databases: bytes) -> bytes:
    """A tar of data directories, each with a WAL and a database that a leader was sending."""
    sink = io.BytesIO()
    with tarfile.open(fileobj=sink, mode=mode) as archive:
        for number, data in enumerate(databases):
            for name, content in (("wal/0.wal", b"log" * 99), ("snap/01.snap.db", etcd_db(1)), ("snap/db", data)):
                entry = tarfile.TarInfo(f"etcd{number}/member/{name}")
                entry.size = len(content)
                archive.addfile(entry, io.BytesIO(content))
    return sink.getvalue()


def obtained(tmp_path: Path, name: str, data: bytes) -> Obtained:
    (tmp_path / name).write_bytes(data)
    return unpack_local_snapshot(tmp_path / name, tmp_path)


PACKERS: dict[str, Callable[[bytes], bytes]] = {
    "plain": bytes,
    "gzipped": gzip.compress,
    "bzipped": bz2.compress,
    "xzed": lzma.compress,
    "zipped": lambda data: zip_of(("var/lib/etcd/member/wal/0.wal", b"log"), ("var/lib/etcd/member/snap/db", data)),
    "a.tar": lambda data: tar_of("w", data),
    "tarred": lambda data: tar_of("w:gz", data),
}


@pytest.mark.parametrize("name", PACKERS)
def test_a_copy_gets_the_checksum_that_etcd_needs(tmp_path: Path, name: str) -> None:
    found = obtained(tmp_path, name, PACKERS[name](COPY))
    assert found.path.read_bytes() == snapshot(400)
    assert (found.size, found.sha256) == (len(COPY) + 32, sha256_of(found.path))
    assert found.content.state is SnapshotState.UNCHECKED, "the prompt warns of it"


@pytest.mark.parametrize("name", PACKERS)
def test_a_truncated_copy_is_refused(tmp_path: Path, name: str) -> None:
    packed = PACKERS[name](COPY)
    with pytest.raises(FormatError):
        obtained(tmp_path, name, packed[: len(packed) // 2])


def test_a_copy_with_a_stale_page_or_a_gap_is_refused(tmp_path: Path) -> None:
    leaves = [at for at in range(0, len(COPY), 4096) if COPY[at + 8] == 2 and b"x" * 40 in COPY[at : at + 4096]]
    first, second = leaves[1:3]
    stale = COPY[: second + 8] + COPY[first + 8 : first + 4096] + COPY[second + 4096 :]
    with pytest.raises(Refused, match=r"is damaged: page \d+ holds other keys"):
        obtained(tmp_path, "stale", stale)
    with pytest.raises(Refused, match="from revision 2 on have a gap"):
        obtained(tmp_path, "gap", database_of((b"a", b"1"), first=9))


def test_a_wrong_checksum_and_an_ambiguous_tar_are_refused(tmp_path: Path) -> None:
    with pytest.raises(Refused, match="SHA-256 does not match"):
        obtained(tmp_path, "wrong", COPY + bytes(32))
    with pytest.raises(FormatError, match="several databases"):
        obtained(tmp_path, "two", tar_of("w:xz", COPY, etcd_db(3)))


def test_a_copy_is_selected_and_advised_only_where_no_snapshot_is(tmp_path: Path) -> None:
    (tmp_path / "nightly.gz").write_bytes(gzip.compress(COPY))
    alone = make_catalogue(list_local_snapshots(tmp_path))
    assert select_snapshot(alone, "nightly").state is SnapshotState.UNCHECKED
    assert "snapshot restore nightly.gz" in snapshot_finding(alone, log_readable=False).advice
    (tmp_path / "nightly").write_bytes(snapshot(5))
    assert select_snapshot(make_catalogue(list_local_snapshots(tmp_path)), "nightly").state is SnapshotState.WHOLE


def test_a_file_is_found_anywhere_on_the_nodes(tmp_path: Path) -> None:
    for name in ("db", "other"):
        (tmp_path / name).write_bytes(COPY)

    def places(wanted: str) -> list[tuple[tuple[str, ...], tuple[str, ...]]]:
        return [
            (row.names, row.places)
            for row in list_snapshots_at_path(survey(node(1), node(2)).fleet, LocalTransport(), wanted).rows
        ]

    assert places(f"{tmp_path}/db") == [(("db",), ("etcd1", "etcd2"))]
    assert places(f"etcd2:{tmp_path}/db") == [(("db",), ("etcd2",))]
    assert places("db") == places(f"{tmp_path}/missing") == places(f"etcd9:{tmp_path}/db") == []
