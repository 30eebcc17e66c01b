"""Whatever fails while a snapshot is restored, the same command finishes, or `undo` brings all back."""

import json
from dataclasses import replace

import pytest

from tests.e2e.faults import killed_in_release, some_cells
from tests.harness import fault_matrix as matrix
from tests.harness.faulty import Fault, Point

pytestmark = [pytest.mark.lab, pytest.mark.slow, pytest.mark.timeout(3600)]


@pytest.mark.parametrize(("version", "undo"), [("3.5.16", False), ("3.4.23", True)])
def test_a_restore_is_finished_or_undone(version: str, undo: bool) -> None:
    some_cells(version, undo=undo, job="restore")


def stop_with_one_large_snapshot(lab):
    """Leave no etcd running, and the only snapshot on the first host, which therefore passes it on."""
    saved = lab.client().fill("/before/", 200)
    lab.client(timeout=60).fill("/bulk/", 1700, 10_000)
    save = f"docker exec etcd etcdctl snapshot save /var/lib/rancher/etcd/{matrix.SNAPSHOT}"
    lab.shell(matrix.SURVIVOR, f"{save}; cd /var/lib/etcd; gzip -1 {matrix.SNAPSHOT}; mv *.gz /opt/rke/etcd-snapshots")
    lab.client().fill(matrix.LATER, 20)
    for name in matrix.HOSTS:
        lab.shell(name, "docker kill etcd")
    for name in (matrix.CORRUPT, matrix.WIPED):
        matrix.flip_bits(lab.host(name).path("/var/lib/etcd/member/wal"))
    lab.flush()
    return saved


def test_a_restore_is_finished_after_a_fault_while_the_nodes_pass_the_snapshot_on(monkeypatch) -> None:
    monkeypatch.setitem(matrix.JOBS, "restore", replace(matrix.JOBS["restore"], scene=stop_with_one_large_snapshot))
    some_cells("3.4.23", job="restore", only="peer-receive,snapshot-unpack,call-election")


@pytest.mark.parametrize(
    ("step", "command"), [("SendSnapshot", "snapshot-receive"), ("AdoptRestored", "adopt-restored")]
)
def test_a_restore_that_0_8_0_began_is_resumed(fleet, step, command) -> None:
    lab, _ = fleet(3)
    saved, words = stop_with_one_large_snapshot(lab), matrix.JOBS["restore"].words
    killed_in_release(lab, Point(step, matrix.SURVIVOR, command), *words, commit="88a64d3d")

    code, said = matrix.run(lab, Fault(lab.name), *words, "--yes", lab.name)

    assert code == 0, said
    assert matrix.count_lost(lab, saved) == 0 and lab.client().count(matrix.LATER) == 0
    manifests = lab.shell(matrix.SURVIVOR, "cat /var/lib/etcd.fleetrecover/*/run.json")
    assert json.loads(manifests)["tool"] == "fleetrecover 0.8.0"
