"""Keep the snapshots with data that a run has given up where the retention of RKE, Rancher or a cron job does not reach.

Only our own retention reads the marks. Each marked snapshot of another maker therefore gets a hard link beside the
snapshot directory, which stays until the operator deletes it. A link shares an overwrite, so a file whose name may be used
again is copied, as is one that cannot be linked. Copies must not fill the disk, and where none fits, a link has to do.
"""

import posixpath
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta

from fleetrecover import bounds
from fleetrecover.checks.snapshots import RANCHER_SERIES, RKE_SERIES
from fleetrecover.diagnosis.advice import format_ssh_line
from fleetrecover.errors import CommandFailed, RemoteError
from fleetrecover.facts import NodeFacts, Survey
from fleetrecover.language import _, pluralize
from fleetrecover.model import Host, Transport
from fleetrecover.next_steps import Advice, as_advice
from fleetrecover.planning.restore.inputs import are_members_unknown
from fleetrecover.planning.space import JOIN_MARGIN
from fleetrecover.remote import probe_hosts
from fleetrecover.shell.base import Action
from fleetrecover.shell.kept import (
    EVICTION_THRESHOLDS,
    Reserve,
    copy_snapshot,
    kept_directory,
    link_snapshot,
    read_snapshot_marks,
)
from fleetrecover.shell.schedule import ANY_REVISION, PREFIX, LostRevisions, SchedulePaths
from fleetrecover.shell.syntax import join
from fleetrecover.snapshots.catalogue import AgeOrder, SnapshotCopy, has_time_of_day
from fleetrecover.snapshots.listing import furthest_ahead_clock_time
from fleetrecover.snapshots.schedule import run_action_or_raise
from fleetrecover.snapshots.store import HostStore, StoreError
from fleetrecover.survey.cache import ReadCache
from fleetrecover.survey.reader import NodeReader

_RKE_RETENTION = timedelta(hours=72)
"""The default of RKE's rolling snapshots."""
_UNDATED_BEHIND = 3
"""A file without a time in its name may be a new copy of an old snapshot, so it takes this many to end the search."""
_KEPT, _LINKED = "kept", "linked"
_STAMPED_NAME = re.compile(rf"({_KEPT}|{_LINKED})-\d{{8}}T\d{{6}}Z-(?P<original>.+)")


@dataclass(frozen=True)
class _Outcome:
    """A snapshot that is ahead of the cluster. `path` is its link or copy, or "" if it has none.

    `problem` says why its data is not safe. With a `path`, it then outlives a deletion, but not an overwrite.
    """

    file: SnapshotCopy
    path: str
    problem: str = ""


def keep_marked_snapshots(survey: Survey, transport: Transport, cache: ReadCache) -> Advice:
    """Keep the marked snapshots that are ahead of the cluster, and return the lines about them for a run's ending.

    A failure is part of the text, because the cluster is back all the same.
    """

    def keep_on_host(host: Host) -> list[_Outcome] | str:
        try:
            return _keep_files(survey, transport, host, _find_unkept_ahead(survey, transport, cache, host))
        except StoreError as error:
            return error.message

    hosts = [node.host for node in survey.nodes if node.is_accessible]
    lines: list[Advice | str] = []
    for node, found in probe_hosts(hosts, keep_on_host, timeout=bounds.SNAPSHOTS).items():
        if isinstance(found, list):
            lines += _describe_outcomes(survey, node, found)
            continue
        lines.append(
            Advice(
                facts=(
                    _(
                        "The snapshots on {node} could not be read, so their maker may delete one with newer data: {reason}",
                        node=node,
                        reason=found.reason if isinstance(found, RemoteError) else found,
                    ),
                )
            )
        )
    return as_advice(*lines)


def _find_unkept_ahead(survey: Survey, transport: Transport, cache: ReadCache, host: Host) -> Iterator[SnapshotCopy]:
    """Yield a host's marked snapshots that are ahead, newest first. Raises StoreError, RemoteError."""
    snapshots = survey.fleet.etcd.snapshots
    marks: dict[str, list[LostRevisions]] = {}
    for name, lost in NodeReader(host, transport).read(read_snapshot_marks(SchedulePaths(snapshots))):
        if not name.startswith(PREFIX):  # the schedule reads the marks
            marks.setdefault(name, []).append(lost)
    if not marks:
        return
    # Only the revision matters, so no file is verified.
    store = HostStore(
        host, transport, snapshots, cache=cache, above=ANY_REVISION, now=furthest_ahead_clock_time(survey)
    )
    listed = store.read_directory()
    kept = {(file.size, file.mtime, file.name) for file in listed.files if file.is_kept}
    # A link that was overwritten has the new size and time too, but the old time in its name.
    unkept = tuple(
        file
        for file in listed.files
        if file.name in marks
        and not file.is_kept
        and (file.size, file.mtime, _kept_name(file.name, file.mtime)) not in kept
    )
    seen: set[str] = set()
    for order in AgeOrder:
        opened = store.open_newest(replace(listed, files=unkept), len(unkept), order)
        for file in _take_while_ahead(survey, opened, marks):
            if file.path not in seen:
                seen.add(file.path)
                yield file


def _take_while_ahead(
    survey: Survey, newest_first: Iterable[SnapshotCopy], marks: Mapping[str, Sequence[LostRevisions]]
) -> Iterator[SnapshotCopy]:
    behind = 0
    for file in newest_first:
        if file.revision is None or are_members_unknown(survey, file.members):
            continue
        if any(file.revision in lost for lost in marks[file.name]):
            yield file
            continue
        behind += 1
        if has_time_of_day(file.name) or behind == _UNDATED_BEHIND:
            return  # the rest is older, and reading years of snapshots would delay the ending


def _kept_name(name: str, mtime: float, prefix: str = _KEPT) -> str:
    """A job may use a name without a time again, which must then still mean its new snapshot."""
    return name if has_time_of_day(name) else f"{prefix}-{datetime.fromtimestamp(mtime, UTC):%Y%m%dT%H%M%SZ}-{name}"


def shares_overwrites(kept: SnapshotCopy) -> bool:
    """Return whether a kept file is a link to a name that its job may write again, or has written again."""
    stamped = _STAMPED_NAME.fullmatch(kept.name)
    return stamped is not None and kept.name != _kept_name(stamped["original"], kept.mtime)


def _keep_files(survey: Survey, transport: Transport, host: Host, files: Iterable[SnapshotCopy]) -> list[_Outcome]:
    """Link or copy each file before the next is read, because the run may be interrupted. Raises RemoteError."""
    directory, node = kept_directory(survey.fleet.etcd.snapshots), survey.node(host.name)

    def try_action(action: Action) -> str:
        try:
            run_action_or_raise(transport, host, action)
        except CommandFailed as error:
            return error.reason
        return ""

    def path_of(file: SnapshotCopy, prefix: str = _KEPT) -> str:
        return posixpath.join(directory, _kept_name(file.name, file.mtime, prefix))

    def try_copy(file: SnapshotCopy, *, percent: int = 0, spares_pods: bool = False) -> str:
        etcd_dirs = _list_etcd_directories(node, unknown=directory)
        reserve = Reserve(file.db_size + JOIN_MARGIN, min(file.size, JOIN_MARGIN), etcd_dirs, percent, spares_pods)
        return try_action(copy_snapshot(file.path, path_of(file), file.size, reserve))

    outcomes: list[_Outcome] = []
    unlinked: list[SnapshotCopy] = []
    highest_copied = 0
    for file in files:
        if has_time_of_day(file.name):
            if try_action(link_snapshot(file.path, path_of(file))):
                unlinked.append(file)
            else:
                outcomes.append(_Outcome(file, path_of(file)))
            continue
        # Of the files that a job may overwrite tonight, the one with the most data is worth an eviction.
        revision = file.revision or 0
        if problem := try_copy(file, spares_pods=revision <= highest_copied):
            link = path_of(file, _LINKED)
            outcomes.append(_Outcome(file, "" if try_action(link_snapshot(file.path, link)) else link, problem))
        else:
            highest_copied = max(highest_copied, revision)
            outcomes.append(_Outcome(file, path_of(file)))
    for file in unlinked:
        problem = try_copy(file, percent=max(EVICTION_THRESHOLDS))
        outcomes.append(_Outcome(file, "" if problem else path_of(file), problem))
    return outcomes


def _list_etcd_directories(node: NodeFacts, *, unknown: str) -> tuple[str, ...]:
    """Return the directories that etcd writes to. If they were not seen, etcd may share the disk of `unknown`."""
    if node.data is None:
        return (unknown,)
    return (node.data.real, node.data.wal) if node.data.wal else (node.data.real,)


def _describe_outcomes(survey: Survey, node: str, outcomes: Sequence[_Outcome]) -> list[Advice | str]:
    directory = kept_directory(survey.fleet.etcd.snapshots)
    kept = [each for each in outcomes if not each.problem]
    linked = [each for each in outcomes if each.problem and each.path]
    failed = [each for each in outcomes if not each.path]
    lines: list[Advice | str] = []
    if kept:
        lines.append(
            Advice(
                facts=(
                    _(
                        "{node} has {snapshots} with data that the cluster has given up: {names}. That data stays in "
                        "{directory} until you delete it there.",
                        node=node,
                        snapshots=pluralize(len(kept), "snapshot"),
                        directory=directory,
                        names=_abbreviate([posixpath.basename(each.path) for each in kept]),
                    ),
                )
            )
        )
    if linked:
        lines.append(
            Advice(
                facts=(
                    _(
                        "{node} has {snapshots} with data that the cluster has given up, and no copy was made ({reason}): "
                        "{names}. A hard link in {directory} protects that data from a deletion, but not from an overwrite. "
                        "If a job writes such a name again, copy the file to another disk first.",
                        node=node,
                        snapshots=pluralize(len(linked), "snapshot"),
                        reason=linked[0].problem,
                        directory=directory,
                        names=_abbreviate([each.file.name for each in linked]),
                    ),
                )
            )
        )
    if failed:
        oldest = min(failed, key=lambda each: each.file.time)
        copy = join(["cp", "-p", *(each.file.path for each in failed), directory])
        lines.append(
            _(
                "{node} has {snapshots} with data that the cluster has given up: {names}. That data could not be kept "
                "({reason}). {expiry} To keep that data, remove that cause and run `{command}`",
                node=node,
                snapshots=pluralize(len(failed), "snapshot"),
                names=_abbreviate([each.file.name for each in failed]),
                reason=oldest.problem,
                expiry=_describe_expiry(oldest.file),
                command=format_ssh_line(survey.fleet, survey.fleet.host(node), copy),
            )
        )
    return lines


def _abbreviate(names: Sequence[str]) -> str:
    return ", ".join(names if len(names) <= 3 else [names[0], "…", names[-1]])


def _describe_expiry(file: SnapshotCopy) -> str:
    """Say when a file's maker deletes it. The makers' settings are not read, so this is by their defaults."""
    if RKE_SERIES.fullmatch(file.name):
        due = file.time + _RKE_RETENTION
        return _(
            "With its default retention, RKE deletes {name} after {time:%Y-%m-%d %H:%M} UTC.", name=file.name, time=due
        )
    if RANCHER_SERIES.fullmatch(file.name):
        return _(
            "With its default retention, Rancher deletes {name} once there are six newer snapshots.", name=file.name
        )
    return _("The job that wrote {name} may delete it on its next run.", name=file.name)
