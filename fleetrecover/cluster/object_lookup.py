"""Find an object in a history by what a kubectl user types, and list its versions."""

from __future__ import annotations

from dataclasses import dataclass, field, replace

from fleetrecover.cluster import _content, objects
from fleetrecover.cluster.losses import REGISTRY
from fleetrecover.cluster.objects import DEFINITIONS, ObjectName
from fleetrecover.errors import Refused, UsageError
from fleetrecover.etcd.history import KeyHistory
from fleetrecover.language import _


def find_object(history: KeyHistory, typed: ObjectName) -> bytes | None:
    """Return the key of the object; None if it never existed. Raises UsageError for an unknown kind, Refused if ambiguous.

    As in kubectl, a namespace is ignored for a kind that has none. Without one, the name must be unique in the cluster.
    """
    kinds = set(objects.COMMON_KINDS)
    named: dict[bytes, ObjectName] = {}
    for key in history.keys_ever(REGISTRY.encode()):
        name = objects.name_of(key)
        if name is None:
            continue
        kinds.add(name.name if key.startswith(DEFINITIONS) else name.kind)
        if name.name == typed.name and (not typed.namespace or name.namespace in ("", typed.namespace)):
            named[key] = name
    meant = {kind for kind in kinds if _is_meant(history, kind, typed)}
    if not meant:
        raise UsageError(
            _("--object {name}: the history knows no kind {kind}", name=typed, kind=typed.kind),
            hint=_("`kubectl api-resources` lists the kinds. Leases and events cannot be brought back"),
        )
    found = [key for key, name in named.items() if name.kind in meant]
    found = [key for key in found if named[key].kind == typed.kind] or found
    if len(found) > 1:
        names = ", ".join(str(named[key]) for key in found)
        raise Refused(_("{name} can mean several objects: {names}", name=typed, names=names))
    return found[0] if found else None


def _is_meant(history: KeyHistory, kind: str, typed: ObjectName) -> bool:
    if replace(typed, kind=kind).is_meant_by(typed):
        return True
    word, __, group = typed.kind.lower().partition(".")
    if group not in ("", kind.partition(".")[2]):
        return False
    for write in history.versions(DEFINITIONS + kind.encode()):
        if not write.deleted:
            return word in objects.other_names(history.value(write))
    return False


@dataclass(frozen=True)
class ObjectVersion:
    """One write of an object. `change` is created, changed, status, terminating or deleted. `size` is in bytes.

    `parts` names what differs from the version before it, also across a deletion.
    """

    revision: int
    change: str
    uid: str
    size: int
    parts: tuple[str, ...] = field(default=(), kw_only=True)


def versions_of(history: KeyHistory, key: bytes) -> list[ObjectVersion]:
    """Return the versions of an object, newest first."""
    found = []
    previous = b""
    for write in reversed(list(history.versions(key))):
        value = history.value(write)
        meta = objects.metadata_or_empty(value)
        parts = _content.changed_parts(objects.kind_of(key), previous, value) if previous and value else ()
        if write.deleted:
            change = "deleted"
        elif meta.terminating:
            change, parts = "terminating", ()
        elif write.version == 1:
            change = "created"
        else:
            is_same = previous and not parts and meta.uid == objects.metadata_or_empty(previous).uid
            change = "status" if is_same else "changed"
        found.append(ObjectVersion(write.revision, change, meta.uid, len(value), parts=parts))
        if change not in ("deleted", "terminating"):
            previous = value
    return found[::-1]
