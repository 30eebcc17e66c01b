"""Convert Docker's or Podman's inspect document to a ContainerSpec."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from fleetrecover.docker.podman import from_podman, is_podman
from fleetrecover.docker.spec import ContainerSpec, from_docker


def from_inspect(
    container: Mapping[str, Any], image: Mapping[str, Any] | None = None, info: Mapping[str, Any] | None = None
) -> ContainerSpec:
    """Read one element of `docker inspect` or `podman inspect`. See `from_docker` and `from_podman`."""
    return from_podman(container, image) if is_podman(container) else from_docker(container, image, info)
