"""Decide which snapshots to open, so that no more files are read than it takes to find the newest."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from datetime import datetime

from fleetrecover.snapshots.copies import AHEAD, SnapshotCopy, SnapshotState
from fleetrecover.snapshots.names import series_of_name

RIVALS = 6
"""How many of each place's newest snapshots are compared at least. A wipe that is further back is not seen."""
_UNDAMAGED = (SnapshotState.WHOLE, SnapshotState.UNCHECKED, SnapshotState.NOT_READ)


def sort_newest_first(files: Iterable[SnapshotCopy], now: datetime) -> list[SnapshotCopy]:
    """Return the files in the order in which they are read. A time in the future is a wrong clock's, and comes last."""
    return sorted(files, key=lambda file: (file.listed_time <= now + AHEAD, file.listed_time, file.name), reverse=True)


def is_worth_reading(file: SnapshotCopy, found: Sequence[SnapshotCopy], count: int, *, seeks_latest: bool) -> bool:
    """Return whether a file may be among the `count` youngest, given the snapshots that were `found` so far.

    With `seeks_latest`, a file also has to be read unless the snapshot with the highest revision is shown to be later.
    """
    if not seeks_latest:
        return sum(each.time >= file.listed_time for each in found) < count
    intact = [each for each in found if each.state is SnapshotState.WHOLE]
    if sum(each.listed_time >= file.listed_time for each in intact) < count:
        return True
    # The newer files may all be copies of old snapshots, which only a snapshot's own time rules out.
    highest = max(intact, key=lambda each: each.revision or 0)
    return highest.taken is None or highest.taken < file.listed_time


def open_newest_snapshots(
    files: Iterable[SnapshotCopy],
    now: datetime,
    open_file: Callable[[SnapshotCopy], SnapshotCopy],
    count: int = 1,
    *,
    seeks_latest: bool = False,
) -> Iterator[SnapshotCopy]:
    """Open the files that are worth reading, newest first, and yield the snapshots among them.

    Damaged snapshots are yielded too. A file without a database is yielded only if it is named like a usable snapshot,
    for then its job has failed. Any other, such as a checksum or a log, is skipped.
    """
    found: list[SnapshotCopy] = []
    others: dict[str, list[SnapshotCopy]] = {}
    for file in sort_newest_first(files, now):
        is_from_future = file.listed_time > now + AHEAD
        if is_from_future and len(found) >= count and not seeks_latest:
            continue
        if not is_worth_reading(file, found, count, seeks_latest=seeks_latest):
            continue
        opened = open_file(file)
        if not opened.is_snapshot:
            others.setdefault(series_of_name(file.name), []).append(opened)
            continue
        if opened.state in _UNDAMAGED and not opened.foreign:
            found.append(opened)
            yield from others.pop(series_of_name(file.name), ())
        yield opened
