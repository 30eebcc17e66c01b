"""Checks that every plan must pass before it is shown or run."""

from collections.abc import Iterator, Sequence

from fleetrecover import steps as s
from fleetrecover.cluster.obstacles import cannot_write_run_files
from fleetrecover.cluster.options import Remedy
from fleetrecover.cluster.supervisors import find_supervised_instances
from fleetrecover.diagnosis.advice import format_stop_etcd_line, node_permission_advice
from fleetrecover.diagnosis.finding import Finding, Severity
from fleetrecover.diagnosis.rules.disks import (
    data_hidden_by_mount_findings,
    data_move_findings,
    data_user_finding,
    mounted_member_findings,
    work_dir_undo_findings,
)
from fleetrecover.diagnosis.rules.hosts import first_host_obstacle_finding
from fleetrecover.diagnosis.rules.instances import (
    DATA_UNWRITABLE,
    ambiguous_instance_findings,
    changed_kubelet_findings,
    data_inside_container_findings,
    data_permission_findings,
    taken_name_findings,
    unknown_data_dir_findings,
    wrapper_script_findings,
    wrong_runtime_findings,
)
from fleetrecover.diagnosis.rules.supervisors import other_etcd_unit_findings, stop_supervisor_finding
from fleetrecover.facts import RESET, NodeFacts, Survey
from fleetrecover.language import _
from fleetrecover.model import Fleet
from fleetrecover.next_steps import NextStep
from fleetrecover.planning.plan import Plan
from fleetrecover.planning.recovery.methods.registry import REGISTRY
from fleetrecover.planning.units import TOUCHING, find_unblocked_units
from fleetrecover.runtime import runtime_of
from fleetrecover.steps import (
    Join,
    StartNew,
    StartRebuilt,
)


def check_plan_invariants(fleet: Fleet, plan: Plan) -> None:
    """Check the invariants of a plan and of its method. Raises FleetRecoverError, which means a bug in a planner."""
    if plan.remedy is Remedy.RESET:
        REGISTRY[plan.method.name if plan.method is not None else RESET].check(plan, fleet)
    for step in plan.steps:
        # On a networked member, --force-new-cluster would drop every other member at each start.
        if isinstance(step, Join | StartRebuilt | StartNew):
            runtime_of(fleet, step.node).check_no_force(step.spec)


def blocking_finding(survey: Survey, steps: Sequence[s.Step]) -> Finding | None:
    """Return the first finding, in inventory order, that forbids these steps; None if there is none."""
    for node in survey.nodes:
        mine = [step for step in steps if step.node == node.name]
        if any(isinstance(step, (*TOUCHING, s.GiveNameBack)) for step in mine):
            for each in _forbidding_findings(survey, node, find_unblocked_units(survey, node, mine)):
                return each
        if mine:  # a run is recorded beside the data, even on a host whose etcd it leaves alone
            for each in (*unknown_data_dir_findings(survey, node), *_unwritable_data_findings(survey, node)):
                return each
    return foreseen_refusal_finding(survey, steps)


def foreseen_refusal_finding(survey: Survey, steps: Sequence[s.Step]) -> Finding | None:
    """Return the first finding for which the script of one of these steps would refuse or fail, after etcd has been stopped."""
    return next((each for step in steps for each in _step_refusal_findings(survey, step)), None)


def _step_refusal_findings(survey: Survey, step: s.Step) -> Iterator[Finding]:
    if isinstance(step, s.BackUpData | s.KeepElsewhere | s.PutDataBack):
        node = survey.node(step.node)
        if node.has_member_data or isinstance(step, s.PutDataBack):
            yield from data_move_findings(survey, node)
            yield from mounted_member_findings(node)
        if isinstance(step, s.PutDataBack):
            yield from work_dir_undo_findings(node, step.paths.run)
    elif isinstance(step, s.Fence | s.RemoveOurs):
        yield from changed_kubelet_findings(survey, survey.node(step.node))
    elif isinstance(step, s.StartOriginal | StartRebuilt | StartNew | Join | s.GiveNameBack | s.PutContainerBack):
        yield from taken_name_findings(survey, survey.node(step.node))


def _forbidding_findings(survey: Survey, node: NodeFacts, unblocked_units: frozenset[str]) -> Iterator[Finding]:
    """Yield the findings that forbid touching the node's etcd. `unblocked_units` could start it during the run."""
    yield from wrong_runtime_findings(survey, node)
    for container, manager in find_supervised_instances(node):
        if manager.starter is None or manager.starter.name in unblocked_units:
            yield stop_supervisor_finding(survey, node, container, manager)
    yield from (each for each in other_etcd_unit_findings(survey, node) if each.severity is Severity.ERROR)
    yield from ambiguous_instance_findings(survey, node)
    # The fence does not stop this etcd, and it could go on serving as the host's member even if the host is left out.
    yield from (data_user_finding(survey, node, user) for user in node.data_users if user.is_etcd)
    yield from data_permission_findings(survey, node)
    yield from data_inside_container_findings(survey, node)
    yield from data_hidden_by_mount_findings(survey, node)
    yield from wrapper_script_findings(survey, node)


def _unwritable_data_findings(survey: Survey, node: NodeFacts) -> Iterator[Finding]:
    data = node.data
    if cannot_write_run_files(node) and (found := first_host_obstacle_finding(survey, node)) is not None:
        if any(each.runs_or_autostarts for each in node.containers) and not node.is_healthy and len(survey.nodes) > 1:
            stop = format_stop_etcd_line(survey, node, for_good=True)
            without = _("To go on without {node}, run `{stop}` first", node=node.name, stop=stop)
            found = found.with_advice(found.next_steps, NextStep(without, is_alternative=True))
        yield found
    elif data is not None and data.unwritable:
        yield DATA_UNWRITABLE.build_finding(
            node.name, who=data.who, directory=data.unwritable, advice=_root_access_advice(node)
        )


def _root_access_advice(node: NodeFacts) -> str:
    return _(
        "{advice}. If root is denied too, the filesystem is mounted read-only", advice=node_permission_advice(node)
    )
