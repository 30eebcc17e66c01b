"""Read and edit the fields of a stored Kubernetes object.

Built-in kinds are `k8s\\0` and a runtime.Unknown, with the field numbers of generated.proto in k8s.io/api and apimachinery.
Custom resources are JSON. An encrypted value is `k8s:enc:PROVIDER:VERSION:KEY:` and cannot be read.
"""

import json
from collections.abc import Iterable, Iterator
from contextlib import suppress
from enum import IntEnum
from typing import Any

from fleetrecover.errors import FormatError
from fleetrecover.etcd import protobuf

MAGIC = b"k8s\0"
MALFORMED = (FormatError, ValueError, LookupError, TypeError, AttributeError, RecursionError)
METADATA, SPEC, STATUS = 1, 2, 3
_TYPE, _RAW = 1, 2


class MetaField(IntEnum):
    """The fields of ObjectMeta."""

    UID = 5
    GENERATION = 7
    CREATION_TIMESTAMP = 8
    DELETION_TIMESTAMP = 9
    LABELS = 11
    ANNOTATIONS = 12
    OWNER_REFERENCES = 13
    FINALIZERS = 14
    MANAGED_FIELDS = 17


class OwnerField(IntEnum):
    """The fields of OwnerReference."""

    KIND = 1
    NAME = 3
    UID = 4
    CONTROLLER = 6


def parse_metadata_document(value: bytes) -> Any:
    """Return the metadata as JSON has it. Raises one of MALFORMED."""
    if not value.startswith(MAGIC):
        return json.loads(value)["metadata"]
    found: dict[str, Any] = {"ownerReferences": [], "finalizers": [], "labels": {}, "annotations": {}}
    for part in protobuf.iter_fields(next(_find_protobuf_fields(value[len(MAGIC) :], _RAW, METADATA), b"")):
        if part.number == MetaField.UID:
            found["uid"] = part.data.decode()
        elif part.number == MetaField.GENERATION:
            found["generation"] = part.value
        elif part.number == MetaField.DELETION_TIMESTAMP:
            found["deletionTimestamp"] = part.data
        elif part.number == MetaField.FINALIZERS:
            found["finalizers"].append(part.data.decode())
        elif part.number in (MetaField.LABELS, MetaField.ANNOTATIONS):
            found[MetaField(part.number).name.lower()][protobuf_field_text(part.data, 1)] = protobuf_field_text(
                part.data, 2
            )
        elif part.number == MetaField.OWNER_REFERENCES:
            found["ownerReferences"].append(
                {each.name.lower(): protobuf_field_text(part.data, each) for each in OwnerField}
            )
    return found


def _find_protobuf_fields(data: bytes, *path: int) -> Iterator[bytes]:
    """Yield every field at a path of field numbers. A number is given in decimal digits."""
    for each in protobuf.iter_fields(data):
        if each.number == path[0]:
            yield from (
                _find_protobuf_fields(each.data, *path[1:])
                if path[1:]
                else [each.data or str(each.value or "").encode()]
            )


def protobuf_field_text(message: bytes, number: int) -> str:
    return next(_find_protobuf_fields(message, number), b"").decode("utf-8", "replace")


def object_fields_at(value: bytes, *path: int) -> list[bytes]:
    if value.startswith(MAGIC):
        with suppress(FormatError):
            return list(_find_protobuf_fields(value[len(MAGIC) :], _RAW, *path))
    return []


def stored_api_type(value: bytes) -> bytes:
    """Return the API version and kind in which a built-in object is stored."""
    return next(_find_protobuf_fields(value[len(MAGIC) :], _TYPE), b"")


def replace_object_fields(value: bytes, path: tuple[int, ...], contents: Iterable[bytes | int]) -> bytes:
    """Return a built-in object that has these fields at a path, in place of its own. Raises FormatError."""
    return MAGIC + replace_protobuf_fields(value[len(MAGIC) :], (_RAW, *path), contents)


def replace_protobuf_fields(message: bytes, path: tuple[int, ...], contents: Iterable[bytes | int]) -> bytes:
    """Return a message that has these fields at a path. It must have no fixed-size numbers, and Kubernetes' have none."""
    number = path[0]
    if path[1:]:
        contents = [replace_protobuf_fields(next(_find_protobuf_fields(message, number), b""), path[1:], contents)]
    parts: list[tuple[int, bytes | int]] = [(number, content) for content in contents]
    for each in protobuf.iter_fields(message):
        if each.number != number:
            parts.append((each.number, each.data if each.wire == protobuf.BYTES else each.value))
    parts.sort(key=lambda part: part[0])
    return b"".join(_encode_protobuf_field(*part) for part in parts)


def _encode_protobuf_field(number: int, content: bytes | int) -> bytes:
    if isinstance(content, int):
        return protobuf.encode_number_field(number, content)
    return protobuf.encode_bytes_field(number, content)


def encode_json_object(document: Any) -> bytes:
    """Encode a custom resource."""
    return json.dumps(document, ensure_ascii=False, separators=(",", ":")).encode(errors="backslashreplace") + b"\n"
