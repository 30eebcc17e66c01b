"""The snapshots of RKE on real hosts: what a restore gives up outlives RKE's retention."""

import random
from datetime import UTC, datetime, timedelta

import pytest

from tests.e2e.conftest import Fleet
from tests.e2e.snapshots import DIRECTORY, content, destroy, restored, saved

pytestmark = [pytest.mark.lab, pytest.mark.slow]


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
    assert [file["path"] for file in row["files"]] == [f"/opt/rke/fleetrecover/kept/{later}.zip"]
    restored(tool, lab, later, "--replace-living")
    assert content(lab, "etcd1") == everything


def test_a_recovery_keeps_and_names_the_snapshot_that_is_ahead_of_its_survivor(fleet: Fleet) -> None:
    lab, tool = fleet(3)
    lab.client().fill("/k/", 10)
    lab.shell("etcd1", "docker stop etcd")
    lab.wait_healthy(["etcd2", "etcd3"])
    lab.client().fill("/lost/", 10, host="etcd2")
    ahead = f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%SZ}_etcd"
    lab.shell("etcd2", "docker exec etcd etcdctl snapshot save /var/lib/rancher/etcd/ahead")
    lab.shell("etcd2", f"mv /var/lib/etcd/ahead {DIRECTORY}/{ahead}")
    destroy(lab, "etcd2", "etcd3")
    assert ahead in tool.recover(lab.name).document["next"]
    assert lab.host("etcd2").path(f"/opt/rke/fleetrecover/kept/{ahead}").is_file()


@pytest.fixture
def tight_volume(fleet: Fleet):
    """Three snapshots on a volume of 64 MiB. A copy of Mon.zip leaves 10% free, and one of Sun.zip then does not."""
    lab, tool = fleet(1)
    lab.shell("etcd1", f"mount -t tmpfs -o size=64m backups /opt/rke; mkdir {DIRECTORY}")
    try:
        lab.client().put("/ballast", random.Random(1).randbytes(600_000).hex())
        for day in ("Sat", "Sun", "Mon"):
            lab.client().put(f"/{day}", "1")
            saved(tool, day)
        sizes = f"stat -c %s {DIRECTORY}/Mon.zip {DIRECTORY}/Sun.zip; df --output=avail -B1 /opt/rke | tail -n 1"
        monday, sunday, free = map(int, lab.shell("etcd1", sizes).split())
        lab.shell("etcd1", f"fallocate -l {free - (64 << 20) // 10 - monday - sunday // 2} /opt/rke/other")
        yield lab, tool
    finally:
        lab.shell("etcd1", "rm -f /var/lib/kubelet; umount /opt/rke")


def test_on_a_kubelets_disk_copies_stop_at_an_eviction_threshold_and_outlive_an_overwrite(tight_volume) -> None:
    lab, tool = tight_volume
    everything = content(lab, "etcd1")
    lab.shell("etcd1", "mkdir -p /opt/rke/kubelet && ln -sT /opt/rke/kubelet /var/lib/kubelet")
    destroy(lab)
    promised, _, exposed = restored(tool, lab, "Sat")["next"].partition("until you delete it")
    assert "Mon.zip" in promised and "Sun.zip" in exposed
    lab.shell("etcd1", f": > {DIRECTORY}/Mon.zip; rm {DIRECTORY}/Sun.zip")
    copy, link = lab.shell("etcd1", "ls /opt/rke/fleetrecover/kept").split()
    assert link.endswith("Sun.zip")
    restored(tool, lab, copy, "--replace-living")
    assert content(lab, "etcd1") == everything


def test_all_snapshots_are_copied_on_a_volume_that_no_kubelet_uses(tight_volume) -> None:
    lab, tool = tight_volume
    sunday = lab.shell("etcd1", f"sha256sum < {DIRECTORY}/Sun.zip")
    destroy(lab)
    assert "hard link" not in restored(tool, lab, "Sat")["next"]
    lab.shell("etcd1", f": > {DIRECTORY}/Sun.zip")
    assert lab.shell("etcd1", "cat /opt/rke/fleetrecover/kept/kept-*-Sun.zip | sha256sum") == sunday
