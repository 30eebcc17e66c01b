"""The cluster's members, their quorum, and the inventory host on which each one runs."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from functools import lru_cache
from typing import cast
from urllib.parse import urlsplit

from fleetrecover.etcd.membership import Configuration, Member, hex_id
from fleetrecover.facts import LiveMember, NodeFacts, Survey

DEFAULT_ELECTION = 5.0
"""Seconds. RKE's election timeout, used if no container sets one."""
LONGEST_ELECTION = 50.0
"""Seconds; etcd allows no more."""


def followers(survey: Survey) -> tuple[NodeFacts, ...]:
    """Return the members that report a leader although no linearizable read succeeds. Such a cluster is never fenced.

    With CheckQuorum, a leader without a quorum steps down after one election timeout, and followers forget it after at
    most two. A member that keeps reporting a leader therefore proves that one is alive, whatever else is wrong.
    """
    if survey.healthy:
        return ()
    return tuple(node for node in survey.nodes if node.status is not None and node.status.leader_id != 0)


def leading(survey: Survey) -> frozenset[int]:
    """Return the ids that healthy members report as their leader. These are alive, even if declared dead."""
    return frozenset(status.leader_id for status in survey.serving) - {0}


def has_just_gone(survey: Survey) -> bool:
    """Return whether healthy members still report a leader whose etcd has stopped, as they do until the next election."""
    stopped = {
        node.log.node_id for node in survey.nodes if node.log is not None and node.accessible and not node.living
    }
    return any(status.leader_id in stopped for status in survey.serving)


def election_timeout(survey: Survey) -> float:
    """Return the longest election timeout among the running members, in seconds."""
    found = [
        container.config.election / 1000
        for node in survey.nodes
        for container in node.containers
        if container.config is not None and container.state == "running"
    ]
    return min(max(found, default=DEFAULT_ELECTION), LONGEST_ELECTION)


PEER_PORT = 2380


def quorum(voters: int) -> int:
    """Return how many of `voters` must agree.

    >>> [quorum(n) for n in (1, 2, 3, 4, 5)]
    [1, 2, 2, 3, 3]
    """
    return voters // 2 + 1


def logs_needed(voters: int) -> int:
    """Return how many intact logs always include one with every acknowledged write: n − q + 1.

    Every acknowledged write is on q voters, and n − q + 1 voters cannot all be among the other n − q.

    >>> [logs_needed(n) for n in (1, 2, 3, 4, 5)]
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
        return self.host or self.name or self.by_id

    @property
    def called(self) -> str:
        """The label, starting with the word "member"."""
        return f"member {self.host or self.name}" if self.host or self.name else self.by_id

    @property
    def by_id(self) -> str:
        """The unambiguous label, by id."""
        return f"member {self.id:x}"

    def among(self, names: frozenset[str]) -> bool:
        """Return whether `names`, the resolved arguments of `--dead`, include this member."""
        # A member's name counts only if it has no host, because it may equal another member's host name.
        own = {self.host} if self.host is not None else {self.name}
        return bool(names & {*own, hex_id(self.id)})


def following(node: NodeFacts, seat: ClusterMember) -> bool:
    """Return whether the node runs as this learner and has a leader. A learner answers no linearizable read."""
    status = node.status
    return (
        seat.learner
        and status is not None
        and status.is_learner
        and status.member_id == seat.id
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


def own_id(node: NodeFacts) -> int | None:
    """Return the member id that the node's running etcd reports, else the one in its WAL."""
    if node.status is not None:
        return node.status.member_id
    return node.log.node_id if node.log is not None else None


def seats(survey: Survey, members: tuple[Member, ...], learners: frozenset[int]) -> tuple[ClusterMember, ...]:
    """Find each member's host: by the id in its data, else by its peer address, else by its etcd name."""
    asked = ("seats", members, learners)
    if asked not in survey.answers:
        survey.answers[asked] = _match_hosts(survey, members, learners)
    return cast("tuple[ClusterMember, ...]", survey.answers[asked])


def seats_of_list(survey: Survey, listed: Iterable[LiveMember]) -> tuple[ClusterMember, ...]:
    """Return the members of a running etcd's member list, with their hosts."""
    members = tuple(Member(m.id, m.name, m.peer_urls, m.client_urls, m.is_learner) for m in listed)
    return seats(survey, members, frozenset(m.id for m in members if m.learner))


def member_name(seats: Iterable[ClusterMember], node: NodeFacts, old: str, hostname: str) -> str:
    """Return a host's member name: the existing one, else `old` with `hostname` replaced by its own, else the host's
    name.
    """
    for member in seats:
        if member.host == node.name and member.name:
            return member.name
    if hostname and node.hostname and hostname in old:
        return old.replace(hostname, node.hostname)
    return node.name


def peer_address(survey: Survey, seats: Iterable[ClusterMember], node: NodeFacts) -> str:
    """The address in a host's etcd URLs: the inventory's `etcd_address`, else its member's peer address, else its SSH address.

    A peer address that belongs to another host is skipped: that happens when disks were swapped.
    """
    if node.host.etcd_address:
        return node.host.etcd_address
    others = {address for each in survey.nodes if each.name != node.name for address in addresses_of(each)}
    for member in seats:
        named = host_of_url(member.peer_urls[0]) if member.host == node.name and member.peer_urls else ""
        if named and named not in others:
            return named
    return node.host.address


def voting(seats: Iterable[ClusterMember]) -> list[ClusterMember]:
    """Return the members that are not learners."""
    return [member for member in seats if not member.learner]


def _match_hosts(survey: Survey, members: tuple[Member, ...], learners: frozenset[int]) -> tuple[ClusterMember, ...]:
    # If two hosts have the same member id, the one whose etcd runs is that member.
    running_last = sorted(survey.nodes, key=lambda node: node.status is not None)
    held = {own: node for node in running_last if (own := own_id(node)) is not None}
    addresses = [(node, addresses_of(node)) for node in survey.nodes]
    by_id = {
        m.id: held[m.id] for m in members if m.id in held and not _may_run_elsewhere(survey, m, held[m.id], addresses)
    }
    taken: dict[str, int] = {}
    found: list[ClusterMember] = []
    for member in sorted(members, key=lambda m: m.id not in by_id):
        # After a disk swap, the host at a member's address holds another member's data.
        likely = (by_id.get(member.id), _by_address(addresses, member), _by_name(survey, member))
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
    return tuple(sorted(found, key=lambda seat: (order.get(seat.host or "", len(order)), seat.id)))


def _may_run_elsewhere(
    survey: Survey, member: Member, holder: NodeFacts, addresses: Sequence[tuple[NodeFacts, frozenset[str]]]
) -> bool:
    """Return whether a member may be running on the unreachable host at its peer URL, while `holder` has only a copy.

    Mistaking the copy for the member would remove a live member from a serving cluster.
    """
    if holder.status is not None:
        return False
    home = _by_address(addresses, member)
    return home is not None and not home.reachable and bool(survey.healthy)


def seats_of(survey: Survey, configuration: Configuration) -> tuple[ClusterMember, ...]:
    """Return the members of a configuration in a log, with their hosts. Voters without known addresses are included."""
    known = {member.id: member for member in configuration.members}
    ids = configuration.voters | configuration.learners
    members = tuple(known.get(member_id, Member(member_id)) for member_id in sorted(ids))
    return seats(survey, members, configuration.learners)


def homes_of(survey: Survey, configuration: Configuration) -> frozenset[str]:
    """Return the hosts on which the voters of a configuration may belong, wherever their disks are now.

    If a disk is on a foreign host and its own host is unknown, every inaccessible host is a possibility.
    """
    addresses = [(node, addresses_of(node)) for node in survey.nodes]
    found: set[str] = set()
    for member in (each for each in configuration.members if each.id in configuration.voters):
        home = _by_address(addresses, member) or _by_name(survey, member)
        if home is not None:
            found.add(home.name)
        elif any(own_id(node) == member.id and _advertises_other_address(node, member) for node in survey.nodes):
            found |= {node.name for node in survey.nodes if not node.accessible}
    return frozenset(found)


def _by_address(addresses: Sequence[tuple[NodeFacts, frozenset[str]]], member: Member) -> NodeFacts | None:
    hosts = {host_of_url(url) for url in member.peer_urls} - {""}
    matching = [node for node, at in addresses if hosts & at]
    return matching[0] if len(matching) == 1 else None


def _advertises_other_address(node: NodeFacts, member: Member) -> bool:
    """Return whether the host's containers advertise another peer address than the member's."""
    mine = {host_of_url(url) for container in node.containers for url in container.peer_urls}
    return bool(mine and member.peer_urls) and not mine & {host_of_url(url) for url in member.peer_urls}


def _by_name(survey: Survey, member: Member) -> NodeFacts | None:
    if not member.name:
        return None
    matching = [
        node
        for node in survey.nodes
        if (node.name == member.name or any(c.etcd_name == member.name for c in node.containers))
        and not _advertises_other_address(node, member)
    ]
    return matching[0] if len(matching) == 1 else None


@dataclass(frozen=True)
class ReturnedMember:
    """A host with the data of a removed member. `armed`: its etcd runs or would start by itself.

    A recovered cluster keeps its cluster id, so such a member exits once it reaches a current one. Until then it runs
    on its old data, and several of them can form the old quorum and serve the state from before the recovery.
    """

    node: str
    member_id: int
    electorate: frozenset[int]
    armed: bool


def returned_members(survey: Survey, members: frozenset[int], dead: frozenset[str]) -> tuple[ReturnedMember, ...]:
    """Return the hosts that have this cluster's data under an id that is not in its member list."""
    clusters = {status.cluster_id for status in survey.serving}
    found = []
    for node in survey.nodes:
        log = node.log
        if log is None or node.name in dead or log.cluster_id not in clusters or log.node_id in members:
            continue
        if not node.has_member:
            continue
        found.append(ReturnedMember(node.name, log.node_id, log.configuration_at_end.voters, armed(survey, node)))
    return tuple(found)


def armed(survey: Survey, node: NodeFacts) -> bool:
    """Return whether an etcd with network access runs on the node, or would after a reboot."""
    return any(not c.isolated and c.armed for c in node.theirs)


def old_quorum(returned: Sequence[ReturnedMember]) -> tuple[str, ...]:
    """Return the hosts of returned members that could start and form a quorum of their old configuration."""
    for one in returned:
        mine = [other for other in returned if other.armed and other.member_id in one.electorate]
        if one.armed and len(mine) >= quorum(len(one.electorate)):
            return tuple(other.node for other in mine)
    return ()


def split(survey: Survey) -> tuple[tuple[str, ...], ...]:
    """Return the groups of healthy nodes that disagree about the membership; empty unless there is a split brain."""
    groups: dict[frozenset[int], list[str]] = {}
    for node in survey.nodes:
        if node.healthy and node.members is not None:
            groups.setdefault(frozenset(member.id for member in node.members), []).append(node.name)
    disjoint = {
        ids: names for ids, names in groups.items() if any(status.member_id not in ids for status in survey.serving)
    }
    return tuple(tuple(names) for names in groups.values()) if len(groups) > 1 and disjoint else ()


def live_seats(survey: Survey, live: Sequence[NodeFacts]) -> tuple[ClusterMember, ...]:
    """Return the members in a healthy node's member list; empty if no list could be read."""
    listed = next((node.members for node in live if node.members is not None), None)
    return seats_of_list(survey, listed or ())
