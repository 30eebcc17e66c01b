"""The database's pages, and what of it is believed."""

import io
import struct
from collections.abc import Callable, Sequence

import pytest

from fleetrecover.errors import FormatError
from fleetrecover.etcd import bbolt, pages as _pages, snapshot
from fleetrecover.etcd.pages import fnv64a, parse_meta, read_meta, run_read_plan
from fleetrecover.etcd.stored_keys import count_existing_keys
from tests.etcd.writers import DbWriter, bytes_field, etcd_db, revision, varint_field


class Recorder:
    """A reader of bytes that counts the batches."""

    def __init__(self, data: bytes) -> None:
        self.data = data
        self.batches: list[Sequence[tuple[int, int]]] = []

    def __call__(self, ranges: Sequence[tuple[int, int]]) -> list[bytes]:
        self.batches.append(ranges)
        return [self.data[offset : offset + size] for offset, size in ranges]


@pytest.mark.sampled(first=22)
@pytest.mark.parametrize("inline", [True, False])
@pytest.mark.parametrize("page_size", [4096, 16384, 65536])
@pytest.mark.parametrize("keys", [0, 1, 50, 5000])
def test_database_facts_are_read_for_each_page_size_and_layout(inline: bool, page_size: int, keys: int) -> None:
    read = Recorder(etcd_db(keys, 12, inline=inline, page_size=page_size))
    facts = bbolt.read_db_facts(read)
    assert facts.page_size == page_size
    assert facts.txid == 7
    assert facts.consistent_index == 12
    assert facts.term == 3
    assert facts.revision == max(1, keys + 1)
    assert facts.compact_revision == -1
    assert facts.conf_state is not None
    assert facts.conf_state.voters == (1,)
    assert [(member.id, member.name) for member in facts.members] == [(1, "n1")]
    assert facts.removed == {2}
    assert facts.alarms == (bbolt.Alarm(1, "NOSPACE"),)
    assert not facts.auth_enabled
    assert facts.stable
    assert len(read.batches) <= 5
    assert bbolt.read_db_facts(read, count_keys=True).keys == keys


@pytest.mark.parametrize("below", [2, 7, 1 << 30], ids=["a deep tree", "a tree", "a flat one"])
@pytest.mark.parametrize("keys", [0, 1, 3000])
def test_the_last_writes_are_found_in_a_tree_of_any_depth(below: int, keys: int) -> None:
    """And those between two revisions, of which the first and the last are among them."""
    rows = {revision(n, sub, n % 7 == 0): b"%d" % n * 9 for n in range(2, keys + 2) for sub in (0, 1)}
    no_write = {revision(3000, 1) + b"tt": b"", b"\x00" * 16 + b"x": b""}
    content = {b"key": rows | no_write, b"auth": {revision(1): b""}, b"lease": {b"1": b""}, b"meta": {}}
    data = DbWriter(below=below).build(content)
    read = Recorder(data)
    last = run_read_plan(bbolt.plan_write_digests_read("db"), read)
    assert [*last] == [key[:17] for key in sorted(rows)[-len(last) :]]
    assert len(last) == len(rows) or len(last) > 500
    assert sum(len(each) for each in read.batches) < 500, "however many there are, few pages are read"
    for first, end in ((2, 2), (40, 49), (2900, 2900), (2999, 9999)):
        found = run_read_plan(bbolt.plan_write_digests_read("db", revision(first), revision(end, 1)), read)
        assert [*found] == [key[:17] for key in sorted(rows) if revision(first) <= key[:17] <= revision(end, 1)]
        assert found.items() <= last.items() or min(found) < min(last)


def test_of_large_values_only_the_last_ones_are_read() -> None:
    """What is taken from a node is bounded, whatever its database claims."""
    rows = {revision(n): b"x" * 20_000 for n in range(2, 12)}
    data = DbWriter().build({b"key": rows, b"meta": {}})
    assert len(run_read_plan(bbolt.plan_write_digests_read("db"), Recorder(data))) == 10
    # four pages behind the first one of each
    plan = _pages.plan_key_rows_read("db", revision(2), revision(11), max_bytes=3 * 4 * 4096)
    assert [key for key, _ in run_read_plan(plan, Recorder(data))] == [revision(n) for n in (9, 10, 11)]


def test_for_one_write_only_its_own_pages_are_read() -> None:
    """One at each level, wherever it stands in its page: the first and the last key of a page are among these."""
    rows = {revision(n): b"x" * 90 for n in range(2, 302)}
    writer = DbWriter(inline=False, below=3)
    data = writer.build({b"key": rows, b"meta": {}})
    levels = deepest(writer)
    for key in rows:
        read = Recorder(data)
        assert [*run_read_plan(bbolt.plan_write_digests_read("db", key, key), read)] == [key]
        assert [len(batch) for batch in read.batches] == [6, 1, *[1] * levels]


def deepest(writer: DbWriter) -> int:
    """How many levels the tree of the keys has, where every bucket has pages of its own: branches are made from below."""
    branches = {page: content for page, content in writer.pages.items() if content[8:10] == b"\x01\0"}
    levels, page = 1, max(branches)
    while page in branches:
        levels, page = levels + 1, struct.unpack_from("<Q", branches[page], 24)[0]
    return levels


def test_the_tree_depth_limit_is_exact(monkeypatch: pytest.MonkeyPatch) -> None:
    writer = DbWriter(inline=False, below=2)
    data = writer.build({b"key": {revision(n): b"x" * 400 for n in range(2, 102)}, b"meta": {}})
    levels = deepest(writer)
    assert levels > 3
    reads: dict[str, Callable[[], object]] = {
        "the last revision": lambda: bbolt.read_db_facts(Recorder(data)).revision,
        "the last writes": lambda: max(run_read_plan(bbolt.plan_write_digests_read("db"), Recorder(data))),
        "all keys": lambda: len(list(dict(bbolt.walk_buckets(Recorder(data)))[b"key"])),
    }
    monkeypatch.setattr(_pages, "MAX_DEPTH", levels)
    assert [read() for read in reads.values()] == [101, revision(101), 100]
    monkeypatch.setattr(_pages, "MAX_DEPTH", levels - 1)
    for read in reads.values():
        with pytest.raises(FormatError, match=f"more than {levels - 1} levels deep"):
            read()


def test_an_oversized_metadata_bucket_is_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    gone = {format(number, "x").encode(): b"removed" for number in range(1, 500)}
    writer = DbWriter(inline=False)
    data = writer.build({b"key": {}, b"meta": {}, b"members_removed": gone})
    [branch] = [content for content in writer.pages.values() if content[8:10] == b"\x01\0"]
    [leaves] = struct.unpack_from("<H", branch, 10)
    for limit, most, said in (("MAX_PAGES", leaves + 1, "pages"), ("MAX_NODE", leaves * 4096, "bytes")):
        with monkeypatch.context() as patch:
            patch.setattr(_pages, limit, most)
            assert len(bbolt.read_db_facts(Recorder(data)).removed) == 499
            patch.setattr(_pages, limit, most - 1)
            with pytest.raises(FormatError, match=f"more than {most - 1} {said} that should be small"):
                bbolt.read_db_facts(Recorder(data))


def test_excessive_or_truncated_overflow_pages_are_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    data = DbWriter().build({b"key": {revision(9): b"x" * 30_000}, b"meta": {}})
    monkeypatch.setattr(_pages, "MAX_NODE", 7 * 4096)
    assert bbolt.read_db_facts(Recorder(data)).revision == 9
    monkeypatch.setattr(_pages, "MAX_NODE", 7 * 4096 - 1)
    with pytest.raises(FormatError, match="claims 7 overflow pages"):
        bbolt.read_db_facts(Recorder(data))
    monkeypatch.undo()

    def cut(ranges: Sequence[tuple[int, int]]) -> list[bytes]:
        return [data[at : at + size - (size > 4096)] for at, size in ranges]

    with pytest.raises(FormatError, match="overflow pages are cut off by the end of the file"):
        bbolt.read_db_facts(cut)


def test_overlapping_overflow_pages_are_refused() -> None:
    """Each says that it reaches to the file's end: none does alone, and all of them cannot."""
    writer = DbWriter(inline=False)
    gone = {format(number, "x").encode(): b"removed" for number in range(1, 900)}
    data = bytearray(writer.build({b"key": {}, b"meta": {}, b"members_removed": gone}))
    pages = read_meta(Recorder(bytes(data))).high_water
    for page, content in writer.pages.items():
        if b"removed" in content[:4096] and content[8:10] == b"\x02\0":
            struct.pack_into("<I", data, page * 4096 + 12, pages - page - 1)
    with pytest.raises(FormatError, match="pages overlap"):
        bbolt.read_db_facts(Recorder(bytes(data)))


@pytest.mark.parametrize(
    ("at", "form", "value", "said"),
    [
        (10, "H", 0, "a branch page without children"),
        (20, "I", 4096 - 16, ""),  # up to the page's last byte
        (20, "I", 4096 - 15, "an element reaches over the end of its page"),
        (16, "I", 4096, "an element reaches over the end of its page"),
    ],
)
def test_a_damaged_branch_page_of_the_key_bucket_is_a_format_error(at: int, form: str, value: int, said: str) -> None:
    """How many it has; the first one's length and place. The first key is moved to where it begins at the element itself."""
    writer = DbWriter(inline=False)
    data = bytearray(writer.build({b"key": {revision(n): b"x" * 100 for n in range(2, 200)}, b"meta": {}}))
    [branch] = [page * 4096 for page, content in writer.pages.items() if content[8:10] == b"\x01\0"]
    if at == 20:
        struct.pack_into("<I", data, branch + 16, 0)
    struct.pack_into(f"<{form}", data, branch + at, value)
    if said:
        with pytest.raises(FormatError, match=said):
            run_read_plan(bbolt.plan_write_digests_read("db"), Recorder(bytes(data)))
    else:
        assert max(run_read_plan(bbolt.plan_write_digests_read("db"), Recorder(bytes(data)))) == revision(199)


def test_a_deletion_differs_from_a_put_at_the_same_revision() -> None:
    one, other = (
        run_read_plan(
            bbolt.plan_write_digests_read("db"), Recorder(DbWriter().build({b"key": {key: b"x"}, b"meta": {}}))
        )
        for key in (revision(5), revision(5, tombstone=True))
    )
    assert one.keys() == other.keys()
    assert one != other


def test_values_on_overflow_pages_are_read() -> None:
    data = DbWriter().build({b"key": {revision(9, 1, True): b"x" * 30_000}, b"meta": {b"consistent_index": bytes(8)}})
    assert bbolt.read_db_facts(Recorder(data)).revision == 9
    assert snapshot.compute_snapshot_status(io.BytesIO(data)).total_keys == 2


def test_compaction_of_everything_keeps_the_revision() -> None:
    data = DbWriter().build(
        {b"key": {}, b"meta": {b"finishedCompactRev": revision(40), b"scheduledCompactRev": revision(41)}}
    )
    facts = bbolt.read_db_facts(Recorder(data))
    assert (facts.revision, facts.compact_revision, facts.scheduled_compact_revision) == (40, 40, 41)


@pytest.mark.parametrize(
    ("value", "enabled"),
    [
        (b'{"target-version":"3.4.0","enabled":true}', True),
        (b'{"target-version":"","enabled":false}', False),
        (b"", False),
    ],
)
def test_an_enabled_downgrade_is_read(value: bytes, enabled: bool) -> None:
    """As 3.5.16 writes it (membership.DowngradeInfo)."""
    data = DbWriter().build({b"key": {}, b"meta": {}, b"cluster": {b"clusterVersion": b"3.5.0", b"downgrade": value}})
    facts = bbolt.read_db_facts(Recorder(data))
    assert (bool(facts.downgrade), facts.cluster_version) == (enabled, "3.5.0")


@pytest.mark.parametrize(
    ("member", "kind", "alarm"),
    [(7, 2, bbolt.Alarm(7, "CORRUPT")), (2, 1, bbolt.Alarm(2, "NOSPACE")), (7, 9, bbolt.Alarm(7, "9"))],
)
def test_an_alarm_is_read_with_its_member_and_type(member: int, kind: int, alarm: bbolt.Alarm) -> None:
    raised = {varint_field(1, member) + varint_field(2, kind): b""}
    data = DbWriter().build({b"key": {}, b"meta": {}, b"alarm": raised})
    assert bbolt.read_db_facts(Recorder(data)).alarms == (alarm,)


GOOD = {"flags": 4, "magic": 0xED0CDAED, "version": 2, "size": 4096, "root": 2, "high": 3}
MOST = (1 << 62) // 4096


@pytest.mark.parametrize(
    ("change", "said"),
    [
        ({}, ""),
        ({"high": MOST}, ""),
        ({"flags": 2}, "not a meta page"),
        ({"magic": 7}, "not a meta page"),
        ({"version": 3}, "version 3 is not known"),
        ({"size": 4095}, "invalid values"),
        ({"root": 1}, "invalid values"),
        ({"root": 3}, "invalid values"),
        ({"high": MOST + 1}, "invalid values"),
    ],
)
def test_an_implausible_meta_page_is_refused_despite_a_valid_checksum(change: dict[str, int], said: str) -> None:
    """Its checksum matches each time: whoever damaged it may have made that, too."""
    one = GOOD | change
    body = struct.pack("<IIIIQQQQQ", one["magic"], one["version"], one["size"], 0, one["root"], 0, 2, one["high"], 7)
    page = struct.pack("<QHHI", 0, one["flags"], 0, 0) + body + struct.pack("<Q", fnv64a(body))
    if not said:
        assert parse_meta(page, source="db", offset=0).high_water == one["high"]
        return
    with pytest.raises(FormatError, match=said):
        parse_meta(page, source="db", offset=0)


@pytest.mark.parametrize(
    ("inline", "at", "form", "value", "said"),
    [
        # the header of the root page: its id, what it is, how many elements, how many more pages
        (True, 0, "Q", 3, "identifies itself as page 3"),
        (True, 8, "H", 0x10, "neither branch nor leaf, its flags are 0x10"),
        (True, 10, "H", 65535, "claims 65535 elements, more than fit"),
        (True, 12, "I", 9, "claims 9 overflow pages"),
        # the first element, a bucket: whether it is one, where it begins, the length of its name and of its value
        (True, 16, "I", 0, "a key is outside any bucket"),
        (True, 20, "I", 1 << 20, "an element reaches over the end of its page"),
        (True, 28, "I", 1 << 20, "an element reaches over the end of its page"),
        (True, 28, "I", 15, "a bucket's header is cut off"),
        (True, 28, "I", 31, "an inline bucket is cut off"),
        # its value: the page of its own root, or an inline page
        (False, "value", "Q", 99, "page 99 is outside of the file's"),
        (False, "value", "Q", 1, "page 1 is outside of the file's"),
        (True, "value+24", "H", 1, "an inline bucket is not a leaf"),
    ],
)
def test_a_damaged_page_is_a_format_error(inline: bool, at: int | str, form: str, value: int, said: str) -> None:
    data = bytearray(etcd_db(inline=inline))
    root = read_meta(Recorder(bytes(data))).root * 4096
    position, name = struct.unpack_from("<II", data, root + 20)
    place = at if isinstance(at, int) else 16 + position + name + int(at.partition("+")[2] or 0)
    struct.pack_into(f"<{form}", data, root + place, value)
    with pytest.raises(FormatError, match=said):
        for _, pairs in bbolt.walk_buckets(Recorder(bytes(data))):
            list(pairs)
    if "outside any" in said:  # it is no bucket of alarms, then
        assert bbolt.read_db_facts(Recorder(bytes(data))).alarms == ()
        return
    with pytest.raises(FormatError, match=said):
        bbolt.read_db_facts(Recorder(bytes(data)))


@pytest.mark.parametrize(
    ("at", "form", "value", "said"),
    [
        (None, "", 0, ""),
        (10, "H", 0, "a branch page without children"),
        (10, "H", 400, "claims 400 elements, more than fit"),
        (10, "H", 255, "the page references form a cycle"),  # they would fit, if they had no names
        (24, "Q", "itself", "the page references form a cycle"),
        (24, "Q", "the next", "the page references form a cycle"),
    ],
)
def test_a_multi_page_metadata_bucket_is_read_completely_or_refused(
    at: int | None, form: str, value: int | str, said: str
) -> None:
    """`at`: in its branch page, how many children it has, and which the first one is."""
    gone = {format(number, "x").encode(): b"removed" for number in range(1, 500)}
    writer = DbWriter(inline=False)
    data = bytearray(writer.build({b"key": {}, b"meta": {}, b"members_removed": gone}))
    [branch] = [page for page, content in writer.pages.items() if content[8:10] == b"\x01\0"]
    if at is not None:
        [following] = struct.unpack_from("<Q", data, branch * 4096 + 40)
        told = {"itself": branch, "the next": following}.get(str(value), value)
        struct.pack_into(f"<{form}", data, branch * 4096 + at, told)
        with pytest.raises(FormatError, match=said):
            bbolt.read_db_facts(Recorder(bytes(data)))
        with pytest.raises(FormatError, match=said):
            for _, pairs in bbolt.walk_buckets(Recorder(bytes(data))):
                list(pairs)
        return
    assert bbolt.read_db_facts(Recorder(bytes(data))).removed == frozenset(range(1, 500))
    assert {name: len(list(pairs)) for name, pairs in bbolt.walk_buckets(Recorder(bytes(data)))} == {
        b"key": 0,
        b"members_removed": 499,
        b"meta": 0,
    }


def stored(**buckets: dict[bytes, bytes]) -> bbolt.DbFacts:
    whole: dict[bytes, dict[bytes, bytes]] = {b"key": {}, b"meta": {}}
    return bbolt.read_db_facts(
        Recorder(DbWriter().build(whole | {name.encode(): rows for name, rows in buckets.items()}))
    )


@pytest.mark.parametrize(
    ("bucket", "row", "said"),
    [
        ("meta", (b"consistent_index", b"1234567"), "consistent_index has 7 bytes, not 8"),
        ("meta", (b"finishedCompactRev", bytes(17)), "finishedCompactRev is not a revision"),
        ("key", (revision(1) + b"tt", b""), "the last key is not a revision"),
        ("meta", (b"confState", b"[]"), "confState is not an object"),
        ("meta", (b"confState", b'{"voters":{"1":1}}'), "confState's voters is not a list of ids"),
        ("meta", (b"confState", b'{"learners":["1"]}'), "confState's learners is not a list of ids"),
        ("meta", (b"confState", b'{"learners":1}'), "confState's learners is not a list of ids"),
        ("members", (b"1", b"[]"), "a member is not an object"),
        ("cluster", (b"downgrade", b"[1]"), "the downgrade is not an object"),
    ],
)
def test_content_that_etcd_never_writes_is_refused(bucket: str, row: tuple[bytes, bytes], said: str) -> None:
    with pytest.raises(FormatError, match=said):
        stored(**{bucket: dict([row])})


def test_a_new_database_gives_default_facts() -> None:
    facts = stored()
    assert (facts.revision, facts.consistent_index, facts.term, facts.conf_state) == (1, 0, None, None)
    assert (facts.compact_revision, facts.scheduled_compact_revision, facts.downgrade) == (-1, -1, "")
    assert facts.size % 4096 == 0 and facts.size > 4 * 4096
    leads = {b"downgrade": b'{"target-version":"3.4.0","enabled":true}'}
    assert stored(cluster=leads).downgrade == "3.4.0"
    assert stored(cluster={b"downgrade": b'{"enabled":true}'}).downgrade == "unknown"
    for missing in (b"key", b"meta"):
        with pytest.raises(FormatError, match="it has no buckets `meta` and `key`"):
            bbolt.read_db_facts(Recorder(DbWriter().build({missing: {}})))


def test_older_meta_counts_when_the_newer_is_damaged() -> None:
    data = bytearray(etcd_db())
    assert bbolt.read_db_facts(Recorder(bytes(data))).txid == 7
    data[4096 + 40] ^= 1
    assert bbolt.read_db_facts(Recorder(bytes(data))).txid == 6
    data[40] ^= 1
    with pytest.raises(FormatError, match="checksum"):
        bbolt.read_db_facts(Recorder(bytes(data)))


def test_first_meta_damaged_page_size_is_found_from_the_second() -> None:
    data = bytearray(etcd_db(page_size=16384))
    data[:100] = bytes(100)
    assert bbolt.read_db_facts(Recorder(bytes(data))).page_size == 16384


def test_a_truncated_database_is_a_format_error() -> None:
    data = etcd_db(500)
    with pytest.raises(FormatError, match="cut off"):
        bbolt.read_db_facts(Recorder(data), size=len(data) - 4096)
    with pytest.raises(FormatError, match="cut off"):
        bbolt.read_db_facts(Recorder(data[:-4096]))


def test_a_bbolt_database_of_another_program_is_refused() -> None:
    data = DbWriter().build({b"services": {b"a": b"b"}})
    with pytest.raises(FormatError, match="not etcd's"):
        bbolt.read_db_facts(Recorder(data))


@pytest.mark.parametrize("data", [b"", bytes(70_000), b"\xff" * 70_000, b"SQLite format 3\0" * 5000])
def test_a_file_that_is_no_database_is_refused(data: bytes) -> None:
    with pytest.raises(FormatError):
        bbolt.read_db_facts(Recorder(data))


def test_a_page_cycle_is_a_format_error() -> None:
    writer = DbWriter(inline=False)
    data = bytearray(writer.build({b"key": {revision(n): b"x" * 100 for n in range(500)}, b"meta": {}}))
    branch = next(page for page, content in writer.pages.items() if content[8:10] == b"\x01\0")
    head, count = branch * 4096, int.from_bytes(data[branch * 4096 + 10 : branch * 4096 + 12], "little")
    for element in range(count):
        struct.pack_into("<Q", data, head + 16 + 16 * element + 8, branch)
    with pytest.raises(FormatError, match="overlap"):
        bbolt.read_db_facts(Recorder(bytes(data)))
    with pytest.raises(FormatError, match=r"cycle|overlap"):
        snapshot.compute_snapshot_status(io.BytesIO(bytes(data)))


@pytest.mark.parametrize(
    ("at", "form", "said"), [(10, "<H", "claims 65535 elements"), (12, "<I", "claims 4 overflow pages")]
)
def test_the_last_key_page_may_not_overflow_past_the_end_of_the_database(at: int, form: str, said: str) -> None:
    """Only that page tells the revision. Its overflow may reach up to the last page, and not to the one behind."""
    writer = DbWriter(inline=False)
    data = bytearray(writer.build({b"key": {revision(n): b"x" * 100 for n in range(500)}, b"meta": {}}))
    pages = read_meta(Recorder(bytes(data)), "").high_water
    last = max(page for page, content in writer.pages.items() if content[8:10] == b"\x02\0" and b"x" * 100 in content)
    struct.pack_into(form, data, last * 4096 + at, 65535 if form == "<H" else pages - last)
    with pytest.raises(FormatError, match=said):
        bbolt.read_db_facts(Recorder(bytes(data)), count_keys=False)


def test_a_concurrent_write_causes_a_reread_or_marks_the_facts_unstable() -> None:
    one, other = etcd_db(consistent_index=5), bytearray(etcd_db(consistent_index=6))
    writer = DbWriter()
    (root,) = struct.unpack_from("<Q", other, 4096 + 32)
    (high,) = struct.unpack_from("<Q", other, 4096 + 56)
    later = writer.meta(1, root, high, 9)
    other[4096 : 4096 + len(later)] = later
    calls = 0

    def changing(ranges: Sequence[tuple[int, int]]) -> list[bytes]:
        nonlocal calls
        calls += 1
        data = one if calls == 1 else bytes(other)
        return [data[offset : offset + size] for offset, size in ranges]

    facts = bbolt.read_db_facts(changing)
    assert (facts.consistent_index, facts.txid, facts.stable) == (6, 9, True)
    calls = 0
    assert not bbolt.read_db_facts(changing, attempts=1).stable


def test_a_reader_returning_too_few_ranges_is_a_format_error() -> None:
    with pytest.raises(FormatError, match="ranges, expected"):
        bbolt.read_db_facts(lambda ranges: [])


def test_a_damaged_inline_bucket_is_reported_without_a_page_offset() -> None:
    head = struct.Struct("<QQQHHI")
    data = etcd_db().replace(head.pack(0, 0, 0, 0x02, 3, 0), head.pack(0, 0, 0, 0x02, 999, 0))
    with pytest.raises(FormatError, match=r"^db: the page claims 999 elements"):
        bbolt.read_db_facts(Recorder(data))


@pytest.mark.parametrize("inline", [True, False])
def test_a_damaged_element_is_reported_with_its_offset_unless_inline(inline: bool) -> None:
    data = bytearray(DbWriter(inline=inline).build({b"key": {}, b"meta": {b"only": b"one"}}))
    element = data.index(b"onlyone") - 16
    struct.pack_into("<I", data, element + 12, 9999)
    with pytest.raises(FormatError, match="reaches over the end") as caught:
        bbolt.read_db_facts(Recorder(bytes(data)))
    assert caught.value.offset == (None if inline else element)


def test_a_live_database_is_not_followed_through_pages_that_a_commit_has_reused() -> None:
    """The stale root leads to thousands of rows under the name of a small bucket."""
    small = {b"key": {}, b"meta": {b"consistent_index": (6).to_bytes(8, "big")}}
    stale = DbWriter().build(small | {b"authUsers": {revision(n): b"x" * 400 for n in range(3000)}})
    fresh, asked = DbWriter().build(small, txid=8), []

    def read(ranges: Sequence[tuple[int, int]]) -> list[bytes]:
        asked.append(len(ranges))
        committed = len(asked) > 1 and ranges[0][0] == 0
        read.data = fresh if committed else getattr(read, "data", stale)
        return [read.data[offset : offset + size] for offset, size in ranges]

    facts = bbolt.read_db_facts(read)
    assert (facts.txid, facts.stable) == (8, True) and max(asked) < 20


def test_existing_keys_are_counted_without_their_older_versions_and_deleted_keys() -> None:
    rows = {revision(number): bytes_field(1, key) for number, key in enumerate([b"a", b"a", b"b", b"c"], 2)}
    rows[revision(6) + b"t"] = bytes_field(1, b"b")
    assert count_existing_keys(Recorder(DbWriter().build({b"key": rows, b"meta": {}})), "db") == 2


def test_a_damaged_record_leaves_the_number_of_keys_unknown_and_a_damaged_page_is_an_error() -> None:
    rows = {revision(number): bytes_field(1, b"k%d" % number) + bytes_field(5, bytes(200)) for number in range(2, 100)}
    rows[revision(50)] = b"\xff not a KeyValue"
    data = DbWriter().build({b"key": rows, b"meta": {}})
    assert count_existing_keys(Recorder(data), "db") is None

    page = data.index(b"k80") // 4096 * 4096
    with pytest.raises(FormatError):
        count_existing_keys(Recorder(data[:page] + bytes(16) + data[page + 16 :]), "db")
