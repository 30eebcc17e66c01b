"""The values that `wal.read_log` returns for a member's Raft log, and the comparison of two logs.

Names are etcd's own. Indexes, terms and ids are integers.
"""

from array import array
from bisect import bisect_right
from collections.abc import Mapping
from dataclasses import dataclass, field

from fleetrecover.etcd.membership import ConfChange, Configuration, ConfState, VoterChange, hex_id
from fleetrecover.language import _


@dataclass(frozen=True, order=True)
class Position:
    """A position in the log. Positions compare by term first, as in the choice of a survivor."""

    term: int
    index: int


@dataclass(frozen=True)
class HardState:
    """Raft's durable state. `vote` is the id voted for in `term`, or 0. Entries up to `commit` are committed."""

    term: int = 0
    vote: int = 0
    commit: int = 0


@dataclass(frozen=True)
class TermRun:
    """Entries `first` to `last` (both included) have this term."""

    term: int
    first: int
    last: int


@dataclass(frozen=True)
class Tail:
    """Where the next record would go: `offset` in `segment`; `crc` is the rolling checksum up to there."""

    segment: str
    offset: int
    crc: int


@dataclass(frozen=True)
class Torn:
    """What etcd would cut off the last segment: everything from `offset` on.

    `residue` counts the bytes from there to the last that is not zero.
    """

    segment: str
    offset: int
    reason: str
    residue: int


@dataclass(frozen=True)
class SnapshotRecord:
    """A snapshot record of the WAL; `conf_state` is there from 3.5 on."""

    term: int
    index: int
    conf_state: ConfState | None = None


@dataclass(frozen=True)
class Entries:
    """The entries that were read, without their payloads: terms, and a CRC-32C of each payload.

    They are contiguous from `first` to `last`; `first` is `last` + 1 when there are none. Entries that a snapshot
    already covers may be among them.
    """

    first: int
    terms: tuple[TermRun, ...]
    digests: array[int] = field(repr=False)

    @property
    def last(self) -> int:
        return self.first + len(self.digests) - 1

    def __len__(self) -> int:
        return len(self.digests)

    def term_at(self, index: int) -> int | None:
        """The term of an entry; None when it was not read."""
        if not self.first <= index <= self.last:
            return None
        return self.terms[bisect_right(self.terms, index, key=lambda run: run.first) - 1].term

    def digest_at(self, index: int) -> int | None:
        """A CRC-32C over type and payload of an entry; None when it was not read."""
        return self.digests[index - self.first] if self.first <= index <= self.last else None


@dataclass(frozen=True)
class V2Left:
    """A log's use of the v2 store, which holds the members in 3.3 to 3.5, and the keys of v2 clients.

    `last` is the index of the last v2 request, or 0; up to 3.5 etcd publishes member names that way. `asked` is the
    index of the last one from a client, and `written` that of the last one that was no read. `kept` means that the `.snap`
    contains more than the members.
    """

    last: int = 0
    asked: int = 0
    kept: bool = False
    written: int = field(default=0, kw_only=True)


@dataclass(frozen=True)
class Log:
    """The facts read from one member's WAL.

    - `last`: the end of the log; the snapshot's own position when no entry follows it. `Position(0, 0)`: nothing yet.
    - `snapshot`: what etcd would start from, `Position(0, 0)` for none; `snap_name` is its file.
    - `configuration`: the membership at commit, which is what counts for quorum once etcd restarts;
      `configuration_at_end`: with `conf_changes_above_commit` applied too. raft itself acts on a change when it is
      applied, so the two differ only for changes that had not been.
    - `above_commit`: what the entries above commit ask for, {"put": 3, …}; kinds are those of InternalRaftRequest,
      "conf-change", and "empty" for the entry with which a leader opens its term.
    - `torn`: what etcd would cut off the tail; None for a clean end.
    - `complete`: False when it was read with `partial` and nothing says what the membership was before.
    - `voter_changes`: the changes of the voters in the entries, oldest first, including those that the snapshot covers.
      The entries with which a cluster is bootstrapped do not count: every member has applied them from the start.
    - `voters_before`: the voters before the last of them; None if the entries have none.
    - `removed_at`: for ids in `removed`, the index by which they had been, as far as it is known.
    - `updated_at`: the index by which the last peer URL had been changed (`member update`), as far as it is known.
    - `writes`: how many of the entries that were read are of clients: neither empty, nor a change of membership, nor the
      name or version that etcd itself publishes. None if they were not counted. `last_write`: the index of the last of them,
      0 where there is none.
    - `by_record`: the base is a snapshot record of the WAL, and no .snap file goes with it: only 3.7 and later start so.
      It has the ids of voters and learners; `stores.complete_members_from_db` takes the names from the database. The
      removed ids are unknown.
    - `grafted`: the first index at which a term begins with an entry of a client, 0 for none. A leader opens its term with
      an empty entry, before all others (raft.becomeLeader), and a forced reset with changes of membership: so the entry that
      was before it when it was written is not the one that is there now.
    - `v2`: v2 store data that prevents a newer etcd from starting; see `v2_data_blocks_start`.
    - `renewed`: a Unix time before which every acknowledged write is in this log, from the Kubernetes Leases in its last
      committed entries; None if it has none.
    """

    node_id: int
    cluster_id: int
    hard_state: HardState
    last: Position
    snapshot: Position
    snap_name: str
    entries: Entries
    segments: tuple[str, ...]
    tail: Tail
    torn: Torn | None
    configuration: Configuration
    configuration_at_end: Configuration
    conf_changes_above_commit: tuple[ConfChange, ...]
    above_commit: Mapping[str, int]
    snapshot_records: tuple[SnapshotRecord, ...]
    unusable_snaps: tuple[tuple[str, str], ...] = ()
    complete: bool = True
    writes: int | None = None
    last_write: int | None = None
    voters_before: frozenset[int] | None = None
    voter_changes: tuple[VoterChange, ...] = ()
    removed_at: Mapping[int, int] = field(default_factory=dict)
    updated_at: int = 0
    grafted: int = 0
    by_record: bool = False
    v2: V2Left = field(default_factory=V2Left)
    renewed: float | None = None

    def v2_data_blocks_start(self, version: tuple[int, ...]) -> bool:
        """Return whether leftover v2 data prevents that minor version of etcd, such as (3, 6), from starting.

        3.6 rejects client data in the snapshot or the entries after it. 3.7 rejects any v2 request after the snapshot,
        but does not read the `.snap`. Tested with 3.6.14 and 3.7.1.
        """
        if version >= (3, 7):
            return self.v2.last > self.snapshot.index
        return version >= (3, 6) and (self.v2.kept or self.v2.asked > self.snapshot.index)

    @property
    def has_v2_keys(self) -> bool:
        """Whether clients have keys in the v2 store, or wrote to it in these entries. No database or snapshot holds them."""
        return self.v2.kept or bool(self.v2.written)

    @property
    def terms(self) -> tuple[TermRun, ...]:
        """The runs of terms in `entries`."""
        return self.entries.terms

    @property
    def has_full_history(self) -> bool:
        """Whether the entries cover the cluster's full history, apart from a snapshot of only the initial members."""
        first = len(self.configuration_at_end.members) + len(self.configuration_at_end.removed)
        return self.snapshot.index <= first and self.entries.first <= self.snapshot.index + 1

    @property
    def restore_index(self) -> int:
        """The index at which `snapshot restore` put keys into the database that no entry has; 0 if it did not.

        It records a snapshot of the initial members in term 1. A new cluster is past that term once it has a leader.
        """
        return max((record.index for record in self.snapshot_records if record.term == 1), default=0)

    @property
    def force_removed_voters(self) -> frozenset[int]:
        """The voters that the entries show as removed without a vote, by `--force-new-cluster` or a reseed."""
        return frozenset(change.member_id for change in self.voter_changes if change.forced)

    @property
    def commit(self) -> int:
        """The commit index on disk."""
        return self.hard_state.commit

    def term_at(self, index: int) -> int | None:
        """The term at an index, the snapshot's included; None when it is not known."""
        return self.snapshot.term if index == self.snapshot.index else self.entries.term_at(index)

    @property
    def first_known_position(self) -> Position:
        """The earliest position whose term is known, or the end of the log if there is none."""
        first, snapshot = self.entries.first, self.snapshot
        if len(self.entries) and (not snapshot.index or first <= snapshot.index):
            return Position(self.entries.terms[0].term, first)
        return snapshot

    @property
    def first_index_of_voter_history(self) -> int:
        """The first index from which the entries show all voter changes. It is 1 if they show every change."""
        behind_snapshot = self.snapshot.index + 1
        return min(self.entries.first, behind_snapshot) if len(self.entries) else behind_snapshot

    def voter_changes_between(self, after: int, upto: int) -> tuple[VoterChange, ...]:
        """The changes of the voters at the indexes after `after` up to and including `upto`, oldest first."""
        low, high = (bisect_right(self.voter_changes, at, key=lambda change: change.index) for at in (after, upto))
        return self.voter_changes[low:high]

    def voters_at(self, index: int) -> frozenset[int]:
        """The voters once the entries up to `index` are applied, which must not be below `first_index_of_voter_history` - 1."""
        voters = set(self.configuration.voters)
        for change in reversed(self.voter_changes_between(index, self.commit)):
            if change.certain:
                (voters.discard if change.joined else voters.add)(change.member_id)
        for change in self.voter_changes_between(self.commit, index):
            (voters.add if change.joined else voters.discard)(change.member_id)
        return frozenset(voters)

    def digest_at(self, index: int) -> int | None:
        """The digest of an entry, to compare two logs by; None when it was not read."""
        return self.entries.digest_at(index)


@dataclass(frozen=True)
class Broken:
    """A log that cannot be used as evidence, and why. `offset` is a position in `source`, a segment or .snap file."""

    reason: str
    source: str
    offset: int | None


@dataclass(frozen=True)
class Append:
    """Bytes to write into a copy of `segment` at `offset`.

    With `cut`, the segment must be truncated to `offset` first, because remains of a torn write follow; without, only
    preallocated zeros do, and truncating does no harm either. `hard_state` is what etcd will then find.
    """

    segment: str
    offset: int
    data: bytes
    cut: bool
    hard_state: HardState


@dataclass(frozen=True)
class Fork:
    """Two logs have diverged at `index`: they cannot belong to one history. `reason` says why."""

    index: int
    reason: str


@dataclass(frozen=True)
class Agreement:
    """What two logs have in common.

    `first` to `last` are the indexes at which both have equal entries; `last` < `first` if there are none.
    `differ_from` is the first index with different terms, where one log has uncommitted entries, or None. `fork` is the
    contradiction, if there is one.
    """

    first: int
    last: int
    differ_from: int | None
    fork: Fork | None


def compare_logs(one: Log, other: Log) -> Agreement:
    """Compare two members' logs over their common entries and their commit indexes.

    Raft guarantees that entries of equal index and term are equal, as are all before them; that committed entries are
    equal and their terms never decrease; and that every later leader has all committed entries. etcd guarantees that a
    removed id never returns. Any violation is a fork, caused by an earlier reset, a restored disk or a foreign data
    directory. Different cluster ids are a fork too.
    """
    first = max(one.entries.first, other.entries.first)
    last = min(one.entries.last, other.entries.last)
    if one.cluster_id != other.cluster_id:
        reason = _(
            "cluster ids {one_cluster_id} and {other_cluster_id}",
            one_cluster_id=hex_id(one.cluster_id),
            other_cluster_id=hex_id(other.cluster_id),
        )
        return Agreement(first, first - 1, None, Fork(first, reason))
    differ, again = _find_term_differences(one.entries, other.entries, first, last)
    equal_to = last if differ is None else differ - 1
    content = _find_entry_content_fork(one, other, first, equal_to)
    fork = _find_snapshot_term_fork(one, other) or content or _find_committed_term_fork(one, other, differ)
    if again is not None and fork is None:
        fork = Fork(
            again, _("equal terms here but different terms at index {differ}, which Raft never produces", differ=differ)
        )
    for mine, theirs in ((one, other), (other, one)):
        fork = (
            fork
            or _find_decreasing_term(mine, theirs)
            or _find_leader_missing_commit(mine, theirs)
            or _find_returned_member(mine, theirs)
        )
        fork = fork or _find_unknown_member(mine, theirs)
    if content is not None:
        equal_to = content.index - 1
    return Agreement(first, equal_to, differ, fork)


def _find_snapshot_term_fork(one: Log, other: Log) -> Fork | None:
    """Find a snapshot whose term differs from that of the other log's committed entry at its index."""
    committed = min(one.commit, other.commit)
    for mine, theirs in ((one, other), (other, one)):
        place = mine.snapshot
        known = theirs.term_at(place.index) if place.index else None
        if known is not None and known != place.term and place.index <= committed:
            return Fork(
                place.index,
                _(
                    "one has a snapshot of term {term}, the other an entry of term {known}",
                    term=place.term,
                    known=known,
                ),
            )
    return None


def _find_entry_content_fork(one: Log, other: Log, first: int, last: int) -> Fork | None:
    count = last - first + 1
    if count <= 0:
        return None
    left = one.entries.digests[first - one.entries.first :][:count]
    right = other.entries.digests[first - other.entries.first :][:count]
    if left == right:
        return None
    index = first + next(at for at in range(count) if left[at] != right[at])
    return Fork(index, _("equal term and index, different content"))


def _find_committed_term_fork(one: Log, other: Log, differ: int | None) -> Fork | None:
    if differ is None or differ > min(one.commit, other.commit):
        return None
    return Fork(
        differ,
        _(
            "committed on both, with terms {term} and {other_term}",
            term=one.entries.term_at(differ),
            other_term=other.entries.term_at(differ),
        ),
    )


def _find_decreasing_term(mine: Log, theirs: Log) -> Fork | None:
    """Find a committed entry with a lower term than an earlier one, even if the logs do not overlap."""
    known, begin = mine.term_at(mine.commit), theirs.first_known_position
    if known is None or not mine.commit < begin.index <= theirs.commit or begin.term >= known:
        return None
    reason = _(
        "committed in term {known}, but entry {index} has term {term}, and terms never decrease",
        known=known,
        index=begin.index,
        term=begin.term,
    )
    return Fork(mine.commit, reason)


def _find_leader_missing_commit(mine: Log, theirs: Log) -> Fork | None:
    """Find a leader of a later term that lacked an entry which was already committed."""
    committed, term = mine.commit, mine.hard_state.term
    later = next((run for run in theirs.terms if run.term > term), None)
    if later is None:
        return None
    known, own = mine.term_at(committed), theirs.term_at(committed)
    if later.first > committed and (own is None or known is None or own == known):
        return None
    reason = _(
        "committed by term {term}, but a leader of term {later_term} began at {first} without it",
        term=term,
        later_term=later.term,
        first=later.first,
    )
    return Fork(committed, reason)


def _find_returned_member(mine: Log, theirs: Log) -> Fork | None:
    """Find a removed id that is still a member in a log that contains, or is committed past, the removal."""
    there = theirs.configuration.voters | theirs.configuration.learners
    gone = mine.configuration.removed & there
    if not gone:
        return None
    end = min(theirs.last.index, mine.commit)
    holds = theirs.term_at(end) == mine.term_at(end) is not None
    voters = theirs.voters_at(end) if holds else frozenset()
    for member_id in sorted(gone):
        index = mine.removed_at.get(member_id, mine.commit)
        if index <= theirs.commit or (index <= end and member_id in voters):
            return Fork(
                index,
                _(
                    "member {member_id} was removed in one WAL but remains a member in the other",
                    member_id=hex_id(member_id),
                ),
            )
    return None


def _find_unknown_member(mine: Log, theirs: Log) -> Fork | None:
    """Find an id that the log with the higher commit index knows neither as a member nor as removed."""
    if not (mine.complete and theirs.complete) or mine.commit < theirs.commit:
        return None
    known, there = mine.configuration, theirs.configuration
    heard_of = {member.id for member in (*known.members, *known.over_limit)} | known.removed
    strange = ({member.id for member in there.members} | there.removed) - heard_of
    if not strange:
        return None
    member_ids = ", ".join(hex_id(member_id) for member_id in sorted(strange))
    return Fork(
        theirs.commit,
        _(
            "one WAL has member {details}, but the other, with an equal or higher commit index, has no record of it",
            details=member_ids,
        ),
    )


def _find_term_differences(one: Entries, other: Entries, first: int, last: int) -> tuple[int | None, int | None]:
    """The first index with different terms, and the first with equal ones after it.

    Walks both logs' runs side by side: no run is looked at twice, however many a node has sent.
    """
    if last < first:
        return None, None
    left, right = (bisect_right(entries.terms, first, key=lambda run: run.first) - 1 for entries in (one, other))
    differ: int | None = None
    while True:
        mine, theirs = one.terms[left], other.terms[right]
        index = max(first, mine.first, theirs.first)
        if mine.term != theirs.term and differ is None:
            differ = index
        elif mine.term == theirs.term and differ is not None:
            return differ, index
        end = min(mine.last, theirs.last)
        if end >= last:
            return differ, None
        left += mine.last == end
        right += theirs.last == end
