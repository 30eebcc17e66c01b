"""Etcd as a static pod, on real hosts: systemd, containerd and etcd are real, the kubelet is the lab's stand-in.

With FLEETRECOVER_LAB_KUBELET set to a real kubelet's path, it is that one on every host.
"""

import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from fleetrecover.lab import Lab
from fleetrecover.lab.kinds import host_kind_of
from tests.e2e.conftest import ELECTION
from tests.e2e.pods import (
    afresh,
    check_runtime_contract,
    recover_beside_second_etcd,
    recover_two_lost_disks_and_undo,
    repair_host_without_manifest,
    repair_lost_disk,
)
from tests.e2e.tool import Tool

pytestmark = [pytest.mark.lab, pytest.mark.timeout(1800)]


@pytest.fixture(scope="module")
def pod_lab() -> Iterator[Lab]:
    lab = Lab.up(f"pod-{os.getpid()}", nodes=3, etcd="3.5.30", runtime="static-pod", election=ELECTION)
    yield lab
    lab.down()


@pytest.fixture
def three(pod_lab: Lab, tmp_path: Path) -> tuple[Lab, Tool]:
    return afresh(pod_lab, tmp_path)


@pytest.mark.slow
def test_static_pods_meet_the_runtime_contract(three: tuple[Lab, Tool]) -> None:
    check_runtime_contract(three)


@pytest.mark.parametrize(("method", "version"), [("reseed", "3.5.16"), ("reset", "3.6.14")])
@pytest.mark.slow
def test_two_lost_disks_of_three_are_recovered_and_undone(three: tuple[Lab, Tool], method: str, version: str) -> None:
    recover_two_lost_disks_and_undo(three, method, version)


@pytest.mark.slow
def test_a_member_that_lost_its_disk_is_repaired(three: tuple[Lab, Tool]) -> None:
    repair_lost_disk(three)


@pytest.mark.slow
def test_a_host_without_a_manifest_gets_one_of_its_own(three: tuple[Lab, Tool]) -> None:
    repair_host_without_manifest(three)


@pytest.mark.slow
def test_a_second_static_etcd_keeps_running(three: tuple[Lab, Tool]) -> None:
    recover_beside_second_etcd(three)


@pytest.mark.slow
def test_a_kubelet_that_cannot_start_etcd_never_costs_the_quorum(three: tuple[Lab, Tool]) -> None:
    """While it is stopped, nothing shows that it will fail. Once it keeps exiting, its host is left out at once."""
    lab, tool = three
    acknowledged = lab.client().fill("/before/", 50)
    lab.power_off("etcd2", "etcd3")
    tool.recover(lab.name, "--dead", "etcd2,etcd3")
    lab.power_on("etcd2")
    host_kind_of(lab.state.hosts[1]).clear(lab, lab.state.hosts[1])
    lab.wipe("etcd2")
    drop_in = "/etc/systemd/system/kubelet.service.d/broken.conf"
    lab.write("etcd2", drop_in, b"[Service]\nExecStart=\nExecStart=/bin/sh -c 'echo no config.yaml; exit 1'\n")
    lab.shell("etcd2", "systemctl daemon-reload; systemctl reset-failed kubelet")

    def term():
        return lab.client().connect("etcd1").request("POST", "/v3/maintenance/status", {})["raftTerm"]

    before = term()
    try:
        failed = tool.run("recover", "--dead", "etcd3", "--yes", lab.name, timeout=900)
        print(failed.err, failed.out)
        assert failed.code == 10 and "does not start etcd; it last logged: no config.yaml" in " ".join(
            (failed.out + failed.err).split()
        )
        left_out = tool.run("recover", "--dead", "etcd3", "--yes", lab.name)
        print(left_out.err, left_out.out)
        assert left_out.code == 10 and "no config.yaml" in " ".join((left_out.out + left_out.err).split())
    finally:
        lab.shell("etcd2", f"rm {drop_in}; systemctl daemon-reload; systemctl restart kubelet")
    assert tool.recover(lab.name, "--dead", "etcd3").document["missing"] == ["etcd3"]
    assert term() == before, "a leader that loses its quorum steps down"
    assert lab.client().verify(acknowledged, "etcd2").is_intact
