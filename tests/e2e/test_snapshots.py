"""Snapshots on real hosts: saved under load, restored after everything is gone, etcd's own and ours, without quorum."""

import json
import re
import time
import zipfile
from pathlib import Path

import pytest

from fleetrecover.lab.rke import parse_version_tuple
from tests.e2e.conftest import Fleet
from tests.e2e.faults import killed
from tests.e2e.snapshots import DIRECTORY, by_clock, content, destroy, hash_at, restored, saved
from tests.e2e.tool import original_containers, state_of
from tests.harness.faulty import Point
from tests.schemas import check
from tests.terminal import with_backquotes
from tests.worlds.lab import damage

pytestmark = pytest.mark.lab

VERSIONS = ("3.3.25", "3.5.30", "3.6.14", "3.7.1")


@pytest.mark.slow
@pytest.mark.parametrize("version", ["3.3.25", "3.7.1"])
def test_a_snapshot_restores_every_key_after_data_and_containers_are_lost(
    fleet: Fleet, version: str, tmp_path: Path
) -> None:
    """Saved under load, data, containers and snapshots destroyed: every key up to the snapshot is there, the hash equal.

    What is left is the file that was fetched, and `docker inspect` of one of the old containers.
    """
    lab, tool = fleet(3, version)
    before = original_containers(lab)
    writer = lab.client().writer(prefix="/load/", threads=8)
    writer.start()
    writer.wait_for(300)
    taken = saved(tool, "under-load", "--fetch", str(tmp_path))
    writer.wait_for(500)
    writer.stop()
    assert all(node["there"] for node in taken["nodes"])
    kept, digest = content(lab, "etcd1", taken["revision"]), hash_at(lab, "etcd1", taken["revision"])
    old_cluster = json.loads(lab.etcdctl("etcd1", "endpoint", "status", "-w", "json").stdout)[0]
    like = tmp_path / "inspect.json"
    like.write_text(lab.shell("etcd2", "docker inspect etcd"))
    for host in lab.hosts:
        lab.shell(host.name, f"docker rm -f etcd >/dev/null; rm -rf /var/lib/etcd/* {DIRECTORY}")
    done = restored(tool, lab, str(tmp_path / "under-load.zip"), "--like", str(like))
    assert done["outcome"] == "restored"
    assert done["snapshot"]["hash"] == digest
    assert done["snapshot"]["revision"] == taken["revision"]
    assert done["hash_equal"] is True
    assert len(done["members"]) == 3
    for host in lab.hosts:
        assert content(lab, host.name) == kept
    new_cluster = json.loads(lab.etcdctl("etcd1", "endpoint", "status", "-w", "json").stdout)[0]
    ids = [status["Status"]["header"]["cluster_id"] for status in (old_cluster, new_cluster)]
    assert ids[0] != ids[1], "a fresh token gives a fresh cluster"
    assert done["revision_raised_by"] == by_clock(done["run"])
    assert done["revision_after"] == taken["revision"] + by_clock(done["run"])
    old = lab.etcdctl("etcd1", "get", "/load/", "--prefix", f"--rev={taken['revision']}")
    assert "compacted" in old.stderr
    assert original_containers(lab) == before
    lab.client().put("/after", "restore")
    assert tool.run("verify", "--json").code == 0


@pytest.mark.slow
def test_a_database_with_a_damaged_wal_is_restored_by_the_printed_command(fleet: Fleet) -> None:
    """Two disks are lost, and the log on the third is damaged: typed as it stands, the line brings everything back.

    Interrupted in between it goes on, though the database is not where it was any more.
    """
    lab, tool = fleet(3, "3.5.30")
    lab.client().fill("/k/", 200, 200)
    for host in lab.hosts:
        lab.shell(host.name, "docker update --restart=no etcd && docker stop etcd")
    for segment in (lab.host("etcd1").path("/var/lib/etcd/member") / "wal").glob("*.wal"):
        damage(segment)
    lab.wipe("etcd2")
    lab.wipe("etcd3")
    refused = tool.run("recover", "--yes", lab.name)
    assert refused.code in (11, 20), refused.err
    said = re.search(r"`fleetrecover (snapshot restore [^`]+)`", with_backquotes(refused.err))
    assert said is not None, refused.err
    killed(lab, Point("AdoptRestored", "etcd1", "adopt-restored"), *said[1].split())
    again = tool.run(*said[1].split(), "--yes", lab.name)
    assert again.code == 0, again.err
    assert len(content(lab, "etcd3")) == 200
    assert tool.run("diagnose").code == 0


@pytest.mark.slow
def test_a_host_left_out_of_a_restore_rejoins_after_the_operator_chooses_a_side(fleet: Fleet) -> None:
    """It has a user that the snapshot had not, which raises no revision: both sides are shown, and a word brings it in."""
    lab, tool = fleet(3, "3.5.30")
    lab.client().fill("/k/", 50, 100)
    saved(tool, "before")
    lab.etcdctl("etcd1", "role", "add", "reader")
    time.sleep(1)
    lab.power_off("etcd3")
    assert "start etcd3" in restored(tool, lab, "before", "--dead", "etcd3,", "--replace-living")["next"]
    lab.power_on("etcd3")
    asked = tool.run("recover", "--yes", lab.name)
    assert asked.code == 12, asked.err
    said = re.search(r"`fleetrecover (recover --survivor etcd\d)`", with_backquotes(asked.err))
    assert said is not None, asked.err
    done = tool.run(*said[1].split(), "--yes", lab.name)
    assert done.code == 0, done.err
    assert len(content(lab, "etcd3")) == 50


@pytest.mark.slow
def test_clean_refuses_to_remove_writes_that_restores_rolled_back(fleet: Fleet) -> None:
    """Twice restored, with raised revisions: the old data's five writes are nowhere else, however many have come since."""
    lab, tool = fleet(3, "3.5.30")
    lab.client().fill("/k/", 50, 100)
    saved(tool, "one")
    for number in range(5):
        lab.client().put(f"/only-there/{number}", "x")
    first = restored(tool, lab, "one", "--replace-living")["run"]
    for number in range(20):
        lab.client().put(f"/since/{number}", "x")
    saved(tool, "two")
    second = restored(tool, lab, "two", "--replace-living")["run"]
    refused = tool.run("clean", first, "--yes", lab.name)
    assert refused.code == 20, refused.err
    assert "5 revisions ahead" in " ".join(refused.err.split()), refused.err
    early = tool.run("clean", second, "--yes", lab.name)
    assert early.code == 20, "without it nobody could tell any more"
    assert f"fleetrecover clean {first}" in early.err, "without it nobody could tell any more"
    assert tool.run("clean", first, "--yes", lab.name, "--accept-loss", "5").code == 0
    assert tool.run("clean", second, "--yes", lab.name).code == 0, "all that it keeps is in what serves"


@pytest.mark.parametrize("version", VERSIONS)
@pytest.mark.slow
def test_snapshots_are_interchangeable_with_etcds_own_tools(fleet: Fleet, version: str, tmp_path: Path) -> None:
    """etcd's own tool restores what we took, unzipped; we restore what etcd's own tool took, bare."""
    lab, tool = fleet(3, version)
    lab.client().fill("/k/", 50, 100)
    saved(tool, "ours", "--fetch", str(tmp_path))
    with zipfile.ZipFile(tmp_path / "ours.zip") as archive:
        [entry] = archive.infolist()
        assert entry.orig_filename == "/backup/ours", "RKE's decompressFile looks for exactly that"
        assert entry.compress_type == zipfile.ZIP_DEFLATED
        plain = archive.read(entry)
    lab.host("etcd1").path("/var/lib/etcd/ours.db").write_bytes(plain)
    inside = "/var/lib/rancher/etcd"
    their = "etcdctl" if parse_version_tuple(version) < (3, 6) else "etcdutl"
    lab.shell(
        "etcd1",
        f"docker exec -e ETCDCTL_API=3 etcd {their} snapshot restore {inside}/ours.db --data-dir {inside}/theirs",
    )
    lab.shell(
        "etcd1", "[ -s /var/lib/etcd/theirs/member/snap/db ] && rm -rf /var/lib/etcd/theirs /var/lib/etcd/ours.db"
    )
    lab.shell(
        "etcd2", f"docker exec etcd etcdctl snapshot save {inside}/x.db && mv /var/lib/etcd/x.db {DIRECTORY}/theirs"
    )
    kept = content(lab, "etcd1")
    lab.client().put("/later", "gone")
    destroy(lab)
    done = restored(tool, lab, "theirs")
    assert done["outcome"] == "restored"
    assert content(lab, "etcd3") == kept


@pytest.mark.essential
def test_a_snapshot_is_saved_without_quorum_and_a_restore_brings_clients_back(at_work) -> None:
    """A lone member gives a snapshot; `diagnose` tells of one that is ahead of every log; nothing falls back to it."""
    lab, tool, work = at_work(once_restored=False)
    in_snapshot = dict(work.acknowledged)
    taken = saved(tool, "before")
    work.wait_for_writes()
    discarded = list(work.acknowledged)[-1]
    for name in ("etcd2", "etcd3"):
        lab.shell(name, "docker kill etcd >/dev/null; rm -rf /var/lib/etcd/member")
    time.sleep(1)
    lone = saved(tool, "lone")
    assert lone["quorum"] is False
    assert lone["revision"] >= taken["revision"]
    lab.shell("etcd1", "docker kill etcd >/dev/null; rm -rf /var/lib/etcd/member")
    ran = tool.run("diagnose", "--json")
    assert ran.code in (11, 12)
    [finding] = [f for f in ran.document["findings"] if f["code"] == "snapshot-instead"]
    assert str(lone["revision"]) in finding["message"]
    assert "snapshot restore" in finding["advice"]
    assert tool.run("recover", "--yes", lab.name).code in (12, 20)
    work.acknowledged = in_snapshot
    restored(tool, lab, "before")
    work.assert_healthy(tool)
    assert discarded not in work.watched


@pytest.mark.slow
def test_a_compressed_copy_of_a_database_is_previewed_and_restored(fleet: Fleet) -> None:
    """The copy lies outside the snapshot directory, and is of a cluster that was compacted and has a lease."""
    lab, tool = fleet(1, "3.5.16")
    lab.client().fill("/k/", 200, 200)
    lease = lab.etcdctl("etcd1", "lease", "grant", "900").stdout.split()[1]
    lab.etcdctl("etcd1", "put", "/leased", "x", f"--lease={lease}")
    lab.etcdctl("etcd1", "compact", "100", "--physical")
    kept = content(lab, "etcd1")
    copy = "gzip </var/lib/etcd/member/snap/db >/root/monday; touch -d '2024-05-06 07:08:09 UTC' /root/monday"
    lab.shell("etcd1", f"docker stop etcd; {copy}; docker start etcd")
    lab.wait_healthy(["etcd1"])
    lab.client().put("/later", "x")
    before = state_of(lab, "etcd1")

    shown = tool.run("snapshot", "restore", "etcd1:/root/monday", "--dry-run")
    said = " ".join(shown.out.split())
    assert shown.code == 0, shown.err
    assert all(part in said for part in ("2024-05-06 07:08:09 UTC", "no checksum", "needs --replace-living"))
    preview = tool.run("snapshot", "restore", "/root/monday", "--dry-run", "--json").document
    check("snapshot-restore-dry-run", preview)
    assert preview["losses"]["totals"]["removed"] == 1
    assert state_of(lab, "etcd1") == before

    restored(tool, lab, "/root/monday", "--replace-living")
    assert content(lab, "etcd1") == kept
