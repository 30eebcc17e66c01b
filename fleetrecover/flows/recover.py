"""The recovery: survey, diagnose, choose the survivor, plan, confirm, apply, verify and report.

Repeating the command resumes it: the plan is made from the nodes' state, so a rerun finds less to do.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from fleetrecover import limits
from fleetrecover.apply.distributions import provide_binaries
from fleetrecover.apply.driver import Driver
from fleetrecover.apply.handlers import RECOVER
from fleetrecover.apply.membership import remove_failed_learner
from fleetrecover.apply.start import let_go
from fleetrecover.checks.kubernetes import with_kubernetes
from fleetrecover.cluster.declared_dead import ssh_responds
from fleetrecover.cluster.histories import SeenRevision
from fleetrecover.cluster.interrupted import close_stale
from fleetrecover.cluster.leaders import leading
from fleetrecover.cluster.losses import Losses
from fleetrecover.cluster.members import ClusterMember
from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.diagnosis.advice import is_rke
from fleetrecover.diagnosis.kubernetes import judge_kubernetes
from fleetrecover.diagnosis.result import Diagnosis, Verdict
from fleetrecover.diagnosis.rules.certificates import NO_CERTIFICATES
from fleetrecover.diagnosis.rules.reachability import Again
from fleetrecover.diagnosis.verification import Expectation, Verification, best_seen, expectation
from fleetrecover.errors import CheckFailed, Degraded, FleetRecoverError, Held, Refused, StoppedPartWay, Undetermined
from fleetrecover.facts import RESEED, NodeFacts, Proof, Survey, settle
from fleetrecover.flows.losses import losses_of_choice
from fleetrecover.flows.observe import RecoverEnvironment, concluded, look
from fleetrecover.flows.salvage import assemble
from fleetrecover.flows.session import Flow, NothingToDo, Observation, RunHandle, carry_out, hold_nodes
from fleetrecover.language import _, counted, formatted, joined
from fleetrecover.planning.agreement import check_agreement
from fleetrecover.planning.alarms import stale_clients_warning
from fleetrecover.planning.conclusion import (
    LEFT_OUT,
    Conclusion,
    Excluded,
    by_hand,
    conclude,
    excluded,
    reduced_cluster_advice,
)
from fleetrecover.planning.fingerprint import basis, differences, fingerprint, first_fingerprint
from fleetrecover.planning.plan import Plan, RevisionAction, RevisionChange
from fleetrecover.planning.units import HOLD
from fleetrecover.records.documents import diagnosis_document, plan_document, report_document
from fleetrecover.records.results import RecoveryReport, StepResult
from fleetrecover.records.saved_plan import SavedPlan
from fleetrecover.steps import AssemblePair, FinishRun, Stage
from fleetrecover.survey.collect import take_survey
from fleetrecover.survey.kubernetes import await_servers, query_control_plane
from fleetrecover.survey.reader import ReadCache
from fleetrecover.survey.verify import foretell, reads_all, verify
from fleetrecover.survivor.choice import Choice, ProofKind
from fleetrecover.util.text import by_host


def recover(means: RecoverEnvironment, wish: RecoverOptions, *, agreed: SavedPlan | None = None) -> RecoveryReport:
    """Recover the cluster. If a saved plan is given as `agreed`, run exactly that plan or nothing.

    Raises Undetermined or Refused before any change, and StoppedPartWay, Held or CheckFailed after. Raises Degraded if
    there is nothing to do but the cluster is not healthy.
    """
    if agreed is not None:  # anything else would not be the plan that was agreed to
        keep = wish.keep_revision or agreed.keep_revision
        wish = replace(wish, keep_revision=keep, always_learners=agreed.always_learners, saved_bump=agreed.bump)
    return carry_out(_Recover(means, wish, agreed), means)


SAVED_WITHOUT_BUMP = _(
    "The saved plan does not raise the revision, and runs as saved. Watchers may miss writes until you restart them. "
    "To raise the revision, run `fleetrecover recover` without --plan."
)

Planned = tuple[Diagnosis, Plan]


@dataclass
class _Recover(Flow[Planned, RecoveryReport]):
    means: RecoverEnvironment
    wish: RecoverOptions
    saved: SavedPlan | None

    @property
    def command(self) -> str:  # type: ignore[override]
        return self.means.command

    @property
    def memory(self) -> ReadCache:  # type: ignore[override]
        return self.means.memory

    @property
    def unasked(self) -> bool:  # type: ignore[override]
        return self.means.unasked

    def look(self, agreed: Observation[Planned] | None) -> Observation[Planned] | NothingToDo[RecoveryReport]:
        known = agreed or self.saved
        survey, diagnosis, plan = look(self.means, self.wish, run=known.run if known else None)
        if plan is None:
            if agreed is None:
                drop_dead_holds(self.means, survey)
            else:  # a member that was briefly unavailable is back
                refuse_behind(agreed.survey, survey)
            return NothingToDo(nothing_to_do(self.means, survey, diagnosis))
        if agreed is None and self.saved is not None:
            refuse_other(survey, plan, self.saved)
            if self.saved.keep_revision and plan.revision == RevisionChange(RevisionAction.KEEP):
                self.means.events.note(SAVED_WITHOUT_BUMP)
        return Observation(survey, plan.run, (diagnosis, plan))

    def list_losses(self, seen: Observation[Planned]) -> Losses | None:
        diagnosis, plan = seen.plan
        if plan.resumed:
            return None
        return losses_of_choice(seen.survey, self.means.transport, diagnosis.choice, self.wish.survivor)

    def confirm(self, seen: Observation[Planned]) -> None:
        diagnosis, plan = seen.plan
        self.means.confirm(seen.survey, diagnosis, replace(plan, lost_objects=seen.losses))

    def compare(self, agreed: Observation[Planned], fresh: Observation[Planned]) -> None:
        refuse_changed(agreed.survey, agreed.plan[1], fresh.survey, fresh.plan[1])

    def begun(self, seen: Observation[Planned]) -> Mapping[str, Any]:
        diagnosis, plan = seen.plan
        return {
            "remedy": plan.remedy.value,
            "survivor": plan.survivor,
            "dead": sorted(self.wish.dead),
            "fingerprint": fingerprint(seen.survey, plan),
            "resumed": plan.resumed,
            "diagnosis": diagnosis_document(seen.survey, diagnosis),
            "plan": plan_document(seen.survey, diagnosis, plan),
        }

    def work(self, seen: Observation[Planned], grip: RunHandle) -> RecoveryReport:
        if seen.plan[1].remedy is Remedy.RESET:
            provide_binaries(seen.survey, self.means.transport, self.means.events)
        report = _Run(self.means, self.wish, grip).go(seen.survey, *seen.plan)
        return replace(report, losses=seen.losses, loss_window=seen.plan[0].loss_window(seen.survey))

    def ended(self, result: RecoveryReport) -> Mapping[str, Any]:
        return {"outcome": result.outcome, "report": report_document(result)}

    def judged(self, result: RecoveryReport) -> RecoveryReport:
        """Return the report of a complete recovery; otherwise raise."""
        return judged(result)


def refuse_other(survey: Survey, plan: Plan, agreed: SavedPlan) -> None:
    """Raise Refused unless the current plan is the saved plan."""
    done = [node.name for node in survey.nodes for keep in node.keeps if keep.run == agreed.run and not keep.stale]
    if plan.run != agreed.run or (done and not plan.resumed):
        why = _("the saved plan's run {run} is already closed on {done}", run=agreed.run, done=", ".join(done))
        if not done:
            why = _(
                "the saved plan belongs to run {agreed_run}, but run {plan_run} is in progress",
                agreed_run=agreed.run,
                plan_run=plan.run,
            )
        raise Refused(_("{message}; nothing was changed", message=why), hint=_("make a new plan: fleetrecover plan"))
    if agreed.fingerprint != (first_fingerprint if agreed.first_format else fingerprint)(survey, plan):
        raise Refused(
            _("the cluster or the options have changed since that plan was made; nothing was changed"),
            hint=_("make a new plan: fleetrecover plan"),
        )


def refuse_behind(survey: Survey, again: Survey) -> None:
    """Raise Undetermined if the live cluster is behind an earlier survey: wiped members may have bootstrapped a new one."""
    best = max(
        (node for node in survey.nodes if node.log), key=lambda node: node.log.commit if node.log else 0, default=None
    )
    before = (best.log.commit if best and best.log else 0, _revision(survey) or 0)
    serving = again.serving
    now = (max((said.commit for said in serving), default=0), max((said.revision for said in serving), default=0))
    # A real cluster's commit index and revision never decrease.
    if now[0] < before[0] or now[1] < before[1]:
        whose = _(" in {best}'s WAL", best=best.name) if best else ""
        raise Undetermined(
            _(
                "the live cluster is at index {index}, revision {revision}, but index {earlier_index}, revision "
                "{earlier_revision} was seen a moment ago{whose}. Wiped members may have bootstrapped a new cluster; "
                "nothing was changed",
                index=now[0],
                revision=now[1],
                earlier_index=before[0],
                earlier_revision=before[1],
                whose=whose,
            ),
            hint=_("stop etcd on those members before more is written there; `fleetrecover diagnose` shows both sides"),
        )


def refuse_changed(survey: Survey, plan: Plan, again: Survey, fresh: Plan) -> None:
    """Raise Refused, listing the differences, if the second survey gives a different plan from the confirmed one."""
    changed = differences(basis(survey, plan), basis(again, fresh))
    if changed:
        raise Refused(
            _(
                "the cluster changed while you reviewed the plan: {changed}; nothing was changed",
                changed=joined("; ", changed),
            ),
            hint=_("run the same command again"),
        )


def nothing_to_do(means: RecoverEnvironment, survey: Survey, diagnosis: Diagnosis) -> RecoveryReport:
    """Return the report for a healthy cluster. Raises Degraded if it is unhealthy in a way that `recover` cannot fix."""
    found = concluded(survey, diagnosis, means.transport)
    if found.verdict is not Verdict.HEALTHY:
        away = [finding.message for finding in found.diagnosis.findings if finding.code == LEFT_OUT]
        raise Degraded(joined("; ", [found.diagnosis.why, *away, _("nothing was done")]), hint=by_hand(found))
    revision = max((node.status.revision for node in survey.nodes if node.status), default=0)
    return RecoveryReport("", "healthy", diagnosis.remedy, None, revision, revision, None, None, None)


def drop_dead_holds(means: RecoverEnvironment, survey: Survey) -> None:
    """Remove a dead run's locks. A run that was killed at its very end leaves them behind with nothing else to do."""
    left = [node for node in survey.nodes if node.hold is not None]
    if not left:
        return
    try:
        with hold_nodes(means, left, left[0].hold.run if left[0].hold else ""):
            means.events.note(
                _("removed the stale lock of a dead run on {nodes}", nodes=", ".join(node.name for node in left))
            )
    except Held as error:
        means.events.note(error.message)


def _apply_fence(applier: Driver, fence: Stage, given_up: Sequence[str]) -> None:
    """Stop the side that is given up last. Otherwise a kept member could be elected there and overwrite its data."""
    if (kept := fence.without(given_up)) is not None:
        applier.stage(kept)
    if (other := fence.without({step.node for step in fence.steps} - set(given_up))) is not None:
        applier.stage(replace(other, title=_("Stop the side that is given up")))


@dataclass
class _Run:
    """A run in progress. It applies plans until the cluster is healthy or nothing more can be done."""

    means: RecoverEnvironment
    wish: RecoverOptions
    grip: RunHandle
    outcomes: list[StepResult] = field(default_factory=list)
    failures: dict[str, FleetRecoverError] = field(default_factory=dict)
    writable: float | None = None
    seen: SeenRevision | None = None  # the highest revision before any change
    method: str | None = None
    excluded: tuple[Excluded, ...] = ()

    def go(self, survey: Survey, diagnosis: Diagnosis, plan: Plan) -> RecoveryReport:
        begun = self.means.clock()
        warning = stale_clients_warning(survey)
        self.seen = best_seen(survey, diagnosis, self.wish)
        choice = diagnosis.choice
        applier = self.applier(survey, plan)
        if plan.stage(HOLD) is not None:
            survey, diagnosis, plan = self.after_hold(applier, plan)
            choice = diagnosis.choice or choice
            applier = self.applier(survey, plan)
        fence = plan.stage("fence")
        if fence is not None:
            _apply_fence(applier, fence, plan.given_up)
            survey, diagnosis, plan = self.after_fence(plan, choice)
            choice = diagnosis.choice or choice
            applier = self.applier(survey, plan)
        self.method = plan.method.name if plan.method else None
        self.excluded = excluded(survey, diagnosis, plan)
        self.apply(applier, plan)
        has_learner = any(seat.learner for seat in diagnosis.seats)
        if plan.remedy is Remedy.START or (self.method == RESEED and (plan.joins or has_learner)):
            # Once there is quorum, learners are promoted and the remaining hosts join one at a time.
            survey, diagnosis, rest = self.look_on(plan)
            if rest is not None and rest.remedy in (Remedy.REPAIR, Remedy.FINISH):
                plan = rest
                applier = self.applier(survey, plan)
                self.apply(applier, plan)
        report = self.finish(survey, plan, choice, applier, begun)
        return replace(report, next=joined(" ", filter(None, (warning, report.next)))) if warning else report

    def applier(self, survey: Survey, plan: Plan) -> Driver:
        applier = Driver(
            survey,
            self.means.transport,
            self.grip.token,
            self.grip.journal,
            self.means.events,
            self.means.sleep,
            self.means.clock,
            self.outcomes,
            handlers={**RECOVER, AssemblePair: assemble},
            memory=self.means.memory,
        )
        applier.undoable = plan.undoable or plan.remedy is Remedy.START  # a start that fails leaves no quorum
        return applier

    def after_hold(self, applier: Driver, plan: Plan) -> tuple[Survey, Diagnosis, Plan]:
        """Block the units, so that none can recreate a container, then survey again and require the same plan.

        If the plan differs or anything fails, the units are unblocked. Nothing has been stopped at that point.
        """
        held = plan.stage(HOLD)
        assert held is not None
        try:
            applier.stage(held)
            survey, diagnosis, fresh = self.look_on(plan)
            if fresh is None or (fresh.remedy, fresh.survivor) != (plan.remedy, plan.survivor) or fresh.stage(HOLD):
                raise StoppedPartWay(
                    _(
                        "the plan changed after the units were blocked ({reason}); nothing was stopped or moved",
                        reason=diagnosis.why,
                    ),
                    hint=_("run the same command again"),
                )
        except Exception:
            let_go(applier, held)
            raise
        return survey, diagnosis, fresh

    def after_fence(self, plan: Plan, agreed: Choice | None) -> tuple[Survey, Diagnosis, Plan]:
        """Choose the survivor again, now that every etcd is stopped and its log is final. `agreed` is the confirmed
        choice.
        """
        self.means.memory.stopped()
        survey, diagnosis, fresh = self.look_on(plan)
        return survey, diagnosis, check_agreement(plan, agreed, fresh, diagnosis.choice)

    def look_on(self, plan: Plan) -> tuple[Survey, Diagnosis, Plan | None]:
        """Survey and plan again during the run. A refusal becomes StoppedPartWay, because nodes have changed."""
        try:
            return look(self.means, self.wish, run=plan.run)
        except (Undetermined, Refused) as error:
            raise StoppedPartWay(
                _(
                    "run {run} has started but cannot continue: {details}; nothing was lost",
                    run=plan.run,
                    details=error.problem,
                ),
                hint=go_on_or_back(error.hint, plan.run, undoable=plan.undoable),
            ) from error

    def apply(self, applier: Driver, plan: Plan) -> None:
        for planned in plan.stages:
            stage = planned.without(self.failures) if planned.name in ("settle", "reset") else planned
            if stage is None or {step.node for step in stage.steps} & set(self.failures):
                continue
            failed = applier.stage(stage)
            self.failures.update(failed)
            if failed:
                remove_failed_learner(applier, stage)
            self.writable = self.writable or applier.moments.get("writable")

    def unfinished(self, plan: Plan, judgement: Verification, lost: bool) -> bool:
        """Return whether a failed or `lost` node can explain a failed check. It never explains a hash mismatch or lost
        revisions.
        """
        seen, bump = self.seen.revision if self.seen is not None else 0, plan.revision.bump if plan.revision else 0
        behind = 0 < judgement.revision < seen or 0 < judgement.revision - bump < seen < bump
        open_ends = bool(self.failures) or lost or bool(plan.postponed)
        return open_ends and judgement.hash_equal is not False and not behind

    def finish(
        self, survey: Survey, plan: Plan, choice: Choice | None, applier: Driver, begun: float
    ) -> RecoveryReport:
        hosts = tuple(
            host.name
            for host in self.means.fleet.hosts
            if host.name not in plan.left_out and host.name not in self.failures
        )
        away = dict(plan.left_out) | {name: error.message for name, error in self.failures.items()}
        seen, judgement = self.verify_members(survey, plan, hosts, away)
        if not judgement.ok:
            gone = [seen.node(name) for name in hosts if not seen.node(name).accessible]
            away |= {node.name: trouble.message for node in gone if (trouble := node.problem or node.cli_problem)}
        unfinished = self.unfinished(plan, judgement, bool(set(away) & set(hosts)))
        whole = self.means.clock()
        closed = judgement.ok and not self.failures and not plan.postponed
        if closed and plan.closing is not None:
            applier.stage(noting(plan.closing, proof_of(seen, plan)))
            seen = as_closed(seen, plan.run)
        in_time = await_servers(seen, self.means.transport, self.means.sleep, self.means.clock)
        kubernetes = judge_kubernetes(seen, query_control_plane(seen, self.means.transport), just_recovered=in_time)
        told = with_kubernetes(as_diagnosed(seen, self.wish.dead), kubernetes)
        proof = proof_of(seen, plan)
        revisions = [*([proof.revision] if proof else []), *([self.seen.revision] if self.seen else [])]
        return RecoveryReport(
            run=plan.run,
            outcome="recovered" if closed else "partial" if judgement.ok or unfinished else "check-failed",
            remedy=plan.remedy,
            survivor=choice,
            revision_before=max(revisions, default=None),
            revision_after=judgement.revision,
            judgement=replace(judgement, checks=(*judgement.checks, *kubernetes.checks)),
            seconds_to_writable=None if self.writable is None else round(self.writable - begun, 1),
            seconds_to_whole=round(whole - begun, 1),
            outcomes=tuple(self.outcomes),
            left_out=away,
            failures=dict(self.failures),
            missing=told.missing,
            hosts=len(seen.nodes),
            exit_code=since(told) if closed else 0,
            next="" if told.verdict is Verdict.HEALTHY else rest_to_do(told, rke=is_rke(seen)),
            method=self.method,
            excluded=self.excluded,
            revision=plan.revision,
            again=once_more(seen, told.diagnosis.seats, self.wish.dead),
        )

    def verify_members(
        self, survey: Survey, plan: Plan, hosts: tuple[str, ...], away: dict[str, str]
    ) -> tuple[Survey, Verification]:
        """Verify that `hosts` are healthy members, and that those in `away` are not members."""
        logs = reads_all(survey, plan)
        foretell(self.means.memory, survey, () if logs else hosts)

        def wanted(seen: Survey) -> Expectation:
            known = expectation(survey, hosts, away, proof_of(seen, plan))
            return replace(known, before=self.seen, dead=self.wish.dead)

        return self.verify(wanted, logs=logs)

    def verify(self, wanted: Callable[[Survey], Expectation], *, logs: bool) -> tuple[Survey, Verification]:
        """Verify the cluster, and retry a few times while it is settling, such as when a member has yet to publish
        itself.
        """
        for attempt in range(limits.VERIFY_LOOKS):
            fleet, transport, memory = self.means.fleet, self.means.transport, self.means.memory
            seen, judgement = verify(
                fleet, transport, wanted, take_survey(fleet, transport, logs=logs, memory=memory), memory
            )
            if judgement.ok or attempt == limits.VERIFY_LOOKS - 1:
                break
            self.means.sleep(limits.VERIFY_PAUSE)
        return seen, judgement


def as_diagnosed(survey: Survey, dead: frozenset[str]) -> Conclusion:
    """Return what `diagnose` will conclude after the run. `dead` entries for members that were removed are dropped."""
    left = RecoverOptions(dead & {node.name for node in survey.nodes})
    return conclude(close_stale(survey, left), left)


def as_closed(survey: Survey, run: str) -> Survey:
    """Return a survey from just before a run was closed, updated to show the run as closed."""

    def closed(node: NodeFacts) -> NodeFacts:
        keeps = tuple(replace(keep, finished=True) if keep.run == run else keep for keep in node.keeps)
        return replace(node, keeps=keeps, containers=settle(node.containers, keeps))

    return replace(survey, nodes=tuple(closed(node) for node in survey.nodes))


def judged(report: RecoveryReport) -> RecoveryReport:
    """Return the report of a complete recovery. Otherwise raise an error with the current state and the next command."""
    judgement = report.judgement
    bad = joined(
        "; ", (formatted("{}: {}", c.name, c.detail) for c in (judgement.checks if judgement else ()) if not c.ok)
    )
    if report.outcome == "partial":
        rest = by_host(report.left_out)
        count = len(judgement.members) if judgement else 0
        stands = (
            _("the cluster is available again with {members}", members=counted(count, "member"))
            if count
            else _("the cluster is not available yet")
        )
        error: FleetRecoverError = StoppedPartWay(
            _("{state}, {proof_kind}; still to do: {rest}", state=stands, proof_kind=worth(report.survivor), rest=rest)
            + (_(" (failed checks: {bad})", bad=bad) if bad else ""),
            hint=report.again,
        )
    elif judgement is not None and not judgement.ok and report.outcome != "recovered":  # else only Kubernetes failed
        again = _("`fleetrecover verify` checks again; run the same command again to finish any missing steps")
        cure = next((check.cure for check in judgement.checks if not check.ok and check.cure), again)
        error = CheckFailed(_("all steps completed, but the final check failed: {bad}", bad=bad), hint=cure)
    else:
        return report
    error.report = report  # type: ignore[attr-defined]
    raise error


def go_on_or_back(hint: str | None, run: str, *, undoable: bool = True) -> str:
    """Return the hint on how to resume or undo a run that stopped part-way.

    `hint` may name another command, so this one does not say to repeat the same.
    """
    back = _("; `fleetrecover undo {run}` rolls the run back", run=run) if undoable else ""
    if hint:
        return _("{hint}; `recover` then resumes the run{returned}", hint=hint, returned=back)
    return _("fix that, then run the same command again to resume{returned}", returned=back)


def worth(choice: Choice | None) -> str:
    """Describe the recovered data. Claim no loss only if that is proven or no survivor had to be chosen."""
    if choice is None or choice.proof is ProofKind.COMPLETE:
        return _("and nothing was lost")
    return _("with {survivor}'s data (best available). The original data is backed up", survivor=choice.survivor)


def since(told: Conclusion) -> int:
    """Return the exit code of a recovery that passed its check, from the diagnosis of the final survey."""
    serves = told.verdict in (Verdict.HEALTHY, Verdict.DEGRADED)
    return told.exit_code if serves else StoppedPartWay.code


def once_more(seen: Survey, members: Sequence[ClusterMember], dead: frozenset[str]) -> str:
    """Return the hint for a run that stopped part-way. `dead` are the hosts already declared dead.

    If no member is healthy it suggests `diagnose`, since the remaining hosts may have no usable data.
    """
    led = leading(seen)  # a member can lead from another host, on a copy of its disk
    kept = dead | {seat.host for seat in members if seat.id in led}
    silent = [node.name for node in seen.nodes if not ssh_responds(node) and node.name not in kept]
    left = any(ssh_responds(node) for node in seen.nodes)
    then = Again("recover" if seen.healthy else "diagnose", dead)
    return formatted("{}{}", RecoveryReport.again, then.if_gone(silent) if left else "")


def rest_to_do(told: Conclusion, *, rke: bool = False) -> str:
    """Describe what is left to do after a successful recovery, with the next command."""
    lacking = [each.advice for each in told.diagnosis.findings if each.waits and each.code == NO_CERTIFICATES.code]
    if lacking:
        return _("Left out for lack of certificates: {advice}", advice=joined("; ", dict.fromkeys(lacking)))
    if told.missing:
        return reduced_cluster_advice(told.missing, len(told.judgement.members) + len(told.missing), rke=rke)
    return formatted("{}. {}", told.diagnosis.why, told.next)


def noting(closing: Stage, proof: Proof | None) -> Stage:
    """Return the closing stage with the reset's proof added, so that every host records it."""
    lanes = (
        [replace(step, proof=proof) if isinstance(step, FinishRun) else step for step in lane] for lane in closing.lanes
    )
    return replace(closing, lanes=tuple(map(tuple, lanes)))


def proof_of(seen: Survey, plan: Plan) -> Proof | None:
    """Return the reset's proof from the survivor's run directory."""
    keep = seen.node(plan.survivor).keep(plan.run) if plan.survivor is not None else None
    return keep.proof if keep else None


def _revision(survey: Survey) -> int | None:
    """Return the highest revision of any database or running etcd."""
    found = [node.db.revision for node in survey.nodes if node.db]
    return max([*found, *(node.status.revision for node in survey.nodes if node.status)], default=None)
