"""`undo` restores the state from before a run. `clean` deletes a run's backups once the cluster is healthy.

Both use the loop in `session.py`, and both can be interrupted and repeated. `undo` checks its result with a final
survey.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from fleetrecover.apply.driver import Driver
from fleetrecover.apply.events import Events
from fleetrecover.apply.handlers import UNDO
from fleetrecover.cluster.losses import Losses
from fleetrecover.cluster.run_ids import run_paths
from fleetrecover.cluster.runs import find_run, run_of
from fleetrecover.commands.restore import RestoreState, restore_state
from fleetrecover.diagnosis.advice import refuse_without_rights
from fleetrecover.diagnosis.rules.reachability import Again
from fleetrecover.errors import (
    CheckFailed,
    FleetRecoverError,
    InputError,
    Refused,
    RemoteError,
    StoppedPartWay,
    Undetermined,
    Unreachable,
)
from fleetrecover.facts import RESTORE, Survey
from fleetrecover.flows._lost_writes import naming_lost_keys
from fleetrecover.flows.losses import losses_of_undo
from fleetrecover.flows.session import (
    Environment,
    Flow,
    NothingToDo,
    Observation,
    RunHandle,
    carry_out,
    recorded,
    unless_held,
)
from fleetrecover.language import _, formatted, joined
from fleetrecover.model import Fleet, Host, Transport
from fleetrecover.planning import undo as u
from fleetrecover.planning.clean import AcceptedLoss, CleanPlan, check_kept, make_clean, to_remove
from fleetrecover.planning.ending import LastLook, describe_failed, reconnect_advice
from fleetrecover.records._continuations import continuations, continued_run
from fleetrecover.records.documents import stages_document
from fleetrecover.records.journal import Journal
from fleetrecover.records.results import StepResult
from fleetrecover.remote import look_at
from fleetrecover.survey.collect import take_survey
from fleetrecover.survey.kept_data import look_at_kept
from fleetrecover.survey.reader import NodeReader
from fleetrecover.survey.verify import verify
from fleetrecover.util.text import by_host


@dataclass(frozen=True)
class UndoEnvironment:
    """The dependencies of undo and clean. `confirm` shows the plan, and raises unless the operator agrees."""

    fleet: Fleet
    transport: Transport
    events: Events
    confirm: Callable[[Survey, u.UndoPlan | CleanPlan], None]
    sleep: Callable[[float], None] = time.sleep
    clock: Callable[[], float] = time.monotonic


@dataclass(frozen=True)
class UndoReport:
    """The result of undo or clean. `outcome` is "undone", "cleaned", "dry-run", or "nothing" if it was already done."""

    run: str
    outcome: str
    nodes: tuple[str, ...]
    bytes: int = 0
    written_since: int | None = 0
    outcomes: tuple[StepResult, ...] = ()
    notes: tuple[str, ...] = ()
    losses: Losses | None = None


def preview(plan: u.UndoPlan | CleanPlan) -> UndoReport:
    """Return the report of a dry run, which has the plan's figures."""
    if isinstance(plan, CleanPlan):
        return UndoReport(plan.run, "dry-run", tuple(plan.frees), plan.bytes, None, notes=plan.notes)
    return UndoReport(
        plan.run, "dry-run", plan.nodes, 0, plan.written_since, notes=tuple(plan.warnings), losses=plan.lost_objects
    )


def undo(means: UndoEnvironment, wanted: str, accepted: AcceptedLoss | None = None) -> UndoReport:
    """Restore the state from before the run. `accepted` is the data loss that the operator explicitly accepted.

    Raises InputError, Refused or Held before any change, and StoppedPartWay after.
    """
    return carry_out(_Undo(means, wanted, accepted or AcceptedLoss()), means)


def _run_to_undo(survey: Survey, wanted: str) -> str:
    """Return the first run of the command that `wanted` belongs to. Half of that command's undo would leave no quorum."""
    run = _run_meant(survey, wanted)
    first = continued_run(survey.fleet.cluster, run)
    return first if _is_in_effect(survey, first) else run


def _is_in_effect(survey: Survey, run: str) -> bool:
    """Return whether a node has backups of the run that no undo has restored."""
    return any(not run_dir.undone for __, run_dir in run_of(survey, run).dirs)


@dataclass(frozen=True)
class _Undo(Flow[u.UndoPlan, UndoReport]):
    means: UndoEnvironment
    wanted: str
    accepted: AcceptedLoss
    command = "undo"
    stopped = "undo-stopped"

    def look(self, agreed: Observation[u.UndoPlan] | None) -> Observation[u.UndoPlan] | NothingToDo[UndoReport]:
        survey = take_survey(self.means.fleet, self.means.transport)
        refuse_without_rights(survey.nodes)
        with unless_held(self.means, survey):
            run = agreed.run if agreed else _run_to_undo(survey, self.wanted)
            later = [each for each in continuations(survey.fleet.cluster, run) if _is_in_effect(survey, each)]
            survey, plan = _plan(self.means, survey, run, later)
            if not plan.stages and agreed is None:
                return NothingToDo(_nothing_left(survey, plan))
            _refuse_blind(plan, self.accepted)
            return Observation(survey, run, plan)

    def list_losses(self, seen: Observation[u.UndoPlan]) -> Losses | None:
        if seen.plan.agreed or seen.plan.written_since == 0:
            return None
        return losses_of_undo(seen.survey, self.means.transport, seen.run)

    def confirm(self, seen: Observation[u.UndoPlan]) -> None:
        self.means.confirm(seen.survey, replace(seen.plan, lost_objects=seen.losses))

    def compare(self, agreed: Observation[u.UndoPlan], fresh: Observation[u.UndoPlan]) -> None:
        if not _same(agreed.plan, fresh.plan):
            raise Refused(
                _("the cluster changed while you reviewed the plan; nothing was changed"),
                hint=_("run the same command again"),
            )

    def begun(self, seen: Observation[u.UndoPlan]) -> Mapping[str, Any]:
        return {"survivor": seen.plan.survivor, "plan": stages_document(seen.survey, seen.plan.stages)}

    def work(self, seen: Observation[u.UndoPlan], grip: RunHandle) -> UndoReport:
        env, survey, plan = self.means, seen.survey, seen.plan
        outcomes: list[StepResult] = []
        # The agreed plan of several runs is a preview. Each undo is planned from what the one before it has left.
        for later in seen.plan.later:
            outcomes += self.undo_later_run(survey, later, grip)
            survey = take_survey(env.fleet, env.transport)
        if seen.plan.later:
            survey, plan = self.plan_next(survey, seen.run)
        worker = _worker(env, survey, grip.token, grip.journal)
        failed = worker.run_past_failures(plan.stages)
        report = _judge_undo(env, plan, worker, failed)
        return replace(
            report,
            nodes=seen.plan.nodes,
            written_since=seen.plan.written_since,
            outcomes=(*outcomes, *report.outcomes),
            losses=seen.losses,
        )

    def undo_later_run(self, survey: Survey, run: str, grip: RunHandle) -> tuple[StepResult, ...]:
        """Undo a run that continued the wanted one. An unreachable host does not stop the next undo, which reports it."""
        survey, plan = self.plan_next(survey, run)
        with recorded(survey.fleet.cluster, run, self.command, {"survivor": plan.survivor}, self.stopped) as journal:
            worker = _worker(self.means, survey, grip.token, grip.journal)
            failed = worker.run_past_failures(u.distinguish_stages(plan))
            report = _judge_undo(self.means, replace(plan, away={}), worker, failed)
            journal.write("end", **self.ended(report))
        return report.outcomes

    def plan_next(self, survey: Survey, run: str) -> tuple[Survey, u.UndoPlan]:
        """Plan the undo of one of several runs. Raises StoppedPartWay for a refusal, because nodes may have changed."""
        try:
            survey, plan = _plan(self.means, survey, run)
            _refuse_blind(replace(plan, agreed=True), self.accepted)
        except (Refused, Undetermined) as error:
            raise StoppedPartWay(
                _("run {run} is not undone: {problem}", run=run, problem=error.problem), hint=error.hint
            ) from error
        return survey, plan

    def ended(self, result: UndoReport) -> Mapping[str, Any]:
        return {"outcome": result.outcome, "written_since": result.written_since}

    def last_look(self, env: Environment) -> LastLook:
        survey = take_survey(env.fleet, env.transport)
        return LastLook(survey=survey, if_gone=_if_gone(u.silent_hosts(survey)))


def _run_meant(survey: Survey, wanted: str) -> str:
    """Resolve a run id. Raises InputError, or Undetermined if the run may be on an inaccessible node."""
    away = [node.name for node in survey.nodes if not node.accessible]
    known = any(run_dir.run.startswith(wanted) for node in survey.nodes for run_dir in node.keeps)
    try:
        return find_run(survey, wanted)
    except InputError as error:
        if known or not away:
            raise
        raise Undetermined(
            _(
                "{error}; not inspected: {unreachable}; nothing was changed",
                error=error.message,
                unreachable=", ".join(away),
            ),
            hint=_("`fleetrecover survey` shows why; then run the same command again"),
        ) from error


def _plan(env: UndoEnvironment, survey: Survey, run: str, later: Sequence[str] = ()) -> tuple[Survey, u.UndoPlan]:
    """Read the backups, and a restore's progress. Return the survey with them, and the plan of the undo."""
    for each in (*later, run):
        survey = look_at_kept(survey, env.transport, each)
    nodes = {node.name: node for node in survey.nodes if node.accessible and node.keep(run) is not None}
    states: dict[str, RestoreState] = {}
    if any((run_dir := node.keep(run)) and run_dir.pin and run_dir.pin.kind == RESTORE for node in nodes.values()):

        def one(host: Host) -> RestoreState:
            probe = restore_state(run_paths(nodes[host.name], run))
            return NodeReader(host, env.transport).read(probe)

        for name, found in look_at([node.host for node in nodes.values()], one).items():
            if isinstance(found, RemoteError):
                raise Undetermined(
                    _("{message}; nothing was changed", message=found.message), hint=_("run the same command again")
                ) from found
            states[name] = found
    return survey, u.make_undo(survey, run, states, later=later)


def _refuse_blind(plan: u.UndoPlan, accepted: AcceptedLoss) -> None:
    """Refuse to take data with unknown client writes out of service, unless `--accept-loss unknown` was given."""
    if plan.hides and not accepted.unknown:
        raise Refused(
            _(
                "{hides}: the undo of run {run} would leave it behind; nothing was changed",
                hides=plan.hides,
                run=plan.run,
            ),
            hint=_(
                "{instead}; to accept the loss: `fleetrecover undo {run} --accept-loss unknown`",
                instead=plan.instead,
                run=plan.run,
            ),
        )
    if plan.blind and not accepted.unknown:
        where = (
            formatted(" ({})", joined("; ", (formatted("{}: {}", name, why) for name, why in plan.away.items())))
            if plan.away
            else ""
        )
        raise Refused(
            _(
                "cannot tell what clients have written since run {run}{location}, and the undo would discard those "
                "writes; nothing was changed",
                run=plan.run,
                location=where,
            ),
            hint=(
                _(
                    "bring {survivor} back and run the same command again; or, ",
                    survivor=plan.survivor or _("all nodes"),
                )
                if plan.away
                else ""
            )
            + _("to accept any loss: `fleetrecover undo {run} --accept-loss unknown`", run=plan.run),
        )


SLACK = 1000
"""The number of revisions that clients may write while the operator reads the plan, before the confirmation is void."""


def _same(agreed: u.UndoPlan, fresh: u.UndoPlan) -> bool:
    """Return whether the fresh plan is still the one that was confirmed."""
    more = (fresh.written_since or 0) > (agreed.written_since or 0) + SLACK
    known = fresh.written_since is not None or agreed.written_since is None
    return fresh.nodes == agreed.nodes and set(fresh.held_back) == set(agreed.held_back) and known and not more


def _if_gone(silent: Sequence[str]) -> str:
    """Return the advice for the case that these hosts, which an undo needs, are gone for good."""
    return Again("recover", frozenset()).if_gone(silent)


def _nothing_left(survey: Survey, plan: u.UndoPlan) -> UndoReport:
    if plan.away:
        raise StoppedPartWay(
            _(
                "run {run} is undone on every reachable node; still to do: {hosts}",
                run=plan.run,
                hosts=by_host(plan.away),
            ),
            hint=reconnect_advice(survey, [survey.node(name) for name in plan.away]) + _if_gone(plan.silent),
        )
    return UndoReport(plan.run, "nothing", ())


def _judge_undo(
    env: UndoEnvironment, plan: u.UndoPlan, worker: Driver, failed: dict[str, FleetRecoverError]
) -> UndoReport:
    away = dict(plan.away) | {name: error.message for name, error in failed.items()}
    if away:
        raise StoppedPartWay(
            _(
                "run {run} is undone on {nodes}; still to do: {hosts}",
                run=plan.run,
                nodes=", ".join(n for n in plan.nodes if n not in away) or _("no node"),
                hosts=by_host(away),
            ),
        ).after({name: Unreachable(name, why) for name, why in plan.away.items()} | failed)
    wrong = u.remains(take_survey(env.fleet, env.transport, logs=False), plan.run, plan.held_back)
    if wrong:
        raise CheckFailed(
            _(
                "all steps completed, but the nodes differ from their state before the run: {differences}",
                differences=joined("; ", wrong),
            ),
            hint=_("see `fleetrecover survey`"),
        )
    not_started = tuple(
        _("{node}: {name} is not started: {reason}", node=node, name=name, reason=why)
        for (node, name), why in plan.held_back.items()
    )
    not_started += plan.losses
    return UndoReport(plan.run, "undone", plan.nodes, 0, plan.written_since, tuple(worker.outcomes), not_started)


def clean(
    means: UndoEnvironment, wanted: str, accepted: AcceptedLoss | None = None, *, confirmed: bool = False
) -> UndoReport:
    """Delete a run's backups. `accepted` is the data loss that the operator explicitly accepted.

    Raises Refused unless the run is closed, the cluster is complete and healthy, and no backup is ahead of it. This is
    checked before the prompt, and again once the nodes are locked. If an earlier prompt has `confirmed` the run, the
    first of the two is skipped.
    """
    return carry_out(_Clean(means, wanted, accepted or AcceptedLoss(), confirmed), means)


@dataclass(frozen=True)
class _Clean(Flow[CleanPlan, UndoReport]):
    means: UndoEnvironment
    wanted: str
    accepted: AcceptedLoss
    confirmed: bool
    command = "clean"

    def look(self, agreed: Observation[CleanPlan] | None) -> Observation[CleanPlan]:
        """Run every check again under the lock, because the cluster may have failed while the prompt was open."""
        if agreed is None and self.confirmed:  # only the nodes to lock are needed
            survey = take_survey(self.means.fleet, self.means.transport, logs=False)
            run = _run_meant(survey, self.wanted)
            return Observation(survey, run, to_remove(survey, run))
        survey, run, plan = _look_to_clean(self.means, agreed.run if agreed else self.wanted, self.accepted)
        return Observation(survey, run, plan)

    def confirm(self, seen: Observation[CleanPlan]) -> None:
        self.means.confirm(seen.survey, seen.plan)

    def compare(self, agreed: Observation[CleanPlan], fresh: Observation[CleanPlan]) -> None:
        if set(fresh.plan.frees) != set(agreed.plan.frees):
            raise Refused(
                _("the cluster changed while you reviewed the plan; nothing was removed"),
                hint=_("run the same command again"),
            )

    def begun(self, seen: Observation[CleanPlan]) -> Mapping[str, Any]:
        return {"plan": stages_document(seen.survey, seen.plan.stages)}

    def work(self, seen: Observation[CleanPlan], grip: RunHandle) -> UndoReport:
        worker = _worker(self.means, seen.survey, grip.token, grip.journal)
        failed = worker.run_past_failures(seen.plan.stages)
        if failed:
            raise StoppedPartWay(
                _(
                    "not everything was removed: {error}",
                    error=joined("; ", (error.message for error in failed.values())),
                ),
            ).after(failed)
        return UndoReport(seen.run, "cleaned", tuple(seen.plan.frees), seen.plan.bytes, None, tuple(worker.outcomes))

    def ended(self, result: UndoReport) -> Mapping[str, Any]:
        return {"outcome": result.outcome, "bytes": result.bytes}


def _look_to_clean(env: UndoEnvironment, wanted: str, accepted: AcceptedLoss) -> tuple[Survey, str, CleanPlan]:
    """Survey the cluster and the run's backups. Raises Refused if they may still be needed."""
    survey, verification = verify(env.fleet, env.transport, None, take_survey(env.fleet, env.transport))
    refuse_without_rights(survey.nodes, _("nothing was removed"))
    with unless_held(env, survey):
        run = _run_meant(survey, wanted)
        plan = make_clean(survey, run)
        if not verification.ok:
            bad, __ = describe_failed(verification.checks)
            raise Refused(
                _(
                    "the cluster is not healthy, so the backups may still be needed; nothing was removed ({failed_checks})",
                    failed_checks=bad,
                ),
                hint=_("see `fleetrecover verify`"),
            )
        survey = look_at_kept(survey, env.transport, run)
        with naming_lost_keys(survey, env.transport, [run]):
            check_kept(survey, run, accepted)
        return survey, run, plan


def _worker(env: UndoEnvironment, survey: Survey, token: str, journal: Journal) -> Driver:
    driver = Driver(survey, env.transport, token, journal, env.events, env.sleep, env.clock, handlers=UNDO)
    driver.undoable = False
    return driver
