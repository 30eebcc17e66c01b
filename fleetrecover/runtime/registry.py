"""PURE: which runtime a host has: as the inventory says, for the whole fleet or for that host alone."""

from __future__ import annotations

from collections.abc import Callable

from fleetrecover.model import Fleet, Host
from fleetrecover.runtime.base import Runtime
from fleetrecover.runtime.containers import Containers
from fleetrecover.runtime.static_pod import StaticPods
from fleetrecover.runtime.systemd import Systemd


def _containers(fleet: Fleet, host: Host | None) -> Runtime:
    kind = kind_of(fleet, host)
    if kind not in KINDS or kind == fleet.etcd.runtime:
        # the fleet's command line tool is that of the fleet's own runtime
        return Containers("podman" if kind == "podman" and fleet.etcd.cli == "docker" else fleet.etcd.cli)
    return Containers(kind)


KINDS: dict[str, Callable[[Fleet, Host | None], Runtime]] = {
    "docker": _containers,
    "podman": _containers,
    "static-pod": lambda *_: StaticPods(),
    "systemd": lambda *_: Systemd(),
}
"""Those that are built, by their names in the inventory: each makes the runtime of a host, or of the fleet's in general."""

FENCES_FROM = "podman from 5.1 on, systemd from 218 on, CRI-O with podman beside it"
"""Those of which some cannot: older versions keep no etcd from starting by itself (`cannot_fence`)."""


def kind_of(fleet: Fleet, host: Host | None = None) -> str:
    """What the inventory says that runs etcd on a host."""
    return (host.runtime if host is not None else None) or fleet.etcd.runtime


def named_by_unit(fleet: Fleet, host: Host) -> bool:
    """Whether `unit` names a host's etcd in the inventory, and not `container`."""
    return kind_of(fleet, host) == "systemd"


def wanted_name(fleet: Fleet, host: Host) -> str:
    """What a host's etcd is called by the inventory, whether or not there is one of that name: its unit's or container's name."""
    if named_by_unit(fleet, host):
        return (host.unit or fleet.etcd.unit or "etcd").removesuffix(".service")
    return host.container or fleet.etcd.container


def runtime_of(fleet: Fleet, host: Host | str | None = None) -> Runtime:
    """The runtime of a host, or of the fleet's hosts in general. One that is not built yet is looked at as containers: what it
    would be asked to change is refused before that (`decide/untouchable.py`). A name that the inventory does not have is one of
    the fleet's in general.
    """
    found = next((each for each in fleet.hosts if each.name == host), None) if isinstance(host, str) else host
    return KINDS.get(kind_of(fleet, found), _containers)(fleet, found)
