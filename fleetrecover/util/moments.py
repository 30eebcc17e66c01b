"""Parse a moment as people type it: a revision, a time of day, a date and time, or an age."""

import re
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime, time, timedelta

from fleetrecover.errors import UsageError
from fleetrecover.language import _

_AGE = re.compile(r"(\d{1,6}) ?(seconds?|secs?|s|minutes?|mins?|m|hours?|h|days?|d) ?")
_SECONDS = {"s": 1, "m": 60, "h": 3600, "d": 86400}


@dataclass(frozen=True)
class Moment:
    """A revision, or else a time with its zone."""

    revision: int = 0
    time: datetime | None = None


def parse_revision_or_time(text: str, option: str, now: datetime) -> Moment:
    """Parse the value of an option. A time without a zone is in this machine's. Raises UsageError.

    A time of day means its last occurrence before `now`.
    """
    spelling = " ".join(text.split())
    if re.fullmatch(r"[1-9][0-9]{0,17}", spelling):
        return Moment(int(spelling))
    found = None
    with suppress(ValueError, OverflowError, OSError):
        found = _parse_time_or_age(spelling, now)
    if found is None:
        raise UsageError(
            _("{option} {text}: neither a revision nor a time", option=option, text=text),
            hint=_("write it as 8812, 14:02, '2026-12-26 14:02:11', 2026-12-26T14:02:11Z or '20m ago'"),
        )
    if found > now:
        raise UsageError(
            _("{option} {text}: {time} is in the future", option=option, text=text, time=format_time_with_zone(found)),
            hint=_("add the time zone, as in 14:02Z or 14:02+02:00"),
        )
    return Moment(time=found)


def _parse_time_or_age(spelling: str, now: datetime) -> datetime | None:
    age = spelling.lower().removesuffix("ago")
    if age and not _AGE.sub("", age):
        return (now - timedelta(seconds=sum(int(n) * _SECONDS[unit[0]] for n, unit in _AGE.findall(age)))).astimezone()
    spelling = re.sub(r" ?(UTC|GMT|Z)$", "Z", spelling.upper())
    if re.match(r"\d\d?:", spelling):
        of_day = time.fromisoformat(spelling if spelling[2:3] == ":" else f"0{spelling}")
        today = now.astimezone(of_day.tzinfo).date()
        days = (_default_to_local_zone(datetime.combine(today - timedelta(days=back), of_day)) for back in (0, 1))
        return next(each for each in days if each <= now)
    return _default_to_local_zone(datetime.fromisoformat(spelling)) if re.match(r"\d{4}-\d\d-\d\d", spelling) else None


def _default_to_local_zone(moment: datetime) -> datetime:
    return moment if moment.tzinfo else moment.astimezone()


def format_time_with_zone(moment: datetime) -> str:
    return f"{moment:%Y-%m-%d %H:%M:%S %Z}"
