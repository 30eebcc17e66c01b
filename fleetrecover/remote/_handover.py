"""Pass open SSH connections from one transport to the next, so that one command logs in to a server once.

A transport belongs to one inventory. A command that writes the inventory needs several, and each login can cost the operator
a one-time code or a touch of a security key.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import replace
from typing import TYPE_CHECKING, Any, Generic, Protocol, TypeVar

if TYPE_CHECKING:
    from fleetrecover.remote.config.settings import Target


class _Closable(Protocol):
    target: Target

    def close(self) -> None: ...


_Link = TypeVar("_Link", bound=_Closable)


class Handover(Generic[_Link]):
    """The links that closed transports have left open. While it `collects`, a transport that closes leaves its links here."""

    def __init__(self, *, collects: bool = False) -> None:
        self.collects = collects
        self._links: dict[Target, list[_Link]] = {}

    def give(self, links: Mapping[Target, list[_Link]]) -> None:
        """Keep these links open."""
        self._links |= {_unnamed(target): each for target, each in links.items()}

    def take(self, target: Target) -> list[_Link]:
        """Return the links that have the same settings as `target`. Another inventory may have given the host another name."""
        links = self._links.pop(_unnamed(target), [])
        for link in links:
            link.target = target
        return links

    def close(self) -> None:
        """Close the links that nobody has taken, those behind a jump host first."""
        for target in sorted(self._links, key=lambda target: target.gateway is None):
            for link in self._links.pop(target):
                link.close()


def _unnamed(target: Target) -> Target:
    return replace(target, label="")


_CURRENT: ContextVar[Handover[Any] | None] = ContextVar("handover", default=None)


def current() -> Handover[Any]:
    """Return the handover of the enclosing `handing_over`, or else one that keeps nothing."""
    return _CURRENT.get() or Handover()


@contextmanager
def handing_over() -> Iterator[Handover[Any]]:
    """Let the transports that are opened inside the block share their connections."""
    handover = Handover[Any](collects=True)
    token = _CURRENT.set(handover)
    try:
        yield handover
    finally:
        _CURRENT.reset(token)
        handover.close()
