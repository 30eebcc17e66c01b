"""Find a node's own etcd instance and its definition, and start it."""

from __future__ import annotations

from fleetrecover.cluster.instances import (
    called,
    named_container,
    noun_for,
    original_restart_policy,
    own_container,
    replacement_restart_policy,
)
from fleetrecover.commands.election import ElectionCandidate
from fleetrecover.diagnosis.advice import no_container
from fleetrecover.errors import Refused, Unsupported
from fleetrecover.facts import Container, Definition, NodeFacts, Role
from fleetrecover.language import _, formatted
from fleetrecover.planning.context import PlanContext
from fleetrecover.planning.fencing import remove_leftovers
from fleetrecover.steps import (
    RestorePolicy,
    StartOriginal,
    StartRebuilt,
    Step,
)


def fleet_restart_policy(ctx: PlanContext) -> str:
    """Return the restart policy that the other etcd instances had before the run, or "always" if none had one."""
    for node in ctx.survey.nodes:
        own = own_container(ctx.survey, node)
        if own is not None and original_restart_policy(node, own) not in ("no", ""):
            return original_restart_policy(node, own)
    return "always"


def temporary_instance(ctx: PlanContext, node: NodeFacts) -> str | None:
    """Return the instance name if a container created by this run currently holds it."""
    current = named_container(ctx.survey, node)
    return (
        ctx.instance_name(node)
        if current is not None and current.role is not None and current.made_by == ctx.run
        else None
    )


def require_instance(ctx: PlanContext, node: NodeFacts) -> Container:
    """Return the node's own etcd instance. Raises Refused if it has none."""
    own = own_container(ctx.survey, node)
    if own is None:
        raise Refused(
            _(
                "{node} has no etcd {noun}, so its command is not known",
                node=node.name,
                noun=noun_for(ctx.survey, node),
            ),
            hint=no_container(ctx.survey, node),
        )
    return own


def require_definition(ctx: PlanContext, node: NodeFacts, own: Container) -> Definition:
    """Return a definition that a recovery can rewrite and start. Raises Unsupported or Refused otherwise."""
    named = called(ctx.survey, node, own)
    if own.spec is not None and (own.config is None or own.config.opaque):
        raise Unsupported(
            formatted("{}: {}: {}", node.name, named, own.spec_problem),
            hint=_(
                "only a {noun} whose command is etcd and its flags can be rewritten: create one by hand",
                noun=noun_for(ctx.survey, node),
            ),
        )
    definition = reproducible_definition(ctx, node, own)
    if node.data is not None and node.data.wal and own.config is not None and not own.config.wal_apart:
        # The survey takes the WAL directory from the open run if the definition has none. etcd would start without its
        # WAL.
        raise Refused(
            _(
                "{node}: the unfinished run moved a separate WAL directory, but {named} no longer has --wal-dir",
                node=node.name,
                named=named,
            ),
            hint=_("add the previous --wal-dir to its command, or roll the run back: `fleetrecover undo --last`"),
        )
    return definition


def reproducible_definition(ctx: PlanContext, node: NodeFacts, own: Container) -> Definition:
    """Return an instance's definition. Raises Unsupported if it cannot be reproduced."""
    named = called(ctx.survey, node, own)
    if own.spec is None or own.config is None:
        raise Unsupported(
            _(
                "{node}: {named} has a setting that cannot be reproduced: {spec_problem}",
                node=node.name,
                named=named,
                spec_problem=own.spec_problem,
            )
        )
    if own.config.opaque:
        raise Unsupported(formatted("{}: {}: {}", node.name, named, own.spec_problem))
    return own.spec


def start_own_instance(
    ctx: PlanContext,
    node: NodeFacts,
    *,
    waits_for: str = "health",
    afresh: bool = False,
    called: ElectionCandidate | None = None,
) -> list[Step]:
    """Start the node's own instance unless it already runs as it should. One with --force-new-cluster is rebuilt
    without the flag.

    `afresh` restarts a running instance as well. `called` triggers an election as soon as the member has started.
    """
    own = require_instance(ctx, node)
    policy = replacement_restart_policy(node, own)
    paths, data = ctx.paths(node), ctx.data_dir(node)
    current = named_container(ctx.survey, node)
    left = remove_leftovers(ctx, node)
    if own.forced:
        definition = require_definition(ctx, node, own)
        plain = ctx.runtime(node).plain(definition, name=ctx.instance_name(node), run=ctx.run, role=Role.MEMBER)
        runs = current is not None and current.role is Role.MEMBER and current.running
        if runs and (node.healthy or waits_for == "nothing"):
            return []
        reason = _("{own} has --force-new-cluster, so its next start would remove every other member", own=own.name)
        start = StartRebuilt(node.name, paths, data, plain, ctx.instance_name(node), policy, reason)
        made = current is not None and current.role is Role.MEMBER and current.restart_policy != policy
        wrong_policy = [RestorePolicy(node.name, paths, data, ctx.instance_name(node), policy)]
        return [*left, start, *(wrong_policy if made else [])]  # an existing rebuilt instance keeps its old policy
    # A crash-looping instance may wait a minute for its next attempt, so it is restarted. A paused one is resumed.
    steady = own.state == "running"
    standing = own.name == ctx.instance_name(node) and own.restart_policy == policy and steady
    if standing and not afresh and (node.healthy or waits_for == "nothing"):
        return left
    replaces = temporary_instance(ctx, node)
    return [
        *left,
        StartOriginal(node.name, paths, data, own.id, ctx.instance_name(node), policy, replaces, waits_for, called),
    ]
