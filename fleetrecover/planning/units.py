"""PURE: the systemd units that start a node's etcd: which they are, which of them can be held, and when that is done.

Such a unit would start etcd, or make its container anew, on the directory that we have just moved. So before anything is
stopped it is held: a drop-in keeps it from starting, whoever asks. That stops nothing and is taken back without a trace,
but from then on no container is made behind our back, so the fleet is looked at once more. Then the unit is stopped with
its container, and when the cluster is whole given back: started where it ran, one node after another, since it may make the
container anew. It does so by its own definition, which is right on the data that lies there then: an etcd that finds a WAL
heeds no `--initial-…`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence

from fleetrecover import steps as s
from fleetrecover.cluster.supervisors import cannot_hold, units_of
from fleetrecover.commands.paths import RunPaths
from fleetrecover.facts import Container, NodeFacts, Survey
from fleetrecover.planning.context import PlanContext
from fleetrecover.runtime import remakes
from fleetrecover.steps import FenceTarget

TOUCHING = (
    *(s.Preserve, s.Fence, s.KeepData, s.KeepElsewhere, s.Adopt, s.AdoptSeed, s.AdoptRestored),
    *(s.StartOriginal, s.StartRebuilt, s.StartNew, s.Join),
)
"""Steps in whose way a unit would be."""
HOLD, RELEASE = "hold", "units"
"""The names of the stages."""

Where = Callable[[NodeFacts], tuple[RunPaths, str]]
"""The run's paths on a node, and its data directory."""


def unheld(survey: Survey, node: NodeFacts, steps: Sequence[s.Step]) -> frozenset[str]:
    """The units of a node that none of these steps holds, nor the run that they are of has held before."""
    holding = {step.unit for step in steps if isinstance(step, s.HoldUnit) and step.node == node.name}
    runs = {step.paths.run for step in steps if step.node == node.name}
    free = (name for name, (unit, _) in units_of(survey, node).items() if unit.held_by not in runs)
    return frozenset(free) - holding


class Units:
    """What a plan must do about the units, stage by stage. `run` is the plan's, `where` its places on a node."""

    def __init__(self, survey: Survey, run: str, where: Where) -> None:
        self.survey = survey
        self.run = run
        self.where = where

    def around(
        self,
        stages: Sequence[s.Stage | None],
        *,
        spared: frozenset[str],
        alone: frozenset[str],
        release: bool,
        kept: frozenset[str] = frozenset(),
    ) -> list[s.Stage | None]:
        """The stages with all that the units need: held before anything, stopped where a node is touched, given back last.

        The nodes in `spared` are left alone unless a step touches them; those in `alone` are given back without waiting for
        their etcd, since nobody has brought it in. Without `release` none is given back yet; those of `kept` never are.
        """
        planned = [part for part in stages if part is not None]
        touched = {step.node for part in planned for step in part.steps if isinstance(step, TOUCHING)}
        nodes = [node for node in self.survey.nodes if node.accessible]
        holding = [self.hold(n) for n in nodes if touched and (n.name in touched or n.name not in spared)]
        stopping = [s.Stage(p.name, p.title, self._lanes(p), p.essential) for p in planned]
        held = {step.node for lane in holding for step in lane}
        back = [node for node in nodes if node.name not in kept]
        given = [step for node in back for step in self.release(node, waits=node.name not in alone, held=held)]
        first = s.stage(HOLD, "Keep the units that start etcd from starting", holding, sorted(held))
        last = s.stage(RELEASE, "Give the units back, one after another", [given], [step.node for step in given])
        return [first, *stopping, last if release else None]

    def hold(self, node: NodeFacts) -> list[s.HoldUnit]:
        """Hold what this run does not hold yet, and can."""
        paths, data = self.where(node)
        return [
            s.HoldUnit(node.name, paths, data, name)
            for name, (unit, _) in units_of(self.survey, node).items()
            if unit.held_by != self.run and not cannot_hold(node, unit)
        ]

    def release(self, node: NodeFacts, *, waits: bool, held: set[str] | frozenset[str] = frozenset()) -> list[s.Step]:
        """Give back what is held, or will be where `held` names the node."""
        paths, data = self.where(node)
        return [
            s.ReleaseUnit(node.name, paths, data, name, about, unit.to_run, remakes(unit, about), waits and unit.to_run)
            for name, (unit, about) in units_of(self.survey, node).items()
            if unit.held_by or (node.name in held and not cannot_hold(node, unit))
        ]

    def stop(self, node: NodeFacts, targets: Sequence[s.FenceTarget]) -> Iterator[s.StopUnit]:
        """Stop the units that run, each with those of the containers that it is about.

        A container that is destroyed when it stops keeps its name until then, and is stopped whether its unit runs or not.
        """
        paths, data = self.where(node)
        names = {c.id: c.given_name for c in node.containers}
        leaving = tuple(
            s.FenceTarget(c.id, c.name, c.name, c.state == "paused") for c in node.theirs if c.vanishes and c.running
        )
        for name, (unit, about) in units_of(self.survey, node).items():
            own = tuple(target for target in (*targets, *leaving) if names.get(target.id) == about)
            ends = unit.active or any(target in leaving for target in own)
            if ends and (unit.held_by or not cannot_hold(node, unit)):
                yield s.StopUnit(node.name, paths, data, name, about, own)

    def _lanes(self, part: s.Stage) -> tuple[tuple[s.Step, ...], ...]:
        return tuple(tuple(self._lane(lane)) for lane in part.lanes)

    def _lane(self, lane: Sequence[s.Step]) -> Iterator[s.Step]:
        done: set[str] = set()
        for step in lane:
            if isinstance(step, TOUCHING) and step.node not in done:
                done.add(step.node)
                node = self.survey.node(step.node)
                stopping = self.stop(node, step.targets if isinstance(step, s.Fence) else self.aside(node))
                if isinstance(step, s.Preserve):  # while there is one to be like
                    yield step
                    yield from stopping
                    continue
                yield from stopping
            yield step

    def aside(self, node: NodeFacts) -> tuple[s.FenceTarget, ...]:
        """All of the node's own containers that stay when they stop, each with a name under which nothing finds it."""
        paths, _ = self.where(node)
        return aside_targets(paths, node, (c for c in node.theirs if not c.vanishes))


def units_of_plan(ctx: PlanContext) -> Units:
    """Return the unit planner for a context."""
    return Units(ctx.survey, ctx.run, lambda node: (ctx.paths(node), ctx.data_dir(node)))


def aside_targets(paths: RunPaths, node: NodeFacts, containers: Iterable[Container]) -> tuple[FenceTarget, ...]:
    """These containers of a node with the names that they get: one that lies aside already keeps its own, no two are the same."""
    taken = {container.name for container in node.containers}
    targets: list[FenceTarget] = []
    for container in containers:
        keep_as = container.name if container.kept_name else paths.kept_name(container.name)
        while keep_as != container.name and keep_as in taken:
            keep_as += "-"
        taken.add(keep_as)
        targets.append(FenceTarget(container.id, container.name, keep_as, container.state == "paused"))
    return tuple(targets)
