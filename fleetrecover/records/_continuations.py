"""Runs that one command has started after its first, to rebuild the cluster without a host that had failed."""

from __future__ import annotations

from fleetrecover.records.journal import read_first_run_id, state_directory


def list_continuation_runs(cluster: str, run: str) -> list[str]:
    """Return the runs that a run's command has started after it, latest first."""
    journals = sorted((state_directory() / cluster).glob("*.jsonl"), reverse=True)
    return [path.stem for path in journals if path.stem != run and read_first_run_id(path) == run]


def find_original_run(cluster: str, run: str) -> str:
    """Return the run that this one continues, or else this one."""
    return read_first_run_id(state_directory() / cluster / f"{run}.jsonl")
