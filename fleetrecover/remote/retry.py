"""Retry policies and polling. Every policy is bounded and has a name.

Reads are repeated freely. A write never is: whether it was done has to be looked up first (`OutcomeUnknown`).
"""

import time
from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import Any

import tenacity

from fleetrecover import limits
from fleetrecover.errors import CommandFailed, OutcomeUnknown, RemoteError, SudoHangs, TooMuch, Unreachable
from fleetrecover.language import _, format_text
from fleetrecover.model import WAIT_LONGER
from fleetrecover.shell.etcdctl import NOT_IN_SYNC, PASSING

Sleep = Callable[[float], None]


@dataclass(frozen=True)
class Policy:
    """When to try again.

    `retry_on` says which exceptions are worth it. It ends as `tries` says, with the last exception; pauses that grow have
    jitter. `sleep` and `clock` are replaced in tests.
    """

    retry_on: Callable[[BaseException], bool]
    tries: limits.Tries
    sleep: Sleep = time.sleep
    clock: Callable[[], float] = time.monotonic

    def run[T](self, work: Callable[[], T], *, before_retry: Callable[[BaseException, float], None] | None = None) -> T:
        """Call `work` until it succeeds or the policy ends; `before_retry` receives the exception and the wait."""

        def notify_before_retry(state: tenacity.RetryCallState) -> None:
            if before_retry is not None and state.outcome is not None:
                before_retry(_last_exception(state), state.upcoming_sleep)

        retrying = tenacity.Retrying(
            sleep=self.sleep,
            retry=tenacity.retry_if_exception(self.retry_on),
            wait=self._build_wait_strategy(),
            stop=tenacity.stop_after_attempt(self.tries.attempts) | _OutOfTime(self.tries.total, self.clock),
            before_sleep=notify_before_retry,
            reraise=True,
        )
        return retrying(work)

    def with_sleep(self, sleep: Sleep, clock: Callable[[], float] | None = None) -> Policy:
        return replace(self, sleep=sleep, clock=clock or self.clock)

    def with_scaled_timeouts(self, factor: float) -> Policy:
        """Return the same policy for nodes that are `factor` times as slow."""
        return replace(self, tries=self.tries.scale(factor))

    def _build_wait_strategy(self) -> Any:
        first, longest = self.tries.first, self.tries.longest
        if first == longest:
            return tenacity.wait_fixed(first)
        return tenacity.wait_exponential(multiplier=first, max=longest) + tenacity.wait_random(0, first / 2)


class _OutOfTime(tenacity.stop.stop_base):
    """Stop when the next wait would end after `total` seconds."""

    def __init__(self, total: float, clock: Callable[[], float]) -> None:
        self._clock = clock
        self._deadline = clock() + total

    def __call__(self, retry_state: tenacity.RetryCallState) -> bool:
        return self._clock() + retry_state.upcoming_sleep > self._deadline


def _last_exception(state: tenacity.RetryCallState) -> BaseException:
    assert state.outcome is not None
    error = state.outcome.exception()
    assert error is not None
    return error


def _is_connection_lost(error: BaseException) -> bool:
    return isinstance(error, Unreachable | OutcomeUnknown) and not isinstance(error, TooMuch)


READ_POLICY = Policy(_is_connection_lost, limits.READ)
"""For reads: retry if the node was unreachable or the connection was lost."""

PROBE_POLICY = Policy(
    lambda error: isinstance(error, OutcomeUnknown) and not isinstance(error, SudoHangs | TooMuch), limits.SURVEY
)
"""For a survey: retry a connection lost midway. An unreachable node is reported, not retried."""

RECONNECT_POLICY = Policy(_is_connection_lost, limits.RECONNECT)
"""During a run: wait for a node that was lost, so that its state can be probed."""


def build_refusal_predicate(*texts: str) -> Callable[[BaseException], bool]:
    """Return a predicate: the command ran and was refused, with one of these texts in its standard error."""

    def matches(error: BaseException) -> bool:
        return isinstance(error, CommandFailed) and any(text in error.stderr or text in str(error) for text in texts)

    return matches


MEMBER_ADD_POLICY = Policy(build_refusal_predicate(*PASSING), limits.MEMBER)
"""For changes of membership, refused for some 5 s after the last join. Each retry first checks whether it was done."""

FENCE_POLICY = Policy(build_refusal_predicate("Cannot update container"), limits.FENCE)
"""For a restart policy update, which fails if a crash-looping container exits or restarts at that moment."""

PROMOTE_POLICY = Policy(build_refusal_predicate(*PASSING, NOT_IN_SYNC), limits.PROMOTE)
"""For `member promote`, refused until the learner has caught up: long, because a database may be large."""


class WaitTimeout(RemoteError):
    """A wait timed out. The message has the last observed state."""

    kind = "timeout"


def wait_until[T](
    probe: Callable[[], T | None],
    *,
    what: str,
    timeout: float,
    host: str = "cluster",
    interval: float = limits.POLL,
    longest: float = limits.LONGEST_POLL,
    describe: Callable[[], str] | None = None,
    on_poll: Callable[[str], None] | None = None,
    logs: str = "",
    progressing: Callable[[], bool] = lambda: False,
    sleep: Sleep = time.sleep,
    clock: Callable[[], float] = time.monotonic,
) -> T:
    """Call `probe` until it returns something other than None or False, and return that.

    `what` completes "waiting for …". A lost connection counts as "not yet". After `timeout` seconds, WaitTimeout
    reports the last state: the lost connection, or `describe()`. Before each pause, `on_poll` receives the connection
    error or "". `logs` is the command that shows the node's log. A pause lasts at least `interval`, and as long as the
    probe took up to `longest`, so that polling does not overload a slow node.
    If `progressing()` when the time is up, the wait starts over.
    """
    deadline = clock() + timeout
    while True:
        seen, asked = "", clock()
        try:
            value = probe()
            if value is not None and value is not False:
                return value
        except (Unreachable, OutcomeUnknown) as error:
            seen = error.message
        pause = max(interval, min(clock() - asked, longest))
        if clock() + pause > deadline and progressing():
            deadline = clock() + timeout
        if clock() + pause > deadline:
            seen = seen or (describe() if describe is not None else "")
            raise WaitTimeout(
                host,
                _("timed out after {timeout:g} s waiting for {subject}", timeout=timeout, subject=what)
                + (_("; last seen: {seen}", seen=seen) if seen else ""),
                hint=_(
                    "check the node's etcd log{logs}, then run the same command again",
                    logs=format_text(" (`{}`)", logs) if logs else "",
                )
                + format_text("; {}", WAIT_LONGER),
            )
        if on_poll is not None:
            on_poll(seen)
        sleep(pause)
