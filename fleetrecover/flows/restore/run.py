"""Apply a confirmed restore plan, and verify the result."""

import json
from collections.abc import Collection, Sequence
from contextlib import nullcontext
from dataclasses import KW_ONLY, dataclass, field, replace
from functools import partial
from pathlib import Path

from fleetrecover import steps as s
from fleetrecover.apply.driver import REFUSALS, Driver, Handlers, build_stage_failure_error
from fleetrecover.apply.handlers import RESTORE
from fleetrecover.apply.restore import send_snapshot, trial_boot_snapshot
from fleetrecover.apply.start import unblock_held_units
from fleetrecover.apply.unreachable_hosts import DeadMemberResponds
from fleetrecover.cluster.members import quorum
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.cluster.runs import run_paths
from fleetrecover.diagnosis.advice import is_rke
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.installers import lacks_kubernetes
from fleetrecover.diagnosis.kubernetes import KubernetesHealth
from fleetrecover.diagnosis.suggestions import recover_command_with_survivor
from fleetrecover.diagnosis.verification import Expectation, Verification, expect_hosts_as_members
from fleetrecover.endings.run_advice import CLEAN_FINISHED, installer_follow_up_advice, missing_hosts_advice
from fleetrecover.errors import (
    CommandFailed,
    FleetRecoverError,
    FormatError,
    InputError,
    Refused,
    RemoteError,
    StoppedPartWay,
    Undetermined,
    Unreachable,
)
from fleetrecover.etcd.membership import hex_id
from fleetrecover.facts import Proof, Survey
from fleetrecover.flows.last_checks import await_and_check_kubernetes
from fleetrecover.flows.leave_out import (
    LeftOut,
    describe_continuation_run,
    journal_continuation_run,
    regroup_errors_by_causing_host,
)
from fleetrecover.flows.recovery.observe import RecoverEnvironment, survey_and_plan
from fleetrecover.flows.recovery.run import RecoveryRun
from fleetrecover.flows.restore.hand_over import prepare_rke_restore
from fleetrecover.flows.restore.observe import RestoreEnvironment, RestorePlanner
from fleetrecover.flows.rke_sources import find_state_with_trusted_ca, write_state_zip
from fleetrecover.flows.run_phases import (
    await_unhealthy_members,
    block_units_for_replanning,
    close_run,
    verify_until_settled,
)
from fleetrecover.flows.session import RunHandle, generate_run_id
from fleetrecover.flows.verification import verify_cluster
from fleetrecover.language import _
from fleetrecover.model import Transport
from fleetrecover.next_steps import Advice, as_advice
from fleetrecover.planning.failed_hosts import (
    Failures,
    Guard,
    Stakes,
    Voters,
    await_leader_stage,
    find_hosts_at_fault,
    find_reason_not_to_continue,
    has_every_acknowledged_write,
    remove_left_out_stage,
    voter_hosts_of,
)
from fleetrecover.planning.left_out import second_cluster_warning
from fleetrecover.planning.restore.alarms import disarm_restored_alarm_stage
from fleetrecover.planning.restore.inputs import RestorePlan
from fleetrecover.planning.units import TOUCHING
from fleetrecover.records.results import RunResult, StepResult
from fleetrecover.shell import probes, snapshots as commands
from fleetrecover.shell.restore import read_restore_progress
from fleetrecover.snapshots.kept import keep_marked_snapshots
from fleetrecover.snapshots.marks import mark_snapshots_ahead_of_restore
from fleetrecover.survey.collect import take_survey
from fleetrecover.survey.kubernetes import collect_pod_setups
from fleetrecover.survey.reader import NodeReader


@dataclass(frozen=True)
class RestoreReport(RunResult):
    """The result of a restore. `trial` is the proof of the trial boot."""

    plan: RestorePlan
    trial: Proof | None
    etcd_verification: Verification
    _: KW_ONLY
    kubernetes: KubernetesHealth = field(default_factory=KubernetesHealth)
    lacks_members: bool = False  # `next_steps` says how to bring them back

    @property
    def verification(self) -> Verification:
        """The checks of etcd and of the API servers. Only etcd's decide whether the run is finished."""
        return replace(self.etcd_verification, checks=(*self.etcd_verification.checks, *self.kubernetes.checks))


def _trial_boot_with_hint(driver: Driver, step: s.TrialBoot, *, auth: bool) -> str:
    """Run the trial boot. A snapshot that etcd rejects would fail the same command again, so another is advised."""
    try:
        return trial_boot_snapshot(driver, step, auth=auth)
    except CommandFailed as error:
        error.hint = error.hint or _(
            "if the error is about the snapshot, undo this run and restore another one: `{snapshot_list}`. If it is "
            "about the host, remove its cause and run the same command again"
        )
        raise


def _members_to_bring_back(last_survey: Survey, plan: RestorePlan) -> tuple[str, ...]:
    """Return the members that have to be brought back. RKE still lists those that the inventory does not."""
    return (*plan.left_out, *plan.dropped) if is_rke(last_survey) else tuple(plan.left_out)


def _describe_work_after_restore(
    first_survey: Survey, last_survey: Survey, plan: RestorePlan, failed: Failures, saved_state: Path | None
) -> Advice:
    """Return what is left for the operator to do."""
    missing = _members_to_bring_back(last_survey, plan)
    if not missing:
        outside = plan.second_cluster  # old members that are not in the inventory
        warnings = (_("{sentence}.", sentence=second_cluster_warning(outside)),) if outside else ()
        return Advice(warnings=warnings) + installer_follow_up_advice(first_survey, last_survey, saved_state)
    return missing_hosts_advice(
        first_survey,
        last_survey,
        missing=missing,
        unable={name: plan.left_out[name] for name in plan.hosts_unable_to_join},
        second_cluster=plan.second_cluster,
        # A dead host still has the old cluster's data, which `recover` gives up only for a named side.
        recover=recover_command_with_survivor(plan.targets[0]),
        failed=failed,
        saved_state=saved_state,
    )


def _plan_without_failed_hosts(plan: RestorePlan, failed: Failures) -> RestorePlan:
    """Return the plan as it has turned out, with the failed hosts left out."""
    if not failed:
        return plan
    return replace(
        plan,
        targets=tuple(name for name in plan.targets if name not in failed),
        left_out={**plan.left_out, **{name: error.message for name, error in failed.items()}},
        closing=plan.closing.without_nodes(failed) if plan.closing is not None else None,
    )


def _refuse_any_confirmation(*__: object) -> None:
    raise Refused(_("a restore replaces no member unasked"))


@dataclass
class RestoreRun:
    """A restore in progress."""

    env: RestoreEnvironment
    planner: RestorePlanner
    handle: RunHandle
    outcomes: list[StepResult] = field(default_factory=list)
    failures: dict[str, FleetRecoverError] = field(default_factory=dict)

    def __post_init__(self) -> None:
        self._left_out = LeftOut(self.env, self.build_driver)
        self._done: list[str] = []  # the names of the stages that are over

    def build_driver(self, survey: Survey) -> Driver:
        """Return a driver for the plan that was made from this survey."""
        file = self.planner.file.path if self.planner.file is not None else None
        auth = self.planner.file is not None and self.planner.file.content.auth
        send = partial(send_snapshot, file=file, progress=self.env.progress)
        boot = partial(_trial_boot_with_hint, auth=auth)
        handlers: Handlers = {**RESTORE, s.SendSnapshot: send, s.TrialBoot: boot}
        refusals = {**REFUSALS, **commands.REFUSALS}
        return self.handle.build_driver(self.env, survey, handlers, outcomes=self.outcomes, refusals=refusals)

    def _build_driver_for_plan(self, survey: Survey, plan: RestorePlan) -> Driver:
        driver = self.build_driver(survey)
        outsiders = (hex_id(each.member_id) for each in survey.sightings if not each.host)
        driver.dead = () if survey.healthy_nodes else (*plan.dead, *outsiders)
        driver.is_expendable = lambda host: self._can_continue_without(survey, plan, {host, *driver.lost})
        return driver

    def execute(self, survey: Survey, plan: RestorePlan) -> RestoreReport:
        """Apply the plan, verify the cluster, and close the run if nothing has failed."""
        try:
            return self._apply_verify_and_report(survey, plan)
        except StoppedPartWay as error:
            error.ending.guard = error.ending.guard or self._left_out.guard
            raise

    def _apply_verify_and_report(self, survey: Survey, plan: RestorePlan) -> RestoreReport:
        begun = self.env.clock()
        hold_stage = plan.find_stage(s.StageName.HOLD)
        driver = self._build_driver_for_plan(survey, plan)
        after_preparation = hold_stage or plan.find_stage(s.StageName.RECORD)
        if after_preparation is not None:  # a unit can recreate its container during the preparation
            preparing = plan.stages[: plan.stages.index(after_preparation)]
            self.run_stages(driver, replace(plan, stages=preparing), None)
            if not self._left_out.errors:  # a new plan would take those hosts back
                survey, fresh = self.block_units_and_replan(driver, hold_stage, plan)
                plan = replace(plan, stages=fresh.stages)
                driver = self._build_driver_for_plan(survey, plan)
        self.run_stages(driver, plan, hold_stage)
        self.env.events.note(_("verifying the cluster"))
        trial = self.read_trial_boot_proof(survey, plan)
        latest_survey, verification = self.verify_with_retries(plan, trial)
        plan = _plan_without_failed_hosts(plan, self._left_out.errors)
        verified_at = self.env.clock()
        # The waits come after the closing, because a run that a lost link leaves open would block the next recovery.
        schedules = ""
        if verification.ok and not self.failures:
            failures, schedules = close_run(driver, plan.closing, self._left_out, latest_survey)
            self.failures.update(failures)
        closed = verification.ok and not self.failures
        writable = driver.moments.get("writable")
        remaining = self._prepare_remaining_work(survey, latest_survey, plan)
        kept = keep_marked_snapshots(
            latest_survey, self.env.transport, self.planner.snapshot_reads, plan.run, self.planner.given_up_by(plan)
        )
        kubernetes = await_and_check_kubernetes(self.env, latest_survey, self.handle.kubelets)
        later_runs = Advice(facts=tuple(map(describe_continuation_run, self._left_out.later_runs)))
        return RestoreReport(
            run=plan.run,
            outcome="restored" if closed else "partial" if verification.ok else "check-failed",
            plan=plan,
            trial=trial,
            etcd_verification=verification,
            seconds_to_writable=None if writable is None else round(writable - begun, 1),
            seconds_to_whole=round(verified_at - begun, 1),
            outcomes=tuple(self.outcomes),
            failures=dict(self.failures),
            guard=self._left_out.guard,
            kubernetes=kubernetes,
            next_steps=as_advice(later_runs, kubernetes.advice, remaining, as_advice(kept, schedules).postponed()),
            lacks_members=bool(_members_to_bring_back(latest_survey, plan)),
            cleaning=CLEAN_FINISHED if closed and not plan.left_out else None,
        )

    def _prepare_remaining_work(self, survey: Survey, latest_survey: Survey, plan: RestorePlan) -> Advice | str:
        """Write the files that RKE needs next, if it needs any, and return what is left for the operator to do."""
        planner = self.planner
        if planner.rke_state is None or planner.file is None:
            survey = collect_pod_setups(survey, self.env.transport)
            saved_state = self._save_rke_state(survey, plan.run) if lacks_kubernetes(survey, latest_survey) else None
            return _describe_work_after_restore(survey, latest_survey, plan, self._left_out.errors, saved_state)
        try:
            return prepare_rke_restore(
                survey,
                survey.node(plan.targets[0]),
                planner.file,
                planner.read_attachments_once(survey),
                planner.rke_state,
                title=_(
                    "Kubernetes is not running, and RKE knows none of these hosts. It has to restore the snapshot again:"
                ),
            )
        except InputError as error:  # the restore has succeeded all the same
            return _(
                "RKE has to restore the snapshot again before Kubernetes runs, but {problem}.", problem=error.message
            )

    def _save_rke_state(self, survey: Survey, run: str) -> Path | None:
        """Save the snapshot's RKE state beside the journal, and return that file. None if it has none that fits the hosts."""
        state = find_state_with_trusted_ca(self.planner.read_attachments_once(survey), survey)
        if state is None:
            return None
        path = self.handle.journal.path.absolute().with_name(f"{run}-rkestate.zip")
        try:
            write_state_zip(path, state)
        except InputError as error:  # the restore has succeeded all the same
            self.env.events.note(error.message)
            return None
        return path

    def block_units_and_replan(
        self, driver: Driver, hold_stage: s.Stage | None, plan: RestorePlan
    ) -> tuple[Survey, RestorePlan]:
        """Block the units, then survey again and require the same targets. If they differ, the units are unblocked."""
        blocked = hold_stage.steps if hold_stage is not None else ()
        with nullcontext() if hold_stage is None else block_units_for_replanning(driver, hold_stage):
            survey, fresh = self.planner.survey_and_plan(plan.run, plan.token)
            if fresh.targets != plan.targets or any(step in fresh.steps for step in blocked):
                raise StoppedPartWay(
                    _("the plan changed while the restore was prepared; nothing was stopped or moved"),
                    hint=_("run the same command again"),
                )
        return survey, fresh

    def run_stages(self, driver: Driver, plan: RestorePlan, hold_stage: s.Stage | None) -> None:
        """Run the remaining stages. If they end before anything was stopped, unblock the units.

        `hold_stage` has been run. The plan has another if a member has stopped serving since.
        """
        held = [hold_stage] if hold_stage is not None else []
        try:
            for stage in plan.stages:
                if stage.name in self._done:
                    continue
                if any(isinstance(step, (s.StopDependents, s.StopUnit, *TOUCHING)) for step in stage.steps):
                    held = []
                if stage.name == s.StageName.HOLD:
                    held.append(stage)
                # At the switch the old cluster takes no more snapshots, and the new one deletes none yet.
                if stage.name == s.StageName.SWITCH:
                    self._mark_snapshots_ahead(driver, plan)
                self._run_stage(driver, plan, stage)
                self._done.append(stage.name)
        except BaseException:
            for stage in held:
                unblock_held_units(driver, stage)
            raise

    def _mark_snapshots_ahead(self, driver: Driver, plan: RestorePlan) -> None:
        transport = self._left_out.transport_without_failed()
        mark_snapshots_ahead_of_restore(driver.survey, transport, self.env.events, plan.chosen, run=plan.run)

    def _run_stage(self, driver: Driver, plan: RestorePlan, planned: s.Stage) -> None:
        """Run a stage. A host that fails is left out if that is safe, and the stage is then completed without it."""
        skipped = self._left_out.errors
        if planned.name == s.StageName.QUORUM and skipped:
            self._regain_quorum(driver, plan)
            return
        # A host that is left out must not go on serving the old data.
        if planned.name.startswith(s.StageName.FENCE) or planned.name in (s.StageName.HOLD, s.StageName.RECORD):
            skipped = {name: error for name, error in skipped.items() if isinstance(error, Unreachable)}
        stage = planned.without_nodes(skipped)
        if stage is None:
            return
        try:
            failed = driver.run_stage(stage)
        except StoppedPartWay as error:
            if planned.name == s.StageName.PROVE and plan.prover in error.ending.failures:
                # A bad snapshot fails on the other hosts too, but only the trial's error has the advice for that.
                cause = build_stage_failure_error(stage, error.ending.failures[plan.prover])
                raise cause.record_failures(error.ending.failures, undoable=True) from error
            if not self._try_leave_out_failed_hosts(driver.survey, plan, stage, error.ending.failures):
                raise
            # The other lanes have ended, but the hosts of one lane come in turn.
            if planned.name in (s.StageName.QUORUM, s.StageName.RELEASE):
                self._run_stage(driver, plan, planned)
            return
        for failure in failed.values():
            if isinstance(failure, DeadMemberResponds):
                raise build_stage_failure_error(stage, failure).record_failures(failed, undoable=True)
        if failed and (
            planned.name != s.StageName.START
            or not self._try_leave_out_failed_hosts(driver.survey, plan, stage, failed)
        ):
            self.failures.update(failed)

    def _quorums_at_stake(self, survey: Survey, plan: RestorePlan) -> Stakes:
        """Return the voter sets that could form a quorum: the restored members, and the old ones until their backup."""
        electorates: list[Voters] = [plan.targets]
        if s.StageName.SWITCH not in self._done:
            old = diagnose(survey, RecoverOptions(frozenset(plan.dead))).members
            electorates += [voter_hosts_of(old)] if old else []
        return Stakes(hosts=_plan_without_failed_hosts(plan, self._left_out.errors).targets, electorates=electorates)

    def _can_continue_without(self, survey: Survey, plan: RestorePlan, lost: Collection[str]) -> bool:
        return find_reason_not_to_continue(self._quorums_at_stake(survey, plan), survey, lost, lost) is None

    def _try_leave_out_failed_hosts(
        self, survey: Survey, plan: RestorePlan, stage: s.Stage, failures: Failures
    ) -> bool:
        """Leave out the hosts that have failed in a stage, and return whether that was safe."""
        is_untested = plan.find_stage(s.StageName.PROVE) is not None and s.StageName.PROVE not in self._done
        if stage.name == s.StageName.PROVE:
            is_untested = plan.prover in failures
        # Until the snapshot is tested nothing is stopped, and the fault may be the snapshot's.
        if not failures or is_untested or stage.name in (s.StageName.OPEN, s.StageName.HOLD, s.StageName.RECORD):
            return False
        if self.failures:  # an earlier failure was not safe to leave out
            return False
        latest_survey = self._left_out.survey_all_hosts()
        remaining = [name for name in plan.targets if name not in self._left_out.errors]
        own = regroup_errors_by_causing_host(failures)
        # The old cluster keeps serving if one of its members cannot stage the snapshot.
        steps = stage.steps if stage.name in (s.StageName.PROVE, s.StageName.PREPARE) else plan.steps
        failed = {
            name: error
            for name, error in find_hosts_at_fault(survey, steps, latest_survey, own).items()
            if name in remaining
        }
        if not failed:
            return False
        not_stopped = failures.keys() if stage.name.startswith(s.StageName.FENCE) else ()
        guard = find_reason_not_to_continue(self._quorums_at_stake(survey, plan), latest_survey, failed, not_stopped)
        if guard is not None:
            self._left_out.record_why_run_stops(failed, guard.value)
            return False
        if s.StageName.SWITCH in self._done:
            latest_survey = self._left_out.stop_etcd_on_failed_hosts(latest_survey, failed, plan.run)
        self._left_out.add_failed_hosts(latest_survey, failed, plan.run)
        return True

    def _regain_quorum(self, driver: Driver, plan: RestorePlan) -> None:
        """Wait for a leader among the hosts that remain. If they are too few, recover from them as `recover` would."""
        remaining = _plan_without_failed_hosts(plan, self._left_out.errors).targets
        if len(remaining) < quorum(len(plan.targets)) and not self._left_out.later_runs:
            self._recover_from_remaining_hosts(driver, plan, remaining)
            return
        waiting = await_leader_stage(driver.survey, remaining, plan.run)
        try:
            driver.run_stage(waiting)
        except StoppedPartWay as error:
            if not self._try_leave_out_failed_hosts(driver.survey, plan, waiting, error.ending.failures):
                raise
            self._regain_quorum(driver, plan)

    def _recover_from_remaining_hosts(self, driver: Driver, plan: RestorePlan, remaining: Sequence[str]) -> None:
        """Finish this run on the remaining hosts, and rebuild the restored cluster from them in a new one."""
        restore_env, failed = self.env, self._left_out.errors
        latest_survey = self._left_out.stop_etcd_on_failed_hosts(self._left_out.survey_all_hosts(), {}, plan.run)
        # Clients can have written to the restored cluster only if a quorum of it was started.
        started = {each.node for each in self.outcomes if each.step in (s.StartOriginal.code, s.StartNew.code)}
        has_served = plan.resumed or len(started) >= quorum(len(plan.targets))
        sound = [name for name in remaining if not has_served or has_every_acknowledged_write(latest_survey, name)]
        error = StoppedPartWay(_("the snapshot was restored, but too few members run for a quorum")).record_failures(
            failed, undoable=True
        )
        closing = _plan_without_failed_hosts(plan, failed).closing
        if not sound:
            self._left_out.record_why_run_stops(failed, Guard.WRITES.value)
        if not sound or closing is None or driver.run_closing_stage(closing):
            raise error
        env = RecoverEnvironment(
            restore_env.fleet,
            self._left_out.transport_without_failed(),
            restore_env.events,
            _refuse_any_confirmation,
            sleep=restore_env.sleep,
            clock=restore_env.clock,
        )
        options = self._left_out.options_with_failed_hosts(
            RecoverOptions(frozenset(plan.left_out) - set(plan.hosts_unable_to_join), is_lossless=True)
        )
        try:
            survey, diagnosis, recovery = survey_and_plan(env, options, run=generate_run_id(latest_survey))
        except (Refused, Undetermined) as refusal:
            self._left_out.record_why_run_stops(failed, refusal.ending.problem)
            raise error from refusal
        if recovery is None or recovery.survivor not in sound:
            self._left_out.record_why_run_stops(failed, Guard.WRITES.value)
            raise error
        self._left_out.later_runs.append(recovery)
        journal_continuation_run(restore_env.fleet.cluster, recovery, plan.run)
        run = RecoveryRun(env, options, self.handle, self.outcomes)
        run.execute(survey, diagnosis, recovery)
        driver.clients.clear()
        driver.moments.setdefault("writable", run.writable or restore_env.clock())

    def _remove_left_out_members(self, plan: RestorePlan) -> Transport:
        """Remove the members of the hosts that are left out. Return the transport for the final check."""
        if not self._left_out.errors:
            return self.env.transport
        latest_survey = take_survey(self.env.fleet, self._left_out.transport_without_failed(), logs=False)
        removal = (
            remove_left_out_stage(self._left_out.build_plan_context(latest_survey, self._left_out.errors, plan.run))
            if latest_survey.healthy_nodes
            else None
        )
        if removal is not None:
            self.build_driver(latest_survey).run_stage(removal)
        return self._left_out.stop_and_back_up_hosts(latest_survey)

    def read_trial_boot_proof(self, survey: Survey, plan: RestorePlan) -> Proof | None:
        """Read the trial boot's proof from whichever node recorded it."""
        for node in survey.nodes:
            if not node.is_accessible:
                continue
            reader = NodeReader(node.host, self.env.transport)
            try:
                state = reader.read(read_restore_progress(run_paths(node, plan.run)))
            except FormatError, RemoteError:
                continue  # the node has failed since; the final check reports it
            if state.trial is not None:
                return probes.parse_proof(json.dumps(state.trial))
        return None

    def verify_with_retries(self, plan: RestorePlan, trial: Proof | None) -> tuple[Survey, Verification]:
        """Verify the cluster, and retry a few times while it is still settling."""

        def build_expectation(latest_survey: Survey) -> Expectation:
            rest = _plan_without_failed_hosts(plan, self._left_out.errors)
            return expect_hosts_as_members(latest_survey, tuple(rest.targets), dict(rest.left_out), trial)

        def await_members(latest_survey: Survey) -> tuple[Survey, Verification] | None:
            if self._await_or_leave_out_members(latest_survey, plan):
                return self.verify_with_retries(plan, trial)
            return None

        def verify() -> tuple[Survey, Verification]:
            survey, verification = verify_cluster(self.env.fleet, transport, build_expectation)
            disarming = disarm_restored_alarm_stage(survey, verification, build_expectation(survey).hosts, plan.run)
            if disarming is None or not plan.disarms_alarm:
                return survey, verification
            self.build_driver(survey).run_stage(disarming)
            return verify_cluster(self.env.fleet, transport, build_expectation)

        transport = self._remove_left_out_members(plan)
        return verify_until_settled(verify, await_members, self.env.sleep)

    def _await_or_leave_out_members(self, latest_survey: Survey, plan: RestorePlan) -> bool:
        """Wait for the members that are still unhealthy, and return whether one has failed and was left out."""

        def build_driver() -> Driver:
            driver = self.build_driver(latest_survey)
            driver.is_expendable = lambda host: self._can_continue_without(latest_survey, plan, {host, *driver.lost})
            return driver

        def try_leave_out(driver: Driver, stage: s.Stage, failures: Failures) -> bool:
            if not self._try_leave_out_failed_hosts(latest_survey, plan, stage, failures):
                return False
            self._regain_quorum(driver, plan)
            return True

        hosts = _plan_without_failed_hosts(plan, self._left_out.errors).targets
        return await_unhealthy_members(latest_survey, hosts, plan.run, build_driver, try_leave_out)
