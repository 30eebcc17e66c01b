"""Decide which snapshots are the newest, and open no more files than that takes."""

from collections.abc import Callable, Collection, Iterable, Iterator
from dataclasses import replace
from datetime import datetime
from functools import cache
from itertools import chain

from fleetrecover.snapshots.catalogue import (
    AgeOrder,
    SnapshotCopy,
    SnapshotRow,
    SnapshotState,
    age_sort_key,
    find_superseded_files,
    mark_fixed_dates,
    series_of_name,
)

_UNDAMAGED = (SnapshotState.WHOLE, SnapshotState.UNCHECKED, SnapshotState.NOT_READ)


def sort_newest_first(files: Iterable[SnapshotCopy], now: datetime, order: AgeOrder) -> list[SnapshotCopy]:
    """Return the files as `age_sort_key` ranks their rows."""
    age = age_sort_key(now, order)
    return sorted(files, key=lambda file: (age(SnapshotRow((file,))), file.mtime), reverse=True)


def open_newest_snapshots(
    files: Collection[SnapshotCopy],
    now: datetime,
    open_file: Callable[[SnapshotCopy], SnapshotCopy],
    count: int = 1,
    *,
    usable: Collection[SnapshotState] = _UNDAMAGED,
    orders: Iterable[AgeOrder] = AgeOrder,
) -> Iterator[SnapshotCopy]:
    """Open the files newest first, and yield the snapshots until `count` of them are `usable` in each order.

    Damaged snapshots are yielded too. A file without a database is yielded only if it is named like a usable snapshot,
    for then its job has failed. Any other, such as a checksum or a log, is skipped.
    """
    files = mark_fixed_dates(files)  # only the whole listing shows them
    open_once = cache(lambda file: replace(open_file(file), has_fixed_date=file.has_fixed_date))
    yielded: set[SnapshotCopy] = set()
    for order in orders:
        ranked = sort_newest_first(files, now, order)
        found = _open_until_enough(ranked, open_once, count, usable)
        if order is AgeOrder.BY_FILE:  # old files that were copied back must not hide the newest one
            superseded = find_superseded_files(files, now)
            current = [file for file in ranked if file not in superseded]
            found = chain(found, _open_until_enough(current, open_once, min(count, 1), usable))
        for opened in found:
            if opened not in yielded:
                yielded.add(opened)
                yield opened


def _open_until_enough(
    ranked: Iterable[SnapshotCopy],
    open_file: Callable[[SnapshotCopy], SnapshotCopy],
    count: int,
    usable: Collection[SnapshotState],
) -> Iterator[SnapshotCopy]:
    found = 0
    others: dict[str, list[SnapshotCopy]] = {}
    for file in ranked:
        if found >= count:
            return
        opened = open_file(file)
        if not opened.is_snapshot:
            others.setdefault(series_of_name(file.name), []).append(opened)
            continue
        if opened.state in usable and not opened.foreign:
            found += 1
            yield from others.pop(series_of_name(file.name), ())
        yield opened
