"""Continue a run without the hosts that have failed during it.

The following surveys record them as failed, without querying them. They are planned for as dead, so the run continues with
the plan that a second `recover --dead` would make. `planning._failed_hosts` decides when that is safe.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, cast

from fleetrecover import __version__
from fleetrecover.apply._commits import with_commits
from fleetrecover.apply.driver import Driver
from fleetrecover.apply.start import is_remade
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.errors import FleetRecoverError, OutcomeUnknown, RemoteError, Unreachable, without_host
from fleetrecover.facts import Survey
from fleetrecover.flows.session import Environment, recorded
from fleetrecover.language import _, ngettext
from fleetrecover.model import Command, Host, Result, Transport
from fleetrecover.planning._failed_hosts import Failures, closing, not_continued, setting_aside, writable_members
from fleetrecover.planning.context import PlanContext
from fleetrecover.planning.plan import Plan
from fleetrecover.records.journal import CONTINUES
from fleetrecover.steps import Stage
from fleetrecover.survey._second_opinion import with_inaccessible
from fleetrecover.survey.collect import take_survey
from fleetrecover.util.clock import now
from fleetrecover.util.run_names import short_id


class HostFailed(RemoteError):
    """The run has given the host up. That says nothing about whether it is alive, so no node is asked about it."""

    kind = "failed"


@dataclass(frozen=True)
class _Hiding:
    """A transport that does not query the hosts in `hidden`."""

    inner: Transport
    hidden: Failures

    def batch(self, host: Host, commands: Sequence[Command]) -> list[Result]:
        if host.name in self.hidden:
            raise HostFailed(host.name, without_host(host.name, self.hidden[host.name].message))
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

    def survey(self) -> Survey:
        """Survey all hosts, including those that are left out, and find out which members commit."""
        return self._survey(self.env.transport)

    def _survey(self, transport: Transport) -> Survey:
        return with_inaccessible(with_commits(take_survey(self.env.fleet, transport), transport), transport)

    def decline(self, failed: Collection[str], reason: str) -> None:
        """Record, for the final error message, why the run may not continue without these hosts."""
        self.guard = not_continued(failed, reason) if failed else ""

    def transport(self, more: Failures | None = None) -> Transport:
        """Return the transport for planning. It hides the hosts that are left out, and those in `more`."""
        return self._hiding({**self.errors, **(more or {})})

    def _hiding(self, hidden: Failures) -> Transport:
        return cast("Transport", _Hiding(self.env.transport, hidden)) if hidden else self.env.transport

    def options(self, options: RecoverOptions, more: Failures | None = None) -> RecoverOptions:
        """Return the options that plan without the hosts that are left out, and without those in `more`."""
        failed = frozenset({*self.errors, *(more or {})})
        return replace(options, dead=options.dead | failed, failed=options.failed | failed)

    def context(self, survey: Survey, failed: Failures, run: str) -> PlanContext:
        """Return the context for the steps that concern the `failed` hosts."""
        return PlanContext(
            survey=survey,
            run=run,
            started=now(),
            tool=f"fleetrecover {__version__}",
            options=RecoverOptions(failed=frozenset(failed)),
            left_out={name: error.message for name, error in failed.items()},
        )

    def stop(self, survey: Survey, failed: Failures, run: str) -> Survey:
        """Stop etcd on the failed hosts of a cluster that takes no writes. Return a survey of their final logs.

        A host on which that fails counts as inaccessible. With a quorum nothing is stopped yet, because the quorum may
        depend on such a member until it is removed.
        """
        stages = setting_aside(self.context(survey, {**self.errors, **failed}, run), backs_up=False)
        if writable_members(survey) or not stages:
            return survey
        return self._survey(self._hiding(self.driver_for(survey).run_past_failures(stages)))

    def add(self, survey: Survey, failed: Failures, run: str) -> None:
        """Leave the hosts out from now on. `survey` shows them as they are."""
        self.errors.update(failed)
        self.guard = ""
        ctx = self.context(survey, failed, run)
        self._setting_aside += setting_aside(ctx, backs_up=True)
        self._closing += filter(None, [closing(ctx)])
        self.env.events.note(
            ngettext(
                "{hosts} has failed and is left out. The run continues without it",
                "{hosts} have failed and are left out. The run continues without them",
                len(failed),
                hosts=", ".join(failed),
            )
        )

    def set_aside(self, survey: Survey) -> Transport:
        """Stop etcd and back up its data on the hosts that are no longer members. Return the transport for the final check.

        A failure there is only reported, and that host is not checked.
        """
        stages, self._setting_aside = self._setting_aside, []
        if stages:
            self._unfinished |= self.driver_for(survey).run_past_failures(stages)
        return self._hiding(self._unfinished)

    def close(self, survey: Survey) -> None:
        """Mark the run as finished on the hosts that are left out."""
        stages, self._closing = self._closing, []
        for stage in filter(None, (each.without(self._unfinished) for each in stages)):
            self.driver_for(survey).stage(stage)


def own_errors(failures: Failures) -> dict[str, FleetRecoverError]:
    """Return the failures by the host that they belong to. A wait for a leader fails because of the members that it names."""
    found: dict[str, FleetRecoverError] = {}
    for name, error in failures.items():
        found.update(error.failures or {name: error})
    return found


def has_passed(survey: Survey, host: str, error: FleetRecoverError) -> bool:
    """Return whether the cause of a failure is gone: the host responds again, or its unit is stopped by now."""
    is_back = isinstance(error, Unreachable | OutcomeUnknown) and survey.node(host).accessible
    return is_back or is_remade({host: error})


def later_run_note(plan: Plan) -> str:
    """Return what the operator has to know about a run that has rebuilt the cluster without a failed host."""
    return _(
        "Run {run} restored the quorum after the failure, and has backups of its own. An undo of this run includes it.",
        run=short_id(plan.run),
    )


def record_later_run(cluster: str, plan: Plan, first: str) -> None:
    """Give such a run a journal, so that `runs` lists it and `undo` finds it. Its steps are in the journal of `first`."""
    with recorded(cluster, plan.run, "recover", {"survivor": plan.survivor, CONTINUES: first}) as journal:
        journal.write("end", outcome="continuation")
