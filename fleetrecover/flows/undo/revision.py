"""Raise the revision of the data that an undo has put back, with a recovery that reseeds the cluster from it."""

from dataclasses import replace

from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.cluster.runs import Run
from fleetrecover.diagnosis.result import Diagnosis
from fleetrecover.diagnosis.verification import Verification
from fleetrecover.endings.run_advice import failed_checks_detail_and_advice
from fleetrecover.errors import CheckFailed, Refused, StoppedPartWay
from fleetrecover.facts import RESEED
from fleetrecover.flows.recovery.observe import RecoverEnvironment, survey_and_plan
from fleetrecover.flows.recovery.run import RecoveryRun
from fleetrecover.flows.session import RunHandle
from fleetrecover.language import _
from fleetrecover.planning.plan import Plan
from fleetrecover.records.results import StepResult
from fleetrecover.util.text import join_host_messages


def raise_revision_for_undo(
    env: RecoverEnvironment, run: str, handle: RunHandle, outcomes: list[StepResult]
) -> Verification | None:
    """Start or resume the recovery for the undo of `run`, add its steps to `outcomes`, and return its checks.

    Raises Refused, Undetermined or InputError if it cannot be planned, and StoppedPartWay or CheckFailed if it fails.
    """
    # The members could simply be started, so the rebuild and the bump have to be asked for. The plan chooses the amount.
    options = RecoverOptions(method=RESEED, confirmed_remedy=Remedy.RESET, confirmed_bump=1, undoes=run)
    survey, diagnosis, plan = survey_and_plan(env, options)
    if plan is not None and plan.joins:  # an undo adds no member
        hosts = tuple(host for host in env.fleet.hosts if host.name not in plan.joins)
        env = replace(env, fleet=replace(env.fleet, hosts=hosts))
        survey, diagnosis, plan = survey_and_plan(env, options)
    if plan is None or not plan.resumed:
        plan = _require_lossless_reseed(diagnosis, plan)
    # `exact` keeps a host that fails from being removed from the cluster.
    report = RecoveryRun(env, options, handle, outcomes, exact=True).execute(survey, diagnosis, plan)
    if report.outcome == "check-failed" and report.verification is not None:
        details, hint = failed_checks_detail_and_advice(report.verification.checks)
        raise CheckFailed(details, hint=hint)
    if report.outcome != "recovered":
        raise StoppedPartWay(join_host_messages(report.left_out)).record_failures(report.failures)
    return report.verification


def _require_lossless_reseed(diagnosis: Diagnosis, plan: Plan | None) -> Plan:
    """Return the plan if it keeps every member, and every write that starting the old data would keep. Raises Refused."""
    if plan is None or plan.remedy is not Remedy.RESET:
        raise Refused(_("the old data is already being served"))
    if plan.left_out:
        raise Refused(join_host_messages(plan.left_out))
    if diagnosis.choice is None or diagnosis.choice.loses or plan.given_up or plan.joins:
        raise Refused(_("a rebuild would give up a member's data"))
    return plan


def may_have_served(raising: Run) -> bool:
    """Return whether the recovery has started a member on its data, so that rolling it back could lose a write."""
    for node, run_dir in raising.dirs:
        has_new_data = (run_dir.original or run_dir.no_data) and node.has_member_data
        if has_new_data and any(each.name_before_backup is None and not each.is_isolated for each in node.containers):
            return True
    return False
