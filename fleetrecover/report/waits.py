"""What is being waited for: known to the live view, said where there is none, and known when the operator interrupts.

A step, or a command that a node has not answered, is written down when it begins. What has lasted for `TELL_AFTER`
seconds is told once, with its node and how long it may take at most; so is its end, where a step's own line does not tell that.
Where a live view shows it all the time, only a node that gave no answer is told of.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from typing import IO, TYPE_CHECKING, Protocol

from fleetrecover import limits
from fleetrecover.model import Command, Host, Result, Transport

if TYPE_CHECKING:
    from fleetrecover.steps import Stage

QUIET = frozenset({"beat", "release-hold"})
"""Commands that go on in the background: nobody waits for them."""
ANSWERED = "it answered"


@dataclass
class Wait:
    """Something that has begun and not ended. `step` is what a person calls it, empty for a mere question to a node.

    `text` says all in a line; `asked` names what a node was asked for, `limit` is in seconds, None for as long as anything
    moves. `connect` is the limit for a connection, 0 where the node has answered before. `moved` bytes have gone over the
    wire so far, of `whole`, 0 where that is not known.
    """

    node: str
    text: str
    begun: float
    step: str = ""
    run: str = ""
    told: bool = False
    asked: str = ""
    limit: float | None = None
    connect: float = 0.0
    moved: int = 0
    whole: int = 0


@dataclass(frozen=True)
class Picture:
    """What goes on at one moment: what is open, how the last question to each node ended, and where in the plan we are.

    `plan` has the names of its stages, `ended` how many steps of this stage each node has behind it, `failed` who failed in it.
    """

    open: tuple[Wait, ...]
    last: dict[str, str]
    plan: tuple[str, ...] = ()
    stage: Stage | None = None
    ended: dict[str, int] = field(default_factory=dict)
    failed: frozenset[str] = frozenset()


class View(Protocol):
    """What shows all that is open on a terminal, while `shown`."""

    shown: bool

    def leave(self) -> str:
        """End it, from a signal's handler; returns what clears it."""

    def answered(self) -> None:
        """The question that stood on the terminal has been answered."""


class Waits:
    """Thread-safe. `say` is given whole lines; `clock` is in seconds. Nothing is told unless `tick` is called."""

    def __init__(self, say: Callable[[str], None], clock: Callable[[], float] = time.monotonic) -> None:
        self._say = say
        self.clock = clock
        self.view: View | None = None
        self.plan: tuple[str, ...] = ()
        self.undoable = True  # whether an interruption may offer `undo`
        self._open: dict[int, Wait] = {}
        self._last: dict[str, str] = {}
        self._stage: Stage | None = None
        self._ended: dict[str, int] = {}
        self._failed: set[str] = set()
        self._here = threading.local()
        # an interruption asks in the middle of anything, on the same thread
        self._lock = threading.RLock()
        self._some = threading.Event()
        self._thread: threading.Thread | None = None
        self.ended_steps = 0
        self.run = ""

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
        """Something begins; returns what `end` wants."""
        wait = Wait(node, text, self.clock(), step, run, asked=asked, limit=limit)
        if not step:
            self._here.wait = wait
        with self._lock:
            wait.connect = 0.0 if self._last.get(node) == ANSWERED else connect
            self._open[id(wait)] = wait
            self.run = run or self.run
            self._some.set()
            return id(wait)

    def stage_begins(self, stage: Stage) -> None:
        """What begins from now on belongs to this stage."""
        with self._lock:
            self._stage, self._ended, self._failed = stage, {}, set()

    def moved(self, done: int, whole: int = 0) -> None:
        """So many bytes have moved, of so many, for what this thread began last."""
        wait: Wait | None = getattr(self._here, "wait", None)
        if wait is not None:
            wait.moved, wait.whole = done, whole or wait.whole

    def picture(self) -> Picture:
        """What goes on now: a copy."""
        with self._lock:
            now = tuple(map(replace, self._open.values()))
            return Picture(now, dict(self._last), self.plan, self._stage, dict(self._ended), frozenset(self._failed))

    @property
    def seen(self) -> bool:
        """Whether a view shows what is open."""
        return self.view is not None and self.view.shown

    def end(self, key: int, how: str = "", *, failed: bool = False) -> None:
        """It has ended; where it had been told, and `how` is given, that is told too."""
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
        if wait.told and how and not (how == ANSWERED and self.seen):
            self._say(f"   · {wait.node}: {how} after {self.clock() - wait.begun:.1f} s")

    def tick(self) -> None:
        """Tell what has lasted for long enough; questions to nodes only where no step says already what goes on."""
        with self._lock:
            busy = any(wait.step for wait in self._open.values())
            late = [w for w in self._open.values() if not w.told and self.clock() - w.begun >= limits.TELL_AFTER]
            tell = [wait for wait in late if wait.step or not busy]
            for wait in tell:
                wait.told = True
        for wait in tell if not self.seen else ():
            self._say(f"   … {wait.node}: {wait.text}")

    def steps(self) -> tuple[Wait, ...]:
        """The steps that have begun and not ended, in the order in which they began."""
        with self._lock:
            return tuple(wait for wait in self._open.values() if wait.step)

    def watch(self) -> None:
        """Have a thread look at the clock, while anything is open."""
        if self._thread is None:
            self._thread = threading.Thread(target=self._watch, name="waits", daemon=True)
            self._thread.start()

    def _watch(self) -> None:
        while True:
            self._some.wait()
            self.tick()
            time.sleep(limits.TELL_TICK)


class PatientTransport:
    """A transport that has `waits` tell when a node takes its time. `connect` is the limit for a connection, in seconds."""

    def __init__(self, inner: Transport, waits: Waits, connect: float) -> None:
        self._inner = inner
        self._waits = waits
        self._connect = connect

    def batch(self, host: Host, commands: Sequence[Command]) -> list[Result]:
        """See Transport."""
        if all(command.name in QUIET for command in commands):
            return self._inner.batch(host, commands)
        limit = sum(command.timeout for command in commands)
        with self._waiting(host, f"{_names(commands)}, given up after {limit:.0f} s", _names(commands), limit):
            return self._inner.batch(host, commands)

    def upload(
        self, host: Host, command: Command, source: IO[bytes], progress: Callable[[int], None] | None = None
    ) -> Result:
        """See Transport."""
        what = f"what is sent there ({command.name}), at most {command.timeout:.0f} s"
        with self._waiting(host, what, command.name, command.timeout):
            return self._inner.upload(host, command, source, self._counted(progress))

    def download(
        self, host: Host, command: Command, sink: IO[bytes], progress: Callable[[int], None] | None = None
    ) -> Result:
        """See Transport."""
        what = f"what comes from there ({command.name}), at most {command.timeout:.0f} s"
        with self._waiting(host, what, command.name, command.timeout):
            return self._inner.download(host, command, sink, self._counted(progress))

    def relay(
        self,
        source: Host,
        read: Command,
        destination: Host,
        write: Command,
        progress: Callable[[int], None] | None = None,
    ) -> tuple[Result, Result]:
        """See Transport."""
        what = f"what {source.name} sends it, for as long as anything moves"
        with self._waiting(destination, what, f"{write.name} from {source.name}", None):
            return self._inner.relay(source, read, destination, write, self._counted(progress))

    def close(self) -> None:
        """See Transport."""
        self._inner.close()

    @contextmanager
    def pausing(self, nodes: Sequence[str], text: str, limit: float) -> Iterator[None]:
        """Tell, where it lasts, that these nodes are given time, `limit` seconds at most; nobody is asked meanwhile."""
        keys = [self._waits.begin(name, f"{text}, at most {limit:.0f} s", asked=text, limit=limit) for name in nodes]
        try:
            yield
        finally:
            for key in keys:
                self._waits.end(key)

    def _counted(self, progress: Callable[[int], None] | None) -> Callable[[int], None]:
        """Tells of bytes here, and to whoever else wants to know; the latter may know how many there are."""

        def moved(done: int) -> None:
            self._waits.moved(done)
            if progress is not None:
                progress(done)

        return moved

    @contextmanager
    def _waiting(self, host: Host, what: str, asked: str, limit: float | None) -> Iterator[None]:
        connect = f"at most {self._connect:g} s for a connection"
        text = f"no answer yet; waiting for {what} ({connect})"
        most = None if limit is None else limit + self._connect
        key = self._waits.begin(host.name, text, asked=asked, limit=most, connect=self._connect)
        how = "it gave no answer"
        try:
            yield
            how = ANSWERED
        finally:
            self._waits.end(key, how)


def _names(commands: Sequence[Command]) -> str:
    """What was asked, in a few words."""
    names = list(dict.fromkeys(command.name for command in commands))
    return ", ".join(names[:3]) + (f" and {len(names) - 3} more" if len(names) > 3 else "")
