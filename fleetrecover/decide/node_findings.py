"""PURE: what is wrong with single nodes: who does not answer, whose container is not as it should be."""

from __future__ import annotations

from fleetrecover.decide.absent import no_container
from fleetrecover.decide.by_hand import on_host
from fleetrecover.decide.finding import Finding, Severity
from fleetrecover.decide.leftovers import leftovers
from fleetrecover.decide.own import called, noun_for, own_container, own_name, standing_container
from fleetrecover.decide.renamed import renamed
from fleetrecover.decide.rights import engine_advice
from fleetrecover.decide.words import Wish
from fleetrecover.facts import Container, NodeFacts, Survey
from fleetrecover.runtime import runtime_of


def node_findings(survey: Survey, wish: Wish) -> list[Finding]:
    """What is wrong with each: why it cannot be reached, or what is there."""
    found: list[Finding] = []
    for node in survey.nodes:
        if not node.reachable:
            problem = node.problem
            code = problem.kind if problem else "unreachable"
            message = problem.message if problem else f"{node.name} cannot be reached"
            severity = Severity.INFO if node.name in wish.dead else Severity.ERROR
            found.append(Finding(severity, node.name, code, message, (problem.hint if problem else "") or ""))
            continue
        found += _reachable_findings(survey, node)
    return found


def _reachable_findings(survey: Survey, node: NodeFacts) -> list[Finding]:
    found: list[Finding] = []
    name = own_name(survey, node)
    if node.cli_version is None:
        why = node.cli_problem.message.removeprefix(f"{node.name}: ") if node.cli_problem else "no answer"
        found.append(
            Finding(
                Severity.ERROR,
                node.name,
                "no-engine",
                f"{node.name}: `{runtime_of(survey.fleet, node.host).cli}` does not answer: {why}",
                engine_advice(survey, node),
            )
        )
    elif own_container(survey, node) is None:
        found.append(
            Finding(
                Severity.WARNING,
                node.name,
                "no-container",
                f"{node.name} has no etcd {noun_for(survey, node)}",
                no_container(survey, node, needed=node.log is not None or not any(each.log for each in survey.nodes)),
            )
        )
    if node.log_problem is not None and node.log_problem.kind == "corrupt":
        found.append(
            Finding(
                Severity.WARNING,
                node.name,
                "log-unsound",
                f"{node.name}'s log is no evidence: {node.log_problem.message}; it will not be chosen, and its data is kept",
            )
        )
    found += [
        Finding(
            Severity.INFO,
            node.name,
            "unseen-container",
            f"{node.name}: {called(survey, node, each)} runs, and its engine, which has died beside it, says that it does not",
            "after a reboot it sees it again: one host after another, while the others are well",
        )
        for each in node.containers
        if each.unseen
    ]
    return found + [_container_finding(survey, node, each) for each in node.containers if _dangerous(each, name)]


def _dangerous(container: Container, name: str) -> bool:
    forced = container.forced and container.role is None and not container.lies_aside
    return forced or (container.name != name and container.role is None and container.armed)


def _unforce_advice(survey: Survey, node: NodeFacts, container: Container) -> str:
    """Beside a member that serves nothing is ours to do about another container: only a person knows what it is for."""
    hand, name = runtime_of(survey.fleet, node.host).hand, container.name
    if not node.healthy or name == own_name(survey, node) or container is renamed(survey, node):
        return "`fleetrecover recover` takes it away"
    typed = on_host(survey.fleet, node.host, f"{hand.no_autostart(name)} && {hand.remove(name)}")
    return f"when you have seen that nothing needs it: `{typed}`"


def _container_finding(survey: Survey, node: NodeFacts, container: Container) -> Finding:
    name = own_name(survey, node)
    if container.forced:
        return Finding(
            Severity.ERROR if container.restart_policy not in ("no", "") else Severity.WARNING,
            node.name,
            "force-flag",
            f"{node.name}: {called(survey, node, container)} carries --force-new-cluster; its next start expels "
            "every other member",
            _unforce_advice(survey, node, container),
        )
    if container is own_container(survey, node):
        # its restart policy is all that brings etcd back on this node, and `recover` gives it its name back
        advice = f"leave it as it is: `fleetrecover recover` gives it the name {name} back"
        if node.healthy and container is not renamed(survey, node):
            rename = runtime_of(survey.fleet, node.host).hand.rename(container.name, name)
            advice = f"`{on_host(survey.fleet, node.host, rename)}`, which etcd does not notice"
        return Finding(
            Severity.WARNING,
            node.name,
            "renamed-container",
            f"{node.name}: its etcd {noun_for(survey, node)} is called {container.name}, and there is no {name}",
            advice,
        )
    return _second_finding(survey, node, container, name)


def _second_finding(survey: Survey, node: NodeFacts, container: Container, name: str) -> Finding:
    """That another container beside the node's own lives or would; it is stopped by hand where the own one is what serves."""
    hand, other = runtime_of(survey.fleet, node.host).hand, container.name
    standing = standing_container(survey, node)
    shared = standing is not None and standing.data_path == container.data_path and container.running
    acts, what = hand.no_autostart(other), ""
    if standing is not None and shared and node.healthy and standing.state != "running":
        message = f"{node.name}: {called(survey, node, container)} serves, and {name}, on the same data directory, does not run"
        acts, what = f"{hand.rename(name, f'{name}-unused')} && {hand.rename(other, name)}", "; its etcd runs on"
    elif shared:
        message = f"{node.name}: {called(survey, node, container)} runs beside {name}, on one data directory"
        acts = f"{acts} && {hand.stop(other)}"
    else:
        message = (
            f"{node.name}: {called(survey, node, container)} has restart policy {container.restart_policy} beside {name}: "
            "after a reboot both would run on one data directory"
        )
    advice = f"`{on_host(survey.fleet, node.host, acts)}`{what}"
    return Finding(Severity.WARNING, node.name, "second-container", message, advice)


def leftover_findings(survey: Survey, run: str | None) -> list[Finding]:
    """Containers that a run of ours left standing which is not the one that is gone on with."""
    return [
        Finding(
            Severity.WARNING,
            node.name,
            "leftover-container",
            f"{node.name}: {called(survey, node, left)} was made by run {left.made_by} for a while, and was left standing",
            "`fleetrecover recover` takes it away, and starts the node's own one",
        )
        for node in survey.nodes
        for left in leftovers(node, run)
    ]
