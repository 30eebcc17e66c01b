"""Read one node: its identity and instances, then its member, then its certificates, peer ports and supervisors."""

from __future__ import annotations

import posixpath
import time
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from fleetrecover.cluster._disks import needs_no_mount
from fleetrecover.cluster.instances import own_of
from fleetrecover.cluster.obstacles import runs_without_mount
from fleetrecover.cluster.replica import Replica
from fleetrecover.cluster.run_data import evidence_backup
from fleetrecover.commands import evidence, node_programs, probes
from fleetrecover.commands.base import Probe
from fleetrecover.commands.paths import DEFAULT_DATA
from fleetrecover.facts import (
    FORBIDDEN,
    IN_CONTAINER,
    UNMOUNTED,
    UNREAD,
    Container,
    DataDir,
    NodeFacts,
    Problem,
    settle,
)
from fleetrecover.language import _
from fleetrecover.model import Fleet
from fleetrecover.runtime import Listed, runtime_of, starters, wanted_name
from fleetrecover.runtime._definitions import passwords_of_definition
from fleetrecover.runtime.identity import Belongs, ClusterIdentity, RunningProcess, belongs_to_cluster
from fleetrecover.runtime.one_cluster import DEFAULT_NAME, is_variant_of
from fleetrecover.survey.data_files import files_to_assess, first_data_probes, read_data
from fleetrecover.survey.prerequisites import (
    certificate_files,
    read_certificates,
)
from fleetrecover.survey.reader import (
    NodeReader,
    ReadCache,
    failure_of,
    stamped,
)
from fleetrecover.survey.status import (
    probes_after_status,
    probes_with_leader,
    status_probe,
    with_status,
)
from fleetrecover.survey.wal import read_remote_log
from fleetrecover.util._secrets import remember


def read_instances(fleet: Fleet, reader: NodeReader, memory: ReadCache, *, logs: bool) -> NodeFacts:
    """Read a node's identity, its runtime, its etcd instances and the programs that it lacks."""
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
    for container in containers or ():
        remember(*(passwords_of_definition(container.spec) if container.spec is not None else ()))
    if found is None or containers is None:
        # Its containers are unknown and so cannot be stopped: mark the node as inaccessible.
        engine, engine_problem = None, engine_problem or listing_problem or odd
    has_usual_name = is_variant_of(wanted_name(fleet, reader.host), DEFAULT_NAME)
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
        helpers=rt.helpers(listed) if has_usual_name else (),  # RKE's helpers belong to its container `etcd`
        is_secondary=not has_usual_name and _has_other_etcd(rt.names(listed), containers or ()),
        api_server=who is not None and who.api_server,
        utc_offset=who.utc_offset if who else 0,
        missing_programs=lacking or (),
        unknown=(*failure_of(machine, machine_problem), *failure_of(programs, programs_problem)),
    )


def _has_other_etcd(names: Sequence[str], own: Sequence[Container]) -> bool:
    """Return whether an instance with the name that installers use was listed, and is not among the cluster's."""
    return any(is_variant_of(name, DEFAULT_NAME) for name in set(names) - {each.name for each in own})


def _offset(clock: float, before: float, after: float) -> float:
    """Return the seconds by which the node's clock is ahead of the local one; 0 if within the round trip."""
    if before - 0.5 <= clock <= after + 0.5:
        return 0.0
    return round(clock - (before + after) / 2, 1)


def _listing_and_status_probes(fleet: Fleet, node: NodeFacts, places: tuple[str, str]) -> tuple[Probe[Any], ...]:
    """Return the first probes of the second round: the data directory listing and the etcd status."""
    asked, own = status_probe(fleet, node), own_of(fleet, node)

    def is_member(peer_urls: tuple[str, ...]) -> bool:
        return belongs_to_cluster(RunningProcess(peer_urls), ClusterIdentity(local=node.containers)) is Belongs.YES

    listing = () if own is not None and own.inside else (probes.data_listing(*places, is_member=is_member),)
    return *listing, *([asked] if asked else ())


def probes_to_prefetch(
    fleet: Fleet, reader: NodeReader, node: NodeFacts, places: tuple[str, str]
) -> tuple[Probe[Any], ...]:
    """Return the listing and status probes, and `probes_with_leader`. If the status is already prefetched, so are the latter."""
    begin = _listing_and_status_probes(fleet, node, places)
    known = not begin or begin[-1].command in reader.ahead
    return begin if known else (*begin, *probes_with_leader(fleet, node))


def read_member(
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
        asked = status_probe(fleet, node)
        return with_status(fleet, reader, node, asked, reader.batch([asked])[0]) if asked else node
    if own is None and any(each.data_path == places[0] for each in node.unidentified):
        # Its runs and backups would be taken for this cluster's, and `clean` or `undo` would act on them.
        theirs = Problem(UNREAD, _("{path} was not read, because it may be another cluster's", path=places[0]))
        return replace(node, log_problem=theirs, db_problem=theirs)
    listing_probe, *more = _listing_and_status_probes(fleet, node, places)
    results = reader.batch([listing_probe, *more])
    listing, problem = reader.attempt(listing_probe, results[0])
    live = probes_after_status(fleet, reader, node, results[1]) if more else ()
    seen = node
    if listing is not None:
        containers = settle(node.containers, listing.keeps)
        seen = replace(node, containers=containers, data=listing.data, keeps=listing.keeps, hold=listing.hold)
    wanted = memory if listing is not None and not listing.data.forbidden else None
    if wanted is not None and listing is not None:
        live = (*live, *first_data_probes(reader, wanted, *files_to_assess(seen, listing)))
    reader.foresee(live)
    if more:
        seen = _with_live_facts(seen, with_status(fleet, reader, node, more[0], results[1]))
    if listing is None:
        return replace(seen, log_problem=problem)
    if listing.data.forbidden:
        return _not_allowed(seen, listing.data)
    read = read_data(reader, seen, listing, wanted) if wanted is not None else seen
    if Replica.of(read).skips_writes:
        # A lease grant between the reads of the WAL and the database looks the same. A new commit index tells them apart.
        read = _with_live_facts(read, with_status(fleet, reader, node, more[0], reader.batch(more)[0]))
    if _runs_below_mount(reader, read, listing, wanted):
        return replace(read, data=replace(listing.data, hiding_mount=listing.mounted_at))
    if listing.without_mount is not None and listing.data.absent is not None:
        if needs_no_mount(read, own):
            return replace(read, data=listing.without_mount)
        if runs_without_mount(read, own):
            return replace(read, data=replace(listing.data, absent=replace(listing.data.absent, bypassed=True)))
    # Other files below an absent mount are no evidence, unless it serves from them or a run has backed up its data.
    if listing.data.absent is not None and not seen.healthy and evidence_backup(seen) is None:
        absent = Problem(UNMOUNTED, _("the disk of {path} is not there", path=listing.data.absent.path))
        return replace(seen, log_problem=absent, db_problem=absent)
    return read


def _runs_below_mount(
    reader: NodeReader, node: NodeFacts, listing: probes.DataListing, memory: ReadCache | None
) -> bool:
    """Return whether the files in the data directory are not those of the running etcd, because a mount hides these."""
    if node.status is None or not listing.mounted_at:
        return False
    if listing.is_open is not None:
        return not listing.is_open
    # Its process was not found. A busy member's WAL is behind the commit index that it reported only for a moment.
    if memory is None or node.log is None or node.log.last.index >= node.status.commit:
        return False
    files = probes.member_files(f"{listing.data.real}/member", listing.data.wal)
    again, __ = reader.tried("WAL", lambda: read_remote_log(reader, reader.read(files)))
    return again is not None and again.last.index < node.status.commit


def _with_live_facts(node: NodeFacts, asked: NodeFacts) -> NodeFacts:
    """Return the node's facts with what its running etcd has reported in `asked`."""
    return replace(
        node, status=asked.status, status_problem=asked.status_problem, members=asked.members, alarms=asked.alarms
    )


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


def surroundings_probes(
    fleet: Fleet, node: NodeFacts, peers: Mapping[str, tuple[str, int]]
) -> tuple[Probe[Any], Probe[Any], Probe[Any]]:
    """Return the probes for the certificates, the other nodes' peer ports and the supervisors of etcd."""
    targets = [(name, address, port) for name, (address, port) in peers.items() if name != node.name]
    own = own_of(fleet, node)
    files = certificate_files(fleet, node.host, own) if own is not None else ()
    return evidence.certificates(files), evidence.ports(targets), starters()


def with_surroundings(
    fleet: Fleet, reader: NodeReader, node: NodeFacts, peers: Mapping[str, tuple[str, int]]
) -> NodeFacts:
    """Add the file modification times and the results of the `surroundings_probes` probes to the facts."""
    root = node.log_path or posixpath.join(node.data.real if node.data else DEFAULT_DATA, "member")
    certificates, ports_probe, others = surroundings_probes(fleet, node, peers)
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
