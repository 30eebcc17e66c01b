"""Read what a member's own log and metrics say about it, and then look on its host for the cause."""

from __future__ import annotations

import re
import time
from dataclasses import replace
from typing import Any

from fleetrecover.cluster.instances import files_on_host, own_of
from fleetrecover.cluster.symptoms import keeps_being_stopped
from fleetrecover.commands import rancher, symptoms
from fleetrecover.commands.base import Probe
from fleetrecover.commands.evidence import CertificateFiles
from fleetrecover.etcd.symptoms import WINDOW, FlushTimes, read_symptoms
from fleetrecover.facts import Container, NodeFacts
from fleetrecover.model import Fleet
from fleetrecover.runtime import is_rancher, runtime_of
from fleetrecover.survey.reader import NodeReader
from fleetrecover.util.run_names import started_at

_DENIED = re.compile("permission denied|error listing data dir")
"""etcd 3.4 does not say why it cannot list its data directory."""


def member_log(fleet: Fleet, node: NodeFacts, own: Container, lines: int) -> Probe[str]:
    """Return the probe for the last lines of each log that the node's etcd writes to."""
    rt = runtime_of(fleet, node.host)
    log = rt.logs(own.name, lines)
    if own.spec is not None and is_rancher(own.spec) and (file := rt.on_host(own.spec, rancher.K3S_LOG)):
        return symptoms.with_log_file(log.command, file, lines)
    return log


def log_probe(fleet: Fleet, node: NodeFacts) -> Probe[str] | None:
    """Return the probe for the log of the node's etcd; None if it has none, or a run has fenced it."""
    own = own_of(fleet, node)
    if own is None or own.lies_aside:
        return None
    log = symptoms.with_last_cleaned_run(member_log(fleet, node, own, symptoms.LOG_LINES).command)
    return symptoms.notable_lines(log.command)


def flush_probe(fleet: Fleet, node: NodeFacts) -> Probe[FlushTimes | None] | None:
    """Return the probe for a member's flush times; None unless it responds, on the host's own network."""
    own = own_of(fleet, node)
    if own is None or own.config is None or node.status is None or own.network != "host":
        return None
    url = own.config.given.get("listen-metrics-urls", "").partition(",")[0] or own.endpoint
    files = CertificateFiles("", "", "")
    if own.tls and url.startswith("https://"):
        ca, cert, key = own.tls
        files = files_on_host(fleet, node.host, own, cert, key, ca)
    return symptoms.flush_times(url, files)


def with_symptoms(fleet: Fleet, reader: NodeReader, node: NodeFacts) -> NodeFacts:
    """Add the member's symptoms. Only a member that has some costs another round trip."""
    own, probe = own_of(fleet, node), log_probe(fleet, node)
    if own is None or probe is None:
        return node
    text, __ = reader.attempt(probe, reader.batch([probe])[0])
    if text is not None:
        for secret in runtime_of(fleet, node.host).secrets(own.spec) if own.spec is not None else ():
            text = text.replace(secret, "***")
        now = time.time() + (node.clock_offset or 0.0)
        seen = read_symptoms(text, now, node.utc_offset, running=own.state == "running")
        node = replace(node, symptoms=replace(seen, stops=max(0, seen.stops - _stops_of_runs(node))))
    wanted = _cause_probes(fleet, node, own)
    results = reader.batch(list(wanted.values())) if wanted else []
    for (fact, each), result in zip(wanted.items(), results, strict=True):
        if value := reader.attempt(each, result)[0]:
            node = replace(node, **{fact: value})
    return node


def _stops_of_runs(node: NodeFacts) -> int:
    """Return the recent stops that our own runs explain: for each, its outage, its fence and its undo."""
    stops = 0
    for run_dir in node.keeps:
        began = started_at(run_dir.run)
        if began is not None and time.time() - began.timestamp() < 2 * WINDOW:
            stops += 3 if run_dir.undone else 2
    return stops


def _cause_probes(fleet: Fleet, node: NodeFacts, own: Container) -> dict[str, Probe[Any]]:
    """Return the probes that the node's symptoms call for, by the field of NodeFacts that each fills."""
    wanted: dict[str, Probe[Any]] = {}
    seen, flushes = node.symptoms, flush_probe(fleet, node)
    # Without a leader, every request is slow.
    has_leader = node.status is not None and node.status.leader_id != 0
    if flushes is not None and seen is not None and (seen.stalls or (seen.is_slow and has_leader)):
        wanted["flush_times"] = flushes
    if keeps_being_stopped(node):
        wanted["stoppers"] = symptoms.stoppers()
    if owners := _owner_probe(fleet, node, own):
        wanted["foreign_files"] = owners
    return wanted


def _owner_probe(fleet: Fleet, node: NodeFacts, own: Container) -> Probe[tuple[str, ...]] | None:
    """Return the probe for files of another owner, if an etcd that is not root was denied access."""
    if own.spec is None or own.config is None or node.data is None or not _DENIED.search(node.last_error):
        return None
    user = own.spec.runs_as.partition(":")[0]
    if user in ("", "0", "root"):
        return None
    # A recovery gives an empty directory to etcd's user by itself.
    directories = [node.data.real, node.data.wal] if node.has_member else []
    rt = runtime_of(fleet, node.host)
    files = [rt.on_host(own.spec, path) for path in own.config.files if path in node.last_error]
    return symptoms.foreign_files(user, list(filter(None, directories)), list(filter(None, files)))
