"""PURE: the logs among which is chosen, and those that are no evidence.

What is not evidence counts as missing: a log whose database is ahead of it, a member that ran without fsync, a copy of
another's disk, and a disk that has forgotten something. Of forgetting there is proof, and there is suspicion:

- proof: a vote. Whoever was voted for in a term had that term on its own disk before it asked;
- proof: a term that begins without its leader's first entry. What follows was written behind other entries than are there;
- proof: a decided entry, or a leader of a term. A quorum had it on disk; if more members lack it than any electorate could
  spare, some of them have forgotten it, and since none can say which, none of them proves anything;
- suspicion: the same, where a snapshot hides by which electorate it was decided;
- suspicion: a log with nothing but the members with which a cluster begins, or with nothing at all, while another goes
  on: a directory that was emptied looks so when its container starts it anew, with state `new` and with `existing`;
- suspicion: a log from a cluster's first entry on that has no entry in common with those that go on. Emptied members that were
  begun anew, and have served since, look so.

What nobody can prove from logs: that a disk was rolled back by less than that; that one was emptied and has been filled
again by a later leader; that fsync was honest.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from fleetrecover.cluster.logs import blank, newborn
from fleetrecover.cluster.members import quorum
from fleetrecover.etcd.log import Log, compare_logs
from fleetrecover.etcd.seed import MARGIN
from fleetrecover.survivor.electorates import YOUNG, Committed, Electorates, before_last_change, last_certain

LOG_LOST = "wal-lost-data"
"""Of a disk whose database has more than its log."""


@dataclass(frozen=True)
class Candidate:
    """A member with a log that could be read.

    `honest` is False where the log may lack what was acknowledged (fsync off): it proves nothing, but may be chosen.
    `usable` is False where it surely lacks something (a database ahead of its WAL): it is never chosen either.
    `note` says why, for a person, `code` for programs. `revision` is that of its database, where that is known.
    """

    host: str
    log: Log
    honest: bool = True
    note: str = ""
    usable: bool = True
    code: str = LOG_LOST
    revision: int | None = None

    @property
    def rank(self) -> tuple[int, int, int]:
        """(term, index) of the last entry, then commit."""
        return (*self.end, self.log.commit)

    @property
    def evidence(self) -> bool:
        """Whether its log proves anything about which writes were acknowledged."""
        return self.honest and self.usable

    @property
    def end(self) -> tuple[int, int]:
        """(term, index) of the last entry."""
        return (self.log.last.term, self.log.last.index)

    @property
    def blank(self) -> bool:
        """Whether nothing tells of a client's write: not the log, nor the database, where a snapshot hides the first entries."""
        return blank(self.log) or (self.log.writes == 0 and self.revision == 1)


@dataclass(frozen=True)
class Disqualified:
    """A log that is no evidence, and why: `code` is a word for programs, `reason` for a person."""

    host: str
    code: str
    reason: str


FORGETFUL = frozenset({"rolled-back", "newborn", "unproven", "grafted"})
"""The codes of logs that may be chosen all the same, if there is nothing better; but they prove nothing."""


def rank(candidates: Iterable[Candidate]) -> tuple[Candidate, ...]:
    """Best first. Equal ones keep their order, which is the inventory's."""
    return tuple(sorted(candidates, key=lambda candidate: candidate.rank, reverse=True))


def is_voter(candidate: Candidate) -> bool:
    """Whether it is a voter of its own configuration when all its log is applied: else the reset panics.

    The reset applies all of it, since the commit is raised to the end before. So a member whose promotion is the last that
    it knows of may survive, and one whose removal is may not.
    """
    return candidate.log.node_id in candidate.log.configuration_at_end.voters


def set_aside(ranked: Sequence[Candidate], possible: Electorates) -> list[Disqualified]:
    """The logs that are of no voter, that have lost data, or that are an older copy of another's; best first."""
    everyone = frozenset[int]().union(*possible)
    gone = frozenset[int]().union(*(each.log.configuration.removed for each in ranked))
    found: list[Disqualified] = []
    seen: dict[int, str] = {}
    for candidate in ranked:
        why = _aside(candidate, everyone, gone)
        if why is None and (other := seen.setdefault(candidate.log.node_id, candidate.host)) != candidate.host:
            member = f"member {candidate.log.node_id:x}"
            reason = f"{candidate.host}'s data is that of {member}, like {other}'s: one disk is a copy of the other's"
            why = Disqualified(candidate.host, "same-member", reason)
        if why is not None:
            found.append(why)
    return found


def _aside(candidate: Candidate, everyone: frozenset[int], gone: frozenset[int]) -> Disqualified | None:
    host, own = candidate.host, candidate.log.node_id
    if not candidate.usable:
        return Disqualified(host, candidate.code, candidate.note or f"{host}'s log has lost data")
    if own in everyone:
        return None
    if own in candidate.log.configuration.learners | candidate.log.configuration_at_end.learners:
        return Disqualified(host, "learner-log", f"{host} is a learner: it never took part in an acknowledgement")
    if own in gone:
        return Disqualified(host, "removed-member", f"{host}'s data is that of member {own:x}, which was removed")
    return Disqualified(
        host, "older-membership", f"{host}'s data is that of member {own:x}, which is none of the voters"
    )


def forgetful(voting: Sequence[Candidate], everybody: Sequence[Candidate], known: Committed) -> list[Disqualified]:
    """The voters whose logs have forgotten something, by what any log of the cluster knows.

    `voting` are the logs of voters, `everybody` all that could be read, those of learners and removed members too.
    """
    found: dict[str, Disqualified] = {}
    for aside in (
        *_grafted(voting),
        *_before_a_reseed(voting, everybody),
        *_forgotten_votes(voting, everybody),
        *_newborns(voting, everybody),
        *_forgotten_entry(voting, everybody, known),
        *_forgotten_term(voting, everybody),
        *_unconnected(voting, everybody),
    ):
        found.setdefault(aside.host, aside)
    return list(found.values())


def _grafted(voting: Sequence[Candidate]) -> list[Disqualified]:
    return [
        Disqualified(
            each.host,
            "grafted",
            f"{each.host}'s log goes on at entry {each.log.grafted} in a term whose leader has not begun there: the entries of "
            "one history follow those of another (members whose data was emptied have voted)",
        )
        for each in voting
        if each.log.grafted
    ]


def _forgotten_votes(voting: Sequence[Candidate], everybody: Sequence[Candidate]) -> list[Disqualified]:
    by_id = {candidate.log.node_id: candidate for candidate in voting}
    found = []
    for candidate in everybody:
        state = candidate.log.hard_state
        other = by_id.get(state.vote)
        if other is None or other.log.node_id == candidate.log.node_id or other.log.hard_state.term >= state.term:
            continue
        reason = (
            f"{other.host}'s disk is older than what it did: {candidate.host} voted for it in term {state.term}, and "
            f"its own log only knows term {other.log.hard_state.term}"
        )
        found.append(Disqualified(other.host, "rolled-back", reason))
    return found


def _before_a_reseed(voting: Sequence[Candidate], everybody: Sequence[Candidate]) -> list[Disqualified]:
    """Who lacks the term of a reseed: every member had it on disk before any started."""
    newest = max(each.log.last.term for each in everybody)
    return [
        Disqualified(
            each.host,
            "rolled-back",
            f"{each.host}'s disk is older than the reseed that gave every member its data: it only knows term "
            f"{each.log.hard_state.term}",
        )
        for each in voting
        if newest - each.log.hard_state.term >= MARGIN and not newborn(each.log)
    ]


def _newborns(voting: Sequence[Candidate], everybody: Sequence[Candidate]) -> list[Disqualified]:
    furthest = max(everybody, key=lambda candidate: candidate.log.last.index)
    end = furthest.log.last.index
    found = []
    for candidate in voting:
        if newborn(candidate.log) and candidate.log.last.index < end:
            what = "nothing but the membership that a cluster begins with" if candidate.log.last.index else "no entry"
            reason = (
                f"{candidate.host}'s log holds {what}, and {furthest.host}'s goes on to entry {end}: it was cut off ever "
                "since it began, or its data was emptied and its etcd has started anew under its old id; nobody can tell"
            )
            found.append(Disqualified(candidate.host, "newborn", reason))
    return found


def _unconnected(voting: Sequence[Candidate], everybody: Sequence[Candidate]) -> list[Disqualified]:
    """Logs that begin with their cluster and meet none of those that lead to the furthest one.

    A member that was cut off when its cluster was young looks the same. One whose log begins with a snapshot is of another kind:
    it was there when the cluster was old.
    """
    furthest, *others = rank(everybody)
    connected = [furthest]
    for known in connected:  # grows
        connected += [each for each in others if each not in connected and _meet(each.log, known.log)]
    return [
        Disqualified(
            each.host,
            "unproven",
            f"{each.host}'s log ends at entry {each.log.last.index}, before {furthest.host}'s begins, and has its cluster's "
            "first entries: it was cut off when the cluster was young, or its data was emptied and its etcd has started anew "
            "under its old id; nobody can tell",
        )
        for each in voting
        if each not in connected and each.log.from_the_beginning
    ]


def lived_on(chosen: Candidate, everybody: Sequence[Candidate], possible: Electorates) -> tuple[str, ...]:
    """Hosts of members that the chosen log has removed, which may have decided something since; best first.

    Their disks may have been emptied and begun anew under their old ids. One such log is enough: those that made a quorum with
    it may have been filled by a leader's snapshot since. What it has cannot be compared where the chosen log begins behind it.
    One that has no client's write has nothing to lose.
    """
    seated = frozenset[int]().union(*possible)
    parted = (each for each in everybody if each.log.node_id not in seated and each.log.from_the_beginning)
    return tuple(each.host for each in parted if not each.blank and not _meet(each.log, chosen.log))


def _meet(one: Log, other: Log) -> bool:
    """Whether two logs have a place in common at which both hold the same."""
    agreed = compare_logs(one, other)
    if agreed.last >= agreed.first:
        return True
    ends = ((one, other.snapshot), (other, one.snapshot))
    return any(log.term_at(at.index) == at.term for log, at in ends if at.index)


def _forgotten_entry(
    voting: Sequence[Candidate], everybody: Sequence[Candidate], known: Committed
) -> list[Disqualified]:
    """A decided entry that more members lack than may. It was decided by the voters at its place, or before them."""
    group = [candidate for candidate in voting if not known.held_by(candidate.log)]
    if not _too_many(group, known.electorates):
        return []
    by = next(candidate.host for candidate in everybody if candidate.log is known.by)
    # a leader counts one whose log is of two histories for more than it has, so fewer may have had the entry
    sure = not known.unknown and not known.by.grafted
    return _accuse(group, f"entry {known.index}, which {by} knows to be decided", sure=sure)


def _forgotten_term(voting: Sequence[Candidate], everybody: Sequence[Candidate]) -> list[Disqualified]:
    """A term that had a leader, and of which more members do not know than may.

    It was elected by the voters that its log tells of where the term began, or by those before them.
    """
    newest = max(candidate.log.last.term for candidate in everybody)
    group = [c for c in voting if c.log.hard_state.term < newest and c.log.last.term < newest]
    leaders = [c.log for c in everybody if c.log.terms and c.log.terms[-1].term == newest]
    log = min(leaders, key=lambda log: log.changes_known_from, default=None)
    if log is None:
        return []
    began = max(log.terms[-1].first, log.changes_known_from)
    last = last_certain(log, began - 1)
    known_from = log.changes_known_from
    sure = known_from <= last + 1 or began - known_from > YOUNG
    asked = (log.voters_at(began - 1), *before_last_change(log, began - 1))
    if not _too_many(group, asked):
        return []
    return _accuse(group, f"term {newest}, in which there was a leader", sure=sure)


def _accuse(group: Sequence[Candidate], what: str, *, sure: bool) -> list[Disqualified]:
    hosts = ", ".join(candidate.host for candidate in group)
    verb = "does" if len(group) == 1 else "do"
    reason = f"{hosts} {verb} not know {what}; a quorum had it on disk, so at least one of them has forgotten what it "
    reason += "acknowledged (a disk rolled back, or wiped under its old id)"
    if not sure:
        reason += ", unless the voters were changed right before the snapshot: nobody can tell"
    return [Disqualified(candidate.host, "rolled-back" if sure else "unproven", reason) for candidate in group]


def _too_many(group: Sequence[Candidate], possible: Electorates) -> bool:
    """Whether more members lack something than any electorate could spare when it was decided."""
    ids = {candidate.log.node_id for candidate in group}
    asked = [voters for voters in possible if voters]
    return bool(asked) and all(len(ids & voters) > len(voters) - quorum(len(voters)) for voters in asked)
