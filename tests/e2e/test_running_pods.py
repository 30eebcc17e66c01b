"""The job ends when a new pod runs: a kubeadm cluster with real kubelets, a scheduler, pods and a worker."""

import os

import pytest

from fleetrecover.lab import Lab
from fleetrecover.lab.system import wait_until
from tests.e2e.conftest import OWNER, process
from tests.e2e.faults import killed
from tests.e2e.snapshots import saved
from tests.e2e.stacked import MEMBERS, TIMEOUT, Cluster, Stacked, programs
from tests.e2e.tool import Tool
from tests.harness.faulty import Point

pytestmark = [pytest.mark.lab, pytest.mark.slow]


class ThreeApiServers(Stacked):
    """Each node has a control plane, and its kubelet uses that node's API server, as by kubeadm's default."""

    join_options = ""

    def _cluster(self):
        return super()._cluster() | {"featureGates": {}}

    def api_server_pids(self):
        return [self.lab.shell(host.name, "pgrep -x kube-apiserver") for host in self.lab.hosts]

    def await_api_servers(self):
        for host in self.lab.hosts:
            wait_until(self.api(host.name).is_ready, f"the API server on {host.name}", TIMEOUT, 1)

    def lose_disks(self, *hosts):
        for host in hosts:  # with its kubelet, the last node would join again on its empty disk
            self.lab.shell(host, "systemctl stop kubelet; kill -KILL $(pgrep -x etcd); rm -rf /var/lib/etcd/*")


@pytest.fixture
def build(labs, tmp_path, monkeypatch):
    def build_cluster(kind, nodes):
        lab = labs["pods"] = Lab.up(f"pods-{os.getpid()}", nodes=nodes, etcd="3.5.30", runtime="static-pod")
        (lab.directory / OWNER).write_text(process(os.getpid()))
        made = kind(lab, tmp_path)
        made.build()
        return made

    monkeypatch.setenv("FLEETRECOVER_LAB_KUBELET", str(programs()["kubelet"]))
    yield build_cluster
    labs.pop("pods").down()


def test_three_api_servers_are_spared_by_a_repair_and_return_after_a_restore_and_an_interrupted_recovery(
    build, tmp_path
):
    cluster = build(ThreeApiServers, MEMBERS)
    lab, tool = cluster.lab, Tool(cluster.lab.inventory, tmp_path / "state")

    def run(*words):
        ran = tool.run(*words, "--yes", lab.name, timeout=900)
        print(ran.err, ran.out)
        assert "the API server is ready on etcd1, etcd2, etcd3" in " ".join(ran.out.split())
        assert ran.code == 0

    cluster.await_api_servers()
    before = cluster.api_server_pids()
    cluster.lose_disks("etcd3")
    run("recover")
    assert cluster.api_server_pids()[:2] == before[:2]

    saved(tool, "past")
    run("snapshot", "restore", "past", "--replace-living")
    assert all(old != new for old, new in zip(before, cluster.api_server_pids(), strict=True))

    cluster.lose_disks("etcd2", "etcd3")
    killed(lab, Point("StartOriginal", "etcd1", "restart-kubelet"), "recover")
    wait_until(
        lambda: lab.shell("etcd1", "pgrep -x kube-apiserver || true").strip(), "the kubelet to replace it", TIMEOUT, 1
    )
    run("recover")


def test_new_pods_run_and_old_ones_stay_after_a_long_outage_a_restore_and_its_undo(build, tmp_path):
    cluster = build(Cluster, MEMBERS + 1)
    lab, tool = cluster.lab, Tool(cluster.write_inventory(), tmp_path / "state")
    cluster.deploy("steady")
    steady = cluster.containers("steady")

    def run(*words):
        ran = tool.run(*words, "--yes", lab.name, timeout=900)
        print(ran.err, ran.out)
        assert ran.code == 0
        return " ".join((ran.err + ran.out).split())

    def require_working_kubernetes(app):
        cluster.deploy(app)
        cluster.delete(app)
        assert cluster.containers("steady") == steady

    for host in ("etcd2", "etcd3"):  # with its kubelet, the last node would join again on its empty disk
        lab.shell(host, "systemctl stop kubelet; kill -KILL $(pgrep -x etcd); rm -rf /var/lib/etcd/*")
    cluster.delay_api_server()
    screen = run("recover")
    assert "the kubelet is restarted" in screen and "Kubernetes: the API server is ready on etcd1" in screen
    require_working_kubernetes("recovered")

    cluster.deploy("older")
    saved(tool, "past")
    cluster.delete("older")
    cluster.deploy("newer")
    assert "Kubernetes: the API server is ready on etcd1" in run("snapshot", "restore", "past", "--replace-living")
    cluster.await_containers("newer", 0)
    cluster.await_containers("older", 1)
    require_working_kubernetes("restored")

    run("undo", "--last")
    cluster.await_containers("older", 0)
    cluster.await_containers("newer", 1)
    require_working_kubernetes("undone")
