"""The members that must be accounted for before a recovery: unreachable voters, and running ones that cannot be queried."""

from collections.abc import Sequence

from fleetrecover.cluster.declared_dead import SSH_RESPONDED
from fleetrecover.cluster.members import (
    ClusterMember,
    host_of_url,
    members_of_configuration,
    possible_voter_hosts,
    quorum,
    voting_members,
)
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.cluster.replica import find_rebootstrapped_hosts
from fleetrecover.facts import AWAITS_QUORUM, NodeFacts, Survey
from fleetrecover.survivor.candidates import rank_candidates
from fleetrecover.survivor.evidence import build_survivor_candidates
from fleetrecover.util.timestamps import parse_iso_timestamp

CRASHES_WITHIN = 60.0
"""Seconds after its start within which etcd has read damaged files and crashed."""


def find_unaccounted_voters(
    survey: Survey, options: RecoverOptions, members: Sequence[ClusterMember]
) -> tuple[str, ...]:
    """Return the voters that can neither be stopped nor were declared dead.

    Voters at the commit index count as well as those at the end of the log, because an uncommitted removal may never
    take effect. If no configuration is known, every inventory host counts as a voter.
    """
    missing: list[str] = []
    names = {node.name: node for node in survey.nodes}
    voters = voting_members(members_to_account_for(survey, options, members))
    first = {member.label: member.id for member in reversed(voters)}  # two may have one name
    for member in voters:
        if member.is_named_in(options.dead):
            continue
        if member.host is None or not names[member.host].is_accessible:
            # A reachable host may have the same name, so the id is used if the label is ambiguous.
            clear = first[member.label] == member.id and survey.accessible_node(member.label) is None
            missing.append(member.label if clear else member.id_label)
    unseen = [node for node in survey.nodes if not node.is_accessible and node.name not in options.dead]
    if voters:
        # A host that is up but refuses the login may be serving on its own, whatever the best log says. So may a former
        # member that was reset by hand.
        former_members = (
            _past_and_present_voter_hosts(survey)
            if unseen and not _has_unlocated_removed_member(survey)
            else names.keys()
        )
        unseen = [
            n for n in unseen if n.name in former_members or (n.problem is not None and n.problem.kind in SSH_RESPONDED)
        ]
    missing += [node.name for node in unseen if node.name not in missing]
    return tuple(missing)


def _past_and_present_voter_hosts(survey: Survey) -> frozenset[str]:
    """Return the hosts that any readable log lists as voters, by disk and by address, even if they were removed later."""
    logs = [node.log for node in survey.nodes if node.log is not None]
    configurations = [each for log in logs for each in (log.configuration, log.configuration_at_end)]
    hosts = {
        member.host
        for each in configurations
        for member in voting_members(members_of_configuration(survey, each))
        if member.host is not None
    }
    return frozenset(hosts).union(*(possible_voter_hosts(survey, each) for each in configurations))


def _has_unlocated_removed_member(survey: Survey) -> bool:
    """Return whether a removed member may have been on any unreachable host, where it could be serving on its own.

    The logs may have only its id, or an address that is not in the inventory. Its disk locates it, unless that disk is
    on another member's host and so may be a copy.
    """
    logs = [node.log for node in survey.nodes if node.log is not None]
    removed = {member for log in logs for member in log.configuration_at_end.removed}
    known = [
        cluster_member
        for log in logs
        for c in (log.configuration, log.configuration_at_end)
        for cluster_member in members_of_configuration(survey, c)
    ]
    by_address = _inventory_has_peer_addresses(survey)
    placed = {cluster_member.id for cluster_member in known if cluster_member.host is not None or by_address}
    live_on = {(cluster_member.host, cluster_member.id) for cluster_member in known if cluster_member.host is not None}
    others = {host for host, _ in live_on}
    here = [(node.name, node.log.node_id) for node in survey.nodes if node.log is not None]
    return not removed <= {
        *placed,
        *(member for host, member in here if host not in others or (host, member) in live_on),
    }


def _inventory_has_peer_addresses(survey: Survey) -> bool:
    """Return whether the inventory uses the members' peer addresses. Nothing else identifies an unreachable host."""
    own = {node.name: {host_of_url(url) for c in node.containers for url in c.peer_urls} for node in survey.nodes}
    advertising = [node.host for node in survey.nodes if own[node.name]]
    return not advertising or any({host.address, host.etcd_address} & own[host.name] for host in advertising)


def members_to_account_for(
    survey: Survey, options: RecoverOptions, members: Sequence[ClusterMember]
) -> tuple[ClusterMember, ...]:
    """Return the members at the end of the best log, plus those that exist only at its commit index."""
    # A rebootstrapped cluster is not evidence, so its voters need not be accounted for.
    bootstrapped = find_rebootstrapped_hosts(survey)
    best = next(
        (each for each in rank_candidates(build_survivor_candidates(survey, options)) if each.host not in bootstrapped),
        None,
    )
    if best is None:
        return tuple(members)
    ids = {member.id for member in members}
    return (
        *members,
        *(member for member in members_of_configuration(survey, best.log.configuration) if member.id not in ids),
    )


def crashes_on_its_data(survey: Survey, node: NodeFacts) -> bool:
    """Return whether a running etcd is only between two crashes: it is known to fail, and was started a moment ago.

    One that has run for longer has read its files and survived, so it may be serving clients.
    """
    now = (parse_iso_timestamp(survey.taken_at) or 0.0) + (node.clock_offset or 0.0)
    starts = [parse_iso_timestamp(container.started_at) for container in node.running_containers]
    return bool(node.damage or node.last_error) and all(
        start is not None and now - start < CRASHES_WITHIN for start in starts
    )


def running_voter_hosts(survey: Survey, members: Sequence[ClusterMember]) -> tuple[str, ...]:
    """Return the hosts of voters whose etcd runs, unless it runs as another member or without data."""
    found = []
    for member in members:
        if member.host is None or member.learner:
            continue
        node = survey.node(member.host)
        other = node.log is not None and node.log.node_id != member.id
        wiped = node.data is not None and not node.data.has_member
        if not (other or wiped) and node.running_containers and not crashes_on_its_data(survey, node):
            found.append(member.host)
    return tuple(found)


def find_unqueried_quorum(survey: Survey, members: Sequence[ClusterMember]) -> tuple[str, ...]:
    """Return the voters that run on intact data but could not be queried, if they form a quorum.

    A healthy cluster with a broken `etcdctl` must never be mistaken for one that has lost its quorum.
    """
    voters = voting_members(members)
    unqueried = [
        member.host
        for member in voters
        if member.host is not None
        and (node := survey.node(member.host)).status is None
        and node.status_problem is not None
        and node.status_problem.kind != AWAITS_QUORUM
        and node.log is not None
        and node.running_containers
        and not crashes_on_its_data(survey, node)
    ]
    return tuple(unqueried) if len(unqueried) >= quorum(len(voters)) else ()
