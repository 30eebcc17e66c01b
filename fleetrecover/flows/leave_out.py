"""Continue a run without the hosts that have failed during it.

The following surveys record them as failed, without querying them. They are planned for as dead, so the run continues with
the plan that a second `recover --dead` would make. `planning.failed_hosts` decides when that is safe.
"""

from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, cast

from fleetrecover import __version__
from fleetrecover.apply.driver import Driver
from fleetrecover.apply.start import failed_on_recreated_containers
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.errors import (
    FleetRecoverError,
    OutcomeUnknown,
    RemoteError,
    ScriptTimedOut,
    Unreachable,
    strip_host_prefix,
)
from fleetrecover.facts import Survey
from fleetrecover.flows.session import Environment, open_run_journal
from fleetrecover.language import _, ngettext
from fleetrecover.model import Command, Host, Result, Transport
from fleetrecover.planning.context import PlanContext
from fleetrecover.planning.failed_hosts import (
    Failures,
    describe_why_not_continued,
    finish_left_out_stage,
    stop_left_out_stages,
    writable_members,
)
from fleetrecover.planning.plan import Plan
from fleetrecover.records.journal import CONTINUES
from fleetrecover.steps import Stage
from fleetrecover.survey.collect import take_survey
from fleetrecover.survey.second_opinion import probe_inaccessible_hosts
from fleetrecover.survey.status import probe_which_members_commit
from fleetrecover.util.clock import utc_now_iso
from fleetrecover.util.run_names import short_run_id


class HostFailed(RemoteError):
    """The run has given the host up. That says nothing about whether it is alive, so no node is asked about it."""

    kind = "failed"


@dataclass(frozen=True)
class _HostHidingTransport:
    """A transport that does not query the hosts in `hidden`."""

    inner: Transport
    hidden: Failures

    def batch(self, host: Host, commands: Sequence[Command]) -> list[Result]:
        if host.name in self.hidden:
            raise HostFailed(host.name, strip_host_prefix(host.name, self.hidden[host.name].message))
        return self.inner.batch(host, commands)

    def __getattr__(self, name: str) -> Any:
        return getattr(self.inner, name)


@dataclass
class LeftOut:
    """The hosts that a run continues without, each with its own error. `env` reaches every host."""

    env: Environment
    driver_for: Callable[[Survey], Driver]
    errors: dict[str, FleetRecoverError] = field(default_factory=dict)
    later_runs: list[Plan] = field(default_factory=list)  # those that have rebuilt the cluster again, after a failure
    guard: str = ""  # why the run did not continue without other hosts, as a sentence
    _setting_aside: list[Stage] = field(default_factory=list)
    _closing: list[Stage] = field(default_factory=list)
    _unfinished: dict[str, FleetRecoverError] = field(default_factory=dict)  # their stop or backup has failed

    def survey_all_hosts(self) -> Survey:
        """Survey all hosts, including those that are left out, and find out which members commit."""
        return self._survey_with_commit_probe(self.env.transport)

    def _survey_with_commit_probe(self, transport: Transport) -> Survey:
        return probe_inaccessible_hosts(
            probe_which_members_commit(take_survey(self.env.fleet, transport), transport), transport
        )

    def record_why_run_stops(self, failed: Collection[str], reason: str) -> None:
        """Record, for the final error message, why the run may not continue without these hosts."""
        self.guard = describe_why_not_continued(failed, reason) if failed else ""

    def transport_without_failed(self, new_failures: Failures | None = None) -> Transport:
        """Return the transport for planning. It hides the hosts that are left out, and those in `new_failures`."""
        return self._transport_hiding_hosts({**self.errors, **(new_failures or {})})

    def _transport_hiding_hosts(self, hidden: Failures) -> Transport:
        return cast("Transport", _HostHidingTransport(self.env.transport, hidden)) if hidden else self.env.transport

    def options_with_failed_hosts(
        self, options: RecoverOptions, new_failures: Failures | None = None
    ) -> RecoverOptions:
        """Return the options that plan without the hosts that are left out, and without those in `new_failures`."""
        failed = frozenset({*self.errors, *(new_failures or {})})
        return replace(options, dead=options.dead | failed, failed=options.failed | failed)

    def build_plan_context(self, survey: Survey, failed: Failures, run: str) -> PlanContext:
        """Return the context for the steps that concern the `failed` hosts."""
        return PlanContext(
            survey=survey,
            run=run,
            started=utc_now_iso(),
            tool=f"fleetrecover {__version__}",
            options=RecoverOptions(failed=frozenset(failed)),
            left_out={name: error.message for name, error in failed.items()},
        )

    def stop_etcd_on_failed_hosts(self, survey: Survey, failed: Failures, run: str) -> Survey:
        """Stop etcd on the failed hosts of a cluster that takes no writes. Return a survey of their final logs.

        A host on which that fails counts as inaccessible. With a quorum nothing is stopped yet, because the quorum may
        depend on such a member until it is removed.
        """
        stages = stop_left_out_stages(self.build_plan_context(survey, {**self.errors, **failed}, run), backs_up=False)
        if writable_members(survey) or not stages:
            return survey
        return self._survey_with_commit_probe(
            self._transport_hiding_hosts(self.driver_for(survey).run_stages_despite_failures(stages))
        )

    def add_failed_hosts(self, survey: Survey, failed: Failures, run: str) -> None:
        """Leave the hosts out from now on. `survey` shows them as they are."""
        self.errors.update(failed)
        self.guard = ""
        ctx = self.build_plan_context(survey, failed, run)
        self._setting_aside += stop_left_out_stages(ctx, backs_up=True)
        self._closing += filter(None, [finish_left_out_stage(ctx)])
        self.env.events.note(
            ngettext(
                "{hosts} has failed and is left out. The run continues without it",
                "{hosts} have failed and are left out. The run continues without them",
                len(failed),
                hosts=", ".join(failed),
            )
        )

    def stop_and_back_up_hosts(self, survey: Survey) -> Transport:
        """Stop etcd and back up its data on the hosts that are no longer members. Return the transport for the final check.

        A failure there is only reported, and that host is not checked.
        """
        stages, self._setting_aside = self._setting_aside, []
        if stages:
            self._unfinished |= self.driver_for(survey).run_stages_despite_failures(stages)
        return self._transport_hiding_hosts(self._unfinished)

    def mark_run_finished_on_hosts(self, survey: Survey) -> None:
        stages, self._closing = self._closing, []
        for stage in filter(None, (each.without_nodes(self._unfinished) for each in stages)):
            self.driver_for(survey).run_stage(stage)


def regroup_errors_by_causing_host(failures: Failures) -> dict[str, FleetRecoverError]:
    """Return the failures by the host that they belong to. A wait for a leader fails because of the members that it names."""
    found: dict[str, FleetRecoverError] = {}
    for name, error in failures.items():
        found.update(error.ending.failures or {name: error})
    return found


def is_failure_resolved(survey: Survey, host: str, error: FleetRecoverError) -> bool:
    """Return whether the cause of a failure is gone: the host responds again, or its unit is stopped by now."""
    was_lost = isinstance(error, Unreachable | OutcomeUnknown) and not isinstance(error, ScriptTimedOut)
    is_back = was_lost and survey.node(host).is_accessible
    return is_back or failed_on_recreated_containers({host: error})


def describe_continuation_run(plan: Plan) -> str:
    """Return what the operator has to know about a run that has rebuilt the cluster without a failed host."""
    return _(
        "Run {run} restored the quorum after the failure, and has backups of its own. An undo of this run includes it.",
        run=short_run_id(plan.run),
    )


def journal_continuation_run(cluster: str, plan: Plan, first_run: str) -> None:
    """Give such a run a journal, so that `runs` lists it and `undo` finds it. Its steps are in the journal of `first_run`."""
    with open_run_journal(cluster, plan.run, "recover", {"survivor": plan.survivor, CONTINUES: first_run}) as journal:
        journal.write("end", outcome="continuation")
