"""The live values that are preserved when an object is rolled back: assigned addresses, added replicas and a cordon.

Traffic and maintenance rely on these by now, and the manifest that made the earlier version did not ask for the old ones.
"""

import json
from collections.abc import Iterator
from contextlib import suppress
from typing import Any, NamedTuple

from fleetrecover.kubernetes.encoding import (
    MAGIC,
    MALFORMED,
    METADATA,
    SPEC,
    MetaField,
    encode_json_object,
    object_fields_at,
    protobuf_field_text,
    replace_object_fields,
    replace_protobuf_fields,
)
from fleetrecover.language import _

_SCALED = ("deployments", "statefulsets", "replicasets", "replicationcontrollers")
_REPLICAS, _UNSCHEDULABLE = (SPEC, 1), (SPEC, 4)
_PORTS, _CLUSTER_IP, _HEALTH_PORT, _CLUSTER_IPS, _FAMILIES = ((SPEC, number) for number in (1, 3, 12, 18, 19))
"""The fields of ServiceSpec."""
_NAME, _PROTOCOL, _PORT, _NODE_PORT = 1, 2, 3, 5
"""The fields of ServicePort."""


class Kept(NamedTuple):
    """An earlier version with the live values that stay, and a description of each one that differs from its own."""

    value: bytes
    details: tuple[str, ...] = ()


def preserve_live_values(kind: str, then: bytes, now: bytes) -> Kept:
    """Return the earlier version `then` with what stays of the live version `now`. An encrypted one keeps nothing."""
    with suppress(*MALFORMED):
        if "." in kind and not then.startswith(MAGIC):
            return _preserve_custom_replicas(json.loads(then), json.loads(now)) or Kept(then)
        if not (then.startswith(MAGIC) and now.startswith(MAGIC)):
            return Kept(then)
        if kind == "services":
            return _preserve_service_addresses(then, now)
        if kind in _SCALED and _integer_field_at(now, _REPLICAS) > _integer_field_at(then, _REPLICAS):
            live = _integer_field_at(now, _REPLICAS)
            return Kept(
                replace_object_fields(then, _REPLICAS, [live]),
                (_describe_replica_difference(live, _integer_field_at(then, _REPLICAS)),),
            )
        if kind == "nodes" and _integer_field_at(now, _UNSCHEDULABLE) and not _integer_field_at(then, _UNSCHEDULABLE):
            return Kept(replace_object_fields(then, _UNSCHEDULABLE, [1]), (_("cordon"),))
    return Kept(then)


def _integer_field_at(value: bytes, path: tuple[int, ...]) -> int:
    return int(b"".join(object_fields_at(value, *path)) or 0)


def _describe_replica_difference(live: int, earlier: int) -> str:
    return _("replicas: {live}, not {earlier}", live=live, earlier=earlier)


def _preserve_custom_replicas(old: Any, live: Any) -> Kept | None:
    """Operators and autoscalers take a custom resource's `spec.replicas` as they take a Deployment's."""
    earlier, current = old["spec"]["replicas"], live["spec"]["replicas"]
    if not (isinstance(earlier, int) and isinstance(current, int) and current > earlier):
        return None
    old["spec"]["replicas"] = current
    return Kept(encode_json_object(old), (_describe_replica_difference(current, earlier),))


def _preserve_service_addresses(then: bytes, now: bytes) -> Kept:
    """A Service's managedFields name an address or node port only if a client set it."""
    # ManagedFieldsEntry {7 fields {1 JSON}}
    managers = [json.loads(each) for each in object_fields_at(then, METADATA, MetaField.MANAGED_FIELDS, 7, 1)]
    if not managers:  # so it is unknown who chose them
        return Kept(then)
    specs = [each.get("f:spec", {}) for each in managers]
    chosen = {name for spec in specs for name in spec}
    details = []
    if chosen.isdisjoint(("f:clusterIP", "f:clusterIPs")) and _can_take_live_cluster_ip(then, now):
        for path in (_CLUSTER_IP, _CLUSTER_IPS):
            then = replace_object_fields(then, path, object_fields_at(now, *path))
        details.append(_("address"))

    before = then
    ports = _with_live_node_ports(
        object_fields_at(then, *_PORTS), object_fields_at(now, *_PORTS), set(_client_set_node_ports(specs))
    )
    if ports != object_fields_at(then, *_PORTS):
        then = replace_object_fields(then, _PORTS, ports)
    old, live = _integer_field_at(then, _HEALTH_PORT), _integer_field_at(now, _HEALTH_PORT)
    if old and live and old != live and "f:healthCheckNodePort" not in chosen:
        then = replace_object_fields(then, _HEALTH_PORT, [live])
    if then != before:
        details.append(_("node ports"))
    return Kept(then, tuple(details))


def _can_take_live_cluster_ip(then: bytes, now: bytes) -> bool:
    """Return whether two Services have different addresses of the same IP families. A headless one has none."""
    old, live = (b"".join(object_fields_at(value, *_CLUSTER_IP)) for value in (then, now))
    if old == live or not {old, live}.isdisjoint((b"", b"None")):
        return False
    return object_fields_at(then, *_FAMILIES) in ([], object_fields_at(now, *_FAMILIES))


def _client_set_node_ports(specs: list[Any]) -> Iterator[tuple[str, str]]:
    """Yield the number and protocol of each port whose node port a client set."""
    for spec in specs:
        for item, owned in spec.get("f:ports", {}).items():
            if "f:nodePort" in owned:
                port = json.loads(item.removeprefix("k:"))
                yield str(port["port"]), port.get("protocol", "TCP")


def _port_and_protocol(port: bytes) -> tuple[str, str]:
    return protobuf_field_text(port, _PORT), protobuf_field_text(port, _PROTOCOL)


def _with_live_node_ports(old: list[bytes], live: list[bytes], chosen: set[tuple[str, str]]) -> list[bytes]:
    """Give each old port the node port of the live one with its name, or else its number, unless a client chose its own."""
    live = [port for port in live if protobuf_field_text(port, _NODE_PORT)]
    by_name = {protobuf_field_text(port, _NAME): port for port in live}
    by_number = {_port_and_protocol(port): port for port in live}
    ports = []
    for port in old:
        same = by_name.get(protobuf_field_text(port, _NAME)) or by_number.get(_port_and_protocol(port))
        if same and protobuf_field_text(port, _NODE_PORT) and _port_and_protocol(port) not in chosen:
            ports.append(replace_protobuf_fields(port, (_NODE_PORT,), [int(protobuf_field_text(same, _NODE_PORT))]))
        else:
            ports.append(port)
    used = [
        (protobuf_field_text(port, _NODE_PORT), protobuf_field_text(port, _PROTOCOL))
        for port in ports
        if protobuf_field_text(port, _NODE_PORT)
    ]
    return ports if len(set(used)) == len(used) else old  # the API server refuses a node port that is used twice
