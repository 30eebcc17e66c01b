"""Plan the rest of a recovery in which hosts have failed."""

from collections.abc import Callable, Collection
from dataclasses import dataclass, field, replace

from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.diagnosis.result import Diagnosis
from fleetrecover.errors import Refused, Undetermined
from fleetrecover.facts import Survey
from fleetrecover.flows.leave_out import LeftOut, is_failure_resolved, regroup_errors_by_causing_host
from fleetrecover.flows.recovery.observe import RecoverEnvironment, survey_and_plan
from fleetrecover.flows.session import generate_run_id
from fleetrecover.planning.failed_hosts import (
    Attempt,
    Done,
    Failures,
    Guard,
    find_hosts_at_fault,
    find_reason_not_to_continue,
    hosts_started_after_fence,
    hosts_with_lost_entries,
)
from fleetrecover.planning.plan import Plan, RevisionAction, RevisionChange
from fleetrecover.records.results import StepResult

_Following = tuple[Attempt, RecoverOptions]
"""The plan with which a run continues, and the options for the plans after it."""


def with_confirmed_choices(options: RecoverOptions, plan: Plan) -> RecoverOptions:
    """Return the options with which a new plan keeps the remedy and the bump of this one, and leaves the same hosts out.

    The fence can hide an obstacle: once etcd is stopped, a port that a firewall rejects answers like any other.
    """
    bump = plan.revision.bump if plan.revision is not None else 0
    left_out = tuple((name, plan.left_out[name]) for name in plan.hosts_unable_to_join)
    return replace(options, confirmed_remedy=plan.remedy, confirmed_bump=bump, confirmed_left_out=left_out)


@dataclass
class Replanner:
    """Plans without the hosts that a run has left out. `outcomes` are the run's steps so far."""

    env: RecoverEnvironment
    left_out: LeftOut
    outcomes: list[StepResult]
    confirm_replacement: Callable[[Survey, Diagnosis, Plan], None]
    _retried: set[str] = field(default_factory=set)

    def plan_after_failures(self, current: Attempt, options: RecoverOptions, failures: Failures) -> _Following | None:
        """Return the plan with which the run continues after these failures; None if it must not do so unasked."""
        latest_survey, own = self.left_out.survey_all_hosts(), regroup_errors_by_causing_host(failures)
        # A start has no survivor, so members that run and elect nobody are all alike.
        if current.plan.remedy is Remedy.START:
            own = {name: error for name, error in own.items() if not latest_survey.node(name).running_containers}
        failed = find_hosts_at_fault(current.survey, current.plan.steps, latest_survey, own)

        # A new plan fixes some failures. A stopped member shows only at its start that it lacks entries.
        suspects = failed or own
        forgetful = hosts_with_lost_entries(latest_survey, suspects)
        failed_steps = {(each.step, each.node) for each in self.outcomes if not each.ok}
        restarted = hosts_started_after_fence(latest_survey, suspects, failed_steps)
        is_curable = all(
            name in forgetful | restarted or is_failure_resolved(latest_survey, name, error)
            for name, error in suspects.items()
        )
        if suspects and is_curable and self._retried.isdisjoint(suspects):
            self._retried.update(suspects)
            following = self._plan_without_failed_hosts(
                current, replace(options, forgetful=options.forgetful | forgetful), latest_survey, {}
            )
            if following is not None or not restarted:
                return following
        if not failed or not self._may_continue_without(current, latest_survey, failed):
            return None
        return self._plan_without_failed_hosts(
            current, options, self.left_out.stop_etcd_on_failed_hosts(latest_survey, failed, current.plan.run), failed
        )

    def _plan_without_failed_hosts(
        self, current: Attempt, options: RecoverOptions, latest_survey: Survey, failed: Failures
    ) -> _Following | None:
        """Plan as `recover --dead` would for the `failed` hosts, and leave them out if that is safe."""
        if not self._may_continue_without(current, latest_survey, failed):  # the stop may have failed on one of them
            return None
        applied, is_rebuilding = current.plan, current.is_rebuilding(latest_survey)
        options = _options_after_failures(applied, options, failed, is_rebuilding=is_rebuilding)
        try:
            if is_rebuilding:
                survey, diagnosis, plan = self.survey_and_replan(
                    with_confirmed_choices(options, applied), applied.run, failed
                )
            else:
                survey, diagnosis, plan = self.survey_and_replan(options, generate_run_id(latest_survey), failed)
        except (Undetermined, Refused) as refusal:
            self.left_out.record_why_run_stops(failed, refusal.ending.problem)
            return None
        # Without a plan, the failed host was the only one with work left, and is no member.
        plan = plan or replace(applied, remedy=Remedy.FINISH, stages=(), closing=None)
        fresh = Attempt(survey, diagnosis, plan, is_fenced=is_rebuilding and current.is_fenced)
        if not current.preserves_every_write(latest_survey, fresh):
            self.left_out.record_why_run_stops(failed, Guard.WRITES.value)
            return None
        if applied.remedy is plan.remedy is Remedy.REPAIR and set(plan.joins) - set(applied.joins):
            self.confirm_replacement(survey, diagnosis, plan)
        if failed:
            self.left_out.add_failed_hosts(latest_survey, failed, applied.run)
        if plan.run != applied.run and plan.remedy is Remedy.RESET:
            self.left_out.later_runs.append(plan)
        return fresh, options

    def _may_continue_without(self, current: Attempt, latest_survey: Survey, failed: Failures) -> bool:
        hosts = {*self.left_out.errors, *failed}
        guard = find_reason_not_to_continue(
            current.assess_stakes(latest_survey, hosts, self._completed_steps()), latest_survey, hosts
        )
        if guard is not None:
            self.left_out.record_why_run_stops(failed, guard.value)
        return guard is None

    def are_hosts_expendable(self, current: Attempt, lost: Collection[str]) -> bool:
        """Return whether the run could probably continue without these hosts. `plan_after_failures` decides that."""
        return (
            find_reason_not_to_continue(current.predict_stakes(self._completed_steps()), current.survey, lost, lost)
            is None
        )

    def _completed_steps(self) -> Done:
        return {(each.step, each.node) for each in self.outcomes if each.ok}

    def survey_and_replan(
        self, options: RecoverOptions, run: str, failed: Failures
    ) -> tuple[Survey, Diagnosis, Plan | None]:
        """Survey and plan without the hosts that are left out, and without the `failed` ones."""
        env = self.env
        if failed or self.left_out.errors:
            env = replace(env, transport=self.left_out.transport_without_failed(failed))
        return survey_and_plan(env, self.left_out.options_with_failed_hosts(options, failed), run=run)


def _options_after_failures(
    applied: Plan, options: RecoverOptions, failed: Failures, *, is_rebuilding: bool
) -> RecoverOptions:
    """Return the options for the plan that follows one in which hosts have failed."""
    if options.survivor in failed:
        options = replace(options, survivor=None)
    if is_rebuilding and applied.method is not None:
        options = replace(options, method=applied.method.name)
    # No plan that is accepted here loses a write, so only the confirmed one may raise the revision.
    if not is_rebuilding or applied.revision == RevisionChange(RevisionAction.NONE):
        options = replace(options, is_lossless=True, bump=0)
    return options
