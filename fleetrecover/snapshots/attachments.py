"""Read what is stored with a snapshot on a node, without downloading its database."""

from __future__ import annotations

import io
import posixpath
import zipfile
from typing import Any

from fleetrecover import bounds
from fleetrecover.commands.probes import read_byte_ranges
from fleetrecover.errors import FormatError
from fleetrecover.language import _
from fleetrecover.model import Host, Transport
from fleetrecover.snapshots.archive import Attachments, read_zip_attachments
from fleetrecover.snapshots.catalogue import SnapshotCopy
from fleetrecover.snapshots.store import HostStore
from fleetrecover.survey.reader import NodeReader

_READ_AHEAD = 128 * 1024
"""Bytes. One read then covers a zip's longest comment, or an ordinary state file."""


def read_attachments_on_node(host: Host, transport: Transport, file: SnapshotCopy) -> Attachments:
    """Return a zip's comment and state file, or the file beside another snapshot. Raises InputError, RemoteError."""
    remote = _RemoteFile(NodeReader(host, transport), file)
    try:
        attached = read_zip_attachments(io.BufferedReader(remote, _READ_AHEAD))
    except (zipfile.BadZipFile, NotImplementedError, OSError, ValueError) as error:
        raise FormatError(_("damaged zip: {error}", error=error), source=file.name) from error
    return attached or Attachments(HostStore(host, transport, posixpath.dirname(file.path)).sidecar(file))


class _RemoteFile(io.RawIOBase):
    """A node's file, of which at most `bounds.JSON` bytes are read. A damaged zip can declare any size."""

    def __init__(self, reader: NodeReader, file: SnapshotCopy) -> None:
        self._reader = reader
        self._file = file
        self._position = 0
        self._allowance = bounds.JSON

    def readable(self) -> bool:
        return True

    def seekable(self) -> bool:
        return True

    def seek(self, offset: int, whence: int = io.SEEK_SET) -> int:
        origin = {io.SEEK_SET: 0, io.SEEK_CUR: self._position, io.SEEK_END: self._file.size}[whence]
        self._position = max(0, origin + offset)
        return self._position

    def readinto(self, buffer: Any) -> int:
        size = min(len(buffer), self._file.size - self._position, self._allowance)
        if size <= 0:
            return 0
        [data] = self._reader.read(read_byte_ranges(self._file.path, [(self._position, size)]))
        buffer[: len(data)] = data
        self._position += len(data)
        self._allowance -= len(data)
        return len(data)

    def readall(self) -> bytes:
        return self.read(_READ_AHEAD) or b""  # zipfile asks for the rest only in its search for the comment
