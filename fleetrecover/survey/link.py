"""Find out how bulk data can travel: how fast the link to the bastion is, and which hosts can do without it."""

from __future__ import annotations

import time
from collections.abc import Callable

from fleetrecover.commands import peer_copy, seed
from fleetrecover.facts import Survey
from fleetrecover.model import Host, Transport
from fleetrecover.planning.methods.estimates import Link
from fleetrecover.remote import look_at
from fleetrecover.survey.reader import NodeReader


def measure_link(
    survey: Survey, transport: Transport, source: str, clock: Callable[[], float] = time.monotonic
) -> Link:
    """Time a download from the host `source`, and look for openssl on every host."""

    def query(host: Host) -> tuple[bool, float]:
        reader = NodeReader(host, transport)
        openssl, started = reader.read(peer_copy.has_openssl()), clock()
        received = reader.read(seed.noise()) if host.name == source else 0
        return openssl, received / max(clock() - started, 1e-6)

    results = look_at([node.host for node in survey.nodes if node.accessible], query)
    found = {name: result for name, result in results.items() if isinstance(result, tuple)}
    without = frozenset(name for name, (openssl, _) in found.items() if not openssl)
    return Link(found[source][1], without) if source in found and found[source][1] else Link(without_openssl=without)
