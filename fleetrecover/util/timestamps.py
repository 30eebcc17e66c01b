"""Parse the timestamps of container runtimes and journals, and format them for display."""

from __future__ import annotations

from datetime import UTC, datetime
from functools import lru_cache


@lru_cache(maxsize=4096)
def parse_iso_timestamp(text: str) -> float | None:
    """Convert an ISO 8601 time to Unix time; None if it is invalid or in year 1, the runtime's value for "never".

    >>> parse_iso_timestamp("2026-01-02T03:04:05.123456789Z")
    1767323045.0
    >>> parse_iso_timestamp("0001-01-01T00:00:00Z") is None
    True
    >>> parse_iso_timestamp("") is None
    True
    """
    head = text.partition(".")[0].rstrip("Z").partition("+")[0]
    try:
        moment = datetime.strptime(head, "%Y-%m-%dT%H:%M:%S").replace(tzinfo=UTC)
    except ValueError:
        return None
    return moment.timestamp() if moment.year > 1 else None


def format_utc_timestamp(moment: float) -> str:
    """Format a Unix time for display, in UTC."""
    return datetime.fromtimestamp(moment, UTC).strftime("%Y-%m-%d %H:%M:%S UTC")
