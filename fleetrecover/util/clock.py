"""The current time, as the journal and the run manifests record it."""

from datetime import UTC, datetime


def utc_now_iso() -> str:
    """Return the current time in ISO 8601, UTC, with milliseconds."""
    return datetime.now(UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")
