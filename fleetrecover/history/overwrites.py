"""The overwrites in a history: updates that changed an object's content, and not only its status."""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from itertools import pairwise

from fleetrecover.etcd.clock import RevisionClock
from fleetrecover.etcd.history import KeyHistory, KeyWrite
from fleetrecover.history import helm
from fleetrecover.history.deletions import Scope, deletion_start_revision
from fleetrecover.history.removals import ROUTINE_KINDS
from fleetrecover.kubernetes import content, objects
from fleetrecover.kubernetes.losses import REGISTRY, Effect, classify_key
from fleetrecover.kubernetes.objects import CONFIG_MAPS, NAMESPACES, SECRETS

_SHORTLY_SECONDS, _SHORTLY_REVISIONS = 900.0, 1000
"""A change this close before a deletion may be part of the accident. Revisions count where there is no clock."""


@dataclass(frozen=True)
class Overwrite:
    """The `count` changes of an object's `parts`, the first after revision `before` and the last at revision `last`."""

    key: bytes
    before: int
    last: int
    count: int
    parts: tuple[str, ...]


@dataclass(frozen=True)
class _Update:
    earlier: KeyWrite
    write: KeyWrite
    parts: tuple[str, ...]


def find_overwrites(history: KeyHistory, scope: Scope) -> list[Overwrite]:
    """Return the objects whose content changed within a scope, newest first. Other keys need a prefix that has them."""
    written = history.iter_writes(scope.prefix or REGISTRY.encode(), max(scope.since, history.first + 1))
    found = []
    for key in {each.key for each in written if each.version > 1 and not each.lease}:
        if not scope.matches_key(key) or classify_key(key, Effect.REVERTED) is None:  # the latter is a heartbeat
            continue
        if updates := list(_list_content_updates(history, key, scope.since, history.last)):
            parts = dict.fromkeys(part for each in reversed(updates) for part in each.parts)
            first, last = updates[-1].write.revision, updates[0].write.revision
            found.append(Overwrite(key, first - 1, last, len(updates), tuple(parts)))
    return sorted(found, key=lambda each: (-each.before, each.key))


def _list_content_updates(history: KeyHistory, key: bytes, first: int, last: int) -> Iterator[_Update]:
    """Yield the changes of content between two revisions, newest first, without those of controllers and of Helm."""
    kind = objects.object_kind_of(key)
    if kind in ROUTINE_KINDS or helm.is_release_record(key):
        return
    for write, earlier in pairwise(history.iter_key_versions(key, last)):
        if write.revision < first or write.revision <= history.first:
            return
        if write.is_deletion or earlier.is_deletion:
            continue
        then, now = history.read_value(earlier), history.read_value(write)
        meta = objects.parse_metadata_or_empty(now)
        if (
            meta.terminating
            or meta.controller
            or objects.is_derived_by_controller(key, then)
            or objects.is_derived_by_controller(key, now)
        ):
            continue
        if parts := content.list_changed_parts(kind, then, now):
            yield _Update(earlier, write, parts)


def find_changes_before_deletion(
    history: KeyHistory, clock: RevisionClock, versions: Iterable[KeyWrite]
) -> dict[int, list[Overwrite]]:
    """Return the versions whose content was set shortly before their deletion, by a revision that has the content before."""
    late = [found for write in versions if (found := _find_update_before_deletion(history, clock, write))]
    groups: dict[int, list[Overwrite]] = {}
    for update in sorted(late, key=lambda each: each.write.revision):
        key, revision = update.write.key, update.write.revision
        at = next(reversed(groups), None)
        if at is None or not _had_same_content_at(history, at, update.earlier):
            at = revision - 1
        groups.setdefault(at, []).append(Overwrite(key, revision - 1, revision, 1, update.parts))
    return groups


def _find_update_before_deletion(history: KeyHistory, clock: RevisionClock, write: KeyWrite) -> _Update | None:
    key, kind = write.key, objects.object_kind_of(write.key)
    end = history.next_deletion(write) if write.version > 1 else None
    if end is None or not kind or key.startswith(NAMESPACES):  # `--object` would mean all that is in a namespace
        return None
    if content.is_opaque_value(kind, history.read_value(write)) and not key.startswith((SECRETS, CONFIG_MAPS)):
        return None  # most of its updates are those of its status
    began = deletion_start_revision(history, end)
    for update in _list_content_updates(history, key, write.created, write.revision):
        changed, deleted = clock.time_of_revision(update.write.revision), clock.time_of_revision(began)
        if changed is None or deleted is None:
            is_late = began - update.write.revision <= _SHORTLY_REVISIONS
        else:
            is_late = deleted - changed <= _SHORTLY_SECONDS
        if not is_late:
            return None
        if not content.has_only_replica_change(
            kind, history.read_value(update.earlier), history.read_value(update.write)
        ):
            return update
    return None


def _had_same_content_at(history: KeyHistory, revision: int, version: KeyWrite) -> bool:
    """Return whether an object already had the content of this version at a revision."""
    then = history.value_at(version.key, revision)
    return bool(then) and not content.list_changed_parts(
        objects.object_kind_of(version.key), then, history.read_value(version)
    )
