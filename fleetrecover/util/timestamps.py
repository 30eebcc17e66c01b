"""Parse the timestamps of container runtimes and journals, and format them for display."""

from datetime import UTC, datetime
from functools import lru_cache


@lru_cache(maxsize=4096)
def parse_iso_timestamp(text: str) -> float | None:
    """Convert an ISO 8601 time to Unix time; None if it is invalid or in year 1, the runtime's value for "never".

    The result is in whole seconds. A runtime may report the host's zone, and a time without a zone is in UTC.

    >>> parse_iso_timestamp("2026-01-02T11:04:05.123456789+08:00")
    1767323045.0
    >>> parse_iso_timestamp("2026-01-02T03:04:05.123456789Z")
    1767323045.0
    >>> parse_iso_timestamp("0001-01-01T00:00:00Z") is None
    True
    >>> parse_iso_timestamp("") is None
    True
    """
    try:
        moment = datetime.fromisoformat(text)
    except ValueError:
        return None
    if moment.year == 1:
        return None
    return moment.replace(microsecond=0, tzinfo=moment.tzinfo or UTC).timestamp()


def format_utc_timestamp(moment: float) -> str:
    """Format a Unix time for display, in UTC."""
    return datetime.fromtimestamp(moment, UTC).strftime("%Y-%m-%d %H:%M:%S UTC")
