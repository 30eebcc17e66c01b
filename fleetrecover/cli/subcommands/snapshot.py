"""`fleetrecover snapshot …`. Results go to stdout, and progress to stderr."""

import re
import shutil
import sys
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Annotated, Any

import typer

from fleetrecover.cli.context import (
    confirm_on_terminal,
    open_fleet,
    parse_moment_option,
    print_json,
    print_message,
    refuse_going_on_to_loss,
    register_plan_with_live_view,
    require_confirmation,
    require_named_primaries,
    settings,
)
from fleetrecover.cli.group import CommandGroup
from fleetrecover.cli.params import At, BumpRevision, Dead, PatroniPrimary, Yes, build_recover_options
from fleetrecover.errors import Degraded, InputError, NotConfirmed, Refused, StoppedPartWay, Undetermined, UsageError
from fleetrecover.language import Rerun, _, format_text, join_text, ngettext, pluralize
from fleetrecover.next_steps import NO_ADVICE
lazy from fleetrecover.flows.restore.flow import preview_restore, restore_snapshot
lazy from fleetrecover.flows.restore.observe import RestoreEnvironment, RestoreOptions
lazy from fleetrecover.planning.data_loss import assess_restore_loss
lazy from fleetrecover.report.snapshots import (
    catalogue_document,
    print_catalogue,
    print_prune_result,
    print_restore_plan,
    print_restore_result,
    print_save_result,
    print_schedule,
    print_snapshots_to_prune,
    prune_result_document,
    restore_dry_run_document,
    restore_result_document,
    save_result_document,
    schedule_document,
)
lazy from fleetrecover.report.tables import print_wrapped
lazy from fleetrecover.snapshots import listing as snapshot_listing, prune as pruning, schedule as scheduling
lazy from fleetrecover.snapshots.catalogue import describe_cut_listing
lazy from fleetrecover.snapshots.copies import SnapshotRow
lazy from fleetrecover.snapshots.findings import advise_either_restore, describe_unknown_order
lazy from fleetrecover.snapshots.latest import Latest
lazy from fleetrecover.snapshots.listing import bucket_listing_error
lazy from fleetrecover.snapshots.prune import Pruning
lazy from fleetrecover.snapshots.save import SavedSnapshot, save_snapshot, stream_snapshot
lazy from fleetrecover.snapshots.schedule_options import ScheduleOptions
lazy from fleetrecover.survey import collect

app = typer.Typer(
    help=_("List, save, restore and schedule snapshots."),
    rich_markup_mode=None,
    pretty_exceptions_enable=False,
    add_completion=False,
    no_args_is_help=True,
    cls=CommandGroup,
)

Local = Annotated[Path | None, typer.Option("--local", metavar="DIR", help=_("Also list this local directory."))]

_DURATION = re.compile(r"(\d+)([smhd])")
_UNITS = {"s": 1, "m": 60, "h": 3600, "d": 86400}


def parse_duration_seconds(text: str, option: str) -> int:
    """Parse a duration such as `90s`, `30m`, `12h` or `3d` into seconds. Raises UsageError."""
    match = _DURATION.fullmatch(text.strip())
    if match is None or int(match[1]) == 0:
        raise UsageError(
            _("{option} {text}: not a duration", option=option, text=text), hint=_("give it as 30m, 12h or 3d")
        )
    return int(match[1]) * _UNITS[match[2]]


def report_transfer_progress(_what: str, done: int, total: int) -> None:
    """Pass a transfer's bytes done and total bytes to the live view."""
    settings.waits.record_bytes(done, total)


@app.command("list")
def list_(
    local: Local = None,
    loss: Annotated[
        bool, typer.Option("--loss/--no-loss", help=_("Show what restoring each would lose. This queries the cluster."))
    ] = True,
) -> None:
    """List the snapshots on all nodes (read only). With -v or in a pipe, each distinct content has a row."""
    with open_fleet() as (fleet, transport):
        survey = collect.take_survey(fleet, transport) if loss else None
        found = snapshot_listing.list_snapshots(
            fleet, transport, local, survey=survey, progress=report_transfer_progress, seeks_latest=True
        )
    if settings.json:
        print_json(catalogue_document(fleet.cluster, found))
    else:
        print_catalogue(settings.out, found, verbose=settings.verbose or not settings.out.is_terminal)
    if found.cut:
        print_message(describe_cut_listing(found.cut))
    if {node for node, __ in found.problems} >= {host.name for host in fleet.hosts}:
        print_wrapped(settings.err, _("no node could be queried for snapshots. For the cause, run `{diagnose}`"))
        raise typer.Exit(Undetermined.code)
    if bucket_listing_error(found):
        raise typer.Exit(InputError.code)


@app.command()
def save(
    name: Annotated[str | None, typer.Argument(help=_("The snapshot's name. Default: rke_etcd_snapshot_TIME."))] = None,
    fetch: Annotated[Path | None, typer.Option("--fetch", metavar="DIR", help=_("Also download a copy."))] = None,
    member: Annotated[
        str | None, typer.Option("--from", metavar="HOST", help=_("Take it from this member, if the members differ."))
    ] = None,
    to_stdout: Annotated[
        bool, typer.Option("--stdout", help=_("Write the zip to standard output, and store it nowhere else."))
    ] = False,
) -> None:
    """Take a snapshot from a running member now, and copy it to every reachable node."""
    if to_stdout:
        _save_to_stdout(name, fetch, member)
        return
    with open_fleet() as (fleet, transport):
        events = settings.build_progress_reporter(fleet)
        saved = save_snapshot(
            fleet, transport, events, name, fetch_to=fetch, progress=report_transfer_progress, member=member
        )
    error = _build_partial_save_error(saved, member)
    if not settings.json:
        print_save_result(settings.out, saved)
        if error is not None:
            raise error
        return
    print_json(save_result_document(fleet.cluster, saved), NO_ADVICE if error is None else error.ending.advice)
    if error is not None:  # raising it would add a second document to stdout
        print_message(format_text("{} → {}", error.message, error.hint))
        raise typer.Exit(error.code)


def _save_to_stdout(name: str | None, fetch: Path | None, member: str | None) -> None:
    if settings.json or fetch is not None:
        raise UsageError(
            _("--stdout cannot be combined with {option}", option="--json" if settings.json else "--fetch")
        )
    if sys.stdout is None or sys.stdout.isatty():
        raise UsageError(
            _("--stdout writes a zip file, so standard output must be a pipe or a file"),
            hint=_("redirect it to a file, or pipe it to your backup program"),
        )
    with open_fleet() as (fleet, transport):
        events = settings.build_progress_reporter(fleet)
        saved = stream_snapshot(
            fleet, transport, events, _copy_to_stdout, name, progress=report_transfer_progress, member=member
        )
    print_save_result(settings.err, saved)


def _copy_to_stdout(path: Path) -> None:
    """Raise StoppedPartWay unless every byte was written, since a backup program judges by the exit code."""
    try:
        # A stream of its own leaves nothing in sys.stdout that would fail again when the process exits.
        with path.open("rb") as file, open(sys.stdout.fileno(), "wb", closefd=False) as sink:
            shutil.copyfileobj(file, sink)
    except OSError as error:
        raise StoppedPartWay(
            _("the snapshot was not written completely to standard output: {reason}", reason=error.strerror),
            hint=_("discard that output, fix the cause, and run the same command again"),
        ) from error


def _build_partial_save_error(saved: SavedSnapshot, member: str | None) -> StoppedPartWay | None:
    missing = join_text("; ", (format_text("{}: {}", node, why) for node, why in saved.placed.items() if why))
    if saved.upload_error:
        problem = _(
            "the snapshot {saved} was saved, but the upload failed: {upload_error}",
            saved=saved.name,
            upload_error=saved.upload_error,
        )
        first = _("check the bucket, its credentials and the network")
    elif missing:
        first = _("make each of those nodes reachable, with room in its snapshot directory")
        problem = _(
            "the snapshot {saved} is good, but it is not on every node: {details}", saved=saved.name, details=missing
        )
    else:
        return None
    again = Rerun(("snapshot", "save", *(("--from", member) if member else ())))
    finish = _("{steps}, then save a new snapshot: `{command}`", steps=first, command=again)
    return StoppedPartWay(problem, hint=finish)


Like = Annotated[
    Path | None,
    typer.Option(
        "--like",
        metavar="FILE",
        help=_("If no node has an etcd: `docker inspect` of one, or RKE's cluster.rkestate."),
    ),
]
Image = Annotated[
    str,
    typer.Option(
        "--image",
        metavar="IMAGE",
        help=_("If no node has an etcd: the image of the new containers."),
        show_default=False,
    ),
]


@app.command()
def restore(
    snapshot: Annotated[
        str,
        typer.Argument(
            metavar="NAME-OR-FILE", help=_("A name from the list, latest, a file, NODE:PATH or s3://BUCKET/KEY.")
        ),
    ],
    dead: Dead = None,
    yes: Yes = None,
    local: Local = None,
    replace_living: Annotated[
        bool,
        typer.Option(
            "--replace-living", help=_("Restore although the cluster is available. Its newer writes are lost.")
        ),
    ] = False,
    other_cluster: Annotated[
        bool, typer.Option("--other-cluster", help=_("Restore although the snapshot is of another cluster's members."))
    ] = False,
    like: Like = None,
    image: Image = "",
    at: At = None,
    accept_missing_keys: Annotated[
        bool,
        typer.Option("--accept-missing-keys", help=_("Restore although an API server lacks an encryption key of it.")),
    ] = False,
    dry_run: Annotated[
        bool, typer.Option("--dry-run", help=_("Check the snapshot and show the plan, but change nothing."))
    ] = False,
    bump_revision: BumpRevision = None,
    patroni_primary: PatroniPrimary = None,
) -> None:
    """Test a snapshot in isolation, then restore it on all nodes. Run it again to resume."""
    names, moment = build_recover_options(dead, None).dead, parse_moment_option(at, "--at")
    continuation = settings.goes_on_from.ending.continuation if settings.goes_on_from else None
    with open_fleet() as (fleet, transport):
        wanted = RestoreOptions(
            snapshot=snapshot,
            dead=names,
            local=local,
            replace_living=replace_living,
            like=like,
            other_cluster=other_cluster,
            image=image,
            at=moment,
            accept_missing_keys=accept_missing_keys,
            bump=bump_revision or 0,
            suggested_as=continuation.command if continuation else None,
        )

        def confirm(survey: Any, plan: Any) -> None:
            print_restore_plan(settings.err, survey, plan, commands=settings.verbose)
            refuse_going_on_to_loss(assess_restore_loss(survey))
            register_plan_with_live_view(plan)
            require_named_primaries(plan.leased, patroni_primary or (), fleet.cluster, yes)
            require_confirmation(fleet.cluster, yes)

        env = RestoreEnvironment(
            fleet,
            transport,
            settings.build_progress_reporter(fleet),
            confirm,
            report_transfer_progress,
            choose_snapshot=partial(ask_which_is_latest, options=replace(wanted, dry_run=dry_run), yes=yes),
        )
        if dry_run:
            survey, plan = preview_restore(env, wanted)
            if settings.json:
                print_json(restore_dry_run_document(survey, plan))
            else:
                print_restore_plan(settings.out, survey, plan, commands=settings.verbose)
            print_message(_("Dry run: nothing was changed."))
            return
        report = restore_snapshot(env, wanted)
    if settings.json:
        print_json(restore_result_document(fleet.cluster, report), report.next_steps)
    else:
        print_restore_result(settings.out, report, verbose=settings.verbose)
    if report.lacks_members or not report.verification.ok:
        raise typer.Exit(Degraded.code)


def ask_which_is_latest(latest: Latest, options: RestoreOptions, yes: str | None) -> SnapshotRow:
    """Return the snapshot that the operator chooses. Raises Refused if nobody can be asked, since --yes answers no choice."""
    doubt, either = describe_unknown_order(latest), advise_either_restore(latest, options.build_command)
    if yes is not None or not sys.stdin.isatty():
        raise Refused.with_nothing_changed(doubt, hint=either)
    print_message(_("{sentence}.", sentence=doubt))
    choices = {str(number): row for number, row in enumerate(latest.choices, 1)}
    for number, row in choices.items():
        print_message(format_text("{}: `{}`", number, options.build_command(row.first_copy.argument)))
    answers = []

    def object_to(answer: str) -> str:
        answers.append(answer)
        return "" if answer in choices else _("That is neither 1 nor 2.")

    if not confirm_on_terminal(_("Type 1 or 2 to see the plan for that snapshot: "), object_to):
        raise NotConfirmed(_("not confirmed; nothing was changed"), hint=either)
    return choices[answers[-1]]


@app.command()
def schedule(
    every: Annotated[
        str | None, typer.Option("--every", metavar="TIME", help=_("Interval, such as 30m or 1d. At first: 12h."))
    ] = None,
    keep: Annotated[
        int | None,
        typer.Option(
            "--keep",
            metavar="N",
            min=1,
            help=_("Keep at most this many on each node. At first: 6, unless --for is given."),
        ),
    ] = None,
    keep_for: Annotated[
        str | None,
        typer.Option(
            "--for",
            metavar="TIME",
            help=_("Keep snapshots for at most this long, not counting outages. With --keep, the lower limit applies."),
        ),
    ] = None,
) -> None:
    """Schedule snapshots on every node, and take one now. An omitted option keeps its installed value."""
    wanted = ScheduleOptions(
        every=None if every is None else parse_duration_seconds(every, "--every"),
        keep=keep,
        keep_for=parse_duration_seconds(keep_for, "--for") if keep_for else None,
    )
    with open_fleet() as (fleet, transport):
        events = settings.build_progress_reporter(fleet)
        found = scheduling.install_schedules(fleet, transport, events, wanted)
    _print_schedule_status(fleet.cluster, found)


@app.command()
def unschedule() -> None:
    """Remove the schedule from every node. The snapshots stay."""
    with open_fleet() as (fleet, transport):
        found = scheduling.remove_schedules(fleet, transport)
    _print_schedule_status(fleet.cluster, found)


@app.command()
def status() -> None:
    """Show each node's schedule and its last result (read only). Exit code 10: failing. 12: unknown."""
    with open_fleet() as (fleet, transport):
        found = scheduling.query_schedule_statuses(fleet, transport)
    _print_schedule_status(fleet.cluster, found)
    if all(row.status is None for row in found):
        raise typer.Exit(Undetermined.code)
    raise typer.Exit(Degraded.code if any(row.problem for row in found) else 0)


def _print_schedule_status(cluster: str, found: Any) -> None:
    if settings.json:
        print_json(schedule_document(cluster, found))
    else:
        print_schedule(settings.out, found)


@app.command()
def prune(
    keep: Annotated[
        int | None,
        typer.Option(
            "--keep",
            metavar="N",
            min=1,
            help=_("Keep at least this many of each series. Default: 6, and all that a schedule keeps."),
        ),
    ] = None,
    keep_for: Annotated[
        str | None,
        typer.Option(
            "--for",
            metavar="TIME",
            help=_("Keep snapshots for at least this long. With --keep, the higher limit applies."),
        ),
    ] = None,
    by_hand: Annotated[
        bool,
        typer.Option("--by-hand", help=_("Include snapshots that were named by hand, without a separate question.")),
    ] = False,
    yes: Yes = None,
) -> None:
    """Delete old snapshots. Needs quorum, and never deletes the latest or damaged ones."""
    with open_fleet() as (fleet, transport):
        plan = pruning.plan_pruning(
            fleet,
            transport,
            keep,
            parse_duration_seconds(keep_for, "--for") if keep_for else 0,
            report_transfer_progress,
        )
        plan = plan.delete_manually_named_too() if by_hand else plan
        if plan.cut:
            print_message(describe_cut_listing(plan.cut))
        if plan.ahead:
            print_message(
                ngettext(
                    "{snapshots} ahead of the cluster stays: {names}",
                    "{snapshots} ahead of the cluster stay: {names}",
                    len(plan.ahead),
                    snapshots=pluralize(len(plan.ahead), "snapshot"),
                    names=", ".join(dict.fromkeys(row.names[0] for row in plan.ahead)),
                )
            )
        if plan.left_to_maker:
            print_message(
                _(
                    "left to the retention of RKE, Rancher or k3s: {snapshots}. To prune those too, add --keep",
                    snapshots=pluralize(len(plan.left_to_maker), "snapshot"),
                )
            )
        if plan.rows:
            print_snapshots_to_prune(settings.err, plan.rows)
            require_confirmation(fleet.cluster, yes)
        plan = confirm_pruning_named_snapshots(fleet.cluster, plan, yes)
        pruning.delete_pruned_snapshots(fleet, transport, plan)
    if settings.json:
        print_json(prune_result_document(fleet.cluster, plan))
    else:
        print_prune_result(settings.out, plan)


def confirm_pruning_named_snapshots(cluster: str, plan: Pruning, yes: str | None) -> Pruning:
    """Ask separately before deleting snapshots that a person named, since a name suggests that they are wanted."""
    if not plan.by_hand:
        return plan
    print_snapshots_to_prune(settings.err, plan.by_hand, _("old, but named by hand"))
    if yes is not None or not sys.stdin.isatty():
        print_message(_("these stay; --by-hand removes them, too"))
        return plan.retain_manually_named()
    try:
        require_confirmation(cluster, None)
    except Refused:
        return plan.retain_manually_named()
    return plan.delete_manually_named_too()
