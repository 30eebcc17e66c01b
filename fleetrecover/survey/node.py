"""Read one node: its identity and instances, then its member, then its certificates, peer ports and supervisors."""

import posixpath
import time
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from fleetrecover.cluster.instances import own_container_in_fleet
from fleetrecover.cluster.obstacles import can_ignore_absent_mount, has_run_without_mount
from fleetrecover.cluster.replica import Replica
from fleetrecover.cluster.run_data import find_backup_to_read
from fleetrecover.cluster.supervisors import units_running_etcd_directly
from fleetrecover.facts import (
    FORBIDDEN,
    IN_CONTAINER,
    TOO_SLOW,
    UNKNOWN_DATA_DIR,
    UNMOUNTED,
    UNREAD,
    Container,
    DataDir,
    DataUser,
    NodeFacts,
    Problem,
    mark_permanent_containers,
)
from fleetrecover.language import _
from fleetrecover.model import Fleet
from fleetrecover.runtime import (
    Listed,
    configured_instance_name,
    find_supervisors,
    passwords_of_definition,
    runtime_of,
    uses_container_cli,
)
from fleetrecover.runtime.identity import Belongs, ClusterIdentity, RunningProcess, belongs_to_cluster
from fleetrecover.runtime.one_cluster import DEFAULT_NAME, is_name_variant_of, is_same_or_renamed
from fleetrecover.shell import evidence, node_programs, probes
from fleetrecover.shell.base import TIMED_OUT, Probe
from fleetrecover.shell.data_users import GUARD_FAILS, find_data_users
from fleetrecover.shell.paths import DEFAULT_DATA
from fleetrecover.survey.cache import ReadCache
from fleetrecover.survey.data_files import files_to_assess, first_data_probes, read_wal_and_database
from fleetrecover.survey.prerequisites import (
    instance_certificate_files,
    parse_node_certificates,
)
from fleetrecover.survey.reader import NodeReader, file_time_probes, probe_failure_entries
from fleetrecover.survey.status import (
    collect_etcd_status,
    probes_after_status,
    probes_needing_leader,
    status_probe,
)
from fleetrecover.survey.wal import read_remote_log
from fleetrecover.util.secrets import register_secrets
from fleetrecover.util.text import is_path_inside


def read_instances(fleet: Fleet, reader: NodeReader, cache: ReadCache) -> NodeFacts:
    """Read a node's identity, its runtime, its etcd instances and the programs that it lacks."""
    machine, rt = probes.read_machine_identity(), runtime_of(fleet, reader.host)
    version = rt.version()
    listing = rt.listing(configured_instance_name(fleet, reader.host))
    programs = node_programs.find_missing_programs()
    before = time.time()
    results = reader.run_batch([machine, version, listing, programs])
    after = time.time()
    who, machine_problem = reader.try_parse(machine, results[0])
    lacking, programs_problem = reader.try_parse(programs, results[3])
    engine, engine_problem = reader.try_parse(version, results[1])
    found, listing_problem = reader.try_parse(listing, results[2])
    listed = found or Listed(())
    containers, odd = reader.catch_parse_problem(
        "containers", lambda: rt.instances(listed, lambda probe: cache.read_caching_images(reader, probe))
    )
    for container in containers or ():
        register_secrets(*(passwords_of_definition(container.spec) if container.spec is not None else ()))
    if found is None or containers is None:
        # Its containers are unknown and so cannot be stopped: mark the node as inaccessible.
        engine, engine_problem = None, engine_problem or listing_problem or odd
    if engine_problem is not None and TIMED_OUT in (results[1].exit_code, results[2].exit_code):
        engine_problem = replace(engine_problem, kind=TOO_SLOW)
    wanted = configured_instance_name(fleet, reader.host)
    has_usual_name = is_same_or_renamed(wanted, DEFAULT_NAME)
    others = set(rt.names(listed)) - {each.name for each in containers or ()}
    return NodeFacts(
        host=reader.host,
        reachable=True,
        hostname=who.hostname if who else "",
        machine=who.machine_id if who else "",
        boot=who.boot if who else "",
        through=who.through if who else "",
        clock_offset=_estimate_clock_offset(who.clock, before, after) if who and who.clock else None,
        cli_version=engine or None,
        cli_problem=engine_problem,
        containers=containers or (),
        images=frozenset(i for c in containers or () for i in (c.image, c.image_id)),
        helpers=rt.helpers(listed) if has_usual_name else (),  # RKE's helpers belong to its container `etcd`
        is_secondary=not has_usual_name and _has_other_etcd(rt.names(listed), containers or (), wanted),
        taken_name=wanted if wanted in others and uses_container_cli(fleet, reader.host) else "",
        api_server=who is not None and who.api_server,
        has_plain_api_server=who is not None and who.has_plain_api_server,
        utc_offset=who.utc_offset if who else 0,
        missing_programs=lacking or (),
        unknown=(*probe_failure_entries(machine, machine_problem), *probe_failure_entries(programs, programs_problem)),
    )


def _has_other_etcd(names: Sequence[str], own: Sequence[Container], wanted: str) -> bool:
    """Return whether an instance with the name that installers use was listed, and is not among the cluster's."""
    others = set(names) - {each.name for each in own}
    # Kubespray's `etcd1` is the control plane's, unless there is an `etcd`.
    if is_name_variant_of(wanted, DEFAULT_NAME):
        return DEFAULT_NAME in others
    return any(is_name_variant_of(name, DEFAULT_NAME) for name in others)


def _estimate_clock_offset(clock: float, before: float, after: float) -> float:
    """Return the seconds by which the node's clock is ahead of the local one; 0 if within the round trip."""
    if before - 0.5 <= clock <= after + 0.5:
        return 0.0
    return round(clock - (before + after) / 2, 1)


def infer_data_and_wal_dirs(
    fleet: Fleet, node: NodeFacts, dirs_of_peer: tuple[str, str] | None
) -> tuple[str, str] | None:
    """Return the directories to read on a host whose settings name none: another member's, or else the default.

    Return None if nothing connects them with the host's instance. They may then be another cluster's, as in
    test_an_etcd_whose_settings_are_lost_is_not_judged_by_the_files_of_its_neighbour.
    """
    data, wal = dirs_of_peer or (DEFAULT_DATA, "")
    own = own_container_in_fleet(fleet, node)
    if own is None:
        return data, wal
    if uses_container_cli(fleet, node.host):
        is_plausible = any(is_path_inside(data, mount) for mount in own.writable_mounts if mount)
    else:
        is_plausible = dirs_of_peer is not None or is_name_variant_of(own.original_name, DEFAULT_NAME)
    return (data, wal) if is_plausible else None


def _listing_and_status_probes(
    fleet: Fleet, node: NodeFacts, data_and_wal_dirs: tuple[str, str] | None
) -> tuple[Probe[Any], ...]:
    """Return the first probes of the second round: the data directory listing and the etcd status."""
    asked, own = status_probe(fleet, node), own_container_in_fleet(fleet, node)

    def is_member(peer_urls: tuple[str, ...]) -> bool:
        return belongs_to_cluster(RunningProcess(peer_urls), ClusterIdentity(local=node.containers)) is Belongs.YES

    status = (asked,) if asked else ()
    if data_and_wal_dirs is None or (own is not None and own.inside):
        return status
    return probes.list_data_dir(*data_and_wal_dirs, is_member=is_member), *status


def probes_to_prefetch(
    fleet: Fleet, node: NodeFacts, data_and_wal_dirs: tuple[str, str] | None
) -> tuple[Probe[Any], ...]:
    """Return the listing and status probes, followed by the `probes_needing_leader`."""
    return *_listing_and_status_probes(fleet, node, data_and_wal_dirs), *probes_needing_leader(fleet, node)


def read_member(
    fleet: Fleet,
    reader: NodeReader,
    node: NodeFacts,
    data_and_wal_dirs: tuple[str, str] | None,
    cache: ReadCache | None,
) -> NodeFacts:
    """Read the data directory and the etcd status. Read the WAL and database only if `cache` is given."""
    own = own_container_in_fleet(fleet, node)
    if own is not None and own.inside:
        # Do not list the default path on the host: whatever is stored there is not this member's data.
        why = _("its data directory {inside} is in no mount: it is in the container itself", inside=own.inside)
        return _read_status_only(fleet, reader, node, Problem(IN_CONTAINER, why))
    if data_and_wal_dirs is None:
        assert own is not None
        why = _("its data directory is unknown: {problem}", problem=own.spec_problem)
        return _read_status_only(fleet, reader, node, Problem(UNKNOWN_DATA_DIR, why))
    if own is None and any(each.data_path == data_and_wal_dirs[0] for each in node.unidentified):
        # Its runs and backups would be taken for this cluster's, and `clean` or `undo` would act on them.
        theirs = Problem(
            UNREAD, _("{path} was not read, because it may be another cluster's", path=data_and_wal_dirs[0])
        )
        return replace(node, log_problem=theirs, db_problem=theirs)
    listing_probe, *more = _listing_and_status_probes(fleet, node, data_and_wal_dirs)
    results = reader.run_batch([listing_probe, *more])
    listing, problem = reader.try_parse(listing_probe, results[0])
    live = probes_after_status(fleet, reader, node, results[1]) if more else ()
    seen = node
    if listing is not None:
        containers = mark_permanent_containers(node.containers, listing.run_dirs)
        seen = replace(node, containers=containers, data=listing.data, run_dirs=listing.run_dirs, hold=listing.hold)
    wanted = cache if listing is not None and not listing.data.forbidden else None
    if wanted is not None and listing is not None:
        live = (*live, *first_data_probes(reader, wanted, *files_to_assess(seen, listing)))
    reader.prefetch(live)
    if more:
        seen = _with_live_facts(seen, collect_etcd_status(fleet, reader, node, more[0], results[1]))
    if listing is None:
        return replace(seen, log_problem=problem)
    if listing.data.forbidden:
        return _with_permission_problem(seen, listing.data)
    read = read_wal_and_database(reader, seen, listing, wanted) if wanted is not None else seen
    if Replica.from_node(read).is_skipping_writes:
        # A lease grant between the reads of the WAL and the database looks the same. A new commit index tells them apart.
        read = _with_live_facts(read, collect_etcd_status(fleet, reader, node, more[0], reader.run_batch(more)[0]))
    if _is_data_hidden_by_mount(reader, read, listing, wanted):
        return replace(read, data=replace(listing.data, hiding_mount=listing.mounted_at))
    if listing.without_mount is not None and listing.data.absent is not None:
        if can_ignore_absent_mount(read, own):
            return replace(read, data=listing.without_mount)
        if has_run_without_mount(read, own):
            return replace(read, data=replace(listing.data, absent=replace(listing.data.absent, bypassed=True)))
    # Other files below an absent mount are no evidence, unless it serves from them or a run has backed up its data.
    if listing.data.absent is not None and not seen.is_healthy and find_backup_to_read(seen) is None:
        absent = Problem(UNMOUNTED, _("the disk of {path} is not there", path=listing.data.absent.path))
        return replace(seen, log_problem=absent, db_problem=absent)
    return read


def _read_status_only(fleet: Fleet, reader: NodeReader, node: NodeFacts, problem: Problem) -> NodeFacts:
    """Query the etcd of a member whose data has no known path on the host."""
    node = replace(node, log_problem=problem, db_problem=problem)
    asked = status_probe(fleet, node)
    return collect_etcd_status(fleet, reader, node, asked, reader.run_batch([asked])[0]) if asked else node


def _is_data_hidden_by_mount(
    reader: NodeReader, node: NodeFacts, listing: probes.DataListing, cache: ReadCache | None
) -> bool:
    """Return whether the files in the data directory are not those of the running etcd, because a mount hides these."""
    if node.status is None or not listing.mounted_at:
        return False
    if listing.is_open is not None:
        return not listing.is_open
    # Its process was not found. A busy member's WAL is behind the commit index that it reported only for a moment.
    if cache is None or node.log is None or node.log.last.index >= node.status.commit:
        return False
    files = probes.list_member_files(f"{listing.data.real}/member", listing.data.wal)
    again, __ = reader.catch_parse_problem("WAL", lambda: read_remote_log(reader, reader.read(files)))
    return again is not None and again.last.index < node.status.commit


def _with_live_facts(node: NodeFacts, live_facts: NodeFacts) -> NodeFacts:
    """Return the node's facts with what its running etcd has reported in `live_facts`."""
    return replace(
        node,
        status=live_facts.status,
        status_problem=live_facts.status_problem,
        members=live_facts.members,
        alarms=live_facts.alarms,
    )


def _with_permission_problem(node: NodeFacts, data: DataDir) -> NodeFacts:
    problem = Problem(
        FORBIDDEN,
        _(
            "the login user {user} is not root and may not read {forbidden}, so the state of the data is unknown",
            user=data.who,
            forbidden=data.forbidden,
        ),
    )
    return replace(node, log_problem=problem, db_problem=problem)


def cert_port_supervisor_probes(
    fleet: Fleet, node: NodeFacts, peers: Mapping[str, tuple[str, int]]
) -> tuple[Probe[Any], Probe[Any], Probe[Any]]:
    """Return the probes for the certificates, the other nodes' peer ports and the supervisors of etcd."""
    targets = [(name, address, port) for name, (address, port) in peers.items() if name != node.name]
    own = own_container_in_fleet(fleet, node)
    files = instance_certificate_files(fleet, node.host, own) if own is not None else ()
    return evidence.read_certificate_files(files), evidence.probe_tcp_ports(targets), find_supervisors()


def collect_host_environment(
    fleet: Fleet, reader: NodeReader, node: NodeFacts, peers: Mapping[str, tuple[str, int]]
) -> NodeFacts:
    """Add the file modification times and the results of the `cert_port_supervisor_probes` probes to the facts."""
    root = node.log_path or posixpath.join(node.data.real if node.data else DEFAULT_DATA, "member")
    certificates, ports_probe, others = cert_port_supervisor_probes(fleet, node, peers)
    wanted = (*file_time_probes(root, node.log_wal or "")[1:], certificates, ports_probe)
    *results, who = reader.run_batch([*wanted, others])
    starting, unknown = reader.try_parse(others, who)
    values, failures = [], node.unknown
    for probe, result in zip(wanted, results, strict=True):
        value, problem = reader.try_parse(probe, result)
        values.append(value)
        failures += probe_failure_entries(probe, problem)
    signs, made, found, ports = values
    return replace(
        node,
        unknown=failures,
        signs=signs or (),
        certificates=parse_node_certificates(reader, node, found or ()),
        ports=ports or (),
        made=made,
        starters=starting or (),
        starters_problem=unknown,
    )


def data_users_probes(
    fleet: Fleet, node: NodeFacts, data_and_wal_dirs: tuple[str, str] | None
) -> tuple[Probe[tuple[DataUser, ...]], ...]:
    """Return the probe that runs the guard of a data move ahead of it; none on a host where no run can move data."""
    if data_and_wal_dirs is None or not node.is_accessible:
        return ()
    return (find_data_users(runtime_of(fleet, node.host).in_use_guard(*data_and_wal_dirs)),)


def collect_data_users(
    fleet: Fleet, reader: NodeReader, node: NodeFacts, data_and_wal_dirs: tuple[str, str] | None
) -> NodeFacts:
    """Add the containers and processes that would still use the data after the fence."""
    for probe in data_users_probes(fleet, node, data_and_wal_dirs):
        [result] = reader.run_batch([probe])
        users, problem = reader.try_parse(probe, result)
        failures = probe_failure_entries(probe, problem)
        # The guard exits with 1 on any error. One that was cut short may succeed in the move, which allows more time.
        if result.exit_code == 1:
            failures = tuple(replace(each, kind=GUARD_FAILS) for each in failures)
        others = tuple(user for user in users or () if not _is_own_instance(fleet, node, user))
        # Such a unit forbids every run already. Its etcd may be the member, with the wrong runtime in the inventory.
        if uses_container_cli(fleet, node.host) and any(unit.active for unit in units_running_etcd_directly(node)):
            others = tuple(user for user in others if user.is_container)
        node = replace(node, data_users=others, unknown=node.unknown + failures)
    return node


def _is_own_instance(fleet: Fleet, node: NodeFacts, user: DataUser) -> bool:
    """A unit that recreates a crashing container gives it a new id each time, and may have done so since the listing."""
    if not user.is_container:
        return False
    if user.name == configured_instance_name(fleet, node.host):
        return True
    return any(each.id.startswith(user.id) or each.name == user.name for each in node.containers)
