"""`runs`, `report`, `undo` and `clean`: the commands that work on past runs."""

from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from typing import Annotated, Any

import typer
lazy from rich.console import Console

from fleetrecover.cli.context import (
    open_fleet,
    print_json,
    print_message,
    register_plan_with_live_view,
    require_confirmation,
    require_named_primaries,
    settings,
)
from fleetrecover.cli.params import PatroniPrimary, Yes
from fleetrecover.errors import Degraded, FleetRecoverError, UsageError
from fleetrecover.language import Ours, _, join_text, ngettext, pluralize
from fleetrecover.next_steps import Advice, NextStep, as_advice
lazy from fleetrecover.cluster.options import Remedy
lazy from fleetrecover.cluster.runs import closed_run_ids, run_by_id
lazy from fleetrecover.diagnosis.advice import refuse_missing_permissions
lazy from fleetrecover.endings.triage import Ending
lazy from fleetrecover.facts import Survey
lazy from fleetrecover.flows.lost_writes import add_lost_keys_to_refusal
lazy from fleetrecover.flows.undo import flow as undo_flow
lazy from fleetrecover.flows.undo.cleanup import delete_run_backups, require_healthy_cluster
lazy from fleetrecover.flows.undo.flow import UndoEnvironment, UndoReport, advise_on_revision, build_dry_run_report
lazy from fleetrecover.flows.verification import verify_cluster
lazy from fleetrecover.planning.undo.clean import (
    AcceptedLoss,
    describe_losses,
    plan_backup_removal,
    refuse_any_unaccepted_loss,
)
lazy from fleetrecover.records.documents import losses_field
lazy from fleetrecover.records.journal import (
    find_journal_path,
    find_runs_that_added_hosts,
    read_events,
    read_past_runs,
    runs_document,
    state_directory,
)
lazy from fleetrecover.report import timeline
lazy from fleetrecover.report.advice import DIAGNOSE_ADVICE
lazy from fleetrecover.report.confirmation import print_undo_summary
lazy from fleetrecover.report.console import (
    print_kubernetes_health,
    print_run_timeline,
    print_stages,
    print_verification,
)
lazy from fleetrecover.report.ending import print_ending, print_next_steps
lazy from fleetrecover.report.html import render_html
lazy from fleetrecover.report.losses import print_leased_keys, print_plan_losses
lazy from fleetrecover.report.markdown import render_markdown
lazy from fleetrecover.report.runs import print_runs
lazy from fleetrecover.report.tables import print_wrapped
lazy from fleetrecover.survey import collect
lazy from fleetrecover.survey.kept_data import probe_run_backups
lazy from fleetrecover.util.files import write_private
lazy from fleetrecover.util.run_names import LAST

app = typer.Typer()
listing = typer.Typer()
"""`runs` alone: the help lists it earlier, among the read-only commands."""

_RUN_HELP = _("The run's id, a prefix of it, or its last four characters. See `fleetrecover runs`.")
Run = Annotated[str, typer.Argument(metavar="RUN", help=_RUN_HELP)]
MaybeRun = Annotated[str | None, typer.Argument(metavar="RUN", help=_RUN_HELP)]


AcceptLoss = Annotated[
    str | None,
    typer.Option(
        "--accept-loss",
        metavar="N|unknown",
        help=_("Accept the loss of up to N revisions, of an `unknown` amount, or both: N,unknown."),
    ),
]
_DryRun = Annotated[bool, typer.Option("--dry-run", help=_("Print the plan and change nothing."))]


@app.command()
def undo(
    run: MaybeRun = None,
    last: Annotated[bool, typer.Option("--last", help=_("The newest run, even if that is undone already."))] = False,
    yes: Yes = None,
    accept_loss: AcceptLoss = None,
    keep_revision: Annotated[
        bool,
        typer.Option("--keep-revision", help=_("Start the old data even below the revision that clients have seen.")),
    ] = False,
    patroni_primary: PatroniPrimary = None,
    dry_run: _DryRun = False,
) -> None:
    """Roll back a run: restore containers, restart policies and data. Run it again to resume."""
    wanted = _require_run_or_option(run, LAST if last else None, "--last")
    accepted = _parse_accept_loss(accept_loss)
    with open_fleet() as (fleet, transport):
        env = _build_undo_environment(fleet, transport, yes, dry_run=dry_run, primaries=patroni_primary or ())
        done = undo_flow.undo_run(env, wanted, accepted, keep_revision=keep_revision)
    if settings.json:
        print_json(_undo_report_document(done), _advise_after_undo(done))
    else:
        _print_undo_result(done)
    if done.kubernetes.failed_kubelets or done.kubernetes.down_servers:
        raise typer.Exit(Degraded.code)


def _advise_after_undo(done: UndoReport) -> Advice:
    if done.outcome != "nothing" and not done.is_available and not done.holds:
        return as_advice(done.kubernetes.advice, DIAGNOSE_ADVICE)
    advice = as_advice(
        done.kubernetes.advice, advise_on_revision(done.run, holds=done.holds, is_lowered=done.lowered_revision)
    )
    if done.previous_run is None:
        return advice
    earlier = _("Only to roll back the run before it too: `{undo}`", undo=Ours(("undo", done.previous_run)))
    return advice + Advice(later=(NextStep(earlier, is_alternative=True),))


def _print_undo_result(done: UndoReport) -> None:
    result, *facts = _describe_undo_result(done)
    ending = Ending(cause=result, advice=Advice(facts=tuple(facts)) + _advise_after_undo(done))

    def print_details(to: Console) -> None:
        if done.verification is not None:
            print_verification(to, done.verification, verbose=settings.verbose)
        print_kubernetes_health(to, done.kubernetes)

    print_ending(settings.out, ending, style="bold", details=print_details)


def _describe_undo_result(done: UndoReport) -> list[str]:
    """Return the last lines of an undo. They end with the state of the cluster."""
    if done.outcome == "nothing":
        return [_("Nothing to do: run {run} is undone.", run=done.run)]
    nodes = ", ".join(done.nodes)
    if not done.changed_members:
        lines = [_("Run {run} is undone on {nodes}. No member was stopped.", run=done.run, nodes=nodes)]
    elif done.notes:
        lines = [_("Run {run} is undone on {nodes}.", run=done.run, nodes=nodes)]
    else:
        lines = [_("Run {run} is undone on {nodes}: the previous state is restored.", run=done.run, nodes=nodes)]
    lines += [_("Note: {note}", note=note) for note in done.notes]
    if done.written_since:
        lines.append(
            ngettext(
                "{revisions} written since is not in the cluster any more; the newer data is backed up in "
                "withdrawn/ in the run's directory.",
                "{revisions} written since are not in the cluster any more; the newer data is backed up in "
                "withdrawn/ in the run's directory.",
                done.written_since,
                revisions=pluralize(done.written_since, "revision"),
            )
        )
    if done.is_available is None:
        return [*lines, _("The wait for a leader was interrupted.")]
    if done.is_available:
        return [*lines, _("The cluster is available.")]
    return [*lines, _("The cluster has no quorum.")]


@app.command()
def clean(
    run: MaybeRun = None,
    finished: Annotated[bool, typer.Option("--finished", help=_("Every run that is finished or undone."))] = False,
    yes: Yes = None,
    accept_loss: AcceptLoss = None,
    dry_run: _DryRun = False,
) -> None:
    """Delete a run's backups once the cluster is healthy."""
    wanted = _require_run_or_option(run, "" if finished else None, "--finished")
    accepted = _parse_accept_loss(accept_loss)
    with open_fleet() as (fleet, transport):
        runs, losses = ([wanted], []) if wanted else _find_runs_to_clean(fleet, transport, accepted)
        env = _build_undo_environment(
            fleet, transport, yes, runs_to_clean=runs, dry_run=dry_run, as_list=not wanted, losses=losses
        )
        done: list[Any] = []
        for each in runs:
            with _prefix_error_with_cleaned_runs(done, each):
                done.append(delete_run_backups(env, each, accepted, confirmed=bool(done)))
    secrets = sorted((state_directory() / fleet.cluster).glob("*-rkestate.zip"))
    advice = as_advice(
        *(
            _("{path} still holds the cluster's private keys. Delete it once you have cluster.rkestate.", path=path)
            for path in secrets
        )
    )
    if settings.json:
        documents = list(map(_undo_report_document, done))
        print_json(documents[0] if wanted else {"schema": 1, "runs": documents}, advice)
        return
    if done:
        runs_text, freed = _name_or_count_runs(done), sum(each.bytes for each in done) / 1e6
        print_wrapped(
            settings.out, _("Deleted the backups of {runs}: {size:,.1f} MB freed.", runs=runs_text, size=freed)
        )
    else:
        print_wrapped(settings.out, _("Nothing to do: no finished or undone run has backups."))
    print_next_steps(settings.out, advice)


def _name_or_count_runs(runs: Sequence[Any]) -> str:
    """Name the run of one plan or report, or count those of several."""
    return _("run {run}", run=runs[0].run) if len(runs) == 1 else pluralize(len(runs), "run")


@contextmanager
def _prefix_error_with_cleaned_runs(cleaned_reports: Sequence[Any], run: str) -> Iterator[None]:
    """Prefix an error with the runs already cleaned, because its own "nothing was removed" applies to one run only."""
    try:
        yield
    except FleetRecoverError as error:
        if cleaned_reports:
            gone = ", ".join(each.run for each in cleaned_reports)
            error.message = _(
                "deleted the backups of {gone}. Of run {run}: {error}", gone=gone, run=run, error=error.message
            )
        raise


def _require_run_or_option(run: str | None, run_from_option: str | None, option: str) -> str:
    """Return the named run, or the one that the option selects. Raises UsageError unless exactly one is given."""
    if (run is None) == (run_from_option is None):
        raise UsageError(_("name one RUN, or give {option}", option=option), hint=_("`{runs}` lists them"))
    return run if run is not None else run_from_option or ""


def _find_runs_to_clean(fleet: Any, transport: Any, accepted: Any) -> tuple[list[str], list[str]]:
    """Return the closed runs and, if there are several, their accepted losses. Raises Refused for any other loss."""
    survey = collect.take_survey(fleet, transport)
    refuse_missing_permissions(survey.nodes, _("nothing was removed"))
    runs = _sort_repairs_first(survey, closed_run_ids(survey))
    if len(runs) < 2 or not survey.healthy_nodes:
        return runs, []
    for run in runs:
        survey = probe_run_backups(survey, transport, run)
    losses = describe_losses(survey, runs)
    if losses:
        __, verification = verify_cluster(fleet, transport, None, survey)
        require_healthy_cluster(verification)
    with add_lost_keys_to_refusal(survey, transport, runs):
        refuse_any_unaccepted_loss(survey, runs, accepted)
    return runs, losses


@app.command()
def report(
    run: MaybeRun = None,
    html: Annotated[
        Path | None, typer.Option("--html", metavar="FILE", help=_("Write it as one HTML file, for the post-mortem."))
    ] = None,
    markdown: Annotated[
        Path | None, typer.Option("--markdown", metavar="FILE", help=_("Write it as Markdown, for a ticket."))
    ] = None,
    last: Annotated[bool, typer.Option("--last", help=_("The latest run on this workstation."))] = False,
) -> None:
    """Show what a run did, from this workstation's journal. Connects to no node."""
    journal = find_journal_path(_require_run_or_option(run, LAST if last else None, "--last"))
    story = timeline.build_timeline(journal.stem, journal.parent.name, read_events(journal, translatable=True))
    story = replace(story, rejoined=find_runs_that_added_hosts(journal))
    for path, text in ((html, render_html), (markdown, render_markdown)):
        if path is not None:
            write_private(path, text(story))
            print_message(_("written to {path}", path=path))
    if settings.json:
        print_json(timeline.timeline_document(story))
    elif html is None and markdown is None:
        print_run_timeline(settings.out, story)


def _parse_accept_loss(argument: str | None) -> Any:
    """Parse `--accept-loss`. Raises UsageError."""
    if argument is None:
        return AcceptedLoss()
    count = "0" if argument == "unknown" else argument.removesuffix(",unknown")
    if count.isascii() and count.isdigit():
        return AcceptedLoss(int(count), unknown=count != argument)
    raise UsageError(_("--accept-loss {details}: give a number of revisions, or the word unknown", details=argument))


def _build_undo_environment(
    fleet: Any,
    transport: Any,
    yes: str | None,
    runs_to_clean: Sequence[str] = (),
    *,
    dry_run: bool = False,
    as_list: bool = False,
    losses: Sequence[str] = (),
    primaries: Sequence[str] = (),
) -> Any:
    """Return the environment of undo or clean. One prompt lists the backups and `losses` of all `runs_to_clean`.

    A dry run ends the command in place of that prompt. `as_list` selects the JSON document of `clean --finished`.
    """
    agreed: dict[str, Any] = {}

    def confirm(survey: Any, plan: Any) -> None:
        if len(runs_to_clean) < 2:
            register_plan_with_live_view(plan)
        if plan.run in agreed and plan.frees.keys() <= agreed[plan.run].frees.keys():
            return  # else a node is back, whose backups have not been shown
        later = runs_to_clean[runs_to_clean.index(plan.run) + 1 :] if len(runs_to_clean) > 1 else ()
        plans = [plan, *(plan_backup_removal(survey, run) for run in later)]
        out = settings.out if dry_run and not settings.json else settings.err
        if runs_to_clean:
            _print_clean_plans(out, survey, plans, losses)
        else:
            _print_undo_plan(out, survey, plan)
            settings.waits.undone_run = plan.run
        if dry_run:
            _end_dry_run(plans, as_list=as_list)
        if not runs_to_clean:
            require_named_primaries(plan.leased, primaries, plan.cluster, yes)
        require_confirmation(plan.cluster, yes)
        if runs_to_clean:
            agreed.update({each.run: each for each in plans})

    # The stages of several runs would only repeat the list above the prompt.
    progress = settings.build_progress_reporter(fleet, stage_lines=len(runs_to_clean) < 2)
    return UndoEnvironment(fleet, transport, progress, confirm)


def _end_dry_run(plans: Sequence[Any], *, as_list: bool) -> None:
    """Exit with 0. With `--json`, first print the documents that the plans would lead to."""
    if settings.json:
        documents = [_undo_report_document(build_dry_run_report(plan)) for plan in plans]
        print_json({"schema": 1, "runs": documents} if as_list else documents[0])
    print_message(_("Dry run: nothing was changed."))
    raise typer.Exit(0)


def _print_undo_plan(out: Any, survey: Any, plan: Any) -> None:
    """Print the summary of an undo. With -v, every step and every lost object comes before it."""
    if settings.verbose:
        print_stages(out, plan.stages, commands_of=survey.fleet)
        print_plan_losses(out, plan.lost_objects)
        print_leased_keys(out, plan.leased)
        out.print()
    print_undo_summary(out, survey, plan)


def _print_clean_plans(out: Any, survey: Any, plans: Sequence[Any], losses: Sequence[str]) -> None:
    """Print what would be deleted in all, then each run, and the accepted losses."""
    total = Counter[str]()
    for plan in plans:
        total.update(plan.frees)
    print_wrapped(
        out, _("Delete the backups of {runs}. It cannot be undone.", runs=_name_or_count_runs(plans)), style="bold"
    )
    each = join_text(", ", (_("{size:,.1f} MB on {name}", size=size / 1e6, name=name) for name, size in total.items()))
    print_wrapped(out, _("This frees {size:,.1f} MB ({hosts}).", size=total.total() / 1e6, hosts=each), then="  ")
    for plan in plans:
        if len(plans) > 1:
            hosts, size = ", ".join(plan.frees), plan.freed_bytes / 1e6
            print_wrapped(out, _("{run} on {hosts} ({size:,.1f} MB)", run=plan.run, hosts=hosts, size=size), first="  ")
        if settings.verbose:
            print_stages(out, plan.stages, commands_of=survey.fleet)
    for note in dict.fromkeys(note for plan in plans for note in plan.notes):
        print_wrapped(out, _("Note: {note}", note=note))
    for loss in losses:
        print_wrapped(out, _("WARNING: {warning}", warning=loss), style="bold red")


def _undo_report_document(undo_report: Any) -> dict[str, Any]:
    return {
        "schema": 1,
        "run": undo_report.run,
        "outcome": undo_report.outcome,
        "nodes": list(undo_report.nodes),
        "bytes": undo_report.bytes,
        "written_since": undo_report.written_since,
        "notes": list(undo_report.notes),
        "available": undo_report.is_available,
        "lowered_revision": undo_report.lowered_revision,
        **losses_field(undo_report.losses),
        "steps": [
            {"step": o.step, "node": o.node, "seconds": o.seconds, "detail": o.detail, "ok": o.ok}
            for o in undo_report.outcomes
        ],
    }


@listing.command()
def runs() -> None:
    """List the past runs on this workstation."""
    found = list(read_past_runs())
    if settings.json:
        print_json(runs_document(found))
        return
    print_runs(settings.out, found)


def _sort_repairs_first(survey: Survey, runs: Sequence[str]) -> list[str]:
    """Put the repairs first: their backups are compared through the records of other runs, and no run needs theirs."""
    return sorted(runs, key=lambda run: run_by_id(survey, run).kind != Remedy.REPAIR)
