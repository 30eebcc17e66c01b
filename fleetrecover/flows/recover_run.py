"""Apply a confirmed recovery plan, repair what remains, and verify the result."""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass, field, replace

from fleetrecover import limits
from fleetrecover.apply.distributions import provide_binaries
from fleetrecover.apply.driver import Driver, stopped
from fleetrecover.apply.handlers import RECOVER
from fleetrecover.apply.membership import remove_failed_learner
from fleetrecover.apply.start import is_remade, let_go
from fleetrecover.checks.kubernetes import with_kubernetes
from fleetrecover.cluster.histories import SeenRevision
from fleetrecover.cluster.interrupted import close_stale
from fleetrecover.cluster.losses import Losses
from fleetrecover.cluster.members import live_seats, voting
from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.diagnosis.finding import Finding
from fleetrecover.diagnosis.result import Diagnosis, Verdict
from fleetrecover.diagnosis.rules.symptoms import INCURABLE
from fleetrecover.diagnosis.verification import Expectation, Verification, best_seen, expectation
from fleetrecover.errors import (
    FleetRecoverError,
    Refused,
    StoppedPartWay,
    Undetermined,
    Unreachable,
    without_host,
)
from fleetrecover.facts import RESEED, NodeFacts, Proof, Survey, settle
from fleetrecover.flows._leave_out import LeftOut, later_run_note, record_later_run
from fleetrecover.flows._replan import Replanner, as_confirmed
from fleetrecover.flows.last_checks import check_backups, check_kubernetes
from fleetrecover.flows.losses import losses_of_choice
from fleetrecover.flows.observe import RecoverEnvironment
from fleetrecover.flows.salvage import assemble
from fleetrecover.flows.session import RunHandle
from fleetrecover.language import _, formatted
from fleetrecover.language.message import paragraphs
from fleetrecover.planning._failed_hosts import (
    Attempt,
    Failures,
    Guard,
    await_unhealthy,
    writable_members,
)
from fleetrecover.planning.agreement import check_agreement, check_caught_up
from fleetrecover.planning.alarms import stale_clients_warning
from fleetrecover.planning.conclusion import (
    Conclusion,
    Excluded,
    conclude,
    excluded,
)
from fleetrecover.planning.ending import installer_steps, remaining_work
from fleetrecover.planning.plan import Plan
from fleetrecover.planning.units import HOLD
from fleetrecover.records.results import RecoveryReport, StepResult
from fleetrecover.steps import (
    AddMember,
    AssemblePair,
    DisarmAlarm,
    FinishRun,
    FreeSpace,
    Stage,
    Step,
)
from fleetrecover.survey.collect import take_survey
from fleetrecover.survey.verify import foretell, reads_all, verify
from fleetrecover.survivor.choice import Choice
from fleetrecover.util.text import by_host


def _apply_fence(driver: Driver, fence: Stage, given_up: Sequence[str], serving_survivor: str | None) -> None:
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
        stage = fence.without(hosts - stopping)
        if stage is not None:
            driver.stage(replace(stage, title=title))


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
    exact: bool = field(default=False, kw_only=True)  # it runs a saved plan, and never deviates from it

    def __post_init__(self) -> None:
        self._left_out = LeftOut(self.env, self._driver)
        self._replanner = Replanner(self.env, self._left_out, self.outcomes, self.confirm_replacement)
        self._attempt: Attempt | None = None  # the current one
        self._confirmed: Attempt | None = None  # the first, as it was before any host failed

    def execute(self, survey: Survey, diagnosis: Diagnosis, plan: Plan) -> RecoveryReport:
        """Apply the confirmed plan, repair what remains, and verify the result. A host that fails is left out."""
        self.prepare(survey, plan)
        begun = self.env.clock()
        self.highest = best_seen(survey, diagnosis, self.options)
        causes = [each for each in diagnosis.findings if each.code in INCURABLE and each.waits]
        attempt = self._confirmed = Attempt(survey, diagnosis, plan)
        while True:
            try:
                report = self._complete(attempt, begun)
                break
            except StoppedPartWay as error:
                # A survey during the run is undetermined if it has lost a voter.
                has_cause = error.failures or isinstance(error.__cause__, Undetermined)
                following = self._plan_after({**self.failures, **error.failures}) if has_cause else None
                if following is None:
                    error.guard = self._left_out.guard
                    raise
                attempt = following
        if causes and report.outcome == "recovered":
            report = _with_causes(report, causes)
        if self.warning:
            report = replace(report, next=paragraphs([self.warning, report.next]))
        return report

    def _complete(self, attempt: Attempt, begun: float) -> RecoveryReport:
        survey, plan = self._apply_all(attempt)
        choice = self._confirmed.diagnosis.choice if self._confirmed is not None else None
        report = self.finish(survey, plan, choice, self.driver_for(survey, plan), begun)

        # A member that was down could not be compared until now, and must not be left serving other content.
        if report.judgement is not None and report.judgement.outliers and not self.failures and not self.exact:
            survey, plan = self.repair(plan)
            report = self.finish(survey, plan, choice, self.driver_for(survey, plan), begun)
        return report

    def _apply_all(self, attempt: Attempt) -> tuple[Survey, Plan]:
        """Apply a plan and the repair that it leaves. Return the last plan that was applied, with its survey."""
        self._attempt = attempt
        survey, diagnosis, plan, choice = attempt.survey, attempt.diagnosis, attempt.plan, attempt.diagnosis.choice

        # Containers and logs keep changing until etcd is stopped, so the plan is made again after each of these stages.
        if plan.stage(HOLD) is not None:
            survey, diagnosis, plan = self.after_hold(self.driver_for(survey, plan), plan)
            choice = diagnosis.choice or choice
        fence = plan.stage("fence")
        if fence is not None:
            serving_survivor = next((node.name for node in survey.healthy if node.name == plan.survivor), None)
            self.fence(survey, plan, fence, serving_survivor)
            survey, diagnosis, plan = self.after_fence(plan, choice)
            if serving_survivor is not None:
                check_caught_up(survey, serving_survivor, plan.given_up)
            choice = diagnosis.choice or choice
        self._attempt = Attempt(survey, replace(diagnosis, choice=choice), plan, is_fenced=True)

        if attempt is self._confirmed:
            self._confirmed, self.excluded = self._attempt, excluded(survey, diagnosis, plan)
        self.method = self.method or (plan.method.name if plan.method else None)
        self.second_cluster = self.second_cluster or plan.second_cluster
        self.apply(self.driver_for(survey, plan), plan)
        if self.leaves_repair(diagnosis, plan):
            survey, plan = self.repair(plan)
        return self.repair_again(survey, plan) if self.failures else (survey, plan)

    def prepare(self, survey: Survey, plan: Plan) -> None:
        """Note whose clients must be warned, and give etcd's programs to the k3s servers that need them for this plan."""
        self.warning = stale_clients_warning(survey) or self.warning
        clears_alarm = any(isinstance(step, FreeSpace | DisarmAlarm) for step in plan.steps)
        if plan.remedy is Remedy.RESET or clears_alarm:
            provide_binaries(survey, self.env.transport, self.env.events)

    def repair(self, applied: Plan) -> tuple[Survey, Plan]:
        """Survey the cluster, which now has a quorum, and repair it. Return that survey and the last plan that was applied."""
        survey, diagnosis, plan = self.plan_again(applied)
        before = self._attempt.survey if self._attempt is not None else survey
        lost = _unreachable(
            survey, [node.name for node in before.nodes if node.accessible and node.name not in self.failures]
        )
        if lost and not self.exact:
            raise StoppedPartWay(by_host(lost)).after(
                {name: Unreachable(name, without_host(name, why)) for name, why in lost.items()}
            )
        if plan is None or plan.remedy not in (Remedy.REPAIR, Remedy.FINISH):
            return survey, applied
        if survey.same_content and any(node.damage for node in survey.healthy):
            # The member whose content differs was down, and not compared, at the first prompt.
            self.losses = losses_of_choice(survey, self.env.transport, None, None)
            self.confirm_replacement(survey, diagnosis, plan)
        self.prepare(survey, plan)
        self._attempt = Attempt(survey, diagnosis, plan)
        self.apply(self.driver_for(survey, plan), plan)
        return survey, plan

    def repair_again(self, survey: Survey, applied: Plan) -> tuple[Survey, Plan]:
        """Do what a second run would about the failures. Return the last plan that was applied, with its survey."""
        following = self._plan_after(self.failures)
        return (survey, applied) if following is None else self._apply_all(following)

    def _plan_after(self, failures: Failures) -> Attempt | None:
        """Return the plan with which the run continues after these failures; None if it must not do so unasked."""
        if self.exact or self._attempt is None:
            self._left_out.decline(failures, Guard.SAVED_PLAN.value)
            return None
        following = self._replanner.plan_after(self._attempt, self.options, failures)
        if following is None:
            return None
        attempt, self.options = following
        if attempt.plan in self._left_out.later_runs:
            record_later_run(self.env.fleet.cluster, attempt.plan, self.handle.journal.run)
        self.failures.clear()
        self.prepare(attempt.survey, attempt.plan)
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

    def leaves_repair(self, diagnosis: Diagnosis, plan: Plan) -> bool:
        """Return whether the plan only restores the quorum, which promoting learners and adding members then need."""
        if plan.remedy is Remedy.START:
            return True
        if plan.remedy is Remedy.RESET and self._left_out.errors:
            return True  # it may have kept a failed member in the list
        has_learner = any(member.learner for member in diagnosis.seats)
        return plan.method is not None and plan.method.name == RESEED and (has_learner or bool(plan.joins))

    def driver_for(self, survey: Survey, plan: Plan) -> Driver:
        """Return a driver for the plan that was made from this survey."""
        driver = self._driver(survey)
        driver.undoable = plan.undoable or plan.remedy is Remedy.START  # a start that fails leaves no quorum
        if plan.remedy is Remedy.RESET:
            failed = self._left_out.options(self.options).failed
            driver.dead = tuple(name for name in plan.dead if name not in failed)
        return driver

    def _driver(self, survey: Survey) -> Driver:
        driver = Driver(
            survey,
            self.env.transport,
            self.handle.token,
            self.handle.journal,
            self.env.events,
            self.env.sleep,
            self.env.clock,
            self.outcomes,
            handlers={**RECOVER, AssemblePair: assemble},
            memory=self.env.memory,
        )
        driver.is_expendable = lambda host: self._is_expendable({host, *driver.lost})
        return driver

    def _is_expendable(self, lost: Collection[str]) -> bool:
        return not self.exact and self._attempt is not None and self._replanner.is_expendable(self._attempt, lost)

    def after_hold(self, driver: Driver, plan: Plan) -> tuple[Survey, Diagnosis, Plan]:
        """Block the units, so that none can recreate a container, then survey again and require the same plan.

        If the plan differs or anything fails, the units are unblocked. Nothing has been stopped at that point.
        """
        held = plan.stage(HOLD)
        assert held is not None
        try:
            driver.stage(held)
            survey, diagnosis, fresh = self.plan_again(plan)
            if fresh is None or (fresh.remedy, fresh.survivor) != (plan.remedy, plan.survivor) or fresh.stage(HOLD):
                raise StoppedPartWay(
                    _(
                        "the plan changed after the units were blocked ({reason}); nothing was stopped or moved",
                        reason=diagnosis.why,
                    ),
                    hint=_("run the same command again"),
                )
        except Exception:
            let_go(driver, held)
            raise
        return survey, diagnosis, fresh

    def fence(self, survey: Survey, plan: Plan, fence: Stage, serving_survivor: str | None) -> None:
        """Stop every etcd, including one that a unit has created since the survey."""
        try:
            _apply_fence(self.driver_for(survey, plan), fence, plan.given_up, serving_survivor)
        except StoppedPartWay as error:
            if not is_remade(error.failures):
                raise
            survey, __, fresh = self.plan_again(plan)
            rest = fresh.stage("fence") if fresh is not None and fresh.survivor == plan.survivor else None
            if rest is None:
                raise
            _apply_fence(self.driver_for(survey, plan), rest, plan.given_up, serving_survivor)

    def after_fence(self, plan: Plan, agreed: Choice | None) -> tuple[Survey, Diagnosis, Plan]:
        """Choose the survivor again, now that every etcd is stopped and its log is final. `agreed` is the confirmed
        choice.
        """
        self.env.memory.stopped()
        # The fence can make less seem enough: an instance that it created could be started, and a final WAL can complete
        # a proof. The run still does what was confirmed.
        survey, diagnosis, fresh = self._plan_again(plan, as_confirmed(self.options, plan))
        return survey, diagnosis, check_agreement(plan, agreed, fresh, diagnosis.choice)

    def plan_again(self, plan: Plan) -> tuple[Survey, Diagnosis, Plan | None]:
        """Survey and plan again during the run. A refusal becomes StoppedPartWay, because nodes have changed."""
        return self._plan_again(plan, self.options)

    def _plan_again(self, plan: Plan, options: RecoverOptions) -> tuple[Survey, Diagnosis, Plan | None]:
        if self._attempt is not None:
            # A host of the plan that is lost now may be rebooting. One that has failed was waited for already.
            reconnect = self._driver(self._attempt.survey).reconnect
            self.env.memory.awaited = {step.node: reconnect for step in plan.steps if step.node not in self.failures}
        try:
            return self._replanner.look(replace(options, confirmed_survivor=plan.survivor), plan.run, {})
        except (Undetermined, Refused) as error:
            raise StoppedPartWay(
                _(
                    "run {run} has started but cannot continue: {details}; nothing was lost",
                    run=plan.run,
                    details=error.problem,
                ),
                hint=error.hint,
            ).after({}, undoable=plan.undoable) from error
        finally:
            self.env.memory.awaited = {}

    def apply(self, driver: Driver, plan: Plan) -> None:
        """Run the stages in order. A host that has failed is left alone, and the others continue."""
        for planned in plan.stages:
            stage = self.without_failed_hosts(planned)
            if stage is None:
                continue
            if self.failures and any(isinstance(step, AddMember) for step in stage.steps):
                self._require_voters(stage)
            failed = driver.stage(stage)
            self.failures.update(failed)
            if failed:
                remove_failed_learner(driver, stage)
            self.writable = self.writable or driver.moments.get("writable")

    def _require_voters(self, stage: Stage) -> None:
        """Raise StoppedPartWay if the failures have cost the quorum or a voter, because etcd then takes no new member."""
        seen = self._left_out.survey()
        voters = {member.host for member in voting(live_seats(seen, seen.healthy))}
        if not writable_members(seen) or any(name in voters and not seen.node(name).healthy for name in self.failures):
            raise stopped(stage, next(iter(self.failures.values()))).after(self.failures)

    def without_failed_hosts(self, stage: Stage) -> Stage | None:
        """Return the part of a stage that can still run; None if there is none."""
        if stage.name in ("settle", "reset"):  # only in these are the hosts independent of each other
            return stage.without(self.failures)
        if any(step.node in self.failures for step in stage.steps):
            return None
        return stage

    def outcome(self, plan: Plan, judgement: Verification, *, lost_a_host: bool) -> str:
        """Return "recovered"; "partial" if hosts remain to be added; or "check-failed"."""
        hosts_remain = bool(self.failures or plan.postponed)
        if judgement.ok:
            # A host with an obstacle may never come back, so the run does not stay open for it.
            return "partial" if self.failures or plan.postponed.keys() - plan.unable else "recovered"
        # A missing host can explain a failed check, but never different content or lost revisions.
        if judgement.hash_equal is False or self.lost_revisions(plan, judgement.revision):
            return "check-failed"
        return "partial" if hosts_remain or lost_a_host else "check-failed"

    def lost_revisions(self, plan: Plan, revision: int) -> bool:
        """Return whether the cluster's `revision` (0 if unknown) is behind the highest one from before the run."""
        if self.highest is None or revision == 0:
            return False
        before = self.highest.revision
        if plan.revision is not None and before < plan.revision.bump < revision:
            revision -= plan.revision.bump  # the bump must not hide missing writes
        return revision < before

    def finish(self, survey: Survey, plan: Plan, choice: Choice | None, driver: Driver, begun: float) -> RecoveryReport:
        """Verify the cluster, close the run if nothing remains to do, and return the report."""
        away = dict(plan.left_out)
        failed = self._left_out.errors
        for name, error in (failed | self.failures).items():
            away[name] = error.message
        hosts = tuple(host.name for host in self.env.fleet.hosts if host.name not in away)
        seen, verification = self.verify_members(survey, plan, hosts, away)
        lost = {} if verification.ok else _unreachable(seen, hosts)
        outcome = self.outcome(plan, verification, lost_a_host=bool(lost))
        verified_at = self.env.clock()

        # Any other run stays open on the nodes, so that the same command resumes it.
        proof = proof_of(seen, plan)
        if outcome == "recovered" and plan.closing is not None:
            self.failures.update(driver.close(_with_proof(plan.closing, proof)))
            if self.failures:
                outcome = "partial"
            else:
                seen = as_closed(seen, plan.run)
        if outcome == "recovered" and failed:
            self._left_out.close(survey)

        # The exit code and the next command come from the conclusion of `diagnose`, so that the two never disagree.
        kubernetes = check_kubernetes(self.env, seen, self.env.clock)
        conclusion = with_kubernetes(as_diagnosed(seen, self.options.dead), kubernetes)
        revisions = [each.revision for each in (proof, self.highest) if each is not None]
        confirmed = (
            self._confirmed.plan if self._confirmed is not None and (failed or self._left_out.later_runs) else plan
        )
        # `clean` refuses until every host is a member.
        cleaning = self._check_backups(survey, seen) if outcome == "recovered" and not away else ""
        return RecoveryReport(
            run=confirmed.run,
            outcome=outcome,
            remedy=confirmed.remedy,
            survivor=choice,
            revision_before=max(revisions, default=None),
            revision_after=verification.revision,
            judgement=replace(verification, checks=(*verification.checks, *kubernetes.checks)),
            seconds_to_writable=None if self.writable is None else round(self.writable - begun, 1),
            seconds_to_whole=round(verified_at - begun, 1),
            outcomes=tuple(self.outcomes),
            left_out=away | lost,
            failures=dict(self.failures),
            missing=conclusion.missing,
            unhealthy=tuple(node.name for node in seen.nodes if not node.healthy),
            hosts=len(seen.nodes),
            outside=tuple(member.label for member in voting(live_seats(seen, seen.healthy)) if member.host is None),
            exit_code=_exit_code_after(conclusion) if outcome == "recovered" else 0,
            next=self.what_remains(survey, seen, plan, conclusion),
            guard=self._left_out.guard,
            has_backups=any(each.original or each.elsewhere for node in seen.nodes for each in node.keeps),
            cleaning=cleaning,
            method=self.method,
            excluded=(*(each for each in self.excluded if each.host not in failed), *_excluded(failed)),
            revision=confirmed.revision,
            dead=tuple(name for name in away if name in plan.dead and name not in failed),
            unreachable=(*lost, *(name for name in plan.postponed if not survey.node(name).accessible)),
        )

    def _check_backups(self, survey: Survey, seen: Survey) -> str:
        if self._confirmed is None:
            return check_backups(self.env, survey, seen)
        return check_backups(self.env, self._confirmed.survey, seen, survivor=self._confirmed.plan.survivor)

    def what_remains(self, survey: Survey, seen: Survey, plan: Plan, told: Conclusion) -> str:
        """Return what is left for the operator to do, or "". `survey` is the plan's, and `seen` the last one."""
        unable = {name: plan.left_out[name] for name in plan.unable}
        failed = self._left_out.errors
        if told.missing or unable or self.second_cluster or failed:
            rest = remaining_work(
                survey, seen, missing=told.missing, unable=unable, second_cluster=self.second_cluster, failed=failed
            )
            return paragraphs([*map(later_run_note, self._left_out.later_runs), rest])
        if told.verdict is Verdict.HEALTHY:
            return installer_steps(survey, seen)
        return formatted("{}. {}", told.diagnosis.why, told.next)

    def verify_members(
        self, survey: Survey, plan: Plan, hosts: tuple[str, ...], away: dict[str, str]
    ) -> tuple[Survey, Verification]:
        """Verify that `hosts` are healthy members, and that those in `away` are not members."""
        logs = reads_all(survey, plan)
        foretell(self.env.memory, survey, () if logs else hosts)

        def wanted(seen: Survey) -> Expectation:
            # A repair does not remove a member that it cannot replace.
            gone = {name: why for name, why in away.items() if plan.remedy is Remedy.RESET or name not in plan.unable}
            known = expectation(survey, hosts, gone, proof_of(seen, plan))
            return replace(known, before=self.highest, dead=self.options.dead)

        return self.verify(wanted, logs=logs)

    def verify(self, wanted: Callable[[Survey], Expectation], *, logs: bool) -> tuple[Survey, Verification]:
        """Verify the cluster, and retry a few times while it is settling, such as when a member has yet to publish
        itself.
        """
        current, transport = self._attempt, self.env.transport
        if current is not None:
            transport = self._left_out.set_aside(current.survey)
        fleet, memory = self.env.fleet, self.env.memory
        for attempt in range(limits.VERIFY_LOOKS):
            survey = take_survey(fleet, transport, logs=logs, memory=memory)
            seen, verification = verify(fleet, transport, wanted, survey, memory)
            if verification.ok or attempt == limits.VERIFY_LOOKS - 1:
                break
            if attempt == 1 and current is not None and not self.exact:
                self._await_members(seen, wanted(seen).hosts, current.plan)
            self.env.sleep(limits.VERIFY_PAUSE)
        return seen, verification

    def _await_members(self, seen: Survey, hosts: Sequence[str], plan: Plan) -> None:
        """Wait for the members that are still unhealthy. Raises StoppedPartWay if one has failed."""
        waiting = await_unhealthy(seen, hosts, plan.run)
        if waiting is not None:
            self.driver_for(seen, plan).stage(waiting)


# --- the result ---


def _with_causes(report: RecoveryReport, causes: Sequence[Finding]) -> RecoveryReport:
    """Return the report of a cluster that is available for now, but still has the causes of its outage."""
    remaining = (formatted("{} → {}.", each.message, each.advice) for each in causes)
    rest = report.next if report.missing else ""
    return replace(
        report,
        exit_code=report.exit_code or Verdict.DEGRADED.exit_code,
        next=paragraphs([*remaining, rest]),
        cause_remains=True,
    )


def _excluded(failed: Failures) -> list[Excluded]:
    return [Excluded(name, "left-out", error.message) for name, error in failed.items()]


def _unreachable(survey: Survey, hosts: Sequence[str]) -> dict[str, str]:
    """Return the reason for each of these hosts that, or whose runtime, does not respond."""
    reasons = {}
    for node in map(survey.node, hosts):
        problem = node.problem or node.cli_problem
        if not node.accessible and problem is not None:
            reasons[node.name] = problem.message
    return reasons


def as_diagnosed(survey: Survey, dead: frozenset[str]) -> Conclusion:
    """Return what `diagnose` will conclude after the run. `dead` entries for members that were removed are dropped."""
    left = RecoverOptions(dead & {node.name for node in survey.nodes})
    return conclude(close_stale(survey, left), left)


def as_closed(survey: Survey, run: str) -> Survey:
    """Return a survey from just before a run was closed, updated to show the run as closed."""

    def closed(node: NodeFacts) -> NodeFacts:
        run_dirs = tuple(replace(run_dir, finished=True) if run_dir.run == run else run_dir for run_dir in node.keeps)
        return replace(node, keeps=run_dirs, containers=settle(node.containers, run_dirs))

    return replace(survey, nodes=tuple(closed(node) for node in survey.nodes))


def _exit_code_after(told: Conclusion) -> int:
    """Return the exit code of a recovery that passed its check, from the diagnosis of the final survey."""
    serves = told.verdict in (Verdict.HEALTHY, Verdict.DEGRADED)
    return told.exit_code if serves else StoppedPartWay.code


def _with_proof(closing: Stage, proof: Proof | None) -> Stage:
    """Return the closing stage with the reset's proof added, so that every host records it."""

    def completed(step: Step) -> Step:
        return replace(step, proof=proof) if isinstance(step, FinishRun) else step

    return replace(closing, lanes=tuple(tuple(map(completed, lane)) for lane in closing.lanes))


def proof_of(seen: Survey, plan: Plan) -> Proof | None:
    """Return the reset's proof from the survivor's run directory."""
    if plan.survivor is None:
        return None
    run_dir = seen.node(plan.survivor).keep(plan.run)
    return run_dir.proof if run_dir else None
