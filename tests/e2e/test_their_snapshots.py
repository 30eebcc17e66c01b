"""The snapshots of RKE on real hosts: what a restore gives up outlives RKE's retention."""

import json
import random
import time
from datetime import UTC, datetime, timedelta

import pytest

from fleetrecover.lab.system import wait_until
from tests.e2e.conftest import Fleet
from tests.e2e.snapshots import DIRECTORY, content, destroy, restored, saved

pytestmark = [pytest.mark.lab, pytest.mark.slow]

KEPT = "/opt/rke/fleetrecover/kept"


def test_a_snapshot_that_a_restore_gave_up_can_be_restored_after_rke_has_deleted_it(fleet: Fleet) -> None:
    lab, tool = fleet(1)
    earlier, later = (f"{datetime.now(UTC) - timedelta(hours=hours):%Y-%m-%dT%H:%M:%SZ}_etcd" for hours in (13, 1))
    for name in (earlier, later):
        lab.client().put(f"/{name}", "1")
        saved(tool, name)
    everything = content(lab, "etcd1")
    destroy(lab)
    ending = restored(tool, lab, earlier)["next"]
    assert later in ending and earlier not in ending
    assert content(lab, "etcd1") != everything
    lab.shell("etcd1", f"rm {DIRECTORY}/*_etcd.zip")
    [row] = tool.run("snapshot", "list", "--json").document["snapshots"]
    assert [file["path"] for file in row["files"]] == [f"{KEPT}/revision-{row['revision']}-{later}.zip"]
    restored(tool, lab, later, "--replace-living")
    assert content(lab, "etcd1") == everything


def test_a_recovery_moves_the_snapshot_that_is_ahead_of_its_survivor_and_its_undo_leaves_it_kept(fleet: Fleet) -> None:
    lab, tool = fleet(3)
    lab.client().fill("/k/", 10)
    lab.shell("etcd1", "docker stop etcd")
    lab.wait_healthy(["etcd2", "etcd3"])
    lab.client().fill("/lost/", 10, host="etcd2")
    ahead = "nightly.db"
    lab.shell("etcd2", "docker exec etcd etcdctl snapshot save /var/lib/rancher/etcd/ahead")
    lab.shell("etcd2", f"mv /var/lib/etcd/ahead {DIRECTORY}/{ahead}")
    destroy(lab, "etcd2", "etcd3")
    recovered = tool.run("recover", "--yes", lab.name)
    assert recovered.code == 0, recovered.err
    assert f"may move to {KEPT}" in " ".join(recovered.err.split()), recovered.err
    assert lab.shell("etcd2", f"ls {DIRECTORY}; ls {KEPT}").strip().endswith(f"-{ahead}")
    undone = tool.run("undo", "--last", "--keep-revision", "--yes", lab.name)
    assert undone.code == 0, undone.err
    # The data that is back lacks its writes too.
    assert lab.shell("etcd2", f"ls {DIRECTORY}; ls {KEPT}").split() == [f"revision-3-{ahead}"]


def save_as_a_job(lab, name: str) -> None:
    lab.client().put(f"/{name}", "1")
    time.sleep(0.3)  # etcd commits its database every 100 ms
    lab.shell("etcd1", "docker exec etcd etcdctl snapshot save /var/lib/rancher/etcd/job")
    lab.shell("etcd1", f"cat /var/lib/etcd/job > {DIRECTORY}/{name}; rm /var/lib/etcd/job")


def test_a_restore_under_load_moves_a_jobs_file_and_its_undo_moves_it_back(fleet: Fleet) -> None:
    lab, tool = fleet(1)
    for name in ("Sat.db", "Sun.db", "Mon.db"):
        save_as_a_job(lab, name)
    monday = lab.shell("etcd1", f"sha256sum < {DIRECTORY}/Mon.db")
    writer = lab.client().writer(prefix="/load/", threads=2)
    writer.start()
    writer.wait_for(20)
    ran = tool.run("snapshot", "restore", "Sat.db", "--replace-living", "--yes", lab.name)
    writer.stop()
    assert ran.code == 0, ran.err
    assert "overwrites them: Mon.db, Sun.db" in " ".join(ran.err.split()), ran.err
    assert lab.shell("etcd1", f"ls {DIRECTORY}").split() == ["Sat.db"]
    save_as_a_job(lab, "Sun.db")
    undone = tool.run("undo", "--last", "--yes", lab.name)
    assert undone.code == 0, undone.err
    assert lab.shell("etcd1", f"sha256sum < {DIRECTORY}/Mon.db") == monday
    [left] = lab.shell("etcd1", f"ls {KEPT}").split()
    assert left.endswith("-Sun.db")


def test_a_tight_disk_gets_the_highest_revision_and_the_next_is_restored_from_the_hidden_folder(fleet: Fleet) -> None:
    lab, tool = fleet(1)
    lab.shell("etcd1", f"mkdir -p {KEPT}; mount -t tmpfs -o size=64m kept {KEPT}")
    try:
        for number in range(3):
            lab.client().put(f"/ballast/{number}", random.Random(number).randbytes(500_000).hex())
        first, second, third = (f"etcd-2027010{day}-0300.db" for day in (1, 2, 3))
        for name in (first, second):
            save_as_a_job(lab, name)
        of_second = content(lab, "etcd1")
        save_as_a_job(lab, third)
        size = int(lab.shell("etcd1", f"stat -c %s {DIRECTORY}/{third}"))
        lab.shell("etcd1", f"fallocate -l {(64 << 20) * 85 // 100 - size * 3 // 2 - (1 << 20)} {KEPT}/.other")
        destroy(lab)
        restored(tool, lab, first)
        [copy] = lab.shell("etcd1", f"ls {KEPT}").split()
        assert copy.endswith(third) and lab.shell("etcd1", f"ls {DIRECTORY}").split() == [first, third]
        restored(tool, lab, second, "--replace-living")
        assert content(lab, "etcd1") == of_second
    finally:
        lab.shell("etcd1", f"umount {KEPT}")


def test_a_jobs_files_outlive_its_find_delete_while_the_other_disk_is_nearly_full(fleet: Fleet) -> None:
    lab, tool = fleet(1)
    lab.shell("etcd1", f"mount -t tmpfs -o size=64m backups {DIRECTORY}")
    try:
        names = [f"etcd-2027-01-0{day}.db" for day in (1, 2, 3)]
        for name in names:
            save_as_a_job(lab, name)
        latest = content(lab, "etcd1")
        destroy(lab)
        size, free = map(int, lab.shell("etcd1", "df --output=size,avail -B1 /opt/rke | tail -n 1").split())
        lab.shell("etcd1", f"fallocate -l {free - size * 13 // 100} /opt/rke/images")
        restored(tool, lab, names[0])
        lab.shell("etcd1", f"find {DIRECTORY} -name '*.db' -delete")
        assert [name.split("-", 2)[2] for name in lab.shell("etcd1", f"ls {KEPT}").split()] == names[1:]
        restored(tool, lab, names[2], "--replace-living")
        assert content(lab, "etcd1") == latest
    finally:
        lab.shell("etcd1", f"rm -f /opt/rke/images; umount {DIRECTORY}")


def test_without_leases_a_compacting_etcds_latest_is_chosen_only_while_its_file_is_the_newer(fleet: Fleet) -> None:
    lab, tool = fleet(1)
    save_as_a_job(lab, "etcd-1.db")
    lab.client().put("/etcd-1.db", "2")
    status = json.loads(lab.etcdctl("etcd1", "endpoint", "status", "-w", "json").stdout)
    revision = status[0]["Status"]["header"]["revision"]
    assert lab.etcdctl("etcd1", "compact", "--physical", str(revision)).returncode == 0
    save_as_a_job(lab, "etcd-2.db")
    planned = tool.run("snapshot", "restore", "latest", "--dry-run", "--json")
    assert planned.document["snapshot"]["revision"] > revision
    lab.shell("etcd1", f"touch -d yesterday {DIRECTORY}/etcd-2.db")
    refused = tool.run("snapshot", "restore", "latest", "--replace-living", "--yes", lab.name)
    assert refused.code == 20, refused.err
    assert "etcd-1.db@etcd1" in refused.err, refused.err
    assert "etcd-2.db@etcd1" in refused.err, refused.err


def test_a_snapshots_time_is_that_of_a_real_api_servers_leases(fleet: Fleet) -> None:
    lab, tool = fleet(1, "3.5.16", kubernetes_version="1.34.3")

    def count_renewals() -> int:
        found = json.loads(lab.etcdctl("etcd1", "get", "/registry/leases/", "--prefix", "-w", "json").stdout)
        return sum(each["version"] for each in found.get("kvs", ()))

    wait_until(lambda: count_renewals() > 4, "the control plane to renew its Leases", 180)
    saved(tool, "rke_etcd_snapshot_2020-01-01T00:00:00Z")
    lab.shell("etcd1", f"touch -d 2021-01-01 {DIRECTORY}/*")
    [row] = tool.run("snapshot", "list", "--json").document["snapshots"]
    assert timedelta() < datetime.now(UTC) - datetime.fromisoformat(row["time"]) < timedelta(minutes=10)
    planned = tool.run("snapshot", "restore", "latest", "--dry-run", "--json").document
    assert planned["snapshot"]["taken"][:19] == row["time"][:19]
    assert "snapshot-old" not in tool.run("check", "--json").out
