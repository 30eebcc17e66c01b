"""Restore a snapshot: survey, fetch and check it, plan, confirm, trial boot, stage, install, start and verify.

Repeating the command resumes it, because the plan is made from the nodes' state. It shares the steps, the lock, the
journal and the backup directory with `recover`, so `undo` and `clean` also work on a restore.
"""

import secrets
from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any

from fleetrecover.apply.distributions import upload_missing_binaries
from fleetrecover.endings.run_advice import failed_checks_detail_and_advice
from fleetrecover.errors import CheckFailed, Refused, StoppedPartWay
from fleetrecover.etcd.leases import LeasedKeys
from fleetrecover.facts import RESTORE, Survey
from fleetrecover.flows.leased_keys import read_snapshot_leased_keys, refuse_failover_since_prompt
from fleetrecover.flows.losses import compute_restore_losses
from fleetrecover.flows.restore.observe import RestoreEnvironment, RestoreOptions, RestorePlanner
from fleetrecover.flows.restore.run import RestoreReport, RestoreRun
from fleetrecover.flows.session import CHANGED, Flow, Observation, RunHandle, run_flow
from fleetrecover.kubernetes.losses import Losses
from fleetrecover.language import _
from fleetrecover.planning.data_loss import assess_restore_loss, refuse_grown_loss
from fleetrecover.planning.restore import planner as r
from fleetrecover.planning.restore.inputs import RestorePlan
from fleetrecover.records.documents import checks_document, diagnosis_document, stages_document
from fleetrecover.util.signals import scratch_directory
from fleetrecover.util.text import join_host_messages


def restore_snapshot(env: RestoreEnvironment, options: RestoreOptions) -> RestoreReport:
    """Restore. Raises InputError, Refused, Undetermined before anything was changed; StoppedPartWay, CheckFailed after."""
    with scratch_directory() as directory:
        return run_flow(_Restore(env, RestorePlanner(env, options, directory)), env)


def preview_restore(env: RestoreEnvironment, options: RestoreOptions) -> tuple[Survey, RestorePlan]:
    """Make every check before the prompt and return the plan, changing nothing. An available cluster is no obstacle."""
    with scratch_directory() as directory:
        flow = _Restore(env, RestorePlanner(env, replace(options, replace_living=True, dry_run=True), directory))
        seen = flow.survey_and_plan(None)
        plan = replace(seen.plan, lost_objects=flow.list_losses(seen), leased=flow.list_locks(seen))
    if seen.survey.healthy_nodes and not (options.replace_living or plan.has_moved_data):
        plan = replace(plan, notes=(*plan.notes, _("the cluster is available, so the restore needs --replace-living")))
    return seen.survey, plan


@dataclass
class _Restore(Flow[RestorePlan, RestoreReport]):
    env: RestoreEnvironment
    planner: RestorePlanner
    shown_locks: LeasedKeys | None = None
    command = "snapshot restore"
    repeats_closed_run = True

    def survey_and_plan(self, agreed: Observation[RestorePlan] | None) -> Observation[RestorePlan]:
        run, token = (agreed.run, agreed.plan.token) if agreed else ("", secrets.token_hex(8))
        survey, plan = self.planner.survey_and_plan(run, token)
        return Observation(survey, plan.run, plan)

    def list_losses(self, seen: Observation[RestorePlan]) -> Losses | None:
        if seen.plan.has_moved_data or self.planner.file is None:
            return None
        return compute_restore_losses(seen.survey, self.env.transport, seen.plan.chosen.name, self.planner.file.path)

    def confirm(self, seen: Observation[RestorePlan]) -> None:
        self.shown_locks = self.list_locks(seen)
        self.env.confirm(seen.survey, replace(seen.plan, lost_objects=seen.losses, leased=self.shown_locks))

    def list_locks(self, seen: Observation[RestorePlan]) -> LeasedKeys | None:
        """Return the snapshot's leased keys; None if a resumed restore no longer needs the file."""
        if self.planner.file is None:
            return None
        return read_snapshot_leased_keys(self.planner.file.path, seen.plan, seen.survey, self.env.transport)

    def refuse_changed_plan(self, agreed: Observation[RestorePlan], fresh: Observation[RestorePlan]) -> None:
        if r.fingerprint_restore_plan(fresh.survey, fresh.plan) != r.fingerprint_restore_plan(
            agreed.survey, agreed.plan
        ):
            raise Refused(CHANGED, hint=_("run the same command again"))
        refuse_grown_loss(assess_restore_loss(agreed.survey), assess_restore_loss(fresh.survey))
        refuse_failover_since_prompt(self.shown_locks, fresh.survey, self.env.transport)

    def build_begin_record(self, seen: Observation[RestorePlan]) -> Mapping[str, Any]:
        plan = seen.plan
        return {
            "snapshot": plan.chosen.display_name,
            "taken": plan.chosen.taken,
            "bump": plan.bump,
            "remedy": RESTORE,
            "dead": sorted(plan.left_out.keys() - plan.hosts_unable_to_join),
            "diagnosis": self.planner.diagnosis and diagnosis_document(seen.survey, self.planner.diagnosis),
            "sha256": plan.chosen.sha256,
            "revision": plan.chosen.revision,
            "fingerprint": r.fingerprint_restore_plan(seen.survey, plan),
            "resumed": plan.resumed,
            "plan": stages_document(seen.survey, [*plan.stages, *([plan.closing] if plan.closing else [])]),
        }

    def apply_plan(self, seen: Observation[RestorePlan], handle: RunHandle) -> RestoreReport:
        upload_missing_binaries(seen.survey, self.env.transport, self.env.events)
        return replace(RestoreRun(self.env, self.planner, handle).execute(seen.survey, seen.plan), losses=seen.losses)

    def build_end_record(self, result: RestoreReport) -> Mapping[str, Any]:
        return {
            "outcome": result.outcome,
            "seconds_to_writable": result.seconds_to_writable,
            "seconds_to_whole": result.seconds_to_whole,
            "revision_after": result.etcd_verification.revision,
            "hash_equal": result.etcd_verification.hash_equal,
            "checks": checks_document(result.verification),
        }

    def raise_unless_succeeded(self, result: RestoreReport) -> RestoreReport:
        """Return the report of a complete restore. Otherwise raise an error with the current state and the next command."""
        if not result.etcd_verification.ok:
            details, hint = failed_checks_detail_and_advice(result.etcd_verification.checks)
            message = _("the snapshot was restored, but the final check failed: {failed_checks}", failed_checks=details)
            raise CheckFailed(message, hint=hint).record_failures(result.failures)
        if result.failures:
            rest = join_host_messages({name: error.message for name, error in result.failures.items()})
            error = StoppedPartWay(_("the snapshot was restored; still to do: {rest}", rest=rest))
            error.ending.guard = result.guard
            raise error.record_failures(result.failures)
        return result
