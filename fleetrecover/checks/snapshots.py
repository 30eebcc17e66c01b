"""Check that there is a recent snapshot with a valid checksum to fall back on."""

from __future__ import annotations

from collections.abc import Iterator

from fleetrecover.checks.base import Check, HistoryReach, Observed
from fleetrecover.diagnosis.finding import Finding, FindingType, Severity, finding_codes_of_check
from fleetrecover.language import N_, _, join_text
from fleetrecover.util.timestamps import parse_iso_timestamp

OLDEST = 25 * 3600.0
"""The greatest acceptable age in seconds. RKE takes a snapshot every 12 h by default, and a nightly job every 24 h."""
ADVICE = _(
    "`fleetrecover snapshot save` takes one now, `fleetrecover snapshot schedule --every 12h --keep 6` takes them "
    "regularly"
)
SCHEDULE_LATE = FindingType(
    "snapshot-late",
    Severity.WARNING,
    N_("{node}: snapshot schedule: {problem}"),
    N_("see `fleetrecover snapshot status`"),
    check="snapshots",
)

SNAPSHOTS_UNREADABLE = FindingType(
    "snapshots-unread",
    Severity.WARNING,
    N_("cannot list the snapshots: {problem}"),
    N_("see `fleetrecover snapshot list`"),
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
        "last compaction. `fleetrecover snapshot schedule --every {every}m` closes the gap"
    ),
    "",
    check="snapshots",
)

_NEW_HISTORY = _HISTORY_GAP.with_wording(
    N_(
        "the latest snapshot is from before a restore or revision bump, so the history begins at the last compaction. "
        "`fleetrecover snapshot save` starts a new one"
    ),
    "",
)

CODES = finding_codes_of_check("snapshots")


def snapshot_findings(observed: Observed) -> Iterator[Finding]:
    """Yield a warning for each late schedule, and one if the snapshots are missing, damaged, too old or incomplete."""
    if any(node.log is not None and node.log.has_v2_keys for node in observed.survey.nodes):
        yield V2_KEYS_UNSAVED.build_finding(None)
    for seen in observed.snapshots:
        if seen.late:
            yield SCHEDULE_LATE.build_finding(seen.node, problem=seen.late)
    if observed.snapshots_problem:
        yield SNAPSHOTS_UNREADABLE.build_finding(None, problem=observed.snapshots_problem)
        return
    files = [seen for seen in observed.snapshots if seen.taken is not None]
    if not files:
        yield NO_SNAPSHOT.build_finding(None, directory=observed.survey.fleet.etcd.snapshots)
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
    newest = max(valid, key=lambda seen: seen.taken or 0.0)
    age = (parse_iso_timestamp(observed.survey.taken_at) or 0.0) - (newest.taken or 0.0)
    if age > OLDEST:
        yield SNAPSHOT_OLD.build_finding(None, name=newest.name, host=newest.node, hours=age / 3600)
    if observed.history is not None:
        yield _history_reach_finding(observed.history, parse_iso_timestamp(observed.survey.taken_at) or 0.0)


def _history_reach_finding(reach: HistoryReach, now: float) -> Finding:
    if reach.snapshot:
        return _HISTORY.build_finding(None, name=reach.snapshot, hours=max(0.0, now - reach.taken) / 3600)
    covered = max(0.0, now - reach.wal_since)
    # Half of it leaves room for a busier day.
    gap = _HISTORY_GAP.build_finding(None, hours=covered / 3600, every=max(5, int(covered / 120)))
    return _NEW_HISTORY.build_finding(None) if reach.is_new else gap


CHECK = Check("snapshots", _("a recent snapshot"), snapshot_findings, CODES)
