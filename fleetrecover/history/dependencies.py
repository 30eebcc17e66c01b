"""What an object needs when it comes back: a workload's claims, Secrets and ConfigMaps, a volume's claim, and its owner."""

from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass

from fleetrecover.etcd.history import KeyHistory, KeyWrite
from fleetrecover.history.removals import was_obsolete_when_deleted
from fleetrecover.kubernetes import objects
from fleetrecover.kubernetes.losses import REGISTRY
from fleetrecover.kubernetes.objects import CLAIMS, VOLUMES, ObjectMetadata


@dataclass(frozen=True)
class Dependency:
    """The object at the key `dependent` needs another. `needed` is that one's last version before its deletion began."""

    dependent: bytes
    needed: KeyWrite
    is_owner: bool = False


def last_non_terminating_version(history: KeyHistory, key: bytes, uid: str = "") -> KeyWrite | None:
    """Return an object's last version that is not terminating; None if the history has none. `uid` picks the object."""
    for write in history.iter_key_versions(key):
        meta = objects.parse_metadata_or_empty(history.read_value(write))
        # An encrypted version does not show its uid.
        if not write.is_deletion and not meta.terminating and (not uid or meta.uid in (uid, "")):
            return write
    return None


def find_owner_keys(history: KeyHistory, metas: Collection[ObjectMetadata]) -> dict[str, bytes]:
    """Return the key of each of these objects' owners by its uid, as far as the history shows it."""
    uids = {uid for meta in metas for uid in meta.owners}
    names = {name for meta in metas for name in meta.owner_names}
    found: dict[str, bytes] = {}
    if not uids:
        return found
    for key in history.keys_ever_written(REGISTRY.encode()):
        if key.rpartition(b"/")[2].decode(errors="replace") not in names:
            continue
        for write in history.iter_key_versions(key):
            uid = objects.parse_metadata_or_empty(history.read_value(write)).uid
            if uid in uids:
                found[uid] = key
    return found


def find_object_dependencies(history: KeyHistory, versions: Sequence[tuple[KeyWrite, int]]) -> list[Dependency]:
    """Return what these versions need, each given with its moment, as far as the history has it."""
    versions = [(write, moment) for write, moment in versions if write.key.startswith(REGISTRY.encode())]
    metas = [objects.parse_metadata_or_empty(history.read_value(write)) for write, __ in versions]
    owners = find_owner_keys(history, metas)
    latest = {uid: last_non_terminating_version(history, key, uid) for uid, key in owners.items()}
    found = []
    for (write, moment), meta in zip(versions, metas, strict=True):
        for owner in filter(None, map(latest.get, meta.owners)):
            # What belonged to one pod or to a finished Job has no use without it, and neither should run again.
            if not objects.is_replaced_by_controller(
                owner.key, history.read_value(owner)
            ) and not was_obsolete_when_deleted(history, owner):
                found.append(Dependency(write.key, owner, is_owner=True))
        for needed in filter(None, _find_referenced_objects(history, write, moment)):
            found.append(Dependency(write.key, needed))
    return list(dict.fromkeys(found))


def _find_referenced_objects(history: KeyHistory, write: KeyWrite, moment: int) -> Iterator[KeyWrite | None]:
    key, value = write.key, history.read_value(write)
    if key.startswith(VOLUMES):
        yield last_non_terminating_version(history, objects.bound_claim_key(value), objects.bound_claim_uid(value))
    elif key.startswith(CLAIMS):
        yield last_volume_version_if_retained(history, VOLUMES + objects.bound_volume_name(value).encode())
    # An old ReplicaSet names ConfigMaps that were pruned since. A controller's own template is the one that counts.
    elif not (objects.object_kind_of(key) == "replicasets" and objects.is_derived_by_controller(key, value)):
        if objects.has_pod_or_job_finished(key, value):
            return
        for other in (*objects.keys_referenced_by_workload(key, value), *_stateful_set_claim_keys(history, key, value)):
            yield last_non_terminating_version(
                history, other, objects.parse_metadata_or_empty(history.value_at(other, moment)).uid
            )


def last_volume_version_if_retained(history: KeyHistory, key: bytes) -> KeyWrite | None:
    """Return a volume's last version, unless its data went with it."""
    final = next((each for each in history.iter_key_versions(key) if not each.is_deletion), None)
    if (
        final is None
        or not objects.has_readable_spec(history.read_value(final))
        or objects.is_erased_with_claim(history.read_value(final))
    ):
        return None
    return last_non_terminating_version(history, key)


def _stateful_set_claim_keys(history: KeyHistory, key: bytes, value: bytes) -> Iterator[bytes]:
    """Yield the claims of a StatefulSet's pods. Its controller would make a new, empty one for each that is missing."""
    name = objects.object_name_of(key)
    if name is None or name.kind != "statefulsets":
        return
    ordinals = objects.pod_ordinals(value)
    for template in objects.claim_template_names(value):
        prefix = CLAIMS + f"{name.namespace}/{template}-{name.name}-".encode()
        for claim in history.keys_ever_written(prefix):
            number = claim.removeprefix(prefix)
            # One that was scaled to 0 will need them all.
            if number.isdigit() and (not ordinals or int(number) in ordinals):
                yield claim
