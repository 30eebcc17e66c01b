"""Decide which snapshots are the newest, and open no more files than that takes."""

from collections.abc import Callable, Collection, Iterable, Iterator
from datetime import datetime, timedelta

from fleetrecover.snapshots.catalogue import (
    AHEAD,
    AgeOrder,
    SnapshotCopy,
    SnapshotRow,
    SnapshotState,
    age_sort_key,
    latest_possible_time,
    may_be_later,
    series_of_name,
)

_UNDAMAGED = (SnapshotState.WHOLE, SnapshotState.UNCHECKED, SnapshotState.NOT_READ)
_COPYING = timedelta(hours=12)
"""The time within which several files count as copied on one occasion."""


def sort_newest_first(
    files: Iterable[SnapshotCopy], now: datetime, order: AgeOrder = AgeOrder.BY_NAME
) -> list[SnapshotCopy]:
    """Return the files as `age_sort_key` ranks their rows."""
    age = age_sort_key(now, order)
    return sorted(files, key=lambda file: (age(SnapshotRow((file,))), file.mtime), reverse=True)


def date_latest_snapshot(files: Collection[SnapshotCopy], now: datetime) -> tuple[SnapshotCopy, datetime]:
    """Return the latest of one place's snapshots, and the time from which its age counts.

    A new copy of an old snapshot must not hide that the backups have stopped. So a file's time overrules its name only if
    files got that date on three later occasions, as from a job with the cluster's date in its names.
    """
    latest = sort_newest_first(files, now)[0]
    same_day = {file.time_in(AgeOrder.BY_FILE): file for file in files if file.time.date() == latest.time.date()}
    late = sorted(written for written, file in same_day.items() if written > latest_possible_time(file))
    if any(late[0] + _COPYING <= written <= late[-1] - _COPYING for written in late):
        return same_day[late[-1]], late[-1]
    taken = latest_possible_time(latest)
    return latest, taken if taken <= now + AHEAD else latest.time


def open_newest_snapshots(
    files: Iterable[SnapshotCopy],
    now: datetime,
    open_file: Callable[[SnapshotCopy], SnapshotCopy],
    count: int = 1,
    *,
    usable: Collection[SnapshotState] = _UNDAMAGED,
    order: AgeOrder = AgeOrder.BY_NAME,
) -> Iterator[SnapshotCopy]:
    """Open the files newest first, and yield the snapshots until `count` of them are `usable`, and none left can be newer.

    Damaged snapshots are yielded too. A file without a database is yielded only if it is named like a usable snapshot,
    for then its job has failed. Any other, such as a checksum or a log, is skipped.
    """
    found: list[SnapshotRow] = []
    others: dict[str, list[SnapshotCopy]] = {}
    for file in sort_newest_first(files, now, order):
        if len(found) >= count and not (found and may_be_later(SnapshotRow((file,)), found[0])):
            continue
        opened = open_file(file)
        if not opened.is_snapshot:
            others.setdefault(series_of_name(file.name), []).append(opened)
            continue
        if opened.state in usable and not opened.foreign:
            found.append(SnapshotRow((opened,)))
            yield from others.pop(series_of_name(file.name), ())
        yield opened
