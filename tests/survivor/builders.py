"""Values shared by the tests of the survivor choice."""

from datetime import UTC, datetime

from fleetrecover.facts import Certificate
from fleetrecover.survivor.choice import Choice, ProofKind

NOON = int(datetime(2026, 1, 2, 12, tzinfo=UTC).timestamp())


def certificate(**more: object) -> Certificate:
    values: dict[str, object] = {
        "path": "/c.pem",
        "subject": "etcd3",
        "not_before": "2025-01-01T00:00:00Z",
        "not_after": "2030-01-01T00:00:00Z",
        "expired": False,
        "names": ("10.0.0.3",),
        "key_matches": True,
        "ca_matches": True,
    }
    return Certificate(**(values | more))  # type: ignore[arg-type]


COMPLETE_CHOICE = Choice("etcd1", "its log ends last", ProofKind.COMPLETE, 2, 2, 3, (), ("etcd1",))
