"""Combine the options of `snapshot schedule` with what the nodes have installed."""

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace

from fleetrecover.errors import InputError
from fleetrecover.language import _
from fleetrecover.shell.schedule import Schedule, ScheduleStatus

FIRST_SCHEDULE = Schedule(every=12 * 3600, keep=6, is_keep_default=True)
"""The defaults, which are RKE's."""


@dataclass(frozen=True)
class ScheduleOptions:
    """The fields of `Schedule` that the operator typed; None where an option was omitted."""

    every: int | None = None
    keep: int | None = None
    keep_for: int | None = None


def require_age_limit_above_interval(every: int | None, keep_for: int | None) -> None:
    """Raise InputError if both are set, and a snapshot would expire before the next one is taken."""
    if every and keep_for and keep_for < every:
        raise InputError(_("--for is shorter than --every: each snapshot would be removed before the next one"))


def choose_schedules(
    options: ScheduleOptions, installed: Mapping[str, ScheduleStatus], hosts: Sequence[str]
) -> dict[str, Schedule]:
    """Return each host's new schedule. A host without one follows the member that keeps the most. Raises InputError."""
    current = {name: _installed_settings(status, options) for name, status in installed.items()}
    model = max(current.values(), key=_seconds_covered, default=FIRST_SCHEDULE)
    return {name: _apply_options(options, current.get(name, model)) for name in hosts}


def _installed_settings(status: ScheduleStatus, options: ScheduleOptions) -> Schedule:
    # Earlier releases did not record whether the number was typed. In doubt it must not shorten a time that is typed now.
    may_be_default = status.version == 1 and status.keep == FIRST_SCHEDULE.keep
    if may_be_default and (options.keep_for or not status.keep_for):
        return replace(status.settings, is_keep_default=True)
    return status.settings


def _seconds_covered(schedule: Schedule) -> float:
    return min(schedule.every * (schedule.count_limit or math.inf), schedule.keep_for or math.inf)


def _apply_options(options: ScheduleOptions, schedule: Schedule) -> Schedule:
    if options.every is not None:
        schedule = replace(schedule, every=options.every)
    if options.keep is not None:
        schedule = replace(schedule, keep=options.keep, is_keep_default=False)
    if options.keep_for is not None:
        schedule = replace(schedule, keep_for=options.keep_for)
    require_age_limit_above_interval(schedule.every, schedule.keep_for)
    if schedule.count_limit is None:  # `status --json` reports a number, so give it the one that the age leads to
        schedule = replace(schedule, keep=schedule.keep_for // schedule.every + 1)
    return schedule


def describe_changes(installed: Mapping[str, ScheduleStatus], wanted: Mapping[str, Schedule]) -> list[str]:
    """Return a line for each group of hosts that have the same options before, and the same after."""
    groups: dict[tuple[str, str], list[str]] = {}
    for name, schedule in wanted.items():
        before = _format_options(installed[name].settings) if name in installed else ""
        groups.setdefault((before, _format_options(schedule)), []).append(name)
    return [_describe_change(", ".join(names), before, after) for (before, after), names in groups.items()]


def _describe_change(hosts: str, before: str, after: str) -> str:
    if not before:
        return _("{hosts}: new schedule, {options}", hosts=hosts, options=after)
    if before == after:
        return _("{hosts}: the options stay {options}", hosts=hosts, options=after)
    return _("{hosts}: the options change from {before} to {after}", hosts=hosts, before=before, after=after)


def _format_options(schedule: Schedule) -> str:
    words = ["--every", _format_duration(schedule.every)]
    if schedule.count_limit is not None:
        words += ["--keep", str(schedule.keep)]
    if schedule.keep_for:
        words += ["--for", _format_duration(schedule.keep_for)]
    return " ".join(words)


def _format_duration(seconds: int) -> str:
    """Return a duration exactly, as an option takes it."""
    for unit, size in (("d", 86400), ("h", 3600), ("m", 60)):
        if seconds % size == 0:
            return f"{seconds // size}{unit}"
    return f"{seconds}s"
