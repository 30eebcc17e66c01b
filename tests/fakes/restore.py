"""A fake fleet that carries out the steps of a restore."""

from collections.abc import Iterator
from dataclasses import replace
from typing import Self

from fleetrecover import steps as s
from fleetrecover.facts import ROLE_LABEL, RUN_LABEL, Role
from fleetrecover.planning.restore.inputs import RestorePlan
from fleetrecover.planning.undo import planner as u
from fleetrecover.shell.restore import RestoreState
from tests.fakes.nodes import Effect, FakeFleet, Node, make_container, make_log
from tests.fakes.undo import UndoFleet
from tests.planning.builders import plan_restore

RUN = "r1"


DEPENDENTS = ("etcd-rolling-snapshots", "kube-apiserver")


class RestoreFleet(UndoFleet):
    """A fleet of values that knows the steps of a restore, too; `running` is what runs beside etcd on each node."""

    def __init__(self, nodes: list[Node]) -> None:
        super().__init__(nodes)
        self.states = {node.name: RestoreState() for node in nodes if node.accessible}
        self.running = {node.name: set(DEPENDENTS) for node in nodes if node.accessible}

    def copy(self) -> Self:
        twin = super().copy()
        twin.states, twin.running = dict(self.states), {name: set(names) for name, names in self.running.items()}
        return twin

    def mark(self, node: str, **more: object) -> None:
        self.states[node] = replace(self.states[node], **more)  # type: ignore[arg-type]

    def part(self, node: str, *add: str, remove: str = "") -> None:
        self.mark(node, parts=(self.states[node].parts | set(add)) - {remove})

    def effects(self, step: s.Step) -> Iterator[Effect]:
        node, name = self.node(step.node), step.node
        if isinstance(step, s.InstallRestored | s.StartNew) and node.unit is not None:
            yield lambda: self._unit_is_out_of_the_way(node)
        match step:
            case s.NoteRestore():
                yield lambda: self.mark(name, note=step.note)
            case s.SendSnapshot():
                yield lambda: self.part(name, "snapshot.db")
            case s.TrialBoot():
                yield lambda: self.part(name, remove="restored")
                yield lambda: self.mark(name, trial={})
            case s.BeginStop():
                yield lambda: None
            case s.RestoreData() | s.RestoreAndBump():
                yield lambda: self.part(name, "restored")
            case s.StopDependents():
                yield lambda: self.note_stopped(name, step.names)
                yield self.running[name].clear
            case s.BackUpData():
                yield from super().effects(step)
                yield lambda: self.part(name, "original")
            case s.InstallRestored():
                yield lambda: self._wal_first(node)
                yield lambda: self.move_in(node)
                yield lambda: self.part(name, "adopted")
            case s.StartNew():
                yield lambda: self.start_new(node, step)
            case s.StartDependents() | s.StartStopped():
                yield lambda: self.running[name].update(self.states[name].stopped)
            case _:
                yield from super().effects(step)

    def note_stopped(self, node: str, names: tuple[str, ...]) -> None:
        ran = [name for name in names if name in self.running[node]]
        self.mark(node, stopped=tuple(dict.fromkeys([*self.states[node].stopped, *ran])))

    def move_in(self, node: Node) -> None:
        if "restored" not in self.states[node.name].parts:
            return
        assert node.data is None, "data would be moved over other data"
        assert node.serving is None
        restored = node.run_dirs[max(node.run_dirs)].manifest.restored
        node.data, node.bare = replace(make_log(node.number, len(self.nodes), 3), cluster_id=restored.cluster), False
        self.part(node.name, remove="restored")

    def start_new(self, node: Node, step: s.StartNew) -> None:
        labels = {RUN_LABEL: step.paths.run, ROLE_LABEL: Role.MEMBER.value}
        if not any(c.role is Role.MEMBER for c in node.others):
            made = make_container(node.number, len(self.nodes))
            node.others.append(replace(made, id="new", name=step.name, labels=labels, state="exited"))
        self._start(node, "new")

    def plan(self, dead: tuple[str, ...]) -> RestorePlan:
        """The plan, as the same command makes it now."""
        there = dict.fromkeys(self.running, DEPENDENTS)
        return plan_restore(self.survey(), states=self.states, dependents=there, dead=dead, replace_living=True)

    def undo(self) -> list[s.Step]:
        """What `undo` would do now."""
        plan = u.make_undo_plan(self.survey(), RUN, self.states)
        return [step for part in plan.stages for step in part.steps]


def broken(nodes: int, wiped: int, dead: int, without: int, *, wal: bool = False) -> RestoreFleet:
    """So many nodes, the last ones of them wiped or away; the first `without` have lost their containers."""
    fleet = RestoreFleet(FakeFleet.broken(nodes, wiped, dead, wal=wal).nodes)
    for node in fleet.nodes[:without]:
        node.container = None
    return fleet
