"""Finds the members that can be started as they are, without a reset."""

from collections.abc import Sequence

from fleetrecover.cluster.instances import own_container
from fleetrecover.cluster.logs import lacks_entry
from fleetrecover.cluster.members import ClusterMember, quorum, voting_members
from fleetrecover.cluster.obstacles import cannot_run_etcd
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.cluster.replica import Replica
from fleetrecover.etcd.log import Log
from fleetrecover.facts import Survey


def find_startable_hosts(
    survey: Survey,
    options: RecoverOptions,
    members: Sequence[ClusterMember],
    excluded_hosts: frozenset[str] = frozenset(),
    *,
    files: bool = True,
) -> tuple[str, ...]:
    """Return the hosts of voters that have an instance, their own intact data and, with `files`, a host that can run etcd.

    Hosts in `excluded_hosts` are excluded: members that have forgotten acknowledged writes could elect one of their own. If the
    rest form a quorum, only those that could hold an election by their own configurations are returned.
    """
    logs_by_member: dict[int, tuple[str, Log]] = {}
    for member in members:
        if member.learner or member.host is None or member.host in excluded_hosts or member.is_named_in(options.dead):
            continue
        node = survey.node(member.host)
        found, log = own_container(survey, node), node.log
        if not node.is_accessible or found is None or found.forced or (files and cannot_run_etcd(node)):
            continue
        if node.pair is not None or node.database_doubt:
            continue
        if node.damage or not node.has_member_data or log is None or log.node_id != member.id:
            continue
        replica = Replica.from_node_disk(node)
        if replica.db_fault is None and not replica.has_applied_past_log:
            logs_by_member[member.id] = (member.host, log)
    logs_by_member = _filter_able_to_follow(survey, logs_by_member)
    voters = voting_members(members)
    if len(logs_by_member) >= quorum(len(voters)):
        logs_by_member = _filter_electable(logs_by_member)
    return tuple(host for host, _ in logs_by_member.values())


def _filter_able_to_follow(survey: Survey, logs_by_member: dict[int, tuple[str, Log]]) -> dict[int, tuple[str, Log]]:
    """Drop the members whose database has applied an entry that the future leader lacks. They could never follow it."""
    if not logs_by_member:
        return logs_by_member
    best = max((log for _, log in logs_by_member.values()), key=lambda log: log.last)
    return {
        member_id: (host, log)
        for member_id, (host, log) in logs_by_member.items()
        if (db := survey.node(host).db) is None or not lacks_entry(best, log, db.consistent_index)
    }


def _filter_electable(logs_by_member: dict[int, tuple[str, Log]]) -> dict[int, tuple[str, Log]]:
    """Keep the members that are voters and have a quorum by their own configuration, at the commit index and at the
    log's end.
    """
    if not logs_by_member:
        return logs_by_member
    _, best = max(logs_by_member.values(), key=lambda found: found[1].last)
    left = {
        member_id: found
        for member_id, found in logs_by_member.items()
        if all(
            member_id in voters
            and len(voters & logs_by_member.keys()) >= quorum(len(voters))
            # Quorums of configurations that differ by more than one member need not overlap, so each could elect a
            # leader.
            and min(len(voters ^ other) for other in _committed_and_final_voters(best)) <= 1
            for voters in _committed_and_final_voters(found[1])
        )
    }
    return left if len(left) == len(logs_by_member) else _filter_electable(left)


def _committed_and_final_voters(log: Log) -> tuple[frozenset[int], frozenset[int]]:
    return log.configuration.voters, log.configuration_at_end.voters
