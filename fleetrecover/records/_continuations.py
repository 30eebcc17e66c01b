"""Runs that one command has started after its first, to rebuild the cluster without a host that had failed."""

from __future__ import annotations

from fleetrecover.errors import InputError
from fleetrecover.records.journal import CONTINUES, read_events, state_directory
from fleetrecover.util.run_names import short_id


def continuations(cluster: str, wanted: str) -> list[str]:
    """Return the runs that a run's command has started, latest first. `wanted` is its id, in full or in short."""
    found = []
    for path in sorted((state_directory() / cluster).glob("*.jsonl"), reverse=True):
        try:
            first = next((str(event[CONTINUES]) for event in read_events(path) if CONTINUES in event), "")
        except InputError:
            continue  # a damaged journal must not block an undo; `runs` reports it
        if first and wanted in (first, short_id(first)):
            found.append(path.stem)
    return found
