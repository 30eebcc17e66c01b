"""The ending of a command that has raised an error."""

from dataclasses import replace

from fleetrecover.endings.conclusion import Diagnosed, drop_recover_promises
from fleetrecover.endings.triage import Ending, end_with_diagnosis
from fleetrecover.errors import Degraded, FleetRecoverError
from fleetrecover.inventory.comments import describe_commented_hosts
from fleetrecover.language import _, format_text
from fleetrecover.next_steps import as_advice


def end_with_error(error: FleetRecoverError, *, verbose: bool = False, with_findings: bool = True) -> Ending:
    """Return the ending of an error. A recovery that has ended without a plan ends as `diagnose` does, without the table."""
    if with_findings and isinstance(error.ending.diagnosed, Diagnosed):
        ending = _end_without_plan(error, error.ending.diagnosed, verbose=verbose)
    else:
        ending = Ending(
            cause=error.message if verbose else error.ending.brief or error.message, advice=error.ending.advice
        )
    return replace(ending, cause=format_text("fleetrecover: {}", ending.cause))


def _end_without_plan(error: FleetRecoverError, diagnosed: Diagnosed, *, verbose: bool) -> Ending:
    ending = end_with_diagnosis(diagnosed.survey, drop_recover_promises(diagnosed.diagnosis), verbose=verbose)
    advice = ending.advice
    cause = _("{message}; nothing was changed", message=ending.cause)
    if isinstance(error, Degraded):
        cause = _("the cluster has quorum, but is degraded ({cause}); nothing was done", cause=ending.cause)
        advice += as_advice(describe_commented_hosts(diagnosed.survey.fleet)).postponed()
    return replace(ending, cause=cause if ending.cause and not verbose else error.message, advice=advice)
