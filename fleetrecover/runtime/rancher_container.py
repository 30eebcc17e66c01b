"""Rancher's single-container install, whose etcd is started by Rancher itself and stored below its volume, HOME.

    2.0, 2.1        `etcd`                    inside the process `rancher`, with TLS; the image has no etcdctl
    2.2             `management-state/etcd`   the same, on plain HTTP
    2.3 to 2.6.2    `management-state/etcd`   a child process, on plain HTTP
    from 2.6.3      `k3s/server/db/etcd`      inside `k3s server`, with k3s's TLS; the image has only etcdctl

An upgrade leaves the data where it is, and links the new path to it. The files decide, because a tag such as `stable`
names no version. The container is never stopped or started: from 2.6.3, each start runs `k3s server --cluster-reset`.

Sources: rancher/rancher (`package/entrypoint.sh`, `package/Dockerfile`, `main.go`) and rancher/norman (`pkg/kwrapper`).
"""

import re
from collections.abc import Mapping, Sequence
from typing import Any

from fleetrecover.docker.spec import ContainerSpec, parse_mount_points
from fleetrecover.facts import Container
from fleetrecover.runtime.base import Read
from fleetrecover.shell.rancher import HOME, probe_default_member_data

STANDS_IN_FOR = "fleetrecover.stands-in-for"
"""The label of a plain etcd that the operator runs on Rancher's data for a recovery. It has the name of Rancher's container."""


def is_rancher(spec: object) -> bool:
    """Return whether a definition is Rancher's single container. A Rancher that runs as a pod has no etcd."""
    if not isinstance(spec, ContainerSpec) or "io.kubernetes.pod.name" in dict(spec.labels):
        return False
    repository = spec.image.partition("@")[0].rpartition("/")[2].partition(":")[0]
    its_image = repository == "rancher" or "CATTLE_SERVER_IMAGE" in spec.environment
    return its_image and spec.argv[:1] == ("entrypoint.sh",) and spec.directory == HOME


def parse_minimal_rancher_spec(doc: Mapping[str, Any]) -> ContainerSpec | None:
    """Return what is needed to find etcd in Rancher's container, from its `inspect` document; None for another container.

    It is never recreated, so a setting that cannot be reproduced must not hide it.
    """
    if doc.get("Path") != "entrypoint.sh":
        return None
    config = doc.get("Config") or {}
    spec = ContainerSpec(
        image=str(config.get("Image") or ""),
        name=str(doc.get("Name") or "").lstrip("/"),
        entrypoint=("entrypoint.sh",),
        env=tuple(config.get("Env") or ()),
        labels=tuple((config.get("Labels") or {}).items()),
        workdir=str(config.get("WorkingDir") or ""),
        mount_points=parse_mount_points(doc.get("Mounts") or ()),
    )
    return spec if is_rancher(spec) else None


def has_etcd_program(container: Container) -> bool:
    """Return whether Rancher's image has etcd and etcdctl, which is so from 2.3 until k3s embeds etcd."""
    assert isinstance(container.spec, ContainerSpec)
    version = container.spec.environment.get("CATTLE_SERVER_VERSION") or container.image.rpartition(":")[2]
    return not container.tls and re.match(r"v2\.([345]\.|6\.[012]\b)", version) is not None


def drop_rancher_beside_member(found: tuple[Container, ...], wanted: str, read: Read) -> tuple[Container, ...]:
    """Leave out a Rancher that the inventory does not name, if the host has another etcd or only its data.

    Rancher often runs on a node of the cluster that it manages. Its healthy etcd must not pass for a member whose
    container was removed.
    """
    ranchers = [one for one in found if is_rancher(one.spec)]
    if not ranchers or any(one.name == wanted for one in found):
        return found
    its_data = {one.data_path for one in ranchers}
    if any(one.data_path not in its_data for one in found) or read(probe_default_member_data()):
        return tuple(one for one in found if one not in ranchers)
    return found


def drop_superseded_ranchers(found: Sequence[Container]) -> tuple[Container, ...]:
    """Leave out each stopped Rancher whose data another container has taken over.

    Rancher's upgrade procedure leaves the old container and a `rancher-data` container on the same volume. During a
    recovery, a plain etcd stands in for it.
    """

    def rank(one: Container) -> tuple[bool, bool, bool, str]:
        return one.is_running, not is_rancher(one.spec), one.state != "created", one.created

    def is_superseded(one: Container) -> bool:
        # A stand-in keeps the data while a run has fenced it.
        in_use = [each for each in found if each.name_before_backup is None or STANDS_IN_FOR in each.labels]
        sharing = [each for each in in_use if each.data_path == one.data_path]
        return is_rancher(one.spec) and not one.is_running and one is not max(sharing, key=rank, default=one)

    return tuple(one for one in found if not is_superseded(one))
