"""Count the revisions between two points of a history, across the bumps of recoveries."""

from __future__ import annotations

from fleetrecover.commands.schedule import BUMP_STEP

BUMP = 1_000_000_000
"""The unit of a bump that no clock decides. etcd's documentation suggests it: it covers a week of 1,500 writes a second."""


def without_bumps(difference: int) -> int:
    """Return a difference of revisions without the bumps in it, judged by its size alone, since `clean` removes their records.

    It is a guess, and right only up to BUMP_STEP / 2 writes. Use it for display, or to keep data that would otherwise be
    deleted.

    >>> without_bumps(1_000_000_148), without_bumps(148), without_bumps(627_310_249_999_990), without_bumps(20_000_000)
    (148, 148, -10, 20000000)
    """
    return difference if difference < BUMP // 2 else _remainder(difference)


def revisions_since(revision: int, newer: int, entries: int) -> int:
    """Like `without_bumps`, for the revisions from `revision` to `newer`, whose log index is greater by `entries`.

    A revision that was raised before is raised again in small steps. Those show, because every write takes a log entry.

    >>> revisions_since(10**12, 10**12 + 30_000_302, 310), revisions_since(10**12, 10**12 + 30_000_302, 31_000_000)
    (302, 30000302)
    """
    difference = newer - revision
    was_raised_again = revision >= BUMP and difference > max(entries, 0)
    return _remainder(difference) if was_raised_again else without_bumps(difference)


def _remainder(difference: int) -> int:
    return (difference + BUMP_STEP // 2) % BUMP_STEP - BUMP_STEP // 2
