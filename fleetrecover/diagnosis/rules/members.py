"""Findings about the cluster's membership."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from fleetrecover.cluster.authentication import has_denied_access, missing_rights
from fleetrecover.cluster.instances import own_container
from fleetrecover.cluster.leaders import followers, leading
from fleetrecover.cluster.members import ClusterMember, is_following_learner
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.cluster.placement import MisplacedMember, are_temporary_urls, displaced, misplaced
from fleetrecover.cluster.returned import old_quorum, returned_members
from fleetrecover.cluster.symptoms import has_lasting_cause
from fleetrecover.diagnosis.advice import alarm_advice, to_give_url, to_stop
from fleetrecover.diagnosis.finding import Finding, FindingType, Severity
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


def authentication(survey: Survey) -> Iterator[Finding]:
    """Report that etcd's authentication is enabled and that we cannot act as a user with the root role."""
    # While some members are healthy only their databases count: an older disk may predate `auth disable`.
    asked = survey.healthy or survey.nodes
    known = {node.name: node.db for node in asked if node.db is not None and node.db.auth_enabled}
    if not known:
        return
    admins = {name for db in known.values() for name in db.admins}
    users = {node.name: node.etcd_user for node in survey.nodes if own_container(survey, node) is not None}
    if problem := missing_rights(survey.fleet, admins, users):
        severity = Severity.INFO if all(node.healthy for node in survey.nodes) else Severity.ERROR
        yield AUTH_ENABLED.on(next(iter(known)), severity=severity, hosts=", ".join(known), problem=problem)


_ACCESS_DENIED = AUTH_ENABLED.variant(N_("etcd runs on {hosts}, but denied access because its authentication is on"))


def denial_finding(survey: Survey) -> Finding | None:
    """Return a finding if etcd has denied a read. That member is alive and may be serving, so no advice may stop it."""
    hosts = [node.name for node in survey.nodes if has_denied_access(node)]
    return _ACCESS_DENIED.on(hosts[0], hosts=", ".join(hosts)) if hosts else None


def needs_etcd_user(findings: Iterable[Finding]) -> bool:
    """Return whether a finding says that etcd's authentication is on, and that we lack a user with the root role."""
    return any(each.code == AUTH_ENABLED.code for each in findings)


SPLIT_BRAIN = FindingType(
    "split-brain",
    Severity.ERROR,
    N_("SPLIT BRAIN: healthy members report different member lists ({sides}), and both sides accept client requests"),
)

OTHER_QUORUM = SPLIT_BRAIN.variant(
    N_(
        "{node} is not a member of the available cluster and reports member {leader} as its leader: a second quorum "
        "may be running"
    ),
    N_(
        "check again in a minute. If this persists, stop etcd on the side that should be gone and check again. To "
        "stop this side: `{stop}`"
    ),
)


def other_quorum(survey: Survey, known: Sequence[ClusterMember]) -> Finding | None:
    """Return a finding if a node outside the available cluster reports another leader, so that a second quorum may exist."""
    members = {member.id for member in known}
    leaders = leading(survey)
    for node in survey.nodes:
        status = node.status
        if status is None or status.member_id in members or status.leader_id in {0, *leaders} or not known:
            continue
        return OTHER_QUORUM.on(node.name, leader=hex_id(status.leader_id), stop=to_stop(survey, node))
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


def leader_finding(survey: Survey, known: Sequence[ClusterMember]) -> Finding | None:
    """Return a finding if a member reports a leader although no linearizable read succeeded."""
    nodes = followers(survey)
    if not nodes:
        return None
    first = nodes[0]
    assert first.status is not None
    leader = first.status.leader_id
    member = next((member for member in known if member.id == leader), None)
    problem = next((node.status.problem for node in nodes if node.status and node.status.problem), None)
    return LEADER_WITHOUT_READS.on(
        first.name,
        len(nodes),
        followers=", ".join(node.name for node in nodes),
        name=member.label if member is not None else _("member {member}", member=hex_id(leader)),
        problem=problem or _("no answer in time"),
        stop=to_stop(survey, first),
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

URL_SWAP_INTERRUPTED = WRONG_HOST.variant(
    N_("{node}: an interrupted swap of peer URLs left it with the temporary URL {urls}")
)

_URL_OUTDATED = WRONG_HOST.variant(
    N_("{node} advertises {wanted}, but the member list has {urls}, where the other members cannot reach it")
)


def misplaced_finding(survey: Survey, one: MisplacedMember) -> Finding:
    """Return the finding for a member that runs on another host than its peer URL names."""
    node, member = survey.node(one.host), one.seat
    by = next(iter(survey.healthy), node)  # the host itself may have no etcd that runs
    declared = WRONG_HOST
    if are_temporary_urls(member.peer_urls):
        declared = URL_SWAP_INTERRUPTED
    elif one.wanted and not any(other.name in one.named for other in survey.nodes if other is not node):
        declared = _URL_OUTDATED
    return declared.on(
        one.host,
        wanted=", ".join(one.wanted),
        member=member.name or hex_id(member.id),
        urls=", ".join(member.peer_urls),
        owners=", ".join(one.named),
        advice=None if one.wanted else to_give_url(survey, by, member.id, member.peer_urls, node.host),
    )


MEMBER_DISPLACED = MEMBER_GONE.variant(
    N_("{member} is not running anywhere: another member uses its peer URL {urls}, and no host has its data"),
    N_("`{recover}` removes it"),
)

_BEYOND_REPAIR = MEMBER_UNHEALTHY.variant(MEMBER_UNHEALTHY.message, "", waits=True)
"""Another finding names the cause, and has the advice."""

STILL_LEARNER = FindingType(
    "learner", Severity.WARNING, N_("{member} is still a learner"), REPAIR_ADVICE, needs_repair=True
)


def membership_findings(
    survey: Survey, live: Sequence[NodeFacts], known: Sequence[ClusterMember], wish: RecoverOptions
) -> list[Finding]:
    """Compare the member list of an available cluster with the inventory."""
    found: list[Finding] = []
    healthy = {node.name for node in live}
    member_hosts = {member.host for member in known}
    nowhere = displaced(survey, known, wish.dead)
    for member in known:
        unreachable = unreachable_member_finding(survey, member, wish.dead)
        if member in nowhere:
            found.append(MEMBER_DISPLACED.on(None, member=member.called, urls=", ".join(member.peer_urls)))
        elif unreachable is not None:
            found.append(unreachable)
        elif member.host is None:
            found.append(MEMBER_GONE.on(None, member=member.called))
        elif not member.name:
            found.append(MEMBER_UNSTARTED.on(member.host, member=member.label))
        elif member.host not in healthy and not is_following_learner(survey.node(member.host), member):
            declared = _BEYOND_REPAIR if has_lasting_cause(survey.node(member.host)) else MEMBER_UNHEALTHY
            found.append(declared.on(member.host, member=member.called))
        elif member.learner:
            found.append(STILL_LEARNER.on(member.host, member=member.label))
    found += [misplaced_finding(survey, one) for one in misplaced(survey, known)]
    for node in survey.nodes if known else ():
        if node.name not in member_hosts and node.name not in wish.dead:
            found.append(HOST_NOT_MEMBER.on(node.name) if node.accessible else unreachable_host_finding(survey, node))
    return found + _alarm_findings(survey, known)


MEMBER_RETURNED = FindingType(
    "returned-member",
    Severity.WARNING,
    N_("{node} has come back with the data of member {member}, which this cluster has removed"),
    N_("`{recover}` fences it, backs up its data, and adds it as a new member"),
    fixed_in_passing=True,
)

OLD_QUORUM_RETURNED = MEMBER_RETURNED.variant(
    N_(
        "{node} has come back with the data of member {member}, which this cluster has removed. {hosts} could form "
        "the OLD quorum and serve data from before the recovery"
    ),
    severity=Severity.ERROR,
)


def returned_findings(survey: Survey, wish: RecoverOptions, known: Sequence[ClusterMember]) -> list[Finding]:
    """Report removed members that have come back with their old data."""
    if not known:
        return []
    back = returned_members(survey, frozenset(member.id for member in known), wish.dead)
    able = old_quorum(back)
    return [
        (OLD_QUORUM_RETURNED if one.node in able else MEMBER_RETURNED).on(
            one.node, member=f"{one.member_id:x}", hosts=", ".join(able)
        )
        for one in back
    ]


ACTIVE_ALARM = STORED_ALARM.variant(N_("alarm {kind} of {members}"))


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
        ACTIVE_ALARM.on(asked.name, kind=kind, members=", ".join(members), advice=alarm_advice(survey, asked, [kind]))
        for kind, members in by_kind.items()
    ]
