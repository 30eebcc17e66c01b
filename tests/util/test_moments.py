"""The forms of `--at`."""

import time
from datetime import UTC, datetime

import pytest

from fleetrecover.errors import UsageError
from fleetrecover.util.moments import Moment, format_time_with_zone, parse_revision_or_time

NOW = datetime(2026, 12, 26, 13, 30, tzinfo=UTC)


@pytest.fixture(autouse=True)
def _one_hour_east(monkeypatch):
    monkeypatch.setenv("TZ", "CET-1")
    time.tzset()
    yield
    monkeypatch.undo()
    time.tzset()


@pytest.mark.parametrize(
    ("typed", "meant"),
    [
        ("14:02", "2026-12-26 14:02:00 CET"),
        (" 9:05:07", "2026-12-26 09:05:07 CET"),
        ("23:50", "2026-12-25 23:50:00 CET"),
        ("13:02 utc", "2026-12-26 13:02:00 UTC"),
        ("2026-12-26 14:02:11", "2026-12-26 14:02:11 CET"),
        ("2026-12-26T14:02:11.5+02:00", "2026-12-26 14:02:11 UTC+02:00"),
        ("2026-12-26t13:02:11z", "2026-12-26 13:02:11 UTC"),
        ("20m ago", "2026-12-26 14:10:00 CET"),
        ("1 hour 5 minutes ago", "2026-12-26 13:25:00 CET"),
        ("90s", "2026-12-26 14:28:30 CET"),
    ],
)
def test_a_time_is_understood_in_the_local_zone_unless_it_names_one(typed, meant):
    assert format_time_with_zone(parse_revision_or_time(typed, "--at", NOW).time) == meant


def test_digits_are_a_revision():
    assert parse_revision_or_time("1000008812", "--at", NOW) == Moment(1_000_008_812)


@pytest.mark.parametrize(
    "typed", ["", "0", "-5", "ago", "25:00", "yesterday", "2026-12-27 00:00", "999999d ago", "9" * 30]
)
def test_anything_else_and_the_future_are_refused(typed):
    with pytest.raises(UsageError, match="--at"):
        parse_revision_or_time(typed, "--at", NOW)
