"""Wait for a silent host once. After that it is tried in the background, and requests fail at once until it answers."""

import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field

from fleetrecover import limits
from fleetrecover.errors import Unreachable
from fleetrecover.model import Host
from fleetrecover.remote.reach import NotReady


@dataclass(frozen=True)
class _Silence:
    """The error that a wait for a host ended with. `ended` is set once it no longer stands for the host."""

    error: Unreachable
    ended: threading.Event = field(default_factory=threading.Event)


class SilentHosts:
    """The hosts that one command has waited for in vain. Thread-safe.

    `is_silent` tries a host for a whole connection timeout. It must not log in, so that it never costs a password.
    """

    def __init__(self, is_silent: Callable[[Host], bool], clock: Callable[[], float] = time.monotonic) -> None:
        self._is_silent = is_silent
        self._clock = clock
        self._lock = threading.Lock()
        self._hosts: dict[Host, _Silence] = {}
        self._closed = False

    @contextmanager
    def guard_request(self, host: Host) -> Iterator[None]:
        """Enclose a request to a host. Raises the earlier Unreachable instead if the host has been silent ever since."""
        self._raise_if_silent(host)
        begun = self._clock()
        try:
            yield
        except Unreachable as error:
            # An attempt that fails at once is cheap to repeat.
            if self._clock() - begun >= limits.SILENT_PAUSE and error.kind != NotReady.kind:
                self._retry_in_background(host, error)
            raise

    def accepts_without_banner(self, host: Host) -> bool:
        """Return whether the wait for a host ended with a connection that was accepted, and had no greeting."""
        silence = self._hosts.get(host)
        return silence is not None and isinstance(silence.error, NotReady)

    def close(self) -> None:
        """Stop trying."""
        with self._lock:
            self._closed = True
            for silence in self._hosts.values():
                silence.ended.set()

    def _raise_if_silent(self, host: Host) -> None:
        silence = self._hosts.get(host)
        if silence is None or silence.ended.is_set():
            return
        # TCP backs off for seconds, so the attempt in the background can miss a host that has only just come up.
        # See test_a_host_that_came_up_during_a_background_attempt_is_reached.
        threading.Thread(target=self._probe_once, args=(host, silence), name=f"try {host.name}", daemon=True).start()
        if not silence.ended.wait(limits.SILENT_RECHECK):
            raise type(silence.error)(silence.error.host, silence.error.reason, hint=silence.error.hint)

    def _retry_in_background(self, host: Host, error: Unreachable) -> None:
        silence = _Silence(error)
        with self._lock:
            earlier = self._hosts.get(host)
            if self._closed or (earlier is not None and not earlier.ended.is_set()):
                return
            self._hosts[host] = silence

        def probe_until_answered() -> None:
            while not silence.ended.is_set():
                self._probe_once(host, silence)
                silence.ended.wait(limits.SILENT_PAUSE)

        threading.Thread(target=probe_until_answered, name=f"watch {host.name}", daemon=True).start()

    def _probe_once(self, host: Host, silence: _Silence) -> None:
        silent = False  # an attempt that raises proves nothing, so the next request connects itself
        try:
            silent = self._is_silent(host)
        finally:
            if not silent:
                silence.ended.set()
