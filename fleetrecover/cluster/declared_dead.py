"""PURE: whom the operator's `--dead` means: hosts, and members that are no hosts. Asked once, here, for all that follows.

`--dead` is for what is switched off for good. A host that answers can be stopped and read, so it needs no such word, and
its log counts; to believe the word and not the host is how the best log gets thrown away.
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
"""Kinds of problems that only a host which is switched on can give: an SSH server spoke."""


def resolved(survey: Survey, wish: RecoverOptions) -> RecoverOptions:
    """The wish with its words for the dead made into names of hosts, and ids (hexadecimal) of members that are no hosts.

    A word is a host's name, else a member's name, else a member's id. What is none of them stays, for `check_wish` to
    refuse. Resolving once more changes nothing.

    A run makes a host's new member under the name that one had which was declared dead: what a word stood for when a run
    began it stands for while that run is under way, and afterwards where it is nobody's any more, or that of a host that
    answers. So the same command can be given again.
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
    """The host or the id that a word stands for; None where it is nobody's."""
    under_way = dict(_meant(survey, over=False))
    if word in under_way:
        return under_way[word]
    by_name = _named(survey, word) if word else None  # one that has not started has no name
    seat = by_name or next((seat for seat in known if seat.id == _id(word)), None)
    if seat is None or (seat.host is not None and answers(survey.node(seat.host))):
        past = dict(_meant(survey, over=True)).get(word)
        if past and (seat is None or _id(past) != seat.id):  # else its disk has come back
            return past
        return None if seat is None else seat.host
    return seat.host or hex_id(seat.id)


def _named(survey: Survey, name: str) -> ClusterMember | None:
    """The member of that name, by who is to be believed first; of two the one that no host at hand has.

    A copy of a member's disk on another host gives that member the host's name.
    """
    for row in _rosters(survey):
        found = [seat for seat in row if seat.name == name]
        if found:
            return min(found, key=lambda seat: seat.host is not None and answers(survey.node(seat.host)))
    return None


def word_for(survey: Survey, seat: ClusterMember) -> str:
    """What to type for a member: its host's name, else its own, else its id: where the name is a host's, or another's, too."""
    if seat.host is not None:
        return seat.host
    hosts = {node.name for node in survey.nodes}
    named = {(other.id, other.host) for other in _known(survey) if other.name == seat.name}
    alone = all(member == seat.id or host is None for member, host in named)
    meant = _named(survey, seat.name)
    mine = meant is None or meant.id == seat.id
    return seat.name if seat.name and seat.name not in hosts and alone and mine else hex_id(seat.id)


def _meant(survey: Survey, *, over: bool) -> Iterator[tuple[str, str]]:
    """What words stood for when runs began; of runs that are over, or of those under way. None of one that was undone."""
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
    """Every member that is told of."""
    return (seat for row in _rosters(survey) for seat in row)


def _rosters(survey: Survey) -> Iterator[tuple[ClusterMember, ...]]:
    """Who the members are, as each tells it, whom to believe first: what serves, the logs that go furthest, the others.

    Nothing is believed of what was begun anew and is empty: its members have the old names and other places.
    """
    anew = rebootstrapped(survey)
    for node in sorted(survey.nodes, key=lambda node: not node.healthy):
        if node.members:
            yield seats_of_list(survey, node.members)
    logs = [node.log for node in survey.nodes if node.log is not None and node.name not in anew]
    for log in sorted(logs, key=lambda log: (log.last, log.commit), reverse=True):
        yield seats_of(survey, log.configuration_at_end)
        yield seats_of(survey, log.configuration)


def answers(node: NodeFacts) -> bool:
    """Whether an SSH server speaks there: the host is switched on, even where it does not let us in."""
    return node.reachable or (node.problem is not None and node.problem.kind in ANSWERED)


def living_dead(survey: Survey, wish: RecoverOptions) -> tuple[NodeFacts, ...]:
    """The hosts that were declared dead and answer."""
    dead = resolved(survey, wish).dead
    return tuple(node for node in survey.nodes if node.name in dead and answers(node))
