"""Compare the members in a node's WAL with those in its database. etcd keeps both, and from 3.6 starts from the database.

Up to 3.5 members come from the `.snap` and the log (the v2 store), and the database's copy (bbolt's bucket `members`) is
written and never read. What 3.5 left wrong there is noticed when 3.6 reads it (server/etcdserver/api/membership, v3.5.16):

- a *ghost*: removed in the log, and still in the database. `--force-new-cluster` appends removals at indexes that the
  database has applied already (etcd#20967; fixed in 3.5.22), and a ghost counts for quorum.
- a *stale learner*: promoted in the log. Before 3.5.20 a member that is there already is never written again
  (unsafeSaveMemberToBackend; etcd#19557), so every promotion leaves one. 3.6 sets one right as it starts
  (SyncLearnerPromotionIfNeeded); on more than one it does not start.
- a stale peer URL, in the same way, by `member update`;
- a member that is *missing*.
"""

from dataclasses import dataclass, replace

from fleetrecover.errors import FormatError
from fleetrecover.etcd.bbolt import DbFacts
from fleetrecover.etcd.log import Log
from fleetrecover.etcd.membership import Configuration, Member
from fleetrecover.language import _
from fleetrecover.util.text import parse_version_numbers


@dataclass(frozen=True)
class Differences:
    """The errors in a database's copy of the membership. `ghosts` are the database's records, the others the log's."""

    ghosts: tuple[Member, ...] = ()
    stale_learners: tuple[Member, ...] = ()
    missing: tuple[Member, ...] = ()
    moved: tuple[Member, ...] = ()


def diff_wal_and_db_members(log: Log, db: DbFacts, promotions_unsaved: bool = False) -> Differences:
    """Compare the log's and the database's members at the applied index. Report nothing that cannot be determined.

    `promotions_unsaved` means that the running etcd does not write promotions to the database. Every committed promotion then
    counts, since a database without writes does not update its applied index either.

    On a running etcd the database is read after the log and may be ahead. The result still holds, because ids never
    return and no voter becomes a learner.
    """
    at = _membership_at_applied_index(log, db)
    if not db.members:
        return Differences()
    voters = (log.configuration.voters if promotions_unsaved else frozenset[int]()) | (at.voters if at else frozenset())
    stale = tuple(_member_from_log(log, m) for m in db.members if m.learner and m.id in voters)
    if at is None:
        return Differences(stale_learners=stale)
    known = {member.id: member for member in at.members}
    stored = {member.id for member in db.members}
    heard_of_all = log.complete and db.consistent_index <= log.last.index
    ghosts = [m for m in db.members if m.id in at.removed or (heard_of_all and m.id not in known and known)]
    missing = [m for m in at.members if m.id not in stored | db.removed]
    moved = [known[m.id] for m in db.members if m.id in known and set(m.peer_urls) != set(known[m.id].peer_urls)]
    return Differences(
        ghosts=tuple(ghosts),
        stale_learners=stale,
        missing=tuple(missing),
        moved=tuple(moved) if log.updated_at <= db.consistent_index <= log.last.index else (),
    )


def lacks_own_member(log: Log, db: DbFacts) -> bool:
    """Return whether a database does not list the member that it belongs to."""
    return any(member.id == log.node_id for member in diff_wal_and_db_members(log, db).missing)


WITHOUT_SNAP = (3, 7)
"""The first version that starts without a .snap file."""


def complete_members_from_db(log: Log, db: DbFacts | None) -> Log:
    """Complete the log's membership from the database: further learners, and the names that a snapshot record lacks.

    Raises FormatError if the log has no .snap file and the database's version needs one. The log is then unusable for that
    etcd and for a reset.
    """
    if db is not None and log.configuration_at_end.over_limit:
        log = replace(
            log,
            configuration=_reconcile_learners_with_db(log.configuration, log, db),
            configuration_at_end=_reconcile_learners_with_db(log.configuration_at_end, log, db),
        )
    if not log.by_record:
        return log
    if db is None or parse_version_numbers(db.storage_version) < WITHOUT_SNAP:
        raise FormatError(
            _("the .snap file is missing, and etcd before 3.7 cannot start without it"), source="member/snap"
        )
    known = {member.id: member for member in db.members}

    def fill_member_details(configuration: Configuration) -> Configuration:
        members = (m if m.peer_urls else replace(known.get(m.id, m), learner=m.learner) for m in configuration.members)
        return replace(configuration, members=tuple(members), removed=configuration.removed | db.removed)

    return replace(
        log,
        configuration=fill_member_details(log.configuration),
        configuration_at_end=fill_member_details(log.configuration_at_end),
    )


def _reconcile_learners_with_db(configuration: Configuration, log: Log, db: DbFacts) -> Configuration:
    """Let the database decide which learners etcd accepted beyond its default limit."""
    listed = {member.id for member in db.members}
    accepted = [each for each in configuration.over_limit if each.id in listed - configuration.removed]
    rejected = {
        each.id
        for each in configuration.over_limit
        if each.id not in listed | db.removed and log.removed_at.get(each.id, 0) <= db.consistent_index
    }
    taken = {url for each in accepted for url in each.peer_urls}
    rivals = {each.id for each in configuration.members if each.learner and taken & {*each.peer_urls}} - listed
    members = (each for each in (*configuration.members, *accepted) if each.id not in rivals)
    return replace(
        configuration,
        members=tuple(sorted(members, key=lambda member: member.id)),
        learners=(configuration.learners | {each.id for each in accepted}) - rivals,
        removed=configuration.removed - rejected,
        over_limit=(),
    )


def _member_from_log(log: Log, member: Member) -> Member:
    """The member as the log has it, with its name."""
    return log.configuration_at_end.member_by_id(member.id) or member


def _membership_at_applied_index(log: Log, db: DbFacts) -> Configuration | None:
    """Return the membership at the database's applied index, or None if the log does not determine it."""
    index = db.consistent_index
    above = [change.index for change in log.conf_changes_above_commit if not change.rejected]
    if above and max(above) <= index:
        return log.configuration_at_end
    committed = [change.index for change in log.voter_changes if change.index <= log.commit]
    last = max([*committed, *log.removed_at.values(), log.snapshot.index])
    return log.configuration if last <= index and not any(each <= index for each in above) else None
