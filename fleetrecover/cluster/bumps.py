"""Revision bumps: how large one must be, and how revisions are compared across one.

A bump skips a range of revisions, so the difference of two revisions on either side of it is not a number of writes.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from datetime import UTC, datetime

from fleetrecover.commands.schedule import BUMP_STEP
from fleetrecover.facts import NodeFacts, Proof, Survey
from fleetrecover.util.run_names import started_at

BUMP = 1_000_000_000
"""The unit of a bump that no clock decides. etcd's documentation suggests it: it covers a week of 1,500 writes a second."""
_EPOCH = datetime(2025, 1, 1, tzinfo=UTC)
"""At BUMP_STEP a second from here, revisions stay below 2^53 until 2053, so jq and Prometheus still read them exactly."""


def bump_for(survey: Survey, revision: int, run: str = "") -> int:
    """Return the bump that takes data at `revision` (0 if unknown) far beyond every revision that a client has seen.

    The new revision is BUMP_STEP for each second between _EPOCH and the run's start. No cluster writes that fast, so a
    later bump lands above an earlier one even if no disk remembers it. The run's id gives the time, so the amount is the
    same after the prompt, in a saved plan and in a resumed run. If that clock is behind what the nodes show, or there is
    no `run`, the bump is a multiple of BUMP that passes what they show.
    """
    seen, started = max([revision, *_handed_out(survey)]), started_at(run)
    if started is not None:
        by_clock = BUMP_STEP * (int((started - _EPOCH).total_seconds()) - (revision or seen) // BUMP_STEP)
        if (revision or seen) + by_clock > seen + BUMP_STEP // 2:
            return by_clock
    return BUMP * (1 + (seen - revision + BUMP // 2) // BUMP)


def _handed_out(survey: Survey) -> Iterator[int]:
    """Yield the revisions that members have, and those at which earlier runs started a cluster, even if they were undone."""
    for node in survey.nodes:
        yield from (each.revision for each in (node.status, node.db) if each is not None)
        for run_dir in node.keeps:
            # The proof of an open run is that of an interrupted attempt, which no client has seen.
            proofs = (run_dir.taken_back, run_dir.noted, run_dir.proof if run_dir.closed or run_dir.stale else None)
            yield from (proof.served for proof in proofs if proof is not None)
            if run_dir.closed and run_dir.pin is not None and (restored := run_dir.pin.restored) is not None:
                yield restored.revision + restored.raised


def standing_bumps(nodes: Sequence[NodeFacts], cluster: int | None) -> set[Proof]:
    """Return the proofs of the recoveries that have bumped a cluster and were not undone, as recorded on these nodes."""
    run_dirs = (run_dir for node in nodes for run_dir in node.keeps if not (run_dir.undone or run_dir.undoing))
    proofs = {run_dir.run: proof for run_dir in run_dirs if (proof := run_dir.proof or run_dir.noted) is not None}
    return {proof for proof in proofs.values() if proof.bump and proof.cluster_id == cluster}


def rewound(nodes: Sequence[NodeFacts], cluster: int | None, revision: int, older: int) -> int:
    """Return a cluster's `revision` as it would be without the bumps that data at revision `older` has missed."""
    missed = (proof.bump for proof in standing_bumps(nodes, cluster) if older < proof.served <= revision)
    return revision - sum(missed)


def skipped(nodes: Sequence[NodeFacts], cluster: int | None, low: int, high: int) -> int:
    """Return how many of the revisions above `low` and up to `high` a cluster has skipped by recorded bumps."""
    between = (proof for proof in standing_bumps(nodes, cluster) if low < proof.served <= high)
    return sum(proof.served - max(proof.revision, low) for proof in between)


def without_bumps(difference: int) -> int:
    """Return a difference of revisions without the bumps in it, judged by its size alone, since `clean` removes their records.

    It is a guess, and right only up to BUMP_STEP / 2 writes. Use it for display, or to keep data that would otherwise be
    deleted.

    >>> without_bumps(1_000_000_148), without_bumps(148), without_bumps(627_310_249_999_990), without_bumps(20_000_000)
    (148, 148, -10, 20000000)
    """
    return difference if difference < BUMP // 2 else (difference + BUMP_STEP // 2) % BUMP_STEP - BUMP_STEP // 2
