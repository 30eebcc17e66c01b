"""What Kubernetes does by itself, and how coarsely a history dates it."""

from __future__ import annotations

from fleetrecover.cluster.losses import REGISTRY
from fleetrecover.cluster.objects import object_name_of

ROUTINE_KINDS = frozenset({"ipaddresses", "certificatesigningrequests", "volumeattachments", "csinodes"})
"""Kinds that Kubernetes creates and deletes by itself, without an owner that shows it."""


SLOW_TICK = 15.0
"""Seconds by which one renewal can advance the clock: a kubelet renews its Lease every 10."""


def is_heartbeat_key(key: bytes) -> bool:
    """Return whether a key is Kubernetes' own, and no object that a user would miss."""
    return key.startswith(REGISTRY.encode()) and object_name_of(key) is None
