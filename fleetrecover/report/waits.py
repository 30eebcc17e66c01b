"""Track what the program is waiting for, for the live view, for plain progress lines and for the Ctrl-C message.

A step or a remote command is registered when it starts. The live view shows it as a line that updates. Without a view it
gets a line after `TELL_AFTER` seconds and then every `TELL_AGAIN`; a node's commands share those lines. Only `verbose` names
the commands, and says when a slow node answered.
"""

import threading
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import KW_ONLY, dataclass, field, replace
from typing import IO, TYPE_CHECKING, Protocol

from fleetrecover import limits
from fleetrecover.errors import FleetRecoverError, HostKeyProblem, LoginFailed, SudoFailed
from fleetrecover.language import _, format_text
from fleetrecover.model import ARRIVING, Command, Host, Result, Transport
from fleetrecover.shell import activity
lazy from fleetrecover.report.progress import find_stage_position

if TYPE_CHECKING:  # a dataclass would load the lazy imports that its fields name
    from fleetrecover.report.progress import Place
    from fleetrecover.steps import Stage


QUIET = frozenset({"beat", "release-hold"})
"""Background commands, which are never reported as waits."""
ANSWERED = _("answered")
_FIRST_BYTES = 1_000_000
"""Fewer bytes may be only the directories of a copy that has not begun, and say nothing about its speed."""


@dataclass
class Wait:
    """An operation in progress. `step` is the step's display name, or empty for a plain remote command.

    - `text` is the line that reports it, and `asked` is the live view's shorter form.
    - `limit` is in seconds; None means no limit while data is flowing.
    - `connect` is the connection timeout, or 0 if the node has already responded.
    - `moved` counts the bytes transferred so far, out of `whole`, which is 0 if unknown.
    """

    node: str
    text: str
    begun: float
    step: str = ""
    run: str = ""
    was_reported: bool = False
    asked: str = ""
    limit: float | None = None
    connect: float = 0.0
    moved: int = 0
    whole: int = 0
    reported: float = 0.0  # when it last had a plain line
    _: KW_ONLY
    grew_at: float = 0.0  # when `moved` last grew

    @property
    def is_transferring(self) -> bool:
        """Whether bytes are being transferred. The command may go on after the last, for example to verify them."""
        return self.moved > 0 and not 0 < self.whole <= self.moved

    def record_bytes(self, done: int, now: float) -> None:
        """Record the bytes that have been transferred by now."""
        if done > self.moved:
            self.grew_at = now
        self.moved = done

    def can_estimate_speed(self, now: float) -> bool:
        """Return whether the transfer is advancing, so that its time left can be estimated."""
        return self.is_transferring and self.moved >= _FIRST_BYTES and now - self.grew_at <= limits.STANDSTILL


def estimate_seconds_left(wait: Wait, now: float) -> float:
    """Estimate the rest of a transfer from its speed so far. It must have moved something."""
    return max(0, wait.whole - wait.moved) * (now - wait.begun) / wait.moved


@dataclass(frozen=True)
class Picture:
    """A snapshot of the open waits, the outcome of each node's last command, and the position in the plan.

    For the current stage, `place` is its position in the plan, `ended` counts each node's finished steps and `failed` has the
    nodes that failed.
    """

    open: tuple[Wait, ...]
    last: dict[str, str]
    place: Place | None = None
    stage: Stage | None = None
    ended: dict[str, int] = field(default_factory=dict)
    failed: frozenset[str] = frozenset()


class View(Protocol):
    """A live view, which displays the open waits on a terminal while `shown` is true."""

    shown: bool

    def leave(self) -> str:
        """Stop the view from a signal handler, and return the sequence that clears it."""

    def answered(self) -> None:
        """Resume the view after the operator has answered a prompt."""

    def draw(self) -> None:
        """Draw the current state."""


class Waits:
    """The open waits. Thread-safe. `report_slow_waits` reports them to `say` as whole lines; `clock` is in seconds."""

    def __init__(self, say: Callable[[str], None], clock: Callable[[], float] = time.monotonic) -> None:
        self._say = say
        self.clock = clock
        self.view: View | None = None
        self.plan: tuple[str, ...] = ()
        self.place: Place | None = None  # of the latest stage
        self.undoable = True  # whether an interruption may offer `undo`
        self.verbose = False
        self.question_open = False
        self._last_line_times: dict[tuple[str, str], float] = {}  # when a node last had a line of each kind
        self._connections: dict[str, tuple[str, float, float]] = {}  # by node: its stage, limit and start
        self._open: dict[int, Wait] = {}
        self._last: dict[str, str] = {}
        self._stage: Stage | None = None
        self._ended: dict[str, int] = {}
        self._failed: set[str] = set()
        self._here = threading.local()
        # Reentrant, because the SIGINT handler reads this on a thread that may already hold the lock.
        self._lock = threading.RLock()
        self._printing = threading.RLock()
        self._some = threading.Event()
        self._thread: threading.Thread | None = None
        self.ended_steps = 0
        self.run = ""
        self.undone_run = ""  # the run of a confirmed undo, whose steps may belong to later runs

    def begin(
        self,
        node: str,
        text: str,
        *,
        step: str = "",
        run: str = "",
        asked: str = "",
        limit: float | None = None,
        connect: float = 0.0,
    ) -> int:
        """Register a wait, and return the key for `end`."""
        wait = Wait(node, text, self.clock(), step, run, asked=asked, limit=limit)
        if not step:
            self._here.wait = wait
        with self._lock:
            wait.connect = 0.0 if self._last.get(node) == ANSWERED else connect
            self._open[id(wait)] = wait
            self.run = run or self.run
            self._some.set()
            return id(wait)

    @contextmanager
    def suspend_for_prompt(self) -> Iterator[None]:
        """Keep the view and the progress lines off the terminal while the operator is asked for a password."""
        with self._printing:  # a line that is on its way comes before the question
            self.question_open = True
        try:
            if (view := self.view) is not None:
                view.draw()  # which clears it
            yield
        finally:
            self.question_open = False

    def _say_unless_asking(self, line: str) -> None:
        with self._printing:
            if not self.question_open:
                self._say(line)

    def record_connection_wait(self, node: str, text: str, limit: float) -> None:
        """Note what a node's connection waits for, and for at most how many seconds. `text` is empty when that is over."""
        with self._lock:
            if node in self._connections and self._connections[node][0] == text:
                return
            self._connections[node] = text, limit, self.clock()

    def _copy_for_display(self, wait: Wait) -> Wait:
        """Return a copy of a wait. A command whose connection is not ready shows the stage of that instead."""
        if wait.step or wait.node not in self._connections:
            return replace(wait)
        text, limit, begun = self._connections[wait.node]
        if not text:
            return replace(wait, connect=0.0)
        line = _("{text}, at most {limit:.0f} s", text=text, limit=limit)
        return replace(wait, text=line, asked=text, limit=limit, begun=begun, connect=0.0)

    def forget_run(self) -> None:
        """Forget a run that has ended, so that an interruption of the next command does not offer to resume it."""
        self.run, self.undone_run, self.ended_steps = "", "", 0
        self.begin_plan(())

    def begin_plan(self, stages: tuple[str, ...]) -> None:
        """Number the following stages by these names."""
        self.plan, self.place = stages, None

    def stage_begins(self, stage: Stage) -> None:
        """Start counting steps for a new stage."""
        with self._lock:
            self._stage, self._ended, self._failed = stage, {}, set()
            self.place = find_stage_position(stage.name, self.plan, self.place)

    def record_bytes(self, done: int, whole: int = 0) -> None:
        """Record the bytes done and the total for this thread's latest remote command."""
        wait: Wait | None = getattr(self._here, "wait", None)
        if wait is not None:
            wait.whole = whole or wait.whole
            wait.record_bytes(done, self.clock())

    def get(self, key: int) -> Wait:
        return self._open[key]

    def copy_state(self) -> Picture:
        with self._lock:
            now = tuple(map(self._copy_for_display, self._open.values()))
            return Picture(now, dict(self._last), self.place, self._stage, dict(self._ended), frozenset(self._failed))

    @property
    def has_live_view(self) -> bool:
        return self.view is not None and self.view.shown

    def end(self, key: int, how: str = "", *, failed: bool = False) -> None:
        """Close a wait. If it was reported and `how` is given, report its end too."""
        with self._lock:
            wait = self._open.pop(key, None)
            if wait is None:
                return
            if wait.step:
                self.ended_steps += 1
                self._ended[wait.node] = self._ended.get(wait.node, 0) + 1
                self._failed |= {wait.node} if failed else set()
            else:
                self._last[wait.node] = how
            if not self._open:
                self._some.clear()
            news = (
                (self.verbose and not self.has_live_view)
                if how == ANSWERED
                else self._claim_line_if_due(wait.node, how)
            )
        if wait.was_reported and how and news:
            self._say_unless_asking(
                _(
                    "   · {node}: {outcome} after {seconds:.1f} s",
                    node=wait.node,
                    outcome=how,
                    seconds=self.clock() - wait.begun,
                )
            )

    def _claim_line_if_due(self, node: str, kind: str) -> bool:
        """Return whether the node may have another line of that kind, and if so record the line's time."""
        last = self._last_line_times.get((node, kind))
        due = self.verbose or last is None or self.clock() - last >= limits.TELL_AGAIN
        if due:
            self._last_line_times[node, kind] = self.clock()
        return due

    def report_slow_waits(self) -> None:
        """Report the waits that are slow. While a step is running, its commands only add their progress to its line."""
        lines = []
        with self._lock:
            now, waits = self.clock(), tuple(self._open.values())
            for wait in self.list_running_steps() or waits:
                since = now - wait.begun
                if since < limits.TELL_AFTER or (wait.was_reported and now - wait.reported < limits.TELL_AGAIN):
                    continue
                if not (wait.step or wait.was_reported or self._claim_line_if_due(wait.node, "")):
                    continue
                text = self._copy_for_display(wait).text
                if moving := next(
                    (each for each in waits if each.node == wait.node and each.whole and each.can_estimate_speed(now)),
                    None,
                ):
                    moved = _(
                        "{done:,.0f} of {total:,.0f} MB, {seconds:.0f} s left",
                        done=moving.moved / 1e6,
                        total=moving.whole / 1e6,
                        seconds=estimate_seconds_left(moving, now),
                    )
                    text = format_text("{}: {}", wait.step or text, moved)
                elif wait.was_reported:
                    text = _("{text} ({seconds:.0f} s elapsed)", text=text, seconds=since)
                wait.was_reported, wait.reported = True, now
                self._last_line_times[wait.node, ""] = now
                lines.append(format_text("   … {}: {}", wait.node, text))
        for line in () if self.has_live_view else lines:
            self._say_unless_asking(line)

    def list_running_steps(self) -> tuple[Wait, ...]:
        """Return the running steps, in the order in which they started."""
        with self._lock:
            return tuple(wait for wait in self._open.values() if wait.step)

    def start_reporter_thread(self) -> None:
        """Start a thread that calls `report_slow_waits` while any wait is open."""
        if self._thread is None:
            self._thread = threading.Thread(target=self._report_forever, name="waits", daemon=True)
            self._thread.start()

    def _report_forever(self) -> None:
        while True:
            self._some.wait()
            if not self.question_open:
                self.report_slow_waits()
            time.sleep(limits.TELL_TICK)


class PatientTransport:
    """A transport wrapper that registers each call in `waits`. `connect` is the connection timeout in seconds."""

    def __init__(self, inner: Transport, waits: Waits, connect: float) -> None:
        self._inner = inner
        self._waits = waits
        self._connect = connect

    def batch(self, host: Host, commands: Sequence[Command]) -> list[Result]:
        if all(command.name in QUIET for command in commands):
            return self._inner.batch(host, commands)
        limit = sum(command.timeout for command in commands)
        with (
            self._register_wait(
                host,
                _("{commands}, timeout {limit:.0f} s", commands=_summarize_command_names(commands), limit=limit),
                _summarize_command_names(commands),
                limit,
                transfer=False,
            ) as wait,
            self._poll_written_size(host, commands, wait),
        ):
            return self._inner.batch(host, commands)

    def upload(
        self, host: Host, command: Command, source: IO[bytes], progress: Callable[[int], None] | None = None
    ) -> Result:
        what = _("the upload ({command}), at most {timeout:.0f} s", command=command.name, timeout=command.timeout)
        with self._register_wait(host, what, command.name, command.timeout) as wait:
            wait.whole = command.writes[1] if command.writes else 0
            return self._inner.upload(host, command, source, self._wrap_progress_callback(progress))

    def download(
        self, host: Host, command: Command, sink: IO[bytes], progress: Callable[[int], None] | None = None
    ) -> Result:
        what = _("the download ({command}), at most {timeout:.0f} s", command=command.name, timeout=command.timeout)
        with self._register_wait(host, what, command.name, command.timeout):
            return self._inner.download(host, command, sink, self._wrap_progress_callback(progress))

    def relay(
        self,
        source: Host,
        read: Command,
        destination: Host,
        write: Command,
        progress: Callable[[int], None] | None = None,
    ) -> tuple[Result, Result]:
        what = _("data from {source}, for as long as the transfer progresses", source=source.name)
        with self._register_wait(
            destination, what, _("{write} from {source}", write=write.name, source=source.name), None
        ) as wait:
            if write.writes is None:
                return self._inner.relay(source, read, destination, write, self._wrap_progress_callback(progress))
            with self._poll_written_size(destination, [write], wait):  # the stream may be compressed
                return self._inner.relay(source, read, destination, write, progress)

    def close(self) -> None:
        self._inner.close()

    @contextmanager
    def pausing(self, nodes: Sequence[str], text: str, limit: float) -> Iterator[None]:
        """Register a deliberate wait of at most `limit` seconds on these nodes, during which no command runs."""
        keys = [
            self._waits.begin(name, _("{text}, at most {limit:.0f} s", text=text, limit=limit), asked=text, limit=limit)
            for name in nodes
        ]
        try:
            yield
        finally:
            for key in keys:
                self._waits.end(key)

    def _wrap_progress_callback(self, progress: Callable[[int], None] | None) -> Callable[[int], None]:
        """Return a callback that reports bytes to `waits` and to `progress`, which may also know the total."""

        def report_bytes(done: int) -> None:
            self._waits.record_bytes(done)
            if progress is not None:
                progress(done)

        return report_bytes

    @contextmanager
    def _poll_written_size(self, host: Host, commands: Sequence[Command], wait: Wait) -> Iterator[None]:
        """Keep `wait` up to date with the size of what these commands write, if they run long enough to be reported."""
        writes, ended = next((command.writes for command in commands if command.writes), None), threading.Event()

        def measure(path: str) -> None:
            probe, pause = activity.read_disk_usage(path), limits.TELL_AFTER
            while not ended.wait(pause):
                pause = limits.POLL
                try:
                    [result] = self._inner.batch(host, [probe.command])
                    wait.record_bytes(probe.parse(result), self._waits.clock())
                except FleetRecoverError:
                    continue  # it may not exist yet, and the command itself reports real failures

        if writes is not None:
            wait.whole = writes[1]
            threading.Thread(target=measure, args=writes[:1], name="progress", daemon=True).start()
        try:
            yield
        finally:
            ended.set()

    @contextmanager
    def _register_wait(
        self, host: Host, what: str, asked: str, limit: float | None, *, transfer: bool = True
    ) -> Iterator[Wait]:
        connect = _("at most {connect:g} s for a connection", connect=self._connect)
        text = _("still collecting state: {subject} ({connect})", subject=what, connect=connect)
        if not self._waits.verbose:
            text = asked = _("transferring data") if transfer else _("collecting state")
        else:
            asked = _("running {commands}", commands=asked)
        most = None if limit is None or not self._waits.verbose else limit + self._connect
        key = self._waits.begin(host.name, text, asked=asked, limit=most, connect=self._connect)
        how = _("no response")
        before = ARRIVING.set(self._waits.record_bytes)
        try:
            yield self._waits.get(key)
            how = ANSWERED
        except HostKeyProblem, LoginFailed, SudoFailed:
            how = ""  # The host has answered, and silence would be a reason for --dead. The error says the rest.
            raise
        finally:
            ARRIVING.reset(before)
            self._waits.end(key, how)


def _summarize_command_names(commands: Sequence[Command]) -> str:
    names = list(dict.fromkeys(command.name for command in commands))
    return ", ".join(names[:3]) + (_(" and {count} more", count=len(names) - 3) if len(names) > 3 else "")
