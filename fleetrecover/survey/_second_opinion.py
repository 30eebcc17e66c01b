"""Ask the reachable nodes about the members that the workstation cannot log in to. `cluster._liveness` judges the answers."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from datetime import UTC, datetime
from ipaddress import ip_address

from fleetrecover import limits
from fleetrecover.cluster._liveness import NO_GREETING, contact_of, is_alive, sighting_of
from fleetrecover.cluster.instances import files_on_host, own_of
from fleetrecover.cluster.members import PEER_PORT, addresses_of, host_of_url, locate_members, port_of_url
from fleetrecover.commands._peer_port import query_port
from fleetrecover.commands.evidence import CertificateBytes, certificates, ports
from fleetrecover.errors import RemoteError, Unreachable
from fleetrecover.etcd.membership import Member
from fleetrecover.facts import NodeFacts, Problem, Sighting, Survey
from fleetrecover.inventory.draft import gateway_of
from fleetrecover.language import _
from fleetrecover.model import Fleet, Host, Transport
from fleetrecover.remote import look_at
from fleetrecover.remote.reach import NotReady
from fleetrecover.runtime.identity import Belongs, ClusterIdentity, Listener, belongs_to_cluster
from fleetrecover.survey.reader import NodeReader, ReadCache
from fleetrecover.util._background import in_background

_SSH_PORT = 22
_CLIENT_PORT = 2379
_UNGREETED = (NO_GREETING, Unreachable.kind, None)
"""The kinds of problem of a host that has sent no SSH banner. One that is still waited for has none."""


# --- whom to ask about ---


def unseen_members(survey: Survey, *, only_doubtful: bool) -> list[Sighting]:
    """Return the hosts that have sent no SSH banner, or none yet, and the voters that are on no host.

    With `only_doubtful`, return only the hosts for which something accepted the connection.
    """
    kinds = (NO_GREETING,) if only_doubtful else _UNGREETED
    hosts = [node.name for node in survey.nodes if not node.reachable and _kind(node) in kinds]
    return [*of_hosts(survey, hosts), *(() if only_doubtful else _outsiders(survey))]


def _kind(node: NodeFacts) -> str | None:
    return node.problem.kind if node.problem is not None else None


def of_hosts(survey: Survey, names: Sequence[str]) -> Iterator[Sighting]:
    """Yield the address and ports to probe for each host. An address that would lead a node to another machine is left out."""
    members = {host: member for member, host in _voters(survey)}
    for host in map(survey.fleet.host, names):
        others = {address for node in survey.nodes if node.name != host.name for address in addresses_of(node)}
        by_peer_url = [_of_member(members[host.name])] if host.name in members else []
        places = (*by_peer_url, Sighting(address=host.etcd_address or host.address))
        place = next((each for each in places if each.address not in others and not _is_loopback(each.address)), None)
        if place is None:
            continue
        ssh_port = (host.port or survey.fleet.ssh.port) if place.address == host.address else None
        yield replace(place, host=host.name, ssh_port=ssh_port or _SSH_PORT)


def _outsiders(survey: Survey) -> Iterator[Sighting]:
    """Yield the address and ports to probe for each voter whose address no host of the inventory has."""
    listed = {address for node in survey.nodes for address in addresses_of(node)}
    places = dict.fromkeys(_of_member(member) for member, host in _voters(survey) if host is None)
    return (each for each in places if each.address not in listed and not _is_loopback(each.address))


def _voters(survey: Survey) -> Iterator[tuple[Member, str | None]]:
    """Yield the voters with their hosts: those of the members that serve, or else those of every readable WAL."""
    lists = [
        tuple(Member(m.id, m.name, m.peer_urls, m.client_urls, m.is_learner) for m in node.members or ())
        for node in survey.healthy
    ]
    if not survey.healthy:
        logs = sorted((node.log for node in survey.nodes if node.log is not None), key=lambda log: log.last)
        lists = [each.members for log in logs for each in (log.configuration, log.configuration_at_end)]
    for members in lists:
        hosts = {each.id: each.host for each in locate_members(survey, members, frozenset())}
        for member in members:
            if not member.learner and member.peer_urls and host_of_url(member.peer_urls[0]):
                yield member, hosts[member.id]


def of_members(members: Sequence[Member]) -> list[Sighting]:
    """Return the address and ports to probe for each member."""
    places = [_of_member(member) for member in members if member.peer_urls]
    return [each for each in places if each.address and not _is_loopback(each.address)]


def _of_member(member: Member) -> Sighting:
    return Sighting(
        address=host_of_url(member.peer_urls[0]),
        member_id=member.id,
        peer_port=port_of_url(member.peer_urls[0]) or PEER_PORT,
        client_port=port_of_url(member.client_urls[0]) if member.client_urls else _CLIENT_PORT,
    )


def _is_loopback(address: str) -> bool:
    try:
        return ip_address(address).is_loopback
    except ValueError:
        return address.lower() == "localhost"


# --- asking ---


def ask_nodes(
    survey: Survey, transport: Transport, places: Sequence[Sighting], seconds: float = limits.LEAST_SILENCE
) -> list[Sighting]:
    """Return the clearest answer that a reachable node gets from each place. One that no node could try is left out."""
    if not places:
        return []

    def ask(host: Host) -> list[Sighting]:
        reader, witness = NodeReader(host, transport), survey.node(host.name)
        return [_identified(survey, reader, witness, each) for each in _try_ports(reader, places, seconds)]

    answers = look_at([node.host for node in survey.nodes if node.reachable], ask)
    found = [each for answer in answers.values() if not isinstance(answer, RemoteError) for each in answer]
    by_place = ([each for each in found if each.place == wanted.place] for wanted in places)
    return [max(several, key=_clarity) for several in by_place if several]


def _clarity(sighting: Sighting) -> tuple[int, ...]:
    """Order the witnesses' answers. One that has reached a port counts for more than one that a filter has stopped."""
    answers = (sighting.ssh, sighting.client, sighting.peer)
    opened, refused, silent = (answers.count(each) for each in ("open", "refused", "silent"))
    return sighting.is_this_cluster, opened, sighting.is_other_cluster, refused, silent


def _try_ports(reader: NodeReader, places: Sequence[Sighting], seconds: float) -> Iterator[Sighting]:
    targets = [
        (each.host, each.address, port)
        for each in places
        for port in (each.ssh_port, each.client_port, each.peer_port)
        if port
    ]
    found = reader.read(ports(targets, seconds=seconds, no_route="silent"))
    answers = {(each.address, each.port): each.answer for each in found}
    for each in places:
        ssh, client, peer = (
            answers.get((each.address, port), "unknown") for port in (each.ssh_port, each.client_port, each.peer_port)
        )
        if {ssh, client, peer} != {"unknown"}:
            yield replace(each, witness=reader.host.name, ssh=ssh, client=client, peer=peer)


def _identified(survey: Survey, reader: NodeReader, witness: NodeFacts, sighting: Sighting) -> Sighting:
    """Add whether what answers on etcd's ports is this cluster's etcd, as far as the witness can find out."""
    if not sighting.etcd_answers:
        return sighting
    listener, __ = reader.tried("peer-cluster", lambda: _query_listener(survey, reader, witness, sighting))
    ids = frozenset(each.cluster_id for node in survey.nodes for each in (node.log, node.status) if each is not None)
    answer = belongs_to_cluster(listener or Listener(), ClusterIdentity(cluster_ids=ids))
    return replace(sighting, is_this_cluster=answer is Belongs.YES, is_other_cluster=answer is Belongs.NO)


def _query_listener(survey: Survey, reader: NodeReader, witness: NodeFacts, sighting: Sighting) -> Listener:
    """Query the peer port, or else the client port, with the witness's own certificate for that port."""
    own = own_of(survey.fleet, witness)
    if own is None or own.config is None:
        return Listener()
    config = own.config
    if sighting.peer == "open":
        port, path, urls = sighting.peer_port, "/members", config.listen_peer_urls
        names = (config.peer_cert_file, config.peer_key_file, config.peer_ca_file)
    else:
        port, path, urls = sighting.client_port, "/version", config.listen_client_urls
        names = (config.cert_file, config.key_file, config.ca_file)
    files = files_on_host(survey.fleet, witness.host, own, *names)
    query = query_port(sighting.address, port, path, files, needs_tls=any(url.startswith("https") for url in urls))
    own_files = certificates([files] if files.cert else [])
    try:
        reader.foresee([query, own_files])
        reply, ours = reader.read(query), reader.read(own_files)
    except RemoteError:
        return Listener()
    # A hung etcd is mute too, but it has its peer port open. A filter may hide that port.
    is_no_etcd = reply.is_other_program and sighting.peer == "refused"
    return Listener(
        cluster_id=reply.cluster_id,
        is_signed_by_our_ca=_check_signature(reply.certificates, ours[0]) if ours else None,
        is_etcd=False if is_no_etcd else None,
    )


def _check_signature(theirs: bytes, ours: CertificateBytes) -> bool | None:
    """Return whether the witness's CA has signed a certificate; None unless it has signed the witness's own."""
    from fleetrecover.cluster.certificates import read_certificate  # noqa: PLC0415 - cryptography is slow to import

    now = datetime.now(UTC)
    if not theirs or not read_certificate(ours, now).ca_matches:
        return None
    return read_certificate(replace(ours, cert=theirs), now).ca_matches


def ask_once(survey: Survey, transport: Transport, memory: ReadCache, *, only_doubtful: bool) -> list[Sighting]:
    """Ask about the `unseen_members`. A command waits for a silent address only once: see `ask_again`."""
    places = unseen_members(survey, only_doubtful=only_doubtful)
    known = [memory.silent[each.place] for each in places if each.place in memory.silent]
    found = ask_nodes(survey, transport, [each for each in places if each.place not in memory.silent])
    memory.silent |= {each.place: each for each in found if each.is_silent}
    return [*known, *found]


def ask_again(survey: Survey, transport: Transport, earlier: Sequence[Sighting]) -> Callable[[], list[Sighting]]:
    """Begin to try these addresses once more, beside other work. The result gives those that answer now.

    A host that is up answers within a round trip, so the wait is as short as the workstation's own for a silent host.
    """

    def ask() -> list[Sighting]:
        found = ask_nodes(survey, transport, earlier, limits.SILENT_RECHECK)
        return [each for each in found if {each.ssh, each.client, each.peer} & {"open", "refused"}]

    return in_background(ask) if earlier else list


# --- the verdict ---


def with_second_opinion(survey: Survey, sightings: Sequence[Sighting]) -> Survey:
    """Return the survey in which each host without an SSH banner is either unreachable, or alive and not ready."""
    # A host that was late was asked about too, and may have sent its banner since.
    unseen = {node.name for node in survey.nodes if not node.reachable and _kind(node) in _UNGREETED}
    survey = replace(survey, sightings=tuple(each for each in sightings if not each.host or each.host in unseen))
    return replace(survey, nodes=tuple(_judged(survey, node) for node in survey.nodes))


def with_inaccessible(survey: Survey, transport: Transport) -> Survey:
    """Add sightings of the hosts that have answered us, but on which etcd cannot be stopped."""
    hosts = [node.name for node in survey.nodes if not node.accessible and _kind(node) != Unreachable.kind]
    places = of_hosts(survey, [name for name in hosts if sighting_of(survey, name) is None])
    return replace(survey, sightings=(*survey.sightings, *ask_nodes(survey, transport, list(places), limits.PORT)))


def _judged(survey: Survey, node: NodeFacts) -> NodeFacts:
    problem, sighting = node.problem, sighting_of(survey, node.name)
    if problem is None or problem.kind not in (NO_GREETING, Unreachable.kind):
        return node
    if is_alive(contact_of(problem.kind), sighting):
        return replace(node, problem=_alive(survey.fleet, problem, sighting))
    if problem.kind == NO_GREETING:
        message = _("{problem}, and its address is silent for the other nodes", problem=problem.message)
        return replace(node, problem=Problem(Unreachable.kind, message))
    return node


def _alive(fleet: Fleet, problem: Problem, sighting: Sighting | None) -> Problem:
    """Return the problem of a host that is alive, with the evidence and the way to reach it."""
    message, hint = problem.message, problem.hint
    if sighting is None:
        return Problem(NotReady.kind, message, hint)
    if sighting.is_this_cluster:
        message = _("{problem}, but its etcd answers the other nodes", problem=message)
    elif sighting.ssh == "open":
        message = _("{problem}, but its SSH port answers {node}", problem=message, node=sighting.witness)
    elif sighting.etcd_answers or sighting.peer == "refused":
        message = _("{problem}, but its address answers {node}", problem=message, node=sighting.witness)
    if sighting.ssh == "open":
        hint = _(
            "to log in through {node}, set {setting} for each such host in hosts.toml, then run the same command again",
            node=sighting.witness,
            setting=f'gateway = "{as_gateway(fleet, fleet.host(sighting.witness))}"',
        )
    return Problem(NotReady.kind, message, hint)


def as_gateway(fleet: Fleet, host: Host) -> str:
    """Return the value of `gateway` that leads through a host."""
    hop = gateway_of(host.address, host.user or fleet.ssh.user, host.port or fleet.ssh.port)
    return ",".join(filter(None, [host.gateway or fleet.ssh.gateway, hop]))
