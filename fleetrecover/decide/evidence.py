"""PURE: the members whose logs are evidence, and who the members are by the best of them."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from fleetrecover.decide.dead import resolved
from fleetrecover.decide.membership import Seat, quorum, seats_of, seats_of_list, voting
from fleetrecover.decide.own import own_container
from fleetrecover.decide.survivor import Candidate, Choice, choose_survivor, rank
from fleetrecover.decide.unlogged import behind_its_database
from fleetrecover.decide.unread import without_database
from fleetrecover.decide.words import Wish
from fleetrecover.facts import Survey


def candidates_of(survey: Survey, wish: Wish) -> tuple[Candidate, ...]:
    """The members whose logs are evidence: sound, and not declared dead."""
    dead = resolved(survey, wish).dead
    found = []
    for node in survey.nodes:
        if node.log is None or node.name in dead:
            continue
        container, db = own_container(survey, node), node.db
        notes = []
        if db is not None and behind_its_database(node):
            notes.append(
                f"{node.name}'s database has applied index {db.consistent_index}, its log ends at {node.log.last.index}: "
                "its WAL has lost data"
            )
        lost = bool(notes)
        if container is not None and container.config is not None and container.config.unsafe_no_fsync:
            notes.append(f"{node.name} runs with --unsafe-no-fsync: what it acknowledged may not be on its disk")
        bare = without_database(node)
        if bare:
            found.append(Candidate(node.name, node.log, honest=False, note=bare, usable=False, code="no-database"))
            continue
        revision = db.revision if db is not None else None
        found.append(
            Candidate(node.name, node.log, honest=not notes, note="; ".join(notes), usable=not lost, revision=revision)
        )
    return tuple(found)


def known_seats(survey: Survey, candidates: Sequence[Candidate]) -> tuple[Seat, ...]:
    """The members by the end of the best log; by a member list, where no log is evidence."""
    best = next(iter(rank(candidates)), None)
    if best is not None:
        return seats_of(survey, best.log.configuration_at_end)
    return seats_of_list(survey, next((node.members for node in survey.nodes if node.members), ()))


def may_be_electing(survey: Survey) -> bool:
    """Whether enough sound voters run to make a quorum though none has a leader yet: worth another look in a moment.

    A member whose log a peer's log proves to be forgetful does not count: an emptied one must not be waited for. One
    whose database is ahead of its log does: that is read later, and its election may have ended in between.
    """
    if survey.healthy:
        return False
    nodes = tuple(replace(node, db=None) if behind_its_database(node) else node for node in survey.nodes)
    candidates = candidates_of(replace(survey, nodes=nodes), Wish())
    known = known_seats(survey, candidates)
    choice = choose_survivor(candidates, {})
    aside = {found.host for found in choice.aside}
    voters = voting(known)
    sound = {candidate.host for candidate in candidates if candidate.usable} - aside
    ready = [seat for seat in voters if seat.host in sound and survey.node(seat.host).up]
    return len(ready) >= quorum(len(voters)) and isinstance(choice, Choice)
