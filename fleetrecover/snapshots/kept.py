"""Keep the snapshots with data that a run has given up, where the retention of RKE, Rancher or a cron job does not reach.

Only our own retention reads the marks. Each marked snapshot of another maker therefore gets a place in the directory `kept`,
without taking new space: a hard link if its name is never written again, or else the file moves there. A zip that RKE's restore
looks for by its name is copied while there is room. So is every file if `kept` is on another file system, and the rest then get
their place in a hidden folder of the snapshot directory. A job's `find -delete` reaches that folder, so a file without a time of
day in its name is copied as long as etcd and the pods have room.
"""

import itertools
import posixpath
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from pathlib import Path

from fleetrecover import bounds
from fleetrecover.apply.events import Events
from fleetrecover.cluster.lineage import highest_original_revision
from fleetrecover.cluster.runs import run_by_id, run_paths
from fleetrecover.errors import CommandFailed, FormatError, RemoteError
from fleetrecover.etcd import bbolt, snapshot
from fleetrecover.etcd.recent_writes import read_recent_writes
from fleetrecover.facts import Survey
from fleetrecover.language import _, pluralize
from fleetrecover.model import Host, Script, Transport
from fleetrecover.next_steps import Advice
from fleetrecover.planning.restore.inputs import are_members_unknown
from fleetrecover.planning.space import JOIN_MARGIN
from fleetrecover.remote import fan_out, probe_hosts
from fleetrecover.shell import kept as commands
from fleetrecover.shell.base import Action
from fleetrecover.shell.schedule import ANY_REVISION, PREFIX, LostRevisions, SchedulePaths
from fleetrecover.shell.snapshots import SnapshotDirectory, SnapshotFile
from fleetrecover.snapshots.attachments import read_comment_of_restorable_zip
from fleetrecover.snapshots.copies import SnapshotCopy
from fleetrecover.snapshots.definitions import KIND
from fleetrecover.snapshots.names import (
    LINKED_PREFIX,
    format_kept_name,
    has_time_of_day,
    parse_exact_time,
    parse_kept_revision,
    strip_kept_prefix,
)
from fleetrecover.snapshots.schedule import run_action_or_raise
from fleetrecover.snapshots.store import HostStore, StoreError
from fleetrecover.survey.cache import ReadCache
from fleetrecover.survey.reader import NodeReader

_BEHIND = 3
"""A file without an exact name may be a new copy of an old snapshot, so it takes this many to end a search."""
_RECORD = "moved-snapshots"
"""The file in a run's directory from which its undo moves the snapshots back."""
type _Way = tuple[str, Action]
"""The path at which a snapshot would be kept, and the action that puts it there."""


@dataclass(frozen=True)
class GivenUp:
    """The revisions that a run gives up. `restored` is the database that a restore installs, on the workstation."""

    lost: Sequence[LostRevisions]
    restored: Path | None = None


@dataclass(frozen=True, kw_only=True)
class _Ahead:
    """A snapshot with given-up data. `path` has no symbolic link, and `name` is the one by which it is restored."""

    path: str
    name: str
    revision: int
    size: int
    db_size: int
    is_written_once: bool
    is_restorable_by_rke: bool
    is_inside: bool  # of the snapshot directory

    @property
    def may_move(self) -> bool:
        return self.is_inside and not self.is_written_once


@dataclass(frozen=True)
class _Outcome:
    """Where a snapshot is kept. `problem` says why it is not, or why it has only a link that shares an overwrite."""

    name: str
    directory: str
    problem: str = ""


def describe_coming_moves(survey: Survey, transport: Transport, cache: ReadCache, given_up: GivenUp) -> tuple[str, ...]:
    """Return the note for the plan of a run that may move snapshots. The run's ending names a host that cannot be read."""

    def list_on_host(host: Host) -> list[str]:
        keeper = _HostKeeper(survey, transport, cache, host, given_up)
        try:
            listed = keeper.store.read_directory()
            # Files with exact names never move, so the plan need not wait for them to be read.
            ahead = keeper.find_ahead(
                listed, lambda file, lost: file.mtime > lost.since and not parse_exact_time(file.name)
            )
        except StoreError, FormatError:
            return []
        return [each.name for each in ahead if each.may_move]

    found = probe_hosts(
        [node.host for node in survey.nodes if node.is_accessible], list_on_host, timeout=bounds.SNAPSHOTS
    )
    names = sorted({name for each in found.values() if isinstance(each, list) for name in each})
    if not names:
        return ()
    note = _(
        "to keep the data that is given up, these snapshots may move to {directory}, where no job overwrites them: {names}. "
        "An undo that brings their data back moves them back",
        directory=commands.kept_directory(survey.fleet.etcd.snapshots),
        names=_abbreviate(names),
    )
    return (note,)


def keep_marked_snapshots(
    survey: Survey, transport: Transport, cache: ReadCache, run: str, given_up: GivenUp
) -> Advice:
    """Keep the snapshots that a run has marked and given up, and return the lines about them for its ending.

    A failure is part of the text, because the cluster is back all the same.
    """

    def keep_on_host(host: Host) -> list[_Outcome] | str:
        try:
            return _HostKeeper(survey, transport, cache, host, given_up).keep_marked(run)
        except (StoreError, FormatError) as error:
            return error.message

    hosts = [node.host for node in survey.nodes if node.is_accessible]
    lines: list[str] = []
    for node, found in probe_hosts(hosts, keep_on_host, timeout=bounds.SNAPSHOTS).items():
        if isinstance(found, list):
            lines += _describe_outcomes(node, found)
            continue
        lines.append(
            _(
                "The snapshots on {node} could not be read, so their maker may delete one with newer data: {reason}",
                node=node,
                reason=found.reason if isinstance(found, RemoteError) else found,
            )
        )
    return Advice(facts=tuple(lines))


def move_kept_snapshots_back(survey: Survey, transport: Transport, events: Events, run: str) -> None:
    """Return the snapshots whose data an undo has brought back to their names. `survey` has read the run's backups."""
    revision = highest_original_revision(survey, run)

    def move_on_host(host: Host) -> None:
        record = run_paths(survey.node(host.name), run).path_of(_RECORD)
        run_action_or_raise(transport, host, commands.move_snapshots_back(record, revision))

    hosts = [node.host for node, __ in run_by_id(survey, run).dirs if node.is_accessible]
    for name, result in fan_out(hosts, move_on_host).items():
        if isinstance(result, RemoteError):
            events.note(_("{node}: a kept snapshot was not moved back: {reason}", node=name, reason=result.reason))


@dataclass(frozen=True)
class _HostKeeper:
    """Finds and keeps one host's snapshots. Its methods raise StoreError, FormatError and RemoteError."""

    survey: Survey
    transport: Transport
    cache: ReadCache
    host: Host
    given_up: GivenUp

    @property
    def store(self) -> HostStore:
        """Only the revision matters, so it verifies no file."""
        return HostStore(
            self.host, self.transport, self.survey.fleet.etcd.snapshots, cache=self.cache, above=ANY_REVISION
        )

    def keep_marked(self, run: str) -> list[_Outcome]:
        snapshots = self.survey.fleet.etcd.snapshots
        marks = NodeReader(self.host, self.transport).read(commands.read_snapshot_marks(SchedulePaths(snapshots)))
        marked = {(name, lost.low, lost.high) for name, lost in marks if not name.startswith(PREFIX)}
        if not marked:
            return []
        listed = self.store.read_directory()
        # An earlier run's mark does not count, because its name may have a current snapshot by now.
        ahead = self.find_ahead(listed, lambda file, lost: (file.name, lost.low, lost.high) in marked)
        record = run_paths(self.survey.node(self.host.name), run).path_of(_RECORD)
        taken = {file.name.removeprefix(LINKED_PREFIX) for file in listed.files if file.is_kept}
        kept = commands.kept_directory(snapshots)
        outcomes: list[_Outcome] = []
        for file in sorted(ahead, key=lambda each: has_time_of_day(each.name)):  # those without one get the room first
            names = (format_kept_name(file.name, file.revision, number) for number in itertools.count(1))
            name = next(each for each in names if each not in taken)
            taken.add(name)
            # Only the first file that is safe there, which has the most data, is worth an eviction.
            spares_pods = any(each.directory == kept and not each.problem for each in outcomes)
            ways = self._list_ways(file, name, listed.real, record, spares_pods=spares_pods)
            outcomes.append(self._keep(file.name, ways))
        return outcomes

    def find_ahead(
        self, listed: SnapshotDirectory, applies: Callable[[SnapshotFile, LostRevisions], bool]
    ) -> list[_Ahead]:
        """Return the files with given-up data that are not kept yet, the highest revision first."""
        ranges = {
            file: [lost for lost in self.given_up.lost if applies(file, lost)]
            for file in listed.files
            if not file.is_kept and not file.name.startswith(PREFIX)  # the schedule reads the marks
        }
        files = [file for file in ranges if ranges[file]]
        by_time = sorted(
            files, key=lambda file: parse_exact_time(file.name) or datetime.fromtimestamp(file.mtime, UTC), reverse=True
        )
        # A copy changes a file's time, so the names give a second order.
        by_name = sorted(
            (file for file in files if not parse_exact_time(file.name)), key=lambda file: file.name, reverse=True
        )
        kept = [file for file in listed.files if file.is_kept]
        safe = [file for file in kept if not file.name.startswith(LINKED_PREFIX)]
        # A link that was overwritten has the new size and time too, but the old revision in its name.
        twins = {(strip_kept_prefix(file.name), file.size, file.mtime, parse_kept_revision(file.name)) for file in safe}
        found: dict[str, _Ahead] = {}
        copies = dict.fromkeys(itertools.chain(*(self._take_while_ahead(each, ranges) for each in (by_time, by_name))))
        # Of several symbolic links to one file, the name that a job may use again decides.
        for copy in sorted(copies, key=lambda each: has_time_of_day(each.name)):
            ahead = self._resolve(copy, listed.real)
            has_twin = any((ahead.name, copy.size, copy.mtime, each) in twins for each in (ahead.revision, None))
            if not has_twin and ahead.path not in {file.path for file in kept}:
                found.setdefault(ahead.path, ahead)
        return sorted(found.values(), key=lambda each: each.revision, reverse=True)

    def _take_while_ahead(
        self, newest_first: Iterable[SnapshotFile], ranges: dict[SnapshotFile, list[LostRevisions]]
    ) -> Iterator[SnapshotCopy]:
        behind = 0
        for file in newest_first:
            copy = self.store.inspect_file(file)
            if copy.revision is None or are_members_unknown(self.survey, copy.members):
                continue
            lost = next((each for each in ranges[file] if copy.revision in each), None)
            if lost is not None and not self._is_copy_of_earlier(file, lost):
                yield copy
                continue
            behind += 1
            if behind == _BEHIND or parse_exact_time(file.name):
                return  # the rest is older, and reading years of snapshots would delay the run

    def _is_copy_of_earlier(self, file: SnapshotFile, lost: LostRevisions) -> bool:
        """Return whether a file only looks like a wiped cluster's, because it was written after the restored snapshot."""
        if lost.since < 0:  # the range is above the restored revision
            return False
        copy = replace(self.store, above=None).inspect_file(file)
        if copy.taken is not None and copy.taken.timestamp() <= lost.since:
            return True
        if copy.recent.last is None or self.given_up.restored is None:
            return False
        with self.given_up.restored.open("rb") as database:
            read = snapshot.file_range_reader(database)
            restored = read_recent_writes(read, bbolt.read_db_facts(read, attempts=1), [copy.recent.last.position])
        return copy.recent.last in restored.asked

    def _resolve(self, file: SnapshotCopy, directory: str) -> _Ahead:
        """In the directory, a symbolic link's target is judged by its own name, since that is the name which a job writes."""
        path = NodeReader(self.host, self.transport).read(commands.resolve_path(file.path))
        folder, own_name = posixpath.split(path)
        is_exact = parse_exact_time(own_name) is not None
        target = replace(file, path=path, name=own_name)
        comment = None if is_exact else read_comment_of_restorable_zip(self.host, self.transport, target)
        return _Ahead(
            path=path,
            name=own_name if folder == directory else file.name,
            revision=file.revision or 0,
            size=file.size,
            db_size=file.db_size,
            is_written_once=is_exact or KIND.encode() in (comment or b""),  # `snapshot save` uses no name twice
            is_restorable_by_rke=comment is not None,
            is_inside=posixpath.commonpath([path, directory]) == directory,
        )

    def _list_ways(self, file: _Ahead, name: str, directory: str, record: str, *, spares_pods: bool) -> list[_Way]:
        """Return the ways to keep a file, the best first."""
        kept_directory = commands.kept_directory(self.survey.fleet.etcd.snapshots)
        kept, linked = (posixpath.join(kept_directory, each) for each in (name, LINKED_PREFIX + name))
        hidden = posixpath.join(directory, commands.HIDDEN_FOLDER, name)
        copy = (kept, commands.copy_snapshot(file.path, kept, file.size, self.host.name))
        link = (kept, commands.link_snapshot(file.path, kept))
        tight_copies = []
        if not has_time_of_day(file.name):
            reserve = self._reserve_room(file, spares_pods=spares_pods)
            tight_copies = [(kept, commands.copy_snapshot(file.path, kept, file.size, self.host.name, reserve))]
        if not file.is_inside:  # it belongs to whoever has put it there
            shared_link = (linked, commands.link_snapshot(file.path, linked))
            return [copy, *tight_copies, shared_link] if tight_copies else [link, copy]
        if file.is_written_once:  # its maker's own restore needs it in place
            return [link, copy, *tight_copies, (hidden, commands.link_snapshot(file.path, hidden))]
        move = (kept, commands.move_snapshot(file.path, kept, record, may_be_other_disk=True))
        ways = [copy, move] if file.is_restorable_by_rke else [move, copy]
        return [*ways, *tight_copies, (hidden, commands.move_snapshot(file.path, hidden, record))]

    def _keep(self, name: str, ways: Iterable[_Way]) -> _Outcome:
        """Try each way, until one works."""
        problem = ""
        for target, action in ways:
            shares_overwrites = posixpath.basename(target).startswith(LINKED_PREFIX)
            try:
                run_action_or_raise(self.transport, self.host, action)
            except CommandFailed as error:
                problem = problem if shares_overwrites else error.reason  # a copy's lack of room says more
            else:
                return _Outcome(name, posixpath.dirname(target), problem if shares_overwrites else "")
        return _Outcome(name, "", problem)

    def _reserve_room(self, file: _Ahead, *, spares_pods: bool) -> Script:
        """If etcd's directories were not seen, they may be on any disk."""
        data = self.survey.node(self.host.name).data
        return commands.reserve_room_for_etcd(
            data.real if data else "",
            (data.wal or data.real) if data else "",
            beside_etcd=file.db_size + JOIN_MARGIN,
            elsewhere=min(file.size, JOIN_MARGIN),
            spares_pods=spares_pods,
        )


def _describe_outcomes(node: str, outcomes: Sequence[_Outcome]) -> Iterator[str]:
    for directory in dict.fromkeys(each.directory for each in outcomes):
        there = [each for each in outcomes if each.directory == directory]
        count, names = pluralize(len(there), "snapshot"), _abbreviate([each.name for each in there])
        if directory:
            yield _(
                "{node} has {snapshots} with data that the cluster has given up: {names}. That data stays in "
                "{directory} until you delete it there.",
                node=node,
                snapshots=count,
                directory=directory,
                names=names,
            )
            if linked := [each for each in there if each.problem]:
                yield _(
                    "There is only a hard link to {names} ({reason}). "
                    "If your job writes such a name again, copy the file to another disk first.",
                    names=_abbreviate([each.name for each in linked]),
                    reason=linked[0].problem,
                )
            if posixpath.basename(directory) == commands.HIDDEN_FOLDER:
                yield _(
                    "A job that cleans the snapshot directory with find also deletes in that folder. "
                    "If you have such a job, copy those files to another disk."
                )
        else:
            yield _(
                "{node} has {snapshots} with data that the cluster has given up: {names}. That data could not be kept "
                "({reason}). Copy it to another disk before the retention of RKE, Rancher or your own job deletes it.",
                node=node,
                snapshots=count,
                names=names,
                reason=there[0].problem,
            )


def _abbreviate(names: Sequence[str]) -> str:
    return ", ".join(names if len(names) <= 3 else [names[0], "…", names[-1]])
