"""PURE: what is wrong with single nodes: who does not answer, whose container is not as it should be."""

from __future__ import annotations

import posixpath
from collections.abc import Iterator

from fleetrecover.cluster.instances import (
    called,
    leftovers,
    noun_for,
    own_container,
    own_name,
    own_of,
    renamed,
    standing_container,
    unclear,
    wanted_name,
)
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.cluster.supervisors import made_anew
from fleetrecover.diagnosis.advice import engine_advice, no_container, on_host
from fleetrecover.diagnosis.finding import AUTO_REMOVE, Finding, Severity
from fleetrecover.diagnosis.rules.supervisors import manager_findings
from fleetrecover.facts import FORBIDDEN, IN_CONTAINER, Container, NodeFacts, SupervisorKind, Survey
from fleetrecover.runtime import KINDS, kind_of, named_by_unit, runtime_of


def node_findings(survey: Survey, wish: RecoverOptions) -> list[Finding]:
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


# Why a node's etcd must not be stopped, started or moved by us, though the judgement stands: told before the first change.
#
# Each is a finding for `survey` and `diagnose`, and refuses a plan with a step that would touch that node. A node that serves
# is told of for information alone: what stands is not touched.


WRAPPED, WHICH, UNWRITABLE, WAL_APART = "wrapped", "which-container", "unwritable", "wal-apart"

OTHER_RUNTIME = "other-runtime"
"""The code for a runtime that is not built."""


def node_kinds(survey: Survey) -> list[Finding]:
    """Every finding of these kinds, node by node."""
    found = manager_findings(survey)
    for node in survey.nodes:
        if node.reachable:
            found += _managers_unknown(survey, node)
            found += [
                *other_runtime(survey, node),
                *forbidden(survey, node),
                *in_container(survey, node),
                *wrapped(survey, node),
            ]
            found += [*unclear_finding(survey, node), *_wal_apart(survey, node)]
    return found


def other_runtime(survey: Survey, node: NodeFacts) -> Iterator[Finding]:
    """That the inventory says that something runs etcd there which does not, or that is not built."""
    runtime = kind_of(survey.fleet, node.host)
    running = next((each.name for each in node.starters if each.kind is SupervisorKind.ENGINE), None)
    same = (runtime, posixpath.basename(runtime_of(survey.fleet, node.host).cli))  # podman is one kind with docker
    # what runs may be ours: beside CRI-O that is podman's
    if running not in (None, *same) and all(each.role is not None and not each.running for each in node.containers):
        yield Finding(
            _severity(node),
            node.name,
            OTHER_RUNTIME,
            f"{node.name}: its etcd is run by {running}, and the inventory says {runtime}",
            f'runtime = "{running}" in the [[hosts]] table of {node.name} in hosts.toml',
        )
    if runtime not in KINDS:
        yield Finding(
            _severity(node),
            node.name,
            OTHER_RUNTIME,
            f'{node.name}: its etcd is run by {runtime} (runtime = "{runtime}" in hosts.toml), and this version stops, moves and '
            f"starts etcd by {', '.join(KINDS)} alone",
            "what can be read is read: `fleetrecover survey`, `diagnose`, `inspect`; name another where that is "
            "what runs it",
        )


def _managers_unknown(survey: Survey, node: NodeFacts) -> Iterator[Finding]:
    """That it could not be asked who else starts etcd: that is not nobody."""
    if node.starters_problem is not None:
        looks = ("systemctl list-units '*etcd*'", "grep -r etcd /etc/cron*")
        units, cron = (on_host(survey.fleet, node.host, look) for look in looks)
        yield Finding(
            Severity.INFO if node.healthy else Severity.WARNING,
            node.name,
            "managers-unknown",
            f"{node.name}: it could not be seen whether a unit or cron starts etcd there: {node.starters_problem.message}",
            f"look yourself before it is recovered: `{units}`, `{cron}`",
        )


def _severity(node: NodeFacts) -> Severity:
    return Severity.INFO if node.healthy else Severity.ERROR


def forbidden(survey: Survey, node: NodeFacts) -> Iterator[Finding]:
    """That the login user may not read a node's data."""
    problem = node.log_problem
    if problem is not None and problem.kind == FORBIDDEN:
        yield Finding(_severity(node), node.name, FORBIDDEN, f"{node.name}: {problem.message}", problem.hint or "")


def in_container(survey: Survey, node: NodeFacts) -> Iterator[Finding]:
    container = own_container(survey, node)
    if container is None or not container.inside:
        return
    hand, where = runtime_of(survey.fleet, node.host).hand, container.inside
    acts = (hand.copy_out(container.name, where, "DIR"), hand.stop(container.name))
    copy, stop = (on_host(survey.fleet, node.host, act) for act in acts)
    yield Finding(
        _severity(node),
        node.name,
        IN_CONTAINER,
        f"{node.name}: the data of {called(survey, node, container)} ({where}) is in no mount: it is in the container "
        "itself, and goes with it",
        f"do not remove that container; `{copy}` copies the data out to DIR there (stop it before: "
        f"`{stop}`), and `fleetrecover inspect DIR` shows what is in it; then run etcd with a volume on DIR",
    )


def wrapped(survey: Survey, node: NodeFacts) -> Iterator[Finding]:
    container = own_container(survey, node)
    if container is None or container.config is None or not container.config.scripted:
        return
    yield Finding(
        _severity(node),
        node.name,
        WRAPPED,
        f"{node.name}: the command {container.config.opaque!r} of {called(survey, node, container)} does not start "
        "etcd itself, and what that script does to the data is not known",
        "its data is only read; start it by hand where that is right, or run etcd from a "
        f"{noun_for(survey, node)} whose command is etcd and its flags",
    )


def unclear_finding(survey: Survey, node: NodeFacts) -> Iterator[Finding]:
    """That several containers could be the node's own etcd."""
    several = unclear(survey.fleet, node)
    if not several:
        return
    key = "unit" if named_by_unit(survey.fleet, node.host) else "container"
    told = ", ".join(f"{each.name} ({each.data_path or 'data not known'})" for each in several)
    yield Finding(
        _severity(node),
        node.name,
        WHICH,
        f"{node.name} has no {noun_for(survey, node)} {wanted_name(survey.fleet, node)}, and each of these could be its etcd: "
        f"{told}",
        f'say which it is: {key} = "NAME" in the [[hosts]] table of {node.name} in hosts.toml',
    )


def _wal_apart(survey: Survey, node: NodeFacts) -> Iterator[Finding]:
    container = own_container(survey, node)
    if container is None or not container.wal_path:
        return
    yield Finding(
        Severity.INFO,
        node.name,
        WAL_APART,
        f"{node.name}: its etcd keeps the WAL apart, in {container.wal_path}; it is read there, and kept, copied and moved with "
        "the data",
        "",
    )


def auto_remove(survey: Survey, node: NodeFacts) -> Iterator[Finding]:
    """One for each of the node's own containers that a stop destroys, and that no unit makes anew."""
    for container in node.containers:
        if container.role is None and container.vanishes and not made_anew(node, container):
            name = container.name
            stop = on_host(survey.fleet, node.host, runtime_of(survey.fleet, node.host).hand.stop(name))
            yield Finding(
                # who serves is fenced by nothing but a reset, and there is none while one serves
                Severity.INFO if node.healthy else Severity.ERROR,
                node.name,
                AUTO_REMOVE,
                f"{node.name}: container {name} was started with --rm: stopping it destroys it, and nothing could put it back",
                f"`fleetrecover run-config {node.name} --container {name}` prints its command: take --rm out of it, stop what "
                f"starts it (a unit, a script), `{stop}`, and run the command there; then give the same command again",
            )


def stray_container_findings(survey: Survey, node: NodeFacts) -> Iterator[Finding]:
    name = own_name(survey, node)

    def typed(leftover: str) -> str:
        return f"`{on_host(survey.fleet, node.host, runtime_of(survey.fleet, node.host).hand.remove(leftover))}`"

    for container in node.containers:
        stray = container.role is None and container.name != name and container.kept_name is None
        if stray and not container.armed and not container.forced:
            message = f"{node.name}: {called(survey, node, container)} ({container.state}) is left over from an earlier attempt"
            advice = f"keep it until the cluster is whole, then {typed(container.name)}"
            yield Finding(Severity.INFO, node.name, "leftover-container", message, advice)
    for helper, state in node.helpers:
        if helper != "etcd-rolling-snapshots":
            message = f"{node.name}: container {helper} ({state}) is left over from a snapshot or a restore"
            advice = f"{typed(helper)} when nothing uses it"
            yield Finding(Severity.INFO, node.name, "leftover-container", message, advice)
    for keep in node.keeps:
        if keep.run.startswith("trial-"):
            message = f"{node.name}: a trial was cut off and has left {keep.path} ({keep.bytes / 1e6:,.0f} MB)"
            yield Finding(
                Severity.INFO,
                node.name,
                "leftover-trial",
                message,
                "the next `fleetrecover diagnose --trial` removes it",
            )


def policy_findings(survey: Survey, node: NodeFacts) -> Iterator[Finding]:
    own = standing_container(survey, node)
    under_way = any(True for _ in node.open_keeps())
    if own is not None and own.role is None and own.running and own.restart_policy in ("no", "") and not under_way:
        if made_anew(node, own):  # by a unit, as a quadlet's
            return
        yield Finding(
            Severity.WARNING,
            node.name,
            "no-restart-policy",
            f"{node.name}: {called(survey, node, own)} has no restart policy, so etcd stays away after a reboot",
            f"`{on_host(survey.fleet, node.host, runtime_of(survey.fleet, node.host).hand.autostart(own.name))}`, unless "
            "something else starts it",
        )


def crash_findings(survey: Survey, node: NodeFacts) -> Iterator[Finding]:
    own = own_of(survey.fleet, node)
    if own is not None and own.state == "restarting":
        code = f" (exit code {own.exit_code})" if own.exit_code else ""
        yield Finding(
            Severity.WARNING,
            node.name,
            "crash-loop",
            f"{node.name}: {called(survey, node, own)} ends and is restarted again and again{code}",
            f"`{on_host(survey.fleet, node.host, runtime_of(survey.fleet, node.host).hand.logs(own.name))}` tells why",
        )
