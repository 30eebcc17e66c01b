"""Find the addresses that etcd or an API server advertises and its host has lost. One that the host only lacks may be a NAT's."""

import errno
import re
from collections.abc import Callable, Iterable
from dataclasses import replace

from fleetrecover import limits
from fleetrecover.cluster.members import LOOPBACK, host_of_url, port_of_url
from fleetrecover.facts import Container, NodeFacts
from fleetrecover.remote.sockets import connect_tcp
from fleetrecover.shell.causes import probe_address_unreachable
from fleetrecover.shell.kubernetes import query_api_server
from fleetrecover.survey.reader import NodeReader
from fleetrecover.util.text import is_ip_address

LocalAddresses = Callable[[], frozenset[str]]
"""Returns the host's IPv4 addresses, which are read at most once. There are none if they are unknown."""

_FIXED_ADDRESS = re.compile(r"(?!127\.|0\.)\d+\.\d+\.\d+\.\d+")


def may_need_local_addresses(node: NodeFacts, own: Container) -> bool:
    """Return whether etcd binds or advertises an address that has to be looked for on the host."""
    return bool(
        _fixed_listen_addresses(own)
        or _unconfirmed_peer_addresses(node, own)
        or _unconfirmed_client_addresses(node, own)
    )


def collect_lost_addresses(reader: NodeReader, node: NodeFacts, own: Container, local: LocalAddresses) -> NodeFacts:
    """Add the addresses that etcd listens on or advertises and the host has lost, and then also those that it has."""
    if own.config is None or own.network != "host":
        return node
    if node.is_healthy:
        return _collect_for_sole_member(reader, node, own, local) if len(node.members or ()) == 1 else node
    node = replace(node, lost_peer_addresses=_find_unreachable(reader, _unconfirmed_peer_addresses(node, own), local))
    if _fixed_addresses(own.config.listen_peer_urls) or node.lost_peer_addresses:
        node = replace(node, addresses=tuple(sorted(local())))
    if node.status is None and (wanted := _fixed_listen_addresses(own)) and local():
        lost, held = sorted(wanted - local()), sorted(wanted & local())
        node = replace(node, lost_addresses=tuple(lost), listen_addresses=tuple(held))
    return node


def confirm_moved_control_plane(reader: NodeReader, node: NodeFacts, local: LocalAddresses) -> NodeFacts:
    """Keep `moved_control_plane` only if etcd has lost the same address, or the kubelet's probes get no answer there.

    An address that is only advertised may be a NAT's, or a virtual one that is down during the outage.
    """
    plane = node.moved_control_plane
    if plane is None:
        return node
    is_lost = plane.address in (*node.lost_addresses, *node.lost_peer_addresses)
    if (
        not is_lost
        and plane.is_probed
        and _FIXED_ADDRESS.fullmatch(plane.address)
        and plane.address != node.host.address
    ):
        is_lost = bool(_find_unreachable(reader, {plane.address: plane.port}, local))
    return replace(node, addresses=tuple(sorted(local()))) if is_lost else replace(node, moved_control_plane=None)


def _collect_for_sole_member(reader: NodeReader, node: NodeFacts, own: Container, local: LocalAddresses) -> NodeFacts:
    """A sole member is healthy on its loopback, whatever has become of the address at which its clients call it."""
    advertised = _unconfirmed_client_addresses(node, own) if own.server is None else {}  # k3s and RKE2 use loopback
    unreachable = _find_unreachable(reader, advertised, local)
    # A NAT may forward an address for every machine but the one behind it.
    lost = tuple(address for address in unreachable if _answers_workstation(address, advertised[address]) is False)
    hosts = map(host_of_url, own.config.advertise_client_urls if own.config else ())
    has_other = not {*lost, *LOOPBACK}.issuperset(hosts)
    if lost and _is_loss_confirmed(reader, node, advertised, local, has_other=has_other):
        return replace(node, lost_peer_addresses=lost, addresses=tuple(sorted(local())))
    # With the host's addresses, `find_misplaced_members` can tell that the member list still has the old one.
    listed = _fixed_addresses(url for member in node.members or () for url in member.peer_urls)
    current = _fixed_addresses(own.peer_urls).keys()
    has_moved = listed and current and current.isdisjoint(listed) and current <= local()
    if has_moved and _find_unreachable(reader, listed, local):  # one that answers is forwarded on purpose
        return replace(node, addresses=tuple(sorted(local())))
    return node


def _is_loss_confirmed(
    reader: NodeReader, node: NodeFacts, ports: dict[str, int], local: LocalAddresses, *, has_other: bool
) -> bool:
    """Return whether the host's API server is down, or else the workstation reaches etcd at the host's own address.

    If etcd `has_other` advertised addresses that are not lost, its clients may use those. Then only the API server counts.
    """
    server = reader.read_or_none(query_api_server(lists=False)) if node.api_server else None
    if server is not None and server.ready is False:
        return True
    if server is not None and server.ready:
        own = {*LOOPBACK, *local(), *ports}
        hosts = [host_of_url(url) for url in server.etcd_servers if port_of_url(url) in ports.values()]
        if any(host in own or not is_ip_address(host) for host in hosts):  # a name may stand for any host
            return False
    # Behind a firewall or a jump host, every address is silent.
    return not has_other and any(_answers_workstation(node.host.address, port) for port in ports.values())


def _answers_workstation(address: str, port: int) -> bool | None:
    """Return whether the workstation gets an answer, which a refusal is too. None if it could not try."""
    try:
        connect_tcp(address, port, limits.PORT).close()
    except ConnectionRefusedError:
        return True
    except OSError as error:
        is_silent = isinstance(error, TimeoutError) or error.errno in (errno.EHOSTUNREACH, errno.ENETUNREACH)
        return False if is_silent else None
    return True


def _find_unreachable(reader: NodeReader, ports: dict[str, int], local: LocalAddresses) -> tuple[str, ...]:
    """Return those of the addresses that the host lacks, and at whose port it gets no answer."""
    lacking = sorted(ports.keys() - local()) if ports and local() else []
    return tuple(each for each in lacking if reader.read_or_none(probe_address_unreachable(each, ports[each])))


def _fixed_addresses(urls: Iterable[str]) -> dict[str, int]:
    """Return the IPv4 addresses of these URLs, with their ports. Names, loopback and 0.0.0.0 are never judged."""
    return {host_of_url(url): port_of_url(url) for url in urls if _FIXED_ADDRESS.fullmatch(host_of_url(url))}


def _fixed_listen_addresses(own: Container) -> frozenset[str]:
    """Return the host's addresses that etcd binds."""
    if own.config is None or own.network != "host":
        return frozenset()
    return frozenset(_fixed_addresses((*own.config.listen_peer_urls, *own.config.listen_client_urls)))


def _unconfirmed_peer_addresses(node: NodeFacts, own: Container) -> dict[str, int]:
    """Return the peer addresses and ports that etcd does not bind, and at which we have not just reached the host."""
    proven = {node.host.address, *_fixed_listen_addresses(own)}
    ports = _fixed_addresses(own.peer_urls if own.network == "host" else ())
    return {address: port for address, port in ports.items() if address not in proven}


def _unconfirmed_client_addresses(node: NodeFacts, own: Container) -> dict[str, int]:
    """Return the advertised client addresses and ports at which we have not just reached the host."""
    ports = _fixed_addresses(own.config.advertise_client_urls if own.config and own.network == "host" else ())
    return {address: port for address, port in ports.items() if address != node.host.address}
