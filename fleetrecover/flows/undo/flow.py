"""`undo` restores the state from before a run, and checks the result with a final survey.

It uses the loop in `session.py`, and can be interrupted and repeated. `cleanup.py` shares its environment and report.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import KW_ONLY, dataclass, field, replace
from functools import partial
from itertools import takewhile
from operator import attrgetter
from typing import Any

from fleetrecover import limits
from fleetrecover.apply.driver import Driver
from fleetrecover.apply.handlers import UNDO
from fleetrecover.cluster.bumps import find_run_awaiting_raise
from fleetrecover.cluster.members import quorum
from fleetrecover.cluster.runs import find_previous_run, find_run_id_on_nodes, run_by_id, run_paths
from fleetrecover.diagnosis.advice import refuse_missing_permissions
from fleetrecover.diagnosis.kubernetes import KubernetesHealth
from fleetrecover.diagnosis.rules.reachability import Again
from fleetrecover.diagnosis.verification import Verification
from fleetrecover.endings.run_advice import FinalState, reconnect_advice, restart_clients_advice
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
from fleetrecover.etcd.leases import LeasedKeys
from fleetrecover.facts import RESTORE, Survey
from fleetrecover.flows.last_checks import await_and_check_kubernetes
from fleetrecover.flows.leased_keys import read_backup_leased_keys, refuse_failover_since_prompt
from fleetrecover.flows.losses import compute_undo_losses
from fleetrecover.flows.recovery.observe import RecoverEnvironment
from fleetrecover.flows.session import (
    Environment,
    Flow,
    NothingToDo,
    Observation,
    RunHandle,
    open_run_journal,
    raise_held_if_run_is_active,
    run_flow,
)
from fleetrecover.flows.undo.revision import may_have_served, raise_revision_for_undo
from fleetrecover.kubernetes.losses import Losses
from fleetrecover.language import RECOVER, Ours, Rerun, _, format_text, join_text
from fleetrecover.model import Host
from fleetrecover.next_steps import Advice, NextStep, as_advice
from fleetrecover.planning.undo import planner as u
from fleetrecover.planning.undo.clean import AcceptedLoss, CleanPlan
from fleetrecover.planning.undo.revision import (
    find_raising_run,
    has_undo_begun_to_hold,
    list_raising_runs_to_undo,
    may_plan_raise,
    reopen_held_undo,
    with_raise_recorded,
)
from fleetrecover.planning.undo.safety import build_lower_revision_refusal
from fleetrecover.records.documents import checks_document, stages_document
from fleetrecover.records.journal import find_original_run, list_continuation_runs
from fleetrecover.records.results import StepResult
from fleetrecover.remote import probe_hosts
from fleetrecover.shell.restore import RestoreState, read_restore_progress
from fleetrecover.snapshots.kept import move_kept_snapshots_back
from fleetrecover.snapshots.marks import release_marks_of_undone_restore
from fleetrecover.steps import StageName
from fleetrecover.survey.cache import HostHints, ReadCache
from fleetrecover.survey.collect import take_survey
from fleetrecover.survey.kept_data import probe_run_backups
from fleetrecover.survey.reader import NodeReader
from fleetrecover.util.signals import wait_unless_interrupted
from fleetrecover.util.text import join_host_messages

SLACK = 1000
"""The number of revisions that clients may write while the operator reads the plan, before the confirmation is void."""


@dataclass(frozen=True)
class UndoEnvironment(Environment):
    """The dependencies of undo and clean."""

    confirm: Callable[[Survey, u.UndoPlan | CleanPlan], None]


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
    _: KW_ONLY
    changed_members: bool = True  # as `UndoPlan.changes_members`
    is_available: bool | None = None  # at the end of an undo; None if that was not checked
    lowered_revision: bool = False  # clients that watch have to be restarted
    kubernetes: KubernetesHealth = field(default_factory=KubernetesHealth)
    verification: Verification | None = None  # by the recovery that has raised the revision
    holds: bool = False  # as in `UndoPlan`
    previous_run: str | None = None  # if there was nothing to do


def build_dry_run_report(plan: u.UndoPlan | CleanPlan) -> UndoReport:
    """Return the report of a dry run, which has the plan's figures."""
    if isinstance(plan, CleanPlan):
        return UndoReport(plan.run, "dry-run", tuple(plan.frees), plan.freed_bytes, None, notes=plan.notes)
    return UndoReport(
        plan.run,
        "dry-run",
        plan.nodes,
        0,
        plan.written_since,
        notes=(*plan.warnings, *plan.notes),
        losses=plan.lost_objects,
    )


def undo_run(
    env: UndoEnvironment, run_name: str, accepted_loss: AcceptedLoss | None = None, *, keep_revision: bool = False
) -> UndoReport:
    """Restore the state from before the run. `accepted_loss` is the data loss that the operator explicitly accepted.

    `keep_revision` starts the old data even below a revision that clients have seen. Raises InputError, Refused or Held before
    any change, and StoppedPartWay after.
    """
    return run_flow(_Undo(env, run_name, accepted_loss or AcceptedLoss(), keep_revision), env)


def _resolve_run_to_undo(survey: Survey, run_name: str) -> str:
    """Return the first run of the command that `run_name` belongs to. Half of that command's undo would leave no quorum."""
    run = resolve_run_on_nodes(survey, run_name)
    undone = run_by_id(survey, run).undoes
    if undone and not run_by_id(survey, undone).dirs:  # `clean` has removed that run
        raise Refused.with_nothing_changed(_("run {run} is part of the undo of run {undone}", run=run, undone=undone))
    run = undone or run
    first = find_original_run(survey.fleet.cluster, run)
    return first if _is_run_in_effect(survey, first) else run


def _is_run_in_effect(survey: Survey, run: str) -> bool:
    """Return whether a node has backups of the run that no undo has restored."""
    return any(not run_dir.undone for __, run_dir in run_by_id(survey, run).dirs)


def _list_later_runs(survey: Survey, run: str) -> list[str]:
    """Return the runs that are undone together with this one and before it, latest first."""
    later = set(list_continuation_runs(survey.fleet.cluster, run))
    if _is_run_in_effect(survey, run):  # otherwise there is nothing to make way for
        later.update(list_raising_runs_to_undo(survey, run))
    return sorted((each for each in later if _is_run_in_effect(survey, each)), reverse=True)


@dataclass
class _Undo(Flow[u.UndoPlan, UndoReport]):
    env: UndoEnvironment
    run_name: str
    accepted: AcceptedLoss
    keep_revision: bool
    verification: Verification | None = None
    shown_locks: LeasedKeys | None = None
    command = "undo"
    stopped = "undo-stopped"

    def survey_and_plan(
        self, agreed: Observation[u.UndoPlan] | None
    ) -> Observation[u.UndoPlan] | NothingToDo[UndoReport]:
        survey = take_survey(self.env.fleet, self.env.transport)
        refuse_missing_permissions(survey.nodes)
        with raise_held_if_run_is_active(self.env, survey):
            run = agreed.run if agreed else _resolve_run_to_undo(survey, self.run_name)
            releases = self.keep_revision and find_run_awaiting_raise(survey) == run
            if releases:
                survey = reopen_held_undo(survey, run)
            later = _list_later_runs(survey, run)
            may_raise = may_plan_raise(survey, run, later)
            survey, make_plan = _read_backups(self.env, survey, run, later)
            plan = make_plan(may_raise=may_raise)
            if releases:
                plan = replace(plan, lowers_revision=True)
            elif self.must_hold(survey, plan):
                plan = make_plan(holds=True)
            if not plan.stages and agreed is None:
                return NothingToDo(_build_already_undone_report(survey, plan))
            if plan.blinds_watchers and not plan.agreed and not self.keep_revision:
                accepted = (
                    ("--accept-loss", "unknown") if plan.discards_unknown_writes and self.accepted.unknown else ()
                )
                raise build_lower_revision_refusal(survey, run, Rerun(("undo", run, *accepted, "--keep-revision")))
            _refuse_unknown_write_loss(plan, self.accepted)
            return Observation(survey, run, plan)

    def must_hold(self, survey: Survey, plan: u.UndoPlan) -> bool:
        """Return whether the members stay stopped, so that no returning machine gives them a quorum at the old revision."""
        if self.keep_revision:
            return False
        if plan.agreed:
            return has_undo_begun_to_hold(survey, [plan.run, *plan.later])
        return plan.goes_below_served_revision and not plan.leaves_quorum

    def list_losses(self, seen: Observation[u.UndoPlan]) -> Losses | None:
        if seen.plan.agreed or seen.plan.written_since == 0:
            return None
        return compute_undo_losses(seen.survey, self.env.transport, seen.run)

    def confirm(self, seen: Observation[u.UndoPlan]) -> None:
        plan, leased = seen.plan, read_backup_leased_keys(seen.survey, self.env.transport, seen.run)
        # An undo that has begun must be able to finish, and Patroni cannot have failed over without a write.
        if leased is not None and (plan.agreed or (plan.written_since == 0 and not plan.has_served)):
            leased = replace(leased, primaries=frozenset(), still_leading=frozenset())
        self.shown_locks = leased
        self.env.confirm(seen.survey, replace(plan, lost_objects=seen.losses, leased=leased))

    def refuse_changed_plan(self, agreed: Observation[u.UndoPlan], fresh: Observation[u.UndoPlan]) -> None:
        if not _is_same_undo_plan(agreed.plan, fresh.plan):
            raise Refused(
                _("the cluster changed while you reviewed the plan; nothing was changed"),
                hint=_("run the same command again"),
            )
        refuse_failover_since_prompt(self.shown_locks, fresh.survey, self.env.transport)

    def build_begin_record(self, seen: Observation[u.UndoPlan]) -> Mapping[str, Any]:
        return {"survivor": seen.plan.survivor, "plan": stages_document(seen.survey, seen.plan.stages)}

    def apply_plan(self, seen: Observation[u.UndoPlan], handle: RunHandle) -> UndoReport:
        env, survey, plan = self.env, seen.survey, seen.plan
        outcomes: list[StepResult] = []
        # The agreed plan of several runs is a preview. Each undo is planned from what the one before it has left.
        for later in seen.plan.later:
            outcomes += self.undo_later_run(survey, later, handle, before_raise=seen.plan.raises_revision)
            survey = take_survey(env.fleet, env.transport)
        if seen.plan.later:
            survey, plan = self.plan_next_undo(
                survey, seen.run, may_raise=seen.plan.raises_revision, holds=seen.plan.holds
            )
        lowers_revision, notes = seen.plan.lowers_revision or plan.lowers_revision, []
        if plan.raises_revision:
            problem = self.raise_revision(survey, plan, handle, outcomes)
            survey = take_survey(env.fleet, env.transport) if problem else self.survey_after_raise(survey, handle)
            survey, plan = self.plan_next_undo(survey, seen.run)
            lowers_revision = bool(problem)
            notes += [_("the revision could not be raised: {problem}", problem=problem)] if problem else []
        driver = build_undo_driver(env, survey, handle)
        failed = driver.run_stages_despite_failures(plan.stages)
        with _add_advice_on_error(advise_on_revision(plan.run, holds=plan.holds, is_lowered=lowers_revision)):
            # Hosts that an earlier attempt has held no longer look as they did before the run.
            report = _verify_undo_and_report(env, plan, driver, failed, only=plan.nodes if plan.agreed else None)
        if seen.plan.changes_members and seen.plan.kind == RESTORE:
            release_marks_of_undone_restore(seen.survey, env.transport, env.events, seen.run)
        if seen.plan.changes_members:
            move_kept_snapshots_back(seen.survey, env.transport, env.events, seen.run)
            report = _await_cluster(env, plan, report, handle)
        return replace(
            report,
            notes=(*report.notes, *notes),
            lowered_revision=lowers_revision,
            holds=plan.holds,
            verification=self.verification,
            nodes=seen.plan.nodes,
            changed_members=seen.plan.changes_members,
            written_since=seen.plan.written_since,
            outcomes=(*outcomes, *report.outcomes),
            losses=seen.losses,
        )

    def survey_after_raise(self, before: Survey, handle: RunHandle) -> Survey:
        """Survey the hosts, and wait for them if none responds. Raises StoppedPartWay if they stay unreachable."""
        fleet, transport = self.env.fleet, self.env.transport
        survey = take_survey(fleet, transport)
        # Waiting for only some of the hosts would keep the API servers of the others stopped.
        if not any(node.is_accessible for node in survey.nodes):
            reconnect = build_undo_driver(self.env, before, handle).reconnect_policy
            hints = HostHints(awaited={node.name: reconnect for node in survey.nodes})
            survey = take_survey(fleet, transport, cache=ReadCache(hints=hints))
        if not any(node.is_accessible for node in survey.nodes):
            raise _build_unfinished_raise_error(survey, _("start etcd's dependents, and close the undo"))
        return survey

    def raise_revision(self, survey: Survey, plan: u.UndoPlan, handle: RunHandle, outcomes: list[StepResult]) -> str:
        """Run the plan up to and including its stage RAISE. Return why that has failed and left nothing behind, or ""."""
        env = self.env
        driver = build_undo_driver(env, survey, handle)
        failed = driver.run_stages_despite_failures(
            list(takewhile(lambda stage: stage.name != StageName.RAISE, plan.stages))
        )
        outcomes += driver.outcomes
        if failed:
            return join_host_messages({name: error.message for name, error in failed.items()})
        recovery = RecoverEnvironment(
            env.fleet, env.transport, env.events, _refuse_prompt, sleep=env.sleep, clock=env.clock
        )
        try:
            self.verification = raise_revision_for_undo(
                recovery, plan.run, replace(handle, is_inner_run=True), outcomes
            )
        except (Refused, Undetermined, InputError, StoppedPartWay, CheckFailed) as error:
            survey = take_survey(env.fleet, env.transport)
            raising = find_raising_run(survey, plan.run)
            if raising is not None and may_have_served(raising):
                raise self.stop_after_start(survey, plan, handle, error) from error
            if raising is not None:
                outcomes += self.undo_later_run(survey, raising.id, handle)
            return error.ending.problem
        return ""

    def stop_after_start(
        self, survey: Survey, plan: u.UndoPlan, handle: RunHandle, error: FleetRecoverError
    ) -> StoppedPartWay:
        """Return the error for a recovery that failed after clients could write. If they can, Kubernetes is started first."""
        dependents = [stage for stage in plan.stages if stage.name == StageName.DEPENDENTS and survey.healthy_nodes]
        build_undo_driver(self.env, survey, handle).run_stages_despite_failures(dependents)
        stopped = _build_unfinished_raise_error(survey, error.ending.problem)
        # The recovery's own advice would be `recover`, which refuses while this undo is open.
        stopped.hint = _("remove the cause, then finish the undo: `{undo}`", undo=Ours(("undo", plan.run)))
        return stopped.record_failures({**stopped.ending.failures, **error.ending.failures})

    def undo_later_run(
        self, survey: Survey, run: str, handle: RunHandle, *, before_raise: bool = False
    ) -> tuple[StepResult, ...]:
        """Undo a run that continued the wanted one. An unreachable host does not stop the next undo, which reports it."""
        survey, plan = self.plan_next_undo(survey, run)
        if before_raise:
            plan = replace(plan, stages=with_raise_recorded(plan.stages))
        with open_run_journal(
            survey.fleet.cluster, run, self.command, {"survivor": plan.survivor}, self.stopped
        ) as journal:
            driver = build_undo_driver(self.env, survey, replace(handle, is_inner_run=True))
            failed = driver.run_stages_despite_failures(u.suffix_stage_names_with_run(plan))
            report = _verify_undo_and_report(self.env, replace(plan, away={}), driver, failed, only=plan.nodes)
            journal.write("end", **self.build_end_record(report))
        return report.outcomes

    def plan_next_undo(
        self, survey: Survey, run: str, *, may_raise: bool = False, holds: bool = False
    ) -> tuple[Survey, u.UndoPlan]:
        """Plan the undo of one of several runs. Raises StoppedPartWay for a refusal, because nodes may have changed."""
        try:
            survey, make_plan = _read_backups(self.env, survey, run)
            plan = make_plan(may_raise=may_raise, holds=holds)
            _refuse_unknown_write_loss(replace(plan, agreed=True), self.accepted)
        except (Refused, Undetermined) as error:
            raise StoppedPartWay(
                _("run {run} is not undone: {problem}", run=run, problem=error.ending.problem), hint=error.hint
            ) from error
        return survey, plan

    def build_end_record(self, result: UndoReport) -> Mapping[str, Any]:
        checks = checks_document(result.verification) if result.verification is not None else []
        return {"outcome": result.outcome, "written_since": result.written_since, "checks": checks}

    def survey_after_stop(self, env: Environment) -> FinalState:
        survey = take_survey(env.fleet, env.transport)
        return FinalState(survey=survey, if_gone=_hosts_gone_advice(u.unresponsive_hosts(survey)))


def _refuse_prompt(*__: object) -> None:
    raise Refused(_("an undo replaces no member"))


def _build_unfinished_raise_error(survey: Survey, rest: str) -> StoppedPartWay:
    error = StoppedPartWay(_("the old data is back with a raised revision; still to do: {rest}", rest=rest))
    away = (node for node in survey.nodes if not node.is_accessible)
    return error.record_failures({node.name: Unreachable(node.name, u.why_unreachable(node)) for node in away})


def advise_on_revision(run: str, *, holds: bool, is_lowered: bool) -> Advice:
    """Return what an undo leaves to do about the revision."""
    if not holds:
        return as_advice(restart_clients_advice() if is_lowered else None)
    step = _(
        "The old members stay stopped, with their restart policies disabled. To start them above the revision that "
        "clients have seen, run `{recover}`",
        recover=RECOVER,
    )
    anyway = _(
        "Or keep the old revision, and start those that ran before the run. After that, as after a start by hand, restart "
        "the API servers first, and then every other client that watches: `{command}`",
        command=Rerun(("undo", run, "--keep-revision")),
    )
    absent = _("Note: {note}", note=u.ABSENT_QUORUM) if is_lowered else None
    return as_advice(step, NextStep(anyway, is_alternative=True)) + as_advice(absent).postponed()


@contextmanager
def _add_advice_on_error(advice: Advice) -> Iterator[None]:
    """Add advice to the error of an undo that lacks a host. The other members may serve all the same."""
    try:
        yield
    except (StoppedPartWay, CheckFailed) as error:
        error.ending.advice += advice.postponed()
        raise


def resolve_run_on_nodes(survey: Survey, run_name: str) -> str:
    """Resolve a run id. Raises InputError, or Undetermined if the run may be on an inaccessible node."""
    away = [node.name for node in survey.nodes if not node.is_accessible]
    known = any(run_dir.run.startswith(run_name) for node in survey.nodes for run_dir in node.run_dirs)
    try:
        return find_run_id_on_nodes(survey, run_name)
    except InputError as error:
        if known or not away:
            raise
        raise Undetermined(
            _(
                "{error}; not inspected: {unreachable}; nothing was changed",
                error=error.message,
                unreachable=", ".join(away),
            ),
            hint=_("`{survey}` shows why; then run the same command again"),
        ) from error


def _read_backups(
    env: UndoEnvironment, survey: Survey, run: str, later: Sequence[str] = ()
) -> tuple[Survey, Callable[..., u.UndoPlan]]:
    """Read the backups, and a restore's progress. Return the survey with them, and `make_undo_plan` for that survey."""
    for each in (*later, run):
        survey = probe_run_backups(survey, env.transport, each)
    nodes = {node.name: node for node in survey.nodes if node.is_accessible and node.run_dir(run) is not None}
    states: dict[str, RestoreState] = {}
    if any(
        (run_dir := node.run_dir(run)) and run_dir.manifest and run_dir.manifest.kind == RESTORE
        for node in nodes.values()
    ):

        def read_host_state(host: Host) -> RestoreState:
            probe = read_restore_progress(run_paths(nodes[host.name], run))
            return NodeReader(host, env.transport).read(probe)

        for name, found in probe_hosts([node.host for node in nodes.values()], read_host_state).items():
            if isinstance(found, RemoteError):
                raise Undetermined(
                    _("{message}; nothing was changed", message=found.message), hint=_("run the same command again")
                ) from found
            states[name] = found
    return survey, partial(u.make_undo_plan, survey, run, states, later_runs=later)


def _refuse_unknown_write_loss(plan: u.UndoPlan, accepted_loss: AcceptedLoss) -> None:
    """Refuse to take data with unknown client writes out of service, unless `--accept-loss unknown` was given."""
    if plan.hides and not accepted_loss.unknown:
        raise Refused(
            _(
                "{hides}: the undo of run {run} would leave it behind; nothing was changed",
                hides=plan.hides,
                run=plan.run,
            ),
            hint=_(
                "{instead}; to accept the loss: `{undo}`",
                instead=plan.instead,
                undo=Ours(("undo", plan.run, "--accept-loss", "unknown")),
            ),
        )
    if plan.discards_unknown_writes and not accepted_loss.unknown:
        kept = ("--keep-revision",) if plan.blinds_watchers else ()
        where = (
            format_text(" ({})", join_text("; ", (format_text("{}: {}", name, why) for name, why in plan.away.items())))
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
            + _(
                "to accept any loss: `{command}`", command=Rerun(("undo", plan.run, "--accept-loss", "unknown", *kept))
            ),
        )


def _is_same_undo_plan(agreed: u.UndoPlan, fresh: u.UndoPlan) -> bool:
    """Return whether the fresh plan is still the one that was confirmed."""
    more = (fresh.written_since or 0) > (agreed.written_since or 0) + SLACK
    known = fresh.written_since is not None or agreed.written_since is None
    has_same_hosts = fresh.nodes == agreed.nodes and set(fresh.held_back) == set(agreed.held_back)
    kind_of = attrgetter("changes_members", "raises_revision", "holds")
    is_same_kind = kind_of(fresh) == kind_of(agreed)
    return has_same_hosts and is_same_kind and known and not more


def _hosts_gone_advice(silent: Sequence[str]) -> str:
    """Return the advice for the case that these hosts, which an undo needs, are gone for good."""
    return Again("recover", frozenset()).format_if_gone_clause(silent)


def _build_already_undone_report(survey: Survey, plan: u.UndoPlan) -> UndoReport:
    if plan.away:
        raise StoppedPartWay(
            _(
                "run {run} is undone on every reachable node; still to do: {hosts}",
                run=plan.run,
                hosts=join_host_messages(plan.away),
            ),
            hint=reconnect_advice(survey, [survey.node(name) for name in plan.away]) + _hosts_gone_advice(plan.silent),
        )
    holds = find_run_awaiting_raise(survey) == plan.run
    return UndoReport(plan.run, "nothing", (), holds=holds, previous_run=find_previous_run(survey, plan.run))


def _verify_undo_and_report(
    env: UndoEnvironment,
    plan: u.UndoPlan,
    driver: Driver,
    failed: dict[str, FleetRecoverError],
    *,
    only: Sequence[str] | None = None,
) -> UndoReport:
    """Check the result, on the hosts `only` if the undo of an earlier run may have changed the others since."""
    away = dict(plan.away) | {name: error.message for name, error in failed.items()}
    if away:
        raise StoppedPartWay(
            _(
                "run {run} is undone on {nodes}; still to do: {hosts}",
                run=plan.run,
                nodes=", ".join(n for n in plan.nodes if n not in away) or _("no node"),
                hosts=join_host_messages(away),
            ),
        ).record_failures({name: Unreachable(name, why) for name, why in plan.away.items()} | failed)
    # Only a full survey shows the units, and a held one has not recreated its container.
    survey = take_survey(env.fleet, env.transport, logs=plan.holds)
    checked = replace(survey, nodes=tuple(node for node in survey.nodes if only is None or node.name in only))
    wrong = u.describe_undo_leftovers(checked, plan.run, plan.held_back) if plan.changes_members else []
    if wrong:
        raise CheckFailed(
            _(
                "all steps completed, but the nodes differ from their state before the run: {differences}",
                differences=join_text("; ", wrong),
            ),
            hint=_("see `{survey}`"),
        )
    return UndoReport(
        run=plan.run,
        outcome="undone",
        nodes=plan.nodes,
        bytes=0,
        written_since=plan.written_since,
        outcomes=tuple(driver.outcomes),
        notes=(*plan.not_started_warnings, *plan.lost_container_warnings),
        changed_members=plan.changes_members,
        is_available=bool(survey.healthy_nodes),
    )


def _await_cluster(env: UndoEnvironment, plan: u.UndoPlan, report: UndoReport, handle: RunHandle) -> UndoReport:
    """Wait for a leader and then for the API servers, and add both to the report.

    Raises CheckFailed if there is no leader, although there was one before the run.
    """
    surveys: list[Survey] = []
    if not wait_unless_interrupted(lambda: surveys.append(_await_leader(env, plan))):
        return replace(report, is_available=report.is_available or None)
    if surveys[0].healthy_nodes:
        return replace(
            report, is_available=True, kubernetes=await_and_check_kubernetes(env, surveys[0], handle.kubelets)
        )
    if plan.was_available and not plan.holds:
        raise CheckFailed(
            _("run {run} is undone, but the cluster has no quorum, although it had one before the run", run=plan.run),
            hint=_("`{diagnose}` shows what to do first", diagnose=Rerun(("diagnose",))),
        )
    return replace(report, is_available=False)


def _await_leader(env: UndoEnvironment, plan: u.UndoPlan) -> Survey:
    """Return the first survey with a leader, or the last one without."""
    expects_leader = plan.was_available and not plan.holds
    timeout = limits.HEALTHY if expects_leader else limits.UNDO_ELECTION
    deadline = env.clock() + timeout
    for __ in range(int(timeout / limits.POLL)):
        survey = take_survey(env.fleet, env.transport, logs=False)
        are_too_few = sum(bool(node.running_containers) for node in survey.nodes) < quorum(len(survey.nodes))
        if survey.healthy_nodes or (are_too_few and not expects_leader) or env.clock() > deadline:
            break
        env.sleep(limits.POLL)
    return survey


def build_undo_driver(env: UndoEnvironment, survey: Survey, handle: RunHandle) -> Driver:
    """Return a driver for the steps of an undo or a clean, which cannot themselves be undone."""
    driver = handle.build_driver(env, survey, UNDO)
    driver.undoable = False
    return driver
