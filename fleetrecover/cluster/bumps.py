"""Revision bumps: how large one must be, and how revisions are compared across one.

A bump skips a range of revisions, so the difference of two revisions on either side of it is not a number of writes.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from fleetrecover.facts import NodeFacts, Proof, Survey

BUMP = 1_000_000_000
"""The unit of a bump. etcd's documentation suggests this value: it covers a week of 1,500 writes a second."""


def bump_for(survey: Survey, revision: int) -> int:
    """Return the bump that takes data at `revision` far beyond every revision that a client is known to have seen.

    It is BUMP unless the data is from before an earlier bump. As a multiple of BUMP, it stays the same between two surveys of
    a cluster that takes writes.
    """
    behind = max([revision, *_handed_out(survey)]) - revision
    return BUMP * (1 + (behind + BUMP // 2) // BUMP)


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

    It is a guess, so use it only for display, or to keep data that would otherwise be deleted.

    >>> without_bumps(1_000_000_148), without_bumps(148), without_bumps(1_999_999_990), without_bumps(1_400_000_000)
    (148, 148, -10, 1400000000)
    """
    rest = difference - BUMP * round(max(0, difference) / BUMP)
    return rest if abs(rest) < BUMP // 10 else difference
