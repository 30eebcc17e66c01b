"""Apply a confirmed restore plan, and verify the result."""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from functools import partial

from fleetrecover import limits
from fleetrecover import steps as s
from fleetrecover.apply.driver import REFUSALS, Driver
from fleetrecover.apply.handlers import RESTORE
from fleetrecover.apply.restore import send_snapshot, trial_boot
from fleetrecover.apply.start import let_go
from fleetrecover.cluster.losses import Losses
from fleetrecover.cluster.run_ids import run_paths
from fleetrecover.commands import probes
from fleetrecover.commands import snapshots as commands
from fleetrecover.commands.restore import restore_state
from fleetrecover.diagnosis.advice import is_rke
from fleetrecover.diagnosis.kubernetes import KubernetesHealth, judge_kubernetes
from fleetrecover.diagnosis.suggestions import recover_from
from fleetrecover.diagnosis.verification import Expectation, Verification, expectation
from fleetrecover.errors import (
    CommandFailed,
    FleetRecoverError,
    FormatError,
    RemoteError,
    StoppedPartWay,
)
from fleetrecover.facts import Proof, Survey
from fleetrecover.flows.restore_planner import RestoreEnvironment, RestorePlanner
from fleetrecover.flows.session import RunHandle
from fleetrecover.language import _
from fleetrecover.planning.ending import remaining_work
from fleetrecover.planning.restore_inputs import RestorePlan
from fleetrecover.planning.units import HOLD, TOUCHING
from fleetrecover.records.results import StepResult
from fleetrecover.survey.kubernetes import await_servers, query_control_plane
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
    next: str = ""  # what to do about the hosts that were left out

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


def _next(survey: Survey, seen: Survey, plan: RestorePlan) -> str:
    """Return what to do about the former members. RKE still lists those that the inventory does not."""
    missing = (*plan.left_out, *plan.dropped) if is_rke(seen) else tuple(plan.left_out)
    if not missing:
        return ""
    unable = {name: plan.left_out[name] for name in plan.unable}
    # A dead host still has the old cluster's data, which `recover` gives up only for a named side.
    recover = recover_from(plan.targets[0])
    return remaining_work(
        survey, seen, missing=missing, unable=unable, second_cluster=plan.second_cluster, recover=recover
    )


@dataclass
class RestoreRun:
    """A restore in progress."""

    means: RestoreEnvironment
    planner: RestorePlanner
    grip: RunHandle
    outcomes: list[StepResult] = field(default_factory=list)
    failures: dict[str, FleetRecoverError] = field(default_factory=dict)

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
        begun = self.means.clock()
        held = plan.stage(HOLD)
        if held is not None:
            survey, plan = self.after_hold(self.driver_for(survey), held, plan)
        driver = self.driver_for(survey)
        self.apply(driver, plan, held)
        self.means.events.note(_("verifying the cluster"))
        trial = self.trial(survey, plan)
        seen, verification = self.verify(plan, trial)
        whole = self.means.clock()
        if verification.ok and not self.failures and plan.closing is not None:
            self.failures.update(driver.close(plan.closing))
        closed = verification.ok and not self.failures
        writable = driver.moments.get("writable")
        in_time = await_servers(seen, self.means.transport, self.means.sleep, self.means.clock)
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
            kubernetes=judge_kubernetes(seen, query_control_plane(seen, self.means.transport), just_recovered=in_time),
            next=_next(survey, seen, plan),
        )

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
                self.failures.update(driver.stage(stage))
        except Exception:
            if held is not None:
                let_go(driver, held)
            raise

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
            return expectation(seen, tuple(plan.targets), dict(plan.left_out), trial)

        for attempt in range(limits.VERIFY_LOOKS):
            seen, verification = verify(self.means.fleet, self.means.transport, wanted)
            if verification.ok or attempt == limits.VERIFY_LOOKS - 1:
                return seen, verification
            self.means.sleep(limits.VERIFY_PAUSE)
        raise AssertionError("unreachable")
