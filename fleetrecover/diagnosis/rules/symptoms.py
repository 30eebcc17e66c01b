"""Findings from etcd's own log and metrics: slow disks, elections, repeated stops, rejected peers and wrong owners.

`recover` fixes none of these, so they wait for the operator.
"""

from collections.abc import Iterator, Sequence

from fleetrecover import limits
from fleetrecover.cluster.histories import is_data_given_up
from fleetrecover.cluster.instances import own_container
from fleetrecover.cluster.members import addresses_of, host_of_url, live_members, members_of_configuration
from fleetrecover.cluster.obstacles import cannot_run_etcd, unresolved_exit_error
from fleetrecover.cluster.placement import find_misplaced_members
from fleetrecover.cluster.removed_members import find_returned_members
from fleetrecover.cluster.runs import list_runs
from fleetrecover.cluster.symptoms import (
    FREQUENT_ELECTIONS,
    has_fault_outlasting_recovery,
    has_slow_disk,
    is_impaired_by_slow_disk,
    was_stopped_repeatedly,
)
from fleetrecover.diagnosis.finding import Finding, FindingType, Rule, Severity
from fleetrecover.diagnosis.rules.callers import REJECTED_STRANGER, outside_callers_finding
from fleetrecover.diagnosis.suggestions import OnHost, then_recover
from fleetrecover.etcd.symptoms import WINDOW, Rejection
from fleetrecover.facts import NodeFacts, Survey
from fleetrecover.language import N_, Rerun, _, format_text, join_text
from fleetrecover.runtime import manual
from fleetrecover.util.run_names import parse_run_start_time
from fleetrecover.util.timestamps import parse_iso_timestamp

_MINUTES = round(WINDOW / 60)

SLOW_DISK = FindingType(
    "slow-disk",
    Severity.WARNING,
    N_("slow disk on {hosts}: {measured}"),
    N_("etcd needs flushes under 10 ms. Move its data to a faster disk, or stop what else uses this one"),
    check="disks",
    waits=True,
    can_wait=True,
    headline=True,
)

_SLOW_DISK_NOTE = SLOW_DISK.with_wording(SLOW_DISK.message, severity=Severity.INFO, waits=False)


def slow_disk_finding(nodes: Sequence[NodeFacts]) -> Finding | None:
    """Return one finding for those of the nodes that suffer from their disk, or else a note for those with slow flushes."""
    suffering = [node for node in nodes if is_impaired_by_slow_disk(node)]
    slow = suffering or [node for node in nodes if has_slow_disk(node)]
    if not slow:
        return None
    measured = []
    if stalls := [took for node in slow if node.symptoms is not None for took in node.symptoms.stalls]:
        measured.append(
            _("flushes took up to {seconds:.1f} s in the last {minutes} minutes", seconds=max(stalls), minutes=_MINUTES)
        )
    if averages := [node.flush_times.mean for node in slow if node.flush_times is not None]:
        measured.append(_("a flush takes {milliseconds:,.0f} ms on average", milliseconds=1000 * max(averages)))
    return (SLOW_DISK if suffering else _SLOW_DISK_NOTE).build_finding(
        slow[0].name if len(slow) == 1 else None,
        hosts=", ".join(node.name for node in slow),
        measured=join_text(_(", and "), measured),
    )


def _explains_elections(survey: Survey, elections: Finding, other: Finding) -> bool:
    """Nearly every fault causes elections. What only concerns the next upgrade does not."""
    return other.is_fault and other.declared.check != "upgrade"


ELECTIONS = FindingType(
    "frequent-elections",
    Severity.WARNING,
    N_("{node} has seen {count} elections in {minutes} minutes, the last {seconds} s ago"),
    N_("check the members' disks and load, and the network between them"),
    waits=True,
    symptom_of=_explains_elections,
)

_PAST_ELECTIONS = ELECTIONS.with_wording(ELECTIONS.message, severity=Severity.INFO, waits=False)
_SETTLED = 60
"""The seconds under one leader after which frequent elections are no symptom any more."""


def _frequent_election_findings(survey: Survey) -> Iterator[Finding]:
    """Report the member that has seen the most elections, if they are frequent."""
    seen = {node.name: node.symptoms for node in survey.healthy_nodes if node.symptoms is not None}
    name = max(seen, key=lambda name: seen[name].elections, default=None)
    if name is not None and seen[name].elections >= FREQUENT_ELECTIONS:
        is_over = seen[name].elected_ago >= _SETTLED or _ended_with_run(survey, seen[name].elected_ago)
        declared = _PAST_ELECTIONS if is_over else ELECTIONS
        yield declared.build_finding(name, count=seen[name].elections, minutes=_MINUTES, seconds=seen[name].elected_ago)


def _ended_with_run(survey: Survey, elected_ago: float) -> bool:
    """Return whether the last election came no later than a recent run's last start of an etcd, which explains it."""
    now = parse_iso_timestamp(survey.taken_at) or 0.0
    runs = (parse_run_start_time(run.id) for run in list_runs(survey))
    if not any(start is not None and abs(now - start.timestamp()) < 2 * WINDOW for start in runs):
        return False
    uptimes = [
        now + (node.clock_offset or 0.0) - started
        for node in survey.healthy_nodes
        for container in node.running_containers
        if (started := parse_iso_timestamp(container.started_at))
    ]
    return any(uptime - elected_ago < limits.SOON for uptime in uptimes)


REPEATED_STOPS = FindingType(
    "keeps-stopping",
    Severity.WARNING,
    N_("{node}: etcd was stopped {count} times in {minutes} minutes while it served: {cause}"),
    N_(
        "unless you stopped it yourself, end whatever stops it. `{recover}` treats the member as usual {minutes} minutes later"
    ),
    waits=True,
)


_REPEATED_EXITS = REPEATED_STOPS.with_wording(
    N_("{node}: etcd ended {count} times in {minutes} minutes while it served, last with exit code {code}{cause}"),
    N_("fix the cause of that exit. `{recover}` treats the member as usual {minutes} minutes later"),
)

_DRIVERS_DIFFER = REPEATED_STOPS.with_wording(
    N_("{node}: etcd was stopped {count} times in {minutes} minutes: {cause}. The cgroup drivers differ: {drivers}"),
    N_(
        "set the same cgroup driver in both files (for containerd, systemd is SystemdCgroup = true), and restart the "
        "container runtime and the kubelet"
    ),
)


def _repeated_stop_findings(node: NodeFacts) -> Iterator[Finding]:
    if node.symptoms is None or not was_stopped_repeatedly(node):
        return
    count = node.symptoms.stops
    if node.exit_code and not node.symptoms.signalled and not node.stoppers:
        error = _(". Its last error: {error}", error=node.exit_error) if node.exit_error else ""
        yield _REPEATED_EXITS.build_finding(node.name, code=node.exit_code, cause=error, count=count, minutes=_MINUTES)
        return
    unknown = _("its log has no reason, and the host does not show whether it exited or was killed")
    if node.symptoms.signalled:
        unknown = _("it got a signal to stop, and the host does not show from what")
    drivers = join_text(", ", (_("{driver} in {file}", driver=name, file=file) for file, name in node.cgroup_drivers))
    declared = _DRIVERS_DIFFER if drivers else REPEATED_STOPS
    yield declared.build_finding(
        node.name, cause=join_text("; ", node.stoppers) or unknown, drivers=drivers, count=count, minutes=_MINUTES
    )


_REJECTED_HOST = REJECTED_STRANGER.with_wording(N_("{member} keeps rejecting {node} ({error})"), "", waits=False)


_BETWEEN_PEERS = ("bad certificate", "failed to verify", "does not match")
"""The errors of a handshake in which another etcd has shown a certificate, or has refused the member's."""


def _rejected_peer_findings(survey: Survey) -> Iterator[Finding]:
    """Report each peer that a healthy member keeps rejecting, once."""
    found: dict[str, Finding] = {}
    for member in survey.healthy_nodes:
        for rejection in member.symptoms.rejections if member.symptoms is not None else ():
            if rejection.address and (finding := _rejected_peer_finding(survey, member, rejection)):
                found.setdefault(rejection.address, finding)
    yield from found.values()


def _rejected_peer_finding(survey: Survey, member: NodeFacts, rejection: Rejection) -> Finding | None:
    hosts = {address: node for node in survey.nodes for address in addresses_of(node)}
    if host := hosts.get(rejection.address):
        if host.is_healthy or not host.running_containers:  # a client on that host, or a fault that is over
            return None
        if host.runs_with_old_ca:  # the cause has a finding of its own
            return None
        return _REJECTED_HOST.build_finding(host.name, member=member.name, error=rejection.error)
    # A scanner or a health check fails on the peer port too, but not over a certificate.
    is_peer = rejection.on_peer_port and any(words in rejection.error for words in _BETWEEN_PEERS)
    if not is_peer and rejection.address not in _initial_cluster_addresses(survey, member):
        return None
    return REJECTED_STRANGER.build_finding(
        member.name, peer=rejection.address, error=rejection.error, diagnose=Rerun(("diagnose",))
    )


def _initial_cluster_addresses(survey: Survey, node: NodeFacts) -> set[str]:
    """Return the addresses in a member's --initial-cluster."""
    own = own_container(survey, node)
    if own is None or own.config is None:
        return set()
    return {host_of_url(url) for urls in own.config.initial_cluster.values() for url in urls}


WRONG_OWNER = FindingType(
    "wrong-owner",
    Severity.ERROR,
    N_("{node}: etcd runs as {user}, but another user owns {paths} or files there"),
    then_recover(N_("run `{chown}`"), is_routine=True),
    waits=True,
    headline=True,
)


def wrong_file_owner_findings(survey: Survey, node: NodeFacts) -> Iterator[Finding]:
    """Report the files that etcd was denied because of their owner."""
    own = own_container(survey, node)
    if node.foreign_files and own is not None and own.spec is not None:
        chown = OnHost(survey.fleet, node.host, manual.change_owner(own.spec.runs_as, node.foreign_files))
        yield WRONG_OWNER.build_finding(
            node.name, user=own.spec.runs_as, paths=", ".join(node.foreign_files), chown=chown
        )


LAST_WARNINGS = FindingType(
    "etcd-warnings", Severity.WARNING, N_("{node}: etcd's last warnings: {warnings}"), degrades=False, is_raw_log=True
)


def _is_unhealthy_without_cause(survey: Survey, node: NodeFacts) -> bool:
    """Return whether a member is unhealthy or restarting, and no other rule says why."""
    if (
        node.is_healthy
        or not node.active_containers
        or node.damage
        or unresolved_exit_error(node)
        or cannot_run_etcd(node)
    ):
        return False
    if (
        has_fault_outlasting_recovery(node)
        or is_data_given_up(node)
        or (node.status is not None and node.status.is_learner)
    ):
        return False
    listed = members_of_configuration(survey, node.log.configuration_at_end) if node.log is not None else ()
    if any(each.host == node.name for each in find_misplaced_members(survey, listed)):
        return False
    members = frozenset(member.id for member in live_members(survey, survey.healthy_nodes))
    if members and any(each.node == node.name for each in find_returned_members(survey, members, dead=frozenset())):
        return False
    # While other members are down, one without a leader only warns about them.
    return (
        bool(survey.healthy_nodes)
        or not node.running_containers
        or all(each.running_containers and each.log is not None for each in survey.nodes)
    )


def symptom_findings(survey: Survey) -> Iterator[Finding]:
    """Yield every finding that rests on the members' logs and metrics."""
    yield from filter(None, [slow_disk_finding(survey.nodes)])
    yield from _frequent_election_findings(survey)
    yield from _rejected_peer_findings(survey)
    yield from filter(None, [outside_callers_finding(survey)])
    for node in survey.nodes:
        yield from _repeated_stop_findings(node)
        yield from wrong_file_owner_findings(survey, node)
        if node.symptoms is not None and node.symptoms.warnings and _is_unhealthy_without_cause(survey, node):
            warnings = join_text("; ", (format_text('"{}"', each) for each in node.symptoms.warnings))
            yield LAST_WARNINGS.build_finding(node.name, warnings=warnings)


RULES: tuple[Rule, ...] = (symptom_findings,)

INCURABLE = frozenset(each.code for each in (SLOW_DISK, REPEATED_STOPS))
"""The codes of the causes that are still there after a recovery, although its final check passes."""
