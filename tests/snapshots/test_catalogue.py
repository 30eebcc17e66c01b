"""One row for each content, the newest marked, the losses reckoned, and a name found or a near one told."""

import io
import re
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

import pytest
from rich.console import Console

from fleetrecover.errors import InputError, Refused
from fleetrecover.report.snapshots import print_catalogue
from fleetrecover.shell.schedule import PREFIX
from fleetrecover.snapshots.archive import ArchiveKind
from fleetrecover.snapshots.catalogue import Catalogue, LatestData, make_catalogue, select_snapshot
from fleetrecover.snapshots.copies import SnapshotCopy, SnapshotState
from fleetrecover.snapshots.findings import snapshot_finding
from fleetrecover.snapshots.latest import find_latest
from fleetrecover.snapshots.names import parse_exact_time
from fleetrecover.snapshots.prune import select_expired_snapshots
from fleetrecover.snapshots.store import list_local_snapshots
from tests.snapshots.files import rke_zip, snapshot


def found(node: str | None, name: str, identity: str, revision: int | None, **more: object) -> SnapshotCopy:
    base = SnapshotCopy(
        node, f"/s/{name}", name, 100, 0.0, SnapshotState.WHOLE, ArchiveKind.ZIP, identity, 1000, revision
    )
    return replace(base, **more)  # type: ignore[arg-type]


BEST = LatestData("etcd1", 100, datetime(2020, 1, 3, tzinfo=UTC))
FILES = (
    found("etcd1", "2020-01-01T00:00:00Z_etcd.zip", "a" * 64, 10),
    found("etcd2", "2020-01-01T00:00:00Z_etcd.zip", "b" * 64, 12),
    found("etcd3", "2020-01-01T00:00:00Z_etcd.zip", "b" * 64, 12),
    found("etcd1", "2020-01-02T00:00:00Z_etcd.zip", "c" * 64, 90),
    found(None, "copy-of-2020-01-02T00:00:00Z", "c" * 64, 90, mtime=2e9),
    found("etcd2", "2020-01-02T12:00:00Z_etcd.zip", "d" * 64, 95, state=SnapshotState.DAMAGED, reason="cut"),
    found("etcd3", "odd", "", None, state=SnapshotState.UNREADABLE, kind=None, reason="empty"),
    found("etcd3", "odd2", "", None, state=SnapshotState.UNREADABLE, kind=None, reason="empty"),
)


@pytest.mark.parametrize(
    ("name", "moment"),
    [
        ("2019-04-05T10:11:12Z_etcd", "2019-04-05T10:11:12+00:00"),
        ("rke_etcd_snapshot_2019-04-05T10:11:12+02:00", "2019-04-05T08:11:12+00:00"),
        ("c-abcde-rl-xyz_2019-04-05T10:11:12Z.zip", "2019-04-05T10:11:12+00:00"),
        ("2019-04-05T10_11_12Z_etcd", "2019-04-05T10:11:12+00:00"),
        ("2019-04-05T10:11:12.5-0530_etcd.zip", "2019-04-05T15:41:12+00:00"),
        ("fleetrecover-r_2019-04-05T10:11:12Z", "2019-04-05T10:11:12+00:00"),
        ("etcd-snapshot-cp-20240115-1554459072.zip", "2019-04-05T10:11:12+00:00"),
        *((name, None) for name in ("2019-04-05T10:11:12Z.zip", "nightly_2019-04-05T10:11:12Z", "etcd-20190405.db")),
        *((name, None) for name in ("2019-04-05T10:11:12_etcd", "ticket-1554459072", "0001-01-01T00:00:00+08:00_etcd")),
        ("c-abcde-rl-xyz", None),
        ("2019-99-05T10:11:12Z_etcd", None),
    ],
)
def test_a_time_is_read_only_from_the_names_of_known_programs(name: str, moment: str | None) -> None:
    time = parse_exact_time(name)
    assert (time.isoformat() if time else None) == moment


def test_identical_snapshots_on_several_hosts_share_a_row() -> None:
    made = make_catalogue(FILES, BEST)
    assert len(made.rows) == 6
    assert made.youngest_intact is not None
    assert made.youngest_intact.first_copy.identity == "c" * 64
    assert made.youngest_intact.places == ("etcd1", "(here)")
    assert made.youngest_intact.loss is not None
    assert (made.youngest_intact.loss.revisions, made.youngest_intact.loss.minutes) == (10, 1440.0)
    both = next(row for row in made.rows if row.first_copy.identity == "b" * 64)
    assert both.places == ("etcd2", "etcd3")


def test_select_finds_a_snapshot_by_name_and_refuses_damaged_ones() -> None:
    made = make_catalogue(FILES, BEST)
    assert select_snapshot(made, "2020-01-01T00:00:00Z_etcd").first_copy.identity == "b" * 64
    assert select_snapshot(made, "2020-01-01T00:00:00Z_etcd@etcd1").first_copy.identity == "a" * 64
    assert select_snapshot(made, "2020-01-02T00:00:00Z_etcd.zip").first_copy.identity == "c" * 64
    assert select_snapshot(made, "aaaaaaaaaa").first_copy.identity == "a" * 64
    with pytest.raises(InputError) as mistyped:
        select_snapshot(made, "2020-01-02T00:00:00_etcd")
    assert "2020-01-02T00:00:00Z_etcd" in str(mistyped.value.hint)
    with pytest.raises(Refused, match="cut"):
        select_snapshot(made, "2020-01-02T12:00:00Z_etcd")
    with pytest.raises(Refused, match="empty"):
        select_snapshot(made, "odd")


def test_a_snapshot_is_advised_only_if_it_is_ahead_or_no_wal_is_readable() -> None:
    assert snapshot_finding(make_catalogue(FILES, BEST), log_readable=True) is None
    ahead = snapshot_finding(make_catalogue(FILES, LatestData("etcd1", 50, None)), log_readable=True)
    assert ahead is not None
    assert ahead.code == "snapshot-ahead"
    assert "40 revisions ahead" in ahead.message
    instead = snapshot_finding(make_catalogue(FILES), log_readable=False)
    assert instead is not None
    assert "revision 90" in instead.message
    assert "snapshot restore 2020-01-02T00:00:00Z_etcd.zip" in instead.advice
    nothing = snapshot_finding(Catalogue((), None), log_readable=False)
    assert nothing is not None
    assert nothing.code == "no-snapshot"
    assert snapshot_finding(Catalogue((), None), log_readable=True) is None


def test_prune_counts_points_in_time_and_never_removes_the_latest() -> None:
    made = make_catalogue(FILES, BEST)
    gone = select_expired_snapshots(made, 1, 0, datetime(2020, 1, 3, tzinfo=UTC))
    assert {row.first_copy.identity[0] for row in gone.rows} == {"a", "b"}
    assert not select_expired_snapshots(made, 2, 0, datetime(2020, 1, 3, tzinfo=UTC)).rows
    assert not select_expired_snapshots(made, 1, 86400 * 9, datetime(2020, 1, 3, tzinfo=UTC)).rows


def test_a_local_directory_is_listed_with_each_files_state(tmp_path: Path) -> None:
    whole = snapshot()
    (tmp_path / "a.zip").write_bytes(rke_zip("a", whole))
    (tmp_path / "bare").write_bytes(whole)
    (tmp_path / "flipped").write_bytes(whole[:9000] + bytes([whole[9000] ^ 1]) + whole[9001:])
    (tmp_path / "cut").write_bytes(whole[:5000])
    (tmp_path / "empty").write_bytes(b"")
    (tmp_path / "raw").write_bytes(whole[:-32])
    (tmp_path / "pki.bundle.tar.gz").write_bytes(b"x")
    (tmp_path / ".hidden").write_bytes(b"x")
    (tmp_path / "link").symlink_to(tmp_path / "bare")
    by_name = {file.name: file for file in list_local_snapshots(tmp_path)}
    assert set(by_name) == {"a.zip", "bare", "flipped", "cut", "empty", "raw", "link"}
    assert by_name["a.zip"].state is by_name["bare"].state is by_name["link"].state is SnapshotState.WHOLE
    assert by_name["a.zip"].identity == by_name["bare"].identity == by_name["raw"].identity
    assert by_name["flipped"].state in (SnapshotState.DAMAGED, SnapshotState.UNREADABLE)
    assert by_name["cut"].state is SnapshotState.UNREADABLE
    assert by_name["empty"].reason == "the file is empty"
    assert by_name["raw"].state is SnapshotState.UNCHECKED
    assert by_name["bare"].keys == 10
    made = make_catalogue(by_name.values())
    assert len(made.rows) == 5


def test_no_restore_is_advised_while_a_database_without_a_wal_is_newer() -> None:
    newer = snapshot_finding(make_catalogue(FILES, BEST), log_readable=False)
    assert "the database of etcd1 (revision 100) is newer" in newer.message
    assert not newer.advice


@pytest.mark.parametrize(("wal_ends", "advised"), [(94, True), (95, False)])
def test_no_restore_is_advised_if_the_wal_of_an_older_database_reaches_the_snapshot(wal_ends, advised) -> None:
    files = [found("etcd1", "nightly.zip", "a" * 64, 90, index=95)]
    best = LatestData("etcd1", 50, None, unapplied=(55, wal_ends))
    assert (snapshot_finding(make_catalogue(files, best), log_readable=True) is not None) is advised


def test_the_latest_is_intact_and_of_this_cluster() -> None:
    assert find_latest(make_catalogue(FILES).rows).row.revision == 90
    assert find_latest(make_catalogue(FILES[:3]).rows).row.revision == 12
    assert find_latest(make_catalogue([replace(FILES[0], foreign=True)]).rows) is None


def test_on_a_terminal_each_point_in_time_has_one_row() -> None:
    files = [
        found(f"etcd{node}", f"{PREFIX}2020-01-0{day}T00:00:0{node}Z", f"{day}{node}" * 32, 10 * day + node)
        for day in (1, 2)
        for node in (1, 2, 3)
    ]
    out = Console(file=io.StringIO(), width=100)
    print_catalogue(out, make_catalogue(files, BEST), verbose=False)
    _title, newest, older, _measured = out.file.getvalue().splitlines()
    assert "2020-01-02T00:00:03Z (newest)" in newest
    assert "2020-01-01T00:00:03Z" in older


def test_a_narrow_list_keeps_the_time_and_the_name_that_the_operator_gave() -> None:
    names = (f"{PREFIX}2020-01-02T00:00:00Z.zip", "before-upgrade.zip")
    files = [found("etcd1", name, "a" * 64, 10, mtime=1577923200.0 + at) for at, name in enumerate(names)]
    files.append(found("etcd1", f"{PREFIX}2020-01-02T12:00:00Z.zip", "b" * 64, 20))
    out = Console(file=io.StringIO(), width=80)
    print_catalogue(out, make_catalogue(files, BEST), verbose=False)
    text = out.file.getvalue()
    assert all(name in text for name in names) and "2020-01-02 00:00" in text


@pytest.mark.parametrize(
    ("files", "best", "command"),
    [
        ([], None, "snapshot restore SNAPSHOT"),
        ([replace(FILES[0], foreign=True)], None, "snapshot restore NAME"),
        ([replace(FILES[0], foreign=True)], BEST, None),
        ([FILES[0]], None, None),
    ],
)
def test_hosts_without_data_or_a_snapshot_of_their_own_are_told_how_to_restore(files, best, command) -> None:
    out = Console(file=io.StringIO(), width=200)
    print_catalogue(out, make_catalogue(files, best))
    assert re.findall(r"snapshot restore \w+", out.file.getvalue()) == ([command] if command else [])
