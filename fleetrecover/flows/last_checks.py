"""What a recovery and a restore read for their last screen, once etcd is verified: Kubernetes and schedules."""

from collections import Counter
from collections.abc import Collection
from dataclasses import replace
from typing import Protocol

from fleetrecover import limits
from fleetrecover.apply.kubelet_restarts import KubeletRestarts
from fleetrecover.cluster.distributions import k3s_or_rke2_server_of
from fleetrecover.diagnosis.kubernetes import KubernetesHealth, check_api_servers
from fleetrecover.diagnosis.moved_control_plane import moved_control_planes
from fleetrecover.facts import Survey
from fleetrecover.flows.session import Environment
from fleetrecover.language import _, format_text
from fleetrecover.remote import probe_hosts
from fleetrecover.shell.kubelet import PodContainers, list_pod_containers
from fleetrecover.shell.kubernetes import API_SERVER, ApiServer, ControlPlane, Delayed
from fleetrecover.snapshots.schedule import OUTDATED, hosts_without_schedule, query_schedule_statuses
from fleetrecover.survey.kubernetes import (
    poll_api_servers,
    query_control_plane,
    report_api_server_wait,
    wait_for_servers_ready,
)
from fleetrecover.survey.reader import NodeReader
from fleetrecover.util.signals import wait_unless_interrupted

_SIGHTINGS = 3
"""How many polls must find a component waiting. After its first exit it is started within a second or two anyway."""


class Starter(Protocol):
    """Ends the restart delay of the control plane."""

    @property
    def remaining_hosts(self) -> frozenset[str]:
        """The hosts on which it may still do so."""
        ...

    def start_delayed(self, hosts: Collection[str]) -> None:
        """Start the components that wait on these hosts."""


def await_and_check_kubernetes(
    env: Environment, last_survey: Survey, kubelets: KubeletRestarts, *, starter: Starter | None = None
) -> KubernetesHealth:
    """Wait for the API servers that are starting, and judge all of them. A signal can end the wait alone."""
    distributions = {node.name for node in last_survey.nodes if k3s_or_rke2_server_of(last_survey, node) is not None}
    seen = {
        node.name: ApiServer(reason=_("the wait for it was interrupted"))
        for node in last_survey.healthy_nodes
        if node.api_server or node.name in distributions
    }
    plane = ControlPlane(seen)
    overdue: set[str] = set()  # stays empty if the wait is interrupted

    def await_control_plane() -> None:
        nonlocal plane
        late = wait_for_servers_ready(last_survey, env.transport, env.sleep, env.clock)
        _await_api_servers(env, last_survey, starter, seen)
        delayed = [name for name in kubelets.spared if name in seen and API_SERVER in seen[name].delayed.by_kubelet]
        if delayed:
            _await_back_off(env, last_survey, delayed)
            _await_api_servers(env, last_survey, None, seen)
        plane = query_control_plane(last_survey, env.transport)
        overdue.update(late, (name for name in seen.keys() - distributions if not seen[name].ready))

    wait_unless_interrupted(await_control_plane)
    # The line that ends a delay would restart a kubelet that the run has spared for a reason.
    servers = {
        name: replace(each, delayed=Delayed()) if name in kubelets.spared else each
        for name, each in plane.servers.items()
    }
    health = check_api_servers(last_survey, replace(plane, servers=servers), pending=servers.keys() - overdue)
    spared = {host: advice for host, advice in kubelets.spared.items() if host not in health.failed_kubelets}
    return replace(health, spared_kubelets=spared)


def _await_back_off(env: Environment, survey: Survey, names: list[str]) -> None:
    """Wait until the kubelets on these hosts, which may not be restarted, have started their API servers once more."""
    probe = list_pod_containers(API_SERVER)

    def list_containers(hosts: Collection[str]) -> dict[str, PodContainers]:
        found = probe_hosts(map(survey.fleet.host, hosts), lambda host: NodeReader(host, env.transport).read(probe))
        return {name: each for name, each in found.items() if isinstance(each, PodContainers)}

    limit = limits.KUBELET_BACK_OFF + limits.SLOW_POD
    deadline = env.clock() + limit
    pending = list_containers(names)
    with report_api_server_wait(env.transport, list(pending), limit):
        while pending and env.clock() < deadline:
            env.sleep(limits.POLL)
            for name, containers in list_containers(pending).items():
                if containers.has_started_since(pending[name]):
                    del pending[name]


def _await_api_servers(env: Environment, survey: Survey, starter: Starter | None, seen: dict[str, ApiServer]) -> None:
    """Wait while an API server beside a healthy member is starting, and keep each one's latest state in `seen`.

    A component that was started during the outage can give up just after it, so the wait also ends such a delay.
    """
    hosts = [
        node.host for node in survey.healthy_nodes if node.api_server and k3s_or_rke2_server_of(survey, node) is None
    ]
    limit = limits.API_SERVER * survey.fleet.ssh.timeout_factor
    deadline = env.clock() + limit
    sightings: Counter[str] = Counter()
    moved = moved_control_planes(survey)  # no wait brings back their addresses

    def poll_pending_hosts() -> list[str]:
        servers = poll_api_servers(hosts, env.transport)
        seen.update(servers)
        startable = starter.remaining_hosts if starter is not None else frozenset()
        delayed = [name for name in startable.intersection(servers) if servers[name].delayed.names]
        sightings.update(delayed)
        if starter is not None:
            starter.start_delayed([name for name in delayed if sightings[name] == _SIGHTINGS])
        return [
            name
            for name, each in servers.items()
            if name not in moved
            if each.starting or (name in delayed and sightings[name] <= _SIGHTINGS)
        ]

    pending = poll_pending_hosts() if hosts else []
    with report_api_server_wait(env.transport, pending, limit):
        while pending and env.clock() < deadline:
            env.sleep(limits.POLL)
            pending = poll_pending_hosts()


def query_missing_schedules(env: Environment, last_survey: Survey) -> str:
    """Return the command that gives new members the others' snapshot schedule, or makes it honour marks; else ""."""
    members = replace(env.fleet, hosts=tuple(node.host for node in last_survey.healthy_nodes))
    rows = query_schedule_statuses(members, env.transport, last_survey)
    lacking = hosts_without_schedule(rows)
    if any(row.other_etcd for row in rows):  # the command would refuse
        return ""
    if not lacking:
        outdated = [row.node for row in rows if row.installed and row.installed.ignores_marks]
        return format_text("{}: {}", ", ".join(outdated), OUTDATED) if outdated else ""
    return _(
        "The snapshot schedule is missing on {hosts}. To install it with the other members' options, run "
        "`{snapshot_schedule}`",
        hosts=", ".join(lacking),
    )
