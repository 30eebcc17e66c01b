"""Leave the etcds of other clusters out of a survey, so that no finding, step or advice names them."""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from itertools import product
from urllib.parse import urlsplit

from fleetrecover.cluster.supervisors import units_running_etcd_directly
from fleetrecover.facts import Container, NodeFacts, PodSetup, Supervisor, SupervisorKind, mark_permanent_containers
from fleetrecover.model import Fleet
from fleetrecover.remote import probe_hosts
from fleetrecover.runtime import configured_instance_name, runtime_name_of, runtime_of, uses_systemd_unit
from fleetrecover.runtime.identity import ANY_ADDRESS, Belongs, ClusterIdentity, belongs_to_cluster
from fleetrecover.runtime.one_cluster import DEFAULT_NAME, identify_cluster, select_instances
from fleetrecover.shell.paths import DEFAULT_DATA
from fleetrecover.shell.rancher import probe_default_member_data
from fleetrecover.survey.reader import NodeReader

_STATIC_POD = "static-pod"


def read_cluster_identities(
    fleet: Fleet, nodes: Sequence[NodeFacts], readers: Mapping[str, NodeReader]
) -> dict[str, ClusterIdentity]:
    """Return the cluster's identity by host. The hosts are queried only if their instances leave it open."""
    found = {node.name: node.containers for node in nodes}
    wanted = {node.name: _resolve_configured_name(fleet, node) for node in nodes}
    hosts_with_own_name = [
        n.name for n in nodes if (n.host.unit if uses_systemd_unit(fleet, n.host) else n.host.container)
    ]
    identities = identify_cluster(found, wanted, hosts_with_own_name=hosts_with_own_name)
    members = [(host, one) for host, identity in identities.items() for one in identity.local]
    is_settled = any(
        wanted[host] in (one.name, one.name_before_backup)
        or wanted[host] != DEFAULT_NAME
        or one.data_path == DEFAULT_DATA
        for host, one in members
    )
    has_candidates = bool(members) or any(identity.unconfirmed for identity in identities.values())
    if is_settled or not has_candidates:
        return identities
    answers = probe_hosts(
        [node.host for node in nodes], lambda host: readers[host.name].read(probe_default_member_data())
    )
    may_have_data = any(answer is not False for answer in answers.values())
    return identify_cluster(found, wanted, hosts_with_own_name=hosts_with_own_name, has_default_data=may_have_data)


def _resolve_configured_name(fleet: Fleet, node: NodeFacts) -> str:
    """Return the inventory's name for the node's etcd, or the unit's own name if the inventory has its alias."""
    name = configured_instance_name(fleet, node.host)
    return next((one.original_name for one in node.containers if one.alias == name), name)


def with_own_instances(node: NodeFacts, listed: Sequence[Container], cluster: ClusterIdentity) -> NodeFacts:
    """Return the node with the `listed` instances that are the cluster's, and apart from them those that may be."""
    cluster = replace(cluster, runs=frozenset(run_dir.run for run_dir in node.run_dirs))
    own = select_instances(listed, cluster, Belongs.YES)
    if node.data is not None:
        own = mark_permanent_containers(own, node.run_dirs)
    # A survey can be saved, so it keeps no settings of what may be another cluster.
    unknown = select_instances(listed, cluster, Belongs.UNKNOWN)
    outlines = tuple(replace(one, spec=None, config=None, labels={}, endpoint="", tls=()) for one in unknown)
    return replace(node, containers=own, unidentified=outlines)


def drop_foreign_supervisors(fleet: Fleet, reader: NodeReader, node: NodeFacts, cluster: ClusterIdentity) -> NodeFacts:
    """Drop each unit, other runtime and static pod that is shown to run only another cluster's etcd."""
    units = list(units_running_etcd_directly(node))
    foreign: list[Supervisor] = []
    if units:
        services = _read_runtime_instances(fleet, reader, "systemd")
        for unit in units:
            # The id of an instance that a run has created is UNIT+RANDOM.
            if _belong_to_other_cluster([one for one in services if one.id.partition("+")[0] == unit.name], cluster):
                foreign.append(unit)
    if not node.own_containers:  # beside the host's own instance, no other runtime is reported
        own_kind = runtime_name_of(fleet, node.host)
        has_pod = node.pod_setup is PodSetup.STATIC_POD and own_kind != _STATIC_POD
        pods = _read_runtime_instances(fleet, reader, _STATIC_POD) if has_pod else ()
        if _belong_to_other_cluster(pods, cluster):
            node = replace(node, pod_setup=None)
        for starter in node.starters:
            if starter.kind is SupervisorKind.ENGINE and starter.name != own_kind:
                # The runtime's name is read from a control group, and a pod's can look like a container's.
                instances = _read_runtime_instances(fleet, reader, starter.name) or pods
                if _belong_to_other_cluster([one for one in instances if one.is_running], cluster):
                    foreign.append(starter)
    return replace(node, starters=tuple(each for each in node.starters if each not in foreign))


def _read_runtime_instances(fleet: Fleet, reader: NodeReader, kind: str) -> tuple[Container, ...]:
    """Return every etcd that a runtime has on the host; none if they cannot be read."""
    runtime = runtime_of(fleet, replace(reader.host, runtime=kind))

    def list_instances() -> tuple[Container, ...]:
        listed = reader.read(runtime.listing(DEFAULT_NAME))
        return runtime.instances(replace(listed, wanted=""), reader.read)

    return reader.catch_parse_problem("instances", list_instances)[0] or ()


def _belong_to_other_cluster(instances: Sequence[Container], cluster: ClusterIdentity) -> bool:
    """Return whether there are instances, all of another cluster, and none would keep the member from its ports."""
    if not instances or not (cluster.local or cluster.remote):
        return False
    return all(
        belongs_to_cluster(one, cluster) is Belongs.NO and not _has_port_conflict(one, cluster) for one in instances
    )


def _has_port_conflict(instance: Container, cluster: ClusterIdentity) -> bool:
    """Return whether an instance listens where the host's member does. A new member may get any of the host's addresses."""
    for member in cluster.local or cluster.remote:
        for (address, port), (own_address, own_port) in product(_listen_sockets(instance), _listen_sockets(member)):
            may_overlap = not cluster.local or address == own_address or {address, own_address} & set(ANY_ADDRESS)
            if port == own_port and may_overlap:
                return True
    return False


def _listen_sockets(instance: Container) -> set[tuple[str | None, int | None]]:
    """Return the addresses and ports on which an instance listens; etcd's default ports if its settings are unknown."""
    if instance.config is None:
        return {(ANY_ADDRESS[0], 2379), (ANY_ADDRESS[0], 2380)}
    urls = map(urlsplit, (*instance.config.listen_peer_urls, *instance.config.listen_client_urls))
    return {("127.0.0.1" if url.hostname == "localhost" else url.hostname, url.port) for url in urls}
