"""PURE: moments, as engines and journals write them, and as a person reads them."""

from __future__ import annotations

from datetime import UTC, datetime
from functools import lru_cache


@lru_cache(maxsize=4096)
def seconds(text: str) -> float | None:
    """An ISO 8601 moment in seconds since the epoch; None for none, and for the engine's year 1.

    >>> seconds("2026-01-02T03:04:05.123456789Z"), seconds("0001-01-01T00:00:00Z"), seconds("")
    (1767323045.0, None, None)
    """
    head = text.partition(".")[0].rstrip("Z").partition("+")[0]
    try:
        moment = datetime.strptime(head, "%Y-%m-%dT%H:%M:%S").replace(tzinfo=UTC)
    except ValueError:
        return None
    return moment.timestamp() if moment.year > 1 else None


def iso(moment: float) -> str:
    """A moment for a person, UTC."""
    return datetime.fromtimestamp(moment, UTC).strftime("%Y-%m-%d %H:%M:%S UTC")
