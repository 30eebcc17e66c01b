"""Select a host's runtime, and answer the questions that depend on its kind but are not part of `Runtime`.

The inventory sets the runtime for the whole cluster or per host.
"""

from collections.abc import Callable
from dataclasses import replace

from fleetrecover.docker.passwords import find_container_passwords
from fleetrecover.docker.spec import ContainerSpec
from fleetrecover.facts import Container, Definition, NodeFacts
from fleetrecover.language import N_, _
from fleetrecover.model import Fleet, Host
from fleetrecover.runtime.base import ManualCommands, Read, Runtime
from fleetrecover.runtime.container_facts import read_etcd_containers
from fleetrecover.runtime.containers import Containers
from fleetrecover.runtime.static_pod import PodManualCommands, StaticPods
from fleetrecover.runtime.systemd import Systemd
from fleetrecover.shell.pod_scripts import DOCKER
from fleetrecover.systemd.rewrite import unit_to_container_spec
from fleetrecover.systemd.unit import UnitSpec


def _build_container_runtime(fleet: Fleet, host: Host | None) -> Runtime:
    kind = runtime_name_of(fleet, host)
    if kind not in KINDS or kind == fleet.etcd.runtime:
        # `[etcd] cli` applies only to the cluster-wide runtime.
        return Containers(
            "podman" if kind == "podman" and fleet.etcd.cli == "docker" else fleet.etcd.cli,
            bool(fleet.etcd.user),
            stretch=fleet.ssh.timeout_factor,
        )
    return Containers(kind, bool(fleet.etcd.user), stretch=fleet.ssh.timeout_factor)


KINDS: dict[str, Callable[[Fleet, Host | None], Runtime]] = {
    "docker": _build_container_runtime,
    "podman": _build_container_runtime,
    "static-pod": lambda fleet, _: StaticPods(has_login=bool(fleet.etcd.user), stretch=fleet.ssh.timeout_factor),
    "systemd": lambda fleet, _: Systemd(has_login=bool(fleet.etcd.user), stretch=fleet.ssh.timeout_factor),
}
"""The supported runtimes by inventory name. Each factory takes a host, or None for the cluster's default."""

FENCES_FROM = _("podman 5.1 or later, systemd 218 or later, CRI-O with podman installed")
"""The requirements for fencing. Without them a runtime cannot keep etcd from starting (see `cannot_fence`)."""

ENGINE_UNITS = {"docker": ("docker",), "static-pod": ("crio", "containerd", "docker")}
"""The systemd units of which one runs the daemon of a runtime that has one."""

UNSUPPORTED_ENGINE = N_("{node} runs etcd as a static pod of the kubelet, but the inventory names another runtime")
"""The message for a static pod that the inventory describes as something else."""


def runtime_name_of(fleet: Fleet, host: Host | None = None) -> str:
    return (host.runtime if host is not None else None) or fleet.etcd.runtime


def uses_systemd_unit(fleet: Fleet, host: Host) -> bool:
    """Return whether the inventory names a host's etcd with `unit` instead of `container`."""
    return runtime_name_of(fleet, host) == "systemd"


def uses_container_cli(fleet: Fleet, host: Host) -> bool:
    """Return whether a host's etcd is a plain container, whose mounts are known even if its settings are not."""
    return isinstance(runtime_of(fleet, host), Containers)


def configured_instance_name(fleet: Fleet, host: Host) -> str:
    """Return the unit or container name that the inventory gives a host's etcd, whether or not it exists."""
    if uses_systemd_unit(fleet, host):
        return (host.unit or fleet.etcd.unit or "etcd").removesuffix(".service")
    return host.container or fleet.etcd.container


def runtime_of(fleet: Fleet, host: Host | str | None = None) -> Runtime:
    """Return a host's runtime, or the cluster's default for None or an unknown host name.

    An unsupported runtime is surveyed as containers. The diagnosis refuses any change to it.
    """
    found = next((each for each in fleet.hosts if each.name == host), None) if isinstance(host, str) else host
    return KINDS.get(runtime_name_of(fleet, found), _build_container_runtime)(fleet, found)


def with_grace(rt: Runtime, grace: int) -> Runtime:
    """Return the runtime that sends SIGKILL `grace` seconds after SIGTERM. One that a program has added stays as it is.

    This is how long it waits for an instance that it fences or removes.
    """
    return replace(rt, grace=grace) if isinstance(rt, Containers | Systemd | StaticPods) else rt


def manual_commands_of(fleet: Fleet, node: NodeFacts) -> ManualCommands:
    """Return the commands to suggest for a surveyed host. A static pod's depend on the engine that the survey found."""
    rt = runtime_of(fleet, node.host)
    if isinstance(rt, StaticPods):
        return PodManualCommands(on_docker=(node.cli_version or "").startswith(DOCKER))
    return rt.manual_commands


def passwords_of_definition(definition: Definition) -> set[str]:
    return find_container_passwords(
        unit_to_container_spec(definition) if isinstance(definition, UnitSpec) else definition
    )


def runs_as_non_root(definition: Definition) -> bool:
    """Return whether a definition, or its image, runs etcd as another user than root."""
    user = definition.user
    if not user and isinstance(definition, ContainerSpec) and definition.from_image is not None:
        user = definition.from_image.user
    return user.partition(":")[0] not in ("", "0", "root")


def list_all_etcd_containers(runtime: Runtime, read: Read) -> tuple[Container, ...]:
    """Return an engine's etcd containers, also those that a survey leaves out. Other runtimes have none."""
    if not isinstance(runtime, Containers):
        return ()
    return read_etcd_containers(runtime.cli, read(runtime.listing("etcd")).rows, read)
