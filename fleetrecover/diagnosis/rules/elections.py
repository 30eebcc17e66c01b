"""Why members with intact data have no leader: they are stopped, fail to start, or cannot talk to each other.

None of these causes is in the data, so no advice here offers a reset.
"""

from collections.abc import Callable, Iterator, Sequence
from itertools import combinations

from fleetrecover.cluster.instances import own_container
from fleetrecover.cluster.members import ClusterMember, quorum, voting_members
from fleetrecover.cluster.obstacles import is_error_cause_fixed, is_ignored_by_kubelet, unresolved_exit_error
from fleetrecover.cluster.placement import can_elect_leader, closed_ports_between, find_closed_peer_port
from fleetrecover.cluster.symptoms import has_failed_corruption_check
from fleetrecover.diagnosis.finding import Finding, FindingType, Severity
from fleetrecover.diagnosis.rules.certificates import WRONG_CA
from fleetrecover.diagnosis.rules.reachability import lost_peer_address_finding
from fleetrecover.diagnosis.suggestions import then_recover
from fleetrecover.facts import Certificate, NodeFacts, Survey
from fleetrecover.language import N_, _, join_text, ngettext, pluralize
from fleetrecover.runtime import runtime_of

EXITS = FindingType(
    "etcd-exits",
    Severity.ERROR,
    N_("{node}: etcd exits on intact data: {error}"),
    then_recover(N_("fix that error")),
    waits=True,
    prevents_start=True,
)

NOT_LAUNCHED = EXITS.with_wording(N_("{node}: {launcher} cannot start etcd: {error}"))

_AWAITS_SERVER = EXITS.with_wording(
    N_("{node}: {unit} waits for its join address, which cannot serve without quorum: {error}"),
    then_recover(
        N_(
            "a server that has its data needs no such address. Remove `server:` from {config}, or `--server` from "
            "the unit"
        )
    ),
)


def failed_start_finding(survey: Survey, node: NodeFacts) -> Finding | None:
    """Return the error of the last attempt to start a node's etcd, unless its cause is known to be gone."""
    own = own_container(survey, node)
    if node.launcher is not None and node.launcher.error and not is_error_cause_fixed(node, node.launcher.error):
        return NOT_LAUNCHED.build_finding(node.name, launcher=node.launcher.unit, error=node.launcher.error)
    if own is not None and own.error and not own.is_running and not is_error_cause_fixed(node, own.error):
        return NOT_LAUNCHED.build_finding(
            node.name, launcher=runtime_of(survey.fleet, node.host).name, error=own.error[:400]
        )
    if node.name in survey.same_content and has_failed_corruption_check(node):
        return None  # the plan first stops the member that it differs from
    error = unresolved_exit_error(node)
    if own is not None and own.server is not None and "failed to get CA certs" in error:
        return _AWAITS_SERVER.build_finding(node.name, unit=own.name, error=error, config=own.server.config)
    return EXITS.build_finding(node.name, error=error) if error else None


def describe_why_no_leader(survey: Survey, known: Sequence[ClusterMember], ready: Sequence[str]) -> str:
    """Describe the members on the hosts `ready`, which have intact data and no known error."""
    nodes = [survey.node(name) for name in ready]
    if outdated := [node.name for node in nodes if node.runs_with_old_ca]:
        return _("etcd on {hosts} still runs with a CA that has been replaced", hosts=", ".join(outdated))
    running = [node.name for node in nodes if node.running_containers]
    if can_elect_leader(survey, known, running):
        return _("etcd runs with intact data on {hosts}, but has elected no leader", hosts=", ".join(running))
    down = [node for node in nodes if not node.running_containers]
    if lacking := [node.name for node in down if node.supplied_files]:
        return _("etcd lacks its certificates on {hosts}, although its data is intact", hosts=", ".join(lacking))
    if unattended := [node.name for node in down if node.launcher is not None and node.launcher.state == "stopped"]:
        return _("the kubelet is stopped on {hosts}", hosts=", ".join(unattended))
    if ignored := [node.name for node in down if is_ignored_by_kubelet(node)]:
        return _("the kubelet runs on {hosts}, but has not started etcd", hosts=", ".join(ignored))
    if looping := [node.name for node in down if _is_restarting_without_error(survey, node)]:
        return _("etcd does not stay up on {hosts}, although its data is intact", hosts=", ".join(looping))
    stopped = ngettext(
        "{count} of {voters} has intact data and can simply be started: {ready}",
        "{count} of {voters} have intact data and can simply be started: {ready}",
        len(down),
        count=len(down),
        voters=pluralize(len(voting_members(known)), "voter"),
        ready=", ".join(node.name for node in down),
    )
    if running:
        return _("etcd runs only on {hosts}; {stopped}", hosts=", ".join(running), stopped=stopped)
    return stopped


def _is_restarting_without_error(survey: Survey, node: NodeFacts) -> bool:
    own = own_container(survey, node)
    return own is not None and own.state == "restarting" and not node.last_error


PEERS_BLOCKED = FindingType(
    "peers-blocked",
    Severity.ERROR,
    N_("the members cannot connect to each other at {addresses}"),
    then_recover(
        N_(
            "their data is intact. Check that the hosts still have these addresses, and allow them in the "
            "firewalls and routes between the hosts"
        )
    ),
    check="ports",
    headline=True,
)

_CUT_OFF = PEERS_BLOCKED.with_wording(
    N_("{node} is cut off from {peer}: no connection to {addresses}, which a firewall probably blocks"),
    then_recover(N_("allow {addresses} in the firewalls and routes between the hosts")),
)

DIFFERENT_CAS = WRONG_CA.with_wording(
    N_("the members trust different CAs: {sides}"),
    then_recover(N_("put the same CA in {path} on every host, with certificates that it has issued")),
)

_FOREIGN_ISSUER = DIFFERENT_CAS.with_wording(
    N_("the peer certificate of {hosts} was issued by a different CA than the members trust")
)


def peers_cannot_connect_finding(
    survey: Survey, known: Sequence[ClusterMember], ready: Sequence[str]
) -> Finding | None:
    """Return a finding if the members on the hosts `ready` are a quorum, but too few of them can talk to each other."""
    nodes, needed = [survey.node(name) for name in ready], quorum(len(voting_members(known)))
    if len(nodes) < needed:
        return None
    if _count_most_reachable_votes(survey, nodes, _are_cut_off) < needed:
        if (moved := lost_peer_address_finding(nodes, survey=survey)) is not None:
            return moved
        addresses = set()
        for one, other in combinations(nodes, 2):
            for port in filter(
                None, (find_closed_peer_port(survey, one, other), find_closed_peer_port(survey, other, one))
            ):
                addresses.add(f"{port.address}:{port.port}")
        return PEERS_BLOCKED.build_finding(None, addresses=", ".join(sorted(addresses)))
    if _count_most_reachable_votes(survey, nodes, _have_incompatible_cas) < needed:
        return _ca_mismatch_finding(survey, nodes)
    return None


def cut_off_findings(survey: Survey, node: NodeFacts, peer: NodeFacts | None) -> Iterator[Finding]:
    """Report a host that could not be in one cluster with `peer`, because their peer ports are closed to each other."""
    if peer is not None and not node.is_healthy and (closed := closed_ports_between(survey, node, peer)):
        addresses = ", ".join(f"{each.address}:{each.port}" for each in closed)
        # No rule of a firewall brings back an address that its host has lost.
        moved = lost_peer_address_finding([node], survey=survey) or lost_peer_address_finding([peer], survey=survey)
        yield moved or _CUT_OFF.build_finding(node.name, peer=peer.name, addresses=addresses)


def _count_most_reachable_votes(
    survey: Survey, nodes: Sequence[NodeFacts], are_apart: Callable[[Survey, NodeFacts, NodeFacts], bool]
) -> int:
    votes = {node.name: 1 for node in nodes}
    for one, other in combinations(nodes, 2):
        if not are_apart(survey, one, other):
            votes[one.name] += 1
            votes[other.name] += 1
    return max(votes.values())


def _are_cut_off(survey: Survey, one: NodeFacts, other: NodeFacts) -> bool:
    # A start does no harm, and whatever starts etcd may open its port too.
    return bool(one.running_containers and other.running_containers and closed_ports_between(survey, one, other))


def _configured_peer_certificate(survey: Survey, node: NodeFacts) -> Certificate | None:
    """Return the node's peer certificate, if it and its CA could be read."""
    own = own_container(survey, node)
    if own is None or own.spec is None or own.config is None or not own.config.peer_cert_file:
        return None
    path = runtime_of(survey.fleet, node.host).on_host(own.spec, own.config.peer_cert_file)
    # The entry for clients comes first, and may have the same certificate with another CA.
    found = next((each for each in reversed(node.certificates) if each.path == path), None)
    return found if found is not None and found.authorities else None


def _have_incompatible_cas(survey: Survey, one: NodeFacts, other: NodeFacts) -> bool:
    first, second = _configured_peer_certificate(survey, one), _configured_peer_certificate(survey, other)
    if first is None or second is None:
        return False
    if first.authorities == second.authorities:
        return first.ca_matches is False or second.ca_matches is False
    return set(first.authorities).isdisjoint(second.authorities)


def _ca_mismatch_finding(survey: Survey, nodes: Sequence[NodeFacts]) -> Finding:
    trusting: dict[tuple[str, ...], list[str]] = {}
    foreign, path = [], ""
    for node in nodes:
        certificate = _configured_peer_certificate(survey, node)
        if certificate is None:
            continue
        path = certificate.ca
        trusting.setdefault(certificate.authorities, []).append(node.name)
        if certificate.ca_matches is False:
            foreign.append(node.name)
    if len(trusting) == 1:
        return _FOREIGN_ISSUER.build_finding(None, hosts=", ".join(foreign), path=path)
    sides = [_("{subject} on {hosts}", subject="+".join(keys), hosts=", ".join(on)) for keys, on in trusting.items()]
    return DIFFERENT_CAS.build_finding(None, sides=join_text("; ", sides), path=path)
