"""Choose which objects to inspect in a folder that other clusters may share, by the series of their names. Pure."""

from collections.abc import Sequence

from fleetrecover.snapshots.archive import strip_archive_suffix
from fleetrecover.snapshots.catalogue import (
    AgeOrder,
    SnapshotCopy,
    SnapshotState,
    is_series_of_one_cluster,
    series_of_name,
)


def rank_objects(objects: Sequence[SnapshotCopy], order: AgeOrder) -> list[SnapshotCopy]:
    """Return the objects latest first. No snapshot was taken after its upload, whatever clock has named it."""
    return sorted(
        objects,
        key=lambda file: (min(file.time_in(order).timestamp(), file.mtime), file.time, file.mtime),
        reverse=True,
    )


class BucketSearch:
    """A search for a cluster's `count` latest intact objects in each order. `names` are on its nodes.

    Names only order the search. An object counts as the cluster's once its members have been read.
    """

    def __init__(self, objects: Sequence[SnapshotCopy], count: int, names: Sequence[str]) -> None:
        self.seen: dict[str, SnapshotCopy] = {}
        self._count = count
        self._rankings = [rank_objects(objects, order) for order in AgeOrder]
        self._series = {file.path: series_of_name(file.name) for file in objects}
        self._names = set(map(strip_archive_suffix, names))
        self._own_series = set(map(series_of_name, names))
        self._other_series: set[str] = set()  # a download showed another cluster's snapshot, or none
        self._found: set[str] = set()  # the paths of the cluster's intact objects

    def next_object(self) -> SnapshotCopy | None:
        """Return the object to inspect next; None if no other can be among the cluster's latest."""
        return min(self._list_unseen_before(self._count), key=self._rank_by_likelihood, default=None)

    def record(self, file: SnapshotCopy) -> None:
        """Note what an object has turned out to be."""
        self.seen[file.path] = file
        series = self._series[file.path]
        if file.state is SnapshotState.NOT_READ:
            return  # metadata is cheap to read, and two clusters may give their uploads the same names
        if file.foreign or not file.is_snapshot:
            self._other_series.add(series)
        elif file.members or file.state is SnapshotState.WHOLE:
            self._own_series.add(series)
            if file.state in (SnapshotState.WHOLE, SnapshotState.UNCHECKED):
                self._found.add(file.path)

    @property
    def has_found_latest(self) -> bool:
        """Whether one of the cluster's intact objects is later than all that are left to inspect."""
        return bool(self._found) and not self._list_unseen_before(1)

    def relevant_objects(self) -> list[SnapshotCopy]:
        """Return the inspected objects, latest first, without the unreadable ones that nothing shows to be the cluster's."""

        def is_relevant(file: SnapshotCopy) -> bool:
            if file.state is not SnapshotState.UNREADABLE or self._series[file.path] in self._own_series:
                return True
            return file.is_snapshot and not self._found

        return rank_objects(list(filter(is_relevant, self.seen.values())), AgeOrder.BY_NAME)

    def _list_unseen_before(self, count: int) -> list[SnapshotCopy]:
        """Return the objects left to inspect that, in either order, fewer than `count` of the cluster's precede."""
        unseen = []
        for ranking in self._rankings:
            found = 0
            for file in ranking:
                found += file.path in self._found
                if found == count:
                    break
                if file.path not in self.seen and not self._is_settled(file):
                    unseen.append(file)
        return unseen

    def _is_settled(self, file: SnapshotCopy) -> bool:
        """Return whether one download has ruled out the object's series.

        Every cluster of RKE uses the same names, as may a cron job. Those stay open while none of ours is found.
        """
        series = self._series[file.path]
        if series in self._own_series or series not in self._other_series:
            return False
        return bool(self._found) or is_series_of_one_cluster(file.name)

    def _rank_by_likelihood(self, file: SnapshotCopy) -> tuple[bool, bool, bool]:
        series = self._series[file.path]
        return (
            strip_archive_suffix(file.name) not in self._names,
            series not in self._own_series,
            series in self._other_series,
        )
