"""Read etcd's write-ahead log, and build the record that advances its commit index.

Format (server/wal of v3.5.16; the same in v3.3.25, v3.4.23 and server/storage/wal of v3.6.0):

- Segments are named `%016x-%016x.wal`, sequence number and the index expected next; 64 MB, preallocated with zeros.
- A frame is an int64, little endian, whose low 56 bits are the record's length; when it is negative, bits 56 to 58
  count the zero bytes that pad the record to 8. A frame of 0, or the end of the file, ends the segment.
- A record is {1 type, 2 crc, 3 data}. Types: 1 metadata {1 node id, 2 cluster id}, 2 entry {1 type, 2 term, 3 index,
  4 data}, 3 state {1 term, 2 vote, 3 commit}, 4 crc, 5 snapshot {1 index, 2 term, 3 conf state (3.5 on)}.
- The crc is CRC-32C rolled over the data of all records so far; a segment opens with a crc record that carries it on.
- An entry with an index that was there before replaces it and everything after it.

A *torn* tail of the last segment does not invalidate the log: it was never flushed, and etcd repairs it. Any other
invalid record is corruption. etcd would not start on such a log, and it cannot be used as evidence.
`frames.classify_torn_or_corrupt` distinguishes the two.
"""

import re
from array import array
from bisect import bisect_right
from collections import Counter, deque
from collections.abc import Callable, Iterable, Mapping, Sequence
from copy import deepcopy
from dataclasses import dataclass, field
from itertools import islice, pairwise

from fleetrecover.errors import FormatError
from fleetrecover.etcd import protobuf, snap as snap_format
from fleetrecover.etcd.clock import LEASES, safe_last_renewal_time
from fleetrecover.etcd.crc import crc32c, load_crc32c_function
from fleetrecover.etcd.entries import (
    ASKED_V2,
    EMPTY,
    ENTRY_CONF_CHANGE,
    ENTRY_NORMAL,
    IS_CONF_CHANGE,
    MAY_PUBLISH,
    MAY_READ,
    PUBLISHED_V2,
    READ,
    READ_V2,
    classify_read_only_entry,
    entry_kind_from_tag,
    entry_kind_name,
    parse_entry,
    parse_entry_lease_renewal,
    parse_name_or_version_entry,
)
from fleetrecover.etcd.frames import (
    CRC,
    ENTRY,
    FRAME,
    METADATA,
    SNAPSHOT,
    STATE,
    Damage,
    check_segment_tail,
    classify_torn_or_corrupt,
    encode_wal_frame,
    mark_last_segment,
    parse_record,
    record_span,
)
from fleetrecover.etcd.log import (
    Agreement,
    Append,
    Broken,
    Entries,
    Fork,
    HardState,
    Log,
    Position,
    SnapshotRecord,
    Tail,
    TermRun,
    Torn,
    V2Left,
    compare_logs,
)
from fleetrecover.etcd.membership import (
    Change,
    ConfChange,
    Member,
    Roster,
    parse_conf_change,
    parse_conf_state,
    removal_indexes_in_snapshot,
    replay_membership_changes,
    voter_changes_in_snapshot,
)
from fleetrecover.etcd.outline import COMMITTED_LEASES, LEASE_WITHIN, MAX_LEASES, Outline, RecordRun
from fleetrecover.etcd.protobuf import BYTES, VARINT, encode_varint
from fleetrecover.language import _

__all__ = [
    "Agreement",
    "Append",
    "Bookmark",
    "Broken",
    "Entries",
    "Fork",
    "HardState",
    "Log",
    "Needed",
    "NoSnapshot",
    "Position",
    "SnapshotRecord",
    "SnapshotUnusable",
    "Tail",
    "TermRun",
    "Torn",
    "build_commit_advance_record",
    "choose_files_to_read",
    "compare_logs",
    "load_log",
    "parse_segment_name",
    "read_log",
    "try_read_log",
]

# Membership changes and publications kept from one log; etcd takes a snapshot every 10,000 to 100,000 entries.
MAX_CHANGES = 200_000
MAX_SNAPSHOTS = 100_000
MAX_INDEX = (1 << 63) - 1

_LONG = 4 << 20  # bytes of records from which a log gets a bookmark


_NAME = re.compile(r"([0-9a-f]{16})-([0-9a-f]{16})\.wal")


class SnapshotUnusable(FormatError):
    """The `.snap` file that was to be used cannot be; call `choose_files_to_read` again with it among `unusable`."""

    def __init__(self, snap: str, reason: str) -> None:
        super().__init__(reason, source=snap)
        self.snap = snap


class NoSnapshot(FormatError):
    """The first segments are gone and no `.snap` file covers them. Up to 3.6, etcd cannot start on such a log."""


def parse_segment_name(name: str) -> tuple[int, int] | None:
    """Return (sequence number, index) of a segment's name; None for any other file."""
    match = _NAME.fullmatch(name)
    return (int(match[1], 16), int(match[2], 16)) if match else None


def oldest_segment_index(names: Iterable[str]) -> int:
    """Return the index in the name of the oldest segment. Raises FormatError if none of the names is a segment's."""
    parsed = [each for name in names if (each := parse_segment_name(name))]
    if not parsed:
        raise FormatError(_("there is no WAL segment"), source="wal")
    return min(parsed)[1]


# ---------------------------------------------------------------------------------------------------------------------
# Which files to read


@dataclass(frozen=True)
class Needed:
    """The files to read, oldest segment first; `snap` is None when the log is read from its beginning.

    `size` is the sum of their sizes in bytes. The first `skip` bytes of the first segment are not read.
    """

    segments: tuple[str, ...]
    snap: str | None
    size: int
    skip: int = 0


class Bookmark:
    """Where the reading of a long log ended, so that the same log, or a copy of it, is read on from there.

    etcd only appends to a WAL, and each record has a checksum of all before it. If the last record that was read is still
    in its place, this is the same log. Damage to the part that was read goes unnoticed.
    """

    def __init__(self) -> None:
        self._reader: _Reader | None = None

    def unread_files(self, needed: Needed, wal: Mapping[str, int]) -> Needed | None:
        """Return the part of `needed` that is still to be read; None if the bookmark is of no use for these files."""
        reader = self._reader
        if reader is None or reader.tail.segment not in needed.segments or needed.segments[0] not in reader.names:
            return None
        if not all(name in wal for name in reader.names):
            return None
        rest = needed.segments[needed.segments.index(reader.tail.segment) :]
        return Needed(rest, needed.snap, needed.size, reader.tail.offset - len(reader.last_record))

    def _resume_or_read_log(self, needed: Needed, wal: Mapping[str, int], fetch: Fetch) -> Log:
        if (rest := self.unread_files(needed, wal)) is not None and self._reader is not None:
            try:
                return self._fetch_and_read_log(deepcopy(self._reader), rest, fetch)
            except SnapshotUnusable:
                raise
            except FormatError:  # another log, or a damaged one: only all of it tells which
                self._reader = None
        return self._fetch_and_read_log(_Reader(), needed, fetch)

    def _fetch_and_read_log(self, reader: _Reader, needed: Needed, fetch: Fetch) -> Log:
        segments, snaps = fetch(needed)
        reader.read_segments(segments, needed.segments[-1])
        long = len(reader.names) > 1 or reader.tail.offset > _LONG
        self._reader = deepcopy(reader) if long and reader.last_record else None
        return reader.build_log(list(snaps), False)


Fetch = Callable[[Needed], tuple[Iterable[tuple[str, bytes]], Iterable[tuple[str, bytes]]]]


def choose_files_to_read(wal: Mapping[str, int], snaps: Mapping[str, int], unusable: Iterable[str] = ()) -> Needed:
    """Choose what has to be read of a member's `wal/` and `snap/` directories, given as {name: size in bytes}.

    That is the newest .snap file that is not in `unusable`, and the segments since: from the last whose name's index is
    not above the snapshot's (searchIndex in server/wal/util.go). Without a snapshot, all segments from index 0. Other
    files are ignored, as etcd ignores them. Raises FormatError when there is no segment or one is missing in between.
    """
    barred = set(unusable)
    segments = sorted(name for name in wal if parse_segment_name(name))
    if not segments:
        raise FormatError(_("there is no WAL segment"), source="wal")
    usable = sorted((name for name in snaps if snap_format.parse_snap_name(name) and name not in barred), reverse=True)
    chosen = usable[0] if usable else None
    parsed = snap_format.parse_snap_name(chosen) if chosen else None
    index = parsed[1] if parsed else 0
    start = _find_segment_for_index(segments, index)
    if start is None:
        what = (
            _("the snapshot {chosen} at index {index}", chosen=chosen, index=index)
            if chosen
            else _("index 0, and there is no usable snapshot")
        )
        raise NoSnapshot(_("the first segment starts after {subject}", subject=what), source=segments[0])
    picked = _require_contiguous_segments(segments[start:])
    size = sum(wal[name] for name in picked) + (snaps[chosen] if chosen else 0)
    return Needed(tuple(picked), chosen, size)


def _require_contiguous_segments(segment_names: Sequence[str]) -> Sequence[str]:
    for before, after in pairwise(segment_names):
        if _require_segment_name(after)[0] != _require_segment_name(before)[0] + 1:
            raise FormatError(
                _("the segment between {before} and {after} is missing", before=before, after=after), source="wal"
            )
    return segment_names


def _require_segment_name(name: str) -> tuple[int, int]:
    parsed = parse_segment_name(name)
    if parsed is None:
        raise FormatError(_("not the name of a WAL segment"), source=name)
    return parsed


def _find_segment_for_index(segments: Sequence[str], index: int) -> int | None:
    return next((at for at in reversed(range(len(segments))) if _require_segment_name(segments[at])[1] <= index), None)


def load_log(wal: Mapping[str, int], snaps: Mapping[str, int], fetch: Fetch, mark: Bookmark | None = None) -> Log:
    """Read a log through `fetch`, which is asked again when a .snap file turns out to be unusable.

    `wal` and `snaps` are as in `choose_files_to_read`; `fetch` returns (segments, snaps), each as (name, content). Where no .snap
    will do, the newest snapshot record is the base, as for etcd 3.7: `Log.by_record`. `mark` is used and moved on.
    Raises FormatError when the log proves nothing.
    """
    mark = mark or Bookmark()
    unusable: dict[str, str] = {}
    while True:
        try:
            needed = choose_files_to_read(wal, snaps, unusable)
        except NoSnapshot as error:
            return _read_from_snapshot_record(wal, fetch, error)
        try:
            return mark._resume_or_read_log(needed, wal, fetch)
        except SnapshotUnusable as error:
            if error.snap in unusable or error.snap not in snaps:
                raise
            unusable[error.snap] = error.reason


def _read_from_snapshot_record(wal: Mapping[str, int], fetch: Fetch, why: NoSnapshot) -> Log:
    """Read all segments. Raises `why` if none of their snapshot records is usable as the base either."""
    names = tuple(_require_contiguous_segments(sorted(name for name in wal if parse_segment_name(name))))
    segments, _ = fetch(Needed(names, None, sum(wal[name] for name in names)))
    log = read_log(segments, by_record=True)
    if not log.by_record:
        raise why
    return log


# ---------------------------------------------------------------------------------------------------------------------
# Reading


def try_read_log(segments: Iterable[tuple[str, bytes]], snaps: Iterable[tuple[str, bytes]] = ()) -> Log | Broken:
    """Like `read_log`, with the failure as a value. SnapshotUnusable is still raised: it asks for other files."""
    try:
        return read_log(segments, snaps)
    except SnapshotUnusable:
        raise
    except FormatError as error:
        return Broken(error.reason, error.source, error.offset)


def read_log(
    segments: Iterable[tuple[str, bytes]],
    snaps: Iterable[tuple[str, bytes]] = (),
    *,
    partial: bool = False,
    by_record: bool = False,
    last: str = "",
) -> Log:
    """Read a member's log from its segments, oldest first, and its .snap files, each as (name, content).

    One segment at a time is held when `segments` is a generator and it is known which is the `last`. Of the snapshots
    the newest is used that etcd would use: undamaged, with a record of the same term and index in the WAL, and not
    above commit. With `partial`, the beginning may be missing: for looking at a single segment. With `by_record`, the
    newest snapshot record at or below commit replaces a missing beginning, and provides only member ids.

    Raises SnapshotUnusable when the log cannot be understood without a snapshot and none of `snaps` will do, and
    FormatError when the log is damaged: in both cases with the file and offset.
    """
    reader = _Reader()
    reader.read_segments(segments, last)
    return reader.build_log(list(snaps), partial or by_record, by_record)


_OWN = (EMPTY, IS_CONF_CHANGE, READ, READ_V2)
"""Kinds of entries that are not of a client, or write nothing."""


@dataclass
class _Stretch:
    """Contiguous entries being collected. `runs` are (term, first index), and `changes` are in index order."""

    first: int = 0
    digests: array[int] = field(default_factory=lambda: array("I"))
    kinds: bytearray = field(default_factory=bytearray)
    runs: list[tuple[int, int]] = field(default_factory=list)
    changes: list[Change] = field(default_factory=list)
    leases: deque[tuple[int, bytes]] = field(default_factory=lambda: deque(maxlen=MAX_LEASES))

    @property
    def next_index(self) -> int:
        return self.first + len(self.digests)

    def truncate_from(self, index: int) -> None:
        """Drop the entries from `index` on, which is not the first one."""
        retained_count = index - self.first
        del self.digests[retained_count:]
        del self.kinds[retained_count:]
        while self.runs[-1][1] >= index:
            self.runs.pop()
        while self.changes and self.changes[-1].index >= index:
            self.changes.pop()
        while self.leases and self.leases[-1][0] >= index:
            self.leases.pop()

    def last_lease_renewal_time(self, commit: int) -> float | None:
        """Return the time of the last committed Lease renewals. A leader that is cut off logs more, but commits none."""
        found = (parse_entry_lease_renewal(payload) for index, payload in reversed(self.leases) if index <= commit)
        return safe_last_renewal_time(filter(None, islice(found, COMMITTED_LEASES)))

    def term_at(self, index: int) -> int:
        return self.runs[bisect_right(self.runs, index, key=lambda run: run[1]) - 1][0]

    def find_spliced_term_start(self, base: Position) -> int:
        """The first index at which a term begins with what is neither a leader's first entry nor a change of membership."""
        at_once = self.first == base.index + 1 and base.index > 0 and bool(self.runs) and self.runs[0][0] > base.term
        heads = [index for _, index in self.runs[0 if at_once else 1 :]]
        return next((index for index in heads if self.kinds[index - self.first] not in (EMPTY, IS_CONF_CHANGE)), 0)

    def summarize_v2_usage(self, kept: bool) -> V2Left:
        """The last requests to the v2 store among these entries; `kept` is what the snapshot says."""
        written = self.last_index_of_kinds(kind for kind in ASKED_V2 if kind != READ_V2)
        return V2Left(
            self.last_index_of_kinds((*ASKED_V2, PUBLISHED_V2)),
            self.last_index_of_kinds(ASKED_V2),
            kept,
            written=written,
        )

    def last_index_of_kinds(self, kinds: Iterable[int]) -> int:
        """Return the index of the last entry of one of these kinds, or 0."""
        position = max(self.kinds.rfind(kind) for kind in kinds)
        return self.first + position if position >= 0 else 0

    def count_client_writes(self) -> int:
        """Count the clients' entries: all but etcd's own and its publications of names and versions."""
        published = sum(not isinstance(change, ConfChange) for change in self.changes)
        return len(self.kinds) - sum(self.kinds.count(kind) for kind in _OWN) - published

    def last_client_write_index(self) -> int:
        """Return the index of the last client entry, or 0."""
        published = {change.index for change in self.changes}
        indexes = range(self.next_index - 1, self.first - 1, -1)
        return next((at for at in indexes if self.kinds[at - self.first] not in _OWN and at not in published), 0)

    def to_entries(self) -> Entries:
        ends = [run[1] - 1 for run in self.runs[1:]] + [self.next_index - 1]
        runs = tuple(TermRun(term, first, last) for (term, first), last in zip(self.runs, ends, strict=False))
        return Entries(self.first, runs, self.digests)


def _describe_decreasing_term(index: int, term: int, previous: int) -> str:
    return _(
        "entry {index} has term {term}, but the previous entry has term {previous}",
        index=index,
        term=term,
        previous=previous,
    )


@dataclass
class _Reader:
    """Goes over the records once, in the order in which they were written.

    Snapshots received from a leader replace the log; if one proves not to be valid, the one in `replaced` counts.
    """

    names: list[str] = field(default_factory=list)
    crc: int = 0
    metadata: bytes | None = None
    state: bytes = b""
    state_at: tuple[str, int] = ("", 0)
    stretch: _Stretch = field(default_factory=_Stretch)
    records: list[SnapshotRecord] = field(default_factory=list)
    replaced: list[tuple[Position, _Stretch]] = field(default_factory=list)
    tail: Tail = field(default_factory=lambda: Tail("", 0, 0))
    torn: Torn | None = None
    change_count: int = 0
    last_record: bytes = b""

    # -- records

    def read_segments(self, segments: Iterable[tuple[str, bytes]], last: str) -> None:
        """Read segments. If this reader has read before, the first is the one in which it stopped."""
        offset = self.tail.offset
        for name, data, is_last in mark_last_segment(segments, last):
            if not offset:
                sequence, __ = _require_segment_name(name)
                if self.names and sequence != _require_segment_name(self.names[-1])[0] + 1:
                    raise FormatError(_("does not follow {names}", names=self.names[-1]), source=name)
                self.names.append(name)
            elif data[offset - len(self.last_record) : offset] != self.last_record:
                raise FormatError(_("the checksum does not match"), source=name, offset=offset)
            self.read_segment(name, data, is_last, offset)
            offset = 0
            del data  # before the next one is fetched

    def read_segment(self, name: str, data: bytes, is_last: bool, offset: int) -> None:
        """Read one segment from `offset` on. This is the hot loop of the reader."""
        view = memoryview(data)
        size = len(data)
        crc = self.crc
        previous = offset - len(self.last_record) if offset else 0
        unpack, checksum = FRAME.unpack_from, load_crc32c_function()
        torn: Torn | None = None
        runs: Mapping[int, RecordRun] = data.runs if isinstance(data, Outline) else {}
        while offset + 8 <= size:
            if offset in runs:
                crc = self._add_record_run(name, runs[offset], crc)
                previous = offset = runs[offset].end
                continue
            (frame,) = unpack(data, offset)
            if frame == 0:
                break
            start, end, after = record_span(frame, offset)
            length = end - start
            try:
                if after & 7:
                    # etcd pads every record since 3.0; one that is not would end the log unnoticed, or garble it.
                    raise FormatError(_("a frame is not aligned: the log is damaged"), source=name, offset=offset)
                if after > size:
                    raise Damage(_("a record of {length} bytes runs over the end of the file", length=length))
                kind, stored, body, span = parse_record(data, start, end, name)
                if kind == CRC:
                    if crc and crc != stored:
                        raise FormatError(
                            _("the checksum carried over is {stored:08x}, not {crc:08x}", stored=stored, crc=crc),
                            source=name,
                            offset=offset,
                        )
                    crc = stored
                else:
                    rolled = checksum(view[body : body + span], crc)
                    if rolled != stored:
                        raise Damage(_("the checksum does not match"))
                    crc = rolled
            except Damage as damage:
                torn = classify_torn_or_corrupt(name, data, offset, damage.reason, is_last)
                break
            if kind == ENTRY:
                self._add_entry(name, data, view, body, body + span)
            elif kind == STATE:
                self.state = data[body : body + span]
                self.state_at = (name, body)
            elif kind != CRC:
                self._add_metadata_or_snapshot(name, kind, data[body : body + span], body)
            previous, offset = offset, after
        if torn is None:
            torn = check_segment_tail(name, data, offset, is_last)
        self.crc, self.last_record = crc, data[previous:offset]
        self.tail = Tail(name, offset, crc)
        self.torn = torn

    def _add_record_run(self, name: str, run: RecordRun, crc: int) -> int:
        """Take records whose checksums their host has verified, and return the checksum after them."""
        first = run.entry_head + encode_varint(run.first)
        term = parse_entry(name, first, 0, len(first))[1]
        digests, state, crc = run.compute_entry_digests(crc)
        stretch = self._prepare_for_entry(name, run.start, term, run.first)
        stretch.digests.extend(digests)
        stretch.kinds.extend(run.entry_kinds)
        stretch.leases.extend(run.leases)
        if state:
            self.state, self.state_at = state, (name, run.start)
        return crc

    def _prepare_for_entry(self, name: str, start: int, term: int, index: int) -> _Stretch:
        """Return the entries that this one follows, after dropping those that it replaces."""
        if not 0 < index <= MAX_INDEX:
            raise FormatError(_("an entry has the index {index}", index=index), source=name, offset=start)
        stretch = self.stretch
        digests = stretch.digests
        expected = stretch.first + len(digests)
        if index != expected:
            if not digests:
                stretch.first = index
            elif stretch.first < index < expected:
                stretch.truncate_from(index)
            else:
                # A gap, or a rewrite of everything that was read; whether that is legitimate shows at the end.
                self.stretch = stretch = _Stretch(first=index)
        if not stretch.runs or stretch.runs[-1][0] != term:
            if stretch.runs and term < stretch.runs[-1][0]:
                raise FormatError(
                    _describe_decreasing_term(index, term, stretch.runs[-1][0]), source=name, offset=start
                )
            stretch.runs.append((term, index))
        return stretch

    def _add_entry(self, name: str, data: bytes, view: memoryview, start: int, end: int) -> None:
        """Take an entry record; `data[start:end]` is raftpb.Entry."""
        kind, term, index, payload, end = parse_entry(name, data, start, end)
        stretch = self._prepare_for_entry(name, start, term, index)
        stretch.digests.append(crc32c(view[payload:end], kind))
        if kind == ENTRY_NORMAL:
            if payload < end:
                first = data[payload]
                asks = entry_kind_from_tag(first)
                if first in MAY_PUBLISH:
                    change = parse_name_or_version_entry(data[payload:end], index, term, source=name, base=payload)
                    if change is not None:
                        self._add_membership_change(change, name, payload)
                        asks = PUBLISHED_V2 if asks in ASKED_V2 else asks
                if data.find(LEASES, payload, payload + LEASE_WITHIN) >= 0:
                    stretch.leases.append((index, data[payload:end]))
                if first in MAY_READ:
                    asks = classify_read_only_entry(data[payload : payload + 32]) or asks
                stretch.kinds.append(asks)
            else:
                stretch.kinds.append(EMPTY)
        elif kind == ENTRY_CONF_CHANGE:
            if payload < end:  # an empty one changes nothing
                change = parse_conf_change(data[payload:end], index=index, term=term, source=name, base=payload)
                self._add_membership_change(change, name, payload)
            stretch.kinds.append(IS_CONF_CHANGE)
        else:
            raise FormatError(
                _("an entry of type {kind} is not one that etcd writes", kind=kind), source=name, offset=payload
            )

    def _add_membership_change(self, change: Change, name: str, offset: int) -> None:
        self.change_count += 1
        if self.change_count > MAX_CHANGES:
            raise FormatError(
                _("more than {max_changes} changes of membership", max_changes=MAX_CHANGES), source=name, offset=offset
            )
        self.stretch.changes.append(change)

    def _add_metadata_or_snapshot(self, name: str, kind: int, data: bytes, offset: int) -> None:
        if kind == METADATA:
            if self.metadata is not None and self.metadata != data:
                raise FormatError(_("the metadata differs from that of earlier records"), source=name, offset=offset)
            self.metadata = data
        elif kind == SNAPSHOT:
            self._add_snapshot_record(name, data, offset)
        else:
            raise FormatError(
                _("a record of type {kind} is not one that etcd writes", kind=kind), source=name, offset=offset
            )

    def _add_snapshot_record(self, name: str, data: bytes, offset: int) -> None:
        found = protobuf.parse_message(data, {1: VARINT, 2: VARINT, 3: BYTES}, source=name, base=offset)
        index, term = protobuf.number_in_field(found, 1), protobuf.number_in_field(found, 2)
        if len(self.records) >= MAX_SNAPSHOTS:
            raise FormatError(
                _("more than {max_snapshots} snapshots", max_snapshots=MAX_SNAPSHOTS), source=name, offset=offset
            )
        if index > MAX_INDEX:
            raise FormatError(_("a snapshot has the index {index}", index=index), source=name, offset=offset)
        state = parse_conf_state(found[3].data, source=name, base=found[3].offset) if 3 in found else None
        self.records.append(SnapshotRecord(term, index, state))
        stretch = self.stretch
        if not len(stretch.digests):
            return
        if stretch.first <= index < stretch.next_index:
            fits = stretch.term_at(index) == term
        elif index < stretch.first:
            fits = index + 1 < stretch.first or stretch.runs[0][0] >= term
        else:
            fits = False
        if not fits:
            # Received from a leader: raft drops its log for it.
            self.replaced.append((Position(term, index), stretch))
            self.stretch = _Stretch(first=index + 1)

    # -- the end

    def build_log(self, snaps: Sequence[tuple[str, bytes]], partial: bool, by_record: bool = False) -> Log:
        name = self.names[0]
        if self.metadata is None:
            raise FormatError(_("there is no metadata record"), source=name, offset=0)
        metadata = protobuf.parse_message(self.metadata, {1: VARINT, 2: VARINT}, source=name)
        state = self._parse_hard_state()
        self._undo_invalid_snapshots(state.commit)
        usable, snap, unusable = self._choose_snap_file(snaps, state.commit)
        stretch = self.stretch
        record = self._find_base_snapshot_record(state.commit) if by_record else None
        base = usable or (Position(record.term, record.index) if record else Position(0, 0))
        complete = stretch.first <= base.index + 1 and (usable is not None or _require_segment_name(name)[1] == 0)
        if not complete and not partial:
            self._raise_gap_error(stretch, base, unusable)
        last = base
        if stretch.digests and stretch.next_index - 1 > base.index:
            last = Position(stretch.runs[-1][0], stretch.next_index - 1)
        if state.commit > last.index and (complete or record or stretch.digests):
            raise FormatError(
                _(
                    "commit is {commit}, but the log ends at {index}: it has lost entries",
                    commit=state.commit,
                    index=last.index,
                ),
                source=self.tail.segment,
                offset=self.tail.offset,
            )
        roster = snap.to_roster() if snap else self._roster_from_records(state.commit, complete, base)
        behind = bisect_right(stretch.changes, base.index, key=lambda change: change.index)
        hidden = voter_changes_in_snapshot(roster.voters, stretch.changes[:behind])
        roster.removed_at = removal_indexes_in_snapshot(roster, stretch.changes[:behind])
        at_commit, at_end, above = replay_membership_changes(roster, stretch.changes[behind:], state.commit)
        voter_changes = (*hidden, *roster.voter_changes)
        return Log(
            node_id=protobuf.number_in_field(metadata, 1),
            cluster_id=protobuf.number_in_field(metadata, 2),
            hard_state=state,
            last=last,
            snapshot=base,
            snap_name=snap.name if snap else "",
            entries=stretch.to_entries(),
            segments=tuple(self.names),
            tail=self.tail,
            torn=self.torn,
            configuration=at_commit,
            configuration_at_end=at_end,
            conf_changes_above_commit=above,
            above_commit=self._count_uncommitted_by_kind(state.commit, last.index),
            snapshot_records=tuple(self.records),
            unusable_snaps=unusable,
            complete=complete,
            writes=stretch.count_client_writes(),
            last_write=stretch.last_client_write_index(),
            voters_before=at_end.voters ^ {voter_changes[-1].member_id} if voter_changes else None,
            voter_changes=voter_changes,
            removed_at=roster.removed_at,
            updated_at=roster.updated_at,
            grafted=stretch.find_spliced_term_start(base),
            by_record=record is not None,
            v2=stretch.summarize_v2_usage(snap is not None and snap.foreign),
            renewed=stretch.last_lease_renewal_time(state.commit),
        )

    def _parse_hard_state(self) -> HardState:
        source, base = self.state_at
        found = protobuf.parse_message(self.state, {1: VARINT, 2: VARINT, 3: VARINT}, source=source, base=base)
        return HardState(
            protobuf.number_in_field(found, 1), protobuf.number_in_field(found, 2), protobuf.number_in_field(found, 3)
        )

    def _undo_invalid_snapshots(self, commit: int) -> None:
        """Discard snapshots that were received but never reached the hard state, as etcd does."""
        while self.replaced and self.replaced[-1][0].index > commit:
            position, before = self.replaced.pop()
            if self.stretch.digests:
                raise FormatError(
                    _(
                        "entries follow a snapshot at {index}, but commit is only {commit}",
                        index=position.index,
                        commit=commit,
                    ),
                    source=self.tail.segment,
                    offset=self.tail.offset,
                )
            self.stretch = before

    def _choose_snap_file(
        self, snaps: Sequence[tuple[str, bytes]], commit: int
    ) -> tuple[Position | None, snap_format.Snap | None, tuple[tuple[str, str], ...]]:
        recorded = {(record.term, record.index) for record in self.records if record.index <= commit}
        unusable: list[tuple[str, str]] = []
        for name, data in sorted(snaps, key=lambda item: item[0], reverse=True):
            try:
                snap = snap_format.parse_snap_file(name, data)
            except FormatError as error:
                unusable.append((name, error.reason))
                continue
            if (snap.term, snap.index) in recorded:
                return Position(snap.term, snap.index), snap, tuple(unusable)
            unusable.append((name, _("the WAL has no record of it at or below commit")))
        return None, None, tuple(unusable)

    def _raise_gap_error(self, stretch: _Stretch, base: Position, unusable: tuple[tuple[str, str], ...]) -> None:
        if unusable and base.index == 0:
            raise SnapshotUnusable(*unusable[0])
        known = _("the snapshot at {index}", index=base.index) if base.index else _("the beginning")
        raise FormatError(
            _("the entries start at {first}, after {known}: the log has a gap", first=stretch.first, known=known),
            source=self.names[0],
        )

    def _find_base_snapshot_record(self, commit: int) -> SnapshotRecord | None:
        """Return the latest snapshot record at or below commit that has the voters and no gap after it."""
        valid = [record for record in self.records if 0 < record.index <= commit and record.conf_state is not None]
        first = self.stretch.first if self.stretch.digests else 0
        return valid[-1] if valid and first <= valid[-1].index + 1 else None

    def _roster_from_records(self, commit: int, complete: bool, base: Position) -> Roster:
        """For a log without its snapshot: 3.5 keeps the voters in the WAL's snapshot records, without their names."""
        if complete:
            return Roster()
        valid = [record for record in self.records if record.index <= commit and record.conf_state is not None]
        if not valid or valid[-1].conf_state is None:
            return Roster()
        state = valid[-1].conf_state
        if not base.index:
            return Roster(voters=set(state.voters), learners=set(state.learners))
        members = {each: Member(each, learner=each in state.learners) for each in (*state.voters, *state.learners)}
        return Roster(members, set(state.voters), set(state.learners), base=base.index)

    def _count_uncommitted_by_kind(self, commit: int, last: int) -> dict[str, int]:
        first = max(commit + 1, self.stretch.first)
        if first > last:
            return {}
        summary: Counter[str] = Counter()
        for kind, count in Counter(self.stretch.kinds[first - self.stretch.first :]).items():
            summary[entry_kind_name(kind)] += count
        return dict(sorted(summary.items()))


# ---------------------------------------------------------------------------------------------------------------------
# Advancing the commit index


def build_commit_advance_record(log: Log, term: int = 0) -> Append | None:
    """Build the record that makes `--force-new-cluster` keep the whole log: {term, vote, commit = last index}.

    The reset cuts the log at the commit on disk, which lags behind what was acknowledged. The term rises to `term`,
    or to that of a last entry which a torn write left without its hard state, and then has no vote. None when nothing
    would change.
    """
    state = log.hard_state
    if state.commit >= log.last.index and term <= state.term:
        return None
    term = max(term, log.last.term)
    if term > state.term:
        raised = HardState(term, 0, log.last.index)
    else:
        raised = HardState(state.term, state.vote, log.last.index)
    body = b"".join(
        bytes([tag]) + encode_varint(value)
        for tag, value in ((0x08, raised.term), (0x10, raised.vote), (0x18, raised.commit))
    )
    data = encode_wal_frame(STATE, body, crc32c(body, log.tail.crc))
    return Append(log.tail.segment, log.tail.offset, data, log.torn is not None, raised)
