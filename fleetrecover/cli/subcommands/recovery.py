"""`survey`, `diagnose`, `plan`, `recover`, `verify`, and the single steps behind `fab`."""

import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, nullcontext
from dataclasses import asdict, replace
from itertools import takewhile
from pathlib import Path
from typing import Annotated

import typer

from fleetrecover.cli.context import (
    ask_etcd_password,
    build_recover_environment,
    open_fleet,
    print_json,
    print_message,
    require_confirmation,
    require_named_primaries,
    settings,
)
from fleetrecover.cli.group import RecoverCommand
from fleetrecover.cli.params import (
    AcceptDamage,
    BaseFile,
    BumpRevision,
    Dead,
    From,
    Image,
    KeepRevision,
    Like,
    Method,
    PatroniPrimary,
    Survivor,
    WorkDir,
    WritableFirst,
    Yes,
    build_recover_options,
)
from fleetrecover.cli.source import ClusterName, ClusterSource, Gateway, Group, Instance, Key, Sudo, resolve_key_file
from fleetrecover.cli.source_inventory import WrittenInventory, open_fleet_with_cache, reuse_or_write_inventory
from fleetrecover.errors import Degraded, Undetermined, UsageError
from fleetrecover.language import FabTask, Ours, _, code_to_message, format_text, join_text, pluralize
from fleetrecover.next_steps import Advice, as_advice
lazy from fleetrecover.cli.next_command import recover_interactively
lazy from fleetrecover.cli.offline import plan_from_survey_file, print_saved_survey_diagnosis, take_and_save_survey
lazy from fleetrecover.cluster.options import RecoverOptions, Remedy
lazy from fleetrecover.diagnosis.diagnose import diagnose as diagnose_survey
lazy from fleetrecover.diagnosis.result import Diagnosis
lazy from fleetrecover.diagnosis.rules.members import needs_etcd_user
lazy from fleetrecover.diagnosis.suggestions import suggested_commands
lazy from fleetrecover.endings.conclusion import drop_recover_promises
lazy from fleetrecover.endings.next import decide_next_steps, describe_next
lazy from fleetrecover.endings.triage import Ending
lazy from fleetrecover.facts import Survey
lazy from fleetrecover.flows.leased_keys import collect_survivor_leased_keys
lazy from fleetrecover.flows.losses import compute_survivor_choice_losses
lazy from fleetrecover.flows.lost_writes import collect_lost_keys_for_diagnosis
lazy from fleetrecover.flows.recovery import flow, observe, single_step
lazy from fleetrecover.flows.recovery.observe import RecoverEnvironment, check_and_conclude, survey_for_recovery
lazy from fleetrecover.flows.recovery.single_step import (
    describe_next_command,
    does_task_complete_plan,
    find_ready_task_steps,
    finish_run,
    list_step_nodes,
    rewrite_advice_for_fab,
)
lazy from fleetrecover.flows.recovery.trial import Trial, trial_boot_candidates
lazy from fleetrecover.model import Transport
lazy from fleetrecover.planning.plan import Plan
lazy from fleetrecover.records.documents import (
    diagnosis_document,
    losses_field,
    plan_document,
    report_document,
    step_result_document,
    survey_document,
    verification_document,
)
lazy from fleetrecover.records.results import RecoveryReport, StepResult
lazy from fleetrecover.records.saved_plan import SavedPlan, format_plan_file, read_plan
lazy from fleetrecover.report import console as report_console
lazy from fleetrecover.report.confirmation import print_summary
lazy from fleetrecover.report.console import print_nothing_to_do, print_recovery_report, print_stages, print_survey
lazy from fleetrecover.report.diagnosis import print_diagnosis, print_verified_cluster
lazy from fleetrecover.report.ending import print_ending, print_next_steps
lazy from fleetrecover.report.plan import print_plan_outline
lazy from fleetrecover.report.tables import print_wrapped
lazy from fleetrecover.report.terminal import print_with_pager
lazy from fleetrecover.snapshots.advice import check_snapshots_for_diagnosis
lazy from fleetrecover.steps import AddMember, Stage
lazy from fleetrecover.survey import collect
lazy from fleetrecover.survey.cache import ReadCache
lazy from fleetrecover.util.files import write_private

app = typer.Typer()


@app.command()
def survey(
    save: Annotated[
        Path | None,
        typer.Option(
            "--save",
            metavar="FILE",
            help=_("Save the survey, for `diagnose --from` and `plan --from` on another machine."),
        ),
    ] = None,
    redact: Annotated[
        bool, typer.Option("--redact", help=_("With --save: replace names, addresses and keys by placeholders."))
    ] = False,
) -> None:
    """Show the state of every node (read only)."""
    if redact and save is None:
        raise UsageError(
            _("--redact goes with --save FILE"), hint=format_text("{}", Ours(("survey", "--save", "FILE", "--redact")))
        )
    with open_fleet() as (fleet, transport):
        if save is None:
            survey = collect.take_survey(fleet, transport)
        else:
            survey = take_and_save_survey(fleet, transport, save, redact=redact)
    if settings.json:
        print_json(survey_document(survey))
    else:
        print_survey(settings.out, survey)


@app.command()
def diagnose(
    dead: Dead = None,
    survivor: Survivor = None,
    trial: Annotated[
        bool,
        typer.Option(
            "--trial", help=_("Boot a copy of each candidate's data in an isolated container, and show its revision.")
        ),
    ] = False,
    origin: From = None,
    base: BaseFile = None,
    accept_damage: AcceptDamage = False,
) -> None:
    """Show the verdict, the survivor and the possible data loss (read only). Exit code 0, 10, 11 or 12."""
    if origin is not None:
        if trial:
            raise UsageError(
                _("--trial boots copies on the nodes, but --from connects to no node"), hint=_("leave one of them out")
            )
        raise typer.Exit(
            print_saved_survey_diagnosis(
                origin, build_recover_options(dead, survivor, base=base, accept_damage=accept_damage)
            )
        )
    with open_fleet() as (fleet, transport):
        cache = ReadCache()
        survey, options = survey_for_recovery(
            fleet, transport, build_recover_options(dead, survivor, base=base, accept_damage=accept_damage), cache=cache
        )
        diagnosis = _diagnose_and_ask_password(survey, options)
        diagnosis = check_and_conclude(survey, diagnosis, transport, options, cache=cache).diagnosis
        diagnosis = collect_lost_keys_for_diagnosis(
            survey, transport, check_snapshots_for_diagnosis(fleet, transport, survey, diagnosis)
        )
        trials = run_trial_boots(survey, diagnosis, transport) if trial else []
    advice = decide_next_steps(survey, diagnosis)
    if settings.fab_options is not None:
        advice = _advise_fab_tasks(advice, diagnosis, survivor)
    if settings.json:
        document = diagnosis_document(survey, diagnosis) | {"next": describe_next(diagnosis, advice)}
        print_json(document | ({"trial": [asdict(boot) for boot in trials]} if trial else {}), advice)
    else:
        for boot in trials:
            _print_trial(boot)
        by_fab = None if settings.fab_options is None else advice
        print_diagnosis(settings.out, survey, diagnosis, verbose=settings.verbose, advice=by_fab)
    raise typer.Exit(diagnosis.verdict.exit_code)


def _advise_fab_tasks(advice: Advice, diagnosis: Diagnosis, survivor: str | None) -> Advice:
    """Return the advice of `fab diagnose`, which names a task in place of `recover`."""
    options = settings.fab_options or ()
    if diagnosis.remedy is Remedy.RESET and diagnosis.open_run is None:
        task = _("`{task}` shows the plan and begins the recovery", task=FabTask(("fence", *options)))
    elif diagnosis.remedy in (Remedy.RESET, Remedy.START, Remedy.REPAIR):
        task = _("`{task}` shows every step and the first task", task=FabTask(("plan", *options)))
    elif diagnosis.cause is None:  # only `recover` finishes a run
        return advice
    else:
        again = FabTask(("diagnose", *options))
        advice = advice.map_fields(lambda field: again if field == diagnosis.command else field)
        return rewrite_advice_for_fab(advice, "diagnose", survivor)
    cures = takewhile(lambda step: diagnosis.command not in suggested_commands(step.text), advice.steps)
    return as_advice(*cures, task)


def _diagnose_and_ask_password(surveyed: Survey, options: RecoverOptions) -> Diagnosis:
    """Diagnose a survey. If etcd needs a user, ask for the password first."""
    diagnosis = diagnose_survey(surveyed, options)
    if needs_etcd_user(diagnosis.findings):
        ask_etcd_password()
    return diagnosis


@contextmanager
def _rewrite_hints_for_fab(task: str, survivor: str | None) -> Iterator[None]:
    """Under `fab`, make an error's hint repeat that task, since `recover` would leave the single steps."""
    try:
        yield
    except Undetermined as error:
        if settings.fab_options is not None:
            error.ending.advice = rewrite_advice_for_fab(error.ending.advice, task, survivor)
        raise


def _print_trial(trial: Trial) -> None:
    result = trial.error or _(
        "revision {revision}, {keys}, hash {hash} ({seconds:.1f} s)",
        revision=trial.revision,
        keys=pluralize(trial.keys or 0, "key"),
        hash=trial.hash,
        seconds=trial.seconds,
    )
    print_wrapped(settings.out, _("Trial of {node}: {details}", node=trial.node, details=result))


def run_trial_boots(surveyed: Survey, diagnosis: Diagnosis, transport: Transport) -> list[Trial]:
    """Run the trial boot of each candidate."""
    return trial_boot_candidates(surveyed, diagnosis, transport, settings.build_progress_reporter(surveyed.fleet))


@app.command()
def plan(
    dead: Dead = None,
    survivor: Survivor = None,
    method: Method = "auto",
    writable_first: WritableFirst = False,
    work_dir: WorkDir = None,
    output: Annotated[
        Path | None, typer.Option("-o", "--output", metavar="FILE", help=_("Save the plan, for `recover --plan`."))
    ] = None,
    origin: From = None,
    keep_revision: KeepRevision = False,
    base: BaseFile = None,
    accept_damage: AcceptDamage = False,
    like: Like = None,
    image: Image = "",
    bump_revision: BumpRevision = None,
) -> None:
    """Show every step of the recovery with its commands (read only)."""
    options = build_recover_options(
        dead,
        survivor,
        work_dir,
        method,
        writable_first=writable_first,
        keep_revision=keep_revision,
        base=base,
        accept_damage=accept_damage,
        like=like,
        image=image,
        bump_revision=bump_revision,
    )
    _make_and_print_plan(options, origin, output)


def _make_and_print_plan(
    options: RecoverOptions,
    origin: Path | None = None,
    output: Path | None = None,
    written: WrittenInventory | None = None,
) -> None:
    if origin is not None:
        survey, diagnosis, recovery_plan = plan_from_survey_file(origin, options)
    else:
        with (
            open_fleet_with_cache(written) as (fleet, transport, cache),
            _rewrite_hints_for_fab("plan", options.survivor),
        ):
            survey, diagnosis, recovery_plan = observe.survey_and_plan(
                build_recover_environment(fleet, transport, None, cache=cache), options
            )
            if recovery_plan is not None and not recovery_plan.resumed:
                recovery_plan = replace(
                    recovery_plan,
                    lost_objects=compute_survivor_choice_losses(survey, transport, diagnosis.choice, options.survivor),
                )
                recovery_plan = collect_survivor_leased_keys(recovery_plan, diagnosis.choice, survey, transport)
    if recovery_plan is None:
        _print_empty_plan(survey, diagnosis)
    else:
        _print_and_save_plan(survey, diagnosis, recovery_plan, output)


def _print_and_save_plan(survey: Survey, diagnosis: Diagnosis, recovery_plan: Plan, output: Path | None) -> None:
    document = plan_document(survey, diagnosis, recovery_plan)
    if output is not None:
        write_private(output, format_plan_file(document))
        recovery_plan = replace(recovery_plan, exact=True)
        command = Ours(("recover", "--plan", str(output), *diagnosis.command.all_arguments[1:]))
        print_message(_("saved to {output}; `{command}` runs exactly this plan", output=output, command=command))
    if settings.json:
        print_json(document | losses_field(recovery_plan.lost_objects))
    elif settings.out.is_terminal and not settings.verbose:
        print_with_pager(settings.out, lambda out: print_plan_outline(out, survey, recovery_plan, diagnosis=diagnosis))
    else:
        print_with_pager(settings.out, lambda out: report_console.print_plan(out, survey, diagnosis, recovery_plan))
    if settings.fab_options is not None:
        print_next_steps(settings.err, as_advice(describe_next_command(recovery_plan, (), settings.fab_options)))


def _print_empty_plan(survey: Survey, diagnosis: Diagnosis) -> None:
    if settings.json:
        base = {"schema": 1, "cluster": survey.fleet.cluster, "remedy": diagnosis.remedy.value, "method": None}
        print_json({**base, "excluded": [], "stages": []}, decide_next_steps(survey, diagnosis))
    else:
        print_nothing_to_do(settings.out, survey, drop_recover_promises(diagnosis))


PlanFile = Annotated[
    Path | None,
    typer.Option(
        "--plan", metavar="FILE", help=_("Run exactly this saved plan, and refuse if the cluster has changed.")
    ),
]


@app.command(cls=RecoverCommand)
def recover(
    dead: Dead = None,
    survivor: Survivor = None,
    plan_file: PlanFile = None,
    method: Method = "auto",
    writable_first: WritableFirst = False,
    work_dir: WorkDir = None,
    yes: Yes = None,
    dry_run: Annotated[bool, typer.Option("--dry-run", help=_("Print the plan and change nothing."))] = False,
    keep_revision: KeepRevision = False,
    base: BaseFile = None,
    accept_damage: AcceptDamage = False,
    like: Like = None,
    image: Image = "",
    bump_revision: BumpRevision = None,
    patroni_primary: PatroniPrimary = None,
    origin: Annotated[
        str | None,
        typer.Option(
            "--from", metavar="HOST", help=_("Write the inventory first, from an etcd node or a file, as `init` does.")
        ),
    ] = None,
    key: Key = None,
    cluster: ClusterName = None,
    sudo: Sudo = False,
    gateway: Gateway = None,
    group: Group = None,
    instance: Instance = None,
) -> None:
    """Recover the cluster. Run it again to resume."""
    if dry_run and plan_file is not None:
        raise UsageError(_("--dry-run prints the current plan, so it takes no --plan"), hint=_("leave one of them out"))
    source = ClusterSource(
        origin=origin or "", cluster=cluster, sudo=sudo, gateway=gateway, group=group, key=key, instance=instance
    )
    if origin is None and source.option_arguments:
        raise UsageError(
            _("{option} goes with --from", option=source.option_arguments[0]),
            hint=_("without --from, hosts.toml has the settings: see hosts.example.toml"),
        )
    saved_plan = _read_saved_plan(plan_file) if plan_file else None
    if saved_plan is not None:
        if method == "auto":
            method = saved_plan.method or method  # the method is part of the confirmed plan
        writable_first = writable_first or saved_plan.writable_first
    options = build_recover_options(
        dead,
        survivor,
        work_dir,
        method,
        writable_first=writable_first,
        keep_revision=keep_revision,
        base=base,
        accept_damage=accept_damage,
        like=like,
        image=image,
        bump_revision=bump_revision,
    )
    has_inventory = origin is None or settings.connection is not None  # a command that starts over has written it
    with (
        nullcontext()
        if has_inventory
        else reuse_or_write_inventory(replace(source, key=resolve_key_file(key))) as written
    ):
        if dry_run:
            _make_and_print_plan(options, written=written)
        else:
            _recover_and_print_report(options, saved_plan, yes, patroni_primary or (), written)


def _read_saved_plan(path: Path) -> SavedPlan:
    return read_plan(path)


def _recover_and_print_report(
    options: RecoverOptions,
    saved_plan: SavedPlan | None,
    yes: str | None,
    primaries: Sequence[str],
    written: WrittenInventory | None,
) -> None:
    with open_fleet_with_cache(written) as (fleet, transport, cache):
        env = build_recover_environment(fleet, transport, yes, cache=cache, primaries=primaries)
        is_attended = yes is None and saved_plan is None and not settings.json and sys.stdin.isatty()
        report = recover_interactively(env, options) if is_attended else flow.recover(env, options, agreed=saved_plan)
    if settings.json:
        print_json(report_document(report), report.next_steps)
    else:
        print_recovery_report(settings.out, report, verbose=settings.verbose)
    raise typer.Exit(report.exit_code)


@app.command()
def verify() -> None:
    """Check that the cluster is healthy and has no harmful leftovers (read only). Exit code 0, or diagnose's."""
    with open_fleet() as (fleet, transport):
        survey, options = survey_for_recovery(fleet, transport, RecoverOptions())
        conclusion = check_and_conclude(survey, _diagnose_and_ask_password(survey, options), transport, options)
    if settings.json:
        rest = {"cluster": fleet.cluster, "verdict": conclusion.verdict.value, "missing": list(conclusion.missing)}
        advice = decide_next_steps(survey, conclusion.diagnosis)
        print_json(
            verification_document(conclusion.verification)
            | rest
            | {"next": describe_next(conclusion.diagnosis, advice)},
            advice,
        )
    else:
        print_verified_cluster(settings.out, survey, conclusion, verbose=settings.verbose)
    raise typer.Exit(conclusion.exit_code)


@app.command()
def step(
    task: Annotated[
        str, typer.Argument(metavar="TASK", help=_("fence, keep-data, reset, start, member-add, join or promote."))
    ],
    host: Annotated[str | None, typer.Option("--host", metavar="NAME", help=_("Only on this host."))] = None,
    dead: Dead = None,
    survivor: Survivor = None,
    yes: Yes = None,
    patroni_primary: PatroniPrimary = None,
) -> None:
    """Run one kind of step, as the `fab` tasks do."""
    result_text = ""
    is_last = False
    done: list[str] = []

    def confirm(survey: Survey, diagnosis: Diagnosis, plan: Plan) -> None:
        nonlocal result_text, is_last
        settings.waits.undoable = plan.undoable
        chosen, __ = find_ready_task_steps(plan, task, host)
        result_text = describe_next_command(plan, chosen, settings.fab_options or ())
        is_last = does_task_complete_plan(plan, chosen)
        if not chosen:
            return
        done[:] = list_step_nodes(chosen)
        title = _(
            "fab {task}, of run {run}: {verdict}",
            task=task,
            run=plan.run,
            verdict=code_to_message(diagnosis.verdict.value),
        )
        if settings.verbose:
            print_stages(settings.err, [Stage(task, title, (chosen,))], steps=False, commands_of=survey.fleet)
        else:  # each step is printed as it ends
            print_wrapped(settings.err, title, style="bold")
        adds_voter = any(isinstance(step, AddMember) and not step.learner for step in chosen)
        if adds_voter and len(survey.healthy_nodes) == 1:
            print_message(
                _(
                    "The cluster takes no writes from now until `{join}` has started the new voter.",
                    join=FabTask(("join",)),
                )
            )
        cluster, answer = survey.fleet.cluster, yes
        if not single_step.was_plan_confirmed_earlier(plan):
            print_summary(settings.err, survey, diagnosis, plan)
            require_named_primaries(plan.leased, patroni_primary or (), cluster, yes)
        elif yes is None:
            answer = cluster
        require_confirmation(cluster, answer)

    def build_environment(command: str) -> RecoverEnvironment:
        return build_recover_environment(fleet, transport, yes, command, ReadCache(bookmarks=settings.bookmarks))

    with open_fleet() as (fleet, transport), _rewrite_hints_for_fab(task, survivor):
        with_words = replace(build_environment(task), confirm=confirm)
        options = build_recover_options(dead, survivor, method="reset")
        outcomes = single_step.run_task_steps(with_words, options, task, host)
        report = None
        if is_last and not settings.dry_run:
            report, result_text = _finish_run(build_environment(f"fab {task}"), options)
    _print_task_result(task, done, outcomes, result_text, report)
    # Missing hosts must not end the runbook's block. `verify` has the exit code for them.
    if report is not None and report.exit_code != Degraded.code:
        raise typer.Exit(report.exit_code)


def _finish_run(env: RecoverEnvironment, options: RecoverOptions) -> tuple[RecoveryReport | None, str]:
    """Finish the run after its last step. Return the report, or None if steps remain after all, and what comes next."""
    result = finish_run(env, options)
    if isinstance(result, Plan):
        return None, describe_next_command(result, (), settings.fab_options or ())
    return result, ""


def _print_task_result(
    task: str, hosts: Sequence[str], outcomes: Sequence[StepResult], following: str, report: RecoveryReport | None
) -> None:
    if settings.json:
        steps = [step_result_document(outcome) for outcome in outcomes]
        finished = {} if report is None else {"report": report_document(report)}
        text = _("next: {command}", command=following) if following else _("the run is finished")
        advice = as_advice(following) if report is None else report.next_steps
        print_json({"schema": 1, "task": task, "steps": steps, "next": text, **finished}, advice)
        return
    result = (
        _("{task}: done on {hosts}", task=task, hosts=", ".join(hosts)) if hosts else _("{task}: not needed", task=task)
    )
    if not following:
        result = join_text("; ", [result, _("the run is finished")])
    print_ending(settings.out, Ending(cause=result, advice=as_advice(following)))
    if report is not None:
        print_recovery_report(settings.out, report, verbose=settings.verbose)
