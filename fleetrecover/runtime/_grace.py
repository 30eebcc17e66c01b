"""Choose how long a runtime waits for an instance that it fences or removes."""

from __future__ import annotations

from dataclasses import replace

from fleetrecover.runtime.base import Runtime
from fleetrecover.runtime.containers import Containers
from fleetrecover.runtime.static_pod import StaticPods
from fleetrecover.runtime.systemd import Systemd


def with_grace(rt: Runtime, grace: int) -> Runtime:
    """Return the runtime that sends SIGKILL `grace` seconds after SIGTERM. One that a program has added stays as it is."""
    return replace(rt, grace=grace) if isinstance(rt, Containers | Systemd | StaticPods) else rt
