"""Find the locks that a recovery or a restore hands back to their earlier holders. Read only.

If writes are missing, so may be the end of a lease, and the next holder's key. The earlier holder then finds its own key with
a new lease, and acts as if nothing had happened. Revoking the leases would not help: it could still win the lock alone.
A failure to read never blocks a run, and is shown as unknown.
"""

from __future__ import annotations

import posixpath
from dataclasses import replace
from pathlib import Path

from fleetrecover import bounds
from fleetrecover.commands.base import Probe
from fleetrecover.commands.history import list_leased_keys
from fleetrecover.commands.probes import read_file_part
from fleetrecover.errors import FleetRecoverError
from fleetrecover.etcd import snapshot
from fleetrecover.etcd.leases import LeasedKeys, add_leased_keys_from_wal, read_leased_keys
from fleetrecover.etcd.log import Log
from fleetrecover.etcd.requests import iter_requests_backwards
from fleetrecover.facts import NodeFacts, Survey
from fleetrecover.language import _
from fleetrecover.model import Transport
from fleetrecover.planning.plan import Plan, RevisionAction
from fleetrecover.snapshots.transfer import download_from_node
from fleetrecover.survey.reader import NodeReader
from fleetrecover.util.signals import scratch_directory

_COPIED = 64 * bounds.MIB
"""The largest database that is copied from a host without perl. A larger one would prolong the outage."""
_WAL_TAILS = (1 << 16, 4 * bounds.MIB)
"""How many bytes are read from the end of the WAL, at first and at most."""


def collect_survivor_leased_keys(plan: Plan, survey: Survey, transport: Transport) -> Plan:
    """Return the plan with the survivor's leased keys, if it rebuilds the cluster from data that may lack writes."""
    change = plan.revision
    if plan.survivor is None or change is None or change.action is RevisionAction.NONE or change.requested:
        return plan
    node = survey.node(plan.survivor)
    if node.is_healthy:  # its leases are running already
        return plan
    try:
        found = _read_member_leased_keys(node, transport)
    except FleetRecoverError as error:
        found = LeasedKeys(problem=error.message)
    except OSError as error:
        found = LeasedKeys(problem=str(error))
    return replace(plan, leased=found)


def read_leased_keys_from_file(file: Path) -> LeasedKeys:
    """Return the leased keys of a snapshot or a database on this machine."""
    try:
        with file.open("rb") as handle:
            return read_leased_keys(snapshot.file_range_reader(handle), file.name)
    except FleetRecoverError as error:
        return LeasedKeys(problem=error.message)
    except OSError as error:
        return LeasedKeys(problem=str(error))


def _read_member_leased_keys(node: NodeFacts, transport: Transport) -> LeasedKeys:
    if node.pair is not None or node.db is None or node.log is None or not node.log_path:
        return LeasedKeys(problem=_("the data of {node} has to be assembled first", node=node.name))
    reader, path = NodeReader(node.host, transport), posixpath.join(node.log_path, "snap", "db")
    on_host = list_leased_keys(path, node.db.page_size, node.db.size)
    has_unapplied = (node.log.last_write or 0) > node.db.consistent_index
    tails = [_wal_tail_probe(node, node.log, size) for size in _WAL_TAILS] if has_unapplied else []
    reader.prefetch([on_host, *tails[:1]])
    found = reader.read(on_host)
    if found is None and node.db.size > _COPIED:
        return LeasedKeys(problem=_("{node} has no perl that can read the database", node=node.name))
    if found is None:
        with scratch_directory() as directory:
            download_from_node(node.host, transport, path, node.db.size, "", directory / "db")
            found = read_leased_keys_from_file(directory / "db")
    if not has_unapplied:
        return found
    # The recovery keeps the entries that the database has not applied, and one of them may take a lock.
    log, applied = node.log, node.db.consistent_index
    for tail in tails:
        requests = iter_requests_backwards(log.tail.segment, reader.read(tail), log, log.last.index)
        unapplied = [each for each in requests if each.index > applied]
        found = add_leased_keys_from_wal(found, unapplied)
        if len(unapplied) == log.last.index - applied:
            return found
    return replace(found, problem=_("{node} has not applied much of its WAL yet", node=node.name))


def _wal_tail_probe(node: NodeFacts, log: Log, size: int) -> Probe[bytes]:
    """Read about `size` bytes from the end of the last segment. Records begin at multiples of 8."""
    segment = posixpath.join(node.log_wal or f"{node.log_path}/wal", log.tail.segment)
    start = max(0, log.tail.offset - size) & ~7
    return read_file_part(segment, start, log.tail.offset - start)
