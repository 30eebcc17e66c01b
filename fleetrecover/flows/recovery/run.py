"""Apply a confirmed recovery plan, repair what remains, and verify the result."""

from collections.abc import Callable, Collection, Sequence
from dataclasses import KW_ONLY, dataclass, field, replace
from functools import partial

from fleetrecover.apply.distributions import upload_missing_binaries
from fleetrecover.apply.driver import Driver, build_stage_failure_error
from fleetrecover.apply.handlers import RECOVER
from fleetrecover.apply.kubelets import restart_kubelets_meanwhile
from fleetrecover.apply.membership import STILL_FULL, remove_failed_learner
from fleetrecover.apply.start import failed_on_recreated_containers
from fleetrecover.checks.kubernetes import with_kubernetes_health
from fleetrecover.cluster.histories import SeenRevision
from fleetrecover.cluster.interrupted import mark_stale_runs_finished
from fleetrecover.cluster.members import live_members, voting_members
from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.cluster.replica import loss_of_replacing
from fleetrecover.diagnosis.finding import Finding
from fleetrecover.diagnosis.kubernetes import KubernetesHealth, delayed_components_advice
from fleetrecover.diagnosis.result import Diagnosis, Verdict
from fleetrecover.diagnosis.rules.callers import REJECTED_STRANGER
from fleetrecover.diagnosis.rules.symptoms import INCURABLE
from fleetrecover.diagnosis.verification import (
    Expectation,
    Verification,
    expect_hosts_as_members,
    highest_retained_revision,
)
from fleetrecover.endings.conclusion import Conclusion, Excluded, diagnose_and_verify, explain_excluded_hosts
from fleetrecover.endings.next import decide_next_steps
from fleetrecover.endings.run_advice import (
    CLEAN_FINISHED,
    drop_in_advice,
    finding_as_advice,
    installer_follow_up_advice,
    missing_hosts_advice,
    stopped_units_advice,
)
from fleetrecover.errors import (
    CommandFailed,
    FleetRecoverError,
    Refused,
    StoppedPartWay,
    Undetermined,
    Unreachable,
    strip_host_prefix,
)
from fleetrecover.facts import RESEED, NodeFacts, Proof, Survey, mark_permanent_containers
from fleetrecover.flows.last_checks import await_and_check_kubernetes
from fleetrecover.flows.leave_out import LeftOut, describe_continuation_run, journal_continuation_run
from fleetrecover.flows.losses import compute_survivor_choice_losses
from fleetrecover.flows.recovery.control_plane import ControlPlaneStarter
from fleetrecover.flows.recovery.observe import RecoverEnvironment
from fleetrecover.flows.recovery.replan import Replanner, with_confirmed_choices
from fleetrecover.flows.run_phases import (
    await_unhealthy_members,
    block_units_for_replanning,
    close_run,
    verify_until_settled,
)
from fleetrecover.flows.salvage import assemble_database_and_wal
from fleetrecover.flows.session import RunHandle
from fleetrecover.flows.verification import needs_full_final_survey, verify_cluster
from fleetrecover.kubernetes.losses import Losses
from fleetrecover.language import _
from fleetrecover.next_steps import Advice, as_advice
from fleetrecover.planning.failed_hosts import Attempt, Failures, Guard, writable_members
from fleetrecover.planning.kubelets import select_starts_beside_api_servers
from fleetrecover.planning.plan import Plan
from fleetrecover.planning.recovery.agreement import (
    require_plan_still_holds,
    require_side_still_empty,
    require_survivor_caught_up,
    split_stage_before_backup,
)
from fleetrecover.planning.recovery.alarms import defragment_stage, stale_clients_warning
from fleetrecover.planning.undo.planner import plan_restart_after_fence
from fleetrecover.records.results import RecoveryReport, StepResult
from fleetrecover.shell.codes import NO_SPACE
from fleetrecover.snapshots.marks import mark_snapshots_ahead_of_recovery
from fleetrecover.steps import (
    AddMember,
    AssemblePair,
    AwaitQuorum,
    Defragment,
    DisarmAlarm,
    FinishRun,
    FreeSpace,
    Stage,
    StageName,
    Step,
)
from fleetrecover.survey.collect import take_survey
from fleetrecover.survivor.choice import Choice
from fleetrecover.util.text import join_host_messages


def _fence_hosts_in_order(driver: Driver, fence: Stage, given_up: Sequence[str], serving_survivor: str | None) -> None:
    """Stop the side that is given up last. Otherwise a kept member could be elected there and overwrite its data.

    A survivor that still serves is stopped after the rest of its side, so that they commit nothing without it.
    """
    hosts = {step.node for step in fence.steps}
    turns = (
        (fence.title, hosts - {serving_survivor, *given_up}),
        (_("Stop the survivor"), hosts & {serving_survivor}),
        (_("Stop the side that is given up"), set(given_up)),
    )
    for title, stopping in turns:
        stage = fence.without_nodes(hosts - stopping)
        if stage is not None:
            driver.run_stage(replace(stage, title=title))


def _list_first_serving_hosts(plan: Plan, stage: Stage) -> set[str]:
    """Return the hosts whose members serve after the stage that has made the cluster writable."""
    voters = {name for step in stage.steps if isinstance(step, AwaitQuorum) for name in step.nodes}
    return voters or {step.node for step in stage.steps if step.node == plan.survivor}


@dataclass
class RecoveryRun:
    """A run in progress. It applies plans until the cluster is healthy or nothing more can be done."""

    env: RecoverEnvironment
    options: RecoverOptions
    handle: RunHandle
    outcomes: list[StepResult] = field(default_factory=list)
    failures: dict[str, FleetRecoverError] = field(default_factory=dict)
    writable: float | None = None  # when the cluster first accepted writes, by `env.clock`
    highest: SeenRevision | None = None  # the highest revision before any change
    method: str | None = None
    excluded: tuple[Excluded, ...] = ()
    second_cluster: tuple[str, ...] = ()  # as in the first plan, which still knows the old members
    warning: str = ""  # for the clients of members whose content is replaced
    losses: Losses | None = None  # of a replacement that was confirmed during the run
    _: KW_ONLY
    exact: bool = False  # it runs a saved plan, and never deviates from it

    def __post_init__(self) -> None:
        self._left_out = LeftOut(self.env, self._build_driver)
        self._replanner = Replanner(self.env, self._left_out, self.outcomes, self.confirm_replacement)
        self._control_plane = ControlPlaneStarter(self._build_driver)
        self._catching_up: set[str] = set()  # the hosts that may still be defragmented, as the confirmed plan says
        self._attempt: Attempt | None = None  # the current one
        self._confirmed: Attempt | None = None  # the first, as it was before any host failed

    def execute(self, survey: Survey, diagnosis: Diagnosis, plan: Plan) -> RecoveryReport:
        """Apply the confirmed plan, repair what remains, and verify the result. A host that fails is left out."""
        self.prepare_warning_and_binaries(survey, plan)
        self._catching_up = set(plan.catching_up)
        begun = self.env.clock()
        self.highest = highest_retained_revision(survey, diagnosis, self.options)
        causes = [finding for finding in diagnosis.findings if finding.code in INCURABLE and finding.waits]
        attempt = self._confirmed = Attempt(survey, diagnosis, plan)
        while True:
            try:
                report = self._apply_and_verify(attempt, begun)
                break
            except StoppedPartWay as error:
                # A survey during the run is undetermined if it has lost a voter.
                has_cause = error.ending.failures or isinstance(error.__cause__, Undetermined)
                following = self._plan_after_failures({**self.failures, **error.ending.failures}) if has_cause else None
                if following is None:
                    error.ending.guard = self._left_out.guard
                    raise
                attempt = following
        if causes and report.outcome == "recovered":
            report = _with_remaining_outage_causes(report, causes)
        if self.warning:
            report = replace(report, next_steps=as_advice(self.warning, report.next_steps))
        return report

    def _apply_and_verify(self, attempt: Attempt, begun: float) -> RecoveryReport:
        survey, plan = self._apply_plan_and_repairs(attempt)
        choice = self._confirmed.diagnosis.choice if self._confirmed is not None else None
        report = self.verify_close_and_report(survey, plan, choice, self.build_driver_for_plan(survey, plan), begun)

        # A member that was down could not be compared until now, and must not be left serving other content.
        if report.verification is not None and report.verification.outliers and not self.failures and not self.exact:
            survey, plan = self.replan_and_repair(plan)
            report = self.verify_close_and_report(survey, plan, choice, self.build_driver_for_plan(survey, plan), begun)
        return report

    def _apply_plan_and_repairs(self, attempt: Attempt) -> tuple[Survey, Plan]:
        """Apply a plan and the repair that it leaves. Return the last plan that was applied, with its survey."""
        self._attempt = attempt
        survey, diagnosis, plan, choice = attempt.survey, attempt.diagnosis, attempt.plan, attempt.diagnosis.choice

        if (cancel := plan.find_stage(StageName.CANCEL_UNDO)) is not None:
            self.failures.update(self.build_driver_for_plan(survey, plan).run_stage(cancel))
            plan = replace(plan, stages=tuple(stage for stage in plan.stages if stage is not cancel))

        # Containers and logs keep changing until etcd is stopped, so the plan is made again after each of these stages.
        if plan.find_stage(StageName.HOLD) is not None:
            survey, diagnosis, plan = self.block_units_and_replan(self.build_driver_for_plan(survey, plan), plan)
            choice = diagnosis.choice or choice
        fence = plan.find_stage(StageName.FENCE)
        if fence is not None:
            serving_survivor = next((node.name for node in survey.healthy_nodes if node.name == plan.survivor), None)
            self.fence_all_members(survey, plan, fence, serving_survivor)
            survey, diagnosis, plan = self.replan_after_fence(plan, choice)
            require_side_still_empty(attempt.survey, survey, attempt.plan.given_up)
            if serving_survivor is not None:
                require_survivor_caught_up(survey, serving_survivor, plan.given_up)
            choice = diagnosis.choice or choice
        self._attempt = Attempt(survey, replace(diagnosis, choice=choice), plan, is_fenced=True)

        if attempt is self._confirmed:
            self._confirmed, self.excluded = self._attempt, explain_excluded_hosts(survey, diagnosis, plan)
        self.method = self.method or (plan.method.name if plan.method else None)
        self.second_cluster = self.second_cluster or plan.second_cluster
        self.run_stages(self.build_driver_for_plan(survey, plan), plan)
        if self.needs_repair_afterwards(diagnosis, plan):
            survey, plan = self.replan_and_repair(plan)
        return self.retry_after_failures(survey, plan) if self.failures else (survey, plan)

    def prepare_warning_and_binaries(self, survey: Survey, plan: Plan) -> None:
        """Note whose clients must be warned, and give etcd's programs to the k3s servers that need them for this plan."""
        self.warning = stale_clients_warning(survey) or self.warning
        clears_alarm = any(isinstance(step, FreeSpace | Defragment | DisarmAlarm) for step in plan.steps)
        if plan.remedy is Remedy.RESET or clears_alarm:
            upload_missing_binaries(survey, self.env.transport, self.env.events)

    def replan_and_repair(self, applied: Plan) -> tuple[Survey, Plan]:
        """Survey the cluster, which now has a quorum, and repair it. Return that survey and the last plan that was applied."""
        survey, diagnosis, plan = self.plan_again(applied)
        failures = self._defragment_returned_members(survey, applied.run)  # that plan would compact the history
        if failures is not None:
            for name, error in failures.items():
                # If the database is still too large, or has no room, the next plan compacts it.
                if not (isinstance(error, CommandFailed) and error.exit_code in (STILL_FULL, NO_SPACE)):
                    self.failures[name] = error
            survey, diagnosis, plan = self.plan_again(applied)
        before = self._attempt.survey if self._attempt is not None else survey
        lost = _unreachable_host_reasons(
            survey, [node.name for node in before.nodes if node.is_accessible and node.name not in self.failures]
        )
        if lost and not self.exact:
            raise StoppedPartWay(join_host_messages(lost)).record_failures(
                {name: Unreachable(name, strip_host_prefix(name, why)) for name, why in lost.items()}
            )
        if plan is None or plan.remedy not in (Remedy.REPAIR, Remedy.FINISH):
            return survey, applied
        if survey.same_content and any(node.damage for node in survey.healthy_nodes):
            # The member whose content differs was down, and not compared, at the first prompt.
            self.losses = compute_survivor_choice_losses(survey, self.env.transport, None, None)
            self.confirm_replacement(survey, diagnosis, plan)
        self.prepare_warning_and_binaries(survey, plan)
        self._attempt = Attempt(survey, diagnosis, plan)
        self.run_stages(self.build_driver_for_plan(survey, plan), plan)
        return survey, plan

    def _defragment_returned_members(self, survey: Survey, run: str) -> Failures | None:
        """Defragment the members that have outgrown their quota as they caught up, each once. None if there is none."""
        stage = defragment_stage(survey, self._catching_up, run)
        if stage is None:
            return None
        self._catching_up -= {step.node for step in stage.steps}
        upload_missing_binaries(survey, self.env.transport, self.env.events)
        return self._build_driver(survey).run_stage(stage)

    def retry_after_failures(self, survey: Survey, applied: Plan) -> tuple[Survey, Plan]:
        """Do what a second run would about the failures. Return the last plan that was applied, with its survey."""
        following = self._plan_after_failures(self.failures)
        return (survey, applied) if following is None else self._apply_plan_and_repairs(following)

    def _plan_after_failures(self, failures: Failures) -> Attempt | None:
        """Return the plan with which the run continues after these failures; None if it must not do so unasked."""
        if self.exact or self._attempt is None:
            self._left_out.record_why_run_stops(failures, Guard.SAVED_PLAN.value)
            return None
        following = self._replanner.plan_after_failures(self._attempt, self.options, failures)
        if following is None:
            return None
        attempt, self.options = following
        if attempt.plan in self._left_out.later_runs:
            journal_continuation_run(self.env.fleet.cluster, attempt.plan, self.handle.journal.run)
        self.failures.clear()
        self.prepare_warning_and_binaries(attempt.survey, attempt.plan)
        return attempt

    def confirm_replacement(self, survey: Survey, diagnosis: Diagnosis, plan: Plan) -> None:
        """Ask again before replacing a member that the confirmed plan would have kept."""
        try:
            self.env.confirm(survey, diagnosis, replace(plan, lost_objects=self.losses))
        except Refused as error:
            raise StoppedPartWay(
                _("the replacement of {hosts} was not confirmed", hosts=", ".join(plan.joins)),
                hint=_("run the same command again to review and confirm it"),
            ) from error

    def needs_repair_afterwards(self, diagnosis: Diagnosis, plan: Plan) -> bool:
        """Return whether the plan only restores the quorum, which promoting learners and adding members then need."""
        if plan.remedy is Remedy.START:
            return True
        if plan.remedy is Remedy.RESET and self._left_out.errors:
            return True  # it may have kept a failed member in the list
        has_learner = any(member.learner for member in diagnosis.members)
        return plan.method is not None and plan.method.name == RESEED and (has_learner or bool(plan.joins))

    def build_driver_for_plan(self, survey: Survey, plan: Plan) -> Driver:
        driver = self._build_driver(survey)
        driver.undoable = plan.undoable or plan.remedy is Remedy.START  # a start that fails leaves no quorum
        if plan.remedy is Remedy.RESET:
            failed = self._left_out.options_with_failed_hosts(self.options).failed
            driver.dead = tuple(name for name in plan.dead if name not in failed)
        return driver

    def _build_driver(self, survey: Survey) -> Driver:
        handlers = {**RECOVER, AssemblePair: assemble_database_and_wal}
        driver = self.handle.build_driver(self.env, survey, handlers, outcomes=self.outcomes, cache=self.env.cache)
        driver.is_expendable = lambda host: self._can_continue_without({host, *driver.lost})
        return driver

    def _can_continue_without(self, lost: Collection[str]) -> bool:
        return (
            not self.exact and self._attempt is not None and self._replanner.are_hosts_expendable(self._attempt, lost)
        )

    def block_units_and_replan(self, driver: Driver, plan: Plan) -> tuple[Survey, Diagnosis, Plan]:
        """Block the units, then survey again and require the same plan. If it differs, they are unblocked."""
        held = plan.find_stage(StageName.HOLD)
        assert held is not None
        with block_units_for_replanning(driver, held):
            survey, diagnosis, fresh = self.plan_again(plan)
            if (
                fresh is None
                or (fresh.remedy, fresh.survivor) != (plan.remedy, plan.survivor)
                or fresh.find_stage(StageName.HOLD)
            ):
                raise StoppedPartWay(
                    _(
                        "the plan changed after the units were blocked ({reason}); nothing was stopped or moved",
                        reason=diagnosis.why,
                    ),
                    hint=_("run the same command again"),
                )
        return survey, diagnosis, fresh

    def fence_all_members(self, survey: Survey, plan: Plan, fence: Stage, serving_survivor: str | None) -> None:
        """Stop every etcd, including one that a unit has created since the survey."""
        try:
            _fence_hosts_in_order(self.build_driver_for_plan(survey, plan), fence, plan.given_up, serving_survivor)
        except StoppedPartWay as error:
            if not failed_on_recreated_containers(error.ending.failures):
                raise
            survey, __, fresh = self.plan_again(plan)
            rest = fresh.find_stage(StageName.FENCE) if fresh is not None and fresh.survivor == plan.survivor else None
            if rest is None:
                raise
            _fence_hosts_in_order(self.build_driver_for_plan(survey, plan), rest, plan.given_up, serving_survivor)

    def replan_after_fence(self, plan: Plan, agreed: Choice | None) -> tuple[Survey, Diagnosis, Plan]:
        """Choose the survivor again, now that every etcd is stopped and its log is final. `agreed` is the confirmed
        choice.
        """
        # The fence can make less seem enough: an instance that it created could be started, and a final WAL can complete
        # a proof. The run still does what was confirmed.
        survey, diagnosis, fresh = self._plan_again_with_options(plan, with_confirmed_choices(self.options, plan))
        return survey, diagnosis, require_plan_still_holds(plan, agreed, fresh, diagnosis.choice)

    def plan_again(self, plan: Plan) -> tuple[Survey, Diagnosis, Plan | None]:
        """Survey and plan again during the run. A refusal becomes StoppedPartWay, because nodes have changed."""
        return self._plan_again_with_options(plan, self.options)

    def _plan_again_with_options(self, plan: Plan, options: RecoverOptions) -> tuple[Survey, Diagnosis, Plan | None]:
        if self._attempt is not None:
            # A host of the plan that is lost now may be rebooting. One that has failed was waited for already.
            reconnect = self._build_driver(self._attempt.survey).reconnect_policy
            self.env.cache.hints.awaited = {
                step.node: reconnect for step in plan.steps if step.node not in self.failures
            }
        try:
            return self._replanner.survey_and_replan(replace(options, confirmed_survivor=plan.survivor), plan.run, {})
        except (Undetermined, Refused) as error:
            raise StoppedPartWay(
                _(
                    "run {run} has started but cannot continue: {details}; nothing was lost",
                    run=plan.run,
                    details=error.ending.problem,
                ),
                hint=error.hint,
            ).record_failures({}, undoable=plan.undoable) from error
        finally:
            self.env.cache.hints.awaited = {}

    def run_stages(self, driver: Driver, plan: Plan) -> None:
        """Run the stages in order. A host that has failed is left alone, and the others continue."""
        self._control_plane.add_plan(driver.survey, plan)
        # Only a rebuild has a copy to test meanwhile. Before its fence, the plan could still change.
        is_fenced_rebuild = plan.remedy is Remedy.RESET and plan.find_stage(StageName.FENCE) is None
        starts = select_starts_beside_api_servers(plan.stages) if is_fenced_rebuild and not self.options.undoes else []
        with restart_kubelets_meanwhile(driver, starts) as await_restarts:
            for planned in plan.stages:
                if any(step in starts for step in planned.steps):
                    await_restarts()
                self._run_stage(driver, plan, planned)

    def _run_stage(self, driver: Driver, plan: Plan, planned: Stage) -> None:
        stage = self.stage_without_failed_hosts(planned)
        if stage is not None and stage.name == StageName.PREPARE and plan.remedy is Remedy.REPAIR:
            stage = self._fence_empty_side(driver, stage, plan)
        if stage is None:
            return
        if self.failures and any(isinstance(step, AddMember) for step in stage.steps):
            self._require_healthy_voters(stage)
        failed = driver.run_stage(stage)
        self.failures.update(failed)
        if failed:
            remove_failed_learner(driver, stage)
        if self.writable is None and "writable" in driver.moments:
            self.writable = driver.moments["writable"]
            # Kubernetes starts while the run goes on. The other hosts follow at its end, when their members serve.
            self._control_plane.start_delayed(_list_first_serving_hosts(plan, stage) - self.failures.keys())

    def _fence_empty_side(self, driver: Driver, stage: Stage, plan: Plan) -> Stage | None:
        """Stop a side that a repair gives up as empty, and read it again. Return the rest of the stage.

        Its clients can write until it is stopped. If one has, the side is started again, and StoppedPartWay is raised.
        """
        given_up = plan.given_up
        side = [driver.survey.node(name) for name in given_up]
        if not any(node.running_containers for node in side) or not loss_of_replacing(side).is_none:
            return stage
        stopping, rest = split_stage_before_backup(stage, given_up)
        if stopping is not None:
            self.failures.update(driver.run_stage(stopping))
        fenced = take_survey(self.env.fleet, self.env.transport)
        try:
            require_side_still_empty(driver.survey, fenced, given_up)
        except StoppedPartWay:
            self._build_driver(fenced).run_stages_despite_failures(plan_restart_after_fence(fenced, plan.run, given_up))
            raise
        return rest.without_nodes(self.failures) if rest is not None else None

    def _require_healthy_voters(self, stage: Stage) -> None:
        """Raise StoppedPartWay if the failures have cost the quorum or a voter, because etcd then takes no new member."""
        latest_survey = self._left_out.survey_all_hosts()
        voters = {member.host for member in voting_members(live_members(latest_survey, latest_survey.healthy_nodes))}
        if not writable_members(latest_survey) or any(
            name in voters and not latest_survey.node(name).is_healthy for name in self.failures
        ):
            raise build_stage_failure_error(stage, next(iter(self.failures.values()))).record_failures(self.failures)

    def stage_without_failed_hosts(self, stage: Stage) -> Stage | None:
        """Return the part of a stage that can still run; None if there is none."""
        if stage.name in (StageName.SETTLE, StageName.RESET):  # only in these are the hosts independent of each other
            return stage.without_nodes(self.failures)
        if any(step.node in self.failures for step in stage.steps):
            return None
        return stage

    def classify_outcome(self, plan: Plan, verification: Verification, *, lost_a_host: bool) -> str:
        """Return "recovered"; "partial" if hosts remain to be added; or "check-failed"."""
        hosts_remain = bool(self.failures or plan.postponed_hosts)
        if verification.ok:
            # A host with an obstacle may never come back, so the run does not stay open for it.
            return (
                "partial" if self.failures or plan.postponed_hosts.keys() - plan.hosts_unable_to_join else "recovered"
            )
        # A missing host can explain a failed check, but never different content or lost revisions.
        if verification.hash_equal is False or self.has_lost_revisions(plan, verification.revision):
            return "check-failed"
        return "partial" if hosts_remain or lost_a_host else "check-failed"

    def has_lost_revisions(self, plan: Plan, revision: int) -> bool:
        """Return whether the cluster's `revision` (0 if unknown) is behind the highest one from before the run."""
        if self.highest is None or revision == 0:
            return False
        before = self.highest.revision
        if plan.revision is not None and before < plan.revision.bump < revision:
            revision -= plan.revision.bump  # the bump must not hide missing writes
        return revision < before

    def verify_close_and_report(
        self, survey: Survey, plan: Plan, choice: Choice | None, driver: Driver, begun: float
    ) -> RecoveryReport:
        """Verify the cluster, close the run if nothing remains to do, and return the report."""
        absent_hosts = dict(plan.left_out)
        failed = self._left_out.errors
        for name, error in (failed | self.failures).items():
            absent_hosts[name] = error.message
        hosts = tuple(node.name for node in survey.nodes if node.name not in absent_hosts)
        latest_survey, verification = self.verify_members(survey, plan, hosts, absent_hosts)
        lost = {} if verification.ok else _unreachable_host_reasons(latest_survey, hosts)
        outcome = self.classify_outcome(plan, verification, lost_a_host=bool(lost))
        verified_at = self.env.clock()
        kept_snapshots = mark_snapshots_ahead_of_recovery(
            latest_survey, self.env.transport, self.env.events, plan.run, cache=self.env.cache
        )

        # Any other run stays open on the nodes, so that the same command resumes it.
        proof = find_reset_proof(latest_survey, plan)
        schedules = ""
        if outcome == "recovered":
            closing = plan.closing and _closing_stage_with_proof(plan.closing, proof)
            failures, schedules = close_run(driver, closing, self._left_out, latest_survey)
            self.failures.update(failures)
            if failures:
                outcome = "partial"
            elif closing is not None:
                latest_survey = with_run_marked_closed(latest_survey, plan.run)

        # The exit code and the next command come from the conclusion of `diagnose`, so that the two never disagree.
        kubernetes = KubernetesHealth()
        if not self.options.undoes:  # an undo has stopped the API servers, and starts them afterwards
            kubernetes = await_and_check_kubernetes(
                self.env, latest_survey, self.handle.kubelets, starter=self._control_plane
            )
        delayed = {**self._control_plane.failed, **kubernetes.delayed}
        down = {each.node for each in kubernetes.down_servers}
        has_own_advice = {*kubernetes.failed_kubelets, *kubernetes.spared_kubelets, *down}
        delays = delayed_components_advice(
            latest_survey, {host: delay for host, delay in delayed.items() if host not in has_own_advice}
        )
        of_etcd = predict_final_conclusion(latest_survey, self.options.dead)
        conclusion = with_kubernetes_health(of_etcd, kubernetes)
        revisions = [witness.revision for witness in (proof, self.highest) if witness is not None]
        confirmed = (
            self._confirmed.plan if self._confirmed is not None and (failed or self._left_out.later_runs) else plan
        )
        remaining = self.describe_remaining_work(survey, latest_survey, plan, conclusion)
        if self._lacks_hosts(plan, conclusion):  # otherwise that advice is among the conclusion's
            remaining = as_advice(kubernetes.advice, remaining)
        else:
            delays += kubernetes.spared_kubelets.values()
        fault = ""
        if of_etcd.verdict is Verdict.HEALTHY and kubernetes.down_servers:
            fault, remaining = kubernetes.down_servers[0].message, replace(remaining, facts=())
        # `clean` refuses until every host is a member.
        can_clean = outcome == "recovered" and not absent_hosts and not self.options.undoes
        return RecoveryReport(
            run=confirmed.run,
            outcome=outcome,
            remedy=confirmed.remedy,
            survivor=choice,
            revision_before=max(revisions, default=None),
            revision_after=verification.revision,
            verification=replace(verification, checks=(*verification.checks, *kubernetes.checks)),
            seconds_to_writable=None if self.writable is None else round(self.writable - begun, 1),
            seconds_to_whole=round(verified_at - begun, 1),
            outcomes=tuple(self.outcomes),
            left_out=absent_hosts | lost,
            failures=dict(self.failures),
            missing=conclusion.missing,
            unhealthy=tuple(node.name for node in latest_survey.nodes if not node.is_healthy),
            hosts=len(latest_survey.nodes),
            outside=tuple(
                member.label
                for member in voting_members(live_members(latest_survey, latest_survey.healthy_nodes))
                if member.host is None
            ),
            exit_code=_exit_code_from_conclusion(conclusion) if outcome == "recovered" else 0,
            next_steps=remaining + as_advice(kept_snapshots, schedules, *delays).postponed(),
            kubernetes_fault=fault,
            guard=self._left_out.guard,
            has_backups=any(
                run_dir.original or run_dir.elsewhere for node in latest_survey.nodes for run_dir in node.run_dirs
            ),
            cleaning=CLEAN_FINISHED if can_clean else None,
            method=self.method,
            excluded=(
                *(excluded for excluded in self.excluded if excluded.host not in failed),
                *_list_failed_as_excluded(failed),
            ),
            revision=confirmed.revision,
            dead=tuple(name for name in absent_hosts if name in plan.dead and name not in failed),
            unreachable=(*lost, *(name for name in plan.postponed_hosts if not survey.node(name).is_accessible)),
        )

    def describe_remaining_work(
        self, survey: Survey, latest_survey: Survey, plan: Plan, conclusion: Conclusion
    ) -> Advice:
        """Return what is left for the operator to do. `survey` is the plan's, and `latest_survey` the last one."""
        if self._lacks_hosts(plan, conclusion):
            rest = missing_hosts_advice(
                survey,
                latest_survey,
                missing=conclusion.missing,
                unable={name: plan.left_out[name] for name in plan.hosts_unable_to_join},
                second_cluster=self.second_cluster,
                failed=self._left_out.errors,
                lossless_hosts=self._list_lossless_hosts(),
            )
            return Advice(facts=tuple(map(describe_continuation_run, self._left_out.later_runs))) + rest
        if conclusion.verdict is Verdict.HEALTHY:
            return installer_follow_up_advice(survey, latest_survey)
        state = Advice(facts=(_("{sentence}.", sentence=conclusion.diagnosis.why),))
        units = as_advice(drop_in_advice(latest_survey), *stopped_units_advice(survey, latest_survey)).postponed()
        return state + decide_next_steps(latest_survey, conclusion.diagnosis) + units

    def _lacks_hosts(self, plan: Plan, conclusion: Conclusion) -> bool:
        return bool(conclusion.missing or plan.hosts_unable_to_join or self.second_cluster or self._left_out.errors)

    def _list_lossless_hosts(self) -> list[str]:
        """Return the hosts that were members when a plan without any possible loss was confirmed."""
        confirmed = self._confirmed
        if confirmed is None or confirmed.diagnosis.loss_window(confirmed.survey) is not None:
            return []
        return [member.host for member in confirmed.diagnosis.members if member.host is not None]

    def verify_members(
        self, survey: Survey, plan: Plan, hosts: tuple[str, ...], absent_hosts: dict[str, str]
    ) -> tuple[Survey, Verification]:
        """Verify that `hosts` are healthy members, and that those in `absent_hosts` are not members."""
        logs = needs_full_final_survey(survey, plan)

        def build_expectation(latest_survey: Survey) -> Expectation:
            # A repair does not remove a member that it cannot replace.
            gone = {
                name: why
                for name, why in absent_hosts.items()
                if plan.remedy is Remedy.RESET or name not in plan.hosts_unable_to_join
            }
            known = expect_hosts_as_members(survey, hosts, gone, find_reset_proof(latest_survey, plan))
            return replace(known, before=self.highest, dead=self.options.dead)

        return self.verify_with_retries(build_expectation, logs=logs)

    def verify_with_retries(
        self, build_expectation: Callable[[Survey], Expectation], *, logs: bool
    ) -> tuple[Survey, Verification]:
        """Verify the cluster, and retry while it settles. Raises StoppedPartWay if a member has failed."""
        current, transport = self._attempt, self.env.transport
        if current is not None:
            transport = self._left_out.stop_and_back_up_hosts(current.survey)
        fleet, cache = self.env.fleet, self.env.cache

        def verify() -> tuple[Survey, Verification]:
            survey = take_survey(fleet, transport, logs=logs, cache=cache)
            failures = self._defragment_returned_members(survey, current.plan.run) if current is not None else None
            if failures is not None:
                self.failures.update(failures)
                survey = take_survey(fleet, transport, logs=logs, cache=cache)
            return verify_cluster(fleet, transport, build_expectation, survey)

        def await_members(survey: Survey) -> None:
            if current is not None and not self.exact:
                build_driver = partial(self.build_driver_for_plan, survey, current.plan)
                await_unhealthy_members(survey, build_expectation(survey).hosts, current.plan.run, build_driver)

        return verify_until_settled(verify, await_members, self.env.sleep)


# --- the result ---


def _with_remaining_outage_causes(report: RecoveryReport, causes: Sequence[Finding]) -> RecoveryReport:
    """Return the report of a cluster that is available for now, but still has the causes of its outage."""
    advice = report.next_steps
    for cause in causes:
        if cause.advice not in advice.text:  # the final diagnosis may have it already
            cure = finding_as_advice(cause)
            advice = advice + cure.postponed() if cause.declared.can_wait else cure + advice
    return replace(
        report,
        exit_code=report.exit_code or Verdict.DEGRADED.exit_code,
        next_steps=advice,
        cause_remains=not all(cause.declared.can_wait for cause in causes),
    )


def _list_failed_as_excluded(failed: Failures) -> list[Excluded]:
    return [Excluded(name, "left-out", error.message) for name, error in failed.items()]


def _unreachable_host_reasons(survey: Survey, hosts: Sequence[str]) -> dict[str, str]:
    """Return the reason for each of these hosts that, or whose runtime, does not respond."""
    reasons = {}
    for node in map(survey.node, hosts):
        problem = node.problem or node.cli_problem
        if not node.is_accessible and problem is not None:
            reasons[node.name] = problem.message
    return reasons


def predict_final_conclusion(survey: Survey, dead: frozenset[str]) -> Conclusion:
    """Return what `diagnose` will conclude after the run. `dead` entries for members that were removed are dropped."""
    left = RecoverOptions(dead & {node.name for node in survey.nodes})
    return diagnose_and_verify(mark_stale_runs_finished(survey, left), left)


def with_run_marked_closed(survey: Survey, run: str) -> Survey:
    """Return a survey from just before a run was closed, updated to show the run as closed."""

    def mark_node_closed(node: NodeFacts) -> NodeFacts:
        run_dirs = tuple(
            replace(run_dir, finished=True) if run_dir.run == run else run_dir for run_dir in node.run_dirs
        )
        return replace(node, run_dirs=run_dirs, containers=mark_permanent_containers(node.containers, run_dirs))

    return replace(survey, nodes=tuple(mark_node_closed(node) for node in survey.nodes))


def _exit_code_from_conclusion(conclusion: Conclusion) -> int:
    """Return the exit code of a recovery that passed its check, from the diagnosis of the final survey."""
    cause = conclusion.diagnosis.cause
    if cause is not None and cause.code == REJECTED_STRANGER.code:
        return Verdict.DEGRADED.exit_code  # the run is complete, and only the operator can deal with the callers
    serves = conclusion.verdict in (Verdict.HEALTHY, Verdict.DEGRADED)
    return conclusion.exit_code if serves else StoppedPartWay.code


def _closing_stage_with_proof(closing: Stage, proof: Proof | None) -> Stage:
    """Return the closing stage with the reset's proof added, so that every host records it."""

    def add_proof_to_step(step: Step) -> Step:
        return replace(step, proof=proof) if isinstance(step, FinishRun) else step

    return replace(closing, lanes=tuple(tuple(map(add_proof_to_step, lane)) for lane in closing.lanes))


def find_reset_proof(latest_survey: Survey, plan: Plan) -> Proof | None:
    """Return the reset's proof from the survivor's run directory."""
    if plan.survivor is None:
        return None
    run_dir = latest_survey.node(plan.survivor).run_dir(plan.run)
    return run_dir.proof if run_dir else None
