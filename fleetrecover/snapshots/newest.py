"""Decide which snapshots are the newest, and open no more files than that takes."""

from collections.abc import Callable, Collection, Iterable, Iterator
from datetime import datetime
from functools import cache

from fleetrecover.snapshots.catalogue import (
    AgeOrder,
    SnapshotCopy,
    SnapshotRow,
    SnapshotState,
    age_sort_key,
    may_be_later,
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
    """Open the files newest first, and yield the snapshots until each order has `count` `usable` ones, and no later one.

    Damaged snapshots are yielded too. A file without a database is yielded only if it is named like a usable snapshot,
    for then its job has failed. Any other, such as a checksum or a log, is skipped.
    """
    open_once = cache(open_file)
    yielded: set[SnapshotCopy] = set()
    for order in orders:
        for opened in _open_until_enough(sort_newest_first(files, now, order), open_once, count, usable):
            if opened not in yielded:
                yielded.add(opened)
                yield opened


def _open_until_enough(
    ranked: Iterable[SnapshotCopy],
    open_file: Callable[[SnapshotCopy], SnapshotCopy],
    count: int,
    usable: Collection[SnapshotState],
) -> Iterator[SnapshotCopy]:
    found: list[SnapshotRow] = []
    others: dict[str, list[SnapshotCopy]] = {}
    for file in ranked:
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
