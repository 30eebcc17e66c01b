"""Count the revisions between two points of a history, across the bumps of recoveries."""

from __future__ import annotations

from fleetrecover.commands.schedule import BUMP_STEP

BUMP = 1_000_000_000
"""The unit of a bump that no clock decides. etcd's documentation suggests it: it covers a week of 1,500 writes a second."""


def subtract_guessed_bumps(difference: int) -> int:
    """Return a difference of revisions without the bumps in it, judged by its size alone, since `clean` removes their records.

    It is a guess, and right only up to BUMP_STEP / 2 writes. Use it for display, or to keep data that would otherwise be
    deleted.

    >>> subtract_guessed_bumps(1_000_000_148), subtract_guessed_bumps(148), subtract_guessed_bumps(627_310_249_999_990), subtract_guessed_bumps(20_000_000)
    (148, 148, -10, 20000000)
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
