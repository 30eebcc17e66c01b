"""What replacing one database with another changes, in the terms of Kubernetes. It holds names only, never values."""

from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import KW_ONLY, dataclass, field
from enum import StrEnum

from fleetrecover import bounds
from fleetrecover.cluster.replica import DataLoss
from fleetrecover.language import _

REGISTRY = "/registry/"
OTHER = _("other objects")
"""The kind under which objects are counted once there are `bounds.LOSS_GROUPS` groups."""

_KINDS = {
    "minions": "nodes",
    "controllers": "replicationcontrollers",
    "ingress": "ingresses",
    "services/specs": "services",
    "services/endpoints": "endpoints",
}
"""Kinds whose key prefix differs from their name in kubectl."""
_HEARTBEAT_KINDS = frozenset({"leases", "events", "masterleases", "peerserverleases", "ranges", "health"})
_HEARTBEATS = frozenset(
    {
        ("endpoints", "default", "kubernetes"),
        ("endpointslices", "default", "kubernetes"),
        ("endpoints", "kube-system", "kube-controller-manager"),
        ("endpoints", "kube-system", "kube-scheduler"),
        ("configmaps", "kube-system", "cattle-controllers"),
    }
)
"""The API servers' own addresses, and the locks of controllers that predate leases."""


class Effect(StrEnum):
    """What happens to an object."""

    REMOVED = "removed"
    REVERTED = "reverted"
    """Both databases have the object, in different versions."""
    RESTORED = "restored"
    """Only the database that replaces the other has the object."""


@dataclass(frozen=True, order=True)
class ObjectGroup:
    """Objects of one kind in one namespace, with the same fate.

    `namespace` is empty for cluster-wide kinds. For keys outside /registry, `kind` is "keys" and `prefix` is set instead.
    """

    effect: Effect
    prefix: str
    namespace: str
    kind: str


@dataclass(frozen=True)
class Losses:
    """The objects that differ between the data that is given up (`source`) and the data that replaces it (`target`).

    `counts` covers all of them, `names` the first `bounds.LOSS_NAMES`. `heartbeats` counts those that were left out.
    `problem` says why the full loss is unknown, and `notes` why the list may be inexact. `backed_up` are the hosts
    whose objects never were in the running cluster, and can come back from their backup with `undelete`. `lost_writes`
    counts what their clients did there.
    """

    source: str
    target: str
    counts: Mapping[ObjectGroup, int] = field(default_factory=dict)
    names: Mapping[ObjectGroup, tuple[str, ...]] = field(default_factory=dict)
    heartbeats: int = 0
    notes: tuple[str, ...] = ()
    problem: str = ""
    _: KW_ONLY
    backed_up: tuple[str, ...] = ()
    lost_writes: DataLoss | None = None


def classify_key(key: bytes, effect: Effect) -> tuple[ObjectGroup, str] | None:
    """Return the group and the name of a key, or None for a heartbeat.

    >>> group, name = classify_key(b"/registry/lab.test/widgets/shop/one", Effect.REMOVED)
    >>> group.kind, group.namespace, name
    ('widgets.lab.test', 'shop', 'one')
    """
    text = key[: bounds.KEY_NAME].decode("utf-8", "backslashreplace")
    if text == "compact_rev_key":
        return None
    if not text.startswith(REGISTRY):
        end = text.find("/", 1)
        return ObjectGroup(effect, text[: end + 1] or ("/" if text.startswith("/") else ""), "", "keys"), text
    kind, *rest = text.removeprefix(REGISTRY).split("/")
    if len(rest) > 1 and (kind == "services" or "." in kind):
        second, *rest = rest
        kind = f"{kind}/{second}" if kind == "services" else f"{second}.{kind}"
    kind = _KINDS.get(kind, kind)
    namespace, name = (rest[0], "/".join(rest[1:])) if len(rest) > 1 else ("", "".join(rest))
    if kind in _HEARTBEAT_KINDS or (kind, namespace, name) in _HEARTBEATS:
        return None
    return ObjectGroup(effect, "", namespace, kind), name


def summarize_losses(source: str, target: str, changes: Iterable[tuple[bytes, Effect]]) -> Losses:
    """Group the changed keys. Memory is bounded however many there are."""
    counts = Counter[ObjectGroup]()
    names: dict[ObjectGroup, list[str]] = {}
    heartbeats = named = 0
    for key, effect in changes:
        found = classify_key(key, effect)
        if found is None:
            heartbeats += 1
            continue
        group, name = found
        if group not in counts and len(counts) >= bounds.LOSS_GROUPS:
            counts[ObjectGroup(effect, "", "", OTHER)] += 1
            continue
        counts[group] += 1
        if named < bounds.LOSS_NAMES:
            names.setdefault(group, []).append(name)
            named += 1
    listed = {group: tuple(each) for group, each in names.items()}
    return Losses(source, target, dict(sorted(counts.items())), listed, heartbeats)
