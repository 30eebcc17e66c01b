"""Resolve the arguments of `--dead` to hosts or to members without a host, and decide whether those are alive.

`--dead` is for hosts that are switched off for good. A host that responds can be stopped and read, so its log counts.
Trusting the flag over the host could discard the best log.
"""

from collections.abc import Iterable, Iterator
from dataclasses import replace
from enum import Enum, auto

from fleetrecover.cluster.histories import is_data_given_up
from fleetrecover.cluster.members import ClusterMember, member_id_of, members_of_configuration, members_of_live_list
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.cluster.replica import find_rebootstrapped_hosts, have_diverged
from fleetrecover.etcd.membership import hex_id
from fleetrecover.facts import NodeFacts, Sighting, Survey

SSH_RESPONDED = frozenset({"host-key", "login", "sudo", "no-program", "not-ready", "unknown"})
"""Kinds of problems that prove a host is switched on, because it answered. `remote.reach` decides on "not-ready"."""

NO_GREETING = "no-greeting"
"""The kind of a problem: something on the way to the host accepted the connection or sent data, but no SSH server greeted."""


class Contact(Enum):
    """What the workstation has got from a member's host."""

    ANSWER = auto()  # an SSH greeting, or a refusal from the host's own address
    NO_GREETING = auto()
    SILENCE = auto()
    NOT_LISTED = auto()  # the inventory lacks the host, so another machine may have its address by now


def resolve_dead_arguments(survey: Survey, options: RecoverOptions) -> RecoverOptions:
    """Return the options with `dead` resolved to host names, and to hexadecimal ids for members without a host.

    An argument is a host name, else a member name, else a member id, else a host's address. Unknown ones are kept for
    the caller to refuse. The function is idempotent.

    A run may give a dead member's name to a new member. So that the same command can be repeated, an argument keeps the
    meaning that it had when the run started: while the run is open, and afterwards if it names no member or a host that
    responds.
    """
    hosts = {node.name for node in survey.nodes}
    words = options.dead - hosts - {member for _, member in options.meant}
    if not words:
        return options
    # The side that `--survivor` gives up may have the same member ids on other hosts.
    chosen = [node.log.configuration_at_end for node in survey.nodes if node.name == options.survivor and node.log]
    known = (
        *(member for each in chosen for member in members_of_configuration(survey, each)),
        *_list_all_known_members(survey),
    )
    found = {
        word: _resolve_dead_argument(survey, word, known, options.survivor) or _find_host_by_address(survey, word)
        for word in words
    }
    members = {(word, to) for word, to in found.items() if to is not None}
    dead = frozenset(found.get(word) or word for word in options.dead)
    spelt = frozenset((word, to) for word, to in found.items() if to is not None)
    return replace(options, dead=dead, meant=options.meant | members, spelt=options.spelt | spelt)


def _resolve_dead_argument(
    survey: Survey, argument: str, known: Iterable[ClusterMember], survivor: str | None
) -> str | None:
    """Return the host or member id that an argument names; None if it is unknown."""
    under_way = dict(_recorded_dead_resolutions(survey, finished=False))
    if argument in under_way:
        return under_way[argument]
    # A member that never started has an empty name.
    by_name = _find_member_by_name(survey, argument) if argument else None
    member = by_name or next((member for member in known if member.id == _parse_hex_id_or_none(argument)), None)
    if member is not None and by_name is None and _has_foreign_data_on_host(survey, member, survivor):
        return hex_id(member.id)
    if member is None or (member.host is not None and ssh_responds(survey.node(member.host))):
        past = dict(_recorded_dead_resolutions(survey, finished=True)).get(argument)
        if past and (member is None or _parse_hex_id_or_none(past) != member.id):  # else its disk has come back
            return past
        return None if member is None else member.host
    return member.host or hex_id(member.id)


def _find_host_by_address(survey: Survey, address: str) -> str | None:
    """Return the host that the inventory gives this address; None unless there is exactly one."""
    hosts = [node.name for node in survey.nodes if address in (node.host.address, node.host.etcd_address)]
    return hosts[0] if len(hosts) == 1 else None


def _has_foreign_data_on_host(survey: Survey, member: ClusterMember, survivor: str | None) -> bool:
    """Return whether the member's host has another member's data, or data that `--survivor` gives up.

    After a disk was cloned or swapped, such a member may have no host once a side is given up. The advice then names it by
    its id, which must not resolve to that host.
    """
    if member.host is None:
        return False
    host = survey.node(member.host)
    given_up = any(node.name == survivor and have_diverged(host, node) for node in survey.nodes)
    return given_up or member_id_of(host) not in (None, member.id)


def _find_member_by_name(survey: Survey, name: str) -> ClusterMember | None:
    """Return the member of that name in the most trusted membership; of two, the one whose host does not respond.

    Two can share a name when a member's disk was copied to another host.
    """
    for row in _list_memberships_by_trust(survey):
        found = [member for member in row if member.name == name]
        if found:
            return min(found, key=lambda member: member.host is not None and ssh_responds(survey.node(member.host)))
    return None


def dead_argument_for(survey: Survey, cluster_member: ClusterMember) -> str:
    """Return the `--dead` argument for a member: its host's name, else its own name if that is unambiguous, else its id."""
    if cluster_member.host is not None:
        return cluster_member.host
    if any(map(is_data_given_up, survey.nodes)):
        return hex_id(cluster_member.id)  # the name may mean another member in the data that is given up
    hosts = {node.name for node in survey.nodes}
    named = {(other.id, other.host) for other in _list_all_known_members(survey) if other.name == cluster_member.name}
    alone = all(member == cluster_member.id or host is None for member, host in named)
    meant = _find_member_by_name(survey, cluster_member.name)
    mine = meant is None or meant.id == cluster_member.id
    return (
        cluster_member.name
        if cluster_member.name and cluster_member.name not in hosts and alone and mine
        else hex_id(cluster_member.id)
    )


def _recorded_dead_resolutions(survey: Survey, *, finished: bool) -> Iterator[tuple[str, str]]:
    """Yield what arguments meant when runs started: finished runs if `finished`, else open ones. Undone runs are skipped."""
    for node in survey.nodes:
        for run_dir in sorted(node.run_dirs, key=lambda run_dir: run_dir.run):
            if run_dir.manifest is not None and not run_dir.undone and run_dir.finished == finished:
                yield from run_dir.manifest.meant


def _parse_hex_id_or_none(word: str) -> int | None:
    try:
        return int(word, 16)
    except ValueError:
        return None


def _list_all_known_members(survey: Survey) -> Iterator[ClusterMember]:
    """Yield every member that any node knows."""
    return (member for row in _list_memberships_by_trust(survey) for member in row)


def _list_memberships_by_trust(survey: Survey) -> Iterator[tuple[ClusterMember, ...]]:
    """Yield every known membership, most trusted first: member lists, then logs from the furthest one down."""
    # A rebootstrapped cluster reuses the old member names, possibly for other hosts.
    bootstrapped = find_rebootstrapped_hosts(survey)
    for node in sorted(survey.nodes, key=lambda node: not node.is_healthy):
        if node.members:
            yield members_of_live_list(survey, node.members)
    logs = [node.log for node in survey.nodes if node.log is not None and node.name not in bootstrapped]
    for log in sorted(logs, key=lambda log: (log.last, log.commit), reverse=True):
        yield members_of_configuration(survey, log.configuration_at_end)
        yield members_of_configuration(survey, log.configuration)


def classify_ssh_contact(problem_kind: str) -> Contact:
    """Return what a connection that failed with this kind of problem has shown."""
    if problem_kind in SSH_RESPONDED:
        return Contact.ANSWER
    return Contact.NO_GREETING if problem_kind == NO_GREETING else Contact.SILENCE


def is_member_alive(contact: Contact, sighting: Sighting | None) -> bool:
    """Return whether the member counts as alive. `sighting` is None if no node could be asked.

    Only a member that is not alive may be declared dead. The workstation's view can be wrong both ways: a tunnel
    accepts a connection for a host that is gone, and a firewall hides a host whose etcd still serves. So the reachable
    nodes try the member's address too.
    """
    # A node that is cut off finds every address silent, so it cannot overrule an answer.
    if contact is Contact.ANSWER:
        return True
    if sighting is None:
        return contact is Contact.NO_GREETING
    if contact is Contact.NOT_LISTED:
        return sighting.has_open_etcd_port and not sighting.is_other_cluster
    # A firewall between the nodes may refuse SSH for a dead host too, but it has to pass the peer port.
    if sighting.has_open_etcd_port or sighting.ssh == "open" or sighting.peer == "refused":
        return True
    return contact is Contact.NO_GREETING and not sighting.is_silent


def find_host_sighting(survey: Survey, host: str) -> Sighting | None:
    """Return what a node got from an inventory host; None if none was asked."""
    return next((each for each in survey.sightings if each.host == host), None)


def ssh_responds(node: NodeFacts) -> bool:
    """Return whether the host is alive, even if no command could be run there. The survey has applied `is_member_alive`."""
    return node.reachable or (node.problem is not None and node.problem.kind in SSH_RESPONDED)


def find_responding_dead_hosts(survey: Survey, options: RecoverOptions) -> tuple[NodeFacts, ...]:
    """Return the hosts that were declared dead but respond."""
    dead = resolve_dead_arguments(survey, options).dead
    return tuple(node for node in survey.nodes if node.name in dead and ssh_responds(node))


def disconnected_members_outside_inventory(survey: Survey) -> dict[int, Sighting]:
    """Return the members without a host at whose addresses the nodes have found no etcd of this cluster, by their IDs."""
    alive = live_members_outside_inventory(survey)
    return {each.member_id: each for each in survey.sightings if not each.host and each.member_id not in alive}


def live_members_outside_inventory(survey: Survey) -> dict[int, Sighting]:
    """Return the members that are or may be alive on hosts which the inventory lacks, by their IDs."""
    return {
        each.member_id: each for each in survey.sightings if not each.host and is_member_alive(Contact.NOT_LISTED, each)
    }
