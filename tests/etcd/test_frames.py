"""Behind a record that does not check out: a torn write, which etcd cuts off, or damage to what was acknowledged."""

import pytest

from fleetrecover.errors import FormatError
from fleetrecover.etcd import frames
from fleetrecover.etcd.crc import crc32c
from fleetrecover.etcd.frames import (
    ENTRY,
    METADATA,
    SECTOR,
    SNAPSHOT,
    STATE,
    check_segment_tail,
    classify_torn_or_corrupt,
    encode_wal_frame,
)
from fleetrecover.etcd.wal import read_log
from tests.etcd.writers import cluster, put

KINDS = {"E": ENTRY, "S": STATE, "N": SNAPSHOT, "M": METADATA}
LONG = 12
"""Bytes of data in each record, which is 22 bytes long with them, and 32 with its frame and padding."""


def chain(kinds: str, crc: int = 1 << 31) -> bytes:
    """Records of these kinds, whose checksums go on from each other."""
    out = b""
    for number, kind in enumerate(kinds):
        data = bytes([number + 1]) * LONG
        crc = crc32c(data, crc)
        out += encode_wal_frame(KINDS[kind], data, crc)
    return out


@pytest.mark.parametrize(
    ("kinds", "last"),
    [
        ("ESE", 2),
        ("EESE", 3),
        ("ESSE", 3),
        ("ENSE", 3),
        ("SESE", 3),
        ("MESNE", 4),
        ("ES", None),
        ("EE", None),
        ("ESS", None),
        ("ESN", None),
        ("SE", None),
        ("SSE", None),
        ("SSSE", None),
        ("ENE", None),
        ("NNE", None),
        ("EEEE", None),
    ],
)
@pytest.mark.parametrize("before", [0, 8, 24])
def test_an_entry_state_entry_sequence_proves_a_later_flush(kinds: str, last: int | None, before: int) -> None:
    """The state alone is not flushed, so the entry behind it is what proves that all before had reached the disk."""
    data = b"\xff" * before + chain(kinds)
    assert frames._find_later_flush(data, 0) == (None if last is None else before + 32 * last)


def test_the_search_for_a_later_flush_stops_at_its_budget(monkeypatch: pytest.MonkeyPatch) -> None:
    data = bytes(80) + chain("ESE")
    found = 80 + 2 * 32
    monkeypatch.setattr(frames, "_MAX_SEARCH_BYTES", 81)
    assert frames._find_later_flush(data, 0) == found
    monkeypatch.setattr(frames, "_MAX_SEARCH_BYTES", 80)
    assert frames._find_later_flush(data, 0) is None
    monkeypatch.undo()
    monkeypatch.setattr(frames, "_HASH_BUDGET", 2 * LONG)
    assert frames._find_later_flush(data, 0) == found
    monkeypatch.setattr(frames, "_HASH_BUDGET", 2 * LONG - 1)
    assert frames._find_later_flush(data, 0) is None


def test_a_complete_but_damaged_last_record_is_not_a_torn_write() -> None:
    """All of its bytes got there."""
    writer = cluster().entries(2, 4, 9)
    name, data = writer.done()[0]
    whole = data[: len(writer.segments[0][1])]
    assert read_log([(name, whole)]).last.index == 9
    harmed = whole[:-12] + bytes([whole[-12] ^ 1]) + whole[-11:]
    with pytest.raises(FormatError, match="the checksum does not match: the log is damaged"):
        read_log([(name, harmed)])
    with pytest.raises(FormatError, match="x: the log is damaged"):
        classify_torn_or_corrupt(name, whole, writer.offsets[-1], "x", True)


@pytest.mark.parametrize(("more", "reason"), [(0, ""), (7, "a frame is cut off"), (8, ""), (9, ""), (4096, "")])
def test_zeros_behind_the_last_record_are_its_preallocated_space(more: int, reason: str) -> None:
    """Fewer than a frame's length are none of etcd's."""
    data = chain("E")
    torn = check_segment_tail("0.wal", data + bytes(more), len(data), True)
    assert (torn is None) is (not reason)
    assert torn is None or torn.reason.startswith(reason)


def test_an_incomplete_record_header_gives_no_length() -> None:
    """Too few bytes of it, or a sector of zeros; there, it tells all of the record."""
    record = chain("E")[8:]
    assert frames._declared_record_length(record, 0, len(record)) == 22
    assert frames._declared_record_length(record[:20], 0, 20) == 22
    assert frames._declared_record_length(record[:19], 0, 19) is None
    late = bytes(SECTOR - 4) + record[:4] + bytes(SECTOR)
    assert frames._declared_record_length(late, SECTOR - 4, len(late)) is None


def test_a_header_cut_before_its_length_field_is_not_parsed() -> None:
    head = encode_wal_frame(ENTRY, put("k"), 1 << 31)[8:]
    assert head[8] == 0x1A
    assert frames.parse_record_head(head, 0, 9) is None
    assert frames.parse_record_head(head, 0, 10) is not None
