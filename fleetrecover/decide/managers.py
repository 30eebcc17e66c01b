"""PURE: who manages a container, and would start it again, or make it anew, after we have stopped it.

A container whose manager is not asked comes back on the directory that we have just moved, whatever its restart policy says:
with state `new` and an empty directory that is a new, empty cluster. So each manager is told of, and a plan that would stop
such a container is refused, but where it is a systemd unit that can be held (see `decide/units.py`).
"""

from __future__ import annotations

import shlex
from collections.abc import Iterator

from fleetrecover.commands.shell import quote
from fleetrecover.commands.units import SETTINGS, can_be_named, drop_in
from fleetrecover.decide.by_hand import on_host
from fleetrecover.decide.finding import Finding, Severity
from fleetrecover.decide.own import called, noun_for
from fleetrecover.facts import Container, NodeFacts, Starter, StarterKind, Survey
from fleetrecover.runtime import Manager, managers_of, on_again, remakes, starts_a_program

UNIT_HELD = "unit-held"
"""The code of the finding that a unit is kept from starting by a run that is not open."""


def manager_of(node: NodeFacts, container: Container) -> Manager | None:
    """The first who would start that container by itself; None for nobody."""
    return next(managers_of(container, node.starters), None)


def cannot_hold(node: NodeFacts, starter: Starter) -> str:
    """Why a unit cannot be kept from starting by us; empty where it can. See commands/units.py."""
    root = node.data.keep_root if node.data is not None else ""
    forced = [c.name for c in node.theirs if c.forced and remakes(starter, c.given_name)]
    if not starter.service:
        return "systemd does not say of which type it is"
    if not starter.lasting:
        return "it is generated or transient, so nothing is left of it when it is stopped"
    if not starter.settings:
        return f"the login user may not write in {SETTINGS}"
    if not can_be_named(root):
        return f"the path {root!r} cannot stand in a unit's file"
    if forced:
        return f"the command with which it makes {forced[0]} has --force-new-cluster: take it out there first"
    return ""


def makers_of(node: NodeFacts, name: str) -> Iterator[Starter]:
    """The units that make the container of that name anew at each start."""
    return (unit for unit in node.starters if unit.kind is StarterKind.UNIT and remakes(unit, name))


def made_anew(node: NodeFacts, container: Container) -> bool:
    """Whether a unit that can be held makes that container anew at each start: then its stop may destroy it."""
    return any(not cannot_hold(node, unit) for unit in makers_of(node, container.given_name))


def own_units(node: NodeFacts) -> Iterator[Starter]:
    """The units that run an etcd of the host's own, without a container; none where services are what the node's etcds are."""
    if any(container.id.partition("+")[0].endswith(".service") for container in node.containers):
        return
    for starter in node.starters:
        if starter.kind is StarterKind.UNIT and (starter.active or starter.enabled) and starts_a_program(starter):
            yield starter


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
        if starter.kind is StarterKind.CRON and not starter.enabled and node.healthy:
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


def by_unit(node: NodeFacts, starter: Starter) -> str:
    """What to write in the inventory for a host whose etcd a unit runs."""
    return f'runtime = "systemd", unit = "{starter.name}" in the [[hosts]] table of {node.name} in hosts.toml'


def _own_unit_finding(survey: Survey, node: NodeFacts, starter: Starter) -> Finding:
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


def held_by_others(node: NodeFacts) -> tuple[tuple[Container, Manager], ...]:
    """The node's own etcd containers that somebody else would start again: they must not be stopped by us."""
    theirs = (c for c in node.containers if c.made_for is None)
    return tuple((c, manager) for c in theirs for manager in managers_of(c, node.starters) if not manager.harmless)
