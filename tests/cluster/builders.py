"""Run directories, nodes and fleets for the tests of the cluster model."""

from dataclasses import replace
from typing import Any

from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.etcd.log import Log
from fleetrecover.etcd.seed import MARGIN
from fleetrecover.facts import RESEED, RESET, NodeFacts, Proof, RunDir, RunManifest
from tests.fakes.logs import log
from tests.fakes.nodes import FakeFleet, make_log
from tests.fakes.recovery import RUN, finish
from tests.fakes.surveys import node, status

EARLY, LATE = "2026-01-01T10:00:00Z", "2026-01-02T10:00:00Z"


def reset_run_dir(run: str, kind: str = "reset", survivor: str = "etcd1", started: str = EARLY, **parts: Any) -> RunDir:
    return RunDir(run, f"/k/{run}", RunManifest(run, "prod", survivor, started, kind), containers=True, **parts)


def with_member_name(found: Log, name: str, *ids: int) -> Log:
    """Return the WAL with the members `ids` renamed to `name`."""
    members = tuple(replace(m, name=name) if m.id in ids else m for m in found.configuration.members)
    now = replace(found.configuration, members=members)
    return replace(found, configuration=now, configuration_at_end=now)


FIRST_RUN, SECOND_RUN = "r20260101T000000Z-aaaa", "r20260102T000000Z-bbbb"
NEW_TERM = MARGIN + 4
"""The cluster's term after the reset. It was 4 before."""
FORK_PROOF = Proof(20, 1, -1, member_id=1, cluster_id=9, version="3.4.23", term=NEW_TERM, index=30, ended=4)


def finished_run_dir(run: str, proof: Proof | None = FORK_PROOF, *, kind: str = "reset", **more: Any) -> RunDir:
    manifest = RunManifest(run, "prod", "etcd1", f"{run[1:5]}-{run[5:7]}-{run[7:9]}T00:00:00Z", kind)
    return RunDir(run, f"/k/{run}", manifest, proof=proof, **({"finished": True, "original": True} | more))


def fleet_with_swapped_disks(nodes: int = 3, *, serving: bool = True) -> FakeFleet:
    """Return a fleet in which n1 and n2 have each other's data. With `serving`, the cluster has a leader."""
    fleet = FakeFleet.broken(nodes)
    for each in fleet.nodes:
        each.data = make_log(each.number, nodes, 9)
    if serving:
        finish(fleet, RecoverOptions())
    fleet.swap_data("n1", "n2")
    return fleet


SURVIVOR_PROOF = Proof(20, 1, -1, member_id=1, cluster_id=9, version="3.4.23")
DEAD_SURVIVOR = frozenset({"etcd1"})


def reseed_run_dir(method: str = RESEED, **more: Any) -> RunDir:
    manifest = RunManifest(RUN, "prod", "etcd1", "2026-01-01T00:00:00Z", "reset", method=method)
    return RunDir(RUN, f"/k/{RUN}", manifest, containers=True, **more)


def reset_survivor(
    *, healthy: bool = False, voters: tuple[int, ...] = (1, 2, 3), method: str = RESET, **more: Any
) -> NodeFacts:
    """Return the survivor with its reset copy installed."""
    kept = reseed_run_dir(method, **({"original": True, "proof": SURVIVOR_PROOF} | more))
    said = status(1, healthy=True, leader=1) if healthy else None
    return node(1, log(1, [(2, 9)], voters=voters), run_dirs=(kept,), status=said)


def seeded_node(number: int = 2, *, term: int = MARGIN, **more: Any) -> NodeFacts:
    """Return a node on which a reseed has installed the survivor's data."""
    found = log(number, [(term, 3)])
    return node(number, found, run_dirs=(reseed_run_dir(**({"original": True} | more)),))


def staged_node(number: int = 3, **more: Any) -> NodeFacts:
    """Return a node on which a reseed has staged the survivor's data, but not installed it."""
    return node(number, run_dirs=(reseed_run_dir(**({"original": True, "work": True} | more)),))


def wiped_survivor(**more: Any) -> NodeFacts:
    """Return the survivor's host with an empty data directory."""
    return node(1, run_dirs=(reseed_run_dir(**more),))
