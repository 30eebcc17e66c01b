"""Open a file on a node, so that `zipfile` can read its directory and its small entries without a download."""

import errno
import io
import os
from typing import IO, cast

from fleetrecover import bounds
from fleetrecover.shell.base import Probe
from fleetrecover.shell.probes import read_file_part
from fleetrecover.survey.reader import NodeReader

_EDGE = 1024
"""The bytes at each end of RKE's zip that hold its first entry's header, and its directory."""


def file_edge_probes(path: str, size: int) -> dict[int, Probe[bytes]]:
    """Return the first probes of `open_node_file` by their offset in the file, for prefetching."""
    return {offset: read_file_part(path, offset, _EDGE) for offset in (0, max(0, size - _EDGE))}


def open_node_file(reader: NodeReader, path: str, size: int) -> IO[bytes]:
    """Return a seekable file. A damaged zip can declare any size, so reading more than `bounds.JSON` bytes raises OSError."""
    return cast(IO[bytes], _NodeFile(reader, path, size))


class _NodeFile(io.RawIOBase):
    def __init__(self, reader: NodeReader, path: str, size: int) -> None:
        self._reader = reader
        self._path = path
        self._size = size
        self._position = 0
        self._allowance = bounds.JSON
        edges = file_edge_probes(path, size)
        reader.prefetch(list(edges.values()))
        self._parts = {offset: reader.read(probe) for offset, probe in edges.items()}

    def seek(self, offset: int, whence: int = io.SEEK_SET) -> int:
        position = offset + {io.SEEK_SET: 0, io.SEEK_CUR: self._position, io.SEEK_END: self._size}[whence]
        if position < 0:
            raise OSError(errno.EINVAL, os.strerror(errno.EINVAL))
        self._position = position
        return position

    def read(self, size: int = -1) -> bytes:
        start = self._position
        end = self._size if size < 0 else min(self._size, start + size)
        if end <= start:
            return b""
        self._position = end
        for offset, part in self._parts.items():
            if offset <= start and end <= offset + len(part):
                return part[start - offset : end - offset]
        self._allowance -= end - start
        if self._allowance < 0:
            raise OSError(errno.EFBIG, os.strerror(errno.EFBIG))
        self._parts[start] = self._reader.read(read_file_part(self._path, start, max(end - start, _EDGE)))
        return self._parts[start][: end - start]
