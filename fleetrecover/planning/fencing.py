"""Steps that stop every etcd on a node and keep it from starting."""

from __future__ import annotations

from fleetrecover.cluster.histories import is_given_up
from fleetrecover.cluster.instances import leftovers
from fleetrecover.cluster.supervisors import recreated_by_unit
from fleetrecover.facts import NodeFacts, Role
from fleetrecover.planning.context import PlanContext
from fleetrecover.planning.units import aside_targets
from fleetrecover.steps import (
    ROLLING,
    Fence,
    Preserve,
    RemoveLeftover,
    StartNeighbours,
    Step,
    StopNeighbours,
)


def stop_rolling_snapshots(ctx: PlanContext, node: NodeFacts) -> list[Step]:
    """Stop RKE's rolling snapshots: without quorum they save nothing, but keep deleting old snapshots."""
    states = dict(node.helpers)
    if states.get(ROLLING) not in ("running", "restarting"):
        return []
    return [StopNeighbours(*ctx.where(node), (ROLLING,))]


def resume_rolling_snapshots(ctx: PlanContext, node: NodeFacts) -> list[Step]:
    """Start RKE's rolling snapshots again if this run stopped them."""
    if ROLLING not in dict(node.helpers):
        return []
    return [StartNeighbours(*ctx.where(node), (ROLLING,))]


def fencing_order(ctx: PlanContext) -> list[NodeFacts]:
    """Return the reachable nodes, those that run without data first: they could elect any member that is still running.

    A side that is given up comes last, so that no kept member is elected there.
    """
    return sorted(ctx.reachable, key=lambda node: (is_given_up(node), node.log is not None or not node.living))


def fence(ctx: PlanContext, node: NodeFacts) -> list[Step]:
    """Stop and rename every etcd on the node that is running, could start by itself, or holds the instance name.

    Instances that fleetrecover created are not fenced.
    """
    stopping = [
        container
        for container in node.containers
        if container.role is None and (container.armed or container.name == ctx.instance_name(node))
    ]
    # Stopping destroys a container started with --rm. Unless a unit recreates it, the guards refuse the plan.
    lasting = [container for container in stopping if not container.vanishes]
    paths, data = ctx.paths(node), ctx.data_dir(node)
    steps: list[Step] = [
        Preserve(node.name, paths, data, container.spec, container.name, paths.kept_name(container.name))
        for container in stopping
        if container.spec is not None and container.vanishes and recreated_by_unit(node, container)
    ]
    targets = aside_targets(paths, node, lasting, keeps_serving=ctx.keeps_serving)
    return [*steps, *([Fence(node.name, paths, data, targets)] if targets else [])]


def remove_leftovers(ctx: PlanContext, node: NodeFacts) -> list[Step]:
    """Remove the containers of earlier runs that are in the way."""
    paths, data = ctx.paths(node), ctx.data_dir(node)
    return [
        RemoveLeftover(node.name, paths, data, found.name, found.made_by or "")
        for found in leftovers(node, ctx.run, resets=ctx.resets)
    ]


def quarantine_names(ctx: PlanContext, node: NodeFacts) -> tuple[str, ...]:
    """Return every name that this run's isolated container may have, including names used by older versions."""
    return tuple(
        dict.fromkeys([ctx.paths(node).quarantine_name(ctx.instance_name(node)), *existing_quarantines(ctx, node)])
    )


def existing_quarantines(ctx: PlanContext, node: NodeFacts) -> tuple[str, ...]:
    """Return the names of this run's isolated containers that exist on the node."""
    return tuple(c.name for c in node.containers if c.role is Role.QUARANTINE and c.made_by == ctx.run)
