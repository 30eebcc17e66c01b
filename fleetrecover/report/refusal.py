"""Print the error that ends a command."""

from __future__ import annotations

from dataclasses import replace

from rich.console import Console

from fleetrecover.endings.conclusion import Diagnosed, drop_recover_promises
from fleetrecover.endings.triage import Ending, end_with_advice, end_with_diagnosis
from fleetrecover.errors import Degraded, FleetRecoverError
from fleetrecover.inventory.comments import describe_commented_hosts
from fleetrecover.language import _, format_text
from fleetrecover.report.ending import print_ending


def print_error(out: Console, error: FleetRecoverError, *, verbose: bool = False, with_findings: bool = True) -> None:
    """Print an error and its hint. A recovery that has ended without a plan ends as `diagnose` does, without the table."""
    if with_findings and isinstance(error.diagnosed, Diagnosed):
        ending = _end_without_plan(error, error.diagnosed, verbose=verbose)
    else:
        ending = end_with_advice(error.message if verbose else error.brief or error.message, error.hint)
    print_ending(out, replace(ending, cause=format_text("fleetrecover: {}", ending.cause)))


def _end_without_plan(error: FleetRecoverError, diagnosed: Diagnosed, *, verbose: bool) -> Ending:
    ending = end_with_diagnosis(diagnosed.survey, drop_recover_promises(diagnosed.diagnosis), verbose=verbose)
    steps = (diagnosed.next_step,) if diagnosed.next_step else ending.steps
    cause = _("{message}; nothing was changed", message=ending.cause)
    if isinstance(error, Degraded):
        cause = _("the cluster has quorum, but is degraded ({cause}); nothing was done", cause=ending.cause)
        steps += tuple(filter(None, [describe_commented_hosts(diagnosed.survey.fleet)]))
    return replace(ending, cause=cause if ending.cause and not verbose else error.message, steps=steps)
