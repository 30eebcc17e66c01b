"""Findings about the hosts that etcd runs on: clocks, alarms, disk space, the database quota and peer ports."""

from collections.abc import Iterator

from fleetrecover.cluster.certificates import list_tls_file_faults
from fleetrecover.cluster.distributions import needs_kubeadm_join
from fleetrecover.cluster.instances import own_container
from fleetrecover.cluster.obstacles import SPACE_MARGIN, is_blocked_by_full_disk, is_data_dir_read_only
from fleetrecover.cluster.symptoms import (
    NOSPACE,
    has_lost_address,
    list_hosts_over_quota,
    member_quota_bytes,
    raised_alarm_kinds,
)
from fleetrecover.diagnosis.advice import alarm_advice
from fleetrecover.diagnosis.finding import Finding, FindingType, Rule, Severity
from fleetrecover.diagnosis.installers import kubeadm_join_findings, rke_rebuild_findings, server_install_findings
from fleetrecover.diagnosis.new_addresses import new_address_advice
from fleetrecover.diagnosis.rules.certificates import certificate_findings, tls_file_findings
from fleetrecover.diagnosis.rules.disks import backup_obstacle_findings
from fleetrecover.diagnosis.rules.distributions import disabled_etcd_findings
from fleetrecover.diagnosis.rules.elections import cut_off_findings
from fleetrecover.diagnosis.rules.instances import (
    broken_launcher_findings,
    crash_findings,
    restart_policy_findings,
    stray_container_findings,
    taken_name_findings,
)
from fleetrecover.diagnosis.rules.prerequisites import (
    incomplete_installation_findings,
    missing_tool_findings,
    other_ca_findings,
    peer_trust_findings,
)
from fleetrecover.diagnosis.rules.reachability import ADDRESS_GONE, lost_peer_address_finding
from fleetrecover.diagnosis.rules.runs import remaining_backup_findings
from fleetrecover.diagnosis.rules.unconfigured import unconfigured_etcd_findings
from fleetrecover.diagnosis.rules.unknown import absent_disk_finding
from fleetrecover.diagnosis.suggestions import OnHost, then_recover
from fleetrecover.facts import NodeFacts, Survey
from fleetrecover.language import N_, Rerun, _
from fleetrecover.next_steps import then_again
from fleetrecover.shell.syntax import quote

CLOCK_WARNING = 1.0
CLOCK_ERROR = 30.0
QUOTA_WARNING = 0.9


def host_findings(survey: Survey) -> Iterator[Finding]:
    """Apply `NODE_RULES` to each reachable node, then report the backups that closed runs have left."""
    for node in survey.nodes:
        if node.reachable:
            # A reinstalled host lacks much, and `kubeadm join` brings all of it.
            for rule in (
                (_clock_skew_findings, kubeadm_join_findings, reset_host_findings)
                if needs_kubeadm_join(survey, node)
                else NODE_RULES
            ):
                yield from rule(survey, node)
    yield from filter(None, [lost_peer_address_finding(survey.nodes, survey=survey)])
    yield from remaining_backup_findings(survey)


CLOCK_SKEW = FindingType(
    "clock",
    Severity.WARNING,
    N_("{node}'s clock is {seconds:,.1f} s ahead of this machine's"),
    N_("correct it (chrony, timedatectl): certificates and leases depend on it"),
    check="clock",
    degrades=False,
)

CLOCK_BEHIND = CLOCK_SKEW.with_wording(N_("{node}'s clock is {seconds:,.1f} s behind this machine's"))

_LARGE_OFFSET = _(
    "correct it (chrony, timedatectl): certificates and leases depend on it, and an offset this large makes new "
    "certificates invalid"
)


def _clock_skew_findings(survey: Survey, node: NodeFacts) -> Iterator[Finding]:
    offset = node.clock_offset
    if offset is not None and abs(offset) >= CLOCK_WARNING:
        advice = _LARGE_OFFSET if abs(offset) >= CLOCK_ERROR else None
        yield (CLOCK_SKEW if offset > 0 else CLOCK_BEHIND).build_finding(node.name, seconds=abs(offset), advice=advice)


STORED_ALARM = FindingType(
    "alarm",
    Severity.WARNING,
    N_("{node}'s database has the alarm {kind} of member {member}"),
    N_("the alarm survives a recovery; once etcd runs, `{verify}` shows how to clear it"),
    check="alarms",
)


def _stored_alarm_findings(survey: Survey, node: NodeFacts) -> Iterator[Finding]:
    """Report the alarms in the database of a member that could not be queried."""
    if node.alarms is None and node.db is not None:
        for alarm in node.db.alarms:
            advice = alarm_advice(survey, node, [NOSPACE]) if alarm.kind == NOSPACE else None
            yield STORED_ALARM.build_finding(node.name, kind=alarm.kind, member=f"{alarm.member_id:x}", advice=advice)


DISK_FULL = FindingType(
    "space",
    Severity.ERROR,
    N_("{node}: {left} on the filesystem of {path}: etcd cannot write there"),
    then_again(N_("free {missing:,.0f} MB on it")),
    check="space",
    degrades=False,
    headline=True,
)

WAL_DISK_FULL = DISK_FULL.with_wording(
    N_("{node}: only {free:,.0f} MB are free on the filesystem of {path}: etcd cannot write its WAL there")
)

NO_SPACE_FOR_COPY = DISK_FULL.with_wording(
    N_("{node}: {free:,.0f} MB are free, but a recovery from this node needs {needed:,.0f} MB to copy its data"),
    N_(
        "free {missing:,.0f} MB on the filesystem of {path}, or use another filesystem of that node: `recover "
        "--work-dir DIR`"
    ),
    severity=Severity.WARNING,
)


def _disk_space_findings(survey: Survey, node: NodeFacts) -> Iterator[Finding]:
    data = node.data
    if data is None or data.absent is not None or not (data.exists or is_blocked_by_full_disk(node)):
        return
    need = data.size + SPACE_MARGIN
    missing = (need - data.free) / 1e6
    if data.free < SPACE_MARGIN:
        left = _("only {free:,.0f} MB are free", free=data.free / 1e6) if data.free >= 1e6 else _("no space is left")
        yield DISK_FULL.build_finding(node.name, left=left, path=data.real, missing=missing)
    elif data.wal and not data.wal_shared and data.wal_free < SPACE_MARGIN:
        missing = (SPACE_MARGIN + data.wal_size - data.wal_free) / 1e6
        yield WAL_DISK_FULL.build_finding(node.name, free=data.wal_free / 1e6, path=data.wal, missing=missing)
    elif data.has_member and data.free < need:
        yield NO_SPACE_FOR_COPY.build_finding(
            node.name, free=data.free / 1e6, needed=need / 1e6, path=data.real, missing=missing
        )


READ_ONLY = FindingType(
    "read-only",
    Severity.ERROR,
    N_("{node}: the filesystem of {path} is read-only, so etcd cannot run"),
    then_recover(N_("find out why (`dmesg`), remount it read-write")),
    check="space",
    headline=True,
)


_USER_MISSING = FindingType(
    "user-missing",
    Severity.ERROR,
    N_("{node}: the user {user} of etcd's unit does not exist"),
    then_recover(N_("run `{add}`"), is_routine=True),
    check="image",
    headline=True,
)

_HOST_RESET = FindingType(
    "host-reset",
    Severity.WARNING,
    N_("{node} has neither etcd's data nor its certificates"),
    N_("if it was reset on purpose, remove {node} from the inventory, then run `{diagnose}`"),
    degrades=False,
    waits=True,
)


def reset_host_findings(survey: Survey, node: NodeFacts) -> Iterator[Finding]:
    """Report a host as `kubeadm reset` and its like leave it. Nothing on it says whether it is meant to come back."""
    is_empty = node.data is not None and not node.has_member_data and node.data.absent is None
    if survey.healthy_nodes and is_empty and list_tls_file_faults(node):
        yield _HOST_RESET.build_finding(node.name, diagnose=Rerun(("diagnose",)))


def _unusable_host_findings(survey: Survey, node: NodeFacts) -> Iterator[Finding]:
    if node.missing_user:
        add = OnHost(survey.fleet, node.host, f"useradd --system --user-group {quote(node.missing_user)}")
        yield _USER_MISSING.build_finding(node.name, user=node.missing_user, add=add)
    if node.data is not None and is_data_dir_read_only(node):
        yield READ_ONLY.build_finding(node.name, path=node.data.real)
    if node.lost_addresses:
        yield ADDRESS_GONE.build_finding(
            node.name, addresses=", ".join(node.lost_addresses), advice=new_address_advice(survey)
        )
    yield from unconfigured_etcd_findings(survey, node)
    yield from disabled_etcd_findings(survey, node)
    yield from server_install_findings(survey, node)
    if node.is_accessible:  # otherwise `connection_and_runtime_findings` has reported it
        yield from broken_launcher_findings(survey, node)


def first_host_obstacle_finding(survey: Survey, node: NodeFacts, peer: NodeFacts | None = None) -> Finding | None:
    """Return the first finding that keeps a host from being a member, whatever its data. `peer` is another member."""
    return next(iter(host_obstacle_findings(survey, node, peer)), None)


def host_obstacle_findings(survey: Survey, node: NodeFacts, peer: NodeFacts | None = None) -> list[Finding]:
    return [
        *filter(None, [absent_disk_finding(survey, node)]),
        *kubeadm_join_findings(survey, node),
        *_unusable_host_findings(survey, node),
        *(_disk_space_findings(survey, node) if is_blocked_by_full_disk(node) else ()),
        *tls_file_findings(survey, node),
        *incomplete_installation_findings(survey, node),
        *peer_trust_findings(survey, node, peer),
        *missing_tool_findings(survey, node),
        *cut_off_findings(survey, node, peer),
        *backup_obstacle_findings(survey, node),
        *taken_name_findings(survey, node),
    ]


def survivor_obstacle_finding(survey: Survey, node: NodeFacts) -> Finding | None:
    """Return the first finding that keeps a cluster from being rebuilt from this host's data."""
    return next(missing_tool_findings(survey, node, survivor=True), None) or first_host_obstacle_finding(survey, node)


NEAR_QUOTA = FindingType(
    "near-quota",
    Severity.WARNING,
    N_("{node}: the database uses {percent}% of its {quota:,.0f} MB quota. At 100% etcd rejects writes"),
    N_("compact and defragment it, or raise --quota-backend-bytes"),
    check="space",
    degrades=False,
)


OVER_QUOTA = FindingType(
    "over-quota",
    Severity.WARNING,
    N_("{node}: the database has outgrown its {quota:,.0f} MB quota, so the next write raises the alarm NOSPACE"),
    N_("`{recover}` defragments it"),
    check="space",
    needs_repair=True,
)


def _near_quota_findings(survey: Survey, node: NodeFacts) -> Iterator[Finding]:
    own = own_container(survey, node)
    if own is None or own.config is None:
        return
    quota = member_quota_bytes(survey, node)
    if node.name in list_hosts_over_quota(survey) and not raised_alarm_kinds(survey.healthy_nodes):
        yield OVER_QUOTA.build_finding(node.name, quota=quota / 1e6)
    elif node.db is not None and 0 < quota * QUOTA_WARNING <= node.db.size:
        yield NEAR_QUOTA.build_finding(node.name, percent=100 * node.db.size // quota, quota=quota / 1e6)


def _explains_silent_port(survey: Survey, silent: Finding, other: Finding) -> bool:
    return other.severity is Severity.ERROR and other.declared.check == silent.declared.check


PEER_PORT_SILENT = FindingType(
    "peer-port",
    Severity.WARNING,
    N_("{node} gets no response from {host} at {address}:{port}"),
    N_("check the firewalls between them: members that cannot reach each other cannot elect a leader"),
    check="ports",
    symptom_of=_explains_silent_port,
    degrades=False,
)

PEER_PORT_REFUSED = PEER_PORT_SILENT.with_wording(
    N_("{host} refuses connections from {node} at {address}:{port}, although etcd runs there"),
    N_("check --listen-peer-urls there, and the firewalls between them"),
)


def _peer_port_findings(survey: Survey, node: NodeFacts) -> Iterator[Finding]:
    for port in node.ports:
        try:
            other = survey.node(port.name)
        except KeyError:
            continue
        # An etcd without settings advertises this name, under which the node has only tried itself.
        if port.address == "localhost":
            continue
        if has_lost_address(node) or has_lost_address(other):  # that cause has a finding of its own
            continue
        # A published port is forwarded only while its container runs, and a firewall may drop the rest.
        is_closed = not other.running_containers and any(each.network != "host" for each in other.containers)
        if port.answer == "silent" and other.reachable and not is_closed:
            yield PEER_PORT_SILENT.build_finding(node.name, host=port.name, address=port.address, port=port.port)
        elif port.answer == "refused" and other.running_containers and other.status is not None:
            yield PEER_PORT_REFUSED.build_finding(node.name, host=port.name, address=port.address, port=port.port)


NODE_RULES = (
    _clock_skew_findings,
    certificate_findings,
    other_ca_findings,
    incomplete_installation_findings,
    _stored_alarm_findings,
    _unusable_host_findings,
    reset_host_findings,
    _disk_space_findings,
    backup_obstacle_findings,
    _near_quota_findings,
    _peer_port_findings,
    stray_container_findings,
    restart_policy_findings,
    crash_findings,
)
"""The rules for one reachable node, in the order of their findings."""

RULES: tuple[Rule, ...] = (host_findings, rke_rebuild_findings)
