"""Find the locks that a recovery, a restore or an undo hands back to their earlier holders. Read only.

If writes are missing, so may be the end of a lease, and the next holder's key. The earlier holder then finds its own key with
a new lease, and acts as if nothing had happened. Revoking the leases would not help: it could still win the lock alone.
A failure to read never blocks a run, and is shown as unknown.
"""

import posixpath
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

from fleetrecover import bounds
from fleetrecover.cluster.runs import find_open_run, run_by_id
from fleetrecover.errors import FleetRecoverError, Refused
from fleetrecover.etcd import snapshot
from fleetrecover.etcd.leases import LeasedKeys, PatroniPrimary, add_leased_keys_from_wal, read_leased_keys
from fleetrecover.etcd.log import Log
from fleetrecover.etcd.requests import iter_requests_backwards
from fleetrecover.facts import RESET, NodeFacts, Survey
from fleetrecover.flows.losses import find_best_backup
from fleetrecover.language import _
from fleetrecover.model import Transport
from fleetrecover.planning.plan import Plan, RevisionAction
from fleetrecover.planning.restore.inputs import RestorePlan
from fleetrecover.planning.revision import is_provably_complete
from fleetrecover.shell.base import Probe
from fleetrecover.shell.history import list_leased_keys
from fleetrecover.shell.probes import read_file_part
from fleetrecover.shell.snapshots import read_file_size
from fleetrecover.snapshots.transfer import download_from_node
from fleetrecover.survey.live import RunningMember
from fleetrecover.survey.reader import NodeReader
from fleetrecover.survivor.choice import Choice
from fleetrecover.util.signals import scratch_directory

_COPIED = 64 * bounds.MIB
"""The largest database that is copied from a host without perl. A larger one would prolong the outage."""
_WAL_TAILS = (1 << 16, 4 * bounds.MIB)
"""How many bytes are read from the end of the WAL, at first and at most."""


def collect_survivor_leased_keys(plan: Plan, choice: Choice | None, survey: Survey, transport: Transport) -> Plan:
    """Return the plan with the survivor's leased keys, if it rebuilds the cluster from data that may lack writes."""
    change = plan.revision
    if plan.survivor is None or change is None or change.action is RevisionAction.NONE:
        return plan
    if change.requested and is_provably_complete(choice):
        return plan
    node = survey.node(plan.survivor)
    if node.is_healthy:  # its leases are running already
        return plan
    found = _read_or_report_problem(lambda: _read_member_leased_keys(node, transport))
    if _was_lossy_survivor_confirmed(plan, survey):
        found = replace(found, primaries=frozenset())
    return replace(plan, leased=_exempt_current_leaders(found, survey, transport))


def _was_lossy_survivor_confirmed(plan: Plan, survey: Survey) -> bool:
    """Return whether the operator has confirmed this data before, and Patroni cannot have failed over since."""
    run = find_open_run(survey)
    if run is None or not plan.resumed or run.kind != RESET or run.survivor != plan.survivor:
        return False
    if run.has_moved_data:
        return True
    # A run that began with a provably complete survivor has recorded a bump of 0, and has asked nothing.
    bumps = [run_dir.manifest.bump for __, run_dir in run_by_id(survey, run.run).dirs if run_dir.manifest]
    return 0 not in bumps and not survey.healthy_nodes


def read_snapshot_leased_keys(file: Path, plan: RestorePlan, survey: Survey, transport: Transport) -> LeasedKeys:
    """Return the leased keys that a restore of this file brings back."""
    found = _read_or_report_problem(lambda: _read_local_database(file))
    # A restore that has stopped a member is bound to the snapshot that was confirmed. Without quorum there is no failover.
    has_stopped_cluster = (
        plan.resumed and not survey.healthy_nodes and not run_by_id(survey, plan.run).has_only_prepared
    )
    if plan.has_moved_data or has_stopped_cluster:
        found = replace(found, primaries=frozenset())
    return _exempt_current_leaders(found, survey, transport)


def read_backup_leased_keys(survey: Survey, transport: Transport, run: str) -> LeasedKeys | None:
    """Return the leased keys that an undo of the run brings back; None if the run has no backup."""
    best = find_best_backup(survey, run)
    if best is None:
        return None
    node, data = best
    reader, path = NodeReader(node.host, transport), posixpath.join(data.part, "member", "snap", "db")
    found = _read_or_report_problem(lambda: _read_remote_database(reader, path, reader.read(read_file_size(path))))
    return _exempt_current_leaders(found, survey, transport)


def refuse_failover_since_prompt(shown: LeasedKeys | None, survey: Survey, transport: Transport) -> None:
    """Raise Refused if a primary that needed no confirmation has ceased to lead while the operator read the plan."""
    if shown is not None and _find_current_leaders(shown.still_leading, survey, transport) != shown.still_leading:
        raise Refused.with_nothing_changed(
            _("Patroni's leader may have changed while you reviewed the plan"), hint=_("run the same command again")
        )


def _exempt_current_leaders(found: LeasedKeys, survey: Survey, transport: Transport) -> LeasedKeys:
    current = _find_current_leaders(found.primaries, survey, transport)
    return replace(found, primaries=found.primaries - current, still_leading=current)


def _find_current_leaders(
    primaries: frozenset[PatroniPrimary], survey: Survey, transport: Transport
) -> frozenset[PatroniPrimary]:
    """Return the primaries that every serving member has as the leader. Members of a split brain can differ."""
    if not primaries or not survey.healthy_nodes:
        return frozenset()
    keys = sorted({each.key for each in primaries})
    try:
        served = [RunningMember(survey, transport, node).values(keys) for node in survey.healthy_nodes]
    except FleetRecoverError:  # a leader that was not seen is not known to be the same
        return frozenset()
    return frozenset(each for each in primaries if all(values.get(each.key) == each.name for values in served))


def _read_or_report_problem(read: Callable[[], LeasedKeys]) -> LeasedKeys:
    try:
        return read()
    except FleetRecoverError as error:
        return LeasedKeys(problem=error.message)
    except OSError as error:
        return LeasedKeys(problem=str(error))


def _read_local_database(file: Path) -> LeasedKeys:
    with file.open("rb") as handle:
        return read_leased_keys(snapshot.file_range_reader(handle), file.name)


def _read_remote_database(reader: NodeReader, path: str, size: int) -> LeasedKeys:
    found = reader.read(list_leased_keys(path, size))
    if found is not None:
        return found
    if size > _COPIED:
        return LeasedKeys(problem=_("{node} has no perl that can read the database", node=reader.host.name))
    with scratch_directory() as directory:
        download_from_node(reader.host, reader.transport, path, size, "", directory / "db")
        return _read_local_database(directory / "db")


def _read_member_leased_keys(node: NodeFacts, transport: Transport) -> LeasedKeys:
    if node.pair is not None or node.db is None or node.log is None or not node.log_path:
        return LeasedKeys(problem=_("the data of {node} has to be assembled first", node=node.name))
    reader, path = NodeReader(node.host, transport), posixpath.join(node.log_path, "snap", "db")
    has_unapplied = (node.log.last_write or 0) > node.db.consistent_index
    tails = [_wal_tail_probe(node, node.log, size) for size in _WAL_TAILS] if has_unapplied else []
    reader.prefetch([list_leased_keys(path, node.db.size), *tails[:1]])
    found = _read_remote_database(reader, path, node.db.size)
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
