"""What a recovery and a restore read for their last screen, once etcd is verified: Kubernetes, schedules and backups."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

from fleetrecover.cluster.lineage import compare_backups_with_cluster, list_run_backups
from fleetrecover.cluster.replica import Replica
from fleetrecover.cluster.runs import closed_run_ids, list_runs
from fleetrecover.diagnosis.kubernetes import KubernetesHealth, check_api_servers
from fleetrecover.errors import FleetRecoverError
from fleetrecover.facts import NodeFacts, Survey
from fleetrecover.flows.session import Environment
from fleetrecover.language import _, format_text
from fleetrecover.planning.ending import CLEAN_FINISHED, clean_backups_advice
from fleetrecover.snapshots.schedule import OUTDATED, hosts_without_schedule, query_schedule_statuses
from fleetrecover.survey.collect import take_survey
from fleetrecover.survey.kept_data import probe_run_backups
from fleetrecover.survey.kubernetes import query_control_plane, wait_for_servers_ready


def await_and_check_kubernetes(env: Environment, last_survey: Survey, clock: Callable[[], float]) -> KubernetesHealth:
    """Wait for the API servers that come back with their etcd, and judge all of them."""
    in_time = wait_for_servers_ready(last_survey, env.transport, env.sleep, clock)
    return check_api_servers(last_survey, query_control_plane(last_survey, env.transport), just_recovered=in_time)


def query_missing_schedules(env: Environment, last_survey: Survey) -> str:
    """Return the command that gives new members the others' snapshot schedule, or makes it honour marks; else ""."""
    members = replace(env.fleet, hosts=tuple(node.host for node in last_survey.healthy_nodes))
    rows = query_schedule_statuses(members, env.transport, last_survey)
    lacking = hosts_without_schedule(rows)
    if any(row.other_etcd for row in rows):  # the command would refuse
        return ""
    if not lacking:
        outdated = [row.node for row in rows if row.installed and row.installed.ignores_marks]
        return format_text("{}: {}", ", ".join(outdated), OUTDATED) if outdated else ""
    return _(
        "The snapshot schedule is missing on {hosts}. To install it with the other members' options, run "
        "`fleetrecover snapshot schedule`",
        hosts=", ".join(lacking),
    )


def compare_backups_for_clean(
    env: Environment, first_survey: Survey, last_survey: Survey, *, survivor: str | None = None
) -> str:
    """Compare the backups with the cluster as `clean` will, and return the command that it will accept.

    `first_survey` shows the hosts before any data was moved. After an ordinary recovery nothing is read, because the only backup
    with data is that of the `survivor`, whose every write the cluster has.
    """
    is_ordinary = all(_has_no_unique_data(node, survivor) for node in first_survey.nodes)
    if is_ordinary or not any(list_run_backups(last_survey, run.id) for run in list_runs(last_survey)):
        return CLEAN_FINISHED
    try:
        survey = take_survey(env.fleet, env.transport)
        runs = closed_run_ids(survey)
        for run in runs:
            survey = probe_run_backups(survey, env.transport, run)
    except FleetRecoverError as error:  # the run has succeeded all the same
        return _("they could not be compared with the cluster: {problem}", problem=error.problem)
    return clean_backups_advice([compare_backups_with_cluster(survey, run) for run in runs])


def _has_no_unique_data(node: NodeFacts, survivor: str | None) -> bool:
    if any(run_dir.has_moved_data or run_dir.discarded or run_dir.withdrawn for run_dir in node.run_dirs):
        return False
    if node.name == survivor:
        return not node.damage and not node.database_doubt and node.pair is None
    return not node.has_member_data or Replica.from_node(node).is_empty
