"""How far an attempt to reach a host has got. That decides whether the host is alive, and what the screen says meanwhile."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass
from enum import IntEnum

from fleetrecover.errors import Unreachable
from fleetrecover.language import _
from fleetrecover.remote.config.settings import Target

Report = Callable[[str, str, float], None]
"""Receives a host's name, what its connection waits for ("" when that is over), and the limit in seconds."""


class NotReady(Unreachable):
    """The host answered, but no command could be started there. It is retried like Unreachable, and is not dead."""

    kind = "not-ready"


class _NoGreeting(NotReady):
    """Something accepted the connection, but no SSH server greeted. A proxy on the way may do that for a dead host.

    A survey asks another node, and records the host as unreachable or not ready.
    """

    kind = "no-greeting"


class Reach(IntEnum):
    """The stages of a connection. PORT means that it was accepted or refused, and SERVER that data came back."""

    NOTHING = 0
    PORT = 1
    SERVER = 2
    LOGIN = 3
    SHELL = 4


def proves_host_is_up(target: Target, reach: Reach) -> bool:
    """Return whether a connection that got this far shows that the host is powered on."""
    # The near end of a tunnel accepts or refuses a connection whatever has become of the host.
    return reach >= (Reach.SERVER if target.is_tunnelled else Reach.PORT)


@dataclass
class _Attempt:
    target: Target
    report: Report
    reach: Reach | None = None  # None while an existing connection is used
    is_certain: bool = False  # the host itself has answered, and not a proxy on the way


_CURRENT: ContextVar[_Attempt | None] = ContextVar("attempt", default=None)


@contextmanager
def track_connection_attempt(target: Target, report: Report) -> Iterator[None]:
    """Enclose a request. Its Unreachable becomes NotReady if the host has answered, wherever that was raised."""
    current = _Attempt(target, report)
    token = _CURRENT.set(current)
    try:
        yield
    except Unreachable as error:
        if current.reach is not None and proves_host_is_up(target, current.reach):
            kind = NotReady if current.is_certain else _NoGreeting
            raise kind(error.host, error.reason, hint=error.hint) from error
        raise
    finally:
        _CURRENT.reset(token)
        if current.reach is not None:
            report(target.label, "", 0.0)


def record_connection_stage(label: str, reach: Reach, *, is_certain: bool | None = None) -> None:
    """Note the stage of this thread's connection to a server. That of a jump host says nothing about the host.

    `is_certain` says whether the answer is the host's own. By default that holds once data has come back.
    """
    current = _CURRENT.get()
    if current is None or current.target.label != label:
        return
    current.reach = reach
    current.is_certain = reach >= Reach.SERVER if is_certain is None else is_certain
    target = current.target
    if reach is Reach.SHELL:
        current.report(label, "", 0.0)
    elif reach is Reach.LOGIN:
        current.report(label, _("logged in, waiting for the session"), target.session_timeout)
    elif proves_host_is_up(target, reach):
        current.report(label, _("logging in"), target.login_timeout)
    else:
        current.report(label, _("no answer yet: connecting"), target.connect_timeout)
