"""The frames and records of a WAL segment, and how a torn write is distinguished from corruption.

`wal.py` describes the format. etcd repairs only an incompletely written tail of the last segment: a frame cut off by
the end of the file, or a record that contains a 512-byte sector of zeros (`isTornEntry` in server/wal/decoder.go, and
server/wal/repair.go, v3.5.16).
"""

import struct
from collections.abc import Iterable, Iterator

from fleetrecover.errors import FormatError
from fleetrecover.etcd import protobuf
from fleetrecover.etcd.crc import crc32c
from fleetrecover.etcd.log import Torn
from fleetrecover.etcd.protobuf import BYTES, VARINT, encode_varint, read_varint
from fleetrecover.language import _

METADATA, ENTRY, STATE, CRC, SNAPSHOT = 1, 2, 3, 4, 5
SECTOR = 512
FRAME = struct.Struct("<q")
LENGTH_MASK = (1 << 56) - 1

# Type, checksum, and data of no length: the head of the shortest record with data.
_SHORTEST = 8
_ZEROS = bytes(1 << 20)
# How many bytes after a bad record are searched for a later flush, and the most bytes hashed in that search.
_MAX_SEARCH_BYTES = 4 << 20
_HASH_BUDGET = 64 << 20


class Damage(Exception):
    """An invalid record. `classify_torn_or_corrupt` turns it into Torn or FormatError."""

    def __init__(self, reason: str) -> None:
        super().__init__(reason)
        self.reason = reason


def encode_wal_frame(kind: int, data: bytes | None, crc: int) -> bytes:
    """Frame one record as etcd's encoder does (server/wal/encoder.go): length, record, padding to 8 bytes.

    A crc record has no data, not even empty ones: None.
    """
    head = b"\x08" + encode_varint(kind) + b"\x10" + encode_varint(crc)
    if data is None:
        data = b""
    else:
        head += b"\x1a" + encode_varint(len(data))
    size = len(head) + len(data)
    padding = -size % 8
    frame = size | ((0x80 | padding) << 56 if padding else 0)
    return b"".join((frame.to_bytes(8, "little"), head, data, _ZEROS[:padding]))


def mark_last_segment(segments: Iterable[tuple[str, bytes]], last: str = "") -> Iterator[tuple[str, bytes, bool]]:
    """Yield each segment's name and content, and whether it is the last. Without `last`, this reads one ahead.

    Raises FormatError if there is no segment.
    """
    if last:
        for name, data in segments:
            yield name, data, name == last
            del data  # before the next one is fetched
        return
    held: tuple[str, bytes] | None = None
    for segment in segments:
        if held is not None:
            yield (*held, False)
        held = segment
    if held is None:
        raise FormatError(_("there is no WAL segment"), source="wal")
    yield (*held, True)


def record_span(frame: int, offset: int) -> tuple[int, int, int]:
    """Return the start and end of the record in the frame at `offset`, and the offset of the next frame."""
    start = offset + 8
    end = start + (frame & LENGTH_MASK)
    return start, end, end + ((frame >> 56) & 7) if frame < 0 else end


def parse_record(data: bytes, start: int, end: int, name: str) -> tuple[int, int, int, int]:
    """Parse the record in `data[start:end]`: (type, crc, where its data starts, length of it). Raises Damage."""
    try:
        head = parse_record_head(data, start, end)
        if head is not None and head[2] + head[3] == end:
            return head
        # Not as etcd writes it, but perhaps a record all the same.
        found = protobuf.parse_message(data[start:end], {1: VARINT, 2: VARINT, 3: BYTES}, source=name, base=start)
    except FormatError as error:
        raise Damage(_("not a record: {reason}", reason=error.reason)) from None
    body = found.get(3)
    return (
        protobuf.number_in_field(found, 1),
        protobuf.number_in_field(found, 2) & 0xFFFFFFFF,
        body.offset if body else end,
        len(body.data) if body else 0,
    )


def parse_record_head(data: bytes, start: int, end: int) -> tuple[int, int, int, int] | None:
    """Parse the head of a record as etcd writes it, 08 type 10 crc 1a length: (type, crc, start and length of its data).

    None for anything else. Raises FormatError when a number runs over `end`. Written for speed.
    """
    if end - start < _SHORTEST or data[start] != 0x08 or data[start + 2] != 0x10 or data[start + 1] >= 0x80:
        return None
    packed = int.from_bytes(data[start + 3 : start + 8], "little")
    if packed & 0x8080808080 == 0x80808080:
        # Fifteen of sixteen checksums take five bytes.
        at = start + 8
        crc = (
            packed & 0x7F
            | packed >> 1 & 0x3F80
            | packed >> 2 & 0x1FC000
            | packed >> 3 & 0xFE00000
            | packed >> 4 & 0xF0000000
        )
    else:
        crc, at = read_varint(data, start + 3, end)
        crc &= 0xFFFFFFFF
    if at + 1 >= end or data[at] != 0x1A:
        return None
    size = data[at + 1]
    body = at + 2
    if size >= 0x80:
        size, body = read_varint(data, at + 1, end)
    return data[start + 1], crc, body, size


# ---------------------------------------------------------------------------------------------------------------------
# Torn or damaged


def classify_torn_or_corrupt(name: str, data: bytes, offset: int, reason: str, is_last: bool) -> Torn:
    """Distinguish a torn write, which etcd truncates, from corruption, which raises FormatError.

    This is stricter than etcd in two cases where etcd would mistake lost, acknowledged writes for a torn tail: the
    length in the record's header contradicts the frame's, or records of a later flush follow.
    """
    size = len(data)
    (frame,) = FRAME.unpack_from(data, offset)
    start, end, after = record_span(frame, offset)
    if not is_last or (after <= size and not _has_zero_sector(data, start, after)):
        raise FormatError(_("{reason}: the log is damaged", reason=reason), source=name, offset=offset)
    claimed = _declared_record_length(data, start, min(after, size))
    if claimed is not None and claimed != end - start:
        raise FormatError(
            _("{reason}, and its length does not match its frame: the log is damaged", reason=reason),
            source=name,
            offset=offset,
        )
    _refuse_later_flush(name, data, offset, after, reason)
    return Torn(name, offset, reason, _find_last_nonzero_end(data, offset) - offset)


def check_segment_tail(name: str, data: bytes, offset: int, is_last: bool) -> Torn | None:
    """Check what follows the last record: nothing, preallocated zeros, or the remains of a torn write.

    In a segment that is not the last, etcd reads on in the next one, whose first record shows whether anything was
    lost here. Raises FormatError for damage.
    """
    size = len(data)
    if offset + 8 > size:
        if offset == size:
            return None
        if not is_last:
            raise FormatError(_("the segment ends within a frame"), source=name, offset=offset)
        return Torn(name, offset, _("a frame is cut off by the end of the file"), size - offset)
    if not is_last:
        return None
    position = _find_first_nonzero(data, offset)
    if position == size:
        return None
    reason = _("non-zero bytes follow the last record")
    _refuse_later_flush(name, data, offset, position & ~7, reason)
    return Torn(name, offset, reason, _find_last_nonzero_end(data, offset) - offset)


def _refuse_later_flush(name: str, data: bytes, offset: int, position: int, reason: str) -> None:
    later = _find_later_flush(data, position)
    if later is not None:
        raise FormatError(
            _(
                "{reason}, but records of a later flush follow at {later}: the log is damaged",
                reason=reason,
                later=later,
            ),
            source=name,
            offset=offset,
        )


def _find_first_nonzero(data: bytes, offset: int) -> int:
    """Return the offset of the first non-zero byte from `offset` on, or the size of `data`."""
    size = len(data)
    while offset < size:
        chunk = data[offset : offset + len(_ZEROS)]
        if chunk != _ZEROS[: len(chunk)]:
            return offset + len(chunk) - len(chunk.lstrip(b"\0"))
        offset += len(chunk)
    return size


def _find_last_nonzero_end(data: bytes, offset: int) -> int:
    """Where the last byte that is not zero ends, not before `offset`."""
    end = len(data)
    while end > offset:
        start = max(offset, end - len(_ZEROS))
        chunk = data[start:end]
        if chunk != _ZEROS[: len(chunk)]:
            return start + len(chunk.rstrip(b"\0"))
        end = start
    return offset


def _has_zero_sector(data: bytes, start: int, end: int) -> bool:
    """Whether one of the sectors that `data[start:end]` touches is all zeros within it (etcd's isTornEntry)."""
    while start < end:
        stop = min(end, (start // SECTOR + 1) * SECTOR)
        if data[start:stop] == _ZEROS[: stop - start]:
            return True
        start = stop
    return False


def _declared_record_length(data: bytes, start: int, end: int) -> int | None:
    """The record's length as its own head gives it; None when the head did not get to the disk.

    0 when the head is there and makes no sense.
    """
    head_end = min(end, start + 24)
    if head_end - start < 20 or _has_zero_sector(data, start, head_end):
        return None
    try:
        head = parse_record_head(data, start, head_end)
    except FormatError:
        return 0
    return head[2] + head[3] - start if head else 0


def _find_later_flush(data: bytes, position: int) -> int | None:
    """Find proof, from `position` on (a multiple of 8), that etcd flushed again: an entry, a hard state, then an entry.

    etcd writes a batch's entries, then the hard state, then flushes before it continues (wal.Save); a hard state alone
    is not flushed. So an entry after a state after an entry was written after everything before that state had
    reached the disk. A record counts when its checksum continues the one before. Returns the last entry's offset.
    """
    size = len(data)
    limit = min(size, position + _MAX_SEARCH_BYTES)
    budget = _HASH_BUDGET
    view = memoryview(data)
    while position < limit and budget > 0:
        found = _try_parse_record_head(data, position, size)
        if found is None:
            position += 8
            continue
        stage = 1 if found[0] == ENTRY else 0
        while True:
            at = found[4]
            following = _try_parse_record_head(data, at, size)
            if following is None:
                break
            kind, crc, body, span, _ = following
            budget -= span
            if budget < 0 or crc32c(view[body : body + span], found[1]) != crc:
                break
            if kind == ENTRY and stage == 2:
                return at
            stage = 1 if kind == ENTRY else 2 if kind == STATE and stage == 1 else stage
            found = following
        position = found[4]
    return None


def _try_parse_record_head(data: bytes, offset: int, size: int) -> tuple[int, int, int, int, int] | None:
    """Read the head of what may be a record: (type, crc, start and length of its data, offset after it), or None."""
    if offset + 8 > size:
        return None
    (frame,) = FRAME.unpack_from(data, offset)
    start, end, after = record_span(frame, offset)
    if after > size or after % 8:
        return None
    try:
        head = parse_record_head(data, start, end)
    except FormatError:
        return None
    if head is None or head[2] + head[3] != end or head[0] not in (METADATA, ENTRY, STATE, SNAPSHOT):
        return None
    return (*head, after)
