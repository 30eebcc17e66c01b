"""Locates a run's files on a node."""

from __future__ import annotations

from fleetrecover.commands.paths import RunPaths
from fleetrecover.facts import NodeFacts


def run_paths(node: NodeFacts, run: str) -> RunPaths:
    """Return the paths of a run's files on the node."""
    return RunPaths.from_data_dir(node.data, run)
