"""Helm's release records: a Secret or ConfigMap `sh.helm.release.v1.RELEASE.vN` for each revision of a release.

`helm uninstall` sets the newest record to `uninstalling`, deletes the release's objects, and then deletes all records. With
`--keep-history` it sets the newest to `uninstalled` instead (pkg/action/uninstall.go).
"""

import re
from collections.abc import Iterator

from fleetrecover.etcd.clock import RevisionClock
from fleetrecover.etcd.history import KeyHistory, KeyWrite
from fleetrecover.kubernetes import objects

_RECORD = re.compile(rb"(/registry/(?:secrets|configmaps)/[^/]+/sh\.helm\.release\.v1\.[^/]+\.v)(\d{1,9})")
_STORES = (objects.SECRETS, objects.CONFIG_MAPS)
_TIMEOUT = 300.0
"""Helm's default for how long it waits, in seconds."""
_WRITES_TO_DEPLOY = 2
"""Helm creates a record as pending, and then sets it to deployed."""


def split_helm_record_key(key: bytes) -> tuple[bytes, int]:
    """Return the prefix that the records of a release share, and this record's number. Any other key has neither."""
    found = _RECORD.fullmatch(key)
    return (found[1], int(found[2])) if found else (b"", 0)


def is_managed_by_helm(value: bytes) -> bool:
    """Return whether an object belongs to a release."""
    return "meta.helm.sh/release-name" in objects.labels_and_annotations(value)


def is_release_record(key: bytes) -> bool:
    return _RECORD.fullmatch(key) is not None


def newest_release_record(history: KeyHistory, key: bytes, value: bytes, at: int) -> KeyWrite | None:
    """Return the newest record, at a revision, of the release to which an object or another record belongs."""
    marks = objects.labels_and_annotations(value)
    if own := _RECORD.fullmatch(key):
        prefixes = [own[1]]
    elif release := marks.get("meta.helm.sh/release-name"):
        name = f"{marks.get('meta.helm.sh/release-namespace')}/sh.helm.release.v1.{release}.v"
        prefixes = [store + name.encode(errors="replace") for store in _STORES]
    else:
        return None
    records = {}
    for prefix in prefixes:
        for write in history.keys_with_prefix(prefix, at):
            if (found := _RECORD.fullmatch(write.key)) and found[1] == prefix:
                records[int(found[2])] = write
    return records[max(records)] if records else None


def was_record_pruned(history: KeyHistory, deletion: KeyWrite) -> bool:
    """Return whether a record was deleted while its release went on, as `--history-max` does before an upgrade."""
    if _was_deleted_with_namespace(history, deletion):
        return False
    newest = newest_release_record(history, deletion.key, b"", deletion.revision)
    if newest is None:
        return False
    end = history.next_deletion(newest)
    if end is None:
        return True
    # An upgrade would have added a record, and an uninstall that came later would have written to this one.
    return newest_release_record(history, deletion.key, b"", end.revision - 1) != newest


def is_pending_record(history: KeyHistory, write: KeyWrite) -> bool:
    """Return whether this is a record of an operation under way. Helm refuses every upgrade while one exists."""
    if not is_release_record(write.key):
        return False
    value = history.read_value(write)
    if objects.parse_object_metadata(value) is not None:
        return _release_status(value).startswith("pending")
    # An encrypted record is pending until its second write. One that `undelete` wrote has an earlier life.
    versions = list(history.iter_key_versions(write.key))
    is_first = write.version == 1 and write.revision > history.first and versions[-1] == write
    return is_first and len(versions) > 1 and not versions[-2].is_deletion


def uninstall_start_revision(history: KeyHistory, clock: RevisionClock, end: KeyWrite) -> int:
    """Return the revision at which Helm marked a record for the uninstall that `end` concludes."""
    began = end.revision
    newest = newest_release_record(history, end.key, b"", end.revision - 1)
    if newest is None or newest.key != end.key or _was_deleted_with_namespace(history, end):
        return began
    for write in history.iter_key_versions(end.key, end.revision - 1):
        value = history.read_value(write)
        if objects.parse_object_metadata(value) is not None:
            marked = _release_status(value) in ("uninstalling", "uninstalled")
        else:
            # An encrypted record shows only when it was written. The last write counts, if it is recent and no deployment's.
            then, now = clock.time_of_revision(write.revision), clock.time_of_revision(end.revision)
            recent = then is not None and now is not None and now - then < _TIMEOUT
            marked = write == newest and write.version > _WRITES_TO_DEPLOY and recent
        if not marked:
            break
        began = write.revision
    return began


def find_uninstalls_with_history(history: KeyHistory) -> Iterator[KeyWrite]:
    """Yield the writes that concluded an uninstall with `--keep-history`."""
    for store in _STORES:
        for key in filter(is_release_record, history.keys_ever_written(store)):
            for write in history.iter_key_versions(key):
                if write.revision > history.first and _release_status(history.read_value(write)) == "uninstalled":
                    yield write


def _was_deleted_with_namespace(history: KeyHistory, end: KeyWrite) -> bool:
    return any(
        objects.is_terminating(history.value_at(key, end.revision)) for key in objects.namespace_and_crd_keys(end.key)
    )


def _release_status(record: bytes) -> str:
    return objects.labels_and_annotations(record).get("status", "")
