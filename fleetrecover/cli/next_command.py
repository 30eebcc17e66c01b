"""`recover` on a terminal: if its only suggested command overwrites no client's write, it runs that command.

The command runs over the open connections, and shows and confirms its own plan.
"""

from dataclasses import replace
from functools import partial

import typer

from fleetrecover.cli.context import confirm_on_terminal, print_message, settings
from fleetrecover.cli.questions import describe_wrong_host_list
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.diagnosis.result import Diagnosis
from fleetrecover.diagnosis.suggestions import suggested_commands
from fleetrecover.endings.triage import Ending
from fleetrecover.errors import (
    Continuation,
    Degraded,
    Held,
    InputError,
    NotConfirmed,
    Refused,
    RemoteError,
    Undetermined,
)
from fleetrecover.facts import Survey
from fleetrecover.flows.recovery.flow import recover
from fleetrecover.flows.recovery.observe import Confirm, RecoverEnvironment
from fleetrecover.language import RECOVER, Rerun, _, ngettext
from fleetrecover.model import Fleet, Host
from fleetrecover.next_steps import NO_ADVICE
from fleetrecover.planning.left_out import second_cluster_note
from fleetrecover.planning.plan import Plan
from fleetrecover.records.results import RecoveryReport
from fleetrecover.report.console import print_recovery_report
from fleetrecover.report.ending import print_ending
from fleetrecover.util.signals import heed_signals


def recover_interactively(env: RecoverEnvironment, options: RecoverOptions) -> RecoveryReport:
    """Recover, and return the report to print. Raises typer.Exit if another command has printed the result."""
    if settings.invoke is not None:
        env = replace(env, confirm=partial(_confirm_with_undelete, env.confirm))
    report = _recover_or_run_suggestion(env, options)
    undeletes = [each for each in suggested_commands(report.next) if each.arguments[0] == "undelete"]
    if len(undeletes) == 1 and report.losses is not None and report.losses.backed_up and settings.invoke:
        raise typer.Exit(_run_undelete_after_repair(report, undeletes[0]))
    return report


def _recover_or_run_suggestion(env: RecoverEnvironment, options: RecoverOptions) -> RecoveryReport:
    try:
        return recover(env, options)
    except (Degraded, Refused, Undetermined) as error:
        refusal = error
    continuation = refusal.ending.continuation
    if continuation is None or (settings.invoke is None and continuation.command.arguments[0] != "recover"):
        raise refusal
    command = continuation.command
    only_declares_dead = command.arguments == RECOVER.arguments
    if not only_declares_dead:
        print_message(_("{sentence}.", sentence=refusal.ending.problem))
    if continuation.silent:
        if not _ask_whether_dead(env.fleet, continuation, is_available=isinstance(refusal, Degraded)):
            raise refusal
        env = replace(env, confirm=partial(_confirm_without_repeat_warning, env.confirm))
    if not only_declares_dead:
        settings.goes_on_from = refusal
    try:
        if command.arguments[0] != "recover":
            raise typer.Exit(_run_suggested_command(command))
        if not only_declares_dead:
            _announce_command(command)
        # The same environment keeps what the first survey has read.
        dead, survivor = options.dead | set(command.dead), command.survivor or options.survivor
        return _recover_or_run_suggestion(env, replace(options, dead=dead, survivor=survivor))
    except NotConfirmed as cancelled:
        cancelled.ending.advice = refusal.ending.advice
        # Exit code 12 would say that voters are unaccounted for, after the operator has declared them dead.
        if not (only_declares_dead and isinstance(refusal, Undetermined)):
            cancelled.code = refusal.code
        raise
    finally:
        settings.goes_on_from = None


def _run_undelete_after_repair(repair: RecoveryReport, undelete: Rerun) -> int:
    """Print a repair's result, run its `undelete`, and print what is then left to do. Return the exit code."""
    print_recovery_report(settings.out, replace(repair, next_steps=NO_ADVICE), verbose=settings.verbose)
    code, left = 0, repair.next_steps
    try:
        code, left = _run_suggested_command(undelete), repair.after_undelete
    except NotConfirmed:
        print_message(_("No key was brought back."))
    except (Held, InputError, Refused, RemoteError, Undetermined) as refusal:
        # Its exit code would say that nothing was changed, although the repair has run.
        print_message(_("No key was brought back: {problem}", problem=refusal.ending.problem))
    finally:
        print_ending(settings.out, Ending(cause="", advice=left))
    return code or repair.exit_code


def _run_suggested_command(command: Rerun) -> int:
    assert settings.invoke is not None
    _announce_command(command)
    settings.waits.forget_run()
    heed_signals()
    return settings.invoke(command.all_arguments)


def _announce_command(command: Rerun) -> None:
    print_message(_("Continuing with: `{command}`", command=command))


def _ask_whether_dead(fleet: Fleet, continuation: Continuation, *, is_available: bool) -> bool:
    """Ask whether the silent hosts are dead. Only all their names are a yes."""
    for reason in continuation.reasons:
        print_message(reason)
    if is_available:
        print_message(
            _("The cluster is available. A host that you declare dead is removed from it. Press Enter to keep it.")
        )
    else:
        print_message(_("If etcd runs there now or later, it can form a second cluster."))
    print_message(
        ngettext(
            "Make sure that {hosts} is off, and leave it off.",
            "Make sure that {hosts} are off, and leave them off.",
            len(continuation.silent),
            hosts=", ".join(continuation.silent),
        )
    )
    listed = {host.name: host for host in fleet.hosts}
    # A voter without a host goes by its address.
    hosts = [listed.get(name) or Host(name, name) for name in continuation.silent]
    question = _("Type their names to declare them dead: ")
    if not listed.keys() >= set(continuation.silent):
        question = _("Type their addresses to declare them dead: ")
    return confirm_on_terminal(question, partial(describe_wrong_host_list, hosts))


def _confirm_with_undelete(confirm: Confirm, survey: Survey, diagnosis: Diagnosis, plan: Plan) -> None:
    confirm(survey, diagnosis, replace(plan, runs_undelete=True))


def _confirm_without_repeat_warning(confirm: Confirm, survey: Survey, diagnosis: Diagnosis, plan: Plan) -> None:
    """Show the plan without the note on a second cluster, of which the question for the dead hosts has just warned."""
    note = second_cluster_note(plan.second_cluster)
    confirm(survey, diagnosis, replace(plan, notes=tuple(each for each in plan.notes if each != note)))
