"""Query the API servers and kubelets that a survey found. Without one, no host is contacted."""

import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext
from dataclasses import replace

from fleetrecover import limits
from fleetrecover.cluster.distributions import k3s_or_rke2_server_of
from fleetrecover.cluster.instances import own_instance_name
from fleetrecover.cluster.members import LOOPBACK, host_of_url, port_of_url
from fleetrecover.errors import RemoteError
from fleetrecover.facts import Launcher, NodeFacts, PodSetup, Role, Survey
from fleetrecover.language import _
from fleetrecover.model import Host, ReportingTransport, Transport
from fleetrecover.remote import probe_hosts
from fleetrecover.runtime import runtime_name_of, runtime_of
from fleetrecover.shell.base import Probe
from fleetrecover.shell.causes import read_launcher_state, read_pod_setup
from fleetrecover.shell.distributions import probe_server_readiness
from fleetrecover.shell.evidence import probe_tcp_ports
from fleetrecover.shell.kubernetes import ApiServer, ControlPlane, query_api_server
from fleetrecover.survey.reader import NodeReader
from fleetrecover.survey.status import find_running_etcd


def query_control_plane(survey: Survey, transport: Transport) -> ControlPlane:
    """Query every API server of an available cluster. A host that fails yields an API server in an unknown state."""
    # k3s has its API server in the process of its etcd. RKE2's is a process like any other.
    probes = {node.name: query_api_server() for node in survey.nodes if node.api_server}
    probes |= {
        node.name: probe for node in survey.healthy_nodes if (probe := _server_readiness_probe(survey, node, "k3s"))
    }
    hosts = [node.host for node in survey.nodes if node.name in probes]
    if not survey.healthy_nodes:
        return ControlPlane()
    found = probe_hosts(hosts, lambda host: _query_server(NodeReader(host, transport), probes[host.name]))
    servers = {
        name: ApiServer(reason=each.message) if isinstance(each, RemoteError) else each for name, each in found.items()
    }
    plane = ControlPlane(servers, failed_kubelets=_query_failed_kubelets(survey, transport, servers))
    if not servers:
        return plane
    revision = max(status.revision for status in survey.healthy_statuses)
    if all((server.list_version or 0) <= revision for server in servers.values()):
        return replace(plane, revision=revision)
    # Writes since the survey put the lists ahead of it. Only a linearizable read after them can be compared.
    return replace(plane, revision=_query_current_revision(survey, transport))


def _query_server(reader: NodeReader, probe: Probe[ApiServer]) -> ApiServer:
    """Query an API server. One that is not ready does not count as starting if none of its etcd servers responds."""
    server = reader.read(probe)
    # etcd logs each bare connection as a rejected client, so the member on the server's own host is spared.
    is_local = any(host_of_url(url) in {*LOOPBACK, reader.host.address} for url in server.etcd_servers)
    if not server.starting or not server.etcd_servers or is_local:
        return server
    targets = [(url, host_of_url(url), port_of_url(url)) for url in server.etcd_servers]
    ports = reader.read(probe_tcp_ports(targets))
    if sum(port.answer in ("refused", "silent") for port in ports) < len(targets):
        return server
    reason = _("none of its --etcd-servers responds")
    return replace(server, ready=False, reason=reason, starting=False, has_lost_etcd=True)


def _query_failed_kubelets(survey: Survey, transport: Transport, servers: Mapping[str, ApiServer]) -> dict[str, str]:
    """Return the last error of each kubelet that has failed. The survey has read those beside an etcd that is down."""

    def has_static_pods(node: NodeFacts) -> bool:  # elsewhere, a kubelet's package may be installed and unused
        server = servers.get(node.name, ApiServer())
        return server.installer == "kubeadm" or runtime_name_of(survey.fleet, node.host) == "static-pod"

    hosts = [
        node.host for node in survey.nodes if node.is_accessible and node.launcher is None and has_static_pods(node)
    ]
    found = probe_hosts(hosts, lambda host: NodeReader(host, transport).read(read_launcher_state(["kubelet"])))
    return {name: each.error for name, each in found.items() if isinstance(each, Launcher) and each.state == "failing"}


def _server_readiness_probe(survey: Survey, node: NodeFacts, *programs: str) -> Probe[ApiServer] | None:
    server = k3s_or_rke2_server_of(survey, node)
    if server is None or server.program not in programs:
        return None
    return probe_server_readiness(own_instance_name(survey, node), server.directory, server.api_port)


def wait_for_servers_ready(
    survey: Survey, transport: Transport, sleep: Callable[[float], None], clock: Callable[[], float] = time.monotonic
) -> list[str]:
    """Wait until the k3s or RKE2 servers with a healthy etcd are ready, about half a minute later. Return the others."""
    waiting = {
        node.name: probe
        for node in survey.healthy_nodes
        if (probe := _server_readiness_probe(survey, node, "k3s", "rke2"))
    }
    limit = limits.SERVER * survey.fleet.ssh.timeout_factor
    deadline = clock() + limit
    with report_api_server_wait(transport, list(waiting), limit):
        while waiting and clock() < deadline:
            hosts = [survey.fleet.host(name) for name in waiting]
            for name, found in probe_hosts(
                hosts, lambda host: NodeReader(host, transport).read(waiting[host.name])
            ).items():
                if isinstance(found, ApiServer) and found.ready is not False:
                    del waiting[name]
            if waiting:
                sleep(limits.POLL)
    return list(waiting)


def report_api_server_wait(transport: Transport, hosts: Sequence[str], limit: float) -> AbstractContextManager[None]:
    """Return a context that shows a wait of at most `limit` seconds for the API servers of these hosts."""
    if isinstance(transport, ReportingTransport):
        return transport.pausing(hosts, _("waiting for the API server"), limit)
    return nullcontext()


def poll_api_servers(hosts: Sequence[Host], transport: Transport) -> dict[str, ApiServer]:
    """Query the API servers of these hosts, without their lists. A host that fails is left out."""
    found = probe_hosts(hosts, lambda host: _query_server(NodeReader(host, transport), query_api_server(lists=False)))
    return {name: each for name, each in found.items() if isinstance(each, ApiServer)}


def collect_pod_setups(survey: Survey, transport: Transport) -> Survey:
    """Add `pod_setup` for the hosts whose etcd a run has created. A survey reads it only for a host without any."""
    hosts = [
        node.host
        for node in survey.nodes
        if node.pod_setup is None
        and any(each.created_by_run and each.created_for_role is not Role.ISOLATED for each in node.containers)
    ]
    if not hosts:
        return survey
    answers = probe_hosts(hosts, lambda host: NodeReader(host, transport).read(read_pod_setup()))
    found = {name: each for name, each in answers.items() if isinstance(each, PodSetup)}
    nodes = (replace(node, pod_setup=found.get(node.name, node.pod_setup)) for node in survey.nodes)
    return replace(survey, nodes=tuple(nodes))


def _query_current_revision(survey: Survey, transport: Transport) -> int | None:
    def query_revision(host: Host) -> int:
        container = find_running_etcd(survey.fleet, survey.node(host.name))
        assert container is not None  # the member is healthy
        return NodeReader(host, transport).read(runtime_of(survey.fleet, host).etcdctl(container).query_revision())

    found = probe_hosts([node.host for node in survey.healthy_nodes], query_revision)
    return max((revision for revision in found.values() if isinstance(revision, int)), default=None)
