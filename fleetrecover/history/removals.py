"""The removal of each single key in a history: when it began, which other removal caused it, and whether it is routine."""

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import chain, islice

from fleetrecover import bounds
from fleetrecover.etcd.clock import RevisionClock
from fleetrecover.etcd.history import KeyHistory, KeyWrite
from fleetrecover.history import helm
from fleetrecover.kubernetes import objects
from fleetrecover.kubernetes.losses import REGISTRY, Effect, classify_key
from fleetrecover.kubernetes.objects import (
    CLAIMS,
    DEFINITIONS,
    ENDPOINTS,
    JOBS,
    NAMESPACES,
    PODS,
    SECRETS,
    SERVICES,
    VOLUMES,
    object_name_of,
)

HOLDERS = (NAMESPACES, DEFINITIONS, CLAIMS, VOLUMES)
"""The kinds that hold data or other objects."""
_IRREPLACEABLE = (CLAIMS, SECRETS)
"""A controller can make a new claim or key, but not the old one."""

ROUTINE_KINDS = frozenset({"ipaddresses", "certificatesigningrequests", "volumeattachments", "csinodes"})
"""Kinds that Kubernetes creates and deletes by itself, without an owner that shows it."""
SLOW_TICK = 15.0
"""Seconds by which one renewal can advance the clock: a kubelet renews its Lease every 10."""


@dataclass(eq=False)
class Removal:
    """A key that went from revision `began` to `ended`. `last` is its last version. An unfinished one is still terminating."""

    last: KeyWrite
    began: int
    ended: int
    finished: bool = True
    cause: Removal | None = None

    @property
    def key(self) -> bytes:
        return self.last.key

    @property
    def root_cause(self) -> Removal:
        """The removal that someone asked for, and that led to this one."""
        found = self
        while found.cause is not None:
            found = found.cause
        return found


def terminating_since_revision(history: KeyHistory, write: KeyWrite) -> int:
    """Return the revision since which an object has had a `deletionTimestamp`, or else that of this write."""
    began = write.revision
    for earlier in history.iter_key_versions(write.key, write.revision - 1):
        if not objects.is_terminating(history.read_value(earlier)):
            break
        began = earlier.revision
    return began


def list_unfinished_removals(history: KeyHistory) -> Iterator[Removal]:
    """Yield the unfinished removals: all of HOLDERS, and the others that were written to within the history."""
    for write in history.keys_with_prefix(REGISTRY.encode()):
        was_updated = write.version > 1 and write.revision > history.first
        if (was_updated or write.key.startswith(HOLDERS)) and objects.is_terminating(history.read_value(write)):
            yield Removal(write, terminating_since_revision(history, write), history.last, finished=False)


def was_volume_erased(history: KeyHistory, key: bytes, claim_uid: str) -> bool:
    """Return whether a volume ever went after this claim under the policy Delete. `undelete` does not change the answer."""
    for end in history.iter_key_versions(key):
        final = history.value_at(key, end.revision - 1) if end.is_deletion else b""
        if claim_uid and objects.bound_claim_uid(final) == claim_uid and objects.is_erased_with_claim(final):
            claim = history.value_at(objects.bound_claim_key(final), end.revision - 1)
            if not claim or objects.parse_metadata_or_empty(claim).uid not in (claim_uid, ""):
                return True
    return False


def find_erased_volume_key(history: KeyHistory, write: KeyWrite) -> bytes:
    """Return the key of the volume of this version of a claim or volume, if that was erased; else empty."""
    if not write.key.startswith((CLAIMS, VOLUMES)):
        return b""
    value = history.read_value(write)
    if write.key.startswith(CLAIMS):
        key, claim_uid = VOLUMES + objects.bound_volume_name(value).encode(), objects.parse_metadata_or_empty(value).uid
    else:
        key, claim_uid = write.key, objects.bound_claim_uid(value)
    return key if was_volume_erased(history, key, claim_uid) else b""


def is_heartbeat_key(key: bytes) -> bool:
    """Return whether a key is Kubernetes' own, and no object that a user would miss."""
    return key.startswith(REGISTRY.encode()) and object_name_of(key) is None


def was_obsolete_when_deleted(history: KeyHistory, write: KeyWrite) -> bool:
    """Return whether this version of an object had served its purpose when it was deleted, and so must stay away."""
    if not (helm.is_release_record(write.key) or write.key.startswith((JOBS, PODS))):
        return False
    end = history.next_deletion(write)
    if helm.is_release_record(write.key):
        return helm.is_pending_record(history, write) or (end is not None and helm.was_record_pruned(history, end))
    then = history.read_value(write)
    if objects.has_pod_or_job_finished(write.key, then):
        return write.key.startswith(JOBS) and objects.has_ttl(then)  # Kubernetes would delete it again
    if end is None:
        return False
    # It would run a second time. A pod that was stopped by its deletion ends too, so only earlier versions count.
    return objects.has_pod_or_job_finished(
        write.key, history.value_at(write.key, terminating_since_revision(history, end) - 1)
    )


def list_non_routine_removals(history: KeyHistory, clock: RevisionClock) -> list[Removal]:
    """Return the removals in the order in which they began, without routine ones."""
    # One more than `undelete` takes, so that it refuses a deletion that is cut short here.
    found = list(islice(_list_finished_removals(history, clock), bounds.DELETED_KEYS + 1))
    found += list_unfinished_removals(history)
    found.sort(key=lambda each: (each.began, each.last.created))
    direct = _find_direct_etcd_deletions(found)
    causes = _Causes(history)
    for removal in found:
        removal.cause = (
            causes.find_simultaneous_owner_removal(removal) if removal in direct else causes.find_cause(removal)
        )
        causes.add(removal)  # afterwards, so that causes cannot form a cycle
    routine: set[Removal] = set()
    for removal in found:
        if removal in direct:
            continue
        if removal.cause is None:
            if _had_served_its_purpose(history, removal) or _was_replaced_by_controller(history, removal):
                routine.add(removal)
        elif removal.cause in routine:
            if _is_irreplaceable_loss(history, removal):
                removal.cause = None  # it begins a deletion of its own
            else:
                routine.add(removal)
    return [each for each in found if each not in routine]


def _find_direct_etcd_deletions(found: Sequence[Removal]) -> set[Removal]:
    """Return the removals that share a revision, as after `etcdctl del --prefix`.

    Kubernetes deletes one key per revision, so these are neither its routine work nor the result of an earlier removal.
    """
    sudden = [each for each in found if each.began == each.ended]
    counts = Counter(each.ended for each in sudden)
    # The API server makes a Service's IPAddress by itself, and deletes one that it sees before the Service.
    return {each for each in sudden if counts[each.ended] > 1 and objects.object_kind_of(each.key) != "ipaddresses"}


def _list_finished_removals(history: KeyHistory, clock: RevisionClock) -> Iterator[Removal]:
    for end in chain(helm.find_uninstalls_with_history(history), history.iter_deletions()):
        if classify_key(end.key, Effect.REMOVED) is None:  # a heartbeat
            continue
        last = history.get(end.key, end.revision - 1)
        if last is None or last.lease:
            continue
        began = terminating_since_revision(history, end)
        if helm.is_release_record(end.key):
            began = min(began, helm.uninstall_start_revision(history, clock, end))
        yield Removal(last, began, end.revision)


def _version_before_removal(history: KeyHistory, removal: Removal) -> KeyWrite:
    return history.get(removal.key, removal.began - 1) or removal.last


def _had_served_its_purpose(history: KeyHistory, removal: Removal) -> bool:
    """Return whether an object had served its purpose, so that nothing is lost with it."""
    key, before = removal.key, _version_before_removal(history, removal)
    value = history.read_value(before)
    if objects.object_kind_of(key) in ROUTINE_KINDS or was_obsolete_when_deleted(history, before):
        return True
    if not objects.has_pod_or_job_finished(key, value):
        return False
    is_hook = "helm.sh/hook" in objects.labels_and_annotations(value)
    return key.startswith(PODS) or is_hook or bool(objects.parse_metadata_or_empty(value).controller)


def _was_replaced_by_controller(history: KeyHistory, removal: Removal) -> bool:
    """Return whether an object's controller has made an equivalent one. Kubernetes always does for what it derives."""
    key, then = removal.key, history.read_value(_version_before_removal(history, removal))
    if objects.is_derived_by_controller(key, then):
        return True
    meta = objects.parse_metadata_or_empty(then)
    if not meta.controller or key.startswith(CLAIMS):
        return False
    later = [each for each in history.iter_key_versions(key) if each.revision > removal.ended and not each.is_deletion]
    if not later:
        return False
    successor = history.read_value(later[-1])
    # `undelete` wrote it, and may have to resume this row.
    if objects.parse_metadata_or_empty(successor).uid == meta.uid:
        return False
    return not key.startswith(SECRETS) or objects.content_digest(key, successor) == objects.content_digest(key, then)


def _is_irreplaceable_loss(history: KeyHistory, removal: Removal) -> bool:
    """Return whether an object is missed although the removal that caused its own is routine."""
    if not removal.key.startswith(_IRREPLACEABLE):
        return False
    return not _had_served_its_purpose(history, removal.root_cause) and not _was_replaced_by_controller(
        history, removal
    )


class _Causes:
    """The latest removal so far of each key and each uid."""

    def __init__(self, history: KeyHistory) -> None:
        self.history = history
        self.by_key: dict[bytes, Removal] = {}
        self.by_uid: dict[str, Removal] = {}

    def add(self, removal: Removal) -> None:
        self.by_key[removal.key] = removal
        if uid := objects.parse_metadata_or_empty(self.history.read_value(removal.last)).uid:
            self.by_uid[uid] = removal

    def find_cause(self, removal: Removal) -> Removal | None:
        value = self.history.read_value(removal.last)
        return self._find_owner_removal(removal, value) or self._find_enclosing_removal(removal, value)

    def find_simultaneous_owner_removal(self, removal: Removal) -> Removal | None:
        owner = self._find_owner_removal(removal, self.history.read_value(removal.last))
        return owner if owner is not None and owner.began == removal.began else None

    def _find_owner_removal(self, removal: Removal, value: bytes) -> Removal | None:
        """Return the removal of the owner, service or claim that this object followed."""
        if removal.key.startswith(ENDPOINTS):
            service = SERVICES + removal.key.removeprefix(ENDPOINTS)
            return None if self.history.get(service, removal.began) else self.by_key.get(service)
        uids = objects.parse_metadata_or_empty(value).owners
        if removal.key.startswith(VOLUMES) and objects.is_erased_with_claim(value):
            uids += (objects.bound_claim_uid(value),)
        gone = []
        for uid in self.by_uid.keys() & uids:
            owner = self.by_uid[uid]
            now = objects.parse_metadata_or_empty(self.history.value_at(owner.key, removal.began))
            if now.uid != uid or now.terminating:  # else it had been brought back
                gone.append(owner)
        # The garbage collector waits for the last owner.
        return max(gone, key=lambda each: each.began, default=None)

    def _find_enclosing_removal(self, removal: Removal, value: bytes) -> Removal | None:
        """Return the removal of the namespace, definition or Helm release during which this object went."""
        keys = objects.namespace_and_crd_keys(removal.key)
        if record := helm.newest_release_record(self.history, removal.key, value, removal.began):
            keys.append(record.key)
        for key in keys:
            container = self.by_key.get(key)
            if container is not None and removal.began <= container.ended:
                return container
        return None
