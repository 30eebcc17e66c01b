"""Run stages and steps, and write each intent, command and result to the journal.

A step's failure on one node is returned as a value, and the other nodes continue. After a dropped connection or a
timeout a command may or may not have run, so the node is checked first: every action script checks the state before it
acts, and the driver waits for a script that is still running.

Consecutive steps of a lane that only send commands go to the node as one batch. Each script runs only if the previous
one succeeded, and each step gets its own result, so a failure or interruption leaves as much information as sending
them one by one.
"""

import threading
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import KW_ONLY, dataclass, field, replace
from functools import partial
from itertools import takewhile
from typing import IO, Any

from fleetrecover import limits, steps as s
from fleetrecover.apply.blocked_starts import BlockedStarts
from fleetrecover.apply.events import Events
from fleetrecover.apply.kubelet_restarts import KubeletRestarts
from fleetrecover.apply.seed_source import SeedSource
from fleetrecover.apply.unreachable_hosts import LostHosts, require_hosts_still_dead
from fleetrecover.cluster.instances import container_with_proper_name, own_container_in_fleet, own_instance_name
from fleetrecover.cluster.members import quorum
from fleetrecover.cluster.runs import find_open_run, run_by_id
from fleetrecover.errors import (
    CommandFailed,
    FleetRecoverError,
    FormatError,
    Held,
    OutcomeUnknown,
    RemoteError,
    ScriptTimedOut,
    StoppedPartWay,
    Unreachable,
)
from fleetrecover.etcd.membership import Member
from fleetrecover.facts import Container, Survey
from fleetrecover.language import Ours, _, format_text, join_text
from fleetrecover.model import WAIT_LONGER, Command, Host, Result, Transport
from fleetrecover.records.journal import Journal
from fleetrecover.records.results import StepResult
from fleetrecover.remote import FENCE_POLICY, RECONNECT_POLICY, Policy, fan_out, probe_hosts
from fleetrecover.runtime import Runtime, runtime_of
from fleetrecover.shell import actions, codes, evidence, probes, units
from fleetrecover.shell.base import LOST_HOLD, MAY_RUN_STILL, TIMED_OUT, WAITING, Action, Probe, parse_blocking_action
from fleetrecover.shell.data_users import parse_data_users
from fleetrecover.shell.etcdctl import Etcdctl
from fleetrecover.shell.paths import RunPaths
from fleetrecover.survey.cache import ReadCache
from fleetrecover.survey.reader import NodeReader
from fleetrecover.survey.wal import read_remote_log
from fleetrecover.util.background import start_in_background
from fleetrecover.util.signals import finish_despite_signals, is_hurried, outlive_terminal

Handlers = Mapping[type[s.Step], Callable[["Driver", Any], str | None]]
"""The function that runs each class of step. It returns a short result for the progress line."""

REFUSALS = {**codes.REFUSALS, **units.REFUSALS}
"""The meaning of each exit code of the action scripts."""


@dataclass
class Driver:
    """Runs stages and steps, and gives their handlers access to the nodes.

    `survey` is the one that the plan was made from: it says how to reach a node's etcd, not its current state.
    `clients` overrides it for nodes whose etcd this run started from a different definition.
    """

    survey: Survey
    transport: Transport
    token: str
    journal: Journal
    events: Events
    sleep: Callable[[float], None] = time.sleep
    clock: Callable[[], float] = time.monotonic
    outcomes: list[StepResult] = field(default_factory=list)
    moments: dict[str, float] = field(default_factory=dict)
    seed_source: SeedSource = field(default_factory=SeedSource)
    _ctl: dict[str, Etcdctl] = field(default_factory=dict)
    isolated: dict[tuple[str, str], Etcdctl] = field(default_factory=dict, init=False)  # by node and instance
    _lock: threading.Lock = field(default_factory=threading.Lock)
    _: KW_ONLY
    handlers: Handlers = field(default_factory=dict)
    refusals: Mapping[int, str] = field(default_factory=lambda: REFUSALS)
    cache: ReadCache = field(default_factory=ReadCache)
    kubelets: KubeletRestarts = field(default_factory=KubeletRestarts)
    blocked_starts: BlockedStarts = field(default_factory=BlockedStarts)
    is_inner_run: bool = False  # the command's own run stays open when this one is closed
    _is_closing: bool = field(default=False, init=False)
    undoable: bool = field(default=True, init=False)  # whether an error may offer `undo`
    is_expendable: Callable[[str], bool] | None = field(default=None, init=False)  # as in `LostHosts`
    lost: frozenset[str] = field(default=frozenset(), init=False)  # the hosts that did not respond when last queried
    dead: tuple[str, ...] = field(default=(), init=False)  # the hosts and members to probe before the first start
    start_turn: threading.Lock = field(default_factory=threading.Lock, init=False)  # see `hand_to_kubelet`
    # When the probe started, and the function that waits for its result.
    _dead_host_probe: tuple[float, Callable[[], None]] | None = field(default=None, init=False)

    # --- stages and steps ---

    def run_stage(self, stage: s.Stage) -> dict[str, FleetRecoverError]:
        """Run the lanes of a stage in parallel, and return the failures by node.

        Raises StoppedPartWay if an essential node failed, and Held if another run has taken over any node's lock.
        """
        if _has_begun_stopping(self.survey, stage):
            outlive_terminal()
        self._is_closing = any(isinstance(step, s.FinishRun | s.MarkUndone) for step in stage.steps)
        if self._is_closing and not self.is_inner_run:
            finish_despite_signals()
        self.events.stage_begins(stage)
        self.journal.write("stage", name=stage.name, title=stage.title)
        lanes = {
            lane[0].node if len({step.node for step in lane}) == 1 else f"lane {n}": lane
            for n, lane in enumerate(stage.lanes)
        }
        failures: dict[str, FleetRecoverError] = {}

        def run_and_collect_failure(lane: Sequence[s.Step]) -> None:
            failures.update([failed] if (failed := run_lane(self, lane)) else [])

        with self.blocked_starts.track_stage(self.survey, stage):
            if len(lanes) == 1:
                run_and_collect_failure(next(iter(lanes.values())))
            else:
                hosts = [replace(self.host(lane[0].node), name=name) for name, lane in lanes.items()]
                fan_out(hosts, lambda host: run_and_collect_failure(lanes[host.name]))
        for name, error in failures.items():
            if isinstance(error, Held):
                raise error
            if name in stage.essential:
                raise build_stage_failure_error(stage, error, undoable=self.undoable).record_failures(
                    failures, undoable=self.undoable
                )
        return failures

    def run_closing_stage(self, closing: s.Stage) -> dict[str, FleetRecoverError]:
        """Run the closing stage, and return its failures if they leave the run open. One node's mark closes it for all."""
        failures = self.run_stage(closing)
        return failures if len(failures) == len(closing.lanes) else {}

    def run_stages_despite_failures(self, stages: Sequence[s.Stage]) -> dict[str, FleetRecoverError]:
        """Run every stage, and return the failures by node. A node that failed is left out of the later stages."""
        failed: dict[str, FleetRecoverError] = {}
        for stage in stages:
            rest = stage.without_nodes(failed)
            if rest is not None:
                failed.update(self.run_stage(rest))
        return failed

    def run_step(self, step: s.Step) -> StepResult:
        """Run one step. A failure is returned in the result, not raised."""
        self.report_step_start(step)
        return self.run_and_record_step(step, self.clock(), lambda: self.call_step_handler(step))

    def report_step_start(self, step: s.Step) -> None:
        self.events.step_begins(step)
        self.journal.write("intent", step=step.code, node=step.node)

    def run_and_record_step(self, step: s.Step, begun: float, work: Callable[[], str | None]) -> StepResult:
        """Run the work of a step that started at `begun`, then report and journal its result."""
        name = step.code
        error: FleetRecoverError | None = None
        detail = ""
        try:
            detail = work() or ""
        except FleetRecoverError as problem:
            error = self.detect_lock_takeover(step) or problem
        outcome = StepResult(name, step.node, round(self.clock() - begun, 3), detail, error)
        with self._lock:
            self.outcomes.append(outcome)
        self.report_step_end(step, outcome)
        return outcome

    def report_step_end(self, step: s.Step, outcome: StepResult) -> None:
        """Write a step's result to the journal, and report it."""
        fields = {
            "seconds": outcome.seconds,
            "detail": outcome.detail,
            "error": outcome.error and outcome.error.message,
        }
        self.journal.write("result", step=outcome.step, node=outcome.node, **fields)
        self.events.step_ends(step, outcome)

    def detect_lock_takeover(self, step: s.Step) -> Held | None:
        """Return Held if another run has taken the node's lock.

        That is the real cause of any failure after this process was suspended for long (SIGSTOP, a closed laptop).
        """
        command = actions.check_lock_held().guard_with_lock(step.paths.lock_dir, self.token)
        try:
            [result] = self.transport.batch(self.host(step.node), [command])
            self.require_command_success(step, command, result)
        except Held as held:
            return held
        except RemoteError as error:
            self.journal.write("unknown", node=step.node, name=command.name, error=error.message)
        return None

    def call_step_handler(self, step: s.Step) -> str | None:
        """Run a step with the handler of its class, or of the nearest base class that has one."""
        if self.dead and isinstance(step, s.StartOriginal | s.StartRebuilt | s.StartNew):
            self._await_dead_host_probe()
        for kind in type(step).__mro__:
            if kind in self.handlers:
                return self.handlers[kind](self, step)
        raise FleetRecoverError(_("{node}: this step has no handler: {step}", node=step.node, step=step.words))

    def _await_dead_host_probe(self) -> None:
        """Raise DeadMemberResponds unless the dead members were silent a moment ago."""
        begun, result = self._dead_host_probe or (0.0, None)
        if result is not None and self.clock() - begun <= limits.JUST_SEEN:
            result()
        else:
            require_hosts_still_dead(self.survey, self.transport, self.dead)
        self.dead = ()

    # --- services for handlers ---

    def start_dead_host_probe(self) -> None:
        """Start the last probe of the dead members in the background, shortly before the first member is started."""
        if self.dead:
            self._dead_host_probe = (
                self.clock(),
                start_in_background(partial(require_hosts_still_dead, self.survey, self.transport, self.dead)),
            )

    @property
    def clients(self) -> dict[str, Etcdctl]:
        """How to reach each etcd that this run has started under another definition, by node."""
        return self._ctl

    def runtime_for(self, node: str) -> Runtime:
        return runtime_of(self.survey.fleet, node)

    def etcd_container_name(self, node: str) -> str:
        return own_instance_name(self.survey, self.survey.node(node))

    def host(self, name: str) -> Host:
        return self.survey.fleet.host(name)

    def reader(self, name: str, *, waits: bool = True) -> NodeReader:
        """Return a reader that waits for the node if it is lost. A poll passes `waits=False`, and has its own limit."""
        return NodeReader(self.host(name), self.transport, policy=self.reconnect_policy if waits else None)

    @property
    def reconnect_policy(self) -> Policy:
        """The policy for one wait for a lost node: long enough for a reboot, unless the run can do without the node."""
        policy = RECONNECT_POLICY.with_scaled_timeouts(self.survey.fleet.ssh.timeout_factor).with_sleep(
            self.sleep, self.clock
        )
        lost = self.new_lost_host_wait()

        def retry_on(error: BaseException) -> bool:
            if self._is_closing and is_hurried():
                return False
            return isinstance(error, RemoteError) and policy.retry_on(error) and lost.should_wait_longer(error)

        return replace(policy, retry_on=retry_on)

    def new_lost_host_wait(self) -> LostHosts:
        """Return a new `LostHosts`, which decides how long this run waits for a host that it has lost."""
        timeout = RECONNECT_POLICY.tries.total * self.survey.fleet.ssh.timeout_factor
        return LostHosts(timeout, self.clock, self.events.note, self._cluster_takes_writes, self.is_expendable)

    def _cluster_takes_writes(self, lost_host: str) -> bool | None:
        """Query the other hosts, and note in `lost` which do not respond. Return whether a member commits a request.

        That is unknown if the lost hosts may be a quorum. See `survey.status`.
        """

        def can_commit(host: Host) -> bool:
            reader = self.reader(host.name, waits=False)
            if self.can_query_etcd(host.name):
                return reader.read(self.etcdctl_for(host.name).list_alarms()) == ()
            reader.read(evidence.read_local_addresses())
            return False

        hosts = [node.host for node in self.survey.nodes if node.is_accessible]
        answers = probe_hosts([host for host in hosts if host.name != lost_host], can_commit)
        lost = {lost_host, *(name for name, each in answers.items() if isinstance(each, Unreachable | OutcomeUnknown))}
        self.lost = frozenset(lost)
        if any(answer is True for answer in answers.values()):
            return True
        is_needed = self.is_expendable is not None and not self.is_expendable(lost_host)
        return None if is_needed or len(lost) >= quorum(len(hosts)) else False

    def run_probe[T](self, node: str, probe: Probe[T]) -> T:
        """Run one probe, with retries if the connection fails."""
        return self.reader(node).read(probe)

    def try_run_probe[T](self, node: str, probe: Probe[T]) -> T | None:
        """Run one probe; return None if it fails or its output cannot be parsed."""
        try:
            return self.reader(node, waits=False).read(probe)
        except FormatError, RemoteError:
            return None

    def etcdctl_for(self, name: str) -> Etcdctl:
        """Return the etcdctl client for a node's etcd, addressed by the container's own name."""
        if name in self.clients:
            return self.clients[name]
        own = self._find_etcd_instance(name)
        if own is None:
            raise FleetRecoverError(_("{name}: cannot work out how to query its etcd", name=name))
        return replace(self.runtime_for(name).etcdctl(own), container=self.etcd_container_name(name))

    def can_query_etcd(self, name: str) -> bool:
        """Return whether `etcdctl_for` can build a client for that node."""
        return name in self.clients or self._find_etcd_instance(name) is not None

    def _find_etcd_instance(self, name: str) -> Container | None:
        """Return a node's own instance, or else the one that an earlier attempt of the run has created."""
        node = self.survey.node(name)
        return own_container_in_fleet(self.survey.fleet, node) or container_with_proper_name(self.survey, node)

    def query_members(self, leader: str) -> tuple[Member, ...]:
        """Return the current member list from a node that has quorum. Raises FormatError, RemoteError."""
        return self.run_probe(leader, self.etcdctl_for(leader).list_members())

    def find_member_by_peer_urls(self, leader: str, peer_urls: Sequence[str]) -> Member | None:
        """Return the member with one of these peer URLs; None if there is none or the list is unavailable."""
        found = self.try_run_probe(leader, self.etcdctl_for(leader).list_members()) or ()
        return find_member_with_peer_url(found, peer_urls)

    def is_member(self, leader: str, member_id: int) -> bool:
        """Return whether the member list has that id. Raises FormatError, RemoteError."""
        return any(member.id == member_id for member in self.query_members(leader))

    def read_members_live_or_from_wal(self, leader: str) -> tuple[Member, ...]:
        """Return the member list. Fall back to the leader's WAL, because adding a voter can cost the cluster its quorum."""
        try:
            return self.query_members(leader)
        except FormatError, RemoteError:
            facts = self.survey.node(leader)
            if facts.data is None:
                raise
            files = self.run_probe(leader, probes.list_member_files(facts.data.real + "/member", facts.data.wal))
            return read_remote_log(self.reader(leader), files, self.cache.bookmark(leader)).configuration_at_end.members

    def run_paths_on(self, step: s.Step, node: str) -> RunPaths:
        facts = self.survey.node(node)
        return RunPaths.from_data_dir(facts.data, step.paths.run) if facts.data else step.paths

    def run_action(self, step: s.Step, action: Action, *, took_effect: Callable[[], bool] | None = None) -> Result:
        """Run one action under the run's lock. Raises CommandFailed, Held, OutcomeUnknown.

        If the outcome is unknown, wait for the node and call `took_effect`, which returns True if the action took effect.
        Otherwise run the action again, which is safe because its script checks the state first.
        """
        command = action.guard_with_lock(step.paths.lock_dir, self.token)
        self.journal_command(step, command)

        def send_command() -> Result:
            result = self.transport.batch(self.host(step.node), [command])[0]
            if result.exit_code == TIMED_OUT:
                raise ScriptTimedOut(
                    step.node,
                    _(
                        "{command} did not finish on the node within {timeout:.0f} s",
                        command=command.name,
                        timeout=command.timeout * self.survey.fleet.ssh.timeout_factor,
                    ),
                    hint=WAIT_LONGER,
                )
            return result

        try:
            result = self.retry_while_node_busy(step, send_command(), send_command)
        except RemoteError as error:
            self.report_unknown_outcome(step, command.name, error)
            if took_effect is not None and self.retry_until_reachable(took_effect):
                return Result(command, 0, b"", b"")
            result = self.retry_while_node_busy(step, self.retry_until_reachable(send_command), send_command)
        self.require_command_success(step, command, result)
        if action.awaits_kubelet and WAITING in result.text.split():
            self.call_step_handler(s.AwaitPod(step.node, step.paths, step.data))
        return result

    def run_actions(
        self,
        step: s.Step,
        action_list: Sequence[Action],
        then_probes: Sequence[Probe[Any]] = (),
        *,
        retry_transient: bool = True,
    ) -> NodeReader:
        """Run actions as one batch that stops at the first failure. Return a reader that has the results of `then_probes`.

        The first action not known to have succeeded, and all after it, are then sent one by one; each is safe to
        repeat. `retry_transient` retries transient failures of the container runtime. Raises the same errors as `run_action`.
        """
        send = self.run_action_with_retries if retry_transient else self.run_action
        if len(action_list) == 1 and not then_probes:
            send(step, action_list[0])
            return self.reader(step.node)
        reader = self.reader(step.node)
        succeeded_count = self.try_action_batch(step, action_list, then_probes, reader)
        for action in action_list[succeeded_count:]:
            send(step, action)
        return reader

    def try_action_batch(
        self,
        step: s.Step,
        action_list: Sequence[Action],
        then_probes: Sequence[Probe[Any]] = (),
        reader: NodeReader | None = None,
        action_steps: Sequence[s.Step] = (),
    ) -> int:
        """Run actions as one batch that stops at the first failure, and return how many are known to have succeeded.

        `reader` receives the results of `then_probes`. `action_steps` gives the step of each action, if they belong to
        several steps. The batch ends before an action that `awaits_kubelet`, because only `run_action` reads its output.
        """
        batchable = list(takewhile(lambda action: not action.awaits_kubelet, action_list))
        if len(batchable) < len(action_list):
            if not batchable:
                return 0
            return self.try_action_batch(step, batchable, action_steps=action_steps[: len(batchable)])
        commands = [action.guard_with_lock(step.paths.lock_dir, self.token) for action in action_list]
        for command, each in zip(commands, action_steps or [step] * len(action_list), strict=True):
            self.journal_command(each, command)
        chained = [
            replace(command, after_good=True) for command in (*commands, *(probe.command for probe in then_probes))
        ]
        try:
            results = self.transport.batch(self.host(step.node), chained)
        except RemoteError as error:
            self.report_unknown_outcome(step, action_list[0].command.name, error)
            return 0
        succeeded_count = next((n for n, result in enumerate(results) if result.exit_code != 0), len(results))
        if reader is not None:
            reader.ahead.update({result.command: result for result in results[len(action_list) : succeeded_count]})
        return min(succeeded_count, len(action_list))

    def journal_command(self, step: s.Step, command: Command) -> None:
        """Write a command to the journal before it is sent."""
        name = step.code
        self.journal.write("command", node=step.node, step=name, name=command.name, shown=command.display_text)

    def report_unknown_outcome(self, step: s.Step, name: str, error: RemoteError) -> None:
        """Journal and report that a command's outcome is unknown and that the node will be checked."""
        self.journal.write("unknown", node=step.node, name=name, error=error.message)
        self.events.note(
            _("{node}: {reason}; re-checking the node before continuing", node=step.node, reason=error.reason)
        )

    def retry_while_node_busy(self, step: s.Step, result: Result, attempt: Callable[[], Result]) -> Result:
        """Repeat `attempt` while an earlier script is still running on the node, up to that script's timeout.

        A connection lost during a long copy therefore does not end the run: once the node is back, the copy is awaited
        and checked. Raises OutcomeUnknown if the script outlasts its timeout.
        """
        begun, reported_at, busy = self.clock(), 0.0, parse_blocking_action(result)
        deadline = begun + busy.seconds * self.survey.fleet.ssh.timeout_factor if busy is not None else begun
        while busy is not None:
            now = self.clock()
            if now >= deadline:
                raise OutcomeUnknown(
                    step.node,
                    _(
                        "an earlier fleetrecover command ({busy}) is still running there after {seconds:.0f} s",
                        busy=busy.name,
                        seconds=now - begun,
                    ),
                    hint=_("wait until it exits on the node, then run the same command again"),
                )
            if not reported_at or now - reported_at >= limits.TELL_AGAIN:
                reported_at = now
                self.events.note(
                    _(
                        "{node}: waiting for an earlier fleetrecover command ({busy}) to exit ({seconds:.0f} s elapsed, "
                        "timeout {deadline:.0f} s)",
                        node=step.node,
                        busy=busy.name,
                        seconds=now - begun,
                        deadline=deadline - begun,
                    )
                )
            self.sleep(limits.BUSY)
            result = self.retry_until_reachable(attempt)
            busy = parse_blocking_action(result)
        return result

    def retry_until_reachable[T](self, work: Callable[[], T]) -> T:
        """Retry repeatable work until the node responds again, for a bounded time."""
        return self.reconnect_policy.run(work)

    def run_action_with_upload(
        self,
        step: s.Step,
        action: Action,
        open_content: Callable[[], AbstractContextManager[IO[bytes]]],
        on_progress: Callable[[int], None] | None = None,
    ) -> Result:
        """Run an all-or-nothing action that reads a file from standard input. Each attempt reopens the file."""
        command = action.guard_with_lock(step.paths.lock_dir, self.token)
        self.journal_command(step, command)

        def upload_once() -> Result:
            with open_content() as content:
                result = self.transport.upload(self.host(step.node), command, content, on_progress)
            if result.exit_code in MAY_RUN_STILL:
                raise ScriptTimedOut(step.node, _("{command} timed out", command=command.name), hint=WAIT_LONGER)
            return result

        return self.require_command_success(step, command, self.retry_until_reachable(upload_once))

    def pipe_between_hosts(
        self, step: s.Step, source: str, read: Command, action: Action, description: str, *, retry: bool = False
    ) -> int:
        """Pipe the output of a command on `source` into an action on the step's node, and return the bytes transferred.

        With `retry`, retry from the start until the node responds, for a bounded time.
        """
        write = action.guard_with_lock(step.paths.lock_dir, self.token)
        self.journal_command(step, write)
        moved = 0

        def report_progress(count: int) -> None:
            nonlocal moved
            moved = count
            self.events.moved(description, count)

        def transfer_once() -> None:
            self.transport.relay(self.host(source), read, self.host(step.node), write, report_progress)

        try:
            self.retry_until_reachable(transfer_once) if retry else transfer_once()
        finally:
            self.events.moved(description, moved, ended=True)
        return moved

    def run_action_with_retries(self, step: s.Step, action: Action) -> Result:
        """Run an action that changes a restart policy, and retry transient failures of the container runtime."""
        return FENCE_POLICY.with_sleep(self.sleep, self.clock).run(lambda: self.run_action(step, action))

    def require_command_success(self, step: s.Step, command: Command, result: Result) -> Result:
        """Return the result if it succeeded. Raise Held if the lock was lost, and otherwise CommandFailed."""
        if result.ok:
            return result
        if result.exit_code == LOST_HOLD:
            raise Held(
                _("{node}: this run lost its lock on the node to another run", node=step.node),
                hint=_("this run has stopped; see `{survey}`"),
            )
        output = mask_secrets_in_output(self.survey, result.error_text or result.text.strip())
        full = "No space left on device" in output
        why = _("no space is left on the disk") if full else self.refusals.get(result.exit_code, "")
        message = f"{command.name}: " + join_text("; ", (part for part in (why, output[-400:]) if part))
        raise CommandFailed(
            step.node,
            message,
            exit_code=result.exit_code,
            stderr=output,
            hint=_failed_script_advice(step, result.exit_code, output),
        )


def _has_begun_stopping(survey: Survey, stage: s.Stage) -> bool:
    """Return whether the stage stops or blocks anything, or resumes a run or an undo that has."""
    stopping = (s.HoldUnit, s.StopUnit, s.StopDependents, s.Fence, s.RemoveOurs, s.RemoveMember)
    if any(isinstance(step, (*stopping, s.PutDataBack, s.PutContainerBack, s.ReleaseUnit)) for step in stage.steps):
        return True
    resumed = find_open_run(survey)
    return resumed is not None and not run_by_id(survey, resumed.run).has_only_prepared


def _failed_script_advice(step: s.Step, exit_code: int, output: str) -> str | None:
    """Return the advice for a script that has failed, if its exit code or its output shows the cause."""
    if "No space left on device" in output or exit_code in (codes.NO_SPACE, codes.NO_REFLINK):
        first = _("free space on that filesystem of {node}", node=step.node)
    elif "Read-only file system" in output:
        first = _("find out why that filesystem of {node} is read-only, and remount it", node=step.node)
    elif exit_code == codes.STILL_RUNNING and (users := parse_data_users(output)):
        first = _("stop {names} on {node}", names=", ".join(user.name for user in users), node=step.node)
    elif exit_code in (codes.STILL_RUNNING, codes.OCCUPIED, codes.NAME_TAKEN):
        first = _("stop whatever starts etcd on {node} (Rancher, RKE, a kubelet, cron)", node=step.node)
    elif exit_code in (codes.DIFFERS, codes.MISWRITTEN):
        first = _("check the disk of {node} for errors", node=step.node)
    elif exit_code == codes.NOT_OURS:
        first = _("make {path} on {node} a directory that belongs to root", path=step.paths.backup_root, node=step.node)
    elif exit_code == units.MADE_ANEW:
        return _("the unit on {node} is stopped now: run the same command again to resume", node=step.node)
    else:
        return None
    return _("{steps}, then run the same command again", steps=first)


def find_member_with_peer_url(members: Sequence[Member], peer_urls: Sequence[str]) -> Member | None:
    return next((member for member in members if set(member.peer_urls) & set(peer_urls)), None)


def mask_secrets_in_output(survey: Survey, output: str) -> str:
    """Mask every container's secrets in a node's output. etcd logs environment variables that it does not recognize."""
    for node in survey.nodes:
        for container in node.containers:
            known = runtime_of(survey.fleet, node.name).secrets(container.spec) if container.spec is not None else ()
            for secret in known:
                output = output.replace(secret, "***")
    return output


def build_stage_failure_error(stage: s.Stage, error: FleetRecoverError, *, undoable: bool = True) -> FleetRecoverError:
    """Return the error that ends the run after an essential node failed."""
    return StoppedPartWay(
        format_text("{}: {}", stage.title, error.message),
        hint=(error.hint + "; " if error.hint else "")
        + _("nothing was lost, and the original data is preserved; run the same command again to resume")
        + (_(", or `{undo}`", undo=Ours(("undo",))) if undoable else ""),
    )


# --- lanes ---


NOT_BEGUN = _("skipped, because the previous step failed")


def find_batch(lane: Sequence[s.Step]) -> list[s.ActionStep]:
    """Return the leading steps of a lane that can be sent as one batch; empty if there are fewer than two."""
    first = lane[0].node
    found = takewhile(lambda step: isinstance(step, s.ActionStep) and not step.alone and step.node == first, lane)
    batch = [step for step in found if isinstance(step, s.ActionStep)]
    return batch if len(batch) > 1 else []


def run_lane(driver: Driver, lane: Sequence[s.Step]) -> tuple[str, FleetRecoverError] | None:
    """Run a lane's steps until one fails. Return that step's node and error, or None."""
    rest = list(lane)
    while rest:
        batch = find_batch(rest)
        for outcome in run_batch(driver, batch) if batch else [driver.run_step(rest[0])]:
            if outcome.error is not None:
                return outcome.node, outcome.error
        del rest[: len(batch) or 1]
    return None


def run_batch(driver: Driver, batch: Sequence[s.ActionStep]) -> list[StepResult]:
    """Run action steps as one batch. A step that is not known to have succeeded is run again on its own."""
    begun = driver.clock()
    for step in batch:
        driver.report_step_start(step)
    acts = [step.actions(driver.runtime_for(step.node)) for step in batch]
    flat = [(step, action) for step, each in zip(batch, acts, strict=True) for action in each]
    succeeded_count = driver.try_action_batch(
        batch[0], [action for _, action in flat], action_steps=[step for step, _ in flat]
    )
    outcomes: list[StepResult] = []
    for step, each in zip(batch, acts, strict=True):
        if outcomes and not outcomes[-1].ok:
            not_begun = StepResult(step.code, step.node, 0.0, "", FleetRecoverError(NOT_BEGUN))
            driver.report_step_end(step, not_begun)
            continue
        rest, succeeded_count = each[succeeded_count:], max(0, succeeded_count - len(each))
        work = (
            partial(driver.call_step_handler, step)
            if each and rest == each
            else partial(run_remaining_actions, driver, step, rest)
        )
        outcomes.append(driver.run_and_record_step(step, begun, work))
    return outcomes


def run_remaining_actions(driver: Driver, step: s.ActionStep, rest: Sequence[Action]) -> str:
    """Run the remaining actions of a partly completed step, and return its progress detail."""
    if rest:
        driver.run_actions(step, rest, retry_transient=step.passing)
    return step.describe_result()
