"""Take a survey: run every probe on all nodes in parallel. Read-only; an unreachable node is a row, not an error.

Each node is read in three rounds: its identity and containers; its data directory and etcd status; and only those WAL
segments and database pages that are needed to assess its log.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable, Mapping, Sequence, Set
from contextlib import AbstractContextManager, nullcontext
from dataclasses import replace
from functools import partial

from fleetrecover import limits
from fleetrecover.cluster.host_names import with_local_host_names
from fleetrecover.cluster.instances import derived_instance, own_of
from fleetrecover.cluster.leaders import followers
from fleetrecover.cluster.members import peer_addresses
from fleetrecover.cluster.replica import Replica
from fleetrecover.commands.paths import DEFAULT_DATA
from fleetrecover.commands.snapshots import listing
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
from fleetrecover.remote import look_at
from fleetrecover.remote.fanout import Lookout
from fleetrecover.survey._second_opinion import ask_again, ask_once, with_second_opinion
from fleetrecover.survey.addresses import with_etcd_addresses
from fleetrecover.survey.binaries import read_binaries
from fleetrecover.survey.causes import likely_probes, with_causes
from fleetrecover.survey.etcd_users import with_etcd_users
from fleetrecover.survey.node import (
    probes_to_prefetch,
    read_instances,
    read_member,
    surroundings_probes,
    with_surroundings,
)
from fleetrecover.survey.other_clusters import read_identities, with_own_instances, without_other_starters
from fleetrecover.survey.prerequisites import (
    prerequisite_probes,
    with_donors,
    with_instances,
    with_prerequisites,
)
from fleetrecover.survey.reader import (
    NodeReader,
    ReadCache,
    read_remote_db,
)
from fleetrecover.survey.status import (
    running_container,
    status_probe,
    when_it_serves,
    with_status,
)
from fleetrecover.survey.symptoms import log_probe, with_symptoms
from fleetrecover.survey.wal import read_remote_log
from fleetrecover.util._background import in_background
from fleetrecover.util.clock import now
from fleetrecover.util.timestamps import seconds

__all__ = ["NodeReader", "ReadCache", "read_remote_db", "read_remote_log", "take_survey", "when_it_serves"]


REREADS = 4
"""The maximum number of rounds in which logs that were read too early are read again."""


def take_survey(
    fleet: Fleet,
    transport: Transport,
    *,
    logs: bool = True,
    sleep: Callable[[float], None] = time.sleep,
    clock: Callable[[], float] = time.monotonic,
    memory: ReadCache | None = None,
) -> Survey:
    """Survey all nodes in parallel. Without `logs`, skip the WAL and database, which a live cluster's health does not
    need.

    Members that may be electing a leader are queried again for a few election timeouts. Data that is in `memory` and
    has not changed is not read again.
    """
    memory = memory or ReadCache()
    begun, memory.begun = memory.begun, None
    if begun is not None:
        return begun()
    return _take(fleet, transport, memory, logs=logs, sleep=sleep, clock=clock)


def _take(
    fleet: Fleet,
    transport: Transport,
    memory: ReadCache,
    *,
    logs: bool = True,
    sleep: Callable[[float], None] = time.sleep,
    clock: Callable[[], float] = time.monotonic,
) -> Survey:
    """Survey the hosts that answer while the others are waited for, and start over if one of those answers too."""
    lookout: Lookout[NodeFacts] = Lookout()

    def read() -> Survey:
        return _complete(fleet, transport, logs, memory, lookout)

    def read_settled() -> Survey:
        return _after_election(read, transport, sleep, clock) if logs else read()

    outdated, memory.outdated = memory.outdated, None
    answering = ask_again(outdated, transport, list(memory.silent.values())) if outdated is not None else list
    survey = read_settled()
    for each in answering():
        del memory.silent[each.place]
    meanwhile = memory.meanwhile if lookout.has_late else None
    finish = in_background(partial(meanwhile, survey)) if meanwhile is not None else list
    sightings = ask_once(survey, transport, memory, only_doubtful=not logs)  # while the late hosts are waited for
    late = {name: _row(fleet.host(name), found, None) for name, found in lookout.await_late().items()}
    finish()
    # A member that still named a lost leader has had the time to notice.
    if any(node.reachable for node in late.values()) or (late and followers(survey)):
        survey = read_settled()
        sightings = ask_once(survey, transport, memory, only_doubtful=not logs)
    else:
        nodes = (replace(node, problem=late[node.name].problem) if node.name in late else node for node in survey.nodes)
        survey = replace(survey, nodes=tuple(nodes))
    if late and not logs:
        sightings = ask_once(survey, transport, memory, only_doubtful=True)
    return with_second_opinion(survey, sightings)


def _after_election(
    read: Callable[[], Survey], transport: Transport, sleep: Callable[[float], None], clock: Callable[[], float]
) -> Survey:
    """Return the survey that `read` takes, once members that may be electing a leader have had the time for it."""
    began = time.time()
    survey = read()
    from fleetrecover.survivor.evidence import may_be_electing  # noqa: PLC0415 - imported while the nodes answer

    if not survey.healthy and any(map(_read_timed_out, survey.nodes)):
        # A member names its leader before the read. If the quorum was only just lost, it has noticed by now.
        survey = read()
    if any(_may_have_started(node, began) for node in survey.nodes):
        survey = read()
    electing = may_be_electing(survey)
    young = frozenset() if electing else just_started(survey)
    if not electing and not young:
        return survey
    elections = [c.config.election for n in survey.nodes for c in n.containers if c.config is not None]
    longest = limits.JUST_STARTED if young else limits.LONGEST_ELECTIONS
    most = min(longest, limits.ELECTIONS * max(elections, default=1000) / 1000 + 1)
    deadline = clock() + most
    given = young or {node.name for node in survey.nodes if running_container(survey.fleet, node)}
    with _reporting_election(transport, sorted(given), most):
        while clock() < deadline:
            sleep(limits.ELECTION_PAUSE)
            survey = _ask_again(survey, transport, young or None)
            if all(survey.node(name).healthy for name in young) and survey.healthy:
                break
        else:
            if not any(_may_have_exited(survey.node(name)) for name in given):
                return survey
    return read()


def _complete(fleet: Fleet, transport: Transport, logs: bool, memory: ReadCache, lookout: Lookout[NodeFacts]) -> Survey:
    """Read every node, and then what depends on the facts of the others."""
    survey = _look(fleet, transport, logs, memory, lookout)
    survey = with_etcd_users(with_etcd_addresses(survey, transport), transport)
    return with_donors(_with_future_instances(survey, transport), transport) if logs else survey


def _read_timed_out(node: NodeFacts) -> bool:
    """Return whether a member named a leader, and then did not answer a linearizable read in time."""
    return node.status is not None and "deadline exceeded" in (node.status.problem or "")


def _may_have_started(node: NodeFacts, since: float) -> bool:
    """Return whether an etcd that did not respond may have written between the reads of its WAL and its database.

    That looks like a WAL that has lost entries, for which the advice is a restore.
    """
    on_its_clock = since + (node.clock_offset or 0.0) - limits.JUST_STARTED
    has_written = any(file.mtime >= on_its_clock for file in node.signs)
    return has_written and node.status is None and Replica.of(node).lost_wal_entries


def _may_have_exited(node: NodeFacts) -> bool:
    """Return whether an etcd that was seen running does not respond. In a crash loop, it ran only for a moment."""
    awaits_quorum = node.status_problem is not None and node.status_problem.kind == AWAITS_QUORUM
    return node.status is None and not awaits_quorum


def _reporting_election(transport: Transport, names: Sequence[str], most: float) -> AbstractContextManager[None]:
    """Return a context that reports the wait for an election, if the transport can report."""
    if isinstance(transport, ReportingTransport):
        return transport.pausing(names, _("etcd has no leader yet: waiting for an election"), most)
    return nullcontext()


def just_started(survey: Survey) -> frozenset[str]:
    """Return the unhealthy nodes of a live cluster whose etcd has only just started, and may just need more time.

    A crash-looping etcd is not waited for twice, because its runtime restarts it with a growing delay.
    """
    if not survey.healthy:
        return frozenset()

    taken = seconds(survey.taken_at) or 0.0

    def young(node: NodeFacts) -> bool:
        instance = running_container(survey.fleet, node)
        began = seconds(instance.started_at) if instance is not None else None
        return (
            not node.healthy and began is not None and taken + (node.clock_offset or 0.0) - began < limits.JUST_STARTED
        )

    return frozenset(node.name for node in survey.nodes if young(node))


def begin_survey(fleet: Fleet, transport: Transport, memory: ReadCache) -> None:
    """Start a survey in the background. The next `take_survey` with the same `memory` returns it.

    The nodes then respond while the rest of the program is imported, which takes about as long. Their snapshots are
    listed too, because they will be needed if quorum is lost.
    """
    memory.along = (listing(fleet.etcd.snapshots),)

    def take() -> Survey:
        try:
            return _take(fleet, transport, memory)
        finally:
            memory.along = ()

    memory.begun = in_background(take)


def _ask_again(survey: Survey, transport: Transport, only: Set[str] | None = None) -> Survey:
    """Query the status of every running etcd again, or of those in `only`. All other facts are kept."""
    fleet = survey.fleet

    def ask(host: Host) -> NodeFacts:
        node, reader = survey.node(host.name), NodeReader(host, transport)
        asked = status_probe(fleet, node)
        return with_status(fleet, reader, node, asked, reader.batch([asked])[0]) if asked else node

    runs = [
        node.host for node in survey.nodes if running_container(fleet, node) and (only is None or node.name in only)
    ]
    found = look_at(runs, ask)
    fresh = {name: node for name, node in found.items() if isinstance(node, NodeFacts)}
    return replace(survey, nodes=tuple(fresh.get(node.name, node) for node in survey.nodes))


def _look(fleet: Fleet, transport: Transport, logs: bool, memory: ReadCache, lookout: Lookout[NodeFacts]) -> Survey:
    readers = {host.name: memory.reader(host, transport) for host in fleet.hosts}

    def begin(host: Host) -> NodeFacts:
        node = read_instances(fleet, readers[host.name], memory, logs=logs)
        if memory.on_instances is not None:
            memory.on_instances(node)
        return node

    first = lookout.look_at(fleet.hosts, begin)
    listed = {name: node for name, node in first.items() if isinstance(node, NodeFacts)}
    identities = read_identities(fleet, list(listed.values()), readers)
    looked = {name: with_own_instances(node, node.containers, identities[name]) for name, node in listed.items()}
    default = next(
        (places for node in looked.values() if (places := _places(fleet, node)) is not None), (DEFAULT_DATA, "")
    )

    peers = peer_addresses(looked.values())

    def further(host: Host) -> NodeFacts:
        node = looked[host.name]
        reader = readers.pop(host.name, None)
        if reader is None:  # a node that is read again gets a new reader, without cached results
            reader = NodeReader(host, transport)
        places = _places(fleet, node) or memory.places.get(node.name, default)

        def read_own_member(cache: ReadCache | None) -> NodeFacts:
            member = read_member(fleet, reader, node, places, cache)
            # Only now are the runs beside the data known, and with them the containers that they have made.
            return with_own_instances(member, listed[host.name].containers, identities[host.name])

        if logs:
            soon = (
                *memory.probes(node.name),
                *surroundings_probes(fleet, node, peers),
                *likely_probes(fleet, node),
                *filter(None, [log_probe(fleet, node)]),
                *prerequisite_probes(fleet, host, own_of(fleet, node)).values(),
                *memory.along,
            )
            reader.foresee([*soon, *probes_to_prefetch(fleet, reader, node, places)])
            seen = with_surroundings(fleet, reader, read_own_member(memory), peers)
            seen = with_causes(fleet, reader, with_prerequisites(fleet, reader, seen, own_of(fleet, node)))
            seen = without_other_starters(fleet, reader, seen, identities[host.name])
            seen = with_symptoms(fleet, reader, seen)
        else:
            reader.foresee(probes_to_prefetch(fleet, reader, node, places))
            seen = read_own_member(None)
        memory.note(reader, logs=logs)
        return seen

    second = look_at([host for host in fleet.hosts if host.name in looked], further)
    seen = {name: node for name, node in second.items() if isinstance(node, NodeFacts)}
    if logs:
        second |= read_again(
            fleet, seen, lambda early: look_at([host for host in fleet.hosts if host.name in early], further)
        )
    nodes = [_row(host, second.get(host.name, first.get(host.name)), looked.get(host.name)) for host in fleet.hosts]
    return with_local_host_names(Survey(fleet, tuple(nodes), now(), binaries=read_binaries(fleet.etcd.binaries)))


def read_again(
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
        early = read_early(fleet, known.values(), rounds)
        if not early:
            break
        fresh |= read(early)
        rounds |= dict.fromkeys(early, count)
    return fresh


def read_early(fleet: Fleet, nodes: Iterable[NodeFacts], rounds: Mapping[str, int]) -> frozenset[str]:
    """Return the nodes with a running etcd whose log may lag behind a peer's only because it was read first.

    `rounds` gives the round in which each was read. A log that was read after its peer's and still lags has lost
    entries. In a live cluster this returns nothing, because the logs are not used as evidence there.
    """
    read = [(node, node.log) for node in nodes if node.log is not None]
    if any(node.healthy for node, _ in read):
        return frozenset()

    def lags(node: NodeFacts, log: wal.Log) -> bool:
        later = [other for peer, other in read if peer is not node and rounds[peer.name] >= rounds[node.name]]
        term = max((other.hard_state.term for other in later), default=0)
        commit = max((other.commit for other in later), default=0)
        return log.hard_state.term < term or log.last.index < commit

    return frozenset(node.name for node, log in read if running_container(fleet, node) and lags(node, log))


def _row(host: Host, found: NodeFacts | RemoteError | None, looked: NodeFacts | None) -> NodeFacts:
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
    if looked is None:
        return NodeFacts(host, reachable=True, problem=problem, cli_problem=problem)
    return replace(looked, problem=problem, log_problem=problem)


def _places(fleet: Fleet, node: NodeFacts) -> tuple[str, str] | None:
    """Return a node's data directory and separate WAL directory (or ""); None if no container gives them."""
    own = own_of(fleet, node) or next(iter(node.containers), None)
    return (own.data_path, own.wal_path or "") if own and own.data_path else None


def _with_future_instances(survey: Survey, transport: Transport) -> Survey:
    """For each host without an instance, read the prerequisites of the one that a recovery would give it."""
    bare = [node for node in survey.nodes if node.accessible and not node.containers]
    instances = {node.name: future for node in bare if (future := derived_instance(survey, node)) is not None}
    return with_instances(survey, transport, instances)
