"""Whether Kubernetes works after a recovery, judged by a real API server and controller manager."""

import json
import os
import re
from dataclasses import replace

import pytest

from fleetrecover.lab import control_plane, workload
from fleetrecover.lab.api_client import Watcher
from fleetrecover.lab.system import wait_until
from tests import schemas
from tests.e2e.tool import Tool

pytestmark = pytest.mark.lab

CHECKS = ("API server ready", "API server lists", "--etcd-servers")
LAG = 500
"""Revisions that the survivor lacks: more than the control plane writes between the recovery and the proof."""


def lose_disks(lab, *names):
    """Empty the disks, and keep etcd from bootstrapping a new cluster on them."""
    for name in names:
        docker = lab.state.hosts[0].runtime == "docker"
        lab.shell(name, "docker kill etcd" if docker else "systemctl stop kubelet")
    lab.kill_etcd(*names)
    for name in names:
        lab.wipe(name)


def lose_all_but_a_lagging_member(lab, watcher, *, survivor_exits=False):
    """etcd3 misses objects that the API server and the watcher have seen. Then the other two disks are lost.

    A running member without a leader cancels the watches that reach it, and the API server then reloads its cache.
    """
    lab.cut("etcd3")
    lab.wait_healthy(["etcd1", "etcd2"])
    writer = lab.client().writer(prefix="/lag/", threads=4, timeout=30, hosts=["etcd1", "etcd2"])
    writer.start()
    writer.wait_for(LAG, workload.PROOF_TIMEOUT)
    writer.stop()
    workload.deploy_workload(lab, "late")
    wait_until(lambda: "late" in watcher.names, "the watcher to see the late config map", workload.PROOF_TIMEOUT)
    lose_disks(lab, "etcd1", "etcd2")
    if survivor_exits:
        lab.shell("etcd3", "docker kill etcd")
    lab.reconnect("etcd3")


def statuses(document):
    return {check["name"]: check["status"] for check in document["checks"] if check["name"] in CHECKS}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("kubernetes", "etcd", "runtime"),
    [
        ("1.34.3", "3.5.16", "docker"),
        ("1.20.3", "3.4.3", "docker"),
        ("1.34.3", "3.6.14", "static-pod"),
    ],
)
def test_kubernetes_works_after_a_recovery_from_a_lagging_survivor(fleet, kubernetes, etcd, runtime):
    lab, tool = fleet(3, etcd, runtime=runtime, kubernetes_version=kubernetes)
    workload.deploy_workload(lab, "before")
    with Watcher(control_plane.create_api_client(lab.state)) as watcher:
        lose_all_but_a_lagging_member(lab, watcher)
        recovered = tool.recover(lab.name).document
        assert recovered["survivor"]["name"] == "etcd3"
        proof = workload.verify_kubernetes(lab, watcher)
        assert proof.ok, (proof, watcher.failure)
        assert {"before", "after"} <= watcher.names and "late" not in watcher.names
    verified = tool.run("verify", "--json")
    assert verified.code == 0, verified.out
    assert statuses(verified.document) == dict.fromkeys(CHECKS, "ok")


@pytest.mark.slow
def test_without_the_bump_the_lagging_case_fails_and_verify_says_so(fleet, tmp_path):
    lab, tool = fleet(3, "3.5.16", kubernetes_version="1.34.3")
    tool = replace(tool, inventory=tmp_path / "hosts.toml")
    tool.inventory.write_text(lab.inventory.read_text() + "\n[kubernetes]\nrestart = []\n")
    workload.deploy_workload(lab, "before")
    with Watcher(control_plane.create_api_client(lab.state)) as watcher:
        lose_all_but_a_lagging_member(lab, watcher, survivor_exits=True)
        recovered = tool.run("recover", "--json", "--yes", lab.name, "--keep-revision")
        assert (recovered.code, recovered.document["outcome"]) == (10, "recovered"), recovered.err
        proof = workload.verify_kubernetes(lab, watcher, timeout=15)
    assert proof == workload.KubernetesProof("1.34.3", False, False, False)
    verified = tool.run("verify", "--json")
    assert (verified.code, statuses(verified.document)["API server lists"]) == (10, "failed")
    assert "restart kube-apiserver on etcd1" in verified.document["next"]


@pytest.mark.slow
def test_stale_etcd_servers_are_reported_by_recover_verify_and_check(fleet, tmp_path):
    lab, tool = fleet(3, "3.5.16", kubernetes_version="1.34.3")
    listed = json.loads(lab.etcdctl("etcd1", "member", "list", "-w", "json").stdout)["members"]
    [leaving] = [member["ID"] for member in listed if member["name"] == "etcd-node3"]
    # etcd refuses a removal until its members have been connected for 5 s.
    wait_until(lambda: lab.etcdctl("etcd1", "member", "remove", f"{leaving:x}").returncode == 0, "the removal", 60)
    lab.power_off("etcd3")
    lab.wait_healthy(["etcd1", "etcd2"])
    lab.client().fill("/later/", 300)  # later entries carry the commit of the removal to disk
    tool = replace(tool, inventory=tmp_path / "hosts.toml")
    tool.inventory.write_text(re.sub(r'\[\[hosts\]\]\nname = "etcd3"\n(.+\n?)*', "", lab.inventory.read_text()))
    lose_disks(lab, "etcd2")
    flag = "--etcd-servers=" + ",".join(f"https://{host.address}:2379" for host in lab.hosts[:2])
    for command in (("recover", "--yes", lab.name), ("verify",), ("check",)):
        ran = tool.run(*command, "--json")
        assert ran.code == 10, ran.err
        assert flag in ran.out and "`rke up`" in ran.out
        schemas.check(command[0], ran.document)
    [row] = [check for check in ran.document["checks"] if check["name"] == "kubernetes"]
    assert "etcd-servers-stale" in [finding["code"] for finding in row["findings"]]


@pytest.mark.slow
def test_the_drill_proves_that_kubernetes_works(tmp_path):
    tool = Tool(tmp_path / "none.toml", tmp_path / "state")
    ran = tool.run("drill", "--json", "--name", f"k{os.getpid()}", "--kubernetes-version", "1.34.3", timeout=1800)
    assert ran.code == 0, ran.err
    schemas.check("drill", ran.document)
    assert ran.document["kubernetes"] == {
        "version": "1.34.3",
        "deployment_has_pods": True,
        "lists_match_etcd": True,
        "watcher_sees_new_object": True,
    }
