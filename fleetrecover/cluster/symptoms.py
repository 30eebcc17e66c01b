"""What the members' logs, metrics and alarms show, and when that is a cause which no recovery fixes.

A busy member that serves has no such cause.
"""

from collections.abc import Iterable
from ipaddress import ip_address

from fleetrecover.cluster.instances import own_container
from fleetrecover.cluster.members import addresses_of
from fleetrecover.etcd.membership import hex_id
from fleetrecover.etcd.symptoms import INCONSISTENT, OTHER_CLUSTER
from fleetrecover.facts import NodeFacts, Survey

STALLED = 5.0
"""The seconds of stalled flushes from which requests time out. etcd gives up on one after 5 s and two election timeouts."""
SLOW_FLUSH = 0.1
"""The mean seconds of a flush on a slow disk. etcd asks for 0.01."""
_LOGGED_FLUSH = 1.0
"""The seconds from which etcd logs a flush as a stall."""
SEVERAL_STOPS = 3
FREQUENT_ELECTIONS = 5

LOG_UNKNOWN = "recent-log"
"""The kind, in `NodeFacts.unknown`, of a log that could not be read. The absence of symptoms then means nothing."""
NOSPACE, CORRUPT = "NOSPACE", "CORRUPT"
DEFAULT_QUOTA = 2 * 1024**3


def database_size(node: NodeFacts) -> int | None:
    """Return the bytes that count against the quota, which excludes the WAL; None if they are unknown."""
    if node.status is not None:
        return node.status.db_size
    return node.db.size if node.db is not None else None


def member_quota_bytes(survey: Survey, node: NodeFacts) -> int:
    """Return a member's quota in bytes, which is negative if it has none. A host without an instance gets another's."""
    configs = (own.config for each in (node, *survey.nodes) if (own := own_container(survey, each)))
    return next((config.quota_backend_bytes for config in configs if config is not None), 0) or DEFAULT_QUOTA


def database_quota(survey: Survey, node: NodeFacts) -> int | None:
    """Return a member's quota in bytes; None if it is unknown or switched off."""
    own = own_container(survey, node)
    quota = member_quota_bytes(survey, node)
    return quota if own is not None and own.config is not None and quota > 0 else None


def has_unreadable_etcd_log(node: NodeFacts) -> bool:
    """Return whether the node's recent log could not be read."""
    return any(problem.kind == LOG_UNKNOWN for problem in node.unknown)


def has_slow_disk(node: NodeFacts) -> bool:
    """Return whether the member's log or metrics show slow flushes, whether or not that harms it now."""
    stalled = node.symptoms is not None and bool(node.symptoms.stalls)
    return stalled or (node.flush_times is not None and node.flush_times.mean >= SLOW_FLUSH)


def is_impaired_by_slow_disk(node: NodeFacts) -> bool:
    """Return whether a running member's disk is slow, and has stalled it or keeps it from serving."""
    if not node.running_containers or not has_slow_disk(node):
        return False
    if node.symptoms is not None and sum(node.symptoms.stalls) >= STALLED:
        return True
    if has_unreadable_etcd_log(node) and node.flush_times is not None and node.flush_times.mean >= _LOGGED_FLUSH:
        return True
    # Without a leader it cannot serve on any disk.
    return not node.is_healthy and node.status is not None and node.status.leader_id != 0


def was_stopped_repeatedly(node: NodeFacts) -> bool:
    """Return whether a member was stopped several times while it served."""
    return node.has_member_data and node.symptoms is not None and node.symptoms.stops >= SEVERAL_STOPS


def has_lost_address(node: NodeFacts) -> bool:
    """Return whether the host no longer has an address that its etcd listens on or advertises."""
    return bool(node.lost_addresses or node.lost_peer_addresses)


def has_failed_corruption_check(node: NodeFacts) -> bool:
    """Return whether etcd has exited because a peer's hash differs from its own, and has not served since."""
    is_logged = INCONSISTENT in node.last_error or (node.symptoms is not None and node.symptoms.inconsistent)
    return is_logged and not node.is_healthy


def is_sole_member(node: NodeFacts) -> bool:
    """Return whether the node serves a cluster that has no other member."""
    return node.is_healthy and node.members is not None and len(node.members) == 1


def unknown_peer_error(node: NodeFacts) -> str:
    """Return the error with which a healthy member has kept rejecting an etcd that is no member in the last minute, or ""."""
    if not node.is_healthy or node.symptoms is None:
        return ""
    errors = [each.error for each in node.symptoms.rejections if not each.address]
    if not is_sole_member(node):  # a member that has just joined does not know all its peers yet
        errors = [each for each in errors if each == OTHER_CLUSTER]
    return next(iter(errors), "")


def addresses_outside_inventory(survey: Survey, addresses: Iterable[str]) -> list[str]:
    """Return those of the IP addresses that no host of the inventory has."""
    listed = {address for node in survey.nodes for address in addresses_of(node)}
    return sorted(address for address in set(addresses) - listed if not ip_address(address).is_loopback)


def has_fault_outlasting_recovery(node: NodeFacts) -> bool:
    """Return whether a member with intact data would be as unhealthy after a restart or a replacement."""
    if node.damage or node.log is None:
        return False
    return is_impaired_by_slow_disk(node) or was_stopped_repeatedly(node) or bool(node.foreign_files)


def raised_alarm_kinds(nodes: Iterable[NodeFacts]) -> frozenset[str]:
    """Return the kinds of alarm that these members report. For one that could not be queried, its database counts."""
    kinds: set[str] = set()
    for node in nodes:
        if node.alarms is not None:
            kinds |= {alarm.partition(" ")[0] for alarm in node.alarms}
        elif node.db is not None:
            kinds |= {alarm.kind for alarm in node.db.alarms}
    return frozenset(kinds)


def list_hosts_over_quota(survey: Survey) -> list[str]:
    """Return the healthy members whose file has reached their quota, while that of another member has not.

    A member that was down replays the history that it has missed, even if the others have compacted it since. It then
    raises NOSPACE for the whole cluster at the next write. Members that are all above the quota would have raised the
    alarm, so their real quota is not the one that was read.
    """
    over = [node.name for node in survey.healthy_nodes if _is_over_quota(survey, node)]
    return over if len(over) < len(survey.healthy_nodes) else []


def _is_over_quota(survey: Survey, node: NodeFacts) -> bool:
    own = own_container(survey, node)
    if node.status is None or own is None or own.config is None:
        return False
    is_known = own.config.quota_backend_bytes != 0 or not own.config.opaque  # a wrapper may set what we do not see
    return is_known and 0 < member_quota_bytes(survey, node) <= node.status.db_size


def nospace_alarm_of(node: NodeFacts) -> str:
    """Return the alarm that this member raises if its database is full, as in `NodeFacts.alarms`."""
    return f"{NOSPACE} {hex_id(node.status.member_id)}" if node.status is not None else ""
