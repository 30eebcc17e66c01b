"""Open the TCP connection to a target."""

from __future__ import annotations

from typing import TYPE_CHECKING

from fleetrecover.remote.sockets import QuickSocket, connect_tcp

if TYPE_CHECKING:
    from fleetrecover.remote.config.settings import Target


def connect_to(target: Target) -> QuickSocket:
    """Connect directly to a server, with its settings. Raises OSError."""
    return connect_tcp(
        target.address, target.port, target.connect_timeout, family=target.family, source=target.bind_address
    )
