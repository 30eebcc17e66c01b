"""Read what keeps a host's etcd from running, and whether an etcd that runs has left fuller data behind."""

from __future__ import annotations

import re
import time
from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from fleetrecover.cluster.instances import own_of
from fleetrecover.cluster.members import host_of_url
from fleetrecover.cluster.wiped import is_fuller, may_be_wiped
from fleetrecover.commands import evidence, probes
from fleetrecover.commands.base import Probe
from fleetrecover.commands.paths import DEFAULT_DATA
from fleetrecover.etcd.output import STACK_LINES, fatal_error
from fleetrecover.facts import AWAITS_QUORUM, Container, KeptData, NodeFacts
from fleetrecover.model import Fleet
from fleetrecover.runtime import runtime_of
from fleetrecover.survey.reader import NodeReader, read_remote_db
from fleetrecover.util.timestamps import seconds

_STOPPED = (0, 137, 143, 255)
"""The exit codes after a stop, a kill or a power cut."""
_CRASHES_WITHIN = 20.0
"""Seconds after its start in which a silent etcd may be between two crashes."""
_MOST_DATABASES = 8
_FIXED_ADDRESS = re.compile(r"(?!127\.|0\.)\d+\.\d+\.\d+\.\d+")


def likely_probes(fleet: Fleet, node: NodeFacts) -> tuple[Probe[Any], ...]:
    """Return the probes that `with_causes` is likely to need, judging by the node's instances alone."""
    own = own_of(fleet, node)
    if own is None:
        return ()
    return (
        *([evidence.local_addresses()] if _listens_on(node, own) else []),
        *([_log(fleet, node, own)] if _has_failed(own) else []),
        *([_databases(fleet, node, own)] if own.state == "running" else []),
    )


def with_causes(fleet: Fleet, reader: NodeReader, node: NodeFacts) -> NodeFacts:
    """Add why the node's etcd does not respond; or, if it does and may have been wiped, the fuller data beside it."""
    own = own_of(fleet, node)
    if own is None or node.status is not None:
        return _with_other_data(fleet, reader, node, own) if own is not None and may_be_wiped(node) else node
    if wanted := _listens_on(node, own):
        probe = evidence.local_addresses()
        present = reader.attempt(probe, reader.batch([probe])[0])[0]
        node = replace(node, lost_addresses=tuple(sorted(wanted - present)) if present else ())
    waits = node.status_problem is not None and node.status_problem.kind == AWAITS_QUORUM
    if _has_failed(own) or (own.state == "running" and not waits):
        log = _log(fleet, node, own)
        text = reader.attempt(log, reader.batch([log])[0])[0] or ""
        for secret in runtime_of(fleet, node.host).secrets(own.spec) if own.spec is not None else ():
            text = text.replace(secret, "***")
        began = seconds(own.started_at) if own.state == "running" else None
        restarted = began is not None and time.time() + (node.clock_offset or 0.0) - began < _CRASHES_WITHIN
        node = replace(node, last_error=fatal_error(text, restarted=restarted))
    return node


def _has_failed(own: Container) -> bool:
    return own.state == "restarting" or (not own.running and own.exit_code not in _STOPPED)


def _listens_on(node: NodeFacts, own: Container) -> frozenset[str]:
    """Return the host's addresses that etcd binds. A login that acts through a container may see another network."""
    if own.config is None or own.network != "host" or node.through:
        return frozenset()
    hosts = map(host_of_url, (*own.config.listen_peer_urls, *own.config.listen_client_urls))
    return frozenset(filter(_FIXED_ADDRESS.fullmatch, hosts))


def _log(fleet: Fleet, node: NodeFacts, own: Container) -> Probe[str]:
    return runtime_of(fleet, node.host).logs(own.name, STACK_LINES // 4)


def _databases(fleet: Fleet, node: NodeFacts, own: Container) -> Probe[tuple[probes.WalFile, ...]]:
    mounts: Sequence[str] = runtime_of(fleet, node.host).files(own.spec) if own.spec and own.config else ()
    return evidence.other_databases(own.data_path or DEFAULT_DATA, sorted(mounts))


def _with_other_data(fleet: Fleet, reader: NodeReader, node: NodeFacts, own: Container) -> NodeFacts:
    probe = _databases(fleet, node, own)
    live = {f"{path.rstrip('/')}/member/snap/db" for path in (node.data.path, node.data.real)} if node.data else set()
    files = [file for file in reader.attempt(probe, reader.batch([probe])[0])[0] or () if file.path not in live]
    found = []
    for file in files[:_MOST_DATABASES]:
        db = reader.tried("other-databases", lambda file=file: read_remote_db(reader, file))[0]  # type: ignore[misc]
        if db is not None and is_fuller(node, db.revision, db.members):
            found.append(KeptData(file.path, revision=db.revision))
    return replace(node, other_data=tuple(found))
