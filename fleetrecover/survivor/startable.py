"""Finds the members that can be started as they are, without a reset."""

from __future__ import annotations

from collections.abc import Sequence

from fleetrecover.cluster.instances import own_container
from fleetrecover.cluster.logs import lacks_entry
from fleetrecover.cluster.members import ClusterMember, quorum, voting
from fleetrecover.cluster.obstacles import cannot_run
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.cluster.replica import Replica
from fleetrecover.etcd.log import Log
from fleetrecover.facts import Survey


def startable(
    survey: Survey,
    wish: RecoverOptions,
    known: Sequence[ClusterMember],
    aside: frozenset[str] = frozenset(),
    *,
    files: bool = True,
) -> tuple[str, ...]:
    """Return the hosts of voters that have an instance, their own intact data and, with `files`, a host that can run etcd.

    Hosts in `aside` are excluded: members that have forgotten acknowledged writes could elect one of their own. If the
    rest form a quorum, only those that could hold an election by their own configurations are returned.
    """
    ready: dict[int, tuple[str, Log]] = {}
    for member in known:
        if member.learner or member.host is None or member.host in aside or member.among(wish.dead):
            continue
        node = survey.node(member.host)
        found, log = own_container(survey, node), node.log
        if not node.accessible or found is None or found.forced or (files and cannot_run(node)):
            continue
        if node.pair is not None or node.database_doubt:
            continue
        if node.damage or not node.has_member or log is None or log.node_id != member.id:
            continue
        replica = Replica.on_disk(node)
        if replica.db_fault is None and not replica.applied_past_log:
            ready[member.id] = (member.host, log)
    ready = _able_to_follow(survey, ready)
    voters = voting(known)
    if len(ready) >= quorum(len(voters)):
        ready = _electable(ready)
    return tuple(host for host, _ in ready.values())


def _able_to_follow(survey: Survey, ready: dict[int, tuple[str, Log]]) -> dict[int, tuple[str, Log]]:
    """Drop the members whose database has applied an entry that the future leader lacks. They could never follow it."""
    if not ready:
        return ready
    best = max((log for _, log in ready.values()), key=lambda log: log.last)
    return {
        member_id: (host, log)
        for member_id, (host, log) in ready.items()
        if (db := survey.node(host).db) is None or not lacks_entry(best, log, db.consistent_index)
    }


def _electable(ready: dict[int, tuple[str, Log]]) -> dict[int, tuple[str, Log]]:
    """Keep the members that are voters and have a quorum by their own configuration, at the commit index and at the
    log's end.
    """
    if not ready:
        return ready
    _, best = max(ready.values(), key=lambda found: found[1].last)
    left = {
        member_id: found
        for member_id, found in ready.items()
        if all(
            member_id in voters
            and len(voters & ready.keys()) >= quorum(len(voters))
            # Quorums of configurations that differ by more than one member need not overlap, so each could elect a
            # leader.
            and min(len(voters ^ other) for other in _own(best)) <= 1
            for voters in _own(found[1])
        )
    }
    return left if len(left) == len(ready) else _electable(left)


def _own(log: Log) -> tuple[frozenset[int], frozenset[int]]:
    return log.configuration.voters, log.configuration_at_end.voters
