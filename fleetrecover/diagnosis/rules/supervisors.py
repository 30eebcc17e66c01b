"""PURE: who manages a container, and would start it again, or make it anew, after we have stopped it.

A container whose manager is not asked comes back on the directory that we have just moved, whatever its restart policy says:
with state `new` and an empty directory that is a new, empty cluster. So each manager is told of, and a plan that would stop
such a container is refused, but where it is a systemd unit that can be held (see `decide/units.py`).
"""

from __future__ import annotations

import shlex
from collections.abc import Iterator

from fleetrecover.cluster.instances import called, noun_for
from fleetrecover.cluster.supervisors import cannot_hold, own_units
from fleetrecover.commands.shell import quote
from fleetrecover.commands.units import drop_in
from fleetrecover.diagnosis.advice import by_unit, on_host
from fleetrecover.diagnosis.finding import Finding, Severity
from fleetrecover.facts import Container, NodeFacts, Supervisor, SupervisorKind, Survey
from fleetrecover.runtime import Manager, managers_of, on_again

UNIT_HELD = "unit-held"
"""The code of the finding that a unit is kept from starting by a run that is not open."""


def manager_findings(survey: Survey) -> list[Finding]:
    """One for each managed container, and for each unit that runs an etcd beside the containers."""
    found: list[Finding] = []
    for node in survey.nodes:
        for container in node.containers:
            if container.made_for is not None or container.isolated:
                continue
            found += [_told(survey, node, container, manager) for manager in managers_of(container, node.starters)]
        found += [*unit_findings(survey, node), *_left_held(survey, node), *_switched_off(survey, node)]
    return found


def _told(survey: Survey, node: NodeFacts, container: Container, manager: Manager) -> Finding:
    """A manager as `survey` and `diagnose` tell of it: a unit that can be held stands in nobody's way."""
    if manager.starter is None or cannot_hold(node, manager.starter):
        return manager_finding(survey, node, container, manager)
    message = f"{node.name}: {called(survey, node, container)} {manager.what}"
    advice = "`recover` keeps it from starting while it works, and gives it back, started where it ran"
    return Finding(Severity.INFO, node.name, f"managed-by-{manager.code}", message, advice)


def manager_finding(survey: Survey, node: NodeFacts, container: Container, manager: Manager) -> Finding:
    """That a container is managed, and what to do by hand. Who serves is not touched: a manager that keeps it up does no harm."""
    severity = Severity.INFO if manager.harmless or node.healthy else Severity.ERROR
    why = cannot_hold(node, manager.starter) if manager.starter is not None else ""
    message = f"{node.name}: {called(survey, node, container)} {manager.what}" + (f" ({why})" if why else "")
    advice = (
        f"`{on_host(survey.fleet, node.host, manager.command)}` {manager.advice}" if manager.command else manager.advice
    )
    if node.healthy:
        advice = f"should it have to be recovered: {advice}"
    return Finding(severity, node.name, f"managed-by-{manager.code}", message, advice)


def _switched_off(survey: Survey, node: NodeFacts) -> Iterator[Finding]:
    """Lines of cron's that were made comments so that the node could be recovered, where that is over."""
    for starter in node.starters:
        if starter.kind is SupervisorKind.CRON and not starter.enabled and node.healthy:
            yield Finding(
                Severity.INFO,
                node.name,
                "switched-off",
                f"{node.name}: a line of {starter.name} was made a comment for the recovery: {starter.commands[:120]}",
                f"`{on_host(survey.fleet, node.host, on_again(starter.name))}` gives it back",
            )


def _left_held(survey: Survey, node: NodeFacts) -> Iterator[Finding]:
    """Units that a run of ours keeps from starting, though it is over or has never begun."""
    under_way = {keep.run for keep in node.open_keeps()}
    for starter in node.starters:
        if starter.held_by and starter.held_by not in under_way:
            name, start = shlex.quote(starter.name), starter.was_active and not starter.active
            let_go = f"rm {quote(drop_in(name))} && systemctl daemon-reload" + (
                f" && systemctl start {name}" if start else ""
            )
            yield Finding(
                Severity.WARNING,
                node.name,
                UNIT_HELD,
                f"{node.name}: the unit {starter.name} is still kept from starting by run {starter.held_by}, which is not open",
                f"where its etcd is to run: `{on_host(survey.fleet, node.host, let_go)}`; or `fleetrecover recover`, which does "
                "so when it has work there",
            )


def unit_findings(survey: Survey, node: NodeFacts) -> list[Finding]:
    """One for each unit that runs an etcd of the host's own: an error where it runs, since it may be on the same data."""
    return [_own_unit_finding(survey, node, starter) for starter in own_units(node)]


def _own_unit_finding(survey: Survey, node: NodeFacts, starter: Supervisor) -> Finding:
    when = "runs now" if starter.active else "is started at boot"
    beside = (
        f"an etcd beside the {noun_for(survey, node)}'s"
        if node.containers
        else f"etcd without a {noun_for(survey, node)}"
    )
    off = f"systemctl disable --now {shlex.quote(starter.name)} on {node.name}"
    ours = f"if it is this cluster's: {by_unit(node, starter)}; "
    return Finding(
        Severity.ERROR if starter.active else Severity.WARNING,
        node.name,
        "etcd-unit",
        f"{node.name}: the unit {starter.name} {when} and starts {beside}",
        f"{'' if node.containers else ours}if nothing uses it: {off}",
    )
