"""Histories of the log that decide about survival, written record by record."""

from collections.abc import Callable
from dataclasses import replace

import pytest
from hypothesis import given, strategies as st

from fleetrecover.errors import FormatError
from fleetrecover.etcd import entries, frames, wal
from fleetrecover.etcd.frames import SECTOR, _declared_record_length, encode_wal_frame
from fleetrecover.etcd.log import Broken, HardState, Position, V2Left, compare_logs
from fleetrecover.etcd.membership import (
    Attributes,
    Change,
    ClusterVersion,
    ConfChange,
    Member,
    Roster,
    removal_indexes_in_snapshot,
)
from fleetrecover.etcd.protobuf import encode_varint
from fleetrecover.etcd.wal import SnapshotUnusable, build_commit_advance_record, choose_files_to_read, load_log
from tests.etcd.both_ways import read_log, try_read_log
from tests.etcd.writers import WalWriter, add, bytes_field, cluster, conf_change, put, snap, varint_field

FIRST = "0000000000000000-0000000000000000.wal"
SECOND = "0000000000000001-000000000000000b.wal"


def flip(data: bytes, offset: int) -> bytes:
    return data[:offset] + bytes([data[offset] ^ 0x40]) + data[offset + 1 :]


def zero(data: bytes, start: int, end: int) -> bytes:
    return data[:start] + bytes(end - start) + data[end:]


# -- what is read


def test_a_new_clusters_wal_gives_its_ids_and_last_position() -> None:
    log = read_log(cluster().entries(2, 4, 6).state(2, 1, 5).done())
    assert (log.node_id, log.cluster_id) == (1, 9)
    assert log.last == Position(2, 6)
    assert log.hard_state == HardState(2, 1, 5)
    assert [(run.term, run.first, run.last) for run in log.terms] == [(1, 1, 3), (2, 4, 6)]
    assert [member.name for member in log.configuration.members] == ["n1", "n2", "n3"]
    assert log.configuration.voters == {1, 2, 3}
    assert log.above_commit == {"put": 1}
    assert log.writes == 3
    assert log.term_at(3) == 1
    assert log.term_at(7) is None
    assert log.digest_at(7) is None


def test_term_and_digest_are_known_only_for_entries_that_were_read() -> None:
    read = read_log(WalWriter().open().snapshot(2, 40).entries(2, 41, 45).state(2, 1, 45).done(), [snap(2, 40)]).entries
    assert [read.term_at(index) for index in (40, 41, 45, 46)] == [None, 2, 2, None]
    assert [read.digest_at(index) is None for index in (40, 41, 45, 46)] == [True, False, False, True]


def test_positions_compare_by_term_first() -> None:
    assert Position(4, 66) > Position(3, 113)


def test_later_entry_with_lower_index_truncates() -> None:
    writer = cluster().entries(2, 4, 9).state(2, 2, 5)
    log = read_log(writer.entry(3, 7, put("other")).state(3, 3, 5).done())
    assert log.last == Position(3, 7)
    assert [(run.term, run.first, run.last) for run in log.terms] == [(1, 1, 3), (2, 4, 6), (3, 7, 7)]


def test_the_first_entry_that_was_read_may_be_replaced_too() -> None:
    """The WAL begins behind a snapshot; a new leader rewrites all that follows, from the very first entry on."""
    writer = WalWriter().open().snapshot(2, 4000).entries(2, 4001, 4009).state(2, 2, 4000)
    writer.change(2, 4010, conf_change(1, 3)).entry(3, 4001, put("other")).entry(3, 4002).state(3, 3, 4001)
    log = read_log(writer.done(), [snap(2, 4000)])
    assert log.last == Position(3, 4002)
    assert [(run.term, run.first, run.last) for run in log.terms] == [(3, 4001, 4002)]
    assert (log.entries.first, len(log.entries)) == (4001, 2)
    assert log.configuration_at_end.voters == {1, 2, 3}
    assert log.above_commit == {"empty": 1}


def test_a_term_that_is_rewritten_from_its_first_entry_on_is_gone() -> None:
    """Behind a snapshot, without any change of membership."""
    writer = WalWriter().open().snapshot(2, 3).entries(2, 4, 6).entries(3, 7, 9).entries(4, 7, 8).state(4, 1, 8)
    assert [(run.term, run.first, run.last) for run in read_log(writer.done(), [snap(2, 3)]).terms] == [
        (2, 4, 6),
        (4, 7, 8),
    ]


@pytest.mark.parametrize(
    ("base", "first", "grafted"),
    [((2, 40), put("k"), 41), ((2, 1), put("k"), 2), ((2, 40), b"", 0), ((3, 40), put("k"), 0), (None, put("k"), 0)],
)
def test_a_new_term_without_its_leaders_first_entry_is_flagged_as_grafted(
    base: tuple[int, int] | None, first: bytes, grafted: int
) -> None:
    """Where it does not, the entries are of another history than the snapshot. Before a first one there is none."""
    writer, index = WalWriter().open(), base[1] if base else 0
    if base:
        writer.snapshot(*base)
    writer.entry(3, index + 1, first).entries(3, index + 2, index + 5).state(3, 1, index + 5)
    assert read_log(writer.done(), [snap(*base)] if base else []).grafted == grafted


def test_an_empty_membership_change_has_no_effect() -> None:
    log = read_log(cluster().change(2, 4, b"").state(2, 1, 4).done())
    assert log.configuration.voters == {1, 2, 3}
    assert log.last == Position(2, 4)


def test_an_empty_wal_with_a_commit_index_is_damaged() -> None:
    with pytest.raises(FormatError, match="commit is 5, but the log ends at 0"):
        read_log(WalWriter().open().state(1, 0, 5).done())
    empty = read_log(WalWriter().open().snapshot(2, 40).state(2, 1, 40).done(), [snap(2, 40)])
    assert (empty.entries.first, len(empty.entries), empty.last) == (0, 0, Position(2, 40))


def test_a_gap_of_one_entry_after_a_snapshot_is_refused() -> None:
    for first in (16, 17):
        writer = cluster().open(11).snapshot(2, 15).entries(2, first, 20).state(2, 1, 20)
        if first == 16:
            assert read_log(writer.done()[1:], [snap(2, 15)]).last == Position(2, 20)
        else:
            with pytest.raises(FormatError, match="the entries start at 17, after the snapshot at 15"):
                read_log(writer.done()[1:], [snap(2, 15)])


def test_a_partial_wal_takes_voters_from_the_last_committed_snapshot_record() -> None:
    writer = cluster().open(11).snapshot(2, 15, voters=(1, 2)).snapshot(2, 30, voters=(7,)).entries(2, 16, 20)
    assert read_log(writer.state(2, 1, 20).done()[1:], partial=True).configuration.voters == {1, 2}


def test_truncation_takes_conf_changes_back() -> None:
    writer = cluster().change(2, 4, conf_change(1, 3)).state(2, 2, 3).entry(3, 4).state(3, 3, 4)
    log = read_log(writer.done())
    assert log.configuration_at_end.voters == {1, 2, 3}
    assert log.conf_changes_above_commit == ()


def test_entries_continue_across_segments() -> None:
    writer = cluster().entries(2, 4, 10).state(2, 1, 9)
    log = read_log(writer.open(11).state(2, 1, 9).entries(2, 11, 12).state(2, 1, 11).done())
    assert log.last == Position(2, 12)
    assert log.segments == (FIRST, SECOND)
    assert log.tail.segment == SECOND


def test_segments_may_come_from_a_generator() -> None:
    segments = cluster().entries(2, 4, 10).open(11).entries(2, 11, 12).state(2, 1, 12).done()
    assert read_log(segment for segment in segments).last == Position(2, 12)


@pytest.mark.parametrize("value", [0, 1, 127, 128, 300, 16383, 16384, 70_000, 2_097_151, 2_097_152, 3_000_000])
def test_payloads_of_every_length_are_read(value: int) -> None:
    log = read_log(cluster().entry(2, 4, put("k", "x" * value)).state(2, 1, 4).done())
    assert log.last == Position(2, 4)
    assert log.commit == 4


@pytest.mark.parametrize("index", [127, 128, 16383, 16384, 1 << 21, 1 << 28, 1 << 35, 1 << 56, (1 << 63) - 2])
def test_indexes_and_terms_of_every_length_are_read(index: int) -> None:
    writer = WalWriter().open().snapshot(index, index).entry(index, index + 1, b"").state(index, 1, index + 1)
    log = read_log(writer.done(), [snap(index, index)])
    assert log.last == Position(index, index + 1)


def test_fields_in_another_order_are_read_the_slow_way() -> None:
    entry = bytes_field(4, put("k")) + varint_field(3, 4) + varint_field(2, 2) + varint_field(1, 0)
    same = cluster().entry(2, 4, put("k")).done()
    log = read_log(cluster().record(2, entry).done())
    assert log.last == Position(2, 4)
    assert log.digest_at(4) == read_log(same).digest_at(4) is not None


def test_names_are_learnt_from_publications() -> None:
    v2 = (
        varint_field(1, 99)
        + bytes_field(2, b"PUT")
        + bytes_field(3, b"/0/members/2/attributes")
        + bytes_field(4, b'{"name":"second","clientURLs":["http://2:2379"]}')
        + varint_field(5, 0)
    )
    wrapped = bytes_field(2, v2.replace(b"members/2", b"members/3").replace(b"second", b"thirds"))
    attributes = bytes_field(1, b"first") + bytes_field(2, b"http://1:2379")
    v3 = bytes_field(100, varint_field(1, 5)) + bytes_field(1301, varint_field(1, 1) + bytes_field(2, attributes))
    version = bytes_field(100, varint_field(1, 5)) + bytes_field(1300, bytes_field(1, b"3.6.0"))
    writer = WalWriter().open()
    for member_id in (1, 2, 3):
        writer.change(1, member_id, add(member_id))
    for index, data in enumerate((v2, wrapped, v3, version), 4):
        writer.entry(2, index, data)
    log = read_log(writer.state(2, 1, 7).done())
    assert log.writes == 0
    assert [member.name for member in log.configuration.members] == ["first", "second", "thirds"]
    assert log.configuration.members[1].client_urls == ("http://2:2379",)
    assert log.configuration.cluster_version == "3.6.0"


def test_health_and_alarm_queries_do_not_count_as_writes() -> None:
    """Health and alarm queries go through the WAL, but a monitored empty cluster must still count as empty."""
    asked = [
        varint_field(1, number) + bytes_field(2, method) for number in (7, 1 << 63) for method in (b"QGET", b"SYNC")
    ]
    asked.append(bytes_field(10, b"") + bytes_field(100, varint_field(1, 5)))
    raised = bytes_field(10, varint_field(1, 1)) + bytes_field(100, varint_field(1, 5))
    written = varint_field(1, 7) + bytes_field(2, b"PUT") + bytes_field(3, b"/1/QGET") + bytes_field(4, b"x")
    writer = cluster()
    for index, data in enumerate(asked, 4):
        writer.entry(2, index, data)
    quiet = read_log(writer.state(2, 1, 8).done())
    assert (quiet.writes, quiet.last_write) == (0, 0)
    for index, data in enumerate((b"", written, put("k"), raised), 9):
        writer.entry(2, index, data)
    writer.entry(2, 13, asked[0])
    log = read_log(writer.state(2, 1, 8).done())
    assert (log.writes, log.last_write) == (3, 12)
    assert log.above_commit == {"alarm": 1, "empty": 1, "put": 1, "read": 1, "v2": 1}


@pytest.mark.parametrize(
    ("entries", "last", "asked"),
    [(["put"], 0, 0), (["v2"], 4001, 4001), (["put", "v2", "put", "name"], 4004, 4002), (["name", "put"], 4001, 0)],
)
def test_the_last_v2_request_and_last_v2_client_request_are_tracked(entries: list[str], last: int, asked: int) -> None:
    v2 = varint_field(1, 7) + bytes_field(2, b"PUT") + bytes_field(3, b"/1/x") + bytes_field(4, b"{}")
    known = {"put": put("k"), "v2": v2, "name": v2.replace(b"/1/x", b"/0/members/1/attributes")}
    known["name"] = varint_field(1, 7) + bytes_field(2, b"PUT") + bytes_field(3, b"/0/members/1/attributes")
    known["name"] += bytes_field(4, b'{"name":"n1","clientURLs":[]}')
    writer = WalWriter().open().snapshot(2, 4000)
    for index, kind in enumerate(entries, 4001):
        writer.entry(2, index, known[kind])
    left = read_log(writer.state(2, 1, 4000).done(), [snap(2, 4000)]).v2
    assert (left.last, left.asked, left.kept) == (last, asked, False)


@pytest.mark.parametrize(
    ("version", "last", "asked", "kept", "stops"),
    [
        ((3, 5), 6, 6, True, False),
        ((3, 6), 6, 5, False, False),
        ((3, 6), 6, 6, False, True),
        ((3, 6), 0, 0, True, True),
        ((3, 7), 5, 5, True, False),
        ((3, 7), 6, 0, False, True),
    ],
)
def test_v2_data_that_stops_a_newer_etcd_is_detected(
    version: tuple[int, int], last: int, asked: int, kept: bool, stops: bool
) -> None:
    """3.6 on what is a client's, or lies in the snapshot itself; 3.7 on every request."""
    log = read_log(WalWriter().open().snapshot(2, 5).entries(2, 6, 6).state(2, 1, 5).done(), [snap(2, 5)])
    assert replace(log, v2=V2Left(last, asked, kept)).v2_data_blocks_start(version) is stops


def test_membership_is_given_at_the_commit_index_and_at_the_last_entry() -> None:
    writer = cluster().change(2, 4, conf_change(1, 3)).change(2, 5, add(4, peerURLs=["http://4:2380"]))
    log = read_log(writer.state(2, 1, 4).done())
    assert log.configuration.voters == {1, 2}
    assert log.configuration.removed == {3}
    assert log.configuration_at_end.voters == {1, 2, 4}
    assert [(change.action, change.member_id) for change in log.conf_changes_above_commit] == [("add", 4)]
    assert log.above_commit == {"conf-change": 1}


def test_learner_is_added_and_promoted() -> None:
    learner = {"peerURLs": ["http://4:2380"], "isLearner": True}
    writer = cluster().change(2, 4, conf_change(3, 4, learner)).state(2, 1, 4)
    log = read_log(writer.done())
    assert log.configuration.learners == {4}
    assert log.configuration.voters == {1, 2, 3}
    writer.change(2, 5, conf_change(0, 4, {**learner, "isPromote": True})).state(2, 1, 5)
    log = read_log(writer.done())
    assert log.configuration.learners == frozenset()
    assert log.configuration.voters == {1, 2, 3, 4}
    assert [member.learner for member in log.configuration.members] == [False] * 4


@pytest.mark.parametrize(
    ("data", "reason"),
    [
        (conf_change(1, 77), "no such member"),
        (add(2), "the member exists"),
        (conf_change(0, 4, {"peerURLs": ["http://1:2380"]}), "a peer URL is taken"),
        (conf_change(0, 4, {"peerURLs": ["http://4:2380", "http://1:2380"]}), "a peer URL is taken"),
        (conf_change(2, 4, {"peerURLs": ["http://1:2380"]}), "no such member"),
        (conf_change(0, 2, {"isPromote": True}), "the member is not a learner"),
    ],
)
def test_changes_that_etcd_rejects_change_nothing(data: bytes, reason: str) -> None:
    log = read_log(cluster().change(2, 4, data).state(2, 1, 3).done())
    assert log.configuration_at_end == log.configuration
    assert [change.rejected for change in log.conf_changes_above_commit] == [reason]


def test_removed_id_never_comes_back() -> None:
    log = read_log(cluster().change(2, 4, conf_change(1, 3)).change(2, 5, add(3)).state(2, 1, 5).done())
    assert log.configuration.voters == {1, 2}


@pytest.mark.parametrize("more", [{}, {"isPromote": True}])
def test_update_changes_the_peer_url(more: dict[str, bool]) -> None:
    """And nothing else: only who is added can be promoted by it."""
    change = conf_change(2, 3, {"peerURLs": ["http://new:2380"], **more})
    log = read_log(cluster().change(2, 4, change).state(2, 1, 4).done())
    member = log.configuration.member_by_id(3)
    assert member is not None
    assert member.peer_urls == ("http://new:2380",)
    assert member.name == "n3"


# -- snapshots


def test_a_snapshot_is_combined_with_the_entries_after_it() -> None:
    writer = cluster().entries(2, 4, 20).state(2, 1, 20).snapshot(2, 15).entries(2, 21, 22).state(2, 1, 21)
    log = read_log(writer.done(), [snap(2, 15, [(1, "n1", False), (2, "n2", False)], removed=[3])])
    assert log.snapshot == Position(2, 15)
    assert log.last == Position(2, 22)
    assert log.configuration.voters == {1, 2}
    assert log.configuration.removed == {3}


def test_snapshot_counts_as_the_end_of_the_log() -> None:
    writer = cluster().state(1, 0, 3).snapshot(4, 50).state(4, 2, 50)
    log = read_log(writer.done(), [snap(4, 50)])
    assert log.last == Position(4, 50)
    assert log.entries.first == 51
    assert len(log.entries) == 0
    assert build_commit_advance_record(log) is None


def test_snapshot_from_a_leader_replaces_stale_entries() -> None:
    """Entries of an old term that the snapshot overtook are still in the WAL, but no longer in the log."""
    writer = cluster().entries(3, 4, 20).state(3, 1, 5).snapshot(4, 10).state(4, 2, 10)
    log = read_log(writer.done(), [snap(4, 10)])
    assert log.last == Position(4, 10)
    assert log.above_commit == {}


def test_entries_follow_a_snapshot_from_a_leader() -> None:
    writer = cluster().entries(3, 4, 20).state(3, 1, 5).snapshot(4, 100).state(4, 2, 100)
    log = read_log(writer.entries(4, 101, 103).state(4, 2, 102).done(), [snap(4, 100)])
    assert log.last == Position(4, 103)
    assert log.entries.first == 101


def test_snapshot_that_never_reached_the_hard_state_is_ignored() -> None:
    """Killed between writing the snapshot's record and the hard state: etcd starts from what it had before."""
    writer = cluster().entries(3, 4, 20).state(3, 1, 18).snapshot(4, 100)
    log = read_log(writer.done(), [snap(4, 100)])
    assert log.last == Position(3, 20)
    assert log.unusable_snaps == ((snap(4, 100)[0], "the WAL has no record of it at or below commit"),)


def test_of_two_snapshots_the_newer_counts_whatever_their_contents() -> None:
    writer = cluster().entries(2, 4, 20).state(2, 1, 20).snapshot(2, 10).snapshot(2, 15)
    new = snap(2, 15)
    old = next(each for n in range(99) if (each := snap(2, 10, [(1, f"n{n}", False)]))[1] > new[1])
    assert read_log(writer.done(), [old, new]).snapshot == Position(2, 15)


def test_a_record_length_is_read_if_its_header_ends_at_a_sector_boundary() -> None:
    framed = encode_wal_frame(2, bytes(99), 2**31)
    length, start = framed[0], SECTOR - 24
    written = bytes(start) + framed[8:32] + bytes(SECTOR)
    assert _declared_record_length(written, start, start + length) == length


def test_entries_after_a_snapshot_above_commit_are_an_error() -> None:
    writer = cluster().entries(3, 4, 20).state(3, 1, 18).snapshot(4, 100).entries(4, 101, 102)
    with pytest.raises(FormatError, match="entries follow a snapshot at 100"):
        read_log(writer.done(), [snap(4, 100)])


def test_snapshot_of_another_term_is_not_usable() -> None:
    writer = cluster().entries(2, 4, 20).state(2, 1, 20).snapshot(2, 15)
    log = read_log(writer.done(), [snap(3, 15)])
    assert log.snapshot == Position(0, 0)
    assert log.unusable_snaps


def test_a_missing_required_snap_file_is_named() -> None:
    segments = cluster().entries(2, 4, 10).open(11).entries(2, 11, 20).state(2, 1, 20).snapshot(2, 15).done()
    with pytest.raises(FormatError, match="the entries start at 11"):
        read_log(segments[1:])
    with pytest.raises(SnapshotUnusable) as caught:
        read_log(segments[1:], [("0000000000000002-000000000000000f.snap", b"rubbish")])
    assert caught.value.snap == "0000000000000002-000000000000000f.snap"
    with pytest.raises(SnapshotUnusable):  # it asks for other files, and is no verdict
        try_read_log(segments[1:], [("0000000000000002-000000000000000f.snap", b"rubbish")])
    received = cluster().entries(2, 4, 6).snapshot(2, 50).state(2, 1, 50)  # and no entry after it
    assert read_log(received.done(), partial=True).last == Position(0, 0)
    partial = read_log(segments[1:], partial=True)
    assert not partial.complete
    assert partial.last == Position(2, 20)


def test_load_log_falls_back_to_an_older_snapshot() -> None:
    writer = cluster().entries(2, 4, 10).state(2, 1, 10).snapshot(2, 8)
    writer.open(11).entries(2, 11, 20).state(2, 1, 20).snapshot(2, 15)
    segments = dict(writer.done())
    older, newer = snap(2, 8), snap(2, 15)
    snaps = {older[0]: older[1], newer[0]: newer[1][:-1] + b"?"}
    asked: list[wal.Needed] = []

    def fetch(needed: wal.Needed) -> tuple[list[tuple[str, bytes]], list[tuple[str, bytes]]]:
        asked.append(needed)
        assert needed.snap is not None
        return [(name, segments[name]) for name in needed.segments], [(needed.snap, snaps[needed.snap])]

    sizes = {name: len(data) for name, data in segments.items()}
    log = load_log(sizes, {name: len(data) for name, data in snaps.items()}, fetch)
    assert [needed.segments for needed in asked] == [(SECOND,), (FIRST, SECOND)]
    assert log.snapshot == Position(2, 8)
    assert log.last == Position(2, 20)


@pytest.mark.parametrize("names", [("0000000000000002-0000000000000008.snap", "another.snap"), ("another.snap",)])
def test_snapshot_fallback_ends_if_the_wrong_files_keep_arriving(names: tuple[str, ...]) -> None:
    """As often as there are snapshots to be had, and no more."""
    segments = cluster().open(11).entries(2, 11, 20).state(2, 1, 20).done()[1:]
    asked = iter((*names, names[-1]))

    def fetch(_: wal.Needed) -> tuple[list[tuple[str, bytes]], list[tuple[str, bytes]]]:
        return segments, [(next(asked), b"rubbish")]

    sizes, known = {name: len(data) for name, data in segments}, {snap(2, index)[0]: 9 for index in (8, 15)}
    with pytest.raises(SnapshotUnusable, match=r"cut off|field|wire|empty"):
        load_log(sizes, {"0000000000000002-000000000000000b.snap": 9, **known}, fetch)


# -- which files


def test_without_a_snapshot_every_segment_is_needed() -> None:
    needed = choose_files_to_read({SECOND: 10, FIRST: 5, "0.tmp": 64, "x.wal.broken": 1}, {"db": 99})
    assert (needed.segments, needed.snap, needed.size) == ((FIRST, SECOND), None, 15)


def test_with_a_snapshot_earlier_segments_are_not_needed() -> None:
    newest, older = "0000000000000003-000000000000000c.snap", "0000000000000002-0000000000000009.snap"
    wal_sizes = {FIRST: 5, SECOND: 10}
    snaps = {older: 1, newest: 2, "0000000000000010.snap.db": 7, newest + ".broken": 9}
    assert choose_files_to_read(wal_sizes, snaps).segments == (SECOND,)
    assert choose_files_to_read(wal_sizes, snaps).size == 12
    assert choose_files_to_read(wal_sizes, snaps).snap == newest
    assert choose_files_to_read(wal_sizes, snaps, [newest]).segments == (FIRST, SECOND)
    assert choose_files_to_read(wal_sizes, snaps, [newest]).snap == older


@pytest.mark.parametrize(
    ("names", "message"),
    [
        ([], "no WAL segment"),
        ([SECOND], "starts after index 0"),
        (["0000000000000001-0000000000000001.wal"], "starts after index 0"),
        ([FIRST, "0000000000000002-0000000000000014.wal"], "is missing"),
    ],
)
def test_an_invalid_set_of_segments_is_refused(names: list[str], message: str) -> None:
    with pytest.raises(FormatError, match=message):
        choose_files_to_read(dict.fromkeys(names, 1), {})


# -- torn tails and damage


def written(count: int = 20) -> tuple[WalWriter, bytes]:
    writer = cluster()
    for index in range(4, 4 + count):
        writer.entry(2, index, put(f"key-{index}", "y" * 300)).state(2, 1, index - 1)
    return writer, writer.done()[0][1]


def test_cut_frame_is_torn() -> None:
    writer, data = written()
    last_entry = writer.offsets[-2]
    for size in (last_entry + 1, last_entry + 7, last_entry + 9, last_entry + 100):
        log = read_log([(FIRST, data[:size])])
        assert log.torn is not None
        assert log.torn.offset == last_entry == log.tail.offset
        assert log.last == Position(2, 22)
        append = build_commit_advance_record(log)
        assert append is not None
        assert append.cut
        assert append.offset == last_entry


def test_zeroed_sector_of_the_last_record_is_torn() -> None:
    writer = cluster().entries(2, 4, 10).state(2, 1, 9).entry(2, 11, put("big", "z" * 3000))
    data = writer.done()[0][1]
    start = (writer.offsets[-1] // SECTOR + 2) * SECTOR
    log = read_log([(FIRST, zero(data, start, start + SECTOR))])
    assert log.torn is not None
    assert log.torn.reason == "the checksum does not match"
    assert log.torn.residue > 2000
    assert log.last == Position(2, 10)


def test_advancing_the_commit_index_of_a_torn_wal_leaves_it_intact() -> None:
    writer = cluster().entries(2, 4, 10).state(2, 1, 9).entry(2, 11, put("big", "z" * 3000))
    data = writer.done()[0][1]
    start = (writer.offsets[-1] // SECTOR + 2) * SECTOR
    data = zero(data, start, start + SECTOR)
    append = build_commit_advance_record(read_log([(FIRST, data)]))
    assert append is not None
    log = read_log([(FIRST, data[: append.offset] + append.data)])
    assert log.torn is None
    assert log.commit == 10


def test_stray_bytes_after_the_last_record_are_a_torn_tail() -> None:
    """The frame itself is in the sector that was lost: etcd sees the end of the log there."""
    writer = cluster().entries(2, 4, 10).state(2, 1, 9)
    while len(writer.segments[0][1]) % SECTOR != 0:
        writer.state(2, 1, 9)
        left = -len(writer.segments[0][1]) % SECTOR
        if 0 < left < 200:
            break
    writer.entry(2, 11, put("big", "z" * 3000))
    data = writer.done()[0][1]
    offset = writer.offsets[-1]
    log = read_log([(FIRST, zero(data, offset, (offset // SECTOR + 1) * SECTOR))])
    assert log.torn is not None
    assert log.torn.offset == offset
    assert log.last == Position(2, 10)


@pytest.mark.parametrize("inside", [0, 9, 12, 20, 40, 200])
def test_bit_flip_is_damage(inside: int) -> None:
    writer, data = written()
    for number in (8, 14, 20, 30):
        with pytest.raises(FormatError) as caught:
            read_log([(FIRST, flip(data, writer.offsets[number] + min(inside, 20 if number % 2 else 400)))])
        assert caught.value.source == FIRST
        assert caught.value.offset is not None


def test_flipped_length_is_no_torn_tail() -> None:
    """etcd 3.5 and later would cut the log here, and lose what was acknowledged behind it."""
    writer, data = written()
    for byte in range(7):
        for number in (10, 20, len(writer.offsets) - 2):
            with pytest.raises(FormatError):
                read_log([(FIRST, flip(data, writer.offsets[number] + byte))])


def test_zero_sector_before_later_flushes_is_no_torn_tail() -> None:
    """A flip in a value that happens to hold a sector of zeros: etcd would cut here too."""
    writer = cluster().entry(2, 4, put("zeros", "\0" * 2000)).state(2, 1, 3)
    offset = writer.offsets[-2]
    early = flip(writer.done()[0][1], offset + 40)
    assert read_log([(FIRST, early)]).torn is not None
    writer.entries(2, 5, 5).state(2, 1, 4)
    assert read_log([(FIRST, flip(writer.done()[0][1], offset + 40))]).torn is not None
    writer.entries(2, 6, 6).state(2, 1, 5)
    with pytest.raises(FormatError, match="records of a later flush follow"):
        read_log([(FIRST, flip(writer.done()[0][1], offset + 40))])


def test_a_later_flush_is_detected_from_its_first_record() -> None:
    """The length of that one ends in a zero byte, so that the frame does not begin with what is first seen behind the end."""
    writer = cluster()
    offset = len(writer.segments[0][1])
    writer.state(2, 1, 3)
    for size in range(100, 300):
        longer = replace(writer, segments=[(FIRST, bytearray(writer.segments[0][1]))], offsets=[])
        longer.entry(2, 4, put("k", "x" * size))
        if longer.segments[0][1][longer.offsets[0]] == 0:
            break
    data = longer.state(2, 1, 3).entry(2, 5, put("k")).done()[0][1]
    assert data[longer.offsets[0]] == 0
    with pytest.raises(FormatError, match=f"later flush follow at {longer.offsets[-1]}"):
        read_log([(FIRST, zero(data, offset, longer.offsets[0]))])


def test_records_whose_checksums_do_not_follow_each_other_prove_no_flush() -> None:
    """What lay there before the file was used again: an entry, a hard state and an entry, of no one log."""
    writer = cluster()
    end = len(writer.segments[0][1])
    writer.state(2, 1, 3).entry(2, 4, put("k"))
    writer.crc = 1
    writer.state(2, 1, 3)
    writer.crc = 2
    writer.entry(2, 5, put("k"))
    log = read_log([(FIRST, zero(writer.done()[0][1], end, writer.offsets[-3]))])
    assert log.torn is not None
    assert log.torn.offset == end


def test_zeroed_page_in_the_middle_is_damage() -> None:
    _, data = written(60)
    with pytest.raises(FormatError, match="later flush"):
        read_log([(FIRST, zero(data, 4096, 8192))])


def test_states_without_entries_prove_no_flush() -> None:
    """A hard state alone is not flushed, so several of them may be lost together."""
    writer = cluster().entries(2, 4, 10).state(2, 1, 9)
    while len(writer.segments[0][1]) % SECTOR < SECTOR - 40:
        writer.state(2, 1, 9)
    torn = writer.state(2, 1, 9).state(2, 1, 10).entry(2, 11, put("k")).state(2, 1, 10)
    data = torn.done()[0][1]
    offset = writer.offsets[-4]
    border = (offset // SECTOR + 1) * SECTOR
    log = read_log([(FIRST, zero(data, offset, border))])
    assert log.torn is not None
    assert log.last == Position(2, 10)


@pytest.mark.parametrize("harm", ["zeros in a record", "a frame cut off"])
def test_a_torn_record_in_an_earlier_segment_is_damage(harm: str) -> None:
    """What was in an earlier segment had been flushed long before."""
    writer = cluster().entries(2, 4, 10).state(2, 1, 9).entry(2, 11, put("big", "z" * 3000))
    start = (writer.offsets[-1] // SECTOR + 2) * SECTOR
    (_, first), second = writer.open(12).entries(2, 12, 13).state(2, 1, 12).done()
    hurt = zero(first, start, start + SECTOR) if harm.startswith("zeros") else first[:-100]
    with pytest.raises(FormatError) as caught:
        read_log([(FIRST, hurt), ("0000000000000001-000000000000000c.wal", second[1])])
    assert caught.value.source == FIRST
    alone = read_log([(FIRST, hurt)])
    assert alone.torn is not None


def test_an_earlier_segment_that_ends_within_a_frame_is_damaged() -> None:
    (_, first), second = cluster().entries(2, 4, 10).open(11).entries(2, 11, 13).state(2, 1, 12).done()
    with pytest.raises(FormatError, match="ends within a frame"):
        read_log([(FIRST, first + b"\0\0\0"), (SECOND, second[1])])


def test_stray_bytes_at_the_end_of_an_earlier_segment_are_ignored() -> None:
    """etcd reads on in the next segment, whose first record carries the checksum on; so nothing was lost."""
    (_, first), second = cluster().entries(2, 4, 10).open(11).entries(2, 11, 13).state(2, 1, 12).done()
    log = read_log([(FIRST, first + bytes(64) + b"remains" * 9), (SECOND, second[1])])
    assert (log.last, log.torn) == (Position(2, 13), None)


def test_damage_in_an_earlier_segment_is_never_torn() -> None:
    writer = cluster().entries(2, 4, 10).open(11).entries(2, 11, 12).state(2, 1, 12)
    (name, first), last = writer.done()
    for data in (first[:-4], first[:-40], flip(first, len(first) - 10), first[: len(first) - 40] + bytes(40)):
        with pytest.raises(FormatError):
            read_log([(name, data), last])


def test_lost_end_of_an_earlier_segment_shows_in_the_next() -> None:
    writer = cluster().entries(2, 4, 9).entry(2, 10, put("x")).open(11).entries(2, 11, 12).state(2, 1, 12)
    (name, first), last = writer.done()
    with pytest.raises(FormatError, match="the checksum carried over"):
        read_log([(name, first[: writer.offsets[10]]), last])


def test_segments_of_two_members_do_not_mix() -> None:
    mine = cluster().entries(2, 4, 10).open(11)
    theirs = cluster(node_id=2).entries(2, 4, 10).open(11)
    with pytest.raises(FormatError):
        read_log([mine.done()[0], theirs.done()[1]])
    mixed = cluster().record(1, varint_field(1, 7) + varint_field(2, 9))
    with pytest.raises(FormatError, match="metadata differs"):
        read_log(mixed.done())


def test_a_missing_segment_is_a_format_error() -> None:
    segments = cluster().entries(2, 4, 10).open(11).entries(2, 11, 12).open(13).entries(2, 13, 14).done()
    with pytest.raises(FormatError, match="does not follow"):
        read_log([segments[0], segments[2]])


@pytest.mark.parametrize(
    ("make", "message"),
    [
        (lambda w: w.state(2, 1, 99), "it has lost entries"),
        (lambda w: w.entry(1, 5), "log has a gap"),
        (lambda w: w.entry(2, 4).entry(1, 5), "has term 1"),
        (lambda w: w.entry(2, 0), "has the index 0"),
        (lambda w: w.entry(2, 1 << 63), "has the index"),
        (lambda w: w.entry(2, 4, b"\x08\x00", kind=2), "type 2"),
        (lambda w: w.record(9, b""), "a record of type 9"),
        (lambda w: w.change(2, 4, conf_change(7, 1)), "conf change of type 7"),
        (lambda w: w.change(2, 4, varint_field(2, 0) + varint_field(3, 4) + bytes_field(4, b"{")), "not JSON"),
        (lambda w: w.change(2, 4, varint_field(2, 0) + bytes_field(4, b"[" * 100_000)), "not JSON"),
    ],
)
def test_contents_that_etcd_never_writes_are_refused(make: Callable[[WalWriter], WalWriter], message: str) -> None:
    with pytest.raises(FormatError, match=message):
        read_log(make(cluster()).done())


@pytest.mark.parametrize("data", [b"", bytes(100), b"\x01", b"\xff" * 64, bytes(range(256)) * 4])
def test_garbage_is_reported_as_a_broken_wal(data: bytes) -> None:
    found = try_read_log([(FIRST, data)])
    assert isinstance(found, Broken)
    assert found.source == FIRST


def test_a_wal_without_segments_is_a_format_error() -> None:
    with pytest.raises(FormatError, match="no WAL segment"):
        read_log([])


# -- raising the commit


def test_newer_term_than_the_hard_state_takes_the_vote_away() -> None:
    """A torn write left the entries of a new term without the hard state that belongs to them."""
    append = build_commit_advance_record(read_log(cluster().state(2, 3, 3).entries(5, 4, 6).done()))
    assert append is not None
    assert append.hard_state == HardState(5, 0, 6)


def test_the_commit_index_is_advanced_in_a_wal_without_a_hard_state() -> None:
    append = build_commit_advance_record(read_log(WalWriter().open().change(1, 1, add(1, "n1")).done()))
    assert append is not None
    assert append.hard_state == HardState(1, 0, 1)


def test_record_is_aligned_and_continues_the_checksum() -> None:
    segments = cluster().entries(2, 4, 300).state(2, 1 << 60, 298).done()
    append = build_commit_advance_record(read_log(segments))
    assert append is not None
    assert len(append.data) % 8 == 0
    data = segments[0][1]
    assert append.data not in data
    end = append.offset + len(append.data)
    log = read_log([(FIRST, data[: append.offset] + append.data + data[end:])])
    assert log.hard_state == HardState(2, 1 << 60, 300)


# -- comparing


def test_uncommitted_tails_may_differ() -> None:
    stale = read_log(cluster().entries(3, 4, 9).state(3, 1, 5).done())
    fresh = read_log(cluster().entries(3, 4, 6).entry(4, 7, put("n")).state(4, 2, 6).done())
    agreement = compare_logs(stale, fresh)
    assert (agreement.first, agreement.last, agreement.differ_from, agreement.fork) == (1, 6, 7, None)
    assert fresh.last > stale.last


def test_differing_committed_entries_are_a_fork() -> None:
    one = read_log(cluster().entries(3, 4, 9).state(3, 1, 9).done())
    other = read_log(cluster().entries(3, 4, 6).entries(4, 7, 9).state(4, 2, 9).done())
    fork = compare_logs(one, other).fork
    assert fork is not None
    assert fork.index == 7


def test_different_entries_at_the_same_term_and_index_are_a_fork() -> None:
    one = read_log(cluster().entries(3, 4, 9).state(3, 1, 5).done())
    other = read_log(cluster().entries(3, 4, 7).entry(3, 8, put("forged")).state(3, 2, 5).done())
    agreement = compare_logs(one, other)
    assert agreement.last == 7
    assert agreement.fork is not None
    assert agreement.fork.index == 8


def test_wals_without_common_entries_are_no_fork() -> None:
    one = read_log(cluster().entries(3, 4, 9).state(3, 1, 9).done())
    other = read_log(WalWriter().open().snapshot(4, 50).entries(4, 51, 52).state(4, 2, 51).done(), [snap(4, 50)])
    agreement = compare_logs(one, other)
    assert agreement.last < agreement.first
    assert agreement.fork is None


def test_a_snapshot_and_a_committed_entry_of_another_term_are_a_fork() -> None:
    one = read_log(cluster().entries(3, 4, 60).state(3, 1, 60).done())
    other = read_log(WalWriter().open().snapshot(4, 50).entries(4, 51, 52).state(4, 2, 51).done(), [snap(4, 50)])
    assert compare_logs(one, other).fork is not None
    assert compare_logs(other, one).fork is not None


# -- hostile sizes: bounded, and soon


def test_many_snapshot_records_are_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(wal, "MAX_SNAPSHOTS", 5)
    writer = cluster()
    for index in range(4, 8):  # with the one with which every log begins
        writer.snapshot(2, index)
    assert len(read_log(writer.done()).snapshot_records) == 5
    writer.snapshot(2, 8)
    with pytest.raises(FormatError, match="more than 5 snapshots"):
        read_log(writer.done())


def test_an_out_of_range_index_is_refused() -> None:
    assert read_log(cluster().snapshot(2, wal.MAX_INDEX).done()).last == Position(1, 3)
    with pytest.raises(FormatError, match=f"a snapshot has the index {wal.MAX_INDEX + 1}"):
        read_log(cluster().snapshot(2, wal.MAX_INDEX + 1).done())


def test_many_changes_are_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(wal, "MAX_CHANGES", 5)
    writer = cluster().change(2, 4, conf_change(1, 4)).change(2, 5, conf_change(1, 5))
    assert read_log(writer.done()).last == Position(2, 5)
    writer.change(2, 6, conf_change(1, 6))
    with pytest.raises(FormatError, match="more than 5 changes"):
        read_log(writer.done())


def test_huge_context_is_refused() -> None:
    data = add(4, "n" * (2 << 20))
    with pytest.raises(FormatError, match="bytes of JSON"):
        read_log(cluster().change(2, 4, data).done())


def test_huge_conf_state_is_refused() -> None:
    with pytest.raises(FormatError, match="a configuration of"):
        read_log(cluster().snapshot(2, 4, list(range(1, 50_000))).done())


@pytest.mark.long
def test_search_for_later_flushes_is_bounded(monkeypatch) -> None:
    """Behind a torn record, heads of records that each claim megabytes, so that each would have to be hashed."""
    start = cluster().entries(2, 4, 6).state(2, 1, 5).done()[0][1].rstrip(b"\0")
    start += bytes(-len(start) % 8)
    size = 6 << 20
    claim = (size - 64) // 8 * 8
    head = claim.to_bytes(8, "little") + b"\x08\x02\x10\xff\xff\xff\xff\x0f\x1a" + encode_varint(claim - 13)
    small = (16).to_bytes(8, "little") + b"\x08\x02\x10\xff\xff\xff\xff\x0f\x1a\x06......"
    block = small.ljust(24, b".") + head.ljust(24, b".")
    hashed, checksum = [], frames.crc32c

    def counted(data, crc):
        hashed.append(len(data))
        assert sum(hashed) <= frames._HASH_BUDGET
        return checksum(data, crc)

    monkeypatch.setattr(frames, "crc32c", counted)
    wal.try_read_log([(FIRST, start + bytes(512) + block * (2 * size // len(block)))])
    assert claim - 13 in hashed, "the search must reach these records"


@pytest.mark.parametrize("kind", [0, 1])
@pytest.mark.parametrize("term", [1, 127, 128, 2**63 - 1])
@pytest.mark.parametrize("index", [1, 127, 128, 2**40])
@pytest.mark.parametrize("payload", [None, b"", b"x", b"y" * 300])
@pytest.mark.parametrize("absent", [False, True])
def test_an_entry_without_a_type_field_is_parsed_on_the_fast_path(
    kind: int, term: int, index: int, payload: bytes | None, absent: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Up to 3.6 every number is written; 3.7 leaves a type of 0 out. Whatever is before and after is none of it."""
    numbers = [(0x08, kind)] if kind or not absent else []
    body = b"".join(bytes([tag]) + encode_varint(value) for tag, value in (*numbers, (0x10, term), (0x18, index)))
    if payload is not None:
        body += b"\x22" + encode_varint(len(payload)) + payload
    data = b"\x08\x10" + body + b"\x22\x01z"
    found = entries.parse_entry("x", data, 2, 2 + len(body))
    assert found[:3] == (kind, term, index)
    assert data[found[3] : found[4]] == (payload or b"")
    assert found == entries._parse_entry_slowly(body, "x", 2)
    if len(body) >= 6:
        monkeypatch.setattr(entries, "_parse_entry_slowly", None)
        assert entries.parse_entry("x", data, 2, 2 + len(body)) == found


NUMBER = st.one_of(st.integers(0, 300), st.integers(0, 2**64 - 1))
FIELD = st.builds(varint_field, st.integers(1, 5).filter(lambda number: number != 4), NUMBER)


@given(
    st.one_of(
        st.lists(FIELD, max_size=5),
        st.tuples(NUMBER, NUMBER, NUMBER).map(lambda row: [varint_field(n, each) for n, each in enumerate(row, 1)]),
    ),
    st.one_of(st.just(b""), st.binary(max_size=140).map(lambda payload: bytes_field(4, payload))),
    st.one_of(st.just(b""), FIELD),
    st.binary(max_size=4),
    st.binary(max_size=4),
)
def test_the_fast_and_slow_entry_parsers_agree(
    numbers: list[bytes], payload: bytes, more: bytes, before: bytes, after: bytes
) -> None:
    data = b"".join(numbers) + payload + more
    found = entries.parse_entry("x", before + data + after, len(before), len(before) + len(data))
    assert found == entries._parse_entry_slowly(data, "x", len(before))


@pytest.mark.parametrize(
    ("data", "read"),
    [
        (b"", (0, 0, 0)),
        (b"\x18\x05", (0, 0, 5)),
        (b"\x08\x01\x10\xff\xff\x01", (1, 32767, 0)),
        (b"\x08\x00\x08\x01\x18\x02", (1, 0, 2)),
        (b"\x08\x02\x10\x03\x28\x04\x22\x00", (2, 3, 0)),
        (b"\x28\x04\x10\x03\x18\x05\x22\x00", (0, 3, 5)),
    ],
)
def test_an_entry_with_omitted_fields_is_not_read_past_its_end(data: bytes, read: tuple[int, int, int]) -> None:
    for before, after in ((b"", b""), (b"\x10\x08\x10\x08\x10\x08", b""), (b"", b"\x18\x07")):
        found = entries.parse_entry("x", before + data + after, len(before), len(before) + len(data))
        assert found[:3] == read
        assert found[3] == found[4]


@pytest.mark.parametrize("term", [3072, 3096])
def test_a_term_whose_second_byte_resembles_a_field_tag_is_read_correctly(term: int) -> None:
    numbers = [varint_field(1, 0), varint_field(2, term), varint_field(3, 34)]
    data = b"".join(numbers) + bytes_field(4, b"x" * 33)
    assert entries.parse_entry("x", data, 0, len(data)) == (0, term, 34, len(data) - 33, len(data))


@pytest.mark.parametrize(
    "data", ["090010051805", "080011051805", "080010051905", "0800100518052300", "080010051805ff", "088010181805"]
)
def test_an_entry_with_wrong_wire_types_is_refused(data: str) -> None:
    """As etcd's own decoder has it."""
    with pytest.raises(FormatError):
        entries.parse_entry("x", bytes.fromhex(data), 0, len(data) // 2)


def asked_v2(path: bytes, value: bytes, method: bytes = b"PUT") -> bytes:
    return varint_field(1, 7) + bytes_field(2, method) + bytes_field(3, path) + bytes_field(4, value)


NAMED = b'{"name":"n2","clientURLs":["http://2"]}'
HEAD = bytes_field(100, varint_field(1, 7))


@pytest.mark.parametrize(
    ("data", "found"),
    [
        (asked_v2(b"/0/members/2/attributes", NAMED), Attributes(9, 2, 2, "n2", ("http://2",))),
        (bytes_field(2, asked_v2(b"/0/members/2/attributes", NAMED)), Attributes(9, 2, 2, "n2", ("http://2",))),
        (asked_v2(b"/0/version", b"3.4.0"), ClusterVersion(9, 2, "3.4.0")),
        (bytes_field(2, asked_v2(b"/0/version", b"3.4.0")), ClusterVersion(9, 2, "3.4.0")),
        (HEAD + bytes_field(1300, bytes_field(1, b"3.6.0")), ClusterVersion(9, 2, "3.6.0")),
        (HEAD + bytes_field(1301, varint_field(1, 7)), Attributes(9, 2, 7, "", ())),
        (HEAD + bytes_field(1302, b""), None),
        (asked_v2(b"/0/members/2/attributes", NAMED, b"GET"), None),
        (asked_v2(b"/0/members/2/raftAttributes", NAMED), None),
        (asked_v2(b"/1/0/members/2/attributes", NAMED), None),
        (asked_v2(b"/0/version/x", b"3.4.0"), None),
        (asked_v2(b"/1/key", b"/0/version"), None),
        (put("/0/version"), None),
    ],
)
def test_published_attributes_are_distinguished_from_client_writes(
    data: bytes, found: Attributes | ClusterVersion | None
) -> None:
    assert entries.parse_name_or_version_entry(data, 9, 2, source="x", base=0) == found


def test_attributes_that_etcd_never_publishes_are_refused() -> None:
    with pytest.raises(FormatError, match="a member's attributes are not an object"):
        entries.parse_name_or_version_entry(asked_v2(b"/0/members/2/attributes", b"[]"), 9, 2, source="x", base=0)


def test_numeric_fields_in_published_attributes_are_ignored() -> None:
    """3.6: ClusterMemberAttrSetRequest {1 id, 2 {1 name, 2 client URL}}; a number in those fields says nothing."""
    names = (
        bytes_field(1, b"n1")
        + varint_field(1, 5)
        + bytes_field(2, b"http://a")
        + varint_field(2, 5)
        + bytes_field(3, b"x")
    )
    request = bytes_field(1301, varint_field(1, 7) + bytes_field(2, names))
    data = bytes_field(100, varint_field(1, 7)) + request
    found = entries.parse_name_or_version_entry(data, 9, 2, source="x", base=0)
    assert found == Attributes(9, 2, 7, "n1", ("http://a",))


def test_a_rejected_re_add_does_not_change_a_members_removal_index() -> None:
    """Etcd refuses to add it again; such an entry stands in the log all the same."""
    changes: list[Change] = [
        ConfChange(3, 1, "add", 5, Member(5)),
        ConfChange(10, 2, "remove", 5),
        ConfChange(11, 2, "remove", 6),
        Attributes(12, 2, 5, "n5", ()),
        ConfChange(13, 2, "add", 5, Member(5)),
    ]
    roster = Roster(removed={4, 5})
    roster.removed_at[4] = 2
    assert removal_indexes_in_snapshot(roster, changes) == {4: 2, 5: 10}


def test_a_snapshot_of_a_later_term_supersedes_older_entries_after_it() -> None:
    """A leader has sent it: entries of an older term behind it were never decided."""
    writer = WalWriter().open().snapshot(1, 5).entries(2, 6, 9).snapshot(3, 5).state(3, 0, 5)
    assert read_log(writer.done(), [snap(3, 5)]).last == Position(3, 5)


# -- what clients have written, and where a log ends

PUBLISHED = (
    varint_field(1, 7)
    + bytes_field(2, b"PUT")
    + bytes_field(3, b"/0/members/1/attributes")
    + bytes_field(4, b'{"name":"n1"}')
)


@pytest.mark.parametrize(
    ("payloads", "last"),
    [
        ([put("k"), put("k")], 42),
        ([put("k"), b""], 41),
        ([put("k"), b"", PUBLISHED], 41),
        ([b"", put("k"), PUBLISHED], 42),
        ([b"", PUBLISHED], 0),
    ],
)
def test_the_last_write_ignores_etcds_internal_entries(payloads: list[bytes], last: int) -> None:
    writer = WalWriter().open().snapshot(2, 40)
    for index, payload in enumerate(payloads, 41):
        writer.entry(2, index, payload)
    assert read_log(writer.state(2, 1, 40).done(), [snap(2, 40)]).last_write == last


@pytest.mark.parametrize(("request_id", "forced"), [(0, True), (7, False)])
def test_a_removal_without_a_request_id_counts_as_forced(request_id: int, forced: bool) -> None:
    log = read_log(cluster().change(2, 4, conf_change(1, 3, request=request_id)).done())
    assert [change.forced for change in log.conf_changes_above_commit] == [forced]


def test_the_second_term_of_a_log_may_be_the_grafted_one() -> None:
    assert read_log(cluster().entries(2, 4, 6).done()).grafted == 4


def test_a_term_whose_beginning_was_not_read_is_not_called_grafted() -> None:
    writer = WalWriter().open().snapshot(2, 40).entries(3, 45, 46).state(3, 1, 46)
    assert read_log(writer.done(), [snap(2, 40)], partial=True).grafted == 0


def test_a_log_does_not_end_before_its_snapshot() -> None:
    """etcd skips the entries that the snapshot covers, wherever they stand."""
    writer = WalWriter().open().snapshot(2, 20).entries(2, 18, 19).state(2, 1, 20)
    assert read_log(writer.done(), [snap(2, 20)]).last == Position(2, 20)


def test_a_file_that_ends_right_behind_a_frame_has_lost_that_record() -> None:
    writer = cluster()
    cut = bytes(writer.segments[0][1]) + (40).to_bytes(8, "little")
    torn = read_log([(FIRST, cut)]).torn
    assert torn is not None
    assert torn.reason == "a record of 40 bytes runs over the end of the file"
    with pytest.raises(FormatError, match="runs over the end of the file: the log is damaged"):
        read_log([(FIRST, cut), writer.open(4).done()[1]])


def test_lost_entries_are_noticed_without_the_beginning_of_the_log_too() -> None:
    of_entries = cluster().open(11).entries(2, 11, 15).state(2, 1, 16)
    with pytest.raises(FormatError, match="commit is 16, but the log ends at 15"):
        read_log(of_entries.done()[1:], partial=True)
    of_a_record = cluster().open(11).snapshot(2, 15, voters=(1, 2, 3)).state(2, 1, 16)
    with pytest.raises(FormatError, match="commit is 16, but the log ends at 15"):
        read_log(of_a_record.done()[1:], by_record=True)


@pytest.mark.parametrize("term", [2, 3])
@pytest.mark.parametrize("damaged", [[], [(snap(3, 13)[0], b"rubbish")]])
def test_one_entry_missing_behind_a_good_snapshot_is_a_gap(term: int, damaged: list[tuple[str, bytes]]) -> None:
    writer = WalWriter().open().entries(2, 12, 14).snapshot(term, 10).state(term, 1, 10)
    with pytest.raises(FormatError, match="the entries start at 12, after the snapshot at 10: the log has a gap"):
        read_log(writer.done(), [snap(term, 10), *damaged])


def test_the_snapshot_record_of_a_restored_single_member_is_a_base() -> None:
    """`snapshot restore` writes an entry for each member, and a snapshot at the last of them."""
    writer = cluster(1).snapshot(1, 1, voters=(1,))
    log = read_log(writer.done(), by_record=True)
    assert (log.by_record, log.snapshot) == (True, Position(1, 1))


@pytest.mark.parametrize(("given", "times"), [("another.snap", 1), (snap(2, 15)[0], 2)])
def test_a_log_is_not_fetched_again_where_the_same_files_would_be_asked_for(given: str, times: int) -> None:
    segments = cluster().open(11).entries(2, 11, 20).state(2, 1, 20).done()[1:]
    asked: list[wal.Needed] = []

    def fetch(needed: wal.Needed) -> tuple[list[tuple[str, bytes]], list[tuple[str, bytes]]]:
        assert needed not in asked
        asked.append(needed)
        return segments, [(given, b"rubbish")]

    with pytest.raises(SnapshotUnusable):
        load_log({SECOND: 9}, {snap(2, index)[0]: 9 for index in (12, 15)}, fetch)
    assert len(asked) == times


def test_a_raised_term_is_written_without_a_vote_even_if_everything_is_committed():
    [(name, data)] = cluster().state(2, 3, 3).done()
    log = read_log([(name, data)])
    assert build_commit_advance_record(log, 2) is None
    append = build_commit_advance_record(log, 10**9)
    raised = read_log([(name, data[: append.offset] + append.data)])
    assert (raised.hard_state, raised.last) == (HardState(10**9, 0, 3), log.last)
