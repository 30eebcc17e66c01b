"""Snapshots of etcd as a static pod: restored, resumed, undone and scheduled, and judged by a real control plane."""

import json

import pytest

from fleetrecover.lab import control_plane, workload
from fleetrecover.lab.api_client import Watcher
from fleetrecover.lab.system import wait_until
from tests.e2e.builders import MANIFESTS, manifests, use_keys
from tests.e2e.conftest import Fleet
from tests.e2e.faults import killed
from tests.e2e.snapshots import DIRECTORY, content, restored, saved
from tests.harness.faulty import Point

pytestmark = pytest.mark.lab


@pytest.mark.slow
def test_one_command_restores_over_a_deleted_data_directory(fleet: Fleet) -> None:
    """The real kubelet has started an empty cluster there, and the API server has kept running."""
    lab, tool = fleet(1, "3.5.16", runtime="static-pod", kubernetes_version="1.34.3")
    workload.deploy_workload(lab, "before")
    saved(tool, "nightly")
    before = manifests(lab)
    with Watcher(control_plane.create_api_client(lab.state)) as watcher:
        lab.shell("etcd1", "rm -rf /var/lib/etcd/member")
        lab.kill_etcd("etcd1")
        lab.wait_healthy()
        assert workload.list_objects_in_etcd(lab, "deployments") == set()
        done = restored(tool, lab, "nightly", "--replace-living")
        assert workload.verify_kubernetes(lab, watcher).ok
    assert workload.list_objects_in_etcd(lab, "deployments") == {"before", "after"}
    assert "API server ready" in {check["name"] for check in done["checks"]}
    assert manifests(lab) == before


@pytest.mark.slow
def test_three_members_are_restored_after_an_interruption_and_undone(fleet: Fleet) -> None:
    lab, tool = fleet(3, "3.5.16", runtime="static-pod", kubernetes_version="1.34.3")
    workload.deploy_workload(lab, "before")
    saved(tool, "nightly")
    workload.deploy_workload(lab, "later")
    before = manifests(lab)
    with Watcher(control_plane.create_api_client(lab.state)) as watcher:
        killed(
            lab, Point("AdoptRestored", "etcd2", "adopt-restored"), "snapshot", "restore", "nightly", "--replace-living"
        )
        done = restored(tool, lab, "nightly", "--replace-living")
        assert workload.verify_kubernetes(lab, watcher).ok
    assert workload.list_objects_in_etcd(lab, "deployments") == {"before", "after"}
    assert manifests(lab) == before

    seen = lab.client().revision()
    undone = tool.run("undo", done["run"], "--yes", lab.name)
    said = " ".join(undone.err.split())
    assert undone.code == 0, undone.err
    assert lab.client().revision() > seen
    assert (
        "the revision is raised on a copy" in said and "Downtime:" in said and "no quorum" not in said.split("[1/")[0]
    )
    lab.wait_healthy()
    workload.deploy_workload(lab, "again")  # An API server that had not been restarted would never see it.
    assert workload.list_objects_in_etcd(lab, "deployments") == {"before", "later", "again"}
    assert manifests(lab) == before


@pytest.mark.slow
def test_a_snapshot_from_before_a_key_rotation_is_refused_until_the_key_is_back(fleet: Fleet) -> None:
    lab, tool = fleet(1, "3.5.16", runtime="static-pod", kubernetes_version="1.34.3")
    api, flag = (
        control_plane.create_api_client(lab.state),
        "--encryption-provider-config=/etc/kubernetes/pki/encryption.yaml",
    )
    use_keys(lab, "old")
    lab.shell("etcd1", f"sed '/^    - kube-apiserver$/a\\    - {flag}' {MANIFESTS}/kube-apiserver.yaml >/root/new")
    lab.shell("etcd1", f"mv /root/new {MANIFESTS}/kube-apiserver.yaml")
    wait_until(lambda: lab.exec("etcd1", ["pgrep", "-f", "[e]ncryption-provider"]).returncode == 0, "the flag", 300)
    workload.deploy_workload(lab, "before")
    saved(tool, "nightly")
    use_keys(lab, "new")
    refused = tool.run("snapshot", "restore", "nightly", "--replace-living", "--yes", lab.name)
    assert refused.code == 20 and "aescbc:old" in refused.err, refused.err
    use_keys(lab, "new", "old")
    restored(tool, lab, "nightly", "--replace-living")
    workload.deploy_workload(lab, "after")
    wait_until(lambda: api.list_from_cache("secrets")[0] == {"before", "after"}, "both secrets", workload.PROOF_TIMEOUT)


@pytest.mark.slow
def test_kubeadm_restores_from_a_members_database_and_onto_a_host_without_a_manifest(fleet: Fleet) -> None:
    """On the mock kubelet, and on 3.4, whose revision is raised by a patch."""
    lab, tool = fleet(1, "3.4.23", runtime="static-pod")
    lab.client().fill("/k/", 50)
    kept = content(lab, "etcd1")
    assert tool.run("snapshot", "schedule", "--every", "1h").code == 0

    def scheduled() -> str:
        return tool.run("snapshot", "status", "--json").document["nodes"][0]["name"]

    wait_until(scheduled, "a scheduled snapshot", 120, 2)
    name = scheduled()
    assert tool.run("snapshot", "unschedule").code == 0
    assert json.loads(lab.shell("etcd1", f"cat '{DIRECTORY}/.{name}.members.json'"))["image"].endswith("etcd:3.4.23-0")

    lab.shell("etcd1", "systemctl stop kubelet")
    lab.kill_etcd("etcd1")
    lab.shell("etcd1", "rm -rf /var/lib/etcd/member/wal")
    restored(tool, lab, "etcd1:/var/lib/etcd/member/snap/db")
    assert content(lab, "etcd1") == kept

    lab.remove_etcd("etcd1")
    lab.shell("etcd1", f"rm -rf /var/lib/etcd /var/lib/etcd.fleetrecover {MANIFESTS}.fleetrecover")
    restored(tool, lab, name)
    assert content(lab, "etcd1") == kept
