"""Findings about the disk of etcd's data: one that is not mounted, or was mounted over the files of a running etcd,
and data that cannot be moved.

An absent disk is worded once for all the hosts that lack it.
"""

import math
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace

from fleetrecover.cluster.obstacles import ROOT
from fleetrecover.cluster.replica import Replica
from fleetrecover.diagnosis.finding import Finding, FindingType, Severity
from fleetrecover.diagnosis.suggestions import OnHost
from fleetrecover.facts import AbsentDisk, DataDir, DataUser, NodeFacts, Survey
from fleetrecover.language import N_, _
from fleetrecover.next_steps import then_again
from fleetrecover.runtime import manual, runtime_of
from fleetrecover.shell.data_users import GUARD_FAILS
from fleetrecover.shell.space import kib_with_margin
from fleetrecover.util.timestamps import format_utc_timestamp

DISK_GIVEN_UP = FindingType(
    "disk-given-up",
    Severity.WARNING,
    N_("--survivor gives up the disk for {path} on {hosts}. The next boot can mount it over etcd's data"),
    N_("remove {path} from {source} on {hosts} before the next boot, and do not mount it"),
    waits=True,
)


def given_up_disk_findings(survey: Survey) -> Iterator[Finding]:
    """Yield the disks that a run gives up, and that are still set to come at boot."""
    for disk, nodes in group_nodes_by_absent_disk(survey.nodes, lambda data: data.unused_mount):
        if disk.at_boot:
            yield build_disk_finding(DISK_GIVEN_UP, disk, nodes)


def group_nodes_by_absent_disk(
    nodes: Sequence[NodeFacts], disk_of: Callable[[DataDir], AbsentDisk | None]
) -> Iterator[tuple[AbsentDisk, list[NodeFacts]]]:
    """Group the hosts that have the same setting for a disk. Each group's disk has the latest write of the group."""
    hosts: dict[AbsentDisk, list[NodeFacts]] = {}
    writes: dict[AbsentDisk, int] = {}
    for node in nodes:
        disk = disk_of(node.data) if node.data is not None else None
        if disk is None:
            continue
        setting = replace(disk, written=None, bypassed=False, attached=None)
        hosts.setdefault(setting, []).append(node)
        if disk.written is not None:
            writes[setting] = max(disk.written, writes.get(setting, 0))
    for setting, group in hosts.items():
        yield replace(setting, written=writes.get(setting)), group


def build_disk_finding(
    finding_type: FindingType, disk: AbsentDisk, nodes: Sequence[NodeFacts], commands: str = ""
) -> Finding:
    revision = max(Replica.from_node(node).revision or 0 for node in nodes)
    return finding_type.build_finding(
        nodes[0].name if len(nodes) == 1 else None,
        path=disk.path,
        source=disk.source,
        hosts=", ".join(node.name for node in nodes),
        written=format_utc_timestamp(disk.written) if disk.written is not None else _("an unknown time"),
        revision=_(" at revision {revision:,}", revision=revision) if revision else "",
        device=_describe_device(nodes),
        commands=commands,
    )


def _describe_device(nodes: Sequence[NodeFacts]) -> str:
    """Return the clause on whether a mount can work, or "" if that is unknown."""
    attached = {node.name: node.data.absent.attached for node in nodes if node.data and node.data.absent}
    if detached := [name for name, is_attached in attached.items() if is_attached is False]:
        return _(", and its device is missing on {hosts}", hosts=", ".join(detached))
    return _(", but its device is attached") if attached and all(attached.values()) else ""


HIDDEN_BY_MOUNT = FindingType(
    "hidden-by-mount",
    Severity.ERROR,
    N_("{path} on {node} was mounted after etcd had started. etcd uses files below that mount, which cannot be read"),
    N_("do not restart etcd, which would switch to the files on that disk. Run `{unmount}`, then `{diagnose}`"),
    headline=True,
    waits=True,
)


def data_hidden_by_mount_findings(survey: Survey, node: NodeFacts) -> Iterator[Finding]:
    """Report a mount over the files of a running etcd. A run would back up and recover the wrong ones."""
    if node.data is not None and node.data.hiding_mount:
        unmount = OnHost(survey.fleet, node.host, manual.unmount(node.data.hiding_mount))
        yield HIDDEN_BY_MOUNT.build_finding(node.name, path=node.data.hiding_mount, unmount=unmount)


_CONTAINER_USES_DATA = FindingType(
    "data-in-use",
    Severity.ERROR,
    N_("{node}: container {name} uses etcd's data through its mount {path}, so the data cannot be moved"),
    then_again(N_("run `{stop}`")),
    check="space",
    degrades=False,
    waits=True,
)

_POD_USES_DATA = _CONTAINER_USES_DATA.with_wording(
    _CONTAINER_USES_DATA.message,
    then_again(N_("run `{stop}`. If the kubelet starts that pod again, stop the kubelet first")),
)

_PROCESS_USES_DATA = _CONTAINER_USES_DATA.with_wording(
    N_("{node}: process {name} (PID {id}) uses etcd's data in {path}, so the data cannot be moved"),
    then_again(N_("wait until it exits, or run `{stop}`")),
)

_ETCD_USES_DATA = _PROCESS_USES_DATA.with_wording(
    _PROCESS_USES_DATA.message,
    then_again(N_("run `{stop}`. If the process is still there after 10 seconds, run `{kill}`")),
)

_USERS_UNKNOWN = _CONTAINER_USES_DATA.with_wording(
    N_("{node}: the search for other users of etcd's data fails, so the data cannot be moved: {problem}"),
    then_again(N_("correct that error on {node}")),
)

_FOREIGN_BACKUP_DIR = FindingType(
    "foreign-backup-dir",
    Severity.ERROR,
    N_("{node}: {path} is a symbolic link or belongs to another user, so etcd's WAL cannot be backed up there"),
    then_again(N_("run `{move}`")),
    check="space",
    degrades=False,
    waits=True,
)

_MEMBER_IS_MOUNTED = FindingType(
    "member-mounted",
    Severity.ERROR,
    N_("{node}: {path}/member is a mount point, so the data cannot be moved"),
    N_("stop etcd there and mount that disk at {path}, with the files in a directory `member` on it"),
    degrades=False,
    waits=True,
)


def data_user_finding(survey: Survey, node: NodeFacts, user: DataUser) -> Finding:
    """Return the finding for a container or process that keeps the node's data from being moved."""
    # A hung etcd ignores SIGTERM, and its WAL is made to survive SIGKILL. Another program's output, such as a backup, is not.
    if user.is_etcd and not user.is_container:
        end = OnHost(survey.fleet, node.host, manual.end_process(user.id))
        kill = OnHost(survey.fleet, node.host, manual.end_process(user.id, force=True))
        return _ETCD_USES_DATA.build_finding(node.name, name=user.name, id=user.id, path=user.path, stop=end, kill=kill)
    if user.is_container:
        finding_type = _POD_USES_DATA if user.name.startswith("k8s_") else _CONTAINER_USES_DATA
        name = user.id if "," in user.name else user.name  # a container that another links to has several names
        stop = manual.stop_instance_command(runtime_of(survey.fleet, node.host).manual_commands, name)
    else:
        finding_type, stop = _PROCESS_USES_DATA, manual.end_process(user.id)
    on_host = OnHost(survey.fleet, node.host, stop)
    return finding_type.build_finding(node.name, name=user.name, id=user.id, path=user.path, stop=on_host)


def data_move_findings(survey: Survey, node: NodeFacts) -> Iterator[Finding]:
    """Report what a script that moves the node's data, out or back in, would refuse after the fence."""
    for user in node.data_users:
        yield data_user_finding(survey, node, user)
    for problem in node.unknown:
        if problem.kind == GUARD_FAILS:
            yield _USERS_UNKNOWN.build_finding(node.name, problem=problem.message)
    # Another login than root takes root's directory for foreign, and is told about its permissions instead.
    if node.data is not None and node.data.foreign_wal_root and node.data.who.endswith(ROOT):
        path = node.data.foreign_wal_root
        move = OnHost(survey.fleet, node.host, manual.move_file(path, f"{path}.other"))
        yield _FOREIGN_BACKUP_DIR.build_finding(node.name, path=path, move=move)


def backup_obstacle_findings(survey: Survey, node: NodeFacts) -> Iterator[Finding]:
    """Report what keeps the data in place from being backed up, unless there is none or an open run has done so."""
    if node.has_member_data and not any(run_dir.has_moved_data for run_dir in node.open_run_dirs()):
        yield from data_move_findings(survey, node)


def mounted_member_findings(node: NodeFacts) -> Iterator[Finding]:
    """Report a `member` directory that is a mount point, which cannot be renamed."""
    if node.data is not None and "member is a mount point" in node.data.inner:
        yield _MEMBER_IS_MOUNTED.build_finding(node.name, path=node.data.real)


_NO_SPACE_FOR_UNDO = FindingType(
    "undo-space",
    Severity.ERROR,
    N_("{node}: the undo has to copy {needed:,.0f} MB to {path}, where only {free:,.0f} MB are free"),
    then_again(N_("free {missing:,.0f} MB on that filesystem")),
    degrades=False,
)


def work_dir_undo_findings(node: NodeFacts, run: str) -> Iterator[Finding]:
    """Report a lack of space to exchange the data of a finished run with its original in a `--work-dir`."""
    run_dir, data = node.run_dir(run), node.data
    if data is None or run_dir is None or not run_dir.finished or run_dir.elsewhere_free is None:
        return
    in_place = data.size - data.wal_size  # it is copied out first, which frees its space for the original
    for path, size, free in (
        (run_dir.elsewhere, in_place, run_dir.elsewhere_free),
        (data.real, run_dir.elsewhere_original, data.free + in_place),
    ):
        needed = kib_with_margin(size) * 1024
        if size and free < needed:
            missing = math.ceil((needed - free) / 1e6)
            yield _NO_SPACE_FOR_UNDO.build_finding(
                node.name, path=path, needed=needed / 1e6, free=free / 1e6, missing=missing
            )
