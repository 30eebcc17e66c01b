"""Finds members that their peers cannot reach, because of a closed port or a wrong peer URL, and the URL changes.

After disks or addresses were swapped, each etcd runs as the member in its data, at an address where its peers expect
another id ("ID mismatch"). Such a member is heard only over connections that it opens to correctly placed members. Two
misplaced members never hear each other.
"""

from collections.abc import Collection, Sequence
from dataclasses import dataclass

from fleetrecover.cluster.instances import own_container
from fleetrecover.cluster.members import (
    LOOPBACK,
    ClusterMember,
    addresses_of,
    host_of_url,
    member_id_of,
    port_of_url,
    quorum,
    voting_members,
)
from fleetrecover.facts import AWAITS_QUORUM, NodeFacts, PeerPort, Survey
from fleetrecover.util.text import is_ip_address

_EVERY_ADDRESS = ("0.0.0.0", "::")


@dataclass(frozen=True)
class MisplacedMember:
    """A member whose data is on `host` while its peer URL names another one.

    `named` are the hosts, or else addresses, in the URL. `wanted` are the peer URLs that the host's own instance
    advertises; empty if unknown.
    """

    member: ClusterMember
    host: str
    named: tuple[str, ...]
    wanted: tuple[str, ...]


@dataclass(frozen=True)
class PeerUrlChange:
    """New peer URLs for a member. `detour`: they are temporary, and free the old URL for another member."""

    member: ClusterMember
    host: str
    peer_urls: tuple[str, ...]
    detour: bool = False


def find_misplaced_members(
    survey: Survey, members: Sequence[ClusterMember], sole_member_hosts: Collection[str] = (), *, sure: bool = False
) -> tuple[MisplacedMember, ...]:
    """Return the members that do not run where their peer URL points.

    An address that is not in the inventory may be a second interface of the right host. It counts only if the instance
    advertises another one, and the host is either in `sole_member_hosts` (a survivor that is alone after its reset) or, unless
    `sure` is set, unhealthy. On the same terms, an address of the right host counts if etcd does not listen there.
    A single member serves with any peer URL, but the next join would end its quorum, so its URL is checked too.
    """
    found = []
    for member in members:
        if member.host is None or not member.peer_urls:
            continue
        node = survey.node(member.host)
        if member_id_of(node) != member.id:
            continue
        named = {host_of_url(url) for url in member.peer_urls} - {""}
        wanted = advertised_peer_urls(survey, node)
        others = [other.name for other in survey.nodes if other.name != node.name and named & addresses_of(other)]
        # `etcdctl snapshot restore` without flags leaves http://localhost:2380, at which no other host can join the member.
        is_useless = is_loopback(named) or (len(members) == 1 and _has_lost_addresses(node, named))
        moved = bool(wanted) and (
            (is_useless and {*map(host_of_url, wanted)}.isdisjoint(LOOPBACK | named))
            or node.name in sole_member_hosts
            or (not sure and not node.is_healthy and not {*wanted} & {*member.peer_urls})
        )
        elsewhere = not named & addresses_of(node) and (bool(others) or moved)
        listens = any(
            _may_url_reach_node(survey, node, url, is_sole=node.name in sole_member_hosts) for url in member.peer_urls
        )
        if elsewhere or (moved and not listens) or are_temporary_urls(member.peer_urls):
            found.append(MisplacedMember(member, node.name, tuple(others) or tuple(sorted(named)), wanted))
    return tuple(found)


def is_loopback(addresses: Collection[str]) -> bool:
    """Return whether there are addresses, and no other host can reach any of them."""
    return bool(addresses) and set(addresses) <= LOOPBACK


def _has_lost_addresses(node: NodeFacts, named: set[str]) -> bool:
    """Return whether these are IP addresses that the host is known not to have. A name may still resolve to it."""
    return bool(named and node.addresses) and all(map(is_ip_address, named)) and named.isdisjoint(node.addresses)


def _may_url_reach_node(survey: Survey, node: NodeFacts, url: str, *, is_sole: bool) -> bool:
    """Return whether a peer could reach the node's etcd at a URL, judging by what etcd advertises and listens on.

    A NAT may forward an address that is not the host's own. A member that `is_sole` can lose no peer by a new URL, so it
    does not rely on that.
    """
    own = own_container(survey, node)
    if own is None or own.config is None or own.network != "host" or url in own.peer_urls:
        return True
    address, scheme, port = host_of_url(url), url.partition("://")[0], port_of_url(url)
    if not is_sole and address not in {*node.addresses, *map(host_of_url, own.peer_urls)}:
        return True
    if address in map(host_of_url, own.peer_urls):  # only the scheme or the port has changed
        return (scheme, port) in {(each.partition("://")[0], port_of_url(each)) for each in own.config.listen_peer_urls}
    return not {address, *_EVERY_ADDRESS}.isdisjoint(map(host_of_url, own.config.listen_peer_urls))


def find_displaced_members(
    survey: Survey, members: Sequence[ClusterMember], dead: frozenset[str] = frozenset()
) -> tuple[ClusterMember, ...]:
    """Return the members, not declared dead, whose data is on no host and at whose peer URL another member serves."""
    # A disk that could not be read may hold the member's data.
    if not all(node.name in dead or _is_disk_content_known(node) for node in survey.nodes):
        return ()
    ids = {member.id for member in members}

    def is_peer_url_taken(member: ClusterMember) -> bool:
        named = {host_of_url(url) for url in member.peer_urls} - {""}
        there = [node for node in survey.nodes if named & addresses_of(node)]
        return bool(there) and all(node.is_healthy and member_id_of(node) in ids - {member.id} for node in there)

    return tuple(
        member
        for member in members
        if member.host is None and not member.is_named_in(dead) and is_peer_url_taken(member)
    )


def _is_disk_content_known(node: NodeFacts) -> bool:
    empty = node.data is not None and not node.data.has_member
    return node.is_accessible and (empty or member_id_of(node) is not None)


def advertised_peer_urls(survey: Survey, node: NodeFacts) -> tuple[str, ...]:
    """Return the peer URLs that the node's own instance advertises; empty if unknown."""
    found = own_container(survey, node)
    return found.peer_urls if found is not None else ()


def are_temporary_urls(peer_urls: Sequence[str]) -> bool:
    """Return whether these are the temporary URLs of an interrupted swap.

    >>> are_temporary_urls(("https://10.0.0.1:02380",)), are_temporary_urls(("https://10.0.0.1:2380",))
    (True, False)
    """
    return any(url.rpartition(":")[2].startswith("0") for url in peer_urls)


def temporary_peer_url(url: str) -> str:
    """Return another spelling of the same address. etcd treats it as a different URL, and peers can still connect.

    >>> temporary_peer_url("https://10.0.0.1:2380"), temporary_peer_url("https://[fd00::1]:2380")
    ('https://10.0.0.1:02380', 'https://[fd00::1]:02380')
    """
    scheme, _, rest = url.partition("://")
    host = rest.rpartition("]")[0] + "]" if rest.startswith("[") else rest.partition(":")[0].partition("/")[0]
    return f"{scheme}://{host}:0{port_of_url(url)}"


def plan_peer_url_changes(
    misplaced_members: Sequence[MisplacedMember], members: Sequence[ClusterMember], removed: Collection[int] = ()
) -> tuple[tuple[PeerUrlChange, ...], tuple[tuple[MisplacedMember, ClusterMember], ...]]:
    """Return the URL changes in an order that etcd accepts, and the blocked members with the member that holds their
    URL.

    etcd refuses a peer URL that another member has, so a cycle starts with a temporary URL. No change endangers the
    quorum, because each affects a member that was already unreachable at its URL. Members in `removed` are gone before
    the first change.
    """
    now = {member.id: set(member.peer_urls) for member in members if member.id not in removed}
    todo = [each for each in misplaced_members if each.wanted and each.member.id in now]
    made: list[PeerUrlChange] = []
    blocked: list[tuple[MisplacedMember, ClusterMember]] = []

    def find_url_holder(one: MisplacedMember) -> ClusterMember | None:
        return next((s for s in members if s.id in now and s.id != one.member.id and now[s.id] & set(one.wanted)), None)

    while todo:
        free = next((each for each in todo if find_url_holder(each) is None), None)
        if free is not None:
            made.append(PeerUrlChange(free.member, free.host, free.wanted))
            now[free.member.id] = set(free.wanted)
            todo.remove(free)
            continue
        first = todo[0]
        other = find_url_holder(first)
        held = {each.member.id for each in todo}
        if other is None or other.id not in held or are_temporary_urls(tuple(now[first.member.id])):
            blocked += [(first, other)] if other is not None else []
            todo.remove(first)
            continue
        aside = tuple(temporary_peer_url(url) for url in first.wanted)
        made.append(PeerUrlChange(first.member, first.host, aside, detour=True))
        now[first.member.id] = set(aside)
    return tuple(made), tuple(blocked)


def can_elect_leader(
    survey: Survey, members: Sequence[ClusterMember], ready_hosts: Sequence[str], *, sure: bool = False
) -> bool:
    """Return whether the voters on the `ready_hosts` could elect a leader once started. `sure`: see `find_misplaced_members`.

    A misplaced member can reach only the correctly placed members that its committed configuration lists. A vote goes
    only to a log that is at least as long as the voter's.
    """
    need = quorum(len(voting_members(members)))
    wrong = {each.host for each in find_misplaced_members(survey, members, sure=sure)} & set(ready_hosts)

    def can_reach_peer(one: str, other: str) -> bool:
        log, known = survey.node(one).log, member_id_of(survey.node(other))
        return other not in wrong and (log is None or known in log.configuration.voters | log.configuration.learners)

    def would_vote_for(voter: str, stands: str) -> bool:
        ends = [log.last for name in (voter, stands) if (log := survey.node(name).log) is not None]
        hears = (
            voter == stands
            or not {voter, stands} & wrong
            or can_reach_peer(voter, stands)
            or can_reach_peer(stands, voter)
        )
        return hears and ends == sorted(ends)

    return any(sum(would_vote_for(voter, stands) for voter in ready_hosts) >= need for stands in ready_hosts)


def find_closed_peer_port(survey: Survey, source: NodeFacts, target: NodeFacts) -> PeerPort | None:
    """Return the peer port of `target` if something between the hosts keeps `source` from connecting to it."""
    port = next((each for each in source.ports if each.name == target.name), None)
    own = own_container(survey, target)
    if port is None or own is None:
        return None
    # The probe ran on the host, where the names and addresses of a container network mean nothing.
    if own.network != "host" and port.address != target.host.address:
        return None
    if port.answer == "silent":
        # Docker forwards a published port only while its container runs, and a firewall may drop the rest.
        return port if target.running_containers or own.network == "host" else None
    waits = target.status_problem is not None and target.status_problem.kind == AWAITS_QUORUM
    listens = target.status is not None or waits
    return port if port.answer == "refused" and listens else None


def closed_ports_between(survey: Survey, node: NodeFacts, peer: NodeFacts) -> tuple[PeerPort, ...]:
    """Return the closed ports that cut a host off from a peer; empty if one may be able to connect to the other.

    One direction is enough for etcd: a member both sends and receives over connections that it has opened. A host
    without an instance has no port to test, so its own attempt decides.
    """
    outward, inward = find_closed_peer_port(survey, node, peer), find_closed_peer_port(survey, peer, node)
    if outward is None or (inward is None and node.containers):
        return ()
    return (outward, inward) if inward is not None else (outward,)


def find_port_blocking_join(survey: Survey, node: NodeFacts, contact: NodeFacts) -> PeerPort | None:
    """Return a closed port that a join needs: the joiner's, for its data, or that of the only member, for the member list."""
    directions = [(contact, node)] if len(survey.healthy_nodes) > 1 else [(contact, node), (node, contact)]
    for source, target in directions:
        # Then its port falls silent without any firewall.
        may_hang = bool(target.active_containers) and target.status is None
        if not may_hang and (port := find_closed_peer_port(survey, source, target)) is not None:
            return port
    return None
