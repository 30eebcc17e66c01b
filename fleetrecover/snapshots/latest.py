"""Resolve `latest` in a bucket, whose listing shows neither whose an object is nor whether it is intact."""

from dataclasses import replace
from pathlib import Path

from fleetrecover.apply.events import Events
from fleetrecover.errors import FormatError, InputError, Refused
from fleetrecover.facts import Survey
from fleetrecover.language import _
from fleetrecover.planning.restore.inputs import are_members_unknown
from fleetrecover.snapshots.archive import strip_archive_suffix
from fleetrecover.snapshots.bucket import BucketStore
from fleetrecover.snapshots.catalogue import (
    Catalogue,
    SnapshotCopy,
    SnapshotRow,
    SnapshotState,
    is_series_of_one_cluster,
    select_snapshot,
    series_of_name,
)
from fleetrecover.snapshots.store import StoreError, fetch_and_unpack_copy
from fleetrecover.snapshots.transfer import Obtained

_LATEST = "latest"
_FOREIGN = _("its members are another cluster's")


def is_unread_latest(row: SnapshotRow, wanted: str) -> bool:
    """Return whether `wanted` has selected an object only for its time."""
    file = row.first_copy
    is_by_time = wanted == _LATEST and strip_archive_suffix(file.name) != _LATEST
    return is_by_time and file.is_in_bucket and file.state is SnapshotState.NOT_READ


def fetch_latest_of_cluster(
    catalogue: Catalogue, survey: Survey, bucket: BucketStore, directory: Path, events: Events
) -> Obtained | SnapshotRow:
    """Fetch the cluster's latest intact object, or return the row of a later snapshot that is stored elsewhere.

    Raises InputError if there is neither. Raises Refused if an object cannot be downloaded, since it may be the latest.
    """
    row = select_snapshot(catalogue, _LATEST)
    while is_unread_latest(row, _LATEST):
        try:
            fetched = _fetch_if_ours_and_intact(bucket, row.first_copy, survey, directory)
        except StoreError as error:
            raise Refused.with_nothing_changed(error.message, hint=error.hint) from error
        if isinstance(fetched, Obtained):
            return fetched
        events.note(_("skipped {path}: {reason}", path=row.first_copy.path, reason=fetched))
        catalogue = replace(catalogue, rows=tuple(other for other in catalogue.rows if other is not row))
        if fetched is _FOREIGN and is_series_of_one_cluster(row.first_copy.name):
            catalogue = _without_unread_objects(catalogue, series_of_name(row.first_copy.name))
        try:
            row = select_snapshot(catalogue, _LATEST)
        except InputError as error:
            raise InputError(
                _("no intact snapshot has a member with this cluster's ids or addresses"),
                hint=_("to restore onto new hosts, give a name from `fleetrecover snapshot list`"),
            ) from error
    return row


def _without_unread_objects(catalogue: Catalogue, series: str) -> Catalogue:
    rows = [
        row for row in catalogue.rows if not (is_unread_latest(row, _LATEST) and series_of_name(row.names[0]) == series)
    ]
    return replace(catalogue, rows=tuple(rows))


def _fetch_if_ours_and_intact(
    bucket: BucketStore, file: SnapshotCopy, survey: Survey, directory: Path
) -> Obtained | str:
    """Return the object, ready for a restore, or the reason to skip it. Raises StoreError."""
    if are_members_unknown(survey, bucket.read_members_from_metadata(file)):
        return _FOREIGN
    try:
        fetched = fetch_and_unpack_copy(bucket, file, directory)
    except (FormatError, Refused) as error:
        return error.problem
    return _FOREIGN if are_members_unknown(survey, fetched.content.members) else fetched
