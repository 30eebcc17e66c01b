"""Read the writes that a recovery lost, from the data or the backup of a member that missed it. Read only.

The database is copied to this machine and its WAL replayed to the end, because a power cut leaves the last writes only there.
"""

from __future__ import annotations

import posixpath
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from typing import cast

from fleetrecover.apply.events import Events
from fleetrecover.cluster.histories import recoveries_that_lost
from fleetrecover.cluster.lineage import ForkPoint, backups_of, fork_points, fork_that_lost
from fleetrecover.commands import probes
from fleetrecover.commands.history import StoredKey, batches
from fleetrecover.commands.shell import quote
from fleetrecover.diagnosis.result import Diagnosis
from fleetrecover.diagnosis.rules.histories import CLUSTER_BEHIND_DISK
from fleetrecover.errors import FleetRecoverError, Refused, RemoteError
from fleetrecover.etcd import snapshot
from fleetrecover.etcd.history import KeyHistory, KeyWrite
from fleetrecover.etcd.replay import replay
from fleetrecover.etcd.requests import Grants, Request, read_grants
from fleetrecover.facts import KeptData, NodeFacts, Survey
from fleetrecover.flows.history import HistoryReader, OpenHistory, history_reader
from fleetrecover.language import _, joined
from fleetrecover.model import Transport
from fleetrecover.planning._lost_writes import (
    LostWrites,
    compared,
    fork_revision,
    has_served_since,
    last_writes,
    requests_after,
    way_to_undelete,
    with_keys,
    without_deleted_since,
)
from fleetrecover.snapshots.reach import wal_files
from fleetrecover.snapshots.transfer import silent
from fleetrecover.snapshots.wal_copy import WalCopier
from fleetrecover.survey.collect import take_survey
from fleetrecover.survey.kept_data import backup_files, look_at_kept
from fleetrecover.survey.live import RunningMember
from fleetrecover.survey.reader import NodeReader
from fleetrecover.util.run_names import short_id
from fleetrecover.util.signals import scratch
from fleetrecover.util.text import version_numbers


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
    def unread(self) -> LostWrites:
        return LostWrites(self.fork.run, self.node.name, self.backup)

    def files(self, transport: Transport) -> Sequence[probes.WalFile]:
        run_dir = self.node.keep(self.run)
        if run_dir is None:
            return wal_files(self.node, transport)
        return backup_files(NodeReader(self.node.host, transport), run_dir, self.backup)


def lost_in_place(survey: Survey, transport: Transport, hosts: Sequence[str]) -> LostWrites | None:
    """List the lost writes of the host whose log goes furthest. None unless each of these has missed a recovery."""
    forks = recoveries_that_lost(survey, [survey.node(name) for name in hosts])
    logs = {name: log.last for name in forks if (log := survey.node(name).log) is not None}
    if not logs:
        return None
    furthest = max(logs, key=logs.__getitem__)
    return _listed(survey, transport, _Source(survey.node(furthest), forks[furthest]))


def with_lost_keys(survey: Survey, transport: Transport, diagnosis: Diagnosis) -> Diagnosis:
    """Name the keys in the finding that a returned member has lost writes."""
    cause = diagnosis.cause
    if cause is None or cause.code != CLUSTER_BEHIND_DISK.code or not cause.sides:
        return diagnosis
    lost = lost_in_place(survey, transport, cause.sides[-1])
    if lost is None:
        return diagnosis
    named = replace(cause, message=with_keys(cause.message, lost))
    findings = tuple(named if each == cause else each for each in diagnosis.findings)
    return replace(diagnosis, cause=named, why=named.message, findings=findings, can_undelete=lost.predates_recovery)


def ways_to_undelete(before: Survey, transport: Transport, run: str) -> list[str]:
    """Return the advice for the lost writes that a finished repair has backed up. `before` is its first survey."""
    if not any(fork.last for status in before.serving[:1] for fork in fork_points(before, status.cluster_id)):
        return []
    try:
        survey = look_at_kept(take_survey(before.fleet, transport, logs=False), transport, run)
    except RemoteError as error:
        return [
            _(
                "The backups could not be read: {problem}. `fleetrecover clean {run} --dry-run` looks for lost writes in them.",
                problem=error.problem,
                run=short_id(run),
            )
        ]
    return [way_to_undelete(lost) for lost in _lost_in_backups(survey, transport, run)]


def _lost_in_backups(survey: Survey, transport: Transport, run: str) -> list[LostWrites]:
    """List the lost writes in a run's backups, which the survey has read. For each recovery, the furthest backup counts."""

    def position(backup: tuple[NodeFacts, KeptData]) -> tuple[int, int]:
        return backup[1].term or 0, backup[1].written or 0

    furthest = {}
    for node, data in sorted(backups_of(survey, run), key=position):
        if (fork := fork_that_lost(survey, run, data)) is not None:
            furthest[fork.run] = _Source(node, fork, run, data.part)
    return [_listed(survey, transport, source) for source in furthest.values()]


@contextmanager
def naming_lost_keys(survey: Survey, transport: Transport, runs: Sequence[str]) -> Iterator[None]:
    """Add the keys, and the `undelete` for them, to a refusal to delete the backups of these runs."""
    try:
        yield
    except Refused as error:
        for lost in (each for run in runs for each in _lost_in_backups(survey, transport, run)):
            error.message = with_keys(error.message, lost)
            error.hint = joined("\n", filter(None, (way_to_undelete(lost), error.hint)))
        raise


def open_backup(reader: HistoryReader, name: str) -> OpenHistory | None:
    """Open `NODE:PATH` with its lost writes; None if that is not the directory of a backup. Raises Refused, InputError."""
    host, __, path = name.partition(":")
    path, node = posixpath.normpath(path), reader.survey.at_hand(host)
    run = next((each.run for each in (node.keeps if node else ()) if each.path == posixpath.dirname(path)), None)
    if run is None:
        return None
    survey = look_at_kept(reader.survey, reader.transport, run)
    backups = [data for each, data in backups_of(survey, run) if each.name == host and data.part == path]
    if not backups:
        return None
    fork = fork_that_lost(survey, run, backups[0])
    if fork is None:
        raise Refused.unchanged(
            _("{backup} has no write beyond the log that a recorded recovery started from", backup=name),
            hint=_(
                "to take keys from its database, give `--from {backup}/member/snap/db` and name them",
                backup=quote(name),
            ),
        )
    keys, lost = _read(reader, _Source(survey.node(host), fork, run, path))
    return OpenHistory(keys, name, lost=lost)


def _still_wanted(reader: HistoryReader, lost: LostWrites, shared: int) -> LostWrites:
    """Leave out the keys that clients have deleted after the index `shared`. Only a WAL shows that after a compaction."""
    with scratch() as directory:
        copy = WalCopier(reader.survey, reader.transport, reader.events, reader.progress, directory).best()
        lost = without_deleted_since(lost, requests_after(copy.wal, shared))
    if copy.first <= shared + 1:
        return lost
    doubt = _(
        "no member's WAL reaches back to the recovery, so a key that clients have created again and deleted may come back"
    )
    return replace(lost, doubts=(*lost.doubts, doubt))


def _listed(survey: Survey, transport: Transport, source: _Source) -> LostWrites:
    """Return the source's lost writes. A read error is returned in `problem`, so that it hides no refusal or result."""
    try:
        with history_reader(survey, transport, cast("Events", _NoNotes()), silent) as reader:
            return _read(reader, source)[1]
    except FleetRecoverError as error:
        return replace(source.unread, problem=error.problem)


def _read(reader: HistoryReader, source: _Source) -> tuple[KeyHistory, LostWrites]:
    """Return the source's history and its lost writes."""
    survey, transport = reader.survey, reader.transport
    member = RunningMember(survey, transport, survey.healthy[0])
    with scratch() as directory:
        copier = WalCopier(survey, transport, reader.events, reader.progress, directory)
        database, wal = copier.stopped(source.node, source.files(transport))
        with database.open("rb") as file:
            history = reader.load(file, source.node.name)
            grants = read_grants(snapshot.reader(file))
        shared = source.fork.shared_index(wal.log.terms)
        requests = list(requests_after(wal, shared))
        end = _last_permitted(history, grants, requests, wal.log.entries.last)
        replay(history, wal, end, lambda __: None, version=version_numbers(history.base.cluster_version, 2))
    revision = fork_revision(history, [each for each in requests if each.index <= end], source.fork)
    writes = last_writes(history, revision)

    def beside_cluster() -> Iterator[tuple[KeyWrite, StoredKey | None]]:
        for batch in batches((key, write.size) for key, write in writes.items()):
            stored = dict(member.stored(batch))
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
    has_served = has_served_since(source.node, requests, source.fork)
    lost = replace(source.unread, doubts=tuple(doubts), predates_recovery=not has_served)
    lost = compared(lost, history, revision, beside_cluster())
    return history, _still_wanted(reader, lost, shared) if lost.missing else lost


def _last_permitted(history: KeyHistory, grants: Grants, requests: Sequence[Request], last: int) -> int:
    """Return the index up to which a replay is safe. It evaluates no roles, and no database can confirm these entries."""
    if not history.base.auth_enabled:
        return last
    unapplied = (each for each in requests if each.index > history.base.consistent_index)
    # etcd ends a lease in its own name.
    doubtful = (each for each in unapplied if each.operations and not each.revokes and not grants.permit(each))
    return min((each.index - 1 for each in doubtful), default=last)
