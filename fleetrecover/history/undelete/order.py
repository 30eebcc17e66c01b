"""The order in which objects come back, so that a controller or operator finds what an object needs."""

from collections.abc import Iterator, Mapping, Sequence
from enum import IntEnum, auto

from fleetrecover.etcd.history import KeyHistory, KeyWrite
from fleetrecover.kubernetes import objects
from fleetrecover.kubernetes.objects import CLAIMS, DEFINITIONS, NAMESPACES, VOLUMES, ObjectMetadata
from fleetrecover.shell.history import split_into_txn_batches

_RUNNING = (*objects.WORKLOADS, "replicasets", "pods")


class _Rank(IntEnum):
    DEFINITION = auto()
    VOLUME = auto()
    CLAIM = auto()
    CONFIGURATION = auto()
    WORKLOAD = auto()
    CUSTOM_RESOURCE = auto()


def may_trigger_controllers(key: bytes, meta: ObjectMetadata) -> bool:
    """Return whether a controller would create or delete something if it saw this object without the others."""
    return bool(meta.owners) or key.startswith((CLAIMS, VOLUMES)) or objects.object_kind_of(key) in _RUNNING


def owner_chain(key: bytes, coming: Mapping[bytes, ObjectMetadata], by_uid: Mapping[str, bytes]) -> list[bytes]:
    """Return a key, its owner, that one's owner and so on, as far as they come back too."""
    chain = [key]
    while True:
        owners = [by_uid[uid] for uid in coming[chain[-1]].owners if uid in by_uid]
        if not owners or owners[0] in chain:
            return chain
        chain.append(owners[0])


def order_writes_safely(
    writes: Mapping[bytes, KeyWrite], coming: Mapping[bytes, ObjectMetadata], *, paused: bool
) -> tuple[KeyWrite, ...]:
    by_uid = {meta.uid: key for key, meta in coming.items()}
    ranks = {key: _write_order_rank(writes[key]) for key in coming}

    def sort_key(key: bytes) -> tuple[object, ...]:
        chain = owner_chain(key, coming, by_uid)
        top = chain[-1]
        if paused and ranks[top] == _Rank.CUSTOM_RESOURCE:
            # An operator must find a resource's Secrets and claims, or it makes new ones.
            return ranks[key], writes[top].created, top, len(chain), ranks[key], key
        # The garbage collector deletes a dependent that precedes its owner, also after an interrupted pause.
        return ranks[top], writes[top].created, top, len(chain), ranks[key], key

    return tuple(writes[key] for key in sorted(coming, key=sort_key))


def split_into_transactions(history: KeyHistory, writes: Sequence[KeyWrite]) -> Iterator[Sequence[KeyWrite]]:
    """Cut ordered writes into transactions. An owner stays with the dependents that follow it, if they fit in one."""
    start = 0
    while start < len(writes):
        sizes = ((writes[at].key, writes[at].size) for at in range(start, len(writes)))
        end = start + len(next(split_into_txn_batches(sizes)))
        if end < len(writes):
            for cut in range(end, start, -1):
                if not objects.parse_metadata_or_empty(history.read_value(writes[cut])).owners:
                    end = cut
                    break
        yield writes[start:end]
        start = end


def _write_order_rank(write: KeyWrite) -> _Rank:
    kind = objects.object_kind_of(write.key)
    if write.key.startswith((NAMESPACES, DEFINITIONS)):
        return _Rank.DEFINITION
    if write.key.startswith(VOLUMES):  # it is written with Retain, so it can wait for its claim
        return _Rank.VOLUME
    if write.key.startswith(CLAIMS):
        return _Rank.CLAIM
    if kind in _RUNNING:
        return _Rank.WORKLOAD
    return _Rank.CUSTOM_RESOURCE if "." in kind else _Rank.CONFIGURATION
