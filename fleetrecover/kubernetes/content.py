"""An object's content: all that a user sets, without its identity, its status and what the cluster assigns to it.

The same rules compare two versions (`list_changed_parts`) and write an earlier one over a live object
(`build_rollback_update`). An object therefore has the wanted content once it is written, apart from the live values
that stay (`live_fields.py`). `kind` is the plural, and empty for a key that is not Kubernetes'.
"""

import json
from collections.abc import Mapping
from contextlib import suppress
from typing import Any

from fleetrecover.errors import FormatError
from fleetrecover.etcd import protobuf
from fleetrecover.kubernetes.custom_resources import crd_defined_versions, crd_stored_versions, record_storage_version
from fleetrecover.kubernetes.encoding import (
    MAGIC,
    MALFORMED,
    METADATA,
    SPEC,
    STATUS,
    MetaField,
    OwnerField,
    encode_json_object,
    object_fields_at,
    parse_metadata_document,
    protobuf_field_text,
    replace_object_fields,
    replace_protobuf_fields,
    stored_api_type,
)
from fleetrecover.kubernetes.live_fields import preserve_live_values

OPAQUE = "value"
"""The only part of a value that cannot be read."""
WITH_STATUS = frozenset(
    {"statefulsets", "deployments", "daemonsets", "cronjobs", "jobs", "replicationcontrollers", "replicasets", "pods"}
    | {"services", "ingresses", "namespaces", "nodes", "resourcequotas", "persistentvolumes", "persistentvolumeclaims"}
    | {"horizontalpodautoscalers", "poddisruptionbudgets", "flowschemas", "prioritylevelconfigurations"}
    | {"certificatesigningrequests", "volumeattachments", "validatingadmissionpolicies", "servicecidrs"}
    | {"resourceclaims", "apiservices.apiregistration.k8s.io", "customresourcedefinitions.apiextensions.k8s.io"}
)
"""Built-in kinds whose third field is a status. In others, such as a ConfigMap, it is content."""
BOOKKEEPING = (
    "deployment.kubernetes.io/",
    "deprecated.daemonset.",
    "autoscaling.alpha.kubernetes.io/c",
    "control-plane.alpha.kubernetes.io/leader",
    "field.cattle.io/publicEndpoints",
)
"""Annotations that controllers update by themselves."""
_ASSIGNED_ANNOTATIONS = (
    *BOOKKEEPING,
    *("pv.kubernetes.io/", "volume.kubernetes.io/", "volume.beta.kubernetes.io/storage-provisioner"),
    *("node.alpha.kubernetes.io/ttl", "volumes.kubernetes.io/", "csi.volume.kubernetes.io/nodeid"),
    *("cni.projectcalico.org/", "flannel.alpha.coreos.com/", "management.cattle.io/pod-"),
)
_ASSIGNED_FINALIZERS = (
    *("kubernetes.io/pv", "external-attacher/", "external-provisioner.volume.kubernetes.io/"),
    *("networking.k8s.io/service-cidr-finalizer", "service.kubernetes.io/load-balancer-cleanup"),
)
_ASSIGNED_TAINTS = (
    *(f"node.kubernetes.io/{name}" for name in ("not-ready", "unreachable", "unschedulable", "network-unavailable")),
    *(f"node.kubernetes.io/{name}-pressure" for name in ("memory", "disk", "pid")),
    "node.cloudprovider.kubernetes.io/",
)
_TEMPLATE_GENERATION = "deprecated.daemonset.template.generation"
_TAINTS, _CLAIM_REF, _VOLUME_NAME, _NODE_NAME, _REPLICAS = ((SPEC, number) for number in (5, 4, 3, 10, 1))
_NODE_ADDRESSES = (1, 2, 3, 7)
"""NodeSpec {1 pod CIDR, 2 external id, 3 provider id, 7 pod CIDRs}."""
_RULES, _AGGREGATION_RULE = 2, 3

_PART_NAMES = {
    "configmaps": "data binaryData immutable",
    "secrets": "data type stringData immutable",
    "serviceaccounts": "secrets imagePullSecrets automountServiceAccountToken",
    "endpoints": "subsets",
    "priorityclasses": "value globalDefault description preemptionPolicy",
    "storageclasses": "provisioner parameters reclaimPolicy mountOptions allowVolumeExpansion volumeBindingMode",
    **dict.fromkeys(("roles", "clusterroles"), "rules aggregationRule"),
    **dict.fromkeys(("rolebindings", "clusterrolebindings"), "subjects roleRef"),
    **dict.fromkeys(("mutatingwebhookconfigurations", "validatingwebhookconfigurations"), "webhooks"),
}
"""The names of a kind's fields, from number 2 on. Any other field is called spec."""
_FIXED: Mapping[str, Mapping[str, tuple[int, ...]]] = {
    "deployments": {"spec.selector": (SPEC, 2)},
    "replicasets": {"spec.selector": (SPEC, 2)},
    "daemonsets": {"spec.selector": (SPEC, 1)},
    "statefulsets": {
        "spec.selector": (SPEC, 2),
        "spec.volumeClaimTemplates": (SPEC, 4),
        "spec.serviceName": (SPEC, 5),
        "pod management policy": (SPEC, 6),
    },
    "jobs": {"spec.completions": (SPEC, 2), "spec.selector": (SPEC, 4), "spec.template": (SPEC, 6)},
    "pods": {"spec": (SPEC,)},
    "services": {"spec.clusterIP": (SPEC, 3)},
    "persistentvolumeclaims": {"spec": (SPEC,)},
    "persistentvolumes": {
        "spec.capacity": (SPEC, 1),
        "source": (SPEC, 2),
        "spec.claimRef": _CLAIM_REF,
        "spec.volumeMode": (SPEC, 8),
        "spec.nodeAffinity": (SPEC, 9),
    },
    "secrets": {"type": (3,)},
    "rolebindings": {"roleRef": (3,)},
    "clusterrolebindings": {"roleRef": (3,)},
    "priorityclasses": {"value": (2,), "preemptionPolicy": (5,)},
    "storageclasses": {"provisioner": (2,), "parameters": (3,), "reclaimPolicy": (4,), "volumeBindingMode": (7,)},
    "ingressclasses": {"spec.controller": (SPEC, 1)},
    "runtimeclasses": {"handler": (2,)},
}
"""The fields that no update may change: the API server would reject it, or a volume would no longer match its disk."""
_IMMUTABLE = {"secrets": 5, "configmaps": 4}
"""The field that fixes an object's data."""


def split_content_parts(kind: str, value: bytes) -> dict[str, Any]:
    """Return the parts of an object's content by their names. They hold values, so they must never be printed."""
    with suppress(*MALFORMED):
        if kind:
            return _body_parts(kind, value) | _metadata_parts(parse_metadata_document(value))
    return {OPAQUE: value}


def is_opaque_value(kind: str, value: bytes) -> bool:
    """Return whether a value can be neither read nor edited, as an encrypted one."""
    return split_content_parts(kind, value).keys() == {OPAQUE}


def _body_parts(kind: str, value: bytes) -> dict[str, Any]:
    if not value.startswith(MAGIC):
        document = json.loads(value)
        return {name: document[name] for name in document if name not in ("apiVersion", "kind", "metadata", "status")}
    names = dict(enumerate(_PART_NAMES.get(kind, "").split(), SPEC))
    found: dict[str, Any] = {}
    for each in protobuf.iter_fields(object_fields_at(value)[0]):
        if each.number != METADATA and not (each.number == STATUS and kind in WITH_STATUS):
            found.setdefault(names.get(each.number, "spec"), []).append((each.number, each.value, each.data))
    return found


def _metadata_parts(meta: Any) -> dict[str, Any]:
    annotations = (meta.get("annotations") or {}).items()
    return {
        "labels": sorted((meta.get("labels") or {}).items()),
        "annotations": sorted(each for each in annotations if not each[0].startswith(_ASSIGNED_ANNOTATIONS)),
        "finalizers": sorted(
            each for each in meta.get("finalizers") or () if not each.startswith(_ASSIGNED_FINALIZERS)
        ),
        # By name, because an owner that was made again has another uid.
        "owners": sorted((each.get("kind", ""), each.get("name", "")) for each in meta.get("ownerReferences") or ()),
    }


def list_changed_parts(kind: str, then: bytes, now: bytes) -> tuple[str, ...]:
    """Return the names of the parts in which two versions differ."""
    if then == now:
        return ()
    old, new = (split_content_parts(kind, _with_cluster_assigned_fields(kind, value, now)) for value in (then, now))
    if {OPAQUE} in (old.keys(), new.keys()):
        return (OPAQUE,)
    return tuple(name for name in old | new if old.get(name) != new.get(name))


def changed_immutable_fields(kind: str, then: bytes, now: bytes) -> list[str]:
    """Return the fields that differ between two readable versions, and that no update can put back."""
    if kind.startswith("customresourcedefinitions."):
        return _changed_immutable_crd_fields(then, now)
    then = _with_cluster_assigned_fields(kind, preserve_live_values(kind, then, now).value, now)
    paths = dict(_FIXED.get(kind, {}))
    if kind in _IMMUTABLE and object_fields_at(now, _IMMUTABLE[kind]) == [b"1"]:  # kubelets no longer watch it
        paths |= {"data": (2,), "immutable": (_IMMUTABLE[kind],)}
        paths.setdefault("type" if kind == "secrets" else "binaryData", (3,))
    return [name for name, path in paths.items() if object_fields_at(then, *path) != object_fields_at(now, *path)]


def _changed_immutable_crd_fields(then: bytes, now: bytes) -> list[str]:
    """Resources that are stored in another scope or version could no longer be read."""
    try:
        if json.loads(then)["spec"].get("scope") != json.loads(now)["spec"].get("scope"):
            return ["spec.scope"]
    except MALFORMED:
        return ["spec"]
    return [] if set(crd_stored_versions(now)) <= (crd_defined_versions(then) or set()) else ["spec.versions"]


def _with_cluster_assigned_fields(kind: str, then: bytes, now: bytes) -> bytes:
    """Return an earlier version with the fields of its spec that the cluster has assigned to the live object."""
    if not (then.startswith(MAGIC) and now.startswith(MAGIC)):
        return then
    taken: list[tuple[int, ...]] = []
    with suppress(FormatError):
        if kind == "nodes":
            own = [
                each
                for each in object_fields_at(then, *_TAINTS)
                if not protobuf_field_text(each, 1).startswith(_ASSIGNED_TAINTS)
            ]
            assigned = [
                each
                for each in object_fields_at(now, *_TAINTS)
                if protobuf_field_text(each, 1).startswith(_ASSIGNED_TAINTS)
            ]
            then = replace_object_fields(then, _TAINTS, own + assigned)
            taken = [(SPEC, number) for number in _NODE_ADDRESSES]
        elif kind == "jobs":  # its selector and labels repeat its uid
            old, new = (b"".join(object_fields_at(value, METADATA, MetaField.UID)) for value in (then, now))
            return then.replace(old, new) if len(old) == len(new) else then
        elif kind == "persistentvolumes" and _bound_claim_name(then) in ([], _bound_claim_name(now)):
            taken = [_CLAIM_REF]
        elif kind == "persistentvolumeclaims" and not any(object_fields_at(then, *_VOLUME_NAME)):
            taken = [_VOLUME_NAME]
        elif kind == "pods" and not any(object_fields_at(then, *_NODE_NAME)):
            taken = [_NODE_NAME]
        elif kind == "clusterroles" and object_fields_at(then, _AGGREGATION_RULE):
            taken = [(_RULES,)]
        for path in taken:
            then = replace_object_fields(then, path, object_fields_at(now, *path))
    return then


def _bound_claim_name(volume: bytes) -> list[bytes]:
    return object_fields_at(volume, *_CLAIM_REF, 2) + object_fields_at(volume, *_CLAIM_REF, 3)


def build_rollback_update(kind: str, then: bytes, now: bytes) -> bytes:
    """Return what the API server would store if the live object were updated to an earlier version's content.

    The uid stays, so nothing that the object owns loses its owner. An opaque value is returned as it is.
    """
    if is_opaque_value(kind, then) or is_opaque_value(kind, now):
        return then
    then = _with_cluster_assigned_fields(kind, preserve_live_values(kind, then, now).value, now)
    meta = _merge_live_metadata(parse_metadata_document(then), parse_metadata_document(now))
    if not then.startswith(MAGIC):
        document = json.loads(then)
        document["metadata"] |= meta
        document.pop("status", None)
        if not now.startswith(MAGIC) and "status" in (live := json.loads(now)):
            document["status"] = live["status"]
        if kind.startswith("customresourcedefinitions."):
            record_storage_version(document)
        return encode_json_object(document)
    annotations = sorted(meta["annotations"].items())
    updated: dict[MetaField, list[Any]] = {
        MetaField.UID: [meta["uid"].encode()],
        MetaField.GENERATION: [meta["generation"]],
        MetaField.CREATION_TIMESTAMP: object_fields_at(now, METADATA, MetaField.CREATION_TIMESTAMP),
        MetaField.ANNOTATIONS: [_encode_map_entry(name, value) for name, value in annotations],
        MetaField.FINALIZERS: [each.encode() for each in meta["finalizers"]],
    }
    for number, contents in updated.items():
        then = replace_object_fields(then, (METADATA, number), contents)
    if kind in WITH_STATUS and now.startswith(MAGIC) and stored_api_type(then) == stored_api_type(now):
        then = replace_object_fields(then, (STATUS,), object_fields_at(now, STATUS))
    return then


def _merge_live_metadata(old: Any, live: Any) -> dict[str, Any]:
    """Return the fields of the metadata that an update takes from the live object, in whole or in part."""
    own, assigned = old.get("annotations") or {}, live.get("annotations") or {}
    annotations = {name: own[name] for name in own if not name.startswith(_ASSIGNED_ANNOTATIONS)}
    annotations |= {name: assigned[name] for name in assigned if name.startswith(_ASSIGNED_ANNOTATIONS)}
    # A DaemonSet takes every pod of its template generation for up to date, and would not roll.
    if annotations.get(_TEMPLATE_GENERATION, "").isdecimal():
        annotations[_TEMPLATE_GENERATION] = str(int(annotations[_TEMPLATE_GENERATION]) + 1)
    finalizers = [each for each in old.get("finalizers") or () if not each.startswith(_ASSIGNED_FINALIZERS)]
    finalizers += [each for each in live.get("finalizers") or () if each.startswith(_ASSIGNED_FINALIZERS)]
    generation = live.get("generation") or 0  # operators act on a new one. Some kinds have none
    return {
        "uid": live.get("uid", ""),
        "creationTimestamp": live.get("creationTimestamp"),
        "generation": generation + 1 if generation else 0,
        "annotations": annotations,
        "finalizers": finalizers,
    }


def _encode_map_entry(name: str, value: str) -> bytes:
    return protobuf.encode_bytes_field(1, name.encode()) + protobuf.encode_bytes_field(2, value.encode())


def replace_uids(value: bytes, uids: Mapping[str, str]) -> bytes:
    """Return an object whose own uid and whose owners' uids are exchanged, as far as `uids` has them."""
    try:
        meta = parse_metadata_document(value)
        named = [meta, *(meta.get("ownerReferences") or ())]
        if not any(each.get("uid") in uids for each in named):
            return value
    except MALFORMED:
        return value
    if not value.startswith(MAGIC):
        for each in named:
            each["uid"] = uids.get(each["uid"], each["uid"])
        return encode_json_object(json.loads(value) | {"metadata": meta})

    def replace_uid_field(message: bytes, number: int) -> bytes:
        uid = protobuf_field_text(message, number)
        return replace_protobuf_fields(message, (number,), [uids.get(uid, uid).encode()])

    owners = [
        replace_uid_field(each, OwnerField.UID)
        for each in object_fields_at(value, METADATA, MetaField.OWNER_REFERENCES)
    ]
    value = replace_object_fields(
        value, (METADATA,), [replace_uid_field(object_fields_at(value, METADATA)[0], MetaField.UID)]
    )
    return replace_object_fields(value, (METADATA, MetaField.OWNER_REFERENCES), owners)


def with_zero_replicas(workload: bytes) -> bytes:
    """Return a readable ReplicaSet, Deployment or StatefulSet without replicas, and without a status that counts any."""
    return replace_object_fields(replace_object_fields(workload, _REPLICAS, [0]), (STATUS,), [b""])


def has_only_replica_change(kind: str, then: bytes, now: bytes) -> bool:
    """Return whether a workload has only got another number of replicas, other than none, as from an autoscaler."""
    if kind not in ("deployments", "statefulsets") or not (
        any(object_fields_at(now, *_REPLICAS)) and object_fields_at(then, *_REPLICAS)
    ):
        return False
    return not list_changed_parts(kind, with_zero_replicas(then), with_zero_replicas(now))
