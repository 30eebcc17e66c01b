"""Findings about a node's container runtime and its etcd instances.

Some of them say why we must not stop, start or move a node's etcd. `planning.guards` refuses a plan that would touch
such a node. For a healthy node they are only notes, because no plan touches it.
"""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterator

from fleetrecover.cluster.instances import (
    ambiguous_instances,
    called,
    leftovers,
    named_container,
    noun_for,
    own_container,
    own_name,
    own_of,
    renamed,
    wanted_name,
)
from fleetrecover.cluster.obstacles import current_error
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.cluster.runs import runs_of
from fleetrecover.cluster.supervisors import recreated_by_unit
from fleetrecover.commands.shell import join, quote
from fleetrecover.diagnosis.advice import engine_advice, no_container, to_copy_out
from fleetrecover.diagnosis.finding import Finding, FindingType, Rule, Severity, type_of
from fleetrecover.diagnosis.rules._mounts import hidden_data_findings
from fleetrecover.diagnosis.rules.rancher_container import rancher_advice, stand_in_findings
from fleetrecover.diagnosis.rules.supervisors import manager_findings
from fleetrecover.diagnosis.suggestions import OnHost, suggest
from fleetrecover.errors import without_host
from fleetrecover.facts import FORBIDDEN, IN_CONTAINER, Container, NodeFacts, PodSetup, Problem, SupervisorKind, Survey
from fleetrecover.language import N_, _, formatted, joined
from fleetrecover.runtime import (
    ENGINE_UNITS,
    KINDS,
    UNSUPPORTED_ENGINE,
    hand_of,
    is_rancher,
    kind_of,
    managers_of,
    manual,
    named_by_unit,
    runtime_of,
)

CONNECTION_ERRORS = (
    *(
        FindingType(kind, Severity.ERROR, "{problem}", check="login", degrades=False)
        for kind in ("unreachable", "not-ready", "login", "host-key", "sudo")
    ),
    *(
        FindingType(kind, Severity.ERROR, "{problem}", check="login")
        for kind in ("remote", "command", "unknown", "too-much", "answer")
    ),
)
"""One type for each `RemoteError.kind`. The text comes from the error."""


def node_findings(survey: Survey, wish: RecoverOptions) -> list[Finding]:
    """Report why a node cannot be reached, or else what is wrong with its runtime and its containers."""
    found: list[Finding] = []
    for node in survey.nodes:
        if node.reachable:
            found += _reachable_findings(survey, node)
            continue
        problem = node.problem or Problem("unreachable", _("{node} cannot be reached", node=node.name))
        severity = Severity.INFO if node.name in wish.dead else Severity.ERROR
        failure = type_of(problem.kind).variant("{problem}", severity=severity)
        found.append(failure.on(node.name, problem=problem.message, advice=problem.hint or ""))
    return found


RUNTIME_DOWN = FindingType(
    "no-engine",
    Severity.ERROR,
    N_("{node}: `{cli}` is not responding: {problem}"),
    check="engine",
    degrades=False,
    headline=True,
)

_LAUNCHER_FAILS = RUNTIME_DOWN.variant(
    N_("{node}: {unit} does not start: {error}"), N_("fix that error, then run `{start}` and `{recover}`")
)

_LAUNCHER_MASKED = RUNTIME_DOWN.variant(N_("{node}: the unit {unit} is masked"), N_("run `{start}` and `{recover}`"))


def launcher_findings(survey: Survey, node: NodeFacts) -> Iterator[Finding]:
    """Report a kubelet or container engine that cannot be started, with its own error."""
    launcher = node.launcher
    if launcher is None or not launcher.is_broken:
        return
    masked = launcher.state == "masked"
    runs_pods = kind_of(survey.fleet, node.host) == "static-pod" and launcher.unit in ENGINE_UNITS["static-pod"]
    start = OnHost(survey.fleet, node.host, manual.start_unit(launcher.unit, masked=masked, with_kubelet=runs_pods))
    status = OnHost(survey.fleet, node.host, f"systemctl status {quote(launcher.unit)}")
    error = launcher.error or _("see `{command}`", command=status)
    yield (_LAUNCHER_MASKED if masked else _LAUNCHER_FAILS).on(node.name, unit=launcher.unit, error=error, start=start)


def runtime_finding(survey: Survey, node: NodeFacts) -> Finding:
    """Return the finding for a reachable node whose container runtime does not respond."""
    for failure in launcher_findings(survey, node):
        return failure
    problem = without_host(node.name, node.cli_problem.message) if node.cli_problem else _("no answer")
    cli = runtime_of(survey.fleet, node.host).cli
    if kind_of(survey.fleet, node.host) == "static-pod" and node.launcher is not None:
        cli = node.launcher.unit  # the kubelet's engine, for which `ctr` may not be the client
    return RUNTIME_DOWN.on(node.name, cli=cli, problem=problem, advice=engine_advice(survey, node))


NO_INSTANCE = FindingType(
    "no-container", Severity.WARNING, N_("{node} has no etcd {noun}"), check="engine", degrades=False
)

WAL_CORRUPT = FindingType(
    "log-unsound",
    Severity.WARNING,
    N_("{node}'s WAL is corrupt: {problem}. It cannot be the survivor, and its data is not deleted"),
    degrades=False,
)

UNTRACKED_INSTANCE = FindingType(
    "unseen-container",
    Severity.INFO,
    N_("{node}: {instance} is running, but the container runtime crashed and reports it as stopped"),
    N_("a reboot fixes this: reboot one host at a time, while the others are healthy"),
)


def _reachable_findings(survey: Survey, node: NodeFacts) -> list[Finding]:
    found: list[Finding] = []
    name = own_name(survey, node)
    if node.cli_version is None:
        found.append(runtime_finding(survey, node))
    elif own_container(survey, node) is None and not node.up and not node.unidentified:  # `up` may be an open run's
        advice = no_container(survey, node, needed=node.log is not None)
        found.append(NO_INSTANCE.on(node.name, noun=noun_for(survey, node), advice=advice))
    if node.log_problem is not None and node.log_problem.kind == "corrupt" and not node.damage:
        found.append(WAL_CORRUPT.on(node.name, problem=node.log_problem.message))
    found += [
        UNTRACKED_INSTANCE.on(node.name, instance=called(survey, node, each)) for each in node.containers if each.unseen
    ]
    return found + [_container_finding(survey, node, each) for each in node.containers if _dangerous(each, name)]


def _dangerous(container: Container, name: str) -> bool:
    """Return whether a container that is not ours could start with --force-new-cluster, or under another name."""
    forced = container.forced and container.role is None and not container.lies_aside
    return forced or (container.name != name and container.role is None and container.armed)


FORCE_FLAG = FindingType(
    "force-flag",
    Severity.WARNING,
    N_("{node}: {instance} has --force-new-cluster set, so its next start removes every other member"),
    N_("`{recover}` removes the flag"),
    check="autostart",
    fixed_in_passing=True,
)


def _to_remove(survey: Survey, node: NodeFacts, name: str, *, armed: bool = False) -> str:
    line = OnHost(survey.fleet, node.host, manual.remove(hand_of(survey.fleet, node), name, armed=armed))
    if kind_of(survey.fleet, node.host) == "systemd":
        return _("run `{command}` and delete the unit's file", command=line)
    return f"`{line}`"


def _force_finding(survey: Survey, node: NodeFacts, container: Container) -> Finding:
    name, advice = container.name, None
    # We never remove a foreign container beside a healthy member: only the operator knows what it is for.
    if node.healthy and name != own_name(survey, node) and container is not renamed(survey, node):
        is_moved_out = kind_of(survey.fleet, node.host) == "static-pod" and not container.armed
        remove = _to_remove(survey, node, name, armed=not is_moved_out)
        advice = suggest("check that nothing needs it, then {remove}", remove=remove)
    severity = Severity.ERROR if container.restart_policy not in ("no", "") else Severity.WARNING
    return FORCE_FLAG.on(node.name, severity=severity, instance=called(survey, node, container), advice=advice)


RENAMED_INSTANCE = FindingType(
    "renamed-container",
    Severity.WARNING,
    N_("{node}: its etcd {noun} is called {container}, and there is no {name}"),
    # Its restart policy is all that brings etcd back on this node, so the advice must not take that away.
    N_("leave it as it is: `{recover}` renames it back to {name}"),
    check="autostart",
    fixed_in_passing=True,
)


def _container_finding(survey: Survey, node: NodeFacts, container: Container) -> Finding:
    name, advice = own_name(survey, node), None
    if container.forced:
        return _force_finding(survey, node, container)
    if container is not own_container(survey, node):
        return _second_finding(survey, node, container, name)
    if node.healthy and container is not renamed(survey, node) and kind_of(survey.fleet, node.host) != "systemd":
        hand = runtime_of(survey.fleet, node.host).hand
        rename = OnHost(survey.fleet, node.host, manual.rename(hand, (container.name, name)))
        advice = suggest("`{command}` (this does not interrupt etcd)", command=rename)
    return RENAMED_INSTANCE.on(
        node.name, noun=noun_for(survey, node), container=container.name, name=name, advice=advice
    )


SECOND_INSTANCE = FindingType(
    "second-container",
    Severity.WARNING,
    N_(
        "{node}: {instance} has restart policy {policy}, so after a reboot it and {name} would both run on one data "
        "directory"
    ),
    "`{command}`",
    check="autostart",
)

SECOND_INSTANCE_RUNS = SECOND_INSTANCE.variant(
    N_("{node}: {instance} and {name} are both running on one data directory")
)

SECOND_INSTANCE_SERVES = SECOND_INSTANCE.variant(
    N_("{node}: etcd runs in {instance}, while {name}, which uses the same data directory, is stopped"),
    N_("`{command}` (this does not interrupt etcd)"),
)

_SECOND_MANIFEST_SERVES = SECOND_INSTANCE.variant(SECOND_INSTANCE_SERVES.message)

_SECOND_UNIT_SERVES = SECOND_INSTANCE.variant(
    SECOND_INSTANCE_SERVES.message,
    N_('run `{command}`, and set unit = "{other}" in the [[hosts]] table of {node} in hosts.toml'),
)


def _second_finding(survey: Survey, node: NodeFacts, container: Container, name: str) -> Finding:
    """Return the finding for a second etcd container that runs, or would start, beside the node's own."""
    hand, other = runtime_of(survey.fleet, node.host).hand, container.name
    runtime = kind_of(survey.fleet, node.host)
    standing = named_container(survey, node)
    shared = standing is not None and standing.data_path == container.data_path and container.running
    if runtime == "static-pod" and standing is not None and standing.restart_policy == "no":
        # Its own manifest was moved out, so without the second one the host would have no etcd.
        kind, fix = _SECOND_MANIFEST_SERVES, manual.rename(hand, (other, name))
    elif standing is not None and shared and node.healthy and standing.state != "running":
        # The second instance is the healthy member, and stopping it could cost the quorum.
        if runtime == "systemd":  # a unit cannot be renamed
            kind, fix = _SECOND_UNIT_SERVES, manual.set_autostart(hand, name, on=False)
        else:
            kind, fix = SECOND_INSTANCE_SERVES, manual.rename(hand, (name, f"{name}-unused"), (other, name))
    elif shared:
        kind, fix = SECOND_INSTANCE_RUNS, manual.stop(hand, other, for_good=True)
    else:
        kind, fix = SECOND_INSTANCE, manual.set_autostart(hand, other, on=False)
    return kind.on(
        node.name,
        instance=called(survey, node, container),
        policy=container.restart_policy,
        name=name,
        other=other,
        command=OnHost(survey.fleet, node.host, fix),
    )


LEFTOVER_OF_RUN = FindingType(
    "leftover-container",
    Severity.WARNING,
    N_("{node}: temporary {instance} was left behind by run {owner}"),
    N_("`{recover}` removes it and starts the node's original etcd"),
    check="autostart",
    needs_repair=True,
    fixed_in_passing=True,
)


def leftover_findings(survey: Survey, run: str | None) -> list[Finding]:
    """Report temporary containers of any run other than `run`, which is the open one."""
    return [
        LEFTOVER_OF_RUN.on(node.name, instance=called(survey, node, left), owner=left.made_by)
        for node in survey.nodes
        for left in leftovers(node, run)
    ]


WRAPPED, WHICH, UNWRITABLE, WAL_APART = "wrapped", "which-container", "unwritable", "wal-apart"

OTHER_RUNTIME = "other-runtime"
"""The code for an etcd that another runtime runs than the inventory says, or an unsupported one."""


def unmanageable_findings(survey: Survey) -> list[Finding]:
    """Report everything that keeps us from stopping, starting or moving a node's etcd."""
    found = manager_findings(survey)
    for node in survey.nodes:
        if node.reachable:
            found += _managers_unknown(survey, node)
            found += [
                *other_runtime(survey, node),
                *forbidden(survey, node),
                *in_container(survey, node),
                *hidden_data_findings(survey, node),
                *wrapped(survey, node),
            ]
            found += [*ambiguous_instance_findings(survey, node), *_wal_apart(survey, node)]
    return found


WRONG_RUNTIME = FindingType(
    OTHER_RUNTIME,
    Severity.ERROR,
    N_("{node}: its etcd is run by {running}, but the inventory says {runtime}"),
    N_('set runtime = "{running}" in the [[hosts]] table of {node} in hosts.toml'),
    check="engine",
)

UNSUPPORTED_RUNTIME = WRONG_RUNTIME.variant(
    N_(
        '{node}: runtime = "{runtime}" in hosts.toml is not supported. This version can stop and start etcd only '
        "with {supported}"
    ),
    N_(
        "read-only commands still work (`fleetrecover survey`, `diagnose`, `inspect`); if a supported runtime runs "
        "etcd there, set that one"
    ),
)


def other_runtime(survey: Survey, node: NodeFacts) -> Iterator[Finding]:
    """Report a runtime in the inventory that does not run the node's etcd, or that we do not support."""
    runtime = kind_of(survey.fleet, node.host)
    running = next((each.name for each in node.starters if each.kind is SupervisorKind.ENGINE), None)
    same = (runtime, posixpath.basename(runtime_of(survey.fleet, node.host).cli))  # podman and docker are one kind
    # The running etcd may be one of our own containers, which podman runs on a CRI-O host.
    if running not in (None, *same) and all(each.role is not None and not each.running for each in node.containers):
        yield WRONG_RUNTIME.on(node.name, severity=_severity(node), running=running, runtime=runtime)
    if runtime not in KINDS:
        yield UNSUPPORTED_RUNTIME.on(node.name, severity=_severity(node), runtime=runtime, supported=", ".join(KINDS))


UNSUPPORTED_SETUP = FindingType(
    "unsupported-setup",
    Severity.ERROR,
    UNSUPPORTED_ENGINE,
    N_('set runtime = "static-pod" under [etcd] in hosts.toml'),
    check="engine",
    degrades=False,
    headline=True,
)

_STATEFUL_SET = UNSUPPORTED_SETUP.variant(
    N_("{node} runs etcd as a StatefulSet inside Kubernetes, which fleetrecover does not support"), ""
)


def unsupported_findings(survey: Survey) -> Iterator[Finding]:
    """Report the first host whose etcd is run by Kubernetes in a way that cannot be recovered with this inventory."""
    # Beside a control plane, or any trace of a member, a StatefulSet is only one of the cluster's workloads.
    has_member = any(node.containers or node.has_member or node.api_server for node in survey.nodes)
    for node in survey.nodes:
        if kind_of(survey.fleet, node.host) != "static-pod" and _has_static_pod(survey, node):
            yield UNSUPPORTED_SETUP.on(node.name)
            return
        if node.pod_setup is PodSetup.STATEFUL_SET and not has_member and not runs_of(survey):
            yield _STATEFUL_SET.on(node.name)
            return


def _has_static_pod(survey: Survey, node: NodeFacts) -> bool:
    own = own_container(survey, node)
    if own is not None:
        return _of_kubelet(own)
    if any(each.kind is SupervisorKind.ENGINE and each.name == "static-pod" for each in node.starters):
        return False  # `other_runtime` reports a pod that runs
    return node.pod_setup in (PodSetup.STATIC_POD, PodSetup.UNSUPPORTED_ENGINE)


def _of_kubelet(container: Container) -> bool:
    return any(manager.code == "kubelet" for manager in managers_of(container, ()))


SUPERVISORS_UNKNOWN = FindingType(
    "managers-unknown",
    Severity.WARNING,
    N_("{node}: cannot check whether a systemd unit or cron starts etcd: {problem}"),
    N_("check by hand before a recovery: `{units}`, `{cron}`"),
    check="managers",
)


def _managers_unknown(survey: Survey, node: NodeFacts) -> Iterator[Finding]:
    """Report that the probe for supervisors failed, which must not be taken to mean that there are none."""
    if node.starters_problem is not None:
        yield SUPERVISORS_UNKNOWN.on(
            node.name,
            severity=Severity.INFO if node.healthy else Severity.WARNING,
            problem=node.starters_problem.message,
            units=OnHost(survey.fleet, node.host, "systemctl list-units '*etcd*'"),
            cron=OnHost(survey.fleet, node.host, "grep -r etcd /etc/cron*"),
        )


def _severity(node: NodeFacts) -> Severity:
    return Severity.INFO if node.healthy else Severity.ERROR


DATA_UNREADABLE = FindingType(FORBIDDEN, Severity.ERROR, "{node}: {problem}", check="login")

DATA_UNWRITABLE = FindingType(
    UNWRITABLE,
    Severity.ERROR,
    N_("{node}: the login user {who} may not write in {directory}, so data cannot be backed up or moved there"),
    check="login",
)
"""Raised by `planning.guards` and `checks.login`: it matters only to a command that would write."""


def forbidden(survey: Survey, node: NodeFacts) -> Iterator[Finding]:
    """Report that the login user may not read a node's data."""
    problem = node.log_problem
    if problem is not None and problem.kind == FORBIDDEN:
        yield DATA_UNREADABLE.on(
            node.name, severity=_severity(node), problem=problem.message, advice=problem.hint or ""
        )


DATA_IN_CONTAINER = FindingType(
    IN_CONTAINER,
    Severity.ERROR,
    N_("{node}: the data of {instance} ({where}) is in no mount, so removing the container deletes it"),
    N_(
        "do not stop or remove it before `{copy}` has copied the data to DIR on the node. Then run etcd with DIR as "
        "a volume"
    ),
    check="engine",
)


_DATA_NOT_FOUND = DATA_IN_CONTAINER.variant(
    N_("{node}: no etcd process was found in {instance}, and only its start script knows the data directory"),
    N_("start it, or set ETCD_DATA_DIR in its environment to the directory that the script uses"),
)


def _hides_data_directory(container: Container) -> bool:
    """Return whether the data directory is only etcd's default, because a stopped script's settings cannot be read."""
    config = container.config
    return config is not None and config.scripted and "data-dir" not in config.given and container.state != "running"


def in_container(survey: Survey, node: NodeFacts) -> Iterator[Finding]:
    """Report a data directory that is not a mount, so that removing the container would delete it."""
    container = own_container(survey, node)
    if container is None or not container.inside:
        return
    instance = called(survey, node, container)
    if _hides_data_directory(container):
        yield _DATA_NOT_FOUND.on(node.name, severity=_severity(node), instance=instance)
        return
    yield DATA_IN_CONTAINER.on(
        node.name,
        severity=_severity(node),
        instance=instance,
        where=container.inside,
        copy=to_copy_out(survey, node, container),
    )


WRAPPER_SCRIPT = FindingType(
    WRAPPED,
    Severity.ERROR,
    N_(
        "{node}: the command {script} of {instance} does not start etcd itself, and the script's effect on the data "
        "is unknown"
    ),
    N_("to let `{recover}` stop and start it, recreate the {noun} with the entrypoint `{command}`"),
    check="engine",
)


_INSIDE_RANCHER = WRAPPER_SCRIPT.variant(
    N_("{node}: etcd runs inside Rancher's {instance}, which fleetrecover never stops or starts"), ""
)


def wrapped(survey: Survey, node: NodeFacts) -> Iterator[Finding]:
    """Report an etcd that is started by a script, whose effect on the data we cannot know."""
    container = own_container(survey, node)
    if container is None or container.config is None or not container.config.scripted:
        return
    if is_rancher(container.spec):
        instance, steps = called(survey, node, container), rancher_advice(survey, node, container)
        yield _INSIDE_RANCHER.on(node.name, severity=_severity(node), instance=instance, advice=steps)
        return
    config, advice = container.config, None
    # etcd refuses a flag whose variable is set too, so only the settings that the container's environment lacks are given.
    flags = [f"--{name}={config.given[name]}" for name in config.flags if _NEEDED_FLAG.fullmatch(name)]
    if container.inside:
        advice = ""  # a new container would start without the data; `in_container` has the advice
    elif not container.running and node.log is not None and not node.damage and not current_error(node):
        start = OnHost(survey.fleet, node.host, manual.start(runtime_of(survey.fleet, node.host).hand, container.name))
        advice = suggest("if the script is safe to run on the existing data: `{start}`", start=start)
    yield WRAPPER_SCRIPT.on(
        node.name,
        severity=_severity(node),
        script=repr(config.opaque),
        instance=called(survey, node, container),
        noun=noun_for(survey, node),
        command=join(["etcd", *flags]),
        advice=advice,
    )


_NEEDED_FLAG = re.compile(
    r"name|data-dir|wal-dir|initial-cluster|quota-backend-bytes|.*-urls|.*(?:cert|key|ca)-file|.*cert-auth|.*auto-tls"
)
"""A script also exports `ETCD_` variables of its own, which are no flags of etcd."""

AMBIGUOUS_INSTANCE = FindingType(
    WHICH,
    Severity.ERROR,
    N_("{node} has no {noun} {wanted}, and each of these could be its etcd: {candidates}"),
    N_('choose one: set {key} = "NAME" in the [[hosts]] table of {node} in hosts.toml'),
    check="engine",
)


_UNIDENTIFIED_INSTANCE = AMBIGUOUS_INSTANCE.variant(
    N_("{node} has no {noun} {wanted}, and nothing shows whether this etcd is the cluster's: {candidates}"),
    N_('if it is, set {key} = "NAME" in the [[hosts]] table of {node} in hosts.toml. Otherwise {otherwise}'),
)


def ambiguous_instance_findings(survey: Survey, node: NodeFacts) -> Iterator[Finding]:
    """Report the instances that could be the node's etcd, if none is shown to be."""
    candidates = ambiguous_instances(survey.fleet, node)
    if not candidates:
        return
    wanted = wanted_name(survey.fleet, node)
    key = "unit" if named_by_unit(survey.fleet, node.host) else "container"
    if node.data is None:  # a candidate has the directory that the member would get
        otherwise = _("create {wanted} again, so that its data directory is known", wanted=wanted)
    else:
        otherwise = _('set {key} = "{wanted}" there', key=key, wanted=wanted)
    yield (AMBIGUOUS_INSTANCE if len(candidates) > 1 else _UNIDENTIFIED_INSTANCE).on(
        node.name,
        severity=_severity(node),
        noun=noun_for(survey, node),
        wanted=wanted,
        candidates=joined(
            ", ", (formatted("{} ({})", each.name, each.data_path or _("data not known")) for each in candidates)
        ),
        key=key,
        otherwise=otherwise,
    )


SEPARATE_WAL = FindingType(
    WAL_APART,
    Severity.INFO,
    N_("{node}: etcd has a separate WAL directory, {path}, which is read, backed up and moved with the data"),
    check="engine",
)


def _wal_apart(survey: Survey, node: NodeFacts) -> Iterator[Finding]:
    container = own_container(survey, node)
    if container is not None and container.wal_path:
        yield SEPARATE_WAL.on(node.name, path=container.wal_path)


REMOVED_ON_STOP = FindingType(
    "auto-remove",
    Severity.ERROR,
    N_("{node}: container {name} was started with --rm, so stopping it deletes it and it could not be restored"),
    N_(
        "`fleetrecover run-config {node} --container {name}` prints its command. Remove --rm from it, stop whatever "
        "starts the container (a unit, a script), run `{stop}`, and run the edited command on the node. Then run the "
        "same command again"
    ),
    check="engine",
    forbids=("reset", "repair"),
)


def auto_remove(survey: Survey, node: NodeFacts) -> Iterator[Finding]:
    """Report each etcd container that a stop would destroy and that no unit recreates."""
    for container in node.containers:
        if container.role is None and container.vanishes and not recreated_by_unit(node, container):
            stop = OnHost(
                survey.fleet, node.host, manual.stop(runtime_of(survey.fleet, node.host).hand, container.name)
            )
            # Only a reset would stop a healthy member, and there is no reset while a member is healthy.
            yield REMOVED_ON_STOP.on(node.name, severity=_severity(node), name=container.name, stop=stop)


LEFTOVER_INSTANCE = LEFTOVER_OF_RUN.variant(
    N_("{node}: {instance} ({state}) is left over from an earlier attempt"),
    N_("keep it until the cluster is healthy, then {remove}"),
    severity=Severity.INFO,
)

LEFTOVER_HELPER = LEFTOVER_INSTANCE.variant(
    N_("{node}: container {helper} ({state}) is left over from a snapshot or a restore"),
    N_("{remove} when nothing uses it"),
)

LEFTOVER_TRIAL = FindingType(
    "leftover-trial",
    Severity.INFO,
    N_("{node}: an interrupted trial left {path} ({size:,.0f} MB)"),
    N_("the next `fleetrecover diagnose --trial` removes it"),
)


def stray_container_findings(survey: Survey, node: NodeFacts) -> Iterator[Finding]:
    """Report harmless leftovers: stopped etcd containers, helper containers and the directories of trials."""
    name = own_name(survey, node)
    for container in node.containers:
        stray = container.role is None and container.name != name and container.kept_name is None
        if stray and not container.armed and not container.forced:
            instance = called(survey, node, container)
            yield LEFTOVER_INSTANCE.on(
                node.name, instance=instance, state=container.state, remove=_to_remove(survey, node, container.name)
            )
    for helper, state in node.helpers:
        if helper != "etcd-rolling-snapshots":  # RKE keeps this one on purpose
            yield LEFTOVER_HELPER.on(node.name, helper=helper, state=state, remove=_to_remove(survey, node, helper))
    for run in runs_of(survey):
        if run.is_trial and (keep := run.dir_on(node.name)) is not None:
            yield LEFTOVER_TRIAL.on(node.name, path=keep.path, size=keep.bytes / 1e6)


NO_RESTART_POLICY = FindingType(
    "no-restart-policy",
    Severity.WARNING,
    N_("{node}: {instance} has no restart policy, so etcd will not start after a reboot"),
    N_("`{command}`, unless something else starts it"),
    check="autostart",
    degrades=False,
)


def restart_policy_findings(survey: Survey, node: NodeFacts) -> Iterator[Finding]:
    """Report a running etcd that would not come back after a reboot."""
    own = named_container(survey, node)
    if own is None or own.role is not None or not own.running or own.restart_policy not in ("no", ""):
        return
    if _of_kubelet(own):
        return  # with a policy, Docker and the kubelet would both restart it
    # An open run has removed the policy on purpose, and a unit (as with a quadlet) needs none.
    if not any(True for _ in node.open_keeps()) and not recreated_by_unit(node, own):
        hand = runtime_of(survey.fleet, node.host).hand
        command = OnHost(survey.fleet, node.host, manual.set_autostart(hand, own.name, on=True))
        yield NO_RESTART_POLICY.on(node.name, instance=called(survey, node, own), command=command)


CRASH_LOOP = FindingType(
    "crash-loop",
    Severity.WARNING,
    N_("{node}: {instance} is crash-looping{exit_code}"),
    N_("`{logs}` shows why"),
    check="autostart",
)


CRASH_LOOP_WITH_ERROR = CRASH_LOOP.variant(N_("{node}: {instance} exits{exit_code}: {error}"), "")


def crash_findings(survey: Survey, node: NodeFacts) -> Iterator[Finding]:
    """Report an etcd that is crash-looping, or that has exited with a fatal error."""
    if node.launcher is not None and node.launcher.is_broken:
        return  # etcd's log is from before the kubelet failed
    own, error = (
        own_of(survey.fleet, node),
        "" if node.damage else current_error(node),
    )  # the damage's finding quotes it
    if own is not None and (own.state == "restarting" or error):
        code = _(" (exit code {exit_code})", exit_code=own.exit_code) if own.exit_code else ""
        logs = OnHost(survey.fleet, node.host, hand_of(survey.fleet, node).logs(own.name))
        yield (CRASH_LOOP_WITH_ERROR if error else CRASH_LOOP).on(
            node.name, instance=called(survey, node, own), exit_code=code, error=error, logs=logs
        )


RULES: tuple[Rule, ...] = (unsupported_findings, unmanageable_findings, stand_in_findings)
