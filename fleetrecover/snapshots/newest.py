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
    compared = [each for each in found if each.state is SnapshotState.WHOLE or each.is_peeked]
    if sum(each.listed_time >= file.listed_time for each in compared) < count:
        return True
    # The newer files may all be copies of old snapshots, which only a snapshot's own time rules out.
    highest = max(compared, key=lambda each: each.revision or 0)
    return highest.taken is None or highest.taken < file.listed_time


def _peek_if_superseded(
    file: SnapshotCopy,
    found: Sequence[SnapshotCopy],
    now: datetime,
    peek: Callable[[SnapshotCopy], SnapshotCopy | None],
) -> SnapshotCopy | None:
    """Return the unverified facts of a file that cannot be the latest, intact or not. None if it has to be verified.

    It cannot be if an intact snapshot of the same members was taken after it, and has no lower revision.
    """
    intact = [each for each in found if each.state is SnapshotState.WHOLE]
    later = [each for each in intact if each.taken is not None and file.listed_time <= each.taken <= now + AHEAD]
    peeked = peek(file) if later else None
    if peeked is None:
        return None
    revisions = [each.revision or 0 for each in later if each.members == peeked.members]
    return peeked if revisions and (peeked.revision or 0) <= max(revisions) else None


def open_newest_snapshots(
    files: Iterable[SnapshotCopy],
    now: datetime,
    open_file: Callable[[SnapshotCopy], SnapshotCopy],
    count: int = 1,
    *,
    seeks_latest: bool = False,
    peek: Callable[[SnapshotCopy], SnapshotCopy | None] = lambda _: None,
) -> Iterator[SnapshotCopy]:
    """Open the files that are worth reading, newest first, and yield the snapshots among them.

    Damaged snapshots are yielded too. A file without a database is yielded only if it is named like a usable snapshot,
    for then its job has failed. Any other, such as a checksum or a log, is skipped. `peek` reads a file's revision and
    members without verifying it, which takes a fraction of the time.
    """
    found: list[SnapshotCopy] = []
    others: dict[str, list[SnapshotCopy]] = {}
    for file in sort_newest_first(files, now):
        is_from_future = file.listed_time > now + AHEAD
        if is_from_future and len(found) >= count and not seeks_latest:
            continue
        if not is_worth_reading(file, found, count, seeks_latest=seeks_latest):
            continue
        superseded = _peek_if_superseded(file, found, now, peek) if seeks_latest else None
        opened = superseded or open_file(file)
        if not opened.is_snapshot:
            others.setdefault(series_of_name(file.name), []).append(opened)
            continue
        if opened.state in _UNDAMAGED and not opened.foreign:
            found.append(opened)
            yield from others.pop(series_of_name(file.name), ())
        yield opened
