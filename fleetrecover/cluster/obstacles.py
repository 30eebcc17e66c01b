"""What keeps etcd from running on a host, whatever its data, or a run from working there."""

import posixpath
from collections.abc import Sequence
from dataclasses import replace

from fleetrecover.cluster.certificates import list_tls_file_faults, san_matches_host
from fleetrecover.cluster.declared_dead import ssh_responds
from fleetrecover.cluster.distributions import k3s_or_rke2_server_of, lacks_etcd_binaries
from fleetrecover.cluster.histories import GIVEN_UP
from fleetrecover.cluster.options import Remedy
from fleetrecover.cluster.symptoms import was_stopped_repeatedly
from fleetrecover.facts import AbsentDisk, Certificate, Container, NodeFacts, Supervisor, SupervisorKind, Survey
from fleetrecover.runtime import uses_systemd_unit
from fleetrecover.shell import node_programs
from fleetrecover.shell.paths import runs_root_for_absent_disk
from fleetrecover.shell.probes import BACKUP_SUFFIX
from fleetrecover.util.timestamps import parse_iso_timestamp

ROOT = "(uid 0)"
"""How the name of a login with root's rights ends."""
SPACE_MARGIN = 64 * 1024 * 1024
"""The bytes that etcd preallocates for a WAL segment."""
_RECORD_SPACE = 1 << 20
_EMPTY_REVISION = 1
_BRINGS_ETCD = ("etcd", "compose", "kubelet", "k3s", "rke2")
"""The words in a unit or cron line that may start an etcd."""

_FOR_DATA = frozenset({"chown", "cp", "diff", "ln", "mkfifo", "mktemp", "tar", "truncate"})
"""The required programs without which a host can still be locked, fenced and started."""


def is_data_dir_read_only(node: NodeFacts) -> bool:
    """Return whether even root cannot write in the data directory."""
    data = node.data
    return data is not None and data.who.endswith(ROOT) and data.unwritable == data.real


def is_blocked_by_full_disk(node: NodeFacts) -> bool:
    """Return whether the filesystem has no room for an etcd that has failed, or has yet to create its files.

    The free space alone does not rule out an etcd that has its files, because root may write in a reserve beyond it.
    """
    data = node.data
    is_empty = data is not None and not data.has_member and not data.forbidden and data.absent is None
    # The run reuses the space of its own copies.
    is_staging = any(run_dir.has_moved_data for run_dir in node.open_run_dirs())
    # Docker keeps the error of a start after space was freed, so it counts only while there is none at all.
    has_no_room = data is not None and data.free < _RECORD_SPACE and not node.running_containers
    cannot_launch = has_no_room and any(each.error for each in node.containers)
    return ((is_empty and not is_staging) or bool(node.last_error) or cannot_launch) and _lacks_space(node)


def _lacks_space(node: NodeFacts) -> bool:
    data = node.data
    if data is None:
        return False
    return min(data.free, data.wal_free if data.wal else data.free) < SPACE_MARGIN


def has_run_without_mount(node: NodeFacts, instance: Container | None) -> bool:
    """Return whether etcd last ran on the files below an absent mount, and has client writes there.

    They may still be a copy from before the data moved to that disk: see `cluster.obstacles`.
    """
    data = node.data
    if data is None or data.absent is None:
        return False
    if not data.wal and any(
        not run_dir.path.startswith(runs_root_for_absent_disk(data.path)) for run_dir in node.open_run_dirs()
    ):
        return True  # a run has judged so, and may have moved the files since
    if data.absent.written is None:
        return False
    if node.status_if_healthy is not None:
        return node.status_if_healthy.revision > _EMPTY_REVISION
    if node.log is None or (node.db is not None and node.db.revision == _EMPTY_REVISION):
        return False
    started = parse_iso_timestamp(instance.started_at) if instance is not None else None
    if started is None:
        return not data.absent.at_boot
    return data.absent.written >= started  # etcd writes at each start, so it has not run on older files


def can_ignore_absent_mount(node: NodeFacts, instance: Container | None) -> bool:
    """Return whether a host may be started and written to, although fstab or a mount unit lists a disk that is absent.

    etcd starts on whatever is below a mount point, so having run there does not make those files the cluster's data. A
    disk that should come at boot stays unknown until the operator gives it up.
    """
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
    return replace(node, data=replace(data, absent=None, unused_mount=disk, backup_root=backup_root))


def find_unread_absent_disk(survey: Survey, node: NodeFacts) -> AbsentDisk | None:
    """Return the absent disk that may have newer data than the WAL which was read on this host."""
    disk = (node.data.absent or node.data.unused_mount) if node.data is not None else None
    if disk is None or disk.at_boot or node.log is None:
        return disk
    # A disk that is mounted by hand is missing after each reboot, and etcd then starts on whatever is below it.
    committed = max(other.log.commit for other in survey.nodes if other.log is not None)
    return disk if node.log.last.index < committed else None


def has_unread_data(node: NodeFacts) -> bool:
    """Return whether a host responds, and may have a WAL that was not read, whatever the cause."""
    if not node.reachable:
        return ssh_responds(node)
    if node.log is not None:
        return False
    # Without the host's instance, the directory that was read is only a guess.
    if not node.is_accessible or node.unidentified:
        return True
    if node.data is not None and node.data.forbidden:
        return True
    return node.log_problem is not None and node.log_problem.kind not in ("missing", "corrupt", GIVEN_UP)


def cannot_run_etcd(node: NodeFacts) -> bool:
    """Return whether etcd would exit on this host as it is now. `diagnosis.rules.hosts.first_host_obstacle_finding` says why."""
    if node.launcher is not None and node.launcher.is_broken:
        return True
    if node.data is not None and node.data.absent is not None:
        return True  # the next mount would hide what it writes
    if (
        list_tls_file_faults(node)
        or node.missing_paths
        or node.lost_addresses
        or node.missing_user
        or lacks_etcdctl(node)
    ):
        return True
    return (
        has_misnamed_peer_certificate(node)
        or _has_expired_certificate(node)
        or cannot_write_run_files(node)
        or is_blocked_by_full_disk(node)
    )


def lacks_etcdctl(node: NodeFacts) -> bool:
    """Return whether the node's etcd is a service that cannot be queried."""
    return any(each.lacks_etcdctl for each in node.own_containers)


def _has_expired_certificate(node: NodeFacts) -> bool:
    renews_itself = any(each.server is not None for each in node.containers)
    return not renews_itself and any(each.expired or each.ca_ended for each in node.certificates)


def peer_certificate(node: NodeFacts) -> Certificate | None:
    """Return the certificate that other members check, if there is one and it could be read."""
    return next((each for each in node.certificates if each.peer_hosts and not each.problem), None)


def has_misnamed_peer_certificate(node: NodeFacts) -> bool:
    """Return whether the peer certificate names none of the hosts in the node's peer URLs, so that no member can connect."""
    found = peer_certificate(node)
    if found is None or not found.names:  # older versions of etcd then accept the common name
        return False
    return not any(san_matches_host(name, host) for name in found.names for host in found.peer_hosts)


def trusts_other_ca(node: NodeFacts, peer: NodeFacts) -> bool:
    """Return whether two hosts are known to have no CA for their peers in common."""
    own, theirs = peer_certificate(node), peer_certificate(peer)
    if own is None or theirs is None or not own.authorities or not theirs.authorities:
        return False
    return set(own.authorities).isdisjoint(theirs.authorities)


def list_missing_required_programs(survey: Survey, node: NodeFacts, *, survivor: bool = False) -> tuple[str, ...]:
    """Return the missing programs that a host needs to get new data or, as the `survivor`, to have its data copied."""
    unused = set()
    # Other hosts compare their data by its hash. Only a separate WAL and a k3s server's files are copied there.
    if not (survivor or k3s_or_rke2_server_of(survey, node) or (node.data is not None and node.data.wal)):
        unused.add("diff")
    # etcd's own programs travel in an archive.
    services = [each for each in survey.nodes if each.is_accessible and uses_systemd_unit(survey.fleet, each.host)]
    getting = [each.name for each in services if each.lacks_image or lacks_etcd_binaries(survey, each)]
    if node.name not in getting and not (survivor and any(each.lacks_image for each in services)):
        unused.add("tar")
    return tuple(name for name in node_programs.filter_required_programs(node.missing_programs) if name not in unused)


def cannot_write_run_files(node: NodeFacts) -> bool:
    """Return whether no run can lock the host, or record anything there."""
    data = node.data
    if data is not None and data.absent is not None and data.backup_root.startswith(f"{data.absent.path}/"):
        return True
    if data is not None and is_blocked_by_full_disk(node) and data.free < _RECORD_SPACE:
        return True
    return is_data_dir_read_only(node) or not _FOR_DATA.issuperset(
        node_programs.filter_required_programs(node.missing_programs)
    )


def must_skip_idle_unwritable_host(node: NodeFacts, run: str) -> bool:
    """Return whether a run has to leave a host untouched, and safely can: no etcd runs there, and nothing would start one."""
    is_armed = any(each.runs_or_autostarts for each in node.containers)
    may_start = is_armed or any(_may_start_etcd(each, node) for each in node.starters)
    return (
        cannot_write_run_files(node) and node.run_dir(run) is None and not may_start and node.starters_problem is None
    )


def _may_start_etcd(starter: Supervisor, node: NodeFacts) -> bool:
    """A survey lists every unit that mentions a container runtime, including the runtime's own daemon."""
    if not (starter.active or starter.enabled):
        return False
    words = (*_BRINGS_ETCD, *(each.original_name for each in node.containers))
    return starter.kind is SupervisorKind.ENGINE or any(word in f"{starter.name} {starter.commands}" for word in words)


def exclude_supplied_paths(paths: Sequence[str], supplied: Sequence[str]) -> tuple[str, ...]:
    """Return the paths that are neither among the supplied files nor a directory above one."""
    return tuple(path for path in paths if not any(f"{file}/".startswith(f"{path}/") for file in supplied))


def is_error_cause_fixed(node: NodeFacts, error: str) -> bool:
    """Return whether a logged error names a condition that the survey has checked, and that the host no longer has."""
    if "no space left on device" in error:
        return node.data is not None and not _lacks_space(node)
    if "read-only file system" in error:
        return node.data is not None and not node.data.unwritable
    if "cannot assign requested address" in error:
        return any(f" {address}:" in error for address in node.listen_addresses)
    if "no such file or directory" in error and not list_tls_file_faults(node):
        files = [path for each in node.certificates if not each.problem for path in (each.path, each.key, each.ca)]
        return any(f" {path}:" in error for path in files)
    return False


def is_ignored_by_kubelet(node: NodeFacts) -> bool:
    """Return whether a kubelet runs and has etcd's manifest, while etcd neither runs nor has logged a reason to exit."""
    is_running = node.launcher is not None and (node.launcher.unit, node.launcher.state) == ("kubelet", "running")
    is_due = any(each.state == "restarting" for each in node.own_containers)
    return is_running and is_due and not node.last_error and not was_stopped_repeatedly(node)


def unresolved_exit_error(node: NodeFacts) -> str:
    """Return the error with which the node's etcd has exited, or "" if its cause has been removed since."""
    return "" if is_error_cause_fixed(node, node.last_error) else node.last_error
