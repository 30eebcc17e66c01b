"""Ask the reachable nodes about the members that the workstation cannot log in to. `cluster.declared_dead` judges the answers."""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from datetime import UTC, datetime
from ipaddress import ip_address

from fleetrecover import limits
from fleetrecover.cluster.declared_dead import NO_GREETING, classify_ssh_contact, find_host_sighting, is_member_alive
from fleetrecover.cluster.instances import certificate_paths_on_host, own_container_in_fleet
from fleetrecover.cluster.members import PEER_PORT, addresses_of, host_of_url, map_members_to_hosts, port_of_url
from fleetrecover.errors import RemoteError, Unreachable
from fleetrecover.etcd.membership import Member
from fleetrecover.facts import NodeFacts, Problem, Sighting, Survey
from fleetrecover.inventory.draft import format_gateway
from fleetrecover.language import _
from fleetrecover.model import Fleet, Host, Transport
from fleetrecover.remote import probe_hosts
from fleetrecover.remote.reach import NotReady
from fleetrecover.runtime.identity import Belongs, ClusterIdentity, Listener, belongs_to_cluster
from fleetrecover.shell.evidence import CertificateBytes, probe_tcp_ports, read_certificate_files
from fleetrecover.shell.peer_port import query_port
from fleetrecover.survey.cache import ReadCache
from fleetrecover.survey.reader import NodeReader
from fleetrecover.util.background import start_in_background
lazy from fleetrecover.cluster.certificates import parse_and_check_certificate

_SSH_PORT = 22
_CLIENT_PORT = 2379
_UNGREETED = (NO_GREETING, Unreachable.kind, None)
"""The kinds of problem of a host that has sent no SSH banner. One that is still waited for has none."""


# --- whom to ask about ---


def _list_unseen_member_targets(survey: Survey, *, only_doubtful: bool) -> list[Sighting]:
    """Return the hosts that have sent no SSH banner, or none yet, and the voters that are on no host.

    With `only_doubtful`, return only the hosts for which something accepted the connection.
    """
    kinds = (NO_GREETING,) if only_doubtful else _UNGREETED
    hosts = [node.name for node in survey.nodes if not node.reachable and _problem_kind(node) in kinds]
    return [*_probe_targets_of_hosts(survey, hosts), *(() if only_doubtful else _targets_of_hostless_voters(survey))]


def _problem_kind(node: NodeFacts) -> str | None:
    return node.problem.kind if node.problem is not None else None


def _probe_targets_of_hosts(survey: Survey, names: Sequence[str]) -> Iterator[Sighting]:
    """Yield the address and ports to probe for each host. An address that would lead a node to another machine is left out."""
    members = {host: member for member, host in _list_voters_with_hosts(survey)}
    for host in map(survey.fleet.host, names):
        others = {address for node in survey.nodes if node.name != host.name for address in addresses_of(node)}
        by_peer_url = [_probe_target_of_member(members[host.name])] if host.name in members else []
        places = (*by_peer_url, Sighting(address=host.etcd_address or host.address))
        place = next((each for each in places if each.address not in others and not _is_loopback(each.address)), None)
        if place is None:
            continue
        ssh_port = (host.port or survey.fleet.ssh.port) if place.address == host.address else None
        yield replace(place, host=host.name, ssh_port=ssh_port or _SSH_PORT)


def _targets_of_hostless_voters(survey: Survey) -> Iterator[Sighting]:
    """Yield the address and ports to probe for each voter whose address no host of the inventory has."""
    listed = {address for node in survey.nodes for address in addresses_of(node)}
    places = dict.fromkeys(
        _probe_target_of_member(member) for member, host in _list_voters_with_hosts(survey) if host is None
    )
    return (each for each in places if each.address not in listed and not _is_loopback(each.address))


def _list_voters_with_hosts(survey: Survey) -> Iterator[tuple[Member, str | None]]:
    """Yield the voters with their hosts: those of the members that serve, or else those of every readable WAL."""
    lists = [
        tuple(Member(m.id, m.name, m.peer_urls, m.client_urls, m.is_learner) for m in node.members or ())
        for node in survey.healthy_nodes
    ]
    if not survey.healthy_nodes:
        logs = sorted((node.log for node in survey.nodes if node.log is not None), key=lambda log: log.last)
        lists = [each.members for log in logs for each in (log.configuration, log.configuration_at_end)]
    for members in lists:
        hosts = {each.id: each.host for each in map_members_to_hosts(survey, members, frozenset())}
        for member in members:
            if not member.learner and member.peer_urls and host_of_url(member.peer_urls[0]):
                yield member, hosts[member.id]


def probe_targets_of_members(members: Sequence[Member]) -> list[Sighting]:
    """Return the address and ports to probe for each member."""
    places = [_probe_target_of_member(member) for member in members if member.peer_urls]
    return [each for each in places if each.address and not _is_loopback(each.address)]


def _probe_target_of_member(member: Member) -> Sighting:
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


def probe_targets_from_nodes(
    survey: Survey, transport: Transport, targets: Sequence[Sighting], seconds: float = limits.LEAST_SILENCE
) -> list[Sighting]:
    """Return the clearest answer that a reachable node gets from each place. One that no node could try is left out."""
    if not targets:
        return []

    def probe_from_host(host: Host) -> list[Sighting]:
        reader, witness = NodeReader(host, transport), survey.node(host.name)
        return [
            _identify_listener(survey, reader, witness, each) for each in _probe_target_ports(reader, targets, seconds)
        ]

    answers = probe_hosts([node.host for node in survey.nodes if node.reachable], probe_from_host)
    found = [each for answer in answers.values() if not isinstance(answer, RemoteError) for each in answer]
    by_place = ([each for each in found if each.probe_key == wanted.probe_key] for wanted in targets)
    return [max(several, key=_rank_sighting) for several in by_place if several]


def _rank_sighting(sighting: Sighting) -> tuple[int, ...]:
    """Order the witnesses' answers. One that has reached a port counts for more than one that a filter has stopped."""
    answers = (sighting.ssh, sighting.client, sighting.peer)
    opened, refused, silent = (answers.count(each) for each in ("open", "refused", "silent"))
    return sighting.is_this_cluster, opened, sighting.is_other_cluster, refused, silent


def _probe_target_ports(reader: NodeReader, places: Sequence[Sighting], seconds: float) -> Iterator[Sighting]:
    targets = [
        (each.host, each.address, port)
        for each in places
        for port in (each.ssh_port, each.client_port, each.peer_port)
        if port
    ]
    found = reader.read(probe_tcp_ports(targets, seconds=seconds, no_route="silent"))
    answers = {(each.address, each.port): each.answer for each in found}
    for each in places:
        ssh, client, peer = (
            answers.get((each.address, port), "unknown") for port in (each.ssh_port, each.client_port, each.peer_port)
        )
        if {ssh, client, peer} != {"unknown"}:
            yield replace(each, witness=reader.host.name, ssh=ssh, client=client, peer=peer)


def _identify_listener(survey: Survey, reader: NodeReader, witness: NodeFacts, sighting: Sighting) -> Sighting:
    """Add whether what answers on etcd's ports is this cluster's etcd, as far as the witness can find out."""
    if not sighting.has_open_etcd_port:
        return sighting
    listener, __ = reader.catch_parse_problem(
        "peer-cluster", lambda: _query_listener(survey, reader, witness, sighting)
    )
    ids = frozenset(each.cluster_id for node in survey.nodes for each in (node.log, node.status) if each is not None)
    answer = belongs_to_cluster(listener or Listener(), ClusterIdentity(cluster_ids=ids))
    return replace(sighting, is_this_cluster=answer is Belongs.YES, is_other_cluster=answer is Belongs.NO)


def _query_listener(survey: Survey, reader: NodeReader, witness: NodeFacts, sighting: Sighting) -> Listener:
    """Query the peer port, or else the client port, with the witness's own certificate for that port."""
    own = own_container_in_fleet(survey.fleet, witness)
    if own is None or own.config is None:
        return Listener()
    config = own.config
    if sighting.peer == "open":
        port, path, urls = sighting.peer_port, "/members", config.listen_peer_urls
        names = (config.peer_cert_file, config.peer_key_file, config.peer_ca_file)
    else:
        port, path, urls = sighting.client_port, "/version", config.listen_client_urls
        names = (config.cert_file, config.key_file, config.ca_file)
    files = certificate_paths_on_host(survey.fleet, witness.host, own, *names)
    query = query_port(sighting.address, port, path, files, needs_tls=any(url.startswith("https") for url in urls))
    own_files = read_certificate_files([files] if files.cert else [])
    try:
        reader.prefetch([query, own_files])
        reply, ours = reader.read(query), reader.read(own_files)
    except RemoteError:
        return Listener()
    # A hung etcd is mute too, but it has its peer port open. A filter may hide that port.
    is_no_etcd = reply.is_other_program and sighting.peer == "refused"
    return Listener(
        cluster_id=reply.cluster_id,
        is_signed_by_our_ca=_is_signed_by_our_ca(reply.certificates, ours[0]) if ours else None,
        is_etcd=False if is_no_etcd else None,
    )


def _is_signed_by_our_ca(theirs: bytes, ours: CertificateBytes) -> bool | None:
    """Return whether the witness's CA has signed a certificate; None unless it has signed the witness's own."""
    now = datetime.now(UTC)
    if not theirs or not parse_and_check_certificate(ours, now).ca_matches:
        return None
    return parse_and_check_certificate(replace(ours, cert=theirs), now).ca_matches


def probe_unseen_members(
    survey: Survey, transport: Transport, cache: ReadCache, *, only_doubtful: bool
) -> list[Sighting]:
    """Ask the nodes to probe the members that the survey has not seen.

    A command waits for a silent address only once: see `start_reprobing_silent`.
    """
    places = _list_unseen_member_targets(survey, only_doubtful=only_doubtful)
    known = [cache.silent[each.probe_key] for each in places if each.probe_key in cache.silent]
    found = probe_targets_from_nodes(survey, transport, [each for each in places if each.probe_key not in cache.silent])
    cache.silent |= {each.probe_key: each for each in found if each.is_silent}
    return [*known, *found]


def start_reprobing_silent(
    survey: Survey, transport: Transport, earlier: Sequence[Sighting]
) -> Callable[[], list[Sighting]]:
    """Begin to try these addresses once more, beside other work. The result gives those that answer now.

    A host that is up answers within a round trip, so the wait is as short as the workstation's own for a silent host.
    """

    def find_responding() -> list[Sighting]:
        found = probe_targets_from_nodes(survey, transport, earlier, limits.SILENT_RECHECK)
        return [each for each in found if {each.ssh, each.client, each.peer} & {"open", "refused"}]

    return start_in_background(find_responding) if earlier else list


# --- the verdict ---


def with_peer_sightings(survey: Survey, sightings: Sequence[Sighting]) -> Survey:
    """Return the survey in which each host without an SSH banner is either unreachable, or alive and not ready."""
    # A host that was late was asked about too, and may have sent its banner since.
    unseen = {node.name for node in survey.nodes if not node.reachable and _problem_kind(node) in _UNGREETED}
    survey = replace(survey, sightings=tuple(each for each in sightings if not each.host or each.host in unseen))
    return replace(survey, nodes=tuple(_reclassify_unreachable_node(survey, node) for node in survey.nodes))


def probe_inaccessible_hosts(survey: Survey, transport: Transport) -> Survey:
    """Add sightings of the hosts that have answered us, but on which etcd cannot be stopped."""
    hosts = [node.name for node in survey.nodes if not node.is_accessible and _problem_kind(node) != Unreachable.kind]
    places = _probe_targets_of_hosts(survey, [name for name in hosts if find_host_sighting(survey, name) is None])
    return replace(
        survey, sightings=(*survey.sightings, *probe_targets_from_nodes(survey, transport, list(places), limits.PORT))
    )


def _reclassify_unreachable_node(survey: Survey, node: NodeFacts) -> NodeFacts:
    problem, sighting = node.problem, find_host_sighting(survey, node.name)
    if problem is None or problem.kind not in (NO_GREETING, Unreachable.kind):
        return node
    if is_member_alive(classify_ssh_contact(problem.kind), sighting):
        return replace(node, problem=_problem_of_live_host(survey.fleet, problem, sighting))
    if problem.kind == NO_GREETING:
        message = _("{problem}, and its address is silent for the other nodes", problem=problem.message)
        return replace(node, problem=Problem(Unreachable.kind, message))
    return node


def _problem_of_live_host(fleet: Fleet, problem: Problem, sighting: Sighting | None) -> Problem:
    """Return the problem of a host that is alive, with the evidence and the way to reach it."""
    message, hint = problem.message, problem.hint
    if sighting is None:
        return Problem(NotReady.kind, message, hint)
    if sighting.is_this_cluster:
        message = _("{problem}, but its etcd answers the other nodes", problem=message)
    elif sighting.ssh == "open":
        message = _("{problem}, but its SSH port answers {node}", problem=message, node=sighting.witness)
    elif sighting.has_open_etcd_port or sighting.peer == "refused":
        message = _("{problem}, but its address answers {node}", problem=message, node=sighting.witness)
    if sighting.ssh == "open":
        hint = _(
            "to log in through {node}, set {setting} for each such host in hosts.toml, then run the same command again",
            node=sighting.witness,
            setting=f'gateway = "{format_gateway_setting(fleet, fleet.host(sighting.witness))}"',
        )
    return Problem(NotReady.kind, message, hint)


def format_gateway_setting(fleet: Fleet, host: Host) -> str:
    """Return the value of `gateway` that leads through a host."""
    hop = format_gateway(host.address, host.user or fleet.ssh.user, host.port or fleet.ssh.port)
    return ",".join(filter(None, [host.gateway or fleet.ssh.gateway, hop]))
