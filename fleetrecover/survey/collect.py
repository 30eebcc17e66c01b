"""Take a survey: run every probe on all nodes in parallel. Read-only; an unreachable node is a row, not an error.

Each node is read in three rounds: its identity and containers; its data directory and etcd status; and only those WAL
segments and database pages that are needed to assess its log.
"""

import time
from collections.abc import Callable, Iterable, Mapping, Sequence, Set
from contextlib import AbstractContextManager, nullcontext
from dataclasses import replace
from functools import partial
from itertools import combinations

from fleetrecover import limits
from fleetrecover.cluster.host_names import with_local_host_names
from fleetrecover.cluster.instances import derive_instance_from_peer, own_container_in_fleet
from fleetrecover.cluster.interrupted import resolve_open_undos
from fleetrecover.cluster.leaders import unhealthy_nodes_with_leader
from fleetrecover.cluster.members import peer_addresses
from fleetrecover.cluster.placement import closed_ports_between
from fleetrecover.cluster.replica import Replica
from fleetrecover.errors import OddAnswer, RemoteError, TooMuch
from fleetrecover.etcd import wal
from fleetrecover.facts import (
    AWAITS_QUORUM,
    NodeFacts,
    Problem,
    Survey,
)
from fleetrecover.language import _
from fleetrecover.model import Fleet, Host, ReportingTransport, Transport
from fleetrecover.remote import probe_hosts
from fleetrecover.remote.fanout import Lookout
from fleetrecover.survey.addresses import discover_etcd_addresses
from fleetrecover.survey.binaries import read_binaries
from fleetrecover.survey.cache import ReadCache
from fleetrecover.survey.causes import cause_probes_to_prefetch, collect_databases_if_no_wal, collect_failure_causes
from fleetrecover.survey.etcd_users import collect_etcd_users
from fleetrecover.survey.node import (
    cert_port_supervisor_probes,
    collect_data_users,
    collect_host_environment,
    data_users_probes,
    infer_data_and_wal_dirs,
    probes_to_prefetch,
    read_instances,
    read_member,
)
from fleetrecover.survey.other_clusters import drop_foreign_supervisors, read_cluster_identities, with_own_instances
from fleetrecover.survey.prerequisites import (
    collect_prerequisites,
    find_certificate_donors,
    prerequisite_probes,
    probe_instance_prerequisites,
)
from fleetrecover.survey.reader import NodeReader
from fleetrecover.survey.second_opinion import probe_unseen_members, start_reprobing_silent, with_peer_sightings
from fleetrecover.survey.status import (
    collect_etcd_status,
    find_running_etcd,
    status_probe,
)
from fleetrecover.survey.symptoms import collect_symptoms, notable_log_lines_probe
from fleetrecover.survey.without_etcd import drop_servers_without_etcd
from fleetrecover.util.background import start_in_background
from fleetrecover.util.clock import utc_now_iso
from fleetrecover.util.timestamps import parse_iso_timestamp
lazy from fleetrecover.survivor.evidence import may_be_electing

REREADS = 4
"""The maximum number of rounds in which logs that were read too early are read again."""


def take_survey(
    fleet: Fleet,
    transport: Transport,
    *,
    logs: bool = True,
    sleep: Callable[[float], None] = time.sleep,
    clock: Callable[[], float] = time.monotonic,
    cache: ReadCache | None = None,
) -> Survey:
    """Survey all nodes in parallel. Without `logs`, skip the WAL and database, which a live cluster's health does not
    need.

    Members that may be electing a leader are queried again for a few election timeouts. Data that is in `cache` and
    has not changed is not read again. The hosts that answer are surveyed while the others are waited for, and the
    survey starts over if one of those answers too.
    """
    cache = cache or ReadCache()
    lookout: Lookout[NodeFacts] = Lookout()

    def read_nodes() -> Survey:
        return _read_nodes_and_cross_check(fleet, transport, logs, cache, lookout)

    def read_after_election() -> Survey:
        return _survey_after_election(read_nodes, transport, sleep, clock) if logs else read_nodes()

    outdated, cache.outdated = cache.outdated, None
    answering = (
        start_reprobing_silent(outdated, transport, list(cache.silent.values())) if outdated is not None else list
    )
    survey = read_after_election()
    for each in answering():
        del cache.silent[each.probe_key]
    meanwhile = cache.hooks.while_waiting if lookout.has_late_hosts else None
    finish = start_in_background(partial(meanwhile, survey)) if meanwhile is not None else list
    # This runs while the late hosts are waited for.
    sightings = probe_unseen_members(survey, transport, cache, only_doubtful=not logs)
    late = {
        name: _facts_from_probe_result(fleet.host(name), found, None)
        for name, found in lookout.await_late_hosts().items()
    }
    finish()
    # A member that still named a lost leader has had the time to notice.
    if any(node.reachable for node in late.values()) or (late and unhealthy_nodes_with_leader(survey)):
        survey = read_after_election()
        sightings = probe_unseen_members(survey, transport, cache, only_doubtful=not logs)
    else:
        nodes = (replace(node, problem=late[node.name].problem) if node.name in late else node for node in survey.nodes)
        survey = replace(survey, nodes=tuple(nodes))
    if late and not logs:
        sightings = probe_unseen_members(survey, transport, cache, only_doubtful=True)
    return with_peer_sightings(survey, sightings)


def _survey_after_election(
    read: Callable[[], Survey], transport: Transport, sleep: Callable[[float], None], clock: Callable[[], float]
) -> Survey:
    """Return the survey that `read` takes, once members that may be electing a leader have had the time for it."""
    began = time.time()
    survey = read()
    if not survey.healthy_nodes and any(map(_has_read_timed_out, survey.nodes)):
        # A member names its leader before the read. If the quorum was only just lost, it has noticed by now.
        survey = read()
    survey = _reread_if_written_meanwhile(survey, read, began)
    electing = may_be_electing(survey)
    young = frozenset() if electing else find_just_started_nodes(survey)
    if not electing and not young:
        return survey
    elections = [c.config.election for n in survey.nodes for c in n.containers if c.config is not None]
    longest = limits.JUST_STARTED if young else limits.LONGEST_ELECTIONS
    most = min(longest, limits.ELECTIONS * max(elections, default=1000) / 1000 + 1)
    deadline = clock() + most
    given = young or {node.name for node in survey.nodes if find_running_etcd(survey.fleet, node)}
    with _report_election_wait(transport, sorted(given), most):
        while clock() < deadline:
            sleep(limits.ELECTION_PAUSE)
            survey = _refresh_etcd_status(survey, transport, young or None)
            if all(survey.node(name).is_healthy for name in young) and survey.healthy_nodes:
                break
        else:
            waited_for = [survey.node(name) for name in given]
            # The ports were probed before the wait, when an etcd that now listens may still have been starting.
            seem_cut_off = any(closed_ports_between(survey, *pair) for pair in combinations(waited_for, 2))
            if not seem_cut_off and not any(map(_may_have_exited, waited_for)):
                return survey
    began = time.time()
    return _reread_if_written_meanwhile(read(), read, began)


def _reread_if_written_meanwhile(survey: Survey, read: Callable[[], Survey], began: float) -> Survey:
    """Return the survey, or a new one if a member may have written between the reads of its WAL and its database."""
    if not any(_may_have_written_between_reads(node, began) for node in survey.nodes):
        return survey
    later = read()
    return replace(later, nodes=tuple(_mark_if_writing(node, survey.node(node.name)) for node in later.nodes))


def _read_nodes_and_cross_check(
    fleet: Fleet, transport: Transport, logs: bool, cache: ReadCache, lookout: Lookout[NodeFacts]
) -> Survey:
    """Read every node, and then what depends on the facts of the others."""
    survey = _read_all_nodes(fleet, transport, logs, cache, lookout)
    survey = collect_etcd_users(discover_etcd_addresses(survey, transport), transport)
    if not logs:
        return survey
    survey = collect_databases_if_no_wal(survey, transport)
    return find_certificate_donors(_probe_hosts_without_instance(survey, transport), transport)


def _has_read_timed_out(node: NodeFacts) -> bool:
    """Return whether a member named a leader, and then did not answer a linearizable read in time."""
    return node.status is not None and "deadline exceeded" in (node.status.problem or "")


def _may_have_written_between_reads(node: NodeFacts, since: float) -> bool:
    """Return whether an unhealthy member may have written between the reads of its WAL and its database.

    It may have just started, or received entries that a partition had delayed. That looks like a WAL that has lost
    entries, for which the advice is a restore.
    """
    on_its_clock = since + (node.clock_offset or 0.0) - limits.JUST_STARTED
    has_written = any(file.mtime >= on_its_clock for file in node.signs)
    return has_written and Replica.from_node(node).has_lost_wal_entries


def _mark_if_writing(node: NodeFacts, earlier: NodeFacts) -> NodeFacts:
    """Mark a database that is ahead of its WAL again as being written, if the WAL has reached its earlier index since."""
    now, before = Replica.from_node(node), Replica.from_node(earlier)
    if node.db is None or not (now.has_lost_wal_entries and before.has_lost_wal_entries):
        return node
    has_caught_up = (now.last or 0) >= (before.applied or 0)
    return replace(node, db=replace(node.db, stable=False)) if has_caught_up else node


def _may_have_exited(node: NodeFacts) -> bool:
    """Return whether an etcd that was seen running does not respond. In a crash loop, it ran only for a moment."""
    awaits_quorum = node.status_problem is not None and node.status_problem.kind == AWAITS_QUORUM
    return node.status is None and not awaits_quorum


def _report_election_wait(
    transport: Transport, names: Sequence[str], max_seconds: float
) -> AbstractContextManager[None]:
    """Return a context that reports the wait for an election, if the transport can report."""
    if isinstance(transport, ReportingTransport):
        return transport.pausing(names, _("etcd has no leader yet: waiting for an election"), max_seconds)
    return nullcontext()


def find_just_started_nodes(survey: Survey) -> frozenset[str]:
    """Return the unhealthy nodes of a live cluster whose etcd has only just started, and may just need more time.

    A crash-looping etcd is not waited for twice, because its runtime restarts it with a growing delay.
    """
    if not survey.healthy_nodes:
        return frozenset()

    taken = parse_iso_timestamp(survey.taken_at) or 0.0

    def has_just_started(node: NodeFacts) -> bool:
        instance = find_running_etcd(survey.fleet, node)
        began = parse_iso_timestamp(instance.started_at) if instance is not None else None
        return (
            not node.is_healthy
            and began is not None
            and taken + (node.clock_offset or 0.0) - began < limits.JUST_STARTED
        )

    return frozenset(node.name for node in survey.nodes if has_just_started(node))


def _refresh_etcd_status(survey: Survey, transport: Transport, only: Set[str] | None = None) -> Survey:
    """Query the status of every running etcd again, or of those in `only`. All other facts are kept."""
    fleet = survey.fleet

    def query_status(host: Host) -> NodeFacts:
        node, reader = survey.node(host.name), NodeReader(host, transport)
        asked = status_probe(fleet, node)
        return collect_etcd_status(fleet, reader, node, asked, reader.run_batch([asked])[0]) if asked else node

    runs = [
        node.host for node in survey.nodes if find_running_etcd(fleet, node) and (only is None or node.name in only)
    ]
    found = probe_hosts(runs, query_status)
    fresh = {name: node for name, node in found.items() if isinstance(node, NodeFacts)}
    return replace(survey, nodes=tuple(fresh.get(node.name, node) for node in survey.nodes))


def _read_all_nodes(
    fleet: Fleet, transport: Transport, logs: bool, cache: ReadCache, lookout: Lookout[NodeFacts]
) -> Survey:
    readers = {
        host.name: NodeReader(host, transport, policy=cache.hints.awaited.get(host.name)) for host in fleet.hosts
    }

    def read_node_instances(host: Host) -> NodeFacts:
        node = read_instances(fleet, readers[host.name], cache)
        if cache.hooks.on_instances is not None:
            cache.hooks.on_instances(node)
        return node

    first = lookout.probe_without_late_hosts(fleet.hosts, read_node_instances)
    listed = {name: node for name, node in first.items() if isinstance(node, NodeFacts)}
    identities = read_cluster_identities(fleet, list(listed.values()), readers)
    identified_nodes = {
        name: with_own_instances(node, node.containers, identities[name]) for name, node in listed.items()
    }
    configured_dirs = {name: _data_and_wal_dirs(fleet, node) for name, node in identified_nodes.items()}
    dirs_of_peer = next(filter(None, configured_dirs.values()), None)

    peers = peer_addresses(identified_nodes.values())

    def read_node_details(host: Host) -> NodeFacts:
        node = identified_nodes[host.name]
        reader = readers.pop(host.name, None)
        if reader is None:  # a node that is read again gets a new reader, without cached results
            reader = NodeReader(host, transport)
        known_dirs = configured_dirs[node.name] or cache.hints.data_dirs.get(node.name)
        places = known_dirs or infer_data_and_wal_dirs(fleet, node, dirs_of_peer)

        def read_own_member(cache: ReadCache | None) -> NodeFacts:
            member = read_member(fleet, reader, node, places, cache)
            # Only now are the runs beside the data known, and with them the containers that they have made.
            return with_own_instances(member, listed[host.name].containers, identities[host.name])

        if logs:
            soon = (
                *cache.change_detection_probes(node.name),
                *cert_port_supervisor_probes(fleet, node, peers),
                *cause_probes_to_prefetch(fleet, node),
                *filter(None, [notable_log_lines_probe(fleet, node)]),
                *prerequisite_probes(fleet, host, own_container_in_fleet(fleet, node)).values(),
                *data_users_probes(fleet, node, places),
            )
            reader.prefetch([*soon, *probes_to_prefetch(fleet, node, places)])
            seen = collect_host_environment(fleet, reader, read_own_member(cache), peers)
            seen = collect_failure_causes(
                fleet, reader, collect_prerequisites(fleet, reader, seen, own_container_in_fleet(fleet, node))
            )
            seen = drop_foreign_supervisors(fleet, reader, seen, identities[host.name])
            seen = collect_data_users(fleet, reader, collect_symptoms(fleet, reader, seen), places)
        else:
            reader.prefetch(probes_to_prefetch(fleet, node, places))
            seen = read_own_member(None)
        return seen

    second = probe_hosts([host for host in fleet.hosts if host.name in identified_nodes], read_node_details)
    seen = {name: node for name, node in second.items() if isinstance(node, NodeFacts)}
    if logs:
        second |= reread_lagging_nodes(
            fleet,
            seen,
            lambda early: probe_hosts([host for host in fleet.hosts if host.name in early], read_node_details),
        )
    nodes = [
        _facts_from_probe_result(host, second.get(host.name, first.get(host.name)), identified_nodes.get(host.name))
        for host in fleet.hosts
    ]
    survey = Survey(fleet, tuple(nodes), utc_now_iso(), binaries=read_binaries(fleet.etcd.binaries))
    survey = resolve_open_undos(with_local_host_names(survey))
    return drop_servers_without_etcd(survey, transport, is_for_restore=cache.hints.is_for_restore)


def reread_lagging_nodes(
    fleet: Fleet,
    seen: Mapping[str, NodeFacts],
    read: Callable[[frozenset[str]], Mapping[str, NodeFacts | RemoteError]],
) -> dict[str, NodeFacts | RemoteError]:
    """Call `read` for the nodes that were read too early, until none is left. `seen` has the first results by node.

    A second read can show that another node was read too early, because without quorum a new term starts every few
    seconds. After REREADS rounds, a log that still lags is treated as having lost entries.
    """
    fresh: dict[str, NodeFacts | RemoteError] = {}
    rounds = dict.fromkeys(seen, 0)
    for count in range(1, REREADS + 1):
        known = {**seen, **{name: node for name, node in fresh.items() if isinstance(node, NodeFacts)}}
        early = find_nodes_read_too_early(fleet, known.values(), rounds)
        if not early:
            break
        fresh |= read(early)
        rounds |= dict.fromkeys(early, count)
    return fresh


def find_nodes_read_too_early(fleet: Fleet, nodes: Iterable[NodeFacts], rounds: Mapping[str, int]) -> frozenset[str]:
    """Return the nodes with a running etcd whose log may lag behind a peer's only because it was read first.

    `rounds` gives the round in which each was read. A log that was read after its peer's and still lags has lost
    entries. In a live cluster this returns nothing, because the logs are not used as evidence there.
    """
    read = [(node, node.log) for node in nodes if node.log is not None]
    if any(node.is_healthy for node, _ in read):
        return frozenset()

    def lags_behind_peers(node: NodeFacts, log: wal.Log) -> bool:
        later = [other for peer, other in read if peer is not node and rounds[peer.name] >= rounds[node.name]]
        term = max((other.hard_state.term for other in later), default=0)
        commit = max((other.commit for other in later), default=0)
        return log.hard_state.term < term or log.last.index < commit

    return frozenset(node.name for node, log in read if find_running_etcd(fleet, node) and lags_behind_peers(node, log))


def _facts_from_probe_result(
    host: Host, found: NodeFacts | RemoteError | None, earlier_facts: NodeFacts | None
) -> NodeFacts:
    """Return the node's facts. A node with unparsable or oversized output counts as reachable and keeps its earlier
    facts. `found` is None for a host that is still waited for.
    """
    if found is None:
        return NodeFacts(host, reachable=False)
    if isinstance(found, NodeFacts):
        return found
    problem = Problem(found.kind, found.message, found.hint)
    if not isinstance(found, OddAnswer | TooMuch):
        return NodeFacts(host, reachable=False, problem=problem)
    if earlier_facts is None:
        return NodeFacts(host, reachable=True, problem=problem, cli_problem=problem)
    return replace(earlier_facts, problem=problem, log_problem=problem)


def _data_and_wal_dirs(fleet: Fleet, node: NodeFacts) -> tuple[str, str] | None:
    """Return a node's data directory and separate WAL directory (or ""); None if no container gives them."""
    own = own_container_in_fleet(fleet, node) or next(iter(node.containers), None)
    return (own.data_path, own.wal_path or "") if own and own.data_path else None


def _probe_hosts_without_instance(survey: Survey, transport: Transport) -> Survey:
    """For each host without an instance, read the prerequisites of the one that a recovery would give it."""
    bare = [node for node in survey.nodes if node.is_accessible and not node.containers]
    instances = {node.name: future for node in bare if (future := derive_instance_from_peer(survey, node)) is not None}
    return probe_instance_prerequisites(survey, transport, instances)
