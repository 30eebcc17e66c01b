"""A log made another member's: its bytes against those that real etcd was given, and what the reader makes of it."""

from collections.abc import Iterator

import pytest
from hypothesis import given, settings, strategies as st

from fleetrecover.errors import FormatError
from fleetrecover.etcd import seed
from fleetrecover.etcd.crc import crc32c
from fleetrecover.etcd.frames import CRC, ENTRY, METADATA, encode_wal_frame
from fleetrecover.etcd.log import HardState, Log, Position, compare_logs
from fleetrecover.etcd.seed import (
    HEAD,
    Seed,
    encode_appended_records,
    encode_hard_state,
    encode_removal_entry,
    encode_remove_conf_change,
    encode_wal_metadata,
    forge_crc_bytes,
    plan_seeded_segments,
)
from fleetrecover.etcd.wal import read_log
from tests.etcd import cases
from tests.etcd.builders import ALARMS, REVOKE, written
from tests.etcd.reseeding import seeded
from tests.etcd.writers import add, cluster, put

TERM = 1_000_000_003
GONE = 0x8E9E05C52164694D


def test_encoded_records_match_bytes_that_real_etcd_accepted() -> None:
    """Tried on 3.3.25, 3.4.23, 3.5.16 and 3.5.30."""
    assert encode_remove_conf_change(GONE).hex() == "0800100118cdd2918bd2b881cf8e01"
    assert encode_removal_entry(TERM, 1318, GONE).hex() == "0801108394ebdc0318a60a220f0800100118cdd2918bd2b881cf8e01"
    assert encode_hard_state(TERM, 1318).hex() == "088394ebdc03100018a60a"
    framed = encode_appended_records(Seed(1, 2, TERM, 1317, (GONE,)), 0x12345678).hex()
    entry = "2600000000000082" + "080210a0f099b8021a1c" + encode_removal_entry(TERM, 1318, GONE).hex() + "0000"
    state = "1500000000000083" + "080310bcfecacd081a0b" + "088394ebdc03100018a60a" + "000000"
    assert framed == entry + state
    assert encode_wal_metadata(5, 300).hex() == "080510ac02"


def test_a_seeded_wal_has_the_new_member_id_and_removes_dead_members() -> None:
    writer = cluster(5).entries(4, 6, 40)
    writer.state(4, 3, 38)
    before = read_log(writer.done())
    after = read_log(seeded(writer.done(), Seed.from_log(before, 2, TERM, (4, 5)), before))
    assert (after.node_id, after.cluster_id) == (2, before.cluster_id)
    assert after.last == Position(TERM, 42)
    assert after.hard_state == HardState(TERM, 0, 42)
    assert after.torn is None
    assert after.configuration.voters == {1, 2, 3} == after.configuration_at_end.voters
    assert after.configuration.removed == {4, 5}
    assert compare_logs(before, after).differ_from is None


def test_without_dead_members_seeding_only_sets_a_new_term_and_commits_all() -> None:
    """Only a new term, in which nobody has voted, and all of the log decided."""
    writer = cluster(3).entries(4, 4, 9)
    before = read_log(writer.done())
    after = read_log(seeded(writer.done(), Seed.from_log(before, 3, TERM), before))
    assert after.last == before.last
    assert after.hard_state == HardState(TERM, 0, 9)


def test_seeding_commits_a_membership_change_at_the_tail() -> None:
    writer = cluster(3).entries(4, 4, 9)
    writer.change(4, 10, add(7, "n7"))
    before = read_log(writer.done())
    assert before.configuration.voters == {1, 2, 3}
    after = read_log(seeded(writer.done(), Seed.from_log(before, 2, TERM, (3,)), before))
    assert after.configuration.voters == {1, 2, 7}


def test_seeding_drops_a_torn_tail() -> None:
    writer = cluster(3).entries(4, 4, 20)
    whole = writer.done()
    name, data = whole[0]
    cut = writer.offsets[-1] + 12
    torn = [(name, data[:cut])]
    before = read_log(torn)
    assert before.torn is not None
    after = read_log(seeded(torn, Seed.from_log(before, 2, TERM, (3,)), before))
    assert after.last == Position(TERM, before.last.index + 1)
    assert after.torn is None


def test_seeding_does_not_hide_wal_damage() -> None:
    writer = cluster(3).entries(4, 4, 20)
    log = read_log(writer.done())
    name, data = writer.done()[0]
    at = writer.offsets[9] + 20
    flipped = data[:at] + bytes([data[at] ^ 1]) + data[at + 1 :]
    with pytest.raises(FormatError, match="damaged"):
        read_log(seeded([(name, flipped)], Seed.from_log(log, 2, TERM), log))


@pytest.mark.parametrize("spoiled", [b"", bytes(HEAD), b"\xff" * HEAD, None, 20], ids=repr)
def test_a_segment_without_checksum_and_metadata_records_is_refused(spoiled: bytes | int | None) -> None:
    """Zeros, nonsense, an entry, and what ends within its second record."""
    log = read_log(cluster(3).entries(4, 4, 20).done())
    name, data = cluster(3).entries(4, 4, 20).done()[0]
    begin = data[16:HEAD] if spoiled is None else data[:spoiled] if isinstance(spoiled, int) else spoiled
    with pytest.raises(FormatError, match="does not begin with its checksum and its member"):
        plan_seeded_segments(log, {name: begin}, {name: len(data)}, Seed.from_log(log, 2, TERM))


def test_a_seeded_segment_keeps_its_first_checksum_and_gets_new_metadata() -> None:
    """Its checksum stays; then the other member's id, and a state that says nothing, after which all is as it was."""
    name, data = cluster(3, node_id=1).entries(4, 4, 5).done()[0]
    log = read_log([(name, data)])
    [made] = plan_seeded_segments(log, {name: data[:HEAD]}, {name: len(data)}, Seed.from_log(log, 300, TERM))
    crc = made.head[:16]
    assert crc == data[:16]
    assert (encode_wal_metadata(300, log.cluster_id) in made.head) and (
        encode_wal_metadata(1, log.cluster_id) not in made.head
    )
    state = made.head.index(encode_hard_state(0, 0) + b"\x7d")
    assert made.head[state - 1] == len(encode_hard_state(0, 0)) + 5, "the length of its data"
    assert (made.begin, made.begin + made.size) == (40, log.tail.offset)


def test_a_full_segment_grows_only_as_much_as_needed() -> None:
    name, data = cluster(3, node_id=1).entries(4, 4, 20).done()[0]
    log = read_log([(name, data)])
    seed, used = Seed.from_log(log, (1 << 64) - 1, TERM, (2, 3)), log.tail.offset
    for length in (used, used + 10_000):
        [made] = plan_seeded_segments(log, {name: data[:HEAD]}, {name: length}, seed)
        content = len(made.head) + made.size + len(made.behind)
        assert used < content < used + 10_000
        assert made.length == max(length, content)


@given(crc=st.integers(0, (1 << 32) - 1), wanted=st.integers(0, (1 << 32) - 1))
def test_four_bytes_reach_any_checksum(crc: int, wanted: int) -> None:
    assert crc32c(forge_crc_bytes(crc, wanted), crc) == wanted


@pytest.mark.long
@given(
    entries=st.lists(st.binary(max_size=300), max_size=40),
    cuts=st.sets(st.integers(0, 40), max_size=3),
    removed=st.sets(st.integers(2, 5), max_size=3),
    node=st.integers(1, (1 << 64) - 1),
    start=st.integers(0, (1 << 32) - 1),
)
@settings(max_examples=150, deadline=None)
def test_seeding_changes_only_the_metadata_and_the_tail_of_any_wal(
    entries: list[bytes], cuts: set[int], removed: set[int], node: int, start: int
) -> None:
    """Over any number of segments, also where the first one's checksum goes on from one that is no more."""
    writer = cluster(5, crc=start)
    for number, value in enumerate(entries):
        if number in cuts:
            writer.open(6 + number).state(3, 1, 5)
        writer.entry(3, 6 + number, put("k", value.hex()))
    before = read_log(writer.done())
    again = list(seeded(writer.done(), Seed.from_log(before, node, TERM, sorted(removed)), before))
    after = read_log(again)
    assert after.node_id == node
    assert (after.last.index, after.commit) == (before.last.index + len(removed),) * 2
    assert after.configuration.voters == before.configuration_at_end.voters - removed
    assert compare_logs(before, after).differ_from is None
    assert [name for name, _ in again] == [name for name, _ in writer.done()]


def recorded() -> Iterator[tuple[str, list[tuple[str, bytes]], Log, dict[str, bytes]]]:
    """Logs that real etcds have written."""
    for version in cases.VERSIONS:
        for case in ("single", "three"):
            try:
                found = cases.directories(version, case)
            except FileNotFoundError:
                continue
            for directory in found.values():
                yield version, sorted(directory.wal.items()), directory.log(), directory.snap


def test_seeding_a_real_wal_for_its_own_member_keeps_every_byte() -> None:
    """What a real etcd has written comes out as it was, but for what is behind its end: the writer is judged by etcd's."""
    seen = 0
    for _, parts, log, _ in recorded():
        if log.torn is not None:
            continue
        seed = Seed.from_log(log, log.node_id, log.hard_state.term + 1)
        written = seeded(parts, seed, log)
        for (name, was), (again, now) in zip(parts, written, strict=True):
            assert name == again
            end = log.tail.offset if name == log.tail.segment else len(now)
            assert now[:end] == was[:end]
        tail = written[-1][1][log.tail.offset :]
        assert tail.rstrip(b"\0") == encode_appended_records(seed, log.tail.crc).rstrip(b"\0")
        seen += 1
    assert seen >= 8


@pytest.mark.long
def test_a_real_log_of_another_member_reads_back() -> None:
    for _, parts, log, snaps in recorded():
        seed = Seed.from_log(log, 0xABCDEF, log.hard_state.term + 1000, ())
        after = read_log(seeded(parts, seed, log), [(log.snap_name, snaps[log.snap_name])] if log.snap_name else [])
        assert (after.node_id, after.last, after.commit) == (0xABCDEF, log.last, log.last.index)
        assert after.configuration_at_end.voters == log.configuration_at_end.voters


def test_a_segment_may_end_right_after_its_metadata() -> None:
    whole = encode_wal_frame(CRC, None, 5) + encode_wal_frame(METADATA, b"me", 7)
    assert seed._parse_expected_record("0.wal", whole, 16, METADATA) == ((b"me", 7), len(whole))
    with pytest.raises(FormatError, match="does not begin with its checksum and its member"):
        seed._parse_expected_record("0.wal", whole[:-1], 16, METADATA)


@pytest.mark.parametrize(
    ("payloads", "entries", "ended"),
    [
        ((b"", ALARMS), 2, 0),
        ((b"", REVOKE, ALARMS, REVOKE), 4, 2),
        ((b"", REVOKE), 1, 1),
        ((ALARMS, b""), 5, 3),
        ((), 2, 2),
    ],
)
def test_lease_revocations_in_a_booted_copy_are_counted(payloads: tuple[bytes, ...], entries: int, ended: int) -> None:
    assert seed.count_expired_leases(written(*payloads) + bytes(64), entries) == ended
    assert seed.count_expired_leases(written(*payloads).rstrip(b"\0"), entries) >= ended


def test_a_truncated_or_invalid_record_counts_as_a_possible_lease_revocation() -> None:
    whole = written(b"", REVOKE, b"").rstrip(b"\0")
    assert seed.count_expired_leases(whole, 3) == 1
    assert all(seed.count_expired_leases(whole[:length], 3) >= 2 for length in range(len(whole)))
    for odd in (encode_wal_frame(ENTRY, b"\xff", 1), b"\x08" + bytes(7) + b"\xff" * 8):
        assert seed.count_expired_leases(written(b"") + odd, 2) == 1


def test_the_filled_size_of_a_segment_includes_the_appended_records() -> None:
    assert seed.Piece("0.wal", 7, 100, 1000, b"head", b"behind").size_without_padding == 110
