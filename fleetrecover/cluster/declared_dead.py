"""Resolves the arguments of `--dead` to hosts, or to members that have no host.

`--dead` is for hosts that are switched off for good. A host that responds can be stopped and read, so its log counts.
Trusting the flag over the host could discard the best log.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import replace

from fleetrecover.cluster.members import ClusterMember, seats_of, seats_of_list
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.cluster.replica import rebootstrapped
from fleetrecover.etcd.membership import hex_id
from fleetrecover.facts import NodeFacts, Survey

ANSWERED = frozenset({"host-key", "login", "sudo"})
"""Kinds of problems that prove a host is switched on, because an SSH server responded."""


def resolved(survey: Survey, wish: RecoverOptions) -> RecoverOptions:
    """Return the options with `dead` resolved to host names, and to hexadecimal ids for members without a host.

    An argument is a host name, else a member name, else a member id. Unknown ones are kept for the caller to refuse.
    The function is idempotent.

    A run may give a dead member's name to a new member. So that the same command can be repeated, an argument keeps the
    meaning that it had when the run started: while the run is open, and afterwards if it names no member or a host that
    responds.
    """
    hosts = {node.name for node in survey.nodes}
    words = wish.dead - hosts - {member for _, member in wish.meant}
    if not words:
        return wish
    known = tuple(_known(survey))
    found = {word: _one(survey, word, known) for word in words}
    members = {(word, to) for word, to in found.items() if to is not None}
    dead = frozenset(found.get(word) or word for word in wish.dead)
    spelt = frozenset((word, to) for word, to in found.items() if to is not None)
    return replace(wish, dead=dead, meant=wish.meant | members, spelt=wish.spelt | spelt)


def _one(survey: Survey, word: str, known: Iterable[ClusterMember]) -> str | None:
    """Return the host or member id that an argument stands for; None if it is unknown."""
    under_way = dict(_meant(survey, over=False))
    if word in under_way:
        return under_way[word]
    by_name = _named(survey, word) if word else None  # a member that never started has an empty name
    seat = by_name or next((seat for seat in known if seat.id == _id(word)), None)
    if seat is None or (seat.host is not None and answers(survey.node(seat.host))):
        past = dict(_meant(survey, over=True)).get(word)
        if past and (seat is None or _id(past) != seat.id):  # else its disk has come back
            return past
        return None if seat is None else seat.host
    return seat.host or hex_id(seat.id)


def _named(survey: Survey, name: str) -> ClusterMember | None:
    """Return the member of that name in the most trusted membership; of two, the one whose host does not respond.

    Two can share a name when a member's disk was copied to another host.
    """
    for row in _rosters(survey):
        found = [seat for seat in row if seat.name == name]
        if found:
            return min(found, key=lambda seat: seat.host is not None and answers(survey.node(seat.host)))
    return None


def word_for(survey: Survey, seat: ClusterMember) -> str:
    """Return the `--dead` argument for a member: its host's name, else its own name if that is unambiguous, else its id."""
    if seat.host is not None:
        return seat.host
    hosts = {node.name for node in survey.nodes}
    named = {(other.id, other.host) for other in _known(survey) if other.name == seat.name}
    alone = all(member == seat.id or host is None for member, host in named)
    meant = _named(survey, seat.name)
    mine = meant is None or meant.id == seat.id
    return seat.name if seat.name and seat.name not in hosts and alone and mine else hex_id(seat.id)


def _meant(survey: Survey, *, over: bool) -> Iterator[tuple[str, str]]:
    """Yield what arguments meant when runs started: finished runs if `over`, else open ones. Undone runs are skipped."""
    for node in survey.nodes:
        for keep in sorted(node.keeps, key=lambda keep: keep.run):
            if keep.pin is not None and not keep.undone and keep.finished == over:
                yield from keep.pin.meant


def _id(word: str) -> int | None:
    try:
        return int(word, 16)
    except ValueError:
        return None


def _known(survey: Survey) -> Iterator[ClusterMember]:
    """Yield every member that any node knows."""
    return (seat for row in _rosters(survey) for seat in row)


def _rosters(survey: Survey) -> Iterator[tuple[ClusterMember, ...]]:
    """Yield every known membership, most trusted first: member lists, then logs from the furthest one down."""
    # A rebootstrapped cluster reuses the old member names, possibly for other hosts.
    anew = rebootstrapped(survey)
    for node in sorted(survey.nodes, key=lambda node: not node.healthy):
        if node.members:
            yield seats_of_list(survey, node.members)
    logs = [node.log for node in survey.nodes if node.log is not None and node.name not in anew]
    for log in sorted(logs, key=lambda log: (log.last, log.commit), reverse=True):
        yield seats_of(survey, log.configuration_at_end)
        yield seats_of(survey, log.configuration)


def answers(node: NodeFacts) -> bool:
    """Return whether an SSH server responds on the host, even if it refuses the login."""
    return node.reachable or (node.problem is not None and node.problem.kind in ANSWERED)


def living_dead(survey: Survey, wish: RecoverOptions) -> tuple[NodeFacts, ...]:
    """Return the hosts that were declared dead but respond."""
    dead = resolved(survey, wish).dead
    return tuple(node for node in survey.nodes if node.name in dead and answers(node))
