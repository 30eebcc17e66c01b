"""Checks that every plan must pass before it is shown or run."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from fleetrecover import steps as s
from fleetrecover.cluster.members import quorum
from fleetrecover.cluster.options import Remedy
from fleetrecover.cluster.supervisors import held_by_others
from fleetrecover.diagnosis.advice import to_add
from fleetrecover.diagnosis.finding import Finding, Severity
from fleetrecover.diagnosis.rules.instances import (
    UNWRITABLE,
    forbidden,
    in_container,
    other_runtime,
    unclear_finding,
    wrapped,
)
from fleetrecover.diagnosis.rules.supervisors import manager_finding, unit_findings
from fleetrecover.errors import FleetRecoverError
from fleetrecover.facts import RESEED, NodeFacts, Survey
from fleetrecover.model import Fleet
from fleetrecover.planning.plan import Plan
from fleetrecover.planning.units import TOUCHING, unheld
from fleetrecover.runtime import runtime_of
from fleetrecover.steps import (
    AddMember,
    AdoptSeed,
    AwaitQuorum,
    BootSeed,
    CopyData,
    Fence,
    Join,
    KeepData,
    ProveSeed,
    Quarantine,
    SeedData,
    Stage,
    StartNew,
    StartOriginal,
    StartRebuilt,
    Step,
)


def check_plan(fleet: Fleet, plan: Plan) -> None:
    """Check the invariants in the module's docstring. Raises FleetRecoverError: a fault of the program itself."""
    if plan.method is not None and plan.method.name == RESEED:
        check_reseed(fleet, plan.stages)
    started = plan.remedy is not Remedy.RESET
    kept: set[str] = set()
    adding: str | None = None
    for step in plan.steps:
        if isinstance(step, Quarantine):
            runtime_of(fleet, step.node).check_quarantine(step.spec)
        elif isinstance(step, Join | StartRebuilt | StartNew):
            runtime_of(fleet, step.node).check_no_force(step.spec)
        if isinstance(step, StartOriginal | StartRebuilt):
            started = started or step.node == plan.survivor
        if isinstance(step, KeepData):
            kept.add(step.node)
        if isinstance(step, CopyData) and not plan.resumed and step.node not in kept:
            raise FleetRecoverError(f"invariant broken: {step.node}'s data would be copied before it was moved aside")
        if isinstance(step, AddMember):
            if not started and any(
                isinstance(s, StartOriginal | StartRebuilt) and s.node == plan.survivor for s in plan.steps
            ):
                raise FleetRecoverError(f"invariant broken: {step.node} would be added before the survivor was started")
            adding = step.node
        if isinstance(step, Join) and adding != step.node and plan.remedy is Remedy.RESET and not plan.resumed:
            raise FleetRecoverError(f"invariant broken: {step.node} would join without having been added")


STARTS = (StartOriginal, StartNew)
"""The steps that start a member: from its own definition, or from one that was built for it."""


def check_reseed(fleet: Fleet, stages: Sequence[Stage]) -> None:
    """Check the invariants. Raises FleetRecoverError: a fault of the program itself.

    - every host's data is made, and the copy proven, before any is put in place, and the survivor's comes first;
    - all data is in place before anything starts; or that of a quorum, and the others follow when it serves;
    - the quarantine has neither the force flag nor a network.
    """
    order = [step for part in stages for step in part.steps]
    serves = next((at for at, step in enumerate(order) if isinstance(step, AwaitQuorum)), len(order))
    _check_start(fleet, order[:serves])
    _check_followers(order[:serves], order[serves:])


def _check_start(fleet: Fleet, order: Sequence[Step]) -> None:
    """Of what is done until a quorum serves."""
    begun: set[type[Step]] = set()
    made: set[str] = set()
    seeded = _nodes(order, SeedData)
    for step in order:
        if isinstance(step, SeedData | BootSeed | KeepData | Fence) and begun & {*STARTS}:
            raise FleetRecoverError(f"invariant broken: {step.node}'s data would be touched after another was started")
        if isinstance(step, SeedData) and AdoptSeed in begun:
            raise FleetRecoverError(f"invariant broken: {step.node}'s data would be made after another's was in place")
        if isinstance(step, AdoptSeed) and seeded and (ProveSeed not in begun or step.node not in seeded):
            raise FleetRecoverError(f"invariant broken: {step.node} would get data that was not proven")
        if isinstance(step, AdoptSeed) and begun & {*STARTS}:
            raise FleetRecoverError(f"invariant broken: {step.node} would get its data after another was started")
        if isinstance(step, ProveSeed) and (step.node not in made or BootSeed not in begun):
            raise FleetRecoverError(f"invariant broken: {step.node}'s data would be proven before it is made")
        if isinstance(step, BootSeed):
            runtime_of(fleet, step.node).check_no_force(step.spec)
            runtime_of(fleet, step.node).check_isolated(step.spec)
        begun.add(type(step))
        made |= {step.node} if isinstance(step, SeedData) else set()
    if seeded and not seeded == _nodes(order, AdoptSeed) == _nodes(order, *STARTS):
        raise FleetRecoverError("invariant broken: some would be started on other data than the rest")


def _check_followers(before: Sequence[Step], after: Sequence[Step]) -> None:
    """Of who gets its data when a quorum serves: it has not been started, and it starts with all of it."""
    seeds = [step for step in before if isinstance(step, SeedData)]
    if seeds and len({step.seed.node_id for step in seeds} & seeds[0].voters) < quorum(len(seeds[0].voters)):
        raise FleetRecoverError("invariant broken: fewer than a quorum would be started")
    for name in _nodes(after, SeedData, AdoptSeed, *STARTS):
        does = [type(step) for step in after if step.node == name]
        if name in _nodes(before, *STARTS) or does[:-1] != [SeedData, AdoptSeed] or does[-1] not in STARTS:
            raise FleetRecoverError(f"invariant broken: {name} would follow with other data than the rest")


def _nodes(steps: Sequence[Step], *kinds: type[Step]) -> set[str]:
    return {step.node for step in steps if isinstance(step, kinds)}


def refusal(survey: Survey, touched: Sequence[s.Step]) -> Finding | None:
    """Why the steps must not be done: the first reason, in the inventory's order; None where there is none."""
    for node in survey.nodes:
        mine = [step for step in touched if step.node == node.name]
        if any(isinstance(step, (*TOUCHING, s.GiveNameBack)) for step in mine):
            for each in _reasons(survey, node, unheld(survey, node, mine)):
                return each
        if mine:
            for each in _unwritable(node):
                return each
    return None


def _reasons(survey: Survey, node: NodeFacts, free: frozenset[str]) -> Iterator[Finding]:
    """`free`: the units that would start etcd there while we work, since nothing holds them."""
    yield from other_runtime(survey, node)
    for container, manager in held_by_others(node):
        if manager.starter is None or manager.starter.name in free:
            yield manager_finding(survey, node, container, manager)
    yield from (each for each in unit_findings(survey, node) if each.severity is Severity.ERROR)
    yield from unclear_finding(survey, node)
    yield from forbidden(survey, node)
    yield from in_container(survey, node)
    yield from wrapped(survey, node)


def _unwritable(node: NodeFacts) -> Iterator[Finding]:
    data = node.data
    if data is not None and data.unwritable:
        yield Finding(
            Severity.ERROR,
            node.name,
            UNWRITABLE,
            f"{node.name}: the login user {data.who} may not write in {data.unwritable}, so nothing could be kept or moved there",
            _as_root(node),
        )


def _as_root(node: NodeFacts) -> str:
    return f"{to_add(node)}; where root may not either, the filesystem is mounted read-only"
