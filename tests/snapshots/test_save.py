"""`snapshot save` takes a new snapshot or refuses, and replaces no file."""

import shlex

import pytest

from fleetrecover.snapshots import save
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
    assert (code, f"{place})" in said, cluster.files()) == (20, True, set())
    assert local.read_bytes() == OLD if place == "fetched" else not local.parent.exists()


def test_fetch_creates_a_private_directory(cluster):
    assert cluster.type("save before --fetch backups/prod")[0] == 0
    directory = cluster.directory / "backups/prod"
    assert (directory / "before.zip").read_bytes() == cluster.path_of("etcd2", "before.zip").read_bytes()
    assert directory.stat().st_mode & 0o777 == 0o700


def test_a_fetch_directory_that_cannot_be_created_stops_the_save_and_leaves_its_name_free(cluster):
    (cluster.directory / "backups").touch()
    code, said = cluster.type("save before --fetch backups")
    assert (code, "cannot create the directory" in said, cluster.files()) == (3, True, set())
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
