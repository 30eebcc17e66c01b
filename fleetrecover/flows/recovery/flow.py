"""The recovery: survey, diagnose, choose the survivor, plan, confirm, apply, verify and report.

Repeating the command resumes it: the plan is made from the nodes' state, so a rerun finds less to do.
"""

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from typing import Any

from fleetrecover.cluster.histories import highest_revision
from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.cluster.runs import find_open_run
from fleetrecover.diagnosis.quorum_held import would_clear_nospace_alarm
from fleetrecover.diagnosis.result import Diagnosis, Verdict
from fleetrecover.endings.conclusion import LEFT_OUT, Diagnosed
from fleetrecover.endings.next import decide_next_steps
from fleetrecover.endings.run_advice import FinalState, failed_checks_detail_and_advice
from fleetrecover.errors import (
    CheckFailed,
    Degraded,
    FleetRecoverError,
    Held,
    Refused,
    StoppedPartWay,
    Undetermined,
    Unreachable,
)
from fleetrecover.etcd.leases import LeasedKeys
from fleetrecover.facts import Survey
from fleetrecover.flows.leased_keys import collect_survivor_leased_keys, refuse_failover_since_prompt
from fleetrecover.flows.losses import compute_survivor_choice_losses
from fleetrecover.flows.lost_writes import read_backups_for_undelete_advice
from fleetrecover.flows.recovery.observe import (
    RecoverEnvironment,
    attach_next_command_to_refusal,
    check_and_conclude,
    diagnose_after_stop,
    merge_dead_hosts,
    survey_and_plan,
)
from fleetrecover.flows.recovery.run import RecoveryRun
from fleetrecover.flows.salvage import precheck_databases
from fleetrecover.flows.session import Environment, Flow, NothingToDo, Observation, RunHandle, lock_nodes, run_flow
from fleetrecover.inventory.comments import describe_commented_hosts
from fleetrecover.kubernetes.losses import Losses
from fleetrecover.language import Ours, _, code_to_message, join_text
from fleetrecover.next_steps import as_advice
from fleetrecover.planning.data_loss import assess_recovery_loss, refuse_grown_loss
from fleetrecover.planning.plan import Plan, RevisionAction, RevisionChange
from fleetrecover.planning.recovery.fingerprint import describe_plan_changes, fingerprint, first_format_fingerprint
from fleetrecover.records.documents import diagnosis_document, plan_document, report_document
from fleetrecover.records.results import RecoveryReport
from fleetrecover.records.saved_plan import SavedPlan
from fleetrecover.snapshots.advice import list_latest_snapshots
from fleetrecover.snapshots.marks import describe_moves_of_recovery
from fleetrecover.survey.cache import ReadCache
from fleetrecover.survivor.choice import Choice, ProofKind
from fleetrecover.util.text import join_host_messages


def recover(env: RecoverEnvironment, options: RecoverOptions, *, agreed: SavedPlan | None = None) -> RecoveryReport:
    """Recover the cluster. If a saved plan is given as `agreed`, run exactly that plan or nothing.

    Raises Undetermined or Refused before any change, and StoppedPartWay, Held or CheckFailed after. Raises Degraded if
    there is nothing to do but the cluster is not healthy.
    """
    if agreed is not None:  # anything else would not be the plan that was agreed to
        retains_revision = options.keep_revision or agreed.keep_revision
        options = replace(
            options, keep_revision=retains_revision, always_learners=agreed.always_learners, saved_bump=agreed.bump
        )
    env.cache.hooks.while_waiting = partial(_read_ahead, env)
    report = run_flow(_Recover(env, options, agreed), env)
    return replace(report, next_steps=report.next_steps + as_advice(describe_commented_hosts(env.fleet)).postponed())


def _read_ahead(env: RecoverEnvironment, survey: Survey) -> None:
    """Fill the cache with what the diagnosis of a lost quorum needs, while silent hosts are waited for."""
    precheck_databases(survey, transport=env.transport, cache=env.cache)
    if not survey.healthy_nodes and find_open_run(survey) is None:
        with suppress(FleetRecoverError):  # the diagnosis lists them again, and reports the error
            list_latest_snapshots(replace(env.fleet, s3=None), env.transport, survey, env.cache)


SAVED_WITHOUT_BUMP = _(
    "The saved plan does not raise the revision, and runs as saved. Watchers may miss writes until you restart them. "
    "To raise the revision, run `{plain_recover}` without --plan."
)

_ALARM_RAISED_MEANWHILE = _(
    "the alarm NOSPACE was raised while you reviewed the plan, and no member takes writes; nothing was changed"
)

Planned = tuple[Diagnosis, Plan]


@dataclass
class _Recover(Flow[Planned, RecoveryReport]):
    """The parts that `run_flow` needs to run a recovery. `saved` is the plan of `--plan`."""

    env: RecoverEnvironment
    options: RecoverOptions
    saved: SavedPlan | None
    shown_locks: LeasedKeys | None = None

    @property
    def command(self) -> str:  # type: ignore[override]
        return self.env.command

    @property
    def cache(self) -> ReadCache:  # type: ignore[override]
        return self.env.cache

    @property
    def unasked(self) -> bool:  # type: ignore[override]
        return self.env.unasked

    def survey_and_plan(
        self, agreed: Observation[Planned] | None
    ) -> Observation[Planned] | NothingToDo[RecoveryReport]:
        # A plan that was confirmed or saved keeps its run id, because its paths and its bump follow from that.
        earlier = agreed or self.saved
        run = earlier.run if earlier else None
        options = replace(self.options, confirmed_survivor=self._confirmed_survivor(agreed))
        survey, diagnosis, plan = survey_and_plan(self.env, options, run=run)
        if plan is None:
            if agreed is None:
                remove_stale_locks(self.env, survey)
            else:  # a member that was briefly unavailable is back
                refuse_if_cluster_went_back(agreed.survey, survey)
            with attach_next_command_to_refusal(survey, merge_dead_hosts(options, survey), diagnosis):
                return NothingToDo(build_report_if_healthy(self.env, survey, diagnosis))
        if agreed is None and self.saved is not None:
            require_same_as_saved_plan(survey, plan, self.saved)
            if self.saved.keep_revision and plan.revision == RevisionChange(RevisionAction.KEEP):
                self.env.events.note(SAVED_WITHOUT_BUMP)
        return Observation(survey, plan.run, (diagnosis, plan))

    def _confirmed_survivor(self, agreed: Observation[Planned] | None) -> str | None:
        if agreed is not None:
            __, plan = agreed.plan
            return plan.survivor
        return self.saved.survivor if self.saved is not None else None

    def list_losses(self, seen: Observation[Planned]) -> Losses | None:
        diagnosis, plan = seen.plan
        run = diagnosis.open_run
        # Once a run has stopped the cluster or moved data, the data in place is no longer the data that is given up.
        if run is not None and plan.resumed and (run.has_moved_data or not seen.survey.healthy_nodes):
            return None
        return compute_survivor_choice_losses(seen.survey, self.env.transport, diagnosis.choice, self.options.survivor)

    def confirm(self, seen: Observation[Planned]) -> None:
        diagnosis, plan = seen.plan
        plan = collect_survivor_leased_keys(plan, diagnosis.choice, seen.survey, self.env.transport)
        self.shown_locks = plan.leased
        if plan.revision is not None and plan.revision.bump:
            moves = describe_moves_of_recovery(seen.survey, self.env.transport, self.env.cache, diagnosis, self.options)
            plan = replace(plan, notes=plan.notes + moves)
        self.env.confirm(seen.survey, diagnosis, replace(plan, lost_objects=seen.losses, exact=self.saved is not None))

    def refuse_changed_plan(self, agreed: Observation[Planned], fresh: Observation[Planned]) -> None:
        agreed_diagnosis, agreed_plan = agreed.plan
        fresh_diagnosis, fresh_plan = fresh.plan
        try:
            refuse_if_plan_changed(agreed.survey, agreed_plan, fresh.survey, fresh_plan)
        except Refused as refusal:
            refusal.ending.brief = _describe_changed_verdict(agreed_diagnosis.verdict, fresh_diagnosis.verdict)
            if would_clear_nospace_alarm(fresh.survey) and not would_clear_nospace_alarm(agreed.survey):
                refusal.ending.brief = _ALARM_RAISED_MEANWHILE
            if self.saved is None:
                refusal.hint = _("review the new plan: `{command}`", command=fresh_diagnosis.command)
            raise
        shown = assess_recovery_loss(agreed.survey, agreed_diagnosis, agreed.losses)
        # "None" then rests on a comparison of keys, which a write on either side makes void.
        must_compare_again = shown.is_none and shown.hosts and fresh is not agreed
        losses = self.list_losses(fresh) if must_compare_again else agreed.losses
        refuse_grown_loss(shown, assess_recovery_loss(fresh.survey, fresh_diagnosis, losses))
        refuse_failover_since_prompt(self.shown_locks, fresh.survey, self.env.transport)

    def build_begin_record(self, seen: Observation[Planned]) -> Mapping[str, Any]:
        diagnosis, plan = seen.plan
        return {
            "remedy": plan.remedy.value,
            "survivor": plan.survivor,
            "dead": sorted(self.options.dead),
            "fingerprint": fingerprint(seen.survey, plan),
            "resumed": plan.resumed,
            "diagnosis": diagnosis_document(seen.survey, diagnosis),
            "plan": plan_document(seen.survey, diagnosis, plan),
        }

    def apply_plan(self, seen: Observation[Planned], handle: RunHandle) -> RecoveryReport:
        diagnosis, plan = seen.plan
        run = RecoveryRun(self.env, self.options, handle, exact=self.saved is not None)
        report = run.execute(seen.survey, diagnosis, plan)
        if plan.remedy is not Remedy.RESET and (plan.given_up or plan.resumed) and report.outcome == "recovered":
            ways = read_backups_for_undelete_advice(seen.survey, self.env.transport, plan.run)
            report = replace(report, next_steps=as_advice(*ways, report.next_steps), after_undelete=report.next_steps)
            if ways:  # the backups have the only copy of those keys
                report = replace(report, cleaning=None)
        return replace(report, losses=seen.losses or run.losses, loss_window=diagnosis.loss_window(seen.survey))

    def build_end_record(self, result: RecoveryReport) -> Mapping[str, Any]:
        return {"outcome": result.outcome, "report": report_document(result)}

    def raise_unless_succeeded(self, result: RecoveryReport) -> RecoveryReport:
        """Return the report of a complete recovery; otherwise raise."""
        return raise_unless_recovered(result)

    def survey_after_stop(self, env: Environment) -> FinalState:
        last = diagnose_after_stop(self.env, self.options)
        if self.saved is None or last.refusal is not None:
            return last
        # The run has changed the nodes, so the saved plan's fingerprint no longer matches.
        outdated = Refused(_("the saved plan is partly applied"), hint=_("leave out --plan to resume it"))
        return replace(last, refusal=outdated)


def require_same_as_saved_plan(survey: Survey, plan: Plan, saved_plan: SavedPlan) -> None:
    """Raise Refused unless the current plan is the saved plan."""
    recorded_on = []
    for node in survey.nodes:
        run_dir = node.run_dir(saved_plan.run)
        if run_dir is not None and not run_dir.stale:
            recorded_on.append(node.name)
    resumes_it = plan.resumed and plan.run == saved_plan.run
    new_plan = _("make a new plan: {command}", command=Ours(("plan",)))
    # A closed run's directories hold its backups, so its id cannot be used again.
    if recorded_on and not resumes_it:
        why = _(
            "the saved plan's run {run} is already closed on {hosts}", run=saved_plan.run, hosts=", ".join(recorded_on)
        )
        raise Refused.with_nothing_changed(why, hint=new_plan)
    if plan.run != saved_plan.run:
        why = _(
            "the saved plan belongs to run {agreed_run}, but run {plan_run} is in progress",
            agreed_run=saved_plan.run,
            plan_run=plan.run,
        )
        raise Refused.with_nothing_changed(why, hint=new_plan)
    if saved_plan.first_format:
        accepted = {first_format_fingerprint(survey, plan)}
    else:  # a plan that was saved without the mark does not say that a side was empty
        accepted = {fingerprint(survey, plan), fingerprint(survey, plan, marks_empty=False)}
    if saved_plan.fingerprint not in accepted:
        raise Refused(
            _("the cluster or the options have changed since that plan was made; nothing was changed"),
            hint=new_plan,
        )


def refuse_if_cluster_went_back(survey: Survey, later_survey: Survey) -> None:
    """Raise Undetermined if the live cluster is behind an earlier survey: wiped members may have bootstrapped a new one."""
    commits = {node.name: node.log.commit for node in survey.nodes if node.log}
    earlier_index = max(commits.values(), default=0)
    highest = highest_revision(list(survey.nodes))
    earlier_revision = highest.revision if highest else 0
    index = max((status.commit for status in later_survey.healthy_statuses), default=0)
    revision = max((status.revision for status in later_survey.healthy_statuses), default=0)
    # A real cluster's commit index and revision never decrease.
    if index < earlier_index or revision < earlier_revision:
        whose = ""
        if commits:
            whose = _(" in {best}'s WAL", best=max(commits, key=commits.__getitem__))
        raise Undetermined(
            _(
                "the live cluster is at index {index}, revision {revision}, but index {earlier_index}, revision "
                "{earlier_revision} was seen a moment ago{whose}. Wiped members may have bootstrapped a new cluster; "
                "nothing was changed",
                index=index,
                revision=revision,
                earlier_index=earlier_index,
                earlier_revision=earlier_revision,
                whose=whose,
            ),
            hint=_("stop etcd on those members before more is written there; `{diagnose}` shows both sides"),
        )


def refuse_if_plan_changed(survey: Survey, plan: Plan, fresh_survey: Survey, fresh_plan: Plan) -> None:
    """Raise Refused, listing the differences, if the second survey gives a different plan from the confirmed one."""
    changed = describe_plan_changes(survey, plan, fresh_survey, fresh_plan)
    if changed:
        raise Refused(
            _(
                "the cluster changed while you reviewed the plan: {changed}; nothing was changed",
                changed=join_text("; ", changed),
            ),
            hint=_("run the same command again"),
        )


def _describe_changed_verdict(before: Verdict, now: Verdict) -> str:
    """Return why a plan no longer holds, if the verdict has changed. Nearly every fact then differs as well."""
    if before is now:
        return ""
    return _(
        "the cluster changed while you reviewed the plan. It was {before}, and is now {now}; nothing was changed",
        before=code_to_message(before.value),
        now=code_to_message(now.value),
    )


def build_report_if_healthy(env: RecoverEnvironment, survey: Survey, diagnosis: Diagnosis) -> RecoveryReport:
    """Return the report for a healthy cluster. Raises Degraded if it is unhealthy in a way that `recover` cannot fix."""
    conclusion = check_and_conclude(survey, diagnosis, env.transport)
    if conclusion.verdict is not Verdict.HEALTHY:
        away = [finding.message for finding in conclusion.diagnosis.findings if finding.code == LEFT_OUT]
        error = Degraded(
            join_text("; ", [conclusion.diagnosis.why, *away, _("nothing was done")]),
            hint=decide_next_steps(survey, conclusion.diagnosis),
        )
        error.ending.diagnosed = Diagnosed(survey, conclusion.diagnosis)
        raise error
    revision = max((node.status.revision for node in survey.nodes if node.status), default=0)
    return RecoveryReport(
        run="",
        outcome="healthy",
        remedy=diagnosis.remedy,
        survivor=None,
        revision_before=revision,
        revision_after=revision,
        verification=None,
    )


def remove_stale_locks(env: RecoverEnvironment, survey: Survey) -> None:
    """Remove a dead run's locks. A run that was killed at its very end leaves them behind with nothing else to do."""
    locks = {node.name: node.hold for node in survey.nodes if node.hold is not None}
    if not locks:
        return
    locked = [survey.node(name) for name in locks]
    try:
        # Taking a lock over proves that its holder is dead, and releasing it removes it.
        with lock_nodes(env, locked, locks[locked[0].name].run):
            env.events.note(_("removed the stale lock of a dead run on {nodes}", nodes=", ".join(locks)))
    except Held as error:
        env.events.note(error.message)


def raise_unless_recovered(report: RecoveryReport) -> RecoveryReport:
    """Return the report of a complete recovery. Otherwise raise an error with the current state and the next command."""
    if report.outcome == "recovered":  # if a check of Kubernetes failed, the report's exit code says so
        return report
    details, hint = failed_checks_detail_and_advice(
        report.verification.checks if report.verification is not None else ()
    )
    error: FleetRecoverError
    if report.outcome == "partial":
        rest = {name: why for name, why in report.left_out.items() if name not in report.dead}
        rest |= {name: failure.message for name, failure in report.failures.items()}
        # The checks expect the hosts that remain to be absent, so what they found would only mislead.
        message = _(
            "the run has stopped, {data}; still to do: {rest}",
            data=_describe_recovered_data(report.survivor),
            rest=join_host_messages(rest),
        )
        error = StoppedPartWay(message, hint=report.next_steps or report.again)
    elif details:
        error = CheckFailed(
            _("all steps completed, but the final check failed: {failed_checks}", failed_checks=details), hint=hint
        )
    else:
        return report
    error.ending.report = report
    error.ending.guard = report.guard
    lost = {name: Unreachable(name, report.left_out[name]) for name in report.unreachable}
    raise error.record_failures({**lost, **report.failures} if report.outcome == "partial" else {})


def _describe_recovered_data(choice: Choice | None) -> str:
    """Describe the recovered data. Claim no loss only if that is proven or no survivor had to be chosen."""
    if choice is None or choice.proof is ProofKind.COMPLETE:
        return _("and nothing was lost")
    return _("with {survivor}'s data (best available). The original data is backed up", survivor=choice.survivor)
