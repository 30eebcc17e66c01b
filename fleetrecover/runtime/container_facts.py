"""Convert the `inspect` output of a container and its image into facts."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from typing import Any

from fleetrecover.docker.etcd_config import is_etcd_container
from fleetrecover.docker.inspect import parse_inspect_leniently
from fleetrecover.docker.spec import (
    ContainerSpec,
    container_to_host_path,
    require_container_spec,
    unreproducible_setting,
)
from fleetrecover.errors import FleetRecoverError, FormatError
from fleetrecover.etcd.config import EtcdConfig, etcdctl_tls_files, find_config_file_path, local_client_url
from fleetrecover.etcd.config_file import MOST_BYTES
from fleetrecover.etcd.wrappers import EtcdProcess
from fleetrecover.facts import Container
from fleetrecover.language import _
from fleetrecover.runtime import rancher_container
from fleetrecover.runtime.base import Read
from fleetrecover.shell import containers, probes, rancher
from fleetrecover.shell.inspect import restart_policy_from_inspect
from fleetrecover.util.parsing import parse_or_raise_format_error

HELPER_NAMES = (
    "etcd-rolling-snapshots",
    "etcd-snapshot-once",
    "etcd-restore",
    "etcd-download-backup",
    "etcd-Serve-backup",
    "etcd-checksum-checker",
    "etcd-extract-statefile",
    "etcd-remove-snapshot",
    "etcd-fix-perm",
)
"""RKE's etcd-related containers that are not an etcd themselves."""


def find_rke_helpers(found: Iterable[Mapping[str, Any]]) -> tuple[tuple[str, str], ...]:
    """Return the name and state of each of RKE's helper containers."""
    named = [(str(doc.get("Name", "")).lstrip("/"), str((doc.get("State") or {}).get("Status", ""))) for doc in found]
    return tuple((name, state) for name, state in named if name in HELPER_NAMES)


def writable_mounts(found: Iterable[Mapping[str, Any]]) -> dict[str, list[str]]:
    """Return the host paths that each container can write to, by container id."""
    return {
        str(doc.get("Id", "")): [str(each.get("Source") or "") for each in doc.get("Mounts") or () if each.get("RW")]
        for doc in found
    }


def read_etcd_containers(
    cli: str, found: Sequence[Mapping[str, Any]], read: Read, wanted: str = ""
) -> tuple[Container, ...]:
    """Return the etcd containers, reading their images and configuration files too. Raises FormatError, RemoteError.

    The container called `wanted` also counts if etcd runs in it as another program's child.
    """
    etcds = [doc for doc in found if _runs_etcd(doc, wanted, read)]
    ids = sorted({str(doc.get("Image", "")) for doc in etcds} - {""})
    images = read(containers.inspect_images(cli, ids)) if ids else {}
    facts = [_read_container_with_config(doc, images.get(str(doc.get("Image", ""))), read) for doc in etcds]
    return rancher_container.drop_superseded_ranchers(facts)


def _runs_etcd(doc: Mapping[str, Any], wanted: str, read: Read) -> bool:
    name = str(doc.get("Name", "")).lstrip("/")
    if name in HELPER_NAMES:
        return False
    if (
        is_etcd_container(doc)
        or parse_or_raise_format_error("inspect", lambda: rancher_container.parse_minimal_rancher_spec(doc)) is not None
    ):
        return True
    if not wanted or name != wanted or parse_container_facts(doc, None).state != "running":
        return False
    return read(containers.read_etcd_process(str(doc.get("Id", "")))) is not None


def _read_container_with_config(doc: Mapping[str, Any], image: Mapping[str, Any] | None, read: Read) -> Container:
    """Return a container's facts, with the etcd that its script has started, and a `--config-file` that is on the host."""
    found, process = parse_container_facts(doc, image), None
    if found.state == "running" and found.config is not None and found.config.scripted:
        process = read(containers.read_etcd_process(found.id))
        found = parse_container_facts(doc, image, process=process)
    spec = None if found.spec is None else require_container_spec(found.spec)
    if process is None and spec is not None and rancher_container.is_rancher(spec):
        volume = container_to_host_path(spec, rancher.HOME)
        process = read(rancher.read_rancher_etcd_process(volume, spec.environment)) if volume else None
        return parse_container_facts(doc, image, process=process)
    path = find_config_file_path(process or spec) if spec is not None else ""
    outside = container_to_host_path(spec, path) if spec is not None and path else None
    if outside is None:
        return found
    try:
        text = read(probes.read_file_head(outside, MOST_BYTES + 1))
    except FormatError:
        return found  # its `spec_problem` already reports the unread file
    return parse_container_facts(doc, image, text.decode("utf-8", "replace"), process)


def parse_container_facts(
    doc: Mapping[str, Any], image: Mapping[str, Any] | None, file: str | None = None, process: EtcdProcess | None = None
) -> Container:
    """Convert a container's inspect document, and its image's if available, into facts. Raises FormatError.

    `file` is the text of etcd's `--config-file`, and `process` the etcd that the container's script has started.
    """
    return parse_or_raise_format_error("inspect", lambda: _build_container_facts(doc, image, file, process))


def _build_container_facts(
    doc: Mapping[str, Any], image: Mapping[str, Any] | None, file: str | None, process: EtcdProcess | None
) -> Container:
    spec: ContainerSpec | None = None
    problem = None
    try:
        spec = parse_inspect_leniently(doc, image)
    except FleetRecoverError as error:
        spec, problem = rancher_container.parse_minimal_rancher_spec(doc), error.message
    config: EtcdConfig | None = None
    endpoint, tls = "", tuple[str, ...]()
    if spec is not None:
        config, problem = _parse_config_leniently(spec, file, process)
    if spec is not None and config is not None:
        try:
            endpoint, tls = local_client_url(config), container_etcdctl_tls_files(spec, config)
        except FleetRecoverError as error:
            problem = error.message
    details, state, host = doc.get("Config") or {}, doc.get("State") or {}, doc.get("HostConfig") or {}
    return Container(
        id=str(doc.get("Id", "")),
        name=str(doc.get("Name", "")).lstrip("/"),
        state=str(state.get("Status", "")),
        image=str(details.get("Image", "")),
        image_id=str(doc.get("Image", "")),
        restart_policy=restart_policy_from_inspect(doc),
        network=str(host.get("NetworkMode", "")),
        labels={str(key): str(value) for key, value in (details.get("Labels") or {}).items()},
        exit_code=int(state.get("ExitCode") or 0),
        created=str(doc.get("Created", "")),
        config=config,
        data_path=_data_dir_on_host(config, spec),
        endpoint=endpoint,
        tls=tls,
        forced=_has_force_new_cluster(config, doc),
        started_at=str(state.get("StartedAt") or ""),
        finished_at=str(state.get("FinishedAt") or ""),
        spec=spec,
        spec_problem=problem or unreproducible_setting(spec) or None,
        error=str(state.get("Error") or ""),
        unseen=bool(state.get("Unseen")),
        wal_path=container_to_host_path(spec, config.separate_wal_dir)
        if spec is not None and config is not None and config.separate_wal_dir
        else None,
        inside=_find_unmounted_etcd_dir(config, spec),
    )


def with_facts_from_spec(found: Container, spec: ContainerSpec) -> Container:
    """Return the container's facts with those from its definition filled in."""
    found = replace(found, spec=spec, labels=dict(spec.labels), network=spec.network)
    try:
        config = EtcdConfig.parse_for_reading(spec)
        problem = "" if not config.opaque else _("its command is not etcd itself: {opaque}", opaque=config.opaque)
        endpoint, tls = local_client_url(config), container_etcdctl_tls_files(spec, config)
    except FleetRecoverError as error:
        return replace(found, spec_problem=error.message)
    places = {path: container_to_host_path(spec, path) for path in (config.data_dir, config.separate_wal_dir) if path}
    return replace(
        found,
        config=config,
        spec_problem=problem or None,
        endpoint=endpoint,
        tls=tls,
        forced=config.force_new_cluster,
        data_path=places.get(config.data_dir),
        wal_path=places.get(config.separate_wal_dir),
        inside=next((path for path, outside in places.items() if outside is None), ""),
    )


def _parse_config_leniently(
    spec: ContainerSpec, file: str | None, process: EtcdProcess | None
) -> tuple[EtcdConfig | None, str | None]:
    """Return etcd's settings as far as they are known, and the reason if its command must not be rewritten."""
    try:
        return EtcdConfig.from_spec(spec), None
    except FleetRecoverError as error:
        problem = error.message
    try:
        return EtcdConfig.parse_for_reading(spec, file, process), problem
    except FleetRecoverError as error:
        if process is not None:  # the container's own settings still show that a script starts etcd
            return _parse_config_leniently(spec, None, None)
        return None, error.message


def _find_unmounted_etcd_dir(config: EtcdConfig | None, spec: ContainerSpec | None) -> str:
    """Return the container path of the first etcd directory that is not on a mount; empty if all are."""
    if config is None or spec is None:
        return ""
    return next(
        (path for path in (config.data_dir, config.wal_dir) if path and container_to_host_path(spec, path) is None), ""
    )


def container_etcdctl_tls_files(spec: ContainerSpec, config: EtcdConfig) -> tuple[str, ...]:
    """Return the CA, certificate and key for etcdctl inside the container; empty if etcd uses plain HTTP."""
    files = etcdctl_tls_files(spec, config)
    if files is None:
        return ()
    return (files.cacert, files.cert, files.key)


def _has_force_new_cluster(config: EtcdConfig | None, doc: Mapping[str, Any]) -> bool:
    if config is not None:
        return config.force_new_cluster
    details = doc.get("Config") or {}
    words = [*(details.get("Cmd") or []), *(details.get("Entrypoint") or []), *(details.get("Env") or [])]
    return any("force-new-cluster" in str(word) or "FORCE_NEW_CLUSTER" in str(word) for word in words)


def _data_dir_on_host(config: EtcdConfig | None, spec: ContainerSpec | None) -> str | None:
    if config is None or spec is None or not config.data_dir:
        return None
    return container_to_host_path(spec, config.data_dir)
