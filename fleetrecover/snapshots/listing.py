"""List the snapshots on every node and in a local directory, with their contents and integrity."""

import os
import posixpath
from collections.abc import Callable, Sequence
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from functools import partial
from pathlib import Path

from fleetrecover import bounds
from fleetrecover.cluster.histories import History, best_history, best_node_ahead_of_cluster
from fleetrecover.cluster.lineage import revision_bump_of_restore
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.cluster.replica import Replica
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.errors import FleetRecoverError, FormatError, InputError, RemoteError
from fleetrecover.facts import NodeFacts, Survey
from fleetrecover.language import _
from fleetrecover.model import Fleet, Host, Transport
from fleetrecover.planning.restore.inputs import are_members_unknown
from fleetrecover.remote import probe_hosts
from fleetrecover.shell import snapshots as commands
from fleetrecover.snapshots.archive import strip_archive_suffix
from fleetrecover.snapshots.bucket import DOWNLOADS, BucketStore
from fleetrecover.snapshots.catalogue import Catalogue, LatestData, make_catalogue
from fleetrecover.snapshots.copies import S3, SnapshotCopy, SnapshotRow
from fleetrecover.snapshots.latest import find_latest
from fleetrecover.snapshots.store import (
    HostStore,
    SnapshotStore,
    StoreError,
    list_local_snapshots,
    look_up_writes,
    store_of,
)
from fleetrecover.snapshots.transfer import Progress, ignore_progress
from fleetrecover.snapshots.verified import VerifiedSnapshots
from fleetrecover.survey.cache import ReadCache
from fleetrecover.survey.reader import NodeReader
from fleetrecover.util.parsing import clamp_timestamp


def list_snapshots(
    fleet: Fleet,
    transport: Transport,
    local: Path | None = None,
    *,
    survey: Survey | None = None,
    progress: Progress = ignore_progress,
    newest: int | None = None,
    cache: ReadCache | None = None,
    downloads: int = DOWNLOADS,
    only: str = "",
    inspects: bool = True,
    losses: bool = True,
    above: int | None = None,
    assumes_intact: bool = False,
    seeks_latest: bool = False,
) -> Catalogue:
    """List the snapshots of all nodes and the bucket. A place that fails is recorded in the catalogue's `problems`.

    With `survey`, other clusters' snapshots are marked, and with `losses` each row says what a restore would lose.
    `cache` is that survey's cache. With `newest`, each node's files are inspected until that many are undamaged. Of the
    bucket's, at most `downloads` are. `only` selects one file name on the nodes. Without `inspects`, no file
    on the nodes is opened. A file that was found intact before is not opened again, and a node's file with a revision up to
    `above` is not checked. With `assumes_intact`, a node's file may be listed as intact without a check. With `seeks_latest`,
    everything is read that `find_latest` needs.
    """
    reads = cache or ReadCache()
    cut: set[str] = set()
    now = furthest_ahead_clock_time(survey) if survey is not None else None

    def list_on_host(verified: VerifiedSnapshots, host: Host) -> list[SnapshotCopy] | str:
        try:
            store = HostStore(
                host,
                transport,
                fleet.etcd.snapshots,
                progress,
                cache=reads,
                verified=verified,
                only=only,
                inspects=inspects,
                cut=cut,
                above=above,
                assumes_intact=assumes_intact,
                seeks_latest=seeks_latest,
                now=now,
            )
            return store.files(newest)
        except StoreError as error:
            return error.message

    files: list[SnapshotCopy] = []
    problems: list[tuple[str, str]] = []
    bucket = None
    with VerifiedSnapshots.of_cluster(fleet.cluster) as verified:
        for name, value in probe_hosts(fleet.hosts, partial(list_on_host, verified), timeout=bounds.SNAPSHOTS).items():
            if isinstance(value, RemoteError):
                problems.append((name, value.reason))
            elif isinstance(value, str):
                problems.append((name, value))
            else:
                files += value
        if fleet.s3 is not None:
            bucket = BucketStore(fleet.s3, progress, transport, downloads=downloads, verified=verified)
            uploads, problem = _list_bucket(bucket, survey, newest, files, seeks_latest=seeks_latest)
            files += uploads
            problems += [(bucket.name, problem)] if problem else []
    if fleet.etcd.distribution:  # the notes say what RKE's own restore would not find
        files = [replace(file, notes=()) for file in files]
    if local is not None:
        files += list_local_snapshots(local)
    if survey is not None:
        # Hosts without an etcd or its data have no identity, and a file on them was put there to be restored.
        empty = not any(node.has_member_data or node.containers for node in survey.nodes)
        files = [
            replace(f, foreign=are_members_unknown(survey, f.members) and (f.is_in_bucket or not empty)) for f in files
        ]
    # With `newest` and no snapshots, there is nothing to compare the latest data with.
    best = (
        find_most_recent_data(survey, transport)
        if survey is not None and losses and (files or newest is None)
        else None
    )
    if seeks_latest:
        stores = partial(
            store_of, hosts=hosts_by_name(fleet.hosts), transport=transport, progress=progress, bucket=bucket
        )
        files = _compare_with_rivals(make_catalogue(files, now=now).rows, stores)
        with VerifiedSnapshots.of_cluster(fleet.cluster) as verified:
            verified.add_looked_up_writes(files)
    return replace(make_catalogue(files, best, problems, now), cut=tuple(sorted(cut)))


def _compare_with_rivals(
    rows: Sequence[SnapshotRow], stores: Callable[[SnapshotCopy], SnapshotStore]
) -> list[SnapshotCopy]:
    """Return the rows' files, with the writes looked up that may settle which is the latest. Times usually settle it."""
    latest = find_latest(rows)
    if latest is not None and latest.rivals:
        compared = look_up_writes(stores(latest.row.first_copy), latest.row, latest.rivals)
        rows = [compared if row is latest.row else row for row in rows]
        latest = find_latest(rows)
    # The operator is shown the number of a rival's keys, which a large bare file has not told yet.
    for rival in latest.rivals[:1] if latest is not None else ():
        if rival.is_intact and rival.first_copy.keys is None:
            rows = [look_up_writes(stores(row.first_copy), row, ()) if row is rival else row for row in rows]
    return [file for row in rows for file in row.files]


def _list_bucket(
    bucket: BucketStore,
    survey: Survey | None,
    newest: int | None,
    on_nodes: Sequence[SnapshotCopy],
    *,
    seeks_latest: bool,
) -> tuple[list[SnapshotCopy], str]:
    """Return the bucket's snapshots, and why some or all of them were not listed."""
    try:
        if survey is None or newest is None:
            return bucket.files(newest), ""
        own = [file for file in on_nodes if not are_members_unknown(survey, file.members)]
        names = [file.name for file in own if file.members]
        rivals = [row.first_copy for row in make_catalogue(own).rows if row.is_intact or row.first_copy.is_peeked]
        return bucket.search_for_cluster(survey, newest, names, rivals if seeks_latest else None)
    except StoreError as error:
        return [], error.summary


def list_snapshots_at_path(
    fleet: Fleet, transport: Transport, name_or_path: str, progress: Progress = ignore_progress
) -> Catalogue:
    """List the copies of a file that is given as `NODE:/PATH`, or as a `/PATH` on any node. Empty for any other form."""
    node, path = _split_node_and_path(name_or_path)
    directory, name = posixpath.split(posixpath.normpath(path))
    hosts = tuple(host for host in fleet.hosts if node in ("", host.name) and path.startswith("/") and name)
    there = replace(fleet, hosts=hosts, s3=None, etcd=replace(fleet.etcd, snapshots=directory))
    return list_snapshots(there, transport, progress=progress, only=name)


def _split_node_and_path(name_or_path: str) -> tuple[str, str]:
    """Split `NODE:/PATH`. The node is empty if none is given."""
    node, colon, path = name_or_path.partition(":/")
    return (node, "/" + path) if colon and "/" not in node else ("", name_or_path)


def bucket_listing_error(catalogue: Catalogue) -> str:
    """Return why the bucket could not be listed, or "" if it could or there is none."""
    return next((why for place, why in catalogue.problems if place.startswith(S3)), "")


def furthest_ahead_clock_time(survey: Survey) -> datetime:
    """Return the current time by the clock that is furthest ahead, because the local one may be behind the nodes'."""
    return datetime.now(UTC) + timedelta(seconds=max([0.0, *(node.clock_offset or 0.0 for node in survey.nodes)]))


def find_most_recent_data(survey: Survey, transport: Transport) -> LatestData | None:
    """Return the revision and last write time of the best data: the live cluster's, unless a readable disk has more."""
    living = [(status.revision, node.name) for node in survey.nodes if (status := node.status_if_healthy) is not None]
    chosen = best_node_ahead_of_cluster(survey) if living else _choose_best_stopped_node(survey)
    if living and (chosen is None or not _is_disk_ahead_of_cluster(History((chosen,)), History(survey.healthy_nodes))):
        revision, name = max(living)
        index = max(status.commit for status in survey.healthy_statuses)
        return LatestData(name, revision, datetime.now(UTC), revision_bump_of_restore(survey), index=index)
    if chosen is None:
        return None
    known = chosen.status or chosen.db
    written = None
    if chosen.log_path:
        try:
            seconds = NodeReader(chosen.host, transport).read(
                commands.read_last_write_time(chosen.log_path, chosen.log_wal or "")
            )
        except FormatError, RemoteError:
            seconds = None
        written = datetime.fromtimestamp(clamp_timestamp(seconds), UTC) if seconds else None
    unapplied = (0, 0)
    # A wiped member's WAL is of another history, however long it is.
    if chosen.db is not None and chosen.log is not None and Replica.from_node(chosen).has_revisions:
        unapplied = (chosen.db.consistent_index, chosen.log.last.index)
    index = max(chosen.status.commit if chosen.status else 0, chosen.db.consistent_index if chosen.db else 0)
    return LatestData(chosen.name, known.revision if known else None, written, unapplied=unapplied, index=index)


def _is_disk_ahead_of_cluster(disk: History, serving: History) -> bool:
    """Return whether a disk is further than the cluster. One that has merely diverged from it can be behind."""
    return best_history((disk, serving)) is disk


def _choose_best_stopped_node(survey: Survey) -> NodeFacts | None:
    """Return the survivor that would be chosen, unless another node's database has a higher revision."""
    try:
        choice = diagnose(survey, RecoverOptions()).choice
    except FleetRecoverError:
        choice = None
    nodes = [survey.node(choice.survivor)] if choice is not None else []
    nodes += [node for node in survey.nodes if node.db is not None]
    return History(tuple(nodes)).highest_revision_node if nodes else None


def best_revision_without_quorum(survey: Survey) -> int | None:
    """Return the revision of `find_most_recent_data` if no member serves, without querying a node. Otherwise None."""
    chosen = None if survey.healthy_nodes else _choose_best_stopped_node(survey)
    known = chosen and (chosen.status or chosen.db)
    return known.revision if known else None


def has_readable_wal(survey: Survey) -> bool:
    """Return whether any node's log could be read."""
    return any(node.log is not None for node in survey.nodes)


def resolve_local_file(name_or_path: str) -> Path | None:
    """Return the local file that `name_or_path` names; None if there is none, in which case it names a snapshot on the nodes."""
    path = Path(os.path.expanduser(name_or_path))  # noqa: PTH111  # raises nothing for a home of nobody
    return path if path.is_file() else None  # also None if this account may not look, as for a node's /root/monday.zip


def snapshot_name_from_path(catalogue: Catalogue, name_or_path: str, directory: str) -> str:
    """Convert a path on the nodes, or `NODE:PATH`, to a snapshot name. A name is returned as is. Raises InputError.

    `directory` is the inventory's snapshot directory, which on a node may be a link to another path.
    """
    if "/" not in name_or_path:
        return name_or_path
    node, path = _split_node_and_path(name_or_path)
    here = [f for row in catalogue.rows for f in row.files if f.node is not None and node in ("", f.node)]
    match = posixpath.basename(posixpath.normpath(path))
    if not any(_is_path_of_snapshot(path, file, directory) for file in here):
        raise InputError(
            _("{path}: there is no such file here or on the nodes", path=name_or_path),
            hint=_("`{snapshot_list}` shows what is on the nodes. Pass a snapshot's name without the path"),
        )
    return f"{match}@{node}" if node else match


def _is_path_of_snapshot(path: str, file: SnapshotCopy, directory: str) -> bool:
    name_or_path = posixpath.normpath(path)
    folders = {posixpath.normpath(directory), posixpath.normpath(posixpath.dirname(file.path))}
    return posixpath.dirname(name_or_path) in folders and posixpath.basename(name_or_path) in (
        file.name,
        strip_archive_suffix(file.name),
        file.original_name,
    )


def hosts_by_name(hosts: Sequence[Host]) -> dict[str, Host]:
    return {host.name: host for host in hosts}
