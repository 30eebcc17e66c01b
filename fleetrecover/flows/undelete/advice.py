"""What `undelete` advises for the objects that it does not replace, never deletes, or finds only in an earlier snapshot."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace

from fleetrecover.cluster.runs import list_runs
from fleetrecover.errors import InputError, Refused, RemoteError, UsageError
from fleetrecover.etcd.history import KeyHistory
from fleetrecover.flows.history import HistoryReader, OpenHistory
from fleetrecover.flows.undelete.selection import (
    FROM_A_SNAPSHOT,
    UndeleteOptions,
    has_keys_missing_from_cluster,
    revision_in_snapshot,
)
from fleetrecover.history.object_lookup import find_object_key, list_object_versions
from fleetrecover.history.overwrites import find_changes_before_deletion
from fleetrecover.history.undelete.planner import UndeletePlan, Wanted
from fleetrecover.history.undelete.rules import RunningCluster
from fleetrecover.kubernetes.objects import NAMESPACES, ObjectName, object_name_of
from fleetrecover.language import _, join_text
from fleetrecover.snapshots.archive import strip_archive_suffix
from fleetrecover.snapshots.finder import SnapshotFinder
from fleetrecover.snapshots.reach import list_snapshots_unopened
from fleetrecover.survey.live import RunningMember
from fleetrecover.util.moments import Moment
from fleetrecover.util.run_names import parse_run_start_time
from fleetrecover.util.signals import scratch_directory

_CREATED_STAYS = _("`undelete` deletes nothing. Objects that the accident created stay, so delete those yourself")


def with_replace_commands(plan: UndeletePlan, history: OpenHistory, options: UndeleteOptions) -> UndeletePlan:
    """Add the commands that replace the plan's conflicts. They name each object, so that the operator can leave some out.

    A version that was set shortly before its deletion may be part of the accident. Its caution has the only advice for it.
    """
    versions = [each.earlier for each in plan.conflicts if not each.protected]
    groups = find_changes_before_deletion(history.keys, history.clock, versions).values()
    keys = {write.key for write in versions} - {change.key for group in groups for change in group}
    by_moment: dict[int, list[Wanted]] = {}
    for key in sorted(keys | plan.companions if keys else ()):
        if object_name_of(key) is not None and not key.startswith(NAMESPACES):  # --object would mean all that is in it
            by_moment.setdefault(plan.moments[key], []).append(Wanted(object=object_name_of(key)))
    commands = []
    for moment, (wanted, *more) in sorted(by_moment.items()):
        named = UndeleteOptions(wanted, Moment(moment), options.snapshot, more=tuple(more), replace=True)
        commands.append(replace(named, without_dependencies=options.without_dependencies).build_rerun_command(moment))
    return replace(plan, next_commands=tuple(commands))


def with_created_objects_caution(plan: UndeletePlan, options: UndeleteOptions) -> UndeletePlan:
    """Say what stays, if the request reads as taking a whole namespace or prefix back to a moment."""
    if options.at is None or all(each.object for each in (options.wanted, *options.more)):
        return plan
    return replace(plan, cautions=(*plan.cautions, _CREATED_STAYS))


def open_snapshot_history(reader: HistoryReader, name: str) -> OpenHistory:
    """Return the revisions that a snapshot has itself. Raises InputError, Refused.

    Opening a snapshot ends the history that is open, so a search of the snapshots must come last.
    """
    with scratch_directory() as directory:
        finder = SnapshotFinder(reader.survey.fleet, reader.transport, reader.events, reader.progress)
        return reader.open_snapshot_only(finder.find_and_fetch(name, directory)[1])


@contextmanager
def add_snapshot_advice_on_error(
    reader: HistoryReader, history: OpenHistory, options: UndeleteOptions
) -> Iterator[None]:
    """Add the command with `--from` to an error of the block, if a snapshot has what the history lacks."""
    try:
        yield
    except (Refused, UsageError) as error:
        names = _with_backups_of_undos(reader, history, list(history.unpaired)) if not options.snapshot else []
        if error.hint is FROM_A_SNAPSHOT and names:
            search = _find_snapshot_with_objects(reader, names, options)
            error.hint = search.advice or search.failure_message
        elif advice := earlier_snapshot_advice(reader, history, options):
            error.hint = advice if error.hint in (None, FROM_A_SNAPSHOT) else join_text("\n", (advice, error.hint))
        raise


def earlier_snapshot_advice(reader: HistoryReader, history: OpenHistory, options: UndeleteOptions) -> str:
    """Return the command with `--from` for the named objects that have no earlier version in the history; else empty."""
    if options.snapshot or not reader.survey.healthy_nodes:
        return ""
    named = [each.object for each in (options.wanted, *options.more) if each.object] + list(options.include)
    lacking = [name for name in named if not _has_earlier_version(history.keys, name)]
    if not lacking:
        return ""
    wanted, *more = (Wanted(object=name) for name in lacking)
    names = _with_backups_of_undos(reader, history, _list_earlier_snapshots(reader, history))
    return _find_snapshot_with_objects(reader, names, UndeleteOptions(wanted, options.at, more=tuple(more))).advice


def _with_backups_of_undos(reader: HistoryReader, history: OpenHistory, snapshots: Sequence[str]) -> list[str]:
    """Add the databases from before an undo raised the revision, which compacted the history. The oldest comes first."""
    names = list(snapshots)
    for run in list_runs(reader.survey):
        backup = run.run_dir_on_host(run.survivor) if run.undoes else None
        began = parse_run_start_time(run.id)
        if backup is not None and backup.original and began is not None:
            later = [name for name in names if history.taken.get(name, began) > began]
            names.insert(len(names) - len(later), f"{run.survivor}:{backup.path}/original/member/snap/db")
    return names


def _has_earlier_version(history: KeyHistory, name: ObjectName) -> bool:
    try:
        key = find_object_key(history, name)
    except UsageError:  # the whole kind can have gone before the history began
        return False
    except Refused:  # several objects have that name, and the operator must choose first
        return True
    return key is not None and any(each.change != "status" for each in list_object_versions(history, key)[:-1])


def _list_earlier_snapshots(reader: HistoryReader, history: OpenHistory) -> list[str]:
    """Return the snapshots that can have revisions from before a history, oldest first."""
    if history.unpaired or history.snapshot:
        return list(history.unpaired)
    # No snapshot was tried as this history's base. One from before its first Lease renewal can be of an earlier cluster.
    rows = list_snapshots_unopened(reader.survey, reader.transport)
    if history.keys.first == 1:
        rows = [row for row in rows if history.clock.last_revision_before(row.time.timestamp()) is None]
    return [strip_archive_suffix(row.names[0]) for row in rows]


@dataclass(frozen=True)
class _Search:
    """The `advice` for the snapshot that was found, and the snapshots that could not be read."""

    advice: str
    unreadable: Sequence[str] = ()

    @property
    def failure_message(self) -> str:
        """Why there is no advice."""
        if not self.unreadable:
            return _("no earlier snapshot has the missing objects; --from also takes a file")
        names = ", ".join(self.unreadable)
        return _("no readable snapshot has the missing objects; {names} could not be read", names=names)


def _find_snapshot_with_objects(reader: HistoryReader, names: Sequence[str], options: UndeleteOptions) -> _Search:
    """Find the newest of these snapshots that has the lost objects."""
    member = RunningMember(reader.survey, reader.transport, reader.survey.healthy_nodes[0])
    unreadable = []
    later = ""
    for name in reversed(names):
        reader.events.note(_("looking for the objects in snapshot {name}", name=name))
        try:
            snapshot = open_snapshot_history(reader, name)
        except (InputError, Refused, RemoteError) as error:
            reader.events.note(error.ending.problem)
            unreadable.append(name)
            continue
        revision = revision_in_snapshot(snapshot, options.at)
        if not has_keys_missing_from_cluster(snapshot.keys, options, member, at=revision):
            continue
        at = Moment(revision) if revision and revision < snapshot.keys.last else None
        replaces = options.replace or _requests_existing_objects(snapshot.keys, options, member)
        command = replace(options, at=at, snapshot=name, replace=replaces).build_rerun_command(revision or 0)
        if revision is not None:
            return _Search(_("`{undelete}` takes the objects from that snapshot alone", undelete=command))
        later = _(
            "only a snapshot from after that moment has other versions than the cluster. `{undelete}` takes those",
            undelete=command,
        )
    return _Search(later, unreadable)


def _requests_existing_objects(snapshot: KeyHistory, options: UndeleteOptions, cluster: RunningCluster) -> bool:
    """Return whether the request is only for named objects, and one of them exists, so that it needs `--replace`."""
    names = [each.object for each in (options.wanted, *options.more)]
    if None in names:
        return False
    try:
        keys = [find_object_key(snapshot, name) for name in names if name]
    except Refused, UsageError:  # the advised command reports it
        return False
    return bool(cluster.existing(filter(None, keys)))
