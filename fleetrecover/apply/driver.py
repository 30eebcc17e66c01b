"""For each step: already done? → journal → act → check → journal.

A step's failure on one node is a value beside the others. What may have run without telling (a dropped connection, a
timeout) is looked at before anything else is done: every script in `commands/actions.py` looks before it acts, and one
that may still be running on the node is waited for.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass, field, replace
from functools import partial
from itertools import takewhile
from typing import IO, Any, TypeVar

from fleetrecover import limits
from fleetrecover import steps as s
from fleetrecover._compat import keep_old_names
from fleetrecover.apply.events import Events
from fleetrecover.apply.seed_source import SeedSource
from fleetrecover.cluster.instances import own_name, own_of
from fleetrecover.commands import actions, probes, units
from fleetrecover.commands.base import LOST_HOLD, MAY_RUN_STILL, TIMED_OUT, Action, Probe, busy_with
from fleetrecover.commands.etcdctl import Etcdctl
from fleetrecover.commands.paths import RunPaths
from fleetrecover.errors import (
    CommandFailed,
    FleetRecoverError,
    FormatError,
    Held,
    OutcomeUnknown,
    RemoteError,
    StoppedPartWay,
)
from fleetrecover.etcd.membership import Member
from fleetrecover.facts import Survey
from fleetrecover.model import Command, Host, Result, Transport
from fleetrecover.records.journal import Journal
from fleetrecover.records.results import StepResult
from fleetrecover.remote import FENCE_POLICY, RECONNECT_POLICY, fan_out
from fleetrecover.runtime import Runtime, runtime_of
from fleetrecover.survey.reader import NodeReader
from fleetrecover.survey.wal import read_remote_log

T = TypeVar("T")

Handlers = Mapping[type[s.Step], Callable[["Driver", Any], str | None]]
"""The function that runs each class of step. It returns a short result for the progress line."""

REFUSALS = {**actions.REFUSALS, **units.REFUSALS}
"""What the exit codes of our own scripts mean."""


@dataclass
class Driver:
    """Runs stages and steps, and gives their handlers access to the nodes.

    `survey` is what the plan was made from: it says how to reach a node's etcd, not what state it is in now. `clients` replaces
    that for the nodes whose etcd this run has started under another definition.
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
    heritage: SeedSource = field(default_factory=SeedSource)
    clients: dict[str, Etcdctl] = field(default_factory=dict)
    _lock: threading.Lock = field(default_factory=threading.Lock)
    handlers: Handlers = field(default_factory=dict, kw_only=True)
    refusals: Mapping[int, str] = field(default_factory=lambda: REFUSALS, kw_only=True)
    undoable: bool = field(default=True, init=False)  # whether an error may offer `undo`

    # --- stages and steps ---

    def stage(self, stage: s.Stage) -> dict[str, FleetRecoverError]:
        """Do all lanes of a stage beside each other. Returns the failures by node.

        Raises StoppedPartWay if a node failed that the rest cannot do without; Held if another run has taken any over.
        """
        self.events.stage_begins(stage)
        self.journal.write("stage", name=stage.name, title=stage.title)
        lanes = {
            lane[0].node if len({step.node for step in lane}) == 1 else f"lane {n}": lane
            for n, lane in enumerate(stage.lanes)
        }
        failures: dict[str, FleetRecoverError] = {}

        def run(lane: Sequence[s.Step]) -> None:
            failures.update([failed] if (failed := walk(self, lane)) else [])

        if len(lanes) == 1:
            run(next(iter(lanes.values())))
        else:
            hosts = [replace(self.host(lane[0].node), name=name) for name, lane in lanes.items()]
            fan_out(hosts, lambda host: run(lanes[host.name]))
        for name, error in failures.items():
            if isinstance(error, Held):
                raise error
            if name in stage.essential:
                raise stopped(stage, error, undoable=self.undoable)
        return failures

    def run_past_failures(self, stages: Sequence[s.Stage]) -> dict[str, FleetRecoverError]:
        """Run every stage, and return the failures by node. A node that failed is left out of the later stages."""
        failed: dict[str, FleetRecoverError] = {}
        for stage in stages:
            rest = stage.without(failed)
            if rest is not None:
                failed.update(self.stage(rest))
        return failed

    def step(self, step: s.Step) -> StepResult:
        """Do one step; its failure is a value."""
        self.begin(step)
        return self.conclude(step, self.clock(), lambda: self.do(step))

    def begin(self, step: s.Step) -> None:
        """Say, and write down, that a step begins."""
        self.events.step_begins(step)
        self.journal.write("intent", step=type(step).__name__, node=step.node)

    def conclude(self, step: s.Step, begun: float, work: Callable[[], str | None]) -> StepResult:
        """Do a step that was begun then, and say and write down what has come of it."""
        name = type(step).__name__
        error: FleetRecoverError | None = None
        detail = ""
        try:
            detail = work() or ""
        except FleetRecoverError as problem:
            error = self.taken_over(step) or problem
        outcome = StepResult(name, step.node, round(self.clock() - begun, 3), detail, error)
        with self._lock:
            self.outcomes.append(outcome)
        self.ends(step, outcome)
        return outcome

    def ends(self, step: s.Step, outcome: StepResult) -> None:
        """Write down, and say, what has come of a step."""
        told = {"seconds": outcome.seconds, "detail": outcome.detail, "error": outcome.error and outcome.error.message}
        self.journal.write("result", step=outcome.step, node=outcome.node, **told)
        self.events.step_ends(step, outcome)

    def taken_over(self, step: s.Step) -> Held | None:
        """The reason behind any failure of a run that slept for long (a stopped process, a laptop's lid), if it is that."""
        command = actions.still_held().guarded(step.paths.hold, self.token)
        try:
            [result] = self.transport.batch(self.host(step.node), [command])
            self.judge(step, command, result)
        except Held as held:
            return held
        except RemoteError as error:
            self.journal.write("unknown", node=step.node, name=command.name, error=error.message)
        return None

    def do(self, step: s.Step) -> str | None:
        """Run a step with the handler of its class, or of the nearest base class that has one."""
        for kind in type(step).__mro__:
            if kind in self.handlers:
                return self.handlers[kind](self, step)
        raise FleetRecoverError(f"{step.node}: no way is known to do this: {step.words}")

    # --- the means ---

    def rt(self, node: str) -> Runtime:
        """What runs etcd on that node."""
        return runtime_of(self.survey.fleet, node)

    def container(self, node: str) -> str:
        """What the node's own container is called."""
        return own_name(self.survey, self.survey.node(node))

    def host(self, name: str) -> Host:
        """The host of that name."""
        return self.survey.fleet.host(name)

    def reader(self, name: str) -> NodeReader:
        """What reads that node."""
        return NodeReader(self.host(name), self.transport)

    def read(self, node: str, probe: Probe[T]) -> T:
        """Run one probe, repeated where the connection fails."""
        return self.reader(node).read(probe)

    def try_read(self, node: str, probe: Probe[T]) -> T | None:
        """Run one probe; None where it gives no value now."""
        try:
            return self.read(node, probe)
        except (FormatError, RemoteError):
            return None

    def ctl(self, name: str) -> Etcdctl:
        """How to ask the etcd of a node, under its real name."""
        if name in self.clients:
            return self.clients[name]
        own = own_of(self.survey.fleet, self.survey.node(name))
        if own is None:
            raise FleetRecoverError(f"{name}: it is not known how its etcd is asked")
        return replace(self.rt(name).ctl(own), container=self.container(name))

    def can_ask(self, name: str) -> bool:
        """Whether `ctl` knows how to ask that node."""
        return name in self.clients or own_of(self.survey.fleet, self.survey.node(name)) is not None

    def members(self, leader: str) -> tuple[Member, ...]:
        """The member list, as a node with quorum gives it now. Raises FormatError, RemoteError."""
        return self.read(leader, self.ctl(leader).members())

    def member_at(self, leader: str, peer_urls: Sequence[str]) -> Member | None:
        """The member that has one of these peer URLs; None if there is none, or the list cannot be had now."""
        found = self.try_read(leader, self.ctl(leader).members()) or ()
        return member_with(found, peer_urls)

    def is_member(self, leader: str, member_id: int) -> bool:
        """Whether the member list has that id. Raises FormatError, RemoteError."""
        return any(member.id == member_id for member in self.members(leader))

    def known_members(self, leader: str) -> tuple[Member, ...]:
        """The member list; where a voter that was just added took the quorum, and none is given, from the leader's log."""
        try:
            return self.members(leader)
        except (FormatError, RemoteError):
            facts = self.survey.node(leader)
            if facts.data is None:
                raise
            files = self.read(leader, probes.member_files(facts.data.real + "/member", facts.data.wal))
            return read_remote_log(self.reader(leader), files).configuration_at_end.members

    def paths_on(self, step: s.Step, node: str) -> RunPaths:
        """The same run's paths on another node."""
        facts = self.survey.node(node)
        return RunPaths.of(facts.data, step.paths.run) if facts.data else step.paths

    def act(self, step: s.Step, action: Action, *, look: Callable[[], bool] | None = None) -> Result:
        """Run one action under the run's hold. Raises CommandFailed, Held, OutcomeUnknown.

        Where the outcome is not known the node is waited for, and looked at: by `look` (True: it was done), else by the
        action's own script, which can be run again because it looks before it acts.
        """
        command = action.guarded(step.paths.hold, self.token)
        self.sends(step, command)

        def attempt() -> Result:
            result = self.transport.batch(self.host(step.node), [command])[0]
            if result.exit_code == TIMED_OUT:
                raise OutcomeUnknown(
                    step.node, f"{command.name} has not ended on the node after {command.timeout:.0f} s"
                )
            return result

        try:
            result = self.unhindered(step, attempt(), attempt)
        except RemoteError as error:
            self.unsure(step, command.name, error)
            if look is not None and self.retry(look):
                return Result(command, 0, b"", b"")
            result = self.unhindered(step, self.retry(attempt), attempt)
        return self.judge(step, command, result)

    def act_all(
        self, step: s.Step, acts: Sequence[Action], then: Sequence[Probe[Any]] = (), *, passing: bool = True
    ) -> NodeReader:
        """Run actions in one go, each only after a good one. Raises what `act` does. The reader has the answers to `then`.

        What has not ended well, or may not have, is done by itself again, and so is the rest: each looks before it acts.
        `passing`: the engine may refuse one for a reason that passes.
        """
        send = self.update if passing else self.act
        if len(acts) == 1 and not then:
            send(step, acts[0])
            return self.reader(step.node)
        reader = self.reader(step.node)
        good = self.tried_all(step, acts, then, reader)
        for action in acts[good:]:
            send(step, action)
        return reader

    def tried_all(
        self,
        step: s.Step,
        acts: Sequence[Action],
        then: Sequence[Probe[Any]] = (),
        reader: NodeReader | None = None,
        of: Sequence[s.Step] = (),
    ) -> int:
        """Run actions in one go, each only after a good one; how many have surely ended well. `reader` is given the answers.

        `of`: the step of each action, where they are of several.
        """
        commands = [action.guarded(step.paths.hold, self.token) for action in acts]
        for command, each in zip(commands, of or [step] * len(acts), strict=True):
            self.sends(each, command)
        chained = [replace(command, after_good=True) for command in (*commands, *(probe.command for probe in then))]
        try:
            results = self.transport.batch(self.host(step.node), chained)
        except RemoteError as error:
            self.unsure(step, acts[0].command.name, error)
            return 0
        good = next((n for n, result in enumerate(results) if result.exit_code != 0), len(results))
        if reader is not None:
            reader.ahead.update({result.command: result for result in results[len(acts) : good]})
        return min(good, len(acts))

    def sends(self, step: s.Step, command: Command) -> None:
        """Write down what is sent, before it is."""
        name = type(step).__name__
        self.journal.write("command", node=step.node, step=name, name=command.name, shown=command.display)

    def unsure(self, step: s.Step, name: str, error: RemoteError) -> None:
        """Say that it is not known what came of a command, and what is done about that."""
        self.journal.write("unknown", node=step.node, name=name, error=error.message)
        self.events.note(
            f"{step.node}: {error.reason}; looking at what is there before going on, for which it is waited up to "
            f"{RECONNECT_POLICY.tries.total:.0f} s"
        )

    def unhindered(self, step: s.Step, result: Result, attempt: Callable[[], Result]) -> Result:
        """The result, once no earlier script of ours runs on the node: one that does is waited for as long as it may take.

        So a connection that was lost in a long copy does not end the run: when the node answers again the copy is waited
        for, and looked at. Raises OutcomeUnknown where it does not even end at its limit.
        """
        begun, told, busy = self.clock(), 0.0, busy_with(result)
        deadline = begun + busy.seconds if busy is not None else begun
        while busy is not None:
            now = self.clock()
            if now >= deadline:
                raise OutcomeUnknown(
                    step.node,
                    f"an earlier command of ours ({busy.name}) still runs there {now - begun:.0f} s later",
                    hint="wait until it has ended on the node, then run the same command again",
                )
            if not told or now - told >= limits.TELL_AGAIN:
                told = now
                self.events.note(
                    f"{step.node}: an earlier command of ours ({busy.name}) still runs there; waiting until it has ended "
                    f"({now - begun:.0f} s of at most {deadline - begun:.0f} s)"
                )
            self.sleep(limits.BUSY)
            result = self.retry(attempt)
            busy = busy_with(result)
        return result

    def retry(self, work: Callable[[], T]) -> T:
        """Repeat what can be repeated until the node answers again, for a bounded time."""
        return RECONNECT_POLICY.with_sleep(self.sleep, self.clock).run(work)

    def push(
        self,
        step: s.Step,
        action: Action,
        open_it: Callable[[], AbstractContextManager[IO[bytes]]],
        told: Callable[[int], None] | None = None,
    ) -> None:
        """Run one action that takes a file on its standard input, whole or not at all; each try opens it anew."""
        command = action.guarded(step.paths.hold, self.token)
        self.sends(step, command)

        def attempt() -> Result:
            with open_it() as content:
                result = self.transport.upload(self.host(step.node), command, content, told)
            if result.exit_code in MAY_RUN_STILL:
                raise OutcomeUnknown(step.node, f"{command.name} has not ended in time")
            return result

        self.judge(step, command, self.retry(attempt))

    def relay(self, step: s.Step, source: str, read: Command, action: Action, what: str, *, again: bool = False) -> int:
        """Give what a command prints on another node to an action of this one; how many bytes were moved.

        With `again` it is tried until the node answers again, for a bounded time: the action begins anew each time.
        """
        write = action.guarded(step.paths.hold, self.token)
        self.sends(step, write)
        moved = 0

        def tell(count: int) -> None:
            nonlocal moved
            moved = count
            self.events.moved(what, count)

        def bring() -> None:
            self.transport.relay(self.host(source), read, self.host(step.node), write, tell)

        try:
            self.retry(bring) if again else bring()
        finally:
            self.events.moved(what, moved, ended=True)
        return moved

    def update(self, step: s.Step, action: Action) -> Result:
        """Run an action that changes a container's restart policy, again where the engine refuses it in passing."""
        return FENCE_POLICY.with_sleep(self.sleep, self.clock).run(lambda: self.act(step, action))

    def judge(self, step: s.Step, command: Command, result: Result) -> Result:
        """Return a good result; raise for the others."""
        if result.ok:
            return result
        if result.exit_code == LOST_HOLD:
            raise Held(
                f"{step.node}: this run no longer holds the node; another one has taken over",
                hint="see `fleetrecover survey`; nothing more is done here",
            )
        said = scrubbed(self.survey, result.error_text or result.text.strip())
        full = "No space left on device" in said
        why = "no space is left there, so nothing can be written" if full else self.refusals.get(result.exit_code, "")
        message = f"{command.name}: " + "; ".join(part for part in (why, said[-400:]) if part)
        raise CommandFailed(step.node, message, exit_code=result.exit_code, stderr=said)


def member_with(members: Sequence[Member], peer_urls: Sequence[str]) -> Member | None:
    """Return the member that has one of these peer URLs."""
    return next((member for member in members if set(member.peer_urls) & set(peer_urls)), None)


def scrubbed(survey: Survey, said: str) -> str:
    """What a container or an engine said, without the secrets of any container: etcd logs variables it does not know."""
    for node in survey.nodes:
        for container in node.containers:
            known = runtime_of(survey.fleet, node.name).secrets(container.spec) if container.spec is not None else ()
            for secret in known:
                said = said.replace(secret, "***")
    return said


def stopped(stage: s.Stage, error: FleetRecoverError, *, undoable: bool = True) -> FleetRecoverError:
    """The error that ends the run after a failure on a node that it cannot do without."""
    return StoppedPartWay(
        f"{stage.title}: {error.message}",
        hint=(error.hint + "; " if error.hint else "")
        + "nothing was lost: what was there lies kept; run the same command again to go on"
        + (", or `fleetrecover undo`" if undoable else ""),
    )


# The steps of one lane, one after another. Those that only act go to the node as one batch: nobody waits between them.
#
# Each one's script looks before it acts and runs only after a good one, and each step has its own result: after an
# interruption, or a failure, nothing is known less than if they had gone one by one.


NOT_BEGUN = "not begun, since the step before it failed"


def in_one_go(lane: Sequence[s.Step]) -> list[s.ActionStep]:
    """The steps at the beginning of a lane that need no answer in between; none where that is no more than one."""
    first = lane[0].node
    found = takewhile(lambda step: isinstance(step, s.ActionStep) and not step.alone and step.node == first, lane)
    several = [step for step in found if isinstance(step, s.ActionStep)]
    return several if len(several) > 1 else []


def walk(driver: Driver, lane: Sequence[s.Step]) -> tuple[str, FleetRecoverError] | None:
    """Do the steps until one fails. Returns its node, and why."""
    rest = list(lane)
    while rest:
        several = in_one_go(rest)
        for outcome in together(driver, several) if several else [driver.step(rest[0])]:
            if outcome.error is not None:
                return outcome.node, outcome.error
        del rest[: len(several) or 1]
    return None


def together(driver: Driver, several: Sequence[s.ActionStep]) -> list[StepResult]:
    """Do steps that only act. What has not surely ended well is done again by itself, as that step does it alone."""
    begun = driver.clock()
    for step in several:
        driver.begin(step)
    acts = [step.actions(driver.rt(step.node)) for step in several]
    flat = [(step, action) for step, each in zip(several, acts, strict=True) for action in each]
    good = driver.tried_all(several[0], [action for _, action in flat], of=[step for step, _ in flat])
    outcomes: list[StepResult] = []
    for step, each in zip(several, acts, strict=True):
        if outcomes and not outcomes[-1].ok:
            not_begun = StepResult(type(step).__name__, step.node, 0.0, "", FleetRecoverError(NOT_BEGUN))
            driver.ends(step, not_begun)
            continue
        rest, good = each[good:], max(0, good - len(each))
        work = partial(driver.do, step) if each and rest == each else partial(finish, driver, step, rest)
        outcomes.append(driver.conclude(step, begun, work))
    return outcomes


def finish(driver: Driver, step: s.ActionStep, rest: Sequence[Action]) -> str:
    """Do what is left of a step that was partly done; what is worth telling of it."""
    if rest:
        driver.act_all(step, rest, passing=step.passing)
    return step.told()


keep_old_names(__name__)
