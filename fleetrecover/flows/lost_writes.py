"""Read the writes that a recovery lost, from the data or the backup of a member that missed it. Read only.

The database is copied to this machine and its WAL replayed to the end, because a power cut leaves the last writes only there.
"""

import posixpath
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from typing import cast

from fleetrecover.apply.events import Events
from fleetrecover.cluster.histories import find_recoveries_that_lost_writes
from fleetrecover.cluster.lineage import ForkPoint, find_fork_that_lost_writes, list_fork_points, list_run_backups
from fleetrecover.cluster.replica import have_diverged
from fleetrecover.diagnosis.result import Diagnosis
from fleetrecover.diagnosis.rules.histories import CLUSTER_BEHIND_DISK
from fleetrecover.errors import FleetRecoverError, Refused, RemoteError
from fleetrecover.etcd import snapshot
from fleetrecover.etcd.history import KeyHistory, KeyWrite
from fleetrecover.etcd.requests import Grants, Request, read_leases_and_permissions
from fleetrecover.facts import KeptData, NodeFacts, Survey
from fleetrecover.language import Ours, _, join_text
from fleetrecover.language.message import join_paragraphs
from fleetrecover.model import Transport
from fleetrecover.shell import probes
from fleetrecover.shell.history import StoredKey, split_into_txn_batches
from fleetrecover.shell.syntax import quote
from fleetrecover.snapshots.transfer import ignore_progress
from fleetrecover.survey.collect import take_survey
from fleetrecover.survey.reader import NodeReader
from fleetrecover.util.run_names import short_run_id
from fleetrecover.util.signals import scratch_directory
from fleetrecover.util.text import parse_version_numbers
lazy from fleetrecover.flows.history import HistoryReader, OpenHistory, open_history_reader
lazy from fleetrecover.history.replay import replay_wal
lazy from fleetrecover.history.undelete.lost_writes import (
    LostWrites,
    append_lost_keys,
    classify_lost_writes,
    describe_writes_left_behind,
    find_blocked_keys,
    find_last_shared_revision,
    last_writes_after,
    read_newest_requests_after,
    undelete_from_backup_advice,
    with_later_deletions_applied,
)
lazy from fleetrecover.snapshots.reach import query_member_files
lazy from fleetrecover.snapshots.wal_copy import WalCopier
lazy from fleetrecover.survey.kept_data import probe_run_backups, read_backup_file_list
lazy from fleetrecover.survey.live import RunningMember


class _NoNotes:
    """Stands for `Events` where no step runs and no progress is shown."""

    def note(self, message: str) -> None:
        """Drop the message."""


@dataclass(frozen=True)
class _Source:
    """A member's data that goes beyond `fork`: in place, or else at `backup` in the directory of `run`."""

    node: NodeFacts
    fork: ForkPoint
    run: str = ""
    backup: str = ""

    @property
    def empty_lost_writes(self) -> LostWrites:
        return LostWrites(self.fork.run, self.node.name, self.backup)

    def list_data_files(self, transport: Transport) -> Sequence[probes.WalFile]:
        run_dir = self.node.run_dir(self.run)
        if run_dir is None:
            return query_member_files(self.node, transport)
        return read_backup_file_list(NodeReader(self.node.host, transport), run_dir, self.backup)


def read_lost_writes_on_hosts(survey: Survey, transport: Transport, hosts: Sequence[str]) -> LostWrites | None:
    """List the lost writes of the host whose log goes furthest. None unless each of these has missed a recovery."""
    forks = find_recoveries_that_lost_writes(survey, [survey.node(name) for name in hosts])
    logs = {name: log.last for name in forks if (log := survey.node(name).log) is not None}
    if not logs:
        return None
    furthest = max(logs, key=logs.__getitem__)
    source = _Source(survey.node(furthest), forks[furthest])
    lost = _try_read_lost_writes(survey, transport, source)
    # The furthest log has the writes of the others only if they are of one history.
    apart = [
        name for name, fork in forks.items() if fork != source.fork or have_diverged(survey.node(name), source.node)
    ]
    if not apart:
        return lost
    doubt = _("The writes on {hosts} are of another history, and are not listed", hosts=", ".join(apart))
    return replace(lost, doubts=(*lost.doubts, doubt), is_incomplete=True)


def collect_lost_keys_for_diagnosis(survey: Survey, transport: Transport, diagnosis: Diagnosis) -> Diagnosis:
    """Name the keys in the finding that a returned member has lost writes."""
    cause = diagnosis.cause
    if cause is None or cause.code != CLUSTER_BEHIND_DISK.code or not cause.sides:
        return diagnosis
    lost = read_lost_writes_on_hosts(survey, transport, cause.sides[-1])
    if lost is None:
        return diagnosis
    loss = lost.count_loss(cause.sides[-1])
    message = append_lost_keys(cause.message, lost)
    if not loss.is_none:
        message = join_paragraphs([_("{sentence}.", sentence=message), describe_writes_left_behind(loss)])
    named = replace(cause, message=message)
    findings = tuple(named if each == cause else each for each in diagnosis.findings)
    return replace(
        diagnosis, cause=named, why=named.message, findings=findings, can_undelete=loss.is_none, lost_writes=loss
    )


def read_backups_for_undelete_advice(before: Survey, transport: Transport, run: str) -> list[str]:
    """Return the advice for the lost writes that a finished repair has backed up. `before` is its first survey."""
    if not any(
        fork.last for status in before.healthy_statuses[:1] for fork in list_fork_points(before, status.cluster_id)
    ):
        return []
    try:
        survey = probe_run_backups(take_survey(before.fleet, transport, logs=False), transport, run)
    except RemoteError as error:
        return [
            _(
                "The backups could not be read: {problem}. `{clean}` looks for lost writes in them.",
                problem=error.ending.problem,
                clean=Ours(("clean", short_run_id(run), "--dry-run")),
            )
        ]
    return [undelete_from_backup_advice(lost) for lost in _read_lost_writes_in_backups(survey, transport, run)]


def _read_lost_writes_in_backups(survey: Survey, transport: Transport, run: str) -> list[LostWrites]:
    """List the lost writes in a run's backups, which the survey has read. For each recovery, the furthest backup counts."""

    def log_position(backup: tuple[NodeFacts, KeptData]) -> tuple[int, int]:
        return backup[1].term or 0, backup[1].written or 0

    furthest = {}
    for node, data in sorted(list_run_backups(survey, run), key=log_position):
        if (fork := find_fork_that_lost_writes(survey, run, data)) is not None:
            furthest[fork.run] = _Source(node, fork, run, data.part)
    return [_try_read_lost_writes(survey, transport, source) for source in furthest.values()]


@contextmanager
def add_lost_keys_to_refusal(survey: Survey, transport: Transport, runs: Sequence[str]) -> Iterator[None]:
    """Add the keys, and the `undelete` for them, to a refusal to delete the backups of these runs."""
    try:
        yield
    except Refused as error:
        for lost in (each for run in runs for each in _read_lost_writes_in_backups(survey, transport, run)):
            error.message = append_lost_keys(error.message, lost)
            error.hint = join_text("\n", filter(None, (undelete_from_backup_advice(lost), error.hint)))
        raise


def open_backup_history(reader: HistoryReader, name: str) -> OpenHistory | None:
    """Open `NODE:PATH` with its lost writes; None if that is not the directory of a backup. Raises Refused, InputError."""
    host, __, path = name.partition(":")
    path, node = posixpath.normpath(path), reader.survey.accessible_node(host)
    run = next((each.run for each in (node.run_dirs if node else ()) if each.path == posixpath.dirname(path)), None)
    if run is None:
        return None
    survey = probe_run_backups(reader.survey, reader.transport, run)
    backups = [data for each, data in list_run_backups(survey, run) if each.name == host and data.part == path]
    if not backups:
        return None
    fork = find_fork_that_lost_writes(survey, run, backups[0])
    if fork is None:
        raise Refused.with_nothing_changed(
            _("{backup} has no write beyond the log that a recorded recovery started from", backup=name),
            hint=_(
                "to take keys from its database, give `--from {backup}/member/snap/db` and name them",
                backup=quote(name),
            ),
        )
    keys, lost = _read_history_and_lost_writes(reader, _Source(survey.node(host), fork, run, path))
    return OpenHistory(keys, name, lost=lost)


def _read_wal_and_drop_deleted_keys(reader: HistoryReader, lost: LostWrites, shared_index: int) -> LostWrites:
    """Leave out the keys that clients have deleted after the index `shared_index`. Only a WAL shows that after a compaction."""
    with scratch_directory() as directory:
        copy = WalCopier(reader.survey, reader.transport, reader.events, reader.progress, directory).copy_best_wal()
        lost = with_later_deletions_applied(lost, read_newest_requests_after(copy.wal, shared_index))
    if copy.first_index <= shared_index + 1:
        return lost
    doubt = _(
        "no member's WAL reaches back to the recovery, so a key that clients have created again and deleted may come back"
    )
    return replace(lost, doubts=(*lost.doubts, doubt))


def _try_read_lost_writes(survey: Survey, transport: Transport, source: _Source) -> LostWrites:
    """Return the source's lost writes. A read error is returned in `problem`, so that it hides no refusal or result."""
    try:
        with open_history_reader(survey, transport, cast("Events", _NoNotes()), ignore_progress) as reader:
            history, lost = _read_history_and_lost_writes(reader, source)
            member = RunningMember(survey, transport, survey.healthy_nodes[0])
            return replace(lost, blocked=find_blocked_keys(lost, history, member))
    except FleetRecoverError as error:
        return replace(source.empty_lost_writes, problem=error.ending.problem)


def _read_history_and_lost_writes(reader: HistoryReader, source: _Source) -> tuple[KeyHistory, LostWrites]:
    survey, transport = reader.survey, reader.transport
    member = RunningMember(survey, transport, survey.healthy_nodes[0])
    with scratch_directory() as directory:
        copier = WalCopier(survey, transport, reader.events, reader.progress, directory)
        database, wal = copier.copy_stopped_member(source.node, source.list_data_files(transport))
        with database.open("rb") as file:
            history = reader.load_key_history(file, source.node.name)
            grants = read_leases_and_permissions(snapshot.file_range_reader(file))
        shared = source.fork.last_shared_index(wal.log.terms)
        requests = list(read_newest_requests_after(wal, shared))
        end = _last_safely_replayable_index(history, grants, requests, wal.log.entries.last)
        replay_wal(history, wal, end, lambda __: None, version=parse_version_numbers(history.base.cluster_version, 2))
    revision = find_last_shared_revision(history, [each for each in requests if each.index <= end], source.fork)
    writes = last_writes_after(history, revision, with_leased=True)

    def pair_with_live_keys() -> Iterator[tuple[KeyWrite, StoredKey | None]]:
        for batch in split_into_txn_batches((key, write.size) for key, write in writes.items()):
            stored = dict(member.read_keys(batch))
            yield from ((writes[key], stored.get(key)) for key in batch)

    doubts = []
    if end < wal.log.entries.last:
        doubts.append(_("The writes after entry {index} are not listed, because etcd may have denied one", index=end))
    if history.first > revision:
        doubts.append(_("A compaction on {host} may hide keys that were deleted there", host=source.node.name))
    if wal.log.v2.written > shared:
        doubts.append(_("Its writes to v2 keys are not listed"))
    if wal.lossy or wal.last_record_torn:
        doubts.append(wal.doubt)
    permissions = sum(request.changes_auth for request in requests)
    lost = replace(source.empty_lost_writes, doubts=tuple(doubts), is_incomplete=bool(doubts), permissions=permissions)
    lost = classify_lost_writes(lost, history, revision, pair_with_live_keys())
    return history, _read_wal_and_drop_deleted_keys(reader, lost, shared) if lost.missing else lost


def _last_safely_replayable_index(history: KeyHistory, grants: Grants, requests: Sequence[Request], last: int) -> int:
    """Return the index up to which a replay is safe. It evaluates no roles, and no database can confirm these entries."""
    if not history.base.auth_enabled:
        return last
    unapplied = (each for each in requests if each.index > history.base.consistent_index)
    # etcd ends a lease in its own name.
    doubtful = (
        each for each in unapplied if each.operations and not each.revoked_lease and not grants.permits_request(each)
    )
    return min((each.index - 1 for each in doubtful), default=last)
