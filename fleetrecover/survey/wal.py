"""Read a member's WAL from its host, in bounded memory."""

import posixpath
import re
import threading
from collections.abc import Generator, Iterable, Iterator, Mapping, Sequence
from contextlib import ExitStack, closing
from typing import Any

from fleetrecover import bounds
from fleetrecover.errors import FormatError
from fleetrecover.etcd import wal
from fleetrecover.language import _
from fleetrecover.shell import probes
from fleetrecover.shell.base import Probe
from fleetrecover.survey.reader import NodeReader


def wal_probes_to_prefetch(files: Sequence[probes.WalFile], mark: wal.Bookmark | None = None) -> tuple[Probe[Any], ...]:
    """Return the first probes for reading a log: its first segments, and the snapshot before them."""
    by_name = {posixpath.basename(file.path): file for file in files}
    try:
        needed = wal.choose_files_to_read(*_segment_and_snap_sizes(by_name))
        check_log_size(needed, _segment_and_snap_sizes(by_name)[0])
    except FormatError:
        return ()
    needed = (mark.unread_files(needed, _segment_and_snap_sizes(by_name)[0]) if mark else None) or needed
    snap = by_name[needed.snap].path if needed.snap else None
    return wal_probes_for_paths([by_name[name].path for name in needed.segments], snap, needed.skip)


def wal_probes_for_paths(segments: Sequence[str], snap: str | None, skip: int = 0) -> tuple[Probe[Any], ...]:
    """Like `wal_probes_to_prefetch`, for the paths of the files that are needed."""
    first: Probe[Any] = probes.read_wal_outline(segments[0], skip)
    if len(segments) > 1:
        first = probes.read_two_wal_outlines(segments[0], skip, segments[1])
    return (first, probes.read_wal_outline(snap)) if snap else (first,)


def _iterate_wal_file_probes(reader: NodeReader, paths: Sequence[str], skip: int) -> Iterator[Probe[bytes]]:
    """Yield the probe that fetches each file. The node outlines two segments at a time."""
    while len(paths) > 1:
        yield from reader.read(probes.read_two_wal_outlines(paths[0], skip, paths[1]))
        paths, skip = paths[2:], 0
    if paths:
        yield probes.read_wal_outline(paths[0], skip)


def received_snapshot_indexes(paths: Iterable[str]) -> tuple[int, ...]:
    """Return the indexes of the `*.snap.db` files: databases received from a leader and left behind by a crash."""
    found = (re.fullmatch(r"([0-9a-f]{16})\.snap\.db", posixpath.basename(path)) for path in paths)
    return tuple(int(match[1], 16) for match in found if match)


def received_snapshot_file_name(index: int) -> str:
    """Return the file name of a database that a leader has sent for the snapshot at `index`."""
    return f"{index:016x}.snap.db"


def _segment_and_snap_sizes(by_name: Mapping[str, probes.WalFile]) -> tuple[dict[str, int], dict[str, int]]:
    """Return the sizes in bytes of the segments and of the snapshots, by name."""
    segments = {name: file.size for name, file in by_name.items() if name.endswith(".wal")}
    return segments, {name: file.size for name, file in by_name.items() if name.endswith(".snap")}


def read_remote_log(reader: NodeReader, files: Sequence[probes.WalFile], mark: wal.Bookmark | None = None) -> wal.Log:
    """Fetch the segments since the newest usable snapshot, or since `mark`, and read them. Raises FormatError."""
    by_name = {posixpath.basename(file.path): file for file in files}
    segments, snaps = _segment_and_snap_sizes(by_name)
    if not segments:
        raise FormatError(_("there is no WAL"), source="member/wal")
    reader.prefetch(wal_probes_to_prefetch(files, mark))

    def fetch_files(names: Sequence[str], skip: int = 0) -> Generator[tuple[str, bytes]]:
        """Fetch and yield one file at a time. Only one log is parsed at a time, to bound memory."""
        paths = [by_name[name].path for name in names]
        for name, probe in zip(names, _iterate_wal_file_probes(reader, paths, skip), strict=True):
            with _RECEIVING:
                [result] = reader.run_batch([probe])
            with _READING:
                yield name, reader.parse(probe, result)
            del result  # free it before fetching the next one

    with ExitStack() as asked:

        def fetch_needed(needed: wal.Needed) -> tuple[Iterable[tuple[str, bytes]], Iterable[tuple[str, bytes]]]:
            asked.close()  # an earlier attempt may have stopped within a file
            check_log_size(needed, segments)
            files = fetch_files(needed.segments, needed.skip), fetch_files([needed.snap] if needed.snap else [])
            for each in files:
                asked.enter_context(closing(each))  # the parser may stop early
            return files

        return wal.load_log(segments, snaps, fetch_needed, mark)


_RECEIVING = threading.BoundedSemaphore(bounds.SEGMENTS_AT_ONCE)
_READING = threading.Lock()


def check_log_size(needed: wal.Needed, sizes: Mapping[str, int]) -> None:
    """Raise FormatError, before anything is fetched, for a log that is larger than etcd would ever write."""
    if len(needed.segments) > bounds.LOG_SEGMENTS:
        raise FormatError(
            _(
                "{count} segments, more than {log_segments}",
                count=len(needed.segments),
                log_segments=bounds.LOG_SEGMENTS,
            ),
            source="member/wal",
        )
    if needed.size > bounds.LOG:
        raise FormatError(
            _("{size} bytes of WAL, more than {log}", size=needed.size, log=bounds.LOG), source="member/wal"
        )
    for name in needed.segments:
        if sizes[name] > bounds.SEGMENT:
            raise FormatError(
                _("{sizes} bytes, more than {segment}", sizes=sizes[name], segment=bounds.SEGMENT), source=name
            )
