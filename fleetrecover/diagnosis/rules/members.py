"""Findings about the cluster's membership."""

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence

from fleetrecover.cluster.authentication import describe_missing_root_role, has_etcd_denied_access
from fleetrecover.cluster.distributions import needs_server_install
from fleetrecover.cluster.instances import own_container
from fleetrecover.cluster.leaders import reported_leader_ids, unhealthy_nodes_with_leader
from fleetrecover.cluster.members import ClusterMember, is_learner_with_leader
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.cluster.placement import (
    MisplacedMember,
    are_temporary_urls,
    find_displaced_members,
    find_misplaced_members,
    is_loopback,
)
from fleetrecover.cluster.removed_members import find_returned_members, hosts_able_to_form_old_quorum
from fleetrecover.cluster.symptoms import has_fault_outlasting_recovery
from fleetrecover.diagnosis.advice import alarm_advice, format_stop_etcd_line, peer_url_update_advice
from fleetrecover.diagnosis.finding import Finding, FindingType, Severity
from fleetrecover.diagnosis.result import RETURNED
from fleetrecover.diagnosis.rules.elections import PEERS_BLOCKED, cut_off_findings
from fleetrecover.diagnosis.rules.hosts import STORED_ALARM
from fleetrecover.diagnosis.rules.reachability import (
    HOST_NOT_MEMBER,
    MEMBER_GONE,
    MEMBER_UNHEALTHY,
    MEMBER_UNSTARTED,
    REPAIR_ADVICE,
    unreachable_host_finding,
    unreachable_member_finding,
)
from fleetrecover.etcd.membership import hex_id
from fleetrecover.facts import NodeFacts, Survey
from fleetrecover.language import N_, NN_, _

AUTH_ENABLED = FindingType(
    "auth-enabled",
    Severity.ERROR,
    N_(
        "etcd's authentication is on (according to the data on {hosts}), and {problem}. Recovery, repair, snapshots "
        "and verification need a user with the root role"
    ),
    N_(
        "set ETCDCTL_USER=root:PASSWORD, or set user and password_file under [etcd] in the inventory; then run the "
        "same command again"
    ),
    check="alarms",
    forbids=("reset", "repair"),
)


def authentication_findings(survey: Survey) -> Iterator[Finding]:
    """Report that etcd's authentication is enabled and that we cannot act as a user with the root role."""
    # While some members are healthy only their databases count: an older disk may predate `auth disable`.
    asked = survey.healthy_nodes or survey.nodes
    known = {node.name: node.db for node in asked if node.db is not None and node.db.auth_enabled}
    if not known:
        return
    admins = {name for db in known.values() for name in db.admins}
    users = {node.name: node.etcd_user for node in survey.nodes if own_container(survey, node) is not None}
    if problem := describe_missing_root_role(survey.fleet, admins, users):
        severity = Severity.INFO if all(node.is_healthy for node in survey.nodes) else Severity.ERROR
        yield AUTH_ENABLED.build_finding(next(iter(known)), severity=severity, hosts=", ".join(known), problem=problem)


_ACCESS_DENIED = AUTH_ENABLED.with_wording(
    N_("etcd runs on {hosts}, but denied access because its authentication is on")
)


def access_denied_finding(survey: Survey) -> Finding | None:
    """Return a finding if etcd has denied a read. That member is alive and may be serving, so no advice may stop it."""
    hosts = [node.name for node in survey.nodes if has_etcd_denied_access(node)]
    return _ACCESS_DENIED.build_finding(hosts[0], hosts=", ".join(hosts)) if hosts else None


def needs_etcd_user(findings: Iterable[Finding]) -> bool:
    """Return whether a finding says that etcd's authentication is on, and that we lack a user with the root role."""
    return any(each.code == AUTH_ENABLED.code for each in findings)


SPLIT_BRAIN = FindingType(
    "split-brain",
    Severity.ERROR,
    N_("SPLIT BRAIN: healthy members report different member lists ({sides}), and both sides accept client requests"),
)

OTHER_QUORUM = SPLIT_BRAIN.with_wording(
    N_(
        "{node} is not a member of the available cluster and reports member {leader} as its leader: a second quorum "
        "may be running"
    ),
    N_(
        "check again in a minute. If this persists, stop etcd on the side that should be gone and check again. To "
        "stop this side: `{stop}`"
    ),
)


def second_quorum_finding(survey: Survey, known: Sequence[ClusterMember]) -> Finding | None:
    """Return a finding if a node outside the available cluster reports another leader, so that a second quorum may exist."""
    members = {member.id for member in known}
    leaders = reported_leader_ids(survey)
    for node in survey.nodes:
        status = node.status
        if status is None or status.member_id in members or status.leader_id in {0, *leaders} or not known:
            continue
        return OTHER_QUORUM.build_finding(
            node.name, leader=hex_id(status.leader_id), stop=format_stop_etcd_line(survey, node)
        )
    return None


LEADER_WITHOUT_READS = FindingType(
    "slow",
    Severity.ERROR,
    NN_(
        "{followers} reports {name} as leader, which implies a quorum, but no linearizable read succeeded: {problem}",
        "{followers} report {name} as leader, which implies a quorum, but no linearizable read succeeded: {problem}",
    ),
    N_(
        "the cluster is available, or was a moment ago. Check {name}, the disks and the load. If every member is "
        "really down, run the same command again in a minute. If this persists and clients get no response, run "
        "`{stop}`, then the same command again"
    ),
)


def leader_without_reads_finding(survey: Survey, known: Sequence[ClusterMember]) -> Finding | None:
    """Return a finding if a member reports a leader although no linearizable read succeeded."""
    nodes = unhealthy_nodes_with_leader(survey)
    if not nodes:
        return None
    first = nodes[0]
    assert first.status is not None
    leader = first.status.leader_id
    member = next((member for member in known if member.id == leader), None)
    problem = next((node.status.problem for node in nodes if node.status and node.status.problem), None)
    return LEADER_WITHOUT_READS.build_finding(
        first.name,
        len(nodes),
        followers=", ".join(node.name for node in nodes),
        name=member.label if member is not None else _("member {member}", member=hex_id(leader)),
        problem=problem or _("no answer in time"),
        stop=format_stop_etcd_line(survey, first),
    )


WRONG_HOST = FindingType(
    "wrong-host",
    Severity.WARNING,
    N_(
        "{node} runs member {member}, but its peer URL {urls} points to {owners}, so the other members cannot reach "
        "it. Were disks or addresses swapped?"
    ),
    N_("`{recover}` updates the peer URL to this host"),
    needs_repair=True,
    fixed_in_passing=True,
)

URL_SWAP_INTERRUPTED = WRONG_HOST.with_wording(
    N_("{node}: an interrupted swap of peer URLs left it with the temporary URL {urls}")
)

_URL_OUTDATED = WRONG_HOST.with_wording(
    N_("{node} advertises {wanted}, but the member list has {urls}, where the other members cannot reach it")
)


_URL_OF_DEFAULT_RESTORE = WRONG_HOST.with_wording(
    N_(
        "{node} advertises {wanted}, but the member list has {urls}, where no other host can reach it. A restore by "
        "etcdctl or etcdutl without options leaves that URL. Other hosts that were restored that way are separate clusters"
    ),
    N_("add any such hosts to hosts.toml, so that their data is compared. `{recover}` updates the peer URL"),
)


def misplaced_member_finding(survey: Survey, one: MisplacedMember) -> Finding:
    """Return the finding for a member that runs on another host than its peer URL names."""
    node, member = survey.node(one.host), one.member
    by = next(iter(survey.healthy_nodes), node)  # the host itself may have no etcd that runs
    declared = WRONG_HOST
    if are_temporary_urls(member.peer_urls):
        declared = URL_SWAP_INTERRUPTED
    elif one.wanted and is_loopback(one.named):
        declared = _URL_OF_DEFAULT_RESTORE
    elif one.wanted and not any(other.name in one.named for other in survey.nodes if other is not node):
        declared = _URL_OUTDATED
    return declared.build_finding(
        one.host,
        wanted=", ".join(one.wanted),
        member=member.name or hex_id(member.id),
        urls=", ".join(member.peer_urls),
        owners=", ".join(one.named),
        advice=None if one.wanted else peer_url_update_advice(survey, by, member.id, member.peer_urls, node.host),
    )


MEMBER_DISPLACED = MEMBER_GONE.with_wording(
    N_("{member} is not running anywhere: another member uses its peer URL {urls}, and no host has its data"),
    N_("`{recover}` removes it"),
)

_BEYOND_REPAIR = MEMBER_UNHEALTHY.with_wording(MEMBER_UNHEALTHY.message, "", waits=True)
"""Another finding names the cause, and has the advice."""
_NOT_ADDABLE = HOST_NOT_MEMBER.with_wording(HOST_NOT_MEMBER.message, "", waits=True)

STILL_LEARNER = FindingType(
    "learner", Severity.WARNING, N_("{member} is still a learner"), REPAIR_ADVICE, needs_repair=True
)


def membership_findings(
    survey: Survey, live: Sequence[NodeFacts], known: Sequence[ClusterMember], options: RecoverOptions
) -> list[Finding]:
    """Compare the member list of an available cluster with the inventory."""
    found: list[Finding] = []
    healthy = {node.name for node in live}
    member_hosts = {member.host for member in known}
    nowhere = find_displaced_members(survey, known, options.dead)
    for member in known:
        unreachable = unreachable_member_finding(survey, member, options.dead)
        if member in nowhere:
            found.append(
                MEMBER_DISPLACED.build_finding(None, member=member.label_with_noun, urls=", ".join(member.peer_urls))
            )
        elif unreachable is not None:
            found.append(unreachable)
        elif member.host is None:
            found.append(MEMBER_GONE.build_finding(None, member=member.label_with_noun))
        elif not member.name:
            found.append(MEMBER_UNSTARTED.build_finding(member.host, member=member.label))
        elif member.host not in healthy and not is_learner_with_leader(survey.node(member.host), member):
            node = survey.node(member.host)
            is_beyond_repair = has_fault_outlasting_recovery(node) or needs_server_install(survey, node)
            declared = _BEYOND_REPAIR if is_beyond_repair else MEMBER_UNHEALTHY
            found.append(declared.build_finding(member.host, member=member.label_with_noun))
            found += _firewall_findings(survey, node, live)
        elif member.learner:
            found.append(STILL_LEARNER.build_finding(member.host, member=member.label))
    found += [misplaced_member_finding(survey, one) for one in find_misplaced_members(survey, known)]
    for node in survey.nodes if known else ():
        if node.name not in member_hosts and node.name not in options.dead:
            declared = _NOT_ADDABLE if needs_server_install(survey, node) else HOST_NOT_MEMBER
            found.append(
                declared.build_finding(node.name) if node.is_accessible else unreachable_host_finding(survey, node)
            )
    return found + _alarm_findings(survey, known)


def _firewall_findings(survey: Survey, node: NodeFacts, live: Sequence[NodeFacts]) -> Iterator[Finding]:
    """Report a member that is cut off from the leader. A lost address has a finding of its own."""
    leader = next((each for each in live if each.status is not None and each.status.is_leader), live[0])
    return (each for each in cut_off_findings(survey, node, leader) if each.code == PEERS_BLOCKED.code)


MEMBER_RETURNED = FindingType(
    RETURNED,
    Severity.WARNING,
    N_("{node} has come back with the data of member {member}, which this cluster has removed"),
    N_("`{recover}` fences it, backs up its data, and adds it as a new member"),
    fixed_in_passing=True,
)

OLD_QUORUM_RETURNED = MEMBER_RETURNED.with_wording(
    N_(
        "{node} has come back with the data of member {member}, which this cluster has removed. {hosts} could form "
        "the OLD quorum and serve data from before the recovery"
    ),
    severity=Severity.ERROR,
)


def returned_member_findings(survey: Survey, options: RecoverOptions, known: Sequence[ClusterMember]) -> list[Finding]:
    """Report removed members that have come back with their old data."""
    if not known:
        return []
    back = find_returned_members(survey, frozenset(member.id for member in known), options.dead)
    able = hosts_able_to_form_old_quorum(back)
    return [
        (OLD_QUORUM_RETURNED if one.node in able else MEMBER_RETURNED).build_finding(
            one.node, member=f"{one.member_id:x}", hosts=", ".join(able)
        )
        for one in back
    ]


ACTIVE_ALARM = STORED_ALARM.with_wording(N_("alarm {kind} of {members}"))


def _alarm_findings(survey: Survey, known: Sequence[ClusterMember]) -> list[Finding]:
    """Return one finding for each kind of alarm. Every member reports the alarms of all members."""
    asked = next((node for node in survey.nodes if node.alarms), None)
    if asked is None:
        return []
    names = {hex_id(cluster_member.id): cluster_member.label for cluster_member in known}
    by_kind: dict[str, list[str]] = {}
    for alarm in sorted({alarm for node in survey.nodes for alarm in node.alarms or ()}):
        kind, _, member = alarm.partition(" ")
        by_kind.setdefault(kind, []).append(names.get(member, member))
    return [
        ACTIVE_ALARM.build_finding(
            asked.name, kind=kind, members=", ".join(members), advice=alarm_advice(survey, asked, [kind])
        )
        for kind, members in by_kind.items()
    ]


_SAME_NAME = FindingType(
    "same-name",
    Severity.WARNING,
    N_("the members on {hosts} have the same name, {name}"),
    N_('give each etcd its own --name and restart it. Until then a new member can fail with "member count is unequal"'),
    degrades=False,
)


def duplicate_member_name_findings(known: Sequence[ClusterMember]) -> Iterator[Finding]:
    """Report members that share a name. --initial-cluster takes them for one member with two URLs."""
    for name, count in Counter(member.name for member in known if member.name).items():
        if count > 1:
            hosts = [member.host or hex_id(member.id) for member in known if member.name == name]
            yield _SAME_NAME.build_finding(None, hosts=", ".join(hosts), name=name)
