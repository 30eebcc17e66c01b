"""Choose which objects to inspect in a folder that other clusters may share, by the series of their names. Pure."""

from collections.abc import Sequence

from fleetrecover.snapshots.archive import strip_archive_suffix
from fleetrecover.snapshots.copies import SnapshotCopy, SnapshotState
from fleetrecover.snapshots.names import is_series_of_one_cluster, parse_exact_time, series_of_name
from fleetrecover.snapshots.newest import is_worth_reading


class BucketSearch:
    """A search for a cluster's `count` latest intact objects. `objects` are latest first, and `names` are on its nodes.

    Names only order the search. An object counts as the cluster's once its members have been read. A search for
    the latest snapshot gets the `rivals` that were found on the nodes, since they save downloads.
    """

    def __init__(
        self,
        objects: Sequence[SnapshotCopy],
        count: int,
        names: Sequence[str],
        rivals: Sequence[SnapshotCopy] | None = None,
    ) -> None:
        self.seen: dict[str, SnapshotCopy] = {}
        self._objects, self._count, self._rivals = objects, count, rivals
        self._places = {file.path: place for place, file in enumerate(objects)}
        self._series = {file.path: series_of_name(file.name) for file in objects}
        self._names = set(map(strip_archive_suffix, names))
        self._own_series = set(map(series_of_name, names))
        self._other_series: set[str] = set()  # a download showed another cluster's snapshot, or none
        self._found: list[SnapshotCopy] = []  # the cluster's intact objects

    def next_object(self) -> SnapshotCopy | None:
        """Return the object to inspect next; None if no other can be among the cluster's latest."""
        unseen = self.list_open_objects(self._count)
        return min(unseen, key=self._rank_by_likelihood, default=None)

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
                self._found.append(file)

    def list_open_objects(self, count: int = 1) -> list[SnapshotCopy]:
        """Return the objects that were not inspected, and may be among the cluster's `count` latest."""
        found = [*self._found, *(self._rivals or ())]
        # `snapshot save` and RKE upload the very file that they leave on a node.
        on_nodes = {(file.name, file.size) for file in self._rivals or () if parse_exact_time(file.name)}
        return [
            file
            for file in self._objects
            if file.path not in self.seen
            and (file.name, file.size) not in on_nodes
            and not self._is_settled(file)
            and is_worth_reading(file, found, count, seeks_latest=self._rivals is not None)
        ]

    def relevant_objects(self) -> list[SnapshotCopy]:
        """Return the inspected objects, latest first, without the unreadable ones that nothing shows to be the cluster's."""

        def is_relevant(file: SnapshotCopy) -> bool:
            if file.state is not SnapshotState.UNREADABLE or self._series[file.path] in self._own_series:
                return True
            return file.is_snapshot and not self._found

        return sorted(filter(is_relevant, self.seen.values()), key=lambda file: self._places[file.path])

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
