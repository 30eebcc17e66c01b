"""Steps that stop every etcd on a node and keep it from starting."""

from collections.abc import Callable, Collection

from fleetrecover.cluster.histories import is_data_given_up
from fleetrecover.cluster.instances import find_leftover_containers
from fleetrecover.cluster.supervisors import is_recreated_by_blockable_unit
from fleetrecover.facts import NodeFacts, Role
from fleetrecover.language import _
from fleetrecover.planning.context import PlanContext
from fleetrecover.planning.run_record import plan_close_stale_runs, plan_open_run
from fleetrecover.planning.units import build_fence_targets
from fleetrecover.steps import (
    ROLLING,
    Fence,
    Preserve,
    RemoveLeftover,
    Stage,
    StageName,
    StartDependents,
    Step,
    StopDependents,
    build_stage,
)


def plan_stop_rolling_snapshots(ctx: PlanContext, node: NodeFacts) -> list[Step]:
    """Stop RKE's rolling snapshots: without quorum they save nothing, but keep deleting old snapshots."""
    states = dict(node.helpers)
    if states.get(ROLLING) not in ("running", "restarting"):
        return []
    return [StopDependents(*ctx.step_location(node), names=(ROLLING,))]


def plan_resume_rolling_snapshots(ctx: PlanContext, node: NodeFacts) -> list[Step]:
    """Start RKE's rolling snapshots again if this run stopped them."""
    if ROLLING not in dict(node.helpers):
        return []
    return [StartDependents(*ctx.step_location(node), names=(ROLLING,))]


def nodes_in_fencing_order(ctx: PlanContext) -> list[NodeFacts]:
    """Return the reachable nodes, those that run without data first: they could elect any member that is still running.

    A side that is given up comes last, so that no kept member is elected there.
    """
    return sorted(
        ctx.reachable_nodes,
        key=lambda node: (is_data_given_up(node), node.log is not None or not node.active_containers),
    )


def fence_stage(
    ctx: PlanContext, adopted: Collection[str], probe: Callable[[NodeFacts], list[Step]] | None = None
) -> Stage | None:
    """Open the run on every reachable node, and fence all but those in `adopted`, whose new data is in place.

    `probe` plans the steps that the survivor needs while it has not been stopped yet.
    """
    survivor = ctx.survivor_node.name
    lanes = []
    for node in nodes_in_fencing_order(ctx):
        fences = [] if node.name in adopted else plan_fence(ctx, node)
        probing = probe(node) if probe is not None and fences and node.name == survivor else []
        opening = [*plan_close_stale_runs(ctx, node), *plan_open_run(ctx, node, survivor)]
        lanes.append(
            [*opening, *plan_leftover_removal(ctx, node), *probing, *plan_stop_rolling_snapshots(ctx, node), *fences]
        )
    return build_stage(
        StageName.FENCE, _("Stop and fence etcd"), lanes, essential=[node.name for node in ctx.reachable_nodes]
    )


def plan_fence(ctx: PlanContext, node: NodeFacts) -> list[Step]:
    """Stop and rename every etcd on the node that is running, could start by itself, or holds the instance name.

    Instances that fleetrecover created are not fenced.
    """
    stopping = [
        container
        for container in node.containers
        if container.role is None and (container.runs_or_autostarts or container.name == ctx.instance_name(node))
    ]
    # Stopping destroys a container started with --rm. Unless a unit recreates it, the guards refuse the plan.
    lasting = [container for container in stopping if not container.is_removed_on_stop]
    paths, data = ctx.run_paths(node), ctx.data_dir(node)
    steps: list[Step] = [
        Preserve(
            node.name,
            paths,
            data,
            spec=container.spec,
            name=container.name,
            keep_as=paths.backup_container_name(container.name),
        )
        for container in stopping
        if container.spec is not None
        and container.is_removed_on_stop
        and is_recreated_by_blockable_unit(node, container)
    ]
    targets = build_fence_targets(paths, node, lasting, stays_available=ctx.stays_available)
    return [*steps, *([Fence(node.name, paths, data, targets=targets)] if targets else [])]


def plan_leftover_removal(ctx: PlanContext, node: NodeFacts) -> list[Step]:
    """Remove the containers of earlier runs that are in the way."""
    paths, data = ctx.run_paths(node), ctx.data_dir(node)
    return [
        RemoveLeftover(node.name, paths, data, name=found.name, made_by=found.created_by_run or "")
        for found in find_leftover_containers(node, ctx.run, resets=ctx.rebuilds_cluster)
    ]


def isolated_container_names(ctx: PlanContext, node: NodeFacts) -> tuple[str, ...]:
    """Return every name that this run's isolated container may have, including names used by older versions."""
    return tuple(
        dict.fromkeys(
            [
                ctx.run_paths(node).isolated_container_name(ctx.instance_name(node)),
                *existing_isolated_containers(ctx, node),
            ]
        )
    )


def existing_isolated_containers(ctx: PlanContext, node: NodeFacts) -> tuple[str, ...]:
    """Return the names of this run's isolated containers that exist on the node."""
    return tuple(c.name for c in node.containers if c.role is Role.ISOLATED and c.created_by_run == ctx.run)
