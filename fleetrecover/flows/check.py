"""`check`: survey one or many clusters and report what would block a recovery. Only a trial writes to a node."""

import queue
import threading
from collections.abc import Callable, Sequence
from contextlib import closing
from dataclasses import replace
from pathlib import Path

from fleetrecover import limits
from fleetrecover.checks.base import HistoryReach, Observed, SnapshotSeen
from fleetrecover.checks.cluster_row import ClusterRow, summarize_report_as_row
from fleetrecover.checks.image import list_etcd_images
from fleetrecover.checks.snapshots import OLDEST
from fleetrecover.checks.table import CheckReport, run_all_checks
from fleetrecover.checks.trial import SnapshotTrial
from fleetrecover.checks.without import assess_host_takedown
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.endings.conclusion import Conclusion
from fleetrecover.errors import FleetRecoverError, InputError, RemoteError
from fleetrecover.etcd.symptoms import FlushTimes
from fleetrecover.facts import Survey
from fleetrecover.flows.recovery.observe import check_and_conclude, survey_for_recovery
from fleetrecover.inventory.loader import load_fleet
from fleetrecover.language import _
from fleetrecover.model import Fleet, Host, Transport
from fleetrecover.remote import probe_hosts
from fleetrecover.runtime import runtime_of
from fleetrecover.shell.schedule import read_when_runs_stopped
from fleetrecover.snapshots import schedule
from fleetrecover.snapshots.advice import without_unreachable_hosts
from fleetrecover.snapshots.catalogue import Catalogue, describe_listing_problems
from fleetrecover.snapshots.copies import S3, SnapshotCopy, SnapshotState
from fleetrecover.snapshots.listing import list_snapshots
from fleetrecover.snapshots.reach import probe_history_reach
from fleetrecover.survey.reader import NodeReader
from fleetrecover.survey.symptoms import flush_times_probe
from fleetrecover.util.files import is_directory
from fleetrecover.util.timestamps import parse_iso_timestamp

AT_ONCE = 8
"""The number of clusters checked in parallel. Each also queries its own hosts in parallel."""
_WRITING = 60
"""Seconds since its last change for which an incomplete snapshot counts as still being written."""
NEWEST = 1
"""The number of latest snapshots inspected on each host."""


def check_cluster(
    fleet: Fleet,
    transport: Transport,
    without: str | None = None,
    *,
    run_trial: Callable[[], SnapshotTrial] | None = None,
) -> CheckReport:
    """Check one cluster. Raises InputError if `without` is not one of its hosts."""
    if without is not None and without not in {host.name for host in fleet.hosts}:
        names = ", ".join(host.name for host in fleet.hosts)
        raise InputError(
            _("--without {host}: there is no such host in the inventory", host=without),
            hint=_("hosts: {hosts}", hosts=names),
        )
    # The trial comes first, so that the checks do not report the remains that it removes.
    trial = run_trial() if run_trial is not None else None
    survey, options = survey_for_recovery(fleet, transport, RecoverOptions())
    conclusion = check_and_conclude(survey, diagnose(survey, options), transport, options)
    observed = collect_check_inputs(fleet, transport, survey, conclusion)
    takedown = assess_host_takedown(survey, conclusion, without) if without is not None else None
    return run_all_checks(observed, takedown, trial)


def collect_check_inputs(fleet: Fleet, transport: Transport, survey: Survey, conclusion: Conclusion) -> Observed:
    """Collect what `check` needs in addition to the survey: images, snapshots and flush times."""
    bare = Observed(survey, conclusion)
    there = without_unreachable_hosts(fleet, survey)
    images = _query_image_ids(there, transport, survey, list_etcd_images(bare))
    if not there.hosts:
        return Observed(survey, conclusion, images, (), _("no host was reached"))
    snapshots = _read_snapshot_status(there, transport, survey)
    return Observed(survey, conclusion, images, *snapshots, flush_times=_read_member_flush_times(survey, transport))


def _read_member_flush_times(survey: Survey, transport: Transport) -> dict[str, FlushTimes]:
    """Return the flush times by host, of the members whose metrics could be read."""
    wanted = {node.host: probe for node in survey.nodes if (probe := flush_times_probe(survey.fleet, node)) is not None}
    found = probe_hosts(list(wanted), lambda host: NodeReader(host, transport).read(wanted[host])) if wanted else {}
    return {name: times for name, times in found.items() if isinstance(times, FlushTimes)}


def _query_image_ids(
    fleet: Fleet, transport: Transport, survey: Survey, image_names: Sequence[str]
) -> dict[str, dict[str, str | None]]:
    """Return, by host, the id of each wanted image or None. Hosts that are inaccessible or fail are omitted."""

    def query_host_images(host: Host) -> dict[str, str | None]:
        reader, rt = NodeReader(host, transport), runtime_of(fleet, host)
        asked = [rt.has_image(image) for image in image_names]
        results = reader.run_batch(asked)
        return {
            image: reader.parse(probe, result) for image, probe, result in zip(image_names, asked, results, strict=True)
        }

    hosts = [host for host in fleet.hosts if survey.node(host.name).is_accessible]
    found = probe_hosts(hosts, query_host_images) if image_names else {}
    return {name: images for name, images in found.items() if not isinstance(images, RemoteError)}


def _read_snapshot_status(
    fleet: Fleet, transport: Transport, survey: Survey
) -> tuple[tuple[SnapshotSeen, ...], str, HistoryReach | None]:
    """Return each host's latest snapshot and schedule problem, why none could be listed, and the reach of the history."""
    try:
        found = list_snapshots(fleet, transport, survey=survey, newest=NEWEST, losses=False)
        schedules = schedule.query_schedule_statuses(fleet, transport, survey)
        left_stopped = {row.node for row in schedules if _is_rolling_left_stopped(survey, transport, row)}
    except FleetRecoverError as error:
        return (), error.message, None
    seen = _youngest_snapshot_by_location(survey, found)
    rows = [
        replace(
            seen.get(row.node, SnapshotSeen(row.node)),
            late=row.problem,
            is_scheduled=row.installed is not None,
            is_rolling_left_stopped=row.node in left_stopped,
        )
        for row in schedules
    ]
    rows += [row for place, row in seen.items() if place.startswith(S3)]
    # A search of the bucket that was cut short is enough if it has found a recent upload.
    now = parse_iso_timestamp(survey.taken_at) or 0.0
    fresh = {place for place, row in seen.items() if row.whole and now - (row.taken or 0.0) <= OLDEST}
    unread = describe_listing_problems([(place, why) for place, why in found.problems if place not in fresh])
    return tuple(rows), unread, probe_history_reach(survey, transport, found)


def _is_rolling_left_stopped(survey: Survey, transport: Transport, row: schedule.ScheduleRow) -> bool:
    """Return whether RKE's snapshot container has not run since a run stopped it. An operator may stop it on purpose."""
    node = survey.node(row.node)
    if row.rolling is None or row.rolling.is_running or not node.run_dirs:
        return False
    probe = read_when_runs_stopped(row.rolling.name, [run_dir.path for run_dir in node.run_dirs])
    stopped = NodeReader(node.host, transport).read(probe)
    return stopped > (parse_iso_timestamp(row.rolling.started) or 0.0) and stopped > 0


def _is_being_written(survey: Survey, file: SnapshotCopy) -> bool:
    """Return whether an unreadable file has only just changed. RKE writes its zip under the final name."""
    if file.node is None or file.state is not SnapshotState.UNREADABLE or file.kind is None:
        return False
    now = (parse_iso_timestamp(survey.taken_at) or 0.0) + (survey.node(file.node).clock_offset or 0.0)
    return abs(now - file.mtime) < _WRITING


def _youngest_snapshot_by_location(survey: Survey, catalogue: Catalogue) -> dict[str, SnapshotSeen]:
    """Return this cluster's youngest snapshot on each host and in the bucket."""
    return {
        file.location: SnapshotSeen(file.location, file.name, row.time.timestamp(), row.state is SnapshotState.WHOLE)
        for row in reversed(catalogue.rows)
        for file in reversed(row.files)
        if not file.foreign and not _is_being_written(survey, file)
    }


def check_clusters_in_directory(
    directory: Path,
    connect: Callable[[Fleet], Transport],
    on_report: Callable[[CheckReport], None] = lambda __: None,
    *,
    at_once: int = AT_ONCE,
) -> list[ClusterRow]:
    """Return a row for each inventory (`*.toml`) in a directory, sorted by path. `on_report` gets each report, one at a
    time.

    Only the row is retained for a finished cluster, so at most `at_once` reports are in memory. An invalid inventory or
    an unexpected exception becomes that cluster's row. Raises InputError if there is no inventory.
    """
    if not is_directory(directory):
        raise InputError(_("--all {directory}: there is no such directory", directory=directory))
    paths = sorted(path for path in directory.iterdir() if path.suffix.lower() == ".toml")
    if not paths:
        raise InputError(_("--all {directory}: there is no inventory (*.toml) in it", directory=directory))
    todo: queue.SimpleQueue[Path] = queue.SimpleQueue()
    done: queue.SimpleQueue[tuple[Path, ClusterRow | BaseException]] = queue.SimpleQueue()
    twice = _duplicate_cluster_name_rows(paths)
    for path in paths:
        if path in twice:
            done.put((path, twice[path]))
        else:
            todo.put(path)
    lock = threading.Lock()

    def check_queued_inventories() -> None:
        while True:
            try:
                path = todo.get_nowait()
            except queue.Empty:
                return
            try:
                done.put((path, _check_inventory(path, connect, on_report, lock)))
            except BaseException as error:
                done.put((path, error))

    for number in range(min(at_once, len(paths))):
        threading.Thread(target=check_queued_inventories, name=f"check {number}", daemon=True).start()
    return _await_rows_in_order(paths, done)


def _duplicate_cluster_name_rows(paths: Sequence[Path]) -> dict[Path, ClusterRow]:
    """Return an error row for each inventory that repeats an earlier cluster name, since tables could not tell them
    apart.
    """
    names: dict[str, Path] = {}
    found: dict[Path, ClusterRow] = {}
    for path in paths:
        try:
            fleet = load_fleet(path)
        except FleetRecoverError:
            continue  # `_check_inventory` reports this error in the inventory's row
        first = names.setdefault(fleet.cluster, path)
        if first != path:
            error = _(
                "{path}: the cluster name {cluster!r} is also used by {first}: give each its own `cluster`",
                path=path,
                cluster=fleet.cluster,
                first=first,
            )
            found[path] = ClusterRow(str(path), path.stem, len(fleet.hosts), InputError.code, error=error)
    return found


def _await_rows_in_order(
    paths: Sequence[Path], done: queue.SimpleQueue[tuple[Path, ClusterRow | BaseException]]
) -> list[ClusterRow]:
    rows: dict[Path, ClusterRow] = {}
    while len(rows) < len(paths):
        try:
            path, found = done.get(timeout=limits.WAKE)
        except queue.Empty:  # wake up regularly so that Ctrl-C is handled
            continue
        if isinstance(found, BaseException):
            raise found
        rows[path] = found
    return [rows[path] for path in paths]


def _check_inventory(
    path: Path,
    connect: Callable[[Fleet], Transport],
    on_report: Callable[[CheckReport], None],
    lock: threading.Lock,
) -> ClusterRow:
    cluster, hosts = path.stem, 0
    try:
        fleet = load_fleet(path)
        cluster, hosts = fleet.cluster, len(fleet.hosts)
        with closing(connect(fleet)) as transport:
            report = check_cluster(fleet, transport)
    except FleetRecoverError as error:
        return ClusterRow(str(path), cluster, hosts, error.code, error=error.message)
    except Exception as error:  # a bug must not lose the other clusters' rows
        message = _("internal error: {kind}: {error}", kind=type(error).__name__, error=error)
        return ClusterRow(str(path), cluster, hosts, FleetRecoverError.code, error=message)
    with lock:
        on_report(report)
    return summarize_report_as_row(str(path), report)
