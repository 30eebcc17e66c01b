"""Findings about a node's container runtime and its etcd instances.

Some of them say why we must not stop, start or move a node's etcd. `planning.guards` refuses a plan that would touch
such a node. For a healthy node they are only notes, because no plan touches it.
"""

import posixpath
import re
from collections.abc import Iterator
from functools import partial

from fleetrecover.cluster.instances import (
    configured_instance_name,
    container_with_proper_name,
    describe_instance,
    find_ambiguous_instances,
    find_leftover_containers,
    find_renamed_instance,
    instance_noun_for,
    own_container,
    own_container_in_fleet,
    own_instance_name,
)
from fleetrecover.cluster.obstacles import unresolved_exit_error
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.cluster.runs import is_left_by_idle_restore, list_runs
from fleetrecover.cluster.supervisors import find_unsupported_pod, is_managed_by_kubelet, is_recreated_by_blockable_unit
from fleetrecover.diagnosis.advice import (
    format_copy_data_out_line,
    missing_instance_advice,
    node_permission_advice,
    runtime_down_advice,
)
from fleetrecover.diagnosis.finding import Finding, FindingType, Rule, Severity, finding_type_of
from fleetrecover.diagnosis.result import RETURNED
from fleetrecover.diagnosis.rules.certificates import kubeadm_expiry_finding
from fleetrecover.diagnosis.rules.disks import data_hidden_by_mount_findings
from fleetrecover.diagnosis.rules.rancher_container import rancher_advice, temporary_rancher_etcd_findings
from fleetrecover.diagnosis.rules.reachability import HOST_NOT_MEMBER, is_about_silent_host
from fleetrecover.diagnosis.rules.supervisors import supervisor_findings
from fleetrecover.diagnosis.suggestions import OnHost, then_recover
from fleetrecover.errors import strip_host_prefix
from fleetrecover.facts import (
    FORBIDDEN,
    IN_CONTAINER,
    UNKNOWN_DATA_DIR,
    Container,
    NodeFacts,
    PodSetup,
    Problem,
    SupervisorKind,
    Survey,
)
from fleetrecover.language import N_, Local, Ours, Typed, _, format_commands, format_text, join_text
from fleetrecover.language.commands import inline_if_short
from fleetrecover.next_steps import then_again
from fleetrecover.runtime import (
    ENGINE_UNITS,
    KINDS,
    UNSUPPORTED_ENGINE,
    is_rancher,
    manual,
    manual_commands_of,
    runtime_name_of,
    runtime_of,
    uses_systemd_unit,
)
from fleetrecover.shell.causes import KUBELET_CONFIG
from fleetrecover.shell.syntax import join, quote
from fleetrecover.shell.trial import CHECK_TRIAL


def _explains_lack_of_access(survey: Survey, lack: Finding, other: Finding) -> bool:
    """The warning about a host that is off, and is no member, quotes its error."""
    return other.node == lack.node and other.code == HOST_NOT_MEMBER.code and is_about_silent_host(survey, lack)


_lack_of_access = partial(FindingType, lacks_access=True, symptom_of=_explains_lack_of_access)

_LOGIN_ERRORS = {
    "unreachable": N_("no SSH connection to a host could be made"),
    "not-ready": N_("a host responds, but no command could be started there"),
    "login": N_("a host has refused the SSH login"),
    "host-key": N_("a host key is unknown, changed or revoked"),
    "sudo": N_("sudo has refused the login user, or hangs"),
}
_COMMAND_ERRORS = {
    "remote": N_("the communication with a host has failed"),
    "command": N_("a command on a host has failed"),
    "unknown": N_("a command timed out or lost its connection, and may have run"),
    "too-much": N_("a command's output exceeded the limit on its size or time"),
    "answer": N_("a command's output could not be parsed"),
}
CONNECTION_ERRORS = tuple(
    _lack_of_access(kind, Severity.ERROR, "{problem}", check="login", degrades=kind in _COMMAND_ERRORS, meaning=meaning)
    for kind, meaning in (_LOGIN_ERRORS | _COMMAND_ERRORS).items()
)
"""One type for each `RemoteError.kind`. Each registers its code for `finding_type_of`. The text comes from the error."""


def connection_and_runtime_findings(survey: Survey, options: RecoverOptions) -> list[Finding]:
    """Report why a node cannot be reached, or else what is wrong with its runtime and its containers."""
    found: list[Finding] = []
    for node in survey.nodes:
        if node.reachable:
            found += _reachable_node_findings(survey, node)
            continue
        problem = node.problem or Problem("unreachable", _("{node} cannot be reached", node=node.name))
        severity = Severity.INFO if node.name in options.dead else Severity.ERROR
        failure = finding_type_of(problem.kind).with_wording("{problem}", severity=severity)
        found.append(failure.build_finding(node.name, problem=problem.message, advice=problem.hint or ""))
    return found


RUNTIME_DOWN = _lack_of_access(
    "no-engine",
    Severity.ERROR,
    N_("{node}: `{cli}` is not responding: {problem}"),
    check="engine",
    degrades=False,
    headline=True,
)

_ANSWER_OVER_LIMIT = RUNTIME_DOWN.with_wording(N_("{node} responds, but its etcd could not be looked up: {problem}"))

_LAUNCHER_FAILS = RUNTIME_DOWN.with_wording(
    N_("{node}: {unit} does not start: {error}"), then_recover(N_("fix that error, then run `{start}`"))
)

_LAUNCHER_MASKED = RUNTIME_DOWN.with_wording(N_("{node}: the unit {unit} is masked"), then_recover(N_("run `{start}`")))


def broken_launcher_findings(survey: Survey, node: NodeFacts) -> Iterator[Finding]:
    """Report a kubelet or container engine that cannot be started, with its own error."""
    launcher = node.launcher
    if launcher is None or not launcher.is_broken:
        return
    masked = launcher.state == "masked"
    # With an expired kubeconfig, the kubelet looks for the one of its bootstrap, which kubeadm has deleted.
    has_expired = any(each.path == KUBELET_CONFIG for each in node.kubeadm_certificates)
    if has_expired and not masked and "bootstrap" in launcher.error:
        yield kubeadm_expiry_finding(survey, node)
        return
    runs_pods = runtime_name_of(survey.fleet, node.host) == "static-pod" and launcher.unit in ENGINE_UNITS["static-pod"]
    start = OnHost(survey.fleet, node.host, manual.start_unit(launcher.unit, masked=masked, with_kubelet=runs_pods))
    status = OnHost(survey.fleet, node.host, f"systemctl status {quote(launcher.unit)}")
    error = launcher.error or _("see `{command}`", command=status)
    yield (_LAUNCHER_MASKED if masked else _LAUNCHER_FAILS).build_finding(
        node.name, unit=launcher.unit, error=error, start=start
    )


_KUBELET_CHANGED = FindingType(
    "kubelet-changed",
    Severity.ERROR,
    N_("{node}: stopping etcd takes a restart of the kubelet, which might not start again: {change}"),
    then_again(
        N_("check the kubelet's settings, then restart it, which may fail but leaves etcd running: `{restart}`")
    ),
)


def changed_kubelet_findings(survey: Survey, node: NodeFacts) -> Iterator[Finding]:
    """Report a kubelet that the fence of a serving member would stop, and that has changed since its start."""
    if node.kubelet_change:
        restart = OnHost(survey.fleet, node.host, manual.restart_unit("kubelet"))
        yield _KUBELET_CHANGED.build_finding(node.name, change=node.kubelet_change, restart=restart)


def runtime_down_finding(survey: Survey, node: NodeFacts) -> Finding:
    """Return the finding for a reachable node whose container runtime does not respond."""
    for failure in broken_launcher_findings(survey, node):
        return failure
    problem = strip_host_prefix(node.name, node.cli_problem.message) if node.cli_problem else _("no answer")
    cli = runtime_of(survey.fleet, node.host).cli
    if runtime_name_of(survey.fleet, node.host) == "static-pod" and node.launcher is not None:
        cli = node.launcher.unit  # the kubelet's engine, for which `ctr` may not be the client
    finding_type = _ANSWER_OVER_LIMIT if node.is_answer_over_limit else RUNTIME_DOWN
    return finding_type.build_finding(
        node.name, cli=cli, problem=problem, advice=then_again(runtime_down_advice(survey, node))
    )


_NAME_TAKEN = FindingType(
    "name-taken",
    Severity.ERROR,
    N_("{node}: the container {name} is not recognized as an etcd, and has the name that the member needs"),
    then_again(N_("run `{rename}`")),
    check="engine",
    degrades=False,
    waits=True,
)


def taken_name_findings(survey: Survey, node: NodeFacts) -> Iterator[Finding]:
    """Report a container that would keep the member from getting its name, which a run finds out only at the start."""
    name = node.taken_name
    if name and node.is_accessible and name == own_instance_name(survey, node):
        rename = manual.rename_instances_command(
            runtime_of(survey.fleet, node.host).manual_commands, (name, f"other-{name}")
        )
        yield _NAME_TAKEN.build_finding(node.name, name=name, rename=OnHost(survey.fleet, node.host, rename))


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


def _reachable_node_findings(survey: Survey, node: NodeFacts) -> list[Finding]:
    found: list[Finding] = []
    name = own_instance_name(survey, node)
    if node.cli_version is None:
        found.append(runtime_down_finding(survey, node))
    # A running container may be an open run's.
    elif own_container(survey, node) is None and not node.running_containers and not node.unidentified:
        advice = missing_instance_advice(survey, node, needed=node.log is not None)
        found.append(NO_INSTANCE.build_finding(node.name, noun=instance_noun_for(survey, node), advice=advice))
    if node.log_problem is not None and node.log_problem.kind == "corrupt" and not node.damage:
        found.append(WAL_CORRUPT.build_finding(node.name, problem=node.log_problem.message))
    found += [
        UNTRACKED_INSTANCE.build_finding(node.name, instance=describe_instance(survey, node, each))
        for each in node.containers
        if each.unseen
    ]
    return found + [
        _unsafe_container_finding(survey, node, each) for each in node.containers if _is_forced_or_misnamed(each, name)
    ]


def _is_forced_or_misnamed(container: Container, name: str) -> bool:
    """Return whether a container that is not ours could start with --force-new-cluster, or under another name."""
    forced = container.forced and container.role is None and not container.is_inactive_backup
    return forced or (container.name != name and container.role is None and container.runs_or_autostarts)


FORCE_FLAG = FindingType(
    "force-flag",
    Severity.WARNING,
    N_("{node}: {instance} has --force-new-cluster set, so its next start removes every other member"),
    N_("`{recover}` removes the flag"),
    check="autostart",
    fixed_in_passing=True,
)


def _remove_instance_advice(survey: Survey, node: NodeFacts, name: str, *, armed: bool = False) -> str:
    line = OnHost(
        survey.fleet,
        node.host,
        manual.remove_instance_command(manual_commands_of(survey.fleet, node), name, has_autostart=armed),
    )
    if runtime_name_of(survey.fleet, node.host) == "systemd":
        return _("run `{command}` and delete the unit's file", command=line)
    return format_commands(Local(line))


def _force_new_cluster_finding(survey: Survey, node: NodeFacts, container: Container) -> Finding:
    name, advice = container.name, None
    # We never remove a foreign container beside a healthy member: only the operator knows what it is for.
    if (
        node.is_healthy
        and name != own_instance_name(survey, node)
        and container is not find_renamed_instance(survey, node)
    ):
        is_moved_out = runtime_name_of(survey.fleet, node.host) == "static-pod" and not container.runs_or_autostarts
        remove = _remove_instance_advice(survey, node, name, armed=not is_moved_out)
        advice = _("check that nothing needs it, then {remove}", remove=remove)
    severity = Severity.ERROR if container.restart_policy not in ("no", "") else Severity.WARNING
    return FORCE_FLAG.build_finding(
        node.name, severity=severity, instance=describe_instance(survey, node, container), advice=advice
    )


RENAMED_INSTANCE = FindingType(
    "renamed-container",
    Severity.WARNING,
    N_("{node}: its etcd {noun} is called {container}, and there is no {name}"),
    # Its restart policy is all that brings etcd back on this node, so the advice must not take that away.
    N_("leave it as it is: `{recover}` renames it back to {name}"),
    check="autostart",
    fixed_in_passing=True,
)


def _unsafe_container_finding(survey: Survey, node: NodeFacts, container: Container) -> Finding:
    name, advice = own_instance_name(survey, node), None
    if container.forced:
        return _force_new_cluster_finding(survey, node, container)
    if container is not own_container(survey, node):
        return _second_instance_finding(survey, node, container, name)
    if (
        node.is_healthy
        and container is not find_renamed_instance(survey, node)
        and runtime_name_of(survey.fleet, node.host) != "systemd"
    ):
        manual_commands = runtime_of(survey.fleet, node.host).manual_commands
        rename = OnHost(
            survey.fleet, node.host, manual.rename_instances_command(manual_commands, (container.name, name))
        )
        advice = _("`{command}` (this does not interrupt etcd)", command=rename)
    return RENAMED_INSTANCE.build_finding(
        node.name, noun=instance_noun_for(survey, node), container=container.name, name=name, advice=advice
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

SECOND_INSTANCE_RUNS = SECOND_INSTANCE.with_wording(
    N_("{node}: {instance} and {name} are both running on one data directory")
)

SECOND_INSTANCE_SERVES = SECOND_INSTANCE.with_wording(
    N_("{node}: etcd runs in {instance}, while {name}, which uses the same data directory, is stopped"),
    N_("`{command}` (this does not interrupt etcd)"),
)

_SECOND_MANIFEST_SERVES = SECOND_INSTANCE.with_wording(SECOND_INSTANCE_SERVES.message)

_SECOND_UNIT_SERVES = SECOND_INSTANCE.with_wording(
    SECOND_INSTANCE_SERVES.message,
    N_('run `{command}`, and set unit = "{other}" in the [[hosts]] table of {node} in hosts.toml'),
)


def _second_instance_finding(survey: Survey, node: NodeFacts, container: Container, name: str) -> Finding:
    """Return the finding for a second etcd container that runs, or would start, beside the node's own."""
    manual_commands, other = runtime_of(survey.fleet, node.host).manual_commands, container.name
    runtime = runtime_name_of(survey.fleet, node.host)
    standing = container_with_proper_name(survey, node)
    shared = standing is not None and standing.data_path == container.data_path and container.is_running
    if runtime == "static-pod" and standing is not None and standing.restart_policy == "no":
        # Its own manifest was moved out, so without the second one the host would have no etcd.
        kind, fix = _SECOND_MANIFEST_SERVES, manual.rename_instances_command(manual_commands, (other, name))
    elif standing is not None and shared and node.is_healthy and standing.state != "running":
        # The second instance is the healthy member, and stopping it could cost the quorum.
        if runtime == "systemd":  # a unit cannot be renamed
            kind, fix = _SECOND_UNIT_SERVES, manual.set_autostart(manual_commands, name, on=False)
        else:
            kind, fix = (
                SECOND_INSTANCE_SERVES,
                manual.rename_instances_command(manual_commands, (name, f"{name}-unused"), (other, name)),
            )
    elif shared:
        kind, fix = SECOND_INSTANCE_RUNS, manual.stop_instance_command(manual_commands, other, disable_autostart=True)
    else:
        kind, fix = SECOND_INSTANCE, manual.set_autostart(manual_commands, other, on=False)
    return kind.build_finding(
        node.name,
        instance=describe_instance(survey, node, container),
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


def leftover_container_findings(survey: Survey, run: str | None) -> list[Finding]:
    """Report temporary containers of any run other than `run`, which is the open one."""
    return [
        LEFTOVER_OF_RUN.build_finding(
            node.name, instance=describe_instance(survey, node, left), owner=left.created_by_run
        )
        for node in survey.nodes
        for left in find_leftover_containers(node, run)
        if not is_left_by_idle_restore(survey, left)
    ]


WRAPPED, WHICH, UNWRITABLE, WAL_APART = "wrapped", "which-container", "unwritable", "wal-apart"

OTHER_RUNTIME = "other-runtime"
"""The code for an etcd that another runtime runs than the inventory says, or an unsupported one."""


def unmanageable_findings(survey: Survey) -> list[Finding]:
    """Report everything that keeps us from stopping, starting or moving a node's etcd."""
    found = supervisor_findings(survey)
    for node in survey.nodes:
        if node.reachable:
            found += _unknown_supervisor_findings(survey, node)
            found += [
                *wrong_runtime_findings(survey, node),
                *data_permission_findings(survey, node),
                *data_inside_container_findings(survey, node),
                *unknown_data_dir_findings(survey, node),
                *data_hidden_by_mount_findings(survey, node),
                *wrapper_script_findings(survey, node),
            ]
            found += [*ambiguous_instance_findings(survey, node), *_separate_wal_findings(survey, node)]
    return found


WRONG_RUNTIME = FindingType(
    OTHER_RUNTIME,
    Severity.ERROR,
    N_("{node}: its etcd is run by {running}, but the inventory says {runtime}"),
    N_('set runtime = "{running}" in the [[hosts]] table of {node} in hosts.toml'),
    check="engine",
)

UNSUPPORTED_RUNTIME = WRONG_RUNTIME.with_wording(
    N_(
        '{node}: runtime = "{runtime}" in hosts.toml is not supported. This version can stop and start etcd only '
        "with {supported}"
    ),
    N_(
        "read-only commands still work (`{survey}`, `diagnose`, `inspect`); if a supported runtime runs etcd there, "
        "set that one"
    ),
)


def wrong_runtime_findings(survey: Survey, node: NodeFacts) -> Iterator[Finding]:
    """Report a runtime in the inventory that does not run the node's etcd, or that we do not support."""
    runtime = runtime_name_of(survey.fleet, node.host)
    running = next((each.name for each in node.starters if each.kind is SupervisorKind.ENGINE), None)
    same = (runtime, posixpath.basename(runtime_of(survey.fleet, node.host).cli))  # podman and docker are one kind
    # The running etcd may be one of our own containers, which podman runs on a CRI-O host.
    if running not in (None, *same) and all(each.role is not None and not each.is_running for each in node.containers):
        yield WRONG_RUNTIME.build_finding(
            node.name, severity=_severity_by_health(node), running=running, runtime=runtime
        )
    if runtime not in KINDS:
        yield UNSUPPORTED_RUNTIME.build_finding(
            node.name, severity=_severity_by_health(node), runtime=runtime, supported=", ".join(KINDS)
        )


UNSUPPORTED_SETUP = FindingType(
    "unsupported-setup",
    Severity.ERROR,
    UNSUPPORTED_ENGINE,
    N_('set runtime = "static-pod" under [etcd] in hosts.toml'),
    check="engine",
    degrades=False,
    headline=True,
)

_STATEFUL_SET = UNSUPPORTED_SETUP.with_wording(
    N_("{node} runs etcd as a StatefulSet inside Kubernetes, which fleetrecover does not support"), ""
)


def unsupported_setup_findings(survey: Survey) -> Iterator[Finding]:
    """Report the first host whose etcd is run by Kubernetes in a way that cannot be recovered with this inventory."""
    if (pod := find_unsupported_pod(survey)) is not None:
        host, setup = pod
        yield (_STATEFUL_SET if setup is PodSetup.STATEFUL_SET else UNSUPPORTED_SETUP).build_finding(host)


SUPERVISORS_UNKNOWN = FindingType(
    "managers-unknown",
    Severity.WARNING,
    N_("{node}: cannot check whether a systemd unit or cron starts etcd: {problem}"),
    N_("check by hand before a recovery: `{units}`, `{cron}`"),
    check="managers",
)


def _unknown_supervisor_findings(survey: Survey, node: NodeFacts) -> Iterator[Finding]:
    """Report that the probe for supervisors failed, which must not be taken to mean that there are none."""
    if node.starters_problem is not None:
        yield SUPERVISORS_UNKNOWN.build_finding(
            node.name,
            severity=Severity.INFO if node.is_healthy else Severity.WARNING,
            problem=node.starters_problem.message,
            units=OnHost(survey.fleet, node.host, "systemctl list-units '*etcd*'"),
            cron=OnHost(survey.fleet, node.host, "grep -r etcd /etc/cron*"),
        )


def _severity_by_health(node: NodeFacts) -> Severity:
    return Severity.INFO if node.is_healthy else Severity.ERROR


DATA_UNREADABLE = FindingType(
    FORBIDDEN, Severity.ERROR, "{node}: {problem}", check="login", meaning=N_("the login user may not read etcd's data")
)

DATA_UNWRITABLE = FindingType(
    UNWRITABLE,
    Severity.ERROR,
    N_("{node}: the login user {who} may not write in {directory}, so data cannot be backed up or moved there"),
    check="login",
)
"""Raised by `planning.guards` and `checks.login`: it matters only to a command that would write."""


def data_permission_findings(survey: Survey, node: NodeFacts) -> Iterator[Finding]:
    """Report that the login user may not read a node's data."""
    problem = node.log_problem
    if problem is not None and problem.kind == FORBIDDEN:
        yield DATA_UNREADABLE.build_finding(
            node.name, severity=_severity_by_health(node), problem=problem.message, advice=node_permission_advice(node)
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


_DATA_NOT_FOUND = DATA_IN_CONTAINER.with_wording(
    N_("{node}: no etcd process was found in {instance}, and only its start script knows the data directory"),
    N_("start it, or set ETCD_DATA_DIR in its environment to the directory that the script uses"),
)


def _hides_data_directory(container: Container) -> bool:
    """Return whether the data directory is only etcd's default, because a stopped script's settings cannot be read."""
    config = container.config
    return config is not None and config.scripted and "data-dir" not in config.given and container.state != "running"


def data_inside_container_findings(survey: Survey, node: NodeFacts) -> Iterator[Finding]:
    """Report a data directory that is not a mount, so that removing the container would delete it."""
    container = own_container(survey, node)
    if container is None or not container.inside:
        return
    instance = describe_instance(survey, node, container)
    if _hides_data_directory(container):
        yield _DATA_NOT_FOUND.build_finding(node.name, severity=_severity_by_health(node), instance=instance)
        return
    yield DATA_IN_CONTAINER.build_finding(
        node.name,
        severity=_severity_by_health(node),
        instance=instance,
        where=container.inside,
        copy=format_copy_data_out_line(survey, node, container),
    )


_DATA_DIR_UNKNOWN = FindingType(
    UNKNOWN_DATA_DIR,
    Severity.ERROR,
    N_("{node}: the data directory of {instance} is unknown: {problem}"),
    N_("fix that, then run the same command again. Do not remove {instance} before you have found its data"),
)


def unknown_data_dir_findings(survey: Survey, node: NodeFacts) -> Iterator[Finding]:
    """Report an instance for which the survey has read no directory, because its settings could not be read."""
    own = own_container(survey, node)
    if own is not None and node.log_problem is not None and node.log_problem.kind == UNKNOWN_DATA_DIR:
        yield _DATA_DIR_UNKNOWN.build_finding(
            node.name,
            severity=_severity_by_health(node),
            instance=describe_instance(survey, node, own),
            problem=own.spec_problem,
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


_INSIDE_RANCHER = WRAPPER_SCRIPT.with_wording(
    N_("{node}: etcd runs inside Rancher's {instance}, which fleetrecover never stops or starts"), ""
)


def wrapper_script_findings(survey: Survey, node: NodeFacts) -> Iterator[Finding]:
    """Report an etcd that is started by a script, whose effect on the data we cannot know."""
    container = own_container(survey, node)
    if container is None or container.config is None or not container.config.scripted:
        return
    if is_rancher(container.spec):
        instance, steps = describe_instance(survey, node, container), rancher_advice(survey, node, container)
        yield _INSIDE_RANCHER.build_finding(
            node.name, severity=_severity_by_health(node), instance=instance, advice=steps
        )
        return
    config, advice = container.config, None
    # etcd refuses a flag whose variable is set too, so only the settings that the container's environment lacks are given.
    flags = [f"--{name}={config.given[name]}" for name in config.flags if _NEEDED_FLAG.fullmatch(name)]
    if container.inside:
        advice = ""  # a new container would start without the data; `data_inside_container_findings` has the advice
    elif not container.is_running and node.log is not None and not node.damage and not unresolved_exit_error(node):
        start = OnHost(
            survey.fleet,
            node.host,
            manual.start_instance_command(runtime_of(survey.fleet, node.host).manual_commands, container.name),
        )
        advice = _("if the script is safe to run on the existing data: `{start}`", start=start)
    yield WRAPPER_SCRIPT.build_finding(
        node.name,
        severity=_severity_by_health(node),
        script=repr(config.opaque),
        instance=describe_instance(survey, node, container),
        noun=instance_noun_for(survey, node),
        command=inline_if_short(Typed(join(["etcd", *flags]))),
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


_UNIDENTIFIED_INSTANCE = AMBIGUOUS_INSTANCE.with_wording(
    N_("{node} has no {noun} {wanted}, and nothing shows whether this etcd is the cluster's: {candidates}"),
    N_('if it is, set {key} = "{name}" in the [[hosts]] table of {node} in hosts.toml. Otherwise {otherwise}'),
)


def ambiguous_instance_findings(survey: Survey, node: NodeFacts) -> Iterator[Finding]:
    """Report the instances that could be the node's etcd, if none is shown to be."""
    candidates = find_ambiguous_instances(survey.fleet, node)
    if not candidates:
        return
    wanted = configured_instance_name(survey.fleet, node)
    key = "unit" if uses_systemd_unit(survey.fleet, node.host) else "container"
    if node.data is None:  # a candidate has the directory that the member would get
        otherwise = _("create {wanted} again, so that its data directory is known", wanted=wanted)
    else:
        otherwise = _('set {key} = "{wanted}" there', key=key, wanted=wanted)
    yield (AMBIGUOUS_INSTANCE if len(candidates) > 1 else _UNIDENTIFIED_INSTANCE).build_finding(
        node.name,
        severity=_severity_by_health(node),
        noun=instance_noun_for(survey, node),
        wanted=wanted,
        candidates=join_text(
            ", ", (format_text("{} ({})", each.name, each.data_path or _("data not known")) for each in candidates)
        ),
        key=key,
        name=candidates[0].name,
        otherwise=otherwise,
    )


SEPARATE_WAL = FindingType(
    WAL_APART,
    Severity.INFO,
    N_("{node}: etcd has a separate WAL directory, {path}, which is read, backed up and moved with the data"),
    check="engine",
)


def _separate_wal_findings(survey: Survey, node: NodeFacts) -> Iterator[Finding]:
    container = own_container(survey, node)
    if container is not None and container.wal_path:
        yield SEPARATE_WAL.build_finding(node.name, path=container.wal_path)


REMOVED_ON_STOP = FindingType(
    "auto-remove",
    Severity.ERROR,
    N_("{node}: container {name} was started with --rm, so stopping it deletes it and it could not be restored"),
    N_(
        "`{run_config}` prints its command. Remove --rm from it, stop whatever "
        "starts the container (a unit, a script), run `{stop}`, and run the edited command on the node. Then run the "
        "same command again"
    ),
    check="engine",
    forbids=("reset", "repair"),
)


def auto_remove_findings(survey: Survey, node: NodeFacts) -> Iterator[Finding]:
    """Report each etcd container that a stop would destroy and that no unit recreates."""
    for container in node.containers:
        if (
            container.role is None
            and container.is_removed_on_stop
            and not is_recreated_by_blockable_unit(node, container)
        ):
            stop = OnHost(
                survey.fleet,
                node.host,
                manual.stop_instance_command(runtime_of(survey.fleet, node.host).manual_commands, container.name),
            )
            run_config = Ours(("run-config", node.name, "--container", container.name))
            # Only a reset would stop a healthy member, and there is no reset while a member is healthy.
            yield REMOVED_ON_STOP.build_finding(
                node.name, severity=_severity_by_health(node), name=container.name, stop=stop, run_config=run_config
            )


LEFTOVER_INSTANCE = LEFTOVER_OF_RUN.with_wording(
    N_("{node}: {instance} ({state}) is left over from an earlier attempt"),
    N_("keep it until the cluster is healthy, then {remove}"),
    severity=Severity.INFO,
)

LEFTOVER_HELPER = LEFTOVER_INSTANCE.with_wording(
    N_("{node}: container {helper} ({state}) is left over from a snapshot or a restore"),
    N_("{remove} when nothing uses it"),
)

LEFTOVER_TRIAL = FindingType(
    "leftover-trial",
    Severity.INFO,
    N_("{node}: an interrupted trial left {path} ({size:,.0f} MB)"),
    N_("the next `{diagnose_trial}` removes it"),
)
_OF_CHECK_TRIAL = LEFTOVER_TRIAL.with_wording(
    N_("{node}: a trial that is running or was interrupted has {path} ({size:,.0f} MB)"),
    N_("if it was interrupted, the next `{check_trial}` removes it"),
)


def stray_container_findings(survey: Survey, node: NodeFacts) -> Iterator[Finding]:
    """Report harmless leftovers: stopped etcd containers, helper containers and the directories of trials."""
    name = own_instance_name(survey, node)
    for container in node.containers:
        stray = container.role is None and container.name != name and container.name_before_backup is None
        if stray and not container.runs_or_autostarts and not container.forced:
            instance = describe_instance(survey, node, container)
            yield LEFTOVER_INSTANCE.build_finding(
                node.name,
                instance=instance,
                state=container.state,
                remove=_remove_instance_advice(survey, node, container.name),
            )
    for helper, state in node.helpers:
        if helper != "etcd-rolling-snapshots":  # RKE keeps this one on purpose
            yield LEFTOVER_HELPER.build_finding(
                node.name, helper=helper, state=state, remove=_remove_instance_advice(survey, node, helper)
            )
    for run in list_runs(survey):
        if run.is_trial and (run_dir := run.run_dir_on_host(node.name)) is not None:
            wording = _OF_CHECK_TRIAL if run.id.startswith(CHECK_TRIAL) else LEFTOVER_TRIAL
            yield wording.build_finding(node.name, path=run_dir.path, size=run_dir.bytes / 1e6)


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
    own = container_with_proper_name(survey, node)
    if own is None or own.role is not None or not own.is_running or own.restart_policy not in ("no", ""):
        return
    if is_managed_by_kubelet(own):
        return  # with a policy, Docker and the kubelet would both restart it
    # An open run has removed the policy on purpose, and a unit (as with a quadlet) needs none.
    if not any(True for _ in node.open_run_dirs()) and not is_recreated_by_blockable_unit(node, own):
        manual_commands = runtime_of(survey.fleet, node.host).manual_commands
        command = OnHost(survey.fleet, node.host, manual.set_autostart(manual_commands, own.name, on=True))
        yield NO_RESTART_POLICY.build_finding(node.name, instance=describe_instance(survey, node, own), command=command)


def _explains_crash_loop(survey: Survey, loop: Finding, other: Finding) -> bool:
    return other.node == loop.node and (other.severity is Severity.ERROR or other.code == RETURNED)


CRASH_LOOP = FindingType(
    "crash-loop",
    Severity.WARNING,
    N_("{node}: {instance} is crash-looping{exit_code}"),
    N_("`{logs}` shows why"),
    check="autostart",
    symptom_of=_explains_crash_loop,
)


CRASH_LOOP_WITH_ERROR = CRASH_LOOP.with_wording(N_("{node}: {instance} exits{exit_code}: {error}"), "")


def crash_findings(survey: Survey, node: NodeFacts) -> Iterator[Finding]:
    """Report an etcd that is crash-looping, or that has exited with a fatal error."""
    if node.launcher is not None and node.launcher.is_broken:
        return  # etcd's log is from before the kubelet failed
    # The damage's finding quotes it.
    own, error = (
        own_container_in_fleet(survey.fleet, node),
        "" if node.damage else unresolved_exit_error(node),
    )
    if own is not None and (own.state == "restarting" or error):
        code = _(" (exit code {exit_code})", exit_code=own.exit_code) if own.exit_code else ""
        logs = OnHost(survey.fleet, node.host, manual_commands_of(survey.fleet, node).logs(own.name))
        yield (CRASH_LOOP_WITH_ERROR if error else CRASH_LOOP).build_finding(
            node.name, instance=describe_instance(survey, node, own), exit_code=code, error=error, logs=logs
        )


RULES: tuple[Rule, ...] = (unsupported_setup_findings, unmanageable_findings, temporary_rancher_etcd_findings)
