"""bbolt's list of free pages, as the walk on the workstation and the one on the host judge it."""

import io
import struct

import pytest

from fleetrecover.etcd import bbolt, integrity
from fleetrecover.etcd.pages import FREELIST, MAGIC, META, NO_FREELIST, PAGE_HEADER, VERSION, fnv64a, read_meta
from fleetrecover.etcd.salvage import LogFiles, find_database_damage
from fleetrecover.etcd.snapshot import file_range_reader
from fleetrecover.model import Host
from fleetrecover.shell.salvage import verify_tree_and_read_rows
from fleetrecover.survey.reader import NodeReader
from tests.etcd.damage import PAGE, overwrite
from tests.etcd.writers import etcd_db
from tests.fakes.local import LocalTransport

TREE = etcd_db(keys=200)
ROOT = read_meta(file_range_reader(io.BytesIO(TREE))).root
LIST = len(TREE) // PAGE
"""The page of the list, behind the tree."""
FREE = LIST + 200
PAGES = FREE + 70_000


def write_database(path, free, *, at=LIST, txid=7, **header):
    """Write a sparse file whose list has the pages `free`. `header` replaces fields of the list's header."""
    path.write_bytes(TREE)
    numbers = [len(free), *free] if len(free) >= 0xFFFF else free
    body = struct.pack(f"<{len(numbers)}Q", *numbers)
    fields = {"own": LIST, "flags": FREELIST, "count": min(len(free), 0xFFFF), "overflow": (16 + len(body)) // PAGE}
    overwrite(path, LIST * PAGE, PAGE_HEADER.pack(*(fields | header).values()) + body)
    for page in (0, 1):
        meta = struct.pack("<IIIIQQQQQ", MAGIC, VERSION, PAGE, 0, ROOT, 0, at, PAGES, txid - 1 + page)
        overwrite(path, page * PAGE, PAGE_HEADER.pack(page, META, 0, 0) + meta + struct.pack("<Q", fnv64a(meta)))
    overwrite(path, PAGES * PAGE - 1, b"\0")
    return path


def damage_of(read):
    return find_database_damage(read, PAGES * PAGE, None, LogFiles({}, {}, bytes, bytes))


def passes_on_host(path, read):
    probe = verify_tree_and_read_rows(str(path), read_meta(read), 1, set())
    return NodeReader(Host("n1", "127.0.0.1"), LocalTransport()).read(probe) is not None


SOUND = {
    "no list": ([0, 0], {"at": NO_FREELIST}),
    "empty": ([], {}),
    "unsorted, with the first and the last page": ([PAGES - 1, 2, FREE], {}),
    "a full page": (range(FREE, FREE + 510), {"overflow": 0}),
    "overflow pages": (range(FREE, FREE + 511), {}),
    "more pages than it needs": ([FREE], {"overflow": 3}),
    "the longest short count": (range(FREE, FREE + 0xFFFE), {}),
    "the shortest long count": (range(FREE, FREE + 0xFFFF), {}),
    "a long count": (range(FREE, PAGES), {}),
}
DAMAGED = {
    "zeros": ([0, 0], {}),
    "a meta page": ([1], {}),
    "a page past the end": ([PAGES], {}),
    "a page twice": ([FREE, FREE], {}),
    "a page of the tree": ([ROOT], {}),
    "its own page": ([LIST], {}),
    "its own overflow page": ([LIST + 1], {"overflow": 1}),
    "the last of a long list": ([*range(FREE, PAGES - 1), ROOT], {}),
    "a zeroed page": ([], {"own": 0, "flags": 0}),
    "a stale leaf": ([], {"flags": 2}),
    "more entries than fit": (range(FREE, FREE + 511), {"overflow": 0}),
    "overflow past the end": ([], {"overflow": PAGES}),
    "a list past the end": ([], {"at": PAGES}),
}


@pytest.mark.parametrize("name", SOUND)
def test_a_sound_list_passes_both_checks(tmp_path, name):
    path = write_database(tmp_path / "db", SOUND[name][0], **SOUND[name][1])
    with path.open("rb") as file:
        assert damage_of(file_range_reader(file)) is None
        assert passes_on_host(path, file_range_reader(file))


@pytest.mark.parametrize("name", DAMAGED)
def test_a_damaged_list_loses_no_key_and_can_be_dropped(tmp_path, name):
    path = write_database(tmp_path / "db", DAMAGED[name][0], **DAMAGED[name][1])
    with path.open("rb") as file:
        read = file_range_reader(file)
        assert damage_of(read).has_every_key
        assert not passes_on_host(path, read)
        patched = integrity.patched_page_reader(read, integrity.freelist_removal_patches(read))
        assert damage_of(patched) is None
        assert bbolt.read_db_facts(patched) == bbolt.read_db_facts(read)


def test_a_list_that_etcd_replaces_while_it_is_read_is_not_damaged(tmp_path):
    path = write_database(tmp_path / "db", [FREE])
    with path.open("rb", buffering=0) as file:

        def read_while_etcd_commits(ranges):
            if ranges[0][0] == LIST * PAGE:
                write_database(path, [], flags=2, txid=9)
            return file_range_reader(file)(ranges)

        assert damage_of(read_while_etcd_commits) is None
        assert read_meta(file_range_reader(file)).txid == 9
