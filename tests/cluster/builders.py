"""Run directories and surveys for the tests of runs."""

from __future__ import annotations

from typing import Any

from fleetrecover.facts import RunDir, RunManifest

EARLY, LATE = "2026-01-01T10:00:00Z", "2026-01-02T10:00:00Z"


def keep(run: str, kind: str = "reset", survivor: str = "etcd1", started: str = EARLY, **parts: Any) -> RunDir:
    return RunDir(run, f"/k/{run}", RunManifest(run, "prod", survivor, started, kind), containers=True, **parts)
