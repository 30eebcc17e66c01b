"""Find out how bulk data can travel: how fast the link to the workstation is, and which hosts can do without it."""

import time
from collections.abc import Callable

from fleetrecover.errors import RemoteError
from fleetrecover.facts import Survey
from fleetrecover.model import Transport
from fleetrecover.planning.recovery.election import peer_url_and_tls_files
from fleetrecover.planning.recovery.methods.estimates import NETWORK, Link
from fleetrecover.remote import probe_hosts
from fleetrecover.shell import peer_copy, seed
from fleetrecover.survey.reader import NodeReader


def measure_link(
    survey: Survey, transport: Transport, source: str, clock: Callable[[], float] = time.monotonic
) -> Link:
    """Look for openssl on every host. If any needs the workstation to get its data, time a download from the host `source`."""
    nodes = [node for node in survey.nodes if node.is_accessible]
    has_openssl = probe_hosts(
        [node.host for node in nodes], lambda host: NodeReader(host, transport).read(peer_copy.probe_openssl())
    )
    without = frozenset(name for name, found in has_openssl.items() if found is False)
    if not without and all(peer_url_and_tls_files(survey, node) for node in nodes):
        return Link()
    started = clock()
    try:
        received = NodeReader(survey.node(source).host, transport).read(seed.download_random_sample())
    except RemoteError:  # the next step on that host reports it
        return Link(without_openssl=without)
    return Link(received / max(clock() - started, 1e-6) or NETWORK, without)
