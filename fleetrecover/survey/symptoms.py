"""Read what a member's own log and metrics say about it, and then look on its host for the cause."""

import re
import time
from collections.abc import Sequence
from dataclasses import replace
from ipaddress import ip_address
from typing import Any

from fleetrecover.cluster.instances import certificate_paths_on_host, own_container_in_fleet
from fleetrecover.cluster.members import port_of_url
from fleetrecover.cluster.symptoms import (
    LOG_UNKNOWN,
    has_unreadable_etcd_log,
    is_sole_member,
    unknown_peer_error,
    was_stopped_repeatedly,
)
from fleetrecover.etcd.output import FORGOTTEN, find_fatal_error
from fleetrecover.etcd.symptoms import (
    WINDOW,
    FlushTimes,
    has_served_since_panic,
    log_predates_start,
    parse_log_symptoms,
)
from fleetrecover.facts import Container, NodeFacts, Problem
from fleetrecover.language import _
from fleetrecover.model import Fleet
from fleetrecover.runtime import is_rancher, runtime_name_of, runtime_of
from fleetrecover.shell import rancher, symptoms
from fleetrecover.shell.base import Probe
from fleetrecover.shell.evidence import CertificateFiles, probe_tcp_ports
from fleetrecover.shell.symptoms import read_last_unit_exit, read_pod_stop_causes
from fleetrecover.survey.reader import NodeReader
from fleetrecover.util.run_names import parse_run_start_time
from fleetrecover.util.timestamps import parse_iso_timestamp

_DENIED = re.compile("permission denied|error listing data dir")
"""etcd 3.4 does not say why it cannot list its data directory."""
_STREAMS = frozenset({"default", "stderr", "stdout", "/dev/stderr", "/dev/stdout", "systemd/journal"})
"""The values of --log-outputs that reach the runtime's log."""
_SCHEME = re.compile(r"^[A-Za-z][A-Za-z0-9+.-]*:(?://)?")
"""A scheme before such a value, as in RKE2's `nonblock:stderr`."""
_PANICS_WITHIN = 60.0
"""Seconds after its start within which etcd has heard from the leader, if there is one."""
_BY_SIGNAL = 128
"""A container's exit code from this on is that of a signal."""


def member_log_probe(fleet: Fleet, node: NodeFacts, own: Container, lines: int) -> Probe[str]:
    """Return the probe for the last lines of each log that the node's etcd writes to."""
    rt = runtime_of(fleet, node.host)
    log = rt.logs(own.name, lines)
    if own.spec is not None and is_rancher(own.spec) and (file := rt.on_host(own.spec, rancher.K3S_LOG)):
        return symptoms.read_log_and_file(log.command, file, lines)
    return log


def notable_log_lines_probe(fleet: Fleet, node: NodeFacts) -> Probe[str] | None:
    """Return the probe for the log of the node's etcd; None if it has none, or a run has fenced it."""
    own = own_container_in_fleet(fleet, node)
    if own is None or own.is_inactive_backup:
        return None
    log = symptoms.read_log_and_last_clean_time(member_log_probe(fleet, node, own, symptoms.LOG_LINES).command)
    return symptoms.read_notable_log_lines(log.command)


def flush_times_probe(fleet: Fleet, node: NodeFacts) -> Probe[FlushTimes | None] | None:
    """Return the probe for a member's flush times; None unless it responds, on the host's own network."""
    own = own_container_in_fleet(fleet, node)
    if own is None or own.config is None or node.status is None or own.network != "host":
        return None
    url = own.config.given.get("listen-metrics-urls", "").partition(",")[0] or own.endpoint
    files = CertificateFiles("", "", "")
    if own.tls and url.startswith("https://"):
        ca, cert, key = own.tls
        files = certificate_paths_on_host(fleet, node.host, own, cert, key, ca)
    return symptoms.query_flush_times(url, files)


def collect_symptoms(fleet: Fleet, reader: NodeReader, node: NodeFacts) -> NodeFacts:
    """Add the member's symptoms. Only a member that has some, or is the only one, costs another round trip."""
    own, probe = own_container_in_fleet(fleet, node), notable_log_lines_probe(fleet, node)
    if own is None or probe is None:
        return node
    text, problem = reader.try_parse(probe, reader.run_batch([probe])[0])
    gap = problem.message if problem is not None else ""
    if text is not None:
        now = time.time() + (node.clock_offset or 0.0)
        seen = parse_log_symptoms(
            _mask_secrets(fleet, node, own, text), now, node.utc_offset, running=own.state == "running"
        )
        node = replace(node, symptoms=replace(seen, stops=max(0, seen.stops - _count_stops_by_own_runs(node))))
        node = _with_recurring_panic(node, own, _mask_secrets(fleet, node, own, text), now)
        gap = _describe_log_gap(node, own, text, now)
    if gap:
        node = replace(node, unknown=(*node.unknown, Problem(LOG_UNKNOWN, gap)))
    wanted = _cause_probes(fleet, node, own)
    results = reader.run_batch(list(wanted.values())) if wanted else []
    for (fact, each), result in zip(wanted.items(), results, strict=True):
        if (value := reader.try_parse(each, result)[0]) is not None:
            node = replace(node, **{fact: value})
    if node.peer_callers:
        node = replace(node, answering_callers=_find_answering_callers(reader, node.peer_callers, _peer_port(own)))
    return _collect_last_stop(fleet, reader, node, own) if was_stopped_repeatedly(node) else node


def _peer_port(own: Container) -> int:
    urls = own.config.listen_peer_urls if own.config is not None else ()
    return port_of_url(next(iter(urls), ""))


def _find_answering_callers(reader: NodeReader, callers: Sequence[str], port: int) -> tuple[str, ...]:
    """Return the callers that listen on the peer port themselves. A monitor connects to that port too, but has none."""
    # At a loopback address, the member itself would answer.
    probe = probe_tcp_ports([(each, each, port) for each in callers if not ip_address(each).is_loopback])
    answers = reader.try_parse(probe, reader.run_batch([probe])[0])[0] or ()
    return tuple(each.address for each in answers if each.answer == "open")


def _with_recurring_panic(node: NodeFacts, own: Container, log: str, now: float) -> NodeFacts:
    """Judge a panic for lack of entries by the whole log, so that the moment of the survey does not matter.

    Such a member starts as usual, and panics only when it hears from the leader. Until then its log ends in that start.
    """
    if node.is_healthy or FORGOTTEN not in log:
        return node
    if has_served_since_panic(log):
        return replace(node, last_error="") if FORGOTTEN in node.last_error else node
    stays_up = own.state == "running" and now - (parse_iso_timestamp(own.started_at) or 0.0) >= _PANICS_WITHIN
    panic = find_fatal_error(log, restarted=True)
    return replace(node, last_error=panic) if FORGOTTEN in panic and not (stays_up or node.last_error) else node


def _mask_secrets(fleet: Fleet, node: NodeFacts, own: Container, text: str) -> str:
    for secret in runtime_of(fleet, node.host).secrets(own.spec) if own.spec is not None else ():
        text = text.replace(secret, "***")
    return text


def _describe_log_gap(node: NodeFacts, own: Container, text: str, now: float) -> str:
    """Return why a log that could be read is not that of the running etcd, or "". Reading stops at zeros, without an error."""
    if own.state != "running":
        return ""
    given = own.config.given if own.config is not None else {}
    outputs = given.get("log-outputs") or given.get("log-output") or "default"
    if _STREAMS.isdisjoint(_SCHEME.sub("", output) for output in outputs.split(",")):
        return _("etcd logs to {file}", file=outputs)
    started = parse_iso_timestamp(own.started_at)
    if started is not None and log_predates_start(text, started, now, node.utc_offset):
        return _("it has no line since etcd's last start")
    return ""


def _collect_last_stop(fleet: Fleet, reader: NodeReader, node: NodeFacts, own: Container) -> NodeFacts:
    """Add what the runtime knows of the last stop. The log alone cannot tell an exit from a kill."""
    kind = runtime_name_of(fleet, node.host)
    if kind == "systemd":
        exits = read_last_unit_exit(own.name)
        code, error = reader.try_parse(exits, reader.run_batch([exits])[0])[0] or (0, "")
        return replace(node, exit_code=code, exit_error=_mask_secrets(fleet, node, own, error))
    if own.state != "running" and 0 < own.exit_code < _BY_SIGNAL:
        node = replace(node, exit_code=own.exit_code)
    if kind != "static-pod":
        return node
    probe = read_pod_stop_causes()
    pod = reader.try_parse(probe, reader.run_batch([probe])[0])[0]
    if pod is None or not pod.replaced:
        return node
    stopper = _("the kubelet stops it each time it replaces the pod's sandbox")
    return replace(node, stoppers=(stopper, *node.stoppers), cgroup_drivers=pod.drivers)


def _count_stops_by_own_runs(node: NodeFacts) -> int:
    """Return the recent stops that our own runs explain: for each, its outage, its fence and its undo."""
    stops = 0
    for run_dir in node.run_dirs:
        began = parse_run_start_time(run_dir.run)
        if began is not None and time.time() - began.timestamp() < 2 * WINDOW:
            stops += 3 if run_dir.undone else 2
    return stops


def _cause_probes(fleet: Fleet, node: NodeFacts, own: Container) -> dict[str, Probe[Any]]:
    """Return the probes that the node's symptoms call for, by the field of NodeFacts that each fills."""
    wanted: dict[str, Probe[Any]] = {}
    seen, flushes = node.symptoms, flush_times_probe(fleet, node)
    # Without a leader, every request is slow.
    has_leader = node.status is not None and node.status.leader_id != 0
    is_slow = seen is not None and bool(seen.stalls or (seen.is_slow and has_leader))
    if flushes is not None and (is_slow or has_unreadable_etcd_log(node)):
        wanted["flush_times"] = flushes
    if was_stopped_repeatedly(node):
        wanted["stoppers"] = symptoms.find_what_stops_etcd()
    # A wiped first member looks healthy, and its log need not show the former members that still call it.
    if (is_sole_member(node) or unknown_peer_error(node)) and own.config is not None:
        wanted["peer_callers"] = symptoms.find_peer_port_callers(_peer_port(own), on_host_network=own.network == "host")
    if owners := _file_ownership_probe(fleet, node, own):
        wanted["foreign_files"] = owners
    return wanted


def _file_ownership_probe(fleet: Fleet, node: NodeFacts, own: Container) -> Probe[tuple[str, ...]] | None:
    """Return the probe for files of another owner, if an etcd that is not root was denied access."""
    if own.spec is None or own.config is None or node.data is None or not _DENIED.search(node.last_error):
        return None
    user = own.spec.runs_as.partition(":")[0]
    if user in ("", "0", "root"):
        return None
    # A recovery gives an empty directory to etcd's user by itself.
    directories = [node.data.real, node.data.wal] if node.has_member_data else []
    rt = runtime_of(fleet, node.host)
    files = [rt.on_host(own.spec, path) for path in own.config.tls_files if path in node.last_error]
    return symptoms.find_files_not_owned_by(user, list(filter(None, directories)), list(filter(None, files)))
