"""One copy of the cluster's data, the comparison of two copies, and what is lost if copies are replaced.

A question about one copy is a property of `Replica`. "Does A have data that B lacks?" is
`compare_replicas(a, b, by=...)`, where `by` names the evidence that the caller accepts. Across a reset or a restore,
positions are comparable only up to the fork point: `lineage` supplies the replica to compare with there.
"""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field, replace
from enum import Enum, Flag, auto

from fleetrecover.cluster.logs import has_no_writes
from fleetrecover.etcd.log import Log, compare_logs
from fleetrecover.facts import UNREAD, EtcdStatus, KeptData, NodeFacts, Survey
from fleetrecover.language import _

EMPTY_REVISION = 1
"""The revision of a store to which nothing was ever written."""


class DbFault(Enum):
    """Why etcd cannot start on a log with the database beside it. Verified with 3.3.25, 3.4.23, 3.5.16 and 3.6.14."""

    CORRUPT = auto()
    MISSING = auto()
    OUTDATED = auto()  # older than the snapshot with which the log starts


def _classify_database_fault(node: NodeFacts) -> DbFault | None:
    # A database that is written while it is read may look damaged.
    if (node.running_containers and not node.damage) or node.log is None:
        return None
    start, problem, db = node.log.snapshot.index, node.db_problem, node.db
    if problem is not None and problem.kind == "corrupt":
        return DbFault.CORRUPT
    if start and problem is not None and problem.kind != UNREAD and db is None:
        return DbFault.MISSING  # without a snapshot, etcd rebuilds the database from the log
    if db is not None and db.consistent_index < start and start not in node.received:
        return DbFault.OUTDATED  # etcd would switch to a database that a leader has sent for that snapshot
    return None


@dataclass(frozen=True)
class Replica:
    """One copy of the data. A position that could not be read is None.

    `commit` and `last` are the WAL's commit index and last index, `applied` is the database's consistent index.
    `revision` is the highest one known, `db_revision` the database's. `db_stable`: the database did not change while it was
    read. `running`: etcd runs now. `live`: it runs, is paused or is being restarted.
    """

    cluster_id: int | None = None
    commit: int | None = None
    last: int | None = None
    applied: int | None = None
    revision: int | None = None
    db_revision: int | None = None
    log: Log | None = field(default=None, repr=False)
    status: EtcdStatus | None = None
    db_fault: DbFault | None = None
    db_stable: bool = False
    running: bool = False
    live: bool = False

    @classmethod
    def from_node_disk(cls, node: NodeFacts) -> Replica:
        """Return what a node's WAL and database show, without what its running etcd reports."""
        log, db = node.log, node.db
        return cls(
            cluster_id=log.cluster_id if log else None,
            commit=log.commit if log else None,
            last=log.last.index if log else None,
            applied=db.consistent_index if db else None,
            revision=db.revision if db else None,
            db_revision=db.revision if db else None,
            log=log,
            db_fault=_classify_database_fault(node),
            db_stable=db is not None and db.stable,
            running=bool(node.running_containers),
            live=bool(node.active_containers),
        )

    @classmethod
    def from_node(cls, node: NodeFacts) -> Replica:
        """Return all that is known of a node's data: its disk, and the cluster id and revision that its etcd reports."""
        disk, status = cls.from_node_disk(node), node.status
        if status is None:
            return disk
        revision = max(status.revision, disk.revision or 0)
        return replace(disk, cluster_id=status.cluster_id, revision=revision, status=status)

    @classmethod
    def from_backup(cls, data: KeptData) -> Replica:
        return cls(data.cluster_id, commit=data.commit, last=data.index, revision=data.revision)

    @classmethod
    def from_position(cls, *, index: int | None = None, revision: int | None = None) -> Replica:
        """Return a replica of which only the position was recorded, with everything up to `index` committed and applied."""
        return cls(commit=index, last=index, applied=index, revision=revision)

    # Is it empty?

    @property
    def has_revisions(self) -> bool:
        """Whether the store is known to have applied a write. The log is not consulted, unlike in `is_empty`."""
        return self.revision is not None and self.revision > EMPTY_REVISION

    @property
    def is_empty(self) -> bool:
        """Whether etcd was bootstrapped in an empty directory, and no client has written since."""
        if self.has_revisions:
            return False
        if self.log is None:
            return self.status is not None
        # The log decides, because the database lags behind acknowledged writes after every crash. A log that starts with a
        # snapshot may belong to restored data, so it counts only if the revision confirms it.
        confirmed = self.log.snapshot.index == 0 or self.revision is not None
        return confirmed and self.log.has_full_history and self.log.writes == 0

    @property
    def is_empty_and_idle(self) -> bool:
        """Whether the log shows that it is empty, and no write can be in flight: etcd is down or has no leader."""
        idle = not self.running if self.status is None else self.status.leader_id == 0
        return idle and self.log is not None and self.is_empty

    # Do its database and its log agree?

    @property
    def has_applied_past_log(self) -> bool:
        """Whether the consistent index was past the end of the log when they were read: enough to refuse to start on it."""
        return self.applied is not None and self.last is not None and self.applied > self.last

    @property
    def is_db_ahead_of_log(self) -> bool:
        """Whether `has_applied_past_log` holds for a database that was not being written. The database is read after the log."""
        return self.has_applied_past_log and self.db_stable

    @property
    def has_lost_wal_entries(self) -> bool:
        """Whether the WAL has lost entries that the database applied. Such a member would skip the next committed entries."""
        # A member with a quorum may have applied writes between the two reads.
        return self.is_db_ahead_of_log and not (self.status is not None and self.status.healthy)

    @property
    def is_skipping_writes(self) -> bool:
        """Whether etcd runs a new log beside an old database, and so skips every entry up to the old consistent index."""
        status = self.status
        # A write between the probes also moves the consistent index ahead, but it changes the revision too.
        if status is None or self.db_revision != status.revision:
            return False
        # The revision of a database that was being written is taken from the status, and so proves nothing.
        return self.is_db_ahead_of_log and (self.applied or 0) > status.commit

    @property
    def is_revision_exact(self) -> bool:
        """Whether the revision covers the whole log: etcd reported it, or the database has applied the last entry."""
        return self.status is not None or (
            self.applied is not None and self.last is not None and self.applied >= self.last
        )

    @property
    def known_commit(self) -> int | None:
        """The highest index known to be committed. The WAL records a new commit index only with the next entry."""
        log, status = self.log, self.status
        if log is None:
            return None
        # etcd's commit index applies to this log only if it ends in the current term: then it agrees with the leader's.
        reported = status.commit if status is not None and log.last.term == status.raft_term else 0
        return max(log.commit, min(max(reported, self.applied or 0), log.last.index))

    @property
    def unlogged_revisions(self) -> int:
        """A lower bound on the revisions that the log cannot explain; 0 if there are none or it cannot be determined."""
        log, status = self.log, self.status
        if log is None or log.snapshot.index or log.entries.first > 1 or log.writes is None or not len(log.entries):
            return 0
        if status is not None and status.commit > log.last.index:
            return 0  # it advanced after its log was read, as a new member does when it catches up
        # The status was queried before the log was read. The database was read after it, so it counts only if it was stable.
        revision = status.revision if status is not None else 0
        if not revision and self.db_stable:
            revision = self.db_revision or 0
        return max(0, revision - EMPTY_REVISION - log.writes)


class By(Flag):
    """The evidence that a comparison of `a` with `b` uses. Combine members with `|`."""

    COMMIT = auto()  # the commit index in a's WAL, against the end of b's log
    KNOWN_COMMIT = auto()  # a's `known_commit`, against the end of b's log
    APPLIED = auto()  # what a's database has applied, against the end of b's log
    LOG_END = auto()  # the ends of both logs, committed or not
    REVISION = auto()
    DATABASE = auto()  # APPLIED; REVISION if b's log has no client write, since elections alone make a log longer

    LOG_FORK = auto()  # the two logs alone break a Raft invariant
    COMMITTED_ENTRIES = auto()  # the logs differ at an index that both sides know to be committed
    REVISION_ORDER = auto()  # of two stopped databases, the one that has applied less has more revisions
    HISTORY = LOG_FORK | COMMITTED_ENTRIES | REVISION_ORDER


class Order(Enum):
    """How replica `a` relates to replica `b`."""

    SAME = auto()  # neither has anything that the other lacks
    BEHIND = auto()  # b has everything that a has, and has or may have more
    AHEAD = auto()  # a has something that b lacks
    DIVERGED = auto()  # they cannot belong to one history
    UNKNOWN = auto()  # a position is missing, or none was compared


@dataclass(frozen=True)
class Comparison:
    """The order of two replicas, and by how many revisions and log entries `a` leads. `reason` explains UNKNOWN to the user."""

    order: Order
    revisions: int = 0
    entries: int = 0
    reason: str = ""

    @property
    def is_ahead(self) -> bool:
        """Whether `a` is known to be further along than `b`."""
        return self.order is Order.AHEAD

    @property
    def has_diverged(self) -> bool:
        """Whether the replicas are known to belong to different histories."""
        return self.order is Order.DIVERGED

    @property
    def is_same_or_behind(self) -> bool:
        """Whether `b` is known to have everything that `a` has. This is not `not ahead`: UNKNOWN is neither."""
        return self.order in (Order.SAME, Order.BEHIND)


def compare_replicas(a: Replica, b: Replica, *, by: By, slack: int = 0) -> Comparison:
    """Return how `a` relates to `b`. A lead of up to `slack` entries or revisions is ignored.

    >>> compare_replicas(Replica.from_position(index=9, revision=4), Replica.from_position(index=7), by=By.COMMIT)
    Comparison(order=<Order.AHEAD: 3>, revisions=0, entries=2, reason='')
    >>> known, unknown = Replica.from_position(index=7, revision=4), Replica.from_position(index=7)
    >>> compare_replicas(known, unknown, by=By.COMMIT | By.REVISION).order
    <Order.UNKNOWN: 5>
    """
    if _have_replicas_diverged(a, b, by):
        return Comparison(Order.DIVERGED)
    leads = list(_position_differences(a, b, by))
    if any(lead is not None and lead > slack for _, lead in leads):
        revisions = max([0, *(lead or 0 for unit, lead in leads if unit is By.REVISION)])
        entries = max([0, *(lead or 0 for unit, lead in leads if unit is not By.REVISION)])
        return Comparison(Order.AHEAD, revisions, entries)
    # One position proves a lead, but only all of them together rule one out.
    if not leads or any(lead is None for _, lead in leads):
        return Comparison(Order.UNKNOWN)
    level = all(lead is not None and lead <= slack for _, lead in _position_differences(b, a, by))
    return Comparison(Order.SAME if level else Order.BEHIND)


def _position_differences(a: Replica, b: Replica, by: By) -> Iterator[tuple[By, int | None]]:
    """Yield the lead of `a` over `b` for each selected position; None if either side's is missing."""
    revision = b.revision
    if By.DATABASE in by:
        if b.log is not None and has_no_writes(b.log):
            by, revision = by | By.REVISION, max(revision or 0, EMPTY_REVISION)
        else:
            by |= By.APPLIED
    for position, mine, theirs in (
        (By.COMMIT, a.commit, b.last),
        (By.KNOWN_COMMIT, a.known_commit, b.last),
        (By.APPLIED, a.applied, b.last),
        (By.LOG_END, a.last, b.last),
        (By.REVISION, a.revision, revision),
    ):
        if position in by:
            yield position, None if mine is None or theirs is None else mine - theirs


def _have_replicas_diverged(a: Replica, b: Replica, by: By) -> bool:
    if by & (By.LOG_FORK | By.COMMITTED_ENTRIES):
        if a.log is None or b.log is None:
            return False
        agreement = compare_logs(a.log, b.log)
        if By.LOG_FORK in by and agreement.fork is not None:
            return True
        # Above the commit index Raft allows logs to differ: the next leader overwrites one of them.
        differ = agreement.differ_from
        if (
            By.COMMITTED_ENTRIES in by
            and differ is not None
            and differ <= min(a.known_commit or 0, b.known_commit or 0)
        ):
            return True
    return By.REVISION_ORDER in by and _has_inverted_revision_order(a, b)


def _has_inverted_revision_order(a: Replica, b: Replica) -> bool:
    # A database that may be written gives no consistent pair of numbers. An empty one has a finding of its own.
    if any(each.live or not each.db_stable or each.is_empty for each in (a, b)):
        return False
    less, more = sorted((a, b), key=lambda each: each.applied or 0)
    return (less.applied or 0) < (more.applied or 0) and (less.db_revision or 0) > (more.db_revision or 0)


def have_diverged(one: NodeFacts, other: NodeFacts, by: By = By.HISTORY) -> bool:
    """Return whether the data of two nodes is known to belong to different histories."""
    return compare_replicas(Replica.from_node(one), Replica.from_node(other), by=by).has_diverged


def find_rebootstrapped_hosts(survey: Survey) -> dict[str, str]:
    """Return the hosts that were wiped and bootstrapped a new, empty cluster while another host has data, with the reasons.

    Such a host is neither evidence nor a member of the cluster to recover. Its data is still backed up.
    """
    with_data = [node for node in survey.nodes if node.log is not None and not Replica.from_node(node).is_empty]
    found: dict[str, str] = {}
    for node in survey.nodes:
        if not Replica.from_node(node).is_empty_and_idle:
            continue
        # An empty log that agrees with the others may belong to a member that was cut off early, and that one still votes.
        other = next((each for each in with_data if have_diverged(node, each)), None)
        if other is not None:
            found[node.name] = _(
                "{node} was wiped and has bootstrapped a new, empty cluster, while {other} has data",
                node=node.name,
                other=other.name,
            )
    return found


def uninstalled_snapshot_index(node: NodeFacts) -> int:
    """Return the index of a leader's database that the WAL continues from, but that etcd would not use; 0 if there is none.

    etcd renames `INDEX.snap.db` to `db` without a flush, and stores the new index in the old database as it closes it.
    After a power cut, the old database is back and looks current (`test_a_join_that_lost_the_leaders_database_...`).
    """
    if node.log is None or node.db is None:
        return 0
    index = node.log.snapshot.index
    return index if index in node.received and node.db.consistent_index >= index else 0


def describe_database_fault(node: NodeFacts) -> str:
    """Explain to the user why etcd cannot start with the node's database; empty if `Replica.db_fault` is None."""
    replica = Replica.from_node_disk(node)
    if replica.db_fault is None or node.log is None:
        return ""
    what = {
        DbFault.CORRUPT: _(
            "its database is damaged ({message})", message=node.db_problem.message if node.db_problem else ""
        ),
        DbFault.MISSING: _("there is no database"),
        DbFault.OUTDATED: _("its database has only applied entry {applied}", applied=replica.applied),
    }[replica.db_fault]
    if start := node.log.snapshot.index:
        return _(
            "etcd cannot start on {node}'s data: its WAL begins with the snapshot at {start}, and {subject}",
            node=node.name,
            start=start,
            subject=what,
        )
    return _("etcd cannot start on {node}'s data: it has a WAL, but {subject}", node=node.name, subject=what)


@dataclass(frozen=True, kw_only=True)
class DataLoss:
    """The writes that a plan gives up. The label, the decision to go on and the check after the prompt read this value.

    `hosts` have client writes, and the plan replaces their data. `created`, `changed` and `deleted` count the keys whose
    last write there stays lost, and `returning` those that `undelete` brings back. `permissions` counts the writes to etcd's
    users and roles. `is_unknown`: more may be lost.
    A write on a missing disk is the subject of `survivor.loss`.
    """

    hosts: tuple[str, ...] = ()
    created: int = 0
    changed: int = 0
    deleted: int = 0
    returning: int = 0
    is_unknown: bool = False
    permissions: int = 0

    @property
    def is_none(self) -> bool:
        """Whether the cluster is known to have every write, once `undelete` has run."""
        return not (self.created or self.changed or self.deleted or self.permissions or self.is_unknown)

    def exceeds(self, shown: DataLoss) -> bool:
        """Return whether a confirmation of `shown` does not cover this loss. Data that was shown as lost may grow."""
        if self.is_none:
            return False
        return shown.is_none or not set(self.hosts) <= set(shown.hosts)


def may_have_client_writes(node: NodeFacts) -> bool:
    """Return whether a node has a client's write, or a WAL that cannot be read."""
    replica = Replica.from_node(node)
    if replica.has_revisions:
        return True
    # After a crash the last writes are only in the WAL, and no revision counts the v2 keys.
    if node.log is not None:
        return not replica.is_empty or node.log.has_v2_keys
    return node.has_member_data and not node.has_no_wal and not replica.is_empty


def loss_of_replacing(nodes: Iterable[NodeFacts], counted: DataLoss | None = None) -> DataLoss:
    """Return the loss if the data of these nodes is replaced. It is unknown unless `counted` covers all that have writes."""
    hosts = tuple(node.name for node in nodes if may_have_client_writes(node))
    if not hosts:
        return DataLoss()
    if counted is not None and set(hosts) <= set(counted.hosts):
        return counted
    return DataLoss(hosts=hosts, is_unknown=True)
