"""`snapshot save` takes a new snapshot or refuses, and replaces no file."""

import os
import shlex
import sys

import pytest

from fleetrecover.snapshots import save
from fleetrecover.snapshots.store import unpack_local_snapshot
from tests.fakes.backups import BackedUpCluster
from tests.fakes.bucket import SETTINGS, MemoryBucket
from tests.snapshots.files import rke_zip, snapshot_at

OLD = rke_zip("before", snapshot_at(5))


@pytest.fixture
def cluster(tmp_path, monkeypatch, capsys):
    made = BackedUpCluster(tmp_path, monkeypatch, capsys)

    def take(_fleet, _transport, _node, _name, target, _progress):
        target.write_bytes(snapshot_at(made.revision))

    monkeypatch.setattr(save, "take_survey", made.survey)
    monkeypatch.setattr(save, "take_and_download_snapshot", take)
    monkeypatch.chdir(tmp_path)
    return made


@pytest.mark.parametrize("place", ["etcd2", SETTINGS.bucket, "fetched"])
def test_a_name_that_exists_in_one_place_is_refused(cluster, monkeypatch, place):
    bucket, cluster.s3 = MemoryBucket(monkeypatch), SETTINGS
    local = cluster.directory / "fetched/before.zip"
    if place == "etcd2":
        cluster.store(place, "before.zip", OLD)
    elif place == "fetched":
        local.parent.mkdir()
        local.write_bytes(OLD)
    else:
        bucket.add("before.zip", OLD, at=1)
    code, said = cluster.type("save before --fetch fetched")
    assert code == 20
    assert f"{place})" in said
    assert cluster.files() == set()
    assert local.read_bytes() == OLD if place == "fetched" else not local.parent.exists()


def test_fetch_creates_a_private_directory(cluster):
    assert cluster.type("save before --fetch backups/prod")[0] == 0
    directory = cluster.directory / "backups/prod"
    assert (directory / "before.zip").read_bytes() == cluster.path_of("etcd2", "before.zip").read_bytes()
    assert directory.stat().st_mode & 0o777 == 0o700


def test_a_fetch_directory_that_cannot_be_created_stops_the_save_and_leaves_its_name_free(cluster):
    (cluster.directory / "backups").touch()
    code, said = cluster.type("save before --fetch backups")
    assert code == 3
    assert "cannot create the directory" in said
    assert cluster.files() == set()
    assert cluster.type("save before")[0] == 0


def test_a_partial_save_keeps_its_copies_and_advises_a_new_one_from_the_same_member(cluster):
    blocked = cluster.path_of("etcd2", "before.zip.part")
    blocked.mkdir()
    code, said = cluster.type("save before --from etcd2")
    assert (code, cluster.files()) == (21, {"before.zip"})
    blocked.rmdir()
    advised = said.partition("fleetrecover snapshot ")[2].partition("`")[0]
    assert shlex.split(advised) == ["save", "--from", "etcd2"]
    assert cluster.type(advised)[0] == 0
    assert cluster.files() == {"before.zip", *cluster.files("etcd2")} != {"before.zip"}


def save_to(cluster, monkeypatch, target, options=""):
    with open(target, "w") as stream, monkeypatch.context() as patch:  # noqa: PTH123 - also a descriptor
        patch.setattr(sys, "stdout", stream)
        return cluster.type(f"save --stdout {options}")


def test_stdout_gets_only_the_zip_and_no_node_or_bucket_gets_a_copy(cluster, monkeypatch, tmp_path):
    bucket, cluster.s3 = MemoryBucket(monkeypatch), SETTINGS
    code, said = save_to(cluster, monkeypatch, tmp_path / "out")
    assert code == 0
    assert f"revision {cluster.revision}" in said
    written = (tmp_path / "out").read_bytes()
    assert written.startswith(b"PK") and written.endswith(b"}"), "the zip ends with its comment"
    assert unpack_local_snapshot(tmp_path / "out", tmp_path).content.revision == cluster.revision
    assert not (cluster.files() or cluster.files("etcd2") or bucket.objects)


def test_stdout_gets_no_byte_of_a_damaged_snapshot(cluster, monkeypatch, tmp_path):
    damaged = snapshot_at(5)[:-1] + b"!"
    monkeypatch.setattr(save, "take_and_download_snapshot", lambda *arguments: arguments[4].write_bytes(damaged))
    code, said = save_to(cluster, monkeypatch, tmp_path / "out")
    assert code != 0
    assert "is damaged" in said
    assert (tmp_path / "out").read_bytes() == b""


@pytest.mark.parametrize("option", ["--json", "--fetch backups"])
def test_stdout_refuses_another_output(cluster, monkeypatch, tmp_path, option):
    assert save_to(cluster, monkeypatch, tmp_path / "out", option)[0] == 2
    assert b"PK" not in (tmp_path / "out").read_bytes()


def test_stdout_refuses_a_terminal(cluster, monkeypatch):
    controller, terminal = os.openpty()
    code, said = save_to(cluster, monkeypatch, terminal)
    os.close(controller)
    assert code == 2
    assert "must be a pipe or a file" in said


def test_a_reader_that_is_gone_or_a_full_disk_fails_the_save(cluster, monkeypatch):
    reader, writer = os.pipe()
    os.close(reader)
    for target, reason in ((writer, "Broken pipe"), ("/dev/full", "No space left")):
        code, said = save_to(cluster, monkeypatch, target)
        assert code == 21
        assert reason in said
