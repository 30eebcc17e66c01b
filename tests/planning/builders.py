"""Surveys and plans for the tests of the planner."""

from __future__ import annotations

from dataclasses import replace

from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.commands.paths import RunPaths
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.facts import ROLE_LABEL, RUN_LABEL, Role, RunDir, RunManifest, Survey
from fleetrecover.planning.context import PlanContext
from fleetrecover.planning.plan import Plan
from fleetrecover.planning.planner import make_plan
from tests.fakes.nodes import DATA, FakeFleet, make_log
from tests.fakes.recovery import RUN, finish, planned

PATHS = RunPaths(DATA + ".fleetrecover", RUN)


def of(fleet: FakeFleet, wish: RecoverOptions | None = None) -> Plan:
    _, plan = planned(fleet, wish or RecoverOptions())
    assert plan is not None
    return plan


def changed(survey: Survey, name: str, **more: object) -> Survey:
    """The same survey, but for some facts of a node."""
    nodes = tuple(replace(n, **more) if n.name == name else n for n in survey.nodes)  # type: ignore[arg-type]
    return replace(survey, nodes=nodes)


def made(survey: Survey, wish: RecoverOptions | None = None, run: str = RUN) -> Plan:
    wish = wish or RecoverOptions()
    return make_plan(survey, diagnose(survey, wish), wish, run=run, started="2026-01-01T00:00:00Z")


def context(seen: Survey) -> PlanContext:
    return PlanContext.of(
        survey=seen, run=RUN, started="", tool="", diagnosis=diagnose(seen, RecoverOptions()), options=RecoverOptions()
    )


def degraded(nodes: int, lost: int, *, gone: int = 0) -> FakeFleet:
    """A cluster that serves; of its last members the data is lost, the very last are off."""
    fleet = FakeFleet.broken(nodes)
    for node in fleet.nodes:
        node.data = make_log(node.number, nodes, 9)
    finish(fleet, RecoverOptions())
    for node in fleet.nodes[nodes - lost :]:
        assert node.container is not None
        node.container, node.data = replace(node.container, state="exited"), None
    for node in fleet.nodes[nodes - gone :]:
        node.accessible = False
    return fleet


def left_behind(*, running: bool, keep: str) -> FakeFleet:
    """A join that failed: our joiner has the name, the node's own container lies set aside; its run is over, or gone."""
    fleet = degraded(3, 0)
    node = fleet.node("n3")
    own = node.container
    assert own is not None
    labels = {RUN_LABEL: RUN, ROLE_LABEL: Role.JOINING.value}
    aside = replace(own, name=f"etcd.fleetrecover-{RUN}", state="exited", restart_policy="no")
    joiner = replace(own, id="join9", labels=labels, state="running" if running else "exited", restart_policy="no")
    node.container, node.others = aside, [joiner]
    if not running:
        node.data = None
    pin = RunManifest(RUN, "fake", "", "2026-01-01T00:00:00Z", Remedy.REPAIR.value)
    if keep != "gone":
        node.keeps[RUN] = RunDir(
            RUN, PATHS.root, pin, containers=True, policies={own.id: "always"}, finished=keep == "finished"
        )
    return fleet
