"""A member whose log could not be read, so that its symptoms are unknown."""

from __future__ import annotations

from fleetrecover.facts import NodeFacts

LOG_UNKNOWN = "recent-log"
"""The kind, in `NodeFacts.unknown`, of a log that could not be read. The absence of symptoms then means nothing."""


def has_unreadable_etcd_log(node: NodeFacts) -> bool:
    """Return whether the node's recent log could not be read."""
    return any(problem.kind == LOG_UNKNOWN for problem in node.unknown)
