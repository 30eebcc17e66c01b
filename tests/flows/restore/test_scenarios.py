"""A restore when hosts may still serve, a host comes back, or the snapshot file is gone."""

from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.result import Verdict
from fleetrecover.diagnosis.rules.reachability import refuse_dead_hosts_that_respond
from fleetrecover.errors import FleetRecoverError, InputError, Refused, Undetermined
from fleetrecover.facts import RESTORE, EtcdStatus, Problem, RunDir, RunManifest
from fleetrecover.flows.restore.observe import RestoreEnvironment, RestoreOptions, RestorePlanner
from fleetrecover.shell.restore import RestoreState
from tests.fakes import surveys
from tests.fakes.local import LocalTransport
from tests.fakes.restore import DEPENDENTS, broken
from tests.planning.builders import plan_restore
from tests.snapshots.files import snapshot


def test_a_restore_is_resumed_from_the_runs_copy_if_the_snapshot_file_is_gone(tmp_path: Path) -> None:
    """Every node has the verified snapshot as `snapshot.db` in the run directory."""
    content, run = snapshot(10), "r20260101T000000Z-abcd"
    (tmp_path / "snapshots").mkdir()
    kept = tmp_path / "etcd.fleetrecover" / run
    kept.mkdir(parents=True)
    (kept / "snapshot.db").write_bytes(content)
    there = surveys.node(1)
    assert there.data is not None
    there = replace(there, data=replace(there.data, backup_root=str(kept.parent)))
    seen = surveys.survey(there)
    fleet = replace(seen.fleet, etcd=replace(seen.fleet.etcd, snapshots=str(tmp_path / "snapshots")))
    means = RestoreEnvironment(fleet, LocalTransport(), SimpleNamespace(note=lambda _: None), lambda *_: None)
    note: dict[str, Any] = {"snapshot": "/root/before.db", "identity": content[-32:].hex(), "size": len(content)}
    states = {"etcd1": RestoreState(note, frozenset({"snapshot.db", "original", "adopted"}))}
    looker = RestorePlanner(means, RestoreOptions("/root/before.db"), tmp_path)
    try:
        found = looker.fetch_and_check_snapshot(replace(seen, fleet=fleet), note, states, run)
    except InputError as error:
        pytest.fail(f"{error.message} -> {error.hint}")
    assert found.identity == note["identity"]


@pytest.mark.parametrize("how", ["slow", "mute"])
def test_a_restore_refuses_to_fence_members_that_may_be_serving(how: str) -> None:
    """Members that time out or cannot be queried may have a quorum, so `--replace-living` is required."""
    fleet = broken(3, 0, 0, 0)
    seen = fleet.survey()
    nodes = []
    for number, node in enumerate(seen.nodes, 1):
        up = replace(node, containers=tuple(replace(each, state="running") for each in node.containers))
        why = "etcdserver: request timed out"
        slow = EtcdStatus("3.4.23", number, 7, 1, 3, 50, 30, 1, is_learner=False, healthy=False, problem=why)
        mute = Problem("command", "endpoint-status: etcdctl: not found")
        nodes.append(replace(up, status=slow) if how == "slow" else replace(up, status_problem=mute))
    seen = replace(seen, nodes=tuple(nodes))
    assert diagnose(seen, RecoverOptions()).verdict is Verdict.UNDETERMINED
    with pytest.raises((Refused, Undetermined)):
        plan_restore(seen)


def test_a_restore_is_finished_even_if_a_host_declared_dead_has_returned() -> None:
    """Otherwise only an undo would remain, which discards the writes since the restore."""
    fleet = broken(3, 0, 1, 0)
    fleet.do(fleet.plan(("n3",)).steps)
    assert all(fleet.node(name).serving for name in ("n1", "n2"))
    fleet.node("n3").accessible = True
    fleet.states["n3"], fleet.running["n3"] = RestoreState(), set(DEPENDENTS)
    told = []
    for dead in ((), ("n3",)):
        try:
            refuse_dead_hosts_that_respond(fleet.survey(), RecoverOptions(frozenset(dead)))
            fleet.plan(dead)
            return
        except FleetRecoverError as error:
            told.append(f"{error.message} -> {error.hint}")
    assert diagnose(fleet.survey(), RecoverOptions()).remedy is Remedy.BLOCKED
    pytest.fail("; ".join(told))


@pytest.mark.parametrize(
    ("parts", "is_stored", "revision"), [((), True, 20), ((), False, 10), (("original",), True, 10)]
)
def test_a_name_is_resolved_again_until_the_open_restore_has_moved_data(
    tmp_path, monkeypatch, parts, is_stored, revision
):
    """The run's copy also serves if the name no longer leads to a snapshot."""
    begun, run = snapshot(10), "r20260101T000000Z-abcd"
    for path, content in ((f"etcd.fleetrecover/{run}/snapshot.db", begun), ("snapshots/nightly", snapshot(20))):
        (tmp_path / path).parent.mkdir(parents=True)
        (tmp_path / path).write_bytes(content)
    if not is_stored:
        (tmp_path / "snapshots/nightly").unlink()
    run_dir = RunDir(run, "/k", RunManifest(run, "prod", "etcd1", "2026-01-01T00:00:00Z", RESTORE))
    there = surveys.node(1, run_dirs=(run_dir,), containers=(surveys.container(state="exited"),))
    seen = surveys.survey(replace(there, data=replace(there.data, backup_root=str(tmp_path / "etcd.fleetrecover"))))
    fleet = replace(seen.fleet, etcd=replace(seen.fleet.etcd, snapshots=str(tmp_path / "snapshots")))
    note = {"snapshot": "nightly", "identity": begun[-32:].hex(), "size": len(begun)}
    states = {"etcd1": RestoreState(note, frozenset({"snapshot.db", *parts}))}
    monkeypatch.setattr(RestorePlanner, "read_restore_states", lambda *_: states)
    for probe in ("query_dependent_containers", "_probe_tools_of_instances"):
        monkeypatch.setattr(RestorePlanner, probe, lambda *_: {})
    env = RestoreEnvironment(fleet, LocalTransport(), SimpleNamespace(note=lambda _: None), lambda *_: None)
    (tmp_path / "scratch").mkdir()
    planner = RestorePlanner(env, RestoreOptions("nightly", replace_living=True), tmp_path / "scratch")
    chosen = planner.collect_inputs(replace(seen, fleet=fleet), "r2").chosen
    assert chosen.identity == snapshot(revision)[-32:].hex()
