"""The same work on all hosts at once; a failing host is a value beside the others."""

import queue
import threading
import time
from collections.abc import Callable, Iterable, Sequence
from functools import partial

from fleetrecover import bounds, limits
from fleetrecover.errors import FormatError, OddAnswer, OutcomeUnknown, RemoteError
from fleetrecover.language import _
from fleetrecover.model import Host
from fleetrecover.util.parsing import parse_or_raise_format_error

WORKERS = 32
"""Enough on two cores: more threads only wait for each other."""

_TICK = 0.5


def fan_out[T](
    hosts: Iterable[Host], work: Callable[[Host], T], *, workers: int = WORKERS, timeout: float | None = None
) -> dict[str, T | RemoteError]:
    """Run `work` for every host; return what it gave, or the RemoteError that it raised, in the hosts' order.

    Any other exception is a bug, and is raised after every host has finished. A host that has not finished within
    `timeout` seconds gets OutcomeUnknown. KeyboardInterrupt is raised at once. The threads are daemons, and exit when
    the transport is closed.
    """
    fleet = list(hosts)
    done: queue.SimpleQueue[tuple[str, T | BaseException]] = queue.SimpleQueue()
    todo = _start_workers(fleet, work, done, workers)
    outcomes = _collect_outcomes(done, len(fleet), timeout)
    if len(outcomes) < len(fleet):
        _discard_queued_hosts(todo)
    return _order_outcomes_or_raise(fleet, outcomes, timeout)


def probe_hosts[T](
    hosts: Iterable[Host],
    work: Callable[[Host], T],
    *,
    workers: int = WORKERS,
    timeout: float | None = bounds.NODE_SURVEY,
) -> dict[str, T | RemoteError]:
    """Run read-only work like `fan_out`, but turn any error in parsing a host's output into that host's failure.

    An unexpected exception becomes OddAnswer, with its type and location. Writes use `fan_out`, where a bug ends the
    command.
    """
    return fan_out(hosts, partial(_run_probe, work), workers=workers, timeout=timeout)


class Lookout[T]:
    """Runs read-only work like `probe_without_late_hosts`, but returns without the hosts that are late. Their work goes on."""

    def __init__(self) -> None:
        self._done: queue.SimpleQueue[tuple[str, T | BaseException]] = queue.SimpleQueue()
        self._late: list[Host] = []
        self._outcomes: dict[str, T | BaseException] = {}
        self._waits_for_all = False

    def probe_without_late_hosts(self, hosts: Sequence[Host], work: Callable[[Host], T]) -> dict[str, T | RemoteError]:
        """Return the outcomes that came in time. For a host that was late before, it is that of the earlier work."""
        asked = [host for host in hosts if host not in self._late]
        _start_workers(asked, partial(_run_probe, work), self._done, WORKERS)
        outcomes, self._outcomes = self._outcomes, {}
        while any(host.name not in outcomes for host in asked):
            has_answer = any(not isinstance(outcome, BaseException) for outcome in outcomes.values())
            may_go_on = has_answer and not self._waits_for_all
            received = _collect_outcomes(self._done, 1, limits.LATE_HOST if may_go_on else bounds.NODE_SURVEY)
            if not received:
                if not may_go_on:
                    return _order_outcomes_or_raise(list(hosts), outcomes, bounds.NODE_SURVEY)
                break
            outcomes |= received
        self._late = [host for host in hosts if host.name not in outcomes]
        return _order_outcomes_or_raise([host for host in hosts if host.name in outcomes], outcomes, None)

    @property
    def has_late_hosts(self) -> bool:
        return bool(self._late)

    def await_late_hosts(self) -> dict[str, T | RemoteError]:
        """Wait for the late hosts, and return their outcomes. From now on, `probe_without_late_hosts` waits for every host."""
        self._waits_for_all = True
        judged = _order_outcomes_or_raise(
            self._late, _collect_outcomes(self._done, len(self._late), bounds.NODE_SURVEY), bounds.NODE_SURVEY
        )
        self._outcomes = dict(judged)
        return judged


def _run_probe[T](work: Callable[[Host], T], host: Host) -> T:
    try:
        return parse_or_raise_format_error(_("its response"), lambda: work(host))
    except FormatError as error:
        raise OddAnswer.from_format_error(host.name, error) from error


def _start_workers[T](
    hosts: Sequence[Host],
    work: Callable[[Host], T],
    done: queue.SimpleQueue[tuple[str, T | BaseException]],
    workers: int,
) -> queue.SimpleQueue[Host]:
    """Start the threads that put each host's outcome into `done`. Return the queue of the hosts that wait for one."""
    todo: queue.SimpleQueue[Host] = queue.SimpleQueue()
    for host in hosts:
        todo.put(host)
    for number in range(min(workers, len(hosts))):
        threading.Thread(target=_run_worker, args=(todo, done, work), name=f"fan-out {number}", daemon=True).start()
    return todo


def _run_worker[T](
    todo: queue.SimpleQueue[Host],
    done: queue.SimpleQueue[tuple[str, T | BaseException]],
    work: Callable[[Host], T],
) -> None:
    while True:
        try:
            host = todo.get_nowait()
        except queue.Empty:
            return
        try:
            done.put((host.name, work(host)))
        except BaseException as error:
            done.put((host.name, error))


def _collect_outcomes[T](
    done: queue.SimpleQueue[tuple[str, T | BaseException]], count: int, timeout: float | None
) -> dict[str, T | BaseException]:
    deadline = None if timeout is None else time.monotonic() + timeout
    outcomes: dict[str, T | BaseException] = {}
    while len(outcomes) < count:
        left = _TICK if deadline is None else min(_TICK, deadline - time.monotonic())
        if left <= 0:
            break
        try:
            name, outcome = done.get(timeout=left)
        except queue.Empty:
            continue
        outcomes[name] = outcome
    return outcomes


def _discard_queued_hosts(todo: queue.SimpleQueue[Host]) -> None:
    """Discard the hosts that no worker has started."""
    while True:
        try:
            todo.get_nowait()
        except queue.Empty:
            return


def _order_outcomes_or_raise[T](
    fleet: list[Host], outcomes: dict[str, T | BaseException], timeout: float | None
) -> dict[str, T | RemoteError]:
    judged: dict[str, T | RemoteError] = {}
    for host in fleet:
        outcome = outcomes[host.name] if host.name in outcomes else _host_timeout_error(host, timeout or 0)
        if isinstance(outcome, BaseException) and not isinstance(outcome, RemoteError):
            raise outcome
        judged[host.name] = outcome
    return judged


def _host_timeout_error(host: Host, timeout: float) -> OutcomeUnknown:
    return OutcomeUnknown(
        host.name, _("timed out after {timeout:g} s", timeout=timeout), hint=_("check the node, then try again")
    )
