"""Derive one member's WAL from another's: the same entries under a new member id, then the removal of dead members.

What has to be changed in the bytes, and no more (found on etcd 3.3.25 to 3.7.1; the format is described in `wal.py`):

- every metadata record, of which each segment has one, becomes {1 own member id, 2 cluster id};
- each record's checksum continues from the one before, so all that follow would change with it. A record that says nothing comes
  behind the metadata: a HardState of zeros, which the next one takes the place of, with four bytes that nobody reads and after
  which the checksum is what it was. So all between a segment's head and the log's end stays as it is, byte for byte;
- a torn tail ends the log, as it does for etcd;
- at the end of the last segment one entry for each member that is removed: raftpb.Entry {1: 1 (a conf change), 2: the new
  term, 3: the next index, 4: raftpb.ConfChange {1 id 0, 2: 1 (remove), 3 member}}. It is what `--force-new-cluster` writes;
- last one HardState {the new term, no vote, commit = the last index}. All of the log counts as committed, so every member has
  applied it, the removals too, before any election. That is safe only where no member keeps a shorter log.

The new term must be above every term that any member has ever known: nobody has voted in it, so having no vote is true.
"""

import struct
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass

from fleetrecover.errors import FormatError
from fleetrecover.etcd.crc import crc32c
from fleetrecover.etcd.entries import ENTRY_CONF_CHANGE, entry_kind_name, parse_entry
from fleetrecover.etcd.frames import (
    CRC,
    ENTRY,
    FRAME,
    METADATA,
    STATE,
    Damage,
    encode_wal_frame,
    parse_record,
    record_span,
)
from fleetrecover.etcd.log import Log
from fleetrecover.etcd.protobuf import encode_varint
from fleetrecover.language import _

MARGIN = 1_000_000_000
"""The new term exceeds the highest term on any disk by this much. A log with such a term comes from a recovery."""
CAMPAIGNS = 1_000_000
"""More terms than a copy without quorum can use up in failed elections while it applies its log: five a second."""
REMOVE_NODE = 1
"""raftpb.ConfChangeType: 0 adds a voter, 1 removes, 2 updates, 3 adds a learner."""


@dataclass(frozen=True)
class Seed:
    """What the new log is: whose, in which term, and after which of the old log's entries which members are removed.

    `last` is the index of the old log's last entry. `padding` is the number of empty entries that follow the removals.
    With `cut`, the new entries begin a segment of their own, so that a snapshot of them makes every old segment unnecessary.
    """

    node_id: int
    cluster_id: int
    term: int
    last: int
    removed: tuple[int, ...] = ()
    padding: int = 0
    cut: bool = False

    @property
    def new_last_index(self) -> int:
        """The index of the new log's last entry, which is its commit, too."""
        return self.last + len(self.removed) + self.padding

    @classmethod
    def from_log(cls, log: Log, node_id: int, term: int, removed: Sequence[int] = ()) -> Seed:
        """Return the seed that turns this log into another member's."""
        return cls(node_id, log.cluster_id, term, log.last.index, tuple(removed))


def encode_wal_metadata(node_id: int, cluster_id: int) -> bytes:
    """The data of a metadata record (etcdserverpb.Metadata)."""
    return b"\x08" + encode_varint(node_id) + b"\x10" + encode_varint(cluster_id)


def encode_remove_conf_change(member_id: int) -> bytes:
    """Encode the raftpb.ConfChange that removes a member. Its request id is 0, because no request waits for it."""
    return b"\x08\x00\x10" + encode_varint(REMOVE_NODE) + b"\x18" + encode_varint(member_id)


def encode_removal_entry(term: int, index: int, member_id: int) -> bytes:
    """raftpb.Entry of such a change."""
    change = encode_remove_conf_change(member_id)
    head = b"\x08" + encode_varint(ENTRY_CONF_CHANGE) + b"\x10" + encode_varint(term) + b"\x18" + encode_varint(index)
    return head + b"\x22" + encode_varint(len(change)) + change


def encode_empty_entry(term: int, index: int) -> bytes:
    """Return a raftpb.Entry without data, like the one with which a leader opens its term."""
    return b"\x08\x00\x10" + encode_varint(term) + b"\x18" + encode_varint(index)


def encode_hard_state(term: int, commit: int) -> bytes:
    """raftpb.HardState without a vote."""
    return b"\x08" + encode_varint(term) + b"\x10\x00\x18" + encode_varint(commit)


def encode_appended_records(seed: Seed, crc: int) -> bytes:
    """The frames that come behind the old log's last record; `crc` is the running checksum there."""
    records = [
        (ENTRY, encode_removal_entry(seed.term, seed.last + number, member))
        for number, member in enumerate(seed.removed, start=1)
    ]
    records += [
        (ENTRY, encode_empty_entry(seed.term, seed.new_last_index - left)) for left in reversed(range(seed.padding))
    ]
    records.append((STATE, encode_hard_state(seed.term, seed.new_last_index)))
    out = bytearray()
    for kind, data in records:
        crc = crc32c(data, crc)
        out += encode_wal_frame(kind, data, crc)
    return bytes(out)


@dataclass(frozen=True)
class Piece:
    """A file of the new data: `head`, `size` bytes of the old file from `begin`, `behind`, then zeros up to `length`.

    `path` is the same in the old and the new data.
    """

    path: str
    begin: int
    size: int
    length: int
    head: bytes = b""
    behind: bytes = b""

    @property
    def size_without_padding(self) -> int:
        """Bytes before the zeros."""
        return len(self.head) + self.size + len(self.behind)


def plan_seeded_segments(
    log: Log, heads: Mapping[str, bytes], sizes: Mapping[str, int], seed: Seed
) -> tuple[Piece, ...]:
    """The new log's segments, oldest first. `heads` has the first HEAD bytes of each old one, `sizes` its length in bytes.

    Raises FormatError where one does not begin as etcd begins it.
    """
    found = []
    for name in log.segments:
        head, begin = _rewrite_segment_head(name, heads[name], encode_wal_metadata(seed.node_id, seed.cluster_id))
        last = name == log.tail.segment
        size = (log.tail.offset if last else sizes[name]) - begin
        behind = encode_appended_records(seed, log.tail.crc) if last and not seed.cut else b""
        # Zeros are only ever added, except that etcd truncates the segment before a cut.
        length = max(0 if seed.cut else sizes[name], len(head) + size + len(behind))
        found.append(Piece(name, begin, size, length, head, behind))
    return (*found, _build_next_segment(log, seed, sizes[log.tail.segment])) if seed.cut else tuple(found)


def _build_next_segment(log: Log, seed: Seed, length: int) -> Piece:
    """Return the segment that follows the log's last, with the seed's entries (`cut` in etcd's server/wal/wal.go)."""
    number, member = int(log.tail.segment.partition("-")[0], 16) + 1, encode_wal_metadata(seed.node_id, seed.cluster_id)
    crc = crc32c(member, log.tail.crc)
    content = (
        encode_wal_frame(CRC, b"", log.tail.crc)
        + encode_wal_frame(METADATA, member, crc)
        + encode_appended_records(seed, crc)
    )
    return Piece(f"{number:016x}-{seed.last + 1:016x}.wal", 0, 0, max(length, len(content)), content)


def count_expired_leases(written: bytes, entries: int) -> int:
    """Return an upper bound of the leases that expired in a booted copy whose log grew by `entries` entries.

    `written` is the start of the WAL after the seed's end. Each entry that it does not cover counts as an expiry.
    """
    kinds, offset = [], 0
    with suppress(struct.error, Damage, FormatError):  # it may end in the middle of a record
        while frame := FRAME.unpack_from(written, offset)[0]:
            start, end, offset = record_span(frame, offset)
            if end > len(written):
                break
            kind, _, at, size = parse_record(written, start, end, "booted")
            if kind == ENTRY:
                *_, first, last = parse_entry("booted", written, at, at + size)
                kinds.append(first < last and entry_kind_name(written[first]) == "lease-revoke")
    return sum(kinds) + max(0, entries - len(kinds))


HEAD = 512
"""Enough bytes for a segment's opening records, which take about 70."""


def _rewrite_segment_head(name: str, data: bytes, new_metadata: bytes) -> tuple[bytes, int]:
    """Return a segment's opening records with the metadata `new_metadata`, and the size of the records that they replace."""
    (_, crc), start = _parse_expected_record(name, data, 0, CRC)
    (old, wanted), end = _parse_expected_record(name, data, start, METADATA)
    if old == new_metadata:
        return data[:end], end
    changed = crc32c(new_metadata, crc)
    state = encode_hard_state(0, 0) + _SKIPPED
    state += forge_crc_bytes(crc32c(state, changed), wanted)
    return data[:start] + encode_wal_frame(METADATA, new_metadata, changed) + encode_wal_frame(
        STATE, state, wanted
    ), end


def _parse_expected_record(name: str, data: bytes, offset: int, kind: int) -> tuple[tuple[bytes, int], int]:
    """The data and checksum of the record at `offset`, which must be of that kind, and where the next one begins."""
    with suppress(struct.error, Damage):
        (frame,) = FRAME.unpack_from(data, offset)
        start, end, after = record_span(frame, offset)
        if after <= len(data):
            found, crc, at, size = parse_record(data, start, end, name)
            if found == kind:
                return (data[at : at + size], crc), after
    raise FormatError(_("the segment does not begin with its checksum and its member"), source=name, offset=offset)


_SKIPPED = b"\x7d"
"""The tag of field 15, four bytes: raftpb.HardState has none, and every reader of protobuf skips what it does not know."""
_POLYNOMIAL = 0x82F63B78
"""CRC-32C's, its bits in the order in which they are computed."""


def forge_crc_bytes(crc: int, target_crc: int) -> bytes:
    """Return the four bytes that take a checksum from `crc` to `target_crc`.

    >>> crc32c(forge_crc_bytes(1, 0xDEADBEEF), 1) == 0xDEADBEEF
    True
    """
    state = target_crc ^ 0xFFFFFFFF
    for __ in range(32):  # run the CRC backwards over 32 zero bits; the top bit shows which bit was shifted out
        state = ((state ^ _POLYNOMIAL) << 1 | 1) if state >> 31 else state << 1
    return ((state ^ crc ^ 0xFFFFFFFF) & 0xFFFFFFFF).to_bytes(4, "little")
