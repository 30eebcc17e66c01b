"""What a CustomResourceDefinition demands of its resources. The API server checks that on a write, and etcd does not."""

import json
from collections.abc import Iterator
from typing import Any

from fleetrecover.kubernetes.encoding import MALFORMED

_Field = tuple[str, tuple[str, ...]]
"""A field's path in the schema, and the keys of the maps and lists on the way. Those keys are values, so never printed."""


def crd_defined_versions(definition: bytes) -> set[str] | None:
    """Return the versions in which the API server can read resources; None if the definition cannot be read."""
    try:
        spec = json.loads(definition)["spec"]
        return {spec.get("version"), *(each["name"] for each in spec.get("versions") or ())} - {None}
    except MALFORMED:
        return None


def crd_stored_versions(definition: bytes) -> list[str]:
    """Return the versions in which resources may be stored; empty if that cannot be read."""
    try:
        return list(json.loads(definition)["status"]["storedVersions"] or ())
    except MALFORMED:
        return []


def custom_resource_version(resource: bytes) -> str:
    """Return the version in which a custom resource is stored; empty if it cannot be read."""
    try:
        return str(json.loads(resource)["apiVersion"].rpartition("/")[2])
    except MALFORMED:
        return ""


def record_storage_version(definition: Any) -> None:
    """Add a parsed definition's storage version to its status, as the API server does on an update."""
    stored = (definition.get("status") or {}).get("storedVersions")
    for version in definition["spec"].get("versions") or ():
        if stored is not None and version.get("storage") and version["name"] not in stored:
            stored.append(version["name"])


def has_transition_rules(definition: bytes) -> bool:
    """Return whether a readable definition may compare an update with the stored resource."""
    return b"oldSelf" in definition


def changed_transition_rule_fields(definition: bytes, then: bytes, now: bytes) -> list[str] | None:
    """Return the fields that differ between two versions and have a rule with `oldSelf`; None if that cannot be read."""
    try:
        spec = json.loads(definition)["spec"]
        # Before v1, one schema could serve all versions.
        holders = [spec.get("validation"), *(each.get("schema") for each in spec.get("versions") or ())]
        old, new = (_strip_metadata_and_status(json.loads(value)) for value in (then, now))
        changed = set()
        for schema in (each["openAPIV3Schema"] for each in holders if each):
            before, after = (
                dict(_find_transition_rule_fields(schema, old, "", ())),
                dict(_find_transition_rule_fields(schema, new, "", ())),
            )
            changed |= {field[0] for field in before | after if before.get(field) != after.get(field)}
    except MALFORMED:
        return None
    return sorted(path.removeprefix(".") or "content" for path in changed)


def _strip_metadata_and_status(resource: Any) -> Any:
    """A replacement keeps the status, and a rule sees no metadata but the name."""
    return {name: resource[name] for name in resource if name not in ("metadata", "status")}


def _find_transition_rule_fields(
    schema: Any, value: Any, path: str, keys: tuple[str, ...]
) -> Iterator[tuple[_Field, Any]]:
    """Yield each part of a value whose schema has a transition rule."""
    if any("oldSelf" in each["rule"] for each in schema.get("x-kubernetes-validations") or ()):
        yield (path, keys), value
    if isinstance(value, dict):
        properties, others = schema.get("properties") or {}, schema.get("additionalProperties")
        for name, inner in value.items():
            if name in properties:
                yield from _find_transition_rule_fields(properties[name], inner, f"{path}.{name}", keys)
            elif isinstance(others, dict):
                yield from _find_transition_rule_fields(others, inner, f"{path}.*", (*keys, name))
    elif isinstance(value, list) and (names := schema.get("x-kubernetes-list-map-keys")):
        for item in value:  # the items of any other list cannot have such a rule
            yield from _find_transition_rule_fields(
                schema["items"], item, f"{path}[]", (*keys, *(repr(item.get(name)) for name in names))
            )
