"""What comes from a node is read within bounds, and whatever is wrong with it is an error of ours that says what."""

import gzip
import json
import logging
import os
import random
import zlib
from dataclasses import replace

import pytest

from fleetrecover import bounds
from fleetrecover.errors import FormatError, Refused, Unreachable
from fleetrecover.etcd import wal
from fleetrecover.etcd.membership import MAX_STORE, parse_v2_store_members
from fleetrecover.etcd.wal import Needed
from fleetrecover.model import Host, Result
from fleetrecover.shell import probes, seed, snapshots
from fleetrecover.shell.base import TIMED_OUT, Probe
from fleetrecover.survey.reader import NodeReader
from fleetrecover.survey.wal import check_log_size
from fleetrecover.util import parsing
from fleetrecover.util.parsing import gunzip_bounded, load_json, parse_or_raise_format_error
from tests.etcd import fuzz
from tests.fakes.transport import FakeTransport
from tests.odd import answer


def test_a_fleetrecover_error_passes_through_unchanged() -> None:
    for error in (FormatError("x"), Refused("x"), Unreachable("etcd1", "x")):

        def raising(error: Exception = error) -> None:
            raise error

        with pytest.raises(type(error)) as caught:
            parse_or_raise_format_error("probe", raising)
        assert caught.value is error


@pytest.mark.parametrize(
    "error", [KeyError("a"), RecursionError(), MemoryError(), UnicodeDecodeError("x", b"", 0, 1, "y")]
)
def test_any_other_exception_becomes_a_format_error_with_a_logged_traceback(
    error: Exception, caplog: pytest.LogCaptureFixture
) -> None:
    def raising() -> None:
        raise error

    with caplog.at_level(logging.DEBUG, parsing.LOG.name), pytest.raises(FormatError, match=type(error).__name__):
        parse_or_raise_format_error("probe", raising)
    assert caplog.records[0].exc_info is not None


def test_a_keyboard_interrupt_passes_through() -> None:
    def raising() -> None:
        raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        parse_or_raise_format_error("probe", raising)


class TestJson:
    def test_valid_json_is_loaded_from_text_and_bytes(self) -> None:
        value = {"id": 2**64 - 1, "rate": 1.5, "deep": {"a": [{"b": {"c": [1]}}]}}
        assert load_json(json.dumps(value), "x") == value
        assert load_json(json.dumps(value).encode(), "x") == value

    @pytest.mark.parametrize(
        "text", ["NaN", "-Infinity", "[1e999]", "[-1e999]", "9" * 5000, "[", "", "\x00", "{'a': 1}"]
    )
    def test_invalid_json_and_non_finite_numbers_are_refused(self, text: str) -> None:
        with pytest.raises(FormatError, match="not JSON"):
            load_json(text, "x")

    def test_json_size_is_limited(self) -> None:
        with pytest.raises(FormatError, match="more than 10"):
            load_json(" " * 10 + "1", "x", limit=10)
        assert load_json(" " * 9 + "1", "x", limit=10) == 1

    def test_the_number_of_json_values_is_limited(self) -> None:
        """9 MB of `{}` took 227 MB."""
        assert load_json("[{},{}]", "x", values=4) == [{}, {}]
        with pytest.raises(FormatError, match="more than the limit of 3 values"):
            load_json("[{},{}]", "x", values=3)
        with pytest.raises(FormatError, match="values"):
            load_json(b"[" + b"{}," * bounds.JSON_VALUES + b"1]", "x")

    @pytest.mark.parametrize("depth", [bounds.JSON_DEPTH + 1, 900, 100_000])
    @pytest.mark.parametrize("pair", ["[]", '{"a":}'])
    def test_nesting_is_bounded(self, depth: int, pair: str) -> None:
        opening, closing = pair[:-1], pair[-1]
        with pytest.raises(FormatError, match="not JSON"):
            load_json(opening * depth + "1" + closing * depth, "x")
        fine = bounds.JSON_DEPTH - 1
        assert load_json(opening * fine + "1" + closing * fine, "x")

    def test_the_v2_store_is_bounded(self) -> None:
        assert MAX_STORE == bounds.STORE
        with pytest.raises(FormatError, match="values"):
            parse_v2_store_members(b'{"Root":[' + b"{}," * bounds.JSON_VALUES + b"{}]}", source="x")


class TestUnzipped:
    def test_gzip_data_within_the_limit_is_unpacked(self) -> None:
        assert gunzip_bounded(gzip.compress(b"abc" * 100), 300, "x") == b"abc" * 100
        assert gunzip_bounded(gzip.compress(b"abc"), 300, "x") == b"abc", "a piece past the end comes short"

    def test_a_bomb_is_not_unpacked(self) -> None:
        """204 kB made 105 MB for 80 bytes that were asked for."""
        with pytest.raises(FormatError, match="more than the 80 bytes"):
            gunzip_bounded(gzip.compress(bytes(10_000_000)), 80, "x")

    def test_truncated_or_invalid_gzip_data_is_refused(self) -> None:
        packed = gzip.compress(b"abc" * 100)
        for data in (packed[:-9], b"", b"x" * 30, zlib.compress(b"x")):
            with pytest.raises(FormatError, match="gzip"):
                gunzip_bounded(data, 300, "x")

    def test_database_ranges_are_limited_to_the_requested_size(self) -> None:
        probe = probes.read_byte_ranges("/db", [(0, 80), (4096, 80)])
        bomb = gzip.compress(bytes(1_000_000)).hex()
        sound = gzip.compress(bytes(80)).hex()
        assert probe.parse(answer(probe, f"{sound}\n{sound}\n".encode())) == [bytes(80)] * 2
        with pytest.raises(FormatError, match="80 bytes"):
            probe.parse(answer(probe, f"{sound}\n{bomb}\n".encode()))
        assert probe.command.most < 2 * bounds.MIB

    def test_a_segment_is_bounded_by_its_size(self) -> None:
        probe = probes.read_wal_file("/wal/0.wal")
        assert probe.parse(Result(probe.command, 0, gzip.compress(b"abc"), b"a warning\n100 3 gzip\n")) == b"abc"
        for header in (f"{bounds.SEGMENT + 1} 3", f"{bounds.SEGMENT * 4} {bounds.SEGMENT * 4}", "3 4", "-1 -1"):
            with pytest.raises(FormatError, match="not those of a WAL segment"):
                probe.parse(Result(probe.command, 0, b"", f"{header} raw\n".encode()))
        with pytest.raises(FormatError, match="more than the 3 bytes"):
            probe.parse(Result(probe.command, 0, gzip.compress(bytes(9_000_000)), b"100 3 gzip\n"))
        assert probe.command.most <= bounds.SEGMENT + bounds.MIB
        assert probes.read_wal_file("/snap/0.snap").command.most <= bounds.SNAP + bounds.MIB


def test_a_segment_reads_the_same_with_its_trailing_zeros_trimmed() -> None:
    """Torn, damaged or whole: what is said of it is the same as with all 64 MB, whatever its last record announces."""
    chance = random.Random(os.environ["FLEETRECOVER_SEED"])
    content = fuzz.wal_seed()
    size = 4 * bounds.ZEROS
    seen = set()
    for _ in range(100):
        broken = bytearray(content if chance.random() < 0.1 else fuzz.mutate(chance, content))
        if chance.random() < 0.3:  # a record was begun, and only its head got to the disk
            start = len(broken) & ~7
            broken[start:] = (chance.randrange(8, 8 * bounds.ZEROS) & ~7).to_bytes(8, "little")
            broken += chance.randbytes(chance.randrange(100))
        probe = probes.read_wal_file("/wal/0.wal")
        sent = bytes(broken) + bytes(bounds.ZEROS)
        cut = probe.parse(Result(probe.command, 0, sent, f"{size} {len(sent)} raw\n".encode()))
        said = [_read(data) for data in (bytes(broken).ljust(size, b"\0"), cut)]
        assert said[0] == said[1]
        seen.add(said[0].partition(" ")[0])
    assert seen == {"whole", "torn", "refused"}


def _read(data: bytes) -> str:
    """All but in which words it is bad: that a record runs over the end is not seen of one that is larger than what is held."""
    try:
        log = wal.read_log([("0000000000000000-0000000000000000.wal", data)], partial=True)
    except FormatError as error:
        return f"refused {error.source} {error.offset}"
    return f"whole {log}" if log.torn is None else f"torn {replace(log, torn=replace(log.torn, reason=''))}"


class TestLogSize:
    """A log that is larger than any of etcd's is not asked for at all."""

    def test_too_many_wal_segments_are_refused(self) -> None:
        names = tuple(f"{n}.wal" for n in range(bounds.LOG_SEGMENTS + 1))
        with pytest.raises(FormatError, match="257 segments"):
            check_log_size(Needed(names, None, 1), dict.fromkeys(names, 1))
        check_log_size(Needed(names[1:], None, 1), dict.fromkeys(names, 1))

    def test_an_oversized_wal_is_refused(self) -> None:
        check_log_size(Needed(("0.wal",), None, bounds.LOG), {"0.wal": 1})
        with pytest.raises(FormatError, match="bytes of WAL"):
            check_log_size(Needed(("0.wal",), None, bounds.LOG + 1), {"0.wal": 1})

    def test_an_oversized_segment_is_refused(self) -> None:
        check_log_size(Needed(("0.wal",), None, 1), {"0.wal": bounds.SEGMENT})
        with pytest.raises(FormatError, match="more than"):
            check_log_size(Needed(("0.wal",), None, 1), {"0.wal": bounds.SEGMENT + 1})


@pytest.mark.parametrize(
    ("probe", "code"),
    [
        (probes.read_wal_file("/f"), 1),
        (probes.read_byte_ranges("/f", [(0, 6)]), 1),
        (seed.fetch_ranges("/d", []), 1),
        (seed.read_and_hash_ranges("/d", [], []), 1),
        (probes.list_data_dir("/d"), TIMED_OUT),
        (probes.list_data_dir("/d"), 137),
    ],
)
def test_partial_output_of_a_failed_read_is_not_quoted_in_the_error(probe: Probe[object], code: int) -> None:
    reader = NodeReader(Host("etcd1", "10.0.0.1"), FakeTransport({}))
    _, problem = reader.try_parse(probe, Result(probe.command, code, b"a secret", b""))
    assert problem is not None and f"exit code {code}" in problem.message and "secret" not in problem.message


@pytest.mark.parametrize("huge", ["9" * 306, "-" + "9" * 306, "9" * 400], ids=["a float", "below zero", "no float"])
def test_an_oversized_number_is_a_format_error(huge: str) -> None:
    """Times 1,024, and divided for a person's eye, it ended the command."""
    for probe, said in (
        (probes.list_data_dir("/d"), f"real=/d\nfree={huge}\n"),
        (snapshots.list_snapshot_dir("/d"), f"real=/d\nfree={huge}\n"),
        (snapshots.read_file_size("/d"), huge),
    ):
        with pytest.raises(FormatError):
            probe.parse(Result(probe.command, 0, said.encode(), b""))
    with pytest.raises(FormatError, match="too large"):
        load_json(f"[{huge}]", "inspect")
    assert load_json(f"[{2**64}]", "inspect") == [2**64]
