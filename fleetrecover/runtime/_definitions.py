"""The internal part of the runtime interface: a definition's user and passwords, and a host's etcds of any cluster."""

from __future__ import annotations

from fleetrecover.docker._passwords import find_container_passwords, find_script_passwords as find_script_passwords
from fleetrecover.docker.spec import ContainerSpec
from fleetrecover.facts import Container, Definition
from fleetrecover.runtime.base import Read, Runtime
from fleetrecover.runtime.container_facts import read_etcd_containers
from fleetrecover.runtime.containers import Containers
from fleetrecover.systemd.rewrite import unit_to_container_spec
from fleetrecover.systemd.unit import UnitSpec


def passwords_of_definition(definition: Definition) -> set[str]:
    """Return the passwords that a definition is known to have."""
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
