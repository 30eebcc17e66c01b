"""The deletions in a history, grouped as a person would see them: a namespace, an object, or a burst of keys."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field
from itertools import islice, takewhile

from fleetrecover import bounds
from fleetrecover.cluster.losses import Effect, Losses, classify, summarize
from fleetrecover.cluster.objects import NAMESPACES, is_terminating, metadata, name_of
from fleetrecover.etcd.clock import RevisionClock
from fleetrecover.etcd.history import KeyHistory, KeyWrite

_ROUTINE_KINDS = frozenset({"ipaddresses", "certificatesigningrequests", "volumeattachments", "csinodes"})
"""Kinds that Kubernetes creates and deletes by itself, without an owner that shows it."""
_BURST_SECONDS, _BURST_REVISIONS = 5.0, 20
"""Deletions in one place are one burst if they are this close. Revisions count where there is no clock."""


@dataclass(frozen=True)
class Deletion:
    """Keys that were deleted together, from revision `began` to `ended`.

    `namespace` is where they were, and `whole` says that it was deleted itself. `exists` means that all of them exist again.
    `undelete` has the options that bring them back; it is empty if the moment before `began` is not in the history.
    """

    began: int
    ended: int
    namespace: str
    whole: bool
    objects: Losses
    exists: bool
    undelete: tuple[str, ...]


def deletion_began(history: KeyHistory, write: KeyWrite) -> int:
    """Return the revision at which a deletion began, given its last write.

    Kubernetes first sets `deletionTimestamp` if the object has finalizers or a grace period. Any version from then on would be
    deleted again at once.
    """
    earlier = history.versions(write.key, write.revision - 1)
    marked = takewhile(lambda each: not each.deleted and is_terminating(history.value(each)), earlier)
    return min((each.revision for each in marked), default=write.revision)


@dataclass
class _Group:
    namespace: str
    whole: bool
    began: int
    ended: int
    keys: list[bytes] = field(default_factory=list)


def deletions(history: KeyHistory, clock: RevisionClock, namespace: str = "", prefix: bytes = b"") -> list[Deletion]:
    """Return the deletions, newest first, without routine ones. `namespace` and `prefix` narrow them to those keys."""
    groups = _namespace_deletions(history)
    whole: dict[str, list[_Group]] = {}
    for group in groups:
        whole.setdefault(group.namespace, []).append(group)
    bursts: dict[tuple[str, str], _Group] = {}
    for write, place in islice(_candidates(history, whole, namespace, prefix), bounds.DELETED_KEYS):
        found = _containing(whole, place[0], write)
        if found is None:
            found, began = bursts.get(place), deletion_began(history, write)
            if found is None or not _is_close(clock, write.revision, found.began):
                groups.append(found := _Group(place[0], False, began, write.revision))
            bursts[place], found.began = found, min(found.began, began)
        found.keys.append(write.key)
    return sorted((_finished(history, each) for each in groups if each.keys), key=lambda each: -each.began)


def _namespace_deletions(history: KeyHistory) -> list[_Group]:
    """Return an empty group for each deletion of a namespace, including one that is still terminating."""
    last = (each for each in history.writes(NAMESPACES, history.first + 1) if each.deleted)
    unfinished = (each for each in history.under(NAMESPACES) if is_terminating(history.value(each)))
    groups = [
        _Group(_text(each.key[len(NAMESPACES) :]), True, deletion_began(history, each), end)
        for each, end in (*((each, each.revision) for each in last), *((each, history.last) for each in unfinished))
    ]
    return [each for each in groups if each.began < each.ended]  # else its value is encrypted, and the start unknown


def _containing(whole: dict[str, list[_Group]], namespace: str, write: KeyWrite) -> _Group | None:
    return next((each for each in whole.get(namespace, ()) if each.began <= write.revision <= each.ended), None)


def _candidates(
    history: KeyHistory, whole: dict[str, list[_Group]], namespace: str, prefix: bytes
) -> Iterator[tuple[KeyWrite, tuple[str, str]]]:
    """Yield each deletion that is wanted and no routine, with its namespace, or else its kind or prefix."""
    for write in history.deletions():
        named = classify(write.key, Effect.REMOVED) if write.key.startswith(prefix) else None
        if named is None or named[0].kind in _ROUTINE_KINDS:
            continue
        within = named[1] if write.key.startswith(NAMESPACES) else named[0].namespace
        before = history.get(write.key, write.revision - 1) if namespace in ("", within) else None
        if before is None or before.lease:
            continue
        # A controller replaces what it controls, or was deleted itself and is listed.
        if _containing(whole, within, write) or not ((meta := metadata(history.value(before))) and meta.controller):
            yield write, (within, "" if within else named[0].prefix or named[0].kind)


def _is_close(clock: RevisionClock, earlier: int, later: int) -> bool:
    times = clock.time_of(earlier), clock.time_of(later)
    if times[0] is None or times[1] is None:
        return later - earlier <= _BURST_REVISIONS
    return times[1] - times[0] <= _BURST_SECONDS


def _finished(history: KeyHistory, group: _Group) -> Deletion:
    keys, at = sorted(set(group.keys)), ("--at", str(group.began - 1))
    missing = [key for key in keys if history.get(key) is None]
    single = name_of(keys[0]) if len(keys) == 1 and not keys[0].startswith(NAMESPACES) else None
    if group.whole:
        newest = next(history.versions(NAMESPACES + group.namespace.encode()))
        options = ("--namespace", group.namespace, *(() if newest.revision <= group.ended else at))
    elif single is not None:
        options = ("--object", str(single), *(() if next(history.versions(keys[0])).revision == group.ended else at))
    elif group.namespace:
        options = ("--namespace", group.namespace, *at)
    else:
        options = ("--prefix", _shared(keys[0], keys[-1]), *at)
    objects = summarize("", "", ((key, Effect.REMOVED) for key in keys))
    reachable = group.began > history.first
    return Deletion(
        group.began, group.ended, group.namespace, group.whole, objects, not missing, options if reachable else ()
    )


def _shared(*keys: bytes) -> str:
    """Return the start that the keys share, as far as it can be typed."""
    shared = bytes(each[0] for each in takewhile(lambda each: len(set(each)) == 1, zip(*keys, strict=False)))
    return "".join(takewhile(lambda each: each.isprintable() and each != "\ufffd", shared.decode("utf-8", "replace")))


def _text(name: bytes) -> str:
    return name.decode("utf-8", "backslashreplace")
