"""A WAL is verified on its host, and only its outline travels. The cases of test_wal.py are read in both ways, too."""

import gzip
import os
import random
from contextlib import suppress

import pytest

from fleetrecover.errors import FormatError
from fleetrecover.etcd.log import compare_logs
from fleetrecover.etcd.outline import assemble_segment, cut_outline, find_offset_after_entry
from fleetrecover.etcd.requests import scan_wal_entries
from fleetrecover.etcd.wal import Bookmark, read_log
from fleetrecover.model import Host
from fleetrecover.shell import probes
from fleetrecover.survey.reader import NodeReader
from fleetrecover.survey.wal import read_remote_log
from fleetrecover.util.parsing import gunzip_bounded
from tests.etcd import both_ways, cases, fuzz
from tests.etcd.builders import renewing
from tests.etcd.writers import cluster, put
from tests.fakes.local import LocalTransport

SECRET = "a Secret's value"


class Node(LocalTransport):
    """Keeps what it has sent."""

    sent = b""

    def run(self, host, command, sent):
        result = super().run(host, command, sent)
        self.sent += result.stdout
        return result

    def read(self, directory, segments, mark=None):
        files = [probes.WalFile(str(directory / name), (directory / name).write_bytes(data)) for name, data in segments]
        self.sent = b""
        return read_remote_log(NodeReader(Host("n1", "127.0.0.1"), self), files, mark)


def busy(count, size=2000):
    """Return a WAL with values that do not compress, and a hard state after each."""
    writer, dice = cluster(), random.Random(1)
    for index in range(4, 4 + count):
        writer.entry(2, index, put("k", SECRET + dice.randbytes(dice.randrange(size)).hex())).state(2, 1, index - 1)
    return writer


def flipped(data, *offsets, bit=1):
    changed = bytearray(data)
    for offset in offsets:
        changed[offset] ^= bit
    return bytes(changed)


def test_values_stay_on_the_node(tmp_path):
    node, segments = Node(), busy(3000).entry(2, 3004, put("large", SECRET * 90_000)).state(2, 1, 3004).done()
    assert node.read(tmp_path, segments) == read_log(segments)
    assert len(node.sent) < 3000 * 10 + 10_000
    assert SECRET.encode() not in gunzip_bounded(node.sent, 1 << 20, "outline") + node.sent


@pytest.mark.parametrize("perl", ["exit 127", "printf half; echo 'Out of memory!' >&2; exit 1"])
@pytest.mark.parametrize("count", [1, 2])
def test_a_node_whose_perl_fails_sends_the_segments(tmp_path, perl, count):
    (tmp_path / "perl").write_text(f"#!/bin/sh\n{perl}\n")
    (tmp_path / "perl").chmod(0o755)
    node, segments = Node(path=f"{tmp_path}:{os.environ['PATH']}"), in_segments(count).done()
    assert node.read(tmp_path, segments) == read_log(segments)
    assert len(node.sent) > 50 * 500


def test_an_outline_continues_from_a_bookmark(tmp_path):
    node, writer, mark = Node(), busy(3000).entries(2, 3004, 3005), Bookmark()
    node.read(tmp_path, writer.done(), mark)
    first = len(node.sent)
    segments = writer.entries(3, 3004, 3020).state(3, 1, 3020).done()
    assert node.read(tmp_path, segments, mark) == read_log(segments)
    assert len(node.sent) < first / 3


def outline_of(directory, writer):
    [(name, data)] = writer.done()
    (directory / name).write_bytes(data)
    return name, data, NodeReader(Host("n1", "127.0.0.1"), Node()).read(probes.read_wal_outline(str(directory / name)))


def test_an_outline_is_cut_only_behind_its_runs(tmp_path):
    name, data, outline = outline_of(tmp_path, busy(300))
    end = read_log([(name, data)]).tail.offset
    assert read_log([(name, cut_outline(outline, end, bytes(8)))]) == read_log([(name, data[:end] + bytes(8))])
    assert cut_outline(outline, end // 2, b"") is None


def test_an_outline_tells_about_where_an_entry_ends_also_if_it_was_overwritten(tmp_path):
    name, data, outline = outline_of(tmp_path, busy(300).entry(3, 303, put("k", "again")).state(3, 1, 303))
    for _, term, index, _, end in scan_wal_entries(name, data):
        found = find_offset_after_entry(outline, term, index)
        assert found is None if index < 4 else end <= (found or 0) < end + len(data) // 20, (term, index)


def in_segments(count):
    """Return a WAL of that many segments, each with 50 entries."""
    writer = busy(50)
    for first in range(54, 4 + 50 * count, 50):
        writer.open(first).entries(2, first, first + 49).state(2, 1, first + 49)
    return writer


@pytest.mark.parametrize("count", [2, 3, 4])
def test_segments_that_are_outlined_two_at_a_time_give_the_same_log(tmp_path, count):
    node, segments = Node(), in_segments(count).done()
    assert len(segments) == count
    assert node.read(tmp_path, segments) == read_log(segments)
    assert SECRET.encode() not in node.sent


def test_two_outlines_continue_from_a_bookmark(tmp_path):
    node, mark = Node(), Bookmark()
    node.read(tmp_path, in_segments(2).done(), mark)
    segments = in_segments(4).done()
    assert node.read(tmp_path, segments, mark) == read_log(segments)


@pytest.mark.parametrize("damaged", [0, 1])
@pytest.mark.parametrize("offset", [3, 400])
def test_damage_in_either_of_two_outlined_segments_is_judged_alike(tmp_path, damaged, offset):
    segments = in_segments(2).done()
    name, data = segments[damaged]
    segments[damaged] = name, flipped(data, offset)
    with pytest.raises(FormatError) as whole:
        read_log(segments)
    with pytest.raises(FormatError) as outlined:
        Node().read(tmp_path, segments)
    assert str(outlined.value) == str(whole.value)


def test_a_diverged_entry_is_found(tmp_path):
    one, other = (busy(50).entry(2, 54, put("k", value)).entries(2, 55, 99).done() for value in "ab")
    ours = Node().read(tmp_path, one)
    assert compare_logs(ours, Node().read(tmp_path, other)).fork.index == 54
    assert compare_logs(ours, read_log(other)).fork.index == 54
    assert compare_logs(ours, read_log(one)).fork is None


@pytest.mark.slow
@pytest.mark.parametrize("bit", [1, 0x80])
def test_damage_in_any_byte_of_a_record_is_judged_alike(bit):
    writer = busy(6, size=2)
    [(name, data)] = writer.done()
    for offset in range(writer.offsets[-6], writer.offsets[-4]):
        both_ways.compare([(name, flipped(data, offset, bit=bit))])


@pytest.mark.parametrize("records", [[-4], [-1000], [-2990], [-1000, -1002]])
def test_a_flipped_bit_in_a_long_log_is_found_and_two_do_not_cancel(records):
    writer = busy(1500)
    [(name, data)] = writer.done()
    offsets = [data.index(SECRET.encode(), writer.offsets[each]) for each in records]
    with pytest.raises(FormatError, match="checksum"):
        both_ways.read_log([(name, flipped(data, *offsets))])


@pytest.mark.parametrize("overwritten", [False, True])
def test_the_last_committed_renewals_arrive(overwritten):
    writer = renewing(*range(1000, 1500)).state(2, 1, 203)
    if overwritten:
        writer.entries(3, 204, 600).state(3, 2, 600).entries(3, 601, 602)
    assert 1190 < both_ways.read_log(writer.done()).renewed < 1200


@pytest.mark.long
@pytest.mark.parametrize("version", cases.VERSIONS)
def test_the_recorded_logs_of_real_members_read_alike(version):
    runs = 0
    for archive in (cases.FIXTURES / version).glob("*.tar.xz"):
        for member in cases.directories(version, archive.name.removesuffix(".tar.xz")).values():
            segments = sorted(each for each in member.wal.items() if each[0].endswith(".wal"))
            both_ways.compare(segments, [each for each in member.snap.items() if each[0].endswith(".snap")])
            runs = runs or sum(len(both_ways.outlined(data).runs) for _, data in segments)
    assert runs, "this version's entries are sent whole"


@pytest.mark.slow
@pytest.mark.parametrize("spoil", [fuzz.mutate, fuzz.reseal])
def test_random_damage_is_judged_alike(spoil):
    dice, [(name, data)] = random.Random(1), busy(30, size=20).done()
    for _ in range(150):
        both_ways.compare([(name, spoil(dice, data))])


def test_a_malformed_outline_is_an_error_and_never_a_shorter_log(tmp_path):
    node, dice, [(name, data)] = Node(), random.Random(1), busy(30).done()
    reached = node.read(tmp_path, [(name, data)]).tail.offset
    items = gzip.decompress(node.sent)
    for size in range(len(items)):
        with pytest.raises(FormatError, match="malformed"):
            assemble_segment(items[:size], reached, b"", name)
    for _ in range(300):
        with suppress(FormatError):  # but no other exception
            read_log([(name, assemble_segment(fuzz.mutate(dice, items), reached, b"", name))])
