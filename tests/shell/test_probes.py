"""What a node says of its data directory and of what runs keep there, read line by line."""

import json

import pytest

from fleetrecover.errors import FormatError
from fleetrecover.shell.probes import parse_data_listing, parse_proof, parse_run_manifest

DATA = "real=/d\nexists=1\nmember=1\nsize=100\nfree=1000\n"
MANIFEST = {"run": "r1", "cluster": "c", "survivor": "n1", "started": "2026-01-01T00:00:00+00:00", "kind": "reset"}
HOLDER = {"token": "t", "run": "r1", "who": "op", "host": "bastion", "pid": 7, "since": "2026-01-01T00:00:00+00:00"}


def test_the_listing_gives_the_path_size_and_free_space_of_the_data() -> None:
    found = parse_data_listing("/link", f"{DATA}symlink=1\nother=lost+found\nother=x=y\nfile=12 /d/member/wal/0.wal\n")
    data = found.data
    assert (data.path, data.real, data.exists, data.has_member, data.symlink) == ("/link", "/d", True, True, True)
    assert (data.size, data.free, data.others) == (100 << 10, 1000 << 10, ("lost+found", "x=y"))
    assert data.backup_root == "/d.fleetrecover"
    assert [(file.path, file.size) for file in found.files] == [("/d/member/wal/0.wal", 12)]
    assert (found.run_dirs, found.hold) == ((), None)


def test_backups_are_stored_inside_a_data_directory_that_is_a_mount_point() -> None:
    """Beside it is another filesystem, to which nothing could be renamed."""
    assert parse_data_listing("/d", f"{DATA}mount=1\n").data.backup_root == "/d/.fleetrecover"


@pytest.mark.parametrize("said", ["", "exists=1\n", "real=d\n", "real=\n"])
def test_a_missing_listing_is_a_format_error(said: str) -> None:
    with pytest.raises(FormatError, match="for the real path of /d"):
        parse_data_listing("/d", said)


@pytest.mark.parametrize("word", ["walfile", "astray"])
def test_a_separate_wal_directory_is_listed_in_place_of_member_wal(word: str) -> None:
    said = f"{DATA}wal=/w\nwalsize=50\nfile=1 /d/member/wal/0.wal\nfile=2 /d/member/snap/db\n{word}=3 /w/0.wal\n"
    found = parse_data_listing("/d", said)
    assert [file.path for file in found.files] == ["/d/member/snap/db", "/w/0.wal"]
    assert (found.data.size, found.data.wal_size) == (150 << 10, 50 << 10)


def test_listing_lines_are_attributed_to_their_run_or_to_the_data() -> None:
    """The lines after `keep=` are of that directory, and those that no run can have are of the data."""
    said = (
        f"{DATA}keep=/d.fleetrecover/r1\npin={json.dumps(MANIFEST)}\npart=original\npart=containers.json\nkeepsize=10\n"
        "keptwalsize=5\ndiscarded=x\nkept=9 /d.fleetrecover/r1/original/member/wal/0.wal\nfs=xfs\n"
        "keep=/d.fleetrecover/r2\npart=finished\nwithdrawn=y\nkeep=/d.fleetrecover/.hidden\n"
    )
    found = parse_data_listing("/d", said)
    one, two = found.run_dirs
    assert (one.run, one.original, one.containers, one.finished, one.discarded) == ("r1", True, True, False, ("x",))
    assert (one.bytes, one.wal_bytes) == (15 << 10, 5 << 10)
    assert one.manifest is not None
    assert one.manifest.survivor == "n1"
    assert (two.run, two.finished, two.withdrawn, two.manifest) == ("r2", True, ("y",), None)
    assert [file.size for file in found.kept_files["r1"]] == [9]
    assert found.data.filesystem == "xfs"


def test_a_recorded_container_without_an_id_is_ignored() -> None:
    before = [{"Name": "/odd"}, {"Id": "c1", "Name": "/etcd", "State": {"Status": "running"}}]
    [keep] = parse_data_listing("/d", f"{DATA}keep=/d.fleetrecover/r1\nbefore={json.dumps(before)}\n").run_dirs
    assert (keep.names, keep.ran, keep.problem) == ({"c1": "etcd"}, frozenset({"c1"}), None)


def test_run_lines_without_a_run_directory_are_ignored() -> None:
    assert parse_data_listing("/d", f"{DATA}part=original\npin={{}}\n").run_dirs == ()


def test_an_unreadable_manifest_is_reported_for_its_run() -> None:
    [keep] = parse_data_listing("/d", f"{DATA}keep=/d.fleetrecover/r1\npin=[]\n").run_dirs
    assert keep.manifest is None
    assert keep.problem is not None
    with pytest.raises(FormatError):
        parse_run_manifest('{"run": "r1"}')
    with pytest.raises(FormatError):
        parse_proof("null")


def test_the_listing_gives_the_lock_holder_and_heartbeat() -> None:
    held = parse_data_listing("/d", f"{DATA}hold={json.dumps(HOLDER)}\nbeat=3\n").hold
    assert held is not None
    assert (held.run, held.pid, held.beat) == ("r1", 7, "3")
    odd = parse_data_listing("/d", f"{DATA}hold={{}}\nbeat=3\n").hold
    assert odd is not None
    assert (odd.run, odd.beat) == ("?", "3")


@pytest.mark.parametrize(
    ("said", "unwritable"),
    [
        ("unwritable=/srv/", "/srv/"),
        ("mount=1\nunwritable=/srv/", ""),
        ("mount=1\nunwritable=/srv/d", "/srv/d"),
        ("walunwritable=/fast", "/fast"),
        ("mount=1\nunwritable=/srv/\nwalunwritable=/fast", "/fast"),
    ],
)
def test_an_unwritable_directory_is_reported_only_if_a_run_would_write_to_it(said: str, unwritable: str) -> None:
    assert parse_data_listing("/srv/d", f"real=/srv/d\n{said}\n").data.unwritable == unwritable


@pytest.mark.parametrize(("place", "ours"), [("/big", True), ("../big", False)])
def test_a_relative_symlink_to_a_backup_is_ignored(place: str, ours: bool) -> None:
    run = "r20260101T000000Z-abcd"
    link = f"{place}/{run}/original"
    [keep] = parse_data_listing("/d", f"real=/d\nkeep=/d.fleetrecover/{run}\nelsewhere={link}\n").run_dirs
    assert keep.elsewhere == (link if ours else None)


def test_a_restore_manifest_gives_the_restored_revision_and_members() -> None:
    manifest = {"run": "r1", "cluster": "c", "survivor": "n1", "started": "", "kind": "restore"}
    restored = {"revision": 40, "index": 50, "voters": [1, 2], "raised": 1000, "cluster": 9, "members": [7, 8]}
    found = parse_run_manifest(json.dumps({**manifest, "restored": restored})).restored
    assert found is not None
    assert (found.revision, found.index, found.raised, found.cluster) == (40, 50, 1000, 9)
    assert (found.voters, found.members) == ((1, 2), (7, 8))
