"""Pass open SSH connections from one transport to the next, so that one command logs in to a server once.

A transport belongs to one inventory. A command that writes the inventory needs several, and each login can cost the operator
a one-time code or a touch of a security key.
"""

import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import Future
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import replace
from typing import Any, Protocol

from fleetrecover import limits
from fleetrecover.errors import InputError
from fleetrecover.remote import carrier, sockets
from fleetrecover.remote.fanout import fan_out
lazy from fleetrecover.model import Host
lazy from fleetrecover.remote.config.settings import Target


class _Closable(Protocol):
    target: Target

    def close(self) -> None: ...


class Handover[Link: _Closable]:
    """The links that closed transports have left open. While it `collects`, a transport that closes leaves its links here.

    `resolve` is set by a transport that can take over a connection from `connect_early`.
    """

    def __init__(self, *, collects: bool = False) -> None:
        self.collects = collects
        self.resolve: Callable[[Host], Target] | None = None
        self._links: dict[Target, list[Link]] = {}
        self._early: dict[Target, Future[sockets.QuickSocket]] = {}

    def store_links(self, links: Mapping[Target, list[Link]]) -> None:
        """Keep these links open."""
        self._links |= {_without_label(target): each for target, each in links.items()}

    def take_links(self, target: Target) -> list[Link]:
        """Return the links that have the same settings as `target`. Another inventory may have given the host another name."""
        links = self._links.pop(_without_label(target), [])
        for link in links:
            link.target = target
        return links

    def connect_early(self, host: Host) -> None:
        """Begin the TCP connection to a host that the next transport will probably need. Nothing is sent over it.

        If the host is silent, the wait for it then ends that much earlier. A connection that is not taken soon is closed.
        """
        if self.resolve is None:
            return
        try:
            target = _without_label(self.resolve(host))
        except InputError:
            return  # the next transport reports it, if it needs that host
        if target.gateway is not None or target.proxy_command is not None or target in self._early:
            return
        self._early[target] = attempt = Future[sockets.QuickSocket]()
        threading.Thread(
            target=_connect_into_future, args=(target, attempt), name=f"connect {host.name}", daemon=True
        ).start()
        expiry = threading.Timer(limits.FRESH, self._close_early_connection, [target])
        expiry.daemon = True
        expiry.start()

    def take_early_connection(self, target: Target) -> Future[sockets.QuickSocket] | None:
        """Return the attempt of `connect_early`; None if there is none, or it has already failed."""
        attempt = self._early.pop(_without_label(target), None)
        return None if attempt is None or (attempt.done() and attempt.exception()) else attempt

    def _close_early_connection(self, target: Target) -> None:
        if attempt := self.take_early_connection(target):
            attempt.add_done_callback(_close_early_socket)

    def close(self) -> None:
        """Close the links that nobody has taken, those behind a jump host first."""
        for target in sorted(self._links, key=lambda target: target.gateway is None):
            for link in self._links.pop(target):
                link.close()


def _without_label(target: Target) -> Target:
    return replace(target, label="")


def _connect_into_future(target: Target, attempt: Future[sockets.QuickSocket]) -> None:
    try:
        attempt.set_result(carrier.connect_to(target))
    except Exception as error:
        attempt.set_exception(error)


def _close_early_socket(attempt: Future[sockets.QuickSocket]) -> None:
    if attempt.exception() is None:
        attempt.result().close()


_CURRENT: ContextVar[Handover[Any] | None] = ContextVar("handover", default=None)


def current_handover() -> Handover[Any]:
    """Return the handover of the enclosing `share_connections`, or else one that stores no links."""
    return _CURRENT.get() or Handover()


@contextmanager
def share_connections() -> Iterator[Handover[Any]]:
    """Let the transports that are opened inside the block share their connections."""
    handover = Handover[Any](collects=True)
    token = _CURRENT.set(handover)
    try:
        yield handover
    finally:
        _CURRENT.reset(token)
        handover.close()


@contextmanager
def start_early_connections(hosts: Sequence[Host], resolve: Callable[[Host], Target]) -> Iterator[None]:
    """Begin the TCP connections for a transport that is opened inside the block, unless it takes over earlier links."""
    handover = _CURRENT.get()
    if handover is None:
        handover = Handover[Any]()
        handover.resolve = resolve
        fan_out(hosts, handover.connect_early)
    token = _CURRENT.set(handover)
    try:
        yield
    finally:
        _CURRENT.reset(token)
