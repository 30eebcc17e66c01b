"""A snapshot is unpacked once, whichever command meets it first."""

import json
from dataclasses import replace
from pathlib import Path

import pytest

from fleetrecover.language.message import Message
from fleetrecover.snapshots import store
from fleetrecover.snapshots.copies import SnapshotState
from fleetrecover.snapshots.listing import list_snapshots
from fleetrecover.snapshots.verified import FILE_NAME, VerifiedSnapshots
from tests.fakes.local import LocalTransport
from tests.fakes.surveys import node, survey
from tests.snapshots.files import snapshot, uncompacted, zip_of

FIXTURE = Path(__file__).parents[1] / "compat" / FILE_NAME


class Workstation:
    """Lists one node's directory. Each listing is that of a new process."""

    def __init__(self, root, monkeypatch):
        self.directory, self.monkeypatch = root / "node", monkeypatch
        self.directory.mkdir()
        fleet = survey(node(1)).fleet
        self.fleet = replace(fleet, etcd=replace(fleet.etcd, snapshots=str(self.directory)))
        self.record = root / "state" / fleet.cluster / FILE_NAME
        monkeypatch.setenv("FLEETRECOVER_STATE", str(root / "state"))

    def write(self, name, database, entry=""):
        """A zip without compression is downloaded to be opened, which `list` counts."""
        (self.directory / f"{name}.zip").write_bytes(zip_of((f"/backup/{entry or name}", database), method=0))

    def list(self, **options):
        """Return the files by name, and how many were opened."""
        self.monkeypatch.setattr(store, "_OPENED", store.ContentCache())
        transport = LocalTransport()
        rows = list_snapshots(self.fleet, transport, **options).rows
        return {file.name: file for row in rows for file in row.files}, transport.names.count("snapshot-fetch")

    def remembered(self):
        return [Path(file["path"]).name for file in json.loads(self.record.read_text())["files"]]


@pytest.fixture
def desk(tmp_path, monkeypatch):
    made = Workstation(tmp_path, monkeypatch)
    for revision, name in enumerate("abc", 1):
        made.write(name, snapshot(revision))
    return made


@pytest.mark.parametrize("between", [{"newest": 1}, {"only": "a.zip"}, {"inspects": False}])
def test_a_listing_that_opens_fewer_files_forgets_none(desk, between):
    first, opened = desk.list()
    assert opened == 3 and {file.state for file in first.values()} == {SnapshotState.WHOLE}
    assert desk.list(**between)[1] == 0
    assert desk.list() == (first, 0)


def test_the_latest_is_opened_again_only_for_a_write_that_was_not_looked_up_in_it(tmp_path, monkeypatch):
    desk = Workstation(tmp_path, monkeypatch)
    desk.write("a", uncompacted(3))
    desk.write("c", uncompacted(9))
    assert [desk.list(seeks_latest=True)[1] for _ in range(2)] == [3, 0]
    desk.write("b", uncompacted(5))
    assert [desk.list(seeks_latest=True)[1] for _ in range(2)] == [2, 0]
    before = desk.list()[0]["c.zip"].recent.asked
    desk.write("c", uncompacted(9, b"wiped"))
    after = desk.list(seeks_latest=True)[0]["c.zip"].recent.asked
    assert len(before) == len(after) == 2 and not set(before) & set(after)


def test_a_file_whose_checksum_has_changed_is_read_again_every_time(desk):
    desk.list()
    desk.write("a", snapshot(1)[:-32] + bytes(32))
    for _ in range(2):
        files, opened = desk.list()
        assert (files["a.zip"].state, opened) == (SnapshotState.DAMAGED, 1)


@pytest.mark.parametrize("hurry", [{"above": 9}, {"assumes_intact": True}], ids=["recover", "restore"])
def test_a_verified_zip_is_not_unpacked_for_its_revision_unless_it_has_changed(desk, hurry):
    def write_and_list(revision, **options):
        (desk.directory / "z.zip").write_bytes(zips[revision])
        transport = LocalTransport()
        [row] = list_snapshots(desk.fleet, transport, only="z.zip", **options).rows
        return row.first_copy.revision, [
            name for name in transport.names if name in ("snapshot-peek", "snapshot-facts")
        ]

    zips = {revision: zip_of(("/backup/z", snapshot(revision - 1))) for revision in (4, 5)}
    assert write_and_list(4, **hurry) == (4, ["snapshot-peek"])
    write_and_list(4)
    assert write_and_list(4, **hurry) == (4, [])
    assert write_and_list(5, **hurry) == (5, ["snapshot-peek"])


def test_only_the_entry_of_a_deleted_file_is_dropped(desk):
    desk.list()
    (desk.directory / "b.zip").unlink()
    desk.list(newest=1)
    assert desk.remembered() == ["a.zip", "c.zip"]


def test_a_listing_of_other_hosts_or_directories_drops_nothing(desk, tmp_path):
    desk.list()
    list_snapshots(replace(desk.fleet, hosts=()), LocalTransport())
    list_snapshots(replace(desk.fleet, etcd=replace(desk.fleet.etcd, snapshots=f"{tmp_path}/none")), LocalTransport())
    assert desk.remembered() == ["a.zip", "b.zip", "c.zip"]


def test_two_commands_at_once_keep_each_others_entries(desk):
    desk.list(only="a.zip")
    with VerifiedSnapshots.of_cluster(desk.fleet.cluster) as verified:
        store.HostStore(node(1).host, LocalTransport(), str(desk.directory), verified=verified, only="b.zip").files()
        desk.list(only="c.zip")
    assert desk.remembered() == ["a.zip", "b.zip", "c.zip"]


def test_a_note_about_the_name_stays_translatable_and_ends_with_the_name(desk):
    desk.write("wrong", snapshot(4), entry="right")
    desk.list()
    [note] = desk.list()[0]["wrong.zip"].notes
    assert isinstance(note, Message) and note.fields
    (desk.directory / "wrong.zip").rename(desk.directory / "right.zip")
    assert desk.list()[0]["right.zip"].notes == ()


@pytest.mark.parametrize("garbage", ["{", "[[1]]", "{}", '{"files": [1]}'])
def test_a_damaged_record_only_costs_time(desk, garbage):
    first = desk.list()
    desk.record.write_text(garbage)
    assert desk.list() == first


def test_a_state_directory_that_cannot_be_made_only_costs_time(desk, tmp_path):
    (tmp_path / "state").write_text("")
    assert [desk.list()[1], desk.list()[1]] == [3, 3]


def test_the_stored_format_is_still_read(desk):
    desk.record.parent.mkdir(parents=True)
    desk.record.write_bytes(FIXTURE.read_bytes())
    [file] = json.loads(FIXTURE.read_text())["files"]
    with VerifiedSnapshots.of_cluster(desk.fleet.cluster) as verified:
        content = verified.get_or_read(file["place"], file["path"], file["version"], lambda: pytest.fail("it was read"))
    assert (content.state, content.revision) == (SnapshotState.WHOLE, 5)
    assert (content.recent.renewed, content.recent.last.revision) == (1_800_000_000.5, 5)
