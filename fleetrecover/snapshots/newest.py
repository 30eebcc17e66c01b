"""Decide which snapshots are the newest, and open no more files than that takes."""

from collections.abc import Callable, Collection, Iterable, Iterator
from datetime import datetime

from fleetrecover.snapshots.catalogue import (
    AgeOrder,
    SnapshotCopy,
    SnapshotRow,
    SnapshotState,
    age_sort_key,
    latest_possible_time,
    series_of_name,
)

_UNDAMAGED = (SnapshotState.WHOLE, SnapshotState.UNCHECKED, SnapshotState.NOT_READ)


def sort_newest_first(
    files: Iterable[SnapshotCopy], now: datetime, order: AgeOrder = AgeOrder.BY_NAME
) -> list[SnapshotCopy]:
    """Return the files as `age_sort_key` ranks their rows."""
    age = age_sort_key(now, order)
    return sorted(files, key=lambda file: (age(SnapshotRow((file,))), file.mtime), reverse=True)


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
    found: list[SnapshotCopy] = []
    others: dict[str, list[SnapshotCopy]] = {}
    for file in sort_newest_first(files, now, order):
        if len(found) >= count and not (found and _may_be_newer(file, found[0])):
            continue
        opened = open_file(file)
        if not opened.is_snapshot:
            others.setdefault(series_of_name(file.name), []).append(opened)
            continue
        if opened.state in usable and not opened.foreign:
            found.append(opened)
            yield from others.pop(series_of_name(file.name), ())
        yield opened


def _may_be_newer(file: SnapshotCopy, newest: SnapshotCopy) -> bool:
    """Return whether a file that ranks lower may still be the later one, as with a local time west of UTC in its name."""
    is_from_future = file.time > newest.time
    return not is_from_future and latest_possible_time(file) >= newest.time
