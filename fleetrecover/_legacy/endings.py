"""Released functions that worded the end of a recovery and its advice. `planning.ending` does that now."""

from __future__ import annotations

from collections.abc import Sequence

from fleetrecover.cluster.lineage import BackupLead, compare_backups_with_cluster
from fleetrecover.cluster.members import ClusterMember
from fleetrecover.cluster.runs import closed_run_ids
from fleetrecover.commands.shell import join
from fleetrecover.errors import AGAIN, FleetRecoverError
from fleetrecover.facts import Survey
from fleetrecover.flows.session import Environment
from fleetrecover.language import _, format_text
from fleetrecover.planning.conclusion import Conclusion, reduced_cluster_advice
from fleetrecover.planning.ending import CLEAN_FINISHED, declare_dead_advice
from fleetrecover.planning.undo.clean import AcceptedLoss
from fleetrecover.survey.collect import take_survey
from fleetrecover.survey.kept_data import probe_run_backups


def go_on_or_back(hint: str | None, run: str, *, undoable: bool = True) -> str:
    """Return the hint on how to resume or undo a run that stopped part-way."""
    back = _("; `fleetrecover undo {run}` rolls the run back", run=run) if undoable else ""
    if hint:
        return _("{hint}; `recover` then resumes the run{returned}", hint=hint, returned=back)
    return AGAIN + back


def once_more(seen: Survey, members: Sequence[ClusterMember], dead: frozenset[str]) -> str:
    """Return the hint for a run that stopped part-way. `dead` are the hosts already declared dead."""
    return AGAIN + declare_dead_advice(seen, members, dead)


def rest_to_do(told: Conclusion, *, rke: bool = False, unable: str = "") -> str:
    """Describe what is left to do after a successful recovery, with the next command."""
    if unable:
        return unable
    if told.missing:
        return reduced_cluster_advice(told.missing, len(told.verification.members) + len(told.missing), rke=rke)
    return format_text("{}. {}", told.diagnosis.why, told.next)


def copy_files(paths: Sequence[str]) -> tuple[str, str]:
    """Return the two ends of a pipe that copies files to another host, with their owner and mode."""
    names = (path.lstrip("/") for path in paths)
    return join(("tar", "-C", "/", "-ch", *names)), "tar -C / --numeric-owner -xp"


def clean_backups_advice(leads: Sequence[BackupLead]) -> str:
    """Return the command that deletes the backups of the runs with these leads, and what it would lose."""
    most = max(leads, key=lambda lead: lead.count, default=BackupLead())
    loss = AcceptedLoss(most.count, unknown=any(lead.unknown or lead.v2_hosts for lead in leads))
    if not loss.cli_argument:
        return CLEAN_FINISHED
    command = f"fleetrecover clean --finished --accept-loss {loss.cli_argument}"
    if loss.unknown:
        return _("they may hold the last copy of some writes. To lose those: `{command}`", command=command)
    return _(
        "they hold {lead} that the cluster lacks. To lose those: `{command}`",
        lead=most.count_with_unit,
        command=command,
    )


def compare_backups_for_clean(
    env: Environment, first_survey: Survey, last_survey: Survey, *, survivor: str | None = None
) -> str:
    """Compare the backups with the cluster as `clean` will, and return the command that it will accept."""
    try:
        survey = take_survey(env.fleet, env.transport)
        runs = closed_run_ids(survey)
        for run in runs:
            survey = probe_run_backups(survey, env.transport, run)
    except FleetRecoverError as error:
        return _("they could not be compared with the cluster: {problem}", problem=error.problem)
    return clean_backups_advice([compare_backups_with_cluster(survey, run) for run in runs])
