"""What a recovery and a restore read for their last screen, once etcd is verified: Kubernetes, and the backups."""

from __future__ import annotations

from collections.abc import Callable

from fleetrecover.cluster.lineage import ahead_of_serving, backups_of
from fleetrecover.cluster.replica import Replica
from fleetrecover.cluster.runs import closed_runs, runs_of
from fleetrecover.diagnosis.kubernetes import KubernetesHealth, judge_kubernetes
from fleetrecover.errors import FleetRecoverError
from fleetrecover.facts import NodeFacts, Survey
from fleetrecover.flows.session import Environment
from fleetrecover.language import _
from fleetrecover.planning.ending import CLEAN_FINISHED, cleaning_advice
from fleetrecover.survey.collect import take_survey
from fleetrecover.survey.kept_data import look_at_kept
from fleetrecover.survey.kubernetes import await_servers, query_control_plane


def check_kubernetes(env: Environment, last: Survey, clock: Callable[[], float]) -> KubernetesHealth:
    """Wait for the API servers that come back with their etcd, and judge all of them."""
    in_time = await_servers(last, env.transport, env.sleep, clock)
    return judge_kubernetes(last, query_control_plane(last, env.transport), just_recovered=in_time)


def check_backups(env: Environment, first: Survey, last: Survey, *, survivor: str | None = None) -> str:
    """Compare the backups with the cluster as `clean` will, and return the command that it will accept.

    `first` shows the hosts before any data was moved. After an ordinary recovery nothing is read, because the only backup
    with data is that of the `survivor`, whose every write the cluster has.
    """
    is_ordinary = all(_has_nothing_to_lose(node, survivor) for node in first.nodes)
    if is_ordinary or not any(backups_of(last, run.id) for run in runs_of(last)):
        return CLEAN_FINISHED
    try:
        survey = take_survey(env.fleet, env.transport)
        runs = closed_runs(survey)
        for run in runs:
            survey = look_at_kept(survey, env.transport, run)
    except FleetRecoverError as error:  # the run has succeeded all the same
        return _("they could not be compared with the cluster: {problem}", problem=error.problem)
    return cleaning_advice([ahead_of_serving(survey, run) for run in runs])


def _has_nothing_to_lose(node: NodeFacts, survivor: str | None) -> bool:
    if any(run_dir.moved or run_dir.discarded or run_dir.withdrawn for run_dir in node.keeps):
        return False
    if node.name == survivor:
        return not node.damage and not node.database_doubt and node.pair is None
    return not node.has_member or Replica.of(node).is_empty
