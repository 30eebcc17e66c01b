"""Counts how many conversations with nodes follow one upon another: what a distant fleet waits for, whatever the machine's speed.

A thread's conversations are in series, and a `fan_out` counts as its longest branch. The lock's heartbeat is not counted, because
nothing waits for it. Of a poll only the last round counts, because the number of rounds depends on how fast etcd is.
"""

import threading
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from types import SimpleNamespace
from typing import IO, Any

import pytest

from fleetrecover.apply import waiting
from fleetrecover.flows.recovery.run import RecoveryRun
from fleetrecover.model import Command, Host, Result, Transport
from fleetrecover.remote import fanout


@dataclass
class Row:
    """How many conversations one thread has waited for, and `named` what they were; `after` its parent's row."""

    count: int = 0
    named: tuple[str, ...] = ()
    ended: list[Row] = field(default_factory=list)
    before_poll: tuple[int, tuple[str, ...]] | None = None


@dataclass
class Counting:
    """A transport that counts what goes through it; implements `model.Transport`."""

    transport: Transport
    total: int = 0

    def batch(self, host: Host, commands: Sequence[Command]) -> list[Result]:
        """Pass it on."""
        self._count(host, [command.name for command in commands])
        return self.transport.batch(host, commands)

    def upload(
        self, host: Host, command: Command, source: IO[bytes], progress: Callable[[int], None] | None = None
    ) -> Result:
        """Pass it on."""
        self._count(host, [f"upload {command.name}"])
        return self.transport.upload(host, command, source, progress)

    def __getattr__(self, name: str) -> Any:
        passed = getattr(self.transport, name)
        if name not in ("download", "relay"):
            return passed

        def count(host: Host, command: Command, *more: Any, **named: Any) -> Any:
            self._count(host, [f"{name} {command.name}"])
            return passed(host, command, *more, **named)

        return count

    def _count(self, host: Host, names: list[str]) -> None:
        row = _row()
        row.count += 1
        row.named += (f"{host.name}: {', '.join(names)}",)
        self.total += 1


_mine = threading.local()


def _row() -> Row:
    if not hasattr(_mine, "row"):
        _mine.row = Row()
    row: Row = _mine.row
    return row


class _Thread(threading.Thread):
    """Knows whose child it is."""

    def __init__(self, **how: Any) -> None:
        super().__init__(**how)
        self._parent = _row()

    def run(self) -> None:
        _mine.parent = self._parent
        super().run()


def _serve(todo: Any, done: Any, work: Callable[[Host], Any]) -> None:
    """What is asked for each host begins where the parent is, and tells it where it has ended."""
    parent: Row = _mine.parent
    begin = parent.count, parent.named

    def one(host: Host) -> Any:
        _mine.row = Row(*begin)
        parent.ended.append(_mine.row)
        return work(host)

    serve(todo, done, one)


serve, judge = fanout._run_worker, fanout._order_outcomes_or_raise


def _merge(*args: Any) -> Any:
    row = _row()
    for other in row.ended:
        if other.count > row.count:
            row.count, row.named = other.count, other.named
    row.ended = []
    return judge(*args)


def _polling(poll: Callable[..., Any]) -> Callable[..., Any]:
    """Wrap a function that repeats its queries with a `pause` in between."""

    def counted(*args: Any, **named: Any) -> Any:
        row = _row()
        row.before_poll = row.count, row.named
        try:
            return poll(*args, **named)
        finally:
            row.before_poll = None

    return counted


def pause(seconds: float) -> None:
    """Sleep, and take the round of a poll that has just failed out of the count."""
    row = _row()
    if row.before_poll is not None:
        row.count, row.named = row.before_poll
    time.sleep(seconds)


@contextmanager
def in_series(patch: pytest.MonkeyPatch) -> Iterator[Row]:
    """Count from here on, in this thread; the row has all at the end."""
    with patch.context() as patched:
        patched.setattr(fanout, "threading", SimpleNamespace(Thread=_Thread))
        patched.setattr(fanout, "_run_worker", _serve)
        patched.setattr(fanout, "_order_outcomes_or_raise", _merge)
        patched.setattr(waiting, "wait_until", _polling(waiting.wait_until))
        patched.setattr(RecoveryRun, "verify_with_retries", _polling(RecoveryRun.verify_with_retries))
        _mine.row = Row()
        yield _mine.row
