"""`inspect` on directories and files as they lie on a disk."""

import json
from dataclasses import replace
from pathlib import Path

import pytest

from fleetrecover.errors import FormatError, InputError
from fleetrecover.etcd import local
from fleetrecover.etcd.bbolt import Alarm, DbFacts
from fleetrecover.etcd.describe import describe_inspection, inspection_to_json
from fleetrecover.etcd.frames import CRC, FRAME, STATE, encode_wal_frame, record_span
from fleetrecover.etcd.local import Inspection, inspect_path
from fleetrecover.etcd.log import Broken, Log, Torn
from fleetrecover.etcd.membership import ConfChange, Configuration, Member
from tests.etcd import cases
from tests.etcd.writers import DbWriter, WalWriter, etcd_db
from tests.fakes.logs import log
from tests.fakes.surveys import database


def lay_out(root: Path, version: str, case: str, name: str) -> Path:
    directory = cases.directories(version, case)[name]
    for part, files in (("wal", directory.wal), ("snap", directory.snap)):
        place = root / "member" / part
        place.mkdir(parents=True)
        for file, content in files.items():
            (place / file).write_bytes(content)
    return root


def test_a_segment_is_read_without_those_before_it(tmp_path: Path) -> None:
    name, content = WalWriter().open().entries(1, 1, 5).open(6).entries(2, 6, 9).done()[1]
    later = tmp_path / name
    later.write_bytes(content)
    found = inspect_path(later)
    assert found.kind == "WAL segment" and isinstance(found.log, Log) and found.log.last.index == 9


@pytest.mark.parametrize("version", cases.VERSIONS)
@pytest.mark.parametrize("below", ["", "member"])
def test_a_data_directory_is_described_as_text_and_json(tmp_path: Path, version: str, below: str) -> None:
    found = inspect_path(lay_out(tmp_path, version, "three", "n1") / below)
    assert found.kind == "data directory"
    assert found.is_intact
    assert isinstance(found.log, Log)
    text = describe_inspection(found)
    assert f"log ends    at term {found.log.last.term}, index {found.log.last.index}" in text
    assert "behind the last entry" in text
    assert "n2 http://127.0.0.1" in text
    out = json.loads(json.dumps(inspection_to_json(found)))
    assert out["log"]["last"]["index"] == found.log.last.index
    assert out["log"]["nodeId"] == format(found.log.node_id, "x")
    assert out["db"]["consistentIndex"] <= found.log.last.index


@pytest.mark.parametrize("version", cases.VERSIONS)
def test_parts_of_a_data_directory_can_be_inspected_alone(tmp_path: Path, version: str) -> None:
    member = lay_out(tmp_path, version, "three", "n1") / "member"
    whole = inspect_path(tmp_path)
    assert isinstance(whole.log, Log)
    directory = inspect_path(member / "wal")
    assert directory.kind == "WAL directory"
    assert directory.log == whole.log
    (segment,) = (member / "wal").glob("*.wal")
    single = inspect_path(segment)
    assert single.kind == "WAL segment"
    assert isinstance(single.log, Log)
    assert single.log.last == whole.log.last
    snap = inspect_path(member / "snap" / whole.log.snap_name)
    assert snap.kind == ".snap file"
    assert f"index {whole.log.snapshot.index}" in describe_inspection(snap)
    assert "  voter       " in describe_inspection(snap)
    assert inspection_to_json(snap)["snap"]["index"] == whole.log.snapshot.index
    db = inspect_path(member / "snap" / "db", full=True)
    assert db.kind == "database"
    assert "none: a bare database" in describe_inspection(db)
    assert inspection_to_json(db)["snapshot"]["status"]["totalKey"] > 0


def test_inspecting_a_snapshot_verifies_its_checksum(tmp_path: Path) -> None:
    path = tmp_path / "snapshot.db"
    content = cases.file("3.5.16", "single", "snapshot.db")
    path.write_bytes(content)
    found = inspect_path(path)
    assert (found.kind, found.is_intact) == ("snapshot", True)
    assert "matches" in describe_inspection(found)
    assert "contents    hash " in describe_inspection(
        inspect_path(path, full=True)
    ) and "contents" not in describe_inspection(found)
    path.write_bytes(content[:-1] + b"?")
    assert not inspect_path(path).is_intact
    assert "DOES NOT MATCH" in describe_inspection(inspect_path(path))


def test_a_bare_database_has_no_checksum_that_could_be_wrong(tmp_path: Path) -> None:
    path = tmp_path / "db"
    path.write_bytes(etcd_db())
    assert inspect_path(path).is_intact


def test_a_data_directory_without_a_wal_still_shows_its_database(tmp_path: Path) -> None:
    (tmp_path / "snap").mkdir()
    (tmp_path / "snap/db").write_bytes(etcd_db(3))
    found = inspect_path(tmp_path)
    assert isinstance(found.log, Broken) and isinstance(found.db, DbFacts) and found.db.revision == 4
    (tmp_path / "snap/db").write_bytes(b"no database")
    assert isinstance(inspect_path(tmp_path).db, Broken)


def test_without_a_snap_file_member_names_come_from_the_database(tmp_path: Path) -> None:
    """As 3.7 writes it; before that none starts on it."""
    writer = WalWriter().open().entries(2, 1, 5).open(6).snapshot(2, 5, voters=(1,)).entries(2, 6, 9).state(2, 1, 9)
    (tmp_path / "wal").mkdir()
    (tmp_path / "snap").mkdir()
    for name, content in writer.done()[1:]:
        (tmp_path / "wal" / name).write_bytes(content)
    for version, names in ((b"3.7.0", ["n1"]), (b"3.6.0", [])):
        member = b'{"id":1,"peerURLs":["http://1:2380"],"name":"n1"}'
        buckets = {b"key": {}, b"meta": {b"storageVersion": version}, b"members": {b"1": member}}
        (tmp_path / "snap/db").write_bytes(DbWriter().build(buckets))
        read = inspect_path(tmp_path).log
        assert [m.name for m in read.configuration.members] == names if isinstance(read, Log) else names == []


def test_a_file_larger_than_any_of_etcds_is_not_read(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    [(name, content)] = WalWriter().open().entries(1, 1, 5).done()
    (tmp_path / name).write_bytes(content)
    monkeypatch.setattr(local, "MAX_SEGMENT", len(content))
    assert inspect_path(tmp_path / name).kind == "WAL segment"
    monkeypatch.setattr(local, "MAX_SEGMENT", len(content) - 1)
    with pytest.raises(FormatError, match=f"larger than {len(content) - 1} bytes"):
        inspect_path(tmp_path / name)


def test_a_damaged_segment_is_named_in_the_error(tmp_path: Path) -> None:
    name = "0000000000000007-00000000000000ff.wal"
    (tmp_path / name).write_bytes(encode_wal_frame(CRC, None, 5) + b"\xff" * 100)
    with pytest.raises(FormatError, match=name):
        inspect_path(tmp_path / name)


def test_damage_is_shown_beside_the_rest(tmp_path: Path) -> None:
    lay_out(tmp_path, "3.5.16", "three", "n1")
    (segment,) = (tmp_path / "member/wal").glob("*.wal")
    data = bytearray(segment.read_bytes())
    data[3000] ^= 1
    segment.write_bytes(data)
    found = inspect_path(tmp_path)
    assert isinstance(found.log, Broken)
    assert not found.is_intact
    assert "DAMAGED and unusable" in describe_inspection(found)
    assert "database    revision" in describe_inspection(found)
    assert "broken" in inspection_to_json(found)["log"]


@pytest.mark.parametrize(
    ("snapshot", "name", "line"),
    [
        ((0, 0), "", ""),
        ((2, 9), "0002-0009.snap", "  snapshot    at index 9 (0002-0009.snap)"),
        ((2, 9), "", "  snapshot    at index 9 (WAL record only, no .snap file)"),
    ],
)
def test_the_description_names_the_wals_base_snapshot(snapshot: tuple[int, int], name: str, line: str) -> None:
    read = replace(log(1, [(2, 5)], first=snapshot[1] + 1, snapshot=snapshot), snap_name=name)
    text = describe_inspection(Inspection(Path("d"), "WAL directory", log=read))
    assert [each for each in text.splitlines() if "snapshot" in each] == [line][: len(line)]


def test_the_description_includes_every_warning() -> None:
    members = (
        Member(1, "n1", ("http://1",), ()),
        Member(2, "", ("http://2", "http://2b"), (), learner=True),
        Member(3, "n3", ("http://3",), ()),
    )
    configuration = Configuration(members, frozenset({1, 16}), frozenset({2}), frozenset({11, 10}), "3.5.0")
    changes = (ConfChange(9, 2, "add", 5), ConfChange(10, 2, "remove", 6, rejected="it is no member"))
    read = replace(
        log(1, [(2, 10)], commit=8, vote=2, above=changes),
        configuration=configuration,
        above_commit={"put": 1, "txn": 2},
        unusable_snaps=(("0.snap", "its checksum does not match"),),
        torn=Torn("0.wal", 4096, "cut off", 12),
        complete=False,
    )
    db = replace(
        database(7, applied=8, stable=False),
        compact_revision=0,
        cluster_version="3.5.0",
        storage_version="3.6.0",
        downgrade="3.5.0",
        alarms=(Alarm(10, "NOSPACE"),),
        auth_enabled=True,
    )
    found = Inspection(Path("d"), "data directory", log=read, db=db, packed="tar")
    assert describe_inspection(found).splitlines() == [
        "d: data directory, packed (tar)",
        "  member      1 of cluster 9",
        "  log ends    at term 2, index 10",
        "  commit      8, 2 behind the last entry",
        "  hard state  term 2, vote 2",
        "  above it    1 put, 2 txn",
        "  unusable    0.snap: its checksum does not match",
        "  torn        0.wal from offset 4096 on, 12 bytes; etcd repairs this",
        "  incomplete  earlier segments were not read, so the membership may be incomplete",
        "  voter       1 n1 http://1",
        "  learner     2 (never started) http://2,http://2b",
        "  not in the Raft configuration 3 n3 http://3",
        "  voter       10 (not a member)",
        "  removed     a, b",
        "  uncommitted add 5 at index 9",
        "  uncommitted remove 6 at index 10, which etcd ignores: it is no member",
        "  database    revision 7, compacted at 0, 4096 bytes in use",
        "  applied     up to index 8",
        "  version     3.6.0",
        "  DOWNGRADE   to 3.5.0 is enabled",
        "  ALARM       NOSPACE on a",
        "  auth        enabled",
        "  changing    etcd wrote to the file during the read; the numbers may be inconsistent",
    ]
    assert inspection_to_json(found)["packed"] == "tar"


def test_the_description_of_intact_data_is_short() -> None:
    found = Inspection(Path("d"), "data directory", log=log(1, [(2, 10)], voters=(1,)), db=database(7, applied=8))
    assert describe_inspection(found).splitlines() == [
        "d: data directory",
        "  member      1 of cluster 9",
        "  log ends    at term 2, index 10",
        "  commit      10, the last entry",
        "  hard state  term 2, vote none",
        "  voter       1 etcd1 https://10.0.0.1:2380",
        "  database    revision 7, never compacted, 4096 bytes in use",
        "  applied     up to index 8",
        "  version     3.4.0",
    ]
    assert "packed" not in inspection_to_json(found)
    broken = Inspection(
        Path("d"), "data directory", log=Broken("cut off", "0.wal", None), db=Broken("cut off", "db", 8)
    )
    assert describe_inspection(broken).splitlines()[1:] == [
        "  log         DAMAGED and unusable: cut off (0.wal)",
        "  database    DAMAGED and unusable: cut off (db at offset 8)",
    ]


def test_a_segment_with_a_damaged_start_is_still_treated_as_a_wal(tmp_path: Path) -> None:
    """Set aside by etcd or a person, under whatever name; what is called so is never read as a database."""
    for name in ("0.wal", "0000000000000000-0000000000000000.wal.broken"):
        (tmp_path / name).write_bytes(b"\xff" * 100)
        with pytest.raises(FormatError, match=r"0000000000000000-0000000000000000\.wal"):
            inspect_path(tmp_path / name)


def test_wal_that_lost_entries_contradicts_the_database(tmp_path: Path) -> None:
    """A file system that lost the end of the WAL: the log reads well, but the database knows more."""
    lay_out(tmp_path, "3.5.16", "single", "n1")
    (segment,) = (tmp_path / "member/wal").glob("*.wal")
    data = segment.read_bytes()
    offset = states = 0
    while states < 12:  # an early place between two flushes
        start, _, offset = record_span(FRAME.unpack_from(data, offset)[0], offset)
        states += data[start + 1] == STATE
    segment.write_bytes(data[:offset] + bytes(len(data) - offset))
    found = inspect_path(tmp_path)
    assert isinstance(found.log, Log)
    assert found.log.torn is None
    assert not found.is_intact
    assert "the WAL has lost entries" in found.wal_db_inconsistency
    assert "WRONG" in describe_inspection(found)
    assert "contradiction" in inspection_to_json(found)


def test_a_path_without_etcd_data_is_reported(tmp_path: Path) -> None:
    with pytest.raises(InputError, match="not an etcd data directory"):
        inspect_path(tmp_path)
    with pytest.raises(InputError, match="No such file"):
        inspect_path(tmp_path / "absent")
    (tmp_path / "notes.txt").write_text("hello")
    with pytest.raises(FormatError):
        inspect_path(tmp_path / "notes.txt")
    (tmp_path / "member").mkdir()
    (tmp_path / "member/wal").mkdir()
    assert isinstance(inspect_path(tmp_path).log, Broken)


def test_damaged_or_inconsistent_data_is_not_reported_as_intact() -> None:
    mine, db = log(1, [(2, 20)]), database(10, applied=20)
    broken = Broken("damaged", "0.wal", 1)
    good = Inspection(Path("x"), "data directory", log=mine, db=db)
    assert good.is_intact and not good.wal_db_inconsistency
    assert not replace(good, log=broken).is_intact
    assert not replace(good, db=broken).is_intact
    ahead = replace(good, db=replace(db, consistent_index=21))
    assert not ahead.is_intact and "the WAL has lost entries" in ahead.wal_db_inconsistency
