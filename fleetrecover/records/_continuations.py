"""Runs that one command has started after its first, to rebuild the cluster without a host that had failed."""

from __future__ import annotations

from fleetrecover.records.journal import first_run, state_directory


def continuations(cluster: str, run: str) -> list[str]:
    """Return the runs that a run's command has started after it, latest first."""
    journals = sorted((state_directory() / cluster).glob("*.jsonl"), reverse=True)
    return [path.stem for path in journals if path.stem != run and first_run(path) == run]


def continued_run(cluster: str, run: str) -> str:
    """Return the run that this one continues, or else this one."""
    return first_run(state_directory() / cluster / f"{run}.jsonl")
