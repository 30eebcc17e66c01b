"""Draft an inventory from one node's view of the cluster's members."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import replace
from ipaddress import ip_address

from fleetrecover.cluster.members import host_of_url, member_id_of
from fleetrecover.cluster.symptoms import has_lost_address, unknown_peer_error
from fleetrecover.errors import InputError
from fleetrecover.etcd.membership import Member
from fleetrecover.facts import AWAITS_QUORUM, Container, NodeFacts
from fleetrecover.inventory.draft import Draft, HostRow, reserve_unique_name
from fleetrecover.language import _, format_text, join_text
from fleetrecover.model import EtcdSettings
from fleetrecover.runtime import is_rancher
from fleetrecover.runtime.identity import Belongs, ClusterIdentity, SnapshotHost, belongs_to_cluster

_THIS_HOST = ("localhost", "127.0.0.1", "::1", "0.0.0.0")


def draft_from_node(node: NodeFacts, cluster: str, *, answering: Collection[str] = ()) -> Draft:
    """Draft from the node's member list, or else its WAL, or else its `--initial-cluster`.

    The node itself is always taken, and hosts that only its flags name become comments, unless their addresses are
    `answering`. The hosts of another cluster that call it become comments too. Raises InputError if it shows no member.
    """
    found, origin = _discover_members(node)
    if not found:
        why = join_text("; ", (p.message for p in (node.log_problem, node.status_problem, node.cli_problem) if p)) or _(
            "no etcd found"
        )
        raise InputError(
            _("found no etcd members on {address}: {reason}", address=node.host.address, reason=why),
            hint=_(
                "name another etcd node. If all are lost, copy a snapshot from its bucket or from this machine to "
                "{directory} on {address}, then run the same command again",
                directory=EtcdSettings().snapshots,
                address=node.host.address,
            ),
        )
    rows: list[HostRow] = []
    names: set[str] = set()
    has_own_row = False
    for name, address in found:
        is_unnamed = name == "default" and len(found) == 1  # etcd's own default
        label = node.hostname if is_unnamed else name.removeprefix("etcd-")
        row = HostRow(reserve_unique_name(label or address, names), address)
        if _is_own_address(node, address) or (len(found) == 1 and not _was_removed(node)):
            row = _use_queried_address(node, row)
            has_own_row = True
        rows.append(row)
    read = _(
        "{hosts}: read on {address} from {origin}",
        hosts=_format_host_rows(rows),
        address=node.host.address,
        origin=origin,
    )
    is_current = bool(node.members or _members_in_wal(node))
    draft = Draft(
        cluster, tuple(rows), ssh=_ssh_login_settings(node), notes=(read,), routine=(read,) if is_current else ()
    )
    if any(row.address != node.host.address for row in rows):
        draft = draft.with_routine_note(_("the addresses are etcd's peer addresses. Check that SSH can reach them"))
        if has_lost_address(node):
            moved = _(
                "{address} no longer has its peer address, so the others may have moved too", address=node.host.address
            )
            draft = replace(draft, notes=(*draft.notes, moved))
    if not has_own_row:
        draft = _add_queried_host(draft, node)
    for container in node.containers:
        if container.config is not None:
            named = _names_and_addresses(container.config.initial_cluster.items())
            # Former members whose etcd still runs may be serving with more data than the queried host.
            why = _("not among those members, but this cluster's etcd answers there")
            draft = _add_hosts_by_address(draft, named, answering, why)
            draft = _add_candidate_hosts(draft, node, named, _("--initial-cluster of {name}", name=container.name))
    # A monitor connects too, but is not rejected. A firewall or a busy host can hide a real caller's own port.
    rejected = (node.peer_callers or ()) if unknown_peer_error(node) else ()
    callers = [(each, each) for each in (*node.answering_callers, *rejected) if not ip_address(each).is_loopback]
    return _add_candidate_hosts(draft, node, callers, _("the connections to etcd's peer port"))


def draft_from_snapshot(
    node: NodeFacts, cluster: str, snapshot: str, members: Sequence[Member], *, others: Sequence[NodeFacts] = ()
) -> Draft:
    """Draft the inventory of a node that has no etcd, but a snapshot.

    That snapshot's members become comments, unless they are among `others` and are empty or have such a member's data.
    If one of `others` may be serving, all become comments.
    """
    row = HostRow(reserve_unique_name(node.hostname or node.host.address, set()), node.host.address)
    note = _("{host}: given with --from. It has no etcd data, but the snapshot {name}", host=row.name, name=snapshot)
    draft = Draft(cluster, (row,), ssh=_ssh_login_settings(node), notes=(note,), snapshot=snapshot)
    named = _names_and_addresses((member.name, member.peer_urls) for member in members)
    identity = ClusterIdentity(member_ids=frozenset(member.id for member in members))
    answers = {}
    for other in others:
        host = SnapshotHost(
            may_be_serving=may_be_serving(other), is_empty=_has_no_etcd_data(other), member_id=member_id_of(other)
        )
        answers[other.host.address] = belongs_to_cluster(host, identity)
    taking_part = [] if Belongs.NO in answers.values() else [each for each in answers if answers[each] is Belongs.YES]
    draft = _add_hosts_by_address(draft, named, taking_part, _("named by the snapshot"))
    return _add_candidate_hosts(draft, node, named, _("snapshot {name}", name=snapshot))


def may_be_serving(node: NodeFacts, *, is_listening: bool = False) -> bool:
    """Return whether a host has a running etcd that is not known to lack a leader. `is_listening`: its port is open."""
    if node.status is not None:
        return node.status.healthy or node.status.leader_id != 0
    if node.status_problem is not None and node.status_problem.kind == AWAITS_QUORUM:
        return False
    return is_listening or bool(node.running_containers)


def _has_no_etcd_data(node: NodeFacts) -> bool:
    is_read = node.is_accessible and node.data is not None and not node.data.forbidden and node.data.absent is None
    return is_read and not node.has_member_data and not node.members


def find_colocated_members(node: NodeFacts) -> list[Container]:
    """Return the node's instances whose names are all in the `--initial-cluster` of one of them."""
    named = {each.etcd_name: each for each in node.own_containers}
    clusters = [each.config.initial_cluster for each in node.own_containers if each.config is not None]
    members: list[Container] = max(
        ([named[n] for n in sorted(each) if n in named] for each in clusters), key=len, default=[]
    )
    return list({each.data_path or each.id: each for each in members}.values())  # a leftover may have the same data


def configured_peer_addresses(node: NodeFacts) -> set[str]:
    """Return the addresses of the other members in the node's `--initial-cluster`, which may be out of date."""
    configs = [container.config for container in node.containers if container.config is not None]
    members = [member for config in configs for member in config.initial_cluster.items()]
    return {address for __, address in _names_and_addresses(members) if not _is_own_address(node, address)}


def _ssh_login_settings(node: NodeFacts) -> dict[str, object]:
    return {key: value for key in ("user", "port") if (value := getattr(node.host, key)) is not None}


def _format_host_rows(rows: Iterable[HostRow]) -> str:
    return ", ".join(f"{row.name} ({row.address})" for row in rows)


def _member_ids(node: NodeFacts) -> set[int]:
    return {member.id for member in node.members or _members_in_wal(node)}


def _members_in_wal(node: NodeFacts) -> list[Member]:
    """Return the members of the node's WAL. Its commit index lags, so a member that was added above it counts too."""
    if node.log is None:
        return []
    members = (*node.log.configuration_at_end.members, *node.log.configuration.members)
    return list({member.id: member for member in members}.values())


def _was_removed(node: NodeFacts) -> bool:
    """Return whether the node's own member is known, and is missing from the members that it lists."""
    ids = _member_ids(node)
    return bool(ids) and member_id_of(node) not in (None, *ids)


def _add_queried_host(draft: Draft, node: NodeFacts) -> Draft:
    """Add the queried host, whose address no member has."""
    name = reserve_unique_name(node.hostname or node.host.address, {row.name for row in draft.rows})
    row = HostRow(name, node.host.address)
    if member_id_of(node) in _member_ids(node):  # probably a second address, and one machine must not be listed twice
        note = _(
            "{host}: given with --from. It has the data of a member above, so it is written as a comment. "
            "If SSH cannot reach that member, use this address for it",
            host=_format_host_rows([row]),
        )
        return replace(draft, candidates=(row,), notes=(*draft.notes, note))
    note = _("{host}: given with --from, but not among those members", host=_format_host_rows([row]))
    return replace(draft, rows=(*draft.rows, row), notes=(*draft.notes, note))


def _add_hosts_by_address(
    draft: Draft, named: Sequence[tuple[str, str]], addresses: Collection[str], why: str
) -> Draft:
    """Add those of the `named` members that have one of these addresses."""
    names, listed = {row.name for row in draft.rows}, {row.address for row in draft.rows}
    new = {address: name for name, address in named if address in addresses and address not in listed}
    rows = [HostRow(reserve_unique_name(name.removeprefix("etcd-"), names), address) for address, name in new.items()]
    if not rows:
        return draft
    return replace(
        draft, rows=(*draft.rows, *rows), notes=(*draft.notes, format_text("{}: {}", _format_host_rows(rows), why))
    )


def _add_candidate_hosts(draft: Draft, node: NodeFacts, named: Sequence[tuple[str, str]], origin: str) -> Draft:
    """Add as comments the hosts that the draft lacks. As a host, one that is long gone would block a recovery."""
    listed = (*draft.rows, *draft.candidates)
    names = {row.name for row in listed}
    addresses = {address for row in listed for address in (row.address, row.etcd_address)}
    rows = []
    for name, address in named:
        if address not in addresses and not _is_own_address(node, address):
            addresses.add(address)  # a database that etcd 3.2 has restored lists its former members too
            rows.append(HostRow(reserve_unique_name(name.removeprefix("etcd-"), names), address))
    if not rows:
        return draft
    note = _(
        "{hosts}: named only by {origin}, so written as a comment. Uncomment a host that belongs to the cluster",
        hosts=_format_host_rows(rows),
        origin=origin,
    )
    return replace(draft, candidates=(*draft.candidates, *rows), notes=(*draft.notes, note))


def _use_queried_address(node: NodeFacts, row: HostRow) -> HostRow:
    """Give a member of the queried host the address that has just worked, and its peer address if that is another."""
    advertised = {host_of_url(url) for each in node.containers for url in each.peer_urls}
    lost = (*node.lost_addresses, *node.lost_peer_addresses)
    is_outdated = row.address in lost or (advertised and row.address not in advertised)
    if row.address not in (node.host.address, *_THIS_HOST) and not is_outdated:
        row = replace(row, etcd_address=row.address)
    return replace(row, address=node.host.address)


def _discover_members(node: NodeFacts) -> tuple[list[tuple[str, str]], str]:
    """Return each member's (name, address), and a description of the source."""
    if node.members:
        listed = [(member.name, list(member.peer_urls)) for member in node.members]
        return _names_and_addresses(listed), _("etcd's member list")
    if logged := _members_in_wal(node):
        moved = _find_changed_peer_urls(node)
        kept = [(each.name, moved.get(each.name, each.peer_urls)) for each in logged]
        return _names_and_addresses(kept), _("the WAL")
    for container in node.containers:
        if container.config is not None and container.config.initial_cluster:
            configured = [(name, list(urls)) for name, urls in container.config.initial_cluster.items()]
            return _names_and_addresses(configured), _("etcd's --initial-cluster, which may be out of date")
    if any(is_rancher(container.spec) for container in node.containers):
        return [("default", "localhost")], _("Rancher's container, whose etcd has no peers")
    return [], ""


def _find_changed_peer_urls(node: NodeFacts) -> Mapping[str, Sequence[str]]:
    """Return the node's `--initial-cluster` if it is newer than the WAL: its member has been given another address."""
    registered = {member.name: member.peer_urls for member in _members_in_wal(node)}
    for container in node.own_containers:
        old = registered.get(container.etcd_name)
        if (
            container.config is not None
            and container.runs_or_autostarts
            and old
            and set(old).isdisjoint(container.peer_urls)
        ):
            return container.config.initial_cluster
    return {}


def _names_and_addresses(members: Iterable[tuple[str, Sequence[str]]]) -> list[tuple[str, str]]:
    found = [(name, next((host for url in urls if (host := host_of_url(url))), "")) for name, urls in members]
    return sorted((name or address, address) for name, address in found if address)


def _is_own_address(node: NodeFacts, address: str) -> bool:
    own = {node.host.address, node.hostname, *_THIS_HOST}
    for container in node.containers:
        own |= {host_of_url(url) for url in container.peer_urls}
    return address in own
