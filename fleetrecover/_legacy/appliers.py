"""The released driver classes, each of which now only selects its step handlers."""

from __future__ import annotations

from dataclasses import dataclass, field

from fleetrecover.apply.driver import Driver, Handlers
from fleetrecover.apply.handlers import RECOVER, RESTORE, UNDO
from fleetrecover.errors import FleetRecoverError


@dataclass
class Applier(Driver):
    """A driver for the steps of `recover`."""

    handlers: Handlers = field(default_factory=lambda: RECOVER, kw_only=True)


@dataclass
class RestoreApplier(Driver):
    """A driver for the steps of `snapshot restore`."""

    handlers: Handlers = field(default_factory=lambda: RESTORE, kw_only=True)


@dataclass
class Undoer(Driver):
    """A driver for the steps of `undo`."""

    failed: dict[str, FleetRecoverError] = field(default_factory=dict)
    handlers: Handlers = field(default_factory=lambda: UNDO, kw_only=True)
