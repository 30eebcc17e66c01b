"""The few fields of a stored Kubernetes object that decide how it can be brought back."""

import hashlib
import json
import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field

from fleetrecover.errors import FormatError
from fleetrecover.etcd import protobuf
from fleetrecover.kubernetes import content
from fleetrecover.kubernetes.encoding import (
    MAGIC,
    MALFORMED,
    METADATA,
    SPEC,
    STATUS,
    object_fields_at,
    parse_metadata_document,
    replace_object_fields,
)
from fleetrecover.kubernetes.live_fields import preserve_live_values
from fleetrecover.kubernetes.losses import REGISTRY, Effect, classify_key

NAMESPACES = b"/registry/namespaces/"
DEFINITIONS = b"/registry/apiextensions.k8s.io/customresourcedefinitions/"
SERVICES = b"/registry/services/specs/"
VOLUMES = b"/registry/persistentvolumes/"
CLAIMS = b"/registry/persistentvolumeclaims/"
SECRETS = b"/registry/secrets/"
CONFIG_MAPS = b"/registry/configmaps/"
PODS = b"/registry/pods/"
JOBS = b"/registry/jobs/"
ENDPOINTS = b"/registry/services/endpoints/"
NODE_PORTS = b"/registry/ranges/servicenodeports"
WORKLOADS = ("statefulsets", "deployments", "daemonsets", "cronjobs", "jobs", "replicationcontrollers")
DERIVED = ("replicasets", "controllerrevisions", "pods", "endpointslices", "endpoints")
"""Kinds that Kubernetes makes from workloads and services."""
_API_SERVICES = b"/registry/apiregistration.k8s.io/apiservices/"
_AUTOMANAGED = "kube-aggregator.kubernetes.io/automanaged"
_OWN_SERVICE = SERVICES + b"default/kubernetes"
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
    "crds": "customresourcedefinitions",
    "csr": "certificatesigningrequests",
    "ep": "endpoints",
    "limits": "limitranges",
    "pc": "priorityclasses",
    "quota": "resourcequotas",
    "rc": "replicationcontrollers",
}


"""The short names that kubectl has for kinds."""
COMMON_KINDS = frozenset({*_SHORT_NAMES.values(), *WORKLOADS, *DERIVED, "secrets", "roles", "rolebindings"})

_SUBSETS = 2
_RANGE, _BITMAP = 2, 3
"""The fields of RangeAllocation."""
_RECLAIM_POLICY = 5
_POD_SPECS = {
    "pods": (),
    "daemonsets": (2, 2),
    "jobs": (6, 2),
    "cronjobs": (5, 2, 6, 2),
    **dict.fromkeys(("deployments", "statefulsets", "replicasets", "replicationcontrollers"), (3, 2)),
}
"""The path from each workload's spec to its PodSpec."""
_POD_REFERENCES = (
    (CLAIMS, (1, 2, 10, 1)),  # volumes
    (SECRETS, (1, 2, 6, 1)),
    (CONFIG_MAPS, (1, 2, 19, 1, 1)),
    (SECRETS, (1, 2, 26, 1, 1, 1, 1)),  # projected volumes
    (CONFIG_MAPS, (1, 2, 26, 1, 3, 1, 1)),
    (SECRETS, (15, 1)),  # imagePullSecrets
    *((SECRETS, (containers, 7, 3, 4, 1, 1)) for containers in (2, 20)),  # env, also of init containers
    *((CONFIG_MAPS, (containers, 7, 3, 3, 1, 1)) for containers in (2, 20)),
    *((SECRETS, (containers, 19, 3, 1, 1)) for containers in (2, 20)),  # envFrom
    *((CONFIG_MAPS, (containers, 19, 2, 1, 1)) for containers in (2, 20)),
)
"""The paths in a PodSpec that name another object."""
_ACCESS_KINDS = ("roles", "rolebindings", "roletemplates", "roletemplatebindings", "tokens")
"""The endings of the kinds that grant access, in Kubernetes and in Rancher."""
_TOKEN_TYPES = (b"kubernetes.io/service-account-token", b"bootstrap.kubernetes.io/token")


@dataclass(frozen=True)
class ObjectName:
    """An object as kubectl names it. `kind` is the plural, followed by the group for a custom resource."""

    kind: str
    namespace: str
    name: str

    def __str__(self) -> str:
        return "/".join(filter(None, (self.kind, self.namespace, self.name)))

    def matches_kubectl_name(self, requested_name: ObjectName) -> bool:
        """Return whether `requested_name` names this object, with its kind in singular, plural or short form.

        >>> policy = ObjectName("networkpolicies", "shop", "web")
        >>> [policy.matches_kubectl_name(ObjectName(kind, "shop", "web")) for kind in ("NetworkPolicy", "netpol", "pod")]
        [True, True, False]
        """
        (word, __, group), (plural, __, own_group) = (
            requested_name.kind.lower().partition("."),
            self.kind.partition("."),
        )
        forms = (_SHORT_NAMES.get(word), word, f"{word}s", f"{word}es", f"{word[:-1]}ies")
        same_group = group == own_group or not (group and own_group)
        return (
            (self.namespace, self.name) == (requested_name.namespace, requested_name.name)
            and plural in forms
            and same_group
        )


def object_name_of(key: bytes) -> ObjectName | None:
    """Return the object that a key stores; None for a heartbeat and for a key that is not Kubernetes'."""
    found = classify_key(key, Effect.RESTORED) if key.startswith(REGISTRY.encode()) else None
    return None if found is None else ObjectName(found[0].kind, found[0].namespace, found[1])


def object_kind_of(key: bytes) -> str:
    """Return the kind of a key's object; empty where `object_name_of` has none."""
    name = object_name_of(key)
    return name.kind if name else ""


def kubectl_short_name(kind: str) -> str:
    """Return a kind as `--object` also takes it: kubectl's short name, or the plural without its group."""
    plural = kind.partition(".")[0]
    return next((short for short, each in _SHORT_NAMES.items() if each == plural), plural)


def namespace_of(key: bytes) -> str:
    """Return the namespace that a key's object is in, or is itself; else empty."""
    name = object_name_of(key)
    if name is None:
        return ""
    return name.name if key.startswith(NAMESPACES) else name.namespace


def namespace_and_crd_keys(key: bytes) -> list[bytes]:
    """Return the keys of the namespace and the definition that an object needs, and goes with."""
    name = object_name_of(key)
    keys = []
    if name and name.namespace:
        keys.append(NAMESPACES + name.namespace.encode())
    if name and "." in name.kind:
        keys.append(DEFINITIONS + name.kind.encode())
    return keys


def crd_key_of(key: bytes) -> bytes:
    """Return the key that the definition of a custom resource has; empty for a kind that can have none."""
    kind = object_kind_of(key)
    return DEFINITIONS + kind.encode() if "." in kind else b""


@dataclass(frozen=True)
class ObjectMetadata:
    """An object's uid, whether its deletion has begun, its owners' uids, and the one among them that controls it."""

    uid: str = ""
    terminating: bool = False
    owners: tuple[str, ...] = ()
    controller: str = ""
    owner_names: tuple[str, ...] = field(default=(), compare=False)
    finalizers: tuple[str, ...] = field(default=(), compare=False)


def parse_object_metadata(value: bytes) -> ObjectMetadata | None:
    """Read a value's metadata; None if it is encrypted or no Kubernetes object."""
    try:
        found = parse_metadata_document(value)
        owners = found.get("ownerReferences") or ()
        return ObjectMetadata(
            uid=str(found.get("uid", "")),
            terminating=bool(found.get("deletionTimestamp")),
            owners=tuple(str(each["uid"]) for each in owners),
            controller=next((str(each["uid"]) for each in owners if each.get("controller")), ""),
            owner_names=tuple(str(each.get("name", "")) for each in owners),
            finalizers=tuple(map(str, found.get("finalizers") or ())),
        )
    except MALFORMED:
        return None


def parse_metadata_or_empty(value: bytes) -> ObjectMetadata:
    """Read a value's metadata, which is empty if it cannot be read."""
    return parse_object_metadata(value) or ObjectMetadata()


def labels_and_annotations(value: bytes) -> Mapping[str, str]:
    """Return both in one mapping. An annotation can hold a copy of a Secret, so they must never be printed."""
    try:
        found = parse_metadata_document(value)
        return {**(found.get("annotations") or {}), **(found.get("labels") or {})}
    except MALFORMED:
        return {}


def content_digest(key: bytes, value: bytes) -> bytes:
    """Hash what a user sets in an object, without its identity and status. Any other value is hashed whole."""
    kind = object_kind_of(key)
    if not kind or parse_object_metadata(value) is None:
        return hashlib.sha256(value).digest()
    parts: list[object] = [
        sorted(each for each in labels_and_annotations(value).items() if not each[0].startswith(content.BOOKKEEPING))
    ]
    if value.startswith(MAGIC):
        skipped = (METADATA, STATUS) if kind in content.WITH_STATUS else (METADATA,)
        try:
            body = protobuf.iter_fields(b"".join(object_fields_at(value)))
            parts += [(each.number, each.value, each.data) for each in body if each.number not in skipped]
        except FormatError:
            parts.append(value)
    else:
        parts.append(json.dumps(json.loads(value) | {"metadata": None, "status": None}, sort_keys=True))
    return hashlib.sha256(repr(parts).encode()).digest()


def is_managed_by_api_server(key: bytes, value: bytes) -> bool:
    """Return whether the API server itself creates this object: its own Service, or the APIService of a local group."""
    if key.startswith(_API_SERVICES):
        return _AUTOMANAGED in labels_and_annotations(value)
    return key == _OWN_SERVICE


def is_built_in_api_service(value: bytes) -> bool:
    """Return whether this is the APIService of a built-in group. A running API server neither creates nor deletes it."""
    return labels_and_annotations(value).get(_AUTOMANAGED) == "onstart"


def is_derived_by_controller(key: bytes, value: bytes) -> bool:
    """Return whether Kubernetes keeps this object in line with a workload, a service or a definition."""
    if is_managed_by_api_server(key, value):
        return True
    if key.startswith(ENDPOINTS):  # they have no owner, and those of a service without a selector are written by hand
        managed = any(name.startswith("endpoints.kubernetes.io/") for name in labels_and_annotations(value))
        return managed or not object_fields_at(value, _SUBSETS)
    return object_kind_of(key) in DERIVED and bool(parse_metadata_or_empty(value).controller)


def is_replaced_by_controller(key: bytes, value: bytes) -> bool:
    """Return whether a controller replaces this object without any loss. A ReplicaSet is a rollout's history."""
    return object_kind_of(key) in ("pods", "endpointslices", "endpoints") and is_derived_by_controller(key, value)


def classify_content_change(key: bytes, then: bytes, now: bytes) -> str:
    """Return "made-again" or "overwritten" if the object that a key has now lacks the earlier content; else empty."""
    if (
        then == now
        or is_derived_by_controller(key, then)
        or object_kind_of(key) == "ipaddresses"
        or not parts_missing_from_live_object(key, then, now)
    ):
        return ""
    return "overwritten" if parse_metadata_or_empty(then).uid == parse_metadata_or_empty(now).uid else "made-again"


def parts_missing_from_live_object(key: bytes, then: bytes, now: bytes) -> tuple[str, ...]:
    """Return the parts of an earlier version that the live object does not have."""
    if key.startswith(VOLUMES) and is_erased_with_claim(then) and not is_erased_with_claim(now):
        then = with_retain_policy(then)  # as `undelete` writes it, and as `history` advises
    kind = object_kind_of(key)
    found = content.list_changed_parts(kind, preserve_live_values(kind, then, now).value, now)
    # A new claim can name the old volume, but that volume waits for the old claim's uid.
    is_unbound = key.startswith(CLAIMS) and status_phase_of(then) == "Bound" and status_phase_of(now) != "Bound"
    if not found and is_unbound and parse_metadata_or_empty(then).uid != parse_metadata_or_empty(now).uid:
        return ("binding",)
    return found


def is_terminating(value: bytes) -> bool:
    """Return whether the value shows that the object's deletion has begun."""
    return parse_metadata_or_empty(value).terminating


def _spec_values_at(value: bytes, *path: int) -> list[str]:
    """Return the non-empty values at a path in a built-in object's spec."""
    return [each.decode("utf-8", "replace") for each in object_fields_at(value, SPEC, *path) if each]


def node_ports(service: bytes) -> set[str]:
    """Return a service's node ports: ServiceSpec {1 ports {5 node port}, 12 health check node port}."""
    return {*_spec_values_at(service, 1, 5), *_spec_values_at(service, 12)}


def cluster_ips(service: bytes) -> set[str]:
    """Return a service's addresses: ServiceSpec {3 cluster IP, 18 cluster IPs}."""
    return {*_spec_values_at(service, 3), *_spec_values_at(service, 18)} - {"None"}


def is_load_balancer(service: bytes) -> bool:
    """Return whether a service has an external load balancer: ServiceSpec {4 type}."""
    return _spec_values_at(service, 4) == ["LoadBalancer"]


def bound_volume_name(claim: bytes) -> str:
    """Return the volume that a claim is bound to: PersistentVolumeClaimSpec {3 volume name}."""
    return "".join(_spec_values_at(claim, 3))


def is_erased_with_claim(volume: bytes) -> bool:
    """Return whether a volume's data goes with its claim: PersistentVolumeSpec {5 reclaim policy}."""
    return _spec_values_at(volume, _RECLAIM_POLICY) in (["Delete"], ["Recycle"])


def has_readable_spec(value: bytes) -> bool:
    """Return whether the spec of a built-in object can be read, which an encrypted one's cannot."""
    return bool(object_fields_at(value, SPEC))


def is_encrypted(key: bytes, value: bytes) -> bool:
    """Return whether this is a Kubernetes object of which nothing can be read."""
    return object_name_of(key) is not None and parse_object_metadata(value) is None


def with_retain_policy(volume: bytes) -> bytes:
    """Return a readable volume with the reclaim policy Retain."""
    return replace_object_fields(volume, (SPEC, _RECLAIM_POLICY), [b"Retain"])


def bound_claim_key(volume: bytes) -> bytes:
    """Return the key of the claim that a volume is or was bound to: PersistentVolumeSpec {4 claim {2 namespace, 3 name}}."""
    place = _spec_values_at(volume, 4, 2) + _spec_values_at(volume, 4, 3)
    return CLAIMS + "/".join(place).encode() if place else b""


def bound_claim_uid(volume: bytes) -> str:
    """Return the uid of the claim that a volume is or was bound to: PersistentVolumeSpec {4 claim {4 uid}}."""
    return "".join(_spec_values_at(volume, 4, 4))


def mounted_claim_names(pod: bytes) -> list[str]:
    """Return the claims that a pod mounts: PodSpec {1 volumes {2 source {10 claim {1 name}}}}."""
    return _spec_values_at(pod, 1, 2, 10, 1)


def keys_referenced_by_workload(key: bytes, value: bytes) -> list[bytes]:
    """Return the keys of the claims, Secrets and ConfigMaps that a workload's pods use."""
    name = object_name_of(key)
    if name is None or name.kind not in _POD_SPECS:
        return []
    keys = []
    for prefix, path in _POD_REFERENCES:
        for other in _spec_values_at(value, *_POD_SPECS[name.kind], *path):
            keys.append(prefix + f"{name.namespace}/{other}".encode())
    return keys


def claim_template_names(stateful_set: bytes) -> list[str]:
    """Return the names of the claim templates: StatefulSetSpec {4 templates {1 metadata {1 name}}}."""
    return _spec_values_at(stateful_set, 4, 1, 1)


def pod_ordinals(stateful_set: bytes) -> range:
    """Return the numbers of the pods: StatefulSetSpec {1 replicas, 11 ordinals {1 start}}."""
    start, replicas = ("".join(_spec_values_at(stateful_set, *path)) for path in ((11, 1), (1,)))
    first = int(start) if start.isdecimal() else 0
    return range(first, first + (int(replicas) if replicas.isdecimal() else 0))


def deletes_claims_when_scaled(stateful_set: bytes) -> bool:
    """Return whether a claim goes with its replica: StatefulSetSpec {10 retention policy {2 when scaled}}."""
    return _spec_values_at(stateful_set, 10, 2) == ["Delete"]


def grants_access(key: bytes, value: bytes) -> bool:
    """Return whether this is a role, a binding or a token: Secret {3 type}."""
    if key.startswith(SECRETS):
        return b"".join(object_fields_at(value, 3)) in _TOKEN_TYPES
    return object_kind_of(key).partition(".")[0].endswith(_ACCESS_KINDS)


def role_and_subjects(binding: bytes) -> tuple[str, list[str]]:
    """Return what a binding grants to whom: RoleBinding {2 subjects {3 name}, 3 role {3 name}}."""
    return b"".join(object_fields_at(binding, 3, 3)).decode("utf-8", "replace"), _spec_values_at(binding, 3)


def status_phase_of(value: bytes) -> str:
    """Return the phase of a pod, a claim or a volume: the first field of its status."""
    return b"".join(object_fields_at(value, STATUS, 1)).decode("utf-8", "replace")


def has_pod_or_job_finished(key: bytes, value: bytes) -> bool:
    """Return whether this is a pod or Job that has run to its end: JobStatus {1 conditions {1 type}}."""
    if key.startswith(JOBS):
        return not {b"Complete", b"Failed"}.isdisjoint(object_fields_at(value, STATUS, 1, 1))
    return key.startswith(PODS) and status_phase_of(value) in ("Succeeded", "Failed")


def has_ttl(job: bytes) -> bool:
    """Return whether Kubernetes deletes a Job after its end: JobSpec {8 TTL seconds after finished}."""
    return bool(object_fields_at(job, SPEC, 8))


def crd_alternative_names(definition: bytes) -> list[str]:
    """Return the names besides the plural that kubectl accepts for a definition's resources."""
    try:
        names = json.loads(definition)["spec"]["names"]
        return [each.lower() for each in (names["kind"], names.get("singular", ""), *names.get("shortNames", ()))]
    except MALFORMED:
        return []


def with_ports_reserved(allocation: bytes, ports: Iterable[str]) -> bytes:
    """Return the value of NODE_PORTS with these ports marked as taken; unchanged if it cannot be read.

    Its bitmap is a big-endian number whose lowest bit is the first port of the range (pkg/registry/core/service/allocator).
    """
    found = re.fullmatch(rb"(\d{1,5})-(\d{1,5})", b"".join(object_fields_at(allocation, _RANGE)))
    if found is None:
        return allocation
    first, last = int(found[1]), int(found[2])
    bits = int.from_bytes(b"".join(object_fields_at(allocation, _BITMAP)), "big")
    for port in ports:
        if port.isdecimal() and first <= int(port) <= last:
            bits |= 1 << (int(port) - first)
    return replace_object_fields(allocation, (_BITMAP,), [bits.to_bytes((bits.bit_length() + 7) // 8, "big")])
