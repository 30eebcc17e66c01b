"""Chooses the survivor, and determines whether its log provably holds every acknowledged write.

The rule: among the voters with an intact log, take the one whose last entry has the greatest (term, index). The commit
index breaks ties. This is Raft's election rule: an acknowledged write is on a quorum's disks, any n − q + 1 intact logs
include one of that quorum, and the greatest log then holds everything committed. With fewer logs the choice is only the
best available.

The theorem as it is checked here. Let L be the chosen log; D the last entry that any readable log knows to be
committed, including those of learners and removed members; S the intact logs that end no later than L; and E an
electorate: the voters before the last committed voter change, at D, or after a change that L holds above D (see
`possible_voter_sets`). If

- (1) no two readable logs contradict each other (`compare_logs`),
- (2) L holds D, and
- (3) S has n − q + 1 members of every E,

then L holds every acknowledged write. Proof: let x be the first committed entry that L lacks. By (2) it is above D.
Everything before it is in L, so a quorum of some E committed it. By (3) a member of S held it, so that log ends at or
after x, in x's term or a later one. By the election rule so does L, which therefore holds x.

A manual reset truncates the log at its commit index, so the choice is only the best available until the cluster has
grown again. The same applies if a recent snapshot hides an electorate. `candidates` defines which logs count as
evidence.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from enum import StrEnum
from functools import cached_property
from itertools import combinations

from fleetrecover.cluster.logs import has_extra_uncommitted_writes, is_bootstrap_only, lacks_entry
from fleetrecover.cluster.members import logs_needed_for_all_writes, quorum
from fleetrecover.etcd.log import compare_logs
from fleetrecover.language import _, format_text, join_text, ngettext, pluralize
from fleetrecover.survivor.candidates import (
    LAST_RESORT_CODES,
    Candidate,
    Disqualified,
    disqualify_ineligible_logs,
    disqualify_voters_with_data_loss,
    is_voter,
    rank_candidates,
    removed_hosts_with_writes,
)
from fleetrecover.survivor.electorates import Committed, Electorates, combine_commit_knowledge, possible_voter_sets

__all__ = [
    "CONDITION",
    "Candidate",
    "Choice",
    "Disqualified",
    "Electorates",
    "NoChoice",
    "ProofKind",
    "choose_survivor",
    "count_unacknowledged_entries",
    "is_bootstrap_only",
    "is_voter",
    "possible_voter_sets",
    "rank_candidates",
]


class ProofKind(StrEnum):
    """What is proven about a choice. The values appear in the output."""

    COMPLETE = "provably-complete"
    BEST = "best-available"


CONDITION = _(
    "unless a disk, read or not, ignores fsync, is an older copy, was refilled after a wipe or reset by force"
)
"""The assumption behind COMPLETE. A violation may leave no trace on any disk."""


@dataclass(frozen=True)
class Choice:
    """The survivor, and how certain the choice is.

    `uncertain` counts the survivor's uncommitted entries that may have been acknowledged, `unacknowledged` those that
    were not. `loses` describes what an override discards, `doubts` what weakens the proof, and `may_miss` the possible
    loss. `aside` are the disqualified logs. `beyond` are the hosts that have data the survivor lacks but cannot survive
    themselves.
    """

    survivor: str
    why: str
    proof: ProofKind
    logs_needed: int
    logs_read: int
    voters: int
    missing: tuple[str, ...]
    ranking: tuple[str, ...]
    uncertain: int = 0
    unacknowledged: int = 0
    overridden: bool = False
    loses: str = ""
    doubts: tuple[str, ...] = ()
    aside: tuple[Disqualified, ...] = ()
    may_miss: tuple[str, ...] = ()
    beyond: tuple[str, ...] = ()
    damage: tuple[
        str, ...
    ] = ()  # what may be missing because the survivor's files are damaged; also part of `may_miss`
    forked: bool = False  # a diverged side is given up, whose writes may be older than the survivor's last
    outdated: str = field(default="", kw_only=True)  # how it is known that the cluster went on without this WAL


@dataclass(frozen=True)
class NoChoice:
    """Why no survivor can be chosen. `contradiction` is set if the logs have diverged."""

    reason: str
    contradiction: bool = False
    aside: tuple[Disqualified, ...] = ()


def choose_survivor(
    candidates: Sequence[Candidate], names: Mapping[int, str], override: str | None = None
) -> Choice | NoChoice:
    """Choose among the candidates. `names` maps member ids to labels for messages; `override` is `--survivor`."""
    if not candidates:
        return NoChoice(_("no member's WAL is readable"))
    ranked_candidates = rank_candidates(candidates)
    fork = _describe_divergence(ranked_candidates)
    if fork:
        return NoChoice(fork, contradiction=True)
    known = combine_commit_knowledge([candidate.log for candidate in ranked_candidates])
    # The furthest log knows memberships that the others do not, even if its own member no longer votes.
    possible = (*known.electorates, *possible_voter_sets(ranked_candidates[0].log))
    disqualified = disqualify_ineligible_logs(ranked_candidates, possible)
    out = {why.host for why in disqualified}
    voting = [candidate for candidate in ranked_candidates if candidate.host not in out]
    data_lost = disqualify_voters_with_data_loss(voting, ranked_candidates, known)
    disqualified += data_lost
    lost_data_hosts = {lapse.host for lapse in data_lost}
    evidence = [replace(each, honest=False) if each.host in lost_data_hosts else each for each in voting]
    eligible = [candidate for candidate in evidence if is_voter(candidate)]
    # Of equal logs, a verified database comes first, then an intact member, then the confirmed survivor.
    # The commit index comes last, because stopping etcd can raise it. That is safe: a recovery commits the whole log.
    # See test_equal_wals_keep_their_survivor_whatever_the_fence_flushes.
    eligible.sort(
        key=lambda each: (each.last_term_and_index, not each.unverified, not each.salvaged, each.confirmed),
        reverse=True,
    )
    # A log that has lost data or lacks a committed entry is the last resort. The sort is stable, so ranks are kept.
    eligible.sort(key=lambda each: (each.host in lost_data_hosts, lacks_entry(each.log, known.by, known.index)))
    best = next(iter(eligible), None)
    if best is None:
        return NoChoice(_no_voter_reason(disqualified, ranked_candidates), aside=tuple(disqualified))
    chosen = best
    if override is not None:
        named = next((each for each in eligible if each.host == override), None)
        if named is None:
            return NoChoice(
                _describe_why_ineligible(override, disqualified, ranked_candidates), aside=tuple(disqualified)
            )
        chosen = named
    # A membership that is possible by the chosen log counts, even if a longer log has moved past it.
    possible = tuple(dict.fromkeys((*possible, *possible_voter_sets(chosen.log))))
    choice = _build_choice(
        _ProofInputs(
            chosen=chosen,
            best=best,
            evidence=evidence,
            everybody=ranked_candidates,
            possible=possible,
            known=known,
            aside=tuple(disqualified),
        ),
        names,
    )
    # Naming the best eligible member is an override too, if an ineligible disk has more data.
    return replace(choice, overridden=choice.overridden or (override is not None and bool(choice.beyond)))


def _describe_divergence(ranked_candidates: Sequence[Candidate]) -> str:
    for one, other in combinations(ranked_candidates, 2):
        fork = compare_logs(one.log, other.log).fork
        if fork is not None:
            return _(
                "the WALs of {one_host} and {other_host} have diverged (index {index}: {reason}). An earlier reset or "
                "a restored disk forked the cluster, and the WALs do not show which history clients saw",
                one_host=one.host,
                other_host=other.host,
                index=fork.index,
                reason=fork.reason,
            )
    return ""


def _no_voter_reason(disqualified: Sequence[Disqualified], ranked_candidates: Sequence[Candidate]) -> str:
    if disqualified:
        return _(
            "no readable WAL belongs to a voter: {reason}",
            reason=join_text("; ", (found.reason for found in disqualified)),
        )
    return _(
        "no readable WAL belongs to a voter: {reason}",
        reason=", ".join(candidate.host for candidate in ranked_candidates),
    )


def _describe_why_ineligible(
    host: str, disqualified: Sequence[Disqualified], ranked_candidates: Sequence[Candidate]
) -> str:
    for found in disqualified:
        if found.host == host and found.code not in LAST_RESORT_CODES:
            return _("{host} cannot be the survivor: {reason}", host=host, reason=found.reason)
    if any(candidate.host == host for candidate in ranked_candidates):
        return _("{host} is not a voter according to its own WAL, so a reset would leave no voter", host=host)
    return _("{host} has no intact WAL, so it cannot be the survivor", host=host)


@dataclass(frozen=True)
class _ProofInputs:
    """The inputs of the proof. `everybody` are all logs and `evidence` the voters' logs, best first."""

    chosen: Candidate
    best: Candidate
    evidence: Sequence[Candidate]
    everybody: Sequence[Candidate]
    possible: Electorates
    known: Committed
    aside: tuple[Disqualified, ...]

    @property
    def witness_ids(self) -> frozenset[int]:
        """The members whose logs are intact and end no later than the chosen one."""
        return frozenset(
            each.log.node_id
            for each in self.evidence
            if each.honest and each.last_term_and_index <= self.chosen.last_term_and_index
        )

    @property
    def has_enough_logs(self) -> bool:
        """Whether every electorate has enough readable logs."""
        return all(
            len(self.witness_ids & voters) >= logs_needed_for_all_writes(len(voters)) for voters in self.possible
        )

    @property
    def is_provably_complete(self) -> bool:
        """Whether the chosen log provably holds every acknowledged write."""
        sound = not self.chosen.has_no_client_writes and not self.known.unknown and not self.is_still_shrunk_by_reset
        one_life = (
            not self.hosts_with_mixed_histories
            and not self.removed_hosts_with_writes
            and not self.hosts_with_unknown_members
        )
        return (
            self.has_enough_logs
            and sound
            and one_life
            and not _candidates_with_extra_commits(self.chosen, self.everybody)
        )

    @property
    def hosts_with_mixed_histories(self) -> tuple[str, ...]:
        """The hosts whose logs show that wiped members overwrote committed entries. The originals may be in no log."""
        return tuple(found.host for found in self.aside if found.code == "grafted")

    @cached_property
    def removed_hosts_with_writes(self) -> tuple[str, ...]:
        """The hosts of removed members that may have committed writes among themselves."""
        return removed_hosts_with_writes(self.chosen, self.everybody, self.possible)

    @property
    def hosts_with_unknown_members(self) -> tuple[str, ...]:
        """The hosts whose logs belong to, or voted for, a member that the chosen log does not know.

        A member creates its WAL and requests votes only after its addition is committed, so the chosen log lacks a
        committed entry.
        """
        known = self.chosen.log.configuration_at_end
        heard_of = known.voters | known.learners | known.removed | {0}  # 0: it has not voted
        return tuple(each.host for each in self.everybody if {each.log.node_id, each.log.hard_state.vote} - heard_of)

    @property
    def is_still_shrunk_by_reset(self) -> bool:
        """Whether the chosen log was reset, and the cluster has not regained its former size.

        A manual reset truncates the log at its commit index, which may drop acknowledged writes. Once as many members
        have joined again, this log is the history that clients have seen.
        """
        return len(self.chosen.log.configuration_at_end.voters) <= len(self.voters_removed_by_reset)

    @property
    def voters_removed_by_reset(self) -> frozenset[int]:
        """The voters that a reset removed from the chosen log's cluster. Another log may show what its snapshot hides."""
        log = self.chosen.log
        in_other_logs = (each.log.force_removed_voters & log.configuration_at_end.removed for each in self.everybody)
        return log.force_removed_voters.union(*in_other_logs) - _voters_replaced_between_resets(self.chosen)


def _voters_replaced_between_resets(chosen: Candidate) -> set[int]:
    """Return the voters that earlier resets removed, if the cluster regained its size before it was reset again.

    Otherwise the removals of all resets would add up to a size that the cluster never had.
    """
    expelled: set[int] = set()
    replaced: set[int] = set()
    missing = 0
    for change in chosen.log.voter_changes:
        if change.forced:
            if missing <= 0:
                replaced, missing = set(expelled), 0
            expelled.add(change.member_id)
        if expelled:
            missing += -1 if change.joined else 1
    return replaced


def _build_choice(inputs: _ProofInputs, names: Mapping[int, str]) -> Choice:
    chosen, evidence, possible = inputs.chosen, inputs.evidence, inputs.possible
    # Report the electorate that is hardest to satisfy.
    hardest = max(
        possible,
        key=lambda voters: (logs_needed_for_all_writes(len(voters)) - len(inputs.witness_ids & voters), len(voters)),
    )
    read = {candidate.log.node_id for candidate in evidence if candidate.honest}
    missing = tuple(sorted(names.get(member, _("member {id:x}", id=member)) for member in hardest - read))
    above = chosen.log.last.index - chosen.log.commit
    certain = 0 if inputs.known.unknown else count_unacknowledged_entries(chosen, evidence, possible, inputs.everybody)
    return Choice(
        survivor=chosen.host,
        why=_describe_why_chosen(chosen, evidence),
        proof=ProofKind.COMPLETE if inputs.is_provably_complete else ProofKind.BEST,
        logs_needed=logs_needed_for_all_writes(len(hardest)),
        logs_read=len(read & hardest),
        voters=len(hardest),
        missing=missing,
        ranking=tuple(candidate.host for candidate in evidence),
        uncertain=above - certain,
        unacknowledged=certain,
        overridden=chosen.host != inputs.best.host,
        loses=describe_override_loss(chosen, inputs.best, complete=inputs.is_provably_complete),
        doubts=tuple(_describe_proof_doubts(inputs)),
        aside=inputs.aside,
        beyond=_hosts_ahead(chosen, inputs.everybody, evidence),
    )


def _describe_proof_doubts(inputs: _ProofInputs) -> list[str]:
    """Describe what weakens the proof."""
    doubts = [candidate.note for candidate in inputs.evidence if candidate.note]
    if len(inputs.possible) > 1 and not inputs.has_enough_logs:
        sizes = join_text(_(" or "), sorted({str(len(voters)) for voters in inputs.possible}))
        doubts.append(
            _(
                "the WALs hold a membership change, so writes may have been acknowledged by a quorum of {sizes} voters",
                sizes=sizes,
            )
        )
    if inputs.known.unknown:
        doubts.append(inputs.known.unknown)
    for host in inputs.hosts_with_mixed_histories:
        doubts.append(
            _(
                "{host}'s WAL mixes two histories, because wiped members voted: writes acknowledged in the first may "
                "be in no WAL",
                host=host,
            )
        )
    if inputs.removed_hosts_with_writes:
        hosts = ", ".join(inputs.removed_hosts_with_writes)
        doubts.append(
            _(
                "{hosts}: removed from the cluster, with a WAL that ends before {host}'s begins. That WAL may just be "
                "old, or belong to a newly bootstrapped cluster with acknowledged writes that exist nowhere else",
                hosts=hosts,
                host=inputs.chosen.host,
            )
        )
    for host in inputs.hosts_with_unknown_members:
        doubts.append(
            _(
                "{host}'s WAL refers to a member that is not in {chosen_host}'s WAL",
                host=host,
                chosen_host=inputs.chosen.host,
            )
        )
    if inputs.is_still_shrunk_by_reset:
        gone = pluralize(len(inputs.voters_removed_by_reset), "voter")
        doubts.append(
            _(
                "{host} was reset (--force-new-cluster), which removed {gone}: its WAL may lack writes that they "
                "acknowledged",
                host=inputs.chosen.host,
                gone=gone,
            )
        )
    return doubts + _describe_missing_writes(inputs) + _describe_ineligible(inputs.chosen, inputs.evidence)


def _describe_missing_writes(inputs: _ProofInputs) -> list[str]:
    """Describe the writes that the chosen WAL seems to lack."""
    doubts = []
    if inputs.chosen.has_no_client_writes:
        what = _("only the initial membership") if is_bootstrap_only(inputs.chosen.log) else _("no client writes")
        doubts.append(
            _("{host}'s WAL holds {subject}: the cluster is new, or was wiped", host=inputs.chosen.host, subject=what)
        )
    for candidate in _candidates_with_extra_commits(inputs.chosen, inputs.everybody):
        log, chosen = candidate.log, inputs.chosen
        if chosen.log.last.index < log.commit:
            what = _("{host}'s WAL ends at {index}", host=chosen.host, index=chosen.log.last.index)
        else:
            what = _("{host}'s WAL has a different entry there", host=chosen.host)
        doubts.append(
            _(
                "{host} has committed entry {commit}, but {subject}",
                host=candidate.host,
                commit=log.commit,
                subject=what,
            )
        )
    return doubts


def _candidates_with_extra_commits(chosen: Candidate, all_logs: Sequence[Candidate]) -> list[Candidate]:
    """Return the candidates, voters or not, that know of a committed entry which the chosen log lacks."""
    return [each for each in all_logs if lacks_entry(chosen.log, each.log, each.log.commit)]


def _hosts_ahead(chosen: Candidate, all_logs: Sequence[Candidate], evidence: Sequence[Candidate]) -> tuple[str, ...]:
    """Return the hosts that have committed entries or client writes which the chosen log lacks; best first."""
    found = {each.host for each in _candidates_with_extra_commits(chosen, all_logs)}
    # A voter whose own removal is uncommitted still counts, because a quorum may have relied on its log.
    found |= {
        each.host for each in _ineligible_ahead(chosen, evidence) if has_extra_uncommitted_writes(each.log, chosen.log)
    }
    if chosen.has_no_client_writes:
        found |= {each.host for each in all_logs if not each.has_no_client_writes}
    return tuple(each.host for each in all_logs if each.host in found)


def _ineligible_ahead(chosen: Candidate, evidence: Sequence[Candidate]) -> list[Candidate]:
    """Return the members that cannot survive although their logs go further."""
    return [each for each in evidence if each.last_term_and_index > chosen.last_term_and_index and not is_voter(each)]


def _describe_ineligible(chosen: Candidate, evidence: Sequence[Candidate]) -> list[str]:
    """Describe the members that `_ineligible_ahead` returns."""
    return [
        _(
            "{host}'s WAL continues to term {term}, index {index}, but shows that it is not a voter",
            host=candidate.host,
            term=candidate.rank_key[0],
            index=candidate.rank_key[1],
        )
        for candidate in _ineligible_ahead(chosen, evidence)
    ]


def count_unacknowledged_entries(
    chosen: Candidate,
    evidence: Sequence[Candidate],
    possible: Electorates,
    everybody: Sequence[Candidate] = (),
) -> int:
    """Return how many entries at the end of the chosen log were certainly never acknowledged.

    An entry may have been acknowledged if its proven holders and the members without a readable log form a quorum of
    some electorate: holders(i) + (n − k) ≥ q. holders(i) never grows with i, so it is enough to find, per electorate,
    the last entry that q − (n − k) known members hold. An entry that any log in `everybody` knows to be committed
    always counts.
    """
    proving = {candidate.host for candidate in evidence if candidate.honest}
    last = chosen.log.last.index
    shared: dict[int, int] = {}
    held = chosen.log.commit
    for other in everybody or evidence:
        differ = compare_logs(chosen.log, other.log).differ_from
        common = other.log.last.index if differ is None else differ - 1
        held = max(held, min(other.log.commit, common, last))
        if other.host in proving:
            shared[other.log.node_id] = common
    for voters in possible:
        ends = sorted((end for member, end in shared.items() if member in voters), reverse=True)
        wanted = quorum(len(voters)) - (len(voters) - len(ends))
        if wanted <= 0:
            return 0
        held = max(held, ends[wanted - 1])
    return max(0, last - held)


def _describe_why_chosen(chosen: Candidate, evidence: Sequence[Candidate]) -> str:
    term, index, commit = chosen.rank_key
    own = _("its WAL ends at term {term}, index {index} (commit {commit})", term=term, index=index, commit=commit)
    others = [candidate for candidate in evidence if candidate.host != chosen.host]
    if not others:
        return _("{own}; it is the only readable WAL", own=own)
    comparison = join_text(
        ", ",
        (
            _(
                "{host} at term {term}, index {index}",
                host=other.host,
                term=other.rank_key[0],
                index=other.rank_key[1],
            )
            for other in others
        ),
    )
    return format_text("{}; {}", own, comparison)


def describe_override_loss(chosen: Candidate, best: Candidate, *, complete: bool) -> str:
    """Say which log entries of `best` are lost with `chosen`; empty if it is not behind."""
    if chosen.last_term_and_index >= best.last_term_and_index:
        return ""
    agreement = compare_logs(best.log, chosen.log)
    common = agreement.differ_from - 1 if agreement.differ_from is not None else chosen.log.last.index
    lost = best.log.last.index - common
    sure = max(0, best.log.commit - common)
    loss = _(
        "{best_host} has {entries} that {chosen_host} does not have (index {common} to {index}); ",
        best_host=best.host,
        entries=pluralize(lost, "log entry"),
        chosen_host=chosen.host,
        common=common + 1,
        index=best.log.last.index,
    )
    return loss + (
        _("none of them was acknowledged")
        if complete
        else ngettext(
            "{sure} of them is known to be acknowledged", "{sure} of them are known to be acknowledged", sure, sure=sure
        )
    )
