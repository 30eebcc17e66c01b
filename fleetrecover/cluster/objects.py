"""The few fields of a stored Kubernetes object that decide how it can be brought back.

Built-in kinds are `k8s\\0` and a runtime.Unknown {2 raw}, in which field 1 is ObjectMeta {5 uid, 9 deletion timestamp,
13 owner references {4 uid, 6 controller}} and field 2 the spec (the generated.proto files of k8s.io/api and apimachinery).
Custom resources are JSON. An encrypted value is `k8s:enc:PROVIDER:VERSION:KEY:` and cannot be read.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass

from fleetrecover.cluster.losses import REGISTRY, Effect, classify
from fleetrecover.errors import FormatError
from fleetrecover.etcd import protobuf

NAMESPACES = b"/registry/namespaces/"
DEFINITIONS = b"/registry/apiextensions.k8s.io/customresourcedefinitions/"
SERVICES = b"/registry/services/specs/"
VOLUMES = b"/registry/persistentvolumes/"
_MAGIC = b"k8s\0"
_SHORT_NAMES = {
    "cm": "configmaps",
    "cj": "cronjobs",
    "ds": "daemonsets",
    "deploy": "deployments",
    "ing": "ingresses",
    "ns": "namespaces",
    "po": "pods",
    "pv": "persistentvolumes",
    "pvc": "persistentvolumeclaims",
    "rs": "replicasets",
    "sa": "serviceaccounts",
    "sts": "statefulsets",
    "svc": "services",
    "no": "nodes",
    "crd": "customresourcedefinitions",
    "hpa": "horizontalpodautoscalers",
    "netpol": "networkpolicies",
    "pdb": "poddisruptionbudgets",
    "sc": "storageclasses",
}


@dataclass(frozen=True)
class ObjectName:
    """An object as kubectl names it. `kind` is the plural, followed by the group for a custom resource."""

    kind: str
    namespace: str
    name: str

    def __str__(self) -> str:
        return "/".join(filter(None, (self.kind, self.namespace, self.name)))

    def is_meant_by(self, typed: ObjectName) -> bool:
        """Return whether `typed` names this object, with its kind in singular, plural or short form.

        >>> policy = ObjectName("networkpolicies", "shop", "web")
        >>> [policy.is_meant_by(ObjectName(kind, "shop", "web")) for kind in ("NetworkPolicy", "netpol", "pod")]
        [True, True, False]
        """
        (word, __, group), (plural, __, own_group) = typed.kind.lower().partition("."), self.kind.partition(".")
        forms = (_SHORT_NAMES.get(word), word, f"{word}s", f"{word}es", f"{word[:-1]}ies")
        same_group = group == own_group or not (group and own_group)
        return (self.namespace, self.name) == (typed.namespace, typed.name) and plural in forms and same_group


def name_of(key: bytes) -> ObjectName | None:
    """Return the object that a key stores; None for a heartbeat and for a key that is not Kubernetes'."""
    found = classify(key, Effect.RESTORED) if key.startswith(REGISTRY.encode()) else None
    return None if found is None else ObjectName(found[0].kind, found[0].namespace, found[1])


@dataclass(frozen=True)
class ObjectMetadata:
    """An object's uid, whether its deletion has begun, its owners' uids, and the one among them that controls it."""

    uid: str = ""
    terminating: bool = False
    owners: tuple[str, ...] = ()
    controller: str = ""


def metadata(value: bytes) -> ObjectMetadata | None:
    """Read a value's metadata; None if it is encrypted or no Kubernetes object."""
    with suppress(FormatError, ValueError, LookupError, TypeError, AttributeError, RecursionError):
        if value.startswith(_MAGIC):
            parts = list(protobuf.fields(next(_nested(value[len(_MAGIC) :], 2, 1), b"")))
            references = (
                {each.number: each for each in protobuf.fields(one.data)} for one in parts if one.number == 13
            )
            owners = {protobuf.content(each, 4).decode(): protobuf.number(each, 6) for each in references}
            uid, terminating = (next((each.data for each in parts if each.number == which), b"") for which in (5, 9))
            own, ended = uid.decode(), bool(terminating)
        else:
            found = json.loads(value)["metadata"]
            owners = {str(each["uid"]): each.get("controller") for each in found.get("ownerReferences") or ()}
            own, ended = str(found.get("uid", "")), bool(found.get("deletionTimestamp"))
        return ObjectMetadata(own, ended, tuple(owners), next((uid for uid, leads in owners.items() if leads), ""))
    return None


def is_terminating(value: bytes) -> bool:
    """Return whether the value shows that the object's deletion has begun."""
    return (metadata(value) or ObjectMetadata()).terminating


def _nested(data: bytes, *path: int) -> Iterator[bytes]:
    """Yield every field at a path of field numbers. A number is given in decimal digits."""
    for each in protobuf.fields(data):
        if each.number == path[0]:
            yield from _nested(each.data, *path[1:]) if path[1:] else [each.data or str(each.value or "").encode()]


def _spec(value: bytes, *path: int) -> list[str]:
    """Return the non-empty values at a path in a built-in object's spec."""
    with suppress(FormatError):
        found = _nested(value[len(_MAGIC) :], 2, 2, *path) if value.startswith(_MAGIC) else ()
        return [each.decode("utf-8", "replace") for each in found if each]
    return []


def node_ports(service: bytes) -> set[str]:
    """Return a service's node ports: ServiceSpec {1 ports {5 node port}, 12 health check node port}."""
    return {*_spec(service, 1, 5), *_spec(service, 12)}


def cluster_ips(service: bytes) -> set[str]:
    """Return a service's addresses: ServiceSpec {3 cluster IP, 18 cluster IPs}."""
    return {*_spec(service, 3), *_spec(service, 18)} - {"None"}


def is_load_balancer(service: bytes) -> bool:
    """Return whether a service has an external load balancer: ServiceSpec {4 type}."""
    return _spec(service, 4) == ["LoadBalancer"]


def volume_of(claim: bytes) -> str:
    """Return the volume that a claim is bound to: PersistentVolumeClaimSpec {3 volume name}."""
    return "".join(_spec(claim, 3))


def loses_its_data(volume: bytes) -> bool:
    """Return whether a volume's data goes with its claim: PersistentVolumeSpec {5 reclaim policy}."""
    return _spec(volume, 5) in (["Delete"], ["Recycle"])
