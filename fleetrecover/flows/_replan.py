"""Plan the rest of a recovery in which hosts have failed."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field, replace

from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.diagnosis.result import Diagnosis
from fleetrecover.errors import Refused, Undetermined
from fleetrecover.facts import RESEED, Survey
from fleetrecover.flows._leave_out import LeftOut, has_passed, own_errors
from fleetrecover.flows.observe import RecoverEnvironment, look
from fleetrecover.flows.session import new_run
from fleetrecover.planning._failed_hosts import (
    Attempt,
    Failures,
    can_do_without,
    could_form_quorum,
    failed_hosts,
    forgetful_hosts,
    writable_members,
)
from fleetrecover.planning.plan import Plan, RevisionAction, RevisionChange
from fleetrecover.records.results import StepResult
from fleetrecover.steps import Adopt, AdoptSeed, KeepData

Following = tuple[Attempt, RecoverOptions]
"""The plan with which a run continues, and the options for the plans after it."""


def as_confirmed(options: RecoverOptions, plan: Plan) -> RecoverOptions:
    """Return the options with which a new plan keeps the remedy and the bump of this one."""
    bump = plan.revision.bump if plan.revision is not None else 0
    return replace(options, confirmed_remedy=plan.remedy, confirmed_bump=bump)


@dataclass
class Replanner:
    """Plans without the hosts that a run has left out. `outcomes` are the run's steps so far."""

    env: RecoverEnvironment
    left_out: LeftOut
    outcomes: list[StepResult]
    confirm_replacement: Callable[[Survey, Diagnosis, Plan], None]
    later_runs: list[str] = field(default_factory=list)  # those that have rebuilt the cluster again, after a failure
    _retried: set[str] = field(default_factory=set)

    def plan_after(self, current: Attempt, options: RecoverOptions, failures: Failures) -> Following | None:
        """Return the plan with which the run continues after these failures; None if it must not do so unasked."""
        seen, own = self.left_out.survey(), own_errors(failures)
        # A start has no survivor, so members that run and elect nobody are all alike.
        if current.plan.remedy is Remedy.START:
            own = {name: error for name, error in own.items() if not seen.node(name).up}
        failed = failed_hosts(current.survey, current.plan.steps, seen, own)

        # A new plan cures some failures. A stopped member shows only at its start that it lacks entries.
        suspects = failed or own
        forgetful = forgetful_hosts(seen, suspects)
        is_curable = all(name in forgetful or has_passed(seen, name, error) for name, error in suspects.items())
        if suspects and is_curable and self._retried.isdisjoint(suspects):
            self._retried.update(suspects)
            options = replace(options, forgetful=options.forgetful | forgetful)
            return self._plan_without(current, options, seen, {})

        # Only a reseed that has installed its data has other members with the survivor's.
        has_copies = (
            current.plan.method is not None and current.plan.method.name == RESEED and not current.is_rebuilding(seen)
        )
        needs_survivor = current.survivor in failed and not has_copies and not writable_members(seen)
        if not failed or needs_survivor or not self._is_only_cluster(current, seen, failed):
            return None
        return self._plan_without(current, options, self.left_out.stop(seen, failed, current.plan.run), failed)

    def _plan_without(
        self, current: Attempt, options: RecoverOptions, seen: Survey, failed: Failures
    ) -> Following | None:
        """Plan as `recover --dead` would for the `failed` hosts, and leave them out if that is safe."""
        applied = current.plan
        is_rebuilding = current.is_rebuilding(seen)
        if options.survivor in failed:
            options = replace(options, survivor=None)
        if is_rebuilding and applied.method is not None:
            options = replace(options, method=applied.method.name)
        # No plan that is accepted here loses a write, so only the confirmed one may raise the revision.
        if not is_rebuilding or applied.revision == RevisionChange(RevisionAction.NONE):
            options = replace(options, is_lossless=True, bump=0)
        self.env.memory.along = ()
        try:
            if is_rebuilding:
                survey, diagnosis, plan = self.look(as_confirmed(options, applied), applied.run, failed)
            else:
                survey, diagnosis, plan = self.look(options, new_run(seen), failed)
        except (Undetermined, Refused):
            return None  # the ending reports the failures
        # Without a plan, the failed host was the only one with work left, and is no member.
        plan = plan or replace(applied, remedy=Remedy.FINISH, stages=(), closing=None)
        fresh = Attempt(survey, diagnosis, plan, is_fenced=is_rebuilding and current.is_fenced)
        if not self._is_only_cluster(current, seen, failed) or not current.keeps_every_write(seen, fresh):
            return None
        if applied.remedy is plan.remedy is Remedy.REPAIR and set(plan.joins) - set(applied.joins):
            self.confirm_replacement(survey, diagnosis, plan)
        if failed:
            self.left_out.add(seen, failed, applied.run)
        if plan.run != applied.run and plan.remedy is Remedy.RESET:
            self.later_runs.append(plan.run)
        return fresh, options

    def _is_only_cluster(self, current: Attempt, seen: Survey, failed: Failures) -> bool:
        """Return whether members remain beside the failed hosts, and the absent hosts cannot form a second cluster."""
        moved = {each.node for each in self.outcomes if each.ok and each.step == KeepData.__name__}
        return can_do_without(seen, {*self.left_out.errors, *failed}) and not current.could_serve_elsewhere(seen, moved)

    def look(self, options: RecoverOptions, run: str, failed: Failures) -> tuple[Survey, Diagnosis, Plan | None]:
        """Survey and plan without the hosts that are left out, and without the `failed` ones."""
        env = self.env
        if failed or self.left_out.errors:
            env = replace(env, transport=self.left_out.transport(failed))
        return look(env, self.left_out.options(options, failed), run=run)

    def is_expendable(self, current: Attempt, host: str) -> bool:
        """Return whether the run could probably continue without the host. `plan_after` decides that."""
        if host == current.survivor:
            return False
        if current.survivor is None:
            return any(node.name != host for node in current.survey.healthy)
        installs = any(isinstance(step, Adopt | AdoptSeed) for step in current.plan.steps)
        if not installs or any(each.ok and each.step in (Adopt.__name__, AdoptSeed.__name__) for each in self.outcomes):
            return True  # the old members no longer count
        present = [node.name for node in current.survey.nodes if node.accessible and node.name != host]
        return not could_form_quorum(current.diagnosis.seats, present)
