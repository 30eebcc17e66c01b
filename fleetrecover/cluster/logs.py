"""Questions about Raft logs alone. The survivor proof is built on these; other code asks a `Replica`."""

from fleetrecover.etcd.log import Log


def is_bootstrap_only(log: Log) -> bool:
    """Return whether a log holds nothing but the initial members, which etcd writes into an empty data directory."""
    return log.last.index <= len(log.configuration_at_end.members)


def has_no_writes(log: Log) -> bool:
    """Return whether a log holds no client write since the cluster was bootstrapped.

    This does not prove that there never was one. A wiped member that bootstrapped again looks the same, also after elections
    and membership changes have made its log longer.
    """
    return is_bootstrap_only(log) or (log.writes == 0 and log.has_full_history)


def has_extra_uncommitted_writes(log: Log, other: Log) -> bool:
    """Return whether `log` has uncommitted client writes that `other` lacks."""
    uncommitted = sum(log.above_commit.values())
    client_writes = uncommitted - log.above_commit.get("conf-change", 0) - log.above_commit.get("empty", 0)
    if not client_writes:
        return False
    shared_end = min(log.last.index, other.last.index)
    if lacks_entry(other, log, shared_end):
        return True
    # Membership changes, and the empty entry with which a leader opens its term, are no loss to a client.
    changes = sum(1 for change in log.conf_changes_above_commit if change.index > shared_end)
    new_terms = sum(1 for term in log.terms if term.first > shared_end)
    return log.last.index - shared_end > changes + new_terms


def lacks_entry(log: Log, top: Log, index: int) -> bool:
    """Return whether `log` ends before `index`, or has an entry of another term there than `top`."""
    if log.last.index < index:
        return True
    mine, theirs = log.term_at(index), top.term_at(index)
    return mine is not None and theirs is not None and mine != theirs
