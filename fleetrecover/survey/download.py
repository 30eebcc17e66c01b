"""Download a file from a node, which compresses it on the way if that is worthwhile."""

import zlib
from collections.abc import Callable
from typing import IO, cast

from fleetrecover import bounds
from fleetrecover.errors import FormatError
from fleetrecover.language import _
from fleetrecover.shell import snapshots as commands
from fleetrecover.survey.reader import NodeReader


def download_file(
    reader: NodeReader, path: str, size: int, sink: IO[bytes], progress: Callable[[int], None] | None = None
) -> None:
    """Write a file of about `size` bytes to `sink`, and tell `progress` the bytes so far. Raises FormatError, RemoteError."""
    command = commands.stream_file_compressed(path, size)
    unpacker = _Unpacker(sink, command.most)

    def report_progress(__: int) -> None:
        if progress is not None:
            progress(unpacker.written)

    result = reader.transport.download(reader.host, command, cast(IO[bytes], unpacker), report_progress)
    source = f"{reader.host.name}:{path}"
    if not result.ok:
        reason = result.error_text[-300:] or _("exit code {exit_code}", exit_code=result.exit_code)
        raise FormatError(reason, source=source)
    if problem := unpacker.describe_problem():
        raise FormatError(problem, source=source)


class _Unpacker:
    """Takes the output of `stream_file_compressed`, and writes about `limit` bytes of the file at most."""

    def __init__(self, sink: IO[bytes], limit: int) -> None:
        self.written = 0
        self._sink = sink
        self._limit = limit
        self._mark = b""
        self._gzip = zlib.decompressobj(wbits=zlib.MAX_WBITS + 16)
        self._damage = ""

    def write(self, received: bytes) -> int:
        content = received
        if not self._mark:
            self._mark, content = bytes(received[:1]), received[1:]
        if self._mark == commands.COMPRESSED.encode():
            self._inflate(content)
        else:
            self.written += self._sink.write(content)
        return len(received)

    def _inflate(self, content: bytes) -> None:
        while content and self.written <= self._limit and not (self._damage or self._gzip.eof):
            try:
                self.written += self._sink.write(self._gzip.decompress(content, bounds.MIB))
            except zlib.error as error:
                self._damage = _("damaged gzip: {error}", error=error)
            content = self._gzip.unconsumed_tail

    def describe_problem(self) -> str:
        if self.written > self._limit:
            return _("it unpacks to more than the limit of {limit} bytes", limit=self._limit)
        if self._mark == commands.COMPRESSED.encode() and not self._gzip.eof:
            return self._damage or _("the gzip is truncated")
        return ""
