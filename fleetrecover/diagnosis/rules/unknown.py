"""Findings about what a survey could not see: missing programs, disks that are not mounted, and probes that failed."""

import posixpath
from collections.abc import Iterator, Sequence

from fleetrecover.cluster.replica import Replica
from fleetrecover.cluster.symptoms import LOG_UNKNOWN
from fleetrecover.diagnosis.advice import format_ssh_lines, format_stop_etcd_line
from fleetrecover.diagnosis.finding import Finding, FindingType, Rule, Severity
from fleetrecover.diagnosis.rules.disks import build_disk_finding, given_up_disk_findings, group_nodes_by_absent_disk
from fleetrecover.errors import MissingProgram
from fleetrecover.facts import UNMOUNTED, UNREAD, AbsentDisk, NodeFacts, Survey
from fleetrecover.language import N_, _, format_commands
from fleetrecover.runtime import manual, runtime_name_of
from fleetrecover.shell.node_programs import PROGRAMS, Need

HOST_LACKS_PROGRAM = FindingType(
    MissingProgram.kind,
    Severity.ERROR,
    "{problem}",
    check="programs",
    degrades=False,
    lacks_access=True,
    meaning=N_("a host lacks a program that fleetrecover uses"),
)
"""The survey itself needs the program, so nothing is known of the host. The text comes from the error."""

_PROGRAM_REQUIRED = HOST_LACKS_PROGRAM.with_wording(
    N_("`{program}` is missing or does not work on {hosts}. It is required for {purpose}"),
    N_("install `{program}`"),
    severity=Severity.WARNING,
)

_PROGRAM_OPTIONAL = HOST_LACKS_PROGRAM.with_wording(
    N_("`{program}` is missing or does not work on {hosts}. It is optional, and used for {purpose}"),
    severity=Severity.INFO,
)


def missing_host_program_findings(survey: Survey, need: Need = Need.REQUIRED) -> Iterator[Finding]:
    """Yield one finding for each program of this need that some hosts lack, unless it has a substitute."""
    declared = _PROGRAM_REQUIRED if need is Need.REQUIRED else _PROGRAM_OPTIONAL
    for program in PROGRAMS:
        lacking = [node for node in survey.nodes if program.name in node.missing_programs]
        hosts = [node.name for node in lacking if _would_use_program(survey, node, program.name)]
        if hosts and program.need is need and not program.substitute:
            node = hosts[0] if len(hosts) == 1 else None
            yield declared.build_finding(node, program=program.name, hosts=", ".join(hosts), purpose=program.purpose)


def _would_use_program(survey: Survey, node: NodeFacts, program: str) -> bool:
    if program == "nc":
        return "bash" in node.missing_programs
    if program in ("chcon", "restorecon"):
        return node.data is not None and bool(node.data.label)
    if program == "ip":
        return any(container.server for container in node.containers)
    if program == "journalctl":
        return runtime_name_of(survey.fleet, node.host) in ("systemd", "static-pod")
    return True


def survey_program_missing_finding(survey: Survey) -> Finding | None:
    """Return the finding for the first host that could not be surveyed for lack of a program."""
    for node in survey.nodes:
        if node.problem is not None and node.problem.kind == MissingProgram.kind:
            return HOST_LACKS_PROGRAM.build_finding(
                node.name, problem=node.problem.message, advice=node.problem.hint or ""
            )
    return None


NOT_MOUNTED = FindingType(
    UNMOUNTED,
    Severity.ERROR,
    N_("{path} is not mounted on {hosts}, although {source} lists it. The data on that disk is unknown{device}"),
    N_("run {commands}, then `{recover}`. If the disk is gone for good, remove it from {source}"),
    headline=True,
    waits=True,
)

_DANGLING_LINK = NOT_MOUNTED.with_wording(
    N_("{source} on {hosts} is a link to {path}, which does not exist. The data behind it is unknown"),
    N_("bring back the disk that has {path}, then run `{recover}`. If it is gone for good, run {commands}"),
)

_OTHER_FILES_BELOW = NOT_MOUNTED.with_wording(
    N_(
        "{path} is not mounted on {hosts}, although {source} lists it. The data on that disk is unknown{device}. The "
        "directory holds etcd files{revision}, last written at {written}, which a mount would hide"
    ),
    N_(
        "to use the disk, run {commands}, then `{recover}`. To keep the files in the directory instead, remove the "
        "mount from {source}, then run `{recover}`"
    ),
)

_UNUSED_MOUNT = FindingType(
    "unused-mount",
    Severity.WARNING,
    N_(
        "{source} on {hosts} lists a disk for {path} that is not mounted. etcd uses the data in the directory itself "
        "(last written at {written}), which a mount would hide"
    ),
    N_("if that disk holds no newer etcd data, remove it from {source}"),
    degrades=False,
)

_OPTIONAL_MOUNT = _UNUSED_MOUNT.with_wording(
    N_("{source} on {hosts} lists a disk for {path} that is not mounted at boot, and was not read"),
    N_("if etcd's data is on that disk, first run {commands}. Otherwise remove it from {source}"),
)

_MAY_HOLD_NEWER_DATA = NOT_MOUNTED.with_wording(_UNUSED_MOUNT.message, _UNUSED_MOUNT.advice)


def absent_disk_findings(survey: Survey) -> Iterator[Finding]:
    """Yield one finding for all hosts that lack the same disk."""
    for disk, nodes in group_nodes_by_absent_disk(survey.nodes, lambda data: data.absent):
        yield _absent_disk_group_finding(survey, disk, nodes)


def _unused_mount_findings(survey: Survey) -> Iterator[Finding]:
    for disk, nodes in group_nodes_by_absent_disk(survey.nodes, lambda data: data.unused_mount):
        if disk.at_boot:
            continue
        used = [
            node for node in nodes if node.is_healthy or (node.log is not None and not Replica.from_node(node).is_empty)
        ]
        if used:
            yield build_disk_finding(_UNUSED_MOUNT, disk, used)
        if empty := [node for node in nodes if node not in used]:
            yield build_disk_finding(_OPTIONAL_MOUNT, disk, empty, _format_mount_commands(survey, disk, empty))


def newer_disk_finding(survey: Survey, survivor: NodeFacts) -> Finding | None:
    """Return a finding if a member runs without a disk that comes at boot, which may hold writes that the survivor lacks."""
    if any(survivor.open_run_dirs()):
        return None  # this was decided when the run began
    for disk, nodes in group_nodes_by_absent_disk(survey.nodes, lambda data: data.unused_mount):
        if disk.at_boot:
            return build_disk_finding(_MAY_HOLD_NEWER_DATA, disk, nodes)
    return None


def absent_disk_finding(survey: Survey, node: NodeFacts) -> Finding | None:
    """Return the finding for one host whose data directory is on a disk that is not there."""
    disk = node.data.absent if node.data is not None else None
    return _absent_disk_group_finding(survey, disk, [node]) if disk is not None else None


def _absent_disk_group_finding(survey: Survey, disk: AbsentDisk, nodes: Sequence[NodeFacts]) -> Finding:
    if disk.is_link:
        lines = format_ssh_lines(survey.fleet, [(node.host, manual.make_directory(disk.path)) for node in nodes])
        return build_disk_finding(_DANGLING_LINK, disk, nodes, format_commands(*lines, separator=_(" and ")))
    declared = NOT_MOUNTED if disk.written is None else _OTHER_FILES_BELOW
    return build_disk_finding(declared, disk, nodes, _format_mount_commands(survey, disk, nodes))


def _format_mount_commands(survey: Survey, disk: AbsentDisk, nodes: Sequence[NodeFacts]) -> str:
    """Stop etcd first, even if it only keeps restarting. It would go on writing below the mount, where nobody sees its files."""
    stops = [format_stop_etcd_line(survey, node) for node in nodes if node.active_containers]
    command = manual.mount(disk.path)
    if disk.source.endswith(".mount"):
        command = manual.start_unit(posixpath.basename(disk.source))
    mounts = format_ssh_lines(survey.fleet, [(node.host, command) for node in nodes])
    return format_commands(*stops, *mounts, separator=_(" and "))


PROBE_FAILED = FindingType(
    "probe-failed", Severity.INFO, N_("{node}: a probe failed, so its result is unknown: {problem}"), degrades=False
)

_FILES_UNREAD = PROBE_FAILED.with_wording(
    N_("{node}: its data could not be read, so its state is unknown: {problem}"), severity=Severity.WARNING
)


_LOG_UNREAD = PROBE_FAILED.with_wording(
    N_("{node}: etcd's log could not be read, so its recent stalls, stops and errors are unknown: {problem}"),
    severity=Severity.WARNING,
)


def failed_probe_findings(survey: Survey) -> Iterator[Finding]:
    """Report each probe that gave no value, where no other finding does."""
    for node in survey.nodes:
        for problem in (node.log_problem, node.db_problem):
            if problem is not None and problem.kind == UNREAD:
                yield _FILES_UNREAD.build_finding(node.name, problem=problem.message)
        for problem in node.unknown:
            yield (_LOG_UNREAD if problem.kind == LOG_UNKNOWN else PROBE_FAILED).build_finding(
                node.name, problem=problem.message
            )


RULES: tuple[Rule, ...] = (
    absent_disk_findings,
    given_up_disk_findings,
    _unused_mount_findings,
    missing_host_program_findings,
    failed_probe_findings,
)
