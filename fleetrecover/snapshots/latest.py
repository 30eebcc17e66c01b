"""Which snapshot is the latest. `restore latest`, the advice of `recover` and `snapshot list` all ask `find_latest`. Pure."""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from enum import Enum, auto

from fleetrecover.snapshots.copies import AHEAD, SnapshotCopy, SnapshotRow, SnapshotState
from fleetrecover.snapshots.names import sorts_before
from fleetrecover.snapshots.newest import RIVALS, open_newest_snapshots

END_OF_TIME = datetime.max.replace(tzinfo=UTC) - AHEAD


class WriteFate(Enum):
    """What a snapshot has in the place of another's last write."""

    CONTAINED = auto()  # the same write, so it continues that history
    REPLACED = auto()  # another write, or none although nothing was compacted: the histories differ
    COMPACTED = auto()  # nothing, which proves nothing
    UNKNOWN = auto()  # it was not looked up


@dataclass(frozen=True)
class Latest:
    """The intact snapshot with the highest revision. It is the latest unless it has `rivals`, which may have come after it."""

    row: SnapshotRow
    rivals: tuple[SnapshotRow, ...] = ()  # the youngest first

    @property
    def choices(self) -> tuple[SnapshotRow, ...]:
        """The snapshots between which the operator has to choose, if there are two."""
        return (self.row, *self.rivals[:1])


def find_latest(rows: Sequence[SnapshotRow]) -> Latest | None:
    """Return the cluster's latest intact snapshot, and the rivals that it is not shown to come after. None without one.

    A cluster that was rebuilt and one that was wiped by accident leave the same files, and need opposite answers.
    """
    compared = _select_compared(rows)
    if not compared:
        return None
    highest = max(compared, key=lambda row: (row.revision, row.time, row.written, row.names[0]))
    rivals = [row for row in compared if row is not highest and not _comes_after(highest, row)]
    # An object that could not be downloaded may have any data, but none from after its upload.
    unread = [row for row in rows if row.state is SnapshotState.NOT_READ and row.first_copy.reason]
    rivals += [row for row in unread if highest.taken is None or highest.taken < row.time]
    return Latest(highest, tuple(sorted(rivals, key=lambda row: (row.time, row.revision), reverse=True)))


def _select_compared(rows: Sequence[SnapshotRow]) -> list[SnapshotRow]:
    """Return the intact rows that a search for the latest opens. `snapshot list` opens more, and must agree with it."""
    intact = [row for row in rows if row.is_intact]
    by_place: dict[str, list[SnapshotCopy]] = {}
    for row in intact:
        for place in row.places:
            by_place.setdefault(place, []).append(next(file for file in row.files if file.location == place))
    opened = {
        file
        for files in by_place.values()
        for file in open_newest_snapshots(files, END_OF_TIME, lambda file: file, RIVALS, seeks_latest=True)
    }
    return [row for row in intact if not opened.isdisjoint(row.files)]


def _comes_after(row: SnapshotRow, rival: SnapshotRow) -> bool:
    """Return whether a snapshot is shown to come after one that has no higher revision."""
    last_write = find_last_write_of(rival, within=row)
    if last_write is WriteFate.CONTAINED:
        return True
    if row.taken is not None and rival.taken is not None:
        return row.taken >= rival.taken and (rival.is_from_future or not row.is_from_future)
    # The content says nothing. A copy changes a file's time and a job may repeat its names, so neither may disagree.
    is_named_earlier = any(sorts_before(name, other) for name in row.names for other in rival.names)
    return last_write is WriteFate.COMPACTED and row.written >= rival.written and not is_named_earlier


def find_last_write_of(earlier: SnapshotRow, *, within: SnapshotRow) -> WriteFate:
    """Return what has become of a snapshot's last write in one that has no lower revision."""
    last, recent = earlier.first_copy.recent.last, within.first_copy.recent
    if last is None:
        return WriteFate.COMPACTED
    known = (write for write in (recent.last, *recent.asked) if write is not None and write.position == last.position)
    found = next(known, None)
    if found is None:
        return WriteFate.UNKNOWN
    if found == last:
        return WriteFate.CONTAINED
    is_compacted = found.checksum is None and last.revision <= recent.compacted
    return WriteFate.COMPACTED if is_compacted else WriteFate.REPLACED
