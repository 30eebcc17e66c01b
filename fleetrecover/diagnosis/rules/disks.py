"""Findings about the disk of etcd's data: one that is not mounted, or was mounted over the files of a running etcd.

An absent disk is worded once for all the hosts that lack it.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace

from fleetrecover.cluster.replica import Replica
from fleetrecover.diagnosis.finding import Finding, FindingType, Severity
from fleetrecover.diagnosis.suggestions import OnHost
from fleetrecover.facts import AbsentDisk, DataDir, NodeFacts, Survey
from fleetrecover.language import N_, _
from fleetrecover.runtime import manual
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
    """Return one finding for all the `nodes` that lack this disk."""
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
    N_(
        "do not restart etcd, which would switch to the files on that disk. Run `{unmount}`, then `fleetrecover diagnose`"
    ),
    headline=True,
    waits=True,
)


def data_hidden_by_mount_findings(survey: Survey, node: NodeFacts) -> Iterator[Finding]:
    """Report a mount over the files of a running etcd. A run would back up and recover the wrong ones."""
    if node.data is not None and node.data.hiding_mount:
        unmount = OnHost(survey.fleet, node.host, manual.unmount(node.data.hiding_mount))
        yield HIDDEN_BY_MOUNT.build_finding(node.name, path=node.data.hiding_mount, unmount=unmount)
