"""A WAL segment without its clients' values, as `shell/scripts/wal-outline.pl` sends it after verifying the checksums.

An outline is a sequence of items: a letter, an offset in the segment, and a field. A field is a length and that many bytes.
Numbers are little endian.

- `V`: one record, verbatim.
- `R`: a run, which stands for the consecutive client requests of one term and the hard states between them.
- `L`: the index and payload of one of the last Lease writes in the run at that offset.

The reader gets the same `Log` from an outline as from the whole segment: tests/etcd/test_outline.py.
"""

import mmap
import struct
from array import array
from collections.abc import Mapping
from dataclasses import dataclass, field
from io import BytesIO
from itertools import compress
from typing import cast

from fleetrecover.errors import FormatError
from fleetrecover.etcd.crc import load_crc32c_function
from fleetrecover.etcd.protobuf import encode_varint
from fleetrecover.language import _

LEASE_WITHIN = 48
"""An entry counts as a Lease write if the prefix of their keys is within so many of its first bytes."""
COMMITTED_LEASES = 64
"""How many of the last committed Lease writes date a log."""
MAX_LEASES = 4096
"""Lease writes that are kept while reading: more than a leader accepts without committing them."""

_ITEM = struct.Struct("<cI")
_RUN = struct.Struct("<IIQ")
_STATE = 0
_SHORTEST_RECORD = 16


@dataclass(frozen=True)
class RecordRun:
    """Records up to the offset `end`. The first is the entry `first`, whose data is at the offset `start`.

    - `entry_head` and `state_head` are the bytes before the index of each entry, and before the commit of each state.
    - `kinds` has a byte for each record: the first of an entry's payload, or 0 for a state.
    - `numbers` has the size of that payload, or how far that state's commit is below the next entry's index.
    - `crcs` has the checksum of each entry's record, inverted.
    """

    end: int
    start: int
    first: int
    entry_head: bytes
    state_head: bytes
    kinds: bytes
    numbers: tuple[int, ...]
    crcs: tuple[int, ...]
    leases: list[tuple[int, bytes]] = field(default_factory=list)

    @property
    def entry_kinds(self) -> bytes:
        """The `kinds` without the states."""
        return self.kinds.replace(bytes([_STATE]), b"")

    def compute_entry_digests(self, crc: int) -> tuple[array[int], bytes, int]:
        """Return the entries' digests, the last hard state if any, and the checksum after the run. `crc` is that before it.

        A CRC is linear: a payload changes its record's checksum from that of zeros exactly as it changes its own.
        """
        checksum, stored = load_crc32c_function(), iter(self.crcs)
        digests, state, index = array("I"), b"", self.first
        blanks: dict[int, tuple[bytes, int]] = {}  # by size: a payload field of zeros, and their digest
        for kind, number in zip(self.kinds, self.numbers, strict=True):
            if kind == _STATE:
                state = self.state_head + encode_varint(max(index - number, 0))
                crc = checksum(state, crc)
                continue
            if number not in blanks:
                zeros = bytes(number)
                blanks[number] = b"\x22" + encode_varint(number) + zeros, checksum(zeros, 0)
            blank, blank_digest = blanks[number]
            blank_crc = checksum(self.entry_head + encode_varint(index) + blank, crc)
            crc = next(stored) ^ 0xFFFFFFFF
            digests.append(crc ^ blank_crc ^ blank_digest)
            index += 1
        return digests, state, crc


class Outline(mmap.mmap):
    """The bytes of a segment, with zeros in place of the `runs`, which are listed by offset. Those zeros take no memory."""

    runs: Mapping[int, RecordRun]


def assemble_segment(items: bytes, reached: int, rest: bytes, source: str) -> bytes:
    """Assemble a segment from the outline up to the offset `reached`, and the `rest` of the file. Raises FormatError."""
    stream = BytesIO(items)
    runs: dict[int, RecordRun] = {}
    try:
        segment = Outline(-1, reached + len(rest), flags=mmap.MAP_PRIVATE)
        segment[reached:] = rest
        position = 0
        while head := stream.read(_ITEM.size):
            letter, offset = _ITEM.unpack(head)
            content = _read_sized_field(stream)
            if letter == b"L":
                runs[offset].leases.append((int.from_bytes(content[:8], "little"), content[8:]))
                continue
            # A gap would read as the end of the log.
            if position and offset != position:
                raise ValueError(offset)
            if letter == b"R":
                runs[offset] = _parse_record_run(content, offset, reached)
                position = runs[offset].end
            else:
                position = offset + len(content)
                segment[offset:position] = content
        if position != reached:
            raise ValueError(position)
    except (ValueError, LookupError, struct.error) as error:
        raise FormatError(_("the node's summary of this segment is malformed"), source=source) from error
    segment.runs = runs
    return cast(bytes, segment)  # it is indexed, sliced and searched in the same way


def cut_outline(outline: Outline, end: int, behind: bytes) -> bytes | None:
    """Return the segment up to the offset `end`, followed by `behind`; None if that would cut a run."""
    if any(run.end > end for run in outline.runs.values()):
        return None
    cut = Outline(-1, end + len(behind), flags=mmap.MAP_PRIVATE)
    position = 0
    for offset, run in outline.runs.items():
        cut[position:offset] = outline[position:offset]
        position = run.end
    cut[position:] = outline[position:end] + behind
    cut.runs = outline.runs
    return cast(bytes, cut)


def find_offset_after_entry(outline: Outline, term: int, index: int) -> int | None:
    """Return an offset at or somewhat after the end of an entry's record; None if no run has that entry."""
    for run in outline.runs.values():
        sizes = list(compress(run.numbers, run.kinds))
        # An entry of another term was overwritten by a later one.
        is_of_term = run.entry_head.endswith(b"\x10" + encode_varint(term) + b"\x18")
        if is_of_term and run.first <= index < run.first + len(sizes):
            later = sizes[index - run.first + 1 :]
            return run.end - sum(later) - len(later) * _SHORTEST_RECORD
    return None


def _read_sized_field(stream: BytesIO) -> bytes:
    (size,) = struct.unpack("<I", stream.read(4))
    content = stream.read(size)
    if len(content) != size:
        raise ValueError(size)
    return content


def _parse_record_run(content: bytes, offset: int, limit: int) -> RecordRun:
    """Parse a run. It must fit into its part of the segment, which bounds the work that a node can cause."""
    stream = BytesIO(content)
    end, start, first = _RUN.unpack(stream.read(_RUN.size))
    entry_head, state_head, kinds = _read_sized_field(stream), _read_sized_field(stream), _read_sized_field(stream)
    room = end - offset - len(kinds) * _SHORTEST_RECORD
    if end > limit or room < 0 or kinds[0] == _STATE or first >> 62 or len(entry_head + state_head) > 64:
        raise ValueError(end)
    numbers = struct.unpack(f"<{len(kinds)}I", _read_sized_field(stream))
    crcs = struct.unpack(f"<{len(kinds) - kinds.count(_STATE)}I", _read_sized_field(stream))
    if sum(compress(numbers, kinds)) > room:
        raise ValueError(room)
    return RecordRun(
        end=end,
        start=start,
        first=first,
        entry_head=entry_head,
        state_head=state_head,
        kinds=kinds,
        numbers=numbers,
        crcs=crcs,
    )
