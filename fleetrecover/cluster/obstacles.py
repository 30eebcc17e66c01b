"""What keeps etcd from running on a host, whatever its data."""

from __future__ import annotations

from fleetrecover.cluster.certificates import files_missing
from fleetrecover.facts import NodeFacts

ROOT = "(uid 0)"
"""How the name of a login with root's rights ends."""
SPACE_MARGIN = 64 * 1024 * 1024
"""The bytes that etcd preallocates for a WAL segment."""


def is_read_only(node: NodeFacts) -> bool:
    """Return whether even root cannot write in the data directory."""
    data = node.data
    return data is not None and data.who.endswith(ROOT) and data.unwritable == data.real


def is_full(node: NodeFacts) -> bool:
    """Return whether etcd has exited with an error on a filesystem that has no room for it."""
    data = node.data
    if data is None or not data.exists or not node.last_error:
        return False
    return min(data.free, data.wal_free if data.wal else data.free) < SPACE_MARGIN


def cannot_run(node: NodeFacts) -> bool:
    """Return whether etcd would exit on this host as it is now. `diagnosis.rules.hosts.obstacle` says why."""
    return bool(files_missing(node) or node.lost_addresses) or is_read_only(node) or is_full(node)
