"""Where things lie: a snapshot by its path on the nodes, where a save has put it, and how etcd was started when nobody knows."""

from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from fleetrecover.errors import InputError
from fleetrecover.report.snapshots import print_save_result, save_result_document
from fleetrecover.report.terminal import SafeConsole
from fleetrecover.snapshots.catalogue import make_catalogue, select_snapshot
from fleetrecover.snapshots.listing import resolve_local_file, snapshot_name_from_path
from fleetrecover.snapshots.names import parse_exact_time
from fleetrecover.snapshots.save import SavedSnapshot
from tests.snapshots.builders import file

DIRECTORY = "/opt/rke/etcd-snapshots"
ZIP, BARE = "2022-11-16T03:42:54Z_etcd.zip", "16.12.2019_backup"
REAL = "/data/snap shots"
MADE = make_catalogue(
    [
        *(replace(file(node, ZIP, "a" * 64), path=f"{DIRECTORY}/{ZIP}") for node in ("etcd1", "etcd2")),
        replace(file("etcd3", BARE, "b" * 64), path=f"{REAL}/{BARE}"),
    ]
)


@pytest.mark.parametrize(
    ("wanted", "identity"),
    [
        (f"{DIRECTORY}/{ZIP}", "a"),
        (f"{DIRECTORY}//{ZIP}", "a"),
        (f"{DIRECTORY}/./{ZIP.removesuffix('.zip')}", "a"),
        (f"etcd2:{DIRECTORY}/{ZIP}", "a"),
        (f"{DIRECTORY}/{BARE}", "b"),  # its node has the directory behind a link
        (f"{REAL}/{BARE}", "b"),
        (f"etcd3:{REAL}/{BARE}", "b"),
        (ZIP, "a"),
        (f"{ZIP}@etcd1", "a"),
    ],
)
def test_a_path_on_the_nodes_selects_the_snapshot_stored_there(wanted: str, identity: str) -> None:
    assert select_snapshot(MADE, snapshot_name_from_path(MADE, wanted, DIRECTORY)).first_copy.identity == identity * 64


@pytest.mark.parametrize(
    "wanted",
    [
        "/backup/x.zip",
        f"/elsewhere/{ZIP}",
        f"{DIRECTORY}/gone.zip",
        f"etcd3:{DIRECTORY}/{ZIP}",
        f"etcd9:{DIRECTORY}/{ZIP}",
        f"./{ZIP}",
        "s3://bucket/x.zip",
        f"{DIRECTORY}/../{ZIP}",
    ],
)
def test_an_unknown_path_suggests_the_bare_snapshot_name(wanted: str) -> None:
    with pytest.raises(InputError, match="no such file here") as caught:
        snapshot_name_from_path(MADE, wanted, DIRECTORY)
    assert "snapshot list" in str(caught.value.hint)
    assert "name without the path" in str(caught.value.hint)


def test_only_an_existing_regular_file_counts_as_a_local_snapshot(tmp_path: Path) -> None:
    (tmp_path / "x.zip").write_bytes(b"x")
    assert resolve_local_file(str(tmp_path / "x.zip")) == tmp_path / "x.zip"
    assert resolve_local_file(str(tmp_path / "y.zip")) is None
    assert resolve_local_file(ZIP) is None
    assert resolve_local_file(str(tmp_path)) is None


@pytest.mark.parametrize(
    ("name", "moment"),
    [
        ("etcd-snapshot-node1-1612346789", "2021-02-03T10:06:29+00:00"),  # K3s
        ("on-demand-node1-1612346789.zip", "2021-02-03T10:06:29+00:00"),
        ("20190405T101112Z.db", None),
        ("etcd-2019-04-05_10:11:12", None),  # Kubespray
        ("etcd-snapshot-2019-04-05-10-11-12.db", None),
        ("2019-04-05T10:11:12.123456789Z_etcd", "2019-04-05T10:11:12+00:00"),
        ("2019-04-05T10:11:12.5+02:00", None),
        ("c-98sfm-rl-t8gp9_2019-10-23T18:30:52Z.zip", "2019-10-23T18:30:52+00:00"),
        ("16.12.2019_backup", None),
        ("20191399T999999Z", None),
        ("c-1612346-rl-x", None),
        ("123456789012345678901234", None),
    ],
)
def test_times_in_other_tools_snapshot_names_are_parsed(name: str, moment: str | None) -> None:
    time = parse_exact_time(name)
    assert (time.isoformat() if time else None) == moment


def test_a_save_says_host_and_path(capsys: pytest.CaptureFixture[str]) -> None:
    from types import SimpleNamespace

    content: Any = SimpleNamespace(revision=5, keys=3, size=4096, identity="a")
    saved = SavedSnapshot(
        "sn", "etcd1", True, content, 99, "b", {"etcd1": "", "etcd2": "no room"}, None, f"{DIRECTORY}/sn.zip"
    )
    print_save_result(SafeConsole(highlight=False, width=200), saved)
    out = capsys.readouterr().out
    assert f"etcd1:{DIRECTORY}/sn.zip" in out
    assert "etcd2: not stored: no room" in out
    assert save_result_document("prod", saved)["path"] == f"{DIRECTORY}/sn.zip"
