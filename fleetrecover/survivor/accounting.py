"""The members that must be accounted for before a recovery: unreachable voters, and running ones that cannot be queried."""

from __future__ import annotations

from collections.abc import Sequence

from fleetrecover.cluster.declared_dead import ANSWERED
from fleetrecover.cluster.members import ClusterMember, homes_of, host_of_url, quorum, seats_of, voting
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.cluster.replica import rebootstrapped
from fleetrecover.facts import Survey
from fleetrecover.survivor.candidates import rank
from fleetrecover.survivor.evidence import candidates_of


def unaccounted(survey: Survey, wish: RecoverOptions, known: Sequence[ClusterMember]) -> tuple[str, ...]:
    """Return the voters that can neither be stopped nor were declared dead.

    Voters at the commit index count as well as those at the end of the log, because an uncommitted removal may never
    take effect. If no configuration is known, every inventory host counts as a voter.
    """
    away: list[str] = []
    names = {node.name: node for node in survey.nodes}
    voters = voting(accountable(survey, wish, known))
    first = {seat.label: seat.id for seat in reversed(voters)}  # two may have one name
    for seat in voters:
        if seat.among(wish.dead):
            continue
        if seat.host is None or not names[seat.host].accessible:
            # A reachable host may have the same name, so the id is used if the label is ambiguous.
            clear = first[seat.label] == seat.id and survey.at_hand(seat.label) is None
            away.append(seat.label if clear else seat.by_id)
    unseen = [node for node in survey.nodes if not node.accessible and node.name not in wish.dead]
    if voters:
        # A host that is up but refuses the login may be serving on its own, whatever the best log says. So may a former
        # member that was reset by hand.
        once = _once_members(survey) if unseen and not _others_removed(survey) else names.keys()
        unseen = [n for n in unseen if n.name in once or (n.problem is not None and n.problem.kind in ANSWERED)]
    away += [node.name for node in unseen if node.name not in away]
    return tuple(away)


def _once_members(survey: Survey) -> frozenset[str]:
    """Return the hosts that any readable log lists as voters, by disk and by address, even if they were removed later."""
    logs = [node.log for node in survey.nodes if node.log is not None]
    told = [each for log in logs for each in (log.configuration, log.configuration_at_end)]
    seated = {seat.host for each in told for seat in voting(seats_of(survey, each)) if seat.host is not None}
    return frozenset(seated).union(*(homes_of(survey, each) for each in told))


def _others_removed(survey: Survey) -> bool:
    """Return whether a removed member may have been on any unreachable host, where it could be serving on its own.

    The logs may have only its id, or an address that is not in the inventory. Its disk locates it, unless that disk is
    on another member's host and so may be a copy.
    """
    logs = [node.log for node in survey.nodes if node.log is not None]
    removed = {member for log in logs for member in log.configuration_at_end.removed}
    known = [
        seat for log in logs for c in (log.configuration, log.configuration_at_end) for seat in seats_of(survey, c)
    ]
    by_address = _known_by_address(survey)
    placed = {seat.id for seat in known if seat.host is not None or by_address}
    live_on = {(seat.host, seat.id) for seat in known if seat.host is not None}
    others = {host for host, _ in live_on}
    here = [(node.name, node.log.node_id) for node in survey.nodes if node.log is not None]
    return not removed <= {
        *placed,
        *(member for host, member in here if host not in others or (host, member) in live_on),
    }


def _known_by_address(survey: Survey) -> bool:
    """Return whether the inventory uses the members' peer addresses. Nothing else identifies an unreachable host."""
    own = {node.name: {host_of_url(url) for c in node.containers for url in c.peer_urls} for node in survey.nodes}
    told = [node.host for node in survey.nodes if own[node.name]]
    return not told or any({host.address, host.etcd_address} & own[host.name] for host in told)


def accountable(survey: Survey, wish: RecoverOptions, known: Sequence[ClusterMember]) -> tuple[ClusterMember, ...]:
    """Return the members at the end of the best log, plus those that exist only at its commit index."""
    # A rebootstrapped cluster is not evidence, so its voters need not be accounted for.
    anew = rebootstrapped(survey)
    best = next((each for each in rank(candidates_of(survey, wish)) if each.host not in anew), None)
    if best is None:
        return tuple(known)
    ids = {seat.id for seat in known}
    return (*known, *(seat for seat in seats_of(survey, best.log.configuration) if seat.id not in ids))


def running(survey: Survey, known: Sequence[ClusterMember]) -> tuple[str, ...]:
    """Return the hosts of voters whose etcd runs, unless it runs as another member or without data."""
    found = []
    for seat in known:
        if seat.host is None or seat.learner:
            continue
        node = survey.node(seat.host)
        other = node.log is not None and node.log.node_id != seat.id
        anew = node.data is not None and not node.data.has_member
        if not (other or anew) and node.up:
            found.append(seat.host)
    return tuple(found)


def unasked(survey: Survey, known: Sequence[ClusterMember]) -> tuple[str, ...]:
    """Return the voters that run on intact data but could not be queried, if they form a quorum.

    A healthy cluster with a broken `etcdctl` must never be mistaken for one that has lost its quorum.
    """
    voters = voting(known)
    mute = [
        seat.host
        for seat in voters
        if seat.host is not None
        and (node := survey.node(seat.host)).status is None
        and node.status_problem is not None
        and node.log is not None
        and node.up
    ]
    return tuple(mute) if len(mute) >= quorum(len(voters)) else ()
