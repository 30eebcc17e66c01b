"""Fleets, surveys and plans shared by the tests of the planner."""

from collections.abc import Iterator, Mapping
from dataclasses import replace
from functools import cache
from typing import TYPE_CHECKING, Any

from fleetrecover import steps as s
from fleetrecover.cluster.interrupted import list_idle_undos, mark_stale_runs_finished, resolve_open_undos
from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.cluster.runs import find_open_run
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.etcd.bbolt import DbFacts
from fleetrecover.facts import (
    RESEED,
    ROLE_LABEL,
    RUN_LABEL,
    Container,
    Problem,
    Role,
    RunDir,
    RunManifest,
    Supervisor,
    SupervisorKind,
    Survey,
)
from fleetrecover.planning.context import PlanContext
from fleetrecover.planning.plan import Plan
from fleetrecover.planning.recovery.planner import make_plan
from fleetrecover.planning.restore import planner as r
from fleetrecover.planning.restore.inputs import ChosenSnapshot, RestoreInputs, RestorePlan
from fleetrecover.planning.undo import planner as u
from fleetrecover.shell.paths import RunPaths
from fleetrecover.shell.restore import RestoreState, RestoreTool
from tests.fakes.nodes import DATA, FakeFleet, Unit, fleeting, make_container, make_log
from tests.fakes.recovery import RUN, all_steps, assert_whole, finish, planned
from tests.fakes.surveys import container
from tests.fakes.undo import UndoFleet, picture, put_back

if TYPE_CHECKING:
    from tests.fakes.restore import RestoreFleet

PATHS = RunPaths(DATA + ".fleetrecover", RUN)


def plan_for_fleet(fleet: FakeFleet, wish: RecoverOptions | None = None) -> Plan:
    _, plan = planned(fleet, wish or RecoverOptions())
    assert plan is not None
    return plan


def with_node(survey: Survey, name: str, **more: object) -> Survey:
    """Return the survey with these changes to one node's facts."""
    nodes = tuple(replace(n, **more) if n.name == name else n for n in survey.nodes)  # type: ignore[arg-type]
    return replace(survey, nodes=nodes)


def plan_for_survey(survey: Survey, wish: RecoverOptions | None = None, run: str = RUN) -> Plan:
    wish = wish or RecoverOptions()
    return make_plan(survey, diagnose(survey, wish), wish, run=run, started="2026-01-01T00:00:00Z")


def plan_context(seen: Survey) -> PlanContext:
    return PlanContext.from_diagnosis(
        survey=seen, run=RUN, started="", tool="", diagnosis=diagnose(seen, RecoverOptions()), options=RecoverOptions()
    )


def degraded_fleet(nodes: int, lost: int, *, gone: int = 0) -> FakeFleet:
    """Return an available cluster whose last `lost` members are wiped and whose last `gone` hosts are unreachable."""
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


def fleet_with_failed_join(*, running: bool, keep: str) -> FakeFleet:
    """Return a fleet where n3's original container is fenced beside a joining one. `keep` is open, finished or gone."""
    fleet = degraded_fleet(3, 0)
    node = fleet.node("n3")
    own = node.container
    assert own is not None
    labels = {RUN_LABEL: RUN, ROLE_LABEL: Role.JOINING.value}
    aside = replace(own, name=f"etcd.fleetrecover-{RUN}", state="exited", restart_policy="no")
    joiner = replace(own, id="join9", labels=labels, state="running" if running else "exited", restart_policy="no")
    node.container, node.others = aside, [joiner]
    if not running:
        node.data = None
    manifest = RunManifest(RUN, "fake", "", "2026-01-01T00:00:00Z", Remedy.REPAIR.value)
    if keep != "gone":
        node.run_dirs[RUN] = RunDir(
            RUN, PATHS.root, manifest, containers=True, policies={own.id: "always"}, finished=keep == "finished"
        )
    return fleet


RESEED_OPTIONS = RecoverOptions(method=RESEED)


def stopped_survey(nodes: int = 3, wiped: int = 1, dead: int = 0) -> Survey:
    """Return a survey with etcd down on all hosts, the last `dead` unreachable and the `wiped` before them wiped."""
    made = FakeFleet.broken(nodes, wiped, dead)
    made.databases = True
    return made.survey()


def with_container(survey: Survey, name: str, **parts: object) -> Survey:
    """Return the survey with these changes to one node's first container."""
    own = survey.node(name).containers[0]
    return with_node(survey, name, containers=(replace(own, **parts),))  # type: ignore[arg-type]


def with_database(survey: Survey, **parts: object) -> Survey:
    """Return the survey with these changes to the database of the survivor n1."""
    db = survey.node("n1").db
    assert db is not None
    return with_node(survey, "n1", db=replace(db, **parts))  # type: ignore[arg-type]


def with_data_dir(survey: Survey, name: str, **parts: object) -> Survey:
    """Return the survey with these changes to one node's data directory."""
    there = survey.node(name).data
    assert there is not None
    return with_node(survey, name, data=replace(there, **parts))  # type: ignore[arg-type]


def with_log(survey: Survey, name: str, **parts: object) -> Survey:
    """Return the survey with these changes to one node's WAL."""
    found = survey.node(name).log
    assert found is not None
    return with_node(survey, name, log=replace(found, **parts))  # type: ignore[arg-type]


ETCD_SUPERVISOR = Supervisor(
    SupervisorKind.UNIT, "etcd.service", "docker start -a etcd", active=True, service="simple", settings=True
)


def run_stages(fleet: FakeFleet, wish: RecoverOptions, *stages: str) -> None:
    """Run these stages, replanning before each."""
    for name in stages:
        _, plan = planned(fleet, wish)
        part = plan.find_stage(name) if plan else None
        assert part is not None, name
        fleet.do(part.steps)


def run_until(fleet: FakeFleet, options: RecoverOptions, *last: type[s.Step]) -> None:
    """Recover, and stop right after the first step of one of these kinds."""
    while True:
        for step in all_steps(planned(fleet, options)[1]):
            fleet.do([step])
            if isinstance(step, last):
                return


@cache
def healthy_survey(nodes: int = 3) -> Survey:
    return degraded_fleet(nodes, 0).survey()


def own_container(state: str = "exited", **more: Any) -> Container:
    return replace(healthy_survey().node("n3").containers[0], state=state, **more)


def container_of_run(run: str, role: str, state: str, **more: Any) -> Container:
    """Return a container that a run created in this role."""
    labels = {RUN_LABEL: run, ROLE_LABEL: role}
    return own_container(state, **({"id": f"{role} of {run}", "labels": labels, "restart_policy": "no"} | more))


NO_STATUS: dict[str, Any] = {"status": None, "members": None}
UNREACHABLE_HOST: dict[str, Any] = {
    **NO_STATUS,
    "log": None,
    "data": None,
    "containers": (),
    "reachable": False,
    "cli_version": None,
    "problem": Problem("unreachable", "it says nothing"),
}


SNAPSHOT = ChosenSnapshot("snap", "a" * 64, "b" * 64, 1 << 20, 77)
ETCDCTL, ETCDUTL = RestoreTool("etcdctl", False), RestoreTool("etcdutl", True)


def restore_inputs(survey: Survey, **more: Any) -> RestoreInputs:
    names = [node.name for node in survey.nodes]
    dead = frozenset(more.pop("dead", ()))
    return RestoreInputs(
        chosen=more.pop("chosen", SNAPSHOT),
        dead=dead,
        states=more.pop("states", {}),
        tools=more.pop("tools", dict.fromkeys(names, ETCDUTL)),
        dependents=more.pop("dependents", {}),
        members=diagnose(survey, RecoverOptions(dead)).members,
        open_run=find_open_run(survey, with_idle_restores=True),
        **more,
    )


def plan_restore(survey: Survey, **more: Any) -> RestorePlan:
    return r.make_restore_plan(
        survey, restore_inputs(survey, **more), run="r1", token="t1", started="2020-01-01T00:00:00Z", tool="test"
    )


def with_open_run(survey: Survey, kind: str, *, original: bool) -> Survey:
    manifest = RunManifest("r0", survey.fleet.cluster, "n1", "2020-01-01T00:00:00Z", kind)
    nodes = []
    for node in survey.nodes:
        names, ran = {c.id: c.name for c in node.containers}, frozenset(c.id for c in node.containers if c.is_running)
        run_dir = RunDir("r0", "/x", manifest, containers=True, original=original, names=names, ran=ran)
        nodes.append(replace(node, run_dirs=(run_dir,)))
    return replace(survey, nodes=tuple(nodes))


def restore_state(*parts: str, note: Mapping[str, Any] | None = None) -> RestoreState:
    default = {
        "snapshot": "snap",
        "identity": SNAPSHOT.identity,
        "token": "first",
        "bump": 0,
        "cluster": [["etcd-n1", ["https://10.0.0.1:2380"]], ["etcd-n2", ["https://10.0.0.2:2380"]]],
        "hosts": ["n1", "n2"],
    }
    return RestoreState(note or default, frozenset(parts))


RECREATING_UNIT = Unit()
ATTACHING_UNIT = Unit(remakes=False)
UNIT_KINDS = {
    "makes it anew": RECREATING_UNIT,
    "starts it": ATTACHING_UNIT,
    "makes it anew, and is stopped": replace(RECREATING_UNIT, active=False),
    "starts it, and is stopped": replace(ATTACHING_UNIT, active=False),
}


def with_units(fleet: FakeFleet, unit: Unit, *without: str) -> FakeFleet:
    """Give this unit to every reachable node that is not named in `without`."""
    for node in fleet.nodes:
        if node.accessible and node.name not in without:
            node.unit = unit
            if unit.vanishes and node.container is not None:
                node.container = fleeting(node.container)
    return fleet


def with_supervisor(survey: Survey, number: int, **parts: object) -> Survey:
    """Return the survey with these changes to the unit of the node at index `number`."""
    nodes = list(survey.nodes)
    [unit] = nodes[number].starters
    nodes[number] = replace(nodes[number], starters=(replace(unit, **parts),))  # type: ignore[arg-type]
    return replace(survey, nodes=tuple(nodes))


UNHOLDABLE: dict[str, dict[str, object]] = {
    "type": {"service": ""},
    "transient": {"lasting": False},
    "no right": {"settings": False},
}


def restore_fleet_with_units(unit: Unit, nodes: int = 3, wiped: int = 1, without: int = 0) -> RestoreFleet:
    from tests.fakes.restore import broken  # that module imports this one

    fleet = broken(nodes, wiped, 0, without)
    with_units(fleet, unit)
    return fleet


def after_each_step(fleet: UndoFleet, wish: RecoverOptions) -> Iterator[UndoFleet]:
    """Yield a copy of the fleet after each step of a recovery, including the last."""
    for _ in range(6):
        _, plan = planned(fleet, wish)
        if plan is None:
            return
        for step in all_steps(plan):
            fleet.do([step])
            if any(RUN in node.run_dirs for node in fleet.nodes):
                yield fleet.copy()


def after_each_undo_effect(fleet: UndoFleet) -> Iterator[UndoFleet]:
    """Yield a copy of the fleet after each effect of its undo."""
    stages = u.make_undo_plan(fleet.survey(), RUN).stages
    total = sum(1 for part in stages for step in part.steps for _ in fleet.copy().effects(step))
    for stop in range(1, total + 1):
        again = fleet.copy()
        for do in [do for part in stages for step in part.steps for do in again.effects(step)][:stop]:
            do()
        yield again


def assert_recovers_or_undoes(half: UndoFleet, wish: RecoverOptions, before: object) -> bool:
    """Assert that recover finishes or names the open undo, and that undo restores all. Return whether recover refused."""
    found = diagnose(mark_stale_runs_finished(half.survey(), wish), wish)
    refused = found.remedy is Remedy.BLOCKED
    if wish.dead and list_idle_undos(idle := resolve_open_undos(half.survey(), wish.dead)):
        # `recover --dead` cancels such an undo, with a step that these fakes lack.
        assert "undo-open" not in [f.code for f in diagnose(mark_stale_runs_finished(idle, wish), wish).findings]
    elif refused:
        assert [f.code for f in found.findings if f.message == found.why] == ["undo-open"]
        assert RUN in next(f.advice for f in found.findings if f.code == "undo-open")
    else:
        on = half.copy()
        assert_whole(on, finish(on, wish)[0], wish)
    put_back(half)
    assert picture(half) == before
    assert u.make_undo_plan(half.survey(), RUN).stages == ()
    return refused


RUNNING_ETCD = container()


def recorded_run(run: str = RUN, kind: str = "reset", **more: Any) -> RunDir:
    """Return the directory of a run that found the node's original container running."""
    manifest = RunManifest(run, "prod", "etcd1", "2026-01-01T00:00:00Z", kind)
    found: dict[str, Any] = {
        "names": {RUNNING_ETCD.id: "etcd"},
        "policies": {RUNNING_ETCD.id: "always"},
        "ran": frozenset({RUNNING_ETCD.id}),
    }
    return RunDir(run, f"/k/{run}", manifest, **({"containers": True} | found | more))


FENCED_NAME = f"etcd.fleetrecover-{RUN}"
STOPPED_ETCD = container("exited", restart_policy="no")
AUTO_REMOVE_ETCD = replace(fleeting(make_container(1, 3)), id=RUNNING_ETCD.id)
"""A container started with --rm, which is deleted when it stops."""
RECREATING_SUPERVISOR = Unit().starter


def database_at(revision: int) -> DbFacts:
    return DbFacts(4096, 1, 4096, 1, None, revision, -1, -1, None, (), frozenset(), "", "", (), False, ())
