"""Revision bumps: how large one must be, and how revisions are compared across one.

A bump skips a range of revisions, so the difference of two revisions on either side of it is not a number of writes.
"""

from collections.abc import Iterator, Sequence
from datetime import UTC, datetime

from fleetrecover.cluster.runs import list_runs
from fleetrecover.facts import NodeFacts, Proof, Survey
from fleetrecover.shell.schedule import BUMP_STEP
from fleetrecover.util.run_names import parse_run_start_time

_EPOCH = datetime(2025, 1, 1, tzinfo=UTC)
_RATE = 100_000
"""Revisions for each second since _EPOCH. No cluster writes that fast, and it stays below MAX_LUA_REVISION until 2056."""
_FIRST_RATE = 10_000_000
"""The rate of version 0.2.0, which gave revisions of 15 digits."""
MAX_LUA_REVISION = 10**14 - 1
"""LuaJIT and lua-cjson write 14 significant digits, so above this a client such as APISIX watches the wrong revision."""

BUMP = 1_000_000_000
"""The unit of a bump that no clock decides. etcd's documentation suggests it: it covers a week of 1,500 writes a second."""


def calculate_revision_bump(survey: Survey, revision: int, run: str = "", *, journaled: int = 0) -> int:
    """Return the bump that takes data at `revision` (0 if unknown) far beyond every revision that a client has seen.

    The new revision follows the clock, so a later bump lands above an earlier one even if nothing remembers that. The run's
    id gives the time, so the amount is the same after the prompt, in a saved plan and in a resumed run. The bump also
    passes what the nodes show and `journaled`, the highest revision in this workstation's journals.
    """
    served = highest_served_revision(survey, revision, journaled)
    started = parse_run_start_time(run)
    if started is not None:
        # A cluster that is on the first rate may have been raised by it again since the last record.
        rate = _FIRST_RATE if served > MAX_LUA_REVISION else _RATE
        clock = rate * int((started - _EPOCH).total_seconds())
        if clock + BUMP > served:
            start = revision or highest_served_revision(survey)
            by_clock = BUMP_STEP * (clock // BUMP_STEP - start // BUMP_STEP)
            # Runs in quick succession get ahead of the clock. Small steps let it catch up within minutes.
            return max(by_clock, _round_up_with_margin(served - start, BUMP_STEP))
    return _round_up_with_margin(served - revision, BUMP)


def _round_up_with_margin(gap: int, unit: int) -> int:
    """Return the smallest multiple of `unit` that exceeds `gap` by more than half a unit."""
    return unit * (1 + (gap + unit // 2) // unit)


def highest_served_revision(survey: Survey, *known: int) -> int:
    """Return the highest revision that clients may have seen, as far as the nodes and `known` show it."""
    return max([0, *known, *_list_served_revisions(survey)])


def _list_served_revisions(survey: Survey) -> Iterator[int]:
    """Yield the revisions that members have, and those at which earlier runs started a cluster, even if they were undone."""
    for node in survey.nodes:
        yield from (each.revision for each in (node.status, node.db) if each is not None)
        for run_dir in node.run_dirs:
            # The proof of an open run is that of an interrupted attempt, which no client has seen.
            proofs = (run_dir.taken_back, run_dir.noted, run_dir.proof if run_dir.is_closed or run_dir.stale else None)
            yield from (proof.served_revision for proof in proofs if proof is not None)
            if (
                run_dir.is_closed
                and run_dir.manifest is not None
                and (restored := run_dir.manifest.restored) is not None
            ):
                yield restored.revision + restored.raised


def find_run_awaiting_raise(survey: Survey) -> str | None:
    """Return the run whose undo has left the old members stopped, if they have had no quorum since.

    Clients have seen that run's revision. Only a leader adds entries, so a WAL that has changed shows a quorum.
    """
    for run in reversed(list_runs(survey)):
        held = [(node, run_dir) for node, run_dir in run.dirs if run_dir.undone and run_dir.undo_holds]
        if held:
            has_grown = any(
                node.log is not None and run_dir.held_index not in (None, node.log.last.index) for node, run_dir in held
            )
            return None if has_grown or survey.healthy_nodes else run.id
        if any(run_dir.finished and not run_dir.stale for __, run_dir in run.dirs) and not run.is_undone_anywhere:
            return None  # this later run has made the cluster serve
    return None


def bump_proofs_in_effect(nodes: Sequence[NodeFacts], cluster: int | None) -> set[Proof]:
    """Return the proofs of the recoveries that have bumped a cluster and were not undone, as recorded on these nodes."""
    run_dirs = (run_dir for node in nodes for run_dir in node.run_dirs if not (run_dir.undone or run_dir.undoing))
    proofs = {run_dir.run: proof for run_dir in run_dirs if (proof := run_dir.proof or run_dir.noted) is not None}
    return {proof for proof in proofs.values() if proof.bump and proof.cluster_id == cluster}


def revision_without_missed_bumps(nodes: Sequence[NodeFacts], cluster: int | None, revision: int, older: int) -> int:
    """Return a cluster's `revision` as it would be without the bumps that data at revision `older` has missed."""
    missed = (
        proof.bump for proof in bump_proofs_in_effect(nodes, cluster) if older < proof.served_revision <= revision
    )
    return revision - sum(missed)


def count_skipped_revisions(nodes: Sequence[NodeFacts], cluster: int | None, low: int, high: int) -> int:
    """Return how many of the revisions above `low` and up to `high` a cluster has skipped by recorded bumps."""
    between = (proof for proof in bump_proofs_in_effect(nodes, cluster) if low < proof.served_revision <= high)
    return sum(proof.served_revision - max(proof.revision, low) for proof in between)


def subtract_guessed_bumps(difference: int) -> int:
    """Return a difference of revisions without the bumps in it, judged by its size alone, since `clean` removes their records.

    It is a guess, and right only up to BUMP_STEP / 2 writes. Use it only for display.

    >>> subtract_guessed_bumps(1_000_000_148)
    148
    >>> subtract_guessed_bumps(148)
    148
    >>> subtract_guessed_bumps(627_310_249_999_990)
    -10
    >>> subtract_guessed_bumps(20_000_000)
    20000000
    """
    return difference if difference < BUMP // 2 else _offset_from_bump_multiple(difference)


def count_revisions_since(revision: int, newer: int, entries: int) -> int:
    """Like `subtract_guessed_bumps`, for the revisions from `revision` to `newer`, whose log index is greater by `entries`.

    A revision that was raised before is raised again in small steps. Those show, because every write takes a log entry.

    >>> count_revisions_since(10**12, 10**12 + 30_000_302, 310), count_revisions_since(10**12, 10**12 + 30_000_302, 31_000_000)
    (302, 30000302)
    """
    difference = newer - revision
    was_raised_again = revision >= BUMP and difference > max(entries, 0)
    return _offset_from_bump_multiple(difference) if was_raised_again else subtract_guessed_bumps(difference)


def _offset_from_bump_multiple(difference: int) -> int:
    return (difference + BUMP_STEP // 2) % BUMP_STEP - BUMP_STEP // 2
