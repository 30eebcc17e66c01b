"""Search the snapshots from before a history for the objects that it lacks, and advise `undelete --from`.

Opening a snapshot ends the open history, so each search comes last.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace

from fleetrecover.cluster.object_lookup import find_object, versions_of
from fleetrecover.cluster.objects import ObjectName
from fleetrecover.errors import InputError, Refused, RemoteError, UsageError
from fleetrecover.etcd.history import KeyHistory
from fleetrecover.flows.history import HistoryReader, OpenHistory
from fleetrecover.flows.undelete_selection import FROM_A_SNAPSHOT, UndeleteOptions, has_lost_keys, revision_in_snapshot
from fleetrecover.language import _, joined
from fleetrecover.planning.undelete import Wanted
from fleetrecover.planning.undelete_rules import RunningCluster
from fleetrecover.snapshots.archive import base_name
from fleetrecover.snapshots.finder import SnapshotFinder
from fleetrecover.snapshots.reach import snapshots_by_name
from fleetrecover.survey.live import RunningMember
from fleetrecover.util.moments import Moment
from fleetrecover.util.signals import scratch


def open_snapshot(reader: HistoryReader, name: str) -> OpenHistory:
    """Return the revisions that a snapshot has itself. Raises InputError, Refused."""
    with scratch() as directory:
        finder = SnapshotFinder(reader.survey.fleet, reader.transport, reader.events, reader.progress)
        return reader.alone(finder.fetch(name, directory)[1])


@contextmanager
def advising_snapshots(reader: HistoryReader, history: OpenHistory, options: UndeleteOptions) -> Iterator[None]:
    """Add the command with `--from` to an error of the block, if a snapshot has what the history lacks."""
    try:
        yield
    except (Refused, UsageError) as error:
        if error.hint is FROM_A_SNAPSHOT and history.unpaired:
            search = _search(reader, list(history.unpaired), options)
            error.hint = search.advice or search.failure
        elif advice := advice_for_objects(reader, history, options):
            error.hint = advice if error.hint in (None, FROM_A_SNAPSHOT) else joined("\n", (advice, error.hint))
        raise


def advice_for_objects(reader: HistoryReader, history: OpenHistory, options: UndeleteOptions) -> str:
    """Return the command with `--from` for the named objects that have no earlier version in the history; else empty."""
    if options.snapshot or not reader.survey.healthy:
        return ""
    named = [each.object for each in (options.wanted, *options.more) if each.object] + list(options.include)
    lacking = [name for name in named if not _has_earlier_version(history.keys, name)]
    if not lacking:
        return ""
    wanted, *more = (Wanted(object=name) for name in lacking)
    return _search(
        reader, _earlier_names(reader, history), UndeleteOptions(wanted, options.at, more=tuple(more))
    ).advice


def _has_earlier_version(history: KeyHistory, name: ObjectName) -> bool:
    try:
        key = find_object(history, name)
    except UsageError:  # the whole kind can have gone before the history began
        return False
    except Refused:  # several objects have that name, and the operator must choose first
        return True
    return key is not None and any(each.change != "status" for each in versions_of(history, key)[:-1])


def _earlier_names(reader: HistoryReader, history: OpenHistory) -> list[str]:
    """Return the snapshots that can have revisions from before a history, oldest first."""
    if history.unpaired or history.snapshot:
        return list(history.unpaired)
    # No snapshot was tried as this history's base. One from before its first Lease renewal can be of an earlier cluster.
    rows = snapshots_by_name(reader.survey, reader.transport)
    if history.keys.first == 1:
        rows = [row for row in rows if history.clock.before(row.time.timestamp()) is None]
    return [base_name(row.names[0]) for row in rows]


@dataclass(frozen=True)
class _Search:
    """The `advice` for the snapshot that was found, and the snapshots that could not be read."""

    advice: str
    unreadable: Sequence[str] = ()

    @property
    def failure(self) -> str:
        """Why there is no advice."""
        if not self.unreadable:
            return _("no earlier snapshot has the missing objects; --from also takes a file")
        names = ", ".join(self.unreadable)
        return _("no readable snapshot has the missing objects; {names} could not be read", names=names)


def _search(reader: HistoryReader, names: Sequence[str], options: UndeleteOptions) -> _Search:
    """Find the newest of these snapshots that has the lost objects."""
    member = RunningMember(reader.survey, reader.transport, reader.survey.healthy[0])
    unreadable = []
    later = ""
    for name in reversed(names):
        reader.events.note(_("looking for the objects in snapshot {name}", name=name))
        try:
            snapshot = open_snapshot(reader, name)
        except (InputError, Refused, RemoteError) as error:
            reader.events.note(error.problem)
            unreadable.append(name)
            continue
        revision = revision_in_snapshot(snapshot, options.at)
        if not has_lost_keys(snapshot.keys, options, member, at=revision):
            continue
        at = Moment(revision) if revision and revision < snapshot.keys.last else None
        replaces = options.replace or _names_live_objects(snapshot.keys, options, member)
        command = replace(options, at=at, snapshot=name, replace=replaces).command(revision or 0)
        if revision is not None:
            return _Search(_("`{undelete}` takes the objects from that snapshot alone", undelete=command))
        later = _(
            "only a snapshot from after that moment has other versions than the cluster. `{undelete}` takes those",
            undelete=command,
        )
    return _Search(later, unreadable)


def _names_live_objects(snapshot: KeyHistory, options: UndeleteOptions, cluster: RunningCluster) -> bool:
    """Return whether the request is only for named objects, and one of them exists, so that it needs `--replace`."""
    names = [each.object for each in (options.wanted, *options.more)]
    if None in names:
        return False
    try:
        keys = [find_object(snapshot, name) for name in names if name]
    except (Refused, UsageError):  # the advised command reports it
        return False
    return bool(cluster.existing(filter(None, keys)))
