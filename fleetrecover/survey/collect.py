"""Take a survey: run every probe on all nodes in parallel. Read-only; an unreachable node is a row, not an error.

Each node is read in three rounds: its identity and containers; its data directory and etcd status; and only those WAL
segments and database pages that are needed to assess its log.
"""

from __future__ import annotations

import posixpath
import queue
import threading
import time
from collections.abc import Callable, Iterable, Mapping, Sequence, Set
from contextlib import AbstractContextManager, nullcontext
from dataclasses import replace
from typing import Any

from fleetrecover import limits
from fleetrecover.cluster.host_names import with_local_host_names
from fleetrecover.cluster.instances import derived_instance, own_of
from fleetrecover.cluster.leaders import followers
from fleetrecover.cluster.members import peer_addresses
from fleetrecover.cluster.obstacles import runs_without_mount
from fleetrecover.cluster.run_data import adopted, evidence_backup
from fleetrecover.commands import evidence, node_programs, probes
from fleetrecover.commands.base import Probe
from fleetrecover.commands.etcdctl import NOT_ACCEPTING, Etcdctl
from fleetrecover.commands.paths import DEFAULT_DATA
from fleetrecover.commands.snapshots import listing
from fleetrecover.errors import OddAnswer, RemoteError, TooMuch
from fleetrecover.etcd import stores, wal
from fleetrecover.etcd.etcdctl import EndpointStatus, tells_alarms
from fleetrecover.etcd.membership import Member
from fleetrecover.facts import (
    AWAITS_QUORUM,
    FORBIDDEN,
    IN_CONTAINER,
    UNMOUNTED,
    UNREAD,
    Container,
    DataDir,
    EtcdStatus,
    LiveMember,
    NodeFacts,
    Problem,
    RunDir,
    Survey,
    settle,
)
from fleetrecover.language import _
from fleetrecover.model import Fleet, Host, ReportingTransport, Result, Transport
from fleetrecover.remote import look_at
from fleetrecover.remote.fanout import Lookout
from fleetrecover.runtime import Listed, across_hosts, runtime_of, starters, wanted_name
from fleetrecover.survey.addresses import with_etcd_addresses
from fleetrecover.survey.binaries import read_binaries
from fleetrecover.survey.causes import likely_probes, with_causes
from fleetrecover.survey.etcd_users import with_etcd_users
from fleetrecover.survey.live_file import read_member_db
from fleetrecover.survey.prerequisites import (
    certificate_files,
    prerequisite_probes,
    read_certificates,
    with_donors,
    with_instances,
    with_prerequisites,
)
from fleetrecover.survey.reader import (
    NodeReader,
    ReadCache,
    failure_of,
    first_pages,
    has_no_commit,
    read_remote_db,
    stamped,
)
from fleetrecover.survey.symptoms import log_probe, with_symptoms
from fleetrecover.survey.wal import first_files, read_remote_log, received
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

    survey = read_settled()
    late = {name: _row(fleet.host(name), found, None) for name, found in lookout.await_late().items()}
    if not late:
        return survey
    # A member that still named a lost leader has had the time to notice.
    if any(node.reachable for node in late.values()) or followers(survey):
        return read_settled()
    nodes = (replace(node, problem=late[node.name].problem) if node.name in late else node for node in survey.nodes)
    return replace(survey, nodes=tuple(nodes))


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
    with _told(transport, sorted(given), most):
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
    from fleetrecover.cluster.replica import Replica  # noqa: PLC0415 - imported while the nodes answer

    on_its_clock = since + (node.clock_offset or 0.0) - limits.JUST_STARTED
    has_written = any(file.mtime >= on_its_clock for file in node.signs)
    return has_written and node.status is None and Replica.of(node).lost_wal_entries


def _may_have_exited(node: NodeFacts) -> bool:
    """Return whether an etcd that was seen running does not respond. In a crash loop, it ran only for a moment."""
    awaits_quorum = node.status_problem is not None and node.status_problem.kind == AWAITS_QUORUM
    return node.status is None and not awaits_quorum


def _told(transport: Transport, names: Sequence[str], most: float) -> AbstractContextManager[None]:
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
    ended: queue.SimpleQueue[Survey | BaseException] = queue.SimpleQueue()

    def work() -> None:
        try:
            found: Survey | BaseException = _take(fleet, transport, memory)
        except BaseException as error:
            found = error
        memory.along = ()
        ended.put(found)

    def result() -> Survey:
        found = ended.get()
        if isinstance(found, BaseException):
            raise found
        return found

    memory.begun = result
    threading.Thread(target=work, name="survey", daemon=True).start()


def _ask_again(survey: Survey, transport: Transport, only: Set[str] | None = None) -> Survey:
    """Query the status of every running etcd again, or of those in `only`. All other facts are kept."""
    fleet = survey.fleet

    def ask(host: Host) -> NodeFacts:
        node, reader = survey.node(host.name), NodeReader(host, transport)
        asked = _status_probe(fleet, node)
        return _with_status(fleet, reader, node, asked, reader.batch([asked])[0]) if asked else node

    runs = [
        node.host for node in survey.nodes if running_container(fleet, node) and (only is None or node.name in only)
    ]
    found = look_at(runs, ask)
    fresh = {name: node for name, node in found.items() if isinstance(node, NodeFacts)}
    return replace(survey, nodes=tuple(fresh.get(node.name, node) for node in survey.nodes))


def _look(fleet: Fleet, transport: Transport, logs: bool, memory: ReadCache, lookout: Lookout[NodeFacts]) -> Survey:
    readers = {host.name: memory.reader(host, transport) for host in fleet.hosts}

    def begin(host: Host) -> NodeFacts:
        return _first_look(fleet, readers[host.name], memory, logs=logs)

    first = lookout.look_at(fleet.hosts, begin)
    looked = _without_other_clusters(fleet, [node for node in first.values() if isinstance(node, NodeFacts)])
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
        if logs:
            soon = (
                *memory.probes(node.name),
                *_outside(fleet, node, peers),
                *likely_probes(fleet, node),
                *filter(None, [log_probe(fleet, node)]),
                *prerequisite_probes(fleet, host, own_of(fleet, node)).values(),
                *memory.along,
            )
            reader.foresee([*soon, *_soon(fleet, reader, node, places)])
            seen = _surroundings(fleet, reader, _second_look(fleet, reader, node, places, memory), peers)
            seen = with_causes(fleet, reader, with_prerequisites(fleet, reader, seen, own_of(fleet, node)))
            seen = with_symptoms(fleet, reader, seen)
        else:
            reader.foresee(_soon(fleet, reader, node, places))
            seen = _second_look(fleet, reader, node, places, None)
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


def _without_other_clusters(fleet: Fleet, nodes: Sequence[NodeFacts]) -> dict[str, NodeFacts]:
    """Return the nodes by name, each with only the etcd instances that can belong to this cluster."""
    wanted = {node.name: wanted_name(fleet, node.host) for node in nodes}
    kept = across_hosts({node.name: node.containers for node in nodes}, wanted)
    return {node.name: replace(node, containers=kept[node.name]) for node in nodes}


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


# --- first round: identity and containers ---


def _first_look(fleet: Fleet, reader: NodeReader, memory: ReadCache, *, logs: bool) -> NodeFacts:
    machine, rt = probes.machine(), runtime_of(fleet, reader.host)
    version = rt.version()
    listing = rt.listing(wanted_name(fleet, reader.host))
    before = reader.since or time.time()
    if reader.since is None:
        reader.expect(memory.likely(reader.host.name, logs=logs))
    programs = node_programs.missing_programs()
    results = reader.batch([machine, version, listing, programs])
    after = time.time()
    who, machine_problem = reader.attempt(machine, results[0])
    lacking, programs_problem = reader.attempt(programs, results[3])
    engine, engine_problem = reader.attempt(version, results[1])
    found, listing_problem = reader.attempt(listing, results[2])
    listed = found or Listed(())
    containers, odd = reader.tried("containers", lambda: rt.instances(listed, lambda probe: memory.read(reader, probe)))
    if found is None or containers is None:
        # Its containers are unknown and so cannot be stopped: mark the node as inaccessible.
        engine, engine_problem = None, engine_problem or listing_problem or odd
    return NodeFacts(
        host=reader.host,
        reachable=True,
        hostname=who.hostname if who else "",
        machine=who.machine_id if who else "",
        boot=who.boot if who else "",
        through=who.through if who else "",
        clock_offset=_offset(who.clock, before, after) if who and who.clock else None,
        cli_version=engine or None,
        cli_problem=engine_problem,
        containers=containers or (),
        images=frozenset(i for c in containers or () for i in (c.image, c.image_id)),
        helpers=rt.helpers(listed),
        api_server=who is not None and who.api_server,
        utc_offset=who.utc_offset if who else 0,
        missing_programs=lacking or (),
        unknown=(*failure_of(machine, machine_problem), *failure_of(programs, programs_problem)),
    )


def _offset(clock: float, before: float, after: float) -> float:
    """Return the seconds by which the node's clock is ahead of the local one; 0 if within the round trip."""
    if before - 0.5 <= clock <= after + 0.5:
        return 0.0
    return round(clock - (before + after) / 2, 1)


# --- second round: data, status ---


def _inside(fleet: Fleet, node: NodeFacts, places: tuple[str, str]) -> tuple[Probe[Any], ...]:
    """Return the first probes of the second round: the data directory listing and the etcd status."""
    asked, own = _status_probe(fleet, node), own_of(fleet, node)
    listing = () if own is not None and own.inside else (probes.data_listing(*places),)
    return *listing, *([asked] if asked else ())


def _soon(fleet: Fleet, reader: NodeReader, node: NodeFacts, places: tuple[str, str]) -> tuple[Probe[Any], ...]:
    """Return the probes of `_inside` and `_of_the_living`. If the status is already prefetched, so are the latter."""
    begin = _inside(fleet, node, places)
    known = not begin or begin[-1].command in reader.ahead
    return begin if known else (*begin, *_of_the_living(fleet, node))


def when_it_serves(survey: Survey, name: str, version: str) -> tuple[Probe[Any], ...]:
    """Return the probes for a node once its own etcd runs again, with the hash last; empty if it has no known etcd."""
    node = survey.node(name)
    own = own_of(survey.fleet, node)
    if own is None:
        return ()
    rt = runtime_of(survey.fleet, node.host)
    ctl = rt.ctl(own)
    alarms = () if tells_alarms(version) else (ctl.alarms().after_good(),)
    return rt.version(), ctl.status(), *_with_a_leader(ctl), *alarms, ctl.hashkv(0).after_good()


def _of_the_living(fleet: Fleet, node: NodeFacts) -> tuple[Probe[Any], ...]:
    """Return the probes for a member that has a leader: a linearizable read and, if that succeeds, the member list.

    Without a leader the read cannot succeed, and etcdctl takes 8 s to fail. The probes therefore follow the status
    probe, and run only if that names a leader.
    """
    container = running_container(fleet, node)
    return _with_a_leader(runtime_of(fleet, node.host).ctl(container)) if container is not None else ()


def _with_a_leader(ctl: Etcdctl) -> tuple[Probe[Any], ...]:
    return ctl.health().after_good(), ctl.members().after_good()


def _second_look(
    fleet: Fleet, reader: NodeReader, node: NodeFacts, places: tuple[str, str], memory: ReadCache | None
) -> NodeFacts:
    """Read the data directory and the etcd status. Read the WAL and database only if `memory` is given."""
    own = own_of(fleet, node)
    if own is not None and own.inside:
        # Do not list the default path on the host: whatever is stored there is not this member's data.
        where = Problem(
            IN_CONTAINER,
            _("its data directory {inside} is in no mount: it is in the container itself", inside=own.inside),
        )
        node = replace(node, log_problem=where, db_problem=where)
        asked = _status_probe(fleet, node)
        return _with_status(fleet, reader, node, asked, reader.batch([asked])[0]) if asked else node
    listing_probe, *more = _inside(fleet, node, places)
    results = reader.batch([listing_probe, *more])
    listing, problem = reader.attempt(listing_probe, results[0])
    live = _live(fleet, reader, node, results[1]) if more else ()
    seen = node
    if listing is not None:
        containers = settle(node.containers, listing.keeps)
        seen = replace(node, containers=containers, data=listing.data, keeps=listing.keeps, hold=listing.hold)
    wanted = memory if listing is not None and not listing.data.forbidden else None
    if wanted is not None and listing is not None:
        live = (*live, *_ahead(reader, wanted, *_evidence_of(seen, listing)))
    reader.foresee(live)
    if more:
        asked_of = _with_status(fleet, reader, node, more[0], results[1])
        told = {name: getattr(asked_of, name) for name in ("status", "status_problem", "members", "alarms")}
        seen = replace(seen, **told)
    if listing is None:
        return replace(seen, log_problem=problem)
    if listing.data.forbidden:
        return _not_allowed(seen, listing.data)
    read = _third_look(reader, seen, listing, wanted) if wanted is not None else seen
    if listing.without_mount is not None and runs_without_mount(read, own):
        return replace(read, data=listing.without_mount)
    # Other files below an absent mount are no evidence, unless it serves from them or a run has put its data aside.
    if listing.data.absent is not None and not seen.healthy and evidence_backup(seen) is None:
        absent = Problem(UNMOUNTED, _("the disk of {path} is not there", path=listing.data.absent.path))
        return replace(seen, log_problem=absent, db_problem=absent)
    return read


def _not_allowed(node: NodeFacts, data: DataDir) -> NodeFacts:
    from fleetrecover.diagnosis.advice import permission_advice  # noqa: PLC0415 - it loads every rule before the first query

    problem = Problem(
        FORBIDDEN,
        _(
            "the login user {user} is not root and may not read {forbidden}, so the state of the data is unknown",
            user=data.who,
            forbidden=data.forbidden,
        ),
        permission_advice(data.who, node.name, data.no_engine),
    )
    return replace(node, log_problem=problem, db_problem=problem)


def running_container(fleet: Fleet, node: NodeFacts) -> Container | None:
    """Return the node's running etcd container, preferring its own. Isolated containers do not count."""
    named = own_of(fleet, node)
    others = [c for c in node.containers if not c.isolated]
    return next((c for c in [*([named] if named else []), *others] if c.state == "running"), None)


def _status_probe(fleet: Fleet, node: NodeFacts) -> Probe[EndpointStatus] | None:
    container = running_container(fleet, node)
    return runtime_of(fleet, node.host).ctl(container).status() if container is not None else None


def _live(fleet: Fleet, reader: NodeReader, node: NodeFacts, status: Result) -> tuple[Probe[Any], ...]:
    """Return the follow-up probes for a member with this status; empty if it has no leader."""
    asked = _status_probe(fleet, node)
    said = reader.attempt(asked, status)[0] if asked is not None else None
    container = running_container(fleet, node)
    if said is None or not said.leader or container is None:
        return ()
    ctl = runtime_of(fleet, node.host).ctl(container)
    return *_with_a_leader(ctl), *(() if said.calm else (ctl.alarms().after_good(),))


def _with_status(
    fleet: Fleet, reader: NodeReader, node: NodeFacts, asked: Probe[EndpointStatus], result: Result
) -> NodeFacts:
    """Add the member's status to the facts, and the results of the `_live` probes if it has a leader."""
    said, problem = reader.attempt(asked, result)
    container = running_container(fleet, node)
    if result.exit_code == NOT_ACCEPTING:
        problem = Problem(AWAITS_QUORUM, _("etcd accepts no client until it has joined a quorum"))
    if said is None or container is None:
        return replace(node, status_problem=problem)
    ctl = runtime_of(fleet, node.host).ctl(container)
    healthy, why = False, _("it has no leader")
    if said.leader:
        reader.foresee(_live(fleet, reader, node, result))
        [answer] = reader.batch([ctl.health()])
        healthy = bool(reader.attempt(ctl.health(), answer)[0])
        # etcdctl logs each retry as JSON before it states the error.
        errors = [line for line in answer.error_text.splitlines() if not line.startswith('{"level"')]
        why = ("\n".join(errors) or answer.error_text)[-200:]
    status = EtcdStatus(
        version=said.version,
        member_id=said.header.member_id,
        cluster_id=said.header.cluster_id,
        leader_id=said.leader,
        raft_term=said.raft_term,
        commit=said.raft_index,
        revision=said.header.revision,
        db_size=said.db_size,
        is_learner=said.is_learner,
        healthy=healthy,
        problem=None if healthy else why or None,
    )
    node = replace(node, status=status)
    if not healthy:
        return node
    listed, *alarms = reader.batch([ctl.members(), *([] if said.calm else [ctl.alarms()])])
    members, __ = reader.attempt(ctl.members(), listed)
    raised = reader.attempt(ctl.alarms(), alarms[0])[0] if alarms else ()
    return replace(node, members=live_members(members) if members is not None else None, alarms=raised)


def live_members(found: Iterable[Member]) -> tuple[LiveMember, ...]:
    """Convert a member list to LiveMember rows."""
    return tuple(LiveMember(m.id, m.name, m.peer_urls, m.client_urls, m.learner) for m in found)


# --- third round: the log and the database ---


def _evidence_of(node: NodeFacts, listing: probes.DataListing) -> tuple[str, Sequence[probes.WalFile]]:
    """Return the `member` directory to assess and its files: a run's backup if it moved the data, else the data in place."""
    moved = evidence_backup(node)
    if moved is not None:
        return _original_of(moved, listing)
    return posixpath.join(listing.data.real, "member"), listing.files


def _newest(node: NodeFacts) -> list[RunDir]:
    return sorted(node.keeps, key=lambda k: k.run, reverse=True)


def _third_look(reader: NodeReader, node: NodeFacts, listing: probes.DataListing, memory: ReadCache) -> NodeFacts:
    """Read the WAL and the database."""
    root, files = _evidence_of(node, listing)
    seen = _read_evidence(reader, node, root, files, memory)
    if evidence_backup(node) is not None:
        return seen
    # If the survivor's data directory does not hold the copy that its run verified, assess the backup instead.
    stranger = next(
        (k for k in _newest(node) if _is_open_original(k, node) and k.proof and not adopted(seen, k.run)), None
    )
    return seen if stranger is None else _read_evidence(reader, node, *_original_of(stranger, listing), memory)


def _original_of(keep: RunDir, listing: probes.DataListing) -> tuple[str, Sequence[probes.WalFile]]:
    return posixpath.join(keep.path, "original", "member"), listing.kept_files.get(keep.run, ())


def _is_open_original(keep: RunDir, node: NodeFacts) -> bool:
    """Return whether this is an open run that chose this node as the survivor and has backed up its data."""
    return bool(keep.pin and keep.pin.chose(node.name) and keep.original and not keep.closed)


def _apart(root: str, files: Sequence[probes.WalFile]) -> str:
    """Return the separate WAL directory; empty if there is none."""
    segments = {posixpath.dirname(file.path) for file in files if file.path.endswith(".wal")}
    return next(iter(sorted(segments - {posixpath.join(root, "wal")})), "")


def _ahead(reader: NodeReader, memory: ReadCache, root: str, files: Sequence[probes.WalFile]) -> tuple[Probe[Any], ...]:
    """Return the first probes for the WAL and database; empty if they are cached. Only one segment is prefetched."""
    apart = _apart(root, files)
    if memory.of(reader, root, apart) is not None:
        return ()
    first = first_files(files, memory.bookmark(reader.host.name))
    for file in files:
        if file.path == posixpath.join(root, "snap", "db"):
            first = (*first, first_pages(file))
    return (*stamped(root, apart), *first)


def _read_evidence(
    reader: NodeReader, node: NodeFacts, root: str, files: Sequence[probes.WalFile], memory: ReadCache
) -> NodeFacts:
    apart = _apart(root, files)
    node = replace(node, log_path=root, log_wal=apart or None)
    known = memory.of(reader, root, apart)
    if known is not None:
        parts = ("log", "log_problem", "received", "db", "db_problem")
        return replace(node, **{part: getattr(known, part) for part in parts})
    before = reader.read(probes.stamps(root, apart))
    seen = _read_files(reader, node, root, files, memory.bookmark(node.name))
    failed = any(each is not None and each.kind == UNREAD for each in (seen.log_problem, seen.db_problem))
    memory.keep(seen, b"" if failed else before)
    return seen


def _read_files(
    reader: NodeReader, node: NodeFacts, root: str, files: Sequence[probes.WalFile], mark: wal.Bookmark
) -> NodeFacts:
    log, bad = reader.tried("its WAL", lambda: read_remote_log(reader, files, mark), named=False)
    if not any(file.path.endswith(".wal") for file in files):
        bad = Problem("missing", _("no WAL there"))
    node = replace(node, log=log, log_problem=_as_damage(bad))
    node = replace(node, received=received(file.path for file in files))
    database = next((file for file in files if file.path == posixpath.join(root, "snap", "db")), None)
    if database is None:
        return _with_names(reader, replace(node, db_problem=Problem("missing", _("no database there"))))
    is_backup = any(root.startswith(f"{keep.path}/") for keep in node.keeps)
    status = None if is_backup else node.status
    db, bad = reader.tried(_("its database"), lambda: read_member_db(reader, database, status), named=False)
    # etcd creates the file before its first commit. A member that was stopped in between has no database, not a damaged one.
    if bad is not None and bad.kind != UNREAD and has_no_commit(reader, database):
        bad = Problem("missing", _("its database never had a commit"))
    return _with_names(reader, replace(node, db=db, db_problem=_as_damage(bad)))


def _as_damage(problem: Problem | None) -> Problem | None:
    """Return content that could not be parsed as `corrupt`. A read that failed says nothing about the file."""
    return replace(problem, kind="corrupt") if problem is not None and problem.kind == "format" else problem


def _with_names(reader: NodeReader, node: NodeFacts) -> NodeFacts:
    """Complete the log's membership from the database, or drop the log if its etcd could not use it."""
    log, db = node.log, node.db
    if log is None:
        return node
    found, bad = reader.tried("its WAL", lambda: stores.named(log, db), named=False)
    return replace(node, log=found, log_problem=Problem("corrupt", bad.message) if bad else None)


# --- certificates, peer ports and supervisors ---


def _outside(
    fleet: Fleet, node: NodeFacts, peers: Mapping[str, tuple[str, int]]
) -> tuple[Probe[Any], Probe[Any], Probe[Any]]:
    """Return the probes for the certificates, the other nodes' peer ports and the supervisors of etcd."""
    targets = [(name, address, port) for name, (address, port) in peers.items() if name != node.name]
    own = own_of(fleet, node)
    files = certificate_files(fleet, node.host, own) if own is not None else ()
    return evidence.certificates(files), evidence.ports(targets), starters()


def _surroundings(fleet: Fleet, reader: NodeReader, node: NodeFacts, peers: Mapping[str, tuple[str, int]]) -> NodeFacts:
    """Add the file modification times and the results of the `_outside` probes to the facts."""
    root = node.log_path or posixpath.join(node.data.real if node.data else DEFAULT_DATA, "member")
    certificates, ports_probe, others = _outside(fleet, node, peers)
    wanted = (*stamped(root, node.log_wal or "")[1:], certificates, ports_probe)
    *results, who = reader.batch([*wanted, others])
    starting, unknown = reader.attempt(others, who)
    values, failures = [], node.unknown
    for probe, result in zip(wanted, results, strict=True):
        value, problem = reader.attempt(probe, result)
        values.append(value)
        failures += failure_of(probe, problem)
    signs, made, found, ports = values
    return replace(
        node,
        unknown=failures,
        signs=signs or (),
        certificates=read_certificates(reader, node, found or ()),
        ports=ports or (),
        made=made,
        starters=starting or (),
        starters_problem=unknown,
    )


def _with_future_instances(survey: Survey, transport: Transport) -> Survey:
    """For each host without an instance, read the prerequisites of the one that a recovery would give it."""
    bare = [node for node in survey.nodes if node.accessible and not node.containers]
    instances = {node.name: future for node in bare if (future := derived_instance(survey, node)) is not None}
    return with_instances(survey, transport, instances)
