"""The names of the v2 store's keys, from a `.snap` file and the WAL after it."""

import json

from fleetrecover.etcd import protobuf
from fleetrecover.etcd.crc import crc32c
from fleetrecover.etcd.v2_store import apply_v2_writes, parse_v2_keys_in_snap
from tests.etcd.writers import WalWriter, bytes_field, put, snap, varint_field


def request(method, path, *, directory=False):
    return varint_field(1, 7) + bytes_field(2, method) + bytes_field(3, path) + varint_field(5, directory)


def test_a_snap_file_names_the_clients_keys_but_no_directory_or_member():
    name, data = snap(3, 20)
    parts = protobuf.parse_message(
        protobuf.parse_message(data, {2: protobuf.BYTES})[2].data, {1: protobuf.BYTES, 2: protobuf.BYTES}
    )
    store = json.loads(parts[1].data)
    service = {"Children": {"leader": {"Value": "a", "Children": None}, "members": {"Children": {}}}}
    store["Root"]["Children"]["1"] = {"Children": {"service": service}}
    body = bytes_field(1, json.dumps(store).encode()) + bytes_field(2, parts[2].data)
    assert parse_v2_keys_in_snap(name, varint_field(1, crc32c(body)) + bytes_field(2, body)) == {b"/service/leader"}
    assert parse_v2_keys_in_snap(name, data) == set()


def test_only_the_clients_writes_after_the_snap_file_change_the_keys():
    writer = WalWriter().open()
    entries = (
        request(b"PUT", b"/1/before-the-snap"),
        request(b"PUT", b"/1/new"),
        request(b"PUT", b"/1/folder", directory=True),
        request(b"PUT", b"/0/version"),
        request(b"QGET", b"/1/read"),
        request(b"POST", b"/1/queue"),
        request(b"DELETE", b"/1/old"),
        put("/v3"),
    )
    for index, data in enumerate(entries, 1):
        writer.entry(2, index, data)
    [(name, segment)] = writer.done()
    assert apply_v2_writes({b"/old/a", b"/older"}, name, segment, 1) == {b"/older", b"/new", b"/queue/"}
