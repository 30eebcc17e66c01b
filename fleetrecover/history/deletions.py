"""The deletions in a history: what was deleted in one go, and all that went because of it."""

from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from dataclasses import KW_ONLY, dataclass, field, replace
from itertools import takewhile

from fleetrecover.etcd.clock import RevisionClock
from fleetrecover.etcd.history import KeyHistory, KeyWrite
from fleetrecover.history.recurrence import find_recurring_removals
from fleetrecover.history.removals import (
    SLOW_TICK,
    Removal,
    find_erased_volume_key,
    list_non_routine_removals,
    terminating_since_revision,
    was_obsolete_when_deleted,
)
from fleetrecover.kubernetes import objects
from fleetrecover.kubernetes.losses import Effect, Losses, classify_key, summarize_losses
from fleetrecover.kubernetes.objects import DEFINITIONS, NAMESPACES, object_name_of

_BURST_SECONDS, _BURST_REVISIONS = 5.0, 20
"""Deletions were asked for in one go if they began this close to each other. Revisions count where there is no clock."""
_OPEN_BURSTS = 16
_PAUSE_SECONDS = 30.0
"""A command that deletes many objects can stall this long between two of them."""


@dataclass(frozen=True)
class Deletion:
    """The `keys` that were deleted together, from revision `began` to `ended`.

    `namespace` is set if all were in one, and `whole` says that it was deleted itself. `exists` means that all of them exist
    again, and `made_again` that some of those are other objects. `blocked`: their namespace or definition is still terminating.
    `undelete` has the options that bring them back; it is empty if the moment before `began` is not in the history.
    `roots` are the keys whose deletion was asked for, and `series` is their pattern if such deletions recur. `outside` counts
    the keys that a filter has left out. `deleted_again` means that all came back, and some were deleted once more.
    `missing` counts the keys that are still absent, if others exist again. The `erased` volumes have lost their data.
    `follows` is the revision of the deletion just before, if one command may have made both.
    """

    began: int
    ended: int
    namespace: str
    whole: bool
    objects: Losses
    exists: bool
    undelete: tuple[str, ...]
    keys: frozenset[bytes] = field(default=frozenset(), repr=False)
    made_again: bool = False
    blocked: bool = False
    _: KW_ONLY
    roots: frozenset[bytes] = field(default=frozenset(), repr=False)
    series: str = ""
    outside: int = 0
    deleted_again: bool = False
    missing: int = 0
    erased: frozenset[bytes] = frozenset()
    follows: int = 0

    @property
    def revision_before(self) -> int:
        """The last revision at which nothing of it had happened. It names the deletion."""
        return self.began - 1

    def affects_namespace(self, namespace: str) -> bool:
        """Return whether it took that namespace, or anything in it."""
        return any(objects.namespace_of(key) == namespace for key in self.keys)

    def has_deleted_version(self, history: KeyHistory, version: KeyWrite) -> bool:
        """Return whether it took this object, and not an earlier or later one of its name."""
        then = history.get(version.key, self.revision_before) if version.key in self.keys else None
        return then is not None and then.created == version.created


@dataclass(frozen=True)
class Scope:
    """The filters of `history`: any of the `namespaces`, the `prefix`, and the revision of `--since`."""

    namespaces: tuple[str, ...] = ()
    prefix: bytes = b""
    since: int = 0

    def matches_key(self, key: bytes) -> bool:
        return key.startswith(self.prefix) and (not self.namespaces or objects.namespace_of(key) in self.namespaces)

    def to_undelete_options(self, keys: Collection[bytes]) -> tuple[str, ...]:
        """Return the filters as options of `undelete`, which refuses a namespace that has none of the keys."""
        words: list[str] = []
        for namespace in self.namespaces:
            if any(objects.namespace_of(key) == namespace for key in keys):
                words += ["--namespace", namespace]
        if self.prefix:
            words += ["--prefix", _common_printable_prefix(self.prefix)]
        return tuple(words)


def deletion_start_revision(history: KeyHistory, write: KeyWrite) -> int:
    """Return the revision at which a deletion began, given its last write.

    Kubernetes first sets `deletionTimestamp` if the object has finalizers or a grace period. Any version from then on would be
    deleted again at once.
    """
    return terminating_since_revision(history, write)


def list_deletions(
    history: KeyHistory, clock: RevisionClock, namespace: str = "", prefix: bytes = b""
) -> list[Deletion]:
    """Return the deletions, newest first, without routine ones.

    `namespace` selects those that touch it, each as a whole. `prefix` narrows each to those keys.
    """
    found = list_deletions_in_scope(history, clock, Scope(prefix=prefix))
    return [each for each in found if not namespace or each.affects_namespace(namespace)]


def list_deletions_in_scope(history: KeyHistory, clock: RevisionClock, scope: Scope) -> list[Deletion]:
    """Return the deletions, newest first and without routine ones, each narrowed to a scope."""
    removed = list_non_routine_removals(history, clock)
    series = find_recurring_removals(history, removed)
    found = []
    previous = None
    for group in _group_removals(clock, removed, series):
        deletion = _build_deletion(history, group, scope, series)
        if deletion is None or deletion.ended < scope.since:
            continue
        if not deletion.series:
            if previous is not None and _may_be_same_delete_command(clock, previous, deletion):
                deletion = replace(deletion, follows=previous.revision_before)
            previous = deletion
        found.append(deletion)
    return found[::-1]


def _may_be_same_delete_command(clock: RevisionClock, earlier: Deletion, later: Deletion) -> bool:
    """Return whether a deletion took the same kind as an earlier one, during it or right after it."""
    if set(map(objects.object_kind_of, earlier.roots)).isdisjoint(map(objects.object_kind_of, later.roots)):
        return False
    ended, began = clock.time_of_revision(earlier.ended), clock.time_of_revision(later.began)
    return (
        ended is not None
        and began is not None
        and began - ended <= _PAUSE_SECONDS
        and earlier.keys.isdisjoint(later.keys)
    )


def _group_removals(
    clock: RevisionClock, all_removals: Sequence[Removal], series: Mapping[Removal, str]
) -> list[list[Removal]]:
    """Join the removals that were asked for in one burst, and add to them those that they caused."""
    groups: list[list[Removal]] = []
    group_at: dict[int, list[Removal]] = {}  # by revision, so that a transaction is never split
    last_created: dict[int, int] = {}  # by revision, when the newest of its keys was created
    for removal in all_removals:
        last_created[removal.began] = max(removal.last.created, last_created.get(removal.began, 0))
    group_of: dict[Removal, list[Removal]] = {}
    bursts: dict[str, list[Removal]] = {}  # by place, the last removal of each burst that may go on
    for removal in all_removals:
        if removal.cause is not None:
            group = group_of[removal.cause]
        else:
            place = series.get(removal) or _burst_grouping_key(removal.key, clock)  # routine work joins no other burst
            going = [each for each in bursts.get(place, ()) if _are_close_in_time(clock, each.began, removal.began)]
            # A key that was created during a burst is no part of it: the moment before that burst does not have it.
            fitting = [each for each in going if last_created[removal.began] < group_of[each][0].began]
            if removal.began in group_at:
                group = group_at[removal.began]
                going = [each for each in going if group_of[each] is not group]
            elif fitting:
                oldest = min(fitting, key=lambda each: group_of[each][0].began)
                group = group_of[oldest]
                going.remove(oldest)
            else:
                group = []
                groups.append(group)
            group_at[removal.began] = group
            bursts[place] = [*going[-_OPEN_BURSTS:], removal]
        group.append(removal)
        group_of[removal] = group
    return groups


def _burst_grouping_key(key: bytes, clock: RevisionClock) -> str:
    """Return the part of the keys within which a burst counts. Without times, too little connects two namespaces."""
    if clock and object_name_of(key):
        return "Kubernetes"
    named = classify_key(key, Effect.REMOVED)
    assert named is not None  # a heartbeat is no removal
    return named[0].prefix or named[0].namespace or named[0].kind


def _are_close_in_time(clock: RevisionClock, earlier: int, later: int) -> bool:
    start, end = clock.time_of_revision(earlier), clock.time_of_revision(later)
    if start is None or end is None:
        return later - earlier <= _BURST_REVISIONS
    one_tick_apart = (clock.last_revision_before(end) or 0) <= earlier
    return end - start <= (SLOW_TICK if one_tick_apart else _BURST_SECONDS)


def _find_lost_versions(history: KeyHistory, group: Sequence[Removal]) -> dict[bytes, KeyWrite]:
    """Return the version from before the accident of each key that should come back."""
    before = group[0].began - 1
    lost = {}
    expired: set[Removal] = set()
    for removal in group:
        write = history.get(removal.key, before) if before >= history.first else removal.last
        if write is None:  # a controller made it meanwhile
            continue
        if removal.cause in expired or was_obsolete_when_deleted(history, write):
            expired.add(removal)
        else:
            lost[removal.key] = write
    return lost


def _build_deletion(
    history: KeyHistory, group: Sequence[Removal], scope: Scope, series: Mapping[Removal, str]
) -> Deletion | None:
    everything = _find_lost_versions(history, group)
    lost = {key: write for key, write in everything.items() if scope.matches_key(key)}
    if not any(each.finished and each.key in lost for each in group):
        return None
    first = group[0]
    namespaces = set(map(objects.namespace_of, lost))
    namespace = namespaces.pop() if len(namespaces) == 1 else ""
    filters = scope.to_undelete_options(lost)
    options = _simple_undelete_options(history, first, sorted(lost), namespace if lost == everything else "")
    covers_filters = filters in ((), options[:2]) or options[:1] == ("--prefix",)  # that prefix is a longer one
    if not options or not covers_filters:
        options = ("--deletion", str(first.began - 1), *filters)
    roots = [each for each in group if each.cause is None]
    patterns = {series.get(each, "") for each in roots}
    states = Counter(_classify_deleted_object(history, write) for write in lost.values())
    absent = states["missing"] + states["deleted again"]
    return Deletion(
        began=first.began,
        ended=max(each.ended for each in group),
        namespace=namespace,
        whole=NAMESPACES + namespace.encode() in lost,
        objects=summarize_losses("", "", ((key, Effect.REMOVED) for key in sorted(lost))),
        exists=not absent,
        undelete=options if first.began > history.first else (),
        keys=frozenset(lost),
        made_again="other" in states,
        blocked=any(not each.finished and each.key.startswith((NAMESPACES, DEFINITIONS)) for each in group),
        roots=frozenset(each.key for each in roots if each.key in lost),
        series=patterns.pop() if len(patterns) == 1 else "",
        outside=len(everything) - len(lost),
        deleted_again="deleted again" in states and "missing" not in states,
        missing=absent if states["back"] or states["other"] else 0,
        erased=frozenset(find_erased_volume_key(history, write) for write in lost.values()) - {b""},
    )


def _classify_deleted_object(history: KeyHistory, write: KeyWrite) -> str:
    """Return whether a deleted object is "back", "missing", "deleted again" after it was back, or there as an "other" one.

    One that follows its owner is "derived".
    """
    then = history.read_value(write)
    if objects.is_derived_by_controller(write.key, then):
        return "derived"
    now = history.get(write.key)
    if now is None or objects.is_terminating(history.read_value(now)):
        return "deleted again" if _was_recreated_identically(history, write) else "missing"
    if now.created > write.revision and history.value_at(write.key, now.created) == then:
        return "back"  # and perhaps edited since
    return "other" if objects.classify_content_change(write.key, then, history.read_value(now)) else "back"


def _was_recreated_identically(history: KeyHistory, write: KeyWrite) -> bool:
    """Return whether a deleted key was later created with exactly this content, as `undelete` does."""
    later = (each for each in history.iter_key_versions(write.key) if each.revision == each.created > write.revision)
    return any(history.read_value(each) == history.read_value(write) for each in later)


def _simple_undelete_options(
    history: KeyHistory, first: Removal, keys: Sequence[bytes], namespace: str
) -> tuple[str, ...]:
    """Return the option that names the namespace, the object or the prefix, if that selects exactly these keys."""
    at: tuple[str, ...] = ("--at", str(first.began - 1))
    if object_name_of(keys[0]) is None:
        prefix = _common_printable_prefix(keys[0], keys[-1])
        then = [each.key for each in history.keys_with_prefix(prefix.encode(), first.began - 1) if not each.lease]
        return ("--prefix", prefix, *at) if then == keys else ()
    newest = next(history.iter_key_versions(first.key))
    if newest.revision <= first.ended and terminating_since_revision(history, newest) == first.began:
        at = ()  # it is the default moment
    if first.key == NAMESPACES + namespace.encode() and first.began < first.ended:  # else it is encrypted
        return ("--namespace", namespace, *at)
    if keys == [first.key] and not first.key.startswith(NAMESPACES):
        return ("--object", str(object_name_of(first.key)), *at)
    return ()


def _common_printable_prefix(*keys: bytes) -> str:
    """Return the start that the keys share, as far as it can be typed."""
    shared = bytes(each[0] for each in takewhile(lambda each: len(set(each)) == 1, zip(*keys, strict=False)))
    return "".join(takewhile(lambda each: each.isprintable() and each != "\ufffd", shared.decode("utf-8", "replace")))
