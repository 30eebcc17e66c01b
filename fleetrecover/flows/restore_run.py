"""Apply a confirmed restore plan, and verify the result."""

from __future__ import annotations

import json
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path

from fleetrecover import limits, steps as s
from fleetrecover.apply._dead_hosts import DeadMemberResponds
from fleetrecover.apply.driver import REFUSALS, Driver, stopped
from fleetrecover.apply.handlers import RESTORE
from fleetrecover.apply.restore import send_snapshot, trial_boot
from fleetrecover.apply.start import let_go
from fleetrecover.cluster.losses import Losses
from fleetrecover.cluster.members import quorum
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.cluster.run_ids import run_paths
from fleetrecover.commands import probes, snapshots as commands
from fleetrecover.commands.restore import restore_state
from fleetrecover.diagnosis._installers import lacks_kubernetes
from fleetrecover.diagnosis.advice import is_rke
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.kubernetes import KubernetesHealth
from fleetrecover.diagnosis.suggestions import recover_from
from fleetrecover.diagnosis.verification import Expectation, Verification, expectation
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
from fleetrecover.flows._leave_out import LeftOut, later_run_note, own_errors, record_later_run
from fleetrecover.flows._rke_sources import state_file_in, write_state_zip
from fleetrecover.flows.last_checks import check_backups, check_kubernetes
from fleetrecover.flows.observe import RecoverEnvironment, look
from fleetrecover.flows.recover_run import RecoveryRun
from fleetrecover.flows.restore_planner import RestoreEnvironment, RestorePlanner
from fleetrecover.flows.session import RunHandle, new_run
from fleetrecover.language import _
from fleetrecover.language.message import paragraphs
from fleetrecover.model import Transport
from fleetrecover.planning._failed_hosts import (
    Failures,
    Guard,
    Stakes,
    Voters,
    await_leader,
    await_unhealthy,
    failed_hosts,
    guard_against,
    has_every_write,
    removing,
    voters_of,
)
from fleetrecover.planning.ending import CLEAN_FINISHED, installer_steps, remaining_work
from fleetrecover.planning.left_out import second_cluster_warning
from fleetrecover.planning.restore_inputs import RestorePlan
from fleetrecover.planning.units import HOLD, RELEASE, TOUCHING
from fleetrecover.records.results import StepResult
from fleetrecover.survey.collect import take_survey
from fleetrecover.survey.kubernetes import with_pod_setups
from fleetrecover.survey.reader import NodeReader
from fleetrecover.survey.verify import verify


@dataclass(frozen=True)
class RestoreReport:
    """The result of a restore. Seconds count from the confirmation, and `trial` is the proof of the trial boot."""

    run: str
    outcome: str
    plan: RestorePlan
    trial: Proof | None
    judgement: Verification
    seconds_to_writable: float | None
    seconds_to_whole: float
    outcomes: tuple[StepResult, ...] = ()
    failures: Mapping[str, FleetRecoverError] = field(default_factory=dict)
    losses: Losses | None = None
    kubernetes: KubernetesHealth = field(default_factory=KubernetesHealth)
    next: str = ""  # what is left to do
    guard: str = field(default="", kw_only=True)  # why it did not continue without the hosts in `failures`
    lacks_members: bool = field(default=False, kw_only=True)  # `next` says how to bring them back
    cleaning: str = field(default=CLEAN_FINISHED, kw_only=True)  # as in `RecoveryReport`

    @property
    def etcd_verification(self) -> Verification:
        """The checks of etcd alone, without those of the API servers."""
        return self.judgement

    @property
    def verification(self) -> Verification:
        """The checks of etcd and of the API servers. Only etcd's decide whether the run is finished."""
        return replace(self.judgement, checks=(*self.judgement.checks, *self.kubernetes.checks))


def _test_snapshot(driver: Driver, step: s.TrialBoot, *, auth: bool) -> str:
    """Run the trial boot. A snapshot that etcd rejects would fail the same command again, so another is advised."""
    try:
        return trial_boot(driver, step, auth=auth)
    except CommandFailed as error:
        error.hint = error.hint or _(
            "if the error is about the snapshot, undo this run and restore another one: `fleetrecover snapshot list`. "
            "If it is about the host, remove its cause and run the same command again"
        )
        raise


def _former_members(last: Survey, plan: RestorePlan) -> tuple[str, ...]:
    """Return the members that have to be brought back. RKE still lists those that the inventory does not."""
    return (*plan.left_out, *plan.dropped) if is_rke(last) else tuple(plan.left_out)


def _next(first: Survey, last: Survey, plan: RestorePlan, failed: Failures, saved_state: Path | None) -> str:
    """Return what is left for the operator to do, or ""."""
    missing = _former_members(last, plan)
    if not missing:
        outside = plan.second_cluster  # old members that are not in the inventory
        warning = _("{sentence}.", sentence=second_cluster_warning(outside)) if outside else ""
        return paragraphs([warning, installer_steps(first, last, saved_state)])
    return remaining_work(
        first,
        last,
        missing=missing,
        unable={name: plan.left_out[name] for name in plan.unable},
        second_cluster=plan.second_cluster,
        # A dead host still has the old cluster's data, which `recover` gives up only for a named side.
        recover=recover_from(plan.targets[0]),
        failed=failed,
        saved_state=saved_state,
    )


def _without(plan: RestorePlan, failed: Failures) -> RestorePlan:
    """Return the plan as it has turned out, with the failed hosts left out."""
    if not failed:
        return plan
    return replace(
        plan,
        targets=tuple(name for name in plan.targets if name not in failed),
        left_out={**plan.left_out, **{name: error.message for name, error in failed.items()}},
        closing=plan.closing.without(failed) if plan.closing is not None else None,
    )


def _unconfirmed(*__: object) -> None:
    raise Refused(_("a restore replaces no member unasked"))


@dataclass
class RestoreRun:
    """A restore in progress."""

    means: RestoreEnvironment
    planner: RestorePlanner
    grip: RunHandle
    outcomes: list[StepResult] = field(default_factory=list)
    failures: dict[str, FleetRecoverError] = field(default_factory=dict)

    def __post_init__(self) -> None:
        self._left_out = LeftOut(self.means, self.driver_for)
        self._done: list[str] = []  # the names of the stages that are over

    def driver_for(self, survey: Survey) -> Driver:
        """Return a driver for the plan that was made from this survey."""
        file = self.planner.file.path if self.planner.file is not None else None
        auth = self.planner.file is not None and self.planner.file.content.auth
        send = partial(send_snapshot, file=file, progress=self.means.progress)
        return Driver(
            survey,
            self.means.transport,
            self.grip.token,
            self.grip.journal,
            self.means.events,
            self.means.sleep,
            self.means.clock,
            self.outcomes,
            handlers={**RESTORE, s.SendSnapshot: send, s.TrialBoot: partial(_test_snapshot, auth=auth)},
            refusals={**REFUSALS, **commands.REFUSALS},
        )

    def work(self, survey: Survey, plan: RestorePlan) -> RestoreReport:
        """Apply the plan, verify the cluster, and close the run if nothing has failed."""
        try:
            return self._work(survey, plan)
        except StoppedPartWay as error:
            error.guard = error.guard or self._left_out.guard
            raise

    def _work(self, survey: Survey, plan: RestorePlan) -> RestoreReport:
        begun = self.means.clock()
        held = plan.stage(HOLD)
        if held is not None:
            survey, plan = self.after_hold(self.driver_for(survey), held, plan)
        driver = self.driver_for(survey)
        outsiders = (hex_id(each.member_id) for each in survey.sightings if not each.host)
        driver.dead = () if survey.healthy else (*plan.dead, *outsiders)
        driver.is_expendable = lambda host: self._is_expendable(survey, plan, {host, *driver.lost})
        self.apply(driver, plan, held)
        self.means.events.note(_("verifying the cluster"))
        trial = self.trial(survey, plan)
        seen, verification = self.verify(plan, trial)
        plan = _without(plan, self._left_out.errors)
        whole = self.means.clock()
        if verification.ok and not self.failures and plan.closing is not None:
            self.failures.update(driver.close(plan.closing))
            self._left_out.close(survey)
        closed = verification.ok and not self.failures
        writable = driver.moments.get("writable")
        first = with_pod_setups(survey, self.means.transport)
        saved_state = self._save_rke_state(first, plan.run) if lacks_kubernetes(first, seen) else None
        remaining = _next(first, seen, plan, self._left_out.errors, saved_state)
        return RestoreReport(
            run=plan.run,
            outcome="restored" if closed else "partial" if verification.ok else "check-failed",
            plan=plan,
            trial=trial,
            judgement=verification,
            seconds_to_writable=None if writable is None else round(writable - begun, 1),
            seconds_to_whole=round(whole - begun, 1),
            outcomes=tuple(self.outcomes),
            failures=dict(self.failures),
            guard=self._left_out.guard,
            kubernetes=check_kubernetes(self.means, seen, self.means.clock),
            next=paragraphs([*map(later_run_note, self._left_out.later_runs), remaining]),
            lacks_members=bool(_former_members(seen, plan)),
            cleaning=check_backups(self.means, survey, seen) if closed and not plan.left_out else "",
        )

    def _save_rke_state(self, survey: Survey, run: str) -> Path | None:
        """Save the snapshot's RKE state beside the journal, and return that file. None if it has none that fits the hosts."""
        state = state_file_in(self.planner.attachments(survey), survey)
        if state is None:
            return None
        path = self.grip.journal.path.absolute().with_name(f"{run}-rkestate.zip")
        try:
            write_state_zip(path, state)
        except InputError as error:  # the restore has succeeded all the same
            self.means.events.note(error.message)
            return None
        return path

    def after_hold(self, driver: Driver, held: s.Stage, plan: RestorePlan) -> tuple[Survey, RestorePlan]:
        """Block the units and survey again. No unit can recreate a container from here on, so container ids are stable."""
        try:
            driver.stage(held)
            survey, fresh = self.planner.look(plan.run, plan.token)
            if fresh.targets != plan.targets or fresh.stage(HOLD) is not None:
                raise StoppedPartWay(
                    _("the plan changed after the units were blocked; nothing was stopped or moved"),
                    hint=_("run the same command again"),
                )
        except Exception:
            let_go(driver, held)
            raise
        return survey, fresh

    def apply(self, driver: Driver, plan: RestorePlan, held: s.Stage | None) -> None:
        """Run the stages. If one fails before anything was stopped, unblock the units that `held` blocked."""
        try:
            for stage in plan.stages:
                if any(isinstance(step, (s.StopNeighbours, s.StopUnit, *TOUCHING)) for step in stage.steps):
                    held = None
                self._run_stage(driver, plan, stage)
                self._done.append(stage.name)
        except Exception:
            if held is not None:
                let_go(driver, held)
            raise

    def _run_stage(self, driver: Driver, plan: RestorePlan, planned: s.Stage) -> None:
        """Run a stage. A host that fails is left out if that is safe, and the stage is then completed without it."""
        skipped = self._left_out.errors
        if planned.name == "quorum" and skipped:
            self._regain_quorum(driver, plan)
            return
        if planned.name.startswith("fence"):  # a host that is left out must not go on serving the old data
            skipped = {name: error for name, error in skipped.items() if isinstance(error, Unreachable)}
        stage = planned.without(skipped)
        if stage is None:
            return
        try:
            failed = driver.stage(stage)
        except StoppedPartWay as error:
            if not self._leave_out(driver.survey, plan, stage, error.failures):
                raise
            # The other lanes have ended, but the hosts of one lane come in turn.
            if planned.name in ("quorum", RELEASE):
                self._run_stage(driver, plan, planned)
            return
        for failure in failed.values():
            if isinstance(failure, DeadMemberResponds):
                raise stopped(stage, failure).after(failed, undoable=True)
        if failed and (planned.name != "start" or not self._leave_out(driver.survey, plan, stage, failed)):
            self.failures.update(failed)

    def _stakes(self, survey: Survey, plan: RestorePlan) -> Stakes:
        """Return the voter sets that could form a quorum: the restored members, and the old ones until their backup."""
        electorates: list[Voters] = [plan.targets]
        if "switch" not in self._done:
            old = diagnose(survey, RecoverOptions(frozenset(plan.dead))).seats
            electorates += [voters_of(old)] if old else []
        return Stakes(hosts=_without(plan, self._left_out.errors).targets, electorates=electorates)

    def _is_expendable(self, survey: Survey, plan: RestorePlan, lost: Collection[str]) -> bool:
        return guard_against(self._stakes(survey, plan), survey, lost, lost) is None

    def _leave_out(self, survey: Survey, plan: RestorePlan, stage: s.Stage, failures: Failures) -> bool:
        """Leave out the hosts that have failed in a stage, and return whether that was safe."""
        is_untested = plan.stage("prove") is not None and "prove" not in self._done
        # Until the snapshot is tested nothing is stopped, and the fault may be the snapshot's.
        if not failures or is_untested or stage.name == "open":
            return False
        if self.failures:  # an earlier failure was not safe to leave out
            return False
        seen = self._left_out.survey()
        remaining = [name for name in plan.targets if name not in self._left_out.errors]
        own = own_errors(failures)
        # The old cluster keeps serving if one of its members cannot stage the snapshot.
        steps = stage.steps if stage.name == "prepare" else plan.steps
        failed = {name: error for name, error in failed_hosts(survey, steps, seen, own).items() if name in remaining}
        if not failed:
            return False
        not_stopped = failures.keys() if stage.name.startswith("fence") else ()
        guard = guard_against(self._stakes(survey, plan), seen, failed, not_stopped)
        if guard is not None:
            self._left_out.decline(failed, guard.value)
            return False
        if "switch" in self._done:
            seen = self._left_out.stop(seen, failed, plan.run)
        self._left_out.add(seen, failed, plan.run)
        return True

    def _regain_quorum(self, driver: Driver, plan: RestorePlan) -> None:
        """Wait for a leader among the hosts that remain. If they are too few, recover from them as `recover` would."""
        remaining = _without(plan, self._left_out.errors).targets
        if len(remaining) < quorum(len(plan.targets)) and not self._left_out.later_runs:
            self._recover(driver, plan, remaining)
            return
        waiting = await_leader(driver.survey, remaining, plan.run)
        try:
            driver.stage(waiting)
        except StoppedPartWay as error:
            if not self._leave_out(driver.survey, plan, waiting, error.failures):
                raise
            self._regain_quorum(driver, plan)

    def _recover(self, driver: Driver, plan: RestorePlan, remaining: Sequence[str]) -> None:
        """Finish this run on the remaining hosts, and rebuild the restored cluster from them in a new one."""
        means, failed = self.means, self._left_out.errors
        seen = self._left_out.stop(self._left_out.survey(), {}, plan.run)
        # Clients can have written to the restored cluster only if a quorum of it was started.
        started = {each.node for each in self.outcomes if each.step in (s.StartOriginal.__name__, s.StartNew.__name__)}
        has_served = plan.resumed or len(started) >= quorum(len(plan.targets))
        sound = [name for name in remaining if not has_served or has_every_write(seen, name)]
        error = StoppedPartWay(_("the snapshot was restored, but too few members run for a quorum")).after(
            failed, undoable=True
        )
        closing = _without(plan, failed).closing
        if not sound:
            self._left_out.decline(failed, Guard.WRITES.value)
        if not sound or closing is None or driver.close(closing):
            raise error
        env = RecoverEnvironment(
            means.fleet, self._left_out.transport(), means.events, _unconfirmed, means.sleep, means.clock
        )
        options = self._left_out.options(RecoverOptions(frozenset(plan.left_out) - set(plan.unable), is_lossless=True))
        try:
            survey, diagnosis, recovery = look(env, options, run=new_run(seen))
        except (Refused, Undetermined) as refusal:
            self._left_out.decline(failed, refusal.problem)
            raise error from refusal
        if recovery is None or recovery.survivor not in sound:
            self._left_out.decline(failed, Guard.WRITES.value)
            raise error
        self._left_out.later_runs.append(recovery)
        record_later_run(means.fleet.cluster, recovery, plan.run)
        run = RecoveryRun(env, options, self.grip, self.outcomes)
        run.execute(survey, diagnosis, recovery)
        driver.clients.clear()
        driver.moments.setdefault("writable", run.writable or means.clock())

    def _remove_left_out(self, plan: RestorePlan) -> Transport:
        """Remove the members of the hosts that are left out. Return the transport for the final check."""
        if not self._left_out.errors:
            return self.means.transport
        seen = take_survey(self.means.fleet, self._left_out.transport(), logs=False)
        removal = removing(self._left_out.context(seen, self._left_out.errors, plan.run)) if seen.healthy else None
        if removal is not None:
            self.driver_for(seen).stage(removal)
        return self._left_out.set_aside(seen)

    def trial(self, survey: Survey, plan: RestorePlan) -> Proof | None:
        """Read the trial boot's proof from whichever node recorded it."""
        for node in survey.nodes:
            if not node.accessible:
                continue
            reader = NodeReader(node.host, self.means.transport)
            try:
                state = reader.read(restore_state(run_paths(node, plan.run)))
            except (FormatError, RemoteError):
                continue  # the node has failed since; the final check reports it
            if state.trial is not None:
                return probes.parse_proof(json.dumps(state.trial))
        return None

    def verify(self, plan: RestorePlan, trial: Proof | None) -> tuple[Survey, Verification]:
        """Verify the cluster, and retry a few times while it is still settling."""

        def wanted(seen: Survey) -> Expectation:
            rest = _without(plan, self._left_out.errors)
            return expectation(seen, tuple(rest.targets), dict(rest.left_out), trial)

        transport = self._remove_left_out(plan)
        for attempt in range(limits.VERIFY_LOOKS):
            seen, verification = verify(self.means.fleet, transport, wanted)
            if verification.ok or attempt == limits.VERIFY_LOOKS - 1:
                return seen, verification
            if attempt == 1 and self._has_lost_members(seen, plan):
                return self.verify(plan, trial)
            self.means.sleep(limits.VERIFY_PAUSE)
        raise AssertionError("unreachable")

    def _has_lost_members(self, seen: Survey, plan: RestorePlan) -> bool:
        """Wait for the members that are still unhealthy, and return whether one has failed and was left out."""
        waiting = await_unhealthy(seen, _without(plan, self._left_out.errors).targets, plan.run)
        if waiting is None:
            return False
        driver = self.driver_for(seen)
        driver.is_expendable = lambda host: self._is_expendable(seen, plan, {host, *driver.lost})
        try:
            driver.stage(waiting)
        except StoppedPartWay as error:
            if not self._leave_out(seen, plan, waiting, error.failures):
                raise
            self._regain_quorum(driver, plan)
            return True
        return False
