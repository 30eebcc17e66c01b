"""What the diagnosis of a lost quorum says about the snapshots, and how a snapshot is described to the operator."""

from collections.abc import Callable

from fleetrecover.checks.snapshots import NO_SNAPSHOT, SNAPSHOTS_UNREADABLE
from fleetrecover.diagnosis.finding import Finding, FindingType, Severity
from fleetrecover.diagnosis.result import SNAPSHOT_INSTEAD
from fleetrecover.language import N_, Rerun, _, pluralize
from fleetrecover.snapshots.catalogue import Catalogue, LatestData, describe_listing_problems
from fleetrecover.snapshots.copies import SnapshotRow, SnapshotState
from fleetrecover.snapshots.latest import Latest, find_latest


def _describe_snapshot_row(row: SnapshotRow) -> str:
    return _(
        "{names} on {places}, revision {revision}, taken {time:%Y-%m-%d %H:%M:%S} UTC",
        names=row.names[0],
        places=", ".join(row.places),
        revision=row.first_copy.revision,
        time=row.time,
    )


def _describe_choice(row: SnapshotRow) -> str:
    file = row.first_copy
    if file.revision is None:
        return _("{path}, which was not read ({reason})", path=file.path, reason=file.reason)
    time = _("taken {time:%Y-%m-%d %H:%M:%S} UTC", time=row.time)
    if row.taken is None:
        time = _("file from {time:%Y-%m-%d %H:%M:%S} UTC", time=row.time)
    return _(
        "{name} on {places} (revision {revision}, {time}, {keys})",
        name=file.name,
        places=", ".join(row.places),
        revision=file.revision,
        time=time,
        keys=_("an unknown number of keys") if file.keys is None else pluralize(file.keys, "key"),
    )


def describe_unknown_order(latest: Latest) -> str:
    """Return the text that shows both snapshots of which either may be the latest."""
    highest, rival = map(_describe_choice, latest.choices)
    return _(
        "it is unknown which snapshot is the latest. The highest revision is in {highest}. The cluster may have been "
        "wiped, rebuilt or rolled back before {rival}",
        highest=highest,
        rival=rival,
    )


def build_plain_restore_command(snapshot: str) -> Rerun:
    return Rerun(("snapshot", "restore", snapshot))


def advise_either_restore(latest: Latest, build_command: Callable[[str], Rerun] = build_plain_restore_command) -> str:
    """Return the command for each of the two snapshots."""
    highest, rival = (build_command(row.first_copy.argument) for row in latest.choices)
    return _(
        "for the highest revision, run `{highest}`. For the other snapshot, run `{rival}`", highest=highest, rival=rival
    )


NOTHING_TO_RESTORE = NO_SNAPSHOT.with_wording(
    N_("no WAL is readable, and there is no intact snapshot either"), "", severity=Severity.ERROR
)

_ONLY_FOREIGN = NOTHING_TO_RESTORE.with_wording(
    N_("no WAL is readable, and no intact snapshot has a member with this cluster's ids or addresses"),
    N_("`{snapshot_list}` shows the snapshots of other members"),
)

RESTORE_INSTEAD = FindingType(
    SNAPSHOT_INSTEAD, Severity.WARNING, N_("no WAL is readable; the best intact snapshot is {snapshot}"), "{restore}"
)

_ORDER_UNKNOWN = RESTORE_INSTEAD.with_wording(N_("no WAL is readable, and {doubt}"), "{restore}")

_RESTORE_COPY = RESTORE_INSTEAD.with_wording(
    N_("no WAL is readable; the latest backup is a copy of a database without a checksum: {snapshot}"),
    N_("to check every page and restore it, run `{restore}`"),
)

SNAPSHOT_AHEAD = FindingType(
    "snapshot-ahead",
    Severity.WARNING,
    N_("a snapshot is {lead} revisions ahead of the best survivor {host} (revision {revision}): {snapshot}"),
    N_("{restore}, if that history is the right one"),
)

_DATABASE_IS_NEWER = RESTORE_INSTEAD.with_wording(
    N_(
        "no WAL is readable, but the database of {host} (revision {revision}) is newer than the best snapshot: {snapshot}"
    ),
    "",
)


_MAY_BE_AHEAD = SNAPSHOTS_UNREADABLE.with_wording(
    N_("it is unknown whether a snapshot has newer data than the survivor: {problem}"), ""
)


_RESTORE_BEST_SEEN = RESTORE_INSTEAD.with_wording(
    N_(
        "no WAL is readable, and a newer snapshot may have been missed ({problem}). The latest intact one seen is {snapshot}"
    ),
    N_("to restore it all the same, run `{restore}`"),
)


def snapshot_finding(catalogue: Catalogue, *, log_readable: bool) -> Finding | None:
    """Return a finding if no WAL is readable, or if a snapshot is or may be ahead of the best survivor.

    The finding gives the numbers and the command that restores it.
    """
    latest = find_latest(catalogue.rows)
    finding = _judge_listed_snapshots(catalogue, latest, log_readable=log_readable)
    if not catalogue.problems:
        return finding
    problem = describe_listing_problems(catalogue.problems)
    if log_readable:
        return finding or _MAY_BE_AHEAD.build_finding(None, problem=problem)
    if finding is not None and finding.code == NO_SNAPSHOT.code:
        return SNAPSHOTS_UNREADABLE.build_finding(None, problem=problem, advice="")
    if latest is None or latest.rivals or _newer_database_finding(latest.row, catalogue.best) is not None:
        return finding
    # A restore refuses a bare name while a host is not listed.
    command = build_plain_restore_command(latest.row.first_copy.argument)
    return _RESTORE_BEST_SEEN.build_finding(
        None, problem=problem, snapshot=_describe_snapshot_row(latest.row), restore=command
    )


def _judge_listed_snapshots(catalogue: Catalogue, latest: Latest | None, *, log_readable: bool) -> Finding | None:
    if latest is None:
        own = [row for row in catalogue.rows if not row.is_from_other_cluster]
        copy = next((row for row in own if row.state is SnapshotState.UNCHECKED), None)
        if copy is not None and not log_readable:
            if (newer := _newer_database_finding(copy, catalogue.best)) is not None:
                return newer
            return _RESTORE_COPY.build_finding(
                None, snapshot=_describe_snapshot_row(copy), restore=build_plain_restore_command(copy.names[0])
            )
        nothing = NOTHING_TO_RESTORE if len(own) == len(catalogue.rows) else _ONLY_FOREIGN
        return None if log_readable else nothing.build_finding(None)
    row = latest.row
    restore = _("to restore it, run `{restore}`", restore=build_plain_restore_command(row.names[0]))
    if not log_readable:
        if (newer := _newer_database_finding(row, catalogue.best)) is not None:
            return newer
        if latest.rivals:
            doubt, either = describe_unknown_order(latest), advise_either_restore(latest)
            return _ORDER_UNKNOWN.build_finding(None, doubt=doubt, restore=either)
        return RESTORE_INSTEAD.build_finding(None, snapshot=_describe_snapshot_row(row), restore=restore)
    lost, best = row.loss.revisions if row.loss else None, catalogue.best
    if best is not None and best.unapplied[0] < row.first_copy.index <= best.unapplied[1]:
        return None  # etcd replays that disk's WAL to the snapshot and beyond
    # Across a bump, `lost` is a guess, and the data that the snapshot has was given up on purpose.
    if lost is not None and best is not None and lost < 0 < row.revision - (best.revision or 0):
        return SNAPSHOT_AHEAD.build_finding(
            None,
            lead=-lost,
            host=best.node,
            revision=best.revision,
            snapshot=_describe_snapshot_row(row),
            restore=restore,
        )
    return None


def _newer_database_finding(row: SnapshotRow, best: LatestData | None) -> Finding | None:
    """Return a finding without a restore command if a readable database is newer. The diagnosis says how to restore that."""
    if best is None or (best.revision or 0) <= row.revision:
        return None
    return _DATABASE_IS_NEWER.build_finding(
        None, host=best.node, revision=best.revision, snapshot=_describe_snapshot_row(row)
    )
