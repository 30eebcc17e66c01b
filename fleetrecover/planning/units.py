"""Keep systemd units from starting etcd during a run.

A unit could start etcd, or recreate its container, on a directory that has just been moved. So before anything is
stopped, each unit is held: a drop-in makes every start fail. Holding stops nothing and leaves no trace once released.
The hosts are then surveyed again, since no container can appear unnoticed any more, and the unit is stopped with its
container.

A serving member's unit is held only by the step that stops it. A run that is killed before that must not leave a member
that serves and cannot restart. Its container is stable, so it needs no survey in between. The exception is a member
that is removed before it is stopped: its etcd exits then, and its unit would recreate the container.

When the cluster is healthy, the units are released and started one node at a time, because a unit may recreate its
container. Its unchanged definition is correct for the new data: etcd ignores `--initial-*` once it finds a WAL.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence

from fleetrecover import steps as s
from fleetrecover.cluster.members import member_id_of
from fleetrecover.cluster.obstacles import must_skip_idle_unwritable_host
from fleetrecover.cluster.runs import run_paths_and_data_dir
from fleetrecover.cluster.supervisors import describe_why_unit_unblockable, units_starting_etcd
from fleetrecover.facts import Container, NodeFacts, Survey
from fleetrecover.language import _
from fleetrecover.planning.context import PlanContext
from fleetrecover.planning.stop_order import build_fence_target
from fleetrecover.runtime import recreates_container
from fleetrecover.shell.paths import RunPaths
from fleetrecover.steps import FenceTarget

TOUCHING = (
    *(s.Preserve, s.Fence, s.BackUpData, s.KeepElsewhere, s.InstallCopy, s.InstallSeed, s.InstallRestored),
    *(s.StartOriginal, s.StartRebuilt, s.StartNew, s.Join),
)
"""The steps that a running unit would interfere with."""

Where = Callable[[NodeFacts], tuple[RunPaths, str]]
"""Returns the run's paths on a node, and its data directory."""


def find_unblocked_units(survey: Survey, node: NodeFacts, steps: Sequence[s.Step]) -> frozenset[str]:
    """Return the node's units that are held neither by these steps nor already by their run."""
    blocking = [
        step for step in steps if isinstance(step, s.HoldUnit) or (isinstance(step, s.StopUnit) and step.blocks)
    ]
    holding = {step.unit for step in blocking if step.node == node.name}
    runs = {step.paths.run for step in steps if step.node == node.name}
    free = (name for name, (unit, _) in units_starting_etcd(survey, node).items() if unit.held_by not in runs)
    return frozenset(free) - holding


def _find_removed_before_stop(survey: Survey, stages: Sequence[s.Stage]) -> frozenset[str]:
    """Return the nodes whose member is removed from the cluster before any step touches them."""
    touched: set[str] = set()
    removed: set[str] = set()
    for step in (step for stage in stages for step in stage.steps):
        if isinstance(step, TOUCHING):
            touched.add(step.node)
        elif isinstance(step, s.RemoveMember):
            removed |= {node.name for node in survey.nodes if member_id_of(node) == step.member_id} - touched
    return frozenset(removed)


class Units:
    """Plans the steps for systemd units in one run. `stays_available`: the cluster stays available meanwhile."""

    def __init__(self, survey: Survey, run: str, where: Where, *, stays_available: bool = True) -> None:
        self.survey = survey
        self.run = run
        self.where = where
        self.stays_available = stays_available
        self._removed_before_stop: frozenset[str] = frozenset()

    def add_unit_steps(
        self,
        stages: Sequence[s.Stage | None],
        *,
        spared: frozenset[str],
        alone: frozenset[str],
        release: bool,
        kept: frozenset[str] = frozenset(),
    ) -> list[s.Stage | None]:
        """Return the stages with units held first, stopped before a node is touched, and released last.

        Nodes in `spared` are not held unless a step touches them. Those in `alone` are not members, so their release
        does not wait for etcd. Those in `kept` stay held, as do all unless `release` is set.
        """
        planned = [part for part in stages if part is not None]
        touched = {step.node for part in planned for step in part.steps if isinstance(step, TOUCHING)}
        self._removed_before_stop = _find_removed_before_stop(self.survey, planned)
        nodes = [
            node
            for node in self.survey.nodes
            if node.is_accessible and not must_skip_idle_unwritable_host(node, self.run)
        ]
        holding = [self.plan_block(n) for n in nodes if touched and (n.name in touched or n.name not in spared)]
        stopped: set[str] = set()
        stopping = [s.Stage(p.name, p.title, self._insert_stops_in_stage(p, stopped), p.essential) for p in planned]
        blocked_first = {step.node for lane in holding for step in lane}
        held = blocked_first | {node.name for node in nodes if node.name in touched and self._list_units_to_block(node)}
        back = [node for node in nodes if node.name not in kept]
        given = [step for node in back for step in self.plan_unblock(node, waits=node.name not in alone, held=held)]
        first = s.build_stage(s.StageName.HOLD, _("Block the units that start etcd"), holding, sorted(blocked_first))
        last = s.build_stage(
            s.StageName.RELEASE, _("Unblock the units, one at a time"), [given], [step.node for step in given]
        )
        return [first, *stopping, last if release else None]

    def plan_block(self, node: NodeFacts) -> list[s.HoldUnit]:
        """Hold the node's units, unless its member serves until it is stopped: `plan_stop` holds those."""
        if self._serves_until_stopped(node):
            return []
        paths, data = self.where(node)
        return [s.HoldUnit(node.name, paths, data, unit=name) for name in self._list_units_to_block(node)]

    def _serves_until_stopped(self, node: NodeFacts) -> bool:
        return node.is_healthy and node.name not in self._removed_before_stop

    def _list_units_to_block(self, node: NodeFacts) -> list[str]:
        """Return the node's units that can be held and that this run does not hold yet."""
        return [
            name
            for name, (unit, _) in units_starting_etcd(self.survey, node).items()
            if unit.held_by != self.run and not describe_why_unit_unblockable(node, unit)
        ]

    def plan_unblock(
        self, node: NodeFacts, *, waits: bool, held: set[str] | frozenset[str] = frozenset()
    ) -> list[s.Step]:
        """Release the units that are held. `held` names the nodes on which this plan will hold them."""
        paths, data = self.where(node)
        return [
            s.ReleaseUnit(
                node.name,
                paths,
                data,
                unit=name,
                name=about,
                starts=unit.was_active_before_run,
                remakes=recreates_container(unit, about),
                waits=waits and unit.was_active_before_run,
            )
            for name, (unit, about) in units_starting_etcd(self.survey, node).items()
            if unit.held_by or (node.name in held and not describe_why_unit_unblockable(node, unit))
        ]

    def plan_stop(self, node: NodeFacts, targets: Sequence[s.FenceTarget]) -> Iterator[s.StopUnit | s.HoldUnit]:
        """Stop the active units, each with its containers among `targets`. A serving member's units are held here.

        A container started with --rm is not renamed, and is stopped even if its unit is inactive.
        """
        paths, data = self.where(node)
        names = {c.id: c.original_name for c in node.containers}
        vanishing = [c for c in node.own_containers if c.is_removed_on_stop and c.is_running]
        leaving = tuple(build_fence_target(node, c, c.name, stays_available=self.stays_available) for c in vanishing)
        to_block = self._list_units_to_block(node) if self._serves_until_stopped(node) else []
        for name, (unit, about) in units_starting_etcd(self.survey, node).items():
            own = tuple(target for target in (*targets, *leaving) if names.get(target.id) == about)
            ends = unit.active or any(target in leaving for target in own)
            if ends and (unit.held_by or not describe_why_unit_unblockable(node, unit)):
                yield s.StopUnit(node.name, paths, data, unit=name, name=about, targets=own, blocks=name in to_block)
            elif name in to_block:
                yield s.HoldUnit(node.name, paths, data, unit=name)

    def _insert_stops_in_stage(self, part: s.Stage, stopped: set[str]) -> tuple[tuple[s.Step, ...], ...]:
        return tuple(tuple(self._insert_stops_in_lane(lane, stopped)) for lane in part.lanes)

    def _insert_stops_in_lane(self, lane: Sequence[s.Step], stopped: set[str]) -> Iterator[s.Step]:
        """Stop a node's units before the plan first touches it, and add the node to `stopped`.

        A held unit stays stopped. A second stop would take the container that the run has started for the unit's.
        """
        for step in lane:
            if isinstance(step, TOUCHING) and step.node not in stopped:
                stopped.add(step.node)
                node = self.survey.node(step.node)
                stopping = self.plan_stop(
                    node, step.targets if isinstance(step, s.Fence) else self.fence_targets_on(node)
                )
                if isinstance(step, s.Preserve):  # it copies the container, which the stop destroys
                    yield step
                    yield from stopping
                    continue
                yield from stopping
            yield step

    def fence_targets_on(self, node: NodeFacts) -> tuple[s.FenceTarget, ...]:
        """Return fence targets for the node's own containers that survive a stop."""
        paths, _ = self.where(node)
        return build_fence_targets(
            paths,
            node,
            (c for c in node.own_containers if not c.is_removed_on_stop),
            stays_available=self.stays_available,
        )


def unit_planner_for(ctx: PlanContext) -> Units:
    return Units(
        ctx.survey, ctx.run, lambda node: (ctx.run_paths(node), ctx.data_dir(node)), stays_available=ctx.stays_available
    )


def unblock_serving_members_stage(survey: Survey, run: str) -> s.Stage | None:
    """Return the stage that releases the units of the healthy members, for a run that ends early.

    A member that serves has a WAL, so its unit's definition is correct for it. Any other unit could bootstrap a cluster.
    """
    units = Units(survey, run, lambda node: run_paths_and_data_dir(node, run))
    steps = [step for node in survey.healthy_nodes for step in units.plan_unblock(node, waits=True)]
    return s.build_stage(s.StageName.RELEASE, _("Unblock the units, one at a time"), [steps])


def build_fence_targets(
    paths: RunPaths, node: NodeFacts, containers: Iterable[Container], *, stays_available: bool = True
) -> tuple[FenceTarget, ...]:
    """Return the containers with unique backup names. One that already has a backup name keeps it."""
    taken = {container.name for container in node.containers}
    targets: list[FenceTarget] = []
    for container in containers:
        backup_name = container.name if container.name_before_backup else paths.backup_container_name(container.name)
        while backup_name != container.name and backup_name in taken:
            backup_name += "-"
        taken.add(backup_name)
        targets.append(build_fence_target(node, container, backup_name, stays_available=stays_available))
    return tuple(targets)
