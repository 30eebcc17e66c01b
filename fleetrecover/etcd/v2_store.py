"""The names of the keys that clients have in etcd's v2 store. It is in no database: only `.snap` files and the WAL hold it.

A request to it is a raw Request {1 id, 2 method, 3 path, 5 dir}. The paths of clients begin with `/1`.
"""

from collections.abc import Iterator
from contextlib import suppress
from typing import Any

from fleetrecover.errors import FormatError
from fleetrecover.etcd import protobuf
from fleetrecover.etcd.entries import ENTRY_NORMAL
from fleetrecover.etcd.membership import MAX_STORE, parse_bounded_json
from fleetrecover.etcd.requests import scan_wal_entries
from fleetrecover.etcd.snap import parse_snap_file

_CLIENTS = b"/1"
_RAW_REQUEST = b"\x08"


def parse_v2_keys_in_snap(name: str, data: bytes) -> set[bytes]:
    """Return the clients' keys in a `.snap` file. Raises FormatError."""
    parse_snap_file(name, data)  # verifies it
    body = protobuf.bytes_in_field(protobuf.parse_message(data, {2: protobuf.BYTES}, source=name), 2)
    text = protobuf.bytes_in_field(protobuf.parse_message(body, {1: protobuf.BYTES}, source=name), 1)
    store: Any = parse_bounded_json(text, source=name, offset=0, limit=MAX_STORE)
    return set(_iter_v2_key_paths(_v2_node_children(store["Root"]).get("1"), b""))


def _v2_node_children(node: object) -> dict[str, object]:
    found = node.get("Children") if isinstance(node, dict) else None
    return found if isinstance(found, dict) else {}


def _iter_v2_key_paths(node: object, path: bytes) -> Iterator[bytes]:
    for name, child in _v2_node_children(node).items():
        own = path + b"/" + name.encode(errors="backslashreplace")
        if isinstance(child, dict) and child.get("Children") is None:
            yield own
        else:
            yield from _iter_v2_key_paths(child, own)


def apply_v2_writes(keys: set[bytes], name: str, segment: bytes, after: int) -> set[bytes]:
    """Return the keys after a segment's requests beyond the index `after`. No condition or TTL is evaluated.

    etcd chooses the name of a key that a POST creates, so its directory stands for it.
    """
    keys = set(keys)
    for kind, __, index, start, end in scan_wal_entries(name, segment):
        if kind != ENTRY_NORMAL or index <= after or not segment.startswith(_RAW_REQUEST, start, end):
            continue
        with suppress(FormatError):  # a damaged entry names no key
            request = {each.number: each for each in protobuf.iter_fields(segment[start:end])}
            method, path = protobuf.bytes_in_field(request, 2), protobuf.bytes_in_field(request, 3)
            if not path.startswith(_CLIENTS + b"/"):
                continue
            key, is_directory = path.removeprefix(_CLIENTS), protobuf.number_in_field(request, 5)
            if method == b"DELETE":
                keys -= {key} if key in keys else {each for each in keys if each.startswith(key + b"/")}
            elif method == b"POST":
                keys.add(key + b"/")
            elif method == b"PUT" and not is_directory:
                keys.add(key)
    return keys
