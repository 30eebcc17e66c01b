"""The candidates for survivor, and the logs that are disqualified as evidence.

A disqualified log counts as missing. That applies to a log whose database is ahead of it, a member that ran without
fsync, a copy of another member's disk, and a disk that has lost data. Data loss is either proven or suspected:

- Proven by a vote: a member has a term on its own disk before it asks for votes in that term.
- Proven by a term that does not start with its leader's empty entry: what follows was appended to another log.
- Proven by a committed entry, or a term with a leader: a quorum had it on disk. If more members lack it than any
  electorate can spare, some of them have lost it. It is unknown which, so none of them counts.
- Suspected in the same case, if a snapshot hides which electorate committed it.
- Suspected if a log has only the initial members, or nothing, while another is longer. A wiped member looks like this
  after a restart, with initial cluster state `new` or `existing`.
- Suspected if a log starts at the cluster's first entry and shares no entry with the longer logs. Wiped members that
  bootstrapped again and served clients look like this.

Logs cannot reveal a smaller rollback, a wiped disk that a later leader has refilled, or a disk that ignores fsync.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field

from fleetrecover.cluster.logs import has_no_writes, is_bootstrap_only
from fleetrecover.cluster.members import quorum
from fleetrecover.etcd.log import Log, compare_logs
from fleetrecover.etcd.seed import MARGIN
from fleetrecover.language import _, ngettext
from fleetrecover.survivor.electorates import (
    MAX_UNAPPLIED,
    Committed,
    Electorates,
    last_certain_change_index,
    voters_before_last_change,
)

LOG_LOST = "wal-lost-data"
"""The code for a disk whose database is ahead of its log."""


@dataclass(frozen=True)
class Candidate:
    """A member with a readable log.

    `honest` is False if the log may lack acknowledged writes (fsync is off): it proves nothing, but may be chosen.
    `usable` is False if it certainly lacks something: it is never chosen. `note` and `code` give the reason. `revision`
    is the database's, if known.
    """

    host: str
    log: Log
    honest: bool = True
    note: str = ""
    usable: bool = True
    code: str = LOG_LOST
    revision: int | None = None
    salvaged: bool = False  # its files are damaged, and its log is that of its pair
    unverified: bool = False  # its database may lack writes that it has applied
    confirmed: bool = field(default=False, kw_only=True)  # the operator has confirmed a plan with this survivor

    @property
    def rank_key(self) -> tuple[int, int, int]:
        """(term, index) of the last entry, then commit."""
        return (*self.last_term_and_index, self.log.commit)

    @property
    def counts_as_evidence(self) -> bool:
        """Whether its log proves anything about which writes were acknowledged."""
        return self.honest and self.usable

    @property
    def last_term_and_index(self) -> tuple[int, int]:
        """(term, index) of the last entry."""
        return (self.log.last.term, self.log.last.index)

    @property
    def has_no_client_writes(self) -> bool:
        """Whether there is no sign of a client write in the log, or in the database if a snapshot hides the first
        entries.
        """
        return has_no_writes(self.log) or (self.log.writes == 0 and self.revision == 1)


@dataclass(frozen=True)
class Disqualified:
    """A log that does not count as evidence. `code` is for programs, `reason` for the user."""

    host: str
    code: str
    reason: str


LAST_RESORT_CODES = frozenset({"rolled-back", "newborn", "unproven", "grafted"})
"""The codes of logs that prove nothing, but may still be chosen if there is no better one."""


def rank_candidates(candidates: Iterable[Candidate]) -> tuple[Candidate, ...]:
    """Sort candidates best first. Ties keep inventory order."""
    return tuple(sorted(candidates, key=lambda candidate: candidate.rank_key, reverse=True))


def is_voter(candidate: Candidate) -> bool:
    """Return whether the member is a voter once its whole log is applied. Otherwise etcd panics on the reset.

    The reset advances the commit index to the end of the log. A member whose last entry is its promotion can therefore
    survive, and one whose last entry is its removal cannot.
    """
    return candidate.log.node_id in candidate.log.configuration_at_end.voters


def disqualify_ineligible_logs(candidates: Sequence[Candidate], electorates: Electorates) -> list[Disqualified]:
    """Disqualify the logs of non-voters, logs that have lost data, and older copies of another log; best first."""
    voter_ids = frozenset[int]().union(*electorates)
    removed_ids = frozenset[int]().union(*(each.log.configuration.removed for each in candidates))
    found: list[Disqualified] = []
    seen: dict[int, str] = {}
    for candidate in candidates:
        why = _disqualify_if_ineligible(candidate, voter_ids, removed_ids)
        if why is None and (other := seen.setdefault(candidate.log.node_id, candidate.host)) != candidate.host:
            member = _("member {id:x}", id=candidate.log.node_id)
            reason = _(
                "{host} and {other} both have the data of {member}: one disk is a copy of the other's",
                host=candidate.host,
                other=other,
                member=member,
            )
            why = Disqualified(candidate.host, "same-member", reason)
        if why is not None:
            found.append(why)
    return found


def _disqualify_if_ineligible(
    candidate: Candidate, voter_ids: frozenset[int], removed_ids: frozenset[int]
) -> Disqualified | None:
    host, own = candidate.host, candidate.log.node_id
    if not candidate.usable:
        return Disqualified(host, candidate.code, candidate.note or _("{host}'s WAL has lost data", host=host))
    if own in voter_ids:
        return None
    if own in candidate.log.configuration.learners | candidate.log.configuration_at_end.learners:
        return Disqualified(
            host, "learner-log", _("{host} is a learner, so it never counted towards a quorum", host=host)
        )
    if own in removed_ids:
        return Disqualified(
            host,
            "removed-member",
            _("{host} has the data of member {member_id:x}, which was removed", host=host, member_id=own),
        )
    return Disqualified(
        host,
        "older-membership",
        _("{host} has the data of member {member_id:x}, which is not a voter", host=host, member_id=own),
    )


def disqualify_voters_with_data_loss(
    voter_logs: Sequence[Candidate], all_logs: Sequence[Candidate], committed: Committed
) -> list[Disqualified]:
    """Disqualify the voters whose logs have lost data according to any other log.

    `voter_logs` are the voters' logs. `all_logs` are all readable logs, including those of learners and removed members.
    """
    found: dict[str, Disqualified] = {}
    for aside in (
        *_disqualify_mixed_histories(voter_logs),
        *_disqualify_pre_reseed_logs(voter_logs, all_logs),
        *_disqualify_forgotten_votes(voter_logs, all_logs),
        *_disqualify_bootstrap_only(voter_logs, all_logs),
        *_disqualify_missing_commit(voter_logs, all_logs, committed),
        *_disqualify_missing_term(voter_logs, all_logs),
        *_disqualify_unconnected_logs(voter_logs, all_logs),
    ):
        found.setdefault(aside.host, aside)
    return list(found.values())


def _disqualify_mixed_histories(voter_logs: Sequence[Candidate]) -> list[Disqualified]:
    return [
        Disqualified(
            each.host,
            "grafted",
            _(
                "{host}'s WAL mixes two histories, because wiped members voted: entry {entry_index} starts a term without "
                "that leader's first entry",
                host=each.host,
                entry_index=each.log.grafted,
            ),
        )
        for each in voter_logs
        if each.log.grafted
    ]


def _disqualify_forgotten_votes(voter_logs: Sequence[Candidate], all_logs: Sequence[Candidate]) -> list[Disqualified]:
    by_id = {candidate.log.node_id: candidate for candidate in voter_logs}
    found = []
    for candidate in all_logs:
        state = candidate.log.hard_state
        other = by_id.get(state.vote)
        if other is None or other.log.node_id == candidate.log.node_id or other.log.hard_state.term >= state.term:
            continue
        reason = _(
            "{other_host}'s disk was rolled back: {candidate_host} voted for it in term {state_term}, but its own WAL "
            "only reaches term {hard_state_term}",
            other_host=other.host,
            candidate_host=candidate.host,
            state_term=state.term,
            hard_state_term=other.log.hard_state.term,
        )
        found.append(Disqualified(other.host, "rolled-back", reason))
    return found


def _disqualify_pre_reseed_logs(voter_logs: Sequence[Candidate], all_logs: Sequence[Candidate]) -> list[Disqualified]:
    """Disqualify the logs that lack a reseed's term. Every member had that term on disk before any of them started."""
    newest = max(each.log.last.term for each in all_logs)
    return [
        Disqualified(
            each.host,
            "rolled-back",
            _(
                "{host}'s disk is from before the cluster was reseeded: it only reaches term {term}",
                host=each.host,
                term=each.log.hard_state.term,
            ),
        )
        for each in voter_logs
        if newest - each.log.hard_state.term >= MARGIN and not is_bootstrap_only(each.log)
    ]


def _disqualify_bootstrap_only(voter_logs: Sequence[Candidate], all_logs: Sequence[Candidate]) -> list[Disqualified]:
    furthest = max(all_logs, key=lambda candidate: candidate.log.last.index)
    end = furthest.log.last.index
    found = []
    for candidate in voter_logs:
        if is_bootstrap_only(candidate.log) and candidate.log.last.index < end:
            reason = (
                _(
                    "{candidate_host}'s WAL holds only the initial membership, while {furthest_host}'s continues to "
                    "entry {end}: either it was partitioned from the start, or it was wiped and restarted under its "
                    "old ID",
                    candidate_host=candidate.host,
                    furthest_host=furthest.host,
                    end=end,
                )
                if candidate.log.last.index
                else _(
                    "{candidate_host}'s WAL holds no entry, while {furthest_host}'s continues to entry {end}: either "
                    "it was partitioned from the start, or it was wiped and restarted under its old ID",
                    candidate_host=candidate.host,
                    furthest_host=furthest.host,
                    end=end,
                )
            )
            found.append(Disqualified(candidate.host, "newborn", reason))
    return found


def _disqualify_unconnected_logs(voter_logs: Sequence[Candidate], all_logs: Sequence[Candidate]) -> list[Disqualified]:
    """Disqualify the logs that start at the cluster's first entry and have no chain of overlaps to the furthest log.

    A member that was cut off early looks the same. A log that starts with a snapshot is exempt, because it was present
    later.
    """
    furthest, *others = rank_candidates(all_logs)
    connected = [furthest]
    for known in connected:  # grows
        connected += [each for each in others if each not in connected and _do_logs_overlap(each.log, known.log)]
    return [
        Disqualified(
            each.host,
            "unproven",
            _(
                "{host}'s WAL runs from the cluster's first entry to entry {index}, and ends before {furthest_host}'s "
                "begins: either it was partitioned early, or it was wiped and restarted under its old ID",
                host=each.host,
                index=each.log.last.index,
                furthest_host=furthest.host,
            ),
        )
        for each in voter_logs
        if each not in connected and each.log.has_full_history
    ]


def removed_hosts_with_writes(
    chosen: Candidate, all_logs: Sequence[Candidate], electorates: Electorates
) -> tuple[str, ...]:
    """Return the hosts of removed members that may have committed writes since their removal; best first.

    They may have been wiped and bootstrapped again under their old ids. One such log is enough, because a leader's
    snapshot may since have overwritten the rest of its quorum. A log without client writes has nothing to lose.
    """
    member_ids = frozenset[int]().union(*electorates)
    removed = (each for each in all_logs if each.log.node_id not in member_ids and each.log.has_full_history)
    return tuple(
        each.host for each in removed if not each.has_no_client_writes and not _do_logs_overlap(each.log, chosen.log)
    )


def _do_logs_overlap(one: Log, other: Log) -> bool:
    """Return whether two logs agree on at least one position."""
    agreed = compare_logs(one, other)
    if agreed.last >= agreed.first:
        return True
    ends = ((one, other.snapshot), (other, one.snapshot))
    return any(log.term_at(at.index) == at.term for log, at in ends if at.index)


def _disqualify_missing_commit(
    voter_logs: Sequence[Candidate], all_logs: Sequence[Candidate], committed: Committed
) -> list[Disqualified]:
    """Disqualify the voters that lack the last committed entry, if too many do for a quorum to have had it."""
    group = [candidate for candidate in voter_logs if not committed.is_held_by(candidate.log)]
    if not _would_break_every_quorum(group, committed.electorates):
        return []
    by = next(candidate.host for candidate in all_logs if candidate.log is committed.by)
    # A leader overestimates a follower whose log mixes two histories, so fewer than a quorum may have had the entry.
    sure = not committed.unknown and not committed.by.grafted
    return _disqualify_group(
        group, _("entry {index}, which {by} has committed", index=committed.index, by=by), sure=sure
    )


def _disqualify_missing_term(voter_logs: Sequence[Candidate], all_logs: Sequence[Candidate]) -> list[Disqualified]:
    """Disqualify the voters that do not know the latest leader's term, if too many do not for a quorum to have elected
    it.

    The electorate is the voters at the start of that term, or those before the preceding change.
    """
    newest = max(candidate.log.last.term for candidate in all_logs)
    group = [c for c in voter_logs if c.log.hard_state.term < newest and c.log.last.term < newest]
    leaders = [c.log for c in all_logs if c.log.terms and c.log.terms[-1].term == newest]
    log = min(leaders, key=lambda log: log.first_index_of_voter_history, default=None)
    if log is None:
        return []
    began = max(log.terms[-1].first, log.first_index_of_voter_history)
    last = last_certain_change_index(log, began - 1)
    known_from = log.first_index_of_voter_history
    sure = known_from <= last + 1 or began - known_from > MAX_UNAPPLIED
    asked = (log.voters_at(began - 1), *voters_before_last_change(log, began - 1))
    if not _would_break_every_quorum(group, asked):
        return []
    return _disqualify_group(group, _("term {newest}, which had a leader", newest=newest), sure=sure)


def _disqualify_group(group: Sequence[Candidate], what: str, *, sure: bool) -> list[Disqualified]:
    hosts = ", ".join(candidate.host for candidate in group)
    reason = ngettext(
        "{hosts} does not have {subject}. A quorum had it on disk, so at least one of them has lost data that it "
        "acknowledged (a disk rolled back, or wiped under its old id)",
        "{hosts} do not have {subject}. A quorum had it on disk, so at least one of them has lost data that it "
        "acknowledged (a disk rolled back, or wiped under its old id)",
        len(group),
        hosts=hosts,
        subject=what,
    )
    if not sure:
        reason += _(", unless the voters changed just before the snapshot, which the WALs do not show")
    return [Disqualified(candidate.host, "rolled-back" if sure else "unproven", reason) for candidate in group]


def _would_break_every_quorum(group: Sequence[Candidate], electorates: Electorates) -> bool:
    """Return whether the group is larger than every possible electorate could spare from a quorum."""
    ids = {candidate.log.node_id for candidate in group}
    asked = [voters for voters in electorates if voters]
    return bool(asked) and all(len(ids & voters) > len(voters) - quorum(len(voters)) for voters in asked)
