"""The display name and time limit of each step.

The journal and `--json` identify a step by its class name, which the operator never sees.
"""

from collections.abc import Iterator

from fleetrecover import steps as s
from fleetrecover.errors import FleetRecoverError
from fleetrecover.language import _, format_text
from fleetrecover.model import Fleet
from fleetrecover.runtime import runtime_of


def list_step_classes(base: type[s.Step] = s.Step) -> Iterator[type[s.Step]]:
    """Yield every step class that a plan can contain."""
    for kind in base.__subclasses__():
        if kind is not s.ActionStep and kind.__module__.startswith("fleetrecover."):
            yield kind
        yield from list_step_classes(kind)


def step_display_name(step: s.Step | str) -> str:
    """Return the display name of a step or step class name. An unknown class name is split into words.

    >>> step_display_name("AwaitQuorum"), step_display_name("SomethingNew")
    ('wait for a leader', 'something new')
    """
    if not isinstance(step, str):
        return step.words
    kind = find_step_class(step)
    return kind.words if kind is not None else "".join(f" {c.lower()}" if c.isupper() else c for c in step).strip()


def find_step_class(name: str) -> type[s.Step] | None:
    """Return the step class of that name; None if there is none, as in a journal from another version."""
    return next((kind for kind in list_step_classes() if kind.code == name), None)


def is_waiting_step(name: str) -> bool:
    """Return whether the step class of that name spends most of its time waiting.

    >>> is_waiting_step("AwaitQuorum"), is_waiting_step("KeepData")
    (True, False)
    """
    kind = find_step_class(name)
    return kind is not None and (kind.timeout > 0 or kind.longest_wait is not s.Step.longest_wait)


def headline_and_explanation(step: s.Step, fleet: Fleet) -> tuple[str, s.Explained]:
    """Return a step's headline for a plan, and its full description."""
    explained, name = step.explain(runtime_of(fleet, step.node)), step.words
    return (
        explained.title if explained.title.startswith(name) else format_text("{}: {}", name, explained.title)
    ), explained


def step_time_limit(step: s.Step, fleet: Fleet) -> float | None:
    """Return a step's time limit in seconds; None if it depends on the amount of data to transfer."""
    if step.moves:
        return None
    waiting = step.longest_wait()
    try:
        acts = step.explain(runtime_of(fleet, step.node)).seconds
    except FleetRecoverError, TypeError:  # progress reporting must never stop a run
        acts = 0.0
    return waiting + acts or None


def format_time_limit(seconds: float | None) -> str:
    """Format a time limit.

    >>> format_time_limit(90.0), format_time_limit(3600.0), format_time_limit(None)
    ('at most 90 s', 'at most 60 min', 'no timeout while data is transferred')
    """
    if seconds is None:
        return _("no timeout while data is transferred")
    return (
        _("at most {seconds:.0f} min", seconds=seconds / 60)
        if seconds > 300
        else _("at most {seconds:.0f} s", seconds=seconds)
    )
