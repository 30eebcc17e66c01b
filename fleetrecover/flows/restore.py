"""Restore a snapshot: survey, fetch and check it, plan, confirm, trial boot, stage, install, start and verify.

Repeating the command resumes it, because the plan is made from the nodes' state. It shares the steps, the lock, the
journal and the backup directory with `recover`, so `undo` and `clean` also work on a restore.
"""

from __future__ import annotations

import secrets
from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any

from fleetrecover.apply.distributions import provide_binaries
from fleetrecover.cluster.losses import Losses
from fleetrecover.errors import (
    CheckFailed,
    Refused,
    StoppedPartWay,
)
from fleetrecover.etcd._leases import LeasedKeys
from fleetrecover.facts import Survey
from fleetrecover.flows._locks import leased_keys_in
from fleetrecover.flows.losses import losses_of_restore
from fleetrecover.flows.restore_planner import RestoreEnvironment, RestoreOptions, RestorePlanner
from fleetrecover.flows.restore_run import RestoreReport, RestoreRun
from fleetrecover.flows.session import CHANGED, Flow, Observation, RunHandle, carry_out
from fleetrecover.language import _
from fleetrecover.planning import restore as r
from fleetrecover.planning.ending import describe_failed
from fleetrecover.planning.restore_inputs import KIND, RestorePlan
from fleetrecover.records.documents import stages_document
from fleetrecover.util.signals import scratch
from fleetrecover.util.text import by_host


def restore(means: RestoreEnvironment, wanted: RestoreOptions) -> RestoreReport:
    """Restore. Raises InputError, Refused, Undetermined before anything was changed; StoppedPartWay, CheckFailed after."""
    with scratch() as directory:
        return carry_out(_Restore(means, RestorePlanner(means, wanted, directory)), means)


def preview(means: RestoreEnvironment, wanted: RestoreOptions) -> tuple[Survey, RestorePlan]:
    """Make every check before the prompt and return the plan, changing nothing. An available cluster is no obstacle."""
    with scratch() as directory:
        flow = _Restore(means, RestorePlanner(means, replace(wanted, replace_living=True), directory))
        seen = flow.look(None)
        plan = replace(seen.plan, lost_objects=flow.list_losses(seen), leased=flow.list_leased())
    if seen.survey.healthy and not (wanted.replace_living or plan.resumed):
        plan = replace(plan, notes=(*plan.notes, _("the cluster is available, so the restore needs --replace-living")))
    return seen.survey, plan


@dataclass(frozen=True)
class _Restore(Flow[RestorePlan, RestoreReport]):
    means: RestoreEnvironment
    planner: RestorePlanner
    command = "snapshot restore"

    def look(self, agreed: Observation[RestorePlan] | None) -> Observation[RestorePlan]:
        run, token = (agreed.run, agreed.plan.token) if agreed else ("", secrets.token_hex(8))
        survey, plan = self.planner.look(run, token)
        return Observation(survey, plan.run, plan)

    def list_losses(self, seen: Observation[RestorePlan]) -> Losses | None:
        # In a resumed restore, the data in place may already be the snapshot's.
        if seen.plan.resumed or self.planner.file is None:
            return None
        return losses_of_restore(seen.survey, self.means.transport, seen.plan.chosen.name, self.planner.file.path)

    def confirm(self, seen: Observation[RestorePlan]) -> None:
        self.means.confirm(seen.survey, replace(seen.plan, lost_objects=seen.losses, leased=self.list_leased()))

    def list_leased(self) -> LeasedKeys | None:
        """Return the snapshot's leased keys; None if a resumed restore no longer needs the file."""
        return leased_keys_in(self.planner.file.path) if self.planner.file is not None else None

    def compare(self, agreed: Observation[RestorePlan], fresh: Observation[RestorePlan]) -> None:
        if r.fingerprint(fresh.survey, fresh.plan) != r.fingerprint(agreed.survey, agreed.plan):
            raise Refused(CHANGED, hint=_("run the same command again"))

    def begun(self, seen: Observation[RestorePlan]) -> Mapping[str, Any]:
        plan = seen.plan
        return {
            "snapshot": plan.chosen.called,
            "taken": plan.chosen.taken,
            "bump": plan.bump,
            "remedy": KIND,
            "dead": sorted(plan.left_out.keys() - plan.unable),
            "sha256": plan.chosen.sha256,
            "revision": plan.chosen.revision,
            "fingerprint": r.fingerprint(seen.survey, plan),
            "resumed": plan.resumed,
            "plan": stages_document(seen.survey, [*plan.stages, *([plan.closing] if plan.closing else [])]),
        }

    def work(self, seen: Observation[RestorePlan], grip: RunHandle) -> RestoreReport:
        provide_binaries(seen.survey, self.means.transport, self.means.events)
        return replace(RestoreRun(self.means, self.planner, grip).work(seen.survey, seen.plan), losses=seen.losses)

    def ended(self, result: RestoreReport) -> Mapping[str, Any]:
        return {
            "outcome": result.outcome,
            "seconds_to_writable": result.seconds_to_writable,
            "seconds_to_whole": result.seconds_to_whole,
            "revision_after": result.judgement.revision,
            "hash_equal": result.judgement.hash_equal,
        }

    def judged(self, result: RestoreReport) -> RestoreReport:
        """Return the report of a complete restore. Otherwise raise an error with the current state and the next command."""
        if not result.judgement.ok:
            details, cure = describe_failed(result.judgement.checks)
            message = _("the snapshot was restored, but the final check failed: {failed_checks}", failed_checks=details)
            raise CheckFailed(message, hint=cure).after(result.failures)
        if result.failures:
            rest = by_host({name: error.message for name, error in result.failures.items()})
            error = StoppedPartWay(_("the snapshot was restored; still to do: {rest}", rest=rest))
            error.guard = result.guard
            raise error.after(result.failures)
        return result


__all__ = ["RestoreEnvironment", "RestoreOptions", "RestoreReport", "preview", "restore"]
