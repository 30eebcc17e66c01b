"""The programs that start a member's etcd on their own: systemd units, the kubelet, swarm and others."""

from collections.abc import Iterator

from fleetrecover.cluster.instances import own_container, own_instance_name
from fleetrecover.cluster.runs import list_runs
from fleetrecover.facts import Container, NodeFacts, PodSetup, Supervisor, SupervisorKind, Survey
from fleetrecover.language import _
from fleetrecover.model import Fleet, KubernetesSettings
from fleetrecover.runtime import (
    Manager,
    find_commands_for_container,
    find_container_managers,
    recreates_container,
    runs_etcd_without_container,
    runtime_name_of,
)
from fleetrecover.shell.units import SETTINGS, is_safe_in_unit_file
from fleetrecover.steps.dependents import ROLLING


def first_supervisor_of(node: NodeFacts, container: Container) -> Manager | None:
    """Return the first supervisor that would start the container by itself, if any."""
    return next(find_container_managers(container, node.starters), None)


def describe_why_unit_unblockable(node: NodeFacts, starter: Supervisor) -> str:
    """Return why a unit cannot be blocked from starting; empty if it can. See shell/units.py."""
    root = node.data.backup_root if node.data is not None else ""
    forced = [c.name for c in node.own_containers if c.forced and recreates_container(starter, c.original_name)]
    if not starter.service:
        return _("systemd does not report its type")
    if not starter.lasting:
        return _("it is generated or transient, so it disappears when it is stopped")
    if not starter.settings:
        return _("the login user may not write in {settings}", settings=SETTINGS)
    if not is_safe_in_unit_file(root):
        return _("the path {root!r} cannot be written in a unit file", root=root)
    if forced:
        return _(
            "its command that creates {forced} has --force-new-cluster: remove the flag there first", forced=forced[0]
        )
    return ""


def units_recreating_container(node: NodeFacts, name: str) -> Iterator[Supervisor]:
    """Yield the units that recreate the container of that name at each start."""
    return (unit for unit in node.starters if unit.kind is SupervisorKind.UNIT and recreates_container(unit, name))


def is_recreated_by_blockable_unit(node: NodeFacts, container: Container) -> bool:
    """Return whether a unit that can be blocked recreates the container at each start. Stopping the unit may destroy it."""
    return any(
        not describe_why_unit_unblockable(node, unit)
        for unit in units_recreating_container(node, container.original_name)
    )


def units_running_etcd_directly(node: NodeFacts) -> Iterator[Supervisor]:
    """Yield the units that run etcd directly on the host, unless the node's runtime is systemd itself."""
    if any(container.id.partition("+")[0].endswith(".service") for container in node.containers):
        return
    for supervisor in node.starters:
        if (
            supervisor.kind is SupervisorKind.UNIT
            and (supervisor.active or supervisor.enabled)
            and runs_etcd_without_container(supervisor)
        ):
            yield supervisor


def find_supervised_instances(node: NodeFacts) -> tuple[tuple[Container, Manager], ...]:
    """Return the node's own instances that another supervisor would restart. These must not be stopped."""
    theirs = (c for c in node.containers if c.created_for_role is None)
    return tuple(
        (c, manager) for c in theirs for manager in find_container_managers(c, node.starters) if not manager.harmless
    )


def clients_to_restart(fleet: Fleet, node: NodeFacts) -> tuple[str, ...]:
    """Return `[kubernetes] restart` for a host. By default that is the control plane, which uses the etcd called `etcd`."""
    if node.is_secondary and fleet.kubernetes == KubernetesSettings():
        return ()
    return tuple(fleet.kubernetes.restart)


def dependent_names_of(fleet: Fleet, node: NodeFacts) -> tuple[str, ...]:
    """Return the names of what must stop on a host while etcd's data goes back in time. They need not exist there."""
    snapshots = () if node.is_secondary else (ROLLING,)
    return (*snapshots, *clients_to_restart(fleet, node))


def instance_names_of(survey: Survey, node: NodeFacts) -> tuple[str, ...]:
    """Return the current and intended names of the node's own instances."""
    theirs = (c.original_name for c in node.own_containers)
    return tuple(dict.fromkeys((own_instance_name(survey, node), *theirs)))


def units_starting_etcd(survey: Survey, node: NodeFacts) -> dict[str, tuple[Supervisor, str]]:
    found: dict[str, tuple[Supervisor, str]] = {}
    for supervisor in node.starters:
        about = next(
            (name for name in instance_names_of(survey, node) if find_commands_for_container(supervisor, name)), None
        )
        if supervisor.kind is SupervisorKind.UNIT and about is not None:
            found.setdefault(supervisor.name, (supervisor, about))
    return found


def is_recreated_by_unit(node: NodeFacts, container: Container) -> bool:
    """Return whether a unit may recreate the container at any moment, so that its id is not stable."""
    return any(True for _ in units_recreating_container(node, container.original_name))


def find_unsupported_pod(survey: Survey) -> tuple[str, PodSetup] | None:
    """Return the first host whose etcd is a pod that this inventory cannot recover, and the kind of that pod."""
    # Beside a control plane, or any trace of a member, a StatefulSet is only one of the cluster's workloads.
    has_member = any(node.containers or node.has_member_data or node.api_server for node in survey.nodes)
    for node in survey.nodes:
        if runtime_name_of(survey.fleet, node.host) != "static-pod" and _has_static_pod(survey, node):
            return node.name, PodSetup.STATIC_POD
        if node.pod_setup is PodSetup.STATEFUL_SET and not has_member and not list_runs(survey):
            return node.name, PodSetup.STATEFUL_SET
    return None


def _has_static_pod(survey: Survey, node: NodeFacts) -> bool:
    own = own_container(survey, node)
    if own is not None:
        return is_managed_by_kubelet(own)
    if any(each.kind is SupervisorKind.ENGINE and each.name == "static-pod" for each in node.starters):
        return False  # `wrong_runtime_findings` reports a pod that runs
    return node.pod_setup in (PodSetup.STATIC_POD, PodSetup.UNSUPPORTED_ENGINE)


def is_managed_by_kubelet(container: Container) -> bool:
    """Return whether the container belongs to a pod."""
    return any(manager.code == "kubelet" for manager in find_container_managers(container, ()))
