"""Check that there is a recent snapshot with a valid checksum to fall back on."""

import re
from collections.abc import Iterator, Sequence

from fleetrecover.checks.base import Check, HistoryReach, Observed, SnapshotSeen
from fleetrecover.diagnosis.advice import format_ssh_line
from fleetrecover.diagnosis.finding import Finding, FindingType, Severity, finding_codes_of_check
from fleetrecover.facts import Survey
from fleetrecover.language import N_, Ours, _, join_text
from fleetrecover.runtime import runtime_of
from fleetrecover.runtime.manual import start_instance_command
from fleetrecover.shell.snapshots import CLOCK_SKEW
from fleetrecover.steps import ROLLING
from fleetrecover.util.timestamps import parse_iso_timestamp

OLDEST = 25 * 3600.0
"""The greatest acceptable age in seconds. RKE takes a snapshot every 12 h by default, and a nightly job every 24 h."""
RKE_SERIES = re.compile(r"\d{4}-\d\d-\d\dT.*_etcd(\.zip|\.gz)?")
RANCHER_SERIES = re.compile(r"c-[a-z0-9]+-r[ls]?-.*")
"""The names of the recurring snapshots that RKE and Rancher take on every member."""
ADVICE = _("`{snapshot_save}` takes one now, `{snapshot_schedule}` takes them regularly")
SCHEDULE_LATE = FindingType(
    "snapshot-late",
    Severity.WARNING,
    N_("{node}: snapshot schedule: {problem}"),
    N_("see `{snapshot_status}`"),
    check="snapshots",
)

SNAPSHOTS_UNREADABLE = FindingType(
    "snapshots-unread",
    Severity.WARNING,
    N_("cannot list the snapshots: {problem}"),
    N_("see `{snapshot_list}`"),
    check="snapshots",
)

NO_SNAPSHOT = FindingType(
    "no-snapshot", Severity.WARNING, N_("no host has a snapshot in {directory}"), ADVICE, check="snapshots"
)

NO_VALID_SNAPSHOT = FindingType(
    "snapshot-unproven",
    Severity.WARNING,
    N_("no host's latest snapshot has a valid checksum: {names}"),
    ADVICE,
    check="snapshots",
)

SNAPSHOT_OLD = FindingType(
    "snapshot-old",
    Severity.WARNING,
    N_("the latest intact snapshot, {name} on {host}, is {hours:,.0f} h old"),
    ADVICE,
    check="snapshots",
)

_UPLOAD = _("`{snapshot_save}` uploads one now. Check the job that runs it regularly")
_NO_UPLOAD = NO_SNAPSHOT.with_wording(N_("the bucket {bucket} has no recent intact snapshot of this cluster"), _UPLOAD)

_FROM_THE_FUTURE = SNAPSHOT_OLD.with_wording(
    N_("the latest intact snapshot, {name} on {host}, is dated in the future, so its age is unknown"), ADVICE
)

_STOPPED_ON_MEMBER = SNAPSHOT_OLD.with_wording(
    N_("the snapshots of RKE or Rancher have stopped on {node}: its latest snapshot is {hours:,.0f} h old"),
    N_("check that host's disk, and the log of its snapshot container"),
)

_ROLLING_STOPPED = FindingType(
    "rolling-snapshots-stopped",
    Severity.WARNING,
    N_("{node}: a fleetrecover run stopped {container}, so RKE takes no snapshots there"),
    N_("once the cluster is available, start it: `{start}`"),
    check="snapshots",
)

V2_KEYS_UNSAVED = FindingType(
    "snapshot-lacks-v2",
    Severity.WARNING,
    N_("clients have written keys to etcd's v2 store. No snapshot contains those, so a restore loses them"),
    N_("back them up through the v2 API, or move those clients to the v3 API"),
    check="snapshots",
)

_HISTORY = FindingType(
    "history-reach",
    Severity.INFO,
    N_("the history reaches back at least {hours:,.1f} h, to snapshot {name}"),
    "",
    check="snapshots",
)

_HISTORY_GAP = FindingType(
    "history-gap",
    Severity.INFO,
    N_(
        "the WAL covers about {hours:,.1f} h and no longer reaches the latest snapshot, so the history begins at the "
        "last compaction. `{schedule}` closes the gap"
    ),
    "",
    check="snapshots",
)

# No command is printed: with the same --keep, a shorter interval would delete the older snapshots.
_SCHEDULE_LEAVES_GAP = _HISTORY_GAP.with_wording(
    N_(
        "the WAL covers about {hours:,.1f} h and no longer reaches the latest snapshot, so the history begins at the "
        "last compaction. To close the gap, schedule a snapshot every {every} min, and keep more of them"
    ),
    "",
)

_NEW_HISTORY = _HISTORY_GAP.with_wording(
    N_(
        "the latest snapshot is from before a restore or revision bump, so the history begins at the last compaction. "
        "`{snapshot_save}` starts a new one"
    ),
    "",
)

CODES = finding_codes_of_check("snapshots")


def snapshot_findings(observed: Observed) -> Iterator[Finding]:
    """Yield a warning for each stopped schedule, and for each place that lacks a recent, complete snapshot."""
    if any(node.log is not None and node.log.has_v2_keys for node in observed.survey.nodes):
        yield V2_KEYS_UNSAVED.build_finding(None)
    for seen in observed.snapshots:
        if seen.late:
            yield SCHEDULE_LATE.build_finding(seen.node, problem=seen.late)
        if seen.is_rolling_left_stopped:
            yield _rolling_stopped_finding(observed.survey, seen.node)
    hosts = {node.name for node in observed.survey.nodes}
    on_nodes = [seen for seen in observed.snapshots if seen.node in hosts and seen.taken is not None]
    uploads = [seen for seen in observed.snapshots if seen.node not in hosts]
    if observed.snapshots_problem:
        yield SNAPSHOTS_UNREADABLE.build_finding(None, problem=observed.snapshots_problem)
    # What could not be listed is not missing, and a job that uploads need not leave a file on the nodes.
    if on_nodes or not (observed.snapshots_problem or uploads):
        yield from _node_findings(observed, on_nodes)
    if not observed.snapshots_problem:
        yield from _bucket_findings(observed.survey, uploads)


def _rolling_stopped_finding(survey: Survey, name: str) -> Finding:
    host = survey.node(name).host
    start = format_ssh_line(
        survey.fleet, host, start_instance_command(runtime_of(survey.fleet, host).manual_commands, ROLLING)
    )
    return _ROLLING_STOPPED.build_finding(name, container=ROLLING, start=start)


def _age_of(survey: Survey, seen: SnapshotSeen) -> float:
    """Return a snapshot's age in seconds. It is negative if no clock that we see can have given it that time."""
    age = (parse_iso_timestamp(survey.taken_at) or 0.0) - (seen.taken or 0.0)
    if age < 0:
        age += CLOCK_SKEW + max([0.0, *(node.clock_offset or 0.0 for node in survey.nodes)])
    return age


def latest_snapshot_age(observed: Observed) -> int | None:
    """Return the age in seconds of the latest intact snapshot on a host or in the bucket; None if none has a known age."""
    ages = [_age_of(observed.survey, seen) for seen in observed.snapshots if seen.whole and seen.taken is not None]
    return min((int(age) for age in ages if age >= 0), default=None)


def _bucket_findings(survey: Survey, uploads: Sequence[SnapshotSeen]) -> Iterator[Finding]:
    if survey.fleet.s3 is None:
        return
    latest = next((seen for seen in uploads if seen.whole), None)
    if latest is None:
        yield _NO_UPLOAD.build_finding(None, bucket=survey.fleet.s3.bucket)
        return
    if (age := _age_of(survey, latest)) > OLDEST:
        yield SNAPSHOT_OLD.build_finding(None, name=latest.name, host=latest.node, hours=age / 3600, advice=_UPLOAD)


def _node_findings(observed: Observed, files: Sequence[SnapshotSeen]) -> Iterator[Finding]:
    survey = observed.survey
    if not files:
        yield NO_SNAPSHOT.build_finding(None, directory=survey.fleet.etcd.snapshots)
        return
    valid = [seen for seen in files if seen.whole]
    if not valid:
        yield NO_VALID_SNAPSHOT.build_finding(
            None,
            names=join_text(
                ", ", sorted({_("{subject} on {hosts}", subject=seen.name, hosts=seen.node) for seen in files})
            ),
        )
        return
    ages = {seen: _age_of(survey, seen) for seen in files}
    newest = min(valid, key=lambda seen: (ages[seen] < 0, ages[seen]))
    if ages[newest] < 0:
        yield _FROM_THE_FUTURE.build_finding(None, name=newest.name, host=newest.node)
    elif ages[newest] > OLDEST:
        yield SNAPSHOT_OLD.build_finding(None, name=newest.name, host=newest.node, hours=ages[newest] / 3600)
    elif any(_is_taken_on_every_member(seen) and 0 <= ages[seen] <= OLDEST for seen in valid):
        for seen in files:
            if ages[seen] > OLDEST:
                yield _STOPPED_ON_MEMBER.build_finding(seen.node, hours=ages[seen] / 3600)
    if observed.history is not None:
        now = parse_iso_timestamp(survey.taken_at) or 0.0
        is_scheduled = any(seen.is_scheduled for seen in observed.snapshots)
        yield _history_reach_finding(observed.history, now, is_scheduled=is_scheduled)


def _is_taken_on_every_member(seen: SnapshotSeen) -> bool:
    """Return whether RKE or Rancher took a snapshot. Any other job may run on one host by design."""
    return bool(RKE_SERIES.fullmatch(seen.name) or RANCHER_SERIES.fullmatch(seen.name))


def _history_reach_finding(reach: HistoryReach, now: float, *, is_scheduled: bool) -> Finding:
    if reach.snapshot:
        return _HISTORY.build_finding(None, name=reach.snapshot, hours=max(0.0, now - reach.taken) / 3600)
    covered = max(0.0, now - reach.wal_since)
    wording = _SCHEDULE_LEAVES_GAP if is_scheduled else _HISTORY_GAP
    # Half of it leaves room for a busier day.
    every = max(5, int(covered / 120))
    schedule = Ours(("snapshot", "schedule", "--every", f"{every}m"))
    gap = wording.build_finding(None, hours=covered / 3600, every=every, schedule=schedule)
    return _NEW_HISTORY.build_finding(None) if reach.is_new else gap


CHECK = Check("snapshots", _("a recent snapshot"), snapshot_findings, CODES)
