"""Draft an inventory from one node's view of the cluster's members."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from fleetrecover.cluster.members import host_of_url
from fleetrecover.errors import InputError
from fleetrecover.facts import NodeFacts
from fleetrecover.inventory.draft import Draft, HostRow, unique_name
from fleetrecover.language import _, joined


def from_node(node: NodeFacts, cluster: str) -> Draft:
    """Draft from the node's member list, or else its WAL, or else its `--initial-cluster`.

    Raises InputError if none of them names a member.
    """
    found, origin = _members(node)
    if not found:
        why = joined("; ", (p.message for p in (node.log_problem, node.status_problem, node.cli_problem) if p)) or _(
            "no etcd found"
        )
        raise InputError(
            _("found no etcd members on {address}: {reason}", address=node.host.address, reason=why),
            hint=_("name another etcd node, or copy hosts.example.toml and fill it in"),
        )
    rows: list[HostRow] = []
    names: set[str] = set()
    for name, address in found:
        own = _same(node, address)
        rows.append(
            HostRow(
                name=unique_name(name.removeprefix("etcd-") or address, names),
                address=node.host.address if own else address,
                etcd_address=address if own and address != node.host.address else None,
            )
        )
    notes = [
        _("members read on {address} from {origin}", address=node.host.address, origin=origin),
        _("the addresses are etcd's peer addresses. Check that SSH can reach them"),
    ]
    ssh = {key: value for key in ("user", "port") if (value := getattr(node.host, key)) is not None}
    return Draft(cluster, tuple(rows), ssh=ssh, notes=tuple(notes))


def _members(node: NodeFacts) -> tuple[list[tuple[str, str]], str]:
    """Return each member's (name, address), and a description of the source."""
    if node.members:
        listed = [(member.name, list(member.peer_urls)) for member in node.members]
        return _addresses(listed), _("etcd's member list")
    if node.log is not None and node.log.configuration.members:
        kept = [(member.name, list(member.peer_urls)) for member in node.log.configuration.members]
        return _addresses(kept), "the WAL"
    for container in node.containers:
        if container.config is not None and container.config.initial_cluster:
            told = [(name, list(urls)) for name, urls in container.config.initial_cluster.items()]
            return _addresses(told), _("the container's --initial-cluster, which may be out of date")
    return [], ""


def _addresses(members: Iterable[tuple[str, Sequence[str]]]) -> list[tuple[str, str]]:
    found = [(name, next((host for url in urls if (host := host_of_url(url))), "")) for name, urls in members]
    return sorted((name or address, address) for name, address in found if address)


def _same(node: NodeFacts, address: str) -> bool:
    """Whether a peer address is that node's own."""
    own = {node.host.address, node.hostname}
    for container in node.containers:
        own |= {host_of_url(url) for url in container.peer_urls}
    return address in own
