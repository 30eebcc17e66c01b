"""Snapshot files of given ages, for the tests of `prune`."""

from datetime import UTC, datetime, timedelta

from fleetrecover.shell.schedule import PREFIX
from fleetrecover.snapshots.copies import SnapshotCopy, SnapshotState

START = datetime(2026, 1, 1, tzinfo=UTC)
HOURS = 3600


def file(node: str, name: str, identity: str = "", state: SnapshotState = SnapshotState.WHOLE) -> SnapshotCopy:
    """A whole snapshot; its content is its own if not said otherwise."""
    return SnapshotCopy(node, f"/s/{name}", name, 100, 0.0, state, identity=identity or f"{node} {name}", revision=1)


def scheduled(seconds: float) -> str:
    """The name that our schedule gives so many seconds after the start."""
    return f"{PREFIX}{START + timedelta(seconds=seconds):%Y-%m-%dT%H:%M:%SZ}"
