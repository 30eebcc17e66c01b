"""Choose a member to campaign right after start-up, so that the cluster does not wait for an election timeout."""

from collections.abc import Collection, Sequence
from dataclasses import replace
from urllib.parse import urlsplit

from fleetrecover.cluster.instances import certificate_paths_on_host, own_container_in_fleet
from fleetrecover.cluster.members import members_of_configuration, quorum, voting_members
from fleetrecover.cluster.versions import data_version_of_node
from fleetrecover.etcd.log import Position
from fleetrecover.etcd.membership import compute_cluster_id, compute_member_id
from fleetrecover.etcd.messages import ANY_TERM
from fleetrecover.facts import NodeFacts, Survey
from fleetrecover.shell.election import ElectionCandidate
from fleetrecover.shell.evidence import CertificateFiles

HOST_NETWORKS = ("", "host")
"""Networks in which the host can see its etcd's connections."""
_FEW_VOTERS = 3
_COUNTS_VOTES_SINCE = (3, 5)


def build_election_candidate(
    survey: Survey, node: NodeFacts, term: int, hosts: Collection[str], *, removed: Collection[int] = ()
) -> ElectionCandidate | None:
    """Return the node's member as a candidate that starts in `term` together with the other `hosts`.

    Return None if it has to wait for its own timeout: it has no peers, or its peer port or TLS files are not usable
    from the host, or its etcd may miscount the votes. `removed` are the ids of the members that a reseed removes.
    """
    itself, log = build_sole_voter_candidate(survey, node), node.log
    if itself is None or log is None:
        return None
    voters = set(log.configuration_at_end.voters) - set(removed)
    # An older etcd campaigns while it still replays changes of membership, and then wins with two votes of five.
    # test_no_election_is_triggered_among_more_than_three_voters_before_3_5
    if len(voters) > _FEW_VOTERS and data_version_of_node(node) < _COUNTS_VOTES_SINCE:
        return None
    known = members_of_configuration(survey, log.configuration_at_end)
    started = {member.host: member for member in known if member.host in hosts}
    mine, others = started.pop(node.name, None), list(started.values())
    if mine is None or mine.learner or not others:
        return None
    url, *urls = (next(iter(member.peer_urls), "") for member in (mine, *others))
    ports = {_tls_port(each) for each in urls}
    if not _tls_port(url) or 0 in ports:
        return None
    votes = min(len(others), quorum(len(voting_members(known))) - 1)  # beside its own; whoever is late follows
    sender = min(member.id for member in others)
    return replace(
        itself, url=url, member_id=mine.id, sender=sender, term=term, votes=votes, ports=tuple(sorted(ports))
    )


def build_restored_candidate(
    survey: Survey, node: NodeFacts, peer_urls: Sequence[Sequence[str]], token: str, size: int
) -> ElectionCandidate | None:
    """Return the node's member in a cluster that is restored with these members' URLs and `size` bytes, or None as above."""
    endpoint = peer_url_and_tls_files(survey, node)
    if endpoint is None or not 1 < len(peer_urls) <= _FEW_VOTERS:
        return None
    url, files = endpoint
    ids = {urls[0]: compute_member_id(urls, token) for urls in peer_urls}
    ports = {_tls_port(each) for each in ids}
    if url not in ids or len(ids) < len(peer_urls) or 0 in ports:
        return None
    return ElectionCandidate(
        url=url,
        member_id=ids[url],
        sender=min(set(ids.values()) - {ids[url]}),
        cluster_id=compute_cluster_id(list(ids.values())),
        term=1,  # etcd's restore writes it. A member that has seen an election since then ignores the message.
        votes=quorum(len(ids)) - 1,
        ports=tuple(sorted(ports)),
        files=files,
        size=size,
    )


def build_sole_voter_candidate(survey: Survey, node: NodeFacts) -> ElectionCandidate | None:
    """Return the node's member as the only voter, in any term; None if an election cannot be triggered."""
    endpoint, log = peer_url_and_tls_files(survey, node), node.log
    if endpoint is None or log is None:
        return None
    (url, files), size = endpoint, node.db.size if node.db is not None else 0
    return ElectionCandidate(
        url=url,
        member_id=log.node_id,
        sender=log.node_id,
        cluster_id=log.cluster_id,
        term=ANY_TERM,
        votes=0,
        ports=(_tls_port(url),),
        files=files,
        size=size,
    )


def peer_url_and_tls_files(survey: Survey, node: NodeFacts) -> tuple[str, CertificateFiles] | None:
    """Return the node's peer URL and peer TLS files; None unless both can be used from its host.

    The URL comes from its definition, because the peer URL in its WAL may be another host's.
    """
    own = own_container_in_fleet(survey.fleet, node)
    if own is None or own.config is None or own.network not in HOST_NETWORKS:
        return None
    config = own.config
    named = (config.peer_cert_file, config.peer_key_file, config.peer_ca_file)
    files = certificate_paths_on_host(survey.fleet, node.host, own, *named)
    url = next(iter(config.advertise_peer_urls), "")
    return (url, files) if files.cert and files.key and files.ca and _tls_port(url) else None


def find_most_up_to_date_node(survey: Survey, hosts: Collection[str]) -> NodeFacts:
    """Return the host with the most up-to-date log. Raft allows every voter to vote for it."""
    return max(map(survey.node, hosts), key=lambda node: node.log.last if node.log is not None else Position(0, 0))


def _tls_port(url: str) -> int:
    """Return the port of an https URL; 0 for another scheme or a missing port."""
    try:
        found = urlsplit(url)
        return found.port or 0 if found.scheme == "https" else 0
    except ValueError:
        return 0
