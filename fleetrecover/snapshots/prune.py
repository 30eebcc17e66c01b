"""`snapshot prune`: delete the old snapshots of each series, on all nodes and in the bucket."""

import re
from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import KW_ONLY, dataclass, replace
from datetime import datetime, timedelta
from functools import partial
from itertools import combinations, pairwise
from operator import attrgetter

from fleetrecover.checks.snapshots import OLDEST, RANCHER_SERIES, RKE_SERIES
from fleetrecover.cluster.bumps import subtract_guessed_bumps
from fleetrecover.endings.run_advice import failed_results_advice
from fleetrecover.errors import Refused, RemoteError, StoppedPartWay
from fleetrecover.facts import Survey
from fleetrecover.language import _, format_text, join_text
from fleetrecover.model import Fleet, Host, Transport
from fleetrecover.remote import fan_out
from fleetrecover.shell.schedule import PREFIX, SchedulePaths, mark_named_snapshots
from fleetrecover.shell.snapshots import CLOCK_SKEW
from fleetrecover.snapshots import schedule
from fleetrecover.snapshots.bucket import BucketStore
from fleetrecover.snapshots.catalogue import Catalogue, make_catalogue
from fleetrecover.snapshots.copies import AHEAD, SnapshotCopy, SnapshotRow, SnapshotState
from fleetrecover.snapshots.listing import furthest_ahead_clock_time, hosts_by_name, list_snapshots
from fleetrecover.snapshots.marks import Marks, collect_marks
from fleetrecover.snapshots.names import K3S_PREFIX, is_series_of_one_cluster, series_of_name
from fleetrecover.snapshots.permissions import refuse_shared_directories, require_snapshot_dir_access
from fleetrecover.snapshots.schedule_options import FIRST_SCHEDULE
from fleetrecover.snapshots.store import HostStore, SnapshotStore, StoreError, fetch_and_inspect, store_of
from fleetrecover.snapshots.transfer import Progress
from fleetrecover.snapshots.wipes import find_snapshots_before_wipes
from fleetrecover.survey.collect import take_survey
from fleetrecover.util.timestamps import parse_iso_timestamp

PERIOD = 600
"""Seconds within which different nodes' scheduled snapshots count as one point in time, if no node reports an interval."""
_UNNAMED_SAVE = re.compile(r"rke_etcd_snapshot_\d{4}-.*")
_SERIES = {"rke": RKE_SERIES, "rancher": RANCHER_SERIES, "save": _UNNAMED_SAVE}
"""The generated names, apart from the schedule's."""
_OURS = "fleetrecover"
_NO_MARKS = Marks()
_Rank = Callable[[SnapshotRow], tuple[object, ...]]
"""A sort key that puts the latest snapshot last."""


@dataclass(frozen=True)
class Pruning:
    """The snapshots to delete (`rows`) and to keep.

    `by_hand` are past retention but were named by a person, so they are deleted only on request. `ahead` are those in
    `kept` that are past retention but have revisions that the live cluster lacks.
    """

    rows: tuple[SnapshotRow, ...]
    kept: tuple[SnapshotRow, ...]
    by_hand: tuple[SnapshotRow, ...] = ()
    ahead: tuple[SnapshotRow, ...] = ()
    _: KW_ONLY
    to_mark: tuple[SnapshotRow, ...] = ()  # ahead, which only the live revision or the next snapshot shows yet
    cut: tuple[str, ...] = ()  # as in `Catalogue`
    left_to_maker: tuple[SnapshotRow, ...] = ()  # in `kept`, and beyond the default count

    def delete_manually_named_too(self) -> Pruning:
        """Return a pruning that also deletes the snapshots named by a person."""
        return replace(self, rows=self.rows + self.by_hand, by_hand=())

    def retain_manually_named(self) -> Pruning:
        """Return a pruning that keeps the snapshots named by a person."""
        return replace(self, kept=self.kept + self.by_hand, by_hand=())


def select_expired_snapshots(
    catalogue: Catalogue,
    retain_count: int,
    retain_seconds: int,
    now: datetime,
    period: int = PERIOD,
    revision: int | None = None,
    *,
    marks: Marks = _NO_MARKS,
    spares_scheduled: bool = False,
    spared: Collection[SnapshotRow] = (),
) -> Pruning:
    """Select the intact snapshots beyond a series' `retain_count` latest points in time and older than `retain_seconds`.

    A snapshot has to be expired by its time or name, by its file's time and by its revision, because each can mislead.
    Damaged snapshots, other clusters' and the latest are always kept. So is a snapshot that `marks` or the live `revision`
    show to be ahead of the cluster, because it may be the only copy of that data. For `period`, see
    `group_by_point_in_time`. The rows in `spared` are left to their maker's retention.
    """
    intact = [row for row in catalogue.rows if row.is_intact]
    lost = {row for row in intact if _is_ahead(row, revision, marks)}
    retained = {row for row in intact if spares_scheduled and _is_scheduled_snapshot(row)}
    # Only the operator deletes what a run has kept. It need not be ahead any more, as after an undo.
    kept_by_runs = {row for row in intact if row not in lost and any(file.is_kept for file in row.files)}
    retained |= kept_by_runs
    count = max(1, retain_count)
    for rank in (partial(_rank_by_time, now), partial(_rank_by_file, now)):
        retained |= _select_latest_of_each_series(intact, count, period, rank)
    # Those that stay anyway must not displace the snapshots with the cluster's latest data.
    current = [row for row in intact if row not in lost and row not in kept_by_runs]
    retained |= _select_latest_of_each_series(current, count, period, _rank_by_revision)
    # Files that have no time of their own, and were copied back after a rebuild, are in order only by their names.
    undated = [row for row in current if row.taken is None and row.time <= now + AHEAD]
    retained |= _select_latest_of_each_series(undated, count, period, attrgetter("names"))
    if retain_seconds:
        old = now - timedelta(seconds=retain_seconds)
        retained.update(row for row in intact if max(row.time, row.written) >= old)
    old_ones = [row for row in intact if row not in retained]
    ahead = tuple(row for row in old_ones if row in lost)
    left = tuple(row for row in old_ones if row not in lost and row in spared)
    gone = [row for row in old_ones if row not in lost and row not in spared]
    named = tuple(row for row in gone if not has_generated_name(row))
    rest = tuple(row for row in gone if has_generated_name(row))
    return Pruning(rest, tuple(row for row in intact if row not in gone), named, ahead, left_to_maker=left)


def _rank_by_time(now: datetime, row: SnapshotRow) -> tuple[object, ...]:
    """A time in the future is a wrong clock's, and counts as the oldest."""
    return row.time <= now + AHEAD, row.time, row.revision, row.written, row.names[0]


def _rank_by_file(now: datetime, row: SnapshotRow) -> tuple[object, ...]:
    return row.written <= now + AHEAD, row.written, row.time, row.revision, row.names[0]


def _rank_by_revision(row: SnapshotRow) -> tuple[object, ...]:
    return row.revision, row.time, row.written, row.names[0]


def _is_ahead(row: SnapshotRow, revision: int | None, marks: Marks) -> bool:
    """Return whether a snapshot has data that the cluster, at the live `revision`, has lost."""
    if marks.is_ahead(row):
        return True
    if revision is None:
        return False
    behind = revision - row.revision
    # A caller that knows nothing of marks has only the size of the difference to see through a bump.
    return (subtract_guessed_bumps(behind) if marks is _NO_MARKS else behind) < 0


def _select_latest_of_each_series(
    rows: Sequence[SnapshotRow], count: int, period: int, rank: _Rank
) -> set[SnapshotRow]:
    latest: set[SnapshotRow] = set()
    for key, series in _group_by_series(rows).items():
        for point in group_by_point_in_time(series, period, rank)[:count]:
            latest.update(point)
        if key != _OURS:  # the schedule's interval is known, so its points in time are exact
            latest.update(_select_latest_of_each_host(series, count, rank))
    return latest


def _select_latest_of_each_host(series: Sequence[SnapshotRow], count: int, rank: _Rank) -> list[SnapshotRow]:
    """Return each host's latest rows if the names differ by host, as those of RKE's timers, k3s and cron jobs do.

    A reboot shifts a host's timer by hours, so the times do not show which snapshots are one round.
    """
    rows: dict[str, list[SnapshotRow]] = {}
    names: dict[str, set[str]] = {}
    for row in sorted(series, key=rank, reverse=True):
        for host in {file.node for file in row.files if file.node}:
            rows.setdefault(host, []).append(row)
            names.setdefault(host, set()).update(file.name for file in row.files if file.node == host)
    # A host that only lacks some of another's names has missed those rounds.
    if not any(one - other and other - one for one, other in combinations(names.values(), 2)):
        return []
    return [row for own in rows.values() for row in own[:count]]


def _select_pruned_by_maker(found: Catalogue, now: datetime, *, is_rke_running: bool) -> set[SnapshotRow]:
    """Return the rows of RKE, Rancher and k3s, if that maker still takes snapshots. It then also deletes them."""
    by_series: dict[str, list[SnapshotRow]] = {}
    for row in found.rows:
        for name in row.names:
            if _generated_series(name) in ("rke", "rancher") or (
                name.startswith(K3S_PREFIX) and is_series_of_one_cluster(name)
            ):
                by_series.setdefault(series_of_name(name), []).append(row)
    spared: set[SnapshotRow] = set()
    for rows in by_series.values():
        times = sorted(set(map(_named_time, rows)))
        # The longest of the last gaps is its interval, because the hosts of one round are seconds apart.
        interval = max((later - earlier for earlier, later in pairwise(times[-10:])), default=timedelta())
        is_active = now - times[-1] <= max(timedelta(seconds=OLDEST), 2 * interval)
        if is_active or (is_rke_running and _generated_series(rows[0].names[0]) == "rke"):
            spared.update(rows)
    return spared


def _generated_series(name: str) -> str | None:
    """Return the series of a generated name; None for a name that a person chose."""
    if name.startswith(PREFIX):
        return _OURS
    return next((series for series, pattern in _SERIES.items() if pattern.fullmatch(name)), None)


def _group_by_series(rows: Sequence[SnapshotRow]) -> dict[str, list[SnapshotRow]]:
    """Group the rows so that a frequent series displaces no other. A content with several names can be in several.

    Names that a person chose are one series if they differ only in their digits, as a cron job's do.
    """
    groups: dict[str, list[SnapshotRow]] = {}
    for row in rows:
        names = [file.original_name for file in row.files]
        for series in {_generated_series(name) or re.sub(r"\d", "0", name) for name in names}:
            groups.setdefault(series, []).append(row)
    return groups


def has_generated_name(row: SnapshotRow) -> bool:
    """Return whether all of the snapshot's names were generated by a program."""
    return all(_generated_series(name) for name in row.names)


def group_by_point_in_time(rows: Iterable[SnapshotRow], period: int, rank: _Rank) -> list[list[SnapshotRow]]:
    """Group the rows by point in time, latest first.

    Rancher uses one name on every node, so rows that share a name are one point. fleetrecover's schedule names a snapshot
    by the second, which differs with each node's start time. One such snapshot per node within `period`, the schedule's
    interval in seconds, counts as one point.
    """
    points: list[list[SnapshotRow]] = []
    for row in sorted(rows, key=rank, reverse=True):
        point = next((point for point in points if _belongs_to_point_in_time(row, point, period)), None)
        if point is None:
            points.append([row])
        else:
            point.append(row)
    return points


def _belongs_to_point_in_time(row: SnapshotRow, point: Sequence[SnapshotRow], period: int) -> bool:
    if any(set(row.names) & set(other.names) for other in point):
        return True
    if not all(_is_scheduled_snapshot(each) for each in (row, *point)):
        return False
    taken = {place for other in point for place in other.places}
    return not taken & set(row.places) and abs(_named_time(point[0]) - _named_time(row)) < timedelta(seconds=period)


def _named_time(row: SnapshotRow) -> datetime:
    """Return when its maker ran. The Leases do not tell that while Kubernetes is down."""
    return min(file.listed_time for file in row.files)


def _is_scheduled_snapshot(row: SnapshotRow) -> bool:
    return all(name.startswith(PREFIX) for name in row.names)


def plan_pruning(
    fleet: Fleet, transport: Transport, retain_count: int | None, retain_seconds: int, progress: Progress
) -> Pruning:
    """Return what can be deleted. Raises Refused without quorum, when any snapshot may be the last good copy.

    Without `retain_count` the default applies, except to the series that a schedule or another program still prunes.
    """
    survey = take_survey(fleet, transport, logs=False)
    if not survey.healthy_nodes:
        raise Refused(
            _("the cluster has no quorum, so any snapshot may be needed; nothing was removed"),
            hint=_("recover the cluster first: `{plain_recover}`"),
        )
    away = [node.name for node in survey.nodes if not node.reachable]
    if away:
        raise Refused(
            _(
                "cannot tell which snapshots are newest, because {unreachable} cannot be inspected; nothing was "
                "removed",
                unreachable=", ".join(away),
            )
        )
    require_snapshot_dir_access(fleet, transport)
    found = list_snapshots(replace(fleet, s3=None), transport, survey=survey, progress=progress, losses=False)
    schedules = schedule.query_schedule_statuses(fleet, transport, survey)
    # With an incomplete listing, or without a node's marks, retention could delete a snapshot that should be kept.
    problems = [*found.problems, *((row.node, row.problem) for row in schedules if row.status is None)]
    if problems:
        reasons = join_text("; ", (format_text("{}: {}", name, why) for name, why in problems))
        raise Refused(_("cannot tell which snapshots are newest; nothing was removed ({details})", details=reasons))
    intervals = [row.installed.every for row in schedules if row.installed]
    count = FIRST_SCHEDULE.keep if retain_count is None else retain_count
    revision = max(status.revision for status in survey.healthy_statuses)
    marks = collect_marks(survey, schedules)
    now = furthest_ahead_clock_time(survey)
    if retain_seconds:  # a clock that is ahead must not age the snapshots
        offsets = [0.0, *(node.clock_offset or 0.0 for node in survey.nodes)]
        retain_seconds += round(max(offsets) - min(offsets))
    is_rke_running = any(row.rolling is not None and row.rolling.is_running for row in schedules)
    nodes = select_expired_snapshots(
        found,
        count,
        retain_seconds,
        now,
        period=max(intervals, default=PERIOD),
        revision=revision,
        marks=marks,
        spares_scheduled=retain_count is None and bool(intervals),
        spared=_select_pruned_by_maker(found, now, is_rke_running=is_rke_running) if retain_count is None else (),
    )
    hosts = hosts_by_name(fleet.hosts)
    nodes = _spare_last_before_wipes(nodes, lambda file: store_of(file, hosts, transport, progress, None))
    if any(map(_may_be_another_hosts, (*nodes.rows, *nodes.by_hand))):
        refuse_shared_directories(fleet.hosts, transport, [fleet.etcd.snapshots])
    nodes = replace(
        nodes, to_mark=nodes.to_mark + _select_unmarked_ahead(nodes, marks, survey, revision), cut=found.cut
    )
    if fleet.s3 is None:
        return nodes
    bucket, cluster_id = BucketStore(fleet.s3, progress, transport), survey.healthy_statuses[0].cluster_id
    more = select_expired_uploads(
        bucket,
        cluster=fleet.cluster,
        retain_count=count,
        retain_seconds=retain_seconds,
        now=now,
        revision=revision,
        cluster_id=cluster_id,
        marks=marks,
    )
    return replace(
        nodes,
        rows=nodes.rows + more.rows,
        kept=nodes.kept + more.kept,
        by_hand=nodes.by_hand + more.by_hand,
        ahead=nodes.ahead + more.ahead,
        to_mark=nodes.to_mark + more.to_mark,
    )


def _spare_last_before_wipes(pruning: Pruning, stores: Callable[[SnapshotCopy], SnapshotStore]) -> Pruning:
    """Keep the last snapshot from before each wipe. It is marked, because the next one, which shows the wipe, will expire."""
    expired = (*pruning.rows, *pruning.by_hand)
    shown, possible = find_snapshots_before_wipes((*pruning.kept, *expired), expired, stores)
    spared = tuple(row for row in expired if row in shown or row in possible)
    return replace(
        pruning,
        rows=tuple(row for row in pruning.rows if row not in spared),
        by_hand=tuple(row for row in pruning.by_hand if row not in spared),
        kept=pruning.kept + spared,
        ahead=pruning.ahead + tuple(row for row in spared if row in shown),
        to_mark=tuple(row for row in shown if row not in pruning.ahead and not _is_scheduled_snapshot(row)),
    )


def _may_be_another_hosts(row: SnapshotRow) -> bool:
    """Return whether several hosts show a file of a series that each host keeps for itself.

    `snapshot save` and Rancher write one zip for all hosts, so their series count right on a share too.
    """
    name = row.names[0]
    is_per_host = _generated_series(name) in ("rke", _OURS) or name.startswith(K3S_PREFIX) or not name.endswith(".zip")
    return is_per_host and len(row.places) > 1


def _select_unmarked_ahead(pruning: Pruning, marks: Marks, survey: Survey, revision: int) -> tuple[SnapshotRow, ...]:
    """Return the snapshots from before a wipe that would expire once the live `revision` has passed theirs."""
    # A snapshot that was taken since the survey has a higher revision too.
    before = (parse_iso_timestamp(survey.taken_at) or 0.0) - CLOCK_SKEW
    earlier = [row for row in pruning.kept if row in pruning.ahead or _named_time(row).timestamp() < before]
    # The schedule marks its own, and the operator may have let those go.
    unmarked = [row for row in earlier if not marks.is_ahead(row) and not _is_scheduled_snapshot(row)]
    return tuple(row for row in unmarked if row.revision > revision)


def select_expired_uploads(
    bucket: BucketStore,
    cluster: str,
    retain_count: int,
    retain_seconds: int,
    now: datetime,
    revision: int,
    cluster_id: int | None = None,
    *,
    marks: Marks = _NO_MARKS,
) -> Pruning:
    """Apply the retention to our own uploads for this cluster. Raises Refused if the latest of them is damaged.

    They are counted apart from the nodes' files, or frequent snapshots on the nodes would displace every off-site copy.
    """
    ours = make_catalogue(bucket.list_cluster_uploads(cluster, cluster_id), now=now)
    pruning = select_expired_snapshots(ours, retain_count, retain_seconds, now, revision=revision, marks=marks)
    if ours.youngest_intact is not None and (pruning.rows or pruning.by_hand):
        latest = fetch_and_inspect(bucket, ours.youngest_intact.first_copy)
        if latest.state is not SnapshotState.WHOLE:
            raise Refused(
                _(
                    "the latest upload, {path}, is {state}; nothing was removed",
                    path=latest.path,
                    state=latest.state.value,
                ),
                hint=_("upload a new one first: `{snapshot_save}`"),
            )
    return _spare_last_before_wipes(pruning, lambda __: bucket)


def delete_pruned_snapshots(fleet: Fleet, transport: Transport, pruning: Pruning) -> None:
    """Delete the selected snapshots, and mark those that were found to be ahead. Raises StoppedPartWay."""
    paths: dict[str, list[SnapshotCopy]] = {}
    for row in pruning.rows:
        for file in row.files:
            if file.node is not None:
                paths.setdefault(file.node, []).append(file)

    def delete_on_host(host: Host) -> None:
        names = [file.name for row in pruning.to_mark for file in row.files if file.node in (host.name, None)]
        if names:
            schedule.run_action_or_raise(
                transport, host, mark_named_snapshots(SchedulePaths(fleet.etcd.snapshots), names)
            )
        if host.name in paths:
            HostStore(host, transport, fleet.etcd.snapshots).remove(paths[host.name])

    found = fan_out(fleet.hosts, delete_on_host)
    failed = [value.message for value in found.values() if isinstance(value, RemoteError)]
    if fleet.s3 is not None:
        try:
            BucketStore(fleet.s3).remove([file for row in pruning.rows for file in row.files if file.is_in_bucket])
        except StoreError as error:
            failed.append(error.message)
    if failed:
        raise StoppedPartWay(
            _("some snapshots could not be removed: {failed}", failed=join_text("; ", failed)),
            hint=failed_results_advice(found.values()),
        )
