"""A healthy fleet as `check` observes it."""

from typing import Any

from fleetrecover.checks.base import Observed, SnapshotSeen
from fleetrecover.checks.without import assess_host_takedown
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.endings.conclusion import diagnose_and_verify
from fleetrecover.facts import Survey
from fleetrecover.util.timestamps import parse_iso_timestamp
from tests.diagnosis.builders import EQUAL_HASHES

NAMES = ("n1", "n2", "n3")


def young(seen: Survey, **more: Any) -> SnapshotSeen:
    taken = (parse_iso_timestamp(seen.taken_at) or 0.0) - 3600
    values: dict[str, Any] = {"name": "s.db", "taken": taken, "whole": True}
    return SnapshotSeen("n1", **(values | more))


def observed(seen: Survey, **more: Any) -> Observed:
    image = seen.node("n1").containers[0].image
    values: dict[str, Any] = {
        "images": {name: {image: "sha256:1"} for name in NAMES},
        "snapshots": (young(seen),),
    }
    return Observed(seen, diagnose_and_verify(seen, RecoverOptions(), EQUAL_HASHES), **(values | more))


def asked(seen: Survey, host: str) -> Any:
    return assess_host_takedown(seen, diagnose_and_verify(seen, RecoverOptions(), EQUAL_HASHES), host)
