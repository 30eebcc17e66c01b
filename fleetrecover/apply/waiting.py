"""How a node's etcd is asked and waited for, and what it says; instances that a run makes."""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Any, TypeVar

from fleetrecover import limits
from fleetrecover import steps as s
from fleetrecover.apply.driver import Driver, scrubbed
from fleetrecover.cluster.instances import own_of
from fleetrecover.commands import election, probes
from fleetrecover.commands.base import Action, Probe
from fleetrecover.commands.election import ElectionCandidate
from fleetrecover.commands.etcdctl import REFUSED, Etcdctl
from fleetrecover.commands.paths import RunPaths
from fleetrecover.diagnosis.advice import on_host
from fleetrecover.errors import (
    CommandFailed,
    FleetRecoverError,
    FormatError,
    OutcomeUnknown,
    RemoteError,
    Unreachable,
    Unsupported,
)
from fleetrecover.etcd.etcdctl import EndpointStatus
from fleetrecover.etcd.membership import Member
from fleetrecover.facts import Definition, Proof
from fleetrecover.remote import (
    Policy,
    WaitTimeout,
    look_at,
    wait_until,
)
from fleetrecover.runtime import InstanceState
from fleetrecover.survey.reader import NodeReader
from fleetrecover.survey.wal import read_remote_log

T = TypeVar("T")
SAID_LINES = 20
"""How many of a container's last lines are looked at for the reason, not counting those of a stack trace."""
STACK_LINES = 1000
"""How many more are fetched, so that the line before a stack trace is among them."""


class Asking(Driver):
    """A driver that knows how an etcd is asked."""

    def ctl(self, name: str) -> Etcdctl:
        """How to ask the etcd of a node, under its real name."""
        if name in self._ctl:
            return self._ctl[name]
        own = own_of(self.survey.fleet, self.survey.node(name))
        if own is None:
            raise FleetRecoverError(f"{name}: it is not known how its etcd is asked")
        return replace(self.rt(name).ctl(own), container=self.container(name))

    def can_ask(self, name: str) -> bool:
        """Whether `ctl` knows how to ask that node."""
        return name in self._ctl or own_of(self.survey.fleet, self.survey.node(name)) is not None

    def answers_alone(
        self, node: str, name: str, ctl: Etcdctl, ended: str, more: Sequence[Probe[Any]] = ()
    ) -> Callable[[], NodeReader | None]:
        """Whether a copy in quarantine answers now, to be asked again and again; CommandFailed with `ended` once it has ended.

        The reader that is returned has the answers to `more`, too.
        """

        def answers() -> NodeReader | None:
            reader, stands, healthy = self.reader(node), self.rt(node).state(name), ctl.health(insist=True)
            try:
                reader.foresee([stands, healthy, *(probe.after_good() for probe in more)])
                state, _ = reader.attempt(stands, reader.batch([stands])[0])
                if state is not None and state.ended:
                    raise CommandFailed(node, f"{ended}: {self.describe(node, name)}", exit_code=1)
                return reader if reader.read(healthy) else None
            except (Unreachable, OutcomeUnknown, FormatError):
                return None

        return answers

    def proof(self, reader: NodeReader, ctl: Etcdctl, status: EndpointStatus, revision: int) -> Proof:
        """What a copy in quarantine answers, and its content's hash at that revision. Raises FormatError, RemoteError.

        It is mostly the present one, which alone can be hashed when it was compacted; a lease may have ended since.
        """
        content = reader.read(ctl.hashkv(0))
        if content.header.revision != revision:
            gone = revision <= content.compact_revision
            content = replace(content, hash=0) if gone else reader.read(ctl.hashkv(revision))
        return Proof(
            revision=revision,
            hash=content.hash,
            compact_revision=content.compact_revision,
            member_id=status.header.member_id,
            cluster_id=status.header.cluster_id,
            version=status.version,
        )

    def healthy(self, node: str, *, timeout: int = limits.STATUS) -> bool:
        """Whether the node's etcd answers a linearizable read now. Without a leader it is not asked: that takes 8 s."""
        reader, ctl = self.reader(node), self.ctl(node)
        status = ctl.status(timeout, insist=True)
        try:
            reader.foresee([status, ctl.health().after_good()])
            return reader.read(status).leader != 0 and reader.read(ctl.health())
        except (FormatError, RemoteError):
            return False

    def wait(self, probe: Callable[[], T | None], *, what: str, timeout: float, host: str, **how: Any) -> T:
        """Wait for something, for a bounded time; where it takes long, say now and then what is waited for."""
        begun, told = self.clock(), self.clock()

        def tell(seen: str) -> None:
            nonlocal told
            if self.clock() - told >= limits.TELL_AGAIN:
                told = self.clock()
                lost = f"; {seen}" if seen else ""
                self.events.note(f"waiting for {what} ({told - begun:.0f} s of at most {timeout:g} s){lost}")

        logs = self.typed(host, self.rt(host).hand.logs(self.container(host)))
        return wait_until(
            probe,
            what=what,
            timeout=timeout,
            host=host,
            on_poll=tell,
            logs=logs,
            sleep=self.sleep,
            clock=self.clock,
            **how,
        )

    def coming(self, nodes: Sequence[str], likely: str = "") -> Callable[[], str | None]:
        """Which of these nodes, whose etcd was just started, answers a linearizable read now; asked again and again.

        Who is `likely` to is asked first, alone.
        """
        begun, asked = self.clock(), [likely] if likely else nodes

        def first() -> str | None:
            nonlocal asked
            timeout = limits.STATUS_SOON if self.clock() - begun < limits.SOON else limits.STATUS
            found = look_at(map(self.host, asked), lambda host: self.healthy(host.name, timeout=timeout))
            asked = nodes
            return next((name for name, healthy in found.items() if healthy is True), None)

        return first

    def call_election(self, step: s.Step, candidate: ElectionCandidate) -> bool:
        """Have a member that was just started stand for election now; whether it heard. Else its timer does it."""
        try:
            said = self.act(step, election.call(candidate)).text.strip()
        except RemoteError as error:
            said = error.message
        if said == election.CALLED:
            return True
        self.events.note(f"{step.node}: no election could be called ({said or 'no answer'}); it comes by itself")
        return False

    def wait_healthy(self, node: str, container: str) -> None:
        """Wait until the node's etcd has quorum behind it, or has failed; says what it last saw."""
        serves, check = self.coming([node]), self.failure_check(node, container)
        self.wait(
            lambda: serves() or check(),
            what=f"etcd on {node} to answer a linearizable read",
            timeout=limits.HEALTHY,
            host=node,
            interval=limits.POLL_HEALTH,
            longest=limits.POLL_HEALTH,
            describe=lambda: self.describe(node, container),
        )

    def has_failed(self, node: str, container: str) -> Callable[[], bool]:
        """Whether an etcd that was just started has exited for good or is crash-looping; to be asked again and again.

        One look cannot tell: a unit or a kubelet starts it a little later, and until then the state and the log are the old ones.
        """
        crashes: set[tuple[str, ...]] = set()
        exited_at: float | None = None

        def failed() -> bool:
            nonlocal exited_at
            state = self.state(node, container)
            if state is None or not (state.ended or state.status == "restarting"):
                exited_at = None
                return False
            lines = self.last_lines(node, container)
            fatal = any(map(_FATAL.search, lines))
            if fatal:
                crashes.add(tuple(lines))
            if not state.ended:
                exited_at = None
            elif exited_at is None:
                exited_at = self.clock()
            grace = limits.CRASHED if fatal else limits.SOON
            return len(crashes) >= limits.CRASHES or (exited_at is not None and self.clock() - exited_at >= grace)

        return failed

    def failure_check(self, node: str, container: str) -> Callable[[], None]:
        """A check for each round of a wait: it raises WaitTimeout once that etcd `has_failed`."""
        failed = self.has_failed(node, container)

        def check() -> None:
            if failed():
                logs = self.typed(node, self.rt(node).hand.logs(container))
                raise WaitTimeout(
                    node,
                    f"etcd does not stay up: {self.describe(node, container)}",
                    hint=f"fix the cause (`{logs}` shows the log), then run the same command again",
                )

        return check

    def state(self, node: str, name: str) -> InstanceState | None:
        """An instance as it is now; None where there is none of that name, or it cannot be told now."""
        return self.try_read(node, self.rt(node).state(name))

    def typed(self, node: str, command: str) -> str:
        """How a person has that run on a node."""
        return on_host(self.survey.fleet, self.survey.node(node).host, command)

    def last_lines(self, node: str, container: str) -> list[str]:
        """The end of a container's log, without stack traces and secrets."""
        log = self.try_read(node, self.rt(node).logs(container, SAID_LINES + STACK_LINES)) or ""
        return [line for line in scrubbed(self.survey, log).splitlines() if not _STACK.fullmatch(line)][-SAID_LINES:]

    def describe(self, node: str, container: str) -> str:
        """The state of a container and its panic or fatal line, else its last five lines, for an error."""
        state, lines = self.state(node, container), self.last_lines(node, container)
        fatal = [line for line in lines if _FATAL.search(line)]
        said = fatal[-1].strip()[:600] if fatal else "\n".join(lines[-5:]).strip()[-600:]
        status = state.status if state else "gone"
        return f"{self.rt(node).hand.noun} {container} is {status}; it last said: {said}"

    def says(self, node: str) -> str:
        """What a started member says of itself: its state, the reason first, then its last words, each with the node's name."""
        container = self.container(node)
        state, lines = self.state(node, container), self.last_lines(node, container)
        status = state.status if state else "gone"
        reason, rest = reason_of(lines)
        told = [f"{self.rt(node).hand.noun} {container} is {status}" + (f": {reason}" if reason else ""), *rest[-2:]]
        return "\n".join(f"  {node}: {line.strip()[:300]}" for line in told)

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

    def launch(self, step: s.Step, name: str, definition: Definition, before: Sequence[Action] = ()) -> None:
        """Make and start an instance, in one go with what comes `before`; its environment stays off the command line."""
        try:
            action = self.rt(step.node).launch(definition, name)
        except Unsupported as error:
            raise Unsupported(f"{step.node}: {error.message}", hint=error.hint) from error
        if before and self.tried_all(step, [*before, action]) > len(before):
            return
        for each in before:
            self.update(step, each)
        if not before or not self.is_ours(step, name):
            self.act(step, action, look=lambda: self.is_ours(step, name))

    def is_ours(self, step: s.Step, name: str) -> bool:
        """Whether an instance of that name stands and carries this run's mark."""
        state = self.read(step.node, self.rt(step.node).state(name))
        return state is not None and state.made_by == step.paths.run

    def remove_ours(self, step: s.Step, name: str) -> None:
        """Stop and remove an instance of this run, if it stands."""
        self.update(step, self.rt(step.node).remove(name, step.paths.run))

    def together(self, step: s.Step) -> None:
        """Before an etcd is started, or a run is closed: see that a WAL directory of its own lies with its data."""
        for action in s.together(step, self.rt(step.node)):
            self.act(step, action)

    def paths_on(self, step: s.Step, node: str) -> RunPaths:
        """The same run's paths on another node."""
        facts = self.survey.node(node)
        return RunPaths.of(facts.data, step.paths.run) if facts.data else step.paths

    def insist(self, policy: Policy, work: Callable[[], Any], done: Callable[[], bool]) -> None:
        """Repeat a change of membership while etcd refuses it for a reason that passes. After a try that may have been heard
        `done` is asked first.

        etcd's strict reconfiguration check wants all voters connected for 5 s; a fresh leader is not ready yet.
        """

        begun, told, refused = self.clock(), self.clock(), True

        def attempt() -> None:
            nonlocal refused
            if refused or not done():
                refused = False
                try:
                    work()
                except CommandFailed as error:
                    refused = any(text in f"{error.stderr} {error}" for text in REFUSED)
                    raise

        def tell(error: BaseException, _wait: float) -> None:
            nonlocal told
            if self.clock() - told >= limits.TELL_AGAIN:
                told = self.clock()
                self.events.note(f"trying again ({told - begun:.0f} s of at most {policy.tries.total:.0f} s): {error}")

        policy.with_sleep(self.sleep, self.clock).run(attempt, before_retry=tell)


_FATAL = re.compile(r'"level":"(?:fatal|panic)"|(?:^|\s)C \||\bpanic:|\bfatal error:')
"""How etcd marks what it dies of: JSON logs (3.4 and later), capnslog before, and Go itself."""
_GRAVE = re.compile(_FATAL.pattern + r'|"level":"error"|(?:^|\s)E \||no such file|permission denied|refused to start')
"""Those, and the errors that it may go on after."""
_STACK = re.compile(
    r"(?:\S+ std(?:out|err) [FP](?: |$))?"  # a pod's log file has this before each line
    r"(?:|goroutine \d+ .*:|created by .*|\[signal .*|[\w./*()%@\[\]-]+\([^()]*\)|\s*\S+\.(?:go|s):\d+(?: .*0x\w+)?)"
)
"""A line of a Go stack trace."""


def reason_of(lines: Sequence[str]) -> tuple[str, list[str]]:
    """The last line of a log that tells why etcd ended or cannot go on, the most fatal first; and the other lines.

    >>> reason_of(["I | starting", "C | etcdmain: open /ca.pem: no such file or directory", "I | bye"])
    ('C | etcdmain: open /ca.pem: no such file or directory', ['I | starting', 'I | bye'])
    """
    grave = [line for line in lines if _GRAVE.search(line)]
    fatal = [line for line in grave if '"level":"error"' not in line and " E | " not in line]
    reason = next(reversed(fatal or grave), "")
    return reason, [line for line in lines if line != reason]


def member_with(members: Sequence[Member], peer_urls: Sequence[str]) -> Member | None:
    """The member that has one of these peer URLs."""
    return next((member for member in members if set(member.peer_urls) & set(peer_urls)), None)
