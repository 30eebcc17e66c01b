"""The loop shared by every operation that changes nodes: survey, confirm, lock, survey again, journal and apply.

A Flow supplies the survey, the comparison of two surveys and the work. recover, restore, undo, clean and the single
`fab` steps each have one. This module guarantees for all of them:

- Nothing changes until the operator has confirmed, every node is locked, and a second survey matches what was
  confirmed. Without a prompt no time has passed, so a survey that was just taken is not repeated.
- Everything after that is written to the run's journal, including an interruption, and the locks are released.
- A run is either open, and the same command resumes it, or it prints its normal ending. No signal ends it in between.
- A run that is interrupted after it has started etcd unblocks the units of the members that serve.
- A run that stops is surveyed once more, and its error is worded from that survey by `endings.run_advice`.
"""

import getpass
import os
import secrets
import socket
import time
from abc import ABC, abstractmethod
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import KW_ONLY, dataclass, field, replace
from datetime import UTC, datetime, timedelta
from typing import Any

from fleetrecover import limits
from fleetrecover.apply.blocked_starts import BlockedStarts
from fleetrecover.apply.driver import Driver, Handlers
from fleetrecover.apply.events import Events
from fleetrecover.apply.handlers import RECOVER
from fleetrecover.apply.kubelet_restarts import KubeletRestarts
from fleetrecover.apply.lease import NodeLease, build_lock_holder
from fleetrecover.cluster.interrupted import list_unread_hosts
from fleetrecover.cluster.obstacles import cannot_write_run_files
from fleetrecover.cluster.runs import run_by_id, run_paths
from fleetrecover.endings.run_advice import FinalState, describe_stopped_run
from fleetrecover.errors import (
    CheckFailed,
    FleetRecoverError,
    Refused,
    StoppedPartWay,
    Undetermined,
    report_as_stopped_part_way,
)
from fleetrecover.facts import NodeFacts, Survey
from fleetrecover.kubernetes.losses import Losses
from fleetrecover.language import _
from fleetrecover.model import Fleet, Transport
from fleetrecover.next_steps import as_advice
from fleetrecover.planning.units import unblock_serving_members_stage
from fleetrecover.records.documents import losses_field
from fleetrecover.records.journal import Journal
from fleetrecover.survey.cache import ReadCache
from fleetrecover.survey.collect import take_survey
from fleetrecover.survey.status import probe_which_members_commit
from fleetrecover.util.run_names import parse_run_start_time
from fleetrecover.util.signals import Terminated, finish_despite_signals, heed_signals, is_ending

CHANGED = _("the cluster changed while you reviewed the plan; nothing was changed")
"""The error message for a second survey that differs from the first."""
_MAY_BE_CLOSED = _(
    "do not repeat this command, which could start a new run and discard the writes since this one. Once the hosts "
    "respond, `{diagnose}` shows what remains to do"
)


@dataclass(frozen=True)
class Environment:
    """The dependencies of every flow. Each flow adds its own `confirm`, which raises unless the operator agrees."""

    fleet: Fleet
    transport: Transport
    events: Events
    _: KW_ONLY
    sleep: Callable[[float], None] = time.sleep
    clock: Callable[[], float] = time.monotonic


@dataclass(frozen=True)
class Observation[P]:
    """A survey, the id of the run that it is for, and the plan made from it."""

    survey: Survey
    run: str
    plan: P
    losses: Losses | None = None


@dataclass(frozen=True)
class NothingToDo[R]:
    """The outcome of a survey that leaves nothing to do. `result` is the flow's result."""

    result: R


@dataclass(frozen=True)
class RunHandle:
    """The run's journal, and the lock token that every change on a node must present."""

    journal: Journal
    token: str
    kubelets: KubeletRestarts = field(default_factory=KubeletRestarts)
    blocked_starts: BlockedStarts = field(default_factory=BlockedStarts)
    is_inner_run: bool = False  # as in `Driver`

    def build_driver(self, env: Environment, survey: Survey, handlers: Handlers, **options: Any) -> Driver:
        """Return a driver for the plan that was made from this survey. `options` are further fields of the driver."""
        return Driver(
            survey=survey,
            transport=env.transport,
            token=self.token,
            journal=self.journal,
            events=env.events,
            sleep=env.sleep,
            clock=env.clock,
            handlers=handlers,
            kubelets=self.kubelets,
            blocked_starts=self.blocked_starts,
            is_inner_run=self.is_inner_run,
            **options,
        )


class Flow[P, R](ABC):
    """One kind of run."""

    command: str
    """The command's name in the journal."""
    cache: ReadCache | None = None
    """The read cache that its surveys share, if any."""
    stopped = "stopped"
    """The outcome that the journal records if the run ends with an error."""
    unasked = False
    """Whether there is no prompt. One survey is then enough, if the nodes are locked right after it."""
    repeats_closed_run = False
    """Whether the same command would do the work again once its run is closed, instead of finding nothing to do."""

    @abstractmethod
    def survey_and_plan(self, agreed: Observation[P] | None) -> Observation[P] | NothingToDo[R]:
        """Survey the nodes and plan. The second call gets the confirmed observation. Raises Refused, Undetermined."""

    def list_losses(self, seen: Observation[P]) -> Losses | None:
        """Return the objects that the plan gives up, if it gives up data. It is called once, before the prompt."""
        return None

    @abstractmethod
    def confirm(self, seen: Observation[P]) -> None:
        """Ask the operator to confirm. Raises Refused otherwise."""

    @abstractmethod
    def refuse_changed_plan(self, agreed: Observation[P], fresh: Observation[P]) -> None:
        """Raise Refused if the fresh plan differs from the confirmed one."""

    @abstractmethod
    def build_begin_record(self, seen: Observation[P]) -> Mapping[str, Any]:
        """Return the fields of the journal's `begin` record."""

    @abstractmethod
    def apply_plan(self, seen: Observation[P], handle: RunHandle) -> R:
        """Apply the plan. Nodes may change from here on."""

    @abstractmethod
    def build_end_record(self, result: R) -> Mapping[str, Any]:
        """Return the fields of the journal's `end` record, including `outcome`."""

    def raise_unless_succeeded(self, result: R) -> R:
        """Return the result if it is a success; otherwise raise the matching error."""
        return result

    def survey_after_stop(self, env: Environment) -> FinalState:
        return FinalState(survey=take_survey(env.fleet, env.transport, logs=False))


def run_flow[P, R](flow: Flow[P, R], env: Environment) -> R:
    """Run a flow from its first survey to its end.

    Raises Refused, Undetermined, Held or InputError before any change, and StoppedPartWay or CheckFailed after.
    """
    heed_signals()
    surveyed_at = time.monotonic()
    agreed = flow.survey_and_plan(None)
    if isinstance(agreed, NothingToDo):
        return agreed.result
    agreed = replace(agreed, losses=flow.list_losses(agreed))
    flow.confirm(agreed)

    # A host that cannot be locked must not stop the others. A plan with a step there is refused.
    lockable = [
        node for node in agreed.survey.nodes if not cannot_write_run_files(node) or node.run_dir(agreed.run) is not None
    ]
    with lock_nodes(env, lockable, agreed.run) as lock:
        # The nodes can change until they are locked: during the prompt, or by the run that held the lock before.
        if _is_survey_still_fresh(flow, surveyed_at) and lock.is_uncontended:
            fresh: Observation[P] | NothingToDo[R] = agreed
        else:
            if flow.cache is not None:  # a dead host may have come back for the nodes alone
                flow.cache.outdated = agreed.survey
            fresh = flow.survey_and_plan(agreed)
        if isinstance(fresh, NothingToDo):
            return fresh.result
        flow.refuse_changed_plan(agreed, fresh)
        try:
            return _apply_and_record(flow, replace(fresh, losses=agreed.losses), env, lock.token)
        except (StoppedPartWay, CheckFailed) as error:
            _add_cluster_state_to_error(error, flow, env, fresh.run)
            raise


def _add_cluster_state_to_error[P, R](error: FleetRecoverError, flow: Flow[P, R], env: Environment, run: str) -> None:
    """Give the error that has stopped a run the state of the cluster, and the advice that fits it."""
    # A node can have closed the run although its answer was lost.
    may_repeat = flow.repeats_closed_run and is_ending()
    if may_repeat:
        error.ending.advice = as_advice(_MAY_BE_CLOSED)
    try:
        last = flow.survey_after_stop(env)
        last = replace(last, survey=probe_which_members_commit(last.survey, env.transport))
    except FleetRecoverError as problem:  # it must not hide the run's own error, or change the exit code
        env.events.note(_("the state of the cluster is unknown: {problem}", problem=problem.ending.problem))
        return
    error.message, advice = describe_stopped_run(error, last, run)
    error.args = (error.message,)
    is_seen_open = run_by_id(last.survey, run).active_run is not None and not list_unread_hosts(last.survey)
    if is_seen_open or not may_repeat:
        error.ending.advice = advice


def _is_survey_still_fresh[P, R](flow: Flow[P, R], surveyed_at: float) -> bool:
    """Return whether the first survey still shows the nodes as they are: it was just taken, and no prompt came after it."""
    return flow.unasked and time.monotonic() - surveyed_at < limits.JUST_SEEN


def _apply_and_record[P, R](flow: Flow[P, R], observation: Observation[P], env: Environment, token: str) -> R:
    """Apply the plan between the journal's `begin` and `end` records. The nodes must be locked with `token`."""
    begin = {**flow.build_begin_record(observation), **losses_field(observation.losses)}
    with open_run_journal(env.fleet.cluster, observation.run, flow.command, begin, flow.stopped) as journal:
        handle = RunHandle(journal, token)
        try:
            # From here on, no error may claim that nothing was changed.
            with report_as_stopped_part_way():
                result = flow.apply_plan(observation, handle)
        except KeyboardInterrupt, Terminated:
            if handle.blocked_starts.hosts:
                finish_despite_signals()  # another signal must not leave a serving member unable to restart
                _unblock_serving_members(env, handle, observation.run)
            raise
        journal.write("end", **flow.build_end_record(result))
    # The result is judged after the journal is closed, so that a failed check is recorded with its report.
    with report_as_stopped_part_way():
        return flow.raise_unless_succeeded(result)


def _unblock_serving_members(env: Environment, handle: RunHandle, run: str) -> None:
    """Unblock the units of the members that serve. Failures are reported, not raised."""
    try:
        survey = _await_started_members(env, handle.blocked_starts.hosts)
        stage = unblock_serving_members_stage(survey, run)
        if stage is not None:
            handle.build_driver(env, survey, RECOVER).run_stage(stage)
    except FleetRecoverError as problem:  # it must not hide the interruption
        env.events.note(problem.message)


def _await_started_members(env: Environment, hosts: Collection[str]) -> Survey:
    """Return a survey in which the etcds that run on these hosts serve, or have had the time to elect a leader."""
    deadline = env.clock() + limits.SOON
    for __ in range(int(limits.SOON / limits.POLL)):
        survey = take_survey(env.fleet, env.transport)  # only a full survey shows the units
        is_starting = any(
            node.running_containers and not node.is_healthy for node in survey.nodes if node.name in hosts
        )
        if not is_starting or env.clock() > deadline:
            break
        env.sleep(limits.POLL)
    return survey


@contextmanager
def open_run_journal(
    cluster: str, run: str, command: str, begin_fields: Mapping[str, Any], outcome_on_error: str = Flow.stopped
) -> Iterator[Journal]:
    """Open the run's journal and write its `begin` record. If the block raises, write an `end` record with the error."""
    journal = Journal.open(cluster, run)
    try:
        journal.write("begin", command=command, cluster=cluster, operator=_name_operator(), **begin_fields)
        try:
            yield journal
        except BaseException as error:
            journal.write("end", outcome=outcome_on_error, error=str(error), kind=type(error).__name__)
            raise
    finally:
        journal.close()


def _name_operator() -> str:
    """Return who runs this command, as USER@HOST. Under sudo, USER is the one who typed it."""
    return f"{os.environ.get('SUDO_USER') or getpass.getuser()}@{socket.gethostname()}"


def lock_nodes(env: Environment, nodes: Sequence[NodeFacts], run: str) -> NodeLease:
    """Return the lock on the accessible ones of these nodes."""
    return NodeLease(
        env.transport,
        nodes,
        lambda node: run_paths(node, run),
        build_lock_holder(run),
        sleep=env.sleep,
        note=env.events.note,
    )


@contextmanager
def raise_held_if_run_is_active(env: Environment, survey: Survey) -> Iterator[None]:
    """Raise Held instead of a refusal if another run is active, since the nodes can be in any state during a run."""
    try:
        yield
    except Refused, Undetermined:
        locked = [node for node in survey.nodes if node.hold is not None]
        if locked:
            lock_nodes(env, locked, "").refuse_if_another_run_is_live()
        raise


def generate_run_id(survey: Survey | None = None) -> str:
    """Return a unique run id that sorts by start time.

    It sorts after every run on the nodes, even if another workstation's clock was ahead.
    """
    moment = datetime.now(UTC)
    for begun in _run_start_times(survey):
        with suppress(OverflowError):  # the maximal date is not a real run id
            moment = max(moment, begun + timedelta(seconds=1))
    return f"r{moment:%Y%m%dT%H%M%SZ}-{secrets.token_hex(2)}"


def _run_start_times(survey: Survey | None) -> Iterator[datetime]:
    """Yield when each run on the nodes was started, if its id says so."""
    if survey is None:
        return
    for node in survey.nodes:
        for run_dir in node.run_dirs:
            started = parse_run_start_time(run_dir.run)
            if started is not None:
                yield started
