"""One copy of the cluster's data, and how two copies compare."""

from __future__ import annotations

from fleetrecover.etcd.log import Log, compare_logs
from fleetrecover.facts import NodeFacts, Survey


def newborn(log: Log) -> bool:
    """Whether a log has nothing at all, or only the first members, which etcd writes itself into an empty directory."""
    return log.last.index <= len(log.configuration_at_end.members)


def blank(log: Log) -> bool:
    """Whether a log has not one entry of a client, from its first on: no evidence that there never was one.

    An emptied disk that was begun anew is more than a newborn as soon as it has had a leader, or a change of members. A snapshot
    of no more than the members with which it began tells of no write either.
    """
    return newborn(log) or (log.writes == 0 and log.from_the_beginning)


def writes_beyond(log: Log, other: Log) -> bool:
    """Whether a log has entries of clients, not known to be decided, that the other one has not."""
    above = sum(log.above_commit.values())
    clients = above - log.above_commit.get("conf-change", 0) - log.above_commit.get("empty", 0)
    if not clients:
        return False
    agreed = min(log.last.index, other.last.index)
    if lacks(other, log, agreed):
        return True
    lacking = log.last.index - agreed
    changes = sum(1 for change in log.conf_changes_above_commit if change.index > agreed)
    opened = sum(1 for run in log.terms if run.first > agreed)
    return lacking > changes + opened


def lacks(log: Log, top: Log, index: int) -> bool:
    """Whether a log does not hold the entry that `top` has at `index`."""
    if log.last.index < index:
        return True
    mine, theirs = log.term_at(index), top.term_at(index)
    return mine is not None and theirs is not None and mine != theirs


def is_ahead(node: NodeFacts, chief: NodeFacts) -> bool:
    """Whether a database without a readable log has what the survivor's log cannot have."""
    assert node.db is not None
    if chief.log is None:
        return False
    if blank(chief.log):
        return node.db.revision > 1 and node.db.revision > (revision_of(chief) or 0)
    return node.db.consistent_index > chief.log.last.index


def in_the_log_alone(best: NodeFacts, chief: NodeFacts) -> bool:
    """Whether a database has applied nothing that the survivor's log has not."""
    if best.db is None or best.log is None or chief.log is None:
        return False
    return best.db.consistent_index <= chief.log.last.index < best.log.last.index


def cluster_of(node: NodeFacts) -> int | None:
    """The cluster that a node's etcd, or its data, belongs to."""
    return node.status.cluster_id if node.status else node.log.cluster_id if node.log else None


def revision_of(node: NodeFacts) -> int | None:
    """The revision of a node's data: what its etcd says, or what its database has, whichever is greater."""
    found = [node.status.revision] if node.status else []
    return max([*found, *([node.db.revision] if node.db else [])], default=None)


def is_empty(node: NodeFacts) -> bool:
    """Whether a node's etcd has begun with an empty directory, and no client has written anything since.

    The log tells: what was acknowledged is in it, while a database may lag behind, and does after each crash. A snapshot of
    no more than the first members tells of no write, where the database has none: else it is a restored one.
    """
    revision = revision_of(node)
    if revision is not None and revision > 1:
        return False
    if node.log is None:
        return node.status is not None
    known = node.log.snapshot.index == 0 or revision is not None
    return known and node.log.from_the_beginning and node.log.writes == 0


def surely_empty(node: NodeFacts) -> bool:
    """The same, where nothing can be under way either: its etcd does not run, crashes again and again, or has no leader."""
    if node.status is not None:
        quiet = node.status.leader_id == 0
    else:
        quiet = not node.up
    return quiet and node.log is not None and is_empty(node)


def rebootstrapped(survey: Survey) -> dict[str, str]:
    """The hosts whose data is surely empty and of another history than data that another host has, and why, by host.

    They are no evidence and no member of anything that is to come back; what lies there is kept aside all the same.
    """
    full = [node for node in survey.nodes if node.log is not None and not is_empty(node)]
    found: dict[str, str] = {}
    for node in survey.nodes:
        if node.log is None or not surely_empty(node):
            continue
        other = next((each for each in full if diverged(node, each)), None)
        if other is not None:
            found[node.name] = (
                f"{node.name}'s data was begun anew and is empty, beside that of {other.name}: its disk was emptied, and its "
                "etcd has started from nothing"
            )
    return found


def contradict(one: Log, other: Log) -> bool:
    """Whether two logs cannot be of one history."""
    return compare_logs(one, other).fork is not None


def diverged(one: NodeFacts, other: NodeFacts) -> bool:
    """Whether two nodes' logs cannot be of one history, with what their running etcds know to be decided of them."""
    if one.log is None or other.log is None:
        return False
    found = compare_logs(one.log, other.log)
    differ = found.differ_from
    if revisions_fall(one, other):
        return True
    return found.fork is not None or (
        differ is not None and differ <= min(committed_index(one), committed_index(other))
    )


def revisions_fall(one: NodeFacts, other: NodeFacts) -> bool:
    """Whether of two databases at rest the one that has applied less has more revisions: no history goes so."""
    if one.db is None or other.db is None or one.living or other.living or not (one.db.stable and other.db.stable):
        return False
    if is_empty(one) or is_empty(other):
        return False  # which is told elsewhere
    less, more = sorted((one.db, other.db), key=lambda db: db.consistent_index)
    return less.consistent_index < more.consistent_index and less.revision > more.revision


def committed_index(node: NodeFacts) -> int:
    """How much of its log is decided, by what etcd itself tells, or has applied: the log says it later, with the next entry.

    Where the log ends in the term that etcd is in, all of it came from that term's leader, or agrees with it.
    """
    log, said = node.log, node.status
    assert log is not None
    running = said.commit if said is not None and log.last.term == said.raft_term else 0
    applied = node.db.consistent_index if node.db is not None else 0
    return max(log.commit, min(max(running, applied), log.last.index))


def unlogged(node: NodeFacts) -> int:
    """How many revisions of a member's database its log cannot explain, at least; 0 where none, or where it cannot be told.

    What a running etcd says was asked before its log was read; a database that is written to is read after it, and not counted.
    """
    log = node.log
    if log is None or log.snapshot.index or log.entries.first > 1 or log.writes is None or not len(log.entries):
        return 0
    if node.status is not None and node.status.commit > log.last.index:
        return 0  # it has moved on since its log was read: a member that has just come gets all of it at once
    revision = node.status.revision if node.status is not None else 0
    if not revision and node.db is not None and node.db.stable:
        revision = node.db.revision
    return max(0, revision - 1 - log.writes)


def behind_its_database(node: NodeFacts) -> bool:
    """Whether a member's log ends before what its database has applied: with that log it would skip what others decide next.

    Where etcd takes writes while we look the database, which is read after the log, may be ahead of it.
    """
    db, log = node.db, node.log
    return (
        db is not None and log is not None and db.stable and not node.healthy and db.consistent_index > log.last.index
    )


def without_database(node: NodeFacts) -> str:
    """Why no etcd starts on a log with the database that is there, or is not. Empty where one does, or runs.

    Tried with 3.3.25, 3.4.23, 3.5.16 and 3.6.14. A database that is written to while it is read may seem damaged.
    """
    log, problem, db = node.log, node.db_problem, node.db
    if node.up or log is None:
        return ""
    begins, what = log.snapshot.index, ""
    if problem is not None and problem.kind == "corrupt":
        what = f"its database is damaged ({problem.message})"
    elif begins and problem is not None and db is None:
        what = "there is no database"
    elif db is not None and db.consistent_index < begins and begins not in node.received:
        what = f"its database has only applied entry {db.consistent_index}"
    if not what:
        return ""
    if begins:
        return f"{node.name}'s log begins with the snapshot at {begins}, and {what}: no etcd starts on it"
    return f"{node.name} has a log, but {what}: no etcd starts on it"
