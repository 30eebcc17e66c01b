"""Find etcd's address on a host that has no instance to show it, and that SSH reaches on another address.

Without it the host's member would be on no host, and the operator would be told to declare a living host dead.
"""

from collections import Counter
from collections.abc import Mapping, Set
from dataclasses import replace

from fleetrecover.cluster.members import addresses_of, host_of_url
from fleetrecover.facts import NodeFacts, Survey
from fleetrecover.model import Transport
from fleetrecover.remote import probe_hosts
from fleetrecover.shell.evidence import HostAddresses, read_host_addresses
from fleetrecover.survey.reader import NodeReader


def discover_etcd_addresses(survey: Survey, transport: Transport) -> Survey:
    """Fill in the `etcd_address` of each such host where the inventory has none and the evidence leaves one choice."""
    peers = _known_peer_addresses(survey)
    unplaced = [
        node.host
        for node in survey.nodes
        if node.is_accessible and node.host.etcd_address is None and node.host.address not in peers
        if all(each.is_isolated for each in node.containers)
    ]
    if not unplaced:
        return survey
    answers = probe_hosts(unplaced, lambda host: NodeReader(host, transport).read(read_host_addresses()))
    return _assign_etcd_addresses(
        survey, {name: found for name, found in answers.items() if isinstance(found, HostAddresses)}, peers
    )


def _known_peer_addresses(survey: Survey) -> set[str]:
    """Return the hosts of the peer URLs that any member list, WAL, database or definition names."""
    urls: list[str] = []
    for node in survey.nodes:
        urls += [url for member in node.members or () for url in member.peer_urls]
        if node.log is not None:
            urls += [url for member in node.log.configuration_at_end.members for url in member.peer_urls]
        if node.db is not None:
            urls += [url for member in node.db.members for url in member.peer_urls]
        for config in (each.config for each in node.containers if each.config is not None):
            urls += [url for listed in config.initial_cluster.values() for url in listed]
    return set(map(host_of_url, urls)) - {"", "localhost", "127.0.0.1", "::1"}


def _assign_etcd_addresses(survey: Survey, answers: Mapping[str, HostAddresses], peers: Set[str]) -> Survey:
    chosen = {}
    for name, found in answers.items():
        taken = {address for other in survey.nodes if other.name != name for address in addresses_of(other)}
        taken |= {address for other, theirs in answers.items() if other != name for address in theirs.interfaces}
        chosen[name] = _choose_etcd_address(survey.node(name), found, peers, taken)
    claims = Counter(chosen.values())

    def assign_address(node: NodeFacts) -> NodeFacts:
        address = chosen.get(node.name)
        if address in (None, node.host.address) or claims[address] > 1:
            return node
        return replace(node, host=replace(node.host, etcd_address=address))

    return replace(survey, nodes=tuple(map(assign_address, survey.nodes)))


def _choose_etcd_address(node: NodeFacts, found: HostAddresses, peers: Set[str], taken: Set[str]) -> str | None:
    """Return the one address that the best evidence gives. `taken` are other hosts', and those that hosts share."""
    own = {*found.interfaces, node.hostname, node.host.address}
    # RKE keeps every member's certificate on every etcd host. Alone, one only counts if the host has no other, as behind NAT.
    only_certificate = found.certified & peers if len(found.certified) == 1 else frozenset()
    for candidates in (own & peers, own & found.certified, only_certificate):
        if free := candidates - taken:
            return next(iter(free)) if len(free) == 1 else None
    return None
