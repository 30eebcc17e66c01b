"""The display name and time limit of each step.

The journal and `--json` identify a step by its class name, which the operator never sees.
"""

from __future__ import annotations

from collections.abc import Iterator

from fleetrecover import steps as s
from fleetrecover.errors import FleetRecoverError
from fleetrecover.language import _, formatted
from fleetrecover.model import Fleet
from fleetrecover.runtime import runtime_of


def kinds(of: type[s.Step] = s.Step) -> Iterator[type[s.Step]]:
    """Yield every step class that a plan can contain."""
    for kind in of.__subclasses__():
        if kind is not s.ActionStep and kind.__module__.startswith("fleetrecover."):
            yield kind
        yield from kinds(kind)


def name_of(step: s.Step | str) -> str:
    """Return the display name of a step or step class name. An unknown class name is split into words.

    >>> name_of("AwaitQuorum"), name_of("SomethingNew")
    ('wait for a leader', 'something new')
    """
    if not isinstance(step, str):
        return step.words
    kind = kind_called(step)
    return kind.words if kind is not None else "".join(f" {c.lower()}" if c.isupper() else c for c in step).strip()


def kind_called(name: str) -> type[s.Step] | None:
    """Return the step class of that name; None if there is none, as in a journal from another version."""
    return next((kind for kind in kinds() if kind.__name__ == name), None)


def waits(name: str) -> bool:
    """Return whether the step class of that name spends most of its time waiting.

    >>> waits("AwaitQuorum"), waits("KeepData")
    (True, False)
    """
    kind = kind_called(name)
    return kind is not None and (kind.patience > 0 or kind.longest_wait is not s.Step.longest_wait)


def headline(step: s.Step, fleet: Fleet) -> tuple[str, s.Explained]:
    """Return a step's headline for a plan, and its full description."""
    explained, name = step.explain(runtime_of(fleet, step.node)), step.words
    return (
        explained.title if explained.title.startswith(name) else formatted("{}: {}", name, explained.title)
    ), explained


def limit_of(step: s.Step, fleet: Fleet) -> float | None:
    """Return a step's time limit in seconds; None if it depends on the amount of data to transfer."""
    if step.moves:
        return None
    waiting = step.longest_wait()
    try:
        acts = step.explain(runtime_of(fleet, step.node)).seconds
    except (FleetRecoverError, TypeError):  # progress reporting must never stop a run
        acts = 0.0
    return waiting + acts or None


def limit_text(seconds: float | None) -> str:
    """Format a time limit.

    >>> limit_text(90.0), limit_text(3600.0), limit_text(None)
    ('at most 90 s', 'at most 60 min', 'no timeout while data is transferred')
    """
    if seconds is None:
        return _("no timeout while data is transferred")
    return (
        _("at most {seconds:.0f} min", seconds=seconds / 60)
        if seconds > 300
        else _("at most {seconds:.0f} s", seconds=seconds)
    )
