"""A fake fleet that carries out the steps of an undo."""

from collections.abc import Iterator

from fleetrecover import steps as s
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.facts import Role
from fleetrecover.planning.undo import planner as u
from tests.fakes.nodes import Effect, FakeFleet, Node
from tests.fakes.recovery import RUN, finish


class UndoFleet(FakeFleet):
    """A fleet of values that knows the steps of undo and clean, too."""

    def effects(self, step: s.Step) -> Iterator[Effect]:
        node = self.node(step.node)
        match step:
            case s.OpenRun():
                yield lambda: self._begin(node, step)
                yield lambda: self._record(node, step)
            case s.BeginUndo():
                yield lambda: self._keep(node, step.paths, undoing=True, finished=False)
            case s.CancelUndo():
                yield lambda: self._keep(node, step.earlier, undoing=False)
            case s.RemoveOurs():
                yield lambda: self._drop_ours(node)
                yield lambda: self._drop_twins(node)
            case s.PutDataBack():
                yield lambda: self._together(node)
                yield lambda: self._withdraw(node, step)
                yield lambda: self._put_back(node, step)
                yield lambda: self._together(node)
            case s.PutContainerBack():
                yield lambda: self._together(node)
                yield lambda: self._change(node, step.container_id, name=step.name)
                yield lambda: self._change(node, step.container_id, restart_policy=step.restart_policy)
                if step.start:
                    yield lambda: self._start(node, step.container_id)
            case s.StopDependents() | s.StartStopped() | s.RemoveStaged():
                pass
            case s.MarkUndone():
                yield lambda: self._together(node)
                yield lambda: self._keep(node, step.paths, undone=True, undoing=False)
            case s.WithdrawEarlier():
                yield lambda: self._keep(node, step.earlier, undone=True)
            case s.RemoveKept():
                for cid, _ in step.containers:
                    node.others = [c for c in node.others if c.id != cid]
                yield lambda: None
            case s.RemoveRun():
                yield lambda: self._forget(node, step.paths.run)
            case _:
                yield from super().effects(step)

    def _drop_twins(self, node: Node) -> None:
        node.others = [c for c in node.others if c.created_for_role is not Role.TWIN]
        if node.container is not None and node.container.created_for_role is Role.TWIN:
            node.container = None

    def _record(self, node: Node, step: s.OpenRun) -> None:
        keep = node.run_dirs[step.paths.run]
        if keep.containers or not step.records_containers:
            return
        theirs = [c for c in node.containers if c.role is None]
        self._keep(
            node,
            step.paths,
            containers=True,
            policies={c.id: c.restart_policy for c in theirs},
            names={c.id: c.name for c in theirs},
            ran=frozenset(c.id for c in theirs if c.is_running),
            no_data=node.data is None,
        )

    def _withdraw(self, node: Node, step: s.PutDataBack) -> None:
        assert node.serving is None, "data is moved while an etcd runs on it"
        keep = node.run_dirs[step.paths.run]
        if node.wal and not (keep.original or keep.no_data):
            return  # it is back, and its log was the last
        node.data, node.bare = None, False
        self._keep(node, step.paths, proof=None)
        self.live = [] if not any(n.serving for n in self.nodes) else self.live

    def _put_back(self, node: Node, step: s.PutDataBack) -> None:
        if node.kept is not None:
            node.data, node.kept = node.kept, None
            node.parted = (step.paths.run, "original") if node.wal else None
            self._keep(node, step.paths, original=False)

    def _forget(self, node: Node, run: str) -> None:
        node.run_dirs.pop(run, None)
        node.kept = None


def picture(fleet: FakeFleet) -> list[object]:
    """What must be as it was: containers with name, policy and state, and the data."""
    return [([(c.id, c.name, c.restart_policy, c.state) for c in node.containers], node.data) for node in fleet.nodes]


def put_back(fleet: UndoFleet) -> None:
    plan = u.make_undo_plan(fleet.survey(), RUN)
    for stage in plan.stages:
        fleet.do(stage.steps)
    assert u.describe_undo_leftovers(fleet.survey(), RUN) == []


def recovered(*, keep_revision: bool = False) -> UndoFleet:
    fleet = UndoFleet(FakeFleet.broken(3, wiped=2).nodes)
    finish(fleet, RecoverOptions(keep_revision=keep_revision))
    return fleet
