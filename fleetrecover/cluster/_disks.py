"""Decide whether the files below an absent mount may stand for the member's data.

etcd starts on whatever is below a mount point, so having run there does not make those files the cluster's data. A disk
that should come at boot stays unknown until the operator gives it up.
"""

from __future__ import annotations

import posixpath
from dataclasses import replace

from fleetrecover.cluster.obstacles import has_run_without_mount
from fleetrecover.cluster.options import Remedy
from fleetrecover.commands.paths import runs_root_for_absent_disk
from fleetrecover.commands.probes import BACKUP_SUFFIX
from fleetrecover.facts import AbsentDisk, Container, NodeFacts, Survey

_EMPTY_REVISION = 1


def can_ignore_absent_mount(node: NodeFacts, instance: Container | None) -> bool:
    """Return whether a host may be started and written to, although fstab or a mount unit lists a disk that is absent."""
    data = node.data
    if data is None or data.absent is None or data.absent.is_link:
        return False
    if data.absent.at_boot:
        return not data.wal and _is_disk_given_up_by_run(node, runs_root_for_absent_disk(data.path))
    # A disk that is mounted by hand is missing after each reboot. A directory without data then says nothing about it.
    is_empty = data.absent.written is None or (node.db is not None and node.db.revision == _EMPTY_REVISION)
    return (is_empty and data.absent.attached is False) or has_run_without_mount(node, instance)


def _is_disk_given_up_by_run(node: NodeFacts, spare_root_path: str) -> bool:
    """Return whether an open run rebuilds the member below the mount point. One that only fenced it has decided nothing."""
    beside = (run_dir for run_dir in node.open_run_dirs() if not run_dir.path.startswith(spare_root_path))
    return any(
        each.has_moved_data or each.no_data or (each.manifest and each.manifest.kind == Remedy.RESET) for each in beside
    )


def give_up_absent_disks(survey: Survey) -> Survey:
    """Return the survey as `--survivor` decides it: where etcd last ran below an absent mount, those files are the data."""
    nodes = tuple(map(_give_up_absent_disk, survey.nodes))
    return (
        survey
        if all(new is old for new, old in zip(nodes, survey.nodes, strict=True))
        else replace(survey, nodes=nodes)
    )


def _give_up_absent_disk(node: NodeFacts) -> NodeFacts:
    data = node.data
    if data is None or data.absent is None or not data.absent.bypassed:
        return node
    backup_root = (
        posixpath.join(data.real, BACKUP_SUFFIX) if data.mount_point else data.real.rstrip("/") + BACKUP_SUFFIX
    )
    disk = replace(data.absent, bypassed=False)
    return replace(node, data=replace(data, absent=None, unused_mount=disk, keep_root=backup_root))


def find_unread_absent_disk(survey: Survey, node: NodeFacts) -> AbsentDisk | None:
    """Return the absent disk that may have newer data than the WAL which was read on this host."""
    disk = (node.data.absent or node.data.unused_mount) if node.data is not None else None
    if disk is None or disk.at_boot or node.log is None:
        return disk
    # A disk that is mounted by hand is missing after each reboot, and etcd then starts on whatever is below it.
    committed = max(other.log.commit for other in survey.nodes if other.log is not None)
    return disk if node.log.last.index < committed else None
