"""The fleets of the scenes: the tests' fakes, brought where they are wanted."""

from collections.abc import Callable
from dataclasses import replace

from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.docker.spec import ContainerSpec
from fleetrecover.etcd.config import EtcdConfig
from fleetrecover.facts import RESET, Certificate, Container, Survey
from fleetrecover.model import EtcdSettings
from fleetrecover.planning.undo.planner import make_undo_plan
from fleetrecover.systemd.unit import UnitSpec
from tests.fakes.nodes import DATA, FakeFleet, Unit, fleeting
from tests.fakes.recovery import RUN, all_steps, finish, planned
from tests.fakes.restore import DEPENDENTS, RestoreFleet, broken as to_restore
from tests.fakes.undo import UndoFleet, put_back
from tests.golden.stage import Situation


class SeenFleet(UndoFleet):
    """A fleet of which a survey shows something that its steps know nothing of."""

    seen: Callable[[Survey], Survey]

    def survey(self) -> Survey:
        return self.seen(super().survey())


def seen_as(fleet: UndoFleet, seen: Callable[[Survey], Survey]) -> SeenFleet:
    """The same fleet, its surveys changed."""
    made = SeenFleet(fleet.nodes, fleet.version, fleet.live, databases=fleet.databases)
    made.seen = seen
    return made


def lost(*, nodes: int = 3, wiped: int = 2, dead: int = 0, wal: bool = False, version: str = "3.4.23") -> UndoFleet:
    """A fleet whose etcds are all down."""
    fleet = UndoFleet(FakeFleet.broken(nodes, wiped, dead, version, wal=wal).nodes, version)
    fleet.databases = True
    return fleet


def serving(nodes: int = 3) -> UndoFleet:
    """A fleet that serves with all of its members."""
    fleet = lost(nodes=nodes, wiped=0)
    for node in fleet.nodes:
        assert node.container is not None and node.data is not None
        node.container = replace(node.container, state="running")
        fleet.live.append(fleet._member(node.data, node.number))
    return fleet


def wiped_last(fleet: UndoFleet) -> UndoFleet:
    """The last one's disk is empty, its etcd down."""
    last = fleet.nodes[-1]
    assert last.container is not None
    last.data, last.container = None, replace(last.container, state="exited")
    return fleet


def interrupted(fleet: UndoFleet, kind: str, wish: RecoverOptions | None = None) -> UndoFleet:
    """Stopped right before the first step of that class."""
    wish = wish or RecoverOptions(frozenset(node.name for node in fleet.nodes if not node.accessible), method=RESET)
    for _ in range(9):
        _, plan = planned(fleet, wish)
        assert plan is not None, f"no step {kind}"
        for step in all_steps(plan):
            if step.code == kind:
                return fleet
            fleet.do([step])
    raise AssertionError(kind)


def recovered(fleet: UndoFleet) -> UndoFleet:
    """After a reset that has ended well; what it kept lies on the nodes."""
    finish(fleet, RecoverOptions(method=RESET))
    return fleet


def half_undone(fleet: UndoFleet, steps: int) -> UndoFleet:
    """After so many steps of an undo."""
    plan = make_undo_plan(fleet.survey(), RUN)
    fleet.do([step for part in plan.stages for step in part.steps][:steps])
    return fleet


def with_units(fleet: UndoFleet, unit: Unit) -> UndoFleet:
    """Every node's etcd is started by that unit."""
    for node in fleet.nodes:
        node.unit = unit
    return fleet


def with_quadlets(fleet: UndoFleet) -> UndoFleet:
    """Every node's etcd runs in a container that its unit makes, and that is destroyed when it stops."""
    for node in with_units(fleet, Unit(vanishes=True)).nodes:
        assert node.container is not None
        node.container = fleeting(node.container)
    return fleet


def labelled(survey: Survey, **labels: str) -> Survey:
    """Every container has these labels."""
    labels = {name.replace("__", "."): value for name, value in labels.items()}
    nodes = tuple(
        replace(node, containers=tuple(replace(c, labels=labels) for c in node.containers)) for node in survey.nodes
    )
    return replace(survey, nodes=nodes)


def with_podman(survey: Survey) -> Survey:
    """The same under podman."""
    nodes = tuple(replace(node, cli_version="4.9.3") for node in survey.nodes)
    fleet = replace(survey.fleet, etcd=EtcdSettings(cli="podman", runtime="podman"))
    return replace(survey, fleet=fleet, nodes=nodes)


def with_services(survey: Survey) -> Survey:
    """The same where etcd is a service of systemd's."""

    def served(container: Container) -> Container:
        if not isinstance(container.spec, ContainerSpec):
            return container
        words = [word.replace("/var/lib/rancher/etcd", DATA) for word in container.spec.argv]
        spec = UnitSpec(container.name, tuple(words), policy=container.restart_policy, version="3.4.23")
        return replace(container, spec=spec, config=EtcdConfig.from_spec(spec))

    nodes = tuple(
        replace(
            node,
            containers=tuple(served(c) for c in node.containers),
            cli_version="252" if node.is_accessible else None,
        )
        for node in survey.nodes
    )
    return replace(survey, fleet=replace(survey.fleet, etcd=EtcdSettings(runtime="systemd")), nodes=nodes)


def with_pods(survey: Survey) -> Survey:
    """The same where etcd is a static pod of containerd's."""
    return replace(survey, fleet=replace(survey.fleet, etcd=EtcdSettings(runtime="static-pod")))


def with_certificates(survey: Survey) -> Survey:
    """One certificate a node; the last one's is over, and its key is another one's."""
    made = [
        Certificate(
            f"/etc/kubernetes/ssl/kube-etcd-{n}.pem",
            "kube-etcd",
            "2020-01-01",
            "2030-01-01",
            False,
            (),
            True,
            True,
            None,
            "/k.pem",
            "/ca.pem",
        )
        for n, _ in enumerate(survey.nodes, 1)
    ]
    made[-1] = replace(made[-1], not_after="2025-12-31", expired=True, key_matches=False)
    nodes = tuple(replace(n, certificates=(c,), clock_offset=3.4) for n, c in zip(survey.nodes, made, strict=True))
    return replace(survey, nodes=nodes)


def restoring(stage: str) -> Situation:
    """In the middle of a restore, right before that stage."""
    return situation_of(half_restored(stage))


def situation_of(fleet: UndoFleet) -> Situation:
    """What a look at it shows, and how far a restore is."""
    if not isinstance(fleet, RestoreFleet):
        return Situation(fleet.survey())
    return Situation(fleet.survey(), states=fleet.states, dependents=dict.fromkeys(fleet.running, DEPENDENTS))


def half_restored(stage: str) -> RestoreFleet:
    """In the middle of a restore, right before that stage."""
    fleet: RestoreFleet = to_restore(3, 1, 0, 1)
    plan = fleet.plan(())
    for part in plan.stages:
        if part.name == stage:
            break
        fleet.do(part.steps)
    return fleet


def undone(fleet: UndoFleet) -> UndoFleet:
    """After a run was taken back."""
    put_back(fleet)
    return fleet


def restored() -> Situation:
    """After a restore that has ended well."""
    fleet: RestoreFleet = to_restore(3, 1, 0, 0)
    plan = fleet.plan(())
    fleet.do([*plan.steps, *(plan.closing.steps if plan.closing else ())])
    return situation_of(fleet)


def away(fleet: UndoFleet, name: str) -> UndoFleet:
    """That host has gone off since."""
    fleet.node(name).accessible = False
    return fleet
