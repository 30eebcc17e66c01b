"""Etcd as a static pod where the kubelet has CRI-O, on real hosts: systemd, CRI-O, podman, the kubelet and etcd are real.

The same as `test_static_pod.py` does where it is containerd.
"""

import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from fleetrecover.lab import Lab, crio
from fleetrecover.lab.pods import kubeadm_etcd_image_name
from tests.e2e.conftest import ELECTION
from tests.e2e.outages import assert_whole
from tests.e2e.pods import (
    afresh,
    check_runtime_contract,
    recover_two_lost_disks_and_undo,
    repair_host_without_manifest,
)
from tests.e2e.tool import Tool

pytestmark = [
    pytest.mark.slow,
    pytest.mark.lab,
    pytest.mark.timeout(1800),
    pytest.mark.skipif(bool(crio.describe_missing_programs()), reason=crio.describe_missing_programs()),
]


@pytest.fixture(scope="module")
def crio_lab() -> Iterator[Lab]:
    lab = Lab.up(f"crio-{os.getpid()}", nodes=3, etcd="3.5.30", runtime="cri-o", election=ELECTION)
    yield lab
    lab.down()


@pytest.fixture
def three(crio_lab: Lab, tmp_path: Path) -> tuple[Lab, Tool]:
    return afresh(crio_lab, tmp_path)


def test_crio_meets_the_runtime_contract(three: tuple[Lab, Tool]) -> None:
    check_runtime_contract(three)


@pytest.mark.parametrize("method", ["reseed", "reset"])
def test_two_lost_disks_of_three_are_recovered(three: tuple[Lab, Tool], method: str) -> None:
    recover_two_lost_disks_and_undo(three, method, "3.5.30")


def test_a_host_without_a_manifest_gets_one_of_its_own(three: tuple[Lab, Tool]) -> None:
    repair_host_without_manifest(three)


def test_a_cluster_mixing_crio_and_containerd_is_recovered(tmp_path: Path) -> None:
    """A host with CRI-O is made anew after one with containerd, and is given its image."""
    kinds = "static-pod,static-pod,cri-o"
    lab = Lab.up(f"engines-{os.getpid()}", nodes=3, etcd="3.5.30", runtime=kinds, election=ELECTION)
    try:
        acknowledged = lab.client().fill("/before/", 200)
        lab.remove_etcd("etcd3")
        lab.wipe("etcd3")
        lab.shell("etcd3", f"{crio.Crio.emptied} podman rmi --force {kubeadm_etcd_image_name('3.5.30')}")
        tool = Tool(lab.inventory, tmp_path / "state")
        assert tool.recover(lab.name).document["outcome"] == "recovered"
        assert_whole(lab, tool, acknowledged)
    finally:
        lab.down()
