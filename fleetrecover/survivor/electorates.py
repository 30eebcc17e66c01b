"""The sets of voters that may have acknowledged a write, according to the readable logs.

etcd counts a commit by the membership that the leader has applied, so a leader that holds an unapplied change still
counts by the previous one. A member that holds change k knows that the change before it is committed, because etcd
proposes a change only after the previous one is applied. Let k be the last committed change, and x the first committed
entry that the chosen log lacks. Everything committed before x is in the chosen log, so x was committed by

- the voters before k, or the voters after k, which are those at the commit index; or
- the voters after a change that the chosen log holds above the commit index.

No other set is possible. If a snapshot hides k, the earlier voters are taken from any other log that holds the entry.
If none does, and the readable entries reach back less than `MAX_UNAPPLIED`, the electorate is unknown.
"""

from collections.abc import Sequence
from dataclasses import dataclass

from fleetrecover.cluster.logs import lacks_entry
from fleetrecover.etcd.log import Log, compare_logs
from fleetrecover.language import _

MAX_UNAPPLIED = 5000
"""Entries. etcd refuses proposals once this many committed entries are unapplied, so an older change has been applied."""
MAX_CHANGES = 100
"""The most uncommitted or uncertain membership changes that are followed. etcd has only one pending at a time."""

Electorates = tuple[frozenset[int], ...]


@dataclass(frozen=True)
class Committed:
    """The highest commit `index` in any readable log, and the log `by` which it is known.

    `electorates` are the voters at that index and before the last change below it. `unknown` explains why others are
    possible, and is empty if none are.
    """

    by: Log
    index: int
    electorates: Electorates
    unknown: str = ""

    def is_held_by(self, log: Log) -> bool:
        """Return whether a log holds the last entry that is known to be committed."""
        return not lacks_entry(log, self.by, self.index)


def possible_voter_sets(log: Log) -> Electorates:
    """Return the sets of voters that may have acknowledged a write according to this log.

    These are the voters at its commit index, before the last change at or below it, after each change above it, and
    before the last change of all.
    """
    voters = log.configuration.voters
    found = [voters, *voters_before_last_change(log, log.commit)]
    for change in log.conf_changes_above_commit[:MAX_CHANGES]:
        if change.rejected:
            continue
        if change.action == "remove":
            voters = voters - {change.member_id}
        elif change.action in ("add", "promote"):
            voters = voters | {change.member_id}
        found.append(voters)
    found.append(log.configuration_at_end.voters)
    if log.voters_before is not None:
        found.append(log.voters_before)
    return tuple(dict.fromkeys(each for each in found if each))


def voters_before_last_change(log: Log, index: int, after: int = 0) -> Electorates:
    """Return the voters before the last voter change in (`after`, `index`]; nothing if the log has none there.

    If it is uncertain whether that change concerned a voter, earlier ones are included too.
    """
    if not log.voter_changes and log.voters_before is not None:
        return (log.voters_before,)
    found: list[frozenset[int]] = []
    for change in reversed(log.voter_changes_between(after, index)[-MAX_CHANGES:]):
        found.append(log.voters_at(change.index) ^ {change.member_id})
        if change.certain:
            break
    return tuple(found)


def combine_commit_knowledge(logs: Sequence[Log]) -> Committed:
    """Combine what the logs know about the commit index, and about the voters that committed the next entries.

    There must be at least one log, and all must belong to one history (`compare_logs`).
    """
    top = max(logs, key=lambda log: log.commit)
    index = top.commit
    known = [(log, _last_shared_committed_index(log, top)) for log in logs]
    last = max(last_certain_change_index(log, upto) for log, upto in known)
    reach = _lowest_covered_index([(log.first_index_of_voter_history, upto) for log, upto in known], index)
    found = [top.configuration.voters]
    if reach <= last + 1:
        for log, upto in known:
            found += voters_before_last_change(log, upto, max(0, last - 1))
    unknown = _describe_unknown_voters(top, reach) if reach > last + 1 and index - reach + 1 < MAX_UNAPPLIED else ""
    if any(len(log.conf_changes_above_commit) > MAX_CHANGES for log in logs):
        unknown = _("a WAL holds more than {max_changes} uncommitted membership changes", max_changes=MAX_CHANGES)
    return Committed(top, index, tuple(dict.fromkeys(each for each in found if each)), unknown)


def _describe_unknown_voters(top: Log, reach: int) -> str:
    behind = (
        _("the snapshot at {index}", index=top.snapshot.index)
        if top.snapshot.index == reach - 1
        else _("entry {reach}", reach=reach)
    )
    return _(
        "no readable WAL shows the voters before {behind}, and few entries were committed since (up to {commit}). If the "
        "voters changed just before, the earlier voters may have acknowledged more writes",
        behind=behind,
        commit=top.commit,
    )


def _last_shared_committed_index(log: Log, top: Log) -> int:
    """Return the index up to which a log holds the entries that `top` knows to be committed."""
    end = min(log.last.index, top.commit)
    if log.term_at(end) == top.term_at(end) is not None:  # the common case, and cheap to check
        return end
    found = [log.commit]
    place = top.snapshot
    if log.term_at(place.index) == place.term:
        found.append(place.index)
    agreement = compare_logs(log, top)
    if agreement.first <= agreement.last:
        found.append(min(agreement.last, end))
    return max(found)


def last_certain_change_index(log: Log, upto: int) -> int:
    """Return the index of the last certain voter change at or below `upto`; 0 if there is none."""
    return next((change.index for change in reversed(log.voter_changes_between(0, upto)) if change.certain), 0)


def _lowest_covered_index(spans: Sequence[tuple[int, int]], index: int) -> int:
    """Return the lowest index from which the (first, last) spans cover every entry up to `index`; index + 1 if none do."""
    low = index + 1
    while True:
        further = min((first for first, last in spans if first < low <= last + 1), default=low)
        if further >= low:
            return low
        low = further
