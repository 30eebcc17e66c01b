"""Find the last snapshot from before a wipe, also if the cluster has passed its revision since.

A wipe is missed if the cluster passes and compacts its old revision between two snapshots.
"""

from collections.abc import Callable, Collection, Sequence
from itertools import pairwise

from fleetrecover.snapshots.copies import SnapshotCopy, SnapshotRow, SnapshotState
from fleetrecover.snapshots.latest import WriteFate, find_last_write_of
from fleetrecover.snapshots.store import SnapshotStore, fetch_and_inspect, look_up_writes


def find_snapshots_before_wipes(
    rows: Sequence[SnapshotRow], expired: Collection[SnapshotRow], stores: Callable[[SnapshotCopy], SnapshotStore]
) -> tuple[list[SnapshotRow], list[SnapshotRow]]:
    """Return the snapshots whose next one is shown to be of another history, and those for which that stays possible.

    Two snapshots are compared only when one of them is about to be deleted, because that takes another reading.
    """
    shown: list[SnapshotRow] = []
    possible: list[SnapshotRow] = []
    for earlier, later in pairwise(sorted(rows, key=lambda row: (row.time, row.revision))):
        if earlier not in expired and later not in expired:
            continue
        has_fallen = later.revision < earlier.revision
        last_write = _compare(later, earlier, stores) if has_fallen else _compare(earlier, later, stores)
        # A follower that lags gives a lower revision too, but then the other snapshot has its last write.
        is_unexplained_fall = has_fallen and last_write is WriteFate.COMPACTED
        if last_write is WriteFate.REPLACED or (is_unexplained_fall and earlier.taken and later.taken):
            shown.append(earlier)
        elif last_write is WriteFate.UNKNOWN or is_unexplained_fall:
            possible.append(earlier)
    return shown, possible


def _compare(lower: SnapshotRow, higher: SnapshotRow, stores: Callable[[SnapshotCopy], SnapshotStore]) -> WriteFate:
    if lower.first_copy.is_in_bucket:  # only its metadata was read
        lower = SnapshotRow((fetch_and_inspect(stores(lower.first_copy), lower.first_copy),))
        if lower.state is SnapshotState.NOT_READ:
            return WriteFate.UNKNOWN
    if find_last_write_of(lower, within=higher) is WriteFate.UNKNOWN:
        higher = look_up_writes(stores(higher.first_copy), higher, [lower])
    return find_last_write_of(lower, within=higher)
