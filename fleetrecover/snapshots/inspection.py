"""Inspect a snapshot on its node, so that only its facts cross the link.

The node can only pass a file. A zip's directory is judged here, by the code that judges a local zip. A file that the node
cannot read to its end is downloaded, so a damaged archive gets the same refusal wherever it is.
"""

from collections.abc import Sequence
from dataclasses import replace

from fleetrecover.errors import FormatError
from fleetrecover.etcd import bbolt, snapshot
from fleetrecover.etcd.pages import Ranges, ReadPages, read_meta
from fleetrecover.etcd.recent_writes import WriteChecksum, build_recent_writes, read_recent_writes
from fleetrecover.shell import snapshots as commands
from fleetrecover.shell.packed import PackedDatabase, peek_into_database, summarize_database
from fleetrecover.shell.probes import read_byte_ranges
from fleetrecover.snapshots import archive
from fleetrecover.snapshots.node_file import open_node_file
from fleetrecover.snapshots.transfer import Content, Progress, build_content, download_from_node, extract_and_inspect_db
from fleetrecover.survey.reader import NodeReader
from fleetrecover.util.signals import scratch_directory

_SEARCHED_FOR_LEASES = 4 << 20
"""The bytes of large values that are fetched from the end of a bare file."""


def inspect_node_snapshot(
    reader: NodeReader, file: commands.SnapshotFile, sha256: str, progress: Progress, positions: Sequence[str] = ()
) -> Content | FormatError:
    """Return the contents of a file with that hash, or why it is no snapshot. Raises FormatError if it cannot be read."""
    if (content := _read_on_node(reader, file, positions)) is not None:
        return content
    with scratch_directory() as directory:
        download_from_node(
            host=reader.host,
            transport=reader.transport,
            path=file.path,
            size=file.size,
            sha256=sha256,
            target=directory / "file",
            progress=progress,
        )
        try:
            return extract_and_inspect_db(directory / "file", file.name, directory / "db", positions=positions)
        except FormatError as error:
            return error


def inspect_bare_snapshot(reader: NodeReader, file: commands.SnapshotFile, kind: archive.ArchiveKind) -> Content:
    """Verify a bare file's checksum on the node, and read a few of its pages. That needs no perl, but counts no keys."""
    digest = reader.read(commands.hash_snapshot_file(file.path, file.size))

    def read(wanted: Ranges) -> Sequence[bytes]:
        return reader.read(read_byte_ranges(file.path, wanted))

    content, db = _read_content(read, file.name, archive.Unpacked(kind, file.size), digest)
    return replace(content, recent=read_recent_writes(read, db, max_bytes=_SEARCHED_FOR_LEASES))


def peek_at_database(reader: NodeReader, file: commands.SnapshotFile) -> bbolt.DbFacts | None:
    """Return the facts that a snapshot has if it is intact, without verifying it. None if the node cannot tell."""
    try:
        located = _locate_on_node(reader, file)
        if located is None:
            return None
        packed, declared = located
        pages = reader.read(peek_into_database(packed, _max_size(declared)))
        return bbolt.read_db_facts(pages.read, attempts=1) if pages is not None else None
    except FormatError:
        return None


def _locate_on_node(reader: NodeReader, file: commands.SnapshotFile) -> tuple[PackedDatabase, archive.Unpacked] | None:
    try:
        return archive.locate_database(open_node_file(reader, file.path, file.size), file.path)
    except OSError:  # the directory is far too large, or leads outside the file
        return None


def _max_size(declared: archive.Unpacked) -> int:
    """A gzip file declares only the last 32 bits of its size."""
    return archive.MAX_SIZE if declared.kind is archive.ArchiveKind.GZIP else declared.size


def _read_on_node(reader: NodeReader, file: commands.SnapshotFile, positions: Sequence[str]) -> Content | None:
    """Return a file's contents; None if the node cannot tell. Raises FormatError for a zip whose directory is refused."""
    located = _locate_on_node(reader, file)
    if located is None:
        return None
    packed, declared = located
    try:
        summary = reader.read(summarize_database(packed, _max_size(declared), positions))
        # BusyBox's gzip ignores garbage after the stream, which then stands where the size should.
        if summary is None or (summary.size - declared.size) % archive.GZIP_SIZES:
            return None
        if read_meta(summary.pages.read).root != summary.pages.root:  # the node verifies no meta page
            return None
        unpacked = replace(declared, size=summary.size)
        content, db = _read_content(summary.pages.read, file.name, unpacked, summary.digest)
        asked = [WriteChecksum(position, summary.asked.get(position)) for position in positions]
        recent = build_recent_writes(db, summary.last_write, summary.leases, asked)
    except FormatError:
        return None
    return replace(content, keys=summary.keys, recent=recent)


def _read_content(
    read: ReadPages, name: str, unpacked: archive.Unpacked, digest: commands.Digest
) -> tuple[Content, bbolt.DbFacts]:
    checksum = snapshot.Checksum(
        present=snapshot.has_checksum_trailer(unpacked.size), sound=digest.has_valid_checksum, sha256=digest.body
    )
    size = unpacked.size - snapshot.TRAILER if checksum.present else unpacked.size
    db = bbolt.read_db_facts(read, source=name, size=size, attempts=1)
    return build_content(unpacked, checksum, db), db
