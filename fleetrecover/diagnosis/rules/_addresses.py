"""Findings about hosts that have lost an address which etcd advertises."""

from __future__ import annotations

from collections.abc import Sequence

from fleetrecover.diagnosis.finding import Finding, FindingType, Severity
from fleetrecover.facts import NodeFacts
from fleetrecover.language import N_, NN_

ADDRESS_GONE = FindingType(
    "address-gone",
    Severity.ERROR,
    N_("{node}: etcd is set to listen on {addresses}, which the host no longer has"),
    N_("give the host its address back, or put the new one in etcd's URLs and certificates; then run `{recover}`"),
    check="ports",
    headline=True,
)


_PEER_ADDRESS_GONE = ADDRESS_GONE.with_wording(
    NN_(
        "{hosts} no longer has its peer address {addresses}, and cannot reach it",
        "{hosts} no longer have their peer addresses {addresses}, and cannot reach them",
    ),
    N_(
        "give each host its old address back, as a second one if need be. If that is impossible, put the new address "
        "in etcd's --initial-advertise-peer-urls and --advertise-client-urls, in its certificates and in the "
        "inventory. Then run `{recover}`, which updates the member list"
    ),
)


def lost_peer_address_finding(nodes: Sequence[NodeFacts]) -> Finding | None:
    """Return one finding for those of the hosts that advertise an address which leads nowhere.

    It leaves no host out, because a NAT may forward that address for every host but the one behind it.
    """
    moved = [node for node in nodes if node.lost_peer_addresses]
    if not moved:
        return None
    return _PEER_ADDRESS_GONE.build_finding(
        moved[0].name if len(moved) == 1 else None,
        len(moved),
        hosts=", ".join(node.name for node in moved),
        addresses=", ".join(address for node in moved for address in node.lost_peer_addresses),
    )
