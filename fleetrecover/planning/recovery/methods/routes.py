"""Decide whether a host's new data comes straight from another host or through the workstation."""

from urllib.parse import urlsplit

from fleetrecover.facts import NodeFacts, Survey
from fleetrecover.planning.context import PlanContext
from fleetrecover.planning.recovery.election import peer_url_and_tls_files
from fleetrecover.planning.recovery.methods.estimates import BULK
from fleetrecover.planning.recovery.methods.reseed_preflight import wal_bytes_used
from fleetrecover.shell.peer_copy import PeerRoute


def database_and_wal_bytes(node: NodeFacts) -> int:
    """Return the bytes of a node's database and of the WAL that a start reads."""
    return (node.db.size if node.db is not None else 0) + (wal_bytes_used(node.log) if node.log is not None else 0)


def find_direct_copy_route(ctx: PlanContext, node: NodeFacts) -> PeerRoute | None:
    """Return the route from the survivor to the node's peer port; None if the data has to pass through the workstation."""
    survivor = ctx.survivor_node
    if (
        node is survivor
        or database_and_wal_bytes(survivor) < BULK
        or {node.name, survivor.name} & ctx.link.without_openssl
    ):
        return None
    return find_peer_route(ctx.survey, survivor, node)


def find_peer_route(survey: Survey, source: NodeFacts, target: NodeFacts) -> PeerRoute | None:
    """Return the route from one node to another's peer port; None unless both can use their peer certificates."""
    sender, receiver = peer_url_and_tls_files(survey, source), peer_url_and_tls_files(survey, target)
    if sender is None or receiver is None:
        return None
    url = urlsplit(receiver[0])
    return PeerRoute(
        url.hostname or "", url.port or 0, sender[1], receiver[1], origin=urlsplit(sender[0]).hostname or ""
    )
