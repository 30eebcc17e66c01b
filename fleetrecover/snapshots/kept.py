"""Keep the snapshots with data that a run has given up where the retention of RKE, Rancher or a cron job does not reach.

Only our own retention reads the marks. Each marked snapshot of another maker therefore gets a hard link beside the
snapshot directory, which stays until the operator deletes it. A file without a time in its name is copied if it fits, because
its maker may overwrite it in place.
"""

from __future__ import annotations

import posixpath
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta

from fleetrecover import bounds
from fleetrecover.checks.snapshots import RANCHER_SERIES, RKE_SERIES
from fleetrecover.commands.kept import copy_snapshot, kept_directory, link_snapshot, read_snapshot_marks
from fleetrecover.commands.schedule import ANY_REVISION, PREFIX, LostRevisions, SchedulePaths
from fleetrecover.commands.shell import join
from fleetrecover.diagnosis.advice import format_ssh_line
from fleetrecover.errors import CommandFailed, RemoteError
from fleetrecover.facts import Survey
from fleetrecover.language import _, pluralize
from fleetrecover.language.message import join_paragraphs, mark_as_fact
from fleetrecover.model import Host, Transport
from fleetrecover.planning.restore.inputs import are_members_unknown
from fleetrecover.planning.space import JOIN_MARGIN
from fleetrecover.remote import probe_hosts
from fleetrecover.snapshots.catalogue import Order, SnapshotCopy, has_time_of_day
from fleetrecover.snapshots.listing import furthest_ahead_clock_time
from fleetrecover.snapshots.schedule import run_action_or_raise
from fleetrecover.snapshots.store import HostStore, StoreError
from fleetrecover.survey.cache import ReadCache
from fleetrecover.survey.reader import NodeReader

_RKE_RETENTION = timedelta(hours=72)
"""The default of RKE's rolling snapshots."""
_UNDATED_BEHIND = 3
"""A file without a time in its name may be a new copy of an old snapshot, so it takes this many to end the search."""


@dataclass(frozen=True)
class _Outcome:
    """A snapshot that is ahead of the cluster. It is kept at `link`, unless there is a `problem`."""

    file: SnapshotCopy
    link: str
    problem: str = ""


def keep_marked_snapshots(survey: Survey, transport: Transport, cache: ReadCache) -> str:
    """Keep the marked snapshots that are ahead of the cluster, and return the lines about them for a run's ending.

    A failure is part of the text, because the cluster is back all the same.
    """

    def keep_on_host(host: Host) -> list[_Outcome] | str:
        try:
            return [_link(survey, transport, file) for file in _find_unkept_ahead(survey, transport, cache, host)]
        except StoreError as error:
            return error.message

    hosts = [node.host for node in survey.nodes if node.is_accessible]
    lines: list[str] = []
    for node, found in probe_hosts(hosts, keep_on_host, timeout=bounds.SNAPSHOTS).items():
        if isinstance(found, list):
            lines += _describe_outcomes(survey, node, found)
            continue
        lines.append(
            mark_as_fact(
                _(
                    "The snapshots on {node} could not be read, so their maker may delete one with newer data: {reason}",
                    node=node,
                    reason=found.reason if isinstance(found, RemoteError) else found,
                )
            )
        )
    return join_paragraphs(lines)


def _find_unkept_ahead(survey: Survey, transport: Transport, cache: ReadCache, host: Host) -> list[SnapshotCopy]:
    """Return a host's marked snapshots that are ahead, the highest revision first. Raises StoreError, RemoteError."""
    snapshots = survey.fleet.etcd.snapshots
    marks: dict[str, list[LostRevisions]] = {}
    for name, lost in NodeReader(host, transport).read(read_snapshot_marks(SchedulePaths(snapshots))):
        if not name.startswith(PREFIX):  # the schedule reads the marks
            marks.setdefault(name, []).append(lost)
    if not marks:
        return []
    # Only the revision matters, so no file is verified.
    store = HostStore(
        host, transport, snapshots, cache=cache, above=ANY_REVISION, now=furthest_ahead_clock_time(survey)
    )
    listed = store.read_directory()
    linked = {(file.size, file.mtime, file.name) for file in listed.files if file.is_kept}
    unkept = tuple(
        file
        for file in listed.files
        if file.name in marks
        and not file.is_kept
        and (file.size, file.mtime, _link_name(file.name, file.mtime)) not in linked
    )
    ahead: dict[str, SnapshotCopy] = {}
    for order in Order:
        opened = store.open_newest(replace(listed, files=unkept), len(unkept), [order])
        ahead |= {file.path: file for file in _take_while_ahead(survey, opened, marks)}
    return sorted(ahead.values(), key=lambda file: file.revision or 0, reverse=True)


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


def _link_name(name: str, mtime: float) -> str:
    """A job may use a name without a time again, which must then still mean its new snapshot."""
    return name if has_time_of_day(name) else f"kept-{datetime.fromtimestamp(mtime, UTC):%Y%m%dT%H%M%SZ}-{name}"


def _link(survey: Survey, transport: Transport, file: SnapshotCopy) -> _Outcome:
    link = posixpath.join(kept_directory(survey.fleet.etcd.snapshots), _link_name(file.name, file.mtime))
    actions = [link_snapshot(file.path, link)]
    if not has_time_of_day(file.name):
        # etcd may share that file system, and needs room for two WAL segments and for a defragmentation.
        actions.insert(0, copy_snapshot(file.path, link, needs=file.size + file.db_size + JOIN_MARGIN))
    # Where no copy fits, a link still outlives a deletion. It does not outlive an overwrite, so the problem is reported.
    problem = ""
    for action in actions:
        try:
            run_action_or_raise(transport, survey.fleet.host(file.location), action)
            break
        except CommandFailed as error:
            problem = problem or error.reason
    return _Outcome(file, link, problem)


def _describe_outcomes(survey: Survey, node: str, outcomes: Sequence[_Outcome]) -> list[str]:
    kept = [each for each in outcomes if not each.problem]
    failed = [each for each in outcomes if each.problem]
    lines = []
    if kept:
        lines.append(
            mark_as_fact(
                _(
                    "{node} has {snapshots} with data that the cluster has given up: {names}. That data stays in "
                    "{directory} until you delete it there.",
                    node=node,
                    snapshots=pluralize(len(kept), "snapshot"),
                    directory=posixpath.dirname(kept[0].link),
                    names=_abbreviate([posixpath.basename(each.link) for each in kept]),
                )
            )
        )
    if failed:
        host, oldest = survey.fleet.host(node), failed[-1]
        directory = posixpath.dirname(oldest.link)
        copy = join(["cp", "-p", *(each.file.path for each in failed), directory])
        lines.append(
            _(
                "{node} has {snapshots} with data that the cluster has given up: {names}. That data could not be kept "
                "({reason}). {expiry} To keep that data, run `{command}`",
                node=node,
                snapshots=pluralize(len(failed), "snapshot"),
                names=_abbreviate([each.file.name for each in failed]),
                reason=oldest.problem,
                expiry=_describe_expiry(oldest.file),
                command=format_ssh_line(survey.fleet, host, copy),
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
