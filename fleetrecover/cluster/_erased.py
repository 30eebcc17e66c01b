"""Volumes whose data went with their deletion."""

from __future__ import annotations

from fleetrecover.cluster import objects
from fleetrecover.cluster.objects import CLAIMS, VOLUMES
from fleetrecover.etcd.history import KeyHistory, KeyWrite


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
