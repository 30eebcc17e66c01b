"""PURE: who must be accounted for before anything is begun: voters that are silent, and etcds that run and cannot be asked."""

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
    """The voters that nobody can vouch for: neither stoppable by us nor declared dead by the operator.

    Those at the commit count beside those at the end of the log: an undecided removal may never come about. Where no
    configuration is known, every host of the inventory counts as a voter.
    """
    away: list[str] = []
    names = {node.name: node for node in survey.nodes}
    voters = voting(accountable(survey, wish, known))
    first = {seat.label: seat.id for seat in reversed(voters)}  # two may have one name
    for seat in voters:
        if seat.among(wish.dead):
            continue
        if seat.host is None or not names[seat.host].accessible:
            # a host at hand may have its name, and is not the one that is away
            clear = first[seat.label] == seat.id and survey.at_hand(seat.label) is None
            away.append(seat.label if clear else seat.by_id)
    unseen = [node for node in survey.nodes if not node.accessible and node.name not in wish.dead]
    if voters:
        # a host that is switched on, and does not let us in, may serve by itself, whoever the best log says that the voters
        # are; so may one that was a member: a reset by hand makes it a cluster of its own
        once = _once_members(survey) if unseen and not _others_removed(survey) else names.keys()
        unseen = [n for n in unseen if n.name in once or (n.problem is not None and n.problem.kind in ANSWERED)]
    away += [node.name for node in unseen if node.name not in away]
    return tuple(away)


def _once_members(survey: Survey) -> frozenset[str]:
    """The hosts that any log at hand has as a voter, though a better one may have removed them since.

    By its disk and by its address: where disks were exchanged, these are two hosts.
    """
    logs = [node.log for node in survey.nodes if node.log is not None]
    told = [each for log in logs for each in (log.configuration, log.configuration_at_end)]
    seated = {seat.host for each in told for seat in voting(seats_of(survey, each)) if seat.host is not None}
    return frozenset(seated).union(*(homes_of(survey, each) for each in told))


def _others_removed(survey: Survey) -> bool:
    """Whether members were removed who may have lived on a host that is silent: any of those may serve by itself.

    The logs may tell no more of one than its id, or an address that the inventory does not have. Its disk tells where it lives,
    unless it lies on a host that is another member's: that may be a copy.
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
    """Whether the inventory's addresses are those at which members are known: of a silent host nothing else tells."""
    own = {node.name: {host_of_url(url) for c in node.containers for url in c.peer_urls} for node in survey.nodes}
    told = [node.host for node in survey.nodes if own[node.name]]
    return not told or any({host.address, host.etcd_address} & own[host.name] for host in told)


def accountable(survey: Survey, wish: RecoverOptions, known: Sequence[ClusterMember]) -> tuple[ClusterMember, ...]:
    """The seats that are known by the end of the best log, and those that vote by its commit alone.

    What was begun anew and is empty is no evidence, so nobody has to answer for its voters.
    """
    anew = rebootstrapped(survey)
    best = next((each for each in rank(candidates_of(survey, wish)) if each.host not in anew), None)
    if best is None:
        return tuple(known)
    ids = {seat.id for seat in known}
    return (*known, *(seat for seat in seats_of(survey, best.log.configuration) if seat.id not in ids))


def running(survey: Survey, known: Sequence[ClusterMember]) -> tuple[str, ...]:
    """The hosts of the voters whose etcd runs in the open; not those that surely run as somebody else, or anew."""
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
    """The voters whose etcd runs on sound data but could not be asked, if they would be a quorum; else nothing.

    A healthy cluster whose `etcdctl` does not work (a wrong option, no such file in the image) must never be taken for
    one that has lost its quorum.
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
