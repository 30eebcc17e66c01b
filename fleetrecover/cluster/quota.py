"""Which members have outgrown their quota.

A member that was down replays the history that it has missed, even if the others have compacted it since. Its file then
grows as theirs once did, and it raises NOSPACE for the whole cluster at the next write that it applies.
"""

from fleetrecover.cluster.instances import own_container
from fleetrecover.cluster.symptoms import DEFAULT_QUOTA, NOSPACE
from fleetrecover.etcd.membership import hex_id
from fleetrecover.facts import NodeFacts, Survey


def member_quota_bytes(survey: Survey, node: NodeFacts) -> int:
    """Return a member's quota in bytes, which is negative if it has none. A host without an instance gets another's."""
    configs = (own.config for each in (node, *survey.nodes) if (own := own_container(survey, each)))
    return next((config.quota_backend_bytes for config in configs if config is not None), 0) or DEFAULT_QUOTA


def list_hosts_over_quota(survey: Survey) -> list[str]:
    """Return the healthy members whose file has reached their quota, while that of another member has not.

    Members that are all above it would have raised the alarm, so their real quota is not the one that was read.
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
