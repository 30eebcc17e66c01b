"""The cluster's members, their quorum, and the inventory host on which each one runs."""

from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from functools import lru_cache
from typing import cast
from urllib.parse import urlsplit

from fleetrecover.etcd.membership import Configuration, Member, hex_id
from fleetrecover.facts import Hashes, LiveMember, NodeFacts, Survey
from fleetrecover.language import _

PEER_PORT = 2380
LOOPBACK = frozenset({"127.0.0.1", "localhost", "::1"})


def quorum(voters: int) -> int:
    """Return how many of `voters` must agree.

    >>> [quorum(n) for n in (1, 2, 3, 4, 5)]
    [1, 2, 2, 3, 3]
    """
    return voters // 2 + 1


def logs_needed_for_all_writes(voters: int) -> int:
    """Return how many intact logs always include one with every acknowledged write: n − q + 1.

    Every acknowledged write is on q voters, and n − q + 1 voters cannot all be among the other n − q.

    >>> [logs_needed_for_all_writes(n) for n in (1, 2, 3, 4, 5)]
    [1, 1, 2, 2, 3]
    """
    return voters - quorum(voters) + 1


@dataclass(frozen=True)
class ClusterMember:
    """A member of the cluster's configuration, and its inventory host if it has one."""

    id: int
    name: str
    peer_urls: tuple[str, ...]
    learner: bool
    host: str | None

    @property
    def label(self) -> str:
        """The name for messages: the host's, else the member's, else its id."""
        return self.host or self.name or self.id_label

    @property
    def label_with_noun(self) -> str:
        return _("member {member}", member=self.host or self.name) if self.host or self.name else self.id_label

    @property
    def id_label(self) -> str:
        return _("member {id:x}", id=self.id)

    def is_named_in(self, names: frozenset[str]) -> bool:
        """Return whether `names`, the resolved arguments of `--dead`, include this member."""
        # A member's name counts only if it has no host, because it may equal another member's host name.
        own = {self.host} if self.host is not None else {self.name}
        return bool(names & {*own, hex_id(self.id)})


def is_learner_with_leader(node: NodeFacts, member: ClusterMember) -> bool:
    """Return whether the node runs as this learner and has a leader. A learner answers no linearizable read."""
    status = node.status
    return (
        member.learner
        and status is not None
        and status.is_learner
        and status.member_id == member.id
        and status.leader_id != 0
    )


@lru_cache(maxsize=4096)
def host_of_url(url: str) -> str:
    """Return the host of a URL, without brackets and port; empty if it has none.

    >>> host_of_url("https://10.0.0.1:2380"), host_of_url("https://[fd00::1]:2380")
    ('10.0.0.1', 'fd00::1')
    """
    try:
        return urlsplit(url).hostname or ""
    except ValueError:
        return ""


def peer_endpoint(url: str) -> tuple[str, int | None]:
    """Return the host and port of a peer URL. Two clusters can share their hosts, as Kubespray's etcd for events does.

    >>> peer_endpoint("https://10.0.0.1:2382")
    ('10.0.0.1', 2382)
    """
    try:
        return host_of_url(url), urlsplit(url).port
    except ValueError:
        return host_of_url(url), None


def addresses_of(node: NodeFacts) -> frozenset[str]:
    """Return every address that a peer URL may use for the node."""
    found = {node.host.address, node.host.etcd_address or node.host.address}
    for container in node.containers:
        found.update(host_of_url(url) for url in container.peer_urls)
    return frozenset(found - {"", "127.0.0.1", "localhost", "0.0.0.0", "::"})


def peer_addresses(nodes: Iterable[NodeFacts]) -> dict[str, tuple[str, int]]:
    """Return the advertised peer address and port of each node, by host name."""
    found: dict[str, tuple[str, int]] = {}
    for node in nodes:
        for container in node.containers:
            for url in container.peer_urls:
                host, port = host_of_url(url), port_of_url(url)
                if host and node.name not in found:
                    found[node.name] = (host, port)
    return found


def port_of_url(url: str) -> int:
    """Return the port of a peer URL, or etcd's default.

    >>> port_of_url("https://10.0.0.1:2380"), port_of_url("https://10.0.0.1")
    (2380, 2380)
    """
    try:
        return urlsplit(url).port or PEER_PORT
    except ValueError:
        return PEER_PORT


def member_id_of(node: NodeFacts) -> int | None:
    """Return the member id that the node's running etcd reports, else the one in its WAL."""
    if node.status is not None:
        return node.status.member_id
    return node.log.node_id if node.log is not None else None


def map_members_to_hosts(
    survey: Survey, members: tuple[Member, ...], learners: frozenset[int]
) -> tuple[ClusterMember, ...]:
    """Find each member's host: by the id in its data, else by its peer address, else by its etcd name."""
    asked = ("members", members, learners)
    if asked not in survey.derived_cache:
        survey.derived_cache[asked] = _match_members_to_hosts(survey, members, learners)
    return cast("tuple[ClusterMember, ...]", survey.derived_cache[asked])


def members_of_live_list(survey: Survey, listed: Iterable[LiveMember]) -> tuple[ClusterMember, ...]:
    """Return the members of a running etcd's member list, with their hosts."""
    members = tuple(Member(m.id, m.name, m.peer_urls, m.client_urls, m.is_learner) for m in listed)
    return map_members_to_hosts(survey, members, frozenset(m.id for m in members if m.learner))


def choose_member_name(
    members: Iterable[ClusterMember], node: NodeFacts, old: str, hostname: str, *, former: str = ""
) -> str:
    """Return a host's member name: the existing one, else its `former` one, else `old` with `hostname` replaced by its
    own, else the host's name.
    """
    named = [member for member in members if member.name]
    for member in named:
        if member.host == node.name:
            return member.name
    if former and former not in (old, *(member.name for member in named)):
        return former
    if hostname and node.hostname and hostname in old:
        return old.replace(hostname, node.hostname)
    return node.name


def choose_peer_address(survey: Survey, members: Iterable[ClusterMember], node: NodeFacts) -> str:
    """The address in a host's etcd URLs: the inventory's `etcd_address`, else its member's peer address, else its SSH address.

    A peer address that belongs to another host is skipped: that happens when disks were swapped.
    """
    if node.host.etcd_address:
        return node.host.etcd_address
    others = {address for each in survey.nodes if each.name != node.name for address in addresses_of(each)}
    for member in members:
        named = host_of_url(member.peer_urls[0]) if member.host == node.name and member.peer_urls else ""
        if named and named not in others:
            return named
    return node.host.address


def voting_members(members: Iterable[ClusterMember]) -> list[ClusterMember]:
    """Return the members that are not learners."""
    return [member for member in members if not member.learner]


def _match_members_to_hosts(
    survey: Survey, members: tuple[Member, ...], learners: frozenset[int]
) -> tuple[ClusterMember, ...]:
    # If two hosts have the same member id, the one whose etcd runs is that member.
    running_last = sorted(survey.nodes, key=lambda node: node.status is not None)
    held = {own: node for node in running_last if (own := member_id_of(node)) is not None}
    addresses = [(node, addresses_of(node)) for node in survey.nodes]
    by_id = {
        m.id: held[m.id] for m in members if m.id in held and not _may_run_elsewhere(survey, m, held[m.id], addresses)
    }
    taken: dict[str, int] = {}
    found: list[ClusterMember] = []
    for member in sorted(members, key=lambda m: m.id not in by_id):
        # After a disk swap, the host at a member's address holds another member's data.
        likely = (
            by_id.get(member.id),
            _find_node_by_peer_address(addresses, member),
            _find_node_by_member_name(survey, member),
        )
        node = next((each for each in likely if each is not None and each.name not in taken), None)
        if node is not None:
            taken[node.name] = member.id
        found.append(
            ClusterMember(
                id=member.id,
                name=member.name,
                peer_urls=member.peer_urls,
                learner=member.id in learners,
                host=node.name if node else None,
            )
        )
    order = {node.name: position for position, node in enumerate(survey.nodes)}
    return tuple(
        sorted(found, key=lambda cluster_member: (order.get(cluster_member.host or "", len(order)), cluster_member.id))
    )


def _may_run_elsewhere(
    survey: Survey, member: Member, holder: NodeFacts, addresses: Sequence[tuple[NodeFacts, frozenset[str]]]
) -> bool:
    """Return whether a member may be running on the unreachable host at its peer URL, while `holder` has only a copy.

    Mistaking the copy for the member would remove a live member from a serving cluster.
    """
    if holder.status is not None:
        return False
    home = _find_node_by_peer_address(addresses, member)
    return home is not None and not home.reachable and bool(survey.healthy_nodes)


def members_of_configuration(survey: Survey, configuration: Configuration) -> tuple[ClusterMember, ...]:
    """Return the members of a configuration in a log, with their hosts. Voters without known addresses are included."""
    known = {member.id: member for member in configuration.members}
    ids = configuration.voters | configuration.learners
    members = tuple(known.get(member_id, Member(member_id)) for member_id in sorted(ids))
    return map_members_to_hosts(survey, members, configuration.learners)


def possible_voter_hosts(survey: Survey, configuration: Configuration) -> frozenset[str]:
    """Return the hosts on which the voters of a configuration may belong, wherever their disks are now.

    If a disk is on a foreign host and its own host is unknown, every inaccessible host is a possibility.
    """
    addresses = [(node, addresses_of(node)) for node in survey.nodes]
    found: set[str] = set()
    for member in (each for each in configuration.members if each.id in configuration.voters):
        home = _find_node_by_peer_address(addresses, member) or _find_node_by_member_name(survey, member)
        if home is not None:
            found.add(home.name)
        elif any(member_id_of(node) == member.id and _advertises_other_address(node, member) for node in survey.nodes):
            found |= {node.name for node in survey.nodes if not node.is_accessible}
    return frozenset(found)


def _find_node_by_peer_address(
    addresses: Sequence[tuple[NodeFacts, frozenset[str]]], member: Member
) -> NodeFacts | None:
    hosts = {host_of_url(url) for url in member.peer_urls} - {""}
    matching = [node for node, at in addresses if hosts & at]
    return matching[0] if len(matching) == 1 else None


def _advertises_other_address(node: NodeFacts, member: Member) -> bool:
    """Return whether the host's containers advertise another peer address than the member's."""
    mine = {host_of_url(url) for container in node.containers for url in container.peer_urls}
    return bool(mine and member.peer_urls) and not mine & {host_of_url(url) for url in member.peer_urls}


def _find_node_by_member_name(survey: Survey, member: Member) -> NodeFacts | None:
    if not member.name:
        return None
    matching = [
        node
        for node in survey.nodes
        if (node.name == member.name or any(c.etcd_name == member.name for c in node.containers))
        and not _advertises_other_address(node, member)
    ]
    return matching[0] if len(matching) == 1 else None


def live_members(survey: Survey, live: Sequence[NodeFacts]) -> tuple[ClusterMember, ...]:
    """Return the members in a healthy node's member list; empty if no list could be read."""
    listed = next((node.members for node in live if node.members is not None), None)
    return members_of_live_list(survey, listed or ())


def group_differing_members(hashes: Iterable[Sequence[int]]) -> set[frozenset[int]]:
    """Group member ids by content, from their (id, hash, compact revision); empty unless two are shown to differ."""
    groups: dict[tuple[int, int], set[int]] = {}
    for member, digest, compacted in hashes:
        groups.setdefault((digest, compacted), set()).add(member)
    # Hashes after different compactions cannot be compared.
    compactions = {compacted for __, compacted in groups}
    return set(map(frozenset, groups.values())) if len(groups) > len(compactions) else set()


def quorum_hash(survey: Survey, hashes: Hashes) -> tuple[int, int] | None:
    """Return the hash and compact revision that a quorum of the voters has; None if there is none."""
    voters = voting_members(live_members(survey, survey.healthy_nodes))
    votes = Counter(hashes.found.get(member.host or "") for member in voters)
    return next((found for found, count in votes.items() if count >= quorum(len(voters))), None)


def split_hosts_by_quorum_hash(survey: Survey, hashes: Hashes) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Return the hosts of a quorum that agrees, and those whose content is known to differ. Both are empty without one."""
    agreed = quorum_hash(survey, hashes)
    if agreed is None:
        return (), ()
    agreed_hash, agreed_compaction = agreed
    differing = list(hashes.behind)
    for name, found in hashes.found.items():
        if found is None:
            continue
        own_hash, own_compaction = found
        if own_compaction == agreed_compaction and own_hash != agreed_hash:
            differing.append(name)
    return tuple(name for name, found in hashes.found.items() if found == agreed), tuple(differing)
