"""Snapshot files for the tests: whole, damaged, and packed in every way."""

import hashlib
import io
import json
import zipfile

from fleetrecover.etcd.protobuf import encode_varint
from tests.etcd.writers import DbWriter, bytes_field, etcd_db, revision


def snapshot(keys: int = 10) -> bytes:
    """A snapshot as `etcdctl snapshot save` writes it."""
    database = etcd_db(keys)
    return database + hashlib.sha256(database).digest()


def snapshot_at(at_revision: int, peer: str = "https://10.0.0.1:2380", member_id: int = 1, value: bytes = b"") -> bytes:
    """A snapshot of a cluster of one member, at a revision. All earlier writes are compacted, and it has no Lease."""
    return snapshot_of({at_revision: (b"key", value)}, compacted=at_revision, peer=peer, member_id=member_id)


def lease(moment: float, node: bytes = b"node1") -> tuple[bytes, bytes]:
    """The key and the value of a Lease's renewal, as the API server stores it."""
    spec = bytes_field(1, node) + bytes_field(4, b"\x08" + encode_varint(int(moment)))
    return b"/registry/leases/kube-node-lease/" + node, b"k8s\0" + bytes_field(2, bytes_field(2, spec))


def leased_at(at_revision: int, moment: float) -> bytes:
    """Like `snapshot_at`, for a cluster whose last write has renewed a Lease."""
    return snapshot_of({at_revision: lease(moment)}, compacted=at_revision)


def uncompacted(at_revision: int, history: bytes = b"first") -> bytes:
    """A snapshot with every write up to a revision. Another `history` has other values."""
    return snapshot_of({number: (b"/%d" % number, history) for number in range(2, at_revision + 1)})


def snapshot_of(
    writes: dict[int, tuple[bytes, bytes]], compacted: int = 0, peer: str = "https://10.0.0.1:2380", member_id: int = 1
) -> bytes:
    """A snapshot of a cluster of one member, with a key and a value for each revision."""
    member = json.dumps({"id": member_id, "peerURLs": [peer], "name": "etcd"}).encode()
    buckets = {
        b"key": {
            revision(number): bytes_field(1, key) + (value and bytes_field(5, value))
            for number, (key, value) in writes.items()
        },
        b"meta": {b"consistent_index": (12).to_bytes(8, "big")}
        | ({b"finishedCompactRev": revision(compacted)} if compacted else {}),
        b"members": {b"%x" % member_id: member},
    }
    database = DbWriter().build(buckets)
    return database + hashlib.sha256(database).digest()


def zip_of(*entries: tuple[str, bytes], method: int = zipfile.ZIP_DEFLATED) -> bytes:
    """A zip with entries of just these names."""
    sink = io.BytesIO()
    with zipfile.ZipFile(sink, "w", method) as archive:
        for name, data in entries:
            entry = zipfile.ZipInfo(name)
            entry.compress_type = method
            archive.writestr(entry, data)
    return sink.getvalue()


def rke_zip(name: str, data: bytes) -> bytes:
    """As rke-tools writes it."""
    return zip_of((f"/backup/{name}", data), (f"/etc/kubernetes/{name}.rkestate", b"secrets"))


def rke_state(image: str, nodes: dict[str, str], prefix: str = "/") -> bytes:
    """RKE's state file for etcd nodes, given as address and hostname override."""
    config = {
        "nodes": [{"address": at, "hostnameOverride": name, "role": ["etcd"]} for at, name in nodes.items()],
        "services": {"etcd": {"image": image, "extraArgs": {"election-timeout": "2000", "heartbeat-interval": "200"}}},
        "prefixPath": prefix,
    }
    state = {"rkeConfig": config, "certificatesBundle": {"kube-ca": {"keyPEM": "-----BEGIN RSA PRIVATE KEY-----"}}}
    return json.dumps({"desiredState": state, "currentState": state}).encode()


def database_of(*writes: tuple[bytes, bytes | None], first: int = 2) -> bytes:
    """A database with one revision for each (key, value). A value of None deletes the key."""
    rows = {
        revision(number, tombstone=value is None): bytes_field(1, key) + (bytes_field(5, value) if value else b"")
        for number, (key, value) in enumerate(writes, start=first)
    }
    return DbWriter().build({b"key": rows, b"meta": {b"consistent_index": (12).to_bytes(8, "big")}})
