"""The output of the snapshot commands, as text and as JSON."""

from collections.abc import Sequence
from datetime import UTC, datetime
from typing import Any

from rich.console import Console

from fleetrecover.diagnosis.advice import RESTORE_FILE_OR_URL
from fleetrecover.endings.triage import Ending
from fleetrecover.language import Ours, _, code_to_message, join_text, pluralize
from fleetrecover.records.documents import SCHEMA, checks_document, losses_field, stages_document
from fleetrecover.report.confirmation import print_restore_summary
from fleetrecover.report.console import print_run_commands, print_run_durations, print_stages, print_verification
from fleetrecover.report.ending import print_ending
from fleetrecover.report.losses import print_leased_keys, print_plan_losses
from fleetrecover.report.tables import Column, Row as TableRow, print_table, print_wrapped
from fleetrecover.report.terminal import translate_and_escape
from fleetrecover.snapshots.catalogue import Catalogue
from fleetrecover.snapshots.copies import SnapshotCopy, SnapshotRow, SnapshotState
from fleetrecover.snapshots.findings import describe_unknown_order
from fleetrecover.snapshots.latest import find_latest
from fleetrecover.snapshots.names import LINKED_PREFIX, parse_exact_time
from fleetrecover.snapshots.prune import PERIOD, group_by_point_in_time
lazy from fleetrecover.facts import Survey
lazy from fleetrecover.flows.restore.run import RestoreReport
lazy from fleetrecover.planning.restore.inputs import RestorePlan
lazy from fleetrecover.snapshots.prune import Pruning
lazy from fleetrecover.snapshots.save import SavedSnapshot
lazy from fleetrecover.snapshots.schedule import ScheduleRow

_COLOURS = {
    SnapshotState.WHOLE: "green",
    SnapshotState.UNCHECKED: "yellow",
    SnapshotState.NOT_READ: "yellow",
    SnapshotState.DAMAGED: "red",
    SnapshotState.UNREADABLE: "red",
}


def format_snapshot_size(size: int) -> str:
    """Format a size in bytes."""
    return f"{size / 1e6:,.1f} MB" if size >= 100_000 else f"{size / 1e3:,.1f} kB"


def describe_restore_loss(row: SnapshotRow) -> str:
    """Describe what restoring this snapshot would lose."""
    loss = row.loss
    if loss is None:
        return ""
    parts = []
    if loss.revisions is not None:
        amount = pluralize(abs(loss.revisions), "revision")
        parts.append(amount if loss.revisions >= 0 else _("ahead by {details}", details=amount))
    if loss.minutes is not None and loss.minutes > 0:
        parts.append(_format_age(loss.minutes))
    return join_text(", ", parts)


def _format_age(minutes: float) -> str:
    if minutes >= 120:
        return format_interval(minutes * 60)
    return _("{minutes:,.0f} min", minutes=minutes) if minutes >= 1 else _("under 1 min")


def _describe_kept_copies(row: SnapshotRow) -> list[str]:
    names = {file.path: file.name for file in row.files if file.is_kept}
    return [
        _("a run linked it as {path}, which changes whenever its job overwrites it", path=path)
        if name.startswith(LINKED_PREFIX)
        else _("a run kept it from retention, and it stays until you delete {path}", path=path)
        for path, name in names.items()
    ]


_CATALOGUE = (
    Column(_("name")),
    Column(_("taken (UTC)"), 1),
    Column(_("state"), 1),
    Column(_("would lose"), 2),
    Column("revision", 3),
    Column(_("nodes"), 3),
    Column(_("database"), 4),
    Column(_("keys"), 5),
    Column(_("kind"), 6),
)
_BRIEF = (
    Column(_("name")),
    Column(_("taken (UTC)"), 2),
    Column(_("would lose"), 1),
    Column(_("nodes"), 3, droppable=True),
    Column("revision", 4, droppable=True),
    Column(_("database"), 5, droppable=True),
)


_UNKNOWN_MEMBERS = _("none of its members is known here")
"""That does not show another cluster: the hosts may have replaced all of its members."""


def print_catalogue(out: Console, catalogue: Catalogue, *, verbose: bool = True) -> None:
    """Print one row per distinct snapshot, under its first name. Names are never truncated.

    Without `verbose`, a row is a point in time, and has only the main columns.
    """
    if verbose:
        print_table(out, _CATALOGUE, [_build_full_table_row(row) for row in catalogue.rows])
    else:
        print_table(out, _BRIEF, [_build_brief_table_row(row) for row in _merge_by_point_in_time(catalogue)])
    if not catalogue.rows:
        out.print(_("No snapshots were found."))
    if catalogue.best is None and all(row.is_from_other_cluster for row in catalogue.rows):
        by_name = _("To restore one on these hosts: `{restore}`", restore=Ours(("snapshot", "restore", "NAME")))
        print_wrapped(out, by_name if catalogue.rows else RESTORE_FILE_OR_URL)
    if catalogue.best is not None and catalogue.rows:
        best = catalogue.best
        out.print(
            _(
                "Losses are measured against {node}, at revision {revision}.",
                node=translate_and_escape(best.node),
                revision=best.revision,
            )
        )
    if (latest := find_latest(catalogue.rows)) is not None and latest.rivals:
        print_wrapped(out, _("Note: {note}", note=describe_unknown_order(latest)))
    for row in catalogue.rows:
        for note in row.first_copy.notes:
            print_wrapped(out, _("Note: {names}: {note}", names=row.names[0], note=note))
    for node, why in catalogue.problems:
        out.print(
            _(
                "[red]{node} could not be queried:[/] {reason}",
                node=translate_and_escape(node),
                reason=translate_and_escape(why),
            )
        )


def _build_full_table_row(row: SnapshotRow) -> TableRow:
    first, also = row.first_copy, row.names[1:]
    cells = (
        _("{name} (newest)", name=row.names[0]) if row.newest else row.names[0],
        f"{row.time:%Y-%m-%d %H:%M:%S}",
        _("checksum OK") if row.state is SnapshotState.WHOLE else code_to_message(row.state.value),
        describe_restore_loss(row),
        "" if first.revision is None else str(first.revision),
        ", ".join(row.places),
        format_snapshot_size(first.db_size or first.size),
        "" if first.keys is None else str(first.keys),
        first.kind.value if first.kind else "",
    )
    notes = [
        *([first.reason] if first.reason else []),
        *([_UNKNOWN_MEMBERS] if row.is_from_other_cluster else []),
        *([_("also called {names}", names=", ".join(also))] if also else []),
        *_describe_kept_copies(row),
    ]
    return TableRow(cells, {2: _COLOURS[row.state]}, join_text("; ", notes))


def _merge_by_point_in_time(catalogue: Catalogue) -> list[SnapshotRow]:
    """Merge the intact snapshots that the nodes took at one time. The one with the most data stands for them."""
    intact = [row for row in catalogue.rows if row.is_intact]
    merged = {}
    places = {row: place for place, row in enumerate(intact)}
    for point in group_by_point_in_time(intact, PERIOD, lambda row: (-places[row],)):
        best = max(point, key=lambda row: row.first_copy.revision or 0)
        others = tuple(file for row in point if row is not best for file in row.files)
        merged[point[0]] = SnapshotRow(best.files + others, any(row.newest for row in point), best.loss)
    return [merged.get(row, row) for row in catalogue.rows if row in merged or row not in intact]


def _build_brief_table_row(row: SnapshotRow) -> TableRow:
    name, __, state, loss, revision, nodes, size = _build_full_table_row(row).cells[:7]
    notes = [] if row.state is SnapshotState.WHOLE else [state, *filter(None, [row.first_copy.reason])]
    if row.is_from_other_cluster:
        notes.append(_UNKNOWN_MEMBERS)
    # On an idle cluster, a snapshot that the operator has named has the content of the scheduled ones.
    if named := [other for other in row.names[1:] if parse_exact_time(other) is None]:
        notes.append(_("also called {names}", names=", ".join(named)))
    notes += _describe_kept_copies(row)
    cells = (name, f"{row.time:%Y-%m-%d %H:%M}", loss, nodes, revision, size)
    return TableRow(cells, {0: _COLOURS[row.state]}, join_text("; ", notes))


def snapshot_file_document(file: SnapshotCopy) -> dict[str, Any]:
    """Return a snapshot file as JSON. For an object in a bucket, `node` is `s3://BUCKET`: the schema promises a string."""
    in_bucket = file.node is None and file.path.startswith("s3://")
    node = "/".join(file.path.split("/")[:3]) if in_bucket else file.node
    return {"node": node, "path": file.path, "name": file.name, "size": file.size}


def snapshot_row_document(row: SnapshotRow) -> dict[str, Any]:
    first = row.first_copy
    return {
        "names": list(row.names),
        "nodes": list(row.places),
        "time": row.time.isoformat(timespec="seconds").replace("+00:00", "Z"),
        "state": row.state.value,
        "reason": first.reason or None,
        "kind": first.kind.value if first.kind else None,
        "sha256": first.identity or None,
        "size": first.db_size or first.size,
        "revision": first.revision,
        "compact_revision": first.compact_revision,
        "keys": first.keys,
        "newest": row.newest,
        "loses": None if row.loss is None else {"revisions": row.loss.revisions, "minutes": row.loss.minutes},
        "notes": list(first.notes),
        "files": [snapshot_file_document(file) for file in row.files],
    }


def catalogue_document(cluster: str, catalogue: Catalogue) -> dict[str, Any]:
    """Return the document of `snapshot list --json`."""
    best = catalogue.best
    return {
        "schema": SCHEMA,
        "cluster": cluster,
        "snapshots": [snapshot_row_document(row) for row in catalogue.rows],
        "best": None
        if best is None
        else {
            "node": best.node,
            "revision": best.revision,
            "written": best.written.isoformat().replace("+00:00", "Z") if best.written else None,
        },
        "problems": [{"node": node, "error": why} for node, why in catalogue.problems],
    }


def print_save_result(out: Console, saved: SavedSnapshot) -> None:
    keys = _("an unknown number of keys") if saved.content.keys is None else pluralize(saved.content.keys, "key")
    print_wrapped(
        out,
        _(
            "{saved}: from {source}, revision {revision}, {keys}, {content_size}, packed {saved_size}",
            saved=saved.name,
            source=saved.source,
            revision=saved.content.revision,
            keys=keys,
            content_size=format_snapshot_size(saved.content.size),
            saved_size=format_snapshot_size(saved.size),
        )
        if saved.quorum
        else _(
            "{saved}: from {source}, which has no quorum, revision {revision}, {keys}, {content_size}, packed "
            "{saved_size}",
            saved=saved.name,
            source=saved.source,
            revision=saved.content.revision,
            keys=keys,
            content_size=format_snapshot_size(saved.content.size),
            saved_size=format_snapshot_size(saved.size),
        ),
    )
    for node, why in saved.placed.items():
        line = (
            _("{node}: not stored: {reason}", node=node, reason=why)
            if why
            else _("{node}:{path} (verified)", node=node, path=saved.path)
        )
        print_wrapped(out, line, first="  ")
    if saved.uploaded:
        print_wrapped(out, _("{uploaded} (verified)", uploaded=saved.uploaded), first="  ")
    if saved.fetched is not None:
        print_wrapped(out, _("downloaded to {fetched}", fetched=saved.fetched), first="  ")


def save_result_document(cluster: str, saved: SavedSnapshot) -> dict[str, Any]:
    return {
        "schema": SCHEMA,
        "cluster": cluster,
        "name": saved.name,
        "source": saved.source,
        "quorum": saved.quorum,
        "revision": saved.content.revision,
        "keys": saved.content.keys,
        "size": saved.content.size,
        "sha256": saved.content.identity,
        "file_sha256": saved.sha256,
        "path": saved.path,
        "nodes": [{"node": node, "there": not why, "error": why or None} for node, why in saved.placed.items()],
        "fetched": str(saved.fetched) if saved.fetched else None,
        "uploaded": saved.uploaded or None,
        "upload_error": saved.upload_error or None,
    }


def print_restore_plan(out: Console, survey: Survey, plan: RestorePlan, *, commands: bool) -> None:
    """Print the summary above the prompt. `commands` first lists every step with its commands."""
    if commands:
        print_stages(out, [*plan.stages, *filter(None, [plan.closing])], commands_of=survey.fleet)
        print_plan_losses(out, plan.lost_objects)
        print_leased_keys(out, plan.leased)
        out.print()
    print_restore_summary(out, survey, plan)


def restore_dry_run_document(survey: Survey, plan: RestorePlan) -> dict[str, Any]:
    chosen = plan.chosen
    return {
        "schema": SCHEMA,
        "cluster": plan.cluster,
        "outcome": "dry-run",
        "snapshot": {
            "name": chosen.name,
            "sha256": chosen.identity,
            "revision": chosen.revision,
            "taken": f"{datetime.fromtimestamp(chosen.taken, UTC):%Y-%m-%dT%H:%M:%SZ}" if chosen.taken else None,
            "checksum": not chosen.unchecked,
        },
        "members": list(plan.targets),
        "left_out": dict(plan.left_out),
        "notes": list(plan.notes),
        **losses_field(plan.lost_objects),
        **stages_document(survey, plan.stages),
    }


def print_restore_result(out: Console, report: RestoreReport, *, verbose: bool = False) -> None:
    """Print the result of a restore. `verbose` adds the checks that passed, the snapshot's hash and the times."""
    members = len(report.etcd_verification.members)
    result = _(
        "Restored: {members} of {hosts} members healthy at revision {revision}.",
        members=members,
        hosts=members + len(report.plan.left_out),
        revision=report.etcd_verification.revision,
    )
    if report.kubernetes.down_servers and not report.lacks_members:
        result = _("etcd is restored, but {fault}.", fault=report.kubernetes.down_servers[0].message)

    def print_details(to: Console) -> None:
        print_verification(to, report.verification, verbose=verbose, dead=report.plan.dead)
        if verbose and report.trial is not None:
            tested = _(
                "In isolation the snapshot had revision {revision} and hash {hash}.",
                revision=report.trial.revision,
                hash=report.trial.hash,
            )
            print_wrapped(to, tested)
        if verbose:
            print_run_durations(to, report.seconds_to_writable, report.seconds_to_whole)
        print_run_commands(to, report.run, report.cleaning)

    print_ending(out, Ending(cause=result, advice=report.next_steps), style="bold", details=print_details)


def restore_result_document(cluster: str, report: RestoreReport) -> dict[str, Any]:
    trial = report.trial
    return {
        "schema": SCHEMA,
        "cluster": cluster,
        "run": report.run,
        "outcome": report.outcome,
        "snapshot": {
            "name": report.plan.chosen.name,
            "sha256": report.plan.chosen.identity,
            "revision": report.plan.chosen.revision,
            "hash": trial.hash if trial else None,
            "compact_revision": trial.compact_revision if trial else None,
        },
        "revision_after": report.etcd_verification.revision,
        "revision_raised_by": report.plan.bump,
        "hash_equal": report.etcd_verification.hash_equal,
        "members": list(report.etcd_verification.members),
        "left_out": dict(report.plan.left_out),
        "next": report.next or None,
        "seconds_to_writable": report.seconds_to_writable,
        "seconds_to_whole": report.seconds_to_whole,
        "checks": checks_document(report.verification),
        **losses_field(report.losses),
        "steps": [
            {
                "step": outcome.step,
                "node": outcome.node,
                "seconds": outcome.seconds,
                "detail": outcome.detail,
                "error": outcome.error.message if outcome.error else None,
            }
            for outcome in report.outcomes
        ],
    }


_SCHEDULE = (
    Column(_("node")),
    Column(_("schedule"), 1),
    Column(_("run by"), 5),
    Column(_("last"), 2),
    Column(_("newest good"), 3),
    Column(_("RKE's schedule"), 4),
)


def print_schedule(out: Console, rows: Sequence[ScheduleRow]) -> None:
    """Print each host's schedule. Hosts with the same row share it."""
    hosts: dict[tuple[tuple[str, ...], str], list[str]] = {}
    for row in rows:
        built = _build_schedule_row(row)
        hosts.setdefault((built.cells, built.note), []).append(row.node)
    shared = [TableRow((", ".join(names), *cells), note=note) for (cells, note), names in hosts.items()]
    print_table(out, _SCHEDULE, shared)


def _build_schedule_row(row: ScheduleRow) -> TableRow:
    """Return a host's row without its first cell, which is the host's name."""
    status = row.status
    rolling = "" if row.rolling is None else row.rolling.state
    if status is None or not status.installed:
        return TableRow((_("none") if status else "", "", "", "", rolling), note=row.problem or row.note)
    limit = _(", for {duration}", duration=format_interval(status.keep_for)) if status.keep_for else ""
    wanted = _(
        "every {duration}, keep {keep}{limit}", duration=format_interval(status.every), keep=status.keep, limit=limit
    )
    if status.settings.count_limit is None:
        wanted = _("every {duration}{limit}", duration=format_interval(status.every), limit=limit)
    last = (
        ""
        if status.last is None
        else _(
            "{duration} ago: {outcome}", duration=format_interval(status.clock - status.last), outcome=status.outcome
        )
    )
    good = (
        ""
        if status.good is None
        else _("{duration} ago: {outcome}", duration=format_interval(status.clock - status.good), outcome=status.name)
    )
    if status.good is not None and status.good == status.last:
        good = status.name
    note = _("{problem}. {advice}", problem=row.problem, advice=row.advice) if row.advice else row.problem or row.note
    return TableRow((wanted, status.means, last, good, rolling), note=note)


def format_interval(seconds: float) -> str:
    """Format a duration in seconds.

    >>> format_interval(43200), format_interval(90), format_interval(5)
    ('12 h', '90 s', '5 s')
    """
    for unit, size in (("d", 86400), ("h", 3600), ("min", 60)):
        if seconds >= 2 * size or (seconds >= size and seconds % size == 0):
            return f"{seconds / size:.0f} {unit}"
    return f"{seconds:.0f} s"


def schedule_document(cluster: str, rows: Sequence[ScheduleRow]) -> dict[str, Any]:
    """Return the document of `snapshot status --json`. Times are Unix times by the node's clock."""
    return {
        "schema": SCHEMA,
        "cluster": cluster,
        "nodes": [
            {
                "node": row.node,
                "problem": row.problem or None,
                "note": row.advice or row.note or None,
                "rolling": None if row.rolling is None else row.rolling.state,
                **(
                    {"installed": None}
                    if row.status is None
                    else {
                        "installed": row.status.installed,
                        "means": row.status.means or None,
                        "every": row.status.every,
                        "keep": row.status.keep,
                        "for": row.status.keep_for or None,
                        "last": row.status.last,
                        "outcome": row.status.outcome or None,
                        "message": row.status.message or None,
                        "good": row.status.good,
                        "name": row.status.name or None,
                        "failures": row.status.failures,
                    }
                ),
            }
            for row in rows
        ],
    }


def print_snapshots_to_prune(out: Console, rows: Sequence[SnapshotRow], word: str = "superfluous") -> None:
    """Print the snapshots to be deleted, before the prompt."""
    for row in rows:
        print_wrapped(
            out, _("{word}: {names} on {places}", word=word, names=row.names[0], places=", ".join(row.places))
        )


def print_prune_result(out: Console, pruning: Pruning) -> None:
    files = sum(len(row.files) for row in pruning.rows)
    line = (
        _(
            "removed: {snapshots}, {files}",
            snapshots=pluralize(len(pruning.rows), "snapshot"),
            files=pluralize(files, "file"),
        )
        if pruning.rows
        else _("nothing removed")
    )
    print_wrapped(
        out, _("{details}; {snapshots} kept", details=line, snapshots=pluralize(len(pruning.kept), "snapshot"))
    )


def prune_result_document(cluster: str, pruning: Pruning) -> dict[str, Any]:
    return {
        "schema": SCHEMA,
        "cluster": cluster,
        "removed": [snapshot_row_document(row) for row in pruning.rows],
        "kept": [snapshot_row_document(row) for row in pruning.kept],
    }
