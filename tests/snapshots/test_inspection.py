"""A node's reader and the workstation's say the same of the same file, and an intact snapshot stays on its node."""

import gzip
import hashlib
import io
import os
import random
import struct
import zipfile
from dataclasses import replace
from datetime import UTC, datetime

import pytest

from fleetrecover import bounds
from fleetrecover.errors import InputError
from fleetrecover.shell.packed import PackedDatabase, summarize_database
from fleetrecover.snapshots import archive
from fleetrecover.snapshots.copies import SnapshotRow, SnapshotState
from fleetrecover.snapshots.finder import SnapshotFinder
from fleetrecover.snapshots.store import HostStore, LocalStore, list_local_snapshots, look_up_writes
from fleetrecover.snapshots.transfer import ignore_progress
from fleetrecover.survey.reader import NodeReader
from tests.etcd import cases
from tests.etcd.writers import DbWriter, bytes_field, etcd_db, revision
from tests.fakes.local import LocalTransport, Quiet
from tests.fakes.surveys import node, survey
from tests.shell.shells import EACH_SHELL, program
from tests.snapshots.files import database_of, lease, rke_zip, snapshot, snapshot_of, uncompacted, zip_of

SECRET = b"a secret value"
WHOLE = snapshot(400)
ZIPPED = rke_zip("a", WHOLE)


def sealed(database):
    return database + hashlib.sha256(database).digest()


def patched(data, offset, new):
    return data[:offset] + new + data[offset + len(new) :]


def with_directory_field(offset, number):
    return patched(ZIPPED, ZIPPED.index(b"PK\x01\x02") + offset, struct.pack("<I", number))


class Pipe(io.BytesIO):
    """Go writes a zip without seeking, so an entry's sizes follow its data."""

    def seek(self, *_):
        raise OSError


def streamed_zip64():
    with zipfile.ZipFile(sink := Pipe(), "w", zipfile.ZIP_DEFLATED) as made:
        made.comment = b"members" * 900
        made.writestr("/etc/kubernetes/a.rkestate", "secrets")
        with made.open("/backup/a", "w", force_zip64=True) as entry:
            entry.write(WHOLE)
    return sink.getvalue()


def with_a_past():
    dice = random.Random(1)
    values = (None, SECRET, SECRET * 900)
    return sealed(
        database_of(*((b"/k" * dice.randrange(1, 90), dice.choice(values)) for _ in range(200)), (b"z", SECRET))
    )


def with_keyless_row(value, keys):
    """`etcdutl --bump-revision` adds such a row, with an empty value."""
    rows = {revision(number): bytes_field(1, b"%d" % number) for number in range(2, keys + 2)}
    rows[revision(10**9)] = value
    return sealed(DbWriter().build({b"key": rows, b"meta": {b"consistent_index": (12).to_bytes(8, "big")}}))


READ_ON_THE_NODE = {
    "bumped": with_keyless_row(b"", 400),
    "bumped-inline": with_keyless_row(b"", 1),
    "folder.zip": zip_of(("var/x.db.sha256", b"0"), ("var/x.db", WHOLE), ("__MACOSX/var/._x.db", bytes(99))),
    "a.zip": ZIPPED,
    "renamed.gz": rke_zip("$(touch x)'", WHOLE),
    "streamed.zip": streamed_zip64(),
    "bare": WHOLE,
    "real.gz": gzip.compress(WHOLE),
    "copy.gz": gzip.compress(etcd_db(400)),
    "wrong-checksum.zip": rke_zip("a", WHOLE[:-32] + bytes(32)),
    "leases.zip": rke_zip("leases", snapshot_of({at: lease(1000 + at, b"n%d" % (at % 3)) for at in range(2, 400)})),
    "no-keys": snapshot(0),
    "inline": snapshot(2),
    "deep": sealed(etcd_db(2000, inline=False, below=3)),
    "large-pages": sealed(etcd_db(2000, page_size=65536)),
    "past.zip": rke_zip("past", with_a_past()),
    # A free page whose old header claims the pages after it, which are in use.
    "stale-page": sealed(patched(etcd_db(400), 3 * 4096, struct.pack("<QHHI", 3, 2, 0, 3))),
}
REFUSED_BY_THE_DIRECTORY = {
    "cut.zip": ZIPPED[: len(ZIPPED) // 2],
    "stub.zip": ZIPPED[:10],
    "hole.zip": ZIPPED[:200] + ZIPPED[300:],
    "bomb.zip": with_directory_field(24, 1 << 31),
    "outside.zip": zip_of(("../../a", WHOLE)),
    "two.zip": zip_of(("a", WHOLE), ("b", WHOLE)),
    "other-header.zip": patched(ZIPPED, 31, b"X"),
}
JUDGED_HERE = {
    "odd-row": with_keyless_row(b"\x10\x01", 400),
    "flipped.zip": patched(ZIPPED, 900, b"\xff\xff"),
    "wrong-crc.zip": with_directory_field(16, 1),
    "larger.zip": with_directory_field(24, 8192),
    "smaller.zip": with_directory_field(24, len(WHOLE) + 512),
    "text.zip": rke_zip("a", b"text" * 3000),
    "stored.zip": zip_of(("a", WHOLE), method=zipfile.ZIP_STORED),
    "cut.gz": gzip.compress(WHOLE)[:-20],
    "garbage.gz": gzip.compress(WHOLE) + b"garbage",
    "cut-inside.zip": rke_zip("a", WHOLE[:20_000]),
    "zero-page": sealed(patched(etcd_db(400), 6 * 4096, bytes(4096))),
    "invalid-meta": sealed(patched(etcd_db(400), 4096 + 32, b"\5")),
}


def read_both_ways(directory, files, transport):
    """Return the files' rows, once it is shown that the two readers agree."""
    for name, content in files.items():
        (directory / name).write_bytes(content)
        os.utime(directory / name, (1, 1))
    on_node = HostStore(node(1).host, transport, str(directory)).files()
    # Only a node's listing names the format of a file that it cannot read.
    on_node = [replace(each, kind=None) if each.state is SnapshotState.UNREADABLE else each for each in on_node]
    here = list_local_snapshots(directory)
    assert {each.name: replace(each, node=None) for each in on_node} == {each.name: each for each in here}
    assert {path.name for path in directory.iterdir()} == set(files)
    return here


@pytest.mark.parametrize("shell", EACH_SHELL)
def test_a_readable_snapshot_is_not_downloaded(tmp_path, shell):
    real = {version: cases.file(version, "single", "snapshot.db") for version in cases.VERSIONS}
    transport = LocalTransport(shell)
    rows = read_both_ways(tmp_path, READ_ON_THE_NODE | real, transport)
    assert all(each.keys is not None for each in rows)
    assert "snapshot-fetch" not in transport.names


@pytest.mark.parametrize("shell", EACH_SHELL)
def test_a_cut_oversize_or_unsafe_zip_is_refused_without_unpacking_it(tmp_path, shell):
    transport = LocalTransport(shell)
    rows = read_both_ways(tmp_path, REFUSED_BY_THE_DIRECTORY, transport)
    assert {each.state for each in rows} == {SnapshotState.UNREADABLE}
    assert not {"snapshot-fetch", "snapshot-facts"} & set(transport.names)


@pytest.mark.parametrize("shell", EACH_SHELL)
def test_a_file_that_does_not_pass_on_its_node_is_judged_on_the_workstation(tmp_path, shell):
    transport = LocalTransport(shell)
    read_both_ways(tmp_path, JUDGED_HERE, transport)
    assert transport.names.count("snapshot-fetch") == len(JUDGED_HERE)


@pytest.mark.slow
def test_the_readers_agree_on_random_damage_to_a_zip(tmp_path):
    dice = random.Random(1)
    offsets = [*dice.sample(range(200), 20), *dice.sample(range(len(ZIPPED) - 200, len(ZIPPED)), 60)]
    files = {f"{at}.zip": patched(ZIPPED, at, bytes([ZIPPED[at] ^ 1 << at % 8])) for at in offsets}
    for name, content in files.items():
        (tmp_path / name).mkdir()
        read_both_ways(tmp_path / name, {"a.zip": content}, LocalTransport())


def test_a_gzip_beyond_the_limit_is_refused(tmp_path, monkeypatch):
    monkeypatch.setattr(archive, "MAX_SIZE", len(WHOLE) - 1)
    [row] = read_both_ways(tmp_path, {"a.gz": gzip.compress(WHOLE)}, LocalTransport())
    assert "more than the limit" in row.reason


@pytest.mark.parametrize("missing", ["perl", "gzip"])
def test_a_node_without_a_program_sends_the_file(tmp_path, missing):
    transport = LocalTransport(path=f"{program(tmp_path / 'bin', missing, 'exit 127')}:{os.defpath}")
    (tmp_path / "node").mkdir()
    [row] = read_both_ways(tmp_path / "node", {"a.zip": ZIPPED}, transport)
    assert (row.state, transport.names.count("snapshot-fetch")) == (SnapshotState.WHOLE, 1)


def test_a_summary_has_no_value_and_counts_only_so_many_rows(tmp_path, monkeypatch):
    size = (tmp_path / "a").write_bytes(with_a_past())
    monkeypatch.setattr(bounds, "COUNTED_ROWS", 100)
    probe = summarize_database(PackedDatabase(path=str(tmp_path / "a"), length=size), size)
    summary = NodeReader(node(1).host, LocalTransport()).read(probe)
    assert summary.digest.has_valid_checksum and summary.keys is None
    assert SECRET not in b"".join(summary.pages.by_offset.values())


@pytest.mark.parametrize("name", ["a.zip", "real.gz", "inline", "deep", "past.zip"])
def test_a_file_is_verified_only_if_it_is_ahead_of_the_survivor(tmp_path, name):
    (tmp_path / name).write_bytes(READ_ON_THE_NODE[name])
    [here], transport = list_local_snapshots(tmp_path), LocalTransport()
    store = HostStore(node(1).host, transport, str(tmp_path), above=here.revision)
    assert store.files()[0].state is SnapshotState.NOT_READ and "snapshot-facts" not in transport.names
    assert replace(store, above=here.revision - 1).files()[0].state is SnapshotState.WHOLE
    assert transport.names.count("snapshot-peek") == 1


def test_a_file_whose_revision_the_node_cannot_tell_may_be_ahead(tmp_path):
    (tmp_path / "a.zip").write_bytes(JUDGED_HERE["stored.zip"])
    assert HostStore(node(1).host, LocalTransport(), str(tmp_path), above=10**9).files()[0].state is SnapshotState.WHOLE


def test_a_file_is_opened_again_only_if_it_has_changed(tmp_path):
    transport = LocalTransport()
    for content, opened in ((ZIPPED, 1), (ZIPPED, 1), (rke_zip("a", snapshot(3)), 2)):
        read_both_ways(tmp_path, {"a.zip": content}, transport)
        assert transport.names.count("snapshot-facts") == opened


class TestChoice:
    """Six daily snapshots, each with as many keys as its day."""

    @pytest.fixture(autouse=True)
    def _days(self, tmp_path):
        self.directory = tmp_path / "node"
        self.directory.mkdir()
        for day in range(1, 7):
            self.save(day, snapshot(day))

    def save(self, day, content):
        path = self.directory / f"2020-01-0{day}T00:00:00Z_etcd.zip"
        path.write_bytes(rke_zip(path.stem, content))
        os.utime(path, (0, datetime(2020, 1, day, tzinfo=UTC).timestamp()))

    def find(self, wanted, downloads=1):
        """Return the day of the chosen snapshot, and how many files the node has verified."""
        fleet, transport = survey(node(1)).fleet, LocalTransport()
        fleet = replace(fleet, etcd=replace(fleet.etcd, snapshots=str(self.directory)))
        _, file = SnapshotFinder(fleet, transport, Quiet(), ignore_progress).find_and_fetch(
            wanted, self.directory.parent
        )
        assert transport.names.count("snapshot-fetch") == downloads
        return file.content.keys, transport.names.count("snapshot-facts")

    def test_a_name_verifies_only_the_download_and_latest_only_the_newest(self):
        assert self.find("2020-01-02T00:00:00Z_etcd") == (2, 0)
        assert self.find("2020-01-03T00:00:00Z_etcd.zip@etcd1") == (3, 0)
        assert self.find("latest") == (6, 1)

    def test_latest_passes_over_a_damaged_snapshot(self):
        self.save(6, snapshot(6)[:-32] + bytes(32))
        assert self.find("latest") == (5, 2)

    def test_an_old_snapshot_that_was_unzipped_today_is_not_the_latest(self):
        (self.directory / "unzipped").write_bytes(snapshot(2))
        assert self.find("latest")[0] == 6

    def test_a_hash_is_found_and_a_typo_gets_a_suggestion(self):
        with pytest.raises(InputError) as refusal:
            self.find("2020-01-02T00:00:00Z")
        assert "2020-01-02T00:00:00Z_etcd" in refusal.value.hint
        assert self.find(snapshot(2)[-32:].hex()[:12]) == (2, 6)


class SeparateDisks(LocalTransport):
    """Each host sees the directory of its own name as `EACH_NODE`."""

    def run(self, host, command, sent):
        done = super().run(host, replace(command, script=command.script.replace("EACH_NODE", host.name)), sent)
        return replace(done, stdout=done.stdout.replace(f"/{host.name}".encode(), b"/EACH_NODE"))


def one_key(value):
    return sealed(database_of((b"/k", value)))


@pytest.mark.parametrize(
    ("copies", "holders"),
    [
        ((snapshot(3), snapshot(5), snapshot(4)), ("etcd2",)),
        ((snapshot(3), snapshot(5)[:-32] + bytes(32), snapshot(4)), ("etcd3",)),
        ((snapshot(3), snapshot(5)[:-32], snapshot(4)), ("etcd3",)),
        ((one_key(b"a"), one_key(b"b"), one_key(b"a")), ("etcd1", "etcd3")),
    ],
    ids=["intact", "the best is damaged", "the best has no checksum", "two are the same"],
)
def test_a_name_selects_the_intact_file_with_the_most_data(tmp_path, copies, holders):
    fleet = survey(node(1), node(2), node(3)).fleet
    fleet = replace(fleet, etcd=replace(fleet.etcd, snapshots=str(tmp_path / "EACH_NODE")))
    name = "2020-01-01T00:00:00Z_etcd"
    for host, content in zip(fleet.hosts, copies, strict=True):
        (tmp_path / host.name).mkdir()
        (tmp_path / host.name / name).write_bytes(content)
    _, file = SnapshotFinder(fleet, SeparateDisks(), Quiet(), ignore_progress).find_and_fetch(name, tmp_path)
    assert file.holders == holders
    assert file.path.read_bytes() == (tmp_path / holders[0] / name).read_bytes()


def test_the_row_of_a_revision_bump_counts_as_a_revision_but_not_as_a_key(tmp_path):
    [row] = read_both_ways(tmp_path, {"bumped": READ_ON_THE_NODE["bumped"]}, LocalTransport())
    assert (row.revision, row.keys) == (10**9, 400)


def after_leases(keys):
    return snapshot_of({at: lease(1000 + at) if at < 10 else (b"/%d" % at, bytes(3000)) for at in range(2, 10 + keys)})


@pytest.mark.parametrize(
    ("content", "renewed"),
    [
        pytest.param(READ_ON_THE_NODE["leases.zip"], 1396, id="the earliest of the last four"),
        pytest.param(snapshot_of({2: lease(1000), 3: lease(9000, b"fast")}), 1000, id="a fast clock"),
        pytest.param(snapshot_of({2: lease(5, b"dead"), 8: lease(1000)}, compacted=7), 1000, id="a dead node"),
        pytest.param(snapshot_of({2: lease(5, b"dead"), 4: lease(1000)}, compacted=7), 1000, id="all compacted"),
        pytest.param(snapshot_of({2: (lease(1)[0], b"k8s:enc:aescbc:v1:a:x")}), None, id="encrypted"),
        pytest.param(snapshot_of({2: (b"/copy", b"".join(lease(1000)))}), None, id="inside another key"),
        pytest.param(after_leases(100), 1006, id="a burst of writes after them"),
        pytest.param(after_leases(3000), None, id="long before the end"),
    ],
)
def test_every_reader_takes_the_time_from_the_last_leases(tmp_path, monkeypatch, content, renewed):
    transport = LocalTransport()
    [row] = read_both_ways(tmp_path, {"a": content}, transport)
    assert row.recent.renewed == renewed
    assert "snapshot-fetch" not in transport.names
    monkeypatch.setattr("fleetrecover.snapshots.store.COUNTED", 0)  # a large bare file is read without perl
    assert HostStore(node(1).host, transport, str(tmp_path)).files()[0].recent == row.recent


def test_a_node_that_keeps_few_pages_still_finds_the_last_ones(tmp_path, monkeypatch):
    monkeypatch.setattr(bounds, "RECENT_PAGES", 4 * 4096)
    transport = LocalTransport()
    [row] = read_both_ways(tmp_path, {"a.zip": READ_ON_THE_NODE["leases.zip"]}, transport)
    assert row.recent.renewed == 1396
    assert "snapshot-fetch" not in transport.names


def test_both_readers_find_the_same_in_the_place_of_other_snapshots_last_writes(tmp_path):
    deleted = sealed(database_of((b"/2", b"first"), (b"/2", None)))
    files = {"a": uncompacted(900), "b": uncompacted(40), "c": uncompacted(50, b"other"), "d": uncompacted(950)}
    row, *others = (SnapshotRow((file,)) for file in read_both_ways(tmp_path, files | {"e": deleted}, LocalTransport()))
    transport = LocalTransport()
    on_node = look_up_writes(HostStore(node(1).host, transport, str(tmp_path)), row, others).first_copy.recent
    assert on_node == look_up_writes(LocalStore(tmp_path), row, others).first_copy.recent
    assert [other.first_copy.recent.last in on_node.asked for other in others] == [True, False, False, False]
    assert [write.checksum is None for write in on_node.asked] == [False, False, False, True]
    assert "snapshot-fetch" not in transport.names
