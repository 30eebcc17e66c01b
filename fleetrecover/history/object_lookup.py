"""Find an object in a history by what a kubectl user types, and list its versions."""

from dataclasses import KW_ONLY, dataclass, replace

from fleetrecover.errors import Refused, UsageError
from fleetrecover.etcd.history import KeyHistory
from fleetrecover.kubernetes import content, objects
from fleetrecover.kubernetes.losses import REGISTRY
from fleetrecover.kubernetes.objects import DEFINITIONS, ObjectName
from fleetrecover.language import Local, _


def find_object_key(history: KeyHistory, requested_name: ObjectName) -> bytes | None:
    """Return the key of the object; None if it never existed. Raises UsageError for an unknown kind, Refused if ambiguous.

    As in kubectl, a namespace is ignored for a kind that has none. Without one, the name must be unique in the cluster.
    """
    kinds = set(objects.COMMON_KINDS)
    named: dict[bytes, ObjectName] = {}
    for key in history.keys_ever_written(REGISTRY.encode()):
        name = objects.object_name_of(key)
        if name is None:
            continue
        kinds.add(name.name if key.startswith(DEFINITIONS) else name.kind)
        if name.name == requested_name.name and (
            not requested_name.namespace or name.namespace in ("", requested_name.namespace)
        ):
            named[key] = name
    meant = {kind for kind in kinds if _matches_requested_kind(history, kind, requested_name)}
    if not meant:
        raise UsageError(
            _("--object {name}: the history knows no kind {kind}", name=requested_name, kind=requested_name.kind),
            hint=_(
                "`{kubectl}` lists the kinds. Leases and events cannot be brought back",
                kubectl=Local("kubectl api-resources"),
            ),
        )
    found = [key for key, name in named.items() if name.kind in meant]
    found = [key for key in found if named[key].kind == requested_name.kind] or found
    if len(found) > 1:
        names = ", ".join(str(named[key]) for key in found)
        raise Refused(_("{name} can mean several objects: {names}", name=requested_name, names=names))
    return found[0] if found else None


def _matches_requested_kind(history: KeyHistory, kind: str, requested_name: ObjectName) -> bool:
    if replace(requested_name, kind=kind).matches_kubectl_name(requested_name):
        return True
    word, __, group = requested_name.kind.lower().partition(".")
    if group not in ("", kind.partition(".")[2]):
        return False
    for write in history.iter_key_versions(DEFINITIONS + kind.encode()):
        if not write.is_deletion:
            return word in objects.crd_alternative_names(history.read_value(write))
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
    _: KW_ONLY
    parts: tuple[str, ...] = ()


def list_object_versions(history: KeyHistory, key: bytes) -> list[ObjectVersion]:
    """Return the versions of an object, newest first."""
    found = []
    previous = b""
    for write in reversed(list(history.iter_key_versions(key))):
        value = history.read_value(write)
        meta = objects.parse_metadata_or_empty(value)
        parts = content.list_changed_parts(objects.object_kind_of(key), previous, value) if previous and value else ()
        if write.is_deletion:
            change = "deleted"
        elif meta.terminating:
            change, parts = "terminating", ()
        elif write.version == 1:
            change = "created"
        else:
            is_same = previous and not parts and meta.uid == objects.parse_metadata_or_empty(previous).uid
            change = "status" if is_same else "changed"
        found.append(ObjectVersion(write.revision, change, meta.uid, len(value), parts=parts))
        if change not in ("deleted", "terminating"):
            previous = value
    return found[::-1]
