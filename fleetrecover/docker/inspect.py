"""Convert Docker's or Podman's inspect document to a ContainerSpec."""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from fleetrecover.docker.podman import is_podman_inspect, parse_podman_inspect
from fleetrecover.docker.spec import ContainerSpec, drop_unknown_fields, parse_docker_inspect
from fleetrecover.errors import Unsupported


def parse_inspect(
    container: Mapping[str, Any], image: Mapping[str, Any] | None = None, info: Mapping[str, Any] | None = None
) -> ContainerSpec:
    """Read one element of `docker inspect` or `podman inspect`. See `parse_docker_inspect` and `parse_podman_inspect`."""
    return (
        parse_podman_inspect(container, image)
        if is_podman_inspect(container)
        else parse_docker_inspect(container, image, info)
    )


def parse_inspect_leniently(container: Mapping[str, Any], image: Mapping[str, Any] | None = None) -> ContainerSpec:
    """Read a container that stays in use, which a field that cannot be reproduced must not prevent.

    The spec's `unknown` names the first such field. Raises like `parse_inspect` if etcd's own settings are affected.
    """
    try:
        return parse_inspect(container, image)
    except Unsupported as error:
        if is_podman_inspect(container):
            raise
        return replace(parse_docker_inspect(drop_unknown_fields(container), image), unknown=error.message)
