"""A wanted key that holds something else now."""

from __future__ import annotations

import hashlib
from dataclasses import dataclass, field

from fleetrecover.cluster import _content, objects
from fleetrecover.cluster.objects import (
    object_name_of,
)
from fleetrecover.etcd.history import KeyHistory, KeyWrite


@dataclass(frozen=True)
class Conflict:
    """A wanted key that holds something else than `earlier` now. `state` is "made-again" or "overwritten".

    `fingerprint` identifies what it holds. `protected` says why `--replace` leaves it alone, and `steps` what to do instead.
    `parts` names what differs.
    """

    earlier: KeyWrite
    state: str
    fingerprint: bytes = field(default=b"", repr=False)
    protected: str = ""
    steps: tuple[str, ...] = ()
    parts: tuple[str, ...] = field(default=(), kw_only=True)

    @property
    def is_encrypted(self) -> bool:
        """Whether either version of this object cannot be read, so that the earlier one can only be written whole."""
        return self.parts == (_content.OPAQUE,) and object_name_of(self.earlier.key) is not None


def fingerprint_object(key: bytes, value: bytes) -> bytes:
    """Identify an object and its content. An update of its status is no change."""
    meta = objects.parse_metadata_or_empty(value)
    content = sorted(_content.split_content_parts(objects.object_kind_of(key), value).items())
    return f"{meta.uid} {meta.terminating} ".encode() + hashlib.sha256(repr(content).encode()).digest()


def find_conflict(history: KeyHistory, write: KeyWrite, earlier_value: bytes, live_value: bytes) -> Conflict | None:
    """Return how the live object differs from the wanted value `earlier_value`; None if it has that content."""
    key = write.key
    state = objects.classify_content_change(key, earlier_value, live_value)
    if not state:
        return None
    # An encrypted value does not show its uid, but the history shows when its key was created.
    latest = history.get(key)
    if (
        object_name_of(key)
        and objects.parse_object_metadata(earlier_value) is None
        and latest is not None
        and latest.created != write.created
    ):
        state = "overwritten" if history.value_at(key, latest.created) == earlier_value else "made-again"
    return Conflict(
        write,
        state,
        fingerprint_object(key, live_value),
        parts=objects.parts_missing_from_live_object(key, earlier_value, live_value),
    )
