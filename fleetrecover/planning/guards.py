"""Checks that every plan must pass before it is shown or run."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace

from fleetrecover import steps as s
from fleetrecover.cluster.obstacles import cannot_write
from fleetrecover.cluster.options import Remedy
from fleetrecover.cluster.supervisors import supervised_elsewhere
from fleetrecover.diagnosis.advice import permission_advice_for, to_stop
from fleetrecover.diagnosis.finding import Finding, Severity
from fleetrecover.diagnosis.rules._mounts import hidden_data_findings
from fleetrecover.diagnosis.rules.hosts import obstacle
from fleetrecover.diagnosis.rules.instances import (
    DATA_UNWRITABLE,
    ambiguous_instance_findings,
    forbidden,
    in_container,
    other_runtime,
    wrapped,
)
from fleetrecover.diagnosis.rules.supervisors import manager_finding, unit_findings
from fleetrecover.facts import RESET, NodeFacts, Survey
from fleetrecover.language import _, formatted
from fleetrecover.model import Fleet
from fleetrecover.planning.methods.registry import REGISTRY
from fleetrecover.planning.plan import Plan
from fleetrecover.planning.units import TOUCHING, unheld
from fleetrecover.runtime import runtime_of
from fleetrecover.steps import (
    Join,
    StartNew,
    StartRebuilt,
)


def check_plan(fleet: Fleet, plan: Plan) -> None:
    """Check the invariants of a plan and of its method. Raises FleetRecoverError, which means a bug in a planner."""
    if plan.remedy is Remedy.RESET:
        REGISTRY[plan.method.name if plan.method is not None else RESET].check(plan, fleet)
    for step in plan.steps:
        # On a networked member, --force-new-cluster would drop every other member at each start.
        if isinstance(step, Join | StartRebuilt | StartNew):
            runtime_of(fleet, step.node).check_no_force(step.spec)


def blocking_finding(survey: Survey, touched: Sequence[s.Step]) -> Finding | None:
    """Return the first finding, in inventory order, that forbids these steps; None if there is none."""
    for node in survey.nodes:
        mine = [step for step in touched if step.node == node.name]
        if any(isinstance(step, (*TOUCHING, s.GiveNameBack)) for step in mine):
            for each in _reasons(survey, node, unheld(survey, node, mine)):
                return each
        if mine:
            for each in _unwritable(survey, node):
                return each
    return None


def _reasons(survey: Survey, node: NodeFacts, free: frozenset[str]) -> Iterator[Finding]:
    """Yield the findings that forbid touching the node's etcd. `free` are the units that could start it during the run."""
    yield from other_runtime(survey, node)
    for container, manager in supervised_elsewhere(node):
        if manager.starter is None or manager.starter.name in free:
            yield manager_finding(survey, node, container, manager)
    yield from (each for each in unit_findings(survey, node) if each.severity is Severity.ERROR)
    yield from ambiguous_instance_findings(survey, node)
    yield from forbidden(survey, node)
    yield from in_container(survey, node)
    yield from hidden_data_findings(survey, node)
    yield from wrapped(survey, node)


def _unwritable(survey: Survey, node: NodeFacts) -> Iterator[Finding]:
    data = node.data
    if cannot_write(node) and (found := obstacle(survey, node)) is not None:
        if any(each.armed for each in node.containers) and not node.healthy and len(survey.nodes) > 1:
            stop = to_stop(survey, node, for_good=True)
            without = _("To go on without {node}, run `{stop}` first", node=node.name, stop=stop)
            found = replace(found, advice=formatted("{}. {}", found.advice, without))
        yield found
    elif data is not None and data.unwritable:
        yield DATA_UNWRITABLE.on(node.name, who=data.who, directory=data.unwritable, advice=_as_root(node))


def _as_root(node: NodeFacts) -> str:
    return _("{advice}. If root is denied too, the filesystem is mounted read-only", advice=permission_advice_for(node))
