"""Apply a confirmed recovery plan, repair what remains, and verify the result."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace

from fleetrecover import limits
from fleetrecover.apply.distributions import provide_binaries
from fleetrecover.apply.driver import Driver
from fleetrecover.apply.handlers import RECOVER
from fleetrecover.apply.membership import remove_failed_learner
from fleetrecover.apply.start import is_remade, let_go
from fleetrecover.checks.kubernetes import with_kubernetes
from fleetrecover.cluster.histories import SeenRevision
from fleetrecover.cluster.interrupted import close_stale
from fleetrecover.cluster.losses import Losses
from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.diagnosis.finding import Finding
from fleetrecover.diagnosis.kubernetes import judge_kubernetes
from fleetrecover.diagnosis.result import Diagnosis, Verdict
from fleetrecover.diagnosis.rules.symptoms import INCURABLE
from fleetrecover.diagnosis.verification import Expectation, Verification, best_seen, expectation
from fleetrecover.errors import (
    FleetRecoverError,
    Refused,
    StoppedPartWay,
    Undetermined,
)
from fleetrecover.facts import RESEED, NodeFacts, Proof, Survey, settle
from fleetrecover.flows.losses import losses_of_choice
from fleetrecover.flows.observe import RecoverEnvironment, look
from fleetrecover.flows.salvage import assemble
from fleetrecover.flows.session import RunHandle
from fleetrecover.language import _, formatted
from fleetrecover.language.message import paragraphs
from fleetrecover.planning.agreement import check_agreement, check_caught_up
from fleetrecover.planning.alarms import stale_clients_warning
from fleetrecover.planning.conclusion import (
    Conclusion,
    Excluded,
    conclude,
    excluded,
)
from fleetrecover.planning.ending import remaining_work
from fleetrecover.planning.plan import Plan
from fleetrecover.planning.repair import has_forgotten_entries
from fleetrecover.planning.units import HOLD
from fleetrecover.records.results import RecoveryReport, StepResult
from fleetrecover.remote import RECONNECT_POLICY
from fleetrecover.steps import AssemblePair, DisarmAlarm, FinishRun, FreeSpace, Stage, Step
from fleetrecover.survey.collect import take_survey
from fleetrecover.survey.kubernetes import await_servers, query_control_plane
from fleetrecover.survey.verify import foretell, reads_all, verify
from fleetrecover.survivor.choice import Choice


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
    for title, stopped in turns:
        stage = fence.without(hosts - stopped)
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

    def execute(self, survey: Survey, diagnosis: Diagnosis, plan: Plan) -> RecoveryReport:
        """Apply the confirmed plan, repair what remains, and verify the result."""
        self.prepare(survey, plan)
        begun = self.env.clock()
        self.highest = best_seen(survey, diagnosis, self.options)
        causes = [each for each in diagnosis.findings if each.code in INCURABLE and each.waits]
        choice = diagnosis.choice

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

        self.method = plan.method.name if plan.method else None
        self.excluded = excluded(survey, diagnosis, plan)
        self.second_cluster = plan.second_cluster
        self.apply(self.driver_for(survey, plan), plan)
        if self.leaves_repair(diagnosis, plan):
            survey, plan = self.repair(plan)
        if self.failures and plan.remedy is Remedy.REPAIR:
            survey, plan = self.repair_again(survey, plan)
        report = self.finish(survey, plan, choice, self.driver_for(survey, plan), begun)

        # A member that was down could not be compared until now, and must not be left serving other content.
        if report.judgement is not None and report.judgement.outliers and not self.failures:
            survey, plan = self.repair(plan)
            report = self.finish(survey, plan, choice, self.driver_for(survey, plan), begun)
        if causes and report.outcome == "recovered":
            report = _with_causes(report, causes)
        if self.warning:
            report = replace(report, next=paragraphs([self.warning, report.next]))
        return report

    def prepare(self, survey: Survey, plan: Plan) -> None:
        """Note whose clients must be warned, and give etcd's programs to the k3s servers that need them for this plan."""
        self.warning = stale_clients_warning(survey) or self.warning
        clears_alarm = any(isinstance(step, FreeSpace | DisarmAlarm) for step in plan.steps)
        if plan.remedy is Remedy.RESET or clears_alarm:
            provide_binaries(survey, self.env.transport, self.env.events)

    def repair(self, applied: Plan) -> tuple[Survey, Plan]:
        """Survey the cluster, which now has a quorum, and repair it. Return that survey and the last plan that was applied."""
        survey, diagnosis, plan = self.plan_again(applied)
        if plan is None or plan.remedy not in (Remedy.REPAIR, Remedy.FINISH):
            return survey, applied
        if survey.same_content and any(node.damage for node in survey.healthy):
            # The member whose content differs was down, and not compared, at the first prompt.
            self.losses = losses_of_choice(survey, self.env.transport, None, None)
            self.confirm_replacement(survey, diagnosis, plan)
        self.prepare(survey, plan)
        self.apply(self.driver_for(survey, plan), plan)
        return survey, plan

    def repair_again(self, survey: Survey, applied: Plan) -> tuple[Survey, Plan]:
        """Do what a second run would, if that cures every failure. Return the last plan that was applied, with its survey."""
        try:
            fresh, diagnosis, plan = look(self.env, self.options, run=applied.run)
        except (Undetermined, Refused):
            return survey, applied  # the ending reports the failures, and this refusal
        if plan is None or plan.remedy is not Remedy.REPAIR:
            return survey, applied
        # A stopped member shows only at its start that it lacks entries. Any other crash could hit a new member too.
        have_forgotten = all(has_forgotten_entries(fresh.node(host)) for host in self.failures)
        if not have_forgotten and not is_remade(self.failures):
            return survey, applied
        if set(plan.joins) - set(applied.joins):
            self.confirm_replacement(fresh, diagnosis, plan)
        self.failures.clear()
        self.apply(self.driver_for(fresh, plan), plan)
        return fresh, plan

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
        has_learner = any(member.learner for member in diagnosis.seats)
        return self.method == RESEED and (has_learner or bool(plan.joins))

    def driver_for(self, survey: Survey, plan: Plan) -> Driver:
        """Return a driver for the plan that was made from this survey."""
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
        driver.undoable = plan.undoable or plan.remedy is Remedy.START  # a start that fails leaves no quorum
        return driver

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
        bump = plan.revision.bump if plan.revision is not None else 0
        confirmed = replace(self.options, confirmed_remedy=plan.remedy, confirmed_bump=bump)
        survey, diagnosis, fresh = replace(self, options=confirmed).plan_again(plan)
        return survey, diagnosis, check_agreement(plan, agreed, fresh, diagnosis.choice)

    def plan_again(self, plan: Plan) -> tuple[Survey, Diagnosis, Plan | None]:
        """Survey and plan again during the run. A refusal becomes StoppedPartWay, because nodes have changed."""
        # A host of the plan that is lost now may be rebooting. One that has failed was waited for already.
        reconnect = RECONNECT_POLICY.stretched(self.env.fleet.ssh.stretch).with_sleep(self.env.sleep, self.env.clock)
        self.env.memory.awaited = {step.node: reconnect for step in plan.steps if step.node not in self.failures}
        try:
            return look(self.env, self.options, run=plan.run)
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
            failed = driver.stage(stage)
            self.failures.update(failed)
            if failed:
                remove_failed_learner(driver, stage)
            self.writable = self.writable or driver.moments.get("writable")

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
        for name, error in self.failures.items():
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

        # The exit code and the next command come from the conclusion of `diagnose`, so that the two never disagree.
        in_time = await_servers(seen, self.env.transport, self.env.sleep, self.env.clock)
        kubernetes = judge_kubernetes(seen, query_control_plane(seen, self.env.transport), just_recovered=in_time)
        conclusion = with_kubernetes(as_diagnosed(seen, self.options.dead), kubernetes)
        revisions = [each.revision for each in (proof, self.highest) if each is not None]
        return RecoveryReport(
            run=plan.run,
            outcome=outcome,
            remedy=plan.remedy,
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
            hosts=len(seen.nodes),
            exit_code=_exit_code_after(conclusion) if outcome == "recovered" else 0,
            next=self.what_remains(survey, seen, plan, conclusion),
            method=self.method,
            excluded=self.excluded,
            revision=plan.revision,
            dead=tuple(name for name in away if name in plan.dead),
            unreachable=(*lost, *(name for name in plan.postponed if not survey.node(name).accessible)),
        )

    def what_remains(self, survey: Survey, seen: Survey, plan: Plan, told: Conclusion) -> str:
        """Return what is left for the operator to do, or "". `survey` is the plan's, and `seen` the last one."""
        unable = {name: plan.left_out[name] for name in plan.unable}
        if told.missing or unable or self.second_cluster:
            return remaining_work(survey, seen, missing=told.missing, unable=unable, second_cluster=self.second_cluster)
        if told.verdict is Verdict.HEALTHY:
            return ""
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
        fleet, transport, memory = self.env.fleet, self.env.transport, self.env.memory
        for attempt in range(limits.VERIFY_LOOKS):
            survey = take_survey(fleet, transport, logs=logs, memory=memory)
            seen, verification = verify(fleet, transport, wanted, survey, memory)
            if verification.ok or attempt == limits.VERIFY_LOOKS - 1:
                break
            self.env.sleep(limits.VERIFY_PAUSE)
        return seen, verification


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
