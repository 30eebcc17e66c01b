"""Inspect a snapshot on its node, so that only its facts cross the link.

The node can only pass a file. A zip's directory is judged here, by the code that judges a local zip. A file that the node
cannot read to its end is downloaded, so a damaged archive gets the same refusal wherever it is.
"""

from __future__ import annotations

import errno
import io
import os
from dataclasses import replace
from typing import IO, cast

from fleetrecover import bounds
from fleetrecover.commands import snapshots as commands
from fleetrecover.commands.base import Probe
from fleetrecover.commands.packed import PackedDatabase, peek_into_database, summarize_database
from fleetrecover.commands.probes import read_byte_ranges, read_file_part
from fleetrecover.errors import FormatError
from fleetrecover.etcd import bbolt, snapshot
from fleetrecover.snapshots import archive
from fleetrecover.snapshots.transfer import Content, Progress, build_content, download_from_node, extract_and_inspect_db
from fleetrecover.survey.reader import NodeReader
from fleetrecover.util.signals import scratch_directory

_EDGE = 1024
"""The bytes at each end of RKE's zip that hold its first entry's header, and its directory."""


def archive_edge_probes(file: commands.SnapshotFile) -> dict[int, Probe[bytes]]:
    """Return the first probes of `inspect_node_snapshot` by their offset in the file, for prefetching."""
    return {offset: read_file_part(file.path, offset, _EDGE) for offset in (0, max(0, file.size - _EDGE))}


def inspect_node_snapshot(
    reader: NodeReader, file: commands.SnapshotFile, sha256: str, progress: Progress
) -> Content | FormatError:
    """Return the contents of a file with that hash, or why it is no snapshot. Raises FormatError if it cannot be read."""
    if (content := _read_on_node(reader, file)) is not None:
        return content
    with scratch_directory() as directory:
        download_from_node(reader.host, reader.transport, file.path, file.size, sha256, directory / "file", progress)
        try:
            return extract_and_inspect_db(directory / "file", file.name, directory / "db")
        except FormatError as error:
            return error


def inspect_bare_snapshot(reader: NodeReader, file: commands.SnapshotFile, kind: archive.ArchiveKind) -> Content:
    """Verify a bare file's checksum on the node, and read a few of its pages. That needs no perl, but counts no keys."""
    digest = reader.read(commands.hash_snapshot_file(file.path, file.size))
    return _read_content(
        lambda wanted: reader.read(read_byte_ranges(file.path, wanted)),
        file.name,
        archive.Unpacked(kind, file.size),
        digest,
    )


def peek_at_revision(reader: NodeReader, file: commands.SnapshotFile) -> int | None:
    """Return the revision that a snapshot has if it is intact, without verifying it. None if the node cannot tell."""
    try:
        located = _locate_on_node(reader, file)
        if located is None:
            return None
        packed, declared = located
        pages = reader.read(peek_into_database(packed, _max_size(declared)))
        return bbolt.read_db_facts(pages.read, attempts=1).revision if pages is not None else None
    except FormatError:
        return None


def _locate_on_node(reader: NodeReader, file: commands.SnapshotFile) -> tuple[PackedDatabase, archive.Unpacked] | None:
    try:
        return archive.locate_database(cast(IO[bytes], _NodeFile(reader, file)), file.path)
    except OSError:  # the directory is far too large, or leads outside the file
        return None


def _max_size(declared: archive.Unpacked) -> int:
    """A gzip file declares only the last 32 bits of its size."""
    return archive.MAX_SIZE if declared.kind is archive.ArchiveKind.GZIP else declared.size


def _read_on_node(reader: NodeReader, file: commands.SnapshotFile) -> Content | None:
    """Return a file's contents; None if the node cannot tell. Raises FormatError for a zip whose directory is refused."""
    located = _locate_on_node(reader, file)
    if located is None:
        return None
    packed, declared = located
    try:
        summary = reader.read(summarize_database(packed, _max_size(declared)))
        # BusyBox's gzip ignores garbage after the stream, which then stands where the size should.
        if summary is None or (summary.size - declared.size) % archive.GZIP_SIZES:
            return None
        if bbolt.read_meta(summary.pages.read).root != summary.pages.root:  # the node verifies no meta page
            return None
        content = _read_content(summary.pages.read, file.name, replace(declared, size=summary.size), summary.digest)
    except FormatError:
        return None
    return replace(content, keys=summary.keys)


def _read_content(read: bbolt.ReadPages, name: str, unpacked: archive.Unpacked, digest: commands.Digest) -> Content:
    checksum = snapshot.Checksum(
        present=snapshot.has_checksum_trailer(unpacked.size), sound=digest.has_valid_checksum, sha256=digest.body
    )
    size = unpacked.size - snapshot.TRAILER if checksum.present else unpacked.size
    return build_content(unpacked, checksum, bbolt.read_db_facts(read, source=name, size=size, attempts=1))


class _NodeFile(io.RawIOBase):
    """A file on a node, for `zipfile` to read its directory."""

    def __init__(self, reader: NodeReader, file: commands.SnapshotFile) -> None:
        self._reader = reader
        self._file = file
        self._position = 0
        edges = archive_edge_probes(file)
        reader.prefetch(list(edges.values()))
        self._parts = {offset: reader.read(probe) for offset, probe in edges.items()}

    def seek(self, offset: int, whence: int = io.SEEK_SET) -> int:
        position = offset + {io.SEEK_SET: 0, io.SEEK_CUR: self._position, io.SEEK_END: self._file.size}[whence]
        if position < 0:
            raise OSError(errno.EINVAL, os.strerror(errno.EINVAL))
        self._position = position
        return position

    def read(self, size: int = -1) -> bytes:
        start = self._position
        end = self._file.size if size < 0 else min(self._file.size, start + size)
        if end <= start:
            return b""
        if end - start > bounds.MIB:
            raise OSError(errno.EFBIG, os.strerror(errno.EFBIG))
        self._position = end
        for offset, part in self._parts.items():
            if offset <= start and end <= offset + len(part):
                return part[start - offset : end - offset]
        self._parts[start] = self._reader.read(read_file_part(self._file.path, start, end - start))
        return self._parts[start]
