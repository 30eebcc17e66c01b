"""`clean` deletes a run's backups once the cluster is healthy. It can be interrupted and repeated."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from fleetrecover.diagnosis.advice import refuse_missing_permissions
from fleetrecover.diagnosis.verification import Verification
from fleetrecover.endings.run_advice import failed_checks_detail_and_advice
from fleetrecover.errors import Refused, StoppedPartWay
from fleetrecover.facts import Survey
from fleetrecover.flows.lost_writes import add_lost_keys_to_refusal
from fleetrecover.flows.session import Flow, Observation, RunHandle, raise_held_if_run_is_active, run_flow
from fleetrecover.flows.undo.flow import UndoEnvironment, UndoReport, build_undo_driver, resolve_run_on_nodes
from fleetrecover.flows.verification import verify_cluster
from fleetrecover.language import _, join_text
from fleetrecover.planning.undo.clean import (
    AcceptedLoss,
    CleanPlan,
    make_clean_plan,
    plan_backup_removal,
    refuse_unaccepted_loss,
)
from fleetrecover.records.documents import stages_document
from fleetrecover.survey.collect import take_survey
from fleetrecover.survey.kept_data import probe_run_backups


def delete_run_backups(
    env: UndoEnvironment, run_name: str, accepted_loss: AcceptedLoss | None = None, *, confirmed: bool = False
) -> UndoReport:
    """Delete a run's backups. `accepted_loss` is the data loss that the operator explicitly accepted.

    Raises Refused unless the run is closed, the cluster is complete and healthy, and no backup is ahead of it. This is
    checked before the prompt, and again once the nodes are locked. If an earlier prompt has `confirmed` the run, the
    first of the two is skipped.
    """
    return run_flow(_Clean(env, run_name, accepted_loss or AcceptedLoss(), confirmed), env)


@dataclass(frozen=True)
class _Clean(Flow[CleanPlan, UndoReport]):
    env: UndoEnvironment
    run_name: str
    accepted: AcceptedLoss
    confirmed: bool
    command = "clean"

    def survey_and_plan(self, agreed: Observation[CleanPlan] | None) -> Observation[CleanPlan]:
        """Run every check again under the lock, because the cluster may have failed while the prompt was open."""
        if agreed is None and self.confirmed:  # only the nodes to lock are needed
            survey = take_survey(self.env.fleet, self.env.transport, logs=False)
            run = resolve_run_on_nodes(survey, self.run_name)
            return Observation(survey, run, plan_backup_removal(survey, run))
        survey, run, plan = _survey_and_plan_clean(self.env, agreed.run if agreed else self.run_name, self.accepted)
        return Observation(survey, run, plan)

    def confirm(self, seen: Observation[CleanPlan]) -> None:
        self.env.confirm(seen.survey, seen.plan)

    def refuse_changed_plan(self, agreed: Observation[CleanPlan], fresh: Observation[CleanPlan]) -> None:
        if set(fresh.plan.frees) != set(agreed.plan.frees):
            raise Refused(
                _("the cluster changed while you reviewed the plan; nothing was removed"),
                hint=_("run the same command again"),
            )

    def build_begin_record(self, seen: Observation[CleanPlan]) -> Mapping[str, Any]:
        return {"plan": stages_document(seen.survey, seen.plan.stages)}

    def apply_plan(self, seen: Observation[CleanPlan], handle: RunHandle) -> UndoReport:
        driver = build_undo_driver(self.env, seen.survey, handle)
        failed = driver.run_stages_despite_failures(seen.plan.stages)
        if failed:
            raise StoppedPartWay(
                _(
                    "not everything was removed: {error}",
                    error=join_text("; ", (error.message for error in failed.values())),
                ),
            ).record_failures(failed)
        return UndoReport(
            seen.run, "cleaned", tuple(seen.plan.frees), seen.plan.freed_bytes, None, tuple(driver.outcomes)
        )

    def build_end_record(self, result: UndoReport) -> Mapping[str, Any]:
        return {"outcome": result.outcome, "bytes": result.bytes}


def _survey_and_plan_clean(
    env: UndoEnvironment, run_name: str, accepted_loss: AcceptedLoss
) -> tuple[Survey, str, CleanPlan]:
    """Survey the cluster and the run's backups. Raises Refused if they may still be needed."""
    survey, verification = verify_cluster(env.fleet, env.transport, None, take_survey(env.fleet, env.transport))
    refuse_missing_permissions(survey.nodes, _("nothing was removed"))
    with raise_held_if_run_is_active(env, survey):
        run = resolve_run_on_nodes(survey, run_name)
        plan = make_clean_plan(survey, run)
        require_healthy_cluster(verification)
        survey = probe_run_backups(survey, env.transport, run)
        with add_lost_keys_to_refusal(survey, env.transport, [run]):
            refuse_unaccepted_loss(survey, run, accepted_loss)
        return survey, run, plan


def require_healthy_cluster(verification: Verification) -> None:
    """Raise Refused if a check has failed. No option lifts this refusal, so it comes before that of a loss."""
    if not verification.ok:
        bad, __ = failed_checks_detail_and_advice(verification.checks)
        raise Refused(
            _(
                "the cluster is not healthy, so the backups may still be needed; nothing was removed ({failed_checks})",
                failed_checks=bad,
            ),
            hint=_("see `{verify}`"),
        )
