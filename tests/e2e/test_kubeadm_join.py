"""The printed way back, on a cluster that the real kubeadm has made."""

import os
import re

import pytest

from fleetrecover.lab import Lab
from fleetrecover.lab.api_client import ApiFailed
from fleetrecover.lab.system import wait_until
from fleetrecover.runtime import manual
from tests.e2e.advice import quoted, run_first, type_lines, type_on, types, with_sudo_password
from tests.e2e.conftest import OWNER, process
from tests.e2e.stacked import WITHOUT_API_SERVER, Stacked, join_line, programs
from tests.e2e.tool import Tool

pytestmark = [pytest.mark.lab, pytest.mark.slow]

CONFIG_MAPS = "/api/v1/namespaces/default/configmaps"


@pytest.fixture
def stacked(labs, tmp_path, monkeypatch):
    monkeypatch.setenv("FLEETRECOVER_LAB_KUBELET", str(programs()["kubelet"]))
    # Before 3.5.20, a learner that kubeadm has promoted stays one in the database, which `verify` reports.
    lab = labs["stacked"] = Lab.up(f"stacked-{os.getpid()}", etcd="3.5.30", runtime="static-pod")
    (lab.directory / OWNER).write_text(process(os.getpid()))
    cluster = Stacked(lab, tmp_path)
    cluster.build()
    yield *with_sudo_password(lab, Tool(lab.inventory, tmp_path / "state")), cluster
    labs.pop("stacked").down()


def store(cluster, host, name):
    """Wait until the API server on a host has stored an object."""

    def is_stored():
        try:
            cluster.api(host).request("POST", CONFIG_MAPS, {"metadata": {"name": name}})
        except ApiFailed as error:
            return error.status == 409  # an earlier attempt has timed out, and was applied
        return True

    wait_until(is_stored, f"the API server on {host}", 600, 1)


def join_as_printed(cluster, host, screen, more=""):
    lab = cluster.lab

    def is_not_ready():
        status = cluster.api("etcd1").request("GET", f"/api/v1/nodes/{lab.host(host).hostname}")["status"]
        return not any(each["type"] == "Ready" and each["status"] == "True" for each in status["conditions"])

    assert "its old Node as NotReady" in " ".join(screen.split())
    wait_until(is_not_ready, "the old Node to be NotReady", 600, 1)
    [options] = [each for each in quoted(screen) if each.startswith("--control-plane")]
    joined = type_on(lab, host, f"sudo {join_line(type_lines(screen), options)} {more}")
    assert joined.code == 0, joined.text


@types(manual.kubeadm_prepare_join, manual.kubeadm_join_options, "kubeadm join --control-plane")
def test_two_machines_come_back_by_the_printed_steps_and_the_quorum_holds(stacked):
    """etcd2 is reinstalled, and etcd3 returns with its disk. Later etcd3 is reinstalled while it is a member."""
    lab, tool, cluster = stacked
    store(cluster, "etcd1", "before")
    lab.power_off("etcd2", "etcd3")
    recovered = tool.run("recover", "--dead", "etcd2,etcd3", "--yes", lab.name, timeout=900)
    print(recovered.err, recovered.out)
    assert recovered.code == 10
    assert "kubeadm join --control-plane" in quoted(recovered.out) and "Locks" not in recovered.err
    store(cluster, "etcd1", "recovered")

    def term():
        """A leader that loses its quorum steps down, and the next one has a later term."""
        return cluster.etcd().connect("etcd1").request("POST", "/v3/maintenance/status", {})["raftTerm"]

    first_term = term()
    first, second = re.findall(r"(?m)^  \d\. start .*\n.*", recovered.out)
    lab.host("etcd2").path("/etc/kubernetes/kubelet.conf").unlink()  # so that it never reports as the old node
    lab.power_on("etcd2")
    cluster.erase("etcd2")
    referred = run_first(tool, first, "--yes", lab.name)
    print(referred.err, referred.out)
    assert referred.code == 10 and "nothing was done" in " ".join(referred.err.split())
    join_as_printed(cluster, "etcd2", referred.error)
    store(cluster, "etcd2", "joined")

    lab.power_on("etcd3")
    whole = run_first(tool, second, "--yes", lab.name)
    assert whole.code == 0, whole.err + whole.out

    cluster.erase("etcd3")
    removed = tool.run("recover", "--yes", lab.name)
    print(removed.err, removed.out)
    assert removed.code == 10
    join_as_printed(cluster, "etcd3", removed.out, WITHOUT_API_SERVER)

    assert term() == first_term
    members = cluster.etcd().connect("etcd1").request("POST", "/v3/cluster/member/list", {})["members"]
    assert sorted(each["name"] for each in members if not each.get("isLearner")) == ["node1", "node2", "node3"]
    stored = cluster.api("etcd2").request("GET", CONFIG_MAPS)["items"]
    assert {each["metadata"]["name"] for each in stored} >= {"before", "recovered", "joined"}
    assert "abcdef." not in cluster.run("etcd1", "kubeadm token list"), "the token of kubeadm's printed defaults"
    verified = tool.run("verify")
    assert verified.code == 0, verified.out
