"""Read what keeps a host's etcd from running, and whether there is fuller data beside its data directory."""

import time
from collections.abc import Iterator, Sequence
from dataclasses import replace
from datetime import UTC, datetime
from functools import cache
from typing import Any

from fleetrecover.cluster.histories import is_database_ahead_of_cluster, is_database_of_hosts, may_have_started_empty
from fleetrecover.cluster.instances import own_container_in_fleet
from fleetrecover.cluster.replica import EMPTY_REVISION
from fleetrecover.cluster.versions import data_version_of_node, image_version
from fleetrecover.etcd.bbolt import DbFacts
from fleetrecover.etcd.output import (
    STACK_LINES,
    find_fatal_error,
    has_tls_trust_error,
    is_downgrade_error,
    is_fatal_only_in_wrapper,
    parse_last_records,
)
from fleetrecover.facts import AWAITS_QUORUM, Container, KeptData, Launcher, NodeFacts, Server, Survey
from fleetrecover.model import Fleet, Host, Transport
from fleetrecover.remote import probe_hosts
from fleetrecover.runtime import ENGINE_UNITS, runtime_name_of, runtime_of
from fleetrecover.shell import causes, evidence, probes
from fleetrecover.shell.base import Probe
from fleetrecover.shell.kubelet import read_kubelet_change
from fleetrecover.shell.paths import DEFAULT_DATA
from fleetrecover.shell.pod_scripts import DOCKER
from fleetrecover.survey.lost_addresses import (
    collect_lost_addresses,
    confirm_moved_control_plane,
    may_need_local_addresses,
)
from fleetrecover.survey.reader import NodeReader, read_remote_db
from fleetrecover.survey.symptoms import member_log_probe
from fleetrecover.util.timestamps import parse_iso_timestamp
lazy from fleetrecover.cluster.certificates import parse_and_check_certificate

_STOPPED = (0, 137, 143, 255)
"""The exit codes after a stop, a kill or a power cut."""
_CRASHES_WITHIN = 20.0
"""Seconds after its start in which a silent etcd may be between two crashes."""
_MOST_DATABASES = 8
_LAST_LINES = 20
_ADMIN_CONFIG = f"{causes.KUBEADM_DIRECTORY}admin.conf"


def cause_probes_to_prefetch(fleet: Fleet, node: NodeFacts) -> tuple[Probe[Any], ...]:
    """Return the probes that `collect_failure_causes` is likely to need, judging by the node's instances alone."""
    own = own_container_in_fleet(fleet, node)
    likely: list[Probe[Any]] = list(_platform_probes(fleet, node).values())
    if own is None:
        return tuple(likely)
    if may_need_local_addresses(node, own):
        likely.append(evidence.read_local_addresses())
    if _has_failed(own):
        likely.append(_error_log_probe(fleet, node, own))
    if own.state == "running":
        likely.append(_other_databases_probe(fleet, node, own))
        likely.extend(filter(None, [_ca_changed_probe(fleet, node, own)]))
    return tuple(likely)


def collect_failure_causes(fleet: Fleet, reader: NodeReader, node: NodeFacts) -> NodeFacts:
    """Add why the node's etcd is not healthy; or, if it responds and may have been wiped, the fuller data beside it."""
    node = _collect_platform_state(fleet, reader, node)
    own = own_container_in_fleet(fleet, node)
    local = cache(lambda: reader.read_or_none(evidence.read_local_addresses()) or frozenset())
    if own is None:
        return confirm_moved_control_plane(reader, node, local)
    if own.state == "running" and not node.is_healthy:
        node = replace(node, runs_with_old_ca=_runs_with_old_ca(fleet, reader, node, own))
    node = confirm_moved_control_plane(reader, collect_lost_addresses(reader, node, own, local), local)
    if node.status is not None:
        return _collect_fuller_databases(fleet, reader, node) if may_have_started_empty(node) else node
    if own.server is not None and own.state == "starting":
        node = replace(node, launcher=_read_rke2_kubelet_failure(fleet, reader, node, own, own.server))
    waits = node.status_problem is not None and node.status_problem.kind == AWAITS_QUORUM
    is_alive = own.state in ("running", "starting")
    if _has_failed(own) or (is_alive and not waits):
        text = _read_error_log(fleet, reader, node, own)
        began = parse_iso_timestamp(own.started_at) if is_alive else None
        restarted = began is not None and time.time() + (node.clock_offset or 0.0) - began < _CRASHES_WITHIN
        node = replace(
            node,
            last_error=find_fatal_error(text, restarted=restarted),
            wrapper_failed=is_fatal_only_in_wrapper(text, restarted=restarted),
        )
    return _collect_version_mismatch(fleet, reader, node, own)


def _read_error_log(fleet: Fleet, reader: NodeReader, node: NodeFacts, own: Container) -> str:
    """Return the end of etcd's log, without the secrets of its definition."""
    text = reader.read_or_none(_error_log_probe(fleet, node, own)) or ""
    for secret in runtime_of(fleet, node.host).secrets(own.spec) if own.spec is not None else ():
        text = text.replace(secret, "***")
    return text


def _collect_version_mismatch(fleet: Fleet, reader: NodeReader, node: NodeFacts, own: Container) -> NodeFacts:
    """Add the host's other images if etcd's tag is of another version than its data, and its refusal of that data."""
    tagged, written = image_version(own), data_version_of_node(node)
    if not tagged or not written or tagged == written:
        return node
    # Between two crashes, the log ends with a new start. Without the error, the tag would be taken for a misleading one.
    if tagged < written and not node.last_error:
        earlier = find_fatal_error(_read_error_log(fleet, reader, node, own), restarted=True)
        node = replace(node, last_error=earlier if is_downgrade_error(earlier) else "")
    listing = runtime_of(fleet, node.host).etcd_images()
    return node if listing is None else replace(node, etcd_images=reader.read_or_none(listing) or ())


def _read_rke2_kubelet_failure(
    fleet: Fleet, reader: NodeReader, node: NodeFacts, own: Container, server: Server
) -> Launcher | None:
    """Return why RKE2 starts no etcd, if its last lines report that the kubelet exits. Its etcd is a static pod."""
    records = parse_last_records(reader.read_or_none(_error_log_probe(fleet, node, own)) or "", _LAST_LINES)
    exits = [record.text for record in records if "Kubelet exited" in record.text]
    if not exits:
        return None
    error = reader.read_or_none(causes.read_rke2_kubelet_error(server.directory)) or exits[-1].partition("msg=")[
        2
    ].strip('"')
    return Launcher("kubelet", "running", error)  # not "failing": RKE2 starts it again as soon as the cause is gone


def _runs_with_old_ca(fleet: Fleet, reader: NodeReader, node: NodeFacts, own: Container) -> bool:
    """Return whether the CA file has changed since etcd started, and etcd logs handshakes that fail for lack of trust.

    The file's time alone is no evidence: a chmod changes it too, and RKE runs one each time.
    """
    changed = _ca_changed_probe(fleet, node, own)
    if changed is None or not reader.read_or_none(changed):
        return False
    return has_tls_trust_error(reader.read_or_none(_error_log_probe(fleet, node, own)) or "")


def _platform_probes(fleet: Fleet, node: NodeFacts) -> dict[str, Probe[Any]]:
    """Return the probes of the container engine, the kubelet and kubeadm that the node's state calls for, by subject."""
    own, runtime = own_container_in_fleet(fleet, node), runtime_name_of(fleet, node.host)
    is_pod = runtime == "static-pod"
    pod_is_down = is_pod and (own is None or own.state != "running")
    wanted: dict[str, Probe[Any]] = {}
    if node.cli_version is None and runtime in ENGINE_UNITS:
        wanted["launcher"] = causes.read_launcher_state(ENGINE_UNITS[runtime], of_kubelet=is_pod)
    elif pod_is_down:
        wanted["launcher"] = causes.read_launcher_state(["kubelet"])
    if own is None or pod_is_down:
        wanted["setup"] = causes.read_pod_setup()
    if is_pod or node.api_server:
        wanted["kubeadm"] = causes.read_kubeadm_certificates()
    if is_pod and node.api_server:
        wanted["moved"] = causes.read_moved_control_plane()
    # On Docker the fence always stops the kubelet. Only a member that serves has something to lose by that.
    if is_pod and node.is_healthy and (node.cli_version or "").startswith(DOCKER):
        wanted["change"] = read_kubelet_change()
    return wanted


def _collect_platform_state(fleet: Fleet, reader: NodeReader, node: NodeFacts) -> NodeFacts:
    found = {subject: reader.read_or_none(probe) for subject, probe in _platform_probes(fleet, node).items()}
    node = replace(
        node, launcher=found.get("launcher"), pod_setup=found.get("setup"), kubelet_change=found.get("change") or ""
    )
    kubeadm = found.get("kubeadm")
    if kubeadm is None:
        return node
    is_pod = runtime_name_of(fleet, node.host) == "static-pod"
    # The hosts of kubeadm's external etcd have static pods too, but no admin.conf.
    node = replace(node, is_control_plane=is_pod and any(each.files.cert == _ADMIN_CONFIG for each in kubeadm.files))
    now = time.time() + (node.clock_offset or 0.0)
    at = datetime.fromtimestamp(now, UTC)
    read = (
        reader.catch_parse_problem(
            "certificates", lambda: [parse_and_check_certificate(each, at) for each in kubeadm.files]
        )[0]
        or []
    )
    if moved := found.get("moved"):
        names = next((each.names for each in read if each.path == causes.API_SERVER_CERTIFICATE), ())
        node = replace(node, moved_control_plane=replace(moved, names=names))
    expired = tuple(each for each in read if each.expired and (parse_iso_timestamp(each.not_after) or 0.0) < now)
    # The restart includes the kubelet, which would not come back with an expired certificate.
    if expired or not is_pod:
        return replace(node, kubeadm_certificates=expired)
    outdated = tuple(name for name in fleet.kubernetes.restart if name in kubeadm.outdated)
    return replace(node, outdated_dependents=outdated)


def _ca_changed_probe(fleet: Fleet, node: NodeFacts, own: Container) -> Probe[bool] | None:
    """Return the probe for a replaced CA, which etcd reads only at its start. k3s and RKE2 write theirs as they start."""
    if own.spec is None or own.config is None or own.server is not None:
        return None
    rt = runtime_of(fleet, node.host)
    on_host = {rt.on_host(own.spec, path) for path in (own.config.ca_file, own.config.peer_ca_file) if path}
    files = sorted(filter(None, on_host))
    return causes.probe_changed_since_start(files, parse_iso_timestamp(own.started_at)) if files else None


def _has_failed(own: Container) -> bool:
    return own.state == "restarting" or (not own.is_running and own.exit_code not in _STOPPED)


def _error_log_probe(fleet: Fleet, node: NodeFacts, own: Container) -> Probe[str]:
    return member_log_probe(fleet, node, own, STACK_LINES // 4)


def _other_databases_probe(fleet: Fleet, node: NodeFacts, own: Container | None) -> Probe[tuple[probes.WalFile, ...]]:
    if own is None:
        return evidence.find_other_databases(node.data.path if node.data else DEFAULT_DATA, ())
    mounts: Sequence[str] = ()
    if own.spec is not None and own.config is not None and not own.config.opaque:
        mounts = runtime_of(fleet, node.host).files(own.spec)
    return evidence.find_other_databases(own.data_path or DEFAULT_DATA, sorted(mounts))


def _read_other_databases(fleet: Fleet, reader: NodeReader, node: NodeFacts) -> Iterator[tuple[str, DbFacts]]:
    """Yield the path and the facts of each readable database in and beside the data directory, except etcd's own."""
    probe = _other_databases_probe(fleet, node, own_container_in_fleet(fleet, node))
    live = {f"{path.rstrip('/')}/member/snap/db" for path in (node.data.path, node.data.real)} if node.data else set()
    files = [file for file in reader.read_or_none(probe) or () if file.path not in live]
    for file in files[:_MOST_DATABASES]:
        db = reader.catch_parse_problem("other-databases", lambda file=file: read_remote_db(reader, file))[0]  # type: ignore[misc]
        if db is not None:
            yield file.path, db


def _collect_fuller_databases(fleet: Fleet, reader: NodeReader, node: NodeFacts) -> NodeFacts:
    found = [
        KeptData(path, revision=db.revision)
        for path, db in _read_other_databases(fleet, reader, node)
        if is_database_ahead_of_cluster(node, db.revision, db.members)
    ]
    return replace(node, other_data=tuple(found))


def collect_databases_if_no_wal(survey: Survey, transport: Transport) -> Survey:
    """Add the databases beside the data directories if no host has a WAL. The data may only have another path."""
    if any(node.log is not None or node.status is not None for node in survey.nodes):
        return survey

    def search_host(host: Host) -> NodeFacts:
        node = survey.node(host.name)
        own_revision = node.db.revision if node.db is not None else EMPTY_REVISION
        found = [
            KeptData(path, revision=db.revision)
            for path, db in _read_other_databases(survey.fleet, NodeReader(host, transport), node)
            if db.revision > own_revision and is_database_of_hosts(survey, db.members)
        ]
        return replace(node, other_data=tuple(found))

    hosts = [node.host for node in survey.nodes if node.is_accessible and node.data is not None]
    searched = probe_hosts(hosts, search_host) if hosts else {}
    fresh = {name: node for name, node in searched.items() if isinstance(node, NodeFacts)}
    return replace(survey, nodes=tuple(fresh.get(node.name, node) for node in survey.nodes))
